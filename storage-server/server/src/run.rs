//! `bursar storage-server run`

use std::{path::Path, sync::Arc};

use bursar_agent::{
    DataDirectory, DirectoryError, Environment, JoiningServer, ListenError, Member, MemberError, Ports, Server, TaskStopped,
};
use bursar_host::{
    World,
    clones::{self, ClonedDirectory},
    program::Ended,
};
use bursar_installer::Programs;
use bursar_net::{ActiveCredentials, CertificateError, SETTINGS_FILE, SettingsError};
use tracing::{error, info, warn};

/// Why a storage server could not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("{source}. Stop the process that uses the port, or set another one in {settings}")]
    Listen {
        /// The address, with the error of the operating system.
        source: ListenError,
        /// The settings file.
        settings: String,
    },
    /// A listener failed before the server was added.
    #[error(transparent)]
    TaskStopped(#[from] TaskStopped),
    /// The server cannot continue as a member.
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error(transparent)]
    Cloned(#[from] ClonedDirectory),
}

impl RunError {
    /// The exit code: 2 for invalid settings, 4 if the server was removed from the fleet, 5 for a cloned data directory, else 1.
    /// After 4 and 5 the server must not be restarted.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Directory(DirectoryError::Settings(SettingsError::Unusable { .. })) => 2,
            Self::Member(MemberError::Excluded) => 4,
            Self::Cloned(_) => clones::EXIT_CODE,
            Self::Directory(_) | Self::Certificate(_) | Self::Listen { .. } | Self::TaskStopped(_) | Self::Member(_) => 1,
        }
    }
}

/// `bursar storage-server run`. Records an exclusion in the data directory, because the doctor could not detect it on a stopped
/// server. Calls `on_listening` each time the server has bound its ports: at its start, and after it has joined.
pub async fn run_command(
    world: &World,
    root: &Path,
    shutdown_signal: impl Future<Output = &'static str>,
    on_listening: impl FnMut(),
) -> Result<Ended, RunError> {
    let ended = run_watched(world, root, shutdown_signal, on_listening).await;
    if let Err(RunError::Member(MemberError::Excluded)) = &ended
        && let Err(error) = DataDirectory::open(Arc::clone(&world.files), root).and_then(|directory| directory.record_exclusion())
    {
        warn!(%error, "cannot record that this server was removed from the fleet");
    }
    ended
}

/// Runs the server of a data directory until `shutdown_signal` returns the name of a signal, until it must continue with another
/// version, or until an error. Before it is a member, the server waits to be added. As a member it continues with its last known
/// state while no authority node answers.
///
/// Dropping the future at any time stops the server, and leaves its files consistent.
pub async fn run(world: &World, root: &Path, shutdown_signal: impl Future<Output = &'static str>) -> Result<Ended, RunError> {
    run_watched(world, root, shutdown_signal, || ()).await
}

async fn run_watched(
    world: &World,
    root: &Path,
    shutdown_signal: impl Future<Output = &'static str>,
    on_listening: impl FnMut(),
) -> Result<Ended, RunError> {
    let directory = Arc::new(DataDirectory::open(Arc::clone(&world.files), root)?);
    let _lock = directory.lock()?;
    clones::require_unmarked(&*world.files, root)?;
    let server = Arc::new(directory.server()?);
    let programs = world.installer.programs(root);
    tokio::select! {
        by = shutdown_signal => {
            info!(by, "shutting down");
            Ok(Ended::Shutdown)
        }
        () = programs.switched() => {
            info!("shutting down to switch to another version");
            Ok(Ended::Switch)
        }
        Err(reason) = serve(world, &directory, &server, &programs, on_listening) => {
            error!(%reason, "server failed");
            Err(reason)
        }
    }
}

/// Runs the server, first as a joining machine if it is not a member yet. Dropping the future stops it.
async fn serve(
    world: &World,
    directory: &Arc<DataDirectory>,
    server: &Arc<Server>,
    programs: &Arc<dyn Programs>,
    mut on_listening: impl FnMut(),
) -> Result<!, RunError> {
    let transport = &world.transport;
    loop {
        let environment = environment(world, Arc::clone(programs));
        let (directory, server) = (Arc::clone(directory), Arc::clone(server));
        let membership = directory.membership(&server)?;
        // Bind the ports first: the fleet cannot use an unreachable server.
        let listened = Ports::bind(&*world.network, &server.settings.listen).await;
        let ports = listened.map_err(|source| RunError::Listen {
            source,
            settings: directory.root().join(SETTINGS_FILE).display().to_string(),
        })?;
        on_listening();
        let control = &server.settings.advertised.primary;
        match membership {
            None => {
                info!(server = %server.identity.guid, %control, "waiting to be added to a fleet");
                let acceptor = transport.accept_as_joining_server(&server.certificate, &server.key)?;
                JoiningServer { directory, server, environment }.wait(ports, acceptor).await?;
            }
            Some(membership) => {
                info!(server = %membership.server, cluster = %membership.cluster, %control, "storage server started");
                let credentials = ActiveCredentials::new(Arc::clone(transport), membership.credentials.clone())?;
                let root = directory.root().to_owned();
                let member = Member { directory, server, membership, environment, credentials };
                return Err(match member.run(ports).await {
                    MemberError::Cloned(cloned) => clones::record(&*world.files, &root, &cloned).into(),
                    error => error.into(),
                });
            }
        }
    }
}

/// The part of the world that the agent uses, with the programs of the machine.
pub(crate) fn environment(world: &World, programs: Arc<dyn Programs>) -> Environment {
    Environment {
        program: world.program.clone(),
        programs,
        clock: Arc::clone(&world.clock),
        entropy: Arc::clone(&world.entropy),
        network: Arc::clone(&world.network),
        blocking: Arc::clone(&world.blocking),
        volumes: Arc::clone(&world.volumes),
        detached: Arc::clone(&world.detached),
    }
}
