//! The copies of archives on one store point.
//!
//! Each change to a copy is a blocking job that holds the copy's lock. The job owns the lock, not the future that waits for it,
//! so a later job never overlaps with that of a dropped future.

mod accounts;
mod audit;
mod indexes;
mod integrity;
mod inventories;
mod local_repair;
mod merge_marker;
mod mirroring;
mod repair;
mod repositories;
mod reserve;
mod scrub;
mod seal;
mod streamed;
mod survey;
mod unchecked;
mod upload;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use bursar_domain::{
    archive::{CopyId, Report, Size},
    archive_move::{Failure, Progress, Route},
    store_point::Quota,
};
use bursar_net::{Blocking, Folder};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, Listing, ObjectInfo, ObjectName, PAGE_OBJECTS_MAX};
use tokio::{
    sync::{Mutex as AsyncMutex, Notify, Semaphore, watch},
    time::timeout,
};
use tracing::warn;

use crate::{
    copy::{Manifest, OnDamage},
    inventory::Entry,
    layout::{self, DELETED, INCOMING, OBJECT, PART, UPLOAD, file_name, if_found, incoming_name, is_full, object_names},
    object,
    pacer::MOVE_CHUNK_BYTES,
};
use accounts::{Account, Accounts};
pub(crate) use accounts::{Limits, Reservation};
use audit::is_stray;
use indexes::{Index, Key};
use inventories::Inventories;
pub use mirroring::ChangedCopies;
pub(crate) use mirroring::{Arrival, CopyState, Removals};
pub(crate) use reserve::Priority;
pub use scrub::Scrubber;
pub(crate) use streamed::StreamedUpload;
pub(crate) use upload::Author;

/// The maximum number of concurrent jobs on a store point. Those on a hanging disk count until it returns.
const JOBS_MAX: usize = 16;
/// How long a caller waits for a job, including the wait for a permit. The job continues afterwards.
const JOB_TIMEOUT: Duration = Duration::from_secs(120);

/// Why an operation of the store failed.
pub(crate) enum StoreError {
    Refused(ArchiveRefusal),
    Disk(io::Error),
}

impl From<ArchiveRefusal> for StoreError {
    fn from(refusal: ArchiveRefusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<io::Error> for StoreError {
    fn from(error: io::Error) -> Self {
        Self::Disk(error)
    }
}

impl From<StoreError> for ArchiveRefusal {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Refused(refusal) => refusal,
            StoreError::Disk(error) if is_full(&error) => Code::FreeSpaceLimit.because("the disk is full"),
            StoreError::Disk(error) => Code::DiskError.because(format!("cannot access the store point: {error}")),
        }
    }
}

/// How much one job of a store takes on at most. Other requests get the disk and the lock of the copy in between.
#[doc(hidden)]
#[derive(Clone, Copy)]
pub struct Batching {
    pub bytes: usize,
    pub objects: usize,
}

impl Default for Batching {
    fn default() -> Self {
        Self { bytes: MOVE_CHUNK_BYTES, objects: PAGE_OBJECTS_MAX }
    }
}

/// The copies of archives on one store point. Clones share their state. A store point must have only one store in a process.
#[derive(Clone)]
pub struct ArchiveStore(Arc<Shared>);

pub(crate) type OpenFolder = Box<dyn Fn() -> io::Result<Box<dyn Folder>> + Send + Sync>;

struct Shared {
    blocking: Arc<dyn Blocking>,
    open: OpenFolder,
    open_duplicates: Option<OpenFolder>,
    batching: Batching,
    jobs: Arc<Semaphore>,
    locks: CopyLocks,
    accounts: Mutex<Accounts>,
    has_changes: watch::Sender<bool>,
    usage_changed: Notify,
    copies_changed: Notify,
    range_served: Notify,
}

