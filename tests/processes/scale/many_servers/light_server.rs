//! A storage server with the feed, the heartbeats and the reports of a real one, and little else.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use bursar::program;
use bursar_domain::{
    AuthorityNodeId, Cursor, Projection, Revision, ServerId, StorePointId, Timestamp, projection::SCHEMA,
    server::ProjectionState, text,
};
use bursar_net::{
    ActiveCredentials, Address, Admission, Caller, ClusterId, ConnectionLimits, ConnectionMeter, Credentials, Dialer, Entropy,
    FRAME_BYTES_MAX, FrameReader, FrameWriter, Hello, Lane, LaneHandler, Link, LocalNode, Member, PeerPort, Refusal, StoreId,
    SystemClock, SystemEntropy, TcpNetwork, TlsTransport, VerifiedIdentity, serve_peers, shutdown_channel,
};
use bursar_protocol::{
    CALLS_MAX, Capacity, CertificateCheck, CertificateResponse, FeedItem, Follow, Heartbeat, InstalledCertificate, MemberId,
    PortRole, ProbeOutcome, ProbeReport, Probed, ServerRequest, ServerResponse, StatusUpdate,
};
use serde_bytes::ByteBuf;
use tokio::{
    sync::{Semaphore, mpsc},
    task::yield_now,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::light_join::{Machine, now};

// The timeouts and delays of a real server, except that the backoff does not grow.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
const BACKOFF: Duration = Duration::from_millis(250);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const ITEM_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_secs(2);
const ROUND_PER_SERVER: Duration = Duration::from_millis(100);
const ROUND_MAX: Duration = Duration::from_secs(60);

/// The most connections that all servers open at a time, for heartbeats and for feeds. The servers share the processors:
/// thousands of concurrent TLS handshakes would all exceed their timeout.
const CONTROL_DIALS_MAX: usize = 128;
const FEED_DIALS_MAX: usize = 32;
/// See [`Shared::wait_for_processor`].
const DIAL_STARTS_MAX: usize = 16;
/// The store points in a heartbeat.
const STORE_POINTS: u64 = 4;

/// What all servers of a test share.
pub struct Shared {
    /// The number of servers whose status updates and certificate are in the ledger.
    pub settled: AtomicU64,
    /// The number of answered heartbeats.
    pub heartbeats: AtomicU64,
    receipts: mpsc::UnboundedSender<Receipt>,
    control_dials: Semaphore,
    feed_dials: Semaphore,
    dial_starts: Semaphore,
}

/// Records that a server has received. They stay encoded: decoding them would delay the other servers.
pub struct Receipt {
    pub server: ServerId,
    pub at: Timestamp,
    pub records: Vec<ByteBuf>,
    pub upto: Revision,
}

impl Shared {
    pub fn new(receipts: mpsc::UnboundedSender<Receipt>) -> Self {
        let (control_dials, feed_dials) = (Semaphore::new(CONTROL_DIALS_MAX), Semaphore::new(FEED_DIALS_MAX));
        Self {
            settled: AtomicU64::new(0),
            heartbeats: AtomicU64::new(0),
            receipts,
            control_dials,
            feed_dials,
            dial_starts: Semaphore::new(DIAL_STARTS_MAX),
        }
    }

    /// A real server has its own processor, so other servers do not make it miss its timeout. Here, a dial starts only after the
    /// tasks that are ready have run. That does not limit how many dials wait for the nodes.
    async fn wait_for_processor(&self) {
        let _permit = self.dial_starts.acquire().await.expect("the semaphore is never closed");
        yield_now().await;
    }

    /// From now on, this many servers can connect at the same time.
    pub fn stop_taking_turns(&self, servers: usize) {
        self.control_dials.add_permits(servers);
        self.feed_dials.add_permits(servers);
    }
}

/// Joins the fleet, and runs until the future is dropped.
pub async fn run(machine: Machine, shared: Arc<Shared>) {
    let membership = machine.wait_for_adoption().await;
    let credentials = Credentials::new(&membership.certificate, &membership.ca_certificate, &machine.key).expect("a certificate");
    let (installed, request) = (InstalledCertificate::of(&credentials, false), machine.key.request().expect("a request"));
    let credentials = ActiveCredentials::new(Arc::new(TlsTransport::new(Arc::new(SystemClock))), credentials).expect("its key");
    let cluster = ClusterId::new(&membership.cluster.to_string()).expect("a cluster id");
    let me = LocalNode { cluster, member: Member::server(membership.server.0), store: StoreId(machine.guid.0) };
    let (network, connector) = (Arc::new(TcpNetwork), credentials.connector());
    let dialer = Dialer { network, connector, me: me.clone(), frame_bytes_max: FRAME_BYTES_MAX };
    let server = Arc::new(LightServer {
        id: membership.server,
        dialer,
        nodes: membership.authority.into_iter().collect(),
        certificate_check: ServerRequest::Certificate(Box::new(CertificateCheck { installed, request })),
        position: Mutex::default(),
        probe_reports: OnceLock::new(),
        shared,
    });
    let port = PeerPort { me, admission: server.clone(), lanes: server.clone(), frame_bytes_max: FRAME_BYTES_MAX };
    let (_trigger, shutdown) = shutdown_channel();
    let (acceptor, limits) = (credentials.member_acceptor(), ConnectionLimits::default());
    tokio::select! {
        () = serve_peers(machine.listener, acceptor, limits, ConnectionMeter::new(), port, shutdown) => {}
        never = server.report() => never,
        never = server.follow() => never,
    }
}

struct LightServer {
    id: ServerId,
    dialer: Dialer,
    /// The authority nodes at the time of the adoption.
    nodes: Vec<(AuthorityNodeId, Address)>,
    certificate_check: ServerRequest,
    position: Mutex<Option<Cursor>>,
    /// A result for each port in the first projection.
    probe_reports: OnceLock<Vec<ProbeReport>>,
    shared: Arc<Shared>,
}

/// The certificate checks of a server. Their schedule outlasts a connection.
struct CertificateSchedule {
    next_at: Instant,
    has_succeeded: bool,
}

impl LightServer {
    /// Connects to the first node after `last` that accepts. Pauses after each full turn.
    async fn connect(&self, last: &mut usize, lane: Lane, dials: &Semaphore) -> Link {
        loop {
            for _ in 0..self.nodes.len() {
                *last = (*last + 1) % self.nodes.len();
                let (node, address) = &self.nodes[*last];
                let _permit = dials.acquire().await.expect("the semaphore is never closed");
                self.shared.wait_for_processor().await;
                if let Ok(link) = self.dialer.dial(address, Member::authority(node.0), None, lane, DIAL_TIMEOUT).await {
                    return link;
                }
            }
            sleep(with_jitter(BACKOFF)).await;
        }
    }

    fn random_node(&self) -> usize {
        random() as usize % self.nodes.len()
    }

    async fn report(&self) -> ! {
        let (mut node, mut schedule) =
            (self.random_node(), CertificateSchedule { next_at: Instant::now(), has_succeeded: false });
        loop {
            let link = self.connect(&mut node, Lane::Control, &self.shared.control_dials).await;
            let caller = Caller::new(link.reader, link.writer, CALLS_MAX);
            let other_calls = async {
                send_status_updates(&caller).await;
                self.check_certificate(&caller, &mut schedule).await
            };
            tokio::select! {
                () = self.send_heartbeats(&caller) => {}
                () = caller.closed() => {}
                never = other_calls => never,
            }
        }
    }

    /// Returns when a heartbeat has failed.
    async fn send_heartbeats(&self, caller: &Caller) {
        // The first heartbeat on a connection has neither.
        let (mut probe_reports, mut reported) = (Vec::new(), Vec::new());
        // Like a real server, which takes its id for the size of the fleet, this one repeats its probe results once per round.
        let round = (ROUND_PER_SERVER * self.id.0 as u32).min(ROUND_MAX);
        let mut next_round = Instant::now() + round.mul_f64((random() % 100) as f64 / 100.0);
        loop {
            let capacity = |id| (StorePointId(id), Capacity { total: 1 << 44, free: 1 << 43, used: 1 << 43, device: Some(id) });
            let store_points: BTreeMap<_, _> = (1..=STORE_POINTS).map(capacity).collect();
            let (begun, position) = (Instant::now(), *self.position.lock().expect("no panic"));
            let heartbeat = Heartbeat { version: program::facts().version, now: now(), position, store_points, probe_reports };
            let request = ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat), reported };
            let Some(ServerResponse::HeartbeatReceived { again_ms, .. }) = call(caller, &request, HEARTBEAT_TIMEOUT).await else {
                return;
            };
            self.shared.heartbeats.fetch_add(1, Relaxed);
            sleep_until(begun + Duration::from_millis(again_ms)).await;
            (probe_reports, reported) = (Vec::new(), status_updates());
            if Instant::now() >= next_round {
                (probe_reports, next_round) = (self.probe_reports.get().cloned().unwrap_or_default(), Instant::now() + round);
            }
        }
    }

    async fn check_certificate(&self, caller: &Caller, schedule: &mut CertificateSchedule) -> ! {
        loop {
            sleep_until(schedule.next_at).await;
            let mut delay = RETRY_DELAY;
            let response = call(caller, &self.certificate_check, CALL_TIMEOUT).await;
            if let Some(ServerResponse::Certificate(CertificateResponse::Current { again_ms })) = response {
                self.shared.settled.fetch_add(u64::from(!schedule.has_succeeded), Relaxed);
                (schedule.has_succeeded, delay) = (true, Duration::from_millis(again_ms));
            }
            schedule.next_at = Instant::now() + with_jitter(delay);
        }
    }

    async fn follow(&self) -> ! {
        let mut node = self.random_node();
        loop {
            let Link { mut reader, mut writer, .. } = self.connect(&mut node, Lane::Follow, &self.shared.feed_dials).await;
            let since = *self.position.lock().expect("no panic");
            if writer.send(&Follow { since, schema: SCHEMA }).await.is_err() {
                continue;
            }
            while let Ok(Ok(item)) = timeout(ITEM_TIMEOUT, reader.receive::<FeedItem>()).await {
                let Some(position) = self.apply(item) else { break };
                *self.position.lock().expect("no panic") = Some(position);
            }
        }
    }

    /// The position after an item, or `None` if the feed has ended.
    fn apply(&self, item: FeedItem) -> Option<Cursor> {
        match item {
            FeedItem::Anew { cursor, projection } => {
                self.probe_reports.get_or_init(|| probe_reports(&projection));
                Some(cursor)
            }
            FeedItem::Records { records, upto } => {
                if !records.is_empty() {
                    // The receiver is dropped when the test ends.
                    let _ = self.shared.receipts.send(Receipt { server: self.id, at: now(), records, upto: upto.revision });
                }
                Some(upto)
            }
            FeedItem::Head { cursor, .. } => Some(cursor),
            FeedItem::Ended { .. } => None,
            FeedItem::Excluded => panic!("{} was excluded", self.id),
        }
    }
}

