#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

use std::{
    fs,
    io::{self, ErrorKind},
    os::unix::fs::symlink,
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bursar_domain::{
    AbsolutePath, Cursor, DestinationId, Epoch, Projection, Revision, StoreId,
    projection::DirectoryStatus,
    server::{self, Addresses, Ports},
    store_point::{CreationFailure, Flags, Intent, OfflineReason, Quota, Report},
    text::{Address, Name},
};
use bursar_net::{Blocking, DiskFiles, DiskVolumes, Entropy, Files, Job, SystemEntropy, Volumes, Worker};
use tempfile::TempDir;
use tokio::time::sleep;

use super::{
    check::check,
    create::prepare,
    created::{CreatedStorePoints, CreatedStorePointsError},
    faults::{FaultyVolumes, Operation},
    identity::IDENTITY_FILE,
    *,
};
use crate::faults::{CrashPoint, FaultyFiles};

const ID: [u8; 16] = [9; 16];

/// A disk and a store point on it that does not exist yet.
fn disk() -> (TempDir, StorePointLocation) {
    let folder = tempfile::tempdir().unwrap();
    let location = location(folder.path(), ServerId(7), 3);
    (folder, location)
}

fn location(path: &Path, server: ServerId, store_point: u64) -> StorePointLocation {
    StorePointLocation {
        owner: Owner { cluster: ClusterId([7; 16]), server },
        store_point: StorePointId(store_point),
        path: path.to_owned(),
        directory: "CrashPlanArchive_m7x3".into(),
    }
}

fn created_store_point() -> (TempDir, StorePointLocation) {
    let (folder, location) = disk();
    create(&DiskVolumes, &location, ID).unwrap();
    (folder, location)
}

/// Creates the directory on a server without earlier store points.
fn create(volumes: &dyn Volumes, location: &StorePointLocation, id: [u8; 16]) -> Result<(), CreationFailure> {
    create_with_record(volumes, location, id, &new_record().1)
}

/// Creates the directory on a server with earlier store points.
fn create_with_record(
    volumes: &dyn Volumes,
    location: &StorePointLocation,
    id: [u8; 16],
    created: &CreatedStorePoints,
) -> Result<(), CreationFailure> {
    try_to_create(volumes, location, id, created).unwrap_or_else(|error| panic!("{error}"))
}

/// The same steps as in the store point monitor.
fn try_to_create(
    volumes: &dyn Volumes,
    location: &StorePointLocation,
    id: [u8; 16],
    created: &CreatedStorePoints,
) -> Result<Result<(), CreationFailure>, CreatedStorePointsError> {
    if created.was_created(location.store_point)? {
        return Ok(Ok(()));
    }
    match prepare(volumes, location, id) {
        Ok(prepared) => created.record(location.store_point).map(|()| prepared.rename(location)),
        Err(failure) => Ok(Err(failure)),
    }
}

/// An empty record of created store points.
fn new_record() -> (TempDir, CreatedStorePoints) {
    let folder = tempfile::tempdir().unwrap();
    let created = record_in(folder.path(), Arc::new(DiskFiles), StoreId([2; 16]));
    (folder, created)
}

fn record_in(folder: &Path, files: Arc<dyn Files>, store: StoreId) -> CreatedStorePoints {
    CreatedStorePoints::new(files, folder.join("made.toml"), store, watch::Sender::default().subscribe())
}

fn names(path: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn report(volumes: &dyn Volumes, location: &StorePointLocation) -> Report {
    check(volumes, location).report
}

#[test]
fn created_directory_has_its_identity_and_is_online() {
    let (folder, location) = created_store_point();
    assert_eq!(names(folder.path()), [location.directory.as_str()]);
    let identity = fs::read(folder.path().join(&location.directory).join(IDENTITY_FILE)).unwrap();
    let identity: DirectoryIdentity = bursar_net::from_versioned_toml(Path::new(IDENTITY_FILE), &identity, "").unwrap();
    assert_eq!(identity, DirectoryIdentity::of(&location, ID));
    let checked = check(&DiskVolumes, &location);
    assert_eq!(checked.report, Report::Online);
    assert!(checked.space.is_some_and(|space| space.total > 0));
    assert_eq!(names(&folder.path().join(&location.directory)), [IDENTITY_FILE], "a check leaves no files");
}

#[test]
fn interrupted_creation_is_atomic_and_can_be_repeated() {
    for crash_point in CrashPoint::ALL {
        let mut completed = 0;
        for at in 0.. {
            let ((folder, location), (_record_folder, created)) = (disk(), new_record());
            let volumes = FaultyVolumes::crashing_at(at, crash_point);
            let attempt = create_with_record(&volumes, &location, ID, &created);
            if !volumes.has_crashed() {
                assert!(attempt.is_ok() && at == 6, "creation succeeds after {at} disk changes");
                break;
            }
            assert!(attempt.is_err(), "{crash_point:?} at {at}");
            let is_there = folder.path().join(&location.directory).exists();
            completed += usize::from(is_there);
            assert!(
                created.was_created(location.store_point).unwrap() || !is_there,
                "{crash_point:?} at {at}: it is recorded before it is renamed"
            );
            create_with_record(&DiskVolumes, &location, [10; 16], &created).unwrap();
            assert_eq!(report(&DiskVolumes, &location), Report::Online, "{crash_point:?} at {at}");
            assert_eq!(names(folder.path()), [location.directory.as_str()], "{crash_point:?} at {at}");
        }
        assert_eq!(completed, if matches!(crash_point, CrashPoint::After) { 2 } else { 1 }, "{crash_point:?}");
    }
}

#[test]
fn missing_directory_is_not_recreated_after_interruption() {
    let mut recorded = 0;
    for at in 0..6 {
        let ((folder, location), (_record_folder, created)) = (disk(), new_record());
        create_with_record(&FaultyVolumes::crashing_at(at, CrashPoint::After), &location, ID, &created).unwrap_err();
        if !created.was_created(location.store_point).unwrap() {
            continue;
        }
        recorded += 1;
        for name in names(folder.path()) {
            fs::remove_dir_all(folder.path().join(name)).unwrap();
        }
        create_with_record(&DiskVolumes, &location, [10; 16], &created).unwrap();
        assert_eq!(report(&DiskVolumes, &location), Report::Offline(OfflineReason::Missing), "at {at}");
        assert_eq!(names(folder.path()), [""; 0], "at {at}: another disk may be mounted now");
    }
    assert_eq!(recorded, 2, "interrupted after the record and after the rename");
}

#[test]
fn creation_that_cannot_be_recorded_is_repeated() {
    for crash_point in [CrashPoint::Before, CrashPoint::During] {
        let ((folder, location), (record_folder, _)) = (disk(), new_record());
        let broken = record_in(record_folder.path(), Arc::new(FaultyFiles::crashing_at(0, crash_point)), StoreId([2; 16]));
        try_to_create(&DiskVolumes, &location, ID, &broken).unwrap_err();
        assert!(!folder.path().join(&location.directory).exists());
        let intact = record_in(record_folder.path(), Arc::new(DiskFiles), StoreId([2; 16]));
        create_with_record(&DiskVolumes, &location, ID, &intact).unwrap();
        assert_eq!(report(&DiskVolumes, &location), Report::Online);
    }
}

#[test]
fn record_of_another_server_is_refused() {
    let ((folder, location), (record_folder, created)) = (disk(), new_record());
    create_with_record(&DiskVolumes, &location, ID, &created).unwrap();
    fs::remove_dir_all(folder.path().join(&location.directory)).unwrap();
    let other = record_in(record_folder.path(), Arc::new(DiskFiles), StoreId([3; 16]));
    let error = try_to_create(&DiskVolumes, &location, ID, &other).unwrap_err();
    assert!(error.to_string().contains("belongs to another data directory"), "{error}");
    assert_eq!(names(folder.path()), [""; 0]);
}

#[test]
fn existing_directory_is_used_only_with_own_identity() {
    let (_folder, location) = created_store_point();
    create(&DiskVolumes, &location, [10; 16]).unwrap();
    for other_location in [
        StorePointLocation { store_point: StorePointId(4), ..location.clone() },
        StorePointLocation { owner: Owner { server: ServerId(8), ..location.owner }, ..location.clone() },
        StorePointLocation { owner: Owner { cluster: ClusterId([8; 16]), ..location.owner }, ..location.clone() },
    ] {
        assert_eq!(create(&DiskVolumes, &other_location, ID), Err(CreationFailure::DirectoryExists));
        assert_eq!(report(&DiskVolumes, &other_location), Report::Offline(OfflineReason::ForeignIdentity));
    }

    let obstacles: [fn(&Path) -> io::Result<()>; 3] =
        [|path| fs::create_dir(path), |path| fs::write(path, "mine"), |path| symlink("/tmp", path)];
    for create_obstacle in obstacles {
        let (folder, location) = disk();
        create_obstacle(&folder.path().join(&location.directory)).unwrap();
        assert_eq!(create(&DiskVolumes, &location, ID), Err(CreationFailure::DirectoryExists));
        assert_eq!(names(folder.path()), [location.directory.as_str()]);
    }
}

#[test]
fn creation_failure_names_its_cause() {
    let (folder, location) = disk();
    let gone = StorePointLocation { path: folder.path().join("gone"), ..location.clone() };
    assert_eq!(create(&DiskVolumes, &gone, ID), Err(CreationFailure::PathMissing));
    symlink(folder.path(), folder.path().join("link")).unwrap();
    let link = StorePointLocation { path: folder.path().join("link"), ..location.clone() };
    assert_eq!(create(&DiskVolumes, &link, ID), Err(CreationFailure::PathMissing));
    for (kind, failure) in [
        (ErrorKind::PermissionDenied, CreationFailure::NotWritable),
        (ErrorKind::ReadOnlyFilesystem, CreationFailure::NotWritable),
        (ErrorKind::StorageFull, CreationFailure::NotWritable),
        (ErrorKind::Other, CreationFailure::IoFailing),
    ] {
        for at in [Operation::Name, Operation::Write, Operation::Sync] {
            let (_folder, location) = disk();
            let volumes = FaultyVolumes::failing(move |operation, _| (operation == at).then_some(kind));
            assert_eq!(create(&volumes, &location, ID), Err(failure), "{kind:?} at {at:?}");
        }
    }
}

#[test]
fn check_distinguishes_missing_and_failing_disks() {
    let (folder, location) = created_store_point();
    let with = |at: Operation, kind: ErrorKind| {
        report(
            &FaultyVolumes::failing(move |operation, name| (operation == at && name != IDENTITY_FILE).then_some(kind)),
            &location,
        )
    };
    let offline = Report::Offline;
    assert_eq!(with(Operation::Write, ErrorKind::ReadOnlyFilesystem), offline(OfflineReason::ReadOnly));
    assert_eq!(with(Operation::Write, ErrorKind::PermissionDenied), offline(OfflineReason::ReadOnly));
    assert_eq!(with(Operation::Remove, ErrorKind::ReadOnlyFilesystem), offline(OfflineReason::ReadOnly));
    assert_eq!(with(Operation::Write, ErrorKind::Other), offline(OfflineReason::IoFailing));
    assert_eq!(with(Operation::Open, ErrorKind::Other), offline(OfflineReason::IoFailing));
    assert_eq!(with(Operation::Space, ErrorKind::Other), offline(OfflineReason::IoFailing));
    assert_eq!(with(Operation::Write, ErrorKind::StorageFull), Report::Online, "a full disk still serves restores");
    let unreadable = FaultyVolumes::failing(|operation, _| (operation == Operation::Read).then_some(ErrorKind::Other));
    assert_eq!(report(&unreadable, &location), offline(OfflineReason::IoFailing));

    let directory = folder.path().join(&location.directory);
    let intact = fs::read_to_string(directory.join(IDENTITY_FILE)).unwrap();
    for damaged in [intact.replace("server = 7", "server = 8"), intact.replace("format", "fromat"), String::new()] {
        fs::write(directory.join(IDENTITY_FILE), damaged).unwrap();
        assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::ForeignIdentity));
        assert_eq!(names(&directory), [IDENTITY_FILE], "a directory without a valid identity is not written to");
    }
    fs::remove_file(directory.join(IDENTITY_FILE)).unwrap();
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::ForeignIdentity));
    fs::remove_dir(&directory).unwrap();
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::Missing));
    fs::remove_dir(folder.path()).unwrap();
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::Missing));
}

