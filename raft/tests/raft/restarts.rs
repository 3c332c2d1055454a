//! Nodes that start with less in their log than they had before.

use std::time::Duration;

use bursar_storage::engine::Engine;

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

/// The silent voter may lead a later term, in which the node has voted.
#[tokio::test(start_paused = true)]
async fn damaged_log_takes_no_entries_while_a_voter_is_silent() {
    let cluster = Cluster::new(|_| {});
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let damaged = nodes.remove(0);
    let id = damaged.node.id().0;
    cluster.create_site(&damaged.node, "Bern").await.unwrap();
    let disk = damaged.stop().await;
    disk.log.damage_last_write();
    let silent = nodes.remove(0);
    let silent_id = silent.node.id().0;
    let silent_disk = silent.stop().await;

    let damaged = cluster.start(id, disk).await;

    assert!(cluster.create_site(&leader.node, "Chur").await.is_err());
    let returned = cluster.start(silent_id, silent_disk).await;
    cluster.create_site(&damaged.node, "Genf").await.unwrap();
    stop_all([leader, damaged, returned]).await;
}

#[tokio::test(start_paused = true)]
async fn repair_of_a_log_waits_for_all_that_may_be_lost() {
    let mut cluster = Cluster::new(|_| {});
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let damaged = nodes.remove(0);
    let id = damaged.node.id().0;
    let disk = damaged.stop().await;
    disk.log.damage_last_write();
    cluster.create_site(&leader.node, "Bern").await.unwrap();

    // The others respond to its survey, but send no entries.
    cluster.configure = |config| {
        config.election_timeout = Duration::from_secs(600)..Duration::from_secs(1_200);
        config.follows_round_trips = false;
    };
    let mut others = Vec::new();
    for running in nodes.into_iter().chain([leader]) {
        let id = running.node.id().0;
        cluster.partitions.mute(id);
        others.push(cluster.start(id, running.stop().await).await);
    }
    let damaged = cluster.start(id, disk).await;
    tokio::time::sleep(Duration::from_secs(10)).await;

    assert!(damaged.disk.log.needs_repair());
    stop_all(others.into_iter().chain([damaged])).await;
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
