//! Specimens of backups and epochs.

use bursar_domain::cluster::backups::{Backup, Change, Overdue, Settings};

use super::*;

pub(super) const OVERDUE: Overdue = Overdue { backup: false, verification: true };

pub(super) fn change() -> Change {
    let (recipients, directory) = (Some(vec!["age1key".into()]), Some("/mnt/backups".into()));
    Change { recipients, directory, interval_seconds: Some(21_600), keep: Some(28), verify_interval_seconds: None }
}

pub(super) fn settings() -> Settings {
    let (recipients, directory) = (vec![name("age1key")], AbsolutePath::parse("directory", "/mnt/backups").ok());
    Settings { recipients, directory, interval_seconds: 21_600, keep: 28, verify_interval_seconds: 0 }
}

pub(super) fn status() -> Backups {
    let backup = Backup { cursor: cursor(42), location: text("a file"), recorded: STAMP };
    Backups {
        settings: settings(),
        expected_since: Some(NOW),
        last: Some(backup.clone()),
        last_verified: Some(backup),
        scheduled_at: Some(LATER),
        failure: Some(text("the disk is full")),
        overdue: OVERDUE,
    }
}

pub(super) fn epoch_causes() -> Vec<Specimen> {
    fn wrap(cause: EpochCause) -> Record {
        record(cluster::Event::EpochStarted { epoch: Epoch(2), after: cursor(42), cause }.into())
    }
    fn find(record: &Record) -> &EpochCause {
        let Event::Cluster(cluster::Event::EpochStarted { cause, .. }) = &record.event else { panic!("expected a new epoch") };
        cause
    }
    family! { "epoch_cause": EpochCause => Record, wrap, find;
        "adoption": EpochCause::Adoption => EpochCause::Adoption,
        "restore": EpochCause::Restore => EpochCause::Restore,
        "recovery": EpochCause::Recovery => EpochCause::Recovery,
        "older_copy": EpochCause::OlderCopy { .. } => EpochCause::OlderCopy { server: SERVER, reached: cursor(112) },
    }
}
