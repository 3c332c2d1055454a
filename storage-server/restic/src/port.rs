//! Serves HTTP on a port that also speaks the framed protocol, so that operators have no further port to open.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use bursar_archives::{Contents, Repositories, Visit};
use bursar_domain::RepositoryName;
use bursar_net::{Activity, Connection, ConnectionHandler, ConnectionLimits, PeerPort};
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKey, RepositoryOperation, RepositoryRequest, RepositorySecret,
};
use hyper::{
    Method, Request, Response, body::Incoming, header::HOST, http::request::Parts, server::conn::http1, service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    time::{Instant, timeout_at},
};
use tracing::{debug, info};

use crate::{
    body::{RequestBody, ResponseBody},
    request::{self, Parsed},
    response::{self, Refused},
};

/// Longer than restic keeps an idle connection, so that the client is the one that closes it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// For the head of a request, and for each direction of a connection.
const BUFFER_BYTES_MAX: usize = 64 << 10;
/// How much of a refused upload is read. A client that is still sending would see a reset instead of the refusal.
const DISCARDED_BYTES_MAX: u64 = 256 << 20;
const DISCARDED_BYTES_MAX_UNSIGNED: u64 = 64 << 10;

pub struct SharedPort {
    pub frames: PeerPort,
    pub repositories: Repositories,
}

#[async_trait]
impl ConnectionHandler for SharedPort {
    async fn serve(&self, connection: Connection) {
        // Reads pass through an empty buffer that is smaller than they are.
        let mut stream = BufReader::with_capacity(1, connection.stream);
        let Ok(Ok(first)) = timeout_at(connection.handshake_deadline, stream.fill_buf()).await else {
            return connection.meter.count_failed_handshake();
        };
        // A request begins with its method, and a hello with the high byte of a short length.
        let is_http = first.first().is_some_and(u8::is_ascii_alphabetic);
        let connection = Connection { stream: Box::new(stream), ..connection };
        if is_http { self.serve_http(connection).await } else { self.frames.serve(connection).await }
    }
}

impl SharedPort {
    async fn serve_http(&self, connection: Connection) {
        let Connection { stream, remote, shutdown, activity, handshake_deadline, .. } = connection;
        let client = Arc::new(Client {
            repositories: self.repositories.clone(),
            remote,
            activity,
            // The ports for devices have the default timeout.
            connected_at: handshake_deadline - ConnectionLimits::default().handshake_timeout,
            authenticated: Mutex::default(),
            is_visit_recorded: AtomicBool::new(false),
        });
        let service = service_fn(move |request| {
            let client = Arc::clone(&client);
            async move { Ok::<_, !>(client.respond(request).await) }
        });
        // Without half-close, a request is dropped when its client disconnects. Deletions rely on that.
        let http = http1::Builder::new()
            .half_close(false)
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_TIMEOUT)
            .max_buf_size(BUFFER_BYTES_MAX)
            .auto_date_header(false)
            .serve_connection(TokioIo::new(stream), service);
        tokio::select! {
            biased;
            () = shutdown.requested() => {}
            served = http => if let Err(error) = served {
                debug!(%remote, %error, "restic connection failed");
            },
        }
    }
}

/// The other end of one connection.
struct Client {
    repositories: Repositories,
    remote: SocketAddr,
    activity: Activity,
    connected_at: Instant,
    /// The last authenticated credential, so that it is verified once.
    authenticated: Mutex<Option<(RepositoryName, RepositorySecret)>>,
    /// For that credential. A proxy can send the requests of many devices on one connection.
    is_visit_recorded: AtomicBool,
}

impl Client {
    async fn respond(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let (head, body) = request.into_parts();
        if let Some(is_healthy) = self.health(&head) {
            return response::health(is_healthy);
        }
        let mut body = RequestBody::new(body);
        let arrived = Instant::now();
        let parsed = match self.admit(request::parse(&head, body.size())).await {
            Ok(parsed) => parsed,
            Err(refused) => {
                body.discard(DISCARDED_BYTES_MAX_UNSIGNED).await;
                return response::refusal(&refused);
            }
        };
        // Only now can the connection no longer be evicted.
        let work = self.activity.work();
        let executed = self.execute(arrived, &parsed, &mut body).await;
        body.discard(DISCARDED_BYTES_MAX).await;
        if executed.is_ok() && !self.is_visit_recorded.swap(true, Relaxed) {
            self.record_visit(&head, &parsed.request);
        }
        match executed {
            Ok(contents) => response::success(&parsed, contents, work),
            Err(refusal) => {
                if refusal.code != Code::ObjectNotFound {
                    let (remote, repository, code) = (self.remote, parsed.request.repository, refusal.code.name());
                    info!(%remote, %repository, code, detail = refusal.detail, "restic request refused");
                }
                response::refusal(&refusal.into())
            }
        }
    }

    async fn execute(&self, arrived: Instant, parsed: &Parsed, body: &mut RequestBody) -> Result<Contents, ArchiveRefusal> {
        // rustic takes any failed `HEAD config` for an absent repository. It would then add a key with the same password and another
        // master key, and a client that tries this key first could no longer open the repository.
        if parsed.is_init_by_rustic {
            let stat = RepositoryRequest { operation: RepositoryOperation::Stat(ObjectKey::CONFIG), ..parsed.request.clone() };
            match self.repositories.execute_since(arrived, &stat, body).await {
                Ok(_) => return Err(Code::ObjectExists.because("the repository is already initialised")),
                Err(refusal) if refusal.code == Code::ObjectNotFound => {}
                Err(refusal) => return Err(refusal),
            }
        }
        self.repositories.execute_since(arrived, &parsed.request, body).await
    }

    /// `None` unless the request is a health check. It needs no credential.
    fn health(&self, head: &Parts) -> Option<bool> {
        match head.uri.path() {
            _ if head.method != Method::GET && head.method != Method::HEAD => None,
            "/livez" => Some(true),
            "/readyz" | "/healthz" => Some(self.repositories.is_ready()),
            _ => None,
        }
    }

    fn record_visit(&self, head: &Parts, request: &RepositoryRequest) {
        if let Some(authority) = head.headers.get(HOST).and_then(|host| host.to_str().ok()) {
            let RepositoryRequest { repository, secret, .. } = request;
            self.repositories.record_visit(Visit { repository: *repository, secret, authority, connected_at: self.connected_at });
        }
    }

    async fn admit(&self, parsed: Result<Parsed, Refused>) -> Result<Parsed, Refused> {
        let parsed = parsed?;
        let credential = Some((parsed.request.repository, parsed.request.secret.clone()));
        if *self.authenticated() != credential {
            self.repositories.authenticate(&parsed.request).await?;
            *self.authenticated() = credential;
            self.is_visit_recorded.store(false, Relaxed);
        }
        Ok(parsed)
    }

    fn authenticated(&self) -> MutexGuard<'_, Option<(RepositoryName, RepositorySecret)>> {
        self.authenticated.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
