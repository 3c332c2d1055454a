//! Follows the runs of restic by their locks, and ends those that began at a former home.
//!
//! A run looks at the locks, stores its own, replaces it every five minutes, and deletes it at its end. A run from a former home has
//! no lock here, and does not look at the locks again. So a credential with a [`Restriction`] gets a first lock only after that look,
//! and writes only while there is one.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use bursar_domain::{
    Hash, Timestamp,
    repository::{REPORTED_LOCKS_MAX, Restriction},
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKey, ObjectKind};
use tokio::time::Instant;

use crate::state::{Catalogue, Object};

/// How long a client may take from its look at the locks to its own lock.
const OPENING_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a client without locks may take from its start to its first write.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// restic 0.14 repeats a refused request with shorter pauses, and then gives up.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);
/// restic takes a lock for stale after this time.
pub(crate) const STALE_AFTER_MS: u64 = 30 * 60_000;
const REMEMBERED_LOCKS_MAX: usize = 1_000;

/// What the home has seen of the runs in one repository. It is not stored.
#[derive(Clone, Default)]
pub(crate) struct Runs {
    /// When a client that has no lock yet has looked at the locks.
    opened_at: Option<Instant>,
    /// When a client has listed the indexes although there was no lock.
    began_without_lock_at: Option<Instant>,
    /// The last refused write of an earlier run that has not ended.
    refused_at: Option<Instant>,
    /// restic deletes a lock that it could not store. That is not the end of a run.
    refused_locks: BTreeSet<Hash>,
    /// The locks of writers that have arrived here. If the response is lost, restic deletes its lock and stores it again.
    stored_locks: BTreeSet<Hash>,
    /// The locks of the former home that their runs have deleted.
    ended: BTreeSet<Hash>,
    /// The locks that were stored with a credential that cannot write.
    locks_of_readers: BTreeSet<Hash>,
    /// The last locks that clients have deleted here, the oldest first.
    released: VecDeque<Hash>,
}

/// What a write with a restricted credential meets.
#[derive(Clone, Copy)]
pub(super) struct Fence<'t> {
    pub(super) restriction: Restriction,
    /// See [`Terms::earlier_locks`](bursar_domain::repository::Terms::earlier_locks).
    pub(super) earlier_locks: &'t [Hash],
    /// See [`Runs::is_locked`].
    pub(super) is_locked: bool,
}

/// A write that a restriction does not allow now.
pub(super) struct Fenced {
    pub(super) refusal: ArchiveRefusal,
    pub(super) finding: Option<Finding>,
}

/// What the ledger must learn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    EarlierRunsEnded,
    RunWithoutLock,
}

fn is_within(time: Option<Instant>, span: Duration) -> bool {
    time.is_some_and(|time| time.elapsed() < span)
}

fn remember(locks: &mut BTreeSet<Hash>, lock: Hash) {
    if locks.len() >= REMEMBERED_LOCKS_MAX {
        locks.pop_first();
    }
    locks.insert(lock);
}

impl Runs {
    /// Whether a run that can write holds a lock that is not stale.
    pub(super) fn is_locked(&self, catalogue: &Catalogue, now: Timestamp) -> bool {
        self.locks_since(catalogue, Some(now)).next().is_some()
    }

    /// The locks of the runs that may continue. One that was stale when a later backup ended belongs to a run that was killed.
    pub(super) fn locks(&self, catalogue: &Catalogue) -> Vec<Hash> {
        let last_snapshot = catalogue.of_kind(ObjectKind::Snapshots).map(Object::arrived).max();
        self.locks_since(catalogue, last_snapshot).take(REPORTED_LOCKS_MAX).collect()
    }

    /// The locks of writers that were not stale yet at a time.
    fn locks_since(&self, catalogue: &Catalogue, time: Option<Timestamp>) -> impl Iterator<Item = Hash> {
        let locks = catalogue.of_kind(ObjectKind::Locks).map(|lock| lock.file);
        let fresh = locks.filter(move |lock| Some(lock.arrived.plus_ms(STALE_AFTER_MS)) > time);
        fresh.map(|lock| lock.key.id).filter(|lock| !self.locks_of_readers.contains(lock))
    }

    /// restic lists the locks again after it has stored its own, which is not the start of a run.
    pub(super) fn listed(&mut self, kind: ObjectKind, fence: Fence<'_>) {
        match kind {
            _ if fence.is_locked => {}
            ObjectKind::Locks => self.opened_at = Some(Instant::now()),
            // A suspended credential restores without a lock.
            ObjectKind::Index if !fence.restriction.suspends() => self.began_without_lock_at = Some(Instant::now()),
            _ => {}
        }
    }

    /// A new run reads the locks of the others before it stores its own.
    pub(super) fn lock_read(&mut self) {
        self.opened_at = Some(Instant::now());
    }

