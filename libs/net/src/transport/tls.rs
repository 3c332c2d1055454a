//! Authentication of nodes: the cluster's certificate authority, the nodes' certificates, and TLS 1.3 with them.
//!
//! Every cluster has its own certificate authority and trusts no other. A node generates its private key, which never leaves it,
//! and requests a certificate with its role, id and cluster. Sessions are never resumed, so each connection proves again that the
//! peer has a valid certificate and its key.
//!
//! When the authority is replaced, the former one cross-signs the new one. Nodes present these cross certificates, so a peer that
//! still trusts only a former authority accepts the certificates of the new one.

mod active;
mod authority;
mod certificate_files;
mod channel;
mod configuration;
mod credentials;
mod host_certificate;
mod key;
mod pin;
mod plaintext;
mod seal;
mod self_signed;
mod signature;
mod transport;
mod trust;
mod verifier_cache;

pub use active::ActiveCredentials;
pub use authority::{CertificateAuthority, IssuedCertificate, LeafProfile, SubjectName};
pub use certificate_files::{CertificateFiles, CertificatePaths};
pub use channel::{
    Acceptor, Connector, PinnedConnector, Secured, TlsAcceptor, TlsConnector, TlsPinnedConnector, VerifiedIdentity,
};
pub use credentials::{AuthorityFacts, CertificateFacts, Credentials};
pub use host_certificate::{HostAcceptor, HostCertificate, HostFacts};
pub use key::{CertificateRequest, NodeKey};
pub use pin::Fingerprint;
pub use plaintext::TLS_REQUIRED_PROBLEM;
pub use seal::{ClusterKey, SEALED_CA_KEY, SealError};
pub use self_signed::SelfSignedCertificate;
pub use signature::{KeySignature, PublicKey};
pub use transport::{TlsTransport, Transport};
pub use trust::{Trust, TrustError};

use crate::IdentityError;

/// An error with keys or certificates.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A certificate, key or request that cannot be parsed, created or signed.
    #[error("cannot {action}: {reason}")]
    Unusable {
        /// The failed operation.
        action: &'static str,
        reason: String,
    },
    /// A certificate request is too large.
    #[error("certificate request of {bytes} bytes exceeds the limit of {bytes_max} bytes")]
    RequestTooLarge { bytes: usize, bytes_max: usize },
    /// A certificate with no node identity, or with several.
    #[error("a node's certificate must have exactly one node name, this one has {count}")]
    IdentityCount { count: usize },
    /// A name that ends in `.bursar` but is not a valid node name, or an invalid cluster id.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// A request for a node of another cluster.
    #[error("the authority of cluster {own} cannot certify nodes of cluster {asked}")]
    ForeignCluster {
        own: String,
        /// The requested cluster.
        asked: String,
    },
    /// A host name that could be confused with a node name.
    #[error("invalid host name {name}: the domain .bursar is reserved, choose another name")]
    ReservedName { name: String },
    /// The private key does not match the certificate.
    #[error("the private key does not match the certificate: restore both from the same backup")]
    ForeignKey,
    /// The certificate was not signed by the given authority, or was modified.
    #[error("the authority did not sign the certificate: {reason}")]
    ForeignAuthority { reason: String },
    /// A time that certificates cannot represent.
    #[error("the clock or a lifetime is out of range for certificates: check the system time")]
    TimeRange,
}

impl CertificateError {
    fn unusable(action: &'static str, reason: impl ToString) -> Self {
        Self::Unusable { action, reason: reason.to_string() }
    }
}
