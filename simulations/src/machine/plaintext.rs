//! A transport without encryption, on which both sides state their identity without proof. TLS handshakes take most of the time
//! of a simulation, so only one in ten seeds uses TLS.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use bursar_net::{
    Acceptor, BoxedStream, CertificateError, Connector, Credentials, Fingerprint, NodeKey, PeerIdentity, PinnedConnector,
    PublicKey, Secured, SelfSignedCertificate, Transport, VerifiedIdentity,
};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Accepts any identity that the peer states.
pub struct Plaintext;

impl Transport for Plaintext {
    fn accept_members(&self, credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError> {
        Ok(Arc::new(StatedIdentity::of(credentials)))
    }

    fn accept_api_clients(&self, _credentials: &Credentials) -> Result<Arc<dyn Acceptor>, CertificateError> {
        Ok(Arc::new(Anonymous))
    }

    fn accept_as_joining_server(
        &self,
        certificate: &SelfSignedCertificate,
        _key: &NodeKey,
    ) -> Result<Arc<dyn Acceptor>, CertificateError> {
        Ok(Arc::new(StatedIdentity { signed_by: vec![certificate.fingerprint()], ..StatedIdentity::default() }))
    }

    fn connect_to_members(&self, credentials: &Credentials) -> Result<Arc<dyn Connector>, CertificateError> {
        Ok(Arc::new(StatedIdentity::of(credentials)))
    }

    fn connect_as_device(&self, authorities_pem: &str) -> Result<Arc<dyn Connector>, CertificateError> {
        Ok(Arc::new(StatedIdentity { trusted: Fingerprint::all_from_pem(authorities_pem)?, ..StatedIdentity::default() }))
    }

    fn connect_to_pinned(&self) -> Arc<dyn PinnedConnector> {
        Arc::new(StatedIdentity::default())
    }
}

/// The identity that one side states.
#[derive(Clone, Default, Serialize, Deserialize)]
struct StatedIdentity {
    /// The identity and public key (DER) of a member.
    member: Option<(String, Vec<u8>)>,
    /// The certificate authority and those that it has replaced, or the self-signed certificate.
    signed_by: Vec<Fingerprint>,
    /// The certificate authority that restic must trust. It does not follow cross certificates.
    signed_for_devices: Option<Fingerprint>,
    #[serde(skip)]
    trusted: Vec<Fingerprint>,
}

impl StatedIdentity {
    fn of(credentials: &Credentials) -> Self {
        let VerifiedIdentity { identity, public_key } = credentials.attested();
        let member = Some((identity.to_string(), public_key.as_der().to_vec()));
        Self {
            member,
            signed_by: credentials.issuers(),
            signed_for_devices: Some(credentials.authority_for_devices()),
            trusted: credentials.trusted(),
        }
    }

    fn trusts(&self, other: &Self) -> bool {
        self.trusted.iter().any(|authority| other.signed_by.contains(authority))
    }

    fn attested(&self) -> io::Result<Option<VerifiedIdentity>> {
        let Some((identity, public_key)) = &self.member else { return Ok(None) };
        let identity = identity.parse().map_err(io::Error::other)?;
        let public_key = PublicKey::from_der(public_key).map_err(io::Error::other)?;
        Ok(Some(VerifiedIdentity { identity, public_key }))
    }

    /// Sends this identity, and receives that of the peer.
    async fn exchange(&self, stream: &mut BoxedStream) -> io::Result<StatedIdentity> {
        let own = serde_json::to_vec(self)?;
        stream.write_u32(own.len().try_into().map_err(io::Error::other)?).await?;
        stream.write_all(&own).await?;
        stream.flush().await?;
        let mut received = vec![0; stream.read_u32().await?.try_into().map_err(io::Error::other)?];
        stream.read_exact(&mut received).await?;
        Ok(serde_json::from_slice(&received)?)
    }
}

fn require(holds: bool, what: &str) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::Error::new(io::ErrorKind::InvalidData, what)) }
}

#[async_trait]
impl Acceptor for StatedIdentity {
    async fn accept(&self, mut stream: BoxedStream) -> io::Result<Secured> {
        let other = self.exchange(&mut stream).await?;
        require(other.member.is_none() || self.trusts(&other), "the peer is a member of another cluster")?;
        Ok(Secured { stream, peer: other.attested()? })
    }
}

#[async_trait]
impl Connector for StatedIdentity {
    async fn connect(&self, mut stream: BoxedStream, peer: &PeerIdentity) -> io::Result<BoxedStream> {
        let other = self.exchange(&mut stream).await?;
        require(self.trusts(&other), "the peer belongs to another cluster")?;
        require(other.attested()?.is_some_and(|actual| actual.identity == *peer), "the peer has another identity")?;
        Ok(stream)
    }

    /// Of the clients without an identity, only restic connects to any server.
    async fn connect_to_any(&self, mut stream: BoxedStream) -> io::Result<(BoxedStream, PeerIdentity)> {
        let other = self.exchange(&mut stream).await?;
        let is_trusted = match self.member {
            Some(_) => self.trusts(&other),
            None => other.signed_for_devices.is_some_and(|authority| self.trusted.contains(&authority)),
        };
        require(is_trusted, "the peer belongs to another cluster")?;
        let actual = other.attested()?.ok_or_else(|| io::Error::other("the peer is not a member"))?;
        Ok((stream, actual.identity))
    }
}

#[async_trait]
impl PinnedConnector for StatedIdentity {
    async fn connect_pinned(&self, mut stream: BoxedStream, authority: Fingerprint) -> io::Result<(BoxedStream, PeerIdentity)> {
        let other = self.exchange(&mut stream).await?;
        require(other.signed_by.contains(&authority), "the peer belongs to another cluster")?;
        let actual = other.attested()?.ok_or_else(|| io::Error::other("the peer is not a member"))?;
        Ok((stream, actual.identity))
    }

    async fn connect_self_signed(&self, mut stream: BoxedStream, certificate: Fingerprint) -> io::Result<BoxedStream> {
        let other = self.exchange(&mut stream).await?;
        require(other.signed_by == [certificate] && other.member.is_none(), "the peer has another certificate")?;
        Ok(stream)
    }
}

/// For API clients, which have no identity.
struct Anonymous;

#[async_trait]
impl Acceptor for Anonymous {
    async fn accept(&self, stream: BoxedStream) -> io::Result<Secured> {
        Ok(Secured { stream, peer: None })
    }
}
