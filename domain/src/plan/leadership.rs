//! Decides when to transfer the leadership: at once if the leader is stalled, and after a delay if a preferred site is healthy.
//!
//! The delay doubles with each recent election, so that a site that keeps failing does not get the leadership back each time.

use std::collections::{BTreeMap, BTreeSet};

use crate::{authority_node::Stall, nouns::AuthorityNodeId, state::State, upgrade};

/// How long a voter at a preferred site must be fit before it gets the leadership, if there was no recent election.
pub const RETURN_DELAY_MS: u64 = 15_000;
const DOUBLINGS_MAX: u32 = 5;

/// What the leader observes in one check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedLeadership {
    /// The leader's own stall.
    pub stall: Option<Stall>,
    /// For how long each other voter has been fit to lead: it is up to date, makes progress, and reaches a quorum.
    pub fit_ms: BTreeMap<AuthorityNodeId, u64>,
    /// The recent elections, without leadership transfers.
    pub elections: u32,
}

/// The position of a node in the order of preference. Lower is better.
pub fn rank(state: &State, node: AuthorityNodeId) -> u32 {
    let site = state.authority_nodes().get(node).and_then(|row| state.sites().get(row.site?));
    site.and_then(|site| site.leader_rank).unwrap_or(u32::MAX)
}

/// The voters to one of which `leader` should transfer the leadership now. Empty if it should keep it.
pub fn successors(state: &State, leader: AuthorityNodeId, observed: &ObservedLeadership) -> BTreeSet<AuthorityNodeId> {
    let is_stalled = matches!(observed.stall, Some(Stall::Disk | Stall::Behind));
    // An upgrade moves the leadership away from the node that it restarts next.
    if !is_stalled && upgrade::current(state).is_some_and(|row| row.should_progress()) {
        return BTreeSet::new();
    }
    let delay_ms = RETURN_DELAY_MS << observed.elections.min(DOUBLINGS_MAX);
    let is_better = |node, fit_ms| fit_ms >= delay_ms && rank(state, node) < rank(state, leader);
    let stays = |node| state.authority_nodes().get(node).is_some_and(|row| row.is_voter());
    let fit = observed.fit_ms.iter().filter(|(node, fit_ms)| stays(**node) && (is_stalled || is_better(**node, **fit_ms)));
    let fit: BTreeSet<_> = fit.map(|(node, _)| *node).collect();
    let best = fit.iter().map(|node| rank(state, *node)).min();
    fit.into_iter().filter(|node| Some(rank(state, *node)) == best).collect()
}
