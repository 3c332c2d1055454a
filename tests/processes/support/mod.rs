//! A cluster of real processes for the tests. `bursar demo` starts it; tests kill, pause and restart single nodes.

pub mod archives;
pub mod counterparts;
pub mod disk;
pub mod distances;
pub mod disturbance;
pub mod durable;
pub mod history;
pub mod leftovers;
pub mod machines;
pub mod manual;
pub mod measurement;
pub mod members;
pub mod mirrors;
pub mod mounts;
pub mod namespaces;
pub mod network;
pub mod no_quorum;
pub mod notify;
pub mod ownership;
pub mod pages;
pub mod pause;
pub mod program;
pub mod receivers;
pub mod recovery;
pub mod restic;
pub mod shell;
pub mod shim;
pub mod single_node;
pub mod storage;
pub mod traffic;
pub mod upgrades;
pub mod write_ahead;

use std::{
    collections::BTreeMap,
    fs::OpenOptions,
    future::Future,
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    sync::Arc,
    time::Duration,
};

use bursar_net::SystemClock;
use bursar_testing::scaled;
use bursar_wire::{
    Secret,
    client::{Client, ClientConfig, ClientParts, NodeUrl, Trust},
    query::ReadQuery,
    sites::CreateSite,
    status::Status,
};
use program::{Background, doctor};
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use tempfile::TempDir;

/// The program under test.
pub const BURSAR: &str = env!("CARGO_BIN_EXE_bursar");
/// The timeout for everything that should happen without delay.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The interval at which a condition is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The interval at which the effect of a signal is checked.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The timeout for a node's status. A paused node does not answer, so a long timeout would slow the tests down.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The output of `bursar demo --json`.
#[derive(Clone, Debug, Deserialize)]
pub struct DemoOutput {
    pub url: String,
    pub urls: Vec<String>,
    pub token: String,
    /// Released programs without a console omit it.
    pub console: Option<String>,
    pub console_user: Option<String>,
    pub console_password: Option<String>,
    pub processes: Vec<DemoProcess>,
}

/// A process as the demo describes it.
#[derive(Clone, Debug, Deserialize)]
pub struct DemoProcess {
    pub role: String,
    pub id: u64,
    pub pid: i32,
    pub dir: PathBuf,
    pub log: PathBuf,
    /// The URL of its API; authority nodes only.
    pub api: Option<String>,
    pub peer: String,
    pub control: String,
    /// The address at which it receives archives; storage servers only.
    pub transfer: Option<String>,
}

impl DemoOutput {
    /// The processes of a role.
    pub fn of_role(&self, role: &str) -> impl Iterator<Item = &DemoProcess> {
        self.processes.iter().filter(move |process| process.role == role)
    }
}

/// The demo's three authority nodes on free ports, in a temporary directory. Dropping it kills all processes.
pub struct Fleet {
    folder: TempDir,
    /// The administrator's token; empty before there is one.
    pub token: String,
    /// The file with the token, for operator commands.
    token_file: PathBuf,
    nodes: Vec<Node>,
}

/// An authority node.
pub struct Node {
    pub id: u64,
    pub dir: PathBuf,
    pub log: PathBuf,
    pub api: String,
    pub peer: String,
    /// The installed program, which the next start runs.
    pub program: PathBuf,
    /// The network namespace of the node, if it has its own.
    namespace: Option<String>,
    pid: i32,
    /// Set if this test started the process. Processes that the demo started are not its children.
    process: Option<Background>,
}

