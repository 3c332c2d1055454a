//! Error responses: problem details (RFC 9457).

use std::fmt;

use bursar_domain::{self as domain, Class, Cursor, Excerpt, Rejection};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{objects::ObjectRef, wording::sentence};

/// An error response, sent as `application/problem+json`.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// Identifier of the kind of problem: `urn:bursar:problem:<code>`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Short description of the kind of problem.
    pub title: String,
    /// HTTP status code.
    pub status: u16,
    /// Description of this occurrence of the problem.
    pub detail: String,
    /// Stable code for programs.
    pub code: String,
    /// Object that the problem is about.
    pub object: Option<ObjectRef>,
    /// Invalid fields and parameters of the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<FieldError>,
    /// Objects that prevent the change, at most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blockers: Vec<Blocker>,
    /// Number of additional objects that prevent the change. `hint` says how to list them.
    pub unlisted_blockers: Option<u64>,
    /// Permission that the caller lacks.
    pub missing_permission: Option<MissingPermission>,
    /// What to do next.
    pub hint: Option<String>,
    /// Outcome of the requested change. Present for temporary errors (status 429, 503 and 504), and if the result of an earlier
    /// request cannot be repeated. If absent, nothing was changed.
    pub fate: Option<Fate>,
    /// Seconds after which a retry may succeed. Same value as the `Retry-After` header.
    pub retry_after_seconds: Option<u64>,
    /// Bytes that the node has, from the start of the file. Present if an upload failed that can be continued there.
    pub stored_bytes: Option<u64>,
    /// Cursor of the state that the error is based on. If an object has changed since the client read it, the cursor of its last
    /// change.
    pub revision: Option<String>,
}

/// A permission that the caller of a request lacks.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MissingPermission {
    /// Name of the permission.
    pub permission: String,
    /// ID of the user; absent if the token belongs to a service.
    pub user: Option<u64>,
    /// Site or destination where the permission is needed; absent for the whole fleet.
    pub scope: Option<ObjectRef>,
}

impl MissingPermission {
    fn of(rejection: &Rejection) -> Option<Self> {
        let Rejection::PermissionMissing { actor, permission, place } = rejection else { return None };
        let site = place.site.map(domain::ObjectRef::from);
        Some(Self {
            permission: permission.name().into(),
            user: actor.user().map(|user| user.0),
            scope: place.destination.map(domain::ObjectRef::from).or(site).map(ObjectRef::from),
        })
    }
}

/// Outcome of a change that failed with an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// The change was not made.
    NotDone,
    /// The change may have been made, or may still be made. A retry with the same `Idempotency-Key` returns the outcome and is
    /// not carried out twice. The exception is a leadership transfer, which a retry repeats: check the current leader instead.
    Unknown,
    /// The change was made by an earlier request, whose response cannot be repeated.
    Done,
}

/// An invalid field or parameter of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FieldError {
    /// JSON pointer into the request body (RFC 6901), or the name of a query parameter with the prefix `?`.
    pub pointer: String,
    /// Description of the error.
    pub detail: String,
}

/// An object that prevents a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Blocker {
    /// Kind of the object.
    pub kind: String,
    /// ID of the object.
    pub id: u64,
    /// Name of the object.
    pub name: String,
}

