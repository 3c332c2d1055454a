//! Errors of the store and of transfers.

use std::{path::PathBuf, time::Duration};

use bursar_domain::{Hash, wording::size};
use bursar_net::{FileError, FrameError, JobLost};

/// Why an artifact could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The offset of the part is not the number of stored bytes.
    #[error("the part starts at byte {offset}, but {stored_bytes} bytes of {sha256} are stored. Continue there")]
    WrongOffset { sha256: Hash, offset: u64, stored_bytes: u64 },
    /// Another writer is storing a part.
    #[error("{0} is being written by another client. Try again later")]
    Busy(Hash),
    /// The artifact was deleted, because its contents were wrong.
    #[error("the received file is not the one with the SHA-256 {0}, and was deleted. Transfer the right file")]
    WrongContents(Hash),
    /// The disk would be too full afterwards.
    #[error(
        "{} needs {} for a file, but only {} are free in addition to a reserve of {}. Free some space",
        directory.display(), size(*needed_bytes), size(*free_bytes), size(*reserved_bytes)
    )]
    NoSpace {
        directory: PathBuf,
        /// The size of the part of the artifact that is not stored yet.
        needed_bytes: u64,
        /// The free space without the reserve.
        free_bytes: u64,
        reserved_bytes: u64,
    },
    #[error(transparent)]
    File(#[from] FileError),
    /// The work on the disk panicked, or this process is ending.
    #[error("cannot access the stored files: {0}")]
    Lost(#[from] JobLost),
}

/// Why a transfer ended. The connection cannot be used any more.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    #[error(transparent)]
    Connection(#[from] FrameError),
    #[error("the peer made no progress for {} s", .0.as_secs())]
    Timeout(Duration),
    /// The artifact could not be read or written on this machine.
    #[error(transparent)]
    Store(#[from] StoreError),
}
