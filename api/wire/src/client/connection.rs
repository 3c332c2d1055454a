//! Connection pool for one node.

use std::sync::Mutex;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{HeaderMap, Request, Response, StatusCode, body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;

use super::{ClientParts, Failure, NodeUrl};

pub(super) type Body = Full<Bytes>;

/// The maximum number of idle connections to one node.
const IDLE_MAX: usize = 64;
/// The maximum size of a response body, in bytes. Pages have at most 1,000 items of some kilobytes.
const ANSWER_BYTES_MAX: usize = 32 << 20;

pub(super) struct Connections {
    node: NodeUrl,
    parts: ClientParts,
    idle: Mutex<Vec<http1::SendRequest<Body>>>,
}

/// A complete response.
pub(super) struct Reply {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// Whether a request may use an idle connection. The node may have closed it, which is only noticed when it is used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reuse {
    /// If an idle connection breaks, the request is sent again, although the node may have received it.
    Idle,
    /// The request is sent at most once, on a new connection.
    Never,
}

impl Connections {
    pub fn new(node: NodeUrl, parts: ClientParts) -> Self {
        Self { node, parts, idle: Mutex::new(Vec::new()) }
    }

    /// Sends a request and reads the complete response.
    pub async fn exchange(&self, reuse: Reuse, request: impl Fn() -> Result<Request<Body>, Failure>) -> Result<Reply, Failure> {
        let (sender, response) = self.send(reuse, request).await?;
        let reply = read(response).await?;
        self.keep(sender);
        Ok(reply)
    }

    /// Sends a request and returns the response head with the body stream. The connection stays open until the sender is dropped.
    pub async fn send(
        &self,
        reuse: Reuse,
        request: impl Fn() -> Result<Request<Body>, Failure>,
    ) -> Result<(http1::SendRequest<Body>, Response<Incoming>), Failure> {
        while reuse == Reuse::Idle
            && let Some(mut sender) = self.take_idle()
        {
            if sender.ready().await.is_ok()
                && let Ok(response) = sender.send_request(request()?).await
            {
                return Ok((sender, response));
            }
        }
        let mut sender = self.connect().await?;
        let response = sender.send_request(request()?).await?;
        Ok((sender, response))
    }

    async fn connect(&self) -> Result<http1::SendRequest<Body>, Failure> {
        let address = self.node.address();
        let mut stream = self.parts.network.connect(address).await.map_err(Failure::Connect)?;
        if let Some(trust) = self.parts.trust.as_ref().filter(|_| self.node.is_secure()) {
            stream = trust.secure(address, stream).await.map_err(Failure::Secure)?;
        }
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // The task ends when the sender is dropped. The sender reports its errors.
        bursar_net::tasks::spawn(connection);
        Ok(sender)
    }

    fn take_idle(&self) -> Option<http1::SendRequest<Body>> {
        let mut idle = self.idle.lock().expect("the lock is not poisoned");
        while let Some(sender) = idle.pop() {
            if !sender.is_closed() {
                return Some(sender);
            }
        }
        None
    }

    fn keep(&self, sender: http1::SendRequest<Body>) {
        let mut idle = self.idle.lock().expect("the lock is not poisoned");
        if idle.len() < IDLE_MAX && !sender.is_closed() {
            idle.push(sender);
        }
    }
}

/// Reads the complete response, up to the maximum size.
pub(super) async fn read(response: Response<Incoming>) -> Result<Reply, Failure> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await.map_err(|error| match error.downcast::<hyper::Error>() {
        Ok(error) => Failure::Broken(*error),
        // The only other error is the size limit.
        Err(_) => Failure::TooLarge { bytes_max: ANSWER_BYTES_MAX },
    })?;
    Ok(Reply { status: head.status, headers: head.headers, body: body.to_bytes() })
}
