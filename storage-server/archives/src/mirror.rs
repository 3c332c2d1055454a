//! Keeps the two copies of a [mirrored archive](bursar_domain::mirror) equal, and repairs each from the other.
//!
//! All transfers are *pulls*: a server compares the other copy with its own, and reads what it needs.
//!
//! ```text
//! scheduler ──> round ──> journals ──> sync
//! ```

mod journals;
mod partner;
mod round;
mod scheduler;
mod serving;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use bursar_domain::{
    ArchiveGuid, Cursor, Epoch, ServerId, Timestamp,
    archive::{CopyId, ObjectSummary},
    destination::DailyWindow,
    mirror::{Link, Pairing, Report, Role},
    repository::Terms,
    server::Addresses,
};
use bursar_macros::boxed;
use bursar_net::{Address, Dialer, WallClock};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, Comparison, MirrorOperation, ObjectName};
use tokio::sync::Semaphore;
use tracing::warn;

use crate::{
    ArchiveStore, ClientError, HostedStorePoint, RepositoryHost, TermsFiles,
    legacy::{self, mirror::Pull},
    own_files::{Issued, OwnFiles},
    pacer::Pacer,
    repository::STALE_AFTER_MS,
    state::Stored,
    store::{LockedCopy, StoreError},
    sync::{Peer, Subject, Transport},
};
use journals::Journals;
pub(crate) use partner::Partner;

/// Concurrent passes into the mirrors of one server. Each can hold the listings of two copies.
const PASSES_MAX: usize = 16;
/// Comparisons without a journal need the same listings, and must not wait for long passes.
const COMPARISONS_MAX: usize = 4;

/// The links of the sources and mirrors on this server.
pub type LinkFiles = OwnFiles<Link>;

impl LinkFiles {
    /// The link of a copy that has a partner. After a restore of the authority, the ledger may have other copies.
    #[doc(hidden)]
    pub fn paired(&self, copy: CopyId, epoch: Epoch) -> Option<Arc<Link>> {
        self.of_copy(copy).filter(|link| link.issued.epoch == epoch && link.pairing.is_some())
    }
}

impl Issued for Link {
    type Name = ArchiveGuid;

    const FORMAT: &[u8] = b"bursar link 1\n";

    fn name(&self) -> ArchiveGuid {
        self.own.copy.guid
    }

    fn copy(&self) -> CopyId {
        self.own.copy
    }

    fn issued(&self) -> Cursor {
        self.issued
    }
}

/// What mirrors need from their server, in addition to what repositories need.
pub trait MirrorHost: RepositoryHost {
    /// The transfer port of a server in another destination, at each of its hosts.
    fn transfer_ports(&self, addresses: &Addresses) -> (Dialer, Vec<Address>);

    /// The bytes per second that this server may send to all mirrors together.
    fn mirror_rate(&self) -> Option<u64>;

    /// The time of day to which passes are limited.
    #[doc(hidden)]
    fn mirror_window(&self) -> Option<DailyWindow> {
        None
    }

    /// Passes the result of a round on to the ledger.
    #[doc(hidden)]
    fn report_mirror(&self, _copy: CopyId, _report: Report) {}
}

/// The sources and mirrors of one server. Clones share their state.
#[derive(Clone)]
pub struct Mirrors(Arc<Shared>);

struct Shared {
    server: ServerId,
    host: Arc<dyn MirrorHost>,
    clock: Arc<dyn WallClock>,
    links: Arc<LinkFiles>,
    terms: Arc<TermsFiles>,
    pacer: Mutex<Pacer>,
    passes: Semaphore,
    comparisons: Semaphore,
}

/// The result of a repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repaired {
    pub objects: Option<ObjectSummary>,
    /// Whether damage remains that the other copy cannot repair.
    pub is_stuck: bool,
}

impl Repaired {
    pub(crate) fn of(names: &[ObjectName], is_stuck: bool) -> Self {
        Self {
            objects: names.first().map(|first| ObjectSummary { count: names.len() as u64, first: first.to_string() }),
            is_stuck,
        }
    }
}

/// A copy on this server, with the link that is in force for it.
#[derive(Clone)]
pub(crate) struct Linked {
    pub(crate) mirrors: Mirrors,
    pub(crate) link: Arc<Link>,
    pub(crate) pairing: Pairing,
    pub(crate) hosted: HostedStorePoint,
}

