//! A client of the API that fails over between the nodes of a cluster.
//!
//! Every node accepts every request. If a node does not respond, or reports a temporary error, the client tries the next one.
//! This is safe for reads, and for changes because of their `Idempotency-Key`: the cluster carries out each request once, however
//! often it arrives. Use [`Client::post_once`] for requests that are not idempotent.

mod connection;
mod download;
mod error;
mod events;
mod node_url;
mod parts;
mod query;

use std::{
    pin::pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bursar_domain::hash::hex;
use bursar_net::{Entropy, Network, SystemClock, SystemEntropy, TcpNetwork};
pub use bursar_net::{Trust, TrustError};
use bytes::Bytes;
use hyper::{
    Method, Request, StatusCode,
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, ETAG, HOST, HeaderValue, IF_MATCH, LOCATION, RETRY_AFTER},
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{API, Problem, Secret, header, page::Page, problem::code, query::ListQuery, status::Readiness};
use connection::{Connections, Reply, Reuse};
pub use download::Download;
pub use error::{ClientError, Failure, NodeFailure};
pub use events::EventReader;
pub use node_url::{NodeUrl, NodeUrlError};

/// The configuration of a client.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The nodes, in the order in which they are tried.
    pub nodes: Vec<NodeUrl>,
    pub token: Option<Secret>,
    /// Timeout of a request, including all attempts.
    pub timeout: Duration,
    /// Maximum timeout of an attempt. If less time is left for each remaining node, the attempt gets that share.
    pub attempt_timeout: Duration,
    /// Whether to retry until the timeout while there is no quorum. By default, a missing quorum is reported at once.
    pub wait_for_quorum: bool,
}

impl ClientConfig {
    /// Default timeouts: 40 s for a request and 12 s for an attempt. A node waits 10 s for a quorum before it reports that there
    /// is none, and an attempt must be able to receive that error.
    pub fn new(nodes: Vec<NodeUrl>, token: Option<Secret>) -> Self {
        let (timeout, attempt_timeout) = (Duration::from_secs(40), Duration::from_secs(12));
        Self { nodes, token, timeout, attempt_timeout, wait_for_quorum: false }
    }
}

/// The dependencies of a client.
#[derive(Clone)]
pub struct ClientParts {
    pub network: Arc<dyn Network>,
    /// Generates request ids.
    pub entropy: Arc<dyn Entropy>,
    /// The trusted certificate authorities, required for `https` URLs.
    pub trust: Option<Trust>,
}

impl ClientParts {
    /// Uses the operating system's network and random number generator.
    pub fn real(trust: Option<Trust>) -> Self {
        Self { network: Arc::new(TcpNetwork), entropy: Arc::new(SystemEntropy::new()), trust }
    }

    /// Like [`real`](Self::real), with the certificate authorities in `pem` as trusted ones.
    pub fn real_trusting(pem: &[u8]) -> Result<Self, TrustError> {
        Ok(Self::real(Some(Trust::in_authorities(pem, Arc::new(SystemClock))?)))
    }
}

/// The maximum number of rounds over all nodes while they report temporary errors.
const ROUNDS_MAX: u32 = 4;
/// The pause between two rounds if no node sends `Retry-After`.
const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// The longest `Retry-After` that the client waits for. If it is longer, the request fails.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);
/// The least time for another round while waiting for a quorum. In less time, the error of a node may arrive too late, and the
/// outcome of a change would be unknown.
const QUORUM_ROUND_MIN: Duration = Duration::from_secs(1);

/// A client of the API. Clones share connections.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

struct Shared {
    config: ClientConfig,
    parts: ClientParts,
    /// One connection pool per node, in the order of `config.nodes`.
    connections: Vec<Connections>,
    /// The node that responded last. The next request starts with it.
    preferred: AtomicUsize,
    /// The newest cursor in any response.
    newest_revision: Mutex<Option<bursar_domain::Cursor>>,
}

/// The options of a change request.
#[derive(Clone, Debug, Default)]
pub struct Change {
    /// The entity tag of the version that the change is based on.
    pub if_match: Option<String>,
    /// Return the resulting events without changing anything.
    pub dry_run: bool,
    /// The `Idempotency-Key`. By default, the client generates one.
    pub request_id: Option<String>,
}

