//! Idle connections to an authority node with a low limit of open files.

#![allow(clippy::unwrap_used, reason = "a failed test may panic")]

use tokio::{io::AsyncWriteExt, net::TcpStream};

use crate::support::{Fleet, shell::Shell, until};

/// The node's limit of open files. Its ports then accept about 130 connections together.
const OPEN_FILES: usize = 256;

/// Opens more connections to an address than the node's limit of open files, and keeps them open.
async fn fill(address: &str, first_bytes: &[u8]) -> Vec<TcpStream> {
    let mut idle = Vec::new();
    for _ in 0..OPEN_FILES + 50 {
        let mut connection = TcpStream::connect(address).await.unwrap();
        // A refused connection does not accept data.
        let _ = connection.write_all(first_bytes).await;
        idle.push(connection);
    }
    idle
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_block_other_clients() {
    let mut fleet = Fleet::single_node_never_started();
    let (dir, peer, api) = {
        let node = fleet.node(1);
        (node.dir.display().to_string(), node.peer.clone(), node.api.replace("http://", ""))
    };
    let shell = Shell::in_folder(fleet.folder());
    let line = format!("sh -c 'ulimit -n {OPEN_FILES}; exec bursar authority run --dir {dir}'");
    let mut node = shell.start(&line, "limited.log");
    fleet.create_administrator().await;

    let _idle_clients = fill(&api, b"GET /livez HTTP/1.1\r\nHost: node\r\n\r\n").await;
    fleet.wait_for_page(1, "/livez", "").await;
    let client = fleet.client();
    until("an operator can connect", async || client.get("status", &crate::support::stale()).await.ok()).await;

    let token = fleet.invite(600);
    let _idle_peers = fill(&peer, b"").await;
    let joined = fleet.join("second", &token);
    assert!(joined.is_ok(), "{}", joined.err().map(|output| crate::support::stderr_of(&output)).unwrap_or_default());

    node.expect_running();
    let messages = node.messages();
    let lines = |text: &str| messages.lines().filter(|line| line.contains(text)).count();
    assert_eq!(lines("too many connections"), 2, "one line for each of the two ports: {messages}");
    assert_eq!(lines("the limit of open files allows fewer connections"), 1, "{messages}");
    assert_eq!(lines("cannot accept connections"), 0, "{messages}");
}
