//! The fleet of a simulation: the production programs, installed on simulated machines.

mod authority_nodes;
mod backup;
mod certificates;
mod commands;
mod emergencies;
mod environment;
mod members;
mod programs;
mod servers;
mod sites;
mod spare_machines;

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bursar_agent::{ProjectionFile, Saved, ScrubSettings};
use bursar_archives::{ArchiveClient, ClientError as ArchiveError, Endpoint};
use bursar_domain::server::Server;
use bursar_domain::upgrade::Machine;
use bursar_domain::{ServerId, State, Timestamp, Version};
use bursar_net::{Address, BoxedStream, Files, MasterLicenseKey, Transport, Trust, WallClock};
use bursar_node::{Checkpoints, FleetTiming, RaftTiming};
use bursar_protocol::SignedTicket;
use bursar_wire::Secret;
use bursar_wire::client::{Change, Client, ClientConfig, ClientError, ClientParts, NodeUrl};
use bursar_wire::destinations::{CreateDestination, Destination};
use bursar_wire::operations::{Operation, OperationStatus};
use bursar_wire::query::ReadQuery;
use bursar_wire::servers::AddServer;
use bursar_wire::sites::{CreateSite, Site};
use bursar_wire::store_points::{CreateStorePoint, StorePoint, StorePointCondition};
use bursar_wire::tokens::{IssueToken, IssuedToken};
use futures_util::future::try_join_all;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, sleep};

use crate::checks::copies::Readings;
use crate::checks::secrets::Secrets;
use crate::machine::clock::HostClock;
use crate::machine::disk::Disks;
use crate::machine::entropy::HostEntropy;
use crate::machine::host::Host;
use crate::machine::network::{HostId, Internet};
use crate::plan::{Plan, Role};
use crate::runtime::random::RandomStreams;
use crate::simulation::Simulation;
use crate::system::receivers::Receivers;
use crate::workload::OFFSITE;
use programs::{MachinePrograms, NewMachines};
use servers::{ConnectionDetails, STOP_DELAY};

pub use authority_nodes::AuthorityNode;
pub use servers::StorageServer;

/// The default ports, for the first process on a machine. Those of each further process are `PORT_STEP` higher.
const PEER_PORT: u16 = 4283;
const API_PORT: u16 = 4285;
const TRANSFER_PORT: u16 = 4286;
const DEVICE_PORT: u16 = 4287;
const CONTROL_PORT: u16 = 4288;
const PORT_STEP: u16 = 10;
/// The timeout for each step of the setup, during which no faults occur.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The interval of the scrub in a plan with mirrors. Nothing else finds a flipped bit in a mirror.
const SCRUB_SECONDS: NonZeroU32 = NonZeroU32::new(20).expect("it is not 0");
const SECRET_BYTES_MAX: usize = 1 << 10;
const CERTIFICATE_BYTES_MAX: usize = 1 << 16;
/// The code of the error for a new machine whose version differs from that of the authority.
const VERSION_DIFFERS: &str = "version_differs";

