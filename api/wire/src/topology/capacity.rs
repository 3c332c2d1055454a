//! Disk space of the fleet, of its destinations and of store points.

use bursar_domain::{
    LedgerTime, State, archive, plan,
    store_point::{Sample, StorePoint},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{archives::Holdings, times::rfc3339};

/// Disk space of the store points that the caller may see, as observed by the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Capacity {
    /// Sum over all destinations.
    pub total: DiskSpace,
    /// Destinations that have store points, by ID.
    pub destinations: Vec<DestinationCapacity>,
    /// Why the leader's observations are missing, so that all sizes are 0; otherwise null.
    pub observed_absent: Option<String>,
}

/// Disk space of a destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DestinationCapacity {
    /// ID of the destination.
    pub id: u64,
    /// Name of the destination.
    pub name: String,
    /// Sum over its store points.
    pub space: DiskSpace,
}

/// Disk space of several store points. A file system that several of them share counts once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiskSpace {
    /// Free bytes on the file systems.
    pub free_bytes: u64,
    /// Size of the file systems in bytes.
    pub total_bytes: u64,
    /// Size of the archives in bytes.
    pub used_bytes: u64,
    /// Number of store points that have not been retired.
    pub store_points: u64,
    /// Number of these store points that the sizes omit, because they are not online or were not observed.
    pub store_points_omitted: u64,
}

/// Capacity of a store point and its history, as recorded in the ledger. Nothing is recorded until the cluster has an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorePointCapacity {
    /// ID of the store point.
    pub store_point: u64,
    /// Archives and copies on the store point.
    pub holdings: Holdings,
    /// Its quota or its share of the file system in bytes, whichever is less; null if neither is known.
    pub capacity_bytes: Option<u64>,
    /// Size of the file system in bytes; null if the server has not reported it.
    pub total_bytes: Option<u64>,
    /// Free bytes on the file system, accurate to about one percent of its size; null if the server has not reported them.
    pub free_bytes: Option<u64>,
    /// Estimated time at which it reaches its quota or the critical free-space threshold, RFC 3339 in UTC; null if it does not
    /// grow, or has less than a day of history.
    pub full_at: Option<String>,
    /// History, oldest first: hourly for two days, then daily for 90 days.
    pub samples: Vec<CapacitySample>,
}

/// Usage of a store point at one time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CapacitySample {
    /// Time of the sample, RFC 3339 in UTC.
    pub at: String,
    /// Number of archives.
    pub archives: u64,
    /// Size of the archives in bytes.
    pub archive_bytes: u64,
    /// Free bytes on the file system.
    pub free_bytes: u64,
    /// Size of the file system in bytes.
    pub total_bytes: u64,
}

impl StorePointCapacity {
    pub fn of(state: &State, store_point: &StorePoint, now: LedgerTime) -> Self {
        let inventory = &store_point.inventory;
        let sample = |&Sample { at, archives, archive_bytes, free_bytes, total_bytes }| CapacitySample {
            at: rfc3339(at),
            archives,
            archive_bytes,
            free_bytes,
            total_bytes,
        };
        Self {
            store_point: store_point.id.0,
            holdings: archive::holdings(state, store_point.id).into(),
            capacity_bytes: plan::capacity::of(state, store_point).capacity,
            total_bytes: inventory.space.map(|space| space.total_bytes),
            free_bytes: inventory.space.map(|space| space.free_bytes),
            full_at: plan::capacity::full_at(state, store_point, now.ledger).map(|at| rfc3339(now.to_clock_time(at))),
            samples: inventory.samples.iter().map(sample).collect(),
        }
    }
}
