//! Storage servers: adding, editing, observing and removing them.

use std::{collections::BTreeMap, time::Duration};

use axum::http::StatusCode;
use bursar_domain::{
    AuthorityNodeId, DestinationId, Level, ObjectRef, ServerId, Timestamp,
    store_point::{OfflineReason, Report},
};
use bursar_testing::ADMINISTRATOR;
use bursar_wire::{
    Secret,
    page::Warning,
    servers::{
        AddServer, ContactError, ObservationsError, Obstacle, PathState, PortPath, PortProbe, PortProbes, PortRole,
        ServerObservations, ServerObserved, StorePointObserved,
    },
};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::support::{START_MS, World, authority::THIS_NODE, fleet::Machine, program};

const HOUR_MS: u64 = 3_600_000;

async fn names(world: &World, query: &str) -> Vec<String> {
    let answer = world.get(&format!("/api/v1/servers{query}")).send().await;
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    answer.json()["items"].as_array().unwrap().iter().map(|server| server["name"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn server_shows_its_destination_and_tagged_states() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    world.store_point(ark, "shelf");
    let read = world.get("/api/v1/servers/1").send().await;
    let server = read.json();
    assert_eq!(
        (&server["name"], &server["destination"], &server["destination_name"]),
        (&json!("ark"), &json!(1), &json!("vault"))
    );
    assert_eq!((&server["intent"], &server["condition"]), (&json!({ "state": "active" }), &json!({ "state": "online" })));
    assert_eq!((&server["primary_address"], &server["store_points"]), (&json!("ark.example:4288"), &json!(1)));
    assert!(read.header("etag").starts_with(&format!("\"{}.", server["etag"].as_str().unwrap())), "{read:?}");
    world.get("/api/v1/servers/9").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn server_lists_its_offline_store_points_with_reasons() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    world.store_point(ark, "shelf");
    let attic = world.store_point(ark, "attic");
    let elsewhere = world.store_point(chest, "elsewhere");
    for (server, store_point) in [(ark, attic), (chest, elsewhere)] {
        world.report(server, store_point, Report::Offline(OfflineReason::Missing));
    }
    let offline = async || world.get("/api/v1/servers/1").send().await.json()["offline_store_points"].clone();
    let condition = json!({ "state": "offline", "reason": "missing", "detail": "its directory is missing" });
    assert_eq!(offline().await, json!([{ "id": attic.0, "name": "attic", "path": "/srv/attic", "condition": condition }]));
    // The state of store points on an offline server is unknown.
    world.mark_offline(ark);
    assert_eq!(offline().await, json!([]));
}

#[tokio::test]
async fn list_hides_removed_servers_by_default() {
    let world = World::new().await;
    let vault = world.vault().await;
    let other = world.destination("other", 1).await;
    let ark = world.server(vault, "ark");
    world.server(other, "chest");
    let boat = world.server(vault, "boat");
    world.mark_offline(ark);
    assert_eq!(world.delete(&format!("/api/v1/servers/{}", boat.0)).send().await.status, StatusCode::NO_CONTENT);
    assert_eq!(names(&world, "?sort=-name").await, ["chest", "ark"]);
    assert_eq!(names(&world, "?filter=destination%3D1").await, ["ark"]);
    assert_eq!(names(&world, "?filter=condition%3Doffline").await, ["ark"]);
    assert_eq!(names(&world, "?filter=name~HES").await, ["chest"]);
    assert!(names(&world, "?filter=name%3Dboat").await.is_empty());
    assert_eq!(names(&world, "?filter=present%3Dfalse").await, ["boat"]);
    // The row of a removed server is kept.
    let former = world.get(&format!("/api/v1/servers/{}", boat.0)).send().await.json();
    assert_eq!((&former["intent"]["state"], &former["condition"]["state"]), (&json!("removed"), &json!("excluded")));
}

#[tokio::test]
async fn edit_checks_the_entity_tag_and_clears_second_address() {
    let world = World::new().await;
    let vault = world.vault().await;
    world.server(vault, "ark");
    let path = "/api/v1/servers/1";
    let edited = world.patch(path, &json!({ "name": "Ark", "secondary_address": "10.1.0.1:4288" })).send().await;
    assert_eq!((edited.status, &edited.json()["secondary_address"]), (StatusCode::OK, &json!("10.1.0.1:4288")), "{edited:?}");
    let old = world.patch(path, &json!({ "name": "ship" })).header("if-match", "\"1-1\"").send().await;
    old.refuses(412, "revision_mismatch");
    let without = world.patch(path, &json!({ "secondary_address": null })).header("if-match", edited.header("etag")).send().await;
    assert_eq!((&without.json()["secondary_address"], &without.json()["name"]), (&Value::Null, &json!("Ark")));
    let refused = |body: Value| world.patch(path, &body).send();
    refused(json!({ "primary_address": "ark" })).await.refuses(422, "invalid_field").pointing_at("/primary_address");
    refused(json!({ "secondary_address": "" })).await.refuses(422, "invalid_field").pointing_at("/secondary_address");
    refused(json!({ "primary_address": null })).await.refuses(400, "malformed_request");
}

#[tokio::test]
async fn maintenance_has_an_end_and_activation_ends_it() {
    let world = World::new().await;
    let vault = world.vault().await;
    world.server(vault, "ark");
    let send = |body: Value| world.post("/api/v1/servers/1/maintenance", &body).send();
    let maintained = send(json!({ "for_seconds": 7200, "reason": "new disks" })).await;
    let expected = json!({ "state": "maintenance", "until": "2026-01-01T02:00:00.000Z", "reason": "new disks" });
    assert_eq!((maintained.status, &maintained.json()["intent"]), (StatusCode::OK, &expected), "{maintained:?}");
    let until = send(json!({ "until": "2026-01-02T01:00:00+01:00" })).await;
    assert_eq!(until.json()["intent"]["until"], "2026-01-02T00:00:00.000Z");
    send(json!({})).await.refuses(422, "invalid_field").pointing_at("/until");
    send(json!({ "until": "2025-12-31T00:00:00Z" })).await.refuses(422, "invalid_field").pointing_at("/until");
    send(json!({ "for_seconds": 0 })).await.refuses(422, "invalid_field").pointing_at("/for_seconds");
    send(json!({ "for_seconds": u64::MAX })).await.refuses(422, "invalid_field").pointing_at("/for_seconds");
    send(json!({ "for_seconds": 1, "until": "2027-01-01T00:00:00Z" }))
        .await
        .refuses(422, "invalid_field")
        .pointing_at("/for_seconds");
    let activated = world.post_without_body("/api/v1/servers/1/activate").send().await;
    assert_eq!(activated.json()["intent"], json!({ "state": "active" }), "{activated:?}");
    let drained = world.post_without_body("/api/v1/servers/1/drain").send().await;
    assert_eq!(drained.json()["intent"], json!({ "state": "draining" }));
    for verb in ["drain", "activate"] {
        world.post_without_body(&format!("/api/v1/servers/9/{verb}")).send().await.refuses(404, "not_found");
    }
}

#[tokio::test]
async fn server_with_store_points_cannot_be_removed() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let shelf = world.store_point(ark, "shelf");
    let refused = world.delete("/api/v1/servers/1").send().await;
    assert_eq!(refused.refuses(409, "in_use").json()["blockers"], json!([{ "kind": "store_point", "id": 1, "name": "shelf" }]));
    world.delete(&format!("/api/v1/store-points/{}", shelf.0)).send().await;
    assert_eq!(world.delete("/api/v1/servers/1").send().await.status, StatusCode::NO_CONTENT);
    world.delete("/api/v1/servers/1").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn last_online_server_is_not_ok_to_stop() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    world.store_point(ark, "shelf");
    world.store_point(chest, "drawer");
    let digest = world.digest();
    let send = || world.get("/api/v1/servers/1/ok-to-stop").send();
    let two = send().await.json();
    assert_eq!((&two["ok"], &two["remedy"]), (&json!(true), &Value::Null));
    assert_eq!(two["reason"], "destination “vault” has another server online");
    let pauses = "backups to and restores from store point “shelf” are not possible until ark is running again";
    assert_eq!(two["pauses"], pauses);
    let alerts = two["alerts"].as_array().unwrap();
    assert_eq!((&alerts[0]["kind"], &alerts[0]["covered_by"]), (&json!("server_offline"), &Value::Null));
    assert_eq!(alerts[1]["covered_by"], json!({ "kind": "server", "id": 1, "name": "ark" }));
    assert_eq!(alerts[1]["text"], "Store point is unavailable: shelf");
    assert_eq!(world.digest(), digest, "the check must not change anything");

    world.mark_offline(chest);
    let last = send().await.json();
    assert_eq!((&last["ok"], &last["alerts"][0]["kind"]), (&json!(false), &json!("destination_offline")));
    assert_eq!(last["alerts"][1]["covered_by"], json!({ "kind": "destination", "id": 1, "name": "vault" }));
    assert!(
        last["remedy"].is_string()
            && last["reason"].as_str().unwrap().starts_with("ark is the last online server of destination “vault”"),
        "{last}"
    );
    assert!(last["remedy"].as_str().unwrap().starts_with("Bring another server of the destination online first."), "{last}");
    // Stopping a server that is already offline has no effect.
    let down = world.get("/api/v1/servers/2/ok-to-stop").send().await.json();
    assert_eq!(down["reason"], "chest is already offline");
    assert_eq!((&down["ok"], &down["alerts"], &down["pauses"]), (&json!(true), &json!([]), &Value::Null));
    world.get("/api/v1/servers/9/ok-to-stop").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn only_server_accepting_backups_is_not_ok_to_stop() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    let send = || world.get("/api/v1/servers/1/ok-to-stop").send();
    let empty = send().await.json();
    assert_eq!((&empty["ok"], &empty["pauses"]), (&json!(true), &Value::Null), "{empty}");
    assert_eq!(empty["reason"], "ark is not in use: it has no store points");
    for number in 1..=10 {
        world.store_point(ark, &format!("shelf-{number}"));
    }
    let drawer = world.store_point(chest, "drawer");
    world.patch(&format!("/api/v1/store-points/{}", drawer.0), &json!({ "accepting_data": false })).send().await;
    let only = send().await.json();
    assert_eq!(only["ok"], false);
    assert!(only["remedy"].as_str().unwrap().starts_with("Make sure that another server accepts backups first: "), "{only}");
    let reason = "no other online server of destination “vault” accepts backups: without ark, backups are not possible there";
    assert_eq!(only["reason"], reason);
    let pauses = only["pauses"].as_str().unwrap();
    assert!(pauses.contains("“shelf-1”") && pauses.contains(" and 2 more are not possible"), "{pauses}");
    let other = world.get("/api/v1/servers/2/ok-to-stop").send().await.json();
    assert_eq!(other["ok"], true, "its store point does not accept backups: {other}");
}

#[tokio::test]
async fn server_with_the_only_usable_store_point_is_not_ok_to_stop() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    let shelf = world.store_point(ark, "shelf");
    let send = async |server: ServerId| world.get(&format!("/api/v1/servers/{}/ok-to-stop", server.0)).send().await.json();
    for accepting in [true, false] {
        world.patch(&format!("/api/v1/store-points/{}", shelf.0), &json!({ "accepting_data": accepting })).send().await;
        let only = send(ark).await;
        assert_eq!((&only["ok"], only["remedy"].is_string()), (&json!(false), true), "accepting data: {accepting}, {only}");
    }
    let reason = "no other online server of destination “vault” has a usable store point: without ark, backups and restores \
                  are not possible there";
    assert_eq!(send(ark).await["reason"], reason);
    assert_eq!(send(chest).await["ok"], true, "it has no store points");

    let drawer = world.store_point(chest, "drawer");
    assert_eq!(send(ark).await["ok"], true, "archives can be restored from the other server");
    world.report(chest, drawer, Report::Offline(OfflineReason::Missing));
    assert_eq!(send(ark).await["ok"], false, "the store point of the other server is offline");
}

