//! Delays attempts to sign in after failures, so that passwords cannot be guessed.
//!
//! Failures are counted for each user name and client network. The ledger records the failures of each user on all nodes, in
//! batches that double in size, so that a long attack adds only a few records. A network without failures waits once if the user
//! is under attack, and can then sign in.

use std::{
    collections::BTreeMap,
    fmt,
    net::{IpAddr, Ipv4Addr},
};

use bursar_domain::{Hash, Timestamp, user::SignInFailures};

/// The maximum number of clients whose failures are kept.
const CLIENTS_MAX: usize = 10_000;

/// The network of a client: the first 24 bits of an IPv4 address, or the first 64 bits of an IPv6 address. A client can usually
/// choose the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientNetwork(IpAddr);

impl ClientNetwork {
    /// Sorts before all others.
    const FIRST: Self = Self(IpAddr::V4(Ipv4Addr::UNSPECIFIED));

    pub(crate) fn of(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V4(address) => IpAddr::V4((address.to_bits() & !0xff).into()),
            IpAddr::V6(address) => IpAddr::V6((address.to_bits() & !u128::from(u64::MAX)).into()),
        })
    }
}

impl fmt::Display for ClientNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A client that signs in as a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Client {
    /// The hash of the user name's comparison key. Names from clients may be long.
    pub(crate) name: Hash,
    pub(crate) network: ClientNetwork,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Failures {
    /// All failures of the client. Attempts in progress are included.
    count: u32,
    /// The part of `count` that was reported to the ledger.
    reported: u32,
    /// The time of the last attempt.
    at: Timestamp,
}

impl Failures {
    const fn has_expired(&self, now: Timestamp) -> bool {
        now.0 >= self.at.0.saturating_add(SignInFailures::SPAN_MS)
    }

    const fn unreported(&self) -> u32 {
        self.count.saturating_sub(self.reported)
    }

    /// How long the client has to wait. `recorded` are the failures of all clients in the ledger.
    fn wait_ms(&self, recorded: u32, now: Timestamp) -> u64 {
        let total = self.count.max(recorded.saturating_add(self.unreported()));
        let delay_ms = SignInFailures::delay_ms(total);
        // Not longer than the delay, even if the clock was set back.
        self.at.plus_ms(delay_ms).since_ms(now).min(delay_ms)
    }
}

/// The recent failures of clients that sign in at this node.
#[derive(Default)]
pub(crate) struct SignInDelays {
    clients: BTreeMap<Client, Failures>,
}

impl SignInDelays {
    /// Starts an attempt, or returns how long the client has to wait, in milliseconds.
    ///
    /// The attempt counts as a failure until it succeeds or is withdrawn, so parallel attempts cannot avoid the delay.
    ///
    /// `recorded` are the user's failures in the ledger, or `None` if there is no such user.
    pub(crate) fn begin(&mut self, client: Client, recorded: Option<u32>, now: Timestamp) -> Result<(), u64> {
        let recorded = recorded.unwrap_or_else(|| self.reported(client.name, now));
        let known = self.clients.get(&client).copied().filter(|failures| !failures.has_expired(now));
        let failures = known.unwrap_or(Failures { count: 0, reported: 0, at: now });
        let wait_ms = failures.wait_ms(recorded, now);
        if wait_ms == 0 {
            self.put(client, Failures { count: failures.count.saturating_add(1), at: now, ..failures }, now);
            return Ok(());
        }
        if known.is_none() {
            // The wait of a new client starts with its first attempt.
            self.put(client, failures, now);
        }
        Err(wait_ms)
    }

    /// The attempt succeeded.
    pub(crate) fn succeed(&mut self, client: Client) {
        self.clients.remove(&client);
    }

    /// The password was not checked, so the attempt does not count.
    pub(crate) fn withdraw(&mut self, client: Client) {
        if let Some(failures) = self.clients.get_mut(&client) {
            failures.count = failures.count.saturating_sub(1);
            failures.reported = failures.reported.min(failures.count);
        }
    }

    /// The attempt failed. Returns the number of failures to report to the ledger now, if any. `recorded` is as in
    /// [`begin`](Self::begin).
    pub(crate) fn fail(&mut self, client: Client, recorded: Option<u32>, now: Timestamp) -> Option<u32> {
        let recorded = recorded.unwrap_or_else(|| self.reported(client.name, now));
        let unreported = self.of_name(client.name, now).fold(0_u32, |sum, failures| sum.saturating_add(failures.unreported()));
        if unreported < recorded.max(SignInFailures::FREE) {
            return None;
        }
        let clients = self.clients.range_mut(first(client.name)..).take_while(|(other, _)| other.name == client.name);
        clients.for_each(|(_, failures)| failures.reported = failures.count);
        Some(unreported)
    }

    /// The failures that were reported for a name. They stand for the recorded ones of an unknown user, so that unknown users are
    /// delayed like others.
    fn reported(&self, name: Hash, now: Timestamp) -> u32 {
        self.of_name(name, now).fold(0, |sum, failures| sum.saturating_add(failures.reported))
    }

    fn of_name(&self, name: Hash, now: Timestamp) -> impl Iterator<Item = &Failures> {
        let clients = self.clients.range(first(name)..).take_while(move |(client, _)| client.name == name);
        clients.map(|(_, failures)| failures).filter(move |failures| !failures.has_expired(now))
    }

