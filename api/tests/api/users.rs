//! Users, sessions and passwords.

use std::time::Duration;

use axum::http::{Method, StatusCode};
use bursar_domain::{Command, TokenId, UserId, user};
use bursar_testing::ADMINISTRATOR;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::support::{TestRequest, TestResponse, World};

const PASSWORD: &str = "correct horse";
const SYSTEM_ADMINISTRATOR: u64 = 1;
const SITE_OPERATOR: u64 = 3;

/// Creates the user “ann” and returns its path.
async fn ann(world: &World, grants: Value) -> String {
    let ann = json!({ "name": "ann", "email": "ann@example.com", "password": PASSWORD, "grants": grants });
    let created = world.post("/api/v1/users", &ann).send().await;
    assert_eq!(created.status, StatusCode::CREATED, "{created:?}");
    assert!(!String::from_utf8_lossy(&created.body).contains("argon2"), "{created:?}");
    format!("/api/v1/users/{}", created.json()["id"])
}

fn sign_in(world: &World, user: &str, password: &str) -> TestRequest {
    world.request(Method::POST, "/api/v1/session").body(&json!({ "user": user, "password": password }))
}

/// Signs in as “ann” and returns the secret.
async fn session(world: &World) -> String {
    let started = sign_in(world, "Ann", PASSWORD).send().await;
    assert_eq!(started.status, StatusCode::CREATED, "{started:?}");
    started.json()["secret"].as_str().unwrap().to_owned()
}

async fn whoami(world: &World, token: &str) -> TestResponse {
    world.request(Method::GET, "/api/v1/whoami").bearer(token).send().await
}

/// Waits for background tasks.
async fn settle() {
    sleep(Duration::from_millis(1)).await;
}

#[tokio::test(start_paused = true)]
async fn user_signs_in_and_out() {
    let world = World::new().await;
    ann(&world, json!([{ "role": SYSTEM_ADMINISTRATOR }])).await;
    let started = sign_in(&world, "ann", PASSWORD).send().await;
    assert_eq!((started.status, started.header("cache-control")), (StatusCode::CREATED, "no-store"));
    assert_eq!(started.json()["idle_seconds"], 1_800);
    let secret = started.json()["secret"].as_str().unwrap().to_owned();
    let who = whoami(&world, &secret).await.json();
    assert_eq!((&who["user"]["name"], &who["actor"]["kind"]), (&json!("ann"), &json!("user")));
    let site = world.request(Method::POST, "/api/v1/sites").bearer(&secret);
    assert_eq!(site.body(&json!({ "name": "Cork", "expected_latency_ms": 5 })).send().await.status, StatusCode::CREATED);

    let count = async |path: &str| world.get(path).send().await.json()["items"].as_array().unwrap().len();
    assert_eq!((count("/api/v1/tokens").await, count("/api/v1/tokens?filter=session=true").await), (1, 1));

    let sign_out = || world.request(Method::DELETE, "/api/v1/session").bearer(&secret);
    assert_eq!(sign_out().send().await.status, StatusCode::NO_CONTENT);
    whoami(&world, &secret).await.refuses(401, "unauthenticated");
    world.delete("/api/v1/session").send().await.refuses(409, "not_a_session");
}

#[tokio::test(start_paused = true)]
async fn failed_sign_ins_return_the_same_error() {
    let world = World::new().await;
    let path = ann(&world, json!([])).await;
    assert_eq!(world.post("/api/v1/users", &json!({ "name": "no password" })).send().await.status, StatusCode::CREATED);
    let wrong = sign_in(&world, "ann", "wrong horse").send().await;
    wrong.refuses(401, "sign_in_refused");
    let mut others = vec![
        sign_in(&world, "unknown", PASSWORD).send().await,
        sign_in(&world, "no password", PASSWORD).send().await,
        sign_in(&world, "no password", "").send().await,
    ];
    let disabled = world.patch(&path, &json!({ "enabled": false })).send().await;
    assert_eq!(disabled.status, StatusCode::OK, "{disabled:?}");
    others.push(sign_in(&world, "ann", PASSWORD).send().await);
    for other in others {
        assert_eq!((other.status, &other.json()["detail"]), (wrong.status, &wrong.json()["detail"]));
    }
}

