//! Puts and deletes of objects.

use std::{io, mem};

use bursar_domain::{
    archive::{CopyId, Generation, Size},
    store_point::Quota,
};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, OBJECT_BYTES_MAX, OBJECTS_MAX, ObjectInfo, ObjectName};
use bytes::Bytes;
use tracing::debug;

use super::{
    ArchiveStore, Limits, Reservation, StoreError,
    indexes::Key,
    integrity::{not_found, remove_damage_record},
    inventories::Durability,
    is_full,
};
use crate::{
    inventory::{Change, Entry},
    layout::{self, OBJECT, UPLOAD, file_name, if_found},
    object::{Checksum, ObjectReader, ObjectWriter, is_damage, read_entry},
    repository::Stored,
};

/// Who puts an object.
#[derive(Clone, Copy)]
pub(crate) enum Author {
    Device {
        fence: Generation,
    },
    /// It restores what the inventory already has, so a seal does not stop it.
    Repair,
}

/// An object on its way into a copy.
pub(crate) struct Upload {
    temporary: Temporary,
    writer: ObjectWriter,
    reservation: Reservation,
    author: Author,
}

/// The file of an upload. `Drop` cannot wait for the disk, so it leaves the file to [`ArchiveStore::sweep`].
pub(super) struct Temporary {
    store: ArchiveStore,
    copy: CopyId,
    pub(super) name: String,
    is_renamed: bool,
}

impl Temporary {
    /// Blocks. If it fails, the file is left to the sweep.
    pub(super) fn remove(mut self, folder: &dyn Folder) {
        self.is_renamed = if_found(folder.remove(&self.name)).is_ok();
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if !self.is_renamed {
            self.store.account(|accounts| accounts.abandoned.push((self.copy, mem::take(&mut self.name))));
        }
    }
}

impl ArchiveStore {
    pub(crate) async fn begin_upload(
        &self,
        copy: CopyId,
        author: Author,
        object: ObjectInfo,
        mut limits: Limits,
    ) -> Result<Upload, ArchiveRefusal> {
        if object.size > OBJECT_BYTES_MAX {
            let detail = format!("object {} has {} bytes (limit {OBJECT_BYTES_MAX})", object.name, object.size);
            return Err(Code::ObjectTooLarge.because(detail));
        }
        self.prepare_for(limits.quota).await?;
        self.in_copy(copy, move |store, folder| {
            if store.check_put(copy, &*folder, author, &object)?.is_some_and(|replaced| replaced.size >= object.size) {
                // A repair or a retry adds nothing.
                limits.quota = Quota::Unlimited;
            }
            let reservation = store.reserve(object.size, limits, &*folder)?;
            let temporary = store.temporary(copy, &*folder)?;
            let writer = ObjectWriter::open(&*folder, &temporary.name, Checksum::new(object))?;
            Ok(Upload { temporary, writer, reservation, author })
        })
        .await
    }

    pub(crate) async fn write(&self, mut upload: Upload, data: Vec<Bytes>) -> Result<Upload, ArchiveRefusal> {
        self.run(move |_| {
            for bytes in data {
                upload.writer.write(&bytes)?;
                upload.reservation.count_written(bytes.len() as u64);
            }
            Ok(upload)
        })
        .await
    }

    pub(crate) async fn commit(&self, upload: Upload) -> Result<(), ArchiveRefusal> {
        let (copy, object) = (upload.temporary.copy, upload.writer.checksum.info.clone());
        if !upload.writer.checksum.matches() {
            let detail = format!("the contents of object {} do not have the hash {}", object.name, object.hash);
            return Err(Code::HashMismatch.because(detail));
        }
        let upload = self.run(|_| Ok(upload.writer.file.sync().map(|()| upload)?)).await?;
        bursar_net::point!("archive.put.synced");
        self.in_copy(copy, move |store, folder| {
            store.install(&*folder, upload.temporary, upload.reservation, upload.author, &object)
        })
        .await
    }