    fn put(&mut self, client: Client, failures: Failures, now: Timestamp) {
        if self.clients.len() >= CLIENTS_MAX && !self.clients.contains_key(&client) {
            self.clients.retain(|_, failures| !failures.has_expired(now));
            let oldest = self.clients.iter().min_by_key(|(_, failures)| (failures.count, failures.at)).map(|(client, _)| *client);
            if let Some(oldest) = oldest.filter(|_| self.clients.len() >= CLIENTS_MAX) {
                self.clients.remove(&oldest);
            }
        }
        self.clients.insert(client, failures);
    }
}

/// The first possible client of a name.
const fn first(name: Hash) -> Client {
    Client { name, network: ClientNetwork::FIRST }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp(1_000_000);

    fn client(name: &str, address: &str) -> Client {
        Client { name: Hash::of(name.as_bytes()), network: ClientNetwork::of(address.parse().expect("an address")) }
    }

    /// Failures of a client that waits as long as it has to. Returns the end, and the reports to the ledger.
    fn guess(delays: &mut SignInDelays, client: Client, times: u32, is_known: bool) -> (Timestamp, Vec<u32>) {
        let (mut now, mut reports) = (START, Vec::new());
        for _ in 0..times {
            let recorded = |reports: &[u32]| is_known.then(|| reports.iter().sum::<u32>());
            if let Err(wait_ms) = delays.begin(client, recorded(&reports), now) {
                now = now.plus_ms(wait_ms);
                assert_eq!(delays.begin(client, recorded(&reports), now), Ok(()));
            }
            reports.extend(delays.fail(client, recorded(&reports), now));
        }
        (now, reports)
    }

    #[test]
    fn networks_have_24_or_64_bits() {
        let network = |address: &str| client("ann", address).network;
        assert_eq!(network("10.0.0.1"), network("::ffff:10.0.0.254"));
        assert_ne!(network("10.0.0.1"), network("10.0.1.1"));
        assert_eq!(network("2001:db8::1"), network("2001:db8::ffff:0:0:1"));
        assert_ne!(network("2001:db8::1"), network("2001:db8:0:1::1"));
    }

    #[test]
    fn delay_starts_after_the_free_failures_and_doubles() {
        for is_known in [true, false] {
            let (mut delays, ann) = (SignInDelays::default(), client("ann", "10.0.0.1"));
            assert_eq!(guess(&mut delays, ann, 5, is_known).0, START);
            assert_eq!(delays.begin(ann, is_known.then_some(5), START), Err(1_000));
            assert_eq!(delays.begin(ann, is_known.then_some(5), START.plus_ms(400)), Err(600));
            let (end, _) = guess(&mut SignInDelays::default(), ann, 12, is_known);
            assert_eq!(end.since_ms(START), 1_000 + 2_000 + 4_000 + 8_000 + 16_000 + 30_000 + 30_000);
        }
    }

    #[test]
    fn reports_double_in_size() {
        let (_, reports) = guess(&mut SignInDelays::default(), client("ann", "10.0.0.1"), 40, true);
        assert_eq!(reports, [5, 5, 10, 20]);
    }

    #[test]
    fn new_network_waits_once_while_the_user_is_under_attack() {
        for is_known in [true, false] {
            let mut delays = SignInDelays::default();
            let (now, reports) = guess(&mut delays, client("ann", "10.0.0.1"), 20, is_known);
            let recorded = is_known.then(|| reports.iter().sum::<u32>());
            let other = client("ann", "10.0.9.1");
            assert_eq!(delays.begin(other, recorded, now), Err(30_000));
            assert_eq!(delays.begin(other, recorded, now.plus_ms(29_000)), Err(1_000));
            assert_eq!(delays.begin(other, recorded, now.plus_ms(30_000)), Ok(()));
            assert_eq!(delays.begin(client("bob", "10.0.0.1"), is_known.then_some(0), now), Ok(()));
        }
    }

    #[test]
    fn parallel_attempts_count_before_they_end() {
        let (mut delays, ann) = (SignInDelays::default(), client("ann", "10.0.0.1"));
        for _ in 0..5 {
            assert_eq!(delays.begin(ann, Some(0), START), Ok(()));
        }
        assert_eq!(delays.begin(ann, Some(0), START), Err(1_000));
        delays.withdraw(ann);
        assert_eq!(delays.begin(ann, Some(0), START), Ok(()));
        delays.succeed(ann);
        assert_eq!(delays.begin(ann, Some(0), START), Ok(()));
    }

    #[test]
    fn old_failures_do_not_count() {
        let (mut delays, ann) = (SignInDelays::default(), client("ann", "10.0.0.1"));
        let (now, _) = guess(&mut delays, ann, 20, false);
        assert!(delays.begin(ann, None, now).is_err());
        assert_eq!(delays.begin(ann, None, now.plus_ms(SignInFailures::SPAN_MS)), Ok(()));
    }

    #[test]
    fn number_of_clients_is_limited() {
        let mut delays = SignInDelays::default();
        for number in 0..=CLIENTS_MAX as u64 {
            assert_eq!(delays.begin(client(&number.to_string(), "10.0.0.1"), None, START.plus_ms(number)), Ok(()));
        }
        assert_eq!(delays.clients.len(), CLIENTS_MAX);
        assert!(!delays.clients.contains_key(&client("0", "10.0.0.1")), "the oldest is dropped");
    }
}
