//! Errors of connection strings.

use bursar_domain::Timestamp;

use super::{AHEAD_MS_MAX, TEXT_BYTES_MAX};

/// How to get a new connection string.
const ISSUE: &str = "issue a new one with `bursar storage-server connection-string` on that machine";

/// Why a connection string is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionStringError {
    /// The text is not a connection string.
    #[error("not a connection string: it must start with bursar1. and have three parts. Copy the complete line, or {ISSUE}")]
    Foreign,
    #[error("the connection string is too long: {bytes} bytes, at most {TEXT_BYTES_MAX} are allowed. Copy only this line, once")]
    TooLong { bytes: usize },
    #[error("the connection string is truncated. Copy the complete line, or {ISSUE}")]
    Truncated,
    /// The signature does not match.
    #[error("the connection string has an invalid signature. Copy the line without changes, or {ISSUE}")]
    Tampered,
    #[error(
        "the connection string has the unsupported version {found}. Run the same version of Bursar on the authority nodes and \
         the storage server"
    )]
    UnknownVersion {
        /// The version, truncated to eight digits.
        found: String,
    },
    /// The signature is valid, but a field is not.
    #[error("the connection string is malformed: {detail}. To continue, {ISSUE}")]
    Malformed { detail: &'static str },
    #[error(
        "the connection string expired at {expires_at}; the current time is {now}. Correct the clocks if they are \
         wrong, or {ISSUE}"
    )]
    Expired {
        expires_at: Timestamp,
        /// The time of the check.
        now: Timestamp,
    },
    /// The issue time is in the future.
    #[error(
        "the connection string was issued at {issued_at}, which is more than {} minutes ahead of {now}. Correct the wrong clock, \
         then {ISSUE}", AHEAD_MS_MAX / 60_000
    )]
    Premature {
        /// The issue time, by the server's clock.
        issued_at: Timestamp,
        /// The time of the check.
        now: Timestamp,
    },
    /// The license proof was created with another master license key.
    #[error(
        "the storage server was created with a master license key other than this cluster's. Run `bursar storage-server init` on \
         an empty directory, with this cluster's key in --license-key-file"
    )]
    ForeignLicense,
}
