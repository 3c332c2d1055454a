//! What one device does to its server must not keep another from restoring.

use std::{
    fs,
    time::{Duration, Instant},
};

use bursar_testing::scaled;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::time::interval;

use crate::support::{
    Fleet,
    archives::Vault,
    mounts::{self, Mount},
    restic::{Laptop, restic},
    storage::{StorageServer, alerts},
    until,
};

const PACK_BYTES: usize = 16 << 20;

/// The shortest of some restores, which is the least disturbed by other tests.
fn restore_duration(laptop: &Laptop) -> Duration {
    let restore = |_| {
        let began = Instant::now();
        laptop.shell.output_of(&format!("timeout 40 {}", restic("laptop", "restore latest --target restored")));
        let duration = began.elapsed();
        laptop.shell.output_of("diff -r files restored/files && rm -r restored");
        duration
    };
    (0..scaled(1, 3)).map(restore).min().expect("a restore")
}

fn peak_memory_mib(pid: i32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the status of the process");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("its peak");
    peak.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") >> 10
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_uploads_do_not_delay_a_restore() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("a soft limit can rise to the hard one");
    let laptop = Laptop::new().await;
    laptop.shell.output_of(&format!("mkdir files && head -c {}M /dev/urandom >files/large", scaled(1, 64)));
    laptop.restic("laptop", "init");
    laptop.restic("laptop", "backup files");
    let alone = restore_duration(&laptop);

    let client = laptop.raw("laptop");
    let mut uploads = Vec::new();
    for number in 0..scaled(150, 1_000) {
        let mut upload = client.begin("POST", &format!("data/{number:064x}"), PACK_BYTES).await;
        upload.write(&"x".repeat(scaled(40, 300) << 10)).await;
        uploads.push(upload);
    }
    let count = uploads.len();
    let trickle = tokio::spawn(async move {
        let mut seconds = interval(Duration::from_secs(1));
        loop {
            seconds.tick().await;
            for upload in &mut uploads {
                upload.write(&"x".repeat(2 << 10)).await;
            }
        }
    });
    let beside = restore_duration(&laptop);
    laptop.restic("laptop", "backup files");
    assert!(!trickle.is_finished(), "the uploads continue");

    let (home, _) = laptop.servers().await;
    let memory = peak_memory_mib(laptop.vault.servers[home].pid());
    println!("a restore takes {alone:.2?} alone, and {beside:.2?} beside {count} slow uploads; the server has used {memory} MiB");
    assert!(memory <= 512);
    // One restore beside other tests is no measurement.
    assert!(beside <= 2 * alone || scaled(true, false));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn slow_upload_passes_through_another_server() {
    let laptop = Laptop::new().await;
    let (_, other) = laptop.servers().await;
    let client = laptop.raw(&laptop.through(other, "laptop"));
    let mut upload = client.begin("POST", &client.path_of("data", "abc"), 3).await;
    let mut turns = interval(Duration::from_secs(65));
    for part in ["a", "bc"] {
        turns.tick().await;
        upload.write(part).await;
    }
    assert_eq!(upload.response().await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_can_be_pruned_and_restored() {
    if !mounts::are_possible() {
        return;
    }
    let mut vault = Vault::new(Fleet::single_node().await, 0, 0).await;
    vault.patch("destinations/1", json!({ "free_space": { "warning_percent": 10, "critical_percent": 5 } })).await;
    let server = StorageServer::join(&vault.fleet, "store-1").await;
    let disk = server.disk();
    let _mount = Mount::disk(&disk);
    crate::support::shell::Shell::in_folder(vault.fleet.folder())
        .output_of(&format!("mount -o remount,size=16m {}", disk.display()));
    vault.add_server(server, 1).await;
    let laptop = Laptop::in_vault(vault).await;
    laptop.make_first_backup();
    laptop.shell.output_of("head -c 300000 /dev/urandom >files/first");
    laptop.restic("laptop", "backup files");

    laptop.shell.output_of("bursar device add hoarder --destination 1 --out hoarder");
    let hoarder = laptop.raw("hoarder");
    let mut objects = 0;
    for bytes in [100_000, 4_000] {
        while hoarder.put("data", &format!("{objects:08}{}", "x".repeat(bytes))).await.1 == 200 {
            objects += 1;
        }
    }
    until("the alert names the device and the trash", async || {
        let alert = alerts(&laptop.vault.fleet, Some("kind=free_space_low")).await.pop()?;
        (alert.text.contains("grown most: hoarder") && alert.text.contains("trash")).then_some(())
    })
    .await;
    laptop.shell.output_of(&format!("timeout 20 {}", restic("laptop", "forget --keep-last 1 --prune")));

    assert!(!laptop.shell.run(&format!("cat /dev/zero >{}/foreign", disk.display())).status.success());
    laptop.shell.output_of(&format!("timeout 20 {}", restic("laptop", "restore latest --target restored")));
    laptop.shell.output_of("diff -r files restored/files");
}

#[tokio::test(flavor = "multi_thread")]
async fn full_quota_of_a_store_point_takes_the_index_of_a_prune() {
    const QUOTA_BYTES: usize = 64 << 10;
    let laptop = Laptop::new().await;
    let home = laptop.until_in_force().await.home.store_point;
    let client = laptop.raw("laptop");
    assert_eq!(client.put("data", &"x".repeat(QUOTA_BYTES - 2_000)).await.1, 200);
    laptop.vault.patch(&format!("store-points/{home}"), json!({ "quota_bytes": QUOTA_BYTES })).await;
    let mut packs = 0..;
    let is_refused = async || (client.put("data", &format!("{:?}", packs.next())).await.1 == 507).then_some(());
    until("a pack that fits into the quota is refused", is_refused).await;
    assert_eq!(client.put("index", &"x".repeat(678)).await.1, 200);
}