/// Codes of problems that do not come from the ledger. For those of the ledger see [`Rejection::code`].
pub mod code {
    /// The request body or query is malformed. Status 400.
    pub const MALFORMED: &str = "malformed_request";
    /// The request body is too large. Status 413.
    pub const TOO_LARGE: &str = "too_large";
    /// The media type of the request body is not `application/json`. Status 415.
    pub const UNSUPPORTED_MEDIA_TYPE: &str = "unsupported_media_type";
    /// A field has an invalid value. Status 422. Also used by the ledger.
    pub const INVALID_FIELD: &str = "invalid_field";
    /// A plain HTTP request on a TLS port. Status 400. Sent by the listener before the API sees the request.
    pub const TLS_REQUIRED: &str = "tls_required";
    /// The credential is missing or unknown. Status 401.
    pub const UNAUTHENTICATED: &str = "unauthenticated";
    /// Signing in is delayed after failures, or after too many requests. Status 429, with `Retry-After`.
    pub const SIGN_IN_DELAYED: &str = "sign_in_delayed";
    /// A change with a session cookie from another website. Status 403.
    pub const FOREIGN_ORIGIN: &str = "foreign_origin";
    /// The request uses a token that is not a session, so it cannot sign out. Status 409.
    pub const NOT_A_SESSION: &str = "not_a_session";
    /// The node gets no response from an identity provider. Status 424.
    pub const PROVIDER_UNREACHABLE: &str = "identity_provider_unreachable";
    /// The test of an identity provider has failed before it had claims. Status 424.
    pub const PROVIDER_TEST_FAILED: &str = "identity_provider_test_failed";
    /// The path or object does not exist. Status 404. Also used by the ledger.
    pub const NOT_FOUND: &str = "not_found";
    /// The path does not support the method. Status 405.
    pub const METHOD_NOT_ALLOWED: &str = "method_not_allowed";
    /// A cursor has another epoch: the cluster was restored. Status 409.
    pub const FOREIGN_EPOCH: &str = "foreign_epoch";
    /// A verified backup is not part of the cluster's history. Status 409.
    pub const FOREIGN_BACKUP: &str = "foreign_backup";
    /// There is no public key to encrypt a backup to. Status 409.
    pub const NO_BACKUP_RECIPIENT: &str = "no_backup_recipient";
    /// The cursor is greater than the last revision. Status 409.
    pub const CURSOR_BEYOND_END: &str = "cursor_beyond_end";
    /// A retry of a request whose response contained a secret, which is shown only once. Status 409.
    pub const ALREADY_ISSUED: &str = "already_issued";
    /// The history is no longer retained. Status 410.
    pub const GONE: &str = "gone";
    /// The node cannot be removed because too few of the remaining voters are reachable. Status 409.
    pub const TOO_FEW_VOTERS: &str = "too_few_voters";
    /// The leadership transfer failed. Status 409.
    pub const TRANSFER_FAILED: &str = "transfer_failed";
    /// The node is overloaded. Status 429 or 503, with `Retry-After`.
    pub const OVERLOADED: &str = "overloaded";
    /// No quorum, so linearizable reads and changes are not possible. Status 503.
    pub const NO_QUORUM: &str = "no_quorum";
    /// No leader is elected. Status 503.
    pub const NO_LEADER: &str = "no_leader";
    /// This node cannot reach the leader. Another node may. Status 503.
    pub const LEADER_UNREACHABLE: &str = "leader_unreachable";
    /// The versions of this node and the leader are incompatible. Another node may work. Status 503.
    pub const VERSION_MISMATCH: &str = "version_mismatch";
    /// This node has not caught up with the leader in time. Status 503.
    pub const RECOVERING: &str = "recovering";
    /// This node has not reached the requested revision yet. Status 503.
    pub const BEHIND: &str = "behind";
    /// The outcome was not known before the timeout. A retry with the same key is safe. Status 504.
    pub const OUTCOME_UNKNOWN: &str = "outcome_unknown";
    /// The connection string is invalid or truncated. Status 400.
    pub const CONNECTION_STRING_INVALID: &str = "connection_string_invalid";
    /// The connection string was issued in the future: a clock is wrong. Status 409.
    pub const CONNECTION_STRING_PREMATURE: &str = "connection_string_premature";
    /// The connection string was already used to add a server. Status 409.
    pub const CONNECTION_STRING_USED: &str = "connection_string_used";
    /// The storage server has issued a newer connection string. Status 409.
    pub const CONNECTION_STRING_VOIDED: &str = bursar_protocol::servers::code::CONNECTION_STRING_VOIDED;
    /// Another machine responds at the addresses in the connection string. Status 409.
    pub const ANOTHER_IDENTITY: &str = bursar_protocol::servers::code::ANOTHER_IDENTITY;
    /// The storage server does not respond. Status 503.
    pub const SERVER_UNREACHABLE: &str = bursar_protocol::servers::code::SERVER_UNREACHABLE;
    /// The `Range` begins after the end of the file. Status 416.
    pub const RANGE_NOT_SATISFIABLE: &str = "range_not_satisfiable";
    /// The upload does not continue where the stored bytes end, which `stored_bytes` tells. Status 409.
    pub const WRONG_OFFSET: &str = "wrong_offset";
    /// Another upload writes the file on this node. Status 409.
    pub const UPLOAD_IN_PROGRESS: &str = "upload_in_progress";
    /// The uploaded contents are not those of the release. They were deleted. Status 422.
    pub const WRONG_CONTENTS: &str = "wrong_contents";
    /// No reachable authority node has the file. Status 503.
    pub const FILE_UNAVAILABLE: &str = "file_unavailable";
    /// This node is shutting down. Status 503.
    pub const STOPPING: &str = "stopping";
    /// An internal error. Status 500. Also used by the ledger.
    pub const INTERNAL: &str = "internal_error";
}

