//! Forwarding requests to the leader, and answering forwarded requests there.
//!
//! Submissions are forwarded in the encoding in which they were received. Many requests are pending on one connection, and
//! requests that are sent at the same time share a write. A forwarded request is never forwarded again.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc};

use bursar_domain::{Actor, AuthorityNodeId, Command, Submission, cluster, encoding, plan::membership::MissingQuorum};
use bursar_net::{Lane, WallClock};
use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::{Instant, error::Elapsed, timeout_at};

use crate::{
    counters::Meter,
    error::{RequestOutcome, Unavailability},
    leader::{
        proposer::{ProposeError, Proposer},
        read_index::{ReadIndex, RoundError},
        removal::RemovalCheck,
        responses::ResponseCheck,
        rpc::LeaderRpc,
        transfer::{LeadershipTransfer, LeadershipTransferError},
    },
    network::{
        peers::{PeerCallError, Peers},
        wire::{
            self,
            forward::{ForwardRequest, ForwardResponse},
        },
    },
    node::{
        leadership::{Leader, Leadership},
        monitor::{Monitor, NodeReport},
        status::{LeaderStatus, leader_status},
    },
    types::Applied,
};

/// Why a forwarded submission was not decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ForwardError {
    /// The leader is unreachable. Nothing was applied.
    Unreachable,
    /// The called node is not the leader. Nothing was applied.
    NotLeader {
        /// The current leader, if the called node knows it.
        leader: Option<u64>,
    },
    /// The called node cannot decode the submission, or does not accept it from this node. Nothing was applied.
    NotUnderstood,
    /// Error reported by the leader.
    Leader(ProposeError),
}

/// Why the leader did not answer a relayed message. Retries are safe: a message may be answered more than once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RelayError {
    /// The leader is unreachable or did not answer in time.
    Unreachable,
    /// The called node is not the leader, or was not long enough to answer.
    NotLeader {
        /// The current leader, if the called node knows it.
        leader: Option<u64>,
    },
    /// The called node leads but has no quorum.
    NoQuorum,
    /// The called node runs an incompatible version.
    NotUnderstood,
}

#[derive(Clone)]
pub(crate) struct Forwarder {
    pub(crate) peers: Arc<Peers>,
    pub(crate) meter: Arc<Meter>,
}

impl Forwarder {
    /// Forwards an encoded submission to `leader` and returns its outcome.
    pub(crate) async fn submit(&self, leader: u64, submission: &Bytes, deadline: Instant) -> Result<Applied, ForwardError> {
        self.meter.submissions_forwarded.increment();
        let remaining_ms = wire::remaining_ms(deadline);
        let request = wire::encode(&ForwardRequest::Submit { remaining_ms, submission: Cow::Borrowed(submission) });
        outcome_of(leader, self.send_submissions(leader, request, deadline).await?)
    }

    /// Forwards several submissions in one call, and returns their outcomes in order.
    pub(crate) async fn submit_all(
        &self,
        leader: u64,
        submissions: Vec<&[u8]>,
        deadline: Instant,
    ) -> Vec<Result<Applied, ForwardError>> {
        let (count, remaining_ms) = (submissions.len(), wire::remaining_ms(deadline));
        submissions.iter().for_each(|_| self.meter.submissions_forwarded.increment());
        let submissions = submissions.into_iter().map(serde_bytes::Bytes::new).collect();
        let request = wire::encode(&ForwardRequest::SubmitAll { remaining_ms, submissions });
        let error = match self.send_submissions(leader, request, deadline).await {
            Ok(ForwardResponse::All { responses }) if responses.len() == count => {
                return responses.into_iter().map(|response| outcome_of(leader, response)).collect();
            }
            Ok(ForwardResponse::NotUnderstood) => ForwardError::NotUnderstood,
            Ok(_) => ForwardError::Leader(ProposeError::Unknown),
            Err(error) => error,
        };
        vec![Err(error); count]
    }

    async fn send_submissions(&self, leader: u64, request: Bytes, deadline: Instant) -> Result<ForwardResponse, ForwardError> {
        let answer = self.peers.call(leader, Lane::Forward, request, deadline).await.map_err(|error| match error {
            PeerCallError::NotSent(_) => ForwardError::Unreachable,
            PeerCallError::Unknown(_) => ForwardError::Leader(ProposeError::Unknown),
        })?;
        wire::decode(&answer).map_err(|error| {
            tracing::warn!(leader, %error, "cannot decode the leader's answer to a submission");
            ForwardError::Leader(ProposeError::Unknown)
        })
    }

