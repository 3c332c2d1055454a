//! Notices how far restic has healed a repository after a [`Loss`].
//!
//! The home can read neither an index nor a snapshot, so it goes by the requests of a run. A run begins with a listing of the locks,
//! and ends when no lock is left.
//!
//! | command | lists the packs | replaces indexes | deletes packs | stores a snapshot | deletes a snapshot |
//! |---|---|---|---|---|---|
//! | `repair index` | yes | yes | | | |
//! | `repair packs`, `prune` | perhaps | yes | yes | | |
//! | `backup` | | | | yes | |
//! | `repair snapshots --forget`, `tag` | | | | yes | yes |
//!
//! Any former index can name a lost pack, so a repair counts only if it leaves none. One that was interrupted leaves some. So does one
//! without `--read-all-packs` in a large repository, and the home cannot tell the two apart.

use bursar_domain::{Timestamp, repository::Loss};
use bursar_protocol::ObjectKind;

use super::{Catalogue, Stored};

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
        let is_new = |index: Stored| self.first_index.is_some_and(|first| index.arrived >= first);
        self.has_changed_index && !self.has_deleted_pack && catalogue.visible(ObjectKind::Index).all(is_new)
    }
}

impl RepairTracker {
    pub(super) fn listed(&mut self, kind: ObjectKind) {
        match kind {
            ObjectKind::Locks => self.run = Run::default(),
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
        !catalogue.of_kind(ObjectKind::Snapshots).any(|(snapshot, _)| repaired_at < snapshot.arrived && snapshot.arrived < first)
    }
}
