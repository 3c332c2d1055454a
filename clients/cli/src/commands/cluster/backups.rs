//! `bursar cluster backup`

mod configure;
mod keygen;
mod verify;

use std::path::{self, Path, PathBuf};

use bursar_backup::Recipient;
use bursar_wire::{
    ClientError,
    backups::{BackupQuery, Backups, RecordBackup, RecordedBackup},
    client::Change,
    durations,
    query::Consistency,
    sizes,
};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::{
    CommandEnvironment,
    commands::stamped,
    failure::{Exit, Failure, Next},
    new_file::NewFile,
    options::Options,
    out_file::{self, OutFile},
    output,
    session::{NeededNodes, Session},
};

/// The path of backups in the API.
const PATH: &str = "cluster/backups";

/// `bursar cluster backup`
#[derive(Args, Clone, Debug)]
#[command(subcommand_negates_reqs = true)]
pub struct BackupCommand {
    /// New file for the backup; - for standard output
    #[arg(long, value_name = "FILE", required = true)]
    out: Option<PathBuf>,
    /// Public key to encrypt to; repeatable [default: the recipients of the cluster]
    #[arg(long = "recipient", value_name = "KEY")]
    recipients: Vec<String>,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    /// Take the backup from the data of one node, which may be old; works without a quorum
    #[arg(long)]
    stale: bool,
    #[command(subcommand)]
    command: Option<BackupSubcommand>,
}

#[derive(Subcommand, Clone, Debug)]
enum BackupSubcommand {
    /// Create a key pair for backups, and print its public key
    Keygen(keygen::Keygen),
    /// Set the keys that backups are encrypted to, and schedule backups
    Configure(configure::Configure),
    /// Show the settings, the last backup and the last verification
    Status,
    /// Rebuild the ledger from a backup in memory, and compare its digest
    Verify(verify::Verify),
}

/// The result of `bursar cluster backup --out FILE`.
#[derive(Serialize)]
struct Taken {
    file: String,
    bytes: u64,
    revision: String,
    /// Whether the cluster has recorded the backup.
    recorded: bool,
}

impl BackupCommand {
    /// Opens a session only if the subcommand needs a cluster.
    pub(crate) async fn run(
        self,
        options: &Options,
        needed: NeededNodes,
        environment: &mut CommandEnvironment,
    ) -> Result<(), Failure> {
        let takes_backup = self.out.is_some() || !self.recipients.is_empty() || self.force || self.stale;
        match (&self.command, &self.out) {
            (None, Some(out)) => self.take(out, &mut Session::open_for(needed, options, environment).await?).await,
            (Some(command), _) if !takes_backup => command.run(options, environment).await,
            _ => Err(Failure::usage(
                "Set either --out FILE with its options, or a subcommand followed by its options.",
                Next::Help,
            )),
        }
    }

    async fn take(&self, out: &Path, session: &mut Session<'_>) -> Result<(), Failure> {
        let recipients = Some(parse_recipients(&self.recipients)?.join(",")).filter(|recipients| !recipients.is_empty());
        let consistency = if self.stale { Consistency::Stale } else { Consistency::Linearizable };
        out_file::check_binary(out, session.console)?;
        let mut file = OutFile::open(out, session.console, |path| NewFile::create(path, self.force))?;
        let mut download = session.client.download(&format!("{PATH}/file"), &BackupQuery { consistency, recipients }).await?;
        let no_revision = || Failure::new(Exit::Failed, "The response is not a backup: it names no revision.", "bursar status");
        let revision = download.revision.clone().ok_or_else(no_revision)?;
        let hint = match out_file::is_standard(out) {
            true => "The output is incomplete: discard it, and run the command again.",
            false => "The incomplete backup was deleted. Run the command again.",
        };
        let interrupted = |error| Failure::from(error).with_hint(hint);
        let mut bytes = 0;
        while let Some(part) = download.next_part().await.map_err(interrupted)? {
            file.write(&part)?;
            bytes += part.len() as u64;
        }
        file.finish()?;

        let report = RecordBackup { revision: revision.clone(), location: location(out), verified_head: None, key_proof: None };
        // A backup of old data must not end the alert for overdue backups.
        let recorded = if self.stale {
            Err("a backup with --stale may have old data".to_owned())
        } else {
            record(session, &report).await.map_err(|error| Failure::from(error).to_string())
        };
        if let Err(reason) = &recorded {
            session
                .console
                .eprintln(&format!("warning: the backup is complete, but the cluster has not recorded it: {reason}"))?;
        }
        let taken = Taken { file: out.display().to_string(), bytes, revision, recorded: recorded.is_ok() };
        session.show(&taken, || {
            format!("saved the backup of revision {} in {}, {}", taken.revision, out_file::shown(out), sizes::display(bytes))
        })
    }
}

