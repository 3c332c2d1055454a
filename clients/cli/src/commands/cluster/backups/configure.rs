//! `bursar cluster backup configure`

use bursar_wire::{backups::ConfigureBackups, durations, numbers::parse_whole_number};
use clap::{ArgGroup, Args};

use super::{PATH, parse_recipients, show};
use crate::{failure::Failure, options::EditOptions, session::Session};

/// `bursar cluster backup configure`
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("settings").required(true).multiple(true))]
pub(super) struct Configure {
    /// Public key to encrypt backups to, instead of the current ones; repeatable
    #[arg(long = "recipient", value_name = "KEY", group = "settings")]
    recipients: Vec<String>,
    /// Directory for scheduled backups: an absolute path that exists on all authority nodes
    #[arg(long, value_name = "DIRECTORY", group = "settings")]
    directory: Option<String>,
    /// Time between two backups, as in 6h; an alert fires after twice this time [initially: 1d]
    #[arg(long, value_name = "SPAN", value_parser = durations::parse, group = "settings")]
    every: Option<u64>,
    /// Number of scheduled backups to keep in the directory [initially: 14]
    #[arg(long, value_name = "COUNT", value_parser = parse_whole_number::<u64>, group = "settings")]
    keep: Option<u64>,
    /// Time without a verification after which an alert fires; 0 for no alert [initially: 30d]
    #[arg(long, value_name = "SPAN", value_parser = durations::parse, group = "settings")]
    verify_every: Option<u64>,
    /// End the scheduled backups; an alert still fires if a backup is overdue
    #[arg(long, conflicts_with = "directory", group = "settings")]
    no_schedule: bool,
    /// End the scheduled backups, remove all recipients, and expect no backups
    #[arg(long, conflicts_with_all = ["directory", "recipients"], group = "settings")]
    off: bool,
    #[command(flatten)]
    options: EditOptions,
}

impl Configure {
    pub(super) async fn run(&self, session: &mut Session<'_>) -> Result<(), Failure> {
        // Shells complete the name of a directory with a slash.
        let directory =
            self.directory.as_deref().map(|path| path.strip_suffix('/').filter(|rest| !rest.is_empty()).unwrap_or(path));
        let request = ConfigureBackups {
            recipients: Some(parse_recipients(&self.recipients)?).filter(|recipients| self.off || !recipients.is_empty()),
            directory: if self.off || self.no_schedule { Some(None) } else { directory.map(|path| Some(path.to_owned())) },
            interval_seconds: self.every,
            keep: self.keep,
            verify_interval_seconds: self.verify_every,
        };
        let answer = session.client.patch(PATH, &request, self.options.change()).await?;
        if self.options.change.dry_run { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
    }
}
