//! An in-memory engine that distinguishes written from durable data, and supports fault injection.
//!
//! It is used in tests and simulated nodes. [`MemoryEngine::crash`] simulates a power failure. Killing a process has less
//! effect, because the kernel still writes the data.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, ControlFlow};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::failure_latch::FailureLatch;
use super::{Batch, Direction, Engine, KeyRange, Operation, Space, Visitor};
use crate::StorageError;

/// Ordered maps in memory. Clones share their data.
#[derive(Debug, Clone, Default)]
pub struct MemoryEngine {
    failure_latch: Arc<FailureLatch>,
    disk: Arc<Mutex<Disk>>,
}

/// Counts the expensive operations of an engine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EngineCounters {
    /// Includes failed writes.
    pub writes: u64,
    /// Includes failed syncs.
    pub syncs: u64,
}

#[derive(Debug, Default)]
struct Disk {
    /// The data that readers see.
    written: Spaces,
    /// The data that survives a power failure.
    durable: Spaces,
    /// The batches that were written since the last sync, oldest first.
    unsynced: VecDeque<Batch>,
    /// See [`Engine::needs_repair`].
    needs_repair: bool,
    counters: EngineCounters,
    failing_write: Option<u64>,
    failing_sync: Option<u64>,
    panicking_sync: Option<u64>,
}

impl MemoryEngine {
    pub fn new() -> Self {
        Self::default()
    }

    /// The engine after a power failure: only data from the last successful sync and before.
    pub fn crash(&self) -> MemoryEngine {
        self.crash_keeping(0)
    }

    /// The engine after a power failure in which the disk has stored the first `kept` unsynced batches.
    pub fn crash_keeping(&self, kept: usize) -> MemoryEngine {
        let disk = self.disk();
        let mut durable = disk.durable.clone();
        for batch in disk.unsynced.iter().take(kept) {
            durable.apply(batch);
        }
        let disk = Disk { written: durable.clone(), durable, needs_repair: disk.needs_repair, ..Disk::default() };
        MemoryEngine { failure_latch: Arc::default(), disk: Arc::new(Mutex::new(disk)) }
    }

    /// Drops the last durable batch and all after it, as RocksDB does if that batch is damaged. The engine must not be in use.
    pub fn damage_last_write(&self) {
        let mut disk = self.disk();
        disk.durable.revert_last_batch();
        (disk.written, disk.unsynced, disk.needs_repair) = (disk.durable.clone(), VecDeque::new(), true);
    }

    /// The engine as another process opens it: with all written data, and without the earlier failure.
    pub(super) fn reopened(&self) -> MemoryEngine {
        MemoryEngine { failure_latch: Arc::default(), disk: Arc::clone(&self.disk) }
    }

    /// The number of batches that a power failure can lose.
    pub fn unsynced(&self) -> usize {
        self.disk().unsynced.len()
    }

    /// The number of values in all key spaces.
    pub fn values(&self) -> u64 {
        self.disk().written.maps.iter().map(|map| map.len() as u64).sum()
    }

    /// Flips a bit in one value, to simulate data corruption on the disk. `value_index` counts the values of all key spaces.
    /// Returns the key space and key, or `None` if there is no such value.
    pub fn flip_bit(&self, value_index: u64, bit: u64) -> Option<(Space, Bytes)> {
        let mut disk = self.disk();
        let mut values =
            Space::ALL.into_iter().flat_map(|space| disk.written.of(space).keys().map(move |key| (space, key.clone())));
        let (space, key) = values.nth(usize::try_from(value_index).ok()?)?;
        let Disk { written, durable, .. } = &mut *disk;
        for spaces in [written, durable] {
            if let Some(value) = spaces.maps[space as usize].get_mut(&key).filter(|value| !value.is_empty()) {
                let mut flipped = value.to_vec();
                let byte = usize::try_from(bit / 8 % flipped.len() as u64).expect("in range");
                flipped[byte] ^= 1 << (bit % 8);
                *value = flipped.into();
            }
        }
        Some((space, key))
    }

    /// The number of writes and syncs.
    pub fn counters(&self) -> EngineCounters {
        self.disk().counters
    }

    /// Makes the `nth` write from now on fail with an I/O error, where 1 is the next.
    pub fn fail_write(&self, nth: u64) {
        let mut disk = self.disk();
        disk.failing_write = Some(disk.counters.writes + nth);
    }

