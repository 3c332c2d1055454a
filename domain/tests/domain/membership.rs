//! Tests the membership planner in a loop against a small model of Raft, the delays of the log, and random requests of
//! operators.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Duty, Hash, Level, OperationId, Proposal, RequestId, Revision, State, StoreId, Submission,
    Timestamp, TokenId,
    authority_node::{self, Facts, Intent},
    invariants, join_token,
    operation::{self, Status, Step, Task, WaitCode},
    plan::membership::{Action, CAUGHT_UP_ENTRIES, ObservedMembership, missing_quorum_after_removal, plan},
};
use bursar_testing::{Dice, Founding, Ledger, first_token, scaled};
use proptest::prelude::*;

const FIRST: AuthorityNodeId = AuthorityNodeId(1);
/// The number of rounds with random requests and failures.
const DISTURBED_ROUNDS: u64 = 120;
/// The number of rounds without disturbance in which the membership must match the intents.
const CONVERGENCE_ROUNDS_MAX: u64 = 80;

/// The voters and learners.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Members {
    voters: BTreeSet<AuthorityNodeId>,
    learners: BTreeSet<AuthorityNodeId>,
}

/// A model of Raft as the planner sees it, with the replicated ledger.
struct ModelCluster {
    dice: Dice,
    ledger: Ledger,
    requests: u64,
    leader: AuthorityNodeId,
    /// The committed membership.
    committed: Members,
    /// The membership change that is not committed yet.
    uncommitted: Option<Members>,
    /// The replication lag of each member. Members that do not answer are missing.
    lag: BTreeMap<AuthorityNodeId, u64>,
    /// Pending proposals, with the revisions on which they were planned.
    pending: Vec<(Revision, Command)>,
    /// Nodes whose removal was cancelled. Raft may have removed them already.
    cancelled_removals: BTreeSet<AuthorityNodeId>,
}

impl ModelCluster {
    fn founded(seed: u64) -> Self {
        let only = Members { voters: BTreeSet::from([FIRST]), learners: BTreeSet::new() };
        let mut cluster = Self {
            dice: Dice::new(seed),
            ledger: Ledger::default(),
            requests: 0,
            leader: FIRST,
            committed: only,
            uncommitted: None,
            lag: BTreeMap::new(),
            pending: Vec::new(),
            cancelled_removals: BTreeSet::new(),
        };
        cluster.put(Actor::Founder, None, Founding::by(facts(1)).command());
        cluster.put(Actor::Founder, None, first_token());
        cluster
    }

    fn state(&self) -> &State {
        &self.ledger.state
    }

    fn put(&mut self, actor: Actor, planned_on: Option<Revision>, command: Command) {
        self.requests += 1;
        let request = RequestId::parse(&self.requests.to_string()).expect("visible ASCII");
        let submission = Submission { actor, request, fingerprint: Hash::ZERO, expected: None, planned_on, command };
        let records = self.ledger.journal.len();
        self.ledger.put(&Proposal { time: Timestamp(1_000), submission });
        // Only a record changes the state, and the check reads all of it.
        if self.ledger.journal.len() > records {
            assert_eq!(invariants::violations(self.state()), []);
        }
    }

    /// An operator adds a node, removes one, or cancels an operation.
    fn submit_random_request(&mut self) {
        match self.dice.below(6) {
            0 | 1 if self.present().len() < 7 => self.admit(),
            2 => {
                let present = self.present();
                let node = self.dice.pick(&present);
                self.remove(node);
            }
            3 => {
                let operations = self.state().operations().iter();
                let running: Vec<_> = operations.filter(|row| row.status == Status::Running).map(|row| row.id).collect();
                if !running.is_empty() {
                    let operation = self.dice.pick(&running);
                    self.cancel(operation);
                }
            }
            _ => {}
        }
    }

    /// Admits a new node.
    fn admit(&mut self) {
        let number = self.state().next().authority_node;
        let secret = Hash::of(&self.requests.to_be_bytes());
        let invite = join_token::Command::Issue { secret, expires_at: Timestamp(2_000) };
        self.put(Actor::Token(TokenId(1)), None, Command::JoinToken(invite));
        let admit = authority_node::Command::Admit { secret, public_key: secret, facts: facts(number) };
        self.put(Actor::Joiner, None, Command::AuthorityNode(admit));
    }

    /// Starts the removal of a node.
    fn remove(&mut self, node: AuthorityNodeId) {
        let remove = authority_node::Command::Remove { node };
        self.put(Actor::Token(TokenId(1)), None, Command::AuthorityNode(remove));
    }