#[tokio::test]
async fn ok_to_stop_explains_every_server_state() {
    let world = World::licensed().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let shelf = world.store_point(ark, "shelf");
    let ok_to_stop = async |id: u64| {
        let answer = world.get(&format!("/api/v1/servers/{id}/ok-to-stop")).send().await.json();
        let text = |field: &str| answer[field].as_str().unwrap_or_default().to_owned();
        (answer["ok"].as_bool().unwrap(), text("reason"), text("remedy"))
    };
    let may = |reason: &str| (true, reason.to_owned(), String::new());
    let last = "ark is the last online server of destination “vault”: without it, backups and restores are not possible there";
    let (ok, reason, remedy) = ok_to_stop(1).await;
    assert_eq!((ok, reason.as_str()), (false, last));
    assert!(remedy.starts_with("Add another server to the destination first: it has only this one. "), "{remedy}");
    world.report(ark, shelf, Report::Offline(OfflineReason::Missing));
    assert_eq!(ok_to_stop(1).await, may("ark is not in use: none of its store points can be read"));
    world.report(ark, shelf, Report::Offline(OfflineReason::ReadOnly));
    assert!(!ok_to_stop(1).await.0, "restores are still possible");

    let body = json!({ "connection_string": Machine::new(1, "boat").string() });
    world.post("/api/v1/destinations/1/servers", &body).send().await;
    assert_eq!(ok_to_stop(2).await, may("boat is not in use: it has not joined yet"));
    let (ok, reason, remedy) = ok_to_stop(1).await;
    assert_eq!((ok, reason.as_str()), (false, last), "the joining server does not count");
    assert!(remedy.starts_with("Bring another server of the destination online first. "), "{remedy}");
    world.delete("/api/v1/servers/2").send().await;
    let gone = "boat is not in use: it was removed";
    assert_eq!(ok_to_stop(2).await, may(gone));

    // While a server is being replaced, its destination may count as online or offline. The last online server is still the last
    // one.
    let chest = world.server(vault, "chest");
    world.store_point(chest, "drawer");
    world.store_point(world.server(vault, "hull"), "hold");
    assert_eq!(ok_to_stop(chest.0).await, may("destination “vault” has 2 other servers online"));
    world.mark_offline(ServerId(4));
    world.mark_offline(ark);
    let body = json!({ "connection_string": Machine::new(2, "replacement").string() });
    world.post("/api/v1/servers/1/replace", &body).send().await;
    let joining = "ark is not in use: the machine that replaces it has not joined yet";
    assert_eq!(ok_to_stop(1).await, may(joining));
    let drawer = json!({ "accepting_data": false });
    world.patch("/api/v1/store-points/2", &drawer).send().await;
    let (ok, reason, _) = ok_to_stop(chest.0).await;
    assert!(!ok && reason.starts_with("chest is the last online server of "), "{reason}");
}

