//! Compares the inventory of a copy with its files. All functions block, and need the lock of the copy.
//!
//! An object is damaged if it has no file, no known hash, or the file of another object with its name. A file without an entry is
//! added: a put records its object only after that is durable, and copies of former versions have no inventory. Only a stray
//! copy of a repository's file is ignored.

use std::{collections::BTreeSet, io};

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::{ObjectInfo, ObjectName};
use tracing::warn;

use super::{
    Account, ArchiveStore,
    indexes::{Key, index_of},
    integrity::{remove_damage_record, write_damage_record},
    inventories::{Found, Inventories},
};
use crate::{
    inventory::{Change, Inventory},
    layout::{DAMAGED, OBJECT, SEAL, object_names},
    object::read_entry,
    repository::{Catalogue, Stored},
};

/// An inventory file that has fallen behind is rewritten after one change for this many objects.
const OBJECTS_PER_CATCH_UP: u64 = 64;

impl ArchiveStore {
    /// Brings the account of a copy up to date, or creates it.
    pub(super) fn audit(&self, copy: CopyId, folder: &dyn Folder) -> io::Result<Inventory> {
        self.audit_suspects(copy, folder, Vec::new())
    }

    /// Also compares the headers of `suspects` with their entries.
    pub(super) fn audit_suspects(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        mut suspects: Vec<ObjectName>,
    ) -> io::Result<Inventory> {
        let files: BTreeSet<ObjectName> = object_names(folder, OBJECT)?.into_iter().collect();
        let inventories = Inventories::of(self, copy, Some(folder));
        let Found { newest: mut inventory, outdated, tails } = inventories.read()?;
        let mut account = match self.account(|accounts| accounts.get(copy).cloned()) {
            // After a failed sync, a file can look complete although the disk does not have it.
            Some(known) => Account { tails: [0, 1].map(|index| known.tails[index].and(tails[index])), ..known },
            None => Account { tails, ..read_markers(folder)? },
        };
        if let Some(outdated) = outdated {
            let changed = inventory.objects.iter().filter(|(name, entry)| outdated.objects.get(name) != Some(entry));
            suspects.extend(changed.map(|(name, _)| name.clone()));
        }
        for name in suspects.into_iter().filter(|name| files.contains(name)) {
            if read_entry(folder, &name)?
                .zip(inventory.objects.get(&name))
                .is_some_and(|(found, entry)| found.contradicts(*entry))
            {
                write_damage_record(folder, &name);
                account.damaged.insert(name, None);
            }
        }

        let mut changes = unknown_objects(folder, &inventory, &files)?;
        changes.extend(account.unrecorded_deletions.iter().filter(|name| !files.contains(name)).cloned().map(Change::Delete));
        // A killed process may have left names unsynced. If they cannot be synced, they are counted but not recorded.
        if !changes.is_empty() && folder.sync().is_ok() {
            changes.drain(..).for_each(|change| inventory.apply(change));
            account.tails = [None; 2];
        }
        account.tails = inventories.catch_up(|| inventory.text(), account.tails);
        if changes.is_empty() && account.tails.iter().any(Option::is_some) {
            account.unrecorded_deletions.clear();
        }
        changes.into_iter().for_each(|change| inventory.apply(change));

        let damaged = inventory.objects.iter().filter(|(name, entry)| entry.hash.is_none() || !files.contains(name));
        account.damaged.extend(damaged.map(|(name, _)| (name.clone(), None)));
        account.damaged.iter_mut().for_each(|(name, entry)| *entry = inventory.objects.get(name).copied());
        account.damaged.extract_if(.., |_, entry| entry.is_none()).for_each(|(name, _)| remove_damage_record(folder, &name));
        let (size, seal, index) = (inventory.size(), account.seal.max(inventory.seal), index_of(&inventory));
        let catalogue = self.account(|accounts| accounts.catalogues.contains(copy)).then(|| Catalogue::of(&inventory));
        self.account(|accounts| {
            catalogue.into_iter().for_each(|catalogue| _ = accounts.catalogues.insert(copy, catalogue));
            accounts.set(copy, Account { size, seal, unaudited_changes: 0, is_audited: true, ..account });
            accounts.indexes.insert(copy, index);
        });
        Ok(inventory)
    }

