//! A scripted API server and a runner for commands.

use std::{
    collections::VecDeque,
    fs,
    io::{self, Cursor, Write},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use bursar_cli::{Command, CommandEnvironment, Console, LeadingOptions, OutputTarget, run_in};
use bursar_wire::Problem;
use bytes::Bytes;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser};
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;

#[derive(Parser, Debug)]
#[command(name = "bursar")]
pub struct Program {
    #[command(flatten)]
    pub options: LeadingOptions,
    #[command(subcommand)]
    pub command: Command,
}

pub fn parse(words: &[&str]) -> (Program, ArgMatches) {
    let matches = Program::command().try_get_matches_from([&["bursar"], words].concat()).unwrap();
    (Program::from_arg_matches(&matches).unwrap(), matches)
}

/// The first request of a command that needs a quorum.
pub const QUORUM_PROBE: &str = "GET /api/v1/cluster/level";

/// A response to a single expected request.
#[derive(Clone)]
struct Expected {
    request: String,
    status: u16,
    body: String,
    when: When,
}

/// When the response is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum When {
    AtOnce,
    /// At once, to any number of requests.
    Repeatedly,
    /// After the next expected request has arrived.
    AfterNext,
    Never,
}

/// An API server that expects requests in order, and the environment of the commands that are run against it.
pub struct Harness {
    folder: tempfile::TempDir,
    expected: Arc<Mutex<VecDeque<Expected>>>,
    requests: Arc<Mutex<Vec<Value>>>,
    probes: Arc<AtomicUsize>,
    pub url: String,
    variables: Vec<(String, String)>,
    input: Option<&'static str>,
}

/// The exit code and output of a command.
#[derive(Debug)]
pub struct CommandResult {
    pub code: u8,
    pub out: String,
    pub err: String,
}

impl Harness {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let harness = Self {
            folder: tempfile::tempdir().unwrap(),
            expected: Arc::default(),
            requests: Arc::default(),
            probes: Arc::default(),
            url,
            variables: Vec::new(),
            input: None,
        };
        let (expected, requests) = (Arc::clone(&harness.expected), Arc::clone(&harness.requests));
        let probes = Arc::clone(&harness.probes);
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (expected, requests, probes) = (Arc::clone(&expected), Arc::clone(&requests), Arc::clone(&probes));
                let service = service_fn(move |request| {
                    respond(Arc::clone(&expected), Arc::clone(&requests), Arc::clone(&probes), request)
                });
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        harness
    }

    /// Expects `request` and responds at once.
    pub fn expect(self, request: &str, status: u16, body: Value) -> Self {
        self.expect_text(request, status, body.to_string())
    }

    pub fn expect_text(self, request: &str, status: u16, body: String) -> Self {
        self.expect_when(When::AtOnce, request, status, body)
    }

    /// Responds to all further requests, which must be `request`.
    pub fn expect_repeated(self, request: &str, status: u16, body: Value) -> Self {
        self.expect_when(When::Repeatedly, request, status, body.to_string())
    }

    /// Expects `request` and never responds.
    pub fn expect_no_response(self, request: &str) -> Self {
        self.expect_when(When::Never, request, 200, String::new())
    }

    /// Expects `request` and responds after the next expected request has arrived.
    pub fn expect_delayed(self, request: &str) -> Self {
        self.expect_when(When::AfterNext, request, 200, "{}".to_owned())
    }

    fn expect_when(self, when: When, request: &str, status: u16, body: String) -> Self {
        self.expected.lock().unwrap().push_back(Expected { request: request.into(), status, body, when });
        self
    }

    /// The number of quorum checks received.
    pub fn probes(&self) -> usize {
        self.probes.load(Ordering::SeqCst)
    }

    pub fn expect_problem(self, request: &str, problem: Problem) -> Self {
        let status = problem.status;
        self.expect(request, status, serde_json::to_value(problem).unwrap())
    }

    pub fn with_input(self, input: &'static str) -> Self {
        Self { input: Some(input), ..self }
    }

    pub fn with_variable(mut self, variable: &str, value: impl Into<String>) -> Self {
        self.variables.push((variable.into(), value.into()));
        self
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn secret_file(&self, name: &str, secret: &str) -> String {
        let path = self.path(name);
        fs::write(&path, secret).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path.display().to_string()
    }

    /// Runs `bursar` with arguments separated by blanks.
    pub async fn run(&self, words: &str) -> CommandResult {
        self.run_words(&words.split_whitespace().collect::<Vec<_>>()).await
    }

    pub async fn run_words(&self, words: &[&str]) -> CommandResult {
        let (program, matches) = parse(words);
        let (out, err) = (SharedBuffer::default(), SharedBuffer::default());
        // Wide enough for all columns. Tests of narrow tables set another width.
        let config = self.path("config.toml").display().to_string();
        let size = [("COLUMNS", "200".to_owned()), ("LINES", "100".to_owned())];
        let defaults = [("BURSAR_URL", self.url.clone()), ("BURSAR_CONFIG", config)].into_iter().chain(size);
        let defaults = defaults.map(|(name, value)| (name.to_owned(), value));
        let mut environment = CommandEnvironment {
            variables: defaults.into_iter().chain(self.variables.clone()).collect(),
            console: Console {
                out: Box::new(out.clone()),
                output_target: if self.input.is_some() { OutputTarget::Terminal } else { OutputTarget::Program },
                err: Box::new(err.clone()),
                input: Box::new(Cursor::new(self.input.unwrap_or_default())),
                interactive: self.input.is_some(),
                hides_passwords: false,
                colored: false,
            },
        };
        let code = run_in(program.command, Program::command(), &matches, &mut environment).await;
        let is_done = self.expected.lock().unwrap().iter().all(|next| next.when == When::Repeatedly);
        assert!(is_done, "not all expected requests were sent: {}", err.text());
        CommandResult { code, out: out.text(), err: err.text() }
    }

    pub fn requests(&self) -> Vec<Value> {
        self.requests.lock().unwrap().clone()
    }
}

