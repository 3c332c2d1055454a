//! Authentication: tokens, the setup secret and invitations.

use std::{net::SocketAddr, sync::atomic::Ordering, time::Duration};

use axum::http::{Method, StatusCode};
use bursar_api::{Config, RemoteAddress};
use bursar_testing::ADMINISTRATOR;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::support::{START_MS, TestResponse, World, authority::SETUP_SECRET};

/// The routes that need no token. `POST /api/v1/tokens` accepts the setup secret instead, and `/metrics` is open to the same
/// machine.
const OPEN: [&str; 5] =
    ["GET /livez", "GET /readyz", "GET /api/v1/version", "GET /api/v1/openapi.json", "GET /api/v1/session/options"];

#[tokio::test]
async fn every_route_except_the_open_ones_requires_a_token() {
    let world = World::new().await;
    let document = serde_json::to_value(bursar_api::openapi()).unwrap();
    let mut open = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let route = format!("{} {path}", method.to_uppercase());
            let uri = path
                .replace("{id}", "1")
                .replace("{revision}", "1")
                .replace("{name}", "file")
                .replace("{kind}", "server_offline");
            let request = world.request(route.split_once(' ').unwrap().0.parse().unwrap(), &uri);
            let answer = if method == "get" { request } else { request.body(&json!({ "name": "x" })) }.send().await;
            assert!(!matches!(answer.status.as_u16(), 404 | 405), "{route} is documented but does not exist");
            if answer.status.is_success() {
                open.push(route);
                continue;
            }
            let signs_in = ["session", "session/authorize", "session/finish", "devices/enroll"];
            if signs_in.iter().any(|path| route == format!("POST /api/v1/{path}")) {
                answer.refuses(400, "malformed_request");
                continue;
            }
            answer.refuses(401, "unauthenticated");
            assert!(answer.header("www-authenticate").starts_with("Bearer"), "{route}");
            let is_special = ["POST /api/v1/tokens", "GET /metrics"].contains(&route.as_str());
            let declared = &operation["security"][0];
            let is_protected = declared["bearer"].is_array() || declared["device"].is_array();
            assert!(is_special || is_protected, "{route} is documented without a token");
        }
    }
    open.sort_unstable();
    let mut expected = OPEN.to_vec();
    expected.sort_unstable();
    assert_eq!(open, expected);
}

#[tokio::test]
async fn invalid_tokens_are_rejected() {
    let world = World::new().await;
    let request = |authorization: &str| world.request(Method::GET, "/api/v1/sites").header("authorization", authorization);
    for authorization in ["Bearer x", "Bearer ", "Bearer", "Basic YTpi", &world.token, SETUP_SECRET] {
        request(authorization).send().await.refuses(401, "unauthenticated");
    }
    assert_eq!(request(&format!("bearer {}", world.token)).send().await.status, StatusCode::OK);
}

#[tokio::test]
async fn revoked_token_is_rejected_immediately() {
    let world = World::new().await;
    let (id, token) = world.issue_token(json!({})).await;
    let read = || world.request(Method::GET, "/api/v1/whoami").bearer(&token);
    let who = read().send().await.json();
    assert_eq!((&who["actor"], &who["token"]["name"]), (&json!({ "kind": "token", "id": id }), &json!("another")));
    assert_eq!(world.delete(&format!("/api/v1/tokens/{id}")).send().await.status, StatusCode::NO_CONTENT);
    read().send().await.refuses(401, "unauthenticated");
}

#[tokio::test]
async fn token_revoked_on_another_node_cannot_read_later_state() {
    let world = World::new().await;
    let (id, token) = world.issue_token(json!({})).await;
    // The node has not received the revocation.
    world.authority.lag();
    let revoke = bursar_domain::Command::Token(bursar_domain::token::Command::Revoke { token: bursar_domain::TokenId(id) });
    world.authority.command(ADMINISTRATOR, revoke);
    // Neither a read nor a change may succeed.
    let read = world.request(Method::GET, "/api/v1/sites").bearer(&token).send().await;
    read.refuses(401, "credential_revoked");
    world.authority.lag();
    let change = world.request(Method::POST, "/api/v1/sites").bearer(&token);
    change.body(&json!({ "name": "x", "expected_latency_ms": 1 })).send().await.refuses(401, "unauthenticated");
}

