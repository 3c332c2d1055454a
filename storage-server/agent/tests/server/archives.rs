//! The tasks of the projection, the accounting, the scrub and the repair.

use std::{convert::identity, fs, time::Duration};

use bursar_domain::{
    ArchiveId, Cursor, Epoch, Hash, Level, MoveId, RepositoryName, Timestamp,
    archive::{Action, CleanupTask, DAY_MS, Damage, Location, MoveTask, Report, Size, Status},
    archive_move::{Failure, Progress, Route},
    repository::Terms,
    store_point::Quota,
};
use bursar_net::RefusalCode;
use bursar_protocol::{Access, ArchiveFate, ArchiveRefusalCode, ByteRange, FeedItem, Leftover, ListedArchive, ObjectInfo};
use tokio::time::{Instant, sleep, timeout};

use crate::support::*;

const CONTENTS: &[u8] = b"a block of a backup";
const SIZE: Size = Size { bytes: CONTENTS.len() as u64, objects: 1 };
const MOVE: MoveId = MoveId(1);

fn object() -> ObjectInfo {
    ObjectInfo::of("block-1".parse().unwrap(), CONTENTS)
}

/// Creates an archive with one object.
async fn fill(server: &mut ArchiveServer, number: u8) -> Location {
    let home = server.create(number).await;
    server.client(4286, home, Access::Backup).await.put(&object(), CONTENTS).await.unwrap();
    let stored_at = Instant::now();
    server.expect(Report::Size { copy: home.copy, size: SIZE }).await;
    assert!(stored_at.elapsed() <= Duration::from_secs(2));
    home
}

async fn read(server: &ArchiveServer, port: u16, home: Location) -> Vec<u8> {
    let mut contents = Vec::new();
    server.client(port, home, Access::Restore).await.get(&object().name, ByteRange::ALL, &mut contents).await.unwrap();
    contents
}

fn damage_object(server: &ArchiveServer, home: Location) {
    damage_file(server, home, "block-1");
}

fn damage_file(server: &ArchiveServer, home: Location, object: &str) {
    let path = server.path(home).join(format!("object.{object}"));
    let mut bytes = fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(path, bytes).unwrap();
}

fn route(from: Location, to: Location) -> Route {
    Route { from, to, bytes: SIZE.bytes, rate_bytes_per_second: None, reserve_percent: 0 }
}

async fn publish_move(server: &mut ArchiveServer, route: Route, verified: Option<Hash>) {
    server.publish(|tasks| tasks.moves = [(MOVE, MoveTask { route, verified })].into()).await;
}

fn move_result(report: &Report) -> Option<Progress> {
    let Report::Move { progress, .. } = *report else { return None };
    (!matches!(progress, Progress::Copied { .. })).then_some(progress)
}

