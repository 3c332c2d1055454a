//! The inventory tells a vanished object from a deleted one.

use std::{fs, os::unix::fs::MetadataExt, path::PathBuf};

use bursar_domain::archive::{Report, Size};
use bursar_protocol::{Access, ArchiveRefusalCode as Code, ByteRange};

use crate::{
    faults::{EMFILE, ENOSPC, Fault},
    support::{HOME, Server, code, damaged, file},
};

/// An archive with objects of 10 bytes.
async fn server_with(names: &[&str]) -> Server {
    let server = Server::start().await;
    for name in names {
        server.put(name, 10).await.unwrap();
    }
    server.disk.store.take_changes();
    server
}

fn own(server: &Server) -> PathBuf {
    server.disk.path(&format!("{}/inventory", HOME.copy))
}

fn mirror(server: &Server) -> PathBuf {
    server.disk.mirrors.path().join(HOME.copy.to_string())
}

async fn size(server: &Server) -> Size {
    server.disk.store.inventory().await.unwrap()[&HOME.copy]
}

#[tokio::test(start_paused = true)]
async fn vanished_object_is_found_by_every_reader_and_named() {
    for reader in ["get", "verify", "list", "scrub", "restart"] {
        let mut server = server_with(&["a", "b", "c"]).await;
        server.delete("a").await.unwrap();
        server.disk.remove(&file("b"));
        let (mut client, name) = (server.client(Access::Restore).await, "b".parse().unwrap());
        match reader {
            "get" => assert_eq!(code(server.get("b", ByteRange::ALL).await), Code::ObjectDamaged),
            "verify" => assert_eq!(code(client.verify(&name).await), Code::ObjectDamaged),
            "list" => assert_eq!(client.list().await.unwrap().unreadable, [name]),
            "scrub" => assert_eq!(server.disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(1, "b")),
            _ => server.restart(),
        }
        assert_eq!(size(&server).await, Size { bytes: 20, objects: 2 }, "{reader}");
        assert_eq!(server.disk.store.take_changes()[0], Report::Integrity { copy: HOME.copy, damage: damaged(1, "b") });
        assert_eq!(code(server.get("a", ByteRange::ALL).await), Code::ObjectNotFound);
    }
}

#[tokio::test(start_paused = true)]
async fn loss_ends_with_a_put_a_deletion_or_the_return_of_the_file() {
    let mut server = server_with(&["a", "b", "c"]).await;
    let saved = fs::read(server.disk.path(&file("c"))).unwrap();
    ["a", "b", "c"].into_iter().for_each(|name| server.disk.remove(&file(name)));
    server.delete("a").await.unwrap();
    assert_eq!(server.damage().await, damaged(2, "b"));
    server.put("b", 15).await.unwrap();
    fs::write(server.disk.path(&file("c")), saved).unwrap();
    assert_eq!(size(&server).await, Size { bytes: 25, objects: 2 });
    assert_eq!(server.disk.store.scrub(HOME.copy, None).await.unwrap(), None);
    server.restart();
    assert_eq!((server.damage().await, size(&server).await), (None, Size { bytes: 25, objects: 2 }));
}