/// Why the setup of the fleet failed, although no fault was injected.
#[derive(Debug, thiserror::Error)]
pub enum SetUpError {
    #[error("error while {0}: {1}")]
    RequestFailed(&'static str, ClientError),
    #[error("timed out after {timeout_s} s waiting until {0}", timeout_s = STEP_TIMEOUT.as_secs())]
    TimedOut(&'static str),
    /// A file that a program should have written cannot be read.
    #[error(transparent)]
    File(#[from] bursar_net::FileError),
}

/// A process of the plan, and the machine on which it runs.
#[derive(Clone)]
pub struct ProcessLocation {
    /// The name of the process in the plan.
    pub process: String,
    pub host: Host,
    /// The index of the process on its machine, which determines its ports.
    index: u16,
    /// The versions that it can run.
    programs: MachinePrograms,
    /// Where its notifications go.
    receivers: Receivers,
}

/// The processes of a plan.
pub struct Fleet {
    /// The authority nodes. The first one is at index 0.
    pub authority_nodes: Vec<AuthorityNode>,
    /// The storage servers. Server 1 is at index 0.
    pub storage_servers: Vec<StorageServer>,
    /// All secrets that must not leak.
    pub secrets: Secrets,
    /// The mail server and the webhook.
    pub receivers: Receivers,
    pub(crate) readings: Readings,
    internet: Internet,
    random: RandomStreams,
    /// The clock of the API clients.
    clock: HostClock,
    shared: SharedSettings,
    /// The machine on which API clients run.
    client_host: HostId,
    /// Held while a node is added or removed. If several nodes lost their data at a time, acknowledged writes could be lost.
    membership_change: AsyncMutex<()>,
    new_machines: NewMachines,
    last_transfer: Mutex<Option<LeadershipTransfer>>,
}

/// One that an operator has asked for.
#[derive(Clone, Copy)]
pub(crate) enum LeadershipTransfer {
    Running,
    EndedAt(tokio::time::Instant),
}

/// Creates API clients that share a source of randomness.
pub struct ClientFactory {
    config: ClientConfig,
    parts: ClientParts,
    /// For connections to storage servers.
    transport: Arc<dyn Transport>,
    /// The ports at which the storage servers serve devices, apart from those for mirrors.
    servers: Vec<Address>,
    offsite_servers: Vec<Address>,
    clock: HostClock,
}

impl ClientFactory {
    pub fn client(&self) -> Client {
        self.client_with(self.config.token.clone())
    }

    /// Creates a client that uses another token.
    pub fn client_with(&self, token: Option<Secret>) -> Client {
        let config = ClientConfig { token, ..self.config.clone() };
        Client::new(config, self.parts.clone()).expect("there are nodes, and with TLS a trusted CA")
    }

    /// Creates a client that knows only one node. Its number wraps around.
    pub(crate) fn client_of_one_node(&self, node: u64, timeout: Duration) -> Client {
        let node = self.config.nodes[(node % self.config.nodes.len() as u64) as usize].clone();
        let config = ClientConfig { nodes: vec![node], timeout, ..self.config.clone() };
        Client::new(config, self.parts.clone()).expect("there is a node, and with TLS a trusted CA")
    }

    /// Connects to a storage server as a device.
    pub async fn archive_client(&self, endpoint: Endpoint, ticket: SignedTicket) -> Result<ArchiveClient, ArchiveError> {
        ArchiveClient::connect(Arc::clone(&self.parts.network), &*self.transport, endpoint, ticket).await
    }

    /// Connects like a client whose URL has a name for all storage servers: it tries one after the other.
    pub async fn connect_to_any_server(&self, first: usize, authorities_pem: &str) -> Option<BoxedStream> {
        self.connect_to_one_of(&self.servers, first, authorities_pem).await
    }

    /// The same in the destination that holds the mirrors.
    pub(crate) async fn connect_to_offsite_server(&self, first: usize, authorities_pem: &str) -> Option<BoxedStream> {
        self.connect_to_one_of(&self.offsite_servers, first, authorities_pem).await
    }

    async fn connect_to_one_of(&self, servers: &[Address], first: usize, authorities_pem: &str) -> Option<BoxedStream> {
        let connector = self.transport.connect_as_device(authorities_pem).ok()?;
        for address in servers.iter().cycle().skip(first).take(servers.len()) {
            if let Ok(stream) = self.parts.network.connect(address).await {
                return connector.connect_to_any(stream).await.ok().map(|(stream, _)| stream);
            }
        }
        None
    }

    /// The correct time.
    pub fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_unix_ms())
    }
}

/// The credentials of an API client.
#[derive(Clone)]
pub struct ClientCredentials {
    /// The id of the token.
    pub token_id: u64,
    token: Secret,
    ca_pem: Arc<[u8]>,
}

impl Fleet {
    /// Installs the programs of a plan without starting them.
    pub fn install(simulation: &Simulation, license_key: &Arc<MasterLicenseKey>) -> Self {
        let restart_after = Duration::from_millis(simulation.plan.knobs.restart_after_ms);
        let heartbeat_ms = simulation.plan.knobs.heartbeat_ms;
        let raft = RaftTiming { heartbeat_ms, election_ms_min: 4 * heartbeat_ms, election_ms_max: 8 * heartbeat_ms };
        let checkpoints = Checkpoints { every: simulation.plan.knobs.checkpoint_every, log_kept: simulation.plan.knobs.log_kept };
        let fleet = FleetTiming { detection_window_ms: simulation.plan.knobs.detection_window_ms };
        let (tls, device_port) = (simulation.plan.knobs.tls, simulation.plan.knobs.device_port);
        let mut scrub = ScrubSettings::default();
        if simulation.plan.has_mirrors() {
            scrub.interval_seconds = SCRUB_SECONDS;
        }
        let shared = SharedSettings { raft, checkpoints, fleet, tls, device_port, scrub, restart_after };
        let secrets = Secrets::default();
        secrets.text("the master license key", license_key.as_str(), &[]);
        let receivers = Receivers::new(simulation.random.stream("receivers"), &simulation.fault_log, &simulation.trace, &secrets);
        let new_machines = NewMachines::of_release(simulation.plan.knobs.first_release);
        let (mut authority_nodes, mut storage_servers) = (Vec::new(), Vec::new());
        for planned in &simulation.plan.topology.hosts {
            for (index, process) in (0..).zip(&planned.processes) {
                let (name, host) = (process.name.clone(), simulation.host(&planned.name).clone());
                let programs = MachinePrograms::new(&name, process.role, &new_machines, &simulation.fault_log);
                let location = ProcessLocation { process: name, host, index, programs, receivers: receivers.clone() };
                match process.role {
                    Role::Authority => {
                        let (founds, votes) = (authority_nodes.is_empty(), simulation.plan.is_voter(&process.name));
                        authority_nodes.push(AuthorityNode::install(location, founds, votes, shared, license_key, &secrets));
                    }
                    Role::StorageServer => {
                        let own = |path: &&String| path.contains(&format!("/{}/", process.name));
                        let disks = planned.disks.iter().filter(own).cloned().collect();
                        storage_servers.push(StorageServer::install(
                            location,
                            disks,
                            planned.is_offsite,
                            shared,
                            license_key,
                            &secrets,
                        ));
                    }
                }
            }
        }
        let (client_host, internet, random) = (simulation.client_host, simulation.internet.clone(), simulation.random);
        let (clock, membership_change) = (simulation.clock.clone(), AsyncMutex::default());
        Self {
            authority_nodes,
            storage_servers,
            secrets,
            receivers,
            readings: Readings::default(),
            internet,
            random,
            clock,
            shared,
            client_host,
            membership_change,
            new_machines,
            last_transfer: Mutex::default(),
        }
    }