impl ArchiveStore {
    /// `open` opens the store point's own directory, and fails unless that has the store point's identity. It may block.
    pub fn new(blocking: Arc<dyn Blocking>, open: impl Fn() -> io::Result<Box<dyn Folder>> + Send + Sync + 'static) -> Self {
        Self::of(blocking, Box::new(open), None)
    }

    /// Like [`new`](Self::new). The store also keeps its inventories in the directory that `open_duplicates` opens, which should be on
    /// another disk. Only then does it notice that the store point has returned in an older state.
    pub fn with_duplicates(
        blocking: Arc<dyn Blocking>,
        open: impl Fn() -> io::Result<Box<dyn Folder>> + Send + Sync + 'static,
        open_duplicates: impl Fn() -> io::Result<Box<dyn Folder>> + Send + Sync + 'static,
    ) -> Self {
        Self::of(blocking, Box::new(open), Some(Box::new(open_duplicates)))
    }

    fn of(blocking: Arc<dyn Blocking>, open: OpenFolder, open_duplicates: Option<OpenFolder>) -> Self {
        Self(Arc::new(Shared {
            blocking,
            open,
            open_duplicates,
            batching: Batching::default(),
            jobs: Arc::new(Semaphore::new(JOBS_MAX)),
            locks: CopyLocks::default(),
            accounts: Mutex::default(),
            has_changes: watch::Sender::new(false),
            usage_changed: Notify::new(),
            copies_changed: Notify::new(),
            range_served: Notify::new(),
        }))
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_batching(self, batching: Batching) -> Self {
        Self(Arc::new(Shared { batching, ..Arc::into_inner(self.0).expect("the store is new") }))
    }

    pub(crate) fn batching(&self) -> Batching {
        self.0.batching
    }

    /// Durably creates an empty copy, unless it exists.
    pub async fn create(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        self.locked(copy, move |store| {
            layout::create_durably(&*store.root()?, &copy.to_string())?;
            store.open_copy(copy).map(drop)
        })
        .await
    }

    /// Durably deletes a copy, complete or not, if it exists.
    pub async fn delete(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        self.locked(copy, move |store| {
            let root = store.root()?;
            // The duplicate goes first, because without its copy it says that the objects are lost. But a copy that outlasted its
            // seal would accept writes, and then be deleted with them.
            if store.seal_may_need_duplicate(copy, &*root) {
                layout::retire(&*root, copy, &copy.to_string())?;
            }
            store
                .remove_duplicate(copy)
                .inspect_err(|error| warn!(%copy, %error, "cannot remove the duplicate of an inventory"))?;
            layout::retire(&*root, copy, &incoming_name(copy))?;
            layout::retire(&*root, copy, &copy.to_string())?;
            store.account(|accounts| accounts.remove(copy));
            layout::remove_deleted(&*root, copy)?;
            Ok(root.sync()?)
        })
        .await
    }

    /// The complete copies that can be read. A copy is audited, and loses its temporary files, when it is first seen.
    pub async fn inventory(&self) -> Result<BTreeMap<CopyId, Size>, ArchiveRefusal> {
        self.scan().await?;
        Ok(self.account(|accounts| accounts.sizes()))
    }

    /// Notices the directories that are gone, also those of copies that no client uses. It reads only the list of directories.
    #[doc(hidden)]
    pub async fn notice_missing(&self) -> Result<(), ArchiveRefusal> {
        let names: BTreeSet<String> = self.run(|store| Ok(store.root()?.names("")?)).await?.into_iter().collect();
        for copy in self.account(|accounts| accounts.sizes()).into_keys().filter(|copy| !names.contains(&copy.to_string())) {
            self.locked(copy, move |store| store.discover(copy)).await?;
        }
        Ok(())
    }

    /// Has each copy compared with its inventory before its next use. A disk that was offline can return in another state.
    pub fn forget_audits(&self) {
        self.account(Accounts::forget_audits);
    }

    /// The bytes that count for the quota: objects, incoming copies, and uploads with their full size.
    pub fn used_bytes(&self) -> u64 {
        self.account(|accounts| accounts.used_bytes())
    }

    /// Whether the last put of a device was refused because of the quota, and `quota` still has no room for its object.
    pub fn is_quota_exhausted(&self, quota: Quota) -> bool {
        let needed = self.account(|accounts| accounts.refused_bytes.map(|bytes| accounts.used_bytes().saturating_add(bytes)));
        matches!((quota, needed), (Quota::Bytes(quota), Some(needed)) if needed > quota)
    }

    /// Returns when [`take_changes`](Self::take_changes) has something. Cancel safe.
    pub async fn changed(&self) {
        // `self` keeps the sender alive.
        let _ = self.0.has_changes.subscribe().wait_for(|has_changes| *has_changes).await;
    }

    /// The latest [`Report::Size`] and [`Report::Integrity`] of each copy for which these have changed since the last call.
    pub fn take_changes(&self) -> Vec<Report> {
        self.account(Accounts::take_changes)
    }

    /// The report of a move's source once the target has verified its copy.
    pub async fn confirm(&self, route: &Route) -> Result<Progress, ArchiveRefusal> {
        self.confirm_with(OnDamage::Fail, route).await
    }

    /// Like [`confirm`](Self::confirm), which reports damage as a failure.
    pub async fn confirm_with(&self, on_damage: OnDamage, route: &Route) -> Result<Progress, ArchiveRefusal> {
        let copy = route.from.copy;
        let manifest = match self.manifest(copy, on_damage).await {
            Err(refusal) if refusal.code == Code::ArchiveNotHere => return Ok(Progress::Failed(Failure::SourceDamaged)),
            listed => listed?,
        };
        if self.account(|accounts| accounts.seal(copy)) != Some(route.to.copy.generation) {
            return Ok(Progress::Failed(Failure::DigestMismatch));
        }
        let Ok(manifest) = manifest else { return Ok(Progress::Failed(Failure::SourceDamaged)) };
        bursar_net::point!("archive.confirm.checked");
        Ok(Progress::Confirmed { digest: manifest.digest() })
    }

    /// The inner error is a damaged object that is not carried.
    pub(crate) async fn manifest(
        &self,
        copy: CopyId,
        on_damage: OnDamage,
    ) -> Result<Result<Manifest, ObjectName>, ArchiveRefusal> {
        let mut listing = self.list(copy).await?;
        let mut has_repaired = false;
        for name in &listing.unreadable {
            // This records the damage, which keeps the other copy of the move from being deleted.
            has_repaired |= self.verify(copy, name).await.is_ok();
        }
        if has_repaired {
            listing = self.list(copy).await?;
        }
        let carries_damage = on_damage == OnDamage::Carry && !listing.unreadable.is_empty();
        Ok(Manifest::of(listing, if carries_damage { self.list_damaged(copy).await? } else { Listing::default() }))
    }

    /// An object is listed as unreadable if its file has vanished, or is that of another object.
    pub(crate) async fn list(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        let listing = self.list_folder(self.in_copy(copy, |_, folder| Ok(folder)).await?).await?;
        let found: Index = listing.objects.iter().map(Key::of).collect();
        let is_complete = listing.unreadable.is_empty() && !self.has_damage(copy);
        if is_complete && self.account(|accounts| accounts.indexes.get(copy) == Some(&found)) {
            return Ok(listing);
        }
        let Listing { mut objects, mut unreadable } = listing;
        let audit = move |store: &Self, folder: Box<dyn Folder>| {
            let inventory = store.audit(copy, &*folder)?;
            objects.retain(|object| !is_stray(&inventory, &object.name));
            unreadable.retain(|name| !is_stray(&inventory, name));
            let differs = |object: &&ObjectInfo| {
                inventory.objects.get(&object.name).is_some_and(|entry| entry.contradicts(Entry::from(*object)))
            };
            // Their device may have replaced them since they were listed.
            let suspects: Vec<_> = objects.iter().filter(differs).map(|object| object.name.clone()).collect();
            if !suspects.is_empty() {
                store.audit_suspects(copy, &*folder, suspects)?;
                objects.retain(|object| !store.is_another_object(copy, object));
            }
            Ok(Listing { objects, unreadable })
        };
        let Listing { objects, unreadable } = self.in_copy(copy, audit).await?;
        let mut unreadable = BTreeSet::from_iter(unreadable);
        self.account(|accounts| {
            let damaged = accounts.get(copy).into_iter().flat_map(|account| account.damaged.keys());
            unreadable.extend(damaged.filter(|name| objects.binary_search_by(|object| object.name.cmp(name)).is_err()).cloned());
        });
        Ok(Listing { objects, unreadable: unreadable.into_iter().collect() })
    }

    /// Objects that are put or deleted meanwhile may or may not be listed.
    pub(crate) async fn list_folder(&self, folder: Box<dyn Folder>) -> Result<Listing, ArchiveRefusal> {
        let (mut names, mut folder) = self.run(|_| Ok((object_names(&*folder, OBJECT)?.into_iter(), folder))).await?;
        let mut listing = Listing::default();
        while names.len() > 0 {
            let page = move |store: &Self| {
                object::list(&*folder, names.by_ref().take(store.batching().objects), &mut listing)?;
                Ok((names, folder, listing))
            };
            (names, folder, listing) = self.run(page).await?;
        }
        Ok(listing)
    }

    /// A quota needs the sizes of all copies.
    pub(crate) async fn prepare_for(&self, quota: Quota) -> Result<(), ArchiveRefusal> {
        if quota != Quota::Unlimited && !self.account(|accounts| accounts.is_scanned) {
            self.scan().await?;
        }
        Ok(())
    }

    /// Visits the directories that are new or gone. One that cannot be read does not stop the others.
    async fn scan(&self) -> Result<(), ArchiveRefusal> {
        let names = self.run(|store| Ok(store.root()?.names("")?)).await?;
        let with_suffix = |suffix| names.iter().filter_map(move |name| CopyId::parse(name.strip_suffix(suffix)?));
        let known: BTreeSet<CopyId> = self.account(|accounts| accounts.sizes()).into_keys().collect();
        let mut copies = &with_suffix("").collect::<BTreeSet<_>>() ^ &known;
        copies.extend(with_suffix(INCOMING).chain(with_suffix(DELETED)));
        for copy in copies {
            match self.locked(copy, move |store| store.discover(copy)).await {
                Err(refusal) if refusal.code == Code::DiskError => {
                    warn!(%copy, error = %refusal, "cannot read a copy, skipping it")
                }
                discovered => discovered?,
            }
        }
        self.account(|accounts| accounts.is_scanned = true);
        Ok(())
    }

    fn discover(&self, copy: CopyId) -> Result<(), StoreError> {
        let root = self.root()?;
        layout::remove_deleted(&*root, copy)?;
        if self.account(|accounts| accounts.incoming(copy)).is_none()
            && let Some(folder) = if_found(root.open(&incoming_name(copy)))?
        {
            let bytes = measure(&*folder, OBJECT)? + measure(&*folder, PART)?;
            self.account(|accounts| accounts.set_incoming(copy, Some(bytes)));
        }
        match if_found(root.open(&copy.to_string()))? {
            Some(folder) => self.load(copy, &*folder)?,
            None if self.account(|accounts| accounts.get(copy).is_some()) => self.lose(copy),
            None => {}
        }
        Ok(())
    }

    /// Needs the lock of the copy.
    pub(crate) fn open_copy(&self, copy: CopyId) -> Result<Box<dyn Folder>, StoreError> {
        let Some(folder) = if_found(self.root()?.open(&copy.to_string()))? else {
            self.lose(copy);
            return Err(Code::ArchiveNotHere.because(format!("the store point has no copy {copy}")).into());
        };
        self.load(copy, &*folder)?;
        Ok(folder)
    }

    fn load(&self, copy: CopyId, folder: &dyn Folder) -> io::Result<()> {
        match self.account(|accounts| accounts.get(copy).map(|account| account.is_audited)) {
            Some(true) => return Ok(()),
            Some(false) => {}
            // A read-only disk can still be restored from.
            None => _ = remove_temporary_files(folder),
        }
        self.audit(copy, folder).map(drop)
    }

    fn lose(&self, copy: CopyId) {
        let has_duplicate = Inventories::of(self, copy, None).has_duplicate();
        self.account(|accounts| accounts.lose(copy, has_duplicate));
    }

    pub(crate) fn root(&self) -> Result<Box<dyn Folder>, ArchiveRefusal> {
        (self.0.open)().map_err(|error| Code::StorePointOffline.because(format!("cannot open the store point: {error}")))
    }

    pub(crate) fn account<T>(&self, work: impl FnOnce(&mut Accounts) -> T) -> T {
        let mut accounts = lock(&self.0.accounts);
        let value = work(&mut accounts);
        let has_changes = accounts.has_changes();
        self.0.has_changes.send_if_modified(|known| std::mem::replace(known, has_changes) != has_changes);
        value
    }

    /// Runs a job with the lock and the directory of a complete copy.
    pub(crate) async fn in_copy<T: Send + 'static>(
        &self,
        copy: CopyId,
        work: impl FnOnce(&Self, Box<dyn Folder>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        self.locked(copy, move |store| work(store, store.open_copy(copy)?)).await
    }

    /// Runs a job with the lock of a copy.
    pub(crate) async fn locked<T: Send + 'static>(
        &self,
        copy: CopyId,
        work: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let guard = timeout(JOB_TIMEOUT, self.0.locks.of(copy).lock_owned()).await.map_err(|_| stalled())?;
        self.run(move |store| {
            let _guard = guard;
            work(store)
        })
        .await
    }

    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let store = self.clone();
        let job = async {
            let permit = Arc::clone(&self.0.jobs).acquire_owned().await.expect("the semaphore is never closed");
            let work = move || {
                let _permit = permit;
                work(&store)
            };
            self.0.blocking.run(work).await
        };
        let done = timeout(JOB_TIMEOUT, job).await.map_err(|_| stalled())?;
        Ok(done.map_err(|lost| Code::ServerBusy.because(lost.to_string()))??)
    }
}

