//! Repositories with many objects: restic and the tools for a bare disk work with their shards, and what they cost.
//!
//! `SOAK_OBJECTS` sets the size for the measurements, and `SOAK_PROGRAM` the program.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use bursar_domain::Hash;
use bursar_net::{SystemClock, WallClock};
use bursar_testing::until_with_backoff;

use crate::{
    repositories::restic::shell_loop,
    support::{
        archives::Vault,
        measurement::{setting, start_node},
        memory_of,
        mirrors::file_names,
        restic::{Laptop, restic},
        storage::{StorageServer, alerts},
        until,
    },
};

/// A repository with so many objects puts further ones into shards.
const UNSHARDED_MAX: u64 = 10_000;
const LONG_TIMEOUT: Duration = Duration::from_secs(3_600);
const RESTORE: &str = "restore latest --target restored";

/// What servers have read and written, on their disks and on the network, and their time on the processor.
#[derive(Clone, Copy, Debug)]
struct Work {
    bytes: u64,
    cpu: Duration,
}

impl Work {
    fn of(servers: &[StorageServer]) -> Self {
        let mut work = Self { bytes: 0, cpu: Duration::ZERO };
        for server in servers {
            let read = |file: &str| fs::read_to_string(format!("/proc/{}/{file}", server.pid())).expect("the server runs");
            let number = |text: &str| text.parse::<u64>().expect("a number");
            work.bytes += read("io").split_whitespace().skip(1).step_by(2).take(2).map(number).sum::<u64>();
            let ticks: u64 = read("stat").rsplit(") ").next().expect("a name").split(' ').skip(11).take(2).map(number).sum();
            work.cpu += Duration::from_millis(10 * ticks);
        }
        work
    }

    fn since(self, earlier: Self) -> Self {
        Self { bytes: self.bytes - earlier.bytes, cpu: self.cpu - earlier.cpu }
    }
}

/// A device with one backup. Its destination has one server, and is not mirrored yet.
struct LargeRepository {
    laptop: Laptop,
    home: PathBuf,
}

impl LargeRepository {
    async fn new() -> Self {
        let mut vault = Vault::new(start_node().await, 1, 1).await;
        let mut offsite = StorageServer::new(&vault.fleet, "offsite-1");
        offsite.start();
        vault.add_offsite(offsite, 1).await;
        let laptop = Laptop::in_vault(vault).await;
        laptop.make_first_backup();
        let home = laptop.vault.directory_of(&laptop.until_in_force().await);
        Self { laptop, home }
    }

    /// The server takes the new files for packs whose records a crash has lost. No index names them, so restic reads none.
    async fn add_packs(&mut self, count: u64) {
        self.laptop.vault.servers[0].kill();
        let smallest = file_names(&self.home).into_iter().find(|name| name.starts_with("object.config."));
        let contents = fs::read(self.home.join(smallest.expect("a configuration"))).expect("its file");
        let now = SystemClock.now_unix_ms();
        let mut ids = Vec::from_iter((0..count).map(|number| Hash::of(&number.to_be_bytes())));
        ids.sort_unstable();
        let mut original = PathBuf::new();
        for id in ids {
            let shard = shard_of(&self.home, &id.to_string());
            if !original.starts_with(&shard) {
                fs::create_dir_all(&shard).expect("room");
                original = shard.join(format!("object.data.{id}.{now}"));
                fs::write(&original, &contents).expect("room");
            } else {
                fs::hard_link(&original, shard.join(format!("object.data.{id}.{now}"))).expect("room");
            }
        }
        self.laptop.vault.servers[0].start();
        let is_counted = async || (self.laptop.until_in_force().await.objects > count).then_some(());
        until_with_backoff(LONG_TIMEOUT, "the ledger has the size", is_counted).await;
    }

    /// Returns the time until restic has listed the snapshots.
    async fn restart(&mut self) -> Duration {
        let began = Instant::now();
        self.laptop.vault.servers[0].kill();
        self.laptop.vault.servers[0].start();
        drop(self.laptop.raw("laptop").begin("HEAD", "config", 0).await);
        self.laptop.restic("laptop", "list --no-lock snapshots");
        began.elapsed()
    }

    fn back_up_new_file(&self) {
        self.laptop.shell.output_of("head -c 1000 /dev/urandom >files/new");
        self.laptop.restic("laptop", "backup files");
    }

    /// Returns the directory of the mirror.
    async fn mirror(&self) -> PathBuf {
        let vault = &self.laptop.vault;
        vault.mirror("");
        until_with_backoff(LONG_TIMEOUT, "the mirror is in sync", async || vault.is_in_sync(1).await.then_some(())).await;
        vault.directory_of(&vault.mirror_of(1).await.expect("a mirror"))
    }

    fn assert_restores(&self, restore: &str) {
        self.laptop.shell.output_of(&format!("{restore} && diff -r files restored/files && rm -r restored"));
    }
}

