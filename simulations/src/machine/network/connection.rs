//! The state of both ends of a connection.

use std::collections::VecDeque;
use std::io;
use std::task::Waker;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::time::Instant;

use super::HostId;

/// The silence after which a keepalive probe is sent.
pub const PROBE_AFTER: Duration = Duration::from_secs(15);
pub const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// The silence after which a connection fails.
pub const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The maximum number of connections that wait to be accepted at a port.
pub const BACKLOG: usize = 1_024;

/// Identifies a connection. Connections are numbered in the order in which they were dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Dialler,
    Acceptor,
}

impl Side {
    pub fn other(self) -> Self {
        match self {
            Side::Dialler => Side::Acceptor,
            Side::Acceptor => Side::Dialler,
        }
    }
}

/// A TCP segment.
#[derive(Clone, Debug)]
pub enum Segment {
    /// Requests a connection.
    Syn,
    /// Accepts a connection.
    SynAck,
    Data(Bytes),
    /// The receiver has read this number of bytes.
    Ack(usize),
    /// The end of the stream.
    Fin,
    /// The connection does not exist.
    Reset,
    /// A keepalive probe.
    Probe,
    /// The response to a keepalive probe.
    Alive,
}

impl Segment {
    /// Reports whether the segment may get lost in a partition, because it is sent again anyway.
    pub fn is_expendable(&self) -> bool {
        matches!(self, Segment::Syn | Segment::Probe | Segment::Alive)
    }

    pub fn name(&self) -> &'static str {
        match self {
            Segment::Syn => "syn",
            Segment::SynAck => "syn-ack",
            Segment::Data(_) => "data",
            Segment::Ack(_) => "ack",
            Segment::Fin => "fin",
            Segment::Reset => "reset",
            Segment::Probe => "probe",
            Segment::Alive => "alive",
        }
    }

    pub fn bytes(&self) -> &[u8] {
        if let Segment::Data(bytes) = self { bytes } else { &[] }
    }
}

pub struct Connection {
    pub dialler: End,
    pub acceptor: End,
    /// The port that the dialler connects to.
    pub port: u16,
    /// The port of the dialler.
    pub from_port: u16,
}

impl Connection {
    pub fn end(&mut self, side: Side) -> &mut End {
        match side {
            Side::Dialler => &mut self.dialler,
            Side::Acceptor => &mut self.acceptor,
        }
    }

    /// Reports whether no program has an end of the connection, and no segments are in transit.
    pub fn is_over(&self) -> bool {
        [&self.dialler, &self.acceptor].iter().all(|end| !end.held && end.in_transit.is_empty())
    }
}

/// One end of a connection, in the view of its machine.
pub struct End {
    pub host: HostId,
    /// The boot in which the machine learned of the connection. `None` before the connection request has arrived.
    pub boot: Option<u32>,
    /// Whether a program has this end, or the connection waits to be accepted.
    pub held: bool,
    /// Whether the connection is established.
    pub open: bool,
    /// The reason why the connection failed.
    pub failed: Option<io::ErrorKind>,
    /// Segments in transit to this end.
    pub in_transit: VecDeque<Segment>,
    /// Received bytes that were not read yet.
    pub arrived: VecDeque<Bytes>,
    /// The other end has closed its direction.
    pub ended: bool,
    /// This end has closed its direction.
    pub finished: bool,
    /// The number of bytes sent that the other end has not read yet, as far as this end knows.
    pub unacknowledged: usize,
    /// When the last segment arrived from the other end.
    pub last_received: Instant,
    pub reader: Option<Waker>,
    pub writer: Option<Waker>,
}

impl End {
    pub fn new(host: HostId, boot: Option<u32>) -> Self {
        Self {
            host,
            boot,
            held: boot.is_some(),
            open: false,
            failed: None,
            in_transit: VecDeque::new(),
            arrived: VecDeque::new(),
            ended: false,
            finished: false,
            unacknowledged: 0,
            last_received: Instant::now(),
            reader: None,
            writer: None,
        }
    }

    /// Marks the connection as failed, and drops the unread bytes.
    pub fn fail(&mut self, reason: io::ErrorKind) {
        self.failed.get_or_insert(reason);
        self.arrived.clear();
    }

    /// The tasks that wait on this end.
    pub fn waiting(&mut self) -> impl Iterator<Item = Waker> + use<> {
        [self.reader.take(), self.writer.take()].into_iter().flatten()
    }

    pub fn receive(&mut self, bytes: Bytes) {
        self.arrived.push_back(bytes);
    }

    pub fn has_unread(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// Reads up to `room` bytes. Returns `None` if there is nothing to read or no room.
    pub fn read(&mut self, room: usize) -> Option<Bytes> {
        let front = self.arrived.front_mut().filter(|_| room > 0)?;
        let read = front.split_to(room.min(front.len()));
        if !front.has_remaining() {
            self.arrived.pop_front();
        }
        Some(read)
    }
}

/// A listening port.
pub struct Port {
    /// Whether it accepts only connections from its own machine.
    pub loopback: bool,
    /// The connections that wait to be accepted.
    pub backlog: VecDeque<ConnectionId>,
    pub acceptor: Option<Waker>,
}
