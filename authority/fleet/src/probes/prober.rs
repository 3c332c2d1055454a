//! Port probes from every authority node. A server cannot determine by itself whether other machines reach it.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    AuthorityNodeId, ServerId, State,
    server::{Condition, Server},
};
use bursar_net::Lane;
use bursar_protocol::{MemberId, PROBE_REPORTS_MAX, PortRole, ProbeOutcome, ProbeReport, Probed};
use futures_util::{StreamExt, future::join_all, stream};
use tokio::time::{Instant, sleep};

use crate::{
    fleet::Shared,
    leader_rpc::{self, LeaderRequest},
    member_client::{MemberClient, addresses},
};

/// The most servers probed at a time.
const SERVERS_MAX: usize = 16;
/// Servers in one report to the leader. Each has three ports.
const REPORTED_SERVERS_MAX: usize = PROBE_REPORTS_MAX / 3;
/// The pause after a batch, for each of its servers. It limits the TLS handshakes of an idle node to 15 per second.
const PAUSE_PER_SERVER: Duration = Duration::from_millis(200);
/// The same while a new leader lacks results. A whole fleet at once would occupy a processor for seconds.
const PAUSE_PER_UNREPORTED_SERVER: Duration = Duration::from_millis(30);
/// Timeout of a report to the leader.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of probing one port.
struct PortProbeResult {
    port: PortRole,
    probed: Probed,
    at: Instant,
}

/// Probes all members periodically and reports the results to the leader.
pub(crate) async fn run(fleet: &Shared) -> ! {
    let (mut after, mut leader, mut unreported) = (None, None, 0);
    loop {
        if leader != fleet.node.leader() {
            (leader, unreported) = (fleet.node.leader(), fleet.node.latest().servers().len());
        }
        let batch = next_batch(&fleet.node.latest(), after);
        let pause = if unreported > 0 { PAUSE_PER_UNREPORTED_SERVER } else { PAUSE_PER_SERVER } * batch.len() as u32;
        // A batch that is not full ends the round.
        let (servers, next) = (batch.len(), batch.get(REPORTED_SERVERS_MAX - 1).map(|server| server.id));
        // After a lost report, the same servers are probed again: their next turn can be many minutes away.
        if batch.is_empty() || report(fleet, probe_batch(&fleet.members, batch).await).await {
            (after, unreported) = (next, unreported.saturating_sub(servers));
        }
        sleep(if after.is_some() { pause } else { pause.max(fleet.config.probe_interval) }).await;
    }
}

/// The members that follow `after`, as many as one report takes.
fn next_batch(state: &State, after: Option<ServerId>) -> Vec<Arc<Server>> {
    let following = state.servers().iter().filter(|server| Some(server.id) > after);
    let members = following.filter(|server| matches!(server.condition, Condition::Online | Condition::Offline));
    members.take(REPORTED_SERVERS_MAX).cloned().collect()
}

async fn probe_batch(client: &MemberClient, batch: Vec<Arc<Server>>) -> Vec<ProbeReport> {
    let probes: Vec<_> = batch.iter().map(|server| async move { (server.id, probe_server(client, server).await) }).collect();
    let results: Vec<_> = stream::iter(probes).buffer_unordered(SERVERS_MAX).collect().await;
    let ports = results.into_iter().flat_map(|(server, ports)| ports.into_iter().map(move |port| (server, port)));
    let reports = ports.map(|(server, PortProbeResult { port, probed, at })| {
        let ago_ms = u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
        ProbeReport { of: MemberId::Server(server), port, probed, ago_ms }
    });
    reports.collect()
}

/// Reports probe results to the leader, and returns whether it has received them.
async fn report(fleet: &Shared, reports: Vec<ProbeReport>) -> bool {
    let request = LeaderRequest::ProbeReports { node: AuthorityNodeId(fleet.dialer.me.member.id), reports };
    let response = fleet.node.relay(leader_rpc::encode(&request), Instant::now() + REPORT_TIMEOUT).await;
    response.inspect_err(|error| tracing::debug!(%error, "cannot report probe results to the leader")).is_ok()
}

/// Probes the three ports of a server, each at its primary address, then at the secondary one.
async fn probe_server(client: &MemberClient, server: &Server) -> Vec<PortProbeResult> {
    let ports = PortRole::of_server(&addresses(server), server.facts.addresses.ports);
    let probes = ports.map(|(port, addresses)| async move {
        let mut last = None;
        for address in addresses {
            let started = Instant::now();
            let outcome = ProbeOutcome::of_dialling(client.dial_at(server, &address, Lane::Probe).await, started.elapsed());
            let is_reached = outcome.is_reached();
            last = Some(PortProbeResult { port, probed: Probed { address, outcome }, at: Instant::now() });
            if is_reached {
                break;
            }
        }
        last
    });
    join_all(probes).await.into_iter().flatten().collect()
}