#[tokio::test]
async fn maintenance_covers_the_alerts_of_its_server() {
    let world = World::new().await;
    let vault = world.vault().await;
    world.server(vault, "ark");
    world.server(vault, "chest");
    world.post("/api/v1/servers/1/maintenance", &json!({ "for_seconds": 60 })).send().await;
    let answer = world.get("/api/v1/servers/1/ok-to-stop").send().await.json();
    assert_eq!(answer["alerts"][0]["covered_by"], json!({ "kind": "server", "id": 1, "name": "ark" }), "{answer}");
}

fn observed() -> ServerObservations {
    let ark = ServerObserved {
        heard_ms_ago: 40,
        version: "0.1.0".into(),
        position: Some("1-9".into()),
        store_points: BTreeMap::new(),
        ports_tried: 5,
        ports_closed: 1,
        secondary_only: false,
    };
    ServerObservations { by_server: BTreeMap::from([(1, ark)]) }
}

fn probe(by: impl Into<ObjectRef>, of: impl Into<ObjectRef>, role: PortRole, state: PathState) -> PortProbe {
    let port = if role == PortRole::Transfer { 4286 } else { 4288 };
    let detail = (state == PathState::Failed).then(|| "no route to host".to_owned());
    PortProbe { by: by.into(), of: of.into(), role, found: PortPath { state, port: Some(port), age_ms: Some(1_200), detail } }
}

#[tokio::test]
async fn observations_require_fresh_reads_and_change_the_tag() {
    let world = World::new().await;
    let vault = world.vault().await;
    world.server(vault, "ark");
    let absent = world.get("/api/v1/servers/1").send().await;
    assert_eq!(absent.json()["observed"], Value::Null);
    assert!(absent.json()["observed_absent"].as_str().unwrap().contains("has not reported"), "{absent:?}");

    *world.fleet.observations.lock().unwrap() = Ok(observed());
    let observed = world.get("/api/v1/servers/1").header("if-none-match", absent.header("etag")).send().await;
    assert_eq!((observed.status, &observed.json()["observed"]["heard_ms_ago"]), (StatusCode::OK, &json!(40)), "{observed:?}");
    assert_eq!((&observed.json()["etag"], &observed.json()["observed_absent"]), (&absent.json()["etag"], &Value::Null));
    assert_ne!(observed.header("etag"), absent.header("etag"));

    let request_count = world.fleet.requests().len();
    let past = format!("as_of={}", world.authority.state().revision());
    for (query, why) in [("consistency=stale", "stale"), (past.as_str(), "not recorded")] {
        let answer = world.get(&format!("/api/v1/servers/1?{query}")).send().await;
        assert_eq!(answer.json()["observed"], Value::Null, "{answer:?}");
        assert!(answer.json()["observed_absent"].as_str().unwrap().contains(why), "{answer:?}");
    }
    assert_eq!(world.fleet.requests().len(), request_count, "the leader is not contacted");

    *world.fleet.observations.lock().unwrap() = Err(ObservationsError("the leader does not answer".into()));
    let absent = world.get("/api/v1/servers/1").send().await;
    assert_eq!(absent.json()["observed_absent"], "the leader does not answer");
}

