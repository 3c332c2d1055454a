//! Limits on the streams and the memory of each caller, and on the number of objects.

use axum::{
    body::{Body, Bytes},
    http::{Method, StatusCode},
};
use bursar_api::Config;
use futures_util::{FutureExt, StreamExt, stream};
use serde_json::{Value, json};

use crate::support::{TestRequest, TestResponse, World};

const SITES: &str = "/api/v1/sites";

fn get(world: &World, path: &str, token: &str) -> TestRequest {
    world.request(Method::GET, path).bearer(token)
}

fn site(name: &str) -> Value {
    json!({ "name": name, "expected_latency_ms": 5 })
}

#[track_caller]
fn assert_reached(response: &TestResponse, limit: &str) {
    assert!(response.refuses(503, "overloaded").json()["detail"].as_str().unwrap().contains(limit), "{response:?}");
}

/// A cluster whose list of sites is larger than the memory of one caller. Two such lists fill the memory of the node.
async fn with_little_memory() -> World {
    let world = World::with(Config {
        buffer_bytes_max: 70_000,
        buffer_bytes_per_caller_max: 16_000,
        buffer_bytes_guaranteed: 8_000,
        ..Config::default()
    })
    .await;
    world.authority.append_sites((0..100).map(|number| format!("{number:0>120}")));
    world
}

#[tokio::test(start_paused = true)]
async fn tokens_of_a_user_share_one_limit_of_streams() {
    let world = World::with(Config { streams_per_caller_max: 1, ..Config::default() }).await;
    let ann = json!({ "name": "ann", "email": "ann@example.com", "password": "correct horse", "grants": [{ "role": 1 }] });
    assert_eq!(world.post("/api/v1/users", &ann).send().await.status, StatusCode::CREATED);
    let sign_in = async || {
        let request = world.request(Method::POST, "/api/v1/session").body(&json!({ "user": "ann", "password": "correct horse" }));
        request.send().await.json()["secret"].as_str().unwrap().to_owned()
    };
    let (first, second) = (sign_in().await, sign_in().await);
    let follow = |token: &str| get(&world, "/api/v1/events", token);
    let open = follow(&first).open().await;
    assert_eq!(open.status(), StatusCode::OK);
    for token in [&first, &second] {
        assert_reached(&follow(token).send().await, "limit of 1 event streams for this user or service");
    }
    assert_eq!(follow(&world.token).open().await.status(), StatusCode::OK);
}

#[tokio::test(start_paused = true)]
async fn unread_responses_block_only_their_own_caller() {
    let world = with_little_memory().await;
    let (_, other) = world.issue_token(json!({})).await;
    let unread = world.get(SITES).open().await;
    assert_eq!(unread.status(), StatusCode::OK);
    let digest = world.digest();
    assert_reached(&world.get(SITES).send().await, "limit of 16000 bytes");
    assert_reached(&world.post(SITES, &site("Lyon")).send().await, "limit of 16000 bytes");
    assert_eq!(world.digest(), digest);
    assert_eq!(get(&world, SITES, &other).send().await.status, StatusCode::OK);
    drop(unread);
    assert_eq!(world.get(SITES).send().await.status, StatusCode::OK);
}

#[tokio::test(start_paused = true)]
async fn token_can_be_revoked_while_the_memory_is_used_up() {
    let world = with_little_memory().await;
    let ((id, one), (_, two)) = (world.issue_token(json!({})).await, world.issue_token(json!({})).await);
    let _unread = (get(&world, SITES, &one).open().await, get(&world, SITES, &two).open().await);
    assert_reached(&world.get(SITES).send().await, "limit of 70000 bytes");
    assert_eq!(world.delete(&format!("/api/v1/tokens/{id}")).send().await.status, StatusCode::NO_CONTENT);
}

#[tokio::test(start_paused = true)]
async fn unfinished_bodies_count_until_their_request_ends() {
    let world = with_little_memory().await;
    // The second route is open to clients without a token, too.
    for path in [SITES, "/api/v1/tokens"] {
        let part = stream::iter([Ok::<_, !>(Bytes::from(vec![b' '; 16_000]))]);
        let body = Body::from_stream(part.chain(stream::pending()));
        let mut unfinished = Box::pin(world.post_without_body(path).raw("application/json", body).send());
        assert!(unfinished.as_mut().now_or_never().is_none());
        assert_reached(&world.get("/api/v1/sites/1").send().await, "limit of 16000 bytes");
        unfinished.await.refuses(408, "too_slow");
        assert_eq!(world.get("/api/v1/sites/1").send().await.status, StatusCode::OK);
    }
}

#[tokio::test(start_paused = true)]
async fn object_above_the_limit_is_refused_until_one_is_removed() {
    let world = World::with(Config { objects_per_kind_max: 2, ..Config::default() }).await;
    let first = world.site("Cork").await;
    let create_last = || world.post(SITES, &site("Lyon")).header("idempotency-key", "last").send();
    assert_eq!(create_last().await.status, StatusCode::CREATED);
    for path in [SITES, "/api/v1/sites?dry_run=true"] {
        let refused = world.post(path, &site("Oslo")).send().await;
        assert_eq!(refused.refuses(409, "too_many_objects").json()["detail"], "The cluster has reached the limit of 2 sites.");
    }
    assert_eq!(create_last().await.status, StatusCode::CREATED, "a retry returns the first outcome");
    let path = format!("{SITES}/{first}");
    assert_eq!(world.patch(&path, &json!({ "name": "Bern" })).send().await.status, StatusCode::OK);
    assert_eq!(world.delete(&path).send().await.status, StatusCode::NO_CONTENT);
    world.site("Oslo").await;
}

#[tokio::test(start_paused = true)]
async fn removed_users_do_not_count_as_objects() {
    let world = World::with(Config { objects_per_kind_max: 1, ..Config::default() }).await;
    let create = |name: &str| {
        let user = json!({ "name": name, "email": format!("{name}@example.com"), "password": "correct horse", "grants": [] });
        world.post("/api/v1/users", &user).send()
    };
    let ann = create("ann").await;
    create("bob").await.refuses(409, "too_many_objects");
    assert!(world.delete(ann.header("location")).send().await.status.is_success());
    assert_eq!(create("bob").await.status, StatusCode::CREATED);
}
