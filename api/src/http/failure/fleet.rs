//! Error responses for storage servers and connection strings.

use axum::http::StatusCode;
use bursar_domain::{Rejection, ServerId, State};
use bursar_wire::{
    ConnectionStringError, Fate, FieldError,
    problem::code,
    servers::{ContactError, ExamineError},
};

use super::{DEFAULT_RETRY_AFTER_MS, Failure};

/// The field with the connection string.
const POINTER: &str = "/connection_string";
const TITLE: &str = "Invalid connection string";

impl From<ConnectionStringError> for Failure {
    fn from(error: ConnectionStringError) -> Self {
        use ConnectionStringError::{
            Expired, Foreign, ForeignLicense, Malformed, Premature, Tampered, TooLong, Truncated, UnknownVersion,
        };
        let (status, code, hint) = match error {
            Foreign | TooLong { .. } | Truncated | Tampered | Malformed { .. } => {
                (StatusCode::BAD_REQUEST, code::CONNECTION_STRING_INVALID, "Copy the complete line without changes.")
            }
            UnknownVersion { .. } => {
                let hint = "Run the same version of Bursar on the authority nodes and the storage server.";
                (StatusCode::BAD_REQUEST, code::CONNECTION_STRING_INVALID, hint)
            }
            Expired { .. } => ledger_error(&Rejection::ConnectionStringExpired),
            ForeignLicense => ledger_error(&Rejection::LicenseForeign),
            Premature { .. } => {
                let hint = "Correct the wrong clock, then issue a new connection string.";
                (StatusCode::CONFLICT, code::CONNECTION_STRING_PREMATURE, hint)
            }
        };
        let fault = match &error {
            Foreign => "is not a connection string: it must start with bursar1. and have three parts".to_owned(),
            TooLong { bytes } => format!("is too long: {bytes} bytes"),
            Truncated => "is truncated".to_owned(),
            Tampered => "has an invalid signature".to_owned(),
            Malformed { detail } => format!("is malformed: {detail}"),
            UnknownVersion { found } => format!("has the unsupported version {found}"),
            Expired { expires_at, now } => format!("expired at {expires_at}; the current time is {now}"),
            Premature { issued_at, now } => {
                format!("was issued at {issued_at}, which is in the future; the current time is {now}")
            }
            ForeignLicense => "was created with a master license key other than this cluster's".to_owned(),
        };
        Self::new(status, code, TITLE, format!("Connection string rejected: {error}."))
            .hint(hint)
            .field_error(FieldError::new(POINTER, fault))
    }
}

/// The same error as from the ledger.
fn ledger_error(rejection: &Rejection) -> (StatusCode, &'static str, &'static str) {
    (StatusCode::CONFLICT, rejection.code(), rejection.remedy())
}

impl From<ContactError> for Failure {
    fn from(error: ContactError) -> Self {
        let (status, code, hint, fault) = match error {
            ContactError::Voided => (
                StatusCode::CONFLICT,
                code::CONNECTION_STRING_VOIDED,
                "Use the newest one, or issue another one there with `bursar storage-server connection-string`.",
                "was voided: its storage server has issued a newer one",
            ),
            ContactError::AnotherIdentity => (
                StatusCode::CONFLICT,
                code::ANOTHER_IDENTITY,
                "Check the addresses configured on the storage server, and that no other machine uses them.",
                "belongs to another machine than the one at its addresses",
            ),
            ContactError::Unreachable { .. } => (
                StatusCode::SERVICE_UNAVAILABLE,
                code::SERVER_UNREACHABLE,
                CHECK_SERVER,
                "belongs to a machine that does not answer",
            ),
        };
        let failure = Self::new(status, code, TITLE, format!("Connection string rejected: {error}."));
        let failure = failure.hint(hint).field_error(FieldError::new(POINTER, fault));
        if status == StatusCode::SERVICE_UNAVAILABLE {
            failure.fate(Fate::NotDone).retry_after_ms(DEFAULT_RETRY_AFTER_MS)
        } else {
            failure
        }
    }
}

impl From<ExamineError> for Failure {
    fn from(error: ExamineError) -> Self {
        let ExamineError::Unreachable { server, .. } = error;
        let title = "Storage server unreachable";
        let detail = format!("Cannot inspect the path: {error}. Nothing was changed.");
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code::SERVER_UNREACHABLE, title, detail)
            .about(server.into())
            .hint(CHECK_SERVER)
            .fate(Fate::NotDone)
            .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
    }
}

impl Failure {
    /// The path of a new store point does not exist. The rejection names neither the path nor the server.
    pub(crate) fn path_missing(rejection: &Rejection, path: &str, server: ServerId, state: &State) -> Self {
        let name = state.servers().get(server).map(|server| server.name.to_string()).unwrap_or_default();
        let fault = format!("{path} does not exist on server “{name}”. Create it first");
        let mut failure = Self::refused(rejection, state).detail(format!("{fault}."));
        failure.problem.errors.iter_mut().for_each(|error| error.detail.clone_from(&fault));
        failure
    }
}

const CHECK_SERVER: &str =
    "Check that `bursar storage-server run` is running there and that the authority nodes can reach its control port.";
