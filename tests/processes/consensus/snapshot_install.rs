//! A follower that lags behind the purged log receives a snapshot and the records that it lacks. If it is killed at any step of
//! the install, it restarts with the old or the new state, and ends with the complete history.

use bursar_storage::envelope::Kind;
use bursar_wire::{client::Change, destinations::CreateDestination, sites::EditSite};
use tokio::task::JoinSet;

use crate::support::{
    Fleet,
    disk::{Event, EventKind, Shim},
    disturbance::{Disturbance, LeaderTerm, retry_disturbed},
    durable::write,
    history::revision_of,
    storage::suppress_node_down_alerts,
    traffic::{journal_of, settled},
    until, write_ahead,
};

/// Small, so that a follower soon lags behind the purged log.
const CHECKPOINT_EVERY: u64 = 40;
const LOG_KEPT: u64 = 10;
/// The number of concurrent writers.
const WRITERS: usize = 20;
/// Destinations with descriptions of the maximum length. The state is then larger than the 1 MiB that RocksDB buffers, so its
/// chunks reach the disk in more than one write.
const DESTINATIONS: usize = 140;
const DESCRIPTION_CHARACTERS: usize = 4_096;
/// A character of four bytes.
const WIDE: &str = "𝄞";
/// More steps than an install and the log entries after it take.
const STEPS_MAX: u64 = 60;
/// Fewer steps than an install takes: chunks, records, manifest and pointer, and a sync of each of the last two.
const STEPS_MIN: usize = 6;

/// The state of the follower after it was killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StateAfterKill {
    /// The old state: the follower needed another snapshot.
    Old,
    /// The new state: the follower needed only log entries.
    New,
}

/// A cluster in which one follower repeatedly falls behind.
struct LaggingCluster {
    fleet: Fleet,
    follower: u64,
    /// How often the follower has fallen behind.
    rounds: u32,
}

