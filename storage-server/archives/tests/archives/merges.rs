//! Merges. The server under test has the former home; the copy on its second disk has become the home, and the two have diverged.

use bursar_archives::{Pair, Source, merge, read_back, repair};
use bursar_domain::{archive::Size, unknown_copy::Label};
use bursar_protocol::{Access, ArchiveRefusalCode as Code, MergeTerms, Ticket};

use crate::support::{HOME, MIB, MOVE, ROUTE, Server, code, damaged, file, generation, object};

const PAIR: Pair = Pair { id: MOVE, leftover: HOME, home: ROUTE.to };
const TERMS: MergeTerms = MergeTerms { fence: generation(20), reserve_percent: 0 };

/// Both copies have `both`. The former home also has `late`, and other contents as `replaced`.
async fn diverged() -> Server {
    let server = Server::start().await;
    for name in ["both", "replaced"] {
        server.put(name, 10).await.unwrap();
    }
    server.copy().await.unwrap();
    let mut client = server.client_with(Ticket { fence: generation(11), ..server.ticket(Access::Backup) }).await;
    client.delete(&"replaced".parse().unwrap()).await.unwrap();
    for (info, contents) in [object("late", 3 * MIB), object("replaced", 20)] {
        client.put(&info, &contents[..]).await.unwrap();
    }
    server
}

async fn merge_leftover(server: &Server) {
    merge(PAIR, TERMS, Source::Local(server.target.store.clone()), &server.disk.store).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn merge_keeps_the_objects_of_both_copies() {
    let server = diverged().await;
    let conflict = format!("object.replaced.conflict-{:.12}", object("replaced", 20).0.hash.to_string());
    for _repetition in 0..2 {
        merge_leftover(&server).await;
        let names = server.target.names(&PAIR.home.copy.to_string());
        assert_eq!(names, ["inventory", "object.both", "object.late", "object.replaced", &conflict]);
    }
    assert_eq!(server.target.store.scrub(PAIR.home.copy, None).await.unwrap(), None);
    let size = server.target.store.describe(PAIR.home.copy).await.unwrap().unwrap().size;
    assert_eq!(size, Size { bytes: 3 * MIB as u64 + 40, objects: 4 });
}

#[tokio::test(start_paused = true)]
async fn merged_leftover_refuses_the_tickets_for_it() {
    let server = diverged().await;
    merge_leftover(&server).await;
    let mut client = server.client_with(Ticket { fence: TERMS.fence, ..server.ticket(Access::Backup) }).await;
    let (info, contents) = object("too-late", 1);
    assert_eq!(code(client.put(&info, &contents[..]).await), Code::ArchiveMoving);
}

#[tokio::test(start_paused = true)]
async fn objects_of_a_vanished_leftover_are_damage_of_the_home() {
    let server = diverged().await;
    std::fs::remove_dir_all(server.disk.path(&HOME.copy.to_string())).unwrap();
    merge_leftover(&server).await;
    assert_eq!(server.target.store.damage(PAIR.home.copy).await.unwrap(), damaged(1, "late"));
}

#[tokio::test(start_paused = true)]
async fn merge_fills_a_home_whose_directory_is_missing() {
    let server = diverged().await;
    std::fs::remove_dir_all(server.target.path(&PAIR.home.copy.to_string())).unwrap();
    merge_leftover(&server).await;
    assert!(server.target.names(&PAIR.home.copy.to_string()).contains(&"object.late".to_owned()));
    assert_eq!(server.target.store.damage(PAIR.home.copy).await.unwrap(), damaged(2, "both"));
}

#[tokio::test(start_paused = true)]
async fn object_that_the_leftover_has_lost_is_damage_of_the_home() {
    type Strike = fn(&Server);
    let accidents: [Strike; 2] = [|server| server.disk.damage(&file("late"), MIB), |server| server.disk.remove(&file("late"))];
    for strike in accidents {
        let server = diverged().await;
        strike(&server);
        merge_leftover(&server).await;
        assert_eq!(server.target.reopen().damage(PAIR.home.copy).await.unwrap(), damaged(1, "late"));
        let confirmed = read_back(PAIR, Source::Local(server.target.store.clone()), &server.disk.store).await;
        assert_eq!(code(confirmed), Code::ObjectDamaged);
    }
}

#[tokio::test(start_paused = true)]
async fn file_that_returns_to_the_leftover_repairs_the_home() {
    let server = diverged().await;
    let path = server.disk.path(&file("late"));
    let saved = std::fs::read(&path).unwrap();
    server.disk.remove(&file("late"));
    merge_leftover(&server).await;
    std::fs::write(path, saved).unwrap();

    assert_eq!(repair(PAIR, Source::Local(server.disk.store.clone()), &server.target.store).await.unwrap(), 1);

    assert_eq!(server.target.store.scrub(PAIR.home.copy, None).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn leftover_whose_directory_returns_repairs_a_repository() {
    let server = diverged().await;
    let mut client = server.client_with(Ticket { fence: generation(11), ..server.ticket(Access::Backup) }).await;
    let (pack, contents) = object(&format!("data.{}.5", "a".repeat(64)), 10);
    client.put(&pack, &contents[..]).await.unwrap();
    let directory = server.disk.path(&HOME.copy.to_string());
    std::fs::rename(&directory, server.disk.path("away")).unwrap();
    merge_leftover(&server).await;
    std::fs::rename(server.disk.path("away"), &directory).unwrap();

    assert_eq!(repair(PAIR, Source::Local(server.disk.store.clone()), &server.target.store).await.unwrap(), 1);

    assert!(server.target.names(&PAIR.home.copy.to_string()).contains(&format!("object.{}", pack.name)));
}

#[tokio::test(start_paused = true)]
async fn label_is_synced_and_can_be_replaced() {
    let server = Server::start().await;
    for name in ["ann", "renamed"] {
        let label = Label { guid: "5f0c".into(), name: name.into(), platform: "linux".into() };
        server.disk.store.label(HOME.copy, label.clone()).await.unwrap();
        assert_eq!(server.disk.reopen().describe(HOME.copy).await.unwrap().unwrap().label, Some(label));
    }
    assert_eq!(server.disk.faults.synced_files().iter().filter(|name| name.ends_with("label")).count(), 2);
}

/// The former home loses an object that the new one never had.
async fn merge_after_loss_of(name: &str) -> Server {
    let server = diverged().await;
    let mut client = server.client_with(Ticket { fence: generation(11), ..server.ticket(Access::Backup) }).await;
    let (info, contents) = object(name, 0);
    client.put(&info, &contents[..]).await.unwrap();
    server.disk.remove(&file(name));
    merge_leftover(&server).await;
    server
}

fn merge_marker() -> String {
    format!("locks.{}.1", "0".repeat(64))
}

#[tokio::test(start_paused = true)]
async fn lost_lock_of_a_prune_gets_the_merge_marker() {
    let server = merge_after_loss_of(&format!("locks.{}.5", "a".repeat(64))).await;
    assert!(server.target.names(&PAIR.home.copy.to_string()).contains(&format!("object.{}", merge_marker())));
}

#[tokio::test(start_paused = true)]
async fn lost_merge_marker_of_the_leftover_is_no_damage_of_the_home() {
    let server = merge_after_loss_of(&merge_marker()).await;
    assert_eq!(server.target.store.damage(PAIR.home.copy).await.unwrap(), None);
}
