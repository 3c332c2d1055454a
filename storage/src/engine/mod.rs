//! Storage engines: small, synchronous, ordered key-value stores.
//!
//! Written data is readable immediately, but durable only after [`Engine::sync`], which the stores above call when they need
//! it. Both engines behave in the same way, which `tests/storage/engine_conformance.rs` checks. [`Engines`] creates and opens
//! them by path.

mod crc32c;
mod engines;
mod failure_latch;
pub mod memory;
mod memory_engines;
#[cfg(feature = "rocksdb")]
mod open_count;
#[cfg(feature = "rocksdb")]
pub mod rocksdb;
#[cfg(feature = "rocksdb")]
mod rocksdb_copy;
pub(crate) mod stamp;
pub mod wal_audit;

use std::ops::ControlFlow;

use bytes::Bytes;

#[cfg(feature = "rocksdb")]
pub use self::rocksdb::{RocksEngine, RocksEngines};
pub use engines::{Engines, Profile};
pub use memory::MemoryEngine;
pub use memory_engines::MemoryEngines;
pub use stamp::StoreFormat;

use crate::StorageError;

/// An ordered key-value store with several key spaces.
///
/// All calls block, so call them where blocking is allowed. After a failed write or sync, every call returns
/// [`StorageError::Poisoned`], because the contents of the disk are unknown until the next start.
pub trait Engine: Send + Sync + 'static {
    ///
    /// # Errors
    /// If the engine fails, finds damage, or is poisoned.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError>;

    /// Calls `visit` for the pairs in a range, in order, until it breaks or fails. `visit` must not call any engine.
    ///
    /// # Errors
    /// If the engine fails, finds damage, or is poisoned, or if `visit` fails.
    fn scan(&self, space: Space, range: KeyRange<'_>, direction: Direction, visit: &mut Visitor<'_>) -> Result<(), StorageError>;

    /// Writes a batch atomically, across all key spaces. It is readable on return, and durable after the next sync.
    ///
    /// # Errors
    /// If the engine fails or is poisoned. The disk may then contain the batch or not.
    fn write(&self, batch: &Batch) -> Result<(), StorageError>;

    /// Makes everything durable that was written before the call.
    ///
    /// # Errors
    /// If the engine fails or is poisoned. A failed sync is never retried: the kernel may have dropped the pages, so a second
    /// sync could report success without writing them.
    fn sync(&self) -> Result<(), StorageError>;

    /// Frees the disk space of deleted keys in a range, which can take long. An engine that frees it at once does nothing.
    ///
    /// # Errors
    /// If the engine is poisoned. A failure of the compaction itself fails the next write.
    fn compact(&self, _space: Space, _range: KeyRange<'_>) -> Result<(), StorageError> {
        Ok(())
    }

    /// Whether the engine has dropped a damaged last write that may have been synced. This lasts, over restarts too, until
    /// [`confirm_repair`](Self::confirm_repair).
    fn needs_repair(&self) -> bool {
        false
    }

    /// Records that everything which the dropped write may have contained is durable again.
    ///
    /// # Errors
    /// If the engine fails.
    fn confirm_repair(&self) -> Result<(), StorageError> {
        Ok(())
    }
}

/// Called for each key and value of a scan.
pub type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, StorageError> + 'a;

/// A key space. Keys are ordered within their space, and a batch can change several spaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Space {
    /// The entries of the Raft log, by index.
    LogEntries,
    /// The stamp, vote, committed position and purged position of the Raft log.
    LogState,
    /// The records of the journal, by revision.
    Journal,
    /// Checkpoints of the state.
    Checkpoints,
    /// The stamp, the applied position, and the pointers to checkpoint generations.
    LedgerState,
}

impl Space {
    pub const ALL: [Space; 5] = [Space::LogEntries, Space::LogState, Space::Journal, Space::Checkpoints, Space::LedgerState];

    /// The name of the space on disk. It must never change.
    pub const fn name(self) -> &'static str {
        match self {
            Space::LogEntries => "log_entries",
            Space::LogState => "log_state",
            Space::Journal => "journal",
            Space::Checkpoints => "checkpoints",
            Space::LedgerState => "ledger_state",
        }
    }
}

/// The keys from `from` (inclusive) to `to` (exclusive, if given).
#[derive(Debug, Clone, Copy)]
pub struct KeyRange<'a> {
    /// Inclusive.
    pub from: &'a [u8],
    /// Exclusive. `None` means up to the last key.
    pub to: Option<&'a [u8]>,
}

impl<'a> KeyRange<'a> {
    /// All keys of a space.
    pub const ALL: KeyRange<'static> = KeyRange { from: &[], to: None };

    /// All keys from `from` on.
    pub const fn from(from: &'a [u8]) -> Self {
        KeyRange { from, to: None }
    }

    /// The keys from `from` (inclusive) to `to` (exclusive).
    pub const fn between(from: &'a [u8], to: &'a [u8]) -> Self {
        KeyRange { from, to: Some(to) }
    }

    /// Whether no key can be in the range.
    pub fn is_empty(&self) -> bool {
        self.to.is_some_and(|to| to <= self.from)
    }
}

/// The order of a scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Smallest key first.
    Forward,
    /// Greatest key first.
    Backward,
}

/// Changes that are written atomically. Later changes override earlier ones.
#[derive(Debug, Clone, Default)]
pub struct Batch {
    operations: Vec<Operation>,
}

/// One change of a [`Batch`].
#[derive(Debug, Clone)]
pub enum Operation {
    Put {
        space: Space,
        key: Bytes,
        value: Bytes,
    },
    Delete {
        space: Space,
        key: Bytes,
    },
    DeleteRange {
        space: Space,
        /// Inclusive.
        from: Bytes,
        /// Exclusive.
        to: Bytes,
    },
}

impl Batch {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn put(&mut self, space: Space, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.operations.push(Operation::Put { space, key: key.into(), value: value.into() });
    }

    pub fn delete(&mut self, space: Space, key: impl Into<Bytes>) {
        self.operations.push(Operation::Delete { space, key: key.into() });
    }

    /// Removes the keys from `from` (inclusive) to `to` (exclusive). An inverted range removes nothing.
    pub fn delete_range(&mut self, space: Space, from: impl Into<Bytes>, to: impl Into<Bytes>) {
        let (from, to) = (from.into(), to.into());
        if from < to {
            self.operations.push(Operation::DeleteRange { space, from, to });
        }
    }

    /// The changes, in order.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Whether there are no changes.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }
}
