//! The engine on disk: RocksDB, configured for low memory use and strict detection of damage.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode, ErrorKind, LogLevel,
    Options, ReadOptions, WriteBatch, WriteOptions,
};

use super::failure_latch::FailureLatch;
use super::open_count::{Counted, OpenCount};
use super::rocksdb_copy::RocksCopy;
use super::{Batch, Direction, Engine, Engines, KeyRange, Operation, Profile, Space, Visitor, wal_audit};
use crate::{Location, StorageError};

const MIB: usize = 1024 * 1024;

/// The size at which a memtable is flushed. Keys are written in order, so its tables do not overlap and need no merging.
const MEMTABLE_BYTES: usize = 4 * MIB;

/// Roughly what an operation adds to a write batch besides its key and value.
const OPERATION_BYTES: usize = 24;

/// Writes every change of the manifest as a new file, which is synced before it is used. A manifest in use therefore never has
/// a torn end, so a flipped length cannot be mistaken for one. The file stays small: it has one line for each table, and a
/// table has megabytes.
const WHOLE_MANIFESTS: &str = "max_manifest_file_size=0;max_manifest_space_amp_pct=0";

/// Creates and opens RocksDB databases on the disks of this machine.
#[derive(Debug, Clone, Copy, Default)]
pub struct RocksEngines;

/// The open databases of this process.
static OPEN: OpenCount = OpenCount::new();

impl RocksEngines {
    /// Waits until all databases of this process are closed, and returns whether they are. Call it before `main` returns: the
    /// exit destroys RocksDB's global locks, and a thread that still uses or closes a database then aborts the process.
    pub fn wait_until_closed(timeout: Duration) -> bool {
        OPEN.wait_for_zero(timeout)
    }
}

impl Engines for RocksEngines {
    fn create(&self, path: &Path, profile: Profile) -> Result<Arc<dyn Engine>, StorageError> {
        Ok(Arc::new(RocksEngine::create(path, profile)?))
    }

    fn open(&self, path: &Path, profile: Profile) -> Result<Arc<dyn Engine>, StorageError> {
        Ok(Arc::new(RocksEngine::open(path, profile)?))
    }

    fn open_copy(&self, path: &Path, profile: Profile) -> Result<Arc<dyn Engine>, StorageError> {
        Ok(Arc::new(RocksCopy::open(path, profile)?))
    }

    fn exists(&self, path: &Path) -> bool {
        RocksEngine::exists(path)
    }

    fn remove(&self, path: &Path) -> Result<(), StorageError> {
        match fs::remove_dir_all(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(StorageError::io(format!("remove {}", path.display()), error)),
            Ok(()) => sync_parent(path),
        }
    }
}

/// An empty file beside those of RocksDB: see [`Engine::needs_repair`].
const REPAIR_MARKER: &str = "NEEDS-REPAIR";

/// A RocksDB database in its own directory. RocksDB's lock file prevents that two processes open it.
pub struct RocksEngine {
    database: DB,
    directory: PathBuf,
    failure_latch: FailureLatch,
    /// Dropped after `database`.
    _counted: Counted<'static>,
}

impl RocksEngine {
    /// Creates an empty database. The parent directory must exist.
    ///
    /// # Errors
    /// If the database exists already, or the disk fails.
    pub fn create(directory: &Path, profile: Profile) -> Result<Self, StorageError> {
        let mut options = database_options()?;
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_error_if_exists(true);
        Self::start(directory, profile, &options, "create")
    }

