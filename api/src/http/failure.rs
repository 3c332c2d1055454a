//! Converts every error into an HTTP response with RFC 9457 problem details.

mod archives;
mod backups;
mod certificates;
mod fleet;
mod named;
mod releases;
mod sign_in;

use std::time::Duration;

use axum::{
    http::{HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use bursar_domain::{AuthorityNodeId, Class, Cursor, ObjectRef, Rejection, Revision, State, Timestamp};
use bursar_wire::{
    Fate, FieldError, Problem, media,
    problem::{Blocker, code},
};

use crate::{
    auth::refusals::{self, Refused},
    backends::authority::{JournalError, MissingQuorum, ReadError, RequestOutcome, SubmitError, TransferError, Unavailability},
};

/// The page token belongs to another list, filter or sort order. Status 400.
const INVALID_PAGE_TOKEN: &str = "invalid_page_token";
/// `Accept` names no media type that the path can produce. Status 406.
const NOT_ACCEPTABLE: &str = "not_acceptable";
/// The request body did not arrive before the timeout. Status 408.
const TOO_SLOW: &str = "too_slow";
/// The cluster has reached the limit of objects of a kind. Status 409.
const TOO_MANY_OBJECTS: &str = "too_many_objects";

/// An error response: the problem document and additional headers.
#[derive(Debug)]
pub(crate) struct Failure {
    problem: Box<Problem>,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl Failure {
    fn new(status: StatusCode, code: &str, title: &str, detail: impl Into<String>) -> Self {
        Problem::new(status.as_u16(), code, title, detail).into()
    }

    /// Whether the cluster could not decide or confirm the request in time.
    pub(crate) fn is_unavailable(&self) -> bool {
        self.problem.status == StatusCode::SERVICE_UNAVAILABLE
    }

    /// A command that the ledger rejected when it was decided on `state`.
    pub(crate) fn refused(rejection: &Rejection, state: &State) -> Self {
        let failure = Self::from(Problem::of(rejection, state.cursor()));
        if rejection.class() == Class::Unauthenticated { failure.challenge() } else { failure }
    }

    pub(crate) fn not_found(object: ObjectRef, state: &State) -> Self {
        Self::refused(&Rejection::NotFound { object }, state)
    }

    pub(crate) fn no_such_path(path: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, code::NOT_FOUND, "Path not found", format!("{path} does not exist."))
            .hint("See /api/v1/openapi.json for all paths.")
    }

    pub(crate) fn method_not_allowed(method: &str) -> Self {
        let detail = format!("This path does not support {method}.");
        Self::new(StatusCode::METHOD_NOT_ALLOWED, code::METHOD_NOT_ALLOWED, "Method not allowed", detail)
            .hint("Use one of the methods in the Allow header.")
    }

    pub(crate) fn malformed(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, code::MALFORMED, "Malformed request", detail)
            .hint("See /api/v1/openapi.json for the format of the request.")
    }

    /// An invalid query parameter, field or other named part of the request.
    pub(crate) fn malformed_part(fault: FieldError) -> Self {
        Self::malformed(format!("{fault}.")).field_error(fault)
    }

    pub(crate) fn invalid_page_token() -> Self {
        let fault = FieldError::new("?page_token", "does not belong to this list with this filter and sort order");
        let title = "Malformed request";
        Self::new(StatusCode::BAD_REQUEST, INVALID_PAGE_TOKEN, title, format!("{fault}."))
            .hint("Request the first page again, without page_token.")
            .field_error(fault)
    }

    pub(crate) fn too_large(bytes_max: u64) -> Self {
        let detail = format!("The request body exceeds {bytes_max} bytes.");
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, code::TOO_LARGE, "Request too large", detail)
            .hint("Split it into smaller requests.")
    }

    /// `kind` is in the plural.
    pub(crate) fn too_many_objects(kind: &str, max: usize) -> Self {
        let detail = format!("The cluster has reached the limit of {max} {kind}.");
        Self::new(StatusCode::CONFLICT, TOO_MANY_OBJECTS, "Too many objects", detail)
            .hint(&format!("Remove {kind} that are no longer needed."))
    }

    pub(crate) fn too_slow() -> Self {
        Self::new(StatusCode::REQUEST_TIMEOUT, TOO_SLOW, "Request timeout", "The request body did not arrive in time.")
            .hint("Nothing was changed. Retry the request.")
    }

    pub(crate) fn unsupported_media_type() -> Self {
        let title = "Unsupported media type";
        Self::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, code::UNSUPPORTED_MEDIA_TYPE, title, "The body must be JSON.")
            .hint("Send Content-Type: application/json.")
    }

    pub(crate) fn not_acceptable(kinds: &str) -> Self {
        let detail = format!("The response is available as {kinds}.");
        Self::new(StatusCode::NOT_ACCEPTABLE, NOT_ACCEPTABLE, "Not acceptable", detail).hint("Name one of them in Accept.")
    }

    pub(crate) fn unauthenticated(detail: &str) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, code::UNAUTHENTICATED, "No valid credential", detail)
            .hint("Send a valid token: Authorization: Bearer <token>.")
            .challenge()
    }

    /// The cursor has an epoch other than the cluster's: the cluster was restored since.
    pub(crate) fn foreign_epoch(cursor: Cursor, state: &State) -> Self {
        let detail = format!("Cursor {cursor} has epoch {}, but the cluster is in epoch {}.", cursor.epoch, state.epoch());
        Self::new(StatusCode::CONFLICT, code::FOREIGN_EPOCH, "The cluster was restored", detail)
            .hint("Read all objects again and continue from the revision of that read.")
            .at_revision(state.cursor())
    }

    /// The cursor is greater than the last revision.
    pub(crate) fn cursor_beyond_end(cursor: Cursor, state: &State) -> Self {
        let detail = format!("Cursor {cursor} is beyond the last revision, {}.", state.cursor());
        Self::new(StatusCode::CONFLICT, code::CURSOR_BEYOND_END, "The cursor is beyond the end", detail)
            .hint("Use a cursor that this cluster returned. This one may belong to another cluster.")
            .at_revision(state.cursor())
    }

    /// The journal before `floor` was deleted.
    pub(crate) fn gone(cursor: Cursor, floor: Cursor) -> Self {
        let detail = format!("Cursor {cursor} is before {floor}, the start of the retained history.");
        Self::new(StatusCode::GONE, code::GONE, "History no longer retained", detail).hint(crate::events::GONE_HINT)
    }

    pub(crate) fn gone_by(time: Timestamp, floor: Cursor) -> Self {
        let detail = format!("{time} is before {floor}, the start of the retained history.");
        Self::new(StatusCode::GONE, code::GONE, "History no longer retained", detail).hint(crate::events::GONE_HINT)
    }

    /// The original request succeeded, but its object was removed before the retry.
    pub(crate) fn removed_since(object: ObjectRef, state: &State) -> Self {
        let detail = format!("The original request succeeded, but {object} has been removed since.");
        let failure = Self::new(StatusCode::GONE, code::GONE, "The object was removed", detail)
            .hint("Use a new Idempotency-Key for a new request.")
            .fate(Fate::Done)
            .at_revision(state.cursor());
        failure.about(object)
    }

    /// Removing `node` would leave fewer reachable voters than a quorum.
    pub(crate) fn too_few_voters(node: AuthorityNodeId, shortage: &MissingQuorum, state: &State) -> Self {
        let MissingQuorum { voters, silent } = shortage;
        let (answering, needed) = (voters.len() - silent.len(), voters.len() / 2 + 1);
        let located = |id: &AuthorityNodeId| match state.authority_nodes().get(*id) {
            Some(node) => format!("{id} at {}", node.peer_address),
            None => id.to_string(),
        };
        let unreachable: Vec<_> = silent.iter().map(located).collect();
        let detail = format!(
            "Removing {node} would lose the quorum: {answering} of the {} remaining voters are reachable, {needed} are needed. \
             Unreachable: {}.",
            voters.len(),
            unreachable.join(" and "),
        );
        let first = silent.first().map(|first| first.0).unwrap_or_default();
        let hint = format!("Start the unreachable nodes, or remove them first, e.g. `bursar cluster remove {first}`.");
        let mut failure = Self::new(StatusCode::CONFLICT, code::TOO_FEW_VOTERS, "Too few reachable voters", detail)
            .hint(&hint)
            .at_revision(state.cursor())
            .about(node.into());
        let blocker = |id: &AuthorityNodeId| {
            let name = state.authority_nodes().get(*id).map(|node| node.peer_address.to_string()).unwrap_or_default();
            Blocker { kind: ObjectRef::from(*id).kind().to_owned(), id: id.0, name }
        };
        failure.problem.blockers = silent.iter().map(blocker).collect();
        failure
    }

    /// A retry of a request whose response contained a secret, which is shown only once.
    pub(crate) fn already_issued(object: ObjectRef, state: &State) -> Self {
        let detail = format!("The original request created {object}. Its secret is shown only once.");
        let failure = Self::new(StatusCode::CONFLICT, code::ALREADY_ISSUED, "Already issued", detail)
            .hint("If the first response was lost, revoke it and issue another one with a new Idempotency-Key.")
            .fate(Fate::Done)
            .at_revision(state.cursor());
        failure.about(object)
    }

    /// This node has reached one of its limits on concurrent work.
    pub(crate) fn overloaded(detail: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code::OVERLOADED, "Overloaded", detail)
            .hint("Nothing was changed. Retry after the time in Retry-After, or use another node.")
            .fate(Fate::NotDone)
            .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
    }

    /// Like [`overloaded`](Self::overloaded), for a limit of `max` times `what`.
    pub(crate) fn at_limit(max: usize, what: &str) -> Self {
        Self::overloaded(&format!("This node has reached its limit of {max} {what}."))
    }

    pub(crate) fn stopping() -> Self {
        let title = "The node is shutting down";
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code::STOPPING, title, "This node no longer accepts requests.")
            .hint("Use another node.")
            .fate(Fate::NotDone)
            .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
    }

    /// No quorum has confirmed that this node is up to date for the time `since`, or at all since it started.
    pub(crate) fn unconfirmed(since: Option<Duration>) -> Self {
        let since = since.map_or("since it started".to_owned(), |since| format!("for {} s", since.as_secs()));
        let detail = format!("No quorum has confirmed {since} that this node is up to date. It may have missed recent events.");
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code::BEHIND, "The node may be behind", detail)
            .hint("Resume at another node from your last cursor.")
            .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
    }

    /// The request was decided, but this node did not apply the decision in time to show its result.
    pub(crate) fn not_applied_yet(decided: Revision, state: &State) -> Self {
        let detail = format!("The request was decided at revision {decided}, but this node is at revision {}.", state.revision());
        Self::new(StatusCode::GATEWAY_TIMEOUT, code::OUTCOME_UNKNOWN, "Outcome unknown", detail)
            .hint(RETRY_SAME_KEY)
            .fate(Fate::Unknown)
            .at_revision(state.cursor())
            .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
    }

    pub(crate) fn missing_key(error: bursar_protocol::MissingKey) -> Self {
        let detail = format!("This node cannot write a backup: {error}.");
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, code::INTERNAL, "A key is missing", detail).hint("Use another node.")
    }

    pub(crate) fn not_founded(state: &State) -> Self {
        Self::refused(&Rejection::NotFounded, state)
    }

    pub(crate) fn hint(mut self, hint: &str) -> Self {
        self.problem.hint = Some(hint.to_owned());
        self
    }

    pub(crate) fn detail(mut self, detail: String) -> Self {
        self.problem.detail = detail;
        self
    }

    pub(crate) fn field_error(mut self, error: FieldError) -> Self {
        self.problem.errors.push(error);
        self
    }

    pub(crate) fn into_problem(self) -> Problem {
        *self.problem
    }

    fn about(mut self, object: ObjectRef) -> Self {
        self.problem.object = Some(object.into());
        self
    }

    fn at_revision(mut self, cursor: Cursor) -> Self {
        self.problem.revision = Some(cursor.to_string());
        self
    }

    fn challenge(mut self) -> Self {
        self.headers.push((header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"bursar\"")));
        self
    }

    fn fate(mut self, fate: Fate) -> Self {
        self.problem.fate = Some(fate);
        self
    }

    /// Sets `Retry-After`, rounded up to whole seconds.
    fn retry_after_ms(mut self, milliseconds: u64) -> Self {
        self.problem.retry_after_seconds = Some(milliseconds.div_ceil(1_000).max(1));
        self
    }
}

