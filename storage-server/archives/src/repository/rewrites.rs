//! Tells the snapshots of `restic tag` and `restic rewrite --forget` from backups, and knows the credential of the last backup. See
//! [`Doubt`].

use bursar_domain::{Timestamp, repository::Doubt};
use tokio::time::Instant;

/// It is not stored. The ledger remembers what was reported.
#[derive(Clone, Copy, Default)]
pub(crate) struct Rewrites {
    /// The rewrites since the last backup.
    known: Option<Series>,
    undecided: Option<Undecided>,
    newest: Option<Authored>,
}

/// A snapshot with the credential that has stored it.
#[derive(Clone, Copy)]
pub(super) struct Authored {
    pub arrived: Timestamp,
    pub credential: u32,
}

/// Consecutive snapshots that are no backups.
#[derive(Clone, Copy)]
struct Series {
    first: Timestamp,
    last_backup: Option<Timestamp>,
}

/// A snapshot whose run has neither deleted another one nor ended.
#[derive(Clone, Copy)]
struct Undecided {
    arrived: Timestamp,
    stored_at: Instant,
    /// What is known if it is a rewrite.
    series: Series,
}

impl Rewrites {
    /// `previous` is the newest other snapshot. A client without a lock shows no end of its run, so its snapshots always count.
    pub(super) fn snapshot_stored(&mut self, snapshot: Authored, previous: Option<Timestamp>, is_locked: bool) {
        let arrived = snapshot.arrived;
        self.newest = Some(snapshot);
        self.lock_deleted();
        let continued = self.known.filter(|series| previous >= Some(series.first));
        let series = continued.unwrap_or(Series { first: arrived, last_backup: previous });
        self.undecided = is_locked.then(|| Undecided { arrived, stored_at: Instant::now(), series });
        self.known = continued.filter(|_| is_locked);
    }

    pub(super) fn snapshot_deleted(&mut self, arrived: Timestamp) {
        let replaces_it = |new: &mut Undecided| arrived < new.arrived && new.stored_at.elapsed() < Doubt::DELETION_TIMEOUT;
        if let Some(rewrite) = self.undecided.take_if(replaces_it) {
            self.known = Some(rewrite.series);
        }
    }

    pub(super) const fn lock_deleted(&mut self) {
        if self.undecided.take().is_some() {
            self.known = None;
        }
    }

    /// `None` unless the last snapshot is a backup that has arrived since the copy was opened.
    pub(super) fn backup_credential(&self, last_snapshot: Option<Timestamp>) -> Option<u32> {
        let newest = self.newest?;
        (last_snapshot == Some(newest.arrived) && self.doubt(last_snapshot).is_none()).then_some(newest.credential)
    }

    pub(super) fn doubt(&self, last_snapshot: Option<Timestamp>) -> Option<Doubt> {
        let series = match self.undecided {
            Some(new) if new.stored_at.elapsed() >= Doubt::DELETION_TIMEOUT => return None,
            Some(new) => new.series,
            None => self.known?,
        };
        (last_snapshot >= Some(series.first))
            .then_some(Doubt { last_backup: series.last_backup, is_rewrite: self.undecided.is_none() })
    }
}
