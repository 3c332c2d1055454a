//! Archives of the format `objects` from feature level 7 on: deleted objects stay deleted, and no other object is lost.

use std::{collections::BTreeMap, fs, time::Duration};

use bursar_archives::{OnDamage, Pair, Repaired, Source, copy_with, merge};
use bursar_domain::{
    Hash,
    archive::{Damage, Report},
    archive_move::{Progress, Route},
    mirror::{Link, Role},
    store_point::Quota,
};
use bursar_protocol::{Access, ArchiveRefusalCode as Code, ByteRange, Comparison, MergeTerms, Ticket};
use bursar_testing::scaled;
use tempfile::TempDir;
use tokio::time::timeout;

use super::{MIRROR, Sites, is_equal, link, lose_duplicate_inventories, objects, path, repaired};
use crate::{
    faults::{EROFS, Fault, Work},
    support::{Disk, HOME, MOVE, ROUTE, Server, code, copy_contents, damaged, file, generation, object},
};

/// With these objects of 10 bytes in both copies.
async fn with_journals(names: &[&str]) -> Sites {
    let sites = Sites::start(false).await;
    sites.source.allow_journals();
    sites.mirror.allow_journals();
    for name in names {
        sites.source.put(name, 10).await.unwrap();
    }
    sites.sync().await;
    sites
}

/// What the scheduler does if the copies have diverged.
async fn take_back_and_sync(sites: &Sites) {
    assert_eq!(sites.send().await.unwrap(), Comparison::SourceLacksObjects);
    sites.source.mirrors.take_back(HOME.copy).await.unwrap();
    sites.sync().await;
}

/// The store point and the data directory of a server.
struct Snapshot {
    disk: TempDir,
    duplicates: TempDir,
}

impl Snapshot {
    fn of(disk: &Disk) -> Self {
        let duplicates = TempDir::new().unwrap();
        copy_contents(disk.mirrors.path(), duplicates.path());
        Self { disk: disk.snapshot(), duplicates }
    }

    fn restore(&self, server: &mut Server) {
        server.disk.roll_back(&self.disk);
        lose_duplicate_inventories(server);
        copy_contents(self.duplicates.path(), server.disk.mirrors.path());
    }
}

async fn listed(server: &Server) -> Vec<String> {
    let listing = server.client(Access::Restore).await.list().await.unwrap();
    listing.objects.into_iter().map(|object| object.name.to_string()).collect()
}

fn conflict_name(name: &str, size: usize) -> String {
    format!("{name}.conflict-{:.12}", object(name, size).0.hash.to_string())
}

#[tokio::test(start_paused = true)]
async fn any_name_is_mirrored_replaced_and_deleted() {
    let hash = "3f".repeat(32);
    let names = ["config.2024".to_owned(), format!("data.{hash}.1.2"), "journal".to_owned(), format!("locks.{hash}.1")];
    let mut sites = with_journals(&names.each_ref().map(String::as_str)).await;
    for name in &names {
        sites.source.delete(name).await.unwrap();
        sites.source.put(name, 20).await.unwrap();
    }
    sites.source.restart();
    sites.sync().await;
    assert_eq!(listed(&sites.mirror).await, names);

    for name in &names {
        sites.source.delete(name).await.unwrap();
    }
    sites.sync().await;
    assert_eq!(sites.mirror.disk.names(&MIRROR.copy.to_string()), ["journal.objects"]);
}

#[tokio::test(start_paused = true)]
async fn mirror_that_lags_during_the_upgrade_brings_nothing_back() {
    let sites = Sites::with(&["after", "before", "config.2024", "kept"]).await;
    sites.source.delete("before").await.unwrap();
    sites.source.allow_journals();
    sites.source.delete("after").await.unwrap();

    sites.sync().await;

    let files = sites.mirror.disk.names(&MIRROR.copy.to_string());
    assert_eq!(files, ["journal.objects", "object.config.2024", "object.kept"]);
}