/// `Retry-After` where no better estimate is known, in milliseconds.
const DEFAULT_RETRY_AFTER_MS: u64 = 1_000;

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self { problem: Box::new(problem), headers: Vec::new() }
    }
}

impl From<FieldError> for Failure {
    fn from(fault: FieldError) -> Self {
        Problem::from(fault).into()
    }
}

impl From<SubmitError> for Failure {
    fn from(error: SubmitError) -> Self {
        let fate = match error {
            SubmitError::Unavailable { fate, .. } | SubmitError::Stopped { fate } => fate,
            SubmitError::Overloaded { .. } | SubmitError::TooLarge { .. } => RequestOutcome::NotDone,
        };
        let (known, remedy) = match fate {
            RequestOutcome::NotDone => ("The request was not carried out", NOTHING_CHANGED),
            RequestOutcome::Unknown => ("The outcome of the request is unknown", RETRY_SAME_KEY),
        };
        let detail = format!("{known}: {error}.");
        let failure = match (error, fate) {
            (SubmitError::Overloaded { retry_after_ms }, _) => {
                Self::new(StatusCode::TOO_MANY_REQUESTS, code::OVERLOADED, "Overloaded", detail)
                    .hint("Nothing was changed. Retry after the time in Retry-After.")
                    .retry_after_ms(retry_after_ms)
            }
            (SubmitError::TooLarge { bytes_max, .. }, _) => Self::too_large(bytes_max),
            (SubmitError::Unavailable { reason: reason @ Unavailability::NotUnderstood, .. }, RequestOutcome::NotDone) => {
                unavailable(reason, detail).hint(SAME_VERSION)
            }
            (SubmitError::Unavailable { reason, .. }, RequestOutcome::NotDone) => unavailable(reason, detail).hint(remedy),
            // A missing quorum is reported as such even where the outcome is unknown: it is what the operator has to fix.
            (SubmitError::Unavailable { reason: reason @ (Unavailability::NoQuorum | Unavailability::NoLeader), .. }, _) => {
                unavailable(reason, detail).hint(remedy)
            }
            (SubmitError::Stopped { .. }, RequestOutcome::NotDone) => Self::stopping(),
            (SubmitError::Unavailable { .. } | SubmitError::Stopped { .. }, RequestOutcome::Unknown) => {
                Self::new(StatusCode::GATEWAY_TIMEOUT, code::OUTCOME_UNKNOWN, "Outcome unknown", detail)
                    .hint(remedy)
                    .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
            }
        };
        failure.fate(reported_outcome(fate))
    }
}

