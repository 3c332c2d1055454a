//! Nodes that return after an absence: they get recent entries from the log, and older ones from a snapshot.

use std::time::Duration;

use bursar_domain::Revision;
use bursar_net::{Lane, Link};
use bursar_raft::{Consistency, ReadError, Unavailability};
use bursar_storage::log::Vote;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    impersonation::{Sender, message},
    support::*,
};

#[tokio::test(start_paused = true)]
async fn follower_behind_a_purge_gets_the_state_and_missing_records() {
    let cluster = Cluster::new(|config| {
        config.checkpoint_every = 50;
        config.log_kept = 10;
    });
    let mut nodes: Vec<RunningNode> = cluster.three().await.into();
    for number in 0..20 {
        cluster.create_site(&nodes[0].node, &format!("before {number}")).await.unwrap().outcome.unwrap();
    }
    // A follower, so that the others continue without an election.
    let away = nodes.iter().position(|running| running.node.status().leader != Some(running.node.id())).unwrap();
    let away = nodes.remove(away);
    let (id, had) = (away.node.id().0, away.node.read(Consistency::Linearizable, None, soon()).await.unwrap().revision());
    let last_entry = away.node.status().last_log.unwrap();
    let disk = away.stop().await;

    for number in 0..200 {
        cluster.create_site(&nodes[0].node, &format!("meanwhile {number}")).await.unwrap().outcome.unwrap();
    }
    for running in &nodes {
        let purged = running.node.status_when(soon(), |status| status.purged > Some(last_entry)).await;
        assert!(purged.is_some(), "the entries that the stopped node lacks are purged");
    }
    leader_index(&nodes).await;
    let back = cluster.start(id, disk).await;
    let state = back.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    assert_eq!(state.sites().len(), 220);

    let received = back.node.counters();
    let covered = back.node.status().snapshot.unwrap();
    assert!(covered > last_entry);
    let snapshot = back.node.journal().latest_checkpoint().unwrap().manifest().applied.revision;
    let sent: u64 = nodes.iter().map(|running| running.node.counters().snapshot_records_sent).sum();
    assert_eq!(received.snapshots_installed, 1);
    assert!(received.snapshot_records_received <= snapshot.0 - had.0, "{received:?}, it had {had}");
    assert_eq!(sent, received.snapshot_records_received);
    assert!(received.snapshot_records_received > 0);
    assert!(received.snapshot_chunks_received > 0);

    // It has the complete history.
    let ours = back.node.journal().records(Revision::ZERO, state.revision(), usize::MAX).unwrap();
    let theirs = nodes[0].node.journal().records(Revision::ZERO, state.revision(), usize::MAX).unwrap();
    assert_eq!(ours.len() as u64, state.revision().0);
    assert_eq!(ours, theirs);
    stop_all(nodes.into_iter().chain([back])).await;
}

#[tokio::test(start_paused = true)]
async fn entries_after_a_snapshot_stay_before_its_receiver_responds() {
    let cluster = Cluster::new(|config| {
        config.checkpoint_every = 20;
        config.log_kept = 0;
    });
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let away = nodes.remove(0);
    let id = away.node.id().0;
    let address = away.address.clone();
    let last_entry = away.node.status().last_log;
    let disk = away.stop().await;
    let create_sites = async |prefix: &str| {
        for number in 0..50 {
            cluster.create_site(&leader.node, &format!("{prefix} {number}")).await.unwrap().outcome.unwrap();
        }
    };
    create_sites("before").await;
    leader.node.status_when(soon(), |status| status.purged > last_entry).await.unwrap();

    // The port is open again, so the leader's next attempt waits for the handshake. A checkpoint is written meanwhile.
    let listener = cluster.listen(&address).await;
    sleep(Duration::from_secs(2)).await;
    let offered = leader.node.status().snapshot;
    create_sites("meanwhile").await;
    leader.node.status_when(soon(), |status| status.snapshot > offered).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    let back = cluster.try_start_on(listener, id, disk).await.unwrap();

    let state = back.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    assert_eq!(state.sites().len(), 100);
    assert_eq!(back.node.counters().snapshots_installed, 1);
    leader.node.status_when(soon(), |status| status.purged > offered).await.expect("the purge goes on after the transfer");
    stop_all(nodes.into_iter().chain([leader, back])).await;
}

/// Offers a snapshot and waits until the receiver accepts it.
async fn offer_snapshot(cluster: &Cluster, leader: (u64, [u8; 16]), to: &RunningNode, offer: &Sender) -> Link {
    let mut link = cluster.call(leader, to, Lane::Snapshot).await;
    link.writer.send_raw(message(offer)).await.unwrap();
    let answer = timeout(TIMEOUT / 4, link.reader.receive_raw()).await.expect("the offer is accepted at once").unwrap();
    assert!(String::from_utf8_lossy(&answer).contains("missing"), "{answer:?}");
    link
}

