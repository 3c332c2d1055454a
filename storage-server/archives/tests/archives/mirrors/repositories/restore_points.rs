//! Restore points over months: what they cost, and how they reach a mirror with another policy.

use std::collections::VecDeque;

use bursar_archives::export_checked;
use bursar_domain::{
    archive::DAY_MS,
    repository::{Correction, ExpiryRules, RestorePolicy},
};

use bursar_net::{DiskVolumes, Volumes};

use super::{journals::*, *};

const PACK_BYTES: usize = 10_000;
const DAY: Duration = Duration::from_millis(DAY_MS);

/// Gives a copy the terms of today, with a trash of 30 days, and lets it expire what they allow.
async fn expire(server: &Server, location: Location, restore_policy: RestorePolicy) -> Terms {
    let now = server.clock.now();
    let access = if location == HOME { Access::Backup } else { Access::Restore };
    let expiry = ExpiryRules { restore_policy, points_due_at: now, last_known_point: now, new_expiry: None };
    let today = Terms { trash_horizon: Timestamp(now.0 - 30 * DAY_MS), expiry, ..terms(location, access) };
    server.terms.store(today.clone()).await.unwrap();
    server.disk.store.expire_trash(&today).await.unwrap();
    today
}

async fn points_of(server: &Server, terms: &Terms) -> Vec<Timestamp> {
    server.disk.store.restore_points(terms).await.unwrap().points.iter().map(|kept| kept.point.at).collect()
}

async fn initialize(server: &Server, configuration: &'static str) {
    let put = RepositoryOperation::Put { key: ObjectKey::CONFIG, size: None };
    execute(server, put, Some(Bytes::from(configuration))).await.unwrap();
}

/// A backup that a device deletes. Returns 40 days later, with the objects of its restore point.
async fn deleted_backup(sites: &Sites) -> Vec<ObjectKey> {
    let mut backup = Vec::new();
    for kind in [Data, Index, Snapshots] {
        backup.push(put(&sites.source, kind, kind.name(), 100).await);
    }
    let later = put(&sites.source, Data, "after-the-point", 100).await;
    mirror(sites).await;
    for key in backup.iter().chain([&later]) {
        delete(&sites.source, *key).await;
    }
    mirror(sites).await;
    tokio::time::advance(40 * DAY).await;
    backup
}

/// Reads all objects of the only point of a copy.
async fn read_point(server: &Server, terms: &Terms) -> Vec<ObjectKey> {
    let [at] = points_of(server, terms).await[..] else { panic!("expected one restore point") };
    let credentials = super::terms(terms.home, Access::RestoreAt(at)).credentials;
    server.terms.store(Terms { credentials, ..terms.clone() }).await.unwrap();
    let keys = Vec::from_iter(listed(server).await);
    for key in &keys {
        execute(server, RepositoryOperation::Get { key: *key, range: bursar_protocol::ByteRange::ALL }, None).await.unwrap();
    }
    server.terms.store(terms.clone()).await.unwrap();
    keys
}

