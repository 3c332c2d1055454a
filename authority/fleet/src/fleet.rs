//! The handle through which a node works with storage servers.

use std::{collections::BTreeMap, sync::Arc};

use bursar_domain::{AuthorityNodeId, DestinationId, ServerGuid, ServerId};
use bursar_macros::boxed;
use bursar_net::{Address, Admission, Blocking, Cloned, Dialer, Instance, LaneHandler, WallClock};
use bursar_protocol::{
    Examined,
    connection_string::ConnectionString,
    servers::{
        ContactError, ExamineError, FleetCounters, Inspection, NodeDisk, ObservationsError, PortProbes, ServerObservations,
    },
};
use bursar_raft::Node;
use tokio::{
    sync::{Semaphore, watch},
    time::Instant,
};

use crate::{
    clones::{self, InstanceLane},
    config::{FleetConfig, FleetParts},
    control_port::{ControlAdmission, ControlLanes},
    duties,
    failure_detection::{self, NodeDisks},
    feed::{self, JournalReader},
    heartbeats::{HeartbeatBatches, Meter, Observations},
    join::{self, Issuer, JoiningServerClient},
    lost_history::LossReporter,
    member_client::{CallFailure, MemberClient},
    probes,
    renewal::RENEWALS_MAX,
    report_budget::ReportBudget,
};

/// The communication of an authority node with the storage servers. Clones share their state.
#[derive(Clone)]
pub struct Fleet(Arc<Shared>);

/// State shared by all parts of a [`Fleet`].
pub(crate) struct Shared {
    pub(crate) node: Node,
    pub(crate) config: FleetConfig,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) blocking: Arc<dyn Blocking>,
    pub(crate) dialer: Arc<Dialer>,
    pub(crate) instance: Instance,
    pub(crate) members: MemberClient,
    pub(crate) joining_servers: JoiningServerClient,
    pub(crate) issuer: Issuer,
    pub(crate) observations: Arc<Observations>,
    pub(crate) heartbeat_batches: HeartbeatBatches,
    pub(crate) meter: Arc<Meter>,
    pub(crate) journal: JournalReader,
    /// Notifies the feeds of a record for all servers.
    pub(crate) broadcasts: watch::Sender<()>,
    pub(crate) disks: NodeDisks,
    pub(crate) losses: LossReporter,
    pub(crate) report_budget: ReportBudget,
    pub(crate) archive_report_budget: ReportBudget,
    pub(crate) renewals: Semaphore,
}

impl Fleet {
    /// Creates the handle for the storage servers of a node's cluster.
    pub fn new(node: Node, config: FleetConfig, parts: FleetParts) -> Self {
        let FleetParts { dialer, pinned, issuer, observations, disk, blocking } = parts;
        Self(Arc::new(Shared {
            node,
            config,
            clock: Arc::clone(&issuer.clock),
            blocking,
            instance: Instance::new(Dialer::clone(&dialer), &*issuer.entropy),
            members: MemberClient { dialer: Arc::clone(&dialer) },
            joining_servers: JoiningServerClient { network: Arc::clone(&dialer.network), pinned },
            dialer,
            issuer,
            observations,
            heartbeat_batches: HeartbeatBatches::starting_now(),
            meter: Arc::default(),
            journal: JournalReader::default(),
            broadcasts: watch::Sender::new(()),
            disks: NodeDisks::new(disk),
            losses: LossReporter::default(),
            report_budget: ReportBudget::for_status_updates(),
            archive_report_budget: ReportBudget::for_archives(),
            renewals: Semaphore::new(RENEWALS_MAX),
        }))
    }

    /// Runs the background tasks: port probes, disk measurements, wake-ups of feeds and, while this node leads, the tasks of the
    /// leader.
    #[boxed]
    pub async fn run_background_tasks(&self) -> ! {
        tokio::select! {
            never = duties::run(&self.0) => never,
            never = feed::watch_broadcasts(&self.0) => never,
            never = probes::run(&self.0) => never,
            never = failure_detection::measure_node_disks(&self.0) => never,
        }
    }

