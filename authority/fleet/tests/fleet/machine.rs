//! A test double of a storage server: it waits to be added, joins, and speaks the control protocol.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use bursar_domain::{
    Cursor, DestinationId, Hash, Level, ObjectRef, OperationId, Projection, Record, ServerGuid, ServerId,
    encoding::decode,
    projection::SCHEMA,
    server::{Condition, Ports},
};
use bursar_net::{
    Acceptor, Address, Admission, Caller, Credentials, DialError, Dialer, FrameReader, FrameWriter, Hello, Lane, LaneHandler,
    LicenseProof, Link, Member, Network, NodeKey, Refusal, SelfSignedCertificate, ShutdownTrigger, SystemEntropy, TlsAcceptor,
    VerifiedIdentity, WallClock, answer, frame,
};
use bursar_protocol::{
    AuthorityRequest, AuthorityResponse, FeedItem, Follow, Heartbeat, Introduced, JoinRequest, JoinResponse, Membership,
    ProbeOutcome, ProbeReport, Probed, ServerRequest, ServerResponse, StatusUpdate,
};
use bursar_testing::{LICENSE_KEY, TIMEOUT, TestClock, findings, server_program};
use bursar_wire::{ConnectionString, Secret, servers::AddServer};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::cluster::{Cluster, Running, address_of, soon};

pub const PORTS: Ports = Ports { peer: 4283, transfer: 4286 };

/// A machine that is, or will be, a storage server.
pub struct Machine {
    pub guid: ServerGuid,
    number: u8,
    pub key: NodeKey,
    certificate: SelfSignedCertificate,
    secret: Secret,
    join_responder: Arc<JoinResponder>,
}

/// The secret of the second connection string that a machine issues.
const NEWEST_SECRET: &str = "another";

/// Handles join requests to the machine.
#[derive(Default)]
pub struct JoinResponder {
    /// Hash of the valid secret. Any other secret is void.
    valid_secret: Mutex<Option<Hash>>,
    /// Whether the response to the next adoption is lost.
    pub drops_adoption_response: Mutex<bool>,
    /// The outcome that the machine reports for every probe; `None` if it reports no results.
    pub probe_outcome: Mutex<Option<ProbeOutcome>>,
    /// The membership from its adoption.
    membership: Mutex<Option<Membership>>,
    adopted: tokio::sync::Notify,
}

impl Machine {
    pub fn new(cluster: &Cluster, number: u8) -> Self {
        let key = NodeKey::generate().unwrap();
        let day = Duration::from_secs(24 * 3_600);
        let certificate = SelfSignedCertificate::create("a machine", &key, day, cluster.clock.as_ref(), &SystemEntropy::new());
        let secret = Secret::new(format!("secret-of-{number}"));
        let join_responder =
            Arc::new(JoinResponder { valid_secret: Mutex::new(Some(secret.hash())), ..JoinResponder::default() });
        Self { guid: ServerGuid([number; 16]), number, key, certificate: certificate.unwrap(), secret, join_responder }
    }

    /// Its primary address. In the test network the secondary address belongs to another host.
    pub fn primary(&self) -> Address {
        format!("10.1.0.{}:4288", self.number).parse().unwrap()
    }

    pub fn secondary(&self) -> Address {
        format!("10.2.0.{}:4288", self.number).parse().unwrap()
    }

    pub fn join_responder(&self) -> &JoinResponder {
        &self.join_responder
    }

    /// Issues a new connection string, which makes the former one void.
    pub fn issue_new_string(&self) {
        *self.join_responder.valid_secret.lock().unwrap() = Some(Secret::new(NEWEST_SECRET).hash());
    }

    /// Uses the newest connection string from now on.
    pub fn use_newest_string(&mut self) {
        self.secret = Secret::new(NEWEST_SECRET);
    }

    /// Its connection string, with valid values for what the authority checks.
    pub fn string(&self, cluster: &Cluster) -> ConnectionString {
        let now = cluster.clock.now();
        ConnectionString {
            guid: self.guid,
            name: "ark".into(),
            primary_address: self.primary(),
            secondary_address: Some(self.secondary()),
            peer_port: PORTS.peer,
            transfer_port: PORTS.transfer,
            platform: server_program().platform,
            version: server_program().version,
            public_key: self.key.public_key(),
            certificate: self.certificate.fingerprint(),
            secret: self.secret.clone(),
            issued_at: now,
            expires_at: now.plus_ms(3_600_000),
            license: LicenseProof { public_key: LICENSE_KEY, signature: [0; 64] },
        }
    }

