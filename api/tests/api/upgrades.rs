//! Upgrades: plans, progress, and what administrators can do. The provider of the environment.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use bursar_domain::{
    AuthorityNodeId,
    upgrade::{self, Failure, Machine, Report},
};
use bursar_wire::servers::NodeDisk;
use serde_json::{Value, json};

use crate::support::{
    TestResponse, World,
    authority::THIS_NODE,
    releases::{Publisher, VERSION, manifest},
    upgrades::{FORMER_VERSION, UPGRADE},
};

const PATH: &str = "/api/v1/upgrades/1";
const SITE_OPERATOR: u64 = 3;

/// A cluster with three authority nodes, a complete release and a backup.
async fn three_nodes() -> World {
    let world = World::new().await;
    world.authority.add_node();
    world.authority.add_node();
    world.machines_run(FORMER_VERSION);
    world.complete_release().await;
    record_backup(&world).await;
    world
}

async fn record_backup(world: &World) {
    let recorded = world.post("/api/v1/cluster/backups", &json!({ "revision": "1-1", "location": "a file" })).send().await;
    assert_eq!(recorded.status, StatusCode::OK, "{recorded:?}");
}

async fn act(world: &World, action: &str) -> TestResponse {
    world.post_without_body(&format!("{PATH}/{action}")).send().await
}

async fn shown(world: &World) -> Value {
    let upgrade = world.get(PATH).send().await;
    assert_eq!(upgrade.status, StatusCode::OK, "{upgrade:?}");
    upgrade.json()
}

/// The items with this value of a field.
fn with<'v>(items: &'v Value, field: &str, value: &str) -> Vec<&'v Value> {
    items.as_array().unwrap().iter().filter(|item| item[field] == value).collect()
}

#[tokio::test]
async fn plan_names_failed_checks_with_remedies() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    world.machines_run(FORMER_VERSION);
    world.mark_offline(ark);
    world.release(b"the program").await;
    world.authority.unreachable_nodes.lock().unwrap().insert(THIS_NODE);
    let disk = NodeDisk { free_bytes: 10, total_bytes: 1_000 };
    *world.fleet.node_disks.lock().unwrap() = BTreeMap::from([(THIS_NODE, disk)]);
    let plan = world.plan(&[]).await;
    assert_eq!(plan["ready"], false);
    for (code, reason, acceptable) in [
        ("files_present", "bursar-4.3.5-linux.tar.gz", false),
        ("nodes_respond", "authority node 1", true),
        ("disk_space", "authority node 1", true),
        ("server_online", "server “ark”: ", true),
        ("fault_tolerance", "three authority nodes", true),
        ("backup", "no recent backup", true),
    ] {
        let findings = with(&plan["findings"], "code", code);
        let finding = findings.first().unwrap_or_else(|| panic!("no {code}: {plan}"));
        assert!(finding["reason"].as_str().unwrap().contains(reason), "{finding}");
        assert_eq!(finding["acceptable"], acceptable, "{finding}");
        assert!(!finding["remedy"].as_str().unwrap().is_empty(), "{finding}");
    }
    assert_eq!(plan["machines"][0]["machine"]["kind"], "authority_node");
    assert_eq!(
        (&plan["machines"][1]["version"], &plan["machines"][1]["destination"]["name"]),
        (&json!("4.2.0"), &json!("vault"))
    );

    let without_ark = world.plan(&[ark.0]).await;
    assert!(with(&without_ark["findings"], "code", "server_online").is_empty());
    assert_eq!(without_ark["machines"].as_array().unwrap().len(), 1);
    let unknown = world.post("/api/v1/upgrades/plan", &json!({ "release": VERSION, "exclude": [99] })).send().await;
    unknown.refuses(404, "not_found");
}

