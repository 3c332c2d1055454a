//! Dialling another node: TCP connection, TLS handshake, hello.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bursar_macros::boxed;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::timeout;

use crate::frame::{FrameError, FrameReader, FrameWriter, frames};
use crate::peers::handshake::{HANDSHAKE_BYTES_MAX, HandshakeError, Hello, Lane, LocalNode, PROTOCOL, Refusal, introduce};
use crate::peers::peer_server::JOIN_FRAME_BYTES_MAX;
use crate::tls::{Connector, Fingerprint, PinnedConnector};
use crate::{Address, BoxedStream, Member, Network, PeerIdentity, Role, StoreId};

/// A connection to another node that accepted the hello.
pub struct Link {
    /// The identity in the peer's certificate.
    pub peer: PeerIdentity,
    /// The peer's store.
    pub store: StoreId,
    pub reader: FrameReader,
    pub writer: FrameWriter,
}

/// Why a node could not be dialled.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// No TCP connection: unknown name, closed port, no route.
    #[error("cannot connect to {address}: {source}")]
    Unreachable { address: Address, source: io::Error },
    /// The TLS handshake failed: wrong peer, or the peer refused our certificate.
    #[error("the TLS handshake with {address} failed: {source}")]
    Tls { address: Address, source: io::Error },
    /// The node refused the Hello.
    #[error("{address} refused the connection: {refusal}")]
    Refused { address: Address, refusal: Refusal },
    /// The node runs on another store than the one it was admitted with.
    #[error(
        "{to} at {address} runs on store {found}, but was admitted with store {expected}: \
         remove the node and let it join with a new id"
    )]
    WrongStore {
        address: Address,
        to: Member,
        /// The store that the node was admitted with.
        expected: StoreId,
        /// The store that the node runs on.
        found: StoreId,
    },
    /// The connection failed between the TLS handshake and the answer to the hello.
    #[error("the handshake with {address} failed: {source}")]
    Handshake { address: Address, source: FrameError },
    /// The timeout for the whole operation expired.
    #[error("{address} did not answer within {} ms", after.as_millis())]
    Timeout {
        address: Address,
        /// The timeout.
        after: Duration,
    },
}

impl DialError {
    /// Whether the peer ended the TLS handshake with an alert, as it does if this machine's certificate has expired or its
    /// authority was retired.
    pub fn is_certificate_refused(&self) -> bool {
        let Self::Tls { source, .. } = self else { return false };
        let cause = source.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
        matches!(cause, Some(rustls::Error::AlertReceived(_)))
    }
}

/// Dials other nodes with the identity of this node.
#[derive(Clone)]
pub struct Dialer {
    pub network: Arc<dyn Network>,
    pub connector: Arc<dyn Connector>,
    /// The identity of this node.
    pub me: LocalNode,
    /// The payload limit after the handshake in bytes.
    pub frame_bytes_max: usize,
}

impl Dialer {
    /// Dials the node `to` at `address` and fails if another node answers. `after` is the timeout until the hello is accepted.
    #[boxed]
    pub async fn dial(
        &self,
        address: &Address,
        to: Member,
        to_store: Option<StoreId>,
        lane: Lane,
        after: Duration,
    ) -> Result<Link, DialError> {
        let dialled = async {
            let stream = connect(self.network.as_ref(), address).await?;
            let peer = PeerIdentity { member: to, cluster: self.me.cluster.clone() };
            let stream = self
                .connector
                .connect(stream, &peer)
                .await
                .map_err(|source| DialError::Tls { address: address.clone(), source })?;
            greet(address, stream, peer, &self.hello(to, to_store, lane), self.frame_bytes_max).await
        };
        within(after, address, dialled).await
    }

    /// Dials any authority node of this cluster at `address` and fails unless `is_wanted` accepts its id. `after` is the timeout
    /// until the hello is accepted.
    pub async fn dial_any_authority(
        &self,
        address: &Address,
        is_wanted: impl Fn(u64) -> bool + Send,
        lane: Lane,
        after: Duration,
    ) -> Result<Link, DialError> {
        let failed = |source| DialError::Tls { address: address.clone(), source };
        let dialled = async {
            let stream = connect(self.network.as_ref(), address).await?;
            let (stream, peer) = self.connector.connect_to_any(stream).await.map_err(failed)?;
            let Member { role, id } = peer.member;
            if peer.cluster != self.me.cluster || role != Role::Authority || !is_wanted(id) {
                return Err(failed(io::Error::other(format!("unexpected peer {peer}"))));
            }
            let hello = self.hello(peer.member, None, lane);
            greet(address, stream, peer, &hello, self.frame_bytes_max).await
        };
        within(after, address, dialled).await
    }

    fn hello(&self, to: Member, to_store: Option<StoreId>, lane: Lane) -> Hello {
        Hello {
            protocol: PROTOCOL,
            cluster: self.me.cluster.clone(),
            from: Some(self.me.member),
            from_store: self.me.store,
            to,
            to_store,
            lane,
        }
    }
}

