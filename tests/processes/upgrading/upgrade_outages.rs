//! An upgrade while a storage server is unreachable.

use bursar_wire::{
    query::ReadQuery,
    servers::Server,
    upgrades::{StartOptions, UpgradePhase},
};

use crate::support::{
    Fleet,
    storage::StorageServer,
    until,
    upgrades::{INSTALLED, NEXT},
};

const NODE: u64 = 1;

#[tokio::test(flavor = "multi_thread")]
async fn excluded_server_is_upgraded_when_it_returns() {
    let fleet = Fleet::for_storage().await;
    let mut server = StorageServer::join(&fleet, "store").await;
    server.kill();
    for directory in [&fleet.node(NODE).dir, &server.dir] {
        fleet.speed_up_upgrades(directory);
    }
    fleet.add_copy();
    let upgrade = fleet.start_upgrade(NEXT, &StartOptions::default(), &[server.id]).await;
    fleet.until_phase(upgrade, UpgradePhase::Installed).await;
    fleet.change_upgrade(upgrade, "finalize").await;
    let path = format!("servers/{}", server.id);
    let version = async || {
        let shown = fleet.client().get(&path, &ReadQuery::default()).await.expect("the server");
        shown.json::<Server>().expect("a server").version
    };
    assert_eq!(version().await, INSTALLED);
    server.start();
    until("the server runs the release", async || (version().await == NEXT).then_some(())).await;
    fleet.assert_all_run(NEXT).await;
}