impl Admission for LightServer {
    fn admit(&self, _hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        Ok(())
    }
}

/// A probe ends with the handshake.
#[async_trait]
impl LaneHandler for LightServer {
    async fn serve(&self, _hello: Hello, _reader: FrameReader, _writer: FrameWriter) {}
}

async fn call(caller: &Caller, request: &ServerRequest, within: Duration) -> Option<ServerResponse> {
    caller.call(request, Instant::now() + within).await.ok()
}

fn status_updates() -> Vec<StatusUpdate> {
    let projection = StatusUpdate::Projection { state: ProjectionState::Matching, at: Revision::ZERO };
    vec![StatusUpdate::Program(program::facts()), projection]
}

/// A server sends these again on each connection.
async fn send_status_updates(caller: &Caller) {
    for update in status_updates() {
        let request = ServerRequest::StatusUpdate { request: format!("{:016x}{:016x}", random(), random()), update };
        loop {
            match call(caller, &request, CALL_TIMEOUT).await {
                Some(ServerResponse::StatusUpdateRecorded { .. }) => break,
                Some(ServerResponse::Unavailable { .. }) | None => {}
                Some(other) => panic!("unexpected response to a status update: {other:?}"),
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

fn probe_reports(projection: &Projection) -> Vec<ProbeReport> {
    let report = |of: MemberId, port: PortRole, address: &text::Address| {
        let probed =
            Probed { address: address.as_str().parse().expect("an address"), outcome: ProbeOutcome::Reached { after_us: 900 } };
        ProbeReport { of, port, probed, ago_ms: 0 }
    };
    let mut reports = Vec::new();
    for (node, addresses) in &projection.authority {
        let of = MemberId::AuthorityNode(*node);
        reports.extend([report(of, PortRole::Peer, &addresses.peer), report(of, PortRole::Control, &addresses.control)]);
    }
    for (server, peer) in &projection.peers {
        reports.extend(PortRole::ALL.map(|port| report(MemberId::Server(*server), port, &peer.addresses.primary)));
    }
    reports
}

fn random() -> u64 {
    let entropy: &dyn Entropy = &SystemEntropy::new();
    u64::from_be_bytes(entropy.array())
}

fn random_part(whole: Duration) -> Duration {
    Duration::from_millis(random() % whole.as_millis() as u64)
}

/// Between half of `delay` and `delay`.
fn with_jitter(delay: Duration) -> Duration {
    delay / 2 + random_part(delay / 2)
}
