//! Bounds the concurrent transfers of devices, and with them the memory of their buffers. Further ones wait for their turn.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use bursar_domain::ArchiveGuid;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::store::lock;

/// A request with a ticket takes two units, and the transfer of a repository one.
const UNITS_MAX: usize = 128;
/// One device cannot take all units.
const TRANSFERS_PER_ARCHIVE_MAX: usize = 8;
/// The listing of a full archive takes up to 50 MB.
const LISTINGS_MAX: usize = 4;
const WAIT_MAX: Duration = Duration::from_secs(120);

pub(crate) struct Permits {
    units: Arc<Semaphore>,
    listings: Arc<Semaphore>,
    by_archive: Mutex<BTreeMap<ArchiveGuid, Weak<Semaphore>>>,
}

pub(crate) struct Permit {
    _held: [OwnedSemaphorePermit; 2],
}

impl Default for Permits {
    fn default() -> Self {
        Self {
            units: Arc::new(Semaphore::new(UNITS_MAX)),
            listings: Arc::new(Semaphore::new(LISTINGS_MAX)),
            by_archive: Mutex::default(),
        }
    }
}

impl Permits {
    pub(super) async fn for_request(&self, archive: ArchiveGuid) -> Result<Permit, ArchiveRefusal> {
        self.acquire(archive, &self.units, 2).await
    }

    pub(super) async fn for_listing(&self) -> OwnedSemaphorePermit {
        take(Arc::clone(&self.listings), 1).await
    }

    pub(crate) async fn for_repository_transfer(&self, archive: ArchiveGuid) -> Result<Permit, ArchiveRefusal> {
        self.acquire(archive, &self.units, 1).await
    }

    pub(crate) async fn for_repository_listing(&self, archive: ArchiveGuid) -> Result<Permit, ArchiveRefusal> {
        self.acquire(archive, &self.listings, 1).await
    }

    async fn acquire(&self, archive: ArchiveGuid, shared: &Arc<Semaphore>, units: u32) -> Result<Permit, ArchiveRefusal> {
        let both = async { Permit { _held: [take(self.of_archive(archive), 1).await, take(Arc::clone(shared), units).await] } };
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

async fn take(semaphore: Arc<Semaphore>, permits: u32) -> OwnedSemaphorePermit {
    semaphore.acquire_many_owned(permits).await.expect("the semaphore is never closed")
}
