//! Storage servers of a test cluster, each on its own ports and with a disk for a store point.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use bursar_domain::plan::failure_detection::WINDOW_MS;
use bursar_testing::scaled;
use bursar_wire::{
    Secret,
    alerts::Alert,
    client::{Change, Client, ClientError, Failure},
    operations::{Operation, OperationStatus},
    query::{ListQuery, ReadQuery},
    servers::{AddServer, Server, ServerCondition, ServerDetails, ServerObserved},
    store_points::{CreateStorePoint, StorePoint, StorePointCondition, StorePointDetails},
};

use super::{Fleet, free_addresses, program::Background, program_in, site, stderr_of, until};

/// A storage server, or one that has not joined yet. Dropping it kills its process.
pub struct StorageServer {
    pub id: u64,
    pub name: String,
    pub dir: PathBuf,
    /// The connection string printed by `init`.
    pub string: String,
    /// The installed program, which the next start runs.
    pub program: PathBuf,
    /// The network namespace of the server, if it has its own.
    namespace: Option<String>,
    log: PathBuf,
    process: Option<Background>,
}

impl StorageServer {
    /// Initialises a server, adds it to the first destination, and creates a store point on it. Returns when both are online.
    pub async fn join_with_store_point(fleet: &Fleet, name: &str) -> Self {
        let server = Self::join(fleet, name).await;
        server.create_store_point(fleet, &format!("{name}'s"), &server.disk()).await;
        server
    }

    /// Initialises and starts a server, and adds it to the first destination.
    pub async fn join(fleet: &Fleet, name: &str) -> Self {
        let mut server = Self::new(fleet, name);
        server.start();
        server.join_fleet(fleet).await;
        server
    }

    /// Initialises a server on free ports, with the cluster's license key.
    pub fn new(fleet: &Fleet, name: &str) -> Self {
        Self::with_license(fleet, name, &fleet.node(1).dir.join("license.key"), &[])
    }

    /// Like `new`, on another address of the loopback interface.
    pub fn on_host(fleet: &Fleet, name: &str, host: &str) -> Self {
        let [peer, transfer, control] = free_addresses(fleet.folder()).map(|address| address.replace("127.0.0.1", host));
        let listen = ["--listen-control", &control, "--listen-peer", &peer, "--listen-transfer", &transfer];
        let arguments = [&listen[..], &["--primary-address", &control]].concat();
        Self::init(fleet, name, &fleet.node(1).dir.join("license.key"), &arguments, None)
    }

    /// Like `new`, with another license key. The server advertises `other_addresses` before its own address.
    pub fn with_license(fleet: &Fleet, name: &str, license: &Path, other_addresses: &[&str]) -> Self {
        let [peer, transfer, control] = free_addresses(fleet.folder());
        let listen = ["--listen-control", &control, "--listen-peer", &peer, "--listen-transfer", &transfer];
        let addresses = other_addresses.iter().copied().chain([control.as_str()]);
        let advertised = ["--primary-address", "--secondary-address"].into_iter().zip(addresses);
        let arguments: Vec<_> = listen.into_iter().chain(advertised.flat_map(|(flag, address)| [flag, address])).collect();
        Self::init(fleet, name, license, &arguments, None)
    }

    /// Runs `storage-server init` with these arguments.
    pub(super) fn init(fleet: &Fleet, name: &str, license: &Path, arguments: &[&str], namespace: Option<String>) -> Self {
        let dir = fleet.folder().join(name);
        let program = fleet.nodes[0].program.clone();
        let mut command = Command::new(&program);
        command.args(["storage-server", "init", "--name", name]).args(arguments).arg("--license-key-file").arg(license);
        let made = command.arg("--dir").arg(&dir).output().expect("the program starts");
        assert!(made.status.success(), "{}", stderr_of(&made));
        let string = String::from_utf8(made.stdout).expect("a connection string is text").trim_end().to_owned();
        let log = fleet.folder().join(format!("{name}.log"));
        Self { id: 0, name: name.into(), dir, string, program, namespace, log, process: None }
    }

    /// The path of its first disk. Creates the directory if it is missing.
    pub fn disk(&self) -> PathBuf {
        let disk = self.dir.with_extension("disk");
        fs::create_dir_all(&disk).expect("a disk");
        disk
    }

    /// Adds it to the first destination by its connection string. Returns when it has joined.
    pub async fn join_fleet(&mut self, fleet: &Fleet) {
        self.join_destination(fleet, 1).await;
    }

