//! Machines that are not in the topology of the plan. No fault affects them.

use std::sync::Arc;

use bursar_agent::{DataDirectory, TokenJoinError};
use bursar_domain::Version;
use bursar_host::World;
use bursar_net::MasterLicenseKey;
use bursar_node::{JoinError, Joining};
use bursar_wire::Secret;
use tokio::time::sleep;

use super::authority_nodes::config_of;
use super::commands::unique_name;
use super::programs::MachinePrograms;
use super::servers::{STOP_DELAY, settings_of};
use super::{Fleet, ProcessLocation, STEP_TIMEOUT, StorageServer, error_text};
use crate::machine::host::Host;
use crate::plan::Role;
use crate::simulation::Simulation;

impl Fleet {
    /// A machine with the correct time.
    pub(super) fn new_host(&self, simulation: &Simulation, name: &str, site: usize) -> Host {
        let knobs = &simulation.plan.knobs;
        let host = Host::new(name, site, knobs.disk_bytes, knobs.job_ms, &self.internet, self.random, &simulation.trace);
        host.clock().correct(simulation.started_at);
        host
    }

    fn new_location(&self, simulation: &Simulation, prefix: &str, role: Role) -> ProcessLocation {
        let process = unique_name(simulation, prefix);
        let programs = MachinePrograms::new(&process, role, &self.new_machines, &simulation.fault_log);
        let host = self.new_host(simulation, &process, 0);
        ProcessLocation { process, host, index: 0, programs, receivers: self.receivers.clone() }
    }

    /// A new storage server that is initialised, but does not run. Without `version`, it has that of the authority.
    pub(crate) async fn spare_server(
        &self,
        simulation: &Simulation,
        license_key: &Arc<MasterLicenseKey>,
        version: Option<Version>,
    ) -> Result<ProcessLocation, String> {
        let location = self.new_location(simulation, "spare-server", Role::StorageServer);
        let server = StorageServer::install(location, Vec::new(), false, self.shared, license_key, &self.secrets);
        server.location.start();
        server.wait_until_initialised().await.map_err(error_text)?;
        let ProcessLocation { process, host, programs, .. } = &server.location;
        host.disable(process);
        sleep(STOP_DELAY).await;
        if let Some(version) = version {
            programs.install_by_hand(Arc::new(host.disks().files(1)), Arc::new(host.disks().volumes()), &version);
        }
        Ok(server.location)
    }

    /// Issues a connection string on a server that does not run. Its former ones become invalid.
    pub(crate) async fn new_connection_string(
        &self,
        simulation: &Simulation,
        server: &ProcessLocation,
    ) -> Result<Secret, String> {
        let issue = async |world: &World| bursar_storage_server::issue(world, &server.root()).map_err(error_text);
        let issued = self.run_command(simulation, server, "connection-string", None, issue).await?;
        self.secrets.text("the connection string of a spare server", issued.line.expose(), &[]);
        Ok(issued.line)
    }

    /// Like [`join_spare_node`](Self::join_spare_node), for a storage server. After a power loss, the command is repeated.
    pub(crate) async fn join_spare_server(
        &self,
        simulation: &Simulation,
        join_token: &Secret,
        power_loss_at_sync: Option<u64>,
    ) -> Result<Option<String>, String> {
        let location = self.new_location(simulation, "spare-server", Role::StorageServer);
        let join = async |world: &World| {
            let root = location.root();
            let directory = DataDirectory::open(Arc::clone(&world.files), &root);
            if directory.and_then(|directory| directory.membership(&directory.server()?)).is_ok_and(|it| it.is_some()) {
                return Ok(None);
            }
            let invitation = join_token.expose().parse().map_err(error_text)?;
            let settings = settings_of(&location, self.shared);
            match Box::pin(bursar_storage_server::join(world, &root, settings, &invitation, STEP_TIMEOUT)).await {
                Ok(_) => Ok(None),
                Err(TokenJoinError::Refused(refusal)) => Ok(Some(refusal.code)),
                Err(error) => Err(error_text(error)),
            }
        };
        self.run_command(simulation, &location, "join", power_loss_at_sync, join).await
    }

    /// Lets a new machine join with a token, but does not start it. Returns the code with which it was refused, if it was.
    pub(crate) async fn join_spare_node(&self, simulation: &Simulation, join_token: &Secret) -> Result<Option<String>, String> {
        let location = self.new_location(simulation, "spare-node", Role::Authority);
        let join = async |world: &World| {
            let (config, invitation) = (config_of(&location, self.shared), join_token.expose().parse().map_err(error_text)?);
            let joining = Joining { world, directory: &location.root(), config, invitation, timeout: STEP_TIMEOUT };
            match Box::pin(bursar_node::join(joining)).await {
                Ok(_) => Ok(None),
                Err(JoinError::Refused { code, .. }) => Ok(Some(code)),
                Err(error) => Err(error_text(error)),
            }
        };
        self.run_command(simulation, &location, "join", None, join).await
    }
}
