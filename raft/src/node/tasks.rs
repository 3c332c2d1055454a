//! Background tasks of a node: watch the core and the log, announce the node, detect removal.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Level, RequestId, Submission,
    authority_node::{self, AuthorityNode, Facts, Intent},
    text::Name,
    upgrade::{self, Machine},
};
use bursar_net::panic_message;
use bursar_storage::log::RaftLog;
use futures_util::FutureExt;
use openraft::error::Fatal;
use tokio::time::{Instant, sleep};

use crate::{
    leader::duty::internal_submission,
    node::{Node, leadership::Leadership},
    state_machine::published::PublishedState,
    stop::{StopReason, StopSignal},
    types::Applied,
};

/// Timeout of one announcement.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between two announcements.
const ANNOUNCE_DELAY: Duration = Duration::from_secs(1);
/// How often a node that may have been removed contacts the others.
const MEMBERSHIP_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Number of such checks in a row after which a node that reaches the leader, but gets no calls from it, announces itself again.
const UNCONTACTED_CHECKS_MAX: u32 = 2;
/// Number of checks with a leader after which the address of this process counts as right, and is not announced again. Two copies
/// of a node would otherwise take the address from each other in turn. The first checks may show the leader of the stored vote.
const CONTACTED_CHECKS_MIN: u32 = 10;

/// Runs `work` under the name `task`. A panic stops the node, which must not continue without one of its tasks.
pub(crate) async fn watched(task: &'static str, stop: StopSignal, work: impl Future<Output = ()>) {
    if let Err(panic) = AssertUnwindSafe(work).catch_unwind().await {
        stop.stop(StopReason::TaskPanicked { task, detail: panic_message(panic.as_ref()).to_owned() });
    }
}

/// Stops the node when the Raft core has stopped. For a storage failure the reason is already recorded.
pub(crate) async fn watch_core(leadership: Leadership, stop: StopSignal) {
    // The core closes this channel after it has published its last metrics. Watching those would wake this task for each write.
    let mut roles = leadership.roles();
    while roles.changed().await.is_ok() {}
    let detail = match leadership.metrics().running_state {
        Err(Fatal::Stopped) => "it stopped".to_owned(),
        Err(fatal) => fatal.to_string(),
        Ok(()) => "its metrics are closed".to_owned(),
    };
    stop.stop(StopReason::CoreDied { detail });
}

/// Stops the node when the log fails, even if no caller waits for the failed operation.
pub(crate) async fn watch_log(log: RaftLog, stop: StopSignal) {
    let failure = log.failed().await;
    stop.stop(StopReason::Storage((*failure).clone()));
}

/// Announces the facts of this node whenever they differ from the ledger. Each restart is announced, too, while the leader of an upgrade
/// waits for proof that the version works.
///
/// Starts before the node has caught up: after its address has changed, other nodes can reach it only after the announcement.
pub(crate) async fn announce(node: Node, published: Arc<PublishedState>, facts: Facts) {
    let (id, mut changes) = (node.id(), published.nodes_changed());
    let mut has_announced = false;
    loop {
        let state = node.latest();
        let facts = facts_at(state.level(), &facts);
        let known = state.authority_nodes().get(id).filter(|known| known.intent.is_present());
        let is_restarted = !has_announced && upgrade::is_on_probation(&state, Machine::AuthorityNode(id));
        match known.filter(|known| is_restarted || !matches_ledger(known, &facts)) {
            Some(known) => {
                has_announced |= announce_once(&node, known, &facts).await;
                sleep(ANNOUNCE_DELAY).await;
            }
            None if changes.changed().await.is_err() => return,
            None => {}
        }
    }
}

/// Returns whether the ledger has recorded the announcement. A repeated one may be from before a restart.
async fn announce_once(node: &Node, known: &AuthorityNode, facts: &Facts) -> bool {
    let command = Command::AuthorityNode(authority_node::Command::Announce { node: known.id, facts: facts.clone() });
    let planned = internal_submission(Actor::AuthorityNode(known.id), known.changed.revision, known.id.into(), command);
    // The id depends on the facts: a node that has announced a wrong address stays at its revision, and must correct it.
    let request = RequestId::minted(&format!("announce.{}", planned.fingerprint)).expect("an id of visible characters");
    // No planned revision: the announcement is valid whatever the ledger contained before.
    let announcement = Submission { request, planned_on: None, ..planned };
    match node.submit(announcement, Instant::now() + ANNOUNCE_TIMEOUT).await {
        Ok(Applied { outcome: Ok(_), repeated, .. }) => return !repeated,
        Ok(Applied { outcome: Err(rejection), .. }) => tracing::warn!(%rejection, "announcement rejected"),
        Err(error) => tracing::debug!(%error, "announcement failed, retrying"),
    }
    false
}

