//! Nodes that start with less in their log than they had before.

use std::time::Duration;

use crate::support::*;

/// The node may have lost a vote in the newest term, so it must not follow the leader of an earlier one.
#[tokio::test(start_paused = true)]
async fn node_with_a_damaged_log_adopts_the_newest_term() {
    let mut cluster = Cluster::new(|_| {});
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let follower = nodes.remove(0);
    let successor = nodes.remove(0);
    let id = follower.node.id().0;
    let disk = follower.stop().await;
    disk.log.damage_last_write();
    leader.node.transfer_leadership(Some(successor.node.id()), soon()).await.unwrap();
    let term = successor.node.wait_for_leadership().await;

    // From here on no lease ends and no node campaigns, so only the repair can raise the term.
    cluster.configure = |config| {
        config.election_timeout = Duration::from_secs(600)..Duration::from_secs(1_200);
        config.follows_round_trips = false;
    };
    for running in [leader, successor] {
        let id = running.node.id().0;
        cluster.partitions.mute(id);
        nodes.push(cluster.start(id, running.stop().await).await);
    }
    let follower = cluster.start(id, disk).await;

    assert!(follower.node.status_when(soon(), |status| status.term == term).await.is_some());
    stop_all(nodes.into_iter().chain([follower])).await;
}

/// A follower applies committed entries before its own log has synced them. It can pass them on only in a checkpoint.
#[tokio::test(start_paused = true)]
async fn node_whose_log_is_behind_its_ledger_writes_a_checkpoint() {
    let cluster = Cluster::new(|_| {});
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let follower = nodes.remove(0);
    let id = follower.node.id().0;
    let shorter_log = follower.disk.log.crash();
    let created = cluster.create_site(&follower.node, "Bern").await.unwrap();
    let disk = Disk { log: shorter_log, ..follower.stop().await };

    let follower = cluster.start(id, disk).await;

    let checkpoint = follower.node.journal().latest_checkpoint().expect("a checkpoint");
    assert!(checkpoint.manifest().applied.revision >= created.revision);
    cluster.create_site(&follower.node, "Basel").await.unwrap().outcome.unwrap();
    stop_all(nodes.into_iter().chain([leader, follower])).await;
}
