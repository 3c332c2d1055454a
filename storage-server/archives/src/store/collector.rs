//! Removes objects, whole copies and temporary files. No other code takes an object from a complete copy.

use std::{
    collections::{BTreeMap, BTreeSet},
    io, mem,
};

use bursar_domain::{archive::CopyId, repository::Terms};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectName};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::{ArchiveStore, CopyLock, LockedCopy, StoreError, commit::Edit};
use crate::{
    layout::{self, Deletion, LOST, OBJECT, UPLOAD, file_name, if_found, incoming_name, sync_copy},
    object::read_entry,
    shards::{FilePath, sync_shards},
    state::{Change, Entry, Fact, Stored},
};

/// The pause after an attempt to record deletions lasts this many times as long as the attempt.
const PAUSE_PER_RETRY: u32 = 10;

/// The file of an upload, or of a removed object. `Drop` cannot wait for the disk, so it leaves the file to [`ArchiveStore::sweep`].
pub(super) struct Temporary {
    store: ArchiveStore,
    pub(super) copy: CopyId,
    pub(super) name: String,
    is_gone: bool,
}

impl Temporary {
    /// A file that it cannot remove is left to the sweep.
    pub(super) fn remove_all(files: Vec<Self>, folder: &dyn Folder) {
        for mut file in files {
            file.is_gone = if_found(folder.remove(&file.name)).is_ok();
        }
    }

    /// The file has become an object.
    pub(super) fn forget(mut self) {
        self.is_gone = true;
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if !self.is_gone {
            self.store.account(|accounts| accounts.abandoned.push((self.copy, mem::take(&mut self.name))));
        }
    }
}

impl ArchiveStore {
    /// Durably deletes a copy, complete or not, if it exists.
    pub async fn delete(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        while self.locked(copy, |lock| lock.delete()).await? == Deletion::Unfinished {}
        Ok(())
    }

    /// Frees the space of a copy that a former process has deleted.
    pub(super) async fn finish_deletion(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        let step = |lock: &mut CopyLock| Ok(layout::remove_deleted(&*lock.store.root()?, lock.id)?);
        while self.locked(copy, step).await? == Deletion::Unfinished {}
        Ok(())
    }

    /// Removes the files of abandoned uploads. One that cannot be removed stays until the next start.
    pub(crate) async fn sweep(&self) {
        while let Some((copy, name)) = self.account(|accounts| accounts.abandoned.pop()) {
            let remove = move |lock: &mut CopyLock| {
                Ok(if_found(lock.store.root()?.open(&lock.store.name_of(copy)).and_then(|folder| folder.remove(&name)))?)
            };
            if let Err(error) = self.locked(copy, remove).await {
                debug!(%copy, %error, "cannot remove an abandoned upload");
            }
        }
    }
}

impl CopyLock {
    fn delete(&self) -> Result<Deletion, StoreError> {
        let copy = self.id;
        let root = self.store.root()?;
        // The duplicate goes first, because without its copy it says that the objects are lost. But a copy that outlasted its
        // seal would accept writes, and then be deleted with them.
        if self.seal_may_need_duplicate(&*root) && layout::retire(&*root, copy, &copy.to_string())? == Deletion::Unfinished {
            return Ok(Deletion::Unfinished);
        }
        self.remove_duplicate().inspect_err(|error| warn!(%copy, %error, "cannot remove the duplicate of an inventory"))?;
        self.store.forget_incoming(copy);
        for name in [incoming_name(copy), copy.to_string()] {
            if layout::retire(&*root, copy, &name)? == Deletion::Unfinished {
                return Ok(Deletion::Unfinished);
            }
        }
        self.store.account(|accounts| accounts.remove(copy));
        let deletion = layout::remove_deleted(&*root, copy)?;
        root.sync()?;
        Ok(deletion)
    }
}

/// Removes the files of objects that the journal records as deleted by the device. They have no entries, so there is nothing to
/// [commit](super::commit). A read-only disk keeps them.
pub(super) fn remove_deleted_files(folder: &dyn Folder, names: impl Iterator<Item = ObjectName>) {
    let removed = names.filter(|name| folder.remove(&file_name(OBJECT, name)).is_ok()).count();
    if removed > 0 {
        info!(files = removed, "removed the files of objects that their device has deleted");
        let _removed_again_if_they_return = sync_copy(folder);
    }
}

/// Like [`remove_deleted_files`], for deletions that the journal no longer names. The files are kept as lost.
pub(super) fn set_deleted_files_aside(folder: &dyn Folder, deleted: &BTreeMap<ObjectName, Entry>) -> io::Result<()> {
    if deleted.is_empty() {
        return Ok(());
    }
    let mut renamed = Vec::new();
    let mut outcome = Ok(());
    for (name, entry) in deleted {
        match set_file_aside(folder, name, *entry) {
            Ok(true) => renamed.push(name),
            Ok(false) => {}
            Err(error) => outcome = Err(error),
        }
    }
    if let Err(error) = sync_copy(folder) {
        // A later sync could succeed without these renames, so the next audit must repeat them.
        for name in renamed {
            drop(folder.rename_new(&file_name(LOST, name), &file_name(OBJECT, name)));
        }
        return Err(error);
    }
    if !renamed.is_empty() {
        info!(files = renamed.len(), "renamed the files of objects that their device has deleted long ago to lost.NAME");
    }
    outcome
}