    /// Relays a message to `leader` and returns its response.
    pub(crate) async fn relay(&self, leader: u64, message: &Bytes, deadline: Instant) -> Result<Bytes, RelayError> {
        self.meter.messages_relayed.increment();
        let request = ForwardRequest::Relay { remaining_ms: wire::remaining_ms(deadline), message: Cow::Borrowed(message) };
        match self.call_leader(leader, "relayed message", &request, deadline).await? {
            ForwardResponse::Relayed { message } => Ok(message.into()),
            _ => Err(RelayError::NotUnderstood),
        }
    }

    /// Asks `leader` whether a node can be removed.
    pub(crate) async fn check_removal(
        &self,
        leader: u64,
        node: AuthorityNodeId,
        deadline: Instant,
    ) -> Result<Option<MissingQuorum>, RelayError> {
        let request = ForwardRequest::CheckRemoval { node, remaining_ms: wire::remaining_ms(deadline) };
        match self.call_leader(leader, "removal check", &request, deadline).await? {
            ForwardResponse::Removable => Ok(None),
            ForwardResponse::TooFewVoters { voters, silent } => Ok(Some(MissingQuorum { voters, silent })),
            _ => Err(RelayError::NotUnderstood),
        }
    }

    /// Asks `leader` which voters respond to it.
    pub(crate) async fn responding_nodes(&self, leader: u64, deadline: Instant) -> Result<BTreeSet<AuthorityNodeId>, RelayError> {
        let request = ForwardRequest::RespondingNodes { remaining_ms: wire::remaining_ms(deadline) };
        match self.call_leader(leader, "responding nodes", &request, deadline).await? {
            ForwardResponse::Responding { nodes } => Ok(nodes),
            _ => Err(RelayError::NotUnderstood),
        }
    }

    /// Asks `leader` for its view of the members.
    pub(crate) async fn leader_status(&self, leader: u64, deadline: Instant) -> Result<LeaderStatus, RelayError> {
        match self.call_leader(leader, "leader status", &ForwardRequest::LeaderStatus, deadline).await? {
            ForwardResponse::LeaderStatus { status } => Ok(status),
            _ => Err(RelayError::NotUnderstood),
        }
    }

    /// Sends a request that is safe to retry, and converts the failures that all such requests share. `name` is for the log.
    async fn call_leader(
        &self,
        leader: u64,
        name: &str,
        request: &ForwardRequest<'_>,
        deadline: Instant,
    ) -> Result<ForwardResponse, RelayError> {
        let Ok(response) = self.peers.call(leader, Lane::Forward, wire::encode(request), deadline).await else {
            return Err(RelayError::Unreachable);
        };
        match wire::decode(&response) {
            Ok(ForwardResponse::NotLeader { leader }) => Err(RelayError::NotLeader { leader }),
            Ok(ForwardResponse::NoQuorum) => Err(RelayError::NoQuorum),
            Ok(response) => Ok(response),
            Err(error) => {
                tracing::warn!(leader, request = name, %error, "cannot decode the leader's response");
                Err(RelayError::NotUnderstood)
            }
        }
    }

    /// Sends a request without side effects. If the other node refuses this one permanently, this node stops.
    /// Returns whether the other node leads with a quorum.
    pub(crate) async fn ping(&self, id: u64, deadline: Instant) -> bool {
        let request = wire::encode(&ForwardRequest::ReadIndex { remaining_ms: wire::remaining_ms(deadline) });
        let answer = self.peers.call(id, Lane::Forward, request, deadline).await;
        let answer = answer.inspect_err(|error| tracing::debug!(node = id, %error, "peer unreachable"));
        answer.is_ok_and(|answer| matches!(wire::decode(&answer), Ok(ForwardResponse::ReadAt { .. })))
    }

    /// Reads the wall clock of another node, in milliseconds since 1970. `None` if it does not answer by the deadline.
    pub(crate) async fn wall_clock(&self, id: u64, deadline: Instant) -> Option<u64> {
        let answer = self.peers.call(id, Lane::Forward, wire::encode(&ForwardRequest::WallClock), deadline).await.ok()?;
        match wire::decode(&answer) {
            Ok(ForwardResponse::WallClock { unix_ms }) => Some(unix_ms),
            _ => None,
        }
    }

