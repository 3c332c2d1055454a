//! The copies of archives on one store point.
//!
//! ```text
//! job ──> CopyLock ──> LockedCopy ──┬── commit: records, files and state change together
//!                                   ├── history: deletions and rollbacks in a journal
//!                                   ├── collector: removes objects
//!                                   └── comparison, audit, integrity: compare the files with the state
//! ```
//!
//! All work on a disk is a blocking job. One that uses a copy first gets its [lock](locked). An object whose file is absent or does
//! not match the [state](crate::state) is *damaged*. It stays in the state until it is repaired, stored again or removed.

mod accounts;
mod audit;
mod collector;
mod commit;
mod comparison;
mod history;
mod incoming;
mod integrity;
mod inventories;
mod legacy;
mod listing;
mod local_repair;
mod locked;
mod merge_marker;
mod mirroring;
mod pack_sizes;
mod repair;
mod reserve;
mod restore_points;
mod scrub;
mod seal;
mod states;
mod streamed;
mod survey;
mod unchecked;
mod upload;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::{
    archive::{CopyId, Report, Size},
    store_point::Quota,
};
use bursar_net::{Blocking, Entropy, Folder, SystemEntropy};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, PAGE_OBJECTS_MAX};
use tokio::{
    sync::{Notify, OwnedMutexGuard, Semaphore, watch},
    time::timeout,
};
use tracing::{debug, warn};

use crate::{
    layout::{self, DELETED, INCOMING, PART, file_name, if_found, incoming_name, is_full, object_names},
    object,
    pacer::MOVE_CHUNK_BYTES,
    repository::WriteQueues,
};
use accounts::{Account, Accounts};
pub(crate) use accounts::{Limits, Reservation};
pub(crate) use commit::{Edit, NewFile};
pub(crate) use comparison::SectionReader;
pub(crate) use incoming::Filling;
pub(crate) use legacy::{CopyListing, Removals};
use locked::CopyLocks;
pub(crate) use locked::{CopyLock, LockedCopy};
pub(crate) use mirroring::Arrival;
pub use mirroring::ChangedCopies;
pub(crate) use pack_sizes::PackCheck;
pub(crate) use reserve::Priority;
pub(crate) use scrub::{Scrubber, weight_of};
pub(crate) use streamed::StreamedUpload;
pub(crate) use upload::{AcceptedUpload, Author};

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
    /// A copy with more objects is *large*. One job does not list all its files, and the new ones of a repository with a journal go into shards.
    pub listed_objects: usize,
}

impl Default for Batching {
    fn default() -> Self {
        Self { bytes: MOVE_CHUNK_BYTES, objects: PAGE_OBJECTS_MAX, listed_objects: 10_000 }
    }
}

/// The copies of archives on one store point. Clones share their state. A store point must have only one store in a process.
#[derive(Clone)]
pub struct ArchiveStore(Arc<Shared>);

/// Opens a directory, and may block.
pub type OpenFolder = Box<dyn Fn() -> io::Result<Box<dyn Folder>> + Send + Sync>;

struct Shared {
    blocking: Arc<dyn Blocking>,
    entropy: Arc<dyn Entropy>,
    open: Arc<OpenFolder>,
    open_duplicates: Option<Arc<OpenFolder>>,
    /// Of the directories. See [`ArchiveStore::incoming`].
    suffix: &'static str,
    batching: Batching,
    jobs: Arc<Semaphore>,
    pack_jobs: Arc<Semaphore>,
    locks: Arc<CopyLocks>,
    write_queues: WriteQueues,
    /// Only one transfer from another copy at a time writes into a copy.
    transfers: CopyLocks,
    /// See [`ArchiveStore::incoming`].
    incoming: Mutex<BTreeMap<CopyId, ArchiveStore>>,
    accounts: Mutex<Accounts>,
    has_changes: watch::Sender<bool>,
    usage_changed: Notify,
    copies_changed: Notify,
    range_served: Notify,
}

