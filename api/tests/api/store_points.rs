//! Store points: creating, editing, draining and retiring them.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use bursar_domain::{
    ServerId, StorePointId,
    store_point::{CreationFailure, Findings, Found, OfflineReason, Report},
};
use bursar_protocol::PathWarning;
use bursar_testing::findings;
use bursar_wire::servers::{ServerObservations, ServerObserved, StorePointObserved};
use serde_json::{Value, json};

use crate::support::World;

async fn with_server() -> World {
    let world = World::new().await;
    let vault = world.vault().await;
    world.server(vault, "ark");
    world
}

fn shelf() -> Value {
    json!({ "name": "shelf", "path": "/srv/a", "notes": "call 555-0100", "quota_bytes": 1_u64 << 40 })
}

#[tokio::test]
async fn store_point_is_created_after_the_path_was_inspected() {
    let world = with_server().await;
    let made = world.post("/api/v1/servers/1/store-points", &shelf()).send().await;
    assert_eq!((made.status, made.header("location")), (StatusCode::CREATED, "/api/v1/store-points/1"), "{made:?}");
    let shown = made.json();
    assert_eq!((&shown["directory"], &shown["path"]), (&json!("CrashPlanArchive_m1x1"), &json!("/srv/a")));
    assert_eq!((&shown["server"], &shown["server_name"], &shown["server_online"]), (&json!(1), &json!("ark"), &json!(true)));
    assert_eq!((&shown["notes"], &shown["quota_bytes"]), (&json!("call 555-0100"), &json!(1_u64 << 40)));
    let flags = ["accepting_data", "accepting_new_archives", "balancing"].map(|flag| shown[flag].as_bool().unwrap());
    assert_eq!(flags, [true; 3]);
    assert_eq!((&shown["intent"], &shown["condition"]), (&json!("active"), &json!({ "state": "creating" })));
    assert_eq!(world.fleet.requests(), ["examine /srv/a on server 1"]);
}

