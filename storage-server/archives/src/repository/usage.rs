//! Derives the [`Usage`] of a repository from its catalogue.

use std::collections::BTreeSet;

use bursar_domain::{Timestamp, archive::DAY_MS, repository::Usage};
use bursar_protocol::ObjectKind;

use crate::state::{Catalogue, Expiry, MassDeletions, Object, Rollback};

/// A mass deletion takes the snapshots of more than this many times the days that it leaves.
const DAYS_FACTOR: usize = 2;
/// A mass deletion that forgets no snapshot takes more than this many times the data that it leaves.
const DATA_FACTOR: u64 = 9;
/// restic gives an upload up after five minutes without a response.
const FAILED_UPLOAD_MS: u64 = 6 * 60 * 1_000;

impl Catalogue {
    /// Deletions up to `accepted_until` do not count as mass deletions. Nor do those up to `complete_from`: of these, the copy has only
    /// what restore points need.
    pub(crate) fn usage(&self, expiry: &Expiry, accepted_until: Timestamp, complete_from: Timestamp) -> Usage {
        let last_snapshot = self.last_visible_snapshot();
        let received_bytes = self.received_with(last_snapshot);
        let is_only_in_trash =
            |snapshot: &Object<'_>| !snapshot.is_in_any(&expiry.points) && self.find(snapshot.key(), None).is_none();
        let hidden = self.of_kind(ObjectKind::Snapshots).filter(|snapshot| snapshot.deleted() > Some(expiry.horizon));
        let trash_snapshots = hidden.filter(is_only_in_trash).count() as u64;
        let complete_from = complete_from.max(expiry.horizon);
        let mass_deletions = self.find_mass_deletions(accepted_until.max(complete_from));
        Usage {
            bytes: self.bytes,
            trash_bytes: expiry.bytes_in_trash(self),
            snapshots: self.visible(ObjectKind::Snapshots).count() as u64,
            last_snapshot,
            received_bytes,
            last_deletion: self.last_deletion(),
            mass_deletion: mass_deletions.latest.filter(|latest| *latest > complete_from),
            needed_quota: None,
            initialized: self.of_kind(ObjectKind::Config).map(Object::arrived).min(),
            head: None,
            deletions_began: mass_deletions.began,
            trash_snapshots: (trash_snapshots > 0).then_some(trash_snapshots),
            gap_until: None,
            doubt: None,
            backup_credential: None,
            undone_rollback: None,
        }
    }

