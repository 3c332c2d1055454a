//! Accidents with the disks of real storage servers. None may cost the last copy of an object, or go unnoticed.

use std::{fs, path::Path};

use bursar_wire::{
    alerts::AlertCondition,
    archives::{Archive, TicketAccess},
    client::Change,
    drains::Drain,
    moves::MoveStage,
};
use serde_json::json;

use crate::support::{
    Fleet,
    archives::{Objects, Vault, assert_restorable, connect, create_archive, fill, put, read},
    disk::{copy_folder, delete_directory},
    stderr_of,
    storage::alerts,
    until,
};

/// Two servers with one store point each, and an archive with objects.
struct Scene {
    vault: Vault,
    archive: Archive,
    objects: Objects,
}

impl Scene {
    async fn new(sizes: &[usize]) -> Self {
        let vault = Vault::new(Fleet::single_node().await, 2, 1).await;
        let archive = create_archive(&vault.client, 1).await;
        let objects = fill(&vault.client, archive.id, sizes).await;
        Self { vault, archive, objects }
    }

    fn other_store_point(&self) -> u64 {
        3 - self.archive.home.store_point
    }

    /// Moves the archive. Its leftover stays until [`Self::clean_up`].
    async fn switch(&mut self) -> u64 {
        let policy = json!({ "cold_days": 365, "expired_days": 20, "cleanup_delay_seconds": 3_600, "move_timeout_seconds": 900 });
        self.vault.client.put("destinations/1/archive-policy", &policy, Change::default()).await.expect("the policy is set");
        let id = self.vault.start_move(self.archive.id, self.other_store_point()).await;
        self.vault.until_stage(id, MoveStage::Switched).await;
        self.archive = read(&self.vault.client, &format!("archives/{}", self.archive.id)).await;
        id
    }

    async fn clean_up(&self, id: u64) {
        self.vault.set_policy(365, 900).await;
        self.vault.until_stage(id, MoveStage::Cleaned).await;
    }

    /// Restarts the server of the home, with an earlier copy of its store point.
    fn roll_back(&mut self, snapshot: &Path) {
        let id = self.archive.home.store_point;
        let (server, directory) = (&mut self.vault.servers[id as usize - 1], &self.vault.directories[&id]);
        server.kill();
        delete_directory(directory);
        copy_folder(snapshot, directory);
        server.start();
    }

    async fn until_alert(&self, is_resolved: bool) {
        let fits = |condition: &AlertCondition| matches!(condition, AlertCondition::Resolved { .. }) == is_resolved;
        let found =
            async || alerts(&self.vault.fleet, Some("kind=archive_damaged")).await.pop().filter(|alert| fits(&alert.condition));
        until(if is_resolved { "the alert is resolved" } else { "the alert fires" }, found).await;
    }

    /// The table of damaged objects.
    fn failed_verification(&self) -> String {
        let verified = self.vault.fleet.run_command(["archive", "verify", "laptop-1"]);
        assert_eq!(verified.status.code(), Some(1), "{verified:?}");
        String::from_utf8_lossy(&verified.stdout).into_owned()
    }
}

#[tokio::test]
async fn home_that_is_damaged_before_the_cleanup_is_repaired() {
    let mut scene = Scene::new(&[5_000; 3]).await;
    let id = scene.switch().await;
    let home = scene.vault.directory_of(&scene.archive);
    fs::write(home.join("object.1.0"), "").expect("the file is truncated");
    fs::remove_file(home.join("object.1.1")).expect("the file is removed");
    scene.clean_up(id).await;
    assert_restorable(&scene.vault.client, scene.archive.id, &scene.objects).await;
    scene.until_alert(true).await;
}

#[tokio::test]
async fn home_that_returns_without_the_archive_is_repaired() {
    let mut scene = Scene::new(&[5_000; 3]).await;
    let snapshot = scene.vault.fleet.folder().join("snapshot");
    copy_folder(&scene.vault.directories[&scene.other_store_point()], &snapshot);
    let id = scene.switch().await;
    scene.roll_back(&snapshot);
    scene.clean_up(id).await;
    assert_restorable(&scene.vault.client, scene.archive.id, &scene.objects).await;
    scene.until_alert(true).await;
}

