//! Connection limits of a port, in total and per client, and the eviction of idle connections.
//!
//! A member of the cluster is recognised only after its handshake, so it needs a slot before that. At a full port it takes one
//! from the network with the most unused connections. Its address is remembered, and then takes precedence over all networks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;
use tracing::warn;

use crate::{Member, Network};

/// How long a connection must have been idle before it can be evicted. A handshake takes less.
const IDLE_MIN: Duration = Duration::from_secs(1);

/// Connection limits of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Open connections at a time.
    pub max_connections: usize,
    /// Open connections at a time from one IPv4 address or IPv6 /64. After their handshake, the connections of a member count for
    /// that member instead, with the same limit: many members may share an address or a network.
    pub max_per_address: usize,
    /// Timeout for the TLS handshake and the hello together.
    pub handshake_timeout: Duration,
    /// How long connections may finish their work after a shutdown was requested.
    pub drain_timeout: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            max_connections: 1024,
            max_per_address: 256,
            handshake_timeout: Duration::from_secs(5),
            drain_timeout: Duration::from_secs(5),
        }
    }
}

impl ConnectionLimits {
    /// Reduces the limits of a process's ports if its limit of open files does not allow as many connections.
    #[must_use]
    pub fn of_process<const PORTS: usize>(wanted: [Self; PORTS], network: &dyn Network) -> [Self; PORTS] {
        let connections_max = network.connections_max();
        let ports = Self::within(wanted, connections_max);
        if ports != wanted {
            let wanted: usize = wanted.iter().map(|port| port.max_connections).sum();
            warn!(
                connections_max,
                wanted, "the limit of open files allows fewer connections than this process can serve: raise it (LimitNOFILE)"
            );
        }
        ports
    }

    /// Reduces limits so that together they allow at most `connections_max`. A quarter is divided evenly, so that a port with a
    /// low limit keeps enough; the rest is divided in proportion to the wanted limits.
    fn within<const PORTS: usize>(ports: [Self; PORTS], connections_max: usize) -> [Self; PORTS] {
        let wanted: usize = ports.iter().map(|port| port.max_connections).sum();
        if wanted <= connections_max {
            return ports;
        }
        let even = connections_max / 4 / PORTS.max(1);
        let rest = connections_max - even * PORTS;
        ports.map(|port| {
            let max_connections = (even + proportion(rest, port.max_connections, wanted)).clamp(1, port.max_connections);
            // At least half of the port's limit: in a small deployment most clients may share one address.
            let max_per_address = port.max_per_address.min(max_connections.div_ceil(2));
            Self { max_connections, max_per_address, ..port }
        })
    }
}

/// `part / whole` of `amount`.
fn proportion(amount: usize, part: usize, whole: usize) -> usize {
    let share = amount as u128 * part as u128 / whole.max(1) as u128;
    usize::try_from(share).unwrap_or(usize::MAX)
}

/// Connection counters of a port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionCounts {
    /// Connections open now.
    pub open: u64,
    /// Connections accepted so far.
    pub accepted: u64,
    /// Connections refused because the port was full.
    pub refused_full: u64,
    /// Connections refused because their address, network or member had too many.
    pub refused_address: u64,
    /// Idle connections closed to make room for others.
    pub evicted: u64,
    /// Connections that failed in a handshake: plaintext, bad certificate, refused hello, timeout.
    pub failed_handshakes: u64,
}

/// Counts the connections of one port and enforces its limits.
#[derive(Debug, Default)]
pub struct ConnectionMeter {
    open: Mutex<OpenConnections>,
    accepted: AtomicU64,
    refused_full: AtomicU64,
    refused_address: AtomicU64,
    evicted: AtomicU64,
    failed_handshakes: AtomicU64,
}

/// What a connection is counted for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Client {
    /// An IPv4 address, or the first 64 bits of an IPv6 address: a machine can choose the rest.
    Network(IpAddr),
    /// An address from which a member has authenticated before.
    MemberAddress(IpAddr),
    /// A member that has authenticated on this connection.
    Member(Member),
}

/// Counts by key. Only keys with a count above zero are stored.
#[derive(Debug)]
struct Tally<K>(BTreeMap<K, usize>);

impl<K> Default for Tally<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Tally<K> {
    fn of(&self, key: &K) -> usize {
        self.0.get(key).copied().unwrap_or_default()
    }

    fn add(&mut self, key: K) {
        *self.0.entry(key).or_default() += 1;
    }

