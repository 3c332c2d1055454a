//! Support bundles.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The part of a support bundle that only the responding node has. It contains names and addresses, but no secrets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NodeReport {
    /// Settings that the node runs with, including the defaults, in the format of `bursar.toml`.
    pub settings: String,
    /// Report of `bursar doctor --json` about the node.
    pub doctor: Value,
    /// Most recent log lines since the node started, oldest first, without the levels `debug` and `trace`.
    pub log: Vec<String>,
}