impl Problem {
    pub fn new(status: u16, code: &str, title: &str, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("urn:bursar:problem:{code}"),
            title: title.into(),
            status,
            detail: detail.into(),
            code: code.into(),
            object: None,
            errors: Vec::new(),
            blockers: Vec::new(),
            unlisted_blockers: None,
            missing_permission: None,
            hint: None,
            fate: None,
            retry_after_seconds: None,
            stored_bytes: None,
            revision: None,
        }
    }

    /// Converts a refusal by the ledger, decided on a state at `cursor`.
    pub fn of(rejection: &Rejection, cursor: Cursor) -> Self {
        let (status, title) = match rejection.class() {
            Class::Invalid => (422, "Invalid request"),
            Class::Unauthenticated => (401, "Invalid credential"),
            Class::Forbidden => (403, "Permission denied"),
            Class::NotFound => (404, "Not found"),
            Class::Conflict => (409, "Conflict with the current state"),
            Class::PreconditionFailed => (412, "The object has changed"),
            Class::Internal => (500, "Internal error"),
        };
        let revision = match rejection {
            Rejection::RevisionMismatch { actual, .. } => *actual,
            _ => cursor,
        };
        let errors = match rejection {
            Rejection::InvalidField { field, fault } => vec![FieldError::new(pointer_to(field), fault.to_string())],
            _ => Vec::new(),
        };
        let blockers = rejection.blockers().map(Excerpt::listed).unwrap_or_default().iter().map(Blocker::from);
        let unlisted_blockers = rejection.blockers().map(Excerpt::unlisted).filter(|unlisted| *unlisted > 0);
        let object = rejection.object().map(ObjectRef::from);
        let hint = match (unlisted_blockers, &object) {
            // No list can be filtered by role.
            (Some(_), Some(object)) if object.kind != "role" => {
                format!("{} {}", rejection.remedy(), where_to_list_users(object))
            }
            _ => rejection.remedy().into(),
        };
        Self {
            object,
            errors,
            blockers: blockers.collect(),
            unlisted_blockers,
            missing_permission: MissingPermission::of(rejection),
            hint: Some(hint),
            revision: Some(revision.to_string()),
            ..Self::new(status, rejection.code(), title, sentence(&rejection.to_string()))
        }
    }

    #[must_use]
    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    #[must_use]
    pub fn with_fate(self, fate: Fate) -> Self {
        Self { fate: Some(fate), ..self }
    }

    #[must_use]
    pub fn with_retry_after(self, seconds: u64) -> Self {
        Self { retry_after_seconds: Some(seconds), ..self }
    }
}

/// An invalid field that was detected before the ledger. The result looks like the ledger's own error.
impl From<FieldError> for Problem {
    fn from(error: FieldError) -> Self {
        let detail = sentence(&error.to_string());
        let mut problem = Self::new(422, code::INVALID_FIELD, "Invalid request", detail)
            .with_hint("Correct the field and send the request again.");
        problem.errors.push(error);
        problem
    }
}

