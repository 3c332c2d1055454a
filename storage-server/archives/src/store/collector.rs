//! Removes objects, whole copies and temporary files. No other code takes an object from a complete copy.

use std::{io, mem};

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectName};
use tracing::{debug, warn};

use super::{ArchiveStore, CopyLock, LockedCopy, StoreError, commit::Edit};
use crate::layout::{self, LOST, OBJECT, PART, UPLOAD, file_name, if_found, incoming_name};

/// The file of an upload, or of a removed object. `Drop` cannot wait for the disk, so it leaves the file to [`ArchiveStore::sweep`].
pub(super) struct Temporary {
    store: ArchiveStore,
    pub(super) copy: CopyId,
    pub(super) name: String,
    is_gone: bool,
}

impl Temporary {
    /// If it fails, the file is left to the sweep.
    pub(super) fn remove(mut self, folder: &dyn Folder) {
        self.is_gone = if_found(folder.remove(&self.name)).is_ok();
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
        self.locked(copy, |lock| lock.delete()).await
    }

    /// Removes the files of abandoned uploads. One that cannot be removed stays until the next start.
    pub(crate) async fn sweep(&self) {
        while let Some((copy, name)) = self.account(|accounts| accounts.abandoned.pop()) {
            let remove = move |lock: &mut CopyLock| {
                Ok(if_found(lock.store.root()?.open(&copy.to_string()).and_then(|folder| folder.remove(&name)))?)
            };
            if let Err(error) = self.locked(copy, remove).await {
                debug!(%copy, %error, "cannot remove an abandoned upload");
            }
        }
    }
}

impl CopyLock {
    fn delete(&self) -> Result<(), StoreError> {
        let copy = self.id;
        let root = self.store.root()?;
        // The duplicate goes first, because without its copy it says that the objects are lost. But a copy that outlasted its
        // seal would accept writes, and then be deleted with them.
        if self.seal_may_need_duplicate(&*root) {
            layout::retire(&*root, copy, &copy.to_string())?;
        }
        self.remove_duplicate().inspect_err(|error| warn!(%copy, %error, "cannot remove the duplicate of an inventory"))?;
        layout::retire(&*root, copy, &incoming_name(copy))?;
        layout::retire(&*root, copy, &copy.to_string())?;
        self.store.account(|accounts| accounts.remove(copy));
        layout::remove_deleted(&*root, copy)?;
        Ok(root.sync()?)
    }
}

impl LockedCopy<'_> {
    /// Removes objects for good, as far as they exist.
    pub(crate) fn remove(&mut self, names: Vec<ObjectName>) -> io::Result<()> {
        self.commit(names.into_iter().map(Edit::Remove).collect())
    }

    /// Removes those of the objects that are still damaged. It keeps what is left of their files under another name, because an
    /// expert may still read it.
    pub(crate) fn give_up(&mut self, mut names: Vec<ObjectName>) -> io::Result<()> {
        names.retain(|name| self.is_damaged(name));
        for name in &names {
            if_found(self.folder.rename(&file_name(OBJECT, name), &file_name(LOST, name)))?;
        }
        self.remove(names)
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

    /// A failed sync of the directory can have lost the names of these files, so none of them may become an object.
    pub(super) fn discard_unfinished_files(&self) {
        for name in [UPLOAD, PART].into_iter().flat_map(|prefix| self.folder.names(prefix).unwrap_or_default()) {
            let _ = self.folder.remove(&name);
        }
    }

    /// Those of a former process. One of them can be a deleted object, whose rename is not synced. Its room is free only after that.
    pub(super) fn remove_temporary_files(&self) -> io::Result<()> {
        let names = self.folder.names(UPLOAD)?;
        for name in &names {
            self.folder.remove(name)?;
        }
        if names.is_empty() { Ok(()) } else { self.folder.sync() }
    }
}
