//! A machine with a storage server's data directory.

use std::{
    path::PathBuf,
    sync::{Arc, LazyLock},
    time::Duration,
};

use bursar_agent::{
    Advertised, DataDirectory, Environment, InitOptions, Issued, JoiningServer, Listen, Member, MemberError, Ports, Saved,
    Server, Settings, TaskStopped, init, issue,
};
use bursar_domain::Hash;
use bursar_installer::FixedProgram;
use bursar_net::{
    ActiveCredentials, Address, Caller, DiskFiles, DiskVolumes, Listener, MasterLicenseKey, Network, PinnedConnector, StoreId,
    SystemClock, SystemEntropy, ThreadBlocking, TlsAcceptor, TlsPinnedConnector, TlsTransport, frame::frames,
};
use bursar_protocol::{JoinRequest, JoinResponse, Membership, connection_string::ConnectionString};
use bursar_testing::TestClock;
use tempfile::TempDir;
use tokio::{task::JoinHandle, time::Instant};

use super::{Cluster, ME, MemoryNetwork, address, nodes, server_program, within_an_hour};

static LICENSE: LazyLock<MasterLicenseKey> = LazyLock::new(|| MasterLicenseKey::generate(&SystemEntropy::new()));

/// The storage server under test.
pub struct Machine {
    folder: TempDir,
    pub network: MemoryNetwork,
    pub clock: Arc<TestClock>,
    /// The first connection string.
    pub connection_string: ConnectionString,
}

/// A running server; it ends when this is dropped.
pub struct Running<E> {
    task: JoinHandle<E>,
}

impl<E> Running<E> {
    pub async fn stop(mut self) {
        self.task.abort();
        assert!((&mut self.task).await.is_err_and(|error| error.is_cancelled()), "the server had ended");
    }

    /// Waits until the server ends by itself.
    pub async fn ended(mut self) -> E {
        within_an_hour(&mut self.task).await.unwrap()
    }
}

impl<E> Drop for Running<E> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A new cluster and a member, which knows the addresses of the given authority nodes.
pub async fn adopted(authority: &[u64]) -> (Cluster, Machine) {
    let cluster = Cluster::new(&MemoryNetwork::default());
    let machine = Machine::adopted(&cluster, authority).await;
    (cluster, machine)
}

