//! How long the syncs of the log take.

use std::time::Duration;

/// The durations of the groups that were written and synced since the log was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SyncTimes {
    /// For each of [`Self::BOUNDS_MS`], the number of syncs that took at most that long.
    pub within: [u64; Self::BOUNDS_MS.len()],
    pub count: u64,
    pub total: Duration,
    /// How long the sync in progress has taken so far.
    pub pending: Option<Duration>,
}

impl SyncTimes {
    pub const BOUNDS_MS: [u64; 10] = [1, 2, 5, 10, 25, 50, 100, 500, 2_500, 10_000];

    pub(super) fn record(&mut self, duration: Duration) {
        for (within, bound_ms) in self.within.iter_mut().zip(Self::BOUNDS_MS) {
            *within += u64::from(duration <= Duration::from_millis(bound_ms));
        }
        self.count += 1;
        self.total += duration;
    }
}
