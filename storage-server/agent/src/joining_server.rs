//! A server that has not joined a cluster: it waits for an authority node with its connection string.
//!
//! The port accepts unauthenticated clients and presents a self-signed certificate. Each request includes the hash of the secret
//! in the connection string. The valid string is read from disk for each request, so that a newly issued one revokes the old one
//! at once. A refused request has no effect.
//!
//! An adoption in progress continues even if the caller disconnects, and all other requests wait for it. So no caller gets the
//! error that a string has expired although the server became, or may have become, a member with it. The same holds for revoked
//! strings: no new one can be issued during an adoption, and the adoption fails if one was issued just before.

use std::{fmt::Display, sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_domain::{Hash, Timestamp};
use bursar_macros::boxed;
use bursar_net::{
    Acceptor, Connection, ConnectionHandler, ConnectionLimits, ConnectionMeter, answer, frame, frame::frames, serve,
    shutdown_channel,
};
use bursar_protocol::{Introduced, JoinRequest, JoinResponse, Membership, PROBED_MAX};
use bytes::Bytes;
use tokio::{
    sync::{Mutex, OwnedMutexGuard, watch},
    time::timeout,
};
use tracing::{debug, info, warn};

use crate::{
    directory::{AdoptionError, DataDirectory, DirectoryError, Server},
    environment::Environment,
    ports::Ports,
    tasks::{TaskStopped, Tasks},
    tcp_probe::probe_addresses,
    valid_connection_string::ConnectionStringRefusal,
};

/// Payload limit in bytes. It is low because the port accepts unauthenticated clients.
const FRAME_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of concurrent requests per connection.
const REQUESTS_MAX: usize = 4;
/// Maximum duration of a connection.
const CONNECTION_DURATION_MAX: Duration = Duration::from_secs(30);
/// Low limits: only an authority node needs this port. The drain timeout lets it receive the answer to the adoption.
const LIMITS: ConnectionLimits = ConnectionLimits {
    max_connections: 64,
    max_per_address: 16,
    handshake_timeout: Duration::from_secs(5),
    drain_timeout: Duration::from_secs(3),
};

/// A server that waits for its adoption.
pub struct JoiningServer {
    /// Its data directory, locked by the caller.
    pub directory: Arc<DataDirectory>,
    pub server: Arc<Server>,
    pub environment: Environment,
}

impl JoiningServer {
    /// Serves the ports until the server is a member. The membership is durable then, and the caller was answered or has
    /// disconnected. `acceptor` presents the self-signed certificate.
    ///
    /// # Errors
    /// Fails if a listener stops. Dropping the future closes all connections.
    #[boxed]
    pub async fn wait(self, ports: Ports, acceptor: Arc<dyn Acceptor>) -> Result<(), TaskStopped> {
        let (trigger, shutdown) = shutdown_channel();
        let adoption = Arc::new(Adoption { joining_server: self, adopted: Arc::default(), is_member: watch::Sender::new(false) });
        let mut is_member = adoption.is_member.subscribe();
        let mut tasks = Tasks::new();
        for (name, listener, handler) in [
            ("control port listener", ports.control, Arc::new(ControlPort(adoption)) as Arc<dyn ConnectionHandler>),
            ("peer port listener", ports.peer, Arc::new(ProbePort) as _),
            ("transfer port listener", ports.transfer, Arc::new(ProbePort) as _),
        ] {
            let acceptor = Some(Arc::clone(&acceptor));
            tasks.spawn(name, serve(listener, acceptor, LIMITS, ConnectionMeter::new(), handler, shutdown.clone()));
        }
        tokio::select! {
            (name, ended) = tasks.join_next() => {
                let detail = "the task returned".to_owned();
                return Err(ended.err().unwrap_or(TaskStopped { name, detail }));
            }
            // It cannot fail: `adoption` is alive as long as the control port listener.
            _ = is_member.wait_for(|is_member| *is_member) => {}
        }
        trigger.request();
        tasks.join_all().await;
        Ok(())
    }
}

/// A port for port probes: a successful connection is all they need.
struct ProbePort;

#[async_trait]
impl ConnectionHandler for ProbePort {
    async fn serve(&self, _connection: Connection) {}
}

struct ControlPort(Arc<Adoption>);

#[async_trait]
impl ConnectionHandler for ControlPort {
    /// Answers until the caller disconnects or its time is up. The shutdown is ignored, because it follows the adoption, whose
    /// caller still waits for the answer.
    async fn serve(&self, connection: Connection) {
        let (reader, writer) = frames(connection.stream, FRAME_BYTES_MAX);
        let answering = answer(reader, writer, REQUESTS_MAX, |request| {
            let adoption = Arc::clone(&self.0);
            async move { frame::encode(&adoption.answer(&request).await).expect("an answer can be encoded") }
        });
        match timeout(CONNECTION_DURATION_MAX, answering).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => debug!(remote = %connection.remote, %error, "connection failed"),
            Err(_elapsed) => debug!(remote = %connection.remote, "connection closed after its maximum duration"),
        }
    }
}

