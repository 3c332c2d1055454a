//! Addresses of the other nodes, and connections to them.

use std::{
    collections::BTreeMap,
    fmt, io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::AuthorityNodeId;
use bursar_macros::boxed;
use bursar_net::{Address, CallError, Caller, DialError, Dialer, Lane, Link, RefusalCode, StoreId};
use bursar_storage::log;
use bytes::Bytes;
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout_at},
};

use crate::{
    convert::net_store,
    counters::Meter,
    network::address_override::AddressOverride,
    state_machine::published::PublishedState,
    stop::{StopReason, StopSignal},
};

/// Maximum number of pending calls on one connection.
const CALLS_MAX: usize = 4_096;
/// Dial timeout, including the TLS handshake.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a probe. A refusal takes one round trip.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after the first failed dial; doubled after each further failure, up to the maximum.
const REDIAL_AFTER: Duration = Duration::from_millis(20);
const REDIAL_AFTER_MAX: Duration = Duration::from_millis(500);

/// The other nodes, and the shared connections for requests to them.
pub(crate) struct Peers {
    dialer: Arc<Dialer>,
    published: Arc<PublishedState>,
    meter: Arc<Meter>,
    pub(crate) stop: StopSignal,
    /// Nodes as described by Raft's membership, for those that the state does not contain yet.
    members: Mutex<BTreeMap<u64, log::Member>>,
    overrides: Vec<AddressOverride>,
    /// The address of each node's last failed dial, on any lane.
    failed_addresses: Mutex<BTreeMap<u64, Address>>,
    lanes: Mutex<BTreeMap<(u64, Lane), Arc<CallLane>>>,
}

/// Why a node was not reached. The request was not sent.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Unreachable {
    #[error("no address is known for authority node {0}")]
    Unknown(u64),
    #[error("authority node {id} has an invalid address: {detail}")]
    Address { id: u64, detail: String },
    /// The dial failed, now or recently.
    #[error("{0}")]
    Dial(Arc<DialError>),
    #[error(
        "{address} is the address of authority node {found}, not of authority node {id}: check advertised.peer of both nodes, and \
         the list for `bursar authority set-peers`"
    )]
    OtherNode { id: u64, address: Address, found: u64 },
    /// The dial was not complete by the deadline. It continues in the background.
    #[error("timed out connecting to authority node {0}")]
    TimedOut(u64),
}

/// Why a request has no answer.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum PeerCallError {
    #[error("{0}")]
    NotSent(String),
    /// The node may have executed the request.
    #[error("{0}")]
    Unknown(String),
}

/// The result of a probe of a node's peer port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PortStatus {
    /// The node answers.
    Open,
    /// Its machine refuses the connection: no process listens.
    Closed,
    /// Any other failure.
    Unknown,
}

impl Peers {
    pub(crate) fn new(
        dialer: Arc<Dialer>,
        published: Arc<PublishedState>,
        meter: Arc<Meter>,
        stop: StopSignal,
        overrides: Vec<AddressOverride>,
    ) -> Arc<Self> {
        let (members, failed_addresses, lanes) = Default::default();
        Arc::new(Self { dialer, published, meter, stop, members, overrides, failed_addresses, lanes })
    }

    /// Stores the description of a node from Raft's membership.
    pub(crate) fn add_member(&self, id: u64, member: &log::Member) {
        lock(&self.members).insert(id, member.clone());
    }

