//! Plans changes of the Raft membership to match the intents of the authority nodes.
//!
//! Changes are made one at a time. Leaving voters are removed first, so that the quorum does not depend on them for longer than
//! necessary. Then learners that have caught up become voters, and then joining nodes become learners. Reasons for a delay are
//! reported to the operation.
//!
//! Raft uses a new configuration as soon as it is in the log, and cannot revert it. If too few of the new voters answer, the
//! cluster has no quorum. A change therefore starts only while majorities of both the current and the new voters answer. Of
//! several leaving voters, unreachable ones are removed first, because that does not need their answer.
//!
//! Only nodes in the ledger are changed. A Raft member that is not in the ledger may have an admission that is not applied yet,
//! and is ignored. A node that should be a member but is not is added again. A non-voting node remains a learner.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    authority_node::{self, Intent},
    nouns::{AuthorityNodeId, Command, ObjectRef},
    operation::{self, Step, WaitCode},
    state::State,
};

/// The maximum replication lag, in log entries, of a learner that counts as caught up.
pub const CAUGHT_UP_ENTRIES: u64 = 100;

/// The Raft membership as observed by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedMembership {
    pub leader: Option<AuthorityNodeId>,
    pub voters: BTreeSet<AuthorityNodeId>,
    pub learners: BTreeSet<AuthorityNodeId>,
    /// Whether the last membership change is not committed yet.
    pub changing: bool,
    /// The replication lag of each node in log entries. Nodes that do not answer are missing.
    pub lag: BTreeMap<AuthorityNodeId, u64>,
}

impl ObservedMembership {
    /// Whether the node answers the leader, or is the leader.
    fn answers(&self, node: AuthorityNodeId) -> bool {
        self.leader == Some(node) || self.lag.contains_key(&node)
    }

    fn is_caught_up_learner(&self, node: AuthorityNodeId) -> bool {
        self.learners.contains(&node) && self.lag.get(&node).is_some_and(|lag| *lag <= CAUGHT_UP_ENTRIES)
    }

    /// The unreachable voters that prevent a change to `next`. Empty if majorities of both the current voters and `next`
    /// answer.
    fn missing(&self, next: &BTreeSet<AuthorityNodeId>) -> BTreeSet<AuthorityNodeId> {
        [&self.voters, next].into_iter().flat_map(|voters| missing(voters, |node| self.answers(node))).collect()
    }
}

/// The members of `voters` that do not answer, or an empty set if a majority does.
fn missing(voters: &BTreeSet<AuthorityNodeId>, answers: impl Fn(AuthorityNodeId) -> bool) -> BTreeSet<AuthorityNodeId> {
    let silent: BTreeSet<_> = voters.iter().copied().filter(|node| !answers(*node)).collect();
    if silent.len() * 2 < voters.len() { BTreeSet::new() } else { silent }
}

/// A removal that would leave the cluster without a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingQuorum {
    /// The remaining voters.
    pub voters: BTreeSet<AuthorityNodeId>,
    /// The remaining voters that do not answer.
    pub silent: BTreeSet<AuthorityNodeId>,
}

/// Returns why `node` cannot be removed: the remaining `voters` would have no quorum, given the nodes in `answering`. Removals
/// in progress are treated as completed.
///
/// A node that does not answer can always be removed, because that does not make a majority harder to reach.
pub fn missing_quorum_after_removal(
    state: &State,
    voters: &BTreeSet<AuthorityNodeId>,
    answering: &BTreeSet<AuthorityNodeId>,
    node: AuthorityNodeId,
) -> Option<MissingQuorum> {
    if !voters.contains(&node) || !answering.contains(&node) {
        return None;
    }
    let voters: BTreeSet<_> = voters.iter().copied().filter(|voter| *voter != node && !leaves(state, *voter)).collect();
    let silent = missing(&voters, |node| answering.contains(&node));
    (!silent.is_empty()).then_some(MissingQuorum { voters, silent })
}

/// Whether the node is leaving or removed.
fn leaves(state: &State, node: AuthorityNodeId) -> bool {
    let intent = state.authority_nodes().get(node).map(|node| node.intent);
    matches!(intent, Some(Intent::Leaving { .. } | Intent::Removed))
}

fn is_non_voting(state: &State, node: AuthorityNodeId) -> bool {
    state.authority_nodes().get(node).is_some_and(|node| node.non_voting)
}

/// A step of the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "a plan is a handful of actions")]
pub enum Action {
    /// Add a node as a learner.
    AddLearner(AuthorityNodeId),
    /// Change the voters to exactly this set. Former voters are removed from the membership.
    SetVoters(BTreeSet<AuthorityNodeId>),
    /// Remove a learner.
    RemoveLearner(AuthorityNodeId),
    /// Transfer the leadership to another node, because the leader is to be removed.
    TransferLeadership(AuthorityNodeId),
    /// Propose a command.
    Propose(Command),
}

