//! Composes and runs a node: `bursar authority run`

use std::{future, io, path::Path, pin::Pin, sync::Arc, time::Duration};

use bursar_api::{Api, Routers, ServeLimits};
use bursar_artifacts::ArtifactStore;
use bursar_domain::{Rejection, authority_node::Intent, server::ProgramFacts};
use bursar_fleet::{DataDisk, Fleet, FleetConfig, FleetParts, Observations, check_for_clone};
use bursar_host::{
    World,
    clones::{self, ClonedDirectory},
    program::Ended,
};
use bursar_installer::UpgradeSettings;
use bursar_macros::boxed;
use bursar_net::{
    Acceptor, ActiveCredentials, Address, CertificateError, CertificateFiles, CertificatePaths, ClusterKey, ConnectionLimits,
    ConnectionMeter, Connector, Dialer, HostCertificate, HostFacts, Listener, PasswordHasher, PeerPort, Shutdown, TaskSet,
    serve_peers, shutdown_channel,
};
use bursar_raft::{LeaderRpc, Node, NodeConfig, Parts, StartError, StopReason};
use tokio::{sync::watch, task::JoinError, time::Instant};
use tracing::{error, info, warn};

use crate::{
    FRAME_BYTES_MAX,
    config::{Advertised, Config, RaftTiming},
    directory::{
        DataDirectory, DirectoryError,
        identity::Identity,
        stores::{StoreError, Stores},
    },
    extensions::{Extensions, NoExtensions},
    issuer::{advertised_names, issuer},
    services::{
        admission::{JoinHandler, Lanes},
        diagnostics::NodeDiagnostics,
        farewell::{self, Verdict},
        releases::{ReleaseStore, WithFiles},
        storage_servers::StorageServers,
    },
    setup::init::facts,
    tasks::{
        certificates::{Renewal, check_certificates},
        confirmations::Confirmer,
        disk_space,
        first_start::finish_initialisation,
        heartbeat_channels, key_rotation,
        notifications::Notifier,
        releases::replicate,
        retention,
        scheduled_backups::ScheduledBackups,
        upgrades::{confirm_program, node_upgrade, report_installed},
    },
};

/// Memory for the most recent Raft log entries, which followers need.
const LOG_CACHE_BYTES: u64 = 2 << 20;
/// Connections of the control port. Each storage server has two.
pub const CONTROL_CONNECTIONS_MAX: usize = 8_192;
/// Many servers may share an address behind NAT, and connect at the same time.
pub const CONTROL_CONNECTIONS_PER_ADDRESS_MAX: usize = 2_048;
/// How long a node with a damaged log waits for a current state before it reports that.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the node may take to shut down.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a node could not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("cannot listen on {address}: {source}. {} in {config}", listen_remedy(source.kind()))]
    Listen {
        address: Address,
        /// The error of the operating system.
        source: io::Error,
        /// The settings file.
        config: String,
    },
    #[error("cannot use the certificate for the API: {0}. Correct the files, or the table [api_certificate] in bursar.toml")]
    ApiCertificate(String),
    #[error(transparent)]
    Start(#[from] StartError),
    /// A listener stopped unexpectedly.
    #[error("the listener for {port} stopped: {detail}. Report this as a bug, and restart the node")]
    ListenerStopped {
        /// The clients of the listener.
        port: &'static str,
        /// The cause.
        detail: String,
    },
    #[error(transparent)]
    Cloned(#[from] ClonedDirectory),
    /// The Raft node stopped.
    #[error("the node stopped: {0}")]
    Stopped(StopReason),
    /// The cluster continues without the last events of this node.
    #[error("the node stopped: {0}")]
    LeftBehind(String),
    /// The cluster has removed this node, and may lack its last events.
    #[error(
        "the node stopped: this node was removed from the cluster, but no other node has confirmed that it has all events of this \
         one. If you have removed it yourself, join with a new data directory. Otherwise keep this one, and start the node again"
    )]
    RemovalUnconfirmed,
    /// The ledger rejected the command that initialises the cluster.
    #[error("cannot initialise the cluster: {0}")]
    ClusterInit(Rejection),
}