    /// Makes the `nth` sync from now on fail with an I/O error, where 1 is the next. The data does not become durable.
    pub fn fail_sync(&self, nth: u64) {
        let mut disk = self.disk();
        disk.failing_sync = Some(disk.counters.syncs + nth);
    }

    /// Makes the `nth` sync from now on panic, where 1 is the next.
    pub fn panic_in_sync(&self, nth: u64) {
        let mut disk = self.disk();
        disk.panicking_sync = Some(disk.counters.syncs + nth);
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        // The maps are consistent after a panic: visitors only read, and a sync panics before it changes anything.
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Engine for MemoryEngine {
    fn needs_repair(&self) -> bool {
        self.disk().needs_repair
    }

    fn confirm_repair(&self) -> Result<(), StorageError> {
        self.disk().needs_repair = false;
        Ok(())
    }

    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.failure_latch.check()?;
        Ok(self.disk().written.of(space).get(key).cloned())
    }

    fn scan(&self, space: Space, range: KeyRange<'_>, direction: Direction, visit: &mut Visitor<'_>) -> Result<(), StorageError> {
        self.failure_latch.check()?;
        if range.is_empty() {
            return Ok(());
        }
        let disk = self.disk();
        let to = range.to.map_or(Bound::Unbounded, Bound::Excluded);
        let mut pairs = disk.written.of(space).range::<[u8], _>((Bound::Included(range.from), to));
        while let Some((key, value)) = match direction {
            Direction::Forward => pairs.next(),
            Direction::Backward => pairs.next_back(),
        } {
            if let ControlFlow::Break(()) = visit(key, value)? {
                break;
            }
        }
        Ok(())
    }

    fn write(&self, batch: &Batch) -> Result<(), StorageError> {
        self.failure_latch.guard(|| {
            let mut disk = self.disk();
            disk.counters.writes += 1;
            if disk.failing_write == Some(disk.counters.writes) {
                return Err(StorageError::io("write a batch", "input/output error (injected)"));
            }
            disk.written.apply(batch);
            disk.unsynced.push_back(batch.clone());
            Ok(())
        })
    }

    fn sync(&self) -> Result<(), StorageError> {
        self.failure_latch.guard(|| {
            let mut disk = self.disk();
            disk.counters.syncs += 1;
            if disk.failing_sync == Some(disk.counters.syncs) {
                return Err(StorageError::io("sync", "input/output error (injected)"));
            }
            if disk.panicking_sync == Some(disk.counters.syncs) {
                panic!("a sync panicked (injected)");
            }
            let Disk { durable, unsynced, .. } = &mut *disk;
            for batch in unsynced.drain(..) {
                durable.apply(&batch);
            }
            Ok(())
        })
    }
}

/// An ordered map for each key space.
#[derive(Debug, Clone, Default)]
struct Spaces {
    maps: [BTreeMap<Bytes, Bytes>; Space::ALL.len()],
    /// The keys that the last batch has changed, in order, each with its former value.
    replaced: Vec<(Space, Bytes, Option<Bytes>)>,
}

impl Spaces {
    fn of(&self, space: Space) -> &BTreeMap<Bytes, Bytes> {
        &self.maps[space as usize]
    }

    fn apply(&mut self, batch: &Batch) {
        self.replaced.clear();
        for operation in batch.operations() {
            match operation {
                Operation::Put { space, key, value } => self.change(*space, key.clone(), Some(value.clone())),
                Operation::Delete { space, key } => self.change(*space, key.clone(), None),
                Operation::DeleteRange { space, from, to } => {
                    let removed: Vec<Bytes> =
                        self.of(*space).range(from.clone()..to.clone()).map(|(key, _)| key.clone()).collect();
                    removed.into_iter().for_each(|key| self.change(*space, key, None));
                }
            }
        }
    }

    fn change(&mut self, space: Space, key: Bytes, value: Option<Bytes>) {
        let former = self.set(space, key.clone(), value);
        self.replaced.push((space, key, former));
    }

    fn revert_last_batch(&mut self) {
        while let Some((space, key, former)) = self.replaced.pop() {
            self.set(space, key, former);
        }
    }

    fn set(&mut self, space: Space, key: Bytes, value: Option<Bytes>) -> Option<Bytes> {
        let map = &mut self.maps[space as usize];
        match value {
            Some(value) => map.insert(key, value),
            None => map.remove(&key),
        }
    }
}