    /// Submits its connection string.
    pub async fn add_to_fleet(
        &self,
        cluster: &Cluster,
        running: &Running,
        destination: DestinationId,
    ) -> (ServerId, OperationId) {
        let server = ServerId(running.node.latest().next().server);
        let adding = AddServer { connection_string: self.secret.clone(), name: Some(format!("ark-{}", self.number)) };
        let reply = running.administer(adding.command(destination, &self.string(cluster), Level::SUPPORTED)).await;
        let ObjectRef::Operation(operation) = reply.object else { panic!("{reply}") };
        (server, operation)
    }

    /// Waits at an address to be added.
    pub async fn wait_for_join_at(&self, cluster: &Cluster, address: &Address) -> JoinHandle<()> {
        cluster.network.unbind(address);
        let listener = cluster.network.bind(address).await.unwrap();
        let clock = Arc::clone(&cluster.clock) as Arc<dyn WallClock>;
        let acceptor = Arc::new(TlsAcceptor::for_self_signed(&self.certificate, &self.key, Arc::clone(&clock)).unwrap());
        let (join_responder, guid, key) = (Arc::clone(&self.join_responder), self.guid, self.key.to_pem());
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (acceptor, join_responder, clock) = (Arc::clone(&acceptor), Arc::clone(&join_responder), Arc::clone(&clock));
                let request = NodeKey::from_pem(&key).unwrap().request().unwrap();
                tokio::spawn(async move {
                    let Ok(secured) = acceptor.accept(stream).await else { return };
                    let (reader, writer) = frame::frames(secured.stream, 64 * 1024);
                    let handler = |message: bytes::Bytes| {
                        let (join_responder, request, now) = (Arc::clone(&join_responder), request.clone(), clock.now_unix_ms());
                        async move {
                            let introduced = Introduced {
                                guid,
                                program: server_program(),
                                now: bursar_domain::Timestamp(now),
                                certificate_request: request,
                                probed: Vec::new(),
                            };
                            match join_responder.answer(frame::decode(&message).unwrap(), introduced) {
                                Some(answer) => frame::encode(&answer).unwrap(),
                                // Drops the response with the connection.
                                None => std::future::pending().await,
                            }
                        }
                    };
                    tokio::select! {
                        _ = answer(reader, writer, 4, handler) => {}
                        () = join_responder.is_adopted(), if *join_responder.drops_adoption_response.lock().unwrap() => {}
                    }
                });
            }
        })
    }

    /// Waits for the adoption, and restarts its listeners as a member.
    pub async fn wait_until_joined(&self, cluster: &Cluster) -> Joined {
        timeout(TIMEOUT, self.join_responder.is_adopted()).await.expect("the machine is adopted");
        let membership = self.join_responder.membership.lock().unwrap().clone().unwrap();
        self.serve_as_member(cluster, membership).await
    }

    /// Starts the listeners of a member.
    async fn serve_as_member(&self, cluster: &Cluster, membership: Membership) -> Joined {
        let credentials = Credentials::new(&membership.certificate, &membership.ca_certificate, &self.key).unwrap();
        let me = cluster.ca.local_node(Member::server(membership.server.0), self.guid.0);
        let mut served = Vec::new();
        for port in [4288, PORTS.peer, PORTS.transfer] {
            let address = Address::new(self.primary().host(), port).unwrap();
            served.push(cluster.serve(&address, &credentials, me.clone(), Arc::new(AdmitAll), Arc::new(MemberHandler)).await);
        }
        let dialer = Arc::new(cluster.dialer(&credentials, me));
        Joined { server: membership.server, membership, dialer, clock: Arc::clone(&cluster.clock), served }
    }
}

