//! Finds the authority nodes: those with the URLs of the client, and the members that these know.

use std::{collections::BTreeMap, time::Duration};

use bursar_wire::{Client, ClientError, client::NodeUrl, query::ReadQuery, status::Status};
use futures_util::future::join_all;

use super::reason;
use crate::member_urls;

/// A node that answers.
pub(super) struct Node {
    /// A client of this node only.
    pub client: Client,
    /// `None` if the node answers with an error. Other requests may still succeed.
    pub status: Option<Status>,
}

/// The nodes by their directory in the bundle, or why they cannot be asked.
pub(super) type Nodes = BTreeMap<String, Result<Node, String>>;

struct Probe {
    client: Client,
    status: Result<Status, ClientError>,
}

/// Takes at most twice the timeout. Fails if no node answers and accepts the token.
pub(super) async fn find(client: &Client, timeout: Duration) -> Result<Nodes, ClientError> {
    let mut probes = probe_all(client, client.nodes(), timeout).await?;
    if !probes.iter().any(Probe::is_usable) {
        return Err(first_error(probes));
    }
    let mut members = BTreeMap::new();
    for Probe { client: asked, status } in &probes {
        for member in status.iter().flat_map(|status| &status.members) {
            members.insert(member.id, member_urls::of_member(client.nodes(), asked.last_node().is_secure(), &member.api_address));
        }
    }
    let further: Vec<NodeUrl> = members.values().flatten().filter(|url| !client.nodes().contains(url)).cloned().collect();
    probes.extend(probe_all(client, &further, timeout).await?);

    let mut nodes = Nodes::new();
    for (number, probe) in (1_u32..).zip(probes) {
        let member = members.iter().find(|(_, url)| url.as_ref() == Ok(probe.client.last_node())).map(|(id, _)| *id);
        let id = probe.status.as_ref().map(|status| status.node.id).ok().or(member);
        let name = id.map_or_else(|| format!("url-{number}"), directory);
        // A node's own address is probed last. It is preferred, because a proxy may lead to another node each time.
        if probe.status.is_ok() || !nodes.contains_key(&name) {
            nodes.insert(name, probe.into_node());
        }
    }
    for (id, url) in members {
        // Also a member at whose address another node answers.
        nodes
            .entry(directory(id))
            .or_insert_with(|| Err(url.map_or_else(str::to_owned, |url| format!("another node answers at {url}"))));
    }
    Ok(nodes)
}

fn directory(node: u64) -> String {
    format!("node-{node}")
}

async fn probe_all(client: &Client, urls: &[NodeUrl], timeout: Duration) -> Result<Vec<Probe>, ClientError> {
    let clients: Vec<Client> = urls.iter().map(|url| client.for_single_node(url.clone(), timeout)).collect::<Result<_, _>>()?;
    Ok(join_all(clients.into_iter().map(Probe::of)).await)
}

/// The first error that a node has answered with, or else the failures of all connections.
fn first_error(probes: Vec<Probe>) -> ClientError {
    let mut unreachable = Vec::new();
    for error in probes.into_iter().filter_map(|probe| probe.status.err()) {
        match error {
            ClientError::Unreachable { failures } => unreachable.extend(failures),
            error => return error,
        }
    }
    ClientError::Unreachable { failures: unreachable }
}

impl Probe {
    async fn of(client: Client) -> Self {
        let status = client.get("status", &ReadQuery::stale()).await.and_then(|answer| answer.json());
        Self { client, status }
    }

    fn is_usable(&self) -> bool {
        match &self.status {
            Ok(_) => true,
            Err(ClientError::Problem { problem, .. }) => !matches!(problem.status, 401 | 403),
            Err(_) => false,
        }
    }

    fn into_node(self) -> Result<Node, String> {
        match self.status {
            Err(error @ ClientError::Unreachable { .. }) => Err(reason(&error)),
            status => Ok(Node { client: self.client, status: status.ok() }),
        }
    }
}