impl From<&bursar_domain::Blocker> for Blocker {
    fn from(blocker: &bursar_domain::Blocker) -> Self {
        Self { kind: blocker.object.kind().into(), id: blocker.object.number(), name: blocker.name.clone() }
    }
}

impl FieldError {
    pub fn new(pointer: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { pointer: pointer.into(), detail: detail.into() }
    }
}

impl std::error::Error for FieldError {}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.pointer.trim_start_matches(['/', '?']), self.detail)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.detail, self.code)
    }
}

/// The JSON pointer of a field that the domain names by its own path. The names differ for minutes, which are `HH:MM` in JSON,
/// quotas, whose unit is part of the name, and alerts, which are selected by ID.
fn pointer_to(field: &str) -> String {
    match field {
        "quota" => "/quota_bytes".into(),
        "alerts" => "/ids".into(),
        _ => format!("/{}", field.trim_end_matches("_minute")),
    }
}

/// How to list all objects that use an object: by a filter on the lists of their kinds.
fn where_to_list_users(object: &ObjectRef) -> String {
    let ObjectRef { kind, id } = object;
    format!("To list all of them, use the lists of the kinds in `blockers` with ?filter={kind}={id}.")
}

#[cfg(test)]
mod tests {
    use bursar_domain::{DestinationId, Epoch, FieldFault, Revision, SiteId};
    use serde_json::json;

    use super::*;

    const CURSOR: Cursor = Cursor { epoch: Epoch(1), revision: Revision(42) };

    fn in_use(names: impl IntoIterator<Item = String>) -> Rejection {
        let blocker = |(number, name)| bursar_domain::Blocker { object: DestinationId(number).into(), name };
        Rejection::InUse { object: SiteId(7).into(), blockers: (1..).zip(names).map(blocker).collect() }
    }

    #[test]
    fn first_blockers_are_listed_and_the_rest_counted() {
        let problem = Problem::of(&in_use((1..=100_000).map(|number| format!("vault {number}"))), CURSOR);
        assert_eq!(problem.blockers.len(), 100);
        assert_eq!(problem.unlisted_blockers, Some(99_900));
        assert!(problem.detail.ends_with("destination 10 “vault 10” and 99990 more."), "{}", problem.detail);
        assert!(problem.hint.is_some_and(|hint| hint.ends_with("with ?filter=site=7.")));
    }

    #[test]
    fn rejection_lists_the_blockers() {
        let problem = Problem::of(&in_use(["east"].map(String::from)), CURSOR);
        let expected = json!({
            "type": "urn:bursar:problem:in_use",
            "title": "Conflict with the current state",
            "status": 409,
            "detail": "Site 7 is in use by destination 1 “east”.",
            "code": "in_use",
            "object": { "kind": "site", "id": 7 },
            "blockers": [{ "kind": "destination", "id": 1, "name": "east" }],
            "hint": "Move or remove everything that uses it, then remove it again.",
            "revision": "1-42",
        });
        assert_eq!(serde_json::to_value(&problem).unwrap(), expected);
        assert_eq!(serde_json::from_value::<Problem>(expected).unwrap(), problem);
    }

    #[test]
    fn plain_http_on_a_tls_port_is_a_problem() {
        let problem: Problem = serde_json::from_str(bursar_net::tls::TLS_REQUIRED_PROBLEM).unwrap();
        let hint = "Use https:// in the URL.";
        assert_eq!(problem, Problem::new(400, code::TLS_REQUIRED, &problem.title, problem.detail.clone()).with_hint(hint));
    }

    #[test]
    fn invalid_field_is_named_as_in_the_json() {
        let fault = FieldFault::OutOfRange { min: 0, max: 1439 };
        let rejection = Rejection::InvalidField { field: "balancing/window/from_minute".into(), fault };
        let problem = Problem::of(&rejection, CURSOR);
        assert_eq!(problem.errors, [FieldError::new("/balancing/window/from", "must be from 0 to 1439")]);
        assert_eq!(problem.status, 422);
    }
}
