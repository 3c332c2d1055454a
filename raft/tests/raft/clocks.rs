//! Wrong clocks: the timestamps of the leader, and the progress of ledger time after a record with a timestamp in the future.

use std::time::Duration;

use bursar_raft::Node;
use tokio::time::Instant;

use crate::support::*;

const DAY_MS: u64 = 24 * 3_600_000;
const THREE_DAYS_MS: u64 = 3 * DAY_MS;

/// How far the last record is ahead of the correct time.
fn ahead_ms(cluster: &Cluster, node: &Node) -> u64 {
    node.latest().time().since_ms(cluster.now())
}

async fn create_site(cluster: &Cluster, node: &Node, name: &str) {
    cluster.create_site(node, name).await.unwrap().outcome.unwrap();
}

#[tokio::test(start_paused = true)]
async fn write_after_a_clock_jump_has_the_correct_time() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    create_site(&cluster, &leader.node, "Bern").await;
    cluster.set_clock_ahead(leader.node.id().0, THREE_DAYS_MS);
    create_site(&cluster, &leader.node, "Basel").await;
    assert!(ahead_ms(&cluster, &leader.node) < 5_000, "{} ms ahead", ahead_ms(&cluster, &leader.node));
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn new_leader_with_a_wrong_clock_uses_the_correct_time() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let wrong = nodes[0].node.id();
    cluster.set_clock_ahead(wrong.0, THREE_DAYS_MS);
    leader.node.transfer_leadership(Some(wrong), soon()).await.unwrap();
    create_site(&cluster, &nodes[0].node, "Bern").await;
    assert!(ahead_ms(&cluster, &nodes[0].node) < 5_000, "{} ms ahead", ahead_ms(&cluster, &nodes[0].node));
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn ledger_time_ahead_of_the_clocks_advances_by_elapsed_time() {
    let cluster = Cluster::new(|_| {});
    cluster.set_clock_ahead(1, THREE_DAYS_MS);
    let founder = cluster.found().await;
    create_site(&cluster, &founder.node, "Bern").await;
    let disk: Disk = founder.stop().await;

    cluster.set_clock_ahead(1, 0);
    let running = cluster.start(1, disk).await;
    create_site(&cluster, &running.node, "Basel").await;
    let (first, begun) = (running.node.latest().time(), Instant::now());
    assert!(running.node.time().ahead_ms() > 2 * DAY_MS);
    // Many records in a short time must not slow ledger time down.
    let mut number = 0;
    while begun.elapsed() < Duration::from_secs(1) {
        number += 1;
        tokio::time::advance(Duration::from_millis(1)).await;
        create_site(&cluster, &running.node, &format!("Site {number}")).await;
    }
    let passed_ms = running.node.latest().time().since_ms(first);
    assert!((850..2_000).contains(&passed_ms), "{passed_ms} ms of ledger time in a second");
    running.stop().await;
}
