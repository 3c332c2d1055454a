//! Many storage servers with one authority node: events reach the disks of all servers soon, and each server costs little memory.
//!
//! The node starts with a shell's default limit of open files. `BURSAR_TEST_SERVERS` sets the number of servers.

mod goals;
mod light_join;
mod light_server;

use std::{
    env, fs,
    ops::Range,
    path::Path,
    sync::{Arc, LazyLock},
    thread,
    time::{Duration, Instant},
};

use bursar::program;
use bursar_agent::{
    Advertised, DataDirectory, Environment, InitOptions, JoiningServer, Listen, Member, Ports, Server, Settings, init,
};
use bursar_domain::Revision;
use bursar_installer::FixedProgram;
use bursar_net::{
    ActiveCredentials, Address, DetachedThreads, DiskFiles, DiskVolumes, MasterLicenseKey, SystemClock, SystemEntropy,
    TcpNetwork, ThreadBlocking, TlsAcceptor, TlsTransport,
};
use bursar_testing::scaled;
use bursar_wire::{
    Secret,
    client::{Change, Client},
    events::StreamItem,
    query::{EventsQuery, ListQuery},
    servers::{self, AddServer, ServerCondition},
};
use tokio::task::JoinSet;

use crate::support::{Fleet, memory_of, program::Background, shell::Shell, until, within_timeout};

/// The number of servers in the full tier. Their connections exceed the control port's share of [`OPEN_FILES`].
const SERVERS_DEFAULT: usize = 200;
static SERVERS: LazyLock<usize> = LazyLock::new(|| server_count(SERVERS_DEFAULT / divisor()));
/// The soft limit of open files that the node starts with.
const OPEN_FILES: usize = 1_024;
/// The number of servers that are added at the same time. On a busy machine, more would exceed the timeout of a request.
const CONCURRENT_JOINS: usize = 5;
/// The number of added servers that may still be joining. The node admits a limited number at a time.
const PENDING_JOINS_MAX: usize = 100;
/// The time within which each [`SERVERS_DEFAULT`] servers must have an event.
/// An idle machine needs a small part of it.
const DELAY_MAX: Duration = Duration::from_secs(5);
/// The number of attempts until all servers must have had an event in time.
const ATTEMPTS_MAX: usize = 5;
/// The limit for the authority node's memory per server, in bytes. Each server has two connections, for events and for its
/// reports.
const MEMORY_MAX: u64 = 512 << 10;
/// The lifetime of an invitation, in seconds.
const LONG_LIFETIME: u64 = 3_600;
const SERVERS_HEARD: &str = "bursar_fleet_servers_heard";
const FEEDS_OPEN: &str = "bursar_fleet_feeds_open";

/// Storage servers in this process. Dropping it stops them.
struct Servers {
    all: Vec<(Arc<DataDirectory>, Arc<Server>)>,
    strings: Vec<Secret>,
    tasks: JoinSet<()>,
}

impl Servers {
    /// Initialises all servers.
    fn init_all(folder: &Path, license: &MasterLicenseKey) -> Self {
        let numbers: Vec<_> = (0..*SERVERS).collect();
        let threads = thread::available_parallelism().map_or(1, usize::from);
        let initialised: Vec<_> = thread::scope(|scope| {
            let init_chunk =
                |numbers: &[usize]| numbers.iter().map(|number| init_server(folder, *number, license)).collect::<Vec<_>>();
            let working: Vec<_> =
                numbers.chunks(SERVERS.div_ceil(threads)).map(|part| scope.spawn(move || init_chunk(part))).collect();
            working.into_iter().flat_map(|part| part.join().expect("no thread panics")).collect()
        });
        let (all, strings) = initialised.into_iter().unzip();
        Self { all, strings, tasks: JoinSet::new() }
    }

    /// Starts the servers with these numbers.
    fn start(&mut self, numbers: Range<usize>) {
        for (directory, server) in &self.all[numbers] {
            self.tasks.spawn(run_server(Arc::clone(directory), Arc::clone(server)));
        }
    }

    /// Starts all servers after they have joined, and waits until they are connected. They start in groups, because they share the
    /// processors with the node: thousands of concurrent TLS handshakes would all exceed their timeout.
    async fn reconnect(&mut self, fleet: &Fleet) {
        for first in (0..*SERVERS).step_by(SERVERS_DEFAULT) {
            let started = (first + SERVERS_DEFAULT).min(*SERVERS);
            self.start(first..started);
            wait_for_count(fleet, SERVERS_HEARD, started).await;
            wait_for_count(fleet, FEEDS_OPEN, started).await;
        }
    }

    async fn stop(&mut self) {
        self.tasks.shutdown().await;
    }

    /// Waits until all servers have stored a revision.
    async fn wait_for_revision(&self, revision: Revision) {
        for (directory, server) in &self.all {
            until("a server has stored the revision", async || {
                let saved = directory.projection_file(server).load().expect("the stored data is valid")?;
                (saved.position.revision >= revision).then_some(())
            })
            .await;
        }
    }
}

