//! Nodes without a quorum, under overload, and with failing disks.

use std::time::Duration;

use bursar_domain::{Rejection, Revision};
use bursar_raft::{Consistency, Limits, ReadError, RequestOutcome, StopReason, SubmitError, Unavailability};
use bursar_storage::{
    StorageError,
    engine::{Batch, Engine, Space},
};
use bytes::Bytes;
use tokio::time::Instant;

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn slow_disks_delay_a_write_only_by_their_syncs() {
    // Long enough that the followers stop responding to heartbeats.
    const SYNC: Duration = Duration::from_millis(1_100);
    let cluster = Cluster::new(|_| {});
    let (leader, followers) = cluster.three_with_leader().await;
    let release_followers = || {
        for follower in &followers {
            follower.log_writer.release();
        }
    };
    let slow_syncs = async {
        loop {
            for follower in &followers {
                follower.log_writer.hold();
            }
            tokio::time::sleep(SYNC).await;
            release_followers();
        }
    };
    let writes = async {
        for number in 0..10 {
            let started_at = Instant::now();
            cluster.create_site(&leader.node, &format!("Site {number}")).await.unwrap().outcome.unwrap();
            // It can miss the sync in progress, and is then part of the next one.
            assert!(started_at.elapsed() < 2 * SYNC + SYNC / 10, "write {number} took {:?}", started_at.elapsed());
        }
    };
    tokio::select! {
        biased;
        () = slow_syncs => {}
        () = writes => {}
    }
    assert_eq!(leader.node.status().leader, Some(leader.node.id()));
    release_followers();
    stop_all(followers.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_only_stale_reads_succeed() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    cluster.create_site(&leader.node, "Bern").await.unwrap().outcome.unwrap();
    let mut disks = Vec::new();
    for running in nodes {
        disks.push((running.node.id().0, running.stop().await));
    }
    let brief = || Instant::now() + Duration::from_secs(3);
    let submission = submission(ADMINISTRATOR, create_site("Chur"));
    let refused = leader.node.submit(submission.clone(), brief()).await.unwrap_err();
    assert!(matches!(refused, SubmitError::Unavailable { .. }), "{refused}");
    // The lease has expired by now, so nothing more is appended.
    let other = crate::support::submission(ADMINISTRATOR, create_site("Davos"));
    let refused = leader.node.submit(other, brief()).await.unwrap_err();
    let certain = matches!(
        refused,
        SubmitError::Unavailable {
            reason: Unavailability::NoQuorum | Unavailability::NoLeader,
            fate: RequestOutcome::NotDone,
            ..
        }
    );
    assert!(certain, "{refused:?}");
    let refused = leader.node.read(Consistency::Linearizable, None, brief()).await.unwrap_err();
    assert!(matches!(refused, ReadError::Unavailable { .. }), "{refused}");
    let state = leader.node.read(Consistency::Stale, None, brief()).await.unwrap();
    assert_eq!(state.sites().len(), 1);

    // A repeated request returns the outcome once there is a quorum again.
    let (id, disk) = disks.pop().unwrap();
    let back = cluster.start(id, disk).await;
    let repeated = leader.node.submit(submission, soon()).await.unwrap();
    repeated.outcome.unwrap();
    let state = back.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    let names: Vec<_> = state.sites().iter().map(|site| site.name.as_str().to_owned()).collect();
    assert_eq!(names, ["Bern", "Chur"]);
    back.stop().await;
    leader.stop().await;
}

#[tokio::test(start_paused = true)]
async fn read_of_a_future_revision_fails_at_its_deadline() {
    let cluster = Cluster::new(|_| {});
    let first = cluster.found().await;
    let at = first.node.latest().revision();
    let beyond = at.plus(1);
    let a_moment = Instant::now() + Duration::from_millis(50);
    let refused = first.node.read(Consistency::Stale, Some(beyond), a_moment).await.unwrap_err();
    assert!(matches!(refused, ReadError::Behind { asked, at: here, .. } if asked == beyond && here == at), "{refused}");
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn submissions_beyond_the_limits_are_refused_at_once() {
    let cluster = Cluster::new(|config| {
        config.limits = Limits { proposals: 2, proposal_bytes: 1 << 20, one_proposal_bytes: 4_096 };
    });
    let (leader, nodes) = cluster.three_with_leader().await;

    let long = submission(ADMINISTRATOR, create_site(&"n".repeat(5_000)));
    let refused = nodes[0].node.submit(long, soon()).await.unwrap_err();
    assert!(matches!(refused, SubmitError::TooLarge { bytes_max: 4_096, .. }), "{refused}");

    // Without a quorum no proposal completes, so two of them exhaust the limit.
    stop_all(nodes).await;
    let mut tried = tokio::task::JoinSet::new();
    for number in 0..8 {
        let submission = submission(ADMINISTRATOR, create_site(&format!("site {number}")));
        let node = leader.node.clone();
        tried.spawn(async move { node.submit(submission, Instant::now() + Duration::from_secs(5)).await });
    }
    let refused = tried.join_all().await;
    let overloaded = refused.iter().filter(|outcome| matches!(outcome, Err(SubmitError::Overloaded { .. }))).count();
    assert!(overloaded >= 1, "{refused:?}");
    assert!(leader.node.counters().submissions_overloaded as usize >= overloaded);
    leader.stop().await;
}

#[tokio::test(start_paused = true)]
async fn failed_log_sync_stops_the_node() {
    let cluster = Cluster::new(|_| {});
    let first = cluster.found().await;
    cluster.create_site(&first.node, "Bern").await.unwrap().outcome.unwrap();
    first.disk.log.fail_sync(1);
    let refused = cluster.create_site(&first.node, "Chur").await;
    assert_eq!(refused, Err(SubmitError::Stopped { fate: RequestOutcome::Unknown }), "an unsynced write is not acknowledged");
    let reason = tokio::time::timeout(TIMEOUT, first.node.stopped()).await.unwrap();
    assert!(matches!(reason, StopReason::Storage(_)), "{reason}");
    assert!(reason.to_string().contains("failed to sync"), "{reason}");
    first.stop().await;
}

/// It would otherwise respond until its first write, and count for the fault tolerance.
#[tokio::test(start_paused = true)]
async fn node_whose_log_cannot_be_synced_does_not_start() {
    let cluster = Cluster::new(|_| {});
    let disk = cluster.found().await.stop().await;
    disk.log.fail_sync(1);
    let error = cluster.try_start(1, disk).await.err().expect("the start fails").to_string();
    assert!(error.contains("failed to sync"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn panic_in_the_log_stops_the_node_at_once() {
    let cluster = Cluster::new(|_| {});
    let first = cluster.found().await;
    first.disk.log.panic_in_sync(1);
    let refused = tokio::time::timeout(TIMEOUT / 4, cluster.create_site(&first.node, "Chur")).await;
    assert_eq!(refused.expect("no timeout"), Err(SubmitError::Stopped { fate: RequestOutcome::Unknown }));
    let reason = tokio::time::timeout(TIMEOUT, first.node.stopped()).await.unwrap();
    assert!(matches!(reason, StopReason::Storage(StorageError::Panicked { .. })), "{reason}");
    assert!(reason.to_string().contains("injected"), "{reason}");
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn failed_journal_write_stops_the_node() {
    let cluster = Cluster::new(|_| {});
    let first = cluster.found().await;
    first.disk.ledger.fail_write(1);
    assert_eq!(cluster.create_site(&first.node, "Chur").await, Err(SubmitError::Stopped { fate: RequestOutcome::Unknown }));
    let reason = tokio::time::timeout(TIMEOUT, first.node.stopped()).await.unwrap();
    assert!(matches!(reason, StopReason::Storage(_)), "{reason}");
    first.stop().await;
}

/// A single node whose memory has only the end of its journal, and whose log does not reach back to the start.
async fn with_a_long_journal(cluster: &Cluster) -> RunningNode {
    let first = cluster.found().await;
    for number in 0..50 {
        cluster.create_site(&first.node, &format!("site {number}")).await.unwrap().outcome.unwrap();
    }
    assert!(first.node.status_when(soon(), |status| status.purged.is_some()).await.is_some());
    cluster.start(1, first.stop().await).await
}

/// Damages the first journal record, which has not been read since the node started.
fn damage_the_journal(running: &RunningNode) {
    let mut batch = Batch::new();
    batch.put(Space::Journal, Bytes::copy_from_slice(&1_u64.to_be_bytes()), Bytes::from_static(b"no record"));
    running.disk.ledger.write(&batch).unwrap();
}

fn long_journal(config: &mut bursar_raft::NodeConfig) {
    config.checkpoint_every = 20;
    config.log_kept = 0;
}

#[tokio::test(start_paused = true)]
async fn damage_found_by_a_journal_reader_stops_the_node() {
    let cluster = Cluster::new(long_journal);
    let running = with_a_long_journal(&cluster).await;
    damage_the_journal(&running);
    let found = running.node.records(Revision::ZERO, Revision(5), usize::MAX).await.unwrap_err();
    assert!(found.is_damage(), "{found}");
    let reason = tokio::time::timeout(TIMEOUT, running.node.stopped()).await.unwrap();
    assert_eq!(reason, StopReason::Storage(found));
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn damage_found_while_sending_a_snapshot_stops_the_sender() {
    let cluster = Cluster::new(long_journal);
    let running = with_a_long_journal(&cluster).await;
    damage_the_journal(&running);
    let joining_node = cluster.join(&running.node, 2).await;
    let reason = tokio::time::timeout(TIMEOUT, running.node.stopped()).await.unwrap();
    assert!(matches!(reason, StopReason::Storage(StorageError::Damaged { .. })), "{reason}");
    joining_node.stop().await;
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn rejection_is_an_outcome_with_a_reason() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    cluster.create_site(&nodes[0].node, "Bern").await.unwrap().outcome.unwrap();
    for running in &nodes {
        let refused = cluster.create_site(&running.node, "BERN").await.unwrap().outcome.unwrap_err();
        assert!(matches!(refused, Rejection::NameTaken { .. }), "{refused}");
    }
    stop_all(nodes).await;
}
