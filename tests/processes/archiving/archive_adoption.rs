//! The disks have archives that the ledger lacks: after a restore of the authority, an abandonment, or in a new cluster.

use std::{fs, path::Path};

use bursar_wire::{
    archives::{Archive, ArchiveState, TicketAccess},
    client::Change,
    drains::Drain,
    moves::MoveStage,
    unknown_copies::UnknownCopy,
};
use serde_json::json;

use crate::support::{
    Fleet,
    archives::{Objects, Vault, assert_restorable, connect, create_archive, fill, list, put, read},
    disk::delete_directory,
    manual::Manual,
    mounts::{self, Mount},
    recovery::take_backup,
    stderr_of,
    storage::{alerts, until_offline},
    until,
};

impl Vault {
    /// The survey of the store point can reach the ledger before its status, and an adoption needs both.
    async fn attach(&self, directory: &Path) {
        self.run(&format!("store-point attach attached --server store-1 --directory {}", directory.display()));
        let is_online = async || self.run("store-point list --filter condition=online").contains("attached").then_some(());
        until("the attached store point is online", is_online).await;
    }

    async fn add_object(&self, archive: u64, name: &str, objects: &mut Objects) {
        let object = put(&mut connect(&self.client, archive, TicketAccess::Backup).await, name, 3_000).await.expect("a put");
        objects.insert(object.name.clone(), object);
    }

    async fn move_away(&self, archive: &Archive, stage: MoveStage) {
        let id = self.start_move(archive.id, 3 - archive.home.store_point).await;
        self.until_stage(id, stage).await;
    }

    async fn until_alert(&self, kind: &str) -> String {
        until(kind, async || alerts(&self.fleet, Some(&format!("kind={kind}"))).await.pop()).await.text
    }

    async fn until_unknown_copies(&self, count: usize) {
        let has_count = async || (list::<UnknownCopy>(&self.client, "unknown-copies", None).await.len() == count).then_some(());
        until("the unknown copies are reported", has_count).await;
    }

    /// Waits until the archive of a device has as many objects, and restores them.
    async fn assert_has(&self, device: &str, objects: &Objects) -> Archive {
        let archive = until(&format!("the archive of {device} has its objects"), async || {
            let found = list::<Archive>(&self.client, "archives", Some(&format!("device_name={device}"))).await;
            found.into_iter().find(|archive| archive.state == ArchiveState::Active && archive.objects == objects.len() as u64)
        })
        .await;
        assert_restorable(&self.client, archive.id, objects).await;
        archive
    }
}

#[tokio::test]
async fn restored_authority_finds_all_archives_on_the_disks() {
    let mut vault = Vault::new(Fleet::single_node().await, 2, 1).await;
    let (cleaned, diverged) = (create_archive(&vault.client, 1).await, create_archive(&vault.client, 2).await);
    let of_cleaned = fill(&vault.client, cleaned.id, &[5_000]).await;
    let mut of_diverged = fill(&vault.client, diverged.id, &[5_000]).await;
    take_backup(&Manual::of(&vault.fleet, &[]).shell);
    let placed = create_archive(&vault.client, 3).await;
    let of_placed = fill(&vault.client, placed.id, &[5_000]).await;
    vault.move_away(&cleaned, MoveStage::Cleaned).await;
    vault.run("destination archive-policy 1 --cleanup-delay 1h");
    vault.move_away(&diverged, MoveStage::Switched).await;
    vault.add_object(diverged.id, "in-the-new-home", &mut of_diverged).await;

    // While the server of the newer copy is down, the device backs up to the home that the restored ledger has.
    let newer = 2 - diverged.home.server as usize;
    vault.servers[newer].kill();
    vault.restore_authority().await;
    vault.add_object(diverged.id, "in-the-former-home", &mut of_diverged).await;
    vault.servers[newer].start();

    vault.assert_has("laptop-2", &of_diverged).await;
    until("the archive that has moved is found", async || {
        (read::<Archive>(&vault.client, "archives/1").await.home.store_point != cleaned.home.store_point).then_some(())
    })
    .await;
    vault.assert_has("laptop-1", &of_cleaned).await;
    vault.until_alert("unknown_copies").await;
    assert!(vault.run("archive copies").contains("laptop-3"));
    let removal = vault.fleet.run_command(["store-point", "remove", &placed.home.store_point.to_string(), "--yes"]);
    assert!(stderr_of(&removal).contains(&placed.guid), "{removal:?}");

    vault.run("archive adopt --all");
    let adopted = vault.assert_has("laptop-3", &of_placed).await;
    assert_eq!(create_archive(&vault.client, 3).await.id, adopted.id, "the device enrolls again, and keeps its archive");
    vault.until_only_homes_exist().await;
}

