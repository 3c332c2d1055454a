//! A closed-loop load: each client waits for the response to a request before it sends the next one.

use std::{future::Future, time::Duration};

use anyhow::{Context, Result};
use tokio::{
    task::{JoinError, JoinSet},
    time::{Instant, sleep, sleep_until},
};

use crate::{
    processes::{Memory, Server, own_cpu_time},
    system::{Connector, NODES, Reader, RequestError, System, Writer, until_ok, within},
    values::Values,
};

/// The timeout of a request. It is longer than any healthy system needs, and limits the duration of the run.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after a failed request.
pub const RETRY_DELAY: Duration = Duration::from_millis(5);

/// The request that clients of the type `C` repeat.
pub trait Workload<C>: Copy + Send + 'static {
    /// Sends one request and waits for its response.
    fn send(self, client: &mut C, values: &mut Values) -> impl Future<Output = Result<(), RequestError>> + Send;
}

/// Writes of random values to random objects.
#[derive(Clone, Copy)]
pub struct Writes;

impl<C: Writer> Workload<C> for Writes {
    async fn send(self, client: &mut C, values: &mut Values) -> Result<(), RequestError> {
        client.write(values.object(), values.value()).await
    }
}

/// Linearizable reads of random objects.
#[derive(Clone, Copy)]
pub struct Reads;

impl<C: Reader> Workload<C> for Reads {
    async fn send(self, client: &mut C, values: &mut Values) -> Result<(), RequestError> {
        client.read(values.object()).await
    }
}

/// The load of a stage.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// The number of clients, spread evenly over the nodes.
    pub clients: usize,
    /// The node of the first client.
    pub first_node: usize,
    /// The time for which clients send requests before the measurement.
    pub warm_up: Duration,
    /// The measured time.
    pub span: Duration,
}

/// The results of one system under one load.
#[derive(Clone, Debug, Default)]
pub struct Stage {
    /// The number of clients.
    pub clients: usize,
    /// Successful requests per second.
    pub per_second: f64,
    /// The median latency of successful requests.
    pub p50: Duration,
    /// The 99th percentile of the latency.
    pub p99: Duration,
    /// Requests that were refused, timed out, or lost their connection.
    pub failures: usize,
    /// Processor time of all clients per request, in microseconds.
    pub client_cpu_us: f64,
    /// Processor time of all servers per request, in microseconds.
    pub server_cpu_us: f64,
    /// Processors used by the clients. If this is close to the number of their threads, the clients were the bottleneck.
    pub client_processors: f64,
    /// Processors used by the other systems, which were idle.
    pub idle_processors: f64,
    /// Memory usage of all servers at the end.
    pub memory: Memory,
}

/// Measures a system under load. `idle` are the processes of the other systems, which have no load meanwhile.
pub async fn measure<C: Connector>(
    system: &impl System<Connector = C>,
    idle: &[&Server],
    workload: impl Workload<C::Client>,
    load: Load,
) -> Result<Stage> {
    let sample = || Sample::take(system.servers(), idle);
    let (tally, before, after) = run_clients(&system.connector(), workload, load, sample).await?;
    if let Some(failure) = &tally.first_failure {
        eprintln!("bench: {} attempts failed, the first: {failure}", tally.failures);
    }

    let per_second = tally.latencies.len() as f64 / load.span.as_secs_f64();
    // The samples are taken slightly after the edges of the measured time, so compare rates, not sums.
    let seconds = after.at.duration_since(before.at).as_secs_f64();
    let processors = |before: Duration, after: Duration| after.saturating_sub(before).as_secs_f64() / seconds;
    let client_processors = processors(before.clients, after.clients);
    let microseconds_per_request = |processors: f64| processors / per_second * 1e6;
    Ok(Stage {
        clients: load.clients,
        per_second,
        p50: percentile(&tally.latencies, 50).context("no request succeeded")?,
        p99: percentile(&tally.latencies, 99).context("no request succeeded")?,
        failures: tally.failures,
        client_cpu_us: microseconds_per_request(client_processors),
        server_cpu_us: microseconds_per_request(processors(before.servers, after.servers)),
        client_processors,
        idle_processors: processors(before.idle, after.idle),
        memory: after.memory,
    })
}

/// Processor times and memory usage at one moment.
struct Sample {
    at: Instant,
    clients: Duration,
    servers: Duration,
    idle: Duration,
    memory: Memory,
}