impl JoinResponder {
    fn answer(&self, message: JoinRequest, introduced: Introduced) -> Option<JoinResponse> {
        let (JoinRequest::Introduce { secret, .. } | JoinRequest::Adopt { secret, .. }) = &message;
        if *self.valid_secret.lock().unwrap() != Some(*secret) {
            return Some(JoinResponse::Voided);
        }
        match message {
            JoinRequest::Introduce { probe, .. } => {
                let outcome = self.probe_outcome.lock().unwrap().clone();
                let probed = outcome.into_iter().flat_map(|outcome| {
                    probe.iter().map(move |address| Probed { address: address.clone(), outcome: outcome.clone() })
                });
                let introduced = Introduced { probed: probed.collect(), ..introduced };
                Some(JoinResponse::Introduced(Box::new(introduced)))
            }
            JoinRequest::Adopt { membership, .. } => {
                *self.membership.lock().unwrap() = Some(*membership);
                self.adopted.notify_waiters();
                (!*self.drops_adoption_response.lock().unwrap()).then_some(JoinResponse::Adopted)
            }
        }
    }

    async fn is_adopted(&self) {
        loop {
            let adopted = self.adopted.notified();
            tokio::pin!(adopted);
            adopted.as_mut().enable();
            if self.membership.lock().unwrap().is_some() {
                return;
            }
            adopted.await;
        }
    }
}

struct AdmitAll;

impl Admission for AdmitAll {
    fn admit(&self, _hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        Ok(())
    }
}

/// Answers requests to a member: every path is a directory, and every probe times out.
struct MemberHandler;

#[async_trait]
impl LaneHandler for MemberHandler {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        if hello.lane != Lane::Control {
            return;
        }
        let handler = |message: bytes::Bytes| async move {
            let answer = match frame::decode(&message).unwrap() {
                AuthorityRequest::Examine { path } => AuthorityResponse::Found(findings(&path)),
                AuthorityRequest::Position => AuthorityResponse::Position(None),
                AuthorityRequest::Probe { addresses } => {
                    let probed = addresses.into_iter().map(|address| Probed { address, outcome: ProbeOutcome::TimedOut });
                    AuthorityResponse::Probed(probed.collect())
                }
            };
            frame::encode(&answer).unwrap()
        };
        let _ = answer(reader, writer, 4, handler).await;
    }
}

/// A machine that is a member.
pub struct Joined {
    pub server: ServerId,
    pub membership: Membership,
    pub dialer: Arc<Dialer>,
    pub clock: Arc<TestClock>,
    served: Vec<(ShutdownTrigger, JoinHandle<()>)>,
}

impl Joined {
    /// Adds a machine to a destination. Returns when it is online, after one heartbeat.
    pub async fn online(cluster: &Cluster, running: &Running, number: u8, destination: DestinationId) -> Self {
        let machine = Machine::new(cluster, number);
        let waiting = machine.wait_for_join_at(cluster, &machine.primary()).await;
        machine.add_to_fleet(cluster, running, destination).await;
        let joined = machine.wait_until_joined(cluster).await;
        waiting.abort();
        joined.send_heartbeat(1).await;
        running.until_server(joined.server, Condition::Online).await;
        joined
    }

    /// Stops its listeners.
    pub fn close_ports(&mut self) {
        for (_, serving) in self.served.drain(..) {
            serving.abort();
        }
    }

    pub async fn dial(&self, node: u64, lane: Lane) -> Result<Link, DialError> {
        self.dialer.dial(&address_of(node, 4288), Member::authority(node), None, lane, TIMEOUT).await
    }

    /// Opens a control connection to an authority node.
    pub async fn caller(&self, node: u64) -> Result<Caller, DialError> {
        let link = self.dial(node, Lane::Control).await?;
        Ok(Caller::new(link.reader, link.writer, 4))
    }

    pub async fn call(&self, node: u64, message: ServerRequest) -> ServerResponse {
        self.caller(node).await.unwrap().call(&message, soon()).await.unwrap()
    }

    pub async fn update_status(&self, node: u64, request: &str, update: StatusUpdate) -> ServerResponse {
        self.call(node, ServerRequest::StatusUpdate { request: request.into(), update }).await
    }

