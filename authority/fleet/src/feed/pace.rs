//! How often a feed reads and reports. Each feed does so less often when many are open, which limits the load of the node.

use std::time::Duration;

/// The longest time between two messages. A server changes the node after 20 seconds without one.
const MESSAGE_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The longest pause between two reads. It leaves time to deliver a record within a second.
const READ_INTERVAL_MAX: Duration = Duration::from_millis(750);

#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// The minimum time between two reads of new records. Without it, every write would wake every feed.
    pub read_interval: Duration,
    /// How often the position is sent while all new records concern other servers. The server writes each one to its disk.
    pub position_interval: Duration,
    /// How often the head is sent.
    pub head_interval: Duration,
}

impl Pace {
    pub(super) fn of(feeds_open: u64) -> Self {
        let hundreds = u32::try_from(feeds_open / 100).unwrap_or(u32::MAX);
        let position_interval = (Duration::from_secs(1) * hundreds).clamp(Duration::from_secs(1), MESSAGE_INTERVAL_MAX);
        Self {
            read_interval: (Duration::from_millis(50) * hundreds).min(READ_INTERVAL_MAX),
            position_interval,
            head_interval: position_interval.max(Duration::from_secs(5)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_grow_with_the_feeds_up_to_a_limit() {
        let intervals_ms = [99, 200, 2_000, u64::MAX].map(|feeds_open| {
            let Pace { read_interval, position_interval, head_interval } = Pace::of(feeds_open);
            [read_interval, position_interval, head_interval].map(|interval| interval.as_millis())
        });
        assert_eq!(intervals_ms, [[0, 1_000, 5_000], [100, 2_000, 5_000], [750, 10_000, 10_000], [750, 10_000, 10_000]]);
    }
}
