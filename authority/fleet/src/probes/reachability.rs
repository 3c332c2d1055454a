//! The reachability matrix: the latest result of each port probe between machines, as reported to the leader.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    ops::Not,
};

use bursar_domain::{
    Digest, Level, ServerGuid, ServerId, State,
    server::{Condition, Server},
};
use bursar_net::Address;
use bursar_protocol::{MemberId, PortRole, ProbeOutcome, ProbeReport};
use serde::{Deserialize, Serialize};

use crate::member_client::addresses;

/// The most results kept, one for each prober and port. The servers of a destination probe each other, so this is enough for 590
/// servers in one destination. It takes about 100 MB.
const PORTS_MAX: usize = 1 << 20;

/// The latest result of one prober for one port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProbeRecord {
    /// The prober.
    pub by: MemberId,
    /// The owner of the port.
    pub of: MemberId,
    pub port: PortRole,
    /// The port number.
    pub number: u16,
    pub outcome: ProbeOutcome,
    /// Time since the probe, in milliseconds.
    pub age_ms: u64,
    /// Whether the port was reached at the server's secondary address, after the primary one had failed. Available from
    /// [`Level::SECOND`] on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub at_secondary: bool,
}

/// Prober, target and port: the sort key of the results.
pub(crate) type ProbeKey = (MemberId, MemberId, PortRole);

impl ProbeRecord {
    pub(crate) fn key(&self) -> ProbeKey {
        (self.by, self.of, self.port)
    }
}

/// The results by prober.
pub(crate) struct ReachabilityMatrix {
    by: BTreeMap<MemberId, BTreeMap<(MemberId, PortRole), StoredResult>>,
    /// Number of results, and its limit.
    count: usize,
    limit: usize,
    /// The members when results were last removed.
    member_counts: MemberCounts,
    /// What the members were last read from. Reading them takes long in a large fleet, and they seldom change.
    member_source: Option<(Level, [Digest; 2])>,
    /// The probers that have reported new ports since then. The targets may be removed or unknown.
    unchecked: BTreeSet<MemberId>,
    /// The joined servers at the leader's last check; `None` before the first one.
    members: Option<BTreeMap<ServerId, JoinedServer>>,
}

/// The machine that currently is a server.
struct JoinedServer {
    guid: ServerGuid,
    /// When it joined, by the leader's monotonic clock; 0 if it joined before this leader's term.
    since_ms: u64,
    /// Its primary and secondary address, if it has both and the cluster's feature level supports telling them apart.
    addresses: Option<[Address; 2]>,
}

impl JoinedServer {
    /// Whether `address` is the secondary address of a port. Control addresses are compared with their port number, because two
    /// control ports may be on one host.
    fn is_at_secondary(&self, port: PortRole, address: &Address) -> bool {
        self.addresses.as_ref().is_some_and(|[primary, secondary]| match port {
            PortRole::Control => address == secondary && address != primary,
            PortRole::Peer | PortRole::Transfer => address.host() == secondary.host() && address.host() != primary.host(),
        })
    }
}

struct StoredResult {
    number: u16,
    outcome: ProbeOutcome,
    /// By the leader's monotonic clock.
    probed_ms: u64,
    /// See [`ProbeRecord::at_secondary`].
    at_secondary: bool,
}

/// Total and current numbers of authority nodes and servers. Equal numbers mean equal members, because ids are never reused.
type MemberCounts = [u64; 4];

impl Default for ReachabilityMatrix {
    fn default() -> Self {
        Self::with_limit(PORTS_MAX)
    }
}

impl ReachabilityMatrix {
    fn with_limit(limit: usize) -> Self {
        Self {
            by: BTreeMap::new(),
            count: 0,
            limit,
            member_counts: MemberCounts::default(),
            member_source: None,
            unchecked: BTreeSet::new(),
            members: None,
        }
    }

