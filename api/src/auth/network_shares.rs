//! Keeps the clients of one network from using all of something that needs no credential.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use bursar_domain::Hash;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::Instant,
};

use crate::{auth::sign_in_delays::ClientNetwork, http::failure::Failure};

/// Networks share the permits of their group, so that the memory is bounded.
const GROUPS: usize = 16;

pub(super) struct NetworkShares {
    groups: [Semaphore; GROUPS],
    share: usize,
    /// What is limited, in the plural.
    what: &'static str,
}

impl NetworkShares {
    pub(super) fn new(share: usize, what: &'static str) -> Self {
        Self { groups: std::array::from_fn(|_| Semaphore::new(share)), share, what }
    }

    pub(super) fn acquire(&self, network: ClientNetwork) -> Result<SemaphorePermit<'_>, Failure> {
        self.groups[group_of(network)].try_acquire().map_err(|_| Failure::at_limit(self.share, self.what))
    }
}

/// A token bucket for each group of networks.
pub(super) struct NetworkRates {
    /// When each bucket is full again.
    full_at: Mutex<[Instant; GROUPS]>,
    burst: u32,
    interval: Duration,
}

impl NetworkRates {
    pub(super) fn new(burst: u32, per_second: u32) -> Self {
        Self { full_at: Mutex::new([Instant::now(); GROUPS]), burst, interval: Duration::from_secs(1) / per_second }
    }

    /// Counts a request, unless it exceeds the rate.
    pub(super) fn charge(&self, network: ClientNetwork) -> Result<(), Failure> {
        let now = Instant::now();
        let mut buckets = self.full_at.lock().unwrap_or_else(PoisonError::into_inner);
        let bucket = &mut buckets[group_of(network)];
        let full_at = now.max(*bucket) + self.interval;
        if full_at > now + self.interval * self.burst {
            return Err(Failure::too_many_sign_ins());
        }
        *bucket = full_at;
        Ok(())
    }
}

fn group_of(network: ClientNetwork) -> usize {
    usize::from(Hash::of(network.to_string().as_bytes()).0[0]) % GROUPS
}
