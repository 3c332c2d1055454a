//! Selects an authority node and fails over to the next one.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bursar_domain::AuthorityNodeId;
use bursar_net::{Address, DialError, Dialer, Entropy, Lane, Link, Member, RefusalCode, TaskSet};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tracing::{debug, info, warn};

use super::FleetProjection;
use super::jitter::with_jitter;

/// Timeout for dialling a node.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum and maximum delay after all nodes were tried without success.
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The authority has removed or replaced this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Excluded;

/// Where the server looks for the authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    /// A node at its last known address.
    Node(AuthorityNodeId),
    /// Any node at the address with this index in the settings.
    Configured(usize),
}

/// Finds an authority node that answers. Each server starts with a random node, so that the load is distributed, and tries the
/// nodes in turn. If a node does not answer within a head start, the next one is dialled concurrently, so that two machines
/// without power do not delay the server beyond the failure detection timeout (similar to the address racing in RFC 8305).
pub(super) struct Search {
    dialer: Dialer,
    /// Addresses from the time of the adoption, used while the projection has none.
    initial_nodes: BTreeMap<AuthorityNodeId, Address>,
    /// Addresses from the settings, for nodes that have moved while the server could not learn of it.
    configured: Vec<Address>,
    fleet_projection: watch::Receiver<FleetProjection>,
    entropy: Arc<dyn Entropy>,
    /// The last node that was tried.
    last: Option<Target>,
    /// The node of the last connection. It differs from the target if that has led to a node that the server did not know yet.
    last_reached: Option<Target>,
    /// The node to try next, out of turn.
    preferred: Option<AuthorityNodeId>,
    /// Number of failed attempts since the last success.
    failed_attempts: usize,
    /// Why the last node was not reached, has refused the connection, or was unusable.
    last_error: Option<String>,
    backoff: Duration,
    /// The heartbeat interval, at most [`BACKOFF_MAX`]. It limits the backoff.
    heartbeat_interval: Duration,
    /// Number of successes of all searches of the server, and a receiver with the last value that this search has read.
    successes: watch::Sender<u64>,
    last_successes: watch::Receiver<u64>,
    /// Whether the last connection works: from its first success until another one is needed.
    works: watch::Sender<bool>,
    /// The address of the last node that has refused this server's certificate.
    certificate_refusals: watch::Sender<Option<Address>>,
}

impl Search {
    /// Creates a search. Searches with the same `successes` notify each other of a success, so that the others retry early.
    pub(super) fn new(
        dialer: Dialer,
        initial_nodes: BTreeMap<AuthorityNodeId, Address>,
        configured: Vec<Address>,
        fleet_projection: watch::Receiver<FleetProjection>,
        entropy: Arc<dyn Entropy>,
        successes: watch::Sender<u64>,
    ) -> Self {
        let last_successes = successes.subscribe();
        let (backoff, heartbeat_interval) = (BACKOFF_MIN, BACKOFF_MAX);
        Self {
            dialer,
            initial_nodes,
            configured,
            fleet_projection,
            entropy,
            last: None,
            last_reached: None,
            preferred: None,
            failed_attempts: 0,
            last_error: None,
            backoff,
            heartbeat_interval,
            successes,
            last_successes,
            works: watch::Sender::new(false),
            certificate_refusals: watch::Sender::new(None),
        }
    }