/// The quick tier has a part of the servers, and the same part of the open files.
fn divisor() -> usize {
    scaled(4, 1)
}

fn server_count(default: usize) -> usize {
    env::var("BURSAR_TEST_SERVERS").map_or(default, |text| text.parse().expect("BURSAR_TEST_SERVERS is a number"))
}

/// A loopback address that no other server has.
fn host_of(number: usize) -> String {
    format!("127.{}.{}.{}", 64 + std::process::id() % 128, 1 + number / 250, 1 + number % 250)
}

fn license_of(fleet: &Fleet) -> MasterLicenseKey {
    let license = fs::read_to_string(fleet.node(1).dir.join("license.key")).expect("the license key");
    MasterLicenseKey::parse(&license).expect("a license key")
}

/// Initialises a server on its own loopback address.
fn init_server(folder: &Path, number: usize, license: &MasterLicenseKey) -> ((Arc<DataDirectory>, Arc<Server>), Secret) {
    let host = host_of(number);
    let at = |port| Address::new(&host, port).expect("an address");
    let root = folder.join(format!("server-{number}"));
    let settings = Settings {
        name: format!("server-{number}"),
        listen: Listen { peer: at(4283), transfer: at(4286), control: at(4288), devices: None },
        advertised: Advertised { primary: at(4288), secondary: None, devices: None },
        authority: Default::default(),
        scrub: Default::default(),
    };
    let (clock, entropy) = (SystemClock, SystemEntropy::new());
    let options = InitOptions {
        directory: &root,
        settings,
        license_key: license,
        program: &program::facts(),
        files: Arc::new(DiskFiles),
        clock: &clock,
        entropy: &entropy,
    };
    let issued = init(options).expect("a server is initialised");
    let directory = DataDirectory::open(Arc::new(DiskFiles), &root).expect("the server was initialised");
    let server = directory.server().expect("the server was initialised");
    ((Arc::new(directory), Arc::new(server)), issued.line)
}

/// Runs a server like `bursar storage-server run`, without signal handling.
async fn run_server(directory: Arc<DataDirectory>, server: Arc<Server>) {
    let clock = Arc::new(SystemClock);
    let environment = Environment {
        program: program::facts(),
        programs: Arc::new(FixedProgram),
        clock: clock.clone(),
        entropy: Arc::new(SystemEntropy::new()),
        network: Arc::new(TcpNetwork),
        blocking: Arc::new(ThreadBlocking),
        volumes: Arc::new(DiskVolumes),
        detached: Arc::new(DetachedThreads),
    };
    let ports = async || Ports::bind(&TcpNetwork, &server.settings.listen).await.expect("its address is its own");
    let membership = || directory.membership(&server).expect("the stored data is valid");
    if membership().is_none() {
        let acceptor = TlsAcceptor::for_self_signed(&server.certificate, &server.key, clock.clone()).expect("its certificate");
        let joining_server =
            JoiningServer { directory: Arc::clone(&directory), server: Arc::clone(&server), environment: environment.clone() };
        joining_server.wait(ports().await, Arc::new(acceptor)).await.expect("the server is added");
    }
    let membership = membership().expect("the server was added");
    let credentials =
        ActiveCredentials::new(Arc::new(TlsTransport::new(clock)), membership.credentials.clone()).expect("its certificate");
    let ports = ports().await;
    let ended = Member { directory, server, membership, environment, credentials }.run(ports).await;
    panic!("a server ends: {ended}");
}

/// Adds all servers, each to its own destination, so that no server has peers to probe.
async fn add_all(fleet: &Fleet, servers: &Servers) {
    let client = fleet.client();
    for (number, strings) in servers.strings.chunks(CONCURRENT_JOINS).enumerate() {
        let mut adding = JoinSet::new();
        for (at, connection_string) in strings.iter().cloned().enumerate() {
            let (client, number) = (client.clone(), number * CONCURRENT_JOINS + at);
            adding.spawn(async move { add_destination(&client, 1, number, vec![connection_string]).await });
        }
        adding.join_all().await;
        wait_for_count(fleet, SERVERS_HEARD, (number * CONCURRENT_JOINS).saturating_sub(PENDING_JOINS_MAX)).await;
    }
    wait_for_count(fleet, SERVERS_HEARD, *SERVERS).await;
    until("all servers are online", async || (count_online(fleet).await? == *SERVERS).then_some(())).await;
}

/// Creates a destination, and adds the servers of these connection strings to it.
async fn add_destination(client: &Client, site: u64, number: usize, strings: Vec<Secret>) {
    let destination = serde_json::json!({ "name": format!("destination-{number}"), "site": site });
    let made = client.post("destinations", &destination, Change::default()).await.expect("a destination");
    let path = format!("destinations/{}/servers", made.json::<serde_json::Value>().expect("a destination")["id"]);
    for connection_string in strings {
        client.post(&path, &AddServer { connection_string, name: None }, Change::default()).await.expect("a server is added");
    }
}

/// Waits until a metric of the first node has reached `expected`.
async fn wait_for_count(fleet: &Fleet, metric: &str, expected: usize) {
    wait_while_rising(metric, expected, async || fleet.find_metric(1, metric).await).await;
}

