//! The files about the objects of the cluster. They come from the node with the newest state.

use std::time::Duration;

use bursar_domain::Cursor;
use bursar_wire::{
    Client, ClientError,
    page::{PAGE_ITEMS_MAX, Page},
    query::{Consistency, ListQuery, ReadQuery},
    servers::{Server, ServerCondition},
};
use futures_util::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{
    Part, document, json_text,
    nodes::{Node, Nodes},
};

/// The path of each list in the API, its description, and whether the leader observes its objects.
const LISTS: [(&str, &str, bool); 11] = [
    ("cluster/members", "authority nodes, including removed ones", false),
    ("sites", "sites", false),
    ("destinations", "destinations", false),
    ("servers", "storage servers", true),
    ("store-points", "store points", true),
    ("moves", "moves of archives", false),
    ("drains", "drains", false),
    ("alerts", "alerts", false),
    ("operations", "operations", false),
    ("releases", "releases", false),
    ("upgrades", "upgrades", false),
];
/// The maximum number of objects in a list.
const ITEMS_MAX: usize = 10_000;
/// The maximum number of storage servers whose probe results are included.
const PROBED_SERVERS_MAX: usize = 20;
/// How long to wait for a quorum before the lists are read without one.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);

/// Also returns whether a quorum has answered.
pub(super) async fn collect(nodes: &Nodes) -> (Vec<Part>, bool) {
    let freshness =
        |node: &&Node| node.status.as_ref().map(|status| (status.stale.is_none(), status.revision.parse::<Cursor>().ok()));
    let Some(Node { client, .. }) = nodes.values().flatten().max_by_key(freshness) else { return (Vec::new(), false) };
    // Only linearizable reads have the leader's observations of storage servers.
    let has_quorum = matches!(timeout(QUORUM_TIMEOUT, client.get("cluster/level", &())).await, Ok(Ok(_)));
    let consistency = Some(if has_quorum { Consistency::Linearizable } else { Consistency::Stale });
    let read = ReadQuery { consistency, ..ReadQuery::default() };
    let first_page = ListQuery { consistency, limit: Some(PAGE_ITEMS_MAX), sort: Some("-id".to_owned()), ..ListQuery::default() };

    let lists = LISTS.map(|(path, _, is_observed)| {
        list(client, path, ListQuery { observed: is_observed.then_some(true), ..first_page.clone() })
    });
    let (lists, reachability, backups) =
        tokio::join!(join_all(lists), reachability(client, &first_page), document(client, "cluster/backups", &read));
    let listed = LISTS.into_iter().zip(lists).map(|((path, description, _), list)| part(path, description, list));
    let others = [
        part("reachability", "probe results between storage servers and their neighbours", reachability),
        part("backups", "settings and status of backups", backups),
    ];
    (listed.chain(others).collect(), has_quorum)
}

fn part(path: &str, description: &'static str, read: Result<Value, ClientError>) -> Part {
    Part { path: format!("cluster/{}.json", path.trim_start_matches("cluster/")), description, text: json_text(read) }
}

/// The newest objects of a list.
async fn list(client: &Client, path: &str, mut query: ListQuery) -> Result<Value, ClientError> {
    let mut items = Vec::new();
    loop {
        let page: Page<Value> = client.page(path, &query).await?;
        items.extend(page.items);
        query.page_token = page.next_page_token;
        if query.page_token.is_none() || items.len() >= ITEMS_MAX {
            let (node, complete) = (client.last_node().to_string(), query.page_token.is_none());
            let consistency = query.consistency;
            return Ok(
                json!({ "node": node, "revision": page.revision, "consistency": consistency, "complete": complete, "items": items }),
            );
        }
    }
}

/// The probe results of some storage servers, those that are not online first.
async fn reachability(client: &Client, query: &ListQuery) -> Result<Value, ClientError> {
    let mut servers = client.page::<Server>("servers", query).await?.items;
    servers.sort_by_key(|server| server.condition == ServerCondition::Online);
    let paths: Vec<String> =
        servers.iter().take(PROBED_SERVERS_MAX).map(|server| format!("servers/{}/reachability", server.id)).collect();
    let read = query.read();
    try_join_all(paths.iter().map(|path| document(client, path, &read))).await.map(Value::Array)
}
