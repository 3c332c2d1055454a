//! Many backups to one storage server at the same time.
//!
//! restic spends up to half a second on its key, so processes that merely start together would upload one after
//! another. Each therefore reads its standard input, which stays open until all are ready. restic keeps a pack to itself until it
//! is full or the input ends, so closing the inputs starts all uploads at once.

use std::{
    fs::{self, File},
    path::PathBuf,
    process::Stdio,
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use tokio::{
    io::AsyncWriteExt,
    process::{Child, Command},
    task::JoinSet,
    time::timeout,
};

use super::{
    fleet::Fleet,
    program::{COMMAND_TIMEOUT, Restic, write_random},
    repository::Repository,
    results::{CONCURRENT_MEBIBYTES, Concurrency},
};
use crate::{
    arguments::Arguments,
    processes::{RunDirectory, log_tail},
    stages::progress,
};

/// How many processes derive their keys at a time. Each needs up to 60 MiB for that.
const STARTING_MAX: usize = 4;

/// Runs the backups.
pub async fn measure(restic: &Restic, arguments: &Arguments) -> Result<Concurrency> {
    let count = arguments.restic_backups.get();
    progress(&format!("starting {count} backups"));
    let (fleet, repositories) = Fleet::start(&arguments.bursar, &arguments.data, 1, count).await?;
    let logs = RunDirectory::new(&arguments.data, "logs")?;
    let log = |number: usize| logs.path().join(number.to_string());
    let mut input = Vec::new();
    write_random(CONCURRENT_MEBIBYTES << 20, &mut input).context("cannot read random bytes")?;
    let input = Bytes::from(input);

    let (mut starting, mut backups) = (JoinSet::new(), Vec::new());
    for (number, repository) in repositories.iter().enumerate() {
        restic.initialise(repository).await?;
        starting.spawn(start_backup(restic.command(repository), input.clone(), log(number)));
        while starting.len() == STARTING_MAX || number + 1 == count {
            let Some(started) = starting.join_next().await else { break };
            backups.push(started??);
        }
    }
    for repository in &repositories {
        ensure!(has_object(repository, "locks").await?, "a backup holds no lock, so the backups do not overlap");
    }

    let began = Instant::now();
    backups.iter_mut().for_each(|(backup, _)| drop(backup.stdin.take()));
    let mut succeeded = 0;
    for (backup, log) in &mut backups {
        match timeout(COMMAND_TIMEOUT, backup.wait()).await.with_context(|| log_tail(log))?? {
            status if status.success() => succeeded += 1,
            status => progress(&format!("a backup ended with {status}; {}", log_tail(log))),
        }
    }
    let (time, peak_memory) = (began.elapsed(), fleet.peak_memory()?);

    let (mut snapshots, mut retries) = (0, 0);
    for (number, repository) in repositories.iter().enumerate() {
        snapshots += usize::from(has_object(repository, "snapshots").await?);
        retries += fs::read_to_string(log(number))?.matches("retrying after").count();
    }
    ensure!(snapshots >= succeeded, "{succeeded} backups succeeded, but only {snapshots} have a snapshot");
    progress(&format!("{succeeded} of {count} backups succeeded in {time:.2?}; peak memory {} MiB", peak_memory >> 20));
    Ok(Concurrency { backups: count, succeeded, retries, time, peak_memory })
}

/// Starts a backup, and returns it with its log when it has read `input`. restic reads only after it has taken its lock.
async fn start_backup(mut restic: Command, input: Bytes, log: PathBuf) -> Result<(Child, PathBuf)> {
    let errors = File::create(&log).with_context(|| format!("cannot write {}", log.display()))?;
    // Go's defaults would keep the garbage of the key derivation, and buffers for each processor, in all processes.
    restic.args(["backup", "--stdin"]).env("GOGC", "20").env("GOMAXPROCS", "1");
    restic.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(errors).kill_on_drop(true);
    let mut backup = restic.spawn().context("cannot start restic")?;
    let stdin = backup.stdin.as_mut().context("restic has no standard input")?;
    let written = timeout(COMMAND_TIMEOUT, stdin.write_all(&input)).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    written.with_context(|| format!("restic did not read its input; {}", log_tail(&log)))?;
    Ok((backup, log))
}

async fn has_object(repository: &Repository, kind: &str) -> Result<bool> {
    Ok(repository.connect().await?.list(kind).await?.objects > 0)
}
