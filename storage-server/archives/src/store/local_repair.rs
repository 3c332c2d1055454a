//! What the files of a copy can still do for its damaged objects.
//!
//! The inventory has the hash of each object. So intact contents can be recognised behind a damaged header, and under another name:
//! a disk that returns in an older state has objects in the trash that a rollback has brought back since.

use bursar_domain::{Hash, archive::CopyId, store_point::Quota};
use bursar_protocol::{ArchiveRefusal, ObjectInfo, ObjectKey, ObjectName};
use ring::digest;
use tracing::{info, warn};

use super::{ArchiveStore, Author, Limits, LockedCopy, commit::Edit};
use crate::{
    CHUNK_BYTES,
    object::{ObjectReader, has_invalid_header, rewrite_header},
    pacer::Pacer,
    state::{Entry, Object, Stored},
};

impl ArchiveStore {
    /// Returns the number of repaired objects.
    #[doc(hidden)]
    pub async fn repair_locally(&self, copy: CopyId) -> u64 {
        let mut repaired = 0;
        for name in self.damaged_names(copy) {
            repaired += u64::from(self.try_local_repair(copy, &name).await.is_some());
        }
        repaired
    }

    /// `None` if the object stays damaged.
    pub(super) async fn try_local_repair(&self, copy: CopyId, name: &ObjectName) -> Option<ObjectInfo> {
        let repair = async {
            self.find_hash(copy, name).await?;
            match self.repair_header(copy, name).await? {
                None => self.repair_from_twin(copy, name).await,
                repaired => Ok(repaired),
            }
        };
        let repaired = repair.await;
        match &repaired {
            Ok(Some(_)) => info!(%copy, object = %name, "repaired an object from the files of its copy"),
            Ok(None) => {}
            Err(error) => warn!(%copy, object = %name, %error, "cannot repair an object from the files of its copy"),
        }
        repaired.ok().flatten()
    }

