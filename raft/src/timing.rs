//! The timeouts of a node. They grow with the longest round trip in the cluster, which the monitor measures.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::config::NodeConfig;

/// Round trips count in these steps, so that jitter changes no timeout and a local network counts as 0.
const ROUND_TRIP_STEP_MS: u64 = 20;
/// The Raft core cannot confirm a leader over longer round trips, so longer timeouts would only delay a failover.
const ROUND_TRIP_MS_MAX: u64 = 760;

/// The timeouts that a node uses at present.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timeouts {
    /// Interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// For this long after the leader's last message, a node helps no other one to replace it.
    pub lease: Duration,
    /// Time from the end of the lease to the first election.
    pub election_delay: Duration,
    /// The longest round trip between two nodes that reach each other, rounded.
    pub round_trip: Duration,
}

impl Timeouts {
    /// A node that is silent for longer counts as unreachable. By then the election of a new leader has started.
    pub(crate) fn silence_max(self) -> Duration {
        self.lease * 2
    }

    /// Timeout of one round that confirms the leadership. It may wait for a heartbeat in flight, and be asked for by a follower.
    pub(crate) fn round(self) -> Duration {
        self.lease + self.round_trip * 2
    }

    /// An append that is unanswered for this long closes its connection. Long enough for a slow disk, and for a connection that
    /// carries only a few packets per round trip, as it does after a loss.
    pub(crate) fn append(self) -> Duration {
        self.silence_max().max(Duration::from_secs(2)) + self.round_trip * 16
    }
}

/// The source of a node's [`Timeouts`]. Clones share it.
#[derive(Clone)]
pub(crate) struct Timing {
    configured: Timeouts,
    follows_round_trips: bool,
    round_trip_ms: Arc<AtomicU64>,
}

impl Timing {
    pub(crate) fn of(config: &NodeConfig) -> Self {
        let (heartbeat, election) = (config.heartbeat, &config.election_timeout);
        let configured = Timeouts { heartbeat, lease: election.end, election_delay: election.start, round_trip: Duration::ZERO };
        Self { configured, follows_round_trips: config.follows_round_trips, round_trip_ms: Arc::default() }
    }

    pub(crate) fn get(&self) -> Timeouts {
        let round_trip = Duration::from_millis(self.round_trip_ms.load(Ordering::Relaxed));
        // A follower gets one heartbeat per round trip at most, and a lost packet delays that by more than another one.
        let unit = if self.follows_round_trips { round_trip / 2 } else { Duration::ZERO };
        let Timeouts { heartbeat, lease, election_delay, .. } = self.configured;
        Timeouts {
            heartbeat: heartbeat.max(unit),
            lease: lease.max(unit * 8),
            election_delay: election_delay.max(unit * 4),
            round_trip,
        }
    }

    pub(crate) fn set_round_trip_ms(&self, longest_ms: u64) {
        let rounded_ms = (longest_ms.min(ROUND_TRIP_MS_MAX) + ROUND_TRIP_STEP_MS / 2) / ROUND_TRIP_STEP_MS * ROUND_TRIP_STEP_MS;
        self.round_trip_ms.store(rounded_ms, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The heartbeat, the election delay and the lease in milliseconds.
    fn timeouts_at(round_trip_ms: u64, follows_round_trips: bool) -> [u128; 3] {
        let [heartbeat, election_delay, lease] = [100, 400, 800].map(Duration::from_millis);
        let configured = Timeouts { heartbeat, lease, election_delay, round_trip: Duration::ZERO };
        let timing = Timing { configured, follows_round_trips, round_trip_ms: Arc::default() };
        timing.set_round_trip_ms(round_trip_ms);
        let Timeouts { heartbeat, election_delay, lease, .. } = timing.get();
        [heartbeat, election_delay, lease].map(|timeout| timeout.as_millis())
    }

    #[test]
    fn timeouts_grow_with_round_trips_above_two_heartbeats() {
        assert_eq!([timeouts_at(0, true), timeouts_at(200, true)], [[100, 400, 800]; 2]);
        assert_eq!([timeouts_at(396, true), timeouts_at(405, true)], [[200, 800, 1_600]; 2]);
        assert_eq!(timeouts_at(u64::MAX, true), [380, 1_520, 3_040]);
    }

    #[test]
    fn fixed_timeouts_ignore_round_trips() {
        assert_eq!(timeouts_at(400, false), [100, 400, 800]);
    }
}
