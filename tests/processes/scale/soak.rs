//! Long measurements of one node: `make soak`. Environment variables set their sizes, and `SOAK_PROGRAM` selects the release build.

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bursar_wire::{
    client::{Change, Client},
    sites::Site,
    tokens::IssuedToken,
};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    task::JoinSet,
    time::{Instant, interval, sleep},
};

use crate::support::{
    Fleet,
    measurement::{setting, start_node},
    memory_of, site,
    traffic::settled,
};

const MIB: u64 = 1 << 20;
const WRITERS: u64 = 64;
/// Below the limit of streams for one caller.
const READERS_PER_TOKEN: u64 = 200;
/// How long a stalled reader keeps its connection. The node closes it earlier if its buffers are full.
const STALL: Duration = Duration::from_secs(120);
/// What is measured, and by how much its peak may grow in addition to a tenth. The log has a write-ahead log of up to 64 MiB.
const FIGURES: [(&str, u64); 3] = [("memory", 16 * MIB), ("ledger", 8 * MIB), ("log", 64 * MIB)];

/// Renames a site of its own until `total` writes were started by all writers. Each write appends one record.
async fn write(client: Client, number: u64, pace: Duration, started: Arc<AtomicU64>, total: u64) {
    let created = client.post("sites", &site(&format!("writer {number}")), Change::default()).await.expect("a site");
    let path = format!("sites/{}", created.json::<Site>().expect("a site").id);
    let mut ticks = interval(pace);
    loop {
        ticks.tick().await;
        let count = started.fetch_add(1, Relaxed);
        if count >= total {
            return;
        }
        client.patch(&path, &json!({ "name": format!("write {count}") }), Change::default()).await.expect("a write");
    }
}

fn start_writers(fleet: &Fleet, pace: Duration, total: u64) -> (JoinSet<()>, Arc<AtomicU64>) {
    let (mut writers, started) = (JoinSet::new(), Arc::new(AtomicU64::new(0)));
    for number in 0..WRITERS {
        writers.spawn(write(fleet.client(), number, pace, Arc::clone(&started), total));
    }
    (writers, started)
}

#[derive(Default)]
struct Streams {
    opened: AtomicU64,
    bytes: AtomicU64,
}

/// Follows the events, and starts again at the head whenever the stream ends.
async fn read(address: String, token: String, is_stalled: bool, streams: Arc<Streams>) {
    let request = format!("GET /api/v1/events HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\r\n");
    let (mut status, mut buffer) = ([0; 12], vec![0; 16 << 10]);
    loop {
        let mut stream = TcpStream::connect(&address).await.expect("the node accepts connections");
        stream.write_all(request.as_bytes()).await.expect("the request is sent");
        stream.read_exact(&mut status).await.expect("a status line");
        // The node has not noticed yet that earlier streams were closed.
        if &status == b"HTTP/1.1 503" {
            sleep(Duration::from_secs(1)).await;
            continue;
        }
        assert_eq!(&status, b"HTTP/1.1 200");
        streams.opened.fetch_add(1, Relaxed);
        if is_stalled {
            sleep(STALL).await;
            continue;
        }
        while let Ok(bytes @ 1..) = stream.read(&mut buffer).await {
            streams.bytes.fetch_add(bytes as u64, Relaxed);
        }
    }
}

