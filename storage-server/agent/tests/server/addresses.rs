//! Addresses of authority nodes from the settings.

use std::{fs, time::Duration};

use bursar_net::{Member, StoreId};
use tokio::time::timeout;

use crate::support::*;

const MOVED: &str = "moved.example:4288";

/// Adds an address at which nothing listens, and [`MOVED`].
fn configure(machine: &Machine) {
    let file = machine.root().join("bursar.toml");
    let settings = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{settings}\n[authority]\naddresses = [\"wrong.example:4288\", \"{MOVED}\"]\n")).unwrap();
}

#[tokio::test(start_paused = true)]
async fn server_finds_a_moved_node_by_its_settings() {
    for moved in [2, 3] {
        let (cluster, machine) = adopted(&[2]).await;
        configure(&machine);
        let mut node = cluster.member(Member::authority(moved), StoreId([0; 16]), address(MOVED)).await;
        let _running = machine.run().await;
        node.follower().await;
        node.control_connection().await.heartbeat_until(|_| true).await;
    }
}

#[tokio::test(start_paused = true)]
async fn configured_address_must_lead_to_a_current_node() {
    let (cluster, machine) = adopted(&[2]).await;
    configure(&machine);
    // The same name, but another certificate authority.
    let foreign = Cluster::new(&cluster.network);
    for (issuer, member) in
        [(&cluster, Member::authority(1)), (&cluster, Member::server(OTHER.0)), (&foreign, Member::authority(2))]
    {
        let mut other = issuer.member(member, StoreId([0; 16]), address(MOVED)).await;
        let _running = machine.run().await;
        assert!(timeout(Duration::from_secs(30), other.follower()).await.is_err(), "{member} was followed");
    }
}
