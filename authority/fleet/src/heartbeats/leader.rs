//! What this node observes of storage servers while it leads, held in memory only and dropped when it loses leadership.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use async_trait::async_trait;
use bursar_domain::{
    AuthorityNodeId, Command, ServerGuid, ServerId, State, StorePointId, Timestamp,
    plan::{
        failure_detection,
        free_space::{self, FileSystem},
    },
    server::{Condition, Server},
};
use bursar_net::WallClock;
use bursar_protocol::{Capacity, Heartbeat, MemberId, ProbeReport, servers::NodeDisk};
use bursar_raft::LeaderRpc;
use bytes::Bytes;
use serde_bytes::ByteBuf;
use tokio::time::Instant;

use super::{LastHeartbeat, Observation};
use crate::{
    config::FleetConfig,
    leader_rpc::{self, LeaderRequest, LeaderResponse},
    probes::{ProbeKey, ReachabilityMatrix},
};

/// Approximate size of a page of observations; one observation may exceed it.
const PAGE_BYTES: usize = 1 << 20;
/// The most store points kept of a heartbeat.
const STORE_POINTS_MAX: usize = 1_024;
/// Probe results in a page.
const PAGE_PROBES: usize = 8_192;
/// The fleet is reconnecting while this many online servers have no recent heartbeat.
const RECONNECTING_SERVERS_MIN: usize = 20;

/// What this node observes while it leads. Created before the Raft node, which passes it the requests that other nodes forward.
pub struct Observations {
    config: FleetConfig,
    clock: Arc<dyn WallClock>,
    /// The origin of `now_ms`.
    started_at: Instant,
    /// `None` while this node does not lead.
    current: Mutex<Option<LeaderObservations>>,
}

struct LeaderObservations {
    monitor: failure_detection::HeartbeatMonitor,
    heartbeats: BTreeMap<ServerId, LastHeartbeat>,
    reachability: ReachabilityMatrix,
    disks: BTreeMap<AuthorityNodeId, NodeDisk>,
}

impl Observations {
    /// Creates an instance without observations.
    pub fn new(config: FleetConfig, clock: Arc<dyn WallClock>) -> Self {
        Self { config, clock, started_at: Instant::now(), current: Mutex::default() }
    }

    /// Starts collecting observations, until the returned guard is dropped. Called when this node becomes leader.
    pub(crate) fn collect(self: &Arc<Self>) -> ObservationGuard {
        let monitor = failure_detection::HeartbeatMonitor::new(self.config.detection_window_ms(), self.now_ms());
        let (heartbeats, disks) = (BTreeMap::new(), BTreeMap::new());
        *self.current() = Some(LeaderObservations { monitor, heartbeats, reachability: ReachabilityMatrix::default(), disks });
        ObservationGuard(Arc::clone(self))
    }

    /// Whether the machine that currently is `server` sent a heartbeat within the detection window.
    pub(crate) fn has_heartbeat(&self, server: &Server) -> bool {
        self.current().as_ref().is_some_and(|current| current.monitor.is_answering(server))
    }

    /// Whether a server may still return to its former version by itself. Versions before level 7 do not report that.
    pub(crate) fn is_on_trial(&self, server: &Server) -> bool {
        let current = self.current();
        let last = current.as_ref().and_then(|current| current.heartbeats.get(&server.id));
        last.is_none_or(|last| last.heartbeat.version != server.facts.program.version.as_str())
    }

    /// The number of reporting servers, and of observed ports.
    pub(crate) fn tally(&self) -> (u64, u64) {
        let current = self.current();
        current.as_ref().map_or((0, 0), |current| (current.heartbeats.len() as u64, current.reachability.count()))
    }