    /// The latest rollback that should have hidden an object which is visible. Only a join of two copies leads to that. Packs do not
    /// count: restic ignores one that no index names.
    pub(crate) fn undone_rollback(&self, rollbacks: &BTreeSet<Rollback>) -> Option<Rollback> {
        if rollbacks.is_empty() {
            return None;
        }
        let outlasted_by = |object: Object<'_>| {
            let was_absent = |at| !object.is_visible(Some(at)) && self.find(object.key(), Some(at)).is_none();
            let mut later = rollbacks.iter().rev().take_while(|rollback| rollback.at > object.arrived());
            later.find(|rollback| object.is_visible(Some(rollback.at)) && was_absent(rollback.to)).copied()
        };
        let kinds = [ObjectKind::Config, ObjectKind::Keys, ObjectKind::Index, ObjectKind::Snapshots];
        kinds.into_iter().flat_map(|kind| self.visible(kind)).filter_map(outlasted_by).max()
    }

    /// The bytes that have arrived for the snapshot with this time.
    pub(super) fn received_with(&self, snapshot: Option<Timestamp>) -> u64 {
        let snapshots = self.of_kind(ObjectKind::Snapshots).map(Object::arrived).collect();
        snapshot.map_or(0, |snapshot| self.timeline().bytes_of_backup(snapshot, &snapshots))
    }

    pub(super) fn last_visible_snapshot(&self) -> Option<Timestamp> {
        self.visible(ObjectKind::Snapshots).map(Object::arrived).max()
    }

    /// Checks the end of each day's deletions. The times are on the disk, so a restart or a move hides nothing.
    fn find_mass_deletions(&self, since: Timestamp) -> MassDeletions {
        let mut found = self.mass_deletions.get();
        found.began = found.began.filter(|_| found.latest > Some(since));
        let is_new = |end: &Timestamp| *end > since && *end >= found.searched_until;
        let ends = Vec::from_iter(self.timeline().days().map(|day| day.last).filter(is_new));
        for end in ends {
            let after = Timestamp(end.0.saturating_sub(DAY_MS)).max(since);
            if self.is_mass_deletion(after, end) {
                found.latest = Some(end);
                found.began = found.began.or_else(|| self.all().filter_map(Object::deleted).filter(|time| *time > after).min());
            }
            found.searched_until = end;
        }
        self.mass_deletions.set(found);
        found
    }

    /// Whether the deletions of a period go beyond what restic's maintenance does. It is only an early warning: a server that cannot
    /// read the data cannot tell the intent, so restore points are the protection.
    fn is_mass_deletion(&self, after: Timestamp, end: Timestamp) -> bool {
        let is_deleted = |object: &Object<'_>| object.deleted().is_some_and(|deleted| after < deleted && deleted <= end);
        let is_left = |object: &Object<'_>| object.arrived() <= end && !object.is_expired(end);
        let snapshots = || self.of_kind(ObjectKind::Snapshots);
        let Some(newest) = snapshots().filter(|snapshot| snapshot.arrived() <= end).max_by_key(|snapshot| snapshot.arrived())
        else {
            return false;
        };
        let last_snapshot = newest.arrived();
        // restic deletes an object after a failed upload. Such an object is new, and belongs to no backup yet.
        let has_failed = |snapshot: &Object<'_>| {
            snapshot.key() == newest.key() && snapshot.deleted() <= Some(snapshot.arrived().plus_ms(FAILED_UPLOAD_MS))
        };
        // The number of snapshots says little: a policy that keeps one of each day deletes most of them.
        let day = |snapshot: Object<'_>| snapshot.arrived().0 / DAY_MS;
        let days_left: BTreeSet<_> = snapshots().filter(is_left).map(day).collect();
        let days_deleted: BTreeSet<_> = snapshots().filter(|it| is_deleted(it) && !has_failed(it)).map(day).collect();
        if days_deleted.difference(&days_left).count() > DAYS_FACTOR * days_left.len() {
            return true;
        }
        // Any other object that has arrived after the last snapshot can be such an upload.
        let is_lost = |object: &Object<'_>| is_deleted(object) && object.arrived() <= last_snapshot.max(after);
        let keys = || self.of_kind(ObjectKind::Keys);
        if keys().any(|key| is_lost(&key)) && !keys().any(|key| is_left(&key)) {
            return true;
        }
        let lost_max: u64 =
            self.timeline().days().filter(|day| day.last > after && day.first <= end).map(|day| day.pack_bytes).sum();
        // The prune after a `forget` can take any share of the data, but not all.
        let factor = if snapshots().any(|snapshot| is_deleted(&snapshot)) { u64::MAX } else { DATA_FACTOR };
        let mut lost: u64 = 0;
        let mut left: u64 = 0;
        for pack in self.of_kind(ObjectKind::Data) {
            if left.saturating_mul(factor) >= lost_max {
                // The remaining packs cannot change the result, so a small deletion visits only a few.
                return false;
            }
            if is_lost(&pack) {
                lost += pack.entry.size;
            } else if is_left(&pack) {
                left += pack.entry.size;
            }
        }
        lost > left.saturating_mul(factor)
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::Hash;
    use bursar_protocol::{ObjectKey, ObjectKind::*};
    use bursar_testing::Dice;

    use super::*;
    use crate::state::Stored;

    /// Each object has a kind, a size, the day of its arrival and that of its deletion.
    fn usage_of(objects: &[(ObjectKind, u64, u64, Option<u64>)]) -> Usage {
        let (mut catalogue, time) = (Catalogue::default(), |day| Timestamp(day * DAY_MS));
        for (number, &(kind, size, arrived, deleted)) in (0..).zip(objects) {
            let key = ObjectKey { kind, id: Hash([number; 32]) };
            catalogue.add(Stored { key, arrived: time(arrived), deleted: deleted.map(time) }, size);
        }
        catalogue.usage(&Expiry::default(), Timestamp(0), Timestamp(0))
    }

    fn has_mass_deletion(objects: &[(ObjectKind, u64, u64, Option<u64>)]) -> bool {
        usage_of(objects).mass_deletion.is_some()
    }

    #[test]
    fn sums_follow_any_order_of_changes() {
        for seed in 0..200 {
            let mut dice = Dice::new(seed);
            let mut catalogue = Catalogue::default();
            for step in 1..60 {
                let time = Timestamp((step + dice.below(4)) * DAY_MS / 4);
                let key = ObjectKey { kind: dice.pick(&[Data, Data, Snapshots, Locks]), id: Hash([dice.below(8) as u8; 32]) };
                let existing =
                    catalogue.with_key(key).next().map(|object| (object.file, object.entry, object.periods.hidden(time)));
                match existing {
                    None => catalogue.add(Stored { key, arrived: time, deleted: None }, dice.below(100)),
                    Some((file, ..)) if dice.chance(40) => _ = catalogue.remove(file),
                    Some((file, entry, hidden)) => _ = catalogue.insert(file, entry, hidden),
                }
                if dice.chance(50) {
                    continue;
                }
                let usage = catalogue.usage(&Expiry::default(), Timestamp(0), Timestamp(0));
                let previous =
                    catalogue.of_kind(Snapshots).map(|it| Some(it.arrived())).filter(|at| *at < usage.last_snapshot).max();
                let is_received =
                    |it: &Object<'_>| Some(it.arrived()) > previous.flatten() && Some(it.arrived()) <= usage.last_snapshot;
                let received = catalogue.all().filter(|object| object.is_shared()).filter(is_received);
                assert_eq!(usage.received_bytes, received.map(|object| object.entry.size).sum::<u64>(), "seed {seed}");
                let newest = catalogue.of_kind(Snapshots).map(Object::arrived).max();
                let backed_up =
                    catalogue.all().filter(|it| it.is_shared() && it.is_visible(None) && Some(it.arrived()) <= newest);
                assert_eq!(catalogue.backed_up_bytes(), backed_up.map(|it| it.entry.size).sum::<u64>(), "seed {seed}");
                assert_eq!(usage.last_deletion, catalogue.all().filter_map(Object::deleted).max(), "seed {seed}");
            }
        }
    }

    const SNAPSHOT: (ObjectKind, u64, u64, Option<u64>) = (Snapshots, 1, 2, None);

    #[test]
    fn nearly_all_data_is_a_mass_deletion() {
        assert!(!has_mass_deletion(&[SNAPSHOT, (Data, 90, 1, Some(5)), (Data, 10, 1, None)]));
        assert!(has_mass_deletion(&[SNAPSHOT, (Data, 91, 1, Some(5)), (Data, 10, 1, None)]));
    }

    #[test]
    fn prune_after_a_forget_may_take_all_but_one_pack() {
        let forgotten = (Snapshots, 1, 1, Some(5));
        assert!(!has_mass_deletion(&[SNAPSHOT, forgotten, (Data, 1_000, 1, Some(5)), (Data, 1, 2, None)]));
        assert!(has_mass_deletion(&[SNAPSHOT, forgotten, (Data, 1_000, 1, Some(5)), (Data, 1, 2, Some(5))]));
    }

    #[test]
    fn large_backup_may_be_forgotten_at_once() {
        let mistake = [(Snapshots, 1, 5, Some(5)), (Data, 1_000, 5, Some(5))];
        assert!(!has_mass_deletion(&[&[SNAPSHOT, (Data, 1, 2, None)], &mistake[..]].concat()));
    }

    #[test]
    fn snapshots_of_most_days_are_a_mass_deletion() {
        let [first, second, third] = [1, 3, 4].map(|day| (Snapshots, 1, day, Some(5)));
        assert!(!has_mass_deletion(&[SNAPSHOT, first, second]));
        let usage = usage_of(&[SNAPSHOT, first, second, third]);
        assert_eq!([usage.mass_deletion, usage.deletions_began], [Some(Timestamp(5 * DAY_MS)); 2]);
        assert_eq!(usage.trash_snapshots, Some(3));
    }

    #[test]
    fn repacking_everything_is_no_mass_deletion() {
        assert!(!has_mass_deletion(&[SNAPSHOT, (Data, 100, 1, Some(5)), (Data, 30, 5, None)]));
    }

    #[test]
    fn only_the_last_key_is_a_mass_deletion() {
        for kind in [Config, Keys] {
            assert!(!has_mass_deletion(&[SNAPSHOT, (kind, 1, 1, Some(5)), (kind, 1, 5, None)]));
        }
        assert!(has_mass_deletion(&[SNAPSHOT, (Keys, 1, 1, Some(5))]));
    }

    #[test]
    fn failed_upload_is_no_mass_deletion() {
        assert!(!has_mass_deletion(&[SNAPSHOT, (Data, 50, 5, Some(5)), (Keys, 1, 5, Some(5))]));
    }

    #[test]
    fn failed_upload_of_the_first_snapshot_is_no_mass_deletion() {
        let deleted_after = |milliseconds| {
            let mut catalogue = Catalogue::default();
            let key = ObjectKey { kind: Snapshots, id: Hash([1; 32]) };
            catalogue.add(Stored { key, arrived: Timestamp(1), deleted: Some(Timestamp(1 + milliseconds)) }, 1);
            catalogue.usage(&Expiry::default(), Timestamp(0), Timestamp(0)).mass_deletion
        };
        assert_eq!(deleted_after(FAILED_UPLOAD_MS), None);
        assert!(deleted_after(FAILED_UPLOAD_MS + 1).is_some());
    }

    #[test]
    fn key_or_repacked_data_after_the_last_snapshot_counts() {
        for kind in [Data, Keys] {
            assert!(has_mass_deletion(&[SNAPSHOT, (kind, 50, 3, Some(5))]));
        }
    }
}
