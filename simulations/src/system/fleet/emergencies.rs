//! What happens to the machines in an emergency, and the commands that operators run on them.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bursar_backup::SecretKeys;
use bursar_domain::{AuthorityNodeId, ObjectRef, Revision, ServerId, State};
use bursar_host::World;
use bursar_node::DataDirectory;
use bursar_node::recovery::{self, RecoveryOptions, Restoring};
use bursar_wire::client::Client;
use futures_util::future::join_all;
use tokio::time::sleep;

use super::commands::unique_name;
use super::environment::program;
use super::servers::STOP_DELAY;
use super::{AuthorityNode, Fleet, SECRET_BYTES_MAX, SetUpError, error_text, lock, until};
use crate::machine::host::{Exit, Host};
use crate::simulation::Simulation;

/// A node that runs this long after it has shown a record has it on its disk.
const SYNC_DELAY: Duration = Duration::from_millis(500);
/// The place of a backup that is restored.
const BACKUP_FILE: &str = "/var/lib/authority.backup";

impl Fleet {
    /// Erases all nodes, and restores a backup in place of the node of `process`. Returns the state with which it starts.
    ///
    /// # Errors
    /// If the restore fails, or the node does not start.
    pub async fn restore(
        &self,
        simulation: &Simulation,
        process: &str,
        backup: &[u8],
        keys: &SecretKeys,
        power_loss_at_sync: Option<u64>,
    ) -> Result<Arc<State>, String> {
        let node = self.node_of(process);
        let (host, root) = (&node.location.host, node.location.root());
        let read_config = async || DataDirectory::read_config(&host.disks().files(1), &root).ok();
        let config = until("the settings of a node are read", read_config).await.map_err(error_text)?;
        join_all(self.authority_nodes.iter().map(|lost| self.erase(lost))).await;
        let restore = async |world: &World| -> Result<(), String> {
            // An interrupted attempt may have been complete.
            if DataDirectory::exists(world, &root).map_err(error_text)? {
                return Ok(());
            }
            let file = Path::new(BACKUP_FILE);
            world.files.write_atomic(file, backup).map_err(error_text)?;
            let restoring = Restoring { backup: file, keys, directory: &root, config: config.clone(), with_setup_secret: false };
            Box::pin(recovery::restore(world, restoring)).await.map(drop).map_err(error_text)
        };
        self.run_command(simulation, &node.location, "restore", power_loss_at_sync, restore).await?;
        start(node).await
    }

    /// Stops the node of `process`, and returns a state that it has on its disk.
    ///
    /// # Errors
    /// If it does not run as a member.
    pub async fn stop_survivor(&self, process: &str) -> Result<Arc<State>, SetUpError> {
        self.stop_survivor_after(process, Revision::ZERO).await
    }

    /// Like [`stop_survivor`](Self::stop_survivor), once the node has reached a revision.
    pub(crate) async fn stop_survivor_after(&self, process: &str, revision: Revision) -> Result<Arc<State>, SetUpError> {
        let node = self.node_of(process);
        let stored = until("the survivor runs as a member", async || {
            let (start, state) = node.running().map(|(start, running)| (start, running.latest()))?;
            let is_member = state.authority_nodes().get(AuthorityNodeId(node.id())).is_some();
            sleep(SYNC_DELAY).await;
            // It must still have the last record of that state.
            let is_kept = node.running().is_some_and(|(again, now)| again == start && now.latest().floor() < state.revision());
            (is_member && state.revision() >= revision && is_kept).then_some(state)
        });
        let stored = stored.await?;
        stop(node).await;
        Ok(stored)
    }

    /// Erases all other nodes, and recovers the stopped node of `process`. Returns the state with which it starts.
    ///
    /// # Errors
    /// If the recovery fails, or the node does not start.
    pub async fn recover(
        &self,
        simulation: &Simulation,
        process: &str,
        power_loss_at_sync: Option<u64>,
    ) -> Result<Arc<State>, String> {
        let node = self.node_of(process);
        let root = node.location.root();
        join_all(self.other_nodes(process).into_iter().map(|lost| self.erase(lost))).await;
        let recover = async |world: &World| -> Result<(), String> {
            let mut recovered = Box::pin(recovery::recover(world, &root, RecoveryOptions::default())).await;
            // Storage servers may be down, too. The operator knows that the other nodes are lost.
            if matches!(recovered, Err(recovery::RecoveryError::PerhapsCutOff { .. })) {
                let forced = RecoveryOptions { ignores_later_epoch: true, ..RecoveryOptions::default() };
                recovered = Box::pin(recovery::recover(world, &root, forced)).await;
            }
            recovered.map(drop).map_err(error_text)
        };
        self.run_command(simulation, &node.location, "recover", power_loss_at_sync, recover).await?;
        start(node).await
    }

