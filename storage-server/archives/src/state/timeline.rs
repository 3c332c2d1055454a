//! Sums of a catalogue by time: what each backup has added, and what each day has deleted.
//!
//! They follow backups and deletions, so the usage of a repository is reported without a visit of all its objects. After a
//! change of the past, such as a rollback or an expiry, they are computed again.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use bursar_domain::{Timestamp, archive::DAY_MS};
use bursar_protocol::ObjectKind;

use super::{Catalogue, Object};

pub(crate) struct Timeline {
    /// For the arrival of each snapshot, the bytes that have arrived since the one before.
    backups: BTreeMap<Timestamp, u64>,
    /// What has arrived after the last of those. A mirror gets it in any order, so it cannot be summed yet.
    arrivals: BTreeMap<Timestamp, u64>,
    /// By the number of the day.
    days: BTreeMap<u64, Deletions>,
}

/// The objects in the trash that one day has deleted.
#[derive(Clone, Copy)]
pub(crate) struct Deletions {
    pub(crate) first: Timestamp,
    pub(crate) last: Timestamp,
    pub(crate) pack_bytes: u64,
}

/// The sums cannot follow a change.
pub(super) struct Outdated;

impl Timeline {
    pub(super) fn of(catalogue: &Catalogue) -> Self {
        let backups = catalogue.of_kind(ObjectKind::Snapshots).map(|snapshot| (snapshot.arrived(), 0)).collect();
        let mut timeline = Self { backups, arrivals: BTreeMap::new(), days: BTreeMap::new() };
        for object in catalogue.all() {
            timeline.count(object);
        }
        timeline
    }

    pub(super) fn add(&mut self, object: Object<'_>) -> Result<(), Outdated> {
        let splits_backup = self.backups.range(object.arrived()..).next().is_some_and(|(end, _)| *end != object.arrived());
        if object.kind() == ObjectKind::Snapshots && splits_backup {
            return Err(Outdated);
        }
        self.count(object);
        Ok(())
    }

    pub(super) fn remove(&mut self, object: Object<'_>) -> Result<(), Outdated> {
        if object.deleted().is_some() {
            return Err(Outdated);
        }
        if object.is_shared() {
            let bytes = self.bytes_at(object.arrived());
            *bytes = bytes.saturating_sub(object.entry.size);
        }
        Ok(())
    }

    fn count(&mut self, object: Object<'_>) {
        if object.is_shared() {
            let bytes = self.bytes_at(object.arrived());
            *bytes = bytes.saturating_add(object.entry.size);
        }
        let Some(deleted) = object.deleted() else { return };
        let empty = Deletions { first: deleted, last: deleted, pack_bytes: 0 };
        let day = self.days.entry(deleted.0 / DAY_MS).or_insert(empty);
        day.first = day.first.min(deleted);
        day.last = day.last.max(deleted);
        if object.kind() == ObjectKind::Data {
            day.pack_bytes = day.pack_bytes.saturating_add(object.entry.size);
        }
    }

    fn bytes_at(&mut self, arrived: Timestamp) -> &mut u64 {
        match self.backups.range_mut(arrived..).next() {
            Some((_, bytes)) => bytes,
            None => self.arrivals.entry(arrived).or_default(),
        }
    }

    /// The bytes that have arrived with a snapshot, since the one before. `snapshots` are the arrivals of all.
    pub(crate) fn bytes_of_backup(&mut self, snapshot: Timestamp, snapshots: &BTreeSet<Timestamp>) -> u64 {
        for end in snapshots {
            if !self.backups.contains_key(end) {
                let arrivals = self.arrivals.extract_if(..=end, |_, _| true);
                self.backups.insert(*end, arrivals.map(|(_, bytes)| bytes).fold(0, u64::saturating_add));
            }
        }
        let start = snapshots.range(..snapshot).next_back().copied().map_or(Bound::Unbounded, Bound::Excluded);
        self.backups.range((start, Bound::Included(snapshot))).map(|(_, bytes)| *bytes).fold(0, u64::saturating_add)
    }

    /// The oldest first.
    pub(crate) fn days(&self) -> impl DoubleEndedIterator<Item = Deletions> {
        self.days.values().copied()
    }
}
