//! What mirrors need from the store: the state of a copy at one instant, its removals, and new objects in batches.
//!
//! Functions with a `folder` block, and need the lock of the copy.

use std::{collections::BTreeSet, io};

use bursar_domain::{Hash, archive::CopyId};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectInfo, ObjectKind, ObjectName};

use super::{ArchiveStore, inventories::Durability, repositories::rename_files};
use crate::{
    inventory::{Change, Entry, Inventory, removal},
    layout::{OBJECT, PART, file_name, if_found},
    repository::Stored,
};

/// The inventory of a copy at one instant, without locks. Each list is sorted by name.
#[derive(Debug, Default)]
pub(crate) struct CopyState {
    pub(crate) intact: Vec<ObjectInfo>,
    pub(crate) damaged: Vec<ObjectInfo>,
    /// Damaged objects whose hash is unknown.
    pub(crate) unreadable: Vec<ObjectName>,
    pub(crate) removals: Removals,
}

#[derive(Debug, Default)]
pub(crate) struct Removals {
    /// See [`Inventory::removals`].
    pub(crate) objects: Option<BTreeSet<Hash>>,
    /// That of the inventory.
    pub(crate) version: u64,
}

/// What an object of the other copy becomes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    New(ObjectName),
    /// Of the object with its name, if that still has this hash.
    Replacement(Hash),
    Repair(ObjectName),
    /// Unlike other repairs, it changes the inventory, so seals and quotas apply.
    RepairWithoutHash(ObjectName),
}

/// The copies that a mirror may have to follow.
#[derive(Default)]
pub struct ChangedCopies {
    /// Objects were added, replaced or deleted.
    pub written: BTreeSet<CopyId>,
    /// Their link or their other copy has changed.
    pub unchecked: BTreeSet<CopyId>,
}

impl Removals {
    fn of(inventory: &Inventory) -> Self {
        Self {
            objects: inventory.removals.as_ref().map(|removals| removals.keys().copied().collect()),
            version: inventory.version,
        }
    }

    pub(crate) fn contains(&self, object: &ObjectInfo) -> bool {
        self.objects.as_ref().is_some_and(|objects| objects.contains(&removal(&object.name, object.hash)))
    }

    /// The version up to which they can be forgotten once the mirror has them. `None` if there are none.
    pub(crate) fn until(&self) -> Option<u64> {
        self.objects.as_ref().filter(|objects| !objects.is_empty()).map(|_| self.version)
    }
}

impl ArchiveStore {
    pub(super) fn note_change(&self, copy: CopyId) {
        if self.account(|accounts| accounts.changed_copies.written.insert(copy)) {
            self.0.copies_changed.notify_one();
        }
    }

    /// A copy must be compared with its other copy.
    pub fn note_unchecked(&self, copy: CopyId) {
        self.account(|accounts| accounts.changed_copies.unchecked.insert(copy));
        self.0.copies_changed.notify_one();
    }

    /// Waits for copies that have changed since the last call. Cancel safe.
    pub async fn changed_copies(&self) -> ChangedCopies {
        loop {
            let changed = self.account(|accounts| std::mem::take(&mut accounts.changed_copies));
            if !changed.written.is_empty() || !changed.unchecked.is_empty() {
                return changed;
            }
            self.0.copies_changed.notified().await;
        }
    }

    /// Like [`known_damage`](Self::known_damage), for one copy.
    pub fn has_damage(&self, copy: CopyId) -> bool {
        self.account(|accounts| accounts.has_damage(copy))
    }

    pub(crate) fn damaged_names(&self, copy: CopyId) -> BTreeSet<ObjectName> {
        self.account(|accounts| accounts.get(copy).into_iter().flat_map(|account| account.damaged.keys().cloned()).collect())
    }

