//! The cluster has a leader when it can have one, and keeps it.
//!
//! A *calm majority* is a majority of the voters that have run for some time without a fault of their own, or of a link between
//! them. The machines and the network tell that, and not the status of the cluster.
//!
//! - `stable-leader`: a leader that belongs to a calm majority stays, whatever happens to the other nodes, unless it has
//!   a reason to transfer the leadership.
//! - `failover-in-time`: with a calm majority, the cluster is without a working leader only for a few election timeouts.

use std::collections::BTreeMap;
use std::time::Duration;

use bursar_domain::authority_node::Intent;
use bursar_domain::{AuthorityNodeId, State, upgrade};
use bursar_net::WallClock;
use bursar_raft::RaftRole;
use tokio::time::Instant;

use super::{InvariantViolation, broken};
use crate::machine::network::Impairment;
use crate::plan::FaultKind;
use crate::simulation::Simulation;
use crate::system::fleet::{AuthorityNode, Fleet, LeadershipTransfer};

/// After a fault, retransmissions and the delays between connection attempts can last this long.
const SETTLED_AFTER: Duration = Duration::from_secs(15);
/// A preferred node must be healthy for 15 s before it gets the leadership. The check notices its start a little late.
const PREFERRED_AFTER: Duration = Duration::from_secs(14);
const CLOCKS_AGREE_MS: u64 = 1_000;
/// The leader may have compared the clocks just before or during a jump, and its transfer then takes a few round trips.
const JUMP_NOTICED_WITHIN: Duration = Duration::from_secs(3);
/// A fault can begin and end between two checks.
const RECENT_MS: u64 = 200;
/// The limit for a failover: the lease, the turns of all candidates and a repeated vote, in heartbeats and in round trips.
const FAILOVER_HEARTBEATS: u64 = 30;
const FAILOVER_ROUND_TRIPS: u64 = 12;
/// The timeouts follow the longest round trip up to this one.
const ROUND_TRIP_MS_MAX: u64 = 760;

/// Nodes have their index in the fleet.
#[derive(Debug, Default)]
pub(super) struct Leadership {
    /// The last time at which the link between two nodes had a fault, or a node itself if both are the same.
    disturbed_at: BTreeMap<(usize, usize), Instant>,
    uptimes: BTreeMap<usize, Uptime>,
    /// The leader that must stay, with its term.
    stable: Option<(usize, u64)>,
    leaderless_since: Option<Instant>,
    /// The last check, and the time that each node showed then.
    clocks_ms: Option<(Instant, Vec<u64>)>,
    clock_jumped_at: Option<Instant>,
}

/// The last period in which a node ran, apart from outages that are too short for the leader to notice.
#[derive(Debug)]
struct Uptime {
    /// The number of its last start.
    start: u32,
    since: Instant,
    until: Instant,
}

impl Uptime {
    /// Notes that the node runs now, and returns whether it has restarted.
    fn extend(&mut self, start: u32, simulation: &Simulation) -> bool {
        let has_restarted = std::mem::replace(&mut self.start, start) != start;
        if has_restarted && self.until.elapsed() > failover_limit(simulation) {
            self.since = Instant::now();
        }
        self.until = Instant::now();
        has_restarted
    }
}

