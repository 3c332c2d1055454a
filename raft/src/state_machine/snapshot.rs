//! Snapshots: a checkpoint on the sender, an unfinished install on the receiver.

use std::{io, sync::Arc};

use bursar_domain::State;
use bursar_net::Blocking;
use bursar_storage::ledger::{self, Checkpoint, Installer, Ledger};
use openraft::{RaftSnapshotBuilder, alias::SnapshotOf};

use crate::{
    convert,
    counters::Meter,
    stop::{StopReason, StopSignal},
    types::TypeConfig,
};

/// The snapshot data that openraft passes on without reading it.
pub enum SnapshotData {
    /// A stored checkpoint, pinned, with the journal that leads to it. This is what a leader sends.
    Stored(Checkpoint),
    /// A completely received snapshot, before the final step of its install.
    Received(Box<Installer>),
}

/// Writes a checkpoint of one state, while further entries are applied.
pub struct SnapshotBuilder {
    pub(crate) state: State,
    pub(crate) applied: ledger::Applied,
    pub(crate) ledger: Ledger,
    pub(crate) blocking: Arc<dyn Blocking>,
    pub(crate) meter: Arc<Meter>,
    pub(crate) stop: StopSignal,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, SnapshotData>> {
        let (ledger, state, applied) = (self.ledger.clone(), self.state.clone(), self.applied.clone());
        let written = self.blocking.run(move || ledger.write_checkpoint(&state, &applied)).await;
        let checkpoint = written.map_err(io::Error::other)?.map_err(|error| {
            self.stop.stop(StopReason::Storage(error.clone()));
            io::Error::other(error)
        })?;
        bursar_net::point!("checkpoint.complete");
        self.meter.checkpoints_written.increment();
        tracing::debug!(revision = %self.applied.revision, "wrote a checkpoint");
        Ok(to_snapshot(checkpoint))
    }
}

/// Wraps a checkpoint as a snapshot for openraft.
pub(crate) fn to_snapshot(checkpoint: Checkpoint) -> SnapshotOf<TypeConfig, SnapshotData> {
    let meta = convert::snapshot_meta(&checkpoint.manifest().applied);
    SnapshotOf::<TypeConfig, SnapshotData> { meta, snapshot: SnapshotData::Stored(checkpoint) }
}