    /// Dials the nodes until one accepts the connection.
    pub(super) async fn connect(&mut self, lane: Lane) -> Result<Link, Excluded> {
        self.works.send_replace(false);
        let mut attempts = TaskSet::new();
        loop {
            if attempts.is_empty() && self.all_nodes_tried() {
                self.back_off().await;
            }
            if attempts.is_empty() || !self.all_nodes_tried() {
                attempts.spawn(self.attempt(lane));
            }
            let head_start = if self.all_nodes_tried() { DIAL_TIMEOUT } else { self.heartbeat_interval / 4 };
            let Ok(Some(ended)) = timeout(head_start, attempts.join_next()).await else { continue };
            match ended.expect("a dial task neither panics nor is aborted") {
                (node, Ok(link)) => {
                    // The aborted attempts do not count: their nodes are tried next.
                    self.last = Some(node);
                    self.last_reached = Some(Target::Node(AuthorityNodeId(link.peer.member.id)));
                    self.failed_attempts -= attempts.len();
                    return Ok(link);
                }
                (_, Err(DialError::Refused { refusal, .. })) if refusal.code == RefusalCode::RemovedNode => {
                    return Err(Excluded);
                }
                (_, Err(error)) => self.last_error = Some(error.to_string()),
            }
        }
    }

    /// Dials the next node in turn.
    fn attempt(&mut self, lane: Lane) -> impl Future<Output = (Target, Result<Link, DialError>)> + use<> {
        let (target, address) = self.next();
        let (dialer, nodes) = (self.dialer.clone(), self.nodes());
        let certificate_refusals = self.certificate_refusals.clone();
        async move {
            let dialled = match target {
                Target::Node(node) => dial_node_or_successor(&dialer, node, &address, &nodes, lane).await,
                Target::Configured(_) => dial_known_or_newer_node(&dialer, &address, &nodes, lane, DIAL_TIMEOUT).await,
            };
            match &dialled {
                Ok(link) => debug!(peer = %link.peer.member, %address, ?lane, "connected"),
                Err(error) => debug!(%address, ?lane, %error, "not connected"),
            }
            if dialled.as_ref().is_err_and(DialError::is_certificate_refused) {
                certificate_refusals.send_replace(Some(address));
            }
            (target, dialled)
        }
    }

    /// Records that the connected node works: resets the backoff and wakes other searches.
    pub(super) fn mark_useful(&mut self) {
        if self.failed_attempts > self.targets().len() {
            info!("connected to an authority node again");
        }
        (self.failed_attempts, self.backoff) = (0, BACKOFF_MIN);
        self.successes.send_modify(|successes| *successes += 1);
        self.last_successes.mark_unchanged();
        self.works.send_replace(true);
    }

    /// Notifies of whether the connection works.
    pub(super) fn works(&self) -> watch::Receiver<bool> {
        self.works.subscribe()
    }

    /// Notifies of each node that refuses this server's certificate.
    pub(super) fn certificate_refusals(&self) -> watch::Receiver<Option<Address>> {
        self.certificate_refusals.subscribe()
    }

    /// Records why the last connection was unusable.
    pub(super) fn record_error(&mut self, error: String) {
        self.last_error = Some(error);
    }

