//! The copy that a move is filling, or a mirror that has lost its directory. If it has a journal, it is changed like a complete one.

use std::{io, sync::Arc};

use bursar_domain::archive::{CopyId, Size};
use bursar_net::Folder;
use bursar_protocol::ArchiveRefusal;

use super::{ArchiveStore, CopyLock, LockedCopy, Shared, StoreError, inventories::Inventories, lock, measure};
use crate::{
    layout::{self, INCOMING, OBJECT, SHARD, if_found, incoming_name, object_names},
    record_file::RecordFile,
    state::Format,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filling {
    Incoming,
    Complete,
}

/// The objects that an incoming copy has. A large one has too many files to open each.
pub(super) fn size_of(folder: &dyn Folder) -> io::Result<Size> {
    if !folder.names(SHARD)?.is_empty() {
        return Ok(RecordFile::own(folder, Some(Format::Restic)).read()?.unwrap_or_default().state.size());
    }
    Ok(Size { bytes: measure(folder, OBJECT)?, objects: object_names(folder, OBJECT)?.len() as u64 })
}

impl ArchiveStore {
    /// The store of an incoming copy. It has the same locks, but its own accounts, which nothing reports. It is kept, so that the
    /// next attempt of a move need not read the journal again.
    pub(crate) fn incoming(&self, copy: CopyId) -> Self {
        lock(&self.0.incoming).entry(copy).or_insert_with(|| self.new_incoming()).clone()
    }

    pub(crate) fn is_incoming(&self) -> bool {
        self.0.suffix == INCOMING
    }

    pub(crate) fn forget_incoming(&self, copy: CopyId) {
        let _freed_without_the_mutex = lock(&self.0.incoming).remove(&copy);
    }

    fn new_incoming(&self) -> Self {
        let Shared { blocking, entropy, open, open_duplicates, batching, jobs, locks, .. } = &*self.0;
        Self(Arc::new(Shared {
            entropy: Arc::clone(entropy),
            suffix: INCOMING,
            batching: *batching,
            jobs: Arc::clone(jobs),
            locks: Arc::clone(locks),
            ..Shared::new(Arc::clone(blocking), Arc::clone(open), open_duplicates.clone())
        }))
    }

    /// Turns the copy in the store for [`incoming`](Self::incoming) ones into a complete copy.
    pub(crate) async fn complete_incoming(&self, copy: CopyId, incoming: Self) -> Result<(), ArchiveRefusal> {
        incoming.in_copy(copy, |copy| Ok(copy.update_own_file()?)).await?;
        self.locked(copy, move |lock| {
            lock.rename_incoming()?;
            let (account, state) = incoming.account(|accounts| accounts.take(copy));
            let Some(mut account) = account else { return Ok(()) };
            let duplicate = &mut account.writer.tails[1];
            let is_renamed = Inventories::of(&lock.store, copy, None).rename_duplicate_from(&incoming_name(copy)).is_ok();
            *duplicate = duplicate.filter(|_| is_renamed).map(|tail| tail.renamed());
            let _evicted_states = lock.store.account(|accounts| {
                accounts.complete(copy, account);
                state.map(|state| accounts.states.put(copy, state))
            });
            Ok(())
        })
        .await
    }
}

impl CopyLock {
    /// Durably creates the directory of the incoming copy, unless that or the complete one exists.
    pub(crate) fn begin_incoming(&self) -> Result<Filling, StoreError> {
        let root = self.store.root()?;
        if if_found(root.open(&self.id.to_string()))?.is_some() {
            // A killed process may have left the rename unsynced.
            root.sync()?;
            return Ok(Filling::Complete);
        }
        layout::create_durably(&*root, &incoming_name(self.id))?;
        bursar_net::point!("archive.copy.started");
        Ok(Filling::Incoming)
    }

    pub(crate) fn rename_incoming(&self) -> Result<(), StoreError> {
        let root = self.store.root()?;
        let incoming = incoming_name(self.id);
        let complete = self.id.to_string();
        self.store.forget_incoming(self.id);
        bursar_net::point!("archive.copy.complete");
        root.rename_new(&incoming, &complete)?;
        bursar_net::point!("archive.copy.renamed");
        Ok(layout::sync_rename(&*root, &incoming, &complete)?)
    }

    /// `None` if there is no incoming copy.
    pub(crate) fn incoming_has_journal(&self) -> Result<Option<bool>, StoreError> {
        let Some(folder) = if_found(self.store.root()?.open(&incoming_name(self.id)))? else { return Ok(None) };
        Ok(Some(RecordFile::journal_format(&*folder)?.is_some()))
    }
}

impl LockedCopy<'_> {
    /// Fails unless the journal in the directory has all changes.
    fn update_own_file(&mut self) -> io::Result<()> {
        if self.writer.tails[0].is_none() {
            self.audit()?;
        }
        self.writer.tails[0].map(drop).ok_or_else(|| io::Error::other("cannot write the journal of the new copy"))
    }
}
