//! Followers replace a leader whose process has ended, without waiting for a timeout.

use std::time::Duration;

use bursar_net::Lane;

use crate::support::*;

/// Timeouts that outlast the test, so that none of them starts an election.
fn without_timeouts(config: &mut bursar_raft::NodeConfig) {
    config.election_timeout = TIMEOUT * 2..TIMEOUT * 4;
}

#[tokio::test(start_paused = true)]
async fn leader_with_a_closed_port_is_replaced_at_once() {
    let cluster = Cluster::new(without_timeouts);
    let (leader, followers) = cluster.three_with_leader().await;
    cluster.create_site(&leader.node, "Bern").await.unwrap().outcome.unwrap();
    leader.crash().await;
    cluster.create_site(&followers[0].node, "Chur").await.unwrap().outcome.unwrap();
    assert_eq!(followers[0].node.latest().sites().len(), 2);
    stop_all(followers).await;
}

#[tokio::test(start_paused = true)]
async fn closed_connection_of_a_live_leader_starts_no_election() {
    let cluster = Cluster::new(without_timeouts);
    let (leader, followers) = cluster.three_with_leader().await;
    let term = leader.node.status().term;
    for follower in &followers {
        drop(cluster.call(leader.identity(), follower, Lane::Append).await);
    }
    // Several turns of both followers.
    let deadline = tokio::time::Instant::now() + Duration::from_millis(500);
    assert!(leader.node.status_when(deadline, |status| status.term != term).await.is_none());
    assert_eq!(leader.node.counters().pre_votes_received, 0);
    stop_all(followers.into_iter().chain([leader])).await;
}