/// Dials the cluster without a client certificate: for a node that has not joined yet, or a server whose certificate is refused.
#[derive(Clone)]
pub struct JoinDialer {
    pub network: Arc<dyn Network>,
    pub connector: Arc<dyn PinnedConnector>,
    /// The store of this machine.
    pub store: StoreId,
    /// The payload limit after the handshake in bytes.
    pub frame_bytes_max: usize,
}

impl JoinDialer {
    /// Dials any authority node at `address` whose cluster's certificate authority has this fingerprint. `after` is the timeout
    /// until the hello is accepted.
    #[boxed]
    pub async fn dial_pinned(&self, address: &Address, authority: Fingerprint, after: Duration) -> Result<Link, DialError> {
        let dialled = async {
            let stream = connect(self.network.as_ref(), address).await?;
            let (stream, peer) = self
                .connector
                .connect_pinned(stream, authority)
                .await
                .map_err(|source| DialError::Tls { address: address.clone(), source })?;
            if peer.member.role != Role::Authority {
                let source = io::Error::other(format!("{} is not an authority node", peer.member));
                return Err(DialError::Tls { address: address.clone(), source });
            }
            let hello = Hello {
                protocol: PROTOCOL,
                cluster: peer.cluster.clone(),
                from: None,
                from_store: self.store,
                to: peer.member,
                to_store: None,
                lane: Lane::Join,
            };
            greet(address, stream, peer, &hello, self.frame_bytes_max.min(JOIN_FRAME_BYTES_MAX)).await
        };
        within(after, address, dialled).await
    }

    /// Sends one request to the node at `address`, and returns its response. `after` is the timeout of the whole exchange.
    ///
    /// # Errors
    /// Why there is no response, with the address.
    #[doc(hidden)]
    pub async fn call<R: DeserializeOwned>(
        &self,
        address: &Address,
        authority: Fingerprint,
        request: &(impl Serialize + Sync),
        after: Duration,
    ) -> Result<R, String> {
        let exchange = async {
            let mut link = self.dial_pinned(address, authority, after).await.map_err(|error| error.to_string())?;
            let disconnected = |error| format!("{address}: {error}");
            link.writer.send(request).await.map_err(disconnected)?;
            link.reader.receive().await.map_err(disconnected)
        };
        timeout(after, exchange).await.unwrap_or_else(|_elapsed| Err(format!("{address} did not respond in time")))
    }
}

/// Dials storage servers as a device, which has no certificate.
#[derive(Clone)]
pub struct DeviceDialer {
    pub network: Arc<dyn Network>,
    /// See [`Transport::connect_as_device`](crate::Transport::connect_as_device).
    pub connector: Arc<dyn Connector>,
    /// The payload limit after the handshake in bytes.
    pub frame_bytes_max: usize,
}

impl DeviceDialer {
    /// Dials [`Lane::Archive`] of `server` at `address`. `after` is the timeout until the hello is accepted.
    pub async fn dial(&self, address: &Address, server: &PeerIdentity, after: Duration) -> Result<Link, DialError> {
        let dialled = async {
            let stream = connect(self.network.as_ref(), address).await?;
            let secured = self.connector.connect(stream, server).await;
            let stream = secured.map_err(|source| DialError::Tls { address: address.clone(), source })?;
            let hello = Hello {
                protocol: PROTOCOL,
                cluster: server.cluster.clone(),
                from: None,
                // A device has no store.
                from_store: StoreId([0; 16]),
                to: server.member,
                to_store: None,
                lane: Lane::Archive,
            };
            greet(address, stream, server.clone(), &hello, self.frame_bytes_max).await
        };
        within(after, address, dialled).await
    }
}

async fn connect(network: &dyn Network, address: &Address) -> Result<BoxedStream, DialError> {
    network.connect(address).await.map_err(|source| DialError::Unreachable { address: address.clone(), source })
}

async fn greet(
    address: &Address,
    stream: BoxedStream,
    peer: PeerIdentity,
    hello: &Hello,
    frame_bytes_max: usize,
) -> Result<Link, DialError> {
    let (mut reader, mut writer) = frames(stream, HANDSHAKE_BYTES_MAX);
    let store = introduce(&mut reader, &mut writer, hello).await.map_err(|error| failed_greeting(address, error))?;
    reader.set_bytes_max(frame_bytes_max);
    writer.set_bytes_max(frame_bytes_max);
    Ok(Link { peer, store, reader, writer })
}

fn failed_greeting(address: &Address, error: HandshakeError) -> DialError {
    let address = address.clone();
    match error {
        HandshakeError::Refused(refusal) => DialError::Refused { address, refusal },
        HandshakeError::WrongStore { to, expected, found } => DialError::WrongStore { address, to, expected, found },
        // In TLS 1.3 the server verifies the client certificate after the client has finished its side of the handshake, so a
        // refusal arrives here.
        HandshakeError::Frame(FrameError::Io(source)) if source.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) => {
            DialError::Tls { address, source }
        }
        HandshakeError::Frame(source) => DialError::Handshake { address, source },
    }
}

async fn within(
    after: Duration,
    address: &Address,
    dialled: impl Future<Output = Result<Link, DialError>>,
) -> Result<Link, DialError> {
    timeout(after, dialled).await.unwrap_or_else(|_elapsed| Err(DialError::Timeout { address: address.clone(), after }))
}