    /// Sends a heartbeat.
    pub async fn send_heartbeat(&self, node: u64) -> ServerResponse {
        self.call(node, ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat(&self.clock)), reported: Vec::new() }).await
    }

    /// Sends a heartbeat with its former status updates, and gives whether the ledger differs from any of them.
    pub async fn ledger_differs(&self, node: u64, reported: Vec<StatusUpdate>) -> bool {
        let answered = self.call(node, ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat(&self.clock)), reported }).await;
        let ServerResponse::HeartbeatReceived { ledger_differs, .. } = answered else { panic!("{answered:?}") };
        ledger_differs
    }

    /// Sends a heartbeat with probe results.
    pub async fn report_probes(&self, node: u64, probe_reports: Vec<ProbeReport>) -> ServerResponse {
        self.call(
            node,
            ServerRequest::Heartbeat {
                heartbeat: Box::new(Heartbeat { probe_reports, ..heartbeat(&self.clock) }),
                reported: Vec::new(),
            },
        )
        .await
    }

    /// Sends heartbeats to any node that answers, until the returned task is aborted.
    pub fn send_heartbeats(&self) -> JoinHandle<()> {
        let (dialer, clock) = (Arc::clone(&self.dialer), Arc::clone(&self.clock));
        tokio::spawn(async move {
            let mut node = 1;
            loop {
                let answered = send_heartbeat_to(&dialer, &clock, node).await;
                let pause_ms = match answered {
                    Ok(ServerResponse::HeartbeatReceived { again_ms, .. }) => again_ms,
                    _ => {
                        node = node % 3 + 1;
                        250
                    }
                };
                sleep(Duration::from_millis(pause_ms)).await;
            }
        })
    }

    /// Opens a feed at a node.
    pub async fn open_feed(&self, node: u64, since: Option<Cursor>) -> FeedReader {
        self.open_feed_with_schema(node, since, SCHEMA).await
    }

    pub async fn open_feed_with_schema(&self, node: u64, since: Option<Cursor>, schema: u8) -> FeedReader {
        let mut link = self.dial(node, Lane::Follow).await.unwrap();
        link.writer.send(&Follow { since, schema }).await.unwrap();
        FeedReader { server: self.server, link, known: None, cursor: since }
    }
}

async fn send_heartbeat_to(dialer: &Dialer, clock: &TestClock, node: u64) -> io::Result<ServerResponse> {
    let call_timeout = Duration::from_secs(3);
    let link = dialer.dial(&address_of(node, 4288), Member::authority(node), None, Lane::Control, call_timeout).await;
    let link = link.map_err(io::Error::other)?;
    let message = ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat(clock)), reported: Vec::new() };
    let deadline = tokio::time::Instant::now() + call_timeout;
    Caller::new(link.reader, link.writer, 1).call(&message, deadline).await.map_err(io::Error::other)
}

pub fn heartbeat(clock: &TestClock) -> Heartbeat {
    Heartbeat {
        version: "0.1.0".into(),
        now: clock.now(),
        position: None,
        store_points: BTreeMap::new(),
        probe_reports: Vec::new(),
    }
}

/// Reads a feed and folds its records into a projection.
pub struct FeedReader {
    server: ServerId,
    link: Link,
    pub known: Option<Projection>,
    pub cursor: Option<Cursor>,
}

impl FeedReader {
    pub async fn next(&mut self) -> FeedItem {
        let item = timeout(TIMEOUT, self.link.reader.receive::<FeedItem>()).await.expect("an item in time").unwrap();
        match &item {
            FeedItem::Anew { cursor, projection } => {
                self.known = Some((**projection).clone());
                self.cursor = Some(*cursor);
            }
            FeedItem::Records { records, upto } => {
                for record in records {
                    let record: Record = decode(record).unwrap();
                    self.known = Projection::after(self.known.take(), self.server, &record.event);
                }
                self.cursor = Some(*upto);
            }
            FeedItem::Head { .. } | FeedItem::Excluded | FeedItem::Ended { .. } => {}
        }
        item
    }

    /// Reads until a head at or after `from`, and gives its digest.
    pub async fn wait_for_head(&mut self, from: Cursor) -> Option<Hash> {
        loop {
            if let FeedItem::Head { cursor, digest } = self.next().await
                && cursor >= from
            {
                assert_eq!(Some(cursor), self.cursor, "all records up to the head were sent");
                return digest;
            }
        }
    }
}
