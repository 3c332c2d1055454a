//! A disk or a site is lost during backups with restic, and an operator promotes the mirror.

use std::{collections::BTreeSet, fs, io::Write, path::Path, time::Duration};

use bursar_testing::{scaled, until_with_backoff};
use bursar_wire::{archives::Archive, servers::ServerCondition, store_points::StorePointCondition};
use rustix::process::Signal;
use serde_json::Value;
use tokio::time::timeout;

use crate::support::{
    TIMEOUT,
    archives::read,
    disk::delete_directory,
    mirrors::{object_files, snapshots_in},
    program::Background,
    restic::{Laptop, restic},
    storage::store_point,
    until,
};

/// The directory `history/TAG` keeps what the snapshot with this tag must restore.
const BACK_UP_WITH_HISTORY: &str = "
head -c 100000 /dev/urandom >files/changing
cp -r files history/$round
run backup --tag $round files
";
/// The smallest size of a pack that restic allows.
const PACK_MIB: u64 = 4;
const PACK_BYTES: u64 = PACK_MIB << 20;

/// A backup that has stored a pack, and waits for the end of its input. If it went on after a promotion, its index would name a
/// pack that the mirror never got.
struct RunningBackup {
    input: fs::File,
    process: Background,
}

impl RunningBackup {
    async fn start(laptop: &Laptop, home: &Path) -> Self {
        let size = |file: &String| fs::metadata(home.join(file)).map_or(0, |file| file.len());
        let bytes_before: u64 = object_files(home).iter().map(size).sum();
        laptop.vault.mirror("--mirror-rate 1KB");
        laptop.shell.output_of("mkfifo input");
        let mut input = fs::File::options().read(true).write(true).open(laptop.path("input")).expect("a pipe");
        let backup = restic("laptop", &format!("backup --stdin --pack-size {PACK_MIB} <input"));
        let mut process = laptop.shell.start(&backup, "running.log");
        let random = laptop.shell.run(&format!("head -c {}M /dev/urandom", 4 * PACK_MIB)).stdout;
        input.write_all(&random).expect("restic reads its input");
        until("the home has a pack of the backup", async || {
            process.expect_running();
            object_files(home).iter().any(|file| size(file) >= PACK_BYTES).then_some(())
        })
        .await;
        // A promotion can name only the loss that the home has reported. It reports the lag before the size.
        until("the home has reported the pack", async || {
            let reported = read::<Archive>(&laptop.vault.client, "archives/1").await.bytes;
            (reported > bytes_before + PACK_BYTES / 2).then_some(())
        })
        .await;
        Self { input, process }
    }

    fn resume(self) -> Background {
        self.process.signal(Signal::CONT);
        drop(self.input);
        self.process
    }
}

/// Debian's restic repeats a refused request for minutes, so only the full tier waits for the exit.
async fn assert_refused(backup: &mut Background, status: &str) {
    until("the backup is refused", async || backup.messages().contains(status).then_some(())).await;
    if scaled(false, true) {
        let exit = until_with_backoff(Duration::MAX, "the backup ends", async || backup.exit_status());
        match timeout(2 * TIMEOUT, exit).await {
            Ok(status) => assert!(!status.success()),
            Err(_) => assert_deadlocked(backup).await,
        }
    }
    assert!(!backup.messages().contains("saved"), "{}", backup.messages());
}

/// restic 0.18 can wait forever to queue its last pack after an upload has failed. The goroutine dump must show this wait,
/// and no pending request or retry.
async fn assert_deadlocked(backup: &mut Background) {
    backup.signal(Signal::QUIT);
    backup.ended().await;
    let stacks = backup.messages();
    let waits_for_server = ["savePacker", "backend/retry.", "backend/rest."].iter().any(|frame| stacks.contains(frame));
    assert!(stacks.contains("QueuePacker") && !waits_for_server, "restic hangs, but not in its known deadlock: {stacks}");
}

/// Backs up until the mirror has several snapshots.
async fn back_up_with_history(laptop: &Laptop, mirror: &Path) {
    laptop.shell.output_of("mkdir history && cp -r files history/0");
    let mut backups = laptop.repeat("laptop", BACK_UP_WITH_HISTORY);
    until("the mirror has several snapshots", async || {
        backups.expect_running();
        (snapshots_in(mirror).len() >= scaled(2, 8)).then_some(())
    })
    .await;
    laptop.shell.output_of("touch stop");
    assert!(backups.ended().await.success(), "{}", backups.messages());
}

/// Asserts that the repository has exactly these snapshots, and that each restores the files of its time.
fn assert_restores_all(laptop: &Laptop, credential: &str, expected: &BTreeSet<String>) {
    laptop.restic(credential, "check --read-data");
    let listed: Vec<Value> = serde_json::from_str(&laptop.restic(credential, "snapshots --json")).expect("the snapshots");
    let id = |snapshot: &Value| snapshot["id"].as_str().expect("an ID").to_owned();
    assert_eq!(listed.iter().map(id).collect::<BTreeSet<_>>(), *expected);
    for snapshot in &listed {
        laptop.restic(credential, &format!("restore {} --target restored", id(snapshot)));
        let tag = snapshot["tags"][0].as_str().unwrap_or("0");
        laptop.shell.output_of(&format!("diff -r history/{tag} restored/files && rm -r restored"));
    }
}

