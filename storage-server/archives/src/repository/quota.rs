//! How much a client may add to a repository.
//!
//! A prune stores new packs and a new index before it deletes the old ones, so a full repository needs room beyond its quota.
//! Packs are encrypted, and those of a prune look like those of a backup. But a prune has read what it stores again. Only a
//! snapshot completes a backup, so snapshots never get such room.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use bursar_domain::{
    archive::Size,
    repository::{LOCKS_MAX, RestorePoint},
    store_point::Quota,
    wording,
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, OBJECT_BYTES_MAX, ObjectKind};

use super::{recent_puts::RecentPuts, runs::Runs};
use crate::state::{Catalogue, Expiry};

const LOCK_BYTES_MAX: u64 = 64 << 10;
/// The room for an index, and for the packs that a prune reads from its cache, as a fraction of the quota.
const MARGIN_FRACTION: u64 = 10;
const MARGIN_BYTES_MIN: u64 = 64 << 10;
/// A repository and its trash together can take this many times the quota. Restore points do not count: nothing ends them early,
/// and none is larger than the repository was.
const TRASH_FACTOR: u64 = 4;
/// The unfinished uploads of a repository together can take this many times the room of one.
const UNFINISHED_FACTOR: u64 = 8;
const PRUNE: &str = "Run restic forget --prune --max-repack-size 0";

/// What the clients of a repository have recently done. It is not stored.
#[derive(Default)]
pub(crate) struct Session {
    /// The bytes of packs that were read with the right to delete, since the repository last had no lock. A read counts once its
    /// file is open, which is after the lock of the copy.
    pub(super) read_bytes: Arc<AtomicU64>,
    /// The new objects of the current batch, which the catalogue does not have yet.
    pub(super) accepted: Size,
    /// Whether an object was deleted since the last snapshot arrived. It outlasts the lock, because `restic prune` can be a separate
    /// run after `restic forget`.
    pub(super) has_deleted: bool,
    /// See [`Usage::needed_quota`](bursar_domain::repository::Usage::needed_quota).
    pub(crate) needed_quota: Option<u64>,
    /// The restore points that the last sync has planned to take, until it has ended.
    pub(crate) arriving_points: Vec<RestorePoint>,
    pub(super) recent_puts: RecentPuts,
    pub(super) runs: Runs,
    pub(super) rewrites: super::rewrites::Rewrites,
    pub(super) healing: super::healing::RepairTracker,
}

/// The most bytes that a new object can have, and the reason.
#[derive(Clone, Copy)]
pub(super) struct Room {
    bytes: u64,
    limit: Limit,
}

#[derive(Clone, Copy)]
enum Limit {
    ObjectSize,
    Quota { used: u64, quota: u64 },
    Trash { trash: u64, quota: u64 },
}

impl Room {
    /// For an object that exists already.
    pub(super) const fn of_repetition(kind: ObjectKind) -> Self {
        Self {
            bytes: if matches!(kind, ObjectKind::Locks) { LOCK_BYTES_MAX } else { OBJECT_BYTES_MAX },
            limit: Limit::ObjectSize,
        }
    }

    pub(super) fn of(
        catalogue: &Catalogue,
        session: &Session,
        expiry: &Expiry,
        quota: Quota,
        objects_max: u64,
        kind: ObjectKind,
    ) -> Result<Self, ArchiveRefusal> {
        let (locks, unlimited) = (catalogue.of_kind(ObjectKind::Locks).count() as u64, Self::of_repetition(kind));
        if kind == ObjectKind::Locks {
            let too_many = || Code::TooManyObjects.because(format!("the repository has {LOCKS_MAX} locks. Run restic unlock"));
            return if locks < LOCKS_MAX { Ok(unlimited) } else { Err(too_many()) };
        }
        let objects = catalogue.len() as u64 - locks + session.accepted.objects;
        // A prune that does not repack adds only indexes, so they get further room at each limit.
        let is_index = kind == ObjectKind::Index;
        if objects >= objects_max - if is_index { LOCKS_MAX / 2 } else { LOCKS_MAX } {
            let detail = format!(
                "the repository, its trash and its restore points have {objects} objects. {PRUNE}, then wait until they expire"
            );
            return Err(Code::TooManyObjects.because(detail));
        }
        let Quota::Bytes(quota) = quota else { return Ok(unlimited) };
        let used = catalogue.bytes + session.accepted.bytes;
        let trash = expiry.bytes_in_trash(catalogue);
        // The quota may have been lowered below what earlier backups have stored.
        let base = if used > quota { quota.max(catalogue.backed_up_bytes()) } else { quota };
        let margin = (base / MARGIN_FRACTION).max(MARGIN_BYTES_MIN);
        let read_bytes = session.read_bytes.load(Ordering::Relaxed).min(base);
        let for_prune = base.saturating_add(read_bytes).saturating_add(margin);
        let limit = match kind {
            ObjectKind::Snapshots => quota,
            ObjectKind::Data if session.has_deleted => for_prune,
            ObjectKind::Data => quota.saturating_add(read_bytes),
            ObjectKind::Config | ObjectKind::Index | ObjectKind::Keys | ObjectKind::Locks => for_prune.saturating_add(margin),
        };
        let with_trash = base.saturating_mul(TRASH_FACTOR).saturating_add(if is_index { 2 * margin } else { margin });
        let rooms = [
            unlimited,
            Self { bytes: limit.saturating_sub(used), limit: Limit::Quota { used, quota } },
            Self { bytes: with_trash.saturating_sub(used.saturating_add(trash)), limit: Limit::Trash { trash, quota } },
        ];
        Ok(rooms.into_iter().min_by_key(|room| room.bytes).unwrap_or(unlimited))
    }