impl BackupSubcommand {
    async fn run(&self, options: &Options, environment: &mut CommandEnvironment) -> Result<(), Failure> {
        match self {
            Self::Keygen(keygen) => keygen.run(crate::offline_format(options, environment), &mut environment.console),
            Self::Verify(verify) => verify.run(options, environment).await,
            Self::Configure(configure) => {
                configure.run(&mut Session::open_for(NeededNodes::Quorum, options, environment).await?).await
            }
            Self::Status => {
                let mut session = Session::open_for(NeededNodes::Quorum, options, environment).await?;
                let backups = session.read(PATH).await?;
                show(&mut session, &backups)
            }
        }
    }
}

/// Reports a stored or verified backup to the cluster.
async fn record(session: &Session<'_>, report: &RecordBackup) -> Result<(), ClientError> {
    session.client.post(PATH, report, Change::default()).await.map(drop)
}

/// The machine and the absolute path of a file.
fn location(file: &Path) -> String {
    let path = path::absolute(file).ok().filter(|_| !out_file::is_standard(file)).unwrap_or_else(|| file.to_owned());
    format!("{}:{}", rustix::system::uname().nodename().to_string_lossy(), out_file::shown(&path))
}

/// Normalizes public keys. This is no value parser of clap, whose error would show a secret key that was given by mistake.
fn parse_recipients(keys: &[String]) -> Result<Vec<String>, Failure> {
    let parse = |key: &String| key.parse::<Recipient>().map(|recipient| recipient.to_string());
    let invalid = |error| Failure::usage(format!("Invalid --recipient: {error}."), "bursar cluster backup keygen --help");
    keys.iter().map(parse).collect::<Result<_, _>>().map_err(invalid)
}

fn show(session: &mut Session<'_>, backups: &Backups) -> Result<(), Failure> {
    let Backups { recipients, directory, interval_seconds, keep, verify_interval_seconds, status, .. } = backups;
    let interval = durations::display(*interval_seconds);
    let schedule = match directory {
        Some(directory) => format!("every {interval} into {directory}, keep {keep}"),
        None if recipients.is_empty() => "none".to_owned(),
        None => format!("none; a backup is expected every {interval}"),
    };
    let verification = match verify_interval_seconds {
        seconds if *seconds == 0 || recipients.is_empty() => "not expected".to_owned(),
        seconds => format!("expected every {}", durations::display(*seconds)),
    };
    let described = |backup: &Option<RecordedBackup>| match backup {
        Some(RecordedBackup { revision, location, recorded }) => format!("{revision} in {location}, {}", stamped(recorded)),
        None => "none".to_owned(),
    };
    let mut details = vec![
        ("recipients", if recipients.is_empty() { "none".to_owned() } else { recipients.join(", ") }),
        ("schedule", schedule),
        ("verification", verification),
        ("last backup", described(&status.last)),
        ("last verified", described(&status.last_verified)),
    ];
    details.extend(status.failure.clone().map(|failure| ("failure", failure)));
    session.show(backups, || output::details(details))
}
