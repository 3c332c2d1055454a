//! What remains of the backups after a hijacked device, a hijacked account or wrong clocks, with real restic.

use std::{fs, path::Path};

use bursar_wire::{
    archives::Archive,
    repositories::{RestorePoint, RestorePointList},
};
use serde_json::json;

use crate::support::{
    archives::read,
    mirrors::{file_names, trash_of},
    restic::{Laptop, restic},
    shim, stderr_of,
    storage::alerts,
    until,
};

const DAY_S: u64 = 86_400;

fn size_of_object(file: &Path) -> u64 {
    const HEADER_BYTES: u64 = 56;
    file.metadata().expect("a file").len() - HEADER_BYTES
}

impl Laptop {
    /// A mirrored repository whose first backup, the directory `wanted`, is a restore point of both copies.
    async fn with_point(servers: usize) -> Self {
        let (laptop, _) = Self::mirrored(servers).await;
        laptop.shell.output_of("cp -r files wanted");
        for archive in [1, 2] {
            laptop.first_point(archive).await;
        }
        laptop
    }

    async fn first_point(&self, archive: u64) -> RestorePoint {
        until("the copy has a restore point", async || {
            read::<RestorePointList>(&self.vault.client, &format!("archives/{archive}/restore-points"))
                .await
                .items
                .first()
                .cloned()
        })
        .await
    }

    /// Restarts the authority, and the storage servers if they have a number of days, with clocks that are ahead.
    async fn step_clocks(&mut self, library: &Path, authority_days: u64, server_days: Option<u64>) {
        let library = library.display().to_string();
        let environment = |days: u64| [library.clone(), (days * DAY_S).to_string()];
        self.vault.fleet.kill(1);
        if let Some([library, ahead]) = server_days.map(environment) {
            for server in &mut self.vault.servers {
                server.kill();
                server.start_with(&[("LD_PRELOAD", &library), ("CLOCK_AHEAD_S", &ahead)]);
            }
        }
        let [library, ahead] = environment(authority_days);
        self.vault.fleet.restart_with(1, &[("LD_PRELOAD", &library), ("CLOCK_AHEAD_S", &ahead)]);
        self.vault.fleet.leader().await;
    }

    fn refusal(&self, command: &str) -> String {
        let output = self.shell.run(&format!("bursar {command}"));
        assert!(!output.status.success(), "{command}: {output:?}");
        stderr_of(&output)
    }

    /// The files of the first backup come back with a new credential that has these options.
    async fn assert_restores_first_backup(&self, options: &str) {
        self.shell.output_of(&format!("rm -rf reader restored && bursar credential add laptop --out reader {options}"));
        let snapshots = restic("reader", "snapshots --no-lock");
        until("the credential is in force", async || self.shell.run(&snapshots).status.success().then_some(())).await;
        self.restic("reader", "check --read-data");
        self.restic("reader", "restore latest --target restored");
        self.shell.output_of("diff -r wanted restored/files");
    }

    /// All clocks advance by 90 days.
    async fn let_trash_expire(&mut self, clock: &Path) {
        let copies = self.vault.until_mirrored(1).await;
        let in_trash = copies.each_ref().map(|directory| trash_of(directory).len());
        for archive in [1, 2] {
            until("the ledger knows the deletions", async || {
                let repository = read::<Archive>(&self.vault.client, &format!("archives/{archive}")).await.repository?;
                let sizes =
                    trash_of(&copies[archive - 1]).into_iter().map(|file| size_of_object(&copies[archive - 1].join(file)));
                (repository.trash_bytes == sizes.sum::<u64>()).then_some(())
            })
            .await;
        }
        self.step_clocks(clock, 90, Some(90)).await;
        until("both trashes have expired", async || {
            copies.iter().zip(in_trash).all(|(directory, before)| trash_of(directory).len() < before).then_some(())
        })
        .await;
    }