    /// Opens an existing database, after an audit of its manifest and write-ahead log.
    ///
    /// # Errors
    /// If there is no database, it is damaged (the error names the file), it is in use, or it cannot be opened.
    pub fn open(directory: &Path, profile: Profile) -> Result<Self, StorageError> {
        // RocksDB creates files in a directory even if it then fails to open it.
        if !Self::exists(directory) {
            return Err(StorageError::io(format!("open {}", directory.display()), "there is no database"));
        }
        wal_audit::audit_manifest(directory)?;
        for torn in wal_audit::audit(directory)? {
            // What the ledger loses is replayed from the log.
            if profile == Profile::Log && !torn.is_interrupted_write()? {
                let marker = directory.join(REPAIR_MARKER);
                File::create(&marker).map_err(|error| StorageError::io(format!("create {}", marker.display()), error))?;
                sync_directory(directory)?;
            }
            torn.truncate()?;
            tracing::warn!(file = %torn.file.display(), offset = torn.offset, bytes = torn.bytes, "truncated torn log file");
        }
        Self::start(directory, profile, &database_options()?, "open")
    }

    fn start(directory: &Path, profile: Profile, options: &Options, action: &str) -> Result<Self, StorageError> {
        let cache = Cache::new_lru_cache(cache_bytes(profile));
        let families = profile.spaces().iter().map(|space| ColumnFamilyDescriptor::new(space.name(), family_options(&cache)));
        let database = DB::open_cf_descriptors(options, directory, families)
            .map_err(|error| failure(&format!("{action} {}", directory.display()), error))?;
        // Makes the directory entry, new files and the removal of old log files durable before anything depends on them.
        sync_directory(directory)?;
        sync_parent(directory)?;
        Ok(RocksEngine {
            database,
            directory: directory.to_owned(),
            failure_latch: FailureLatch::default(),
            _counted: OPEN.add(),
        })
    }

    /// Whether `directory` contains a database.
    pub fn exists(directory: &Path) -> bool {
        // RocksDB's pointer to the manifest. It is created last, and every database has it.
        directory.join("CURRENT").exists()
    }

    fn family(&self, space: Space) -> Result<&ColumnFamily, StorageError> {
        self.database
            .cf_handle(space.name())
            .ok_or_else(|| StorageError::io(format!("find the key space {}", space.name()), "the database was opened without it"))
    }
}

impl Engine for RocksEngine {
    fn needs_repair(&self) -> bool {
        self.directory.join(REPAIR_MARKER).try_exists().unwrap_or(true)
    }

    fn confirm_repair(&self) -> Result<(), StorageError> {
        let marker = self.directory.join(REPAIR_MARKER);
        // If a crash undoes the removal, the repair is only checked again.
        fs::remove_file(&marker).map_err(|error| StorageError::io(format!("remove {}", marker.display()), error))
    }

    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.failure_latch.check()?;
        let value = self.database.get_pinned_cf(self.family(space)?, key);
        let value = value.map_err(|error| failure(&format!("read from {}", space.name()), error))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn scan(&self, space: Space, range: KeyRange<'_>, direction: Direction, visit: &mut Visitor<'_>) -> Result<(), StorageError> {
        self.failure_latch.check()?;
        if range.is_empty() {
            return Ok(());
        }
        let mut bounds = ReadOptions::default();
        bounds.set_iterate_lower_bound(range.from);
        if let Some(to) = range.to {
            bounds.set_iterate_upper_bound(to);
        }
        let mut pairs = self.database.raw_iterator_cf_opt(self.family(space)?, bounds);
        match direction {
            Direction::Forward => pairs.seek_to_first(),
            Direction::Backward => pairs.seek_to_last(),
        }
        while let Some((key, value)) = pairs.item() {
            if visit(key, value)?.is_break() {
                return Ok(());
            }
            match direction {
                Direction::Forward => pairs.next(),
                Direction::Backward => pairs.prev(),
            }
        }
        // The iterator ends in the same way at the end of the range and at an unreadable block.
        pairs.status().map_err(|error| failure(&format!("scan {}", space.name()), error))
    }