    /// Stores the results that `by` reported at `now_ms`.
    pub(crate) fn record(&mut self, by: MemberId, reports: Vec<ProbeReport>, now_ms: u64) {
        let results = self.by.entry(by).or_default();
        for ProbeReport { of, port, probed, ago_ms } in reports {
            let number = probed.address.port();
            let member = || self.members.as_ref()?.get(&server_of(of)?);
            let at_secondary =
                probed.outcome.is_reached() && member().is_some_and(|member| member.is_at_secondary(port, &probed.address));
            let probed_ms = now_ms.saturating_sub(ago_ms);
            let stored = StoredResult { number, outcome: probed.outcome.bounded(), probed_ms, at_secondary };
            if stored.probed_ms < member_since(self.members.as_ref(), by, of) {
                continue;
            }
            if let Some(known) = results.get_mut(&(of, port)) {
                *known = stored;
            } else if self.count < self.limit {
                results.insert((of, port), stored);
                self.count += 1;
                self.unchecked.insert(by);
            }
        }
    }

    /// Removes the results of a prober.
    pub(crate) fn remove_prober(&mut self, by: MemberId) {
        self.count -= self.by.remove(&by).map_or(0, |results| results.len());
    }

    /// Removes the results between machines that do not probe each other any more. Also removes results from before the target
    /// joined: its ports rejected members of the cluster then. `joined_ms` gives the join time of a server that was not a member
    /// at the last check.
    pub(crate) fn remove_unknown_servers(&mut self, state: &State, joined_ms: impl Fn(&Server) -> u64) {
        let source = (state.level(), [state.servers().digest(), state.authority_nodes().digest()]);
        let has_same_members = self.member_source.replace(source) == Some(source) || !self.update_members(state, joined_ms);
        let unchecked = mem::take(&mut self.unchecked);
        if has_same_members && unchecked.is_empty() {
            return;
        }
        let members = self.members.as_ref();
        self.by.retain(|by, results| {
            if has_same_members && !unchecked.contains(by) {
                return true;
            }
            let is_current = |of: MemberId, stored: &StoredResult| stored.probed_ms >= member_since(members, *by, of);
            results.retain(|(of, _), stored| are_neighbours(state, *by, *of) && is_current(*of, stored));
            !results.is_empty()
        });
        self.count = self.by.values().map(BTreeMap::len).sum();
    }

    /// Updates the joined servers, and returns whether machines have joined or left since the last check.
    fn update_members(&mut self, state: &State, joined_ms: impl Fn(&Server) -> u64) -> bool {
        let mut has_new_members = false;
        let joined = state.servers().iter().filter(|server| has_joined(server));
        let members = joined.map(|server| {
            let guid = server.facts.guid;
            let known = self.members.as_ref().map(|members| members.get(&server.id).filter(|member| member.guid == guid));
            let since_ms = match known {
                Some(Some(member)) => member.since_ms,
                Some(None) => {
                    has_new_members = true;
                    joined_ms(server)
                }
                None => 0,
            };
            let has_both = state.level() >= Level::SECOND && server.facts.addresses.secondary.is_some();
            let both = has_both.then(|| addresses(server).try_into().ok()).flatten();
            (server.id, JoinedServer { guid, since_ms, addresses: both })
        });
        self.members = Some(members.collect());
        let counts = member_counts(state);
        mem::replace(&mut self.member_counts, counts) != counts || has_new_members
    }

    /// The number of results.
    pub(crate) fn count(&self) -> u64 {
        self.count as u64
    }

    /// The number of ports that `by` probed, and how many of them it did not reach.
    pub(crate) fn tally(&self, by: MemberId) -> (u64, u64) {
        let results = self.by.get(&by);
        let closed = results.into_iter().flat_map(BTreeMap::values).filter(|stored| !stored.outcome.is_reached());
        (results.map_or(0, BTreeMap::len) as u64, closed.count() as u64)
    }

    /// Whether authority nodes reach the server's control port, and all of these only at its secondary address.
    pub(crate) fn is_reached_at_secondary_only(&self, server: ServerId) -> bool {
        // Authority nodes sort before servers.
        let nodes = self.by.iter().take_while(|(by, _)| matches!(by, MemberId::AuthorityNode(_)));
        let results = nodes.filter_map(|(_, results)| results.get(&(MemberId::Server(server), PortRole::Control)));
        let mut reached = results.filter(|stored| stored.outcome.is_reached()).peekable();
        reached.peek().is_some() && reached.all(|stored| stored.at_secondary)
    }