#[tokio::test]
async fn token_just_issued_by_another_node_is_accepted() {
    let world = World::new().await;
    world.authority.lag();
    let issue = bursar_domain::token::Command::Issue {
        name: "elsewhere".into(),
        secret: bursar_domain::Hash::of(b"issued elsewhere"),
        expires_at: None,
        setup_secret: None,
        service: false,
        grants: None,
    };
    world.authority.command(ADMINISTRATOR, bursar_domain::Command::Token(issue));
    let read = world.request(Method::GET, "/api/v1/sites?consistency=stale").bearer("issued elsewhere").send().await;
    assert_eq!(read.status, StatusCode::OK, "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn unknown_tokens_share_rate_limited_reads() {
    let world = World::with(Config { unauthenticated_requests_max: 500, ..Config::default() }).await;
    let before = world.authority.linearizable_reads.load(Ordering::SeqCst);
    let started = tokio::time::Instant::now();
    let guesses: Vec<_> = (0..500)
        .map(|guess| tokio::spawn(world.request(Method::GET, "/api/v1/sites").bearer(&guess.to_string()).send()))
        .collect();
    for guess in guesses {
        guess.await.unwrap().refuses(401, "unauthenticated");
    }
    let reads = world.authority.linearizable_reads.load(Ordering::SeqCst) - before;
    assert!(reads <= 2, "waiting requests must share a read: {reads}");
    for guess in 0..10 {
        world.request(Method::GET, "/api/v1/sites").bearer(&guess.to_string()).send().await.refuses(401, "unauthenticated");
    }
    assert!(started.elapsed().as_millis() >= 10 * 50, "reads must be rate-limited");
}

/// Sends a request with an unknown token. Returns the response and its duration in milliseconds.
async fn guess(world: &World, timeout_ms: u64) -> (TestResponse, u128) {
    let started = Instant::now();
    let request = world.request(Method::GET, "/api/v1/sites").bearer("a guess");
    let answer = request.header("x-bursar-patience-ms", &timeout_ms.to_string()).send().await;
    (answer, started.elapsed().as_millis())
}

#[tokio::test(start_paused = true)]
async fn unknown_token_respects_the_client_timeout() {
    let interval = Duration::from_secs(2);
    let world = World::with(Config { token_refresh_interval: interval, ..Config::default() }).await;
    guess(&world, 100).await.0.refuses(401, "unauthenticated");
    // The next read has to wait because of the rate limit.
    let (answer, took_ms) = guess(&world, 300).await;
    let detail = answer.refuses(503, "overloaded").json()["detail"].as_str().unwrap().to_owned();
    assert!(took_ms == 300 && detail.contains("timed out while waiting"), "{took_ms} ms: {detail}");
    sleep(interval).await;

    world.authority.delay_quorum(Duration::from_millis(500));
    let ((short, took_ms), (long, _)) = tokio::join!(guess(&world, 300), guess(&world, 9_000));
    let detail = short.refuses(503, "no_quorum").json()["detail"].as_str().unwrap().to_owned();
    assert!(took_ms == 300 && detail.contains("300 ms"), "{took_ms} ms: {detail}");
    long.refuses(401, "unauthenticated");
}

#[tokio::test(start_paused = true)]
async fn abandoned_token_read_counts_for_the_rate_limit() {
    let world = World::new().await;
    world.authority.delay_quorum(Duration::from_secs(1));
    let abandoned = guess(&world, 9_000);
    timeout(Duration::from_millis(10), abandoned).await.unwrap_err();
    world.authority.delay_quorum(Duration::ZERO);
    let (answer, took_ms) = guess(&world, 9_000).await;
    answer.refuses(401, "unauthenticated");
    assert_eq!(took_ms, 40, "the interval between reads is 50 ms");
}

#[tokio::test]
async fn body_without_a_token_is_limited() {
    let world = World::unclaimed(Config::default());
    let claim = |name: String| {
        let body = json!({ "name": name, "setup_secret": SETUP_SECRET });
        world.request(Method::POST, "/api/v1/tokens").body(&body)
    };
    claim("x".repeat(8 << 10)).send().await.refuses(413, "too_large");
    claim("x".repeat(7 << 10)).send().await.refuses(422, "invalid_field").pointing_at("/name");
    let issued = claim("admin".into()).send().await;
    let secret = issued.json()["secret"].as_str().unwrap().to_owned();
    let known = world.request(Method::POST, "/api/v1/tokens").bearer(&secret).body(&json!({ "name": "x".repeat(8 << 10) }));
    known.send().await.refuses(422, "invalid_field").pointing_at("/name");
}

#[tokio::test]
async fn expired_token_is_rejected() {
    let world = World::new().await;
    let (_, token) = world.issue_token(json!({ "expires_at": "2026-01-01T00:01:00Z" })).await;
    let read = || world.request(Method::GET, "/api/v1/sites?consistency=stale").bearer(&token);
    world.clock.advance_ms(59_999);
    assert_eq!(read().send().await.status, StatusCode::OK);
    world.clock.advance_ms(1);
    read().send().await.refuses(401, "credential_expired");
}

#[tokio::test(start_paused = true)]
async fn expired_token_is_rejected_without_a_quorum() {
    let world = World::new().await;
    let (_, token) = world.issue_token(json!({ "expires_at": "2026-01-01T00:01:00Z" })).await;
    world.clock.advance_ms(60_000);
    world.authority.delay_quorum(Duration::from_secs(60));
    world.request(Method::GET, "/api/v1/sites").bearer(&token).send().await.refuses(401, "credential_expired");
}

#[tokio::test]
async fn token_cannot_expire_in_the_past_and_the_last_one_remains() {
    let world = World::new().await;
    let issue = |expires_at: &str| world.post("/api/v1/tokens", &json!({ "name": "x", "expires_at": expires_at }));
    issue("2025-12-31T23:59:59Z").send().await.refuses(422, "invalid_field").pointing_at("/expires_at");
    issue("tomorrow").send().await.refuses(422, "invalid_field").pointing_at("/expires_at");
    world.delete("/api/v1/tokens/1").send().await.refuses(409, "last_credential");
}

#[tokio::test]
async fn issued_credentials_expire_with_their_issuer() {
    for world in [World::new().await, World::at_first_level().await] {
        let (_, issuer) = world.issue_token(json!({ "expires_at": "2026-01-01T02:00:00Z" })).await;
        let send = |path: &str, body: Value| world.request(Method::POST, path).bearer(&issuer).body(&body);
        let issue = |expires_at: Value| {
            let mut body = json!({ "name": "x" });
            if !expires_at.is_null() {
                body["expires_at"] = expires_at;
            }
            send("/api/v1/tokens", body)
        };
        let without_end = issue(Value::Null).send().await;
        assert_eq!(without_end.json()["expires_at"], "2026-01-01T02:00:00.000Z", "{without_end:?}");
        assert_eq!(issue("2026-01-01T01:00:00Z".into()).send().await.status, StatusCode::CREATED);
        let longer = issue("2026-01-01T03:00:00Z".into()).send().await;
        longer.refuses(422, "invalid_field").pointing_at("/expires_at");
        let detail = longer.json()["detail"].as_str().unwrap().to_owned();
        assert!(detail.contains("T02:00:00.000Z") && detail.contains("T03:00:00.000Z"), "{detail}");
        assert!(longer.json()["hint"].as_str().unwrap().contains("a token that expires later"), "{longer:?}");

        // The default lifetime of an invitation is one day.
        let invited = send("/api/v1/cluster/members", json!({})).send().await;
        assert_eq!(invited.json()["expires_at"], "2026-01-01T02:00:00.000Z", "{invited:?}");
        let longer = send("/api/v1/cluster/members", json!({ "expires_in_seconds": 10_000 })).send().await;
        longer.refuses(422, "invalid_field").pointing_at("/expires_in_seconds");
    }
}

#[tokio::test]
async fn setup_secret_can_be_used_once() {
    let world = World::new().await;
    let submissions = world.authority.submissions.load(Ordering::SeqCst);
    let claim = |secret: &str| {
        let body = json!({ "name": "second", "setup_secret": secret });
        world.request(Method::POST, "/api/v1/tokens").body(&body)
    };
    claim(SETUP_SECRET).send().await.refuses(401, "setup_refused");
    claim("a guess").send().await.refuses(401, "setup_refused");
    world.request(Method::POST, "/api/v1/tokens").body(&json!({ "name": "x" })).send().await.refuses(401, "unauthenticated");
    assert_eq!(world.authority.submissions.load(Ordering::SeqCst), submissions, "unauthenticated clients must not fill the log");
}

#[tokio::test]
async fn rejected_claim_is_not_proposed() {
    let world = World::unclaimed(Config::default());
    let claim = |body: Value| world.request(Method::POST, "/api/v1/tokens").body(&body);
    claim(json!({ "name": "", "setup_secret": SETUP_SECRET })).send().await.refuses(422, "invalid_field").pointing_at("/name");
    let expired = json!({ "name": "x", "expires_at": "2020-01-01T00:00:00Z", "setup_secret": SETUP_SECRET });
    claim(expired).send().await.refuses(422, "invalid_field").pointing_at("/expires_at");
    let reused = claim(json!({ "name": "x", "setup_secret": "a guess" })).header("idempotency-key", "found");
    reused.send().await.refuses(409, "request_key_reused");
    assert_eq!(world.authority.submissions.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn retried_claim_returns_the_secret_again() {
    let world = World::unclaimed(Config::default());
    let claim = |key: &str, name: &str| {
        let body = json!({ "name": name, "setup_secret": SETUP_SECRET });
        world.request(Method::POST, "/api/v1/tokens").header("idempotency-key", key).body(&body).send()
    };
    let (first, again) = (claim("k1", "admin").await, claim("k1", "admin").await);
    assert_eq!((first.status, again.status), (StatusCode::CREATED, StatusCode::CREATED), "{again:?}");
    assert_eq!(first.json(), again.json());
    let secret = first.json()["secret"].as_str().unwrap().to_owned();
    assert_eq!(world.request(Method::GET, "/api/v1/whoami").bearer(&secret).send().await.status, StatusCode::OK);
    claim("k1", "another").await.refuses(409, "request_key_reused");
    claim("k2", "admin").await.refuses(401, "setup_refused");
}

#[tokio::test]
async fn secret_is_shown_once_and_not_stored() {
    let world = World::new().await;
    let issue = || world.post("/api/v1/tokens", &json!({ "name": "ci" })).header("idempotency-key", "k1");
    let issued = issue().send().await;
    assert_eq!((issued.status, issued.header("cache-control")), (StatusCode::CREATED, "no-store"));
    let secret = issued.json()["secret"].as_str().unwrap().to_owned();
    let again = issue().send().await;
    again.refuses(409, "already_issued");
    assert_eq!(again.json()["fate"], "done");
    assert_eq!(again.json()["object"], json!({ "kind": "token", "id": issued.json()["id"] }));
    let hash = bursar_domain::Hash::of(secret.as_bytes()).to_string();
    for path in ["/api/v1/tokens", "/api/v1/events?follow=false&since=1-0"] {
        let text = String::from_utf8(world.get(path).send().await.body.to_vec()).unwrap();
        assert!(!text.contains(&secret) && !text.contains(&hash), "{path}");
    }
}

#[tokio::test]
async fn invitation_contains_trust_and_addresses_and_is_shown_once() {
    let world = World::new().await;
    let invite = |body| world.post("/api/v1/cluster/members", &body).header("idempotency-key", "k1");
    let issued = invite(json!({ "expires_in_seconds": 60 })).send().await;
    assert_eq!(issued.status, StatusCode::CREATED, "{issued:?}");
    let text = issued.json()["join_token"].as_str().unwrap().to_owned();
    let invitation: bursar_wire::invitation::Invitation = text.parse().unwrap();
    let fingerprint = bursar_net::Fingerprint::from_pem(&world.authority.state().cluster().unwrap().ca_certificate).unwrap();
    assert_eq!(invitation.certificate_authority, fingerprint);
    assert_eq!(invitation.addresses, ["10.0.0.1:4283".parse().unwrap()]);
    let state = world.authority.state();
    let token =
        state.join_tokens().find(&bursar_domain::Hash::of(invitation.secret.as_bytes())).expect("the ledger keeps its hash");
    assert_eq!(token.expires_at.0, START_MS + 60_000);
    invite(json!({ "expires_in_seconds": 60 })).send().await.refuses(409, "already_issued");
    let shown = world.get("/api/v1/cluster/invitations/1").send().await;
    assert!(!String::from_utf8_lossy(&shown.body).contains("join_token\""), "{shown:?}");
    let short = world.post("/api/v1/cluster/members", &json!({ "expires_in_seconds": 1 })).send().await;
    short.refuses(422, "invalid_field").pointing_at("/expires_in_seconds");
    assert_eq!(world.delete("/api/v1/cluster/invitations/1").send().await.status, StatusCode::NO_CONTENT);
}

#[tokio::test]
async fn metrics_require_a_token_except_from_the_same_machine() {
    let world = World::new().await;
    let from = |address: &str| {
        let remote: SocketAddr = address.parse().unwrap();
        let router = world.router.clone().layer(axum::Extension(RemoteAddress(remote)));
        async move {
            let request = axum::http::Request::get("/metrics").body(axum::body::Body::empty()).unwrap();
            tower::ServiceExt::oneshot(router, request).await.unwrap().status()
        }
    };
    assert_eq!(from("127.0.0.1:4000").await, StatusCode::OK);
    assert_eq!(from("[::ffff:127.0.0.1]:4000").await, StatusCode::OK);
    assert_eq!(from("10.0.0.9:4000").await, StatusCode::UNAUTHORIZED);
    world.request(Method::GET, "/metrics").send().await.refuses(401, "unauthenticated");
}