impl RunError {
    /// The exit code: 5 for a cloned data directory, which must not be restarted, else 1.
    pub fn exit_code(&self) -> u8 {
        if matches!(self, Self::Cloned(_)) { clones::EXIT_CODE } else { 1 }
    }
}

/// The remedy if a node cannot listen on an address. The caller appends the settings file.
fn listen_remedy(kind: io::ErrorKind) -> &'static str {
    match kind {
        io::ErrorKind::AddrInUse => "Stop the process that uses the port, or set another port",
        io::ErrorKind::AddrNotAvailable => "Set an address of this machine, or 0.0.0.0,",
        io::ErrorKind::PermissionDenied => "Allow this user to listen on ports below 1024, or set a higher port",
        _ => "Set another address",
    }
}

/// The acceptor of the API port, and the task that reloads the operator's own certificate, if there is one.
async fn api_acceptor(
    world: &World,
    paths: Option<CertificatePaths>,
    credentials: &ActiveCredentials,
    facts: watch::Sender<Option<HostFacts>>,
) -> Result<(Arc<dyn Acceptor>, Pin<Box<dyn Future<Output = !> + Send>>), RunError> {
    let Some(paths) = paths else { return Ok((credentials.api_acceptor(), Box::pin(future::pending()))) };
    let (files, blocking, clock) = (Arc::clone(&world.files), Arc::clone(&world.blocking), Arc::clone(&world.clock));
    let files = CertificateFiles { paths, parse: HostCertificate::for_https, files, blocking, clock };
    let (acceptor, reloading) =
        files.load_with_facts(credentials.api_acceptor(), facts).await.map_err(RunError::ApiCertificate)?;
    Ok((acceptor, Box::pin(reloading)))
}

/// Runs the node of a data directory until `shutdown_signal` returns the name of a signal, until it must continue with another
/// version, or until an error. If a part of the node fails, the whole node stops with an error and a remedy.
///
/// Dropping the future stops the node like a crash of its process: acknowledged writes are on disk.
///
/// The node has no console, and its support bundles have no doctor report and no log. [`run_extended`] adds them.
pub async fn run(world: &World, root: &Path, shutdown_signal: impl Future<Output = &'static str>) -> Result<Ended, RunError> {
    run_watched(world, root, shutdown_signal, |_node| ()).await
}

/// Like [`run`], and passes the started node to `watch`, when its ports are bound and its ledger is open.
/// Simulations use this to compare the state of nodes.
pub async fn run_watched(
    world: &World,
    root: &Path,
    shutdown_signal: impl Future<Output = &'static str>,
    watch: impl FnOnce(&Node),
) -> Result<Ended, RunError> {
    run_extended(world, root, shutdown_signal, watch, Arc::new(NoExtensions)).await
}

