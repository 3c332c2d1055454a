//! A leftover and its home. The server under test has the home; the leftover is on its second disk, as on another server.

use std::fs;

use bursar_archives::{ClientError, Pair, Source, read_back, repair};
use bursar_domain::{ServerId, archive::Damage};
use bursar_protocol::{Access, ArchiveRefusalCode as Code, ByteRange, ObjectInfo, Ticket};

use crate::support::{HOME, MIB, MOVE, ROUTE, Server, code, damaged, file, generation, object};

/// A cancelled move has left a complete copy behind.
const PAIR: Pair = Pair { id: MOVE, leftover: ROUTE.to, home: HOME };

async fn server_with_leftover() -> Server {
    let server = Server::start().await;
    for (name, size) in [("a", 0), ("b", 5 * MIB), ("c", 10)] {
        server.put(name, size).await.unwrap();
    }
    server.copy().await.unwrap();
    *server.projection.pair.lock().unwrap() = Some(PAIR);
    server
}

async fn confirm(server: &Server) -> Result<(), ClientError> {
    read_back(PAIR, server.source_for(PAIR.leftover.server), &server.target.store).await
}

async fn repair_home(server: &Server) -> u64 {
    repair(PAIR, Source::Local(server.target.store.clone()), &server.disk.store).await.unwrap()
}

/// Deletes `c`, and puts an object of 20 bytes.
async fn change_after_the_move(server: &Server, name: &str) {
    let mut client = server.client_with(Ticket { fence: generation(11), ..server.ticket(Access::Backup) }).await;
    let (info, contents) = object(name, 20);
    client.delete(&"c".parse().unwrap()).await.unwrap();
    client.put(&info, &contents[..]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn home_confirms_what_it_has_or_its_device_has_deleted() {
    let server = server_with_leftover().await;
    change_after_the_move(&server, "new").await;
    confirm(&server).await.unwrap();
    assert_eq!(repair_home(&server).await, 0);
}

#[tokio::test(start_paused = true)]
async fn damaged_home_confirms_only_after_its_repair() {
    type Strike = fn(&Server);
    let accidents: [(&str, Strike); 4] = [
        ("flipped", |server| server.disk.damage(&file("b"), 3 * MIB)),
        ("truncated", |server| fs::write(server.disk.path(&file("b")), "").unwrap()),
        ("removed", |server| ["a", "b"].into_iter().for_each(|name| server.disk.remove(&file(name)))),
        ("directory removed", |server| fs::remove_dir_all(server.disk.path(&HOME.copy.to_string())).unwrap()),
    ];
    for (accident, strike) in accidents {
        let server = server_with_leftover().await;
        strike(&server);
        assert!(matches!(code(confirm(&server).await), Code::ObjectDamaged | Code::ArchiveNotHere), "{accident}");
        assert!(server.disk.store.known_damage().contains_key(&HOME.copy), "{accident}");

        assert!(repair_home(&server).await > 0, "{accident}");
        confirm(&server).await.unwrap();
        assert!(server.get("b", ByteRange::ALL).await.unwrap() == object("b", 5 * MIB).1, "{accident}");
        assert_eq!((server.damage().await, server.disk.store.used_bytes()), (None, 5 * MIB as u64 + 10));
        assert_eq!(code(server.put("d", 1).await), Code::ArchiveMoving, "{accident}: the seal remains");
    }
}

#[tokio::test(start_paused = true)]
async fn repair_names_what_the_leftover_cannot_replace() {
    let server = server_with_leftover().await;
    change_after_the_move(&server, "c").await;
    server.target.damage(&format!("{}/object.b", PAIR.leftover.copy), MIB);
    fs::remove_dir_all(server.disk.path(&HOME.copy.to_string())).unwrap();
    assert_eq!(repair_home(&server).await, 1);
    assert_eq!(server.damage().await, damaged(2, "b"));
    assert_eq!(server.disk.names(&HOME.copy.to_string()), ["inventory", "object.a"]);
    assert_eq!(code(confirm(&server).await), Code::ObjectDamaged);
}

/// A repository renames an object when it moves to the trash.
#[tokio::test(start_paused = true)]
async fn repair_finds_the_contents_under_another_name() {
    let server = server_with_leftover().await;
    let mut client = server.client_with(Ticket { fence: generation(11), ..server.ticket(Access::Backup) }).await;
    let (info, contents) = object("c", 10);
    client.put(&ObjectInfo { name: "renamed".parse().unwrap(), ..info }, &contents[..]).await.unwrap();
    server.disk.remove(&file("renamed"));

    assert_eq!(repair_home(&server).await, 1);

    assert_eq!(server.get("renamed", ByteRange::ALL).await.unwrap(), contents);
}

#[tokio::test(start_paused = true)]
async fn file_with_other_contents_is_neither_confirmed_nor_overwritten() {
    let (server, other) = (server_with_leftover().await, Server::start().await);
    other.put("c", 11).await.unwrap();
    fs::copy(other.disk.path(&file("c")), server.disk.path(&file("c"))).unwrap();
    assert_eq!(code(confirm(&server).await), Code::ObjectDamaged);
    assert_eq!((repair_home(&server).await, server.damage().await), (0, damaged(1, "c")));
}

#[tokio::test(start_paused = true)]
async fn home_without_an_inventory_is_not_created_again() {
    let server = server_with_leftover().await;
    server.disk.store.delete(HOME.copy).await.unwrap();
    assert_eq!(repair_home(&server).await, 0);
    assert_eq!(server.damage().await, Some(Damage::Missing));
    assert!(server.disk.store.known_damage().is_empty());
    assert_eq!(code(confirm(&server).await), Code::ArchiveNotHere);
}

#[tokio::test(start_paused = true)]
async fn leftover_serves_only_the_server_of_its_home() {
    let (server, switched) = (server_with_leftover().await, Pair { id: MOVE, leftover: HOME, home: ROUTE.to });
    server.target.remove(&format!("{}/object.b", ROUTE.to.copy));
    for (known, caller) in [(None, 2), (Some(PAIR), 2), (Some(switched), 3)] {
        *server.projection.pair.lock().unwrap() = known;
        assert_eq!(code(repair(switched, server.source_for(ServerId(caller)), &server.target.store).await), Code::ServerBusy);
    }
    assert_eq!(repair(switched, server.source_for(ServerId(2)), &server.target.store).await.unwrap(), 1);
    assert_eq!(server.target.store.scrub(ROUTE.to.copy, None).await.unwrap(), None);
}
