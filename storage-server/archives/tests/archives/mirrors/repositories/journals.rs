//! Repositories with a journal, in the situations that the model test of the simulator does not create.

use bursar_archives::{Entry, Pair, Source, export, merge_at};
use bursar_domain::{archive::Damage, archive_move::Progress, repository::Correction};
use bursar_net::{DiskVolumes, Volumes};
use bursar_protocol::{Access as TicketAccess, MergeTerms};
use tempfile::TempDir;

use super::*;
use crate::faults::EROFS;

pub(super) async fn with_journals() -> Sites {
    let sites = repositories().await;
    convert(&sites.source).await;
    sites
}

pub(super) async fn convert(server: &Server) {
    server.disk.store.convert_to_journal(&server.terms.of_copy(server.home()).unwrap()).await.unwrap();
}

/// The objects that restic sees, without the locks.
pub(super) async fn listed(server: &Server) -> Vec<ObjectKey> {
    let mut keys = Vec::new();
    for kind in [Data, Index, Snapshots] {
        let request = RepositoryRequest { repository: NAME, secret: secret(), operation: RepositoryOperation::List(kind) };
        let mut listing = server.repositories.execute(&request, &mut Body(None)).await.unwrap();
        let entries = listing.chunks.next().await.unwrap().unwrap_or_default();
        keys.extend(Entry::all_in(&entries).unwrap().map(|entry| ObjectKey { kind, id: entry.id }));
    }
    keys
}

/// Like a round of the scheduler.
pub(super) async fn mirror(sites: &Sites) {
    if sites.send().await.unwrap() == Comparison::SourceLacksObjects {
        sites.source.mirrors.take_back(sites.source.home()).await.unwrap();
        assert!(is_equal(sites.send().await.unwrap()));
    }
    assert!(is_equal(sites.source.mirrors.compare(sites.source.home()).await.unwrap()));
    assert_eq!(listed(&sites.mirror).await, listed(&sites.source).await);
}

pub(super) fn journal(server: &Server) -> String {
    format!("{}/journal", server.home())
}

pub(super) async fn empty_trash(server: &Server) -> usize {
    let emptied = Terms { trash_horizon: server.clock.now().plus_ms(1), ..terms(HOME, Access::Backup) };
    server.disk.store.expire_trash(&emptied).await.unwrap()
}

/// The disk and the data directory of the home return to the state before a prune and a backup. Returns the new snapshot.
async fn revert_whole_machine(sites: &mut Sites, pruned: ObjectKey) -> ObjectKey {
    let earlier = sites.source.disk.snapshot();
    delete(&sites.source, pruned).await;
    let snapshot = put(&sites.source, Snapshots, "lost", 10).await;
    mirror(sites).await;
    sites.source.disk.roll_back(&earlier);
    lose_duplicate_inventories(&mut sites.source);
    snapshot
}

#[tokio::test(start_paused = true)]
async fn home_in_an_older_state_catches_up_with_its_mirror() {
    let mut sites = with_journals().await;
    let pruned = put(&sites.source, Data, "pruned", 10).await;
    let snapshot = revert_whole_machine(&mut sites, pruned).await;

    mirror(&sites).await;

    assert_eq!(listed(&sites.source).await, [snapshot]);
}

