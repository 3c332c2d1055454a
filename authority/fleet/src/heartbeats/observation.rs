//! The leader's observation of one storage server, as the nodes exchange it and as the API shows it.

use std::ops::Not;

use bursar_domain::{ServerGuid, ServerId, Timestamp};
use bursar_protocol::{
    Capacity, Heartbeat,
    servers::{ServerObserved, StorePointObserved},
};
use serde::{Deserialize, Serialize};

/// The leader's observation of one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Observation {
    pub server: ServerId,
    #[serde(rename = "heard")]
    pub last_heartbeat: LastHeartbeat,
    /// Number of ports that the server probed.
    pub ports_tried: u64,
    /// Number of these ports that it could not reach.
    pub ports_closed: u64,
    /// Whether the authority nodes reach the server at its secondary address only. Available from feature level 2.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub secondary_only: bool,
}

/// The last heartbeat of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LastHeartbeat {
    /// The machine that sent it.
    pub guid: ServerGuid,
    /// When it was received, by the leader's clock.
    pub at: Timestamp,
    /// How far the server's clock is ahead of the leader's, in milliseconds; negative if it is behind. Includes the network
    /// latency, which makes the clock appear behind.
    pub clock_ahead_ms: i64,
    /// The heartbeat without its probe results, which are stored separately.
    pub heartbeat: Heartbeat,
}

impl Observation {
    /// The observation as the API shows it at `now_ms`.
    pub(crate) fn into_observed(self, now_ms: u64) -> ServerObserved {
        let Self { server: _, last_heartbeat: LastHeartbeat { at, heartbeat, .. }, ports_tried, ports_closed, secondary_only } =
            self;
        let version = heartbeat.plain_version().to_owned();
        let store_points = heartbeat.store_points.into_iter().map(|(id, capacity)| {
            let Capacity { total, free, used, device } = capacity;
            (id.0, StorePointObserved { free_bytes: free, total_bytes: total, used_bytes: used, device })
        });
        ServerObserved {
            heard_ms_ago: now_ms.saturating_sub(at.0),
            version,
            position: heartbeat.position.map(|position| position.to_string()),
            store_points: store_points.collect(),
            ports_tried,
            ports_closed,
            secondary_only,
        }
    }
}
