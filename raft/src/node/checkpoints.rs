//! When a node writes checkpoints.

use std::{sync::Arc, time::Duration};

use bursar_storage::ledger::{Applied, Ledger};
use openraft::{async_runtime::watch::WatchReceiver, error::Fatal};
use tokio::time::timeout;

use crate::{
    state_machine::published::PublishedState,
    types::{Raft, TypeConfig},
};

/// How long to wait for a checkpoint before it is requested again. The core ignores a request while it writes an older one.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);
/// The distance between checkpoints grows with the state: it is the configured distance up to this number of objects, twice that
/// up to twice as many, and so on. A checkpoint writes all objects, so its cost per change would otherwise grow with the state.
const OBJECTS_PER_DISTANCE: u64 = 100_000;

/// When to write the next checkpoint: at the first limit that is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Distance {
    /// Revisions, or log entries.
    pub(super) changes: u64,
    /// Bytes of journal records.
    pub(super) bytes: u64,
}

impl Distance {
    fn for_state_of(self, objects: u64) -> Self {
        let factor = 1 + objects / OBJECTS_PER_DISTANCE;
        Self { changes: self.changes.saturating_mul(factor), bytes: self.bytes.saturating_mul(factor) }
    }
}

/// Writes a checkpoint whenever the last one is too old. Returns when the core stops.
pub(super) async fn write_when_due(raft: Raft, ledger: Ledger, published: Arc<PublishedState>, distance: Distance) {
    let latest = || ledger.latest_checkpoint().map(|latest| latest.manifest().clone());
    let mut applied_indexes = published.applied_indexes();
    // Records that were replayed at startup are newer than the last checkpoint, too.
    let mut last_bytes = 0;
    loop {
        let last = latest();
        let (applied, objects) = last.as_ref().map_or((Applied::default(), 0), |last| (last.applied.clone(), last.items));
        let Distance { changes, bytes } = distance.for_state_of(objects);
        let is_due = |index: &Option<u64>| {
            entries_up_to(*index) >= entries_of(&applied).saturating_add(changes)
                || ledger.head().0 >= applied.revision.0.saturating_add(changes)
                || ledger.applied_bytes() - last_bytes >= bytes
        };
        let Ok(entries) = applied_indexes.wait_for(is_due).await.map(|index| entries_up_to(*index)) else { return };
        // An installed snapshot or a raised floor may have brought a newer checkpoint.
        if latest() != last {
            continue;
        }
        last_bytes = ledger.applied_bytes();
        if write_until(&raft, &ledger, |applied| entries_of(applied) >= entries).await.is_err() {
            return;
        }
    }
}

/// Requests checkpoints until `is_sufficient` accepts the position of the latest one.
pub(super) async fn write_until(
    raft: &Raft,
    ledger: &Ledger,
    is_sufficient: impl Fn(&Applied) -> bool,
) -> Result<(), Fatal<TypeConfig>> {
    let is_written = || ledger.latest_checkpoint().is_some_and(|latest| is_sufficient(&latest.manifest().applied));
    let mut metrics = raft.metrics();
    while !is_written() {
        raft.trigger().snapshot().await?;
        let written = async { while !is_written() && metrics.changed().await.is_ok() {} };
        let _in_time = timeout(REQUEST_INTERVAL, written).await;
    }
    Ok(())
}

fn entries_of(applied: &Applied) -> u64 {
    entries_up_to(applied.position.map(|position| position.index))
}

fn entries_up_to(index: Option<u64>) -> u64 {
    index.map_or(0, |index| index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_grows_with_large_states_only() {
        let configured = Distance { changes: 50, bytes: 1_000 };
        assert_eq!(configured.for_state_of(99_999), configured);
        assert_eq!(configured.for_state_of(250_000), Distance { changes: 150, bytes: 3_000 });
    }
}