impl Fleet {
    /// Starts a new cluster.
    pub fn start() -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        Self::start_in(folder)
    }

    /// Starts the cluster of a directory, and continues from its data.
    pub fn start_in(folder: TempDir) -> Self {
        let ready = run_demo(folder.path());
        Self::of_demo(folder, &ready)
    }

    /// Starts a new cluster with another program than the one under test. Its storage servers get that program, too.
    pub fn start_with(program: &Path, folder: TempDir) -> Self {
        let ready = run_demo_of(program, folder.path(), 0);
        let mut fleet = Self::of_demo(folder, &ready);
        fleet.nodes.iter_mut().for_each(|node| node.program = program.to_owned());
        fleet
    }

    /// The authority nodes of a running demo.
    pub fn of_demo(folder: TempDir, ready: &DemoOutput) -> Self {
        let nodes = ready.of_role("authority").map(Node::of).collect();
        let token_file = folder.path().join("demo").join("token");
        Self { folder, token: ready.token.clone(), token_file, nodes }
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn ids(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// The nodes whose processes run.
    pub fn running(&self) -> Vec<u64> {
        self.nodes.iter().filter(|node| node.runs()).map(|node| node.id).collect()
    }

    /// All nodes but one.
    pub fn others(&self, id: u64) -> Vec<u64> {
        self.ids().into_iter().filter(|other| *other != id).collect()
    }

    pub fn node(&self, id: u64) -> &Node {
        self.nodes.iter().find(|node| node.id == id).expect("a node of the fleet")
    }

    pub fn node_mut(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).expect("a node of the fleet")
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, id: u64) {
        self.node_mut(id).kill();
    }

    /// Kills all nodes at once with SIGKILL.
    pub fn kill_all(&mut self) {
        for node in &self.nodes {
            node.signal(Signal::KILL);
        }
        for node in &mut self.nodes {
            node.kill();
        }
    }

    /// Runs an operator command against all nodes.
    pub fn run_command<'w>(&self, arguments: impl IntoIterator<Item = &'w str>) -> Output {
        let urls: Vec<_> = self.nodes.iter().map(|node| node.api.as_str()).collect();
        Command::new(BURSAR)
            .args(arguments)
            .env("BURSAR_URL", urls.join(","))
            .env("BURSAR_TOKEN_FILE", &self.token_file)
            .env("BURSAR_CA_FILE", self.nodes[0].dir.join("ca.crt"))
            .env("BURSAR_CONFIG", self.folder().join("no-config.toml"))
            .stdin(Stdio::null())
            .output()
            .expect("the program starts")
    }

    /// Stops a node with SIGTERM and waits for its exit. Asserts success if this test started the process and so knows its
    /// status.
    pub fn stop(&mut self, id: u64) {
        self.node(id).signal(Signal::TERM);
        let node = self.node_mut(id);
        let success = node.wait_for_exit();
        assert_ne!(success, Some(false), "authority node {id} did not stop successfully:\n{}", node.end_of_log());
        assert!(!node.end_of_log().contains("a database is still open"), "authority node {id} must close its stores");
    }

    /// Makes every node, from its next start on, write a checkpoint every `revisions` revisions and keep `log_kept` log entries
    /// before it.
    pub fn write_checkpoints_every(&self, revisions: u64, log_kept: u64) {
        for node in &self.nodes {
            let file = node.dir.join("bursar.toml");
            let settings = std::fs::read_to_string(&file).expect("the settings");
            let (before, _) = settings.split_once("[checkpoints]").expect("the settings file lists all settings");
            let settings = format!("{before}[checkpoints]\nevery = {revisions}\nlog_kept = {log_kept}\n");
            std::fs::write(&file, settings).expect("the settings");
        }
    }

    /// Starts a node that has ended.
    pub fn restart(&mut self, id: u64) {
        self.node_mut(id).start(&[]);
    }

    /// Starts all nodes after they have ended, and waits until they have a leader.
    pub async fn restart_all(&mut self) {
        for id in self.ids() {
            self.restart(id);
        }
        self.leader().await;
    }

    /// Starts a node that has ended, with additional environment variables.
    pub fn restart_with(&mut self, id: u64, environment: &[(&str, &str)]) {
        self.node_mut(id).start(environment);
    }

    /// A client of all nodes.
    pub fn client(&self) -> Client {
        self.client_of(&self.ids())
    }

    /// A client of all nodes. `number` selects the node that it tries first.
    pub fn client_from(&self, number: usize) -> Client {
        self.client_of(&self.ids_from(number))
    }

    /// All node ids, rotated by `number`.
    pub fn ids_from(&self, number: usize) -> Vec<u64> {
        let mut ids = self.ids();
        let first = number % ids.len();
        ids.rotate_left(first);
        ids
    }

    /// A client of some nodes only.
    pub fn client_of(&self, ids: &[u64]) -> Client {
        self.client_with(ids, |config| config)
    }

    /// A client of some nodes only, with a changed configuration.
    pub fn client_with(&self, ids: &[u64], change: impl FnOnce(ClientConfig) -> ClientConfig) -> Client {
        let nodes: Vec<NodeUrl> = ids.iter().map(|id| self.node(*id).api.parse().expect("a URL")).collect();
        // All nodes have the certificate of the cluster's certificate authority.
        let trust = nodes.iter().any(NodeUrl::is_secure).then(|| self.nodes[0].trust());
        let token = (!self.token.is_empty()).then(|| Secret::new(self.token.clone()));
        let config = change(ClientConfig::new(nodes, token));
        Client::new(config, ClientParts::real(trust)).expect("a client of the fleet's URLs")
    }

    /// The status of the cluster from the node's local state.
    pub async fn status_of(&self, id: u64) -> Option<Status> {
        self.short_timeout_client(id).get("status", &stale()).await.ok()?.json().ok()
    }

    /// A client of one node with a short timeout, for repeated probes: the default timeout would be spent on pauses between
    /// retries.
    pub fn short_timeout_client(&self, id: u64) -> Client {
        let short_timeout = |config| ClientConfig { timeout: STATUS_TIMEOUT, attempt_timeout: STATUS_TIMEOUT, ..config };
        self.client_with(&[id], short_timeout)
    }

    /// Waits until a running node reports that it is the leader.
    pub async fn leader(&self) -> u64 {
        self.leader_among(&self.running()).await
    }

    /// Waits until one of these nodes reports that it is the leader.
    pub async fn leader_among(&self, ids: &[u64]) -> u64 {
        until("a node leads", async || {
            for id in ids {
                if let Some(status) = self.status_of(*id).await
                    && status.leader == Some(*id)
                {
                    return Some(*id);
                }
            }
            None
        })
        .await
    }

    /// Waits until a node is ready.
    pub async fn wait_until_ready(&self, id: u64) {
        self.wait_for_page(id, "/readyz", "").await;
    }

    /// Waits until a page of a node contains a text. The page must not need authentication.
    pub async fn wait_for_page(&self, id: u64, page: &str, text: &str) {
        let client = self.short_timeout_client(id);
        let shown = async || String::from_utf8_lossy(&client.probe(page).await.ok()?.body).contains(text).then_some(());
        until(&format!("{page} of node {id} contains `{text}`"), shown).await;
    }

    /// The value of a metric without labels.
    pub async fn metric(&self, id: u64, name: &str) -> u64 {
        let value = self.find_metric(id, name).await;
        value.unwrap_or_else(|| panic!("node {id} has no metric {name}"))
    }

    /// Like `metric`, but `None` if the node does not answer or has no such metric yet.
    pub async fn find_metric(&self, id: u64, name: &str) -> Option<u64> {
        let page = within_timeout("the metrics", self.client_of(&[id]).probe("/metrics")).await.ok()?;
        let page = String::from_utf8(page.body.to_vec()).expect("metrics are text");
        page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
    }

    /// The servers stop first, or a late report would reach only the nodes that still run.
    pub async fn stop_and_examine_with(&mut self, servers: &mut [storage::StorageServer]) {
        servers.iter_mut().for_each(storage::StorageServer::kill);
        traffic::settled(self).await;
        self.stop_and_examine();
    }

    /// Stops all nodes and examines them with the doctor: all must be healthy and have the same history.
    pub fn stop_and_examine(&mut self) {
        for id in self.running() {
            self.stop(id);
        }
        let mut ledgers = BTreeMap::new();
        for id in self.ids() {
            let diagnosis = doctor(&self.node(id).dir);
            assert!(diagnosis.healthy, "authority node {id}: {:#?}", diagnosis.problems());
            let ledger = diagnosis.of("history").detail.clone();
            assert!(ledger.contains("digest"), "{ledger}");
            ledgers.entry(ledger).or_insert_with(Vec::new).push(id);
        }
        assert_eq!(ledgers.len(), 1, "all nodes have the same history: {ledgers:#?}");
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.kill_all();
        if std::thread::panicking() {
            for node in &self.nodes {
                eprintln!("--- end of the log of authority node {}\n{}", node.id, node.end_of_log());
            }
        }
    }
}

