//! A test authority whose nodes send what the test specifies.

use std::{
    collections::BTreeMap,
    future::ready,
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use bursar_domain::{AuthorityNodeId, Cursor, Level, Revision, ServerId, projection::DirectoryStatus};
use bursar_net::{
    Address, Admission, Credentials, Dialer, FrameReader, FrameWriter, Hello, Lane, LaneHandler, Member, Network, NodeKey,
    Refusal, RefusalCode, ShutdownTrigger, StoreId, SystemClock, VerifiedIdentity, answer, frame,
};
use bursar_protocol::{CALLS_MAX, FeedItem, Follow, Heartbeat, Membership, ServerRequest, ServerResponse, StatusUpdate};
use bursar_testing::ClusterCa;
use bytes::{Buf, Bytes};
use tokio::{sync::mpsc, task::JoinHandle};

use super::{CLUSTER, Machine, MemoryNetwork, control_of, fleet, full_copy, store_point, within_an_hour};

/// A cluster with its certificate authority.
pub struct Cluster {
    ca: ClusterCa,
    pub network: MemoryNetwork,
}

impl Cluster {
    pub fn new(network: &MemoryNetwork) -> Self {
        Self { ca: ClusterCa::new(Arc::new(SystemClock)), network: network.clone() }
    }

    /// The membership of `machine` as storage server `server`.
    pub fn membership(&self, server: ServerId, machine: &Machine, authority: BTreeMap<AuthorityNodeId, Address>) -> Membership {
        Membership {
            cluster: CLUSTER,
            server,
            ca_certificate: self.ca.authority.certificate_pem().to_owned(),
            certificate: self.ca.certify(Member::server(server.0), &machine.server().key.request().unwrap()),
            authority,
        }
    }

    /// A dialer with the identity of a member and a new key.
    pub fn dialer(&self, member: Member, store: StoreId) -> Dialer {
        self.ca.dialer(Arc::new(self.network.clone()), &self.credentials(member), self.ca.local_node(member, store.0))
    }

    /// Starts authority node `number` on its control port.
    pub async fn node(&self, number: u64) -> Node {
        self.member(Member::authority(number), StoreId([0; 16]), control_of(number)).await
    }

    pub async fn member(&self, member: Member, store: StoreId, address: Address) -> Node {
        let listener = self.network.bind(&address).await.unwrap();
        let (follow, followers) = mpsc::unbounded_channel();
        let (control, control_connections) = mpsc::unbounded_channel();
        let refusals = Arc::new(Mutex::new(Refusals::default()));
        let (gate, lanes) = (Arc::new(InjectedRefusals(Arc::clone(&refusals))), Arc::new(LaneRouter { follow, control }));
        let served = self.ca.serve(listener, &self.credentials(member), self.ca.local_node(member, store.0), gate, lanes);
        Node { followers, control_connections, refusals, served }
    }

    fn credentials(&self, member: Member) -> Credentials {
        self.ca.credentials(member, &NodeKey::generate().unwrap())
    }
}

/// An authority node. It stops when it is dropped.
pub struct Node {
    followers: mpsc::UnboundedReceiver<Connection>,
    control_connections: mpsc::UnboundedReceiver<Connection>,
    refusals: Arc<Mutex<Refusals>>,
    served: (ShutdownTrigger, JoinHandle<()>),
}

/// Injected refusals of a node.
#[derive(Default)]
struct Refusals {
    code: Option<RefusalCode>,
    count: usize,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.served.1.abort();
    }
}

impl Node {
    /// Refuses all connections from now on.
    pub fn refuse(&self, code: RefusalCode) {
        self.refusals.lock().unwrap().code = Some(code);
    }

    /// Number of refused connections.
    pub fn refusals(&self) -> usize {
        self.refusals.lock().unwrap().count
    }

    /// The next connection that follows the events, with its first message.
    pub async fn follower(&mut self) -> (Connection, Follow) {
        let mut call = within_an_hour(self.followers.recv()).await.unwrap();
        let follow = within_an_hour(call.reader.receive()).await.unwrap();
        (call, follow)
    }

    /// Like [`Node::follower`]. Sends a projection with this node and store point 3, whose directory must be created.
    pub async fn follower_with_store_point(&mut self, machine: &Machine) -> Connection {
        let mut fleet = fleet(&[1]);
        fleet.store_points.extend([store_point(3, &machine.disk(), DirectoryStatus::Wanted)]);
        let (mut call, _) = self.follower().await;
        call.send(full_copy(10, &fleet)).await;
        call
    }

