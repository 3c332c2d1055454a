//! Checks that a storage server carries out for an authority node.

use bursar_domain::{Cursor, store_point::Findings};
use bursar_net::Address;
use serde::{Deserialize, Serialize};

use crate::Probed;

/// A request from an authority node to a storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AuthorityRequest {
    /// Inspect the path of a new store point.
    Examine {
        /// The absolute path.
        path: String,
    },
    /// Probe some addresses.
    Probe {
        /// The addresses to probe, at most [`PROBED_MAX`](crate::PROBED_MAX).
        addresses: Vec<Address>,
    },
    /// Report how far the server has read the history. Servers before the fifth feature level answer with an error.
    Position,
}

/// A storage server's findings about a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Examined {
    pub findings: Findings,
    /// Reasons against a store point at this path.
    #[serde(rename = "doubts")]
    pub warnings: Vec<PathWarning>,
}

/// A reason against a store point at a path where a directory could be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PathWarning {
    /// The path is inside the server's data directory, or contains it.
    DataDirectory { data_directory: String },
    /// The file system is in memory, so its contents are lost on a restart.
    InMemory,
    /// A disk should be mounted there, but is not.
    Unmounted { mount_point: String },
    /// The path is on the root file system.
    RootFileSystem,
}

/// The response of a storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AuthorityResponse {
    /// The response to [`AuthorityRequest::Examine`] at the first feature level.
    Found(Findings),
    /// The response to [`AuthorityRequest::Examine`] from [`Level::SECOND`](bursar_domain::Level::SECOND) on.
    Examined(Examined),
    /// The response to [`AuthorityRequest::Probe`], in the order of the addresses.
    Probed(Vec<Probed>),
    /// The response to [`AuthorityRequest::Position`]. `None` if the server has no projection yet.
    Position(Option<Cursor>),
    /// The request failed.
    Failed { detail: String },
}