#[tokio::test]
async fn plan_has_the_order_and_the_consequences() {
    let world = World::new().await;
    let [second, third] = [world.authority.add_node(), world.authority.add_node()];
    world.machines_run(FORMER_VERSION);
    let role = json!({ "name": "Phone", "copy_of": 6, "permissions": ["cpd.login"] });
    let role = world.post("/api/v1/roles", &role).send().await.json();
    let publisher = Publisher::with_new_key();
    world.trust(&publisher).await;
    let text = manifest(b"the program").replace("\"migrations\": []", "\"migrations\": [\"restore-permission\", \"later\"]");
    let refused = world.post("/api/v1/releases", &publisher.signed(&text)).send().await;
    assert!(refused.refuses(422, "invalid_field").json().to_string().contains("“later” does not exist"), "{refused:?}");
    // Only the program of a higher level knows its migrations.
    let mut later: serde_json::Value = serde_json::from_str(&text).unwrap();
    later["level"] = json!(bursar_domain::Level::SUPPORTED.0 + 1);
    let text = later.to_string();
    assert_eq!(world.post("/api/v1/releases", &publisher.signed(&text)).send().await.status, StatusCode::CREATED);

    let plan = world.plan(&[]).await;
    let planned = plan["machines"].as_array().unwrap().iter();
    let order: Vec<_> = planned.map(|planned| planned["machine"]["id"].as_u64().unwrap()).collect();
    assert_eq!(order, [second.0, third.0, THIS_NODE.0], "the leader is last");
    let objects = json!([{ "kind": "role", "id": role["id"], "name": "Phone" }]);
    assert_eq!((&plan["migrations"][0]["objects"], &plan["migrations"][0]["unlisted_objects"]), (&objects, &json!(0)));
    assert!(plan["migrations"][0]["description"].as_str().unwrap().contains("cpd.restore"), "{plan}");
    assert_eq!(plan["migrations"][1], json!({ "name": "later", "description": null, "objects": [], "unlisted_objects": 0 }));
    let detail = plan["finalization"]["detail"].as_str().unwrap();
    assert!(detail.ends_with("After that, the former version cannot be restored."), "{detail}");
}

#[tokio::test]
async fn upgrade_is_started_once_by_a_plan() {
    let world = three_nodes().await;
    let plan = world.plan(&[]).await;
    assert_eq!((&plan["ready"], &plan["findings"]), (&json!(true), &json!([])), "{plan}");
    let options = json!({ "parallel": 5, "pause_seconds": 60 });
    let body = json!({ "release": VERSION, "plan_revision": plan["revision"], "options": options });
    let dry_run = world.post("/api/v1/upgrades?dry_run=true", &body).send().await.json();
    assert_eq!(dry_run["events"][0]["kind"], "upgrade.started", "{dry_run}");
    let start = || world.post("/api/v1/upgrades", &body).header("idempotency-key", "k1");
    start().header("if-match", "\"1-1\"").send().await.refuses(400, "malformed_request");

    let started = start().send().await;
    assert_eq!((started.status, started.header("location")), (StatusCode::CREATED, PATH), "{started:?}");
    let upgrade = started.json();
    assert_eq!(
        (&upgrade["version"], &upgrade["former_version"], &upgrade["phase"], &upgrade["actions"]),
        (&json!(VERSION), &json!(FORMER_VERSION), &json!("installing"), &json!(["pause", "abort"]))
    );
    assert_eq!(upgrade["options"], json!({ "parallel": 5, "pause_seconds": 60, "finalize_after_seconds": null }));
    assert_eq!(upgrade["created"]["by"]["name"], "admin");
    // A retry does not depend on the nodes that respond then.
    world.authority.unreachable_nodes.lock().unwrap().insert(AuthorityNodeId(2));
    let retried = start().send().await;
    assert_eq!((retried.status, &retried.json()["id"]), (StatusCode::CREATED, &upgrade["id"]), "{retried:?}");
    world.post("/api/v1/upgrades", &body).send().await.refuses(409, "upgrade_active");
    let active = with(&world.plan(&[]).await["findings"], "code", "upgrade_active").len();
    assert_eq!(active, 1);
}

#[tokio::test]
async fn plan_must_be_current() {
    let world = three_nodes().await;
    let body = world.start_request().await;
    let start = async |field: &str, value: &str| {
        let mut body = body.clone();
        body[field] = json!(value);
        world.post("/api/v1/upgrades", &body).send().await
    };
    start("plan_revision", "1-99999").await.refuses(409, "cursor_beyond_end");
    start("plan_revision", "yesterday").await.refuses(400, "malformed_request").pointing_at("/plan_revision");
    start("release", "v4.3.5").await.refuses(422, "invalid_field").pointing_at("/release");
    start("release", "4.3.6").await.refuses(404, "not_found");
    world.node_runs(AuthorityNodeId(2), "4.2.1");
    let stale = world.post("/api/v1/upgrades", &body).send().await;
    assert_eq!(stale.refuses(409, "plan_stale").json()["object"], json!({ "kind": "authority_node", "id": 2 }));
    for (options, pointer) in [
        (json!({ "parallel": 0 }), "/options/parallel"),
        (json!({ "pause_seconds": u64::MAX }), "/options/pause_seconds"),
        (json!({ "finalize_after_seconds": 2_592_001 }), "/options/finalize_after_seconds"),
    ] {
        let mut body = body.clone();
        body["options"] = options;
        world.post("/api/v1/upgrades", &body).send().await.refuses(422, "invalid_field").pointing_at(pointer);
    }
    let first = World::at_first_level().await;
    first.post("/api/v1/upgrades/plan", &json!({ "release": VERSION })).send().await.refuses(409, "level_required");
}

