//! What the program adds to a node. The console and the doctor are clients of a node, so this crate does not depend on them.

use std::path::Path;

use async_trait::async_trait;
use bursar_api::Routers;
use bursar_host::World;
use serde_json::Value;
use tokio::time::Instant;

/// The parts of a running node that come from the program; see [`run_extended`](crate::run_extended).
#[async_trait]
pub trait Extensions: Send + Sync {
    /// Adds the web console to the HTTP services.
    fn add_console(&self, world: &World, routers: Routers) -> Routers;

    /// The doctor's report about the node in `root`, for a support bundle.
    async fn doctor_report(&self, world: &World, root: &Path, deadline: Instant) -> Value;

    /// The most recent log lines of the process, oldest first, for a support bundle.
    fn recent_log(&self) -> Vec<String>;
}

/// A node without a console, whose support bundle has only its settings.
pub(crate) struct NoExtensions;

#[async_trait]
impl Extensions for NoExtensions {
    fn add_console(&self, _world: &World, routers: Routers) -> Routers {
        routers
    }

    async fn doctor_report(&self, _world: &World, _root: &Path, _deadline: Instant) -> Value {
        Value::Null
    }

    fn recent_log(&self) -> Vec<String> {
        Vec::new()
    }
}
