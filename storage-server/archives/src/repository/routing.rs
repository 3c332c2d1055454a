//! Takes a request to the home of its repository, and holds it while there is none.
//!
//! A route is only a guess, because the home decides. The guess comes from an earlier request, from the authority, or from asking
//! the other servers of the destination.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use async_trait::async_trait;
use bursar_domain::{RepositoryName, ServerId};
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, RepositoryOperation, RepositoryRequest};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout},
};
use tracing::debug;

use super::{Chunks, Contents, NoChunks, Repositories, home::Begun};
use crate::store::lock;

/// restic waits that long without a message. It gives up at once if its first request gets an error.
const HOLD_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_DELAY_MIN: Duration = Duration::from_millis(20);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// The minimum time between two searches for the home of one repository, and between two that ask all servers.
const SEARCH_INTERVAL: Duration = Duration::from_millis(200);
const PEER_SEARCH_INTERVAL: Duration = Duration::from_secs(2);
const AUTHORITY_TIMEOUT: Duration = Duration::from_secs(1);
const PEER_TIMEOUT: Duration = Duration::from_secs(3);
/// Concurrent searches among the servers, and the servers that each asks at a time.
const PEER_SEARCHES_MAX: usize = 4;
const ASKED_PEERS_MAX: usize = 8;
const ROUTES_MAX: usize = 10_000;
/// An upload up to this size is kept, so that it can be sent again. That covers locks and snapshots.
const REPLAYED_BYTES_MAX: usize = 32 << 10;

pub(super) struct Routes {
    known: Mutex<BTreeMap<RepositoryName, Route>>,
    /// Queries share a connection with the reports of the server, and must not crowd them out.
    authority: Semaphore,
    peer_searches: Semaphore,
}

#[derive(Clone, Copy, Default)]
struct Route {
    server: Option<ServerId>,
    searched_at: Option<Instant>,
    peers_asked_at: Option<Instant>,
}

impl Default for Routes {
    fn default() -> Self {
        Self { known: Mutex::default(), authority: Semaphore::new(1), peer_searches: Semaphore::new(PEER_SEARCHES_MAX) }
    }
}

impl Routes {
    fn with<T>(&self, repository: RepositoryName, change: impl FnOnce(&mut Route) -> T) -> T {
        let mut known = lock(&self.known);
        if known.len() >= ROUTES_MAX && !known.contains_key(&repository) {
            known.pop_first();
        }
        change(known.entry(repository).or_default())
    }
}

