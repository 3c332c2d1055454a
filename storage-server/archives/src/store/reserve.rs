//! Keeps room on a store point for the locks of restores, and for the indexes of prunes.
//!
//! Backups leave a reserve free. Another program can take that, so a ballast file holds a last part of it.

use bursar_domain::store_point::Quota;
use bursar_net::{Folder, Space};
use bursar_protocol::ArchiveRefusalCode as Code;
use tracing::{debug, warn};

use super::{ArchiveStore, Limits, StoreError};
use crate::layout::{if_found, is_full};

const BALLAST: &str = "ballast";
const BALLAST_BYTES_MAX: u64 = 512 << 10;
/// Backups leave so much free even if the destination has no critical threshold.
const RESERVE_BYTES_MIN: u64 = 256 << 20;
/// On a small file system, the ballast and the least reserve take only this fraction.
const SMALL_FRACTION: u64 = 32;

/// How much of the reserve a write may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// Moves, mirrors and clients with tickets leave the critical threshold of the destination.
    Transfer,
    Backup,
    /// A pack that follows a deletion, as those of a prune do.
    Repack,
    Index,
    Lock,
}

fn ballast_bytes(space: Space) -> u64 {
    BALLAST_BYTES_MAX.min(space.total / SMALL_FRACTION)
}

impl Limits {
    /// The bytes of the quota that must stay free. Locks do not count for it.
    pub(super) fn reserve_of_quota(self) -> u64 {
        let Quota::Bytes(quota) = self.quota else { return 0 };
        let for_backups = RESERVE_BYTES_MIN.min(quota / SMALL_FRACTION);
        match self.priority {
            Priority::Backup => for_backups,
            Priority::Repack => for_backups / 2,
            Priority::Transfer | Priority::Index | Priority::Lock => 0,
        }
    }

    /// The bytes of the file system that must stay free.
    pub(super) fn reserve(self, space: Space) -> u64 {
        let critical = (space.total / 100).saturating_mul(self.reserve_percent.into());
        let for_backups = critical.max(RESERVE_BYTES_MIN.min(space.total / SMALL_FRACTION));
        match self.priority {
            Priority::Transfer => critical,
            Priority::Backup => for_backups,
            Priority::Repack => for_backups / 2,
            Priority::Index => ballast_bytes(space) / 4,
            Priority::Lock => 0,
        }
    }
}

impl ArchiveStore {
    /// Begins a write. A lock or an index that finds the disk full gets the room of the ballast. It blocks.
    pub(super) fn with_ballast<T>(&self, priority: Priority, begin: impl Fn() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let begun = begin();
        let is_disk_full = match &begun {
            Ok(_) => false,
            Err(StoreError::Disk(error)) => is_full(error),
            Err(StoreError::Refused(refusal)) => refusal.code == Code::FreeSpaceLimit,
        };
        if is_disk_full && matches!(priority, Priority::Index | Priority::Lock) {
            self.account(|accounts| accounts.has_ballast = false);
            if if_found(self.root()?.remove(BALLAST))?.is_some() {
                warn!("a store point is full, releasing its ballast for restores and prunes");
                return begin();
            }
        } else if begun.is_ok() && priority == Priority::Lock && !self.account(|accounts| accounts.has_ballast) {
            match create_ballast(&*self.root()?) {
                Ok(exists) => self.account(|accounts| accounts.has_ballast = exists),
                Err(error) => debug!(%error, "cannot create the ballast of a store point"),
            }
        }
        begun
    }
}

/// Returns `false` if the disk has too little room for it.
fn create_ballast(root: &dyn Folder) -> std::io::Result<bool> {
    let space = root.space()?;
    let bytes = ballast_bytes(space);
    if if_found(root.open_file(BALLAST).and_then(|file| file.size()))?.is_some_and(|size| size >= bytes) {
        return Ok(true);
    }
    if space.free < 4 * bytes {
        return Ok(false);
    }
    // A file system can compress zeros.
    let mut contents = vec![0; bytes as usize];
    blake3::Hasher::new().finalize_xof().fill(&mut contents);
    if_found(root.remove(BALLAST))?;
    root.append_file(BALLAST)?.append(&contents)?;
    Ok(true)
}
