//! What a copy must hold. It is the fold of the changes in its [journal](crate::journal) or its [inventory](crate::legacy::inventory), and
//! accesses no disk.
//!
//! The state is the only table of objects in memory. Whether the files match it is a separate question, whose answer is the
//! [damage](crate::store) of the copy.
//!
//! With a journal, a copy has a [`History`]. A deleted object must not look like one that the copy has lost. So a repository has its
//! trash, and the format `objects` has *removals*: the objects that were deleted or replaced. A copy without a journal has removals
//! only until its mirror knows of them.

mod catalogue;
mod expiry;
mod format;
mod history;
mod periods;
mod stored;
mod timeline;

use std::{collections::BTreeMap, ops::Bound};

use bursar_domain::{
    Hash, Timestamp,
    archive::{Generation, Size},
    repository::{self, RestorePoint, Terms},
};
use bursar_protocol::{OBJECTS_MAX, ObjectInfo, ObjectKind, ObjectName};

pub(crate) use catalogue::{Catalogue, MassDeletions, Object};
pub(crate) use expiry::Expiry;
pub(crate) use format::Format;
pub(crate) use history::{Changed, Fact, Head, History, Position, Rollback};
pub(crate) use periods::Periods;
pub(crate) use stored::Stored;

/// A mirror deletes last and has its own trash, so it needs room for more objects than its source.
pub(crate) const MIRRORED_OBJECTS_MAX: u64 = 2 * repository::OBJECTS_MAX;
/// A history knows so many recent changes, and one more for each [`OBJECTS_PER_RECENT`]. A copy that is further behind gets the
/// whole state, which is then not much more than its changes.
const RECENT_MIN: usize = 1_000;
const OBJECTS_PER_RECENT: usize = 16;
/// A copy remembers the removals of all objects that it can hold, and up to so many more.
const SPARE_REMOVALS_MAX: usize = 25_000;

#[derive(Default, PartialEq, Eq)]
pub(crate) struct State {
    /// An inventory does not know it, and takes all names for those of a repository that look so.
    format: Format,
    /// The objects with the names of a repository.
    catalogue: Catalogue,
    others: BTreeMap<ObjectName, Entry>,
    /// The [fingerprints](fingerprint) of `others`, combined with XOR.
    others_digest: u128,
    /// Of all objects.
    bytes: u128,
    pub(crate) seal: Option<Generation>,
    /// Each change raises it by one. Of two states of a copy, the one with the higher version is newer.
    pub(crate) version: u64,
    /// Each [`removal`] with the version that made it, or in the format `objects` with the number of the position before it. `None` if
    /// the copy records none.
    pub(crate) removals: Option<BTreeMap<Hash, u64>>,
    /// `None` if the copy has no journal.
    history: Option<History>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) size: u64,
    /// `None` if the object was already damaged when it was added.
    pub(crate) hash: Option<Hash>,
}

#[derive(Clone)]
pub(crate) enum Change {
    Put(ObjectName, Entry),
    Delete(ObjectName),
    Seal(Generation),
    RecordRemovals(bool),
    Removal(Hash, u64),
    /// The mirror knows the removals up to this version.
    Mirrored(u64),
    /// Like `Put`, for the objects of a repository with a journal. The following ones need a journal, too.
    Object(ObjectName, Entry, Periods),
    /// See [`Catalogue::latest`].
    Latest(Timestamp),
    History(Fact),
}

/// Identifies an object with these contents that was deleted or replaced.
pub(crate) fn removal(name: &ObjectName, hash: Hash) -> Hash {
    Hash(blake3::keyed_hash(&hash.0, name.as_str().as_bytes()).into())
}

fn fingerprint(name: &ObjectName, entry: Entry) -> u128 {
    u128::from_be_bytes(*removal(name, entry.hash.unwrap_or(Hash::ZERO)).0.first_chunk().expect("32 bytes"))
}

/// Stands for the records that a damaged journal has lost. It has no file, so it is damage until the history of the other copy
/// replaces those records, or an operator accepts the loss.
pub(crate) fn lost_records() -> ObjectName {
    ObjectName::parse("journal").expect("a valid name")
}

