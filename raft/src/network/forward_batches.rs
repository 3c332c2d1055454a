//! Forwards the submissions of a follower in batches, from feature level 6 on.
//!
//! A batch is one call and one task on the leader. Its callers are woken once, when this node has applied it too. If the call
//! fails, the outcomes of all its submissions are unknown.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout_at},
};

use crate::{
    leader::proposer::ProposeError,
    network::forward::{ForwardError, Forwarder},
    state_machine::published::PublishedState,
    types::Applied,
};

const SUBMISSIONS_MAX: usize = 256;
/// A single submission may be larger.
const BYTES_MAX: usize = 256 << 10;
/// A batch has the deadline of its first submission. The others time out at most this much too early.
const DEADLINE_SPREAD_MAX: Duration = Duration::from_millis(20);
/// How long outcomes wait for this node to apply them. After that, each caller waits by itself.
const APPLY_DELAY_MAX: Duration = Duration::from_millis(50);

struct Queued {
    leader: u64,
    submission: Bytes,
    deadline: Instant,
    outcome: oneshot::Sender<Result<Applied, ForwardError>>,
}

/// The callers hold permits. A batch outlives callers that give up, at most until its deadline.
pub(crate) struct ForwardQueue(mpsc::UnboundedSender<Queued>);

impl ForwardQueue {
    /// Creates a queue, and the task that must run for it.
    pub(crate) fn new(forwarder: Forwarder, published: Arc<PublishedState>) -> (Self, ForwardBatcher) {
        let (sender, queue) = mpsc::unbounded_channel();
        (Self(sender), ForwardBatcher { forwarder, published, queue })
    }

    /// Like [`Forwarder::submit`].
    pub(crate) async fn submit(&self, leader: u64, submission: &Bytes, deadline: Instant) -> Result<Applied, ForwardError> {
        let (outcome, receiver) = oneshot::channel();
        // If the task has ended, the receiver reports it.
        let _ = self.0.send(Queued { leader, submission: submission.clone(), deadline, outcome });
        receiver.await.unwrap_or(Err(ForwardError::Leader(ProposeError::Stopped)))
    }
}

pub(crate) struct ForwardBatcher {
    forwarder: Forwarder,
    published: Arc<PublishedState>,
    queue: mpsc::UnboundedReceiver<Queued>,
}

impl ForwardBatcher {
    /// Runs until the queue is dropped.
    pub(crate) async fn run(self) {
        let Self { forwarder, published, mut queue } = self;
        let mut in_flight = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(()) = in_flight.next() => {}
                first = queue.recv() => {
                    let Some(first) = first else { return };
                    // Lets the other tasks that are ready add their submissions.
                    tokio::task::yield_now().await;
                    let mut waiting: VecDeque<_> = [first].into_iter().chain(std::iter::from_fn(|| queue.try_recv().ok())).collect();
                    waiting.retain(|queued| !queued.outcome.is_closed());
                    while !waiting.is_empty() {
                        in_flight.push(forward(&forwarder, &published, take_batch(&mut waiting)));
                    }
                }
            }
        }
    }
}

/// The first submission, and the following ones that can share its call.
fn take_batch(waiting: &mut VecDeque<Queued>) -> Vec<Queued> {
    let (leader, deadline, mut bytes) = (waiting[0].leader, waiting[0].deadline, 0);
    let fits = |queued: &&Queued| {
        bytes += queued.submission.len();
        let has_similar_deadline =
            queued.deadline.checked_duration_since(deadline).is_some_and(|later| later <= DEADLINE_SPREAD_MAX);
        bytes <= BYTES_MAX && queued.leader == leader && has_similar_deadline
    };
    let count = waiting.iter().take(SUBMISSIONS_MAX).take_while(fits).count();
    waiting.drain(..count.max(1)).collect()
}

async fn forward(forwarder: &Forwarder, published: &PublishedState, batch: Vec<Queued>) {
    let Queued { leader, deadline, .. } = batch[0];
    let submissions = batch.iter().map(|queued| &queued.submission[..]).collect();
    let outcomes = forwarder.submit_all(leader, submissions, deadline).await;
    if let Some(revision) = outcomes.iter().flatten().map(|applied| applied.revision).max() {
        let _in_time = timeout_at(deadline.min(Instant::now() + APPLY_DELAY_MAX), published.wait_for_revision(revision)).await;
    }
    for (queued, outcome) in batch.into_iter().zip(outcomes) {
        // The caller may have given up.
        let _ = queued.outcome.send(outcome);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes of the batches for submissions, each with its leader, its bytes and its deadline in milliseconds.
    fn batches(submissions: &[(u64, usize, u64)]) -> Vec<usize> {
        let now = Instant::now();
        let queued = |&(leader, bytes, deadline_ms): &(u64, usize, u64)| {
            let deadline = now + Duration::from_millis(deadline_ms);
            Queued { leader, submission: vec![0; bytes].into(), deadline, outcome: oneshot::channel().0 }
        };
        let mut waiting: VecDeque<_> = submissions.iter().map(queued).collect();
        std::iter::from_fn(|| (!waiting.is_empty()).then(|| take_batch(&mut waiting).len())).collect()
    }

    #[test]
    fn batches_are_limited_by_count_and_bytes() {
        assert_eq!(batches(&[(1, 1, 0); SUBMISSIONS_MAX + 1]), [SUBMISSIONS_MAX, 1]);
        assert_eq!(batches(&[(1, BYTES_MAX - 1, 0), (1, 1, 0), (1, 1, 0), (1, BYTES_MAX + 1, 0), (1, 1, 0)]), [2, 1, 1, 1]);
    }

    #[test]
    fn batch_has_one_leader_and_similar_deadlines() {
        assert_eq!(batches(&[(1, 1, 0), (2, 1, 0), (2, 1, 0)]), [1, 2]);
        assert_eq!(batches(&[(1, 1, 100), (1, 1, 120), (1, 1, 121), (1, 1, 5), (1, 1, 5_000)]), [2, 1, 1, 1]);
    }
}
