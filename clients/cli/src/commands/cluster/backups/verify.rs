//! `bursar cluster backup verify`

use std::{fs::File, io::BufReader, path::PathBuf};

use bursar_backup::{BackupReader, Contents, KeyError, ReadError, SecretKeys, key_proof, mistaken_key_file};
use bursar_net::DiskFiles;
use bursar_releases::ProgramMark;
use bursar_wire::{ClientError, backups::RecordBackup, problem::code};
use clap::Args;
use serde::Serialize;

use super::{location, record};
use crate::{
    CommandEnvironment,
    config::read_private_text,
    failure::{Exit, Failure, Next},
    options::{Format, Options},
    output,
    session::{NeededNodes, Session},
};

/// `bursar cluster backup verify`
#[derive(Args, Clone, Debug)]
pub(super) struct Verify {
    /// Backup to verify
    file: PathBuf,
    /// File with the secret key, readable only by its owner
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// Contact no cluster; by default, the backup is compared with the cluster's history and recorded as verified
    #[arg(long)]
    offline: bool,
}

/// The result of `bursar cluster backup verify`.
#[derive(Serialize)]
struct Verified {
    cluster: String,
    revision: String,
    /// The revision after which its events begin.
    floor: u64,
    taken_at: String,
    version: String,
    level: u16,
    head: String,
    digest: String,
    /// The addresses at which storage servers look for a restored node.
    control_addresses: Vec<String>,
    /// Whether the cluster has confirmed the history and recorded the verification.
    recorded: bool,
}

impl Verify {
    /// Exit code 1 means that the backup cannot be restored with this key and this program.
    pub(super) async fn run(&self, options: &Options, environment: &mut CommandEnvironment) -> Result<(), Failure> {
        let Contents { header, state, cluster_key } = self.read()?;
        let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present());
        let mut verified = Verified {
            cluster: header.cluster.to_string(),
            revision: header.cursor.to_string(),
            floor: header.floor.0,
            taken_at: header.taken_at.to_string(),
            version: header.version,
            level: header.level.0,
            head: header.head.to_string(),
            digest: header.digest,
            control_addresses: nodes.map(|node| node.control_address.to_string()).collect(),
            recorded: false,
        };
        let mut format = crate::offline_format(options, environment);
        if !self.offline {
            let (revision, verified_head) = (verified.revision.clone(), Some(verified.head.clone()));
            let key_proof = Some(key_proof(&cluster_key).to_string());
            let report = RecordBackup { revision, location: location(&self.file), verified_head, key_proof };
            let recorded = match Session::open_for(NeededNodes::Quorum, options, environment).await {
                Ok(session) => {
                    format = session.format;
                    match record(&session, &report).await {
                        Err(ClientError::Problem { problem, .. }) if problem.code == code::FOREIGN_BACKUP => {
                            let message =
                                format!("{} is intact, but is not a backup of this cluster's history.", self.file.display());
                            let hint =
                                "It belongs to another cluster, or has changes that were lost. --offline checks only the file.";
                            return Err(Failure::new(Exit::Conflict, message, Next::Help).with_hint(hint));
                        }
                        recorded => recorded.map_err(|error| Failure::from(error).to_string()),
                    }
                }
                Err(failure) => Err(failure.to_string()),
            };
            verified.recorded = recorded.is_ok();
            if let Err(reason) = recorded {
                let warning = format!("warning: no cluster has confirmed the backup and recorded the verification: {reason}");
                environment.console.eprintln(&warning)?;
            }
        }
        match format {
            Format::Json => environment.console.line(&output::json(&verified)),
            Format::Table => {
                environment.console.text(&format!("the backup can be restored\n{}", output::details(details(verified))))
            }
        }
    }

    fn read(&self) -> Result<Contents, Failure> {
        let unusable = |error: KeyError| Failure::usage(format!("Cannot use {}: {error}.", self.key_file.display()), Next::Help);
        let keys = read_private_text(&self.key_file).and_then(|text| text.parse::<SecretKeys>().map_err(unusable));
        let keys = keys.map_err(|failure| mistaken_key_file(&DiskFiles, &self.key_file).map_or(failure, unusable))?;
        let unreadable = |error| Failure { exit: Exit::Usage, ..Failure::file("read", &self.file, &error) };
        let file = BufReader::new(File::open(&self.file).map_err(unreadable)?);
        let contents = BackupReader::open(file, &keys, ProgramMark::of_this_program().level).and_then(BackupReader::finish);
        contents.map_err(|error| match error {
            ReadError::Io(error) => unreadable(error),
            error => Failure::new(Exit::Failed, format!("Cannot restore {}: {error}.", self.file.display()), Next::Help),
        })
    }
}

fn details(verified: Verified) -> Vec<(&'static str, String)> {
    vec![
        ("cluster", verified.cluster),
        ("revision", verified.revision),
        ("events", format!("from revision {}", verified.floor + 1)),
        ("taken", format!("{} by version {}, at level {}", verified.taken_at, verified.version, verified.level)),
        ("last hash", verified.head),
        ("digest", verified.digest),
        ("control addresses", verified.control_addresses.join(", ")),
    ]
}
