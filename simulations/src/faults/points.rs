//! Crash points: named points of the production code ([`bursar_net::point!`]) at which a process or its machine can be stopped.

use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::plan::Role;

/// Passed before each file that a process writes. Counted separately for each process, and not traced.
pub const FILE_WRITE: &str = "file.write";
/// The number of [`POINTS`] that storage servers pass, at the end of the list.
const OF_STORAGE_SERVERS: usize = 7 + WITH_MIRRORS + WITH_ARCHIVES;
/// The number of points that storage servers pass only if there are mirrors. They precede those of archives.
const WITH_MIRRORS: usize = 4;
/// The number of points that storage servers pass only if there are archives. They are the last ones.
const WITH_ARCHIVES: usize = 17 + WITH_REPOSITORIES;
/// The number of those that only restic repositories cause.
const WITH_REPOSITORIES: usize = 6;
/// The number of points that processes of each role pass only during upgrades. They are in the middle of the list.
const IN_UPGRADES: usize = 2;
/// The number of points that authority nodes pass only if there are notification channels or identity providers. They are at the
/// beginning of the list.
const WITH_OUTSIDE_SERVERS: usize = 3;
/// The number of points that the leader passes only if there are archives. They come next.
const LEADING_ARCHIVES: usize = 2;
/// The point between an attempt to send a notification and its record.
pub const NOTIFICATION_SENT: &str = "notification.sent";
/// The points between a response of an identity provider and its record.
pub(crate) const SIGN_IN_VERIFIED: &str = "sign-in.verified";
pub(crate) const CONFIRMATION_RECEIVED: &str = "confirmation.received";
/// The point between the rebuild of a home from its mirror and the report.
pub(crate) const REBUILT: &str = "mirror.rebuilt";
/// The points of a storage server that creates a store point.
pub(crate) const CREATING_STORE_POINT: [&str; 3] = ["store-point.prepared", "store-point.recorded", "store-point.renamed"];

/// All points: first those of authority nodes, then those of storage servers. No process passes both.
///
/// The length is part of the released type, so further points need a list with a new name.
pub const POINTS: [&str; 29 + LEADING_ARCHIVES + WITH_MIRRORS + WITH_ARCHIVES] = [
    NOTIFICATION_SENT,
    SIGN_IN_VERIFIED,
    CONFIRMATION_RECEIVED,
    "archives.planned",
    "archives.submitted",
    "log.written",
    "log.synced",
    "log.purge",
    "vote.durable",
    "vote.loaded",
    "leader.elected",
    "ledger.committed",
    "checkpoint.written",
    "checkpoint.activated",
    "checkpoint.complete",
    "install.chunk",
    "install.records",
    "install.complete",
    "install.activated",
    "install.durable",
    "join.decided",
    "join.accepted",
    "upgrade.assigned",
    "upgrade.reporting",
    // The points of storage servers.
    "server-upgrade.assigned",
    "server-upgrade.reporting",
    "server.adopted",
    "projection.saved",
    "store-point.prepared",
    "store-point.recorded",
    "store-point.renamed",
    "mirror.objects.synced",
    "mirror.objects.installed",
    "mirror.objects.deleted",
    REBUILT,
    "archive.create.created",
    "archive.delete.renamed",
    "archive.put.synced",
    "archive.put.renamed",
    "archive.object.removed",
    "archive.seal.written",
    "archive.seal.synced",
    "archive.copy.started",
    "archive.copy.written",
    "archive.copy.synced",
    "archive.copy.sealed",
    "archive.copy.complete",
    "archive.copy.renamed",
    "archive.confirm.checked",
    "move.verified",
    "move.confirmed",
    "move.cleaned",
    "repository.put.synced",
    "repository.delete.checked",
    "repository.objects.renamed",
    "repository.terms.stored",
    "repository.rollback.renamed",
    "repository.rolled_back",
];

/// The points that processes of a role pass.
pub fn passed_by(role: Role) -> &'static [&'static str] {
    let (of_authority_nodes, of_storage_servers) = POINTS.split_at(POINTS.len() - OF_STORAGE_SERVERS);
    match role {
        Role::Authority => of_authority_nodes,
        Role::StorageServer => of_storage_servers,
    }
}

/// The points that processes of a role pass in each run, and those that they pass only during upgrades.
pub fn divided_by_upgrades(role: Role) -> (&'static [&'static str], &'static [&'static str]) {
    let points = passed_by(role);
    match role {
        Role::Authority => {
            let points = &points[WITH_OUTSIDE_SERVERS + LEADING_ARCHIVES..];
            points.split_at(points.len() - IN_UPGRADES)
        }
        Role::StorageServer => {
            let (in_upgrades, others) = points[..points.len() - WITH_MIRRORS - WITH_ARCHIVES].split_at(IN_UPGRADES);
            (others, in_upgrades)
        }
    }
}

/// The points that processes of a role pass only if there are archives.
pub fn with_archives(role: Role) -> &'static [&'static str] {
    match role {
        Role::Authority => &POINTS[WITH_OUTSIDE_SERVERS..][..LEADING_ARCHIVES],
        Role::StorageServer => &POINTS[POINTS.len() - WITH_ARCHIVES..],
    }
}