/// The source converts with its first deletion, and the mirror with the pass that follows. Returns whether all steps have succeeded.
async fn change_and_mirror(sites: &Sites) -> bool {
    let deleted =
        async |name| sites.source.delete(name).await.map_or_else(|it| it.code() == Some(Code::ObjectNotFound), |()| true);
    deleted("deleted").await
        && deleted("replaced").await
        && sites.source.put("replaced", 20).await.is_ok()
        && sites.send().await.is_ok_and(is_equal)
}

#[tokio::test(start_paused = true)]
async fn conversion_and_pass_survive_a_kill_at_each_step() {
    for step in (0..).step_by(scaled(7, 1)) {
        let mut sites = Sites::with(&["deleted", "kept", "replaced"]).await;
        sites.source.allow_journals();
        for server in [&sites.source, &sites.mirror] {
            server.disk.set_fault(Fault::KilledAt(Work::so_far().operations + step));
        }
        if change_and_mirror(&sites).await {
            return assert!(step > 100, "the kills have hit too few steps");
        }
        for server in [&mut sites.source, &mut sites.mirror] {
            server.disk.set_fault(Fault::None);
            server.restart();
        }

        assert!(change_and_mirror(&sites).await, "step {step}");

        for server in [&sites.source, &sites.mirror] {
            assert_eq!(objects(server), ["kept", "replaced"], "step {step}");
            assert_eq!(server.disk.store.scrub(server.home(), None).await.unwrap(), None, "step {step}");
            assert_eq!(server.get("replaced", ByteRange::ALL).await.unwrap(), object("replaced", 20).1, "step {step}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn record_is_synced_when_no_audit_could_derive_it() {
    let sites = with_journals(&["deleted"]).await;
    let home = &sites.source;
    let syncs = || home.disk.faults.synced_files().iter().filter(|file| *file == "journal.objects").count();
    home.delete("deleted").await.unwrap();
    let before = syncs();

    home.put("new", 10).await.unwrap();
    assert_eq!(syncs(), before);

    sites.sync().await;
    assert_eq!(syncs(), before + 1, "the mirror relies on the head");

    home.put("deleted", 10).await.unwrap();
    assert_eq!(syncs(), before + 2, "an audit would remove its file");
}

#[tokio::test(start_paused = true)]
async fn older_disk_brings_no_deleted_object_back() {
    let mut sites = with_journals(&["deleted", "kept", "replaced"]).await;
    let older = sites.source.disk.snapshot();
    sites.source.delete("deleted").await.unwrap();
    sites.source.delete("replaced").await.unwrap();
    sites.source.put("replaced", 20).await.unwrap();
    sites.sync().await;

    sites.source.disk.roll_back(&older);
    sites.source.restart();

    assert_eq!(sites.source.damage().await, damaged(1, "replaced"));
    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, "replaced", false));
    sites.sync().await;
    assert_eq!(objects(&sites.source), ["kept", "replaced"]);
}

#[tokio::test(start_paused = true)]
async fn older_disk_that_is_read_only_serves_no_deleted_object() {
    let Sites { mut source, .. } = with_journals(&["deleted", "kept"]).await;
    let older = source.disk.snapshot();
    source.delete("deleted").await.unwrap();

    source.disk.roll_back(&older);
    source.disk.faults.set(Fault::WritesFail(EROFS));
    source.restart();

    assert_eq!(listed(&source).await, ["kept"]);
    assert_eq!(code(source.get("deleted", ByteRange::ALL).await), Code::ObjectNotFound);
}

#[tokio::test(start_paused = true)]
async fn file_stays_if_the_record_of_its_put_may_be_lost() {
    let Sites { mut source, .. } = with_journals(&["again"]).await;
    source.delete("again").await.unwrap();
    let journal = source.disk.path(&format!("{}/journal.objects", HOME.copy));
    let before_the_put = fs::read(&journal).unwrap();
    source.put("again", 10).await.unwrap();

    fs::write(journal, before_the_put).unwrap();
    lose_duplicate_inventories(&mut source);

    assert_eq!(listed(&source).await, ["again"]);
}

#[tokio::test(start_paused = true)]
async fn file_stays_if_only_an_older_duplicate_is_left() {
    let Sites { mut source, .. } = with_journals(&["again"]).await;
    source.delete("again").await.unwrap();
    let duplicate = source.disk.mirrors.path().join(HOME.copy.to_string());
    let before_the_put = fs::read(&duplicate).unwrap();
    source.put("again", 10).await.unwrap();

    fs::write(duplicate, before_the_put).unwrap();
    source.disk.remove(&format!("{}/journal.objects", HOME.copy));
    source.restart();

    assert_eq!(listed(&source).await, ["again"]);
}

#[tokio::test(start_paused = true)]
async fn failing_disk_mirrors_objects_whose_records_are_lost() {
    let mut sites = with_journals(&[]).await;
    let names = ["config.1700000000000.json", "plain"];
    let journal = sites.source.disk.path(&format!("{}/journal.objects", HOME.copy));
    let before_the_puts = fs::read(&journal).unwrap();
    for name in names {
        sites.source.put(name, 10).await.unwrap();
    }

    fs::write(journal, before_the_puts).unwrap();
    sites.source.disk.faults.set(Fault::DirectorySyncsFail);
    lose_duplicate_inventories(&mut sites.source);

    sites.sync().await;
    assert_eq!(objects(&sites.mirror), names);
}

#[tokio::test(start_paused = true)]
async fn deleted_damage_holds_back_no_replacement() {
    let sites = with_journals(&[]).await;
    // Empty objects have the same contents.
    for name in ["backup-1", "latest"] {
        sites.source.put(name, 0).await.unwrap();
    }
    sites.sync().await;
    sites.mirror.disk.remove(&path(&sites.mirror, "backup-1"));
    assert_eq!(sites.mirror.damage().await, damaged(1, "backup-1"));

    for name in ["backup-1", "latest"] {
        sites.source.delete(name).await.unwrap();
    }
    sites.source.put("latest", 10).await.unwrap();

    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn older_mirror_follows_deletions_that_are_not_recent() {
    let mut sites = with_journals(&["deleted", "kept"]).await;
    let older = Snapshot::of(&sites.mirror.disk);
    sites.source.delete("deleted").await.unwrap();
    sites.sync().await;
    // A new checkpoint has no recent changes.
    sites.source.disk.remove(&format!("{}/journal.objects", HOME.copy));
    sites.source.restart();
    assert_eq!(sites.source.damage().await, None);
    sites.source.restart();

    older.restore(&mut sites.mirror);

    sites.sync().await;
    assert_eq!(objects(&sites.mirror), ["kept"]);
}

/// Writes the journal that the home would have after a million further puts and deletions. It has only these objects.
fn skip_a_million_changes(source: &mut Server, kept: &[(&str, usize)]) {
    let path = source.disk.path(&format!("{}/journal.objects", HOME.copy));
    let journal = fs::read_to_string(&path).unwrap();
    let run = &journal.rsplit_once(" head ").unwrap().1[..16];
    let mut facts = vec!["bursar journal 1 objects".to_owned()];
    facts.extend(kept.iter().map(|(name, size)| format!("put {name} {size} {}", object(name, *size).0.hash)));
    facts.push("forgotten 500000".to_owned());
    facts.push(format!("head {run}.1000000.0 none"));
    facts.push("commit 0 2000000 objects".to_owned());
    let text = String::from_iter(facts.iter().map(|fact| format!("{:.8} {fact}\n", Hash::of(fact.as_bytes()).to_string())));
    fs::write(path, &text).unwrap();
    fs::write(source.disk.mirrors.path().join(HOME.copy.to_string()), text).unwrap();
    source.restart();
}

#[tokio::test(start_paused = true)]
async fn forgotten_deletions_stay_in_force_on_older_disks() {
    let mut sites = with_journals(&["deleted", "kept", "replaced"]).await;
    let older = sites.source.disk.snapshot();
    sites.source.delete("deleted").await.unwrap();
    sites.source.delete("replaced").await.unwrap();
    sites.source.put("replaced", 20).await.unwrap();
    skip_a_million_changes(&mut sites.source, &[("kept", 10), ("replaced", 20)]);

    sites.sync().await;
    sites.source.disk.roll_back(&older);
    sites.source.restart();

    assert_eq!(sites.source.damage().await, damaged(1, "replaced"));
    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, "replaced", false));
    for server in [&sites.source, &sites.mirror] {
        assert_eq!(listed(server).await, ["kept", "replaced"]);
        let files = server.disk.names(&server.home().to_string());
        assert_eq!(files, ["journal.objects", "lost.deleted", "lost.replaced", "object.kept", "object.replaced"]);
    }
}