impl Node {
    fn of(process: &DemoProcess) -> Self {
        let DemoProcess { id, pid, dir, log, api, peer, .. } = process.clone();
        let api = api.expect("an authority node has an API");
        Self { id, dir, log, api, peer, program: BURSAR.into(), namespace: None, pid, process: None }
    }

    /// Trusts the certificate authority of the node's cluster.
    fn trust(&self) -> Trust {
        let authority = std::fs::read(self.dir.join("ca.crt")).expect("every node has the authority's certificate");
        Trust::in_authorities(&authority, Arc::new(SystemClock)).expect("a certificate authority")
    }

    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Whether its process runs.
    pub fn runs(&self) -> bool {
        self.pid != 0 && is_alive(self.pid)
    }

    fn raw_pid(&self) -> Pid {
        Pid::from_raw(self.pid).expect("a running process has a pid")
    }

    pub fn signal(&self, signal: Signal) {
        if self.pid != 0 {
            // The process may have ended by itself.
            let _ = kill_process(self.raw_pid(), signal);
        }
    }

    fn kill(&mut self) {
        self.signal(Signal::KILL);
        if self.process.take().is_none() {
            // Not a child of this test, so there is no exit status to wait for.
            while self.pid != 0 && is_alive(self.pid) {
                std::thread::sleep(SIGNAL_POLL_INTERVAL);
            }
        }
        self.pid = 0;
    }

