//! Tests of `bursar demo` as scripts and operators use it.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::{Arc, Mutex},
};

use bursar_testing::scaled;
use bursar_wire::{
    Password,
    client::{Change, Client, ClientConfig, ClientParts},
    cluster::MemberIntent,
    destinations::Destination,
    page::Page,
    query::{ListQuery, ReadQuery},
    servers::{Server, ServerCondition},
    session::SignIn,
    sites::Site,
    status::{Counts, Status},
    store_points::{StorePoint, StorePointCondition},
    tokens::IssueToken,
};
use rustix::process::{Pid, Signal, geteuid, getsid, kill_process};
use serde::de::DeserializeOwned;
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use crate::support::{
    BURSAR, DemoOutput, Fleet, is_alive, leftovers, run_demo, run_demo_with, shell::Shell, skip, stderr_of, until,
};

/// Runs `bursar demo` with these arguments on the demo in `folder`.
fn demo(arguments: &[&str], folder: &Path) -> Output {
    let command = &mut Command::new(BURSAR);
    command.arg("demo").args(arguments).arg("--dir").arg(folder).stdin(Stdio::null()).output().expect("the program starts")
}

/// New processes get free ports. The default ports may be in use by another test, or by `make run`.
fn start_demo(folder: &Path) -> Output {
    demo(&["--json", "--ports", "auto"], folder)
}