    /// Like `join_fleet`, with another destination.
    pub async fn join_destination(&mut self, fleet: &Fleet, destination: u64) {
        let request = AddServer { connection_string: Secret::new(self.string.clone()), name: None };
        let servers = format!("destinations/{destination}/servers");
        let added = fleet.client().post(&servers, &request, Change::default()).await.expect("the server is added");
        let operation: Operation = added.json().expect("an operation");
        self.id = operation.task.object.id;
        succeeded(fleet, operation.id).await;
    }

    /// Creates a store point at a path and waits until it is online. Returns the store point's id.
    pub async fn create_store_point(&self, fleet: &Fleet, name: &str, path: &Path) -> u64 {
        let id = self.request_store_point(fleet, name, path).await;
        until_store_point(fleet, id, &StorePointCondition::Online).await;
        id
    }

    /// Requests a store point at a path. Returns the store point's id.
    pub async fn request_store_point(&self, fleet: &Fleet, name: &str, path: &Path) -> u64 {
        let request = CreateStorePoint { name: name.into(), path: path.display().to_string(), ..CreateStorePoint::default() };
        let of_server = format!("servers/{}/store-points", self.id);
        let made = fleet.client().post(&of_server, &request, Change::default()).await.expect("a store point");
        made.json::<StorePoint>().expect("a store point").id
    }

    /// Starts the process.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Starts the process with additional environment variables.
    pub fn start_with(&mut self, environment: &[(&str, &str)]) {
        assert!(self.process.is_none(), "{} must have ended", self.name);
        let mut command = program_in(self.namespace.as_deref(), &self.program);
        command.args(["storage-server", "run", "--dir"]).arg(&self.dir).envs(environment.iter().copied());
        self.process = Some(Background::start(&mut command, &self.log));
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        self.process = None;
    }

    pub fn restart_with_settings(&mut self, change: impl FnOnce(String) -> String) {
        self.kill();
        let file = self.dir.join("bursar.toml");
        fs::write(&file, change(fs::read_to_string(&file).expect("the settings"))).expect("the settings");
        self.start();
    }

    pub fn pid(&self) -> i32 {
        self.process.as_ref().expect("its process was started").pid()
    }

    /// Waits until the server is ready to be added.
    pub async fn wait_until_joinable(&self) {
        until("the server waits for the authority", async || self.messages().contains("waiting to be added").then_some(())).await;
    }

    /// Waits until the process ends by itself. Returns its exit code.
    pub async fn ended(&mut self) -> Option<i32> {
        let mut process = self.process.take().expect("its process was started");
        process.ended().await.code()
    }

    /// The contents of its log file.
    pub fn messages(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// The leader's observations of the server, as soon as there are any.
    pub async fn observed(&self, fleet: &Fleet) -> ServerObserved {
        let path = format!("servers/{}", self.id);
        until(&format!("the leader receives heartbeats from {}", self.name), async || {
            let details: ServerDetails = fleet.client().get(&path, &ReadQuery::default()).await.ok()?.json().ok()?;
            details.observed
        })
        .await
    }

    /// Waits until the server has this condition in the ledger.
    pub async fn wait_for_condition(&self, fleet: &Fleet, condition: ServerCondition) {
        let client = fleet.client();
        let path = format!("servers/{}", self.id);
        until(&format!("{} is {condition:?}", self.name), async || {
            let server: Server = client.get(&path, &ReadQuery::default()).await.ok()?.json().ok()?;
            (server.condition == condition).then_some(())
        })
        .await;
    }
}

impl Drop for StorageServer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- log of storage server {}\n{}", self.name, self.messages());
        }
    }
}

impl Fleet {
    /// A cluster of one authority node with a destination for storage servers.
    pub async fn for_storage() -> Self {
        let fleet = Self::single_node().await;
        fleet.create_destination().await;
        fleet
    }

    /// Like [`Fleet::single_node`], with another detection window.
    pub async fn single_node_with_window(window_ms: u64) -> Self {
        let mut fleet = Self::single_node_never_started();
        fleet.set_detection_window(1, window_ms);
        fleet.restart(1);
        fleet.create_administrator().await;
        fleet
    }

    /// Like [`Fleet::start`], with the window of [`detection_window_ms`].
    pub async fn start_for_outages() -> Self {
        let mut fleet = Self::start();
        fleet.restart_for_outages().await;
        fleet
    }

