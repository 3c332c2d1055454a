//! The start of a service: it waits for the lock and the ports of its predecessor, and reports its readiness.

use std::{
    fs::{self, File},
    net::{TcpListener, TcpStream},
    path::Path,
    process::Command,
};

use bursar::authority::LOCK_FILE;
use rustix::process::Signal;

use crate::support::{BURSAR, Fleet, notify::NotifySocket, program::Background, storage::StorageServer, until};

const NODE: u64 = 1;
const WAITS_FOR_LOCK: &str = "data directory is locked, waiting";
const WAITS_FOR_PORT: &str = "address is in use, waiting";

/// Starts a role. `name` distinguishes the logs of several processes.
fn start(role: &str, directory: &Path, name: &str, variable: (&str, &str)) -> Background {
    let mut command = Command::new(BURSAR);
    command.args([role, "run", "--dir"]).arg(directory).envs([variable]);
    Background::start_with_empty_log(&mut command, &directory.with_extension(name))
}

async fn until_logged(process: &mut Background, message: &str) {
    until(&format!("the process logs `{message}`"), async || {
        process.expect_running();
        process.messages().contains(message).then_some(())
    })
    .await;
}

/// The address that a machine binds last.
fn control_address(directory: &Path) -> String {
    let settings: toml::Table = fs::read_to_string(directory.join("bursar.toml")).expect("the settings").parse().expect("TOML");
    settings["listen"]["control"].as_str().expect("an address").to_owned()
}

async fn assert_waits_for_killed_process(role: &str, directory: &Path, manager: &NotifySocket) {
    let control = control_address(directory);
    let first = start(role, directory, "first", manager.variable());
    manager.wait_for_ready().await;
    first.signal(Signal::KILL);
    let second = start(role, directory, "second", manager.variable());
    manager.wait_for_ready().await;

    // A process usually ends too fast to be waited for. So this test holds the lock and a port in its place, and does not collect
    // its exit status.
    second.signal(Signal::KILL);
    let lock = File::open(directory.join(LOCK_FILE)).expect("the lock file");
    until("the lock is free", async || lock.try_lock().ok()).await;
    let port = until("the port is free", async || TcpListener::bind(&control).ok()).await;

    let mut stopped = start(role, directory, "stopped", manager.variable());
    until_logged(&mut stopped, WAITS_FOR_LOCK).await;
    stopped.signal(Signal::TERM);
    assert_eq!(stopped.ended().await.code(), Some(0), "a signal ends the wait: {}", stopped.messages());

    let mut third = start(role, directory, "third", manager.variable());
    until_logged(&mut third, WAITS_FOR_LOCK).await;
    drop(lock);
    until_logged(&mut third, WAITS_FOR_PORT).await;
    manager.assert_empty();
    drop(port);
    manager.wait_for_ready().await;
    TcpStream::connect(&control).expect("a ready process listens");
    third.signal(Signal::TERM);
    assert_eq!(third.ended().await.code(), Some(0), "{}", third.messages());
}

#[tokio::test]
async fn authority_node_waits_for_a_killed_process() {
    let fleet = Fleet::single_node_never_started();
    assert_waits_for_killed_process("authority", &fleet.node(NODE).dir, &NotifySocket::in_folder(fleet.folder())).await;
}

#[tokio::test]
async fn storage_server_waits_for_a_killed_process() {
    let fleet = Fleet::single_node_never_started();
    let server = StorageServer::new(&fleet, "store-1");
    assert_waits_for_killed_process("storage-server", &server.dir, &NotifySocket::in_folder(fleet.folder())).await;
}

#[tokio::test]
async fn node_without_quorum_reports_readiness() {
    let mut fleet = Fleet::start();
    fleet.kill_all();
    let manager = NotifySocket::in_folder(fleet.folder());
    fleet.restart_with(NODE, &[manager.variable()]);
    manager.wait_for_ready().await;
    fleet.client_of(&[NODE]).probe("/metrics").await.expect("a ready node answers");
    fleet.stop(NODE);
    manager.assert_empty();
}

#[tokio::test]
async fn missing_notify_socket_does_not_stop_the_node() {
    let mut fleet = Fleet::single_node_never_started();
    let missing = fleet.folder().join("missing").display().to_string();
    fleet.restart_with(NODE, &[("NOTIFY_SOCKET", &missing)]);
    fleet.wait_until_ready(NODE).await;
    let log = fs::read_to_string(&fleet.node(NODE).log).expect("the log file");
    assert!(log.contains("cannot report readiness to the service manager") && log.contains(&missing), "{log}");
}
