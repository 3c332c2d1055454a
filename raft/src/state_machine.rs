//! The state machine for openraft: applies batches of committed entries to the ledger and the state.
//!
//! A batch is one write to the ledger, with all its records and the applied position. It runs directly on the task that openraft
//! reserves for applying: the write does not sync, so RocksDB completes it in microseconds (median 5, 99th percentile 13), which
//! is less than a switch to another thread would cost. The entries come from memory, or from the disk a megabyte at a time. The
//! core has its own task and never waits for either. Checkpoints and installs take long and run on the blocking pool.

pub(crate) mod batch;
pub(crate) mod published;
pub(crate) mod snapshot;

use std::{
    io, mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use bursar_domain::{Level, State};
use bursar_net::{Blocking, panic_message};
use bursar_storage::ledger::{self, Checkpoint, InstallError, Installer, Ledger, Recovered};
use futures_util::{Stream, StreamExt, TryStreamExt};
use openraft::{
    OptionalSend,
    alias::SnapshotOf,
    storage::{EntryResponder, RaftStateMachine},
};

use crate::{
    convert,
    counters::Meter,
    log::committed::CommittedEntries,
    state_machine::{
        batch::Batch,
        published::PublishedState,
        snapshot::{SnapshotBuilder, SnapshotData, to_snapshot},
    },
    stop::{StopReason, StopSignal},
    types::{Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig},
};

/// Bytes of records copied at a time from one ledger to another.
const COPY_BYTES: usize = 1 << 20;

/// Applies committed entries.
pub struct StateMachine {
    /// The state after all applied entries.
    state: State,
    /// The applied position, revision and membership.
    applied: ledger::Applied,
    /// The newest supported level.
    supported: Level,
    /// Present if the core can pass placeholders instead of entries.
    committed: Option<CommittedEntries>,
    ledger: Ledger,
    blocking: Arc<dyn Blocking>,
    published: Arc<PublishedState>,
    meter: Arc<Meter>,
    stop: StopSignal,
}

impl StateMachine {
    /// Continues from the state that `ledger` has recovered, up to the level `supported`. Failures are reported to `stop`.
    pub fn new(ledger: Ledger, recovered: Recovered, supported: Level, blocking: Arc<dyn Blocking>, stop: StopSignal) -> Self {
        let Recovered { state, applied } = recovered;
        let published = Arc::new(PublishedState::new(state.clone(), applied.position.map(|position| position.index)));
        Self { state, applied, supported, committed: None, ledger, blocking, published, meter: Arc::default(), stop }
    }

    pub(crate) fn reading_from(self, committed: CommittedEntries) -> Self {
        Self { committed: Some(committed), ..self }
    }

    pub(crate) fn published(&self) -> Arc<PublishedState> {
        Arc::clone(&self.published)
    }

    pub(crate) fn meter(&self) -> Arc<Meter> {
        Arc::clone(&self.meter)
    }

    fn stopped(&self, reason: StopReason) -> io::Error {
        self.stop.stop(reason.clone());
        io::Error::other(reason)
    }

    /// The entry to apply for one that the core has passed.
    fn resolve(&mut self, passed: Entry) -> io::Result<Entry> {
        match &mut self.committed {
            Some(committed) => committed.take(passed.log_id),
            None => Ok(passed),
        }
    }

    /// Writes a batch to the ledger, publishes the new state, then sends the answers.
    fn commit(&mut self, mut batch: Batch<'_>) -> Result<(), StopReason> {
        catch_unwind(AssertUnwindSafe(|| self.ledger.commit(&batch.records, &batch.applied)))
            .map_err(|panic| batch.broken(panic_message(panic.as_ref())))?
            .map_err(StopReason::Storage)?;
        bursar_net::point!("ledger.committed");
        self.ledger.add_to_index(&batch.index).map_err(StopReason::Storage)?;
        // The former state is freed with the batch, after the answers are sent.
        mem::swap(&mut self.state, &mut batch.state);
        mem::swap(&mut self.applied, &mut batch.applied);
        self.publish();
        batch.answer();
        Ok(())
    }

    fn publish(&self) {
        self.published.publish(&self.state, self.applied.position.map(|position| position.index));
    }

    /// The last step of an install. openraft relies on it from here on, so any failure stops the node. The next start finds
    /// either the old state or the new one.
    async fn finish_install(&mut self, installer: Installer) -> io::Result<()> {
        let finished = self.blocking.run(move || installer.finish()).await.map_err(io::Error::other)?;
        let (state, applied) = finished.map_err(|error| self.stopped(StopReason::Install(error)))?;
        StopReason::check_level(state.level(), self.supported).map_err(|reason| self.stopped(reason))?;
        tracing::info!(revision = %applied.revision, "installed a snapshot");
        (self.state, self.applied) = (state, applied);
        self.meter.snapshots_installed.increment();
        self.publish();
        self.published.installed.notify_one();
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let membership = convert::stored_membership(self.applied.membership.clone());
        Ok((self.applied.position.map(convert::log_id), membership))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let (mut entries, meter) = (entries.fuse(), self.meter());
        while !entries.is_done() {
            let mut batch = Batch::new(&self.state, &self.applied, &meter);
            while !batch.is_full()
                && let Some((entry, responder)) = entries.try_next().await?
            {
                batch.apply(self.resolve(entry)?, responder).map_err(|reason| self.stopped(reason))?;
                // The next entry may already be decided differently at the newer level.
                StopReason::check_level(batch.state.level(), self.supported).map_err(|reason| self.stopped(reason))?;
            }
            if batch.is_empty() {
                return Ok(());
            }
            self.commit(batch).map_err(|reason| self.stopped(reason))?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let latest = self.ledger.latest_checkpoint();
        let nothing_new = latest.is_some_and(|latest| latest.manifest().applied == self.applied);
        if nothing_new && !force {
            return None;
        }
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            state: self.state.clone(),
            applied: self.applied.clone(),
            ledger: self.ledger.clone(),
            blocking: Arc::clone(&self.blocking),
            meter: self.meter(),
            stop: self.stop.clone(),
        }
    }

    async fn install_snapshot(&mut self, _meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let installer = match snapshot {
            SnapshotData::Received(installer) => *installer,
            SnapshotData::Stored(checkpoint) => {
                let ledger = self.ledger.clone();
                let copied = self.blocking.run(move || copy(&checkpoint, &ledger)).await.map_err(io::Error::other)?;
                copied.map_err(|error| self.stopped(StopReason::Install(error)))?
            }
        };
        self.finish_install(installer).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotData>>> {
        Ok(self.ledger.latest_checkpoint().map(to_snapshot))
    }
}

/// Copies another ledger's checkpoint, and the records that lead to it, into this one, except for the last step.
fn copy(checkpoint: &Checkpoint, ledger: &Ledger) -> Result<Installer, InstallError> {
    let mut installer = ledger.installer(checkpoint.manifest().clone())?;
    let (mut after, upto) = installer.missing_records();
    for (number, chunk) in (0..).zip(checkpoint.chunks(after)) {
        installer.put_chunk(number, chunk?)?;
    }
    while after < upto {
        let records = checkpoint.records(after, COPY_BYTES)?;
        after = records.last().map_or(upto, |last| last.revision);
        let bytes: Vec<_> = records.into_iter().map(|record| record.bytes).collect();
        installer.put_records(&bytes)?;
    }
    Ok(installer)
}
