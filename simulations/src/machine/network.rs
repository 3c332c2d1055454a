//! The simulated network between the machines: names, ports, and connections with latency and ordered bytes.
//!
//! Programs observe the behaviour of TCP. A connection attempt hangs if the machine is cut off, and is refused if there is no
//! listener. Closing delivers the end of the stream after all written bytes. A full buffer blocks the writer. A machine that
//! loses power closes no connections: its peers notice when their keepalive probes fail, or when the machine has rebooted and
//! resets them. Bytes that are sent into a partition are held back, and arrive some time after it has healed, like retransmitted
//! segments.
//!
//! | file | contents |
//! |---|---|
//! | `wire.rs` | segments in transit, and when they arrive |
//! | `connection.rs` | the state of both ends of a connection |
//! | `socket.rs` | the API for programs: [`bursar_net::Network`] and its streams |

mod connection;
mod socket;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::Future;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

pub use socket::HostNetwork;

use crate::runtime::random::RandomStreams;
use crate::trace::Trace;
use connection::Port;
use wire::State;

/// Identifies a machine. Machines are numbered in the order in which they were attached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HostId(pub u32);

impl fmt::Display for HostId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "h{}", self.0)
    }
}

/// The distances between the sites.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Distances {
    /// The latency from each site to each site, in milliseconds.
    pub latency_ms: Vec<Vec<u64>>,
    /// The maximum random addition to the latency, in milliseconds.
    pub jitter_ms: u64,
    /// The buffer size of a connection in each direction. A writer waits while the buffer is full.
    pub buffer_bytes: usize,
}

/// A fault of a link, in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
    /// Nothing arrives.
    Cut,
    /// New connections are refused.
    Refused,
    Slow {
        /// The additional latency, in milliseconds.
        added_ms: u64,
        /// The throughput, shared by all connections on the link.
        bytes_per_second: u64,
    },
}

/// Identifies an impairment that is in effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImpairmentId(u64);

/// The network of a simulation. Clones refer to the same network.
#[derive(Clone)]
pub struct Internet {
    state: Arc<Mutex<State>>,
    /// Notified when an event is scheduled before all others.
    earlier_event: Arc<Notify>,
}

impl Internet {
    pub fn new(distances: Distances, random: RandomStreams, trace: Trace) -> Self {
        Self { state: Arc::new(Mutex::new(State::new(distances, random, trace))), earlier_event: Arc::default() }
    }

    /// Connects a machine with power, under a unique name, at a site of [`Distances`].
    pub fn attach(&self, name: &str, site: usize) -> HostId {
        self.with(|state| {
            assert!(site < state.distances.latency_ms.len(), "{name} is at site {site}, which the plan does not have");
            let host = HostId(u32::try_from(state.hosts.len()).expect("fewer than 2^32 machines"));
            let [_, _, high, low] = host.0.to_be_bytes();
            let site_number = u8::try_from(site).expect("fewer than 256 sites");
            let address = Ipv4Addr::new(10, site_number, high, low);
            let taken = state.names.insert(name.to_owned(), host);
            assert_eq!(taken, None, "two machines are called {name}");
            state
                .hosts
                .insert(host, HostState { address, site, powered: true, boot: 0, ports: BTreeMap::new(), next_port: 32_768 });
            host
        })
    }

    /// The network access for a program on `host`. Fails after the machine has lost power.
    pub fn of(&self, host: HostId) -> HostNetwork {
        let boot = self.with(|state| state.hosts[&host].boot);
        HostNetwork { internet: self.clone(), host, boot }
    }

    pub fn address_of(&self, host: HostId) -> Ipv4Addr {
        self.with(|state| state.hosts[&host].address)
    }

    /// Delivers everything that is sent, forever. Must run as a task.
    pub fn run_delivery(&self) -> impl Future<Output = ()> + Send + use<> {
        let internet = self.clone();
        async move { internet.deliver_due().await }
    }

    /// Cuts the power of a machine. It sends nothing more, and does not close its connections.
    pub fn power_off(&self, host: HostId) {
        self.with(|state| {
            let machine = state.host(host);
            machine.powered = false;
            machine.boot += 1;
            for id in std::mem::take(&mut machine.ports).into_values().flat_map(|port| port.backlog) {
                state.connections.get_mut(&id).expect("a pending connection exists").acceptor.held = false;
            }
        });
    }

    /// Restores the power of a machine, which has forgotten its connections.
    pub fn power_on(&self, host: HostId) {
        self.with(|state| state.host(host).powered = true);
    }

    /// Impairs links, each from one machine to another, until [`repair`](Self::repair).
    pub fn impair(&self, links: impl IntoIterator<Item = (HostId, HostId)>, impairment: Impairment) -> ImpairmentId {
        let links: BTreeSet<_> = links.into_iter().collect();
        self.with(|state| {
            let id = ImpairmentId(state.next_impairment);
            state.next_impairment += 1;
            state.impairments.insert(id, (links, impairment));
            id
        })
    }

    /// Ends an impairment, and delivers what it held back. Does nothing if it has already ended.
    pub fn repair(&self, id: ImpairmentId) {
        self.with(|state| {
            if state.impairments.remove(&id).is_some() {
                state.reschedule_queued();
                state.release();
            }
        });
    }

    pub fn repair_all(&self) {
        self.with(|state| {
            state.impairments.clear();
            state.reschedule_queued();
            state.release();
        });
    }

    /// The impairments between two machines, in both directions.
    pub fn impairments_between(&self, one: HostId, other: HostId) -> Vec<Impairment> {
        let applies = |links: &BTreeSet<_>| links.contains(&(one, other)) || links.contains(&(other, one));
        self.with(|state| state.impairments.values().filter(|(links, _)| applies(links)).map(|(_, found)| *found).collect())
    }

    /// Resets all connections between two machines. Returns how many there were.
    pub fn reset(&self, one: HostId, other: HostId) -> usize {
        self.with(|state| state.reset(one, other))
    }

    /// Runs `act` on the state, and then wakes the affected tasks. They are woken after releasing the lock, because a woken task
    /// may drop a stream.
    fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        let (done, woken, earlier_event) = {
            // A panic while the lock was held has failed the run, but destructors may still access the state.
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            let done = act(&mut state);
            (done, std::mem::take(&mut state.woken), std::mem::take(&mut state.earlier_event))
        };
        if earlier_event {
            self.earlier_event.notify_one();
        }
        for waker in woken {
            waker.wake();
        }
        done
    }
}

impl fmt::Debug for Internet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Internet")
    }
}

/// The network state of a machine.
struct HostState {
    address: Ipv4Addr,
    site: usize,
    powered: bool,
    /// The number of power losses. Handles from an earlier boot are invalid.
    boot: u32,
    /// The listening ports.
    ports: BTreeMap<u16, Port>,
    /// The next ephemeral port.
    next_port: u16,
}

impl HostState {
    fn free_port(&mut self) -> io::Result<u16> {
        for _ in 0..=u16::MAX {
            let port = self.next_port;
            self.next_port = port.checked_add(1).unwrap_or(32_768);
            if !self.ports.contains_key(&port) {
                return Ok(port);
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }
}
