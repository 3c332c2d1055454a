//! The objects of a repository, by kind and ID.
//!
//! A catalogue follows the records of its copy, not the files. A damaged or vanished object therefore stays listed: restic
//! would prune the data of a snapshot that is left out. Only an operator can give it up.

use std::{
    borrow::Borrow,
    cell::{Cell, RefCell, RefMut},
    cmp::Ordering,
    collections::BTreeSet,
    ops::Bound,
};

use bursar_domain::{Hash, Timestamp, repository::RestorePoint};
use bursar_protocol::{ObjectKey, ObjectKind, ObjectName};

use super::{Change, Entry, Periods, Stored, timeline::Timeline};

#[derive(Default)]
pub(crate) struct Catalogue {
    /// After a merge, a key can be visible twice. The records are boxed, because up to half of a tree is empty.
    objects: BTreeSet<Box<Record>>,
    /// `None` until it is needed, and after a change that it cannot follow.
    timeline: RefCell<Option<Timeline>>,
    /// The last result of [`backed_up_bytes`](Self::backed_up_bytes). Each put of a prune in a full repository needs it.
    backed_up: Cell<BackedUp>,
    /// The last result of [`expired_bytes`](Self::expired_bytes). Each put needs it for the quota.
    expired: Cell<Expired>,
    /// Without the trash and the locks.
    pub(crate) bytes: u64,
    /// Includes what restore points keep.
    pub(crate) trash_bytes: u64,
    /// The time of the latest change.
    pub(crate) latest: Timestamp,
    pub(crate) mass_deletions: Cell<MassDeletions>,
    /// The [fingerprints](Object::fingerprint) of the visible objects, combined with XOR.
    pub(super) visible_digest: u128,
    pub(super) trash_digest: u128,
}

/// Its file identifies it.
struct Record {
    file: Stored,
    size: u64,
    /// Zero if it is unknown, which takes less room than an [`Entry`].
    hash: Hash,
    periods: Periods,
}

// The next size that the allocator offers is 160 bytes.
const _: () = assert!(size_of::<Record>() <= 128);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Object<'c> {
    pub(crate) file: Stored,
    pub(crate) entry: Entry,
    pub(crate) periods: &'c Periods,
}

#[derive(Clone, Copy, Default)]
struct BackedUp {
    last_snapshot: Option<Timestamp>,
    bytes: u64,
}

#[derive(Clone, Copy, Default)]
struct Expired {
    horizon: Timestamp,
    bytes: u64,
}

/// What the search for mass deletions has found so far.
#[derive(Clone, Copy, Default)]
pub(crate) struct MassDeletions {
    pub(crate) searched_until: Timestamp,
    pub(crate) latest: Option<Timestamp>,
    /// The first deletion of those that no operator has accepted.
    pub(crate) began: Option<Timestamp>,
}

/// The other fields are derived.
impl PartialEq for Catalogue {
    fn eq(&self, other: &Self) -> bool {
        self.all().eq(other.all())
    }
}

impl Eq for Catalogue {}

impl Record {
    fn object(&self) -> Object<'_> {
        let hash = Some(self.hash).filter(|hash| *hash != Hash::ZERO);
        Object { file: self.file, entry: Entry { size: self.size, hash }, periods: &self.periods }
    }
}

impl Borrow<Stored> for Box<Record> {
    fn borrow(&self) -> &Stored {
        &self.file
    }
}

impl Ord for Record {
    fn cmp(&self, other: &Self) -> Ordering {
        self.file.cmp(&other.file)
    }
}

impl PartialOrd for Record {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        self.file == other.file
    }
}

impl Eq for Record {}