impl Shared {
    fn new(blocking: Arc<dyn Blocking>, open: Arc<OpenFolder>, open_duplicates: Option<Arc<OpenFolder>>) -> Self {
        Self {
            blocking,
            entropy: Arc::new(SystemEntropy::new()),
            open,
            open_duplicates,
            suffix: "",
            batching: Batching::default(),
            jobs: Arc::new(Semaphore::new(JOBS_MAX)),
            pack_jobs: Arc::new(Semaphore::new(pack_sizes::JOBS)),
            locks: Arc::default(),
            write_queues: WriteQueues::default(),
            transfers: CopyLocks::default(),
            incoming: Mutex::default(),
            accounts: Mutex::default(),
            has_changes: watch::Sender::new(false),
            usage_changed: Notify::new(),
            copies_changed: Notify::new(),
            range_served: Notify::new(),
        }
    }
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
        Self(Arc::new(Shared::new(blocking, Arc::new(open), open_duplicates.map(Arc::new))))
    }

    /// The source of the IDs of runs.
    #[doc(hidden)]
    #[must_use]
    pub fn with_entropy(self, entropy: Arc<dyn Entropy>) -> Self {
        Self(Arc::new(Shared { entropy, ..Arc::into_inner(self.0).expect("the store is new") }))
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_batching(self, batching: Batching) -> Self {
        Self(Arc::new(Shared { batching, ..Arc::into_inner(self.0).expect("the store is new") }))
    }

    pub(crate) fn batching(&self) -> Batching {
        self.0.batching
    }

    pub(crate) fn write_queues(&self) -> &WriteQueues {
        &self.0.write_queues
    }

    /// Durably creates an empty copy, unless it exists.
    pub async fn create(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        self.locked(copy, |lock| lock.create()).await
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
            self.locked(copy, discover).await?;
        }
        Ok(())
    }

    /// Records the deletions for which neither disk had room. After a restart, their objects would count as missing. One copy that
    /// fails does not stop the others.
    #[doc(hidden)]
    pub async fn record_deletions(&self) {
        for copy in self.account(|accounts| accounts.with_unrecorded_deletions()) {
            if let Err(error) = self.in_copy(copy, |copy| Ok(copy.retry_deletions()?)).await {
                debug!(%copy, %error, "cannot record deletions, retrying");
            }
        }
    }

    /// Has each copy compared with its inventory before its next use. A disk that was offline can return in another state.
    pub fn forget_audits(&self) {
        self.account(Accounts::forget_audits);
        lock(&self.0.incoming).values().for_each(Self::forget_audits);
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

    /// The usage of a repository may have changed.
    pub fn note_usage(&self, copy: CopyId) {
        self.account(|accounts| accounts.changed_usage.insert(copy));
        self.0.usage_changed.notify_one();
    }

    /// Waits for repositories whose usage may have changed since the last call. Cancel safe.
    pub async fn changed_usage(&self) -> BTreeSet<CopyId> {
        loop {
            let changed = self.account(|accounts| std::mem::take(&mut accounts.changed_usage));
            if !changed.is_empty() {
                return changed;
            }
            self.0.usage_changed.notified().await;
        }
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
        let mut scanned = Ok(());
        for copy in copies {
            match self.locked(copy, discover).await {
                // The first audit of a large copy can outlast its job. It continues, and adds the size when it ends.
                Err(refusal) if refusal.code == Code::ServerBusy && scanned.is_ok() => scanned = Err(refusal),
                Err(refusal) if refusal.code == Code::DiskError => {
                    warn!(%copy, error = %refusal, "cannot read a copy, skipping it")
                }
                discovered => discovered?,
            }
        }
        self.account(|accounts| accounts.is_scanned = true);
        scanned
    }

    /// The name of a copy's directory, and of the duplicate of its records.
    fn name_of(&self, copy: CopyId) -> String {
        format!("{copy}{}", self.0.suffix)
    }

    /// Waits until no other transfer writes into the copy.
    pub(crate) async fn begin_transfer(&self, copy: CopyId) -> OwnedMutexGuard<()> {
        self.0.transfers.of(copy).lock_owned().await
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

/// Brings the account of a copy in line with its directories.
fn discover(lock: &mut CopyLock) -> Result<(), StoreError> {
    let copy = lock.id;
    let root = lock.store.root()?;
    // The task of the deletion, or else the next scrub, removes the rest of a large copy.
    layout::remove_deleted(&*root, copy)?;
    if lock.store.account(|accounts| accounts.incoming(copy)).is_none()
        && let Some(folder) = if_found(root.open(&incoming_name(copy)))?
    {
        let bytes = incoming::size_of(&*folder)?.bytes + measure(&*folder, PART)?;
        lock.store.account(|accounts| accounts.set_incoming(copy, Some(bytes)));
    }
    if lock.is_complete()? {
        lock.load()?;
    } else if lock.store.account(|accounts| accounts.get(copy).is_some()) {
        lock.note_missing();
    }
    Ok(())
}

fn stalled() -> ArchiveRefusal {
    Code::ServerBusy.because(format!("the disk did not answer within {} s", JOB_TIMEOUT.as_secs()))
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn measure(folder: &dyn Folder, prefix: &str) -> io::Result<u64> {
    object_names(folder, prefix)?.iter().try_fold(0, |sum: u64, name| {
        Ok(sum.saturating_add(object::bytes_after_header(folder.open_file(&file_name(prefix, name)))?.unwrap_or(0)))
    })
}