    fn record_heartbeat(&self, server: ServerId, guid: ServerGuid, mut heartbeat: Heartbeat) -> Option<LeaderResponse> {
        let (now_ms, at) = (self.now_ms(), Timestamp(self.clock.now_unix_ms()));
        let clock_ahead_ms = i64::try_from(i128::from(heartbeat.now.0) - i128::from(at.0)).unwrap_or(i64::MAX);
        while heartbeat.store_points.len() > STORE_POINTS_MAX {
            heartbeat.store_points.pop_last();
        }
        let reports = mem::take(&mut heartbeat.probe_reports);
        let mut current = self.current();
        let LeaderObservations { monitor, heartbeats, reachability, .. } = current.as_mut()?;
        monitor.record_heartbeat(server, guid, now_ms);
        let before = heartbeats.insert(server, LastHeartbeat { guid, at, clock_ahead_ms, heartbeat });
        if before.is_some_and(|before| before.guid != guid) {
            // The server was replaced by another machine, so the probe results of the old one no longer apply.
            reachability.remove_prober(MemberId::Server(server));
        }
        reachability.record(MemberId::Server(server), reports, now_ms);
        let again_ms = u64::try_from(self.config.heartbeat_interval().as_millis()).unwrap_or(u64::MAX);
        Some(LeaderResponse::HeartbeatReceived { again_ms })
    }

    fn record_heartbeats(&self, requests: &[ByteBuf]) -> Option<LeaderResponse> {
        let mut response = None;
        for request in requests {
            let LeaderRequest::Heartbeat { server, guid, heartbeat } = decode_request(request)? else { return None };
            response = Some(self.record_heartbeat(server, guid, *heartbeat)?);
        }
        response
    }

    fn record_probes(&self, node: AuthorityNodeId, reports: Vec<ProbeReport>) -> Option<LeaderResponse> {
        let now_ms = self.now_ms();
        self.current().as_mut()?.reachability.record(MemberId::AuthorityNode(node), reports, now_ms);
        Some(LeaderResponse::ProbeReportsReceived)
    }

    fn record_disk(&self, node: AuthorityNodeId, disk: NodeDisk) -> Option<LeaderResponse> {
        let mut current = self.current();
        let disks = &mut current.as_mut()?.disks;
        disks.insert(node, disk);
        Some(LeaderResponse::Disks { disks: disks.clone() })
    }

    fn probes_page(&self, server: ServerId, after: Option<ProbeKey>) -> Option<LeaderResponse> {
        let now_ms = self.now_ms();
        let (probes, more) = self.current().as_ref()?.reachability.between(server, after, PAGE_PROBES, now_ms);
        Some(LeaderResponse::PortProbes { probes, more })
    }

