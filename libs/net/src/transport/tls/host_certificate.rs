//! An operator's own certificate, beside the one of the cluster.
//!
//! A client gets it if it asks for a name that the certificate has. Members and clients with other names still get the cluster's,
//! and so does a client that says that it trusts only other authorities. restic does not say that.

use std::{
    io::{self, Cursor},
    sync::{Arc, PoisonError, RwLock},
};

use async_trait::async_trait;
use rustls::{
    DistinguishedName,
    client::verify_server_name,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    server::ParsedCertificate,
};
use tokio::io::AsyncReadExt;
use x509_parser::extensions::{GeneralName, ParsedExtension};

use super::{Acceptor, CertificateError, Secured, TlsAcceptor, configuration, credentials::certificates_from_pem};
use crate::{BoxedStream, WallClock, peers::identity::IDENTITY_SUFFIX};

/// A hello with post-quantum keys takes 2 KiB.
const HELLO_BYTES_MAX: usize = 16 << 10;

pub struct HostCertificate {
    chain: Vec<CertificateDer<'static>>,
    acceptor: TlsAcceptor,
}

/// What the ledger learns of an operator's own certificate.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostFacts {
    pub hosts: Vec<String>,
    /// The name and the key identifier of the authority at the end of the chain.
    pub issuer: Vec<u8>,
    pub not_after_unix_ms: u64,
}

/// What a client asks for in its hello.
#[derive(Default)]
struct Hello {
    name: Option<String>,
    /// The encoded names of the authorities that it trusts. Most clients do not send them.
    authorities: Option<Vec<DistinguishedName>>,
}

impl HostCertificate {
    /// `chain_pem` has the certificate, then its issuers. The key must not be encrypted.
    pub fn from_pem(chain_pem: &str, key_pem: &str, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        let chain = certificates_from_pem(chain_pem)?;
        let configure =
            |provider| configuration::anonymous_server(provider, chain.clone(), private_key(key_pem)?, Arc::clone(&clock));
        Ok(Self { acceptor: TlsAcceptor::for_any_client(configure)?, chain })
    }

    /// Like [`Self::from_pem`], for the port of the API.
    pub fn for_https(chain_pem: &str, key_pem: &str, clock: Arc<dyn WallClock>) -> Result<Self, CertificateError> {
        let chain = certificates_from_pem(chain_pem)?;
        let configure =
            |provider| configuration::https_server(provider, chain.clone(), private_key(key_pem)?, Arc::clone(&clock));
        Ok(Self { acceptor: TlsAcceptor::for_any_client(configure)?, chain })
    }

    /// The end of the validity of the first certificate in a chain, as a Unix timestamp in seconds.
    pub fn not_after_unix_s(chain_pem: &str) -> Option<i64> {
        let chain = certificates_from_pem(chain_pem).ok()?;
        Some(x509_parser::parse_x509_certificate(&chain[0]).ok()?.1.validity().not_after.timestamp())
    }

    pub(super) fn facts(&self) -> Option<HostFacts> {
        let (_, certificate) = x509_parser::parse_x509_certificate(&self.chain[0]).ok()?;
        let names = certificate.subject_alternative_name().ok()?.into_iter().flat_map(|extension| &extension.value.general_names);
        let hosts = names.filter_map(|name| if let GeneralName::DNSName(name) = name { Some((*name).to_owned()) } else { None });
        let not_after_unix_s = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or_default();
        Some(HostFacts {
            hosts: hosts.collect(),
            issuer: self.last_issuer()?,
            not_after_unix_ms: not_after_unix_s.saturating_mul(1_000),
        })
    }

    /// It is the same whether or not the chain includes its root.
    fn last_issuer(&self) -> Option<Vec<u8>> {
        let chain: Vec<_> = self.chain.iter().filter_map(|der| Some(x509_parser::parse_x509_certificate(der).ok()?.1)).collect();
        let last = chain.iter().rfind(|certificate| certificate.issuer() != certificate.subject()).or(chain.first())?;
        let key = last.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
            _ => None,
        });
        Some([last.issuer().as_raw(), key.map(|key| key.0).unwrap_or_default()].concat())
    }

    fn suits(&self, hello: &Hello) -> bool {
        hello.name.as_ref().is_some_and(|name| self.covers(name))
            && hello.authorities.as_ref().is_none_or(|trusted| trusted.iter().any(|name| self.has_in_chain(name)))
    }

    fn covers(&self, name: &str) -> bool {
        let (Ok(certificate), Ok(parsed)) = (ParsedCertificate::try_from(&self.chain[0]), ServerName::try_from(name)) else {
            return false;
        };
        !name.ends_with(IDENTITY_SUFFIX) && verify_server_name(&certificate, &parsed).is_ok()
    }

    fn has_in_chain(&self, name: &DistinguishedName) -> bool {
        let mut chain = self.chain.iter().filter_map(|certificate| x509_parser::parse_x509_certificate(certificate).ok());
        chain.any(|(_, certificate)| [certificate.issuer().as_raw(), certificate.subject().as_raw()].contains(&name.as_ref()))
    }
}

fn private_key(pem: &str) -> Result<PrivateKeyDer<'static>, CertificateError> {
    PrivateKeyDer::from_pem_slice(pem.as_bytes())
        .map_err(|error| CertificateError::unusable("read an unencrypted private key", error))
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
        let (hello, received) = read_hello(&mut stream).await?;
        let (reader, writer) = tokio::io::split(stream);
        let stream = Box::new(tokio::io::join(Cursor::new(received).chain(reader), writer));
        let own = Arc::clone(&self.own.read().unwrap_or_else(PoisonError::into_inner));
        if own.suits(&hello) { own.acceptor.accept(stream).await } else { self.others.accept(stream).await }
    }
}

/// Also returns the bytes that it has read. An invalid hello has no name, and is left to the handshake to refuse.
async fn read_hello(stream: &mut BoxedStream) -> io::Result<(Hello, Vec<u8>)> {
    let (mut parser, mut received, mut parsed) = (rustls::server::Acceptor::default(), Vec::with_capacity(4 << 10), 0);
    while received.len() < HELLO_BYTES_MAX && (parsed < received.len() || stream.read_buf(&mut received).await? > 0) {
        let Ok(read @ 1..) = parser.read_tls(&mut &received[parsed..]) else { break };
        parsed += read;
        match parser.accept() {
            Ok(None) => {}
            Ok(Some(accepted)) => {
                let hello = accepted.client_hello();
                let (name, authorities) =
                    (hello.server_name().map(str::to_owned), hello.certificate_authorities().map(<[_]>::to_vec));
                return Ok((Hello { name, authorities }, received));
            }
            Err(_invalid) => break,
        }
    }
    Ok((Hello::default(), received))
}
