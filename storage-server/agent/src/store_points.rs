//! The server's store points: creates their directories once and monitors them.
//!
//! Each store point has its own monitor, which runs one operation at a time. A hanging disk blocks only its own store point and
//! one thread.

mod check;
mod create;
mod created;
mod identity;
mod monitor;

use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc};

use bursar_domain::{ClusterId, ServerId, StorePointId, projection, store_point::OfflineReason};
use bursar_net::{Folder, TaskSet, Volumes};
use tokio::{sync::watch, task::AbortHandle};

use crate::{
    Membership,
    environment::Environment,
    member::{AgreedLevel, DiskUsage, FleetProjection, Outbox},
};

pub use self::created::CreatedStorePointsError;
#[cfg(test)]
pub(crate) use self::created::CreatedStorePointsFile;
#[cfg(test)]
pub(crate) use self::identity::DirectoryIdentity;
use self::monitor::StorePointMonitor;
pub(crate) use self::{
    check::try_writing,
    created::{CreatedStorePoints, read_created},
    identity::{DirectoryOwner, read_owner},
};

pub(crate) use bursar_domain::store_point::DIRECTORY_PREFIX;

/// The storage server that owns store points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    pub cluster: ClusterId,
    pub server: ServerId,
}

/// Location and owner of a store point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorePointLocation {
    pub(crate) owner: Owner,
    pub(crate) store_point: StorePointId,
    /// The configured path.
    pub(crate) path: PathBuf,
    /// The name of the directory in `path`.
    pub(crate) directory: String,
}

impl StorePointLocation {
    /// The location of a store point from the projection.
    pub fn of(membership: &Membership, store_point: StorePointId, config: &projection::StorePoint) -> Self {
        let Membership { cluster, server, .. } = membership;
        Self::of_owner(Owner { cluster: *cluster, server: *server }, store_point, config)
    }

    /// Checks that the directory exists and belongs to this store point, without writing to it. Blocks while the disk hangs.
    ///
    /// # Errors
    /// The reason for which the server considers the store point offline. A read-only disk is not detected.
    pub fn verify(&self, volumes: &dyn Volumes) -> Result<(), OfflineReason> {
        check::open(volumes, self).map(drop)
    }

    /// Opens the directory if it belongs to this store point. Blocks while the disk hangs.
    pub(crate) fn open(&self, volumes: &dyn Volumes) -> io::Result<Box<dyn Folder>> {
        // Not `NotFound`, which a caller could take for a missing archive.
        check::open(volumes, self).map_err(|reason| io::Error::other(format!("{} is offline: {reason}", self.store_point)))
    }

    pub(crate) fn of_owner(owner: Owner, store_point: StorePointId, config: &projection::StorePoint) -> Self {
        Self { owner, store_point, path: PathBuf::from(config.path.as_str()), directory: config.directory.clone() }
    }
}

/// Monitors all store points of the server.
pub(crate) struct StorePoints {
    pub owner: Owner,
    pub environment: Environment,
    pub fleet_projection: watch::Receiver<FleetProjection>,
    pub created: Arc<CreatedStorePoints>,
    pub outbox: Arc<Outbox>,
    pub disk_usage: Arc<DiskUsage>,
    pub level: Arc<AgreedLevel>,
}

/// A monitored store point.
struct Monitored {
    desired: watch::Sender<projection::StorePoint>,
    monitor: AbortHandle,
}

impl StorePoints {
    /// Monitors the store points in the projection and adapts when it changes.
    pub(crate) async fn run(mut self) -> ! {
        let mut monitored = BTreeMap::new();
        let mut monitors = TaskSet::new();
        loop {
            let fleet = self.fleet_projection.borrow_and_update().fleet().cloned();
            if let Some(fleet) = fleet {
                self.update_monitors(&fleet.store_points, &mut monitored, &mut monitors);
            }
            tokio::select! {
                changed = self.fleet_projection.changed() => if changed.is_err() {
                    // The sender is gone: the server is shutting down.
                    std::future::pending::<!>().await;
                },
                Some(ended) = monitors.join_next() => match ended {
                    Ok(never) => never,
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    // The task was aborted because its store point was removed.
                    Err(_aborted) => {}
                },
            }
        }
    }

    /// Starts monitors for new store points, updates changed ones and stops those of removed ones. The directories of removed
    /// store points are not changed.
    fn update_monitors(
        &self,
        desired: &BTreeMap<StorePointId, projection::StorePoint>,
        monitored: &mut BTreeMap<StorePointId, Monitored>,
        monitors: &mut TaskSet<!>,
    ) {
        monitored.retain(|store_point, Monitored { monitor, .. }| {
            let remains = desired.contains_key(store_point);
            if !remains {
                monitor.abort();
                self.outbox.remove_store_point(*store_point);
                self.disk_usage.remove_store_point(*store_point);
            }
            remains
        });
        for (store_point, desired) in desired {
            match monitored.get(store_point) {
                Some(Monitored { desired: sender, .. }) => {
                    sender.send_if_modified(|current| std::mem::replace(current, desired.clone()) != *desired);
                }
                None => {
                    let sender = watch::Sender::new(desired.clone());
                    let monitor = self.monitor(*store_point, desired, sender.subscribe());
                    let monitor = monitors.spawn(monitor.run());
                    monitored.insert(*store_point, Monitored { desired: sender, monitor });
                }
            }
        }
    }

    fn monitor(
        &self,
        store_point: StorePointId,
        desired: &projection::StorePoint,
        updates: watch::Receiver<projection::StorePoint>,
    ) -> StorePointMonitor {
        let location = StorePointLocation::of_owner(self.owner, store_point, desired);
        let Environment { volumes, detached, entropy, .. } = &self.environment;
        StorePointMonitor::new(
            Arc::new(location),
            updates,
            (Arc::clone(volumes), Arc::clone(detached), Arc::clone(entropy)),
            Arc::clone(&self.created),
            Arc::clone(&self.outbox),
            Arc::clone(&self.disk_usage),
            Arc::clone(&self.level),
        )
    }
}

#[cfg(test)]
mod faults;
#[cfg(test)]
mod tests;
