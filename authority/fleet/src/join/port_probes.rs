//! Probes the ports between a machine and its future neighbours, in both directions.
//!
//! | direction | probed by |
//! |---|---|
//! | this node to the machine | this node |
//! | the machine to its neighbours | the machine, if it answers and accepts the connection string |
//! | a server of the destination to the machine | that server, if it is online and answers |
//! | another authority node to the machine | not probed: nodes probe members only |
//!
//! A port that was not probed is reported as such, with the reason.

use std::time::Duration;

use bursar_domain::{
    AuthorityNodeId, State,
    server::{Condition, Ports, Server},
};
use bursar_net::Address;
use bursar_protocol::{
    JoinResponse, PROBED_MAX, PortRole, ProbeOutcome, Probed,
    connection_string::ConnectionString,
    servers::{PathState, PortFound},
};
use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};

use super::contact::{AddressContact, addresses_of};
use crate::{
    fleet::Shared,
    member_client::{addresses, parse_address},
    probes::path_state,
};

/// Timeout of the probes by a server of the destination.
const NEIGHBOUR_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of one probe. TCP sends a lost SYN again after one second.
const PORT_TIMEOUT: Duration = Duration::from_secs(2);
/// Why ports of, or from, a server were not probed.
pub(super) const NOT_ONLINE: &str = "the server is not online";

/// A port with its possible addresses. It is reachable if one of them is.
pub(super) struct ProbeTarget {
    of: String,
    port: PortRole,
    pub addresses: Vec<Address>,
}

/// A probe result, or why the port was not probed.
pub(super) struct ProbedPort {
    pub found: PortFound,
    /// Connect time in microseconds, if the port was reached.
    pub connect_us: Option<u64>,
}

impl ProbeTarget {
    pub(super) fn probed_by(&self, by: &str, outcome: Result<ProbeOutcome, String>) -> ProbedPort {
        let connect_us = outcome.as_ref().ok().and_then(connect_time);
        let (state, detail) = match outcome {
            Ok(outcome) => path_state(outcome),
            Err(why) => (PathState::NotTried, Some(why)),
        };
        let port = self.addresses.first().map_or(0, Address::port);
        let found = PortFound { from: by.to_owned(), to: self.of.clone(), port, role: self.port, state, detail };
        ProbedPort { found, connect_us }
    }
}

/// The time in microseconds until the connection was established.
pub(super) fn connect_time(outcome: &ProbeOutcome) -> Option<u64> {
    match outcome {
        ProbeOutcome::Reached { after_us } => Some(*after_us),
        _ => None,
    }
}

pub(super) fn targets_of_machine(string: &ConnectionString) -> Vec<ProbeTarget> {
    let ports = Ports { peer: string.peer_port, transfer: string.transfer_port };
    let targets = PortRole::of_server(&addresses_of(string), ports);
    targets.map(|(port, addresses)| ProbeTarget { of: string.name.clone(), port, addresses }).into()
}

pub(super) fn targets_of_nodes(state: &State) -> impl Iterator<Item = ProbeTarget> {
    let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present());
    nodes.flat_map(|node| {
        [(PortRole::Peer, &node.peer_address), (PortRole::Control, &node.control_address)].map(|(port, address)| ProbeTarget {
            of: node.id.to_string(),
            port,
            addresses: parse_address(address).into_iter().collect(),
        })
    })
}

pub(super) fn targets_of_servers(servers: &[&Server]) -> impl Iterator<Item = ProbeTarget> {
    servers.iter().flat_map(|server| {
        let targets = PortRole::of_server(&addresses(server), server.facts.addresses.ports);
        targets.map(|(port, addresses)| ProbeTarget { of: server.name.to_string(), port, addresses })
    })
}

/// Splits off the ports that exceed the limit of one request.
pub(super) fn within_one_request(mut targets: Vec<ProbeTarget>) -> (Vec<ProbeTarget>, Vec<ProbeTarget>) {
    let mut addresses = 0;
    let fits = |target: &ProbeTarget| {
        addresses += target.addresses.len();
        addresses <= PROBED_MAX
    };
    let fitting = targets.iter().map(fits).take_while(|fits| *fits).count();
    let others = targets.split_off(fitting);
    (targets, others)
}

/// Probes the machine's ports from this node. Other authority nodes are listed as not having probed.
pub(super) async fn probe_from_nodes(
    fleet: &Shared,
    state: &State,
    targets: &[ProbeTarget],
    deadline: Instant,
) -> Vec<ProbedPort> {
    let here = AuthorityNodeId(fleet.dialer.me.member.id);
    let probes = targets.iter().map(|target| probe_port(fleet, target.addresses.clone(), deadline));
    let outcomes = join_all(probes).await;
    let from_here = targets.iter().zip(outcomes).map(|(target, outcome)| {
        let outcome = outcome.ok_or_else(|| "no address, or the request timed out".to_owned());
        target.probed_by(&here.to_string(), outcome)
    });
    let others = state.authority_nodes().iter().filter(|node| node.intent.is_present() && node.id != here);
    let from_others = others.flat_map(|node| {
        let why = format!("only {here}, which handles this request, probes a machine that is not a member yet");
        targets.iter().map(move |target| target.probed_by(&node.id.to_string(), Err(why.clone())))
    });
    from_here.chain(from_others).collect()
}