    /// Reads the report of another node. `None` if it does not respond by the deadline.
    pub(crate) async fn report(&self, id: u64, deadline: Instant) -> Option<NodeReport> {
        let response = self.peers.call(id, Lane::Forward, wire::encode(&ForwardRequest::Report), deadline).await.ok()?;
        // A node may have returned to an older version since it was announced.
        Some(if let Ok(ForwardResponse::Report { report }) = wire::decode(&response) { report } else { NodeReport::default() })
    }

    /// Asks `leader` to transfer its leadership.
    pub(crate) async fn transfer(&self, leader: u64, to: Option<u64>, deadline: Instant) -> Result<u64, LeadershipTransferError> {
        let request = wire::encode(&ForwardRequest::TransferLeadership { to, remaining_ms: wire::remaining_ms(deadline) });
        let answer = self.peers.call(leader, Lane::Forward, request, deadline).await.map_err(|error| match error {
            PeerCallError::NotSent(_) => LeadershipTransferError::not_done(Unavailability::LeaderUnreachable),
            PeerCallError::Unknown(_) => LeadershipTransferError::unknown(Unavailability::LeaderUnreachable),
        })?;
        match wire::decode(&answer) {
            Ok(ForwardResponse::LeadershipTransferred { to }) => Ok(to),
            Ok(ForwardResponse::NotAVoter { node }) => Err(LeadershipTransferError::NotAVoter(node)),
            Ok(ForwardResponse::Silent { node }) => Err(LeadershipTransferError::Silent(node)),
            Ok(ForwardResponse::NoOtherVoter) => Err(LeadershipTransferError::NoOtherVoter),
            Ok(ForwardResponse::NoQuorum) => Err(LeadershipTransferError::not_done(Unavailability::NoQuorum)),
            Ok(ForwardResponse::NotUnderstood) => Err(LeadershipTransferError::not_done(Unavailability::NotUnderstood)),
            Ok(ForwardResponse::NotLeader { .. }) => Err(LeadershipTransferError::not_done(Unavailability::NoLeader)),
            Ok(_) => Err(LeadershipTransferError::unknown(Unavailability::NoLeader)),
            Err(error) => {
                tracing::warn!(leader, %error, "cannot decode the leader's answer to a leadership transfer");
                Err(LeadershipTransferError::unknown(Unavailability::NotUnderstood))
            }
        }
    }
}

fn outcome_of(leader: u64, response: ForwardResponse) -> Result<Applied, ForwardError> {
    Err(match response {
        ForwardResponse::Decided { outcome, revision, repeated } => return Ok(Applied { outcome, revision, repeated }),
        ForwardResponse::NotLeader { leader } => ForwardError::NotLeader { leader },
        ForwardResponse::NotUnderstood => {
            tracing::warn!(leader, "leader cannot decode a submission: run the same version on all nodes");
            ForwardError::NotUnderstood
        }
        ForwardResponse::NoQuorum => ForwardError::Leader(ProposeError::NoQuorum),
        ForwardResponse::Overloaded { retry_after_ms } => ForwardError::Leader(ProposeError::Overloaded { retry_after_ms }),
        ForwardResponse::TooLarge { bytes, bytes_max } => ForwardError::Leader(ProposeError::TooLarge { bytes, bytes_max }),
        _ => ForwardError::Leader(ProposeError::Unknown),
    })
}

/// Answers requests that other nodes forward.
pub(crate) struct ForwardServer {
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) reads: Arc<ReadIndex>,
    pub(crate) transfer: Arc<LeadershipTransfer>,
    pub(crate) leadership: Leadership,
    pub(crate) wall_clock: Arc<dyn WallClock>,
    pub(crate) relayed: Arc<dyn LeaderRpc>,
    pub(crate) removals: RemovalCheck,
    pub(crate) responses: ResponseCheck,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) meter: Arc<Meter>,
}

