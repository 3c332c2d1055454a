//! The objects of a repository, by kind and ID.
//!
//! A catalogue follows the records of its copy, not the files. A damaged or vanished object therefore stays listed: restic
//! would prune the data of a snapshot that is left out. Only an operator can give it up.

use std::{cell::Cell, collections::BTreeMap, mem};

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind, ObjectName};

use super::{Entry, Periods, Stored};

#[derive(Default)]
pub(crate) struct Catalogue {
    /// After a merge, a key can be visible twice.
    objects: BTreeMap<Stored, Record>,
    /// Without the trash and the locks.
    pub(crate) bytes: u64,
    pub(crate) trash_bytes: u64,
    /// The time of the latest change.
    pub(crate) latest: Timestamp,
    pub(crate) mass_deletions: Cell<MassDeletions>,
    /// The [fingerprints](Object::fingerprint) of the visible objects, combined with XOR.
    pub(super) visible_digest: u128,
    pub(super) trash_digest: u128,
}

#[derive(PartialEq, Eq)]
struct Record {
    entry: Entry,
    periods: Periods,
}

#[derive(Clone, Copy)]
pub(crate) struct Object<'c> {
    pub(crate) file: Stored,
    pub(crate) entry: Entry,
    pub(crate) periods: &'c Periods,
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

impl Record {
    const fn of(&self, file: Stored) -> Object<'_> {
        Object { file, entry: self.entry, periods: &self.periods }
    }
}

impl Object<'_> {
    pub(crate) fn name(self) -> ObjectName {
        self.file.name()
    }

    pub(crate) const fn key(self) -> ObjectKey {
        self.file.key
    }

    pub(crate) const fn kind(self) -> ObjectKind {
        self.file.kind()
    }

    pub(crate) fn arrived(self) -> Timestamp {
        self.periods.arrived()
    }

    pub(crate) fn deleted(self) -> Option<Timestamp> {
        self.periods.deleted()
    }

    /// Whether it has been in the trash since `horizon`.
    pub(crate) fn is_expired(self, horizon: Timestamp) -> bool {
        self.deleted().is_some_and(|deleted| deleted <= horizon)
    }

    /// Whether the repository has it at a time in the past, or else now.
    pub(crate) fn is_visible(self, at: Option<Timestamp>) -> bool {
        self.periods.is_visible(at) && (at.is_none() || !self.file.is_lock())
    }

    /// Whether it is part of the history that copies share. Locks and spare files are not.
    pub(crate) fn is_shared(self) -> bool {
        !self.file.is_lock() && !self.periods.is_spare()
    }

    /// It leaves out the hash, which a copy can lack.
    fn fingerprint(self) -> u128 {
        let mut hasher = blake3::Hasher::new();
        hasher.update(self.kind().name().as_bytes()).update(&self.key().id.0).update(&self.file.arrived.0.to_be_bytes());
        for time in self.periods.times() {
            hasher.update(&time.0.to_be_bytes());
        }
        u128::from_be_bytes(*hasher.finalize().as_bytes().first_chunk().expect("32 bytes"))
    }
}

impl Catalogue {
    /// Adds or changes an object, and returns its former entry.
    pub(crate) fn insert(&mut self, file: Stored, entry: Entry, periods: Periods) -> Option<Entry> {
        let former = self.remove(file);
        let record = Record { entry, periods };
        self.count(record.of(file), u64::saturating_add);
        if !file.is_lock() {
            self.latest = self.latest.max(record.periods.last_change());
        }
        self.objects.insert(file, record);
        former
    }

    pub(crate) fn remove(&mut self, file: Stored) -> Option<Entry> {
        let former = self.objects.remove(&file)?;
        self.count(former.of(file), u64::saturating_sub);
        Some(former.entry)
    }

    /// Adds an object to the sums, or takes it from them.
    fn count(&mut self, object: Object<'_>, change: fn(u64, u64) -> u64) {
        if object.file.is_lock() {
            return;
        }
        let fingerprint = if object.is_shared() { object.fingerprint() } else { 0 };
        let Some(deleted) = object.deleted() else {
            self.bytes = change(self.bytes, object.entry.size);
            self.visible_digest ^= fingerprint;
            return;
        };
        self.trash_bytes = change(self.trash_bytes, object.entry.size);
        self.trash_digest ^= fingerprint;
        // A rollback, a merge or the expiry has changed a period that was searched already.
        if deleted <= self.mass_deletions.get().searched_until {
            self.mass_deletions.take();
        }
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.objects = mem::take(&mut self.objects).into_iter().collect();
    }

