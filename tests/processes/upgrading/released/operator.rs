//! What the operator of a release has kept is still of use: archives, credentials, a backup and an export of the history.

use std::collections::BTreeMap;

use bursar_wire::{client::Change, moves::Move};
use serde_json::Value;

use super::{
    Release,
    data::{OBJECTS, assert_lists_are_kept, lists},
    fleet::ReleasedFleet,
};
use crate::support::{archives::read, site, stderr_of};

/// The archive of `laptop-1` was moved, and that of `laptop-3` is cold.
pub fn objects_are_read_back(release: &Release) {
    ReleasedFleet::run(release, async |mut fleet| {
        let leftover_copy = release.operator().leftover_copy;
        let hash_leftover = format!("sha256sum {leftover_copy}/*.*");
        let leftover = fleet.shell.output_of(&hash_leftover);
        fleet.start_authority().await;
        fleet.start_storage_servers().await;

        let archives: BTreeMap<String, BTreeMap<String, String>> =
            serde_json::from_value(lists(release)[OBJECTS].clone()).expect("the hashes of each device's objects");
        assert_eq!(archives.len(), 3);
        for (device, objects) in archives {
            let verified: Value = fleet.json_of(&format!("bursar archive verify {device} -o json"));
            assert_eq!(verified["intact_objects"], objects.len(), "{device}: {verified}");
            for (name, sha256) in objects {
                let file = format!("{device}.{name}");
                fleet.shell.output_of(&format!("bursar archive get {device} {name} --out {file}"));
                assert_eq!(fleet.shell.output_of(&format!("sha256sum {file}")), format!("{sha256}  {file}\n"));
            }
        }

        assert!(read::<Move>(&fleet.client(), "moves/1").await.cleanup_pending);
        // Each copy has an inventory now, and its other files are unchanged.
        assert_eq!(fleet.shell.output_of(&hash_leftover), leftover);
        fleet.shell.output_of(&format!("grep ' put file-0.bin ' {leftover_copy}/inventory"));
    });
}

pub fn credentials_still_work(release: &Release) {
    ReleasedFleet::run(release, async |mut fleet| {
        fleet.start_authority().await;
        fleet.start_storage_servers().await;
        let shell = &fleet.shell;
        let sites = shell.output_of("bursar site list --token-file operator/monitoring.token");
        assert!(sites.contains("Dublin") && sites.contains("Frankfurt"), "{sites}");

        for device in ["laptop-1", "laptop-2"] {
            let archive = format!("--device-dir operator/{device} --destination 1");
            shell.output_of(&format!("bursar device run --dir operator/{device} --once true"));
            shell.output_of(&format!("echo 'Buy more disks.' > notes.txt && bursar archive put {archive} notes.txt"));
            let objects = shell.output_of(&format!("bursar archive objects {archive}"));
            assert!(objects.contains("file-3.bin") && objects.contains("notes.txt"), "{objects}");
        }
        // This device is deactivated.
        let put = "bursar archive put --device-dir operator/laptop-3 --destination 1 notes.txt";
        let refused = shell.run(put);
        assert!(!refused.status.success() && stderr_of(&refused).contains("deactivated"), "{refused:?}");
        shell.output_of(&format!("bursar device reactivate laptop-3 && {put}"));
        shell.output_of("bursar device enroll operator/office.toml --dir laptop-4 --name laptop-4 --no-apps");

        // The operator has a role at one site only.
        let url = &fleet.credentials().url;
        shell.output_of(&format!("bursar login --context night --url {url} --user operator --password-file operator/password"));
        let sites = shell.output_of("bursar site list --context night");
        assert!(sites.contains("Dublin") && !sites.contains("Frankfurt"), "{sites}");
    });
}

pub fn backup_is_verified(release: &Release) {
    ReleasedFleet::run(release, async |mut fleet| {
        fleet.start_authority().await;
        let verified: Value =
            fleet.json_of("bursar cluster backup verify operator/authority.backup --key-file operator/backup.key -o json");
        assert_eq!(verified["revision"], format!("1-{}", release.operator().backup_revision));
        assert_eq!(verified["recorded"], true, "the cluster must confirm the history");
    });
}

pub fn backup_is_restored(release: &Release) {
    ReleasedFleet::run(release, async |mut fleet| {
        let addresses = "--peer-address 127.0.0.1:4283 --api-address 127.0.0.1:4285";
        let backup = "--from operator/authority.backup --key-file operator/backup.key";
        fleet.shell.output_of(&format!("bursar authority restore {backup} --dir restored {addresses}"));
        fleet.assert_healthy("bursar doctor --json --dir restored");
        fleet.start("authority", "restored");
        let client = fleet.client_of(&["https://127.0.0.1:4285".to_owned()]);
        assert_lists_are_kept(release, &client, release.operator().backup_revision).await;
        client.post("sites", &site("Bern"), Change::default()).await.expect("the restored cluster takes changes");
    });
}

pub fn export_is_verified(release: &Release) {
    let Some(fleet) = ReleasedFleet::unpack(release) else { return };
    let head = release.operator().export_head;
    let verified: Value = fleet.json_of(&format!("bursar event verify operator/history.export --head {head} -o json"));
    assert_eq!(verified["events"], release.operator().backup_revision + 1);
}
