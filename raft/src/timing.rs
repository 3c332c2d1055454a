//! The timeouts of a node. They grow with the longest round trip in the cluster, which the monitor measures. On a local network,
//! an election starts sooner.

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
/// The round trips from a vote to the first append of the elected leader, which must connect first.
const ROUND_TRIPS_TO_LEAD: u32 = 4;
/// The round trip until another node has responded.
const UNKNOWN: u64 = u64::MAX;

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
    /// The lease without the reduction for a local network. The timeouts of requests derive from it.
    pub(crate) base_timeout: Duration,
}

impl Timeouts {
    const fn new(heartbeat: Duration, lease: Duration, election_delay: Duration, round_trip: Duration) -> Self {
        Self { heartbeat, lease, election_delay, round_trip, base_timeout: lease }
    }

    /// A node that is silent for longer counts as unreachable. By then the election of a new leader has started.
    pub(crate) fn silence_max(self) -> Duration {
        self.base_timeout * 2
    }

    /// Timeout of one round that confirms the leadership. It may wait for a heartbeat in flight, and be asked for by a follower.
    pub(crate) fn round(self) -> Duration {
        self.base_timeout + self.round_trip * 2
    }

    /// How long a voter waits for the winner of an election, besides the election delay. The winner must sync its vote, which is
    /// no faster on a local network. It therefore gets the time by which the lease is reduced there.
    pub(crate) fn first_append(self) -> Duration {
        self.round_trip * ROUND_TRIPS_TO_LEAD + self.base_timeout.saturating_sub(self.lease)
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
        let configured = Timeouts::new(heartbeat, election.end, election.start, Duration::ZERO);
        Self { configured, follows_round_trips: config.follows_round_trips, round_trip_ms: Arc::new(UNKNOWN.into()) }
    }

    pub(crate) fn get(&self) -> Timeouts {
        let measured_ms = Some(self.round_trip_ms.load(Ordering::Relaxed)).filter(|measured_ms| *measured_ms != UNKNOWN);
        let round_trip = Duration::from_millis(measured_ms.unwrap_or(0));
        let Timeouts { heartbeat, lease, election_delay, .. } = self.configured;
        if !self.follows_round_trips {
            return Timeouts { round_trip, ..self.configured };
        }
        if measured_ms == Some(0) {
            return Timeouts { lease: lease / 2, election_delay: election_delay / 4, ..self.configured };
        }
        // A follower gets one heartbeat per round trip at most, and a lost packet delays that by more than another one.
        let unit = round_trip / 2;
        Timeouts::new(heartbeat.max(unit), lease.max(unit * 8), election_delay.max(unit * 4), round_trip)
    }

    /// `None` if no other node responds.
    pub(crate) fn set_round_trip_ms(&self, longest_ms: Option<u64>) {
        let rounded = |ms: u64| (ms.min(ROUND_TRIP_MS_MAX) + ROUND_TRIP_STEP_MS / 2) / ROUND_TRIP_STEP_MS * ROUND_TRIP_STEP_MS;
        self.round_trip_ms.store(longest_ms.map_or(UNKNOWN, rounded), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing_at(round_trip_ms: Option<u64>, follows_round_trips: bool) -> Timing {
        let [heartbeat, election_delay, lease] = [100, 400, 800].map(Duration::from_millis);
        let configured = Timeouts::new(heartbeat, lease, election_delay, Duration::ZERO);
        let timing = Timing { configured, follows_round_trips, round_trip_ms: Arc::default() };
        timing.set_round_trip_ms(round_trip_ms);
        timing
    }

    /// The heartbeat, the election delay and the lease in milliseconds.
    fn timeouts_at(round_trip_ms: impl Into<Option<u64>>, follows_round_trips: bool) -> [u128; 3] {
        let Timeouts { heartbeat, election_delay, lease, .. } = timing_at(round_trip_ms.into(), follows_round_trips).get();
        [heartbeat, election_delay, lease].map(|timeout| timeout.as_millis())
    }

    #[test]
    fn timeouts_grow_with_round_trips_above_two_heartbeats() {
        assert_eq!([timeouts_at(10, true), timeouts_at(200, true)], [[100, 400, 800]; 2]);
        assert_eq!([timeouts_at(396, true), timeouts_at(405, true)], [[200, 800, 1_600]; 2]);
        assert_eq!(timeouts_at(u64::MAX, true), [380, 1_520, 3_040]);
    }

    #[test]
    fn elections_start_sooner_once_the_network_is_known_to_be_local() {
        assert_eq!([timeouts_at(None, true), timeouts_at(9, true)], [[100, 400, 800], [100, 100, 400]]);
    }

    #[test]
    fn winner_gets_no_less_time_on_a_local_network() {
        let timeouts = [None, Some(0), Some(100)].map(|round_trip_ms| timing_at(round_trip_ms, true).get());
        assert_eq!(timeouts.map(|timeouts| (timeouts.first_append() + timeouts.election_delay).as_millis()), [400, 500, 800]);
    }

    #[test]
    fn fixed_timeouts_ignore_round_trips() {
        assert_eq!([timeouts_at(0, false), timeouts_at(400, false)], [[100, 400, 800]; 2]);
    }
}
