//! Liveness, readiness and metrics of the node, for monitoring.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, Version, header},
    response::{IntoResponse, Response},
};
use bursar_domain::{self as domain, Permission, authority_node::AuthorityNode};
use bursar_wire::{
    cookie,
    query::ReadinessQuery,
    servers::FleetCounters,
    status::{Readiness, ReadinessCheck},
};
use tokio::time::Instant;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    backends::authority::{Consistency, Counters, NodeStatus, RaftRole},
    http::{failure::Failure, parameters::Parameters, response},
    metrics::{self, Page},
    read::resource::View,
};

/// How long a request for the metrics waits for others.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

/// The client's address. The listener adds it to every request.
#[derive(Clone, Copy, Debug)]
pub struct RemoteAddress(pub SocketAddr);

/// The routes. `metrics` authenticates the client itself.
pub(crate) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(livez)).routes(routes!(readyz)).routes(routes!(metrics))
}

/// Check whether the node is alive.
#[utoipa::path(get, path = "/livez", tag = "health", operation_id = "livez",
    responses(
        (status = 200, description = "The node is alive.", body = String),
        (status = 503, description = "The node has stopped.", body = String)))]
async fn livez(State(service): State<Service>) -> Response {
    match service.authority.status().role {
        RaftRole::Stopped => (StatusCode::SERVICE_UNAVAILABLE, "stopped\n").into_response(),
        _ => "ok\n".into_response(),
    }
}

/// Check whether the node is ready to serve linearizable reads and changes.
///
/// A node is ready if it has recovered, knows a leader, a quorum has confirmed within the last three election timeouts that it is
/// up to date, and neither it nor the leader is stalled. Load balancers should send requests to ready nodes only. A node that is
/// not ready still serves reads with `consistency=stale`.
#[utoipa::path(get, path = "/readyz", tag = "health", operation_id = "readyz", params(ReadinessQuery),
    responses(
        (status = 200, description = "The node is ready.", body = Readiness),
        (status = 503, description = "The node is not ready.", body = Readiness),
        (status = 400, description = "The request is malformed.")))]
async fn readyz(State(service): State<Service>, Parameters(query): Parameters<ReadinessQuery>) -> Response {
    let state = service.authority.latest();
    let status = service.authority.status();
    let checks = readiness_checks(&status, &state);
    let ready = checks.iter().all(|check| check.passed);
    let cluster = state.cluster().map(|cluster| cluster.id.to_string());
    let (cluster, checks) = if query.verbose.is_some() { (cluster, checks) } else { (None, Vec::new()) };
    let mut response = response::json(&state, &Readiness { ready, cluster, checks });
    if !ready {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    response
}

fn readiness_checks(status: &NodeStatus, state: &domain::State) -> Vec<ReadinessCheck> {
    let check = |code: &str, passed: bool, good: String, bad: &str| ReadinessCheck {
        code: code.into(),
        passed,
        detail: if passed { good } else { bad.to_owned() },
    };
    let leader = status.leader.map(|leader| leader.to_string()).unwrap_or_default();
    let stalled =
        [Some(status.id), status.leader].into_iter().flatten().find_map(|node| Some((node, status.observations.stall(node)?)));
    vec![
        check("running", status.role != RaftRole::Stopped, "The node is running.".into(), "The node has stopped."),
        check(
            "recovered",
            status.recovered,
            format!("The node has applied everything that was committed before it started, up to {}.", state.cursor()),
            "The node has not yet applied everything that was committed before it started.",
        ),
        check(
            "founded",
            state.cluster().is_some(),
            "The node belongs to a cluster.".into(),
            "The node does not belong to a cluster yet.",
        ),
        check("leader_known", status.leader.is_some(), format!("The leader is {leader}."), "The node knows no leader."),
        check(
            "quorum_confirmed",
            status.confirmed,
            "A quorum has recently confirmed that the node is up to date.".into(),
            "No quorum has recently confirmed that the node is up to date.",
        ),
        check(
            "progress",
            stalled.is_none(),
            "Neither the node nor its leader is stalled.".into(),
            &stalled.map(|(node, stall)| format!("Authority node {} makes no progress: {stall}.", node.0)).unwrap_or_default(),
        ),
    ]
}

/// Get the metrics of the node in the Prometheus text format.
///
/// Requests from the node's own machine need no token, unless a proxy has forwarded them. A token needs `cluster.read` for the
/// whole fleet.
#[utoipa::path(get, path = "/metrics", tag = "health", operation_id = "metrics",
    responses(
        (status = 200, description = "The metrics.", body = String, content_type = "text/plain"),
        (status = 400, description = "The request is malformed."),
        (status = 401, description = "The request comes from another machine and has no valid token."),
        (status = 403, description = "The request comes from another machine, and its token lacks `cluster.read`."),
        (status = 503, description = "The node cannot validate the token at the moment.")))]
