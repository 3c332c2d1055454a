//! Commands that join a machine and start it: `bursar storage-server join`, and `bursar authority join --run`.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, ToSocketAddrs, UdpSocket},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bursar_agent::{
    Admitted, Advertised, DataDirectory, DirectoryError, InitError, Joined, Membership, Settings, TokenJoinError,
};
use bursar_domain::text::escape_control_in_lines;
use bursar_net::Address;
use bursar_storage_server::StorageServerError;
use bursar_wire::invitation::Invitation;

use crate::{
    World,
    advice::Advice,
    arguments::{Join, additions::JoinServer},
    authority::{self, CommandError},
    directory_owner::{Owner, WrongDirectory},
    service::{AUTHORITY_DIRECTORY, FIRST_PORT, Ports, Service, StartError, host_name},
    signals::Signals,
    storage_server,
};

/// Why a machine has not joined, or not started.
#[derive(Debug, thiserror::Error)]
pub enum JoiningError {
    #[error(transparent)]
    WrongDirectory(#[from] WrongDirectory),
    /// Also the errors of the join token file of a server.
    #[error(transparent)]
    Node(#[from] CommandError),
    #[error(transparent)]
    Directory(#[from] StorageServerError),
    #[error(transparent)]
    Server(#[from] TokenJoinError),
    #[error("the storage server in {} was removed from its fleet. Join with an empty data directory", .0.display())]
    Removed(PathBuf),
    #[error("cannot find this machine's address towards the authority: {0}. Check the network, or pass --primary-address")]
    NoRoute(String),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("stopped by {0}. Run the command again to continue")]
    Interrupted(&'static str),
}

impl From<DirectoryError> for JoiningError {
    fn from(error: DirectoryError) -> Self {
        Self::Directory(error.into())
    }
}

impl JoiningError {
    /// The codes of [`CommandError::exit_code`], and 4 for a server that was removed.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Node(error) => error.exit_code(),
            Self::Directory(error) => error.exit_code(),
            Self::WrongDirectory(_) | Self::Server(TokenJoinError::Init(InitError::Settings(_))) => 2,
            Self::Server(TokenJoinError::Refused(refusal)) if refusal.code.starts_with("join_token_") => 3,
            Self::Removed(_) => 4,
            Self::Server(TokenJoinError::Refused(_) | TokenJoinError::HasLicense(_)) => 5,
            Self::Server(_) | Self::NoRoute(_) | Self::Start(_) | Self::Interrupted(_) => 1,
        }
    }

    /// `help` is the help command of the failed one.
    pub fn advice(&self, directory: &Path, help: &str) -> Advice {
        match self {
            Self::WrongDirectory(error) => error.advice(),
            Self::Node(error) => error.advice(directory, help),
            Self::Directory(error) => error.advice(directory),
            Self::Server(TokenJoinError::Refused(refusal)) if refusal.code.starts_with("join_token_") => {
                Advice::next("bursar server invite --destination DESTINATION --out FILE")
            }
            Self::Server(TokenJoinError::Unreachable { .. }) => Advice::next("bursar status"),
            Self::Server(TokenJoinError::NotAdopted(_) | TokenJoinError::NotOnline(_)) => Advice::next("bursar operation list"),
            Self::Start(error) => Advice::next(error.next_command()),
            Self::Server(_) | Self::Removed(_) | Self::NoRoute(_) | Self::Interrupted(_) => Advice::next(help),
        }
    }
}

/// `bursar authority join --run`. Returns only on a failure.
pub async fn join_and_run_node(world: &World, arguments: &Join) -> Result<(), JoiningError> {
    Owner::AuthorityNode.require(world, &arguments.dir)?;
    if !authority::DataDirectory::exists(world, &arguments.dir).map_err(CommandError::from)? {
        until_signal(authority::join_cluster(world, arguments)).await??;
    }
    Err(Service::new(Owner::AuthorityNode, &arguments.dir).run_here().into())
}

/// `bursar storage-server join`
pub async fn join_server(world: &World, arguments: &JoinServer) -> Result<(), JoiningError> {
    Owner::StorageServer.require(world, &arguments.dir)?;
    let mut joined = None;
    match membership(world, &arguments.dir)? {
        // The token is not read: after a restart, it may have expired or be gone.
        Some(Membership { server, cluster, .. }) => {
            println!("The data directory belongs to {server} of cluster {cluster}, so the join token is not used.");
            println!("If `bursar server list` does not show that server, join with an empty data directory.");
        }
        None => {
            let invitation = authority::read_invitation(&*world.files, &arguments.token_file)?;
            let settings = settings(world, arguments, &invitation)?;
            let timeout = Duration::from_secs(arguments.timeout_s);
            let address = settings.advertised.primary.clone();
            let new = joined.insert(until_signal(admit(world, &arguments.dir, settings, &invitation, timeout)).await??);
            let Admitted { name, destination, .. } = &new.admitted;
            let message = format!("This machine joined “{destination}” as the storage server “{name}”, at {address}.");
            println!("{}", escape_control_in_lines(&message));
            if arguments.name.as_ref().is_some_and(|given| given != name) {
                eprintln!("warning: --name was not used, because the join token has a name");
            }
        }
    }
    let mut service = Service::new(Owner::StorageServer, &arguments.dir);
    if arguments.run {
        return Err(service.run_here().into());
    }
    if let Some(unit) = service.unit() {
        service.start(world)?;
        if let Some(joined) = &joined {
            until_signal(joined.until_online()).await??;
        }
        println!("The service {unit} is running.");
    } else if !service.is_running(world) {
        println!("Start it with:\n  {}", service.start_command());
    }
    if joined.is_some() {
        println!("Next, give it a disk:\n  bursar store-point add --server SERVER --path PATH NAME");
    }
    Ok(())
}

/// Joins, and prints the warnings.
pub(crate) async fn admit(
    world: &World,
    directory: &Path,
    settings: Settings,
    invitation: &Invitation,
    timeout: Duration,
) -> Result<Joined, JoiningError> {
    let joined = bursar_storage_server::join(world, directory, settings, invitation, timeout).await?;
    for warning in &joined.admitted.warnings {
        eprintln!("warning: {}", escape_control_in_lines(warning));
    }
    Ok(joined)
}

/// `None` if the directory has no server, or one that has not joined.
pub(crate) fn membership(world: &World, root: &Path) -> Result<Option<Membership>, JoiningError> {
    let directory = match DataDirectory::open(Arc::clone(&world.files), root) {
        Err(DirectoryError::NotInitialised(_)) => return Ok(None),
        opened => opened?,
    };
    if directory.was_excluded()? {
        return Err(JoiningError::Removed(root.to_owned()));
    }
    Ok(directory.membership(&directory.server()?)?)
}

/// As the first process of a container, a program ignores the signals that it does not handle.
async fn until_signal<T>(work: impl Future<Output = T>) -> Result<T, JoiningError> {
    let Ok(mut signals) = Signals::new() else { return Ok(work.await) };
    tokio::select! {
        done = work => Ok(done),
        signal = signals.received() => Err(JoiningError::Interrupted(signal)),
    }
}

fn settings(world: &World, arguments: &JoinServer, invitation: &Invitation) -> Result<Settings, JoiningError> {
    let ports = Ports::from_first(FIRST_PORT);
    let is_in_use =
        |port| TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
    let has_node = authority::DataDirectory::has_authority_files(world, Path::new(AUTHORITY_DIRECTORY));
    let shares_machine = has_node || is_in_use(ports.node_peer) || is_in_use(ports.node_control);

    let mut listening = arguments.listening.clone();
    let primary = match &arguments.primary_address {
        Some(address) => address.clone(),
        None => {
            let usual = if shares_machine { ports.server_control } else { ports.node_control };
            let port = listening.listen_control.as_ref().map_or(usual, Address::port);
            Address::from(std::net::SocketAddr::new(own_address(&invitation.addresses)?, port))
        }
    };
    if shares_machine {
        listening.listen_peer.get_or_insert_with(|| Address::on_all_interfaces(ports.server_peer, [&primary]));
    }
    let advertised =
        Advertised { primary, secondary: arguments.secondary_address.clone(), devices: arguments.device_address.clone() };
    Ok(storage_server::settings(&arguments.name.clone().unwrap_or_else(host_name), advertised, &listening))
}

/// The address from which this machine reaches the nodes. Connecting a UDP socket selects the route, and sends nothing.
fn own_address(nodes: &[Address]) -> Result<IpAddr, JoiningError> {
    let towards = |node: &Address| -> io::Result<IpAddr> {
        let remote = (node.host(), node.port()).to_socket_addrs()?.min_by_key(|remote| remote.is_ipv6());
        let remote = remote.ok_or(io::ErrorKind::NotFound)?;
        let any = if remote.is_ipv6() { IpAddr::from(Ipv6Addr::UNSPECIFIED) } else { Ipv4Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(remote)?;
        Ok(socket.local_addr()?.ip())
    };
    let mut found = Vec::new();
    let mut failures = Vec::new();
    for node in nodes {
        match towards(node) {
            Ok(address) => found.push(address),
            Err(error) => failures.push(format!("{node}: {error}")),
        }
    }
    // A node on this machine may be reached over loopback, which other machines cannot use.
    found.into_iter().min_by_key(IpAddr::is_loopback).ok_or_else(|| JoiningError::NoRoute(failures.join("; ")))
}
