//! Nodes that join and leave a cluster.

use std::{
    fs,
    path::Path,
    process::{Command, Output, Stdio},
};

use bursar_wire::{
    cluster::{IssuedInvitation, MemberIntent},
    status::Status,
};

use super::{BURSAR, Fleet, Node, TIMEOUT, free_addresses, stderr_of, until, write_private};

/// The addresses and the network namespace of a node.
pub struct NodeAddresses {
    pub peer: String,
    pub api: String,
    pub control: String,
    /// The network namespace of the node, if it has its own.
    pub namespace: Option<String>,
}

impl NodeAddresses {
    /// Free addresses on this machine. They stay reserved as long as the directory exists.
    pub fn free(folder: &Path) -> Self {
        let [peer, api, control] = free_addresses(folder);
        Self { peer, api, control, namespace: None }
    }

    /// The arguments of `init` and `join` for these addresses.
    pub fn arguments(&self) -> [&str; 12] {
        let Self { peer, api, control, .. } = self;
        [
            "--peer-address",
            peer,
            "--listen-peer",
            peer,
            "--api-address",
            api,
            "--listen-api",
            api,
            "--control-address",
            control,
            "--listen-control",
            control,
        ]
    }
}

impl Fleet {
    /// Issues an invitation for one machine. Returns its join token.
    pub fn invite(&self, seconds: u64) -> String {
        let invitation = self.run_command(["cluster", "invite", "--expires-in", &seconds.to_string(), "-o", "json"]);
        assert!(invitation.status.success(), "{}", stderr_of(&invitation));
        let invitation: IssuedInvitation = serde_json::from_slice(&invitation.stdout).expect("an invitation as JSON");
        invitation.join_token.expose().to_owned()
    }

    /// Joins with a token. Returns the node, not started yet, or the output of the failed command.
    pub fn join(&self, name: &str, token: &str) -> Result<Node, Output> {
        self.join_at(NodeAddresses::free(self.folder()), name, token)
    }

    /// Like `join`, with given addresses.
    pub fn join_at(&self, addresses: NodeAddresses, name: &str, token: &str) -> Result<Node, Output> {
        let output = self.try_to_join(&addresses, name, token, &[]);
        if output.status.success() { Ok(Node::member(addresses, &self.folder().join(name))) } else { Err(output) }
    }

    /// Runs `authority join` with additional environment variables.
    pub fn try_to_join(&self, addresses: &NodeAddresses, name: &str, token: &str, environment: &[(&str, &str)]) -> Output {
        self.try_to_join_for(TIMEOUT.as_secs(), addresses, name, token, environment)
    }

    /// Like `try_to_join`, with a timeout in seconds.
    pub fn try_to_join_for(
        &self,
        seconds: u64,
        addresses: &NodeAddresses,
        name: &str,
        token: &str,
        environment: &[(&str, &str)],
    ) -> Output {
        let (dir, token_file) = (self.folder().join(name), self.folder().join(format!("{name}.token")));
        write_private(&token_file, token);
        Command::new(BURSAR)
            .args(["authority", "join", "--timeout", &seconds.to_string()])
            .args(addresses.arguments())
            .args(["--dir".as_ref(), dir.as_os_str(), "--token-file".as_ref(), token_file.as_os_str()])
            .envs(environment.iter().copied())
            .stdin(Stdio::null())
            .output()
            .expect("the program starts")
    }

    /// Adds a node initialised by `bursar authority join` to this fleet, and starts it.
    pub fn add_node(&mut self, node: Node) -> u64 {
        let id = node.id;
        self.nodes.push(node);
        self.restart(id);
        id
    }

    /// Removes a node whose process has ended from this fleet, and returns it.
    pub fn remove_node(&mut self, id: u64) -> Node {
        let index = self.nodes.iter().position(|node| node.id == id).expect("a node of the fleet");
        assert!(!self.nodes[index].runs(), "authority node {id} has ended");
        self.nodes.remove(index)
    }

    /// Waits until exactly these members vote, according to a node that has applied the change.
    pub async fn until_voting(&self, ids: &[u64]) {
        until("the members vote", async || {
            let status: Status = self.client().get("status", &()).await.ok()?.json().ok()?;
            let voters = status.members.iter().filter(|member| member.intent == MemberIntent::Voting).map(|member| member.id);
            (voters.eq(ids.iter().copied()) && status.members.len() == ids.len() && status.node.voters == ids).then_some(())
        })
        .await;
    }
}

impl Node {
    /// A node with an initialised data directory, not started yet.
    pub fn member(addresses: NodeAddresses, dir: &Path) -> Self {
        let identity = fs::read_to_string(dir.join("identity.toml")).expect("a member has an identity");
        let id = identity.lines().find_map(|line| line.strip_prefix("node = ")?.parse().ok()).expect("a member has a number");
        let NodeAddresses { peer, api, namespace, .. } = addresses;
        // Beside the data directory, which contains only files of the program.
        let log = dir.with_extension("node-log");
        Self {
            id,
            dir: dir.to_owned(),
            log,
            api: format!("https://{api}"),
            peer,
            program: BURSAR.into(),
            namespace,
            pid: 0,
            process: None,
        }
    }
}