#[test]
fn link_or_file_in_place_of_the_directory_is_reported() {
    let (folder, location) = created_store_point();
    let root = folder.path().canonicalize().unwrap();
    let location = StorePointLocation { path: root.join("disk"), ..location };
    let offline = Report::Offline;
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::Missing));
    std::os::unix::fs::symlink(&root, &location.path).unwrap();
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::SymbolicLink), "the path is a link");
    fs::remove_file(&location.path).unwrap();
    std::os::unix::fs::symlink("/nowhere", &location.path).unwrap();
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::SymbolicLink));
    fs::remove_file(&location.path).unwrap();
    fs::write(&location.path, "").unwrap();
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::NotADirectory));
    fs::remove_file(&location.path).unwrap();
    fs::create_dir(&location.path).unwrap();
    std::os::unix::fs::symlink(root.join(&location.directory), location.path.join(&location.directory)).unwrap();
    assert_eq!(report(&DiskVolumes, &location), offline(OfflineReason::SymbolicLink), "the directory is a link");
}

#[test]
fn inspection_agrees_with_check_and_changes_nothing() {
    let (folder, location) = created_store_point();
    let verify_unchanged = |of: &StorePointLocation| {
        let changes = [Operation::Write, Operation::Remove, Operation::Name, Operation::Sync];
        let volumes = FaultyVolumes::failing(move |operation, _| {
            assert!(!changes.contains(&operation), "{operation:?}");
            None
        });
        of.verify(&volumes)
    };
    assert_eq!(verify_unchanged(&location), Ok(()));
    let directory = folder.path().join(&location.directory);
    let temporary = folder.path().join(format!(".{}.{}.making", location.directory, location.owner.cluster));
    fs::rename(&directory, &temporary).unwrap();
    assert_eq!(verify_unchanged(&location), Ok(()), "the next check renames it");
    assert!(temporary.is_dir() && !directory.exists());
    fs::create_dir(&directory).unwrap();
    assert_eq!(verify_unchanged(&location), Err(OfflineReason::ForeignIdentity), "an empty directory has no identity");
    fs::remove_dir(&directory).unwrap();
    fs::remove_dir_all(&temporary).unwrap();
    assert_eq!(verify_unchanged(&location), Err(OfflineReason::Missing));
}

