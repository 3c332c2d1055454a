//! Rollbacks with real restic, after the events in which a copy must know its history: a promotion, a returning disk, a wrong clock.

use std::{collections::BTreeSet, fs, path::Path};

use bursar_wire::{moves::Move, store_points::StorePointCondition};
use serde_json::Value;

use crate::support::{
    archives::list,
    mirrors::{object_files, trash_of},
    restic::Laptop,
    shim, stderr_of,
    storage::{alerts, store_point},
    until,
};

const TWENTY_DAYS_S: &str = "1728000";

impl Laptop {
    /// Returns the ID of the snapshot.
    fn back_up_new_data(&self) -> String {
        let before = self.snapshots();
        self.shell.output_of("head -c 20000 /dev/urandom >files/changing");
        self.restic("laptop", "backup files");
        self.snapshots().difference(&before).next().expect("a new snapshot").clone()
    }

    pub fn snapshots(&self) -> BTreeSet<String> {
        let listed: Vec<Value> = serde_json::from_str(&self.restic("laptop", "snapshots --json")).expect("the snapshots");
        listed.iter().map(|snapshot| snapshot["id"].as_str().expect("an ID").to_owned()).collect()
    }

    /// Also replaces the credential.
    pub async fn roll_back(&self, target: &str) {
        self.shell.output_of(&format!("bursar archive rollback laptop {target} --yes --wait"));
        self.replace_credential().await;
    }

    async fn replace_credential(&self) {
        self.shell.output_of("rm -r laptop && bursar credential add laptop --out laptop");
        self.until_in_force().await;
    }

    /// Takes the disk of the home away, and rebuilds the home from its mirror. Returns the ID of its store point.
    pub async fn promote(&self) -> u64 {
        let lost = self.take_disk_away().await;
        self.vault.run("archive promote laptop --yes --wait");
        lost
    }

    async fn take_disk_away(&self) -> u64 {
        let lost = self.until_in_force().await.home.store_point;
        fs::rename(&self.vault.directories[&lost], self.path("away")).expect("the disk is taken away");
        until("the store point is offline", async || {
            let condition = store_point(&self.vault.fleet, lost).await?.store_point.condition;
            matches!(condition, StorePointCondition::Offline { .. }).then_some(())
        })
        .await;
        lost
    }

    async fn return_disk(&self, store_point: u64) {
        fs::rename(self.path("away"), &self.vault.directories[&store_point]).expect("the disk is back");
        until("the former home is merged and deleted", async || {
            let moves: Vec<Move> = list(&self.vault.client, "moves", None).await;
            moves.iter().all(|it| !it.cleanup_pending).then_some(())
        })
        .await;
    }

    fn save_copy(&self, directory: &Path) {
        self.shell.output_of(&format!("cp -a {} saved", directory.display()));
    }

    /// Only the disk of the server with this index returns to its older state. Its data directory stays.
    fn revert_copy(&mut self, server: usize, directory: &Path) {
        self.vault.servers[server].kill();
        self.shell.output_of(&format!("rm -r {0} && mv saved {0}", directory.display()));
        self.vault.servers[server].start();
    }

    async fn empty_trash(&self, archive: u64, directory: &Path) {
        until("the trash is empty", async || {
            self.vault.run(&format!("archive empty-trash {archive} --yes"));
            trash_of(directory).is_empty().then_some(())
        })
        .await;
    }
}