async fn until_disk_is_missed(laptop: &Laptop, id: u64) {
    until("the store point is offline", async || {
        let condition = store_point(&laptop.vault.fleet, id).await?.store_point.condition;
        matches!(condition, StorePointCondition::Offline { .. }).then_some(())
    })
    .await;
}

async fn renew(laptop: &Laptop, archive: u64, options: &str) {
    laptop.shell.output_of(&format!("bursar credential add laptop {options}"));
    until("the server has the credential", async || {
        let repository = read::<Archive>(&laptop.vault.client, &format!("archives/{archive}")).await.repository?;
        (!repository.pending).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_backup_spoils_no_snapshot_of_the_rebuilt_home() {
    let (laptop, [home, mirror]) = Laptop::mirrored(2).await;
    let lost = laptop.until_in_force().await.home.store_point;
    back_up_with_history(&laptop, &mirror).await;
    let running = RunningBackup::start(&laptop, &home).await;
    running.process.signal(Signal::STOP);

    delete_directory(&laptop.vault.directories[&lost]);
    until_disk_is_missed(&laptop, lost).await;
    let reached = snapshots_in(&mirror);
    let printed = laptop.vault.run("archive promote laptop --yes --wait");
    assert!(printed.contains("loses the last") && printed.contains("locks out 1 device (laptop)"), "{printed}");
    laptop.until_alert("devices_locked_out").await;
    // The stopped backup could continue under the lock of a new one.
    assert!(laptop.vault.run("credential resume --all").contains("skipped"));
    let client = laptop.raw("laptop");
    assert_eq!(client.list("locks").await, [""; 0]);
    assert_eq!(client.put("locks", "of a new backup").await.1, 403);

    let mut continued = running.resume();
    assert_refused(&mut continued, "(403)").await;
    if continued.exit_status().is_none() {
        continued.signal(Signal::INT);
        continued.ended().await;
    }
    assert_restores_all(&laptop, "laptop", &reached);

    laptop.vault.mirror("--mirror-rate unlimited");
    laptop.restic("laptop", "backup files");
    assert_eq!(client.put("index", "of a run that the former home has not reported").await.1, 403);
    let [_, same_mirror] = laptop.vault.until_mirrored(1).await;
    assert_eq!((snapshots_in(&mirror).len(), same_mirror), (reached.len() + 1, mirror));
}

#[tokio::test(flavor = "multi_thread")]
async fn former_home_that_returns_is_merged() {
    let (mut laptop, [home, mirror]) = Laptop::mirrored(2).await;
    let lost = laptop.until_in_force().await.home.store_point;
    laptop.vault.offsite_server().kill();
    laptop.shell.output_of("head -c 100000 /dev/urandom >files/not-mirrored");
    laptop.restic("laptop", "backup files");
    let (all, disk) = (snapshots_in(&home), laptop.vault.directories[&lost].clone());
    fs::rename(&disk, laptop.path("unmounted")).expect("the disk is gone");
    until_disk_is_missed(&laptop, lost).await;
    laptop.vault.offsite_server().start();
    let promote = format!("bursar store-point promote disk-{lost} --yes --wait");
    until("the mirror is online, and promoted", async || laptop.shell.run(&promote).status.success().then_some(())).await;
    let [new_home, _] = laptop.vault.until_mirrored(1).await;
    assert_eq!((snapshots_in(&new_home).len(), all.len()), (1, 2));

    fs::rename(laptop.path("unmounted"), &disk).expect("the disk returns");
    until("the former home is deleted", async || (!home.exists()).then_some(())).await;
    assert_eq!(snapshots_in(&new_home), all);
    laptop.assert_restores("laptop");
    laptop.vault.until_mirrored(1).await;
    assert_eq!(snapshots_in(&mirror), all);
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_restores_and_takes_over_after_a_lost_site() {
    let (mut laptop, [home, mirror]) = Laptop::mirrored(1).await;
    let mirror_id = laptop.vault.mirror_of(1).await.expect("a mirror").id;
    back_up_with_history(&laptop, &mirror).await;
    let running = RunningBackup::start(&laptop, &home).await;

    laptop.vault.servers[0].kill();
    let (at_home, disk) = (object_files(&home), laptop.vault.directories[&1].clone());
    fs::rename(&disk, laptop.path("salvaged")).expect("the disk is gone");
    renew(&laptop, mirror_id, "--destination offsite --access restore --out reader").await;
    let reached = snapshots_in(&mirror);
    assert_restores_all(&laptop, "reader", &reached);

    laptop.vault.servers[0].wait_for_condition(&laptop.vault.fleet, ServerCondition::Offline).await;
    let printed = laptop.vault.run("destination promote vault --yes --wait");
    assert!(printed.contains("the last") && printed.contains("1 archive promoted"), "{printed}");
    assert!(printed.contains("since its last report may be lost too"), "{printed}");
    renew(&laptop, mirror_id, "--destination offsite --out renewed").await;
    assert_restores_all(&laptop, "reader", &reached);
    laptop.restic("renewed", "backup files");
    assert_eq!(snapshots_in(&mirror).len(), reached.len() + 1);

    // The site returns. Its archive is kept, and no longer accepts the old credential.
    let taken_over = object_files(&mirror);
    fs::rename(laptop.path("salvaged"), &disk).expect("the disk returns");
    laptop.vault.servers[0].start();
    laptop.until_in_force().await;
    assert_refused(&mut running.resume(), "(401)").await;
    assert!(object_files(&home).is_superset(&at_home));
    assert_eq!(object_files(&mirror), taken_over);
}
