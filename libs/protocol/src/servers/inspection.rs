//! Inspection of a connection string before its server is added.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::PathState;
use crate::{PortRole, connection_string::ConnectionString};

/// Contents of a connection string, and the state of the machine at its addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Inspection {
    /// Identity of the machine's data directory, 32 hexadecimal digits.
    pub guid: String,
    /// Name in the connection string.
    pub name: String,
    /// Version of Bursar on the machine.
    pub version: String,
    /// Platform of the machine, for example `x86_64-linux`.
    pub platform: String,
    /// Results for each address, in the order in which they are tried. Empty if the string is not valid in this cluster: then no
    /// address is contacted.
    pub addresses: Vec<AddressFound>,
    /// Probe results between the machine and the authority nodes and the destination's servers, in both directions.
    pub ports: Vec<PortFound>,
    /// Whether the machine confirms that the string has not been revoked; null if the machine did not respond.
    pub stands: Option<bool>,
    /// Explanation of `stands`.
    pub standing: String,
    /// Obstacles to adding the server, the most important one first; empty if there are none.
    pub obstacles: Vec<Obstacle>,
    /// Warnings that do not prevent adding the server.
    pub warnings: Vec<Warning>,
}

impl Inspection {
    /// The contents of a connection string whose addresses were not contacted, with the reason.
    pub fn not_contacted(connection_string: &ConnectionString, reason: &str) -> Self {
        Self {
            guid: connection_string.guid.to_string(),
            name: connection_string.name.clone(),
            version: connection_string.version.clone(),
            platform: connection_string.platform.clone(),
            addresses: Vec::new(),
            ports: Vec::new(),
            stands: None,
            standing: reason.to_owned(),
            obstacles: Vec::new(),
            warnings: Vec::new(),
        }
    }
}

/// Result of contacting an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AddressFound {
    /// The address, `host:port`.
    pub address: String,
    /// Whether a machine responds at the address.
    pub reachable: bool,
    /// Error message; null if a machine responds.
    pub detail: Option<String>,
    /// Whether the machine's certificate matches the connection string; null if no machine responds.
    pub fingerprint_matches: Option<bool>,
    /// Response time in milliseconds; null if no machine responds.
    pub latency_ms: Option<u64>,
    /// How far the machine's clock is ahead of the authority's, in milliseconds; null if no machine responds.
    pub clock_skew_ms: Option<i64>,
}

/// Probe result for a port in one direction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PortFound {
    /// Machine that probed the port.
    pub from: String,
    /// Machine that the port belongs to.
    pub to: String,
    /// Port number.
    pub port: u16,
    /// Purpose of the port.
    pub role: PortRole,
    /// Whether the port was reached.
    pub state: PathState,
    /// Error message, or the reason why the port was not probed; null if the state is sufficient.
    pub detail: Option<String>,
}

/// An obstacle to adding a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Obstacle {
    /// Stable code of the error that adding the server would cause. Two codes do not prevent adding it: `server_unreachable` if
    /// no machine responds, and `port_blocked` if some ports cannot be reached.
    pub code: String,
    /// Description of the obstacle.
    pub detail: String,
    /// How to remove the obstacle; null if there is no advice.
    pub remedy: Option<String>,
}

/// A warning that does not prevent a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Warning {
    /// Stable code for programs.
    pub code: String,
    /// Description of the warning.
    pub detail: String,
}
