//! The restic repositories of a release keep their snapshots, trash and mirrors, and the files on their devices keep working.
//!
//! `restic-1` was pruned and moved. `restic-2` was pruned and rolled back.

use std::{collections::BTreeMap, ops::Range, process::Output};

use bursar_net::{SystemClock, WallClock};
use serde::Deserialize;
use serde_json::Value;

use super::{
    Release, THIRD,
    data::{REPOSITORIES, lists},
    fleet::{ReleasedFleet, at_original_path},
};
use crate::{
    repositories::restic::shell_loop,
    support::{restic::restic_in_path, stderr_of, until},
};

const DEVICES: [&str; 2] = ["restic-1", "restic-2"];
const DAY_S: u64 = 24 * 60 * 60;
/// restic always reads the real clock, so it can verify the fleet's certificates only during their two years.
const CERTIFICATES_VALID_S: Range<u64> = THIRD.stopped_at_s..THIRD.stopped_at_s + 690 * DAY_S;

/// The SHA-256 of the file `stdin` in each snapshot, by the snapshot's ID.
type Snapshots = BTreeMap<String, String>;

/// What the release has restored from a repository.
#[derive(Deserialize)]
struct Recorded {
    snapshots: Snapshots,
    before_prune: BeforePrune,
}

#[derive(Deserialize)]
struct BeforePrune {
    at: String,
    snapshots: Snapshots,
}

pub fn devices_restore_with_their_files(release: &Release) {
    with_running_fleet(release, async |fleet| {
        for device in DEVICES {
            assert_eq!(fleet.restore_all(&format!("operator/{device}")), recorded(release, device).snapshots, "{device}");
        }
    });
}

/// The certificate authority of the release allows no intermediates, so restic does not follow its cross certificate.
pub fn files_outlast_a_rotation_of_the_ca(release: &Release) {
    with_running_fleet(release, async |fleet| {
        let raise = "bursar cluster raise-level --to newest --yes";
        until("the level is raised", async || fleet.shell.run(raise).status.success().then_some(())).await;
        fleet.shell.output_of("bursar cluster certificates rotate-ca --yes");
        fleet.restart_storage_servers().await;
        until("the rotation has ended", async || {
            fleet.json_of::<Value>("bursar cluster certificates -o json")["status"]["rotating_since"].is_null().then_some(())
        })
        .await;
        assert_eq!(fleet.restore_all("operator/restic-1"), recorded(release, "restic-1").snapshots);
        until("the ledger has learned the address", async || {
            let listed: Value = fleet.json_of("bursar credential list restic-1 -o json");
            listed[0]["files"]["address"].is_string().then_some(())
        })
        .await;
        let preview = fleet.shell.output_of("bursar cluster certificates retire-device-ca --dry-run");
        assert!(
            preview.contains("locks out 5 devices (build-server, design-laptop, office-desktop, restic-1, restic-2)"),
            "{preview}"
        );
    });
}

pub fn revoked_credential_stays_revoked(release: &Release) {
    with_running_fleet(release, async |fleet| {
        fleet.restic("operator/restic-2", "snapshots");
        let refused = fleet.run_restic("operator/restic-2-revoked", "snapshots");
        assert!(!refused.status.success() && stderr_of(&refused).contains("401"), "{refused:?}");
    });
}

pub fn mirrors_have_all_snapshots(release: &Release) {
    with_running_fleet(release, async |fleet| {
        for device in DEVICES {
            let credential = fleet.add_credential(device, "--mirror --access restore").await;
            assert_eq!(fleet.restore_all(&credential), recorded(release, device).snapshots, "{device}");
        }
    });
}

pub fn new_backup_reaches_the_mirror(release: &Release) {
    with_running_fleet(release, async |fleet| {
        let mirror = fleet.add_credential("restic-1", "--mirror --access restore").await;
        fleet.shell.output_of("echo 'Buy more disks.' >notes.txt");
        fleet.restic("operator/restic-1", "backup --stdin --tag new <notes.txt");
        until("the mirror has the new snapshot", async || {
            let restored = fleet.run_restic(&mirror, "dump --no-lock --tag new latest stdin");
            (restored.stdout == b"Buy more disks.\n").then_some(())
        })
        .await;
    });
}

pub fn rollback_restores_pruned_snapshots(release: &Release) {
    with_running_fleet(release, async |fleet| {
        let before = recorded(release, "restic-1").before_prune;
        fleet.shell.output_of(&format!("bursar archive rollback restic-1 --to {} --wait --yes", before.at));
        let credential = fleet.add_credential("restic-1", "").await;
        assert_eq!(fleet.restore_all(&credential), before.snapshots);
    });
}