#[test]
fn leftovers_of_a_check_are_removed_by_the_next() {
    let (folder, location) = created_store_point();
    for crash_point in CrashPoint::ALL {
        for at in 0..3 {
            let volumes = FaultyVolumes::crashing_at(at, crash_point);
            check(&volumes, &location);
            assert!(volumes.has_crashed());
            assert_eq!(report(&DiskVolumes, &location), Report::Online, "{crash_point:?} at {at}");
            assert_eq!(names(&folder.path().join(&location.directory)), [IDENTITY_FILE], "{crash_point:?} at {at}");
        }
    }
}

fn desired(location: &StorePointLocation, making: DirectoryStatus) -> projection::StorePoint {
    projection::StorePoint {
        name: Name::parse("name", "disk").unwrap(),
        path: AbsolutePath::parse("path", "/disk").unwrap(),
        directory: location.directory.clone(),
        flags: Flags::default(),
        quota: Quota::Unlimited,
        intent: Intent::Active,
        making,
        is_attached: false,
    }
}

/// State of a server with these store points.
fn projection_with(store_points: &[u64]) -> FleetProjection {
    let (_folder, location) = disk();
    let projection = Projection {
        server: location.owner.server,
        name: Name::parse("name", "store-7").unwrap(),
        addresses: Addresses {
            primary: Address::parse("address", "store-7.example:4288").unwrap(),
            secondary: None,
            ports: Ports { peer: 4283, transfer: 4286 },
        },
        destination: DestinationId(1),
        intent: server::Intent::Active,
        authority: BTreeMap::new(),
        peers: BTreeMap::new(),
        store_points: store_points.iter().map(|id| (StorePointId(*id), desired(&location, DirectoryStatus::Done))).collect(),
        tasks: Default::default(),
    };
    FleetProjection {
        projection: Some((Arc::new(projection), Cursor { epoch: Epoch(1), revision: Revision(9) })),
        is_confirmed: true,
        first_position: None,
    }
}

