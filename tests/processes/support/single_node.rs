//! A cluster of one authority node, created with the operators' commands.

use std::{
    path::Path,
    process::{Command, Output},
};

use bursar_wire::{
    Secret,
    client::{Change, Client, ClientConfig, ClientParts, NodeUrl},
    tokens::{IssueToken, IssuedToken},
};
use tempfile::TempDir;

use super::{BURSAR, Fleet, Node, leftovers, members::NodeAddresses, stderr_of, write_private};

/// The id of the first node of a cluster.
const FIRST: u64 = 1;

impl Fleet {
    /// A new running cluster of one node with an administrator. Its API uses plain HTTP.
    pub async fn single_node() -> Self {
        let mut fleet = Self::single_node_never_started();
        fleet.restart(FIRST);
        fleet.create_administrator().await;
        fleet
    }

    /// Like `single_node`, before the first start.
    pub fn single_node_never_started() -> Self {
        let mut fleet = Self::initialised(NodeAddresses::free);
        let node = fleet.node_mut(FIRST);
        serve_plain_http(&node.dir);
        node.api = node.api.replace("https://", "http://");
        fleet
    }

    /// A new running cluster of one node with an administrator, at given addresses.
    pub async fn single_node_at(addresses: NodeAddresses) -> Self {
        let mut fleet = Self::initialised(|_| addresses);
        fleet.restart(FIRST);
        fleet.create_administrator().await;
        fleet
    }

    fn initialised(addresses: impl FnOnce(&Path) -> NodeAddresses) -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let (addresses, dir) = (addresses(folder.path()), folder.path().join("node"));
        let made = run_init(&addresses, &dir, &[]);
        assert!(made.status.success(), "`authority init` failed: {}", stderr_of(&made));
        Self::of_first(folder, Node::member(addresses, &dir))
    }

    /// The cluster of an initialised first node. It has no administrator yet.
    pub fn of_first(folder: TempDir, first: Node) -> Self {
        leftovers::register_folder(folder.path());
        let token_file = folder.path().join("token");
        Self { folder, token: String::new(), token_file, nodes: vec![first] }
    }

    /// Creates the first administrator.
    pub async fn create_administrator(&mut self) {
        self.wait_until_ready(FIRST).await;
        self.token = issue_first_token(self.node(FIRST)).await;
        write_private(&self.token_file, &self.token);
    }
}

/// Runs `authority init` with additional environment variables.
pub fn run_init(addresses: &NodeAddresses, dir: &Path, environment: &[(&str, &str)]) -> Output {
    let mut command = Command::new(BURSAR);
    command.args(["authority", "init"]).args(addresses.arguments()).arg("--dir").arg(dir).envs(environment.iter().copied());
    command.output().expect("the program starts")
}

/// Enables plain HTTP on loopback, as the demo does.
fn serve_plain_http(dir: &Path) {
    let file = dir.join("bursar.toml");
    let settings = std::fs::read_to_string(&file).expect("the settings");
    let (off, on) = ("plain_http_on_loopback = false", "plain_http_on_loopback = true");
    assert!(settings.contains(off), "{settings}");
    std::fs::write(&file, settings.replace(off, on)).expect("the settings");
}

/// Issues the first administrator's token with the setup secret.
async fn issue_first_token(node: &Node) -> String {
    let secret = std::fs::read_to_string(node.dir.join("setup-secret")).expect("the setup secret");
    let request = IssueToken {
        name: "test".into(),
        expires_at: None,
        setup_secret: Some(Secret::new(secret)),
        service: false,
        grants: None,
    };
    let url: NodeUrl = node.api.parse().expect("a URL");
    let trust = url.is_secure().then(|| node.trust());
    let client = Client::new(ClientConfig::new(vec![url], None), ClientParts::real(trust)).expect("a client of the node's URL");
    let answer = client.post("tokens", &request, Change::default()).await.expect("an administrator");
    answer.json::<IssuedToken>().expect("a token").secret.expose().to_owned()
}