/// The disk of the home returns with the objects `first` and `second`, whose deletions the journal has forgotten.
async fn with_files_of_forgotten_deletions() -> Server {
    let mut home = with_journals(&["first", "kept", "second"]).await.source;
    let older = home.disk.snapshot();
    skip_a_million_changes(&mut home, &[("kept", 10)]);
    home.disk.roll_back(&older);
    home
}

#[tokio::test(start_paused = true)]
async fn failed_sync_undoes_the_renames_of_deleted_objects() {
    let mut home = with_files_of_forgotten_deletions().await;
    let files = |home: &Server| home.disk.names(&HOME.copy.to_string());

    home.disk.faults.set(Fault::DirectorySyncsFail);
    home.restart();
    assert_eq!(listed(&home).await, ["kept"]);
    assert_eq!(files(&home), ["journal.objects", "object.first", "object.kept", "object.second"]);

    home.disk.faults.set(Fault::None);
    home.restart();
    assert_eq!(listed(&home).await, ["kept"]);
    assert_eq!(files(&home), ["journal.objects", "lost.first", "lost.second", "object.kept"]);
}

#[tokio::test(start_paused = true)]
async fn deleted_object_that_cannot_be_renamed_blocks_no_other() {
    let mut home = with_files_of_forgotten_deletions().await;
    fs::create_dir(home.disk.path(&format!("{}/lost.first", HOME.copy))).unwrap();

    for _ in 0..2 {
        home.restart();
        assert_eq!(listed(&home).await, ["kept"]);
    }

    let files = home.disk.names(&HOME.copy.to_string());
    assert_eq!(files, ["journal.objects", "lost.first", "lost.second", "object.first", "object.kept"]);
}