#[tokio::test]
async fn accepted_check_is_recorded_with_its_reason() {
    let world = World::new().await;
    world.machines_run(FORMER_VERSION);
    world.complete_release().await;
    record_backup(&world).await;
    let plan_revision = world.plan(&[]).await["revision"].clone();
    let start = |accept: Value| {
        let body = json!({ "release": VERSION, "plan_revision": plan_revision, "accept": accept });
        world.post("/api/v1/upgrades", &body)
    };
    start(json!([])).send().await.refuses(409, "upgrade_blocked");
    let accept = |check: &str| json!([{ "check": check, "reason": "Backups pause at night." }]);
    start(accept("speed")).send().await.refuses(422, "invalid_field").pointing_at("/accept/0/check");
    start(accept("platform")).send().await.refuses(409, "check_required");

    let role = json!({ "name": "Starter", "copy_of": 2, "permissions": ["release.read", "upgrade.read", "upgrade.start"] });
    let role = world.post("/api/v1/roles", &role).send().await.json();
    let (_, starter) = world.issue_token(json!({ "service": true, "grants": [{ "role": role["id"] }] })).await;
    let body = json!({ "release": VERSION, "plan_revision": plan_revision, "accept": accept("fault_tolerance") });
    let refused = world.request(Method::POST, "/api/v1/upgrades").bearer(&starter).body(&body).send().await;
    assert_eq!(refused.refuses(403, "permission_missing").json()["missing_permission"]["permission"], "upgrade.override");

    let started = start(accept("fault_tolerance")).send().await;
    assert_eq!((started.status, &started.json()["accepted"]), (StatusCode::CREATED, &accept("fault_tolerance")), "{started:?}");
    let further = json!({ "check": "server_online", "reason": "Its disk fails." });
    let accepted = world.post(&format!("{PATH}/accept"), &further).send().await;
    assert_eq!((accepted.status, &accepted.json()["accepted"][1]), (StatusCode::OK, &further), "{accepted:?}");
}