#[tokio::test(start_paused = true)]
async fn password_change_ends_other_sessions() {
    let world = World::new().await;
    ann(&world, json!([])).await;
    let (own, other) = (session(&world).await, session(&world).await);
    let change = |password: &str, new: &str| {
        let body = json!({ "password": password, "new_password": new });
        world.request(Method::POST, "/api/v1/session/password").bearer(&own).header("idempotency-key", new).body(&body)
    };
    let wrong = change("wrong horse", "another-horse").send().await;
    assert_eq!(wrong.refuses(401, "sign_in_refused").json()["detail"], "The current password is wrong.");
    change(PASSWORD, "short").send().await.refuses(422, "invalid_field").pointing_at("/new_password");
    for _ in 0..2 {
        let changed = change(PASSWORD, "battery-staple").send().await;
        assert_eq!(changed.status, StatusCode::NO_CONTENT, "a retry succeeds as well: {changed:?}");
    }
    assert_eq!(whoami(&world, &own).await.status, StatusCode::OK);
    whoami(&world, &other).await.refuses(401, "unauthenticated");
    sign_in(&world, "ann", PASSWORD).send().await.refuses(401, "sign_in_refused");
    assert_eq!(sign_in(&world, "ann", "battery-staple").send().await.status, StatusCode::CREATED);
}