    /// Sends a request on a request/response lane.
    #[boxed]
    pub(crate) async fn call(
        self: &Arc<Self>,
        id: u64,
        lane: Lane,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, PeerCallError> {
        self.lane(id, lane).call(request, deadline).await
    }

    /// Opens the connection of a request/response lane, unless it is open.
    pub(crate) async fn connect(self: &Arc<Self>, id: u64, lane: Lane, deadline: Instant) -> Result<(), PeerCallError> {
        self.lane(id, lane).caller(deadline).await.map(drop)
    }

    fn lane(self: &Arc<Self>, id: u64, lane: Lane) -> Arc<CallLane> {
        Arc::clone(lock(&self.lanes).entry((id, lane)).or_insert_with(|| Arc::new(CallLane::new(self, id, lane))))
    }

    /// Dials a node once, without backoff.
    pub(crate) async fn probe(&self, id: u64) -> PortStatus {
        let Ok((address, store)) = self.endpoint(id) else { return PortStatus::Unknown };
        match self.dialer.dial(&address, bursar_net::Member::authority(id), Some(store), Lane::Probe, PROBE_TIMEOUT).await {
            Ok(_) | Err(DialError::Refused { .. }) => PortStatus::Open,
            Err(DialError::Unreachable { source, .. }) if source.kind() == io::ErrorKind::ConnectionRefused => PortStatus::Closed,
            Err(_) => PortStatus::Unknown,
        }
    }

    /// The address and store id of a node: as announced in the ledger, otherwise from Raft's membership.
    ///
    /// An override comes first. Failed dials alternate between both addresses, so that a wrong override does not hide a node.
    fn endpoint(&self, id: u64) -> Result<(Address, StoreId), Unreachable> {
        let state = self.published.state();
        let announced = state.authority_nodes().get(AuthorityNodeId(id));
        let known = match announced {
            Some(node) => Some((node.peer_address.as_str().to_owned(), node.store)),
            None => lock(&self.members).get(&id).map(|member| (member.peer_address.clone(), member.store_id)),
        };
        let (address, store) = known.ok_or(Unreachable::Unknown(id))?;
        let moved = self.overrides.iter().find(|moved| moved.node.0 == id && moved.applies_in(&state));
        if let Some(moved) = moved.filter(|moved| lock(&self.failed_addresses).get(&id) != Some(&moved.address)) {
            return Ok((moved.address.clone(), net_store(store)));
        }
        let address =
            address.parse().map_err(|error: bursar_net::AddressError| Unreachable::Address { id, detail: error.to_string() })?;
        Ok((address, net_store(store)))
    }

    /// Dials node `id`. If the certificate at the address is refused, finds out whether it is that of another node.
    async fn dial(self: Arc<Self>, id: u64, address: Address, store: StoreId, lane: Lane) -> Result<Link, Unreachable> {
        let error = match self.dialer.dial(&address, bursar_net::Member::authority(id), Some(store), lane, DIAL_TIMEOUT).await {
            Ok(link) => return Ok(link),
            Err(error) => error,
        };
        lock(&self.failed_addresses).insert(id, address.clone());
        let is_refused = matches!(&error, DialError::Tls { source, .. } if source.kind() == io::ErrorKind::InvalidData);
        if is_refused {
            let probed = self.dialer.dial_any_authority(&address, move |found| found != id, Lane::Probe, DIAL_TIMEOUT).await;
            if let Ok(other) = probed {
                return Err(Unreachable::OtherNode { id, address, found: other.peer.member.id });
            }
        }
        Err(Unreachable::Dial(Arc::new(error)))
    }

    /// Stops this node after a permanent refusal: it was removed, or its data directory was replaced.
    fn stop_if_excluded(&self, error: &Unreachable) {
        let Unreachable::Dial(error) = error else { return };
        let DialError::Refused { refusal, .. } = &**error else { return };
        match refusal.code {
            RefusalCode::RemovedNode => self.stop.stop(StopReason::Removed),
            RefusalCode::ForeignStore => self.stop.stop(StopReason::Refused(refusal.clone())),
            _ => {}
        }
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").field("me", &self.dialer.me).finish_non_exhaustive()
    }
}

/// Dials one node for one lane, with backoff.
///
/// A dial continues in its own task when its caller times out: heartbeat timeouts are short, and a handshake that is restarted
/// each time would never complete.
pub(crate) struct Redial {
    peers: Arc<Peers>,
    id: u64,
    lane: Lane,
    dialling: Option<Dialling>,
    failure: Option<Failure>,
}

struct Dialling(JoinHandle<Result<Link, Unreachable>>);

impl Drop for Dialling {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct Failure {
    error: Unreachable,
    /// Number of failed dials in a row.
    count: u32,
    /// Whether another node has answered one of them.
    found_other_node: bool,
    retry_at: Instant,
}

impl Redial {
    pub(crate) fn new(peers: &Arc<Peers>, id: u64, lane: Lane) -> Self {
        Self { peers: Arc::clone(peers), id, lane, dialling: None, failure: None }
    }

