//! The HTTP listener: HTTP/1.1 and HTTP/2 on top of the accept loop shared by all listeners.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use async_trait::async_trait;
use axum::{
    Router,
    body::Body,
    extract::Request,
    http::{HeaderValue, header, request::Parts},
};
use bursar_macros::boxed;
use bursar_net::{Acceptor, BoxedStream, Connection, ConnectionHandler, ConnectionMeter, Listener, Shutdown, Work, tasks};
use bytes::Bytes;
use hyper::{
    body::{Frame, Incoming, SizeHint},
    service::service_fn,
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::conn::auto,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep, sleep_until},
};
use tower::ServiceExt;
use tracing::debug;

use crate::{config::ServeLimits, routes::health::RemoteAddress};

const ONLY_TLS_FOR_A_YEAR: HeaderValue = HeaderValue::from_static("max-age=31536000");

/// Serves `router` until shutdown is requested and the last request is complete. Uses plain text if there is no acceptor.
#[boxed]
pub async fn serve(
    listener: Box<dyn Listener>,
    acceptor: Option<Arc<dyn Acceptor>>,
    limits: ServeLimits,
    meter: Arc<ConnectionMeter>,
    router: Router,
    shutdown: Shutdown,
) {
    let handler =
        Arc::new(Http { router, server: server(&limits), write_timeout: limits.write_timeout, has_tls: acceptor.is_some() });
    bursar_net::serve(listener, acceptor, limits.connections, meter, handler, shutdown).await;
}

fn server(limits: &ServeLimits) -> auto::Builder<Tasks> {
    let mut server = auto::Builder::new(Tasks);
    server
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_timeout)
        .max_buf_size(limits.head_bytes_max)
        .half_close(false)
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limits.requests_per_connection)
        .max_header_list_size(u32::try_from(limits.head_bytes_max).unwrap_or(u32::MAX))
        .keep_alive_interval(limits.head_timeout)
        .keep_alive_timeout(limits.write_timeout);
    server
}

/// Runs the streams of an HTTP/2 connection as tasks of this node.
#[derive(Clone, Copy)]
struct Tasks;

impl<F> hyper::rt::Executor<F> for Tasks
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, stream: F) {
        tasks::spawn(stream);
    }
}

struct Http {
    router: Router,
    server: auto::Builder<Tasks>,
    write_timeout: Duration,
    has_tls: bool,
}

#[async_trait]
impl ConnectionHandler for Http {
    async fn serve(&self, connection: Connection) {
        let Connection { stream, remote, handshake_deadline, shutdown, activity, .. } = connection;
        let service = service_fn(|request: Request<Incoming>| {
            let (mut parts, body) = request.into_parts();
            parts.extensions.insert(RemoteAddress(remote));
            add_host(&mut parts);
            let (response, work) = (self.router.clone().oneshot(Request::from_parts(parts, Body::new(body))), activity.work());
            let has_tls = self.has_tls;
            async move {
                let Ok(mut response) = response.await;
                if has_tls {
                    response.headers_mut().insert(header::STRICT_TRANSPORT_SECURITY, ONLY_TLS_FOR_A_YEAR);
                }
                Ok::<_, !>(response.map(|body| TrackedBody { body, _work: work }))
            }
        });
        let stream = TokioIo::new(TimeoutStream::new(stream, handshake_deadline, self.write_timeout));
        let http = self.server.serve_connection(stream, service);
        tokio::pin!(http);
        let outcome = tokio::select! {
            outcome = http.as_mut() => outcome,
            () = shutdown.requested() => {
                http.as_mut().graceful_shutdown();
                http.await
            }
        };
        if let Err(error) = outcome {
            debug!(%remote, %error, "HTTP connection failed");
        }
    }
}

/// Sets the `Host` header of an HTTP/2 request, which names the host in `:authority` instead (RFC 9113, section 8.3.1).
fn add_host(parts: &mut Parts) {
    if parts.headers.contains_key(header::HOST) {
        return;
    }
    if let Some(host) = parts.uri.authority().and_then(|authority| HeaderValue::from_str(authority.as_str()).ok()) {
        parts.headers.insert(header::HOST, host);
    }
}

/// A response body that marks its connection as in use until it is sent completely.
struct TrackedBody {
    body: Body,
    _work: Work,
}

impl hyper::body::Body for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The connection preface of HTTP/2 clients (RFC 9113, section 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A stream with two timeouts that hyper lacks: for detecting the HTTP version, and for writes to a client that does not read.
struct TimeoutStream {
    stream: BoxedStream,
    /// Present until the HTTP version is known.
    detection: Option<VersionDetection>,
    write_timeout: Duration,
    /// Runs while a write is pending.
    write_timer: Option<Pin<Box<Sleep>>>,
}

struct VersionDetection {
    expiry: Pin<Box<Sleep>>,
    /// Matching bytes of the HTTP/2 preface so far. Anything else is HTTP/1, which has its own timeout for the request head.
    matched: usize,
}

impl TimeoutStream {
    fn new(stream: BoxedStream, detection_deadline: Instant, write_timeout: Duration) -> Self {
        let detection = VersionDetection { expiry: Box::pin(sleep_until(detection_deadline)), matched: 0 };
        Self { stream, detection: Some(detection), write_timeout, write_timer: None }
    }

    /// Returns the outcome of a write, or a timeout if it has been pending for too long.
    fn with_write_timeout<T>(&mut self, context: &mut Context<'_>, outcome: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            self.write_timer = None;
            return outcome;
        }
        let write_timeout = self.write_timeout;
        let expiry = self.write_timer.get_or_insert_with(|| Box::pin(sleep(write_timeout)));
        ready!(expiry.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "write timeout: the client does not read")))
    }
}

impl VersionDetection {
    /// Whether the HTTP version is known, or the client has closed its side.
    fn is_complete(&mut self, read: &[u8]) -> bool {
        let matching = PREFACE[self.matched..].iter().zip(read).take_while(|(expected, byte)| expected == byte).count();
        self.matched += matching;
        matching < read.len() || self.matched == PREFACE.len() || read.is_empty()
    }
}

impl AsyncRead for TimeoutStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let outcome = Pin::new(&mut self.stream).poll_read(context, buffer);
        let Some(detection) = &mut self.detection else { return outcome };
        if outcome.is_pending() {
            ready!(detection.expiry.as_mut().poll(context));
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "timeout while waiting for a request")));
        }
        if detection.is_complete(&buffer.filled()[before..]) {
            self.detection = None;
        }
        outcome
    }
}

impl AsyncWrite for TimeoutStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.with_write_timeout(context, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.with_write_timeout(context, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_flush(context);
        self.with_write_timeout(context, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_shutdown(context);
        self.with_write_timeout(context, outcome)
    }
}
