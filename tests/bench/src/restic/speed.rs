//! The time of one large backup and of its restore.

use std::{
    fs::File,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use ring::digest;
use tokio::process::Command;

use super::{
    fleet::Fleet,
    program::{Restic, complete, write_random},
    rclone::Rclone,
    repository::Repository,
    results::{Speed, Speeds, Target},
};
use crate::{arguments::Arguments, processes::RunDirectory, results::median, stages::progress};

/// restic reads several files in parallel, but each with one thread.
const FILES: usize = 16;

/// Measures each target. They take turns, so that changes in the machine's speed affect all of them.
pub async fn measure(restic: &Restic, arguments: &Arguments) -> Result<Speeds> {
    let (mebibytes, rounds) = (arguments.restic_mib.get(), arguments.restic_rounds.get());
    let source = RunDirectory::new(&arguments.data, "source")?;
    for number in 0..FILES {
        let path = source.path().join(number.to_string());
        let written = File::create(&path).and_then(|mut file| write_random((mebibytes << 20) / FILES, &mut file));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    let mut turns = Target::ALL.map(|target| (target, Vec::new()));
    for _ in 0..rounds {
        for (target, speeds) in &mut turns {
            let speed = take_turn(*target, restic, source.path(), arguments).await;
            let speed = speed.with_context(|| format!("cannot measure {target}"))?;
            progress(&format!("{target}: backup in {:.2?}, restore in {:.2?}", speed.backup, speed.restore));
            speeds.push(speed);
        }
    }
    let medians = turns.map(|(_, speeds)| {
        let median = |time: fn(&Speed) -> Duration| median(&speeds.iter().map(time).collect::<Vec<_>>()).unwrap_or_default();
        Speed {
            backup: median(|speed| speed.backup),
            restore: median(|speed| speed.restore),
            backup_cpu: median(|speed| speed.backup_cpu),
        }
    });
    Ok(Speeds { mebibytes, rounds, medians, hashing: time_of_sha256(mebibytes) })
}

fn time_of_sha256(mebibytes: usize) -> Duration {
    let block = vec![1; 1 << 20];
    let mut hasher = digest::Context::new(&digest::SHA256);
    let began = Instant::now();
    for _ in 0..mebibytes {
        hasher.update(&block);
    }
    began.elapsed()
}

async fn take_turn(target: Target, restic: &Restic, source: &Path, arguments: &Arguments) -> Result<Speed> {
    let Arguments { bursar, rclone, data, .. } = arguments;
    if target == Target::Rclone {
        let (rclone, repository) = Rclone::start(rclone, data).await?;
        return back_up_and_restore(restic, &repository, source, data, || rclone.cpu_time()).await;
    }
    let (fleet, mut repositories) = Fleet::start(bursar, data, 2, 1).await?;
    if target == Target::OtherServer {
        repositories[0].address = fleet.other_address(&repositories[0])?;
    }
    back_up_and_restore(restic, &repositories[0], source, data, || fleet.cpu_time()).await
}

async fn back_up_and_restore(
    restic: &Restic,
    repository: &Repository,
    source: &Path,
    data: &Path,
    cpu_of_servers: impl Fn() -> Result<Duration>,
) -> Result<Speed> {
    let restored = RunDirectory::new(data, "restored")?;
    restic.initialise(repository).await?;
    let cpu_before = cpu_of_servers()?;
    let backup = time(restic.command(repository).arg("backup").arg(source), data).await?;
    let backup_cpu = cpu_of_servers()? - cpu_before;
    let restore = time(restic.command(repository).args(["restore", "latest", "--target"]).arg(restored.path()), data).await?;
    let copy = restored.path().join(source.strip_prefix("/")?);
    complete(Command::new("diff").args(["--recursive", "--brief"]).arg(source).arg(&copy))
        .await
        .context("the restore differs")?;
    Ok(Speed { backup, restore, backup_cpu })
}

/// The time of a command. Earlier writes to the file system of `data` are synced first, so that they do not slow it down.
async fn time(command: &mut Command, data: &Path) -> Result<Duration> {
    complete(Command::new("sync").arg("--file-system").arg(data)).await?;
    let began = Instant::now();
    complete(command).await?;
    Ok(began.elapsed())
}
