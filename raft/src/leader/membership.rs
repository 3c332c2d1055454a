//! Membership reconciliation: carries out the plans of [`bursar_domain::plan::membership`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Duty, ObjectRef, State,
    authority_node::AuthorityNode,
    encoding::encode,
    plan::membership::{Action, ObservedMembership, plan},
};
use bursar_storage::log::Member;
use openraft::{
    ChangeMembers,
    error::{ClientWriteError, RaftError},
};
use tokio::time::Instant;

use crate::{
    leader::{duty, probe::MemberProbe, proposer::Proposer, read_index::ReadIndex, transfer::LeadershipTransfer},
    node::{leadership::Leadership, status::responding_peers},
    state_machine::published::PublishedState,
    timing::Timing,
    types::{Metrics, Raft, TypeConfig},
};

/// Timeout of one step. After that the next step is planned again.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Reconciles Raft's membership with the intents of the authority nodes, one step at a time.
pub(crate) struct MembershipReconciler {
    pub(crate) raft: Raft,
    pub(crate) leadership: Leadership,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) transfer: Arc<LeadershipTransfer>,
    pub(crate) reads: Arc<ReadIndex>,
    pub(crate) published: Arc<PublishedState>,
    pub(crate) timing: Timing,
}

type ChangeError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

impl MembershipReconciler {
    /// Reconciles once.
    pub(crate) async fn reconcile(&self) {
        // Read the metrics first, so that the state includes everything that led to the membership in them.
        let metrics = self.leadership.metrics();
        let Some(state) = self.applied_state().await else { return };
        if let Some(change) = unfinished_change(&metrics).or_else(|| outdated_members(&state, &metrics)) {
            self.change_membership(change).await;
            return;
        }
        for action in plan(&state, &self.observe(&metrics)) {
            tracing::debug!(?action, "applying membership action");
            self.execute(&state, action).await;
        }
    }

    /// The state after everything committed so far is applied. Raft uses a membership change as soon as it is logged, and a new
    /// leader may do so before it has applied the events that led to it. `None` if no quorum confirms the leadership.
    async fn applied_state(&self) -> Option<Arc<State>> {
        let applied_state = async {
            let index = self.reads.round_as_leader().await.ok()?;
            self.published.wait_for_index(index).await;
            Some(self.published.state())
        };
        tokio::time::timeout(STEP_TIMEOUT, applied_state).await.ok().flatten()
    }

    fn observe(&self, metrics: &Metrics) -> ObservedMembership {
        let membership = metrics.membership_config.membership();
        let mut lag: BTreeMap<_, _> =
            responding_peers(metrics, self.timing.get().silence_max()).filter_map(|peer| Some((peer.id, peer.lag?))).collect();
        lag.insert(AuthorityNodeId(metrics.id), 0);
        ObservedMembership {
            leader: metrics.current_leader.map(AuthorityNodeId),
            voters: membership.voter_ids().map(AuthorityNodeId).collect(),
            learners: membership.non_write_voter_ids().map(AuthorityNodeId).collect(),
            changing: is_changing(metrics),
            lag,
        }
    }

    async fn execute(&self, state: &State, action: Action) {
        match action {
            Action::AddLearner(id) => {
                let Some(node) = state.authority_nodes().get(id) else { return };
                self.change_membership(ChangeMembers::AddNodes([(id.0, member_of(node))].into())).await;
            }
            Action::SetVoters(voters) => {
                if !self.majorities_respond(&voters).await {
                    tracing::info!(?voters, "membership change postponed: no majority of the voters responds");
                    return;
                }
                let voters = voters.into_iter().map(|id| id.0).collect();
                self.change_membership(ChangeMembers::ReplaceAllVoters(voters)).await;
            }
            Action::RemoveLearner(id) => self.change_membership(ChangeMembers::RemoveNodes([id.0].into())).await,
            Action::TransferLeadership(target) => {
                if let Err(error) = self.transfer.to(Some(target.0), Instant::now() + STEP_TIMEOUT).await {
                    tracing::warn!(?target, ?error, "leadership transfer failed");
                }
            }
            Action::Propose(command) => self.propose(state, command).await,
        }
    }

    /// Whether majorities of the current voters and of `next` respond to a request sent now. A logged change cannot be undone, so
    /// earlier responses are not sufficient.
    async fn majorities_respond(&self, next: &BTreeSet<AuthorityNodeId>) -> bool {
        let probe = MemberProbe::start(&self.leadership.metrics());
        let responded = |metrics: &Metrics| {
            let responding = probe.responding(metrics);
            let current: BTreeSet<_> = metrics.membership_config.voter_ids().map(AuthorityNodeId).collect();
            let is_majority = |voters: &BTreeSet<AuthorityNodeId>| voters.intersection(&responding).count() * 2 > voters.len();
            (is_majority(&current) && is_majority(next)).then_some(())
        };
        self.leadership.until(probe.started_at + self.timing.get().silence_max(), responded).await.is_some()
    }