/// Handles the requests of authority nodes.
struct Adoption {
    joining_server: JoiningServer,
    /// The accepted membership. The lock is held during an adoption.
    adopted: Arc<Mutex<Option<Membership>>>,
    is_member: watch::Sender<bool>,
}

impl Adoption {
    async fn answer(self: &Arc<Self>, request: &Bytes) -> JoinResponse {
        let answered = match frame::decode(request) {
            Ok(JoinRequest::Introduce { probe, .. }) if probe.len() > PROBED_MAX => {
                Err(failure(format!("too many addresses to probe: {} (limit {PROBED_MAX})", probe.len())))
            }
            Ok(JoinRequest::Introduce { secret, probe }) => self.introduce(secret, probe).await,
            Ok(JoinRequest::Adopt { secret, membership }) => self.adopt(secret, *membership).await,
            Err(error) => Err(failure(error)),
        };
        let (Ok(answer) | Err(answer)) = answered;
        answer
    }

    async fn introduce(&self, secret: Hash, probe: Vec<bursar_net::Address>) -> Result<JoinResponse, JoinResponse> {
        let adopted = self.adopted.lock().await;
        self.check_secret(secret, adopted.as_ref()).await?;
        drop(adopted);
        let JoiningServer { server, environment, .. } = &self.joining_server;
        let probed = probe_addresses(&environment.network, probe).await;
        Ok(JoinResponse::Introduced(Box::new(Introduced {
            guid: server.identity.guid,
            program: environment.program.clone(),
            now: self.now(),
            certificate_request: server.key.request().map_err(failure)?,
            probed,
        })))
    }

    async fn adopt(self: &Arc<Self>, secret: Hash, membership: Membership) -> Result<JoinResponse, JoinResponse> {
        let adopted = Arc::clone(&self.adopted).lock_owned().await;
        // A retry: the first answer was lost.
        if adopted.as_ref() == Some(&membership) {
            return Ok(JoinResponse::Adopted);
        }
        self.check_secret(secret, adopted.as_ref()).await?;
        // The job takes the lock, because the caller may disconnect before it ends.
        let adoption = Arc::clone(self);
        let writing =
            self.joining_server.environment.blocking.run(move || adoption.write_membership(secret, membership, adopted));
        match writing.await.map_err(failure)? {
            Ok(()) => Ok(JoinResponse::Adopted),
            Err(AdoptionError::Refused(refusal)) => Err(refusal_response(&refusal)),
            Err(error) => Err(local_failure(error)),
        }
    }

    /// Writes the membership durably.
    fn write_membership(
        &self,
        secret: Hash,
        membership: Membership,
        mut adopted: OwnedMutexGuard<Option<Membership>>,
    ) -> Result<(), AdoptionError> {
        self.joining_server.directory.adopt(&self.joining_server.server, secret, &membership)?;
        bursar_net::point!("server.adopted");
        info!(cluster = %membership.cluster, server = %membership.server, "joined the cluster");
        *adopted = Some(membership);
        self.is_member.send_replace(true);
        Ok(())
    }

    /// Fails if `secret` does not match the valid connection string, or the server was already `adopted`. After a failed write
    /// the membership may be on disk nevertheless; a retry is then allowed even if the string has expired.
    async fn check_secret(&self, secret: Hash, adopted: Option<&Membership>) -> Result<(), JoinResponse> {
        let directory = Arc::clone(&self.joining_server.directory);
        let read = move || Ok::<_, DirectoryError>((directory.valid_connection_string()?, directory.has_membership()?));
        let (valid, has_membership) =
            self.joining_server.environment.blocking.run(read).await.map_err(failure)?.map_err(local_failure)?;
        let refusal = match valid.map_or(Err(ConnectionStringRefusal::Voided), |valid| valid.check(secret, self.now())) {
            Ok(()) | Err(ConnectionStringRefusal::Expired(_)) if let Some(taken) = adopted => {
                return Err(failure(format!("the server is already {} of cluster {}", taken.server, taken.cluster)));
            }
            Ok(()) => return Ok(()),
            Err(ConnectionStringRefusal::Expired(_)) if has_membership => return Ok(()),
            Err(refusal) => refusal,
        };
        Err(refusal_response(&refusal))
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.joining_server.environment.clock.now_unix_ms())
    }
}

fn refusal_response(refusal: &ConnectionStringRefusal) -> JoinResponse {
    info!(%refusal, "request of an authority node refused");
    match refusal {
        ConnectionStringRefusal::Voided => JoinResponse::Voided,
        ConnectionStringRefusal::Expired(_) => JoinResponse::Expired,
    }
}

/// Also logs the error, because its cause is on this machine.
fn local_failure(error: impl Display) -> JoinResponse {
    warn!(%error, "cannot join the cluster");
    failure(error)
}

fn failure(why: impl ToString) -> JoinResponse {
    JoinResponse::Failed { detail: why.to_string() }
}