    pub(crate) fn last_transfer(&self) -> MutexGuard<'_, Option<LeadershipTransfer>> {
        self.last_transfer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Founds the cluster and adds all nodes and servers, except the nodes that join later according to the plan. Creates a store
    /// point on each disk of each server. No faults may occur meanwhile.
    pub async fn set_up(&self, plan: &Plan) -> Result<ClientCredentials, SetUpError> {
        let credentials = self.found().await?;
        let client = self.client("set-up", &credentials, 0);
        for node in self.authority_nodes[1..].iter().filter(|node| !plan.joins_late(&node.location.process)) {
            self.add_node(&client, node).await?;
        }
        let destination = self.create_site(&client, "Home", "Main").await?;
        // For the services, whose changes then do not concern storage servers.
        self.create_site(&client, "Branch", "Second").await?;
        if self.storage_servers.iter().any(|server| server.is_offsite) {
            self.create_site(&client, "Remote", "Offsite").await?;
        }
        for server in &self.storage_servers {
            server.location.start();
        }
        let mut joining = Vec::new();
        for server in &self.storage_servers {
            let ConnectionDetails { connection_string, .. } = server.wait_until_initialised().await?;
            // One after the other, because servers are numbered in the order in which they are added.
            let destination = if server.is_offsite { OFFSITE } else { destination };
            let operation = self.add_server(&client, destination, connection_string).await?;
            joining.push(self.complete_join(&client, server, operation));
        }
        try_join_all(joining).await?;
        Ok(credentials)
    }