#[tokio::test]
async fn reachability_covers_all_neighbours_in_both_directions() {
    let world = World::new().await;
    let vault = world.vault().await;
    world.server(vault, "ark");
    world.server(vault, "chest");
    let other = world.destination("other", 1).await;
    world.server(other, "boat");
    let (ark, chest, node) = (ServerId(1), ServerId(2), AuthorityNodeId(1));
    let found = vec![
        probe(ark, chest, PortRole::Control, PathState::Reached),
        probe(ark, node, PortRole::Control, PathState::Reached),
        probe(chest, ark, PortRole::Transfer, PathState::TimedOut),
        probe(node, ark, PortRole::Peer, PathState::Failed),
    ];
    *world.fleet.port_probes.lock().unwrap() = Ok(PortProbes { found, reporting_servers: [ark, chest].into() });
    let send = |query: &str| world.get(&format!("/api/v1/servers/1/reachability{query}")).send();
    let matrix = send("").await.json();
    assert_eq!(matrix["server"], json!({ "kind": "server", "id": 1, "name": "ark" }));
    let neighbours: Vec<_> = matrix["neighbours"].as_array().unwrap().iter().map(|one| one["object"]["name"].clone()).collect();
    assert_eq!(neighbours, ["chest", "10.0.0.1:4283"], "the server itself and other destinations are no neighbours");
    let (chest, node) = (&matrix["neighbours"][0], &matrix["neighbours"][1]);
    assert_eq!((&chest["outbound"]["tried_by"]["name"], &chest["inbound"]["tried_by"]["name"]), (&json!("ark"), &json!("chest")));
    let path = |state: &str, detail: Value| json!({ "state": state, "port": 4288, "age_ms": 1_200, "detail": detail });
    assert_eq!(chest["outbound"]["control"], path("reached", Value::Null));
    let not_reported = "server “ark” has not reported a result yet";
    let not_tried = json!({ "state": "not_tried", "port": null, "age_ms": null, "detail": not_reported });
    assert_eq!(chest["outbound"]["peer"], not_tried);
    assert_eq!(
        (&chest["inbound"]["transfer"]["state"], &chest["inbound"]["transfer"]["port"]),
        (&json!("timed_out"), &json!(4286))
    );
    assert_eq!(node["outbound"]["control"]["state"], "reached");
    assert_eq!(node["outbound"]["transfer"]["state"], "no_such_port");
    assert_eq!(node["inbound"]["peer"], path("failed", json!("no route to host")));
    let not_reported = "authority node 1 “10.0.0.1:4283” has not reported a result to the current leader yet";
    assert_eq!(node["inbound"]["control"]["detail"], not_reported);
    assert_eq!((&matrix["observed_absent"], &chest["inbound"]["outdated"]), (&Value::Null, &Value::Null));
    let stale = send("?consistency=stale").await.json();
    let not_reported = &stale["neighbours"][0]["outbound"]["control"];
    assert_eq!((&not_reported["state"], &not_reported["detail"]), (&json!("not_tried"), &stale["observed_absent"]));
    assert!(stale["observed_absent"].is_string());
}

#[tokio::test]
async fn results_of_an_offline_server_are_outdated() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    let node = AuthorityNodeId(1);
    let found = vec![
        probe(chest, ark, PortRole::Transfer, PathState::Reached),
        probe(ark, chest, PortRole::Control, PathState::Reached),
        probe(ark, node, PortRole::Control, PathState::Reached),
    ];
    *world.fleet.port_probes.lock().unwrap() = Ok(PortProbes { found, reporting_servers: [ark, chest].into() });
    let send = || world.get("/api/v1/servers/1/reachability").send();
    world.mark_offline(chest);
    let by_chest = send().await.json()["neighbours"][0]["inbound"].clone();
    assert_eq!(by_chest["outdated"], "server “chest” is offline, so its results are outdated");
    assert_eq!((&by_chest["transfer"]["state"], &by_chest["transfer"]["age_ms"]), (&json!("reached"), &json!(1_200)));

    world.mark_offline(ark);
    let matrix = send().await.json();
    let to_node = &matrix["neighbours"][1]["outbound"];
    assert_eq!(to_node["control"]["state"], "unheard", "an earlier result does not show that the authority is reachable now");
    assert_eq!((&to_node["control"]["port"], &to_node["control"]["age_ms"]), (&json!(4288), &Value::Null));
    assert_eq!((&to_node["peer"]["state"], &to_node["outdated"]), (&json!("not_tried"), &Value::Null));
    let outdated = "server “ark” is offline, so its results are outdated";
    assert_eq!(matrix["neighbours"][0]["outbound"]["outdated"], outdated);
}

