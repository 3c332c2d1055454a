//! Disk space of the fleet and of its destinations.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
