//! The Raft log: entries, vote, committed and purged position, on any engine.
//!
//! All operations take effect in the order of the calls, and are visible to readers immediately. One queue writes them to the
//! disk: the writer takes *all* waiting operations, writes them as one batch, syncs once, and then runs the callbacks in order.
//! Operations that arrive meanwhile form the next group.
//!
//! append ─┐  readable immediately                   ┌─> done(Ok), in order
//! vote   ─┼─> queue ──(all waiting)───> one batch ──> one sync
//! purge  ─┘                                         └─> done(Err): poisoned until restart
//!
//! After the first failure nothing is retried: the failed group, all waiting operations and every later call return the first
//! failure, and the caller stops the node. A panic in the engine is treated as a failure.

mod entry_cache;
mod layout;
mod sync_times;
pub mod types;
mod writer;

use std::ops::Range;
use std::sync::Arc;

use bursar_domain::StoreId;
use bursar_net::Worker;

pub use sync_times::SyncTimes;
pub use types::{LogEntry, LogPosition, Member, Membership, Payload, Vote};
pub use writer::LogCounters;

use crate::StorageError;
use crate::engine::Engine;
use writer::Writer;

/// A callback for when an operation is durable, or has failed.
pub type Done = Box<dyn FnOnce(Outcome<()>) + Send>;

/// The result of a log operation. All calls after a failure share the first failure.
pub type Outcome<T> = Result<T, Arc<StorageError>>;

/// The start and end of the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Bounds {
    pub purged: Option<LogPosition>,
    /// The position of the last entry, or the purged position if the log is empty.
    pub last: Option<LogPosition>,
}

/// A handle for the Raft log of a node. Clones share one log.
#[derive(Debug, Clone)]
pub struct RaftLog {
    writer: Arc<Writer>,
}

impl RaftLog {
    /// Creates the log of a data directory in an empty engine, durably.
    ///
    /// # Errors
    /// If the engine is not empty (it is left unchanged), or fails.
    pub fn create(engine: &dyn Engine, store: StoreId) -> Result<(), StorageError> {
        layout::make(engine, store)
    }

    /// Opens the log of a data directory, and reads all of it to verify it.
    ///
    /// Writes and syncs run on `worker`. Up to about `cache_bytes` of written entries are cached in memory. Entries that are
    /// not written yet need additional memory, which the caller must limit.
    ///
    /// # Errors
    /// If an entry is damaged or missing (the error names its index), the log belongs to another data directory, its format is
    /// newer, or the engine fails.
    pub fn open(
        engine: Arc<dyn Engine>,
        store: StoreId,
        worker: Arc<dyn Worker>,
        cache_bytes: u64,
    ) -> Result<Self, StorageError> {
        let recovered = layout::recover(engine.as_ref(), store)?;
        Ok(RaftLog { writer: Arc::new(Writer::new(engine, worker, cache_bytes, recovered)) })
    }

    /// The start and end of the log, including waiting operations.
    pub fn bounds(&self) -> Bounds {
        self.writer.bounds()
    }

    /// The last saved vote, which may not be durable yet.
    pub fn vote(&self) -> Option<Vote> {
        self.writer.vote()
    }

    /// The last saved committed position.
    pub fn committed(&self) -> Option<LogPosition> {
        self.writer.committed()
    }

    /// The existing entries in a range, in order and without gaps.
    ///
    /// Stops before the total [weight](LogEntry::weight) exceeds `max_bytes`, but returns at least one entry.
    ///
    /// # Errors
    /// If an entry is damaged or missing, the engine fails, or the log has failed before.
    pub fn read(&self, range: Range<u64>, max_bytes: u64) -> Outcome<Vec<LogEntry>> {
        self.writer.read(range, max_bytes)
    }

    /// Appends entries. They are readable on return, and durable when `done` is called with success.
    ///
    /// The first entry must follow the end of the log, or the purged position if the log is empty. It may have any index if the
    /// log never had entries. Gaps and overlaps are final failures, because the caller's view of the log is wrong.
    pub fn append(&self, entries: Vec<LogEntry>, done: Done) {
        self.writer.append(entries, done);
    }

    /// Saves the vote, in order with the appends around it. It is durable when `done` is called with success.
    pub fn save_vote(&self, vote: Vote, done: Done) {
        self.writer.save_vote(vote, done);
    }

    /// Saves the committed position. It is written with the next group, so a crash may lose the latest one.
    ///
    /// # Errors
    /// If the log has failed before.
    pub fn save_committed(&self, position: Option<LogPosition>) -> Outcome<()> {
        self.writer.save_committed(position)
    }

    /// Removes the entries after `index`, or all entries for `None`. The purged position stays.
    ///
    /// # Errors
    /// If the entry at `index` is damaged, the engine fails, or the log has failed before.
    pub fn truncate_after(&self, index: Option<u64>) -> Outcome<()> {
        self.writer.truncate_after(index)
    }

    /// Removes the entries up to and including a position. If it is after the last entry, the log becomes empty and continues
    /// after it.
    ///
    /// # Errors
    /// If the position is before the first entry, which would leave a gap, or the log has failed before.
    pub fn purge(&self, up_to: LogPosition) -> Outcome<()> {
        self.writer.purge(up_to)
    }

    /// Waits for the first failure of the log. Some failures are reported only here, because nothing waits for a purge.
    pub async fn failed(&self) -> Arc<StorageError> {
        self.writer.failed().await
    }

    /// Writes and syncs although nothing has changed. All earlier operations are durable when `done` is called with success.
    pub fn sync(&self, done: Done) {
        self.writer.sync(done);
    }

    /// Whether the log may have lost its last durable entries or vote: see [`Engine::needs_repair`].
    pub fn needs_repair(&self) -> bool {
        self.writer.engine.needs_repair()
    }

    /// Records that what the log may have lost is durable again. Blocks.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn confirm_repair(&self) -> Result<(), StorageError> {
        self.writer.engine.confirm_repair()
    }

    pub fn sync_times(&self) -> SyncTimes {
        self.writer.sync_times()
    }

    /// The activity of the writer since the log was opened.
    pub fn counters(&self) -> LogCounters {
        self.writer.counters()
    }
}
