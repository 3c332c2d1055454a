//! Puts and deletes of objects.

use std::io;

use bursar_domain::{
    archive::{CopyId, Generation},
    store_point::Quota,
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, OBJECT_BYTES_MAX, ObjectInfo, ObjectName};
use bytes::Bytes;

use super::{
    ArchiveStore, Limits, LockedCopy, Reservation, StoreError,
    collector::Temporary,
    commit::{Edit, NewFile},
    integrity::not_found,
};
use crate::{
    layout::if_found,
    object::{Checksum, ObjectReader, ObjectWriter, is_damage},
    state::{Entry, Stored},
};

/// Who puts an object.
#[derive(Clone, Copy)]
pub(crate) enum Author {
    Device {
        fence: Generation,
    },
    /// Like `Device`, but the archive can have any number of objects, because they are in the fleet already.
    Merge {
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

/// A complete and synced file that may become an object, while the lock of its copy is held.
pub(crate) struct AcceptedUpload {
    temporary: Temporary,
    reservation: Reservation,
    edit: Edit,
    /// See [`Edit::Advance`].
    advances: bool,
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
        self.in_copy(copy, move |copy| {
            copy.check_put(author, &object)?;
            if copy.state.get(&object.name).is_some_and(|replaced| replaced.size >= object.size) {
                // A repair or a retry adds nothing.
                limits.quota = Quota::Unlimited;
            }
            let reservation = copy.reserve(object.size, limits)?;
            let temporary = copy.temporary()?;
            let writer = ObjectWriter::open(&*copy.folder, &temporary.name, Checksum::new(object))?;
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
        self.in_copy(copy, move |copy| copy.install(upload.temporary, upload.reservation, upload.author, object)).await
    }

    pub(crate) async fn delete_object(&self, copy: CopyId, fence: Generation, name: ObjectName) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |copy| {
            copy.check_seal(fence)?;
            if copy.state.get(&name).is_none() && copy.stored_bytes(&name)?.is_none() {
                copy.record_deletion(&name)?;
                copy.make_durable()?;
                return Err(not_found(&name).into());
            }
            // With the deletion of a vanished object, its owner accepts the loss.
            Ok(copy.delete_object(name)?)
        })
        .await
    }

    pub(crate) fn check_seal(&self, copy: CopyId, fence: Generation) -> Result<(), ArchiveRefusal> {
        if self.account(|accounts| accounts.seal(copy)) >= Some(fence) {
            return Err(
                Code::ArchiveMoving.because(format!("a move or a failback has sealed archive {} against writes", copy.guid))
            );
        }
        Ok(())
    }
}

impl LockedCopy<'_> {
    pub(crate) fn check_seal(&self, fence: Generation) -> Result<(), ArchiveRefusal> {
        self.store.check_seal(self.id, fence)
    }

    /// Reserves room for the object of a device. A refusal raises the alert of the store point.
    pub(super) fn reserve(&self, bytes: u64, limits: Limits) -> Result<Reservation, StoreError> {
        let reservation = Reservation::new(self.store, bytes, limits, self.folder.space()?);
        if limits.quota != Quota::Unlimited {
            let is_refused = reservation.as_ref().is_err_and(|refusal| refusal.code == Code::QuotaReached);
            let refused_bytes = is_refused.then(|| bytes.saturating_add(limits.reserve_of_quota()));
            self.store.account(|accounts| accounts.refused_bytes = refused_bytes);
        }
        Ok(reservation?)
    }

    /// Durably turns a complete and synced file into its object.
    pub(super) fn install(
        &mut self,
        temporary: Temporary,
        reservation: Reservation,
        author: Author,
        object: ObjectInfo,
    ) -> Result<(), StoreError> {
        let upload = self.accept(temporary, reservation, author, object)?;
        Ok(self.install_all(vec![upload])?)
    }

    pub(super) fn accept(
        &mut self,
        temporary: Temporary,
        reservation: Reservation,
        author: Author,
        object: ObjectInfo,
    ) -> Result<AcceptedUpload, StoreError> {
        self.check_put(author, &object)?;
        let advances = if self.state.has_object_journal() {
            !matches!(author, Author::Repair)
        } else {
            Stored::parse(&object.name).is_some_and(|file| !file.is_lock()) && self.state.get(&object.name).is_none()
        };
        let new = NewFile { file: temporary.name.clone(), object, periods: None };
        let edit = match author {
            Author::Device { .. } | Author::Merge { .. } => Edit::Put(new),
            Author::Repair => Edit::Repair(new),
        };
        Ok(AcceptedUpload { temporary, reservation, edit, advances })
    }

    /// The uploads share their syncs. Their names must differ.
    pub(crate) fn install_all(&mut self, uploads: Vec<AcceptedUpload>) -> io::Result<()> {
        let advances = uploads.iter().any(|upload| upload.advances);
        let mut edits = Vec::new();
        let mut temporaries = Vec::new();
        let mut reserved_until_counted = Vec::new();
        for AcceptedUpload { temporary, reservation, edit, .. } in uploads {
            edits.push(edit);
            temporaries.push(temporary);
            reserved_until_counted.push(reservation);
        }
        edits.extend(advances.then_some(Edit::Advance));
        self.commit(edits)?;
        temporaries.into_iter().for_each(Temporary::forget);
        Ok(())
    }

    fn check_put(&mut self, author: Author, object: &ObjectInfo) -> Result<(), StoreError> {
        let name = &object.name;
        match author {
            Author::Device { fence } | Author::Merge { fence } => self.check_seal(fence)?,
            Author::Repair if self.may_repair(object)? => return Ok(()),
            Author::Repair => return Err(Code::ObjectExists.because(format!("object {name} needs no repair")).into()),
        }
        match if_found(ObjectReader::open(&*self.folder, name)) {
            Ok(Some(ObjectReader { info: stored, .. })) => {
                self.compare(name, Some(Entry::from(&stored)))?;
                let is_outdated = self.is_another_object(&stored) || self.is_deleted(&stored);
                if stored != *object && !is_outdated {
                    return Err(Code::ObjectExists.because(format!("object {name} exists with hash {}", stored.hash)).into());
                }
            }
            Err(error) if !is_damage(&error) => return Err(error.into()),
            Ok(None) | Err(_) => {}
        }
        // A mirror can have more objects, and a restore from it needs a lock. Those have their own limit.
        let is_lock = self.state.has_restic_journal() && Stored::parse(name).is_some_and(Stored::is_lock);
        let objects = self.state.size().objects;
        let is_limited = matches!(author, Author::Device { .. }) && !is_lock;
        if self.state.get(name).is_none() && objects >= self.state.objects_max() && is_limited {
            return Err(Code::TooManyObjects.because(format!("the archive has {objects} objects")).into());
        }
        Ok(())
    }
}
