//! When checkpoints are written, so that the replay at startup is limited.

use bursar_raft::Consistency;

use crate::support::*;

/// Reached long before the default number of revisions.
const DISTANCE_BYTES: u64 = 8 << 10;

#[tokio::test(start_paused = true)]
async fn checkpoint_is_written_after_the_configured_bytes() {
    let mut cluster = Cluster::new(|_| {});
    let running = cluster.found().await;
    for number in 0..60 {
        cluster.create_site(&running.node, &format!("site {number}")).await.unwrap().outcome.unwrap();
    }
    assert!(running.node.journal().applied_bytes() > DISTANCE_BYTES);
    assert!(running.node.journal().latest_checkpoint().is_none());

    // Records that are replayed at startup count, too.
    cluster.configure = |config| config.checkpoint_bytes = DISTANCE_BYTES;
    let running = cluster.start(1, running.stop().await).await;
    let written = running.node.status_when(soon(), |status| status.snapshot.is_some()).await;
    let first = written.expect("a checkpoint at the start").snapshot;
    let before = running.node.journal().applied_bytes();
    for number in 0..60 {
        cluster.create_site(&running.node, &format!("further site {number}")).await.unwrap().outcome.unwrap();
    }
    let added = running.node.journal().applied_bytes() - before;
    assert!(added > DISTANCE_BYTES, "{added} bytes");
    assert!(running.node.status_when(soon(), |status| status.snapshot > first).await.is_some());
    assert!(running.node.counters().checkpoints_written <= 1 + added / DISTANCE_BYTES + 1, "not for every record");
    running.stop().await;
}

/// A follower applies committed entries before its own log has synced them. After a power failure its ledger can be ahead of its
/// log.
#[tokio::test(start_paused = true)]
async fn checkpoint_covers_applied_entries_that_the_log_lost() {
    let cluster = Cluster::new(|config| config.checkpoint_every = 20);
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let (follower, other) = (nodes.remove(0), nodes.remove(0));
    for number in 0..30 {
        cluster.create_site(&leader.node, &format!("before {number}")).await.unwrap().outcome.unwrap();
    }
    assert!(follower.node.status_when(soon(), |status| status.snapshot.is_some()).await.is_some());
    let early_log = follower.disk.log.crash();
    for number in 0..8 {
        cluster.create_site(&leader.node, &format!("lost {number}")).await.unwrap().outcome.unwrap();
    }
    follower.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    let (id, disk) = (follower.node.id().0, follower.stop().await);

    let back = cluster.start(id, Disk { log: early_log, ..disk }).await;
    let state = back.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    assert_eq!(state.sites().len(), 38);
    let status = back.node.status();
    assert!(status.snapshot >= status.purged, "{status:?}");
    stop_all([leader, other, back]).await;
}
