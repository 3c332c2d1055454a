//! Each node probes all others. It measures the round trips, and gets their own measurements and stalls in return. So all nodes
//! derive the same timeouts, and any of them can name the voters that make no progress.

mod elections;
mod progress;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::{
    AuthorityNodeId, Level,
    authority_node::{AuthorityNode, Stall},
};
use bursar_net::Lane;
use bursar_storage::log::{RaftLog, SyncTimes};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    config::NodeConfig,
    counters::Meter,
    log::repair::LogRepair,
    network::forward::Forwarder,
    node::{leadership::Leadership, status::milliseconds},
    state_machine::published::PublishedState,
    timing::{Timeouts, Timing},
};

use elections::RecentElections;
use progress::Progress;

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// What a node has reported is dropped when it has not responded for this long.
const REPORT_AGE_MAX: Duration = Duration::from_secs(5);
/// The round trip is the shortest of this many probes. The others have waited in a queue or for a processor.
const SAMPLES: usize = 3;
/// A node counts as unreachable when this many probes in a row have failed.
const FAILED_PROBES: u32 = 3;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// An idle log is synced at this interval. Otherwise a disk that hangs would count until the next change needs it.
const IDLE_SYNC_INTERVAL: Duration = Duration::from_secs(10);

/// What one node observes.
// The nodes exchange this type. Unknown fields are ignored, so that later versions can add some.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The round trip to each node that responds to it.
    pub round_trips_ms: BTreeMap<AuthorityNodeId, u64>,
    /// Its own stall and, while it leads, those of its followers.
    pub stalls: BTreeMap<AuthorityNodeId, Stall>,
    /// The nodes that have not responded to it for some seconds.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unreachable: BTreeSet<AuthorityNodeId>,
    /// The version that it runs, unless that is on probation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven_version: Option<String>,
}

/// What a node knows about the links and the progress of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observations {
    pub timeouts: Timeouts,
    /// The reports of this node and of those that respond to it. That of an older version is empty.
    pub reports: BTreeMap<AuthorityNodeId, NodeReport>,
    /// The syncs of this node's log.
    pub syncs: SyncTimes,
    /// The elections that this node has seen within [`bursar_domain::authority_node::RECENT_ELECTIONS_MS`]. Leadership transfers
    /// do not count.
    pub recent_elections: u32,
}

impl Observations {
    /// Why a node makes no progress. The node itself knows the cause better than the leader.
    pub fn stall(&self, node: AuthorityNodeId) -> Option<Stall> {
        self.reports.values().filter_map(|report| report.stalls.get(&node).copied()).min()
    }

    /// Whether two nodes run, but cannot reach each other. If only one of them reports that, the other one has just started.
    pub fn is_link_broken(&self, one: AuthorityNodeId, other: AuthorityNodeId) -> bool {
        let misses = |from, to| self.reports.get(&from).is_some_and(|report| report.unreachable.contains(&to));
        misses(one, other) && misses(other, one)
    }

    /// Whether a node may still return to its former version by itself. Always false below level 6: those versions do not report it.
    pub fn is_on_trial(&self, node: &AuthorityNode) -> bool {
        // The report may be from the process before the switch.
        let proven = self.reports.get(&node.id).and_then(|report| report.proven_version.as_deref());
        node.supported >= Level::SIXTH && proven != Some(node.version.as_str())
    }

    /// The round trip between two nodes, as measured by the first one.
    pub fn round_trip_ms(&self, from: AuthorityNodeId, to: AuthorityNodeId) -> Option<u64> {
        self.reports.get(&from)?.round_trips_ms.get(&to).copied()
    }
}

pub(crate) struct Monitor {
    id: AuthorityNodeId,
    version: String,
    timing: Timing,
    log: RaftLog,
    observed: Mutex<Observed>,
}

#[derive(Default)]
struct Observed {
    links: BTreeMap<AuthorityNodeId, Link>,
    /// The probes that have failed since the last response of each node.
    failures: BTreeMap<AuthorityNodeId, u32>,
    stalls: BTreeMap<AuthorityNodeId, Stall>,
    elections: RecentElections,
    proven_version: Option<String>,
}

struct Link {
    samples_ms: VecDeque<u64>,
    report: NodeReport,
    responded_at: Instant,
}

impl Observed {
    fn current_links(&self) -> impl Iterator<Item = (AuthorityNodeId, &Link)> {
        self.links.iter().filter(|(_, link)| link.responded_at.elapsed() <= REPORT_AGE_MAX).map(|(node, link)| (*node, link))
    }

    fn report(&self) -> NodeReport {
        let round_trips = self.current_links().filter_map(|(node, link)| Some((node, *link.samples_ms.iter().min()?)));
        let unreachable = self.failures.iter().filter(|(_, failures)| **failures >= FAILED_PROBES).map(|(node, _)| *node);
        NodeReport {
            round_trips_ms: round_trips.collect(),
            stalls: self.stalls.clone(),
            unreachable: unreachable.collect(),
            proven_version: self.proven_version.clone(),
        }
    }
}

impl Monitor {
    pub(crate) fn new(config: &NodeConfig, timing: Timing, log: RaftLog) -> Self {
        let version = config.facts.version.clone();
        let observed = Observed { proven_version: Some(version.clone()), ..Observed::default() };
        Self { id: config.id, version, timing, log, observed: Mutex::new(observed) }
    }

