//! The objects of a repository, by kind and ID.
//!
//! A catalogue follows the inventory of its copy, not the files. A damaged or vanished object therefore stays listed: restic
//! would prune the data of a snapshot that is left out. Only an operator can give it up.

use std::{cell::Cell, collections::BTreeMap, mem};

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind};

use super::{Entry, Stored};

#[derive(Default)]
pub(crate) struct Catalogue {
    /// After a merge, a key can be visible twice.
    objects: BTreeMap<Stored, Entry>,
    /// Without the trash and the locks.
    pub(crate) bytes: u64,
    pub(crate) trash_bytes: u64,
    /// The latest time that any name has had.
    pub(crate) latest: Timestamp,
    pub(crate) mass_deletions: Cell<MassDeletions>,
}

/// What the search for mass deletions has found so far.
#[derive(Clone, Copy, Default)]
pub(crate) struct MassDeletions {
    pub(crate) searched_until: Timestamp,
    pub(crate) latest: Option<Timestamp>,
}

/// The other fields are derived.
impl PartialEq for Catalogue {
    fn eq(&self, other: &Self) -> bool {
        self.objects == other.objects
    }
}

impl Eq for Catalogue {}

impl Catalogue {
    /// `entry` is `None` if the object is gone. Returns the former one.
    pub(crate) fn set(&mut self, stored: Stored, entry: Option<Entry>) -> Option<Entry> {
        let former = match entry {
            Some(entry) => self.objects.insert(stored, entry),
            None => self.objects.remove(&stored),
        };
        if stored.kind() != ObjectKind::Locks {
            let size = |entry: Option<Entry>| entry.map_or(0, |entry| entry.size);
            let sum = if stored.deleted.is_some() { &mut self.trash_bytes } else { &mut self.bytes };
            *sum = sum.saturating_sub(size(former)).saturating_add(size(entry));
            self.latest = self.latest.max(stored.deleted.unwrap_or(stored.arrived));
        }
        // A rollback, a merge or the expiry has changed a period that was searched already.
        if stored.deleted.is_some_and(|deleted| deleted <= self.mass_deletions.get().searched_until) {
            self.mass_deletions.take();
        }
        former
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.objects = mem::take(&mut self.objects).into_iter().collect();
    }

    pub(super) fn get(&self, stored: Stored) -> Option<Entry> {
        self.objects.get(&stored).copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.objects.len()
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (Stored, Entry)> {
        self.objects.iter().map(|(stored, entry)| (*stored, *entry))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Stored> {
        self.objects.keys().copied()
    }

    /// With their sizes, in the order of their IDs.
    pub(crate) fn of_kind(&self, kind: ObjectKind) -> impl Iterator<Item = (Stored, u64)> {
        self.starting_at(ObjectKey { kind, id: Hash::ZERO }).take_while(move |(stored, _)| stored.kind() == kind)
    }

    pub(crate) fn visible(&self, kind: ObjectKind) -> impl Iterator<Item = Stored> {
        self.of_kind(kind).map(|(stored, _)| stored).filter(|stored| stored.is_visible(None))
    }

    pub(crate) fn has_locks(&self) -> bool {
        self.of_kind(ObjectKind::Locks).next().is_some()
    }

    /// Includes the trash.
    pub(crate) fn with_key(&self, key: ObjectKey) -> impl Iterator<Item = (Stored, u64)> {
        self.starting_at(key).take_while(move |(stored, _)| stored.key == key)
    }

    fn starting_at(&self, key: ObjectKey) -> impl Iterator<Item = (Stored, u64)> {
        self.objects.range(Stored { key, arrived: Timestamp(0), deleted: None }..).map(|(stored, entry)| (*stored, entry.size))
    }

    /// See [`Stored::is_visible`].
    pub(crate) fn find(&self, key: ObjectKey, at: Option<Timestamp>) -> Option<(Stored, u64)> {
        self.with_key(key).find(|(stored, _)| stored.is_visible(at))
    }

    /// What a client sees [at](Stored::is_visible) a time. Each key appears once.
    pub(crate) fn list(&self, kind: ObjectKind, at: Option<Timestamp>) -> impl Iterator<Item = (Stored, u64)> {
        let mut previous = None;
        self.of_kind(kind).filter(move |(stored, _)| stored.is_visible(at) && previous.replace(stored.key) != Some(stored.key))
    }

    /// The time for the next change. It follows all earlier ones and `last_deletion`, even if the clock was set back.
    pub(crate) fn next_time(&self, now: Timestamp, last_deletion: Timestamp) -> Timestamp {
        if now >= self.latest && now > last_deletion { now } else { self.latest.max(last_deletion).plus_ms(1) }
    }

    /// The name of an object in the trash. An object can be added and deleted twice within one millisecond.
    pub(crate) fn in_trash(&self, stored: Stored, deleted: Timestamp) -> Stored {
        let mut names = (0..).map(|later_ms| Stored { deleted: Some(deleted.plus_ms(later_ms)), ..stored });
        names.find(|name| !self.objects.contains_key(name)).expect("the catalogue is finite")
    }
}