    fn cancel(&mut self, operation: OperationId) {
        let cancel = Command::Operation(operation::Command::Cancel { operation });
        self.put(Actor::Token(TokenId(1)), None, cancel);
        let cancelled = self.state().operations().get(operation).expect("the operation exists");
        if let (Task::RemoveAuthorityNode { node }, Status::Cancelled) = (cancelled.task, cancelled.status) {
            self.cancelled_removals.insert(node);
        }
    }

    /// Adds `count` nodes that become voters immediately.
    fn grow(&mut self, count: u64) {
        for _ in 0..count {
            let node = AuthorityNodeId(self.state().next().authority_node);
            self.admit();
            let settle = authority_node::Command::Settle { node };
            let revision = self.state().revision();
            self.put(Actor::Duty(Duty::Membership), Some(revision), Command::AuthorityNode(settle));
        }
    }

    fn present(&self) -> Vec<AuthorityNodeId> {
        self.state().authority_nodes().iter().filter(|node| node.intent.is_present()).map(|node| node.id).collect()
    }

    /// The membership that Raft uses: the newest one in its log, committed or not.
    fn effective(&self) -> &Members {
        self.uncommitted.as_ref().unwrap_or(&self.committed)
    }

    /// Advances the model: replication lag changes, membership changes are committed, leaders change.
    fn advance(&mut self, disturbed: bool) {
        let effective = self.effective().clone();
        let members = effective.voters.iter().chain(&effective.learners).copied();
        let lag = members.map(|member| {
            let known = self.lag.get(&member).copied().unwrap_or(5 * CAUGHT_UP_ENTRIES);
            let lag = match self.dice.below(10) {
                _ if member == self.leader => Some(0),
                0..=2 if disturbed => None,
                3 if disturbed => Some(known + CAUGHT_UP_ENTRIES),
                _ => Some(known / 2),
            };
            (member, lag)
        });
        self.lag = lag.collect::<Vec<_>>().into_iter().filter_map(|(member, lag)| Some((member, lag?))).collect();

        let answering = self.effective().voters.iter().filter(|voter| self.lag.contains_key(voter)).count();
        let majority = answering * 2 > self.effective().voters.len();
        if self.uncommitted.is_some() && majority && (!disturbed || self.dice.chance(40)) {
            self.committed = self.uncommitted.take().expect("a change is in progress");
        }
        if disturbed && self.dice.chance(10) {
            self.elect();
        }
        if !self.effective().voters.contains(&self.leader) && self.uncommitted.is_none() {
            self.elect();
        }
    }

    /// Elects another voter. An uncommitted membership change may be lost with the old leader.
    fn elect(&mut self) {
        if self.dice.chance(50) {
            self.uncommitted = None;
        }
        let voters: Vec<_> = self.effective().voters.iter().copied().collect();
        self.leader = self.dice.pick(&voters);
        self.pending.retain(|_| self.dice.chance(70));
    }

    /// Runs the planner once on the leader, and returns the number of actions.
    fn run_planner(&mut self) -> usize {
        let effective = self.effective().clone();
        let observed = ObservedMembership {
            leader: Some(self.leader),
            voters: effective.voters,
            learners: effective.learners,
            changing: self.uncommitted.is_some(),
            lag: self.lag.clone(),
        };
        let actions = plan(self.state(), &observed);
        assert_eq!(plan(self.state(), &observed), actions, "the planner must be a pure function");
        let changes = actions.iter().filter(|action| !matches!(action, Action::Propose(_))).count();
        assert!(changes <= usize::from(self.uncommitted.is_none()), "more than one change at a time: {actions:?}");
        let planned_on = self.state().revision();
        let count = actions.len();
        for action in actions {
            self.execute(action, planned_on);
        }
        count
    }

    fn execute(&mut self, action: Action, planned_on: Revision) {
        let mut members = self.committed.clone();
        match action {
            Action::Propose(command) => return self.pending.push((planned_on, command)),
            Action::TransferLeadership(target) => {
                assert!(members.voters.contains(&target) && target != self.leader, "{target} cannot become leader");
                if self.lag.contains_key(&target) {
                    self.leader = target;
                }
                return;
            }
            Action::AddLearner(node) => {
                assert!(!members.voters.contains(&node) && members.learners.insert(node), "{node} is a member already");
            }
            Action::RemoveLearner(node) => assert!(members.learners.remove(&node), "{node} is not a learner"),
            Action::SetVoters(voters) => {
                assert!(!voters.is_empty(), "no voters left");
                assert_eq!(voters.symmetric_difference(&members.voters).count(), 1, "more than one voter changed");
                assert!(voters.contains(&self.leader), "the leader removed itself");
                for config in [&voters, &members.voters] {
                    let answers = |voter: &&AuthorityNodeId| **voter == self.leader || self.lag.contains_key(*voter);
                    let answering = config.iter().filter(answers).count();
                    assert!(answering * 2 > config.len(), "{config:?} has no quorum: {:?} answer", self.lag.keys());
                }
                let promoted = voters.difference(&members.voters).copied().collect::<Vec<_>>();
                for node in promoted {
                    let lag = self.lag.get(&node).copied();
                    assert!(lag.is_some_and(|lag| lag <= CAUGHT_UP_ENTRIES), "{node} became a voter with a lag of {lag:?}");
                    assert!(members.learners.remove(&node), "{node} became a voter without being a learner");
                }
                members.voters = voters;
            }
        }
        self.uncommitted = Some(members);
    }

