//! The leader's observations of storage servers and of the authority's disks. They are kept in memory only and lost on a
//! failover.

use std::collections::{BTreeMap, BTreeSet};

use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The leader's observations of all storage servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerObservations {
    /// Observations by server ID. Servers that have not reported to the current leader are absent.
    pub by_server: BTreeMap<u64, ServerObserved>,
}

/// Observations of the leader about a storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServerObserved {
    /// Time since the last heartbeat, in milliseconds.
    pub heard_ms_ago: u64,
    /// Version of Bursar reported by the server.
    pub version: String,
    /// Cursor of the last event that the server has applied; null if not reported yet.
    pub position: Option<String>,
    /// Disk usage by store point ID.
    // The keys of a JSON object are strings.
    #[schema(value_type = BTreeMap<String, StorePointObserved>)]
    pub store_points: BTreeMap<u64, StorePointObserved>,
    /// Number of ports of other servers and authority nodes for which the server has reported a probe result.
    pub ports_tried: u64,
    /// Number of these ports that the server could not reach. See the server's reachability for details.
    pub ports_closed: u64,
    /// Whether the authority nodes can reach the server only at its secondary address.
    #[serde(default)]
    pub secondary_only: bool,
}

impl ServerObserved {
    /// The total size of the archives in the store points.
    pub fn used_bytes(&self) -> u64 {
        self.store_points.values().fold(0, |sum, one| sum.saturating_add(one.used_bytes))
    }

    /// The total free space on the file systems of the store points.
    pub fn free_bytes(&self) -> u64 {
        self.file_systems().fold(0, |sum, one| sum.saturating_add(one.free_bytes))
    }

    /// The total size of the file systems of the store points.
    pub fn total_bytes(&self) -> u64 {
        self.file_systems().fold(0, |sum, one| sum.saturating_add(one.total_bytes))
    }

    /// One store point of each file system. Store points without a device id count as separate file systems.
    fn file_systems(&self) -> impl Iterator<Item = &StorePointObserved> {
        let mut counted = BTreeSet::new();
        self.store_points.values().filter(move |one| one.device.is_none_or(|device| counted.insert(device)))
    }
}

/// Disk usage of a store point.
#[omit_none]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorePointObserved {
    /// Free bytes on the file system.
    pub free_bytes: u64,
    /// Size of the file system in bytes.
    pub total_bytes: u64,
    /// Size of the archives in bytes.
    pub used_bytes: u64,
    /// Device id of the file system; absent if the server does not report it. Store points of a server with the same device share
    /// `free_bytes` and `total_bytes`, so count these only once in a sum.
    pub device: Option<u64>,
}

/// Free space of the disk with an authority node's data directory, as reported by that node.
// The nodes exchange this type: its encoding must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeDisk {
    /// Free bytes.
    pub free_bytes: u64,
    /// Size of the file system in bytes.
    pub total_bytes: u64,
}
