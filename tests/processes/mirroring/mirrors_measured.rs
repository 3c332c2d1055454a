//! What mirrors cost: the speed of a first copy over a long link, and the work of idle mirrors.

use std::{fs, mem::MaybeUninit, os::fd::OwnedFd, time::Duration};

use bursar_testing::{scaled, until_with_backoff};
use bursar_wire::{
    archives::{Archive, TicketAccess},
    mirrors::MirrorState,
};
use futures_util::{StreamExt, stream};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use tokio::time::Instant;

use crate::support::{
    Fleet, TIMEOUT,
    archives::{Vault, connect, create_archive, fill, list, put},
    measurement::setting,
    mirrors::have_same_objects,
    network::Network,
    storage::StorageServer,
    until,
};

const ROUND_TRIP: Duration = Duration::from_millis(160);
/// The nodes of the network, after that of the authority.
const SOURCE: u64 = 2;
const MIRROR: u64 = 3;

/// Without a limit of the bandwidth (`SOAK_LINK_MBIT=0`), this measures the processors and the disk of the machine.
#[test]
#[ignore = "slow: runs in make test-full"]
fn small_objects_are_copied_nearly_as_fast_as_a_large_one() {
    let (total, small) =
        (setting("SOAK_MIRROR_MIB", 128) as usize * (1 << 20), setting("SOAK_OBJECT_KIB", 64) as usize * (1 << 10));
    let megabits = setting("SOAK_LINK_MBIT", 100);
    let [Some(one), Some(many)] = [total, small].map(|size| first_copy(&vec![size; total / size], megabits)) else { return };
    let ratio = one.div_duration_f64(many);
    println!(
        "{} MiB over {ROUND_TRIP:?} and {megabits} Mbit/s: one object {one:.2?}, {} objects of {} KiB {many:.2?}; ratio {ratio:.2}",
        total >> 20,
        total / small,
        small >> 10
    );
    assert!(ratio >= 0.8, "the ratio is {ratio:.2}");
}

/// The time from the creation of the mirror's directory until the mirror is in sync.
fn first_copy(sizes: &[usize], megabits: u64) -> Option<Duration> {
    let network = Network::of(MIRROR)?;
    Some(network.run(async || {
        let round_trip = |from: u64, to: u64| if from.min(to) == SOURCE { ROUND_TRIP } else { Duration::ZERO };
        let _distances = network.with_round_trips(round_trip).await;
        if megabits > 0 {
            network.limit_bandwidth(MIRROR, megabits);
        }
        let mut vault = Vault::new(Fleet::single_node_at(network.addresses(1)).await, 0, 0).await;
        let [mut source, mirror] = [SOURCE, MIRROR].map(|node| StorageServer::start_at(&network, node, &vault.fleet));
        source.join_fleet(&vault.fleet).await;
        vault.add_server(source, 1).await;
        vault.add_offsite(mirror, 1).await;
        let archive = create_archive(&vault.client, 1).await;
        fill(&vault.client, archive.id, sizes).await;

        vault.mirror("");
        let mirror = vault.directory_of(&until("the mirror is placed", async || vault.mirror_of(archive.id).await).await);
        until("the mirror is created", async || mirror.exists().then_some(())).await;
        let began = Instant::now();
        let is_in_sync = async || vault.is_in_sync(archive.id).await.then_some(());
        until_with_backoff(5 * TIMEOUT, "the mirror is in sync", is_in_sync).await;
        let took = began.elapsed();
        assert!(have_same_objects(&[vault.directory_of(&archive), mirror]));
        took
    }))
}

/// Notices when a process opens the directory of an archive.
struct Visits(OwnedFd);

impl Visits {
    fn of(vault: &Vault) -> Self {
        let watcher = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).expect("an inotify instance");
        for directory in vault.directories.values() {
            inotify::add_watch(&watcher, directory, WatchFlags::OPEN).expect("the store point is watched");
        }
        Self(watcher)
    }

    /// Since the last call.
    fn count(&self) -> usize {
        let mut buffer = [MaybeUninit::uninit(); 4_096];
        let (mut events, mut count) = (inotify::Reader::new(&self.0, &mut buffer), 0);
        while let Ok(event) = events.next() {
            count += usize::from(event.events().contains(ReadFlags::ISDIR) && event.file_name().is_some());
        }
        count
    }
}

/// The read calls of each storage server since its start.
fn read_calls(vault: &Vault) -> [u64; 2] {
    [0, 1].map(|server| {
        let figures = fs::read_to_string(format!("/proc/{}/io", vault.servers[server].pid())).expect("its figures");
        figures.lines().find_map(|line| line.strip_prefix("syscr: ")?.parse().ok()).expect("its read calls")
    })
}

/// Waits for a period without a log entry and without a visit to an archive, and returns the read calls in it. Before that, the
/// servers label their new archives.
async fn until_idle(vault: &Vault, visits: &Visits, period: Duration) -> [u64; 2] {
    let log_index = async || vault.fleet.status().await.node.last_log_index.expect("a log");
    let (mut since, mut index, mut before) = (Instant::now(), log_index().await, read_calls(vault));
    until_with_backoff(TIMEOUT / 2 + 3 * period, "the fleet is idle", async || {
        let latest = log_index().await;
        if visits.count() > 0 || latest != index {
            (since, index, before) = (Instant::now(), latest, read_calls(vault));
        }
        (since.elapsed() >= period).then_some(())
    })
    .await;
    let after = read_calls(vault);
    [after[0] - before[0], after[1] - before[1]]
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_mirrors_cause_no_log_entries_and_no_scans() {
    // The full period is longer than the delay of any pass, and than the interval of surveys.
    let (count, period) = (setting("SOAK_ARCHIVES", scaled(30, 10_000)), Duration::from_secs(scaled(3, 65)));
    let vault = Vault::with_offsite(1, 1).await;
    let create = |number| create_archive(&vault.client, number);
    stream::iter(1..=count).map(create).buffer_unordered(64).for_each(async |_| ()).await;
    for archive in 1..=count.min(scaled(3, 100)) {
        fill(&vault.client, archive, &[1_000; 2]).await;
    }
    let visits = Visits::of(&vault);
    let [unmirrored, _] = until_idle(&vault, &visits, period).await;

    vault.mirror("");
    let began = Instant::now();
    // Reading the whole list again and again would slow the authority down.
    let timeout = TIMEOUT + Duration::from_secs(count / 25);
    for archive in [1, count / 2, count] {
        let is_in_sync = async || vault.is_in_sync(archive).await.then_some(());
        until_with_backoff(timeout, "a mirror is in sync", is_in_sync).await;
    }
    until_with_backoff(timeout, "all mirrors are in sync", async || {
        let mirrors = list::<Archive>(&vault.client, "archives", None).await.into_iter().filter_map(|archive| archive.mirror);
        (mirrors.filter(|mirror| mirror.state == MirrorState::InSync).count() as u64 == count).then_some(())
    })
    .await;
    let took = began.elapsed();
    let [source, mirror] = until_idle(&vault, &visits, period).await;
    println!(
        "{count} mirrors in sync after {took:.1?}. Read calls in {period:?} without a log entry or a visit to an archive: \
         {unmirrored} without mirrors, {source} at the source, {mirror} at the mirror"
    );
    assert!(source.max(mirror) <= 2 * unmirrored + 10);

    put(&mut connect(&vault.client, 1, TicketAccess::Backup).await, "new", 1).await.expect("the object is stored");
    assert!(visits.count() > 0, "the test can see a visit");
    vault.until_mirrored(1).await;
}