    /// Decides some of the pending proposals, in any order.
    fn decide_pending(&mut self, disturbed: bool) {
        for (planned_on, command) in std::mem::take(&mut self.pending) {
            if disturbed && self.dice.chance(40) {
                self.pending.push((planned_on, command));
            } else {
                self.put(Actor::Duty(Duty::Membership), Some(planned_on), command);
            }
        }
    }

    /// Checks that the ledger does not run ahead of the Raft membership.
    fn check(&self) {
        assert!(!self.committed.voters.is_empty());
        for node in self.state().authority_nodes().iter() {
            let (is_voter, is_learner) = (self.committed.voters.contains(&node.id), self.committed.learners.contains(&node.id));
            match node.intent {
                Intent::Voting => {
                    assert!(is_voter || self.cancelled_removals.contains(&node.id), "the ledger says that {} is a voter", node.id)
                }
                Intent::Removed => assert!(!is_voter && !is_learner, "the ledger says that {} was removed", node.id),
                Intent::Joining { .. } | Intent::Leaving { .. } => {}
            }
        }
    }

    /// Whether the membership matches the intents.
    fn has_converged(&self) -> bool {
        let voting: BTreeSet<_> = self.present().into_iter().collect();
        let settled = self.state().authority_nodes().iter().all(|node| matches!(node.intent, Intent::Voting | Intent::Removed));
        let ended = self.state().operations().iter().all(|operation| operation.status != Status::Running);
        let members = Members { voters: voting, learners: BTreeSet::new() };
        settled && ended && self.uncommitted.is_none() && self.committed == members
    }
}

fn facts(number: u64) -> Facts {
    let store = u8::try_from(number % 250 + 1).expect("in range");
    Facts {
        store: StoreId([store; 16]),
        peer_address: format!("n{number}.example:4283"),
        api_address: format!("n{number}.example:4285"),
        control_address: format!("n{number}.example:4288"),
        version: "0.1.0".into(),
        supported: Level::SUPPORTED,
        platform: None,
    }
}

fn nodes<const N: usize>(numbers: [u64; N]) -> BTreeSet<AuthorityNodeId> {
    numbers.map(AuthorityNodeId).into()
}

fn settle(node: u64) -> Action {
    Action::Propose(Command::AuthorityNode(authority_node::Command::Settle { node: AuthorityNodeId(node) }))
}

fn report(operation: u64, step: Option<Step>, code: WaitCode, node: u64) -> Action {
    Action::Propose(Command::Operation(operation::Command::Report {
        operation: OperationId(operation),
        step,
        waiting_on: vec![(code, AuthorityNodeId(node).into())],
    }))
}

#[test]
fn new_node_becomes_learner_then_voter() {
    let mut cluster = ModelCluster::founded(0);
    let alone = ObservedMembership { leader: Some(FIRST), voters: nodes([1]), ..ObservedMembership::default() };
    assert_eq!(plan(cluster.state(), &alone), []);

    cluster.admit();
    assert_eq!(plan(cluster.state(), &alone), [Action::AddLearner(AuthorityNodeId(2))]);

    let learner = ObservedMembership { learners: nodes([2]), ..alone };
    let silent = report(1, Some(Step::Learning), WaitCode::NodeUnreachable, 2);
    assert_eq!(plan(cluster.state(), &learner), [silent]);

    let behind = ObservedMembership { lag: BTreeMap::from([(AuthorityNodeId(2), CAUGHT_UP_ENTRIES + 1)]), ..learner };
    let catching_up = report(1, Some(Step::Learning), WaitCode::NodeCatchingUp, 2);
    assert_eq!(plan(cluster.state(), &behind), [catching_up]);

    let caught_up = ObservedMembership { lag: BTreeMap::from([(AuthorityNodeId(2), CAUGHT_UP_ENTRIES)]), ..behind };
    let promoted = report(1, Some(Step::CaughtUp), WaitCode::MembershipChange, 2);
    assert_eq!(plan(cluster.state(), &caught_up), [promoted.clone(), Action::SetVoters(nodes([1, 2]))]);
    assert_eq!(plan(cluster.state(), &ObservedMembership { changing: true, ..caught_up.clone() }), [promoted]);

    let voting = ObservedMembership { voters: nodes([1, 2]), learners: nodes([]), ..caught_up };
    assert_eq!(plan(cluster.state(), &ObservedMembership { changing: true, ..voting.clone() }), []);
    assert_eq!(plan(cluster.state(), &voting), [settle(2)]);
}