    /// Opens a new connection, or returns why there is none by `deadline`. Cancel-safe.
    pub(crate) async fn link(&mut self, deadline: Instant) -> Result<Link, Unreachable> {
        if self.dialling.is_none() {
            if let Some(failure) = &self.failure
                && Instant::now() < failure.retry_at
            {
                return Err(failure.error.clone());
            }
            let (address, store) = self.peers.endpoint(self.id)?;
            let dial = Arc::clone(&self.peers).dial(self.id, address, store, self.lane);
            self.dialling = Some(Dialling(bursar_net::tasks::spawn(dial)));
        }
        let dialling = self.dialling.as_mut().expect("it was set above");
        let ended = timeout_at(deadline, &mut dialling.0).await.map_err(|_| Unreachable::TimedOut(self.id))?;
        self.dialling = None;
        match ended.expect("a pending dial neither panics nor is aborted") {
            Ok(link) => {
                if self.failure.take().is_some() {
                    tracing::info!(node = self.id, lane = ?self.lane, "peer reachable again");
                }
                self.peers.meter.connections_made.increment();
                Ok(link)
            }
            Err(error) => {
                self.peers.stop_if_excluded(&error);
                self.record_failure(error.clone());
                Err(error)
            }
        }
    }

    fn record_failure(&mut self, error: Unreachable) {
        let earlier = self.failure.as_ref().map_or(0, |failure| failure.count);
        let was_other_node = self.failure.as_ref().is_some_and(|failure| failure.found_other_node);
        let is_other_node = matches!(error, Unreachable::OtherNode { .. });
        // Nodes start one after another, so the first failure may not show that an address is wrong.
        if earlier == 0 || (is_other_node && !was_other_node) {
            tracing::warn!(node = self.id, lane = ?self.lane, %error, "peer unreachable, retrying");
        } else {
            tracing::debug!(node = self.id, lane = ?self.lane, %error, "peer still unreachable");
        }
        let retry_at = Instant::now() + REDIAL_AFTER.saturating_mul(1 << earlier.min(5)).min(REDIAL_AFTER_MAX);
        self.failure = Some(Failure { error, count: earlier + 1, found_other_node: is_other_node || was_other_node, retry_at });
    }
}

/// Request/response lane to one node. All callers share its connection, which is opened on demand.
struct CallLane {
    connection: tokio::sync::Mutex<LaneConnection>,
}

struct LaneConnection {
    redial: Redial,
    caller: Option<Caller>,
}

impl CallLane {
    fn new(peers: &Arc<Peers>, id: u64, lane: Lane) -> Self {
        Self { connection: tokio::sync::Mutex::new(LaneConnection { redial: Redial::new(peers, id, lane), caller: None }) }
    }

    async fn call(&self, request: Bytes, deadline: Instant) -> Result<Bytes, PeerCallError> {
        loop {
            let (caller, is_new) = self.caller(deadline).await?;
            match caller.call_raw(request.clone(), deadline).await {
                Ok(answer) => return Ok(answer),
                // The connection had already closed, so the request was not sent.
                Err(CallError::Closed) if !is_new => {}
                Err(error) if error.may_have_acted() => return Err(PeerCallError::Unknown(error.to_string())),
                Err(error) => return Err(PeerCallError::NotSent(error.to_string())),
            }
        }
    }

    async fn caller(&self, deadline: Instant) -> Result<(Caller, bool), PeerCallError> {
        let slow = |_| PeerCallError::NotSent("timed out connecting to the node".into());
        let mut connection = timeout_at(deadline, self.connection.lock()).await.map_err(slow)?;
        if let Some(caller) = connection.caller.as_ref().filter(|caller| !caller.is_closed()) {
            return Ok((caller.clone(), false));
        }
        connection.caller = None;
        let link = connection.redial.link(deadline).await.map_err(|error| PeerCallError::NotSent(error.to_string()))?;
        let caller = Caller::new(link.reader, link.writer, CALLS_MAX);
        connection.caller = Some(caller.clone());
        Ok((caller, true))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each operation leaves the map consistent, even if the lock is poisoned.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
