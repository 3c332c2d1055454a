//! Bounds the concurrent requests of devices, and with them the memory of their buffers.

use std::sync::Mutex;

use bursar_domain::ArchiveGuid;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::store::lock;

const REQUESTS_MAX: usize = 64;
/// One device cannot take all permits.
const REQUESTS_PER_ARCHIVE_MAX: usize = 8;
/// The listing of a full archive takes up to 50 MB.
const LISTINGS_MAX: usize = 4;

pub(super) struct Permits {
    requests: Mutex<Vec<ArchiveGuid>>,
    listings: Semaphore,
}

pub(super) struct Permit<'p> {
    permits: &'p Permits,
    archive: ArchiveGuid,
}

impl Default for Permits {
    fn default() -> Self {
        Self { requests: Mutex::default(), listings: Semaphore::new(LISTINGS_MAX) }
    }
}

impl Permits {
    pub(super) fn for_request(&self, archive: ArchiveGuid) -> Result<Permit<'_>, ArchiveRefusal> {
        let mut requests = lock(&self.requests);
        if requests.iter().filter(|other| **other == archive).count() >= REQUESTS_PER_ARCHIVE_MAX {
            return Err(
                Code::ServerBusy.because(format!("archive {archive} has {REQUESTS_PER_ARCHIVE_MAX} requests in progress"))
            );
        }
        if requests.len() >= REQUESTS_MAX {
            return Err(Code::ServerBusy.because(format!("the server has {REQUESTS_MAX} requests in progress")));
        }
        requests.push(archive);
        Ok(Permit { permits: self, archive })
    }

    pub(super) async fn for_listing(&self) -> SemaphorePermit<'_> {
        self.listings.acquire().await.expect("the semaphore is never closed")
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let mut requests = lock(&self.permits.requests);
        if let Some(index) = requests.iter().position(|archive| *archive == self.archive) {
            requests.swap_remove(index);
        }
    }
}
