//! Network partitions between real processes, in both directions or in one.

use std::time::Duration;

use bursar_testing::scaled;

use crate::support::{
    Fleet,
    disturbance::{Disturbance, retry_disturbed},
    network::Network,
    no_quorum::{RefusedRequests, assert_requests_refused},
    traffic::{RetryPolicy, Traffic, settled},
    until,
};

/// The number of writes that must be acknowledged before the next step.
const PROGRESS: u64 = 20;
/// The time within which the other nodes must take writes again after the leader is partitioned, even on a busy machine.
const GAP_MAX: Duration = Duration::from_secs(30);

/// How a node is partitioned from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Partition {
    /// No packets pass in either direction.
    Both,
    /// The others do not receive the node's packets.
    Outbound,
    /// The node does not receive the others' packets.
    Inbound,
}

impl Partition {
    const ALL: [Self; 3] = [Self::Both, Self::Outbound, Self::Inbound];

    fn apply(self, network: &Network, node: u64, others: &[u64]) {
        for other in others {
            if self != Self::Inbound {
                network.cut(node, *other);
            }
            if self != Self::Outbound {
                network.cut(*other, node);
            }
        }
    }
}

/// A cluster under load in a network with partitions.
struct ClusterUnderLoad<'n> {
    network: &'n Network,
    fleet: Fleet,
    traffic: Traffic,
    /// Ids of writes that a node without a quorum refused.
    refused: Vec<String>,
}

impl<'n> ClusterUnderLoad<'n> {
    async fn begin(network: &'n Network) -> Self {
        let fleet = Fleet::across(network).await;
        let traffic = Traffic::of(&fleet);
        traffic.progress(PROGRESS).await;
        Self { network, fleet, traffic, refused: Vec::new() }
    }

    /// Asserts that a node without a quorum refuses requests in time.
    async fn assert_requests_refused(&mut self, node: u64, name: &str) {
        let RefusedRequests { requests, .. } = self.traffic.throttled(assert_requests_refused(&self.fleet, node, name)).await;
        self.refused.extend(requests);
    }

    /// Partitions the leader: the others must elect a new one and continue, and the old one must not acknowledge or show
    /// anything.
    async fn partition_leader(&mut self, partition: Partition) {
        let leader = self.fleet.leader_term().await.leader;
        let others = self.fleet.others(leader);
        // This reader uses only the old leader. The history checker compares its reads with those of the other clients.
        self.traffic.read(self.fleet.client_of(&[leader]));
        // A client of the old leader would wait until that node reports the lost quorum, so this writer uses only the others.
        self.traffic.write(self.fleet.client_of(&others), RetryPolicy::Retry);
        self.traffic.progress(PROGRESS).await;
        let partitioned_at = self.traffic.record().now();
        partition.apply(self.network, leader, &others);
        let successor = self.fleet.leader_among(&others).await;
        self.traffic.progress(PROGRESS).await;
        self.assert_requests_refused(leader, &format!("leader partitioned ({partition:?})")).await;
        self.traffic.progress(PROGRESS).await;
        let gap = self.traffic.longest_gap(partitioned_at);
        println!(
            "leader partitioned ({partition:?}): {successor} took over from {leader}, gap in acknowledged writes: {gap:.2?}"
        );
        assert!(gap < GAP_MAX, "two of three nodes must continue without the third");

        self.network.heal();
        let new_leader = self.fleet.leader_term().await.leader;
        assert_ne!(new_leader, leader, "the old leader must follow the new one");
        self.traffic.progress(PROGRESS).await;
    }

    /// Partitions a follower: it must not cause an election.
    async fn partition_follower(&mut self, partition: Partition) {
        retry_disturbed(&format!("follower partitioned ({partition:?})"), async || self.partition_follower_once(partition).await)
            .await;
    }

    /// The partitioned follower must not start an election, and the leader must stay. If the leader is paused for a while, the
    /// third node may start an election; that is reported as a disturbance.
    async fn partition_follower_once(&mut self, partition: Partition) -> Result<(), Disturbance> {
        let led = self.fleet.leader_term().await;
        let follower = self.fleet.others(led.leader)[0];
        let elections_before = self.elections_of(follower).await;
        let partitioned_at = self.traffic.record().now();
        partition.apply(self.network, follower, &self.fleet.others(follower));
        until("the follower loses its leader", async || self.fleet.status_of(follower).await?.leader.is_none().then_some(()))
            .await;
        self.assert_requests_refused(follower, &format!("follower partitioned ({partition:?}) in term {}", led.term)).await;
        self.traffic.progress(PROGRESS).await;
        println!(
            "follower partitioned ({partition:?}): gap in acknowledged writes: {:.2?}",
            self.traffic.longest_gap(partitioned_at)
        );

        self.network.heal();
        let same_leader = self.fleet.check_leader_term(led).await;
        assert_eq!(
            self.elections_of(follower).await,
            elections_before,
            "the follower must not start an election while there is a leader"
        );
        same_leader?;
        self.traffic.progress(PROGRESS).await;
        Ok(())
    }

    /// The number of elections that a node has started. Pre-votes do not count.
    async fn elections_of(&self, node: u64) -> u64 {
        self.fleet.metric(node, "bursar_raft_elections_started_total").await
    }

    /// Asserts that every acknowledged write was executed once, and that all nodes have the same data.
    async fn end(self) {
        let Self { mut fleet, traffic, refused, .. } = self;
        let history = traffic.end(&fleet).await;
        let acknowledged = history.writes.iter().filter(|write| write.acknowledgement.is_some()).count();
        println!("{acknowledged} writes acknowledged, {} linearizable reads", history.reads.len());
        history.assert_valid();
        for request in refused {
            let times = history.journals[&1].iter().filter(|line| line.request == request).count();
            assert!(times <= 1, "{request} was never acknowledged, and was executed {times} times");
        }
        settled(&fleet).await;
        fleet.stop_and_examine();
    }
}

#[test]
fn partitioned_leader_is_replaced_and_serves_nothing_stale() {
    let Some(network) = Network::of(3) else { return };
    network.run(async || {
        let mut cluster = ClusterUnderLoad::begin(&network).await;
        for partition in Partition::ALL.into_iter().take(scaled(1, Partition::ALL.len())) {
            cluster.partition_leader(partition).await;
        }
        cluster.end().await;
    });
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn partitioned_follower_does_not_disturb_the_cluster() {
    let Some(network) = Network::of(3) else { return };
    network.run(async || {
        let mut cluster = ClusterUnderLoad::begin(&network).await;
        for partition in Partition::ALL {
            cluster.partition_follower(partition).await;
        }
        cluster.end().await;
    });
}
