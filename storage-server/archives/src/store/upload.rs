//! Puts and deletes of objects.

use std::mem;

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
    integrity::{not_found, remove_damage_record},
};
use crate::{
    layout::{self, OBJECT, UPLOAD, file_name, if_found},
    object::{Checksum, ObjectReader, ObjectWriter, is_damage, stored_bytes},
};

/// An object on its way into a copy.
pub(crate) struct Upload {
    temporary: Temporary,
    writer: ObjectWriter,
    reservation: Reservation,
    fence: Generation,
}

/// The file of an upload. `Drop` cannot wait for the disk, so it leaves the file to [`ArchiveStore::sweep`].
struct Temporary {
    store: ArchiveStore,
    copy: CopyId,
    name: String,
    is_renamed: bool,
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
        fence: Generation,
        object: ObjectInfo,
        mut limits: Limits,
    ) -> Result<Upload, ArchiveRefusal> {
        if object.size > OBJECT_BYTES_MAX {
            let detail = format!("object {} has {} bytes (limit {OBJECT_BYTES_MAX})", object.name, object.size);
            return Err(Code::ObjectTooLarge.because(detail));
        }
        self.prepare_for(limits.quota).await?;
        self.in_copy(copy, move |store, folder| {
            if store.check_put(copy, &*folder, fence, &object)?.is_some_and(|replaced| replaced >= object.size) {
                // A repair or a retry adds nothing.
                limits.quota = Quota::Unlimited;
            }
            let reservation = Reservation::new(store, object.size, limits, folder.space()?)?;
            let temporary = store.temporary(copy, &*folder)?;
            let writer = ObjectWriter::open(&*folder, &temporary.name, Checksum::new(object))?;
            Ok(Upload { temporary, writer, reservation, fence })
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
            let Upload { mut temporary, reservation, fence, .. } = upload;
            let replaced = store.check_put(copy, &*folder, fence, &object)?;
            let name = file_name(OBJECT, &object.name);
            folder.rename(&temporary.name, &name)?;
            bursar_net::point!("archive.put.renamed");
            // The former file is gone, so a replacement cannot be undone.
            let synced = match replaced {
                Some(_) => folder.sync(),
                None => Ok(layout::sync_rename(&*folder, &temporary.name, &name)?),
            };
            temporary.is_renamed = true;
            store.count_change(copy, &*folder, &object.name, replaced, Some(object.size));
            drop(reservation);
            Ok(synced?)
        })
        .await
    }

    pub(crate) async fn delete_object(&self, copy: CopyId, fence: Generation, name: ObjectName) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |store, folder| {
            store.check_seal(copy, fence)?;
            let file = file_name(OBJECT, &name);
            let Some(bytes) = stored_bytes(&*folder, &file)? else {
                // A killed process may have left the removal unsynced.
                folder.sync()?;
                store.count_change(copy, &*folder, &name, None, None);
                return Err(not_found(&name).into());
            };
            let mut temporary = store.temporary(copy, &*folder)?;
            folder.rename_new(&file, &temporary.name)?;
            bursar_net::point!("archive.object.removed");
            layout::sync_rename(&*folder, &file, &temporary.name)?;
            store.count_change(copy, &*folder, &name, Some(bytes), None);
            temporary.is_renamed = folder.remove(&temporary.name).is_ok();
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

    fn temporary(&self, copy: CopyId, folder: &dyn Folder) -> Result<Temporary, StoreError> {
        let number = self.account(|accounts| {
            accounts.last_upload += 1;
            accounts.last_upload
        });
        let name = format!("{UPLOAD}{number}");
        // A former process may have left this name.
        if_found(folder.remove(&name))?;
        Ok(Temporary { store: self.clone(), copy, name, is_renamed: false })
    }

    fn check_seal(&self, copy: CopyId, fence: Generation) -> Result<(), ArchiveRefusal> {
        if self.account(|accounts| accounts.seal(copy)) >= Some(fence) {
            return Err(Code::ArchiveMoving.because(format!("a move has sealed archive {} against writes", copy.guid)));
        }
        Ok(())
    }

    /// Returns the size of the file that the object replaces.
    fn check_put(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        fence: Generation,
        object: &ObjectInfo,
    ) -> Result<Option<u64>, StoreError> {
        self.check_seal(copy, fence)?;
        let is_full = self.account(|accounts| accounts.get(copy).is_some_and(|account| account.size.objects >= OBJECTS_MAX));
        match if_found(ObjectReader::open(folder, &object.name)) {
            Ok(Some(stored)) if stored.info == *object => Ok(Some(object.size)),
            Ok(Some(stored)) => {
                Err(Code::ObjectExists.because(format!("object {} exists with hash {}", object.name, stored.info.hash)).into())
            }
            Ok(None) if is_full => Err(Code::TooManyObjects.because(format!("the archive has {OBJECTS_MAX} objects")).into()),
            Ok(None) => Ok(None),
            Err(error) if is_damage(&error) => Ok(stored_bytes(folder, &file_name(OBJECT, &object.name))?),
            Err(error) => Err(error.into()),
        }
    }

    /// `before` and `after` are the sizes of the object, or `None` if it is absent.
    fn count_change(&self, copy: CopyId, folder: &dyn Folder, name: &ObjectName, before: Option<u64>, after: Option<u64>) {
        let mut was_damaged = false;
        self.account(|accounts| {
            accounts.change(copy, |account| {
                // Saturating, because damage can change the size of a file. The next scrub corrects the sum.
                let Size { bytes, objects } = account.size;
                account.size = Size {
                    bytes: bytes.saturating_sub(before.unwrap_or(0)) + after.unwrap_or(0),
                    objects: objects.saturating_sub(before.is_some().into()) + u64::from(after.is_some()),
                };
                account.replacements += u64::from(before.is_some());
                was_damaged = account.damaged.remove(name);
            });
        });
        if was_damaged {
            remove_damage_record(folder, name);
        }
    }
}
