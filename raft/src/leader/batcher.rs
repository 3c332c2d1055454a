//! Batching of proposals for the Raft core.
//!
//! ```text
//! proposals ──> queue ──> one batch in flight ──> core ──> log, followers, apply ──> answers
//! ```
//!
//! An entry is cheap, but each step that carries entries is expensive: a round of the core, a synced write, a frame to each
//! follower and its answer, an applied batch. So proposals queue while a batch is in flight, as in a group commit. A single
//! caller finds no batch in flight and does not wait.
//!
//! Busy callers send their next proposal just after they get an outcome. The next batch waits briefly for them. Otherwise they
//! split into several groups that take turns, and each group pays for a batch.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bursar_domain::Proposal;
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use openraft::{
    error::{ClientWriteError, ForwardReason, ForwardToLeader},
    raft::{WriteOption, WriteResult},
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until, timeout_at},
};

use crate::{
    counters::Meter,
    leader::{ledger_clock::LedgerClock, limiter::Permit, proposer::ProposeError},
    types::{Applied, ProposalBytes, Raft, TypeConfig},
};

/// Maximum delay of a batch while another one is in flight. With distant followers a batch takes longer, and batches
/// then start at this interval. Without a quorum the first batch never completes, and only the answer to another one reports the
/// missing quorum.
const BATCH_DELAY_MAX: Duration = Duration::from_millis(10);
/// How long after the outcomes of a batch the next one waits for their callers.
const RETURN_DELAY_MAX: Duration = Duration::from_millis(2);
/// Maximum number of proposals in a batch.
const PROPOSALS_MAX: usize = 512;
/// Maximum bytes in a batch. A single proposal may be larger.
const BYTES_MAX: usize = 1 << 20;

/// Outcome of a proposal.
pub(crate) type ProposalOutcome = Result<Applied, ProposeError>;

/// A submission that waits to be appended to the log.
pub(crate) struct QueuedProposal {
    /// In the encoding in which it was received.
    pub(crate) submission: Bytes,
    /// Held until the outcome is known.
    pub(crate) permit: Permit,
    /// Receives the outcome. Closed if the caller has given up.
    pub(crate) outcome: oneshot::Sender<ProposalOutcome>,
}

/// Collects proposals and submits them to this node's Raft core.
pub(crate) struct ProposalBatcher {
    pub(crate) raft: Raft,
    pub(crate) clock: Arc<LedgerClock>,
    pub(crate) meter: Arc<Meter>,
    /// Bounded by the permits that the senders hold.
    pub(crate) queue: mpsc::UnboundedReceiver<QueuedProposal>,
}

impl ProposalBatcher {
    /// Runs until all senders are dropped.
    pub(crate) async fn run(mut self) {
        let (mut in_flight, mut waiting) = (FuturesUnordered::new(), VecDeque::new());
        let mut answered = AnsweredBatch { proposals: 0, at: Instant::now() };
        loop {
            while waiting.is_empty() {
                tokio::select! {
                    Some(batch) = in_flight.next() => answered = batch,
                    first = self.queue.recv() => match first {
                        Some(first) => waiting.push_back(first),
                        None => return,
                    },
                }
            }
            let batch_deadline = Instant::now() + BATCH_DELAY_MAX;
            while !in_flight.is_empty() {
                tokio::select! {
                    Some(batch) = in_flight.next() => answered = batch,
                    () = sleep_until(batch_deadline) => break,
                }
            }
            collect(&mut self.queue, &mut waiting, answered).await;
            let batch = take_batch(&mut waiting);
            if !batch.is_empty() {
                self.meter.batches_proposed.increment();
                let proposals = batch.len();
                in_flight.push(self.submit(batch).map(move |()| AnsweredBatch { proposals, at: Instant::now() }));
            }
        }
    }

    /// Timestamps a batch, submits it to the core and reports each outcome.
    ///
    /// A proposal holds its permit until its outcome is known, even if the caller has given up: the limit applies to undecided
    /// proposals in the log, not to waiting callers.
    fn submit(&self, batch: Vec<QueuedProposal>) -> impl Future<Output = ()> + use<> {
        let (clock, raft, meter) = (Arc::clone(&self.clock), self.raft.clone(), Arc::clone(&self.meter));
        async move {
            let began = Instant::now();
            let time = clock.stamp().await;
            let stamp = |proposal: &QueuedProposal| ProposalBytes(Proposal::stamp(time, &proposal.submission).into());
            let stamped: Vec<_> = batch.iter().map(stamp).collect();
            let Ok(mut written) = raft.client_write_many(stamped, WriteOption::default()).await else { return };
            for QueuedProposal { permit, outcome, .. } in batch {
                // The callers of the proposals that are dropped here report that the core has stopped.
                let Some(Ok(written)) = written.next().await else { return };
                drop(permit);
                // The caller may have given up.
                let _ = outcome.send(proposal_outcome(written));
            }
            meter.activity.record(|minute| minute.commits.add(1, began.elapsed()));
        }
    }
}

#[derive(Clone, Copy)]
struct AnsweredBatch {
    proposals: usize,
    at: Instant,
}