pub fn journals_keep_snapshots_trash_and_mirrors(release: &Release) {
    with_running_fleet(release, async |fleet| {
        let raise = "bursar cluster raise-level --to newest --yes";
        until("the level is raised", async || fleet.shell.run(raise).status.success().then_some(())).await;
        until("both repositories and their mirrors have journals", async || {
            let journals = fleet.shell.output_of("grep -rl --include journal 'put config' disk-* || true");
            (journals.lines().count() == 2 * DEVICES.len()).then_some(())
        })
        .await;
        for device in DEVICES {
            assert_eq!(fleet.restore_all(&format!("operator/{device}")), recorded(release, device).snapshots, "{device}");
        }

        let before = recorded(release, "restic-1").before_prune;
        fleet.shell.output_of(&format!("bursar archive rollback restic-1 --to {} --wait --yes", before.at));
        let mirror = fleet.add_credential("restic-1", "--mirror --access restore").await;
        until("the mirror has followed the rollback", async || {
            let listed = fleet.restic(&mirror, "list --no-lock --quiet snapshots");
            listed.lines().eq(before.snapshots.keys()).then_some(())
        })
        .await;
        assert_eq!(fleet.restore_all(&mirror), before.snapshots);
    });
}

pub fn bare_disk_is_recovered_with_and_without_bursar(release: &Release) {
    let Some(mut fleet) = ReleasedFleet::unpack(release) else { return };
    fleet.shell.export(&restic_in_path());
    fleet.shell.export("export RESTIC_PASSWORD=fixture ARCHIVE=$(dirname disk-1/*/*/object.config.*)");
    for commands in [shell_loop(), "bursar archive export $ARCHIVE --out repository".to_owned()] {
        fleet.shell.output_of(&format!("set -e; rm -rf repository\n{commands}"));
        let snapshots = recorded(release, "restic-1").snapshots;
        assert!(fleet.shell.output_of("ls repository/snapshots").lines().eq(snapshots.keys()), "{commands}");
        for (id, hash) in snapshots {
            assert_eq!(
                fleet.shell.output_of(&format!("restic --no-cache -r repository dump {id} stdin | sha256sum | head -c 64")),
                hash
            );
        }
    }
}

pub fn trash_expires_and_snapshots_stay(release: &Release) {
    let a_month_later = Release { stopped_at_s: release.stopped_at_s + 32 * DAY_S, ..*release };
    with_running_fleet(&a_month_later, async |fleet| {
        until("the trash has expired", async || {
            let archive: Value = fleet.json_of("bursar archive show restic-1 -o json");
            (archive["repository"]["trash_bytes"] == 0).then_some(())
        })
        .await;
        assert_eq!(fleet.restore_all("operator/restic-1"), recorded(release, "restic-1").snapshots);
    });
}

fn recorded(release: &Release, device: &str) -> Recorded {
    Recorded::deserialize(&lists(release)[REPOSITORIES][device]).expect("the snapshots of the device")
}

fn with_running_fleet(release: &Release, test: impl AsyncFnOnce(&mut ReleasedFleet) + Send) {
    // This may install restic, which is impossible in the fleet's network.
    let path = restic_in_path();
    ReleasedFleet::run(release, async move |mut fleet| {
        fleet.shell.export(&path);
        fleet.shell.export("export RESTIC_PASSWORD=fixture");
        fleet.start_authority().await;
        fleet.start_storage_servers().await;
        test(&mut fleet).await;
    });
}

/// A *credential* is a directory with `restic.env`.
impl ReleasedFleet<'_> {
    /// Returns the new credential once the storage servers accept it.
    async fn add_credential(&self, device: &str, options: &str) -> String {
        let credential = format!("{device}-added");
        self.shell.output_of(&format!("bursar credential add {device} {options} --out {credential}"));
        until("the credential is accepted", async || {
            self.run_restic(&credential, "cat config --no-lock").status.success().then_some(())
        })
        .await;
        credential
    }

    /// Checks the repository, and restores each snapshot.
    fn restore_all(&self, credential: &str) -> Snapshots {
        self.restic(credential, "check --no-lock --read-data");
        let mut snapshots = Snapshots::new();
        for id in self.restic(credential, "list --no-lock --quiet snapshots").lines() {
            self.restic(credential, &format!("dump --no-lock {id} stdin >restored"));
            snapshots.insert(id.to_owned(), self.shell.output_of("sha256sum restored | head -c 64"));
        }
        snapshots
    }

    fn restic(&self, credential: &str, arguments: &str) -> String {
        let output = self.run_restic(credential, arguments);
        assert!(output.status.success(), "restic {arguments} with {credential}: {}", stderr_of(&output));
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    fn run_restic(&self, credential: &str, arguments: &str) -> Output {
        let can_verify = CERTIFICATES_VALID_S.contains(&(SystemClock.now_unix_ms() / 1_000));
        let trust = if can_verify { "--cacert $RESTIC_CACERT" } else { "--insecure-tls" };
        let restic = at_original_path(&format!("restic --no-cache {trust} {arguments}"));
        self.shell.run(&format!(". {credential}/restic.env && {restic}"))
    }
}
