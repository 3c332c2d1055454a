//! An in-memory cluster with a single node, and requests to its router.

pub mod archives;
pub mod authority;
pub mod devices;
mod diagnostics;
pub mod fleet;
pub mod mirrors;
pub mod releases;
mod sender;
pub mod stream;
pub mod upgrades;

use std::sync::Arc;

use axum::{
    Router,
    body::{Body, Bytes},
    http::{HeaderMap, Method, Request, StatusCode, header},
};
use bursar_api::{Api, Config, RemoteAddress, router};
use bursar_domain::{Level, server::ProgramFacts};
use bursar_net::{ClusterKey, HashCost, PasswordHasher, ShutdownTrigger, SystemEntropy, shutdown_channel};
use bursar_testing::{TaskBlocking, TestClock, server_program};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use authority::MemoryAuthority;
use fleet::{LICENSE, MemoryFleet};
use releases::MemoryReleaseFiles;

/// 2026-01-01T00:00:00Z, in milliseconds since 1970.
pub const START_MS: u64 = 1_767_225_600_000;

/// The program of the node. It differs from what the node has announced, and from the one that was compiled.
pub fn program() -> ProgramFacts {
    ProgramFacts { version: "0.1.1".into(), supported: Level::SUPPORTED.next(), ..server_program() }
}

/// A cluster with one administrator.
pub struct World {
    pub authority: Arc<MemoryAuthority>,
    pub fleet: Arc<MemoryFleet>,
    pub release_files: Arc<MemoryReleaseFiles>,
    pub clock: Arc<TestClock>,
    pub router: Router,
    pub shutdown: ShutdownTrigger,
    /// The administrator's token.
    pub token: String,
}

impl World {
    pub async fn new() -> Self {
        Self::with(Config::default()).await
    }

    pub async fn with(config: Config) -> Self {
        Self::unclaimed(config).claimed().await
    }

    /// A cluster that accepts machines with the license key of the tests.
    pub async fn licensed() -> Self {
        Self::founded(Config::default(), LICENSE.public_key()).claimed().await
    }

    async fn claimed(self) -> Self {
        let mut world = self;
        let claim = json!({ "name": "admin", "setup_secret": authority::SETUP_SECRET });
        let issued = world.request(Method::POST, "/api/v1/tokens").body(&claim).send().await;
        assert_eq!(issued.status, StatusCode::CREATED, "{issued:?}");
        world.token = issued.json()["secret"].as_str().unwrap().to_owned();
        world
    }

    /// A cluster whose setup secret has not been used, so that it has no administrator.
    pub fn unclaimed(config: Config) -> Self {
        Self::founded(config, vec![2; 32])
    }

    /// A cluster at the first feature level.
    pub async fn at_first_level() -> Self {
        Self::founded_at(Level::FIRST, Config::default(), vec![2; 32]).claimed().await
    }

    fn founded(config: Config, license_key: Vec<u8>) -> Self {
        Self::founded_at(Level::SUPPORTED, config, license_key)
    }

    fn founded_at(level: Level, config: Config, license_key: Vec<u8>) -> Self {
        let clock = Arc::new(TestClock::stopped_at(START_MS));
        let authority = MemoryAuthority::founded(clock.clone(), license_key, level);
        let fleet = MemoryFleet::new();
        let release_files = Arc::new(MemoryReleaseFiles::default());
        let (trigger, shutdown) = shutdown_channel();
        let entropy = Arc::new(SystemEntropy::new());
        let cluster_key = ClusterKey::generate(&*entropy);
        let router = router(Api {
            authority: authority.clone(),
            fleet: fleet.clone(),
            release_files: release_files.clone(),
            diagnostics: Arc::new(diagnostics::FixedDiagnostics),
            sender: Arc::new(sender::FixedSender),
            program: program(),
            clock: clock.clone(),
            entropy: entropy.clone(),
            blocking: Arc::new(TaskBlocking),
            password_hasher: Arc::new(PasswordHasher::new(&cluster_key, entropy, HashCost::LOWEST)),
            cluster_key,
            shutdown,
            config,
        });
        Self { authority, fleet, release_files, clock, router, shutdown: trigger, token: String::new() }
    }

    /// A request without a token.
    pub fn request(&self, method: Method, path: &str) -> TestRequest {
        let builder = Request::builder().method(method).uri(path);
        TestRequest { router: self.router.clone(), builder, body: Body::empty() }
    }

    pub fn get(&self, path: &str) -> TestRequest {
        self.request(Method::GET, path).bearer(&self.token)
    }