impl Object<'_> {
    /// The change that adds it to a journal.
    pub(crate) fn as_change(self) -> Change {
        Change::Object(self.name(), self.entry, self.periods.clone())
    }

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

    pub(crate) fn is_in_any(self, points: &[RestorePoint]) -> bool {
        !self.file.is_lock() && self.periods.is_in_any(points)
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
        let record = Box::new(Record { file, size: entry.size, hash: entry.hash.unwrap_or(Hash::ZERO), periods });
        self.count(record.object(), u64::saturating_add);
        self.timeline.get_mut().take_if(|timeline| timeline.add(record.object()).is_err());
        if !file.is_lock() {
            self.latest = self.latest.max(record.periods.last_change());
        }
        self.objects.insert(record);
        former
    }

    pub(crate) fn remove(&mut self, file: Stored) -> Option<Entry> {
        let former = self.objects.take(&file)?;
        self.count(former.object(), u64::saturating_sub);
        self.timeline.get_mut().take_if(|timeline| timeline.remove(former.object()).is_err());
        Some(former.object().entry)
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
            let backed_up = self.backed_up.get_mut();
            if Some(object.arrived()) <= backed_up.last_snapshot {
                backed_up.bytes = change(backed_up.bytes, object.entry.size);
            }
            return;
        };
        self.trash_bytes = change(self.trash_bytes, object.entry.size);
        self.trash_digest ^= fingerprint;
        let expired = self.expired.get_mut();
        if deleted <= expired.horizon {
            expired.bytes = change(expired.bytes, object.entry.size);
        }
        // A rollback, a merge or the expiry has changed a period that was searched already.
        if deleted <= self.mass_deletions.get().searched_until {
            self.mass_deletions.take();
        }
    }

    /// The visible bytes that were there when the last snapshot was accepted.
    pub(crate) fn backed_up_bytes(&self) -> u64 {
        let last_snapshot = self.of_kind(ObjectKind::Snapshots).map(Object::arrived).max();
        if self.backed_up.get().last_snapshot != last_snapshot {
            let objects = self.all().filter(|it| it.is_shared() && it.is_visible(None) && Some(it.arrived()) <= last_snapshot);
            self.backed_up.set(BackedUp { last_snapshot, bytes: objects.map(|object| object.entry.size).sum() });
        }
        self.backed_up.get().bytes
    }

    /// Computes it now, so that no later request waits for that.
    pub(crate) fn prepare_timeline(&self) {
        self.timeline();
    }

    pub(crate) fn timeline(&self) -> RefMut<'_, Timeline> {
        RefMut::map(self.timeline.borrow_mut(), |timeline| timeline.get_or_insert_with(|| Timeline::of(self)))
    }

    /// The time that counts for the expiry of the newest object in the trash.
    pub(crate) fn last_deletion(&self) -> Option<Timestamp> {
        self.timeline().days().next_back().map(|day| day.last)
    }

    /// The objects that have been in the trash since `horizon`.
    pub(crate) fn expired(&self, horizon: Timestamp) -> impl Iterator<Item = Object<'_>> {
        let has_any = self.timeline().days().next().is_some_and(|day| day.first <= horizon);
        has_any.then(|| self.all().filter(move |object| object.is_expired(horizon))).into_iter().flatten()
    }

    pub(super) fn expired_bytes(&self, horizon: Timestamp) -> u64 {
        if self.expired.get().horizon != horizon {
            self.expired.set(Expired { horizon, bytes: self.expired(horizon).map(|object| object.entry.size).sum() });
        }
        self.expired.get().bytes
    }

    pub(crate) fn len(&self) -> usize {
        self.objects.len()
    }

    pub(crate) fn get(&self, file: Stored) -> Option<Object<'_>> {
        self.objects.get(&file).map(|record| record.object())
    }

    pub(crate) fn named(&self, name: &ObjectName) -> Option<Object<'_>> {
        self.get(Stored::parse(name)?)
    }

    /// The object of the same upload as this file, which another copy can have under another name.
    pub(crate) fn counterpart(&self, file: Stored) -> Option<Object<'_>> {
        let mut files = self.from(Bound::Included(file.upload())).take_while(|object| object.file.upload() == file.upload());
        files.find(|object| !object.periods.is_spare())
    }

    /// Includes the spare files.
    pub(crate) fn all(&self) -> impl Iterator<Item = Object<'_>> {
        self.objects.iter().map(|record| record.object())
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

    /// The objects whose ID begins with a byte. It includes the spare files.
    pub(crate) fn with_first_byte(&self, kind: ObjectKind, byte: u8) -> impl Iterator<Item = Object<'_>> {
        let mut id = Hash::ZERO;
        id.0[0] = byte;
        self.starting_at(ObjectKey { kind, id }).take_while(move |object| object.kind() == kind && object.key().id.0[0] == byte)
    }

    /// In the order of their files, from the beginning or after `last`.
    pub(crate) fn after(&self, last: Option<Stored>) -> impl Iterator<Item = Object<'_>> {
        self.from(last.map_or(Bound::Unbounded, Bound::Excluded))
    }

    fn starting_at(&self, key: ObjectKey) -> impl Iterator<Item = Object<'_>> {
        self.from(Bound::Included(Stored { key, arrived: Timestamp(0), deleted: None }))
    }

    fn from(&self, start: Bound<Stored>) -> impl Iterator<Item = Object<'_>> {
        self.objects.range((start, Bound::Unbounded)).map(|record| record.object())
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
        names.find(|name| !self.objects.contains(name)).expect("the catalogue is finite")
    }
}

#[cfg(test)]
impl Catalogue {
    /// Adds an object as its name describes it.
    pub(crate) fn add(&mut self, file: Stored, size: u64) {
        self.insert(file, Entry::without_hash(size), Periods::of_name(file));
    }
}
