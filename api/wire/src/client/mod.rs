//! A client of the API that fails over between the nodes of a cluster.
//!
//! Every node accepts every request. If a node does not respond, or reports a temporary error, the client tries the next one.
//! This is safe for reads, and for changes because of their `Idempotency-Key`: the cluster carries out each request once, however
//! often it arrives. Use [`Client::post_once`] for requests that are not idempotent.

mod connection;
mod download;
mod error;
mod events;
mod failover;
mod node_url;
mod parts;
mod query;

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bursar_domain::hash::hex;
use bursar_net::{Entropy, Network, SystemClock, SystemEntropy, TcpNetwork};
pub use bursar_net::{Trust, TrustError};
use bytes::Bytes;
use hyper::{
    Method, Request, StatusCode,
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue, IF_MATCH},
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::Instant;

use crate::{API, Secret, header, page::Page, query::ListQuery, status::Readiness};
use connection::Connections;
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
