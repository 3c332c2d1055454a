//! The ledger: the journal, the applied position and checkpoints of the state, on any engine.
//!
//! ```text
//! apply ──> commit: records + applied position, ONE batch     readable immediately, durable with the next sync
//!                        │
//!        periodically    └─> write_checkpoint: sync · chunks · sync · update the pointer · sync
//!
//! open   =  the current checkpoint + the records after it, up to the applied position
//! install:  chunks in a new generation, records after the head · sync · update the pointer · sync
//! floor:    the state at the floor in a new generation · sync · make it the base · sync · delete the records below it
//! ```
//!
//! Data that is not covered by the applied position, or not referred to by a pointer, is ignored. An unfinished install leaves
//! only such data, and [`Ledger::open`] deletes it.
//!
//! All calls block. One thread commits. Any number of readers, checkpoints and installs can run at the same time.

mod applied;
mod checkpoint;
mod chunk;
#[cfg(test)]
pub(crate) mod corpus;
mod floor;
mod generations;
mod history;
mod index;
mod install;
mod journal;
mod layout;
mod manifest;
mod record_cache;
mod recover;
mod state_at;
mod verify;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bursar_domain::{Hash, Revision, Sealed, State, StoreId, index::Entry};

pub use applied::{Applied, StoredMembership};
pub use checkpoint::Checkpoint;
pub use floor::BelowFloor;
pub use history::History;
pub use index::{Indexer, JournalIndex, Selected, Selection};
pub use install::{InstallError, Installer};
pub use journal::StoredRecord;
pub use manifest::{BaseManifest, Manifest};
pub use recover::Recovered;
pub use state_at::StateAtError;
pub use verify::{Progress, Verified};

use crate::StorageError;
use crate::engine::{Batch, Engine};
use generations::{Generations, UnusedData};
use index::Index;
use record_cache::RecordCache;
use recover::RecoveredMetadata;

/// The size of the newest records that are cached in memory for readers.
const CACHE_BYTES: usize = 4 << 20;

/// A handle for the ledger of a node. Clones share one ledger.
#[derive(Clone)]
pub struct Ledger {
    shared: Arc<Shared>,
}

struct Shared {
    engine: Arc<dyn Engine>,
    /// Locked to change the head or the pointer.
    writer: Mutex<Writer>,
    head: RwLock<Head>,
    generations: Generations,
    index: Index,
}

/// State that only writers use.
#[derive(Debug, Default)]
struct Writer {
    /// The number of the newest install. Older ones are invalid.
    install: u64,
}

/// State that readers use.
#[derive(Debug)]
struct Head {
    applied: Applied,
    record_cache: RecordCache,
    /// See [`Ledger::applied_bytes`].
    applied_bytes: u64,
}

impl Ledger {
    /// Creates the ledger of a data directory in an empty engine, durably.
    ///
    /// # Errors
    /// If the engine is not empty (it is left unchanged), or fails.
    pub fn create(engine: &dyn Engine, store: StoreId) -> Result<(), StorageError> {
        layout::make(engine, store)
    }

    /// Opens the ledger of a data directory. Reads the current checkpoint and applies the journal records after it, up to the
    /// applied position. Deletes the data of unfinished installs and checkpoints.
    ///
    /// # Errors
    /// If the data is inconsistent (the error names the position), the ledger belongs to another data directory, its format is
    /// newer, or the engine fails.
    pub fn open(engine: Arc<dyn Engine>, store: StoreId) -> Result<(Ledger, Recovered), StorageError> {
        let (recovered, RecoveredMetadata { generations, applied_bytes, index }) = recover::recover(&*engine, store)?;
        let head = Head { applied: recovered.applied.clone(), record_cache: RecordCache::new(CACHE_BYTES), applied_bytes };
        let shared = Shared { engine, writer: Mutex::default(), head: RwLock::new(head), generations, index };
        Ok((Ledger { shared: Arc::new(shared) }, recovered))
    }

    /// Writes the records of whole decisions and the new applied position in one batch. They are readable on return, and
    /// durable after the next [`sync`](Self::sync). Without records, only the position changes.
    ///
    /// # Errors
    /// If the engine fails.
    ///
    /// # Panics
    /// If the records do not follow the head or each other, end within a decision, or do not match `applied`. The decisions and
    /// the stored data disagree then, and the node must stop.
    pub fn commit(&self, records: &[Sealed], applied: &Applied) -> Result<(), StorageError> {
        let _writer = self.shared.writer();
        assert_continues(&self.shared.head().applied, records, applied);
        let mut batch = Batch::new();
        let stored: Vec<StoredRecord> = records
            .iter()
            .map(|Sealed { record, bytes, .. }| {
                let bytes = layout::put_record(&mut batch, record.revision, bytes);
                StoredRecord { revision: record.revision, bytes }
            })
            .collect();
        layout::put_applied(&mut batch, applied);
        self.shared.engine.write(&batch)?;
        let mut head = self.shared.head_mut();
        head.applied = applied.clone();
        for record in stored {
            head.applied_bytes += record.bytes.len() as u64;
            head.record_cache.push(record);
        }
        Ok(())
    }