    pub async fn restart_for_outages(&mut self) {
        self.kill_all();
        for id in self.ids() {
            self.set_detection_window(id, detection_window_ms());
            self.restart(id);
        }
        for id in self.ids() {
            self.wait_until_ready(id).await;
        }
    }

    /// Creates the first site and the first destination.
    pub async fn create_destination(&self) {
        let client = self.client();
        client.post("sites", &site("here"), Change::default()).await.expect("a site");
        let destination = serde_json::json!({ "name": "vault", "site": 1 });
        client.post("destinations", &destination, Change::default()).await.expect("a destination");
    }

    /// Sets the detection window for silent servers, from the next start of a node on.
    pub fn set_detection_window(&self, id: u64, window_ms: u64) {
        let file = self.node(id).dir.join("bursar.toml");
        let settings = fs::read_to_string(&file).expect("the settings");
        let line = settings.lines().find(|line| line.starts_with("detection_window_ms")).expect("the settings name all");
        fs::write(&file, settings.replace(line, &format!("detection_window_ms = {window_ms}"))).expect("the settings");
    }
}

/// The detection window of tests that wait for the outage of a server: a short one, or the default in the full tier.
pub fn detection_window_ms() -> u64 {
    scaled(6_000, WINDOW_MS)
}

/// Waits until an operation has succeeded.
pub async fn succeeded(fleet: &Fleet, operation: u64) {
    let path = format!("operations/{operation}");
    until("the operation succeeds", async || {
        let now: Operation = fleet.client().get(&path, &ReadQuery::default()).await.ok()?.json().ok()?;
        assert!(matches!(now.status, OperationStatus::Running | OperationStatus::Succeeded), "{now:?}");
        (now.status == OperationStatus::Succeeded).then_some(())
    })
    .await;
}

/// A store point with its observations.
pub async fn store_point(fleet: &Fleet, id: u64) -> Option<StorePointDetails> {
    fleet.client().get(&format!("store-points/{id}"), &ReadQuery::default()).await.ok()?.json().ok()
}

/// Waits until a store point has this condition in the ledger.
pub async fn until_store_point(fleet: &Fleet, id: u64, condition: &StorePointCondition) {
    until(&format!("store point {id} is {condition:?}"), async || {
        (store_point(fleet, id).await?.store_point.condition == *condition).then_some(())
    })
    .await;
}

/// Waits until a store point is offline for this reason.
pub async fn until_offline(fleet: &Fleet, id: u64, expected: &str) {
    until(&format!("store point {id} is offline: {expected}"), async || {
        match store_point(fleet, id).await?.store_point.condition {
            StorePointCondition::Offline { reason, .. } => (reason == expected).then_some(()),
            _ => None,
        }
    })
    .await;
}

/// The open alerts: those that are not both resolved and acknowledged.
pub async fn open_alerts(fleet: &Fleet) -> Vec<Alert> {
    alerts(fleet, None).await
}

/// Sets how long an authority node must be unreachable before its alert fires.
pub async fn set_node_down_threshold(client: &Client, threshold_ms: u64) {
    let settings = serde_json::json!({ "threshold_ms": threshold_ms });
    client.put("alert-settings/authority_node_down", &settings, Change::default()).await.expect("the threshold is set");
}

/// Keeps the leader from recording that an authority node is down, which it does after 30 s by default. For tests that stop a
/// node, and then depend on exact revisions, events, alerts or notifications.
pub async fn suppress_node_down_alerts(fleet: &Fleet) {
    set_node_down_threshold(&fleet.client(), 24 * 3_600_000).await;
}

/// The alerts that match a filter.
pub async fn alerts(fleet: &Fleet, filter: Option<&str>) -> Vec<Alert> {
    let query = ListQuery { filter: filter.map(str::to_owned), ..ListQuery::default() };
    fleet.client().page("alerts", &query).await.expect("the alerts").items
}

/// The status and the problem code of a request that must be refused.
pub fn refused<T: std::fmt::Debug>(answer: Result<T, ClientError>) -> (u16, String) {
    match answer {
        Err(ClientError::Problem { problem, .. }) => (problem.status, problem.code),
        Err(ClientError::Unreachable { failures }) => match failures.into_iter().next().map(|node| node.failure) {
            Some(Failure::Refused(problem)) => (problem.status, problem.code),
            other => panic!("the request must be refused: {other:?}"),
        },
        other => panic!("the request must be refused: {other:?}"),
    }
}
