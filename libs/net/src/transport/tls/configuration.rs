//! TLS configurations without session resumption. Members use only TLS 1.3, and only certificates of the cluster.

use std::{sync::Arc, time::Duration};

use rustls::{
    ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion,
    client::{Resumption, WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor},
    crypto::{
        CryptoProvider, SupportedKxGroup,
        ring::{
            self,
            cipher_suite::{TLS13_AES_128_GCM_SHA256, TLS13_AES_256_GCM_SHA384, TLS13_CHACHA20_POLY1305_SHA256},
            kx_group::{SECP256R1, SECP384R1, X25519},
        },
    },
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime},
    server::{
        ClientHello, NoServerSessionStorage, ParsedCertificate, ResolvesServerCert, WebPkiClientVerifier,
        danger::ClientCertVerifier,
    },
    sign::CertifiedKey,
    version::{TLS12, TLS13},
};

use super::{
    CertificateError, Credentials, Fingerprint, NodeKey, SelfSignedCertificate,
    pin::{Pin, Pinned},
    verifier_cache::CachingVerifier,
};
use crate::{WallClock, peers::identity::IDENTITY_SUFFIX, runtime::clock::CertificateTime};

/// A server of rustls chooses P-384 whenever both sides have it, and ring needs many times as much processor time for that group.
pub(super) static FAST_GROUPS: [&dyn SupportedKxGroup; 2] = [X25519, SECP256R1];
pub(super) static ALL_GROUPS: [&dyn SupportedKxGroup; 3] = [X25519, SECP256R1, SECP384R1];

/// Accepts nodes of the cluster, and clients without a certificate, which the hello restricts to the join and archive lanes.
pub(super) fn peer_server(credentials: &Credentials, clock: Arc<dyn WallClock>) -> Result<ServerConfig, CertificateError> {
    let mut config = ServerConfig::builder_with_details(provider(), Arc::new(CertificateTime(clock)))
        .with_protocol_versions(&[&TLS13])
        .expect("the provider speaks TLS 1.3")
        .with_client_cert_verifier(member_verifier(credentials)?)
        .with_single_cert(credentials.chain(), credentials.key())
        .map_err(unusable_key)?;
    forbid_resumption(&mut config);
    Ok(config)
}

fn member_verifier(credentials: &Credentials) -> Result<Arc<dyn ClientCertVerifier>, CertificateError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(roots(&credentials.authorities)?.into(), provider())
        .allow_unauthenticated()
        .build()
        .map_err(|error| CertificateError::unusable("trust the authority", error))?;
    Ok(Arc::new(CachingVerifier::new(verifier, credentials.known_issuers())))
}

/// Like [`peer_server`], for a port that also serves restic, directly or behind a proxy.
pub(super) fn data_server(
    provider: Arc<CryptoProvider>,
    credentials: &Credentials,
    clock: Arc<dyn WallClock>,
) -> Result<ServerConfig, CertificateError> {
    let certified = |chain| CertifiedKey::from_der(chain, credentials.key(), &provider).map(Arc::new).map_err(unusable_key);
    let certificates =
        ByClient { for_members: certified(credentials.chain())?, for_devices: certified(credentials.chain_for_devices())? };
    let mut config = ServerConfig::builder_with_details(provider, Arc::new(CertificateTime(clock)))
        .with_protocol_versions(&[&TLS13, &TLS12])
        .expect("the provider supports these versions")
        .with_client_cert_verifier(member_verifier(credentials)?)
        .with_cert_resolver(Arc::new(certificates));
    forbid_resumption(&mut config);
    Ok(config)
}

/// Members and clients with tickets ask for the identity of the server, and restic for the host of its URL.
#[derive(Debug)]
struct ByClient {
    for_members: Arc<CertifiedKey>,
    for_devices: Arc<CertifiedKey>,
}

impl ResolvesServerCert for ByClient {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let asks_for_identity = hello.server_name().is_some_and(|name| name.ends_with(IDENTITY_SUFFIX));
        Some(Arc::clone(if asks_for_identity { &self.for_members } else { &self.for_devices }))
    }
}

