//! Disk failures of store points, on real file systems: each is reported with its reason, foreign data is not written to, and no
//! directory is created twice.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use bursar_wire::{
    alerts::{AcknowledgeAlerts, Acknowledged, Alert, AlertCondition, AlertSeverity},
    client::Change,
    store_points::StorePointCondition,
};
use tokio::time::timeout;

use crate::support::{
    Fleet,
    disk::{EventKind, Fault, Shim, Watched, copy_folder},
    mounts::{self, Mount},
    program::doctor,
    storage::{StorageServer, alerts, open_alerts, store_point, until_offline, until_store_point},
    until,
};

/// The timeout for the report of a failed check. The next check follows 5 seconds later and succeeds.
const REPORTED_WITHIN: Duration = Duration::from_secs(10);
/// The number of checks that may fail before one must have been reported.
const FAILURES_MAX: usize = 5;

/// A separate disk for a store point.
struct Disk {
    path: PathBuf,
    mount: Option<Mount>,
    store_point: u64,
}

impl Disk {
    /// Mounts a small disk and creates a store point on it.
    async fn with_store_point(fleet: &Fleet, server: &StorageServer, name: &str) -> Self {
        let path = fleet.folder().join("disks").join(name);
        let mount = Mount::disk(&path);
        let store_point = server.create_store_point(fleet, name, &path).await;
        Self { path, mount: Some(mount), store_point }
    }

    fn mount(&self) -> &Mount {
        self.mount.as_ref().expect("it is mounted")
    }

    /// The store point's directory.
    fn directory(&self, server: &StorageServer) -> PathBuf {
        self.path.join(format!("CrashPlanArchive_m{}x{}", server.id, self.store_point))
    }
}

/// All paths in a directory, with their sizes.
fn contents(folder: &Path) -> Vec<(PathBuf, u64)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a directory") {
        let path = entry.expect("an entry").path();
        let metadata = fs::symlink_metadata(&path).expect("an entry");
        found.push((path.clone(), metadata.len()));
        if metadata.is_dir() {
            found.extend(contents(&path));
        }
    }
    found.sort();
    found
}

/// Writes to a disk until it is full.
fn fill(disk: &Path) {
    let mut file = File::create(disk.join("ballast")).expect("a file");
    let full = loop {
        if let Err(error) = file.write_all(&[0; 4096]) {
            break error;
        }
    };
    assert_eq!(full.kind(), io::ErrorKind::StorageFull, "{full}");
}

/// The texts of alerts, sorted.
fn texts<'a>(alerts: impl IntoIterator<Item = &'a Alert>) -> Vec<&'a str> {
    let mut texts: Vec<_> = alerts.into_iter().map(|alert| alert.text.as_str()).collect();
    texts.sort_unstable();
    texts
}