    /// The last error.
    pub(super) fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }

    /// The node of the last connection, unless its address is from the settings.
    pub(super) const fn last_node(&self) -> Option<AuthorityNodeId> {
        match self.last {
            Some(Target::Node(node)) => Some(node),
            Some(Target::Configured(_)) | None => None,
        }
    }

    /// The address of the last connection.
    pub(super) fn last_address(&self) -> Option<Address> {
        self.targets().remove(&self.last?)
    }

    /// Tries this node first, because another search is connected to it.
    pub(super) fn start_with(&mut self, node: Option<AuthorityNodeId>) {
        self.preferred = node;
    }

    /// Sets the heartbeat interval, which also limits the delay between attempts.
    pub(super) fn set_heartbeat_interval(&mut self, interval: Duration) {
        self.heartbeat_interval = interval.min(BACKOFF_MAX);
    }

    /// Whether every node was tried equally often without success.
    fn all_nodes_tried(&self) -> bool {
        self.failed_attempts > 0 && self.failed_attempts.is_multiple_of(self.targets().len())
    }

    /// The next node in turn.
    fn next(&mut self) -> (Target, Address) {
        self.failed_attempts += 1;
        let nodes = self.targets();
        let preferred = self.preferred.take().map(Target::Node).filter(|node| nodes.contains_key(node));
        // The node that the server has reached last can now be a target of its own. It must not get a second turn first.
        let is_replaced = self.last.is_some_and(|last| !nodes.contains_key(&last));
        let last = self.last_reached.take().filter(|_| is_replaced).or(self.last);
        let in_turn = || match last {
            Some(last) => nodes.range(last..).map(|(node, _)| *node).find(|node| *node > last),
            None => nodes.keys().nth(self.random_below(nodes.len() as u64) as usize).copied(),
        };
        let first = || nodes.first_key_value().map(|(node, _)| *node);
        let node = preferred.or_else(in_turn).or_else(first).expect("a membership has at least one node");
        self.last = Some(node);
        (node, nodes[&node].clone())
    }

    /// Waits with exponential backoff, or only briefly if another search succeeds.
    async fn back_off(&mut self) {
        if self.failed_attempts == self.targets().len() {
            let error = self.last_error.as_deref();
            warn!(error, "no authority node reachable, continuing with the last known state");
        }
        let (backoff, short_backoff) = (with_jitter(self.backoff, &*self.entropy), with_jitter(BACKOFF_MIN, &*self.entropy));
        self.backoff = (self.backoff * 2).min(self.heartbeat_interval);
        // `self` holds the sender, so `changed` cannot fail.
        if timeout(backoff, self.last_successes.changed()).await.is_ok() {
            self.backoff = BACKOFF_MIN;
            sleep(short_backoff).await;
        }
    }

    fn nodes(&self) -> BTreeMap<AuthorityNodeId, Address> {
        let nodes = self.fleet_projection.borrow().authority();
        if nodes.is_empty() { self.initial_nodes.clone() } else { nodes }
    }

    /// The known nodes, and the addresses in the settings that none of them has.
    fn targets(&self) -> BTreeMap<Target, Address> {
        let mut targets: BTreeMap<_, _> = self.nodes().into_iter().map(|(node, address)| (Target::Node(node), address)).collect();
        for (index, address) in self.configured.iter().enumerate() {
            if !targets.values().any(|known| known == address) {
                targets.insert(Target::Configured(index), address.clone());
            }
        }
        targets
    }

    /// A random number below `bound`.
    fn random_below(&self, bound: u64) -> u64 {
        u64::from_be_bytes(self.entropy.array()) % bound
    }
}

/// Dials a node, or its successor at the same address: while the server was offline, all known nodes may have been replaced.
async fn dial_node_or_successor(
    dialer: &Dialer,
    node: AuthorityNodeId,
    address: &Address,
    known_nodes: &BTreeMap<AuthorityNodeId, Address>,
    lane: Lane,
) -> Result<Link, DialError> {
    let deadline = Instant::now() + DIAL_TIMEOUT;
    let tls_error = match dialer.dial(address, Member::authority(node.0), None, lane, DIAL_TIMEOUT).await {
        Err(error @ DialError::Tls { .. }) => error,
        dialled => return dialled,
    };
    let within = deadline.saturating_duration_since(Instant::now());
    match dial_known_or_newer_node(dialer, address, known_nodes, lane, within).await {
        // A refusal by the successor is final.
        dialled @ (Ok(_) | Err(DialError::Refused { .. })) => dialled,
        Err(error) if error.is_certificate_refused() => Err(error),
        Err(error) => {
            debug!(%node, %address, %error, "no successor at this address");
            Err(tls_error)
        }
    }
}

/// Dials the authority node at an address. Accepts a known node of the cluster, or one with a higher id than all of them. An
/// unknown node with a lower id was removed, because ids are never reused.
pub async fn dial_known_or_newer_node(
    dialer: &Dialer,
    address: &Address,
    known_nodes: &BTreeMap<AuthorityNodeId, Address>,
    lane: Lane,
    within: Duration,
) -> Result<Link, DialError> {
    let is_acceptable = |id| known_nodes.contains_key(&AuthorityNodeId(id)) || known_nodes.keys().all(|node| node.0 < id);
    dialer.dial_any_authority(address, is_acceptable, lane, within).await
}
