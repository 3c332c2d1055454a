//! The cost of a write in a small and in a large fleet: `make soak`. Environment variables set the sizes, and `SOAK_PROGRAM`
//! selects the release build.

use std::{net::SocketAddr, ops::Range, sync::Arc, time::Duration};

use bursar::{
    World,
    authority::{DataDirectory, open_ledger},
    program,
};
use bursar_domain::{
    Actor, DestinationId, Duty, Hash, Proposal, Revision, ServerGuid, ServerId, State, Submission,
    server::{self, Facts, Introduction, Ports},
    store_point::{self, Quota},
};
use bursar_storage::{
    engine::Profile,
    log::{LogEntry, LogPosition, Payload, RaftLog},
};
use bursar_testing::{ADMINISTRATOR, findings, submission};
use bursar_wire::{client::Change, destinations::Destination, query::ListQuery};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpSocket, TcpStream},
    sync::oneshot,
    task::JoinSet,
};

use crate::support::{
    Fleet,
    measurement::{setting, start_node},
    traffic::settled,
    until,
};

const NODE: u64 = 1;
const COST_RATIO_MAX: f64 = 1.2;
/// Each destination has one writer, and an equal share of the servers.
const DESTINATIONS: u64 = 50;
/// The nodes take turns, so that a change in the speed of the machine affects both.
const TURNS: u64 = 10;
/// These writes fill the history of requests and the caches, and are not measured.
const WARM_UP_WRITES: u64 = 20_000;
const ENTRIES_PER_APPEND: usize = 2_000;
const HOUR_MS: u64 = 3_600_000;

/// The servers and store points of a fleet. The servers exist only in the ledger.
#[derive(Clone, Copy)]
struct Inventory {
    store_points: u64,
    per_server: u64,
    /// The address of all their ports, which the node probes.
    address: SocketAddr,
}

impl Inventory {
    /// The submissions that add everything to a cluster without servers.
    fn submissions(self, state: &State) -> impl Iterator<Item = Submission> {
        let servers = (1..=self.store_points.div_ceil(self.per_server)).flat_map(move |id| self.add_server(state, ServerId(id)));
        servers.chain((0..self.store_points).map(move |number| self.create_store_point(number)))
    }

    fn add_server(self, state: &State, id: ServerId) -> [Submission; 2] {
        let (hash, port) = (Hash::of(&id.0.to_be_bytes()), self.address.port());
        let facts = Facts {
            guid: ServerGuid(u128::from(id.0).to_be_bytes()),
            primary_address: self.address.to_string(),
            secondary_address: None,
            ports: Ports { peer: port, transfer: port },
            public_key: hash,
            tls_fingerprint: hash,
            program: program::facts(),
        };
        let license_key = state.cluster().expect("a cluster").license_key.clone();
        let introduction = Introduction { facts, secret: hash, expires_at: state.time().plus_ms(HOUR_MS), license_key };
        let destination = DestinationId(1 + id.0 % DESTINATIONS);
        let add = server::Command::Add { destination, name: format!("server-{}", id.0), introduction };
        let joined = submission(Actor::Duty(Duty::Join), server::Command::JoinSucceeded { server: id }.into());
        [submission(ADMINISTRATOR, add.into()), Submission { planned_on: Some(Revision(u64::MAX)), ..joined }]
    }

    fn create_store_point(self, number: u64) -> Submission {
        let path = format!("/disks/{number}");
        let create = store_point::Command::Create {
            server: ServerId(1 + number / self.per_server),
            name: format!("disk-{number}"),
            findings: findings(&path),
            path,
            notes: String::new(),
            quota: Quota::Unlimited,
        };
        submission(ADMINISTRATOR, create.into())
    }
}

/// Appends the proposals of an inventory to the log of the stopped node, which decides them after its next start. The API would
/// need running servers, and this unoptimised process would take minutes to decide them.
async fn append_to_log(fleet: &Fleet, inventory: Inventory) {
    let world = World::real();
    let directory = DataDirectory::open(&world, &fleet.node(NODE).dir).expect("the node has stopped");
    let identity = directory.identity().expect("an identity");
    let state = open_ledger(&directory, &identity).expect("the ledger").1.state;
    let engine = world.engines.open(&directory.log(), Profile::Log).expect("the log");
    let log = RaftLog::open(Arc::clone(&engine), identity.store, world.blocking.worker("raft-log"), 0).expect("the log");
    let last = log.bounds().last.expect("the node has written entries");
    let mut entries = inventory.submissions(&state).zip(last.index + 1..).map(|(submission, index)| LogEntry {
        position: LogPosition { term: last.term, index },
        payload: Payload::Proposal(Proposal { time: state.time(), submission }.encode().into()),
    });
    loop {
        let batch: Vec<_> = entries.by_ref().take(ENTRIES_PER_APPEND).collect();
        if batch.is_empty() {
            break;
        }
        let (done, appended) = oneshot::channel();
        log.append(batch, Box::new(move |outcome| drop(done.send(outcome))));
        appended.await.expect("the log's writer runs").expect("the entries are durable");
    }
    drop(log);
    // Otherwise the writer's thread may still hold the lock of the engine when the node starts.
    until("the log's writer has ended", async || (Arc::strong_count(&engine) == 1).then_some(())).await;
}