    pub(crate) fn set_on_probation(&self, is_on_probation: bool) {
        self.observed().proven_version = (!is_on_probation).then(|| self.version.clone());
    }

    pub(crate) fn report(&self) -> NodeReport {
        self.observed().report()
    }

    pub(crate) fn observations(&self) -> Observations {
        let observed = self.observed();
        let others = observed.current_links().map(|(node, link)| (node, link.report.clone()));
        Observations {
            timeouts: self.timing.get(),
            reports: others.chain([(self.id, observed.report())]).collect(),
            syncs: self.log.sync_times(),
            recent_elections: observed.elections.count(),
        }
    }

    pub(crate) async fn probe_others(&self, leadership: &Leadership, forwarder: &Forwarder, published: &PublishedState) {
        loop {
            let next_round = Instant::now() + PROBE_INTERVAL;
            let membership = leadership.metrics().membership_config;
            let others: Vec<_> =
                membership.nodes().map(|(node, _)| AuthorityNodeId(*node)).filter(|node| *node != self.id).collect();
            self.observed().links.retain(|node, _| others.contains(node));
            self.observed().failures.retain(|node, _| others.contains(node));
            let probe = async |node| {
                if self.probe(node, forwarder, published, next_round).await.is_some() {
                    self.adapt_timeouts();
                } else {
                    *self.observed().failures.entry(node).or_default() += 1;
                }
            };
            join_all(others.into_iter().map(probe)).await;
            self.adapt_timeouts();
            sleep_until(next_round).await;
        }
    }

    async fn probe(
        &self,
        node: AuthorityNodeId,
        forwarder: &Forwarder,
        published: &PublishedState,
        deadline: Instant,
    ) -> Option<()> {
        let has_reports = published.state().authority_nodes().get(node).is_some_and(|row| row.supported >= Level::SIXTH);
        // The handshake must not count as the round trip.
        forwarder.peers.connect(node.0, Lane::Forward, deadline).await.ok()?;
        let sent_at = Instant::now();
        let report = match has_reports {
            true => forwarder.report(node.0, deadline).await?,
            false => forwarder.wall_clock(node.0, deadline).await.map(|_| NodeReport::default())?,
        };
        self.record(node, milliseconds(sent_at.elapsed()), report);
        if !self.timing.get().round_trip.is_zero() {
            // An election would otherwise begin with three round trips for a handshake.
            forwarder.peers.connect(node.0, Lane::Vote, deadline).await.ok()?;
        }
        Some(())
    }

    fn record(&self, node: AuthorityNodeId, round_trip_ms: u64, report: NodeReport) {
        let mut observed = self.observed();
        let mut samples_ms = observed.links.remove(&node).map(|link| link.samples_ms).unwrap_or_default();
        samples_ms.truncate(SAMPLES - 1);
        samples_ms.push_front(round_trip_ms);
        observed.failures.remove(&node);
        observed.links.insert(node, Link { samples_ms, report, responded_at: Instant::now() });
    }

    fn adapt_timeouts(&self) {
        let Observations { reports, timeouts: before, .. } = self.observations();
        let longest_ms = reports.values().flat_map(|report| report.round_trips_ms.values()).max();
        self.timing.set_round_trip_ms(longest_ms.copied());
        let Timeouts { heartbeat, lease, round_trip, .. } = self.timing.get();
        if lease != before.lease {
            tracing::info!(?round_trip, ?heartbeat, ?lease, "timeouts adapted");
        }
    }

    pub(crate) async fn watch_progress(
        &self,
        leadership: &Leadership,
        published: &PublishedState,
        repair: &LogRepair,
        meter: &Meter,
    ) {
        let (mut progress, mut idle_since) = (Progress::default(), (0, Instant::now()));
        let mut counted = SyncTimes::default();
        loop {
            let syncs = self.log.sync_times();
            meter.activity.record(|minute| minute.syncs.add(syncs.count - counted.count, syncs.total - counted.total));
            counted = syncs;
            let stalls = progress.stalls(&leadership.metrics(), published.applied_index(), syncs.pending, repair.is_done());
            let before = std::mem::replace(&mut self.observed().stalls, stalls.clone());
            for (node, stall) in stalls.iter().filter(|(node, stall)| before.get(node) != Some(stall)) {
                tracing::warn!(node = node.0, cause = %stall, "node makes no progress");
            }
            if syncs.count != idle_since.0 || syncs.pending.is_some() {
                idle_since = (syncs.count, Instant::now());
            } else if idle_since.1.elapsed() >= IDLE_SYNC_INTERVAL {
                // A failure stops the node.
                self.log.sync(Box::new(drop));
            }
            sleep(PROGRESS_INTERVAL).await;
        }
    }

    pub(crate) async fn watch_elections(&self, leadership: &Leadership, meter: &Arc<Meter>) {
        let replaced = || {
            self.observed().elections.record();
            meter.activity.record(|minute| minute.elections += 1);
        };
        elections::watch(leadership, meter, replaced).await;
    }

    fn observed(&self) -> MutexGuard<'_, Observed> {
        // No update panics halfway, so the value is consistent even if the lock is poisoned.
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
