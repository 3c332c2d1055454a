//! The table of limits matches the code, and a client that fills its limits cannot exhaust the memory of a node.

#![allow(clippy::unwrap_used, reason = "a failed test may panic")]

use bursar::{
    authority::{CONTROL_CONNECTIONS_MAX, CONTROL_CONNECTIONS_PER_ADDRESS_MAX},
    logging,
};
use bursar_agent::{TRANSFER_CONNECTIONS_MAX, TRANSFER_CONNECTIONS_PER_ADDRESS_MAX};
use bursar_api::{CHANNEL_TESTS_MAX, Config, PASSWORD_HASHES_MAX, PROVIDER_REQUESTS_MAX, ServeLimits};
use bursar_domain::{channel, device::DEVICES_MAX, notification, plan, token};
use bursar_fleet::{REPORT_BURST, REPORT_UNIT_BYTES, REPORTS_PER_SECOND};
use bursar_net::ConnectionLimits;
use bursar_wire::{client::Change, page::PAGE_ITEMS_MAX};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::support::{Fleet, memory_of, pages::sections, until, within_timeout};

const PAGE: &str = include_str!("../../../docs/reference/limits.md");
/// How much the peak memory of the node may grow under one client. Each test requests or sends 512 MiB.
const GROWTH_MAX: u64 = 256 << 20;
const BUFFER_BYTES: &str = "bursar_http_buffer_bytes";

/// The number in a cell such as `4,096`, `64 MiB` or `10 s`.
fn figure(cell: &str) -> usize {
    let (number, unit) = cell.split_once(' ').unwrap_or((cell, ""));
    let factor = match unit {
        "" | "s" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        _ => panic!("unknown unit in `{cell}`"),
    };
    number.replace(',', "").parse::<usize>().unwrap() * factor
}

#[test]
fn table_of_limits_matches_the_code() {
    let (api, http, peers, raft) =
        (Config::default(), ServeLimits::default(), ConnectionLimits::default(), bursar_raft::Limits::default());
    let seconds = |duration: std::time::Duration| duration.as_secs() as usize;
    let expected = [
        ("connections to the peer port (4283), and to the control port of a storage server", peers.max_connections),
        ("of these, from one client", peers.max_per_address),
        ("connections to the transfer port (4286) of a storage server, and to its port for devices", TRANSFER_CONNECTIONS_MAX),
        ("of these, from one client", TRANSFER_CONNECTIONS_PER_ADDRESS_MAX),
        ("connections to the API port (4285), and to the port for devices", http.connections.max_connections),
        ("of these, from one client", http.connections.max_per_address),
        ("connections to the control port (4288)", CONTROL_CONNECTIONS_MAX),
        ("of these, from one client", CONTROL_CONNECTIONS_PER_ADDRESS_MAX),
        ("time for a handshake", seconds(peers.handshake_timeout)),
        ("concurrent requests with a known token", api.requests_max),
        ("concurrent requests without a known token", api.unauthenticated_requests_max),
        ("concurrent requests of devices", api.device_requests_max),
        ("concurrent requests on an HTTP/2 connection", http.requests_per_connection as usize),
        ("concurrent password checks", PASSWORD_HASHES_MAX),
        ("sign-ins that wait for an [identity provider](../guides/single-sign-on.md#limits)", PROVIDER_REQUESTS_MAX),
        ("starts of such sign-ins from one network without a pause", bursar_api::SIGN_IN_STARTS_BURST as usize),
        ("further starts per second", bursar_api::SIGN_IN_STARTS_PER_SECOND as usize),
        ("attempts to finish them from one network without a pause", bursar_api::SIGN_IN_FINISHES_BURST as usize),
        ("further attempts per second", bursar_api::SIGN_IN_FINISHES_PER_SECOND as usize),
        ("request head", http.head_bytes_max),
        ("request body", api.body_bytes_max),
        ("request body without a token, or of a device", api.unauthenticated_body_bytes_max),
        ("time for a request head, or between requests", seconds(http.head_timeout)),
        ("time for a request body", seconds(api.body_timeout)),
        ("time for a request", seconds(api.deadline)),
        ("time in which a connection accepts no data", seconds(http.write_timeout)),
        ("request bodies and unread responses", api.buffer_bytes_max),
        ("of these, for one caller", api.buffer_bytes_per_caller_max),
        ("for one caller while the node's limit is reached", api.buffer_bytes_guaranteed),
        ("objects in a page of a list", PAGE_ITEMS_MAX as usize),
        ("alerts in an export by the API", bursar_wire::alerts::EXPORTED_MAX),
        ("events that a request for the history searches", api.history_records_max as usize),
        ("console requests of signed-in users, in progress or unread", bursar_console::REQUESTS_MAX),
        ("concurrent CSV exports of the console", bursar_console::EXPORTS_MAX),
        ("rows in such an export, or choices in a dialog", bursar_console::LOADED_MAX),
        ("concurrent sign-in forms of the console", bursar_console::SIGN_INS_MAX),
        ("event streams", api.streams_max),
        ("of these, for one caller", api.streams_per_caller_max),
        ("past states, being built or in use", api.past_versions_max),
        ("uploads and downloads of release files", api.transfers_max),
        ("time for each MiB of a release file", seconds(api.transfer_part_timeout)),
        ("changes that wait at the leader", raft.proposals),
        ("size of these changes", raft.proposal_bytes),
        ("status updates of one storage server without a pause", REPORT_BURST as usize),
        ("further status updates per second", REPORTS_PER_SECOND as usize),
        ("size that counts as one status update", REPORT_UNIT_BYTES),
        ("concurrent test messages of channels", CHANNEL_TESTS_MAX),
        ("time for an attempt to send a notification", seconds(bursar_notify::ATTEMPT_TIMEOUT)),
        ("log lines kept for support bundles", logging::RECENT_BYTES_MAX),
        ("one of these lines", logging::LINE_BYTES_MAX),
        ("objects of each kind in the cluster", api.objects_per_kind_max),
        ("devices in the cluster", DEVICES_MAX as usize),
        ("tokens of a user", token::TOKENS_MAX as usize),
        ("sessions of a user", token::SESSIONS_MAX),
        ("channels in the cluster", channel::CHANNELS_MAX as usize),
        ("recipients of a message", channel::RECIPIENTS_MAX as usize),
        ("new messages of a channel per minute", plan::notification::MESSAGES_PER_MINUTE),
        ("pending messages of a channel", notification::PENDING_MAX),
        ("finished messages of a channel", notification::FINISHED_MAX),
    ];
    let (_, text) = sections(PAGE).into_iter().find(|(heading, _)| *heading == "Limits").unwrap();
    let rows = text.lines().filter(|line| line.starts_with('|')).skip(2);
    let cells = rows.map(|row| row.split('|').map(str::trim).collect::<Vec<_>>());
    assert_eq!(cells.map(|cells| (cells[1], figure(cells[2]))).collect::<Vec<_>>(), expected);
}