/// A lock for each copy, which exists while it is in use.
#[derive(Default)]
pub(crate) struct CopyLocks(Mutex<BTreeMap<CopyId, Weak<AsyncMutex<()>>>>);

impl CopyLocks {
    pub(crate) fn of(&self, copy: CopyId) -> Arc<AsyncMutex<()>> {
        let mut locks = lock(&self.0);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let found = locks.get(&copy).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(copy, Arc::downgrade(&found));
        found
    }
}

fn stalled() -> ArchiveRefusal {
    Code::ServerBusy.because(format!("the disk did not answer within {} s", JOB_TIMEOUT.as_secs()))
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn measure(folder: &dyn Folder, prefix: &str) -> io::Result<u64> {
    object_names(folder, prefix)?.iter().try_fold(0, |sum: u64, name| {
        Ok(sum.saturating_add(object::stored_bytes(folder, &file_name(prefix, name))?.unwrap_or(0)))
    })
}

/// One of them can be a deleted object, whose rename a killed process has not synced. Its room is free only after that.
fn remove_temporary_files(folder: &dyn Folder) -> io::Result<()> {
    if folder.names(UPLOAD)?.is_empty() {
        return Ok(());
    }
    layout::remove_files(folder, UPLOAD)?;
    folder.sync()
}
