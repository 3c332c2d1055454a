//! Permissions: every route requires one, and clients see and change only what their roles cover.

use axum::http::{Method, StatusCode};
use bursar_domain::{Command, Grant, Hash, Permission, RoleId, Scope, SiteId, permission, role, token};
use bursar_testing::ADMINISTRATOR;
use serde_json::{Value, json};

use crate::support::{TestRequest, World, stream::Reader};

/// The routes that declare no permission. `POST /api/v1/tokens` and `GET /metrics` authenticate the client themselves.
const OPEN: [&str; 11] = [
    "GET /livez",
    "GET /readyz",
    "GET /metrics",
    "GET /api/v1/version",
    "GET /api/v1/openapi.json",
    "POST /api/v1/tokens",
    "POST /api/v1/session",
    "GET /api/v1/session/options",
    "POST /api/v1/session/authorize",
    "POST /api/v1/session/finish",
    "POST /api/v1/devices/enroll",
];

/// The built-in role for the storage of a site.
pub const SITE_OPERATOR: RoleId = RoleId(3);

/// Issues a service token with a role at the first site, and returns its secret.
pub fn token_at_first_site(world: &World, role: RoleId) -> String {
    token_at_site(world, role, SiteId(1))
}

pub fn token_at_site(world: &World, role: RoleId, site: SiteId) -> String {
    let secret = format!("token with {role} at {site}");
    let issue = token::Command::Issue {
        name: "operator".into(),
        secret: Hash::of(secret.as_bytes()),
        expires_at: None,
        setup_secret: None,
        service: true,
        grants: Some(vec![Grant { role, scope: Scope::Site(site) }]),
    };
    world.authority.command(ADMINISTRATOR, Command::Token(issue));
    secret
}

/// Two sites, each with a destination, a server and a store point of the same number, and the secret of an operator of the first.
pub async fn two_sites() -> (World, String) {
    let world = World::new().await;
    for (site, server) in [("West", "ark"), ("East", "bee")] {
        let site = world.site(site).await;
        let destination = world.destination(&format!("vault {site}"), site).await;
        let server = world.server(destination, server);
        world.store_point(server, &format!("shelf-{site}"));
    }
    let operator = token_at_first_site(&world, SITE_OPERATOR);
    (world, operator)
}

fn get(world: &World, token: &str, path: &str) -> TestRequest {
    world.request(Method::GET, path).bearer(token)
}

async fn listed(world: &World, token: &str, path: &str) -> Vec<u64> {
    let page = get(world, token, path).send().await;
    assert_eq!(page.status, StatusCode::OK, "{path}: {page:?}");
    page.json()["items"].as_array().unwrap().iter().map(|item| item["id"].as_u64().unwrap()).collect()
}

#[test]
fn every_route_declares_a_known_permission() {
    let document = serde_json::to_value(bursar_api::openapi()).unwrap();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let route = format!("{} {path}", method.to_uppercase());
            if operation["security"][0]["device"].is_array() {
                // Devices have no roles.
                continue;
            }
            let declared = operation["security"][0]["bearer"].as_array().cloned().unwrap_or_default();
            match declared.as_slice() {
                [Value::String(name)] => assert!(name == "own" || permission::named(name).is_some(), "{route} requires {name}"),
                _ => assert!(OPEN.contains(&route.as_str()), "{route} declares no permission"),
            }
        }
    }
}

#[tokio::test]
async fn site_operator_sees_only_the_own_site() {
    let (world, operator) = two_sites().await;
    for kind in ["sites", "destinations", "servers", "store-points"] {
        let list = format!("/api/v1/{kind}");
        assert_eq!(listed(&world, &world.token, &list).await, [1, 2], "{kind}");
        assert_eq!(listed(&world, &operator, &list).await, [1], "{kind}");
        assert_eq!(get(&world, &operator, &format!("{list}/1")).send().await.status, StatusCode::OK, "{kind}");
        get(&world, &operator, &format!("{list}/2")).send().await.refuses(404, "not_found");
    }
    assert_eq!(listed(&world, &operator, "/api/v1/cluster/members").await, [1], "all clients can find the nodes");
    let status = get(&world, &operator, "/api/v1/status").send().await.json();
    assert_eq!(status["partial_counts"], true);
    assert_eq!(get(&world, &world.token, "/api/v1/status").send().await.json()["partial_counts"], false);
    let counts = status["counts"].clone();
    for kind in ["authority_nodes", "sites", "destinations", "servers", "store_points"] {
        assert_eq!(counts[kind], 1, "{kind}: {counts}");
    }
}

