//! Requests to the cluster through any of its nodes: submissions, reads, leadership transfers.
//!
//! Each request finds the leader, retries until its deadline, and reports the last cause of failure.

use std::{collections::BTreeSet, pin::pin, sync::Arc};

use bursar_domain::{AuthorityNodeId, Level, Revision, State, Submission, encoding::encode, plan::membership::MissingQuorum};
use bursar_macros::boxed;
use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use tokio::time::{Instant, timeout_at};

use super::{Inner, Node};
use crate::{
    error::{ReadError, RequestOutcome, SubmitError, TransferError, Unavailability},
    leader::{
        proposer::ProposeError,
        read_index::RoundError,
        transfer::{LeadershipTransferError, UnansweredTransfers},
    },
    network::forward::{ForwardError, RelayError},
    node::{backoff::Backoff, leadership::Leader, search::LeaderSearch, status::LeaderStatus},
    types::Applied,
};

/// Consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// Includes every write that was acknowledged before the read started.
    Linearizable,
    /// The current state of this node, which can be stale, in particular just after a start.
    Stale,
}

impl Node {
    /// Submits a command to the leader, from any node. Returns after this node has applied the outcome too, so that a later read
    /// here includes it. If only the outcome has arrived by the deadline, it is returned then.
    ///
    /// Retries across leader changes until the deadline. This is safe, because a repeated request id yields the first outcome.
    ///
    /// # Errors
    /// See [`SubmitError`]. A rejected command is an outcome, not an error.
    #[boxed]
    pub async fn submit(&self, submission: Submission, deadline: Instant) -> Result<Applied, SubmitError> {
        let submission = Bytes::from(encode(&submission));
        if let Err(error) = self.0.proposer.check_size(submission.len()) {
            return Err(submit_error(&error));
        }
        let _permit = self.0.submission_limiter.acquire(submission.len()).map_err(|full| submit_error(&full.into()))?;
        if self.0.stop.reason().is_some() {
            return Err(SubmitError::Stopped { fate: RequestOutcome::NotDone });
        }
        let stopped_meanwhile = SubmitError::Stopped { fate: RequestOutcome::Unknown };
        // Passed by value, this large future would be stored twice in the caller's.
        let submitting = pin!(self.submit_with_retries(&submission, deadline));
        let began = Instant::now();
        let applied = self.unless_stopped(submitting).await.ok_or(stopped_meanwhile)??;
        if self.leader() != Some(self.id()) {
            self.0.meter.activity.record(|minute| minute.commits.add(1, began.elapsed()));
        }
        let _in_time = timeout_at(deadline, self.0.published.wait_for_revision(applied.revision)).await;
        Ok(applied)
    }

    async fn submit_with_retries(&self, submission: &Bytes, deadline: Instant) -> Result<Applied, SubmitError> {
        let Inner { leadership, proposer, .. } = &*self.0;
        let mut backoff = Backoff::new(deadline);
        let mut fate = RequestOutcome::NotDone;
        let mut search = LeaderSearch::default();
        loop {
            let leader = leadership.leader();
            let result = match search.next_node(leader, || self.others()) {
                Leader::Own => proposer.propose(submission.clone(), deadline).await.map_err(ForwardError::Leader),
                Leader::Other(leader) => tokio::select! {
                    biased;
                    answered = self.forward(leader, submission, deadline) => answered,
                    // A paused or partitioned leader never answers, but its successor does.
                    () = leadership.wait_for_successor(leader) => Err(ForwardError::Leader(ProposeError::Unknown)),
                },
                Leader::Unknown => Err(ForwardError::NotLeader { leader: None }),
            };
            let reason = match result {
                Ok(applied) => return Ok(applied),
                // Without a known leader the request went to another node, and that one was unreachable.
                Err(ForwardError::Unreachable) if leader == Leader::Unknown => Unavailability::NoLeader,
                Err(ForwardError::Unreachable) => Unavailability::LeaderUnreachable,
                Err(ForwardError::NotLeader { leader }) => {
                    search.record_leader(leader);
                    Unavailability::NoLeader
                }
                // Retrying does not help: this leader cannot decode these bytes. A later leader may.
                Err(ForwardError::NotUnderstood) => {
                    let reason = Unavailability::NotUnderstood;
                    return Err(SubmitError::Unavailable { waited_ms: backoff.waited_ms(), reason, fate });
                }
                Err(ForwardError::Leader(ProposeError::NotLeader)) => Unavailability::NoLeader,
                Err(ForwardError::Leader(ProposeError::NoQuorum)) => Unavailability::NoQuorum,
                Err(ForwardError::Leader(ProposeError::Unknown)) => {
                    fate = RequestOutcome::Unknown;
                    Unavailability::NoQuorum
                }
                // An earlier attempt may still be pending. Only a retry finds out its outcome.
                Err(ForwardError::Leader(ProposeError::Overloaded { .. })) if fate == RequestOutcome::Unknown => {
                    Unavailability::NoQuorum
                }
                Err(ForwardError::Leader(error)) => return Err(submit_error(&error)),
            };
            if !backoff.wait(leadership, leader).await {
                return Err(SubmitError::Unavailable { waited_ms: backoff.waited_ms(), reason, fate });
            }
        }
    }

