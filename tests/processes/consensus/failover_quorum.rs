//! Loss of the quorum: no write is acknowledged, every request is refused in time, and the cluster continues once the nodes are
//! back.

use bursar_wire::client::Change;

use crate::support::{
    Fleet,
    no_quorum::{self, RefusedRequests},
    shell::Shell,
    site,
    traffic::{Traffic, journal_of, settled},
    until,
};

/// The limit for the log output of a node while it refuses requests.
const LOG_BYTES_MAX: u64 = 20_000;

#[tokio::test(flavor = "multi_thread")]
async fn leader_without_its_followers_refuses_requests() {
    let fleet = fleet_with_history().await;
    let leader = fleet.leader().await;
    assert_isolated_node_refuses(fleet, leader, "the isolated leader").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn follower_without_the_other_nodes_refuses_requests() {
    let fleet = fleet_with_history().await;
    let follower = fleet.others(fleet.leader().await)[0];
    assert_isolated_node_refuses(fleet, follower, "an isolated follower").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn former_leader_that_restarts_alone_refuses_requests() {
    let mut fleet = fleet_with_history().await;
    let former = fleet.leader().await;
    fleet.kill_all();
    fleet.restart(former);
    let requests = assert_requests_refused(&fleet, former, "the restarted former leader").await;
    for other in fleet.others(former) {
        fleet.restart(other);
    }
    assert_recovers(fleet, requests).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn leader_with_paused_followers_refuses_requests() {
    let fleet = fleet_with_history().await;
    let leader = fleet.leader().await;
    for other in fleet.others(leader) {
        fleet.pause(other);
    }
    let requests = assert_requests_refused(&fleet, leader, "the leader with paused followers").await;
    for other in fleet.others(leader) {
        fleet.resume(other);
    }
    assert_recovers(fleet, requests).await;
}

/// A cluster with some history.
async fn fleet_with_history() -> Fleet {
    let fleet = Fleet::start();
    let traffic = Traffic::of(&fleet);
    traffic.progress(20).await;
    traffic.end(&fleet).await.assert_valid();
    fleet
}

/// Kills all nodes but one, sends requests to that one, and restarts the others.
async fn assert_isolated_node_refuses(mut fleet: Fleet, remaining: u64, name: &str) {
    let others = fleet.others(remaining);
    for other in &others {
        fleet.kill(*other);
    }
    let requests = assert_requests_refused(&fleet, remaining, name).await;
    assert_status_lists_unreachable_nodes(&fleet, remaining, &others).await;
    for other in &others {
        fleet.restart(*other);
    }
    assert_recovers(fleet, requests).await;
}

/// Asserts that `bursar status` reports the lost quorum first, then the nodes that are down.
async fn assert_status_lists_unreachable_nodes(fleet: &Fleet, remaining: u64, others: &[u64]) {
    let mut shell = Shell::in_folder(fleet.folder());
    shell.export(&format!("export BURSAR_URL={}", fleet.node(remaining).api));
    shell.export(&format!("export BURSAR_TOKEN_FILE={}", fleet.folder().join("demo/token").display()));
    let status = until("the status reports the lost quorum", async || {
        let status = shell.output_of("bursar status");
        status.contains("ERR No quorum: 1 of 3 voters reachable").then_some(status)
    })
    .await;
    assert!(status.starts_with("Health      ERR\n            ERR No quorum"), "{status}");
    for other in others {
        let address = fleet.node(*other).api.trim_start_matches("http://");
        let is_listed = status.lines().any(|line| line.contains("no: connection refused") && line.contains(address));
        assert!(is_listed, "authority node {other} at {address} is down: {status}");
    }
    assert!(status.contains(" (as of "), "the status must be marked as stale: {status}");
}

/// Asserts that the cluster has a quorum again, that each refused write was executed at most once, and that all nodes agree.
async fn assert_recovers(mut fleet: Fleet, requests: Vec<String>) {
    fleet.client().post("sites", &site("all together"), Change::default()).await.expect("the cluster has a quorum again");
    settled(&fleet).await;
    let [first, others @ ..] = &fleet.ids()[..] else { panic!("a fleet has nodes") };
    let journal = journal_of(&fleet, *first).await;
    for request in requests {
        let times = journal.iter().filter(|line| line.request == request).count();
        assert!(times <= 1, "{request} was never acknowledged, and was executed {times} times");
    }
    for id in others {
        assert_eq!(journal_of(&fleet, *id).await, journal, "authority node {id} has the same journal as the others");
    }
    fleet.stop_and_examine();
}

/// Sends requests to a node without a quorum, and limits its log output and processor time meanwhile. Returns the ids of the
/// writes.
async fn assert_requests_refused(fleet: &Fleet, id: u64, name: &str) -> Vec<String> {
    let (log, processor) = (fleet.node(id).log_bytes(), fleet.node(id).processor_time());
    let RefusedRequests { requests, waited } = no_quorum::assert_requests_refused(fleet, id, name).await;
    let (logged, processor_time) = (fleet.node(id).log_bytes() - log, fleet.node(id).processor_time() - processor);
    println!("{name}: {logged} bytes logged, {processor_time:.1?} of processor time");
    assert!(logged < LOG_BYTES_MAX, "the node logged {logged} bytes");
    assert!(processor_time < waited / 2, "the node used {processor_time:.1?} of processor time");
    requests
}
