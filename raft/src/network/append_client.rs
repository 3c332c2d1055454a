//! Append stream to another node: pipelined requests on one connection, answered in order and written in batches.

use std::{
    collections::VecDeque,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_net::{FrameError, FrameReader, FrameWriter, Lane};
use futures_util::{FutureExt, Stream, StreamExt, stream};
use openraft::{
    base::BoxStream,
    error::{NetworkError, RPCError, Unreachable},
    raft::{AppendEntriesRequest, AppendResult},
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

use crate::{
    network::{
        peers::{Peers, Redial},
        wire::append,
    },
    timing::Timing,
    types::TypeConfig,
};

/// Maximum number of unanswered requests.
const REQUESTS_MAX: usize = 128;
/// Sending pauses at this many bytes of unanswered requests. A single request may be larger.
const BYTES_MAX: usize = 8 << 20;
/// Flush after this many buffered bytes, even if more requests are ready.
const WRITE_BYTES: usize = 256 << 10;

type Response = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Append connection to one node, reused across streams.
pub(crate) struct AppendClient {
    redial: Redial,
    connection: Option<Connection>,
    timing: Timing,
}

/// An idle connection between two streams.
struct Connection {
    reader: FrameReader,
    writer: FrameWriter,
}

impl AppendClient {
    /// Creates a client for node `id`.
    pub(crate) fn new(peers: &Arc<Peers>, id: u64, timing: Timing) -> Self {
        Self { redial: Redial::new(peers, id, Lane::Append), connection: None, timing }
    }

    /// Sends the requests and returns their answers in order. Ends after the last request or the first error. Fails if no
    /// connection is established within `dial_timeout` of the first request.
    pub(crate) async fn stream<'s, S>(
        &'s mut self,
        requests: S,
        dial_timeout: Duration,
    ) -> Result<BoxStream<'s, Response>, RPCError<TypeConfig>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        // openraft holds the first request back while it backs off from an unreachable node. Dialling before that request arrives
        // would make openraft retry at once, in a tight loop.
        let mut requests = requests.peekable();
        if Pin::new(&mut requests).peek().await.is_none() {
            return Ok(Box::pin(stream::empty()));
        }
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let link = self.redial.link(Instant::now() + dial_timeout).await.map_err(|error| Unreachable::new(&error))?;
                Connection { reader: link.reader, writer: link.writer }
            }
        };
        Ok(connection.exchange(requests, self.timing.get().append(), &mut self.connection))
    }
}

impl Connection {
    /// Sends `requests` and returns their answers. Puts the connection into `kept` if it can be reused.
    fn exchange<'s, S>(self, requests: S, timeout: Duration, kept: &'s mut Option<Self>) -> BoxStream<'s, Response>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let Self { reader, writer } = self;
        let pipeline = Arc::new(Pipeline::default());
        let sending = Sending::InProgress(Box::pin(send_all(writer, requests, Arc::clone(&pipeline))));
        let exchange = Exchange { parts: Some(Parts { reader, sending, pipeline }), timeout, kept };
        Box::pin(stream::unfold(exchange, |mut exchange| async {
            let answered = exchange.next().await?;
            Some((answered, exchange))
        }))
    }
}

/// An active stream. Polling for an answer also drives the sending.
struct Exchange<'s> {
    /// `None` once the connection can no longer be used.
    parts: Option<Parts>,
    timeout: Duration,
    kept: &'s mut Option<Connection>,
}

struct Parts {
    reader: FrameReader,
    sending: Sending,
    pipeline: Arc<Pipeline>,
}

enum Sending {
    InProgress(Pin<Box<dyn Future<Output = Result<FrameWriter, FrameError>> + Send>>),
    Done(FrameWriter),
}

impl Exchange<'_> {
    async fn next(&mut self) -> Option<Response> {
        let parts = self.parts.as_mut()?;
        let answered = loop {
            if matches!(parts.sending, Sending::Done(_)) && parts.pipeline.is_empty() {
                return None;
            }
            tokio::select! {
                sent = parts.sending.ended() => match sent {
                    Ok(writer) => parts.sending = Sending::Done(writer),
                    Err(error) => break Err(NetworkError::from_string(error).into()),
                },
                frame = parts.reader.receive_raw() => match frame {
                    Ok(_) if !parts.pipeline.remove_oldest() => {
                        break Err(NetworkError::from_string("received an answer without a matching append request").into());
                    }
                    Ok(frame) => break append::decode_answer(&frame).map_err(|error| NetworkError::new(&error).into()),
                    Err(error) => break Err(NetworkError::from_string(error).into()),
                },
                () = parts.pipeline.wait_for_timeout(self.timeout) => {
                    break Err(NetworkError::from_string("append request timed out").into());
                }
            }
        };
        // After a refusal the other side closes its stream.
        if !matches!(answered, Ok(Ok(_))) {
            self.parts = None;
        }
        Some(answered)
    }
}

