//! The objects of a repository in memory, so that a listing is complete, and shows one instant.
//!
//! A catalogue follows the inventory of its copy, not the files. A damaged or vanished object therefore stays listed: restic
//! would prune the data of a snapshot that is left out. Only an operator can give it up.

use std::collections::BTreeMap;

use bursar_domain::{Hash, Timestamp, archive::CopyId};
use bursar_protocol::{ObjectKey, ObjectKind, ObjectName};

use super::{Entry, Stored, usage::MassDeletions};
use crate::inventory::Inventory;

/// For all catalogues of a store point. They take about 200 MB.
const OBJECTS_MAX: usize = 2_000_000;

#[derive(Default)]
pub(crate) struct Catalogue {
    /// With their sizes. After a merge, a key can be visible twice.
    pub(super) objects: BTreeMap<Stored, u64>,
    /// Without the trash and the locks.
    pub(super) bytes: u64,
    pub(super) trash_bytes: u64,
    /// The latest time in any name.
    pub(super) latest: Timestamp,
    pub(super) mass_deletions: MassDeletions,
    /// [`Stored::MERGE_MARKER`] is not among the `objects`.
    pub(crate) has_merge_marker: bool,
}

impl Catalogue {
    pub(crate) fn of(inventory: &Inventory) -> Self {
        let mut catalogue = Self::default();
        for (name, entry) in &inventory.objects {
            catalogue.set(name, Some(entry.size));
        }
        catalogue
    }

    /// `size` is `None` if the object is gone. Objects with other names do not belong to the repository.
    fn set(&mut self, name: &ObjectName, size: Option<u64>) {
        let Some(stored) = Stored::parse(name) else { return };
        if stored == Stored::MERGE_MARKER {
            self.has_merge_marker = size.is_some();
            return;
        }
        let former = match size {
            Some(size) => self.objects.insert(stored, size),
            None => self.objects.remove(&stored),
        };
        if stored.kind() != ObjectKind::Locks {
            let sum = if stored.deleted.is_some() { &mut self.trash_bytes } else { &mut self.bytes };
            *sum = sum.saturating_sub(former.unwrap_or(0)).saturating_add(size.unwrap_or(0));
            self.latest = self.latest.max(stored.deleted.unwrap_or(stored.arrived));
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Stored> {
        self.objects.keys().copied()
    }

    /// In the order of their IDs.
    pub(crate) fn of_kind(&self, kind: ObjectKind) -> impl Iterator<Item = (Stored, u64)> {
        self.starting_at(ObjectKey { kind, id: Hash::ZERO }).take_while(move |(stored, _)| stored.kind() == kind)
    }

    pub(super) fn visible(&self, kind: ObjectKind) -> impl Iterator<Item = Stored> {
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
        self.objects.range(Stored { key, arrived: Timestamp(0), deleted: None }..).map(|(stored, size)| (*stored, *size))
    }

    /// See [`Stored::is_visible`].
    pub(crate) fn find(&self, key: ObjectKey, at: Option<Timestamp>) -> Option<(Stored, u64)> {
        self.with_key(key).find(|(stored, _)| stored.is_visible(at))
    }

    /// The encoded entries. `None` if there are more than `entries_max`.
    pub(super) fn list(&self, kind: ObjectKind, at: Option<Timestamp>, entries_max: usize) -> Option<Vec<u8>> {
        let (mut listing, mut previous) = (Vec::new(), None);
        let visible = self.of_kind(kind).filter(|(stored, _)| stored.is_visible(at));
        for (index, (stored, size)) in visible.filter(|(stored, _)| previous.replace(stored.key) != Some(stored.key)).enumerate()
        {
            if index == entries_max {
                return None;
            }
            Entry { id: stored.key.id, size }.encode(&mut listing);
        }
        Some(listing)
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

/// The catalogues of a store point. The one that was unused for the longest time is evicted first.
#[derive(Default)]
pub(crate) struct Catalogues {
    by_copy: BTreeMap<CopyId, (u64, Catalogue)>,
    uses: u64,
}

impl Catalogues {
    pub(crate) fn get(&mut self, copy: CopyId) -> Option<&mut Catalogue> {
        let (last_use, catalogue) = self.by_copy.get_mut(&copy)?;
        self.uses += 1;
        *last_use = self.uses;
        Some(catalogue)
    }

    pub(crate) fn contains(&self, copy: CopyId) -> bool {
        self.by_copy.contains_key(&copy)
    }

    pub(crate) fn insert(&mut self, copy: CopyId, catalogue: Catalogue) -> &mut Catalogue {
        self.remove(copy);
        // An empty catalogue takes memory, too.
        let weight = |catalogue: &Catalogue| catalogue.objects.len() + 100;
        let mut objects = weight(&catalogue) + self.by_copy.values().map(|(_, other)| weight(other)).sum::<usize>();
        while objects > OBJECTS_MAX
            && let Some((&unused, (_, evicted))) = self.by_copy.iter().min_by_key(|(_, (last_use, _))| *last_use)
        {
            objects -= weight(evicted);
            self.remove(unused);
        }
        self.uses += 1;
        &mut self.by_copy.entry(copy).or_insert((self.uses, catalogue)).1
    }

    pub(crate) fn remove(&mut self, copy: CopyId) {
        self.by_copy.remove(&copy);
    }

    /// An object was put or removed.
    pub(crate) fn set(&mut self, copy: CopyId, name: &ObjectName, size: Option<u64>) {
        if let Some((_, catalogue)) = self.by_copy.get_mut(&copy) {
            catalogue.set(name, size);
        }
    }
}
