//! Kills nodes repeatedly under load: every acknowledged write must survive and be executed once, and followers of the events
//! must receive each event once. Storage servers that lose their authority node meanwhile must not raise alerts.

use bursar_testing::scaled;
use bursar_wire::servers::ServerCondition;

use crate::support::{
    Fleet,
    storage::{StorageServer, open_alerts, suppress_node_down_alerts},
    traffic::{Traffic, settled},
};

/// The number of writes that must be acknowledged between two faults.
const PROGRESS: u64 = 15;

#[tokio::test(flavor = "multi_thread")]
async fn killed_nodes_lose_and_duplicate_no_writes() {
    let mut fleet = Fleet::start();
    suppress_node_down_alerts(&fleet).await;
    let server = StorageServer::join_with_store_point(&fleet, "store").await;
    let traffic = Traffic::of(&fleet);
    traffic.progress(PROGRESS).await;

    let (kills, overlap_every) = scaled((3_u32, 2), (20, 5));
    let mut gaps = Vec::new();
    for kill in 1..=kills {
        let killed_at = traffic.record().now();
        let leader = fleet.leader().await;
        fleet.kill(leader);
        traffic.progress(PROGRESS).await;
        gaps.push(traffic.longest_gap(killed_at));
        fleet.restart(leader);
        // After some kills, kill the next leader before this node is back, so that for a while there is no quorum.
        if !kill.is_multiple_of(overlap_every) {
            fleet.wait_until_ready(leader).await;
        }
    }
    gaps.sort_unstable();
    println!("gaps in acknowledged writes over {kills} kills of the leader, sorted: {gaps:.2?}");

    let killed_at = traffic.record().now();
    fleet.kill_all();
    for id in fleet.ids() {
        fleet.restart(id);
    }
    traffic.progress(PROGRESS).await;
    println!("gap in acknowledged writes when all nodes were killed at once: {:.2?}", traffic.longest_gap(killed_at));
    for id in fleet.ids() {
        fleet.wait_until_ready(id).await;
    }

    server.wait_for_condition(&fleet, ServerCondition::Online).await;
    let mut alerts = open_alerts(&fleet).await;
    // That one is true after so many kills of the leader.
    alerts.retain(|alert| alert.kind != "frequent_elections");
    assert!(alerts.is_empty(), "failures of the authority must raise no alerts for storage servers: {alerts:?}");

    let history = traffic.end(&fleet).await;
    let unknown = history.writes.iter().filter(|write| write.acknowledgement.is_none()).count();
    println!(
        "{} writes acknowledged, {unknown} without an outcome, {} linearizable reads, {} streams, {} events",
        history.writes.len() - unknown,
        history.reads.len(),
        history.streams.len(),
        history.journals[&1].len(),
    );
    history.assert_valid();
    settled(&fleet).await;
    fleet.stop_and_examine();
    // Stop the server last: otherwise some nodes would record its outage while the others have already stopped.
    drop(server);
}