impl Change {
    pub(crate) const fn object(&self) -> Option<&ObjectName> {
        match self {
            Self::Put(name, _) | Self::Object(name, ..) | Self::Delete(name) => Some(name),
            Self::Seal(_) | Self::RecordRemovals(_) | Self::Removal(..) | Self::Mirrored(_) => None,
            Self::Latest(_) | Self::History(_) => None,
        }
    }
}

impl From<&ObjectInfo> for Entry {
    fn from(object: &ObjectInfo) -> Self {
        Self { size: object.size, hash: Some(object.hash) }
    }
}

impl Entry {
    pub(crate) const fn without_hash(size: u64) -> Self {
        Self { size, hash: None }
    }

    /// `None` if its hash is unknown.
    pub(crate) fn info(self, name: ObjectName) -> Option<ObjectInfo> {
        self.hash.is_some().then(|| self.info_or_zero(name))
    }

    /// An unknown hash becomes [`Hash::ZERO`], which no contents have.
    pub(crate) fn info_or_zero(self, name: ObjectName) -> ObjectInfo {
        ObjectInfo { name, size: self.size, hash: self.hash.unwrap_or(Hash::ZERO) }
    }

    /// Whether the two are known to be different objects.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        self.hash.is_some() && other.hash.is_some() && self != other
    }
}

