//! Large repositories keep their files in shards, and a small change costs no more in a larger one.

use std::path::PathBuf;

use async_trait::async_trait;
use bursar_archives::{Batching, Pair, Scrub, ScrubHost, ScrubPosition, Source, export, read_back};
use bursar_domain::archive::Damage;
use bursar_net::{DiskVolumes, Volumes};
use bursar_testing::{TestClock, scaled};
use tempfile::TempDir;

use super::{journals::*, *};
use crate::faults::{Fault, Work};

/// A repository with more objects is large.
const LISTED_OBJECTS: usize = 10;
/// ext4 allows 65,000 names for a file.
const LINKS_MAX: u64 = 60_000;

fn lower_threshold(server: &mut Server) {
    server.disk.batching = Batching { listed_objects: LISTED_OBJECTS, ..Batching::default() };
    server.restart();
}

/// A mirrored repository with a configuration, one snapshot, and so many further packs.
async fn with_packs(count: u64) -> Sites {
    let mut sites = with_journals().await;
    let configuration = RepositoryOperation::Put { key: ObjectKey::CONFIG, size: None };
    execute(&sites.source, configuration, Some(Bytes::from_static(b"config"))).await.unwrap();
    let directory = sites.source.disk.path(&HOME.copy.to_string());
    let contents = fs::read(sites.source.disk.path(&file(&objects(&sites.source)[0]))).unwrap();
    // The server takes them for packs whose records a crash has lost.
    let mut original = PathBuf::new();
    for number in 0..count {
        let id = Hash::of(&number.to_be_bytes());
        let shard = directory.join(format!("shard.{:02x}", id.0[0]));
        fs::create_dir_all(&shard).unwrap();
        let path = shard.join(format!("object.data.{id}.{}", sites.source.clock.now().plus_ms(number).0));
        if number.is_multiple_of(LINKS_MAX) {
            fs::write(&path, &contents).unwrap();
            original = path;
        } else {
            fs::hard_link(&original, path).unwrap();
        }
    }
    tokio::time::advance(Duration::from_millis(count)).await;
    lower_threshold(&mut sites.source);
    lower_threshold(&mut sites.mirror);
    put(&sites.source, Snapshots, "first", 10).await;
    report_and_mirror(&sites).await;
    sites
}

/// What the servers do after each change.
async fn report_and_mirror(sites: &Sites) {
    assert!(is_equal(sites.send().await.unwrap()));
    for server in [&sites.source, &sites.mirror] {
        let terms = server.terms.of_copy(server.home()).unwrap();
        server.disk.store.usage(&terms).await.unwrap();
        assert!(!server.disk.store.has_expired_trash(&terms).await.unwrap());
    }
}

fn shard_of(server: &Server, key: ObjectKey) -> String {
    format!("{}/shard.{:02x}", server.home(), key.id.0[0])
}

/// `None` unless the object has a file in its shard.
fn file_in_shard(server: &Server, key: ObjectKey) -> Option<String> {
    let shard = shard_of(server, key);
    let name = server.disk.names(&shard).into_iter().find(|name| name.contains(&key.id.to_string()))?;
    Some(format!("{shard}/{name}"))
}

#[tokio::test(start_paused = true)]
async fn only_new_files_of_a_large_repository_go_into_shards() {
    let mut source = with_journals().await.source;
    lower_threshold(&mut source);
    let mut packs = Vec::new();
    for number in 0..2 * LISTED_OBJECTS {
        packs.push(put(&source, Data, &number.to_string(), 10).await);
    }
    source.restart();

    assert_eq!(objects(&source).len(), LISTED_OBJECTS + 1);
    assert!(packs[LISTED_OBJECTS + 1..].iter().all(|pack| file_in_shard(&source, *pack).is_some()));
    assert_eq!(source.disk.store.scrub(HOME.copy, None).await.unwrap(), None);
    assert_eq!(listed(&source).await.len(), packs.len());
}

#[tokio::test(start_paused = true)]
async fn repository_without_a_journal_stays_readable_for_releases() {
    let mut source = repositories().await.source;
    lower_threshold(&mut source);
    for number in 0..2 * LISTED_OBJECTS {
        put(&source, Data, &number.to_string(), 10).await;
    }
    let mut names = source.disk.names(&HOME.copy.to_string());
    names.retain(|name| !name.starts_with("object.data."));
    assert_eq!(names, ["inventory"]);
}

