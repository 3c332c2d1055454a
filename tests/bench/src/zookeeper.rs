//! ZooKeeper: an ensemble of three servers, with or without TLS between them and authenticated clients.

mod client;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail, ensure};

use self::client::{Client, mode};
use crate::{
    certificates::Certificates,
    environment::output,
    processes::{RunDirectory, Server, free_ports, log_tail},
    system::{Connector, NODES, OBJECTS, RequestError, System, TIMEOUT, until_ok, within},
    values::Values,
};

/// The JAR files that a server without the admin server loads, by their names in Debian.
const LIBRARIES: [&str; 12] = [
    "zookeeper",
    "zookeeper-jute",
    "slf4j-api",
    "slf4j-simple",
    "metrics-core",
    "snappy-java",
    "commons-io",
    "netty-buffer",
    "netty-codec",
    "netty-common",
    "netty-handler",
    "netty-transport",
];

const JVM_OPTIONS: [&str; 4] = [
    // A fixed heap, because the default depends on the machine's memory. The data needs a small part of it.
    "-Xms512m",
    "-Xmx512m",
    // A killed JVM would leave a file in /tmp.
    "-XX:-UsePerfData",
    // During an election, a server logs a warning for every connection. That would prolong the failover.
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
];

/// A running ZooKeeper ensemble.
pub struct ZooKeeper {
    servers: Vec<Server>,
    nodes: Vec<Node>,
    is_secure: bool,
    /// Last, so that the data is deleted after the processes have ended.
    _directory: RunDirectory,
}

/// The files and the address of a server.
struct Node {
    libraries: PathBuf,
    configuration: PathBuf,
    client_address: String,
    log: PathBuf,
}

impl Node {
    fn start(&self) -> Result<Server> {
        let mut command = java(&self.libraries)?;
        command.args(JVM_OPTIONS).arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(&self.configuration);
        Server::spawn(&mut command, &self.log)
    }
}

/// A JVM with ZooKeeper on its class path.
fn java(libraries: &Path) -> Result<Command> {
    let jars = LIBRARIES.map(|name| libraries.join(format!("{name}.jar")));
    if let Some(missing) = jars.iter().find(|jar| !jar.exists()) {
        bail!("cannot find {}. Set --zookeeper, or leave ZooKeeper out with --only bursar,etcd", missing.display());
    }
    let mut command = Command::new("java");
    // The JVM also reads options from the environment, so start it with an empty one.
    command.env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path))).arg("-cp").arg(env::join_paths(jars)?);
    Ok(command)
}

impl ZooKeeper {
    /// The version of the JAR files in `libraries`.
    pub fn version(libraries: &Path) -> Result<String> {
        let line = output(java(libraries)?.arg("org.apache.zookeeper.version.VersionInfoMain"))?;
        let version = line.split(' ').skip_while(|word| *word != "version").nth(1);
        version.map(str::to_owned).with_context(|| format!("`{line}` has no version of ZooKeeper"))
    }

    /// Starts an ensemble with its data below `data`, waits for a leader, and creates the znodes.
    pub async fn start(libraries: &Path, data: &Path, is_secure: bool) -> Result<Self> {
        let directory = RunDirectory::new(data, "zookeeper")?;
        let tls = if is_secure { tls_configuration(directory.path())? } else { String::new() };
        let ports = free_ports(3 * NODES)?;
        let (client_ports, peer_ports) = ports.split_at(NODES);
        let mut nodes = Vec::with_capacity(NODES);
        for (id, client_port) in (1..).zip(client_ports) {
            let data = directory.path().join(format!("node{id}"));
            let node = Node {
                libraries: libraries.to_owned(),
                configuration: data.join("zoo.cfg"),
                client_address: format!("127.0.0.1:{client_port}"),
                log: directory.path().join(format!("node{id}.log")),
            };
            fs::create_dir(&data)
                .and_then(|()| fs::write(data.join("myid"), format!("{id}\n")))
                .and_then(|()| fs::write(&node.configuration, configuration(&data, *client_port, peer_ports) + &tls))
                .with_context(|| format!("cannot write to {}", data.display()))?;
            nodes.push(node);
        }

        let servers = nodes.iter().map(Node::start).collect::<Result<_>>()?;
        let zookeeper = Self { servers, nodes, is_secure, _directory: directory };
        zookeeper.fill().await.with_context(|| log_tail(&zookeeper.nodes[0].log))?;
        Ok(zookeeper)
    }