#[test]
fn created_store_points_are_remembered_while_known() {
    let folder = tempfile::tempdir().unwrap();
    let known = watch::Sender::new(FleetProjection::default());
    let created =
        CreatedStorePoints::new(Arc::new(DiskFiles), folder.path().join("made.toml"), StoreId([2; 16]), known.subscribe());
    let are_recorded = || [3, 4, 5].map(|id| created.was_created(StorePointId(id)).unwrap());
    for id in [3, 4] {
        created.record(StorePointId(id)).unwrap();
    }
    assert_eq!(are_recorded(), [true, true, false], "without a projection no entry is removed");
    known.send_replace(projection_with(&[4, 5]));
    assert_eq!(are_recorded(), [true, true, false]);
    created.record(StorePointId(5)).unwrap();
    assert_eq!(are_recorded(), [false, true, true]);
}

/// Runs each job immediately, unless the simulated disk hangs.
#[derive(Default)]
struct Threads {
    hanging: Mutex<Option<Vec<Job>>>,
    /// The job with this number, counted from 0, and all later ones hang.
    hangs_at: Option<usize>,
    jobs: AtomicUsize,
}

impl Threads {
    fn hanging_at(job: usize) -> Self {
        Self { hangs_at: Some(job), ..Self::default() }
    }

