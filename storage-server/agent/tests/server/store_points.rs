//! Store point directories and their reports.

use std::fs;

use bursar_domain::{
    Level,
    projection::DirectoryStatus,
    store_point::{CreationFailure, OfflineReason, Report},
};
use bursar_protocol::{Heartbeat, ServerRequest, StatusUpdate};

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn directory_is_created_only_once() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let running = machine.run().await;
    let mut feed = node.follower_with_store_point(&machine).await;
    let mut control = node.control_connection().await;
    control.accept_until(&report_update(3, Report::Online)).await;
    let directory = machine.disk().join("CrashPlanArchive_m7x3");
    assert!(directory.join("bursar-store-point.toml").exists());
    let full = control.heartbeat_until(|heartbeat| !heartbeat.store_points.is_empty()).await;
    let capacity = full.store_points.values().next().unwrap();
    assert!(capacity.total >= capacity.free && capacity.used > 0, "{capacity:?}");

    let was_made = reported_event(3, Report::Online);
    feed.send(event_records(11, std::slice::from_ref(&was_made))).await;
    control.heartbeat_at(at(11)).await;
    // Simulates an unmounted disk.
    let elsewhere = machine.root().join("..").join("unmounted");
    fs::rename(&directory, &elsewhere).unwrap();
    control.accept_until(&report_update(3, Report::Offline(OfflineReason::Missing))).await;
    drop((running, control, feed));
    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    control.accept_until(&report_update(3, Report::Offline(OfflineReason::Missing))).await;
    assert!(!directory.exists(), "the directory was created again");
    fs::rename(&elsewhere, &directory).unwrap();
    control.accept_until(&report_update(3, Report::Online)).await;
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_directory_is_not_created_again() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let running = machine.run().await;
    let feed = node.follower_with_store_point(&machine).await;
    let mut control = node.control_connection().await;
    // The server stops after it has sent the report and before the authority has accepted it.
    let online = report_update(3, Report::Online);
    loop {
        let (number, _, update) = control.next_update().await;
        if update == online {
            break;
        }
        control.answer(number, update_recorded()).await;
    }
    drop((running, control, feed));
    let directory = machine.disk().join("CrashPlanArchive_m7x3");
    let elsewhere = machine.root().join("..").join("unmounted");
    fs::rename(&directory, &elsewhere).unwrap();

    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    let first = loop {
        let (number, _, update) = control.next_update().await;
        control.answer(number, update_recorded()).await;
        if matches!(update, StatusUpdate::StorePoint { .. }) {
            break update;
        }
    };
    assert_eq!(first, report_update(3, Report::Offline(OfflineReason::Missing)));
    assert!(!directory.exists(), "the directory was created again");
    fs::rename(&elsewhere, &directory).unwrap();
    control.accept_until(&online).await;
}

#[tokio::test(start_paused = true)]
async fn failed_creation_is_reported_and_not_retried() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let taken = machine.disk().join("CrashPlanArchive_m7x3");
    fs::create_dir(&taken).unwrap();
    let gone = machine.disk().join("gone");
    let mut fleet = fleet(&[1]);
    fleet
        .store_points
        .extend([store_point(3, &machine.disk(), DirectoryStatus::Wanted), store_point(4, &gone, DirectoryStatus::Wanted)]);
    let (mut feed, _) = node.follower().await;
    feed.send(full_copy(10, &fleet)).await;
    let mut control = node.control_connection().await;
    let (mut exists, mut missing) = (false, false);
    while !(exists && missing) {
        let (number, _, update) = control.next_update().await;
        exists |= update == report_update(3, Report::Failed(CreationFailure::DirectoryExists));
        missing |= update == report_update(4, Report::Failed(CreationFailure::PathMissing));
        control.answer(number, update_recorded()).await;
    }
    assert_eq!(fs::read_dir(&taken).unwrap().count(), 0, "a foreign directory is not written to");
    fs::create_dir(&gone).unwrap();
    for revision in 11..20 {
        feed.send(event_records(revision, &[renamed_event(&format!("store-{revision}"))])).await;
        control.heartbeat_at(at(revision)).await;
    }
    assert_eq!(fs::read_dir(&gone).unwrap().count(), 0, "the creation is not retried");
}

