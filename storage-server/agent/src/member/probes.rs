//! Probes the ports of the authority nodes and of the other servers of the same destination. A probe includes the handshake,
//! which verifies the identity of the answering node.

use std::{sync::Arc, time::Duration};

use bursar_archives::scheduler::dial_address;
use bursar_domain::{Projection, ServerId, projection::NodeAddresses};
use bursar_net::{Address, Dialer, Lane, Member, StoreId};
use bursar_protocol::{MemberId, PortRole, ProbeOutcome, Probed};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout_at},
};

use super::{
    FleetProjection,
    probe_results::{ProbeResults, ProbedPort},
};
use crate::{
    membership::handshake_store_id,
    tcp_probe::{PROBE_TIMEOUT, run_concurrently},
};

/// Minimum pause between two rounds.
const INTERVAL_MIN: Duration = Duration::from_secs(10);
/// Pause per port: the more ports there are, the less often each is probed, and the less often this server is probed.
pub(super) const INTERVAL_PER_PORT: Duration = Duration::from_millis(200);
/// Pause per server of the fleet, and its limit: all servers probe the same authority nodes, and each probe is a TLS handshake.
const INTERVAL_PER_SERVER: Duration = Duration::from_millis(100);
const FLEET_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// Minimum pause between two runs, even if new ports appear.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Probes the ports of other machines.
pub(super) struct Probes {
    pub dialer: Dialer,
    pub fleet_projection: watch::Receiver<FleetProjection>,
    pub probe_results: Arc<ProbeResults>,
}

struct Target {
    port: ProbedPort,
    to: Member,
    store: Option<StoreId>,
    /// Addresses to try; the first that answers is used.
    addresses: Vec<Address>,
}

impl Probes {
    /// Probes all ports periodically, and new ports immediately.
    pub(super) async fn run(mut self) -> ! {
        let mut next_round = Instant::now();
        loop {
            let fleet_projection = self.fleet_projection.wait_for(|fleet_projection| fleet_projection.projection.is_some()).await;
            let Some(fleet) = fleet_projection.ok().and_then(|fleet_projection| fleet_projection.fleet().cloned()) else {
                // The sender is gone: the server is shutting down.
                std::future::pending::<!>().await;
            };
            let targets = targets(&fleet);
            let (ports, is_round) = (targets.len(), Instant::now() >= next_round);
            self.probe_results.retain_ports(&targets.iter().map(|target| target.port).collect());
            self.probe_results.set_round_interval(fleet_interval(fleet.server));
            let due = targets.into_iter().filter(|target| is_round || !self.probe_results.has(target.port));
            run_concurrently(due.map(|target| target.probe(self.dialer.clone(), Arc::clone(&self.probe_results)))).await;
            if is_round {
                next_round = Instant::now() + interval(ports).max(fleet_interval(fleet.server));
            }
            sleep(PAUSE_MIN).await;
            let targets_changed =
                |fleet_projection: &FleetProjection| fleet_projection.fleet().is_some_and(|now| !have_same_targets(now, &fleet));
            // Wakes for the next round, for new ports, or because the sender is gone, which is handled above.
            let _ = timeout_at(next_round, self.fleet_projection.wait_for(targets_changed)).await;
        }
    }
}

impl Target {
    async fn probe(self, dialer: Dialer, probe_results: Arc<ProbeResults>) {
        let Self { port, to, store, addresses } = self;
        let mut last = None;
        for address in addresses {
            let started_at = Instant::now();
            let attempt = dialer.dial(&address, to, store, Lane::Probe, PROBE_TIMEOUT).await;
            let outcome = ProbeOutcome::of_dialling(attempt, started_at.elapsed());
            let is_reached = outcome.is_reached();
            last = Some(Probed { address, outcome });
            if is_reached {
                break;
            }
        }
        if let Some(probed) = last {
            probe_results.record_result(port, probed, Instant::now());
        }
    }
}

fn interval(ports: usize) -> Duration {
    INTERVAL_PER_PORT.saturating_mul(u32::try_from(ports).unwrap_or(u32::MAX)).max(INTERVAL_MIN)
}

/// The projection has only the server's own destination. Ids are sequential, so the server's id estimates the size of the fleet.
fn fleet_interval(server: ServerId) -> Duration {
    INTERVAL_PER_SERVER.saturating_mul(u32::try_from(server.0).unwrap_or(u32::MAX)).min(FLEET_INTERVAL_MAX)
}

fn have_same_targets(one: &Projection, other: &Projection) -> bool {
    one.authority == other.authority && one.peers == other.peers
}

/// All ports to probe.
fn targets(fleet: &Projection) -> Vec<Target> {
    let nodes = fleet.authority.iter().flat_map(|(node, NodeAddresses { control, peer })| {
        let (of, to) = (MemberId::AuthorityNode(*node), Member::authority(node.0));
        let at = move |port, address| Target { port: (of, port), to, store: None, addresses: vec![address] };
        [(PortRole::Peer, peer), (PortRole::Control, control)].map(|(port, address)| Some(at(port, dial_address(address)?)))
    });
    let peers = fleet.peers.iter().flat_map(|(server, peer)| {
        let (of, to, store) = (MemberId::Server(*server), Member::server(server.0), Some(handshake_store_id(peer.guid)));
        let addresses = &peer.addresses;
        let control: Vec<_> =
            [Some(&addresses.primary), addresses.secondary.as_ref()].into_iter().flatten().filter_map(dial_address).collect();
        let ports = PortRole::of_server(&control, addresses.ports);
        ports.map(|(port, addresses)| Some(Target { port: (of, port), to, store, addresses }))
    });
    nodes.chain(peers).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_interval_grows_with_the_number_of_ports() {
        assert_eq!([0, 9, 50, 300, 30_000].map(|ports| interval(ports).as_secs()), [10, 10, 10, 60, 6_000]);
    }

    #[test]
    fn probe_interval_grows_with_the_fleet_up_to_a_limit() {
        assert_eq!([100, 300, 2_000].map(|id| fleet_interval(ServerId(id)).as_secs()), [10, 30, 60]);
    }
}
