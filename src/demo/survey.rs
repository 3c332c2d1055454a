//! Checks a stopped demo before anything is created or started.

use std::{io::ErrorKind, net::TcpListener, path::Path, sync::Arc};

use bursar_agent as agent;
use bursar_domain::{ClusterId, ServerGuid};
use bursar_net::{Address, DiskFiles, FileError};
use bursar_wire::invitation::Invitation;

use super::{
    DemoError,
    instances::{self, Instance},
    pending_join::PendingJoin,
    ports::NewPorts,
    role::Role,
};
use crate::{
    World,
    arguments::Ports,
    authority::{self, Checkpoints, Config, FleetTiming, RaftTiming},
};

/// The nodes and servers of a demo, existing or to be created.
pub struct Survey {
    /// Authority nodes, ordered by number.
    pub nodes: Vec<Node>,
    /// Storage servers, ordered by number.
    pub servers: Vec<Server>,
}

/// An authority node, existing or to be created.
pub struct Node {
    pub instance: Instance,
    /// Its current or future settings.
    pub config: Config,
    /// Its cluster, if the node exists.
    pub cluster: Option<ClusterId>,
    /// The invitation of an interrupted join.
    pub invitation: Option<Invitation>,
}

/// A storage server, existing or to be created.
pub struct Server {
    pub instance: Instance,
    /// Its current or future settings.
    pub settings: agent::Settings,
    /// Its GUID, if the server exists.
    pub guid: Option<ServerGuid>,
    /// Its cluster, if it has joined one.
    pub cluster: Option<ClusterId>,
}

impl Node {
    /// The URL of its API.
    pub fn api(&self) -> String {
        format!("http://{}", self.config.advertised.api)
    }

    /// Whether its ports must not change, because other machines may know them.
    const fn has_fixed_ports(&self) -> bool {
        self.cluster.is_some() || self.invitation.is_some()
    }
}

/// Checks a demo with at least `storage_servers` storage servers, and one more at a second site if `with_offsite`. New processes get
/// ports according to `ports`.
///
/// # Errors
/// A process of the demo is running, belongs to another cluster, or has an unusable data directory.
pub fn survey(folder: &Path, ports: Ports, storage_servers: u64, with_offsite: bool) -> Result<Survey, DemoError> {
    let mut new_ports = NewPorts::new(folder, ports);
    let mut survey = Survey { nodes: Vec::new(), servers: Vec::new() };
    let (mut pids, mut is_running) = (Vec::new(), false);
    let mut instances = instances::all(folder, storage_servers)?;
    if with_offsite && !instances.iter().any(Instance::is_offsite) {
        instances.push(Instance::offsite(folder));
    }
    for instance in instances {
        let checked = match instance.role {
            Role::Authority => node(instance, &mut new_ports).map(|node| survey.nodes.push(node)),
            Role::StorageServer => server(instance, &mut new_ports).map(|server| survey.servers.push(server)),
        };
        // A locked directory has a running process, and a demo must not start over the processes of another one.
        if let Err(error) = checked {
            pids.extend(lock_holder(error)?);
            is_running = true;
        }
    }
    if is_running {
        let (folder, stopped, removed) = (folder.to_owned(), instances::stopped(folder)?, Vec::new());
        return Err(DemoError::AlreadyRunning { folder, pids, stopped, removed });
    }
    survey.require_one_cluster()?;
    Ok(survey)
}

fn node(instance: Instance, new_ports: &mut NewPorts<'_>) -> Result<Node, DemoError> {
    if !instance.is_initialised()? {
        let (invitation, config) = match PendingJoin::read(&instance)? {
            Some(PendingJoin { invitation, config }) => (Some(invitation), config),
            None => (None, new_config(new_ports.of(&instance)?)),
        };
        return Ok(Node { instance, config, cluster: None, invitation });
    }
    let opened = authority::DataDirectory::open(&World::real(), &instance.directory)?;
    let (config, cluster) = (opened.config()?, opened.identity()?.cluster);
    Ok(Node { instance, config, cluster: Some(cluster), invitation: None })
}

fn server(instance: Instance, new_ports: &mut NewPorts<'_>) -> Result<Server, DemoError> {
    if !instance.is_initialised()? {
        let settings = new_settings(&instance, new_ports.of(&instance)?);
        return Ok(Server { instance, settings, guid: None, cluster: None });
    }
    let opened = agent::DataDirectory::open(Arc::new(DiskFiles), &instance.directory)?;
    let _lock = opened.lock()?;
    let server = opened.server()?;
    let cluster = opened.membership(&server)?.map(|membership| membership.cluster);
    Ok(Server { instance, settings: server.settings, guid: Some(server.identity.guid), cluster })
}