    pub(crate) fn len(&self) -> usize {
        self.objects.len()
    }

    pub(crate) fn get(&self, file: Stored) -> Option<Object<'_>> {
        self.objects.get(&file).map(|record| record.of(file))
    }

    pub(crate) fn named(&self, name: &ObjectName) -> Option<Object<'_>> {
        self.get(Stored::parse(name)?)
    }

    /// The object of the same upload as this file, which another copy can have under another name.
    pub(crate) fn counterpart(&self, file: Stored) -> Option<Object<'_>> {
        self.with_key(file.key).find(|object| object.file.arrived == file.arrived && !object.periods.is_spare())
    }

    /// Includes the spare files.
    pub(crate) fn all(&self) -> impl Iterator<Item = Object<'_>> {
        self.objects.iter().map(|(file, record)| record.of(*file))
    }

    /// Includes the trash and the spare files.
    pub(crate) fn with_key(&self, key: ObjectKey) -> impl Iterator<Item = Object<'_>> {
        self.starting_at(key).take_while(move |object| object.key() == key)
    }

    /// In the order of their IDs. It includes the trash.
    pub(crate) fn of_kind(&self, kind: ObjectKind) -> impl Iterator<Item = Object<'_>> {
        let all = self.starting_at(ObjectKey { kind, id: Hash::ZERO }).take_while(move |object| object.kind() == kind);
        all.filter(|object| !object.periods.is_spare())
    }

    /// In the order of their files, from the beginning or after `last`.
    pub(crate) fn packs_after(&self, last: Option<Stored>) -> impl Iterator<Item = Object<'_>> {
        let first = last.map_or(ObjectKey { kind: ObjectKind::Data, id: Hash::ZERO }, |last| last.key);
        self.starting_at(first).take_while(|object| object.kind() == ObjectKind::Data).filter(move |pack| Some(pack.file) > last)
    }

    fn starting_at(&self, key: ObjectKey) -> impl Iterator<Item = Object<'_>> {
        self.objects.range(Stored { key, arrived: Timestamp(0), deleted: None }..).map(|(file, record)| record.of(*file))
    }

    pub(crate) fn visible(&self, kind: ObjectKind) -> impl Iterator<Item = Object<'_>> {
        self.of_kind(kind).filter(|object| object.is_visible(None))
    }

    pub(crate) fn has_locks(&self) -> bool {
        self.of_kind(ObjectKind::Locks).next().is_some()
    }

    /// See [`Object::is_visible`].
    pub(crate) fn find(&self, key: ObjectKey, at: Option<Timestamp>) -> Option<Object<'_>> {
        self.with_key(key).find(|object| object.is_visible(at))
    }

    /// What a client sees [at](Object::is_visible) a time. Each key appears once.
    pub(crate) fn list(&self, kind: ObjectKind, at: Option<Timestamp>) -> impl Iterator<Item = Object<'_>> {
        let mut previous = None;
        self.of_kind(kind).filter(move |object| object.is_visible(at) && previous.replace(object.key()) != Some(object.key()))
    }

    /// The time for the next change. It follows all earlier ones and `after`, even if the clock was set back.
    pub(crate) fn next_time(&self, now: Timestamp, after: Timestamp) -> Timestamp {
        if now >= self.latest && now > after { now } else { self.latest.max(after).plus_ms(1) }
    }

    /// The time after which a new deletion must [stay](Periods::kept_after). `reported` is the latest one that the ledger knew when
    /// it issued the terms. If that lies in the future, each deletion must still get a later time than the one before.
    pub(crate) fn expiry_floor(&self, reported: Timestamp) -> Timestamp {
        if reported > self.latest { reported.max(self.last_deletion().unwrap_or_default()) } else { reported }
    }

    /// The name of an object in the trash of a copy without a journal. It can be added and deleted twice within one millisecond.
    pub(crate) fn in_trash(&self, file: Stored, deleted: Timestamp) -> Stored {
        let mut names = (0..).map(|later_ms| Stored { deleted: Some(deleted.plus_ms(later_ms)), ..file });
        names.find(|name| !self.objects.contains_key(name)).expect("the catalogue is finite")
    }
}

#[cfg(test)]
impl Catalogue {
    /// Adds an object as its name describes it.
    pub(crate) fn add(&mut self, file: Stored, size: u64) {
        self.insert(file, Entry::without_hash(size), Periods::of_name(file));
    }
}
