//! Queries the authority whether the server is still a member. The server's own files do not show this if it was stopped when it
//! was removed or replaced.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use bursar_agent::{Membership, dial_known_or_newer_node};
use bursar_domain::{AuthorityNodeId, ServerId};
use bursar_net::shell::quoted_path;
use bursar_net::{Address, DialError, Dialer, FRAME_BYTES_MAX, Lane, Member, RefusalCode};

use super::PORT_TIMEOUT;
use crate::{World, doctor::report::Finding};

/// Responses of the authority nodes to the server's certificate, by node and address.
#[derive(Default)]
pub(super) struct AuthorityResponses {
    /// Nodes that admit the server.
    admitting: Vec<String>,
    /// Nodes that reject it as removed.
    rejecting: Vec<String>,
    /// Nodes without a conclusive response, with the reason.
    undecided: Vec<String>,
}

impl AuthorityResponses {
    /// Connects to each node as the server would, and sends nothing after the handshake.
    pub async fn query(
        world: &World,
        membership: &Membership,
        nodes: &BTreeMap<AuthorityNodeId, Address>,
        configured: &[Address],
    ) -> Self {
        let mut responses = Self::default();
        let connector = match world.transport.connect_to_members(&membership.credentials) {
            Ok(connector) => connector,
            Err(error) => {
                responses.undecided.push(error.to_string());
                return responses;
            }
        };
        let network = Arc::clone(&world.network);
        let dialer = Dialer { network, connector, me: membership.me.clone(), frame_bytes_max: FRAME_BYTES_MAX };
        for (node, address) in nodes {
            let result = dialer.dial(address, Member::authority(node.0), None, Lane::Control, PORT_TIMEOUT).await;
            responses.record(format!("{node} at {address}"), result.map(drop));
        }
        for address in configured.iter().filter(|address| !nodes.values().any(|known| known == *address)) {
            let result = dial_known_or_newer_node(&dialer, address, nodes, Lane::Control, PORT_TIMEOUT).await;
            responses.record(format!("the node at {address} from authority.addresses"), result.map(drop));
        }
        responses
    }

    fn record(&mut self, node: String, result: Result<(), DialError>) {
        match result {
            Ok(()) => self.admitting.push(node),
            Err(DialError::Refused { refusal, .. }) if refusal.code == RefusalCode::RemovedNode => self.rejecting.push(node),
            Err(error) => self.undecided.push(format!("{node} ({error})")),
        }
    }

    /// Summarises the responses. `was_excluded` is whether the server recorded its removal when it last ran.
    pub fn finding(&self, server: ServerId, was_excluded: bool, is_running: bool, root: &Path) -> Finding {
        const CHECK: &str = "authority";
        let (number, root) = (server.0, quoted_path(root));
        let excluded = |source: &str| {
            Finding::failed(
                CHECK,
                format!(
                    "{source} that {server} was removed or replaced by another machine. The archives stay on its disks. This data \
                     directory is not needed any more and may be deleted. To use the machine again, initialise a new server \
                     with `bursar storage-server init` in an empty directory"
                ),
            )
        };
        // A node that lags behind may still admit a server that was removed, so a rejection takes precedence.
        if !self.rejecting.is_empty() {
            return excluded(&format!("{} reports", self.rejecting.join(", ")));
        }
        if !self.admitting.is_empty() {
            let admitting = self.admitting.join(", ");
            let next = if is_running {
                format!("run `bursar server show {number}` to see whether its heartbeats arrive")
            } else {
                format!("the server is not running; start it with `bursar storage-server run --dir {root}`")
            };
            if self.undecided.is_empty() {
                return Finding::passed(CHECK, format!("{server} is admitted by {admitting}; {next}"));
            }
            let undecided = self.undecided.join(", ");
            return Finding::warning(CHECK, format!("{server} is admitted by {admitting}, but cannot reach {undecided}; {next}"));
        }
        if was_excluded {
            return excluded("no authority node answers, but in its last run the server was notified");
        }
        let running_note = if is_running {
            " The server continues with its last known state; its log shows when it was disconnected."
        } else {
            ""
        };
        let undecided = self.undecided.join(", ");
        Finding::warning(
            CHECK,
            format!(
                "no authority node admits the server: {undecided}.{running_note} Whether {server} is still a member cannot be \
                 determined here: run `bursar server show {number}` on a machine where you are logged in. Check that the \
                 nodes run and that this machine reaches them. If they have moved, set authority.addresses in bursar.toml"
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use bursar_net::Refusal;

    use super::*;

    fn address() -> Address {
        Address::new("10.0.0.1", 4288).expect("an address")
    }

    fn refused(code: RefusalCode) -> Result<(), DialError> {
        let refusal = Refusal { code, reason: "the server is being replaced".into(), remedy: "wait".into() };
        Err(DialError::Refused { address: address(), refusal })
    }

    fn unreachable() -> Result<(), DialError> {
        Err(DialError::Unreachable { address: address(), source: io::ErrorKind::ConnectionRefused.into() })
    }

    fn finding(results: Vec<Result<(), DialError>>, was_excluded: bool, is_running: bool) -> Finding {
        let mut responses = AuthorityResponses::default();
        for (number, result) in (1..).zip(results) {
            responses.record(format!("authority node {number}"), result);
        }
        responses.finding(ServerId(3), was_excluded, is_running, Path::new("/srv/store"))
    }

    #[test]
    fn server_is_unhealthy_if_any_node_rejects_it_as_removed() {
        let found = finding(vec![Ok(()), refused(RefusalCode::RemovedNode)], false, true);
        assert!(!found.has_passed());
        let detail = found.detail();
        assert!(detail.starts_with("authority node 2 reports that server 3 was removed or replaced by another"), "{detail}");
        assert!(detail.contains("archives stay on its disks") && detail.contains("`bursar storage-server init`"), "{detail}");
    }

    #[test]
    fn recorded_removal_counts_until_a_node_admits_the_server() {
        assert!(!finding(vec![unreachable(), unreachable()], true, false).has_passed());
        assert!(finding(vec![unreachable(), Ok(())], true, true).has_passed());
    }

    #[test]
    fn unknown_membership_is_a_warning_with_reasons() {
        for is_running in [false, true] {
            let found = finding(vec![unreachable(), refused(RefusalCode::Unavailable)], false, is_running);
            assert!(found.has_passed() && found.is_warning(), "{}", found.detail());
            let detail = found.detail();
            assert!(detail.contains("authority node 1 (") && detail.contains("the server is being replaced"), "{detail}");
            assert!(
                detail.contains("Whether server 3 is still a member cannot be determined here: run `bursar server show 3`"),
                "{detail}"
            );
            assert_eq!(detail.contains("continues with its last known state"), is_running, "{detail}");
        }
    }

    #[test]
    fn unreachable_nodes_are_named() {
        let found = finding(vec![Ok(()), unreachable()], false, true);
        assert!(found.is_warning() && found.detail().contains("but cannot reach authority node 2 ("), "{}", found.detail());
    }

    #[test]
    fn admission_does_not_imply_heartbeats() {
        let running = finding(vec![Ok(())], false, true);
        assert!(running.has_passed() && !running.is_warning());
        assert!(running.detail().contains("admitted by authority node 1; run `bursar server show 3`"), "{}", running.detail());
        let stopped = finding(vec![Ok(())], false, false);
        assert!(stopped.detail().ends_with("start it with `bursar storage-server run --dir /srv/store`"), "{}", stopped.detail());
    }
}