fn found_damage(report: &Report) -> Option<Damage> {
    if let Report::Integrity { damage, .. } = report { damage.clone() } else { None }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_reported_without_a_ticket_key() {
    let mut server = ArchiveServer::start(identity).await;
    server.publish(|tasks| tasks.ticket_key = None).await;
    assert!(timeout(Duration::from_secs(60), server.until(|_| Some(()))).await.is_err(), "{:?}", server.seen);
    assert!(!server.machine.root().join("scrub.toml").exists());
}

#[tokio::test(start_paused = true)]
async fn device_port_is_reported_first_and_needs_no_authority() {
    let mut server =
        ArchiveServer::start(|settings| settings.replace("[listen]\n", "[listen]\ndevices = \"0.0.0.0:4287\"\n")).await;
    let home = fill(&mut server, 1).await;
    assert_eq!(server.seen[0], Report::DeviceAddress(Some("store-7.example:4287".into())));
    server.restart().await;
    server.until(|report| matches!(report, Report::Space { store_point: FIRST, .. }).then_some(())).await;
    server.node.refuse(RefusalCode::Unavailable);
    assert_eq!(read(&server, 4287, home).await, CONTENTS);
}

#[tokio::test(start_paused = true)]
async fn result_is_repeated_while_its_task_remains() {
    let (mut server, home) = (ArchiveServer::start(identity).await, location(FIRST, 1, 1));
    server.request(Action::Create, home).await;
    server.expect(Report::Created { copy: home.copy }).await;
    server.expect(Report::Created { copy: home.copy }).await;
    assert!(server.path(home).is_dir());
}

#[tokio::test(start_paused = true)]
async fn ticket_from_before_the_first_projection_allows_no_write() {
    let mut server = ArchiveServer::join_at(50, identity).await;
    let home = server.create(1).await;
    let put = async |server: &ArchiveServer, fence| {
        let mut client = server.client_with_fence(4286, home, Access::Backup, fence).await;
        client.put(&object(), CONTENTS).await.map_err(|error| error.code())
    };
    assert_eq!(put(&server, 50).await, Err(Some(ArchiveRefusalCode::ArchiveMoving)));
    server.restart().await;
    assert_eq!(put(&server, 50).await, Err(Some(ArchiveRefusalCode::ArchiveMoving)));
    assert_eq!(put(&server, 51).await, Ok(()));
    assert_eq!(read(&server, 4286, home).await, CONTENTS);
}

/// Moves a new archive to the second store point, up to the switch.
async fn switch(server: &mut ArchiveServer) -> Route {
    let route = route(fill(server, 1).await, location(SECOND, 1, 5));
    publish_move(server, route, None).await;
    let Progress::Verified { digest, size: SIZE } = server.until(move_result).await else { panic!("{:?}", server.seen) };
    publish_move(server, route, Some(digest)).await;
    assert_eq!(server.until(move_result).await, Progress::Confirmed { digest });
    route
}

/// Sets what the authority says about the archive, if it knows the leftover.
fn set_fate(server: &ArchiveServer, route: Route, archive: Option<ArchiveFate>) {
    *server.leftovers.lock().unwrap() =
        Vec::from_iter(archive.map(|archive| Leftover { id: MOVE, location: route.from, archive }));
}

async fn request_cleanup(server: &mut ArchiveServer, route: Route, archive: Option<ArchiveFate>) {
    set_fate(server, route, archive);
    let cleanup = CleanupTask { leftover: route.from, generation: route.to.copy.generation };
    server.publish(|tasks| tasks.cleanups = [(MOVE, cleanup)].into()).await;
}

#[tokio::test(start_paused = true)]
async fn move_is_verified_confirmed_and_cleaned() {
    let mut server = ArchiveServer::start(identity).await;
    let route = switch(&mut server).await;
    request_cleanup(&mut server, route, Some(ArchiveFate::Stored { home: route.to })).await;
    assert_eq!(server.until(move_result).await, Progress::Cleaned);
    assert!(!server.path(route.from).exists());
    assert_eq!(read(&server, 4286, route.to).await, CONTENTS);
}

#[tokio::test(start_paused = true)]
async fn damaged_home_is_repaired_before_the_cleanup() {
    let accidents: [fn(&ArchiveServer, Location); 3] = [
        damage_object,
        |server, home| fs::remove_file(server.path(home).join("object.block-1")).unwrap(),
        |server, home| fs::remove_dir_all(server.path(home)).unwrap(),
    ];
    for strike in accidents {
        let mut server = ArchiveServer::start(identity).await;
        let route = switch(&mut server).await;
        strike(&server, route.to);
        request_cleanup(&mut server, route, Some(ArchiveFate::Stored { home: route.to })).await;
        assert_eq!(server.until(move_result).await, Progress::Cleaned);
        assert!(server.seen.iter().any(|report| found_damage(report).is_some()), "{:?}", server.seen);
        assert_eq!(read(&server, 4286, route.to).await, CONTENTS);
    }
}

#[tokio::test(start_paused = true)]
async fn leftover_is_kept_without_a_verified_home() {
    let mut server = ArchiveServer::start(identity).await;
    server.projection.peers.insert(OTHER, other());
    let route = switch(&mut server).await;
    request_cleanup(&mut server, route, None).await;
    let [unreachable, never_written] = [Location { server: OTHER, ..route.to }, location(SECOND, 1, 9)];
    for archive in [None, Some(ArchiveFate::Lost)]
        .into_iter()
        .chain([unreachable, never_written].map(|home| Some(ArchiveFate::Stored { home })))
    {
        set_fate(&server, route, archive);
        assert!(timeout(Duration::from_secs(70), server.until(move_result)).await.is_err(), "{archive:?}");
        assert!(server.path(route.from).join("object.block-1").exists(), "{archive:?}");
    }
    set_fate(&server, route, Some(ArchiveFate::Deleted));
    assert_eq!(server.until(move_result).await, Progress::Cleaned);
}

#[tokio::test(start_paused = true)]
async fn move_of_another_epoch_is_ignored() {
    let mut server = ArchiveServer::start(identity).await;
    let mut route = route(fill(&mut server, 1).await, location(SECOND, 1, 5));
    route.to.copy.generation = Cursor { epoch: Epoch(0), ..route.to.copy.generation };
    publish_move(&mut server, route, None).await;
    assert!(timeout(Duration::from_secs(60), server.until(move_result)).await.is_err(), "{:?}", server.seen);
}

#[tokio::test(start_paused = true)]
async fn move_fails_after_15_minutes_without_its_source() {
    let mut server = ArchiveServer::start(identity).await;
    server.projection.peers.insert(OTHER, other());
    let started_at = Instant::now();
    publish_move(&mut server, route(Location { server: OTHER, ..location(SECOND, 1, 1) }, location(FIRST, 1, 5)), None).await;
    assert_eq!(server.until(move_result).await, Progress::Failed(Failure::SourceUnavailable));
    assert_eq!(started_at.elapsed().as_secs() / 60, 15);
    assert!(server.seen.contains(&Report::Move { id: MOVE, generation: at(5), progress: Progress::Copied { bytes: 0 } }));
}

#[tokio::test(start_paused = true)]
async fn distrusted_projection_causes_no_deletion() {
    let mut server = ArchiveServer::start(identity).await;
    let home = server.create(1).await;
    // The disk is unmounted until the server has saved the task and found the mismatch.
    let (disk, unmounted) = (server.machine.disk(), server.machine.root().with_file_name("unmounted"));
    fs::rename(&disk, &unmounted).unwrap();
    server.request(Action::Delete, home).await;
    server.feed.send(FeedItem::Head { cursor: at(101), digest: Some(Hash::ZERO) }).await;
    (server.feed, _) = server.node.follower().await;
    fs::rename(&unmounted, &disk).unwrap();
    let deleted = Report::Deleted { copy: home.copy };
    assert!(timeout(Duration::from_secs(10), server.expect(deleted.clone())).await.is_err());
    server.restart().await;
    assert!(timeout(Duration::from_secs(10), server.expect(deleted.clone())).await.is_err());
    assert!(server.path(home).exists());

    server.feed.send(head(101, &server.projection)).await;
    server.expect(deleted).await;
    assert!(!server.path(home).exists());
}

#[tokio::test(start_paused = true)]
async fn comparison_corrects_the_ledger() {
    let mut server = ArchiveServer::start(identity).await;
    let present = fill(&mut server, 9).await.copy;
    let [creating, deleting, missing] = [1, 2, 3].map(|number| location(FIRST, number, 1).copy);
    let listed = |copy, status, damage| ListedArchive { copy, status, size: Size::default(), damage, terms: None, link: None };
    *server.listed.lock().unwrap() = vec![
        listed(creating, Status::Creating, None),
        listed(deleting, Status::Deleting, None),
        listed(missing, Status::Active, None),
        listed(present, Status::Active, Some(Damage::Missing)),
    ];
    server.restart().await;
    server.seen.clear();
    let expected =
        [Report::Integrity { copy: missing, damage: Some(Damage::Missing) }, Report::Integrity { copy: present, damage: None }];
    let size = Report::Size { copy: present, size: SIZE };
    while !expected.iter().chain([&size]).all(|report| server.seen.contains(report)) {
        server.until(|_| Some(())).await;
    }
    assert_eq!(server.seen.iter().filter_map(found_damage).count(), 1, "{:?}", server.seen);
}

#[tokio::test(start_paused = true)]
async fn scrub_reports_damage_and_a_put_repairs_it() {
    let mut server = ArchiveServer::start(|settings| settings + "\n[scrub]\ninterval_seconds = 5\n").await;
    let home = fill(&mut server, 1).await;
    damage_object(&server, home);
    assert_eq!(server.until(found_damage).await, Damage::Objects { count: 1, first: "block-1".into() });
    server.client(4286, home, Access::Backup).await.put(&object(), CONTENTS).await.unwrap();
    server.expect(Report::Integrity { copy: home.copy, damage: None }).await;
}

#[tokio::test(start_paused = true)]
async fn scrub_continues_after_a_restart() {
    // An object counts as 4 KiB, so each archive takes 16 seconds.
    let mut server = ArchiveServer::start(|settings| settings + "\n[scrub]\nrate_bytes_per_second = 256\n").await;
    let homes = [fill(&mut server, 1).await, fill(&mut server, 2).await, fill(&mut server, 3).await];
    damage_object(&server, homes[1]);
    // Starts a new round.
    fs::remove_file(server.machine.root().join("scrub.toml")).unwrap();
    server.restart().await;
    server.until(found_damage).await;

    damage_object(&server, homes[0]);
    damage_object(&server, homes[2]);
    server.restart().await;
    let damaged = |report: &Report| match report {
        Report::Integrity { copy, damage: Some(_) } if *copy != homes[1].copy => Some(*copy),
        _ => None,
    };
    assert_eq!(server.until(damaged).await, homes[2].copy);
}

/// An archive with the objects `a`, `b` and `c`, at the latest level. An object counts as 4 KiB, so each takes 16 seconds.
async fn slowly_scrubbed() -> (ArchiveServer, Location) {
    let mut server = ArchiveServer::start(|settings| settings + "\n[scrub]\nrate_bytes_per_second = 256\n").await;
    *server.level.lock().unwrap() = Level::SEVENTH;
    let home = server.create(1).await;
    let mut client = server.client(4286, home, Access::Backup).await;
    for name in ["a", "b", "c"] {
        client.put(&ObjectInfo::of(name.parse().unwrap(), CONTENTS), CONTENTS).await.unwrap();
    }
    (server, home)
}

async fn start_new_round(server: &mut ArchiveServer) {
    fs::remove_file(server.machine.root().join("scrub.toml")).unwrap();
    server.restart().await;
}

fn damaged(count: u64, first: &str) -> Damage {
    Damage::Objects { count, first: first.into() }
}

#[tokio::test(start_paused = true)]
async fn scrub_continues_within_an_archive() {
    let (mut server, home) = slowly_scrubbed().await;
    damage_file(&server, home, "b");
    start_new_round(&mut server).await;
    assert_eq!(server.until(found_damage).await, damaged(1, "b"));

    damage_file(&server, home, "a");
    damage_file(&server, home, "c");
    server.restart().await;

    let further_damage = |report: &Report| found_damage(report).filter(|damage| *damage != damaged(1, "b"));
    assert_eq!(server.until(further_damage).await, damaged(2, "b"));
}

#[tokio::test(start_paused = true)]
async fn scrub_continues_after_an_unreadable_file() {
    let (mut server, home) = slowly_scrubbed().await;
    let unreadable = server.path(home).join("object.a");
    fs::remove_file(&unreadable).unwrap();
    std::os::unix::fs::symlink("nowhere", unreadable).unwrap();
    damage_file(&server, home, "c");
    start_new_round(&mut server).await;

    server.expect(Report::Integrity { copy: home.copy, damage: Some(damaged(2, "a")) }).await;
}

#[tokio::test(start_paused = true)]
async fn scrub_yields_to_clients_until_it_is_behind_its_schedule() {
    let (mut server, home) = slowly_scrubbed().await;
    damage_file(&server, home, "c");
    start_new_round(&mut server).await;
    let mut client = server.client(4286, home, Access::Restore).await;
    let clock = server.machine.clock.clone();
    let work = async {
        loop {
            client.get(&"a".parse().unwrap(), ByteRange::ALL, &mut Vec::new()).await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
    };
    let scrub = async {
        assert!(timeout(Duration::from_secs(300), server.until(found_damage)).await.is_err());
        clock.advance_ms(6 * DAY_MS);
        server.until(found_damage).await
    };
    tokio::select! {
        () = work => {}
        damage = scrub => assert_eq!(damage, damaged(1, "c")),
    }
}

#[tokio::test(start_paused = true)]
async fn scrub_is_overdue_until_a_round_is_complete() {
    let (mut server, home) = slowly_scrubbed().await;
    let contents = vec![0; 50_000];
    let large = ObjectInfo::of("large".parse().unwrap(), &contents);
    server.client(4286, home, Access::Backup).await.put(&large, &contents[..]).await.unwrap();
    start_new_round(&mut server).await;
    server.expect(Report::ScrubOverdue { store_point: SECOND, is_overdue: false }).await;
    sleep(Duration::from_secs(30)).await;

    server.machine.clock.advance_ms(15 * DAY_MS);

    server.expect(Report::ScrubOverdue { store_point: FIRST, is_overdue: true }).await;
    server.expect(Report::ScrubOverdue { store_point: FIRST, is_overdue: false }).await;
    assert!(server.seen.contains(&Report::Verified { copy: home.copy }));
    assert!(!server.seen.contains(&Report::ScrubOverdue { store_point: SECOND, is_overdue: true }));
}

/// The authority issues no such ticket. A deletion with one would bypass the trash.
#[tokio::test(start_paused = true)]
async fn ticket_cannot_change_a_repository() {
    let mut server = ArchiveServer::start(identity).await;
    let home = fill(&mut server, 1).await;
    let terms = Terms {
        repository: RepositoryName([1; 16]),
        home,
        issued: at(2),
        fence: at(2),
        accepts_backups: true,
        refuses_deletions: false,
        credentials: Vec::new(),
        quota: Quota::Unlimited,
        reserve_percent: 0,
        trash_horizon: Timestamp(0),
        last_deletion: Timestamp(0),
        accepted_until: Timestamp(0),
        rollback: None,
        earlier_locks: Vec::new(),
        acceptance: None,
        loss: None,
        correction: None,
        expiry: Default::default(),
        late_points: Vec::new(),
        lost: Vec::new(),
    };
    server.publish(|tasks| tasks.terms = [(ArchiveId(1), terms)].into()).await;
    server.until(|report| matches!(report, Report::TermsStored(_)).then_some(())).await;

    let deletion = server.client(4286, home, Access::Backup).await.delete(&object().name).await;
    let put = server.client(4286, home, Access::Backup).await.put(&object(), CONTENTS).await;
    assert_eq!([deletion, put].map(|result| result.unwrap_err().code()), [Some(ArchiveRefusalCode::AccessDenied); 2]);
    assert_eq!(read(&server, 4286, home).await, CONTENTS);
}
