//! The catalogue of alerts, and the live checks of their remedies.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use bursar_domain::{
    Actor, Command, Duty, ObjectRef,
    alert::Kind,
    store_point::{self, OfflineReason, Report},
};
use bursar_wire::servers::{
    PathState, PortPath, PortProbe, PortProbes, PortRole, ServerObservations, ServerObserved, StorePointObserved,
};
use serde_json::{Value, json};

use crate::support::{World, authority::THIS_NODE};

/// The steps of the remedy of the first alert of a kind.
async fn steps(world: &World, kind: &str, query: &str) -> Vec<Value> {
    let id = world.get(&format!("/api/v1/alerts?filter=kind={kind}")).send().await.json()["items"][0]["id"].clone();
    let answer = world.get(&format!("/api/v1/alerts/{id}/remedy{query}")).send().await;
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    answer.json()["steps"].as_array().unwrap().clone()
}

fn statuses(steps: &[Value]) -> String {
    steps.iter().map(|step| step["status"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn catalogue_lists_every_kind_by_its_stored_code() {
    let world = World::new().await;
    let kinds = world.get("/api/v1/alert-kinds").send().await.json()["items"].clone();
    assert_eq!(kinds.as_array().unwrap().len(), Kind::ALL.len());
    for (kind, shown) in Kind::ALL.iter().zip(kinds.as_array().unwrap()) {
        assert_eq!(shown["kind"], json!(kind));
        assert_eq!(Kind::from_code(kind.code()), Some(*kind));
        for field in ["name", "text", "cause", "effects"] {
            assert_ne!(shown[field], "", "{shown}");
        }
        assert!(shown["remedy"][0]["text"].is_string(), "{shown}");
    }
    assert_eq!(kinds[0]["name"], "Store point offline");
    assert_eq!(kinds[0]["text"], "Store point is unavailable: NAME");
}

#[tokio::test]
async fn store_point_checks_follow_the_report_of_its_server() {
    let world = World::new().await;
    let ark = world.server(world.vault().await, "ark");
    let shelf = world.store_point(ark, "shelf");
    // Inbound backup, server, directory present, own, writable, volume, online again, acknowledgement. No mirror can be promoted.
    for (report, expected) in [
        (Report::Offline(OfflineReason::Missing), "passed passed failed unknown unknown unknown failed manual"),
        (Report::Offline(OfflineReason::ForeignIdentity), "passed passed passed failed unknown passed failed manual"),
        (Report::Offline(OfflineReason::ReadOnly), "passed passed passed passed failed passed failed manual"),
        (Report::Offline(OfflineReason::IoFailing), "passed passed unknown unknown unknown failed failed manual"),
        (Report::Online, "passed passed passed passed passed passed passed manual"),
    ] {
        world.report(ark, shelf, report);
        assert_eq!(statuses(&steps(&world, "store_point_offline", "").await), expected);
    }
    world.patch("/api/v1/store-points/1", &json!({ "accepting_data": false })).send().await;
    world.mark_offline(ark);
    world.post("/api/v1/alerts/acknowledge", &json!({ "ids": [1] })).send().await;
    let shown = steps(&world, "store_point_offline", "").await;
    assert_eq!(statuses(&shown), "failed failed unknown unknown unknown unknown failed passed");
    assert_eq!(shown[0]["command"], "bursar store-point edit id:1 --accepting-data on");
    assert_eq!(shown[1]["command"], "bursar server show id:1");
    assert_eq!(shown[7]["command"], "bursar alert acknowledge 1");
    world.get("/api/v1/alerts/99/remedy").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn server_checks_use_the_probes_of_the_leader() {
    let world = World::new().await;
    let ark = world.server(world.vault().await, "ark");
    world.mark_offline(ark);
    assert_eq!(statuses(&steps(&world, "server_offline", "").await), "failed unknown passed manual manual");
    let found = PortPath { state: PathState::Refused, port: Some(4288), age_ms: Some(1), detail: None };
    let probe = PortProbe { by: ObjectRef::from(THIS_NODE), of: ark.into(), role: PortRole::Control, found };
    *world.fleet.port_probes.lock().unwrap() = Ok(PortProbes { found: vec![probe], ..PortProbes::default() });
    let shown = steps(&world, "server_offline", "").await;
    assert_eq!((&shown[1]["status"], &shown[1]["finding"]), (&json!("failed"), &json!("failed probes: 1 of 1")));

    let requests = world.fleet.requests();
    assert_eq!(statuses(&steps(&world, "server_offline", "?consistency=stale").await), "failed unknown passed manual manual");
    assert_eq!(world.fleet.requests(), requests, "a stale read does not ask the leader");

    assert_eq!(statuses(&steps(&world, "destination_offline", "").await), "failed failed manual");
    world.mark_online(ark);
    assert_eq!(statuses(&steps(&world, "destination_offline", "").await), "passed passed manual");
}

#[tokio::test]
async fn free_space_checks_show_the_current_space() {
    let world = World::new().await;
    let ark = world.server(world.vault().await, "ark");
    let shelf = world.store_point(ark, "shelf");
    let report = store_point::Command::ReportSpace { store_point: shelf, others: Vec::new(), free_bytes: 99, total_bytes: 1_000 };
    world.authority.command(Actor::Duty(Duty::FailureDetection), Command::StorePoint(report));
    let space = StorePointObserved { free_bytes: 70, total_bytes: 1_000, used_bytes: 900, device: None };
    let observed = ServerObserved {
        heard_ms_ago: 500,
        version: "0.1.0".into(),
        position: None,
        store_points: BTreeMap::from([(shelf.0, space)]),
        ports_tried: 0,
        ports_closed: 0,
        secondary_only: false,
    };
    *world.fleet.observations.lock().unwrap() = Ok(ServerObservations { by_server: BTreeMap::from([(ark.0, observed)]) });
    let shown = steps(&world, "free_space_low", "").await;
    assert_eq!(statuses(&shown), "failed failed failed manual manual");
    assert_eq!(shown[0]["finding"], "7 % of the file system is free");
    assert!(shown[3]["command"].as_str().unwrap().starts_with("bursar destination edit id:1 "), "{shown:?}");

    world.store_point(ark, "attic");
    world.patch("/api/v1/store-points/1", &json!({ "accepting_new_archives": false })).send().await;
    assert_eq!(statuses(&steps(&world, "free_space_low", "").await), "failed passed passed manual manual");
}
