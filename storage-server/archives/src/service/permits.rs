//! Bounds the memory that the transfers of devices take.
//!
//! Requests with tickets and long listings wait for a permit. The transfers of repositories never wait, because a slow client would
//! keep its permit for minutes. They use small chunks, and large ones only while they are fast and one is free.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use bursar_domain::ArchiveGuid;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout},
};

use crate::store::lock;

/// Requests with a ticket.
const REQUESTS_MAX: usize = 64;
/// One device cannot take all permits.
const TRANSFERS_PER_ARCHIVE_MAX: usize = 8;
/// The listing of a full archive takes up to 50 MB.
const LISTINGS_MAX: usize = 4;
const WAIT_MAX: Duration = Duration::from_secs(120);
/// A transfer holds two chunks: one for the disk and one for the network.
const SMALL_CHUNK_BYTES: usize = 32 << 10;
const LARGE_CHUNK_BYTES: usize = 256 << 10;
const LARGE_CHUNKS_MAX: usize = 128;
/// A transfer is slow if a chunk takes longer.
const FAST_CHUNK_DURATION: Duration = Duration::from_millis(250);

pub(crate) struct Permits {
    requests: Arc<Semaphore>,
    large_chunks: Arc<Semaphore>,
    /// The bytes of the unfinished uploads of each repository.
    unfinished: Mutex<BTreeMap<ArchiveGuid, u64>>,
    listings: Arc<Semaphore>,
    by_archive: Mutex<BTreeMap<ArchiveGuid, Weak<Semaphore>>>,
}

pub(crate) struct Permit {
    _held: [OwnedSemaphorePermit; 2],
}

impl Default for Permits {
    fn default() -> Self {
        Self {
            requests: Arc::new(Semaphore::new(REQUESTS_MAX)),
            large_chunks: Arc::new(Semaphore::new(LARGE_CHUNKS_MAX)),
            unfinished: Mutex::default(),
            listings: Arc::new(Semaphore::new(LISTINGS_MAX)),
            by_archive: Mutex::default(),
        }
    }
}

impl Permits {
    pub(super) async fn for_request(&self, archive: ArchiveGuid) -> Result<Permit, ArchiveRefusal> {
        self.acquire(archive, &self.requests).await
    }

    pub(super) async fn for_listing(&self) -> OwnedSemaphorePermit {
        take(Arc::clone(&self.listings)).await
    }

    /// Its first chunk is small, which shows how fast the client is.
    pub(crate) fn for_upload(&self) -> ChunkSize {
        ChunkSize { large_chunks: Arc::clone(&self.large_chunks), permit: None, began: None }
    }

    pub(crate) fn for_download(&self) -> ChunkSize {
        ChunkSize { began: Some(Instant::now()), ..self.for_upload() }
    }

    pub(crate) const fn count_unfinished(&self, archive: ArchiveGuid) -> Unfinished<'_> {
        Unfinished { permits: self, archive, bytes: 0 }
    }

    pub(crate) async fn for_repository_listing(&self, archive: ArchiveGuid) -> Result<Permit, ArchiveRefusal> {
        self.acquire(archive, &self.listings).await
    }

    async fn acquire(&self, archive: ArchiveGuid, shared: &Arc<Semaphore>) -> Result<Permit, ArchiveRefusal> {
        let both = async { Permit { _held: [take(self.of_archive(archive)).await, take(Arc::clone(shared)).await] } };
        let busy = |_| Code::ServerBusy.because(format!("the request has waited {} s for other transfers", WAIT_MAX.as_secs()));
        timeout(WAIT_MAX, both).await.map_err(busy)
    }

    fn of_archive(&self, archive: ArchiveGuid) -> Arc<Semaphore> {
        let mut by_archive = lock(&self.by_archive);
        by_archive.get(&archive).and_then(Weak::upgrade).unwrap_or_else(|| {
            let created = Arc::new(Semaphore::new(TRANSFERS_PER_ARCHIVE_MAX));
            by_archive.retain(|_, semaphore| semaphore.strong_count() > 0);
            by_archive.insert(archive, Arc::downgrade(&created));
            created
        })
    }
}

async fn take(semaphore: Arc<Semaphore>) -> OwnedSemaphorePermit {
    semaphore.acquire_owned().await.expect("the semaphore is never closed")
}

/// Chooses the sizes of the chunks of one transfer.
pub(crate) struct ChunkSize {
    large_chunks: Arc<Semaphore>,
    permit: Option<OwnedSemaphorePermit>,
    /// The start of the last chunk.
    began: Option<Instant>,
}

impl ChunkSize {
    pub(crate) fn next(&mut self) -> usize {
        let is_fast = self.began.replace(Instant::now()).is_some_and(|began| began.elapsed() < FAST_CHUNK_DURATION);
        if !is_fast {
            self.permit = None;
        } else if self.permit.is_none() {
            self.permit = Arc::clone(&self.large_chunks).try_acquire_owned().ok();
        }
        if self.permit.is_some() { LARGE_CHUNK_BYTES } else { SMALL_CHUNK_BYTES }
    }
}

/// The share of one upload in the unfinished bytes of its repository.
pub(crate) struct Unfinished<'p> {
    permits: &'p Permits,
    archive: ArchiveGuid,
    bytes: u64,
}

impl Unfinished<'_> {
    /// Returns the bytes of all uploads.
    pub(crate) fn set(&mut self, bytes: u64) -> u64 {
        let mut unfinished = lock(&self.permits.unfinished);
        let total = unfinished.remove(&self.archive).unwrap_or(0) - self.bytes + bytes;
        if total > 0 {
            unfinished.insert(self.archive, total);
        }
        self.bytes = bytes;
        total
    }
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        self.set(0);
    }
}
