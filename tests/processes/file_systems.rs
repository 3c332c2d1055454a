//! Store points on real file systems, in loop devices.

use std::{fs, process::Command};

use bursar_wire::{capacity::Capacity, client::Change};
use serde_json::json;

use crate::support::{
    Fleet,
    archives::{Vault, assert_restorable, create_archive, fill, read},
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