async fn metrics(
    State(service): State<Service>,
    remote: Option<Extension<RemoteAddress>>,
    version: Version,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let is_local = remote.is_some_and(|Extension(RemoteAddress(address))| address.ip().to_canonical().is_loopback());
    if !is_local || service.is_forwarded(version, &headers) {
        let caller = service.authenticate(&headers, Consistency::Stale).await?;
        let caller = Caller { permission: Some(Permission::ClusterRead), ..caller };
        let state = service.authority.latest();
        caller.check(&state, service.now())?;
        caller.check_for_fleet(&state)?;
    }
    let mut page = Page::default();
    service.metrics.write(&mut page);
    service.write_node(&mut page);
    let view = View::current(service.authority.latest(), &service);
    let work = move || {
        metrics::write_protection(&mut page, &view);
        Ok(page)
    };
    let page = service.compute(&service.scrapes, Instant::now() + SCRAPE_TIMEOUT, work).await?;
    Ok(([(header::CONTENT_TYPE, HeaderValue::from_static(metrics::CONTENT_TYPE))], page.into_text()).into_response())
}

impl Service {
    /// Whether a request has the signs of a proxy: a header about the client, the name of another host, or the form that nginx
    /// uses by default.
    fn is_forwarded(&self, version: Version, headers: &HeaderMap) -> bool {
        let (state, node) = (self.authority.latest(), self.authority.status().id);
        let is_own = |host: &str| {
            let is_advertised = |node: &Arc<AuthorityNode>| node.api_address.as_str().eq_ignore_ascii_case(host);
            cookie::is_loopback(host) || state.authority_nodes().get(node).is_some_and(is_advertised)
        };
        headers
            .keys()
            .any(|name| matches!(name.as_str(), "forwarded" | "via" | "x-real-ip") || name.as_str().starts_with("x-forwarded-"))
            || headers.get(header::HOST).is_some_and(|host| !host.to_str().is_ok_and(is_own))
            || (version == Version::HTTP_10 && headers.contains_key(header::CONNECTION))
    }

    fn write_node(&self, page: &mut Page) {
        let state = self.authority.latest();
        let status = self.authority.status();
        let in_progress = self.config.requests_max.saturating_sub(self.permits.available_permits());
        let unauthenticated =
            self.config.unauthenticated_requests_max.saturating_sub(self.unauthenticated_permits.available_permits());
        page.single("bursar_http_requests_under_way", "gauge", "Requests in progress.", in_progress);
        page.single(
            "bursar_http_strangers_under_way",
            "gauge",
            "Requests of unauthenticated clients in progress.",
            unauthenticated,
        );
        page.single("bursar_streams_open", "gauge", "Open event streams.", self.streams.total());
        page.single("bursar_http_buffer_bytes", "gauge", "Memory for request bodies and unread responses.", self.buffers.total());
        page.single("bursar_transfers_open", "gauge", "Release files being uploaded or downloaded.", self.transfers.count());
        let is_ready = readiness_checks(&status, &state).iter().all(|check| check.passed);
        page.single(
            "bursar_ready",
            "gauge",
            "1 if this node serves changes and linearizable reads, as in /readyz.",
            u8::from(is_ready),
        );
        page.single("bursar_revision", "gauge", "Last revision applied by this node.", state.revision());
        page.single("bursar_epoch", "gauge", "Epoch of the ledger; rises with each restore or recovery.", state.epoch());
        page.single("bursar_raft_term", "gauge", "Current Raft term.", status.term);
        page.single(
            "bursar_raft_leader",
            "gauge",
            "Number of the leader, or 0 if unknown.",
            status.leader.map_or(0, |node| node.0),
        );
        page.single("bursar_raft_is_leader", "gauge", "1 if this node is the leader.", u8::from(status.role == RaftRole::Leader));
        for (name, help, index) in [
            ("bursar_raft_last_log_index", "Index of the last log entry.", status.last_log),
            ("bursar_raft_committed_index", "Index of the last committed log entry.", status.committed),
            ("bursar_raft_applied_index", "Index of the last applied log entry.", status.applied),
            ("bursar_raft_purged_index", "Index of the last purged log entry.", status.purged),
            ("bursar_raft_checkpoint_index", "Log index of the last checkpoint.", status.snapshot),
        ] {
            if let Some(index) = index {
                page.single(name, "gauge", help, index);
            }
        }
        if let Some(silence_ms) = status.quorum_last_ack_ms {
            page.single("bursar_raft_quorum_silence_ms", "gauge", "Time since a quorum last answered the leader.", silence_ms);
        }
        for (name, help, count) in [
            ("bursar_log_syncs_total", "Syncs of the log to disk.", status.log.syncs),
            ("bursar_log_groups_total", "Batches of entries written to the log.", status.log.groups),
            ("bursar_log_entries_total", "Entries written to the log.", status.log.entries),
        ] {
            page.single(name, "counter", help, count);
        }
        metrics::write_observations(page, &status);
        metrics::write_alerts(page, &state);
        write_counters(page, &self.authority.counters());
        write_fleet_counters(page, &self.fleet.counters());
        page.family("bursar_raft_peer_lag_entries", "gauge", "Replication lag of a peer in log entries.");
        for peer in &status.peers {
            if let Some(lag) = peer.lag {
                page.sample("bursar_raft_peer_lag_entries", &[("node", &peer.id.0.to_string())], lag);
            }
        }
    }
}