#[tokio::test]
async fn store_point_that_a_restore_has_lost_is_offered() {
    let mut vault = Vault::new(Fleet::single_node().await, 1, 0).await;
    take_backup(&Manual::of(&vault.fleet, &[]).shell);
    let disk = vault.servers[0].disk();
    vault.servers[0].create_store_point(&vault.fleet, "late", &disk).await;
    let objects = fill(&vault.client, create_archive(&vault.client, 1).await.id, &[100]).await;
    vault.restore_authority().await;

    let directory = disk.join("CrashPlanArchive_m1x1");
    assert!(vault.until_alert("unknown_store_points").await.ends_with(&directory.display().to_string()));
    until("the server is online", async || vault.run("server list --filter condition=online").contains("store-1").then_some(()))
        .await;
    vault.attach(&directory).await;
    vault.until_unknown_copies(1).await;
    vault.run("archive adopt --all");
    vault.assert_has("laptop-1", &objects).await;
}

#[tokio::test]
async fn disk_is_attached_to_a_new_cluster() {
    let former = Vault::new(Fleet::single_node().await, 1, 2).await;
    // The generation of the copy must be beyond the history of the new cluster.
    (0..5).for_each(|number| drop(former.run(&format!("site add site-{number}"))));
    let archive = create_archive(&former.client, 1).await;
    let mut objects = fill(&former.client, archive.id, &[100, 5_000]).await;
    former.move_away(&archive, MoveStage::Cleaned).await;
    let directory = former.directories[&(3 - archive.home.store_point)].clone();
    let Vault { servers, fleet: mut lost, .. } = former;
    drop(servers);
    lost.kill_all();

    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    vault.attach(&directory).await;
    vault.until_unknown_copies(1).await;
    assert!(vault.run("archive adopt --all --dry-run").contains("a new epoch starts"));
    vault.run("archive adopt --all");
    let adopted = vault.assert_has("laptop-1", &objects).await;
    vault.add_object(adopted.id, "in-the-new-cluster", &mut objects).await;
    let is_checked = async || vault.run("event list -o json").contains("\"archive.audited\"").then_some(());
    until("the server has checked the adopted archive, so that it can move", is_checked).await;
    vault.until_stage(vault.start_move(adopted.id, 1).await, MoveStage::Cleaned).await;
    vault.assert_has("laptop-1", &objects).await;
}

#[tokio::test]
async fn device_with_the_name_of_another_is_adopted_only_on_request() {
    let back_up_ann = |vault: &Vault| {
        let shell = Manual::of(&vault.fleet, &[]).shell;
        shell.output_of("bursar device-group enrollment laptops --out laptops.toml");
        shell.output_of("bursar device enroll laptops.toml --dir ann --name ann --no-apps");
        shell.output_of("bursar archive put --device-dir ann --destination 1 laptops.toml");
    };
    let former = Vault::new(Fleet::single_node().await, 1, 1).await;
    back_up_ann(&former);
    let copy = read::<Archive>(&former.client, "archives/1").await.home.directory;
    let Vault { servers, fleet: mut lost, directories, .. } = former;
    drop(servers);
    lost.kill_all();
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    back_up_ann(&vault);
    vault.attach(&directories[&1]).await;
    vault.until_unknown_copies(1).await;
    let refusal = |command: &str| {
        let output = vault.fleet.run_command(command.split(' '));
        assert!(!output.status.success(), "{command}: {output:?}");
        stderr_of(&output)
    };

    for command in ["archive adopt --all --dry-run", "archive adopt --all"] {
        assert!(refusal(command).contains("Another device is named “ann”"), "{command}");
    }
    vault.run(&format!("archive adopt {}/", directories[&1].join(copy).display()));
    let ambiguity = refusal("archive objects ann");
    let listed: Vec<_> = ambiguity.split_whitespace().filter(|word| word.starts_with("device:id:")).collect();
    assert_eq!(listed.len(), 2, "{ambiguity}");
    assert!(vault.run(&format!("archive objects {}", listed[1])).contains("laptops.toml"));
}

#[tokio::test]
async fn abandoned_archive_comes_back_with_its_disk() {
    let vault = Vault::new(Fleet::single_node().await, 1, 2).await;
    let archive = create_archive(&vault.client, 1).await;
    let mut objects = fill(&vault.client, archive.id, &[5_000]).await;
    let (id, unplugged) = (archive.home.store_point, vault.fleet.folder().join("CrashPlanArchive_unplugged"));
    fs::rename(&vault.directories[&id], &unplugged).expect("the disk is removed");
    until_offline(&vault.fleet, id, "missing").await;
    vault.run(&format!("store-point abandon {id} --yes"));
    assert!(vault.until_alert("backups_lost").await.ends_with("the backups of laptop-1"));
    vault.add_object(create_archive(&vault.client, 1).await.id, "after-the-loss", &mut objects).await;

    vault.attach(&unplugged).await;
    vault.assert_has("laptop-1", &objects).await;
}