/// The size of the files in a directory. RocksDB may delete some meanwhile.
fn size_of_files(directory: &Path) -> u64 {
    let files = fs::read_dir(directory).expect("a store").flatten();
    files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 30 minutes: run `make soak`"]
async fn memory_and_disk_stay_flat_under_writes_and_streams() {
    let (seconds, rate) = (setting("SOAK_SECONDS", 1_800), setting("SOAK_WRITES_PER_SECOND", 500));
    let (readers, stalled) = (setting("SOAK_READERS", 1_000), setting("SOAK_STALLED_READERS", 100));
    let fleet = start_node().await;
    let (client, node) = (fleet.client(), fleet.node(1));
    let policy = json!({ "max_bytes": setting("SOAK_HISTORY_MIB", 32) * MIB });
    client.put("cluster/retention", &policy, Change::default()).await.expect("a policy");

    let (mut reading, streams, mut token) = (JoinSet::new(), Arc::new(Streams::default()), String::new());
    for number in 0..readers {
        if number.is_multiple_of(READERS_PER_TOKEN) {
            let issued = client.post("tokens", &json!({ "name": format!("readers {number}") }), Change::default()).await;
            token = issued.expect("a token").json::<IssuedToken>().expect("a token").secret.expose().to_owned();
        }
        reading.spawn(read(node.api.replace("http://", ""), token.clone(), number < stalled, Arc::clone(&streams)));
    }
    let (mut writers, started) = start_writers(&fleet, Duration::from_micros(1_000_000 * WRITERS / rate), u64::MAX);

    // The peaks of each third of the time. The first one fills the history and the caches.
    let (mut peaks, mut ticks, began) = ([[0; 3]; 3], interval(Duration::from_secs(1)), Instant::now());
    for second in 0..seconds {
        ticks.tick().await;
        if let Some(ended) = writers.try_join_next().or_else(|| reading.try_join_next()) {
            panic!("a client has failed: {ended:?}");
        }
        let now = [memory_of(node.pid(), "VmRSS"), size_of_files(&node.dir.join("ledger")), size_of_files(&node.dir.join("log"))];
        for (peak, value) in peaks[(3 * second / seconds) as usize].iter_mut().zip(now) {
            *peak = value.max(*peak);
        }
        if second.is_multiple_of(60) {
            let ([memory, ledger, log], writes) = (now.map(|bytes| bytes / MIB), started.load(Relaxed));
            println!("{second:5} s: {writes} writes, memory {memory} MiB, ledger {ledger} MiB, log {log} MiB");
        }
    }
    let reached = started.load(Relaxed) / began.elapsed().as_secs().max(1);
    let (opened, received) = (streams.opened.load(Relaxed), streams.bytes.load(Relaxed) / MIB);
    drop((writers, reading));
    let floor = fleet.status().await.floor;
    println!("{reached} writes/s; {readers} readers opened {opened} streams and received {received} MiB; floor {floor:?}");
    for (index, (name, _)) in FIGURES.into_iter().enumerate() {
        println!("peaks of {name} in each third: {:?} MiB", peaks.map(|third| third[index] / MIB));
    }
    for (index, (name, allowance)) in FIGURES.into_iter().enumerate() {
        let [_, middle, last] = peaks.map(|third| third[index]);
        assert!(last <= middle + middle / 10 + allowance, "{name} grew from {middle} to {last} bytes");
    }
    assert!(floor.is_some(), "the history never reached its limit: lower SOAK_HISTORY_MIB");
    assert!(opened >= readers && reached >= rate * 9 / 10, "the load was not reached");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes a million records: run `make soak`"]
async fn node_with_a_long_journal_is_ready_soon_after_a_crash() {
    let (records, limit) = (setting("SOAK_RECORDS", 1_000_000), Duration::from_millis(setting("SOAK_READY_MS", 5_000)));
    let mut fleet = start_node().await;
    start_writers(&fleet, Duration::from_nanos(1), records).0.join_all().await;
    let revision = settled(&fleet).await;
    assert!(revision >= records, "{revision} records");

    fleet.kill(1);
    let began = Instant::now();
    fleet.restart(1);
    fleet.wait_until_ready(1).await;
    let took = began.elapsed();
    let (ledger, memory) = (size_of_files(&fleet.node(1).dir.join("ledger")), memory_of(fleet.node(1).pid(), "VmHWM"));
    println!("{revision} records in {} MiB: ready after {took:?}, with {} MiB of memory", ledger / MIB, memory / MIB);
    assert!(settled(&fleet).await >= revision, "records were lost");
    assert!(took <= limit, "ready after {took:?}, the limit is {limit:?}");
}