    /// Answers the requests of all further connections with `handler`.
    pub fn answer_all_requests(&mut self, handler: impl Fn(ServerRequest) -> ServerResponse + Clone + Send + Sync + 'static) {
        let mut connections = std::mem::replace(&mut self.control_connections, mpsc::unbounded_channel().1);
        tokio::spawn(async move {
            while let Some(Connection { reader, writer, .. }) = connections.recv().await {
                let handler = handler.clone();
                let respond = move |request: Bytes| ready(frame::encode(&handler(frame::decode(&request).unwrap())).unwrap());
                tokio::spawn(answer(reader, writer, CALLS_MAX, respond));
            }
        });
    }

    /// The next connection for heartbeats and status updates.
    pub async fn control_connection(&mut self) -> Connection {
        within_an_hour(self.control_connections.recv()).await.unwrap()
    }
}

/// An accepted connection.
pub struct Connection {
    pub hello: Hello,
    reader: FrameReader,
    writer: FrameWriter,
}

impl Connection {
    /// Sends an item of the event feed.
    pub async fn send(&mut self, item: FeedItem) {
        within_an_hour(self.writer.send(&item)).await.unwrap();
    }

    /// The next request with its call number.
    pub async fn next_request(&mut self) -> (u64, ServerRequest) {
        let mut payload: Bytes = within_an_hour(self.reader.receive_raw()).await.unwrap();
        let number = payload.get_u64();
        (number, frame::decode(&payload).unwrap())
    }

    pub async fn answer(&mut self, number: u64, answer: ServerResponse) {
        self.writer.feed_prefixed(&number.to_be_bytes(), frame::encode(&answer).unwrap()).unwrap();
        within_an_hour(self.writer.flush()).await.unwrap();
    }

    /// Answers heartbeats until a status update arrives, which is left unanswered.
    pub async fn next_update(&mut self) -> (u64, String, StatusUpdate) {
        loop {
            match self.next_request().await {
                (number, ServerRequest::Heartbeat { .. }) => self.answer(number, heartbeat_received()).await,
                (number, ServerRequest::StatusUpdate { request, update }) => return (number, request, update),
                (_, request) => {
                    panic!("unexpected request: {request:?}")
                }
            }
        }
    }

    /// Accepts all status updates until `awaited` arrives, and returns its request id.
    pub async fn accept_until(&mut self, awaited: &StatusUpdate) -> String {
        loop {
            let (number, request, update) = self.next_update().await;
            self.answer(number, update_recorded()).await;
            if update == *awaited {
                return request;
            }
        }
    }

    /// Answers everything until a heartbeat matches `matches`, and returns it.
    pub async fn heartbeat_until(&mut self, matches: impl Fn(&Heartbeat) -> bool) -> Heartbeat {
        loop {
            match self.next_request().await {
                (number, ServerRequest::Heartbeat { heartbeat, .. }) => {
                    self.answer(number, heartbeat_received()).await;
                    if matches(&heartbeat) {
                        return *heartbeat;
                    }
                }
                (number, _) => self.answer(number, update_recorded()).await,
            }
        }
    }

    /// Answers everything until the server has reached `position`.
    pub async fn heartbeat_at(&mut self, position: Cursor) -> Heartbeat {
        self.heartbeat_until(|heartbeat| heartbeat.position == Some(position)).await
    }

    /// Returns when the server has disconnected.
    pub async fn wait_until_closed(&mut self) {
        while within_an_hour(self.reader.receive_raw()).await.is_ok() {}
    }
}

pub fn heartbeat_received() -> ServerResponse {
    heartbeat_answer(5_000, Level::FIRST, false)
}

/// The answer to a heartbeat while there is no upgrade.
pub fn heartbeat_answer(again_ms: u64, level: Level, ledger_differs: bool) -> ServerResponse {
    ServerResponse::HeartbeatReceived { again_ms, level, ledger_differs, assignment: None }
}

pub fn update_recorded() -> ServerResponse {
    ServerResponse::StatusUpdateRecorded { revision: Revision(1) }
}

struct InjectedRefusals(Arc<Mutex<Refusals>>);

impl Admission for InjectedRefusals {
    fn admit(&self, _hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        let mut refusals = self.0.lock().unwrap();
        let Some(code) = refusals.code else { return Ok(()) };
        refusals.count += 1;
        Err(Refusal { code, reason: "injected by the test".into(), remedy: "none".into() })
    }
}

struct LaneRouter {
    follow: mpsc::UnboundedSender<Connection>,
    control: mpsc::UnboundedSender<Connection>,
}

#[async_trait]
impl LaneHandler for LaneRouter {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        let to = match hello.lane {
            Lane::Follow => &self.follow,
            Lane::Control => &self.control,
            _ => return,
        };
        // The test may have ended.
        let _ = to.send(Connection { hello, reader, writer });
    }
}
