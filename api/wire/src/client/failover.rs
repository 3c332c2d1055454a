//! Tries the nodes in turn, and decides which errors are worth another node or another round.

use std::{
    pin::pin,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use bursar_macros::boxed;
use hyper::header::{ETAG, LOCATION, RETRY_AFTER};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    Answer, Call, Client, ClientError, Failure, NodeFailure, NodeUrl,
    connection::{Reply, Reuse},
    millis,
};
use crate::{Problem, header, problem::code};

/// The maximum number of rounds over all nodes while they report temporary errors.
pub(super) const ROUNDS_MAX: u32 = 4;
/// The pause between two rounds if no node sends `Retry-After`.
pub(super) const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// The longest `Retry-After` that the client waits for. If it is longer, the request fails.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);
/// The least time for another round while waiting for a quorum. In less time, the error of a node may arrive too late, and the
/// outcome of a change would be unknown.
const QUORUM_ROUND_MIN: Duration = Duration::from_secs(1);

impl Client {
    /// Tries the nodes in turn until one returns a final response or the request times out.
    #[boxed]
    pub(super) async fn send_with_failover(&self, call: &Call) -> Result<Answer, ClientError> {
        let deadline = Instant::now() + self.shared.config.timeout;
        let mut failures = Failures::default();
        let mut rounds = 0;
        while rounds < ROUNDS_MAX {
            let mut round = Round { waits_for_quorum: self.shared.config.wait_for_quorum, ..Round::default() };
            for (turn, index) in self.node_order().enumerate() {
                if Instant::now() >= deadline {
                    return Err(failures.into_error(call));
                }
                let sends = AtomicU32::new(0);
                let attempt = self.attempt(index, call, self.attempt_deadline(turn, deadline), deadline, &sends).await;
                let sends = sends.into_inner();
                // A response says nothing about an earlier connection that broke after the request was sent on it.
                failures.may_be_done |= sends > 1;
                let failure = match attempt {
                    Ok(answer) => return Ok(answer),
                    Err(Attempt::Final(error)) => return Err(failures.ending_with(error, call)),
                    Err(Attempt::Temporary { failure, retry_after }) => {
                        round.note(&failure, retry_after);
                        failures.may_be_done |= sends > 0 && failure.may_be_done();
                        failure
                    }
                };
                if round.lacks_quorum && matches!(failure, Failure::Refused(_)) {
                    // Try this node last in the next round: it then has all the time that unreachable nodes do not need.
                    self.prefer((index + 1) % self.nodes().len());
                }
                failures.note(self.shared.config.nodes[index].clone(), failure);
                if call.once && failures.may_be_done {
                    return Err(failures.into_error(call));
                }
            }
            let least = if round.lacks_quorum { QUORUM_ROUND_MIN } else { Duration::ZERO };
            let Some(pause) = round.pause().filter(|pause| Instant::now() + *pause + least < deadline) else { break };
            sleep(pause).await;
            // The number of rounds is not limited while waiting for a quorum.
            rounds += u32::from(!round.lacks_quorum);
        }
        Err(failures.into_error(call))
    }

    pub(super) fn node_order(&self) -> impl Iterator<Item = usize> + use<> {
        let count = self.shared.connections.len();
        let first = self.shared.preferred.load(Ordering::Relaxed);
        (0..count).map(move |step| (first + step) % count)
    }

    /// The deadline of an attempt. The remaining time is shared between the nodes not yet tried, so that an unresponsive node
    /// cannot use all of it.
    pub(super) fn attempt_deadline(&self, turn: usize, deadline: Instant) -> Instant {
        let now = Instant::now();
        let waiting = self.shared.connections.len().saturating_sub(turn).max(1);
        let share = deadline.saturating_duration_since(now) / u32::try_from(waiting).unwrap_or(u32::MAX);
        now + share.min(self.shared.config.attempt_timeout)
    }

