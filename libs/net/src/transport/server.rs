//! The accept loop of every port.

mod handshakes;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bursar_macros::boxed;
use rustix::io::Errno;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::task::JoinError;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tracing::{debug, error, info, warn};

use crate::tls::{Acceptor, Secured, VerifiedIdentity};
use crate::transport::connections::{Activity, ConnectionLimits, ConnectionMeter, Reservation};
use crate::{BoxedStream, Listener, Shutdown, TaskSet};
use handshakes::Handshakes;

/// Delay after a failed accept, usually caused by a lack of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long a shortage must not have occurred to be reported as over.
const SHORTAGE_OVER_AFTER: Duration = Duration::from_secs(60);

/// An accepted connection after its TLS handshake.
pub struct Connection {
    /// The decrypted stream.
    pub stream: BoxedStream,
    pub remote: SocketAddr,
    /// The identity in the client certificate, if there is one.
    pub peer: Option<VerifiedIdentity>,
    /// Deadline for the rest of the handshake, which the handler performs.
    pub handshake_deadline: Instant,
    /// Requests the handler to finish its work and return.
    pub shutdown: Shutdown,
    pub meter: Arc<ConnectionMeter>,
    /// Marks the connection as in use. Idle connections are closed if the port is full and a new one arrives.
    pub activity: Activity,
}

/// Handles the connections of a port.
#[async_trait]
pub trait ConnectionHandler: Send + Sync + 'static {
    /// Serves one connection until it ends.
    async fn serve(&self, connection: Connection);
}

/// Accepts connections and runs `handler` for each in its own task until the shutdown is requested. Returns when all have ended.
/// `acceptor` is `None` for a plaintext port. Dropping the future closes all connections.
#[boxed]
pub async fn serve(
    listener: Box<dyn Listener>,
    acceptor: Option<Arc<dyn Acceptor>>,
    limits: ConnectionLimits,
    meter: Arc<ConnectionMeter>,
    handler: Arc<dyn ConnectionHandler>,
    shutdown: Shutdown,
) {
    let mut connections = TaskSet::new();
    let handshakes = Arc::new(Handshakes::default());
    let port = listener.local_address().ok();
    let (mut port_full, mut out_of_files) = (Shortage::default(), Shortage::default());
    loop {
        tokio::select! {
            () = shutdown.requested() => break,
            Some(ended) = connections.join_next() => log_panic(ended),
            () = port_full.over() => info!(?port, "the port has room for connections again"),
            () = out_of_files.over() => info!(?port, "connections can be accepted again"),
            accepted = listener.accept() => match accepted {
                Err(error) if is_of_one_client(&error) => {
                    debug!(%error, "connection closed before it was accepted");
                }
                Err(error) => {
                    if out_of_files.begins() {
                        let remedy = remedy(&error);
                        warn!(?port, %error, remedy, "cannot accept connections, retrying");
                    }
                    // The next accept may need its file descriptor.
                    meter.evict_idle();
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
                Ok((stream, remote)) => {
                    let Reservation { slot, full } = meter.reserve(remote.ip(), &limits);
                    if let Some(full) = full
                        && port_full.begins()
                    {
                        let ConnectionLimits { max_connections, max_per_address, .. } = limits;
                        warn!(
                            ?port, %remote, ?full, max_connections, max_per_address,
                            "too many connections: idle ones are closed, new ones are refused if all are in use. \
                             Check the client at `remote` and let it reuse connections"
                        );
                    }
                    let Some(slot) = slot else {
                        debug!(%remote, "connection refused, too many are open");
                        continue;
                    };
                    let pending = PendingConnection {
                        acceptor: acceptor.clone(),
                        handshakes: Arc::clone(&handshakes),
                        handshake_deadline: Instant::now() + limits.handshake_timeout,
                        meter: Arc::clone(&meter),
                        shutdown: shutdown.clone(),
                        activity: slot.activity(),
                    };
                    let handler = Arc::clone(&handler);
                    connections.spawn(async move {
                        let served = async {
                            if let Some(connection) = pending.perform_handshake(stream, remote).await {
                                handler.serve(connection).await;
                            }
                        };
                        tokio::select! {
                            () = served => {}
                            () = slot.evicted() => debug!(%remote, "idle connection closed to make room"),
                        }
                        drop(slot);
                    });
                }
            },
        }
    }
    drop(listener);
    drain(connections, limits.drain_timeout).await;
}

/// Prepares a new connection for its handler.
struct PendingConnection {
    acceptor: Option<Arc<dyn Acceptor>>,
    handshakes: Arc<Handshakes>,
    handshake_deadline: Instant,
    meter: Arc<ConnectionMeter>,
    shutdown: Shutdown,
    activity: Activity,
}

impl PendingConnection {
    async fn secure(&self, acceptor: &dyn Acceptor, stream: BoxedStream) -> io::Result<Secured> {
        // This waits for the first byte. Later reads pass through the empty buffer.
        let mut stream = BufReader::with_capacity(1, stream);
        stream.fill_buf().await?;
        self.handshakes.run(acceptor.accept(Box::new(stream))).await
    }

    async fn perform_handshake(self, stream: BoxedStream, remote: SocketAddr) -> Option<Connection> {
        let (stream, peer) = match &self.acceptor {
            None => (stream, None),
            Some(acceptor) => {
                let in_time = timeout_at(self.handshake_deadline, self.secure(&**acceptor, stream));
                let secured = tokio::select! {
                    () = self.shutdown.requested() => return None,
                    secured = in_time => secured,
                };
                match secured {
                    Ok(Ok(secured)) => (secured.stream, secured.peer),
                    Ok(Err(error)) => {
                        self.meter.count_failed_handshake();
                        debug!(%remote, %error, "TLS handshake failed");
                        return None;
                    }
                    Err(_elapsed) => {
                        self.meter.count_failed_handshake();
                        debug!(%remote, "TLS handshake timed out");
                        return None;
                    }
                }
            }
        };
        Some(Connection {
            stream,
            remote,
            peer,
            handshake_deadline: self.handshake_deadline,
            shutdown: self.shutdown,
            meter: self.meter,
            activity: self.activity,
        })
    }
}

/// The remedy for a failed accept.
fn remedy(error: &io::Error) -> &'static str {
    match Errno::from_io_error(error) {
        Some(Errno::MFILE) => "this process has too many open files: raise its limit (LimitNOFILE)",
        Some(Errno::NFILE) => "this machine has too many open files: raise fs.file-max",
        _ => "fix the reported problem",
    }
}

/// Rate limits the log: a shortage is logged once when it begins and once when it is over.
#[derive(Default)]
struct Shortage {
    last_occurred: Option<Instant>,
}

impl Shortage {
    /// Records that the shortage occurred now. Returns whether it has just begun.
    fn begins(&mut self) -> bool {
        self.last_occurred.replace(Instant::now()).is_none()
    }

    /// Returns once the shortage is over; never returns without one.
    async fn over(&mut self) {
        match self.last_occurred {
            Some(last_occurred) => sleep_until(last_occurred + SHORTAGE_OVER_AFTER).await,
            None => std::future::pending().await,
        }
        self.last_occurred = None;
    }
}

/// Whether accepting failed because the client disconnected, so that the next accept can succeed.
fn is_of_one_client(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset)
}

async fn drain(mut connections: TaskSet<()>, drain_timeout: Duration) {
    let all_ended = async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
    };
    if timeout(drain_timeout, all_ended).await.is_err() {
        connections.shutdown().await;
    }
}

fn log_panic(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        error!(%error, "connection handler panicked");
    }
}