#[tokio::test(start_paused = true)]
async fn hidden_file_gets_no_removal() {
    let mut home = with_files_of_forgotten_deletions().await;
    fs::create_dir(home.disk.path(&format!("{}/lost.first", HOME.copy))).unwrap();
    let duplicate = home.disk.mirrors.path().join(HOME.copy.to_string());
    let before = fs::read_to_string(&duplicate).unwrap();

    home.restart();

    assert_eq!(listed(&home).await, ["kept"]);
    assert_eq!(fs::read_to_string(&duplicate).unwrap(), before);
}

#[tokio::test(start_paused = true)]
async fn hidden_object_can_be_stored_again() {
    let mut home = with_files_of_forgotten_deletions().await;
    let obstacle = home.disk.path(&format!("{}/lost.first", HOME.copy));
    fs::create_dir(&obstacle).unwrap();
    home.restart();

    home.put("first", 10).await.unwrap();
    fs::remove_dir(&obstacle).unwrap();

    assert_eq!(listed(&home).await, ["first", "kept"]);
    home.restart();
    assert_eq!(home.get("first", ByteRange::ALL).await.unwrap(), object("first", 10).1);
}

#[tokio::test(start_paused = true)]
async fn read_only_disk_serves_no_forgotten_deletion() {
    let mut home = with_files_of_forgotten_deletions().await;

    home.disk.faults.set(Fault::WritesFail(EROFS));
    home.restart();

    assert_eq!(listed(&home).await, ["kept"]);
    assert_eq!(code(home.get("first", ByteRange::ALL).await), Code::ObjectNotFound);
}

