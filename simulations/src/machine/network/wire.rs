//! Segments in transit between machines, and when they arrive.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::task::Waker;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::connection::{BACKLOG, Connection, ConnectionId, End, PROBE_AFTER, PROBE_INTERVAL, SILENCE_MAX, Segment, Side};
use super::{Distances, HostId, HostState, Impairment, ImpairmentId, Internet};
use crate::runtime::random::{RandomStream, RandomStreams};
use crate::trace::Trace;

/// After a partition has healed, segments held back are retransmitted within this time, in milliseconds.
const RETRANSMITTED_WITHIN_MS: u64 = 1_000;

/// The state of the network.
pub struct State {
    pub distances: Distances,
    pub hosts: BTreeMap<HostId, HostState>,
    pub names: BTreeMap<String, HostId>,
    pub connections: BTreeMap<ConnectionId, Connection>,
    pub next_connection: u64,
    pub impairments: BTreeMap<ImpairmentId, (BTreeSet<Link>, Impairment)>,
    pub next_impairment: u64,
    /// Scheduled events, by time and then by order of sending.
    due: BTreeMap<(Instant, u64), Event>,
    next_event: u64,
    links: BTreeMap<Link, LinkState>,
    random: RandomStreams,
    trace: Trace,
    /// Tasks to wake after the lock is released.
    pub woken: Vec<Waker>,
    /// Whether an event was scheduled before all others.
    pub earlier_event: bool,
}

/// From one machine to another.
type Link = (HostId, HostId);

struct LinkState {
    rng: RandomStream,
    /// A slow link is busy until then with earlier segments.
    busy_until: Instant,
    /// Segments that wait for a partition to heal: the connection and the receiving end of each.
    held: Vec<(ConnectionId, Side)>,
}

enum Event {
    /// The next segment for an end arrives there. Segments of a connection therefore stay in order.
    Arrival(ConnectionId, Side),
    /// An end checks when it last received a segment.
    Keepalive(ConnectionId, Side),
}

impl Internet {
    /// Delivers segments when they are due.
    pub(super) async fn deliver_due(&self) {
        loop {
            let next = self.with(|state| {
                let now = Instant::now();
                while let Some(event) = state.next_due(now) {
                    state.handle(event);
                }
                state.due.keys().next().map(|(at, _)| *at)
            });
            let Some(at) = next else {
                self.earlier_event.notified().await;
                continue;
            };
            // Biased, because a random choice would consume randomness.
            tokio::select! {
                biased;
                () = self.earlier_event.notified() => {}
                () = sleep_until(at) => {}
            }
        }
    }
}

impl State {
    pub fn new(distances: Distances, random: RandomStreams, trace: Trace) -> Self {
        Self {
            distances,
            hosts: BTreeMap::new(),
            names: BTreeMap::new(),
            connections: BTreeMap::new(),
            next_connection: 0,
            impairments: BTreeMap::new(),
            next_impairment: 0,
            due: BTreeMap::new(),
            next_event: 0,
            links: BTreeMap::new(),
            random,
            trace,
            woken: Vec::new(),
            earlier_event: false,
        }
    }

    pub fn host(&mut self, host: HostId) -> &mut HostState {
        self.hosts.get_mut(&host).expect("machines are never detached")
    }