fn inodes(directory: &Path, laptop: &Laptop) -> BTreeSet<String> {
    let listed = laptop.shell.output_of(&format!("cd {} && ls -i object.* | grep -v locks", directory.display()));
    listed.lines().map(|line| line.trim().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn rollback_to_a_snapshot_is_previewed_and_renames_no_file() {
    let laptop = Laptop::with_backup().await;
    let wanted = laptop.back_up_new_data();
    let expected = laptop.snapshots();
    laptop.back_up_new_data();
    let directory = laptop.vault.directory_of(&laptop.until_in_force().await);
    let files = inodes(&directory, &laptop);
    laptop.restic("laptop", "forget --keep-last 1 --prune");
    let target = format!("--to-snapshot {}", wanted[..8].to_uppercase());

    for options in ["--dry-run", ""] {
        let preview = stderr_of(&laptop.shell.run(&format!("bursar archive rollback laptop {target} {options}")));
        assert!(preview.contains("brings back 2 snapshots, moves 1 snapshot to the trash, and leaves 2 snapshots"), "{preview}");
    }
    let unknown = laptop.shell.run("bursar archive rollback laptop --to-snapshot 00000000 --yes");
    assert!(stderr_of(&unknown).contains("has no snapshot 00000000"), "{unknown:?}");
    laptop.roll_back(&target).await;

    assert_eq!(laptop.snapshots(), expected);
    laptop.restic("laptop", "check --read-data");
    assert!(files.is_subset(&inodes(&directory, &laptop)));
}

#[tokio::test(flavor = "multi_thread")]
async fn promoted_mirror_has_what_happened_while_it_was_offline() {
    let (mut laptop, _) = Laptop::mirrored(2).await;
    let first = laptop.snapshots().pop_first().expect("a snapshot");
    laptop.restic("laptop", "forget latest --prune");
    laptop.vault.until_mirrored(1).await;
    laptop.vault.offsite_server().kill();
    laptop.roll_back(&format!("--to-snapshot {first}")).await;
    // It needs the packs that the rollback has brought back.
    let wanted = laptop.back_up_new_data();
    laptop.restic("laptop", &format!("forget {first} {wanted} --prune"));
    laptop.back_up_new_data();
    laptop.vault.offsite_server().start();
    laptop.vault.until_mirrored(1).await;

    laptop.promote().await;
    laptop.roll_back(&format!("--to-snapshot {wanted}")).await;

    assert_eq!(laptop.snapshots(), [first, wanted].into());
    laptop.restic("laptop", "check --read-data");
}

#[tokio::test(flavor = "multi_thread")]
async fn promoted_mirror_has_a_backup_that_it_got_only_as_trash() {
    let (mut laptop, _) = Laptop::mirrored(2).await;
    let first = laptop.snapshots().pop_first().expect("a snapshot");
    laptop.vault.offsite_server().kill();
    let wanted = laptop.back_up_new_data();
    laptop.roll_back(&format!("--to-snapshot {first}")).await;
    laptop.vault.offsite_server().start();
    laptop.vault.until_mirrored(1).await;

    laptop.promote().await;
    laptop.roll_back(&format!("--to-snapshot {wanted}")).await;

    assert_eq!(laptop.snapshots(), [first, wanted].into());
    laptop.assert_restores("laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn older_disk_of_the_mirror_does_not_undo_a_rollback() {
    let (mut laptop, [home, mirror]) = Laptop::mirrored(1).await;
    let good = laptop.snapshots().pop_first().expect("a snapshot");
    let files = object_files(&home);
    assert_eq!(laptop.raw("laptop").put("index", "garbage").await.1, 200);
    laptop.vault.until_mirrored(1).await;
    laptop.save_copy(&mirror);
    laptop.roll_back(&format!("--to-snapshot {good}")).await;
    laptop.vault.until_mirrored(1).await;
    laptop.empty_trash(1, &home).await;
    laptop.empty_trash(2, &mirror).await;

    laptop.revert_copy(1, &mirror);
    laptop.back_up_new_data();
    laptop.vault.until_mirrored(1).await;

    let new_indexes = object_files(&home).difference(&files).filter(|file| file.starts_with("object.index.")).count();
    assert_eq!(new_indexes, 1, "only that of the new backup");
    laptop.assert_restores("laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_from_between_a_prune_and_its_rollback_loses_nothing() {
    let mut laptop = Laptop::with_backup().await;
    let wanted = laptop.back_up_new_data();
    let expected = laptop.snapshots();
    laptop.restic("laptop", &format!("forget {wanted} --prune"));
    let archive = laptop.until_in_force().await;
    let directory = laptop.vault.directory_of(&archive);
    laptop.save_copy(&directory);
    laptop.roll_back(&format!("--to-snapshot {wanted}")).await;

    laptop.revert_copy(archive.home.server as usize - 1, &directory);
    laptop.until_served().await;
    laptop.empty_trash(1, &directory).await;

    laptop.vault.run("archive verify laptop");
    assert_eq!(laptop.snapshots(), expected);
    laptop.assert_restores("laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn join_that_undoes_a_rollback_raises_an_alert() {
    let (mut laptop, _) = Laptop::mirrored(2).await;
    let good = laptop.snapshots().pop_first().expect("a snapshot");
    assert_eq!(laptop.raw("laptop").put("index", "garbage").await.1, 200);
    laptop.vault.until_mirrored(1).await;
    laptop.vault.offsite_server().kill();
    laptop.roll_back(&format!("--to-snapshot {good}")).await;
    let lost = laptop.take_disk_away().await;
    laptop.vault.offsite_server().start();
    let promote = || laptop.shell.run("bursar archive promote laptop --yes --wait").status.success().then_some(());
    until("the mirror is promoted", async || promote()).await;
    laptop.replace_credential().await;
    assert_eq!(laptop.raw("laptop").put("data", "of a new backup").await.1, 200);

    laptop.return_disk(lost).await;

    laptop.until_alert("rollback_undone").await;
    assert!(laptop.vault.run("device show laptop").contains("has undone a rollback"));
    let alert = alerts(&laptop.vault.fleet, Some("kind=rollback_undone")).await.remove(0);
    let target = alert.text.rsplit(' ').next().expect("a time");
    laptop.roll_back(&format!("--to {target}")).await;
    laptop.assert_restores("laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn former_home_does_not_undo_a_rollback() {
    for has_unmirrored_backup in [false, true] {
        let (mut laptop, _) = Laptop::mirrored(2).await;
        let good = laptop.snapshots().pop_first().expect("a snapshot");
        assert_eq!(laptop.raw("laptop").put("index", "garbage").await.1, 200);
        laptop.vault.until_mirrored(1).await;
        if has_unmirrored_backup {
            laptop.vault.mirror("--mirror-rate 1KB");
            laptop.vault.offsite_server().kill();
            assert_eq!(laptop.raw("laptop").put("data", &"more garbage".repeat(8_000)).await.1, 200);
            laptop.vault.offsite_server().start();
        }
        let lost = laptop.promote().await;
        laptop.vault.mirror("--mirror-rate unlimited");
        laptop.roll_back(&format!("--to-snapshot {good}")).await;

        laptop.return_disk(lost).await;

        laptop.assert_restores("laptop");
        let [home, mirror] = laptop.vault.until_mirrored(1).await;
        assert_eq!(trash_of(&home).len(), 1 + usize::from(has_unmirrored_backup));
        assert!(trash_of(&mirror).iter().any(|file| file.starts_with("object.index.")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_that_was_ahead_spoils_no_rollback() {
    let Some(clock) = shim::compile("clock") else { return };
    let mut laptop = Laptop::with_backup().await;
    let (home, _) = laptop.servers().await;
    let library = clock.display().to_string();
    laptop.vault.servers[home].kill();
    laptop.vault.servers[home].start_with(&[("LD_PRELOAD", &library), ("CLOCK_AHEAD_S", TWENTY_DAYS_S)]);
    laptop.until_served().await;
    laptop.back_up_new_data();
    laptop.until_repository("the ledger has the backup", |repository| repository.snapshots == 2).await;
    let while_ahead = laptop.shell.output_of("date -u +%FT%T.%3NZ");
    laptop.vault.servers[home].kill();
    laptop.vault.servers[home].start();
    laptop.until_served().await;
    for _ in 0..3 {
        laptop.back_up_new_data();
    }

    laptop.roll_back("--to $(date -u +%FT%T.%3NZ)").await;
    assert_eq!(laptop.snapshots().len(), 5);
    laptop.roll_back(&format!("--to {}", while_ahead.trim())).await;
    assert_eq!(laptop.snapshots().len(), 2);

    laptop.restic("laptop", "check --read-data");
    assert_eq!(alerts(&laptop.vault.fleet, Some("kind=snapshots_vanished")).await, []);
}