    /// Adds the entries of committed records to the index. Does nothing while the index is behind them.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn add_to_index(&self, entries: &[Entry]) -> Result<(), StorageError> {
        self.shared.index.add(&*self.shared.engine, entries)
    }

    /// Makes everything durable that was committed before the call.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn sync(&self) -> Result<(), StorageError> {
        self.shared.engine.sync()
    }

    /// The records after `after` up to and including `upto` or the head, in order. Returns at most `bytes_max` bytes, but at
    /// least one record if there is any. Empty if `after` is below the floor. The records are not decoded, and the newest ones
    /// come from memory.
    ///
    /// # Errors
    /// If a record is missing or damaged, or the engine fails.
    pub fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<StoredRecord>, StorageError> {
        self.shared.records(after, upto, bytes_max)
    }

    /// The state at an earlier revision. Applies the journal to the current checkpoint if that is old enough, otherwise to the
    /// state at the floor. This can take long. The records are kept meanwhile, even if the floor is raised.
    ///
    /// # Errors
    /// If the revision is below the floor or after the head, a record or checkpoint is missing or damaged, or the engine fails.
    pub fn state_at(&self, revision: Revision) -> Result<State, StateAtError> {
        state_at::state_at(&self.shared, revision)
    }

    /// The applied position of the state machine.
    pub fn applied(&self) -> Applied {
        self.shared.head().applied.clone()
    }

    /// The total size of the records that were applied since the state was read from a checkpoint, when the ledger was opened
    /// or by commits. It never decreases. Its growth determines when the next checkpoint is written.
    pub fn applied_bytes(&self) -> u64 {
        self.shared.head().applied_bytes
    }

    /// The revision of the last record.
    pub fn head(&self) -> Revision {
        self.shared.head().applied.revision
    }

    /// The revision after which the journal begins.
    pub fn floor(&self) -> Revision {
        self.shared.generations.floor()
    }

    /// Raises the floor of the journal durably, deletes the records up to it, and frees their space. Does nothing if the floor is
    /// there already, or higher. Records that a [`Checkpoint`] or a [`History`] from before keeps are deleted with a later
    /// checkpoint. This replays the records up to the new floor, which can take long, but does not block commits and readers.
    ///
    /// # Errors
    /// If a record or checkpoint is missing or damaged, or the engine fails.
    ///
    /// # Panics
    /// If the floor is above the current checkpoint.
    pub fn raise_floor(&self, floor: Revision) -> Result<(), StorageError> {
        floor::raise(&self.shared, floor)
    }

    /// Lets an empty ledger begin with `state` as its base. It is durable after the next [`sync`](Self::sync).
    ///
    /// # Errors
    /// If the engine fails.
    ///
    /// # Panics
    /// If the ledger is not empty.
    pub fn start_at(&self, state: &State) -> Result<(), StorageError> {
        floor::start_at(&self.shared, state)
    }

    /// The base and the journal above it, for a reader that needs all of them.
    pub fn history(&self) -> History {
        History::of(&self.shared)
    }

    /// The hash of a record, or [`Hash::ZERO`] for revision 0. `None` after the head and below the floor.
    ///
    /// # Errors
    /// If a record is missing or damaged, or the engine fails.
    pub fn hash_at(&self, revision: Revision) -> Result<Option<Hash>, StorageError> {
        self.shared.hash_at(revision)
    }

    /// Writes a checkpoint: syncs the journal, writes the state as a new generation, updates the pointer, syncs, and deletes
    /// generations that are no longer in use. The state is streamed, so it is not copied in memory. This can take long, but
    /// does not block commits and readers. If the current checkpoint is not older, it is returned instead.
    ///
    /// # Errors
    /// If the engine fails.
    ///
    /// # Panics
    /// If `applied` does not match `state`, or is after the head.
    pub fn write_checkpoint(&self, state: &State, applied: &Applied) -> Result<Checkpoint, StorageError> {
        // A start can index only the records after the checkpoint.
        self.shared.index.flush(&*self.shared.engine)?;
        checkpoint::write(&self.shared, state, applied)
    }

    /// The current checkpoint, or `None` before the first. It is kept while the handle exists.
    pub fn latest_checkpoint(&self) -> Option<Checkpoint> {
        checkpoint::latest(&self.shared)
    }

    /// Starts to install a snapshot of another node. Invalidates an older install that has not finished.
    ///
    /// # Errors
    /// If this node does not need the snapshot, or the snapshot contradicts its history; see [`InstallError`].
    pub fn installer(&self, manifest: Manifest) -> Result<Installer, InstallError> {
        Installer::begin(&self.shared, manifest)
    }

    /// Verifies all stored data: the checksum, continuity and hash chain of the records, all chunks, that the journal leads to
    /// the same state as the checkpoint, the invariants of the state, and the checksums of the index. Calls `progress` after
    /// about every mebibyte of records.
    ///
    /// # Errors
    /// If any data is invalid (the error describes the first problem), or the engine fails.
    pub fn verify(&self, progress: &mut dyn FnMut(Progress)) -> Result<Verified, StorageError> {
        verify::verify(&self.shared, progress)
    }
}