async fn count_store_points(fleet: &Fleet) -> Option<u64> {
    let query = ListQuery { limit: Some(1_000), ..ListQuery::default() };
    let page = fleet.client().page::<Destination>("destinations", &query).await.ok()?;
    Some(page.items.iter().map(|destination| destination.roll_up.store_points).sum())
}

async fn start_node_with(inventory: Inventory) -> Fleet {
    let mut fleet = start_node().await;
    let client = fleet.client();
    for number in 1..=DESTINATIONS {
        let destination = json!({ "name": format!("destination-{number}") });
        client.post("destinations", &destination, Change::default()).await.expect("a destination");
    }
    fleet.stop(NODE);
    // The servers send no heartbeats, and must stay online.
    fleet.set_detection_window(NODE, 24 * HOUR_MS);
    append_to_log(&fleet, inventory).await;
    fleet.restart(NODE);
    let has_all = async || count_store_points(&fleet).await.filter(|count| *count == inventory.store_points);
    until("the node has all store points", has_all).await;
    // A node probes all servers when it starts, and then pauses for long in a large fleet. That is not the cost of a write.
    fleet.stop(NODE);
    fleet.restart(NODE);
    fleet.wait_until_ready(NODE).await;
    fleet
}

/// Changes the description of a destination to each of the numbers. Uses plain HTTP, because the unoptimised client is much
/// slower than the node.
async fn edit(address: String, token: String, destination: u64, numbers: impl Iterator<Item = u64>) {
    let mut stream = BufReader::new(TcpStream::connect(address).await.expect("the node accepts connections"));
    let (mut head, mut response) = (String::new(), Vec::new());
    for number in numbers {
        let body = format!(r#"{{"description":"write {number}"}}"#);
        let request = format!(
            "PATCH /api/v1/destinations/{destination} HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {token}\r\n\
             idempotency-key: write-{number}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).await.expect("the request is sent");
        head.clear();
        let mut length: Option<usize> = None;
        while !head.ends_with("\r\n\r\n") {
            let start = head.len();
            assert_ne!(stream.read_line(&mut head).await.expect("a header"), 0, "the node closed the connection");
            length = length.or_else(|| head[start..].strip_prefix("content-length: ")?.trim_end().parse().ok());
        }
        response.resize(length.expect("a content length"), 0);
        stream.read_exact(&mut response).await.expect("a body");
        assert!(head.starts_with("HTTP/1.1 200"), "{head}{}", String::from_utf8_lossy(&response));
    }
}

/// Makes one write for each of the numbers.
async fn write(fleet: &Fleet, numbers: Range<u64>) {
    let (address, mut writers) = (fleet.node(NODE).api.replace("http://", ""), JoinSet::new());
    for writer in 0..DESTINATIONS {
        let own = (numbers.start + writer..numbers.end).step_by(DESTINATIONS as usize);
        writers.spawn(edit(address.clone(), fleet.token.clone(), writer + 1, own));
    }
    writers.join_all().await;
}

/// The revision of the node, and the processor time that it has used.
async fn progress(fleet: &Fleet) -> (u64, Duration) {
    (settled(fleet).await, fleet.node(NODE).processor_time())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release build: run `make soak`"]
async fn write_costs_about_the_same_in_a_large_fleet() {
    let sizes = [setting("SOAK_FEW_STORE_POINTS", 1_000), setting("SOAK_MANY_STORE_POINTS", 100_000)];
    let (per_server, per_turn) = (setting("SOAK_STORE_POINTS_PER_SERVER", 20), setting("SOAK_WRITES", 200_000).div_ceil(TURNS));
    // It does not listen, so probes are refused at once, and no other process can take its port.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
    let address = socket.local_addr().expect("an address");
    let [few, many] = sizes.map(|store_points| Inventory { store_points, per_server, address });
    let fleets = [start_node_with(few).await, start_node_with(many).await];
    for fleet in &fleets {
        write(fleet, 0..WARM_UP_WRITES).await;
    }

    // The time between a node's turns counts too, because it may still write a checkpoint then.
    let before = [progress(&fleets[0]).await, progress(&fleets[1]).await];
    for first in (0..TURNS).map(|turn| WARM_UP_WRITES + turn * per_turn) {
        for fleet in &fleets {
            write(fleet, first..first + per_turn).await;
        }
    }
    let (writes, mut costs) = (TURNS * per_turn, Vec::new());
    for ((fleet, store_points), (first_revision, used_before)) in fleets.iter().zip(sizes).zip(before) {
        let (revision, used) = progress(fleet).await;
        assert!(revision - first_revision >= writes, "each write must append a record");
        let cost = (used - used_before).as_secs_f64() * 1e6 / writes as f64;
        let servers = store_points.div_ceil(per_server);
        println!("{store_points} store points on {servers} servers: {cost:.1} µs of processor time for each of {writes} writes");
        costs.push(cost);
    }
    let ratio = costs[1] / costs[0];
    println!("a write costs {ratio:.2} times as much in the large fleet");
    assert!(ratio <= COST_RATIO_MAX, "the ratio is {ratio:.2}, the limit is {COST_RATIO_MAX}");
}
