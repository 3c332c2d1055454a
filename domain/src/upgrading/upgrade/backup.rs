//! The backups that an upgrade needs from feature level 5 on: a recent one to start, and a verified one to be finalized.

use crate::{cluster::backups::Backups, cursor::Revision, level::Level, state::State, time::Timestamp};

use super::{Check, Upgrade, current};

/// Whether an installed upgrade has the backup that its finalization needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupGate {
    /// It has the backup, or needs none.
    Passed,
    /// Backups are scheduled, so the leader takes one when the finalization is requested.
    OnRequest,
    /// The finalization was requested, and the leader takes the backup.
    Pending,
    /// The finalization was requested, but scheduled backups fail or were turned off.
    Stalled,
    /// Backups are not scheduled, so an administrator must take and verify one.
    Missing,
}

impl BackupGate {
    pub fn of(state: &State, upgrade: &Upgrade) -> Self {
        let Some(backups) = backups(state).filter(|_| !upgrade.has_accepted(Check::Backup)) else { return Self::Passed };
        // A backup is verified only if it is part of the history, so its epoch does not matter.
        let verified = backups.last_verified.as_ref().map(|backup| backup.cursor.revision);
        let includes = |needed: Revision| verified.is_some_and(|verified| verified >= needed);
        let is_scheduled = backups.settings.directory.is_some();
        match upgrade.finalization_request(state) {
            Some(request) if includes(request) => Self::Passed,
            Some(_) if is_scheduled && backups.failure.is_none() => Self::Pending,
            Some(_) => Self::Stalled,
            None if is_scheduled => Self::OnRequest,
            None if upgrade.installed_revision.is_some_and(includes) => Self::Passed,
            None => Self::Missing,
        }
    }
}

impl Upgrade {
    /// The revision of the request to finalize it. A new epoch cancels the request: the backup before the finalization contains
    /// it, and a cluster that is restored from that backup must not repeat the finalization by itself.
    pub fn finalization_request(&self, state: &State) -> Option<Revision> {
        self.finalization_requested.filter(|request| request.epoch == state.epoch()).map(|request| request.revision)
    }
}

/// Whether the current upgrade waits until the leader has taken and verified a backup.
pub fn awaits_backup(state: &State) -> bool {
    current(state).is_some_and(|upgrade| matches!(BackupGate::of(state, upgrade), BackupGate::Pending | BackupGate::Stalled))
}

pub(super) fn lacks_recent_backup(state: &State, now: Timestamp) -> bool {
    backups(state).is_some_and(|backups| !backups.has_recent(now))
}

/// `None` below the feature level that records backups.
fn backups(state: &State) -> Option<&Backups> {
    state.cluster().filter(|_| state.level() >= Level::FIFTH).map(|cluster| &cluster.backups)
}