    /// Sends the request to one node, and counts in `sends` the connections on which it is sent. A request that must not be
    /// repeated is waited for beyond the node's share of the time.
    async fn attempt(
        &self,
        index: usize,
        call: &Call,
        attempt_deadline: Instant,
        deadline: Instant,
        sends: &AtomicU32,
    ) -> Result<Answer, Attempt> {
        let started = Instant::now();
        let until = if call.once { deadline.min(started + self.shared.config.attempt_timeout) } else { attempt_deadline };
        let node = &self.shared.config.nodes[index];
        let reuse = if call.once { Reuse::Never } else { Reuse::Idle };
        let mut exchange = pin!(self.shared.connections[index].exchange(reuse, || {
            sends.fetch_add(1, Ordering::Relaxed);
            self.request(node, call, until)
        }));
        let is_sent = || sends.load(Ordering::Relaxed) > 0;
        let outcome = match timeout_at(attempt_deadline, &mut exchange).await {
            Err(_) if is_sent() => timeout_at(until, exchange).await,
            outcome => outcome,
        };
        let waited_ms = millis(started.elapsed());
        let failure = match outcome {
            Ok(Ok(reply)) => {
                let answer = self.classify_response(node, reply, call)?;
                self.prefer(index);
                return Ok(answer);
            }
            Ok(Err(failure)) => failure,
            Err(_) if is_sent() => Failure::Silent { waited_ms },
            Err(_) => Failure::NotConnected { waited_ms },
        };
        Err(Attempt::Temporary { failure, retry_after: None })
    }

    pub(super) fn prefer(&self, index: usize) {
        self.shared.preferred.store(index, Ordering::Relaxed);
    }

    /// Separates successful responses, final errors, and temporary errors, after which another node or a later attempt may
    /// succeed.
    pub(super) fn classify_response(&self, node: &NodeUrl, reply: Reply, call: &Call) -> Result<Answer, Attempt> {
        let text = |name: &str| Some(reply.headers.get(name)?.to_str().ok()?.to_owned());
        let answer = Answer {
            node: node.clone(),
            status: reply.status.as_u16(),
            revision: text(header::REVISION),
            leader: text(header::LEADER).and_then(|leader| leader.parse().ok()),
            etag: text(ETAG.as_str()).map(|etag| changed_cursor(&etag).to_owned()),
            location: text(LOCATION.as_str()),
            body: reply.body.clone(),
        };
        if reply.status.is_success() || call.accepted_status == Some(reply.status) {
            self.note_revision(answer.revision.as_deref());
            return Ok(answer);
        }
        let Ok(problem) = serde_json::from_slice::<Problem>(&answer.body) else {
            // The response comes from a proxy or another program.
            let failure = Failure::NoProblem { status: answer.status };
            return Err(if reply.status.is_server_error() {
                Attempt::Temporary { failure, retry_after: None }
            } else {
                Attempt::Final(ClientError::Malformed { node: answer.node, status: answer.status, detail: failure.to_string() })
            });
        };
        let is_worth_another_node = is_temporary(answer.status) || (call.differs_by_node && is_missing(answer.status));
        // After too many failures to sign in, trying other nodes would evade the delay.
        if !is_worth_another_node || problem.code == code::SIGN_IN_DELAYED {
            let (node, problem, request) = (answer.node, Box::new(problem), call.changes.clone());
            return Err(Attempt::Final(ClientError::Problem { node, problem, request }));
        }
        let retry_after = text(RETRY_AFTER.as_str()).and_then(|seconds| seconds.parse().ok()).or(problem.retry_after_seconds);
        let (failure, retry_after) = (Failure::Refused(Box::new(problem)), retry_after.map(Duration::from_secs));
        Err(Attempt::Temporary { failure, retry_after })
    }
}

/// Why an attempt failed.
pub(super) enum Attempt {
    /// Other nodes and later attempts would fail as well.
    Final(ClientError),
    /// A temporary error.
    Temporary { failure: Failure, retry_after: Option<Duration> },
}

