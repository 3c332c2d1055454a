//! Store points on real file systems: in loop devices, in memory and in FUSE.

use std::{fs, process::Command};

use bursar_wire::{
    archives::{Archive, TicketAccess},
    capacity::Capacity,
    client::Change,
    moves::MoveStage,
};
use serde_json::json;

use crate::support::{
    Fleet,
    archives::{Vault, assert_restorable, connect, create_archive, fill, put, read},
    mounts::{self, IMAGE_BYTES, Mount},
    until,
};

#[tokio::test]
#[ignore = "needs a loop device and btrfs-progs; run by `make test-full`"]
async fn subvolumes_of_btrfs_count_as_one_disk() {
    if !mounts::are_possible() {
        return;
    }
    let vault = Vault::new(Fleet::single_node().await, 1, 0).await;
    let path = vault.fleet.folder().join("pool");
    let _disk = Mount::formatted("btrfs", &path);
    for name in ["a", "b"] {
        assert!(Command::new("btrfs").args(["subvolume", "create"]).arg(path.join(name)).status().expect("btrfs").success());
        vault.servers[0].create_store_point(&vault.fleet, name, &path.join(name)).await;
    }
    let measured = until("both are measured", async || {
        Some(read::<Capacity>(&vault.client, "capacity").await.total)
            .filter(|total| total.store_points == 2 && total.store_points_omitted == 0)
    });
    assert!((IMAGE_BYTES / 2..=IMAGE_BYTES).contains(&measured.await.total_bytes));
}

#[tokio::test]
#[ignore = "needs a loop device and xfsprogs; run by `make test-full`"]
async fn full_xfs_disk_is_drained() {
    if !mounts::are_possible() {
        return;
    }
    let vault = Vault::new(Fleet::single_node().await, 1, 0).await;
    let path = vault.fleet.folder().join("full");
    let _disk = Mount::formatted("xfs", &path);
    vault.servers[0].create_store_point(&vault.fleet, "full", &path).await;
    let archive = create_archive(&vault.client, 1).await;
    let objects = fill(&vault.client, archive.id, &[5_000; 10]).await;
    let source = path.join("CrashPlanArchive_m1x1").join(&archive.home.directory);
    assert!(source.exists());
    vault.servers[0].create_store_point(&vault.fleet, "new", &vault.servers[0].disk()).await;
    let mut files = (0..).map(|number| path.join(format!("other-data-{number}")));
    for bytes in [16 << 20, 1 << 20, 4_096, 0] {
        let contents = vec![1; bytes];
        files.find(|file| fs::write(file, &contents).is_err());
    }

    vault.client.post("drains", &json!({ "store_point": 1 }), Change::default()).await.expect("a drain");
    until("the copy has left the disk", async || (!source.exists()).then_some(())).await;
    assert_restorable(&vault.client, 1, &objects).await;
}

#[tokio::test]
#[ignore = "needs FUSE and bindfs; run by `make test-full`"]
async fn move_to_fuse_syncs_each_object() {
    if !mounts::are_possible() {
        return;
    }
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let archive = create_archive(&vault.client, 1).await;
    let objects = fill(&vault.client, archive.id, &[100; 50]).await;
    let (path, log) = (vault.fleet.folder().join("fuse"), vault.fleet.folder().join("fuse.log"));
    let _disk = Mount::fuse(&path, &log).await;
    let target = vault.servers[0].create_store_point(&vault.fleet, "fuse", &path).await;
    let syncs = || fs::read_to_string(&log).expect("the log of bindfs").matches("opcode: FSYNC (").count();

    let before = syncs();
    vault.until_stage(vault.start_move(archive.id, target).await, MoveStage::Cleaned).await;
    assert!(syncs() - before >= objects.len(), "{} syncs for {} objects", syncs() - before, objects.len());
    assert_restorable(&vault.client, archive.id, &objects).await;
}

#[tokio::test]
async fn balancing_frees_a_disk_that_other_data_has_filled() {
    if !mounts::are_possible() {
        return;
    }
    let vault = Vault::new(Fleet::single_node().await, 1, 0).await;
    let [full, empty] = ["full", "empty"].map(|name| vault.fleet.folder().join(name));
    let _disks = [Mount::disk(&full), Mount::disk(&empty)];
    vault.servers[0].create_store_point(&vault.fleet, "full", &full).await;
    let archive = create_archive(&vault.client, 1).await;
    let objects = fill(&vault.client, archive.id, &[50_000]).await;
    let target = vault.servers[0].create_store_point(&vault.fleet, "empty", &empty).await;
    let settings = ["--balancing", "on", "--allowed-variance", "20", "--free-space-warning", "10", "--free-space-critical", "5"];
    let edited = vault.fleet.run_command(["destination", "edit", "1"].into_iter().chain(settings));
    assert!(edited.status.success(), "{edited:?}");

    fs::write(full.join("other-data"), vec![1; 1 << 20]).expect_err("it fills the disk");
    let home = async || read::<Archive>(&vault.client, "archives/1").await.home.store_point;
    until("the archive has left the full disk", async || (home().await == target).then_some(())).await;
    assert_restorable(&vault.client, archive.id, &objects).await;
    put(&mut connect(&vault.client, archive.id, TicketAccess::Backup).await, "new", 100).await.expect("backups continue");
}
