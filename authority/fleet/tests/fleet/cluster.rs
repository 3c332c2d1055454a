//! The test cluster: authority nodes on an in-memory network, with blocking work and a clock that the test controls.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    AuthorityNodeId, Command, DestinationId, ObjectRef, OperationId, Reply, ServerId, SiteId, State, alert, authority_node,
    destination, operation, server,
};
use bursar_fleet::{DataDisk, Fleet, FleetConfig, FleetParts, Issuer, Observations};
use bursar_net::{
    Address, Admission, ClusterKey, Credentials, Dialer, DiskVolumes, LaneHandler, LocalNode, Member, Network, NodeKey,
    SEALED_CA_KEY, ShutdownTrigger, SystemEntropy, TlsPinnedConnector, WallClock,
};
use bursar_raft::{Node, NodeConfig};
use bursar_testing::{
    ADMINISTRATOR, ClusterCa, Disk, Founding, MemoryNetwork, TIMEOUT, TaskBlocking, TestClock, admit, create_site, found,
    init_logging, node_facts, server_program, submit, until_state, until_voting,
};
use tokio::{task::JoinHandle, time::Instant};

/// The destination of the servers.
pub const DESTINATION: DestinationId = DestinationId(1);

const YEAR: Duration = Duration::from_secs(365 * 24 * 3_600);

/// The deadline of an action that starts now. The clock is paused, so waiting costs no real time.
pub fn soon() -> Instant {
    Instant::now() + TIMEOUT
}

/// A cluster and its environment.
pub struct Cluster {
    pub network: MemoryNetwork,
    pub clock: Arc<TestClock>,
    pub ca: ClusterCa,
    cluster_key: ClusterKey,
}

/// A running node.
pub struct Running {
    pub node: Node,
    pub fleet: Fleet,
    trigger: ShutdownTrigger,
    tasks: Vec<JoinHandle<()>>,
}

impl Running {
    pub async fn stop(self) {
        self.node.shutdown().await;
        self.trigger.request();
        for task in self.tasks {
            task.abort();
        }
    }

    /// Submits a command of the administrator, which must succeed.
    pub async fn administer(&self, command: Command) -> Reply {
        submit(&self.node, ADMINISTRATOR, command).await
    }

    /// Waits until a server has the given condition.
    pub async fn until_server(&self, id: ServerId, wanted: server::Condition) {
        let is_so = |state: &State| (state.servers().get(id)?.condition == wanted).then_some(());
        until_state(&self.node, &format!("{id} {wanted:?}"), is_so).await;
    }

    /// Waits until an alert fires, or is resolved.
    pub async fn until_alert(&self, kind: alert::Kind, subject: ObjectRef, is_firing: bool) {
        let is_so = |state: &State| (state.alerts().find(&(kind, subject))?.is_firing() == is_firing).then_some(());
        until_state(&self.node, kind.code(), is_so).await;
    }
}

pub async fn stop_all(nodes: impl IntoIterator<Item = Running>) {
    for running in nodes {
        running.stop().await;
    }
}

/// Address of a port of an authority node.
pub fn address_of(node: u64, port: u16) -> Address {
    format!("10.0.0.{node}:{port}").parse().unwrap()
}

impl Cluster {
    pub fn new() -> Self {
        init_logging();
        let clock = Arc::new(TestClock::paused());
        let ca = ClusterCa::new(clock.clone());
        Self { network: MemoryNetwork::default(), clock, ca, cluster_key: ClusterKey::generate(&SystemEntropy::new()) }
    }

    /// A dialer that authenticates with these credentials.
    pub fn dialer(&self, credentials: &Credentials, me: LocalNode) -> Dialer {
        self.ca.dialer(Arc::new(self.network.clone()), credentials, me)
    }

    /// Serves a port until the returned task is aborted. Replaces a former listener.
    pub async fn serve(
        &self,
        address: &Address,
        credentials: &Credentials,
        me: LocalNode,
        admission: Arc<dyn Admission>,
        lanes: Arc<dyn LaneHandler>,
    ) -> (ShutdownTrigger, JoinHandle<()>) {
        self.network.unbind(address);
        let listener = self.network.bind(address).await.unwrap();
        self.ca.serve(listener, credentials, me, admission, lanes)
    }