#[tokio::test]
async fn upgrade_is_paused_resumed_and_aborted() {
    let world = World::new().await;
    let before = world.upgrade().await;
    let paused = act(&world, "pause").await.json();
    assert_eq!(
        (&paused["paused"], &paused["actions"]),
        (&json!({ "cause": "requested", "machine": null }), &json!(["resume", "abort"]))
    );
    assert_eq!(paused["waiting_on"][0]["code"], "paused");
    assert_eq!(act(&world, "pause").await.json()["etag"], paused["etag"]);
    let outdated = format!("\"{}\"", before["etag"].as_str().unwrap());
    let resume = world.post_without_body(&format!("{PATH}/resume")).header("if-match", &outdated);
    resume.send().await.refuses(412, "revision_mismatch");
    assert_eq!(act(&world, "resume").await.json()["paused"], Value::Null);
    act(&world, "finalize").await.refuses(409, "wrong_phase");

    let aborted = act(&world, "abort").await;
    assert_eq!((aborted.status, &aborted.json()["phase"]), (StatusCode::OK, &json!("reverting")), "{aborted:?}");
    world.upgrade_duty(upgrade::Command::Complete { upgrade: UPGRADE });
    let listed = world.get("/api/v1/upgrades?filter=phase=reverted").send().await.json();
    assert_eq!((&listed["items"][0]["id"], &listed["items"][0]["actions"]), (&json!(1), &json!([])), "{listed}");
    world.post_without_body("/api/v1/upgrades/2/pause").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn machine_that_has_switched_is_still_waited_for() {
    let world = World::new().await;
    world.upgrade().await;
    let (upgrade, machine) = (UPGRADE, Machine::AuthorityNode(THIS_NODE));
    world.machine_reports(machine, Report::Prepared);
    world.upgrade_duty(upgrade::Command::Order { upgrade, machine });
    let reason = async || shown(&world).await["waiting_on"][0]["reason"].to_string();
    assert!(reason().await.contains("restarts with version 4.3.5"));
    world.node_runs(THIS_NODE, VERSION);
    assert!(reason().await.contains("runs version 4.3.5, and must work for a while"));
}

#[tokio::test]
async fn abort_waits_for_a_machine_that_may_still_switch() {
    let world = World::new().await;
    world.upgrade().await;
    let (upgrade, machine) = (UPGRADE, Machine::AuthorityNode(THIS_NODE));
    world.machine_reports(machine, Report::Prepared);
    world.upgrade_duty(upgrade::Command::Order { upgrade, machine });
    let aborted = act(&world, "abort").await.json();
    let wait = &aborted["waiting_on"][0];
    assert_eq!(wait["code"], "switching", "{aborted}");
    assert!(wait["reason"].as_str().unwrap().ends_with("may still restart with version 4.3.5"), "{aborted}");
    world.machine_reports(machine, Report::Recalled);
    world.upgrade_duty(upgrade::Command::Complete { upgrade });
    assert_eq!(shown(&world).await["phase"], "reverted");
}

#[tokio::test]
async fn failed_server_is_excluded_before_the_upgrade_is_finalized() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    world.upgrade().await;
    world.switch_node(THIS_NODE);
    world.machine_reports(Machine::Server(ark), Report::Failed { failure: Failure::Download, detail: "no route".into() });
    let failed = shown(&world).await;
    let named = json!({ "kind": "server", "id": ark.0, "name": "ark" });
    assert_eq!(failed["paused"], json!({ "cause": "machine_failed", "machine": named }));
    assert_eq!(failed["machines"][0]["step"], json!({ "state": "done" }));
    let step = json!({ "state": "failed", "failure": "download", "reason": "the download failed", "detail": "no route" });
    assert_eq!(
        failed["machines"][1],
        json!({ "machine": named, "version": FORMER_VERSION, "step": step, "since": "2026-01-01T00:00:00.000Z" })
    );
    let wait = &failed["waiting_on"][0];
    assert_eq!(
        (&wait["code"], &wait["object"], &wait["reason"]),
        (&json!("machine_failed"), &named, &json!("server “ark” failed: the download failed: no route"))
    );
    let alert = async |kind: &str| {
        let alerts = world.get(&format!("/api/v1/alerts?filter=kind={kind}")).send().await.json();
        let alert = &alerts["items"][0];
        assert_eq!(alert["subject"]["kind"], "upgrade", "{alerts}");
        (alert["condition"]["state"].clone(), alert["remedy"].is_string())
    };
    assert_eq!(alert("upgrade_failed").await, (json!("firing"), true));

    let exclude = json!({ "server": ark.0, "reason": "It is replaced next week." });
    let excluded = world.post(&format!("{PATH}/exclude"), &exclude).send().await.json();
    assert_eq!(excluded["machines"][1]["step"], json!({ "state": "excluded", "reason": "It is replaced next week." }));
    assert_eq!(excluded["paused"], Value::Null, "the cause of the pause is excluded");
    assert_eq!(alert("upgrade_failed").await, (json!("resolved"), false));
    world.upgrade_duty(upgrade::Command::Complete { upgrade: UPGRADE });
    let installed = shown(&world).await;
    assert_eq!((&installed["phase"], &installed["actions"]), (&json!("installed"), &json!(["finalize", "abort"])));
    assert_eq!(installed["waiting_on"][0]["code"], "finalization");
    assert_eq!(alert("upgrade_installed").await, (json!("firing"), true));
    assert_eq!(act(&world, "pause").await.json()["actions"], json!(["resume", "finalize", "abort"]));
    let finalized = act(&world, "finalize").await;
    assert_eq!((finalized.status, &finalized.json()["phase"]), (StatusCode::OK, &json!("finalized")), "{finalized:?}");
    act(&world, "abort").await.refuses(409, "wrong_phase");
}

#[tokio::test]
async fn remaining_time_is_estimated_from_machines_that_have_switched() {
    let world = World::new().await;
    let [second, third] = [world.authority.add_node(), world.authority.add_node()];
    world.upgrade().await;
    let progress = async || shown(&world).await["progress"]["authority_nodes"].clone();
    let expected = |done: u64| json!({ "done": done, "total": 3, "failed": 0, "excluded": 0 });
    world.switch_node(second);
    assert_eq!(progress().await, expected(1), "one duration is unknown");
    world.clock.advance_ms(90_000);
    world.switch_node(third);
    let mut estimated = expected(2);
    estimated["remaining_seconds"] = json!(90);
    assert_eq!(progress().await, estimated);
    act(&world, "pause").await;
    assert_eq!(progress().await, expected(2));
}

