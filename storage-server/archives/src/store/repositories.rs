//! What repositories need from the store: their catalogues, and changes of many names at once.
//!
//! Functions with a `folder` block, and need the lock of the copy.

use std::{collections::BTreeSet, io};

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::ObjectName;

use super::{ArchiveStore, inventories::Durability, is_full};
use crate::{
    inventory::{Change, Entry},
    layout::{OBJECT, file_name, if_found},
    object::read_entry,
    repository::{Catalogue, Session, Stored},
};

impl ArchiveStore {
    pub(crate) fn with_catalogue<T>(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        work: impl FnOnce(&mut Catalogue, &mut Session) -> T,
    ) -> io::Result<T> {
        let (mut work, mut loaded) = (Some(work), None);
        loop {
            let value = self.account(|accounts| {
                let (catalogue, session) = accounts.repository(copy, loaded.take())?;
                Some(work.take()?(catalogue, session))
            });
            match value {
                Some(value) => return Ok(value),
                None => loaded = Some(Catalogue::of(&self.audit(copy, folder)?)),
            }
        }
    }

    /// The usage of a repository may have changed.
    pub fn note_usage(&self, copy: CopyId) {
        self.account(|accounts| accounts.changed_usage.insert(copy));
        self.0.usage_changed.notify_one();
    }

    /// Waits for repositories whose usage may have changed since the last call. Cancel safe.
    pub async fn changed_usage(&self) -> BTreeSet<CopyId> {
        loop {
            let changed = self.account(|accounts| std::mem::take(&mut accounts.changed_usage));
            if !changed.is_empty() {
                return changed;
            }
            self.0.usage_changed.notified().await;
        }
    }

    /// Gives objects new names, which must be free. A damaged or vanished one stays damaged, also in the trash: a rollback can
    /// bring back a snapshot that needs it.
    pub(crate) fn rename_objects(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        renames: &[(ObjectName, ObjectName)],
    ) -> io::Result<()> {
        // All headers come first, so that one audit finds the entries of all invalid ones.
        let headers: Vec<_> = renames.iter().map(|(from, _)| self.check_header(copy, folder, from)).collect::<io::Result<_>>()?;
        let mut objects = Vec::new();
        for ((from, to), found) in renames.iter().zip(headers) {
            let damaged = self.entry_if_damaged(copy, folder, from, found)?;
            objects.extend(damaged.or(found).map(|entry| (from, to, entry, found.is_some(), damaged.is_some())));
        }
        // A crash before the last step leaves files without entries, under either name. An audit adds those.
        let vanished = objects.iter().filter(|(.., has_file, _)| !has_file);
        let mut changes: Vec<_> = vanished.map(|(_, to, entry, ..)| Change::Put((*to).clone(), *entry)).collect();
        changes.extend(objects.iter().map(|(from, ..)| Change::Delete((*from).clone())));
        let files = objects.iter().filter(|(.., has_file, _)| *has_file);
        let files: Vec<_> = files.map(|(from, to, ..)| (file_name(OBJECT, from), file_name(OBJECT, to))).collect();
        self.record_all(copy, folder, changes)
            .and_then(|()| rename_files(folder, &files))
            .inspect_err(|_| self.distrust(copy))?;
        let mut has_damage = false;
        for (from, to, entry, _, is_damaged) in objects {
            let _added_by_the_next_audit = self.record(copy, folder, Change::Put(to.clone(), entry), Durability::Eventual);
            self.count(copy, folder, to, None, Some(entry));
            if is_damaged {
                has_damage = true;
                self.mark_damaged(copy, folder, to.clone());
            }
            // Last, so that no report says in between that the copy is intact.
            self.count(copy, folder, from, Some(entry), None);
        }
        if has_damage {
            return self.audit(copy, folder).map(drop);
        }
        self.audit_if_due(copy, folder);
        Ok(())
    }

