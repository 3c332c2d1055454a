//! Obstacles to adding a machine, and warnings, with their remedies.

use bursar_protocol::{
    JoinResponse,
    servers::{AddressFound, ContactError, Obstacle, PathState, PortFound, Warning, code},
};

use super::{client::ContactFailure, contact::AddressContact};
use crate::probes::ExcessiveLatency;

/// Whether a connection string is valid, according to its machine.
pub(super) struct Validity {
    /// `None` if the machine did not confirm or reject it.
    pub is_valid: Option<bool>,
    /// How that is known.
    pub explanation: &'static str,
    pub obstacle: Option<Obstacle>,
}

impl Validity {
    /// `version` is the one that the connection string states.
    pub(super) fn of(contacts: &[AddressContact], version: &str) -> Self {
        let obstacle = |code: &str, error: ContactError, remedy: &str| {
            Some(Obstacle { code: code.to_owned(), detail: format!("{error}."), remedy: Some(remedy.to_owned()) })
        };
        let (is_valid, explanation, obstacle) = match contacts.iter().find_map(|contact| contact.response.as_ref().ok()) {
            Some(JoinResponse::Introduced(machine)) if machine.program.version != version => {
                let failure = bursar_domain::server::JoinFailure::VersionChanged;
                let detail =
                    format!("The machine runs version {}, but its connection string states {version}.", machine.program.version);
                let obstacle = Obstacle { code: failure.code().to_owned(), detail, remedy: Some(failure.remedy().to_owned()) };
                (Some(false), "issued by another version", Some(obstacle))
            }
            Some(JoinResponse::Introduced(_)) => (Some(true), "confirmed by the machine", None),
            Some(JoinResponse::Voided) => {
                let voided = obstacle(code::CONNECTION_STRING_VOIDED, ContactError::Voided, "Use the newest connection string.");
                (Some(false), "the machine has issued a newer one", voided)
            }
            Some(JoinResponse::Expired) => (Some(false), "expired by the machine's clock", None),
            Some(JoinResponse::Adopted | JoinResponse::Failed { .. }) => (None, "the machine sent an unexpected response", None),
            None if contacts.iter().any(is_another_machine) => {
                let remedy = "Check the addresses, and whether the machine was added before.";
                let another = obstacle(code::ANOTHER_IDENTITY, ContactError::AnotherIdentity, remedy);
                (None, "another machine answers, or this one is a member already", another)
            }
            None => (None, "the machine does not answer", None),
        };
        Self { is_valid, explanation, obstacle }
    }
}

fn is_another_machine(contact: &AddressContact) -> bool {
    matches!(contact.response, Err(ContactFailure::AnotherIdentity { .. }))
}

/// All obstacles. `invalid` is the one of an invalid connection string.
pub(super) fn obstacles(
    machine: &str,
    addresses: &[AddressFound],
    ports: &[PortFound],
    invalid: Option<Obstacle>,
) -> Vec<Obstacle> {
    if is_unreachable(machine, addresses, ports) {
        return vec![unreachable_machine(machine)];
    }
    invalid.into_iter().chain(ports.iter().filter_map(blocked_port)).collect()
}

/// All warnings. `left_out` is the number of servers of the destination that were not probed.
pub(super) fn warnings(addresses: &[AddressFound], latency: Option<ExcessiveLatency>, left_out: usize) -> Vec<Warning> {
    let latency = latency.map(|latency| {
        let detail = format!("The machine is not on the local network of the destination: {latency}.");
        warning("latency_unlike_one_network", detail)
    });
    let left_out = (left_out > 0).then(|| {
        let detail = format!("{left_out} more servers of the destination were not probed.");
        warning("servers_left_out", detail)
    });
    unreachable_addresses(addresses).into_iter().chain(latency).chain(left_out).collect()
}

/// Whether the machine is unreachable at every address and port, which is reported as one obstacle instead of one for each port.
fn is_unreachable(machine: &str, addresses: &[AddressFound], ports: &[PortFound]) -> bool {
    let is_reached = |port: &PortFound| port.to == machine && port.state == PathState::Reached;
    !addresses.iter().any(|found| found.reachable) && !ports.iter().any(is_reached)
}

fn unreachable_machine(machine: &str) -> Obstacle {
    let remedy = "Start `bursar storage-server run` on it. If it runs, check its addresses, and allow its ports (by default \
                  4283, 4286 and 4288) in both directions. You can add the server already: the operation waits until it is \
                  reachable.";
    Obstacle {
        code: code::SERVER_UNREACHABLE.to_owned(),
        detail: format!("{machine} is unreachable at all of its addresses and ports."),
        remedy: Some(remedy.to_owned()),
    }
}