#[tokio::test]
async fn retry_succeeds_although_the_server_is_unreachable() {
    let world = with_server().await;
    let send = || world.post("/api/v1/servers/1/store-points", &shelf()).header("idempotency-key", "k1").send();
    let made = send().await;
    *world.fleet.findings.lock().unwrap() = None;
    let again = send().await;
    assert_eq!((again.status, again.json()), (StatusCode::CREATED, made.json()));
    let body = json!({ "name": "attic", "path": "/srv/b" });
    let digest = world.digest();
    let refused = world.post("/api/v1/servers/1/store-points", &body).send().await;
    assert_eq!(refused.refuses(503, "server_unreachable").json()["object"], json!({ "kind": "server", "id": 1 }));
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn inspection_errors_point_at_the_path() {
    let world = with_server().await;
    let cases = [
        (
            Findings { found: Found::Nothing, ..findings("/srv/a") },
            "must exist",
            "/srv/a does not exist on server “ark”. Create it first",
        ),
        (Findings { writable: false, ..findings("/srv/a") }, "must be writable", "is not writable"),
        (findings("/mnt/disk"), "must be no link", "/mnt/disk"),
    ];
    let digest = world.digest();
    for (found, rule, expected) in cases {
        *world.fleet.findings.lock().unwrap() = Some(found);
        let refused = world.post("/api/v1/servers/1/store-points", &shelf()).send().await;
        let detail = refused.refuses(422, "invalid_field").pointing_at("/path").json()["errors"][0]["detail"].clone();
        assert!(detail.as_str().unwrap().contains(expected), "{rule}: {detail}");
        assert!(refused.json()["detail"].as_str().unwrap().contains(expected), "{rule}: {refused:?}");
    }
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn path_warnings_are_shown_except_for_the_data_directory() {
    let world = with_server().await;
    let set = |warnings: &[PathWarning]| *world.fleet.path_warnings.lock().unwrap() = warnings.to_vec();
    set(&[PathWarning::DataDirectory { data_directory: "/srv/a/data".into() }]);
    let digest = world.digest();
    let refused = world.post("/api/v1/servers/1/store-points", &shelf()).send().await;
    let detail = refused.refuses(422, "invalid_field").pointing_at("/path").json()["errors"][0]["detail"].clone();
    assert!(detail.as_str().unwrap().contains("/srv/a/data"), "{detail}");
    assert_eq!(world.digest(), digest);

    set(&[PathWarning::InMemory]);
    let dry_run = world.post("/api/v1/servers/1/store-points?dry_run=true", &shelf()).send().await.json();
    assert_eq!(dry_run["warnings"][0]["code"], "data_in_memory", "{dry_run}");
    set(&[PathWarning::Unmounted { mount_point: "/srv".into() }]);
    let made = world.post("/api/v1/servers/1/store-points", &shelf()).send().await;
    assert_eq!((made.status, &made.json()["id"]), (StatusCode::CREATED, &json!(1)));
    assert_eq!(made.json()["warnings"][0]["code"], "disk_not_mounted", "{made:?}");
}

#[tokio::test]
async fn trailing_slash_of_a_path_is_ignored() {
    let world = with_server().await;
    let made = world.post("/api/v1/servers/1/store-points", &json!({ "name": "shelf", "path": "/srv/a/" })).send().await;
    assert_eq!((made.status, &made.json()["path"]), (StatusCode::CREATED, &json!("/srv/a")), "{made:?}");
    assert_eq!(world.fleet.requests(), ["examine /srv/a on server 1"]);
}

#[tokio::test]
async fn conflicting_store_point_is_named_with_its_server() {
    let world = with_server().await;
    world.post("/api/v1/servers/1/store-points", &shelf()).send().await;
    *world.fleet.findings.lock().unwrap() = Some(Findings { within: Some(StorePointId(1)), ..findings("/srv/b") });
    let second = json!({ "name": "second", "path": "/srv/b" });
    let refused = world.post("/api/v1/servers/1/store-points", &second).send().await;
    let response = refused.refuses(422, "invalid_field").pointing_at("/path").json();
    assert_eq!(response["errors"][0]["detail"], "belongs to ark / shelf");
    assert_eq!(response["detail"], "Path belongs to ark / shelf.");
}

#[tokio::test]
async fn invalid_request_is_rejected_before_the_inspection() {
    let world = with_server().await;
    let send = |body: Value| world.post("/api/v1/servers/1/store-points", &body).send();
    send(json!({ "name": "", "path": "/srv/a" })).await.refuses(422, "invalid_field").pointing_at("/name");
    send(json!({ "name": "shelf", "path": "srv/a" })).await.refuses(422, "invalid_field").pointing_at("/path");
    send(json!({ "name": "shelf", "path": "/srv/a", "quota_bytes": 0 }))
        .await
        .refuses(422, "invalid_field")
        .pointing_at("/quota_bytes");
    send(json!({ "name": "shelf" })).await.refuses(400, "malformed_request");
    world.post("/api/v1/servers/9/store-points", &shelf()).send().await.refuses(404, "not_found");
    world.mark_offline(ServerId(1));
    send(shelf()).await.refuses(409, "server_not_online");
    assert!(world.fleet.requests().is_empty(), "{:?}", world.fleet.requests());
}

#[tokio::test]
async fn dry_run_inspects_the_path_and_creates_nothing() {
    let world = with_server().await;
    let digest = world.digest();
    let dry_run = world.post("/api/v1/servers/1/store-points?dry_run=true", &shelf()).send().await;
    let kinds: Vec<_> = dry_run.json()["events"].as_array().unwrap().iter().map(|event| event["kind"].clone()).collect();
    assert_eq!(kinds, ["store_point.created", "store_point.annotated"]);
    assert_eq!(world.digest(), digest);
    *world.fleet.findings.lock().unwrap() = None;
    let refused = world.post("/api/v1/servers/1/store-points?dry_run=true", &shelf()).send().await;
    refused.refuses(503, "server_unreachable");
}

#[tokio::test]
async fn flags_and_quota_are_set_independently() {
    let world = with_server().await;
    world.post("/api/v1/servers/1/store-points", &shelf()).send().await;
    let path = "/api/v1/store-points/1";
    let edited = world.patch(path, &json!({ "accepting_data": false, "quota_bytes": null, "name": "Shelf" })).send().await;
    let shown = edited.json();
    let flags = ["accepting_data", "accepting_new_archives", "balancing"].map(|flag| shown[flag].as_bool().unwrap());
    assert_eq!(
        (flags, &shown["quota_bytes"], &shown["name"]),
        ([false, true, true], &Value::Null, &json!("Shelf")),
        "{edited:?}"
    );
    let noted = world.patch(path, &json!({ "notes": "" })).header("if-match", edited.header("etag")).send().await;
    assert_eq!((noted.status, &noted.json()["notes"]), (StatusCode::OK, &json!("")));
    world
        .patch(path, &json!({ "balancing": false }))
        .header("if-match", edited.header("etag"))
        .send()
        .await
        .refuses(412, "revision_mismatch");
    world.patch(path, &json!({ "quota_bytes": 0 })).send().await.refuses(422, "invalid_field").pointing_at("/quota_bytes");
    world.patch(path, &json!({ "path": "/srv/b" })).send().await.refuses(400, "malformed_request");
}

#[tokio::test]
async fn store_point_is_drained_activated_and_retired() {
    let world = with_server().await;
    world.post("/api/v1/servers/1/store-points", &shelf()).send().await;
    for (verb, intent) in [("drain", "draining"), ("activate", "active")] {
        let answer = world.post_without_body(&format!("/api/v1/store-points/1/{verb}")).send().await;
        assert_eq!((answer.status, &answer.json()["intent"]), (StatusCode::OK, &json!(intent)), "{answer:?}");
    }
    assert_eq!(world.delete("/api/v1/store-points/1").send().await.status, StatusCode::NO_CONTENT);
    let listed = |query: &'static str| async { world.get(query).send().await.json()["items"].as_array().unwrap().len() };
    assert_eq!(listed("/api/v1/store-points").await, 0);
    assert_eq!(listed("/api/v1/store-points?filter=present%3Dfalse").await, 1);
    assert_eq!(world.get("/api/v1/store-points/1").send().await.json()["intent"], "retired");
    world.post_without_body("/api/v1/store-points/1/drain").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn list_filters_by_server_and_condition() {
    let world = with_server().await;
    let ark = ServerId(1);
    let (shelf, _) = (world.store_point(ark, "shelf"), world.store_point(ark, "attic"));
    world.report(ark, shelf, Report::Offline(OfflineReason::ReadOnly));
    let offline = world.get("/api/v1/store-points?filter=condition%3Doffline").send().await.json();
    let condition = json!({ "state": "offline", "reason": "read_only", "detail": "it is read-only" });
    assert_eq!((offline["items"].as_array().unwrap().len(), &offline["items"][0]["condition"]), (1, &condition));
    let sorted = world.get("/api/v1/store-points?filter=server%3D1&sort=name").send().await.json();
    assert_eq!((&sorted["items"][0]["name"], &sorted["items"][1]["name"]), (&json!("attic"), &json!("shelf")));
    *world.fleet.findings.lock().unwrap() = Some(findings("/srv/c"));
    world.post("/api/v1/servers/1/store-points", &json!({ "name": "cellar", "path": "/srv/c" })).send().await;
    world.report(ark, StorePointId(3), Report::Failed(CreationFailure::DirectoryExists));
    let condition = async |id: u64| world.get(&format!("/api/v1/store-points/{id}")).send().await.json()["condition"].clone();
    assert_eq!(condition(3).await["reason"], "directory_exists");
    // An unknown state has a reason.
    world.mark_offline(ark);
    let unknown = json!({ "state": "unknown", "reason": "server_offline", "detail": "its server is offline" });
    assert_eq!(condition(1).await, unknown);
    world.mark_online(ark);
    let detail = "its server is online and has not reported on it yet";
    assert_eq!(condition(1).await, json!({ "state": "unknown", "reason": "not_reported", "detail": detail }));
}

#[tokio::test]
async fn disk_usage_requires_a_fresh_read() {
    let world = with_server().await;
    world.store_point(ServerId(1), "shelf");
    let send = |query: &'static str| async { world.get(query).send().await.json() };
    assert!(send("/api/v1/store-points/1").await["observed_absent"].as_str().unwrap().contains("has not reported to"));
    let space = StorePointObserved { free_bytes: 5, total_bytes: 9, used_bytes: 4, device: None };
    let server = |store_points| ServerObserved {
        heard_ms_ago: 1,
        version: "0.1.0".into(),
        position: None,
        store_points,
        ports_tried: 0,
        ports_closed: 0,
        secondary_only: false,
    };
    let observed = |store_points| Ok(ServerObservations { by_server: BTreeMap::from([(1, server(store_points))]) });
    *world.fleet.observations.lock().unwrap() = observed(BTreeMap::new());
    assert!(send("/api/v1/store-points/1").await["observed_absent"].as_str().unwrap().contains("has not reported on it"));
    world.report(ServerId(1), StorePointId(1), Report::Offline(OfflineReason::Missing));
    let missing = send("/api/v1/store-points/1").await;
    assert_eq!(missing["observed_absent"], "its server cannot access it: its directory is missing");
    assert_eq!(missing["observed_ms_ago"], Value::Null);
    *world.fleet.observations.lock().unwrap() = observed(BTreeMap::from([(1, space)]));
    let response = send("/api/v1/store-points/1").await;
    assert_eq!(response["observed"], json!({ "free_bytes": 5, "total_bytes": 9, "used_bytes": 4 }));
    assert_eq!((&response["observed_ms_ago"], &response["observed_absent"]), (&json!(1), &Value::Null));
    assert_eq!(send("/api/v1/store-points/1?consistency=stale").await["observed"], Value::Null);
}