#[tokio::test(start_paused = true)]
async fn directory_with_another_identity_is_not_written_to() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut fleet = fleet(&[1]);
    let point = |id, making| store_point(id, &machine.disk(), making);
    fleet.store_points.extend([point(3, DirectoryStatus::Wanted), point(4, DirectoryStatus::Wanted)]);
    let (mut feed, _) = node.follower().await;
    feed.send(full_copy(10, &fleet)).await;
    let mut control = node.control_connection().await;
    control.accept_until(&report_update(3, Report::Online)).await;
    control.heartbeat_until(|heartbeat| heartbeat.store_points.len() == 2).await;
    // Simulates swapped disks.
    let [third, fourth] = [3, 4].map(|id| machine.disk().join(format!("CrashPlanArchive_m7x{id}")));
    let aside = machine.disk().join("aside");
    fs::rename(&third, &aside).unwrap();
    fs::rename(&fourth, &third).unwrap();
    // Wait for both reports, so that no earlier check is running: a check of store point 4 may have the moved directory open.
    let mut awaited = vec![
        report_update(3, Report::Offline(OfflineReason::ForeignIdentity)),
        report_update(4, Report::Offline(OfflineReason::Missing)),
    ];
    while !awaited.is_empty() {
        let (number, _, update) = control.next_update().await;
        control.answer(number, update_recorded()).await;
        awaited.retain(|awaited| *awaited != update);
    }
    let changed = || fs::metadata(&third).unwrap().modified().unwrap();
    let was = changed();
    for _ in 0..3 {
        control.heartbeat_until(|heartbeat| heartbeat.store_points.is_empty()).await;
    }
    assert_eq!(changed(), was, "the directory was modified");
}

#[tokio::test(start_paused = true)]
async fn device_of_a_store_point_is_reported_from_level_two() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut fleet = fleet(&[1]);
    let point = |id| store_point(id, &machine.disk(), DirectoryStatus::Wanted);
    fleet.store_points.extend([point(3), point(4)]);
    let (mut feed, _) = node.follower().await;
    feed.send(full_copy(10, &fleet)).await;
    let mut control = node.control_connection().await;
    let devices = |heartbeat: &Heartbeat| heartbeat.store_points.values().map(|capacity| capacity.device).collect::<Vec<_>>();
    let first = control.heartbeat_until(|heartbeat| heartbeat.store_points.len() == 2).await;
    assert_eq!(devices(&first), [None, None], "a node at level 1 refuses unknown fields");
    let devices = loop {
        match control.next_request().await {
            (number, ServerRequest::Heartbeat { heartbeat, .. }) => {
                control.answer(number, heartbeat_answer(1_000, Level::SECOND, false)).await;
                if !devices(&heartbeat).contains(&None) {
                    break devices(&heartbeat);
                }
            }
            (number, _) => control.answer(number, update_recorded()).await,
        }
    };
    assert!(devices.len() == 2 && devices[0] == devices[1], "expected the same file system: {devices:?}");
}

#[tokio::test(start_paused = true)]
async fn report_is_repeated_if_the_authority_state_differs() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let _feed = node.follower_with_store_point(&machine).await;
    let mut control = node.control_connection().await;
    let first = control.accept_until(&report_update(3, Report::Online)).await;
    // The authority considers the server offline after a long pause, although the connection is still open.
    let again = loop {
        match control.next_request().await {
            (number, ServerRequest::Heartbeat { reported, .. }) => {
                let ledger_differs = reported.contains(&report_update(3, Report::Online));
                control.answer(number, heartbeat_answer(5_000, Level::FIRST, ledger_differs)).await;
            }
            (number, ServerRequest::StatusUpdate { request, update }) => {
                control.answer(number, update_recorded()).await;
                if update == report_update(3, Report::Online) {
                    break request;
                }
            }
            (_, request) => panic!("unexpected request: {request:?}"),
        }
    };
    assert_ne!(again, first, "a repeated report needs a new request id");
}
