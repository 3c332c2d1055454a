//! The alerts about authority nodes, clocks and damaged data, with the default thresholds.

use std::{sync::Arc, time::Duration};

use bursar_domain::{AuthorityNodeId, ObjectRef, alert::Kind, authority_node};
use bursar_fleet::report_corruption;
use bursar_testing::TestClock;
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{Cluster, DESTINATION, stop_all},
    machine::Joined,
};

#[tokio::test(start_paused = true)]
async fn stopped_leader_has_an_alert_until_it_is_removed() {
    let cluster = Cluster::new();
    let mut nodes = cluster.three().await;
    sleep(Duration::from_secs(60)).await;
    assert!(nodes[0].node.latest().alerts().is_empty());

    let (node, stopped_at) = (AuthorityNodeId(1), Instant::now());
    nodes.remove(0).stop().await;
    nodes[0].until_alert(Kind::AuthorityNodeDown, node.into(), true).await;
    assert!((30..45).contains(&stopped_at.elapsed().as_secs()), "{:?}", stopped_at.elapsed());
    let state = nodes[0].node.latest();
    let alerts: Vec<_> = state.alerts().iter().map(|alert| (alert.kind, alert.inhibited_by.is_some())).collect();
    assert_eq!(alerts, [(Kind::NoFailureTolerance, false), (Kind::AuthorityNodeDown, true)]);

    nodes[0].administer(authority_node::Command::Remove { node }.into()).await;
    nodes[0].until_alert(Kind::AuthorityNodeDown, node.into(), false).await;
    nodes[0].until_alert(Kind::NoFailureTolerance, ObjectRef::Cluster, false).await;
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn server_with_a_wrong_clock_has_an_alert() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let mut joined = Joined::online(&cluster, &first, 1, DESTINATION).await;
    joined.clock = Arc::new(TestClock::stopped_at(cluster.clock.now().0));
    let heartbeats = joined.send_heartbeats();
    first.until_alert(Kind::ClockSkew, joined.server.into(), true).await;

    heartbeats.abort();
    joined.clock = Arc::clone(&cluster.clock);
    let _heartbeats = joined.send_heartbeats();
    first.until_alert(Kind::ClockSkew, joined.server.into(), false).await;
    assert_eq!(first.node.latest().alerts().len(), 1);
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn repeated_damage_adds_nothing_to_the_log() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    report_corruption(&first.node, "a file".into()).await;
    first.until_alert(Kind::CorruptionFound, first.node.id().into(), true).await;
    let entries = first.node.status().log.entries;
    report_corruption(&first.node, "another file".into()).await;
    assert_eq!(first.node.status().log.entries, entries);
    first.stop().await;
}
