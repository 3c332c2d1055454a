//! Credentials that can be replaced while listeners and dialers use them.

use std::io;
use std::sync::{Arc, PoisonError, RwLock};

use async_trait::async_trait;
use tokio::time::Instant;

use super::{Acceptor, CertificateError, Connector, Credentials, PinnedConnector, Secured, Transport};
use crate::{BoxedStream, PeerIdentity};

/// The credentials that a running machine uses for new connections. Open connections are not affected by a replacement. Clones
/// share their state.
#[derive(Clone)]
pub struct ActiveCredentials {
    transport: Arc<dyn Transport>,
    current: Arc<RwLock<Arc<Configured>>>,
}

struct Configured {
    credentials: Credentials,
    member_acceptor: Arc<dyn Acceptor>,
    data_acceptor: Arc<dyn Acceptor>,
    api_acceptor: Arc<dyn Acceptor>,
    connector: Arc<dyn Connector>,
    since: Instant,
}

impl Configured {
    fn new(transport: &dyn Transport, credentials: Credentials) -> Result<Arc<Self>, CertificateError> {
        Ok(Arc::new(Self {
            member_acceptor: transport.accept_members(&credentials)?,
            data_acceptor: transport.accept_members_and_devices(&credentials)?,
            api_acceptor: transport.accept_api_clients(&credentials)?,
            connector: transport.connect_to_members(&credentials)?,
            since: Instant::now(),
            credentials,
        }))
    }
}

impl ActiveCredentials {
    pub fn new(transport: Arc<dyn Transport>, credentials: Credentials) -> Result<Self, CertificateError> {
        let current = Arc::new(RwLock::new(Configured::new(&*transport, credentials)?));
        Ok(Self { transport, current })
    }

    pub fn get(&self) -> Credentials {
        self.configured().credentials.clone()
    }

    /// Uses `credentials` from the next handshake on. After an error, the former ones stay in use.
    pub fn replace(&self, credentials: Credentials) -> Result<(), CertificateError> {
        let configured = Configured::new(&*self.transport, credentials)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = configured;
        Ok(())
    }

    /// See [`Transport::accept_members`].
    pub fn member_acceptor(&self) -> Arc<dyn Acceptor> {
        Arc::new(ActiveAcceptor { active: self.clone(), select: |configured| Arc::clone(&configured.member_acceptor) })
    }

    /// See [`Transport::accept_members_and_devices`].
    pub fn data_acceptor(&self) -> Arc<dyn Acceptor> {
        Arc::new(ActiveAcceptor { active: self.clone(), select: |configured| Arc::clone(&configured.data_acceptor) })
    }

    /// The authority that has signed the separate certificate for devices, DER. `None` without such a certificate, or if it is newer
    /// than a connection from `connected_at`.
    pub fn authority_for_devices(&self, connected_at: Instant) -> Option<Vec<u8>> {
        let configured = self.configured();
        let authority = configured.credentials.for_devices.last().filter(|_| configured.since <= connected_at)?;
        Some(authority.to_vec())
    }

    /// See [`Transport::accept_api_clients`].
    pub fn api_acceptor(&self) -> Arc<dyn Acceptor> {
        Arc::new(ActiveAcceptor { active: self.clone(), select: |configured| Arc::clone(&configured.api_acceptor) })
    }

    /// See [`Transport::connect_to_members`].
    pub fn connector(&self) -> Arc<dyn Connector> {
        Arc::new(self.clone())
    }

    /// See [`Transport::connect_to_pinned`].
    pub fn pinned_connector(&self) -> Arc<dyn PinnedConnector> {
        self.transport.connect_to_pinned()
    }

    fn configured(&self) -> Arc<Configured> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }
}

struct ActiveAcceptor {
    active: ActiveCredentials,
    select: fn(&Configured) -> Arc<dyn Acceptor>,
}

#[async_trait]
impl Acceptor for ActiveAcceptor {
    async fn accept(&self, stream: BoxedStream) -> io::Result<Secured> {
        let acceptor = (self.select)(&self.active.configured());
        acceptor.accept(stream).await
    }
}

#[async_trait]
impl Connector for ActiveCredentials {
    async fn connect(&self, stream: BoxedStream, peer: &PeerIdentity) -> io::Result<BoxedStream> {
        let configured = self.configured();
        configured.connector.connect(stream, peer).await
    }

    async fn connect_to_any(&self, stream: BoxedStream) -> io::Result<(BoxedStream, PeerIdentity)> {
        let configured = self.configured();
        configured.connector.connect_to_any(stream).await
    }
}