/// The result of trying every node once.
#[derive(Default)]
struct Round {
    /// Whether to retry while there is no quorum.
    waits_for_quorum: bool,
    /// Whether a node is down or reports that there is no quorum. Always false unless `waits_for_quorum` is set.
    lacks_quorum: bool,
    /// Whether a retry would only delay the error.
    is_futile: bool,
    retry_after: Duration,
}

impl Round {
    fn note(&mut self, failure: &Failure, retry_after: Option<Duration>) {
        if self.waits_for_quorum && failure.may_lack_quorum() {
            // `Retry-After` is ignored: the node itself waits for the quorum during the next attempt.
            self.lacks_quorum = true;
            return;
        }
        self.retry_after = self.retry_after.max(retry_after.unwrap_or_default());
        // This node has already waited for the quorum or the server, or does not have the file, so a retry would only delay the
        // error.
        let has_waited = |problem: &Problem| matches!(problem.code.as_str(), code::NO_QUORUM | code::SERVER_UNREACHABLE);
        self.is_futile |= matches!(failure, Failure::Refused(problem) if has_waited(problem) || !is_temporary(problem.status));
    }

    /// The pause before the next round, or `None` if there should be no further round.
    fn pause(&self) -> Option<Duration> {
        let worthwhile = !self.is_futile && self.retry_after <= RETRY_AFTER_MAX;
        worthwhile.then(|| self.retry_after.max(ROUND_PAUSE))
    }
}

/// The last failure of each node.
#[derive(Default)]
pub(super) struct Failures {
    last: Vec<NodeFailure>,
    /// Whether any attempt may have carried out the request.
    may_be_done: bool,
}

impl Failures {
    pub(super) fn note(&mut self, node: NodeUrl, failure: Failure) {
        self.last.retain(|former| former.node != node);
        self.last.push(NodeFailure { node, failure });
    }

    /// Whether a node has responded with an error.
    pub(super) fn has_refusal(&self) -> bool {
        self.last.iter().any(|failed| matches!(failed.failure, Failure::Refused(_)))
    }

    /// A node checks the credentials before it looks for the outcome of an earlier attempt, which may have revoked them.
    fn ending_with(mut self, error: ClientError, call: &Call) -> ClientError {
        match error {
            ClientError::Problem { node, problem, request: Some(_) }
                if self.may_be_done && matches!(problem.status, 401 | 403) =>
            {
                self.note(node, Failure::Refused(problem));
                self.into_error(call)
            }
            error => error,
        }
    }

    /// An unknown outcome takes precedence over all other errors. Otherwise, a problem document from a node is more useful than
    /// connection errors.
    pub(super) fn into_error(mut self, call: &Call) -> ClientError {
        if let Some(request) = call.changes.clone().filter(|_| self.may_be_done) {
            return ClientError::OutcomeUnknown { request, failures: self.last };
        }
        match self.last.iter().rposition(|failed| matches!(failed.failure, Failure::Refused(_))) {
            Some(refused) => match self.last.swap_remove(refused) {
                NodeFailure { node, failure: Failure::Refused(problem) } => {
                    ClientError::Problem { node, problem, request: call.changes.clone() }
                }
                other => ClientError::Unreachable { failures: vec![other] },
            },
            None => ClientError::Unreachable { failures: self.last },
        }
    }
}

/// Whether an error status is temporary, so that another node or a later attempt may succeed.
pub(super) const fn is_temporary(status: u16) -> bool {
    matches!(status, 429 | 502 | 503 | 504)
}

/// Whether an error status may mean that the node lacks a file, or has only its beginning.
const fn is_missing(status: u16) -> bool {
    matches!(status, 404 | 409 | 416)
}

/// The cursor in an entity tag. The tag of a read also contains a digest of the response after a dot.
fn changed_cursor(etag: &str) -> &str {
    let bare = etag.trim_matches('"');
    bare.split_once('.').map_or(bare, |(own, _)| own)
}
