//! Storage servers join through any address that answers, and can replace failed servers. Their identities are never reused.

use std::{fs, net::TcpListener, process::Command};

use bursar_wire::{
    Secret,
    client::Change,
    operations::{Operation, OperationStatus},
    query::ReadQuery,
    servers::{AddServer, ReplaceServer, Server, ServerCondition},
    store_points::StorePointCondition,
};

use crate::support::{
    BURSAR, Fleet, stderr_of,
    storage::{StorageServer, refused, succeeded, until_store_point},
};

/// A short detection window, so that the test need not wait for the default one.
const WINDOW_MS: u64 = 6_000;
/// The exit code of a storage server that was removed or replaced.
const EXCLUDED: Option<i32> = Some(4);

async fn server(fleet: &Fleet, id: u64) -> Server {
    let answer = fleet.client().get(&format!("servers/{id}"), &ReadQuery::default()).await.expect("the server");
    answer.json().expect("a server")
}

#[tokio::test(flavor = "multi_thread")]
async fn server_joins_by_its_second_address_if_the_first_is_dead() {
    let fleet = Fleet::for_storage().await;
    // This address accepts connections but never answers.
    let dead = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let first = dead.local_addr().expect("a port").to_string();
    let mut machine = StorageServer::with_license(&fleet, "store-1", &fleet.node(1).dir.join("license.key"), &[&first]);
    machine.start();
    // `authority/fleet/tests/fleet/joining.rs` tests the time limit, independent of the speed of the machine.
    machine.join_fleet(&fleet).await;
    let joined = server(&fleet, machine.id).await;
    assert_eq!((joined.primary_address, joined.condition), (first, ServerCondition::Online));
    // The request about the path of the store point also needs the second address.
    machine.create_store_point(&fleet, "shelf", &machine.disk()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_server_is_replaced_and_its_identity_is_never_reused() {
    let mut fleet = Fleet::single_node_never_started();
    fleet.set_detection_window(1, WINDOW_MS);
    fleet.restart(1);
    fleet.create_administrator().await;
    fleet.create_destination().await;
    let mut old = StorageServer::join(&fleet, "old").await;
    let disk = old.disk();
    let store_point = old.create_store_point(&fleet, "shelf", &disk).await;
    let archive = disk.join("CrashPlanArchive_m1x1/archive");
    fs::write(&archive, "kept").expect("an archive");
    let mut new = StorageServer::new(&fleet, "new");
    new.start();
    let request = ReplaceServer { connection_string: Secret::new(new.string.clone()) };
    let client = fleet.client();
    let replace = || client.post("servers/1/replace", &request, Change::default());
    assert_eq!(refused(replace().await), (409, "server_not_offline".to_owned()));

    old.kill();
    old.wait_for_condition(&fleet, ServerCondition::Offline).await;
    let before = server(&fleet, 1).await;
    let replaced: Operation = replace().await.expect("the machine is replaced").json().expect("an operation");
    succeeded(&fleet, replaced.id).await;
    let after = server(&fleet, 1).await;
    assert_eq!((after.name.as_str(), after.condition, &after.former_guids), ("old", ServerCondition::Online, &vec![before.guid]));
    assert_ne!(after.guid, after.former_guids[0]);
    // The disk was moved to the new machine, so the store point continues.
    until_store_point(&fleet, store_point, &StorePointCondition::Online).await;
    assert_eq!(fs::read_to_string(&archive).expect("the archive"), "kept");

    // The old machine starts again and is refused.
    old.start();
    assert_eq!(old.ended().await, EXCLUDED, "{}", old.messages());
    assert!(old.messages().contains("removed or replaced this server"), "{}", old.messages());
    assert_eq!(server(&fleet, 1).await.guid, after.guid);

    // A running server that is removed exits at once.
    let mut removed = StorageServer::join(&fleet, "removed").await;
    fleet.client().delete(&format!("servers/{}", removed.id), Change::default()).await.expect("the server is removed");
    assert_eq!(removed.ended().await, EXCLUDED, "{}", removed.messages());
    assert_cancelled_join_is_final(&fleet).await;
}

/// Asserts that a machine whose join was cancelled cannot be added again, even with a new connection string.
async fn assert_cancelled_join_is_final(fleet: &Fleet) {
    let machine = StorageServer::new(fleet, "too-late");
    let add = async |string: &str| {
        let request = AddServer { connection_string: Secret::new(string.to_owned()), name: None };
        fleet.client().post("destinations/1/servers", &request, Change::default()).await
    };
    let operation: Operation =
        add(&machine.string).await.expect("the request to add an unreachable server is accepted").json().expect("an operation");
    let cancelled = fleet.client().act(&format!("operations/{}/cancel", operation.id), Change::default()).await;
    let cancelled: Operation = cancelled.expect("the operation is cancelled").json().expect("an operation");
    assert_eq!(cancelled.status, OperationStatus::Cancelled);
    assert_eq!(server(fleet, operation.task.object.id).await.condition, ServerCondition::Excluded);
    let again = Command::new(BURSAR).args(["storage-server", "connection-string", "--dir"]).arg(&machine.dir).output();
    let again = again.expect("the program starts");
    assert!(again.status.success(), "{}", stderr_of(&again));
    let string = String::from_utf8(again.stdout).expect("a connection string is text");
    assert_eq!(refused(add(string.trim_end()).await), (409, "server_known".to_owned()));
}