/// A port that was probed without success is an obstacle, whichever machine probed it.
fn blocked_port(found: &PortFound) -> Option<Obstacle> {
    let PortFound { from, to, port, role, state, detail } = found;
    let how = match state {
        PathState::Refused => "connection refused",
        PathState::TimedOut => "timeout",
        PathState::Failed => detail.as_deref().unwrap_or("connection failed"),
        PathState::Unheard | PathState::Reached | PathState::NotTried | PathState::NoSuchPort => return None,
    };
    let detail = format!("{from} cannot reach port {port} ({}) of {to}: {how}.", role.as_str());
    let remedy = "Check that the program listens on this port, and that no firewall blocks it.".to_owned();
    Some(Obstacle { code: "port_blocked".to_owned(), detail, remedy: Some(remedy) })
}

/// Warns of addresses at which the machine does not answer while it answers at another one. It can be added, but every connection
/// to it would first fail at these addresses.
fn unreachable_addresses(addresses: &[AddressFound]) -> Vec<Warning> {
    let answers = |found: &AddressFound| found.reachable && found.fingerprint_matches != Some(false);
    let Some(other) = addresses.iter().find(|found| answers(found)).map(|found| &found.address) else { return Vec::new() };
    let names = ["primary", "secondary"].into_iter().zip(addresses);
    let silent = names.filter(|(_, found)| !answers(found)).map(|(name, AddressFound { address, detail, .. })| {
        let why = detail.as_deref().unwrap_or("no answer");
        let detail = format!(
            "The server does not answer at its {name} address {address} ({why}), only at {other}. Allow connections to \
             {address}, or issue a new connection string with the right address."
        );
        warning("address_unreachable", detail)
    });
    silent.collect()
}

fn warning(code: &str, detail: String) -> Warning {
    Warning { code: code.to_owned(), detail }
}

#[cfg(test)]
mod tests {
    use bursar_protocol::PortRole;

    use super::*;

    fn port(from: &str, to: &str, state: PathState) -> PortFound {
        PortFound { from: from.into(), to: to.into(), port: 4286, role: PortRole::Transfer, state, detail: None }
    }

    fn found_at(reachable: bool) -> AddressFound {
        AddressFound {
            address: "ark:4288".into(),
            reachable,
            detail: None,
            fingerprint_matches: None,
            latency_ms: None,
            clock_skew_ms: None,
        }
    }

    #[test]
    fn one_unreachable_address_is_a_warning() {
        let at = |address: &str, reachable, fingerprint_matches| AddressFound {
            address: address.into(),
            fingerprint_matches,
            ..found_at(reachable)
        };
        let [dead, alive, another] =
            [at("10.0.0.7:4288", false, None), at("10.1.0.7:4288", true, Some(true)), at("10.0.0.8:4288", true, Some(false))];
        let warned = unreachable_addresses(&[dead.clone(), alive.clone()]);
        assert_eq!((warned.len(), warned[0].code.as_str()), (1, "address_unreachable"));
        assert!(warned[0].detail.starts_with("The server does not answer at its primary address 10.0.0.7:4288 ("), "{warned:?}");
        assert!(
            unreachable_addresses(&[another, alive.clone()])[0].detail.contains("10.0.0.8:4288"),
            "another machine answers there"
        );
        assert!(unreachable_addresses(&[alive.clone(), dead.clone()])[0].detail.contains("its secondary address"));
        assert_eq!(unreachable_addresses(&[alive]), []);
        assert_eq!(unreachable_addresses(&[dead]), [], "a machine without a reachable address is an obstacle");
    }

    #[test]
    fn unreachable_machine_is_one_obstacle() {
        let closed = [port("authority node 1", "ark", PathState::Refused), port("chest", "ark", PathState::TimedOut)];
        let unprobed = port("ark", "chest", PathState::NotTried);
        let all: Vec<_> = closed.iter().cloned().chain([unprobed]).collect();
        assert!(is_unreachable("ark", &[found_at(false), found_at(false)], &all));
        assert!(!is_unreachable("ark", &[found_at(false), found_at(true)], &all), "the machine answers at one address");
        let open = [&all[..], &[port("chest", "ark", PathState::Reached)]].concat();
        assert!(!is_unreachable("ark", &[found_at(false)], &open), "one of its ports is reachable");
        let elsewhere = [&all[..], &[port("ark", "chest", PathState::Reached)]].concat();
        assert!(is_unreachable("ark", &[found_at(false)], &elsewhere), "its own probes do not make it reachable");
    }
}
