//! The destinations with their servers and store points, in one response.

use bursar_domain::{
    server::{self, Server},
    store_point::{self, Shortage, StorePoint},
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{capacity::DiskSpace, objects::NamedObject, protection::MirrorCounts};

/// In a destination with more servers, only the store points with faults are listed.
pub const DETAILED_SERVERS_MAX: usize = 8;
/// The store points that are listed for each server.
pub const STORE_POINTS_MAX: usize = 24;

/// The storage that the caller may see. The sizes are the leader's observations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FleetMap {
    /// The destinations, by ID.
    pub destinations: Vec<MapDestination>,
    /// Why the leader's observations are missing, so that all sizes are 0; otherwise null.
    pub observed_absent: Option<String>,
}

/// The map, with the mirrors that cannot be reached.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FleetMapDetails {
    /// The map.
    #[serde(flatten)]
    pub map: FleetMap,
    /// The destinations that have archives whose mirror cannot be read. Those count as `behind`.
    #[serde(default)]
    pub unreachable_mirrors: Vec<UnreachableMirrors>,
}

/// The archives of a destination whose mirror cannot be read.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnreachableMirrors {
    /// ID of the destination.
    pub destination: u64,
    /// Number of archives.
    pub archives: u64,
}

/// A destination on the map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MapDestination {
    /// The destination.
    pub destination: MapItem,
    /// Its site, without the name if the caller may not see it.
    pub site: NamedObject,
    /// Where its archives are mirrored; null if they are not.
    pub mirror: Option<MapMirror>,
    /// Its servers, by ID.
    pub servers: Vec<MapServer>,
}

/// A storage server on the map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MapServer {
    /// The server.
    pub server: MapItem,
    /// At most 24 of its store points, those with faults first. In a destination with more than 8 servers, only those with faults
    /// of their own.
    pub store_points: Vec<MapItem>,
}

/// A destination, a storage server or a store point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MapItem {
    /// ID within its kind.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Its most serious state.
    pub state: MapState,
    /// Sum over its store points.
    pub space: DiskSpace,
}

/// The mirrors of a destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MapMirror {
    /// The destination that holds them, without the name if the caller may not see it.
    pub target: NamedObject,
    /// The archives of the source, by the state of their mirrors.
    pub archives: MirrorCounts,
}

/// The state of an item on the map, from the least to the most serious. Those from `low_space` on are faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum MapState {
    /// It works.
    Online,
    /// It is joining, or being created.
    Starting,
    /// Its archives move elsewhere.
    Draining,
    /// The server is in maintenance, online or offline.
    Maintenance,
    /// Its free space is below the warning threshold.
    LowSpace,
    /// One of its servers or store points has a fault.
    Degraded,
    /// It has no room for backups.
    Full,
    /// It cannot be used. For a destination, that is true of all its servers, or of all its store points.
    Offline,
}

impl MapState {
    pub fn is_fault(self) -> bool {
        self >= Self::LowSpace
    }

    pub fn of_store_point(row: &StorePoint) -> Self {
        use store_point::Condition;
        match row.condition {
            Condition::Creating => Self::Starting,
            Condition::Failed(_) | Condition::Offline(_) | Condition::Unknown => Self::Offline,
            Condition::Online if row.is_full() || row.inventory.write_obstacle.is_some() => Self::Full,
            Condition::Online if row.low_space.is_some_and(|space| space.shortage == Shortage::Warning) => Self::LowSpace,
            Condition::Online if row.intent == store_point::Intent::Draining => Self::Draining,
            Condition::Online => Self::Online,
        }
    }

    pub fn of_server(row: &Server, store_points: &[MapItem]) -> Self {
        match (&row.intent, &row.condition) {
            (server::Intent::Maintenance { .. }, _) => Self::Maintenance,
            (_, server::Condition::Joining { .. }) => Self::Starting,
            (_, server::Condition::Offline | server::Condition::Excluded) => Self::Offline,
            _ if store_points.iter().any(|item| item.state.is_fault()) => Self::Degraded,
            (server::Intent::Draining, _) => Self::Draining,
            _ => Self::Online,
        }
    }

    pub fn of_destination(servers: &[MapServer]) -> Self {
        let states = || servers.iter().map(|row| row.server.state);
        match states().min() {
            Some(Self::Offline) => Self::Offline,
            _ if states().any(Self::is_fault) => Self::Degraded,
            Some(unusable @ (Self::Starting | Self::Maintenance)) if !states().any(|state| state == Self::Draining) => unusable,
            _ => Self::Online,
        }
    }
}