#[tokio::test]
async fn remaining_time_includes_the_pauses_between_servers() {
    let world = World::new().await;
    let vault = world.vault().await;
    let [ark, _, _] = ["ark", "bee", "cat"].map(|name| world.server(vault, name));
    world.machines_run(FORMER_VERSION);
    world.complete_release().await;
    let mut start = world.start_request().await;
    start["options"] = json!({ "pause_seconds": 30 });
    let started = world.post("/api/v1/upgrades", &start).send().await;
    assert_eq!(started.status, StatusCode::CREATED, "{started:?}");
    world.switch_node(THIS_NODE);
    world.clock.advance_ms(5_000);
    let (upgrade, machine) = (UPGRADE, Machine::Server(ark));
    world.machine_reports(machine, Report::Prepared);
    world.upgrade_duty(upgrade::Command::Order { upgrade, machine });
    world.server_runs(ark, VERSION);
    world.upgrade_duty(upgrade::Command::Confirm { upgrade, machine });
    assert_eq!(shown(&world).await["progress"]["servers"]["remaining_seconds"], 2 * (30 + 5));
}

#[tokio::test]
async fn long_lists_are_shortened() {
    let world = World::new().await;
    let vault = world.vault().await;
    for number in 1..=12 {
        world.server(vault, &format!("ark-{number}"));
    }
    world.upgrade().await;
    let upgrade = shown(&world).await;
    assert_eq!(upgrade["machines"].as_array().unwrap().len(), 13);
    assert_eq!(with(&upgrade["waiting_on"], "code", "preparing").len(), 10);
    assert_eq!(upgrade["unlisted_waits"], 3);
    let listed = world.get("/api/v1/upgrades").send().await.json();
    assert_eq!(
        (&listed["items"][0]["progress"]["servers"]["total"], &listed["items"][0]["machines"]),
        (&json!(12), &Value::Null)
    );
}

#[tokio::test]
async fn site_operator_sees_the_machines_of_the_own_site() {
    let world = World::new().await;
    for (site, server) in [("West", "ark"), ("East", "bee")] {
        let site = world.site(site).await;
        let destination = world.destination(&format!("vault {site}"), site).await;
        world.server(destination, server);
    }
    world.upgrade().await;
    let grants = json!([{ "role": SITE_OPERATOR, "site": 1 }]);
    let (_, operator) = world.issue_token(json!({ "service": true, "grants": grants })).await;
    let request = |method, path: &str| world.request(method, path).bearer(&operator);
    let upgrade = request(Method::GET, PATH).send().await;
    assert_eq!(upgrade.status, StatusCode::OK, "{upgrade:?}");
    assert!(!upgrade.json().to_string().contains("bee"), "{upgrade:?}");
    let names: Vec<_> =
        upgrade.json()["machines"].as_array().unwrap().iter().map(|shown| shown["machine"]["kind"].clone()).collect();
    assert_eq!(names, ["authority_node", "server"]);
    let listed = request(Method::GET, "/api/v1/upgrades").send().await.json();
    assert_eq!(listed["items"][0]["progress"]["servers"]["total"], 1);
    for refused in [
        request(Method::POST, "/api/v1/upgrades/plan").body(&json!({ "release": VERSION })),
        request(Method::POST, &format!("{PATH}/pause")),
    ] {
        refused.send().await.refuses(403, "permission_missing");
    }
}

#[tokio::test]
async fn provider_of_the_environment_is_asked_for_upgrades() {
    const PROVIDER: &str = "/api/v1/cluster/provider";
    let world = three_nodes().await;
    let put = |body: Value| world.request(Method::PUT, PROVIDER).bearer(&world.token).body(&body);
    let none = world.get(PROVIDER).send().await;
    assert_eq!((none.status, &none.json()["provider"]), (StatusCode::OK, &Value::Null), "{none:?}");
    put(json!({})).send().await.refuses(400, "malformed_request").pointing_at("/provider");
    put(json!({ "provider": "" })).send().await.refuses(422, "invalid_field").pointing_at("/provider");
    let provider = "Example Ltd., support@example.com";
    let set = put(json!({ "provider": provider })).send().await;
    assert_eq!((set.status, &set.json()["provider"]), (StatusCode::OK, &json!(provider)), "{set:?}");
    put(json!({ "provider": null })).header("if-match", none.header("etag")).send().await.refuses(412, "revision_mismatch");
    let plan = world.plan(&[]).await;
    let findings = with(&plan["findings"], "code", "self_managed");
    assert!(findings[0]["reason"].as_str().unwrap().contains(provider) && findings[0]["acceptable"] == true, "{plan}");
    let removed = put(json!({ "provider": null })).header("if-match", set.header("etag")).send().await;
    assert_eq!((removed.status, &removed.json()["provider"]), (StatusCode::OK, &Value::Null), "{removed:?}");
}