    /// A page of the results between a server and others, in both directions and in order, and whether there are more.
    pub(crate) fn between(
        &self,
        server: ServerId,
        after: Option<ProbeKey>,
        limit: usize,
        now_ms: u64,
    ) -> (Vec<ProbeRecord>, bool) {
        let own = MemberId::Server(server);
        let ports = PortRole::ALL;
        let records = self.by.iter().flat_map(|(by, results)| {
            // The server probes all its neighbours. They probe its three ports.
            let all = (*by == own).then_some(results).into_iter().flatten();
            let to_its_ports =
                ports.into_iter().filter(move |_| *by != own).filter_map(move |port| results.get_key_value(&(own, port)));
            all.chain(to_its_ports).map(move |((of, port), stored)| ProbeRecord {
                by: *by,
                of: *of,
                port: *port,
                number: stored.number,
                outcome: stored.outcome.clone(),
                age_ms: now_ms.saturating_sub(stored.probed_ms),
                at_secondary: stored.at_secondary,
            })
        });
        let mut following = records.skip_while(|record| after.is_some_and(|after| record.key() <= after));
        let page = following.by_ref().take(limit).collect();
        (page, following.next().is_some())
    }
}

const fn server_of(member: MemberId) -> Option<ServerId> {
    match member {
        MemberId::Server(server) => Some(server),
        MemberId::AuthorityNode(_) => None,
    }
}

fn member_counts(state: &State) -> MemberCounts {
    let next = state.next();
    let servers = state.servers().iter().filter(|server| server.is_present()).count();
    let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present()).count();
    [next.server, servers as u64, next.authority_node, nodes as u64]
}

/// The time since which both are members, as far as known.
fn member_since(members: Option<&BTreeMap<ServerId, JoinedServer>>, one: MemberId, other: MemberId) -> u64 {
    let since = |member: MemberId| members?.get(&server_of(member)?).map(|member| member.since_ms);
    since(one).max(since(other)).unwrap_or(0)
}

/// Whether the server is a member, and not still joining.
fn has_joined(server: &Server) -> bool {
    server.is_present() && !matches!(server.condition, Condition::Joining { .. })
}

