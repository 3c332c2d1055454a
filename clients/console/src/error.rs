//! Errors. All are problem documents, whether they come from the API or from the console itself.

use std::ops::Deref;

use bursar_domain::Permission;
use bursar_wire::{FieldError, Problem, problem::code};
use hyper::StatusCode;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Debug)]
pub(crate) struct Error(Box<Problem>);

impl Error {
    pub(crate) fn not_found() -> Self {
        Problem::new(404, code::NOT_FOUND, "Not found", "The console has no page at this address.").into()
    }

    pub(crate) fn malformed(detail: impl Into<String>) -> Self {
        Problem::new(400, code::MALFORMED, "Invalid request", detail).into()
    }

    /// The action is not possible in the current state.
    pub(crate) fn not_possible(detail: impl Into<String>) -> Self {
        Problem::new(409, "not_possible", "Not possible", detail).into()
    }

    pub(crate) fn too_many(what: &str, limit: usize) -> Self {
        let detail = format!("The console loads at most {limit} {what} at once, and there are more.");
        let hint = "Filter the list, or use the command line, which has no limit.";
        Problem::new(400, code::TOO_LARGE, "Too many rows", detail).with_hint(hint).into()
    }

    pub(crate) fn permission_missing(permission: Permission) -> Self {
        let detail = format!("This needs the permission {}.", permission.name());
        Problem::new(403, "permission_missing", "Permission denied", detail).with_hint("Ask an administrator for it.").into()
    }

    pub(crate) fn signed_out() -> Self {
        Problem::new(401, code::UNAUTHENTICATED, "Not signed in", "The request has no session.").into()
    }

    pub(crate) fn foreign_origin() -> Self {
        let problem = Problem::new(403, code::FOREIGN_ORIGIN, "Request refused", "The form was not sent by this console.");
        problem.with_hint("Open the console with https://. A proxy must pass on the Host and Origin headers unchanged.").into()
    }

    pub(crate) fn overloaded(limit: usize, what: &str) -> Self {
        let detail = format!("The limit of {limit} {what} is reached at this node.");
        Problem::new(503, code::OVERLOADED, "Overloaded", detail).with_hint("Retry in a moment, or use another node.").into()
    }

    pub(crate) fn internal(detail: impl Into<String>) -> Self {
        Problem::new(500, code::INTERNAL, "Internal error", detail).with_hint("Report this as a bug.").into()
    }

    pub(crate) fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl Deref for Error {
    type Target = Problem;
    fn deref(&self) -> &Problem {
        &self.0
    }
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        Self(Box::new(problem))
    }
}

impl From<FieldError> for Error {
    fn from(error: FieldError) -> Self {
        Problem::from(error).into()
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::internal(format!("Cannot read a response of the API: {error}."))
    }
}