#[tokio::test(start_paused = true)]
async fn mirror_keeps_a_forgotten_deletion_that_its_home_cannot_rename() {
    let mut sites = with_journals(&["deleted", "kept"]).await;
    let older = sites.source.disk.snapshot();
    skip_a_million_changes(&mut sites.source, &[("kept", 10)]);
    sites.source.disk.roll_back(&older);
    fs::create_dir(sites.source.disk.path(&format!("{}/lost.deleted", HOME.copy))).unwrap();
    sites.source.restart();

    assert!(is_equal(sites.send().await.unwrap()));

    assert_eq!(sites.mirror.disk.names(&sites.mirror.home().to_string()), ["journal.objects", "lost.deleted", "object.kept"]);
}

#[tokio::test(start_paused = true)]
async fn older_home_takes_the_deletions_from_its_mirror() {
    let mut sites = with_journals(&["deleted", "kept"]).await;
    let older = Snapshot::of(&sites.source.disk);
    sites.source.delete("deleted").await.unwrap();
    sites.source.put("new", 10).await.unwrap();
    sites.sync().await;

    older.restore(&mut sites.source);

    take_back_and_sync(&sites).await;
    assert_eq!(objects(&sites.source), ["kept", "new"]);
}

#[tokio::test(start_paused = true)]
async fn repeated_put_at_an_older_home_outweighs_a_deletion() {
    let mut sites = with_journals(&["again"]).await;
    let older = Snapshot::of(&sites.source.disk);
    sites.source.delete("again").await.unwrap();
    sites.sync().await;

    older.restore(&mut sites.source);
    sites.source.put("again", 10).await.unwrap();

    take_back_and_sync(&sites).await;
    assert_eq!(objects(&sites.source), ["again"]);
}

#[tokio::test(start_paused = true)]
async fn diverged_copies_keep_both_contents_of_a_name() {
    let mut sites = with_journals(&[]).await;
    let older = Snapshot::of(&sites.source.disk);
    sites.source.put("name", 10).await.unwrap();
    sites.sync().await;

    older.restore(&mut sites.source);
    sites.source.put("name", 20).await.unwrap();

    take_back_and_sync(&sites).await;
    assert_eq!(sites.mirror.get("name", ByteRange::ALL).await.unwrap(), object("name", 20).1);
    assert_eq!(sites.mirror.get(&conflict_name("name", 10), ByteRange::ALL).await.unwrap(), object("name", 10).1);
}

#[tokio::test(start_paused = true)]
async fn mirror_keeps_the_last_intact_contents_until_the_repair() {
    let mut sites = with_journals(&[]).await;
    let older = Snapshot::of(&sites.source.disk);
    sites.source.put("name", 10).await.unwrap();
    sites.sync().await;
    older.restore(&mut sites.source);
    sites.source.put("name", 20).await.unwrap();
    sites.source.mirrors.take_back(HOME.copy).await.unwrap();
    let kept = conflict_name("name", 10);
    sites.source.disk.damage(&file(&kept), 60);

    assert_eq!(code(sites.send().await), Code::ServerBusy);

    for server in [&sites.source, &sites.mirror] {
        assert_eq!(server.mirrors.repair(server.home()).await.unwrap(), repaired(1, &kept, false));
    }
    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn damaged_object_that_was_deleted_needs_no_repair() {
    let sites = with_journals(&["deleted"]).await;
    let mirror = &sites.mirror;
    mirror.disk.damage(&path(mirror, "deleted"), 60);
    assert_eq!(mirror.disk.store.scrub(mirror.home(), None).await.unwrap(), damaged(1, "deleted"));
    sites.source.delete("deleted").await.unwrap();

    assert_eq!(mirror.mirrors.repair(mirror.home()).await.unwrap(), Repaired { objects: None, is_stuck: false });
    sites.sync().await;
    assert_eq!(mirror.damage().await, None);
}

#[tokio::test(start_paused = true)]
async fn mirror_keeps_a_deleted_file_that_no_removal_can_name() {
    let mut sites = with_journals(&[]).await;
    sites.source.put("name", 10).await.unwrap();
    let before_the_pass = fs::read(sites.mirror.disk.path(&format!("{}/journal.objects", MIRROR.copy))).unwrap();
    sites.sync().await;
    fs::write(sites.mirror.disk.path(&format!("{}/journal.objects", MIRROR.copy)), before_the_pass).unwrap();
    sites.mirror.disk.damage(&path(&sites.mirror, "name"), 0);
    lose_duplicate_inventories(&mut sites.mirror);
    assert_eq!(sites.mirror.damage().await, damaged(1, "name"));
    sites.source.mirrors.take_back(HOME.copy).await.unwrap();

    sites.source.delete("name").await.unwrap();
    sites.sync().await;

    assert_eq!(sites.mirror.disk.names(&MIRROR.copy.to_string()), ["journal.objects", "lost.name"]);
}

#[tokio::test(start_paused = true)]
async fn repair_spares_a_file_that_can_be_a_newer_version() {
    let sites = with_journals(&["name"]).await;
    sites.source.put("other", 20).await.unwrap();
    fs::copy(sites.source.disk.path(&file("other")), sites.source.disk.path(&file("name"))).unwrap();
    assert_eq!(sites.source.disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(1, "name"));

    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), Repaired { objects: None, is_stuck: true });
}