    pub(super) fn lock_stored(&mut self, lock: Hash, can_write: bool) {
        if can_write {
            self.began_without_lock_at = None;
            self.opened_at = None;
            remember(&mut self.stored_locks, lock);
        } else {
            remember(&mut self.locks_of_readers, lock);
        }
    }

    pub(super) fn lock_released(&mut self, lock: Hash) {
        if self.released.len() == REPORTED_LOCKS_MAX {
            self.released.pop_front();
        }
        self.released.push_back(lock);
    }

    pub(super) fn released_locks(&self) -> Vec<Hash> {
        self.released.iter().copied().collect()
    }

    pub(super) fn lock_deleted(&mut self, fence: Fence<'_>, lock: Hash, was_stored: bool) -> Option<Finding> {
        if fence.earlier_locks.contains(&lock) {
            remember(&mut self.ended, lock);
            self.refused_at = None;
            return fence.earlier_locks.iter().all(|lock| self.ended.contains(lock)).then_some(Finding::EarlierRunsEnded);
        }
        // It is the lock of a run that the former home has not reported.
        if !fence.restriction.suspends() && !was_stored && !self.refused_locks.contains(&lock) {
            self.refused_at = None;
        }
        None
    }

    pub(super) fn check_write(&mut self, fence: Fence<'_>, key: ObjectKey) -> Result<(), Fenced> {
        if key.kind == ObjectKind::Locks {
            return self.check_lock(fence, key.id).inspect_err(|_| remember(&mut self.refused_locks, key.id));
        }
        // `restic init` takes no lock.
        let needs_lock = !matches!(key.kind, ObjectKind::Config | ObjectKind::Keys);
        let is_suspended = fence.restriction.suspends();
        if !is_suspended && (fence.is_locked || !needs_lock) {
            return Ok(());
        }
        if needs_lock {
            self.refused_at = Some(Instant::now());
        }
        let takes_no_locks = !is_suspended && is_within(self.began_without_lock_at, FIRST_WRITE_TIMEOUT);
        Err(Fenced { refusal: refusal(fence.restriction), finding: takes_no_locks.then_some(Finding::RunWithoutLock) })
    }

    fn check_lock(&mut self, fence: Fence<'_>, lock: Hash) -> Result<(), Fenced> {
        let is_opening = self.is_opening();
        let is_retrying = is_within(self.refused_at, RETRY_PAUSE_MAX);
        let remaining = fence.earlier_locks.iter().filter(|lock| !self.ended.contains(lock)).count();
        // A refused run that has fallen silent has failed.
        let are_ending = !fence.earlier_locks.is_empty() && remaining <= usize::from(self.refused_at.is_some());
        let finding = match fence.restriction {
            Restriction::NeedsLock if fence.is_locked || (is_opening && !is_retrying) => return Ok(()),
            Restriction::NeedsLock if self.stored_locks.contains(&lock) => return Ok(()),
            Restriction::NeedsLock if is_opening => None,
            Restriction::EarlierRuns if is_opening && are_ending => (!is_retrying).then_some(Finding::EarlierRunsEnded),
            restriction => {
                self.opened_at = None;
                return Err(Fenced { refusal: refusal(restriction), finding: None });
            }
        };
        self.opened_at = Some(Instant::now());
        Err(Fenced { refusal: Code::ServerBusy.because("a run from before the promotion is still ending"), finding })
    }

    fn is_opening(&self) -> bool {
        is_within(self.opened_at, OPENING_TIMEOUT)
    }
}

