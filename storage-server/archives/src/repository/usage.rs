//! Derives the [`Usage`] of a repository from its catalogue.

use std::collections::BTreeSet;

use bursar_domain::{Timestamp, archive::DAY_MS, repository::Usage};
use bursar_protocol::ObjectKind;

use crate::state::{Catalogue, MassDeletions, Object};

/// The bytes of packs that the deletions of a period have taken, and those that they have left.
#[derive(Default)]
struct Balance {
    lost: u64,
    left: u64,
}

impl Balance {
    const fn add(&mut self, lost: u64, left: u64) {
        self.lost += lost;
        self.left += left;
    }
}

impl Catalogue {
    /// Deletions up to `accepted_until` do not count as mass deletions.
    pub(crate) fn usage(&self, accepted_until: Timestamp, needed_quota: Option<u64>) -> Usage {
        let snapshots = self.of_kind(ObjectKind::Snapshots).map(Object::arrived).collect();
        let last_snapshot = self.visible(ObjectKind::Snapshots).map(Object::arrived).max();
        let received_bytes = last_snapshot.map_or(0, |last| self.timeline().bytes_of_backup(last, &snapshots));
        Usage {
            bytes: self.bytes,
            trash_bytes: self.trash_bytes,
            snapshots: self.visible(ObjectKind::Snapshots).count() as u64,
            last_snapshot,
            received_bytes,
            last_deletion: self.last_deletion(),
            mass_deletion: self.last_mass_deletion(accepted_until),
            needed_quota,
            initialized: self.of_kind(ObjectKind::Config).map(Object::arrived).min(),
            head: None,
        }
    }

    /// Checks the end of each day's deletions. The times are on the disk, so a restart or a move hides nothing.
    fn last_mass_deletion(&self, accepted_until: Timestamp) -> Option<Timestamp> {
        let MassDeletions { mut searched_until, mut latest } = self.mass_deletions.get();
        let is_new = |end: &Timestamp| *end > accepted_until && *end >= searched_until;
        let ends = Vec::from_iter(self.timeline().days().map(|day| day.last).filter(is_new));
        for end in ends {
            if self.is_mass_deletion(Timestamp(end.0.saturating_sub(DAY_MS)).max(accepted_until), end) {
                latest = Some(end);
            }
            searched_until = end;
        }
        self.mass_deletions.set(MassDeletions { searched_until, latest });
        latest
    }

    /// Whether the deletions of a period have taken more data than they left, the snapshots of more days, or a key.
    ///
    /// The number of snapshots says little: a policy that keeps one of each day deletes most of them.
    fn is_mass_deletion(&self, after: Timestamp, end: Timestamp) -> bool {
        let is_deleted = |object: &Object<'_>| object.deleted().is_some_and(|deleted| after < deleted && deleted <= end);
        let is_left = |object: &Object<'_>| object.arrived() <= end && !object.is_expired(end);
        let snapshots = || self.of_kind(ObjectKind::Snapshots);
        let day = |snapshot: Object<'_>| snapshot.arrived().0 / DAY_MS;
        let days_left: BTreeSet<_> = snapshots().filter(is_left).map(day).collect();
        let days_lost = &snapshots().filter(is_deleted).map(day).collect::<BTreeSet<_>>() - &days_left;
        let Some(last_snapshot) = snapshots().map(Object::arrived).filter(|arrived| *arrived <= end).max() else {
            return false;
        };
        // restic deletes an object after a failed upload. Such an object is new, and belongs to no backup yet.
        let is_lost = |object: &Object<'_>| is_deleted(object) && object.arrived() <= last_snapshot.max(after);
        let (mut old, mut all, mut repacked) = (Balance::default(), Balance::default(), 0);
        let days = Vec::from_iter(self.timeline().days().filter(|day| day.last > after && day.first <= end));
        let lost_max: u64 = days.iter().map(|day| day.pack_bytes).sum();
        let old_lost_max: u64 = days.iter().filter(|day| day.oldest <= after).map(|day| day.pack_bytes).sum();
        for pack in self.of_kind(ObjectKind::Data) {
            if all.left >= lost_max && old.left >= old_lost_max {
                // The remaining packs cannot change the result, so a small deletion visits only a few.
                break;
            }
            let size = pack.entry.size;
            let (lost, left) = (if is_lost(&pack) { size } else { 0 }, if is_left(&pack) { size } else { 0 });
            all.add(lost, left);
            if pack.arrived() <= after {
                old.add(lost, left);
            }
            if pack.arrived() > last_snapshot {
                repacked += left;
            }
        }
        // Repacked data and garbage look the same, so new packs offset only the deletion of packs that arrived in this period.
        let has_lost_most = old.lost > old.left || all.lost.saturating_sub(repacked) > all.left;
        // restic needs the configuration and a key to decrypt the repository. The server cannot verify a new key.
        let mut keys = self.of_kind(ObjectKind::Config).chain(self.of_kind(ObjectKind::Keys));
        days_lost.len() > days_left.len() || has_lost_most || keys.any(|key| is_lost(&key))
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
    fn has_mass_deletion(objects: &[(ObjectKind, u64, u64, Option<u64>)]) -> bool {
        let (mut catalogue, time) = (Catalogue::default(), |day| Timestamp(day * DAY_MS));
        for (number, &(kind, size, arrived, deleted)) in (0..).zip(objects) {
            let key = ObjectKey { kind, id: Hash([number; 32]) };
            catalogue.add(Stored { key, arrived: time(arrived), deleted: deleted.map(time) }, size);
        }
        catalogue.usage(Timestamp(0), None).mass_deletion.is_some()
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
                let usage = catalogue.usage(Timestamp(0), None);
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
    fn most_of_the_data_is_a_mass_deletion() {
        assert!(!has_mass_deletion(&[SNAPSHOT, (Data, 50, 1, Some(5)), (Data, 50, 1, None)]));
        assert!(has_mass_deletion(&[SNAPSHOT, (Data, 51, 1, Some(5)), (Data, 50, 1, None)]));
    }

    #[test]
    fn new_garbage_hides_no_deletion() {
        assert!(has_mass_deletion(&[SNAPSHOT, (Data, 50, 1, Some(5)), (Data, 500, 5, None)]));
    }

    #[test]
    fn repacking_a_new_repository_is_no_mass_deletion() {
        let mut catalogue = Catalogue::default();
        for (number, kind, size, deleted) in [(1, Data, 100, Some(Timestamp(4))), (2, Snapshots, 1, None), (3, Data, 90, None)] {
            let key = ObjectKey { kind, id: Hash([number; 32]) };
            catalogue.add(Stored { key, arrived: Timestamp(number.into()), deleted }, size);
        }
        assert_eq!(catalogue.usage(Timestamp(0), None).mass_deletion, None);
    }

    #[test]
    fn key_of_a_snapshot_is_a_mass_deletion() {
        for kind in [Config, Keys] {
            assert!(has_mass_deletion(&[SNAPSHOT, (kind, 1, 1, Some(5)), (kind, 1, 5, None)]));
        }
    }

    #[test]
    fn failed_upload_is_no_mass_deletion() {
        assert!(!has_mass_deletion(&[SNAPSHOT, (Data, 50, 5, Some(5)), (Keys, 1, 5, Some(5))]));
    }

    #[test]
    fn key_or_repacked_data_after_the_last_snapshot_counts() {
        for kind in [Data, Keys] {
            assert!(has_mass_deletion(&[SNAPSHOT, (kind, 50, 3, Some(5))]));
        }
    }
}