impl Leadership {
    pub(super) fn check_new(&mut self, state: &State, fleet: &Fleet, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let nodes = &fleet.authority_nodes;
        self.note_faults(state, nodes, simulation);
        self.note_clocks(nodes);
        let is_voter =
            |node: &AuthorityNode| state.authority_nodes().get(AuthorityNodeId(node.id())).is_some_and(|row| row.is_voter());
        let voters: Vec<usize> = (0..nodes.len()).filter(|index| is_voter(&nodes[*index])).collect();
        let statuses: Vec<_> = nodes.iter().map(|node| node.running().map(|(_, running)| running.status())).collect();
        let term_led_by =
            |node: usize| statuses[node].as_ref().filter(|status| status.role == RaftRole::Leader).map(|status| status.term);

        let must_stay = |leader| {
            let is_calm = self.calm_majorities(&voters, SETTLED_AFTER).any(|calm| calm.contains(&leader));
            is_calm && !self.may_transfer(leader, &voters, state, fleet)
        };
        self.stable = match self.stable.filter(|(leader, _)| must_stay(*leader)) {
            Some((leader, term)) if term_led_by(leader) != Some(term) => {
                let process = &nodes[leader].location.process;
                return Err(broken(
                    "stable-leader",
                    format!("{process} no longer leads in term {term}, although a majority works"),
                ));
            }
            Some(stable) => Some(stable),
            // A voter with a higher term would force an election when it returns.
            None => voters.iter().find_map(|leader| Some((*leader, term_led_by(*leader)?))).filter(|(leader, term)| {
                must_stay(*leader)
                    && voters.iter().all(|voter| statuses[*voter].as_ref().is_some_and(|status| status.term == *term))
            }),
        };

        if voters.iter().any(|leader| term_led_by(*leader).is_some() && can_lead(*leader, &voters, nodes, simulation)) {
            self.leaderless_since = None;
            return Ok(());
        }
        let (leaderless, limit) = (self.leaderless_since.get_or_insert_with(Instant::now).elapsed(), failover_limit(simulation));
        match self.calm_majorities(&voters, SETTLED_AFTER + limit).next().filter(|_| leaderless > limit) {
            Some(calm) => {
                let calm: Vec<_> = calm.iter().map(|node| &nodes[*node].location.process).collect();
                Err(broken("failover-in-time", format!("no node has led for {leaderless:?}, although {calm:?} work")))
            }
            None => Ok(()),
        }
    }

    /// Operators and upgrades transfer the leadership. So does a leader whose clock differs from the others, or if a preferred node is
    /// back.
    fn may_transfer(&self, leader: usize, voters: &[usize], state: &State, fleet: &Fleet) -> bool {
        let nodes = &fleet.authority_nodes;
        let is_requested = fleet.last_transfer().is_some_and(|transfer| match transfer {
            LeadershipTransfer::Running => true,
            LeadershipTransfer::EndedAt(at) => at.elapsed() < Duration::from_millis(RECENT_MS),
        });
        let time_ms = |node: usize| nodes[node].location.host.clock().now_unix_ms();
        let is_preferred = |node: usize| {
            let site =
                state.authority_nodes().get(AuthorityNodeId(nodes[node].id())).and_then(|row| state.sites().get(row.site?));
            site.is_some_and(|site| site.leader_rank.is_some())
        };
        let is_back = |node: usize| self.uptimes.get(&node).is_some_and(|uptime| uptime.until - uptime.since >= PREFERRED_AFTER);
        is_requested
            || upgrade::current(state).is_some()
            || self.clock_jumped_at.is_some_and(|at| at.elapsed() < JUMP_NOTICED_WITHIN)
            || voters.iter().any(|voter| *voter != leader && is_preferred(*voter) && is_back(*voter))
            || 2 * voters.iter().filter(|voter| time_ms(**voter).abs_diff(time_ms(leader)) < CLOCKS_AGREE_MS).count()
                <= voters.len()
    }

    fn note_clocks(&mut self, nodes: &[AuthorityNode]) {
        let clocks_ms: Vec<_> = nodes.iter().map(|node| node.location.host.clock().now_unix_ms()).collect();
        if let Some((checked_at, before_ms)) = &self.clocks_ms {
            let elapsed_ms = checked_at.elapsed().as_millis() as u64;
            if clocks_ms.iter().zip(before_ms).any(|(now, before)| now.abs_diff(before + elapsed_ms) >= CLOCKS_AGREE_MS) {
                self.clock_jumped_at = Some(Instant::now());
            }
        }
        self.clocks_ms = Some((Instant::now(), clocks_ms));
    }