#[tokio::test]
async fn metrics_of_the_fleet_need_a_role_for_the_fleet() {
    let (world, operator) = two_sites().await;
    assert_eq!(get(&world, &world.token, "/metrics").send().await.status, StatusCode::OK);
    get(&world, &operator, "/metrics").send().await.refuses(403, "permission_missing");
}

#[tokio::test]
async fn device_of_another_site_does_not_exist() {
    let (world, _) = two_sites().await;
    let role = json!({ "name": "Backup", "copy_of": 3, "permissions": ["cpd.login", "storage.store_point.read"] });
    let role = world.post("/api/v1/roles", &role).send().await.json()["id"].as_u64().unwrap();
    let operator = token_at_first_site(&world, RoleId(role));
    world.device_group().await;
    let device = world.enroll("laptop").await;
    world.archive(device, 2).await;
    let placement = json!({ "device": device, "destination": 1 });
    let refused = world.request(Method::POST, "/api/v1/archives").bearer(&operator).body(&placement).send().await;
    assert!(!refused.refuses(404, "not_found").json().to_string().contains("laptop"), "{refused:?}");
}

#[tokio::test]
async fn whoami_lists_the_permissions_held_at_any_scope() {
    // given
    let (world, operator) = two_sites().await;
    let permissions = async |token: &str| -> Vec<String> {
        let who = get(&world, token, "/api/v1/whoami").send().await.json();
        serde_json::from_value(who["permissions"].clone()).unwrap()
    };
    // when
    let (of_administrator, of_operator) = (permissions(&world.token).await, permissions(&operator).await);
    // then
    assert_eq!(of_administrator.len(), Permission::ALL.len());
    let is_held = |name: &str| of_operator.iter().any(|held| held == name);
    assert_eq!(["site.read", "storage.server.add", "site.add", "user.read"].map(is_held), [true, true, false, false]);
}

