//! A storage server without the authority: it continues to work, and repairs its local projection when that is wrong.

use std::{fs, sync::Arc};

use bursar_agent::{DataDirectory, ProjectionFile, Saved};
use bursar_domain::{
    Name, Projection,
    encoding::{decode, encode},
    projection::DirectoryStatus,
};
use bursar_net::DiskFiles;
use bursar_wire::{
    alerts::{Alert, AlertCondition},
    query::ReadQuery,
    servers::{ProjectionState, Server, ServerCondition},
    store_points::StorePointCondition,
};

use crate::support::{
    Fleet,
    disk::{Shim, Watched},
    storage::{StorageServer, alerts, until_offline, until_store_point},
    until,
};

/// The kinds of all alerts, open or not.
async fn kinds(fleet: &Fleet) -> Vec<String> {
    let mut all = alerts(fleet, Some("open=true")).await;
    all.extend(alerts(fleet, Some("open=false")).await);
    all.into_iter().map(|alert| alert.kind).collect()
}

/// The number of successful checks of a store point's directory. Each check writes a trial file.
fn checks(watched: &Watched) -> usize {
    let trials = watched.events().into_iter().filter(|event| event.is_sync() && event.path.ends_with(".bursar-trial"));
    trials.count()
}

#[tokio::test(flavor = "multi_thread")]
async fn server_starts_and_checks_its_disk_without_the_authority() {
    let Some(shim) = Shim::build() else { return };
    let mut fleet = Fleet::for_storage().await;
    let mut server = StorageServer::join_with_store_point(&fleet, "store-1").await;
    let directory = server.disk().join("CrashPlanArchive_m1x1");
    let watched = shim.watch_folder(&server.disk(), &fleet.folder().join("watched"));
    fleet.stop(1);
    server.kill();
    server.start_with(&watched.environment());
    until("the store point is checked repeatedly", async || (checks(&watched) >= 2).then_some(())).await;

    // A failure without the authority must be reported later.
    let away = directory.with_extension("away");
    fs::rename(&directory, &away).expect("the directory is moved");
    fleet.restart(1);
    fleet.wait_until_ready(1).await;
    until_offline(&fleet, 1, "missing").await;
    fs::rename(&away, &directory).expect("the directory is put back");
    until_store_point(&fleet, 1, &StorePointCondition::Online).await;
    server.observed(&fleet).await;
    server.wait_for_condition(&fleet, ServerCondition::Online).await;
    assert_eq!(kinds(&fleet).await, ["store_point_offline"], "no server may be reported as offline");
}

/// The projection that the server has stored.
fn stored_projection(server: &StorageServer) -> (ProjectionFile, Saved, Projection) {
    let directory = DataDirectory::open(Arc::new(DiskFiles), &server.dir).expect("a data directory");
    let file = directory.projection_file(&directory.server().expect("a server"));
    let saved = file.load().expect("the file reads").expect("there is a stored projection");
    let projection = decode(&saved.projection).expect("a projection");
    (file, saved, projection)
}

async fn mismatch(fleet: &Fleet) -> Option<Alert> {
    alerts(fleet, Some("kind=projection_mismatch")).await.pop()
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_projection_is_detected_reported_and_replaced() {
    let fleet = Fleet::for_storage().await;
    let mut server = StorageServer::join_with_store_point(&fleet, "store-1").await;
    until("the projection has the created store point", async || {
        stored_projection(&server)
            .2
            .store_points
            .values()
            .all(|store_point| store_point.making == DirectoryStatus::Done)
            .then_some(())
    })
    .await;
    server.kill();
    let (file, saved, correct) = stored_projection(&server);
    let wrong = Projection { name: Name::parse("name", "another").expect("a name"), ..correct.clone() };
    file.save(Saved { projection: encode(&wrong), ..saved }).expect("the file is written");
    server.start();
    let alert = until("the mismatch is reported and resolved", async || {
        let alert = mismatch(&fleet).await?;
        matches!(alert.condition, AlertCondition::Resolved { .. }).then_some(alert)
    })
    .await;
    assert_eq!((alert.subject.kind.as_str(), alert.subject.id, alert.occurrences), ("server", server.id, 1));
    let now = fleet.client().get("servers/1", &ReadQuery::default()).await.expect("the server").json::<Server>();
    assert_eq!(now.expect("a server").projection, ProjectionState::Matching);
    server.kill();
    assert_eq!(stored_projection(&server).2, correct, "the server has the correct projection again");

    // A damaged file stops the start with an error. After its removal the server reads the fleet again.
    let path = file.path();
    let mut bytes = fs::read(path).expect("the file");
    *bytes.last_mut().expect("it is not empty") ^= 1;
    fs::write(path, bytes).expect("the file");
    server.start();
    assert_eq!(server.ended().await, Some(1), "{}", server.messages());
    assert!(
        server.messages().contains("is damaged") && server.messages().contains("remove it and start the server"),
        "{}",
        server.messages()
    );
    fs::remove_file(path).expect("the file");
    server.start();
    until("the server has read the fleet again", async || path.exists().then_some(())).await;
    server.kill();
    assert_eq!(stored_projection(&server).2, correct);
}