#[tokio::test(start_paused = true)]
async fn weeks_pass_while_the_times_of_changes_stand_still() {
    let source = with_journals().await.source;
    source.clock.set_ahead_ms(400 * DAY_MS);
    put(&source, Data, "from-the-future", 100).await;
    source.clock.set_ahead_ms(0);

    for name in ["first", "second", "third"] {
        put(&source, Snapshots, name, 100).await;
        put(&source, Snapshots, &format!("after-the-{name}"), 100).await;
        tokio::time::advance(7 * DAY).await;
    }

    assert_eq!(points_of(&source, &expire(&source, HOME, RestorePolicy::INITIAL).await).await.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn bytes_of_a_point_do_not_count_as_trash() {
    let sites = with_journals().await;
    deleted_backup(&sites).await;
    delete(&sites.source, put(&sites.source, Data, "in-the-trash", 7).await).await;

    let today = expire(&sites.source, HOME, RestorePolicy::INITIAL).await;

    assert_eq!(sites.source.disk.store.restore_points(&today).await.unwrap().bytes, 300);
    assert_eq!(sites.source.disk.store.usage(&today).await.unwrap().trash_bytes, 7);
}

#[tokio::test(start_paused = true)]
async fn mirror_follows_the_correction_of_a_point() {
    let sites = with_journals().await;
    let source = &sites.source;
    source.clock.set_ahead_ms(20 * DAY_MS);
    put(source, Snapshots, "from-the-future", 100).await;
    let reported = source.clock.now();
    source.clock.set_ahead_ms(0);
    mirror(&sites).await;
    let correction = Some(Correction { reported, at: source.clock.now(), requested: generation(7) });
    carry_out(source, Terms { correction, ..terms(HOME, Access::Backup) }).await;

    mirror(&sites).await;

    let of_source = points_of(source, &expire(source, HOME, RestorePolicy::INITIAL).await).await;
    assert!(matches!(of_source[..], [at] if at < reported));
    assert_eq!(points_of(&sites.mirror, &expire(&sites.mirror, MIRROR, RestorePolicy::INITIAL).await).await, of_source);
}

#[tokio::test(start_paused = true)]
async fn mirror_follows_a_repository_that_is_initialized_again() {
    let sites = with_journals().await;
    for contents in ["first", "second"] {
        initialize(&sites.source, contents).await;
        mirror(&sites).await;
        delete(&sites.source, ObjectKey::CONFIG).await;
        mirror(&sites).await;
    }
    assert_eq!(objects(&sites.mirror).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn mirror_does_not_follow_an_unrelated_repository() {
    let mut sites = with_journals().await;
    let empty = sites.source.disk.snapshot();
    initialize(&sites.source, "first").await;
    put(&sites.source, Snapshots, "of-the-first", 10).await;
    mirror(&sites).await;
    let mirrored = objects(&sites.mirror);
    sites.source.disk.roll_back(&empty);
    lose_duplicate_inventories(&mut sites.source);
    initialize(&sites.source, "second").await;
    for name in ["a", "longer", "history"] {
        put(&sites.source, Snapshots, name, 10).await;
    }

    let followed = sites.send().await;
    let taken_back = sites.source.mirrors.take_back(HOME.copy).await;

    assert!(!followed.is_ok_and(is_equal));
    assert!(taken_back.unwrap_err().to_string().contains("different restic repositories"));
    assert_eq!(objects(&sites.mirror), mirrored);
}

#[tokio::test(start_paused = true)]
async fn export_knows_which_times_are_complete() {
    let sites = with_journals().await;
    initialize(&sites.source, "configuration").await;
    deleted_backup(&sites).await;
    let terms = expire(&sites.source, HOME, RestorePolicy::INITIAL).await;
    let point = points_of(&sites.source, &terms).await[0];
    let copy = DiskVolumes.open(&sites.source.disk.path(&HOME.copy.to_string())).unwrap();

    let has_expired = |time| {
        let out = tempfile::tempdir().unwrap();
        export_checked(&*copy, Some(time), &*DiskVolumes.open(out.path()).unwrap()).unwrap().has_expired
    };

    assert_eq!([point, point.plus_ms(1), sites.source.clock.now()].map(has_expired), [false, true, false]);
}

#[tokio::test(start_paused = true)]
async fn mirror_keeps_a_point_that_its_source_has_ended() {
    let sites = with_journals().await;
    let backup = deleted_backup(&sites).await;
    expire(&sites.source, HOME, RestorePolicy::NONE).await;
    put(&sites.source, Data, "next", 100).await;
    mirror(&sites).await;

    let terms = expire(&sites.mirror, MIRROR, RestorePolicy::INITIAL).await;

    assert_eq!(objects(&sites.source).len(), 1);
    assert_eq!(objects(&sites.mirror).len(), 4);
    assert_eq!(read_point(&sites.mirror, &terms).await, backup);
}

#[tokio::test(start_paused = true)]
async fn mirror_fetches_an_old_point_once_it_keeps_points() {
    let sites = with_journals().await;
    let backup = deleted_backup(&sites).await;
    expire(&sites.source, HOME, RestorePolicy::INITIAL).await;
    expire(&sites.mirror, MIRROR, RestorePolicy::NONE).await;
    put(&sites.source, Data, "next", 100).await;
    mirror(&sites).await;
    assert_eq!(objects(&sites.mirror).len(), 1);

    let terms = expire(&sites.mirror, MIRROR, RestorePolicy::INITIAL).await;
    assert_eq!(points_of(&sites.mirror, &terms).await, []);
    put(&sites.source, Data, "last", 100).await;
    mirror(&sites).await;

    assert_eq!(read_point(&sites.mirror, &terms).await, backup);
}

/// Makes daily backups that replace `changed` of `packs`, each followed by the deletions of `forget --keep-daily 7 --prune`. The data
/// changes in turn, which is the worst case. Returns the most space that the copy has taken, in percent of one backup.
async fn space_over_a_year(packs: usize, changed: usize) -> u64 {
    let sites = with_journals().await;
    let home = &sites.source;
    let mut current = VecDeque::new();
    // For each snapshot, the objects that no later one needs.
    let mut obsolete = VecDeque::new();
    let mut previous = Vec::new();
    let mut most_bytes = 0;
    for day in 0..365 {
        let terms = expire(home, HOME, RestorePolicy::INITIAL).await;
        previous.extend(current.drain(..changed.min(current.len())));
        obsolete.push_back(std::mem::take(&mut previous));
        while current.len() < packs {
            current.push_back(put(home, Data, &format!("pack-{day}-{}", current.len()), PACK_BYTES).await);
        }
        previous.push(put(home, Snapshots, &format!("snapshot-{day}"), 20).await);
        if obsolete.len() > 6 {
            for key in obsolete.pop_front().into_iter().flatten() {
                delete(home, key).await;
            }
        }
        let usage = home.disk.store.usage(&terms).await.unwrap();
        let kept = home.disk.store.restore_points(&terms).await.unwrap();
        assert_eq!(usage.mass_deletion, None, "day {day}");
        assert!(kept.points.len() <= 15, "day {day}: {kept:?}");
        most_bytes = most_bytes.max(usage.bytes + usage.trash_bytes + kept.bytes);
        if day == 364 {
            println!(
                "{changed} of {packs} packs a day: {} used, {} in the trash, {} in points",
                usage.bytes, usage.trash_bytes, kept.bytes
            );
        }
        tokio::time::advance(DAY).await;
    }
    let percent = most_bytes * 100 / (packs * PACK_BYTES) as u64;
    println!("at most {percent} % of one backup");
    percent
}

/// No more than a repository of seven snapshots, and all changes of six months.
#[tokio::test(start_paused = true)]
async fn year_with_one_percent_a_day_stays_bounded() {
    assert!(space_over_a_year(100, 1).await <= 106 + 187);
}

/// No more than a repository of seven snapshots, all changes of eight weeks, and such a repository for each of five earlier months.
#[tokio::test(start_paused = true)]
async fn year_with_twenty_percent_a_day_stays_bounded() {
    assert!(space_over_a_year(5, 1).await <= 220 + 20 * 57 + 5 * 221);
}