    /// Whether the inventory has other contents under the name of a file. The object is then damaged.
    pub(super) fn check_is_another_object(&self, copy: CopyId, folder: &dyn Folder, found: &ObjectInfo) -> io::Result<bool> {
        let key = Key::of(found);
        if self.account(|accounts| accounts.indexes.get(copy).is_some_and(|index| index.contains(&key))) {
            return Ok(false);
        }
        if !self.is_another_object(copy, found) {
            self.audit_suspects(copy, folder, vec![found.name.clone()])?;
        }
        Ok(self.is_another_object(copy, found))
    }

    /// Audits a repository if an object has lost its file. That check is much quicker than an audit.
    pub(crate) fn notice_vanished(&self, copy: CopyId, folder: &dyn Folder) {
        let check = || {
            let files: BTreeSet<Stored> = object_names(folder, OBJECT)?.iter().filter_map(Stored::parse).collect();
            let without_file = |catalogue: &Catalogue| catalogue.all().filter(|stored| !files.contains(stored)).collect();
            let vanished: Vec<Stored> = self.with_catalogue(copy, folder, |catalogue, _| without_file(catalogue))?;
            if vanished.iter().any(|stored| !self.is_damaged(copy, &stored.name())) {
                self.audit(copy, folder)?;
            }
            io::Result::Ok(())
        };
        if let Err(error) = check() {
            warn!(%copy, %error, "cannot compare the files of a copy with its inventory");
        }
    }

    /// Keeps the inventory files of a copy current and compact. If it fails, the next change retries.
    pub(super) fn audit_if_due(&self, copy: CopyId, folder: &dyn Folder) {
        let is_due = |account: &Account| {
            let ([own, duplicate], objects) = (account.tails, account.size.objects);
            let is_behind = own.is_none() || (duplicate.is_none() && self.0.open_duplicates.is_some());
            let changes_max = if is_behind { objects / OBJECTS_PER_CATCH_UP } else { Inventory::compaction_threshold(objects) };
            account.unaudited_changes > changes_max || !account.unrecorded_deletions.is_empty()
        };
        if self.account(|accounts| accounts.get(copy).is_some_and(is_due))
            && let Err(error) = self.audit(copy, folder)
        {
            warn!(%copy, %error, "cannot rewrite an inventory");
        }
    }
}

/// The seal and the damage that former processes have recorded.
fn read_markers(folder: &dyn Folder) -> io::Result<Account> {
    let seal = folder.names(SEAL)?.iter().filter_map(|name| name.strip_prefix(SEAL)?.parse().ok()).max();
    let damaged = object_names(folder, DAMAGED)?.into_iter().map(|name| (name, None)).collect();
    Ok(Account { seal, damaged, ..Account::default() })
}

/// Whether a file is a copy that a person or a tool has made of a repository's file.
pub(super) fn is_stray(inventory: &Inventory, name: &ObjectName) -> bool {
    Stored::is_derived(name) && !inventory.objects.contains_key(name)
}

fn unknown_objects(folder: &dyn Folder, inventory: &Inventory, files: &BTreeSet<ObjectName>) -> io::Result<Vec<Change>> {
    let mut added = Vec::new();
    for name in files {
        let known = inventory.objects.get(name);
        if known.is_none_or(|entry| entry.hash.is_none()) && !is_stray(inventory, name) {
            let found = read_entry(folder, name)?.filter(|found| known.is_none() || found.hash.is_some());
            added.extend(found.map(|entry| Change::Put(name.clone(), entry)));
        }
    }
    Ok(added)
}
