//! 5,000 storage servers at three authority nodes. `BURSAR_TEST_SERVERS` sets their number, and `SOAK_PROGRAM` selects the release
//! build of the nodes.
//!
//! The servers are light, because thousands of real ones on the same processors would measure only the test. They join, connect
//! and fail over with TLS and the real protocol. They send heartbeats with probe results, status updates and certificate checks,
//! and answer the probes of the nodes.
//!
//! Not measured:
//! - The work of a server: it neither applies nor stores events.
//! - The TLS handshakes with which servers probe the nodes and check for clones.
//! - Store points: heartbeats have their capacities, but the ledger has none.
//! - The full burst of connections after a failover: the servers take turns. After a restart of the authority, they dial
//!   as fast as this process can.
//!
//! The delay of an event includes the time that this process needs to read it from all connections.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, hint,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use bursar_domain::{Record, encoding::decode, plan::failure_detection::WINDOW_MS};
use bursar_wire::{
    alerts::{Alert, AlertCondition},
    client::{Change, Client},
    query::ListQuery,
    sites::Site,
};
use rustix::process::{Resource, getrlimit};
use serde_json::json;
use tokio::{
    runtime::{Handle, Runtime},
    sync::mpsc,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep},
};

use super::{
    FEEDS_OPEN, SERVERS_HEARD, add_destination, cause_event, count_online, license_of,
    light_join::Machine,
    light_server::{self, Receipt, Shared},
    server_count, wait_while_rising,
};
use crate::support::{Fleet, site, until, within_timeout};

const SERVERS_DEFAULT: usize = 5_000;
/// The limit for the 99th percentile of the time from the leader's proposal of an event until a server has it. Like the next
/// one, it is well above what a healthy build needs on two shared cores. docs/benchmarks.md has the goals.
const DELAY_MAX_MS: u64 = 2_000;
/// The limit for the processor time of all nodes together while nothing is written, as a share of one core.
const LOAD_MAX: f64 = 0.4;
/// The limit for the time from a restart of all nodes until all servers are connected.
const RECONNECTION_MAX: Duration = Duration::from_secs(60);
/// The number of threads that compete for the processors after that restart.
const BUSY_LOOPS: usize = 2;

const SERVERS_PER_DESTINATION: usize = 5;
/// The number of destinations that are filled at the same time.
const CONCURRENT_ADDS: usize = 8;
const EVENTS: usize = 3;
/// The time between two writes while events are measured. Feeds are slowest during constant writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
/// Frequent scrapes would take processor time from the handshakes.
const SCRAPE_INTERVAL: Duration = Duration::from_millis(500);
const WINDOW: Duration = Duration::from_millis(WINDOW_MS);
const HEARTBEATS_PER_WINDOW: usize = 3;

/// Adds the servers, and waits until they have nothing more to write. They run until the returned tasks are dropped.
async fn add_servers(fleet: &Fleet, site: u64, count: usize, shared: &Arc<Shared>, runtime: &Handle) -> JoinSet<()> {
    let (license, client, mut adding, mut servers) = (license_of(fleet), fleet.client(), JoinSet::new(), JoinSet::new());
    for first in (0..count).step_by(SERVERS_PER_DESTINATION) {
        let mut strings = Vec::new();
        for number in first..count.min(first + SERVERS_PER_DESTINATION) {
            let (machine, string) = Machine::init(number, &license).await;
            servers.spawn_on(light_server::run(machine, Arc::clone(shared)), runtime);
            strings.push(string);
        }
        if adding.len() == CONCURRENT_ADDS {
            adding.join_next().await.expect("a task").expect("the servers are added");
        }
        let client = client.clone();
        adding.spawn(async move { add_destination(&client, site, first, strings).await });
    }
    adding.join_all().await;
    wait_while_rising("the number of settled servers", count, async || Some(shared.settled.load(Relaxed))).await;
    wait_until_connected(fleet, count).await;
    servers
}

async fn wait_until_connected(fleet: &Fleet, count: usize) {
    wait_while_rising(SERVERS_HEARD, count, async || sum_of(fleet, SERVERS_HEARD).await).await;
    wait_while_rising(FEEDS_OPEN, count, async || sum_of(fleet, FEEDS_OPEN).await).await;
    until("all servers are online", async || (count_online(fleet).await? == count).then_some(())).await;
}

async fn sum_of(fleet: &Fleet, metric: &str) -> Option<u64> {
    sleep(SCRAPE_INTERVAL).await;
    let mut sum = 0;
    for id in fleet.running() {
        sum += fleet.find_metric(id, metric).await?;
    }
    Some(sum)
}