/// Makes one check of a store point fail while the next succeeds, and waits for the alert, which keeps its reason after it is
/// resolved. If the authority is paused between the two checks, it sees only the second, so another check has to fail.
async fn fail_one_check(fleet: &Fleet, failing: &Watched, store_point: u64) {
    let is_it = |alert: &Alert| {
        let Alert { kind, subject, reason, .. } = alert;
        (kind.as_str(), subject.id, reason.as_str()) == ("store_point_offline", store_point, "io_failing")
    };
    for _ in 0..FAILURES_MAX {
        failing.arm(0);
        let reported =
            until("the alert has the reason io_failing", async || open_alerts(fleet).await.iter().any(is_it).then_some(()));
        if timeout(REPORTED_WITHIN, reported).await.is_ok() {
            // The alert may stem from the previous failure.
            failing.disarm();
            return;
        }
    }
    panic!("{FAILURES_MAX} checks of store point {store_point} failed without an alert");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_disk_failure_is_reported_with_its_reason() {
    let Some(shim) = Shim::build() else { return };
    if !mounts::are_possible() {
        return;
    }
    let fleet = Fleet::for_storage().await;
    let disks = fleet.folder().join("disks");
    fs::create_dir(&disks).expect("a directory");
    let mut server = StorageServer::new(&fleet, "store-1");
    let failing_sync =
        shim.watch_folder(&disks, &fleet.folder().join("failing")).failing(Fault::SyncFails, "/failing/CrashPlanArchive");
    server.start_with(&failing_sync.environment());
    server.join_fleet(&fleet).await;
    let create_disk = async |name| Disk::with_store_point(&fleet, &server, name).await;
    let (mut unmounted, exchanged, foreign) =
        (create_disk("unmounted").await, create_disk("exchanged").await, create_disk("foreign").await);
    let (read_only, failing, full, moved) =
        (create_disk("read-only").await, create_disk("failing").await, create_disk("full").await, create_disk("moved").await);
    assert_eq!(open_alerts(&fleet).await, []);

    drop(unmounted.mount.take());
    // Replace one directory with a copy of another store point, and one with a directory of foreign files.
    let other_disk = Mount::disk(&exchanged.path);
    copy_folder(&moved.directory(&server), &exchanged.directory(&server));
    let files = fleet.folder().join("foreign-files");
    fs::create_dir(&files).expect("a directory");
    fs::write(files.join("letter"), "mine").expect("a file");
    let bound = Mount::bound(&files, &foreign.directory(&server));
    read_only.mount().make_read_only();
    fill(&full.path);
    let away = moved.path.join("away");
    fs::rename(moved.directory(&server), &away).expect("the directory is moved");
    let others = [contents(&exchanged.path), contents(&files)];

    fail_one_check(&fleet, &failing_sync, failing.store_point).await;
    until_offline(&fleet, unmounted.store_point, "missing").await;
    until_offline(&fleet, exchanged.store_point, "foreign_identity").await;
    until_offline(&fleet, foreign.store_point, "foreign_identity").await;
    until_offline(&fleet, read_only.store_point, "read_only").await;
    until_offline(&fleet, moved.store_point, "missing").await;
    let examined = doctor(&server.dir);
    for (disk, expected) in [
        (&unmounted, "is missing"),
        (&moved, "is missing"),
        (&exchanged, "has another identity, or none"),
        (&foreign, "has another identity, or none"),
    ] {
        let directory = disk.directory(&server).display().to_string();
        let problem = examined.problems().into_iter().find(|problem| problem.detail.contains(&directory));
        assert!(problem.is_some_and(|problem| problem.detail.contains(expected)), "{directory}: {examined:?}");
    }
    // A full disk stays online, because restores still work.
    until("the full disk is observed", async || {
        let observed = store_point(&fleet, full.store_point).await?.observed?;
        (observed.free_bytes == 0).then_some(())
    })
    .await;
    until_store_point(&fleet, full.store_point, &StorePointCondition::Online).await;
    let low = until("low space raises an alert", async || low_space_alerts(&fleet).await.pop()).await;
    assert_eq!((low.text.as_str(), low.severity), ("Store point is running out of space: full", AlertSeverity::Critical));
    assert!(low.free_bytes < low.total_bytes && low.remedy.is_some(), "{low:#?}");
    let raised = offline_alerts(open_alerts(&fleet).await);
    let unavailable = |names: &[&str]| names.iter().map(|name| format!("Store point is unavailable: {name}")).collect::<Vec<_>>();
    let names = ["exchanged", "failing", "foreign", "moved", "read-only", "unmounted"];
    assert_eq!(texts(&raised), unavailable(&names));
    assert!(raised.iter().all(|alert| alert.severity == AlertSeverity::Critical && alert.inhibited_by.is_none()), "{raised:#?}");

    fs::remove_file(full.path.join("ballast")).expect("the disk is cleared");
    until("there is enough space", async || {
        let low = low_space_alerts(&fleet).await.pop()?;
        matches!(low.condition, AlertCondition::Resolved { .. }).then_some(())
    })
    .await;

    // After a restart the server must report the same and still change nothing.
    server.kill();
    server.start();
    until("the server has checked the store points that are online", async || {
        (server.observed(&fleet).await.store_points.len() == 2).then_some(())
    })
    .await;
    assert_eq!([contents(&exchanged.path), contents(&files)], others, "foreign directories are unchanged");
    assert_eq!(contents(&unmounted.path), [], "nothing is created on the mount point of a missing disk");
    assert!(!moved.directory(&server).exists(), "a store point's directory is created only once");

    drop((other_disk, bound));
    unmounted.mount = Some(Mount::disk(&unmounted.path));
    read_only.mount().make_writable();
    fs::rename(&away, moved.directory(&server)).expect("the directory is put back");
    for disk in [&exchanged, &foreign, &read_only, &moved, &failing] {
        until_store_point(&fleet, disk.store_point, &StorePointCondition::Online).await;
    }
    // A new, empty disk is mounted here.
    until_offline(&fleet, unmounted.store_point, "missing").await;
    assert_eq!(contents(&unmounted.path), []);
    assert_acknowledged_alerts_are_kept(&fleet, &raised).await;
}

/// The open alerts about low space.
async fn low_space_alerts(fleet: &Fleet) -> Vec<Alert> {
    open_alerts(fleet).await.into_iter().filter(|alert| alert.kind == "free_space_low").collect()
}

/// The alerts about unavailable store points.
fn offline_alerts(alerts: Vec<Alert>) -> Vec<Alert> {
    alerts.into_iter().filter(|alert| alert.kind == "store_point_offline").collect()
}

/// Acknowledges some alerts by their ids, then the others by a filter.
async fn assert_acknowledged_alerts_are_kept(fleet: &Fleet, raised: &[Alert]) {
    let id_of = |name: &str| raised.iter().find(|alert| alert.text.ends_with(name)).expect("it was raised").id;
    let ids: Vec<u64> = ["exchanged", "foreign", "moved"].map(id_of).into();
    let acknowledge = async |request: AcknowledgeAlerts| {
        let answer =
            fleet.client().post("alerts/acknowledge", &request, Change::default()).await.expect("the alerts are acknowledged");
        answer.json::<Acknowledged>().expect("alerts").alerts
    };
    let request =
        AcknowledgeAlerts { ids: Some(ids.clone()), note: "the disks were mixed up".into(), ..AcknowledgeAlerts::default() };
    assert_eq!(acknowledge(request).await.len(), 3);
    let still_open = ["failing", "read-only", "unmounted"];
    let overview = offline_alerts(open_alerts(fleet).await);
    assert_eq!(texts(&overview), still_open.map(|name| format!("Store point is unavailable: {name}")));
    let history = offline_alerts(alerts(fleet, Some("open=false")).await);
    assert_eq!(history.len(), 3);
    for alert in &history {
        let acknowledgement = alert.acknowledgement.as_ref().expect("the alert is acknowledged");
        assert!(ids.contains(&alert.id) && matches!(alert.condition, AlertCondition::Resolved { .. }), "{alert:#?}");
        assert_eq!((acknowledgement.by.kind.as_str(), acknowledgement.note.as_str()), ("token", "the disks were mixed up"));
        assert!(acknowledgement.at.ends_with('Z'), "time of the acknowledgement: {}", acknowledgement.at);
    }

    // Acknowledge all open alerts. Those that still fire stay open, marked as acknowledged.
    acknowledge(AcknowledgeAlerts { filter: Some(String::new()), ..AcknowledgeAlerts::default() }).await;
    let overview = open_alerts(fleet).await;
    assert_eq!(texts(&overview), ["Store point is unavailable: unmounted"]);
    assert!(overview[0].acknowledgement.is_some(), "{overview:#?}");
    assert_eq!(offline_alerts(alerts(fleet, Some("open=false")).await).len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_directory_is_not_recreated_after_a_crash() {
    let Some(shim) = Shim::build() else { return };
    let fleet = Fleet::for_storage().await;
    let mut server = StorageServer::new(&fleet, "store-1");
    let disk = server.disk();
    // The server is killed in its first check: the directory exists, but the authority does not know about it.
    let watched = shim.watch_folder(&disk, &fleet.folder().join("deadly")).killed_in(EventKind::Write, "CrashPlanArchive_m1x1/");
    server.start_with(&watched.environment());
    server.join_fleet(&fleet).await;
    watched.arm(0);
    let id = server.request_store_point(&fleet, "shelf", &disk).await;
    assert_eq!(server.ended().await, None, "it was killed");
    assert!(watched.killed_call().is_some_and(|killed_call| killed_call.path.ends_with("CrashPlanArchive_m1x1/.bursar-trial")));
    assert_eq!(store_point(&fleet, id).await.expect("a store point").store_point.condition, StorePointCondition::Creating);
    let (directory, away) = (disk.join("CrashPlanArchive_m1x1"), disk.join("away"));
    fs::rename(&directory, &away).expect("the directory was made");

    server.start();
    until_offline(&fleet, id, "missing").await;
    assert!(!directory.exists(), "the directory is created only once");
    assert_eq!(texts(&open_alerts(&fleet).await), ["Store point is unavailable: shelf"]);
    fs::rename(&away, &directory).expect("the directory is put back");
    until_store_point(&fleet, id, &StorePointCondition::Online).await;
}
