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

/// The same for batches of reports about archives. A move takes up to four, if it shares none with other moves.
pub const ARCHIVE_REPORT_BURST: u32 = 16_384;
pub const ARCHIVE_REPORTS_PER_SECOND: u32 = 100;

/// A token bucket for each server that has sent an update since this node started.
pub(crate) struct ReportBudget {
    limit: Limit,
    buckets: Mutex<BTreeMap<ServerId, Bucket>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limit {
    /// What is limited, for messages.
    name: &'static str,
    burst: u32,
    per_second: u32,
}

struct Bucket {
    full_at: Instant,
    /// Whether an update was delayed since the bucket was last full.
    has_delayed: bool,
}

/// The server has used its budget, and must send the update again.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the server has reached the limit of {} {} at once and {} per second. Retry in a second", .0.burst, .0.name, .0.per_second
)]
pub(crate) struct BudgetExhausted(Limit);

impl ReportBudget {
    pub(crate) fn for_status_updates() -> Self {
        let limit = Limit { name: "status updates", burst: REPORT_BURST, per_second: REPORTS_PER_SECOND };
        Self { limit, buckets: Mutex::default() }
    }

    /// A separate budget, so that moves do not delay the report of a failed disk.
    pub(crate) fn for_archives() -> Self {
        let limit = Limit { name: "archive reports", burst: ARCHIVE_REPORT_BURST, per_second: ARCHIVE_REPORTS_PER_SECOND };
        Self { limit, buckets: Mutex::default() }
    }

    /// Charges an update of `bytes` to a server. An update that does not fit costs nothing.
    pub(crate) fn charge(&self, server: ServerId, bytes: usize, now: Instant) -> Result<(), BudgetExhausted> {
        let Limit { name, burst, per_second } = self.limit;
        let interval = Duration::from_secs(1) / per_second;
        // Every update must fit into a full bucket, or its server would retry forever.
        let units = u32::try_from(bytes.div_ceil(REPORT_UNIT_BYTES)).unwrap_or(u32::MAX).clamp(1, burst);
        // Every statement leaves the buckets consistent, so a poisoned lock can be used.
        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        let full = || Bucket { full_at: now, has_delayed: false };
        let bucket = buckets.entry(server).or_insert_with(full);
        if bucket.full_at < now {
            *bucket = full();
        }
        let full_at = bucket.full_at + interval * units;
        if full_at <= now + interval * burst {
            bucket.full_at = full_at;
            return Ok(());
        }
        if !std::mem::replace(&mut bucket.has_delayed, true) {
            warn!(
                %server, burst, per_second,
                "too many {name}, delaying them. Check the server's log for failing disks or connections"
            );
        }
        Err(BudgetExhausted(self.limit))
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
        let (budget, start) = (ReportBudget::for_status_updates(), Instant::now());
        assert_eq!(accepted(&budget, 100, start), 4_096);
        assert_eq!(accepted(&budget, 100, start + Duration::from_secs(2)), 10);
        assert_eq!(accepted(&budget, 100, start + Duration::from_secs(86_400)), 4_096);
    }

    #[test]
    fn reports_of_5000_moves_in_a_minute_are_not_delayed() {
        let (budget, start) = (ReportBudget::for_archives(), Instant::now());
        let charge = |batch| budget.charge(ServerId(1), 300, start + Duration::from_millis(3) * batch);
        assert!((0..20_000).all(|batch| charge(batch).is_ok()));
        assert!((0..20_000).any(|_| charge(20_000).is_err()), "the budget is limited");
    }

    #[test]
    fn large_updates_count_by_their_size() {
        for (bytes, expected) in [(1_024, 4_096), (1_025, 2_048), (1 << 20, 4), (usize::MAX, 1)] {
            assert_eq!(accepted(&ReportBudget::for_status_updates(), bytes, Instant::now()), expected, "{bytes} bytes");
        }
    }
}
