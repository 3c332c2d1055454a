//! The one state of each device, wherever it is shown, and who may issue its credentials.

use axum::http::{Method, StatusCode};
use bursar_domain::{
    ArchiveId, RoleId, ServerId,
    archive::{DAY_MS, Damage, Report},
    repository::{ClientReport, Presented, Usage, Use},
};
use serde_json::{Value, json};

use crate::{
    permissions::{SITE_OPERATOR, token_at_first_site},
    support::World,
};

const HOME: ServerId = ServerId(1);
const OFFSITE: ServerId = ServerId(2);

/// The device “laptop” with a backup, and a mirror that has it too. Also the secret of an operator of its site.
async fn protected() -> (World, String) {
    let (world, operator) = World::mirrored(true).await;
    back_up(&world, 1);
    back_up(&world, 2);
    world.report_lag(None);
    (world, operator)
}

fn back_up(world: &World, archive: u64) {
    let home = world.home(archive);
    let usage = Usage { snapshots: 1, last_snapshot: Some(world.authority.state().time()), ..Usage::EMPTY };
    world.report_on_archives(home.server, Report::Usage { copy: home.copy, usage });
}

/// The state and the cause of the laptop, after checking that the list, the summary, the report and the metrics agree.
async fn shown(world: &World) -> Value {
    let protection = world.read("devices/1").await["protection"].clone();
    let state = protection["state"].as_str().unwrap();
    let counts = json!([{ "state": state, "devices": 1 }]);
    assert_eq!(world.read(&format!("devices?filter=state={state}")).await["items"][0]["id"], 1);
    assert_eq!(world.read("device-protection").await["states"], counts);
    assert_eq!(world.read("report").await["summary"]["states"], counts);
    assert_eq!(world.read("report/devices").await["items"][0]["state"], state);
    let metrics = String::from_utf8(world.get("/metrics").send().await.body.to_vec()).unwrap();
    assert!(metrics.contains(&format!("bursar_devices{{state=\"{state}\"}} 1\n")), "{metrics}");
    assert_eq!(protection["remedy"].is_null(), protection["cause"].is_null());
    json!([state, protection["cause"]["code"]])
}

#[tokio::test]
async fn device_is_protected_only_with_a_backup_and_a_second_copy() {
    let (world, _) = World::before_mirroring(true).await;
    assert_eq!(shown(&world).await, json!(["never_backed_up", "not_initialized"]));
    back_up(&world, 1);
    assert_eq!(shown(&world).await, json!(["single_copy", "not_mirrored"]));
    assert_eq!(shown(&protected().await.0).await, json!(["protected", null]));
}

#[tokio::test]
async fn worst_cause_decides() {
    let (world, _) = protected().await;
    world.mark_offline(OFFSITE);
    assert_eq!(shown(&world).await, json!(["single_copy", "mirror_unreachable"]));
    world.clock.advance_ms(4 * DAY_MS);
    assert_eq!(shown(&world).await, json!(["overdue", "backup_too_old"]));
    world.report_damage(1, Damage::Missing);
    assert_eq!(shown(&world).await[0], "damaged");
}

#[tokio::test]
async fn device_whose_copies_are_both_offline_is_unreachable() {
    let (world, _) = protected().await;
    let advice = async || world.read("devices/1").await["protection"].to_string();
    world.mark_offline(HOME);
    assert!(advice().await.contains("restore from the mirror"));
    world.mark_offline(OFFSITE);
    assert!(advice().await.contains("its mirror is unreachable too") && !advice().await.contains("promote"));
    assert_eq!(shown(&world).await, json!(["unreachable", "server_offline"]));
    assert_eq!(world.read("protection").await["unreachable_mirrors"], 1);
}

#[tokio::test]
async fn device_without_a_credential_is_locked_out() {
    let (world, _) = protected().await;
    let preview = world.warnings(world.post_without_body("/api/v1/devices/1/deactivate?dry_run=true")).await;
    assert!(preview.iter().any(|(code, _)| code == "credentials_valid"), "{preview:?}");
    world.while_creating(world.post_without_body("/api/v1/devices/1/revoke-secret")).await;
    assert_eq!(shown(&world).await[0], "locked_out");
    world.clock.advance_ms(1_000);
    world.while_creating(world.post("/api/v1/devices/1/credentials", &json!({ "destination": 1 }))).await;
    assert_eq!(shown(&world).await, json!(["locked_out", "credential_unused"]));
    let history = world.read("timeline?subject=device:1").await.to_string();
    assert!(history.contains("credential 1"), "{history}");
}

#[tokio::test(start_paused = true)]
async fn returned_home_needs_a_failback_and_no_credential() {
    let (world, _) = protected().await;
    world.report_damage(1, Damage::Missing);
    assert_eq!(world.post("/api/v1/archives/1/promote", &json!({ "in_place": true })).send().await.status, StatusCode::OK);
    let former = world.home(1);
    world.report_on_archives(former.server, Report::Integrity { copy: former.copy, damage: None });
    // The leader notes the return.
    world.carry_out_plan();
    world.while_creating(world.post("/api/v1/devices/1/credentials", &json!({ "destination": 2 }))).await;
    assert_eq!(shown(&world).await, json!(["locked_out", "credential_unused"]));

    world.clock.advance_ms(1_000);
    let state = world.authority.state();
    let repository = state.archives().get(ArchiveId(2)).unwrap().repository.as_ref().unwrap();
    let credential = repository.credentials.last().unwrap();
    let used = Use {
        repository: repository.name,
        secret: credential.secret,
        address: repository.files[&credential.id].address.clone(),
        address_was_lost: false,
        certificate: Presented::Unknown,
    };
    world.report_on_archives(OFFSITE, Report::Client(ClientReport::Used(used)));
    back_up(&world, 2);
    assert_eq!(shown(&world).await, json!(["single_copy", "awaits_failback"]));
    assert!(world.read("devices/1").await["protection"].to_string().contains("`bursar archive failback 1 --wait`"));
}

