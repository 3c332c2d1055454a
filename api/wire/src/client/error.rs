//! Errors of the client.

use std::{fmt, io};

use super::NodeUrl;
use crate::{Fate, Problem, problem::code};

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No node responded.
    #[error("no authority node is reachable: {}", joined(.failures))]
    Unreachable { failures: Vec<NodeFailure> },
    /// A node returned an error.
    #[error("{problem}")]
    Problem {
        node: NodeUrl,
        problem: Box<Problem>,
        /// The `Idempotency-Key` of a change request.
        request: Option<String>,
    },
    /// A change request was sent, but no response says whether it was carried out.
    #[error("the outcome of request {request} is unknown: {}", joined(.failures))]
    OutcomeUnknown {
        /// The `Idempotency-Key`. A retry with it within an hour is safe, except after
        /// [`Client::post_once`](super::Client::post_once).
        request: String,
        failures: Vec<NodeFailure>,
    },
    /// A node sent a response that this program cannot parse.
    #[error("{node} returned an invalid response with status {status}: {detail}")]
    Malformed { node: NodeUrl, status: u16, detail: String },
    #[error("no authority node is configured")]
    NoNodes,
    /// The URL is `https`, but no certificate authority is trusted.
    #[error("cannot connect to {node}: no trusted certificate authority is configured")]
    NoTrust { node: NodeUrl },
}

/// The last failure of one node.
#[derive(Debug)]
pub struct NodeFailure {
    pub node: NodeUrl,
    pub failure: Failure,
}

/// Why an attempt failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    /// The TLS handshake failed, for example because of an expired certificate or one of another cluster.
    #[error("TLS handshake failed: {0}")]
    Secure(io::Error),
    #[error("connection lost: {0}")]
    Broken(#[from] hyper::Error),
    /// The event stream ended unexpectedly.
    #[error("the event stream was closed")]
    Cut,
    #[error("connection timeout after {waited_ms} ms")]
    NotConnected { waited_ms: u64 },
    /// The request was sent, but no response arrived.
    #[error("connected, but no response within {waited_ms} ms")]
    Silent { waited_ms: u64 },
    #[error("the response is larger than {bytes_max} bytes")]
    TooLarge { bytes_max: usize },
    /// The response is an error without a problem document.
    #[error("status {status} without a problem document: another program may be listening on this address")]
    NoProblem { status: u16 },
    /// The node reported a temporary error.
    #[error("{0}")]
    Refused(Box<Problem>),
    /// The request is not valid HTTP.
    #[error("cannot send the request: {detail}")]
    Unsendable { detail: String },
}

impl Failure {
    /// Whether the certificate of the node is not signed by a trusted certificate authority.
    pub fn is_untrusted_certificate(&self) -> bool {
        matches!(self, Self::Secure(error) if bursar_net::Trust::is_unknown_issuer(error))
    }

    /// Whether a request that was sent may still have been carried out. Errors of a new connection say nothing about an earlier
    /// one on which the request was sent, and a problem without a `fate` does not come from an authority node.
    pub(super) fn may_be_done(&self) -> bool {
        match self {
            Self::Refused(problem) => problem.fate != Some(Fate::NotDone),
            Self::Unsendable { .. } => false,
            _ => true,
        }
    }

    /// Whether the cause may be a missing quorum: the node reports that there is none, could not confirm a change, or is down
    /// itself.
    pub(super) fn may_lack_quorum(&self) -> bool {
        match self {
            Self::Refused(problem) => matches!(
                problem.code.as_str(),
                code::NO_QUORUM
                    | code::NO_LEADER
                    | code::LEADER_UNREACHABLE
                    | code::RECOVERING
                    | code::STOPPING
                    | code::OUTCOME_UNKNOWN
            ),
            Self::Connect(_) | Self::Broken(_) | Self::NotConnected { .. } | Self::Silent { .. } => true,
            _ => false,
        }
    }
}

impl fmt::Display for NodeFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.node, self.failure)
    }
}

fn joined(failures: &[NodeFailure]) -> String {
    let failures: Vec<_> = failures.iter().map(NodeFailure::to_string).collect();
    failures.join("; ")
}
