//! Test clusters: TLS over an in-memory network, and in-memory engines that survive a restart of their node.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU16, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bursar_domain::{Actor, AuthorityNodeId, Command, Outcome, Timestamp, authority_node::Facts};
use bursar_net::{
    Address, Blocking, Credentials, Dialer, Lane, Link, Listener, Member, Network, NodeKey, ShutdownTrigger, StoreId, Worker,
};
use bursar_raft::{AddressOverride, Applied, LeaderRpc, Node, NodeConfig, NodeStatus, RaftRole, StartError, SubmitError};
pub use bursar_testing::{ADMINISTRATOR, Disk, create_site, submission, until_state};
use bursar_testing::{ClusterCa, Founding, TaskBlocking, TestClock, admit, init_logging, node_facts, until, until_voting};
use bytes::Bytes;
use tokio::{task::JoinHandle, time::Instant};

use crate::{gate::Gate, partitions::Partitions};

/// Sufficient for every step on a busy machine. No test waits for it to elapse.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Election timeout of the test nodes.
pub const ELECTION_TIMEOUT: Range<Duration> = Duration::from_millis(500)..Duration::from_millis(1_000);

/// How long a leader that a quorum has confirmed accepts changes, while no node votes for another one.
const LEASE: Duration = ELECTION_TIMEOUT.end;

/// The deadline for a step that must succeed.
pub fn soon() -> Instant {
    Instant::now() + TIMEOUT
}

/// The certificate authority, and the address and clock of each node.
pub struct Cluster {
    ca: ClusterCa,
    /// Changes the configuration of nodes that are started from now on.
    pub configure: fn(&mut NodeConfig),
    /// The address overrides of nodes that are started from now on.
    pub overrides: Vec<AddressOverride>,
    pub partitions: Partitions,
    addresses: Mutex<BTreeMap<u64, Address>>,
    next_port: AtomicU16,
    correct_clock: Arc<TestClock>,
    clocks: Mutex<BTreeMap<u64, Arc<TestClock>>>,
}

/// Answers relayed messages by appending its node id.
struct AppendNodeId(u64);

#[async_trait]
impl LeaderRpc for AppendNodeId {
    async fn answer(&self, message: Bytes) -> Option<Bytes> {
        Some([&message[..], b" ", self.0.to_string().as_bytes()].concat().into())
    }
}

pub struct RunningNode {
    pub node: Node,
    pub disk: Disk,
    pub address: Address,
    trigger: ShutdownTrigger,
    serving: JoinHandle<()>,
    pub log_writer: Arc<Gate>,
}

impl RunningNode {
    /// Node id and store id.
    pub fn identity(&self) -> (u64, [u8; 16]) {
        (self.node.id().0, self.disk.store)
    }

    /// Closes the port before the node's own connections, like the end of a process.
    pub async fn crash(self) {
        self.serving.abort();
        let _cancelled = self.serving.await;
        self.node.shutdown().await;
    }

    /// Stops the node and returns its disk.
    pub async fn stop(self) -> Disk {
        self.node.shutdown().await;
        self.trigger.request();
        self.serving.await.expect("the server does not panic");
        // The log may still be writing a group, and have a purge queued behind it. RocksDB stays locked until both are done, but
        // a store in memory could be opened again meanwhile.
        let log_writer: Arc<dyn Worker> = self.log_writer;
        for _group in 0..2 {
            let _ = log_writer.run(|| ()).await;
        }
        self.disk
    }
}

impl Cluster {
    pub fn new(configure: fn(&mut NodeConfig)) -> Self {
        init_logging();
        let correct_clock = Arc::new(TestClock::paused());
        Self {
            ca: ClusterCa::new(correct_clock.clone()),
            configure,
            overrides: Vec::new(),
            partitions: Partitions::default(),
            addresses: Mutex::default(),
            next_port: AtomicU16::new(20_000),
            correct_clock,
            clocks: Mutex::default(),
        }
    }

    pub fn dialer(&self, id: u64, store: [u8; 16]) -> Dialer {
        let me = self.ca.local_node(Member::authority(id), store);
        self.ca.dialer(self.partitions.network(id), &self.credentials(id), me)
    }

    fn credentials(&self, id: u64) -> Credentials {
        self.ca.credentials(Member::authority(id), &NodeKey::generate().unwrap())
    }

    /// Connects to `to` as the node `from`, given by node id and store id.
    pub async fn call(&self, from: (u64, [u8; 16]), to: &RunningNode, lane: Lane) -> Link {
        let (member, store) = (Member::authority(to.node.id().0), Some(StoreId(to.disk.store)));
        self.dialer(from.0, from.1).dial(&to.address, member, store, lane, TIMEOUT).await.unwrap()
    }

    /// Sets how far a node's clock is ahead.
    pub fn set_clock_ahead(&self, id: u64, ahead_ms: u64) {
        self.clock(id).set_ahead_ms(ahead_ms);
    }

    fn clock(&self, id: u64) -> Arc<TestClock> {
        let new_clock = || Arc::new(TestClock::following(Arc::clone(&self.correct_clock)));
        Arc::clone(self.clocks.lock().unwrap().entry(id).or_insert_with(new_clock))
    }

    /// The correct time.
    pub fn now(&self) -> Timestamp {
        self.correct_clock.now()
    }

    /// An address that no node has had.
    pub fn unused_address(&self) -> Address {
        format!("127.0.0.1:{}", self.next_port.fetch_add(1, Ordering::Relaxed)).parse().unwrap()
    }

    pub async fn listen(&self, address: &Address) -> Box<dyn Listener> {
        self.partitions.ports.bind(address).await.unwrap()
    }