impl Drop for Exchange<'_> {
    fn drop(&mut self) {
        if let Some(Parts { reader, sending: Sending::Done(writer), pipeline }) = self.parts.take()
            && pipeline.is_empty()
        {
            *self.kept = Some(Connection { reader, writer });
        }
    }
}

impl Sending {
    async fn ended(&mut self) -> Result<FrameWriter, FrameError> {
        match self {
            Self::InProgress(sending) => sending.await,
            Self::Done(_) => std::future::pending().await,
        }
    }
}

/// Sends all requests. Requests that are ready at the same time share a write.
async fn send_all<S>(mut writer: FrameWriter, requests: S, pipeline: Arc<Pipeline>) -> Result<FrameWriter, FrameError>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin,
{
    let mut requests = requests.fuse();
    while let Some(first) = requests.next().await {
        let mut next = Some(first);
        while let Some(request) = next {
            let frame = append::encode_request(&request);
            if !pipeline.has_room() {
                writer.flush().await?;
                pipeline.wait_for_room().await;
            }
            pipeline.add(frame.len());
            writer.feed_raw(frame)?;
            let full = writer.queued_bytes() >= WRITE_BYTES;
            next = if full { None } else { requests.next().now_or_never().flatten() };
        }
        writer.flush().await?;
    }
    Ok(writer)
}

/// Requests that were sent and are not answered yet.
#[derive(Default)]
struct Pipeline {
    unanswered: Mutex<PendingRequests>,
    answered: Notify,
    sent: Notify,
}

#[derive(Default)]
struct PendingRequests {
    sizes: VecDeque<usize>,
    bytes: usize,
    /// When the last answer arrived, or when the first request was sent if none was pending.
    since: Option<Instant>,
}

impl Pipeline {
    fn is_empty(&self) -> bool {
        self.unanswered().sizes.is_empty()
    }

    fn has_room(&self) -> bool {
        let unanswered = self.unanswered();
        unanswered.sizes.len() < REQUESTS_MAX && unanswered.bytes < BYTES_MAX
    }

    async fn wait_for_room(&self) {
        while !self.has_room() {
            self.answered.notified().await;
        }
    }

    fn add(&self, size: usize) {
        let mut unanswered = self.unanswered();
        unanswered.sizes.push_back(size);
        unanswered.bytes += size;
        unanswered.since.get_or_insert_with(Instant::now);
        drop(unanswered);
        self.sent.notify_one();
    }

    /// Removes the oldest pending request; `false` if there is none.
    fn remove_oldest(&self) -> bool {
        let mut unanswered = self.unanswered();
        let Some(size) = unanswered.sizes.pop_front() else { return false };
        unanswered.bytes -= size;
        unanswered.since = (!unanswered.sizes.is_empty()).then(Instant::now);
        drop(unanswered);
        self.answered.notify_one();
        true
    }

    /// Returns when a request is pending and no answer has arrived for `timeout`.
    async fn wait_for_timeout(&self, timeout: Duration) {
        loop {
            let since = self.unanswered().since;
            match since.map(|since| since + timeout) {
                None => self.sent.notified().await,
                Some(due) if due <= Instant::now() => return,
                Some(due) => sleep_until(due).await,
            }
        }
    }

    fn unanswered(&self) -> MutexGuard<'_, PendingRequests> {
        // No update panics halfway, so the value is consistent even if the lock is poisoned.
        self.unanswered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use bursar_net::frame::frames;
    use bursar_storage::log::{LogPosition, Vote};
    use openraft::raft::AppendError;
    use tokio::sync::mpsc;