#[test]
fn leader_transfers_leadership_before_removal() {
    let mut cluster = ModelCluster::founded(0);
    cluster.grow(2);
    cluster.remove(FIRST);
    let report_wait = report(3, None, WaitCode::MembershipChange, 1);

    let leading = ObservedMembership {
        leader: Some(FIRST),
        voters: nodes([1, 2, 3]),
        lag: BTreeMap::from([(AuthorityNodeId(2), 40), (AuthorityNodeId(3), 4)]),
        ..ObservedMembership::default()
    };
    assert_eq!(plan(cluster.state(), &leading), [report_wait.clone(), Action::TransferLeadership(AuthorityNodeId(3))]);

    let following = ObservedMembership { leader: Some(AuthorityNodeId(3)), ..leading };
    assert_eq!(plan(cluster.state(), &following), [report_wait, Action::SetVoters(nodes([2, 3]))]);

    let gone = ObservedMembership { voters: nodes([2, 3]), ..following };
    assert_eq!(plan(cluster.state(), &gone), [settle(1)]);
}

/// Voters 1 to `voters`, with node 1 as the leader. `answering` are the others that answer.
fn observed<const N: usize>(voters: u64, answering: [u64; N]) -> ObservedMembership {
    ObservedMembership {
        leader: Some(FIRST),
        voters: (1..=voters).map(AuthorityNodeId).collect(),
        lag: answering.map(|node| (AuthorityNodeId(node), 0)).into(),
        ..ObservedMembership::default()
    }
}

#[test]
fn voter_is_not_removed_if_the_rest_has_no_quorum() {
    let mut cluster = ModelCluster::founded(0);
    cluster.grow(2);
    cluster.remove(AuthorityNodeId(2));
    let report_wait = report(3, None, WaitCode::NodeUnreachable, 3);
    assert_eq!(
        plan(cluster.state(), &observed(3, [2])),
        [report_wait],
        "node 3 is down: without node 2 there would be no quorum"
    );

    let report_wait = report(3, None, WaitCode::MembershipChange, 2);
    let both = observed(3, [2, 3]);
    assert_eq!(
        plan(cluster.state(), &both),
        [report_wait, Action::SetVoters(nodes([1, 3]))],
        "the removal continues when node 3 answers again"
    );
}

#[test]
fn leader_stays_if_the_rest_has_no_quorum() {
    let mut cluster = ModelCluster::founded(0);
    cluster.grow(2);
    cluster.remove(FIRST);
    assert_eq!(plan(cluster.state(), &observed(3, [2])), [report(3, None, WaitCode::NodeUnreachable, 3)]);
}

#[test]
fn unreachable_voter_is_removed_first() {
    let mut cluster = ModelCluster::founded(0);
    cluster.grow(2);
    cluster.remove(AuthorityNodeId(2));
    cluster.remove(AuthorityNodeId(3));
    let changes = |observed: &ObservedMembership| {
        let actions = plan(cluster.state(), observed).into_iter();
        actions.filter(|action| !matches!(action, Action::Propose(_))).collect::<Vec<_>>()
    };
    assert_eq!(changes(&observed(3, [2])), [Action::SetVoters(nodes([1, 2]))], "node 3 is down");
    assert_eq!(changes(&observed(2, [2])), [Action::SetVoters(nodes([1]))]);
}

#[test]
fn waiting_removal_does_not_block_a_new_node() {
    let mut cluster = ModelCluster::founded(0);
    cluster.grow(2);
    cluster.remove(AuthorityNodeId(2));
    cluster.admit();
    let learner = ObservedMembership { learners: nodes([4]), ..observed(3, [2, 4]) };
    assert_eq!(plan(cluster.state(), &learner).last(), Some(&Action::SetVoters(nodes([1, 2, 3, 4]))), "node 3 is down");
    assert_eq!(plan(cluster.state(), &observed(4, [2, 4])).last(), Some(&Action::SetVoters(nodes([1, 3, 4]))));
}