#[tokio::test(start_paused = true)]
async fn disk_in_an_older_state_lacks_named_objects() {
    for restarts in [false, true] {
        let mut server = server_with(&["deleted", "kept", "replaced"]).await;
        let snapshot = server.disk.snapshot();
        server.put("new", 10).await.unwrap();
        server.delete("deleted").await.unwrap();
        server.delete("replaced").await.unwrap();
        server.put("replaced", 20).await.unwrap();
        server.disk.roll_back(&snapshot);
        if restarts {
            server.restart();
        }
        server.put("later", 10).await.unwrap();

        assert_eq!(server.damage().await, damaged(2, "new"));
        assert_eq!(code(server.get("replaced", ByteRange::ALL).await), Code::ObjectDamaged);
        assert_eq!(server.disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(2, "new"));
        for name in ["deleted", "kept", "later"] {
            server.get(name, ByteRange::ALL).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn earlier_contents_of_an_object_are_never_restored() {
    for reader in ["get", "get after the disk was offline", "list", "scrub"] {
        let mut server = server_with(&["a"]).await;
        let snapshot = server.disk.snapshot();
        server.delete("a").await.unwrap();
        server.put("a", 20).await.unwrap();
        fs::copy(snapshot.path().join(file("a")), server.disk.path(&file("a"))).unwrap();
        match reader {
            "get" => {}
            "list" => assert!(server.client(Access::Restore).await.list().await.unwrap().objects.is_empty()),
            "scrub" => assert_eq!(server.disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(1, "a")),
            _ => {
                fs::remove_file(own(&server)).unwrap();
                server.disk.store.forget_audits();
            }
        }
        assert_eq!(code(server.get("a", ByteRange::ALL).await), Code::ObjectDamaged, "{reader}");
        server.restart();
        assert_eq!(code(server.get("a", ByteRange::ALL).await), Code::ObjectDamaged, "{reader}");
        server.put("a", 20).await.unwrap();
        assert_eq!(server.disk.store.scrub(HOME.copy, None).await.unwrap(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn put_replaces_the_file_of_another_object() {
    let server = server_with(&["a", "b"]).await;
    fs::copy(server.disk.path(&file("b")), server.disk.path(&file("a"))).unwrap();
    server.put("a", 10).await.unwrap();
    assert_eq!(server.get("a", ByteRange::ALL).await.unwrap(), crate::support::object("a", 10).1);
    assert_eq!((server.damage().await, size(&server).await), (None, Size { bytes: 20, objects: 2 }));
}

#[tokio::test(start_paused = true)]
async fn directory_with_the_name_of_an_object_is_damage() {
    let server = server_with(&["a"]).await;
    fs::create_dir_all(server.disk.path(&file("sub/inner"))).unwrap();
    assert_eq!(server.client(Access::Restore).await.list().await.unwrap().unreadable, ["sub".parse().unwrap()]);
    assert_eq!(server.disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(1, "sub"));
    server.delete("sub").await.unwrap();
    assert_eq!(server.damage().await, None);
}

#[tokio::test(start_paused = true)]
async fn mirror_catches_up_when_its_disk_has_room_again() {
    let server = server_with(&["a"]).await;
    server.disk.mirror_faults.set(Fault::WritesFail(ENOSPC));
    server.put("b", 10).await.unwrap();
    server.disk.mirror_faults.set(Fault::None);
    server.put("c", 10).await.unwrap();
    assert_eq!(fs::read_to_string(mirror(&server)).unwrap().matches(" put ").count(), 3);
}

#[tokio::test(start_paused = true)]
async fn error_of_the_process_does_not_erase_the_inventory() {
    let server = server_with(&["a"]).await;
    server.disk.remove(&file("a"));
    fs::remove_file(mirror(&server)).unwrap();
    server.disk.faults.set(Fault::BadInode("inventory", EMFILE));
    assert_eq!(server.disk.store.damage(HOME.copy).await.unwrap_err().code, Code::DiskError);
    server.disk.faults.set(Fault::None);
    assert_eq!(server.damage().await, damaged(1, "a"));
}

#[tokio::test(start_paused = true)]
async fn deletion_is_acknowledged_only_once_a_disk_has_recorded_it() {
    let mut server = server_with(&["a", "b"]).await;
    server.disk.set_faults_of_both(Fault::WritesFail(ENOSPC));
    assert_eq!(code(server.delete("a").await), Code::FreeSpaceLimit);
    assert!(!server.disk.path(&file("a")).exists(), "its room is free");
    assert_eq!(code(server.delete("a").await), Code::FreeSpaceLimit, "also for a repetition");

    server.disk.set_faults_of_both(Fault::None);
    assert_eq!(code(server.delete("a").await), Code::ObjectNotFound);

    server.restart();
    assert_eq!((server.damage().await, size(&server).await.objects), (None, 1));
}

#[tokio::test(start_paused = true)]
async fn deletion_is_recorded_later_if_both_disks_are_full() {
    for is_idle in [false, true] {
        let mut server = server_with(&["a", "b"]).await;
        server.disk.set_faults_of_both(Fault::WritesFail(ENOSPC));
        assert_eq!(code(server.delete("a").await), Code::FreeSpaceLimit);
        assert_eq!(server.damage().await, None);

        server.disk.set_faults_of_both(Fault::None);
        if is_idle {
            server.disk.store.record_deletions().await;
        } else {
            server.put("c", 10).await.unwrap();
        }

        server.restart();
        assert_eq!((server.damage().await, size(&server).await.objects), (None, if is_idle { 1 } else { 2 }));
    }
}

#[tokio::test(start_paused = true)]
async fn seal_survives_an_older_state_of_the_disk() {
    let mut server = server_with(&["a"]).await;
    let snapshot = server.disk.snapshot();
    server.copy().await.unwrap();
    server.disk.roll_back(&snapshot);
    server.restart();
    assert_eq!(code(server.put("b", 10).await), Code::ArchiveMoving);
}

#[tokio::test(start_paused = true)]
async fn either_file_is_enough_wherever_the_other_ends_or_is_damaged() {
    let mut server = server_with(&["a", "b", "c"]).await;
    server.delete("a").await.unwrap();
    server.disk.remove(&file("c"));
    let written = fs::read(own(&server)).unwrap();
    for offset in 0..written.len() {
        let mut flipped = written.clone();
        flipped[offset] ^= 1;
        for (bad, good) in [(own(&server), mirror(&server)), (mirror(&server), own(&server))] {
            for contents in [&written[..offset], &flipped] {
                fs::write(&bad, contents).unwrap();
                fs::write(&good, &written).unwrap();
                server.restart();
                assert_eq!(server.damage().await, damaged(1, "c"), "offset {offset} of {}", bad.display());
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn copy_without_an_inventory_gets_one_without_a_rewrite() {
    let mut server = server_with(&["a", "b"]).await;
    [own(&server), mirror(&server)].into_iter().for_each(|path| fs::remove_file(path).unwrap());
    let identity =
        |server: &Server| fs::metadata(server.disk.path(&file("a"))).map(|file| (file.ino(), file.mtime_nsec())).unwrap();
    let before = identity(&server);
    server.restart();
    assert_eq!((server.damage().await, identity(&server)), (None, before));

    server.disk.remove(&file("b"));
    fs::remove_file(mirror(&server)).unwrap();
    server.restart();
    assert_eq!(server.damage().await, damaged(1, "b"));
}

#[tokio::test(start_paused = true)]
async fn deletion_on_a_full_disk_is_no_damage() {
    let mut server = server_with(&["a", "b"]).await;
    server.disk.faults.set(Fault::WritesFail(ENOSPC));
    server.delete("a").await.unwrap();
    server.restart();
    assert_eq!((server.damage().await, size(&server).await.objects), (None, 1));
}

#[tokio::test(start_paused = true)]
async fn inventory_does_not_grow_with_deleted_objects() {
    let mut server = server_with(&["kept"]).await;
    let (mut client, (info, contents)) = (server.client(Access::Backup).await, crate::support::object("lock", 1));
    for _ in 0..510 {
        client.put(&info, &contents[..]).await.unwrap();
        client.delete(&info.name).await.unwrap();
    }
    for path in [own(&server), mirror(&server)] {
        assert!(fs::read_to_string(path).unwrap().lines().count() < 30);
    }
    server.restart();
    assert_eq!((server.damage().await, size(&server).await.objects), (None, 1));
}

#[tokio::test(start_paused = true)]
async fn only_the_start_reads_the_inventory() {
    let mut server = server_with(&["a", "b"]).await;
    server.disk.faults.take_inventory_reads();
    server.restart();

    server.put("c", 10).await.unwrap();
    server.delete("a").await.unwrap();
    assert_eq!(code(server.get("a", ByteRange::ALL).await), Code::ObjectNotFound);
    assert_eq!(code(server.delete("a").await), Code::ObjectNotFound);
    server.copy().await.unwrap();

    assert_eq!(server.disk.faults.take_inventory_reads(), 1);
}

#[tokio::test(start_paused = true)]
async fn object_that_the_start_could_not_record_is_recorded_later() {
    let mut server = server_with(&[]).await;
    let saved = [own(&server), mirror(&server)].map(|path| (fs::read(&path).unwrap(), path));
    server.put("a", 10).await.unwrap();
    saved.into_iter().for_each(|(contents, path)| fs::write(path, contents).unwrap());
    server.restart();
    server.disk.faults.set(Fault::DirectorySyncsFail);
    server.get("a", ByteRange::ALL).await.unwrap();
    server.disk.faults.set(Fault::None);

    server.put("a", 10).await.unwrap();

    server.disk.remove(&file("a"));
    assert_eq!(server.damage().await, damaged(1, "a"));
}

#[tokio::test(start_paused = true)]
async fn listing_replaces_a_lost_duplicate() {
    let server = server_with(&["a"]).await;
    fs::remove_file(mirror(&server)).unwrap();
    server.client(Access::Restore).await.list().await.unwrap();
    assert!(fs::read_to_string(mirror(&server)).unwrap().contains(" put a "));
}

#[tokio::test(start_paused = true)]
async fn next_process_rewrites_an_inventory_whose_sync_has_failed() {
    let mut server = server_with(&["a"]).await;
    fs::remove_file(own(&server)).unwrap();
    server.restart();
    server.disk.faults.set(Fault::DirectorySyncsFail);
    server.get("a", ByteRange::ALL).await.unwrap();
    server.disk.faults.set(Fault::None);
    let inode = |server: &Server| fs::metadata(own(server)).unwrap().ino();
    let unsynced = inode(&server);

    server.restart();

    assert_eq!(server.damage().await, None);
    assert_ne!(inode(&server), unsynced);
}

/// This format is stored. It must stay readable.
#[tokio::test(start_paused = true)]
async fn first_format_is_read() {
    let mut server = server_with(&[]).await;
    fs::write(own(&server), include_str!("inventory-1.txt")).unwrap();
    server.restart();
    assert_eq!((server.damage().await, size(&server).await), (damaged(2, "b"), Size { bytes: 17, objects: 2 }));
    assert_eq!(code(server.put("d", 10).await), Code::ArchiveMoving);
}
