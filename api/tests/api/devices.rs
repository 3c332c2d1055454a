//! Devices enroll, check in and download the release that they are offered.

use axum::http::{Method, StatusCode};
use bursar_releases::{Manifest, TEMPLATE};
use serde_json::json;

use crate::support::{
    World,
    devices::ENROLLMENT_KEY,
    releases::{Publisher, VERSION},
};

const APP: &[u8] = b"the new app";
const FILE: &str = "backup-app.bin";

/// A cluster that runs a release with a file for the backup app.
async fn world_with_app() -> World {
    let world = World::new().await;
    let mut manifest = Manifest::parse_template(TEMPLATE.as_bytes()).unwrap();
    let file = &mut manifest.files[0];
    (file.component, file.name) = ("backup app".into(), FILE.into());
    file.measure(APP).unwrap();
    let publisher = Publisher::with_new_key();
    world.trust(&publisher).await;
    let added = world.post("/api/v1/releases", &publisher.signed(&manifest.to_json().unwrap())).send().await;
    assert_eq!(added.status, StatusCode::CREATED, "{added:?}");
    let path = format!("/api/v1/releases/{VERSION}/files/{FILE}");
    let upload = world.request(Method::PUT, &path).bearer(&world.token).raw("application/octet-stream", APP);
    assert_eq!(upload.send().await.status, StatusCode::OK);
    world.machines_run(VERSION);
    world.device_group().await;
    world
}

#[tokio::test]
async fn devices_enroll_with_the_key_of_their_group() {
    let world = world_with_app().await;
    world.enrollment("laptop", "another-key-with-many-characters-1").send().await.refuses(401, "enrollment_refused");
    let revision = world.authority.state().revision();
    let device = world.enroll("laptop").await;
    assert_eq!(world.enroll("laptop").await, device, "a repeated request enrolls the device once");
    assert_eq!(world.authority.state().revision(), revision.next());

    let short = json!({ "key": "short" });
    let set_key = world.request(Method::PUT, "/api/v1/device-groups/1/enrollment-key").bearer(&world.token);
    set_key.body(&short).send().await.refuses(400, "malformed_request");
    let removed = world.request(Method::PUT, "/api/v1/device-groups/1/enrollment-key").bearer(&world.token);
    assert_eq!(removed.body(&json!({ "key": null })).send().await.json()["enrollable"], false);
    world.enrollment("tablet", ENROLLMENT_KEY).send().await.refuses(401, "enrollment_refused");
}

#[tokio::test]
async fn check_in_without_a_change_writes_nothing() {
    let world = world_with_app().await;
    let device = world.enroll("laptop").await;
    let revision = world.authority.state().revision();
    let answer = world.check_in(device, "4.2.0", None).await;
    assert_eq!((&answer["upgrade"], &answer["next_check_in_seconds"]), (&json!(null), &json!(3_600)));
    assert_eq!(answer["nodes"].as_array().unwrap().len(), 1);
    assert_eq!(world.authority.state().revision(), revision);
    let forged = world.request(Method::POST, "/api/v1/devices/check-in").bearer(&format!("{device}.another secret"));
    forged.body(&json!({ "apps": [] })).send().await.refuses(401, "unauthenticated");
}

#[tokio::test]
async fn device_is_upgraded_to_a_release() {
    let world = world_with_app().await;
    let (first, second) = (world.enroll("laptop").await, world.enroll("tablet").await);
    let path = format!("/api/v1/devices/files/{FILE}");
    world.by_device(first, Method::GET, &path).send().await.refuses(404, "not_found");
    let started = world.post("/api/v1/device-groups/1/upgrade", &json!({ "release": VERSION })).send().await;
    assert_eq!((started.status, &started.json()["upgrade"]["wave"]), (StatusCode::OK, &json!(0)), "{started:?}");

    let offer = world.check_in(first, "4.2.0", None).await["upgrade"].clone();
    assert_eq!(offer["version"], VERSION);
    assert_eq!(offer["files"], json!([{ "component": "backup app", "version": VERSION, "name": FILE }]));
    assert_eq!(world.check_in(second, "4.2.0", None).await["upgrade"], json!(null), "the first device is the test");
    let file = world.by_device(first, Method::GET, &path).send().await;
    assert_eq!((file.status, &file.body[..]), (StatusCode::OK, APP));

    assert_eq!(world.check_in(first, VERSION, None).await["upgrade"], json!(null));
    let upgraded = world.get("/api/v1/devices?filter=upgrade%3Dupgraded").send().await.json();
    assert_eq!((&upgraded["items"][0]["id"], upgraded["items"].as_array().unwrap().len()), (&json!(first), 1));
    assert_eq!(world.check_in(second, "4.2.0", None).await["upgrade"]["version"], VERSION);
}