    /// Has the inventory of a copy record its removals, or forget them.
    pub async fn record_removals(&self, copy: CopyId, is_on: bool) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |store, folder| {
            if store.audit(copy, &*folder)?.removals.is_some() != is_on {
                store.record(copy, &*folder, Change::RecordRemovals(is_on), Durability::Immediate)?;
            }
            Ok(())
        })
        .await
    }

    pub(crate) async fn removals(&self, copy: CopyId) -> Result<Removals, ArchiveRefusal> {
        self.in_copy(copy, move |store, folder| Ok(Removals::of(&store.audit(copy, &*folder)?))).await
    }

    pub(crate) async fn forget_removals(&self, copy: CopyId, until: u64) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |store, folder| {
            Ok(store.record(copy, &*folder, Change::Mirrored(until), Durability::Eventual)?)
        })
        .await
    }

    pub(crate) fn state_of(&self, copy: CopyId, folder: &dyn Folder, is_repository: bool) -> io::Result<CopyState> {
        let inventory = self.audit(copy, folder)?;
        let damaged = self.damaged_names(copy);
        let is_lock =
            |name: &ObjectName| is_repository && Stored::parse(name).is_some_and(|stored| stored.kind() == ObjectKind::Locks);
        let mut state = CopyState { removals: Removals::of(&inventory), ..CopyState::default() };
        for (name, Entry { size, hash }) in inventory.objects.into_iter().filter(|(name, _)| !is_lock(name)) {
            match hash {
                None => state.unreadable.push(name),
                Some(hash) if damaged.contains(&name) => state.damaged.push(ObjectInfo { name, size, hash }),
                Some(hash) => state.intact.push(ObjectInfo { name, size, hash }),
            }
        }
        Ok(state)
    }

    /// Durably turns complete and synced parts into objects, and returns their names. It skips those that are no longer needed.
    pub(crate) fn install_parts(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        parts: Vec<(ObjectInfo, Arrival)>,
    ) -> io::Result<Vec<ObjectName>> {
        let (mut new, mut repairs, mut has_new_hashes) = (Vec::new(), Vec::new(), false);
        for (object, arrival) in parts {
            let (part, entry) = (file_name(PART, &object.name), Entry::from(&object));
            match arrival {
                Arrival::New(name) if !self.is_damaged(copy, &name) && folder.open_file(&file_name(OBJECT, &name)).is_err() => {
                    new.push((part, name, entry));
                }
                Arrival::Replacement(former) if self.hash_of(copy, folder, &object.name)? == Some(Some(former)) => {
                    self.remove_objects(copy, folder, std::slice::from_ref(&object.name))?;
                    new.push((part, object.name, entry));
                }
                Arrival::Repair(name) if self.may_repair(copy, folder, &ObjectInfo { name: name.clone(), ..object })? => {
                    repairs.push((part, name, entry));
                }
                Arrival::RepairWithoutHash(name) if self.hash_of(copy, folder, &name)? == Some(None) => {
                    has_new_hashes = true;
                    repairs.push((part, name, entry));
                }
                _ => folder.remove(&part)?,
            }
        }
        let files = |objects: &[(String, ObjectName, Entry)]| -> Vec<_> {
            objects.iter().map(|(part, name, _)| (part.clone(), file_name(OBJECT, name))).collect()
        };
        // The object stays damaged until its new file is durable.
        for (_, file) in files(&repairs) {
            if_found(folder.remove(&file).or_else(|error| folder.remove_empty(&file).map_err(|_| error)))?;
        }
        rename_files(folder, &[files(&new), files(&repairs)].concat()).inspect_err(|_| self.distrust(copy))?;
        bursar_net::point!("mirror.objects.installed");
        for (_, name, entry) in &new {
            let _added_by_the_next_audit = self.record(copy, folder, Change::Put(name.clone(), *entry), Durability::Eventual);
            self.count(copy, folder, name, None, Some(*entry));
        }
        repairs.iter().for_each(|(_, name, entry)| self.count(copy, folder, name, Some(*entry), Some(*entry)));
        if has_new_hashes {
            self.audit(copy, folder)?;
        }
        self.audit_if_due(copy, folder);
        Ok(new.into_iter().chain(repairs).map(|(_, name, _)| name).collect())
    }

    /// `None` if the copy has no such object.
    fn hash_of(&self, copy: CopyId, folder: &dyn Folder, name: &ObjectName) -> io::Result<Option<Option<Hash>>> {
        let (found, damaged) = self.entries_of(copy, folder, name)?;
        Ok(damaged.or(found).map(|entry| entry.hash))
    }
}
