//! Connection limits, timeouts and shutdown of ports, in paused time.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bursar_net::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::support::Cluster;

const LIMITS: ConnectionLimits = ConnectionLimits {
    max_connections: 3,
    max_per_address: 2,
    handshake_timeout: Duration::from_secs(5),
    drain_timeout: Duration::from_secs(7),
};

/// A listener that gets its connections from the test.
struct TestListener {
    connections: Mutex<mpsc::UnboundedReceiver<(DuplexStream, SocketAddr)>>,
}

#[async_trait]
impl Listener for TestListener {
    async fn accept(&self) -> io::Result<(BoxedStream, SocketAddr)> {
        match self.connections.lock().await.recv().await {
            Some((stream, remote)) => Ok((Box::new(stream), remote)),
            None => std::future::pending().await,
        }
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// A port with in-memory connections.
struct Port {
    connections: mpsc::UnboundedSender<(DuplexStream, SocketAddr)>,
    meter: Arc<ConnectionMeter>,
    trigger: ShutdownTrigger,
    serving: JoinHandle<()>,
}

impl Port {
    fn open(acceptor: Option<Arc<dyn Acceptor>>, handler: Arc<dyn ConnectionHandler>) -> Self {
        let (connections, incoming) = mpsc::unbounded_channel();
        let listener = Box::new(TestListener { connections: Mutex::new(incoming) });
        let (trigger, shutdown) = shutdown_channel();
        let meter = ConnectionMeter::new();
        let serving = serve(listener, acceptor, LIMITS, Arc::clone(&meter), handler, shutdown);
        Self { connections, meter, trigger, serving: tokio::spawn(serving) }
    }

    fn connect_from(&self, last_byte: u8) -> DuplexStream {
        self.connect_from_address(&format!("10.0.0.{last_byte}"))
    }

    fn connect_from_address(&self, address: &str) -> DuplexStream {
        let (near, far) = duplex(64 * 1024);
        let remote = SocketAddr::new(address.parse::<IpAddr>().unwrap(), 1234);
        self.connections.send((far, remote)).unwrap();
        near
    }
}

/// Sends "welcome", then reads until the client disconnects.
struct Greeter;

#[async_trait]
impl ConnectionHandler for Greeter {
    async fn serve(&self, mut connection: Connection) {
        connection.stream.write_all(b"welcome").await.unwrap();
        let _ = connection.stream.read_to_end(&mut Vec::new()).await;
    }
}

async fn is_welcome(stream: &mut DuplexStream) -> bool {
    let mut greeting = [0; 7];
    stream.read_exact(&mut greeting).await.is_ok() && &greeting == b"welcome"
}

/// Reads until the other side closes the connection and returns how long that took.
async fn time_until_closed(stream: &mut DuplexStream) -> Duration {
    let started = Instant::now();
    let _ = stream.read_to_end(&mut Vec::new()).await;
    started.elapsed()
}

#[tokio::test(start_paused = true)]
async fn connections_above_the_limits_are_closed_and_counted() {
    let port = Port::open(None, Arc::new(Greeter));
    let mut first = port.connect_from(1);
    let mut second = port.connect_from(1);
    assert!(is_welcome(&mut first).await && is_welcome(&mut second).await);

    let mut third_of_its_address = port.connect_from(1);
    assert!(!is_welcome(&mut third_of_its_address).await);

    let mut other_address = port.connect_from(2);
    assert!(is_welcome(&mut other_address).await);
    let mut fourth_of_all = port.connect_from(2);
    assert!(!is_welcome(&mut fourth_of_all).await);

    let counts = port.meter.counts();
    assert_eq!((counts.open, counts.accepted), (3, 3));
    assert_eq!((counts.refused_address, counts.refused_full), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn slot_is_free_again_after_its_connection_ends() {
    let port = Port::open(None, Arc::new(Greeter));
    for _ in 0..10 {
        let mut only = port.connect_from(1);
        assert!(is_welcome(&mut only).await);
        only.shutdown().await.unwrap();
        time_until_closed(&mut only).await;
    }
    let counts = port.meter.counts();
    assert_eq!((counts.open, counts.accepted, counts.refused_address), (0, 10, 0));
}

#[tokio::test(start_paused = true)]
async fn ipv6_clients_are_counted_by_their_first_64_bits() {
    let port = Port::open(None, Arc::new(Greeter));
    let mut same_network = ["2001:db8::1", "2001:db8::8000:0:0:2"].map(|address| port.connect_from_address(address));
    assert!(is_welcome(&mut same_network[0]).await && is_welcome(&mut same_network[1]).await);
    assert!(!is_welcome(&mut port.connect_from_address("2001:db8::3")).await);
    assert!(is_welcome(&mut port.connect_from_address("2001:db8:0:1::1")).await);
}

#[tokio::test(start_paused = true)]
async fn ipv4_mapped_clients_are_counted_by_their_address() {
    let port = Port::open(None, Arc::new(Greeter));
    let mut clients = [1, 2, 3].map(|number| port.connect_from_address(&format!("::ffff:10.0.0.{number}")));
    for client in &mut clients {
        assert!(is_welcome(client).await);
    }
}

fn peer_port(cluster: &Cluster) -> Port {
    let clock = Arc::new(SystemClock);
    let acceptor = TlsAcceptor::for_peers(&cluster.credentials(1), clock).unwrap();
    let port = PeerPort {
        me: cluster.local_node(1),
        admission: Arc::new(AdmitAll),
        lanes: Arc::new(NeverReturns),
        frame_bytes_max: FRAME_BYTES_MAX,
    };
    Port::open(Some(Arc::new(acceptor)), Arc::new(port))
}

struct AdmitAll;

impl Admission for AdmitAll {
    fn admit(&self, _hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        Ok(())
    }
}

/// Never returns.
struct NeverReturns;

#[async_trait]
impl LaneHandler for NeverReturns {
    async fn serve(&self, _hello: Hello, _reader: FrameReader, _writer: FrameWriter) {
        std::future::pending().await
    }
}

#[async_trait]
impl ConnectionHandler for NeverReturns {
    async fn serve(&self, mut connection: Connection) {
        connection.stream.write_all(b"welcome").await.unwrap();
        std::future::pending().await
    }
}

/// Performs the TLS handshake as authority node 2.
async fn secured(cluster: &Cluster, stream: DuplexStream) -> BoxedStream {
    let peer = PeerIdentity { member: Member::authority(1), cluster: cluster.id.clone() };
    cluster.dialer(2).connector.connect(Box::new(stream), &peer).await.unwrap()
}

/// Opens the lane for log entries as an authority node. `None` if the port closes the connection before it answers.
async fn open_lane(cluster: &Cluster, node: u64, stream: DuplexStream) -> Option<(FrameReader, FrameWriter)> {
    let peer = PeerIdentity { member: Member::authority(1), cluster: cluster.id.clone() };
    let secured = cluster.dialer(node).connector.connect(Box::new(stream), &peer).await.ok()?;
    let (mut reader, mut writer) = frame::frames(secured, FRAME_BYTES_MAX);
    let me = cluster.local_node(node);
    let hello = Hello {
        protocol: PROTOCOL,
        cluster: me.cluster,
        from: Some(me.member),
        from_store: me.store,
        to: Member::authority(1),
        to_store: None,
        lane: Lane::Append,
    };
    introduce(&mut reader, &mut writer, &hello).await.ok()?;
    Some((reader, writer))
}

#[tokio::test(start_paused = true)]
async fn member_gets_a_slot_at_a_port_full_of_new_connections() {
    let cluster = Cluster::new("c1");
    let port = peer_port(&cluster);
    let started = Instant::now();
    let [_other_network, mut oldest_of_most, _newest] = [2, 1, 1].map(|last_byte| port.connect_from(last_byte));
    assert!(open_lane(&cluster, 2, port.connect_from(9)).await.is_some());
    time_until_closed(&mut oldest_of_most).await;
    assert_eq!((started.elapsed(), port.meter.counts().evicted), (Duration::ZERO, 1));
}

#[tokio::test(start_paused = true)]
async fn flood_does_not_abort_the_handshake_of_a_known_member() {
    let cluster = Cluster::new("c1");
    let port = peer_port(&cluster);
    let _first = open_lane(&cluster, 2, port.connect_from_address("2001:db8::2")).await.unwrap();
    // Other machines in the member's network fill its limit, and the port.
    let _neighbours = ["2001:db8::a", "2001:db8::b"].map(|address| port.connect_from_address(address));
    let second = port.connect_from_address("2001:db8::2");
    let _flood: Vec<_> = (1..=200).map(|last_byte| port.connect_from(last_byte)).collect();
    assert!(open_lane(&cluster, 2, second).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn members_at_one_address_do_not_share_its_limit() {
    let cluster = Cluster::new("c1");
    let port = peer_port(&cluster);
    let mut lanes = Vec::new();
    for node in [2, 3, 4] {
        lanes.push(open_lane(&cluster, node, port.connect_from(1)).await.unwrap());
    }
    // The port is full, and members are never evicted.
    assert!(open_lane(&cluster, 5, port.connect_from(2)).await.is_none());
    let counts = port.meter.counts();
    assert_eq!((counts.open, counts.evicted, counts.refused_full), (3, 0, 1));
}

#[tokio::test(start_paused = true)]
async fn connections_of_a_member_are_limited_across_addresses() {
    let cluster = Cluster::new("c1");
    let port = peer_port(&cluster);
    let _first = open_lane(&cluster, 2, port.connect_from(1)).await.unwrap();
    let _second = open_lane(&cluster, 2, port.connect_from(2)).await.unwrap();
    let (mut third, _writer) = open_lane(&cluster, 2, port.connect_from(3)).await.unwrap();
    let ended = tokio::time::timeout(LIMITS.handshake_timeout, third.receive_raw()).await;
    assert!(matches!(ended, Ok(Err(_))), "the third connection stays open");
    assert_eq!(port.meter.counts().refused_address, 1);
}

#[tokio::test(start_paused = true)]
async fn silent_client_is_closed_at_the_handshake_timeout() {
    let port = peer_port(&Cluster::new("c1"));
    let mut silent = port.connect_from(1);
    assert_eq!(time_until_closed(&mut silent).await, LIMITS.handshake_timeout);
    assert_eq!(port.meter.counts().failed_handshakes, 1);
}

#[tokio::test(start_paused = true)]
async fn slow_client_is_closed_at_the_handshake_timeout() {
    let port = peer_port(&Cluster::new("c1"));
    let (mut reading, mut writing) = tokio::io::split(port.connect_from(1));
    // The header of a TLS record of 512 bytes, which then arrive one per second.
    writing.write_all(&[0x16, 3, 1, 2, 0]).await.unwrap();
    let trickle = tokio::spawn(async move {
        while writing.write_all(&[1]).await.is_ok() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    let started = Instant::now();
    let _ = reading.read_to_end(&mut Vec::new()).await;
    assert_eq!(started.elapsed(), LIMITS.handshake_timeout);
    trickle.abort();
    assert_eq!(port.meter.counts().failed_handshakes, 1);
}

#[tokio::test(start_paused = true)]
async fn tls_and_hello_share_one_timeout() {
    let cluster = Cluster::new("c1");
    let port = peer_port(&cluster);
    let started = Instant::now();
    let stream = port.connect_from(1);
    // The client delays its TLS handshake.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let mut secured = secured(&cluster, stream).await;
    let _ = secured.read_to_end(&mut Vec::new()).await;
    assert_eq!(started.elapsed(), LIMITS.handshake_timeout);
    assert_eq!(port.meter.counts().failed_handshakes, 1);
}

#[tokio::test(start_paused = true)]
async fn oversized_hello_is_refused_without_reading_it() {
    let cluster = Cluster::new("c1");
    let port = peer_port(&cluster);
    let started = Instant::now();
    let mut secured = secured(&cluster, port.connect_from(1)).await;
    secured.write_all(&[0, 0x10, 0, 0, 1]).await.unwrap();
    secured.flush().await.unwrap();
    let _ = secured.read_to_end(&mut Vec::new()).await;
    assert_eq!(started.elapsed(), Duration::ZERO);
    assert_eq!(port.meter.counts().failed_handshakes, 1);
}

#[tokio::test(start_paused = true)]
async fn shutdown_ends_lanes_immediately() {
    let cluster = Cluster::new("c1");
    let port = peer_port(&cluster);
    let (mut reader, _writer) = open_lane(&cluster, 2, port.connect_from(1)).await.unwrap();

    let requested_at = Instant::now();
    port.trigger.request();
    port.serving.await.unwrap();
    assert_eq!(requested_at.elapsed(), Duration::ZERO);
    assert!(matches!(reader.receive_raw().await, Err(FrameError::Closed)));
    assert_eq!(port.meter.counts().open, 0);
}

#[tokio::test(start_paused = true)]
async fn shutdown_aborts_handlers_after_the_drain_timeout() {
    let port = Port::open(None, Arc::new(NeverReturns));
    let mut client = port.connect_from(1);
    assert!(is_welcome(&mut client).await);

    let requested_at = Instant::now();
    drop(port.trigger);
    port.serving.await.unwrap();
    assert_eq!(requested_at.elapsed(), LIMITS.drain_timeout);
    assert_eq!(time_until_closed(&mut client).await, Duration::ZERO);
    assert_eq!(port.meter.counts().open, 0);
}
