//! Test messages for channels.

use axum::http::StatusCode;
use bursar_api::CHANNEL_TESTS_MAX;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::support::World;

const TEST: &str = "/api/v1/notifications/test";

async fn world_with_channel(channel: Value) -> World {
    let world = World::new().await;
    let created = world.post("/api/v1/channels", &channel).send().await;
    assert_eq!(created.status, StatusCode::CREATED, "{created:?}");
    world
}

#[tokio::test]
async fn test_mail_shows_the_answer_and_changes_nothing() {
    let channel = json!({ "name": "mail", "host": "127.0.0.1", "from": "bursar@example.com", "addresses": ["ops@example.com"] });
    let world = world_with_channel(channel).await;
    let before = world.digest();
    for (to, answer) in [(None, "250 sent to ops@example.com"), (Some(" vera@example.com\n"), "250 sent to vera@example.com")] {
        let test = world.post(TEST, &json!({ "channel": 1, "to": to })).send().await.json();
        assert!(test["delivered"] == true && test["answer"] == answer, "{test}");
    }
    let invalid = world.post(TEST, &json!({ "channel": 1, "to": "vera" })).send().await;
    assert_eq!(invalid.status, StatusCode::UNPROCESSABLE_ENTITY, "{invalid:?}");
    world.post(TEST, &json!({ "channel": 2 })).send().await.refuses(404, "not_found");
    assert_eq!(world.digest(), before);
}

#[tokio::test(start_paused = true)]
async fn tests_of_a_silent_server_are_bounded() {
    let world = world_with_channel(json!({ "name": "pager", "url": "http://127.0.0.1/", "secret": "s".repeat(32) })).await;
    let body = json!({ "channel": 1 });
    let dry_run = world.post(&format!("{TEST}?dry_run=true"), &body).send().await;
    assert_eq!(dry_run.json()["events"], json!([]));
    let answers = join_all((0..=CHANNEL_TESTS_MAX).map(|_| world.post(TEST, &body).send())).await;
    let (ended, refused): (Vec<_>, Vec<_>) = answers.iter().partition(|answer| answer.status == StatusCode::OK);
    assert_eq!((ended.len(), refused[0].status), (CHANNEL_TESTS_MAX, StatusCode::SERVICE_UNAVAILABLE));
    let test = ended[0].json();
    assert!(test["delivered"] == false && test["answer"].as_str().unwrap().starts_with("no answer within 10 s"), "{test}");
}
