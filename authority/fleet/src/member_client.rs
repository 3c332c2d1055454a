//! Requests to storage servers that are members.

use std::{sync::Arc, time::Duration};

use bursar_domain::{Cursor, ServerId, server::Server, text};
use bursar_net::{Address, CallError, Caller, DialError, Dialer, Lane, Link, Member, StoreId};
use bursar_protocol::{AuthorityRequest, AuthorityResponse, Examined, Probed, servers::ExamineError};
use tokio::time::Instant;

/// Timeout of one connection attempt.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// A connection carries one request.
const REQUESTS: usize = 1;

/// Why a request to a storage server failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallFailure {
    #[error("{server} is not a member of the fleet")]
    Unknown { server: ServerId },
    #[error("{server} is unreachable: {detail}")]
    Unreachable {
        server: ServerId,
        /// The addresses tried, each with its error.
        detail: String,
    },
    /// The server answered with an error.
    #[error("{server} could not answer: {detail}")]
    Failed { server: ServerId, detail: String },
}

impl From<CallFailure> for ExamineError {
    fn from(failure: CallFailure) -> Self {
        match failure {
            CallFailure::Unreachable { server, detail } => Self::Unreachable { server, detail },
            CallFailure::Unknown { server } | CallFailure::Failed { server, .. } => {
                Self::Unreachable { server, detail: failure.to_string() }
            }
        }
    }
}

/// Client for storage servers, authenticated as this node.
pub(crate) struct MemberClient {
    pub(crate) dialer: Arc<Dialer>,
}

impl MemberClient {
    /// Has a server examine a path on its disks.
    pub(crate) async fn examine(&self, server: &Server, path: &str, deadline: Instant) -> Result<Examined, CallFailure> {
        match self.call(server, &AuthorityRequest::Examine { path: path.to_owned() }, deadline).await? {
            AuthorityResponse::Found(findings) => Ok(Examined { findings, warnings: Vec::new() }),
            AuthorityResponse::Examined(examined) => Ok(examined),
            other => Err(unexpected_response(server.id, other)),
        }
    }

    /// Has a server probe addresses.
    pub(crate) async fn probe(
        &self,
        server: &Server,
        addresses: Vec<Address>,
        deadline: Instant,
    ) -> Result<Vec<Probed>, CallFailure> {
        match self.call(server, &AuthorityRequest::Probe { addresses }, deadline).await? {
            AuthorityResponse::Probed(probed) => Ok(probed),
            other => Err(unexpected_response(server.id, other)),
        }
    }

    /// Asks a server how far it has read the history.
    pub(crate) async fn position(&self, server: &Server, deadline: Instant) -> Result<Option<Cursor>, CallFailure> {
        match self.call(server, &AuthorityRequest::Position, deadline).await? {
            AuthorityResponse::Position(position) => Ok(position),
            other => Err(unexpected_response(server.id, other)),
        }
    }

    /// Tries the primary address, then the secondary one. Requests are read-only, so repeating one is safe.
    async fn call(
        &self,
        server: &Server,
        request: &AuthorityRequest,
        deadline: Instant,
    ) -> Result<AuthorityResponse, CallFailure> {
        let mut errors = Vec::new();
        for address in addresses(server) {
            match self.call_at(server, &address, request, deadline).await {
                Ok(answer) => return Ok(answer),
                Err(error) => errors.push(error),
            }
        }
        Err(CallFailure::Unreachable { server: server.id, detail: errors.join("; ") })
    }

    async fn call_at(
        &self,
        server: &Server,
        address: &Address,
        request: &AuthorityRequest,
        deadline: Instant,
    ) -> Result<AuthorityResponse, String> {
        let link = self.dial_until(server, address, Lane::Control, deadline).await.map_err(|error| error.to_string())?;
        let caller = Caller::new(link.reader, link.writer, REQUESTS);
        caller.call(request, deadline).await.map_err(|error: CallError| format!("{address}: {error}"))
    }

    /// Connects to one address of a server.
    pub(crate) async fn dial_at(&self, server: &Server, address: &Address, lane: Lane) -> Result<Link, DialError> {
        self.dial_until(server, address, lane, Instant::now() + DIAL_TIMEOUT).await
    }

    async fn dial_until(&self, server: &Server, address: &Address, lane: Lane, deadline: Instant) -> Result<Link, DialError> {
        let after = deadline.saturating_duration_since(Instant::now()).min(DIAL_TIMEOUT);
        let store = Some(StoreId(server.facts.guid.0));
        self.dialer.dial(address, Member::server(server.id.0), store, lane, after).await
    }
}

/// Addresses of a server's control port, the primary first.
pub(crate) fn addresses(server: &Server) -> Vec<Address> {
    let known = &server.facts.addresses;
    // The ledger validates addresses less strictly than the dialer: one that does not parse is skipped.
    [Some(&known.primary), known.secondary.as_ref()].into_iter().flatten().filter_map(parse_address).collect()
}

/// Parses an address from the ledger for dialing.
pub(crate) fn parse_address(address: &text::Address) -> Option<Address> {
    address.as_str().parse().ok()
}

fn unexpected_response(server: ServerId, answer: AuthorityResponse) -> CallFailure {
    let detail = match answer {
        AuthorityResponse::Failed { detail } => detail,
        AuthorityResponse::Found(_)
        | AuthorityResponse::Examined(_)
        | AuthorityResponse::Probed(_)
        | AuthorityResponse::Position(_) => "unexpected response type".to_owned(),
    };
    CallFailure::Failed { server, detail }
}
