//! The history for people: names, routine events, the values before an edit, and the days with a backup.

use axum::http::Method;
use bursar_domain::{
    archive::{DAY_MS, Report},
    repository::Usage,
};
use serde_json::{Value, json};

use crate::{
    permissions::two_sites,
    support::{World, archives::SHELF},
};

/// One field of each event.
fn listed(page: &Value, field: &str) -> Vec<String> {
    page["entries"].as_array().unwrap().iter().map(|entry| entry["event"][field].as_str().unwrap().to_owned()).collect()
}

/// The changes of the newest event, as `field: before -> after`.
async fn last_changes(world: &World) -> Vec<String> {
    let page = world.read("timeline?limit=1").await;
    let text = |change: &Value| ["field", "before", "after"].map(|name| change[name].as_str().unwrap().to_owned());
    let changes = page["entries"][0]["changes"].as_array().unwrap().iter().map(text);
    changes.map(|[field, before, after]| format!("{field}: {before} -> {after}")).collect()
}

#[tokio::test]
async fn routine_events_are_shown_on_request() {
    let world = World::with_archive().await;
    world.report_size(1, 2_048);
    assert_eq!(listed(&world.read("timeline?subject=archive:1").await, "kind"), ["archive.placed"]);
    assert!(!listed(&world.read("timeline").await, "kind").contains(&"archive.measured".to_owned()));
    let all = world.read("timeline?subject=archive:1&routine=true").await;
    assert_eq!((&*listed(&all, "summary")[0], &all["entries"][0]["routine"]), ("archive of laptop has 2 KiB", &json!(true)));
}

#[tokio::test]
async fn edit_has_its_values_before_and_after() {
    let (world, _) = two_sites().await;
    world.patch("/api/v1/destinations/1", &json!({ "name": "Main", "site": 2, "offered": false })).send().await;
    assert_eq!(last_changes(&world).await, ["name: vault 1 -> Main", "offered: yes -> no", "site: site “West” -> site “East”"]);

    world
        .patch(&format!("/api/v1/store-points/{}", SHELF.0), &json!({ "quota_bytes": 1_u64 << 40, "balancing": false }))
        .send()
        .await;
    assert_eq!(last_changes(&world).await, ["balancing: yes -> no", "quota: unlimited -> 1 TiB"]);

    let balancing = json!({ "window": { "from": "22:00", "to": "06:00" }, "rate_bytes_per_second": 1 << 20 });
    world.patch("/api/v1/destinations/1", &json!({ "balancing": balancing })).send().await;
    assert_eq!(
        last_changes(&world).await,
        ["balancing rate: unlimited -> 1 MiB/s", "balancing window: always -> 22:00 to 06:00 UTC"]
    );

    let user = world.post("/api/v1/users", &json!({ "name": "vera" })).send().await.json()["id"].clone();
    world.patch(&format!("/api/v1/users/{user}"), &json!({ "grants": [{ "role": 1, "site": 2 }] })).send().await;
    assert_eq!(last_changes(&world).await, ["grants: none -> role “System administrator” at site “East”"]);
}

#[tokio::test]
async fn removed_object_has_the_names_that_it_had() {
    let world = World::new().await;
    world.site("Lyon").await;
    world.patch("/api/v1/sites/1", &json!({ "name": "Paris" })).send().await;
    world.delete("/api/v1/sites/1").send().await;
    let page = world.read("timeline?subject=site:1").await;
    assert_eq!(listed(&page, "summary")[..2], ["site “Paris” removed", "site “Lyon” edited"]);
    assert_eq!(json!([page["entries"][0]["subject_name"], page["entries"][0]["subject_exists"]]), json!(["Paris", false]));
}

#[tokio::test]
async fn objects_at_other_sites_keep_their_ids() {
    let (world, operator) = World::mirrored(false).await;
    let path = "/api/v1/timeline?kind=destination.mirroring_set";
    let own = world.request(Method::GET, path).bearer(&operator).send().await.json();
    assert_eq!(listed(&own, "summary"), ["destination “vault 1” is mirrored to destination 2"]);
    assert!(!own.to_string().contains("vault 2"), "{own}");
    assert_eq!(
        listed(&world.get(path).send().await.json(), "summary"),
        ["destination “vault 1” is mirrored to destination “vault 2”"]
    );
}

#[tokio::test]
async fn preview_and_refusal_have_names() {
    let (world, _) = two_sites().await;
    let preview = world.post("/api/v1/destinations?dry_run=true", &json!({ "name": "Main", "site": 2 })).send().await.json();
    assert_eq!(preview["events"][0]["summary"], "destination “Main” created at site “East”");
    let refusal = world.delete("/api/v1/sites/2").send().await.json();
    assert_eq!(refusal["detail"], "Site “East” is in use by destination “vault 2”, server “bee”.");
}

#[tokio::test]
async fn days_without_a_backup_differ_from_unknown_ones() {
    // given backups on the first and the third day
    let (world, _) = World::before_mirroring(true).await;
    let mut first_backup = None;
    for (snapshots, days_later) in [(1, 2), (2, 1)] {
        let (home, last_snapshot) = (world.home(1), Some(world.clock.now()));
        let usage = Usage { snapshots, last_snapshot, ..Usage::EMPTY };
        world.report_on_archives(home.server, Report::Usage { copy: home.copy, usage });
        first_backup.get_or_insert(world.authority.state().revision().0);
        world.clock.advance_ms(days_later * DAY_MS);
    }
    // when
    let last_days = async || world.read("backup-days?devices=1,2").await["devices"][0]["days"].as_array().unwrap()[25..].to_vec();
    // then
    assert_eq!(last_days().await, ["unknown", "backed_up", "no_backup", "backed_up", "unknown"]);
    world.authority.raise_floor(first_backup.unwrap());
    assert_eq!(last_days().await[2..], ["unknown", "backed_up", "unknown"]);
    world.get("/api/v1/backup-days?devices=1,x").send().await.refuses(400, "malformed_request").pointing_at("?devices");
}
