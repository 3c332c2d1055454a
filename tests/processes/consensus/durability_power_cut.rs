//! A power failure keeps what was synced, and possibly a prefix of the rest. Acknowledged writes must be in the synced part.
//!
//! The tests pause the nodes while clients write and copy their data directories. Each write-ahead log in the copy is then cut
//! at a random byte after the last finished sync, as a power failure may do. Nodes on the copies must have every acknowledged
//! write.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use bursar_testing::{Dice, scaled};
use bursar_wire::client::Client;

use crate::support::{
    Fleet,
    disk::{Event, Shim, Watched, copy_folder},
    durable::{site_names, try_write},
    program::{Background, doctor},
    until,
};

/// The number of clients that write.
const CLIENTS: usize = 8;
/// How many power failures must have removed data, and the limit for reaching that number.
const LOSSY_CUTS: usize = 5;
const CUTS_MAX: usize = 40;
/// The delay added to each sync, so that there is always data that is written but not synced.
const DELAY_US: u64 = 10_000;

/// Clients that write until they are stopped, and the names of the sites whose creation was acknowledged.
struct Writers {
    acknowledged: Arc<Mutex<Vec<String>>>,
    stop: Arc<AtomicBool>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Writers {
    fn start(fleet: &Fleet) -> Self {
        let (acknowledged, stop) = (Arc::<Mutex<Vec<String>>>::default(), Arc::<AtomicBool>::default());
        let write = |number| write_until_stopped(fleet.client(), number, Arc::clone(&acknowledged), Arc::clone(&stop));
        let tasks = (0..CLIENTS).map(|number| tokio::spawn(write(number))).collect();
        Self { acknowledged, stop, tasks }
    }

    fn acknowledged(&self) -> Vec<String> {
        self.acknowledged.lock().expect("no client panics").clone()
    }

    /// Waits until this many more writes are acknowledged.
    async fn wait_for_writes(&self, count: usize) {
        let before = self.acknowledged().len();
        until("the clients write", async || (self.acknowledged().len() >= before + count).then_some(())).await;
    }

    async fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.expect("no client panics");
        }
    }
}

async fn write_until_stopped(client: Client, number: usize, acknowledged: Arc<Mutex<Vec<String>>>, stop: Arc<AtomicBool>) {
    let mut sequence = 0;
    while !stop.load(Ordering::Relaxed) {
        sequence += 1;
        // A paused node may answer after the client's timeout. The outcome is unknown then, so the write does not count.
        if let Ok(write) = try_write(&client, format!("client {number} site {sequence:06}")).await {
            acknowledged.lock().expect("no client panics").push(write.marker);
        }
    }
}

/// Copies of all data directories after a power failure, and the writes acknowledged before it.
struct Cut {
    copies: Vec<(u64, PathBuf)>,
    acknowledged: BTreeSet<String>,
    bytes_removed: u64,
}

/// A cluster whose nodes can be paused.
struct Cluster {
    fleet: Fleet,
    watched: Vec<(u64, Watched)>,
    dice: Dice,
}

impl Cluster {
    /// Restarts all nodes with the shim, one after the other.
    async fn of(mut fleet: Fleet, shim: &Shim, mode: impl Fn(Watched) -> Watched) -> Self {
        let mut watched = Vec::new();
        for id in fleet.ids() {
            let watch = mode(shim.watch(&fleet, id));
            fleet.kill(id);
            fleet.restart_with_empty_log(id, &watch.environment());
            watched.push((id, watch));
            fleet.leader().await;
        }
        let client = fleet.client();
        until("all nodes take requests", async || client.get("sites", &()).await.ok()).await;
        Self { fleet, watched, dice: Dice::of("power cut") }
    }

    /// Freezes all nodes, copies their directories, and removes data from the copies that was not synced.
    fn cut(&mut self, number: usize, writers: &Writers) -> Cut {
        for id in self.fleet.ids() {
            self.fleet.pause(id);
        }
        let folder = self.fleet.folder().join(format!("cut-{number}"));
        fs::create_dir(&folder).expect("a new directory");
        let mut cut = Cut { copies: Vec::new(), acknowledged: BTreeSet::new(), bytes_removed: 0 };
        for (id, watched) in &self.watched {
            let (dir, copy) = (
                fs::canonicalize(&self.fleet.node(*id).dir).expect("the node's data directory"),
                folder.join(format!("node-{id}")),
            );
            copy_folder(&dir, &copy);
            cut.bytes_removed += remove_unsynced(&synced(&watched.events(), &dir), &copy, &mut self.dice);
            cut.copies.push((*id, copy));
        }
        // These writes were acknowledged, and so synced, before the nodes were paused.
        cut.acknowledged = writers.acknowledged().into_iter().collect();
        for id in self.fleet.ids() {
            self.fleet.resume(id);
        }
        cut
    }