    fn hang(&self) {
        *self.hanging.lock().unwrap() = Some(Vec::new());
    }

    /// Ends the hang and runs the blocked jobs. Returns their number.
    fn recover(&self) -> usize {
        let blocked = self.hanging.lock().unwrap().take().unwrap();
        let count = blocked.len();
        blocked.into_iter().for_each(|job| job());
        count
    }
}

impl Blocking for Threads {
    fn spawn(&self, job: Job) {
        if self.hangs_at == Some(self.jobs.fetch_add(1, Ordering::SeqCst)) {
            self.hang();
        }
        match &mut *self.hanging.lock().unwrap() {
            Some(blocked) => blocked.push(job),
            None => job(),
        }
    }

    fn worker(&self, _name: &str) -> Arc<dyn Worker> {
        unreachable!("the store point monitor uses no worker")
    }
}

/// A running monitor of one store point with a test disk and paused time.
struct RunningMonitor {
    _folder: TempDir,
    _record_folder: TempDir,
    location: StorePointLocation,
    threads: Arc<Threads>,
    outbox: Arc<Outbox>,
    desired: watch::Sender<projection::StorePoint>,
    monitor: tokio::task::JoinHandle<!>,
}

impl RunningMonitor {
    fn start(making: DirectoryStatus, threads: Threads) -> Self {
        Self::start_on(DiskVolumes, making, threads)
    }

    fn start_on(volumes: impl Volumes, making: DirectoryStatus, threads: Threads) -> Self {
        let (folder, location) = if making == DirectoryStatus::Wanted { disk() } else { created_store_point() };
        let (record_folder, created) = new_record();
        let threads = Arc::new(threads);
        let outbox = Arc::new(Outbox::new(Arc::new(SystemEntropy::new())));
        let desired = watch::Sender::new(desired(&location, making));
        let parts: (Arc<dyn Volumes>, Arc<dyn Blocking>, Arc<dyn Entropy>) =
            (Arc::new(volumes), threads.clone(), Arc::new(SystemEntropy::new()));
        let monitor = StorePointMonitor::new(
            Arc::new(location.clone()),
            desired.subscribe(),
            parts,
            Arc::new(created),
            outbox.clone(),
            Arc::default(),
            Arc::default(),
        );
        Self {
            _folder: folder,
            _record_folder: record_folder,
            location,
            threads,
            outbox,
            desired,
            monitor: tokio::spawn(monitor.run()),
        }
    }