fn refusal(restriction: Restriction) -> ArchiveRefusal {
    Code::AccessDenied.because(if restriction.suspends() {
        format!("the credential is {restriction}. An operator can resume it. Restores work with --no-lock")
    } else {
        "this run began before the mirror of the repository was promoted, or takes no lock. Start it again".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::state::Stored;

    const UNLOCKED: Fence<'_> = Fence { restriction: Restriction::NeedsLock, earlier_locks: &[], is_locked: false };
    const LOCKED: Fence<'_> = Fence { is_locked: true, ..UNLOCKED };
    const SUSPENDED: Fence<'_> = Fence { restriction: Restriction::EarlierRuns, earlier_locks: &[lock(8).id], is_locked: false };
    const INDEX: ObjectKey = ObjectKey { kind: ObjectKind::Index, id: Hash::ZERO };

    const fn lock(number: u8) -> ObjectKey {
        ObjectKey { kind: ObjectKind::Locks, id: Hash([number; 32]) }
    }

    fn refused(checked: Result<(), Fenced>) -> Option<(Code, Option<Finding>)> {
        checked.err().map(|fenced| (fenced.refusal.code, fenced.finding))
    }

    #[tokio::test(start_paused = true)]
    async fn earlier_run_gets_no_lock_after_a_new_run_has_ended() {
        let mut runs = Runs::default();
        runs.listed(ObjectKind::Locks, UNLOCKED);
        assert_eq!(refused(runs.check_write(UNLOCKED, lock(1))), None);
        runs.lock_stored(lock(1).id, true);
        runs.listed(ObjectKind::Locks, LOCKED);
        runs.listed(ObjectKind::Index, LOCKED);
        assert_eq!(refused(runs.check_write(LOCKED, INDEX)), None);
        assert_eq!(runs.lock_deleted(LOCKED, lock(1).id, true), None);

        for key in [lock(2), INDEX] {
            assert_eq!(refused(runs.check_write(UNLOCKED, key)), Some((Code::AccessDenied, None)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn run_stores_its_lock_again_after_a_lost_response() {
        let mut runs = Runs::default();
        runs.listed(ObjectKind::Locks, UNLOCKED);
        assert_eq!(refused(runs.check_write(UNLOCKED, lock(1))), None);
        runs.lock_stored(lock(1).id, true);

        assert_eq!(runs.lock_deleted(LOCKED, lock(1).id, true), None);

        assert_eq!(refused(runs.check_write(UNLOCKED, lock(1))), None);
        assert_eq!(refused(runs.check_write(UNLOCKED, lock(2))), Some((Code::AccessDenied, None)));
    }

    #[test]
    fn stale_locks_and_those_of_readers_do_not_count() {
        let mut runs = Runs::default();
        let mut catalogue = Catalogue::default();
        catalogue.add(Stored { key: lock(1), arrived: Timestamp(0), deleted: None }, 0);
        assert!(runs.is_locked(&catalogue, Timestamp(STALE_AFTER_MS - 1)));
        assert!(!runs.is_locked(&catalogue, Timestamp(STALE_AFTER_MS)));
        runs.lock_stored(lock(1).id, false);
        assert!(!runs.is_locked(&catalogue, Timestamp(0)));
    }

    #[tokio::test(start_paused = true)]
    async fn new_run_waits_while_an_earlier_one_retries() {
        let mut runs = Runs::default();
        assert_eq!(refused(runs.check_write(SUSPENDED, INDEX)), Some((Code::AccessDenied, None)));
        runs.listed(ObjectKind::Locks, SUSPENDED);
        assert_eq!(refused(runs.check_write(SUSPENDED, lock(1))), Some((Code::ServerBusy, None)));
        advance(RETRY_PAUSE_MAX).await;
        assert_eq!(refused(runs.check_write(SUSPENDED, lock(1))), Some((Code::ServerBusy, Some(Finding::EarlierRunsEnded))));
        assert_eq!(refused(runs.check_write(UNLOCKED, lock(1))), None);
    }

    #[tokio::test(start_paused = true)]
    async fn unreported_run_ends_with_the_deletion_of_its_lock() {
        let mut runs = Runs::default();
        assert_eq!(refused(runs.check_write(UNLOCKED, INDEX)), Some((Code::AccessDenied, None)));
        runs.listed(ObjectKind::Locks, UNLOCKED);
        assert_eq!(refused(runs.check_write(UNLOCKED, lock(1))), Some((Code::ServerBusy, None)));

        runs.lock_deleted(UNLOCKED, lock(1).id, false);
        assert_eq!(refused(runs.check_write(UNLOCKED, lock(1))), Some((Code::ServerBusy, None)), "that was its own");

        runs.lock_deleted(UNLOCKED, lock(8).id, false);
        assert_eq!(refused(runs.check_write(UNLOCKED, lock(1))), None);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_locks_of_earlier_runs_end_the_suspension() {
        let mut runs = Runs::default();
        let two_runs = Fence { earlier_locks: &[lock(8).id, lock(9).id], ..SUSPENDED };
        assert_eq!(runs.lock_deleted(two_runs, lock(1).id, false), None, "its upload has failed");
        assert_eq!(runs.lock_deleted(two_runs, lock(8).id, false), None);
        assert_eq!(runs.lock_deleted(two_runs, lock(9).id, false), Some(Finding::EarlierRunsEnded));
    }

    #[tokio::test(start_paused = true)]
    async fn client_without_locks_is_reported() {
        let mut runs = Runs::default();
        runs.listed(ObjectKind::Index, SUSPENDED);
        assert_eq!(refused(runs.check_write(UNLOCKED, INDEX)), Some((Code::AccessDenied, None)), "that was a restore");
        runs.listed(ObjectKind::Index, UNLOCKED);
        assert_eq!(refused(runs.check_write(UNLOCKED, INDEX)), Some((Code::AccessDenied, Some(Finding::RunWithoutLock))));
    }
}