    /// Reserves room for the object of a device. A refusal raises the alert of the store point.
    pub(super) fn reserve(&self, bytes: u64, limits: Limits, folder: &dyn Folder) -> Result<Reservation, StoreError> {
        let reservation = Reservation::new(self, bytes, limits, folder.space()?);
        if limits.quota != Quota::Unlimited {
            let is_refused = reservation.as_ref().is_err_and(|refusal| refusal.code == Code::QuotaReached);
            self.account(|accounts| accounts.refused_bytes = is_refused.then(|| bytes.saturating_add(limits.reserve_of_quota())));
        }
        Ok(reservation?)
    }

    /// Durably gives a complete and synced file the name of its object. It blocks, and needs the lock of the copy.
    pub(super) fn install(
        &self,
        folder: &dyn Folder,
        mut temporary: Temporary,
        reservation: Reservation,
        author: Author,
        object: &ObjectInfo,
    ) -> Result<(), StoreError> {
        let copy = temporary.copy;
        let replaced = self.check_put(copy, folder, author, object)?;
        let name = file_name(OBJECT, &object.name);
        folder.rename(&temporary.name, &name)?;
        bursar_net::point!("archive.put.renamed");
        // The former file is gone, so a replacement is not undone, unless that file is known to be damaged.
        let synced = match (author, replaced) {
            (Author::Device { .. }, Some(_)) => folder.sync(),
            _ => Ok(layout::sync_rename(folder, &temporary.name, &name)?),
        };
        temporary.is_renamed = true;
        let put = Change::Put(object.name.clone(), Entry::from(object));
        let recorded = match (author, replaced) {
            (Author::Repair, _) => Ok(()),
            // The former entry can have another hash.
            (Author::Device { .. }, Some(_)) => self.record(copy, folder, put, Durability::Immediate),
            // The object is stored, and the next audit adds it if this fails.
            (Author::Device { .. }, None) => self.record(copy, folder, put, Durability::Eventual).or(Ok(())),
        };
        self.count(copy, folder, &object.name, replaced, Some(Entry::from(object)));
        self.audit_if_due(copy, folder);
        drop(reservation);
        Ok(synced.and(recorded)?)
    }