    /// Starts an authority node on an empty disk.
    pub async fn start(&self, number: u8) -> Running {
        let (id, disk) = (u64::from(number), Disk::new(number));
        let me = self.ca.local_node(Member::authority(id), disk.store);
        let credentials = self.ca.credentials(me.member, &NodeKey::generate().unwrap());
        let dialer = Arc::new(self.dialer(&credentials, me.clone()));
        let clock = Arc::clone(&self.clock) as Arc<dyn WallClock>;
        let config = FleetConfig::default();
        let observations = Arc::new(Observations::new(config, Arc::clone(&clock)));
        let log_writer = bursar_net::Blocking::worker(&TaskBlocking, "raft-log");
        let parts = disk.open(Arc::clone(&clock), Arc::new(TaskBlocking), log_writer, Arc::clone(&dialer), observations.clone());
        let node = Node::start(NodeConfig::new(AuthorityNodeId(id), released_node(number)), parts).await.unwrap();
        let issuer = Issuer {
            cluster_key: self.cluster_key.clone(),
            lifetime: YEAR,
            clock: Arc::clone(&clock),
            entropy: Arc::new(SystemEntropy::new()),
        };
        let pinned = Arc::new(TlsPinnedConnector::new(clock));
        let disk = DataDisk { path: "/".into(), volumes: Arc::new(DiskVolumes), detached: Arc::new(TaskBlocking) };
        let parts = FleetParts { dialer, pinned, issuer, observations, disk, blocking: Arc::new(TaskBlocking) };
        let fleet = Fleet::new(node.clone(), config, parts);

        let (peers, control) = (address_of(id, 4283), address_of(id, 4288));
        let (trigger, peers) = self.serve(&peers, &credentials, me.clone(), node.admission(), node.lanes()).await;
        let (control_trigger, control) = self.serve(&control, &credentials, me, fleet.admission(), fleet.lanes()).await;
        let background = fleet.clone();
        let duties = tokio::spawn(async move {
            // Dropping the trigger would stop the control port.
            let _served = control_trigger;
            background.run_background_tasks().await
        });
        Running { node, fleet, trigger, tasks: vec![peers, control, duties] }
    }

    /// Starts node 1, initialises the cluster on it, and creates two destinations.
    pub async fn found(&self) -> Running {
        let first = self.start(1).await;
        let ca = &self.ca.authority;
        let founding = Founding {
            ca_certificate: ca.certificate_pem().to_owned(),
            sealed_ca_key: self.cluster_key.seal(SEALED_CA_KEY, ca.key_pem().as_bytes(), &SystemEntropy::new()),
            ..Founding::by(released_node(1))
        };
        found(&first.node, founding).await;
        first.administer(create_site("Dublin")).await;
        for name in ["vault", "attic"] {
            let create = destination::Command::Create {
                name: name.into(),
                description: String::new(),
                site: Some(SiteId(1)),
                offered: true,
                balancing: destination::Balancing::default(),
                free_space: destination::FreeSpaceThresholds::default(),
            };
            first.administer(Command::Destination(create)).await;
        }
        first
    }

    /// Starts a cluster of three voters, led by the first one.
    pub async fn three(&self) -> Vec<Running> {
        let mut nodes = vec![self.found().await];
        for number in [2, 3] {
            admit(&nodes[0].node, released_node(number), self.clock.now()).await;
            nodes.push(self.start(number).await);
        }
        for running in &nodes {
            until_voting(&running.node, 3).await;
        }
        nodes
    }
}

/// The facts of an authority node that runs a program for the storage servers' platform.
fn released_node(number: u8) -> authority_node::Facts {
    authority_node::Facts { platform: Some(server_program().platform), ..node_facts(number) }
}

/// The operation with this id.
pub fn operation(state: &State, id: OperationId) -> &operation::Operation {
    state.operations().get(id).expect("an operation")
}
