//! Merges of a repository and an archive of the format `objects`.

use bursar_archives::{Pair, Source, merge, read_back};
use bursar_protocol::MergeTerms;

use super::{
    journals::{convert, listed, mirror, with_journals},
    *,
};

const INTO_REPOSITORY: Pair = Pair { id: MOVE, leftover: ROUTE.to, home: HOME };

/// An archive of the format `objects` on another server, whose objects have this size.
async fn archive_with(beside: &Server, names: &[&str], size: usize, has_journal: bool) -> Server {
    let archive = beside.start_other(ROUTE.to).await;
    archive.disk.store.create(archive.home()).await.unwrap();
    if has_journal {
        archive.allow_journals();
    }
    for name in names {
        archive.put(name, size).await.unwrap();
    }
    archive
}

async fn merge_twice(pair: Pair, leftover: &Server, home: &Server) {
    let terms = MergeTerms { fence: generation(20), reserve_percent: 0 };
    for _repetition in 0..2 {
        merge(pair, terms, Source::Local(home.disk.store.clone()), &leftover.disk.store).await.unwrap();
    }
    read_back(pair, Source::Local(home.disk.store.clone()), &leftover.disk.store).await.unwrap();
}

async fn assert_has_conflict(server: &Server, name: &str, size: usize) {
    let (info, contents) = object(name, size);
    let kept = format!("{name}.conflict-{:.12}", info.hash.to_string());
    assert_eq!(server.get(&kept, ByteRange::ALL).await.unwrap(), contents);
}

#[tokio::test(start_paused = true)]
async fn repository_renames_objects_that_look_like_its_own() {
    for has_journal in [false, true] {
        let repository = with_journals().await.source;
        let pack = put(&repository, Data, "pack", 10).await;
        let names = ["config.2024", "config.2024.10", "journal"];
        let archive = archive_with(&repository, &names, 10, has_journal).await;

        merge_twice(INTO_REPOSITORY, &archive, &repository).await;

        for name in names {
            assert_has_conflict(&repository, name, 10).await;
        }
        assert_eq!(listed(&repository).await, [pack]);
    }
}

#[tokio::test(start_paused = true)]
async fn repository_without_a_journal_stays_one_in_a_merge() {
    for own_packs in 0..2 {
        let home = repositories().await.source;
        for _ in 0..own_packs {
            put(&home, Data, "own", 10).await;
        }
        let leftover = home.start_other(ROUTE.to).await;
        leftover.disk.store.create(leftover.home()).await.unwrap();
        leftover.terms.store(Terms { fence: generation(11), ..terms(ROUTE.to, Access::Backup) }).await.unwrap();
        convert(&leftover).await;
        let index = put(&leftover, Index, "index", 10).await;

        merge_twice(INTO_REPOSITORY, &leftover, &home).await;

        assert_eq!(listed(&home).await[own_packs..], [index]);
        assert_eq!(objects(&home).len(), own_packs + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn repository_and_its_mirror_keep_both_contents_of_a_name() {
    let sites = with_journals().await;
    for size in [10, 20] {
        let archive = archive_with(&sites.source, &["notes"], size, true).await;
        merge_twice(INTO_REPOSITORY, &archive, &sites.source).await;
    }
    mirror(&sites).await;

    for server in [&sites.source, &sites.mirror] {
        assert_eq!(server.get("notes", ByteRange::ALL).await.unwrap(), object("notes", 10).1);
        assert_has_conflict(server, "notes", 20).await;
    }
}

#[tokio::test(start_paused = true)]
async fn archive_keeps_its_format_and_the_files_of_a_repository() {
    for has_journal in [false, true] {
        let repository = with_journals().await.source;
        put(&repository, Data, "pack", 10).await;
        put(&repository, Locks, "lock", 10).await;
        let archive = archive_with(&repository, &["notes"], 10, has_journal).await;

        merge_twice(Pair { id: MOVE, leftover: HOME, home: ROUTE.to }, &repository, &archive).await;

        let pack = objects(&repository).remove(0);
        let files = archive.disk.names(&archive.home().to_string());
        let journal = files[2].strip_prefix("object.").filter(|name| name.starts_with("journal.conflict-")).unwrap();
        assert_eq!(files, ["journal.objects", &format!("object.{pack}"), &format!("object.{journal}"), "object.notes"]);
        let records = archive.get(journal, ByteRange::ALL).await.unwrap();
        assert!(String::from_utf8_lossy(&records).contains(&format!(" put {pack} 10 ")));
        assert_eq!(archive.get(&pack, ByteRange::ALL).await.unwrap(), object("pack", 10).1);
    }
}