#[tokio::test(start_paused = true)]
async fn silent_snapshot_sender_does_not_block_a_newer_one() {
    let cluster = Cluster::new(|config| {
        config.checkpoint_every = 20;
        config.log_kept = 0;
    });
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let (away, other) = (nodes.remove(0), nodes.remove(0));
    let last_entry = away.node.status().last_log;
    let (away_id, away_disk) = (away.node.id().0, away.stop().await);
    for number in 0..100 {
        cluster.create_site(&leader.node, &format!("meanwhile {number}")).await.unwrap().outcome.unwrap();
    }
    for running in [&leader, &other] {
        let purged = running.node.status_when(soon(), |status| status.purged > last_entry).await;
        assert!(purged.is_some(), "the entries that the stopped node lacks are purged");
    }
    let identity = leader.identity();
    let vote = Vote { term: leader.node.status().term, leader: identity.0, committed: true };
    let manifest = leader.node.journal().latest_checkpoint().unwrap().manifest().encode().to_vec();
    let (other_id, other_disk) = (other.node.id().0, other.stop().await);
    let leader_disk = leader.stop().await;

    // The leader starts two transfers and then sends nothing more.
    let back = cluster.start(away_id, away_disk).await;
    let offer = Sender::Offer { vote, manifest };
    let mut first = offer_snapshot(&cluster, identity, &back, &offer).await;
    let mut second = offer_snapshot(&cluster, identity, &back, &offer).await;
    let closed = timeout(TIMEOUT / 4, first.reader.receive_raw()).await.expect("a newer offer interrupts the transfer at once");
    assert!(closed.is_err(), "{closed:?}");

    // The next leader does not wait for the second one either.
    let others = [cluster.start(identity.0, leader_disk).await, cluster.start(other_id, other_disk).await];
    let state = back.node.read(Consistency::Linearizable, None, Instant::now() + TIMEOUT / 4).await.unwrap();
    assert_eq!(state.sites().len(), 100);
    // More than one if the leader changes again meanwhile.
    assert_ne!(back.node.counters().snapshots_installed, 0, "no log has the entries that it lacks");
    let closed = timeout(TIMEOUT / 4, second.reader.receive_raw()).await.expect("a newer offer interrupts the transfer at once");
    assert!(closed.is_err(), "{closed:?}");
    stop_all(others.into_iter().chain([back])).await;
}

#[tokio::test(start_paused = true)]
async fn node_that_joins_after_a_purge_becomes_a_voter() {
    let cluster = Cluster::new(|config| {
        config.checkpoint_every = 20;
        config.log_kept = 0;
    });
    let first = cluster.found().await;
    for number in 0..100 {
        cluster.create_site(&first.node, &format!("site {number}")).await.unwrap().outcome.unwrap();
    }
    let purged = first.node.status_when(soon(), |status| status.purged.is_some()).await;
    assert!(purged.is_some());
    let second = cluster.join(&first.node, 2).await;
    let votes = second.node.status_when(soon(), |status| status.voters.len() == 2 && status.recovered).await;
    assert!(votes.is_some());
    let state = second.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    assert_eq!(state.sites().len(), 100);
    assert_eq!(second.node.counters().snapshots_installed, 1);
    first.stop().await;
    second.stop().await;
}

#[tokio::test(start_paused = true)]
async fn node_that_lags_serves_only_stale_reads() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    cluster.create_site(&nodes[0].node, "Bern").await.unwrap().outcome.unwrap();
    let mut disks = Vec::new();
    for running in nodes {
        disks.push(running.stop().await);
    }
    let [first, second, third] = disks.try_into().ok().unwrap();

    let alone = cluster.start(1, first).await;
    let a_moment = || Instant::now() + Duration::from_millis(50);
    let refused = alone.node.read(Consistency::Linearizable, None, a_moment()).await.unwrap_err();
    let is_without_leader = matches!(refused, ReadError::Unavailable { reason: Unavailability::NoLeader, .. });
    assert!(is_without_leader, "{refused}");
    assert!(!alone.node.status().recovered);
    // Without the other nodes it may never catch up, and stale reads are most useful then.
    let state = alone.node.read(Consistency::Stale, None, a_moment()).await.unwrap();
    assert_eq!(state.sites().len(), 1);
    let others = [cluster.start(2, second).await, cluster.start(3, third).await];
    let state = alone.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    assert_eq!(state.sites().len(), 1);
    stop_all(others.into_iter().chain([alone])).await;
}

#[tokio::test(start_paused = true)]
async fn acknowledged_writes_survive_a_power_failure_of_all_nodes() {
    let cluster = Cluster::new(|config| config.checkpoint_every = 30);
    let nodes = cluster.three().await;
    for number in 0..100_usize {
        cluster.create_site(&nodes[number % 3].node, &format!("site {number}")).await.unwrap().outcome.unwrap();
    }
    let mut disks = Vec::new();
    for running in nodes {
        let disk = running.stop().await;
        // A power failure: unsynced data is lost.
        disks.push(Disk { log: disk.log.crash(), ledger: disk.ledger.crash(), store: disk.store });
    }
    let mut again = Vec::new();
    for (id, disk) in (1..).zip(disks) {
        again.push(cluster.start(id, disk).await);
    }
    for running in &again {
        let state = running.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
        assert_eq!(state.sites().len(), 100);
    }
    stop_all(again).await;
}