#[tokio::test]
async fn past_reads_use_the_permission_scopes_of_that_time() {
    let (world, operator) = two_sites().await;
    let before = world.authority.state().revision();
    let moved = world.patch("/api/v1/destinations/2", &json!({ "site": 1 })).send().await;
    assert_eq!(moved.status, StatusCode::OK, "{moved:?}");
    assert_eq!(listed(&world, &operator, "/api/v1/destinations").await, [1, 2]);
    assert_eq!(listed(&world, &operator, &format!("/api/v1/destinations?as_of={before}")).await, [1]);
    get(&world, &operator, &format!("/api/v1/destinations/2?as_of={before}")).send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn changes_elsewhere_are_refused_without_revealing_objects() {
    let (world, operator) = two_sites().await;
    let before = world.digest();
    let drain = |server: u64| world.request(Method::POST, &format!("/api/v1/servers/{server}/drain")).bearer(&operator).send();
    drain(2).await.refuses(404, "not_found");
    drain(99).await.refuses(404, "not_found");
    assert_eq!(world.digest(), before);
    assert_eq!(drain(1).await.status, StatusCode::OK);
    let create = world.request(Method::POST, "/api/v1/sites").bearer(&operator).body(&json!({ "name": "North" }));
    let refused = create.send().await;
    let detail = refused.refuses(403, "permission_missing").json()["detail"].as_str().unwrap().to_owned();
    assert!(detail.contains("site.add"), "{detail}");
}

#[tokio::test]
async fn missing_permission_names_the_place_of_visible_objects() {
    let (world, operator) = two_sites().await;
    for (site, place) in [(1, "site “West”"), (2, "the whole fleet"), (99, "the whole fleet")] {
        let refused = world.request(Method::DELETE, &format!("/api/v1/sites/{site}")).bearer(&operator).send().await;
        let detail = refused.refuses(403, "permission_missing").json()["detail"].as_str().unwrap().to_owned();
        assert!(detail.ends_with(&format!("lacks the permission site.remove for {place}.")), "{detail}");
    }
}

#[tokio::test]
async fn filter_acknowledges_only_alerts_of_the_own_site() {
    let (world, operator) = two_sites().await;
    for server in [1, 2] {
        world.mark_offline(server.into());
    }
    let acknowledge = world.request(Method::POST, "/api/v1/alerts/acknowledge").bearer(&operator);
    let acknowledged = acknowledge.body(&json!({ "filter": "" })).send().await;
    assert_eq!(acknowledged.status, StatusCode::OK, "{acknowledged:?}");
    assert!(listed(&world, &operator, "/api/v1/alerts?filter=acknowledged=false").await.is_empty());
    assert!(!listed(&world, &world.token, "/api/v1/alerts?filter=acknowledged=false").await.is_empty());
}

#[tokio::test]
async fn export_and_remedy_show_only_alerts_of_the_own_site() {
    let (world, operator) = two_sites().await;
    for server in [1, 2] {
        world.mark_offline(server.into());
    }
    let export = String::from_utf8(get(&world, &operator, "/api/v1/alerts/export").send().await.body.to_vec()).unwrap();
    assert!(export.contains("offline: ark") && !export.contains("bee"), "{export}");
    let own = listed(&world, &operator, "/api/v1/alerts").await;
    for alert in listed(&world, &world.token, "/api/v1/alerts").await {
        let status = get(&world, &operator, &format!("/api/v1/alerts/{alert}/remedy")).send().await.status;
        assert_eq!(status, if own.contains(&alert) { StatusCode::OK } else { StatusCode::NOT_FOUND });
    }
}

#[tokio::test]
async fn stream_contains_only_events_of_the_own_site() {
    let (world, operator) = two_sites().await;
    let follow = get(&world, &operator, "/api/v1/events?since=1-0&follow=false").header("accept", "application/x-ndjson");
    let items = Reader::new(follow.open().await).rest().await;
    let events: Vec<_> = items.iter().filter(|item| item["item"] == "event").collect();
    let created = |kind: &str| events.iter().filter(|event| event["kind"] == kind).count();
    assert_eq!([created("site.created"), created("destination.created"), created("cluster.founded")], [1, 1, 0]);
    assert!(events.iter().all(|event| !event.to_string().contains("East")), "{events:?}");
    assert_eq!(events[0]["actor"]["name"], "admin", "the history names the person behind each event");

    let all =
        get(&world, &world.token, "/api/v1/events?since=1-0&follow=false&kind=site").header("accept", "application/x-ndjson");
    for site in Reader::new(all.open().await).rest().await.iter().filter(|item| item["item"] == "event") {
        let event = get(&world, &operator, &format!("/api/v1/events/{}", site["revision"])).send().await;
        let is_own = site["subject"]["id"] == 1;
        assert_eq!(event.status, if is_own { StatusCode::OK } else { StatusCode::NOT_FOUND }, "{site}");
    }
}

#[tokio::test]
async fn stream_ends_when_the_permission_is_withdrawn() {
    let (world, _) = two_sites().await;
    let permissions = |name: &str| Some(vec![name.to_owned()]);
    let create = role::Command::Create {
        name: "Reader".into(),
        description: None,
        copy_of: SITE_OPERATOR,
        permissions: permissions("event.read"),
    };
    let role = RoleId(world.authority.command(ADMINISTRATOR, Command::Role(create)).object.number());
    let reader = token_at_first_site(&world, role);
    let follow = get(&world, &reader, "/api/v1/events").header("accept", "application/x-ndjson");
    let mut stream = Reader::new(follow.open().await);
    assert_eq!(stream.next().await.unwrap()["item"], "bookmark");
    let edit = role::Command::Edit { role, name: None, description: None, permissions: permissions("site.read") };
    world.authority.command(ADMINISTRATOR, Command::Role(edit));
    let last = stream.rest().await.pop().unwrap();
    assert_eq!((&last["item"], &last["code"]), (&json!("problem"), &json!("permission_missing")), "{last}");
}

#[tokio::test]
async fn refused_requests_are_recorded_once_an_hour() {
    let (world, operator) = two_sites().await;
    let refused = || world.request(Method::DELETE, "/api/v1/sites/1").bearer(&operator).send();
    let follow = get(&world, &world.token, "/api/v1/events?kind=token.refused").header("accept", "application/x-ndjson");
    let mut stream = Reader::new(follow.open().await);
    for _ in 0..3 {
        refused().await.refuses(403, "permission_missing");
    }
    assert_eq!(stream.event().await["data"]["count"], 1);
    world.clock.advance_ms(3_600_000);
    refused().await.refuses(403, "permission_missing");
    let (rest, next) = (stream.event().await, stream.event().await);
    assert_eq!((&rest["data"]["count"], &next["data"]["count"]), (&json!(2), &json!(1)), "{rest} {next}");
    assert!(rest["data"]["hour"].as_u64() < next["data"]["hour"].as_u64(), "{rest} {next}");
}
