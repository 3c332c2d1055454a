//! The archive store of each store point, and what the archive service needs from the projection and the authority.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use bursar_domain::{
    ArchiveGuid, DestinationId, Epoch, Level, MoveId, Projection, RepositoryName, ServerId, StorePointId,
    archive::{AccessSummary, CopyId, Generation, Location, Report, TicketKey},
    archive_move::Route,
    destination::DailyWindow,
    mirror,
    repository::ClientReport,
    server::Addresses,
};
use bursar_net::{Address, Dialer, Entropy};
use bursar_protocol::{ArchiveRefusal, LeftoverQuery};
use tokio::{
    sync::{Semaphore, watch},
    time::timeout,
};

use super::{
    AgreedLevel, Clients, DiskUsage, FleetProjection, Machine, OwnDisk, Reports, StorePointDisks, access_log::AccessLog,
    dial_address, repair::pair_of,
};
use crate::{ArchiveStore, Host, HostedStorePoint, LinkFiles, MirrorHost, Pair, RepositoryHost, Source, TermsFiles, Visit};

/// The limits on concurrent jobs. They apply to each store point, so that a hanging disk blocks no other.
const SHORT_JOBS_MAX: usize = 8;
const DELETIONS_MAX: usize = 4;
const CLEANUPS_MAX: usize = 4;
const COPIES_MAX: usize = 16;
/// How long the request of another server waits for the authority.
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Stores {
    own_disk: OwnDisk,
    store_points: StorePointDisks,
    entropy: Arc<dyn Entropy>,
    /// Connects to the servers of other copies.
    dialer: Dialer,
    reports: Arc<Reports>,
    pub(super) terms: Arc<TermsFiles>,
    pub(super) links: Arc<LinkFiles>,
    pub(super) access_log: AccessLog,
    pub(super) clients: Clients,
    pub(super) fleet_projection: watch::Receiver<FleetProjection>,
    pub(super) disk_usage: Arc<DiskUsage>,
    level: Arc<AgreedLevel>,
    /// A store holds the locks of its copies, so it is kept while its store point is offline.
    stores: Mutex<BTreeMap<StorePointId, Arc<LocalStore>>>,
}

/// A store with the permits for its jobs.
pub(super) struct LocalStore {
    pub store: ArchiveStore,
    /// Creations and confirmations.
    pub short_jobs: Semaphore,
    pub deletions: Semaphore,
    /// They wait for the home to read its objects, which must not delay deletions.
    pub cleanups: Semaphore,
    pub copies: Semaphore,
}

impl Stores {
    pub(super) fn new(machine: Machine, reports: Arc<Reports>) -> Self {
        let own_disk = machine.own_disk;
        Self {
            links: LinkFiles::new(Arc::clone(&own_disk.blocking), own_disk.folder(own_disk.links.clone())),
            terms: TermsFiles::new(Arc::clone(&own_disk.blocking), own_disk.folder(own_disk.terms.clone())),
            own_disk,
            store_points: machine.store_points,
            entropy: machine.entropy,
            dialer: machine.dialer,
            reports,
            access_log: AccessLog::default(),
            clients: Clients::new(machine.credentials, machine.own_certificate),
            fleet_projection: machine.fleet_projection,
            disk_usage: machine.disk_usage,
            level: machine.level,
            stores: Mutex::default(),
        }
    }

    pub(super) fn fleet(&self) -> Option<Arc<Projection>> {
        self.fleet_projection.borrow().fleet().cloned()
    }

    /// `None` if the projection has no such store point.
    pub(super) fn get(&self, id: StorePointId) -> Option<Arc<LocalStore>> {
        let fleet = self.fleet()?;
        let config = fleet.store_points.get(&id)?;
        let create = || {
            let open = (self.store_points.locate)(id, config);
            let open_duplicates = self.own_disk.folder(self.own_disk.duplicates.clone());
            Arc::new(LocalStore {
                store: ArchiveStore::with_duplicates(Arc::clone(&self.store_points.detached), open, open_duplicates)
                    .with_entropy(Arc::clone(&self.entropy)),
                short_jobs: Semaphore::new(SHORT_JOBS_MAX),
                deletions: Semaphore::new(DELETIONS_MAX),
                cleanups: Semaphore::new(CLEANUPS_MAX),
                copies: Semaphore::new(COPIES_MAX),
            })
        };
        Some(Arc::clone(self.stores().entry(id).or_insert_with(create)))
    }

    /// Removes the terms and the link of a copy that is deleted.
    pub(super) async fn forget_issued(&self, copy: CopyId) -> io::Result<()> {
        self.terms.remove(copy).await?;
        self.links.remove(copy).await
    }

    pub(super) fn forget_removed(&self) {
        let mut stores = self.stores();
        // Read under the lock: an older projection could lack a store point whose store is already in use.
        let Some(fleet) = self.fleet() else { return };
        stores.retain(|id, _| fleet.store_points.contains_key(id));
    }