const fn reported_outcome(fate: RequestOutcome) -> Fate {
    match fate {
        RequestOutcome::NotDone => Fate::NotDone,
        RequestOutcome::Unknown => Fate::Unknown,
    }
}

const NOTHING_CHANGED: &str = "Nothing was changed. Retry the request, or use another node.";
const SAME_VERSION: &str = "Nothing was changed. Run the same version on all nodes, or use a node with the leader's version.";
const RETRY_SAME_KEY: &str = "It may have been carried out. Retry it with the same Idempotency-Key: it is not carried out twice.";
/// A leadership transfer is not recorded in the ledger, so an `Idempotency-Key` cannot protect it from being repeated.
const CHECK_LEADER: &str = "Check the leader at /api/v1/status before you retry: a retry transfers the leadership again.";

impl Failure {
    /// A read that a change depends on failed. It is reported as a failed change: the change was not decided.
    pub(crate) fn undecided(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable { waited_ms, reason } => {
                SubmitError::Unavailable { waited_ms, reason, fate: RequestOutcome::NotDone }.into()
            }
            ReadError::Stopped => SubmitError::Stopped { fate: RequestOutcome::NotDone }.into(),
            ReadError::Behind { .. } => error.into(),
        }
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        // Changes read too, for instance to validate a token.
        let detail = format!("The node cannot serve the request: {error}.");
        let failure = match error {
            ReadError::Unavailable { reason: reason @ Unavailability::NotUnderstood, .. } => {
                unavailable(reason, detail).hint(SAME_VERSION)
            }
            ReadError::Unavailable { reason, .. } => unavailable(reason, detail)
                .hint("Retry the request, use another node, or allow stale data with consistency=stale."),
            ReadError::Behind { .. } => Self::new(StatusCode::SERVICE_UNAVAILABLE, code::BEHIND, "The node is behind", detail)
                .hint("Retry the request, or read with consistency=linearizable.")
                .retry_after_ms(DEFAULT_RETRY_AFTER_MS),
            ReadError::Stopped => Self::stopping(),
        };
        failure.fate(Fate::NotDone)
    }
}

impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Self {
        let fate = match error {
            TransferError::Unavailable { fate, .. } | TransferError::Stopped { fate } => fate,
            TransferError::NotAVoter { .. } | TransferError::Silent { .. } | TransferError::NoOtherVoter => {
                RequestOutcome::NotDone
            }
        };
        let known = match fate {
            RequestOutcome::NotDone => "The leadership was not transferred",
            RequestOutcome::Unknown => "The outcome of the leadership transfer is unknown",
        };
        let detail = format!("{known}: {error}.");
        let failed = || Self::new(StatusCode::CONFLICT, code::TRANSFER_FAILED, "Leadership transfer failed", detail.clone());
        match error {
            TransferError::NotAVoter { node } => {
                failed().about(node.into()).hint("Choose one of the voters listed at /api/v1/status.")
            }
            TransferError::Silent { node } => failed()
                .about(node.into())
                .hint("Start it, check that the leader can reach it and wait until it has caught up, or choose another voter."),
            TransferError::NoOtherVoter => failed().hint("Add another authority node first."),
            TransferError::Unavailable { reason, fate: RequestOutcome::Unknown, .. } => {
                unavailable(reason, detail).hint(CHECK_LEADER).fate(Fate::Unknown)
            }
            TransferError::Unavailable { reason: reason @ Unavailability::NotUnderstood, .. } => {
                unavailable(reason, detail).hint(SAME_VERSION).fate(Fate::NotDone)
            }
            TransferError::Unavailable { reason, .. } => unavailable(reason, detail).hint(NOTHING_CHANGED).fate(Fate::NotDone),
            TransferError::Stopped { fate: RequestOutcome::Unknown } => Self::stopping().hint(CHECK_LEADER).fate(Fate::Unknown),
            TransferError::Stopped { fate: RequestOutcome::NotDone } => Self::stopping(),
        }
    }
}

