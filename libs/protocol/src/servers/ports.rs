//! The results of the probes between machines, as the leader knows them.

use std::collections::BTreeSet;

use bursar_domain::{ObjectRef, ServerId};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::PortRole;

/// Probe result for a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PortPath {
    /// Whether the port was reached.
    pub state: PathState,
    /// Port number; null if the port was not probed.
    pub port: Option<u16>,
    /// Age of the result in milliseconds; null if the port was not probed.
    pub age_ms: Option<u64>,
    /// Error message, or the reason why the port was not probed; null if the state is sufficient.
    pub detail: Option<String>,
}

/// Whether a port was reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum PathState {
    /// The port was reached.
    Reached,
    /// The connection was refused: no program is listening, or a firewall refuses the connection.
    Refused,
    /// There was no response: the machine is off, or a firewall drops the packets.
    TimedOut,
    /// The probe failed for another reason, for example because another machine responded.
    Failed,
    /// The authority receives no heartbeats from the server through this port: the server is off or cannot reach the authority.
    /// If the authority can reach the server, its outgoing connections are blocked.
    Unheard,
    /// There is no probe result, or none was reported to the current leader.
    NotTried,
    /// The machine has no such port: authority nodes do not store archives.
    NoSuchPort,
}

impl PathState {
    /// Whether the port is known to be unreachable.
    pub const fn is_blocked(self) -> bool {
        matches!(self, Self::Refused | Self::TimedOut | Self::Failed | Self::Unheard)
    }
}

/// The last probe result for a port, as known by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortProbe {
    /// The machine that probed the port.
    pub by: ObjectRef,
    /// The machine that the port belongs to.
    pub of: ObjectRef,
    pub role: PortRole,
    pub found: PortPath,
}

/// The probe results known by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortProbes {
    pub found: Vec<PortProbe>,
    /// The servers that have reported to the current leader.
    pub reporting_servers: BTreeSet<ServerId>,
}