impl ForwardServer {
    /// Answers one request from node `caller`.
    pub(crate) async fn answer(&self, caller: u64, request: Bytes) -> Bytes {
        // Rare requests are boxed, because their large futures would otherwise be copied for each submission.
        let answer = match wire::decode::<ForwardRequest<'_>>(&request) {
            Ok(ForwardRequest::Submit { remaining_ms, submission }) => {
                let submission = request.slice_ref(&submission);
                self.submit(caller, submission, wire::deadline_in(remaining_ms)).await
            }
            Ok(ForwardRequest::SubmitAll { remaining_ms, submissions }) => {
                let deadline = wire::deadline_in(remaining_ms);
                let submit = |submission: &&serde_bytes::Bytes| self.submit(caller, request.slice_ref(submission), deadline);
                ForwardResponse::All { responses: join_all(submissions.iter().map(submit).collect::<Vec<_>>()).await }
            }
            Ok(ForwardRequest::ReadIndex { remaining_ms }) => self.read_index(wire::deadline_in(remaining_ms)).await,
            Ok(ForwardRequest::WallClock) => ForwardResponse::WallClock { unix_ms: self.wall_clock.now_unix_ms() },
            Ok(ForwardRequest::TransferLeadership { to, remaining_ms }) => {
                Box::pin(self.transfer(to, wire::deadline_in(remaining_ms))).await
            }
            Ok(ForwardRequest::Relay { remaining_ms, message }) => {
                let message = request.slice_ref(&message);
                Box::pin(self.relay(message, wire::deadline_in(remaining_ms))).await
            }
            Ok(ForwardRequest::CheckRemoval { node, remaining_ms }) => {
                match Box::pin(self.check_removal_as_leader(node, wire::deadline_in(remaining_ms))).await {
                    Ok(None) => ForwardResponse::Removable,
                    Ok(Some(MissingQuorum { voters, silent })) => ForwardResponse::TooFewVoters { voters, silent },
                    Err(RelayError::NoQuorum) => ForwardResponse::NoQuorum,
                    Err(_) => self.not_leader(),
                }
            }
            Ok(ForwardRequest::RespondingNodes { remaining_ms }) => {
                match Box::pin(self.responding_nodes_as_leader(wire::deadline_in(remaining_ms))).await {
                    Ok(nodes) => ForwardResponse::Responding { nodes },
                    Err(RelayError::NoQuorum) => ForwardResponse::NoQuorum,
                    Err(_) => self.not_leader(),
                }
            }
            Ok(ForwardRequest::Report) => ForwardResponse::Report { report: self.monitor.report() },
            Ok(ForwardRequest::LeaderStatus) => match self.status_as_leader() {
                Ok(status) => ForwardResponse::LeaderStatus { status },
                Err(_) => self.not_leader(),
            },
            Err(error) => {
                tracing::warn!(%error, "cannot decode a request from another node");
                ForwardResponse::NotUnderstood
            }
        };
        wire::encode(&answer)
    }

    fn not_leader(&self) -> ForwardResponse {
        let leader = match self.leadership.leader() {
            Leader::Other(leader) => Some(leader),
            Leader::Own | Leader::Unknown => None,
        };
        ForwardResponse::NotLeader { leader }
    }

    async fn submit(&self, caller: u64, submission: Bytes, deadline: Instant) -> ForwardResponse {
        self.meter.submissions_received.increment();
        if let Err(refusal) = check_submission(caller, &submission) {
            tracing::warn!(caller, refusal, "rejected a submission from another node");
            return ForwardResponse::NotUnderstood;
        }
        match self.proposer.propose(submission, deadline).await {
            Ok(Applied { outcome, revision, repeated }) => ForwardResponse::Decided { outcome, revision, repeated },
            Err(ProposeError::NotLeader) => self.not_leader(),
            Err(ProposeError::NoQuorum) => ForwardResponse::NoQuorum,
            Err(ProposeError::Overloaded { retry_after_ms }) => ForwardResponse::Overloaded { retry_after_ms },
            Err(ProposeError::TooLarge { bytes, bytes_max }) => ForwardResponse::TooLarge { bytes, bytes_max },
            Err(ProposeError::Unknown | ProposeError::Stopped) => ForwardResponse::Unknown,
        }
    }

    async fn read_index(&self, deadline: Instant) -> ForwardResponse {
        match timeout_at(deadline, self.reads.round_as_leader()).await {
            Ok(Ok(index)) => ForwardResponse::ReadAt { index },
            Err(_) | Ok(Err(RoundError::Unavailable(Unavailability::NoQuorum))) => ForwardResponse::NoQuorum,
            Ok(Err(_)) => self.not_leader(),
        }
    }

    async fn relay(&self, message: Bytes, deadline: Instant) -> ForwardResponse {
        match self.answer_as_leader(message, deadline).await {
            Ok(message) => ForwardResponse::Relayed { message: message.into() },
            Err(RelayError::NoQuorum) => ForwardResponse::NoQuorum,
            Err(_) => self.not_leader(),
        }
    }

    /// Answers a message if this node leads. A quorum must confirm the leadership first: if a partitioned former leader answered,
    /// the caller would believe that the current leader has received the message.
    pub(crate) async fn answer_as_leader(&self, message: Bytes, deadline: Instant) -> Result<Bytes, RelayError> {
        match timeout_at(deadline, self.reads.round_as_leader()).await {
            Ok(Ok(_)) => {}
            Err(_) | Ok(Err(RoundError::Unavailable(Unavailability::NoQuorum))) => return Err(RelayError::NoQuorum),
            Ok(Err(_)) => return Err(RelayError::NotLeader { leader: None }),
        }
        let answered = timeout_at(deadline, self.relayed.answer(message)).await.ok().flatten();
        answered.ok_or(RelayError::NotLeader { leader: None })
    }

    /// Checks whether a node can be removed, if this node leads. `None` if it can.
    pub(crate) async fn check_removal_as_leader(
        &self,
        node: AuthorityNodeId,
        deadline: Instant,
    ) -> Result<Option<MissingQuorum>, RelayError> {
        check_result(timeout_at(deadline, self.removals.run(node)).await)
    }

    /// Finds the voters that respond, if this node leads.
    pub(crate) async fn responding_nodes_as_leader(&self, deadline: Instant) -> Result<BTreeSet<AuthorityNodeId>, RelayError> {
        check_result(timeout_at(deadline, self.responses.run()).await)
    }

    /// This node's view of the members, if it leads. It needs no quorum: a lost quorum is part of the status.
    pub(crate) fn status_as_leader(&self) -> Result<LeaderStatus, RelayError> {
        leader_status(&self.leadership.metrics()).ok_or(RelayError::NotLeader { leader: None })
    }

    async fn transfer(&self, to: Option<u64>, deadline: Instant) -> ForwardResponse {
        match self.transfer.to(to, deadline).await {
            Ok(to) => ForwardResponse::LeadershipTransferred { to },
            Err(LeadershipTransferError::NotAVoter(node)) => ForwardResponse::NotAVoter { node },
            Err(LeadershipTransferError::Silent(node)) => ForwardResponse::Silent { node },
            Err(LeadershipTransferError::NoOtherVoter) => ForwardResponse::NoOtherVoter,
            Err(LeadershipTransferError::Unavailable { fate: RequestOutcome::Unknown, .. }) => ForwardResponse::Unknown,
            Err(LeadershipTransferError::Unavailable { reason: Unavailability::NoQuorum, fate: RequestOutcome::NotDone }) => {
                ForwardResponse::NoQuorum
            }
            Err(
                LeadershipTransferError::Unavailable { fate: RequestOutcome::NotDone, .. } | LeadershipTransferError::Stopped,
            ) => self.not_leader(),
        }
    }
}