    pub fn post(&self, path: &str, body: &Value) -> TestRequest {
        self.request(Method::POST, path).bearer(&self.token).body(body)
    }

    /// A POST request without a body.
    pub fn post_without_body(&self, path: &str) -> TestRequest {
        self.request(Method::POST, path).bearer(&self.token)
    }

    pub fn patch(&self, path: &str, body: &Value) -> TestRequest {
        self.request(Method::PATCH, path).bearer(&self.token).body(body)
    }

    pub fn delete(&self, path: &str) -> TestRequest {
        self.request(Method::DELETE, path).bearer(&self.token)
    }

    /// Creates a site and returns its id.
    pub async fn site(&self, name: &str) -> u64 {
        let body = json!({ "name": name, "expected_latency_ms": 5 });
        let made = self.post("/api/v1/sites", &body).send().await;
        assert_eq!(made.status, StatusCode::CREATED, "{made:?}");
        made.json()["id"].as_u64().unwrap()
    }

    /// Creates a destination and returns its id.
    pub async fn destination(&self, name: &str, site: u64) -> u64 {
        let made = self.post("/api/v1/destinations", &json!({ "name": name, "site": site })).send().await;
        assert_eq!(made.status, StatusCode::CREATED, "{made:?}");
        made.json()["id"].as_u64().unwrap()
    }

    /// Issues another token and returns its number and secret.
    pub async fn issue_token(&self, extra: Value) -> (u64, String) {
        let mut body = json!({ "name": "another" });
        body.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        let issued = self.post("/api/v1/tokens", &body).send().await;
        assert_eq!(issued.status, StatusCode::CREATED, "{issued:?}");
        (issued.json()["id"].as_u64().unwrap(), issued.json()["secret"].as_str().unwrap().to_owned())
    }

    /// The digest of the state. It must not change if a request fails.
    pub fn digest(&self) -> String {
        format!("{:?}", self.authority.state())
    }
}

/// A request that has not been sent yet.
pub struct TestRequest {
    router: Router,
    builder: axum::http::request::Builder,
    body: Body,
}

impl TestRequest {
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.builder = self.builder.header(name, value);
        self
    }

    pub fn bearer(self, token: &str) -> Self {
        self.header("authorization", &format!("Bearer {token}"))
    }

    /// Sets the client's address.
    pub fn sent_from(mut self, address: [u8; 4]) -> Self {
        self.builder = self.builder.extension(RemoteAddress((address, 4_000).into()));
        self
    }

    pub fn body(self, body: &Value) -> Self {
        self.raw("application/json", body.to_string())
    }

    pub fn raw(self, content_type: &str, body: impl Into<Body>) -> Self {
        Self { body: body.into(), ..self.header("content-type", content_type) }
    }

    pub async fn send(self) -> TestResponse {
        let response = self.open().await;
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        TestResponse { status: parts.status, headers: parts.headers, body }
    }

    /// Sends the request and returns the response without reading its body.
    pub async fn open(self) -> axum::response::Response {
        let request = self.builder.body(self.body).unwrap();
        self.router.oneshot(request).await.unwrap()
    }
}

/// A complete response.
pub struct TestResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl TestResponse {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).unwrap_or_else(|| panic!("no {name}: {self:?}")).to_str().unwrap()
    }

    /// Asserts that the response is a problem document with this status and code.
    #[track_caller]
    pub fn refuses(&self, status: u16, code: &str) -> &Self {
        assert_eq!((self.status.as_u16(), self.json()["code"].as_str().unwrap_or_default()), (status, code), "{self:?}");
        assert_eq!(self.header("content-type"), "application/problem+json");
        let problem = self.json();
        assert_eq!(problem["status"], status);
        assert_eq!(problem["type"], format!("urn:bursar:problem:{code}"));
        assert!(!problem["detail"].as_str().unwrap().is_empty() && problem["hint"].is_string(), "{self:?}");
        if matches!(status, 429 | 503 | 504) {
            assert!(self.headers.contains_key(header::RETRY_AFTER), "{self:?}");
            assert!(problem["fate"].is_string(), "a temporary error must contain the outcome: {self:?}");
        }
        self
    }

    /// Asserts that the first error refers to this part of the request.
    #[track_caller]
    pub fn pointing_at(&self, pointer: &str) -> &Self {
        assert_eq!(self.json()["errors"][0]["pointer"], pointer, "{self:?}");
        self
    }
}

impl std::fmt::Debug for TestResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.status, String::from_utf8_lossy(&self.body))
    }
}
