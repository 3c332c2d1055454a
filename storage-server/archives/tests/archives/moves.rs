//! Copies, seals and fences.

use std::{
    fs,
    sync::{Arc, Mutex},
    time::Duration,
};

use bursar_archives::{ArchiveStore, Copied, CopyError, OnDamage, Source, copy, copy_with};
use bursar_domain::{
    ServerId,
    archive::{Damage, Size},
    archive_move::{Failure, Progress, Route, digest_with_damage},
    store_point::Quota,
};
use bursar_net::{Blocking, Job, Worker};
use bursar_protocol::{Access, ArchiveRefusalCode as Code, ByteRange, Ticket};
use bursar_testing::TaskBlocking;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use crate::faults::{ENOSPC, EROFS, Fault};
use crate::support::{Disk, HOME, MIB, MOVE, ROUTE, Server, code, damaged, file, generation, location, object};

const SLOW: Route = Route { rate_bytes_per_second: Some(100_000), ..ROUTE };

fn failure(result: Result<Copied, CopyError>) -> (Failure, bool) {
    let error = result.unwrap_err();
    (error.failure, error.is_retryable)
}

fn part(name: &str) -> String {
    format!("{}.incoming/part.{name}", ROUTE.to.copy)
}

/// Both servers agree on the digest, and their files are the same.
async fn assert_moved(server: &Server, copied: Copied, names: &[&str]) {
    assert_eq!(server.disk.store.confirm(&ROUTE).await.unwrap(), Progress::Confirmed { digest: copied.digest });
    let new = ROUTE.to.copy.to_string();
    assert_eq!(server.target.names(""), [new.as_str()]);
    let objects = names.iter().map(|name| format!("object.{name}"));
    assert_eq!(server.target.names(&new), ["inventory".to_owned()].into_iter().chain(objects).collect::<Vec<_>>());
    for name in names {
        let moved = fs::read(server.target.path(&format!("{new}/object.{name}"))).unwrap();
        assert!(moved == fs::read(server.disk.path(&file(name))).unwrap(), "{name} differs");
    }
    assert_eq!(server.target.reopen().inventory().await.unwrap(), [(ROUTE.to.copy, copied.size)].into());
}

/// Drops a slow copy when it has this many bytes.
async fn interrupt(server: &Server, target: &ArchiveStore, bytes: u64) {
    let (progress, mut seen) = watch::channel(0);
    tokio::select! {
        copied = server.copy_to(target, SLOW, |bytes| _ = progress.send(bytes)) => panic!("the copy has ended: {copied:?}"),
        _ = seen.wait_for(|copied| *copied >= bytes) => {}
    }
}

#[tokio::test(start_paused = true)]
async fn local_and_remote_copies_equal_their_source() {
    for is_local in [false, true] {
        let server = Server::start().await;
        let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
        for (name, size) in names.into_iter().zip([0, 2 * MIB + 3].into_iter().chain(1..)) {
            server.put(name, size).await.unwrap();
        }
        let local = copy(MOVE, ROUTE, Source::Local(server.disk.store.clone()), &server.target.store, Quota::Unlimited, |_| {});
        let copied = if is_local { local.await } else { server.copy().await }.unwrap();
        assert_eq!(copied.size, Size { bytes: 2 * MIB as u64 + 39, objects: 10 });
        assert_eq!(server.target.store.used_bytes(), copied.size.bytes);
        assert_moved(&server, copied, &names).await;
    }
}

#[tokio::test(start_paused = true)]
async fn writes_during_a_copy_are_not_lost() {
    let server = Server::start().await;
    for (name, size) in [("a", 10), ("b", 10), ("large", 200_000), ("y", 10), ("z", 10)] {
        server.put(name, size).await.unwrap();
    }
    let (progress, mut seen) = watch::channel(0);
    let writes = async {
        seen.wait_for(|copied| *copied >= 50_000).await.unwrap();
        // Two objects are copied already, and two are only listed.
        for name in ["a", "b", "y", "z"] {
            server.delete(name).await.unwrap();
        }
        for name in ["b", "new", "z"] {
            server.put(name, 20).await.unwrap();
        }
    };
    let (copied, ()) = tokio::join!(server.copy_to(&server.target.store, SLOW, |bytes| _ = progress.send(bytes)), writes);
    assert_moved(&server, copied.unwrap(), &["b", "large", "new", "z"]).await;
}

