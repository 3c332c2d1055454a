//! Authority nodes with in-memory stores.

use std::sync::Arc;

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Reply, State, StoreId, Timestamp,
    authority_node::{Facts, Intent},
};
use bursar_net::{Blocking, Dialer, WallClock, Worker};
use bursar_raft::{LeaderRpc, Node, Parts};
use bursar_storage::{check_for_older_copy, engine::MemoryEngine, ledger::Ledger, log::RaftLog};
use tokio::time::{Instant, timeout};

use crate::{Founding, TIMEOUT, admission, first_token, submission};

/// The stores of an authority node. They survive a restart of the node.
#[derive(Clone)]
pub struct Disk {
    pub log: MemoryEngine,
    pub ledger: MemoryEngine,
    /// The id of the data directory.
    pub store: [u8; 16],
}

impl Disk {
    /// Empty stores. All bytes of their id have the same value.
    pub fn new(store: u8) -> Self {
        let disk = Self { log: MemoryEngine::new(), ledger: MemoryEngine::new(), store: [store; 16] };
        RaftLog::create(&disk.log, StoreId(disk.store)).unwrap();
        Ledger::create(&disk.ledger, StoreId(disk.store)).unwrap();
        disk
    }

    /// Opens the stores for a node with these components.
    pub fn open(
        &self,
        wall_clock: Arc<dyn WallClock>,
        blocking: Arc<dyn Blocking>,
        log_writer: Arc<dyn Worker>,
        dialer: Arc<Dialer>,
        relayed: Arc<dyn LeaderRpc>,
    ) -> Parts {
        let store = StoreId(self.store);
        let log = RaftLog::open(Arc::new(self.log.clone()), store, log_writer, 1 << 20).unwrap();
        let (ledger, recovered) = Ledger::open(Arc::new(self.ledger.clone()), store).unwrap();
        check_for_older_copy(&log, &recovered.applied).unwrap();
        Parts { wall_clock, blocking, log, ledger, recovered, dialer, relayed }
    }
}

/// Founds a cluster with its first node, and issues the first token.
pub async fn found(node: &Node, founding: Founding) {
    node.found().await.unwrap();
    submit(node, Actor::Founder, founding.command()).await;
    submit(node, Actor::Founder, first_token()).await;
}

/// Admits an authority node to the cluster, and returns its id.
pub async fn admit(through: &Node, facts: Facts, now: Timestamp) -> AuthorityNodeId {
    let [(administrator, invite), (joiner, admit)] = admission(facts, now);
    submit(through, administrator, invite).await;
    AuthorityNodeId(submit(through, joiner, admit).await.object.number())
}

/// Submits a command that must succeed.
pub async fn submit(node: &Node, actor: Actor, command: Command) -> Reply {
    node.submit(submission(actor, command), Instant::now() + TIMEOUT).await.unwrap().outcome.unwrap()
}

/// Waits until `find` returns a value for the state of a node.
pub async fn until_state<T>(node: &Node, what: &str, mut find: impl FnMut(&State) -> Option<T>) -> T {
    let mut revisions = node.revisions();
    let mut found = None;
    let changed = revisions.wait_for(|_| {
        found = find(&node.latest());
        found.is_some()
    });
    timeout(TIMEOUT, changed).await.unwrap_or_else(|_| panic!("timeout waiting for {what}")).unwrap();
    found.unwrap()
}

/// Waits until this many nodes vote, according to the state of a node.
pub async fn until_voting(node: &Node, voters: usize) {
    let all_vote = |state: &State| {
        let voting = state.authority_nodes().iter().filter(|node| node.intent == Intent::Voting).count();
        (voting == voters).then_some(())
    };
    until_state(node, &format!("{voters} voters"), all_vote).await;
}

/// Prints the logs of failed tests, as selected by `RUST_LOG`.
pub fn init_logging() {
    // Another test of the process may have done it already.
    let _ = tracing_subscriber::fmt()
        .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
        .with_test_writer()
        .try_init();
}