    async fn fill(&self) -> Result<()> {
        self.leader().await?;
        let mut client = within(TIMEOUT, self.connector().connect(0)).await?;
        let mut values = Values::new();
        for object in 0..OBJECTS {
            within(TIMEOUT, client.create(object, &values.value())).await.context("cannot create the znodes")?;
        }
        Ok(())
    }

    /// The leader, if all servers are serving.
    async fn reported_leader(&self) -> Result<usize> {
        let mut leaders = Vec::new();
        for (index, node) in self.nodes.iter().enumerate() {
            if mode(&node.client_address).await?.with_context(|| format!("node {index} is not serving"))? == "leader" {
                leaders.push(index);
            }
        }
        ensure!(leaders.len() == 1, "{} nodes report that they are the leader", leaders.len());
        Ok(leaders[0])
    }
}

/// The file zoo.cfg. `peer_ports` has a quorum port and an election port for each server. The times are those of ZooKeeper's
/// zoo_sample.cfg. The limit of connections from one address is lifted, because its default of 60 is below the load.
fn configuration(data: &Path, client_port: u16, peer_ports: &[u16]) -> String {
    let mut text = format!(
        "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={}\nclientPortAddress=127.0.0.1\nclientPort={client_port}\n\
         maxClientCnxns=0\nadmin.enableServer=false\n",
        data.display()
    );
    for (id, ports) in (1..).zip(peer_ports.chunks(2)) {
        text += &format!("server.{id}=127.0.0.1:{}:{}\n", ports[0], ports[1]);
    }
    text
}

/// The lines of zoo.cfg for mutual TLS between the servers. It writes their certificates to `directory`.
fn tls_configuration(directory: &Path) -> Result<String> {
    let Certificates { authority, certificate, key } = Certificates::write(directory)?;
    let key_store = directory.join("key-store.pem");
    fs::write(&key_store, [fs::read(key)?, fs::read(certificate)?].concat()).context("cannot write the key store")?;
    Ok(format!(
        "sslQuorum=true\nssl.quorum.keyStore.location={}\nssl.quorum.keyStore.type=PEM\n\
         ssl.quorum.trustStore.location={}\nssl.quorum.trustStore.type=PEM\n",
        key_store.display(),
        authority.display(),
    ))
}

impl System for ZooKeeper {
    type Connector = ZooKeeperConnector;

    fn connector(&self) -> ZooKeeperConnector {
        ZooKeeperConnector {
            addresses: self.nodes.iter().map(|node| node.client_address.clone()).collect(),
            is_secure: self.is_secure,
        }
    }

    fn servers(&self) -> &[Server] {
        &self.servers
    }

    async fn leader(&self) -> Result<usize> {
        until_ok("ZooKeeper has a leader", TIMEOUT, async || self.reported_leader().await).await
    }

    fn kill(&mut self, node: usize) -> Result<()> {
        self.servers[node].kill()
    }

    fn restart(&mut self, node: usize) -> Result<()> {
        self.servers[node] = self.nodes[node].start()?;
        Ok(())
    }
}

/// Opens client connections to ZooKeeper.
#[derive(Clone)]
pub struct ZooKeeperConnector {
    addresses: Vec<String>,
    is_secure: bool,
}

impl Connector for ZooKeeperConnector {
    type Client = Client;

    async fn connect(&self, node: usize) -> Result<Client, RequestError> {
        let mut client = Client::connect(&self.addresses[node]).await?;
        if self.is_secure {
            client.authenticate().await?;
        }
        Ok(client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_listen_on_loopback_and_keep_syncing() {
        let text = configuration(Path::new("/data"), 9, &[1, 2, 3, 4, 5, 6]);
        assert!(text.ends_with("server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\nserver.3=127.0.0.1:5:6\n"), "{text}");
        assert!(text.contains("clientPortAddress=127.0.0.1\nclientPort=9\n") && text.contains("admin.enableServer=false"));
        assert!(!text.contains("forceSync") && !JVM_OPTIONS.concat().contains("forceSync"));
    }

    #[test]
    fn missing_library_is_named() {
        let directory = tempfile::tempdir().unwrap();
        assert!(ZooKeeper::version(directory.path()).unwrap_err().to_string().contains("zookeeper.jar. Set --zookeeper"));
    }
}