fn lose_directory_and_journals(server: &mut Server) {
    fs::remove_dir_all(server.disk.path(&server.home().to_string())).unwrap();
    lose_duplicate_inventories(server);
}

#[tokio::test(start_paused = true)]
async fn mirror_without_its_directory_is_missing_until_it_is_whole() {
    let mut sites = with_journals(&["small"]).await;
    sites.source.put("large", 3_000_000).await.unwrap();
    sites.sync().await;
    lose_directory_and_journals(&mut sites.mirror);
    assert_eq!(sites.source.mirrors.compare(HOME.copy).await.unwrap(), Comparison::Different);
    sites.set_rate(100_000);

    assert!(timeout(Duration::from_secs(5), sites.send()).await.is_err());
    assert_eq!(sites.mirror.damage().await, Some(Damage::Missing));
    sites.sync().await;

    let store = &sites.mirror.disk.store;
    assert!(store.take_changes().contains(&Report::Integrity { copy: MIRROR.copy, damage: None }));
    assert_eq!(store.used_bytes(), sites.source.disk.store.used_bytes());
    assert_eq!(sites.mirror.disk.names(""), [MIRROR.copy.to_string()]);
}

#[tokio::test(start_paused = true)]
async fn new_directory_of_a_mirror_survives_a_kill_at_each_step() {
    for step in (0..).step_by(scaled(7, 1)) {
        let mut sites = with_journals(&["a", "b"]).await;
        lose_directory_and_journals(&mut sites.mirror);
        sites.mirror.disk.set_fault(Fault::KilledAt(Work::so_far().operations + step));
        if sites.send().await.is_ok_and(is_equal) {
            return assert!(step > 50, "the kills have hit too few steps");
        }
        sites.mirror.disk.set_fault(Fault::None);
        sites.mirror.restart();
        if sites.mirror.damage().await.is_none() {
            assert_eq!(objects(&sites.mirror), ["a", "b"], "step {step}");
        }

        sites.sync().await;

        assert_eq!(sites.mirror.disk.store.scrub(MIRROR.copy, None).await.unwrap(), None, "step {step}");
    }
}

