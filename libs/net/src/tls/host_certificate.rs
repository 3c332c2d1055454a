//! An operator's own certificate, beside the one of the cluster.
//!
//! A client gets it if it asks for a name that the certificate has. Members and clients with other names still get the cluster's,
//! so no URL stops working when one is added.

use std::io::{self, Cursor};
use std::sync::{Arc, PoisonError, RwLock};

use async_trait::async_trait;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::ParsedCertificate;
use tokio::io::AsyncReadExt;

use super::credentials::certificates_from_pem;
use super::{Acceptor, CertificateError, Secured, TlsAcceptor, configuration};
use crate::identity::IDENTITY_SUFFIX;
use crate::{BoxedStream, WallClock};

/// A hello with post-quantum keys takes 2 KiB.
const HELLO_BYTES_MAX: usize = 16 << 10;

pub struct HostCertificate {
    certificate: CertificateDer<'static>,
    acceptor: TlsAcceptor,
}

impl HostCertificate {
    /// `chain_pem` has the certificate, then its issuers. The key must not be encrypted.
    pub fn from_pem(chain_pem: &str, key_pem: &str, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        let chain = certificates_from_pem(chain_pem)?;
        let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes())
            .map_err(|error| CertificateError::unusable("read an unencrypted private key", error))?;
        Ok(Self {
            certificate: chain[0].clone(),
            acceptor: TlsAcceptor::new(configuration::anonymous_server(chain, key, clock)?),
        })
    }

    fn covers(&self, name: &str) -> bool {
        let (Ok(certificate), Ok(parsed)) = (ParsedCertificate::try_from(&self.certificate), ServerName::try_from(name)) else {
            return false;
        };
        !name.ends_with(IDENTITY_SUFFIX) && verify_server_name(&certificate, &parsed).is_ok()
    }
}

/// Chooses the certificate by the name that a client asks for.
pub struct HostAcceptor {
    own: RwLock<Arc<HostCertificate>>,
    others: Arc<dyn Acceptor>,
}

impl HostAcceptor {
    pub fn new(own: HostCertificate, others: Arc<dyn Acceptor>) -> Self {
        Self { own: RwLock::new(Arc::new(own)), others }
    }

    /// Uses `own` from the next handshake on.
    pub fn replace(&self, own: HostCertificate) {
        *self.own.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(own);
    }
}

#[async_trait]
impl Acceptor for HostAcceptor {
    async fn accept(&self, mut stream: BoxedStream) -> io::Result<Secured> {
        let (name, received) = read_server_name(&mut stream).await?;
        let (reader, writer) = tokio::io::split(stream);
        let stream = Box::new(tokio::io::join(Cursor::new(received).chain(reader), writer));
        let own = Arc::clone(&self.own.read().unwrap_or_else(PoisonError::into_inner));
        if name.is_some_and(|name| own.covers(&name)) {
            own.acceptor.accept(stream).await
        } else {
            self.others.accept(stream).await
        }
    }
}

/// Also returns the bytes that it has read. An invalid hello has no name, and is left to the handshake to refuse.
async fn read_server_name(stream: &mut BoxedStream) -> io::Result<(Option<String>, Vec<u8>)> {
    let (mut parser, mut received, mut parsed) = (rustls::server::Acceptor::default(), Vec::with_capacity(4 << 10), 0);
    while received.len() < HELLO_BYTES_MAX && (parsed < received.len() || stream.read_buf(&mut received).await? > 0) {
        let Ok(read @ 1..) = parser.read_tls(&mut &received[parsed..]) else { break };
        parsed += read;
        match parser.accept() {
            Ok(None) => {}
            Ok(Some(accepted)) => return Ok((accepted.client_hello().server_name().map(str::to_owned), received)),
            Err(_invalid) => break,
        }
    }
    Ok((None, received))
}
