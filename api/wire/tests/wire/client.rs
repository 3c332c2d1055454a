//! The client with scripted nodes, in-memory connections and a paused clock.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use bursar_net::{Address, BoxedStream, Listener, Network, SystemClock, SystemEntropy};
use bursar_wire::{
    Client, ClientError, Fate, Problem, Secret,
    client::{Change, ClientConfig, ClientParts, Failure, NodeUrl, Trust},
    events::StreamItem,
    query::{EventsQuery, ListQuery},
    sites::{CreateSite, Site},
};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::{
    HeaderMap, Method, Request, Response,
    body::{Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

type Body = StreamBody<stream::BoxStream<'static, io::Result<Frame<Bytes>>>>;

/// The reaction of a scripted node to a request.
#[derive(Clone, Debug)]
enum ScriptedResponse {
    /// Sends a response.
    Answer { status: u16, headers: Vec<(&'static str, String)>, body: String },
    /// Streams these chunks, then continues as specified.
    Stream { chunks: Vec<String>, then: Then },
    /// Never responds.
    NoResponse,
    /// Closes the connection without a response.
    Close,
}

#[derive(Clone, Copy, Debug)]
enum Then {
    /// Closes the connection with an error.
    Break,
    /// Ends the response body.
    End,
    /// Sends nothing more.
    Wait,
}

/// A request received by a node.
#[derive(Clone, Debug)]
struct ReceivedRequest {
    method: Method,
    target: String,
    headers: HeaderMap,
    body: Bytes,
}

impl ReceivedRequest {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

#[derive(Default)]
struct Node {
    script: VecDeque<ScriptedResponse>,
    requests: Vec<ReceivedRequest>,
    connections: u32,
}

/// Nodes by host name. Other hosts refuse connections, and the host `void` drops all packets.
#[derive(Clone, Default)]
struct World {
    nodes: Arc<Mutex<BTreeMap<String, Node>>>,
    tls: Option<tokio_rustls::TlsAcceptor>,
}

#[async_trait]
impl Network for World {
    async fn connect(&self, address: &Address) -> io::Result<BoxedStream> {
        let host = address.host().to_owned();
        if host == "void" {
            return std::future::pending().await;
        }
        self.nodes.lock().unwrap().get_mut(&host).ok_or(io::ErrorKind::ConnectionRefused)?.connections += 1;
        let (client_end, server_end) = tokio::io::duplex(1 << 16);
        let world = self.clone();
        tokio::spawn(async move {
            let service = service_fn(|request| world.answer(&host, request));
            // A connection that the script breaks ends with an error.
            let _ = match &world.tls {
                None => http1::Builder::new().serve_connection(TokioIo::new(server_end), service).await,
                Some(tls) => {
                    let Ok(secure) = tls.accept(server_end).await else { return };
                    http1::Builder::new().serve_connection(TokioIo::new(secure), service).await
                }
            };
        });
        Ok(Box::new(client_end))
    }

    async fn bind(&self, _: &Address) -> io::Result<Box<dyn Listener>> {
        unreachable!("a client does not listen")
    }
}

impl World {
    fn with(hosts: &[&str]) -> Self {
        let world = Self::default();
        world.nodes.lock().unwrap().extend(hosts.iter().map(|host| (host.to_string(), Node::default())));
        world
    }

    fn script(&self, host: &str, responses: impl IntoIterator<Item = ScriptedResponse>) {
        self.nodes.lock().unwrap().get_mut(host).unwrap().script.extend(responses);
    }

    fn requests(&self, host: &str) -> Vec<ReceivedRequest> {
        self.nodes.lock().unwrap()[host].requests.clone()
    }

    fn connections(&self, host: &str) -> u32 {
        self.nodes.lock().unwrap()[host].connections
    }

    async fn answer(&self, host: &str, request: Request<Incoming>) -> io::Result<Response<Body>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let received = ReceivedRequest { method: head.method, target: head.uri.to_string(), headers: head.headers, body };
        let response = {
            let mut nodes = self.nodes.lock().unwrap();
            let node = nodes.get_mut(host).unwrap();
            node.requests.push(received);
            node.script.pop_front().expect("the node received more requests than scripted")
        };
        let (response, chunks, then) = match response {
            ScriptedResponse::NoResponse => std::future::pending().await,
            ScriptedResponse::Close => return Err(io::ErrorKind::ConnectionReset.into()),
            ScriptedResponse::Answer { status, headers, body } => {
                let head =
                    headers.iter().fold(Response::builder().status(status), |head, (name, value)| head.header(*name, value));
                (head, vec![body], Then::End)
            }
            ScriptedResponse::Stream { chunks, then } => (Response::builder().header("x-bursar-revision", "1-9"), chunks, then),
        };
        let chunks = stream::iter(chunks).map(|chunk| Ok(Frame::data(Bytes::from(chunk))));
        let last = match then {
            Then::End => stream::empty().boxed(),
            Then::Wait => stream::pending().boxed(),
            Then::Break => stream::once(async {
                // The paused clock advances once everything that was sent has arrived.
                sleep(Duration::from_millis(1)).await;
                Err(io::ErrorKind::ConnectionReset.into())
            })
            .boxed(),
        };
        Ok(response.body(StreamBody::new(chunks.chain(last).boxed())).unwrap())
    }

    fn client(&self, urls: &[&str]) -> Client {
        self.client_trusting(urls, None).unwrap()
    }

    fn client_with_timeout(&self, urls: &[&str], timeout: Duration) -> Client {
        let nodes = urls.iter().map(|url| url.parse::<NodeUrl>().unwrap()).collect();
        let parts = ClientParts { network: Arc::new(self.clone()), entropy: Arc::new(SystemEntropy::new()), trust: None };
        Client::new(ClientConfig { timeout, ..ClientConfig::new(nodes, None) }, parts).unwrap()
    }

    fn client_trusting(&self, urls: &[&str], trust: Option<Trust>) -> Result<Client, ClientError> {
        let nodes = urls.iter().map(|url| url.parse::<NodeUrl>().unwrap()).collect();
        let parts = ClientParts { network: Arc::new(self.clone()), entropy: Arc::new(SystemEntropy::new()), trust };
        Client::new(ClientConfig::new(nodes, Some(Secret::new("bearer"))), parts)
    }
}

fn ok(body: Value) -> ScriptedResponse {
    ScriptedResponse::Answer { status: 200, headers: vec![("x-bursar-revision", "1-7".into())], body: body.to_string() }
}

fn problem(status: u16, code: &str, retry_after: Option<u64>) -> ScriptedResponse {
    refusal(Problem::new(status, code, "title", "The request failed.").with_fate(Fate::NotDone), retry_after)
}

/// An error after which the change may have been made.
fn unknown(status: u16, code: &str) -> ScriptedResponse {
    refusal(Problem::new(status, code, "title", "The outcome is unknown.").with_fate(Fate::Unknown), None)
}

fn refusal(problem: Problem, retry_after: Option<u64>) -> ScriptedResponse {
    let (status, body) = (problem.status, serde_json::to_string(&problem).unwrap());
    ScriptedResponse::Answer {
        status,
        headers: retry_after.map(|seconds| ("retry-after", seconds.to_string())).into_iter().collect(),
        body,
    }
}

fn event(revision: u64) -> String {
    let event = json!({
        "item": "event", "cursor": format!("1-{revision}"), "revision": revision, "time": "1970-01-01T00:00:00.000Z",
        "actor": { "kind": "founder" }, "request": "r", "kind": "site.created", "subject": { "kind": "site", "id": revision },
        "decision": { "first_revision": revision, "count": 1 }, "summary": "", "data": {},
    });
    format!("{event}\n")
}

fn bookmark(revision: u64) -> String {
    format!("{}\n", json!({ "item": "bookmark", "cursor": format!("1-{revision}") }))
}

const A: &str = "http://a:1";
const B: &str = "http://b:1";

#[tokio::test(start_paused = true)]
async fn read_fails_over_and_stays_with_the_answering_node() {
    let world = World::with(&["b"]);
    world.script("b", [ok(json!({ "answer": 1 })), ok(json!({ "answer": 2 }))]);
    let client = world.client(&[A, B]);
    for expected in [1, 2] {
        let answer = client.get("status", &()).await.unwrap();
        assert_eq!(answer.json::<Value>().unwrap(), json!({ "answer": expected }));
        assert_eq!(answer.node.to_string(), B);
    }
    let requests = world.requests("b");
    assert_eq!((requests[0].target.as_str(), requests[0].header("host")), ("/api/v1/status", "b:1"));
    assert_eq!(requests[0].header("authorization"), "Bearer bearer");
    assert_eq!(world.connections("b"), 1, "the connection is reused");
    assert_eq!(client.newest_revision().as_deref(), Some("1-7"));
}

#[tokio::test(start_paused = true)]
async fn change_is_retried_on_another_node_with_the_same_key() {
    let world = World::with(&["a", "b"]);
    world.script("a", [problem(503, "leader_unreachable", None)]);
    world.script("b", [ok(json!({}))]);
    let site = CreateSite { name: "West".into(), expected_latency_ms: 3 };
    world.client(&[A, B]).post("sites", &site, Change::default()).await.unwrap();
    let (first, second) = (&world.requests("a")[0], &world.requests("b")[0]);
    assert_eq!(first.header("idempotency-key").len(), 32);
    assert_eq!(first.header("idempotency-key"), second.header("idempotency-key"));
    assert_eq!(serde_json::from_slice::<CreateSite>(&second.body).unwrap(), site);
    assert_eq!((first.body.clone(), first.method.clone()), (second.body.clone(), Method::POST));
}

#[tokio::test(start_paused = true)]
async fn changes_send_their_own_key_and_precondition() {
    let world = World::with(&["a"]);
    world.script("a", [ok(json!({})), ok(json!({}))]);
    let client = world.client(&[A]);
    let change = Change { if_match: Some("1-5".into()), dry_run: true, request_id: None };
    client.patch("sites/1", &json!({ "name": "East" }), change).await.unwrap();
    let change = Change { request_id: Some("mine".into()), ..Change::default() };
    client.delete("sites/1", change).await.unwrap();
    let requests = world.requests("a");
    assert_eq!((requests[0].target.as_str(), requests[0].header("if-match")), ("/api/v1/sites/1?dry_run=true", "\"1-5\""));
    assert_eq!((requests[1].target.as_str(), requests[1].header("idempotency-key")), ("/api/v1/sites/1", "mine"));
    assert_ne!(requests[0].header("idempotency-key"), "mine");
}

#[tokio::test(start_paused = true)]
async fn final_error_is_returned_immediately() {
    let world = World::with(&["a", "b"]);
    world.script("a", [problem(409, "name_taken", None)]);
    let error = world.client(&[A, B]).post("sites", &json!({}), Change::default()).await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { problem, .. } if problem.code == "name_taken"), "{error}");
    assert!(world.requests("b").is_empty());
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_respected() {
    let world = World::with(&["a"]);
    world.script("a", [problem(503, "no_leader", Some(2)), ok(json!({}))]);
    let started = Instant::now();
    world.client(&[A]).get("sites", &ListQuery::default()).await.unwrap();
    assert!(started.elapsed() >= Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn retries_and_retry_after_are_limited() {
    let world = World::with(&["a"]);
    world.script("a", (0..4).map(|_| problem(429, "overloaded", Some(1))));
    let error = world.client(&[A]).get("sites", &()).await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { problem, .. } if problem.code == "overloaded"), "{error}");
    assert_eq!(world.requests("a").len(), 4);

    let world = World::with(&["a"]);
    world.script("a", [problem(429, "overloaded", Some(3600))]);
    world.client(&[A]).get("sites", &()).await.unwrap_err();
    assert_eq!(world.requests("a").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn missing_quorum_is_not_retried() {
    let world = World::with(&["a", "b"]);
    world.script("a", [problem(503, "no_quorum", Some(1))]);
    world.script("b", [problem(503, "no_quorum", Some(1))]);
    let error = world.client(&[A, B]).post("sites", &json!({}), Change::default()).await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { problem, .. } if problem.code == "no_quorum"), "{error}");
    assert_eq!((world.requests("a").len(), world.requests("b").len()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn change_waits_for_a_quorum_with_the_same_key() {
    let world = World::with(&["a"]);
    world.script("a", (0..9).map(|_| problem(503, "no_quorum", Some(1))).chain([ok(json!({}))]));
    let client = world.client_with_timeout(&[A, B], Duration::from_secs(10)).waiting_for_quorum().unwrap();
    client.post("sites", &json!({}), Change::default()).await.unwrap();
    let requests = world.requests("a");
    assert_eq!(requests.len(), 10);
    assert!(requests.iter().all(|request| request.header("idempotency-key") == requests[0].header("idempotency-key")));
}

#[tokio::test(start_paused = true)]
async fn missing_quorum_is_reported_at_the_end_of_the_wait() {
    let world = World::with(&["a"]);
    world.script("a", (0..100).map(|_| problem(503, "no_quorum", Some(1))));
    let client = world.client_with_timeout(&[A, B], Duration::from_secs(10)).waiting_for_quorum().unwrap();
    let started = Instant::now();
    let error = client.post("sites", &json!({}), Change::default()).await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { problem, .. } if problem.code == "no_quorum"), "{error}");
    assert!((8..=10).contains(&started.elapsed().as_secs()), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn node_that_starts_during_the_wait_is_used() {
    let world = World::default();
    let client = world.client_with_timeout(&[A], Duration::from_secs(10)).waiting_for_quorum().unwrap();
    let started = Instant::now();
    let start_node = async {
        // The clock is simulated.
        sleep(Duration::from_secs(6)).await;
        world.nodes.lock().unwrap().insert("a".to_owned(), Node::default());
        world.script("a", [ok(json!({}))]);
    };
    let (answer, ()) = tokio::join!(client.get("sites", &()), start_node);
    answer.unwrap();
    assert_eq!(started.elapsed().as_secs(), 6);
}

#[tokio::test(start_paused = true)]
async fn unresponsive_node_costs_one_attempt_timeout() {
    let world = World::with(&["a", "b"]);
    world.script("a", [ScriptedResponse::NoResponse]);
    world.script("b", [ok(json!({}))]);
    let started = Instant::now();
    let answer = world.client(&[A, B]).get("status", &()).await.unwrap();
    assert_eq!(answer.node.to_string(), B);
    assert_eq!(started.elapsed().as_secs(), 12);
    // Each node receives the timeout of its attempt, minus a reserve for the network.
    for node in ["a", "b"] {
        assert_eq!(world.requests(node)[0].header("x-bursar-patience-ms"), "10800");
    }
}

#[tokio::test(start_paused = true)]
async fn short_timeout_is_shared_between_the_remaining_nodes() {
    let world = World::with(&["a", "b"]);
    world.script("a", [ScriptedResponse::NoResponse]);
    world.script("b", [ok(json!({})), ok(json!({}))]);
    let six_seconds = Duration::from_secs(6);
    let client = world.client_with_timeout(&["http://void:1", A, B], six_seconds);
    let started = Instant::now();
    assert_eq!(client.get("status", &()).await.unwrap().node.to_string(), B);
    assert_eq!(
        started.elapsed().as_secs(),
        4,
        "one third was spent on a node that drops packets, half of the rest on an unresponsive one"
    );
    assert_eq!(world.requests("a")[0].header("x-bursar-patience-ms"), "1800");
    let started = Instant::now();
    client.get("status", &()).await.unwrap();
    assert_eq!(started.elapsed().as_secs(), 0, "the node that answered last is tried first");

    let world = World::with(&["a"]);
    world.script("a", [ScriptedResponse::Stream { chunks: vec![event(10)], then: Then::Wait }]);
    let client = world.client_with_timeout(&["http://void:1", A], six_seconds);
    let started = Instant::now();
    assert!(client.events(EventsQuery::default()).next().await.unwrap().is_some());
    assert_eq!(started.elapsed().as_secs(), 3, "the same applies to a stream");
}

#[tokio::test(start_paused = true)]
async fn non_idempotent_request_waits_for_its_node() {
    let world = World::with(&["a", "b"]);
    world.script("a", [ScriptedResponse::NoResponse]);
    let client = world.client_with_timeout(&["http://void:1", A, B], Duration::from_secs(6));
    let started = Instant::now();
    let error = client.post_once("cluster/transfer-leadership", &json!({}), Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    assert_eq!(started.elapsed().as_secs(), 6, "once the request was sent, it may use all the remaining time");
    assert!(world.requests("b").is_empty());
}

#[tokio::test(start_paused = true)]
async fn unreachable_error_lists_every_node_with_its_cause() {
    let world = World::with(&["b"]);
    world.script("b", (0..4).map(|_| ScriptedResponse::NoResponse));
    let started = Instant::now();
    let error = world.client(&[A, B]).get("status", &()).await.unwrap_err();
    assert_eq!(started.elapsed().as_secs(), 40);
    let ClientError::Unreachable { mut failures } = error else { panic!("{error}") };
    failures.sort_by_key(|failed| failed.node.to_string());
    let messages: Vec<_> = failures.iter().map(ToString::to_string).collect();
    assert_eq!(messages[0], "http://a:1: cannot connect: connection refused");
    assert!(matches!(failures[1].failure, Failure::Silent { .. }), "{}", messages[1]);
}

#[tokio::test(start_paused = true)]
async fn change_without_a_response_has_an_unknown_outcome() {
    let world = World::with(&["a"]);
    world.script("a", (0..4).map(|_| ScriptedResponse::NoResponse));
    let change = Change { request_id: Some("mine".into()), ..Change::default() };
    let error = world.client(&[A, B]).delete("sites/1", change).await.unwrap_err();
    let ClientError::OutcomeUnknown { request, failures } = error else { panic!("{error}") };
    assert_eq!((request.as_str(), failures.len()), ("mine", 2));
    // A dry run changes nothing, and neither does a request that was never sent.
    world.script("a", (0..4).map(|_| ScriptedResponse::NoResponse));
    let dry_run = Change { dry_run: true, ..Change::default() };
    let error = world.client(&[A]).delete("sites/1", dry_run).await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable { .. }), "{error}");
    let error = world.client(&[B]).delete("sites/1", Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable { .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn unknown_outcome_takes_precedence_over_later_errors() {
    let world = World::with(&["a", "b"]);
    world.script("a", [ScriptedResponse::NoResponse]);
    world.script("b", [problem(503, "no_quorum", None)]);
    let error = world.client(&[A, B]).delete("sites/1", Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    world.script("b", (0..4).map(|_| unknown(504, "outcome_unknown")));
    let error = world.client(&[B]).delete("sites/1", Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    // The `fate` decides, not the code.
    world.script("b", [unknown(503, "no_quorum")]);
    let error = world.client(&[B]).delete("sites/1", Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    world.script("b", [unknown(503, "no_quorum")]);
    let error = world.client(&[B]).get("sites/1", &()).await.unwrap_err();
    assert!(matches!(error, ClientError::Problem { .. }), "a read has no unknown outcome: {error}");
}

#[tokio::test(start_paused = true)]
async fn non_idempotent_request_is_not_sent_to_another_node() {
    let world = World::with(&["a", "b"]);
    let transfer = async || {
        let change = Change { request_id: Some("mine".into()), ..Change::default() };
        world.client(&[A, B]).post_once("cluster/transfer-leadership", &json!({}), change).await
    };
    for lost in [unknown(503, "no_quorum"), ScriptedResponse::NoResponse] {
        world.script("a", [lost]);
        let error = transfer().await.unwrap_err();
        assert!(matches!(error, ClientError::OutcomeUnknown { ref failures, .. } if failures.len() == 1), "{error}");
    }
    assert!(world.requests("b").is_empty());
    // After an error with `not_done`, another node can be tried.
    world.script("a", [problem(503, "leader_unreachable", None)]);
    world.script("b", [ok(json!({ "leader": 2 }))]);
    assert_eq!(transfer().await.unwrap().node.to_string(), B);
}

#[tokio::test(start_paused = true)]
async fn change_that_was_sent_twice_has_an_unknown_outcome() {
    let world = World::with(&["a"]);
    world.script("a", [ok(json!({})), ScriptedResponse::Close, problem(503, "no_quorum", None)]);
    let client = world.client(&[A]);
    client.get("status", &()).await.unwrap();
    let error = client.delete("sites/1", Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "the refusal covers only the second request: {error}");
}

#[tokio::test(start_paused = true)]
async fn refused_token_does_not_hide_an_earlier_attempt() {
    let world = World::with(&["a", "b"]);
    world.script("a", [ScriptedResponse::Close]);
    world.script("b", [problem(401, "unauthenticated", None), problem(401, "unauthenticated", None)]);
    let error = world.client(&[A, B]).delete("tokens/1", Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "the token may have revoked itself: {error}");
    let error = world.client(&[B]).delete("tokens/1", Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::Problem { .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn non_idempotent_request_is_not_sent_twice_to_one_node() {
    let world = World::with(&["a"]);
    world.script("a", [ok(json!({})), ScriptedResponse::Close, ok(json!({ "leader": 2 }))]);
    let client = world.client(&[A]);
    client.get("status", &()).await.unwrap();
    let error = client.post_once("cluster/transfer-leadership", &json!({}), Change::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { .. }), "{error}");
    assert_eq!(world.requests("a").len(), 2);
}

#[tokio::test(start_paused = true)]
async fn response_of_another_program_is_malformed() {
    let world = World::with(&["a"]);
    let page = |status| ScriptedResponse::Answer { status, headers: Vec::new(), body: "<html>".into() };
    world.script("a", [page(404), page(200)]);
    let client = world.client(&[A]);
    let error = client.get("sites/1", &()).await.unwrap_err();
    assert!(matches!(error, ClientError::Malformed { status: 404, .. }), "{error}");
    let error = client.get("sites/1", &()).await.unwrap().json::<Site>().unwrap_err();
    assert!(matches!(error, ClientError::Malformed { status: 200, .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn readiness_of_a_node_that_is_not_ready_is_returned() {
    let world = World::with(&["a"]);
    let check = json!({ "code": "leader_known", "passed": false, "detail": "The node knows no leader." });
    let unready = json!({ "ready": false, "cluster": "00", "checks": [check] }).to_string();
    let answer = |body| ScriptedResponse::Answer { status: 503, headers: Vec::new(), body };
    world.script("a", [answer(unready), answer("<html>".into())]);
    let client = world.client(&[A]);
    let readiness = client.readiness().await.unwrap();
    assert_eq!((readiness.ready, readiness.cluster.as_deref()), (false, Some("00")));
    assert_eq!(readiness.checks[0].detail, "The node knows no leader.");
    let error = client.readiness().await.unwrap_err();
    assert!(matches!(error, ClientError::Malformed { status: 503, .. }), "{error}");
}

fn file_part(status: u16, body: &str) -> ScriptedResponse {
    ScriptedResponse::Answer { status, headers: Vec::new(), body: body.into() }
}

#[tokio::test(start_paused = true)]
async fn part_of_a_file_is_read_from_a_node_that_has_it() {
    let world = World::with(&["a", "b"]);
    world.script("a", [problem(404, "not_found", None)]);
    world.script("b", [file_part(206, "tent"), file_part(206, "s")]);
    let client = world.client(&[A, B]);
    assert_eq!(client.get_part("releases/3/files/x", 3, 4).await.unwrap(), "tent");
    assert_eq!(client.get_part("releases/3/files/x", 7, 4).await.unwrap(), "s", "the file may end within the part");
    let request = &world.requests("b")[0];
    assert_eq!((request.target.as_str(), request.header("range")), ("/api/v1/releases/3/files/x", "bytes=3-6"));
    assert_eq!(request.header("accept"), "application/octet-stream");
    assert_eq!(world.requests("a").len(), 1, "the node that has the file is asked first");

    world.script("a", [problem(416, "malformed_request", None)]);
    world.script("b", [problem(404, "not_found", None)]);
    let started = Instant::now();
    let error = client.get_part("releases/3/files/x", 3, 4).await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { .. }), "{error}");
    assert!(started.elapsed().is_zero(), "no node is asked twice");
}

#[tokio::test(start_paused = true)]
async fn part_is_sent_with_its_position_and_to_the_next_node() {
    let world = World::with(&["a", "b"]);
    world.script("a", [problem(503, "stopping", None)]);
    let stored = |stored_bytes: u64| ok(json!({ "name": "x", "bytes": 9, "stored_bytes": stored_bytes }));
    world.script("b", [stored(7), stored(3), problem(409, "conflict", None)]);
    let client = world.client(&[A, B]);
    let put = async || client.put_part("releases/3/files/x", b"tent".to_vec(), 3, 9).await;
    assert_eq!(put().await.unwrap().stored_bytes, 7);
    for node in ["a", "b"] {
        let request = &world.requests(node)[0];
        assert_eq!((request.method.clone(), &request.body[..]), (Method::PUT, &b"tent"[..]));
        assert_eq!(request.header("content-range"), "bytes 3-6/9");
        assert_eq!(request.header("content-type"), "application/octet-stream");
    }
    let error = put().await.unwrap_err();
    assert!(matches!(error, ClientError::Malformed { .. }), "the node claims less than it has received: {error}");
    let error = put().await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { problem, .. } if problem.status == 409), "{error}");
}

#[tokio::test(start_paused = true)]
async fn response_that_is_not_the_requested_part_is_malformed() {
    let world = World::with(&["a"]);
    world.script("a", [file_part(200, "tent"), file_part(206, "tents"), file_part(206, ""), file_part(200, "cont")]);
    let client = world.client(&[A]);
    for _ in 0..3 {
        let error = client.get_part("releases/3/files/x", 3, 4).await.unwrap_err();
        assert!(matches!(error, ClientError::Malformed { .. }), "{error}");
    }
    assert_eq!(client.get_part("releases/3/files/x", 0, 4).await.unwrap(), "cont", "the whole file is its first part");
}

#[tokio::test(start_paused = true)]
async fn closed_connection_is_reopened() {
    let world = World::with(&["a"]);
    let closing = ScriptedResponse::Answer { status: 200, headers: vec![("connection", "close".into())], body: "{}".into() };
    world.script("a", [closing, ok(json!({}))]);
    let client = world.client(&[A]);
    client.get("status", &()).await.unwrap();
    client.get("status", &()).await.unwrap();
    assert_eq!(world.connections("a"), 2);
}

#[tokio::test(start_paused = true)]
async fn events_continue_on_another_node_without_gap() {
    let world = World::with(&["a", "b"]);
    let cut = event(12)[..20].to_owned();
    world.script("a", [ScriptedResponse::Stream { chunks: vec![event(10) + &event(11) + &cut], then: Then::Break }]);
    world.script(
        "b",
        [ScriptedResponse::Stream { chunks: vec![bookmark(11), event(12), "\n".into(), bookmark(20)], then: Then::Wait }],
    );
    let query = EventsQuery { since: Some("1-9".into()), ..EventsQuery::default() };
    let mut events = world.client(&[A, B]).events(query);
    let mut newest_revision = Vec::new();
    for _ in 0..5 {
        let item = events.next().await.unwrap().unwrap();
        newest_revision.push(format!("{} {}", item.name(), item.cursor().unwrap()));
    }
    assert_eq!(newest_revision, ["event 1-10", "event 1-11", "bookmark 1-11", "event 1-12", "bookmark 1-20"]);
    assert_eq!(world.requests("a")[0].target, "/api/v1/events?since=1-9");
    assert_eq!(world.requests("a")[0].header("accept"), "application/x-ndjson");
    assert_eq!(world.requests("b")[0].target, "/api/v1/events?since=1-11");
}

#[tokio::test(start_paused = true)]
async fn interrupted_stream_from_the_head_resumes_there() {
    let world = World::with(&["a"]);
    world.script(
        "a",
        [
            ScriptedResponse::Stream { chunks: Vec::new(), then: Then::End },
            ScriptedResponse::Stream { chunks: vec![event(10)], then: Then::Wait },
        ],
    );
    let mut events = world.client(&[A]).events(EventsQuery::default());
    assert_eq!(events.next().await.unwrap().unwrap().cursor(), Some("1-10"));
    let targets: Vec<_> = world.requests("a").into_iter().map(|request| request.target).collect();
    assert_eq!(targets, ["/api/v1/events", "/api/v1/events?since=1-9"]);
}

#[tokio::test(start_paused = true)]
async fn stream_without_bookmarks_times_out_and_continues() {
    let world = World::with(&["a", "b"]);
    world.script("a", [ScriptedResponse::Stream { chunks: vec![event(10)], then: Then::Wait }]);
    world.script("b", [ScriptedResponse::Stream { chunks: vec![event(11)], then: Then::Wait }]);
    let mut events = world.client(&[A, B]).events(EventsQuery::default());
    assert_eq!(events.next().await.unwrap().unwrap().cursor(), Some("1-10"));
    let last_event_at = Instant::now();
    assert_eq!(events.next().await.unwrap().unwrap().cursor(), Some("1-11"));
    assert_eq!(last_event_at.elapsed().as_secs(), 15);
    assert_eq!(world.requests("b")[0].target, "/api/v1/events?since=1-10");
}

#[tokio::test(start_paused = true)]
async fn lost_stream_is_reported_before_it_is_reopened() {
    let world = World::with(&["a", "b"]);
    world.script("a", [ScriptedResponse::Stream { chunks: vec![event(10)], then: Then::Break }]);
    world.script("b", [ScriptedResponse::Stream { chunks: vec![event(11)], then: Then::Wait }]);
    let mut events = world.client(&[A, B]).events(EventsQuery::default());
    let mut lost = Vec::new();
    for revision in ["1-10", "1-11"] {
        let item = events.next_reporting(|node| lost.push(node.to_string())).await.unwrap().unwrap();
        assert_eq!(item.cursor(), Some(revision));
    }
    assert_eq!(lost, [A]);
}

#[tokio::test(start_paused = true)]
async fn first_connection_of_a_stream_can_fail_fast() {
    let started = Instant::now();
    let error = World::default().client(&[A, B]).events(EventsQuery::default()).failing_fast().next().await.unwrap_err();
    assert!(matches!(&error, ClientError::Unreachable { failures } if failures.len() == 2), "{error}");
    assert!(started.elapsed() < Duration::from_secs(2), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn stream_with_decreasing_cursors_is_malformed() {
    let world = World::with(&["a"]);
    world.script("a", [ScriptedResponse::Stream { chunks: vec![event(10), event(10)], then: Then::Wait }]);
    let mut events = world.client(&[A]).events(EventsQuery::default());
    events.next().await.unwrap();
    let error = events.next().await.unwrap_err();
    assert!(error.to_string().ends_with("the stream went back from cursor 1-10 to 1-10"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn stream_ends_after_gone_and_without_follow() {
    let world = World::with(&["a"]);
    let gone = json!({ "item": "gone", "floor": "1-100", "hint": "Read the objects." }).to_string() + "\n";
    world.script(
        "a",
        [
            ScriptedResponse::Stream { chunks: vec![gone], then: Then::End },
            ScriptedResponse::Stream { chunks: vec![event(10), bookmark(10)], then: Then::End },
        ],
    );
    let client = world.client(&[A]);
    let mut events = client.events(EventsQuery { since: Some("1-1".into()), ..EventsQuery::default() });
    assert!(matches!(events.next().await.unwrap(), Some(StreamItem::Gone(_))));
    assert_eq!(events.next().await.unwrap(), None);

    let query = EventsQuery { since: Some("1-9".into()), follow: Some(false), ..EventsQuery::default() };
    let mut events = client.events(query);
    assert_eq!(events.next().await.unwrap().unwrap().name(), "event");
    assert_eq!(events.next().await.unwrap().unwrap().name(), "bookmark");
    assert_eq!(events.next().await.unwrap(), None);
    assert_eq!(world.requests("a")[1].target, "/api/v1/events?follow=false&since=1-9");
}

#[tokio::test(start_paused = true)]
async fn repeatedly_closed_streams_end_with_an_error() {
    let world = World::with(&["a"]);
    world.script("a", (0..200).map(|_| ScriptedResponse::Stream { chunks: Vec::new(), then: Then::Break }));
    let error = world.client(&[A]).events(EventsQuery::default()).next().await.unwrap_err();
    assert!(matches!(&error, ClientError::Unreachable { failures } if failures.len() == 1), "{error}");
}

#[tokio::test(start_paused = true)]
async fn temporary_stream_error_fails_over_and_final_one_ends() {
    let world = World::with(&["a", "b"]);
    let problem_line = |status, code| {
        let mut problem = serde_json::to_value(Problem::new(status, code, "title", "The request failed.")).unwrap();
        problem["item"] = "problem".into();
        format!("{problem}\n")
    };
    world.script("a", [ScriptedResponse::Stream { chunks: vec![event(10), problem_line(503, "stopping")], then: Then::End }]);
    world.script(
        "b",
        [ScriptedResponse::Stream { chunks: vec![event(11), problem_line(401, "credential_revoked")], then: Then::End }],
    );
    let mut events = world.client(&[A, B]).events(EventsQuery::default());
    assert_eq!(events.next().await.unwrap().unwrap().cursor(), Some("1-10"));
    assert_eq!(events.next().await.unwrap().unwrap().cursor(), Some("1-11"));
    let error = events.next().await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { problem, .. } if problem.code == "credential_revoked"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn rejected_stream_returns_a_problem() {
    let world = World::with(&["a"]);
    world.script("a", [problem(409, "cursor_beyond_end", None)]);
    let error = world.client(&[A]).events(EventsQuery::default()).next().await.unwrap_err();
    assert!(matches!(&error, ClientError::Problem { problem, .. } if problem.code == "cursor_beyond_end"), "{error}");
}

/// A node with a certificate for host `a`, and the certificate authority.
fn secure_world() -> (World, String) {
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(vec!["a".to_owned()]).unwrap().self_signed(&key).unwrap();
    #[expect(deprecated, reason = "ring is the provider of the product")]
    let config = rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], rustls::pki_types::PrivateKeyDer::Pkcs8(key.serialize_der().into()))
        .unwrap();
    (World { tls: Some(Arc::new(config).into()), ..World::with(&["a"]) }, certificate.pem())
}

#[tokio::test]
async fn https_accepts_only_the_trusted_authority() {
    let (world, pem) = secure_world();
    world.script("a", [ok(json!({}))]);
    let trust = |pem: &str| Some(Trust::in_authorities(pem.as_bytes(), Arc::new(SystemClock)).unwrap());
    let client = world.client_trusting(&["https://a:1"], trust(&pem)).unwrap();
    client.get("status", &()).await.unwrap();

    let (_, foreign) = secure_world();
    let client = world.client_trusting(&["https://a:1"], trust(&foreign)).unwrap();
    let ClientError::Unreachable { failures } = client.get("status", &()).await.unwrap_err() else { panic!() };
    assert!(failures[0].failure.is_untrusted_certificate(), "{}", failures[0]);
    assert_eq!(world.requests("a").len(), 1, "no request may be sent to an untrusted node");
}

#[test]
fn https_without_trusted_authority_is_rejected() {
    let world = World::with(&["a"]);
    assert!(matches!(world.client_trusting(&["https://a:1"], None), Err(ClientError::NoTrust { .. })));
    assert!(matches!(world.client_trusting(&[], None), Err(ClientError::NoNodes)));
}
