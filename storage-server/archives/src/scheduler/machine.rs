//! What a storage server gives to its scheduler.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use bursar_domain::{ServerId, StorePointId, projection};
use bursar_net::{ActiveCredentials, Address, Blocking, Dialer, Entropy, Files, HostFacts, Volumes, WallClock};
use tokio::sync::watch;

use super::{AgreedLevel, DiskUsage, FleetProjection, OpenFolder};

pub struct Machine {
    pub server: ServerId,
    pub clock: Arc<dyn WallClock>,
    pub entropy: Arc<dyn Entropy>,
    /// Connects to the servers of other copies.
    pub dialer: Dialer,
    pub credentials: ActiveCredentials,
    /// The operator's own certificate for devices, if the server has one.
    pub own_certificate: watch::Receiver<Option<HostFacts>>,
    /// The address of the device port, if the server has one.
    pub device_address: Option<Address>,
    pub scrub: ScrubPace,
    pub own_disk: OwnDisk,
    pub store_points: StorePointDisks,
    pub fleet_projection: watch::Receiver<FleetProjection>,
    pub disk_usage: Arc<DiskUsage>,
    pub level: Arc<AgreedLevel>,
}

/// See the fields of [`Scrub`](crate::Scrub).
#[derive(Clone, Copy)]
pub struct ScrubPace {
    pub interval: Duration,
    pub bytes_per_second: u64,
    pub is_rate_fixed: bool,
}

/// The scheduler's part of the server's data directory.
pub struct OwnDisk {
    pub files: Arc<dyn Files>,
    pub volumes: Arc<dyn Volumes>,
    pub blocking: Arc<dyn Blocking>,
    /// The directory with a duplicate of the records of each copy.
    pub duplicates: PathBuf,
    /// The directory with the terms of repositories.
    pub terms: PathBuf,
    /// The directory with the links of sources and mirrors.
    pub links: PathBuf,
    /// The file with the progress of each scrub.
    pub scrub_positions: PathBuf,
}

/// Finds the directory of a store point. The result refuses to open one that is missing or foreign.
pub type Locate = Box<dyn Fn(StorePointId, &projection::StorePoint) -> OpenFolder + Send + Sync>;

/// The disks with store points.
pub struct StorePointDisks {
    pub locate: Locate,
    /// Runs blocking work that may never return.
    pub detached: Arc<dyn Blocking>,
}

impl OwnDisk {
    /// The directory is created when it is first opened.
    pub(super) fn folder(&self, path: PathBuf) -> OpenFolder {
        let files = Arc::clone(&self.files);
        let volumes = Arc::clone(&self.volumes);
        Box::new(move || {
            volumes.open(&path).or_else(|_| {
                files.create_directory(&path).map_err(io::Error::other)?;
                volumes.open(&volumes.canonical(&path)?)
            })
        })
    }
}
