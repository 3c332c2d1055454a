//! Status of a node and, on the leader, of its peers.

use std::{collections::BTreeSet, time::Duration};

use bursar_domain::{
    AuthorityNodeId, Revision,
    plan::{membership::CAUGHT_UP_ENTRIES, upgrade::ObservedNodes},
};
use bursar_storage::log::LogCounters;
use openraft::{Instant as _, ServerState};
use serde::{Deserialize, Serialize};

use crate::{
    node::{
        leadership::Leadership,
        monitor::Observations,
        readiness::{Readiness, ReadinessResult},
    },
    state_machine::published::PublishedState,
    types::Metrics,
};

/// The Raft role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftRole {
    /// Orders and replicates all changes.
    Leader,
    /// Votes and follows the leader.
    Follower,
    /// Receives the log and does not vote.
    Learner,
    /// Requests votes.
    Candidate,
    /// The node has stopped.
    Stopped,
}

/// Status of a node, as reported by itself. Positions are log indexes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    pub id: AuthorityNodeId,
    pub role: RaftRole,
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<AuthorityNodeId>,
    /// The address of the leader's API.
    pub leader_api_address: Option<String>,
    /// The revision of the applied state.
    pub revision: Revision,
    /// The last entry in the log.
    pub last_log: Option<u64>,
    /// The last entry known to be committed.
    pub committed: Option<u64>,
    /// The last applied entry.
    pub applied: Option<u64>,
    /// The last purged entry.
    pub purged: Option<u64>,
    /// The last entry that the newest checkpoint covers.
    pub snapshot: Option<u64>,
    pub voters: BTreeSet<AuthorityNodeId>,
    pub learners: BTreeSet<AuthorityNodeId>,
    /// The voters after the membership change in progress. Until it completes, decisions need majorities of both sets.
    pub next_voters: Option<BTreeSet<AuthorityNodeId>>,
    /// Replication status of the other nodes; on the leader only.
    pub peers: Vec<PeerStatus>,
    /// Milliseconds since a quorum last confirmed the leader; on the leader only. Always 0 with a single voter.
    pub quorum_last_ack_ms: Option<u64>,
    /// Whether the node has applied everything that was committed before it started.
    pub recovered: bool,
    /// Whether the node can serve linearizable reads and writes: within the last three election timeouts the leader confirmed a
    /// read index with a quorum, and this node had applied it.
    pub confirmed: bool,
    /// Milliseconds since the node requested the last such confirmation that succeeded. It has everything that was committed by
    /// then. `None` if there was none since it started.
    pub confirmed_ms_ago: Option<u64>,
    /// Write counters of the log.
    pub log: LogCounters,
    /// Round trips, timeouts and stalls.
    pub observations: Observations,
}

/// The leader's view of the members: the part of its [`NodeStatus`] that other nodes can request.
// The nodes exchange this type: its encoding must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaderStatus {
    pub id: AuthorityNodeId,
    pub voters: BTreeSet<AuthorityNodeId>,
    pub learners: BTreeSet<AuthorityNodeId>,
    pub next_voters: Option<BTreeSet<AuthorityNodeId>>,
    pub peers: Vec<PeerStatus>,
    pub quorum_last_ack_ms: Option<u64>,
}

/// Replication status of another node, as known to the leader.
// The nodes exchange this type: its encoding must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerStatus {
    pub id: AuthorityNodeId,
    /// The last entry known to be replicated to it.
    pub matched: Option<u64>,
    /// The number of entries that it lacks.
    pub lag: Option<u64>,
    /// Milliseconds since its last response; `None` if it has not responded in this term.
    pub last_ack_ms: Option<u64>,
}

impl PeerStatus {
    /// Whether it has nearly all entries up to `last_entry`, so that it could take over the leadership without a long pause.
    pub(crate) fn has_caught_up_with(&self, last_entry: Option<u64>) -> bool {
        self.matched.map(|matched| matched + CAUGHT_UP_ENTRIES) >= last_entry
    }
}

impl NodeStatus {
    /// What an upgrade depends on: the members that respond, make progress and have replicated the log. `None` unless this node leads.
    pub fn observed_nodes(&self) -> Option<ObservedNodes> {
        if self.role != RaftRole::Leader {
            return None;
        }
        let is_up_to_date = |peer: &&PeerStatus| peer.responds() && peer.lag.is_some_and(|lag| lag <= CAUGHT_UP_ENTRIES);
        let peers = self.peers.iter().filter(is_up_to_date).map(|peer| peer.id);
        let up_to_date = peers.chain([self.id]).filter(|node| self.observations.stall(*node).is_none()).collect();
        Some(ObservedNodes { leader: Some(self.id), up_to_date, ..ObservedNodes::default() })
    }
}

impl PeerStatus {
    /// A node that has not responded for longer counts as unreachable, in milliseconds.
    pub const RESPONSE_AGE_MS_MAX: u64 = 3_000;

    pub fn responds(&self) -> bool {
        self.last_ack_ms.is_some_and(|age_ms| age_ms <= Self::RESPONSE_AGE_MS_MAX)
    }
}

