//! Secure channels: the TLS interface for ports and dialers.
//!
//! The handshake is a trait like network and clock, so that the simulator can provide identities without real keys and stay
//! deterministic.

use std::{io, sync::Arc};

use async_trait::async_trait;
use rustls::{
    ClientConfig, ServerConfig,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, ServerName},
    server::ClientHello,
};
use tokio_rustls::LazyConfigAcceptor;

use super::{
    CertificateError, Credentials, Fingerprint, NodeKey, PublicKey, SelfSignedCertificate,
    configuration::{
        ALL_GROUPS, FAST_GROUPS, any_peer_client, data_server, device_clients, https_server, joining_client, peer_client,
        peer_server, provider_for_proxies, self_signed_client, self_signed_server,
    },
    credentials::{CertificateFacts, certificates_from_pem},
    plaintext::refuse_http,
};
use crate::{BoxedStream, PeerIdentity, WallClock};

/// Secures incoming connections.
#[async_trait]
pub trait Acceptor: Send + Sync + 'static {
    /// Performs the server side of the handshake.
    async fn accept(&self, stream: BoxedStream) -> io::Result<Secured>;
}

/// Secures connections to nodes of the same cluster.
#[async_trait]
pub trait Connector: Send + Sync + 'static {
    /// Performs the handshake and fails unless `peer` answers.
    async fn connect(&self, stream: BoxedStream, peer: &PeerIdentity) -> io::Result<BoxedStream>;

    /// Performs the handshake with any node of the cluster and returns its identity.
    async fn connect_to_any(&self, stream: BoxedStream) -> io::Result<(BoxedStream, PeerIdentity)>;
}

/// Secures connections for which only a certificate fingerprint is known, because one side is not a cluster member yet.
#[async_trait]
pub trait PinnedConnector: Send + Sync + 'static {
    /// Performs the handshake with any node certified by the authority with this fingerprint and returns its identity.
    async fn connect_pinned(&self, stream: BoxedStream, authority: Fingerprint) -> io::Result<(BoxedStream, PeerIdentity)>;

    /// Performs the handshake with the machine that has the self-signed certificate with this fingerprint.
    async fn connect_self_signed(&self, stream: BoxedStream, certificate: Fingerprint) -> io::Result<BoxedStream>;
}

/// A connection after its handshake.
pub struct Secured {
    /// The decrypted stream.
    pub stream: BoxedStream,
    /// The identity in the peer's certificate, `None` if it presented none.
    pub peer: Option<VerifiedIdentity>,
}

/// The identity and key in a verified certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedIdentity {
    pub identity: PeerIdentity,
    /// The key that the peer proved to have. After a machine was replaced, the old and the new one have certificates for the same
    /// identity, but different keys.
    pub public_key: PublicKey,
}

/// TLS for a port.
pub struct TlsAcceptor {
    config: Arc<ServerConfig>,
    /// For a client that has none of the [`FAST_GROUPS`]. Members always have them.
    with_all_groups: Option<Arc<ServerConfig>>,
}

impl TlsAcceptor {
    /// For the port between nodes. Client certificates are verified if presented, but not required.
    pub fn for_peers(credentials: &Credentials, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        Ok(Self::new(peer_server(credentials, clock)?))
    }

    pub(super) fn for_data(credentials: &Credentials, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        Self::for_any_client(|provider| data_server(provider, credentials, Arc::clone(&clock)))
    }

    /// For the API port: HTTPS without client certificates.
    pub fn for_https(credentials: &Credentials, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        Self::for_any_client(|provider| https_server(provider, credentials.chain(), credentials.key(), Arc::clone(&clock)))
    }

    /// For a machine that has not joined a cluster: it presents a self-signed certificate and accepts all clients.
    pub fn for_self_signed(
        certificate: &SelfSignedCertificate,
        key: &NodeKey,
        clock: Arc<dyn WallClock>,
    ) -> Result<Self, CertificateError> {
        Ok(Self::new(self_signed_server(certificate, key, clock)?))
    }

    fn new(config: ServerConfig) -> Self {
        Self { config: Arc::new(config), with_all_groups: None }
    }

    pub(super) fn for_any_client(
        configure: impl Fn(Arc<CryptoProvider>) -> Result<ServerConfig, CertificateError>,
    ) -> Result<Self, CertificateError> {
        Ok(Self {
            config: Arc::new(configure(provider_for_proxies(&FAST_GROUPS))?),
            with_all_groups: Some(Arc::new(configure(provider_for_proxies(&ALL_GROUPS))?)),
        })
    }

