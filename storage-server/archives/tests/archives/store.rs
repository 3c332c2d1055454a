//! Sizes, damage and restarts.

use std::{fs, time::Duration};

use bursar_domain::archive::{Damage, Report, Size};
use bursar_protocol::{Access, ArchiveRefusalCode as Code, ByteRange};
use tokio::time::{Instant, timeout};

use crate::faults::{EBADMSG, EIO, EUCLEAN, Fault};
use crate::support::{HOME, MIB, Server, code, damaged, file, location};

fn integrity(damage: Option<Damage>) -> Report {
    Report::Integrity { copy: HOME.copy, damage }
}

#[tokio::test(start_paused = true)]
async fn create_and_delete_are_idempotent() {
    let server = Server::start().await;
    let store = &server.disk.store;
    server.put("a", 10).await.unwrap();
    store.create(HOME.copy).await.unwrap();
    assert_eq!(store.inventory().await.unwrap(), [(HOME.copy, Size { bytes: 10, objects: 1 })].into());
    let pending = server.begin_put("b", 10).await;
    store.delete(HOME.copy).await.unwrap();
    store.delete(HOME.copy).await.unwrap();
    assert_eq!(code(pending.finish().await), Code::ArchiveNotHere);
    assert_eq!((server.disk.names("").len(), store.used_bytes()), (0, 0));
    assert_eq!(fs::read_dir(server.disk.mirrors.path()).unwrap().count(), 0);
}

/// A mirror without its copy would say that the objects are lost.
#[tokio::test(start_paused = true)]
async fn copy_stays_while_its_mirror_cannot_be_removed() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    let mirror = server.disk.mirrors.path().join(HOME.copy.to_string());
    fs::remove_file(&mirror).unwrap();
    fs::create_dir_all(mirror.join("obstacle")).unwrap();

    server.disk.store.delete(HOME.copy).await.unwrap_err();
    assert_eq!(server.disk.store.used_bytes(), 10);

    fs::remove_dir_all(&mirror).unwrap();
    server.disk.store.delete(HOME.copy).await.unwrap();
    assert_eq!(server.disk.names("").len(), 0);
}

