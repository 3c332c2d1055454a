//! Downloads a response that a node generates while it sends it.

use std::time::Duration;

use bursar_macros::boxed;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::{body::Incoming, client::conn::http1};
use serde::Serialize;
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    Call, Client, ClientError, Failure, NodeFailure, NodeUrl,
    connection::{self, Reuse},
    failover::{Attempt, Failures},
    millis,
    parts::BYTES,
    target,
};
use crate::header;

/// A response whose body is still arriving. It cannot be continued at another node.
pub struct Download {
    /// The cursor of the state that the body shows.
    pub revision: Option<String>,
    node: NodeUrl,
    silence_max: Duration,
    body: Incoming,
    /// Keeps the connection open.
    _sender: http1::SendRequest<connection::Body>,
}

impl Client {
    /// Starts a download from the first node that accepts the request.
    ///
    /// # Errors
    /// The errors of any request.
    pub async fn download(&self, path: &str, query: &impl Serialize) -> Result<Download, ClientError> {
        let call = Call { accept: BYTES, ..Call::read(target(path, query)) };
        let deadline = Instant::now() + self.timeout();
        let mut failures = Failures::default();
        for (turn, index) in self.node_order().enumerate() {
            let (started, until) = (Instant::now(), self.attempt_deadline(turn, deadline));
            let failure = match timeout_at(until, self.start_download(index, &call, until)).await {
                Ok(Ok(download)) => return Ok(download),
                Ok(Err(Attempt::Final(error))) => return Err(error),
                Ok(Err(Attempt::Temporary { failure, .. })) => failure,
                Err(_elapsed) => Failure::Silent { waited_ms: millis(started.elapsed()) },
            };
            failures.note(self.nodes()[index].clone(), failure);
        }
        Err(failures.into_error(&call))
    }

    #[boxed]
    async fn start_download(&self, index: usize, call: &Call, until: Instant) -> Result<Download, Attempt> {
        let temporary = |failure| Attempt::Temporary { failure, retry_after: None };
        let node = self.nodes()[index].clone();
        let (sender, response) =
            self.shared.connections[index].send(Reuse::Idle, || self.request(&node, call, until)).await.map_err(temporary)?;
        if !response.status().is_success() {
            let reply = connection::read(response).await.map_err(temporary)?;
            return Err(self.classify_response(&node, reply, call).expect_err("the status is an error"));
        }
        self.prefer(index);
        let (head, body) = response.into_parts();
        let revision = head.headers.get(header::REVISION).and_then(|revision| revision.to_str().ok()).map(str::to_owned);
        Ok(Download { revision, node, silence_max: self.timeout(), body, _sender: sender })
    }
}

impl Download {
    /// The next part of the body, or `None` once it is complete.
    ///
    /// # Errors
    /// [`ClientError::Unreachable`] if the connection ends early, or nothing arrives within the timeout of a request.
    pub async fn next_part(&mut self) -> Result<Option<Bytes>, ClientError> {
        let failure = match timeout(self.silence_max, self.body.frame()).await {
            Ok(None) => return Ok(None),
            Ok(Some(Ok(frame))) => return Ok(Some(frame.into_data().unwrap_or_default())),
            Ok(Some(Err(error))) => error.into(),
            Err(_elapsed) => Failure::Silent { waited_ms: millis(self.silence_max) },
        };
        Err(ClientError::Unreachable { failures: vec![NodeFailure { node: self.node.clone(), failure }] })
    }
}