impl From<JournalError> for Failure {
    fn from(error: JournalError) -> Self {
        tracing::error!(%error, "cannot read the journal for a request");
        // With this status, clients try another node.
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code::INTERNAL, "Internal error", "This node cannot read its journal.")
            .hint("Check this node with `bursar doctor`, and use another node meanwhile.")
    }
}

fn unavailable(reason: Unavailability, detail: String) -> Failure {
    let (code, title) = match reason {
        // No leader within the whole deadline means that too few voters are reachable to elect one.
        Unavailability::NoLeader | Unavailability::NoQuorum => (code::NO_QUORUM, "No quorum"),
        Unavailability::LeaderUnreachable => (code::LEADER_UNREACHABLE, "Leader unreachable"),
        Unavailability::NotUnderstood => (code::VERSION_MISMATCH, "The leader runs another version"),
        Unavailability::Recovering => (code::RECOVERING, "The node is recovering"),
    };
    Failure::new(StatusCode::SERVICE_UNAVAILABLE, code, title, detail).retry_after_ms(DEFAULT_RETRY_AFTER_MS)
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.problem.status).expect("problems have valid HTTP status codes");
        let body = serde_json::to_vec(&self.problem).expect("a problem serializes to JSON");
        let mut response = (status, [(header::CONTENT_TYPE, HeaderValue::from_static(media::PROBLEM))], body).into_response();
        if let Some(seconds) = self.problem.retry_after_seconds {
            response.headers_mut().insert(header::RETRY_AFTER, seconds.into());
        }
        if refusals::CODES.contains(&self.problem.code.as_str()) {
            response.extensions_mut().insert(Refused);
        }
        for (name, value) in self.headers {
            response.headers_mut().append(name, value);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_quorum_is_reported_whatever_the_outcome() {
        for reason in [Unavailability::NoQuorum, Unavailability::NoLeader] {
            for (fate, expected) in [(RequestOutcome::NotDone, Fate::NotDone), (RequestOutcome::Unknown, Fate::Unknown)] {
                let problem = Failure::from(SubmitError::Unavailable { waited_ms: 10_000, reason, fate }).problem;
                assert_eq!((problem.status, problem.code.as_str()), (503, code::NO_QUORUM), "{reason:?}, {fate:?}");
                assert_eq!(problem.fate, Some(expected), "{reason:?}, {fate:?}");
                assert_eq!(
                    problem.hint.as_deref() == Some(RETRY_SAME_KEY),
                    fate == RequestOutcome::Unknown,
                    "{:?}",
                    problem.hint
                );
            }
        }
    }

    #[test]
    fn failed_read_for_a_change_is_reported_as_a_failed_change() {
        let problem = Failure::undecided(ReadError::Unavailable { waited_ms: 900, reason: Unavailability::NoQuorum }).problem;
        assert_eq!((problem.status, problem.code.as_str(), problem.fate), (503, code::NO_QUORUM, Some(Fate::NotDone)));
        assert!(problem.detail.starts_with("The request was not carried out"), "{}", problem.detail);
        assert_eq!(problem.hint.as_deref(), Some(NOTHING_CHANGED));
    }

    #[test]
    fn stopping_node_reports_whether_a_request_was_accepted() {
        let problem = |fate| Failure::from(SubmitError::Stopped { fate }).problem;
        assert_eq!(problem(RequestOutcome::NotDone).fate, Some(Fate::NotDone));
        assert_eq!(problem(RequestOutcome::Unknown).fate, Some(Fate::Unknown));
        assert_eq!(problem(RequestOutcome::Unknown).status, 504);
    }

    #[test]
    fn unreadable_journal_sends_the_client_to_another_node() {
        let problem = Failure::from(JournalError("Input/output error".into())).problem;
        assert_eq!((problem.status, problem.code.as_str()), (503, code::INTERNAL));
    }

    #[test]
    fn leadership_transfer_is_repeatable_only_if_not_done() {
        let reason = Unavailability::NoLeader;
        let problem = |fate| Failure::from(TransferError::Unavailable { waited_ms: 10_000, reason, fate }).problem;
        let not_done = problem(RequestOutcome::NotDone);
        assert_eq!((not_done.status, not_done.code.as_str(), not_done.fate), (503, code::NO_QUORUM, Some(Fate::NotDone)));
        assert_eq!(not_done.hint.as_deref(), Some(NOTHING_CHANGED));
        let unknown = problem(RequestOutcome::Unknown);
        assert_eq!((unknown.fate, unknown.hint.as_deref()), (Some(Fate::Unknown), Some(CHECK_LEADER)));
        assert!(unknown.detail.starts_with("The outcome of the leadership transfer is unknown"), "{unknown}");

        let stopped = |fate| Failure::from(TransferError::Stopped { fate }).problem;
        assert_eq!(stopped(RequestOutcome::NotDone).fate, Some(Fate::NotDone));
        let stopped_midway = stopped(RequestOutcome::Unknown);
        assert_eq!((stopped_midway.fate, stopped_midway.hint.as_deref()), (Some(Fate::Unknown), Some(CHECK_LEADER)));
    }
}
