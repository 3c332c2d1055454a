//! Writes and votes are durable before they are acknowledged: checked at the system calls of real processes.
//!
//! `kill -9` cannot show this, because the kernel keeps what a process wrote. Each node therefore runs with a shim that records
//! every write and every sync. The write-ahead logs show at which byte each entry is, and the client records when it received the
//! acknowledgement.

use std::{collections::BTreeMap, time::Duration};

use bursar_testing::scaled;
use bursar_wire::client::Client;

use crate::support::{
    Fleet,
    disk::{Shim, Watched},
    disturbance::{Disturbance, retry_disturbed},
    durable::{Acknowledged, Log, Violation, acknowledged_too_early, led_too_early, write},
    until,
};

/// The number of concurrent clients.
const CLIENTS: usize = 64;
/// The delay added to each sync on a slow disk.
const DELAY: Duration = Duration::from_millis(20);

/// A cluster whose nodes all run with the shim.
struct WatchedCluster {
    fleet: Fleet,
    watched: Vec<(u64, Watched)>,
}

impl WatchedCluster {
    /// Restarts all nodes with the shim, one after the other.
    async fn of(mut fleet: Fleet, shim: &Shim, mode: impl Fn(Watched) -> Watched) -> Self {
        let mut watched = Vec::new();
        for id in fleet.ids() {
            let watch = mode(shim.watch(&fleet, id));
            fleet.kill(id);
            fleet.restart_with(id, &watch.environment());
            watched.push((id, watch));
            fleet.leader().await;
        }
        let client = fleet.client();
        until("all nodes take requests", async || client.get("sites", &()).await.ok()).await;
        Self { fleet, watched }
    }

    async fn single_node(shim: &Shim, mode: impl Fn(Watched) -> Watched) -> Self {
        Self::of(Fleet::single_node().await, shim, mode).await
    }

    async fn three_nodes(shim: &Shim, mode: impl Fn(Watched) -> Watched) -> Self {
        Self::of(Fleet::start(), shim, mode).await
    }

    fn logs(&self) -> Vec<Log> {
        self.watched.iter().map(|(id, watched)| Log::of(&self.fleet, *id, watched)).collect()
    }

    fn log(&self, id: u64) -> Log {
        let (_, watched) = self.watched.iter().find(|(node, _)| *node == id).expect("a node of the fleet");
        Log::of(&self.fleet, id, watched)
    }

    fn violations(&self, writes: &[Acknowledged]) -> Vec<Violation> {
        acknowledged_too_early(&self.logs(), self.watched.len(), writes)
    }

    async fn write_sequentially(&self) -> Vec<Acknowledged> {
        let client = self.fleet.client();
        let mut writes = Vec::new();
        for number in 0..scaled(10, 30) {
            writes.push(write(&client, format!("sequential-{number:06}")).await);
        }
        writes
    }

    async fn write_concurrently(&self) -> Vec<Acknowledged> {
        let tasks: Vec<_> = (0..CLIENTS).map(|client| tokio::spawn(write_from_client(self.fleet.client(), client))).collect();
        let mut writes = Vec::new();
        for task in tasks {
            writes.extend(task.await.expect("no client fails"));
        }
        writes
    }

    /// Kills the leader and restarts it. The next leader needs the votes of both remaining nodes.
    async fn kill_leader(&mut self) -> Result<(), Disturbance> {
        let former = self.fleet.leader().await;
        self.fleet.kill(former);
        let election = self.check_election_without(former).await;
        let (_, watched) = self.watched.iter().find(|(node, _)| *node == former).expect("a node of the fleet");
        self.fleet.restart_with(former, &watched.environment());
        until("the former leader is back", async || self.fleet.status_of(former).await?.leader).await;
        election
    }

