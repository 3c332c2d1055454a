//! The acceptance of a loss at a source, whose mirror follows each removal.

use std::collections::BTreeSet;

use bursar_archives::Entry;
use bursar_domain::repository::Acceptance;
use bursar_protocol::ObjectName;

use super::*;

/// Both copies have two packs. Returns their names.
async fn mirror_two_packs(sites: &Sites) -> [String; 2] {
    put(&sites.source, Data, "one", 1_000).await;
    put(&sites.source, Data, "other", 1_000).await;
    sites.sync().await;
    objects(&sites.source).try_into().unwrap()
}

async fn lose(server: &Server, name: &str) {
    server.disk.remove(&path(server, name));
    assert!(server.disk.store.scrub(server.home(), None).await.unwrap().is_some());
}

/// The ledger has issued these terms at `revision`, for the loss of up to two objects.
async fn accept_loss(source: &Server, revision: u64, beyond_repair: &BTreeSet<ObjectName>) {
    let issued = generation(revision);
    let acceptance = Some(Acceptance { objects: 2, needs_other_copy: true, requested: issued });
    let stored = source.terms.store(Terms { issued, acceptance, ..terms(HOME, Access::Backup) }).await.unwrap();
    source.disk.store.carry_out(&source.terms, stored, beyond_repair, source.clock.now()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn loss_spares_an_object_that_the_mirror_has() {
    let sites = repositories().await;
    let source = &sites.source;
    let [lost, mirrored] = mirror_two_packs(&sites).await;
    lose(&sites.mirror, &lost).await;
    lose(source, &lost).await;
    lose(source, &mirrored).await;

    accept_loss(source, 7, &source.mirrors.beyond_repair(HOME.copy).await.unwrap()).await;
    assert_eq!(source.damage().await, damaged(2, &lost));

    assert_eq!(source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, &mirrored, true));
    accept_loss(source, 8, &source.mirrors.beyond_repair(HOME.copy).await.unwrap()).await;
    assert_eq!((source.damage().await, objects(source)), (None, vec![mirrored]));
}

#[tokio::test(start_paused = true)]
async fn loss_spares_an_object_that_vanishes_later() {
    let sites = repositories().await;
    let source = &sites.source;
    let [lost, mirrored] = mirror_two_packs(&sites).await;
    lose(&sites.mirror, &lost).await;
    lose(source, &lost).await;
    let beyond_repair = source.mirrors.beyond_repair(HOME.copy).await.unwrap();
    source.disk.remove(&file(&mirrored));

    accept_loss(source, 7, &beyond_repair).await;

    assert_eq!(source.damage().await, damaged(2, &lost));
}

#[tokio::test(start_paused = true)]
async fn loss_spares_an_object_whose_file_has_come_back_to_the_mirror() {
    let sites = repositories().await;
    let source = &sites.source;
    let [name, _] = mirror_two_packs(&sites).await;
    let mirrored_file = sites.mirror.disk.path(&path(&sites.mirror, &name));
    let contents = fs::read(&mirrored_file).unwrap();
    sites.mirror.disk.damage(&path(&sites.mirror, &name), 500);
    assert!(sites.mirror.disk.store.scrub(MIRROR.copy, None).await.unwrap().is_some());
    lose(source, &name).await;
    fs::write(mirrored_file, contents).unwrap();

    accept_loss(source, 7, &source.mirrors.beyond_repair(HOME.copy).await.unwrap()).await;

    assert_eq!(source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, &name, false));
}

#[tokio::test(start_paused = true)]
async fn lost_pack_is_listed_with_the_bytes_that_are_left() {
    let source = repositories().await.source;
    for name in ["one", "two", "three"] {
        put(&source, Data, name, 1_000).await;
    }
    let [missing, truncated, _] = objects(&source).try_into().unwrap();
    fs::File::options().write(true).open(source.disk.path(&file(&truncated))).unwrap().set_len(56 + 400).unwrap();
    lose(&source, &missing).await;

    let request = RepositoryRequest { repository: NAME, secret: secret(), operation: RepositoryOperation::List(Data) };
    let mut listing = source.repositories.execute(&request, &mut Body(None)).await.unwrap();

    let entries = listing.chunks.next().await.unwrap().unwrap();
    assert_eq!(Vec::from_iter(Entry::all_in(&entries).unwrap().map(|entry| entry.size)), [0, 400, 1_000]);
}
