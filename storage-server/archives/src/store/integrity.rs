//! Reads objects, and records the damage that this finds.

use std::{collections::BTreeSet, io};

use bursar_domain::archive::{CopyId, Damage, Size};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectInfo, ObjectName};
use bytes::Bytes;
use tracing::warn;

use super::{Account, ArchiveStore, StoreError, measure};
use crate::{
    CHUNK_BYTES,
    layout::{DAMAGED, OBJECT, file_name, if_found, object_names},
    object::{ObjectReader, is_damage, stored_bytes},
    pacer::{BLOCK_BYTES, Pacer},
};

/// How often a damaged object is read while other objects are replaced, before the damage is recorded all the same.
const ATTEMPTS_MAX: u32 = 3;

pub(super) fn not_found(name: &ObjectName) -> ArchiveRefusal {
    Code::ObjectNotFound.because(format!("object {name} not found"))
}

fn or_missing(damage: Result<Option<Damage>, ArchiveRefusal>) -> Result<Option<Damage>, ArchiveRefusal> {
    damage.or_else(|refusal| if refusal.code == Code::ArchiveNotHere { Ok(Some(Damage::Missing)) } else { Err(refusal) })
}

/// If this fails, the damage is reported again after a restart, until the next scrub.
pub(super) fn remove_damage_record(folder: &dyn Folder, name: &ObjectName) {
    let _ = folder.remove(&file_name(DAMAGED, name)).and_then(|()| folder.sync());
}

impl ArchiveStore {
    /// The known damage of a copy. It reads no objects.
    pub async fn damage(&self, copy: CopyId) -> Result<Option<Damage>, ArchiveRefusal> {
        let known = move |store: &Self, _| Ok(store.account(|accounts| accounts.get(copy).and_then(Account::damage)));
        or_missing(self.in_copy(copy, known).await)
    }

    /// Checks all objects of a copy against their hashes.
    pub async fn scrub(&self, copy: CopyId, bytes_per_second: Option<u64>) -> Result<Option<Damage>, ArchiveRefusal> {
        or_missing(self.scrub_objects(copy, Pacer::new(bytes_per_second)).await)
    }