    fn subtract(&mut self, key: &K) {
        if let Some(count) = self.0.get_mut(key) {
            *count -= 1;
            if *count == 0 {
                self.0.remove(key);
            }
        }
    }
}

/// Since when a connection has been idle, and its number.
type IdleKey = (Instant, u64);

#[derive(Debug, Default)]
struct OpenConnections {
    total: usize,
    by_client: Tally<Client>,
    next: u64,
    /// Idle connections, the one that has been idle for longest first.
    idle: BTreeMap<IdleKey, Idle>,
    unused: Unused,
    /// The address from which each member last authenticated.
    last_addresses: BTreeMap<Member, IpAddr>,
    /// The values of `last_addresses`.
    member_addresses: Tally<IpAddr>,
}

#[derive(Debug)]
struct Idle {
    client: Client,
    /// Notified to close the connection.
    evicted: Arc<Notify>,
}

/// The idle connections of each [`Client::Network`] that have neither authenticated nor sent an HTTP request.
#[derive(Debug, Default)]
struct Unused {
    by_network: BTreeMap<IpAddr, BTreeSet<IdleKey>>,
    /// The count and the oldest connection of each network, the highest count first. It saves a scan for each new connection.
    ranking: BTreeSet<(Reverse<usize>, IdleKey)>,
}

impl Unused {
    fn change(&mut self, network: IpAddr, change: impl FnOnce(&mut BTreeSet<IdleKey>) -> bool) {
        let rank = |keys: &BTreeSet<IdleKey>| keys.first().map(|oldest| (Reverse(keys.len()), *oldest));
        let keys = self.by_network.entry(network).or_default();
        let before = rank(keys);
        if change(keys) {
            if let Some(before) = before {
                self.ranking.remove(&before);
            }
            self.ranking.extend(rank(keys));
        }
        if keys.is_empty() {
            self.by_network.remove(&network);
        }
    }

    /// The connection that must make room for a new one of `client`, however briefly it has been open.
    fn displaced_by(&self, client: Client) -> Option<IdleKey> {
        let (Reverse(most), oldest) = *self.ranking.first()?;
        let own = match client {
            Client::Network(network) => self.by_network.get(&network).map_or(0, BTreeSet::len),
            Client::MemberAddress(_) | Client::Member(_) => 0,
        };
        // Two networks with about the same count would only abort each other's handshakes.
        (own == 0 || own + 1 < most).then_some(oldest)
    }
}

impl ConnectionMeter {
    pub fn new() -> Arc<Self> {
        Arc::new(Self::default())
    }

    pub fn counts(&self) -> ConnectionCounts {
        ConnectionCounts {
            open: self.with_open(|open| open.total as u64),
            accepted: self.accepted.load(Ordering::Relaxed),
            refused_full: self.refused_full.load(Ordering::Relaxed),
            refused_address: self.refused_address.load(Ordering::Relaxed),
            evicted: self.evicted.load(Ordering::Relaxed),
            failed_handshakes: self.failed_handshakes.load(Ordering::Relaxed),
        }
    }

    /// Reserves a slot for a connection from `address`. If a limit is reached, the connection that has been idle for longest is
    /// closed to make room, or else an unused one of another network. If there is none, the new one is refused and counted.
    pub(crate) fn reserve(self: &Arc<Self>, address: IpAddr, limits: &ConnectionLimits) -> Reservation {
        let (now, address) = (Instant::now(), address.to_canonical());
        self.with_open(|open| {
            let client = open.client_at(address);
            let full = if open.by_client.of(&client) >= limits.max_per_address {
                Some((Full::Address, &self.refused_address))
            } else if open.total >= limits.max_connections {
                Some((Full::Port, &self.refused_full))
            } else {
                None
            };
            if let Some((full, refused)) = full {
                let replaced = match full {
                    Full::Address => open.longest_idle(now, |idle| idle.client == client),
                    Full::Port => open.longest_idle(now, |_| true).or_else(|| open.unused.displaced_by(client)),
                };
                let Some(replaced) = replaced else {
                    refused.fetch_add(1, Ordering::Relaxed);
                    return Reservation { slot: None, full: Some(full) };
                };
                open.evict(replaced);
                self.evicted.fetch_add(1, Ordering::Relaxed);
            }
            let (number, evicted) = open.add(client, now);
            self.accepted.fetch_add(1, Ordering::Relaxed);
            let activity = Activity(Arc::new(Tracked {
                meter: Arc::clone(self),
                address,
                max_per_member: limits.max_per_address,
                number,
                evicted,
                state: Mutex::new(ActivityState { client, work_guards: 0, idle_since: Some(now), released: false }),
            }));
            Reservation { slot: Some(ConnectionSlot(activity)), full: full.map(|(full, _)| full) }
        })
    }