fn shard_of(copy: &Path, id: &str) -> PathBuf {
    copy.join(format!("shard.{}", &id[..2]))
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_in_shards_is_restored_also_without_bursar() {
    let mut large = LargeRepository::new().await;
    large.add_packs(UNSHARDED_MAX).await;
    large.back_up_new_file();
    let shell = &large.laptop.shell;
    let archive = large.home.display();
    assert_eq!(shell.output_of(&format!("ls {archive}/shard.*/object.snapshots.*")).lines().count(), 1);
    large.assert_restores(&restic("laptop", RESTORE));

    // The loop starts several programs for each object, so the added packs are taken from a copy of the journal.
    let added =
        shell.output_of(&format!("awk '$2 == \"put\" {{ print $6 }}' {archive}/journal | sort | uniq -c | sort -n | tail -n 1"));
    let period = added.split_whitespace().nth(1).expect("the period of most objects");
    shell.output_of(&format!("cp -al {archive} copy && rm copy/journal && grep -v ' {period}$' {archive}/journal >copy/journal"));
    shell.output_of(&format!("set -e; ARCHIVE=copy\n{}", shell_loop()));
    large.assert_restores(&format!("restic --no-cache -r repository {RESTORE}"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn start_reads_each_journal_once_and_needs_200_bytes_an_object() {
    let objects = setting("SOAK_OBJECTS", 200_000);
    let mut large = LargeRepository::new().await;
    let mut measurements = Vec::new();
    for added in [0, objects] {
        large.add_packs(added).await;
        let start = large.restart().await;
        large.back_up_new_file();
        let snapshots = measurements.len() as u64 + 2;
        large.laptop.until_repository("the backup is reported", |repository| repository.snapshots == snapshots).await;
        let server = &large.laptop.vault.servers[..1];
        measurements.push(Start { duration: start, work: Work::of(server), peak_memory: memory_of(server[0].pid(), "VmHWM") });
    }

    let [empty, full] = &measurements[..] else { panic!("two measurements") };
    let journals = 2 * fs::metadata(large.home.join("journal")).expect("a journal").len();
    let read = full.work.bytes - empty.work.bytes;
    let memory = (full.peak_memory - empty.peak_memory) / objects;
    println!("{objects} objects: start in {:.1?}, {read} bytes read of {journals}, {memory} bytes of memory each", full.duration);
    assert!(read <= journals + journals / 100 && memory <= 200);

    let began = Instant::now();
    let listed = large.laptop.shell.output_of(&format!("{} | wc -l", restic("laptop", "list packs")));
    println!("restic lists {} packs in {:.1?}", listed.trim(), began.elapsed());
    assert!(listed.trim().parse::<u64>().expect("a number") > objects);

    let began = Instant::now();
    large.mirror().await;
    let peaks = Vec::from_iter(large.laptop.vault.servers.iter().map(|server| memory_of(server.pid(), "VmHWM") / objects));
    println!("first copy of the mirror in {:.1?}, with peaks of {peaks:?} bytes of memory for each object", began.elapsed());
    large.laptop.shell.output_of("bursar credential add laptop --mirror --access restore --out offsite");
    until("the credential is in force", async || {
        (large.laptop.raw("offsite").send("HEAD", "config", "").await.status == 200).then_some(())
    })
    .await;
    large.assert_restores(&restic("offsite", RESTORE));
    assert!(alerts(&large.laptop.vault.fleet, Some("kind=archive_damaged")).await.is_empty());
}

struct Start {
    duration: Duration,
    work: Work,
    peak_memory: u64,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn small_backup_moves_no_more_bytes_among_more_objects() {
    let objects = setting("SOAK_OBJECTS", 50_000);
    let few = work_of_small_backups(objects / 10).await;
    let many = work_of_small_backups(objects).await;
    let ratio = many.bytes as f64 / few.bytes as f64;
    println!(
        "ten backups of 600 bytes with their passes: {many:?} among {objects} objects, {few:?} among a tenth; ratio {ratio:.2}"
    );
    assert!(ratio <= 1.2, "the ratio is {ratio:.2}");
}

async fn work_of_small_backups(objects: u64) -> Work {
    let mut large = LargeRepository::new().await;
    large.add_packs(objects).await;
    let mirror = large.mirror().await;

    let raw = large.laptop.raw("laptop");
    let before = Work::of(&large.laptop.vault.servers);
    for round in 0..10 {
        for kind in ["data", "index", "snapshots"] {
            assert_eq!(raw.put(kind, &format!("{round:200}")).await.1, 200);
        }
        let (last, _) = raw.put("snapshots", &format!("last of {round}")).await;
        let id = last.rsplit('/').next().expect("an ID");
        let files = || file_names(&mirror).into_iter().chain(file_names(&shard_of(&mirror, id)));
        until("the mirror has the backup", async || files().find(|file| file.starts_with(&format!("object.snapshots.{id}"))))
            .await;
    }
    Work::of(&large.laptop.vault.servers).since(before)
}