/// Accepts all clients with HTTP/2 or HTTP/1.1.
pub(super) fn https_server(
    provider: Arc<CryptoProvider>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    clock: Arc<dyn WallClock>,
) -> Result<ServerConfig, CertificateError> {
    let mut config = anonymous_server(provider, chain, key, clock)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// Accepts all clients and presents a self-signed certificate.
pub(super) fn self_signed_server(
    certificate: &SelfSignedCertificate,
    key: &NodeKey,
    clock: Arc<dyn WallClock>,
) -> Result<ServerConfig, CertificateError> {
    without_client_authentication(provider(), &[&TLS13], vec![certificate.der().clone()], key.to_der(), clock)
}

/// Asks no client for a certificate.
pub(super) fn anonymous_server(
    provider: Arc<CryptoProvider>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    clock: Arc<dyn WallClock>,
) -> Result<ServerConfig, CertificateError> {
    without_client_authentication(provider, &[&TLS13, &TLS12], chain, key, clock)
}

fn without_client_authentication(
    provider: Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    clock: Arc<dyn WallClock>,
) -> Result<ServerConfig, CertificateError> {
    let mut config = ServerConfig::builder_with_details(provider, Arc::new(CertificateTime(clock)))
        .with_protocol_versions(versions)
        .expect("the provider supports these versions")
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .map_err(unusable_key)?;
    forbid_resumption(&mut config);
    Ok(config)
}

/// Connects to a named node of the cluster with a client certificate.
pub(super) fn peer_client(credentials: &Credentials, clock: Arc<dyn WallClock>) -> Result<ClientConfig, CertificateError> {
    let verifier = WebPkiServerVerifier::builder_with_provider(roots(&credentials.authorities)?.into(), provider())
        .build()
        .map_err(|error| CertificateError::unusable("trust the authority", error))?;
    let mut config = ClientConfig::builder_with_details(provider(), Arc::new(CertificateTime(clock)))
        .with_protocol_versions(&[&TLS13])
        .expect("the provider speaks TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(CachingVerifier::new(verifier, credentials.known_issuers())))
        .with_client_auth_cert(credentials.chain(), credentials.key())
        .map_err(unusable_key)?;
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Connects to any node of the cluster with a client certificate. The node's identity is read from its certificate.
pub(super) fn any_peer_client(credentials: &Credentials, clock: Arc<dyn WallClock>) -> Result<ClientConfig, CertificateError> {
    let mut config = ClientConfig::builder_with_details(provider(), Arc::new(CertificateTime(clock)))
        .with_protocol_versions(&[&TLS13])
        .expect("the provider speaks TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(pinned(Pin::Trusted(roots(&credentials.authorities)?)))
        .with_client_auth_cert(credentials.chain(), credentials.key())
        .map_err(unusable_key)?;
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

/// Connect to a named node and to any node of the cluster, without a client certificate.
pub(super) fn device_clients(
    authorities: &[CertificateDer<'static>],
    clock: Arc<dyn WallClock>,
) -> Result<(ClientConfig, ClientConfig), CertificateError> {
    let mut to_peer = ClientConfig::builder_with_details(provider(), Arc::new(CertificateTime(Arc::clone(&clock))))
        .with_protocol_versions(&[&TLS13])
        .expect("the provider speaks TLS 1.3")
        .with_root_certificates(roots(authorities)?)
        .with_no_client_auth();
    to_peer.resumption = Resumption::disabled();
    Ok((to_peer, pinning_client(Pin::Trusted(roots(authorities)?), clock)))
}

/// Connects to any node with a certificate from the authority with this fingerprint, without a client certificate.
pub(super) fn joining_client(fingerprint: Fingerprint, clock: Arc<dyn WallClock>) -> ClientConfig {
    pinning_client(Pin::Authority(fingerprint), clock)
}

/// Connects to the machine that has the self-signed certificate with this fingerprint, without a client certificate.
pub(super) fn self_signed_client(fingerprint: Fingerprint, clock: Arc<dyn WallClock>) -> ClientConfig {
    pinning_client(Pin::Server(fingerprint), clock)
}

fn pinning_client(pin: Pin, clock: Arc<dyn WallClock>) -> ClientConfig {
    let mut config = ClientConfig::builder_with_details(provider(), Arc::new(CertificateTime(clock)))
        .with_protocol_versions(&[&TLS13])
        .expect("the provider speaks TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(pinned(pin))
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    config
}

fn pinned(pin: Pin) -> Arc<Pinned> {
    Arc::new(Pinned { pin, algorithms: provider().signature_verification_algorithms })
}

/// Checks that one of the `authorities` signed `certificate`, directly or through `intermediates`, at a time within the certificate's validity.
pub(super) fn verify_signature(
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    authorities: &[CertificateDer<'static>],
    valid_at_unix_s: i64,
) -> Result<(), CertificateError> {
    let foreign = |error: rustls::Error| CertificateError::ForeignAuthority { reason: error.to_string() };
    let certificate = ParsedCertificate::try_from(certificate).map_err(foreign)?;
    let valid_at = UnixTime::since_unix_epoch(Duration::from_secs(valid_at_unix_s.try_into().unwrap_or_default()));
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&certificate, &roots(authorities)?, intermediates, valid_at, algorithms)
        .map_err(foreign)
}

/// The cipher suites of TLS 1.3, AES-128 first: it is secure enough, and its SHA-256 has hardware support, unlike the SHA-384 of
/// the AES-256 suite. Most connections are so short that the handshake dominates their cost.
fn provider() -> Arc<CryptoProvider> {
    let cipher_suites = vec![TLS13_AES_128_GCM_SHA256, TLS13_AES_256_GCM_SHA384, TLS13_CHACHA20_POLY1305_SHA256];
    Arc::new(CryptoProvider { cipher_suites, kx_groups: FAST_GROUPS.to_vec(), ..ring_provider() })
}

/// A client sends a key for its first group.
#[expect(deprecated, reason = "ring has no post-quantum algorithms; see docs/decisions/dependencies.md")]
pub(super) fn ring_provider() -> CryptoProvider {
    CryptoProvider { kx_groups: ALL_GROUPS.to_vec(), ..ring::default_provider() }
}

/// Also has the cipher suites of TLS 1.2, the only version that many proxies use for backends.
pub(super) fn provider_for_proxies(groups: &[&'static dyn SupportedKxGroup]) -> Arc<CryptoProvider> {
    let mut provider = Arc::unwrap_or_clone(provider());
    provider.cipher_suites.extend(ring::DEFAULT_CIPHER_SUITES.iter().filter(|suite| suite.tls13().is_none()));
    provider.kx_groups = groups.to_vec();
    Arc::new(provider)
}

fn roots(authorities: &[CertificateDer<'static>]) -> Result<RootCertStore, CertificateError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone()).map_err(|error| CertificateError::unusable("trust the authority", error))?;
    }
    Ok(roots)
}

/// A resumed session would skip the certificate checks, although a certificate may have expired.
fn forbid_resumption(config: &mut ServerConfig) {
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
}

fn unusable_key(error: rustls::Error) -> CertificateError {
    const ACTION: &str = "use the certificate and its key";
    match error {
        rustls::Error::InconsistentKeys(_) => {
            CertificateError::unusable(ACTION, "the key does not belong to the first certificate")
        }
        error => CertificateError::unusable(ACTION, error),
    }
}