/// What nodes of every version accept at this feature level.
fn facts_at(level: Level, facts: &Facts) -> Facts {
    Facts { platform: facts.platform.clone().filter(|_| level >= Level::THIRD), ..facts.clone() }
}

fn matches_ledger(known: &AuthorityNode, facts: &Facts) -> bool {
    let Facts { store, peer_address, api_address, control_address, version, supported, platform } = facts;
    known.store == *store
        && known.peer_address.as_str() == peer_address
        && known.api_address.as_str() == api_address
        && known.control_address.as_str() == control_address
        && known.version.as_str() == version
        && known.supported == *supported
        && known.platform.as_ref().map(Name::as_str) == platform.as_deref()
}

/// Stops the node when it is removed in the state.
pub(crate) async fn stop_when_removed(id: AuthorityNodeId, published: Arc<PublishedState>, stop: StopSignal) {
    let mut changes = published.nodes_changed();
    loop {
        let removed = published.state().authority_nodes().get(id).is_some_and(|node| node.intent == Intent::Removed);
        if removed {
            stop.stop(StopReason::Removed);
            return;
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Contacts the other nodes periodically while this node does not vote or knows no leader. A removed node gets no messages, but
/// the nodes that it contacts refuse it with the reason.
///
/// A node that reaches the leader but gets no calls from it announces itself again. The leader may have a wrong address, and then
/// the state of this node does not show that.
pub(crate) async fn check_membership(node: Node, facts: Facts) {
    let (mut uncontacted_checks, mut contacted_checks) = (0, 0_u32);
    loop {
        sleep(MEMBERSHIP_CHECK_INTERVAL).await;
        let status = node.status();
        let is_due = !status.voters.contains(&node.id()) || status.leader.is_none();
        let reaches_leader = is_due && node.ping_others(Instant::now() + MEMBERSHIP_CHECK_INTERVAL).await;
        uncontacted_checks = if reaches_leader && node.leader().is_none() { uncontacted_checks + 1 } else { 0 };
        contacted_checks = contacted_checks.saturating_add(u32::from(status.leader.is_some()));
        if uncontacted_checks == UNCONTACTED_CHECKS_MAX {
            uncontacted_checks = 0;
            let address = facts.peer_address.as_str();
            tracing::warn!(address, "leader does not reach this node, check advertised.peer, listen.peer and the firewall");
            let state = node.latest();
            if let Some(known) = state.authority_nodes().get(node.id()).filter(|_| contacted_checks < CONTACTED_CHECKS_MIN) {
                announce_once(&node, known, &facts_at(state.level(), &facts)).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::StoreId;
    use bursar_net::{Blocking, ThreadBlocking};
    use bursar_storage::{engine::MemoryEngine, log::LogPosition};

    use super::*;

    #[tokio::test]
    async fn panicked_task_stops_the_node_but_a_finished_one_does_not() {
        let stop = StopSignal::default();
        watched("finished task", stop.clone(), async {}).await;
        assert_eq!(stop.reason(), None);
        watched("leadership", stop.clone(), async { panic!("injected") }).await;
        let expected = StopReason::TaskPanicked { task: "leadership", detail: "injected".into() };
        assert_eq!(stop.reason(), Some(expected));
    }

    #[test]
    fn platform_is_announced_from_the_third_level_on() {
        let facts = Facts {
            store: StoreId([1; 16]),
            peer_address: "n1.example:4283".into(),
            api_address: "n1.example:4285".into(),
            control_address: "n1.example:4288".into(),
            version: "0.1.0".into(),
            supported: Level::THIRD,
            platform: Some("x86_64-linux".into()),
        };
        assert_eq!(facts_at(Level::SECOND, &facts), Facts { platform: None, ..facts.clone() });
        assert_eq!(facts_at(Level::THIRD, &facts), facts);
    }

    #[tokio::test]
    async fn failed_log_stops_the_node_without_a_waiting_caller() {
        let engine = MemoryEngine::new();
        let (store, worker) = (StoreId([1; 16]), ThreadBlocking.worker("raft-log"));
        RaftLog::create(&engine, store).expect("an empty engine");
        let log = RaftLog::open(Arc::new(engine.clone()), store, worker, 0).expect("the log that was made");
        let stop = StopSignal::default();
        engine.fail_sync(1);
        log.purge(LogPosition { term: 1, index: 7 }).expect("the purge is queued");
        watch_log(log, stop.clone()).await;
        assert!(matches!(stop.reason(), Some(StopReason::Storage(_))), "{:?}", stop.reason());
    }
}
