//! The lock of a copy, and what only its holder may do.
//!
//! A job owns the lock, not the future that waits for the job. So a later job never overlaps with that of a dropped future. All
//! methods of [`CopyLock`] and [`LockedCopy`] block, except [`CopyLock::run`].
//!
//! The lock orders the records and the names of files. Objects are written and synced before it, and are opened, read and freed after it.
//! Under it, headers are read and repaired, the empty merge marker is written, and removed files are freed if a checkpoint needs their room.

use std::{
    collections::BTreeMap,
    io, mem,
    rc::Rc,
    sync::{Arc, Mutex, Weak},
};

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectName};
use tokio::{
    sync::{Mutex as AsyncMutex, OwnedMutexGuard},
    time::timeout,
};

use super::{
    Account, ArchiveStore, JOB_TIMEOUT, StoreError,
    collector::Temporary,
    inventories::{Inventories, Writer},
    lock, stalled,
};
use crate::{
    layout::{self, if_found},
    object::stored_bytes,
    repository::Session,
    state::{Catalogue, State},
};

/// A lock for each copy, which exists while it is in use.
#[derive(Default)]
pub(super) struct CopyLocks(Mutex<BTreeMap<CopyId, Weak<AsyncMutex<()>>>>);

impl CopyLocks {
    pub(super) fn of(&self, copy: CopyId) -> Arc<AsyncMutex<()>> {
        let mut locks = lock(&self.0);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let found = locks.get(&copy).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(copy, Arc::downgrade(&found));
        found
    }
}

/// The lock of a copy, which can also be incomplete or absent.
pub(crate) struct CopyLock {
    pub(crate) store: ArchiveStore,
    pub(crate) id: CopyId,
    _guard: OwnedMutexGuard<()>,
}

/// A complete copy with its lock. It borrows the state from the store, so that a long job delays no other copy.
pub(crate) struct LockedCopy<'l> {
    pub(crate) store: &'l ArchiveStore,
    pub(crate) id: CopyId,
    pub(crate) folder: Rc<dyn Folder>,
    /// The directory of the store point, whose identity was checked for this job.
    pub(super) root: Box<dyn Folder>,
    pub(crate) session: Session,
    pub(super) state: State,
    pub(super) writer: Writer,
    /// After a change has failed halfway, the state can differ from the disks. The next job then begins with an audit.
    pub(super) is_state_current: bool,
    /// The files of removed objects. Freeing their blocks takes long.
    pub(super) garbage: Vec<Temporary>,
}

impl ArchiveStore {
    /// Runs a job with the lock of a copy.
    pub(crate) async fn locked<T: Send + 'static>(
        &self,
        copy: CopyId,
        work: impl FnOnce(&mut CopyLock) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let mut lock = self.lock_copy(copy).await?;
        self.run(move |_| work(&mut lock)).await
    }

    pub(crate) async fn lock_copy(&self, copy: CopyId) -> Result<CopyLock, ArchiveRefusal> {
        let guard = timeout(JOB_TIMEOUT, self.0.locks.of(copy).lock_owned()).await.map_err(|_| stalled())?;
        Ok(CopyLock { store: self.clone(), id: copy, _guard: guard })
    }

    /// Runs a job with the lock and the state of a complete copy.
    pub(crate) async fn in_copy<T: Send + 'static>(
        &self,
        copy: CopyId,
        work: impl FnOnce(&mut LockedCopy<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        self.in_copy_then(copy, work, |_, value| value).await
    }

    /// Like [`in_copy`](Self::in_copy). The job then releases the lock, and passes the directory and the result to `unlocked`.
    pub(crate) async fn in_copy_then<T, U: Send + 'static>(
        &self,
        copy: CopyId,
        work: impl FnOnce(&mut LockedCopy<'_>) -> Result<T, StoreError> + Send + 'static,
        unlocked: impl FnOnce(&dyn Folder, T) -> U + Send + 'static,
    ) -> Result<U, ArchiveRefusal> {
        self.lock_copy(copy).await?.run(work, unlocked).await
    }

    /// The directory of a complete copy, for reads without its lock.
    pub(crate) async fn folder_of(&self, copy: CopyId) -> Result<Box<dyn Folder>, ArchiveRefusal> {
        self.locked(copy, |lock| lock.load().and_then(|()| lock.folder())).await
    }
}

impl CopyLock {
    /// The second half of [`ArchiveStore::in_copy_then`]. It does not block.
    pub(crate) async fn run<T, U: Send + 'static>(
        mut self,
        work: impl FnOnce(&mut LockedCopy<'_>) -> Result<T, StoreError> + Send + 'static,
        unlocked: impl FnOnce(&dyn Folder, T) -> U + Send + 'static,
    ) -> Result<U, ArchiveRefusal> {
        let store = self.store.clone();
        let job = move |_: &ArchiveStore| {
            let mut copy = self.open()?;
            let result = work(&mut copy);
            let folder = Rc::clone(&copy.folder);
            let garbage = mem::take(&mut copy.garbage);
            drop(copy);
            drop(self);
            Temporary::remove_all(garbage, &*folder);
            Ok(unlocked(&*folder, result?))
        };
        store.run(job).await
    }

