//! Notices how far restic has healed a repository after a [`Loss`].
//!
//! The home can read neither an index nor a snapshot, so it goes by the requests of a run. A run begins with a listing that
//! finds no lock, and ends when no lock is left.
//!
//! | command | lists the packs | replaces indexes | deletes packs | stores a snapshot | deletes a snapshot |
//! |---|---|---|---|---|---|
//! | `repair index` | yes | yes | | | |
//! | `repair packs`, `prune` | perhaps | yes | yes | | |
//! | `backup` | | | | yes | |
//! | `repair snapshots --forget`, `tag` | | | | yes | yes |
//!
//! Any former index can name a lost pack, so a repair counts only if it leaves none. Without `--read-all-packs`, restic
//! keeps the large ones, and the home cannot tell that from an interruption.

use bursar_domain::{Timestamp, repository::Loss};
use bursar_protocol::ObjectKind;

use crate::state::{Catalogue, Object, Stored};

#[derive(Clone, Default)]
pub(crate) struct RepairTracker {
    run: Run,
    /// The terms learn of it only through the ledger.
    repaired_at: Option<Timestamp>,
}

#[derive(Clone, Default)]
struct Run {
    has_listed_packs: bool,
    /// Since the listing of the packs, like the next field.
    has_changed_index: bool,
    first_index: Option<Timestamp>,
    has_deleted_pack: bool,
    first_snapshot: Option<Timestamp>,
}

impl Run {
    fn has_repaired_index(&self, catalogue: &Catalogue) -> bool {
        let is_new = |index: Object<'_>| self.first_index.is_some_and(|first| index.arrived() >= first);
        // Without packs, restic stores no index.
        let needs_no_index = self.has_listed_packs && catalogue.visible(ObjectKind::Data).next().is_none();
        (self.has_changed_index || needs_no_index) && !self.has_deleted_pack && catalogue.visible(ObjectKind::Index).all(is_new)
    }
}

impl RepairTracker {
    pub(super) fn listed(&mut self, catalogue: &Catalogue, kind: ObjectKind) {
        match kind {
            ObjectKind::Locks if !catalogue.has_locks() => self.run = Run::default(),
            ObjectKind::Data => self.run.has_listed_packs = true,
            _ => {}
        }
    }

    pub(super) fn stored(&mut self, catalogue: &Catalogue, object: Stored) {
        match object.kind() {
            ObjectKind::Index if self.run.has_listed_packs => {
                self.run.has_changed_index = true;
                self.run.first_index.get_or_insert(object.arrived);
            }
            // A run without a lock has no end, so its snapshot would count for the next run.
            ObjectKind::Snapshots if catalogue.has_locks() => _ = self.run.first_snapshot.get_or_insert(object.arrived),
            _ => {}
        }
    }

    /// Returns a time once the index names no lost pack. No backup has followed the repair up to that time.
    pub(super) fn deleted(&mut self, catalogue: &Catalogue, loss: Loss, kind: ObjectKind) -> Option<Timestamp> {
        match kind {
            ObjectKind::Index => self.run.has_changed_index |= self.run.has_listed_packs,
            ObjectKind::Data => self.run.has_deleted_pack = true,
            ObjectKind::Snapshots => return self.has_only_rewritten_snapshots(catalogue, loss).then_some(catalogue.latest),
            ObjectKind::Locks if !catalogue.has_locks() => {
                let run = std::mem::take(&mut self.run);
                if loss.needs_index_repair && run.has_repaired_index(catalogue) {
                    self.repaired_at = Some(catalogue.latest.max(loss.until.plus_ms(1)));
                    return self.repaired_at;
                }
            }
            _ => {}
        }
        None
    }

    /// Whether all snapshots since the repair of the index are from this run, which replaces older ones.
    fn has_only_rewritten_snapshots(&self, catalogue: &Catalogue, loss: Loss) -> bool {
        let repaired_at = if loss.needs_index_repair { self.repaired_at.filter(|at| *at > loss.until) } else { Some(loss.until) };
        let Some((repaired_at, first)) = repaired_at.zip(self.run.first_snapshot) else { return false };
        !catalogue.of_kind(ObjectKind::Snapshots).any(|snapshot| repaired_at < snapshot.arrived() && snapshot.arrived() < first)
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::Hash;
    use bursar_protocol::ObjectKey;

    use super::*;
    use ObjectKind::{Data, Index, Locks, Snapshots};

    const LOST_PACK: Loss = Loss { until: Timestamp(1), needs_index_repair: true };

    #[derive(Default)]
    struct Repository {
        catalogue: Catalogue,
        tracker: RepairTracker,
    }

    impl Repository {
        fn put(&mut self, kind: ObjectKind) -> Stored {
            self.catalogue.latest = self.catalogue.latest.plus_ms(10);
            let arrived = self.catalogue.latest;
            let stored = Stored { key: ObjectKey { kind, id: Hash::of(&arrived.0.to_be_bytes()) }, arrived, deleted: None };
            self.catalogue.add(stored, 1);
            self.tracker.stored(&self.catalogue, stored);
            stored
        }

        fn list(&mut self, kind: ObjectKind) {
            self.tracker.listed(&self.catalogue, kind);
        }

        /// Returns whether the home reports a repair, which no backup has followed.
        fn delete(&mut self, stored: Stored) -> bool {
            self.catalogue.remove(stored);
            self.tracker.deleted(&self.catalogue, LOST_PACK, stored.kind()).is_some()
        }

        fn counts_as_repair(&mut self, run: impl FnOnce(&mut Self)) -> bool {
            self.list(Locks);
            let lock = self.put(Locks);
            self.list(Locks);
            self.list(Data);
            run(self);
            self.delete(lock)
        }

        fn replace_index(&mut self, former: &[Stored]) {
            self.put(Index);
            for index in former {
                self.delete(*index);
            }
        }
    }

    #[test]
    fn repair_counts_only_if_no_former_index_is_left() {
        for deleted in 0..=2 {
            let mut repository = Repository::default();
            repository.put(Data);
            let former = [repository.put(Index), repository.put(Index)];
            assert_eq!(repository.counts_as_repair(|run| run.replace_index(&former[..deleted])), deleted == 2);
        }
    }

    #[test]
    fn backup_that_finds_the_lock_does_not_hide_the_repair() {
        let mut repository = Repository::default();
        repository.put(Data);
        let former = repository.put(Index);
        assert!(repository.counts_as_repair(|run| {
            run.list(Locks);
            run.replace_index(&[former]);
        }));
    }

    #[test]
    fn only_a_repository_without_packs_needs_no_index() {
        let mut repository = Repository::default();
        assert!(repository.counts_as_repair(|_| {}));
        repository.put(Data);
        assert!(!repository.counts_as_repair(|_| {}));
    }

    #[test]
    fn backup_without_a_lock_is_no_part_of_the_next_run() {
        let mut repository = Repository::default();
        let former = repository.put(Snapshots);
        assert!(repository.counts_as_repair(|run| run.replace_index(&[])));
        repository.put(Snapshots);
        assert!(!repository.delete(former));
    }
}