fn stdout_of(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn demo_folder(fleet: &Fleet) -> PathBuf {
    fleet.folder().join("demo")
}

#[tokio::test]
async fn second_demo_is_refused_and_restart_continues() {
    let mut fleet = Fleet::start();
    let page: Page<Destination> = fleet.client().page("destinations", &ListQuery::default()).await.expect("a list");
    assert_eq!(page.items.iter().map(|destination| destination.name.as_str()).collect::<Vec<_>>(), ["Main"]);

    let second = start_demo(&demo_folder(&fleet));
    let message = stderr_of(&second);
    assert_eq!(second.status.code(), Some(1), "{message}");
    let pids = fleet.ids().into_iter().map(|id| fleet.node(id).pid().to_string()).collect::<Vec<_>>().join(", ");
    let stop = format!("`{BURSAR} demo --stop --dir {}`", demo_folder(&fleet).display());
    for part in ["is running already", &pids, &stop] {
        assert!(message.contains(part), "{part}: {message}");
    }

    fleet.kill_all();
    let ready = run_demo(fleet.folder());
    let continued = fleet.client().page::<Destination>("destinations", &ListQuery::default()).await;
    assert!(demo(&["--stop"], &demo_folder(&fleet)).status.success());
    assert_eq!(continued.expect("a list").items, page.items);
    assert_eq!(ready.token, fleet.token, "the credentials are unchanged");
}

/// A demo with storage servers. Dropping it stops all its processes.
struct DemoFleet {
    folder: TempDir,
    ready: DemoOutput,
}

impl DemoFleet {
    /// Starts, or continues, the demo in a directory.
    fn start_in(folder: TempDir) -> Self {
        let ready = run_demo_with(folder.path(), 2);
        Self { folder, ready }
    }

    fn demo_folder(&self) -> PathBuf {
        self.folder.path().join("demo")
    }

    fn client(&self) -> Client {
        self.client_of(&self.ready.urls)
    }

    fn client_of(&self, urls: &[String]) -> Client {
        let nodes = urls.iter().map(|url| url.parse().expect("a URL")).collect();
        let token = bursar_wire::Secret::new(self.ready.token.clone());
        Client::new(ClientConfig::new(nodes, Some(token)), ClientParts::real(None)).expect("a client of the demo's URLs")
    }

    /// The status as the leader reports it, if there is a leader.
    async fn status(&self) -> Option<Status> {
        for url in &self.ready.urls {
            let reported = self.client_of(std::slice::from_ref(url)).get("status", &ReadQuery::stale()).await;
            if let Some(status) = reported.ok().and_then(|answer| answer.json::<Status>().ok())
                && status.leader == Some(status.node.id)
            {
                return Some(status);
            }
        }
        None
    }

    /// Waits until the leader's status meets a condition.
    async fn until_status(&self, what: &str, condition: impl Fn(&Status, &Counts) -> bool) {
        until(what, async || self.status().await.filter(|status| condition(status, &status.counts))).await;
    }

    /// Lists all objects by number and name. Asserts that servers and store points are online and that all members vote.
    async fn objects(&self) -> Vec<String> {
        let client = self.client();
        let (servers, store_points) =
            (list::<Server>(&client, "servers").await, list::<StorePoint>(&client, "store-points").await);
        for server in &servers {
            assert_eq!(server.condition, ServerCondition::Online, "{server:?}");
        }
        for store_point in &store_points {
            assert_eq!(store_point.condition, StorePointCondition::Online, "{store_point:?}");
        }
        let status: Status = client.get("status", &ReadQuery::default()).await.expect("a status").json().expect("a status");
        assert!(status.members.iter().all(|member| member.intent == MemberIntent::Voting), "{:?}", status.members);
        let sites = list::<Site>(&client, "sites").await;
        let destinations = list::<Destination>(&client, "destinations").await;
        let sites = sites.iter().map(|site| format!("site {} {}", site.id, site.name));
        let destinations = destinations.iter().map(|destination| format!("destination {} {}", destination.id, destination.name));
        let servers = servers.iter().map(|server| format!("server {} {} in {}", server.id, server.name, server.destination));
        let store_points =
            store_points.iter().map(|point| format!("store point {} {} of {}", point.id, point.name, point.server));
        let members = status.members.iter().map(|member| format!("authority node {}", member.id));
        members.chain(sites).chain(destinations).chain(servers).chain(store_points).collect()
    }

    /// Stops the demo and asserts that all its processes have ended.
    fn stop(&self) {
        let stopped = demo(&["--stop"], &self.demo_folder());
        assert!(stopped.status.success(), "{}", stderr_of(&stopped));
        for process in &self.ready.processes {
            assert!(!is_alive(process.pid), "{} {} still runs", process.role, process.id);
        }
    }
}

impl Drop for DemoFleet {
    fn drop(&mut self) {
        let stopped = demo(&["--stop"], &self.demo_folder());
        if std::thread::panicking() {
            eprintln!("{}{}", stdout_of(&stopped), stderr_of(&stopped));
            for process in &self.ready.processes {
                let log = fs::read_to_string(&process.log).unwrap_or_default();
                let lines: Vec<_> = log.lines().collect();
                eprintln!("--- {} {}\n{}", process.role, process.id, lines[lines.len().saturating_sub(20)..].join("\n"));
            }
        }
    }
}

/// Lists the objects of a kind, removed servers and store points included.
async fn list<T: DeserializeOwned>(client: &Client, path: &str) -> Vec<T> {
    let mut all = client.page::<T>(path, &ListQuery::default()).await.expect("a list").items;
    if path == "servers" || path == "store-points" {
        let former = ListQuery { filter: Some("present=false".into()), ..ListQuery::default() };
        all.extend(client.page::<T>(path, &former).await.expect("a list").items);
    }
    all
}

fn pid(number: i32) -> Pid {
    Pid::from_raw(number).expect("a running process has a pid")
}

/// The objects of a complete demo.
const COMPLETE: [&str; 10] = [
    "authority node 1",
    "authority node 2",
    "authority node 3",
    "site 1 Dublin",
    "site 2 Frankfurt",
    "destination 1 Main",
    "server 1 store-1 in 1",
    "server 2 store-2 in 1",
    "store point 1 Disk 1 of 1",
    "store point 2 Disk 2 of 2",
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn demo_survives_killed_processes_and_their_restart() {
    let fleet = DemoFleet::start_in(tempfile::tempdir().expect("a temporary directory"));
    let reported: Vec<_> = fleet.ready.processes.iter().map(|process| (process.role.as_str(), process.id)).collect();
    let storage = ["storage-server"; 2].into_iter().zip(1..);
    assert_eq!(reported, ["authority"; 3].into_iter().zip(1..).chain(storage).collect::<Vec<_>>());
    assert_eq!(fleet.objects().await, COMPLETE);
    for (process, third) in
        fleet.ready.processes.iter().map(|process| (process, process.api.as_ref().or(process.transfer.as_ref())))
    {
        for address in [&process.peer, &process.control, third.expect("a third port")] {
            let occupied = std::net::TcpListener::bind(address.trim_start_matches("http://"));
            assert!(occupied.is_err(), "{} {} listens at {address}", process.role, process.id);
        }
    }

    // Kill a storage server, then the leader.
    let killed = fleet.ready.of_role("storage-server").next().expect("a storage server");
    kill_process(pid(killed.pid), Signal::KILL).expect("it runs");
    fleet.until_status("one server is missing", |_, counts| (counts.servers, counts.servers_offline) == (2, 1)).await;
    let leader_id = until("a node leads", async || fleet.status().await?.leader).await;
    let leader = fleet.ready.of_role("authority").find(|node| node.id == leader_id).expect("the demo's node");
    kill_process(pid(leader.pid), Signal::KILL).expect("it runs");
    fleet
        .until_status("another node leads and reports the same", |status, counts| {
            let tolerance = status.fault_tolerance;
            let missing = (counts.servers_offline, counts.store_points_offline);
            status.leader != Some(leader_id) && missing == (1, 1) && tolerance.voters_reachable == Some(2)
        })
        .await;

    // A second start prints the commands that start the missing processes.
    let second = start_demo(&fleet.demo_folder());
    let message = stderr_of(&second);
    assert_eq!(second.status.code(), Some(1), "{message}");
    assert!(message.contains("is running already"), "{message}");
    let advice: Vec<_> = message.lines().filter_map(|line| line.split_once(" is not running. Start it with: ")).collect();
    let [(node, run_node), (server, run_server)] = advice.as_slice() else { panic!("two do not run: {message}") };
    assert_eq!((*node, *server), (&*format!("authority node {leader_id}"), "storage server store-1"), "{message}");
    let shell = Shell::in_folder(fleet.folder.path());
    let _again = [shell.start(run_node, "node.again"), shell.start(run_server, "server.again")];
    fleet
        .until_status("nothing is missing", |status, counts| {
            (counts.servers_offline, counts.store_points_offline) == (0, 0) && status.fault_tolerance.voters_reachable == Some(3)
        })
        .await;
    fleet.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_demo_creates_nothing_twice() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let first = DemoFleet::start_in(folder);
    // Rename some objects.
    let client = first.client();
    for (path, name) in [("destinations/1", "Backups"), ("servers/1", "berlin-1"), ("store-points/2", "Shelf 7")] {
        let change = serde_json::json!({ "name": name });
        client.patch(path, &change, Change::default()).await.expect("another name");
    }
    let before = first.objects().await;
    assert_eq!(before.len(), COMPLETE.len());
    first.stop();

    // A storage server that an operator starts belongs to the demo, too.
    let run_server = format!("bursar storage-server run --dir {}", first.demo_folder().join("store-1").display());
    let server = Shell::in_folder(first.folder.path()).start(&run_server, "server.again");
    until("the server runs", async || server.messages().contains("storage server started").then_some(())).await;
    let cleaned = clean(&first.demo_folder());
    assert!(!cleaned.status.success() && stderr_of(&cleaned).contains("demo --stop --dir"), "{}", stderr_of(&cleaned));
    let stopped = stdout_of(&demo(&["--stop"], &first.demo_folder()));
    assert!(stopped.starts_with("stopped storage server store-1 (pid "), "{stopped}");

    let again = run_demo_with(first.folder.path(), 2);
    assert_eq!(again.token, first.ready.token, "the credentials are unchanged");
    let ports = |ready: &DemoOutput| ready.processes.iter().map(|process| process.control.clone()).collect::<Vec<_>>();
    assert_eq!(ports(&again), ports(&first.ready), "the ports are unchanged");
    assert_eq!(first.objects().await, before);
    // Neither the stop nor the start counts as an outage.
    let alerts = list::<serde_json::Value>(&first.client(), "alerts").await;
    assert!(alerts.is_empty(), "{alerts:?}");
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn console_user_is_created_once() {
    let mut fleet = DemoFleet::start_in(tempfile::tempdir().expect("a temporary directory"));
    assert_eq!(fleet.ready.console, Some(format!("{}/console/", fleet.ready.url)));
    assert_eq!(fleet.ready.console_user.as_deref(), Some("admin"));
    let password = fleet.ready.console_password.clone().expect("a password");
    let request = SignIn { user: "admin".into(), password: Password::new(&password), cookie: false };
    fleet.client().post("session", &request, Change::default()).await.expect("the printed password is accepted");

    fleet.client().patch("users/1", &serde_json::json!({ "name": "ada" }), Change::default()).await.expect("another name");
    fleet.stop();
    fleet.ready = run_demo_with(fleet.folder.path(), 2);
    assert_eq!(fleet.ready.console_user.as_deref(), Some("ada"));
    assert_eq!(fleet.ready.console_password, Some(password));

    fleet.client().delete("users/1", Change::default()).await.expect("the user is removed");
    fleet.stop();
    fleet.ready = run_demo_with(fleet.folder.path(), 2);
    assert_eq!(fleet.ready.console_user, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_first_start_is_completed_by_the_next() {
    // Each file appears when the first start reaches that step.
    let steps = [
        ("authority node 2 was admitted, but is not initialised", "authority-2/members"),
        ("store-1 was initialised, but not added", "store-1/identity.toml"),
        ("store-2 was started", "store-2/lock"),
        ("a store point was requested", "disk-1"),
    ];
    for (step, file) in steps.into_iter().take(scaled(1, steps.len())) {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let demo_folder = folder.path().join("demo");
        fs::create_dir(&demo_folder).expect("a directory");
        fs::set_permissions(&demo_folder, fs::Permissions::from_mode(0o700)).expect("a private directory");
        let mut foreground_demo = ForegroundDemo::start(&demo_folder);
        until(step, async || demo_folder.join(file).exists().then_some(())).await;
        foreground_demo.child.kill().expect("the demo runs");
        foreground_demo.child.wait().expect("a child can be waited for");
        // The processes that it started keep running.
        let refused = start_demo(&demo_folder);
        assert!(stderr_of(&refused).contains("is running already"), "after “{step}”: {}", stderr_of(&refused));
        assert!(demo(&["--stop"], &demo_folder).status.success());

        let finished = DemoFleet::start_in(folder);
        assert_eq!(finished.objects().await, COMPLETE, "after “{step}”");
        finished.stop();
    }
}

#[test]
fn demo_creates_nothing_if_its_ports_are_in_use() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let dir = folder.path().join("demo");
    // Binding fails if another process has the port, which serves the test as well.
    let _listener = std::net::TcpListener::bind("127.0.0.1:5285");
    let refused = demo(&["--json"], &dir);
    let message = stderr_of(&refused);
    assert_eq!(refused.status.code(), Some(1), "{message}");
    assert!(message.contains("5285") && message.contains("in use by") && message.contains("`--ports auto`"), "{message}");
    assert!(!dir.exists(), "no directory is created");
}

#[tokio::test]
async fn existing_demo_starts_nothing_if_a_port_is_in_use() {
    let mut fleet = Fleet::start();
    fleet.kill_all();
    let api = fleet.node(2).api.strip_prefix("http://").expect("the demo's URLs are plain").to_owned();
    let _listener = std::net::TcpListener::bind(&api).expect("the node has ended");
    let logged = fleet.node(1).log_bytes();
    let refused = start_demo(&demo_folder(&fleet));
    let (message, port) = (stderr_of(&refused), api.rsplit_once(':').expect("a port").1);
    assert_eq!(refused.status.code(), Some(1), "{message}");
    assert!(
        message.starts_with(&format!("error: port {port} is in use by another program. Stop it: this demo always uses")),
        "{message}"
    );
    assert_eq!(fleet.node(1).log_bytes(), logged, "no node was started");
}

#[tokio::test]
async fn demo_sends_no_secret_to_a_foreign_server_on_its_ports() {
    let mut fleet = Fleet::start();
    fleet.kill_all();
    let foreign_server = ForeignServer::listen().await;
    let settings = fleet.node(1).dir.join("bursar.toml");
    let text = fs::read_to_string(&settings).expect("the settings");
    let (listens, advertises) = text.split_once("[advertised]").expect("the advertised addresses");
    let own = fleet.node(1).api.strip_prefix("http://").expect("the demo's URLs are plain").to_owned();
    fs::write(&settings, format!("{listens}[advertised]{}", advertises.replace(&own, &foreign_server.address)))
        .expect("the settings");

    let refused = tokio::task::spawn_blocking({
        let folder = demo_folder(&fleet);
        move || start_demo(&folder)
    });
    let message = stderr_of(&refused.await.expect("it does not panic"));
    assert!(message.contains(&format!("cluster {} answers at", ForeignServer::CLUSTER)), "{message}");
    let requests = foreign_server.requests.lock().expect("no thread panics while it holds the lock").clone();
    assert!(!requests.is_empty() && requests.iter().all(|request| request.starts_with("GET /readyz?verbose ")), "{requests:?}");
    assert!(!requests.concat().to_lowercase().contains("authorization"), "{requests:?}");
    assert!(stdout_of(&demo(&["--stop"], &demo_folder(&fleet))).contains("no process"), "no process keeps running");
}

/// A server that answers as a node of another cluster and records the requests that it receives.
struct ForeignServer {
    address: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl ForeignServer {
    const CLUSTER: &str = "00112233445566778899aabbccddeeff";

    async fn listen() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address").to_string();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        tokio::spawn(async move {
            let body = format!("{{\"ready\":true,\"cluster\":\"{}\",\"checks\":[]}}", Self::CLUSTER);
            let answer = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            while let Ok((mut connection, _)) = listener.accept().await {
                let mut request = vec![0; 4096];
                let length = connection.read(&mut request).await.unwrap_or_default();
                recorded
                    .lock()
                    .expect("no thread panics while it holds the lock")
                    .push(String::from_utf8_lossy(&request[..length]).into_owned());
                // The client may have disconnected.
                let _ = connection.write_all(answer.as_bytes()).await;
            }
        });
        Self { address, requests }
    }
}

#[tokio::test]
async fn failed_start_reports_only_log_lines_of_that_start() {
    let mut fleet = Fleet::start();
    fleet.kill_all();
    let key = fleet.node(3).dir.join("cluster.key");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).expect("the key");
    let message = stderr_of(&start_demo(&demo_folder(&fleet)));
    assert!(message.contains("authority node 3 exited before it was ready") && message.contains("chmod 600"), "{message}");
    assert!(fs::read_to_string(&fleet.node(3).log).expect("the log").contains("authority node started"), "it ran before");
    assert!(!message.contains("authority node started"), "{message}");
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn removed_token_is_reported_at_the_next_start() {
    let mut fleet = Fleet::start();
    let client = fleet.client();
    let other = IssueToken { name: "other".into(), expires_at: None, setup_secret: None, service: false, grants: None };
    client.post("tokens", &other, Change::default()).await.expect("the last token cannot be removed");
    client.delete("tokens/1", Change::default()).await.expect("the demo's token is removed");
    fleet.kill_all();
    let refused = start_demo(&demo_folder(&fleet));
    let message = stderr_of(&refused);
    assert_eq!(refused.status.code(), Some(1), "{message}");
    assert!(message.contains("does not accept the token in") && message.contains("credentials.json"), "{message}");
}

#[tokio::test]
async fn demo_stop_ends_processes_that_others_started() {
    let mut fleet = Fleet::start();
    fleet.kill(2);
    fleet.restart(2);
    fleet.wait_until_ready(2).await;
    let folder = demo_folder(&fleet);
    let cleaned = clean(&folder);
    assert!(!cleaned.status.success() && stderr_of(&cleaned).contains("demo --stop --dir"), "{}", stderr_of(&cleaned));
    assert!(folder.exists(), "a demo that runs keeps its data");

    let stopped = demo(&["--stop"], &folder);
    assert!(stopped.status.success(), "{}", stderr_of(&stopped));
    for id in fleet.ids() {
        assert!(
            stdout_of(&stopped).contains(&format!("stopped authority node {id} (pid {})\n", fleet.node(id).pid())),
            "{stopped:?}"
        );
        assert!(!fleet.node(id).runs(), "authority node {id} still runs");
    }
    let again = demo(&["--stop"], &folder);
    assert!(again.status.success() && stdout_of(&again).contains("no process of the demo in"), "{again:?}");
    let nowhere = demo(&["--stop"], &fleet.folder().join("nowhere"));
    assert!(nowhere.status.code() == Some(1) && stderr_of(&nowhere).contains("has no demo"), "{nowhere:?}");

    assert!(clean(&folder).status.success());
    assert!(!folder.exists(), "the directory is removed");
    fs::create_dir(&folder).expect("a directory");
    assert!(!clean(&folder).status.success(), "a directory without a demo is not removed");
    assert!(folder.exists());
}

/// Runs `make clean-demo`.
fn clean(folder: &Path) -> Output {
    let mut make = Command::new("make");
    make.args(["--silent", "-C", env!("CARGO_MANIFEST_DIR"), "clean-demo"]).arg(format!("DEMO_DIR={}", folder.display()));
    make.output().expect("make starts")
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn manually_restarted_node_stops_with_the_demo() {
    let mut fleet = Fleet::start();
    let folder = demo_folder(&fleet);
    assert!(demo(&["--stop"], &folder).status.success());
    fleet.kill_all();

    let mut foreground_demo = ForegroundDemo::start_with(&folder, &["--storage-servers", "0"]);
    foreground_demo.wait_for_output(ForegroundDemo::STDOUT, "Bursar is ready").await;
    foreground_demo.wait_for_output(ForegroundDemo::STDERR, "keeps its existing ports").await;
    let lock = folder.join("authority-2").join("lock");
    let holder = || fs::read_to_string(&lock).ok()?.trim().parse().ok().and_then(Pid::from_raw);
    kill_process(holder().expect("the node runs"), Signal::KILL).expect("the node runs");
    foreground_demo.wait_for_output(ForegroundDemo::STDERR, "Restart it with: ").await;
    let reported = foreground_demo.output(ForegroundDemo::STDERR);
    let advice =
        reported.split_once("Restart it with: ").and_then(|(_, rest)| rest.lines().next()).expect("the advice").to_owned();
    assert!(advice.starts_with(&format!("{BURSAR} authority run --dir ")), "{advice}");
    let log = File::create(folder.join("again.log")).expect("a log file");
    let mut shell = Command::new("sh");
    let mut again = shell.args(["-c", &format!("exec {advice}")]).stderr(log).stdout(Stdio::null()).spawn().expect("a shell");
    foreground_demo
        .wait_for_output(ForegroundDemo::STDERR, &format!("authority node 2 was restarted (pid {})", again.id()))
        .await;
    // On a busy machine, the time in which a node must stop does not suffice to finish its start, too.
    let log = || fs::read_to_string(folder.join("again.log")).expect("the log file");
    until("the node has started", async || log().contains("authority node started").then_some(())).await;

    foreground_demo.interrupt();
    assert!(foreground_demo.child.wait().expect("a child can be waited for").success());
    assert!(again.wait().expect("a child can be waited for").success(), "the restarted node exits successfully");
    let stop_message = format!("stopping …; the data stays in {}", folder.display());
    assert!(
        foreground_demo.output(ForegroundDemo::STDERR).contains(&stop_message),
        "{}",
        foreground_demo.output(ForegroundDemo::STDERR)
    );
    assert!(stdout_of(&demo(&["--stop"], &folder)).contains("no process"), "no process keeps running");
}

#[tokio::test]
async fn supervised_demo_runs_nodes_in_own_sessions_and_stops_them() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let mut foreground_demo = ForegroundDemo::start_with(folder.path(), &["--json", "--supervise"]);
    foreground_demo.wait_for_output(ForegroundDemo::STDOUT, "\n").await;
    let ready: DemoOutput = serde_json::from_str(&foreground_demo.output(ForegroundDemo::STDOUT)).expect("one line of JSON");
    let processes: Vec<_> = ready.processes.iter().map(|process| pid(process.pid)).collect();
    assert_eq!(processes.len(), 5);
    for process in &processes {
        // The end of the demo's session, for example because its terminal is closed, must not end the process.
        assert_eq!(getsid(Some(*process)).expect("it runs"), *process);
    }
    // Only a demo that keeps running can report that a process has ended.
    kill_process(processes[1], Signal::KILL).expect("the node runs");
    foreground_demo.wait_for_output(ForegroundDemo::STDERR, &format!("authority node {} stopped", ready.processes[1].id)).await;
    kill_process(processes[3], Signal::KILL).expect("the server runs");
    let run_server = format!("{BURSAR} storage-server run --dir {}", folder.path().join("store-1").display());
    foreground_demo.wait_for_output(ForegroundDemo::STDERR, &run_server).await;
    let second = stderr_of(&start_demo(folder.path()));
    assert!(second.contains("authority node 2 is not running. Start it with: ") && second.contains(&run_server), "{second}");

    foreground_demo.interrupt();
    assert!(foreground_demo.child.wait().expect("a child can be waited for").success());
    assert!(!ready.processes.iter().any(|process| is_alive(process.pid)), "all processes end with the demo");
    assert!(stdout_of(&demo(&["--stop"], folder.path())).contains("no process"), "no process keeps running");
}

#[test]
fn demo_runs_in_a_container() {
    if !geteuid().is_root() {
        return skip("only root may create process namespaces");
    }
    let folder = tempfile::tempdir().expect("a temporary directory");
    // As in a container, the session of the demo belongs to a process outside, which has no pid there. All processes end with the
    // first one of the namespace.
    let mut unshare = Command::new("unshare");
    unshare.args(["--pid", "--fork", "--mount-proc", BURSAR, "demo", "--json", "--ports", "auto", "--dir"]).arg(folder.path());
    let started = unshare.stdin(Stdio::null()).output().expect("unshare is installed");
    assert!(started.status.success(), "{}", stderr_of(&started));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn removed_storage_server_is_not_started_again() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let mut foreground_demo = ForegroundDemo::start_with(folder.path(), &["--json", "--supervise"]);
    foreground_demo.wait_for_output(ForegroundDemo::STDOUT, "\n").await;
    let shell = {
        let ready: DemoOutput = serde_json::from_str(&foreground_demo.output(ForegroundDemo::STDOUT)).expect("one line of JSON");
        let mut shell = Shell::in_folder(folder.path());
        shell.export(&format!("export BURSAR_URL={}", ready.urls.join(",")));
        shell.export(&format!("export BURSAR_TOKEN_FILE={}", folder.path().join("token").display()));
        shell
    };
    shell.output_of("bursar store-point remove --yes 'Disk 2'");
    shell.output_of("bursar server remove --yes store-2");
    foreground_demo
        .wait_for_output(ForegroundDemo::STDERR, "storage server store-2 stopped: it was removed from the fleet")
        .await;
    let second = stderr_of(&start_demo(folder.path()));
    assert!(second.contains("storage server store-2 was removed from the fleet and will not be started"), "{second}");
    assert!(!second.contains("Start it with"), "{second}");
    foreground_demo.interrupt();
    assert!(foreground_demo.child.wait().expect("a child can be waited for").success());

    let again = start_demo(folder.path());
    assert!(again.status.success(), "{}", stderr_of(&again));
    let ready: DemoOutput = serde_json::from_str(&stdout_of(&again)).expect("one line of JSON");
    let directories: Vec<_> = ready.of_role("storage-server").map(|server| server.dir.clone()).collect();
    let servers = shell.output_of("bursar server list -o json");
    assert!(demo(&["--stop"], folder.path()).status.success());
    assert_eq!(directories, [folder.path().join("store-1")]);
    assert!(!servers.contains("store-2"), "no replacement was created: {servers}");
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn printed_commands_match_their_descriptions() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let mut foreground_demo = ForegroundDemo::start(folder.path());
    foreground_demo.wait_for_output(ForegroundDemo::STDOUT, "Ctrl-C stops the demo").await;
    let welcome = foreground_demo.output(ForegroundDemo::STDOUT);
    let mut shell = Shell::in_folder(folder.path());
    welcome.lines().map(str::trim).filter(|line| line.starts_with("export ")).for_each(|line| shell.export(line));
    let commands = welcome.lines().map(str::trim).filter(|line| line.starts_with(BURSAR));
    let (login, commands): (Vec<_>, Vec<_>) = commands.partition(|line| line.split_once("  ").is_none());
    let commands: Vec<_> = commands.iter().filter_map(|line| line.split_once("  ")).collect();
    assert_eq!((login.len(), commands.len()), (1, 8), "{welcome}");
    for process in
        ["authority node 1", "authority node 2", "authority node 3", "storage server store-1", "storage server store-2"]
    {
        let line = welcome.lines().find(|line| line.trim_start().starts_with(process)).expect("each process has a line");
        assert!(line.contains("pid ") && line.contains("peer ") && line.contains(".log"), "{line}");
    }
    let destinations = || shell.output_of(&format!("{BURSAR} destination list"));
    let leader =
        || serde_json::from_str::<Status>(&shell.output_of(&format!("{BURSAR} status -o json"))).expect("a status").leader;

    for (command, description) in commands {
        match description.trim() {
            "show the cluster status" => {
                let screen = shell.output_of(command);
                assert!(screen.contains("Health") && screen.contains("2 of 3 voters needed"), "{screen}");
            }
            "list destinations" => assert!(shell.output_of(command).contains("Main")),
            "list storage servers and their status" => {
                let servers = shell.output_of(command);
                assert!(servers.contains("store-1") && servers.contains("store-2") && servers.contains("online"), "{servers}");
            }
            "list store points" => {
                let store_points = shell.output_of(command);
                assert!(store_points.contains("Disk 1") && store_points.contains("Disk 2"), "{store_points}");
            }
            "add a destination" => {
                assert!(!destinations().contains("Archive"));
                shell.output_of(command);
                assert!(destinations().contains("Archive"));
            }
            "follow all events" => {
                let mut watch = shell.start(command, "watch.log");
                let mut number = 0;
                // The command shows only events after its start, so create objects until one appears.
                until("the command shows an event", async || {
                    watch.expect_running();
                    number += 1;
                    shell.output_of(&format!("{BURSAR} destination add --site 1 Watched-{number}"));
                    watch.messages().contains("Watched-").then_some(())
                })
                .await;
            }
            "move leadership to another node" => {
                let (before, leader_id) = (destinations(), until("a node leads", async || leader()).await);
                shell.output_of(command);
                until("another node leads", async || leader().filter(|leads| *leads != leader_id)).await;
                assert_eq!(destinations(), before, "nothing is lost");
            }
            "upgrade all machines to a copy of this version" => {
                let (before, shown) = (destinations(), shell.output_of(command));
                assert!(shown.contains("installed"), "{shown}");
                assert_eq!(destinations(), before, "nothing is lost");
                // The demo still knows its processes, which run other programs now.
                assert!(!foreground_demo.output(ForegroundDemo::STDERR).contains("stopped"), "no process has ended");
            }
            unknown => panic!("{command}: add a check for this description: {unknown}"),
        }
    }
    let another_terminal = Shell::in_folder(folder.path());
    another_terminal.output_of(login[0]);
    assert!(another_terminal.output_of("bursar status").contains("2 of 3 voters needed"));
    foreground_demo.interrupt();
    assert!(foreground_demo.child.wait().expect("a child can be waited for").success());
}

/// A demo in the foreground.
struct ForegroundDemo {
    child: Child,
    folder: PathBuf,
}

impl ForegroundDemo {
    const STDOUT: &str = "demo.out";
    const STDERR: &str = "demo.errors";

    fn start(folder: &Path) -> Self {
        Self::start_with(folder, &[])
    }

    fn start_with(folder: &Path, arguments: &[&str]) -> Self {
        leftovers::register_folder(folder);
        let [out, errors] = [Self::STDOUT, Self::STDERR].map(|name| File::create(folder.join(name)).expect("a file"));
        let mut command = Command::new(BURSAR);
        command.args(["demo", "--ports", "auto"]).args(arguments).arg("--dir").arg(folder);
        command.stdin(Stdio::null()).stdout(out).stderr(errors);
        Self { child: command.spawn().expect("the program starts"), folder: folder.to_owned() }
    }

    fn output(&self, name: &str) -> String {
        fs::read_to_string(self.folder.join(name)).expect("a file")
    }

    async fn wait_for_output(&mut self, name: &str, text: &str) {
        until(text, async || {
            let ended = self.child.try_wait().expect("the status of a child");
            assert!(ended.is_none(), "the demo ended: {}", self.output(Self::STDERR));
            self.output(name).contains(text).then_some(())
        })
        .await;
    }

    fn interrupt(&self) {
        let pid = Pid::from_raw(i32::try_from(self.child.id()).expect("a pid")).expect("a running process has a pid");
        kill_process(pid, Signal::INT).expect("the demo runs");
    }
}

impl Drop for ForegroundDemo {
    fn drop(&mut self) {
        if self.child.try_wait().is_ok_and(|ended| ended.is_none()) {
            self.interrupt();
            let _ = self.child.wait();
        }
    }
}
