//! Messages relayed to the leader, and submissions that only the leader makes.

use bursar_domain::{Actor, AuthorityNodeId, Command, Duty, Rejection, Submission, authority_node};
use bursar_raft::{ReadError, RequestOutcome, SubmitError, Unavailability, internal_submission};
use bytes::Bytes;
use tokio::time::Instant;

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn leader_answers_messages_relayed_by_any_node() {
    let cluster = Cluster::new(|_| {});
    let mut nodes: Vec<RunningNode> = cluster.three().await.into();
    relay_through_all_nodes(&nodes).await;
    let leader = take_leader(&mut nodes).await;

    // A partitioned leader does not answer, even if it does not know of its successor yet.
    cluster.partitions.isolate(leader.node.id().0);
    let timeout = std::time::Duration::from_millis(300);
    let refused = leader.node.relay(Bytes::from_static(b"ping"), Instant::now() + timeout).await.unwrap_err();
    assert!(matches!(refused, ReadError::Unavailable { .. }), "{refused}");

    // Its successor answers later messages.
    leader.stop().await;
    let answer = nodes[0].node.relay(Bytes::from_static(b"again"), soon()).await.unwrap();
    assert!(nodes.iter().any(|running| expected_answer("again", running) == answer), "{answer:?}");

    // Without a leader there is no answer.
    take_leader(&mut nodes).await.stop().await;
    let alone = nodes.remove(0);
    alone.node.status_when(soon(), |status| !status.confirmed).await.unwrap();
    let refused = alone.node.relay(Bytes::from_static(b"ping"), Instant::now() + timeout).await.unwrap_err();
    assert!(matches!(refused, ReadError::Unavailable { .. }), "{refused}");
    alone.stop().await;
}

/// The answer of `by` to `text`.
fn expected_answer(text: &str, by: &RunningNode) -> Bytes {
    Bytes::from(format!("{text} {}", by.node.id().0))
}

/// Relays a message through each node. The leader must respond to all of them.
async fn relay_through_all_nodes(nodes: &[RunningNode]) {
    let leader = &nodes[leader_index(nodes).await];
    let relayed = || -> Vec<u64> { nodes.iter().map(|running| running.node.counters().messages_relayed).collect() };
    let before = relayed();
    let mut answers = Vec::new();
    for running in nodes {
        answers.push(running.node.relay(Bytes::from_static(b"hello"), soon()).await);
    }
    assert_eq!(answers, vec![Ok(expected_answer("hello", leader)); nodes.len()]);
    // Each follower relayed the message once, and the leader answered its own.
    let once = |(before, running): (&u64, &RunningNode)| before + u64::from(running.node.id() != leader.node.id());
    let expected: Vec<u64> = before.iter().zip(nodes).map(once).collect();
    assert_eq!(relayed(), expected);
}

#[tokio::test(start_paused = true)]
async fn any_node_reads_the_status_of_the_leader() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    let leader = nodes[leader_index(&nodes).await].node.id();
    for running in &nodes {
        let status = running.node.leader_status(soon()).await.unwrap();
        assert_eq!((status.id, status.peers.len()), (leader, 2));
    }
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_submits_duty_commands() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    let index = leader_index(&nodes).await;
    let (leader, follower) = (&nodes[index], &nodes[(index + 1) % nodes.len()]);
    let mut settled = Vec::new();
    for (running, node) in [(leader, 1), (leader, 9), (follower, 1)] {
        let applied = running.node.submit_as_leader(&settle(running, AuthorityNodeId(node)), soon()).await;
        settled.push(applied.map(|applied| applied.outcome.map(|_| ())).map_err(without_waiting));
    }
    let no_such_node = Rejection::NotFound { object: AuthorityNodeId(9).into() };
    let not_done = SubmitError::Unavailable { waited_ms: 0, reason: Unavailability::NoLeader, fate: RequestOutcome::NotDone };
    assert_eq!(settled, vec![Ok(Ok(())), Ok(Err(no_such_node)), Err(not_done)]);
    stop_all(nodes).await;
}

/// The submission with which the duty of `running` settles `node`.
fn settle(running: &RunningNode, node: AuthorityNodeId) -> Submission {
    let command = Command::AuthorityNode(authority_node::Command::Settle { node });
    internal_submission(Actor::Duty(Duty::Membership), running.node.latest().revision(), node.into(), command)
}

fn without_waiting(error: SubmitError) -> SubmitError {
    match error {
        SubmitError::Unavailable { reason, fate, .. } => SubmitError::Unavailable { waited_ms: 0, reason, fate },
        other => other,
    }
}

#[tokio::test(start_paused = true)]
async fn node_is_notified_when_it_gains_and_loses_leadership() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let term = leader.node.wait_for_leadership().await;
    assert_eq!(term, leader.node.status().term);
    // Returns at once for a term in which the node does not lead.
    leader.node.wait_for_leadership_loss(term + 1).await;
    let target = nodes[0].node.id();
    let (begun, (), handed_over) = tokio::join!(
        nodes[0].node.wait_for_leadership(),
        leader.node.wait_for_leadership_loss(term),
        leader.node.transfer_leadership(Some(target), soon()),
    );
    assert_eq!(handed_over, Ok(target));
    assert!(begun > term);
    stop_all(nodes.into_iter().chain([leader])).await;
}