/// Like [`run_watched`], with the parts that the program adds to a node.
pub async fn run_extended(
    world: &World,
    root: &Path,
    shutdown_signal: impl Future<Output = &'static str>,
    watch: impl FnOnce(&Node),
    extensions: Arc<dyn Extensions>,
) -> Result<Ended, RunError> {
    let directory = Arc::new(DataDirectory::open(world, root)?);
    let identity = directory.identity()?;
    clones::require_unmarked(&*world.files, root)?;
    // An interrupted join may have left this file, which has a second copy of the key.
    directory.delete_joining()?;
    directory.delete_restore_mark()?;
    let (config, upgrades) = (directory.config()?, directory.upgrade_settings()?);
    let credentials = ActiveCredentials::new(Arc::clone(&world.transport), directory.credentials()?)?;
    let cluster_key = directory.cluster_key()?;
    let certificate_paths = directory.api_certificate()?;
    let founding = directory.founding()?;

    info!(node = %identity.node, store = %identity.store, "opening the ledger");
    let dialer = dialer(world, &identity, credentials.connector());
    let fleet_config = fleet_config(&config, &upgrades);
    let observations = Arc::new(Observations::new(fleet_config, Arc::clone(&world.clock)));
    let parts = open(world, &directory, &identity, &dialer, &observations)?;
    directory.check_against(&parts.recovered.state)?;
    let own_certificate = watch::Sender::default();
    let renewal = Renewal {
        own: own_certificate.subscribe(),
        me: identity.node,
        names: advertised_names(&config.advertised),
        directory: Arc::clone(&directory),
        issuer: issuer(world, cluster_key.clone()),
        credentials: credentials.clone(),
    };
    renewal.before_start(&parts.recovered.state);
    if let Err(error) = directory.check_operator_files(&parts.recovered.state, founding.as_ref()) {
        warn!(%error, "invalid file for operators, continuing without it");
    }
    let introduced = directory.members(&parts.recovered.state)?.into_peers();
    let refuse_clone = |cloned| RunError::Cloned(clones::record(&*world.files, root, &cloned));
    check_for_clone(&dialer, &*world.entropy, &parts.recovered.state, &config.advertised.peer).await.map_err(refuse_clone)?;

    // Bind the ports before Raft starts: a node must not take part in the cluster if it cannot serve.
    let peer_listener = listen(world, &config.listen.peer, &directory).await?;
    let api_listener = listen(world, &config.listen.api, &directory).await?;
    let control_listener = listen(world, &config.listen.control, &directory).await?;
    let device_listener = match &config.listen.devices {
        Some(address) => Some(listen(world, address, &directory).await?),
        None => None,
    };

    let overrides = directory.readable_address_overrides();
    let node_config = NodeConfig { introduced, overrides: overrides.clone(), ..node_config(&world.program, &identity, &config) };
    let has_lost_a_write = parts.log.needs_repair();
    let node = Node::start(node_config, parts).await?;
    let _abort_on_drop = AbortOnDrop(node.clone());
    watch(&node);
    let releases = release_store(world, &directory, &node, &dialer);
    let programs = world.installer.programs(root);
    let fleet_parts = fleet_parts(world, root, Arc::clone(&dialer), observations, cluster_key.clone());
    let fleet = Fleet::new(node.clone(), fleet_config, fleet_parts);

    let (trigger, shutdown) = shutdown_channel();
    let (peer_trigger, peer_shutdown) = shutdown_channel();
    let mut ports = TaskSet::new();
    let peer_lanes = Lanes {
        raft: node.lanes(),
        instance: fleet.instance_lane(),
        join_handler: JoinHandler {
            node: node.clone(),
            issuer: issuer(world, cluster_key.clone()),
            fleet: fleet.clone(),
            program: world.program.clone(),
        },
    };
    let with_files = |others| Arc::new(WithFiles { artifacts: releases.artifacts.clone(), others });
    let peer_port = PeerPort {
        me: identity.local_node(),
        admission: node.admission(),
        lanes: with_files(Arc::new(peer_lanes)),
        frame_bytes_max: FRAME_BYTES_MAX,
    };
    let control_port = PeerPort {
        me: identity.local_node(),
        admission: fleet.admission(),
        lanes: with_files(fleet.lanes()),
        frame_bytes_max: FRAME_BYTES_MAX,
    };
    let control_limits = ConnectionLimits {
        max_connections: CONTROL_CONNECTIONS_MAX,
        max_per_address: CONTROL_CONNECTIONS_PER_ADDRESS_MAX,
        ..ConnectionLimits::default()
    };
    let http_limits = ServeLimits::default().connections;
    // Devices use the port for API clients if they have none of their own.
    let [peer_limits, control_limits, api_limits, device_limits] = if device_listener.is_some() {
        ConnectionLimits::of_process([ConnectionLimits::default(), control_limits, http_limits, http_limits], &*world.network)
    } else {
        let wanted = [ConnectionLimits::default(), control_limits, http_limits];
        let [peer, control, api] = ConnectionLimits::of_process(wanted, &*world.network);
        [peer, control, api, api]
    };
    let (api_acceptor, certificate_reloading) = api_acceptor(world, certificate_paths, &credentials, own_certificate).await?;
    let peer_server = serve_members(peer_listener, &credentials, peer_limits, peer_port, peer_shutdown);
    let control_server = serve_members(control_listener, &credentials, control_limits, control_port, shutdown.clone());
    let servers = StorageServers(fleet.clone());
    ports.spawn(serve_named("authority nodes", peer_server));
    ports.spawn(serve_named("storage servers", control_server));
    let files = releases.clone();
    let diagnostics = NodeDiagnostics::new(world, root, &config, &upgrades, Arc::clone(&extensions));
    let routers = routers(world, &cluster_key, node.clone(), (servers, files), diagnostics, shutdown.clone());
    let routers = extensions.add_console(world, routers);
    let serve_http = |listener, acceptor, connections, router| {
        let acceptor = (!config.plain_http_on_loopback).then_some(acceptor);
        let limits = ServeLimits { connections, ..ServeLimits::default() };
        bursar_api::serve(listener, acceptor, limits, ConnectionMeter::new(), router, shutdown.clone())
    };
    ports.spawn(serve_named("API clients", serve_http(api_listener, api_acceptor, api_limits, routers.api)));
    if let Some(listener) = device_listener {
        ports.spawn(serve_named("devices", serve_http(listener, credentials.api_acceptor(), device_limits, routers.devices)));
    }
    let Advertised { peer, api, control } = &config.advertised;
    info!(node = %identity.node, %peer, %api, %control, "authority node started");

    let backups = ScheduledBackups::new(world, &node, &cluster_key, &directory);
    let notifier = Notifier { node: node.clone(), sender: Arc::clone(&world.sender), cluster_key: cluster_key.clone() };
    let confirmer = Confirmer { node: node.clone(), world: world.clone(), cluster_key: cluster_key.clone() };
    let ended = tokio::select! {
        by = shutdown_signal => {
            info!(by, "shutting down");
            Ok(Ended::Shutdown)
        }
        () = programs.switched() => {
            info!("shutting down to switch to another version");
            Ok(Ended::Switch)
        }
        reason = node.stopped() => Err(RunError::Stopped(reason)),
        cloned = fleet.detect_clone(peer) => Err(refuse_clone(cloned)),
        Err(refused) = finish_initialisation(&directory, founding, &overrides, &node) => Err(refused),
        never = fleet.run_background_tasks() => never,
        never = replicate(&releases) => never,
        never = backups.run() => never,
        never = certificate_reloading => never,
        never = notifier.run() => never,
        never = heartbeat_channels::run(&notifier) => never,
        never = confirmer.run() => never,
        never = renewal.run(&node, &*world.blocking) => never,
        never = key_rotation::run(&node, &cluster_key, &*world.entropy) => never,
        never = report_installed(&node, &*programs) => never,
        never = check_certificates(&node) => never,
        never = report_lost_write(&node), if has_lost_a_write => never,
        never = disk_space::run(world, &node, root) => never,
        never = retention::run(&node, &*world.blocking) => never,
        never = node_upgrade(&world.program, &node, &programs, &releases).run() => never,
        never = confirm_program(&node, &*programs, upgrades.probation) => never,
        listener_stopped = listener_stopped(&mut ports) => Err(listener_stopped),
    };
    let ended = match ended {
        Err(RunError::Stopped(StopReason::Removed)) => Err(record_removal(&directory, &dialer, &node).await),
        ended => ended,
    };
    trigger.request();
    let drained = async {
        // A working node keeps its vote while it waits for its clients, so the peer port closes last.
        while ended.is_ok() && ports.len() > 1 {
            ports.join_next().await;
        }
        peer_trigger.request();
        while ports.join_next().await.is_some() {}
    };
    if tokio::time::timeout(DRAIN_TIMEOUT, drained).await.is_err() {
        warn!("connections were still open at the shutdown timeout");
        peer_trigger.request();
    }
    node.shutdown().await;
    if let Err(reason) = &ended {
        error!(%reason, "authority node failed");
    }
    ended
}