impl Sample {
    fn take(servers: &[Server], idle: &[&Server]) -> Result<Self> {
        let mut memory = Memory::default();
        for server in servers {
            let Memory { resident, anonymous } = server.memory()?;
            memory = Memory { resident: memory.resident + resident, anonymous: memory.anonymous + anonymous };
        }
        Ok(Self {
            at: Instant::now(),
            clients: own_cpu_time()?,
            servers: servers.iter().map(Server::cpu_time).sum::<Result<_>>()?,
            idle: idle.iter().copied().map(Server::cpu_time).sum::<Result<_>>()?,
            memory,
        })
    }
}

/// The results of clients within the measured time.
#[derive(Default)]
struct Tally {
    /// The latencies of successful requests; sorted at the end.
    latencies: Vec<Duration>,
    failures: usize,
    first_failure: Option<String>,
}

impl Tally {
    fn merge(&mut self, other: Self) {
        self.latencies.extend(other.latencies);
        self.failures += other.failures;
        self.first_failure = self.first_failure.take().or(other.first_failure);
    }
}

/// The start and end of the measurement, and the end of the load.
#[derive(Clone, Copy)]
struct Schedule {
    from: Instant,
    until: Instant,
    stop: Instant,
}

/// Runs the clients and takes a sample at the start and at the end of the measured time.
async fn run_clients<C: Connector, T>(
    connector: &C,
    workload: impl Workload<C::Client>,
    load: Load,
    mut sample: impl FnMut() -> Result<T>,
) -> Result<(Tally, T, T)> {
    // The load continues after the measurement, so that the second sample is taken under full load.
    const EXTRA_LOAD: Duration = Duration::from_millis(100);
    const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

    let mut connections = Vec::with_capacity(load.clients);
    for client in 0..load.clients {
        let node = (load.first_node + client) % NODES;
        // A ZooKeeper follower sometimes leaves a new session unanswered.
        let connect = async || Ok(within(CONNECT_TIMEOUT, connector.connect(node)).await?);
        let connection = until_ok("a connection is open", REQUEST_TIMEOUT, connect).await;
        connections.push((node, connection.with_context(|| format!("client {client} cannot reach node {node}"))?));
    }
    let from = Instant::now() + load.warm_up;
    let until = from + load.span;
    let schedule = Schedule { from, until, stop: until + EXTRA_LOAD };
    let mut clients = JoinSet::new();
    for (node, connection) in connections {
        clients.spawn(run_client(connector.clone(), node, connection, workload, schedule));
    }

    wait_until(schedule.from, &mut clients).await?;
    let before = sample()?;
    wait_until(schedule.until, &mut clients).await?;
    let after = sample()?;

    let mut tally = Tally::default();
    while let Some(client) = clients.join_next().await {
        tally.merge(client_result(client)?);
    }
    tally.latencies.sort_unstable();
    Ok((tally, before, after))
}

/// Waits until `at`. A client ends earlier only if it fails, which makes the results invalid.
async fn wait_until(at: Instant, clients: &mut JoinSet<Result<Tally, RequestError>>) -> Result<()> {
    tokio::select! {
        () = sleep_until(at) => Ok(()),
        Some(client) = clients.join_next() => client_result(client).map(drop),
    }
}

fn client_result(client: Result<Result<Tally, RequestError>, JoinError>) -> Result<Tally> {
    client.context("a client panicked")?.context("a client failed")
}

/// Runs one client.
async fn run_client<C: Connector>(
    connector: C,
    node: usize,
    mut connection: C::Client,
    workload: impl Workload<C::Client>,
    schedule: Schedule,
) -> Result<Tally, RequestError> {
    let mut values = Values::new();
    let mut tally = Tally::default();
    loop {
        let began = Instant::now();
        if began >= schedule.stop {
            return Ok(tally);
        }
        let outcome = within(REQUEST_TIMEOUT, workload.send(&mut connection, &mut values)).await;
        let ended = Instant::now();
        let is_measured = (schedule.from..schedule.until).contains(&ended);
        match outcome {
            Ok(()) if is_measured => tally.latencies.push(ended - began),
            Ok(()) => {}
            Err(unexpected @ RequestError::Unexpected(_)) => return Err(unexpected),
            Err(failure) => {
                if is_measured {
                    tally.failures += 1;
                    tally.first_failure.get_or_insert_with(|| failure.to_string());
                }
                sleep(RETRY_DELAY).await;
                if failure.ends_connection() {
                    connection = within(REQUEST_TIMEOUT, connector.connect(node)).await?;
                }
            }
        }
    }
}