    /// Waits, then returns the last report.
    async fn report_after(&self, seconds: u64) -> Option<Report> {
        sleep(Duration::from_secs(seconds)).await;
        self.outbox.latest_report(self.location.store_point)
    }
}

impl Drop for RunningMonitor {
    fn drop(&mut self) {
        self.monitor.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn hanging_disk_fails_after_10s_and_blocks_one_thread() {
    let running = RunningMonitor::start(DirectoryStatus::Done, Threads::default());
    assert_eq!(running.report_after(1).await, Some(Report::Online));
    running.threads.hang();
    assert_eq!(running.report_after(10).await, Some(Report::Online), "the timeout has not expired");
    assert_eq!(running.report_after(5).await, Some(Report::Offline(OfflineReason::IoFailing)));
    assert_eq!(running.report_after(3_000).await, Some(Report::Offline(OfflineReason::IoFailing)));
    assert!(running.threads.recover() <= 2, "one check and one measurement");
    assert_eq!(running.report_after(1).await, Some(Report::Online));
}

#[tokio::test(start_paused = true)]
async fn hanging_creation_has_failed_for_good() {
    let running = RunningMonitor::start(DirectoryStatus::Wanted, Threads::hanging_at(1));
    let failed = Some(Report::Failed(CreationFailure::IoFailing));
    assert_eq!(running.report_after(11).await, failed);
    running.threads.recover();
    running.desired.send_modify(|desired| desired.making = DirectoryStatus::Failed);
    assert_eq!(running.report_after(100).await, failed);
}

/// A job's disk is known only when it finally runs. The server's own disk is read and written; the store point's disk is used in
/// between.
#[tokio::test(start_paused = true)]
async fn only_the_store_points_disk_can_fail_its_creation() {
    let mut own_disk_is_slow = Vec::new();
    for job in 0..4 {
        let uses = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&uses);
        let volumes = FaultyVolumes::failing(move |_, _| {
            counted.fetch_add(1, Ordering::SeqCst);
            None
        });
        let running = RunningMonitor::start_on(volumes, DirectoryStatus::Wanted, Threads::hanging_at(job));
        let report = running.report_after(3_600).await;
        let uses_before = uses.load(Ordering::SeqCst);
        running.threads.recover();
        let is_own = uses.load(Ordering::SeqCst) == uses_before;
        own_disk_is_slow.push(is_own);
        if is_own {
            assert_eq!(report, None, "job {job}: no result for the store point's disk");
            assert_eq!(running.report_after(1).await, Some(Report::Online), "job {job}");
        } else {
            assert_eq!(report, Some(Report::Failed(CreationFailure::IoFailing)), "job {job}");
            assert_eq!(running.report_after(100).await, report, "job {job}: the failure is final");
        }
    }
    assert_eq!(own_disk_is_slow, [true, false, true, false]);
}

#[tokio::test(start_paused = true)]
async fn store_point_that_failed_creation_is_not_checked() {
    let running = RunningMonitor::start(DirectoryStatus::Failed, Threads::default());
    assert_eq!(running.report_after(100).await, None);
    assert_eq!(running.threads.jobs.load(Ordering::SeqCst), 0);
}

#[tokio::test(start_paused = true)]
async fn change_of_a_store_point_triggers_a_check() {
    let running = RunningMonitor::start(DirectoryStatus::Done, Threads::default());
    assert_eq!(running.report_after(1).await, Some(Report::Online));
    fs::remove_dir_all(running.location.path.join(&running.location.directory)).unwrap();
    running.desired.send_modify(|desired| desired.quota = Quota::Bytes(1));
    assert_eq!(running.report_after(1).await, Some(Report::Offline(OfflineReason::Missing)));
}