/// The pid of the lock holder, if `error` is that a lock is held. Returns any other error.
fn lock_holder(error: DemoError) -> Result<Option<u32>, DemoError> {
    match error {
        DemoError::Directory(authority::DirectoryError::File(FileError::Locked { pid, .. }))
        | DemoError::ServerDirectory(agent::DirectoryError::File(FileError::Locked { pid, .. })) => Ok(pid),
        other => Err(other),
    }
}

impl Survey {
    /// Fails if another program listens on a port of the demo.
    pub fn require_free_ports(&self) -> Result<(), DemoError> {
        for (are_fixed, refusal) in [(true, own_ports_busy as fn(Vec<u16>) -> DemoError), (false, new_ports_busy)] {
            let mut ports = Vec::new();
            for address in self.listens(are_fixed) {
                if !is_free(address)? {
                    ports.push(address.port());
                }
            }
            if !ports.is_empty() {
                return Err(refusal(ports));
            }
        }
        Ok(())
    }

    /// Whether all nodes and servers exist.
    pub fn is_initialised(&self) -> bool {
        self.nodes.iter().all(|node| node.cluster.is_some()) && self.servers.iter().all(|server| server.guid.is_some())
    }

    /// Listening addresses of the processes whose ports are fixed, or of those whose ports may still change.
    fn listens(&self, are_fixed: bool) -> Vec<&Address> {
        let nodes = self.nodes.iter().filter(|node| node.has_fixed_ports() == are_fixed);
        let servers = self.servers.iter().filter(|server| server.guid.is_some() == are_fixed);
        let of_nodes = nodes.map(|node| &node.config.listen).flat_map(|listen| [&listen.peer, &listen.api, &listen.control]);
        let of_servers =
            servers.map(|server| &server.settings.listen).flat_map(|listen| [&listen.peer, &listen.transfer, &listen.control]);
        of_nodes.chain(of_servers).collect()
    }

    /// Fails if a node or server belongs to another cluster than the first node, because its directory was copied from elsewhere.
    fn require_one_cluster(&self) -> Result<(), DemoError> {
        let own = self.nodes.first().and_then(|node| node.cluster);
        let nodes = self.nodes.iter().map(|node| (&node.instance, node.cluster));
        let servers = self.servers.iter().map(|server| (&server.instance, server.cluster));
        match nodes.chain(servers).find(|(_, cluster)| cluster.is_some() && *cluster != own) {
            Some((instance, _)) => Err(DemoError::OtherCluster { instance: instance.clone() }),
            None => Ok(()),
        }
    }
}

fn own_ports_busy(ports: Vec<u16>) -> DemoError {
    DemoError::OwnPortsBusy { ports }
}

fn new_ports_busy(ports: Vec<u16>) -> DemoError {
    DemoError::PortsBusy { ports }
}

fn is_free(address: &Address) -> Result<bool, DemoError> {
    match TcpListener::bind((address.host(), address.port())) {
        Ok(_free) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(false),
        Err(source) => Err(DemoError::System { action: "listen on a port of the demo", source }),
    }
}

fn on_loopback(port: u16) -> Address {
    Address::new("127.0.0.1", port).expect("an address of numbers")
}

fn new_config(ports: [u16; 3]) -> Config {
    let [peer, api, control] = ports.map(on_loopback);
    Config {
        listen: authority::Listen { peer: peer.clone(), api: api.clone(), control: control.clone(), devices: None },
        advertised: authority::Advertised { peer, api, control },
        plain_http_on_loopback: true,
        raft: RaftTiming::default(),
        checkpoints: Checkpoints::default(),
        fleet: FleetTiming::default(),
    }
}

fn new_settings(instance: &Instance, ports: [u16; 3]) -> agent::Settings {
    let [peer, transfer, control] = ports.map(on_loopback);
    agent::Settings {
        name: instance.server_name(),
        advertised: agent::Advertised { primary: control.clone(), secondary: None, devices: None },
        authority: Default::default(),
        scrub: Default::default(),
        listen: agent::Listen { peer, transfer, control, devices: None },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_of_another_cluster_is_rejected() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut survey = survey(folder.path(), Ports::Customary, 2, false).expect("a new demo");
        survey.require_one_cluster().expect("no member has a cluster yet");
        survey.nodes[0].cluster = Some(ClusterId([1; 16]));
        survey.servers[1].cluster = Some(ClusterId([1; 16]));
        survey.require_one_cluster().expect("all members have the same cluster");
        survey.servers[1].cluster = Some(ClusterId([2; 16]));
        let refused = survey.require_one_cluster().expect_err("another cluster's server").to_string();
        assert!(refused.starts_with("storage server store-2 belongs to another cluster"), "{refused}");
    }
}
