//! The mirror of a restic repository.

mod authentication;
mod batches;
mod damaged_trash;
mod gaps;
mod journals;
mod large;
mod losses;
mod released;
mod reports;
mod restore_points;
mod two_formats;
mod work;

use std::os::unix::fs::MetadataExt;

use async_trait::async_trait;
use bursar_archives::Chunks;
use bursar_domain::{
    DestinationId, Hash, RepositoryName, Timestamp,
    repository::{Access, Credential, Terms},
};
use bursar_protocol::{
    ArchiveRefusal, ObjectKey,
    ObjectKind::{self, Data, Index, Locks, Snapshots},
    RepositoryOperation, RepositoryRequest, RepositorySecret,
};
use bytes::Bytes;
use ring::digest::{SHA256, digest};

use super::*;
use crate::{
    faults::{ENOSPC, Fault},
    support::signer,
};

const NAME: RepositoryName = RepositoryName([1; 16]);

struct Body(Option<Bytes>);

#[async_trait]
impl Chunks for Body {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        Ok(self.0.take())
    }
}

fn secret() -> RepositorySecret {
    RepositorySecret::issue(&signer(1), NAME, DestinationId(1), [7; 32])
}

fn terms(home: Location, access: Access) -> Terms {
    let (issued, never) = (generation(6), Timestamp(0));
    Terms {
        repository: NAME,
        home,
        issued,
        fence: ROUTE.to.copy.generation,
        accepts_backups: access.can_add(),
        refuses_deletions: false,
        credentials: vec![Credential {
            restriction: None,
            resumed: None,
            id: 1,
            access,
            secret: secret().hash(),
            issued,
            issued_at: never,
        }],
        quota: Quota::Unlimited,
        reserve_percent: 0,
        trash_horizon: never,
        last_deletion: never,
        accepted_until: never,
        rollback: None,
        earlier_locks: Vec::new(),
        acceptance: None,
        loss: None,
        correction: None,
        expiry: Default::default(),
        late_points: Vec::new(),
        lost: Vec::new(),
    }
}

async fn repositories() -> Sites {
    let sites = Sites::start(true).await;
    sites.source.terms.store(terms(HOME, Access::Backup)).await.unwrap();
    sites.mirror.terms.store(terms(MIRROR, Access::Restore)).await.unwrap();
    sites
}

/// Each request has its own time, because the names of the files contain it.
async fn execute(server: &Server, operation: RepositoryOperation, body: Option<Bytes>) -> Result<(), Code> {
    tokio::time::advance(Duration::from_secs(1)).await;
    let request = RepositoryRequest { repository: NAME, secret: secret(), operation };
    server.repositories.execute(&request, &mut Body(body)).await.map(drop).map_err(|refusal| refusal.code)
}

async fn put(server: &Server, kind: ObjectKind, name: &str, size: usize) -> ObjectKey {
    let (_, contents) = object(name, size);
    let key = ObjectKey { kind, id: Hash(digest(&SHA256, &contents).as_ref().try_into().unwrap()) };
    execute(server, RepositoryOperation::Put { key, size: Some(size as u64) }, Some(contents.into())).await.unwrap();
    key
}

async fn delete(server: &Server, key: ObjectKey) {
    execute(server, RepositoryOperation::Delete(key), None).await.unwrap();
}

async fn roll_back(home: &Server, to: Timestamp) {
    tokio::time::advance(Duration::from_secs(1)).await;
    home.disk.store.roll_back(&terms(HOME, Access::Backup), to, home.clock.now()).await.unwrap();
}

