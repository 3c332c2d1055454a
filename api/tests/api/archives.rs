//! Archives: placement, lists, cold storage and capacity.

use std::sync::atomic::Ordering;

use axum::http::{Method, StatusCode};
use bursar_domain::{
    Actor, Duty, ServerId,
    archive::{DAY_MS, Damage, Report},
    store_point,
};
use bursar_testing::{ADMINISTRATOR, submission};
use bursar_wire::{destinations::Destination, devices::Device, servers::Server, store_points::StorePoint};
use serde_json::{Value, json};

use crate::{
    permissions::two_sites,
    support::{
        World,
        archives::{ATTIC, SHELF},
    },
};

#[tokio::test]
async fn archive_is_placed_once_and_shows_why() {
    let world = World::with_storage().await;
    let placed = world.while_creating(world.placement(1, 1)).await;
    assert_eq!((placed.status, placed.header("location")), (StatusCode::CREATED, "/api/v1/archives/1"), "{placed:?}");
    let shown = placed.json();
    assert_eq!((&shown["state"], &shown["device_name"]), (&json!("active"), &json!("laptop")));
    assert_eq!((&shown["home"]["server_name"], &shown["home"]["store_point_name"]), (&json!("ark"), &json!("shelf")));
    assert_eq!(shown["placement"][0], json!({ "code": "candidates", "detail": "the best of 2 suitable store points" }));
    assert_eq!(world.read(&format!("archives/{}", shown["guid"].as_str().unwrap())).await, shown);

    let submissions = world.authority.submissions.load(Ordering::SeqCst);
    let again = world.placement(1, 1).send().await;
    assert_eq!((again.status, again.json()), (StatusCode::OK, shown));
    assert_eq!(world.authority.submissions.load(Ordering::SeqCst), submissions, "an existing archive needs no proposal");
    for unknown in ["2", &"0".repeat(32), "laptop"] {
        world.get(&format!("/api/v1/archives/{unknown}")).send().await.refuses(404, "not_found");
    }
}

#[tokio::test]
async fn retry_succeeds_although_no_store_point_is_left() {
    let world = World::with_storage().await;
    let send = || world.while_creating(world.placement(1, 1).header("idempotency-key", "k1"));
    let placed = send().await;
    world.mark_offline(ServerId(1));
    world.mark_offline(ServerId(2));
    let (again, mut expected) = (send().await, placed.json());
    expected["home_unreadable"] = true.into();
    assert_eq!((again.status, again.json()), (StatusCode::CREATED, expected));
    assert_eq!(world.placement(1, 1).send().await.status, StatusCode::OK);
    let refused = world.placement(world.enroll("tablet").await, 1).send().await;
    let detail = refused.refuses(409, "no_store_point").json()["detail"].to_string();
    assert!(detail.contains("bee / attic (it is not online)"), "{detail}");
}

#[tokio::test]
async fn store_point_is_chosen_again_if_it_became_unsuitable() {
    let world = World::with_storage().await;
    world.authority.submit_before_next(submission(ADMINISTRATOR, store_point::Command::Drain { store_point: SHELF }.into()));
    let placed = world.while_creating(world.placement(1, 1).header("idempotency-key", "k1")).await;
    assert_eq!((placed.status, &placed.json()["home"]["store_point"]), (StatusCode::CREATED, &json!(ATTIC.0)), "{placed:?}");
}

#[tokio::test(start_paused = true)]
async fn placement_responds_in_time_without_the_server() {
    let world = World::with_storage().await;
    let started = tokio::time::Instant::now();
    let placed = world.placement(1, 1).header("x-bursar-timeout-ms", "2000").send().await;
    assert_eq!((placed.status, &placed.json()["state"]), (StatusCode::CREATED, &json!("creating")));
    assert!((1_000..2_000).contains(&started.elapsed().as_millis()), "{:?}", started.elapsed());
}

#[tokio::test]
async fn dry_run_and_invalid_placements_change_nothing() {
    let world = World::with_storage().await;
    let digest = world.digest();
    let preview = world.post("/api/v1/archives?dry_run=true", &json!({ "device": 1, "destination": 1 })).send().await.json();
    assert_eq!((&preview["outcome"]["effect"], &preview["events"][1]["kind"]), (&json!("created"), &json!("archive.placed")));
    for (device, destination, kind) in [(9, 1, "device"), (1, 9, "destination")] {
        let refused = world.placement(device, destination).send().await;
        assert_eq!(refused.refuses(404, "not_found").json()["object"], json!({ "kind": kind, "id": 9 }));
    }
    assert_eq!(world.digest(), digest);
    World::at_first_level().await.placement(1, 1).send().await.refuses(409, "level_required");
}

