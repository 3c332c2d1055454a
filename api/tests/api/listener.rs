//! The HTTP listener, over real sockets.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bursar_api::{Config, ServeLimits, serve};
use bursar_net::{ConnectionMeter, Shutdown, ShutdownTrigger, shutdown_channel};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

use crate::support::{World, program};

struct TestListener {
    address: SocketAddr,
    server: JoinHandle<()>,
    shutdown: ShutdownTrigger,
}

impl TestListener {
    async fn open(world: &World, limits: ServeLimits) -> Self {
        let (shutdown, requested): (ShutdownTrigger, Shutdown) = shutdown_channel();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let meter: Arc<ConnectionMeter> = ConnectionMeter::new();
        let server = tokio::spawn(serve(Box::new(listener), None, limits, meter, world.router.clone(), requested));
        Self { address, server, shutdown }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// The response status of a request on a new connection. `headers` must end with a line break, unless empty.
    async fn get(&self, path: &str, headers: &str) -> u16 {
        let mut stream = self.connect().await;
        let head = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let answer = until_end(&mut stream).await;
        answer.split_whitespace().nth(1).and_then(|status| status.parse().ok()).unwrap_or_else(|| panic!("{answer}"))
    }

    /// Repeats the request until the response has this status.
    async fn get_until(&self, path: &str, headers: &str, status: u16) {
        let request = async { while self.get(path, headers).await != status {} };
        tokio::time::timeout(Duration::from_secs(20), request).await.unwrap_or_else(|_| panic!("{path} never answers {status}"));
    }

    /// Requests whose bodies never arrive. Each one keeps its permit until it is dropped.
    async fn unfinished(&self, path: &str, headers: &str, count: usize) -> Vec<TcpStream> {
        let mut held = Vec::new();
        for _ in 0..count {
            let mut stream = self.connect().await;
            let head = format!("POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: 10\r\n{headers}\r\n");
            stream.write_all(head.as_bytes()).await.unwrap();
            held.push(stream);
        }
        held
    }
}

async fn until_end(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    // A reset counts as an end as well.
    let _ = stream.read_to_end(&mut bytes).await;
    String::from_utf8_lossy(&bytes).into_owned()
}

async fn until(stream: &mut TcpStream, needle: &str) -> String {
    let mut text = String::new();
    let mut buffer = [0; 4_096];
    while !text.contains(needle) {
        let count = stream.read(&mut buffer).await.unwrap();
        assert_ne!(count, 0, "the connection ended before {needle}: {text}");
        text.push_str(&String::from_utf8_lossy(&buffer[..count]));
    }
    text
}

#[tokio::test]
async fn kept_connection_answers_several_requests() {
    let world = World::new().await;
    let listener = TestListener::open(&world, ServeLimits::default()).await;
    let mut stream = listener.connect().await;
    for _ in 0..3 {
        stream.write_all(b"GET /api/v1/version HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        let answer = until(&mut stream, &format!("\"supported_level\":{}}}", program().supported.0)).await;
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        assert!(answer.contains("x-bursar-revision: 1-5\r\n"), "{answer}");
    }
    // The listener provides the client's address: the same machine can read the metrics without a token.
    stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await.unwrap();
    let metrics = until_end(&mut stream).await;
    assert!(metrics.contains("bursar_http_requests_total{method=\"GET\",status=\"2xx\"} 3"), "{metrics}");
}

#[tokio::test]
async fn stream_follows_events_until_shutdown() {
    let world = World::new().await;
    let listener = TestListener::open(&world, ServeLimits::default()).await;
    let mut stream = listener.connect().await;
    let request = format!("GET /api/v1/events HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {}\r\n\r\n", world.token);
    stream.write_all(request.as_bytes()).await.unwrap();
    until(&mut stream, "event: bookmark").await;
    world.site("Lyon").await;
    until(&mut stream, "site.created").await;
    world.shutdown.request();
    listener.shutdown.request();
    until_end(&mut stream).await;
    listener.server.await.unwrap();
}

#[tokio::test]
async fn connection_without_a_request_is_closed() {
    let world = World::new().await;
    let mut limits = ServeLimits { head_timeout: Duration::from_millis(200), ..ServeLimits::default() };
    limits.connections.handshake_timeout = Duration::from_millis(200);
    let listener = TestListener::open(&world, limits).await;
    for beginning in ["", "P", "PRI * HTTP/2.0\r\n", "GET /livez HTTP/1.1\r\nhost: a\r\nx-slow:"] {
        let mut stream = listener.connect().await;
        stream.write_all(beginning.as_bytes()).await.unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(5), until_end(&mut stream)).await;
        let answer = ended.unwrap_or_else(|_| panic!("still open after {beginning:?}"));
        assert!(!answer.contains("200 OK"), "{answer}");
    }
}

