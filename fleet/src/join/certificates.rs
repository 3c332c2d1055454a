//! Certificates for joining storage servers.

use std::{sync::Arc, time::Duration};

use bursar_domain::{ServerId, cluster::Cluster};
use bursar_net::{
    CertificateAuthority, CertificateError, CertificateRequest, ClusterKey, Entropy, LeafProfile, Member, PeerIdentity,
    SEALED_CA_KEY, SealError, WallClock,
};

/// Issues certificates for storage servers with the CA key, which the ledger stores sealed.
pub struct Issuer {
    /// Unseals the CA key.
    pub cluster_key: ClusterKey,
    /// Validity period of a certificate.
    pub lifetime: Duration,
    pub clock: Arc<dyn WallClock>,
    pub entropy: Arc<dyn Entropy>,
}

/// Why a certificate was not issued.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The CA key was sealed with a different cluster key.
    #[error(
        "cannot unseal the certificate authority's key: {0}. Compare cluster.key with the other nodes and restore the right one"
    )]
    Sealed(#[from] SealError),
    #[error("cannot issue the certificate: {0}")]
    Certificate(#[from] CertificateError),
}

impl Issuer {
    /// Issues a PEM certificate to a server of `cluster` for the key in `request`.
    pub(crate) fn certify(
        &self,
        cluster: &Cluster,
        server: ServerId,
        request: &CertificateRequest,
    ) -> Result<String, IssueError> {
        let key = self.cluster_key.open(SEALED_CA_KEY, &cluster.sealed_ca_key)?;
        let authority = CertificateAuthority::from_pem(&cluster.ca_certificate, &String::from_utf8_lossy(&key))?;
        let profile = LeafProfile {
            identity: PeerIdentity { member: Member::server(server.0), cluster: authority.cluster().clone() },
            further_names: Vec::new(),
            lifetime: self.lifetime,
        };
        Ok(authority.issue(request, &profile, self.clock.as_ref(), self.entropy.as_ref())?.pem)
    }
}