    fn config_for(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let offered = hello.named_groups().unwrap_or_default();
        let has_fast_group = FAST_GROUPS.iter().any(|group| offered.contains(&group.name()));
        Arc::clone(self.with_all_groups.as_ref().filter(|_| !has_fast_group).unwrap_or(&self.config))
    }
}

#[async_trait]
impl Acceptor for TlsAcceptor {
    async fn accept(&self, stream: BoxedStream) -> io::Result<Secured> {
        let handshake = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), refuse_http(stream).await?).await?;
        let config = self.config_for(&handshake.client_hello());
        let stream = handshake.into_stream(config).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        let peer = certificates.and_then(<[_]>::first).map(verified_identity).transpose()?;
        Ok(Secured { stream: Box::new(stream), peer })
    }
}

/// TLS for connections to nodes of the same cluster.
pub struct TlsConnector {
    to_peer: tokio_rustls::TlsConnector,
    to_any: tokio_rustls::TlsConnector,
}

impl TlsConnector {
    /// Connects with the identity in `credentials`.
    pub fn new(credentials: &Credentials, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        let to_peer = peer_client(credentials, Arc::clone(&clock))?;
        let to_any = any_peer_client(credentials, clock)?;
        Ok(Self { to_peer: Arc::new(to_peer).into(), to_any: Arc::new(to_any).into() })
    }

    /// Connects without a client certificate, and trusts the authorities in `authorities_pem`.
    pub fn for_device(authorities_pem: &str, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        let (to_peer, to_any) = device_clients(&certificates_from_pem(authorities_pem)?, clock)?;
        Ok(Self { to_peer: Arc::new(to_peer).into(), to_any: Arc::new(to_any).into() })
    }
}

#[async_trait]
impl Connector for TlsConnector {
    async fn connect(&self, stream: BoxedStream, peer: &PeerIdentity) -> io::Result<BoxedStream> {
        let name = ServerName::try_from(peer.to_string()).map_err(io::Error::other)?;
        Ok(Box::new(self.to_peer.connect(name, stream).await?))
    }

    async fn connect_to_any(&self, stream: BoxedStream) -> io::Result<(BoxedStream, PeerIdentity)> {
        connect_and_identify(&self.to_any, stream).await
    }
}

/// TLS for servers known only by a fingerprint, of the cluster's authority or of a self-signed certificate.
pub struct TlsPinnedConnector {
    clock: Arc<dyn WallClock>,
}

impl TlsPinnedConnector {
    /// Checks the validity of certificates with `clock`.
    pub fn new(clock: Arc<dyn WallClock>) -> Self {
        Self { clock }
    }
}

#[async_trait]
impl PinnedConnector for TlsPinnedConnector {
    async fn connect_pinned(&self, stream: BoxedStream, authority: Fingerprint) -> io::Result<(BoxedStream, PeerIdentity)> {
        let config: Arc<ClientConfig> = joining_client(authority, Arc::clone(&self.clock)).into();
        connect_and_identify(&config.into(), stream).await
    }

    async fn connect_self_signed(&self, stream: BoxedStream, certificate: Fingerprint) -> io::Result<BoxedStream> {
        let config: Arc<ClientConfig> = self_signed_client(certificate, Arc::clone(&self.clock)).into();
        Ok(Box::new(tokio_rustls::TlsConnector::from(config).connect(any_name(), stream).await?))
    }
}

/// Performs a handshake verified by a pin and returns the identity in the peer's certificate.
async fn connect_and_identify(
    connector: &tokio_rustls::TlsConnector,
    stream: BoxedStream,
) -> io::Result<(BoxedStream, PeerIdentity)> {
    let stream = connector.connect(any_name(), stream).await?;
    let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let certificate = certificates.first().ok_or_else(|| io::Error::other("the server presented no certificate"))?;
    let peer = verified_identity(certificate)?.identity;
    Ok((Box::new(stream), peer))
}

/// A placeholder: the name is neither sent nor verified, the pin decides.
fn any_name() -> ServerName<'static> {
    ServerName::try_from("bursar").expect("a label is a DNS name")
}

fn verified_identity(certificate: &CertificateDer<'_>) -> io::Result<VerifiedIdentity> {
    CertificateFacts::verified_identity(certificate).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
