//! `bursar authority run`: a node with the web console, and with the doctor and the log in its support bundles.

use std::{path::Path, sync::Arc};

use async_trait::async_trait;
use bursar_api::Routers;
use bursar_console::Console;
use bursar_node::{Extensions, RunError, run_extended};
use bursar_raft::Node;
use serde_json::Value;
use tokio::time::Instant;

use crate::{World, doctor, logging, program::Ended};

/// Like [`bursar_node::run()`], with the console, the doctor and the log of this program.
pub async fn run(world: &World, root: &Path, shutdown_signal: impl Future<Output = &'static str>) -> Result<Ended, RunError> {
    run_watched(world, root, shutdown_signal, |_node| ()).await
}

/// Like [`run`], and passes the started node to `watch`, when its ports are bound and its ledger is open. The program then
/// reports its readiness.
pub async fn run_watched(
    world: &World,
    root: &Path,
    shutdown_signal: impl Future<Output = &'static str>,
    watch: impl FnOnce(&Node),
) -> Result<Ended, RunError> {
    run_extended(world, root, shutdown_signal, watch, Arc::new(ProgramExtensions)).await
}

struct ProgramExtensions;

#[async_trait]
impl Extensions for ProgramExtensions {
    fn add_console(&self, world: &World, Routers { api, devices }: Routers) -> Routers {
        let console = Console::new(api.clone(), Arc::clone(&world.clock), Arc::clone(&world.entropy));
        Routers { api: bursar_api::with_console(api, move |request| console.clone().respond(request)), devices }
    }

    async fn doctor_report(&self, world: &World, root: &Path, deadline: Instant) -> Value {
        doctor::examine_own_node(world, root, deadline).await
    }

    fn recent_log(&self) -> Vec<String> {
        logging::recent_lines()
    }
}