/// The kinds of the objects outside the trash.
fn visible(server: &Server) -> Vec<String> {
    let lasting = objects(server).into_iter().filter(|name| name.split('.').count() == 3);
    lasting.map(|name| name.split('.').next().unwrap().to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn packs_arrive_before_indexes_and_snapshots_and_no_locks() {
    let sites = repositories().await;
    for kind in [Snapshots, Locks, Index, Data] {
        put(&sites.source, kind, kind.name(), if kind == Locks { 10 } else { 20_000 }).await;
    }
    put(&sites.source, ObjectKind::Keys, "key", 10).await;
    sites.set_rate(10_000);
    let (mut pass, mut states) = (Box::pin(sites.send()), Vec::new());
    while timeout(Duration::from_millis(100), &mut pass).await.is_err() {
        states.push(visible(&sites.mirror).join(" "));
    }
    states.push(visible(&sites.mirror).join(" "));
    states.retain(|state| !state.is_empty());
    states.dedup();
    assert_eq!(states, ["keys", "data keys", "data index keys", "data index keys snapshots"]);
}

#[tokio::test(start_paused = true)]
async fn rollback_takes_objects_from_the_trash_of_the_mirror() {
    let sites = repositories().await;
    let pack = put(&sites.source, Data, "pack", 1_000).await;
    sites.sync().await;
    let (name, before) = (objects(&sites.mirror).remove(0), sites.source.clock.now());
    let inode = || fs::metadata(sites.mirror.disk.path(&path(&sites.mirror, &name))).unwrap().ino();
    let first_inode = inode();
    delete(&sites.source, pack).await;
    put(&sites.source, Index, "index", 10).await;
    sites.sync().await;
    assert_eq!((visible(&sites.mirror), objects(&sites.mirror).len()), (vec!["index".to_owned()], 2));

    sites.source.disk.store.roll_back(&terms(HOME, Access::Backup), before, sites.source.clock.now()).await.unwrap();
    sites.set_rate(1);
    let began = Instant::now();
    sites.sync().await;
    assert_eq!((visible(&sites.mirror), inode(), began.elapsed().as_secs()), (vec!["data".to_owned()], first_inode, 0));
}

#[tokio::test(start_paused = true)]
async fn rollback_brings_back_a_vanished_object_as_damage() {
    let sites = repositories().await;
    let pack = put(&sites.source, Data, "pack", 1_000).await;
    sites.sync().await;
    let (name, before) = (objects(&sites.source).remove(0), sites.source.clock.now());
    sites.source.disk.remove(&file(&name));
    delete(&sites.source, pack).await;

    sites.source.disk.store.roll_back(&terms(HOME, Access::Backup), before, sites.source.clock.now()).await.unwrap();

    assert_eq!(sites.source.damage().await, damaged(1, &name));
    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, &name, false));
    sites.sync().await;
    assert_eq!([visible(&sites.source), visible(&sites.mirror)], [["data"]; 2]);
}