    /// Opens a damaged object if only the header of its file is invalid. That also works on a read-only disk.
    pub(crate) async fn open_behind_header(
        &self,
        copy: CopyId,
        name: &ObjectName,
    ) -> Result<Option<ObjectReader>, ArchiveRefusal> {
        let name = name.clone();
        let open = move |copy: &mut LockedCopy<'_>| {
            Ok(if has_invalid_header(&*copy.folder, &name)? { open_damaged(copy, name) } else { None })
        };
        let Some(reader) = self.in_copy(copy, open).await? else { return Ok(None) };
        Ok(self.read_to_end(reader, &mut Pacer::new(None)).await?.ok().map(ObjectReader::rewound))
    }

    /// Opens what is left of a damaged object. `None` if it has no file that can be read.
    pub(crate) async fn open_remains(&self, copy: CopyId, name: &ObjectName) -> Result<Option<ObjectReader>, ArchiveRefusal> {
        let name = name.clone();
        let reader = self.in_copy(copy, move |copy| Ok(open_damaged(copy, name))).await?;
        Ok(reader.map(ObjectReader::salvaging))
    }

    /// The inventory lacks the hash of an object if it got its entry from a damaged file. But restic names its objects after the
    /// SHA-256 of their contents, so any file with the same key can prove to have them.
    async fn find_hash(&self, copy: CopyId, name: &ObjectName) -> Result<(), ArchiveRefusal> {
        let Some(damaged) = Stored::parse(name).filter(|stored| stored.key != ObjectKey::CONFIG) else { return Ok(()) };
        let open = move |copy: &mut LockedCopy<'_>| {
            if !copy.lacks_hash(&damaged.name()) {
                return Ok(Vec::new());
            }
            Ok(open_twins(copy, damaged.key, |twin| Some(twin.entry.info_or_zero(twin.name()))))
        };
        for reader in self.in_copy(copy, open).await? {
            let Some(entry) = self.entry_if_contents_have(damaged.key.id, reader).await? else { continue };
            let name = name.clone();
            let record = move |copy: &mut LockedCopy<'_>| {
                if copy.lacks_hash(&name) {
                    copy.commit(vec![Edit::Expect(name, entry, None)])?;
                }
                Ok(())
            };
            return self.in_copy(copy, record).await;
        }
        Ok(())
    }

    async fn entry_if_contents_have(&self, sha256: Hash, reader: ObjectReader) -> Result<Option<Entry>, ArchiveRefusal> {
        let mut reader = reader.salvaging();
        let mut id = digest::Context::new(&digest::SHA256);
        let mut hash = blake3::Hasher::new();
        while reader.remaining() > 0 {
            let read;
            (reader, read) = self.try_read(reader, CHUNK_BYTES).await?;
            let Ok(bytes) = read else { return Ok(None) };
            id.update(&bytes);
            hash.update(&bytes);
        }
        let entry = Entry { size: reader.info.size, hash: Some(Hash(hash.finalize().into())) };
        Ok((id.finish().as_ref() == sha256.0).then_some(entry))
    }

    /// In place, because the file has the only copy of the contents.
    async fn repair_header(&self, copy: CopyId, name: &ObjectName) -> Result<Option<ObjectInfo>, ArchiveRefusal> {
        let Some(ObjectReader { info: object, .. }) = self.open_behind_header(copy, name).await? else { return Ok(None) };
        let rewrite = move |copy: &mut LockedCopy<'_>| {
            let is_unchanged = copy.is_lacking(&object) && has_invalid_header(&*copy.folder, &object.name)?;
            Ok((is_unchanged && rewrite_header(&*copy.folder, &object)?).then_some(object))
        };
        let repaired = self.in_copy(copy, rewrite).await?;
        if repaired.is_some() {
            self.clear_damage(copy, name).await?;
        }
        Ok(repaired)
    }

    /// A twin is another object of a repository with the same key. Its header does not matter: nothing repairs that of a spare.
    async fn repair_from_twin(&self, copy: CopyId, name: &ObjectName) -> Result<Option<ObjectInfo>, ArchiveRefusal> {
        let Some(damaged) = Stored::parse(name) else { return Ok(None) };
        let open = move |copy: &mut LockedCopy<'_>| {
            let Some(lacking) = copy.state.get(&damaged.name()).filter(|_| copy.is_damaged(&damaged.name())) else {
                return Ok(Vec::new());
            };
            let may_have_it = |twin: Object<'_>| !copy.is_damaged(&twin.name()) && !twin.entry.contradicts(lacking);
            Ok(open_twins(copy, damaged.key, |twin| lacking.info(twin.name()).filter(|_| may_have_it(twin))))
        };
        for reader in self.in_copy(copy, open).await? {
            let object = ObjectInfo { name: name.clone(), ..reader.info.clone() };
            let is_stored = self.store_from(copy, reader, object.clone()).await;
            self.sweep().await;
            if is_stored? {
                return Ok(Some(object));
            }
        }
        Ok(None)
    }

    /// Returns `false` if the reader finds damage.
    async fn store_from(&self, copy: CopyId, mut reader: ObjectReader, object: ObjectInfo) -> Result<bool, ArchiveRefusal> {
        let mut upload = self.begin_upload(copy, Author::Repair, object, Limits::of_transfer(Quota::Unlimited, 0)).await?;
        while reader.remaining() > 0 {
            let read;
            (reader, read) = self.try_read(reader, CHUNK_BYTES).await?;
            let Ok(bytes) = read else { return Ok(false) };
            upload = self.write(upload, vec![bytes]).await?;
        }
        self.commit(upload).await.map(|()| true)
    }
}

/// Opens the files with a key for which `expected` names contents, whatever their headers say.
fn open_twins(copy: &LockedCopy<'_>, key: ObjectKey, expected: impl Fn(Object<'_>) -> Option<ObjectInfo>) -> Vec<ObjectReader> {
    let twins = copy.catalogue().with_key(key).filter_map(expected);
    twins.flat_map(|object| ObjectReader::open_as(&*copy.folder, object)).collect()
}

fn open_damaged(copy: &LockedCopy<'_>, name: ObjectName) -> Option<ObjectReader> {
    let entry = copy.state.get(&name).filter(|_| copy.is_damaged(&name))?;
    ObjectReader::open_as(&*copy.folder, entry.info_or_zero(name)).ok()
}
