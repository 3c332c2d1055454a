//! Follows the event stream, with failover between the nodes.

use std::time::Duration;

use bursar_domain::Cursor;
use bursar_macros::boxed;
use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::{
    Request, StatusCode,
    body::Incoming,
    client::conn::http1::SendRequest,
    header::{ACCEPT, AUTHORIZATION, HOST},
};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{
    Call, Client, ClientError, Failure, NodeUrl,
    connection::{self, Body, Reuse},
    failover::{Attempt, Failures, ROUND_PAUSE, ROUNDS_MAX, is_temporary},
    millis, target,
};
use crate::{
    Problem,
    events::{BOOKMARK_INTERVAL, StreamItem},
    header, media,
    query::EventsQuery,
};

/// The maximum length of a line, in bytes. The events of one decision take at most 1 MiB encoded, and JSON is a few times longer.
const LINE_BYTES_MAX: usize = 16 << 20;
/// The read timeout of a stream: three missing bookmarks.
const SILENCE_MAX: Duration = Duration::from_secs(3 * BOOKMARK_INTERVAL.as_secs());

/// Reads events one by one. If the connection fails, it continues at the next node after the last returned item, so that no event
/// is missed or returned twice.
pub struct EventReader {
    client: Client,
    query: EventsQuery,
    /// The cursor of the last returned item.
    position: Option<Cursor>,
    stream: Option<Stream>,
    /// The number of connections made.
    connections: u64,
    /// Whether the first connection fails as soon as any other request if no node responds.
    fails_fast: bool,
    ended: bool,
}

struct Stream {
    node: NodeUrl,
    /// The index of the node in the client's configuration.
    index: usize,
    opened: Instant,
    /// Keeps the connection open.
    _sender: SendRequest<Body>,
    body: Incoming,
    buffer: BytesMut,
    /// The number of bytes in the buffer that were already searched for a line break.
    searched: usize,
}

impl EventReader {
    pub(super) fn new(client: Client, query: EventsQuery) -> Self {
        let position = query.since.as_deref().and_then(|since| since.parse().ok());
        Self { client, query, position, stream: None, connections: 0, fails_fast: false, ended: false }
    }

    /// Makes the first connection fail as soon as any other request if no node responds. By default, it is retried until the
    /// client's timeout, like all later connections.
    #[must_use]
    pub fn failing_fast(self) -> Self {
        Self { fails_fast: true, ..self }
    }

    /// The cursor after which the next item comes.
    pub fn position(&self) -> Option<Cursor> {
        self.position
    }

    /// The number and node of the current connection, counted from 1, or `None` if there is none.
    pub fn connection(&self) -> Option<(u64, &NodeUrl)> {
        self.stream.as_ref().map(|stream| (self.connections, &stream.node))
    }

    /// The next item, or `None` after [`StreamItem::Gone`] or at the end of a stream that does not follow. This method is cancel
    /// safe.
    ///
    /// # Errors
    /// The errors of any request, if no node responds within the client's timeout; [`ClientError::Malformed`] if a node sends
    /// items out of order.
    pub async fn next(&mut self) -> Result<Option<StreamItem>, ClientError> {
        self.next_reporting(|_| ()).await
    }

