//! Inspection of a machine before it is added: which machine answers at its addresses, which ports are reachable between it and
//! its future neighbours, and whether it is on the same network.

use std::time::Duration;

use bursar_domain::{DestinationId, destination, server::Condition};
use bursar_protocol::{connection_string::ConnectionString, servers::Inspection};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::{
    contact::{addresses_of, contact_address},
    obstacles::{Validity, obstacles, warnings},
    port_probes::{
        NOT_ONLINE, ProbedPort, connect_time, probe_from_nodes, probe_from_server, probe_port, reported_by_machine,
        targets_of_machine, targets_of_nodes, targets_of_servers, within_one_request,
    },
};
use crate::{fleet::Shared, member_client::addresses, probes::Latencies};

/// The most servers of the destination that take part.
const SERVERS_MAX: usize = 16;
/// Timeout of an inspection.
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(8);

/// Inspects the machine of a connection string and its surroundings.
pub(crate) async fn inspect(
    fleet: &Shared,
    string: &ConnectionString,
    destination: Option<DestinationId>,
    deadline: Instant,
) -> Inspection {
    let deadline = deadline.min(Instant::now() + INSPECTION_TIMEOUT);
    let state = fleet.node.latest();
    let mut servers: Vec<_> = destination.into_iter().flat_map(|id| destination::servers(&state, id)).collect();
    let left_out = servers.len().saturating_sub(SERVERS_MAX);
    servers.truncate(SERVERS_MAX);
    let machine_ports = targets_of_machine(string);
    let (online, silent): (Vec<_>, Vec<_>) = servers.iter().copied().partition(|server| server.condition == Condition::Online);
    let neighbours = targets_of_nodes(&state).chain(targets_of_servers(&online)).collect();
    let (requested, omitted) = within_one_request(neighbours);
    let probe: Vec<_> = requested.iter().flat_map(|target| &target.addresses).cloned().collect();

    let known = addresses_of(string);
    let contacts = join_all(known.iter().map(|address| contact_address(fleet, string, address, probe.clone(), deadline)));
    let from_nodes = probe_from_nodes(fleet, &state, &machine_ports, deadline);
    let from_servers = join_all(servers.iter().map(|server| probe_from_server(fleet, server, &machine_ports, deadline)));
    let at_servers = join_all(servers.iter().map(|server| probe_port(fleet, addresses(server), deadline)));
    let (contacts, from_nodes, from_servers, at_servers) = tokio::join!(contacts, from_nodes, from_servers, at_servers);

    let mut from_machine = reported_by_machine(string, &contacts, &requested, &omitted);
    // An offline server is unreachable for every machine, so it is not probed.
    from_machine.extend(targets_of_servers(&silent).map(|target| target.probed_by(&string.name, Err(NOT_ONLINE.to_owned()))));
    let from_servers: Vec<_> = from_servers.into_iter().flatten().collect();
    let is_of_server = |port: &&ProbedPort| servers.iter().any(|server| server.name.as_str() == port.found.to);
    let latencies = Latencies {
        between: connect_times(from_servers.iter().chain(from_machine.iter().filter(is_of_server))),
        to_machine: connect_times(&from_nodes),
        to_servers: at_servers.iter().flatten().filter_map(connect_time).collect(),
    };

    let now_ms = fleet.clock.now_unix_ms();
    let addresses: Vec<_> = contacts.iter().map(|contact| contact.found(now_ms)).collect();
    let ports: Vec<_> = from_nodes.into_iter().chain(from_servers).chain(from_machine).map(|port| port.found).collect();
    let Validity { is_valid, explanation, obstacle } = Validity::of(&contacts, &string.version);
    Inspection {
        guid: string.guid.to_string(),
        name: string.name.clone(),
        version: string.version.clone(),
        platform: string.platform.clone(),
        stands: is_valid,
        standing: explanation.to_owned(),
        obstacles: obstacles(&string.name, &addresses, &ports, obstacle),
        warnings: warnings(&addresses, latencies.excessive(), left_out),
        addresses,
        ports,
    }
}

fn connect_times<'p>(ports: impl IntoIterator<Item = &'p ProbedPort>) -> Vec<u64> {
    ports.into_iter().filter_map(|port| port.connect_us).collect()
}