    async fn propose(&self, state: &State, command: Command) {
        let object = command.subject().unwrap_or(ObjectRef::Cluster);
        let submission = duty::internal_submission(Actor::Duty(Duty::Membership), state.revision(), object, command);
        let proposed = self.proposer.propose(encode(&submission).into(), Instant::now() + STEP_TIMEOUT).await;
        match proposed.map(|applied| applied.outcome) {
            Ok(Ok(_)) => {}
            Ok(Err(rejection)) => {
                tracing::debug!(command = %submission.command, %rejection, "membership command rejected");
            }
            Err(error) => tracing::debug!(command = %submission.command, ?error, "membership command failed"),
        }
    }

    /// Changes Raft's membership. Voters that are no longer in the set are removed, not demoted to learners.
    async fn change_membership(&self, change: ChangeMembers<u64, Member>) {
        tracing::info!(?change, "changing the membership");
        let changed = tokio::time::timeout(STEP_TIMEOUT, self.raft.change_membership(change, false)).await;
        let error: ChangeError = match changed {
            Ok(Ok(_)) => return,
            Ok(Err(error)) => error,
            Err(_elapsed) => {
                tracing::warn!("membership change timed out before a majority stored it");
                return;
            }
        };
        tracing::warn!(%error, "membership change failed");
    }
}

/// Whether the last membership change is uncommitted or still in its joint phase.
fn is_changing(metrics: &Metrics) -> bool {
    let (effective, committed) = (&metrics.membership_config, &metrics.committed_membership_config);
    effective.log_id() != committed.log_id() || effective.get_joint_config().len() > 1
}

/// The second half of a joint change whose first half is committed and whose leader failed before completing it.
fn unfinished_change(metrics: &Metrics) -> Option<ChangeMembers<u64, Member>> {
    let (effective, committed) = (&metrics.membership_config, &metrics.committed_membership_config);
    let [_, target] = effective.get_joint_config().as_slice() else { return None };
    (effective.log_id() == committed.log_id()).then(|| ChangeMembers::ReplaceAllVoters(target.clone()))
}

/// The nodes whose description in Raft's membership differs from the one that they announced.
fn outdated_members(state: &State, metrics: &Metrics) -> Option<ChangeMembers<u64, Member>> {
    if is_changing(metrics) {
        return None;
    }
    let described = metrics.membership_config.nodes();
    let outdated_members: BTreeMap<u64, Member> = described
        .filter_map(|(id, member)| {
            let announced = member_of(state.authority_nodes().get(AuthorityNodeId(*id))?);
            (announced != *member).then_some((*id, announced))
        })
        .collect();
    (!outdated_members.is_empty()).then_some(ChangeMembers::SetNodes(outdated_members))
}

fn member_of(node: &AuthorityNode) -> Member {
    Member {
        store_id: node.store,
        peer_address: node.peer_address.as_str().to_owned(),
        api_address: node.api_address.as_str().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bursar_storage::{
        ledger,
        log::{LogPosition, Membership},
    };

    use super::*;
    use crate::convert;

    fn metrics(effective: (u64, &[&[u64]]), committed: (u64, &[&[u64]])) -> Metrics {
        let stored = |(index, configs): (u64, &[&[u64]])| {
            let configs: Vec<BTreeSet<u64>> = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
            let members = configs.iter().flatten().map(|id| (*id, Member::default())).collect();
            let position = Some(LogPosition { term: 1, index });
            Arc::new(convert::stored_membership(ledger::StoredMembership {
                position,
                membership: Membership { configs, members },
            }))
        };
        Metrics {
            membership_config: stored(effective),
            committed_membership_config: stored(committed),
            ..Metrics::new_initial(1)
        }
    }

    #[test]
    fn committed_joint_change_is_completed() {
        let halfway: (u64, &[&[u64]]) = (9, &[&[1, 2, 3], &[1, 2]]);
        let stored = metrics(halfway, halfway);
        assert!(is_changing(&stored));
        assert_eq!(unfinished_change(&stored), Some(ChangeMembers::ReplaceAllVoters([1, 2].into())));

        let under_way = metrics(halfway, (5, &[&[1, 2, 3]]));
        assert!(is_changing(&under_way));
        assert_eq!(unfinished_change(&under_way), None, "the first half may still be truncated");

        let settled: (u64, &[&[u64]]) = (10, &[&[1, 2]]);
        assert!(!is_changing(&metrics(settled, settled)));
        assert_eq!(unfinished_change(&metrics(settled, settled)), None);
    }
}