    fn observations_page(&self, after: Option<ServerId>) -> Option<LeaderResponse> {
        let current = self.current();
        let LeaderObservations { heartbeats, reachability, .. } = current.as_ref()?;
        let mut following = heartbeats.range(after.map_or(ServerId(0), |after| ServerId(after.0.saturating_add(1)))..);
        let (mut observations, mut bytes) = (Vec::new(), 0);
        for (server, last_heartbeat) in following.by_ref() {
            let (ports_tried, ports_closed) = reachability.tally(MemberId::Server(*server));
            let observation = Observation {
                server: *server,
                last_heartbeat: last_heartbeat.clone(),
                ports_tried,
                ports_closed,
                secondary_only: reachability.is_reached_at_secondary_only(*server),
            };
            bytes += leader_rpc::encode(&observation).len();
            observations.push(observation);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Some(LeaderResponse::Observations { observations, more: following.next().is_some() })
    }

    /// Milliseconds since this instance was created.
    fn now_ms(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn current(&self) -> MutexGuard<'_, Option<LeaderObservations>> {
        // Every operation leaves the value consistent, so a poisoned lock is usable.
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl LeaderRpc for Observations {
    async fn answer(&self, message: Bytes) -> Option<Bytes> {
        let answer = match decode_request(&message)? {
            LeaderRequest::Heartbeat { server, guid, heartbeat } => self.record_heartbeat(server, guid, *heartbeat)?,
            LeaderRequest::Heartbeats { requests } => self.record_heartbeats(&requests)?,
            LeaderRequest::ProbeReports { node, reports } => self.record_probes(node, reports)?,
            LeaderRequest::Disk { node, disk } => self.record_disk(node, disk)?,
            LeaderRequest::Observations { after } => self.observations_page(after)?,
            LeaderRequest::PortProbes { server, after } => self.probes_page(server, after)?,
        };
        Some(leader_rpc::encode(&answer))
    }
}

fn decode_request(message: &[u8]) -> Option<LeaderRequest> {
    leader_rpc::decode(message)
        .inspect_err(|error| tracing::warn!(%error, "cannot decode a request of another node. Run the same version on all nodes"))
        .ok()
}

/// Keeps observations being collected until it is dropped.
pub(crate) struct ObservationGuard(Arc<Observations>);

impl ObservationGuard {
    /// Checks for silent servers and low disk space, and gives the commands to propose. `unconfirmed_ms` is the time since a
    /// majority last confirmed this leader, `None` if none did yet. Drops observations of servers that `state` does not have.
    /// `now` is ledger time.
    pub(crate) fn plan(&self, state: &State, now: Timestamp, unconfirmed_ms: Option<u64>) -> Vec<Command> {
        let now_ms = self.0.now_ms();
        let mut current = self.0.current();
        let Some(LeaderObservations { monitor, heartbeats, reachability, disks }) = current.as_mut() else { return Vec::new() };
        disks.retain(|node, _| state.authority_nodes().get(*node).is_some_and(|row| row.intent.is_present()));
        let joined_ms = |server: &Server| now_ms.saturating_sub(now.0.saturating_sub(server.changed.at.0));
        reachability.remove_unknown_servers(state, joined_ms);
        monitor.begin_check(now_ms, unconfirmed_ms);
        let mut commands = failure_detection::plan(state, monitor, now);
        let reporting = heartbeats.len();
        heartbeats.retain(|server, last| {
            let row = state.servers().get(*server).filter(|row| row.is_present());
            if let Some(row) = row.filter(|row| row.facts.guid == last.guid && monitor.is_answering(row)) {
                commands.extend(free_space::plan(state, row, file_systems(&last.heartbeat)));
            }
            row.is_some()
        });
        // The monitor has the same servers.
        if heartbeats.len() < reporting {
            monitor.remove_unknown_servers(state);
        }
        commands
    }

    /// How far the clocks of the online servers are ahead of this node's, in milliseconds. `None` while the fleet is reconnecting,
    /// because heartbeats are then delayed. That ends when the missing servers respond or are reported offline.
    pub(crate) fn clocks_ahead_ms(&self, state: &State) -> Option<Vec<(ServerId, i64)>> {
        let current = self.0.current();
        let LeaderObservations { monitor, heartbeats, .. } = current.as_ref()?;
        let online = state.servers().iter().filter(|row| row.is_present() && row.condition == Condition::Online);
        let (answering, missing): (Vec<_>, Vec<_>) = online.partition(|row| monitor.is_answering(row));
        let clocks = answering.into_iter().filter_map(|row| Some((row.id, heartbeats.get(&row.id)?.clock_ahead_ms)));
        (missing.len() < RECONNECTING_SERVERS_MIN).then(|| clocks.collect())
    }
}

/// The file systems whose device the server reported.
fn file_systems(heartbeat: &Heartbeat) -> impl Iterator<Item = (StorePointId, FileSystem)> {
    heartbeat.store_points.iter().filter_map(|(id, capacity)| {
        let Capacity { total, free, device, .. } = *capacity;
        Some((*id, FileSystem { device: device?, free_bytes: free, total_bytes: total }))
    })
}

impl Drop for ObservationGuard {
    fn drop(&mut self) {
        *self.0.current() = None;
    }
}
