//! Records that another copy was merged into a repository while it was locked.
//!
//! A prune that holds one of these locks may not know all snapshots, so it must delete nothing. It can outlast a restart or a move
//! of the home. The record is therefore an object, [`Stored::MERGE_MARKER`]. restic replaces its lock every few minutes, so the
//! marker stays until a client locks the unlocked repository.

use bursar_domain::{
    archive::{CopyId, Generation},
    store_point::Quota,
};
use bursar_protocol::{ArchiveRefusal, ObjectInfo};

use super::{ArchiveStore, Author, Limits, LockedCopy, StoreError};
use crate::{
    object::{Checksum, ObjectWriter},
    state::Stored,
};

impl ArchiveStore {
    /// Stops the deletions of the clients that hold locks now.
    pub(crate) async fn note_merge(&self, copy: CopyId, fence: Generation) -> Result<(), ArchiveRefusal> {
        self.note_usage(copy);
        self.in_copy(copy, move |copy| if copy.catalogue().has_locks() { copy.put_merge_marker(fence) } else { Ok(()) }).await
    }

    /// Marks the time in which a home takes objects back from its mirror. A new lock then gets the marker, too.
    pub(crate) fn set_merging(&self, copy: CopyId, is_merging: bool) {
        self.account(|accounts| accounts.change(copy, |account| account.is_merging = is_merging));
    }
}

impl LockedCopy<'_> {
    /// Whether a client that holds a lock may not know all snapshots.
    pub(crate) fn has_run_from_before_merge(&self) -> bool {
        self.has_merge_marker() && self.catalogue().has_locks()
    }

    /// Call it before the lock of a client is stored.
    pub(crate) fn update_merge_marker(&mut self, fence: Generation) -> Result<(), StoreError> {
        if self.is_merging() {
            self.put_merge_marker(fence)?;
        } else if self.has_merge_marker() && !self.catalogue().has_locks() {
            self.check_seal(fence)?;
            self.remove(vec![Stored::MERGE_MARKER.name()])?;
        }
        Ok(())
    }

    /// It replaces an existing one, which can be damaged, or unsynced after a kill.
    pub(crate) fn put_merge_marker(&mut self, fence: Generation) -> Result<(), StoreError> {
        let marker = ObjectInfo::of(Stored::MERGE_MARKER.name(), &[]);
        let reservation = self.reserve(0, Limits::of_transfer(Quota::Unlimited, 0))?;
        let temporary = self.temporary()?;
        ObjectWriter::open(&*self.folder, &temporary.name, Checksum::new(marker.clone()))?.file.sync()?;
        self.install(temporary, reservation, Author::Device { fence }, marker)
    }

    fn has_merge_marker(&self) -> bool {
        self.state.get(&Stored::MERGE_MARKER.name()).is_some()
    }

    pub(crate) fn is_merging(&self) -> bool {
        self.store.account(|accounts| accounts.get(self.id).is_some_and(|account| account.is_merging))
    }
}
