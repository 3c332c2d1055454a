//! Reads and listings.

use async_trait::async_trait;
use bursar_domain::{archive::CopyId, repository::Access};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ByteRange, DATA_BYTES_MAX, ObjectKey, ObjectKind};
use bytes::Bytes;

use super::{Gate, Pass};
use crate::{
    ArchiveStore,
    object::ObjectReader,
    repository::{Chunks, Contents, ENTRY_BYTES, Stored},
    service::{ChunkSize, Permit},
    store::StoreError,
};

/// Longer listings need a permit. Those of locks are never longer, so they never wait.
const SHORT_LISTING_MAX: usize = 1_000;

impl Gate {
    fn find(&self, folder: &dyn Folder, pass: &Pass, key: ObjectKey) -> Result<(Stored, u64), StoreError> {
        let found = self.store().with_catalogue(self.copy, folder, |catalogue, _| catalogue.find(key, pass.at()))?;
        Ok(found.ok_or_else(|| Code::ObjectNotFound.because(format!("{key} does not exist")))?)
    }

    pub(super) async fn stat(&self, key: ObjectKey) -> Result<Contents, ArchiveRefusal> {
        self.enter(move |gate, folder, pass| Ok(Contents::without_data(gate.find(folder, &pass, key)?.1))).await
    }

    pub(super) async fn list(&self, kind: ObjectKind) -> Result<Contents, ArchiveRefusal> {
        let list = async |entries_max| {
            let list = move |gate: &Self, folder: &dyn Folder, pass: Pass| {
                Ok(gate.store().with_catalogue(gate.copy, folder, |catalogue, session| {
                    if let Some(fence) = gate.fence(&pass, catalogue, &session.runs) {
                        session.runs.listed(kind, fence);
                    }
                    catalogue.list(kind, pass.at(), entries_max)
                })?)
            };
            self.enter(list).await
        };
        let (entries, permit) = match list(SHORT_LISTING_MAX).await? {
            Some(entries) => (entries, None),
            None => {
                let permit = self.repositories.0.permits.for_repository_listing(self.copy.guid).await?;
                (list(usize::MAX).await?.expect("no listing exceeds that limit"), Some(permit))
            }
        };
        let length = entries.len() as u64;
        Ok(Contents { size: length, length, chunks: Box::new(Listing { entries: entries.into(), _permit: permit }) })
    }

    pub(super) async fn get(&self, key: ObjectKey, range: ByteRange) -> Result<Contents, ArchiveRefusal> {
        let open = move |gate: &Self, folder: &dyn Folder, pass: Pass| {
            if key.kind == ObjectKind::Locks && pass.credential.restriction.is_some() {
                gate.store().with_catalogue(gate.copy, folder, |_, session| session.runs.lock_read())?;
            }
            let name = gate.find(folder, &pass, key)?.0.name();
            let mut reader = match gate.store().open_checked(gate.copy, folder, &name, ObjectReader::open)? {
                Ok(reader) => reader,
                Err(error) => return Ok(Err((name, error))),
            };
            let size = reader.info.size;
            let beyond = || Code::InvalidRange.because(format!("offset {} is beyond the {size} bytes of {key}", range.offset));
            let length = range.length_within(size).filter(|_| range.offset < size.max(1)).ok_or_else(beyond)?;
            if length < size {
                reader.select(range.offset, length);
            }
            if key.kind == ObjectKind::Data {
                gate.record_access(&pass, Some(key), None);
                if pass.credential.access == Access::Backup && !pass.terms.refuses_deletions {
                    gate.store().with_catalogue(gate.copy, folder, |_, session| session.read_bytes += length)?;
                }
            }
            Ok(Ok(reader))
        };
        let reader = match self.enter(open).await? {
            Ok(reader) => reader,
            Err((name, error)) => return Err(never_absent(self.store().diagnose(self.copy, &name, error).await)),
        };
        let (size, length) = (reader.info.size, reader.remaining());
        let chunk_size = self.repositories.0.permits.for_download();
        let mut download =
            Download { store: self.store().clone(), copy: self.copy, reader: Some(reader), first: None, chunk_size };
        // Damage in a small object then gets a status, and does not just end the connection.
        download.first = download.next().await?;
        Ok(Contents { size, length, chunks: Box::new(download) })
    }
}

/// A diagnosis goes by the name of a file, which a deletion can have changed meanwhile. Only the catalogue says what is absent.
fn never_absent(refusal: ArchiveRefusal) -> ArchiveRefusal {
    if refusal.code == Code::ObjectNotFound {
        Code::ServerBusy.because("the object was changed during the request")
    } else {
        refusal
    }
}

struct Listing {
    entries: Bytes,
    _permit: Option<Permit>,
}

#[async_trait]
impl Chunks for Listing {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        // A forwarded chunk must fit into one frame.
        let length = self.entries.len().min(DATA_BYTES_MAX / ENTRY_BYTES * ENTRY_BYTES);
        Ok((length > 0).then(|| self.entries.split_to(length)))
    }
}

struct Download {
    store: ArchiveStore,
    copy: CopyId,
    reader: Option<ObjectReader>,
    first: Option<Bytes>,
    chunk_size: ChunkSize,
}

#[async_trait]
impl Chunks for Download {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        let Some(reader) = self.reader.take().filter(|reader| reader.remaining() > 0) else { return Ok(None) };
        let (reader, bytes) = self.store.read(self.copy, reader, self.chunk_size.next()).await.map_err(never_absent)?;
        self.reader = Some(reader);
        Ok(Some(bytes))
    }
}