#[tokio::test]
async fn unreported_results_name_the_reason() {
    let world = World::new().await;
    let vault = world.vault().await;
    let chest = [world.server(vault, "ark"), world.server(vault, "chest")][1];
    let why = async || {
        let matrix = world.get("/api/v1/servers/1/reachability").send().await.json();
        matrix["neighbours"][0]["inbound"]["peer"]["detail"].as_str().unwrap().to_owned()
    };
    assert_eq!(why().await, "server “chest” has not reported to the current leader yet");
    *world.fleet.port_probes.lock().unwrap() = Ok(PortProbes { found: Vec::new(), reporting_servers: [chest].into() });
    assert_eq!(why().await, "server “chest” has not reported a result yet");
    *world.fleet.port_probes.lock().unwrap() = Ok(PortProbes::default());
    world.mark_offline(chest);
    assert_eq!(why().await, "server “chest” is offline and has not reported to the current leader");
}

#[tokio::test]
async fn results_from_before_joining_are_not_shown() {
    let world = World::licensed().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let body = json!({ "connection_string": Machine::new(1, "chest").string() });
    assert_eq!(world.post("/api/v1/destinations/1/servers", &body).send().await.status, StatusCode::ACCEPTED);
    let found = vec![probe(ark, ServerId(2), PortRole::Control, PathState::Refused)];
    *world.fleet.port_probes.lock().unwrap() = Ok(PortProbes { found, reporting_servers: [ark].into() });
    let matrix = world.get("/api/v1/servers/1/reachability").send().await.json();
    for direction in ["outbound", "inbound"] {
        let control = &matrix["neighbours"][0][direction]["control"];
        assert_eq!((&control["state"], &control["age_ms"]), (&json!("not_tried"), &Value::Null));
        assert_eq!(control["detail"], "server “chest” has not joined yet");
    }
}

#[tokio::test]
async fn server_is_added_after_its_identity_was_checked() {
    let world = World::licensed().await;
    world.vault().await;
    let body = json!({ "connection_string": Machine::new(1, "ark").string() });
    let send = || world.post("/api/v1/destinations/1/servers", &body).header("idempotency-key", "k1").send();
    let added = send().await;
    assert_eq!((added.status, added.header("location")), (StatusCode::ACCEPTED, "/api/v1/operations/1"), "{added:?}");
    assert_eq!(added.json()["task"], json!({ "kind": "join_server", "object": { "kind": "server", "id": 1 } }));
    let server = world.get("/api/v1/servers/1").send().await.json();
    assert_eq!((&server["name"], &server["condition"]), (&json!("ark"), &json!({ "state": "joining", "operation": 1 })));
    assert_eq!(server["guid"], "01".repeat(16));
    assert_eq!(world.fleet.requests(), ["contact ark", "observations"]);

    // A retry is answered by the ledger, although the string is used by now.
    *world.fleet.contact.lock().unwrap() = Err(ContactError::Voided);
    world.clock.advance_ms(HOUR_MS / 2);
    let again = send().await;
    assert_eq!((again.status, again.json()), (StatusCode::ACCEPTED, added.json()));
    let renamed = json!({ "connection_string": body["connection_string"], "name": "chest" });
    let another = world.post("/api/v1/destinations/1/servers", &renamed).send().await;
    another.refuses(409, "connection_string_used");
    assert_eq!(world.fleet.requests().len(), 2, "the machine must not be contacted again");
}

#[tokio::test]
async fn joining_server_supports_the_level_of_its_version() {
    let world = World::licensed().await;
    world.vault().await;
    let supported_level = async |machine: Machine| {
        let body = json!({ "connection_string": machine.string() });
        let added = world.post("/api/v1/destinations/1/servers", &body).send().await.json();
        let path = format!("/api/v1/servers/{}", added["task"]["object"]["id"]);
        world.get(&path).send().await.json()["supported_level"].clone()
    };
    // It does not run the version of the node, as during an upgrade.
    assert_eq!(supported_level(Machine::new(1, "ark")).await, Level::SUPPORTED.0);
    let (program, mut machine) = (program(), Machine::new(2, "chest"));
    world.node_runs(THIS_NODE, &program.version);
    machine.contents.version = program.version;
    assert_eq!(supported_level(machine).await, program.supported.0);
}

#[tokio::test]
async fn unreachable_machine_is_added_but_a_wrong_one_rejected() {
    let world = World::licensed().await;
    world.vault().await;
    let add = |machine: &Machine| {
        world.post("/api/v1/destinations/1/servers", &json!({ "connection_string": machine.string(), "name": "given" })).send()
    };
    let digest = world.digest();
    *world.fleet.contact.lock().unwrap() = Err(ContactError::Voided);
    let voided = add(&Machine::new(1, "ark")).await;
    voided.refuses(409, "connection_string_voided").pointing_at("/connection_string");
    *world.fleet.contact.lock().unwrap() = Err(ContactError::AnotherIdentity);
    add(&Machine::new(1, "ark")).await.refuses(409, "another_identity").pointing_at("/connection_string");
    assert_eq!(world.digest(), digest);
    *world.fleet.contact.lock().unwrap() = Err(ContactError::Unreachable { detail: "timed out".into() });
    assert_eq!(add(&Machine::new(1, "ark")).await.status, StatusCode::ACCEPTED);
    assert_eq!(names(&world, "").await, ["given"]);
}

#[tokio::test(start_paused = true)]
async fn machine_added_by_another_request_is_reported_as_used() {
    let world = World::licensed().await;
    world.vault().await;
    let machine = Machine::new(1, "ark");
    // The machine has joined before it is contacted, so it has another certificate.
    *world.fleet.contact.lock().unwrap() = Err(ContactError::AnotherIdentity);
    // Another request adds it between two reads of the ledger, which end after two seconds and after four.
    world.authority.delay_quorum(Duration::from_secs(2));
    let meanwhile = async {
        sleep(Duration::from_secs(3)).await;
        let adding = AddServer { connection_string: Secret::new(machine.string()), name: None };
        world.authority.command(ADMINISTRATOR, adding.command(DestinationId(1), &machine.contents, Level::SUPPORTED));
    };
    // The response is that the string was used, not that the identity is wrong.
    let body = json!({ "connection_string": machine.string() });
    let adding = world.post("/api/v1/destinations/1/servers", &body).send();
    let (refused, ()) = tokio::join!(adding, meanwhile);
    refused.refuses(409, "connection_string_used");
    assert_eq!(world.fleet.requests(), ["contact ark"]);
}

