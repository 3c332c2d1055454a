//! Reads the copies of archives from the simulated disks, in all their formats.
//!
//! It uses no production code, and only what is certain to survive a power loss counts.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use bursar_domain::archive::{Archive, Damage, Location};
use bursar_domain::store_point::StorePoint;
use bursar_domain::{ServerId, State};
use bursar_protocol::{ObjectKey, ObjectKind, ObjectName};
use bytes::Bytes;

use crate::system::fleet::Fleet;

/// The directory with the duplicate of each copy's records, in the data directory of a server.
pub(crate) const DUPLICATES: &str = "inventories";
/// The file of an object has this prefix, and a header with the hash before the contents.
pub(crate) const OBJECT_PREFIX: &str = "object.";
pub(crate) const HEADER_BYTES: u64 = 56;

/// What a client calls an object. Except for restic's configuration, each key is used once in all archives.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// Of the reference client.
    Named(ObjectName),
    Restic(ObjectKey),
}

impl Key {
    /// A server calls an object of restic `TYPE.ID.ARRIVED`. Without a journal, it adds the time of the deletion.
    pub fn parse(name: &str) -> Option<Self> {
        match name.split('.').collect::<Vec<_>>()[..] {
            ["config", _, ..] => Some(Self::Restic(ObjectKey::CONFIG)),
            [kind, id, _, ..] => ObjectKey::parse(kind, id).map(Self::Restic),
            _ => ObjectName::parse(name).ok().map(Self::Named),
        }
    }

    pub fn of_file(file: &str) -> Option<Self> {
        Self::parse(file.strip_prefix(OBJECT_PREFIX)?)
    }

    /// The object that a report names.
    pub fn of_damage(damage: &Damage) -> Option<Self> {
        let Damage::Objects { first, .. } = damage else { return None };
        Self::parse(first)
    }

    pub fn is_kind(&self, kind: ObjectKind) -> bool {
        matches!(self, Self::Restic(key) if key.kind == kind)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => name.fmt(f),
            Self::Restic(key) => key.fmt(f),
        }
    }
}

pub(crate) struct StoredObject {
    pub key: Key,
    /// The name of its file.
    pub name: String,
    /// False in the trash, and for a file that the journal lacks.
    pub is_visible: bool,
    /// `None` if only the records of the copy have the object. That is damage.
    pub file: Option<Bytes>,
}

/// The objects of one copy.
pub(crate) type Objects = Arc<[StoredObject]>;

/// The entries of a directory, each file with its contents.
type Files = BTreeMap<String, Option<Bytes>>;

/// The last reading of each copy. Most checks find the same files, and parsing them would take a fifth of a run.
#[derive(Default)]
pub(crate) struct Readings(Mutex<BTreeMap<PathBuf, Reading>>);

struct Reading {
    files: Files,
    duplicate: Option<Bytes>,
    objects: Objects,
}

/// Empty if the directory is not durable.
pub(crate) fn objects_at(state: &State, fleet: &Fleet, copy: Location) -> Objects {
    objects_in(fleet, copy.server, directory_of_copy(state, copy))
}

/// Those of all directories on the store points, whatever the ledger knows about them.
pub(crate) fn objects_on<'s>(fleet: &Fleet, store_points: impl Iterator<Item = &'s StorePoint>) -> Vec<Objects> {
    let mut copies = Vec::new();
    for store_point in store_points {
        let directory = directory_of(store_point);
        for copy in fleet.disks_of(store_point.server).durable_entries(&directory).unwrap_or_default().into_keys() {
            copies.push(objects_in(fleet, store_point.server, directory.join(copy)));
        }
    }
    copies
}

/// The files in the home of an archive by their names, without locks and the trash.
pub(crate) fn lasting_files(state: &State, fleet: &Fleet, archive: &Archive) -> BTreeMap<String, Bytes> {
    let objects = objects_at(state, fleet, archive.home);
    let lasting = objects.iter().filter(|object| object.is_visible && !object.key.is_kind(ObjectKind::Locks));
    lasting.filter_map(|object| Some((object.name.clone(), object.file.clone()?))).collect()
}