    pub(super) fn check(self, size: u64) -> Result<(), ArchiveRefusal> {
        Err(match self.limit {
            _ if size <= self.bytes => return Ok(()),
            Limit::ObjectSize => Code::ObjectTooLarge.because(format!("the object has more than {}", wording::size(self.bytes))),
            Limit::Quota { used, quota } => Code::QuotaReached.because(format!(
                "the repository uses {} of {}. Run restic forget --prune, or have the quota raised",
                wording::size(used),
                wording::size(quota)
            )),
            Limit::Trash { trash, quota } => Code::QuotaReached.because(format!(
                "the trash has {}, with a quota of {}. Have the quota raised, or wait until the trash expires",
                wording::size(trash),
                wording::size(quota)
            )),
        })
    }

    /// Unfinished uploads are on the disk, but do not count for the quota yet.
    pub(super) fn check_unfinished(self, bytes: u64) -> Result<(), ArchiveRefusal> {
        if bytes > self.bytes.saturating_mul(UNFINISHED_FACTOR) {
            return Err(Code::ServerBusy.because(format!("the repository has {} of unfinished uploads", wording::size(bytes))));
        }
        Ok(())
    }

    /// The quota with which an object that does not fit would have fitted.
    pub(super) fn needed_quota(self, size: u64) -> Option<u64> {
        match self.limit {
            _ if size <= self.bytes => None,
            Limit::ObjectSize => None,
            Limit::Quota { used, .. } => Some(used.saturating_add(size)),
            Limit::Trash { quota, .. } => Some(quota.saturating_add((size - self.bytes).div_ceil(TRASH_FACTOR))),
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::{Hash, Timestamp};
    use bursar_protocol::ObjectKey;

    use super::*;
    use crate::state::Stored;

    const QUOTA: u64 = 10 << 20;
    const OBJECTS_MAX: u64 = 5_000;

    fn fits(catalogue: &Catalogue, kind: ObjectKind, size: u64) -> bool {
        Room::of(catalogue, &Session::default(), &Expiry::default(), Quota::Bytes(QUOTA), OBJECTS_MAX, kind)
            .and_then(|room| room.check(size))
            .is_ok()
    }

    #[test]
    fn full_trash_leaves_room_for_the_index_of_a_prune() {
        let mut catalogue = Catalogue::default();
        catalogue.trash_bytes = TRASH_FACTOR * QUOTA + QUOTA / MARGIN_FRACTION;
        assert!(!fits(&catalogue, ObjectKind::Data, 1));
        assert!(fits(&catalogue, ObjectKind::Index, QUOTA / MARGIN_FRACTION));
        assert!(!fits(&catalogue, ObjectKind::Index, QUOTA / MARGIN_FRACTION + 1));
    }

    #[test]
    fn limit_of_objects_leaves_room_for_indexes_and_locks() {
        let mut catalogue = Catalogue::default();
        let key = ObjectKey { kind: ObjectKind::Data, id: Hash::ZERO };
        for time in 0..OBJECTS_MAX - LOCKS_MAX {
            catalogue.add(Stored { key, arrived: Timestamp(time), deleted: None }, 0);
        }
        assert!(!fits(&catalogue, ObjectKind::Data, 1));
        assert!(fits(&catalogue, ObjectKind::Index, 1) && fits(&catalogue, ObjectKind::Locks, 1));
    }
}