    /// Closes the connection that has been idle for longest, if there is one, to free its file descriptor.
    pub(crate) fn evict_idle(&self) {
        self.with_open(|open| {
            if let Some(key) = open.longest_idle(Instant::now(), |_| true) {
                open.evict(key);
                self.evicted.fetch_add(1, Ordering::Relaxed);
            }
        });
    }

    pub fn count_failed_handshake(&self) {
        self.failed_handshakes.fetch_add(1, Ordering::Relaxed);
    }

    fn with_open<T>(&self, work: impl FnOnce(&mut OpenConnections) -> T) -> T {
        // Every statement leaves the counts consistent, so a poisoned lock can be used.
        work(&mut self.open.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl OpenConnections {
    fn client_at(&self, address: IpAddr) -> Client {
        match address {
            _ if self.member_addresses.of(&address) > 0 => Client::MemberAddress(address),
            IpAddr::V4(_) => Client::Network(address),
            IpAddr::V6(address) => Client::Network(IpAddr::V6((address.to_bits() & !u128::from(u64::MAX)).into())),
        }
    }

    /// Adds an unused connection. Returns its number, and what is notified to close it.
    fn add(&mut self, client: Client, now: Instant) -> (u64, Arc<Notify>) {
        self.total += 1;
        self.by_client.add(client);
        self.next += 1;
        let (key, evicted) = ((now, self.next), Arc::new(Notify::new()));
        self.idle.insert(key, Idle { client, evicted: Arc::clone(&evicted) });
        if let Client::Network(network) = client {
            self.unused.change(network, |keys| keys.insert(key));
        }
        (self.next, evicted)
    }

    fn remember(&mut self, member: Member, address: IpAddr) {
        if let Some(former) = self.last_addresses.insert(member, address) {
            self.member_addresses.subtract(&former);
        }
        self.member_addresses.add(address);
    }

    /// The connection that has been idle for longest among those that `may_evict` accepts, if it is old enough to be evicted.
    fn longest_idle(&self, now: Instant, may_evict: impl Fn(&Idle) -> bool) -> Option<IdleKey> {
        let old_enough = |since: Instant| now.saturating_duration_since(since) >= IDLE_MIN;
        let mut idle = self.idle.iter().take_while(|((since, _), _)| old_enough(*since));
        idle.find(|(_, idle)| may_evict(idle)).map(|(key, _)| *key)
    }

    fn evict(&mut self, key: IdleKey) {
        if let Some(idle) = self.remove_idle(key) {
            idle.evicted.notify_one();
        }
    }

    fn remove_idle(&mut self, key: IdleKey) -> Option<Idle> {
        let idle = self.idle.remove(&key)?;
        if let Client::Network(network) = idle.client
            && self.unused.by_network.contains_key(&network)
        {
            self.unused.change(network, |keys| keys.remove(&key));
        }
        Some(idle)
    }
}

/// Result of [`ConnectionMeter::reserve`].
#[derive(Debug)]
pub(crate) struct Reservation {
    /// The slot, or `None` if the connection was refused.
    pub(crate) slot: Option<ConnectionSlot>,
    /// The limit that was reached, if any.
    pub(crate) full: Option<Full>,
}

/// Which limit was reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Full {
    /// The limit of the port.
    Port,
    /// The limit of one address.
    Address,
}

/// A connection's slot at its port, released on drop.
#[derive(Debug)]
pub(crate) struct ConnectionSlot(Activity);

impl ConnectionSlot {
    /// A handle that marks the connection as in use.
    pub(crate) fn activity(&self) -> Activity {
        self.0.clone()
    }

    /// Returns when the connection must close to make room for another one.
    pub(crate) async fn evicted(&self) {
        self.0.0.evicted.notified().await;
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.0.0.release();
    }
}

/// Tracks whether a connection is in use. Only idle connections are evicted.
#[derive(Clone, Debug)]
pub struct Activity(Arc<Tracked>);

#[derive(Debug)]
struct Tracked {
    meter: Arc<ConnectionMeter>,
    address: IpAddr,
    max_per_member: usize,
    number: u64,
    evicted: Arc<Notify>,
    state: Mutex<ActivityState>,
}

#[derive(Debug)]
struct ActivityState {
    client: Client,
    /// Number of live [`Work`] guards.
    work_guards: usize,
    /// Since when the connection has been idle, `None` while it is in use.
    idle_since: Option<Instant>,
    /// Whether the slot was released.
    released: bool,
}

impl Activity {
    /// Marks the connection as in use until the guard is dropped, so that it is not evicted.
    pub fn work(&self) -> Work {
        self.0.with_state(|state| {
            state.work_guards += 1;
            self.0.mark_active(state);
        });
        Work(Arc::clone(&self.0))
    }

    /// Counts the connection for the member that has authenticated on it, and marks it as in use like [`work`](Self::work).
    ///
    /// # Errors
    /// Returns the limit of a member's connections if it is reached.
    pub(crate) fn work_for(&self, member: Member) -> Result<Work, usize> {
        let (tracked, work, client) = (&self.0, self.work(), Client::Member(member));
        let counted = tracked.with_state(|state| {
            tracked.meter.with_open(|open| {
                if open.by_client.of(&client) >= tracked.max_per_member {
                    tracked.meter.refused_address.fetch_add(1, Ordering::Relaxed);
                    return Err(tracked.max_per_member);
                }
                open.by_client.subtract(&state.client);
                open.by_client.add(client);
                state.client = client;
                open.remember(member, tracked.address);
                Ok(())
            })
        });
        counted.map(|()| work)
    }
}

/// Guard of a connection in use.
#[derive(Debug)]
pub struct Work(Arc<Tracked>);

impl Drop for Work {
    fn drop(&mut self) {
        let is_idle = self.0.with_state(|state| {
            state.work_guards -= 1;
            state.work_guards == 0
        });
        if is_idle {
            self.0.mark_idle(Instant::now());
        }
    }
}

impl Tracked {
    /// Adds the connection to the idle list.
    fn mark_idle(&self, now: Instant) {
        self.with_state(|state| {
            if state.work_guards > 0 || state.released || state.idle_since.is_some() {
                return;
            }
            state.idle_since = Some(now);
            let idle = Idle { client: state.client, evicted: Arc::clone(&self.evicted) };
            self.meter.with_open(|open| open.idle.insert((now, self.number), idle));
        });
    }

    /// Removes the connection from the idle list.
    fn mark_active(&self, state: &mut ActivityState) {
        if let Some(since) = state.idle_since.take() {
            self.meter.with_open(|open| open.remove_idle((since, self.number)));
        }
    }

    fn release(&self) {
        self.with_state(|state| {
            state.released = true;
            self.mark_active(state);
            self.meter.with_open(|open| {
                open.total -= 1;
                open.by_client.subtract(&state.client);
            });
        });
    }

    fn with_state<T>(&self, work: impl FnOnce(&mut ActivityState) -> T) -> T {
        // Every statement leaves the state consistent, so a poisoned lock can be used.
        work(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(max_connections: usize, max_per_address: usize) -> ConnectionLimits {
        ConnectionLimits { max_connections, max_per_address, ..ConnectionLimits::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn ended_connections_leave_only_one_address_per_member() {
        let (meter, limits) = (ConnectionMeter::new(), port(8, 4));
        let reserve = |number: u8| meter.reserve(IpAddr::from([10, 0, 0, number % 5]), &limits).slot;
        let slots: Vec<_> = (0..40).filter_map(reserve).collect();
        for slot in slots.iter().step_by(2) {
            drop(slot.activity().work_for(Member::authority(2)));
        }
        drop(slots);
        meter.with_open(|open| {
            assert!(open.total == 0 && open.by_client.0.is_empty() && open.idle.is_empty(), "{open:?}");
            assert!(open.unused.by_network.is_empty() && open.unused.ranking.is_empty(), "{open:?}");
            assert_eq!((open.last_addresses.len(), open.member_addresses.0.len()), (1, 1));
        });
    }

    #[test]
    fn port_limits_add_up_to_the_process_limit_at_most() {
        let ports = [port(1_024, 256), port(8_192, 2_048), port(8_192, 4_096)];
        assert_eq!(ConnectionLimits::within(ports, 17_408), ports);
        for connections_max in [3, 128, 512, 10_000] {
            let reduced = ConnectionLimits::within(ports, connections_max);
            let total: usize = reduced.iter().map(|port| port.max_connections).sum();
            assert!(total <= connections_max, "{reduced:?}");
            assert!(reduced.iter().all(|port| (1..=port.max_connections).contains(&port.max_per_address)), "{reduced:?}");
        }
        let [peers, ..] = ConnectionLimits::within(ports, 128);
        assert_eq!((peers.max_connections, peers.max_per_address), (15, 8));
    }
}