    pub fn send(&mut self, id: ConnectionId, from: Side, segment: Segment) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let link = (connection.end(from).host, connection.end(from.other()).host);
        let length = segment.bytes().len();
        connection.end(from.other()).in_transit.push_back(segment);
        let at = self.arrival(link, length);
        self.schedule(at, Event::Arrival(id, from.other()));
    }

    /// Starts the keepalive of an end.
    pub fn start_keepalive(&mut self, id: ConnectionId, side: Side) {
        self.schedule(Instant::now() + PROBE_AFTER, Event::Keepalive(id, side));
    }

    /// Drops a connection once neither end can observe it any more.
    pub fn forget_if_over(&mut self, id: ConnectionId) {
        if self.connections.get(&id).is_some_and(Connection::is_over) {
            self.connections.remove(&id);
        }
    }

    /// Reports whether the machine at an end still knows the connection, which it forgets in a power loss.
    pub fn knows(&mut self, id: ConnectionId, side: Side) -> bool {
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        let end = connection.end(side);
        let machine = &self.hosts[&end.host];
        machine.powered && end.boot == Some(machine.boot)
    }

    /// Resets all connections between two machines. Returns how many there were.
    pub fn reset(&mut self, one: HostId, other: HostId) -> usize {
        let mut broken = 0;
        for connection in self.connections.values_mut() {
            let hosts = (connection.dialler.host, connection.acceptor.host);
            if hosts != (one, other) && hosts != (other, one) {
                continue;
            }
            broken += 1;
            for end in [&mut connection.dialler, &mut connection.acceptor] {
                end.fail(io::ErrorKind::ConnectionReset);
                self.woken.extend(end.waiting());
            }
        }
        broken
    }

    /// Retransmits the segments that were held back by partitions that have healed.
    pub fn release(&mut self) {
        let healed: Vec<Link> = self.links.keys().copied().filter(|link| !self.is_cut(*link)).collect();
        for link in healed {
            let state = self.links.get_mut(&link).expect("it exists");
            let held = std::mem::take(&mut state.held);
            if held.is_empty() {
                continue;
            }
            let again = Instant::now() + Duration::from_millis(state.rng.within(1..=RETRANSMITTED_WITHIN_MS));
            for (id, side) in held {
                self.schedule(again, Event::Arrival(id, side));
            }
        }
    }

    /// Delivers the segments that were queued on links that are no longer slow.
    pub fn reschedule_queued(&mut self) {
        let now = Instant::now();
        let is_slow = |link: &Link| {
            let is_slow = |impairment: &Impairment| matches!(impairment, Impairment::Slow { .. });
            self.impairments.values().any(|(links, impairment)| is_slow(impairment) && links.contains(link))
        };
        let no_longer_slow = self.links.iter().filter(|(link, state)| state.busy_until > now && !is_slow(link));
        for link in no_longer_slow.map(|(link, _)| *link).collect::<Vec<_>>() {
            self.link(link).busy_until = now;
            let at = self.arrival(link, 0);
            let waiting: Vec<_> = self.due.range((at, u64::MAX)..).map(|(key, _)| *key).collect();
            for key in waiting {
                if self.link_of(&self.due[&key]) == Some(link) {
                    let event = self.due.remove(&key).expect("it exists");
                    self.schedule(at, event);
                }
            }
        }
    }

    /// The link on which an event is due.
    fn link_of(&self, event: &Event) -> Option<Link> {
        let Event::Arrival(id, side) = event else { return None };
        let connection = self.connections.get(id)?;
        let [to, from] = [side, &side.other()].map(|side| match side {
            Side::Dialler => connection.dialler.host,
            Side::Acceptor => connection.acceptor.host,
        });
        Some((from, to))
    }

    fn is_cut(&self, link: Link) -> bool {
        self.has(link, Impairment::Cut)
    }

    fn has(&self, link: Link, wanted: Impairment) -> bool {
        self.impairments.values().any(|(links, impairment)| *impairment == wanted && links.contains(&link))
    }

    /// Returns when a segment of `length` bytes that is sent now arrives.
    fn arrival(&mut self, link: Link, length: usize) -> Instant {
        let now = Instant::now();
        if link.0 == link.1 {
            return now;
        }
        let mut latency_ms = self.distances.latency_ms[self.hosts[&link.0].site][self.hosts[&link.1].site];
        let mut carried = Duration::ZERO;
        for (links, impairment) in self.impairments.values() {
            if let Impairment::Slow { added_ms, bytes_per_second } = impairment
                && links.contains(&link)
            {
                latency_ms += added_ms;
                let microseconds = (length as u64).saturating_mul(1_000_000) / (*bytes_per_second).max(1);
                carried = carried.max(Duration::from_micros(microseconds));
            }
        }
        let jitter_ms = self.distances.jitter_ms;
        let state = self.link(link);
        state.busy_until = state.busy_until.max(now) + carried;
        let jitter_ms = state.rng.within(0..=jitter_ms);
        state.busy_until + Duration::from_millis(latency_ms + jitter_ms)
    }

    fn link(&mut self, link: Link) -> &mut LinkState {
        let random = self.random;
        self.links.entry(link).or_insert_with(|| LinkState {
            rng: random.stream(&format!("network/{}/{}", link.0, link.1)),
            busy_until: Instant::now(),
            held: Vec::new(),
        })
    }

    fn schedule(&mut self, at: Instant, event: Event) {
        let key = (at, self.next_event);
        self.next_event += 1;
        self.earlier_event |= self.due.keys().next().is_none_or(|first| key < *first);
        self.due.insert(key, event);
    }

    fn next_due(&mut self, now: Instant) -> Option<Event> {
        let first = self.due.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Arrival(id, side) => self.arrive(id, side),
            Event::Keepalive(id, side) => self.check_keepalive(id, side),
        }
    }

    /// Delivers the next segment for an end, unless the link is cut.
    fn arrive(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let link = (connection.end(side.other()).host, connection.end(side).host);
        let Some(first) = connection.end(side).in_transit.front() else { return };
        let expendable = first.is_expendable();
        if self.is_cut(link) && !expendable {
            self.link(link).held.push((id, side));
            return;
        }
        let cut = self.is_cut(link);
        let connection = self.connections.get_mut(&id).expect("it exists");
        let segment = connection.end(side).in_transit.pop_front().expect("it exists");
        if cut || !self.hosts[&link.1].powered {
            self.forget_if_over(id);
            return;
        }
        let message = format_args!("{}>{} c{} {}", link.0, link.1, id.0, segment.name());
        self.trace.record_with("net", message, segment.bytes());
        self.deliver(id, side, segment);
        self.forget_if_over(id);
    }

    /// Processes a segment as the receiving kernel would, independently of the programs on the machine.
    fn deliver(&mut self, id: ConnectionId, side: Side, segment: Segment) {
        if matches!(segment, Segment::Syn) {
            return self.handle_syn(id);
        }
        let known = self.knows(id, side);
        let end = self.connections.get_mut(&id).expect("what arrives belongs to a connection").end(side);
        if matches!(segment, Segment::Reset) {
            if known {
                end.fail(if end.open { io::ErrorKind::ConnectionReset } else { io::ErrorKind::ConnectionRefused });
                self.woken.extend(end.waiting());
            }
            return;
        }
        if !known || end.failed.is_some() {
            return self.send(id, side, Segment::Reset);
        }
        end.last_received = Instant::now();
        match segment {
            Segment::SynAck if end.held => {
                end.open = true;
                self.woken.extend(end.waiting());
                self.start_keepalive(id, side);
            }
            Segment::Data(bytes) if end.held => {
                end.receive(bytes);
                self.woken.extend(end.reader.take());
            }
            // The program that had the connection is gone.
            Segment::SynAck | Segment::Data(_) => {
                end.fail(io::ErrorKind::ConnectionReset);
                self.send(id, side, Segment::Reset);
            }
            Segment::Ack(length) => {
                end.unacknowledged -= length;
                self.woken.extend(end.writer.take());
            }
            Segment::Fin => {
                end.ended = true;
                self.woken.extend(end.reader.take());
            }
            Segment::Probe => self.send(id, side, Segment::Alive),
            Segment::Alive | Segment::Syn | Segment::Reset => {}
        }
    }

    /// Handles a connection request.
    fn handle_syn(&mut self, id: ConnectionId) {
        let connection = self.connections.get_mut(&id).expect("what arrives belongs to a connection");
        let (port, from, to) = (connection.port, connection.dialler.host, connection.acceptor.host);
        if self.has((from, to), Impairment::Refused) {
            return self.send(id, Side::Acceptor, Segment::Reset);
        }
        let end = &mut self.connections.get_mut(&id).expect("it exists").acceptor;
        let machine = self.hosts.get_mut(&end.host).expect("machines are never detached");
        if let Some(boot) = end.boot {
            // A repeated request: the response is still in transit, or the machine accepted the request before it lost power, and
            // has forgotten the connection.
            let response = if boot == machine.boot { Segment::SynAck } else { Segment::Reset };
            return self.send(id, Side::Acceptor, response);
        }
        let local = from == end.host;
        match machine.ports.get_mut(&port).filter(|listener| local || !listener.loopback) {
            None => self.send(id, Side::Acceptor, Segment::Reset),
            Some(listener) if listener.backlog.len() >= BACKLOG => {}
            Some(listener) => {
                listener.backlog.push_back(id);
                self.woken.extend(listener.acceptor.take());
                let in_transit = std::mem::take(&mut end.in_transit);
                *end = End { open: true, in_transit, ..End::new(end.host, Some(machine.boot)) };
                self.send(id, Side::Acceptor, Segment::SynAck);
                self.start_keepalive(id, Side::Acceptor);
            }
        }
    }

    /// Sends a probe if an end has received nothing for some time, or fails the connection.
    fn check_keepalive(&mut self, id: ConnectionId, side: Side) {
        if !self.knows(id, side) {
            return;
        }
        let end = self.connections.get_mut(&id).expect("it is known").end(side);
        if !end.held || end.failed.is_some() {
            return;
        }
        let (now, last_received) = (Instant::now(), end.last_received);
        if now >= last_received + SILENCE_MAX {
            end.fail(io::ErrorKind::TimedOut);
            self.woken.extend(end.waiting());
        } else if now >= last_received + PROBE_AFTER {
            self.send(id, side, Segment::Probe);
            self.schedule(now + PROBE_INTERVAL, Event::Keepalive(id, side));
        } else {
            self.schedule(last_received + PROBE_AFTER, Event::Keepalive(id, side));
        }
    }
}