    fn note_faults(&mut self, state: &State, nodes: &[AuthorityNode], simulation: &Simulation) {
        // The majority is then not that of the ledger's voters.
        let is_changing =
            state.authority_nodes().iter().any(|row| matches!(row.intent, Intent::Joining { .. } | Intent::Leaving { .. }));
        let is_first_check = self.uptimes.is_empty() && self.disturbed_at.is_empty();
        for (index, node) in nodes.iter().enumerate() {
            let start = node.running().map(|(start, _)| start);
            let has_restarted = start.is_some_and(|start| {
                // Nodes that run at the first check have done so since the setup.
                let since = if is_first_check { simulation.started_at } else { Instant::now() };
                self.uptimes.entry(index).or_insert(Uptime { start, since, until: Instant::now() }).extend(start, simulation)
            });
            if is_changing || start.is_none() || has_restarted || has_fault(node, simulation) {
                self.disturbed_at.insert((index, index), Instant::now());
            }
            for other in (0..index).filter(|other| has_link_fault(node, &nodes[*other], simulation)) {
                self.disturbed_at.insert((other, index), Instant::now());
            }
        }
    }

    fn calm_majorities<'s>(&'s self, voters: &'s [usize], calm_for: Duration) -> impl Iterator<Item = Vec<usize>> + 's {
        let majorities = (0_u32..1 << voters.len()).filter(|members| members.count_ones() as usize == voters.len() / 2 + 1);
        let nodes =
            |members: u32| (0..voters.len()).filter(|bit| members >> bit & 1 == 1).map(|bit| voters[bit]).collect::<Vec<_>>();
        majorities.map(nodes).filter(move |nodes| {
            let mut recent = self.disturbed_at.iter().filter(|(_, at)| at.elapsed() < calm_for);
            !recent.any(|((one, other), _)| nodes.contains(one) && nodes.contains(other))
        })
    }
}

fn has_fault(node: &AuthorityNode, simulation: &Simulation) -> bool {
    let (own_host, own_process) = (node.location.host.name(), &node.location.process);
    node.has_damaged_log()
        || simulation.fault_log.occurred(RECENT_MS, |kind| match kind {
            FaultKind::Pause { process } | FaultKind::RetiredNode { process } => process == own_process,
            FaultKind::SlowDisk { host, .. }
            | FaultKind::HangingSystemDisk { host }
            | FaultKind::FaultyCalls { host, .. }
            | FaultKind::FullDisk { host, .. }
            | FaultKind::ReadOnlyDisk { host, .. }
            | FaultKind::FailingDisk { host, .. } => host == own_host,
            _ => false,
        })
}

fn has_link_fault(one: &AuthorityNode, other: &AuthorityNode, simulation: &Simulation) -> bool {
    let hosts = [&one.location.host, &other.location.host];
    let is_end = |name: &String| hosts.iter().any(|host| host.name() == name);
    !simulation.internet.impairments_between(hosts[0].id(), hosts[1].id()).is_empty()
        || simulation
            .fault_log
            .occurred(RECENT_MS, |kind| matches!(kind, FaultKind::Reset { one, other } if is_end(one) && is_end(other)))
}

/// Reports whether a node is not paused, and can reach a majority, however slowly.
fn can_lead(leader: usize, voters: &[usize], nodes: &[AuthorityNode], simulation: &Simulation) -> bool {
    let location = &nodes[leader].location;
    let is_reached = |voter: &&usize| {
        let impairments = simulation.internet.impairments_between(location.host.id(), nodes[**voter].location.host.id());
        impairments.iter().all(|impairment| matches!(impairment, Impairment::Slow { .. }))
    };
    let is_paused =
        simulation.fault_log.occurred(0, |kind| matches!(kind, FaultKind::Pause { process } if *process == location.process));
    !is_paused && 2 * voters.iter().filter(is_reached).count() > voters.len()
}

fn failover_limit(simulation: &Simulation) -> Duration {
    let (plan, distances) = (&simulation.plan, &simulation.plan.topology.distances);
    let latency_ms = distances.latency_ms.iter().flatten().max().copied().unwrap_or_default();
    let was_slow = simulation.fault_log.occurred(plan.duration_ms, |kind| matches!(kind, FaultKind::SlowLink { .. }));
    let round_trip_ms = if was_slow { ROUND_TRIP_MS_MAX } else { 2 * (latency_ms + distances.jitter_ms) };
    Duration::from_millis(FAILOVER_HEARTBEATS * plan.knobs.heartbeat_ms + FAILOVER_ROUND_TRIPS * round_trip_ms)
}
