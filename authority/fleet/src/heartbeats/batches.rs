//! Aligns the heartbeats of a busy node, so that they arrive together and travel to the leader together.
//!
//! A request to the leader costs far more than a heartbeat: a call, a task, and a round in which a quorum confirms the leader.
//! A batch therefore shares one request. It needs no task: its first caller sends it, and the next one if that caller gives up.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use serde_bytes::ByteBuf;
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep_until},
};

use crate::leader_rpc::{self, LeaderRequest};

/// The time between two batches. It must be far below the heartbeat interval, after which a server tries another node.
const INTERVAL_MS: u64 = 250;
/// How long before its batch a heartbeat should arrive.
const LEAD_MS: u64 = 20;
/// With fewer servers at a node, the batches would save little.
const SERVERS_MIN: u64 = 200;
/// A single heartbeat may be larger.
const BYTES_MAX: usize = 256 << 10;

/// The milliseconds until the next heartbeat, or why the leader has not responded.
pub(super) type RelayResult = Result<u64, String>;

pub(crate) struct HeartbeatBatches {
    origin: Instant,
    /// The batch that still accepts heartbeats, with its size in bytes.
    open: Mutex<Option<(Arc<Batch>, usize)>>,
}

struct Batch {
    due: Instant,
    requests: Mutex<Vec<ByteBuf>>,
    result: OnceCell<RelayResult>,
}

impl HeartbeatBatches {
    pub(crate) fn starting_now() -> Self {
        Self { origin: Instant::now(), open: Mutex::default() }
    }

    /// The time of the next batch of a node to which this many servers are connected. `None` if the node forms no batches.
    pub(super) fn next_due(&self, servers: u64) -> Option<Instant> {
        let due_ms = (self.origin.elapsed().as_millis() as u64 + 1).next_multiple_of(INTERVAL_MS);
        (servers >= SERVERS_MIN).then(|| self.origin + Duration::from_millis(due_ms))
    }

    /// Adds an encoded [`LeaderRequest::Heartbeat`] to the batch of this time, and returns the result of the batch.
    pub(super) async fn send<F>(&self, due: Instant, request: Bytes, relay: impl FnOnce(Bytes) -> F) -> RelayResult
    where
        F: Future<Output = RelayResult>,
    {
        let batch = self.add(due, request);
        let send = || async {
            sleep_until(due).await;
            lock(&self.open).take_if(|(open, _)| Arc::ptr_eq(open, &batch));
            let requests = lock(&batch.requests).clone();
            relay(leader_rpc::encode(&LeaderRequest::Heartbeats { requests })).await
        };
        batch.result.get_or_init(send).await.clone()
    }

    fn add(&self, due: Instant, request: Bytes) -> Arc<Batch> {
        let mut open = lock(&self.open);
        open.take_if(|(batch, bytes)| batch.due != due || *bytes + request.len() > BYTES_MAX);
        let empty = || (Arc::new(Batch { due, requests: Mutex::default(), result: OnceCell::new() }), 0);
        let (batch, bytes) = open.get_or_insert_with(empty);
        *bytes += request.len();
        lock(&batch.requests).push(ByteBuf::from(request));
        Arc::clone(batch)
    }

    /// Moves other periodic work for a server back to the time of a batch, at which the node wakes up anyway.
    pub(crate) fn align(&self, due: Instant, servers: u64) -> Instant {
        let due_ms = due.saturating_duration_since(self.origin).as_millis() as u64;
        if servers < SERVERS_MIN { due } else { self.origin + Duration::from_millis(due_ms - due_ms % INTERVAL_MS) }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No update panics halfway, so a poisoned lock is usable.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Shortens the interval after a heartbeat that has waited for its batch, so that the next one arrives just before a batch.
pub(super) fn aligned_interval_ms(interval_ms: u64, waited_ms: u64) -> u64 {
    interval_ms.saturating_sub(interval_ms.saturating_add(LEAD_MS).saturating_sub(waited_ms) % INTERVAL_MS)
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    /// Sends a heartbeat that arrives at this time to a leader that responds after 10 ms. Returns the time of the response and
    /// the number of heartbeats in the request.
    async fn send_at(batches: &HeartbeatBatches, arrival_ms: u64, bytes: usize) -> (u128, u64) {
        sleep(Duration::from_millis(arrival_ms)).await;
        let leader = |message: Bytes| async move {
            sleep(Duration::from_millis(10)).await;
            let Ok(LeaderRequest::Heartbeats { requests }) = leader_rpc::decode(&message) else { panic!("not a batch") };
            Ok(requests.len() as u64)
        };
        let due = batches.next_due(SERVERS_MIN).expect("a busy node");
        let count = batches.send(due, vec![0; bytes].into(), leader).await.expect("a response");
        (batches.origin.elapsed().as_millis(), count)
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_node_aligns_its_work() {
        let batches = HeartbeatBatches::starting_now();
        let at = |ms| batches.origin + Duration::from_millis(ms);
        assert_eq!([199, 200].map(|servers| batches.next_due(servers)), [None, Some(at(250))]);
        assert_eq!([199, 200].map(|servers| batches.align(at(5_300), servers)), [at(5_300), at(5_250)]);
    }

    #[tokio::test(start_paused = true)]
    async fn heartbeats_of_one_interval_share_a_request() {
        let batches = &HeartbeatBatches::starting_now();
        let sent = tokio::join!(send_at(batches, 7, 1), send_at(batches, 242, 1), send_at(batches, 255, 1));
        assert_eq!(sent, ((260, 2), (260, 2), (510, 1)));
    }

    #[tokio::test(start_paused = true)]
    async fn requests_are_limited_in_size() {
        let batches = &HeartbeatBatches::starting_now();
        let sent = tokio::join!(send_at(batches, 1, BYTES_MAX + 1), send_at(batches, 2, BYTES_MAX - 1), send_at(batches, 3, 1));
        assert_eq!(sent, ((260, 1), (260, 2), (260, 2)));
    }

    #[tokio::test(start_paused = true)]
    async fn next_caller_sends_the_batch_if_the_first_gives_up() {
        for (gives_up_ms, response_ms) in [(100, 260), (255, 265)] {
            let batches = &HeartbeatBatches::starting_now();
            let first = timeout(Duration::from_millis(gives_up_ms), send_at(batches, 1, 1));
            let (first, second) = tokio::join!(first, send_at(batches, 2, 1));
            assert_eq!((first.ok(), second), (None, (response_ms, 2)));
        }
    }

    #[test]
    fn next_heartbeat_arrives_just_before_a_batch_and_never_later_than_asked() {
        for (interval_ms, waited_ms) in
            [1_000, 3_333, 5_000].into_iter().flat_map(|ms| (1..=INTERVAL_MS).map(move |waited| (ms, waited)))
        {
            let aligned_ms = aligned_interval_ms(interval_ms, waited_ms);
            assert!((interval_ms - INTERVAL_MS + 1..=interval_ms).contains(&aligned_ms));
            assert_eq!((aligned_ms + LEAD_MS - waited_ms) % INTERVAL_MS, 0);
        }
    }
}
