//! The requesting side of a connection.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bursar_macros::boxed;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use super::{BATCH_BYTES, NUMBER_BYTES, split_number};
use crate::frame::{self, FrameError, FrameReader, FrameWriter};
use crate::tasks;

/// Sends requests over one connection. Clones share the connection, which closes when the last one is dropped.
#[derive(Clone)]
pub struct Caller {
    connection: Arc<Connection>,
}

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The connection was closed before the request was sent. The peer has not received it.
    #[error("connection closed, request not sent")]
    Closed,
    /// Too many calls were in flight until the deadline. The peer has not received the request.
    #[error("too many calls in flight (limit {in_flight_max}), request not sent")]
    Busy {
        /// The limit.
        in_flight_max: usize,
    },
    /// The request cannot be encoded or is too large. The peer has not received it.
    #[error("cannot send the request: {0}")]
    Unsendable(#[source] FrameError),
    /// The connection was lost after the request was sent. Whether the peer executed it is unknown.
    #[error("connection lost, the peer may have executed the request")]
    Lost,
    /// The deadline passed without an answer. Whether the peer executed or will execute the request is unknown.
    #[error("request timed out, the peer may have executed it")]
    Deadline,
    /// The peer executed the request, but its answer cannot be decoded.
    #[error("cannot decode the answer: {0}")]
    Unreadable(#[source] FrameError),
}

impl CallError {
    /// Whether the peer may have executed the request.
    pub fn may_have_acted(&self) -> bool {
        match self {
            CallError::Closed | CallError::Busy { .. } | CallError::Unsendable(_) => false,
            CallError::Lost | CallError::Deadline | CallError::Unreadable(_) => true,
        }
    }
}

impl Caller {
    /// Takes over the connection. At most `in_flight_max` calls run at a time, further ones wait.
    pub fn new<R, W>(reader: FrameReader<R>, writer: FrameWriter<W>, in_flight_max: usize) -> Self
    where
        R: AsyncRead + Send + Unpin + 'static,
        W: AsyncWrite + Send + Unpin + 'static,
    {
        let (outgoing, requests) = mpsc::channel(in_flight_max);
        let shared = Arc::new(Shared {
            in_flight: InFlight { waiting: Mutex::new(Some(BTreeMap::new())), next_number: AtomicU64::new(0) },
            slots: Semaphore::new(in_flight_max),
            in_flight_max,
            body_bytes_max: writer.bytes_max().saturating_sub(NUMBER_BYTES),
            closed: watch::Sender::new(false),
        });
        let task = tasks::spawn(drive(reader, writer, requests, Arc::clone(&shared))).abort_handle();
        Self { connection: Arc::new(Connection { shared, outgoing, task }) }
    }

    /// Sends `request` and waits for the answer until `deadline`.
    pub async fn call<Q, A>(&self, request: &Q, deadline: Instant) -> Result<A, CallError>
    where
        Q: Serialize + ?Sized,
        A: DeserializeOwned,
    {
        let body = frame::encode(request).map_err(CallError::Unsendable)?;
        let answer = self.call_raw(body, deadline).await?;
        frame::decode(&answer).map_err(CallError::Unreadable)
    }

    /// Like [`Caller::call`], with encoded bodies. Dropping the future releases its slot.
    #[boxed]
    pub async fn call_raw(&self, body: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        #[cfg(feature = "simulation")]
        return super::fault_injection::call(self, body, deadline).await;
        #[cfg(not(feature = "simulation"))]
        self.send(body, deadline).await
    }

    /// Sends the request without injected faults.
    pub(super) async fn send(&self, body: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
        let Shared { in_flight, slots, in_flight_max, body_bytes_max, .. } = self.connection.shared.as_ref();
        if body.len() > *body_bytes_max {
            let error = FrameError::TooLarge { bytes: body.len(), bytes_max: *body_bytes_max };
            return Err(CallError::Unsendable(error));
        }
        let busy = |_elapsed| CallError::Busy { in_flight_max: *in_flight_max };
        let _slot = timeout_at(deadline, slots.acquire()).await.map_err(busy)?.map_err(|_| CallError::Closed)?;
        let mut pending = in_flight.register().ok_or(CallError::Closed)?;
        // Calls that were cancelled may still be in the queue, so a free slot does not mean that the queue has room.
        let request = Request { number: pending.number, body };
        timeout_at(deadline, self.connection.outgoing.send(request)).await.map_err(busy)?.map_err(|_| CallError::Closed)?;
        match timeout_at(deadline, &mut pending.answer).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_connection_ended)) => Err(CallError::Lost),
            Err(_elapsed) => Err(CallError::Deadline),
        }
    }

    /// Whether the connection is closed. All further calls fail then.
    pub fn is_closed(&self) -> bool {
        *self.connection.shared.closed.borrow()
    }

    /// Returns once the connection is closed.
    pub async fn closed(&self) {
        // `self` holds the sender, so this cannot fail.
        let _ = self.connection.shared.closed.subscribe().wait_for(|closed| *closed).await;
    }
}

