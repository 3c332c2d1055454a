//! Probes: attempts to connect to the ports of other machines, and their results.

use std::{io, time::Duration};

use bursar_domain::{AuthorityNodeId, ServerId, server::Ports};
use bursar_net::{Address, DialError};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The maximum number of addresses in one probe request.
pub const PROBED_MAX: usize = 64;
/// The maximum number of probe results in a heartbeat. The remaining ones are sent with the next heartbeats.
pub const PROBE_REPORTS_MAX: usize = 128;
/// The maximum length of an error message in a probe result, in bytes.
const DETAIL_BYTES_MAX: usize = 256;

/// The last probe result for a port of another machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProbeReport {
    /// The machine that was probed.
    pub of: MemberId,
    pub port: PortRole,
    /// The result for the first address that was reached, or for the last address if none was.
    pub probed: Probed,
    /// The age of the result, in milliseconds.
    pub ago_ms: u64,
}

/// A member of the cluster that probes ports or has them probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberId {
    AuthorityNode(AuthorityNodeId),
    Server(ServerId),
}

// The API uses this type, too: its name and description are those in the OpenAPI document.
/// Purpose of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PortRole {
    /// Communication between authority nodes, by default 4283. Storage servers open it for reachability probes only.
    Peer,
    /// Archives, by default 4286.
    Transfer,
    /// Joining, events, heartbeats and commands, by default 4288.
    Control,
}

impl PortRole {
    /// All roles, ordered by their default port numbers.
    pub const ALL: [Self; 3] = [Self::Peer, Self::Transfer, Self::Control];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Peer => "peer",
            Self::Transfer => "transfer",
            Self::Control => "control",
        }
    }

    /// The addresses of each port of a storage server: every host of its control port, in the same order.
    pub fn of_server(control: &[Address], ports: Ports) -> [(Self, Vec<Address>); 3] {
        let at = |number: u16| control.iter().filter_map(move |address| Address::new(address.host(), number).ok()).collect();
        [(Self::Peer, at(ports.peer)), (Self::Transfer, at(ports.transfer)), (Self::Control, control.to_vec())]
    }
}

/// The result of probing an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Probed {
    pub address: Address,
    pub outcome: ProbeOutcome,
}

/// Whether an address was reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ProbeOutcome {
    Reached {
        /// The connection time, in microseconds.
        after_us: u64,
    },
    /// The connection was refused: no program is listening, or a firewall rejects the connection.
    Refused,
    /// There was no response: the machine is off, or a firewall drops the packets.
    TimedOut,
    /// Any other error, for example because another machine answered.
    Failed { detail: String },
}

impl ProbeOutcome {
    /// The outcome of a TCP connection attempt.
    pub fn of_connecting<T>(attempt: Result<T, io::Error>, took: Duration) -> Self {
        match attempt {
            Ok(_connection) => Self::reached(took),
            Err(error) => Self::of_error(&error),
        }
    }

    /// The outcome of a connection attempt with a handshake.
    pub fn of_dialling<T>(attempt: Result<T, DialError>, took: Duration) -> Self {
        match attempt {
            Ok(_link) => Self::reached(took),
            Err(DialError::Unreachable { source, .. }) => Self::of_error(&source),
            Err(DialError::Timeout { .. }) => Self::TimedOut,
            Err(error) => Self::failed(error.to_string()),
        }
    }

    pub const fn is_reached(&self) -> bool {
        matches!(self, Self::Reached { .. })
    }

    /// Truncates the error message to its maximum length.
    #[must_use]
    pub fn bounded(self) -> Self {
        match self {
            Self::Failed { detail } => Self::failed(detail),
            brief => brief,
        }
    }

    fn reached(took: Duration) -> Self {
        Self::Reached { after_us: u64::try_from(took.as_micros()).unwrap_or(u64::MAX) }
    }

    fn of_error(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::ConnectionRefused => Self::Refused,
            io::ErrorKind::TimedOut => Self::TimedOut,
            _ => Self::failed(error.to_string()),
        }
    }

    fn failed(mut detail: String) -> Self {
        detail.truncate(detail.floor_char_boundary(DETAIL_BYTES_MAX));
        Self::Failed { detail }
    }
}
