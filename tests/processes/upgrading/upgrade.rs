//! Three authority nodes and four storage servers in two destinations upgrade to a copy of the program with a higher version and
//! feature level, while clients write all the time.

use std::time::Duration;

use bursar_domain::Level;
use bursar_wire::{
    client::Change,
    destinations::{CreateDestination, Destination},
    upgrades::{StartOptions, UpgradePhase},
};

use crate::support::{
    Fleet,
    storage::StorageServer,
    traffic::{RetryPolicy, Traffic, settled},
    upgrades::{FORMER_LEVEL, NEXT, OutageMonitor, assert_order},
};

/// The detection window for silent servers. A third of it is the interval between heartbeats, whose answers order a server to
/// switch.
const DETECTION_WINDOW_MS: u64 = 6_000;
const WRITERS: usize = 3;
/// The number of writes before and after the upgrade.
const PROGRESS: u64 = 20;
/// The longest time that a write may wait: a second and a failover. On a busy machine, a failover takes up to 9 s.
const WRITE_WITHIN: Duration = Duration::from_secs(1 + 9);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn fleet_upgrades_while_clients_write() {
    let busy = BusyFleet::start().await;
    let monitor = OutageMonitor::start(&busy.fleet);
    let upgrade = busy.start_upgrade().await;
    // The machines switch under the full load.
    busy.fleet.until_phase(upgrade, UpgradePhase::Installed).await;
    busy.finalize(upgrade).await;
    let down = monitor.most();
    assert!(down <= 1, "{down} authority nodes were down at the same time");
    busy.examine(WRITE_WITHIN).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn upgrade_survives_a_killed_leader_at_each_step() {
    let mut busy = BusyFleet::start().await;
    let upgrade = busy.start_upgrade().await;
    let (nodes, machines) = (busy.fleet.ids().len(), busy.fleet.ids().len() + busy.servers.len());
    let mut killed_after = Vec::new();
    // While the machines prepare, and after each of them.
    for done in 0..=machines {
        killed_after.push(busy.traffic.throttled(busy.fleet.until_done(upgrade, done)).await);
        busy.fleet.crash_leader().await;
        busy.traffic.progress(PROGRESS).await;
    }
    for tier in [0..nodes, nodes..machines] {
        assert!(killed_after.iter().any(|done| tier.contains(done)), "no leader was killed in a tier: {killed_after:?}");
    }
    busy.finalize(upgrade).await;
    busy.fleet.crash_leader().await;
    // The leader can be killed while another node restarts, so a write can wait for both.
    busy.examine(2 * WRITE_WITHIN).await;
}

/// A fleet that has the release, and clients that write.
struct BusyFleet {
    traffic: Traffic,
    servers: Vec<StorageServer>,
    fleet: Fleet,
}

impl BusyFleet {
    async fn start() -> Self {
        let fleet = Fleet::at_former_level();
        for id in fleet.ids() {
            // The nodes read it when they restart, which is during the upgrade.
            fleet.set_detection_window(id, DETECTION_WINDOW_MS);
            fleet.speed_up_upgrades(&fleet.node(id).dir);
        }
        let servers = servers_in_two_destinations(&fleet).await;
        fleet.add_copy();
        let mut traffic = Traffic::new();
        for number in 0..WRITERS {
            traffic.write(fleet.client_from(number), RetryPolicy::Retry);
        }
        traffic.read(fleet.client());
        traffic.follow("follower", fleet.client_from(1), Some(0));
        traffic.progress(PROGRESS).await;
        Self { traffic, servers, fleet }
    }

    async fn start_upgrade(&self) -> u64 {
        self.traffic.throttled(self.fleet.start_upgrade(NEXT, &StartOptions::default(), &[])).await
    }

    /// Finalizes the upgrade when it is installed. Only that raises the feature level.
    async fn finalize(&self, upgrade: u64) {
        let fleet = &self.fleet;
        self.traffic.throttled(fleet.until_phase(upgrade, UpgradePhase::Installed)).await;
        fleet.assert_all_run(NEXT).await;
        assert_eq!(fleet.level().await, FORMER_LEVEL);
        fleet.change_upgrade(upgrade, "finalize").await;
        fleet.until_phase(upgrade, UpgradePhase::Finalized).await;
        assert_eq!(fleet.level().await, Level::SUPPORTED);
    }

    /// Asserts that no write was lost or has waited too long, and that the machines have switched in order.
    async fn examine(self, write_within: Duration) {
        let Self { mut fleet, servers, traffic } = self;
        traffic.progress(PROGRESS).await;
        let history = traffic.end(&fleet).await;
        history.assert_valid();
        let waits = history.writes.iter().filter_map(|write| Some(write.acknowledgement?.at - write.invoked));
        let longest = Duration::from_nanos(waits.max().unwrap_or_default());
        println!("{} writes, the slowest took {longest:.2?}", history.writes.len());
        assert!(longest < write_within, "a write waited for {longest:.2?}");
        assert_order(&history.journals[&1], fleet.ids().len());
        settled(&fleet).await;
        fleet.stop_and_examine();
        // Stop the servers last: otherwise some nodes would record their outage while the others have already stopped.
        drop(servers);
    }
}

/// Adds two storage servers to the destination of the demo, and two to another one.
async fn servers_in_two_destinations(fleet: &Fleet) -> Vec<StorageServer> {
    let other = CreateDestination { name: "other".into(), site: Some(1), ..CreateDestination::default() };
    let other = fleet.client().post("destinations", &other, Change::default()).await.expect("a destination");
    let other = other.json::<Destination>().expect("a destination").id;
    let mut servers = Vec::new();
    for (name, destination) in [("first", 1), ("second", 1), ("third", other), ("fourth", other)] {
        let mut server = StorageServer::new(fleet, name);
        server.start();
        server.join_destination(fleet, destination).await;
        server.create_store_point(fleet, name, &server.disk()).await;
        fleet.speed_up_upgrades(&server.dir);
        servers.push(server);
    }
    servers
}
