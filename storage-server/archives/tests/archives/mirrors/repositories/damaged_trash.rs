//! Objects that enter and leave the trash with damage that no read has found yet.

use super::*;

const IN_HEADER: usize = 20;

/// Both copies have one pack. Returns its key, its name, and a time before any deletion.
async fn mirror_a_pack(sites: &Sites) -> (ObjectKey, String, Timestamp) {
    let pack = put(&sites.source, Data, "pack", 1_000).await;
    sites.sync().await;
    (pack, objects(&sites.source).remove(0), sites.source.clock.now())
}

/// The source has a pack without a hash outside its trash, and the mirror has it intact in its trash. Returns its name.
async fn roll_back_a_pack_without_a_hash(sites: &mut Sites) -> String {
    let (pack, name, before) = mirror_a_pack(sites).await;
    delete(&sites.source, pack).await;
    sites.sync().await;
    roll_back(&sites.source, before).await;
    fs::write(sites.source.disk.path(&file(&name)), "truncated").unwrap();
    sites.source.disk.remove(&format!("{}/inventory", HOME.copy));
    lose_duplicate_inventories(&mut sites.source);
    name
}

#[tokio::test(start_paused = true)]
async fn deletion_finds_a_damaged_header_and_keeps_the_hash() {
    let sites = repositories().await;
    let (pack, name, before) = mirror_a_pack(&sites).await;
    sites.source.disk.damage(&file(&name), IN_HEADER);

    delete(&sites.source, pack).await;
    assert_eq!(sites.source.damage().await, damaged(1, &objects(&sites.source)[0]));
    roll_back(&sites.source, before).await;

    assert!(is_equal(sites.source.mirrors.compare(HOME.copy).await.unwrap()), "both inventories have the hash");
    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, &name, false));
    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn file_of_another_object_is_still_damaged_after_a_rollback() {
    let sites = repositories().await;
    let (pack, name, before) = mirror_a_pack(&sites).await;
    put(&sites.source, Index, "index", 10).await;
    let index = objects(&sites.source).remove(1);
    fs::copy(sites.source.disk.path(&file(&index)), sites.source.disk.path(&file(&name))).unwrap();

    delete(&sites.source, pack).await;
    roll_back(&sites.source, before).await;

    assert_eq!(sites.source.disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(1, &name));
}

#[tokio::test(start_paused = true)]
async fn object_without_a_hash_is_repaired_from_the_trash_of_the_mirror() {
    let mut sites = repositories().await;
    let name = roll_back_a_pack_without_a_hash(&mut sites).await;

    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, &name, false));

    assert_eq!(sites.source.disk.store.used_bytes(), sites.mirror.disk.store.used_bytes());
    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn mirror_follows_the_rollback_of_an_object_without_a_hash() {
    let mut sites = repositories().await;
    let name = roll_back_a_pack_without_a_hash(&mut sites).await;

    sites.send().await.unwrap();

    assert_eq!((objects(&sites.mirror), sites.mirror.damage().await), (vec![name], None));
}

#[tokio::test(start_paused = true)]
async fn deletions_wait_if_a_rollback_restores_an_object_that_both_copies_lack() {
    let sites = repositories().await;
    let (pack, _, before) = mirror_a_pack(&sites).await;
    put(&sites.source, Index, "index", 10).await;
    delete(&sites.source, pack).await;
    sites.sync().await;
    for server in [&sites.source, &sites.mirror] {
        server.disk.damage(&path(server, &objects(server)[0]), IN_HEADER);
    }

    roll_back(&sites.source, before).await;

    assert_eq!(sites.send().await.unwrap(), Comparison::DeletionsDeferred);
    assert_eq!(visible(&sites.mirror), ["data", "index"]);
}
