//! Purges log entries that a checkpoint covers.
//!
//! The core could purge by itself, at a fixed distance behind each checkpoint. But if more entries than that are written while a
//! snapshot is being sent, the entries after it are purged before it arrives: the receiver gets one snapshot after another and
//! never becomes a voter. So a leader keeps the entries that recently responding nodes lack, up to a limit. A follower keeps no
//! more than configured, and a new leader has no responses yet: if the leader changes during such a transfer, the receiver may
//! need another snapshot.
//!
//! A transfer can begin before the first response of a node that has returned, so the entries after its snapshot are kept too.
//!
//! The leader also keeps the entries for a node that an upgrade restarts. Its new version has little time to become ready, and
//! would be given up during a long snapshot.

use std::{
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use bursar_domain::{
    AuthorityNodeId, State,
    upgrade::{self, Machine, Step},
};
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, sleep_until, timeout};

use crate::{
    node::status::{peers, responding_peers},
    state_machine::published::PublishedState,
    types::{Metrics, Raft},
};

/// Maximum number of entries kept for nodes that lack them. A typical entry has a few hundred bytes.
const LAG_MAX: u64 = 100_000;
/// Entries are kept for a lagging node until this long after its last response. It may be busy with a snapshot.
const RESPONSE_AGE_MAX: Duration = Duration::from_secs(5);
/// How often a leader checks whether a node has stopped responding.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between two checks, because the metrics change several times for each write.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(50);

/// The last entries of the snapshots that are being sent.
#[derive(Clone, Default)]
pub(crate) struct SnapshotsInFlight(Arc<Mutex<Vec<Weak<u64>>>>);

impl SnapshotsInFlight {
    /// Keeps the entries after `last_entry` until the result is dropped.
    pub(crate) fn begin(&self, last_entry: u64) -> Arc<u64> {
        let guard = Arc::new(last_entry);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::downgrade(&guard));
        guard
    }

    fn oldest(&self) -> Option<u64> {
        let mut transfers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        transfers.retain(|transfer| transfer.strong_count() > 0);
        transfers.iter().filter_map(Weak::upgrade).map(|last_entry| *last_entry).min()
    }
}

/// Purges the log behind checkpoints, except for the last `kept` entries that a checkpoint covers, the entries that recently
/// responding or switching nodes lack, and those after a snapshot in flight. Returns when the core stops.
pub(crate) async fn purge(raft: Raft, published: Arc<PublishedState>, snapshots: SnapshotsInFlight, kept: u64) {
    let mut metrics = raft.metrics();
    let mut requested = None;
    loop {
        let next_check = Instant::now() + CHECK_INTERVAL_MIN;
        let due = {
            let metrics = metrics.borrow_and_update();
            let state = published.state();
            let switching = peers(&metrics).into_iter().filter(|peer| is_switching(&state, peer.id));
            let lacking = responding_peers(&metrics, RESPONSE_AGE_MAX).chain(switching).map(|peer| peer.matched);
            purge_up_to(LogIndexes::of(&metrics), kept, LAG_MAX, lacking.chain(snapshots.oldest().map(Some)))
        };
        if due > requested {
            requested = due;
            if let Some(index) = due
                && raft.trigger().purge_log(index).await.is_err()
            {
                return;
            }
        }
        // The metrics do not change when a node stops responding.
        if let Ok(Err(_gone)) = timeout(CHECK_INTERVAL, metrics.changed()).await {
            return;
        }
        sleep_until(next_check).await;
    }
}

fn is_switching(state: &State, node: AuthorityNodeId) -> bool {
    upgrade::current(state).and_then(|upgrade| upgrade.step_of(Machine::AuthorityNode(node))).is_some_and(Step::is_open)
}

/// The log indexes that matter for purging.
#[derive(Clone, Copy, Debug)]
struct LogIndexes {
    /// The last purged entry.
    purged: Option<u64>,
    /// The last entry that a checkpoint covers.
    covered: Option<u64>,
    last: Option<u64>,
}

impl LogIndexes {
    fn of(metrics: &Metrics) -> Self {
        Self {
            purged: metrics.purged.map(|position| position.index),
            covered: metrics.snapshot.map(|position| position.index),
            last: metrics.last_log_index,
        }
    }
}

/// The last entry to purge, if any. `matched` is the last entry of each node that is being caught up.
fn purge_up_to(log: LogIndexes, kept: u64, lag_max: u64, matched: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    let unneeded = log.covered?.checked_sub(kept);
    let lag_from = log.last.and_then(|last| last.checked_sub(lag_max));
    let up_to = matched.map(|matched| matched.max(lag_from)).fold(unneeded, Ord::min);
    up_to.filter(|_| up_to > log.purged)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: LogIndexes = LogIndexes { purged: Some(100), covered: Some(500), last: Some(520) };

    fn up_to(log: LogIndexes, kept: u64, matched: &[Option<u64>]) -> Option<u64> {
        purge_up_to(log, kept, 1_000, matched.iter().copied())
    }

    #[test]
    fn purge_keeps_the_configured_number_of_entries() {
        assert_eq!(up_to(LOG, 0, &[]), Some(500));
        assert_eq!(up_to(LOG, 20, &[]), Some(480));
        assert_eq!(up_to(LOG, 400, &[]), None, "already purged");
        assert_eq!(up_to(LOG, 10_000, &[]), None);
        assert_eq!(up_to(LogIndexes { covered: None, ..LOG }, 0, &[]), None);
        assert_eq!(up_to(LogIndexes { purged: None, covered: Some(0), last: Some(0) }, 0, &[]), Some(0));
    }

    #[test]
    fn purge_keeps_entries_that_responding_nodes_lack() {
        assert_eq!(up_to(LOG, 20, &[Some(510), Some(490)]), Some(480));
        assert_eq!(up_to(LOG, 20, &[Some(510), Some(300)]), Some(300));
        // These nodes get a snapshot and continue after it.
        assert_eq!(up_to(LOG, 20, &[Some(50)]), None);
        assert_eq!(up_to(LOG, 20, &[None]), None);
    }

    #[test]
    fn snapshot_keeps_entries_until_its_transfer_ends() {
        let snapshots = SnapshotsInFlight::default();
        let older = snapshots.begin(300);
        let newer = snapshots.begin(500);
        assert_eq!(snapshots.oldest(), Some(300));
        drop(older);
        assert_eq!(snapshots.oldest(), Some(500));
        drop(newer);
        assert_eq!(snapshots.oldest(), None);
    }

    #[test]
    fn purge_limits_the_entries_kept_for_lagging_nodes() {
        let long = LogIndexes { last: Some(1_450), covered: Some(1_400), ..LOG };
        assert_eq!(up_to(long, 0, &[Some(50), Some(1_450)]), Some(450));
        assert_eq!(up_to(long, 0, &[None]), Some(450));
        assert_eq!(up_to(long, 1_000, &[None]), Some(400), "entries that are not to be kept are purged in any case");
    }
}
