//! Conditional reads: a `304` means that the whole response is unchanged, including values of other objects.

use std::collections::{BTreeMap, BTreeSet};

use axum::{
    body::Bytes,
    http::{Method, StatusCode},
};
use serde_json::{Value, json};

use crate::support::World;

/// A cached response.
struct CachedResponse {
    tag: String,
    body: Bytes,
}

/// Cached responses by path.
type Cache = BTreeMap<String, CachedResponse>;

/// The routes that return a single object, without the object's number.
fn routes() -> Vec<String> {
    let document = serde_json::to_value(bursar_api::openapi()).unwrap();
    let paths = document["paths"].as_object().unwrap().iter();
    let paths = paths.filter(|(_, methods)| methods["get"].is_object()).map(|(path, _)| path);
    let mut routes: Vec<_> = paths.filter_map(|path| path.strip_suffix("/{id}")).map(str::to_owned).collect();
    routes.push("/api/v1/cluster/level".to_owned());
    routes
}

/// Reads all objects.
async fn read_everything(world: &World) -> Cache {
    let mut cache = Cache::new();
    for route in routes() {
        // The first six roles are built in.
        for path in [route.clone(), format!("{route}/1"), format!("{route}/2"), format!("{route}/7")] {
            let answer = world.get(&format!("{path}?consistency=stale")).send().await;
            if answer.status == StatusCode::OK && answer.headers.contains_key("etag") {
                cache.insert(path, CachedResponse { tag: answer.header("etag").to_owned(), body: answer.body });
            }
        }
    }
    cache
}

fn last_change(body: &[u8]) -> Value {
    serde_json::from_slice::<Value>(body).unwrap()["changed"].clone()
}

/// Reads all cached objects again with `If-None-Match`. Returns the routes of those whose response has changed although the
/// object itself has not.
async fn read_again(world: &World, cache: &mut Cache) -> BTreeSet<String> {
    let mut changed_by_others = BTreeSet::new();
    for (path, cached) in cache {
        let query = format!("{path}?consistency=stale");
        let current = world.get(&query).send().await;
        let conditional = world.get(&query).header("if-none-match", &cached.tag).send().await;
        if current.body == cached.body {
            assert_eq!(
                (conditional.status, conditional.header("etag")),
                (StatusCode::NOT_MODIFIED, cached.tag.as_str()),
                "{path}"
            );
            continue;
        }
        assert_eq!((conditional.status, &conditional.body), (StatusCode::OK, &current.body), "{path}");
        if last_change(&cached.body)["revision"] == last_change(&current.body)["revision"] {
            changed_by_others.insert(path.trim_end_matches(|end: char| end == '/' || end.is_ascii_digit()).to_owned());
        }
        *cached = CachedResponse { tag: conditional.header("etag").to_owned(), body: conditional.body };
    }
    changed_by_others
}

/// A cluster with an object of each kind, created by the first administrator.
async fn world_of_everything() -> World {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    world.find_unknown_copy(world.store_point(ark, "shelf"));
    world.mark_offline(ark);
    crate::notifications::enqueue_message(&world).await;
    assert_eq!(world.post("/api/v1/cluster/members", &json!({})).send().await.status, StatusCode::CREATED);
    assert_eq!(world.post("/api/v1/users", &json!({ "name": "ada" })).send().await.status, StatusCode::CREATED);
    let role = json!({ "name": "Night watch", "copy_of": 4 });
    assert_eq!(world.post("/api/v1/roles", &role).send().await.status, StatusCode::CREATED);
    let provider = json!({ "name": "Company", "issuer": "https://login.example.com", "client_id": "bursar" });
    assert_eq!(world.post("/api/v1/identity-providers", &provider).send().await.status, StatusCode::CREATED);
    world.upgrade().await;
    world.device_group().await;
    let device = world.enroll("laptop").await;
    world.patch(&format!("/api/v1/devices/{device}"), &json!({ "name": "notebook" })).send().await;
    let server = world.server(vault, "bee");
    let attic = world.store_point(server, "attic");
    let archive = world.archive(device, vault).await;
    let cellar = world.store_point(server, "cellar");
    world.start_move(archive, cellar).await;
    assert_eq!(world.post("/api/v1/drains", &json!({ "store_point": attic.0 })).send().await.status, StatusCode::CREATED);
    world
}

#[tokio::test]
async fn conditional_read_detects_changes_of_other_objects() {
    let mut world = world_of_everything().await;
    let (_, another) = world.issue_token(json!({})).await;
    let mut cache = read_everything(&world).await;
    assert!(read_again(&world, &mut cache).await.is_empty());

    let mut changed_routes = BTreeSet::new();
    // The name of a server's destination, alerts, and the summary of a destination.
    world.patch("/api/v1/servers/1", &json!({ "name": "boat" })).send().await;
    // The name of a message's channel.
    world.patch("/api/v1/channels/1", &json!({ "name": "siren" })).send().await;
    changed_routes.extend(read_again(&world, &mut cache).await);
    world.server(1, "chest");
    let changed_by_server = read_again(&world, &mut cache).await;
    assert!(changed_by_server.contains("/api/v1/destinations"), "{changed_by_server:?}");
    changed_routes.extend(changed_by_server);
    // The name of the administrator who created the objects.
    world.token = another;
    cache.remove("/api/v1/tokens/1");
    assert_eq!(world.delete("/api/v1/tokens/1").send().await.status, StatusCode::NO_CONTENT);
    changed_routes.extend(read_again(&world, &mut cache).await);
    // The role of an authority node.
    world.authority.lose_quorum();
    changed_routes.extend(read_again(&world, &mut cache).await);

    // The response for the level contains no values of other objects.
    let expected: BTreeSet<_> = routes().into_iter().filter(|route| route != "/api/v1/cluster/level").collect();
    assert_eq!(changed_routes, expected);
}

#[tokio::test]
async fn if_match_compares_only_the_revision_of_the_object() {
    let world = world_of_everything().await;
    let path = "/api/v1/destinations/1";
    let read = world.get(path).send().await;
    let own = format!("\"{}\"", read.json()["etag"].as_str().unwrap());
    // The response for the destination has changed, but not the destination itself.
    world.server(1, "chest");
    for tag in [read.header("etag"), &own] {
        let dry_run =
            world.patch(&format!("{path}?dry_run=true"), &json!({ "name": "safe" })).header("if-match", tag).send().await;
        assert_eq!(dry_run.status, StatusCode::OK, "{tag}: {dry_run:?}");
    }
    let edited = world.patch(path, &json!({ "name": "safe" })).header("if-match", read.header("etag")).send().await;
    assert_eq!(edited.status, StatusCode::OK, "{edited:?}");
    for tag in [read.header("etag"), &own] {
        let refused = world.patch(path, &json!({ "name": "vault" })).header("if-match", tag).send().await;
        refused.refuses(412, "revision_mismatch");
    }
    for nonsense in ["\"1-5.\"", "\"1-5.xyz\"", "\"1-5.9d5ed678fe57bcca.\""] {
        let refused = world.patch(path, &json!({ "name": "vault" })).header("if-match", nonsense).send().await;
        refused.refuses(400, "malformed_request");
    }
}

#[tokio::test]
async fn lists_have_no_entity_tag_and_ignore_conditions() {
    let world = world_of_everything().await;
    for route in routes().into_iter().filter(|route| route != "/api/v1/cluster/level") {
        let page = world.request(Method::GET, &route).bearer(&world.token).header("if-none-match", "\"1-1\"").send().await;
        assert_eq!((page.status, page.headers.get("etag")), (StatusCode::OK, None), "{route}");
    }
}