    pub(crate) async fn delete_object(&self, copy: CopyId, fence: Generation, name: ObjectName) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |store, folder| {
            store.check_seal(copy, fence)?;
            let found = read_entry(&*folder, &name)?;
            let entry = match found {
                Some(found) => store.entry_of_damaged(copy, &name).unwrap_or(found),
                None => {
                    // A killed process may have left the removal unsynced.
                    folder.sync()?;
                    // With the deletion of a vanished object, its owner accepts the loss.
                    store.vanished(copy, &*folder, &name)?.ok_or_else(|| not_found(&name))?
                }
            };
            // The record comes first, so that a crash does not turn the deletion into damage. Full disks take it afterwards.
            match store.record(copy, &*folder, Change::Delete(name.clone()), Durability::Immediate) {
                Err(error) if is_full(&error) => store.account(|accounts| {
                    accounts.change(copy, |account| _ = account.unrecorded_deletions.insert(name.clone()));
                }),
                recorded => recorded?,
            }
            if found.is_some() {
                let (file, temporary) = (file_name(OBJECT, &name), store.temporary(copy, &*folder)?);
                folder.rename_new(&file, &temporary.name)?;
                bursar_net::point!("archive.object.removed");
                layout::sync_rename(&*folder, &file, &temporary.name)?;
                temporary.remove(&*folder);
            }
            store.count(copy, &*folder, &name, Some(entry), None);
            store.audit_if_due(copy, &*folder);
            Ok(())
        })
        .await
    }

    /// Removes the files of abandoned uploads. One that cannot be removed stays until the next start.
    pub(crate) async fn sweep(&self) {
        while let Some((copy, name)) = self.account(|accounts| accounts.abandoned.pop()) {
            let remove = move |store: &Self| Ok(if_found(store.root()?.open(&copy.to_string()).and_then(|f| f.remove(&name)))?);
            if let Err(error) = self.locked(copy, remove).await {
                debug!(%copy, %error, "cannot remove an abandoned upload");
            }
        }
    }

    pub(super) fn temporary(&self, copy: CopyId, folder: &dyn Folder) -> io::Result<Temporary> {
        let number = self.account(|accounts| {
            accounts.last_upload += 1;
            accounts.last_upload
        });
        let name = format!("{UPLOAD}{number}");
        // A former process may have left this name.
        if_found(folder.remove(&name))?;
        Ok(Temporary { store: self.clone(), copy, name, is_renamed: false })
    }

    pub(crate) fn check_seal(&self, copy: CopyId, fence: Generation) -> Result<(), ArchiveRefusal> {
        if self.account(|accounts| accounts.seal(copy)) >= Some(fence) {
            return Err(Code::ArchiveMoving.because(format!("a move has sealed archive {} against writes", copy.guid)));
        }
        Ok(())
    }

    /// Returns the entry of the object that is replaced.
    fn check_put(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        author: Author,
        object: &ObjectInfo,
    ) -> Result<Option<Entry>, StoreError> {
        match author {
            Author::Device { fence } => self.check_seal(copy, fence)?,
            Author::Repair if self.may_repair(copy, folder, object)? => return Ok(Some(Entry::from(object))),
            Author::Repair => return Err(Code::ObjectExists.because(format!("object {} needs no repair", object.name)).into()),
        }
        let damaged = self.entry_of_damaged(copy, &object.name);
        let is_at_limit = self.account(|accounts| accounts.get(copy).is_some_and(|account| account.size.objects >= OBJECTS_MAX));
        match if_found(ObjectReader::open(folder, &object.name)) {
            Ok(Some(stored)) if self.check_is_another_object(copy, folder, &stored.info)? => {
                Ok(self.entry_of_damaged(copy, &object.name))
            }
            Ok(Some(stored)) if stored.info == *object => Ok(Some(Entry::from(object))),
            Ok(Some(stored)) => {
                Err(Code::ObjectExists.because(format!("object {} exists with hash {}", object.name, stored.info.hash)).into())
            }
            Ok(None) if is_at_limit && damaged.is_none() => {
                Err(Code::TooManyObjects.because(format!("the archive has {OBJECTS_MAX} objects")).into())
            }
            Ok(None) => Ok(damaged),
            Err(error) if is_damage(&error) => Ok(damaged.or(read_entry(folder, &object.name)?)),
            Err(error) => Err(error.into()),
        }
    }

    /// `before` and `after` are `None` if the object is absent.
    pub(super) fn count(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        name: &ObjectName,
        before: Option<Entry>,
        after: Option<Entry>,
    ) {
        let mut was_damaged = false;
        let [old_key, new_key] = [before, after].map(|entry| entry.map(|entry| Key::new(name, entry)));
        self.account(|accounts| {
            accounts.indexes.replace(copy, old_key, new_key);
            accounts.catalogues.set(copy, name, after.map(|entry| entry.size));
            accounts.change(copy, |account| {
                // Saturating, because damage can change the size of a file. The next audit corrects the sum.
                let Size { bytes, objects } = account.size;
                account.size = Size {
                    bytes: bytes.saturating_sub(before.map_or(0, |entry| entry.size)) + after.map_or(0, |entry| entry.size),
                    objects: objects.saturating_sub(before.is_some().into()) + u64::from(after.is_some()),
                };
                account.replacements += u64::from(before.is_some());
                if after.is_some() {
                    account.unrecorded_deletions.remove(name);
                }
                was_damaged = account.forget_damage(name);
            });
        });
        if was_damaged {
            remove_damage_record(folder, name);
        }
        // The mirror may never have got an object that was damaged.
        if (before != after || was_damaged) && Stored::may_be_lasting(name) {
            self.note_change(copy);
        }
    }
}