#[tokio::test]
async fn oversized_head_is_rejected() {
    let world = World::new().await;
    let limits = ServeLimits { head_bytes_max: 16 << 10, ..ServeLimits::default() };
    let listener = TestListener::open(&world, limits).await;
    let mut stream = listener.connect().await;
    let head = format!("GET /livez HTTP/1.1\r\nhost: a\r\nx-large: {}\r\n\r\n", "x".repeat(64 << 10));
    // The request may be rejected before it is sent completely.
    let _ = stream.write_all(head.as_bytes()).await;
    let answer = until_end(&mut stream).await;
    assert!(!answer.contains("200 OK"), "{answer}");
}

#[tokio::test]
async fn client_that_does_not_read_is_disconnected() {
    let config = Config { stream_write_timeout: Duration::from_millis(300), ..Config::default() };
    let world = World::with(config).await;
    world.authority.append_sites((0..30_000).map(|number| format!("site {number}")));
    let limits = ServeLimits { write_timeout: Duration::from_millis(300), ..ServeLimits::default() };
    let listener = TestListener::open(&world, limits).await;
    let mut stream = listener.connect().await;
    let request = format!("GET /api/v1/events?since=1-0 HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {}\r\n\r\n", world.token);
    stream.write_all(request.as_bytes()).await.unwrap();
    // The client reads nothing, so the socket buffers fill up, and the node closes the connection.
    let mut streams_open = String::new();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
    while !streams_open.contains("bursar_streams_open 0\n") {
        assert!(tokio::time::Instant::now() < deadline, "the stream is still open");
        tokio::task::yield_now().await;
        streams_open = String::from_utf8(world.get("/metrics").send().await.body.to_vec()).unwrap();
    }
    let text = until_end(&mut stream).await;
    assert!(!text.contains("site 29999"), "the stream must end early");
}

#[tokio::test]
async fn health_and_known_clients_are_served_despite_overload() {
    let world = World::with(Config { unauthenticated_requests_max: 2, requests_max: 2, ..Config::default() }).await;
    let listener = TestListener::open(&world, ServeLimits::default()).await;
    let known = format!("authorization: Bearer {}\r\n", world.token);
    let health = async || {
        for path in ["/livez", "/readyz", "/metrics"] {
            assert_eq!(listener.get(path, "").await, 200, "{path}");
        }
    };
    let unauthenticated = listener.unfinished("/api/v1/tokens", "", 2).await;
    listener.get_until("/api/v1/version", "", 503).await;
    health().await;
    // Authenticated clients are not affected, not even on open routes.
    for path in ["/api/v1/sites", "/api/v1/version"] {
        assert_eq!(listener.get(path, &known).await, 200, "{path}");
    }
    // A request with an unknown token counts as unauthenticated.
    assert_eq!(listener.get("/api/v1/sites", "authorization: Bearer unknown\r\n").await, 503);

    let authenticated = listener.unfinished("/api/v1/sites", &known, 2).await;
    listener.get_until("/api/v1/sites", &known, 503).await;
    health().await;
    drop(unauthenticated);
    listener.get_until("/api/v1/version", "", 200).await;
    assert_eq!(listener.get("/api/v1/sites", &known).await, 503);
    drop(authenticated);
    listener.get_until("/api/v1/sites", &known, 200).await;
}

#[tokio::test]
async fn http_2_is_supported() {
    use http_body_util::{BodyExt, Empty};
    let world = World::new().await;
    let listener = TestListener::open(&world, ServeLimits::default()).await;
    let io = hyper_util::rt::TokioIo::new(listener.connect().await);
    let (mut sender, connection) = hyper::client::conn::http2::handshake(hyper_util::rt::TokioExecutor::new(), io).await.unwrap();
    tokio::spawn(connection);
    let request = hyper::Request::get(format!("http://{}/livez", listener.address)).body(Empty::<bytes::Bytes>::new()).unwrap();
    let answer = sender.send_request(request).await.unwrap();
    assert_eq!(answer.status(), 200);
    assert_eq!(answer.into_body().collect().await.unwrap().to_bytes(), "ok\n");
}

#[tokio::test]
async fn large_files_are_uploaded_and_downloaded() {
    let world = World::new().await;
    let contents = vec![b'x'; 3 << 20];
    let path = world.release(&contents).await;
    let listener = TestListener::open(&world, ServeLimits::default()).await;
    let mut stream = listener.connect().await;
    let head = |method: &str, headers: &str| {
        format!("{method} {path} HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {}\r\n{headers}\r\n\r\n", world.token)
    };
    stream.write_all(head("PUT", "content-length: 3145728").as_bytes()).await.unwrap();
    stream.write_all(&contents).await.unwrap();
    until(&mut stream, "\"stored_bytes\":3145728}").await;
    stream.write_all(head("GET", "connection: close").as_bytes()).await.unwrap();
    let answer = until_end(&mut stream).await;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.1 200 OK\r\n") && head.contains("content-length: 3145728\r\n"), "{head}");
    assert_eq!(body.len(), contents.len());
}