    async fn forward(&self, leader: u64, submission: &Bytes, deadline: Instant) -> Result<Applied, ForwardError> {
        if self.latest().level() >= Level::SIXTH {
            return self.0.forward_queue.submit(leader, submission, deadline).await;
        }
        // Boxed, because this large future would otherwise be copied for each submission.
        Box::pin(self.0.forwarder.submit(leader, submission, deadline)).await
    }

    /// Submits a command of a background task if this node leads. It is never forwarded. Returns once the outcome is readable
    /// here.
    ///
    /// # Errors
    /// See [`SubmitError`]. A rejected command is an outcome, not an error.
    #[boxed]
    pub async fn submit_as_leader(&self, submission: &Submission, deadline: Instant) -> Result<Applied, SubmitError> {
        let began = Backoff::new(deadline);
        let unavailable = |reason, fate| Err(SubmitError::Unavailable { waited_ms: began.waited_ms(), reason, fate });
        let proposed = self.0.proposer.propose(encode(submission).into(), deadline);
        let Some(proposed) = self.unless_stopped(proposed).await else {
            return Err(SubmitError::Stopped { fate: RequestOutcome::Unknown });
        };
        match proposed {
            Ok(applied) => {
                let _in_time = timeout_at(deadline, self.0.published.wait_for_revision(applied.revision)).await;
                Ok(applied)
            }
            Err(ProposeError::NotLeader) => unavailable(Unavailability::NoLeader, RequestOutcome::NotDone),
            Err(ProposeError::NoQuorum) => unavailable(Unavailability::NoQuorum, RequestOutcome::NotDone),
            Err(ProposeError::Unknown) => unavailable(Unavailability::NoQuorum, RequestOutcome::Unknown),
            Err(error) => Err(submit_error(&error)),
        }
    }

    /// Sends a message to the current leader and returns its answer; see [`crate::LeaderRpc`]. The message may be answered more
    /// than once, but never by a node that had already lost its leadership when it got the message.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[boxed]
    pub async fn relay(&self, message: Bytes, deadline: Instant) -> Result<Bytes, ReadError> {
        let Inner { forwarder, forward, .. } = &*self.0;
        let own = || forward.answer_as_leader(message.clone(), deadline).boxed();
        let other = |leader| forwarder.relay(leader, &message, deadline).boxed();
        self.unless_stopped(self.call_leader(own, other, deadline)).await.ok_or(ReadError::Stopped)?
    }

    /// Asks the leader whether `node` can be removed now. Returns the shortage if too few of the remaining voters respond to the
    /// leader. `None` if the node can be removed, or if the leader runs the first release, which does not support this check.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[boxed]
    pub async fn check_removal(&self, node: AuthorityNodeId, deadline: Instant) -> Result<Option<MissingQuorum>, ReadError> {
        let Inner { forwarder, forward, .. } = &*self.0;
        let own = || forward.check_removal_as_leader(node, deadline).boxed();
        let other = |leader| forwarder.check_removal(leader, node, deadline).boxed();
        let checked = self.unless_stopped(self.call_leader(own, other, deadline)).await.ok_or(ReadError::Stopped)?;
        match checked {
            Err(ReadError::Unavailable { reason: Unavailability::NotUnderstood, .. }) => Ok(None),
            checked => checked,
        }
    }