fn write_counters(page: &mut Page, counters: &Counters) {
    for (name, help, count) in [
        ("elections_started", "Elections started by this node.", counters.elections_started),
        ("elections_won", "Elections won by this node.", counters.elections_won),
        ("elections_lost", "Elections started but not won by this node.", counters.elections_lost),
        ("votes_received", "Vote requests received.", counters.votes_received),
        ("pre_votes_received", "Pre-vote requests received.", counters.pre_votes_received),
        ("transfers_received", "Leadership transfers to this node.", counters.transfers_received),
        ("appends_received", "Append requests received, including heartbeats.", counters.appends_received),
        ("snapshots_sent", "Snapshots sent completely.", counters.snapshots_sent),
        ("snapshot_chunks_sent", "Snapshot chunks sent.", counters.snapshot_chunks_sent),
        ("snapshot_records_sent", "Records sent with snapshots.", counters.snapshot_records_sent),
        ("snapshots_installed", "Snapshots installed.", counters.snapshots_installed),
        ("snapshot_chunks_received", "Snapshot chunks received.", counters.snapshot_chunks_received),
        ("snapshot_records_received", "Records received with snapshots.", counters.snapshot_records_received),
        ("checkpoints_written", "Checkpoints of the state written.", counters.checkpoints_written),
        ("submissions_forwarded", "Submissions forwarded to the leader.", counters.submissions_forwarded),
        ("submissions_received", "Submissions received from other nodes.", counters.submissions_received),
        ("messages_relayed", "Messages forwarded to the leader.", counters.messages_relayed),
        ("batches_proposed", "Batches of submissions proposed to Raft.", counters.batches_proposed),
        ("submissions_overloaded", "Submissions rejected because of overload.", counters.submissions_overloaded),
        ("read_rounds", "Quorum rounds that confirmed the leader for linearizable reads.", counters.read_rounds),
        ("linearizable_reads", "Linearizable reads served by these quorum rounds.", counters.linearizable_reads),
        ("proposals_decided", "Proposals decided.", counters.proposals_decided),
        ("decisions_panicked", "Proposals whose decision panicked because of a bug.", counters.decisions_panicked),
        ("connections_made", "Connections opened to other nodes.", counters.connections_made),
    ] {
        page.single(&format!("bursar_raft_{name}_total"), "counter", help, count);
    }
    let pending = counters.submissions_under_way;
    page.single("bursar_raft_submissions_under_way", "gauge", "Submissions waiting for a decision.", pending);
}

fn write_fleet_counters(page: &mut Page, counters: &FleetCounters) {
    for (name, help, count) in [
        ("servers_heard", "Storage servers that have reported to the leader; 0 on other nodes.", counters.servers_reporting),
        ("ports_observed", "Ports with a probe result on the leader; 0 on other nodes.", counters.ports_observed),
        ("feeds_open", "Open event feeds of storage servers.", counters.feeds_open),
    ] {
        page.single(&format!("bursar_fleet_{name}"), "gauge", help, count);
    }
    for (name, help, count) in [
        ("heartbeats_relayed", "Heartbeats answered by the leader.", counters.heartbeats_relayed),
        ("heartbeats_unanswered", "Heartbeats that no leader answered before the timeout.", counters.heartbeats_unanswered),
        ("notices_noted", "Status updates of storage servers recorded in the ledger.", counters.status_updates_recorded),
        ("feeds_opened", "Event feeds opened.", counters.feeds_opened),
        ("feed_records", "Records sent on event feeds.", counters.feed_records),
        ("feed_readers_too_slow", "Event feeds closed because of a write timeout.", counters.feed_readers_too_slow),
    ] {
        page.single(&format!("bursar_fleet_{name}_total"), "counter", help, count);
    }
}
