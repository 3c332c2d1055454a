//! Errors of requests about certificates.

use std::error::Error;

use axum::http::StatusCode;
use bursar_wire::problem::code;

use super::Failure;

impl Failure {
    pub(crate) fn unusable_ca(error: &dyn Error) -> Self {
        let detail = format!("This node cannot use the certificate authority: {error}.");
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, code::INTERNAL, "Internal error", detail)
            .hint("Check this node with `bursar doctor`, and use another node meanwhile.")
    }
}
