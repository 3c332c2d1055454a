//! The archive store of each store point, and what the archive service needs from the projection.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bursar_archives::{ArchiveStore, Host, HostedStorePoint};
use bursar_domain::{MoveId, Projection, StorePointId, archive::TicketKey, archive_move::Route};
use tokio::sync::{Semaphore, watch};

use crate::{
    environment::Environment,
    member::{DiskUsage, FleetProjection},
    store_points::{Owner, StorePointLocation},
};

/// The limits on concurrent jobs. They apply to each store point, so that a hanging disk blocks no other.
const SHORT_JOBS_MAX: usize = 8;
const DELETIONS_MAX: usize = 4;
const COPIES_MAX: usize = 16;

pub(in crate::member) struct Stores {
    owner: Owner,
    environment: Environment,
    pub(super) fleet_projection: watch::Receiver<FleetProjection>,
    pub(super) disk_usage: Arc<DiskUsage>,
    /// A store holds the locks of its copies, so it is kept while its store point is offline.
    stores: Mutex<BTreeMap<StorePointId, Arc<LocalStore>>>,
}

/// A store with the permits for its jobs.
pub(super) struct LocalStore {
    pub store: ArchiveStore,
    /// Creations and confirmations.
    pub short_jobs: Semaphore,
    pub deletions: Semaphore,
    pub copies: Semaphore,
}

impl Stores {
    pub(in crate::member) fn new(
        owner: Owner,
        environment: Environment,
        fleet_projection: watch::Receiver<FleetProjection>,
        disk_usage: Arc<DiskUsage>,
    ) -> Self {
        Self { owner, environment, fleet_projection, disk_usage, stores: Mutex::default() }
    }

    pub(super) fn fleet(&self) -> Option<Arc<Projection>> {
        self.fleet_projection.borrow().fleet().cloned()
    }

    /// `None` if the projection has no such store point.
    pub(super) fn get(&self, id: StorePointId) -> Option<Arc<LocalStore>> {
        let fleet = self.fleet()?;
        let config = fleet.store_points.get(&id)?;
        let create = || {
            let (location, volumes) =
                (StorePointLocation::of_owner(self.owner, id, config), Arc::clone(&self.environment.volumes));
            Arc::new(LocalStore {
                store: ArchiveStore::new(Arc::clone(&self.environment.detached), move || location.open(&*volumes)),
                short_jobs: Semaphore::new(SHORT_JOBS_MAX),
                deletions: Semaphore::new(DELETIONS_MAX),
                copies: Semaphore::new(COPIES_MAX),
            })
        };
        Some(Arc::clone(self.stores().entry(id).or_insert_with(create)))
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

impl Host for Stores {
    fn ticket_key(&self) -> Option<TicketKey> {
        self.fleet()?.tasks.ticket_key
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

    fn active_move(&self, id: MoveId) -> Option<Route> {
        let (fleet, position) = self.fleet_projection.borrow().projection.clone()?;
        fleet.tasks.moves.get(&id).map(|task| task.route).filter(|route| route.to.copy.generation.epoch == position.epoch)
    }
}
