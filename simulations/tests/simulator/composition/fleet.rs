//! A fleet whose machines are tasks of one runtime, set up with the production code.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bursar_agent::Settings;
use bursar_host::{World, license::read_license_key, program};
use bursar_installer::FixedProgram;
use bursar_net::{Address, DiskFiles, DiskVolumes, HashCost, SystemEntropy};
use bursar_node::{Advertised, Checkpoints, Config, FleetTiming, Founding, Joining, Listen, RaftTiming, found, join};
use bursar_notify::NetworkSender;
use bursar_simulations::machine::plaintext::Plaintext;
use bursar_storage::engine::MemoryEngines;
use bursar_testing::{MemoryNetwork, TaskBlocking, TestClock, until};
use bursar_wire::{
    Secret,
    client::{Change, Client, ClientConfig, ClientParts, EventReader, NodeUrl},
    cluster::{InviteMember, IssuedInvitation, MemberIntent},
    destinations::CreateDestination,
    page::Page,
    query::{EventsQuery, ListQuery, ReadQuery},
    servers::{AddServer, Server, ServerCondition},
    sites::CreateSite,
    status::Status,
    tokens::{IssueToken, IssuedToken},
};
use tempfile::TempDir;
use tokio::{runtime::Handle, sync::oneshot, task::JoinHandle, time::timeout};

/// The timeout for each step, in virtual time.
const TIMEOUT: Duration = Duration::from_secs(300);
const NODES: [u64; 3] = [1, 2, 3];

/// The state of a fleet, whether or not its machines run.
pub struct Fleet {
    folder: TempDir,
    world: World,
    token: Option<Secret>,
}

/// A running machine. Dropping it has the effect of killing its process.
pub struct Running {
    run: JoinHandle<()>,
    shutdown: Option<oneshot::Sender<()>>,
}

impl Running {
    /// Starts a machine. `run` gets the receiver of the shutdown signal.
    fn start<F, T, E>(run: impl FnOnce(oneshot::Receiver<()>) -> F) -> Self
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        E: fmt::Display,
    {
        let (shutdown, receiver) = oneshot::channel();
        let running = run(receiver);
        let run = tokio::spawn(async move {
            if let Err(error) = running.await {
                panic!("the machine failed: {error}");
            }
        });
        Self { run, shutdown: Some(shutdown) }
    }

    /// Shuts the machine down, and waits until it has ended.
    pub async fn end(mut self) {
        let shutdown = self.shutdown.take().expect("it was not shut down before");
        shutdown.send(()).expect("it runs");
        timeout(TIMEOUT, &mut self.run).await.expect("it ends").expect("it ends without an error");
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.run.abort();
    }
}

/// Waits for the shutdown signal. Never resolves if the sender is only dropped.
async fn shutdown_signal(receiver: oneshot::Receiver<()>) -> &'static str {
    match receiver.await {
        Ok(()) => "the test",
        Err(_) => std::future::pending().await,
    }
}

impl Fleet {
    /// Founds a fleet of three authority nodes and one storage server. Returns with running machines when all are ready.
    pub async fn found() -> (Self, Vec<Running>) {
        let (folder, world) = (tempfile::tempdir().expect("a temporary folder"), world());
        let mut fleet = Self { folder, world, token: None };
        let founding = Founding { world: &fleet.world, directory: &fleet.node(1), config: config(1), license_key: None };
        let founded = found(founding).expect("a cluster");
        let mut running = vec![fleet.run_node(1)];
        fleet.claim_setup(&founded.setup_secret_file).await;
        for node in [2, 3] {
            fleet.join(node).await;
            running.push(fleet.run_node(node));
        }
        let key_file = founded.license_key_file.expect("the key was made here");
        let license_key = read_license_key(&*fleet.world.files, &key_file).expect("the key");
        let made =
            bursar_storage_server::make(&fleet.world, &fleet.server(), settings(), &license_key).expect("a storage server");
        running.push(fleet.run_server());
        fleet.add_server(made.line).await;
        fleet.wait_until_ready().await;
        (fleet, running)
    }

    pub fn run(&self) -> Vec<Running> {
        NODES.into_iter().map(|node| self.run_node(node)).chain([self.run_server()]).collect()
    }

    /// Waits until each node reports a leader and three voters, and the server is online.
    pub async fn wait_until_ready(&self) {
        for node in NODES {
            let client = self.client([node]);
            until(TIMEOUT, "all nodes vote and the server is online", async || {
                let status: Status = client.get("status", &()).await.ok()?.json().ok()?;
                let servers: Page<Server> = client.get("servers", &ListQuery::default()).await.ok()?.json().ok()?;
                let voting = status.members.iter().filter(|member| member.intent == MemberIntent::Voting).count();
                let online = servers.items.iter().filter(|server| server.condition == ServerCondition::Online).count();
                (status.leader.is_some() && voting == NODES.len() && online == 1).then_some(())
            })
            .await;
        }
    }

    /// Reads a past state, which each node caches for some time, and starts to read the event stream.
    pub async fn read_past_and_events(&self) -> Vec<EventReader> {
        let mut readers = Vec::new();
        for node in NODES {
            let client = self.client([node]);
            let then = ReadQuery { as_of: Some("2".into()), ..ReadQuery::default() };
            client.get("sites", &then).await.expect("the sites as they were");
            let mut reader = client.events(EventsQuery::default());
            reader.next().await.expect("the first event");
            readers.push(reader);
        }
        readers
    }

