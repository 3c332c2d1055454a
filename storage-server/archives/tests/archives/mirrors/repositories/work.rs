//! The state in memory serves requests and passes, so their work on the disk does not grow with the inventory.

use bursar_domain::archive::Damage;

use super::*;

#[tokio::test(start_paused = true)]
async fn pass_reads_no_inventory() {
    let sites = repositories().await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    sites.sync().await;
    let take_reads = || [&sites.source, &sites.mirror].map(|server| server.disk.faults.take_inventory_reads());
    take_reads();

    put(&sites.source, Snapshots, "snapshot", 10).await;
    delete(&sites.source, pack).await;
    sites.sync().await;

    assert_eq!(visible(&sites.mirror), ["snapshots"]);
    assert_eq!(take_reads(), [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn deletions_of_vanished_objects_share_one_audit() {
    let source = repositories().await.source;
    let mut packs = Vec::new();
    for number in 0..5 {
        packs.push(put(&source, Data, &number.to_string(), 10).await);
    }
    objects(&source).iter().for_each(|name| source.disk.remove(&file(name)));
    source.disk.faults.take_inventory_reads();

    for pack in packs {
        delete(&source, pack).await;
    }

    assert_eq!(source.disk.faults.take_inventory_reads(), 1);
    assert!(matches!(source.damage().await, Some(Damage::Objects { count: 5, .. })));
}
