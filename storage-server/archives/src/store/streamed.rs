//! Uploads whose hash, and perhaps whose size, are known only at their end. The header of the file is written last.

use bursar_domain::{
    Hash,
    archive::{CopyId, Generation},
};
use bursar_net::{Folder, OpenFile};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectInfo, ObjectName};
use bytes::Bytes;
use ring::digest::{Context, SHA256};

use super::{ArchiveStore, Author, Limits, Reservation, StoreError, upload::Temporary};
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
    fn write(&mut self, chunk: &[Bytes]) -> Result<(), StoreError> {
        // One large write and one large input are faster for the disk and for BLAKE3.
        let data = chunk.concat();
        let unreserved = self.reservation.shortfall(data.len() as u64);
        if unreserved > 0 {
            self.reservation.grow(unreserved, self.limits, self.folder.space()?)?;
        }
        self.blake3.update(&data);
        self.sha256.update(&data);
        self.file.append(&data)?;
        self.reservation.count_written(data.len() as u64);
        Ok(())
    }

    fn hash(&self) -> Hash {
        Hash(self.blake3.finalize().into())
    }
}

impl ArchiveStore {
    /// Checks that there is room for `bytes`, and reserves it as they arrive. It blocks, and needs the lock of the copy.
    pub(crate) fn begin_streamed(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        bytes: u64,
        limits: Limits,
    ) -> Result<StreamedUpload, StoreError> {
        self.with_ballast(limits.priority, || self.create_streamed(copy, folder, bytes, limits))
    }

    fn create_streamed(
        &self,
        copy: CopyId,
        folder: &dyn Folder,
        bytes: u64,
        limits: Limits,
    ) -> Result<StreamedUpload, StoreError> {
        let mut reservation = self.reserve(bytes, limits, folder)?;
        reservation.shrink_to(RESERVED_BYTES_MAX);
        let temporary = self.temporary(copy, folder)?;
        let mut file = folder.append_file(&temporary.name)?;
        file.append(&header(0, Hash::ZERO))?;
        let (folder, blake3, sha256) = (self.root()?.open(&copy.to_string())?, blake3::Hasher::new(), Context::new(&SHA256));
        Ok(StreamedUpload { temporary, folder, file, blake3, sha256, reservation, limits })
    }

    pub(crate) async fn write_streamed(
        &self,
        mut upload: StreamedUpload,
        chunk: Vec<Bytes>,
    ) -> Result<StreamedUpload, ArchiveRefusal> {
        self.run(move |_| upload.write(&chunk).map(|()| upload)).await
    }

    /// Writes the last chunk, compares the contents with their SHA-256, and syncs the file.
    pub(crate) async fn finish_streamed(
        &self,
        mut upload: StreamedUpload,
        chunk: Vec<Bytes>,
        sha256: Option<Hash>,
    ) -> Result<StreamedUpload, ArchiveRefusal> {
        self.run(move |_| {
            upload.write(&chunk)?;
            if let Some(expected) = sha256.filter(|expected| expected.0 != upload.sha256.clone().finish().as_ref()) {
                return Err(Code::HashMismatch.because(format!("the upload does not have the SHA-256 {expected}")).into());
            }
            upload.folder.overwrite(&upload.temporary.name, &header(upload.blake3.count(), upload.hash()))?;
            upload.file.sync()?;
            bursar_net::point!("repository.put.synced");
            Ok(upload)
        })
        .await
    }

    /// It blocks, and needs the lock of the copy.
    pub(crate) fn commit_streamed(
        &self,
        folder: &dyn Folder,
        upload: StreamedUpload,
        name: ObjectName,
        fence: Generation,
    ) -> Result<(), StoreError> {
        let object = ObjectInfo { name, size: upload.blake3.count(), hash: upload.hash() };
        self.install(folder, upload.temporary, upload.reservation, Author::Device { fence }, &object)
    }
}