    async fn found(&self) -> Result<ClientCredentials, SetUpError> {
        let first = &self.authority_nodes[0];
        first.location.start();
        let files = first.location.host.disks().files(1);
        let path_in_root = |name: &str| first.location.root().join(name);
        until("the data directory of the first node is initialised", async || first.running()).await?;
        let ca_pem: Arc<[u8]> = files.read(&path_in_root("ca.crt"), CERTIFICATE_BYTES_MAX)?.into();
        let secret = files.read_private(&path_in_root("setup-secret"), SECRET_BYTES_MAX)?;
        let setup_secret = Secret::new(String::from_utf8_lossy(&secret).into_owned());
        self.secrets.text("the setup secret", setup_secret.expose(), &[path_in_root("setup-secret")]);
        let anonymous = ClientCredentials { token_id: 0, token: Secret::new(String::new()), ca_pem: Arc::clone(&ca_pem) };
        let client = self.client("founder", &anonymous, 0);
        let setup_secret = Some(setup_secret);
        let request = IssueToken { name: "operator".into(), expires_at: None, setup_secret, service: false, grants: None };
        let issued = until("the first node is ready", async || client.probe("/readyz").await.ok());
        issued.await?;
        let issued = attempt("creating the first token", client.post("tokens", &request, Change::default())).await?;
        let issued: IssuedToken = checked("creating the first token", issued.json())?;
        self.secrets.text("the operators' token", issued.secret.expose(), &[]);
        Ok(ClientCredentials { token_id: issued.id, token: issued.secret, ca_pem })
    }

    /// Creates a site with a destination, and returns the number of the destination.
    async fn create_site(&self, client: &Client, name: &str, destination: &str) -> Result<u64, SetUpError> {
        let site = CreateSite { name: name.into(), expected_latency_ms: 2 };
        let site: Site =
            checked("creating a site", attempt("creating a site", client.post("sites", &site, Change::default())).await?.json())?;
        let destination = CreateDestination { name: destination.into(), site: Some(site.id), ..CreateDestination::default() };
        let created = attempt("creating a destination", client.post("destinations", &destination, Change::default())).await?;
        let created: Destination = checked("creating a destination", created.json())?;
        Ok(created.id)
    }

    /// Adds a storage server, and returns the operation that tracks its joining.
    async fn add_server(&self, client: &Client, destination: u64, connection_string: Secret) -> Result<Operation, SetUpError> {
        let path = format!("destinations/{destination}/servers");
        let adding = AddServer { connection_string, name: None };
        let added = attempt("adding a server", client.post(&path, &adding, Change::default())).await?;
        checked("adding a server", added.json())
    }

    /// Waits until a server has joined, and creates a store point on each of its disks.
    async fn complete_join(&self, client: &Client, server: &StorageServer, operation: Operation) -> Result<(), SetUpError> {
        until("a server has joined", async || {
            let path = format!("operations/{}", operation.id);
            let now: Operation = client.get(&path, &ReadQuery::default()).await.ok()?.json().ok()?;
            (now.status == OperationStatus::Succeeded).then_some(())
        })
        .await?;
        let id = operation.task.object.id;
        for (number, path) in (1..).zip(&server.disks) {
            self.create_store_point(client, id, format!("archives-{number}"), path.clone()).await?;
        }
        Ok(())
    }

    async fn create_store_point(&self, client: &Client, server: u64, name: String, path: String) -> Result<(), SetUpError> {
        const CREATING: &str = "creating a store point";
        let request = CreateStorePoint { name, path, notes: String::new(), quota_bytes: None };
        let created =
            attempt(CREATING, client.post(&format!("servers/{server}/store-points"), &request, Change::default())).await?;
        let created: StorePoint = checked(CREATING, created.json())?;
        until("a store point is online", async || {
            let path = format!("store-points/{}", created.id);
            let now: StorePoint = client.get(&path, &ReadQuery::default()).await.ok()?.json().ok()?;
            (now.condition == StorePointCondition::Online).then_some(())
        })
        .await
    }

    /// Creates an API client called `name`, which starts with the node at index `first`.
    pub fn client(&self, name: &str, credentials: &ClientCredentials, first: usize) -> Client {
        self.client_factory(name, credentials, first).client()
    }