/// Without other voters, nothing can restore a damaged end of the log.
async fn report_lost_write(node: &Node) -> ! {
    let recovered = node.status_when(Instant::now() + RECOVERY_TIMEOUT, |status| status.recovered).await;
    if recovered.unwrap_or_else(|| node.status()).voters.into_iter().eq([node.id()]) {
        let detail =
            "the last write to its log was damaged, and no other voter has a copy. Repeat the last change if it is missing";
        bursar_fleet::report_corruption(node, detail.to_owned()).await;
    }
    std::future::pending().await
}

/// Records a removal in the data directory, because the doctor could not detect it on a stopped node.
/// A node with events that the cluster lacks, or may lack, does not count as removed: it can still be recovered.
#[boxed]
async fn record_removal(directory: &DataDirectory, dialer: &Dialer, node: &Node) -> RunError {
    if let Ok(Some(explanation)) = directory.left_behind() {
        return RunError::LeftBehind(explanation);
    }
    let is_member = node.latest().authority_nodes().get(node.id()).is_some_and(|row| row.intent == Intent::Voting);
    let verdict = if is_member { farewell::send(dialer, node).await } else { Verdict::Complete };
    let (recorded, error) = match verdict {
        Verdict::Complete => (directory.record_removal(), RunError::Stopped(StopReason::Removed)),
        Verdict::Incomplete(left_behind) => {
            let explanation = left_behind.to_string();
            (directory.record_left_behind(&explanation), RunError::LeftBehind(explanation))
        }
        Verdict::Unknown => return RunError::RemovalUnconfirmed,
    };
    if let Err(error) = recorded {
        warn!(%error, "cannot record that this node was removed from the cluster");
    }
    error
}