    /// Stops all nodes at once, and copies their data directories to new machines.
    pub(crate) async fn copy_all_nodes(&self, simulation: &Simulation) -> Vec<Host> {
        self.stop_all_nodes().await;
        let copy_of = |AuthorityNode { location, .. }: &AuthorityNode| {
            let copy = self.new_host(simulation, &unique_name(simulation, &format!("copy-of-{}", location.process)), 0);
            location.host.disks().copy_directory(&location.root(), copy.disks());
            location.host.enable(&location.process);
            copy
        };
        self.authority_nodes.iter().map(copy_of).collect()
    }

    /// Starts all nodes from the copies of their data directories.
    pub(crate) async fn return_to_copies(&self, copies: &[Host]) {
        self.stop_all_nodes().await;
        for (AuthorityNode { location, .. }, copy) in self.authority_nodes.iter().zip(copies) {
            location.host.disks().erase(&location.root());
            copy.disks().copy_directory(&location.root(), location.host.disks());
            location.host.enable(&location.process);
        }
    }

    async fn stop_all_nodes(&self) {
        join_all(self.authority_nodes.iter().map(stop)).await;
    }

    /// Stops a node, has it write a new setup secret, and starts it again.
    pub(crate) async fn new_setup_secret(&self, simulation: &Simulation, node: &AuthorityNode) -> Result<String, String> {
        stop(node).await;
        let write = async |world: &World| {
            let file = recovery::new_setup_secret(world, &node.location.root()).map_err(error_text)?;
            let secret = world.files.read_private(&file, SECRET_BYTES_MAX).map_err(error_text)?;
            let secret = String::from_utf8_lossy(&secret).into_owned();
            self.secrets.text("a new setup secret", &secret, &[file]);
            Ok(secret)
        };
        let secret = self.run_command(simulation, &node.location, "new-setup-secret", None, write).await?;
        start(node).await.map(|_| secret)
    }

    /// Adds the erased nodes to the cluster of the node of `process`.
    ///
    /// # Errors
    /// If one of them does not become a voter.
    pub async fn add_other_nodes(&self, client: &Client, process: &str) -> Result<(), SetUpError> {
        for node in self.other_nodes(process) {
            self.add_node(client, node).await?;
        }
        Ok(())
    }

    /// The object of a process in the ledger.
    pub fn object_of(&self, process: &str) -> ObjectRef {
        match self.server_id(process) {
            Some(server) => server.into(),
            None => AuthorityNodeId(self.node_of(process).id()).into(),
        }
    }

    /// Starts a copy of the data directory of `process` on a new machine, and waits until it is refused as a clone.
    ///
    /// # Errors
    /// If the copy continues, or ends for another reason.
    pub async fn start_copy(&self, simulation: &Simulation, process: &str) -> Result<(), String> {
        let server = self.server_id(process);
        let original = server.map_or_else(|| &self.node_of(process).location, |server| self.location_of(server));
        let (name, root) = (unique_name(simulation, &format!("copy-of-{process}")), original.root());
        let host = self.new_host(simulation, &name, simulation.planned(original.host.name()).site);
        original.host.disks().copy_directory(&root, host.disks());
        let is_server = server.is_some();
        let copy = program(original, self.shared.tls, move |world| {
            let root = root.clone();
            async move {
                if is_server {
                    match bursar_storage_server::run(&world, &root, pending()).await {
                        Err(bursar_storage_server::RunError::Cloned(_)) => Ok(()),
                        ended => Err(format!("{:?}", ended.map(drop))),
                    }
                } else {
                    match bursar_node::run(&world, &root, pending()).await {
                        Err(bursar_node::RunError::Cloned(_)) => Ok(()),
                        ended => Err(format!("{:?}", ended.map(drop))),
                    }
                }
            }
        });
        host.install(&name, None, copy);
        host.start(&name);
        match until("the copy is refused", async || host.exits(&name).pop()).await.map_err(error_text)? {
            Exit::Done => Ok(()),
            exit => Err(format!("the copy was not refused as a clone, but ended: {exit:?}")),
        }
    }

    fn other_nodes(&self, process: &str) -> Vec<&AuthorityNode> {
        self.authority_nodes.iter().filter(|node| node.location.process != process).collect()
    }

    fn server_id(&self, process: &str) -> Option<ServerId> {
        let mut numbered = (1..).zip(&self.storage_servers);
        numbered.find(|(_, server)| server.location.process == process).map(|(id, _)| ServerId(id))
    }
}

async fn stop(node: &AuthorityNode) {
    node.location.host.disable(&node.location.process);
    sleep(STOP_DELAY).await;
    lock(&node.lifecycle).node = None;
}

/// Starts a node after a command, and returns its state.
async fn start(node: &AuthorityNode) -> Result<Arc<State>, String> {
    lock(&node.lifecycle).lost = None;
    node.location.host.enable(&node.location.process);
    until("the only node runs", async || Some(node.running()?.1.latest())).await.map_err(error_text)
}