#[tokio::test(start_paused = true)]
async fn home_that_has_diverged_keeps_what_its_backups_may_need() {
    for kind in [Index, Locks] {
        let mut sites = with_journals().await;
        let pruned = put(&sites.source, Data, "pruned", 10).await;
        let snapshot = revert_whole_machine(&mut sites, pruned).await;
        put(&sites.source, kind, "new", 10).await;

        mirror(&sites).await;

        let listed = listed(&sites.source).await;
        assert!(listed.contains(&pruned) && listed.contains(&snapshot), "{kind:?}: {listed:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn mirror_in_an_older_state_brings_nothing_back() {
    let mut sites = with_journals().await;
    let garbage = put(&sites.source, Index, "garbage", 10).await;
    mirror(&sites).await;
    let earlier = sites.mirror.disk.snapshot();
    delete(&sites.source, garbage).await;
    assert_eq!(empty_trash(&sites.source).await, 1);
    mirror(&sites).await;

    sites.mirror.disk.roll_back(&earlier);
    lose_duplicate_inventories(&mut sites.mirror);
    // The duplicate becomes a new checkpoint, which does not know the recent changes.
    sites.source.disk.remove(&journal(&sites.source));
    sites.source.damage().await;
    sites.source.restart();
    mirror(&sites).await;

    assert_eq!(listed(&sites.source).await, []);
}

#[tokio::test(start_paused = true)]
async fn damaged_journal_is_replaced_by_its_duplicate() {
    let mut source = with_journals().await.source;
    let kept = put(&source, Data, "kept", 10).await;
    delete(&source, put(&source, Index, "deleted", 10).await).await;
    let bytes = fs::read(source.disk.path(&journal(&source))).unwrap();
    for offset in (0..bytes.len()).step_by(37) {
        fs::write(source.disk.path(&journal(&source)), &bytes).unwrap();
        source.disk.damage(&journal(&source), offset);
        source.restart();
        assert_eq!(listed(&source).await, [kept], "{offset}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_object_expires_because_both_journals_have_lost_it() {
    let mut source = with_journals().await.source;
    let objects =
        [put(&source, Data, "pack", 10).await, put(&source, Index, "index", 10).await, put(&source, Snapshots, "last", 10).await];
    let bytes = fs::read(source.disk.path(&journal(&source))).unwrap();
    for offset in (0..bytes.len()).step_by(37) {
        for is_truncated in [false, true] {
            fs::write(source.disk.path(&journal(&source)), if is_truncated { &bytes[..=offset] } else { &bytes }).unwrap();
            source.disk.damage(&journal(&source), offset);
            lose_duplicate_inventories(&mut source);
            assert_eq!(empty_trash(&source).await, 0, "{offset}");
            assert_eq!(listed(&source).await, objects, "{offset}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn home_without_its_journals_gets_its_history_from_the_mirror() {
    let mut sites = with_journals().await;
    let kept = put(&sites.source, Data, "kept", 10).await;
    delete(&sites.source, put(&sites.source, Index, "deleted", 10).await).await;
    mirror(&sites).await;
    sites.source.disk.remove(&journal(&sites.source));
    lose_duplicate_inventories(&mut sites.source);
    assert_eq!(sites.source.damage().await, damaged(1, "journal"));

    mirror(&sites).await;

    assert_eq!((listed(&sites.source).await, sites.source.damage().await), (vec![kept], None));
}

#[tokio::test(start_paused = true)]
async fn mirror_without_its_directory_gets_the_trash_again() {
    let mut sites = with_journals().await;
    put(&sites.source, Data, "kept", 10).await;
    delete(&sites.source, put(&sites.source, Index, "deleted", 10).await).await;
    mirror(&sites).await;
    fs::remove_dir_all(sites.mirror.disk.path(&MIRROR.copy.to_string())).unwrap();
    lose_duplicate_inventories(&mut sites.mirror);

    mirror(&sites).await;

    assert_eq!(empty_trash(&sites.source).await, 1);
    assert_eq!(objects(&sites.mirror).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn running_server_writes_both_journals_again() {
    let mut source = with_journals().await.source;
    let kept = put(&source, Data, "kept", 10).await;
    delete(&source, put(&source, Index, "deleted", 10).await).await;
    source.disk.damage(&journal(&source), 40);
    fs::remove_file(source.disk.mirrors.path().join(HOME.copy.to_string())).unwrap();

    assert_eq!(source.disk.store.scrub(HOME.copy, None).await.unwrap(), None);

    lose_duplicate_inventories(&mut source);
    assert_eq!((listed(&source).await, source.damage().await), (vec![kept], None));
}

#[tokio::test(start_paused = true)]
async fn damaged_journal_continues_a_duplicate_that_is_behind() {
    let mut source = with_journals().await.source;
    let kept = put(&source, Data, "kept", 10).await;
    delete(&source, put(&source, Data, "deleted-before", 10).await).await;
    let duplicate = source.disk.mirrors.path().join(HOME.copy.to_string());
    let behind = fs::read_to_string(&duplicate).unwrap();
    delete(&source, put(&source, Index, "deleted-afterwards", 10).await).await;

    fs::write(duplicate, &behind).unwrap();
    source.disk.damage(&journal(&source), behind.rfind("put").unwrap());
    source.restart();

    assert_eq!((listed(&source).await, source.damage().await), (vec![kept], None));
}

#[tokio::test(start_paused = true)]
async fn repair_keeps_a_file_with_other_contents_under_another_name() {
    let sites = with_journals().await;
    put(&sites.source, Data, "pack", 10).await;
    put(&sites.source, Index, "index", 10).await;
    mirror(&sites).await;
    let disk = &sites.source.disk;
    let [pack, index] = &objects(&sites.source)[..] else { panic!("two objects") };
    let misplaced = fs::read(disk.path(&file(index))).unwrap();
    fs::write(disk.path(&file(pack)), &misplaced).unwrap();
    assert_eq!(disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(1, pack));

    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, pack, false));

    assert_eq!(disk.store.scrub(HOME.copy, None).await.unwrap(), None);
    assert_eq!(fs::read(disk.path(&format!("{}/lost.{pack}", HOME.copy))).unwrap(), misplaced);
}

#[tokio::test(start_paused = true)]
async fn put_without_its_record_starts_a_pass() {
    let mut source = with_journals().await.source;
    let pack = put(&source, Data, "pack", 10).await;
    let earlier = fs::read(source.disk.path(&journal(&source))).unwrap();
    let snapshot = put(&source, Snapshots, "unrecorded", 10).await;
    fs::write(source.disk.path(&journal(&source)), earlier).unwrap();
    lose_duplicate_inventories(&mut source);

    assert_eq!(listed(&source).await, [pack, snapshot]);
    assert!(has_written(&source).await);
}

#[tokio::test(start_paused = true)]
async fn lost_records_are_damage_until_the_mirror_replaces_them() {
    let mut sites = with_journals().await;
    let kept = put(&sites.source, Data, "kept", 10).await;
    delete(&sites.source, put(&sites.source, Index, "deleted", 10).await).await;
    mirror(&sites).await;
    sites.source.disk.damage(&journal(&sites.source), 40);
    lose_duplicate_inventories(&mut sites.source);
    assert_eq!(sites.source.damage().await, Some(Damage::Objects { count: 1, first: "journal".to_owned() }));

    mirror(&sites).await;

    assert_eq!((listed(&sites.source).await, sites.source.damage().await), (vec![kept], None));
}

#[tokio::test(start_paused = true)]
async fn lost_records_stay_damage_if_both_copies_have_lost_them() {
    let mut sites = with_journals().await;
    delete(&sites.source, put(&sites.source, Index, "deleted", 10).await).await;
    mirror(&sites).await;
    for server in [&mut sites.source, &mut sites.mirror] {
        server.disk.damage(&journal(server), 40);
        lose_duplicate_inventories(server);
    }
    put(&sites.source, Data, "later", 10).await;

    mirror(&sites).await;

    for server in [&sites.source, &sites.mirror] {
        assert_eq!(server.damage().await, damaged(1, "journal"));
    }
}

#[tokio::test(start_paused = true)]
async fn mirror_fetches_no_object_that_has_left_its_own_trash() {
    let sites = with_journals().await;
    delete(&sites.source, put(&sites.source, Data, "expired", 10).await).await;
    let trash_horizon = sites.source.clock.now();
    delete(&sites.source, put(&sites.source, Data, "in-the-trash", 20).await).await;
    sites.mirror.terms.store(Terms { trash_horizon, ..terms(MIRROR, Access::Restore) }).await.unwrap();

    mirror(&sites).await;

    assert_eq!(sites.mirror.disk.store.used_bytes(), 20);
}

#[tokio::test(start_paused = true)]
async fn deletions_after_one_in_the_future_do_not_expire_together() {
    let source = with_journals().await.source;
    let ahead = Terms { last_deletion: source.clock.now().plus_ms(1_000_000), ..terms(HOME, Access::Backup) };
    let ahead = source.terms.store(ahead).await.unwrap();
    delete(&source, put(&source, Data, "first", 10).await).await;
    let trash_horizon = source.disk.store.usage(&ahead).await.unwrap().last_deletion.unwrap();
    assert!(trash_horizon > ahead.last_deletion, "the ledger would take it for a deletion whose delay has begun earlier");
    delete(&source, put(&source, Data, "second", 10).await).await;

    assert_eq!(source.disk.store.expire_trash(&Terms { trash_horizon, ..Terms::clone(&ahead) }).await.unwrap(), 1);
}

/// The trash had expired up to a time in the future before the upgrade, and the ledger has had that corrected. Returns that time.
async fn correct_future_horizon(sites: &Sites) -> Timestamp {
    let source = &sites.source;
    let at = source.clock.now();
    let reported = at.plus_ms(1_000_000);
    source.disk.store.convert_to_journal(&Terms { trash_horizon: reported, ..terms(HOME, Access::Backup) }).await.unwrap();
    mirror(sites).await;
    let correction = Some(Correction { reported, at, requested: generation(7) });
    carry_out(source, Terms { correction, issued: generation(7), ..terms(HOME, Access::Backup) }).await;
    reported
}

/// Returns the number of expired objects.
pub(super) async fn carry_out(server: &Server, terms: Terms) -> usize {
    let terms = server.terms.store(terms).await.unwrap();
    let terms = server.disk.store.carry_out(&server.terms, terms, &[].into(), server.clock.now()).await.unwrap();
    server.disk.store.expire_trash(&terms).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn mirror_gets_the_trash_after_a_horizon_is_corrected() {
    let sites = repositories().await;
    correct_future_horizon(&sites).await;
    for count in 1..=2 {
        delete(&sites.source, put(&sites.source, Data, &count.to_string(), 10).await).await;
        mirror(&sites).await;
        assert_eq!(objects(&sites.mirror).len(), count);
    }
}

#[tokio::test(start_paused = true)]
async fn horizon_from_before_its_correction_expires_nothing() {
    let sites = repositories().await;
    let trash_horizon = correct_future_horizon(&sites).await;
    delete(&sites.source, put(&sites.source, Data, "pack", 10).await).await;

    let of_restored_ledger = Terms { trash_horizon, issued: generation(8), ..terms(HOME, Access::Backup) };

    assert_eq!(carry_out(&sites.source, of_restored_ledger).await, 0);
}

#[tokio::test(start_paused = true)]
async fn rollback_of_a_stale_home_hides_no_backup_of_its_successor() {
    let sites = with_journals().await;
    let source = &sites.source;
    let pack = put(source, Data, "pack", 10).await;
    mirror(&sites).await;
    let before_the_outage = source.clock.now();
    sites.mirror.terms.store(terms(MIRROR, Access::Backup)).await.unwrap();
    let snapshot = put(&sites.mirror, Snapshots, "during-the-outage", 10).await;
    source.disk.store.roll_back(&terms(HOME, Access::Backup), before_the_outage, source.clock.now().plus_ms(10)).await.unwrap();
    source.links.store(link(HOME, Role::TakingBack, MIRROR, true)).await.unwrap();

    source.mirrors.take_back(HOME.copy).await.unwrap();

    assert_eq!(listed(source).await, [pack, snapshot]);
}

async fn undone_rollback(home: &Server) -> Option<Timestamp> {
    home.disk.store.usage(&terms(HOME, Access::Backup)).await.unwrap().undone_rollback.map(|rollback| rollback.to)
}

/// The home returns to the state before the rollback of an index. Only the mirror has that rollback. Returns its target.
async fn lose_a_rollback(sites: &mut Sites, index: &str) -> Timestamp {
    let target = sites.source.clock.now();
    put(&sites.source, Index, index, 10).await;
    mirror(sites).await;
    let earlier = sites.source.disk.snapshot();
    roll_back(&sites.source, target).await;
    mirror(sites).await;
    sites.source.disk.roll_back(&earlier);
    lose_duplicate_inventories(&mut sites.source);
    target
}

#[tokio::test(start_paused = true)]
async fn home_without_new_backups_takes_a_rollback_from_its_mirror() {
    let mut sites = with_journals().await;
    lose_a_rollback(&mut sites, "garbage").await;

    mirror(&sites).await;

    assert_eq!(listed(&sites.source).await, []);
    assert_eq!(undone_rollback(&sites.source).await, None);
}

#[tokio::test(start_paused = true)]
async fn home_reports_each_rollback_that_a_join_has_undone() {
    let mut sites = with_journals().await;
    let mut targets = Vec::new();
    for name in ["first", "second"] {
        let target = lose_a_rollback(&mut sites, name).await;
        put(&sites.source, Snapshots, name, 10).await;
        mirror(&sites).await;
        sites.source.restart();
        assert_eq!(undone_rollback(&sites.source).await, Some(target));
        targets.push(target);
    }

    roll_back(&sites.source, targets[0]).await;

    assert_eq!(undone_rollback(&sites.source).await, None);
}

#[tokio::test(start_paused = true)]
async fn missed_rollback_from_a_wrong_clock_hides_no_later_backup() {
    let mut sites = with_journals().await;
    let first = put(&sites.source, Data, "first", 10).await;
    mirror(&sites).await;
    let earlier = sites.source.disk.snapshot();
    let target = sites.source.clock.now();
    sites.source.disk.store.roll_back(&terms(HOME, Access::Backup), target, target.plus_ms(3_600_000)).await.unwrap();
    mirror(&sites).await;
    sites.source.disk.roll_back(&earlier);
    lose_duplicate_inventories(&mut sites.source);
    let snapshot = put(&sites.source, Snapshots, "later", 10).await;
    tokio::time::advance(Duration::from_hours(2)).await;

    mirror(&sites).await;

    assert_eq!(listed(&sites.source).await, [first, snapshot]);
}

/// Only the leftover has made a rollback. A live lock prevents it in the home, whatever the time of that rollback is.
#[tokio::test(start_paused = true)]
async fn merge_judges_the_age_of_a_lock_by_the_clock_of_the_home() {
    for (clock_ahead_ms, lock_age_ms, is_live) in [(3_600_000, 0, true), (1, 3_600_000, false)] {
        let mut sites = with_journals().await;
        put(&sites.source, Snapshots, "first", 10).await;
        let target = sites.source.clock.now();
        let index = put(&sites.source, Index, "needed", 10).await;
        mirror(&sites).await;
        let earlier = sites.source.disk.snapshot();
        let at = sites.source.clock.now().plus_ms(clock_ahead_ms);
        sites.source.disk.store.roll_back(&terms(HOME, Access::Backup), target, at).await.unwrap();
        mirror(&sites).await;
        sites.source.disk.roll_back(&earlier);
        lose_duplicate_inventories(&mut sites.source);
        put(&sites.source, Locks, "backup", 10).await;

        let pair = Pair { id: MOVE, leftover: MIRROR, home: HOME };
        let terms = MergeTerms { fence: generation(20), reserve_percent: 0 };
        let home = Source::Local(sites.source.disk.store.clone());
        merge_at(pair, terms, home, &sites.mirror.disk.store, sites.source.clock.now().plus_ms(lock_age_ms)).await.unwrap();

        assert_eq!(listed(&sites.source).await.contains(&index), is_live);
    }
}

/// The rollback changes no object, and the clock of the next home is behind.
#[tokio::test(start_paused = true)]
async fn backup_follows_a_rollback_from_a_clock_that_was_ahead() {
    let sites = with_journals().await;
    let home = &sites.source;
    put(home, Snapshots, "first", 10).await;
    let target = home.clock.now();
    home.disk.store.roll_back(&terms(HOME, Access::Backup), target, target.plus_ms(60_000)).await.unwrap();
    tokio::time::advance(Duration::from_secs(1)).await;

    put(home, Snapshots, "second", 10).await;

    assert_eq!(undone_rollback(home).await, None);
}

#[tokio::test(start_paused = true)]
async fn mirror_that_lags_during_the_upgrade_brings_nothing_back() {
    let sites = repositories().await;
    let mut packs = Vec::new();
    for name in ["expired-before", "expired-after", "in-trash", "kept"] {
        packs.push(put(&sites.source, Data, name, 10).await);
    }
    sites.sync().await;
    delete(&sites.source, packs[0]).await;
    empty_trash(&sites.source).await;
    convert(&sites.source).await;
    delete(&sites.source, packs[1]).await;
    empty_trash(&sites.source).await;
    delete(&sites.source, packs[2]).await;

    assert!(is_equal(sites.send().await.unwrap()));

    assert_eq!(listed(&sites.mirror).await, [packs[3]]);
    assert_eq!(objects(&sites.mirror).len(), 4, "the mirror has its own delay");
}

#[tokio::test(start_paused = true)]
async fn object_that_only_the_mirror_has_at_the_upgrade_is_taken_back() {
    let mut sites = repositories().await;
    let earlier = sites.source.disk.snapshot();
    let snapshot = put(&sites.source, Snapshots, "lost", 10).await;
    sites.sync().await;
    sites.source.disk.roll_back(&earlier);
    lose_duplicate_inventories(&mut sites.source);
    convert(&sites.source).await;

    mirror(&sites).await;

    assert_eq!(listed(&sites.source).await, [snapshot]);
}

#[tokio::test(start_paused = true)]
async fn read_only_disk_gets_its_journal_in_the_data_directory() {
    let mut source = repositories().await.source;
    let kept = put(&source, Data, "kept", 10).await;
    delete(&source, put(&source, Index, "deleted", 10).await).await;
    source.disk.faults.set(Fault::WritesFail(EROFS));

    convert(&source).await;
    source.restart();

    assert_eq!(listed(&source).await, [kept]);
    source.copy().await.unwrap();
    assert!(source.target.names(&ROUTE.to.copy.to_string()).contains(&"journal".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn full_disks_take_deletions_and_the_expiry() {
    let mut source = with_journals().await.source;
    let pack = put(&source, Data, "pack", 10).await;
    source.disk.faults.set(Fault::WritesFail(ENOSPC));
    delete(&source, pack).await;
    source.disk.mirror_faults.set(Fault::WritesFail(ENOSPC));
    assert_eq!(empty_trash(&source).await, 1);

    source.disk.set_faults_of_both(Fault::None);
    let index = put(&source, Index, "index", 10).await;
    source.restart();

    assert_eq!((listed(&source).await, source.damage().await, objects(&source).len()), (vec![index], None, 1));
}

#[tokio::test(start_paused = true)]
async fn deletions_wait_for_a_reader_of_the_mirror() {
    let sites = with_journals().await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    mirror(&sites).await;
    let lock = put(&sites.mirror, Locks, "lock", 10).await;
    delete(&sites.source, pack).await;
    let index = put(&sites.source, Index, "index", 10).await;

    assert_eq!(sites.send().await.unwrap(), Comparison::DeletionsDeferred);
    assert_eq!(listed(&sites.mirror).await, [pack, index]);

    delete(&sites.mirror, lock).await;
    mirror(&sites).await;
}

#[tokio::test(start_paused = true)]
async fn lock_whose_removal_has_failed_does_not_return() {
    for by_rollback in [false, true] {
        let mut home = with_journals().await.source;
        let lock = put(&home, Locks, "lock", 10).await;
        let remove = async || {
            if by_rollback {
                home.disk.store.roll_back(&terms(HOME, Access::Backup), Timestamp(1), home.clock.now()).await.is_ok()
            } else {
                execute(&home, RepositoryOperation::Delete(lock), None).await.is_ok()
            }
        };
        home.disk.faults.set(Fault::DirectorySyncsFail);
        assert!(!remove().await);
        assert!(!remove().await, "its file is still there");

        home.disk.faults.set(Fault::None);
        assert!(remove().await);

        home.restart();
        assert_eq!(execute(&home, RepositoryOperation::Stat(lock), None).await, Err(Code::ObjectNotFound));
    }
}

/// Returns the lock of the prune, and a pack that the join has brought back.
async fn join_during_a_prune(sites: &mut Sites) -> (ObjectKey, ObjectKey) {
    let pack = put(&sites.source, Data, "pack", 10).await;
    revert_whole_machine(sites, pack).await;
    let lock = put(&sites.source, Locks, "prune", 10).await;
    mirror(sites).await;
    (lock, pack)
}

#[tokio::test(start_paused = true)]
async fn prune_from_before_a_join_is_refused_after_a_restart() {
    for loses_marker in [false, true] {
        let mut sites = with_journals().await;
        let (lock, pack) = join_during_a_prune(&mut sites).await;
        if loses_marker {
            sites.source.disk.remove(&file(&format!("locks.{}.1", Hash::ZERO)));
        }

        sites.source.restart();
        sites.source.mirrors.repair(HOME.copy).await.unwrap();

        assert_eq!(sites.source.damage().await, None);
        assert_only_the_next_prune_deletes(&sites.source, lock, pack).await;
    }
}

#[tokio::test(start_paused = true)]
async fn prune_from_before_a_join_is_refused_after_a_move() {
    let mut sites = with_journals().await;
    let (lock, pack) = join_during_a_prune(&mut sites).await;

    let home = sites.source.start_other(ROUTE.to).await;
    sites.source.copy_to(&home.disk.store, ROUTE, |_| {}).await.unwrap();
    home.terms.store(Terms { fence: generation(11), ..terms(ROUTE.to, Access::Backup) }).await.unwrap();

    assert_only_the_next_prune_deletes(&home, lock, pack).await;
}

#[tokio::test(start_paused = true)]
async fn interrupted_move_resumes_and_keeps_the_past() {
    let source = with_journals().await.source;
    let pack = put(&source, Data, "pack", 100_000).await;
    let before = source.clock.now();
    delete(&source, pack).await;
    put(&source, Index, "index", 100_000).await;
    let home = source.start_other(ROUTE.to).await;
    let slow = Route { rate_bytes_per_second: Some(20_000), ..ROUTE };
    assert!(timeout(Duration::from_secs(8), source.copy_to(&home.disk.store, slow, |_| {})).await.is_err());

    let began = Instant::now();
    let copied = source.copy_to(&home.disk.store, slow, |_| {}).await.unwrap();

    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
    assert_eq!(source.disk.store.confirm(&ROUTE).await.unwrap(), Progress::Confirmed { digest: copied.digest });
    assert_eq!(home.disk.store.used_bytes(), 200_000);
    let terms = home.terms.store(Terms { fence: generation(11), ..terms(ROUTE.to, Access::Backup) }).await.unwrap();
    home.disk.store.roll_back(&terms, before, home.clock.now()).await.unwrap();
    assert_eq!(listed(&home).await, [pack]);
}

#[tokio::test(start_paused = true)]
async fn operator_sees_the_trash_under_its_released_names() {
    let source = with_journals().await.source;
    delete(&source, put(&source, Data, "pack", 10).await).await;
    let file_name = objects(&source).remove(0);
    let mut client = source.client(TicketAccess::Restore).await;

    let object = client.list().await.unwrap().objects.remove(0);

    assert_eq!(object.name.as_str(), format!("{file_name}.{}", source.clock.now().0));
    assert_eq!(client.verify(&object.name).await.unwrap(), object);
    assert_eq!(source.get(object.name.as_str(), ByteRange::ALL).await.unwrap(), crate::support::object("pack", 10).1);
}

#[tokio::test(start_paused = true)]
async fn listing_of_packs_notices_one_that_is_truncated() {
    let source = with_journals().await.source;
    put(&source, Data, "pack", 10).await;
    fs::File::options().write(true).open(source.disk.path(&file(&objects(&source)[0]))).unwrap().set_len(60).unwrap();

    listed(&source).await;

    assert!(matches!(source.disk.store.known_damage()[&HOME.copy], Damage::Objects { count: 1, .. }));
}

#[tokio::test(start_paused = true)]
async fn export_shows_each_time_of_both_formats() {
    let source = repositories().await.source;
    let configuration = RepositoryOperation::Put { key: ObjectKey::CONFIG, size: None };
    execute(&source, configuration, Some(Bytes::from_static(b"config"))).await.unwrap();
    let pack = put(&source, Data, "pack", 10).await;
    let with_pack = source.clock.now();
    delete(&source, pack).await;
    let without_pack = source.clock.now();
    let exported = |at| {
        let out = TempDir::new().unwrap();
        let copy = DiskVolumes.open(&source.disk.path(&HOME.copy.to_string())).unwrap();
        export(&*copy, at, &*DiskVolumes.open(out.path()).unwrap()).unwrap().objects
    };
    assert_eq!([Some(with_pack), Some(without_pack), None].map(exported), [2, 1, 1]);

    convert(&source).await;
    source.disk.store.roll_back(&terms(HOME, Access::Backup), with_pack, without_pack.plus_ms(1_000)).await.unwrap();

    assert_eq!([Some(with_pack), Some(without_pack), None].map(exported), [2, 1, 2]);
}