impl Machine {
    /// A server that has not joined a cluster.
    pub fn new(network: &MemoryNetwork) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let settings = Settings {
            name: "store-7".into(),
            listen: Listen {
                peer: address("0.0.0.0:4283"),
                transfer: address("0.0.0.0:4286"),
                control: address("0.0.0.0:4288"),
                devices: None,
            },
            advertised: Advertised { primary: address("store-7.example:4288"), secondary: None, devices: None },
            authority: Default::default(),
            scrub: Default::default(),
        };
        let options = InitOptions {
            directory: &folder.path().join("server"),
            settings,
            license_key: &LICENSE,
            program: &server_program(),
            files: Arc::new(DiskFiles),
            clock: &SystemClock,
            entropy: &SystemEntropy::new(),
        };
        let connection_string = init(options).unwrap().says;
        Self { folder, network: network.clone(), clock: Arc::default(), connection_string }
    }

    /// A member of a cluster that knows the addresses of the given authority nodes.
    pub async fn adopted(cluster: &Cluster, authority: &[u64]) -> Self {
        let machine = Self::new(&cluster.network);
        let joining = machine.start_joining().await;
        let membership = cluster.membership(ME, &machine, nodes(authority));
        assert_eq!(machine.send(machine.adopt_request(membership)).await, JoinResponse::Adopted);
        joining.ended().await.unwrap();
        machine
    }

    pub fn root(&self) -> PathBuf {
        self.folder.path().join("server")
    }

    /// The path of a disk for store points.
    pub fn disk(&self) -> PathBuf {
        let path = self.folder.path().canonicalize().unwrap().join("disk");
        std::fs::create_dir_all(&path).unwrap();
        path
    }

    pub fn directory(&self) -> Arc<DataDirectory> {
        Arc::new(DataDirectory::open(Arc::new(DiskFiles), &self.root()).unwrap())
    }

    pub fn server(&self) -> Server {
        self.directory().server().unwrap()
    }

    /// The store id for handshakes.
    pub fn store(&self) -> StoreId {
        StoreId(self.connection_string.guid.0)
    }

    /// The projection on disk.
    pub fn saved(&self) -> Option<Saved> {
        self.directory().projection_file(&self.server()).load().unwrap()
    }

    /// Issues another connection string, as an operator may do while the server waits.
    pub fn issue(&self) -> Issued {
        issue(&self.directory(), &server_program(), &SystemClock, &SystemEntropy::new()).unwrap()
    }

    /// Starts the server before its adoption.
    pub async fn start_joining(&self) -> Running<Result<(), TaskStopped>> {
        self.start_joining_in(self.environment()).await
    }

    /// Like [`Machine::start_joining`], in `environment`.
    pub async fn start_joining_in(&self, environment: Environment) -> Running<Result<(), TaskStopped>> {
        let (ports, server) = (self.ports().await, Arc::new(self.server()));
        let acceptor = TlsAcceptor::for_self_signed(&server.certificate, &server.key, Arc::new(SystemClock)).unwrap();
        let joining_server = JoiningServer { directory: self.directory(), server, environment };
        Running { task: tokio::spawn(joining_server.wait(ports, Arc::new(acceptor))) }
    }

    /// Starts the server as a member.
    pub async fn run(&self) -> Running<MemberError> {
        self.run_in(self.environment()).await
    }

    /// Like [`Machine::run`], in `environment`.
    pub async fn run_in(&self, environment: Environment) -> Running<MemberError> {
        let (directory, server) = (self.directory(), Arc::new(self.server()));
        let membership = directory.membership(&server).unwrap().expect("it was adopted");
        let transport = Arc::new(TlsTransport::new(Arc::new(SystemClock)));
        let credentials = ActiveCredentials::new(transport, membership.credentials.clone()).unwrap();
        let member = Member { directory, server, membership, environment, credentials };
        Running { task: tokio::spawn(member.run(self.ports().await)) }
    }

    /// Sends a request on a new connection, as an authority node with the connection string does.
    pub async fn send(&self, request: JoinRequest) -> JoinResponse {
        Self::send_on(self.connect().await, request).await
    }

    /// Connects as an authority node with the connection string does.
    pub async fn connect(&self) -> Caller {
        let stream = within_an_hour(self.network.connect(&address("0.0.0.0:4288"))).await.unwrap();
        let connector = TlsPinnedConnector::new(Arc::new(SystemClock));
        let stream = within_an_hour(connector.connect_self_signed(stream, self.connection_string.certificate)).await.unwrap();
        let (reader, writer) = frames(stream, 64 * 1024);
        Caller::new(reader, writer, 1)
    }

    /// Sends a request on `caller`.
    pub async fn send_on(caller: Caller, request: JoinRequest) -> JoinResponse {
        caller.call(&request, Instant::now() + Duration::from_secs(60)).await.unwrap()
    }

    pub fn adopt_request(&self, membership: Membership) -> JoinRequest {
        self.adopt_request_with(self.connection_string.secret.hash(), membership)
    }

    pub fn adopt_request_with(&self, secret: Hash, membership: Membership) -> JoinRequest {
        JoinRequest::Adopt { secret, membership: Box::new(membership) }
    }

    pub fn introduce_request(&self, secret: Hash, probe: Vec<Address>) -> JoinRequest {
        JoinRequest::Introduce { secret, probe }
    }

    async fn ports(&self) -> Ports {
        Ports::bind(&self.network, &self.server().settings.listen).await.unwrap()
    }

    /// Opens a port of another machine.
    pub async fn listen(&self, at: &str) -> Box<dyn Listener> {
        self.network.bind(&address(at)).await.unwrap()
    }

    pub fn environment(&self) -> Environment {
        Environment {
            program: server_program(),
            programs: Arc::new(FixedProgram),
            clock: self.clock.clone(),
            entropy: Arc::new(SystemEntropy::new()),
            network: Arc::new(self.network.clone()),
            blocking: Arc::new(ThreadBlocking),
            volumes: Arc::new(DiskVolumes),
            // Tokio's blocking pool stops paused time while a job runs; detached threads would not.
            detached: Arc::new(ThreadBlocking),
        }
    }
}
