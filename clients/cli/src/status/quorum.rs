//! Quick check for a quorum before a command that needs one.

use std::{pin::pin, time::Duration};

use bursar_wire::{
    Client, ClientError,
    client::NodeUrl,
    problem::code::{LEADER_UNREACHABLE, NO_LEADER, NO_QUORUM},
    query::ReadQuery,
    status::Status,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{select, time::timeout};

use super::report::{MemberProbe, distance, first_status, is_token_refused, probe_member, reachable_voters};
use crate::{
    advice::Advice,
    failure::{Cause, Exit, Failure},
    member_urls,
};

/// How long to wait for a linearizable read before probing the members.
const READ_TIMEOUT: Duration = Duration::from_millis(600);
/// The timeout for probing a member.
const MEMBER_TIMEOUT: Duration = Duration::from_millis(900);
/// The path of the cheapest linearizable read.
const QUORUM_READ: &str = "cluster/level";

/// Prepares a client for a command that needs a quorum. With `--timeout`, its requests wait for a quorum for that time. Without,
/// this function fails within two seconds if there is none.
pub(crate) async fn prepare(client: Client, timeout: Option<Duration>) -> Result<Client, Failure> {
    if timeout.is_some() {
        return Ok(client.waiting_for_quorum()?);
    }
    check_quorum(&client).await?;
    Ok(client)
}

/// Fails within two seconds if there is no quorum. As long as enough voters are reachable, waits until they have elected a
/// leader. Also fails if the nodes refuse the token. Ignores all other errors: the command itself reports them.
async fn check_quorum(client: &Client) -> Result<(), Failure> {
    let first_node = client.last_node().clone();
    let query = ReadQuery::default();
    let mut read = pin!(client.get(QUORUM_READ, &query));
    loop {
        match timeout(READ_TIMEOUT, &mut read).await {
            Ok(Err(error)) if lacks_quorum(&error) => return probe_members(client).await.map(drop),
            Ok(_) => return Ok(()),
            Err(_elapsed) => {}
        }
        select! {
            _ = &mut read => return Ok(()),
            first_reachable = probe_members(client) => match first_reachable? {
                // The first node does not respond or has no leader, but another one does.
                Some(node) if node != first_node && *client.last_node() == first_node => {
                    client.start_with(&node);
                    read.set(client.get(QUORUM_READ, &query));
                }
                _ => {}
            },
        }
    }
}

/// Makes the client start with a reachable node, so that an unreachable one does not delay commands that need no quorum. Returns
/// `None` if there is only one node, or if no node is reachable.
pub(crate) async fn prefer_reachable_node(client: &Client) -> Option<NodeUrl> {
    if client.nodes().len() < 2 {
        return None;
    }
    let (_, node) = first_status(client).await.ok()?;
    client.start_with(&node);
    Some(node)
}

fn lacks_quorum(error: &ClientError) -> bool {
    let codes = [NO_QUORUM, NO_LEADER, LEADER_UNREACHABLE];
    matches!(error, ClientError::Problem { problem, .. } if codes.contains(&problem.code.as_str()))
}

/// Probes all members and fails if too few voters are reachable. Returns a node with a quorum, or else the one that
/// responded first. Does not fail if a node has had a quorum recently, or if members cannot be probed from this machine.
async fn probe_members(client: &Client) -> Result<Option<NodeUrl>, Failure> {
    let (status, node) = match first_status(client).await {
        Ok(reported) => reported,
        Err(error) if is_token_refused(&error) => return Err(error.into()),
        Err(_) => return Ok(None),
    };
    let addresses = status.members.iter().map(|member| member.api_address.as_str());
    if status.stale.is_none() || !member_urls::are_reached_directly(client.nodes(), addresses) {
        return Ok(Some(node));
    }
    let others = status.members.iter().filter(|member| member.id != status.node.id);
    let (is_secure, timeout) = (node.is_secure(), MEMBER_TIMEOUT + distance(&status));
    let mut reports = FuturesUnordered::new();
    for member in others {
        reports.push(async move { (member, probe_member(client, is_secure, member, timeout).await) });
    }
    let mut probes = Vec::new();
    while let Some((member, reported)) = reports.next().await {
        let url = member_urls::of_member(client.nodes(), is_secure, &member.api_address)
            .ok()
            .filter(|url| client.nodes().contains(url));
        if url.is_some() && reported.as_ref().is_ok_and(|reported| reported.stale.is_none()) {
            return Ok(url);
        }
        probes.push(MemberProbe::of(member.id, &reported));
    }
    probes.push(MemberProbe::reachable(status.node.id, &status));
    probes.sort_by_key(|probe| probe.id);
    let reachable = reachable_voters(&status, &probes);
    let is_known = !status.node.voters.is_empty() && probes.iter().all(|probe| probe.reachable.is_some());
    if is_known && reachable < status.fault_tolerance.quorum {
        return Err(failure(&status, &probes, reachable));
    }
    Ok(Some(node))
}

fn failure(status: &Status, probes: &[MemberProbe], reachable: u32) -> Failure {
    let (voters, quorum) = (status.fault_tolerance.voters, status.fault_tolerance.quorum);
    let cause = Cause::NoQuorum(format!("{reachable} of {voters} voters reachable, {quorum} needed"));
    let details = probes.iter().map(|probe| {
        let address = status.members.iter().find(|member| member.id == probe.id).map(|member| member.api_address.as_str());
        let answer = match (probe.reachable, probe.detail.as_deref()) {
            (Some(true), _) if probe.repairs_log => {
                "does not count: the end of its log was damaged, and it needs all other voters to restore that".to_owned()
            }
            (Some(true), _) => "reachable".to_owned(),
            (_, detail) => format!("unreachable: {}", detail.unwrap_or("unknown reason")),
        };
        format!("authority node {} at {}: {answer}", probe.id, address.unwrap_or("an unknown address"))
    });
    Failure { details: details.collect(), ..Failure::new(Exit::NoQuorum, cause, "bursar status") }.with_hint(Advice::StartMembers)
}
