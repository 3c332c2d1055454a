//! What mirrors need from the store: which copies have changed, and new objects in batches.

use std::{collections::BTreeSet, io};

use bursar_domain::{Hash, archive::CopyId};
use bursar_protocol::{ArchiveRefusal, ObjectInfo, ObjectName};

use super::{
    ArchiveStore, LockedCopy,
    commit::{Edit, NewFile},
    inventories::Durability,
};
use crate::{
    layout::{PART, file_name},
    state::Change,
};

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

impl Arrival {
    /// What the `source` is named in this copy.
    pub(crate) const fn name<'n>(&'n self, source: &'n ObjectInfo) -> &'n ObjectName {
        match self {
            Self::New(name) | Self::Repair(name) | Self::RepairWithoutHash(name) => name,
            Self::Replacement(_) => &source.name,
        }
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

    /// Has a copy record its removals, or forget them. The journal of the format `objects` always has them.
    pub async fn record_removals(&self, copy: CopyId, is_on: bool) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |copy| {
            if copy.state.removals.is_some() != is_on && !copy.state.keeps_removals() {
                copy.record(&[Change::RecordRemovals(is_on)], Durability::Immediate)?;
            }
            Ok(())
        })
        .await
    }
}

impl LockedCopy<'_> {
    /// Durably turns complete and synced parts into objects, and returns their names. It skips those that are no longer needed.
    pub(crate) fn install_parts(&mut self, parts: Vec<(ObjectInfo, Arrival)>) -> io::Result<Vec<ObjectName>> {
        let mut edits = Vec::new();
        let mut names = Vec::new();
        for (source, arrival) in parts {
            let file = file_name(PART, &source.name);
            let object = ObjectInfo { name: arrival.name(&source).clone(), ..source };
            self.examine(&object.name)?;
            let entry = self.state.get(&object.name);
            let edit = match arrival {
                Arrival::New(_) if entry.is_none() && !self.state.has_journal() => Edit::Put,
                Arrival::Replacement(former) if entry.is_some_and(|entry| entry.hash == Some(former)) => {
                    self.remove(vec![object.name.clone()])?;
                    Edit::Put
                }
                Arrival::Repair(_) if self.may_repair(&object)? => Edit::Repair,
                Arrival::RepairWithoutHash(_) if self.lacks_hash(&object.name) => Edit::Repair,
                _ => {
                    self.folder.remove(&file)?;
                    continue;
                }
            };
            names.push(object.name.clone());
            edits.push(edit(NewFile { file, object, periods: None }));
        }
        self.commit(edits)?;
        crate::points::objects_installed();
        Ok(names)
    }
}
