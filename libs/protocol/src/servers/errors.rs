//! Why the authority got no response from a storage server, or no observations from the leader.

use bursar_domain::ServerId;

/// Why the machine of a connection string could not be verified.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContactError {
    /// The machine has issued a newer connection string.
    #[error("the storage server has issued a newer connection string")]
    Voided,
    /// Another machine responds at the addresses.
    #[error("the machine at these addresses is not the one that issued the connection string")]
    AnotherIdentity,
    /// No machine responds at the addresses.
    #[error("no machine answers at the addresses in the connection string: {detail}")]
    Unreachable {
        /// The addresses that were tried, with their errors.
        detail: String,
    },
}

/// The stable codes of [`ContactError`], for problems and obstacles.
pub mod code {
    pub const CONNECTION_STRING_VOIDED: &str = "connection_string_voided";
    pub const ANOTHER_IDENTITY: &str = "another_identity";
    pub const SERVER_UNREACHABLE: &str = "server_unreachable";
}

/// Why a server did not inspect a path.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExamineError {
    #[error("{server} does not answer: {detail}")]
    Unreachable {
        server: ServerId,
        /// The addresses that were tried, with their errors.
        detail: String,
    },
}

/// Why the leader's observations are not available.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ObservationsError(pub String);