#[tokio::test(start_paused = true)]
async fn token_of_a_disabled_user_is_refused_with_the_reason() {
    let world = World::new().await;
    let path = ann(&world, json!([])).await;
    let session = session(&world).await;
    for (enabled, status) in [(false, StatusCode::UNAUTHORIZED), (true, StatusCode::OK)] {
        let edited = world.patch(&path, &json!({ "enabled": enabled })).send().await;
        assert_eq!(edited.status, StatusCode::OK, "{edited:?}");
        let answer = whoami(&world, &session).await;
        assert_eq!(answer.status, status, "{answer:?}");
        if !enabled {
            assert_eq!(answer.refuses(401, "user_disabled").json()["detail"], "User 1 is disabled.");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn disabled_user_can_sign_out_and_do_nothing_else() {
    let world = World::new().await;
    let path = ann(&world, json!([{ "role": SYSTEM_ADMINISTRATOR }])).await;
    let session = session(&world).await;
    let issue = world.request(Method::POST, "/api/v1/tokens").bearer(&session).body(&json!({ "name": "laptop" }));
    let token = issue.send().await.json()["secret"].as_str().unwrap().to_owned();
    assert_eq!(world.patch(&path, &json!({ "enabled": false })).send().await.status, StatusCode::OK);

    let delete = |path, secret| world.request(Method::DELETE, path).bearer(secret).send();
    delete("/api/v1/session", &token).await.refuses(401, "user_disabled");
    delete("/api/v1/tokens/2", &session).await.refuses(401, "user_disabled");
    assert_eq!(delete("/api/v1/session", &session).await.status, StatusCode::NO_CONTENT);

    assert_eq!(world.patch(&path, &json!({ "enabled": true })).send().await.status, StatusCode::OK);
    whoami(&world, &session).await.refuses(401, "unauthenticated");
    assert_eq!(whoami(&world, &token).await.status, StatusCode::OK);
}

#[tokio::test(start_paused = true)]
async fn network_starts_sign_ins_at_a_limited_rate() {
    let world = World::new().await;
    let provider = json!({ "name": "Company", "issuer": "https://provider.invalid", "client_id": "bursar" });
    assert_eq!(world.post("/api/v1/identity-providers", &provider).send().await.status, StatusCode::CREATED);
    let start = |address| {
        world.request(Method::POST, "/api/v1/session/authorize").sent_from(address).body(&json!({ "provider": 1 })).send()
    };
    let began = Instant::now();
    let mut admitted = 0;
    let refused = loop {
        // This node has no HTTP client, so each admitted start fails with 424.
        let response = start([10, 0, 0, admitted]).await;
        if response.status != StatusCode::FAILED_DEPENDENCY {
            break response;
        }
        admitted += 1;
    };
    assert_eq!(refused.refuses(429, "sign_in_delayed").header("retry-after"), "1");
    assert!((60..=60 + began.elapsed().as_secs()).contains(&admitted.into()), "{admitted}");

    start([10, 0, 1, 1]).await.refuses(424, "identity_provider_unreachable");
    sleep(Duration::from_secs(1)).await;
    start([10, 0, 0, 1]).await.refuses(424, "identity_provider_unreachable");
}

/// Disables “ann” or removes her grants, and undoes that at another node while this one lags. Returns her session.
async fn regain_access_elsewhere(world: &World, loss: &Value) -> String {
    let path = ann(world, json!([{ "role": SYSTEM_ADMINISTRATOR }])).await;
    let session = session(world).await;
    let grants = world.authority.state().users().get(UserId(1)).unwrap().grants.to_vec();
    assert_eq!(world.patch(&path, loss).send().await.status, StatusCode::OK);
    world.authority.lag();
    let change = user::Change { enabled: Some(true), grants: Some(grants), ..user::Change::default() };
    world.authority.command(ADMINISTRATOR, Command::User(user::Command::Edit { user: UserId(1), change }));
    session
}

#[tokio::test(start_paused = true)]
async fn lagging_node_accepts_a_user_who_has_regained_access() {
    for loss in [json!({ "enabled": false }), json!({ "grants": [] })] {
        let world = World::new().await;
        let session = regain_access_elsewhere(&world, &loss).await;
        let read = world.request(Method::GET, "/api/v1/users").bearer(&session).send().await;
        assert_eq!(read.status, StatusCode::OK, "{loss}: {read:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn node_that_cannot_catch_up_refuses_only_stale_reads() {
    let cases = [(json!({ "enabled": false }), 401, "user_disabled"), (json!({ "grants": [] }), 403, "permission_missing")];
    for (loss, status, code) in cases {
        let world = World::new().await;
        let session = regain_access_elsewhere(&world, &loss).await;
        world.authority.delay_quorum(Duration::from_secs(60));
        let read = |path| world.request(Method::GET, path).bearer(&session).send();
        read("/api/v1/users").await.refuses(503, "no_quorum");
        read("/api/v1/users?limit=1&consistency=stale").await.refuses(status, code);
    }
}

#[tokio::test(start_paused = true)]
async fn removing_a_user_revokes_its_tokens() {
    let world = World::new().await;
    let path = ann(&world, json!([{ "role": SYSTEM_ADMINISTRATOR }])).await;
    let session = session(&world).await;
    let issue = world.request(Method::POST, "/api/v1/tokens").bearer(&session).body(&json!({ "name": "laptop" }));
    let token = issue.send().await.json()["secret"].as_str().unwrap().to_owned();
    assert_eq!(whoami(&world, &token).await.json()["user"]["name"], "ann");
    assert_eq!(world.delete(&path).send().await.status, StatusCode::NO_CONTENT);
    for secret in [session, token] {
        whoami(&world, &secret).await.refuses(401, "unauthenticated");
    }
    assert_eq!(world.get("/api/v1/users").send().await.json()["items"], json!([]));
    assert_eq!(world.get("/api/v1/users?filter=present=false").send().await.json()["items"][0]["name"], "ann");
}

#[tokio::test(start_paused = true)]
async fn changes_with_the_cookie_need_the_own_origin() {
    let world = World::new().await;
    ann(&world, json!([{ "role": SYSTEM_ADMINISTRATOR }])).await;
    let body = json!({ "user": "ann", "password": PASSWORD, "cookie": true });
    let started = world.request(Method::POST, "/api/v1/session").body(&body).send().await;
    assert_eq!((started.status, &started.json()["secret"]), (StatusCode::CREATED, &Value::Null));
    let (cookie, attributes) = started.header("set-cookie").split_once("; ").unwrap();
    assert!(cookie.starts_with("__Host-bursar=bursar_"), "{cookie}");
    assert_eq!(attributes, "Path=/; Secure; HttpOnly; SameSite=Strict");

    let request = |method, path: &str| world.request(method, path).header("cookie", cookie).header("host", "bursar.example");
    assert_eq!(request(Method::GET, "/api/v1/whoami").send().await.status, StatusCode::OK);
    for path in ["/api/v1/sites", "/api/v1/tokens"] {
        let create = || request(Method::POST, path).body(&json!({ "name": "a", "expected_latency_ms": 5 }));
        create().send().await.refuses(403, "foreign_origin");
        create().header("origin", "https://evil.example").send().await.refuses(403, "foreign_origin");
    }
    let create = request(Method::POST, "/api/v1/tokens").header("origin", "https://bursar.example");
    assert_eq!(create.body(&json!({ "name": "a" })).send().await.status, StatusCode::CREATED);
    let signed_out = request(Method::DELETE, "/api/v1/session").header("origin", "https://bursar.example").send().await;
    assert_eq!(signed_out.status, StatusCode::NO_CONTENT);
    assert!(signed_out.header("set-cookie").starts_with("__Host-bursar=; Max-Age=0; "), "{signed_out:?}");
}

#[tokio::test(start_paused = true)]
async fn sign_in_is_delayed_after_failures() {
    let world = World::new().await;
    ann(&world, json!([])).await;
    let failures = || world.authority.state().users().get(UserId(1)).unwrap().failures.map(|failures| failures.count);
    assert_eq!(sign_in(&world, "ann", PASSWORD).sent_from([10, 0, 9, 1]).send().await.status, StatusCode::CREATED);
    for user in ["ann", "unknown"] {
        let attempt = |password: &str| sign_in(&world, user, password).sent_from([10, 0, 0, 1]);
        for _ in 0..5 {
            attempt("wrong horse").send().await.refuses(401, "sign_in_refused");
        }
        settle().await;
        let delayed = attempt(PASSWORD).send().await;
        assert_eq!(delayed.refuses(429, "sign_in_delayed").header("retry-after"), "1");
        sign_in(&world, user, PASSWORD).sent_from([10, 0, 1, 1]).send().await.refuses(429, "sign_in_delayed");
    }
    assert_eq!(failures(), Some(5));
    let trusted = sign_in(&world, "ann", PASSWORD).sent_from([10, 0, 9, 2]).send().await;
    assert_eq!(trusted.status, StatusCode::CREATED, "the user has a session in this network: {trusted:?}");
    assert_eq!(failures(), None);
    world.clock.advance_ms(1_000);
    assert_eq!(sign_in(&world, "ann", PASSWORD).sent_from([10, 0, 0, 1]).send().await.status, StatusCode::CREATED);
}

#[tokio::test(start_paused = true)]
async fn session_in_use_ends_after_12_hours() {
    let world = World::new().await;
    ann(&world, json!([])).await;
    let session = session(&world).await;
    for _ in 1..12 * 3 {
        world.clock.advance_ms(20 * 60_000);
        assert_eq!(whoami(&world, &session).await.status, StatusCode::OK);
        settle().await;
    }
    world.clock.advance_ms(20 * 60_000);
    whoami(&world, &session).await.refuses(401, "credential_expired");
}

#[tokio::test(start_paused = true)]
async fn session_expires_without_use() {
    let world = World::new().await;
    ann(&world, json!([])).await;
    let session = session(&world).await;
    let used_at = || world.authority.state().tokens().get(TokenId(2)).unwrap().session.clone().unwrap().used_at;
    let start = used_at();
    for _ in 0..3 {
        world.clock.advance_ms(20 * 60_000);
        assert_eq!(whoami(&world, &session).await.status, StatusCode::OK);
        settle().await;
    }
    assert_eq!(used_at().since_ms(start), 60 * 60_000);
    world.clock.advance_ms(30 * 60_000);
    whoami(&world, &session).await.refuses(401, "credential_expired");
}

#[tokio::test(start_paused = true)]
async fn user_is_created_once_with_the_same_key() {
    let world = World::new().await;
    let create = |password: &str| {
        let body = json!({ "name": "ann", "password": password });
        world.post("/api/v1/users", &body).header("idempotency-key", "create-ann")
    };
    for _ in 0..2 {
        let created = create(PASSWORD).send().await;
        assert_eq!((created.status, &created.json()["id"]), (StatusCode::CREATED, &json!(1)), "{created:?}");
    }
    create("battery staple").send().await.refuses(409, "request_key_reused");
    create("too short").send().await.refuses(422, "invalid_field").pointing_at("/password");
}

#[tokio::test(start_paused = true)]
async fn explanation_names_the_role_and_where_it_applies() {
    let world = World::new().await;
    let (cork, dublin) = (world.site("Cork").await, world.site("Dublin").await);
    let path = ann(&world, json!([{ "role": SITE_OPERATOR, "site": cork }])).await;
    let explain = async |query: &str| world.get(&format!("{path}/explain?permission={query}")).send().await;
    for (query, allowed, reason) in [
        (
            format!("storage.server.add&site={cork}"),
            true,
            "ann has storage.server.add at site “Cork”: the role “Site operator” includes storage.",
        ),
        (
            format!("storage.server.add&site={dublin}"),
            false,
            "ann lacks storage.server.add at site “Dublin”: the role “Site operator” includes it, but only applies at site \
             “Cork”.",
        ),
        ("user.add".to_owned(), false, "ann lacks user.add for the whole fleet: no role of the user includes it."),
    ] {
        let explained = explain(&query).await.json();
        assert_eq!((&explained["allowed"], &explained["reason"]), (&json!(allowed), &json!(reason)));
    }
    explain("storage").await.refuses(400, "malformed_request").pointing_at("?permission");
    explain("user.add&site=9").await.refuses(404, "not_found");
}

#[tokio::test(start_paused = true)]
async fn fleet_wide_permission_is_not_given_by_a_role_at_a_site() {
    let world = World::new().await;
    let cork = world.site("Cork").await;
    let path = ann(&world, json!([{ "role": SYSTEM_ADMINISTRATOR, "site": cork }])).await;
    let explained = world.get(&format!("{path}/explain?permission=user.add&site={cork}")).send().await.json();
    let reason = "ann lacks user.add for the whole fleet: the role “System administrator” includes it, but only applies at site \
                  “Cork”. user.add is always required for the whole fleet.";
    assert_eq!((&explained["allowed"], &explained["reason"]), (&json!(false), &json!(reason)));
}

#[tokio::test(start_paused = true)]
async fn users_explain_their_own_permissions_only() {
    let world = World::new().await;
    let (cork, dublin) = (world.site("Cork").await, world.site("Dublin").await);
    let own = ann(&world, json!([{ "role": SITE_OPERATOR, "site": cork }])).await;
    assert_eq!(world.post("/api/v1/users", &json!({ "name": "bob" })).send().await.status, StatusCode::CREATED);
    let session = session(&world).await;
    let explain = async |user: &str, site: u64| {
        let path = format!("{user}/explain?permission=site.remove&site={site}");
        world.request(Method::GET, &path).bearer(&session).send().await
    };
    let explained = explain(&own, cork).await;
    assert_eq!((explained.status, &explained.json()["allowed"]), (StatusCode::OK, &json!(false)), "{explained:?}");
    explain(&own, dublin).await.refuses(404, "not_found");
    explain("/api/v1/users/2", cork).await.refuses(403, "permission_missing");
}

#[tokio::test]
async fn roles_are_copied_and_changed() {
    let world = World::new().await;
    let copy = json!({ "name": "Night shift", "copy_of": SITE_OPERATOR, "permissions": ["alert", "storage.server"] });
    let created = world.post("/api/v1/roles", &copy).send().await;
    assert_eq!((created.status, &created.json()["built_in"]), (StatusCode::CREATED, &json!(false)), "{created:?}");
    let path = format!("/api/v1/roles/{}", created.json()["id"]);
    let edited = world.patch(&path, &json!({ "permissions": ["alert.read"] })).send().await;
    assert_eq!(edited.json()["permissions"], json!(["alert.read"]), "{edited:?}");
    world.patch("/api/v1/roles/1", &json!({ "name": "x" })).send().await.refuses(409, "role_locked");
    assert_eq!(world.delete(&path).send().await.status, StatusCode::NO_CONTENT);
    let permissions = world.get("/api/v1/permissions").send().await.json();
    assert_eq!(permissions["items"][0]["name"], "alert.acknowledge");
}