    /// Asserts that both votes for the leader elected without `former` were synced before it wrote. If another node led already
    /// when `former` was killed, no election is needed.
    async fn check_election_without(&self, former: u64) -> Result<(), Disturbance> {
        // Its log does not change any more, so it has not voted in any later term.
        let former_term = self.log(former).term();
        let led = self.fleet.leader_term().await;
        let client = self.fleet.client();
        until("the new leader takes requests", async || client.get("sites", &()).await.ok()).await;
        let logs: Vec<_> = self.logs().into_iter().filter(|log| log.node != former).collect();
        let (terms, violations) = led_too_early(&logs, 3, former_term);
        assert_no_violations(&violations);
        if led.term <= former_term {
            return Err(Disturbance::by(format!("authority node {} led in term {} before {former} ended", led.leader, led.term)));
        }
        println!("leader {former} killed: both votes were synced before the next leader wrote, in {terms} terms");
        assert!(terms >= 1, "there must be an election");
        Ok(())
    }

    /// Asserts that every write was durable on a majority. Sequential writes cannot share syncs, so there must be at least as
    /// many syncs.
    async fn assert_each_write_has_its_syncs(&self, what: &str) {
        let leader = self.fleet.leader().await;
        let writes = self.write_sequentially().await;
        assert_no_violations(&self.violations(&writes));
        let (begin, end) = (writes[0].sent, writes[writes.len() - 1].acknowledged_at);
        let counts = self.logs().into_iter().map(|log| (log.node, log.syncs_between(begin, end)));
        let syncs: BTreeMap<u64, usize> = counts.collect();
        println!("{what}, leader {leader}: {} sequential writes, syncs by node {syncs:?}", writes.len());
        let majority = self.watched.len() / 2 + 1;
        assert!(syncs.values().sum::<usize>() >= majority * writes.len(), "fewer syncs than the acknowledged writes need");
    }

    /// Asserts that concurrent writes share syncs.
    async fn assert_writes_share_syncs(&self, what: &str) {
        let leader = self.fleet.leader().await;
        let writes = self.write_concurrently().await;
        assert_no_violations(&self.violations(&writes));
        let begin = writes.iter().map(|write| write.sent).min().expect("there are writes");
        let end = writes.iter().map(|write| write.acknowledged_at).max().expect("there are writes");
        let syncs = self.log(leader).syncs_between(begin, end);
        let per_write = syncs as f64 / writes.len() as f64;
        println!(
            "{what}: {} writes of {CLIENTS} concurrent clients, {syncs} syncs on the leader, {per_write:.3} per write",
            writes.len()
        );
        assert!(syncs > 0 && per_write < 0.5, "{per_write:.3} syncs per write: writes must share syncs");
    }
}

async fn write_from_client(client: Client, number: usize) -> Vec<Acknowledged> {
    let mut writes = Vec::new();
    for round in 0..scaled(4, 10) {
        writes.push(write(&client, format!("concurrent-{number:03}-{round:03}")).await);
    }
    writes
}

fn assert_no_violations(violations: &[Violation]) {
    let lines: Vec<String> = violations.iter().map(ToString::to_string).collect();
    assert!(lines.is_empty(), "{}", lines.join("\n"));
}

#[tokio::test]
async fn single_node_syncs_before_it_acknowledges() {
    let Some(shim) = Shim::build() else { return };
    let cluster = WatchedCluster::single_node(shim, |watched| watched).await;
    cluster.assert_each_write_has_its_syncs("one node").await;
    cluster.assert_writes_share_syncs("one node").await;
}

#[tokio::test]
async fn three_nodes_acknowledge_after_a_majority_has_synced() {
    let Some(shim) = Shim::build() else { return };
    let cluster = WatchedCluster::three_nodes(shim, |watched| watched).await;
    cluster.assert_each_write_has_its_syncs("three nodes").await;
    cluster.assert_writes_share_syncs("three nodes").await;
}