/// Probes the machine's ports from a server of the destination.
pub(super) async fn probe_from_server(
    fleet: &Shared,
    server: &Server,
    targets: &[ProbeTarget],
    deadline: Instant,
) -> Vec<ProbedPort> {
    let probe = targets.iter().flat_map(|target| &target.addresses).cloned().collect();
    let deadline = deadline.min(Instant::now() + NEIGHBOUR_TIMEOUT);
    let probed = match server.condition {
        Condition::Online => fleet.members.probe(server, probe, deadline).await.map_err(|failure| failure.to_string()),
        Condition::Joining { .. } | Condition::Offline | Condition::Excluded => Err(NOT_ONLINE.to_owned()),
    };
    assign(&server.name.to_string(), targets, probed.as_deref())
}

/// The machine's own probes of its neighbours' ports: those in `requested`, but not those in `omitted`.
pub(super) fn reported_by_machine(
    string: &ConnectionString,
    contacts: &[AddressContact],
    requested: &[ProbeTarget],
    omitted: &[ProbeTarget],
) -> Vec<ProbedPort> {
    let introduced = contacts.iter().find_map(|contact| match &contact.response {
        Ok(JoinResponse::Introduced(introduced)) => Some(&**introduced),
        _ => None,
    });
    let probed = introduced.map(|introduced| introduced.probed.as_slice());
    let mut ports = assign(&string.name, requested, probed.ok_or(&"the machine did not answer".to_owned()));
    let too_many = || Err("there are more ports than one request can probe".to_owned());
    ports.extend(omitted.iter().map(|target| target.probed_by(&string.name, too_many())));
    ports
}

/// Assigns probe results to ports. `probed` has one result for each address of `targets`, in their order.
fn assign(by: &str, targets: &[ProbeTarget], probed: Result<&[Probed], &String>) -> Vec<ProbedPort> {
    let mut results = probed.unwrap_or_default().iter();
    let ports = targets.iter().map(|target| {
        let outcomes = results.by_ref().take(target.addresses.len()).map(|probed| probed.outcome.clone().bounded());
        let missing = || probed.err().map_or_else(|| "no result was reported".to_owned(), Clone::clone);
        target.probed_by(by, best(outcomes).ok_or_else(missing))
    });
    ports.collect()
}

/// Connects to all addresses of a port. Gives the first success, else the last failure; `None` if `deadline` came before a
/// result.
pub(super) async fn probe_port(fleet: &Shared, addresses: Vec<Address>, deadline: Instant) -> Option<ProbeOutcome> {
    let probe_deadline = Instant::now() + PORT_TIMEOUT;
    let attempts = addresses.iter().map(async |address| {
        let started = Instant::now();
        match timeout_at(deadline.min(probe_deadline), fleet.dialer.network.connect(address)).await {
            Ok(attempt) => Some(ProbeOutcome::of_connecting(attempt, started.elapsed())),
            Err(_elapsed) => (probe_deadline <= deadline).then_some(ProbeOutcome::TimedOut),
        }
    });
    best(join_all(attempts).await.into_iter().flatten())
}

/// The first outcome that reached the port, else the last one.
fn best(outcomes: impl IntoIterator<Item = ProbeOutcome>) -> Option<ProbeOutcome> {
    outcomes.into_iter().reduce(|best, next| if best.is_reached() { best } else { next })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(of: &str, addresses: usize) -> ProbeTarget {
        let addresses = (0..addresses).map(|number| format!("10.0.0.{number}:4288").parse().expect("an address")).collect();
        ProbeTarget { of: of.into(), port: PortRole::Control, addresses }
    }

    fn probed(outcome: ProbeOutcome) -> Probed {
        Probed { address: "10.0.0.1:4288".parse().expect("an address"), outcome }
    }

    #[test]
    fn port_is_reachable_if_one_of_its_addresses_is() {
        let targets = [target("ark", 2), target("chest", 1), target("boat", 2), target("raft", 1)];
        let open = || ProbeOutcome::Reached { after_us: 7 };
        let reported =
            [ProbeOutcome::TimedOut, open(), ProbeOutcome::Refused, ProbeOutcome::TimedOut, ProbeOutcome::Refused].map(probed);
        let ports = assign("machine", &targets, Ok(&reported));
        let found: Vec<_> = ports.iter().map(|port| (port.found.to.as_str(), port.found.state, port.connect_us)).collect();
        let expected = [
            ("ark", PathState::Reached, Some(7)),
            ("chest", PathState::Refused, None),
            ("boat", PathState::Refused, None),
            ("raft", PathState::NotTried, None),
        ];
        assert_eq!(found, expected);
        assert_eq!(ports[3].found.detail.as_deref(), Some("no result was reported"));
        let silent = assign("machine", &targets, Err(&"it is away".to_owned()));
        assert!(silent.iter().all(|port| port.found.detail.as_deref() == Some("it is away")));
    }

    #[test]
    fn probed_ports_are_limited_to_one_request() {
        let targets = |count| (0..count).map(|number| target(&format!("store-{number}"), 2)).collect::<Vec<_>>();
        let (requested, others) = within_one_request(targets(PROBED_MAX / 2));
        assert_eq!((requested.len(), others.len()), (PROBED_MAX / 2, 0));
        let (requested, others) = within_one_request(targets(PROBED_MAX));
        assert_eq!((requested.len(), others.len()), (PROBED_MAX / 2, PROBED_MAX / 2));
    }
}