    /// Starts nodes on the copies. Returns the acknowledged writes that they do not have.
    async fn lost(&self, cut: &Cut) -> Vec<String> {
        for (id, copy) in &cut.copies {
            let diagnosis = doctor(copy);
            assert!(diagnosis.healthy, "node {id}: {:?}", diagnosis.problems());
        }
        let mut nodes: Vec<Background> = cut.copies.iter().map(|(_, copy)| Background::authority_node(copy)).collect();
        for node in &mut nodes {
            let started = until("the node runs or ends", async || node.start_result()).await;
            assert!(started, "a node does not start: {}", node.messages());
        }
        let client = self.fleet.client();
        until("the nodes take requests", async || client.get("sites", &()).await.ok()).await;
        let names = site_names(&client).await;
        let lost: Vec<_> = cut.acknowledged.difference(&names).cloned().collect();
        let (acknowledged, unsynced) = (cut.acknowledged.len(), cut.bytes_removed);
        println!(
            "removed {unsynced} bytes that were not synced: of {acknowledged} acknowledged writes {} are lost; {} sites in all",
            lost.len(),
            names.len()
        );
        lost
    }
}

/// The number of bytes of each file that were certainly synced, by its path in the directory.
fn synced(events: &[Event], dir: &Path) -> BTreeMap<PathBuf, u64> {
    let mut synced = BTreeMap::new();
    for event in events.iter().filter(|event| event.is_sync()) {
        if let Ok(path) = event.path.strip_prefix(dir) {
            let bytes = u64::try_from(event.bytes).expect("the size of a file");
            let synced_bytes: &mut u64 = synced.entry(path.to_owned()).or_default();
            *synced_bytes = bytes.max(*synced_bytes);
        }
    }
    synced
}

/// Cuts each write-ahead log at a random byte after the synced part, or fills it with zeros from there. Returns the bytes
/// removed.
fn remove_unsynced(synced: &BTreeMap<PathBuf, u64>, copy: &Path, dice: &mut Dice) -> u64 {
    let mut removed = 0;
    for store in ["log", "ledger"] {
        for file in crate::support::write_ahead::log_files(&copy.join(store)) {
            let name = file.strip_prefix(fs::canonicalize(copy).expect("the copy")).or_else(|_| file.strip_prefix(copy));
            let durable = synced.get(name.expect("a file of the copy")).copied().unwrap_or(0);
            let length = fs::metadata(&file).expect("the file").len();
            let kept = dice.within(durable as usize..length as usize + 1) as u64;
            let opened = fs::File::options().write(true).open(&file).expect("the file");
            opened.set_len(kept).expect("a shorter file");
            if dice.within(0..2) == 0 {
                opened.set_len(length).expect("a file with zeros at its end");
            }
            removed += length - kept;
        }
    }
    removed
}

/// Simulates power failures while clients write, until `count` of them have removed data.
async fn simulate_cuts(cluster: &mut Cluster, count: usize) -> Vec<Cut> {
    let writers = Writers::start(&cluster.fleet);
    let mut cuts: Vec<Cut> = Vec::new();
    while cuts.iter().filter(|cut| cut.bytes_removed > 0).count() < count {
        assert!(cuts.len() < CUTS_MAX, "too few power failures found unsynced data");
        let writes = cluster.dice.within(5..40);
        writers.wait_for_writes(writes).await;
        cuts.push(cluster.cut(cuts.len(), &writers));
    }
    writers.end().await;
    cluster.fleet.kill_all();
    cuts
}

async fn survives_power_cuts(fleet: Fleet, shim: &Shim) {
    let mut cluster = Cluster::of(fleet, shim, |watched| watched.delayed_us(DELAY_US)).await;
    for (number, cut) in simulate_cuts(&mut cluster, scaled(1, LOSSY_CUTS)).await.iter().enumerate() {
        let lost = cluster.lost(cut).await;
        assert!(lost.is_empty(), "cut {number}: acknowledged and lost: {lost:?}");
    }
}

#[tokio::test]
async fn single_node_keeps_acknowledged_writes_after_power_failure() {
    let Some(shim) = Shim::build() else { return };
    survives_power_cuts(Fleet::single_node().await, shim).await;
}

#[tokio::test]
async fn three_nodes_keep_acknowledged_writes_after_power_failure() {
    let Some(shim) = Shim::build() else { return };
    survives_power_cuts(Fleet::start(), shim).await;
}

/// Tests the test itself: without syncs, power failures must lose acknowledged writes.
#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn without_syncs_power_failures_lose_acknowledged_writes() {
    let Some(shim) = Shim::build() else { return };
    let mut cluster = Cluster::of(Fleet::single_node().await, shim, Watched::without_syncs).await;
    let mut lost = 0;
    for cut in simulate_cuts(&mut cluster, LOSSY_CUTS).await {
        lost += cluster.lost(&cut).await.len();
    }
    assert!(lost > 0, "writes must be lost if nothing was synced");
}
