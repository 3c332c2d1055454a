//! The current leader, as known to this node.

use openraft::{ServerState, async_runtime::watch::WatchReceiver, metrics::RaftServerMetrics};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

use crate::{
    convert,
    node::roles::RolesWatch,
    timing::Timing,
    types::{Metrics, MetricsReceiver, Raft, TypeConfig},
};

/// The leader, as known to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    /// This node.
    Own,
    /// Another node.
    Other(u64),
    /// No leader is known.
    Unknown,
}

impl Leader {
    /// The leader's id, where `own` is the id of this node.
    pub(crate) fn id(self, own: u64) -> Option<u64> {
        match self {
            Self::Own => Some(own),
            Self::Other(leader) => Some(leader),
            Self::Unknown => None,
        }
    }
}

/// Tracks the current leader.
///
/// openraft reports the leader of a term until the term ends, which without a quorum is never. So a leader that this node has not
/// heard from for some time counts as unknown.
#[derive(Clone)]
pub(crate) struct Leadership {
    id: u64,
    /// Updated on every iteration of the core.
    metrics: MetricsReceiver,
    roles: RolesWatch,
    /// The node that last sent an append request, and when. Notifies only if it is a different node, or was silent before.
    last_append: watch::Sender<Option<(u64, Instant)>>,
    timing: Timing,
}

impl Leadership {
    pub(crate) fn new(id: u64, raft: &Raft, timing: Timing) -> Self {
        let roles = RolesWatch::start(raft.server_metrics());
        Self { id, metrics: raft.metrics(), roles, last_append: watch::Sender::default(), timing }
    }

    /// Whether this node knows a later term.
    pub(crate) fn is_outdated(&self, term: u64) -> bool {
        term < convert::vote_to_store(self.roles.with(|roles| roles.vote)).term
    }

    /// Records an append request. Its sender is the leader, or a former leader that does not know of its successor yet.
    pub(crate) fn record_append(&self, caller: u64) {
        self.last_append.send_if_modified(|last_append| {
            let is_new = self.is_silent(*last_append, caller);
            *last_append = Some((caller, Instant::now()));
            is_new
        });
    }

    fn is_silent(&self, last_append: Option<(u64, Instant)>, leader: u64) -> bool {
        last_append.is_none_or(|(caller, at)| caller != leader || at.elapsed() > self.timing.get().silence_max())
    }

    pub(crate) fn leader(&self) -> Leader {
        self.roles.with(|roles| self.leader_of(roles.current_leader, roles.state))
    }

    /// The term in which this node currently leads.
    pub(crate) fn term(&self) -> Option<u64> {
        self.roles.with(|roles| self.own_term(roles))
    }

    /// Current metrics of the core.
    pub(crate) fn metrics(&self) -> Metrics {
        self.metrics.borrow_watched().clone()
    }

    /// Waits until `wanted` returns a value for the metrics. `None` at `deadline` or if the core has stopped.
    pub(crate) async fn until<T>(&self, deadline: Instant, wanted: impl FnMut(&Metrics) -> Option<T>) -> Option<T> {
        timeout_at(deadline, wait_for_value(self.metrics.clone(), wanted)).await.ok().flatten()
    }

    /// Waits until `wanted` returns a value for the leader. `None` at `deadline` or if the core has stopped.
    pub(crate) async fn until_leader<T>(&self, deadline: Instant, wanted: impl FnMut(Leader) -> Option<T>) -> Option<T> {
        timeout_at(deadline, self.wait_for_leader(wanted)).await.ok().flatten()
    }

    /// Waits until this node leads and returns its term. Never returns if the core has stopped.
    pub(crate) async fn wait_for_leadership(&self) -> u64 {
        let own_term = |roles: &RaftServerMetrics<TypeConfig>| self.own_term(roles);
        match self.roles().wait_for(own_term).await {
            Some(term) => term,
            None => std::future::pending().await,
        }
    }

    /// Waits until this node no longer leads in `term`. Never returns if the core has stopped.
    pub(crate) async fn wait_for_leadership_loss(&self, term: u64) {
        let ended = |roles: &RaftServerMetrics<TypeConfig>| (self.own_term(roles) != Some(term)).then_some(());
        if self.roles().wait_for(ended).await.is_none() {
            std::future::pending().await
        }
    }

    /// The term in which this node leads, according to `roles`.
    fn own_term(&self, roles: &RaftServerMetrics<TypeConfig>) -> Option<u64> {
        let leads = self.leader_of(roles.current_leader, roles.state) == Leader::Own;
        leads.then(|| convert::vote_to_store(roles.vote).term)
    }