#[tokio::test]
async fn lists_are_filtered_and_totals_are_summed() {
    let world = World::with_archive().await;
    let empty = world.authority.state().revision();
    world.archive(world.enroll("tablet").await, 1).await;
    world.report_size(1, 100);
    world.report_size(2, 20);
    world.report_on_archives(ServerId(1), Report::Integrity { copy: world.home(1).copy, damage: Some(Damage::Missing) });
    world.post_without_body("/api/v1/devices/2/deactivate").send().await;
    for filter in ["device=2", "server=2", "store_point=2", "state=cold", "damaged=false", "bytes=20", "deletes_at~2027-01"] {
        assert_eq!(world.listed(&format!("archives?filter={filter}")).await, [2], "{filter}");
    }
    assert_eq!(world.listed("devices?filter=deactivated=true").await, [2]);
    assert_eq!(world.listed(&format!("archives?as_of={empty}")).await, [1]);
    assert_eq!(world.read("archives/1").await["damage"]["code"], "missing");
    let totals =
        |count, stored, cold, damaged| json!({ "count": count, "stored_bytes": stored, "cold_bytes": cold, "damaged": damaged });
    assert_eq!(world.read("store-points/1").await["archives"], totals(1, 100, 0, 1));
    assert_eq!(world.read("servers/2").await["archives"], totals(1, 20, 20, 0));
    assert_eq!(world.read("destinations/1").await["archives"], totals(2, 120, 20, 1));
}

#[tokio::test]
async fn responses_of_older_nodes_are_decoded() {
    let world = World::with_storage().await;
    let older = async |path: &str| {
        let mut shown = world.read(path).await;
        shown.as_object_mut().unwrap().retain(|name, _| !["archives", "device_address", "deactivated"].contains(&name.as_str()));
        shown
    };
    assert_eq!(serde_json::from_value::<StorePoint>(older("store-points/1").await).unwrap().archives.count, 0);
    assert_eq!(serde_json::from_value::<Destination>(older("destinations/1").await).unwrap().archives.count, 0);
    assert_eq!(serde_json::from_value::<Server>(older("servers/1").await).unwrap().device_address, None);
    assert!(!serde_json::from_value::<Device>(older("devices/1").await).unwrap().deactivated);
}

#[tokio::test]
async fn deactivation_is_previewed_and_can_be_undone() {
    let world = World::with_archive().await;
    let preview = world.post_without_body("/api/v1/devices/1/deactivate?dry_run=true").send().await.json();
    let detail = preview["warnings"][0]["detail"].as_str().unwrap();
    assert!(detail.contains("cold until 2027-01-01 00:00:00 UTC") && detail.contains("deleted at 2027-01-21 "), "{detail}");
    assert_eq!(world.post_without_body("/api/v1/devices/1/deactivate").send().await.json()["deactivated"], true);
    let cold = world.read("archives/1").await;
    assert_eq!((&cold["state"], &cold["deletes_at"]), (&json!("cold"), &json!("2027-01-21T00:00:00.000Z")));
    world.delete("/api/v1/devices/1").send().await.refuses(409, "in_use");
    world.post_without_body("/api/v1/devices/1/reactivate").send().await;
    let active = world.read("archives/1").await;
    assert_eq!((&active["state"], &active["deletes_at"]), (&json!("active"), &Value::Null));
}

