//! Reads objects, and records the damage that this finds.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use bursar_domain::archive::{CopyId, Damage};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectInfo, ObjectName};
use bytes::Bytes;
use tracing::warn;

use super::{Account, ArchiveStore, LockedCopy, StoreError};
use crate::{
    CHUNK_BYTES,
    layout::{DAMAGED, file_name, if_found, sync_copy},
    object::{FILE_MISSING, ObjectReader, damage, is_damage, open_if_unchanged},
    pacer::{BLOCK_BYTES, Pacer},
    state::{Entry, Stored},
};

/// How often a damaged object is read while other objects are replaced, before the damage is recorded all the same.
const ATTEMPTS_MAX: u32 = 3;

pub(super) fn not_found(name: &ObjectName) -> ArchiveRefusal {
    Code::ObjectNotFound.because(format!("object {name} not found"))
}

pub(super) fn or_missing(damage: Result<Option<Damage>, ArchiveRefusal>) -> Result<Option<Damage>, ArchiveRefusal> {
    damage.or_else(|refusal| if refusal.code == Code::ArchiveNotHere { Ok(Some(Damage::Missing)) } else { Err(refusal) })
}

/// The file only preserves the record over a restart, and a damaged disk may refuse it.
pub(super) fn write_damage_record(folder: &dyn Folder, name: &ObjectName) {
    let _ = folder.append_file(&file_name(DAMAGED, name)).and_then(|_| sync_copy(folder));
}

/// If this fails, the damage is reported again after a restart, until the next scrub.
pub(super) fn remove_damage_record(folder: &dyn Folder, name: &ObjectName) {
    let _ = folder.remove(&file_name(DAMAGED, name)).and_then(|()| sync_copy(folder));
}

impl ArchiveStore {
    /// Compares the files of a copy with its inventory, and returns all known damage. It reads the contents of no object.
    pub async fn damage(&self, copy: CopyId) -> Result<Option<Damage>, ArchiveRefusal> {
        or_missing(self.look_for_damage(copy).await)
    }

    pub(crate) async fn look_for_damage(&self, copy: CopyId) -> Result<Option<Damage>, ArchiveRefusal> {
        self.compare_files(copy).await?;
        Ok(self.damage_of(copy))
    }

    fn damage_of(&self, copy: CopyId) -> Option<Damage> {
        self.account(|accounts| accounts.get(copy).and_then(Account::damage))
    }

    /// The damage that has been found so far. It does not access the disk.
    pub fn known_damage(&self) -> BTreeMap<CopyId, Damage> {
        self.account(|accounts| accounts.damage())
    }

    /// Like [`known_damage`](Self::known_damage), for one copy.
    pub fn has_damage(&self, copy: CopyId) -> bool {
        self.account(|accounts| accounts.has_damage(copy))
    }

    pub(crate) fn damaged_names(&self, copy: CopyId) -> BTreeSet<ObjectName> {
        self.account(|accounts| accounts.get(copy).map(|account| account.damaged.clone()).unwrap_or_default())
    }

