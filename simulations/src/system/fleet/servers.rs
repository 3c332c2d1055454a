//! The storage servers of a simulated fleet, and the replacement of lost ones.

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bursar_agent::{Issued, MemberError, Settings};
use bursar_net::MasterLicenseKey;
use bursar_storage_server::RunError;
use bursar_wire::Secret;
use bursar_wire::client::{Change, Client, ClientError};
use bursar_wire::query::ReadQuery;
use bursar_wire::servers::{ReplaceServer, Server, ServerCondition, ServerIntent};
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::sleep;

use super::environment::program;
use super::programs::shorten_probation;
use super::{
    CONTROL_PORT, DEVICE_PORT, Fleet, PEER_PORT, ProcessLocation, SECRET_BYTES_MAX, SetUpError, SharedSettings, TRANSFER_PORT,
    VERSION_DIFFERS, error_text, lock, until, until_repaired,
};
use crate::checks::secrets::Secrets;
use crate::faults::nemesis::DueFault;
use crate::machine::host::Program;
use crate::plan::FaultKind;
use crate::simulation::Simulation;

/// The delay between stopping a process and changing its data.
pub(super) const STOP_DELAY: Duration = Duration::from_millis(100);
/// The problem code for a version that does not fit the phase of an upgrade.
const WRONG_PHASE: &str = "wrong_phase";

pub struct StorageServer {
    pub location: ProcessLocation,
    /// The paths of its store points, each on its own disk.
    pub disks: Vec<String>,
    /// Whether it is in the destination that holds the mirrors.
    pub(super) is_offsite: bool,
    /// How it introduces itself, after its data directory was initialised.
    connection_details: Arc<Mutex<Option<ConnectionDetails>>>,
    /// Whether it was removed from the fleet, and has stopped for that reason. It is not restarted then.
    pub(super) is_removed: Arc<AtomicBool>,
    /// Held while another machine replaces it.
    replacing: AsyncMutex<()>,
}

/// How an initialised machine introduces itself to the authority.
#[derive(Clone)]
pub(super) struct ConnectionDetails {
    pub connection_string: Secret,
    /// The unique id of the machine.
    pub guid: String,
}

pub(super) fn settings_of(location: &ProcessLocation, shared: SharedSettings) -> Settings {
    Settings {
        name: location.process.clone(),
        listen: bursar_agent::Listen {
            peer: location.listen_address(PEER_PORT),
            transfer: location.listen_address(TRANSFER_PORT),
            control: location.listen_address(CONTROL_PORT),
            devices: shared.device_port.then(|| location.listen_address(DEVICE_PORT)),
        },
        advertised: bursar_agent::Advertised { primary: location.address(CONTROL_PORT), secondary: None, devices: None },
        authority: Default::default(),
        scrub: shared.scrub,
    }
}

impl StorageServer {
    pub(super) fn install(
        location: ProcessLocation,
        disks: Vec<String>,
        is_offsite: bool,
        shared: SharedSettings,
        license_key: &Arc<MasterLicenseKey>,
        secrets: &Secrets,
    ) -> Self {
        let server = Self {
            location,
            disks,
            is_offsite,
            connection_details: Arc::default(),
            is_removed: Arc::default(),
            replacing: AsyncMutex::default(),
        };
        let program = server.program(shared, license_key, secrets);
        server.location.host.install(&server.location.process, Some(shared.restart_after), program);
        server
    }