/// Waits until a count has reached `expected`. The timeout starts again whenever the count has a new maximum.
async fn wait_while_rising(name: &str, expected: usize, count: impl AsyncFn() -> Option<u64>) {
    let mut reached = 0_u64;
    while reached < expected as u64 {
        let (what, before) = (format!("{name} rises from {reached} to {expected}"), reached);
        reached = until(&what, async || count().await.filter(|count| *count > before)).await;
    }
}

async fn count_online(fleet: &Fleet) -> Option<usize> {
    let (client, mut online) = (fleet.client(), 0);
    let mut query = ListQuery { limit: Some(1_000), ..ListQuery::default() };
    loop {
        let page = client.page::<servers::Server>("servers", &query).await.ok()?;
        online += page.items.iter().filter(|server| server.condition == ServerCondition::Online).count();
        query.page_token = page.next_page_token;
        if query.page_token.is_none() {
            return Some(online);
        }
    }
}

/// Causes an event that every server receives: an authority node joins, but never runs. Returns when the event was received,
/// and its revision.
async fn cause_event(fleet: &Fleet, name: &str) -> (Instant, Revision) {
    let query = EventsQuery { kind: Some("authority_node.admitted".into()), ..EventsQuery::default() };
    let mut events = fleet.client().events(query);
    // The first item is a bookmark at the head.
    within_timeout("a bookmark", events.next()).await.expect("the stream continues");
    let received = tokio::spawn(async move {
        loop {
            if let Some(StreamItem::Event(event)) =
                within_timeout("the event", events.next()).await.expect("the stream continues")
            {
                return (Instant::now(), Revision(event.revision));
            }
        }
    });
    let token = fleet.invite(LONG_LIFETIME);
    tokio::task::block_in_place(|| fleet.join(name, &token)).expect("the node is admitted");
    received.await.expect("the event is received")
}

/// The shortest time from receiving an event until all servers have stored it. A pause of the machine delays a measurement, so
/// it is repeated until one is in time, at most `ATTEMPTS_MAX` times.
async fn measure_delay(fleet: &Fleet, servers: &Servers, delay_max: Duration) -> Duration {
    let mut best = Duration::MAX;
    for attempt in 1..=ATTEMPTS_MAX {
        let (received, revision) = cause_event(fleet, &format!("attempt-{attempt}")).await;
        servers.wait_for_revision(revision).await;
        let delay = received.elapsed();
        println!("{} servers have stored the event after {delay:.2?}", *SERVERS);
        best = best.min(delay);
        if best < delay_max {
            break;
        }
    }
    best
}

/// Starts the node from a shell with the default limit of open files.
async fn start_node(fleet: &Fleet) -> Background {
    let open_files = OPEN_FILES / divisor();
    let line = format!("sh -c 'ulimit -Sn {open_files}; exec bursar authority run --dir {}'", fleet.node(1).dir.display());
    let node = Shell::in_folder(fleet.folder()).start(&line, "node.log");
    fleet.wait_until_ready(1).await;
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn events_reach_many_servers_in_time() {
    // Each server in this process has three listeners, two connections and a lock.
    bursar_net::raise_open_files_limit();
    let mut fleet = Fleet::single_node_never_started();
    let node = start_node(&fleet).await;
    fleet.create_administrator().await;
    fleet.create_destination().await;
    let mut servers = Servers::init_all(fleet.folder(), &license_of(&fleet));
    servers.start(0..*SERVERS);
    let started = Instant::now();
    add_all(&fleet, &servers).await;
    println!("{} servers are online after {:.2?}", *SERVERS, started.elapsed());

    // Measure the memory of a restarted node without servers, then with all of them.
    servers.stop().await;
    drop(node);
    let node = start_node(&fleet).await;
    let memory_without_servers = memory_of(node.pid(), "VmRSS");
    servers.reconnect(&fleet).await;
    let (_, revision) = cause_event(&fleet, "first").await;
    servers.wait_for_revision(revision).await;
    let are_connected = async || {
        let feeds = fleet.find_metric(1, FEEDS_OPEN).await?;
        let heard = fleet.find_metric(1, SERVERS_HEARD).await?;
        (feeds.min(heard) >= *SERVERS as u64).then_some(())
    };
    until("all servers are connected", are_connected).await;
    let each = memory_of(node.pid(), "VmRSS").saturating_sub(memory_without_servers) / *SERVERS as u64;

    println!("each takes {} KiB of the node's memory", each >> 10);
    assert!(each < MEMORY_MAX, "{each} bytes each");
    let delay_max = DELAY_MAX * u32::try_from(SERVERS.div_ceil(SERVERS_DEFAULT)).expect("a small factor");
    let delay = measure_delay(&fleet, &servers, delay_max).await;
    assert!(delay < delay_max, "the shortest delay of {ATTEMPTS_MAX} attempts is {delay:?}, not below {delay_max:?}");
    assert!(!node.messages().contains("cannot accept connections"), "{}", node.messages());
    servers.stop().await;
}
