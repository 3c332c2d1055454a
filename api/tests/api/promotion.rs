//! The promotion of mirrors.

use axum::http::{Method, StatusCode};
use bursar_domain::{
    ServerId,
    archive::{Damage, Report},
    mirror, store_point,
};
use bursar_testing::{ADMINISTRATOR, submission};
use serde_json::{Value, json};

use crate::support::{
    TestRequest, World,
    mirrors::{MIRROR, SPARE, codes},
};

const PATH: &str = "/api/v1/archives/1/promote";

fn preview(world: &World, body: &Value) -> TestRequest {
    world.post(&format!("{PATH}?dry_run=true"), body)
}

#[tokio::test(start_paused = true)]
async fn dry_run_says_what_the_device_loses() {
    let (world, _) = World::mirrored(true).await;
    world.report_size(1, 1_300);
    world.report_lag(Some(600));
    world.mark_offline(ServerId(1));
    let digest = world.digest();
    let plan = preview(&world, &json!({})).send().await.json()["promotion"].clone();
    assert_eq!((&plan["loss"]["extent"], &plan["loss"]["bytes"]), (&json!("changes"), &json!(300)), "{plan}");
    assert_eq!((&plan["home"]["store_point"], &plan["revoked_credentials"]), (&json!(SPARE.0), &json!(0)));

    let warnings = world.warnings(preview(&world, &json!({}))).await;
    assert_eq!(codes(&warnings), ["data_lost", "new_home", "devices_locked_out", "devices_locked_out"]);
    for cause in ["(laptop): the URL names ark.example:4286, whose server is gone", "(laptop): the credential is suspended"] {
        assert!(warnings.iter().any(|(_, detail)| detail.contains(cause)), "{warnings:?}");
    }
    assert!(
        warnings[0].1.contains("“laptop” loses the last 10 min") && warnings[0].1.contains("“ark” is offline"),
        "{warnings:?}"
    );
    assert!(warnings[1].1.contains("cod / spare") && warnings[1].1.contains("repository stays."), "{warnings:?}");
    let in_place = world.warnings(preview(&world, &json!({ "in_place": true }))).await;
    assert!(in_place[1].1.contains("“vault 2”") && in_place[1].1.ends_with("changes."), "{in_place:?}");
    assert_eq!(codes(&in_place), ["data_lost", "new_home", "credentials_revoked", "devices_locked_out"]);
    assert_eq!(world.digest(), digest);
}

#[tokio::test(start_paused = true)]
async fn dry_run_names_a_device_that_the_alert_lists_already() {
    let (world, _) = World::mirrored(true).await;
    let moved = world.patch("/api/v1/servers/1", &json!({ "primary_address": "moved.example:4288" })).send().await;
    assert_eq!(moved.json()["primary_address"], "moved.example:4288");
    world.mark_offline(ServerId(1));
    let warnings = world.warnings(preview(&world, &json!({}))).await;
    assert!(warnings.iter().any(|(_, detail)| detail.contains("(laptop): the credential is suspended")), "{warnings:?}");
}

#[tokio::test]
async fn rebuilding_archive_gets_no_ticket() {
    let (world, _) = World::mirrored(false).await;
    world.report_damage(1, Damage::Missing);
    assert_eq!(world.warnings(preview(&world, &json!({}))).await[0].1, "Device “laptop” loses nothing.");
    let promoted = world.post(PATH, &json!({ "store_point": SPARE.0 })).send().await.json();
    assert_eq!((&promoted["rebuilding"], &promoted["home"]["store_point"]), (&json!(true), &json!(SPARE.0)));
    let ticket = || world.post("/api/v1/archives/1/tickets", &json!({ "access": "restore" })).send();
    ticket().await.refuses(409, "archive_unavailable");
    let of_device = world.by_device(1, Method::POST, "/api/v1/devices/archive-tickets").body(&json!({ "destination": 1 }));
    of_device.send().await.refuses(409, "archive_unavailable");

    world.report_on_mirror(1, mirror::Report::Rebuilt);
    assert_eq!(world.read("archives/1").await["awaits_audit"], true);
    assert_eq!(ticket().await.status, StatusCode::OK);
}

#[tokio::test]
async fn retry_returns_the_first_outcome() {
    for (offline, promoted) in [(&[1][..], 1), (&[1, 3], MIRROR)] {
        let (world, _) = World::mirrored(false).await;
        offline.iter().for_each(|server| world.mark_offline(ServerId(*server)));
        let path = format!("/api/v1/archives/{}/promote", world.home(1).copy.guid);
        let send = || world.post(&path, &json!({})).header("idempotency-key", "k1").send();
        let first = send().await;
        assert_eq!((first.status, &first.json()["id"]), (StatusCode::OK, &json!(promoted)), "{first:?}");
        let revision = world.authority.state().revision();
        assert_eq!(send().await.json(), first.json());
        assert_eq!(world.authority.state().revision(), revision);
        world.post(&path, &json!({})).send().await.refuses(409, "cannot_promote");
    }
}