    /// Forgets the address of node `id`, so that its next start uses another port.
    pub fn forget_address(&self, id: u64) {
        self.addresses.lock().unwrap().remove(&id);
    }

    /// Starts node `id` on `disk`, at its previous address if it had one.
    pub async fn start(&self, id: u64, disk: Disk) -> RunningNode {
        self.try_start(id, disk).await.unwrap()
    }

    /// Like [`Self::start`], but returns the error if the node does not start.
    pub async fn try_start(&self, id: u64, disk: Disk) -> Result<RunningNode, StartError> {
        let known = self.addresses.lock().unwrap().get(&id).cloned();
        let listener = self.listen(&known.unwrap_or_else(|| self.unused_address())).await;
        self.try_start_on(listener, id, disk).await
    }

    /// Starts node `id` on `disk` with the given listener.
    pub async fn try_start_on(&self, listener: Box<dyn Listener>, id: u64, disk: Disk) -> Result<RunningNode, StartError> {
        let address = Address::from(listener.local_address().unwrap());
        self.addresses.lock().unwrap().insert(id, address.clone());
        self.partitions.register(id, &address);

        let mut config = NodeConfig::new(AuthorityNodeId(id), facts(&address, disk.store));
        config.heartbeat = Duration::from_millis(100);
        config.election_timeout = ELECTION_TIMEOUT;
        config.overrides.clone_from(&self.overrides);
        (self.configure)(&mut config);
        let dialer = Arc::new(self.dialer(id, disk.store));
        let log_writer = Gate::open(TaskBlocking.worker("raft-log"));
        let parts = disk.open(self.clock(id), Arc::new(TaskBlocking), log_writer.clone(), dialer, Arc::new(AppendNodeId(id)));
        let node = Node::start(config, parts).await?;
        let me = self.ca.local_node(Member::authority(id), disk.store);
        let (trigger, serving) = self.ca.serve(listener, &self.credentials(id), me, node.admission(), node.lanes());
        Ok(RunningNode { node, disk, address, trigger, serving, log_writer })
    }

    /// Starts node 1 and founds the cluster with it.
    pub async fn found(&self) -> RunningNode {
        let first = self.start(1, Disk::new(1)).await;
        bursar_testing::found(&first.node, Founding::by(facts(&first.address, first.disk.store))).await;
        first
    }

    /// Admits and starts a new node. The membership duty makes it a voter.
    pub async fn join(&self, through: &Node, store: u8) -> RunningNode {
        let disk = Disk::new(store);
        // The id is assigned by the admission, which already needs the address. Early callers wait until the node is running.
        let address = self.unused_address();
        let listener = self.listen(&address).await;
        let id = admit(through, facts(&address, disk.store), self.now()).await;
        self.try_start_on(listener, id.0, disk).await.unwrap()
    }

    /// A cluster of three voters, ordered by id.
    pub async fn three(&self) -> [RunningNode; 3] {
        let first = self.found().await;
        let second = self.join(&first.node, 2).await;
        let third = self.join(&first.node, 3).await;
        let nodes = [first, second, third];
        for running in &nodes {
            let voting = running.node.status_when(soon(), |status| status.voters.len() == 3 && status.recovered);
            voting.await.expect("three voters");
        }
        // Wait until the ledger has the last membership change, too.
        for running in &nodes {
            until_voting(&running.node, 3).await;
        }
        nodes
    }

    /// Like [`Self::three`], as the leader and the two others.
    pub async fn three_with_leader(&self) -> (RunningNode, Vec<RunningNode>) {
        let mut nodes: Vec<_> = self.three().await.into();
        (take_leader(&mut nodes).await, nodes)
    }

    pub async fn submit(&self, node: &Node, actor: Actor, command: Command) -> Result<Applied, SubmitError> {
        node.submit(submission(actor, command), soon()).await
    }

    /// Creates a site and returns the outcome.
    pub async fn create_site(&self, node: &Node, name: &str) -> Result<Applied, SubmitError> {
        self.submit(node, ADMINISTRATOR, create_site(name)).await
    }
}

/// The facts of a node with this peer address.
pub fn facts(peer: &Address, store: [u8; 16]) -> Facts {
    Facts { peer_address: peer.to_string(), ..node_facts(store[0]) }
}

pub async fn stop_all(nodes: impl IntoIterator<Item = RunningNode>) {
    for running in nodes {
        running.stop().await;
    }
}

/// Removes the leader from `nodes`, all of which are running.
pub async fn take_leader(nodes: &mut Vec<RunningNode>) -> RunningNode {
    let index = leader_index(nodes).await;
    nodes.remove(index)
}

/// The position of the leader in `nodes`, all of which are running. During an election a former leader may not know of its
/// successor, so all nodes must agree on the leader, and a quorum must have confirmed it recently.
pub async fn leader_index(nodes: &[RunningNode]) -> usize {
    until(TIMEOUT, "a leader that all nodes follow", async || agreed_leader(nodes)).await
}

fn agreed_leader(nodes: &[RunningNode]) -> Option<usize> {
    let statuses: Vec<NodeStatus> = nodes.iter().map(|running| running.node.status()).collect();
    let index = statuses.iter().position(|status| status.role == RaftRole::Leader)?;
    let leader = &statuses[index];
    let follows = |status: &NodeStatus| (status.leader, status.term) == (Some(leader.id), leader.term);
    let confirmed = leader.quorum_last_ack_ms.is_some_and(|ago| Duration::from_millis(ago) < LEASE / 2);
    (confirmed && statuses.iter().all(follows)).then_some(index)
}

/// The id of the object that was created.
pub fn created_id(outcome: &Outcome) -> u64 {
    outcome.as_ref().expect("it was created").object.number()
}
