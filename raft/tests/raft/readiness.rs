//! The readiness that nodes report.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use bursar_raft::NodeStatus;

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn leader_without_a_quorum_reports_not_ready() {
    let cluster = Cluster::new(|_| {});
    let (former, nodes) = cluster.three_with_leader().await;
    let id = former.node.id();
    let confirmed = |status: &NodeStatus| status.confirmed;
    assert!(former.node.status_when(soon(), confirmed).await.is_some());

    cluster.partitions.isolate(id.0);
    let alone = former.node.status_when(soon(), |status| !status.confirmed).await.unwrap();
    assert_eq!(alone.leader, Some(id), "it knows no other leader, and still reports that it is not ready");
    assert!(alone.recovered);
    assert!(alone.confirmed_ms_ago.is_some(), "the age of its data counts from the last confirmation");
    // The other nodes continue with a new leader.
    let follows_new_leader = |status: &NodeStatus| status.confirmed && status.leader.is_some_and(|leader| leader != id);
    for running in &nodes {
        assert!(running.node.status_when(soon(), follows_new_leader).await.is_some());
    }
    cluster.partitions.heal(id.0);
    assert!(former.node.status_when(soon(), follows_new_leader).await.is_some());
    stop_all(nodes.into_iter().chain([former])).await;
}

#[tokio::test(start_paused = true)]
async fn follower_without_a_leader_reports_not_ready() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let away = &nodes[0];
    assert!(away.node.status_when(soon(), |status| status.confirmed).await.is_some());
    cluster.partitions.isolate(away.node.id().0);
    assert!(away.node.status_when(soon(), |status| !status.confirmed).await.is_some());
    cluster.partitions.heal(away.node.id().0);
    assert!(away.node.status_when(soon(), |status| status.confirmed).await.is_some());
    stop_all(nodes.into_iter().chain([leader])).await;
}

/// Concurrent writes, so that a follower's log is always ahead of its committed position.
const WRITERS: u64 = 256;
/// How many writes may pass before a restarted node has recovered. The search for the leader takes a few hundred.
const WRITES_MAX: u64 = 8_000;

// Real time: paused time would stand still while the writers are busy.
#[tokio::test(flavor = "multi_thread")]
async fn node_recovers_while_writes_continue() {
    let cluster = Arc::new(Cluster::new(|_| {}));
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let (away, stays) = (nodes.remove(0), nodes.remove(0));
    let id = away.node.id().0;
    let disk = away.stop().await;

    let names = Arc::new(AtomicU64::new(0));
    let mut writers = tokio::task::JoinSet::new();
    for _ in 0..WRITERS {
        let (cluster, node, names) = (Arc::clone(&cluster), leader.node.clone(), Arc::clone(&names));
        writers.spawn(async move {
            loop {
                let name = format!("site {}", names.fetch_add(1, Ordering::Relaxed));
                cluster.create_site(&node, &name).await.unwrap().outcome.unwrap();
            }
        });
    }
    let mut revisions = leader.node.revisions();
    let begun = leader.node.latest().revision().plus(WRITERS);
    revisions.wait_for(|revision| *revision >= begun).await.unwrap();

    let back = cluster.start(id, disk).await;
    let too_late = leader.node.latest().revision().plus(WRITES_MAX);
    tokio::select! {
        recovered = back.node.status_when(soon(), |status| status.recovered) => assert!(recovered.is_some()),
        _ = revisions.wait_for(|revision| *revision >= too_late) => panic!("not recovered: {:?}", back.node.status()),
    }
    // The writes continue.
    let still = leader.node.latest().revision().plus(WRITERS);
    revisions.wait_for(|revision| *revision >= still).await.unwrap();
    writers.shutdown().await;
    stop_all([leader, stays, back]).await;
}