    /// Like [`next`](Self::next). Calls `on_loss` with the node whenever a connection is lost, before it reconnects.
    ///
    /// # Errors
    /// See [`next`](Self::next).
    pub async fn next_reporting(&mut self, mut on_loss: impl FnMut(&NodeUrl)) -> Result<Option<StreamItem>, ClientError> {
        if self.ended {
            return Ok(None);
        }
        let mut failures = Failures::default();
        let mut until = Instant::now() + self.client.shared.config.timeout;
        loop {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                None => {
                    let stream = self.connect(until, &mut failures).await?;
                    self.connections += 1;
                    self.stream.insert(stream)
                }
            };
            let failure = match timeout(SILENCE_MAX, stream.line()).await {
                Ok(Ok(Some(line))) => match self.take(&line)? {
                    StreamItem::Problem(problem) => self.refused(problem)?,
                    item => return Ok(Some(item)),
                },
                Ok(Ok(None)) if self.query.follow == Some(false) => {
                    self.ended = true;
                    return Ok(None);
                }
                Ok(Ok(None)) => Failure::Cut,
                Ok(Err(failure)) => failure,
                Err(_) => Failure::Silent { waited_ms: millis(SILENCE_MAX) },
            };
            let stream = self.stream.take().expect("only an open stream can fail");
            on_loss(&stream.node);
            failures.note(stream.node.clone(), failure);
            // Try the next node. The timeout starts again if this stream was open for some time.
            self.client.prefer((stream.index + 1) % self.client.nodes().len());
            if stream.opened.elapsed() > ROUND_PAUSE {
                until = Instant::now() + self.client.shared.config.timeout;
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Separates final errors from temporary ones, after which another node may succeed.
    fn refused(&self, problem: Problem) -> Result<Failure, ClientError> {
        if is_temporary(problem.status) {
            return Ok(Failure::Refused(Box::new(problem)));
        }
        let node = self.stream.as_ref().expect("the problem came from an open stream").node.clone();
        Err(ClientError::Problem { node, problem: Box::new(problem), request: None })
    }

    fn take(&mut self, line: &[u8]) -> Result<StreamItem, ClientError> {
        let item = serde_json::from_slice(line).map_err(|error| error.to_string()).and_then(|item| self.follow(item));
        item.map_err(|detail| {
            let node = self.stream.take().expect("the line came from an open stream").node;
            ClientError::Malformed { node, status: StatusCode::OK.as_u16(), detail }
        })
    }

    /// Checks that an item comes after the previous one, and updates the position.
    fn follow(&mut self, item: StreamItem) -> Result<StreamItem, String> {
        let Some(cursor) = item.cursor() else {
            self.ended = matches!(item, StreamItem::Gone(_));
            return Ok(item);
        };
        let cursor: Cursor = cursor.parse().map_err(|error| format!("{cursor} is {error}"))?;
        let is_in_order = match item {
            StreamItem::Event(_) => self.position.is_none_or(|position| cursor > position),
            _ => self.position.is_none_or(|position| cursor >= position),
        };
        if !is_in_order {
            let position = self.position.map(|position| position.to_string()).unwrap_or_default();
            return Err(format!("the stream went back from cursor {position} to {cursor}"));
        }
        self.position = Some(cursor);
        Ok(item)
    }

    #[boxed]
    async fn connect(&mut self, until: Instant, failures: &mut Failures) -> Result<Stream, ClientError> {
        let since = self.position.map(|position| position.to_string()).or_else(|| self.query.since.clone());
        let query = EventsQuery { since, ..self.query.clone() };
        let call = Call::read(target("events", &query));
        let mut rounds = 0;
        loop {
            for (turn, index) in self.client.node_order().enumerate() {
                let started = Instant::now();
                if started >= until {
                    return Err(std::mem::take(failures).into_error(&call));
                }
                let node = self.client.nodes()[index].clone();
                match timeout_at(self.client.attempt_deadline(turn, until), self.open(index, &call)).await {
                    Ok(Ok(stream)) => return Ok(stream),
                    Ok(Err(Attempt::Final(error))) => return Err(error),
                    Ok(Err(Attempt::Temporary { failure, .. })) => failures.note(node, failure),
                    Err(_) => {
                        failures.note(node, Failure::Silent { waited_ms: millis(started.elapsed()) });
                    }
                }
            }
            rounds += 1;
            if self.fails_fast && self.connections == 0 && rounds >= ROUNDS_MAX && !failures.has_refusal() {
                return Err(std::mem::take(failures).into_error(&call));
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    async fn open(&mut self, index: usize, call: &Call) -> Result<Stream, Attempt> {
        let temporary = |failure| Attempt::Temporary { failure, retry_after: None };
        let node = self.client.nodes()[index].clone();
        let request = || self.request(&node, call);
        let (sender, response) = self.client.shared.connections[index].send(Reuse::Idle, request).await.map_err(temporary)?;
        if !response.status().is_success() {
            let reply = connection::read(response).await.map_err(temporary)?;
            return Err(self.client.classify_response(&node, reply, call).expect_err("the status is an error"));
        }
        let (head, body) = response.into_parts();
        if self.position.is_none() {
            // The response names the head, so that a client that is disconnected before the first item can resume there.
            let head = head.headers.get(header::REVISION).and_then(|head| head.to_str().ok());
            self.position = head.and_then(|head| head.parse().ok());
        }
        self.client.prefer(index);
        Ok(Stream { node, index, opened: Instant::now(), _sender: sender, body, buffer: BytesMut::new(), searched: 0 })
    }

    fn request(&self, node: &NodeUrl, call: &Call) -> Result<Request<Body>, Failure> {
        let mut request = Request::get(&call.target).header(HOST, node.authority()).header(ACCEPT, media::NDJSON);
        if let Some(authorization) = self.client.authorization()? {
            request = request.header(AUTHORIZATION, authorization);
        }
        request.body(Body::default()).map_err(|error| Failure::Unsendable { detail: error.to_string() })
    }
}

impl Stream {
    /// The next non-empty line, or `None` at the end of the body. Cancel safe: received data stays in the buffer.
    async fn line(&mut self) -> Result<Option<Bytes>, Failure> {
        loop {
            while let Some(end) = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n') {
                let line = self.buffer.split_to(self.searched + end).freeze();
                self.buffer.advance(1);
                self.searched = 0;
                if !line.trim_ascii().is_empty() {
                    return Ok(Some(line));
                }
            }
            self.searched = self.buffer.len();
            if self.buffer.len() > LINE_BYTES_MAX {
                return Err(Failure::TooLarge { bytes_max: LINE_BYTES_MAX });
            }
            match self.body.frame().await {
                // An incomplete last line is dropped. The next connection sends it again.
                None => return Ok(None),
                Some(frame) => {
                    if let Ok(data) = frame?.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
            }
        }
    }
}