/// Whether the interval has passed since `last`, which then becomes now.
fn take_turn(last: &mut Option<Instant>, interval: Duration) -> bool {
    let is_due = last.is_none_or(|last| last.elapsed() >= interval);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

/// Whether another attempt, or another server, can succeed.
const fn is_temporary(code: Code) -> bool {
    matches!(code, Code::ArchiveMoving | Code::ArchiveNotHere | Code::StorePointOffline | Code::ServerBusy)
}

impl Repositories {
    /// Carries out a request, here or at the home. `body` has the data of a put. For a deletion, it must end only while the client
    /// is still waiting.
    pub async fn execute(&self, request: &RepositoryRequest, body: &mut dyn Chunks) -> Result<Contents, ArchiveRefusal> {
        self.execute_since(Instant::now(), request, body).await
    }

    /// Like [`execute`](Self::execute), for a request that has waited since it `arrived`.
    #[boxed]
    pub async fn execute_since(
        &self,
        arrived: Instant,
        request: &RepositoryRequest,
        body: &mut dyn Chunks,
    ) -> Result<Contents, ArchiveRefusal> {
        if matches!(request.operation, RepositoryOperation::Delete(_)) {
            // Its age is sent only once. The client decides whether to repeat it.
            self.hold(request, Replay::new(&mut Age { body, arrived: Some(arrived) }, 0)).await
        } else {
            self.hold(request, Replay::new(body, REPLAYED_BYTES_MAX)).await
        }
    }

    async fn hold(&self, request: &RepositoryRequest, mut body: Replay<'_>) -> Result<Contents, ArchiveRefusal> {
        let (deadline, mut delay) = (Instant::now() + HOLD_TIMEOUT, RETRY_DELAY_MIN);
        for attempt in 0.. {
            let server = self.0.routes.with(request.repository, |route| route.server).unwrap_or(self.0.server);
            let refusal = match self.attempt(server, attempt, request, &mut body).await {
                Err(refusal) if is_temporary(refusal.code) && body.rewind() && Instant::now() < deadline => refusal,
                done => return done,
            };
            debug!(repository = %request.repository, %server, detail = refusal.detail, "holding a request");
            self.search(request, server, attempt).await?;
            if attempt > 0 {
                sleep(delay).await;
                delay = (delay * 2).min(RETRY_DELAY_MAX);
            }
        }
        unreachable!("the deadline ends the attempts")
    }

    async fn attempt(
        &self,
        server: ServerId,
        attempt: usize,
        request: &RepositoryRequest,
        body: &mut dyn Chunks,
    ) -> Result<Contents, ArchiveRefusal> {
        if server != self.0.server {
            return self.forward(server, attempt, request, body).await;
        }
        match self.begin(request).await? {
            Begun::Done(contents) => Ok(contents),
            Begun::Write(write) => write.finish(body).await,
        }
    }

    /// Looks for a better route than `failed`, unless another request has just done that.
    async fn search(&self, request: &RepositoryRequest, failed: ServerId, attempt: usize) -> Result<(), ArchiveRefusal> {
        let (routes, repository) = (&self.0.routes, request.repository);
        let is_due =
            |route: &mut Route| route.server.unwrap_or(failed) == failed && take_turn(&mut route.searched_at, SEARCH_INTERVAL);
        if !routes.with(repository, is_due) {
            return Ok(());
        }
        let found = match self.ask_authority(repository).await {
            Ok(None) => {
                let detail = "no repository has this URL. After a failback, use the URL and the credential from before the promotion. \
                              Otherwise the repository was deleted or is lost";
                return Err(Code::TicketInvalid.because(detail));
            }
            Ok(home) => home,
            Err(_) if routes.with(repository, |route| take_turn(&mut route.peers_asked_at, PEER_SEARCH_INTERVAL)) => {
                self.ask_servers(request, attempt).await.map(|answer| answer.home)
            }
            Err(_) => None,
        };
        routes.with(repository, |route| route.server = found.or(route.server));
        Ok(())
    }

    /// Whether the home accepts the credential of a request. Unlike [`execute`](Self::execute), it searches only once, and stores no
    /// route: the client may be a stranger.
    pub(super) async fn ask_home(&self, request: &RepositoryRequest) -> Result<(), Code> {
        let known = lock(&self.0.routes.known).get(&request.repository).and_then(|route| route.server);
        if let Some(answer) = self.ask_server(known.unwrap_or(self.0.server), request, 0).await {
            return answer.outcome;
        }
        match self.ask_authority(request.repository).await {
            Ok(None) => Err(Code::TicketInvalid),
            // A server that reaches the authority has its keys, too.
            Ok(Some(home)) => self.ask_server(home, request, 0).await.map_or(Err(Code::TicketInvalid), |answer| answer.outcome),
            Err(_) => self.ask_servers(request, 0).await.map_or(Err(Code::ServerBusy), |answer| answer.outcome),
        }
    }

    async fn ask_authority(&self, repository: RepositoryName) -> Result<Option<ServerId>, String> {
        let query = async {
            let _permit = self.0.routes.authority.acquire().await;
            self.0.host.find_home(repository).await
        };
        timeout(AUTHORITY_TIMEOUT, query).await.map_err(|elapsed| elapsed.to_string())?
    }

    async fn ask_servers(&self, request: &RepositoryRequest, attempt: usize) -> Option<Answer> {
        let _permit = self.0.routes.peer_searches.try_acquire().ok()?;
        let servers = [self.0.server].into_iter().chain(self.0.host.peers());
        let questions = Vec::from_iter(servers.map(|server| self.ask_server(server, request, attempt)));
        let mut answers = stream::iter(questions).buffer_unordered(ASKED_PEERS_MAX);
        loop {
            if let Some(answer) = answers.next().await? {
                return Some(answer);
            }
        }
    }

    /// `None` unless the server accepts the credential of the request, or finally refuses it.
    async fn ask_server(&self, server: ServerId, request: &RepositoryRequest, attempt: usize) -> Option<Answer> {
        let check = RepositoryRequest { operation: RepositoryOperation::Check, ..request.clone() };
        let response = timeout(PEER_TIMEOUT, self.attempt(server, attempt, &check, &mut NoChunks)).await.ok()?;
        let outcome = response.map(drop).map_err(|refusal| refusal.code);
        (!outcome.is_err_and(is_temporary)).then_some(Answer { home: server, outcome })
    }
}

struct Answer {
    home: ServerId,
    outcome: Result<(), Code>,
}

/// The data of a deletion: the time since it has reached this server.
struct Age<'b> {
    body: &'b mut dyn Chunks,
    /// `None` once the age is sent.
    arrived: Option<Instant>,
}

#[async_trait]
impl Chunks for Age<'_> {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        let Some(arrived) = self.arrived.take() else { return Ok(None) };
        if self.body.next().await?.is_some() {
            return Err(Code::InvalidRequest.because("a deletion has no data"));
        }
        let nanoseconds = u64::try_from(arrived.elapsed().as_nanos()).unwrap_or(u64::MAX);
        Ok(Some(Bytes::copy_from_slice(&nanoseconds.to_be_bytes())))
    }
}

/// The data of a request, which can start again while it is small.
struct Replay<'b> {
    body: &'b mut dyn Chunks,
    bytes_max: usize,
    /// `None` once it is too large.
    received: Option<Vec<u8>>,
    /// How much of `received` this attempt has got.
    sent: usize,
}

impl<'b> Replay<'b> {
    const fn new(body: &'b mut dyn Chunks, bytes_max: usize) -> Self {
        Self { body, bytes_max, received: Some(Vec::new()), sent: 0 }
    }

    const fn rewind(&mut self) -> bool {
        self.sent = 0;
        self.received.is_some()
    }
}

#[async_trait]
impl Chunks for Replay<'_> {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        if let Some(received) = self.received.as_ref().filter(|received| self.sent < received.len()) {
            self.sent = received.len();
            return Ok(Some(Bytes::copy_from_slice(received)));
        }
        let chunk = self.body.next().await?;
        let bytes = chunk.as_deref().unwrap_or_default();
        self.sent += bytes.len();
        self.received.take_if(|_| self.sent > self.bytes_max);
        self.received.iter_mut().for_each(|received| received.extend_from_slice(bytes));
        Ok(chunk)
    }
}
