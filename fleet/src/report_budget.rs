//! Limits what each storage server can write to the log through this node.
//!
//! Every status update becomes a log entry, even if the ledger rejects it or nothing changes.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use bursar_domain::ServerId;
use tokio::time::Instant;
use tracing::warn;

/// The status updates that a server can send without a pause. After each reconnection it sends one for each store point.
pub const REPORT_BURST: u32 = 4_096;
/// The rate at which a server can continue after a burst.
pub const REPORTS_PER_SECOND: u32 = 5;
/// The cost of an update is its size in these units, rounded up.
pub const REPORT_UNIT_BYTES: usize = 1 << 10;

/// The time in which the budget grows by one update.
const INTERVAL: Duration = Duration::from_millis(1_000 / REPORTS_PER_SECOND as u64);

/// A token bucket for each server that has sent an update since this node started.
#[derive(Default)]
pub(crate) struct ReportBudget(Mutex<BTreeMap<ServerId, Bucket>>);

struct Bucket {
    full_at: Instant,
    /// Whether an update was delayed since the bucket was last full.
    has_delayed: bool,
}

/// The server has used its budget, and must send the update again.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the server has reached the limit of {REPORT_BURST} status updates at once and {REPORTS_PER_SECOND} per second. \
     Retry in a second"
)]
pub(crate) struct BudgetExhausted;

impl ReportBudget {
    /// Charges an update of `bytes` to a server. An update that does not fit costs nothing.
    pub(crate) fn charge(&self, server: ServerId, bytes: usize, now: Instant) -> Result<(), BudgetExhausted> {
        // Every update must fit into a full bucket, or its server would retry forever.
        let units = u32::try_from(bytes.div_ceil(REPORT_UNIT_BYTES)).unwrap_or(u32::MAX).clamp(1, REPORT_BURST);
        // Every statement leaves the buckets consistent, so a poisoned lock can be used.
        let mut buckets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let full = || Bucket { full_at: now, has_delayed: false };
        let bucket = buckets.entry(server).or_insert_with(full);
        if bucket.full_at < now {
            *bucket = full();
        }
        let full_at = bucket.full_at + INTERVAL * units;
        if full_at <= now + INTERVAL * REPORT_BURST {
            bucket.full_at = full_at;
            return Ok(());
        }
        if !std::mem::replace(&mut bucket.has_delayed, true) {
            warn!(
                %server, burst = REPORT_BURST, per_second = REPORTS_PER_SECOND,
                "too many status updates, delaying them. Check the server's log for failing disks or connections"
            );
        }
        Err(BudgetExhausted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of updates of this size that are accepted at once.
    fn accepted(budget: &ReportBudget, bytes: usize, now: Instant) -> usize {
        (0..10_000).take_while(|_| budget.charge(ServerId(1), bytes, now).is_ok()).count()
    }

    #[test]
    fn budget_refills_at_its_rate_up_to_the_burst() {
        let (budget, start) = (ReportBudget::default(), Instant::now());
        assert_eq!(accepted(&budget, 100, start), 4_096);
        assert_eq!(accepted(&budget, 100, start + Duration::from_secs(2)), 10);
        assert_eq!(accepted(&budget, 100, start + Duration::from_secs(86_400)), 4_096);
    }

    #[test]
    fn large_updates_count_by_their_size() {
        for (bytes, expected) in [(1_024, 4_096), (1_025, 2_048), (1 << 20, 4), (usize::MAX, 1)] {
            assert_eq!(accepted(&ReportBudget::default(), bytes, Instant::now()), expected, "{bytes} bytes");
        }
    }
}
