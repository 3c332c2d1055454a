//! Moves, drains and the balance plan.

use axum::http::StatusCode;
use bursar_domain::{
    ServerId,
    archive_move::{Failure, Progress},
};
use serde_json::{Value, json};

use crate::support::{
    World,
    archives::{ATTIC, SHELF},
};

#[tokio::test]
async fn move_shows_its_progress_and_what_it_waits_for() {
    let world = World::with_archive().await;
    world.report_size(1, 100);
    world.post("/api/v1/moves", &json!({ "archive": 1, "to": SHELF.0 })).send().await.refuses(409, "store_point_unsuitable");
    let id = world.start_move(1, ATTIC).await;
    assert_eq!(world.read("archives/1").await["moving"], id);
    world.report_progress(id, Progress::Copied { bytes: 40 });
    let copying = world.read("moves/1").await;
    assert_eq!((&copying["stage"], &copying["copied_bytes"], &copying["bytes"]), (&json!("copying"), &json!(40), &json!(100)));
    assert_eq!((&copying["to"]["store_point_name"], &copying["waiting_on"]), (&json!("attic"), &json!([])));

    world.switch(id, 100);
    let switched = world.read("moves/1").await;
    assert_eq!((&switched["stage"], &switched["cleanup_at"]), (&json!("switched"), &json!("2026-01-01T01:00:00.000Z")));
    assert_eq!(switched["waiting_on"][0]["code"], "cleanup_delay");
    assert_eq!(world.listed("moves?filter=store_point=1").await, [id], "the leftover copy blocks the removal of the source");
    world.post_without_body("/api/v1/moves/1/cancel").send().await.refuses(409, "move_switched");
}

#[tokio::test]
async fn move_shows_why_it_ended() {
    let world = World::with_archive().await;
    world.start_move(1, ATTIC).await;
    let cancelled = world.post_without_body("/api/v1/moves/1/cancel").send().await.json();
    assert_eq!((&cancelled["stage"], &cancelled["end"]["code"]), (&json!("cancelled"), &json!("cancelled")));
    let id = world.start_move(1, ATTIC).await;
    assert_eq!(world.listed("moves?filter=active=true").await, [id]);
    world.mark_offline(ServerId(2));
    let wait = world.read("moves/2").await["waiting_on"][0].clone();
    assert_eq!((&wait["code"], &wait["object"]["name"]), (&json!("target_offline"), &json!("attic")));
    world.report_progress(id, Progress::Failed(Failure::TargetFull));
    let failed = world.read("moves/2").await;
    assert_eq!((&failed["stage"], &failed["end"]["code"]), (&json!("failed"), &json!("target_full")));
}

#[tokio::test]
async fn drain_shows_progress_and_an_estimate() {
    let world = World::with_archive().await;
    world.report_size(1, 100);
    let start =
        |retire| world.post("/api/v1/drains", &json!({ "server": 1, "successor_store_point": 2, "retire": retire })).send();
    let started = start(false).await;
    assert_eq!((started.status, started.header("location")), (StatusCode::CREATED, "/api/v1/drains/1"), "{started:?}");
    assert_eq!(started.json()["source"], json!({ "kind": "server", "id": 1, "name": "ark" }));
    assert_eq!((&started.json()["remaining"]["bytes"], &started.json()["remaining_seconds"]), (&json!(100), &Value::Null));
    let edited = start(true).await;
    assert_eq!((edited.status, &edited.json()["retire"]), (StatusCode::OK, &json!(true)));

    let id = world.start_move(1, ATTIC).await;
    world.clock.advance_ms(10_000);
    world.report_progress(id, Progress::Copied { bytes: 25 });
    assert_eq!(world.read("drains/1").await["remaining_seconds"], 30 + 3_600);
    world.switch(id, 100);
    let drain = world.read("drains/1").await;
    assert_eq!((&drain["moved"]["archives"], &drain["waiting_on"][0]["code"]), (&json!(1), &json!("cleanup_delay")));
    assert_eq!(world.listed("drains?filter=server=1").await, [1]);
    assert_eq!(world.post_without_body("/api/v1/drains/1/cancel").send().await.json()["state"], "cancelled");
    assert_eq!(world.read("servers/1").await["intent"]["state"], "active");
}

#[tokio::test]
async fn invalid_drains_point_at_their_field() {
    let world = World::with_archive().await;
    let cases = [
        (json!({}), "/store_point"),
        (json!({ "store_point": 1, "server": 1 }), "/server"),
        (json!({ "store_point": 1, "successor_store_point": 2, "successor_server": 2 }), "/successor_server"),
        (json!({ "store_point": 1, "successor_store_point": 9 }), "/successor_store_point"),
        (json!({ "store_point": 1, "successor_server": 1 }), "/successor_server"),
    ];
    for (body, pointer) in cases {
        world.post("/api/v1/drains", &body).send().await.refuses(422, "invalid_field").pointing_at(pointer);
    }
}

#[tokio::test]
async fn balance_plan_has_moves_and_rejected_candidates() {
    // given two archives on the shelf, an empty attic, and a store point of unknown size
    let world = World::with_archive().await;
    world.patch("/api/v1/store-points/2", &json!({ "accepting_new_archives": false })).send().await;
    world.archive(world.enroll("tablet").await, 1).await;
    world.patch("/api/v1/store-points/2", &json!({ "accepting_new_archives": true })).send().await;
    let cellar = world.store_point(ServerId(2), "cellar");
    world.report_size(1, 300);
    world.report_size(2, 300);
    world.report_space(SHELF, 1_000, 400);
    world.report_space(ATTIC, 1_000, 1_000);
    let digest = world.digest();
    // when
    let plan = world.read("destinations/1/balance").await;
    // then
    assert_eq!((&plan["spread_percent_before"], &plan["spread_percent_after"]), (&json!(60), &json!(0)), "{plan}");
    let planned = &plan["moves"][0];
    assert_eq!((&planned["to"]["name"], &planned["bytes"], &planned["starts_now"]), (&json!("attic"), &json!(300), &json!(true)));
    let rejected = plan["rejected"].as_array().unwrap().iter().find(|rejected| rejected["object"]["id"] == cellar.0);
    assert_eq!(rejected.unwrap()["code"], "capacity_unknown");
    assert_eq!((&plan["store_points"][1]["bytes_after"], &plan["idle"]), (&json!(300), &Value::Null));
    assert_eq!(world.digest(), digest);
    world.patch("/api/v1/destinations/1", &json!({ "balancing": { "enabled": false } })).send().await;
    assert_eq!(world.read("destinations/1/balance").await["idle"]["code"], "balancing_off");
}