/// A successful response.
#[derive(Clone, Debug)]
pub struct Answer {
    pub node: NodeUrl,
    /// The HTTP status, from 200 to 299.
    pub status: u16,
    /// The cursor of the state that the response shows.
    pub revision: Option<String>,
    /// The ID of the leader, as known by the responding node.
    pub leader: Option<u64>,
    /// The cursor of the object's last change, taken from the `ETag` header, for use in `If-Match`.
    pub etag: Option<String>,
    /// The path of the created object.
    pub location: Option<String>,
    pub body: Bytes,
}

impl Answer {
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        serde_json::from_slice(&self.body).map_err(|error| ClientError::Malformed {
            node: self.node.clone(),
            status: self.status,
            detail: error.to_string(),
        })
    }
}

impl Client {
    /// Creates a client for the nodes of `config`.
    ///
    /// # Errors
    /// [`ClientError::NoNodes`] if there are no nodes; [`ClientError::NoTrust`] if a URL is `https` and `parts` has no trusted
    /// certificate authority.
    pub fn new(config: ClientConfig, parts: ClientParts) -> Result<Self, ClientError> {
        if config.nodes.is_empty() {
            return Err(ClientError::NoNodes);
        }
        if let Some(node) = config.nodes.iter().find(|node| node.is_secure() && parts.trust.is_none()) {
            return Err(ClientError::NoTrust { node: node.clone() });
        }
        let connections = config.nodes.iter().map(|node| Connections::new(node.clone(), parts.clone())).collect();
        let shared = Shared { config, parts, connections, preferred: AtomicUsize::new(0), newest_revision: Mutex::new(None) };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Returns a client for a single node with its own timeout.
    pub fn for_single_node(&self, node: NodeUrl, timeout: Duration) -> Result<Self, ClientError> {
        Self::new(ClientConfig { nodes: vec![node], timeout, ..self.shared.config.clone() }, self.shared.parts.clone())
    }

    /// Returns a client that retries its requests until the timeout while there is no quorum.
    pub fn waiting_for_quorum(&self) -> Result<Self, ClientError> {
        Self::new(ClientConfig { wait_for_quorum: true, ..self.shared.config.clone() }, self.shared.parts.clone())
    }

    pub fn nodes(&self) -> &[NodeUrl] {
        &self.shared.config.nodes
    }

    /// The timeout of a request, including all attempts.
    pub fn timeout(&self) -> Duration {
        self.shared.config.timeout
    }

    /// The node that responded last, or the first node if none has responded yet.
    pub fn last_node(&self) -> &NodeUrl {
        &self.shared.config.nodes[self.shared.preferred.load(Ordering::Relaxed)]
    }

    /// Starts the next requests with this node, if it belongs to this client.
    pub fn start_with(&self, node: &NodeUrl) {
        if let Some(index) = self.nodes().iter().position(|known| known == node) {
            self.prefer(index);
        }
    }

    /// The newest cursor in any response. As `min_revision`, it makes any node return a state that includes the writes of this
    /// client.
    pub fn newest_revision(&self) -> Option<String> {
        let newest_revision = self.shared.newest_revision.lock().expect("the lock is not poisoned");
        newest_revision.map(|cursor| cursor.to_string())
    }

    /// Sends a GET request. `path` is relative to `/api/v1/`.
    pub async fn get(&self, path: &str, query: &impl Serialize) -> Result<Answer, ClientError> {
        self.send_with_failover(&Call::read(target(path, query))).await
    }

    /// Calls a health endpoint outside `/api/v1/`, such as `/livez` or `/readyz`.
    pub async fn probe(&self, path: &str) -> Result<Answer, ClientError> {
        self.send_with_failover(&Call::read(path.to_owned())).await
    }

    /// Gets the readiness checks of a node, whether it is ready or not.
    pub async fn readiness(&self) -> Result<Readiness, ClientError> {
        let call = Call { accepted_status: Some(StatusCode::SERVICE_UNAVAILABLE), ..Call::read("/readyz?verbose".to_owned()) };
        self.send_with_failover(&call).await?.json()
    }

    /// Gets one page of a list.
    pub async fn page<T: DeserializeOwned>(&self, path: &str, query: &ListQuery) -> Result<Page<T>, ClientError> {
        self.get(path, query).await?.json()
    }

    /// Sends a POST request with a body.
    pub async fn post(&self, path: &str, body: &impl Serialize, change: Change) -> Result<Answer, ClientError> {
        self.change(Method::POST, path, json(body), change).await
    }

    /// Sends a POST request without a body.
    pub async fn act(&self, path: &str, change: Change) -> Result<Answer, ClientError> {
        self.change(Method::POST, path, Bytes::new(), change).await
    }

    /// Sends a POST request that the cluster would carry out again on a retry, whatever its `Idempotency-Key`. No other node is
    /// tried after one that may have carried it out.
    pub async fn post_once(&self, path: &str, body: &impl Serialize, change: Change) -> Result<Answer, ClientError> {
        let call = self.call(Method::POST, path, json(body), change);
        self.send_with_failover(&Call { once: call.changes.is_some(), ..call }).await
    }

    pub async fn put(&self, path: &str, body: &impl Serialize, change: Change) -> Result<Answer, ClientError> {
        self.change(Method::PUT, path, json(body), change).await
    }

    pub async fn patch(&self, path: &str, body: &impl Serialize, change: Change) -> Result<Answer, ClientError> {
        self.change(Method::PATCH, path, json(body), change).await
    }

    pub async fn delete(&self, path: &str, change: Change) -> Result<Answer, ClientError> {
        self.change(Method::DELETE, path, Bytes::new(), change).await
    }

    /// Follows the events after `query.since`, with failover between the nodes.
    pub fn events(&self, query: crate::query::EventsQuery) -> EventReader {
        EventReader::new(self.clone(), query)
    }

    async fn change(&self, method: Method, path: &str, body: Bytes, change: Change) -> Result<Answer, ClientError> {
        self.send_with_failover(&self.call(method, path, body, change)).await
    }

    fn call(&self, method: Method, path: &str, body: Bytes, change: Change) -> Call {
        let request_id = change.request_id.unwrap_or_else(|| self.mint_request_id());
        let mut headers = vec![(header::IDEMPOTENCY_KEY, request_id.clone())];
        if let Some(etag) = change.if_match {
            headers.push((IF_MATCH.as_str(), format!("\"{etag}\"")));
        }
        let query = crate::query::MutationQuery { dry_run: change.dry_run };
        let target = if change.dry_run { target(path, &query) } else { target(path, &()) };
        let changes = (!change.dry_run).then_some(request_id);
        Call { method, headers, body, changes, ..Call::read(target) }
    }

    fn mint_request_id(&self) -> String {
        hex::encode(&self.shared.parts.entropy.array::<16>())
    }

    /// Tries the nodes in turn until one returns a final response or the request times out.
    async fn send_with_failover(&self, call: &Call) -> Result<Answer, ClientError> {
        let deadline = Instant::now() + self.shared.config.timeout;
        let mut failures = Failures::default();
        let mut rounds = 0;
        while rounds < ROUNDS_MAX {
            let mut round = Round { waits_for_quorum: self.shared.config.wait_for_quorum, ..Round::default() };
            for (turn, index) in self.node_order().enumerate() {
                if Instant::now() >= deadline {
                    return Err(failures.into_error(call));
                }
                let sends = AtomicU32::new(0);
                let attempt = self.attempt(index, call, self.attempt_deadline(turn, deadline), deadline, &sends).await;
                let sends = sends.into_inner();
                // A response says nothing about an earlier connection that broke after the request was sent on it.
                failures.may_be_done |= sends > 1;
                let failure = match attempt {
                    Ok(answer) => return Ok(answer),
                    Err(Attempt::Final(error)) => return Err(failures.ending_with(error, call)),
                    Err(Attempt::Temporary { failure, retry_after }) => {
                        round.note(&failure, retry_after);
                        failures.may_be_done |= sends > 0 && failure.may_be_done();
                        failure
                    }
                };
                if round.lacks_quorum && matches!(failure, Failure::Refused(_)) {
                    // Try this node last in the next round: it then has all the time that unreachable nodes do not need.
                    self.prefer((index + 1) % self.nodes().len());
                }
                failures.note(self.shared.config.nodes[index].clone(), failure);
                if call.once && failures.may_be_done {
                    return Err(failures.into_error(call));
                }
            }
            let least = if round.lacks_quorum { QUORUM_ROUND_MIN } else { Duration::ZERO };
            let Some(pause) = round.pause().filter(|pause| Instant::now() + *pause + least < deadline) else { break };
            sleep(pause).await;
            // The number of rounds is not limited while waiting for a quorum.
            rounds += u32::from(!round.lacks_quorum);
        }
        Err(failures.into_error(call))
    }

    fn node_order(&self) -> impl Iterator<Item = usize> + use<> {
        let count = self.shared.connections.len();
        let first = self.shared.preferred.load(Ordering::Relaxed);
        (0..count).map(move |step| (first + step) % count)
    }

    /// The deadline of an attempt. The remaining time is shared between the nodes not yet tried, so that an unresponsive node
    /// cannot use all of it.
    fn attempt_deadline(&self, turn: usize, deadline: Instant) -> Instant {
        let now = Instant::now();
        let waiting = self.shared.connections.len().saturating_sub(turn).max(1);
        let share = deadline.saturating_duration_since(now) / u32::try_from(waiting).unwrap_or(u32::MAX);
        now + share.min(self.shared.config.attempt_timeout)
    }

    /// Sends the request to one node, and counts in `sends` the connections on which it is sent. A request that must not be
    /// repeated is waited for beyond the node's share of the time.
    async fn attempt(
        &self,
        index: usize,
        call: &Call,
        attempt_deadline: Instant,
        deadline: Instant,
        sends: &AtomicU32,
    ) -> Result<Answer, Attempt> {
        let started = Instant::now();
        let until = if call.once { deadline.min(started + self.shared.config.attempt_timeout) } else { attempt_deadline };
        let node = &self.shared.config.nodes[index];
        let reuse = if call.once { Reuse::Never } else { Reuse::Idle };
        let mut exchange = pin!(self.shared.connections[index].exchange(reuse, || {
            sends.fetch_add(1, Ordering::Relaxed);
            self.request(node, call, until)
        }));
        let is_sent = || sends.load(Ordering::Relaxed) > 0;
        let outcome = match timeout_at(attempt_deadline, &mut exchange).await {
            Err(_) if is_sent() => timeout_at(until, exchange).await,
            outcome => outcome,
        };
        let waited_ms = millis(started.elapsed());
        let failure = match outcome {
            Ok(Ok(reply)) => {
                let answer = self.classify_response(node, reply, call)?;
                self.prefer(index);
                return Ok(answer);
            }
            Ok(Err(failure)) => failure,
            Err(_) if is_sent() => Failure::Silent { waited_ms },
            Err(_) => Failure::NotConnected { waited_ms },
        };
        Err(Attempt::Temporary { failure, retry_after: None })
    }

    fn prefer(&self, index: usize) {
        self.shared.preferred.store(index, Ordering::Relaxed);
    }

    fn request(&self, node: &NodeUrl, call: &Call, until: Instant) -> Result<Request<connection::Body>, Failure> {
        // A tenth is reserved for the network, so that the node's timeout error arrives before the attempt ends.
        let timeout = until.saturating_duration_since(Instant::now()) * 9 / 10;
        let mut request = Request::builder()
            .method(call.method.clone())
            .uri(&call.target)
            .header(HOST, node.authority())
            .header(ACCEPT, call.accept)
            .header(header::TIMEOUT_MS, millis(timeout).max(1))
            .header(header::TIMEOUT_MS_FORMER, millis(timeout).max(1));
        if !call.body.is_empty() {
            request = request.header(CONTENT_TYPE, call.content_type);
        }
        for (name, value) in &call.headers {
            request = request.header(*name, value);
        }
        if let Some(authorization) = self.authorization()? {
            request = request.header(AUTHORIZATION, authorization);
        }
        request.body(connection::Body::new(call.body.clone())).map_err(|error| Failure::Unsendable { detail: error.to_string() })
    }

    fn authorization(&self) -> Result<Option<HeaderValue>, Failure> {
        let Some(token) = &self.shared.config.token else { return Ok(None) };
        // The parser's error is not included, as it may contain the token.
        let mut value = HeaderValue::from_str(&format!("Bearer {}", token.expose()))
            .map_err(|_| Failure::Unsendable { detail: "the token contains invalid characters".into() })?;
        value.set_sensitive(true);
        Ok(Some(value))
    }

    /// Separates successful responses, final errors, and temporary errors, after which another node or a later attempt may
    /// succeed.
    fn classify_response(&self, node: &NodeUrl, reply: Reply, call: &Call) -> Result<Answer, Attempt> {
        let text = |name: &str| Some(reply.headers.get(name)?.to_str().ok()?.to_owned());
        let answer = Answer {
            node: node.clone(),
            status: reply.status.as_u16(),
            revision: text(header::REVISION),
            leader: text(header::LEADER).and_then(|leader| leader.parse().ok()),
            etag: text(ETAG.as_str()).map(|etag| changed_cursor(&etag).to_owned()),
            location: text(LOCATION.as_str()),
            body: reply.body.clone(),
        };
        if reply.status.is_success() || call.accepted_status == Some(reply.status) {
            self.note_revision(answer.revision.as_deref());
            return Ok(answer);
        }
        let Ok(problem) = serde_json::from_slice::<Problem>(&answer.body) else {
            // The response comes from a proxy or another program.
            let failure = Failure::NoProblem { status: answer.status };
            return Err(if reply.status.is_server_error() {
                Attempt::Temporary { failure, retry_after: None }
            } else {
                Attempt::Final(ClientError::Malformed { node: answer.node, status: answer.status, detail: failure.to_string() })
            });
        };
        let is_worth_another_node = is_temporary(answer.status) || (call.differs_by_node && is_missing(answer.status));
        // After too many failures to sign in, trying other nodes would evade the delay.
        if !is_worth_another_node || problem.code == code::SIGN_IN_DELAYED {
            let (node, problem, request) = (answer.node, Box::new(problem), call.changes.clone());
            return Err(Attempt::Final(ClientError::Problem { node, problem, request }));
        }
        let retry_after = text(RETRY_AFTER.as_str()).and_then(|seconds| seconds.parse().ok()).or(problem.retry_after_seconds);
        let (failure, retry_after) = (Failure::Refused(Box::new(problem)), retry_after.map(Duration::from_secs));
        Err(Attempt::Temporary { failure, retry_after })
    }

    fn note_revision(&self, revision: Option<&str>) {
        let Some(revision) = revision.and_then(|text| text.parse().ok()) else { return };
        let mut newest_revision = self.shared.newest_revision.lock().expect("the lock is not poisoned");
        *newest_revision = (*newest_revision).max(Some(revision));
    }
}

/// A request that can be sent to any node, and repeatedly unless `once` is set.
struct Call {
    method: Method,
    target: String,
    headers: Vec<(&'static str, String)>,
    /// The media type of the response.
    accept: &'static str,
    /// The media type of the body.
    content_type: &'static str,
    body: Bytes,
    /// The id of a change request. Without a response, its outcome is unknown.
    changes: Option<String>,
    /// Whether a retry would carry out the request again. Then no other node is tried after one that may have carried it out.
    once: bool,
    /// An error status that counts as a successful response to this request.
    accepted_status: Option<StatusCode>,
    /// Whether another node may have what a node does not find.
    differs_by_node: bool,
}

const JSON: &str = "application/json";

impl Call {
    fn read(target: String) -> Self {
        Self {
            method: Method::GET,
            target,
            headers: Vec::new(),
            accept: JSON,
            content_type: JSON,
            body: Bytes::new(),
            changes: None,
            once: false,
            accepted_status: None,
            differs_by_node: false,
        }
    }
}

/// Why an attempt failed.
enum Attempt {
    /// Other nodes and later attempts would fail as well.
    Final(ClientError),
    /// A temporary error.
    Temporary { failure: Failure, retry_after: Option<Duration> },
}

/// The result of trying every node once.
#[derive(Default)]
struct Round {
    /// Whether to retry while there is no quorum.
    waits_for_quorum: bool,
    /// Whether a node is down or reports that there is no quorum. Always false unless `waits_for_quorum` is set.
    lacks_quorum: bool,
    /// Whether a retry would only delay the error.
    is_futile: bool,
    retry_after: Duration,
}

impl Round {
    fn note(&mut self, failure: &Failure, retry_after: Option<Duration>) {
        if self.waits_for_quorum && failure.may_lack_quorum() {
            // `Retry-After` is ignored: the node itself waits for the quorum during the next attempt.
            self.lacks_quorum = true;
            return;
        }
        self.retry_after = self.retry_after.max(retry_after.unwrap_or_default());
        // This node has already waited for the quorum or the server, or does not have the file, so a retry would only delay the
        // error.
        let has_waited = |problem: &Problem| matches!(problem.code.as_str(), code::NO_QUORUM | code::SERVER_UNREACHABLE);
        self.is_futile |= matches!(failure, Failure::Refused(problem) if has_waited(problem) || !is_temporary(problem.status));
    }