    use super::*;
    use crate::{convert, types::LogId};

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// A connection and its remote end.
    fn connection() -> (Connection, FrameReader, FrameWriter) {
        let (ours, theirs) = tokio::io::duplex(1 << 20);
        let (reader, writer) = frames(Box::new(ours), 1 << 20);
        let (their_reader, their_writer) = frames(Box::new(theirs), 1 << 20);
        (Connection { reader, writer }, their_reader, their_writer)
    }

    fn position(index: u64) -> LogId {
        convert::log_id(LogPosition { term: 1, index })
    }

    /// A request that is identified by its index.
    fn request(index: u64) -> AppendEntriesRequest<TypeConfig> {
        AppendEntriesRequest {
            vote: convert::vote(Vote { term: 1, leader: 1, committed: true }),
            prev_log_id: Some(position(index)),
            entries: Vec::new(),
            leader_commit: None,
        }
    }

    async fn receive(reader: &mut FrameReader) -> u64 {
        let frame = reader.receive_raw().await.expect("a request");
        append::decode_request(&frame).expect("a valid request").prev_log_id.expect("it has an index").index
    }

    async fn answer(writer: &mut FrameWriter, index: u64) {
        writer.send_raw(append::encode_answer(&Ok(Some(position(index))))).await.expect("the connection is open");
    }

    fn matched(answered: Option<Response>) -> u64 {
        answered.expect("an answer").expect("no network error").expect("no conflict").expect("a log position").index
    }

    #[tokio::test]
    async fn append_requests_are_pipelined_and_answered_in_order() {
        let (connection, mut reader, mut writer) = connection();
        let (requests, taken) = mpsc::unbounded_channel();
        let taken = Box::pin(stream::unfold(taken, |mut taken| async { Some((taken.recv().await?, taken)) }));
        let mut kept = None;
        let mut answers = connection.exchange(taken, TIMEOUT, &mut kept);
        for index in [1, 2, 3] {
            requests.send(request(index)).expect("the stream is open");
        }
        let other_side = async {
            for index in [1, 2, 3] {
                assert_eq!(receive(&mut reader).await, index);
            }
            answer(&mut writer, 1).await;
        };
        let (first, ()) = tokio::join!(answers.next(), other_side);
        assert_eq!(matched(first), 1);
        answer(&mut writer, 2).await;
        answer(&mut writer, 3).await;
        assert_eq!([matched(answers.next().await), matched(answers.next().await)], [2, 3]);
        drop(requests);
        assert!(answers.next().await.is_none(), "the stream ends with its requests");
        drop(answers);
        assert!(kept.is_some(), "the connection can be reused");
    }

    #[tokio::test]
    async fn connection_with_an_abandoned_request_is_not_reused() {
        let (connection, mut reader, _writer) = connection();
        let mut kept = None;
        let mut answers = connection.exchange(stream::iter([request(1)]), TIMEOUT, &mut kept);
        tokio::select! {
            _ = answers.next() => panic!("no answer was sent"),
            index = receive(&mut reader) => assert_eq!(index, 1),
        }
        // The request was written. The stream notices that in this poll.
        assert!(answers.next().now_or_never().is_none());
        drop(answers);
        assert!(kept.is_none(), "the late response would count for the next request");
    }

    #[tokio::test]
    async fn refusal_closes_the_stream_and_the_connection() {
        let (connection, mut reader, mut writer) = connection();
        let mut kept = None;
        let mut answers = connection.exchange(stream::iter([request(1), request(2)]), TIMEOUT, &mut kept);
        let other_side = async {
            assert_eq!(receive(&mut reader).await, 1);
            let conflict = append::encode_answer(&Err(AppendError::Conflict { log_id: position(1), hint: None }));
            writer.send_raw(conflict).await.expect("the connection is open");
        };
        let (refused, ()) = tokio::join!(answers.next(), other_side);
        assert!(matches!(refused, Some(Ok(Err(AppendError::Conflict { log_id: at, .. }))) if at == position(1)));
        assert!(answers.next().await.is_none());
        drop(answers);
        assert!(kept.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn unanswered_request_closes_the_connection() {
        let (connection, _reader, _writer) = connection();
        let mut kept = None;
        let mut answers = connection.exchange(stream::iter([request(1)]), TIMEOUT, &mut kept);
        let began = Instant::now();
        assert!(matches!(answers.next().await, Some(Err(RPCError::Network(_)))));
        assert_eq!(began.elapsed(), TIMEOUT);
        drop(answers);
        assert!(kept.is_none());
    }
}
