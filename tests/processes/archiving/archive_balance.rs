//! Balancing and draining with real processes, and the speed of a copy.

use std::{ops::Range, process::Command, time::Duration};

use bursar_protocol::ArchiveRefusalCode;
use bursar_testing::{Dice, scaled, until_with_backoff};
use bursar_wire::{
    archives::{Archive, TicketAccess},
    client::Change,
    drains::{Drain, DrainState, StartDrain},
    moves::{Move, MoveStage},
    store_points::StorePoint,
};
use futures_util::{StreamExt, stream};
use serde_json::json;
use tokio::time::Instant;

use crate::support::{
    Fleet,
    archives::{Objects, Vault, assert_restorable, connect, create_archive, fill, list, put, read},
    measurement::{setting, start_node},
    storage::refused,
    until,
};

const KIB: usize = 1 << 10;
const VARIANCE_PERCENT: u64 = 5;

#[tokio::test(flavor = "multi_thread")]
async fn uneven_archives_end_within_the_variance() {
    balance(Fleet::single_node().await, scaled(48, 120)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; run by `make soak`"]
async fn two_thousand_archives_end_within_the_variance() {
    balance(start_node().await, setting("SOAK_ARCHIVES", 2_000)).await;
}

async fn balance(fleet: Fleet, count: u64) {
    // Given: three of six store points hold all archives, and the first has two thirds of them.
    let vault = Vault::new(fleet, 3, 2).await;
    let quota = count * 48 * KIB as u64;
    let mut archives = Vec::new();
    for (open, numbers) in [(1, 0..count * 2 / 3), (2, count * 2 / 3..count * 9 / 10), (3, count * 9 / 10..count)] {
        for id in 1..=6 {
            vault
                .patch(&format!("store-points/{id}"), json!({ "accepting_new_archives": id == open, "quota_bytes": quota }))
                .await;
        }
        archives.extend(create_archives(&vault, numbers).await);
    }
    let total: u64 = archives.iter().flat_map(|(_, objects)| objects.values()).map(|object| object.size).sum();
    until("the sizes are reported", async || (stored_bytes(&vault).await.iter().sum::<u64>() == total).then_some(())).await;
    let spread = |bytes: &[u64]| (bytes.iter().max().expect("six") - bytes.iter().min().expect("six")) * 100;
    let before = stored_bytes(&vault).await;
    assert!(spread(&before) > 5 * VARIANCE_PERCENT * quota, "{before:?} of {quota}");

    // When
    for id in 1..=6 {
        vault.patch(&format!("store-points/{id}"), json!({ "accepting_new_archives": true })).await;
    }
    let balancing = json!({ "enabled": true, "allowed_variance_percent": VARIANCE_PERCENT, "concurrency": 32 });
    vault.patch("destinations/1", json!({ "balancing": balancing })).await;
    let begun = Instant::now();

    // Then
    until_with_backoff(Duration::from_secs(60 + count / 2), "the destination is balanced", async || {
        let is_even = spread(&stored_bytes(&vault).await) <= VARIANCE_PERCENT * quota;
        (is_even && list::<Move>(&vault.client, "moves", Some("active=true")).await.is_empty()).then_some(())
    })
    .await;
    let took = begun.elapsed();
    vault.until_only_homes_exist().await;
    let (after, moves) = (stored_bytes(&vault).await, list::<Move>(&vault.client, "moves", None).await);
    println!("{count} archives, quota {quota}: {before:?} before, {after:?} after {} moves in {took:.1?}", moves.len());
    assert!(spread(&after) <= VARIANCE_PERCENT * quota && after.iter().sum::<u64>() == total, "{after:?}");
    assert!(moves.iter().all(|row| row.end.is_none()), "no move may fail");
    for (archive, objects) in &archives {
        assert_restorable(&vault.client, *archive, objects).await;
    }
}

/// Creates archives of one to three objects, several at a time.
async fn create_archives(vault: &Vault, numbers: Range<u64>) -> Vec<(u64, Objects)> {
    let create = |number| async move {
        let mut dice = Dice::of(&format!("archive {number}"));
        let sizes: Vec<_> = (0..dice.within(1..4)).map(|_| dice.within(0..32 * KIB)).collect();
        let archive = create_archive(&vault.client, number).await.id;
        (archive, fill(&vault.client, archive, &sizes).await)
    };
    stream::iter(numbers).map(create).buffer_unordered(16).collect().await
}

async fn stored_bytes(vault: &Vault) -> Vec<u64> {
    list::<StorePoint>(&vault.client, "store-points", None).await.iter().map(|row| row.archives.stored_bytes).collect()
}

/// Two servers with a store point each, and an archive of 64 KiB on the first.
async fn vault_with_archive() -> (Vault, u64, Objects) {
    let vault = Vault::new(Fleet::single_node_with_window(5_000).await, 2, 1).await;
    let archive = create_archive(&vault.client, 1).await;
    assert_eq!(archive.home.store_point, 1);
    let objects = fill(&vault.client, archive.id, &[32 * KIB, 32 * KIB]).await;
    (vault, archive.id, objects)
}

async fn assert_stays_home(vault: &Vault, archive: u64, objects: &Objects) {
    assert_eq!(read::<Archive>(&vault.client, &format!("archives/{archive}")).await.home.store_point, 1);
    assert_restorable(&vault.client, archive, objects).await;
    put(&mut connect(&vault.client, archive, TicketAccess::Backup).await, "later", 1).await.expect("the archive accepts backups");
}

#[tokio::test]
async fn move_to_a_target_that_fills_up_fails() {
    let (vault, archive, objects) = vault_with_archive().await;
    vault.patch("store-points/2", json!({ "quota_bytes": 80 * KIB })).await;
    vault.limit_moves(Some(32 * KIB as u64)).await;
    let id = vault.start_move(archive, 2).await;
    put(&mut connect(&vault.client, archive, TicketAccess::Backup).await, "large", 32 * KIB)
        .await
        .expect("a write during a move");

    let failed = vault.until_stage(id, MoveStage::Failed).await;
    assert_eq!(failed.end.expect("a reason").code, "target_full");
    vault.until_only_homes_exist().await;
    assert_stays_home(&vault, archive, &objects).await;
}

#[tokio::test]
async fn move_to_a_target_that_is_gone_fails() {
    let (mut vault, archive, objects) = vault_with_archive().await;
    vault.set_policy(365, 1).await;
    vault.limit_moves(Some(KIB as u64)).await;
    let id = vault.start_move(archive, 2).await;
    vault.until_stage(id, MoveStage::Copying).await;
    vault.servers[1].kill();

    let failed = vault.until_stage(id, MoveStage::Failed).await;
    assert_eq!(failed.end.expect("a reason").code, "target_unavailable");
    assert_stays_home(&vault, archive, &objects).await;
    vault.servers[1].start();
    vault.until_only_homes_exist().await;
}

#[tokio::test]
async fn cancelled_drain_can_be_repeated() {
    let (vault, archive, objects) = vault_with_archive().await;
    let mut old_ticket = connect(&vault.client, archive, TicketAccess::Backup).await;
    assert_eq!(refused(vault.client.delete("store-points/1", Change::default()).await), (409, "in_use".to_owned()));
    let retire = StartDrain { store_point: Some(1), retire: true, ..StartDrain::default() };

    vault.limit_moves(Some(KIB as u64)).await;
    vault.client.post("drains", &retire, Change::default()).await.expect("a drain");
    until("a move is planned", async || list::<Move>(&vault.client, "moves", None).await.pop()).await;
    vault.until_stage(1, MoveStage::Copying).await;
    vault.client.act("drains/1/cancel", Change::default()).await.expect("the drain is cancelled");
    vault.until_stage(1, MoveStage::Cancelled).await;
    vault.until_only_homes_exist().await;
    assert_stays_home(&vault, archive, &objects).await;

    vault.limit_moves(None).await;
    vault.client.post("drains", &retire, Change::default()).await.expect("another drain");
    let drain = until("the drain finishes", async || {
        Some(read::<Drain>(&vault.client, "drains/2").await).filter(|drain| drain.state == DrainState::Finished)
    })
    .await;
    assert_eq!((drain.moved.archives, drain.moved.bytes), (1, 64 * KIB as u64 + 1));
    assert_eq!(stored_bytes(&vault).await, [drain.moved.bytes], "the first store point is removed");
    assert_restorable(&vault.client, archive, &objects).await;
    let refusal = put(&mut old_ticket, "too-late", 1).await.expect_err("the former home accepts nothing").code();
    assert!(matches!(refusal, Some(ArchiveRefusalCode::ArchiveNotHere | ArchiveRefusalCode::StorePointOffline)), "{refusal:?}");
}

/// Moves an archive back and forth, and copies its directory with `cp` before each move. The time of a move includes its steps in
/// the ledger, up to the switch.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes gigabytes; run by `make soak`"]
async fn copy_is_nearly_as_fast_as_cp() {
    let vault = Vault::new(start_node().await, 2, 1).await;
    let id = create_archive(&vault.client, 1).await.id;
    let mebibytes = setting("SOAK_COPY_MIB", 1_024);
    fill(&vault.client, id, &vec![16 << 20; mebibytes as usize / 16]).await;
    let shell = |script: String| assert!(Command::new("sh").args(["-ec", &script]).status().expect("a shell").success());
    let mut ratios = Vec::new();
    for _ in 0..5 {
        let archive: Archive = read(&vault.client, &format!("archives/{id}")).await;
        let (source, target) = (vault.directory_of(&archive), vault.fleet.folder().join("copied"));
        let (source, target) = (source.display(), target.display());
        // Both read from the disk, as they would with an archive that is larger than the memory.
        let evict = format!("sync -f {source}; for file in {source}/*; do dd if=$file iflag=nocache count=0 status=none; done");
        shell(evict.clone());
        let begun = Instant::now();
        shell(format!("cp -r --reflink=never {source} {target}; sync -f {target}"));
        let cp = begun.elapsed();
        shell(format!("rm -r {target}; {evict}"));

        let begun = Instant::now();
        let moving = vault.start_move(id, 3 - archive.home.store_point).await;
        let is_switched = async || !read::<Move>(&vault.client, &format!("moves/{moving}")).await.stage.is_active();
        let mut poll = tokio::time::interval(Duration::from_millis(20));
        while !is_switched().await {
            poll.tick().await;
        }
        let moved = begun.elapsed();
        vault.until_stage(moving, MoveStage::Cleaned).await;
        println!("{mebibytes} MiB: cp {cp:.2?}, move {moved:.2?}");
        ratios.push(cp.div_duration_f64(moved));
    }
    ratios.sort_by(f64::total_cmp);
    println!("speed of a move relative to cp: {ratios:.2?}");
    assert!(ratios[2] >= 0.7, "the median is {:.2}", ratios[2]);
}