impl Mirrors {
    pub fn new(
        server: ServerId,
        host: Arc<dyn MirrorHost>,
        clock: Arc<dyn WallClock>,
        links: Arc<LinkFiles>,
        terms: Arc<TermsFiles>,
    ) -> Self {
        Self(Arc::new(Shared {
            server,
            host,
            clock,
            links,
            terms,
            pacer: Mutex::new(Pacer::new(None)),
            passes: Semaphore::new(PASSES_MAX),
            comparisons: Semaphore::new(COMPARISONS_MAX),
        }))
    }

    /// The link of a copy on this server that has a partner in the current epoch.
    pub fn link(&self, copy: CopyId) -> Option<Arc<Link>> {
        let (_, epoch) = self.0.host.membership()?;
        self.0.links.paired(copy, epoch).filter(|link| link.own.server == self.0.server)
    }

    /// Puts a link in force. A copy that is handed back is sealed first, so that no client adds to it after its source has read it.
    #[doc(hidden)]
    #[boxed]
    pub async fn store_link(&self, link: Link) -> Result<(), ArchiveRefusal> {
        if let Some(Pairing { role: Role::HandingBack, seal, .. }) = link.pairing {
            let seal = seal.ok_or_else(|| Code::InvalidRequest.because("the link of a failback has no seal"))?;
            let hosted = self.0.host.store_point(link.own.store_point).filter(|hosted| hosted.is_online);
            let hosted = hosted.ok_or_else(|| self.0.host.offline_refusal(link.own.store_point))?;
            hosted.store.seal(link.own.copy, seal).await?;
            // A mirror records no removals, and those of its time as a source must not count after another promotion.
            hosted.store.record_removals(link.own.copy, false).await?;
        }
        let stored = self.0.links.store(link).await;
        stored.map(drop).map_err(|error| Code::DiskError.because(format!("cannot store the link: {error}")))
    }

    /// For a source: compares the two copies by their heads or their digests.
    #[boxed]
    pub async fn compare(&self, copy: CopyId) -> Result<Comparison, ClientError> {
        let own = self.linked(copy).await?;
        // First, so that retries cause no work on the disk.
        own.check_may_write()?;
        if let Some(journals) = Journals::find(&own, true).await? {
            return journals.compare(&own).await;
        }
        legacy::mirror::compare(&own).await
    }

    /// For a source: has the mirror make a pass. Call [`compare`](Self::compare) once before.
    #[boxed]
    pub async fn send(&self, copy: CopyId) -> Result<Comparison, ClientError> {
        let own = self.linked(copy).await?;
        // A move has sealed the copy, so another one may be the home.
        own.check_may_write()?;
        if let Some(journals) = Journals::find(&own, false).await? {
            return journals.send(&own).await;
        }
        legacy::mirror::send(&own).await
    }

    /// For a source: adds the objects that only the mirror has. That also rebuilds a new home.
    #[boxed]
    pub async fn take_back(&self, copy: CopyId) -> Result<(), ClientError> {
        let own = self.linked(copy).await?;
        if let Some(journals) = Journals::find(&own, false).await? {
            return journals.take_back(&own).await;
        }
        own.store().record_removals(copy, true).await?;
        Pull::begin(own).await?.merge().await
    }

    /// Replaces the damaged and missing objects of a copy that the other one has intact. An object is accepted only with the hash
    /// that the own records have for it, unless that is unknown.
    #[boxed]
    pub async fn repair(&self, copy: CopyId) -> Result<Repaired, ClientError> {
        let own = self.linked(copy).await?;
        let store = own.store().clone();
        store.prepare_merge(copy).await?;
        let damaged = store.damaged_names(copy);
        let repaired = own.repair().await;
        store.note_repair_attempt(copy, damaged, repaired.is_ok());
        repaired
    }

    /// The damaged objects of a repository that the other copy does not have intact either.
    #[doc(hidden)]
    #[boxed]
    pub async fn beyond_repair(&self, copy: CopyId) -> Result<BTreeSet<ObjectName>, ClientError> {
        let own = self.linked(copy).await?;
        match Journals::find(&own, false).await? {
            Some(Journals { mut peer, other: Some(_) }) => Ok(own.replica().await.beyond_repair(&mut peer).await?),
            _ => Pull::begin(own).await?.beyond_repair().await,
        }
    }

