//! Storage errors. Each one is final for the store that returned it.

use std::fmt;

use bursar_domain::StoreId;
use thiserror::Error;

/// The remedy for damage. The other nodes still have the data, and node ids are never reused.
pub const REBUILD_FROM_QUORUM: &str = "rebuild this node from the quorum under a new id";

/// A failure of the disk, or invalid data on it. The caller must stop the node, because a retry could wrongly succeed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum StorageError {
    /// The disk or the engine failed.
    #[error("storage failed to {action}: {detail}; check the disk, then start the node again")]
    Io {
        /// The failed action, which completes "failed to …".
        action: String,
        /// The original error.
        detail: String,
    },

    /// The program panicked while it used the store. This is a bug and does not indicate a problem with the disk.
    #[error("the program panicked while it tried to {action}: {detail}; report this bug, then start the node again")]
    Panicked {
        /// The failed action, which completes "tried to …".
        action: &'static str,
        /// The panic message.
        detail: String,
    },

    /// The data on the disk differs from what was written.
    #[error("{what} is damaged at {at}: {detail}; {remedy}")]
    Damaged {
        what: String,
        at: Location,
        /// Why the data is invalid.
        detail: String,
        remedy: &'static str,
    },

    /// The data was written by a newer release. Nothing was changed.
    #[error(
        "{what} has format {found}, newer than the supported {supported}; start the node with the newer program that wrote it"
    )]
    NewerFormat { what: String, found: u8, supported: u8 },

    /// The store belongs to another data directory.
    #[error(
        "{what} belongs to store {found}, not to store {expected}; restore the original, not a copy, or {REBUILD_FROM_QUORUM}"
    )]
    Foreign {
        what: &'static str,
        /// The store id in the stamp.
        found: StoreId,
        /// The store id of the data directory.
        expected: StoreId,
    },

    /// The store was restored from an older copy, and lacks data that others depend on.
    #[error("{what} is an older copy: {detail}; restore the store that this node last used, or {REBUILD_FROM_QUORUM}")]
    OlderCopy {
        what: &'static str,
        /// The missing data, and how it was detected.
        detail: String,
    },

    /// A store cannot be created because the engine is not empty. Nothing was changed.
    #[error("cannot create {what}: {space} already contains data; choose an empty directory")]
    NotEmpty { what: &'static str, space: &'static str },

    /// An append or purge would leave a gap in the log: the caller's view of the log is wrong.
    #[error(
        "index {found} would leave a gap in the log, which continues at {expected}; restart the node to recover the durable data"
    )]
    GapInLog { expected: u64, found: u64 },

    /// An earlier write or sync failed. The store rejects all operations since then.
    #[error("the store is unavailable after an earlier failure: {cause}")]
    Poisoned {
        /// The first failure, and those of concurrent operations.
        cause: String,
    },
}

impl StorageError {
    /// Damage whose only remedy is to rebuild the node from the quorum.
    pub fn damaged(what: impl Into<String>, at: Location, detail: impl Into<String>) -> Self {
        StorageError::Damaged { what: what.into(), at, detail: detail.into(), remedy: REBUILD_FROM_QUORUM }
    }

    /// A failure of the disk or engine. `action` completes "failed to …".
    pub fn io(action: impl Into<String>, detail: impl fmt::Display) -> Self {
        StorageError::Io { action: action.into(), detail: detail.to_string() }
    }

    /// Whether the data is damaged, unlike a failed disk or a newer format.
    pub fn is_damage(&self) -> bool {
        matches!(self, StorageError::Damaged { .. })
    }
}

/// A position in a file or a key space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Location {
    /// An index of the Raft log.
    Index(u64),
    /// A revision of the journal.
    Revision(u64),
    /// A byte offset in a file.
    Offset(u64),
    /// The name of a single value.
    Key(&'static str),
    /// Not reported by the engine. The error detail may say more.
    Unknown,
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Index(index) => write!(formatter, "index {index}"),
            Location::Revision(revision) => write!(formatter, "revision {revision}"),
            Location::Offset(offset) => write!(formatter, "byte {offset}"),
            Location::Key(name) => write!(formatter, "`{name}`"),
            Location::Unknown => formatter.write_str("an unknown position"),
        }
    }
}
