//! The interface between the benchmark and the systems that it measures.

use std::{
    fmt::{self, Display},
    future::Future,
    time::Duration,
};

use anyhow::{Context, Result, anyhow};
use clap::ValueEnum;
use thiserror::Error;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::processes::Server;

/// The number of nodes of each system.
pub const NODES: usize = 3;
/// The number of objects (destinations, keys or znodes) that are written.
pub const OBJECTS: usize = 1_000;
/// The size of a written value, in bytes.
pub const VALUE_BYTES: usize = 200;

/// The time within which a system must accept writes after a start.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// A system that can be measured. All but Bursar are its *peers*.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SystemKind {
    Bursar,
    Etcd,
    #[value(name = "zookeeper")]
    ZooKeeper,
    /// ZooKeeper with TLS between its servers, and with authenticated clients
    #[value(name = "zookeeper-tls")]
    ZooKeeperTls,
}

impl SystemKind {
    pub const fn is_zookeeper(self) -> bool {
        matches!(self, Self::ZooKeeper | Self::ZooKeeperTls)
    }
}

impl Display for SystemKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Bursar => "Bursar",
            Self::Etcd => "etcd",
            Self::ZooKeeper => "ZooKeeper",
            Self::ZooKeeperTls => "ZooKeeper TLS",
        })
    }
}

/// A cluster of [`NODES`] server processes on this machine with [`OBJECTS`] objects. Dropping it kills the processes.
pub trait System {
    /// Opens client connections.
    type Connector: Connector;

    /// Returns a value that opens client connections.
    fn connector(&self) -> Self::Connector;

    /// The process of each node.
    fn servers(&self) -> &[Server];

    /// The index of the leader.
    fn leader(&self) -> impl Future<Output = Result<usize>>;

    /// Kills a node with SIGKILL and waits until it has ended.
    fn kill(&mut self, node: usize) -> Result<()>;

    /// Restarts a killed node with its data.
    fn restart(&mut self, node: usize) -> Result<()>;
}

/// Opens client connections to a system. Clones refer to the same system.
pub trait Connector: Clone + Send + Sync + 'static {
    /// The type of a connection.
    type Client: Writer;

    /// Opens a new connection to a node.
    fn connect(&self, node: usize) -> impl Future<Output = Result<Self::Client, RequestError>> + Send;
}

/// One connection to one node.
pub trait Writer: Send + 'static {
    /// Writes a value to an object, a number below [`OBJECTS`], and waits for the acknowledgement.
    fn write(&mut self, object: usize, value: String) -> impl Future<Output = Result<(), RequestError>> + Send;
}

/// A connection to a system that has linearizable reads.
pub trait Reader: Send + 'static {
    /// Reads an object, a number below [`OBJECTS`]. The result includes every write acknowledged before.
    fn read(&mut self, object: usize) -> impl Future<Output = Result<(), RequestError>> + Send;
}

/// The reason why a request failed.
#[derive(Debug, Error)]
pub enum RequestError {
    /// The node cannot accept the request now. The connection remains usable.
    #[error("the node refused the request: {0}")]
    Refused(String),
    /// The connection could not be opened, or was lost.
    #[error("the connection failed: {0}")]
    Disconnected(String),
    /// There was no response in time. The connection cannot be reused.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    /// A response that the benchmark does not expect. It makes the results invalid.
    #[error("unexpected response: {0}")]
    Unexpected(String),
}

impl RequestError {
    /// A failed connection with its reason.
    pub fn disconnected(reason: impl Display) -> Self {
        Self::Disconnected(reason.to_string())
    }

    /// Whether the next request needs a new connection.
    pub fn ends_connection(&self) -> bool {
        matches!(self, Self::Disconnected(_) | Self::TimedOut(_))
    }
}

/// Waits for a request with a timeout.
pub async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, RequestError>>) -> Result<T, RequestError> {
    timeout(limit, request).await.unwrap_or(Err(RequestError::TimedOut(limit)))
}

/// Opens a connection without Nagle's algorithm to `address`, `host:port` on the loopback interface.
pub async fn dial(address: &str) -> Result<TcpStream, RequestError> {
    let stream = TcpStream::connect(address).await.map_err(RequestError::disconnected)?;
    // While a node is down, a connection to its port can get the same local port and so connect to itself. It would then keep the
    // node from binding the port.
    let is_connected_to_itself = stream.local_addr().ok() == stream.peer_addr().ok();
    if is_connected_to_itself {
        return Err(RequestError::disconnected(format!("nothing listens on {address}")));
    }
    stream.set_nodelay(true).map_err(RequestError::disconnected)?;
    Ok(stream)
}

/// Retries `attempt` until it succeeds, or returns the last error after the timeout. `what` completes "timed out waiting until
/// …".
pub async fn until_ok<T>(what: &str, limit: Duration, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    const PAUSE: Duration = Duration::from_millis(20);
    let deadline = Instant::now() + limit;
    loop {
        let outcome = timeout_at(deadline, attempt()).await.unwrap_or_else(|_| Err(anyhow!("no response")));
        match outcome {
            Ok(value) => return Ok(value),
            Err(error) if Instant::now() >= deadline => {
                return Err(error).with_context(|| format!("timed out waiting until {what}"));
            }
            Err(_) => sleep(PAUSE).await,
        }
    }
}