#[tokio::test]
async fn list_has_the_worst_first_on_all_pages() {
    let (world, _) = protected().await;
    for name in ["zebra", "ant"] {
        world.while_creating(world.post("/api/v1/devices", &json!({ "name": name, "destination": 1 }))).await;
    }
    let first = world.read("devices?sort=state&limit=2").await;
    let token = first["next_page_token"].as_str().unwrap();
    let second = world.read(&format!("devices?sort=state&limit=2&page_token={token}")).await;
    let names = [&first["items"][0], &first["items"][1], &second["items"][0]].map(|device| &device["name"]);
    assert_eq!(names, ["ant", "zebra", "laptop"]);
}

#[tokio::test]
async fn alert_of_a_server_names_its_devices() {
    let (world, _) = protected().await;
    world.mark_offline(HOME);
    let alert = world.read("alerts?filter=kind=server_offline").await["items"][0]["id"].clone();
    let affected = world.read(&format!("alerts/{alert}/devices")).await["worst"][0].clone();
    assert_eq!(json!([affected["name"], affected["protection"]["state"]]), json!(["laptop", "unreachable"]));
    assert_eq!(world.read("report").await["incidents"][0]["alert"], alert);
}

#[tokio::test]
async fn operator_sees_neither_devices_nor_storage_of_another_site() {
    let (world, operator) = protected().await;
    world.while_creating(world.post("/api/v1/devices", &json!({ "name": "foreign", "destination": 2 }))).await;
    world.mark_offline(OFFSITE);
    for path in ["device-protection", "report", "report/devices"] {
        let seen = world.request(Method::GET, &format!("/api/v1/{path}")).bearer(&operator).send().await.json().to_string();
        assert!(seen.contains("laptop") && !seen.contains("foreign") && !seen.contains("East"), "{path}: {seen}");
    }
}

#[tokio::test]
async fn cause_in_an_archive_of_another_site_is_not_told() {
    let (world, operator) = World::before_mirroring(true).await;
    back_up(&world, 1);
    world.while_creating(world.post("/api/v1/devices/1/credentials", &json!({ "destination": 2 }))).await;
    back_up(&world, 2);
    assert_eq!(shown(&world).await, json!(["protected", null]), "two archives need no mirror");
    world.report_damage(2, Damage::Missing);
    let report = world.request(Method::GET, "/api/v1/report").bearer(&operator).send().await.json();
    let told = &report["summary"]["worst"][0]["protection"];
    assert_eq!(json!([told["state"], told["cause"]["code"], told["archive"]]), json!(["damaged", "not_visible", 1]));
    assert_eq!(report["sites"][0]["states"], report["summary"]["states"]);
}

#[tokio::test]
async fn site_of_a_mirror_cannot_give_its_device_an_archive() {
    let (world, _) = protected().await;
    let role = json!({ "name": "local", "copy_of": SITE_OPERATOR.0, "permissions": ["credential", "cpd", "storage"] });
    let role = world.post("/api/v1/roles", &role).send().await.json()["id"].clone();
    let token = json!({ "name": "east", "service": true, "grants": [{ "role": role, "site": 2 }] });
    let token = world.post("/api/v1/tokens", &token).send().await.json();
    let rights = rights_with(&world, token["secret"].as_str().unwrap(), 2).await;
    assert_eq!(rights, [StatusCode::OK, StatusCode::FORBIDDEN, StatusCode::OK]);
}

/// The status of a dry run that adds a device, and of those that issue each kind of credential.
async fn rights_with(world: &World, token: &str, destination: u64) -> [StatusCode; 3] {
    let send = async |path: &str, body: Value| {
        world.request(Method::POST, &format!("/api/v1/{path}?dry_run=true")).bearer(token).body(&body).send().await.status
    };
    [
        send("devices", json!({ "name": "new", "destination": destination })).await,
        send("devices/1/credentials", json!({ "destination": destination, "access": "backup" })).await,
        send("devices/1/credentials", json!({ "destination": destination, "access": "restore" })).await,
    ]
}

#[tokio::test]
async fn credentials_at_a_site_need_a_permission_that_no_earlier_grant_has() {
    let (world, operator) = protected().await;
    let (allowed, refused) = (StatusCode::OK, StatusCode::FORBIDDEN);
    let token_with = async |name: &str, permissions: &[&str]| {
        let role = json!({ "name": name, "copy_of": SITE_OPERATOR.0, "permissions": permissions });
        let role = world.post("/api/v1/roles", &role).send().await.json();
        token_at_first_site(&world, RoleId(role["id"].as_u64().unwrap()))
    };
    assert_eq!(rights_with(&world, &operator, 1).await, [refused; 3]);
    assert_eq!(rights_with(&world, &token_with("everything", &["*"]).await, 1).await, [refused; 3]);

    let help_desk = token_with("restorer", &["credential.restore", "cpd.restore", "storage.store_point.read"]).await;
    assert_eq!(rights_with(&world, &help_desk, 1).await, [refused, refused, allowed]);
    let local = token_with("local", &["credential.backup", "cpd.restore", "storage.store_point.read"]).await;
    assert_eq!(rights_with(&world, &local, 1).await, [allowed; 3]);
    assert!(!rights_with(&world, &local, 2).await.contains(&allowed));
}