impl State {
    pub(crate) fn of<'o>(objects: impl Iterator<Item = &'o ObjectInfo>) -> Self {
        let mut state = Self { version: 1, ..Self::default() };
        for object in objects {
            state.set(&object.name, Some(Entry::from(object)));
        }
        state
    }

    /// An empty one with a journal.
    pub(crate) fn with_history(format: Format) -> Self {
        let removals = (format == Format::Objects).then(BTreeMap::new);
        Self { format, removals, history: Some(History::default()), ..Self::default() }
    }

    pub(crate) const fn history(&self) -> Option<&History> {
        self.history.as_ref()
    }

    pub(crate) const fn has_journal(&self) -> bool {
        self.history.is_some()
    }

    /// `None` if the copy has no journal.
    pub(crate) fn format(&self) -> Option<Format> {
        self.has_journal().then_some(self.format)
    }

    pub(crate) fn has_restic_journal(&self) -> bool {
        self.format() == Some(Format::Restic)
    }

    pub(crate) fn has_object_journal(&self) -> bool {
        self.format() == Some(Format::Objects)
    }

    /// Whether the copy has recorded that an object with these contents was deleted or replaced.
    pub(crate) fn has_removed(&self, name: &ObjectName, entry: Entry) -> bool {
        let removals = self.removals.as_ref().zip(entry.hash);
        removals.is_some_and(|(removals, hash)| removals.contains_key(&removal(name, hash)))
    }

    pub(crate) fn has_forgotten_removals(&self) -> bool {
        self.history().is_some_and(|history| history.forgotten_until.is_some())
    }

    /// Whether the device has deleted more objects since an included head than the copy can name.
    pub(crate) fn has_forgotten_removals_since(&self, older: Head) -> bool {
        let Some(position) = older.position else { return false };
        self.history().is_some_and(|history| history.forgotten_until >= Some(position.number) && history.includes(older))
    }

    /// Whether a file with this header is that of a deleted object. A disk in an older state brings such files back.
    pub(crate) fn is_deleted(&self, name: &ObjectName, found: Entry) -> bool {
        self.keeps_removals() && self.get(name).is_none() && self.has_removed(name, found)
    }

    /// See [`lost_records`]. A merge can have added an object with that name.
    pub(crate) fn has_lost_records(&self) -> bool {
        self.get(&lost_records()).is_some_and(|entry| entry.hash.is_none())
    }

    pub(crate) fn head(&self) -> Head {
        self.history().map_or(Head::UNKNOWN, |history| history.head)
    }

    /// See [`History::includes`].
    pub(crate) fn includes(&self, other: Head) -> bool {
        self.history().map_or(other == Head::UNKNOWN, |history| history.includes(other))
    }

    /// See [`History::horizon`].
    pub(crate) fn horizon(&self) -> Timestamp {
        self.history().map(|history| history.horizon).unwrap_or_default()
    }

    /// See [`History::gap_until`].
    pub(crate) fn gap_until(&self) -> Option<Timestamp> {
        self.history()?.gap_until
    }

    /// See [`History::synced_until`]. The objects of a sync arrive in any order, so the latest change tells it only between two.
    pub(crate) fn synced_until(&self) -> Timestamp {
        self.history().and_then(|history| history.synced_until).unwrap_or(self.catalogue.latest)
    }

    /// All that the copy has, the oldest first. Its destination may not keep all of them.
    pub(crate) fn restore_points(&self) -> Vec<RestorePoint> {
        self.history().into_iter().flat_map(|history| history.points.values()).copied().collect()
    }

    pub(crate) fn expiry(&self, terms: &Terms) -> Expiry {
        let mut points = self.restore_points();
        points.retain(|point| terms.keeps(*point));
        Expiry { horizon: terms.trash_horizon, points }
    }

    /// Whether a horizon is the time of a clock that was ahead, from before its correction. A restored ledger or the terms of a former
    /// home can bring it back. It lies after all later deletions, so nothing may expire by it.
    pub(crate) fn is_uncorrected(&self, horizon: Timestamp, now: Timestamp) -> bool {
        now < horizon && Some(horizon) <= self.history().and_then(History::corrected_until)
    }

    pub(crate) fn has_given_up(&self, file: Stored) -> bool {
        self.history().is_some_and(|history| history.given_up.contains(&file.upload()))
    }

    /// Whether no client can see the object, at any time. Its file can only repair another one, and cannot be damaged.
    pub(crate) fn is_spare(&self, name: &ObjectName) -> bool {
        self.catalogue.named(name).is_some_and(|object| object.periods.is_spare())
    }

    /// It is the same for two copies that show the same objects, and have given up the same ones.
    pub(crate) fn visible_digest(&self) -> Hash {
        let mut hasher = blake3::Hasher::new();
        let objects = match self.format {
            Format::Restic => self.catalogue.visible_digest,
            Format::Objects => self.others_digest,
        };
        hasher.update(&objects.to_be_bytes());
        for upload in self.history().iter().flat_map(|history| &history.given_up) {
            hasher.update(upload.name().as_str().as_bytes());
        }
        Hash(hasher.finalize().into())
    }

    /// Like [`visible_digest`](Self::visible_digest). The two must also have the same head, trash and restore points.
    pub(crate) fn whole_digest(&self) -> Hash {
        let mut hasher = blake3::Hasher::new_derive_key("bursar journal digest 1");
        hasher.update(&self.visible_digest().0).update(&self.catalogue.trash_digest.to_be_bytes());
        hasher.update(Change::History(Fact::Head(self.head())).line().as_bytes());
        for point in self.restore_points() {
            hasher.update(Change::History(Fact::Point(point)).line().as_bytes());
        }
        Hash(hasher.finalize().into())
    }

    /// Begins a history, unless the state has one of this format.
    pub(crate) fn start_history(&mut self, format: Format) {
        if self.format() == Some(format) {
            return;
        }
        self.history = Some(History::default());
        self.version += 1;
        self.change_format(format);
        match format {
            Format::Restic => self.join_twins(),
            Format::Objects => self.removals.get_or_insert_default().values_mut().for_each(|number| *number = 0),
        }
    }

    /// The format of a copy in a merge with one of the format `other`. Without a journal, only its names can show that the two differ.
    pub(crate) fn format_beside(&self, other: Format) -> Format {
        let is_no_repository = || self.len() > 0 && !self.objects().any(|(name, _)| Stored::is_of_repository(&name));
        self.format().unwrap_or_else(|| if is_no_repository() { Format::Objects } else { other })
    }

    fn change_format(&mut self, format: Format) {
        if format == self.format {
            return;
        }
        let misplaced = Vec::from_iter(self.objects().filter(|(name, _)| Stored::parse(name).is_some()));
        for (name, _) in &misplaced {
            self.set(name, None);
        }
        self.format = format;
        for (name, entry) in misplaced {
            self.set(&name, Some(entry));
        }
    }

    /// Several files of one upload become one object and its spares.
    fn join_twins(&mut self) {
        let is_twin =
            |object: &Object<'_>| self.catalogue.counterpart(object.file).is_some_and(|first| first.file != object.file);
        let twins = Vec::from_iter(self.catalogue.all().filter(is_twin).map(|twin| (twin.file, twin.entry)));
        for (twin, entry) in twins {
            let Some(first) = self.catalogue.counterpart(twin) else { continue };
            let of_twin = Periods::of_name(twin);
            self.catalogue.insert(first.file, first.entry, first.periods.union(&of_twin));
            self.catalogue.insert(twin, entry, Periods::of_spare(of_twin.last_change()));
        }
    }

    /// The periods of a file that the journal lacks.
    ///
    /// Its put may have been acknowledged if it is newer than the last record, or if the journal `has_gaps`. Any other file belongs to
    /// a sync that has not ended, or has returned with an older disk after its expiry.
    pub(crate) fn periods_of_unrecorded(&self, file: Stored, has_gaps: bool) -> Periods {
        let is_name_right = !self.history().is_some_and(|history| history.may_be_corrected(file));
        let is_newer = file.arrived >= self.catalogue.latest && is_name_right && self.head().partial.is_none();
        let is_known = self.catalogue.counterpart(file).is_some() || self.has_given_up(file);
        if (has_gaps || is_newer) && !is_known {
            Periods::of_name(file)
        } else {
            // The time in its name can be far in the future.
            Periods::of_spare(if is_name_right { file.deleted.unwrap_or(file.arrived) } else { self.horizon() })
        }
    }

    /// The change that gives an object this entry. Without `periods`, it keeps those that it has, or gets those of its name.
    pub(crate) fn change_of(&self, name: ObjectName, entry: Entry, periods: Option<Periods>) -> Change {
        let Some(file) = self.format.in_catalogue(&name).filter(|file| self.has_journal() && !file.is_lock()) else {
            return Change::Put(name, entry);
        };
        let periods = periods.or_else(|| Some(self.catalogue.get(file)?.periods.clone()));
        Change::Object(name, entry, periods.unwrap_or_else(|| Periods::of_name(file)))
    }

    /// What has no history in a repository: the locks, and the objects that a merge has added from an archive of the other format.
    pub(crate) fn local_objects(&self) -> impl Iterator<Item = (ObjectName, Entry)> {
        let others = (self.format == Format::Restic).then(|| self.others()).into_iter().flatten();
        let locks = self.catalogue.of_kind(ObjectKind::Locks).map(|lock| (lock.name(), lock.entry));
        locks.chain(others.map(|(name, entry)| (name.clone(), entry)))
    }

    pub(crate) const fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    pub(crate) fn get(&self, name: &ObjectName) -> Option<Entry> {
        match self.format.in_catalogue(name) {
            Some(file) => self.catalogue.get(file).map(|object| object.entry),
            None => self.others.get(name).copied(),
        }
    }

    /// They are not in the order of their names.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (ObjectName, Entry)> {
        let others = self.others.iter().map(|(name, entry)| (name.clone(), *entry));
        self.catalogue.all().map(|object| (object.name(), object.entry)).chain(others)
    }

    /// The [`objects`](Self::objects) that follow `last`, which need not exist.
    pub(crate) fn objects_after(&self, last: Option<&ObjectName>) -> impl Iterator<Item = (ObjectName, Entry)> {
        let last_file = last.and_then(|last| self.format.in_catalogue(last));
        let last_other = if last_file.is_none() { last } else { None };
        let files = last_other.is_none().then(|| self.catalogue.after(last_file)).into_iter().flatten();
        let others = self.others.range::<ObjectName, _>((last_other.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        files.map(|object| (object.name(), object.entry)).chain(others.map(|(name, entry)| (name.clone(), *entry)))
    }

    /// The objects that are not in the catalogue. In the format `objects`, that is all of them.
    pub(crate) fn others(&self) -> impl Iterator<Item = (&ObjectName, Entry)> {
        self.others.iter().map(|(name, entry)| (name, *entry))
    }

    /// How many objects clients may store.
    pub(crate) fn objects_max(&self) -> u64 {
        if self.has_shards() { repository::OBJECTS_MAX } else { OBJECTS_MAX }
    }

    pub(crate) fn len(&self) -> usize {
        self.catalogue.len() + self.others.len()
    }

    /// The number of objects, and of the other facts that take about as much room.
    pub(crate) fn weight(&self) -> usize {
        self.len() + self.removals.as_ref().map_or(0, BTreeMap::len) + self.history().map_or(0, History::weight)
    }

    pub(crate) fn size(&self) -> Size {
        Size { bytes: self.bytes.try_into().unwrap_or(u64::MAX), objects: self.len() as u64 }
    }

    pub(crate) fn apply(&mut self, change: &Change) {
        self.version += 1;
        match *change {
            Change::Put(ref name, entry) => self.replace(name, Some(entry)),
            Change::Delete(ref name) => self.replace(name, None),
            Change::Seal(generation) => self.seal = self.seal.max(Some(generation)),
            Change::RecordRemovals(is_on) => self.removals = is_on.then(|| self.removals.take().unwrap_or_default()),
            Change::Removal(removal, version) => self.record_removal(removal, version),
            Change::Mirrored(until) => {
                if let Some(removals) = &mut self.removals {
                    removals.retain(|_, version| *version > until);
                }
            }
            Change::Object(ref name, entry, ref periods) => self.describe(name, entry, periods),
            Change::Latest(time) => self.catalogue.latest = time,
            Change::History(fact) => {
                // Later objects must get later times, also if the rollback has changed none.
                if let Fact::Rollback(rollback) = fact {
                    self.catalogue.latest = self.catalogue.latest.max(rollback.at);
                }
                self.history.iter_mut().for_each(|history| history.apply(fact));
            }
        }
        let recent_max = RECENT_MIN + self.len() / OBJECTS_PER_RECENT;
        if let Some(history) = &mut self.history {
            let changed = change.object().and_then(|name| match self.format {
                Format::Restic => Stored::parse(name).filter(|file| !file.is_lock()).map(|file| Changed::Upload(file.upload())),
                Format::Objects => Some(Changed::Object(name.clone())),
            });
            if let Some(changed) = changed {
                history.note_change(changed);
            }
            history.forget_all_but(recent_max);
        }
    }

    fn describe(&mut self, name: &ObjectName, entry: Entry, periods: &Periods) {
        let Some(file) = self.format.in_catalogue(name) else { return };
        let former = self.catalogue.insert(file, entry, periods.clone());
        self.count(former, Some(entry));
        if let Some(history) = self.history.as_mut().filter(|_| periods.is_visible(None)) {
            history.given_up.remove(&file.upload());
        }
    }

    fn replace(&mut self, name: &ObjectName, entry: Option<Entry>) {
        let former = self.set(name, entry);
        let Some(removals) = &self.removals else { return };
        if let Some(hash) = former.and_then(|former| former.hash) {
            if self.format == Format::Objects {
                self.record_removal(removal(name, hash), self.head().number());
            } else if (removals.len() as u64) < OBJECTS_MAX && Stored::may_be_lasting(name) {
                self.record_removal(removal(name, hash), self.version);
            }
        }
        if let Some((removals, hash)) = self.removals.as_mut().zip(entry.and_then(|entry| entry.hash)) {
            removals.remove(&removal(name, hash));
        }
    }

    /// Beyond the limit, it [forgets](Self::has_forgotten_removals_since) the oldest.
    fn record_removal(&mut self, removal: Hash, number: u64) {
        let Some(removals) = &mut self.removals else { return };
        removals.insert(removal, number);
        if let Some(history) = self.history.as_mut().filter(|_| self.format == Format::Objects) {
            history.note_change(Changed::Removal(removal));
        }
        if removals.len() > OBJECTS_MAX as usize + SPARE_REMOVALS_MAX {
            let mut by_age = Vec::from_iter(removals.iter().map(|(removal, number)| (*number, *removal)));
            by_age.sort_unstable();
            for (_, removal) in &by_age[..SPARE_REMOVALS_MAX] {
                removals.remove(removal);
            }
            if let Some(history) = &mut self.history {
                history.apply(Fact::Forgotten(by_age[SPARE_REMOVALS_MAX - 1].0));
            }
        }
    }

    /// Returns the former entry.
    fn set(&mut self, name: &ObjectName, entry: Option<Entry>) -> Option<Entry> {
        let former = match (self.format.in_catalogue(name), entry) {
            (Some(file), Some(entry)) => self.catalogue.insert(file, entry, Periods::of_name(file)),
            (Some(file), None) => self.catalogue.remove(file),
            (None, _) => self.set_other(name, entry),
        };
        self.count(former, entry);
        former
    }

    fn set_other(&mut self, name: &ObjectName, entry: Option<Entry>) -> Option<Entry> {
        let former = match entry {
            Some(entry) => self.others.insert(name.clone(), entry),
            None => self.others.remove(name),
        };
        for changed in former.into_iter().chain(entry) {
            self.others_digest ^= fingerprint(name, changed);
        }
        former
    }

    fn count(&mut self, former: Option<Entry>, entry: Option<Entry>) {
        self.bytes += u128::from(entry.map_or(0, |entry| entry.size));
        self.bytes -= u128::from(former.map_or(0, |former| former.size));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn with_objects(format: Format, names: &[&str]) -> State {
        let mut state = State::with_history(format);
        for name in names {
            let entry = Entry { size: 1, hash: Some(Hash::of(name.as_bytes())) };
            state.apply(&state.change_of(name.parse().expect("a valid name"), entry, None));
        }
        state
    }

    /// Equal heads do not show that a copy has lost a record, so only the digests keep such a mirror from being in sync.
    #[test]
    fn digests_tell_each_set_of_objects_from_the_others() {
        let sets = [&[][..], &["config.1"], &["config.2"], &["config.1", "config.2"], &["config.1.5"], &["config.1.6"]];
        for format in [Format::Restic, Format::Objects] {
            let digests = BTreeSet::from_iter(sets.map(|names| with_objects(format, names).whole_digest()));
            assert_eq!(digests.len(), sets.len());

            let mut by_detour = with_objects(format, &["config.2", "config.3", "config.1"]);
            by_detour.apply(&Change::Delete("config.3".parse().expect("a valid name")));
            assert_eq!(by_detour.whole_digest(), with_objects(format, sets[3]).whole_digest());
        }
    }

    #[test]
    fn copy_without_a_journal_includes_no_position() {
        let position = Some(Position { run: 1, number: 1, chain: 1 });
        assert!(State::default().includes(Head::UNKNOWN));
        assert!(!State::default().includes(Head { position, partial: None }));
    }

    #[test]
    fn only_the_oldest_removals_are_forgotten() {
        let key = |number: u64| {
            let mut hash = Hash::ZERO;
            hash.0[..8].copy_from_slice(&number.to_le_bytes());
            hash
        };
        let mut state = State::with_history(Format::Objects);
        let forgotten = SPARE_REMOVALS_MAX as u64;
        for number in 0..=OBJECTS_MAX + forgotten {
            state.apply(&Change::Removal(key(number), number));
        }
        // A whole offer has its history after its removals.
        state.apply(&Change::History(Fact::Reset));
        assert_eq!(state.history().and_then(|history| history.forgotten_until), Some(forgotten - 1));
        let removals = state.removals.expect("the format has them");
        assert_eq!(removals.len() as u64, OBJECTS_MAX + 1);
        assert_eq!(removals.values().min(), Some(&forgotten));
    }
}