    pub fn start(&mut self, environment: &[(&str, &str)]) {
        assert_eq!(self.pid, 0, "authority node {} must have ended", self.id);
        let mut command = program_in(self.namespace.as_deref(), &self.program);
        command.args(["authority", "run", "--own-session", "--dir"]).arg(&self.dir).envs(environment.iter().copied());
        let process = Background::start(&mut command, &self.log);
        self.pid = process.pid();
        self.process = Some(process);
    }

    /// Waits until a process that this test started ends by itself. Returns whether it succeeded.
    pub fn wait_for_end(&mut self) -> bool {
        assert!(self.process.is_some(), "a process that this test started");
        self.wait_for_exit().expect("a child's status is known")
    }

    /// Waits until the process has ended. Returns whether it succeeded, if this test started it.
    pub fn wait_for_exit(&mut self) -> Option<bool> {
        let deadline = std::time::Instant::now() + TIMEOUT;
        let ended = loop {
            let ended = match &mut self.process {
                Some(process) => process.exit_status().map(|status| Some(status.success())),
                None => (self.pid == 0 || !is_alive(self.pid)).then_some(None),
            };
            if let Some(ended) = ended {
                break ended;
            }
            assert!(std::time::Instant::now() < deadline, "node {} does not end:\n{}", self.id, self.end_of_log());
            std::thread::sleep(POLL_INTERVAL);
        };
        (self.process, self.pid) = (None, 0);
        ended
    }

    /// The size of the node's log file.
    pub fn log_bytes(&self) -> u64 {
        std::fs::metadata(&self.log).expect("the log file").len()
    }

    /// The processor time that the process has used.
    pub fn processor_time(&self) -> Duration {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid)).expect("a running process has figures");
        let after_name = stat.rsplit(')').next().expect("something follows the name");
        // Fields 14 and 15 of proc_pid_stat(5): user and system time in ticks, of which Linux counts 100 a second.
        let ticks: u64 = after_name.split_whitespace().skip(11).take(2).map(|field| field.parse::<u64>().expect("ticks")).sum();
        Duration::from_secs(ticks) / 100
    }

    /// The last lines of the node's log file.
    pub fn end_of_log(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

/// Whether a process exists and is not a zombie. A zombie main thread counts as alive while other threads still hold the
/// process's files.
pub fn is_alive(pid: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().next());
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);
    state.is_some_and(|state| (state != "Z" && state != "X") || threads > 1)
}