#[tokio::test(start_paused = true)]
async fn source_is_sealed_only_when_little_remains() {
    let server = Server::start().await;
    server.put("a", 200_000).await.unwrap();
    let (progress, mut seen) = watch::channel(0);
    // Each of the large objects takes ten seconds, and arrives while the one before it is copied.
    let writes = async {
        for (copied_before, name) in [(0, "b"), (200_000, "c"), (1_200_000, "d")] {
            seen.wait_for(|copied| *copied >= copied_before + 50_000).await.unwrap();
            server.put(name, 1_000_000).await.unwrap();
        }
    };
    let (copied, ()) = tokio::join!(server.copy_to(&server.target.store, SLOW, |bytes| _ = progress.send(bytes)), writes);
    assert_moved(&server, copied.unwrap(), &["a", "b", "c", "d"]).await;
}

/// During each pass of a copy, the device stores an object that takes so many seconds to copy.
async fn copy_beside_a_busy_device(seconds: u64) -> Result<Copied, CopyError> {
    const RATE: u64 = 20_000;
    let server = Server::start().await;
    let bytes = seconds * RATE;
    server.put("0", bytes as usize).await.unwrap();
    let (progress, mut seen) = watch::channel(0);
    let writes = async {
        for pass in 0.. {
            seen.wait_for(|copied| *copied > pass * bytes).await.unwrap();
            if server.put(&(pass + 1).to_string(), bytes as usize).await.is_err() {
                return std::future::pending().await;
            }
        }
    };
    let route = Route { rate_bytes_per_second: Some(RATE), ..ROUTE };
    tokio::select! {
        copied = server.copy_to(&server.target.store, route, |bytes| _ = progress.send(bytes)) => copied,
        () = writes => unreachable!("the device never stops"),
    }
}

#[tokio::test(start_paused = true)]
async fn copy_ends_although_the_device_never_stops() {
    assert_eq!(copy_beside_a_busy_device(20).await.unwrap().size.objects, 6);
    assert_eq!(failure(copy_beside_a_busy_device(70).await), (Failure::SourceBusy, false));
}

#[tokio::test(start_paused = true)]
async fn put_that_began_before_the_seal_is_refused() {
    let server = Server::start().await;
    let pending = server.begin_put("late", 10).await;
    let copied = server.copy().await.unwrap();
    assert_eq!(code(pending.finish().await), Code::ArchiveMoving);
    assert_moved(&server, copied, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn seal_survives_a_restart_and_yields_to_a_higher_fence() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    assert_eq!(server.disk.store.confirm(&ROUTE).await.unwrap(), Progress::Failed(Failure::DigestMismatch));
    let copied = server.copy().await.unwrap();
    server.configure(|hosted| hosted.store = server.disk.reopen());
    assert_eq!(code(server.put("b", 10).await), Code::ArchiveMoving);
    assert_eq!(code(server.delete("a").await), Code::ArchiveMoving);
    server.get("a", ByteRange::ALL).await.unwrap();

    let mut after_cancel = server.client_with(Ticket { fence: generation(11), ..server.ticket(Access::Backup) }).await;
    let (info, contents) = object("b", 10);
    after_cancel.put(&info, &contents[..]).await.unwrap();
    assert_eq!(code(server.put("c", 10).await), Code::ArchiveMoving);

    let next = Route { to: location(2, 11), ..ROUTE };
    let again = server.copy_to(&server.target.store, next, |_| {}).await.unwrap();
    assert_ne!(again.digest, copied.digest);
    assert_eq!(code(after_cancel.delete(&info.name).await), Code::ArchiveMoving);
    assert_eq!(server.disk.reopen().confirm(&ROUTE).await.unwrap(), Progress::Failed(Failure::DigestMismatch));
}

#[tokio::test(start_paused = true)]
async fn source_that_cannot_write_is_sealed_and_copied() {
    for error in [ENOSPC, EROFS] {
        let mut server = Server::start().await;
        server.put("a", 10).await.unwrap();
        server.disk.faults.set(Fault::WritesFail(error));
        let copied = server.copy().await.unwrap();
        server.restart();
        assert_moved(&server, copied, &["a"]).await;
        server.disk.faults.set(Fault::None);
        server.restart();
        assert_eq!(code(server.put("b", 10).await), Code::ArchiveMoving);
    }
}

#[tokio::test(start_paused = true)]
async fn leftover_stays_sealed_if_its_deletion_fails() {
    let mut server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.disk.faults.set(Fault::WritesFail(EROFS));
    server.copy().await.unwrap();
    server.disk.store.delete(HOME.copy).await.unwrap_err();

    server.disk.faults.set(Fault::None);
    server.restart();
    assert_eq!(code(server.put("b", 10).await), Code::ArchiveMoving);

    server.disk.store.delete(HOME.copy).await.unwrap();
    assert_eq!(fs::read_dir(server.disk.mirrors.path()).unwrap().count(), 0);
}

#[tokio::test(start_paused = true)]
async fn each_object_is_synced_where_the_file_system_cannot_be() {
    let server = Server::start().await;
    for number in 0..20 {
        server.put(&number.to_string(), 10).await.unwrap();
    }
    server.target.faults.set(Fault::NoFileSystemSync);
    server.copy().await.unwrap();
    assert_eq!(server.target.faults.synced_files().iter().filter(|name| name.starts_with("part.")).count(), 20);
}

#[tokio::test(start_paused = true)]
async fn move_does_not_drop_a_vanished_object() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.disk.remove(&file("a"));
    assert_eq!(failure(server.copy().await), (Failure::SourceDamaged, false));
}

