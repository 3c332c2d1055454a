//! Requests to machines that are not members yet. Their self-signed certificates are pinned by fingerprint.

use std::{io, sync::Arc, time::Duration};

use bursar_domain::Hash;
use bursar_net::{Address, CallError, Caller, Fingerprint, Network, PinnedConnector, frame};
use bursar_protocol::{JoinRequest, JoinResponse};
use tokio::time::{Instant, timeout_at};

use crate::member_client::DIAL_TIMEOUT;

/// Timeout of a request to a joining machine, which may have to probe ports first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest message.
const MESSAGE_BYTES_MAX: usize = 64 * 1024;
/// A connection carries one request at a time.
const REQUESTS: usize = 1;

/// Why an address of a joining machine gave no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ContactFailure {
    /// Another machine answers at this address, or this machine is a member already.
    #[error("another machine, or one that is a member already, answers at {address}: {detail}")]
    AnotherIdentity {
        address: Address,
        /// The TLS error.
        detail: String,
    },
    #[error("cannot reach {address}: {detail}")]
    Unreachable {
        address: Address,
        /// The cause.
        detail: String,
    },
}

/// Client for machines that are not members yet.
pub(crate) struct JoiningServerClient {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) pinned: Arc<dyn PinnedConnector>,
}

/// A connection to a machine that proved to own the certificate with the expected fingerprint.
pub(crate) struct PinnedConnection {
    address: Address,
    caller: Caller,
}

impl JoiningServerClient {
    /// Connects to the machine with this certificate, by `deadline` and within [`DIAL_TIMEOUT`].
    pub(crate) async fn connect(
        &self,
        address: &Address,
        certificate: Hash,
        deadline: Instant,
    ) -> Result<PinnedConnection, ContactFailure> {
        let unreachable = |detail: String| ContactFailure::Unreachable { address: address.clone(), detail };
        let connected = async {
            let stream = self.network.connect(address).await.map_err(|error| unreachable(error.to_string()))?;
            let stream = self.pinned.connect_self_signed(stream, Fingerprint::from(certificate.0)).await;
            stream.map_err(|error| match error.kind() {
                // The handshake worked, but the certificate is a different one.
                io::ErrorKind::InvalidData => {
                    ContactFailure::AnotherIdentity { address: address.clone(), detail: error.to_string() }
                }
                _ => unreachable(error.to_string()),
            })
        };
        let deadline = deadline.min(Instant::now() + DIAL_TIMEOUT);
        let late = |_elapsed| unreachable(format!("no answer within {} ms", DIAL_TIMEOUT.as_millis()));
        let stream = timeout_at(deadline, connected).await.map_err(late)??;
        let (reader, writer) = frame::frames(stream, MESSAGE_BYTES_MAX);
        Ok(PinnedConnection { address: address.clone(), caller: Caller::new(reader, writer, REQUESTS) })
    }
}

impl PinnedConnection {
    /// Sends a request.
    pub(crate) async fn call(&self, request: &JoinRequest, deadline: Instant) -> Result<JoinResponse, ContactFailure> {
        let deadline = deadline.min(Instant::now() + ANSWER_TIMEOUT);
        let lost = |error: CallError| ContactFailure::Unreachable { address: self.address.clone(), detail: error.to_string() };
        self.caller.call(request, deadline).await.map_err(lost)
    }
}