    /// Removes objects for good, as far as they exist.
    pub(crate) fn remove_objects(&self, copy: CopyId, folder: &dyn Folder, names: &[ObjectName]) -> io::Result<()> {
        let (mut objects, mut files) = (Vec::new(), BTreeSet::new());
        for name in names {
            let (found, damaged) = self.entries_of(copy, folder, name)?;
            objects.extend(damaged.or(found).map(|entry| (name, entry)));
            files.extend(found.map(|_| file_name(OBJECT, name)));
        }
        let remove = || {
            self.record_all(copy, folder, objects.iter().map(|(name, _)| Change::Delete((*name).clone())).collect())?;
            self.remove_files(copy, folder, files)
        };
        remove().inspect_err(|_| self.distrust(copy))?;
        objects.into_iter().for_each(|(name, entry)| self.count(copy, folder, name, Some(entry), None));
        self.audit_if_due(copy, folder);
        Ok(())
    }

    /// Renames the files first, because a removal whose sync has failed can be neither undone nor repeated.
    fn remove_files(&self, copy: CopyId, folder: &dyn Folder, files: BTreeSet<String>) -> io::Result<()> {
        let temporaries: Vec<_> = files.iter().map(|_| self.temporary(copy, folder)).collect::<io::Result<_>>()?;
        let renames: Vec<_> = files.into_iter().zip(temporaries.iter().map(|temporary| temporary.name.clone())).collect();
        match rename_or_undo(folder, &renames, || folder.sync()) {
            // A full disk can refuse the new names or their sync, and only a removal frees space.
            Err(error) if is_full(&error) => {
                renames.iter().try_for_each(|(file, _)| if_found(folder.remove(file)).map(drop))?;
                folder.sync()?;
            }
            renamed => renamed?,
        }
        temporaries.into_iter().for_each(|temporary| temporary.remove(folder));
        Ok(())
    }

    /// The entry that the file of an object has, and that of the inventory if the file is damaged or has vanished.
    pub(super) fn entries_of(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        name: &ObjectName,
    ) -> io::Result<(Option<Entry>, Option<Entry>)> {
        let found = read_entry(folder, name)?;
        Ok((found, self.entry_if_damaged(copy, folder, name, found)?))
    }

    fn entry_if_damaged(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        name: &ObjectName,
        found: Option<Entry>,
    ) -> io::Result<Option<Entry>> {
        if found.is_none() || self.is_damaged(copy, name) { self.vanished(copy, folder, name) } else { Ok(None) }
    }

    /// Makes all changes durable with one sync.
    fn record_all(&self, copy: CopyId, folder: &dyn Folder, changes: Vec<Change>) -> io::Result<()> {
        let count = changes.len();
        changes.into_iter().enumerate().try_for_each(|(index, change)| {
            self.record(copy, folder, change, if index + 1 == count { Durability::Immediate } else { Durability::Eventual })
        })
    }

    /// A change has failed halfway, so the copy is audited before its next use.
    pub(super) fn distrust(&self, copy: CopyId) {
        self.account(|accounts| accounts.change(copy, |account| account.is_audited = false));
    }

    /// The present names of objects that a repository has moved to its trash, or back, since another copy got them.
    pub(super) fn current_names(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        mut names: Vec<ObjectName>,
    ) -> io::Result<Vec<ObjectName>> {
        if !names.iter().any(|name| Stored::parse(name).is_some()) {
            return Ok(names);
        }
        self.with_catalogue(copy, folder, |catalogue, _| {
            for name in &mut names {
                let Some(former) = Stored::parse(name) else { continue };
                if let Some((current, _)) = catalogue.with_key(former.key).find(|(current, _)| current.arrived == former.arrived)
                {
                    *name = current.name();
                }
            }
            names
        })
    }
}

/// Renames files durably. After an error, it undoes the renames as far as it can.
pub(super) fn rename_files(folder: &dyn Folder, files: &[(String, String)]) -> io::Result<()> {
    rename_or_undo(folder, files, || {
        bursar_net::point!("repository.objects.renamed");
        folder.sync()
    })
}

fn rename_or_undo(folder: &dyn Folder, files: &[(String, String)], sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let mut renamed = 0;
    let all = files.iter().try_for_each(|(from, to)| folder.rename_new(from, to).map(|()| renamed += 1));
    all.and_then(|()| sync()).inspect_err(|_| files[..renamed].iter().for_each(|(from, to)| drop(folder.rename_new(to, from))))
}