#[tokio::test(start_paused = true)]
async fn copy_resumes_within_an_object_at_its_rate() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.put("large", 1_000_000).await.unwrap();
    interrupt(&server, &server.target.store, 650_000).await;
    let (target, began) = (server.target.reopen(), Instant::now());
    assert!(target.inventory().await.unwrap().is_empty() && target.used_bytes() >= 650_000);
    let copied = server.copy_to(&target, SLOW, |_| {}).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 3);
    assert_moved(&server, copied, &["a", "large"]).await;
}

#[tokio::test(start_paused = true)]
async fn damaged_part_is_copied_again() {
    for offset in [20, 1_000] {
        let server = Server::start().await;
        server.put("large", 200_000).await.unwrap();
        interrupt(&server, &server.target.store, 50_000).await;
        server.target.damage(&part("large"), offset);
        assert_moved(&server, server.copy().await.unwrap(), &["large"]).await;
    }
}

/// Holds back the jobs that arrive while it has a list.
#[derive(Default)]
struct Gate(Mutex<Option<Vec<Job>>>);

impl Blocking for Gate {
    fn spawn(&self, job: Job) {
        match &mut *self.0.lock().unwrap() {
            Some(held) => held.push(job),
            None => TaskBlocking.spawn(job),
        }
    }

    fn worker(&self, name: &str) -> Arc<dyn Worker> {
        TaskBlocking.worker(name)
    }
}

#[tokio::test(start_paused = true)]
async fn delete_waits_for_the_job_of_a_dropped_copy() {
    let (server, gate) = (Server::start().await, Arc::new(Gate::default()));
    let target = Disk::new(gate.clone());
    server.put("a", 10).await.unwrap();
    *gate.0.lock().unwrap() = Some(Vec::new());
    assert!(timeout(Duration::from_secs(1), server.copy_to(&target.store, ROUTE, |_| {})).await.is_err());
    let held = gate.0.lock().unwrap().take().unwrap();
    assert!(timeout(Duration::from_secs(1), target.store.delete(ROUTE.to.copy)).await.is_err());
    held.into_iter().for_each(|job| job());
    assert_eq!(target.names("").len(), 1);
    target.store.delete(ROUTE.to.copy).await.unwrap();
    assert!(target.names("").is_empty());
}

