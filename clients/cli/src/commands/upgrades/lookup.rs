//! Finds upgrades, and reads them.

use bursar_wire::{
    Client, ClientError,
    cluster::Member,
    query::{ListQuery, ReadQuery},
    upgrades::{Upgrade, UpgradeSummary},
};

use crate::{
    commands::releases::without_v,
    failure::{Exit, Failure},
    object::ApiObject,
    options::VersionOptions,
    session::Session,
};

/// The last upgrade, if there is one. Only the last one can be unfinished.
async fn last(client: &Client, version: &VersionOptions) -> Result<Option<UpgradeSummary>, ClientError> {
    let query = ListQuery { limit: Some(1), sort: Some("-id".to_owned()), ..version.list_query() };
    let page = client.page::<UpgradeSummary>(UpgradeSummary::PATH, &query).await?;
    Ok(page.items.into_iter().next())
}

/// The upgrade that is not finished, if there is one.
pub(crate) async fn unfinished(client: &Client, version: &VersionOptions) -> Result<Option<UpgradeSummary>, ClientError> {
    Ok(last(client, version).await?.filter(|upgrade| !upgrade.phase.is_finished()))
}

/// Finds an upgrade by ID or version. Without a reference, finds the current or last one.
pub(super) async fn find(
    session: &Session<'_>,
    version: &VersionOptions,
    upgrade: Option<&str>,
) -> Result<UpgradeSummary, Failure> {
    if let Some(upgrade) = upgrade {
        return session.find_in(version, without_v(upgrade)).await;
    }
    let missing = || Failure::new(Exit::NotFound, "There is no upgrade yet.", "bursar release list");
    last(&session.client, version).await?.ok_or_else(missing)
}

/// Finds the upgrade to change by ID or version. Without a reference, finds the one that is not finished.
pub(super) async fn find_current(session: &Session<'_>, upgrade: Option<&str>) -> Result<UpgradeSummary, Failure> {
    if let Some(upgrade) = upgrade {
        return session.find(without_v(upgrade)).await;
    }
    let found = unfinished(&session.client, &VersionOptions::default()).await;
    let found = found.map_err(|error| Failure::from(error).for_lookup("look up the current upgrade"))?;
    found.ok_or_else(|| Failure::new(Exit::NotFound, "No upgrade is in progress.", UpgradeSummary::LIST))
}

/// Reads an upgrade from the leader, if the client knows its URL. Only the leader knows whether the upgrade waits for authority
/// nodes that do not respond.
pub(super) struct UpgradeReader {
    path: String,
    /// The leader, as of the last answer.
    leader: Option<u64>,
}

impl UpgradeReader {
    pub fn new(upgrade: &UpgradeSummary) -> Self {
        Self { path: upgrade.api_path(), leader: None }
    }

    pub async fn read(&mut self, client: &Client, query: &ReadQuery) -> Result<Upgrade, ClientError> {
        let answer = client.get(&self.path, query).await?;
        if answer.leader == self.leader {
            return answer.json();
        }
        self.leader = answer.leader;
        let is_from_other_node = match answer.leader {
            Some(leader) if client.nodes().len() > 1 => prefer_node(client, leader).await,
            _ => false,
        };
        if is_from_other_node { client.get(&self.path, query).await?.json() } else { answer.json() }
    }
}

/// Makes the client start its requests with this authority node. Returns whether it started with another one before.
async fn prefer_node(client: &Client, node: u64) -> bool {
    let path = format!("{}/{node}", Member::PATH);
    let member = client.get(&path, &ReadQuery::default()).await.and_then(|answer| answer.json::<Member>());
    let Ok(member) = member else { return false };
    let Some(url) = client.nodes().iter().find(|url| url.authority() == member.api_address) else { return false };
    let is_other = url != client.last_node();
    client.start_with(url);
    is_other
}