/// Tests the check itself: without syncs it must report every write.
#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn writes_without_syncs_are_reported() {
    let Some(shim) = Shim::build() else { return };
    for cluster in [
        WatchedCluster::single_node(shim, Watched::without_syncs).await,
        WatchedCluster::three_nodes(shim, Watched::without_syncs).await,
    ] {
        let majority = cluster.watched.len() / 2 + 1;
        let writes = cluster.write_sequentially().await;
        let expected = |write: &Acknowledged| {
            let marker = write.marker.clone();
            Violation::Acknowledged { marker, durable_on: vec![], majority }
        };
        assert_eq!(cluster.violations(&writes), writes.iter().map(expected).collect::<Vec<_>>());
        let (terms, led) = led_too_early(&cluster.logs(), cluster.watched.len(), 0);
        assert_eq!(led.len(), terms, "no vote was synced: {led:?}");
        assert!(terms > 0, "a node must have led");
    }
}

/// Tests the check itself: an entry that is in the log while its write call has not returned does not count as durable. This
/// happens with a follower that is behind the others.
#[tokio::test]
async fn unfinished_write_is_not_durable() {
    let Some(shim) = Shim::build() else { return };
    let cluster = WatchedCluster::single_node(shim, |watched| watched).await;
    let writes = cluster.write_sequentially().await;
    cluster.watched[0].1.clear_events();
    assert_eq!(cluster.violations(&writes).len(), writes.len());
}

/// Tests the check itself: it must report an acknowledgement that came even slightly before the end of the sync.
#[tokio::test]
async fn acknowledgement_before_the_end_of_its_sync_is_reported() {
    let Some(shim) = Shim::build() else { return };
    let cluster = WatchedCluster::single_node(shim, |watched| watched.delayed_us(DELAY.as_micros() as u64)).await;
    let writes = cluster.write_sequentially().await;
    assert_no_violations(&cluster.violations(&writes));
    // A sync that began after the write was sent cannot have ended by then, however slow the machine is.
    let just_before = u64::try_from(DELAY.as_nanos()).expect("a short time") - 1_000_000;
    let earlier = |write: &Acknowledged| Acknowledged { acknowledged_at: write.sent + just_before, ..write.clone() };
    let early: Vec<_> = writes.iter().map(earlier).collect();
    assert_eq!(cluster.violations(&early).len(), writes.len());
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn slow_disk_delays_every_acknowledgement() {
    let Some(shim) = Shim::build() else { return };
    let slow = |watched: Watched| watched.delayed_us(DELAY.as_micros() as u64);
    for cluster in [WatchedCluster::single_node(shim, slow).await, WatchedCluster::three_nodes(shim, slow).await] {
        let writes = cluster.write_sequentially().await;
        assert_no_violations(&cluster.violations(&writes));
        let mut latencies: Vec<Duration> =
            writes.iter().map(|write| Duration::from_nanos(write.acknowledged_at - write.sent)).collect();
        latencies.sort_unstable();
        let (shortest, median) = (latencies[0], latencies[latencies.len() / 2]);
        println!(
            "{} nodes, each sync {DELAY:?} longer: acknowledged after {shortest:?} at least, {median:?} in the median",
            cluster.watched.len()
        );
        assert!(shortest >= DELAY, "acknowledged after {shortest:?}, before any sync had ended");
    }
}

#[tokio::test]
async fn votes_are_durable_before_they_count() {
    let Some(shim) = Shim::build() else { return };
    let mut cluster = WatchedCluster::three_nodes(shim, |watched| watched).await;
    for _ in 0..scaled(1, 3) {
        retry_disturbed("killing the leader", async || cluster.kill_leader().await).await;
    }
}

#[tokio::test]
async fn single_node_syncs_its_vote_before_it_leads() {
    let Some(shim) = Shim::build() else { return };
    let mut cluster = WatchedCluster::single_node(shim, |watched| watched).await;
    let id = cluster.fleet.ids()[0];
    cluster.fleet.kill(id);
    cluster.fleet.restart_with(id, &cluster.watched[0].1.environment());
    cluster.fleet.leader().await;
    let (terms, violations) = led_too_early(&cluster.logs(), 1, 0);
    assert!(terms >= 1, "the node must have led");
    assert_no_violations(&violations);
}
