//! A storage server that is a cluster member: it follows the authority's events, monitors its store points and reports their
//! state.
//!
//! ```text
//! follow ── projection ──> store points ── state ──────> status updates ──┐
//!   ^                     probes ──────── probe results ─> heartbeats ─────┴──> authority node
//!   └── authority node    data path ───── reports ───────> reporter ──────────> authority node
//! ```
//!
//! The projection is stored on the server's own disk, so the server starts and works without an authority node. It is connected
//! to one node at a time, with two connections, and fails over by itself. The answers to its heartbeats assign it its part in
//! upgrades.

mod authority_connection;
mod clone_check;
mod control_port;
mod first_position;
mod follow;
mod heartbeats;
mod jitter;
mod path_inspection;
mod path_warnings;
mod probe_results;
mod probes;
mod renewal;
mod reporter;
mod saved_projection;
mod search;
mod status_updates;
mod upgrades;

use std::{future::pending, sync::Arc, time::Duration};

use bursar_archives::{
    ArchiveService, Repositories,
    scheduler::{DataPath, Machine, StorePointDisks},
};
use bursar_domain::encoding::DecodeError;
use bursar_installer::{MachineUpgrade, Programs};
use bursar_macros::boxed;
use bursar_net::{
    Acceptor, ActiveCredentials, Admission, CertificateFiles, Cloned, ConnectionHandler, ConnectionLimits, ConnectionMeter,
    Dialer, FRAME_BYTES_MAX, HostCertificate, HostFacts, Instance, LaneHandler, PeerPort, Shutdown, serve, shutdown_channel,
};
use bursar_protocol::StatusUpdate;
use bursar_restic::SharedPort;
use futures_util::FutureExt;
use tokio::{
    sync::watch::{self, error::RecvError},
    time::timeout,
};

use crate::{
    directory::{DataDirectory, Server},
    environment::Environment,
    membership::Membership,
    ports::Ports,
    projection_file::{PROJECTION_BYTES_MAX, ProjectionFileError},
    store_points::{Owner, StorePointLocation, StorePoints},
    tasks::{TaskStopped, Tasks},
};

pub use self::search::dial_known_or_newer_node;
use self::{
    authority_connection::AuthorityConnection,
    clone_check::CloneCheck,
    control_port::{Lanes, RequestHandler},
    follow::Follower,
    heartbeats::{HeartbeatSender, RunningVersion},
    probe_results::ProbeResults,
    renewal::{CertificateChecks, Renewal},
    reporter::Reporter,
    search::Search,
    upgrades::{AuthorityCoordinator, HeartbeatAnswer},
};
pub(crate) use self::{first_position::FirstPositionFile, status_updates::Outbox};

pub(crate) use bursar_archives::scheduler::{AgreedLevel, DiskUsage, FleetProjection};

/// For the transfer port, and for the port for devices. Each restic client opens up to six connections.
pub const TRANSFER_CONNECTIONS_MAX: usize = 2_048;
/// The devices of an office share an address.
pub const TRANSFER_CONNECTIONS_PER_ADDRESS_MAX: usize = 1_280;

/// Payload limit for the event feed: a full copy of the projection and some overhead.
const FOLLOW_FRAME_BYTES_MAX: usize = PROJECTION_BYTES_MAX + 64 * 1024;
/// Payload limit for requests to this server in bytes.
const REQUEST_BYTES_MAX: usize = 1024 * 1024;

/// A storage server that is a cluster member.
pub struct Member {
    /// Its data directory, locked by the caller.
    pub directory: Arc<DataDirectory>,
    pub server: Arc<Server>,
    pub membership: Membership,
    pub environment: Environment,
    /// Secures connections. It starts with the credentials of the membership.
    pub credentials: ActiveCredentials,
}