#[tokio::test]
async fn failure_of_the_first_device_pauses_the_upgrade() {
    let world = world_with_app().await;
    let device = world.enroll("laptop").await;
    world.post("/api/v1/device-groups/1/upgrade", &json!({ "release": VERSION })).send().await;
    world.check_in(device, "4.2.0", None).await;
    assert_eq!(world.check_in(device, "4.2.0", Some("the disk is full")).await["upgrade"], json!(null));
    let shown = world.get(&format!("/api/v1/devices/{device}")).send().await.json();
    assert_eq!((&shown["upgrade"]["step"], &shown["upgrade"]["failure"]), (&json!("failed"), &json!("the disk is full")));
    let group = world.get("/api/v1/device-groups/1").send().await.json();
    assert_eq!(group["upgrade"]["paused"], "failures");
    let alerts = world.get("/api/v1/alerts").send().await.json();
    assert_eq!(alerts["items"][0]["kind"], "device_upgrade_paused");
    let resumed = world.post_without_body("/api/v1/device-groups/1/resume").send().await;
    assert_eq!(resumed.json()["upgrade"]["paused"], json!(null));
}

#[tokio::test]
async fn group_shows_what_its_upgrade_waits_for() {
    let world = world_with_app().await;
    let device = world.enroll("laptop").await;
    let waits_for = async || world.get("/api/v1/device-groups/1").send().await.json()["upgrade"]["waiting_on"]["code"].clone();
    world.post("/api/v1/device-groups/1/upgrade", &json!({ "release": VERSION })).send().await;
    assert_eq!(waits_for().await, "test_device");
    world.check_in(device, "4.2.0", None).await;
    world.check_in(device, VERSION, None).await;
    assert_eq!(waits_for().await, "devices");
    world.post_without_body("/api/v1/device-groups/1/pause").send().await;
    assert_eq!(waits_for().await, "paused");
    world.machines_run("4.2.0");
    assert_eq!(waits_for().await, "release");
}

#[tokio::test]
async fn device_learns_why_it_is_offered_nothing() {
    let world = world_with_app().await;
    let device = world.enroll("laptop").await;
    assert_eq!(world.check_in(device, "4.2.0", None).await["notice"], json!(null));
    let mistyped = json!({ "apps": [{ "component": "backup-app", "version": "4.2.0" }] });
    let answer = world.by_device(device, Method::POST, "/api/v1/devices/check-in").body(&mistyped).send().await.json();
    assert_eq!(answer["notice"], "release 4.3.5 has no app “backup-app”; it lists: server, backup app");
    world.post("/api/v1/device-groups/1/upgrade", &json!({ "release": VERSION })).send().await;
    world.post_without_body("/api/v1/device-groups/1/pause").send().await;
    let answer = world.check_in(device, "4.2.0", None).await;
    assert_eq!(answer["notice"], "release 4.3.5 is available, but the upgrade of the group is paused");
}

#[tokio::test]
async fn repeated_and_too_many_apps_are_refused() {
    let world = world_with_app().await;
    let device = world.enroll("laptop").await;
    let app = |component: &str| json!({ "component": component, "version": "1.0" });
    for apps in [vec![app("backup app"), app("Backup App")], (0..33).map(|number| app(&number.to_string())).collect()] {
        let check_in = world.by_device(device, Method::POST, "/api/v1/devices/check-in").body(&json!({ "apps": apps }));
        check_in.send().await.refuses(400, "malformed_request");
    }
}

#[tokio::test]
async fn plan_names_incompatible_devices() {
    let world = world_with_app().await;
    world.enroll("current").await;
    world.enrollment_with("outdated", ENROLLMENT_KEY, "3.6.4").send().await;
    let plan = world.plan(&[]).await;
    let findings = plan["findings"].as_array().unwrap().iter().filter(|finding| finding["code"] == "device_compatible");
    let reasons: Vec<_> = findings.map(|finding| &finding["reason"]).collect();
    assert_eq!(reasons, ["device 2 “outdated”: an app does not work with the release (backup app 3.6.4)"]);
}