    /// The members that respond to the leader, including the leader itself. A member that lacks entries counts only if it stores
    /// some meanwhile, so not while it receives a snapshot. Works on any node, from feature level 3 on.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[boxed]
    pub async fn responding_nodes(&self, deadline: Instant) -> Result<BTreeSet<AuthorityNodeId>, ReadError> {
        let Inner { forwarder, forward, .. } = &*self.0;
        let own = || forward.responding_nodes_as_leader(deadline).boxed();
        let other = |leader| forwarder.responding_nodes(leader, deadline).boxed();
        self.unless_stopped(self.call_leader(own, other, deadline)).await.ok_or(ReadError::Stopped)?
    }

    /// The leader's view of the members. Works on any node. Fails at once if the leader's version does not support the request.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[boxed]
    pub async fn leader_status(&self, deadline: Instant) -> Result<LeaderStatus, ReadError> {
        let Inner { forwarder, forward, .. } = &*self.0;
        let own = || std::future::ready(forward.status_as_leader()).boxed();
        let other = |leader| forwarder.leader_status(leader, deadline).boxed();
        self.unless_stopped(self.call_leader(own, other, deadline)).await.ok_or(ReadError::Stopped)?
    }

    /// Sends a request to the leader with retries: `own` handles it on this node, `other` on another node.
    async fn call_leader<'a, T>(
        &self,
        own: impl Fn() -> BoxFuture<'a, Result<T, RelayError>> + Send + Sync,
        other: impl Fn(u64) -> BoxFuture<'a, Result<T, RelayError>> + Send + Sync,
        deadline: Instant,
    ) -> Result<T, ReadError> {
        let leadership = &self.0.leadership;
        let mut backoff = Backoff::new(deadline);
        let mut search = LeaderSearch::default();
        loop {
            let leader = leadership.leader();
            let result = match search.next_node(leader, || self.others()) {
                Leader::Own => own().await,
                Leader::Other(leader) => tokio::select! {
                    biased;
                    answered = other(leader) => answered,
                    () = leadership.wait_for_successor(leader) => Err(RelayError::Unreachable),
                },
                Leader::Unknown => Err(RelayError::NotLeader { leader: None }),
            };
            let reason = match result {
                Ok(answer) => return Ok(answer),
                Err(RelayError::Unreachable) if leader == Leader::Unknown => Unavailability::NoLeader,
                Err(RelayError::Unreachable) => Unavailability::LeaderUnreachable,
                Err(RelayError::NoQuorum) => Unavailability::NoQuorum,
                Err(RelayError::NotUnderstood) => Unavailability::NotUnderstood,
                Err(RelayError::NotLeader { leader }) => {
                    search.record_leader(leader);
                    Unavailability::NoLeader
                }
            };
            if reason == Unavailability::NotUnderstood || !backoff.wait(leadership, leader).await {
                return Err(ReadError::Unavailable { waited_ms: backoff.waited_ms(), reason });
            }
        }
    }

    /// The other nodes that were not removed. While the state is empty, the members that this node received when it joined.
    pub(super) fn others(&self) -> Vec<u64> {
        let state = self.latest();
        if state.authority_nodes().is_empty() {
            return self.0.config.introduced.keys().map(|id| id.0).collect();
        }
        let present = state.authority_nodes().iter().filter(|node| node.intent.is_present() && node.id != self.id());
        present.map(|node| node.id.0).collect()
    }

    /// Returns the state once it satisfies `consistency` and has reached revision `at_least`.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[boxed]
    pub async fn read(
        &self,
        consistency: Consistency,
        at_least: Option<Revision>,
        deadline: Instant,
    ) -> Result<Arc<State>, ReadError> {
        self.unless_stopped(self.read_state(consistency, at_least, deadline)).await.ok_or(ReadError::Stopped)?
    }

    async fn read_state(
        &self,
        consistency: Consistency,
        at_least: Option<Revision>,
        deadline: Instant,
    ) -> Result<Arc<State>, ReadError> {
        let published = &self.0.published;
        let backoff = Backoff::new(deadline);
        let unavailable = |reason| ReadError::Unavailable { waited_ms: backoff.waited_ms(), reason };
        // Without a leader this node cannot catch up.
        let lags = |_| match self.0.leadership.leader() {
            Leader::Unknown => unavailable(Unavailability::NoLeader),
            Leader::Own | Leader::Other(_) => unavailable(Unavailability::Recovering),
        };
        if consistency == Consistency::Linearizable {
            let index = self.read_index(deadline).await?;
            timeout_at(deadline, published.wait_for_index(index)).await.map_err(lags)?;
        }
        if let Some(asked) = at_least {
            let reached = timeout_at(deadline, published.wait_for_revision(asked)).await;
            let at = published.state().revision();
            reached.map_err(|_| ReadError::Behind { asked, at, waited_ms: backoff.waited_ms() })?;
        }
        Ok(published.state())
    }

    /// The read index: the last entry that must be applied before a linearizable read.
    async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        let Inner { leadership, reads, meter, .. } = &*self.0;
        meter.linearizable_reads.increment();
        let mut backoff = Backoff::new(deadline);
        loop {
            let leader = leadership.leader();
            let overdue = Err(RoundError::Unavailable(Unavailability::NoQuorum));
            let reason = match timeout_at(deadline, reads.round()).await.unwrap_or(overdue) {
                Ok(index) => return Ok(index),
                Err(RoundError::Stopped) => return Err(ReadError::Stopped),
                Err(RoundError::Unavailable(reason)) => reason,
            };
            if reason == Unavailability::NotUnderstood || !backoff.wait(leadership, leader).await {
                return Err(ReadError::Unavailable { waited_ms: backoff.waited_ms(), reason });
            }
        }
    }

    /// Transfers the leadership to `to`, or to the most up-to-date voter that responds. Works on any node. Returns the new leader
    /// once the former leader follows it.
    ///
    /// # Errors
    /// See [`TransferError`].
    #[boxed]
    pub async fn transfer_leadership(
        &self,
        to: Option<AuthorityNodeId>,
        deadline: Instant,
    ) -> Result<AuthorityNodeId, TransferError> {
        if self.0.stop.reason().is_some() {
            return Err(TransferError::Stopped { fate: RequestOutcome::NotDone });
        }
        let transferred = self.unless_stopped(self.transfer_with_retries(to.map(|to| to.0), deadline)).await;
        transferred.ok_or(TransferError::Stopped { fate: RequestOutcome::Unknown })?.map(AuthorityNodeId)
    }

    async fn transfer_with_retries(&self, to: Option<u64>, deadline: Instant) -> Result<u64, TransferError> {
        let Inner { leadership, transfer, forwarder, .. } = &*self.0;
        let mut backoff = Backoff::new(deadline);
        let mut unanswered = UnansweredTransfers::default();
        loop {
            let leader = leadership.leader();
            if let Some(successor) = unanswered.successor(leader.id(transfer.id), to) {
                return Ok(successor);
            }
            let result = match leader {
                Leader::Own => transfer.to(to, deadline).await,
                Leader::Other(leader) => forwarder.transfer(leader, to, deadline).await,
                Leader::Unknown => Err(LeadershipTransferError::not_done(Unavailability::NoLeader)),
            };
            let reason = match result {
                Ok(to) => return Ok(to),
                Err(LeadershipTransferError::NotAVoter(node)) => {
                    return Err(TransferError::NotAVoter { node: AuthorityNodeId(node) });
                }
                Err(LeadershipTransferError::Silent(node)) => return Err(TransferError::Silent { node: AuthorityNodeId(node) }),
                Err(LeadershipTransferError::NoOtherVoter) => return Err(TransferError::NoOtherVoter),
                Err(LeadershipTransferError::Stopped) => return Err(TransferError::Stopped { fate: unanswered.fate() }),
                Err(LeadershipTransferError::Unavailable { reason, fate: RequestOutcome::NotDone }) => reason,
                Err(LeadershipTransferError::Unavailable { reason, fate: RequestOutcome::Unknown }) => {
                    unanswered.record(leader.id(transfer.id));
                    reason
                }
            };
            if reason == Unavailability::NotUnderstood || !backoff.wait(leadership, leader).await {
                let (waited_ms, fate) = (backoff.waited_ms(), unanswered.fate());
                return Err(TransferError::Unavailable { waited_ms, reason, fate });
            }
        }
    }

    /// Runs `work`; `None` if the node stops first.
    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = self.0.stop.stopped() => None,
            done = work => Some(done),
        }
    }
}

/// The error for a submission that was certainly not applied, or for a node that has stopped.
fn submit_error(error: &ProposeError) -> SubmitError {
    match *error {
        ProposeError::Overloaded { retry_after_ms } => SubmitError::Overloaded { retry_after_ms },
        ProposeError::TooLarge { bytes, bytes_max } => SubmitError::TooLarge { bytes, bytes_max },
        _ => SubmitError::Stopped { fate: RequestOutcome::Unknown },
    }
}
