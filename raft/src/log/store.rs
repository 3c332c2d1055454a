//! The Raft log for openraft. Only converts types; [`RaftLog`] does the queueing and syncing.

use std::{
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::Arc,
};

use bursar_storage::{
    StorageError,
    log::{Done, RaftLog},
};
use futures_util::{Stream, StreamExt, stream};
use openraft::{
    LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use tokio::sync::oneshot;

use crate::{
    convert,
    log::committed::{CommittedEntries, placeholders},
    stop::{StopReason, StopSignal},
    types::{Entry, LogId, TypeConfig, Vote},
};

/// Maximum bytes of entries in one append request; a single entry may be larger. Requests are pipelined, so small ones cost no
/// throughput. Each must be answered within [a timeout](crate::timing::Timeouts::append), or it is sent again:
/// at the minimum of 2 s this size needs a link of half a megabit per second. Larger entries need more.
const APPEND_BYTES_MAX: u64 = 64 << 10;

/// A node's log for openraft. Clones share it, so readers see appended entries at once.
///
/// Reads are synchronous: nearly all are served from memory.
#[derive(Clone)]
pub struct LogStore {
    id: u64,
    log: RaftLog,
    stop: StopSignal,
    /// Whether the state machine reads the entries that it applies.
    defers_reads: bool,
}

impl LogStore {
    /// Wraps the `log` of node `id`. Failures of the log are reported to `stop`.
    pub fn new(id: u64, log: RaftLog, stop: StopSignal) -> Self {
        Self { id, log, stop, defers_reads: false }
    }

    /// Gives the core placeholders for the entries to apply. The state machine must get the returned reader.
    pub(crate) fn defer_reads(&mut self) -> CommittedEntries {
        self.defers_reads = true;
        CommittedEntries::new(self.clone())
    }

    pub(super) fn committed_index(&self) -> Option<u64> {
        self.log.committed().map(|committed| committed.index)
    }

    fn failed(&self, error: &Arc<StorageError>) -> io::Error {
        self.stop.stop(StopReason::Storage((**error).clone()));
        io::Error::other(Arc::clone(error))
    }

    pub(super) fn read(&self, from: u64, to: u64, max_bytes: u64) -> io::Result<Vec<Entry>> {
        let entries = self.log.read(from..to, max_bytes).map_err(|error| self.failed(&error))?;
        Ok(entries.into_iter().map(convert::entry).collect())
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let (from, to) = index_range(&range);
        self.read(from, to, u64::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, APPEND_BYTES_MAX)
    }

    /// The core calls this only for entries to apply.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = index_range(&range);
        let entries = if self.defers_reads { placeholders(self, from..to).await } else { self.read(from, to, u64::MAX) };
        match entries {
            Ok(entries) => stream::iter(entries).map(Ok).left_stream(),
            Err(error) => stream::iter([Err(error)]).right_stream(),
        }
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.log.vote().map(convert::vote))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let bounds = self.log.bounds();
        Ok(LogState { last_purged_log_id: bounds.purged.map(convert::log_id), last_log_id: bounds.last.map(convert::log_id) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    /// Returns once the vote is durable.
    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let saved = convert::vote_to_store(*vote);
        durably("save the vote", |done| self.log.save_vote(saved, done)).await.map_err(|error| self.failed(&error))?;
        bursar_net::point!("vote.durable", saved.term, saved.leader, u64::from(saved.committed));
        // A quorum has elected this node, and it has not appended anything as the leader yet.
        if saved.committed && saved.leader == self.id {
            bursar_net::point!("leader.elected", saved.term, self.id);
        }
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.log.save_committed(committed.map(convert::position)).map_err(|error| self.failed(&error))
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.log.committed().map(convert::log_id))
    }

    /// Returns once the entries are readable. `callback` is notified when they are durable.
    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let store = self.clone();
        let entries = entries.into_iter().map(convert::entry_to_store).collect();
        let done = Box::new(move |outcome: Result<(), Arc<StorageError>>| {
            callback.io_completed(outcome.map_err(|error| store.failed(&error)));
        });
        self.log.append(entries, done);
        Ok(())
    }

    /// Returns once the entries are durably gone. The ledger can store the entries that replace them before the log does, and
    /// the two would contradict each other after a crash.
    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.log.truncate_after(last.map(|last| last.index)).map_err(|error| self.failed(&error))?;
        durably("truncate the log", |done| self.log.sync(done)).await.map_err(|error| self.failed(&error))
    }

    async fn purge(&mut self, up_to: LogId) -> io::Result<()> {
        bursar_net::point!("log.purge");
        self.log.purge(convert::position(up_to)).map_err(|error| self.failed(&error))
    }
}

/// Starts a write of the log, and waits until it is durable.
pub(crate) async fn durably(action: &'static str, start: impl FnOnce(Done)) -> Result<(), Arc<StorageError>> {
    let (sender, durable) = oneshot::channel();
    // The receiver is gone if the node was shut down meanwhile.
    start(Box::new(move |outcome| drop(sender.send(outcome))));
    durable.await.unwrap_or_else(|_| Err(Arc::new(StorageError::io(action, "the log writer has stopped"))))
}

/// The range as its first index and the index after its last one.
fn index_range(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

#[cfg(test)]
mod tests {
    use bursar_domain::StoreId;
    use bursar_net::{Blocking, ThreadBlocking};
    use bursar_storage::{engine::MemoryEngine, log::LogPosition};
    use openraft::{entry::RaftEntry, storage::RaftLogStorageExt};

    use super::*;

    const STORE: StoreId = StoreId([1; 16]);
    const FIRST: LogPosition = LogPosition { term: 1, index: 0 };
    const SECOND: LogPosition = LogPosition { term: 1, index: 1 };

    fn open(engine: MemoryEngine) -> RaftLog {
        RaftLog::open(Arc::new(engine), STORE, ThreadBlocking.worker("raft-log"), 0).expect("a log")
    }

    async fn two_entries(engine: &MemoryEngine) -> LogStore {
        RaftLog::create(engine, STORE).expect("an empty engine");
        let mut store = LogStore::new(1, open(engine.clone()), StopSignal::default());
        store.blocking_append([FIRST, SECOND].map(|at| Entry::new_blank(convert::log_id(at)))).await.expect("it is stored");
        store
    }

    #[tokio::test]
    async fn truncation_is_durable_when_it_returns() {
        let engine = MemoryEngine::new();
        two_entries(&engine).await.truncate_after(Some(convert::log_id(FIRST))).await.expect("it is truncated");
        assert_eq!(open(engine.crash()).bounds().last, Some(FIRST));
    }
}
