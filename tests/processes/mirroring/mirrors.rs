//! A mirror follows its source, and is valid at every moment.

use std::{collections::BTreeSet, time::Duration};

use bursar_testing::{Dice, scaled};
use bursar_wire::{alerts::AlertCondition, archives::TicketAccess, mirrors::MirrorState, moves::MoveStage};
use tokio::time::sleep;

use crate::support::{
    archives::{Vault, connect, create_archive, fill, put},
    disk::delete_directory,
    mirrors::{file_names, have_same_objects, object_files, snapshots_in, trash_of},
    restic::{Laptop, back_up_and_prune},
    shell::Shell,
    storage::alerts,
    until,
};

#[tokio::test(flavor = "multi_thread")]
async fn mirror_is_valid_wherever_its_server_is_killed() {
    let (mut laptop, [_, mirror]) = Laptop::mirrored(1).await;
    // Even an index and a snapshot then take a while.
    laptop.vault.mirror("--mirror-rate 8KB");
    let mut busy = laptop.repeat("laptop", &back_up_and_prune(2_000));
    let (mut dice, mut kills, mut interrupted, mut seen) = (Dice::of("kills of a mirror"), 0, 0, BTreeSet::new());
    let has_pruned = || trash_of(&mirror).iter().any(|file| file.starts_with("object.data."));

    while kills < scaled(5, 25) || interrupted == 0 || !has_pruned() {
        // The moment of a kill is within a pass: after some changes of the directory, and a random time.
        for _ in 0..dice.within(1..4) {
            let before = file_names(&mirror);
            until("the mirror changes", async || {
                busy.expect_running();
                (file_names(&mirror) != before).then_some(())
            })
            .await;
        }
        sleep(Duration::from_millis(dice.below(30))).await;
        laptop.vault.offsite_server().kill();
        kills += 1;
        let newest = object_files(&mirror).into_iter().max_by_key(|file| file.rsplit('.').next().map(str::to_owned));
        interrupted += usize::from(newest.is_some_and(|file| file.starts_with("object.data.")));
        seen.extend(snapshots_in(&mirror));
        assert!(!snapshots_in(&mirror).is_empty(), "the source always has a snapshot");
        laptop.shell.output_of(&format!("bursar archive export {} --out exported", mirror.display()));
        laptop.vault.offsite_server().start();
        laptop.shell.output_of("restic --no-cache -r exported check --read-data && rm -r exported");
    }
    println!("{kills} kills, {interrupted} of them between a pack and its index; the mirror had {} snapshots", seen.len());

    laptop.shell.output_of("touch stop");
    assert!(busy.ended().await.success(), "{}", busy.messages());
    laptop.vault.until_mirrored(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copying_needs_no_authority() {
    let mut vault = Vault::with_offsite(1, 1).await;
    vault.mirror("");
    let archive = create_archive(&vault.client, 1).await.id;
    fill(&vault.client, archive, &[1_000, 1_000]).await;
    let copies = vault.until_mirrored(archive).await;
    let mut backup = connect(&vault.client, archive, TicketAccess::Backup).await;
    let until_copied = async |what| until(what, async || have_same_objects(&copies).then_some(())).await;

    vault.fleet.kill_all();
    put(&mut backup, "first", 1_000).await.expect("the object is stored");
    until_copied("a new object is copied").await;

    // Only the disks know of these changes afterwards.
    vault.offsite_server().kill();
    put(&mut backup, "second", 1_000).await.expect("the object is stored");
    backup.delete(&"1.0".parse().expect("a name")).await.expect("the object is deleted");
    vault.servers[0].kill();
    vault.servers.iter_mut().for_each(|server| server.start());
    until_copied("the changes before the restart are copied").await;

    until("the source accepts a put", async || put(&mut backup, "third", 1_000).await.ok()).await;
    until_copied("a change after the restart is copied").await;
    assert_eq!(Vec::from_iter(object_files(&copies[1])), ["object.1.1", "object.first", "object.second", "object.third"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_without_its_directory_and_journals_is_copied_again() {
    let (mut laptop, [_, mirror]) = Laptop::mirrored(1).await;
    laptop.shell.output_of("bursar credential add laptop --mirror --access restore --out offsite");
    let server = laptop.vault.offsite_server();
    server.kill();
    delete_directory(&mirror);
    delete_directory(&server.dir.join("inventories"));

    server.start();

    until("the directory is back", async || mirror.exists().then_some(())).await;
    laptop.vault.until_mirrored(1).await;
    laptop.restic("offsite", "restore latest --target restored");
    laptop.shell.output_of("diff -r files restored/files");
}

#[tokio::test(flavor = "multi_thread")]
async fn closed_window_holds_copying_back_until_the_alert() {
    let vault = Vault::with_offsite(1, 1).await;
    let archive = create_archive(&vault.client, 1).await.id;
    fill(&vault.client, archive, &[1_000]).await;
    let later = Shell::in_folder(vault.fleet.folder()).output_of("date -u -d '2 hours' +%H:10-%H:20");
    vault.mirror(&format!("--mirror-lag-limit 6s --mirror-window {later}"));

    let alert = async || alerts(&vault.fleet, Some("kind=mirror_behind")).await.pop();
    assert!(until("the alert fires", alert).await.text.contains("vault"));
    let (status, mirror) = (vault.mirror_status(archive).await, vault.mirror_of(archive).await.expect("it is placed"));
    assert!(status.state == MirrorState::Copying && status.lag_seconds >= 6 && status.error.is_none(), "{status:?}");
    assert!(vault.directory_of(&mirror).exists() && object_files(&vault.directory_of(&mirror)).is_empty());

    vault.mirror("--mirror-window always");
    vault.until_mirrored(archive).await;
    let resolved = async || alert().await.filter(|alert| matches!(alert.condition, AlertCondition::Resolved { .. }));
    until("the alert is resolved", resolved).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_follows_after_its_drain_and_a_move_of_the_source() {
    let mut vault = Vault::with_offsite(2, 2).await;
    vault.mirror("");
    let archive = create_archive(&vault.client, 1).await;
    fill(&vault.client, archive.id, &[1_000; 3]).await;
    let [_, drained] = vault.until_mirrored(archive.id).await;

    let store_point = vault.mirror_of(archive.id).await.expect("a mirror").home.store_point;
    vault.run(&format!("store-point retire disk-{store_point} --yes"));
    until("the mirror has left its store point", async || (!drained.exists()).then_some(())).await;
    let mut backup = connect(&vault.client, archive.id, TicketAccess::Backup).await;
    put(&mut backup, "after-drain", 1_000).await.expect("the object is stored");
    vault.until_mirrored(archive.id).await;

    // Only the new home can tell the mirror that the object was deleted, and not lost.
    vault.offsite_server().kill();
    backup.delete(&"1.0".parse().expect("a name")).await.expect("the object is deleted");
    let moving = vault.start_move(archive.id, 3 - archive.home.store_point).await;
    vault.until_stage(moving, MoveStage::Cleaned).await;
    vault.offsite_server().start();
    let mut backup = connect(&vault.client, archive.id, TicketAccess::Backup).await;
    put(&mut backup, "after-move", 1_000).await.expect("the object is stored");

    let [_, mirror] = vault.until_mirrored(archive.id).await;
    assert_eq!(Vec::from_iter(object_files(&mirror)), ["object.1.1", "object.1.2", "object.after-drain", "object.after-move"]);
}