/// Stops the node if the future that runs it is dropped.
struct AbortOnDrop(Node);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.give_up();
    }
}

/// Runs a listener, and returns the name of its clients with the result.
async fn serve_named(
    port: &'static str,
    serving: impl Future<Output = ()> + Send + 'static,
) -> (&'static str, Result<(), JoinError>) {
    // The inner task is aborted together with this one. This one survives a panic of the inner task and can report the name.
    let mut inner = TaskSet::new();
    inner.spawn(serving);
    (port, inner.join_next().await.expect("one task was spawned"))
}

/// Waits for the first listener that stops unexpectedly.
async fn listener_stopped(ports: &mut TaskSet<(&'static str, Result<(), JoinError>)>) -> RunError {
    let ended = ports.join_next().await.expect("listeners were started");
    let (port, ended) = ended.expect("the outer task neither panics nor is aborted");
    RunError::ListenerStopped {
        port,
        detail: ended.map_or_else(|error| error.to_string(), |()| "it returned unexpectedly".to_owned()),
    }
}

async fn listen(world: &World, address: &Address, directory: &DataDirectory) -> Result<Box<dyn Listener>, RunError> {
    let refused =
        |source| RunError::Listen { address: address.clone(), source, config: directory.config_path().display().to_string() };
    world.network.bind(address).await.map_err(refused)
}

/// A dialer for the other members of the cluster, authority nodes and storage servers.
pub(crate) fn dialer(world: &World, identity: &Identity, connector: Arc<dyn Connector>) -> Arc<Dialer> {
    Arc::new(Dialer {
        network: Arc::clone(&world.network),
        connector,
        me: identity.local_node(),
        frame_bytes_max: FRAME_BYTES_MAX,
    })
}

fn release_store(world: &World, directory: &DataDirectory, node: &Node, dialer: &Arc<Dialer>) -> ReleaseStore {
    let World { files, volumes, blocking, .. } = world.clone();
    let artifacts = ArtifactStore::new(directory.releases(), files, volumes, blocking);
    ReleaseStore { node: node.clone(), dialer: Arc::clone(dialer), artifacts, fetching: Arc::default() }
}

/// The dependencies of [`Fleet`].
fn fleet_parts(
    world: &World,
    root: &Path,
    dialer: Arc<Dialer>,
    observations: Arc<Observations>,
    cluster_key: ClusterKey,
) -> FleetParts {
    FleetParts {
        dialer,
        blocking: Arc::clone(&world.blocking),
        pinned: world.transport.connect_to_pinned(),
        issuer: issuer(world, cluster_key),
        observations,
        disk: DataDisk { path: root.to_owned(), volumes: Arc::clone(&world.volumes), detached: Arc::clone(&world.detached) },
    }
}

/// Opens the stores, and collects the dependencies of the Raft node.
fn open(
    world: &World,
    directory: &DataDirectory,
    identity: &Identity,
    dialer: &Arc<Dialer>,
    observations: &Arc<Observations>,
) -> Result<Parts, RunError> {
    let worker = world.blocking.worker("raft-log");
    let Stores { log, ledger, recovered } = Stores::open(directory, identity, worker, LOG_CACHE_BYTES)?;
    Ok(Parts {
        wall_clock: Arc::clone(&world.clock),
        blocking: Arc::clone(&world.blocking),
        log,
        ledger,
        recovered,
        dialer: Arc::clone(dialer),
        relayed: Arc::clone(observations) as Arc<dyn LeaderRpc>,
    })
}

/// Serves a port for members of the cluster.
fn serve_members(
    listener: Box<dyn Listener>,
    credentials: &ActiveCredentials,
    limits: ConnectionLimits,
    port: PeerPort,
    shutdown: Shutdown,
) -> impl Future<Output = ()> + Send + use<> {
    serve_peers(listener, credentials.member_acceptor(), limits, ConnectionMeter::new(), port, shutdown)
}

/// The HTTP services of the node.
fn routers(
    world: &World,
    cluster_key: &ClusterKey,
    node: Node,
    (servers, releases): (StorageServers, ReleaseStore),
    diagnostics: NodeDiagnostics,
    shutdown: Shutdown,
) -> Routers {
    bursar_api::routers(Api {
        authority: Arc::new(node),
        fleet: Arc::new(servers),
        release_files: Arc::new(releases),
        diagnostics: Arc::new(diagnostics),
        sender: Arc::clone(&world.sender),
        program: world.program.clone(),
        clock: Arc::clone(&world.clock),
        entropy: Arc::clone(&world.entropy),
        blocking: Arc::clone(&world.blocking),
        password_hasher: Arc::new(PasswordHasher::new(cluster_key, Arc::clone(&world.entropy), world.password_cost)),
        cluster_key: cluster_key.clone(),
        shutdown,
        config: bursar_api::Config::default(),
    })
}

fn node_config(program: &ProgramFacts, identity: &Identity, config: &Config) -> NodeConfig {
    let (timing, checkpoints) = (config.raft, config.checkpoints);
    NodeConfig {
        heartbeat: Duration::from_millis(timing.heartbeat_ms),
        election_timeout: Duration::from_millis(timing.election_ms_min)..Duration::from_millis(timing.election_ms_max),
        // The settings file lists all settings, so only other values than the defaults are a choice of the operator.
        follows_round_trips: timing == RaftTiming::default(),
        checkpoint_every: checkpoints.every,
        log_kept: checkpoints.log_kept,
        supported: program.supported,
        ..NodeConfig::new(identity.node, facts(program, identity.store, config))
    }
}

fn fleet_config(config: &Config, upgrades: &UpgradeSettings) -> FleetConfig {
    let detection_window = Duration::from_millis(config.fleet.detection_window_ms);
    FleetConfig { detection_window, probation: upgrades.probation, ..FleetConfig::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn node_stops_when_a_listener_stops() {
        let mut ports = TaskSet::new();
        ports.spawn(serve_named("authority nodes", std::future::pending()));
        ports.spawn(serve_named("API clients", async { panic!("out of luck") }));
        let reason = listener_stopped(&mut ports).await.to_string();
        assert!(reason.starts_with("the listener for API clients stopped: "), "{reason}");
        assert!(reason.contains("out of luck"), "{reason}");
        ports.spawn(serve_named("API clients", async {}));
        let reason = listener_stopped(&mut ports).await.to_string();
        assert!(reason.starts_with("the listener for API clients stopped: it returned unexpectedly."), "{reason}");
    }
}
