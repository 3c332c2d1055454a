//! The certificate authorities that a client trusts: of the API, or of a server outside the cluster.

use std::{fmt, io, sync::Arc};

use rustls::{
    ClientConfig, InvalidMessage, RootCertStore, SupportedProtocolVersion,
    crypto::ring,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
    version::{TLS12, TLS13},
};
use tokio_rustls::TlsConnector;

use crate::{
    Address, BoxedStream, WallClock,
    clock::CertificateTime,
    text::{self, TextError},
};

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
    /// Trusts only the authorities whose certificates are in `pem`, with TLS 1.3. `clock` is used to check their validity.
    pub fn in_authorities(pem: &[u8], clock: Arc<dyn WallClock>) -> Result<Self, TrustError> {
        let mut config = client(roots(pem)?, &[&TLS13], clock);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self { connector: Arc::new(config).into(), plaintext_remedy: "check the port, or use http:// in the URL" })
    }

    /// Trusts the authorities of the operating system and those in `pem`, with TLS 1.2 or 1.3, for servers outside the cluster.
    /// It reads files, so it blocks.
    pub fn in_system_and(pem: Option<&[u8]>, clock: Arc<dyn WallClock>) -> Result<Self, TrustError> {
        let mut roots = pem.map_or_else(|| Ok(RootCertStore::empty()), roots)?;
        // Unreadable certificates of the system are skipped. If one of them is needed, the handshake reports an unknown issuer.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let config = client(roots, &[&TLS13, &TLS12], clock);
        Ok(Self { connector: Arc::new(config).into(), plaintext_remedy: "check the port and the protocol" })
    }

    /// Performs the TLS handshake with `address` on a new connection.
    pub async fn secure(&self, address: &Address, stream: BoxedStream) -> io::Result<BoxedStream> {
        let name = ServerName::try_from(address.host().to_owned()).map_err(io::Error::other)?;
        Ok(Box::new(self.connector.connect(name, stream).await.map_err(|error| self.explain(error))?))
    }

    /// Explains the error that occurs if the server answers without TLS.
    fn explain(&self, error: io::Error) -> io::Error {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
        match cause {
            Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
                io::Error::new(error.kind(), format!("the server does not use TLS on this port: {}", self.plaintext_remedy))
            }
            _ => error,
        }
    }
}

fn roots(pem: &[u8]) -> Result<RootCertStore, TrustError> {
    let unusable = |detail: String| TrustError::Unusable { detail };
    let pem = text::decode(pem)?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        let certificate = certificate.map_err(|error| unusable(error.to_string()))?;
        roots.add(certificate).map_err(|error| unusable(error.to_string()))?;
    }
    if roots.is_empty() { Err(TrustError::Empty) } else { Ok(roots) }
}

fn client(roots: RootCertStore, versions: &[&'static SupportedProtocolVersion], clock: Arc<dyn WallClock>) -> ClientConfig {
    ClientConfig::builder_with_details(Arc::new(ring::default_provider()), Arc::new(CertificateTime(clock)))
        .with_protocol_versions(versions)
        .expect("the provider supports these versions")
        .with_root_certificates(roots)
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
