//! Answers from memory whether an inventory has an object with exactly these contents.
//!
//! The header of a file proves only that the file is intact, not that it is the current one for its name. Reading the inventory
//! for each request would take too long, so the store keeps a short hash of each entry. An audit rebuilds an index that was evicted.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{Hash, archive::CopyId};
use bursar_protocol::{ObjectInfo, ObjectName};

use crate::inventory::{Entry, Inventory};

/// For all copies of a store point. They take about 30 MB.
const KEYS_MAX: usize = 2_000_000;

/// A hash of the name and the contents of an object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(u64);

pub(super) type Index = BTreeSet<Key>;

impl Key {
    pub(super) fn new(name: &ObjectName, entry: Entry) -> Self {
        let hash = blake3::keyed_hash(&entry.hash.unwrap_or(Hash::ZERO).0, name.as_str().as_bytes());
        Self(u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("32 bytes")))
    }

    pub(super) fn of(object: &ObjectInfo) -> Self {
        Self::new(&object.name, Entry::from(object))
    }
}

pub(super) fn index_of(inventory: &Inventory) -> Index {
    inventory.objects.iter().map(|(name, entry)| Key::new(name, *entry)).collect()
}

/// The oldest index is evicted first.
#[derive(Default)]
pub(super) struct Indexes {
    by_copy: BTreeMap<CopyId, (u64, Index)>,
    by_age: BTreeMap<u64, CopyId>,
    keys: usize,
}

impl Indexes {
    pub(super) fn get(&self, copy: CopyId) -> Option<&Index> {
        self.by_copy.get(&copy).map(|(_, index)| index)
    }

    pub(super) fn insert(&mut self, copy: CopyId, index: Index) {
        self.remove(copy);
        let age = self.by_age.last_key_value().map_or(0, |(newest, _)| newest + 1);
        self.keys += index.len();
        self.by_age.insert(age, copy);
        self.by_copy.insert(copy, (age, index));
        while let Some((_, &oldest)) = self.by_age.first_key_value().filter(|_| self.keys > KEYS_MAX) {
            self.remove(oldest);
        }
    }

    pub(super) fn remove(&mut self, copy: CopyId) -> Option<Index> {
        let (age, index) = self.by_copy.remove(&copy)?;
        self.by_age.remove(&age);
        self.keys -= index.len();
        Some(index)
    }

    /// An object was put or deleted.
    pub(super) fn replace(&mut self, copy: CopyId, before: Option<Key>, after: Option<Key>) {
        let Some(mut index) = self.remove(copy) else { return };
        if let Some(before) = before {
            index.remove(&before);
        }
        index.extend(after);
        self.insert(copy, index);
    }
}
