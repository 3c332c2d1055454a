//! Derives the [`Usage`] of a repository from its catalogue.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{Timestamp, archive::DAY_MS, repository::Usage};
use bursar_protocol::ObjectKind;

use super::{Catalogue, Stored};

/// What the search for mass deletions has found so far.
#[derive(Default)]
pub(super) struct MassDeletions {
    searched_until: Timestamp,
    latest: Option<Timestamp>,
}

impl Catalogue {
    /// Deletions up to `accepted_until` do not count as mass deletions.
    pub(crate) fn usage(&mut self, accepted_until: Timestamp, needed_quota: Option<u64>) -> Usage {
        let snapshots = || self.of_kind(ObjectKind::Snapshots).map(|(stored, _)| stored);
        let last_snapshot = snapshots().filter(|stored| stored.deleted.is_none()).map(|stored| stored.arrived).max();
        let previous = snapshots().map(|stored| Some(stored.arrived)).filter(|arrived| *arrived < last_snapshot).max().flatten();
        let is_received = |stored: &Stored| {
            stored.kind() != ObjectKind::Locks && Some(stored.arrived) > previous && Some(stored.arrived) <= last_snapshot
        };
        Usage {
            bytes: self.bytes,
            trash_bytes: self.trash_bytes,
            snapshots: snapshots().filter(|stored| stored.deleted.is_none()).count() as u64,
            last_snapshot,
            received_bytes: self.objects.iter().filter(|(stored, _)| is_received(stored)).map(|(_, size)| size).sum(),
            last_deletion: self.last_deletion(),
            mass_deletion: self.last_mass_deletion(accepted_until),
            needed_quota,
        }
    }

    pub(crate) fn last_deletion(&self) -> Option<Timestamp> {
        self.all().filter_map(|stored| stored.deleted).max()
    }

    /// Checks the end of each day's deletions. The times are on the disk, so a restart or a move hides nothing.
    fn last_mass_deletion(&mut self, accepted_until: Timestamp) -> Option<Timestamp> {
        let mut ends: BTreeMap<u64, Timestamp> = BTreeMap::new();
        let is_new = |deleted: &Timestamp| *deleted > accepted_until && *deleted >= self.mass_deletions.searched_until;
        for deleted in self.all().filter_map(|stored| stored.deleted).filter(is_new) {
            ends.entry(deleted.0 / DAY_MS).and_modify(|end| *end = deleted.max(*end)).or_insert(deleted);
        }
        for end in ends.into_values() {
            if self.is_mass_deletion(Timestamp(end.0.saturating_sub(DAY_MS)).max(accepted_until), end) {
                self.mass_deletions.latest = Some(end);
            }
            self.mass_deletions.searched_until = end;
        }
        self.mass_deletions.latest
    }

    /// Whether the deletions of a period have taken more data than they left, or the snapshots of more days.
    ///
    /// The number of snapshots says little: a policy that keeps one of each day deletes most of them.
    fn is_mass_deletion(&self, after: Timestamp, end: Timestamp) -> bool {
        let is_deleted = |stored: &Stored| stored.deleted.is_some_and(|deleted| after < deleted && deleted <= end);
        let is_left = |stored: &Stored| stored.is_visible(Some(end));
        let snapshots = || self.of_kind(ObjectKind::Snapshots).map(|(stored, _)| stored);
        let day = |stored: Stored| stored.arrived.0 / DAY_MS;
        let days_left: BTreeSet<_> = snapshots().filter(is_left).map(day).collect();
        let days_lost = &snapshots().filter(is_deleted).map(day).collect::<BTreeSet<_>>() - &days_left;
        // Later packs belong to no backup yet. restic deletes those after a failed upload.
        let last_snapshot = snapshots().map(|stored| stored.arrived).filter(|arrived| *arrived <= end).max();
        let (mut bytes_deleted, mut bytes_left) = (0_u64, 0_u64);
        for (stored, size) in self.of_kind(ObjectKind::Data) {
            if is_left(&stored) {
                bytes_left = bytes_left.saturating_add(size);
            } else if is_deleted(&stored) && Some(stored.arrived) <= last_snapshot {
                bytes_deleted = bytes_deleted.saturating_add(size);
            }
        }
        days_lost.len() > days_left.len() || bytes_deleted > bytes_left
    }
}
