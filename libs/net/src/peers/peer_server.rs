//! The port between nodes: TLS, hello, then the requested lane.

use std::sync::Arc;

use async_trait::async_trait;
use bursar_macros::boxed;
use tokio::time::timeout_at;
use tracing::{debug, info};

use crate::frame::{FrameReader, FrameWriter, frames};
use crate::peers::handshake::{Admission, HANDSHAKE_BYTES_MAX, HandshakeError, Hello, Lane, LocalNode, receive_hello};
use crate::tls::Acceptor;
use crate::transport::connections::{Activity, ConnectionLimits, ConnectionMeter};
use crate::transport::server::{Connection, ConnectionHandler, serve};
use crate::{Listener, Shutdown};

/// Payload limit in bytes on the join, probe and archive lanes. They are open to unauthenticated clients, so the limit is low.
pub(crate) const JOIN_FRAME_BYTES_MAX: usize = 64 * 1024;

/// Serves the lanes of a peer port.
#[async_trait]
pub trait LaneHandler: Send + Sync + 'static {
    /// Serves one connection after its hello was accepted, until it ends. The future is dropped when the shutdown is requested:
    /// the peer sees the connection close and retries later or with another node.
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter);

    /// Serves [`Lane::Archive`]. The connection has the low payload limit of unauthenticated clients and can be evicted. After a
    /// valid ticket, the handler raises the limit and marks the connection as in use.
    async fn serve_device(&self, hello: Hello, reader: FrameReader, writer: FrameWriter, _activity: Activity) {
        self.serve(hello, reader, writer).await;
    }
}

/// Parameters of a peer port.
pub struct PeerPort {
    /// The identity of this node.
    pub me: LocalNode,
    /// Admits peers by what certificates do not show.
    pub admission: Arc<dyn Admission>,
    pub lanes: Arc<dyn LaneHandler>,
    /// The payload limit on authenticated lanes in bytes.
    pub frame_bytes_max: usize,
}

/// Serves the port between nodes until the shutdown is requested.
#[boxed]
pub async fn serve_peers(
    listener: Box<dyn Listener>,
    acceptor: Arc<dyn Acceptor>,
    limits: ConnectionLimits,
    meter: Arc<ConnectionMeter>,
    port: PeerPort,
    shutdown: Shutdown,
) {
    serve(listener, Some(acceptor), limits, meter, Arc::new(port), shutdown).await;
}

#[async_trait]
impl ConnectionHandler for PeerPort {
    async fn serve(&self, connection: Connection) {
        let shutdown = connection.shutdown.clone();
        tokio::select! {
            () = shutdown.requested() => {}
            () = self.serve_lane(connection) => {}
        }
    }
}

impl PeerPort {
    async fn serve_lane(&self, connection: Connection) {
        let Connection { stream, remote, peer, handshake_deadline, meter, activity, .. } = connection;
        let (mut reader, mut writer) = frames(stream, HANDSHAKE_BYTES_MAX);
        let handshake = receive_hello(&mut reader, &mut writer, &self.me, peer.as_ref(), self.admission.as_ref());
        let hello = match timeout_at(handshake_deadline, handshake).await {
            Ok(Ok(hello)) => hello,
            Ok(Err(HandshakeError::Refused(refusal))) => {
                meter.count_failed_handshake();
                let peer = peer.map(|verified| verified.identity.to_string());
                info!(%remote, peer, %refusal, "peer refused");
                return;
            }
            Ok(Err(error)) => {
                meter.count_failed_handshake();
                debug!(%remote, %error, "hello failed");
                return;
            }
            Err(_elapsed) => {
                meter.count_failed_handshake();
                debug!(%remote, "hello timed out");
                return;
            }
        };
        let bytes_max = lane_bytes_max(hello.lane, self.frame_bytes_max);
        reader.set_bytes_max(bytes_max);
        writer.set_bytes_max(bytes_max);
        // Connections of unauthenticated clients may be evicted when the port is full.
        let member = hello.from.filter(|_| needs_credential(hello.lane));
        let _in_use = match member.map(|member| activity.work_for(member)).transpose() {
            Ok(in_use) => in_use,
            Err(limit) => {
                let peer = member.map(|member| member.to_string());
                info!(%remote, peer, limit, "peer refused: it has reached the limit of connections per member. Restart it");
                return;
            }
        };
        // Copies of a data directory may advertise the same address. Only the source of their connections tells them apart.
        if hello.lane == Lane::Instance && writer.send(&remote.ip().to_string()).await.is_err() {
            return;
        }
        match hello.lane {
            Lane::Archive => self.lanes.serve_device(hello, reader, writer, activity).await,
            _ => self.lanes.serve(hello, reader, writer).await,
        }
    }
}

/// The payload limit of a lane in bytes, for a port with the limit `port_bytes_max`.
fn lane_bytes_max(lane: Lane, port_bytes_max: usize) -> usize {
    if needs_credential(lane) { port_bytes_max } else { port_bytes_max.min(JOIN_FRAME_BYTES_MAX) }
}

/// Whether a lane requires a client certificate or another credential.
const fn needs_credential(lane: Lane) -> bool {
    match lane {
        Lane::Join | Lane::Probe | Lane::Archive => false,
        Lane::Append
        | Lane::Vote
        | Lane::Snapshot
        | Lane::Forward
        | Lane::Follow
        | Lane::Control
        | Lane::Files
        | Lane::Farewell
        | Lane::Instance
        | Lane::Repository
        | Lane::Mirror
        | Lane::Copy => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unauthenticated_lanes_have_a_low_payload_limit() {
        for lane in [Lane::Join, Lane::Probe, Lane::Archive] {
            assert_eq!(lane_bytes_max(lane, 16 * 1024 * 1024), 64 * 1024);
            assert_eq!(lane_bytes_max(lane, 1024), 1024);
        }
        assert_eq!(lane_bytes_max(Lane::Append, 16 * 1024 * 1024), 16 * 1024 * 1024);
    }
}
