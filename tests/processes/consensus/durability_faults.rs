//! A single disk failure stops the node with an error, and no acknowledged write is lost. The failure is transient: if the node
//! retried, the disk would succeed, and the node would have acknowledged data that was never stored.

use std::fs;

use bursar_testing::scaled;
use bursar_wire::client::Client;
use tokio::select;

use crate::support::{
    Fleet,
    disk::{Fault, Shim, Watched, copy_folder},
    durable::{edit_concurrently, site_names, try_write, write},
    program::{Exit, doctor},
    traffic::journal_of,
    until,
};

const NODE: u64 = 1;
/// The number of revisions after which a checkpoint is due.
const CHECKPOINT_EVERY: u64 = 640;
/// More writes than any start of a small node needs.
const STEPS_MAX: u64 = 200;
/// The faults at a start, each with the directory in which it happens.
const START_FAULTS: [(Fault, &str); 4] =
    [(Fault::SyncFails, "/log/"), (Fault::SyncFails, "/ledger/"), (Fault::DiskFull, "/log/"), (Fault::DiskFull, "/ledger/")];

/// A single-node cluster on a disk that can be made to fail.
struct FaultyNode {
    fleet: Fleet,
    client: Client,
    /// The names of all sites whose creation was acknowledged.
    acknowledged: Vec<String>,
}

impl FaultyNode {
    async fn new() -> Self {
        let fleet = Fleet::single_node().await;
        let client = fleet.client();
        Self { fleet, client, acknowledged: Vec::new() }
    }

    /// Restarts the node with the shim, whose fault is not armed yet.
    async fn restart(&mut self, shim: &Shim, fault: Fault, path_part: &str) -> Watched {
        let watched = self.watch(shim, fault, path_part);
        self.fleet.kill(NODE);
        self.fleet.restart_with_empty_log(NODE, &watched.environment());
        self.wait_until_ready().await;
        watched
    }

    fn watch(&self, shim: &Shim, fault: Fault, path_part: &str) -> Watched {
        shim.watch(&self.fleet, NODE).failing(fault, path_part)
    }

    async fn wait_until_ready(&self) {
        self.fleet.wait_until_ready(NODE).await;
    }

    async fn write(&mut self, count: usize) {
        for _ in 0..count {
            let marker = format!("site {:06}", self.acknowledged.len());
            self.acknowledged.push(write(&self.client, marker).await.marker);
        }
    }

    /// Writes until a write is not acknowledged.
    async fn write_until_it_fails(&mut self, name: &str) {
        let client = self.client.clone();
        for number in 0..10_000 {
            let ended = until("the node ends", async || self.fleet.has_ended(NODE).then_some(()));
            select! {
                biased;
                written = try_write(&client, format!("{name} {number:06}")) => match written {
                    Ok(write) => self.acknowledged.push(write.marker),
                    Err(error) => return println!("after {number} writes: {error}"),
                },
                // The node has ended, so no response will come.
                () = ended => return println!("after {number} writes the node ended"),
            }
        }
        panic!("{name}: the disk failed, but all writes were acknowledged");
    }

    /// Restarts the node without faults and asserts that it serves, has all acknowledged writes, and is healthy.
    async fn assert_nothing_is_lost(&mut self) {
        self.fleet.restart_with_empty_log(NODE, &[]);
        self.wait_until_ready().await;
        let names = site_names(&self.client).await;
        let lost: Vec<_> = self.acknowledged.iter().filter(|name| !names.contains(*name)).collect();
        assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");
        self.write(1).await;
        self.fleet.stop(NODE);
        let diagnosis = doctor(&self.fleet.node(NODE).dir);
        assert!(diagnosis.healthy, "{:?}", diagnosis.problems());
        self.fleet.restart_with_empty_log(NODE, &[]);
        self.wait_until_ready().await;
    }
}

/// Asserts that the node ended with an error that names the failure and the remedy.
fn assert_disk_error(exit: &Exit, what: &str, failure: &str) {
    let Exit { success, messages } = exit;
    assert!(!success, "{what}: the node exited successfully");
    let error =
        messages.lines().rev().find(|line| line.starts_with("error: ")).unwrap_or_else(|| panic!("{what}: no error: {messages}"));
    println!("{what}: {error}");
    assert!(error.contains(failure), "{what}: the error does not name the failure `{failure}`: {error}");
    assert!(error.contains("check the disk, then start the node again"), "{what}: the error does not name the remedy: {error}");
    assert!(!messages.contains("panicked"), "{what}: {messages}");
}

#[tokio::test]
async fn failed_sync_of_the_log_stops_the_node() {
    let Some(shim) = Shim::build() else { return };
    let mut faulty_node = FaultyNode::new().await;
    for successful_calls in scaled(vec![1], vec![0, 1, 7]) {
        let watched = faulty_node.restart(shim, Fault::SyncFails, "/log/").await;
        faulty_node.write(5).await;
        watched.arm(successful_calls);
        faulty_node.write_until_it_fails(&format!("sync {successful_calls}")).await;
        assert!(!watched.disarm(), "the sync must have failed");
        let ended = faulty_node.fleet.ended(NODE).await;
        assert_disk_error(&ended, "a sync of the log", Fault::SyncFails.message());
        faulty_node.assert_nothing_is_lost().await;
    }
}

#[tokio::test]
async fn full_disk_stops_the_node() {
    let Some(shim) = Shim::build() else { return };
    let mut faulty_node = FaultyNode::new().await;
    for successful_calls in scaled(vec![3], vec![0, 3]) {
        let watched = faulty_node.restart(shim, Fault::DiskFull, "/log/").await;
        faulty_node.write(5).await;
        watched.arm(successful_calls);
        faulty_node.write_until_it_fails(&format!("full {successful_calls}")).await;
        assert!(!watched.disarm(), "the write must have failed");
        let ended = faulty_node.fleet.ended(NODE).await;
        assert_disk_error(&ended, "a write to the log", Fault::DiskFull.message());
        faulty_node.assert_nothing_is_lost().await;
    }
}

