//! `bursar setup`: makes one machine a working fleet.
//!
//! The steps are those of the manual. Each looks at what exists and does only what is missing, so the command can be repeated, also
//! after an interruption.

mod administrator;
mod error;
mod questions;
mod storage;

use std::{
    fs,
    net::ToSocketAddrs,
    path::{Path, PathBuf},
    time::Duration,
};

use bursar_net::{
    Address,
    shell::{quoted, quoted_path},
};
use bursar_wire::client::{Client, ClientConfig, ClientParts, NodeUrl};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{
    World,
    arguments::{Addresses, additions::Setup},
    authority::{self, CA_FILE, CommandError, Config, DataDirectory, Founding, LOCK_FILE, found},
    directory_owner::Owner,
    service::{AUTHORITY_DIRECTORY, Ports, STORAGE_DIRECTORY, Service},
};
pub use error::SetupError;

/// Timeout of each step that waits for a process.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// This machine, with its two processes.
struct Machine<'m> {
    world: &'m World,
    node: Service,
    server: Service,
}

/// `bursar setup`
pub async fn run(world: &World, arguments: &Setup) -> Result<(), SetupError> {
    let mut machine = Machine::of(world, arguments.dir.as_deref())?;
    let existing = machine.node_config()?;
    let host = questions::host(arguments.address.as_deref(), existing.as_ref().map(|config| config.advertised.api.host()))?;
    // A machine without a node has no store point, so it is asked for before anything is created.
    let mut path = arguments.store_point.clone();
    if path.is_none() && existing.is_none() {
        path = Some(questions::store_point()?);
    }
    let config = match existing {
        Some(config) => config,
        None => machine.found_cluster(&host, Ports::from_first(arguments.first_port)).await?,
    };
    let ports = Ports::from_first(config.advertised.peer.port().min(Ports::FIRST_MAX));

    let url = machine.start_node(&config.advertised.api).await?;
    let login = administrator::log_in(&machine, &url).await?;
    let server = storage::ensure_server(&mut machine, &login.client, &arguments.destination, &host, ports).await?;
    storage::ensure_store_point(&mut machine, &login.client, &server, path).await?;
    let password_file = administrator::ensure_user(&machine, &login.client, &arguments.user).await?;

    let destination = storage::destination_name(&login.client, &server).await?;
    if !destination.eq_ignore_ascii_case(&arguments.destination) {
        eprintln!("note: the storage server belongs to the destination “{destination}” already");
    }
    let console = format!("{url}/console/");
    let next =
        format!("bursar device add laptop --destination {} --out laptop --schedule daily --path /home", quoted(&destination));
    if arguments.json {
        let document = json!({
            "url": url.to_string(), "console": console, "user": password_file.as_ref().map(|_| &arguments.user), "password_file": password_file,
            "context": login.context, "destination": destination, "ca_file": machine.ca_file(),
            "authority_directory": machine.node.directory, "storage_directory": machine.server.directory,
        });
        println!("{document:#}");
        return Ok(());
    }
    println!("This machine is ready for backups.");
    println!("  web console  {console}");
    if let Some(file) = password_file {
        println!("  user         {}, with the password in {}", arguments.user, file.display());
    }
    println!("  command line logged in, with the context “{}”", login.context);
    if machine.node.unit().is_none() {
        let [node, server] = [&machine.node, &machine.server].map(|service| quoted_path(&service.directory.join(LOCK_FILE)));
        println!("  processes    in the background, until a reboot or: kill $(cat {node}) $(cat {server})");
    }
    println!("Next, add a device:\n  {next}");
    Ok(())
}

impl<'m> Machine<'m> {
    fn of(world: &'m World, folder: Option<&Path>) -> Result<Self, SetupError> {
        let (node, server) = match folder {
            Some(folder) => {
                let created = fs::create_dir_all(folder).and_then(|()| fs::canonicalize(folder));
                let folder = created.map_err(SetupError::io("create", folder))?;
                (folder.join("authority"), folder.join("storage"))
            }
            None => (AUTHORITY_DIRECTORY.into(), STORAGE_DIRECTORY.into()),
        };
        let node = Service::new(Owner::AuthorityNode, &node);
        let server = Service::new(Owner::StorageServer, &server);
        if folder.is_none() {
            if node.unit().is_none() || server.unit().is_none() {
                return Err(SetupError::NoServices);
            }
            if !rustix::process::geteuid().is_root() {
                return Err(SetupError::NotRoot);
            }
        }
        Ok(Self { world, node, server })
    }