async fn respond(
    expected: Arc<Mutex<VecDeque<Expected>>>,
    requests: Arc<Mutex<Vec<Value>>>,
    probes: Arc<AtomicUsize>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, !> {
    let line = format!("{} {}", request.method(), request.uri());
    let is_expected = expected.lock().unwrap().front().is_some_and(|next| next.request == line);
    // Most commands check for a quorum first. Only the tests of that check expect the request explicitly.
    if line == QUORUM_PROBE && !is_expected {
        probes.fetch_add(1, Ordering::SeqCst);
        return Ok(Response::new(Full::from("{}")));
    }
    let header = |name: &str| request.headers().get(name).map(|value| value.to_str().unwrap().to_owned());
    let mut received = json!({ "authorization": header("authorization"), "if-match": header("if-match") });
    // The position of a part of a file.
    received["range"] = header("range").or_else(|| header("content-range")).into();
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let text = || (!body.is_empty()).then(|| String::from_utf8_lossy(&body).into_owned());
    received["body"] = serde_json::from_slice(&body).unwrap_or_else(|_| text().into());
    requests.lock().unwrap().push(received);
    let next = expected.lock().unwrap().pop_front();
    let next = next.filter(|next| next.request == line);
    let remaining = expected.lock().unwrap().len();
    match next.as_ref().map(|next| next.when) {
        Some(When::Never) => std::future::pending().await,
        Some(When::AfterNext) => {
            while expected.lock().unwrap().len() == remaining {
                tokio::task::yield_now().await;
            }
        }
        Some(When::Repeatedly) => expected.lock().unwrap().extend(next.clone()),
        _ => {}
    }
    let (status, body) = next.map_or((500, format!("“{line}” was not expected")), |next| (next.status, next.body));
    let sent: Value = serde_json::from_str(&body).unwrap_or_default();
    let etag = sent["etag"].as_str().map(|etag| ("etag", format!("\"{etag}\"")));
    let leader = sent["leader"].as_u64().map(|leader| ("x-bursar-leader", leader.to_string()));
    let response = Response::builder().status(status).header("x-bursar-revision", "1-9");
    let response = etag.into_iter().chain(leader).fold(response, |response, (name, value)| response.header(name, value));
    Ok(response.body(Full::from(body)).unwrap())
}

/// A buffer that can be read while it is being written.
#[derive(Clone, Default)]
struct SharedBuffer(Arc<Mutex<Vec<u8>>>);

impl SharedBuffer {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl Write for SharedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub fn stamp(revision: u64) -> Value {
    json!({ "at": "2031-05-17T08:30:00.000Z", "by": { "kind": "token", "id": 1 }, "revision": format!("1-{revision}") })
}

pub fn site(id: u64, name: &str) -> Value {
    json!({ "id": id, "name": name, "expected_latency_ms": 4, "created": stamp(5), "changed": stamp(7), "etag": "1-7" })
}

pub fn server(condition: &str) -> Value {
    json!({
        "id": 1, "name": "ark", "destination": 3, "destination_name": "vault", "intent": { "state": "active" },
        "condition": { "state": condition }, "projection": "matching", "store_points": 2, "primary_address": "ark.example:4288",
        "secondary_address": null, "version": "0.1.0", "platform": "x86_64-linux", "supported_level": 1, "guid": "07",
        "former_guids": [], "public_key_hash": "0b", "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

pub fn store_point(condition: Value) -> Value {
    json!({
        "id": 2, "name": "shelf", "server": 1, "server_name": "ark", "server_online": true, "path": "/srv/a",
        "directory": "CrashPlanArchive_m1x2", "notes": "call 555-0100", "accepting_data": true, "accepting_new_archives": false,
        "balancing": true, "quota_bytes": null, "intent": "active", "condition": condition, "created": stamp(5),
        "changed": stamp(7), "etag": "1-7",
    })
}

pub fn destination() -> Value {
    json!({
        "id": 3, "name": "vault", "description": "", "site": 1, "offered": true,
        "balancing": {
            "enabled": true, "allowed_variance_percent": 20, "window": null, "rate_bytes_per_second": null, "concurrency": 2,
        },
        "free_space": { "warning_percent": 10, "critical_percent": 5 },
        "roll_up": { "servers": 2, "offline_servers": 1, "store_points": 3, "accepting": "SOME" },
        "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

pub const GUID: &str = "07070707070707070707070707070707";

/// A copy of archive 7 on store point `store_point` of server 1.
pub fn location(store_point: u64, name: &str) -> Value {
    json!({ "server": 1, "server_name": "ark", "store_point": store_point, "store_point_name": name, "directory": "copy" })
}

pub fn archive() -> Value {
    json!({
        "id": 7, "guid": GUID, "device": 5, "device_name": "laptop", "destination": 3, "destination_name": "vault",
        "home": location(2, "shelf"), "state": "active", "bytes": 4_000, "objects": 2, "placement": [], "created": stamp(5),
        "changed": stamp(7), "etag": "1-7",
    })
}

/// Adds or replaces fields of an object.
pub fn with(mut object: Value, more: Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

pub fn page(items: Vec<Value>) -> Value {
    json!({ "items": items, "next_page_token": null, "revision": "1-9" })
}

pub fn operation(status: &str, revision: u64) -> Value {
    json!({
        "id": 4,
        "task": { "kind": "remove_authority_node", "object": { "kind": "authority_node", "id": 3 } },
        "status": status, "failure": null, "steps": [], "waiting_on": [], "created": stamp(20), "changed": stamp(revision),
    })
}

/// The response to a dry run.
pub fn dry_run_response(effect: &str, kind: &str, id: u64) -> Value {
    json!({ "events": [], "outcome": { "effect": effect, "object": { "kind": kind, "id": id } } })
}

pub fn problem(status: u16, code: &str) -> Problem {
    Problem::new(status, code, "title", "The request failed.")
}

pub fn status(health: &str, checks: Value) -> Value {
    json!({
        "cluster": "00", "epoch": 1, "level": 1, "revision": "1-9", "stale": null,
        "time": "2031-05-17T08:30:00.000Z", "leader": 1,
        "health": health, "checks": checks,
        "fault_tolerance": { "voters": 1, "quorum": 1, "failures_tolerated": 0, "voters_reachable": 1 },
        "members": [], "unobserved_reason": null,
        "counts": {
            "authority_nodes": 1, "sites": 0, "destinations": 0, "servers": 0, "servers_offline": 0,
            "servers_in_maintenance": 0, "store_points": 0,
            "store_points_offline": 0, "alerts_open": 0, "alerts_critical": 0, "alerts_warning": 0,
            "alerts_acknowledged": 0, "alerts_covered": 0, "alerts_expected": 0, "alerts_over": 0, "operations_running": 0,
            "operations_ended": 0, "tokens": 1, "invitations": 0,
        },
        "node": {
            "id": 1, "role": "leader", "term": 1, "last_log_index": 1, "committed_index": 1, "applied_index": 1,
            "purged_index": null, "checkpoint_index": null, "voters": [1], "learners": [], "quorum_last_answer_ms": 0,
            "recovered": true,
        },
    })
}

pub fn status_with_members(addresses: &[&str]) -> Value {
    let member = |(number, address): (u64, &&str)| {
        json!({
            "id": number, "site": null, "api_address": address, "peer_address": address, "version": "0.1.0", "intent": "voting",
            "role": "voter", "observed": null,
        })
    };
    let mut status = status("OK", json!([]));
    status["members"] = (1..).zip(addresses).map(member).collect();
    status
}

pub fn event(revision: u64) -> Value {
    json!({
        "item": "event", "cursor": format!("1-{revision}"), "revision": revision, "time": "2031-05-17T08:30:00.000Z",
        "actor": { "kind": "duty", "name": "membership" }, "request": "r", "kind": "site.created",
        "subject": { "kind": "site", "id": 1 }, "decision": { "first_revision": revision, "count": 1 },
        "summary": "site “West” created", "data": {},
    })
}