#[tokio::test(start_paused = true)]
async fn foreign_entries_are_kept_and_do_not_block_a_deletion() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    let home = server.disk.path(&HOME.copy.to_string());
    fs::create_dir_all(home.join("@eaDir/object.a")).unwrap();
    fs::create_dir(home.join("part.of-another-program")).unwrap();
    fs::write(home.join("inventory.xlsx"), "keep me").unwrap();
    server.disk.store.delete(HOME.copy).await.unwrap();
    let foreign = format!("{}.foreign-1", HOME.copy);
    assert_eq!(server.disk.names(""), [foreign.as_str()]);
    assert_eq!(server.disk.names(&foreign), ["@eaDir", "inventory.xlsx", "part.of-another-program"]);
    assert!(server.disk.reopen().inventory().await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn damaged_inode_affects_only_its_object() {
    for error in [EIO, EBADMSG, EUCLEAN] {
        let mut server = Server::start().await;
        server.put("a", 10).await.unwrap();
        server.put("b", 10).await.unwrap();
        server.disk.faults.set(Fault::BadInode("object.a", error));
        server.restart();
        server.get("b", ByteRange::ALL).await.unwrap();
        server.put("c", 10).await.unwrap();
        assert_eq!(server.client(Access::Backup).await.list().await.unwrap().unreadable, ["a".parse().unwrap()]);
        assert_eq!(code(server.get("a", ByteRange::ALL).await), Code::ObjectDamaged);
        assert_eq!(server.disk.store.take_changes()[0], integrity(damaged(1, "a")));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_latest_size_is_reported() {
    let server = Server::start().await;
    let store = &server.disk.store;
    server.put("a", 10).await.unwrap();
    server.put("b", 20).await.unwrap();
    server.delete("a").await.unwrap();
    store.changed().await;
    assert_eq!(store.take_changes(), [Report::Size { copy: HOME.copy, size: Size { bytes: 20, objects: 1 } }]);
    assert!(timeout(Duration::from_secs(1), store.changed()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn restart_removes_only_temporary_files() {
    let server = Server::start().await;
    server.put("a", 10).await.unwrap();
    let _interrupted = server.begin_put("b", 10).await;
    let deleted = format!("{}.deleted", location(1, 2).copy);
    for directory in [&deleted, "foreign"] {
        fs::create_dir(server.disk.path(directory)).unwrap();
        fs::write(server.disk.path(directory).join("object.a"), "a").unwrap();
    }
    // It has the name of a copy, but cannot be opened as one.
    let unreadable = location(1, 9).copy.to_string();
    fs::write(server.disk.path(&unreadable), "").unwrap();
    let store = server.disk.reopen();
    assert_eq!(store.inventory().await.unwrap(), [(HOME.copy, Size { bytes: 10, objects: 1 })].into());
    assert_eq!(server.disk.names(""), [HOME.copy.to_string(), unreadable, "foreign".to_owned()]);
    assert_eq!(server.disk.names(&HOME.copy.to_string()), ["inventory", "object.a"]);
}

#[tokio::test(start_paused = true)]
async fn damage_is_reported_until_it_is_repaired() {
    let server = Server::start().await;
    let store = &server.disk.store;
    server.put("a", MIB + 10).await.unwrap();
    store.take_changes();
    server.disk.damage(&file("a"), 60);
    assert_eq!(code(server.get("a", ByteRange::ALL).await), Code::ObjectDamaged);
    assert_eq!(store.take_changes(), [integrity(damaged(1, "a"))]);
    assert_eq!(server.disk.reopen().damage(HOME.copy).await.unwrap(), damaged(1, "a"));
    server.put("a", MIB + 10).await.unwrap();
    assert_eq!(store.take_changes(), [integrity(None)]);
    assert_eq!(server.disk.reopen().damage(HOME.copy).await.unwrap(), None);
    server.get("a", ByteRange::ALL).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn scrub_finds_damaged_contents_headers_and_lengths() {
    let server = Server::start().await;
    let store = &server.disk.store;
    for name in ["a", "b", "c", "d"] {
        server.put(name, 10).await.unwrap();
    }
    server.disk.damage(&file("b"), 60);
    server.disk.damage(&file("c"), 20);
    server.disk.damage(&file("c"), 60);
    // Only its header, which the scrub repairs.
    server.disk.damage(&file("a"), 20);
    fs::File::options().write(true).open(server.disk.path(&file("d"))).unwrap().set_len(58).unwrap();
    assert_eq!(store.scrub(HOME.copy, None).await.unwrap(), damaged(3, "b"));
    assert_eq!(store.used_bytes(), 40);
    let unreadable = server.client(Access::Backup).await.list().await.unwrap().unreadable;
    assert_eq!(unreadable, ["c".parse().unwrap(), "d".parse().unwrap()]);
    server.delete("b").await.unwrap();
    server.put("c", 10).await.unwrap();
    assert_eq!(store.damage(HOME.copy).await.unwrap(), damaged(1, "d"));
    server.put("d", 10).await.unwrap();
    assert_eq!((store.scrub(HOME.copy, None).await.unwrap(), store.used_bytes()), (None, 30));
}

#[tokio::test(start_paused = true)]
async fn scrub_reports_no_damage_of_a_file_that_was_replaced_meanwhile() {
    let server = Server::start().await;
    server.put("large", 4 * MIB).await.unwrap();
    server.disk.damage(&file("large"), 4 * MIB);
    let mut scrub = Box::pin(server.disk.store.scrub(HOME.copy, Some(MIB as u64)));
    assert!(timeout(Duration::from_secs(1), &mut scrub).await.is_err());

    server.delete("large").await.unwrap();
    server.put("large", 10).await.unwrap();

    assert_eq!(scrub.await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn scrub_keeps_its_rate() {
    let server = Server::start().await;
    server.put("a", 100_000).await.unwrap();
    let began = Instant::now();
    assert_eq!(server.disk.store.scrub(HOME.copy, Some(20_000)).await.unwrap(), None);
    assert_eq!(began.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn missing_copy_is_reported_until_it_returns() {
    let server = Server::start().await;
    let (store, home, away) = (&server.disk.store, server.disk.path(&HOME.copy.to_string()), server.disk.path("away"));
    fs::rename(&home, &away).unwrap();
    assert!(store.inventory().await.unwrap().is_empty());
    assert_eq!(store.take_changes(), [integrity(Some(Damage::Missing))]);
    assert_eq!(store.scrub(HOME.copy, None).await.unwrap(), Some(Damage::Missing));
    fs::rename(&away, &home).unwrap();
    assert_eq!(store.inventory().await.unwrap().len(), 1);
    assert_eq!(store.take_changes(), [integrity(None)]);
}
