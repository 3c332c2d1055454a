//! The clock monitor: carries out [`bursar_domain::plan::clock`]. The leader timestamps all decisions, so its clock must agree
//! with those of its quorum.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bursar_domain::{
    AuthorityNodeId, LedgerTime,
    plan::clock::{ClockOffsets, Comparison, compare, is_settled, transfer_targets},
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::{
    error::Unavailability,
    leader::{
        ledger_clock::{LedgerClock, Reading},
        transfer::{LeadershipTransfer, LeadershipTransferError},
    },
    network::forward::Forwarder,
    node::leadership::Leadership,
};

/// Interval of clock comparisons on the leader.
const COMPARE_INTERVAL: Duration = Duration::from_secs(2);
/// Interval of clock comparisons on other nodes.
const FOLLOWER_COMPARE_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for reading another node's clock. If one direction takes all of the round trip, the comparison is wrong by half of it:
/// up to half a second, in addition to the five seconds of [`bursar_domain::plan::clock::SKEW_MS_MAX`].
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// After this many comparisons without answers from a quorum a leader uses its own clock: over very slow links no answer ever
/// arrives in time, and writes must continue.
const COMPARISONS_MAX: u32 = 3;
/// Timeout of a leadership transfer. After that the clocks are compared again.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// Compares this node's clock with those of the other voters, and transfers the leadership if it is wrong.
pub(crate) struct ClockMonitor {
    pub(crate) id: u64,
    pub(crate) leadership: Leadership,
    pub(crate) forwarder: Forwarder,
    pub(crate) transfer: Arc<LeadershipTransfer>,
    pub(crate) clock: Arc<LedgerClock>,
    pub(crate) heartbeat_timeout: Duration,
    /// Nodes with a round trip that is too long for heartbeats, and for which this was logged.
    pub(crate) slow_nodes: Mutex<BTreeSet<u64>>,
    /// Whether it was logged that ledger time is ahead.
    pub(crate) is_ahead: AtomicBool,
}

impl ClockMonitor {
    /// Compares the clocks periodically while this node leads.
    pub(crate) async fn run(&self) {
        let mut tick = interval(COMPARE_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut comparisons = 0;
        loop {
            tick.tick().await;
            let observed = self.compare().await;
            self.clock.others_ahead_ms.send_replace(observed.ahead_ms.clone());
            comparisons += 1;
            if comparisons >= COMPARISONS_MAX || compare(&observed) != Comparison::TooFew {
                self.clock.release_proposals();
            }
            self.report(self.clock.time());
            self.transfer(&observed).await;
        }
    }

    /// Compares the clocks less often while this node does not lead, so that it can timestamp records as soon as it leads.
    pub(crate) async fn run_as_follower(&self) {
        loop {
            if self.leadership.term().is_none() {
                self.compare().await;
            }
            sleep(if self.clock.is_confirmed() { FOLLOWER_COMPARE_INTERVAL } else { COMPARE_INTERVAL }).await;
        }
    }

    /// Transfers the leadership if this node's clock is wrong.
    async fn transfer(&self, observed: &ClockOffsets) {
        let transfer_targets: Vec<u64> = transfer_targets(observed).into_iter().map(|node| node.0).collect();
        if transfer_targets.is_empty() {
            return;
        }
        let ahead_ms = &observed.ahead_ms;
        tracing::warn!(
            ?ahead_ms,
            ?transfer_targets,
            "this node's clock is wrong, transferring leadership: correct the system time"
        );
        match self.transfer.to_one_of(&transfer_targets, Instant::now() + TRANSFER_TIMEOUT).await {
            Ok(_) => {}
            Err(error) if error == LeadershipTransferError::not_done(Unavailability::NoQuorum) => {
                tracing::warn!(?transfer_targets, "leadership transfer postponed: no voter with a correct clock has caught up");
            }
            Err(error) => tracing::warn!(?transfer_targets, ?error, "leadership transfer failed"),
        }
    }

    /// Logs when ledger time gets ahead of the clocks, and when it no longer is.
    fn report(&self, time: LedgerTime) {
        let ahead_ms = time.ahead_ms();
        let is_ahead = ahead_ms > LedgerTime::AHEAD_MS_REPORTED || ahead_ms > 0 && self.is_ahead.load(Ordering::Relaxed);
        if self.is_ahead.swap(is_ahead, Ordering::Relaxed) == is_ahead {
            return;
        }
        if is_ahead {
            tracing::warn!(
                ahead_ms,
                "ledger time is ahead of the clocks because of a record with a wrong timestamp: see `bursar status`"
            );
        } else {
            tracing::info!("the clocks have caught up with ledger time");
        }
    }

    /// Compares this node's clock with those of all other voters.
    async fn compare(&self) -> ClockOffsets {
        let metrics = self.leadership.metrics();
        let voters: BTreeSet<u64> = metrics.membership_config.membership().voter_ids().collect();
        if voters.is_empty() {
            // The node does not know its cluster yet.
            return ClockOffsets::default();
        }
        let reading = self.clock.read_wall();
        let others = voters.iter().copied().filter(|voter| *voter != self.id);
        let offset = async |voter| Some((AuthorityNodeId(voter), self.ahead_ms(voter, reading).await?));
        let mut answers: FuturesUnordered<_> = others.map(offset).collect();
        // A learner is not among the voters, so its own clock is added.
        let clocks = voters.len() + usize::from(!voters.contains(&self.id));
        let mut observed = ClockOffsets { voters: clocks, ahead_ms: BTreeMap::new() };
        while let Some(answer) = answers.next().await {
            observed.ahead_ms.extend(answer);
            if is_settled(&observed) {
                // At once, so that an unreachable voter causes no delay.
                self.clock.record_comparison(reading, compare(&observed));
            }
        }
        self.clock.record_comparison(reading, compare(&observed));
        observed
    }

    /// The leader loses its quorum between two heartbeats if the round trip takes more than three quarters of their timeout.
    fn check_round_trip(&self, node: u64, round_trip: Duration) {
        let bound = self.heartbeat_timeout * 3 / 4;
        let mut slow_nodes = self.slow_nodes.lock().unwrap_or_else(PoisonError::into_inner);
        if round_trip <= bound {
            slow_nodes.remove(&node);
        } else if slow_nodes.insert(node) {
            tracing::warn!(
                node,
                ?round_trip,
                ?bound,
                "the round trip is too long for the heartbeat interval: raise raft.heartbeat_ms and the election \
                 timeouts on all nodes"
            );
        }
    }

    /// How far the clock of another node is ahead of `reading`, in milliseconds. It was read about halfway through the round
    /// trip.
    async fn ahead_ms(&self, node: u64, reading: Reading) -> Option<i64> {
        let sent_at = Instant::now();
        let remote_ms = self.forwarder.wall_clock(node, sent_at + ANSWER_TIMEOUT).await?;
        let round_trip = sent_at.elapsed();
        self.check_round_trip(node, round_trip);
        // Uses the elapsed time, not this node's current clock, which may have jumped since the reading.
        let since_reading = (sent_at + round_trip / 2).duration_since(reading.at);
        let ahead = i128::from(remote_ms) - i128::from(reading.wall.0) - since_reading.as_millis().cast_signed();
        Some(i64::try_from(ahead).unwrap_or(if ahead > 0 { i64::MAX } else { i64::MIN }))
    }
}