/// The processor time of all nodes during a detection window, as a share of one core.
async fn measure_load(fleet: &Fleet, count: usize, shared: &Shared) -> f64 {
    let times = || fleet.ids().into_iter().map(|id| fleet.node(id).processor_time()).collect::<Vec<_>>();
    let (began, before, heartbeats_before) = (Instant::now(), times(), shared.heartbeats.load(Relaxed));
    sleep(WINDOW).await;
    let (elapsed, heartbeats) = (began.elapsed(), shared.heartbeats.load(Relaxed) - heartbeats_before);
    let loads: Vec<f64> =
        times().into_iter().zip(before).map(|(after, before)| (after - before).div_duration_f64(elapsed)).collect();
    println!("{heartbeats} heartbeats in {elapsed:.1?}; load of each node, in cores: {loads:.3?}");
    assert!(heartbeats as usize >= count * HEARTBEATS_PER_WINDOW * 9 / 10, "the servers did not reach their heartbeat rate");
    loads.iter().sum()
}

async fn rename_site_constantly(client: Client, site: u64) {
    let (path, mut ticks) = (format!("sites/{site}"), interval(WRITE_INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for number in 0..u64::MAX {
        ticks.tick().await;
        client.patch(&path, &json!({ "name": format!("write {number}") }), Change::default()).await.expect("a write");
    }
}

/// Causes an event for all servers. Returns its delay at each of them, in milliseconds.
async fn measure_event(fleet: &Fleet, name: &str, count: usize, receipts: &mut mpsc::UnboundedReceiver<Receipt>) -> Vec<u64> {
    let (_, revision) = cause_event(fleet, name).await;
    let mut by_server = BTreeMap::new();
    while by_server.len() < count {
        let receipt = within_timeout("all servers receive the event", receipts.recv()).await.expect("the servers run");
        if receipt.upto >= revision {
            by_server.entry(receipt.server).or_insert(receipt);
        }
    }
    let delay = |receipt: Receipt| {
        let mut records = receipt.records.iter().map(|bytes| decode::<Record>(bytes).expect("a record"));
        receipt.at.since_ms(records.find(|record| record.revision == revision).expect("the feed has the event").time)
    };
    by_server.into_values().map(delay).collect()
}

/// The 99th percentile of the delays of some events during constant writes, in milliseconds.
async fn measure_delay(fleet: &Fleet, site: u64, count: usize, receipts: &mut mpsc::UnboundedReceiver<Receipt>) -> u64 {
    let (mut writer, mut delays) = (JoinSet::new(), Vec::new());
    writer.spawn(rename_site_constantly(fleet.client(), site));
    for number in 0..EVENTS {
        delays.extend(measure_event(fleet, &format!("event-{number}"), count, receipts).await);
    }
    assert!(writer.try_join_next().is_none(), "the writes have stopped");
    delays.sort_unstable();
    let [least, median, p99, most] = [0, 50, 99, 100].map(|percent| delays[(delays.len() - 1) * percent / 100]);
    println!("delay of {EVENTS} events: at least {least} ms, median {median} ms, p99 {p99} ms, at most {most} ms");
    p99
}

/// The first page of the open alerts. An alert that was resolved meanwhile stays open until it is acknowledged.
async fn alerts(fleet: &Fleet) -> Vec<Alert> {
    let page = fleet.client_of(&fleet.running()).page::<Alert>("alerts", &ListQuery::default()).await;
    page.expect("the alerts").items
}

/// Threads that use a processor each, until this is dropped.
struct BusyLoops(Arc<AtomicBool>);

impl BusyLoops {
    fn start(count: usize) -> Self {
        let is_stopped = Arc::new(AtomicBool::new(false));
        for _ in 0..count {
            let is_stopped = Arc::clone(&is_stopped);
            thread::spawn(move || {
                while !is_stopped.load(Relaxed) {
                    hint::spin_loop();
                }
            });
        }
        Self(is_stopped)
    }
}

impl Drop for BusyLoops {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

/// What follows a failure of authority nodes.
struct Recovery {
    /// Until all servers are connected.
    took: Duration,
    /// Those that are new or still fire, except those about nodes that are down.
    alerts: Vec<String>,
}

async fn recovery_from(fleet: &mut Fleet, count: usize, busy_loops: usize, fail: impl FnOnce(&mut Fleet)) -> Recovery {
    let before = alerts(fleet).await;
    let of_servers: Vec<_> = before.iter().filter(|alert| alert.server.is_some()).map(|alert| &alert.text).collect();
    assert!(of_servers.is_empty(), "alerts before the failure: {of_servers:#?}");
    let (before, failed_at): (BTreeSet<u64>, _) = (before.iter().map(|alert| alert.id).collect(), Instant::now());
    let busy = BusyLoops::start(busy_loops);
    fail(fleet);
    fleet.leader().await;
    println!("a new leader after {:.1?}", failed_at.elapsed());
    wait_until_connected(fleet, count).await;
    let took = failed_at.elapsed();
    drop(busy);
    // After most servers have returned, the leader needs one window to report a server, and two to report a clock.
    sleep(WINDOW * 3).await;
    let is_expected = |alert: &Alert| match alert.kind.as_str() {
        "authority_node_down" => !fleet.running().contains(&alert.subject.id),
        "no_failure_tolerance" => fleet.running().len() < fleet.ids().len(),
        _ => false,
    };
    let is_past = |alert: &Alert| before.contains(&alert.id) && !matches!(alert.condition, AlertCondition::Firing { .. });
    let unexpected = alerts(fleet).await.into_iter().filter(|alert| !is_past(alert) && !is_expected(alert));
    let alerts: Vec<_> = unexpected.map(|alert| alert.text).collect();
    println!("all servers are connected after {took:.1?}, with {} alerts", alerts.len());
    Recovery { took, alerts }
}

fn kill_and_start_all(fleet: &mut Fleet) {
    fleet.kill_all();
    fleet.ids().into_iter().for_each(|id| fleet.restart(id));
}

#[test]
#[ignore = "takes minutes, and needs the release build: run `make soak`"]
fn large_fleet_meets_delay_load_and_failover_goals() {
    // On a shared runtime, the test's requests would wait behind thousands of handshakes and time out.
    // `servers` is dropped first, because its listeners are registered with `test`.
    let [test, servers] = [Runtime::new(), Runtime::new()].map(|runtime| runtime.expect("a runtime"));
    test.block_on(check_goals(servers.handle()));
}

async fn check_goals(server_runtime: &Handle) {
    let count = server_count(SERVERS_DEFAULT);
    bursar_net::raise_open_files_limit();
    let needed = 3 * count as u64 + 2_000;
    let has_enough_files = getrlimit(Resource::Nofile).current.is_none_or(|limit| limit >= needed);
    assert!(has_enough_files, "{count} servers need {needed} open files. Raise `ulimit -Hn` or lower BURSAR_TEST_SERVERS");
    let mut fleet = match env::var_os("SOAK_PROGRAM") {
        Some(program) => {
            let program = std::path::absolute(program).expect("the path of the program");
            Fleet::start_with(&program, tempfile::tempdir().expect("a temporary directory"))
        }
        None => Fleet::start(),
    };
    let created = fleet.client().post("sites", &site("large fleet"), Change::default()).await.expect("a site");
    let site = created.json::<Site>().expect("a site").id;
    let (sender, mut receipts) = mpsc::unbounded_channel();
    let (shared, began) = (Arc::new(Shared::new(sender)), Instant::now());
    let mut servers = add_servers(&fleet, site, count, &shared, server_runtime).await;
    println!("{count} servers are online after {:.1?}; node {} leads", began.elapsed(), fleet.leader().await);

    let load = measure_load(&fleet, count, &shared).await;
    let delay_ms = measure_delay(&fleet, site, count, &mut receipts).await;
    println!("load {load:.3} cores, p99 of the delay {delay_ms} ms");
    let leader = fleet.leader().await;
    let failover = recovery_from(&mut fleet, count, 0, |fleet| fleet.kill(leader)).await;
    shared.stop_taking_turns(count);
    let restart = recovery_from(&mut fleet, count, BUSY_LOOPS, kill_and_start_all).await;

    assert!(servers.try_join_next().is_none(), "a server has stopped");
    assert!(failover.alerts.is_empty(), "alerts after the failover: {:#?}", failover.alerts);
    assert!(restart.alerts.is_empty(), "alerts after the restart: {:#?}", restart.alerts);
    assert!(restart.took <= RECONNECTION_MAX, "the servers need {:?} to reconnect after the restart", restart.took);
    assert!(delay_ms <= DELAY_MAX_MS, "the p99 of the delay is {delay_ms} ms, the limit is {DELAY_MAX_MS} ms");
    assert!(load <= LOAD_MAX, "the nodes use {load:.3} cores, the limit is {LOAD_MAX}");
    servers.shutdown().await;
}