    /// `None` if the machine has no node yet.
    fn node_config(&self) -> Result<Option<Config>, SetupError> {
        if !DataDirectory::exists(self.world, &self.node.directory)? {
            // A second cluster would know nothing of its archives.
            if crate::joining::membership(self.world, &self.server.directory)?.is_some() {
                return Err(SetupError::ServerOfAnotherFleet(self.server.directory.clone()));
            }
            return Ok(None);
        }
        Ok(Some(DataDirectory::read_config(&*self.world.files, &self.node.directory)?))
    }

    async fn found_cluster(&self, host: &str, ports: Ports) -> Result<Config, SetupError> {
        let at = |port| Address::new(host, port).expect("the host was parsed");
        let Ports { node_peer, api, node_control, server_peer, transfer, server_control } = ports;
        self.require_own_address(&[node_peer, api, node_control, server_peer, transfer, server_control].map(at)).await?;
        if (host, api).to_socket_addrs().is_ok_and(|mut found| found.all(|address| address.ip().is_loopback())) {
            eprintln!("warning: {host} is a loopback address here. Check that other machines can reach this one under that name");
        }
        let addresses = Addresses {
            peer_address: at(node_peer),
            api_address: at(api),
            control_address: Some(at(node_control)),
            listen_peer: None,
            listen_api: None,
            listen_control: None,
        };
        let config = authority::config(&addresses).map_err(CommandError::from)?;
        let founding = Founding { world: self.world, directory: &self.node.directory, config: config.clone(), license_key: None };
        let founded = found(founding).map_err(CommandError::from)?;
        eprintln!("initialised cluster {}", founded.cluster);
        Ok(config)
    }

    /// The addresses go into certificates and the ledger, so a mistake must show before they do.
    async fn require_own_address(&self, addresses: &[Address]) -> Result<(), SetupError> {
        const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
        let network = &self.world.network;
        for address in addresses {
            let everywhere = Address::on_all_interfaces(address.port(), [address]);
            let listener = network.bind(&everywhere).await.map_err(|source| SetupError::Port { port: address.port(), source })?;
            let reached =
                tokio::time::timeout(CONNECT_TIMEOUT, async { tokio::try_join!(network.connect(address), listener.accept()) });
            let reason = match reached.await {
                Ok(Ok(_)) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(_elapsed) => format!("no connection arrived within {} s", CONNECT_TIMEOUT.as_secs()),
            };
            return Err(SetupError::Address { address: address.clone(), reason });
        }
        Ok(())
    }

    /// Returns its URL when it is ready.
    async fn start_node(&mut self, api: &Address) -> Result<NodeUrl, SetupError> {
        self.node.start(self.world)?;
        let url: NodeUrl = format!("https://{api}").parse().expect("an address is a valid authority of a URL");
        let config = ClientConfig { timeout: Duration::from_secs(2), ..ClientConfig::new(vec![url.clone()], None) };
        let client = Client::new(config, self.client_parts()?)?;
        self.wait_until("the authority node is not ready", async || Ok(client.probe("/readyz").await.is_ok())).await?;
        eprintln!("the authority node runs at {url}");
        Ok(url)
    }

    fn ca_file(&self) -> PathBuf {
        self.node.directory.join(CA_FILE)
    }

    fn client_parts(&self) -> Result<ClientParts, SetupError> {
        let file = self.ca_file();
        let pem = fs::read(&file).map_err(SetupError::io("read", &file))?;
        ClientParts::real_trusting(&pem).map_err(|error| SetupError::io("read", &file)(std::io::Error::other(error)))
    }

    /// Polls a condition. Fails with `problem` at the timeout, and at once if a process has ended.
    async fn wait_until(
        &mut self,
        problem: &'static str,
        holds: impl AsyncFn() -> Result<bool, SetupError>,
    ) -> Result<(), SetupError> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            self.node.keep_alive(self.world)?;
            self.server.keep_alive(self.world)?;
            if holds().await? {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(SetupError::Timeout(problem));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
