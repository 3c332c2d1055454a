//! The credentials file: written by `bursar demo`, read by `bursar login`.

use serde::{Deserialize, Serialize};

use crate::Secret;

/// The addresses of a cluster and a token. A file with it must be readable by its owner only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credentials {
    /// The API URL of one node, for programs that support only one.
    pub url: String,
    /// The API URLs of all nodes.
    pub urls: Vec<String>,
    pub token: Secret,
}
