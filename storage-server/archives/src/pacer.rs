//! The rate limit of moves, mirrors and scrubs.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// An object counts at least as much as a block of the disk.
pub(crate) const BLOCK_BYTES: usize = 4 << 10;
/// A move overlaps its disk work with the network chunk by chunk. With chunks of 1 MiB, it took about a fifth longer.
pub(crate) const MOVE_CHUNK_BYTES: usize = 4 << 20;
/// How much lost time can be made up at full speed.
const BURST: Duration = Duration::from_millis(250);

pub(crate) struct Pacer {
    bytes_per_second: Option<u64>,
    due: Instant,
}

impl Pacer {
    pub(crate) fn new(bytes_per_second: Option<u64>) -> Self {
        Self { bytes_per_second: bytes_per_second.map(|rate| rate.max(1)), due: Instant::now() }
    }

    /// Smaller at a low rate, so that the data flows evenly.
    pub(crate) fn chunk_bytes(&self) -> usize {
        self.bytes_per_second
            .map_or(MOVE_CHUNK_BYTES, |rate| (rate / 4).clamp(BLOCK_BYTES as u64, MOVE_CHUNK_BYTES as u64) as usize)
    }

    /// Waits for the time that `bytes` take at the rate.
    pub(crate) async fn pace(&mut self, bytes: usize) {
        if let Some(due) = self.book(bytes) {
            sleep_until(due).await;
        }
    }

    /// Until when to wait for `bytes`, for transfers that share the pacer.
    pub(crate) fn book(&mut self, bytes: usize) -> Option<Instant> {
        let rate = self.bytes_per_second?;
        self.due += self.due.elapsed().saturating_sub(BURST) + Duration::from_nanos(bytes as u64 * 1_000_000_000 / rate);
        Some(self.due)
    }

    pub(crate) fn set_rate(&mut self, bytes_per_second: Option<u64>) {
        if self.bytes_per_second != bytes_per_second.map(|rate| rate.max(1)) {
            *self = Self::new(bytes_per_second);
        }
    }
}