    /// The program of its process.
    fn program(&self, shared: SharedSettings, license_key: &Arc<MasterLicenseKey>, secrets: &Secrets) -> Program {
        let location = &self.location;
        let settings = settings_of(location, shared);
        let (license_key, connection_details, root) =
            (Arc::clone(license_key), Arc::clone(&self.connection_details), location.root());
        let (process, secrets, disks) = (location.process.clone(), secrets.clone(), location.host.disks().clone());
        let is_removed = Arc::clone(&self.is_removed);
        program(location, shared.tls, move |environment| {
            let (settings, license_key) = (settings.clone(), Arc::clone(&license_key));
            let (process, secrets, disks) = (process.clone(), secrets.clone(), disks.clone());
            let (connection_details, root, is_removed) = (Arc::clone(&connection_details), root.clone(), Arc::clone(&is_removed));
            async move {
                if lock(&connection_details).is_none() {
                    // An interrupted attempt may have left files.
                    disks.erase(&root);
                    let Issued { line, says } =
                        bursar_storage_server::make(&environment, &root, settings, &license_key).map_err(error_text)?;
                    secrets.text(format_args!("the connection string of {process}"), line.expose(), &[]);
                    secrets.text(format_args!("the secret of {process}"), says.secret.expose(), &[]);
                    let key_file = root.join("node.key");
                    let key = environment.files.read_private(&key_file, SECRET_BYTES_MAX).map_err(error_text)?;
                    let key = String::from_utf8_lossy(&key);
                    secrets.private_key(format_args!("the key of {process}"), &key, &[key_file]);
                    *lock(&connection_details) = Some(ConnectionDetails { connection_string: line, guid: says.guid.to_string() });
                }
                shorten_probation(&*environment.files, &root).map_err(error_text)?;
                let ended = bursar_storage_server::run(&environment, &root, pending()).await;
                if let Err(RunError::Member(MemberError::Excluded)) = &ended {
                    is_removed.store(true, Ordering::Relaxed);
                    // Service managers do not restart it after this exit code.
                    return pending().await;
                }
                ended.map(drop).map_err(error_text)
            }
        })
    }

    /// Waits until the data directory is initialised.
    pub(super) async fn wait_until_initialised(&self) -> Result<ConnectionDetails, SetUpError> {
        until("a storage server is initialised", async || lock(&self.connection_details).clone()).await
    }

    /// Stops the process and erases its data. Once it is enabled, it runs as a new machine.
    async fn erase(&self) {
        let ProcessLocation { process, host, .. } = &self.location;
        host.disable(process);
        sleep(STOP_DELAY).await;
        host.disks().erase(&self.location.root());
        *lock(&self.connection_details) = None;
    }
}

impl Fleet {
    /// Erases the data of a storage server, and replaces it after `duration` with a new machine that has the same disks. Returns
    /// when the new machine is online, or the server was removed.
    ///
    /// # Errors
    /// If the replacement fails.
    pub async fn replace(
        &self,
        simulation: &Simulation,
        client: &Client,
        process: &str,
        duration: Duration,
        due_fault: &mut DueFault<'_>,
    ) -> Result<(), SetUpError> {
        let (id, server) = self.server_of(process);
        let host = &server.location.host;
        let _guard = server.replacing.lock().await;
        // Until the replacement is online, the authority correctly reports the server as offline.
        let _active_fault = simulation.fault_log.begin(&FaultKind::LostServer { process: process.to_owned() });
        server.erase().await;
        due_fault.record_injection();
        sleep(duration).await;
        host.enable(process);
        let mut details = server.wait_until_initialised().await?;
        let path = format!("servers/{id}");
        until_repaired(simulation, "a lost storage server is replaced", async || {
            let now: Server = client.get(&path, &ReadQuery::default()).await.ok()?.json().ok()?;
            if now.intent == ServerIntent::Removed {
                // The replacement is no longer needed.
                host.disable(process);
                server.is_removed.store(true, Ordering::Relaxed);
                return Some(());
            }
            if now.guid == details.guid {
                return (now.condition == ServerCondition::Online).then_some(());
            }
            // The request is refused until the authority has noticed that the old machine is offline. The next poll shows the
            // result.
            let replacing = ReplaceServer { connection_string: details.connection_string.clone() };
            let replaced = client.post(&format!("{path}/replace"), &replacing, Change::default()).await;
            if replaced.is_err_and(|error| needs_other_version(&error)) {
                // The authority was upgraded meanwhile. The new machine gets a current version.
                server.erase().await;
                host.enable(process);
                details = server.wait_until_initialised().await.ok()?;
            }
            None
        })
        .await
    }

    fn server_of(&self, process: &str) -> (u64, &StorageServer) {
        let numbered = (1..).zip(&self.storage_servers);
        let mut found = numbered.filter(|(_, server)| server.location.process == process);
        found.next().expect("the plan contains the storage server")
    }
}

/// Reports whether a new machine was refused because of its version.
fn needs_other_version(error: &ClientError) -> bool {
    matches!(error, ClientError::Problem { problem, .. } if [VERSION_DIFFERS, WRONG_PHASE].contains(&problem.code.as_str()))
}