#[tokio::test(start_paused = true)]
async fn deletions_wait_for_a_lock_on_the_mirror() {
    for is_stale in [false, true] {
        let sites = repositories().await;
        let pack = put(&sites.source, Data, "pack", 10).await;
        sites.sync().await;
        let lock = put(&sites.mirror, Locks, "lock", 10).await;
        delete(&sites.source, pack).await;
        put(&sites.source, Index, "index", 10).await;
        assert_eq!(sites.send().await.unwrap(), Comparison::DeletionsDeferred);
        assert_eq!(visible(&sites.mirror), ["data", "index", "locks"]);
        if is_stale {
            sites.mirror.clock.advance_ms(30 * 60 * 1_000);
        } else {
            delete(&sites.mirror, lock).await;
        }
        assert!(is_equal(sites.send().await.unwrap()));
        assert_eq!(visible(&sites.mirror)[0], "index");
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_lock_is_removed_once_it_is_stale() {
    let sites = repositories().await;
    put(&sites.source, Locks, "lock", 10).await;
    sites.source.disk.damage(&file(&objects(&sites.source)[0]), 60);
    assert!(sites.source.disk.store.scrub(HOME.copy, None).await.unwrap().is_some());
    sites.source.mirrors.repair(HOME.copy).await.unwrap();
    assert_eq!(visible(&sites.source), ["locks"]);

    sites.source.clock.advance_ms(30 * 60 * 1_000);
    sites.source.mirrors.repair(HOME.copy).await.unwrap();
    assert_eq!((objects(&sites.source).len(), sites.source.damage().await), (0, None));
}

#[tokio::test(start_paused = true)]
async fn deletion_that_has_left_the_trash_still_follows() {
    let sites = repositories().await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    sites.sync().await;
    delete(&sites.source, pack).await;
    let emptied = Terms { trash_horizon: sites.source.clock.now(), ..terms(HOME, Access::Backup) };
    assert_eq!(sites.source.disk.store.expire_trash(&emptied).await.unwrap(), 1);
    assert!(is_equal(sites.send().await.unwrap()));
    assert_eq!((visible(&sites.mirror).len(), objects(&sites.mirror).len()), (0, 1), "the mirror has its own delay");
}

#[tokio::test(start_paused = true)]
async fn deletions_wait_while_both_copies_lack_an_object() {
    let sites = repositories().await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    sites.sync().await;
    let repacked = put(&sites.source, Data, "repacked", 10).await;
    delete(&sites.source, pack).await;
    let name = objects(&sites.source).into_iter().find(|name| name.contains(&repacked.id.to_string())).unwrap();
    sites.source.disk.remove(&file(&name));
    for _ in 0..2 {
        assert_eq!(sites.send().await.unwrap(), Comparison::DeletionsDeferred);
    }
    assert_eq!(visible(&sites.mirror), ["data"]);
}

#[tokio::test(start_paused = true)]
async fn rebuilt_home_has_the_objects_and_the_trash() {
    let sites = repositories().await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    put(&sites.source, Snapshots, "snapshot", 10).await;
    delete(&sites.source, pack).await;
    sites.sync().await;
    let sites = Sites { source: sites.source.start_other(ROUTE.to).await, mirror: sites.mirror };
    sites.source.disk.store.create(ROUTE.to.copy).await.unwrap();
    sites.source.links.store(link(ROUTE.to, Role::Rebuilding, MIRROR, true)).await.unwrap();
    sites.mirror.links.store(link(MIRROR, Role::Mirror, ROUTE.to, true)).await.unwrap();
    sites.source.mirrors.take_back(ROUTE.to.copy).await.unwrap();
    assert_eq!((objects(&sites.source), objects(&sites.source).len()), (objects(&sites.mirror), 2));
}

/// The mirror still has a snapshot that a client has deleted at the source. Returns its pack.
async fn forget_a_mirrored_snapshot(sites: &Sites) -> ObjectKey {
    let pack = put(&sites.source, Data, "pack", 10).await;
    let snapshot = put(&sites.source, Snapshots, "snapshot", 10).await;
    sites.sync().await;
    delete(&sites.source, snapshot).await;
    pack
}

/// Returns the lock of the prune, and the pack of the snapshot that came back.
async fn merge_during_a_prune(sites: &Sites) -> (ObjectKey, ObjectKey) {
    let pack = forget_a_mirrored_snapshot(sites).await;
    let lock = put(&sites.source, Locks, "prune", 10).await;
    sites.source.mirrors.take_back(HOME.copy).await.unwrap();
    (lock, pack)
}

async fn assert_only_the_next_prune_deletes(home: &Server, lock: ObjectKey, pack: ObjectKey) {
    let refreshed = put(home, Locks, "refreshed", 10).await;
    delete(home, lock).await;
    assert_eq!(execute(home, RepositoryOperation::Delete(pack), None).await, Err(Code::AccessDenied));
    delete(home, refreshed).await;

    let next = put(home, Locks, "next", 10).await;
    delete(home, pack).await;
    delete(home, next).await;
    assert!(!visible(home).contains(&"locks".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn prune_from_before_a_merge_is_refused_after_a_restart() {
    let mut sites = repositories().await;
    let (lock, pack) = merge_during_a_prune(&sites).await;
    sites.source.restart();
    assert_only_the_next_prune_deletes(&sites.source, lock, pack).await;
}

#[tokio::test(start_paused = true)]
async fn prune_from_before_a_merge_is_refused_after_a_move() {
    let sites = repositories().await;
    let (lock, pack) = merge_during_a_prune(&sites).await;
    let home = sites.source.start_other(ROUTE.to).await;
    sites.source.copy_to(&home.disk.store, ROUTE, |_| {}).await.unwrap();
    home.terms.store(Terms { fence: generation(11), ..terms(ROUTE.to, Access::Backup) }).await.unwrap();
    assert_only_the_next_prune_deletes(&home, lock, pack).await;
}

#[tokio::test(start_paused = true)]
async fn prune_that_starts_during_a_merge_is_refused_after_a_restart() {
    let mut sites = repositories().await;
    let pack = forget_a_mirrored_snapshot(&sites).await;
    let mut merge = Box::pin(sites.source.mirrors.take_back(HOME.copy));
    while visible(&sites.source) == ["data"] {
        tokio::select! {
            biased;
            () = tokio::task::yield_now() => {}
            ended = &mut merge => panic!("the merge has ended too early: {ended:?}"),
        }
    }
    let lock = put(&sites.source, Locks, "prune", 10).await;
    merge.await.unwrap();
    sites.source.restart();
    assert_only_the_next_prune_deletes(&sites.source, lock, pack).await;
}

#[tokio::test(start_paused = true)]
async fn repair_restores_the_merge_marker_of_a_locked_repository() {
    let mut sites = repositories().await;
    let (lock, pack) = merge_during_a_prune(&sites).await;
    sites.source.disk.remove(&file(&format!("locks.{}.1", Hash::ZERO)));
    sites.source.restart();
    sites.source.mirrors.repair(HOME.copy).await.unwrap();
    assert_eq!(sites.source.damage().await, None);
    assert_only_the_next_prune_deletes(&sites.source, lock, pack).await;
}

#[tokio::test(start_paused = true)]
async fn merge_marker_that_cannot_be_written_stops_no_repair() {
    let sites = repositories().await;
    merge_during_a_prune(&sites).await;
    journals::convert(&sites.source).await;
    journals::mirror(&sites).await;
    sites.source.copy().await.unwrap();
    let marker = format!("locks.{}.1", Hash::ZERO);
    sites.source.disk.remove(&file(&marker));
    sites.source.disk.remove(&file(&objects(&sites.source)[0]));
    sites.source.damage().await;

    sites.source.mirrors.repair(HOME.copy).await.unwrap();

    assert_eq!(sites.source.damage().await, damaged(1, &marker));
}

#[tokio::test(start_paused = true)]
async fn listing_of_locks_omits_the_merge_marker() {
    /// An ID and a size.
    const ENTRY_BYTES: u64 = 32 + 8;
    let sites = repositories().await;
    merge_during_a_prune(&sites).await;
    let request = RepositoryRequest { repository: NAME, secret: secret(), operation: RepositoryOperation::List(Locks) };
    let listing = sites.source.repositories.execute(&request, &mut Body(None)).await.unwrap();
    let stored = visible(&sites.source).iter().filter(|kind| *kind == "locks").count();
    assert_eq!((stored, listing.length), (2, ENTRY_BYTES));
}

#[tokio::test(start_paused = true)]
async fn trash_expires_although_both_disks_are_full() {
    let mut source = repositories().await.source;
    delete(&source, put(&source, Data, "pack", 10).await).await;
    source.disk.set_faults_of_both(Fault::WritesFail(ENOSPC));

    let emptied = Terms { trash_horizon: source.clock.now(), ..terms(HOME, Access::Backup) };
    assert_eq!(source.disk.store.expire_trash(&emptied).await.unwrap(), 1);

    source.disk.set_faults_of_both(Fault::None);
    put(&source, Index, "index", 10).await;
    source.restart();
    assert_eq!(source.damage().await, None);
    assert_eq!(objects(&source).len(), 1);
}