    /// After 90 days, the first backup restores from both copies, and a rollback returns to it.
    async fn assert_point_outlasts_the_trash(&mut self, clock: &Path) {
        let point = self.first_point(1).await;
        self.let_trash_expire(clock).await;

        let earlier = bursar_wire::times::timestamp("", &point.at).expect("a time").plus_ms(1);
        assert!(self.refusal(&format!("archive rollback laptop --to {earlier} --yes")).contains("outside_trash"));
        for copy in ["", "--mirror"] {
            self.assert_restores_first_backup(&format!("--at {} {copy}", point.at)).await;
        }
        assert!(self.shell.output_of("bursar archive restore-points laptop").contains(&point.at));
        self.until_in_force().await;
        self.shell.output_of(&format!("bursar archive rollback laptop --to {} --yes --wait", point.at));
        self.assert_restores_first_backup("").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn point_outlasts_a_device_that_forgets_its_backups() {
    let Some(clock) = shim::compile("clock") else { return };
    let mut laptop = Laptop::with_point(1).await;
    for _ in 0..2 {
        laptop.shell.output_of("head -c 300000 /dev/urandom >files/first");
        laptop.restic("laptop", "backup files");
    }
    laptop.restic("laptop", "forget --keep-last 1 --prune");
    assert_eq!(alerts(&laptop.vault.fleet, Some("kind=mass_deletion")).await, []);

    laptop.assert_point_outlasts_the_trash(&clock).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn point_outlasts_a_device_that_deletes_its_directories() {
    let Some(clock) = shim::compile("clock") else { return };
    let mut laptop = Laptop::with_point(1).await;
    laptop.shell.output_of("echo later >files/later");
    laptop.restic("laptop", "backup files");
    let [home, _] = laptop.vault.until_mirrored(1).await;
    let is_small = |file: &String| size_of_object(&home.join(file)) < 10_000;
    let small = Vec::from_iter(file_names(&home).into_iter().filter(|file| file.starts_with("object.data.")).filter(is_small));
    assert_eq!(small.len(), 3, "the directories of both backups, and the later file");
    for pack in small {
        let path = format!("data/{}", &pack["object.data.".len()..][..64]);
        assert_eq!(laptop.raw("laptop").send("DELETE", &path, "").await.status, 200);
    }

    laptop.assert_point_outlasts_the_trash(&clock).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn former_home_brings_the_points_that_its_mirror_lacked() {
    let Some(clock) = shim::compile("clock") else { return };
    let mut laptop = Laptop::with_point(2).await;
    let point = laptop.first_point(1).await;
    laptop.shell.output_of("bursar destination restic offsite --restore-points none --yes");
    for _ in 0..2 {
        laptop.shell.output_of("head -c 300000 /dev/urandom >files/first");
        laptop.restic("laptop", "backup files");
    }
    laptop.restic("laptop", "forget --keep-last 1 --prune");
    laptop.let_trash_expire(&clock).await;
    let lost = laptop.promote().await;
    laptop.until_in_force().await;
    assert!(!laptop.shell.output_of("bursar archive restore-points laptop").contains(&point.at));

    fs::rename(laptop.path("away"), &laptop.vault.directories[&lost]).expect("the disk is back");

    let mut returned = laptop.first_point(1).await;
    assert!(returned.ends_at > point.ends_at, "its period counts from its return");
    returned.ends_at.clone_from(&point.ends_at);
    assert_eq!(returned, point);
    laptop.assert_restores_first_backup(&format!("--at {}", point.at)).await;
    assert_eq!(laptop.restic("laptop", "list snapshots --no-lock").lines().count(), 1);
    assert_eq!(alerts(&laptop.vault.fleet, Some("kind=mass_deletion")).await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn routine_maintenance_is_no_mass_deletion() {
    let laptop = Laptop::new().await;
    laptop.shell.output_of("mkdir files && echo password >password");
    laptop.restic("laptop", "init --repository-version 1");
    for _ in 0..2 {
        laptop.shell.output_of("head -c 30000 /dev/urandom >files/changing");
        laptop.restic("laptop", "backup files");
    }
    for command in ["forget --keep-last 1 --prune", "key passwd --new-password-file password", "migrate upgrade_repo_v2"] {
        laptop.restic("laptop", command);
    }
    laptop.restic("laptop", "prune --repack-uncompressed");
    laptop.restic("laptop", "backup files");

    let archive = laptop.until_repository("the last backup is reported", |repository| repository.snapshots == 2).await;
    assert!(!archive.repository.expect("a repository").trash_held);
}

#[tokio::test(flavor = "multi_thread")]
async fn authority_that_is_ahead_empties_no_trash() {
    let Some(clock) = shim::compile("clock") else { return };
    let mut laptop = Laptop::with_point(1).await;
    laptop.shell.output_of("head -c 300000 /dev/urandom >files/first");
    laptop.restic("laptop", "backup files");
    let before = laptop.shell.output_of("date -u +%FT%T.%3NZ").trim().to_owned();
    laptop.restic("laptop", "forget latest --prune");
    let copies = laptop.vault.until_mirrored(1).await;
    let trashes = copies.each_ref().map(|directory| trash_of(directory));
    // The delay begins when the ledger learns of a deletion.
    for id in [1, 2] {
        until("the ledger knows the trash", async || {
            read::<Archive>(&laptop.vault.client, &format!("archives/{id}")).await.repository?.trash_expires_at
        })
        .await;
    }

    laptop.step_clocks(&clock, 40, None).await;

    until("both servers have deferred the expiry", async || {
        let events = laptop.shell.output_of("bursar event list -o json");
        (events.matches("archive.expiry_deferred").count() >= 2).then_some(())
    })
    .await;
    assert_eq!(copies.each_ref().map(|directory| trash_of(directory)), trashes);
    laptop.shell.output_of(&format!("bursar archive rollback laptop --to {before} --yes --wait"));
    laptop.shell.output_of("bursar credential add laptop --out renewed");
    laptop.until_in_force().await;
    laptop.assert_restores("renewed");
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_leaves_the_mirror_and_raises_an_alert() {
    let laptop = Laptop::with_point(1).await;
    laptop.shell.output_of("bursar destination restic vault --trash 0s && bursar device deactivate laptop --yes");
    let prompt = laptop.refusal("archive purge laptop");
    assert!(prompt.contains("1 snapshot, 1 restore point") && prompt.contains("It stays until"), "{prompt}");

    laptop.shell.output_of("bursar archive purge laptop --yes");

    laptop.until_alert("early_deletion").await;
    until("the source is deleted", async || (!laptop.shell.run("bursar archive show id:1").status.success()).then_some(())).await;
    laptop.assert_restores_first_backup("--mirror --access restore").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_refuses_each_command_that_deletes() {
    let laptop = Laptop::with_point(1).await;
    let point = laptop.first_point(1).await;
    laptop.restic("laptop", "forget latest --prune");
    laptop.until_alert("mass_deletion").await;
    let alert = alerts(&laptop.vault.fleet, Some("kind=mass_deletion")).await.remove(0);
    let (_, before) = alert.text.trim_end_matches(')').split_once("the deletions began after ").expect("a time");
    let preview = laptop.refusal(&format!("archive rollback laptop --to {before}"));
    assert!(preview.contains("brings back 1 snapshot"), "{preview}");
    let prompt = laptop.refusal("archive empty-trash laptop");
    assert!(
        prompt.contains("is held after a mass deletion") && prompt.contains("keeps 0 snapshots and 1 restore point"),
        "{prompt}"
    );
    let prompt = laptop.refusal("destination restic vault --restore-points none");
    assert!(prompt.contains("1 restore point in 1 archive would end earlier, 1 at once"), "{prompt}");

    let preview = laptop.shell.output_of("bursar destination restic vault --trash 90d --trash-lock on --dry-run");
    assert!(preview.contains("Turning the lock off takes 90 d"), "{preview}");

    laptop.shell.output_of("bursar destination restic vault --restore-points 9w,6m --trash-lock on");
    // As an older client sends it.
    let settings = json!({ "address": null, "ca_certificate": null, "trash_seconds": 30 * DAY_S });
    laptop.vault.client.put("destinations/1/restic", &settings, Default::default()).await.expect("the same settings");
    laptop.shell.output_of("bursar destination restic vault --trash-lock off && bursar device deactivate laptop --yes");

    laptop.until_alert("trash_unlocking").await;
    for command in [
        "archive empty-trash laptop",
        "archive purge laptop",
        "archive purge laptop --without-delay",
        "destination restic vault --trash 29d",
        "destination restic vault --restore-points 8w,6m",
    ] {
        assert!(laptop.refusal(&format!("{command} --yes")).contains("trash_locked"), "{command}");
    }
    laptop.until_in_force().await;
    laptop.shell.output_of(&format!("bursar archive rollback laptop --to {} --yes --wait", point.at));
    laptop.assert_restores_first_backup("--access restore").await;
}