/// Sends the head of a request on a new connection.
async fn send_head(fleet: &Fleet, request: &str, body_bytes: usize) -> TcpStream {
    let mut stream = TcpStream::connect(fleet.node(1).api.replace("http://", "")).await.unwrap();
    let token = &fleet.token;
    let head = format!("{request} HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {token}\r\ncontent-length: {body_bytes}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

/// Asserts that the node has stayed within its memory, and serves the client again when it has closed its connections.
async fn assert_recovers(fleet: &Fleet, memory_before: u64, connections: Vec<TcpStream>) {
    let growth = memory_of(fleet.node(1).pid(), "VmHWM") - memory_before;
    println!("{} connections: the peak memory grew by {} MiB", connections.len(), growth >> 20);
    assert!(growth < GROWTH_MAX, "the peak memory grew by {} MiB", growth >> 20);
    drop(connections);
    until("the memory is released", async || (fleet.metric(1, BUFFER_BYTES).await == 0).then_some(())).await;
    fleet.client().post("sites", &crate::support::site("afterwards"), Change::default()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn unread_responses_do_not_exhaust_the_memory() {
    let fleet = Fleet::single_node().await;
    let client = fleet.client();
    // Each of these characters has four bytes, so the list has 8 MiB: more than the buffers of a socket take.
    let description = "\u{1d11e}".repeat(4_096);
    for number in 0..512 {
        let destination = json!({ "name": format!("destination-{number}"), "description": description });
        client.post("destinations", &destination, Change::default()).await.unwrap();
    }
    let memory_before = memory_of(fleet.node(1).pid(), "VmHWM");
    let mut connections = Vec::new();
    for _ in 0..64 {
        let mut stream = send_head(&fleet, "GET /api/v1/destinations?limit=1000", 0).await;
        let mut status = [0; 12];
        within_timeout("a status line", stream.read_exact(&mut status)).await.unwrap();
        assert!(&status == b"HTTP/1.1 200" || (&status == b"HTTP/1.1 503" && !connections.is_empty()), "{status:?}");
        connections.push(stream);
    }
    assert_recovers(&fleet, memory_before, connections).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_bodies_do_not_exhaust_the_memory() {
    let fleet = Fleet::single_node().await;
    let memory_before = memory_of(fleet.node(1).pid(), "VmHWM");
    let body = vec![b' '; Config::default().body_bytes_max];
    let mut connections = Vec::new();
    for _ in 0..512 {
        let mut stream = send_head(&fleet, "POST /api/v1/sites", body.len()).await;
        // The node closes the connection of a refused request.
        let _ = stream.write_all(&body[1..]).await;
        connections.push(stream);
    }
    // The node answers or closes each connection after it has read what it accepts.
    for stream in &mut connections {
        let _ = stream.shutdown().await;
    }
    for stream in &mut connections {
        let _ = within_timeout("the end of a connection", stream.read_to_end(&mut Vec::new())).await;
    }
    assert_recovers(&fleet, memory_before, connections).await;
}