#[tokio::test(start_paused = true)]
async fn home_without_its_directory_waits_for_an_operator() {
    let mut sites = with_journals(&["a"]).await;
    lose_directory_and_journals(&mut sites.source);

    assert_eq!(code(sites.send().await), Code::ArchiveNotHere);
    assert_eq!(code(sites.source.mirrors.repair(HOME.copy).await), Code::ArchiveNotHere);

    assert_eq!(objects(&sites.mirror), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn move_outlasts_deletions_and_takes_their_records_along() {
    let Sites { source: former, mirror } = with_journals(&["kept", "mirrored"]).await;
    former.put("large", 3_000_000).await.unwrap();
    former.put("replaced", 10).await.unwrap();
    former.delete("mirrored").await.unwrap();
    let sites = Sites { source: former.start_other(ROUTE.to).await, mirror };
    let route = Route { rate_bytes_per_second: Some(100_000), ..ROUTE };
    *former.projection.route.lock().unwrap() = Some(route);
    let target = &sites.source.disk.store;
    let mut moved =
        Box::pin(copy_with(OnDamage::Fail, MOVE, route, former.source_for(route.to.server), target, Quota::Unlimited, |_| {}));
    assert!(timeout(Duration::from_secs(1), &mut moved).await.is_err());

    former.delete("replaced").await.unwrap();
    former.put("replaced", 20).await.unwrap();

    let digest = moved.await.unwrap().digest;
    assert_eq!(former.disk.store.confirm(&route).await.unwrap(), Progress::Confirmed { digest });
    let fence = generation(11);
    sites.source.links.store(Link { fence, ..link(ROUTE.to, Role::Source, MIRROR, false) }).await.unwrap();
    sites.mirror.links.store(link(MIRROR, Role::Mirror, ROUTE.to, false)).await.unwrap();
    sites.sync().await;
    assert_eq!(objects(&sites.mirror), ["kept", "large", "replaced"]);
}

#[tokio::test(start_paused = true)]
async fn merge_of_an_ancestor_brings_nothing_back() {
    for is_deletion_forgotten in [false, true] {
        let Sites { mut source, .. } = with_journals(&["deleted", "kept"]).await;
        source.copy().await.unwrap();
        let mut client = source.client_with(Ticket { fence: generation(11), ..source.ticket(Access::Backup) }).await;
        client.delete(&"deleted".parse().unwrap()).await.unwrap();
        if is_deletion_forgotten {
            skip_a_million_changes(&mut source, &[("kept", 10)]);
        }

        let pair = Pair { id: MOVE, leftover: ROUTE.to, home: HOME };
        let terms = MergeTerms { fence: generation(20), reserve_percent: 0 };
        merge(pair, terms, Source::Local(source.disk.store.clone()), &source.target.store).await.unwrap();

        assert_eq!(objects(&source), ["kept"]);
    }
}

/// A seeded history of one device and two machines, either of which can return to any earlier state while the other is in sync.
/// The device then expects exactly what it has stored and not deleted.
async fn run_history(seed: u64) {
    let mut random = blake3::Hasher::new().update(&seed.to_be_bytes()).finalize_xof();
    let mut below = |end: usize| {
        let mut byte = [0];
        random.fill(&mut byte);
        usize::from(byte[0]) % end
    };
    let mut sites = with_journals(&[]).await;
    let mut expected = BTreeMap::new();
    let mut snapshots = vec![[&sites.source, &sites.mirror].map(|server| Snapshot::of(&server.disk))];
    for _ in 0..30 {
        let name = ["a", "b", "config.1"][below(3)];
        match below(10) {
            0..=5 if expected.remove(name).is_some() => sites.source.delete(name).await.unwrap(),
            0..=5 => {
                let size = 1 + below(2);
                sites.source.put(name, size).await.unwrap();
                expected.insert(name, size);
            }
            6 => snapshots.push([&sites.source, &sites.mirror].map(|server| Snapshot::of(&server.disk))),
            7 => sites.source.restart(),
            _ => {
                sites.sync().await;
                let side = below(2);
                let older = &snapshots[below(snapshots.len())][side];
                let server = if side == 0 { &mut sites.source } else { &mut sites.mirror };
                if below(2) == 0 {
                    older.restore(server);
                } else {
                    server.disk.roll_back(&older.disk);
                    server.restart();
                }
                if server.damage().await.is_some() {
                    server.mirrors.repair(server.home()).await.unwrap();
                }
                if !is_equal(sites.send().await.unwrap()) {
                    take_back_and_sync(&sites).await;
                }
            }
        }
        assert_eq!(listed(&sites.source).await, Vec::from_iter(expected.keys().copied()), "seed {seed}");
    }
    sites.sync().await;
    for (name, size) in expected {
        assert_eq!(sites.mirror.get(name, ByteRange::ALL).await.unwrap(), object(name, size).1, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn older_states_change_nothing_that_the_device_sees() {
    for seed in 0..scaled(10, 300) {
        run_history(seed).await;
    }
}
