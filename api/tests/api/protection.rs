//! What devices would lose: the protection, and the previews that use it.

use axum::http::Method;
use bursar_domain::{ServerId, archive::Damage};
use serde_json::{Value, json};

use crate::support::{
    World,
    mirrors::{MIRROR, codes},
};

/// The extent, the bytes and the cause of each loss.
async fn losses(world: &World, scope: &str) -> Value {
    let protection = world.read(&format!("protection?{scope}")).await;
    let listed = protection["exposure"]["losses"].as_array().unwrap().iter();
    listed.map(|it| json!([it["loss"]["extent"], it["loss"]["bytes"], it["cause"]["code"]])).collect()
}

#[tokio::test]
async fn archive_without_a_mirror_is_lost_with_its_place() {
    let (world, _) = World::before_mirroring(false).await;
    for scope in ["store_point=1", "server=1", "destination=1", "site=1"] {
        assert_eq!(losses(&world, scope).await, json!([["all", 1_000, "not_mirrored"]]), "{scope}");
    }
    assert_eq!(losses(&world, "site=2").await, json!([]));
    let summary = world.read("protection").await;
    assert_eq!((&summary["archives"]["not_mirrored"], &summary["archives"]["in_sync"]), (&json!(1), &json!(0)));
    let totals = json!({ "devices": 1, "devices_losing_all": 1, "bytes": 1_000 });
    assert_eq!(summary["places"][0], json!({ "place": { "kind": "site", "id": 1, "name": "West" }, "totals": totals }));
    assert_eq!(summary["places"][1]["totals"], totals);

    world.get("/api/v1/protection?site=1&server=1").send().await.refuses(400, "malformed_request");
    world.get("/api/v1/protection?site=9").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn loss_follows_the_state_of_the_mirror() {
    let (world, _) = World::mirrored(false).await;
    assert_eq!(losses(&world, "site=1").await, json!([]));
    assert_eq!(world.read("protection?store_point=2").await["mirrors"], json!({ "archives": 1, "bytes": 1_000 }));

    world.report_size(1, 1_200);
    world.report_lag(Some(60));
    assert_eq!(losses(&world, "site=1").await, json!([["changes", 200, "behind"]]));
    let counts = world.read("protection").await["archives"].clone();
    assert_eq!((&counts["behind"], &counts["greatest_lag_seconds"]), (&json!(1), &json!(60)));

    world.report_lag(None);
    world.report_damage(MIRROR, Damage::Objects { count: 1, first: "block".into() });
    assert_eq!(losses(&world, "site=1").await, json!([["objects", 1_000, "mirror_damaged"]]));
    world.mark_offline(ServerId(2));
    assert_eq!(losses(&world, "site=1").await, json!([["all", 1_200, "mirror_offline"]]));
    world.mark_online(ServerId(2));
    world.mark_offline(ServerId(1));
    assert_eq!(losses(&world, "site=2").await, json!([["all", 1_200, "home_unreadable"]]));
}

#[tokio::test]
async fn mirror_that_cannot_be_placed_has_a_cause() {
    let (world, _) = World::before_mirroring(false).await;
    world.set_mirror("", &json!({ "target": 2 })).send().await;
    assert_eq!(losses(&world, "server=1").await, json!([["all", 1_000, "copying"]]));
    world.patch("/api/v1/store-points/2", &json!({ "quota_bytes": 999 })).send().await;
    assert_eq!(losses(&world, "server=1").await, json!([["all", 1_000, "no_room"]]));
}

#[tokio::test]
async fn list_of_losses_is_bounded() {
    let (world, _) = World::before_mirroring(false).await;
    for number in 0..102 {
        world.archive(world.enroll(&format!("device-{number}")).await, 1).await;
    }
    let exposure = world.read("protection?site=1").await["exposure"].clone();
    assert_eq!((exposure["losses"].as_array().unwrap().len(), &exposure["unlisted_losses"]), (100, &json!(3)));
    assert_eq!((&exposure["totals"]["devices"], &exposure["losses"][0]["device_name"]), (&json!(103), &json!("laptop")));
}

#[tokio::test]
async fn operator_sees_only_the_protection_of_the_own_site() {
    let (world, operator) = World::mirrored(false).await;
    world.archive(world.enroll("tablet").await, 2).await;
    let get =
        async |query: &str| world.request(Method::GET, &format!("/api/v1/protection{query}")).bearer(&operator).send().await;
    let summary = get("").await.json();
    assert_eq!((&summary["archives"]["in_sync"], &summary["archives"]["not_mirrored"]), (&json!(1), &json!(0)));
    assert!(summary["places"].as_array().unwrap().iter().all(|it| it["place"]["id"] == 1), "{summary}");
    for scope in ["?site=2", "?destination=2", "?server=2", "?store_point=2"] {
        get(scope).await.refuses(404, "not_found");
    }
}

#[tokio::test]
async fn stop_and_retirement_use_the_same_answer() {
    let (world, _) = World::mirrored(false).await;
    let retire = || world.post("/api/v1/drains?dry_run=true", &json!({ "server": 1, "retire": true }));
    assert_eq!(world.warnings(retire()).await, []);
    world.report_lag(Some(60));
    let check = world.read("servers/1/ok-to-stop").await;
    assert_eq!((&check["ok"], &check["exposure"]["totals"]["devices"]), (&json!(true), &json!(1)));
    assert_eq!(check["exposure"], world.read("protection?server=1").await["exposure"]);
    let warnings = world.warnings(retire()).await;
    assert!(codes(&warnings) == ["data_at_risk"] && warnings[0].1.ends_with("Devices: laptop."), "{warnings:?}");
}

#[tokio::test]
async fn abandonment_tells_losses_from_promotions() {
    let (world, _) = World::mirrored(false).await;
    let abandon =
        async |id: u64| world.warnings(world.post_without_body(&format!("/api/v1/store-points/{id}/abandon?dry_run=true"))).await;
    world.report_lag(Some(60));
    world.mark_offline(ServerId(1));
    let warnings = abandon(1).await;
    assert!(
        codes(&warnings) == ["changes_lost", "promotion_needed"] && warnings[0].1.contains("laptop loses the last 60 s"),
        "{warnings:?}"
    );
    world.mark_offline(ServerId(2));
    assert_eq!(codes(&abandon(2).await), ["archives_lost", "mirrors_lost"]);
}