    /// Waits until a node other than `former` leads. Never returns if the core has stopped.
    pub(crate) async fn wait_for_successor(&self, former: u64) {
        let another = |leader| (leader != Leader::Unknown && leader != Leader::Other(former)).then_some(());
        if self.wait_for_leader(another).await.is_none() {
            std::future::pending().await
        }
    }

    /// Waits until `wanted` returns a value for the leader. `None` if the core stops first.
    ///
    /// The core can report a leader before this node has heard from it, because it learned the term from a third node. So both
    /// are watched.
    async fn wait_for_leader<T>(&self, mut wanted: impl FnMut(Leader) -> Option<T>) -> Option<T> {
        let mut roles = self.roles();
        let mut last_append = self.last_append.subscribe();
        loop {
            roles.mark_unchanged();
            last_append.mark_unchanged();
            let found = wanted(self.leader());
            if found.is_some() {
                return found;
            }
            tokio::select! {
                changed = roles.changed() => changed.ok()?,
                // The sender lives in `self`, so waiting cannot fail.
                _ = last_append.changed() => {}
            }
        }
    }

    /// Subscribes to the role changes of this node.
    pub(crate) fn roles(&self) -> RolesWatch {
        self.roles.clone()
    }

    /// The leader, if the core reports `leader` and is itself in `state`.
    pub(crate) fn leader_of(&self, leader: Option<u64>, state: ServerState) -> Leader {
        match leader {
            // After a restart the core still reports this node as the leader of its last term.
            Some(leader) if leader == self.id && state == ServerState::Leader => Leader::Own,
            Some(leader) if leader != self.id && !self.is_silent(*self.last_append.borrow(), leader) => Leader::Other(leader),
            Some(_) | None => Leader::Unknown,
        }
    }
}

/// Waits until `wanted` returns a value for an update. `None` if the core stops first.
async fn wait_for_value<T>(mut changes: MetricsReceiver, mut wanted: impl FnMut(&Metrics) -> Option<T>) -> Option<T> {
    loop {
        let found = wanted(&changes.borrow_and_update());
        if found.is_some() {
            return found;
        }
        changes.changed().await.ok()?;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use openraft::{
        RaftMetrics,
        alias::WatchOf,
        async_runtime::watch::{Watch, WatchSender},
        type_config::TypeConfigExt,
    };

    use super::*;

    const OWN: u64 = 1;

    /// Metrics of a follower that reports `leader`.
    fn following(leader: Option<u64>) -> RaftServerMetrics<TypeConfig> {
        let metrics = RaftMetrics::<TypeConfig>::new_initial(OWN);
        RaftServerMetrics {
            id: OWN,
            vote: metrics.vote,
            state: ServerState::Follower,
            current_leader: leader,
            last_leader_contact: None,
            membership_config: metrics.membership_config.clone(),
            committed_membership_config: metrics.membership_config,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn message_from_the_leader_is_no_change_of_roles() {
        let (core, roles) = WatchOf::<TypeConfig>::channel(following(Some(2)));
        let mut roles = RolesWatch::start(roles);
        let last_leader_contact = Some(TypeConfig::now().into());
        core.send(RaftServerMetrics { last_leader_contact, ..following(Some(2)) }).expect("the receiver is open");
        assert!(timeout_at(Instant::now() + Duration::from_secs(1), roles.changed()).await.is_err());

        core.send(following(Some(3))).expect("the receiver is open");
        assert!(roles.changed().await.is_ok());
        drop(core);
        assert!(roles.changed().await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn reported_leader_counts_after_its_first_append() {
        let (_metrics, metrics) = WatchOf::<TypeConfig>::channel(RaftMetrics::new_initial(OWN));
        let (core, roles) = WatchOf::<TypeConfig>::channel(following(None));
        let roles = RolesWatch::start(roles);
        let timing = Timing::of(&crate::NodeConfig::new(bursar_domain::AuthorityNodeId(OWN), bursar_testing::node_facts(1)));
        let leadership = Leadership { id: OWN, metrics, roles, last_append: watch::Sender::default(), timing };
        leadership.record_append(2);

        let follower = leadership.clone();
        let successor = tokio::spawn(async move { follower.wait_for_successor(2).await });
        tokio::task::yield_now().await;
        core.send(following(Some(3))).expect("the receiver is open");
        tokio::task::yield_now().await;
        assert_eq!(leadership.leader(), Leader::Unknown, "this node has not heard from it");
        assert!(!successor.is_finished());

        leadership.record_append(3);
        successor.await.expect("no panic");
        assert_eq!(leadership.leader(), Leader::Other(3));
    }
}
