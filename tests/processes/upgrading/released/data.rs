//! The data directories of a release have lost nothing: the doctor finds no problem, and the API has the same lists and events.

use bursar_domain::Level;
use bursar_wire::{
    client::{Change, Client},
    cluster::RaiseLevel,
    query::{EventsQuery, ListQuery},
};
use serde_json::{Map, Value};

use super::{
    Release,
    fleet::{AUTHORITY, ReleasedFleet, at_original_path},
};
use crate::support::{site, until};

/// The entries of `lists.json` that are not lists of the API.
pub const OBJECTS: &str = "objects";
pub const REPOSITORIES: &str = "repositories";

pub fn authority_data_is_healthy(release: &Release) {
    let Some(fleet) = ReleasedFleet::unpack(release) else { return };
    for name in AUTHORITY {
        fleet.assert_healthy(&format!("bursar doctor --json --dir {name}"));
    }
}

pub fn fleet_starts_with_all_its_data(release: &Release) {
    ReleasedFleet::run(release, async |mut fleet| {
        fleet.start_authority().await;
        let (client, events) = (fleet.client(), events(&fleet));
        let last = events.last().and_then(|event| event["revision"].as_u64()).expect("events");
        assert_lists_are_kept(release, &client, last).await;
        assert_events_are_kept(&client, &events).await;

        fleet.start_storage_servers().await;
        for name in release.healthy_servers {
            fleet.assert_healthy(&at_original_path(&format!("bursar doctor --json --dir /srv/fleet/{name}")));
        }
        // Servers and nodes report the level that they support when they start.
        for level in (release.level.0..=Level::SUPPORTED.0).skip(1) {
            until("all members support the next level", async || {
                client.put("cluster/level", &RaiseLevel { level }, Change::default()).await.ok()
            })
            .await;
        }
        client.post("sites", &site("Bern"), Change::default()).await.expect("the fleet takes changes");
        assert_lists_are_kept(release, &client, last).await;
    });
}

/// The content of `lists.json`.
pub fn lists(release: &Release) -> Map<String, Value> {
    serde_json::from_str(&release.read("lists.json")).expect("a list for each noun")
}

/// Asserts that the API lists the same objects as the release did, as of a revision. Fields may have been added.
pub async fn assert_lists_are_kept(release: &Release, client: &Client, revision: u64) {
    for (noun, expected) in lists(release).iter().filter(|(noun, _)| ![OBJECTS, REPOSITORIES].contains(&noun.as_str())) {
        let query = ListQuery { as_of: Some(revision.to_string()), ..ListQuery::default() };
        let listed = until(noun, async || client.get(noun, &query).await.ok()).await;
        // After a restore, cursors have a new epoch.
        let (epoch, _) = listed.revision.as_deref().and_then(|cursor| cursor.split_once('-')).expect("a cursor");
        let items = listed.json::<Value>().expect("JSON")["items"].to_string().replace(&format!("\"{epoch}-"), "\"1-");
        let mut expected = expected.clone();
        // The homes of the repositories have not confirmed that epoch yet.
        if epoch != "1" {
            for item in expected.as_array_mut().expect("a list") {
                if let Some(pending) = item.pointer_mut("/repository/pending") {
                    *pending = true.into();
                }
            }
        }
        assert_kept(noun, &expected, &serde_json::from_str(&items).expect("JSON"));
    }
}

async fn assert_events_are_kept(client: &Client, released: &[Value]) {
    let mut events = client.events(EventsQuery { since: Some("1-0".into()), follow: Some(false), ..EventsQuery::default() });
    for expected in released {
        let item = events.next().await.expect("the stream continues").expect("an event for each released one");
        assert_kept("events", expected, &serde_json::to_value(item).expect("JSON"));
    }
}

/// The released events, as a stream shows them: an export also has the stored record of each.
fn events(fleet: &ReleasedFleet) -> Vec<Value> {
    let lines = fleet.shell.output_of(fleet.release.events);
    let mut items: Vec<Map<String, Value>> = lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    for item in &mut items {
        item.remove("record");
    }
    items.into_iter().map(Value::Object).filter(|item| item["item"] == "event").collect()
}

/// Asserts that `found` contains everything in `expected`. Display texts may change.
fn assert_kept(at: &str, expected: &Value, found: &Value) {
    const DISPLAY_TEXTS: [&str; 4] = ["summary", "text", "detail", "observed_absent"];
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            for (field, value) in expected.iter().filter(|(field, _)| !DISPLAY_TEXTS.contains(&field.as_str())) {
                let found = found.get(field).unwrap_or_else(|| panic!("{at}.{field} is missing"));
                assert_kept(&format!("{at}.{field}"), value, found);
            }
        }
        (Value::Array(expected), Value::Array(found)) => {
            assert_eq!(expected.len(), found.len(), "{at}");
            expected
                .iter()
                .zip(found)
                .enumerate()
                .for_each(|(n, (expected, found))| assert_kept(&format!("{at}[{n}]"), expected, found));
        }
        _ => assert_eq!(expected, found, "{at}"),
    }
}