/// A figure of a process's memory in bytes: `VmRSS` for the resident memory, `VmHWM` for its peak.
pub fn memory_of(pid: i32, figure: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("a running process has figures");
    let line = status.lines().find_map(|line| line.strip_prefix(figure)?.strip_prefix(':')).expect("its memory");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024
}

/// A query that allows stale reads.
pub fn stale() -> ReadQuery {
    ReadQuery::stale()
}

/// The request that creates a site with this name.
pub fn site(name: &str) -> CreateSite {
    CreateSite { name: name.into(), expected_latency_ms: 1 }
}

/// The standard error of a command.
pub fn stderr_of(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Writes a file that only its owner can read.
pub fn write_private(path: &Path, text: &str) {
    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).expect("the file is written");
}

/// The command that runs the program, in a network namespace if one is given.
fn program_in(namespace: Option<&str>, program: &Path) -> Command {
    let Some(namespace) = namespace else { return Command::new(program) };
    let mut command = Command::new("ip");
    command.args(["netns", "exec", namespace]).arg(program);
    command
}

/// Installs a tool with `scripts/setup` if it is missing, and returns its directory.
pub fn installed(tool: &str) -> PathBuf {
    let setup = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/setup")).arg(tool).output().expect("a script");
    assert!(setup.status.success(), "cannot install {tool}: {}", stderr_of(&setup));
    String::from_utf8_lossy(&setup.stdout).trim_end().into()
}

/// Three free loopback addresses for a node. They stay reserved as long as the directory exists.
pub fn free_addresses(folder: &Path) -> [String; 3] {
    let first = bursar::demo::ports::take_block(folder).expect("free ports");
    [first, first + 1, first + 2].map(|port| format!("127.0.0.1:{port}"))
}

/// Starts, or continues, the demo in a directory with authority nodes only.
pub fn run_demo(folder: &Path) -> DemoOutput {
    run_demo_with(folder, 0)
}

/// Starts, or continues, the demo in a directory with at least this many storage servers.
pub fn run_demo_with(folder: &Path, storage_servers: u64) -> DemoOutput {
    run_demo_of(Path::new(BURSAR), folder, storage_servers)
}

fn run_demo_of(program: &Path, folder: &Path, storage_servers: u64) -> DemoOutput {
    leftovers::register_folder(folder);
    let output = Command::new(program)
        .args(["demo", "--json", "--ports", "auto", "--storage-servers", &storage_servers.to_string(), "--dir"])
        .arg(folder.join("demo"))
        .stdin(Stdio::null())
        .output()
        .expect("the program starts");
    let (line, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "the demo does not start: {errors}");
    serde_json::from_str(&line).unwrap_or_else(|error| panic!("the demo prints one line of JSON: {error}: {line}"))
}

/// Repeats `poll` until it returns a value. Panics after the timeout.
pub async fn until<T>(what: &str, poll: impl AsyncFnMut() -> Option<T>) -> T {
    bursar_testing::until_with_backoff(wait_timeout(), what, poll).await
}

/// Awaits a future. Panics after the timeout.
pub async fn within_timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    let timeout = wait_timeout();
    tokio::time::timeout(timeout, future).await.unwrap_or_else(|_| panic!("{what}: not within {} s", timeout.as_secs()))
}

/// A quick test must fail before it is killed, or it cannot report what it has waited for.
fn wait_timeout() -> Duration {
    scaled(Duration::from_secs(45), TIMEOUT)
}

/// Reports that a test cannot run here, and why. Fails unless `BURSAR_ALLOW_SKIP` is set.
pub fn skip(reason: &str) {
    eprintln!("SKIPPED: {reason}");
    assert!(std::env::var_os("BURSAR_ALLOW_SKIP").is_some(), "{reason}; set BURSAR_ALLOW_SKIP to pass without this test");
}
