//! The certificate authorities that a client trusts: of the API, or of a server outside the cluster.

mod failure;
mod verifier;

use std::{fmt, io, sync::Arc};

use bursar_macros::boxed;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
    version::{TLS12, TLS13},
};
use tokio_rustls::TlsConnector;

use self::{failure::HandshakeFailure, verifier::Verifier};
use crate::{
    Address, BoxedStream, WallClock,
    runtime::clock::CertificateTime,
    text::{self, TextError},
};

/// A larger file is a bundle of public authorities, whose names would not fit into a hello.
const ANNOUNCED_MAX: usize = 8;

/// A TLS client with the certificate authorities that it trusts.
#[derive(Clone)]
pub struct Trust {
    connector: TlsConnector,
    /// What to do if the server answers without TLS.
    plaintext_remedy: &'static str,
}

/// Why a file with trusted certificates cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    #[error(transparent)]
    Text(#[from] TextError),
    #[error("no PEM certificate found")]
    Empty,
    /// A certificate is damaged or does not belong to an authority.
    #[error("invalid certificate: {detail}")]
    Unusable { detail: String },
}

impl Trust {
    /// Trusts only the certificates in `pem`: as authorities, or as that of the server. `clock` is used to check their validity.
    pub fn in_authorities(pem: &[u8], clock: Arc<dyn WallClock>) -> Result<Self, TrustError> {
        let mut verifier = verifier(certificates(pem)?)?;
        verifier.announced = (verifier.roots.len() <= ANNOUNCED_MAX).then(|| verifier.roots.subjects());
        let mut config = client(verifier, clock);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self { connector: Arc::new(config).into(), plaintext_remedy: "check the port, or use http:// in the URL" })
    }

    /// Also trusts the authorities of the operating system, for servers outside the cluster. It reads files, so it blocks.
    pub fn in_system_and(pem: Option<&[u8]>, clock: Arc<dyn WallClock>) -> Result<Self, TrustError> {
        let mut verifier = verifier(pem.map(certificates).transpose()?.unwrap_or_default())?;
        // Unreadable certificates of the system are skipped. If one of them is needed, the handshake reports an unknown issuer.
        Arc::make_mut(&mut verifier.roots).add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Ok(Self { connector: Arc::new(client(verifier, clock)).into(), plaintext_remedy: "check the port and the protocol" })
    }

    /// Performs the handshake of TLS 1.2 or 1.3 with `address` on a new connection.
    #[boxed]
    pub async fn secure(&self, address: &Address, stream: BoxedStream) -> io::Result<BoxedStream> {
        let name = ServerName::try_from(address.host().to_owned()).map_err(io::Error::other)?;
        let explain = |error: io::Error| {
            let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
            let failure = cause.and_then(|cause| HandshakeFailure::of(cause, address.host(), self.plaintext_remedy));
            failure.map(|failure| io::Error::new(error.kind(), failure)).unwrap_or(error)
        };
        Ok(Box::new(self.connector.connect(name, stream).await.map_err(explain)?))
    }

    /// Whether an error of [`Self::secure`] says that the issuer of the server's certificate is not trusted.
    pub fn is_unknown_issuer(error: &io::Error) -> bool {
        error.get_ref().and_then(|cause| cause.downcast_ref()) == Some(&HandshakeFailure::UnknownIssuer)
    }
}

fn unusable(error: impl ToString) -> TrustError {
    TrustError::Unusable { detail: error.to_string() }
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TrustError> {
    let pem = text::decode(pem)?;
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(unusable)?;
    if certificates.is_empty() { Err(TrustError::Empty) } else { Ok(certificates) }
}

fn verifier(given: Vec<CertificateDer<'static>>) -> Result<Verifier, TrustError> {
    let mut roots = RootCertStore::empty();
    given.iter().try_for_each(|certificate| roots.add(certificate.clone())).map_err(unusable)?;
    let algorithms = super::configuration::ring_provider().signature_verification_algorithms;
    Ok(Verifier { roots: Arc::new(roots), given, announced: None, algorithms })
}

fn client(verifier: Verifier, clock: Arc<dyn WallClock>) -> ClientConfig {
    ClientConfig::builder_with_details(Arc::new(super::configuration::ring_provider()), Arc::new(CertificateTime(clock)))
        .with_protocol_versions(&[&TLS13, &TLS12])
        .expect("the provider supports these versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth()
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trust")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::{CertificateAuthority, ClusterId, SystemClock, SystemEntropy};

    #[tokio::test]
    async fn plaintext_server_is_explained_in_the_error() {
        let credentials = CertificateAuthority::create(
            &ClusterId::new("c").unwrap(),
            Duration::from_secs(60),
            &SystemClock,
            &SystemEntropy::new(),
        );
        let pem = credentials.unwrap().certificate_pem().to_owned();
        let trust = Trust::in_authorities(format!("\u{feff}{pem}").as_bytes(), Arc::new(SystemClock)).unwrap();
        let (client, mut server) = tokio::io::duplex(4096);
        server.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
        let refused = trust.secure(&"a:1".parse().unwrap(), Box::new(client)).await.err().unwrap();
        assert!(refused.to_string().contains("use http://"), "{refused}");
    }

    #[test]
    fn file_without_certificates_is_refused() {
        let refused = |pem: &[u8]| Trust::in_authorities(pem, Arc::new(SystemClock)).unwrap_err();
        assert_eq!(refused(b"hello"), TrustError::Empty);
        let damaged = b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert!(matches!(refused(damaged), TrustError::Unusable { .. }));
    }
}
