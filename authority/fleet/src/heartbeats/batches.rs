//! Aligns the heartbeats that a busy node forwards, so that they travel to the leader together.
//!
//! The leader confirms its leadership with a quorum before it answers. Requests that arrive together share these rounds, and the
//! writes to the connection. Each heartbeat remains a request of its own, which leaders of all versions understand.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// The time between two batches. It adds to the measured offset of a server's clock, so it must be far below a second.
const INTERVAL_MS: u64 = 50;
/// With fewer servers at a node, most batches would have a single heartbeat.
const SERVERS_MIN: u64 = 200;

pub(crate) struct HeartbeatBatches {
    origin: Instant,
}

impl HeartbeatBatches {
    pub(crate) fn starting_now() -> Self {
        Self { origin: Instant::now() }
    }

    /// Waits for the next batch of a node to which this many servers are connected.
    pub(super) async fn wait(&self, servers: u64) {
        if servers >= SERVERS_MIN {
            let elapsed_ms = self.origin.elapsed().as_millis() as u64;
            sleep_until(self.origin + Duration::from_millis((elapsed_ms + 1).next_multiple_of(INTERVAL_MS))).await;
        }
    }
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
            batches.wait(servers).await;
            batches.origin.elapsed().as_millis()
        };
        let times = tokio::join!(forwarded_at(7, 199), forwarded_at(7, 200), forwarded_at(42, 200), forwarded_at(60, 200));
        assert_eq!(times, (7, 50, 50, 100));
    }
}