    /// Decides which connections the control port accepts.
    pub fn admission(&self) -> Arc<dyn Admission> {
        Arc::new(ControlAdmission { node: self.0.node.clone() })
    }

    /// Handles the lanes of accepted connections, except [`Lane::Files`](bursar_net::Lane::Files).
    pub fn lanes(&self) -> Arc<dyn LaneHandler> {
        Arc::new(ControlLanes(Arc::clone(&self.0)))
    }

    /// Handles [`Lane::Instance`](bursar_net::Lane::Instance) on the peer port.
    pub fn instance_lane(&self) -> Arc<dyn LaneHandler> {
        Arc::new(InstanceLane(Arc::clone(&self.0)))
    }

    /// Returns when this process is refused as a clone. `advertised` is its peer address.
    pub async fn detect_clone(&self, advertised: &Address) -> Cloned {
        clones::detect(&self.0, advertised).await
    }

    /// Free space of the data disks of the authority nodes, as last reported to this node.
    pub fn node_disks(&self) -> BTreeMap<AuthorityNodeId, NodeDisk> {
        self.0.disks.known()
    }

    pub fn counters(&self) -> FleetCounters {
        self.0.meter.read(self.0.observations.tally())
    }

    /// Probes the machine of a connection string, and the ports between it and its future neighbours: the authority nodes and the
    /// servers of `destination`.
    #[boxed]
    pub async fn inspect(&self, string: &ConnectionString, destination: Option<DestinationId>, deadline: Instant) -> Inspection {
        join::inspect(&self.0, string, destination, deadline).await
    }

    /// Contacts the machine of a connection string at its primary address, then at the secondary one. Checks its identity and
    /// whether the string has been voided.
    ///
    /// # Errors
    /// See [`ContactError`].
    #[boxed]
    pub async fn contact(&self, string: &ConnectionString, deadline: Instant) -> Result<(), ContactError> {
        join::contact(&self.0, string, deadline).await
    }

    /// Has a server examine a path on its disks, as a candidate for a store point.
    ///
    /// # Errors
    /// See [`ExamineError`].
    #[boxed]
    pub async fn examine(&self, server: ServerId, path: &str, deadline: Instant) -> Result<Examined, ExamineError> {
        let state = self.0.node.latest();
        let found = state.servers().get(server).filter(|server| server.is_present());
        Ok(self.0.members.examine(found.ok_or(CallFailure::Unknown { server })?, path, deadline).await?)
    }

    /// The leader's latest observation of each server. Works on any node.
    ///
    /// # Errors
    /// Fails if no leader answers.
    #[boxed]
    pub async fn observations(&self, deadline: Instant) -> Result<ServerObservations, ObservationsError> {
        let observations = self.0.query_observations(deadline).await?;
        let now_ms = self.0.clock.now_unix_ms();
        let by_server = observations.into_iter().map(|observation| (observation.server.0, observation.into_observed(now_ms)));
        Ok(ServerObservations { by_server: by_server.collect() })
    }

    /// The latest probe results between a server and others, in both directions, from the leader. Works on any node.
    ///
    /// # Errors
    /// Fails if no leader answers.
    #[boxed]
    pub async fn port_probes(&self, server: ServerId, deadline: Instant) -> Result<PortProbes, ObservationsError> {
        let (probes, observations) =
            tokio::try_join!(self.0.query_port_probes(server, deadline), self.0.query_observations(deadline))?;
        Ok(PortProbes {
            found: probes.into_iter().map(Into::into).collect(),
            reporting_servers: observations.iter().map(|observation| observation.server).collect(),
        })
    }
}

impl Shared {
    /// Whether the machine `guid` currently is `server`, as far as this node knows.
    pub(crate) fn is_current_machine(&self, server: ServerId, guid: ServerGuid) -> bool {
        let state = self.node.latest();
        state.servers().get(server).is_some_and(|row| row.is_present() && row.facts.guid == guid)
    }
}