/// Fails each sync of a start in turn, in the directories of the log and of the ledger; then each write.
#[tokio::test]
async fn any_disk_failure_at_start_stops_the_node() {
    let Some(shim) = Shim::build() else { return };
    let mut faulty_node = FaultyNode::new().await;
    faulty_node.write(20).await;
    faulty_node.fleet.kill(NODE);
    for (fault, folder) in START_FAULTS.into_iter().take(scaled(1, START_FAULTS.len())) {
        faulty_node.fail_each(shim, fault, folder, "/readyz", "").await;
        faulty_node.assert_nothing_is_lost().await;
        faulty_node.fleet.kill(NODE);
    }
}

/// Fails each step of the first start, which creates the stores and initialises the cluster. Each kind of failure begins with a
/// new node.
#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn failures_at_first_start_initialise_the_cluster_only_once() {
    let Some(shim) = Shim::build() else { return };
    for (fault, folder) in START_FAULTS.into_iter().take(scaled(1, START_FAULTS.len())) {
        let fleet = Fleet::single_node_never_started();
        let client = fleet.client();
        let mut faulty_node = FaultyNode { fleet, client, acknowledged: Vec::new() };
        faulty_node.fail_each(shim, fault, folder, "/readyz", "").await;
        faulty_node.fleet.restart_with_empty_log(NODE, &[]);
        faulty_node.fleet.create_administrator().await;
        faulty_node.client = faulty_node.fleet.client();
        let journal = journal_of(&faulty_node.fleet, NODE).await;
        let founded = journal.iter().filter(|line| line.kind == "cluster.founded").map(|line| line.revision);
        assert_eq!(founded.collect::<Vec<_>>(), [1], "{journal:#?}");
        faulty_node.fleet.kill(NODE);
        faulty_node.assert_nothing_is_lost().await;
    }
}

/// A checkpoint that is not durable must not be used, and the log before it must not be purged.
#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn any_disk_failure_at_a_checkpoint_stops_the_node() {
    let Some(shim) = Shim::build() else { return };
    let mut faulty_node = FaultyNode::new().await;
    faulty_node.write(20).await;
    faulty_node.fleet.write_checkpoints_every(CHECKPOINT_EVERY, CHECKPOINT_EVERY);
    let watched = faulty_node.restart(shim, Fault::SyncFails, "/ledger/").await;
    watched.arm(0);
    edit_concurrently(&faulty_node.client, CHECKPOINT_EVERY).await;
    let ended = faulty_node.fleet.ended(NODE).await;
    assert!(!watched.disarm(), "the sync must have failed");
    assert_disk_error(&ended, "the first sync of a checkpoint", Fault::SyncFails.message());

    // The checkpoint is overdue, so each start writes it at once. Each start fails one step later than the previous one.
    let (dir, overdue) = (faulty_node.fleet.node(NODE).dir.clone(), faulty_node.fleet.folder().join("overdue"));
    copy_folder(&dir, &overdue);
    let acknowledged = faulty_node.acknowledged.clone();
    for fault in [Fault::SyncFails, Fault::DiskFull] {
        fs::remove_dir_all(&dir).expect("the node's data directory");
        copy_folder(&overdue, &dir);
        faulty_node.acknowledged = acknowledged.clone();
        faulty_node.fail_each(shim, fault, "/ledger/", "/metrics", "bursar_raft_checkpoint_index ").await;
        faulty_node.assert_nothing_is_lost().await;
        faulty_node.fleet.kill(NODE);
    }
}

impl FaultyNode {
    /// Restarts the node repeatedly, each time with a later step failing, until `page` shows `text` before the failure.
    async fn fail_each(&mut self, shim: &Shim, fault: Fault, folder: &str, page: &str, text: &str) {
        // There are many more writes than syncs, and most are to the same few files.
        let stride = if matches!(fault, Fault::DiskFull) { 3 } else { 1 };
        let mut failed = 0;
        loop {
            assert!(failed < STEPS_MAX, "a start takes too many steps in {folder}");
            let watched = self.watch(shim, fault, folder);
            watched.arm(failed);
            self.fleet.restart_with_empty_log(NODE, &watched.environment());
            let started = self.wait_for_page_or_exit(page, text).await;
            let reached = !watched.disarm();
            if started && !reached {
                break;
            }
            let ended = self.fleet.ended(NODE).await;
            assert!(reached, "the node ended without a failure of the disk: {}", ended.messages);
            assert_disk_error(&ended, &format!("{fault:?}, step {failed} in {folder}"), fault.message());
            failed += stride;
        }
        println!("{fault:?}: a start takes {failed} steps in {folder} until {page} shows `{text}`; one in {stride} failed");
        assert!(failed > 0, "a start must write and sync");
        self.fleet.kill(NODE);
    }

    /// Waits until `page` shows `text` or the node has ended. Returns whether the page shows it.
    async fn wait_for_page_or_exit(&mut self, page: &str, text: &str) -> bool {
        let client = self.fleet.short_timeout_client(NODE);
        let ended = until("the node ends", async || self.fleet.has_ended(NODE).then_some(()));
        let shown = until("the node starts", async || {
            let page = client.probe(page).await.ok()?;
            String::from_utf8_lossy(&page.body).contains(text).then_some(())
        });
        select! {
            () = ended => false,
            () = shown => true,
        }
    }
}