fn objects_in(fleet: &Fleet, server: ServerId, directory: PathBuf) -> Objects {
    let disks = fleet.disks_of(server);
    let Some(files) = disks.durable_entries(&directory) else { return Objects::default() };
    let mut duplicates = disks.durable_entries(&fleet.location_of(server).root().join(DUPLICATES)).unwrap_or_default();
    let duplicate = directory.file_name().and_then(|name| duplicates.remove(name.to_str()?)?);
    let mut readings = fleet.readings.0.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(last) = readings.get(&directory).filter(|last| last.duplicate == duplicate && last.files == files) {
        return Arc::clone(&last.objects);
    }
    let objects = parse(&files, duplicate.as_ref());
    readings.insert(directory, Reading { files, duplicate, objects: Arc::clone(&objects) });
    objects
}

fn parse(files: &Files, duplicate: Option<&Bytes>) -> Objects {
    let journals =
        [duplicate, files.get("journal").and_then(Option::as_ref)].into_iter().flatten().filter_map(Records::of_journal);
    let journal = journals.max_by_key(|journal| journal.version);
    let has_journal = journal.is_some();
    let inventory = files.get("inventory").and_then(Option::as_deref);
    let mut records = journal.unwrap_or_else(|| Records::of_inventory(inventory.unwrap_or_default()));
    for name in files.keys().filter_map(|file| file.strip_prefix(OBJECT_PREFIX)) {
        records.is_visible.entry(name.to_owned()).or_insert(!has_journal && !has_time_of_deletion(name));
    }
    let object = |(name, is_visible): (String, bool)| {
        let key = Key::parse(&name)?;
        let name = file_of_object(&name);
        Some(StoredObject { key, is_visible, file: files.get(&name).cloned().flatten(), name })
    };
    records.is_visible.into_iter().filter_map(object).collect()
}

fn has_time_of_deletion(name: &str) -> bool {
    name.split('.').count() > if name.starts_with("config.") { 2 } else { 3 }
}

#[derive(Default)]
struct Records {
    version: u64,
    /// By the server's name for each object.
    is_visible: BTreeMap<String, bool>,
}

impl Records {
    /// Only a repository's journal decides what is visible. In the format of the reference client, the files do.
    fn of_journal(file: &Bytes) -> Option<Self> {
        let text = String::from_utf8_lossy(file);
        let mut lines = words_of_lines(&text);
        lines.next().filter(|format| *format == ["bursar", "journal", "1"])?;
        let mut records = Self::default();
        let mut batch = Vec::new();
        for words in lines {
            if let ["commit", _, version] = words[..] {
                records.version = version.parse().ok()?;
                batch.drain(..).for_each(|words: Vec<_>| records.apply(&words));
            } else {
                batch.push(words);
            }
        }
        Some(records)
    }

    fn of_inventory(file: &[u8]) -> Self {
        let mut records = Self::default();
        words_of_lines(&String::from_utf8_lossy(file)).for_each(|words| records.apply(&words));
        records
    }

    /// A journal lists the periods in which an object was visible, such as `10-20,30-`. Locks have none.
    fn apply(&mut self, words: &[&str]) {
        match words {
            ["put", name, _, _, periods, ..] => _ = self.is_visible.insert((*name).to_owned(), periods.ends_with('-')),
            ["put", name, ..] => _ = self.is_visible.insert((*name).to_owned(), !has_time_of_deletion(name)),
            ["delete", name] => _ = self.is_visible.remove(*name),
            _ => {}
        }
    }
}

/// Those of the complete lines, without their checksums.
fn words_of_lines(text: &str) -> impl Iterator<Item = Vec<&str>> {
    text.split_inclusive('\n').filter_map(|line| Some(line.strip_suffix('\n')?.split(' ').skip(1).collect()))
}

/// A deleted file does not count, although it stays durable until its directory is synced.
pub(crate) fn has_objects(state: &State, fleet: &Fleet, copy: Location) -> bool {
    let disks = fleet.disks_of(copy.server);
    let directory = directory_of_copy(state, copy);
    let files = disks.durable_entries(&directory).unwrap_or_default();
    files.keys().any(|name| name.starts_with(OBJECT_PREFIX) && disks.is_visible(&directory.join(name)))
}

pub(crate) fn directory_of_copy(state: &State, location: Location) -> PathBuf {
    directory_of(store_point_of(state, location)).join(location.copy.to_string())
}

pub(crate) fn file_of_object(name: &impl fmt::Display) -> String {
    format!("{OBJECT_PREFIX}{name}")
}

pub(crate) fn store_point_of(state: &State, location: Location) -> &StorePoint {
    state.store_points().get(location.store_point).expect("the journal has created it, and keeps removed ones")
}

pub(crate) fn directory_of(store_point: &StorePoint) -> PathBuf {
    Path::new(store_point.path.as_str()).join(&store_point.directory)
}