/// The connection that the clones of a caller share. Dropping it ends the task, even while a write is blocked.
struct Connection {
    shared: Arc<Shared>,
    outgoing: mpsc::Sender<Request>,
    task: AbortHandle,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Request {
    number: u64,
    body: Bytes,
}

/// State shared by the callers and the connection's task.
struct Shared {
    in_flight: InFlight,
    slots: Semaphore,
    in_flight_max: usize,
    body_bytes_max: usize,
    closed: watch::Sender<bool>,
}

/// Calls that wait for an answer, by number; `None` after the connection has ended.
struct InFlight {
    waiting: Mutex<Option<BTreeMap<u64, oneshot::Sender<Bytes>>>>,
    next_number: AtomicU64,
}

impl InFlight {
    /// Registers a call, unless the connection has ended.
    fn register(&self) -> Option<PendingCall<'_>> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        self.with_waiting(|waiting| waiting.as_mut().map(|waiting| waiting.insert(number, sender)))?;
        Some(PendingCall { in_flight: self, number, answer })
    }

    fn is_awaited(&self, number: u64) -> bool {
        self.with_waiting(|waiting| waiting.as_ref().is_some_and(|waiting| waiting.contains_key(&number)))
    }

    fn take(&self, number: u64) -> Option<oneshot::Sender<Bytes>> {
        self.with_waiting(|waiting| waiting.as_mut()?.remove(&number))
    }

    /// Fails all waiting calls.
    fn close(&self) {
        drop(self.with_waiting(Option::take));
    }

    fn with_waiting<T>(&self, work: impl FnOnce(&mut Option<BTreeMap<u64, oneshot::Sender<Bytes>>>) -> T) -> T {
        // Every operation leaves the map consistent, so a poisoned lock can be used.
        work(&mut self.waiting.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// A registered call; dropping it removes the registration.
struct PendingCall<'a> {
    in_flight: &'a InFlight,
    number: u64,
    answer: oneshot::Receiver<Bytes>,
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.in_flight.take(self.number);
    }
}

/// Sends requests and receives answers until the connection ends.
async fn drive<R, W>(
    mut reader: FrameReader<R>,
    mut writer: FrameWriter<W>,
    requests: mpsc::Receiver<Request>,
    shared: Arc<Shared>,
) where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let ended = tokio::select! {
        ended = send_requests(&mut writer, requests, &shared.in_flight) => ended,
        ended = receive_answers(&mut reader, &shared.in_flight) => ended,
    };
    match ended {
        Ok(()) | Err(FrameError::Closed) => {}
        Err(error) => debug!(%error, "call connection failed"),
    }
    shared.slots.close();
    shared.in_flight.close();
    shared.closed.send_replace(true);
}

/// Sends all waiting requests in one batch, so that many calls share a write.
async fn send_requests<W: AsyncWrite + Unpin>(
    writer: &mut FrameWriter<W>,
    mut requests: mpsc::Receiver<Request>,
    in_flight: &InFlight,
) -> Result<(), FrameError> {
    while let Some(first) = requests.recv().await {
        // Tokio runs a woken task next. Other tasks that are ready would not get to add their requests.
        tokio::task::yield_now().await;
        let mut next = Some(first);
        while let Some(Request { number, body }) = next {
            if in_flight.is_awaited(number) {
                writer.feed_prefixed(&number.to_be_bytes(), body)?;
            }
            next = if writer.queued_bytes() < BATCH_BYTES { requests.try_recv().ok() } else { None };
        }
        writer.flush().await?;
    }
    Ok(())
}

async fn receive_answers<R: AsyncRead + Unpin>(reader: &mut FrameReader<R>, in_flight: &InFlight) -> Result<(), FrameError> {
    loop {
        let (number, body) = split_number(reader.receive_raw().await?)?;
        // Ignore answers to calls that were cancelled or timed out.
        if let Some(waiting) = in_flight.take(number) {
            let _ = waiting.send(body);
        }
    }
}