#[tokio::test]
async fn purge_needs_a_cold_archive_and_is_not_repeated() {
    let world = World::with_archive().await;
    let (home, active) = (world.home(1), world.read("archives/1").await);
    let purge = || world.post_without_body(&format!("/api/v1/archives/{}/purge", home.copy.guid));
    purge().send().await.refuses(409, "archive_in_use");
    world.post_without_body("/api/v1/devices/1/deactivate").send().await;
    purge().header("if-match", &active["etag"].to_string()).send().await.refuses(412, "revision_mismatch");
    assert_eq!(purge().header("idempotency-key", "k1").send().await.json()["state"], "deleting");
    world.report_on_archives(home.server, Report::Deleted { copy: home.copy });
    assert_eq!(purge().header("idempotency-key", "k1").send().await.refuses(410, "gone").json()["fate"], "done");
    purge().send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn archive_policy_is_replaced_as_a_whole() {
    let world = World::with_archive().await;
    let path = "/api/v1/destinations/1/archive-policy";
    let put = |body: &Value| world.request(Method::PUT, path).bearer(&world.token).body(body);
    let policy = |days| json!({ "cold_days": days, "expired_days": 1, "cleanup_delay_seconds": 0, "move_timeout_seconds": 5 });
    let initial = world.get(path).send().await;
    assert_eq!(initial.json()["cold_days"], 365);
    put(&json!({ "expired_days": 1 })).send().await.refuses(400, "malformed_request");
    put(&policy(40_000)).send().await.refuses(422, "invalid_field").pointing_at("/cold_days");
    assert_eq!(put(&policy(2)).header("if-match", initial.header("etag")).send().await.json()["cold_days"], 2);
    put(&policy(3)).header("if-match", initial.header("etag")).send().await.refuses(412, "revision_mismatch");
    world.post_without_body("/api/v1/devices/1/deactivate").send().await;
    assert_eq!(world.read("archives/1").await["deletes_at"], "2026-01-04T00:00:00.000Z");
}

#[tokio::test]
async fn only_an_unreadable_store_point_is_abandoned() {
    let world = World::with_archive().await;
    world.report_size(1, 100);
    let abandon = |query: &str| world.post_without_body(&format!("/api/v1/store-points/1/abandon{query}")).send();
    abandon("").await.refuses(409, "store_point_readable");
    world.mark_offline(ServerId(1));
    world.delete("/api/v1/store-points/1").send().await.refuses(409, "in_use");
    assert_eq!(abandon("?dry_run=true").await.json()["warnings"][0]["code"], "archives_lost");
    assert_eq!(abandon("").await.status, StatusCode::NO_CONTENT);
    let ticket = world.post("/api/v1/archives/1/tickets", &json!({ "access": "restore" })).send().await;
    ticket.refuses(409, "archive_unavailable");
    assert_eq!(world.home(world.archive(1, 1).await).store_point, ATTIC);
    assert_eq!(world.read("archives/1").await["state"], "lost");
}

#[tokio::test]
async fn capacity_has_samples_and_the_date_when_full() {
    let world = World::with_archive().await;
    for (bytes, wait_ms) in [(50, DAY_MS), (150, 0)] {
        world.report_size(1, bytes);
        world.report_space(SHELF, 1_000, 1_000 - bytes);
        world.authority.command(Actor::Duty(Duty::Archives), store_point::Command::Sample { store_points: vec![SHELF] }.into());
        world.clock.advance_ms(wait_ms);
    }
    let capacity = world.read("store-points/1/capacity").await;
    assert_eq!(capacity["holdings"]["stored"], json!({ "archives": 1, "bytes": 150 }));
    assert_eq!((&capacity["capacity_bytes"], &capacity["samples"][0]["archive_bytes"]), (&json!(1_000), &json!(50)));
    assert_eq!(capacity["full_at"], "2026-01-10T00:00:00.000Z", "800 bytes above the threshold last 8 days");
}

#[tokio::test]
async fn history_includes_events_that_are_no_change() {
    let world = World::with_archive().await;
    let id = world.start_move(1, ATTIC).await;
    world.report_size(1, 100);
    world.report_space(SHELF, 1_000, 900);
    let cases = [
        ("archive:1".to_owned(), "archive.measured"),
        ("store_point:1".to_owned(), "store_point.space_measured"),
        (format!("move:{id}"), "move.planned"),
    ];
    for (subject, newest) in cases {
        assert_eq!(world.read(&format!("history?subject={subject}")).await["events"][0]["kind"], newest);
    }
}

#[tokio::test]
async fn archives_of_other_sites_are_hidden() {
    let (world, operator) = two_sites().await;
    world.device_group().await;
    let device = world.enroll("laptop").await;
    for site in [1, 2] {
        let archive = world.archive(device, site).await;
        world.start_move(archive, world.store_point(ServerId(site), "attic")).await;
        world.post("/api/v1/drains", &json!({ "store_point": site })).send().await;
    }
    let request = |method, path: &str| world.request(method, &format!("/api/v1/{path}")).bearer(&operator);
    for list in ["archives", "moves", "drains"] {
        let items = request(Method::GET, list).send().await.json()["items"].clone();
        assert_eq!((items.as_array().unwrap().len(), &items[0]["destination"]), (1, &json!(1)), "{list}");
    }
    let by_guid = format!("archives/{}", world.home(2).copy.guid);
    let reads = ["archives/2", &by_guid, "moves/2", "drains/2", "destinations/2/balance", "destinations/2/archive-policy"];
    for path in reads.into_iter().chain(["store-points/2/capacity"]) {
        request(Method::GET, path).send().await.refuses(404, "not_found");
    }
    for path in ["archives/2/purge", &format!("{by_guid}/purge"), "moves/2/cancel", "drains/2/cancel", "store-points/2/abandon"] {
        request(Method::POST, path).send().await.refuses(404, "not_found");
    }
    let changes = [
        ("moves", json!({ "archive": 2, "to": 4 })),
        ("drains", json!({ "server": 2 })),
        ("archives/2/tickets", json!({ "access": "restore" })),
    ];
    for (path, body) in changes {
        request(Method::POST, path).body(&body).send().await.refuses(404, "not_found");
    }
}