    /// Like [`client`](Self::client), for several clients.
    pub fn client_factory(&self, name: &str, credentials: &ClientCredentials, first: usize) -> ClientFactory {
        let url = |node: &AuthorityNode| NodeUrl::new(self.shared.tls, node.location.address(API_PORT));
        let mut nodes: Vec<NodeUrl> = self.authority_nodes.iter().map(url).collect();
        let count = nodes.len();
        nodes.rotate_left(first % count);
        let trust = self.shared.tls.then(|| {
            let clock = Arc::new(self.clock.clone());
            Trust::in_authorities(&credentials.ca_pem, clock).expect("a node has a valid CA certificate")
        });
        let parts = ClientParts {
            network: Arc::new(self.internet.of(self.client_host)),
            entropy: Arc::new(HostEntropy::new(self.random.stream(&format!("operator/{name}")))),
            trust,
        };
        let token = (!credentials.token.expose().is_empty()).then(|| credentials.token.clone());
        let transport = environment::transport(self.shared.tls, Arc::new(self.clock.clone()));
        let port = if self.shared.device_port { DEVICE_PORT } else { TRANSFER_PORT };
        let [servers, offsite_servers] = [false, true].map(|is_offsite| {
            let servers = self.storage_servers.iter().filter(|server| server.is_offsite == is_offsite);
            servers.map(|server| server.location.address(port)).collect()
        });
        ClientFactory {
            config: ClientConfig::new(nodes, token),
            parts,
            transport,
            servers,
            offsite_servers,
            clock: self.clock.clone(),
        }
    }

    /// All processes, each with its machine.
    pub fn processes(&self) -> impl Iterator<Item = (&Host, &str)> {
        let nodes = self.authority_nodes.iter().map(|node| &node.location);
        let servers = self.storage_servers.iter().map(|server| &server.location);
        nodes.chain(servers).map(|location| (&location.host, location.process.as_str()))
    }

    /// The servers of the ledger that a process of the plan runs. Sequels add others, which never join.
    pub(crate) fn planned_servers<'s>(&self, state: &'s State) -> impl Iterator<Item = &'s Server> + use<'s> {
        state.servers().iter().take(self.storage_servers.len()).map(|row| &**row)
    }

    /// The name of the process that runs a storage server.
    pub fn process_of(&self, server: ServerId) -> &str {
        &self.location_of(server).process
    }

    /// The disks of the machine that runs a storage server.
    pub fn disks_of(&self, server: ServerId) -> &Disks {
        self.location_of(server).host.disks()
    }

    /// Whether a storage server was started with this version, and may still return to its former one.
    pub(crate) fn is_on_trial(&self, server: ServerId, version: &Version) -> bool {
        self.location_of(server).programs.is_on_trial(version)
    }

    /// The newest version that the machines of a storage server have ever started.
    pub(crate) fn newest_version_of(&self, server: ServerId) -> Version {
        self.location_of(server).programs.newest_version()
    }

    pub(crate) fn location_of(&self, server: ServerId) -> &ProcessLocation {
        let index = usize::try_from(server.0 - 1).expect("few servers");
        &self.storage_servers[index].location
    }

    /// Installs a version by hand, and restarts the machine's process.
    pub async fn install_by_hand(&self, machine: impl Into<Machine>, version: &Version) {
        let location = match machine.into() {
            Machine::Server(server) => Some(self.location_of(server)),
            Machine::AuthorityNode(id) => self.authority_nodes.iter().find(|node| node.id() == id.0).map(|node| &node.location),
        };
        let Some(ProcessLocation { process, host, programs, .. }) = location else { return };
        host.disable(process);
        sleep(STOP_DELAY).await;
        programs.install_by_hand(Arc::new(host.disks().files(1)), Arc::new(host.disks().volumes()), version);
        host.enable(process);
    }

    /// Installs a version with the package manager of a storage server. The server keeps running its own.
    pub(crate) fn install_package(&self, server: ServerId, version: Version) {
        self.location_of(server).programs.install_package(version);
    }

    /// Makes operators install current versions on new machines from now on.
    pub fn update_new_machines(&self, state: &State) {
        self.new_machines.update(state);
    }