#[test]
fn cancelled_removal_makes_the_node_a_voter_again() {
    let mut cluster = ModelCluster::founded(0);
    cluster.grow(2);
    cluster.remove(AuthorityNodeId(2));
    cluster.cancel(OperationId(3));
    assert_eq!(plan(cluster.state(), &observed(3, [2, 3])), [], "no further actions");

    let dropped = ObservedMembership { voters: nodes([1, 3]), ..observed(3, [3]) };
    assert_eq!(plan(cluster.state(), &dropped), [Action::AddLearner(AuthorityNodeId(2))], "Raft has removed it already");
}

#[test]
fn blocked_removal_lists_unreachable_voters() {
    let mut cluster = ModelCluster::founded(0);
    cluster.grow(4);
    let missing = |cluster: &ModelCluster, voters: u64, answering: &[u64], node| {
        let voters = (1..=voters).map(AuthorityNodeId).collect();
        let answering = answering.iter().copied().map(AuthorityNodeId).collect();
        let shortage = missing_quorum_after_removal(cluster.state(), &voters, &answering, AuthorityNodeId(node));
        shortage.map(|shortage| shortage.silent).unwrap_or_default()
    };
    assert_eq!(missing(&cluster, 3, &[1, 2, 3], 2), nodes([]));
    assert_eq!(missing(&cluster, 3, &[1, 2], 2), nodes([3]), "1 of 2 would answer");
    assert_eq!(missing(&cluster, 3, &[1, 2], 1), nodes([3]), "the leader would be removed");
    assert_eq!(missing(&cluster, 3, &[1, 2], 3), nodes([]), "an unreachable node can be removed");
    assert_eq!(missing(&cluster, 3, &[1, 2], 4), nodes([]), "node 4 is not a voter");
    assert_eq!(missing(&cluster, 5, &[1, 2, 3, 4], 4), nodes([]), "3 of 4 would answer");
    assert_eq!(missing(&cluster, 5, &[1, 2, 3], 3), nodes([4, 5]), "2 of 4 would answer");

    cluster.remove(AuthorityNodeId(4));
    assert_eq!(missing(&cluster, 5, &[1, 2, 3, 4], 3), nodes([]), "2 of 3 would answer");
    cluster.remove(AuthorityNodeId(3));
    assert_eq!(missing(&cluster, 5, &[1, 2, 3, 4], 2), nodes([5]), "removals in progress are treated as completed");
}

#[test]
fn raft_member_missing_in_the_ledger_is_ignored() {
    let cluster = ModelCluster::founded(0);
    let unknown = ObservedMembership {
        leader: Some(FIRST),
        voters: nodes([1, 8]),
        learners: nodes([9]),
        lag: BTreeMap::from([(AuthorityNodeId(9), 0)]),
        ..ObservedMembership::default()
    };
    assert_eq!(plan(cluster.state(), &unknown), []);
}

#[test]
fn voter_missing_in_raft_is_added_again() {
    let mut cluster = ModelCluster::founded(0);
    cluster.admit();
    let settle = authority_node::Command::Settle { node: AuthorityNodeId(2) };
    let revision = cluster.state().revision();
    cluster.put(Actor::Duty(Duty::Membership), Some(revision), Command::AuthorityNode(settle));

    let lost = ObservedMembership { leader: Some(FIRST), voters: nodes([1]), ..ObservedMembership::default() };
    assert_eq!(plan(cluster.state(), &lost), [Action::AddLearner(AuthorityNodeId(2))]);
    let learner = ObservedMembership { learners: nodes([2]), lag: BTreeMap::from([(AuthorityNodeId(2), 0)]), ..lost };
    assert_eq!(plan(cluster.state(), &learner), [Action::SetVoters(nodes([1, 2]))]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: scaled(24, 256), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn membership_converges_to_the_intents(seed: u64) {
        let mut cluster = ModelCluster::founded(seed);
        for _ in 0..DISTURBED_ROUNDS {
            if cluster.dice.chance(15) {
                cluster.submit_random_request();
            }
            cluster.advance(true);
            cluster.run_planner();
            cluster.decide_pending(true);
            cluster.check();
        }
        let mut rounds = 0;
        while !(cluster.has_converged() && cluster.pending.is_empty()) {
            let members = &cluster.committed;
            prop_assert!(rounds < CONVERGENCE_ROUNDS_MAX, "no convergence after {rounds} rounds without disturbance: {members:?}");
            cluster.advance(false);
            cluster.run_planner();
            cluster.decide_pending(false);
            cluster.check();
            rounds += 1;
        }
        prop_assert_eq!(cluster.run_planner(), 0, "no further actions");
    }
}