/// Whether two machines probe each other: authority nodes and servers do, and servers of the same destination.
fn are_neighbours(state: &State, one: MemberId, other: MemberId) -> bool {
    let server = |member: MemberId| match member {
        MemberId::Server(id) => state.servers().get(id).filter(|server: &&_| has_joined(server)),
        MemberId::AuthorityNode(_) => None,
    };
    let is_node = |member: MemberId| match member {
        MemberId::AuthorityNode(id) => state.authority_nodes().get(id).is_some_and(|node| node.intent.is_present()),
        MemberId::Server(_) => false,
    };
    match (server(one), server(other)) {
        (Some(one), Some(other)) => one.destination == other.destination,
        (Some(_), None) => is_node(other),
        (None, Some(_)) => is_node(one),
        (None, None) => false,
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::AuthorityNodeId;
    use bursar_protocol::Probed;

    use super::*;

    fn report(of: u64, port: PortRole, outcome: ProbeOutcome, ago_ms: u64) -> ProbeReport {
        let address = format!("store-{of}.example:4288").parse().expect("an address");
        ProbeReport { of: MemberId::Server(ServerId(of)), port, probed: Probed { address, outcome }, ago_ms }
    }

    fn server(id: u64) -> MemberId {
        MemberId::Server(ServerId(id))
    }

    #[test]
    fn results_are_listed_in_both_directions_and_in_pages() {
        let mut matrix = ReachabilityMatrix::default();
        let node = MemberId::AuthorityNode(AuthorityNodeId(1));
        let open = ProbeOutcome::Reached { after_us: 1 };
        matrix.record(
            node,
            vec![report(1, PortRole::Peer, ProbeOutcome::TimedOut, 5), report(2, PortRole::Peer, open.clone(), 0)],
            100,
        );
        matrix.record(
            server(1),
            vec![report(2, PortRole::Control, open.clone(), 0), report(3, PortRole::Control, open.clone(), 0)],
            110,
        );
        matrix.record(
            server(2),
            vec![report(1, PortRole::Transfer, ProbeOutcome::Refused, 0), report(3, PortRole::Peer, open, 0)],
            120,
        );
        let expected =
            [(node, server(1), 105), (server(1), server(2), 90), (server(1), server(3), 90), (server(2), server(1), 80)];
        for limit in 1..6 {
            let (mut records, mut more) = matrix.between(ServerId(1), None, limit, 200);
            while more {
                let after = records.last().map(ProbeRecord::key);
                let (page, is_more) = matrix.between(ServerId(1), after, limit, 200);
                assert!(!page.is_empty() && page.len() <= limit);
                records.extend(page);
                more = is_more;
            }
            assert_eq!(records.iter().map(|record| (record.by, record.of, record.age_ms)).collect::<Vec<_>>(), expected);
        }
        assert_eq!((matrix.tally(server(2)), matrix.tally(server(9)), matrix.count()), ((2, 1), (0, 0), 6));
        // A new result replaces the former one.
        matrix.record(server(2), vec![report(1, PortRole::Transfer, ProbeOutcome::Refused, 0)], 130);
        matrix.remove_prober(server(1));
        assert_eq!((matrix.count(), matrix.between(ServerId(1), None, 9, 130).0.len()), (4, 2));
    }

    #[test]
    fn success_at_the_secondary_address_is_marked() {
        let address = |text: &str| text.parse::<Address>().expect("an address");
        let both = [address("10.0.0.1:4288"), address("10.1.0.1:4288")];
        let member = JoinedServer { guid: ServerGuid([1; 16]), since_ms: 0, addresses: Some(both) };
        let mut matrix = ReachabilityMatrix { members: Some([(ServerId(1), member)].into()), ..ReachabilityMatrix::default() };
        let report = |host: &str, port: PortRole, number: u16, outcome: ProbeOutcome| ProbeReport {
            of: MemberId::Server(ServerId(1)),
            port,
            probed: Probed { address: address(&format!("{host}:{number}")), outcome },
            ago_ms: 0,
        };
        let open = || ProbeOutcome::Reached { after_us: 1 };
        let [first, second] = [1, 2].map(|id| MemberId::AuthorityNode(AuthorityNodeId(id)));
        assert!(!matrix.is_reached_at_secondary_only(ServerId(1)), "no node has probed it");
        let reports = vec![report("10.1.0.1", PortRole::Peer, 4283, open()), report("10.1.0.1", PortRole::Control, 4288, open())];
        matrix.record(first, reports, 0);
        matrix.record(second, vec![report("10.1.0.1", PortRole::Control, 4288, ProbeOutcome::Refused)], 0);
        assert!(matrix.is_reached_at_secondary_only(ServerId(1)));
        let (records, _) = matrix.between(ServerId(1), None, 9, 0);
        assert_eq!(records.iter().map(|record| record.at_secondary).collect::<Vec<_>>(), [true, true, false]);
        matrix.record(second, vec![report("10.0.0.1", PortRole::Control, 4288, open())], 0);
        assert!(!matrix.is_reached_at_secondary_only(ServerId(1)), "one node reaches the primary address");
    }

    #[test]
    fn number_of_results_is_limited() {
        let mut matrix = ReachabilityMatrix::with_limit(7);
        for by in 0..3 {
            matrix.record(server(by), (0..3).map(|of| report(of, PortRole::Peer, ProbeOutcome::Refused, 0)).collect(), 0);
        }
        assert_eq!(matrix.count(), 7);
        // Results that are kept are still updated at the limit.
        matrix.record(server(0), vec![report(1, PortRole::Peer, ProbeOutcome::TimedOut, 0)], 9);
        assert_eq!(matrix.between(ServerId(0), None, 9, 9).0[1].outcome, ProbeOutcome::TimedOut);
    }
}