impl fmt::Debug for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ledger").field("applied", &self.shared.head().applied).finish_non_exhaustive()
    }
}

// Lock holders panic only before they change anything, or end the process, so the data behind a poisoned lock is consistent.
impl Shared {
    fn writer(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn head(&self) -> RwLockReadGuard<'_, Head> {
        self.head.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn head_mut(&self) -> RwLockWriteGuard<'_, Head> {
        self.head.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`Ledger::records`].
    fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<StoredRecord>, StorageError> {
        let is_below_floor = || after < self.generations.floor();
        if is_below_floor() {
            return Ok(Vec::new());
        }
        match self.records_above_any_floor(after, upto, bytes_max) {
            // The floor was raised during the read.
            Err(error) if error.is_damage() && is_below_floor() => Ok(Vec::new()),
            read => read,
        }
    }

    /// Like [`records`](Self::records) without the check of the floor, for callers with a checkpoint that keeps the records.
    fn records_above_any_floor(
        &self,
        after: Revision,
        upto: Revision,
        bytes_max: usize,
    ) -> Result<Vec<StoredRecord>, StorageError> {
        let upto = {
            let head = self.head();
            let upto = upto.min(head.applied.revision);
            if after >= upto {
                return Ok(Vec::new());
            }
            if let Some(records) = head.record_cache.read(after.next(), upto, bytes_max) {
                return Ok(records);
            }
            upto
        };
        journal::read(&*self.engine, after, upto, bytes_max)
    }

    /// See [`Ledger::hash_at`].
    fn hash_at(&self, revision: Revision) -> Result<Option<Hash>, StorageError> {
        if let Some(base) = self.generations.base_manifest().filter(|base| revision <= base.applied.revision) {
            return Ok((revision == base.applied.revision).then_some(base.applied.head));
        }
        {
            let head = self.head();
            if revision > head.applied.revision {
                return Ok(None);
            }
            if revision == head.applied.revision {
                return Ok(Some(head.applied.head));
            }
            if let Some(bytes) = head.record_cache.get(revision) {
                return Ok(Some(Hash::of(bytes)));
            }
        }
        match journal::hash_at(&*self.engine, revision) {
            // The floor was raised during the read.
            Err(error) if error.is_damage() && revision <= self.generations.floor() => self.hash_at(revision),
            read => read.map(Some),
        }
    }

    /// Deletes the generations and records that are no longer in use.
    fn delete_unused(&self) -> Result<(), StorageError> {
        let UnusedData { generations, records_upto } = self.generations.take_unused();
        let mut batch = Batch::new();
        for generation in generations {
            layout::delete_generation(&mut batch, generation);
        }
        if records_upto > Revision::ZERO
            && let Some(first) = layout::first_record(&*self.engine, Revision::ZERO)?.filter(|first| *first <= records_upto)
        {
            layout::delete_records(&mut batch, first..=records_upto);
        }
        if batch.is_empty() { Ok(()) } else { self.engine.write(&batch) }
    }
}

fn assert_continues(own: &Applied, records: &[Sealed], applied: &Applied) {
    let mut tip = (own.revision, own.head);
    for Sealed { record, hash, .. } in records {
        assert_eq!(record.revision, tip.0.next(), "the journal must have no gaps");
        assert_eq!(record.previous, tip.1, "the hash chain of the journal must be intact");
        tip = (record.revision, *hash);
    }
    if let Some(Sealed { record, .. }) = records.last() {
        assert_eq!(record.revision, record.decision.last(), "a commit must contain whole decisions");
    }
    assert_eq!(tip, (applied.revision, applied.head), "the applied position must match the records");
    assert!(applied.position >= own.position, "the applied position must not decrease");
}