    /// The pause before the next round, or `None` if there should be no further round.
    fn pause(&self) -> Option<Duration> {
        let worthwhile = !self.is_futile && self.retry_after <= RETRY_AFTER_MAX;
        worthwhile.then(|| self.retry_after.max(ROUND_PAUSE))
    }
}

/// The last failure of each node.
#[derive(Default)]
struct Failures {
    last: Vec<NodeFailure>,
    /// Whether any attempt may have carried out the request.
    may_be_done: bool,
}

impl Failures {
    fn note(&mut self, node: NodeUrl, failure: Failure) {
        self.last.retain(|former| former.node != node);
        self.last.push(NodeFailure { node, failure });
    }

    /// Whether a node has responded with an error.
    fn has_refusal(&self) -> bool {
        self.last.iter().any(|failed| matches!(failed.failure, Failure::Refused(_)))
    }

    /// A node checks the credentials before it looks for the outcome of an earlier attempt, which may have revoked them.
    fn ending_with(mut self, error: ClientError, call: &Call) -> ClientError {
        match error {
            ClientError::Problem { node, problem, request: Some(_) }
                if self.may_be_done && matches!(problem.status, 401 | 403) =>
            {
                self.note(node, Failure::Refused(problem));
                self.into_error(call)
            }
            error => error,
        }
    }