    /// For a mirror: has the source compare the two copies.
    pub async fn announce(&self, copy: CopyId) -> Result<(), ClientError> {
        Partner::connect(&self.linked(copy).await?).await?.call(MirrorOperation::Announce).await
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp(self.0.clock.now_unix_ms())
    }

    async fn linked(&self, copy: CopyId) -> Result<Linked, ArchiveRefusal> {
        let server = self.0.server;
        let unreadable = |error| Code::ServerBusy.because(format!("{server} cannot read its links and terms: {error}"));
        self.0.links.load().await.map_err(unreadable)?;
        self.0.terms.load().await.map_err(unreadable)?;
        let found =
            self.link(copy).and_then(|link| Some((link.pairing.clone()?, self.0.host.store_point(link.own.store_point)?, link)));
        let (pairing, hosted, link) =
            found.ok_or_else(|| Code::ServerBusy.because(format!("{server} has no link for {copy}")))?;
        if !hosted.is_online {
            return Err(self.0.host.offline_refusal(link.own.store_point));
        }
        Ok(Linked { mirrors: self.clone(), link, pairing, hosted })
    }
}

impl Linked {
    pub(crate) fn copy(&self) -> CopyId {
        self.link.own.copy
    }

    pub(crate) fn store(&self) -> &ArchiveStore {
        &self.hosted.store
    }

    /// `None` unless the copy is a repository.
    pub(crate) fn terms(&self) -> Option<Arc<Terms>> {
        self.mirrors.0.terms.of_copy(self.copy())
    }

    fn peer(&self) -> Peer {
        let partner = self.pairing.partner;
        let (dialer, addresses) = self.mirrors.0.host.transfer_ports(&self.pairing.addresses);
        let subject = Subject::Partner { from: self.copy(), to: partner.copy };
        Peer::new(Transport::Remote { dialer, addresses, server: partner.server }, partner.copy, subject, None)
    }

    async fn repair(self) -> Result<Repaired, ClientError> {
        // That fails in a sealed copy, which can still be repaired.
        if let Err(error) = self.remove_stale_damaged_locks().await {
            warn!(copy = %self.copy(), %error, "cannot remove damaged locks, repairing the other objects");
        }
        let Some(Journals { mut peer, other: Some(_) }) = Journals::find(&self, false).await? else {
            return Pull::begin(self).await?.repair().await;
        };
        let repairs = self.replica().await.repair(&mut peer).await?;
        Ok(Repaired::of(&repairs.repaired, repairs.is_stuck))
    }

    /// Each change repeats this with the lock of the copy. So none takes effect after a move or a promotion, however long it has
    /// waited.
    pub(crate) fn check_may_write(&self) -> Result<(), ArchiveRefusal> {
        let is_same_pair = |link: Arc<Link>| link.pairing.as_ref() == Some(&self.pairing);
        if !self.mirrors.link(self.copy()).is_some_and(is_same_pair) {
            return Err(Code::ServerBusy.because(format!("the link of {} has changed", self.copy())));
        }
        self.store().check_seal(self.copy(), self.link.fence)
    }

    /// Locks are not mirrored, so nothing can repair one. A newer one can still protect a prune, whose client then deletes it.
    async fn remove_stale_damaged_locks(&self) -> Result<(), ArchiveRefusal> {
        let (copy, now) = (self.copy(), self.mirrors.now());
        let is_stale_lock = |stored: Stored| stored.is_lock() && now.since_ms(stored.arrived) >= STALE_AFTER_MS;
        if !self.pairing.is_repository {
            return Ok(());
        }
        let damaged = self.store().in_copy(copy, |copy| Ok(copy.damaged_names())).await?;
        let mut locks = Vec::from_iter(damaged.into_iter().filter(|name| Stored::parse(name).is_some_and(is_stale_lock)));
        if locks.is_empty() {
            return Ok(());
        }
        let (fence, marker) = (self.link.fence, Stored::MERGE_MARKER.name());
        self.change(move |copy| {
            if locks.contains(&marker) && copy.catalogue().has_locks() {
                copy.put_merge_marker(fence)?;
                locks.retain(|name| *name != marker);
            }
            Ok(copy.remove(locks)?)
        })
        .await
    }

    /// Runs a job with the lock of the copy, if its link still allows changes.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LockedCopy<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let own = self.clone();
        self.store()
            .in_copy(self.copy(), move |copy| {
                own.check_may_write()?;
                work(copy)
            })
            .await
    }
}