/// The next steps. Empty if the membership matches the intents.
pub fn plan(state: &State, observed: &ObservedMembership) -> Vec<Action> {
    let mut actions = settled(state, observed);
    let reports = reports(state, observed);
    actions.extend(reports);
    if !observed.changing {
        actions.extend(next_change(state, observed));
    }
    actions
}

/// Completes the intents that the membership matches.
fn settled(state: &State, observed: &ObservedMembership) -> Vec<Action> {
    let reached = |intent, node| match intent {
        Intent::Joining { .. } if is_non_voting(state, node) => observed.is_caught_up_learner(node) && !observed.changing,
        Intent::Joining { .. } => observed.voters.contains(&node) && !observed.changing,
        Intent::Leaving { .. } => !observed.voters.contains(&node) && !observed.learners.contains(&node) && !observed.changing,
        Intent::Voting | Intent::Removed => false,
    };
    let nodes = state.authority_nodes().iter().filter(|node| reached(node.intent, node.id));
    nodes.map(|node| Action::Propose(Command::AuthorityNode(authority_node::Command::Settle { node: node.id }))).collect()
}

/// Progress reports for the running operations.
fn reports(state: &State, observed: &ObservedMembership) -> Vec<Action> {
    let mut actions = Vec::new();
    // A change of the voters waits either for the nodes that must answer first, or for the change itself.
    let change = |node: AuthorityNodeId, next: &BTreeSet<AuthorityNodeId>| {
        let missing = observed.missing(next);
        if missing.is_empty() {
            return vec![(WaitCode::MembershipChange, ObjectRef::from(node))];
        }
        missing.into_iter().map(|node| (WaitCode::NodeUnreachable, ObjectRef::from(node))).collect()
    };
    for node in state.authority_nodes().iter() {
        let on_itself = |code| vec![(code, ObjectRef::from(node.id))];
        let (operation, step, waiting_on) = match node.intent {
            Intent::Joining { operation } if observed.learners.contains(&node.id) => match observed.lag.get(&node.id) {
                None => (operation, Some(Step::Learning), on_itself(WaitCode::NodeUnreachable)),
                Some(lag) if *lag > CAUGHT_UP_ENTRIES => (operation, Some(Step::Learning), on_itself(WaitCode::NodeCatchingUp)),
                Some(_) if node.non_voting => continue,
                Some(_) => (operation, Some(Step::CaughtUp), change(node.id, &with(&observed.voters, node.id))),
            },
            Intent::Leaving { operation } if observed.voters.contains(&node.id) => {
                (operation, None, change(node.id, &without(&observed.voters, node.id)))
            }
            _ => continue,
        };
        if state.operations().get(operation).is_some_and(|known| known.is_news(step, &waiting_on)) {
            actions.push(Action::Propose(Command::Operation(operation::Command::Report { operation, step, waiting_on })));
        }
    }
    actions
}

fn with(voters: &BTreeSet<AuthorityNodeId>, node: AuthorityNodeId) -> BTreeSet<AuthorityNodeId> {
    voters.iter().copied().chain([node]).collect()
}

fn without(voters: &BTreeSet<AuthorityNodeId>, node: AuthorityNodeId) -> BTreeSet<AuthorityNodeId> {
    voters.iter().copied().filter(|voter| *voter != node).collect()
}

fn next_change(state: &State, observed: &ObservedMembership) -> Option<Action> {
    let nodes = || state.authority_nodes().iter();
    let intent = |node: &AuthorityNodeId| state.authority_nodes().get(*node).map(|node| node.intent);
    let stays = |intent| matches!(intent, Intent::Joining { .. } | Intent::Voting);
    let mut leaving: Vec<_> = observed.voters.iter().copied().filter(|node| leaves(state, *node)).collect();
    leaving.sort_by_key(|node| observed.answers(*node));
    for node in leaving {
        let remaining = without(&observed.voters, node);
        if remaining.is_empty() || !observed.missing(&remaining).is_empty() {
            continue;
        }
        if observed.leader == Some(node) {
            let lag = |node: &AuthorityNodeId| observed.lag.get(node).copied().unwrap_or(u64::MAX);
            return remaining.into_iter().min_by_key(lag).map(Action::TransferLeadership);
        }
        return Some(Action::SetVoters(remaining));
    }
    if let Some(node) = observed.learners.iter().find(|node| leaves(state, **node)) {
        return Some(Action::RemoveLearner(*node));
    }
    let promotable = |node: &&AuthorityNodeId| {
        observed.is_caught_up_learner(**node) && intent(node).is_some_and(stays) && !is_non_voting(state, **node)
    };
    let grown = observed.learners.iter().find(promotable).map(|node| with(&observed.voters, *node));
    if let Some(grown) = grown.filter(|grown| observed.missing(grown).is_empty()) {
        return Some(Action::SetVoters(grown));
    }
    let to_add =
        nodes().find(|node| stays(node.intent) && !observed.learners.contains(&node.id) && !observed.voters.contains(&node.id));
    to_add.map(|node| Action::AddLearner(node.id))
}
