//! Ids for requests without an `Idempotency-Key`.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bursar_domain::{RequestId, hash::hex};
use bursar_net::Entropy;

/// Counts from a random start, so that the ids of all nodes and all their restarts differ. The ledger stores consecutive ids
/// faster than random ones.
pub(crate) struct RequestIds {
    start: u128,
    count: AtomicU64,
}

impl RequestIds {
    pub(crate) fn new(entropy: &dyn Entropy) -> Self {
        Self { start: u128::from_be_bytes(entropy.array()), count: AtomicU64::new(0) }
    }

    pub(crate) fn next(&self) -> RequestId {
        let number = self.start.wrapping_add(self.count.fetch_add(1, Relaxed).into());
        RequestId::minted(&hex::encode(&number.to_be_bytes())).expect("hexadecimal digits are visible ASCII")
    }
}