#[tokio::test]
async fn leftover_is_offered_before_a_purge_and_can_be_adopted() {
    let mut vault = Vault::new(Fleet::single_node().await, 2, 1).await;
    let archive = create_archive(&vault.client, 1).await;
    let objects = fill(&vault.client, archive.id, &[5_000]).await;
    vault.run("destination archive-policy 1 --cleanup-delay 1h");
    vault.move_away(&archive, MoveStage::Switched).await;
    // Without the mirror of its inventory, the home cannot repair itself.
    let moved: Archive = read(&vault.client, "archives/1").await;
    delete_directory(&vault.directory_of(&moved));
    let server = &mut vault.servers[moved.home.server as usize - 1];
    server.kill();
    delete_directory(&server.dir.join("inventories"));
    server.start();
    vault.until_alert("archive_damaged").await;

    for command in ["archive purge laptop-1 --dry-run", "archive copies laptop-1"] {
        assert!(vault.run(command).contains(&archive.home.directory), "{command}");
    }
    vault.run(&format!("archive adopt {}", archive.home.directory));
    vault.assert_has("laptop-1", &objects).await;
    vault.until_only_homes_exist().await;
}

#[tokio::test]
async fn drain_shows_the_error_of_a_job() {
    let vault = Vault::new(Fleet::single_node().await, 1, 2).await;
    let archive = create_archive(&vault.client, 1).await;
    fill(&vault.client, archive.id, &[100]).await;
    // A deletion renames the copy to this name first.
    fs::write(format!("{}.deleted", vault.directory_of(&archive).display()), "").expect("a file is in the way");
    let drain = json!({ "store_point": archive.home.store_point, "retire": true });
    vault.client.post("drains", &drain, Change::default()).await.expect("a drain");
    let wait = until("the drain waits for the failing job", async || {
        read::<Drain>(&vault.client, "drains/1").await.waiting_on.into_iter().find(|wait| wait.code == "job_failing")
    })
    .await;
    assert!(wait.reason.contains("Not a directory"), "{wait:?}");
}

#[tokio::test]
async fn reads_and_deletions_are_recorded_with_their_client() {
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let objects = fill(&vault.client, create_archive(&vault.client, 1).await.id, &[100]).await;
    assert_restorable(&vault.client, 1, &objects).await;
    let events = || vault.run("event list --kind archive.accessed");
    until("the read is recorded", async || events().contains("” read “1.0”").then_some(())).await;

    let shell = Manual::of(&vault.fleet, &[]).shell;
    shell.output_of("bursar device-group enrollment laptops --out laptops.toml");
    let enroll = "bursar device enroll laptops.toml --dir ann --name ann --no-apps";
    let put = "bursar archive put --device-dir ann --destination 1 laptops.toml";
    shell.output_of(&format!("{enroll} && {put} && bursar archive delete --device-dir ann --destination 1 laptops.toml --yes"));
    until("the deletion is recorded", async || events().contains("its device deleted “laptops.toml”").then_some(())).await;

    shell.output_of("bursar device revoke-secret ann");
    assert!(!shell.run(put).status.success() && !shell.run(enroll).status.success());
    shell.output_of(&format!("bursar device replace-secret ann && {enroll} && {put}"));
}

#[tokio::test]
async fn disk_without_inodes_and_full_quota_raise_the_alert() {
    if !mounts::are_possible() {
        return;
    }
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let path = vault.fleet.folder().join("small");
    let disk = Mount::disk(&path);
    let small = vault.servers[0].create_store_point(&vault.fleet, "small", &path).await;
    let archive = create_archive(&vault.client, 1).await;
    vault.patch("store-points/1", json!({ "quota_bytes": 1_000 })).await;
    disk.use_up_inodes();
    assert!(vault.until_alert("store_point_unwritable").await.ends_with("small"));
    assert_eq!((archive.home.store_point, create_archive(&vault.client, 2).await.home.store_point), (1, 1), "not on {small}");

    put(&mut connect(&vault.client, archive.id, TicketAccess::Backup).await, "large", 2_000)
        .await
        .expect_err("it exceeds the quota");
    until("the quota is reported", async || vault.run("store-point show 1").contains("cannot write: its quota").then_some(()))
        .await;
}

#[tokio::test]
async fn read_only_disk_is_drained_and_then_abandoned() {
    if !mounts::are_possible() {
        return;
    }
    let vault = Vault::new(Fleet::single_node().await, 1, 0).await;
    let path = vault.fleet.folder().join("failing");
    let disk = Mount::disk(&path);
    vault.servers[0].create_store_point(&vault.fleet, "failing", &path).await;
    let objects = fill(&vault.client, create_archive(&vault.client, 1).await.id, &[5_000; 2]).await;
    vault.servers[0].create_store_point(&vault.fleet, "new", &vault.servers[0].disk()).await;
    disk.make_read_only();
    until_offline(&vault.fleet, 1, "read_only").await;

    vault.client.post("drains", &json!({ "store_point": 1 }), Change::default()).await.expect("a drain");
    until("only the leftover remains", async || {
        read::<Drain>(&vault.client, "drains/1").await.waiting_on.into_iter().find(|wait| wait.code == "read_only")
    })
    .await;
    vault.run("store-point abandon failing --yes");
    assert_eq!(vault.assert_has("laptop-1", &objects).await.home.store_point, 2);
    assert!(alerts(&vault.fleet, Some("kind=backups_lost")).await.is_empty());
}
