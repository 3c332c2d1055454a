//! What happens to the machines in an emergency, and the commands that operators run on them.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bursar_backup::SecretKeys;
use bursar_domain::{AuthorityNodeId, ObjectRef, Revision, ServerId, State};
use bursar_host::World;
use bursar_net::tasks;
use bursar_node::DataDirectory;
use bursar_node::recovery::{self, RecoveryOptions, Restoring};
use bursar_wire::client::Client;
use futures_util::future::join_all;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::environment::program;
use super::{AuthorityNode, Fleet, ProcessLocation, SetUpError, error_text, lock, until};
use crate::machine::host::{Exit, Host};
use crate::simulation::Simulation;

/// The delay between stopping a process and using its data.
const STOP_DELAY: Duration = Duration::from_millis(100);
/// A node that runs this long after it has shown a record has it on its disk.
const SYNC_DELAY: Duration = Duration::from_millis(500);
/// The duration of a power loss that interrupts a command.
const OUTAGE: Duration = Duration::from_millis(500);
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
        node.location.host.disable(process);
        sleep(STOP_DELAY).await;
        lock(&node.lifecycle).node = None;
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
        let (name, root, knobs) =
            (unique_name(simulation, &format!("copy-of-{process}")), original.root(), &simulation.plan.knobs);
        let site = simulation.planned(original.host.name()).site;
        let host = Host::new(&name, site, knobs.disk_bytes, knobs.job_ms, &self.internet, self.random, &simulation.trace);
        host.clock().correct(simulation.started_at);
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

    /// Runs a command on the machine of a stopped node, and runs it again after each interruption.
    ///
    /// The futures of commands need not be `Send`, so the caller's task runs them. A process on the machine provides their
    /// environment, and its end interrupts them.
    async fn run_command(
        &self,
        simulation: &Simulation,
        location: &ProcessLocation,
        name: &str,
        power_loss_at_sync: Option<u64>,
        command: impl AsyncFn(&World) -> Result<(), String>,
    ) -> Result<(), String> {
        let (host, name) = (&location.host, unique_name(simulation, name));
        let (sender, mut starts) = mpsc::unbounded_channel();
        let provider = program(location, self.shared.tls, move |world| {
            let (alive, ended) = oneshot::channel::<()>();
            // The receiver exists until the process is disabled.
            let _ = sender.send((world, ended));
            async move {
                let _alive = alive;
                pending::<Result<(), String>>().await
            }
        });
        host.install(&name, None, provider);
        if let Some(nth) = power_loss_at_sync {
            lose_power_at_sync(host, nth);
        }
        host.start(&name);
        loop {
            let (world, ended) = starts.recv().await.expect("the machine keeps the program");
            let result = tokio::select! {
                biased;
                _ = ended => None,
                result = command(&world) => Some(result),
            };
            // The errors after a power loss are not those of the command.
            if let Some(result) = result.filter(|_| host.is_running(&name)) {
                host.disable(&name);
                sleep(STOP_DELAY).await;
                return result;
            }
            simulation.trace.record("check", format_args!("{name} was interrupted"));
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

fn unique_name(simulation: &Simulation, prefix: &str) -> String {
    format!("{prefix}-{}", simulation.started_at.elapsed().as_millis())
}

/// Starts a node after a command, and returns its state.
async fn start(node: &AuthorityNode) -> Result<Arc<State>, String> {
    lock(&node.lifecycle).lost = None;
    node.location.host.enable(&node.location.process);
    until("the only node runs", async || Some(node.running()?.1.latest())).await.map_err(error_text)
}

fn lose_power_at_sync(host: &Host, nth: u64) {
    let (host, power_loss) = (host.clone(), host.disks().power_off_at_sync(nth));
    tasks::spawn(async move {
        if power_loss.await.is_ok() {
            sleep(OUTAGE).await;
            host.power_on();
        }
    });
}