/// Moves the queued proposals to `waiting`, and waits for most callers of the batch that was just answered.
async fn collect(
    queue: &mut mpsc::UnboundedReceiver<QueuedProposal>,
    waiting: &mut VecDeque<QueuedProposal>,
    answered: AnsweredBatch,
) {
    // Not all of them: the last ones would delay the others for little gain.
    let expected = ((answered.proposals + waiting.len() + queue.len()) * 9 / 10).min(PROPOSALS_MAX);
    let deadline = answered.at + RETURN_DELAY_MAX;
    loop {
        waiting.extend(std::iter::from_fn(|| queue.try_recv().ok()));
        if waiting.len() >= expected || Instant::now() >= deadline {
            return;
        }
        let Ok(Some(next)) = timeout_at(deadline, queue.recv()).await else { return };
        waiting.push_back(next);
    }
}

/// The oldest proposals, within the limits of a batch. Proposals whose callers have given up are dropped, so that they do not delay
/// an overloaded leader further.
fn take_batch(waiting: &mut VecDeque<QueuedProposal>) -> Vec<QueuedProposal> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < PROPOSALS_MAX
        && bytes < BYTES_MAX
        && let Some(proposal) = waiting.pop_front()
    {
        if !proposal.outcome.is_closed() {
            bytes += proposal.submission.len();
            batch.push(proposal);
        }
    }
    batch
}

fn proposal_outcome(written: WriteResult<TypeConfig>) -> ProposalOutcome {
    match written {
        Ok(response) => Ok(response.response.expect("a proposal has an outcome")),
        Err(ClientWriteError::ForwardToLeader(forward)) => Err(not_leading(&forward)),
        Err(_discarded) => Err(ProposeError::Unknown),
    }
}

/// The proposal was certainly not appended: openraft checks this before it writes to the log.
fn not_leading(forward: &ForwardToLeader<TypeConfig>) -> ProposeError {
    match forward.reason {
        ForwardReason::LeaseExpired => ProposeError::NoQuorum,
        ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => ProposeError::NotLeader,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{config::Limits, leader::limiter::SubmissionLimiter};

    /// Proposals of these sizes, and the receivers of their outcomes.
    fn proposals(sizes: &[usize]) -> (Vec<QueuedProposal>, Vec<oneshot::Receiver<ProposalOutcome>>) {
        let limiter = SubmissionLimiter::new(Limits::default(), Arc::default());
        let propose = |size: &usize| {
            let (outcome, receiver) = oneshot::channel();
            let submission = Bytes::from(vec![0; *size]);
            (QueuedProposal { submission, permit: limiter.acquire(*size).expect("within the limits"), outcome }, receiver)
        };
        sizes.iter().map(propose).unzip()
    }

    /// Sizes of the batches that a queue of proposals is split into.
    fn batches(proposals: Vec<QueuedProposal>) -> Vec<usize> {
        let mut waiting = VecDeque::from(proposals);
        std::iter::from_fn(|| Some(take_batch(&mut waiting).len()).filter(|size| *size > 0)).collect()
    }

    /// The size of the batch after one of `answered` proposals, and its delay, if `queued` proposals wait and `returning` ones
    /// arrive after a millisecond.
    async fn next_batch(answered: usize, queued: usize, returning: usize) -> (usize, Duration) {
        let (sender, mut queue) = mpsc::unbounded_channel();
        let (mut waiting, began) = (VecDeque::from(proposals(&vec![1; queued]).0), Instant::now());
        let callers = async {
            sleep_until(began + Duration::from_millis(1)).await;
            for proposal in proposals(&vec![1; returning]).0 {
                sender.send(proposal).expect("the receiver is open");
            }
        };
        let collecting = collect(&mut queue, &mut waiting, AnsweredBatch { proposals: answered, at: began });
        let (delay, ()) = tokio::join!(collecting.map(|()| began.elapsed()), callers);
        (waiting.len(), delay)
    }

    #[tokio::test(start_paused = true)]
    async fn batch_waits_briefly_for_busy_callers_only() {
        assert_eq!(next_batch(1, 1, 0).await, (1, Duration::ZERO), "a single caller");
        assert_eq!(next_batch(10, 10, 8).await, (18, Duration::from_millis(1)));
        assert_eq!(next_batch(10, 10, 3).await, (13, RETURN_DELAY_MAX));
    }

    #[test]
    fn batches_are_limited_by_count_and_bytes() {
        let (few, _receivers) = proposals(&[1; 3]);
        assert_eq!(batches(few), [3]);
        let (many, _receivers) = proposals(&[1; PROPOSALS_MAX + 1]);
        assert_eq!(batches(many), [PROPOSALS_MAX, 1]);
        let (large, _receivers) = proposals(&[BYTES_MAX / 2, BYTES_MAX / 2, 1, BYTES_MAX + 1, 1]);
        assert_eq!(batches(large), [2, 2, 1]);
    }

    #[test]
    fn abandoned_proposals_are_dropped() {
        let (proposals, mut receivers) = proposals(&[1; 3]);
        drop(receivers.swap_remove(0));
        assert_eq!(batches(proposals), [2]);
    }
}
