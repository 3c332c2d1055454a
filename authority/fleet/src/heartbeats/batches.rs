//! Aligns the heartbeats of a busy node, so that they arrive together and travel to the leader together.
//!
//! The leader confirms its leadership with a quorum before it answers. Requests that arrive together share these rounds, the
//! writes to the connection and the wake-ups of threads. Each heartbeat remains a request of its own, which leaders of all
//! versions understand.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// The time between two batches. It must be far below the 1.25 s after which a server tries another node.
const INTERVAL_MS: u64 = 250;
/// How long before its batch a heartbeat should arrive.
const LEAD_MS: u64 = 20;
/// With fewer servers at a node, the batches would save little.
const SERVERS_MIN: u64 = 200;

pub(crate) struct HeartbeatBatches {
    origin: Instant,
}

impl HeartbeatBatches {
    pub(crate) fn starting_now() -> Self {
        Self { origin: Instant::now() }
    }

    /// Waits for the next batch of a node to which this many servers are connected. Returns the milliseconds from the call to the
    /// batch, or `None` if the node forms no batches.
    pub(super) async fn wait(&self, servers: u64) -> Option<u64> {
        if servers < SERVERS_MIN {
            return None;
        }
        let elapsed_ms = self.origin.elapsed().as_millis() as u64;
        let batch_ms = (elapsed_ms + 1).next_multiple_of(INTERVAL_MS);
        sleep_until(self.origin + Duration::from_millis(batch_ms)).await;
        Some(batch_ms - elapsed_ms)
    }

    /// Moves other periodic work for a server back to the time of a batch, at which the node wakes up anyway.
    pub(crate) fn align(&self, due: Instant, servers: u64) -> Instant {
        let due_ms = due.saturating_duration_since(self.origin).as_millis() as u64;
        if servers < SERVERS_MIN { due } else { self.origin + Duration::from_millis(due_ms - due_ms % INTERVAL_MS) }
    }
}

/// Shortens the interval after a heartbeat that has waited for its batch, so that the next one arrives just before a batch.
pub(super) fn aligned_interval_ms(interval_ms: u64, waited_ms: u64) -> u64 {
    interval_ms.saturating_sub(interval_ms.saturating_add(LEAD_MS).saturating_sub(waited_ms) % INTERVAL_MS)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_busy_nodes_align_heartbeats() {
        let batches = HeartbeatBatches::starting_now();
        let forwarded_at = async |received_ms: u64, servers: u64| {
            sleep(Duration::from_millis(received_ms)).await;
            (batches.wait(servers).await, batches.origin.elapsed().as_millis())
        };
        let times = tokio::join!(forwarded_at(7, 199), forwarded_at(7, 200), forwarded_at(242, 200), forwarded_at(260, 200));
        assert_eq!(times, ((None, 7), (Some(243), 250), (Some(8), 250), (Some(240), 500)));
        let at = |ms| batches.origin + Duration::from_millis(ms);
        assert_eq!([199, 200].map(|servers| batches.align(at(5_300), servers)), [at(5_300), at(5_250)]);
    }

    #[test]
    fn next_heartbeat_arrives_just_before_a_batch_and_never_later_than_asked() {
        for (interval_ms, waited_ms) in
            [1_000, 3_333, 5_000].into_iter().flat_map(|ms| (1..=INTERVAL_MS).map(move |waited| (ms, waited)))
        {
            let aligned_ms = aligned_interval_ms(interval_ms, waited_ms);
            assert!((interval_ms - INTERVAL_MS + 1..=interval_ms).contains(&aligned_ms));
            assert_eq!((aligned_ms + LEAD_MS - waited_ms) % INTERVAL_MS, 0);
        }
    }
}
