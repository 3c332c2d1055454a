//! The transport security of a node.

use std::sync::Arc;

use super::{
    Acceptor, CertificateError, Connector, Credentials, NodeKey, PinnedConnector, SelfSignedCertificate, TlsAcceptor,
    TlsConnector, TlsPinnedConnector,
};
use crate::WallClock;

/// Creates the acceptors and connectors for all ports and connections of a node. TLS is the only production implementation; the
/// simulator has one without real keys, to stay deterministic.
pub trait Transport: Send + Sync + 'static {
    /// For a port for cluster members. Client certificates are verified if presented, but not required.
    ///
    /// # Errors
    /// Fails if the credentials cannot be used.
    fn accept_members(&self, credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError>;

    /// For a port of a storage server that serves both members and devices.
    ///
    /// # Errors
    /// Fails if the credentials cannot be used.
    fn accept_members_and_devices(&self, credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError> {
        self.accept_members(credentials)
    }

    /// For the API port, whose clients present no certificate.
    ///
    /// # Errors
    /// Fails if the credentials cannot be used.
    fn accept_api_clients(&self, credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError>;

    /// For a machine that has not joined a cluster: it presents a self-signed certificate and accepts all clients.
    ///
    /// # Errors
    /// Fails if the certificate or key cannot be used.
    fn accept_as_joining_server(
        &self,
        certificate: &SelfSignedCertificate,
        key: &NodeKey,
    ) -> Result<Arc<dyn Acceptor>, CertificateError>;

    /// For connections to members of the same cluster, with the identity in `credentials`.
    ///
    /// # Errors
    /// Fails if the credentials cannot be used.
    fn connect_to_members(&self, credentials: &Credentials) -> Result<Arc<dyn Connector>, CertificateError>;

    /// For connections to members that one of these authorities has certified, without a client certificate.
    ///
    /// # Errors
    /// Fails if the certificates cannot be used.
    fn connect_as_device(&self, authorities_pem: &str) -> Result<Arc<dyn Connector>, CertificateError>;

    /// For connections to servers known only by a certificate fingerprint.
    fn connect_to_pinned(&self) -> Arc<dyn PinnedConnector>;
}

pub struct TlsTransport {
    clock: Arc<dyn WallClock>,
}

impl TlsTransport {
    /// Checks the validity of certificates with `clock`.
    pub fn new(clock: Arc<dyn WallClock>) -> Self {
        Self { clock }
    }

    fn clock(&self) -> Arc<dyn WallClock> {
        Arc::clone(&self.clock)
    }
}

impl Transport for TlsTransport {
    fn accept_members(&self, credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError> {
        Ok(Arc::new(TlsAcceptor::for_peers(credentials, self.clock())?))
    }

    fn accept_members_and_devices(&self, credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError> {
        Ok(Arc::new(TlsAcceptor::for_data(credentials, self.clock())?))
    }

    fn accept_api_clients(&self, credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError> {
        Ok(Arc::new(TlsAcceptor::for_https(credentials, self.clock())?))
    }

    fn accept_as_joining_server(
        &self,
        certificate: &SelfSignedCertificate,
        key: &NodeKey,
    ) -> Result<Arc<dyn Acceptor>, CertificateError> {
        Ok(Arc::new(TlsAcceptor::for_self_signed(certificate, key, self.clock())?))
    }

    fn connect_to_members(&self, credentials: &Credentials) -> Result<Arc<dyn Connector>, CertificateError> {
        Ok(Arc::new(TlsConnector::new(credentials, self.clock())?))
    }

    fn connect_as_device(&self, authorities_pem: &str) -> Result<Arc<dyn Connector>, CertificateError> {
        Ok(Arc::new(TlsConnector::for_device(authorities_pem, self.clock())?))
    }

    fn connect_to_pinned(&self) -> Arc<dyn PinnedConnector> {
        Arc::new(TlsPinnedConnector::new(self.clock()))
    }
}
