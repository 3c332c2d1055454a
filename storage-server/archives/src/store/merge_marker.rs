//! Records that another copy was merged into a repository while it was locked.
//!
//! A prune that holds one of these locks may not know all snapshots, so it must delete nothing. It can outlast a restart or a move
//! of the home. The record is therefore an object, [`Stored::MERGE_MARKER`]. restic replaces its lock every few minutes, so the
//! marker stays until a client locks the unlocked repository.
//!
//! Functions with a `folder` block, and need the lock of the copy.

use bursar_domain::{
    archive::{CopyId, Generation},
    store_point::Quota,
};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectInfo};

use super::{ArchiveStore, Author, Limits, StoreError};
use crate::{
    object::{Checksum, ObjectWriter},
    repository::Stored,
};

impl ArchiveStore {
    /// Stops the deletions of the clients that hold locks now.
    pub(crate) async fn note_merge(&self, copy: CopyId, fence: Generation) -> Result<(), ArchiveRefusal> {
        self.note_usage(copy);
        self.in_copy(copy, move |store, folder| {
            if store.with_catalogue(copy, &*folder, |catalogue, _| catalogue.has_locks())? {
                store.put_merge_marker(copy, &*folder, fence)?;
            }
            Ok(())
        })
        .await
    }

    /// Marks the time in which a home takes objects back from its mirror. A new lock then gets the marker, too.
    pub(crate) fn set_merging(&self, copy: CopyId, is_merging: bool) {
        self.account(|accounts| accounts.change(copy, |account| account.session.is_merging = is_merging));
    }

    /// Call it before the lock of a client is stored.
    pub(crate) fn update_merge_marker(&self, copy: CopyId, folder: &dyn Folder, fence: Generation) -> Result<(), StoreError> {
        let (is_merging, is_obsolete) = self.with_catalogue(copy, folder, |catalogue, session| {
            (session.is_merging, catalogue.has_merge_marker && !catalogue.has_locks())
        })?;
        if is_merging {
            self.put_merge_marker(copy, folder, fence)?;
        } else if is_obsolete {
            self.check_seal(copy, fence)?;
            self.remove_objects(copy, folder, &[Stored::MERGE_MARKER.name()])?;
        }
        Ok(())
    }

    /// It replaces an existing one, which can be damaged, or unsynced after a kill.
    pub(crate) fn put_merge_marker(&self, copy: CopyId, folder: &dyn Folder, fence: Generation) -> Result<(), StoreError> {
        let marker = ObjectInfo::of(Stored::MERGE_MARKER.name(), &[]);
        let reservation = self.reserve(0, Limits::of_transfer(Quota::Unlimited, 0), folder)?;
        let temporary = self.temporary(copy, folder)?;
        ObjectWriter::open(folder, &temporary.name, Checksum::new(marker.clone()))?.file.sync()?;
        self.install(folder, temporary, reservation, Author::Device { fence }, &marker)
    }
}