#[tokio::test(start_paused = true)]
async fn lost_shard_is_repaired_from_the_mirror() {
    let sites = with_packs(100).await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    mirror(&sites).await;
    fs::remove_dir_all(sites.source.disk.path(&shard_of(&sites.source, pack))).unwrap();

    listed(&sites.source).await;
    assert!(sites.source.disk.store.has_damage(HOME.copy));
    sites.source.mirrors.repair(HOME.copy).await.unwrap();

    assert_eq!(sites.source.disk.store.scrub(HOME.copy, None).await.unwrap(), None);
    assert!(file_in_shard(&sites.source, pack).is_some());
}

#[tokio::test(start_paused = true)]
async fn unreadable_shard_stops_neither_repairs_nor_backups() {
    let mut sites = with_packs(100).await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    mirror(&sites).await;
    let shard = sites.source.disk.path(&shard_of(&sites.source, pack));
    fs::remove_dir_all(&shard).unwrap();
    fs::write(&shard, "no directory").unwrap();
    sites.source.restart();
    assert!(sites.source.damage().await.is_some());

    sites.source.mirrors.repair(HOME.copy).await.unwrap();
    put(&sites.source, Index, "pack", 10).await;

    assert_eq!(sites.source.disk.store.scrub(HOME.copy, None).await.unwrap(), None);
    mirror(&sites).await;
    sites.source.disk.store.delete(HOME.copy).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn shard_that_cannot_be_listed_is_no_damage_and_can_be_deleted() {
    let mut source = with_packs(100).await.source;
    source.disk.faults.set(Fault::ShardListingsFail);
    source.restart();

    assert_eq!(source.disk.store.scrub(HOME.copy, None).await.unwrap(), None);

    source.disk.store.delete(HOME.copy).await.unwrap();
    assert_eq!(source.disk.names(""), [format!("{}.foreign-1", HOME.copy)]);
}

#[tokio::test(start_paused = true)]
async fn shard_that_cannot_be_listed_is_still_read_back() {
    let source = with_packs(100).await.source;
    let pack = put(&source, Data, "pack", 10).await;
    source.copy().await.unwrap();
    let name = source.target.names(&ROUTE.to.copy.to_string()).into_iter().find(|name| name.contains(&pack.id.to_string()));
    source.target.damage(&format!("{}/{}", ROUTE.to.copy, name.unwrap()), 60);
    source.disk.faults.set(Fault::ShardListingsFail);

    let pair = Pair { id: MOVE, leftover: HOME, home: ROUTE.to };
    let verified = read_back(pair, Source::Local(source.target.store.clone()), &source.disk.store).await;

    assert_eq!(code(verified), Code::ObjectDamaged);
}

#[tokio::test(start_paused = true)]
async fn file_that_is_brought_back_beside_its_shard_ends_the_damage() {
    let source = with_packs(100).await.source;
    let pack = put(&source, Data, "pack", 10).await;
    let path = file_in_shard(&source, pack).unwrap();
    let saved = fs::read(source.disk.path(&path)).unwrap();
    source.disk.damage(&path, 60);
    assert!(source.disk.store.scrub(HOME.copy, None).await.unwrap().is_some());

    fs::write(source.disk.path(&path.replace(&shard_of(&source, pack), &HOME.copy.to_string())), saved).unwrap();

    assert_eq!(source.disk.store.scrub(HOME.copy, None).await.unwrap(), None);
    delete(&source, pack).await;
    empty_trash(&source).await;
    assert_eq!(source.damage().await, None);
    assert!(!listed(&source).await.contains(&pack), "the damaged file does not bring the object back");
    empty_trash(&source).await;
    assert_eq!(file_in_shard(&source, pack), None);
}

#[tokio::test(start_paused = true)]
async fn leftover_with_shards_is_read_back_and_deleted() {
    // More than one step of a deletion removes.
    let source = with_packs(1_100).await.source;
    let pack = put(&source, Data, "pack", 10).await;
    source.copy().await.unwrap();
    let name = source.target.names(&ROUTE.to.copy.to_string()).into_iter().find(|name| name.contains(&pack.id.to_string()));
    source.target.damage(&format!("{}/{}", ROUTE.to.copy, name.unwrap()), 60);
    let pair = Pair { id: MOVE, leftover: HOME, home: ROUTE.to };

    let verified = read_back(pair, Source::Local(source.target.store.clone()), &source.disk.store).await;
    assert_eq!(code(verified), Code::ObjectDamaged);

    source.disk.store.delete(HOME.copy).await.unwrap();
    assert_eq!(source.disk.names(""), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn export_finds_the_files_in_shards_also_without_a_journal() {
    let source = with_packs(20).await.source;
    let exported = || {
        let out = TempDir::new().unwrap();
        let copy = DiskVolumes.open(&source.disk.path(&HOME.copy.to_string())).unwrap();
        export(&*copy, None, &*DiskVolumes.open(out.path()).unwrap()).unwrap().objects
    };
    assert_eq!(exported(), 22);
    source.disk.remove(&journal(&source));
    assert_eq!(exported(), 22);
}

struct SilentHost<'h>(&'h TestClock);

#[async_trait]
impl ScrubHost for SilentHost<'_> {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    async fn save(&self, _position: ScrubPosition) {}

    fn round_started(&self) {}

    fn copy_verified(&self, _copy: CopyId) {}
}

#[tokio::test(start_paused = true)]
async fn backup_has_a_vanished_pack_noticed_in_the_background() {
    let source = with_packs(100).await.source;
    let pack = put(&source, Data, "pack", 10).await;
    let store = &source.disk.store;
    let host = SilentHost(&source.clock);
    let interval = Duration::from_secs(1_000_000);
    let scrub = Scrub { host: &host, id: HOME.store_point, store, interval, bytes_per_second: 1 << 30, is_rate_fixed: true };
    let mut background = Box::pin(scrub.run(None));
    let mut wait_a_minute = async || assert!(timeout(Duration::from_secs(60), &mut background).await.is_err());
    wait_a_minute().await;
    source.disk.remove(&file_in_shard(&source, pack).unwrap());
    wait_a_minute().await;
    assert!(!store.has_damage(HOME.copy), "an idle repository causes no work");

    put(&source, Snapshots, "second", 10).await;
    wait_a_minute().await;

    assert!(matches!(store.known_damage()[&HOME.copy], Damage::Objects { count: 1, .. }));
}

#[tokio::test(start_paused = true)]
async fn small_changes_cost_no_more_among_ten_times_the_objects() {
    let count = scaled(300, 50_000);
    let few = work_of_small_changes(count).await;
    let many = work_of_small_changes(10 * count).await;
    for ((change, few), (_, many)) in few.into_iter().zip(many) {
        println!("{change}: {few:?} among {count} objects, {many:?} among {}", 10 * count);
        assert!(many.operations * 10 <= few.operations * 12 && many.bytes * 10 <= few.bytes * 12, "{change}");
        // Times vary too much for the same bound. At full size, a single visit of all objects exceeds this one.
        assert!(many.cpu <= 3 * few.cpu + Duration::from_millis(20), "{change}");
    }
}

async fn work_of_small_changes(count: u64) -> [(&'static str, Work); 3] {
    let sites = with_packs(count).await;
    let source = &sites.source;

    let before = Work::so_far();
    let mut packs = Vec::new();
    for round in 0..20 {
        let lock = put(source, Locks, &format!("lock-{round}"), 100).await;
        packs.push(put(source, Data, &format!("pack-{round}"), 200).await);
        put(source, Index, &format!("index-{round}"), 200).await;
        put(source, Snapshots, &format!("snapshot-{round}"), 200).await;
        delete(source, lock).await;
        report_and_mirror(&sites).await;
    }
    let backups = Work::since(before);

    let before = Work::so_far();
    for pack in packs {
        delete(source, pack).await;
        report_and_mirror(&sites).await;
    }
    let deletions = Work::since(before);

    let home = source.start_other(ROUTE.to).await;
    source.copy_to(&home.disk.store, ROUTE, |_| {}).await.unwrap();
    source.disk.store.confirm(&ROUTE).await.unwrap();
    let terms = home.terms.store(Terms { fence: generation(11), ..terms(ROUTE.to, Access::Backup) }).await.unwrap();
    home.disk.store.usage(&terms).await.unwrap();
    execute(&home, RepositoryOperation::List(Snapshots), None).await.unwrap();
    [("20 backups", backups), ("20 deletions", deletions), ("the sealed phase of a move", Work::since_last_seal())]
}