    /// Makes a change, which requires a majority.
    pub async fn create_site(&self, name: &str) {
        let site = CreateSite { name: name.into(), expected_latency_ms: 5 };
        self.client(NODES).post("sites", &site, Change::default()).await.expect("a site");
    }

    fn run_node(&self, node: u64) -> Running {
        let (world, root) = (self.world.clone(), self.node(node));
        Running::start(|receiver| async move { bursar_node::run(&world, &root, shutdown_signal(receiver)).await })
    }

    fn run_server(&self) -> Running {
        let (world, root) = (self.world.clone(), self.server());
        Running::start(|receiver| async move { bursar_storage_server::run(&world, &root, shutdown_signal(receiver)).await })
    }

    /// Issues the first token with the setup secret.
    async fn claim_setup(&mut self, setup_secret_file: &Path) {
        let secret = self.world.files.read_private(setup_secret_file, 1024).expect("the setup secret");
        let setup_secret = Some(Secret::new(String::from_utf8(secret).expect("a text")));
        let request = IssueToken { name: "administrator".into(), expires_at: None, setup_secret, service: false, grants: None };
        let client = self.client([1]);
        until(TIMEOUT, "node 1 is ready", async || client.probe("/readyz").await.ok()).await;
        let issued = client.post("tokens", &request, Change::default()).await.expect("a token");
        self.token = Some(issued.json::<IssuedToken>().expect("a token").secret);
    }

    async fn join(&self, node: u64) {
        let invited = self.client([1]).post("cluster/members", &InviteMember::default(), Change::default()).await;
        let invited: IssuedInvitation = invited.expect("an invitation").json().expect("an invitation");
        let joining = Joining {
            world: &self.world,
            directory: &self.node(node),
            config: config(node),
            invitation: invited.join_token.expose().parse().expect("a join token"),
            timeout: TIMEOUT,
        };
        assert_eq!(join(joining).await.expect("the node joins").0, node);
    }

    async fn add_server(&self, connection_string: Secret) {
        self.create_site("Dublin").await;
        let client = self.client(NODES);
        let destination = CreateDestination {
            name: "vault".into(),
            description: String::new(),
            site: Some(1),
            offered: None,
            balancing: Default::default(),
            free_space: Default::default(),
        };
        client.post("destinations", &destination, Change::default()).await.expect("a destination");
        let adding = AddServer { connection_string, name: None };
        client.post("destinations/1/servers", &adding, Change::default()).await.expect("the server is added");
    }

    /// An API client that uses the given nodes.
    fn client<const N: usize>(&self, nodes: [u64; N]) -> Client {
        let urls = nodes.map(|node| NodeUrl::new(false, address(&format!("10.0.0.{node}:4285"))));
        let World { network, entropy, .. } = &self.world;
        let parts = ClientParts { network: Arc::clone(network), entropy: Arc::clone(entropy), trust: None };
        Client::new(ClientConfig::new(urls.to_vec(), self.token.clone()), parts).expect("a client")
    }

    fn node(&self, node: u64) -> PathBuf {
        self.folder.path().join(format!("authority-{node}"))
    }

    fn server(&self) -> PathBuf {
        self.folder.path().join("server")
    }
}

/// Waits until all tasks have ended. The last ones end when they are polled next.
pub async fn wait_for_all_tasks() {
    let metrics = Handle::current().metrics();
    let none = until(TIMEOUT, "all tasks have ended", async || (metrics.num_alive_tasks() == 0).then_some(()));
    timeout(Duration::from_secs(1), none).await.expect("no task is blocked");
}

/// An environment on one thread, with full connectivity. Files are in a temporary directory, and stores in memory.
fn world() -> World {
    let (clock, network) = (Arc::new(TestClock::paused()), Arc::new(MemoryNetwork::default()));
    World {
        program: program::facts(),
        installer: Arc::new(FixedProgram),
        clock: clock.clone(),
        entropy: Arc::new(SystemEntropy::new()),
        network: network.clone(),
        transport: Arc::new(Plaintext),
        sender: Arc::new(NetworkSender { network, clock, blocking: Arc::new(TaskBlocking) }),
        blocking: Arc::new(TaskBlocking),
        files: Arc::new(DiskFiles),
        engines: Arc::new(MemoryEngines::new()),
        volumes: Arc::new(DiskVolumes),
        detached: Arc::new(TaskBlocking),
        password_cost: HashCost::LOWEST,
    }
}

fn address(text: &str) -> Address {
    text.parse().expect("an address")
}

fn config(node: u64) -> Config {
    let [peer, api, control] = [4283, 4285, 4288].map(|port| address(&format!("10.0.0.{node}:{port}")));
    Config {
        listen: Listen { peer: peer.clone(), api: api.clone(), control: control.clone(), devices: None },
        advertised: Advertised { peer, api, control },
        plain_http_on_loopback: false,
        raft: RaftTiming::default(),
        checkpoints: Checkpoints::default(),
        fleet: FleetTiming::default(),
    }
}

fn settings() -> Settings {
    let [peer, transfer, control] = [4283, 4286, 4288].map(|port| address(&format!("10.0.1.1:{port}")));
    Settings {
        name: "store-1".into(),
        listen: bursar_agent::Listen { peer, transfer, control: control.clone(), devices: None },
        advertised: bursar_agent::Advertised { primary: control, secondary: None, devices: None },
        authority: Default::default(),
        scrub: Default::default(),
    }
}
