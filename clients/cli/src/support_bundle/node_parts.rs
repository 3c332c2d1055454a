//! The files about one authority node. Only its own report needs a route that the first release lacks.

use bursar_domain::{Cursor, Revision};
use bursar_wire::{
    Client, ClientError,
    events::{EventLine, StreamItem},
    query::{EventsQuery, ReadQuery},
    support_bundle::NodeReport,
};
use tokio::time::timeout;

use super::{Part, document, json_text, nodes::Node, reason};
use crate::output;

const EVENTS_MAX: u64 = 1_000;
/// The public key in events that is derived from the master license key. It could be used to verify a guess.
const WITHHELD: &str = "license_key";

pub(super) async fn collect(name: &str, node: &Result<Node, String>) -> Vec<Part> {
    let part = |file: &str, description, text| Part { path: format!("{name}/{file}"), description, text };
    let node = match node {
        Ok(node) => node,
        Err(reason) => return vec![part("", "all files of the node", Err(reason.clone()))],
    };
    let (client, stale) = (&node.client, ReadQuery::stale());
    let (status, readiness, metrics, events, report) = tokio::join!(
        document(client, "status", &stale),
        client.readiness(),
        client.probe("/metrics"),
        events(node),
        report(client)
    );
    let metrics = metrics.map(|answer| String::from_utf8_lossy(&answer.body).into_owned()).map_err(|error| reason(&error));
    let reported = |text: fn(&NodeReport) -> String| report.as_ref().map(text).map_err(String::clone);
    vec![
        part("status.json", "status of the cluster as the node knows it", json_text(status)),
        part("readiness.json", "readiness checks", json_text(readiness)),
        part("metrics.txt", "metrics", metrics),
        part("events.ndjson", "recent events", events),
        part("settings.toml", "settings in effect", reported(|report| report.settings.clone())),
        part("doctor.json", "report of the doctor", reported(|report| output::json(&report.doctor) + "\n")),
        part("log.txt", "recent log lines", reported(|report| report.log.join("\n") + "\n")),
    ]
}

async fn report(client: &Client) -> Result<NodeReport, String> {
    client.get("support-bundle", &()).await.and_then(|answer| answer.json()).map_err(|error| match error {
        ClientError::Problem { problem, .. } if problem.status == 404 => {
            "the node runs an older version: get this on its machine".to_owned()
        }
        error => reason(&error),
    })
}

/// The last events, one per line.
async fn events(node: &Node) -> Result<String, String> {
    let head = node.status.as_ref().and_then(|status| status.revision.parse::<Cursor>().ok());
    let head = head.ok_or("the node has not reported its revision")?;
    let floor = node.status.as_ref().and_then(|status| status.floor.as_deref()?.parse::<Cursor>().ok());
    let retained = head.revision.0.saturating_sub(floor.map_or(0, |floor| floor.revision.0));
    match timeout(node.client.timeout(), retained_events(&node.client, head, retained)).await {
        Ok(Ok(events)) => Ok(events.into_iter().map(line).collect()),
        Ok(Err(error)) => Err(reason(&error)),
        Err(_elapsed) => Err(format!("no complete response within {} s", node.client.timeout().as_secs())),
    }
}

/// The last events up to `head`. Requests fewer if the node has deleted further ones meanwhile.
async fn retained_events(client: &Client, head: Cursor, retained: u64) -> Result<Vec<EventLine>, ClientError> {
    let mut count = EVENTS_MAX.min(retained);
    while count > 0 {
        match last_events(client, head, count).await {
            Err(ClientError::Problem { problem, .. }) if problem.status == 410 => count /= 2,
            read => return read,
        }
    }
    Ok(Vec::new())
}

async fn last_events(client: &Client, head: Cursor, count: u64) -> Result<Vec<EventLine>, ClientError> {
    let since = Cursor { revision: Revision(head.revision.0 - count), ..head };
    let mut stream = client.events(EventsQuery { since: Some(since.to_string()), follow: Some(false), ..EventsQuery::default() });
    let mut events = Vec::new();
    while let Some(item) = stream.next().await? {
        match item {
            // A busy node may never reach the end of its journal.
            StreamItem::Event(event) if event.revision > head.revision.0 => break,
            StreamItem::Event(event) => events.push(event),
            StreamItem::Bookmark(_) | StreamItem::Gone(_) | StreamItem::Problem(_) => {}
        }
    }
    Ok(events)
}

fn line(mut event: EventLine) -> String {
    if let Some(data) = event.data.as_object_mut() {
        data.remove(WITHHELD);
    }
    output::json_line(&event) + "\n"
}