    fn write(&self, batch: &Batch) -> Result<(), StorageError> {
        // Growing would copy the values several times.
        let bytes = |operation: &Operation| match operation {
            Operation::Put { key, value, .. } => OPERATION_BYTES + key.len() + value.len(),
            Operation::Delete { .. } | Operation::DeleteRange { .. } => OPERATION_BYTES,
        };
        let mut rocks_batch = WriteBatch::with_capacity_bytes(batch.operations().iter().map(bytes).sum());
        for operation in batch.operations() {
            match operation {
                Operation::Put { space, key, value } => rocks_batch.put_cf(self.family(*space)?, key, value),
                Operation::Delete { space, key } => rocks_batch.delete_cf(self.family(*space)?, key),
                Operation::DeleteRange { space, from, to } => {
                    rocks_batch.delete_range_cf(self.family(*space)?, from, to);
                }
            }
        }
        self.failure_latch.guard(|| {
            let written = self.database.write_opt(rocks_batch, &WriteOptions::default());
            written.map_err(|error| failure("write a batch", error))
        })
    }

    fn sync(&self) -> Result<(), StorageError> {
        self.failure_latch.guard(|| self.database.flush_wal(true).map_err(|error| failure("sync the write-ahead log", error)))
    }

    /// RocksDB compacts by itself only when enough was written, so an idle database would keep the space.
    fn compact(&self, space: Space, range: KeyRange<'_>) -> Result<(), StorageError> {
        self.failure_latch.check()?;
        self.database.compact_range_cf(self.family(space)?, Some(range.from).filter(|from| !from.is_empty()), range.to);
        Ok(())
    }
}

impl fmt::Debug for RocksEngine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("RocksEngine").field(&self.database.path()).finish()
    }
}

/// The size of the block cache.
const fn cache_bytes(profile: Profile) -> usize {
    match profile {
        Profile::Log => 8 * MIB,
        Profile::Ledger => 32 * MIB,
    }
}

fn database_options() -> Result<Options, StorageError> {
    let mut options = Options::default();
    options.set_paranoid_checks(true);
    // A write only fills the buffer of the write-ahead log. `sync` passes it to the kernel and syncs it once.
    options.set_manual_wal_flush(true);
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_recycle_log_file_num(0);
    options.set_max_total_wal_size(64 * MIB as u64);
    // Each database has one writer, apart from checkpoints. Then an insert starts at the position of the previous one.
    options.set_allow_concurrent_memtable_write(false);
    options.set_max_open_files(128);
    options.set_max_background_jobs(2);
    options.set_bytes_per_sync(MIB as u64);
    options.set_log_level(LogLevel::Warn);
    options.set_max_log_file_size(MIB);
    options.set_keep_log_file_num(2);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.get_options_from_string(WHOLE_MANIFESTS).map_err(|error| failure("set the options of the database", error))
}

fn family_options(cache: &Cache) -> Options {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    // Include index and filter blocks in the cache, so that it limits the memory for reads.
    blocks.set_cache_index_and_filter_blocks(true);
    let mut options = Options::default();
    options.set_block_based_table_factory(&blocks);
    options.set_write_buffer_size(MEMTABLE_BYTES);
    // The allocator reuses small blocks. It would return large ones to the kernel, which must clear them again.
    options.set_arena_block_size(32 * 1024);
    // Writes stop while all memtables wait for their flush, as during a large checkpoint. They take memory only then.
    options.set_max_write_buffer_number(8);
    options.set_compression_type(DBCompressionType::Lz4);
    options
}

fn failure(action: &str, error: rocksdb::Error) -> StorageError {
    match error.kind() {
        ErrorKind::Corruption => StorageError::damaged("the database", Location::Unknown, format!("failed to {action}: {error}")),
        _ => StorageError::io(action, error),
    }
}

fn sync_parent(path: &Path) -> Result<(), StorageError> {
    match path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        Some(parent) => sync_directory(parent),
        None => Ok(()),
    }
}

fn sync_directory(directory: &Path) -> Result<(), StorageError> {
    let synced = File::open(directory).and_then(|directory| directory.sync_all());
    synced.map_err(|error| StorageError::io(format!("sync the directory {}", directory.display()), error))
}