#[tokio::test]
async fn lost_site_is_taken_over_unless_that_is_ruled_out() {
    let (world, _) = World::mirrored(false).await;
    [1, 3].into_iter().for_each(|server| world.mark_offline(ServerId(server)));
    world.post(PATH, &json!({ "in_place": false })).send().await.refuses(409, "no_store_point");
    let promoted = world.post(PATH, &json!({})).send().await.json();
    assert_eq!((&promoted["destination"], &promoted["mirror_of"]), (&json!(2), &Value::Null));
    assert_eq!(world.read("archives/1").await["superseded"], true);
    assert_eq!(world.listed("archives").await, [1, MIRROR]);
}

#[tokio::test]
async fn target_is_chosen_again_if_it_became_unsuitable() {
    let (world, _) = World::mirrored(false).await;
    let other = world.store_point(ServerId(3), "other");
    world.mark_offline(ServerId(1));
    world.authority.submit_before_next(submission(ADMINISTRATOR, store_point::Command::Drain { store_point: SPARE }.into()));
    let promoted = world.post(PATH, &json!({})).header("idempotency-key", "k1").send().await;
    assert_eq!(promoted.json()["home"]["store_point"], other.0, "{promoted:?}");
}

#[tokio::test]
async fn wrong_requests_are_refused() {
    let (world, operator) = World::mirrored(false).await;
    world.post(PATH, &json!({})).send().await.refuses(409, "cannot_promote");
    world.mark_offline(ServerId(1));
    world.post(PATH, &json!({ "store_point": 3, "in_place": true })).send().await.pointing_at("/in_place");
    world.post(PATH, &json!({ "store_point": 2 })).send().await.refuses(409, "store_point_unsuitable");
    world.post(PATH, &json!({})).header("if-match", "\"1-1\"").send().await.refuses(412, "revision_mismatch");
    world.post("/api/v1/archives/9/promote", &json!({})).send().await.refuses(404, "not_found");
    let abroad = world.request(Method::POST, PATH).bearer(&operator).body(&json!({ "in_place": true })).send().await;
    abroad.refuses(403, "permission_missing");
    assert_eq!(world.read("archives/1").await["home"]["store_point"], 1);
}

#[tokio::test(start_paused = true)]
async fn failback_has_a_preview_and_needs_both_destinations() {
    const FAILBACK: &str = "/api/v1/archives/1/failback";
    let (world, operator) = World::mirrored(true).await;
    let request = |query: &str| world.request(Method::POST, &format!("{FAILBACK}{query}")).bearer(&world.token);
    request("").send().await.refuses(409, "cannot_fail_back");
    world.report_damage(1, Damage::Missing);
    assert_eq!(world.post(PATH, &json!({ "in_place": true })).send().await.status, StatusCode::OK);
    let home = world.home(1);
    world.report_on_archives(home.server, Report::Integrity { copy: home.copy, damage: None });
    assert_eq!(world.listed("archives?filter=awaits_failback=true").await, [1]);

    world.request(Method::POST, FAILBACK).bearer(&operator).send().await.refuses(403, "permission_missing");
    let warnings = world.warnings(request("?dry_run=true")).await;
    assert_eq!(codes(&warnings), ["new_home", "credentials_reinstated", "devices_locked_out"]);
    assert_eq!(world.read("archives/1/failback").await, json!({ "successor": MIRROR, "running": false }));

    assert_eq!(request("").send().await.json()["mirror"]["state"], "behind");
    assert_eq!(world.read("archives/1/failback").await, json!({ "successor": MIRROR, "running": true }));
    assert_eq!(world.listed("archives").await, [1]);

    world.post(PATH, &json!({})).send().await.refuses(409, "cannot_promote");
    let cancel = |query: &str| world.post(&format!("{PATH}{query}"), &json!({ "in_place": true }));
    assert_eq!(codes(&world.warnings(cancel("?dry_run=true")).await)[0], "failback_cancelled");
    assert_eq!(cancel("").send().await.status, StatusCode::OK);
    let purge = world.request(Method::POST, "/api/v1/archives/1/purge-without-delay?dry_run=true").bearer(&world.token);
    assert!(codes(&world.warnings(purge).await).contains(&"data_lost"));
}
