//! Disk space of the fleet, of its destinations and of store points.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::archives::Holdings;

/// Disk space of the store points that the caller may see, as observed by the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Capacity {
    /// Sum over all destinations.
    pub total: DiskSpace,
    /// Destinations that have store points, by number.
    pub destinations: Vec<DestinationCapacity>,
    /// Why the leader's observations are missing, so that all sizes are 0; otherwise null.
    pub observed_absent: Option<String>,
}

/// Disk space of a destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DestinationCapacity {
    /// Number of the destination.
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
    /// Number of the store point.
    pub store_point: u64,
    /// Archives and copies on the store point.
    pub holdings: Holdings,
    /// Bytes that archives can use, limited by the quota and the file system; null if unknown.
    pub capacity_bytes: Option<u64>,
    /// Size of the file system in bytes; null if the server has not reported it.
    pub total_bytes: Option<u64>,
    /// Free bytes on the file system, accurate to about one percent of its size; null if the server has not reported them.
    pub free_bytes: Option<u64>,
    /// Estimated time at which the store point is full, RFC 3339 in UTC; null if it does not grow or has too few samples.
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