    fn stores(&self) -> MutexGuard<'_, BTreeMap<StorePointId, Arc<LocalStore>>> {
        // Every statement leaves the entries consistent, so a poisoned lock can be used.
        self.stores.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl Host for Stores {
    fn ticket_key(&self) -> Option<TicketKey> {
        self.fleet()?.tasks.ticket_key
    }

    fn former_ticket_keys(&self) -> Vec<TicketKey> {
        self.fleet().map(|fleet| fleet.tasks.former_ticket_keys.clone()).unwrap_or_default()
    }

    fn store_point(&self, id: StorePointId) -> Option<HostedStorePoint> {
        let fleet = self.fleet()?;
        let config = fleet.store_points.get(&id)?;
        Some(HostedStorePoint {
            store: self.get(id)?.store.clone(),
            is_online: self.disk_usage.is_readable(id),
            accepts_backups: config.flags.accepting_data,
            quota: config.quota,
        })
    }

    fn offline_refusal(&self, id: StorePointId) -> ArchiveRefusal {
        self.disk_usage.offline_refusal(id)
    }

    fn active_move(&self, id: MoveId) -> Option<Route> {
        let (fleet, position) = self.fleet_projection.borrow().projection.clone()?;
        fleet.tasks.moves.get(&id).map(|task| task.route).filter(|route| route.to.copy.generation.epoch == position.epoch)
    }

    fn may_lack_seal(&self, copy: CopyId, fence: Generation) -> bool {
        let current = self.fleet_projection.borrow();
        // An active move switches only if this machine confirms the seal.
        let is_of_active_move = |fleet: &Arc<Projection>| {
            fleet.tasks.moves.values().any(|task| task.route.from.copy == copy && task.route.to.copy.generation == fence)
        };
        current.first_position >= Some(fence) && !current.fleet().is_some_and(is_of_active_move)
    }

    fn allows_journals(&self) -> bool {
        self.level.get() >= Level::SEVENTH
    }

    fn reach(&self, copy: Location, attempt: usize) -> Result<Source, String> {
        let find = || {
            let fleet = self.fleet()?;
            if copy.server == fleet.server {
                return Some(Source::Local(self.get(copy.store_point)?.store.clone()));
            }
            self.transfer_port(copy.server, attempt).map(|(dialer, address)| Source::Remote { dialer, address })
        };
        find().ok_or_else(|| format!("the projection lacks {}, or an address of {}", copy.store_point, copy.server))
    }

    fn record_access(&self, guid: ArchiveGuid, summary: AccessSummary) {
        self.access_log.add(guid, summary);
    }

    async fn pair(&self, id: MoveId) -> Option<Pair> {
        timeout(QUERY_TIMEOUT, self.reports.leftovers(LeftoverQuery::OfMove(id))).await.ok()?.ok()?.pop().and_then(pair_of)
    }
}

#[async_trait]
impl RepositoryHost for Stores {
    fn membership(&self) -> Option<(DestinationId, Epoch)> {
        self.fleet_projection.borrow().projection.as_ref().map(|(fleet, position)| (fleet.destination, position.epoch))
    }

    fn peers(&self) -> Vec<ServerId> {
        self.fleet().map(|fleet| fleet.peers.keys().copied().collect()).unwrap_or_default()
    }

    fn transfer_port(&self, peer: ServerId, attempt: usize) -> Option<(Dialer, Address)> {
        let (dialer, ports) = self.transfer_ports(&self.fleet()?.peers.get(&peer)?.addresses);
        Some((dialer, ports.into_iter().cycle().nth(attempt)?))
    }

    async fn find_home(&self, repository: RepositoryName) -> Result<Option<ServerId>, String> {
        self.reports.repository_home(repository).await
    }

    fn report(&self, report: ClientReport) {
        self.clients.report(report);
    }

    fn has_other_copy(&self, copy: CopyId) -> bool {
        self.membership().is_some_and(|(_, epoch)| self.links.paired(copy, epoch).is_some())
    }

    fn record_visit(&self, visit: Visit<'_>) {
        self.clients.record_visit(&visit, &self.fleet_projection.borrow());
    }
}

impl MirrorHost for Stores {
    fn transfer_ports(&self, addresses: &Addresses) -> (Dialer, Vec<Address>) {
        let hosts = [&addresses.primary].into_iter().chain(&addresses.secondary).filter_map(dial_address);
        (self.dialer.clone(), hosts.filter_map(|control| Address::new(control.host(), addresses.ports.transfer).ok()).collect())
    }

    fn mirror_rate(&self) -> Option<u64> {
        let fleet = self.fleet()?;
        Some(fleet.tasks.mirror_schedule.rate_bytes_per_second? / (fleet.peers.len() as u64 + 1))
    }

    fn mirror_window(&self) -> Option<DailyWindow> {
        self.fleet()?.tasks.mirror_schedule.window
    }

    fn report_mirror(&self, copy: CopyId, report: mirror::Report) {
        self.reports.queue(Report::Mirror { copy, report });
    }
}
