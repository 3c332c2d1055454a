//! The faults of a server after which restic would exit with 0, although it has lost data.

use std::{cell::Cell, fs};

use bursar_wire::{archives::Archive, moves::MoveStage, store_points::StorePoint};
use tokio::io::AsyncWriteExt;

use crate::support::{
    archives::read,
    recovery::take_backup,
    restic::{Laptop, restic},
    stderr_of, until,
};

/// `restic prune` would take it for "no snapshots", and delete all data.
#[tokio::test(flavor = "multi_thread")]
async fn absent_home_gives_no_404_and_no_empty_listing() {
    let mut laptop = Laptop::new().await;
    let (home, other) = laptop.servers().await;
    let (at_home, forwarded) = (laptop.raw("laptop"), laptop.raw(&laptop.through(other, "laptop")));
    let (snapshot, _) = forwarded.put("snapshots", "a snapshot").await;
    let directory = laptop.vault.directory_of(&laptop.until_in_force().await);

    // The server is down, and then it lacks the directory of the archive.
    laptop.vault.servers[home].kill();
    let while_down = forwarded.begin("GET", "snapshots/", 0).await;
    fs::rename(&directory, laptop.path("away")).expect("the directory is moved");
    laptop.vault.servers[home].start();
    let while_missing = at_home.begin("HEAD", &snapshot, 0).await;
    until("the archive is missing", async || read::<Archive>(&laptop.vault.client, "archives/1").await.damage).await;

    fs::rename(laptop.path("away"), &directory).expect("the directory is back");
    assert_eq!(while_down.response().await.paths("snapshots"), [snapshot]);
    assert_eq!(while_missing.response().await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn vanished_snapshot_stays_listed_and_keeps_its_data() {
    let mut laptop = Laptop::with_backup().await;
    let (raw, (home, _)) = (laptop.raw("laptop"), laptop.servers().await);
    let (snapshots, packs) = (raw.list("snapshots").await, raw.list("data").await);
    let directory = laptop.vault.directory_of(&laptop.until_in_force().await);
    laptop.vault.servers[home].kill();
    laptop.shell.output_of(&format!("rm {}/object.snapshots.*", directory.display()));
    laptop.vault.servers[home].start();

    assert_eq!(raw.list("snapshots").await, snapshots);
    let prune = laptop.shell.start(&restic("laptop", "prune"), "prune.log");
    until("restic shows the cause", async || prune.messages().contains("403 object_damaged").then_some(())).await;
    assert_eq!(raw.list("data").await, packs);
}

/// restic deletes an object after a failed upload, and uploads it again.
#[tokio::test(flavor = "multi_thread")]
async fn held_deletion_ends_with_its_client() {
    let mut laptop = Laptop::new().await;
    let (home, other) = laptop.servers().await;
    let raw = laptop.raw(&laptop.through(other, "laptop"));
    let (pack, _) = raw.put("data", "a pack").await;

    laptop.vault.servers[home].kill();
    let mut deletion = raw.begin("DELETE", &pack, 0).await;
    deletion.0.shutdown().await.expect("the client gives up");
    assert_eq!(deletion.rest().await, "", "the server drops the request while the home is still down");
    laptop.vault.servers[home].start();
    assert_eq!(raw.put("data", "a pack").await.1, 200);
    assert_eq!(raw.list("data").await, [pack]);
}

/// The server does not notice that the client has given up, and has uploaded the object again through another server.
#[tokio::test(flavor = "multi_thread")]
async fn held_deletion_spares_a_later_upload() {
    let mut laptop = Laptop::new().await;
    let (home, other) = laptop.servers().await;
    let (at_home, forwarded) = (laptop.raw("laptop"), laptop.raw(&laptop.through(other, "laptop")));
    let (pack, _) = forwarded.put("data", "a pack").await;

    laptop.vault.servers[home].kill();
    let deletion = forwarded.begin("DELETE", &pack, 0).await;
    laptop.vault.servers[home].start();
    assert_eq!(at_home.put("data", "a pack").await.1, 200);
    assert_eq!(deletion.response().await.status, 503);
    assert_eq!(at_home.list("data").await, std::slice::from_ref(&pack));
    assert_eq!(forwarded.send("DELETE", &pack, "").await.status, 200, "a client that still waits repeats it");
}

#[tokio::test(flavor = "multi_thread")]
async fn sealed_copy_answers_no_listing() {
    let mut laptop = Laptop::new().await;
    let (former, new) = laptop.servers().await;
    laptop.shell.output_of("bursar destination archive-policy 1 --cleanup-delay 1h");
    laptop.move_away(MoveStage::Switched).await;
    let (snapshot, _) = laptop.raw(&laptop.through(new, "laptop")).put("snapshots", "only in the new home").await;

    // The former home has the only copy that runs, and nothing tells it of another one.
    laptop.vault.fleet.kill_all();
    laptop.vault.servers.iter_mut().for_each(|server| server.kill());
    laptop.vault.servers[former].start();
    let listing = laptop.raw("laptop").begin("GET", "snapshots/", 0).await;
    laptop.vault.servers[new].start();
    assert_eq!(listing.response().await.paths("snapshots"), [snapshot]);
}

/// restic refreshes its lock by storing a new one, and then deleting the old one.
#[tokio::test(flavor = "multi_thread")]
async fn listing_shows_one_instant() {
    let laptop = Laptop::new().await;
    let [holder, rival] = [0, 1].map(|server| laptop.raw(&laptop.through(server, "laptop")));
    let ((mut lock, _), is_done) = (holder.put("locks", "first").await, Cell::new(false));
    let refresh = async {
        for number in 0..50 {
            let (new, _) = holder.put("locks", &format!("lock {number}")).await;
            assert_eq!(holder.send("DELETE", &std::mem::replace(&mut lock, new), "").await.status, 200);
        }
        is_done.set(true);
    };
    let list = async {
        while !is_done.get() {
            assert!((1..=2).contains(&rival.list("locks").await.len()));
        }
    };
    tokio::join!(refresh, list);
}

/// Its index would name packs that the rollback has taken away, and later backups would rely on them.
#[tokio::test(flavor = "multi_thread")]
async fn rollback_ends_a_running_backup() {
    let laptop = Laptop::new().await;
    let (raw, before) = (laptop.raw("laptop"), laptop.shell.output_of("date -u +%Y-%m-%dT%H:%M:%S.%3NZ"));
    assert_eq!(raw.put("data", "a pack").await.1, 200);
    let mut index = raw.begin("POST", &raw.path_of("index", "its index"), "its index".len()).await;
    index.write("its ").await;
    let directory = laptop.vault.directory_of(&laptop.until_in_force().await);
    let is_admitted = async || laptop.shell.run(&format!("ls {}/upload.*", directory.display())).status.success().then_some(());
    until("the upload has begun", is_admitted).await;

    laptop.shell.output_of(&format!("bursar archive rollback laptop --to {} --yes --wait", before.trim()));
    index.write("index").await;
    assert_eq!(index.response().await.status, 401);
    laptop.shell.output_of("bursar credential add laptop --out renewed");
    laptop.until_in_force().await;
    for kind in ["data", "index"] {
        assert_eq!(laptop.raw("renewed").list(kind).await, [""; 0], "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_authority_keeps_one_home_and_all_revocations() {
    let mut laptop = Laptop::new().await;
    let (former, new) = laptop.servers().await;
    laptop.shell.output_of("bursar credential add laptop --out stolen");
    laptop.until_in_force().await;
    take_backup(&laptop.shell);
    laptop.shell.output_of("bursar destination archive-policy 1 --cleanup-delay 1h");
    laptop.move_away(MoveStage::Switched).await;
    laptop.shell.output_of("bursar credential revoke laptop 2 --yes");
    laptop.until_in_force().await;
    let (first, _) = laptop.raw("laptop").put("snapshots", "in the lost history").await;

    // Only the new home knows of the revocation.
    laptop.vault.servers[new].kill();
    laptop.restore_authority_and_renew().await;
    let [at_former, at_new] = [former, new].map(|server| laptop.raw(&laptop.through(server, "renewed")));
    let (second, status) = at_former.put("snapshots", "after the restore").await;
    assert_eq!(status, 200);
    laptop.vault.servers[new].start();
    until("the server learns of the restore", async || (at_new.send("GET", "snapshots/", "").await.status == 200).then_some(()))
        .await;
    let mut both = [first, second];
    both.sort();
    until("the home has both snapshots", async || (at_new.list("snapshots").await == both).then_some(())).await;
    assert_eq!(at_former.list("snapshots").await, both);
    for server in [former, new] {
        assert_eq!(laptop.raw(&laptop.through(server, "stolen")).send("GET", "snapshots/", "").await.status, 401);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_authority_keeps_valid_credentials() {
    let mut laptop = Laptop::new().await;
    laptop.shell.output_of("bursar credential add laptop --out stolen");
    laptop.until_in_force().await;
    take_backup(&laptop.shell);
    laptop.shell.output_of("bursar credential revoke laptop 2 --yes");
    laptop.until_in_force().await;

    laptop.vault.restore_authority().await;
    laptop.until_repository("the home repeats the revocation", |repository| repository.credentials.len() == 1).await;
    laptop.until_in_force().await;
    assert_eq!(laptop.raw("laptop").put("snapshots", "after the restore").await.1, 200);
    assert_eq!(laptop.raw("stolen").put("snapshots", "of a thief").await.1, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_that_has_missed_a_snapshot_deletes_nothing() {
    let mut laptop = Laptop::new().await;
    let (former, new) = laptop.servers().await;
    let (pack, _) = laptop.raw("laptop").put("data", "a pack").await;
    take_backup(&laptop.shell);
    laptop.shell.output_of("bursar destination archive-policy 1 --cleanup-delay 1h");
    laptop.move_away(MoveStage::Switched).await;
    laptop.raw("laptop").put("snapshots", "it needs the pack").await;

    // The prune starts in the former home, which lacks the snapshot.
    laptop.vault.servers[new].kill();
    laptop.restore_authority_and_renew().await;
    let client = laptop.raw(&laptop.through(former, "renewed"));
    let (lock, _) = client.put("locks", "of the prune").await;
    let is_refused = async |cause: &str| {
        let response = client.send("DELETE", &pack, "").await;
        assert_ne!(response.status, 200);
        response.head.contains(cause).then_some(())
    };
    assert!(is_refused("until its other copies are found").await.is_some());
    let unsurveyed: StorePoint = read(&laptop.vault.client, &format!("store-points/{}", new + 1)).await;
    assert!(unsurveyed.awaits_survey);

    laptop.vault.servers[new].start();
    until("the copies are merged", async || is_refused("while it was locked").await).await;
    // A home that has just started asks for the repetition of a deletion.
    let delete = async |path: &str| (client.send("DELETE", path, "").await.status == 200).then_some(());
    until("the lock is deleted", async || delete(&lock).await).await;
    client.put("locks", "of the next prune").await;
    until("the next prune deletes the pack", async || delete(&pack).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_recorded_override_gets_around_the_trash() {
    let laptop = Laptop::new().await;
    let (snapshot, _) = laptop.raw("laptop").put("snapshots", "a snapshot").await;
    let object = laptop.shell.output_of("bursar archive objects laptop | grep -o 'snapshots[.][^ ]*'");
    let refused = |command: &str, cause: &str| {
        let output = laptop.shell.run(command);
        assert!(!output.status.success() && stderr_of(&output).contains(cause), "{command}: {output:?}");
    };
    refused(&format!("bursar archive delete laptop {} --yes", object.trim()), "restic");
    refused("bursar archive ticket laptop --access backup --out ticket", "restic");
    assert_eq!(laptop.raw("laptop").send("DELETE", "", "").await.status, 403);

    laptop.vault.set_policy(0, 900).await;
    laptop.shell.output_of("bursar device deactivate laptop --yes");
    refused("bursar archive purge laptop --yes", "trash_delay");
    assert_eq!(laptop.raw("laptop").list("snapshots").await, [snapshot]);

    laptop.shell.output_of("bursar archive purge laptop --without-delay --yes");
    assert!(laptop.shell.output_of("bursar event list -o json").contains("archive.delay_overridden"));
    laptop.vault.until_only_homes_exist().await;
}