/// The nearest-rank percentile of sorted values; `None` if there are none.
fn percentile(sorted: &[Duration], percent: usize) -> Option<Duration> {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.saturating_sub(1)).copied()
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use super::*;

    /// A fake system that acknowledges after 4 ms. Some of its writes fail, chosen by number.
    #[derive(Clone, Default)]
    struct FakeConnector {
        connections: [Arc<AtomicUsize>; NODES],
        unexpected_at: Option<usize>,
        broken_at: Option<usize>,
    }

    struct FakeWriter {
        connector: FakeConnector,
        writes: usize,
        broken: bool,
    }

    impl Connector for FakeConnector {
        type Client = FakeWriter;

        async fn connect(&self, node: usize) -> Result<FakeWriter, RequestError> {
            self.connections[node].fetch_add(1, Ordering::Relaxed);
            Ok(FakeWriter { connector: self.clone(), writes: 0, broken: false })
        }
    }

    impl Writer for FakeWriter {
        async fn write(&mut self, _object: usize, _value: String) -> Result<(), RequestError> {
            assert!(!self.broken, "a broken connection is not used again");
            sleep(Duration::from_millis(4)).await;
            self.writes += 1;
            if Some(self.writes) == self.connector.unexpected_at {
                return Err(RequestError::Unexpected("500".into()));
            }
            if Some(self.writes) == self.connector.broken_at {
                self.broken = true;
                return Err(RequestError::disconnected("reset"));
            }
            Ok(())
        }
    }

    const LOAD: Load = Load { clients: 6, first_node: 0, warm_up: Duration::from_secs(1), span: Duration::from_secs(2) };

    #[tokio::test(start_paused = true)]
    async fn only_the_measured_time_counts() {
        let connector = FakeConnector::default();
        let (tally, before, after) = run_clients(&connector, Writes, LOAD, || Ok(Instant::now())).await.unwrap();
        assert_eq!(after - before, LOAD.span);
        // 500 writes per client, plus or minus one at each edge.
        assert!((6 * 499..=6 * 501).contains(&tally.latencies.len()), "{}", tally.latencies.len());
        assert_eq!(percentile(&tally.latencies, 99), Some(Duration::from_millis(4)));
        assert_eq!(tally.failures, 0);
        assert_eq!(connector.connections.map(|count| count.load(Ordering::Relaxed)), [2; NODES]);
    }

    #[tokio::test(start_paused = true)]
    async fn lost_connection_is_counted_and_reopened() {
        let connector = FakeConnector { broken_at: Some(300), ..FakeConnector::default() };
        let (tally, ..) = run_clients(&connector, Writes, LOAD, || Ok(())).await.unwrap();
        assert_eq!(tally.failures, 12, "the 300th write of both connections of each client's span");
        assert_eq!(tally.first_failure.as_deref(), Some("the connection failed: reset"));
        assert_eq!(connector.connections.map(|count| count.load(Ordering::Relaxed)), [6; NODES]);
    }

    #[tokio::test(start_paused = true)]
    async fn unexpected_response_stops_the_run_at_once() {
        let connector = FakeConnector { unexpected_at: Some(10), ..FakeConnector::default() };
        let began = Instant::now();
        let error = run_clients(&connector, Writes, LOAD, || Ok(())).await.err().unwrap();
        assert!(format!("{error:#}").contains("500"), "{error:#}");
        assert!(began.elapsed() < LOAD.warm_up);
    }

    #[tokio::test(start_paused = true)]
    async fn single_client_connects_to_the_first_node() {
        let connector = FakeConnector::default();
        run_clients(&connector, Writes, Load { clients: 1, first_node: 2, ..LOAD }, || Ok(())).await.unwrap();
        assert_eq!(connector.connections.map(|count| count.load(Ordering::Relaxed)), [0, 0, 1]);
    }

    #[test]
    fn percentiles_are_nearest_ranks() {
        let sorted: Vec<_> = (1..=200).map(Duration::from_millis).collect();
        assert_eq!(percentile(&sorted, 50), Some(Duration::from_millis(100)));
        assert_eq!(percentile(&sorted, 99), Some(Duration::from_millis(198)));
        assert_eq!(percentile(&sorted[..1], 50), Some(Duration::from_millis(1)));
        assert_eq!(percentile(&[], 50), None);
    }
}