/// The points that storage servers pass only if there are mirrors.
pub fn with_mirrors() -> &'static [&'static str] {
    &POINTS[POINTS.len() - WITH_ARCHIVES - WITH_MIRRORS..][..WITH_MIRRORS]
}

/// What stops at a crash point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Crash {
    /// Only the process, as if it was killed.
    Exit,
    /// The whole machine, which loses power.
    PowerLoss,
}

/// Crash triggers for the processes of a machine.
#[derive(Default)]
pub struct CrashTriggers {
    set: Mutex<Vec<CrashTrigger>>,
}

struct CrashTrigger {
    point: String,
    /// The number of passes until it triggers, including that one.
    left: u64,
    crash: Crash,
    reporter: oneshot::Sender<String>,
}

/// A crash that was triggered.
pub struct TriggeredCrash {
    pub crash: Crash,
    reporter: oneshot::Sender<String>,
}

impl CrashTriggers {
    /// Triggers a crash when the point is passed for the `nth` time from now on (1 is the next). The receiver gets the name of
    /// the process.
    pub fn set(&self, point: &str, nth: u64, crash: Crash) -> oneshot::Receiver<String> {
        let (reporter, receiver) = oneshot::channel();
        self.all().push(CrashTrigger { point: point.to_owned(), left: nth, crash, reporter });
        receiver
    }

    pub fn clear(&self) {
        self.all().clear();
    }

    /// Counts that a process passes a point, and returns the crash that this triggers.
    pub fn pass(&self, point: &str) -> Option<TriggeredCrash> {
        let mut all = self.all();
        for trigger in all.iter_mut().filter(|trigger| trigger.point == point) {
            trigger.left = trigger.left.saturating_sub(1);
        }
        // If two triggers are due at once, the second one takes effect at the next pass.
        let index = all.iter().position(|trigger| trigger.point == point && trigger.left == 0)?;
        let CrashTrigger { crash, reporter, .. } = all.remove(index);
        Some(TriggeredCrash { crash, reporter })
    }

    fn all(&self) -> MutexGuard<'_, Vec<CrashTrigger>> {
        // No panic can separate changes that belong together.
        self.set.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TriggeredCrash {
    /// Reports the process that was stopped.
    pub fn report(self, process: &str) {
        // The plan may have ended, so that nothing waits for it.
        let _ = self.reporter.send(process.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_of_upgrades_are_separate() {
        for role in [Role::Authority, Role::StorageServer] {
            let (others, in_upgrades) = divided_by_upgrades(role);
            assert!(in_upgrades.iter().all(|point| point.contains("upgrade.")), "{in_upgrades:?}");
            assert!(!others.iter().any(|point| point.contains("upgrade.")), "{others:?}");
        }
    }

    #[test]
    fn points_of_archives_are_separate() {
        let is_of_archives = |point: &&str| ["archive", "move.", "repository."].iter().any(|prefix| point.starts_with(prefix));
        for role in [Role::Authority, Role::StorageServer] {
            assert_eq!(with_archives(role), passed_by(role).iter().copied().filter(is_of_archives).collect::<Vec<_>>());
            assert!(!divided_by_upgrades(role).0.iter().any(is_of_archives));
        }
    }

    #[test]
    fn points_of_mirrors_are_separate() {
        assert_eq!(with_mirrors(), POINTS.into_iter().filter(|point| point.starts_with("mirror.")).collect::<Vec<_>>());
        assert!(!divided_by_upgrades(Role::StorageServer).0.iter().any(|point| with_mirrors().contains(point)));
    }

    #[test]
    fn trigger_fires_once_at_the_nth_pass() {
        let crash_triggers = CrashTriggers::default();
        let mut third = crash_triggers.set("log.synced", 3, Crash::PowerLoss);
        let mut first = crash_triggers.set("log.purge", 1, Crash::Exit);
        assert!(crash_triggers.pass("log.synced").is_none() && crash_triggers.pass("log.synced").is_none());
        let triggered = crash_triggers.pass("log.purge").expect("it is the first");
        assert_eq!(triggered.crash, Crash::Exit);
        triggered.report("authority-1");
        assert_eq!(first.try_recv().unwrap(), "authority-1");
        assert_eq!(crash_triggers.pass("log.synced").expect("it is the third").crash, Crash::PowerLoss);
        assert!(crash_triggers.pass("log.synced").is_none() && crash_triggers.pass("log.purge").is_none());
        assert!(third.try_recv().is_err(), "the crash was not reported");
        let _both_due = [1, 1].map(|nth| crash_triggers.set("log.synced", nth, Crash::Exit));
        assert!(crash_triggers.pass("log.synced").is_some() && crash_triggers.pass("log.purge").is_none());
        assert!(crash_triggers.pass("log.synced").is_some());
        let _waiting = crash_triggers.set("log.purge", 1, Crash::Exit);
        crash_triggers.clear();
        assert!(crash_triggers.pass("log.purge").is_none());
    }
}