/// Returns `false` if no file has this entry.
fn set_file_aside(folder: &dyn Folder, name: &ObjectName, entry: Entry) -> io::Result<bool> {
    if read_entry(folder, name)? != Some(entry) {
        return Ok(false);
    }
    folder.rename(&file_name(OBJECT, name), &file_name(LOST, name))?;
    Ok(true)
}

impl LockedCopy<'_> {
    /// Removes objects for good, as far as they exist.
    pub(crate) fn remove(&mut self, names: Vec<ObjectName>) -> io::Result<()> {
        self.commit(names.into_iter().map(Edit::Remove).collect())
    }

    /// Removes objects that a newer copy lacks, although it cannot name their deletion. Their files are kept as lost.
    pub(crate) fn set_aside(&mut self, names: Vec<ObjectName>) -> io::Result<()> {
        self.keep_as_lost(&names)?;
        self.remove(names)
    }

    /// Carries out the deletion of a device in the format `objects`.
    pub(super) fn delete_object(&mut self, name: ObjectName) -> io::Result<()> {
        self.commit(vec![Edit::Remove(name.clone()), Edit::Advance])?;
        self.check_deletion_is_recorded(&name)
    }

    /// On full disks, a file is removed first, which usually makes room for the record. The device must not rely on the deletion
    /// before that: after a restart, the object would count as missing, and a repair would bring it back.
    fn check_deletion_is_recorded(&self, name: &ObjectName) -> io::Result<()> {
        if self.writer.unrecorded_deletions.contains(name) { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    /// For a repeated deletion of an object whose file is gone.
    pub(super) fn record_deletion(&mut self, name: &ObjectName) -> io::Result<()> {
        if self.writer.unrecorded_deletions.contains(name) {
            self.audit()?;
        }
        self.check_deletion_is_recorded(name)
    }

    /// Tries to record the deletions for which neither disk had room. That lists the copy under its lock, so a pause follows.
    pub(super) fn retry_deletions(&mut self) -> io::Result<()> {
        let began = Instant::now();
        let audited = self.audit();
        self.writer.next_retry = Some(Instant::now() + began.elapsed() * PAUSE_PER_RETRY);
        audited
    }

    /// Removes those of the objects that are still damaged.
    pub(crate) fn give_up(&mut self, mut names: Vec<ObjectName>) -> io::Result<()> {
        names.retain(|name| self.is_damaged(name));
        self.keep_as_lost(&names)?;
        let uploads = names.iter().filter_map(Stored::parse).filter(|file| !file.is_lock()).map(Stored::upload);
        let facts = uploads.map(Fact::GivenUp).collect();
        self.remove_noting(names, facts)
    }

    /// Gives the files of objects other names, because an expert may still need them.
    pub(super) fn keep_as_lost(&self, names: &[ObjectName]) -> io::Result<()> {
        let mut shards = BTreeSet::new();
        for name in names {
            if let Some(path) = FilePath::find(&*self.folder, name)? {
                path.access(&*self.folder, |directory, file| directory.rename(file, &file_name(LOST, name)))?;
                shards.extend(path.shard);
            }
        }
        sync_shards(&*self.folder, &shards)
    }

    /// Removes objects that have left the trash and all restore points. The same batch ends the points that could lack them.
    pub(crate) fn expire(&mut self, terms: &Terms, mut names: Vec<ObjectName>) -> io::Result<()> {
        let expiry = self.expiry_for_collector(terms);
        // A sync can have brought one back since it was chosen.
        names.retain(|name| self.catalogue().named(name).is_some_and(|object| expiry.may_remove(object)));
        let ended = self.state.restore_points().into_iter().filter(|point| !expiry.has_state_at(point.at));
        let mut facts = Vec::from_iter(ended.map(|point| Fact::PointEnded(point.at)));
        facts.extend([Fact::Horizon(expiry.horizon), Fact::Gap(expiry.horizon)]);
        self.remove_noting(names, facts)
    }

    /// The facts tell other copies why the objects are absent.
    fn remove_noting(&mut self, names: Vec<ObjectName>, facts: Vec<Fact>) -> io::Result<()> {
        let notes = facts.into_iter().filter(|_| self.state.has_journal()).map(|fact| Edit::Note(Change::History(fact)));
        self.commit(names.into_iter().map(Edit::Remove).chain(notes).collect())
    }

    /// A free name. No file has it yet.
    pub(super) fn temporary(&self) -> io::Result<Temporary> {
        let number = self.store.account(|accounts| {
            accounts.last_upload += 1;
            accounts.last_upload
        });
        let name = format!("{UPLOAD}{number}");
        // A former process may have left this name.
        if_found(self.folder.remove(&name))?;
        Ok(Temporary { store: self.store.clone(), copy: self.id, name, is_gone: false })
    }

    /// Those of a former process. One of them can be a deleted object, whose rename is not synced. Its room is free only after that.
    pub(super) fn remove_temporary_files(&self) -> io::Result<()> {
        let names = self.folder.names(UPLOAD)?;
        for name in &names {
            self.folder.remove(name)?;
        }
        if names.is_empty() { Ok(()) } else { sync_copy(&*self.folder) }
    }
}