/// The result of a check that only the leader can run.
fn check_result<T>(checked: Result<Result<T, RoundError>, Elapsed>) -> Result<T, RelayError> {
    match checked {
        Ok(Ok(found)) => Ok(found),
        Err(_) | Ok(Err(RoundError::Unavailable(Unavailability::NoQuorum))) => Err(RelayError::NoQuorum),
        Ok(Err(_)) => Err(RelayError::NotLeader { leader: None }),
    }
}

/// Validates a forwarded submission before it is logged. A committed entry that no node can decode would stop every node
/// permanently. A node may submit only on its own behalf, and a duty only on the leader, which forwards nothing.
fn check_submission(caller: u64, submission: &[u8]) -> Result<(), String> {
    let submission: Submission = encoding::decode(submission).map_err(|error| error.to_string())?;
    // They would remove all other nodes without a change of the Raft membership.
    if let Command::Cluster(cluster::Command::Restore { .. } | cluster::Command::Recover { .. }) = submission.command {
        return Err(format!("node {caller} may not submit a command that is only for stopped nodes"));
    }
    match submission.actor {
        Actor::AuthorityNode(AuthorityNodeId(actor)) if actor == caller => Ok(()),
        actor @ (Actor::AuthorityNode(_) | Actor::Duty(_)) => Err(format!("node {caller} may not submit as {actor}")),
        Actor::Founder | Actor::Token(_) | Actor::User { .. } | Actor::SignIn(_) | Actor::Joiner | Actor::Server(_) => Ok(()),
    }
}