#[tokio::test]
async fn dry_run_of_adding_a_server_changes_nothing() {
    let world = World::licensed().await;
    world.vault().await;
    let digest = world.digest();
    let body = json!({ "connection_string": Machine::new(1, "ark").string() });
    let dry_run = world.post("/api/v1/destinations/1/servers?dry_run=true", &body).send().await;
    let events: Vec<_> = dry_run.json()["events"].as_array().unwrap().iter().map(|event| event["kind"].clone()).collect();
    assert_eq!(events, ["operation.started", "server.added", "server.introduced", "server.welcomed"]);
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn invalid_strings_are_rejected_without_contacting_machines() {
    let world = World::licensed().await;
    world.vault().await;
    let digest = world.digest();
    let line = Machine::new(1, "ark").string();
    let add = |text: String| world.post("/api/v1/destinations/1/servers", &json!({ "connection_string": text })).send();
    for text in ["".to_owned(), "hello".into(), line[..line.len() - 2].into(), line.replace("bursar1", "bursar2")] {
        let refused = add(text).await;
        refused.refuses(400, "connection_string_invalid").pointing_at("/connection_string");
    }
    let mut early = Machine::new(1, "ark");
    early.contents.issued_at = Timestamp(START_MS + HOUR_MS);
    add(early.string()).await.refuses(409, "connection_string_premature").pointing_at("/connection_string");
    let mut foreign = Machine::new(1, "ark");
    foreign.contents.license.public_key[0] ^= 1;
    add(foreign.string()).await.refuses(409, "license_foreign").pointing_at("/connection_string");
    // A license proof that belongs to another machine.
    let mut borrowed = Machine::new(1, "ark");
    borrowed.contents.license = Machine::new(2, "chest").contents.license;
    add(borrowed.string()).await.refuses(409, "license_foreign");
    let mut other = Machine::new(1, "ark");
    other.contents.version = "0.2.0".into();
    add(other.string()).await.refuses(409, "version_differs");
    world.post("/api/v1/destinations/9/servers", &json!({ "connection_string": line })).send().await.refuses(404, "not_found");
    assert_eq!(world.digest(), digest);
    world.clock.advance_ms(24 * HOUR_MS);
    add(line).await.refuses(409, "connection_string_expired").pointing_at("/connection_string");
    assert!(world.fleet.requests().is_empty(), "{:?}", world.fleet.requests());
}

#[tokio::test]
async fn inspection_reports_obstacles_and_changes_nothing() {
    let world = World::licensed().await;
    let inspect = |body: Value| world.post("/api/v1/servers/inspect", &body).send();
    let machine = Machine::new(1, "ark");
    // Without a destination, the machine is inspected as well.
    let found = inspect(json!({ "connection_string": machine.string() })).await;
    assert_eq!((found.status, &found.json()["name"], &found.json()["stands"]), (StatusCode::OK, &json!("ark"), &json!(true)));
    assert_eq!(found.json()["obstacles"], json!([]));
    let vault = world.vault().await;
    world.server(vault, "ark");
    world.server(vault, "boat");
    world.patch("/api/v1/servers/2", &json!({ "name": "old boat" })).send().await;
    let digest = world.digest();
    let taken = inspect(json!({ "connection_string": machine.string() })).await.json();
    let replace =
        "If this machine is meant to replace that server, run `bursar server replace ark`. Otherwise choose another name.";
    let exists = "A server with the name “ark” exists already: server 1.";
    assert_eq!(taken["obstacles"], json!([{ "code": "name_taken", "detail": exists, "remedy": replace }]));
    assert_eq!(world.fleet.requests(), ["inspect ark for nowhere", "inspect ark for nowhere"]);
    let quoted = inspect(json!({ "connection_string": machine.string(), "name": "Old Boat" })).await.json();
    assert!(quoted["obstacles"][0]["remedy"].as_str().unwrap().contains("`bursar server replace id:2`"), "{quoted}");
    let named = inspect(json!({ "connection_string": machine.string(), "name": "chest", "destination": vault })).await.json();
    assert_eq!(named["obstacles"], json!([]));
    let nowhere = inspect(json!({ "connection_string": machine.string(), "destination": 9 })).await.json();
    assert_eq!(nowhere["obstacles"][0]["code"], "not_found");
    world.clock.advance_ms(25 * HOUR_MS);
    let expired = inspect(json!({ "connection_string": machine.string() })).await.json();
    let codes: Vec<_> = expired["obstacles"].as_array().unwrap().iter().map(|obstacle| obstacle["code"].clone()).collect();
    assert_eq!(codes, ["connection_string_expired"], "an obstacle found twice must be reported once");
    assert_eq!(world.digest(), digest);
    inspect(json!({ "connection_string": "bursar1" })).await.refuses(400, "connection_string_invalid");
}

#[tokio::test]
async fn addresses_of_invalid_connection_strings_are_not_contacted() {
    let world = World::licensed().await;
    let vault = world.vault().await;
    let dead = world.server(vault, "dead");
    world.mark_offline(dead);
    let mut foreign = Machine::new(1, "ark");
    foreign.contents.license.public_key[0] ^= 1;
    let mut borrowed = Machine::new(1, "ark");
    borrowed.contents.license = Machine::new(2, "chest").contents.license;
    let mut early = Machine::new(1, "ark");
    early.contents.issued_at = Timestamp(START_MS + HOUR_MS);
    let mut expired = Machine::new(1, "ark");
    expired.contents.issued_at = Timestamp(START_MS - 25 * HOUR_MS);
    expired.contents.expires_at = Timestamp(START_MS - HOUR_MS);
    let cases = [
        (foreign, "license_foreign"),
        (borrowed, "license_foreign"),
        (early, "connection_string_premature"),
        (expired, "connection_string_expired"),
    ];
    for (machine, code) in cases {
        let body = json!({ "connection_string": machine.string(), "destination": vault });
        let found = world.post("/api/v1/servers/inspect", &body).send().await.json();
        assert_eq!((&found["obstacles"][0]["code"], &found["addresses"]), (&json!(code), &json!([])), "{found}");
        assert_eq!((&found["name"], &found["stands"]), (&json!("ark"), &Value::Null));
        let body = json!({ "connection_string": machine.string() });
        for path in ["/api/v1/destinations/1/servers", "/api/v1/servers/1/replace"] {
            for dry_run in ["", "?dry_run=true"] {
                world.post(&format!("{path}{dry_run}"), &body).send().await.refuses(409, code);
            }
        }
    }
    assert!(world.fleet.requests().is_empty(), "{:?}", world.fleet.requests());
}

#[tokio::test]
async fn used_string_is_reported_before_a_taken_name() {
    let world = World::licensed().await;
    let vault = world.vault().await;
    let body = json!({ "connection_string": Machine::new(1, "ark").string(), "destination": vault });
    let add = json!({ "connection_string": Machine::new(1, "ark").string() });
    let string = body["connection_string"].clone();
    world.post("/api/v1/destinations/1/servers", &json!({ "connection_string": string })).send().await;
    let found = world.post("/api/v1/servers/inspect", &body).send().await.json();
    let codes: Vec<_> = found["obstacles"].as_array().unwrap().iter().map(|obstacle| obstacle["code"].clone()).collect();
    assert_eq!(codes, ["connection_string_used"], "{found}");
    assert_eq!(found["obstacles"][0]["detail"], "The connection string was used before, for server “ark”.");
    // Adding it again returns the same error.
    let known = world.post("/api/v1/destinations/1/servers", &add).send().await;
    known.refuses(409, "connection_string_used");
}

#[tokio::test]
async fn dry_run_reports_the_findings_of_an_inspection() {
    let world = World::licensed().await;
    world.vault().await;
    let body = json!({ "connection_string": Machine::new(1, "ark").string() });
    let dry_run = || world.post("/api/v1/destinations/1/servers?dry_run=true", &body).send();
    assert_eq!(dry_run().await.json()["warnings"], Value::Null);
    let blocked = Obstacle { code: "port_blocked".into(), detail: "ark does not reach it.".into(), remedy: None };
    world.fleet.obstacles.lock().unwrap().push(blocked);
    let far = Warning { code: "latency_unlike_one_network".into(), detail: "The machine is not near.".into() };
    world.fleet.warnings.lock().unwrap().push(far);
    let response = dry_run().await;
    assert_eq!(response.status, StatusCode::OK, "{response:?}");
    let expected = json!([
        { "code": "port_blocked", "detail": "ark does not reach it." },
        { "code": "latency_unlike_one_network", "detail": "The machine is not near." },
    ]);
    assert_eq!(response.json()["warnings"], expected);
    assert!(world.fleet.requests().ends_with(&["contact ark".into(), "inspect ark for destination 1".into()]));
    *world.fleet.contact.lock().unwrap() = Err(ContactError::Unreachable { detail: "timed out".into() });
    let unreachable = dry_run().await.json();
    assert_eq!(unreachable["warnings"][0]["code"], "server_unreachable", "{unreachable}");
    assert_eq!(world.post("/api/v1/destinations/1/servers", &body).send().await.status, StatusCode::ACCEPTED);
}

#[tokio::test]
async fn offline_server_is_replaced_by_another_machine() {
    let world = World::licensed().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    world.store_point(ark, "shelf");
    let body = json!({ "connection_string": Machine::new(1, "replacement").string() });
    let replace = || world.post("/api/v1/servers/1/replace", &body).send();
    replace().await.refuses(409, "server_not_offline");
    world.mark_offline(ark);
    let replaced = replace().await;
    assert_eq!(replaced.status, StatusCode::ACCEPTED, "{replaced:?}");
    let server = world.get("/api/v1/servers/1").send().await.json();
    assert_eq!((&server["name"], &server["guid"], &server["store_points"]), (&json!("ark"), &json!("01".repeat(16)), &json!(1)));
    assert_eq!(server["former_guids"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn destination_summarizes_its_servers() {
    let world = World::new().await;
    let vault = world.vault().await;
    let empty = world.get("/api/v1/destinations/1").send().await.json();
    assert_eq!(empty["roll_up"], json!({ "servers": 0, "offline_servers": 0, "store_points": 0, "accepting": "NONE" }));
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    let (shelf, attic) = (world.store_point(ark, "shelf"), world.store_point(ark, "attic"));
    let accepting = || async { world.get("/api/v1/destinations/1").send().await.json()["roll_up"]["accepting"].clone() };
    assert_eq!(accepting().await, "ALL");
    world.patch("/api/v1/store-points/1", &json!({ "accepting_data": false })).send().await;
    assert_eq!(accepting().await, "SOME");
    world.mark_offline(chest);
    let roll_up = world.get("/api/v1/destinations").send().await.json()["items"][0]["roll_up"].clone();
    assert_eq!(roll_up, json!({ "servers": 2, "offline_servers": 1, "store_points": 2, "accepting": "SOME" }));
    let counts = world.get("/api/v1/status").send().await.json()["counts"].clone();
    let counted = |name: &str| counts[name].as_u64().unwrap();
    assert_eq!((counted("servers"), counted("servers_offline")), (2, 1));
    assert_eq!((counted("store_points"), counted("store_points_offline")), (2, 0));
    assert_eq!(alerts(&world).await, Alerts { open: 1, critical: 1, ..Alerts::default() });
    world.post("/api/v1/alerts/acknowledge", &json!({ "ids": [1] })).send().await;
    assert_eq!(
        alerts(&world).await,
        Alerts { open: 1, acknowledged: 1, ..Alerts::default() },
        "the alert is still firing, but acknowledged"
    );
    // An offline server does not accept backups.
    world.patch("/api/v1/store-points/1", &json!({ "accepting_data": true })).send().await;
    assert_eq!(accepting().await, "ALL");
    world.mark_offline(ark);
    assert_eq!(accepting().await, "NONE");
    // A resolved alert stays open, but is counted separately.
    for server in [ark, chest] {
        world.mark_online(server);
    }
    for store_point in [shelf, attic] {
        world.report(ark, store_point, Report::Online);
    }
    let Alerts { open, over, .. } = alerts(&world).await;
    assert!(open > 0 && over == open, "{open} open alerts, {over} of them resolved");
}

/// The number of open alerts by state.
#[derive(Debug, Default, PartialEq)]
struct Alerts {
    open: u64,
    critical: u64,
    warning: u64,
    acknowledged: u64,
    covered: u64,
    expected: u64,
    over: u64,
}

async fn alerts(world: &World) -> Alerts {
    let counts = world.get("/api/v1/status").send().await.json()["counts"].clone();
    let counted = |name: &str| counts[format!("alerts_{name}")].as_u64().unwrap();
    Alerts {
        open: counted("open"),
        critical: counted("critical"),
        warning: counted("warning"),
        acknowledged: counted("acknowledged"),
        covered: counted("covered"),
        expected: counted("expected"),
        over: counted("over"),
    }
}

#[tokio::test]
async fn alerts_during_maintenance_are_counted_separately() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    world.store_point(ark, "shelf");
    world.store_point(chest, "attic");
    world.post("/api/v1/servers/1/maintenance", &json!({ "for_seconds": 3_600 })).send().await;
    world.mark_offline(ark);
    let in_maintenance = async || {
        let counts = world.get("/api/v1/status").send().await.json()["counts"].clone();
        (counts["servers_offline"].clone(), counts["servers_in_maintenance"].clone())
    };
    assert_eq!(in_maintenance().await, (json!(1), json!(1)));
    let expected = Alerts { open: 2, expected: 2, ..Alerts::default() };
    assert_eq!(alerts(&world).await, expected, "the alert of the server, and that of its store point");
    let acknowledged = world.post("/api/v1/alerts/acknowledge", &json!({ "ids": [1] })).send().await;
    assert_eq!((acknowledged.status, alerts(&world).await), (StatusCode::OK, expected), "maintenance takes precedence");
    // The alert of the destination is not suppressed, because its other server should be online.
    world.mark_offline(chest);
    let found = alerts(&world).await;
    let cause = (found.critical, found.covered, found.expected);
    assert_eq!(cause, (1, 2, 2), "the destination suppresses the alerts of the other server and its store point: {found:?}");
    world.post("/api/v1/alerts/acknowledge", &json!({ "filter": "kind=destination_offline" })).send().await;
    let found = alerts(&world).await;
    assert_eq!((found.critical, found.acknowledged, found.covered), (0, 1, 2), "only the cause has to be acknowledged");
    world.post_without_body("/api/v1/servers/1/activate").send().await;
    assert_eq!(in_maintenance().await, (json!(2), json!(0)));
    assert_eq!(alerts(&world).await.expected, 0, "the maintenance has ended");
}

#[tokio::test]
async fn lists_include_observations_on_request() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    world.server(vault, "chest");
    world.store_point(ark, "shelf");
    let space = StorePointObserved { free_bytes: 5, total_bytes: 9, used_bytes: 4, device: None };
    let observed = ServerObserved {
        heard_ms_ago: 7,
        version: "0.1.0".into(),
        position: None,
        store_points: [(1, space)].into(),
        ports_tried: 0,
        ports_closed: 0,
        secondary_only: false,
    };
    *world.fleet.observations.lock().unwrap() = Ok(ServerObservations { by_server: [(1, observed)].into() });
    let list = async |query: &str| world.get(&format!("/api/v1/{query}")).send().await.json()["items"].clone();
    let expected = json!({ "free_bytes": 5, "total_bytes": 9, "used_bytes": 4 });
    let servers = list("servers?observed=true").await;
    assert_eq!((&servers[0]["observed"]["store_points"]["1"], &servers[0]["observed_absent"]), (&expected, &Value::Null));
    assert!(servers[1]["observed_absent"].as_str().unwrap().contains("has not reported"), "{servers}");
    let store_points = list("store-points?observed=true").await;
    assert_eq!((&store_points[0]["observed"], &store_points[0]["observed_ms_ago"]), (&expected, &json!(7)));
    assert_eq!(world.fleet.requests(), ["observations", "observations"]);
    for query in ["store-points", "servers", "servers?observed=false"] {
        let items = list(query).await;
        assert!(items[0]["observed_absent"].as_str().unwrap().contains("use observed=true"), "{query}: {items}");
    }
    let stale = list("servers?observed=true&consistency=stale").await;
    assert!(stale[0]["observed_absent"].as_str().unwrap().contains("a stale read does not contact it"), "{stale}");
    assert_eq!(world.fleet.requests().len(), 2, "the leader must not be contacted");
    let refused = world.get("/api/v1/destinations?observed=true").send().await;
    refused.refuses(400, "malformed_request").pointing_at("?observed");
}