/// Why a storage server stopped.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// The authority has removed or replaced the server.
    #[error(
        "the authority has removed or replaced this server and ignores its reports. \
         Archives that were not moved remain on its disks. Stop this service. To use the machine again, create a new server with \
         `bursar storage-server init` in an empty directory"
    )]
    Excluded,
    /// Another process runs with a copy of the data directory.
    #[error(transparent)]
    Cloned(Cloned),
    /// The saved projection cannot be used.
    #[error(transparent)]
    Projection(#[from] ProjectionFileError),
    /// The server received an event from a newer version.
    #[error("unsupported event from the authority: {0}")]
    Newer(DecodeError),
    #[error("cannot use the certificate for devices: {0}. Correct the files, or the table [device_certificate] in bursar.toml")]
    DeviceCertificate(String),
    /// A background task stopped.
    #[error(transparent)]
    TaskStopped(#[from] TaskStopped),
}

impl Member {
    /// Runs the server until it cannot continue. Dropping the future at any time is safe for the data on disk.
    #[boxed]
    pub async fn run(self, ports: Ports) -> MemberError {
        let Self { directory, server, membership, environment, .. } = &self;
        let file = Arc::new(directory.projection_file(server));
        let first_position_file = directory.first_position_file(Arc::clone(&environment.blocking));
        let loaded = match saved_projection::load(&environment.blocking, &file, &first_position_file, membership.server).await {
            Ok(fleet_projection) => fleet_projection,
            Err(refused) => return refused,
        };
        let fleet_projection = watch::Sender::new(loaded);
        let outbox = Arc::new(Outbox::new(Arc::clone(&environment.entropy)));
        let disk_usage = Arc::new(DiskUsage::default());
        let probe_results = Arc::new(ProbeResults::default());
        let level = Arc::new(AgreedLevel::default());
        let instance = Instance::new(self.dialer(REQUEST_BYTES_MAX), &*environment.entropy);
        outbox.queue(StatusUpdate::Program(environment.program.clone()));

        let mut tasks = Tasks::new();
        // The trigger must live as long as the listeners, which end with the tasks.
        let (_trigger, shutdown) = shutdown_channel();
        let data_directory = directory.root().to_owned();
        let handler = Arc::new(RequestHandler::new(
            environment,
            self.owner(),
            data_directory,
            fleet_projection.subscribe(),
            Arc::clone(&level),
            instance.clone(),
        ));
        let own_certificate = watch::Sender::default();
        let DataPath { service, repositories, scheduler, outgoing } = DataPath::new(Machine {
            server: membership.server,
            clock: Arc::clone(&environment.clock),
            entropy: Arc::clone(&environment.entropy),
            dialer: self.dialer(FRAME_BYTES_MAX),
            credentials: self.credentials.clone(),
            own_certificate: own_certificate.subscribe(),
            device_address: server.settings.device_address(),
            scrub: server.settings.scrub.pace(),
            own_disk: directory.own_disk(Arc::clone(&environment.volumes), Arc::clone(&environment.blocking)),
            store_points: self.store_point_disks(),
            fleet_projection: fleet_projection.subscribe(),
            disk_usage: Arc::clone(&disk_usage),
            level: Arc::clone(&level),
        });
        if let Err(error) = self.listen(ports, handler, (service, repositories), own_certificate, &shutdown, &mut tasks).await {
            return error;
        }
        let store_points = StorePoints {
            owner: self.owner(),
            environment: environment.clone(),
            fleet_projection: fleet_projection.subscribe(),
            created: Arc::new(directory.created_store_points(server, fleet_projection.subscribe())),
            outbox: Arc::clone(&outbox),
            disk_usage: Arc::clone(&disk_usage),
            level: Arc::clone(&level),
        };
        tasks.spawn("store point monitor", async move { store_points.run().await });
        let probes = probes::Probes {
            dialer: self.dialer(REQUEST_BYTES_MAX),
            fleet_projection: fleet_projection.subscribe(),
            probe_results: Arc::clone(&probe_results),
        };
        tasks.spawn("port prober", async move { probes.run().await });
        let successes = watch::Sender::new(0);
        let reporting = self.search(FRAME_BYTES_MAX, fleet_projection.subscribe(), successes.clone());
        let following = self.search(FOLLOW_FRAME_BYTES_MAX, fleet_projection.subscribe(), successes.clone());
        let (programs, connections) = (Arc::clone(&environment.programs), [reporting.works(), following.works()]);
        let is_on_trial = programs.is_on_trial().await;
        let (version, reported_version) =
            watch::channel(RunningVersion { version: environment.program.version.to_string(), is_on_trial });
        tasks.spawn("program confirmation", confirm_program(programs, server.upgrades.probation, connections, version));
        let answers = watch::Sender::new(HeartbeatAnswer::default());
        let search = self.search(FRAME_BYTES_MAX, fleet_projection.subscribe(), successes.clone());
        let reporter = Reporter::new(outgoing, search, answers.subscribe(), Arc::clone(&environment.entropy));
        tasks.spawn("archive reporter", async move { reporter.run().await });
        tasks.spawn("archives", async move { scheduler.run().await });
        let search = self.search(FRAME_BYTES_MAX, fleet_projection.subscribe(), successes);
        let upgrade = self.upgrade(answers.subscribe(), search, Arc::clone(&outbox));
        let reports = upgrades::report_installed(Arc::clone(&upgrade.programs), Arc::clone(&level), Arc::clone(&outbox));
        tasks.spawn("installed version", reports.map(|never| never));
        tasks.spawn("upgrades", async move { upgrade.run().await });
        let renewal = Renewal {
            directory: Arc::clone(directory),
            server: Arc::clone(server),
            environment: environment.clone(),
            credentials: self.credentials.clone(),
            installation: Arc::default(),
        };
        let recovery = renewal.clone().recover(reporting.certificate_refusals());
        tasks.spawn("certificate recovery", recovery);
        let heartbeat_answers = answers.subscribe();
        let authority_connection = AuthorityConnection {
            certificate_checks: CertificateChecks::new(
                renewal,
                Arc::clone(&level),
                answers.subscribe(),
                fleet_projection.subscribe(),
            ),
            search: reporting,
            clone_check: CloneCheck::new(
                instance,
                Arc::clone(&environment.entropy),
                server.settings.advertised.primary.clone(),
                Arc::clone(&level),
                answers.subscribe(),
            ),
            outbox: Arc::clone(&outbox),
            heartbeats: HeartbeatSender::new(
                reported_version,
                Arc::clone(&environment.clock),
                fleet_projection.subscribe(),
                disk_usage,
                probe_results,
                level,
                answers,
            ),
        };
        tasks.spawn("connection to the authority", authority_connection.run());
        let follower = Follower {
            me: membership.server,
            search: following,
            heartbeat_answers,
            file,
            first_position_file,
            blocking: Arc::clone(&environment.blocking),
            fleet_projection,
            outbox,
            trusts_projection: true,
            last_reported: None,
        };
        tasks.spawn("event follower", follower.follow());

        let (_, ended) = tasks.join_next().await;
        ended.unwrap_or_else(MemberError::from)
    }

    async fn listen(
        &self,
        ports: Ports,
        requests: Arc<RequestHandler>,
        (service, repositories): (ArchiveService, Repositories),
        own_certificate: watch::Sender<Option<HostFacts>>,
        shutdown: &Shutdown,
        tasks: &mut Tasks<MemberError>,
    ) -> Result<(), MemberError> {
        let (members, network) = (self.credentials.member_acceptor(), &*self.environment.network);
        let clients = self.device_acceptor(own_certificate, tasks).await?;
        let usual = ConnectionLimits::default();
        let many = ConnectionLimits {
            max_connections: TRANSFER_CONNECTIONS_MAX,
            max_per_address: TRANSFER_CONNECTIONS_PER_ADDRESS_MAX,
            ..usual
        };
        let limits = match ports.devices {
            Some(_) => ConnectionLimits::of_process([usual, usual, many, many], network).to_vec(),
            None => ConnectionLimits::of_process([usual, usual, many], network).to_vec(),
        };
        let framed = |lanes| (Arc::new(self.port(lanes)) as Arc<dyn ConnectionHandler>, Arc::clone(&members));
        let shared = |service| {
            (Arc::new(SharedPort { frames: self.port(service), repositories: repositories.clone() }) as _, Arc::clone(&clients))
        };
        let devices = ports.devices.map(|listener| ("device port listener", listener, shared(service.for_devices())));
        let listeners = [
            ("control port listener", ports.control, framed(Lanes::Requests(requests))),
            ("peer port listener", ports.peer, framed(Lanes::ProbesOnly)),
            ("transfer port listener", ports.transfer, shared(service)),
        ];
        for ((name, listener, (handler, acceptor)), limits) in listeners.into_iter().chain(devices).zip(limits) {
            let serving = serve(listener, Some(acceptor), limits, ConnectionMeter::new(), handler, shutdown.clone());
            tasks.spawn(name, async move {
                serving.await;
                MemberError::from(TaskStopped { name, detail: "the task returned".to_owned() })
            });
        }
        Ok(())
    }

    /// For the ports that devices use. It also presents the operator's own certificate, if the settings name one.
    async fn device_acceptor(
        &self,
        facts: watch::Sender<Option<HostFacts>>,
        tasks: &mut Tasks<MemberError>,
    ) -> Result<Arc<dyn Acceptor>, MemberError> {
        let of_cluster = self.credentials.data_acceptor();
        let directory = Arc::clone(&self.directory);
        let settings =
            self.environment.blocking.run(move || directory.device_certificate().map_err(|error| error.to_string())).await;
        let settings = settings.unwrap_or_else(|lost| Err(lost.to_string())).map_err(MemberError::DeviceCertificate)?;
        let Some(paths) = settings else { return Ok(of_cluster) };
        let (blocking, clock) = (Arc::clone(&self.environment.blocking), Arc::clone(&self.environment.clock));
        let files = CertificateFiles { paths, parse: HostCertificate::from_pem, files: self.directory.files(), blocking, clock };
        let (acceptor, reloading) = files.load_with_facts(of_cluster, facts).await.map_err(MemberError::DeviceCertificate)?;
        tasks.spawn("certificate for devices", reloading.map(|never| never));
        Ok(acceptor)
    }

    fn upgrade(
        &self,
        answers: watch::Receiver<HeartbeatAnswer>,
        search: Search,
        outbox: Arc<Outbox>,
    ) -> MachineUpgrade<AuthorityCoordinator> {
        let Environment { program, programs, volumes, blocking, .. } = self.environment.clone();
        let store = self.directory.release_files(volumes, blocking);
        let coordinator = AuthorityCoordinator { answers, search, outbox, store: store.clone() };
        MachineUpgrade { coordinator, programs, store, keeps_files: false, platform: program.platform }
    }

    fn store_point_disks(&self) -> StorePointDisks {
        let owner = self.owner();
        let volumes = Arc::clone(&self.environment.volumes);
        StorePointDisks {
            locate: Box::new(move |id, config| {
                let location = StorePointLocation::of_owner(owner, id, config);
                let volumes = Arc::clone(&volumes);
                Box::new(move || location.open(&*volumes))
            }),
            detached: Arc::clone(&self.environment.detached),
        }
    }

    fn owner(&self) -> Owner {
        Owner { cluster: self.membership.cluster, server: self.membership.server }
    }

    fn port(&self, handler: impl Admission + LaneHandler) -> PeerPort {
        let handler = Arc::new(handler);
        PeerPort {
            me: self.membership.me.clone(),
            admission: Arc::clone(&handler) as _,
            lanes: handler,
            frame_bytes_max: REQUEST_BYTES_MAX,
        }
    }

    fn dialer(&self, frame_bytes_max: usize) -> Dialer {
        Dialer {
            network: Arc::clone(&self.environment.network),
            connector: self.credentials.connector(),
            me: self.membership.me.clone(),
            frame_bytes_max,
        }
    }

    fn search(
        &self,
        frame_bytes_max: usize,
        fleet_projection: watch::Receiver<FleetProjection>,
        successes: watch::Sender<u64>,
    ) -> Search {
        let dialer = self.dialer(frame_bytes_max);
        let (initial_nodes, configured) = (self.membership.authority.clone(), self.server.settings.authority.addresses.clone());
        Search::new(dialer, initial_nodes, configured, fleet_projection, Arc::clone(&self.environment.entropy), successes)
    }
}

/// Confirms that this version works after the connections to the authority have worked for the probation period. Never returns.
async fn confirm_program(
    programs: Arc<dyn Programs>,
    probation: Duration,
    connections: [watch::Receiver<bool>; 2],
    reported_version: watch::Sender<RunningVersion>,
) -> MemberError {
    // If the other tasks have ended, so has the server.
    if wait_until_proven(connections, probation).await.is_ok() {
        bursar_installer::confirm(&*programs).await;
        reported_version.send_modify(|running| running.is_on_trial = false);
    }
    pending().await
}

/// Waits until both connections have worked for a period without interruption. Fails if their tasks have ended.
async fn wait_until_proven(mut connections: [watch::Receiver<bool>; 2], period: Duration) -> Result<(), RecvError> {
    loop {
        for connection in &mut connections {
            connection.wait_for(|works| *works).await?;
        }
        let [one, other] = &mut connections;
        let interruption = async {
            tokio::select! {
                interrupted = one.wait_for(|works| !*works) => interrupted.map(drop),
                interrupted = other.wait_for(|works| !*works) => interrupted.map(drop),
            }
        };
        match timeout(period, interruption).await {
            Ok(interrupted) => interrupted?,
            Err(_elapsed) => return Ok(()),
        }
    }
}
