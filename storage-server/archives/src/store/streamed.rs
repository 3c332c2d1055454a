//! Uploads whose hash, and perhaps whose size, are known only at their end. The header of the file is written last.

use bursar_domain::{Hash, archive::Generation};
use bursar_net::{Folder, OpenFile};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectInfo, ObjectName};
use ring::digest::{Context, SHA256};

use super::{AcceptedUpload, ArchiveStore, Author, Limits, LockedCopy, Reservation, StoreError, collector::Temporary};
use crate::object::header;

/// Clients that announce large objects and send slowly must not take the room of others.
const RESERVED_BYTES_MAX: u64 = 1 << 20;

pub(crate) struct StreamedUpload {
    temporary: Temporary,
    folder: Box<dyn Folder>,
    file: Box<dyn OpenFile>,
    blake3: blake3::Hasher,
    sha256: Context,
    reservation: Reservation,
    limits: Limits,
}

impl StreamedUpload {
    fn write(&mut self, data: &[u8]) -> Result<(), StoreError> {
        let unreserved = self.reservation.shortfall(data.len() as u64);
        if unreserved > 0 {
            self.reservation.grow(unreserved, self.limits, self.folder.space()?)?;
        }
        self.blake3.update(data);
        self.sha256.update(data);
        self.file.append(data)?;
        self.reservation.count_written(data.len() as u64);
        Ok(())
    }

    pub(crate) fn size(&self) -> u64 {
        self.blake3.count()
    }

    fn hash(&self) -> Hash {
        Hash(self.blake3.finalize().into())
    }
}

impl LockedCopy<'_> {
    /// Checks that there is room for `bytes`, and reserves it as they arrive.
    pub(crate) fn begin_streamed(&self, bytes: u64, limits: Limits) -> Result<StreamedUpload, StoreError> {
        self.store.with_ballast(limits.priority, || self.create_streamed(bytes, limits))
    }

    fn create_streamed(&self, bytes: u64, limits: Limits) -> Result<StreamedUpload, StoreError> {
        let mut reservation = self.reserve(bytes, limits)?;
        reservation.shrink_to(RESERVED_BYTES_MAX);
        let temporary = self.temporary()?;
        let mut file = self.folder.append_file(&temporary.name)?;
        file.append(&header(0, Hash::ZERO))?;
        let folder = self.root.open(&self.id.to_string())?;
        Ok(StreamedUpload {
            temporary,
            folder,
            file,
            blake3: blake3::Hasher::new(),
            sha256: Context::new(&SHA256),
            reservation,
            limits,
        })
    }

    pub(crate) fn accept_streamed(
        &mut self,
        upload: StreamedUpload,
        name: ObjectName,
        fence: Generation,
    ) -> Result<AcceptedUpload, StoreError> {
        let object = ObjectInfo { name, size: upload.size(), hash: upload.hash() };
        self.accept(upload.temporary, upload.reservation, Author::Device { fence }, object)
    }
}

impl ArchiveStore {
    pub(crate) async fn write_streamed(
        &self,
        mut upload: StreamedUpload,
        chunk: Vec<u8>,
    ) -> Result<StreamedUpload, ArchiveRefusal> {
        self.run(move |_| upload.write(&chunk).map(|()| upload)).await
    }

    /// Writes the last chunk, compares the contents with their SHA-256, and syncs the file.
    pub(crate) async fn finish_streamed(
        &self,
        mut upload: StreamedUpload,
        chunk: Vec<u8>,
        sha256: Option<Hash>,
    ) -> Result<StreamedUpload, ArchiveRefusal> {
        self.run(move |_| {
            upload.write(&chunk)?;
            if let Some(expected) = sha256.filter(|expected| expected.0 != upload.sha256.clone().finish().as_ref()) {
                return Err(Code::HashMismatch.because(format!("the upload does not have the SHA-256 {expected}")).into());
            }
            upload.folder.overwrite(&upload.temporary.name, &header(upload.size(), upload.hash()))?;
            upload.file.sync()?;
            bursar_net::point!("repository.put.synced");
            Ok(upload)
        })
        .await
    }
}
