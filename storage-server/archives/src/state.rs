//! What a copy must hold. It is the fold of the changes in its [inventory](crate::inventory), and accesses no disk.
//!
//! The state is the only table of objects in memory. Whether the files match it is a separate question, whose answer is the
//! [damage](crate::store) of the copy.
//!
//! A mirrored copy also has *removals*: the objects that were deleted or replaced, until the mirror knows of that. Without them, a
//! deleted object would look like one that the copy has lost together with its entry.

mod catalogue;
mod stored;

use std::{collections::BTreeMap, mem};

use bursar_domain::{
    Hash,
    archive::{Generation, Size},
};
use bursar_protocol::{OBJECTS_MAX, ObjectInfo, ObjectName};

pub(crate) use catalogue::{Catalogue, MassDeletions};
pub(crate) use stored::Stored;

#[derive(Default, PartialEq, Eq)]
pub(crate) struct State {
    /// The objects with the names of a repository.
    catalogue: Catalogue,
    others: BTreeMap<ObjectName, Entry>,
    /// Of all objects.
    bytes: u128,
    pub(crate) seal: Option<Generation>,
    /// Each change raises it by one. Of two states of a copy, the one with the higher version is newer.
    pub(crate) version: u64,
    /// Each [`removal`] with the version that made it. `None` if the copy is not mirrored.
    pub(crate) removals: Option<BTreeMap<Hash, u64>>,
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
}

/// Identifies an object with these contents that was deleted or replaced.
pub(crate) fn removal(name: &ObjectName, hash: Hash) -> Hash {
    Hash(blake3::keyed_hash(&hash.0, name.as_str().as_bytes()).into())
}

impl Change {
    pub(crate) const fn object(&self) -> Option<&ObjectName> {
        match self {
            Self::Put(name, _) | Self::Delete(name) => Some(name),
            Self::Seal(_) | Self::RecordRemovals(_) | Self::Removal(..) | Self::Mirrored(_) => None,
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

    /// Whether the two are known to be different objects.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        self.hash.is_some() && other.hash.is_some() && self != other
    }
}

/// `None` if the object does not belong into the catalogue.
fn in_catalogue(name: &ObjectName) -> Option<Stored> {
    Stored::parse(name).filter(|stored| *stored != Stored::MERGE_MARKER)
}

impl State {
    pub(crate) fn of<'o>(objects: impl Iterator<Item = &'o ObjectInfo>) -> Self {
        let mut state = Self { version: 1, ..Self::default() };
        for object in objects {
            state.set(&object.name, Some(Entry::from(object)));
        }
        state
    }

    pub(crate) const fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    pub(crate) fn get(&self, name: &ObjectName) -> Option<Entry> {
        match in_catalogue(name) {
            Some(stored) => self.catalogue.get(stored),
            None => self.others.get(name).copied(),
        }
    }

    /// They are not in the order of their names.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (ObjectName, Entry)> {
        let others = self.others.iter().map(|(name, entry)| (name.clone(), *entry));
        self.catalogue.entries().map(|(stored, entry)| (stored.name(), entry)).chain(others)
    }

    pub(crate) fn len(&self) -> usize {
        self.catalogue.len() + self.others.len()
    }

    pub(crate) fn size(&self) -> Size {
        Size { bytes: self.bytes.try_into().unwrap_or(u64::MAX), objects: self.len() as u64 }
    }

    /// Insertions in the order of the keys leave the nodes of a tree half empty.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.catalogue.shrink_to_fit();
        self.others = mem::take(&mut self.others).into_iter().collect();
    }

    pub(crate) fn apply(&mut self, change: &Change) {
        self.version += 1;
        match *change {
            Change::Put(ref name, entry) => self.replace(name, Some(entry)),
            Change::Delete(ref name) => self.replace(name, None),
            Change::Seal(generation) => self.seal = self.seal.max(Some(generation)),
            Change::RecordRemovals(is_on) => self.removals = is_on.then(|| self.removals.take().unwrap_or_default()),
            Change::Removal(removal, version) => {
                if let Some(removals) = &mut self.removals {
                    removals.insert(removal, version);
                }
            }
            Change::Mirrored(until) => {
                if let Some(removals) = &mut self.removals {
                    removals.retain(|_, version| *version > until);
                }
            }
        }
    }

    /// Beyond the limit, a removal is not recorded, and its object comes back from the mirror.
    fn replace(&mut self, name: &ObjectName, entry: Option<Entry>) {
        let former = self.set(name, entry);
        let Some(removals) = &mut self.removals else { return };
        if let Some(hash) = former.and_then(|former| former.hash)
            && (removals.len() as u64) < OBJECTS_MAX
            && Stored::may_be_lasting(name)
        {
            removals.insert(removal(name, hash), self.version);
        }
        if let Some(hash) = entry.and_then(|entry| entry.hash) {
            removals.remove(&removal(name, hash));
        }
    }

    /// Returns the former entry.
    fn set(&mut self, name: &ObjectName, entry: Option<Entry>) -> Option<Entry> {
        let former = match (in_catalogue(name), entry) {
            (Some(stored), _) => self.catalogue.set(stored, entry),
            (None, Some(entry)) => self.others.insert(name.clone(), entry),
            (None, None) => self.others.remove(name),
        };
        self.bytes += u128::from(entry.map_or(0, |entry| entry.size));
        self.bytes -= u128::from(former.map_or(0, |former| former.size));
        former
    }
}
