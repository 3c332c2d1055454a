//! Joining: an authority node calls a machine that is not a member yet. A machine with a join token asks for that itself.

use std::{collections::BTreeMap, fmt};

use bursar_domain::{AuthorityNodeId, ClusterId, Hash, ServerGuid, ServerId, Timestamp, server::ProgramFacts};
use bursar_net::{Address, CertificateRequest};
use serde::{Deserialize, Serialize};

use crate::Probed;

/// A request from an authority node to a joining server. It contains the hash of the connection string's secret, which proves
/// that the authority has the string. The server and the ledger store only this hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum JoinRequest {
    /// Report your identity, and probe some addresses.
    Introduce {
        /// The hash of the connection string's secret.
        secret: Hash,
        /// The addresses to probe, at most [`PROBED_MAX`](crate::PROBED_MAX).
        probe: Vec<Address>,
    },
    /// Join the cluster.
    Adopt {
        /// The hash of the connection string's secret.
        secret: Hash,
        membership: Box<Membership>,
    },
}

/// The response of a joining server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum JoinResponse {
    /// The response to [`JoinRequest::Introduce`].
    Introduced(Box<Introduced>),
    /// The response to [`JoinRequest::Adopt`]: the membership is stored on disk. The server reopens its listeners as a
    /// member.
    Adopted,
    /// A newer connection string was issued, or the secret is unknown. Nothing was changed.
    Voided,
    /// The connection string has expired by the server's clock. Nothing was changed.
    Expired,
    /// The membership could not be stored. Nothing was changed.
    Failed { detail: String },
}

/// The identity of a joining server, and its probe results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Introduced {
    /// The identity of the data directory.
    pub guid: ServerGuid,
    pub program: ProgramFacts,
    /// The server's clock time.
    pub now: Timestamp,
    /// The request to certify the server's key.
    pub certificate_request: CertificateRequest,
    /// The probe results, in the order of the requested addresses.
    pub probed: Vec<Probed>,
}

/// Everything that a joining server needs to become a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Membership {
    pub cluster: ClusterId,
    pub server: ServerId,
    /// The certificate of the cluster's certificate authority, PEM.
    pub ca_certificate: String,
    /// The server's certificate, PEM.
    pub certificate: String,
    /// The addresses of the authority nodes for storage servers.
    pub authority: BTreeMap<AuthorityNodeId, Address>,
}

/// A machine asks to be added as a storage server. It connects to the peer port of an authority node, without a certificate.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdmissionRequest {
    /// The secret of its join token.
    pub token: String,
    pub connection_string: String,
}

impl fmt::Debug for AdmissionRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdmissionRequest").finish_non_exhaustive()
    }
}

/// The response to an [`AdmissionRequest`].
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AdmissionResponse {
    /// The ledger has the server. A [`JoinRequest::Adopt`] follows, or has arrived already.
    Admitted(Admitted),
    Refused(AdmissionRefusal),
}

#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Admitted {
    pub name: String,
    /// The name of its destination.
    pub destination: String,
    /// Problems that did not prevent the join, such as a blocked port.
    pub warnings: Vec<String>,
    /// Whether its first heartbeat has completed the join.
    pub is_online: bool,
}

/// Why a machine with a join token was not admitted.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdmissionRefusal {
    /// A stable error code.
    pub code: String,
    pub reason: String,
    /// What to do next.
    pub remedy: String,
    /// Whether another node or a later attempt may succeed.
    pub retryable: bool,
}