    async fn scrub_objects(&self, copy: CopyId, mut pacer: Pacer) -> Result<Option<Damage>, ArchiveRefusal> {
        self.sweep().await;
        let names = self.in_copy(copy, |_, folder| Ok(object_names(&*folder, OBJECT)?)).await?;
        let mut names: BTreeSet<ObjectName> = names.into_iter().collect();
        // The record of an object that is gone must be removed, too.
        self.account(|accounts| names.extend(accounts.get(copy).into_iter().flat_map(|account| account.damaged.iter().cloned())));
        let mut intact = Size::default();
        for name in names {
            match self.verify_at(copy, &name, &mut pacer).await {
                Ok(object) => intact = Size { bytes: intact.bytes + object.size, objects: intact.objects + 1 },
                Err(refusal) if matches!(refusal.code, Code::ObjectDamaged | Code::ObjectNotFound) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        self.in_copy(copy, move |store, folder| {
            if store.account(|accounts| accounts.get(copy).map(|account| account.size)) != Some(intact) {
                let size = measure(&*folder, OBJECT)?;
                store.account(|accounts| accounts.change(copy, |account| account.size = size));
            }
            Ok(store.account(|accounts| accounts.get(copy).and_then(Account::damage)))
        })
        .await
    }

    pub(crate) async fn verify(&self, copy: CopyId, name: &ObjectName) -> Result<ObjectInfo, ArchiveRefusal> {
        self.verify_at(copy, name, &mut Pacer::new(None)).await
    }

    pub(crate) async fn open_object(&self, copy: CopyId, name: &ObjectName) -> Result<ObjectReader, ArchiveRefusal> {
        match self.try_open(copy, name).await?.0 {
            Ok(reader) => Ok(reader),
            Err(error) => Err(self.diagnose(copy, name, error).await),
        }
    }

    pub(crate) async fn read(&self, copy: CopyId, reader: ObjectReader) -> Result<(ObjectReader, Bytes), ArchiveRefusal> {
        match self.try_read(reader, CHUNK_BYTES).await? {
            (reader, Ok(bytes)) => Ok((reader, bytes)),
            (reader, Err(error)) => Err(self.diagnose(copy, &reader.info.name, error).await),
        }
    }

    /// Explains a failed read. Damage is verified, because the object may have been repaired since its file was opened.
    pub(crate) async fn diagnose(&self, copy: CopyId, name: &ObjectName, error: io::Error) -> ArchiveRefusal {
        if error.kind() == io::ErrorKind::NotFound {
            return not_found(name);
        }
        if is_damage(&error)
            && let Err(refusal) = self.verify(copy, name).await
        {
            return refusal;
        }
        StoreError::Disk(error).into()
    }

    pub(crate) async fn try_read(
        &self,
        mut reader: ObjectReader,
        bytes_max: usize,
    ) -> Result<(ObjectReader, io::Result<Bytes>), ArchiveRefusal> {
        self.run(move |_| {
            let bytes = reader.read(bytes_max);
            Ok((reader, bytes))
        })
        .await
    }

    /// Reads the rest of a file for its hash.
    pub(crate) async fn read_to_end(
        &self,
        mut reader: ObjectReader,
        pacer: &mut Pacer,
    ) -> Result<io::Result<ObjectReader>, ArchiveRefusal> {
        loop {
            let read;
            (reader, read) = self.try_read(reader, pacer.chunk_bytes().min(CHUNK_BYTES)).await?;
            match read {
                Ok(bytes) => pacer.pace(bytes.len().max(BLOCK_BYTES)).await,
                Err(error) => return Ok(Err(error)),
            }
            if reader.remaining() == 0 {
                return Ok(Ok(reader));
            }
        }
    }

    /// Also returns [`Account::replacements`].
    async fn try_open(&self, copy: CopyId, name: &ObjectName) -> Result<(io::Result<ObjectReader>, u64), ArchiveRefusal> {
        let name = name.clone();
        self.in_copy(copy, move |store, folder| Ok((ObjectReader::open(&*folder, &name), store.replacements(copy)))).await
    }

    fn replacements(&self, copy: CopyId) -> u64 {
        self.account(|accounts| accounts.get(copy).map_or(0, |account| account.replacements))
    }

    async fn verify_at(&self, copy: CopyId, name: &ObjectName, pacer: &mut Pacer) -> Result<ObjectInfo, ArchiveRefusal> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            let (opened, replacements) = self.try_open(copy, name).await?;
            let read = match opened {
                Ok(reader) => self.read_to_end(reader, pacer).await?.map(|reader| reader.info),
                Err(error) => Err(error),
            };
            match if_found(read) {
                Ok(found) => {
                    self.clear_damage(copy, name).await?;
                    return found.ok_or_else(|| not_found(name));
                }
                Err(error) if !is_damage(&error) => return Err(StoreError::Disk(error).into()),
                Err(error) => {
                    if self.record_damage(copy, name, (attempt < ATTEMPTS_MAX).then_some(replacements)).await? {
                        warn!(%copy, object = %name, %error, "object is damaged");
                        return Err(Code::ObjectDamaged.because(format!("object {name} is damaged: {error}")));
                    }
                }
            }
        }
    }

    /// Returns `false` if the object is gone, or if there were more than `replacements`.
    async fn record_damage(&self, copy: CopyId, name: &ObjectName, replacements: Option<u64>) -> Result<bool, ArchiveRefusal> {
        let name = name.clone();
        self.in_copy(copy, move |store, folder| {
            let is_outdated = replacements.is_some_and(|count| count != store.replacements(copy));
            if is_outdated || stored_bytes(&*folder, &file_name(OBJECT, &name))?.is_none() {
                return Ok(false);
            }
            // The file only preserves the record over a restart, and a damaged disk may refuse it.
            let _ = folder.append_file(&file_name(DAMAGED, &name)).and_then(|_| folder.sync());
            store.account(|accounts| accounts.change(copy, |account| account.damaged.extend([name])));
            Ok(true)
        })
        .await
    }

    async fn clear_damage(&self, copy: CopyId, name: &ObjectName) -> Result<(), ArchiveRefusal> {
        if !self.account(|accounts| accounts.get(copy).is_some_and(|account| account.damaged.contains(name))) {
            return Ok(());
        }
        let name = name.clone();
        self.in_copy(copy, move |store, folder| {
            remove_damage_record(&*folder, &name);
            store.account(|accounts| accounts.change(copy, |account| _ = account.damaged.remove(&name)));
            Ok(())
        })
        .await
    }
}
