//! The conditions under which the alerts about authority nodes fire. Nodes that join or leave have none: their operations show
//! what they wait for.

use crate::{
    alert::{Kind, Reason},
    authority_node::{AuthorityNode, Intent},
    nouns::{AuthorityNodeId, ObjectRef},
    state::State,
    store_point::Shortage,
    upgrade::{self, Machine},
};

use super::{AlertStatus, whole};

/// Fewer voters tolerate no failure by design.
const TOLERANT_VOTERS_MIN: usize = 3;

/// Like a destination's alert for its servers, the alert about the failure tolerance inhibits those of the nodes.
pub(super) fn node_down(state: &State, node: AuthorityNodeId) -> AlertStatus {
    if !member(state, node).is_some_and(|row| row.offline) {
        return AlertStatus::Inactive;
    }
    // If an upgrade inhibits that alert, it must not hide a node that the upgrade has not stopped.
    let tolerance = state.alerts().find(&(Kind::NoFailureTolerance, ObjectRef::Cluster));
    let tolerance = tolerance.filter(|alert| alert.is_firing() && alert.inhibited_by.is_none());
    let tolerance = tolerance.filter(|_| member(state, node).is_some_and(AuthorityNode::is_voter));
    whole(Reason::NodeSilent, restarting(state, node).or(tolerance.map(|alert| ObjectRef::Alert(alert.id))))
}

/// An upgrade inhibits the alert if the node that it restarts is the one that is missing for tolerating a failure.
pub(super) fn no_failure_tolerance(state: &State) -> AlertStatus {
    let voters = || state.authority_nodes().iter().filter(|row| row.is_voter());
    let (count, online) = (voters().count(), voters().filter(|row| !row.offline && row.stall.is_none()).count());
    let quorum = count / 2 + 1;
    if count < TOLERANT_VOTERS_MIN || online > quorum {
        return AlertStatus::Inactive;
    }
    let by_upgrade = voters().filter(|row| row.offline).find_map(|row| restarting(state, row.id));
    whole(Reason::NoSpareVoter, by_upgrade.filter(|_| online == quorum))
}

/// Only an upgrade inhibits it: the alert about the failure tolerance does not name the cause.
pub(super) fn stalled(state: &State, node: AuthorityNodeId) -> AlertStatus {
    let stall = member(state, node).and_then(|row| row.stall);
    stall.map_or(AlertStatus::Inactive, |stall| whole(stall.reason(), restarting(state, node)))
}

pub(super) fn mixed_versions(state: &State) -> AlertStatus {
    let mut versions = state.authority_nodes().iter().filter(|row| row.intent == Intent::Voting).map(|row| &row.version);
    let first = versions.next();
    let is_mixed = versions.any(|version| Some(version) != first);
    if is_mixed && state.level() >= Kind::MixedVersions.level() && upgrade::current(state).is_none() {
        whole(Reason::NodesDiffer, None)
    } else {
        AlertStatus::Inactive
    }
}

pub(super) fn clock_skew(state: &State, node: AuthorityNodeId) -> AlertStatus {
    if member(state, node).is_some_and(|row| row.clock_skewed) {
        whole(Reason::ClockDiffers, None)
    } else {
        AlertStatus::Inactive
    }
}

pub(super) fn disk_low(state: &State, node: AuthorityNodeId) -> AlertStatus {
    match member(state, node).and_then(|row| row.disk_shortage) {
        Some(Shortage::Warning) => whole(Reason::DiskLow, None),
        Some(Shortage::Critical) => whole(Reason::DiskFull, None),
        None => AlertStatus::Inactive,
    }
}

/// A node that has joined, whether it votes or not.
fn member(state: &State, node: AuthorityNodeId) -> Option<&AuthorityNode> {
    state.authority_nodes().get(node).map(|row| &**row).filter(|row| row.intent == Intent::Voting)
}

fn restarting(state: &State, node: AuthorityNodeId) -> Option<ObjectRef> {
    upgrade::restarting(state, Machine::AuthorityNode(node))
}