    /// Checks these objects, as far as the device has not deleted them. Fails if the copy has any damage. Without names, it audits
    /// the copy.
    pub(crate) async fn read_back(&self, copy: CopyId, names: Vec<ObjectName>) -> Result<(), ArchiveRefusal> {
        let is_audit = names.is_empty();
        let current_names = |copy: &mut LockedCopy<'_>| {
            // Otherwise each page with an expired object would list all directories of a large copy.
            let is_needed = |name: &ObjectName| !copy.state.has_journal() || copy.state.get(name).is_some();
            Ok(Vec::from_iter(names.into_iter().map(|name| copy.current_name(name)).filter(is_needed)))
        };
        let names = self.in_copy(copy, current_names).await?;
        if self.damage_of(copy).is_none() && (is_audit || !self.verify_all(copy, names).await?) {
            self.look_for_damage(copy).await?;
        }
        if let Some(Damage::Objects { count, first }) = self.damage_of(copy) {
            return Err(
                Code::ObjectDamaged.because(format!("copy {copy} has damaged objects, among them {first} ({count} in all)"))
            );
        }
        // A killed process may have left a repair unsynced.
        self.in_copy(copy, |copy| Ok(copy.make_durable()?)).await
    }

    /// Records the damaged objects, and returns whether all have a file.
    async fn verify_all(&self, copy: CopyId, names: Vec<ObjectName>) -> Result<bool, ArchiveRefusal> {
        let mut are_present = true;
        for name in names {
            are_present &= self.check(copy, &name, &mut Pacer::new(None)).await?;
        }
        Ok(are_present)
    }

    /// Verifies an object, and records or repairs its damage. Returns whether it has a file.
    pub(super) async fn check(&self, copy: CopyId, name: &ObjectName, pacer: &mut Pacer) -> Result<bool, ArchiveRefusal> {
        match self.verify_at(copy, name, pacer).await {
            Ok(_) => {}
            Err(refusal) if refusal.code == Code::ObjectNotFound => return Ok(false),
            Err(refusal) if refusal.code == Code::ObjectDamaged => _ = self.try_local_repair(copy, name).await,
            Err(refusal) => return Err(refusal),
        }
        Ok(true)
    }

    pub(crate) async fn verify(&self, copy: CopyId, name: &ObjectName) -> Result<ObjectInfo, ArchiveRefusal> {
        let refusal = match self.verify_at(copy, name, &mut Pacer::new(None)).await {
            Ok(object) => return Ok(object),
            Err(refusal) if refusal.code == Code::ObjectNotFound => self.explain_absence(copy, name).await,
            Err(refusal) => refusal,
        };
        if refusal.code == Code::ObjectDamaged { self.try_local_repair(copy, name).await.ok_or(refusal) } else { Err(refusal) }
    }

    /// Verifies objects, and returns those that stay damaged.
    pub(crate) async fn find_damaged(
        &self,
        copy: CopyId,
        names: BTreeSet<ObjectName>,
    ) -> Result<Vec<ObjectName>, ArchiveRefusal> {
        let mut damaged = Vec::new();
        for name in names {
            match self.verify(copy, &name).await {
                Err(refusal) if refusal.code == Code::ObjectDamaged => damaged.push(name),
                Err(refusal) if refusal.code != Code::ObjectNotFound => return Err(refusal),
                _ => {}
            }
        }
        Ok(damaged)
    }

    pub(crate) fn is_damaged(&self, copy: CopyId, name: &ObjectName) -> bool {
        self.account(|accounts| accounts.get(copy).is_some_and(|account| account.damaged.contains(name)))
    }

    async fn explain_absence(&self, copy: CopyId, name: &ObjectName) -> ArchiveRefusal {
        let absent = name.clone();
        match self.in_copy(copy, move |copy| Ok(copy.examine(&absent).map(|_| copy.is_damaged(&absent))?)).await {
            Ok(true) => Code::ObjectDamaged.because(format!("object {name} is damaged: {FILE_MISSING}")),
            Ok(false) => not_found(name),
            Err(refusal) => refusal,
        }
    }

    pub(crate) async fn open_object(&self, copy: CopyId, name: &ObjectName) -> Result<ObjectReader, ArchiveRefusal> {
        let refusal = match self.try_open(copy, name, ObjectReader::open).await?.0 {
            Ok(reader) => return Ok(reader),
            Err(error) => self.diagnose(copy, name, error).await,
        };
        // The diagnosis can have repaired the header.
        match self.try_open(copy, name, ObjectReader::open).await?.0 {
            Ok(reader) => Ok(reader),
            Err(_) => self.open_behind_header(copy, name).await?.ok_or(refusal),
        }
    }

    pub(crate) async fn read(
        &self,
        copy: CopyId,
        reader: ObjectReader,
        bytes_max: usize,
    ) -> Result<(ObjectReader, Bytes), ArchiveRefusal> {
        match self.try_read(reader, bytes_max).await? {
            (reader, Ok(bytes)) => Ok((reader, bytes)),
            (reader, Err(error)) => Err(self.diagnose(copy, &reader.info.name, error).await),
        }
    }

    /// Explains a failed read. Damage is verified, because the object may have been repaired since its file was opened.
    pub(crate) async fn diagnose(&self, copy: CopyId, name: &ObjectName, error: io::Error) -> ArchiveRefusal {
        if error.kind() == io::ErrorKind::NotFound {
            return self.explain_absence(copy, name).await;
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
        self.run(move |store| {
            let bytes = reader.read(bytes_max.min(store.batching().bytes));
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
    pub(super) async fn try_open(
        &self,
        copy: CopyId,
        name: &ObjectName,
        open: fn(&dyn Folder, &ObjectName) -> io::Result<ObjectReader>,
    ) -> Result<(io::Result<ObjectReader>, u64), ArchiveRefusal> {
        let wanted = name.clone();
        let look_up = move |copy: &mut LockedCopy<'_>| Ok((copy.intact_object(wanted), copy.replacements()));
        let open_intact = move |folder: &dyn Folder, (object, replacements): (Option<ObjectInfo>, u64)| {
            Some((Ok(open_if_unchanged(folder, &object?, open)?), replacements))
        };
        if let Some(opened) = self.in_copy_then(copy, look_up, open_intact).await? {
            return Ok(opened);
        }
        // Only the holder of the lock can tell damage from a change.
        let name = name.clone();
        self.in_copy(copy, move |copy| Ok((copy.open_checked(&name, open)?, copy.replacements()))).await
    }

    async fn verify_at(&self, copy: CopyId, name: &ObjectName, pacer: &mut Pacer) -> Result<ObjectInfo, ArchiveRefusal> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            let (opened, replacements) = self.try_open(copy, name, ObjectReader::open_uncached).await?;
            let read = match opened {
                Ok(reader) => self.read_to_end(reader, pacer).await?.map(|reader| reader.info),
                Err(error) => Err(error),
            };
            match if_found(read) {
                Ok(Some(found)) => return self.clear_damage(copy, name).await.map(|()| found),
                Ok(None) => return Err(not_found(name)),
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
        self.in_copy(copy, move |copy| {
            let is_outdated = replacements.is_some_and(|count| count != copy.replacements());
            if is_outdated || copy.stored_bytes(&name)?.is_none() {
                return Ok(false);
            }
            if copy.state.get(&name).is_none() {
                copy.examine(&name)?;
            }
            if copy.state.get(&name).is_some() {
                copy.mark_damaged(&name);
            }
            Ok(true)
        })
        .await
    }

    pub(super) async fn clear_damage(&self, copy: CopyId, name: &ObjectName) -> Result<(), ArchiveRefusal> {
        if !self.is_damaged(copy, name) {
            return Ok(());
        }
        let name = name.clone();
        self.in_copy(copy, move |copy| {
            remove_damage_record(&*copy.folder, &name);
            copy.change_account(|account| _ = account.forget_damage(&name));
            Ok(())
        })
        .await
    }
}

impl LockedCopy<'_> {
    pub(crate) fn is_damaged(&self, name: &ObjectName) -> bool {
        self.store.is_damaged(self.id, name)
    }

    pub(crate) fn damaged_names(&self) -> BTreeSet<ObjectName> {
        self.store.damaged_names(self.id)
    }

    /// `None` if the object is absent, or known to be damaged.
    pub(crate) fn intact_object(&self, name: ObjectName) -> Option<ObjectInfo> {
        self.state.get(&name).filter(|_| !self.is_damaged(&name))?.info(name)
    }

    pub(crate) fn damaged_entries(&self) -> BTreeMap<ObjectName, Entry> {
        self.damaged_names().into_iter().filter_map(|name| self.state.get(&name).map(|entry| (name, entry))).collect()
    }

    pub(super) fn mark_damaged(&self, name: &ObjectName) {
        if self.state.is_spare(name) {
            return;
        }
        write_damage_record(&*self.folder, name);
        self.change_account(|account| _ = account.damaged.insert(name.clone()));
    }

    /// Such an object is damaged, and any contents are better than none.
    pub(super) fn lacks_hash(&self, name: &ObjectName) -> bool {
        self.state.get(name).is_some_and(|entry| entry.hash.is_none())
    }

    /// Whether the state has exactly this object, and it is damaged.
    pub(super) fn is_lacking(&self, object: &ObjectInfo) -> bool {
        self.state.get(&object.name) == Some(Entry::from(object)) && self.is_damaged(&object.name)
    }

    /// Whether the state is known to have other contents under the name of this file.
    pub(super) fn is_another_object(&self, found: &ObjectInfo) -> bool {
        self.state.get(&found.name).is_some_and(|entry| entry.contradicts(Entry::from(found))) && self.is_damaged(&found.name)
    }

    /// Whether a file belongs to an object that its device has deleted.
    pub(super) fn is_deleted(&self, found: &ObjectInfo) -> bool {
        let name = &found.name;
        let entry = Entry::from(found);
        let is_hidden = self.writer.hidden_files.get(name) == Some(&entry) && self.state.get(name).is_none();
        is_hidden || self.state.is_deleted(name, entry)
    }

    /// The inner error is that of the object.
    pub(crate) fn open_checked(
        &mut self,
        name: &ObjectName,
        open: fn(&dyn Folder, &ObjectName) -> io::Result<ObjectReader>,
    ) -> io::Result<io::Result<ObjectReader>> {
        let opened = open(&*self.folder, name);
        if let Ok(reader) = &opened {
            self.compare(name, Some(Entry::from(&reader.info)))?;
            if self.is_another_object(&reader.info) {
                return Ok(Err(damage("its file has other contents than were stored")));
            }
            if self.is_deleted(&reader.info) {
                return Ok(Err(io::ErrorKind::NotFound.into()));
            }
        }
        Ok(opened)
    }

    /// Without a journal, a repository may have moved the object to its trash, or back, since it had this name. And another copy
    /// can have it under another name.
    pub(crate) fn current_name(&self, name: ObjectName) -> ObjectName {
        let catalogue = self.catalogue();
        let Some(file) = Stored::parse(&name) else { return name };
        let same = catalogue.get(file).filter(|object| !object.periods.is_spare());
        same.or_else(|| catalogue.counterpart(file)).map_or(name, |object| object.name())
    }

    fn replacements(&self) -> u64 {
        self.store.account(|accounts| accounts.get(self.id).map_or(0, |account| account.replacements))
    }
}
