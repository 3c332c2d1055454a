//! Growing a cluster from one node to three.

use std::collections::BTreeSet;

use bursar_domain::Revision;
use bursar_raft::{Consistency, RaftRole};

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn single_node_founds_a_cluster_and_accepts_writes() {
    let cluster = Cluster::new(|_| {});
    let first = cluster.found().await;
    let applied = cluster.create_site(&first.node, "Bern").await.unwrap();
    assert_eq!(created_id(&applied.outcome), 1);
    let state = first.node.read(Consistency::Linearizable, Some(applied.revision), soon()).await.unwrap();
    assert_eq!(state.sites().len(), 1);
    assert_eq!(first.node.status().role, RaftRole::Leader);
    first.node.found().await.expect_err("a cluster is founded once");
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_reach_the_same_state() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    let mut submissions = tokio::task::JoinSet::new();
    const EACH: u64 = 100;
    for running in &nodes {
        let (id, node) = (running.node.id(), running.node.clone());
        for number in 0..EACH {
            let submission = submission(ADMINISTRATOR, create_site(&format!("site {id} {number}")));
            let node = node.clone();
            submissions.spawn(async move {
                let applied = node.submit(submission, soon()).await.unwrap();
                let revision = node.latest().revision();
                assert!(revision >= applied.revision, "the caller got revision {} but reads {revision}", applied.revision);
                (created_id(&applied.outcome), applied.revision)
            });
        }
    }
    let created: Vec<(u64, Revision)> = submissions.join_all().await;
    let sites: BTreeSet<u64> = created.iter().map(|(site, _)| *site).collect();
    assert_eq!(sites, (1..=3 * EACH).collect(), "no write is lost or duplicated");
    let revisions: BTreeSet<Revision> = created.iter().map(|(_, revision)| *revision).collect();
    assert_eq!(revisions.len(), created.len(), "each write has its own revision");

    let mut digests = BTreeSet::new();
    let last = *revisions.last().unwrap();
    for running in &nodes {
        let state = running.node.read(Consistency::Linearizable, Some(last), soon()).await.unwrap();
        assert_eq!(state.sites().len() as u64, 3 * EACH);
        digests.insert((state.revision(), state.head(), state.digest().to_string()));
    }
    assert_eq!(digests.len(), 1, "{digests:?}");
    let forwarded: u64 = nodes.iter().map(|running| running.node.counters().submissions_forwarded).sum();
    assert!(forwarded >= 2 * EACH, "{forwarded} submissions were forwarded to the leader");
    stop_all(nodes).await;
}