/// A follower that has fallen behind.
struct Lag {
    /// The follower's last revision.
    follower_revision: u64,
    /// The last index of the follower's log.
    follower_log_index: u64,
    /// The last revision of the other nodes.
    revision: u64,
    /// The leader of the other nodes.
    led: LeaderTerm,
    /// A text near the beginning of the snapshot that the follower's data does not contain.
    marker: String,
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_killed_at_the_first_step_gets_the_full_history() {
    let Some(shim) = Shim::build() else { return };
    let mut cluster = LaggingCluster::begin().await;
    let was_killed = retry_disturbed("the first step", async || cluster.kill_at(shim, 0).await).await;
    assert_eq!(was_killed.map(|(_, state)| state), Some(StateAfterKill::Old));
    cluster.fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn follower_killed_during_an_install_gets_the_full_history() {
    let Some(shim) = Shim::build() else { return };
    let mut cluster = LaggingCluster::begin().await;
    let mut states = Vec::new();
    for step in 0.. {
        assert!(step < STEPS_MAX, "an install takes too many steps");
        let was_killed = retry_disturbed(&format!("step {step}"), async || cluster.kill_at(shim, step).await).await;
        let Some((call, state)) = was_killed else { break };
        println!("step {step}: killed in {}, left the {state:?} state", cluster.name(&call));
        states.push(state);
    }
    assert!(states.len() >= STEPS_MIN, "the follower was killed at only {} steps: {states:?}", states.len());
    assert!(
        states.contains(&StateAfterKill::Old) && states.contains(&StateAfterKill::New),
        "the follower must be killed before and after the switch to the new state: {states:?}"
    );
    cluster.fleet.stop_and_examine();
}

impl LaggingCluster {
    async fn begin() -> Self {
        let mut fleet = Fleet::start();
        for id in fleet.ids() {
            fleet.stop(id);
        }
        fleet.write_checkpoints_every(CHECKPOINT_EVERY, LOG_KEPT);
        fleet.restart_all().await;
        let client = fleet.client();
        suppress_node_down_alerts(&fleet).await;
        for number in 0..DESTINATIONS {
            let destination = CreateDestination {
                name: format!("large {number}"),
                description: WIDE.repeat(DESCRIPTION_CHARACTERS),
                site: Some(1),
                ..CreateDestination::default()
            };
            client.post("destinations", &destination, Change::default()).await.expect("a destination");
        }
        let follower = fleet.others(fleet.leader().await)[0];
        Self { fleet, follower, rounds: 0 }
    }

    /// Kills the follower at a step of the install and restarts it. Returns the call in which it was killed and the state that it
    /// had then, or `None` if the install had finished before that step.
    async fn kill_at(&mut self, shim: &Shim, step: u64) -> Result<Option<(Event, StateAfterKill)>, Disturbance> {
        let lag = self.fall_behind().await;
        let watched = shim.watch(&self.fleet, self.follower).killed_after(&lag.marker);
        watched.arm(step);
        self.fleet.restart_with_empty_log(self.follower, &watched.environment());
        until("the follower ends or catches up", async || self.is_over(&lag).await).await;
        let was_killed = !watched.disarm();
        if was_killed {
            let success = self.fleet.node_mut(self.follower).wait_for_end();
            assert!(!success, "the follower must have been killed: {}", self.fleet.node(self.follower).end_of_log());
            let call = watched.killed_call().expect("the shim records the call");
            let expected = if self.has_switched() { StateAfterKill::New } else { StateAfterKill::Old };
            self.fleet.restart_with_empty_log(self.follower, &[]);
            let state = self.assert_complete(&lag).await?;
            assert_eq!(state, expected, "one batch switches to the new state; the follower was killed in {}", self.name(&call));
            return Ok(Some((call, state)));
        }
        assert_eq!(self.assert_complete(&lag).await?, StateAfterKill::Old, "the follower can only have caught up by a snapshot");
        Ok(None)
    }

    /// Whether the killed follower had completely written the batch that switches it to the new state: it changes the checkpoint
    /// pointer and the applied position together. Batches written before this start are no longer in the write-ahead log. The
    /// step number does not show it, because the calls of the two stores have no fixed order.
    fn has_switched(&self) -> bool {
        let ledger = self.fleet.node(self.follower).dir.join("ledger");
        write_ahead::has_batch_of(&ledger, &[Kind::CheckpointPointer, Kind::Applied])
    }

    /// Stops the follower and writes to the others until they have purged the log entries that it needs.
    async fn fall_behind(&mut self) -> Lag {
        self.rounds += 1;
        let follower_revision = settled(&self.fleet).await;
        let follower_log_index = self.fleet.metric(self.follower, "bursar_raft_last_log_index").await;
        // Stop it cleanly: a killed process would lose a part of the ledger, which the log then restores.
        self.fleet.stop(self.follower);
        let others = self.fleet.others(self.follower);
        let client = self.fleet.client_of(&others);
        let marker = format!("held back {:03} times", self.rounds);
        let rename = EditSite { name: Some(marker.clone()), ..EditSite::default() };
        client.patch("sites/1", &rename, Change::default()).await.expect("the others take writes");
        let mut round = 0;
        until("the others have purged the entries that the follower needs", async || {
            round += 1;
            let mut writers = JoinSet::new();
            for writer in 0..WRITERS {
                let (client, name) = (client.clone(), format!("site {round}.{writer}, {marker}"));
                writers.spawn(async move { write(&client, name).await });
            }
            writers.join_all().await;
            for other in &others {
                if self.purged_index(*other).await <= follower_log_index {
                    return None;
                }
            }
            Some(())
        })
        .await;
        Lag {
            follower_revision,
            follower_log_index,
            revision: settled(&self.fleet).await,
            led: self.fleet.leader_term().await,
            marker,
        }
    }

    /// The index up to which a node has purged its log, once no checkpoint is due. Otherwise a lagging follower would receive the
    /// next checkpoint instead.
    async fn purged_index(&self, id: u64) -> u64 {
        until("the last checkpoint is written", async || {
            let index = async |name: &str| self.fleet.find_metric(id, &format!("bursar_raft_{name}_index")).await;
            let (end, checkpoint) = (index("last_log").await?, index("checkpoint").await?);
            let (kept, purged) = (checkpoint.saturating_sub(LOG_KEPT), index("purged").await?);
            (end < checkpoint + CHECKPOINT_EVERY && purged >= kept).then_some(purged)
        })
        .await
    }

    /// Whether the follower has ended, or has caught up with the others and purged its old log.
    async fn is_over(&mut self, lag: &Lag) -> Option<()> {
        if self.fleet.has_ended(self.follower) {
            return Some(());
        }
        let status = self.fleet.status_of(self.follower).await?;
        let purged = self.fleet.find_metric(self.follower, "bursar_raft_purged_index").await?;
        (revision_of(&status.revision) == lag.revision && purged > lag.follower_log_index).then_some(())
    }

    /// Asserts that the follower has the complete history and serves it, and that it received only the records that it lacked, if
    /// any. This holds for one leader only: the next one has its own checkpoint and may send it as well.
    async fn assert_complete(&self, lag: &Lag) -> Result<StateAfterKill, Disturbance> {
        self.fleet.wait_until_ready(self.follower).await;
        assert_eq!(settled(&self.fleet).await, lag.revision, "nothing has happened since");
        let leader = self.fleet.leader().await;
        assert_eq!(journal_of(&self.fleet, self.follower).await, journal_of(&self.fleet, leader).await, "round {}", self.rounds);
        let installed = self.fleet.metric(self.follower, "bursar_raft_snapshots_installed_total").await;
        let received = self.fleet.metric(self.follower, "bursar_raft_snapshot_records_received_total").await;
        self.fleet.check_leader_term(lag.led).await?;
        if installed == 0 {
            assert_eq!(received, 0, "the follower needs no other snapshot");
            return Ok(StateAfterKill::New);
        }
        let log = std::fs::read_to_string(&self.fleet.node(self.follower).log).expect("the log file");
        let revision =
            log.lines().find_map(|line| line.split_once("installed a snapshot")?.1.split_once("revision=")?.1.parse().ok());
        let snapshot: u64 = revision.unwrap_or_else(|| panic!("the log must name the installed revision: {log}"));
        assert_eq!(
            (installed, received),
            (1, snapshot - lag.follower_revision),
            "the follower receives the missing records once"
        );
        Ok(StateAfterKill::Old)
    }

    /// Describes a call: the operation and the file within the data directory.
    fn name(&self, call: &Event) -> String {
        let dir = std::fs::canonicalize(&self.fleet.node(self.follower).dir).expect("a directory");
        let file = call.path.strip_prefix(dir).expect("the shim watches the node's files");
        format!("a {} of {}", if call.kind == EventKind::Sync { "sync" } else { "write" }, file.display())
    }
}