    /// Returns the projection that a storage server has stored, or `None` if it has received nothing yet.
    pub fn stored_projection(&self, server: ServerId) -> Result<Option<Saved>, String> {
        let location = self.location_of(server);
        let files: Arc<dyn Files> = Arc::new(location.host.disks().files(1));
        let directory = bursar_agent::DataDirectory::open(Arc::clone(&files), &location.root()).map_err(error_text)?;
        let store = directory.server().map_err(error_text)?.identity.store;
        ProjectionFile::new(files, location.root().join("projection"), store).load().map_err(error_text)
    }

    /// Reports whether a storage server has stopped because it was removed.
    pub fn has_stopped_as_removed(&self, server: ServerId) -> bool {
        let index = usize::try_from(server.0 - 1).expect("few servers");
        self.storage_servers[index].is_removed.load(Ordering::Relaxed)
    }

    /// The silence after which a storage server counts as offline, in milliseconds.
    pub fn detection_window_ms(&self) -> u64 {
        self.shared.fleet.detection_window_ms
    }

    /// The node that considers itself the leader. If there are several, the one with the newest term.
    pub fn leader(&self) -> Option<&AuthorityNode> {
        let leading = self.authority_nodes.iter().filter_map(|member| {
            let status = member.running()?.1.status();
            (status.role == bursar_raft::RaftRole::Leader).then_some((status.term, member))
        });
        leading.max_by_key(|(term, _)| *term).map(|(_, member)| member)
    }

    /// Registers the private key of the cluster's certificate authority as a secret. It is only stored encrypted.
    pub fn register_authority_key(&self, state: &State) {
        if let Some(key) = self.authority_key(state) {
            self.secrets.private_key("the key of the cluster's certificate authority", &key, &[]);
        }
    }

    pub(crate) fn authority_key(&self, state: &State) -> Option<String> {
        self.authority_nodes.iter().find_map(|node| node.authority_key(state))
    }
}

/// The settings that all processes share.
#[derive(Clone, Copy)]
struct SharedSettings {
    raft: RaftTiming,
    checkpoints: Checkpoints,
    fleet: FleetTiming,
    tls: bool,
    device_port: bool,
    scrub: ScrubSettings,
    /// The delay before a process is restarted after it ended.
    restart_after: Duration,
}

impl ProcessLocation {
    fn start(&self) {
        self.host.start(&self.process);
    }

    pub(crate) fn root(&self) -> PathBuf {
        data_directory(&self.process)
    }

    /// The address for connections to a port.
    fn address(&self, port: u16) -> Address {
        Address::new(self.host.name(), port + self.index * PORT_STEP).expect("the name of a machine")
    }

    /// The address for listening on a port.
    fn listen_address(&self, port: u16) -> Address {
        Address::new("0.0.0.0", port + self.index * PORT_STEP).expect("a valid IP address")
    }
}

fn data_directory(process: &str) -> PathBuf {
    Path::new("/var/lib").join(process)
}

fn error_text(error: impl std::error::Error) -> String {
    error.to_string()
}

async fn attempt<T>(what: &'static str, response: impl Future<Output = Result<T, ClientError>>) -> Result<T, SetUpError> {
    checked(what, response.await)
}

fn checked<T>(what: &'static str, result: Result<T, ClientError>) -> Result<T, SetUpError> {
    result.map_err(|error| SetUpError::RequestFailed(what, error))
}

async fn until<T>(what: &'static str, poll: impl AsyncFnMut() -> Option<T>) -> Result<T, SetUpError> {
    poll_until(Instant::now() + STEP_TIMEOUT, what, poll).await
}

/// For the step of a repair. Other faults can prevent it, so its time counts from their end.
async fn until_repaired<T>(
    simulation: &Simulation,
    what: &'static str,
    poll: impl AsyncFnMut() -> Option<T>,
) -> Result<T, SetUpError> {
    let faults_last_for = simulation.plan.duration().saturating_sub(simulation.elapsed());
    poll_until(Instant::now() + faults_last_for + STEP_TIMEOUT, what, poll).await
}

async fn poll_until<T>(deadline: Instant, what: &'static str, mut poll: impl AsyncFnMut() -> Option<T>) -> Result<T, SetUpError> {
    loop {
        match poll().await {
            Some(found) => return Ok(found),
            None if Instant::now() >= deadline => return Err(SetUpError::TimedOut(what)),
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
