//! Downloads and records of backups, and cursors across a new epoch.

use bursar_backup::{BackupReader, SecretKeys};
use bursar_domain::{Actor, AuthorityNodeId, Epoch, Level, cluster};
use http_body_util::BodyExt;
use serde_json::json;

use crate::support::{World, stream::Reader};

const BACKUPS: &str = "/api/v1/cluster/backups";
const FILE: &str = "/api/v1/cluster/backups/file";

/// A cluster with a recipient, and the key file.
async fn with_recipient() -> (World, String) {
    let (world, (recipient, key_file)) = (World::new().await, SecretKeys::generate());
    let configured = world.patch(BACKUPS, &json!({ "recipients": [format!("{recipient}\n")] })).send().await;
    assert_eq!(configured.json()["recipients"], json!([recipient.to_string()]), "{configured:?}");
    (world, key_file.to_string())
}

#[tokio::test(start_paused = true)]
async fn backup_ends_at_the_revision_of_its_request() {
    let (world, key_file) = with_recipient().await;
    let requested = world.authority.state();
    let response = world.get(FILE).open().await;
    assert_eq!(response.headers()["x-bursar-revision"], requested.cursor().to_string());
    world.site("later").await;
    let file = response.into_body().collect().await.unwrap().to_bytes();
    let mut reader = BackupReader::open(&file[..], &key_file.parse().unwrap(), Level::SUPPORTED).unwrap();
    assert_eq!(reader.header().digest, requested.digest().to_string());
    assert_eq!(reader.next_records().unwrap().last().unwrap().hash, requested.head());
}

#[tokio::test(start_paused = true)]
async fn backup_is_never_sent_without_a_public_key() {
    let (world, (_, key_file)) = (World::new().await, SecretKeys::generate());
    world.get(FILE).send().await.refuses(409, "no_backup_recipient");
    let secret = key_file.lines().last().unwrap();
    let refused = world.patch(BACKUPS, &json!({ "recipients": [secret] })).send().await;
    refused.refuses(422, "invalid_field").pointing_at("/recipients");
    assert!(!format!("{refused:?}").contains(secret));
}

#[tokio::test(start_paused = true)]
async fn backup_service_cannot_choose_the_recipient() {
    let (world, _) = with_recipient().await;
    let role = json!({ "name": "backup", "copy_of": 1, "permissions": ["cluster.backup.create"] });
    let role = world.post("/api/v1/roles", &role).send().await.json()["id"].clone();
    let (_, token) = world.issue_token(json!({ "service": true, "grants": [{ "role": role }] })).await;
    let download = |query: String| world.request(axum::http::Method::GET, &format!("{FILE}{query}")).bearer(&token).send();
    assert_eq!(download(String::new()).await.status, 200);
    download(format!("?recipients={}", SecretKeys::generate().0)).await.refuses(403, "permission_missing");
}

#[tokio::test(start_paused = true)]
async fn download_that_ends_early_fails() {
    let (world, _) = with_recipient().await;
    let requested = world.authority.state().revision().0;
    world.authority.lag();
    world.authority.append_sites(["later".to_owned()].into_iter());
    world.authority.raise_floor(requested + 1);
    assert!(world.get(&format!("{FILE}?consistency=stale")).open().await.into_body().collect().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn verified_backup_must_be_part_of_the_history() {
    let world = World::new().await;
    let state = world.authority.state();
    let verified = |revision: &str| json!({ "revision": revision, "location": "a file", "verified_head": state.head() });
    for other in ["1-0", "1-1", "1-999"] {
        world.post(BACKUPS, &verified(other)).send().await.refuses(409, "foreign_backup");
    }
    world.post(BACKUPS, &verified(&state.cursor().to_string())).send().await;
    let forged = json!({ "revision": state.cursor().to_string(), "location": "", "verified_head": state.head(), "key_proof": state.head() });
    world.post(BACKUPS, &forged).send().await.refuses(409, "foreign_backup");
    world.authority.raise_floor(state.revision().0);
    world.post(BACKUPS, &verified(&state.cursor().to_string())).send().await.refuses(410, "gone");
    let status = &world.get("/api/v1/status").send().await.json()["backups"];
    assert_eq!((&status["last"], &status["last_verified"]["revision"]), (&json!(null), &json!(state.cursor().to_string())));
}

#[tokio::test(start_paused = true)]
async fn new_epoch_ends_streams_and_refuses_old_cursors() {
    let world = World::new().await;
    for name in ["Dublin", "Paris"] {
        world.site(name).await;
    }
    let before = world.get("/api/v1/sites?limit=1").send().await.json();
    let mut stream = Reader::new(world.get("/api/v1/events").header("accept", "application/x-ndjson").open().await);
    let recover = cluster::Command::Recover { epoch: Epoch(7), survivor: AuthorityNodeId(1), setup_secret: None };
    world.authority.command(Actor::Founder, recover.into());

    assert_eq!(stream.rest().await.last().unwrap()["code"], "foreign_epoch");
    let text = |field: &serde_json::Value| field.as_str().unwrap().to_owned();
    world.get(&format!("/api/v1/events?since={}", text(&before["revision"]))).send().await.refuses(409, "foreign_epoch");
    let page = format!("/api/v1/sites?limit=1&page_token={}", text(&before["next_page_token"]));
    world.get(&page).send().await.refuses(400, "invalid_page_token");
    let tag = format!("\"{}\"", text(&before["items"][0]["etag"]));
    world.delete("/api/v1/sites/1").header("if-match", &tag).send().await.refuses(412, "revision_mismatch");
    assert_eq!(world.get("/api/v1/sites?as_of=5").send().await.json()["revision"], "7-5", "the past has the new epoch, too");
}