#[tokio::test(start_paused = true)]
async fn running_copy_does_not_recreate_a_deleted_one() {
    let server = Server::start().await;
    server.put("large", 200_000).await.unwrap();
    let (progress, mut seen) = watch::channel(0);
    let delete = async {
        seen.wait_for(|copied| *copied > 0).await.unwrap();
        server.target.store.delete(ROUTE.to.copy).await.unwrap();
    };
    let (copied, ()) = tokio::join!(server.copy_to(&server.target.store, SLOW, |bytes| _ = progress.send(bytes)), delete);
    assert_eq!(failure(copied), (Failure::TargetUnavailable, false));
    assert_eq!((server.target.names("").len(), server.target.store.used_bytes()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn damaged_source_fails_the_move_and_is_not_sealed() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.disk.damage(&file("a"), 60);
    assert_eq!(failure(server.copy().await), (Failure::SourceDamaged, false));
    assert_eq!(server.disk.store.damage(HOME.copy).await.unwrap(), Some(Damage::Objects { count: 1, first: "a".into() }));
    server.put("a", 10).await.unwrap();
    assert_moved(&server, server.copy().await.unwrap(), &["a"]).await;
}

#[tokio::test(start_paused = true)]
async fn damaged_header_only_delays_the_move() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.disk.damage(&file("a"), 20);
    assert!(server.copy().await.unwrap_err().is_retryable);
    assert_moved(&server, server.copy().await.unwrap(), &["a"]).await;
}

async fn carry(server: &Server) -> Copied {
    *server.projection.route.lock().unwrap() = Some(ROUTE);
    let source = server.source_for(ROUTE.to.server);
    copy_with(OnDamage::Carry, MOVE, ROUTE, source, &server.target.store, Quota::Unlimited, |_| {}).await.unwrap()
}

async fn confirmed_digest(server: &Server) -> bursar_domain::Hash {
    match server.disk.store.confirm_with(OnDamage::Carry, &ROUTE).await.unwrap() {
        Progress::Confirmed { digest } => digest,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn intact_objects_move_and_the_others_stay_damaged() {
    for vanishes in [false, true] {
        let server = Server::start().await;
        for name in ["a", "b", "c", "d", "e"] {
            server.put(name, 10).await.unwrap();
        }
        server.disk.damage(&file("b"), 60);
        server.disk.damage(&file("c"), 60);
        if vanishes {
            server.disk.remove(&file("d"))
        } else {
            server.disk.damage(&file("d"), 60)
        }
        let copied = carry(&server).await;
        assert_eq!(
            copied,
            Copied { digest: digest_with_damage(confirmed_digest(&server).await), size: Size { bytes: 50, objects: 5 } }
        );
        assert_eq!(server.target.names(&ROUTE.to.copy.to_string()), ["inventory", "object.a", "object.e"]);
        assert_eq!(server.target.store.known_damage().remove(&ROUTE.to.copy), damaged(3, "b"));
        assert_eq!(carry(&server).await, copied, "a repetition reports the same");
    }
}

#[tokio::test(start_paused = true)]
async fn file_with_other_contents_is_not_left_behind() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    let path = server.disk.path(&file("a"));
    let former = fs::read(&path).unwrap();
    server.delete("a").await.unwrap();
    server.put("a", 20).await.unwrap();
    fs::write(&path, former).unwrap();
    *server.projection.route.lock().unwrap() = Some(ROUTE);
    let source = server.source_for(ROUTE.to.server);
    let copied = copy_with(OnDamage::Carry, MOVE, ROUTE, source, &server.target.store, Quota::Unlimited, |_| {}).await;
    let CopyError { failure, is_retryable, detail } = copied.unwrap_err();
    assert_eq!((failure, is_retryable), (Failure::SourceDamaged, false), "{detail}");
}

#[tokio::test(start_paused = true)]
async fn object_that_is_lost_after_it_was_copied_is_kept() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.copy().await.unwrap();
    let copy = ROUTE.to.copy;
    fs::rename(server.target.path(&copy.to_string()), server.target.path(&format!("{copy}.incoming"))).unwrap();
    server.disk.remove(&file("a"));
    assert_eq!(carry(&server).await.digest, confirmed_digest(&server).await);
    assert_eq!(server.target.store.scrub(copy, None).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn damage_that_the_confirmation_finds_is_recorded() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    server.copy().await.unwrap();
    [20, 60].into_iter().for_each(|offset| server.disk.damage(&file("a"), offset));
    assert_eq!(server.disk.store.confirm(&ROUTE).await.unwrap(), Progress::Failed(Failure::SourceDamaged));
    assert_eq!(server.disk.store.damage(HOME.copy).await.unwrap(), Some(Damage::Objects { count: 1, first: "a".into() }));
}

#[tokio::test(start_paused = true)]
async fn complete_copy_is_never_synchronised_again() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    let copied = server.copy().await.unwrap();
    server.disk.store.delete(HOME.copy).await.unwrap();
    assert_eq!(server.copy_to(&server.target.reopen(), ROUTE, |_| {}).await.unwrap(), copied);
    assert_eq!(server.disk.store.confirm(&ROUTE).await.unwrap(), Progress::Failed(Failure::SourceDamaged));
}

#[tokio::test(start_paused = true)]
async fn full_target_fails_before_the_transfer() {
    let server = Server::start().await;
    server.put("a", 1_000).await.unwrap();
    let target = &server.target.store;
    let over_quota = copy(MOVE, ROUTE, Source::Local(server.disk.store.clone()), target, Quota::Bytes(999), |_| {}).await;
    assert_eq!(failure(over_quota), (Failure::TargetFull, false));
    assert_eq!(
        failure(server.copy_to(target, Route { reserve_percent: 100, ..ROUTE }, |_| {}).await),
        (Failure::TargetFull, false)
    );
    assert_eq!(target.used_bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn source_serves_only_the_target_of_an_active_move() {
    let server = Server::start().await;
    for (known, caller) in [(None, 2), (Some(ROUTE), 3), (Some(Route { to: location(2, 11), ..ROUTE }), 2)] {
        *server.projection.route.lock().unwrap() = known;
        let copied = copy(MOVE, ROUTE, server.source_for(ServerId(caller)), &server.target.store, Quota::Unlimited, |_| {}).await;
        assert_eq!(failure(copied), (Failure::SourceUnavailable, true));
    }
    server.put("a", 10).await.expect("the copy is not sealed");
}