    pub(crate) fn is_complete(&self) -> Result<bool, StoreError> {
        Ok(self.try_folder()?.is_some())
    }

    /// The directory of the complete copy, if there is one.
    pub(crate) fn try_folder(&self) -> Result<Option<Box<dyn Folder>>, StoreError> {
        Ok(if_found(self.store.root()?.open(&self.store.name_of(self.id)))?)
    }

    pub(crate) fn folder(&self) -> Result<Box<dyn Folder>, StoreError> {
        self.folder_in(&*self.store.root()?)
    }

    fn folder_in(&self, root: &dyn Folder) -> Result<Box<dyn Folder>, StoreError> {
        if_found(root.open(&self.store.name_of(self.id)))?.ok_or_else(|| {
            self.note_missing();
            Code::ArchiveNotHere.because(format!("the store point has no copy {}", self.id)).into()
        })
    }

    pub(super) fn note_missing(&self) {
        let has_duplicate = Inventories::of(&self.store, self.id, None).has_duplicate();
        if self.store.account(|accounts| accounts.lose(self.id, has_duplicate)) && !has_duplicate {
            // No repair can tell what it lacks, so the source of a mirror must send everything.
            self.store.note_unchecked(self.id);
        }
    }

    /// Durably creates the directory, unless it exists.
    pub(super) fn create(&mut self) -> Result<(), StoreError> {
        layout::create_durably(&*self.store.root()?, &self.id.to_string())?;
        self.load()
    }

    /// Brings the account up to date. Unlike [`open`](Self::open), it does not read a state again that was evicted.
    pub(crate) fn load(&mut self) -> Result<(), StoreError> {
        if !self.store.account(|accounts| accounts.get(self.id).is_some_and(|account| account.is_audited)) {
            self.open()?;
        }
        Ok(())
    }

    pub(crate) fn open(&mut self) -> Result<LockedCopy<'_>, StoreError> {
        let root = self.store.root()?;
        let folder = self.folder_in(&*root)?;
        let mut copy = LockedCopy {
            store: &self.store,
            id: self.id,
            folder: folder.into(),
            root,
            session: Session::default(),
            state: State::default(),
            writer: Writer::default(),
            is_state_current: false,
            garbage: Vec::new(),
        };
        if !copy.borrow_from_store() {
            // A read-only disk can still be restored from.
            let _ = copy.remove_temporary_files();
        }
        if !copy.is_state_current {
            // It is read again, and need not be in memory twice.
            copy.state = State::default();
            copy.audit()?;
        }
        Ok(copy)
    }
}

impl LockedCopy<'_> {
    /// Returns `false` if the store has not seen the copy yet.
    fn borrow_from_store(&mut self) -> bool {
        let store = self.store;
        store.account(|accounts| {
            let state = accounts.states.take(self.id);
            let Some(account) = accounts.get_mut(self.id) else { return false };
            self.session = mem::take(&mut account.session);
            self.writer = mem::take(&mut account.writer);
            self.is_state_current = account.is_audited && state.is_some();
            self.state = state.unwrap_or_default();
            true
        })
    }

    pub(crate) const fn state(&self) -> &State {
        &self.state
    }

    pub(crate) const fn catalogue(&self) -> &Catalogue {
        self.state.catalogue()
    }

    /// See [`Batching::listed_objects`](super::Batching::listed_objects).
    pub(super) fn is_large(&self) -> bool {
        self.state.len() > self.store.batching().listed_objects
    }

    pub(crate) fn with_session<T>(&mut self, work: impl FnOnce(&mut Session, &Catalogue) -> T) -> T {
        work(&mut self.session, self.state.catalogue())
    }

    /// The bytes of an object that its file has, intact or not. `None` if it has no file.
    pub(crate) fn stored_bytes(&self, name: &ObjectName) -> io::Result<Option<u64>> {
        stored_bytes(&*self.folder, name)
    }

    pub(super) fn change_account(&self, change: impl FnOnce(&mut Account)) {
        self.store.account(|accounts| accounts.change(self.id, change));
    }
}

impl Drop for LockedCopy<'_> {
    fn drop(&mut self) {
        let store = self.store;
        // Freeing them takes a while, so it must not block the accounts.
        let _evicted_states = store.account(|accounts| {
            let account = accounts.get_mut(self.id)?;
            account.session = mem::take(&mut self.session);
            account.writer = mem::take(&mut self.writer);
            account.has_journal = self.state.has_journal() && self.is_state_current;
            account.is_audited &= self.is_state_current;
            self.is_state_current.then(|| accounts.states.put(self.id, mem::take(&mut self.state)))
        });
    }
}