    /// An unknown outcome takes precedence over all other errors. Otherwise, a problem document from a node is more useful than
    /// connection errors.
    fn into_error(mut self, call: &Call) -> ClientError {
        if let Some(request) = call.changes.clone().filter(|_| self.may_be_done) {
            return ClientError::OutcomeUnknown { request, failures: self.last };
        }
        match self.last.iter().rposition(|failed| matches!(failed.failure, Failure::Refused(_))) {
            Some(refused) => match self.last.swap_remove(refused) {
                NodeFailure { node, failure: Failure::Refused(problem) } => {
                    ClientError::Problem { node, problem, request: call.changes.clone() }
                }
                other => ClientError::Unreachable { failures: vec![other] },
            },
            None => ClientError::Unreachable { failures: self.last },
        }
    }
}

/// Whether an error status is temporary, so that another node or a later attempt may succeed.
const fn is_temporary(status: u16) -> bool {
    matches!(status, 429 | 502 | 503 | 504)
}

/// Whether an error status may mean that the node lacks a file, or has only its beginning.
const fn is_missing(status: u16) -> bool {
    matches!(status, 404 | 409 | 416)
}

/// The cursor in an entity tag. The tag of a read also contains a digest of the response after a dot.
fn changed_cursor(etag: &str) -> &str {
    let bare = etag.trim_matches('"');
    bare.split_once('.').map_or(bare, |(own, _)| own)
}

fn target(path: &str, query: &impl Serialize) -> String {
    let path = format!("{API}/{path}");
    match query::encode(query) {
        query if query.is_empty() => path,
        query => format!("{path}?{query}"),
    }
}

fn json(body: &impl Serialize) -> Bytes {
    serde_json::to_vec(body).expect("requests serialize to JSON").into()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