/// Combines the core's metrics with the published state.
pub(crate) fn node_status(
    metrics: &Metrics,
    leadership: &Leadership,
    published: &PublishedState,
    check: ReadinessResult,
    log: LogCounters,
    observations: Observations,
) -> NodeStatus {
    let membership = metrics.membership_config.membership();
    let state = published.state();
    let leader = leadership.leader_of(metrics.current_leader, metrics.state).id(metrics.id).map(AuthorityNodeId);
    let leader_api_address = leader.and_then(|leader| {
        let announced = state.authority_nodes().get(leader).map(|node| node.api_address.as_str().to_owned());
        announced.or_else(|| membership.get_node(&leader.0).map(|member| member.api_address.clone()))
    });
    NodeStatus {
        id: AuthorityNodeId(metrics.id),
        role: role(metrics.state),
        term: metrics.current_term,
        leader,
        leader_api_address,
        revision: state.revision(),
        last_log: metrics.last_log_index,
        committed: metrics.local_committed.map(|position| position.index),
        applied: published.applied_index(),
        purged: metrics.purged.map(|position| position.index),
        snapshot: metrics.snapshot.map(|position| position.index),
        voters: membership.voter_ids().map(AuthorityNodeId).collect(),
        learners: membership.non_write_voter_ids().map(AuthorityNodeId).collect(),
        next_voters: next_voters(metrics),
        peers: peers(metrics),
        quorum_last_ack_ms: quorum_last_ack_ms(metrics),
        recovered: check.readiness != Readiness::Recovering,
        confirmed: check.readiness == Readiness::Confirmed,
        confirmed_ms_ago: check.confirmed.map(|requested_at| milliseconds(requested_at.elapsed())),
        log,
        observations,
    }
}

/// `None` unless this node leads.
pub(crate) fn leader_status(metrics: &Metrics) -> Option<LeaderStatus> {
    let membership = metrics.membership_config.membership();
    (metrics.state == ServerState::Leader).then(|| LeaderStatus {
        id: AuthorityNodeId(metrics.id),
        voters: membership.voter_ids().map(AuthorityNodeId).collect(),
        learners: membership.non_write_voter_ids().map(AuthorityNodeId).collect(),
        next_voters: next_voters(metrics),
        peers: peers(metrics),
        quorum_last_ack_ms: quorum_last_ack_ms(metrics),
    })
}

fn quorum_last_ack_ms(metrics: &Metrics) -> Option<u64> {
    let membership = metrics.membership_config.membership();
    let is_only_voter = metrics.state == ServerState::Leader && membership.voter_ids().eq([metrics.id]);
    if is_only_voter { Some(0) } else { metrics.last_quorum_acked.map(|acked| milliseconds(acked.elapsed())) }
}

fn next_voters(metrics: &Metrics) -> Option<BTreeSet<AuthorityNodeId>> {
    match metrics.membership_config.get_joint_config().as_slice() {
        [_, next] => Some(next.iter().copied().map(AuthorityNodeId).collect()),
        _ => None,
    }
}

/// Replication status of the other nodes; empty unless this node leads.
pub(crate) fn peers(metrics: &Metrics) -> Vec<PeerStatus> {
    let Some(replication) = &metrics.replication else { return Vec::new() };
    let others = replication.iter().filter(|(id, _)| **id != metrics.id);
    let status = |(id, matched): (&u64, &Option<crate::types::LogId>)| {
        let matched = matched.map(|position| position.index);
        let acked = metrics.heartbeat.as_ref().and_then(|acked| acked.get(id).copied().flatten());
        PeerStatus {
            id: AuthorityNodeId(*id),
            matched,
            lag: metrics.last_log_index.map(|last| last.saturating_sub(matched.unwrap_or(0))),
            last_ack_ms: acked.map(|acked| milliseconds(acked.elapsed())),
        }
    };
    others.map(status).collect()
}

/// The other nodes that have responded within the last `silence_max`.
pub(crate) fn responding_peers(metrics: &Metrics, silence_max: Duration) -> impl Iterator<Item = PeerStatus> + use<> {
    let silence_ms = milliseconds(silence_max);
    peers(metrics).into_iter().filter(move |peer| peer.last_ack_ms.is_some_and(|ago| ago <= silence_ms))
}

const fn role(state: ServerState) -> RaftRole {
    match state {
        ServerState::Leader => RaftRole::Leader,
        ServerState::Follower => RaftRole::Follower,
        ServerState::Learner => RaftRole::Learner,
        ServerState::Candidate => RaftRole::Candidate,
        ServerState::Shutdown => RaftRole::Stopped,
    }
}

pub(crate) fn milliseconds(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgrade_observes_responding_members_without_lag() {
        let peer = |id, lag, last_ack_ms| PeerStatus { id: AuthorityNodeId(id), matched: None, lag: Some(lag), last_ack_ms };
        let leader = NodeStatus {
            id: AuthorityNodeId(1),
            role: RaftRole::Leader,
            term: 1,
            leader: Some(AuthorityNodeId(1)),
            leader_api_address: None,
            revision: Revision::ZERO,
            last_log: None,
            committed: None,
            applied: None,
            purged: None,
            snapshot: None,
            voters: [1, 2, 3, 4].map(AuthorityNodeId).into(),
            learners: [AuthorityNodeId(5)].into(),
            next_voters: None,
            peers: vec![
                peer(2, CAUGHT_UP_ENTRIES, Some(PeerStatus::RESPONSE_AGE_MS_MAX)),
                peer(3, CAUGHT_UP_ENTRIES + 1, Some(0)),
                peer(4, 0, Some(PeerStatus::RESPONSE_AGE_MS_MAX + 1)),
                peer(5, 0, Some(0)),
            ],
            quorum_last_ack_ms: None,
            recovered: true,
            confirmed: true,
            confirmed_ms_ago: None,
            log: LogCounters::default(),
            observations: Observations::default(),
        };
        let up_to_date = [1, 2, 5].map(AuthorityNodeId).into();
        assert_eq!(
            leader.observed_nodes(),
            Some(ObservedNodes { leader: Some(AuthorityNodeId(1)), up_to_date, ..ObservedNodes::default() })
        );
        assert_eq!(NodeStatus { role: RaftRole::Follower, ..leader }.observed_nodes(), None);
    }
}