#[tokio::test]
async fn drain_moves_what_is_intact_and_keeps_the_rest_until_the_loss_is_accepted() {
    let mut scene = Scene::new(&[5_000; 3]).await;
    let (vault, source) = (&scene.vault, scene.vault.directory_of(&scene.archive));
    fs::write(source.join("object.1.0"), "").expect("the file is truncated");
    scene.objects.retain(|name, _| name.as_str() != "1.0");
    let drain = json!({ "store_point": scene.archive.home.store_point });
    vault.client.post("drains", &drain, Change::default()).await.expect("a drain");

    let waits = async || read::<Drain>(&vault.client, "drains/1").await.waiting_on;
    until("the leftover is kept", async || waits().await.into_iter().find(|wait| wait.code == "copy_needed")).await;
    assert_eq!(read::<Archive>(&vault.client, "archives/1").await.home.store_point, scene.other_store_point());
    scene.until_alert(false).await;
    assert!(scene.failed_verification().contains("1.0") && source.exists());

    assert!(vault.fleet.run_command(["archive", "delete", "laptop-1", "1.0", "--yes"]).status.success());
    until("the leftover is deleted", async || (!source.exists()).then_some(())).await;
    assert_restorable(&vault.client, scene.archive.id, &scene.objects).await;
}

#[tokio::test]
async fn vanished_objects_fail_the_verification_until_they_are_deleted() {
    let scene = Scene::new(&[100; 5]).await;
    for name in ["object.1.1", "object.1.3"] {
        fs::remove_file(scene.vault.directory_of(&scene.archive).join(name)).expect("the file is removed");
    }
    let table = scene.failed_verification();
    assert!(
        ["object 1.1 is damaged: its file is missing", "1.3", "3 objects intact"].iter().all(|text| table.contains(text)),
        "{table}"
    );
    scene.until_alert(false).await;
    until("the ledger counts the missing objects", async || {
        (read::<Archive>(&scene.vault.client, "archives/1").await.objects == 5).then_some(())
    })
    .await;

    let mut backup = connect(&scene.vault.client, scene.archive.id, TicketAccess::Backup).await;
    for name in ["1.1", "1.3"] {
        backup.delete(&name.parse().expect("a name")).await.expect("the loss is accepted");
    }
    scene.until_alert(true).await;
}

#[tokio::test]
async fn missing_directory_fails_the_verification_without_a_long_wait() {
    let scene = Scene::new(&[100]).await;
    delete_directory(&scene.vault.directory_of(&scene.archive));
    let verified = scene.vault.fleet.run_command(["archive", "verify", "laptop-1"]);
    let expected = format!("the directory {} is missing on store point", scene.archive.home.directory);
    assert!(verified.status.code() == Some(5) && stderr_of(&verified).contains(&expected), "{verified:?}");
}

#[tokio::test]
async fn disk_in_an_older_state_raises_the_alert() {
    let mut scene = Scene::new(&[100]).await;
    let snapshot = scene.vault.fleet.folder().join("snapshot");
    copy_folder(&scene.vault.directories[&scene.archive.home.store_point], &snapshot);
    let mut backup = connect(&scene.vault.client, scene.archive.id, TicketAccess::Backup).await;
    put(&mut backup, "newest", 100).await.expect("the object is stored");
    scene.roll_back(&snapshot);
    scene.until_alert(false).await;
    assert!(scene.failed_verification().contains("newest"));
}

#[tokio::test]
async fn foreign_directory_does_not_block_the_cleanup() {
    let mut scene = Scene::new(&[100]).await;
    let leftover = scene.vault.directory_of(&scene.archive);
    fs::create_dir(leftover.join("@eaDir")).expect("a directory");
    let id = scene.switch().await;
    scene.clean_up(id).await;
    assert!(!leftover.exists() && Path::new(&format!("{}.foreign-1/@eaDir", leftover.display())).exists());
}
