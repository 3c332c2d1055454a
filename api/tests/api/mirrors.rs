//! Mirrors: their settings, how they are listed, and their tickets and credentials.

use axum::http::{Method, StatusCode};
use bursar_domain::{
    ArchiveId, SiteId,
    archive::Damage,
    mirror::{self, Progress},
};
use serde_json::{Value, json};

use crate::{
    permissions::{SITE_OPERATOR, token_at_site},
    support::{
        World,
        mirrors::{MIRROR, codes},
    },
};

const SETTINGS: &str = "/api/v1/destinations/1/mirror";

#[tokio::test]
async fn settings_are_set_shown_and_removed() {
    let (world, _) = World::before_mirroring(false).await;
    world.get(SETTINGS).send().await.refuses(404, "not_found");
    assert_eq!(world.read("destinations/1").await["mirror"], Value::Null);

    let window = json!({ "from": "22:00", "to": "06:00" });
    let set = world.set_mirror("", &json!({ "target": 2, "rate_bytes_per_second": 500, "window": window })).send().await;
    let expected = json!({
        "target": 2, "target_name": "vault 2", "rate_bytes_per_second": 500, "window": window, "lag_limit_seconds": 86_400,
    });
    assert_eq!(set.json(), expected);
    assert_eq!(world.read("destinations/1/mirror").await, expected);
    assert_eq!(world.read("destinations/1").await["mirror"], expected);

    let preview = world.warnings(world.delete(&format!("{SETTINGS}?dry_run=true"))).await;
    assert_eq!(codes(&preview), ["mirrors_expire"]);
    world.delete(SETTINGS).header("if-match", "\"1-1\"").send().await.refuses(412, "revision_mismatch");
    assert_eq!(world.delete(SETTINGS).header("if-match", set.header("etag")).send().await.status, StatusCode::NO_CONTENT);
    assert_eq!(world.read("archives/1").await["mirror"], Value::Null);
}

#[tokio::test]
async fn invalid_settings_and_dry_runs_change_nothing() {
    let (world, operator) = World::before_mirroring(false).await;
    let neighbour = world.destination("next door", 1).await;
    let digest = world.digest();
    for (settings, pointer) in [
        (json!({ "target": 1 }), "/target"),
        (json!({ "target": 9 }), "/target"),
        (json!({ "target": 2, "rate_bytes_per_second": 0 }), "/rate_bytes_per_second"),
        (json!({ "target": 2, "lag_limit_seconds": 0 }), "/lag_limit_seconds"),
        (json!({ "target": 2, "window": { "from": "25:00", "to": "06:00" } }), "/window/from"),
    ] {
        world.set_mirror("", &settings).send().await.refuses(422, "invalid_field").pointing_at(pointer);
    }
    let preview = world.warnings(world.set_mirror("?dry_run=true", &json!({ "target": neighbour }))).await;
    assert_eq!(codes(&preview), ["same_site"]);
    for (to, expected) in [("05:00", &["window_exceeds_lag_limit"][..]), ("21:01", &[])] {
        let settings = json!({ "target": 2, "window": { "from": "22:00", "to": to }, "lag_limit_seconds": 3_600 });
        assert_eq!(codes(&world.warnings(world.set_mirror("?dry_run=true", &settings)).await), expected);
    }
    assert_eq!(world.digest(), digest);
    let foreign = world.request(Method::PUT, SETTINGS).bearer(&operator).body(&json!({ "target": 2 })).send().await;
    foreign.refuses(403, "permission_missing");
}

#[tokio::test]
async fn archive_shows_the_state_of_its_mirror() {
    let (world, _) = World::before_mirroring(false).await;
    world.set_mirror("", &json!({ "target": 2 })).send().await;
    let mirror = async || world.read("archives/1").await["mirror"].clone();
    let unplaced = mirror().await;
    assert_eq!(
        (&unplaced["state"], &unplaced["archive"], &unplaced["destination"]),
        (&json!("copying"), &Value::Null, &json!(2))
    );

    world.place_mirrors();
    world.report_lag(None);
    let (shown, row) = (mirror().await, world.read(&format!("archives/{MIRROR}")).await);
    assert_eq!((&shown["state"], &shown["archive"], &shown["home"]), (&json!("in_sync"), &json!(MIRROR), &row["home"]));
    assert_eq!(row["mirror_of"], json!({ "guid": world.home(1).copy.guid.to_string(), "archive": 1 }));
    assert_eq!(row["mirror"], Value::Null);

    world.report_lag(Some(90));
    let behind = mirror().await;
    assert_eq!((&behind["state"], &behind["lag_seconds"]), (&json!("behind"), &json!(90)));
    world.report_damage(MIRROR, Damage::Missing);
    assert_eq!(mirror().await["damage"]["code"], "missing");
}

#[tokio::test]
async fn mirrors_are_listed_only_on_request() {
    let (world, _) = World::mirrored(false).await;
    let cases: [(&str, &[u64]); 8] = [
        ("", &[1]),
        ("?filter=device=1", &[1]),
        ("?filter=store_point=2", &[]),
        ("?filter=mirror=in_sync", &[1]),
        ("?filter=is_mirror=false", &[1]),
        ("?filter=is_mirror=true", &[MIRROR]),
        ("?filter=is_mirror=true,store_point=2", &[MIRROR]),
        ("?filter=is_mirror=true,store_point=1", &[]),
    ];
    for (query, expected) in cases {
        assert_eq!(world.listed(&format!("archives{query}")).await, expected, "{query}");
    }
    for filter in ["is_mirror=maybe", "is_mirror=true,colour=red", "is_mirror=true,"] {
        world.get(&format!("/api/v1/archives?filter={filter}")).send().await.refuses(400, "malformed_request");
    }
}

#[tokio::test]
async fn names_at_a_hidden_site_are_left_out() {
    let (world, operator) = World::mirrored(false).await;
    let get = async |path: &str| world.request(Method::GET, &format!("/api/v1/{path}")).bearer(&operator).send().await;
    let mirror = get("archives/1").await.json()["mirror"].clone();
    assert_eq!((&mirror["state"], &mirror["home"], &mirror["destination_name"]), (&json!("in_sync"), &Value::Null, &Value::Null));
    assert_eq!(get("destinations/1").await.json()["mirror"]["target_name"], Value::Null);
    get(&format!("archives/{MIRROR}")).await.refuses(404, "not_found");

    let slower = json!({ "target": 2, "rate_bytes_per_second": 500 });
    let changed = world.request(Method::PUT, SETTINGS).bearer(&operator).body(&slower).send().await.json();
    assert_eq!((&changed["rate_bytes_per_second"], &changed["target_name"]), (&json!(500), &Value::Null));
}

#[tokio::test]
async fn neither_site_learns_the_server_at_the_other_end() {
    let (world, at_source) = World::mirrored(true).await;
    // Issues the links.
    world.carry_out_plan();
    let at_mirror = token_at_site(&world, SITE_OPERATOR, SiteId(2));
    let error = "bee.example:4286 (was former.example:4286): cannot connect to ark.example:4286".to_owned();
    let behind_since = Some(world.authority.state().time());
    let progress = Progress { caught_up: None, behind_since, error: Some(error), taken_back: None };
    world.report_on_mirror(1, mirror::Report::Progress(progress));
    let read_all = async |secret: &str, site: u64| {
        let mut text = String::new();
        let protection = format!("protection?site={site}");
        let stop = format!("servers/{site}/ok-to-stop");
        for path in
            ["timeline?routine=true", "history", "archives", "archives?filter=is_mirror=true", &protection, &stop, "alerts"]
        {
            let response = world.request(Method::GET, &format!("/api/v1/{path}")).bearer(secret).send().await;
            assert_eq!(response.status, StatusCode::OK, "{path}");
            text.push_str(&response.json().to_string());
        }
        text
    };

    let everything = read_all(&world.token, 1).await;
    assert!(everything.contains("bee.example:4286 (was former.example:4286)"), "{everything}");
    for (secret, site, own, other) in [(at_source, 1, "ark.example", "bee"), (at_mirror, 2, "bee.example", "ark")] {
        let text = read_all(&secret, site).await;
        assert!(text.contains("archive.link_issued") && text.contains(own), "{text}");
        let mut words = text.split(|character: char| !character.is_alphanumeric());
        assert!(!words.any(|word| word == other || word == "former"), "{other}: {text}");
    }
}

#[tokio::test]
async fn mirror_gets_tickets_only_for_reading() {
    let (world, _) = World::mirrored(false).await;
    let ticket = |access: &str| world.post(&format!("/api/v1/archives/{MIRROR}/tickets"), &json!({ "access": access })).send();
    for access in ["restore", "verify"] {
        assert_eq!(ticket(access).await.json()["server"], 2);
    }
    ticket("backup").await.refuses(409, "is_mirror");
}

#[tokio::test(start_paused = true)]
async fn restore_credential_opens_the_mirror_by_its_name() {
    let (world, _) = World::mirrored(true).await;
    let name = world.authority.state().archives().get(ArchiveId(MIRROR)).unwrap().repository.as_ref().unwrap().name;
    let issue = async |body: Value| world.post("/api/v1/devices/1/credentials", &body).send().await;
    for body in
        [json!({ "destination": 2, "access": "restore" }), json!({ "mirror": true }), json!({ "destination": 1, "mirror": true })]
    {
        let issued = issue(body).await.json();
        assert_eq!((&issued["archive"]["id"], &issued["credential"]["access"]), (&json!(MIRROR), &json!("restore")), "{issued}");
        let url = issued["repository_url"].as_str().unwrap();
        assert!(url.ends_with(&format!("@bee.example:4286/restic/{name}/")), "{url}");
    }
    issue(json!({ "mirror": true, "access": "backup" })).await.refuses(409, "is_mirror");
    issue(json!({ "access": "restore" })).await.refuses(422, "invalid_field").pointing_at("/destination");
    issue(json!({ "destination": 9, "mirror": true })).await.refuses(422, "invalid_field").pointing_at("/mirror");

    let own = issue(json!({ "destination": 2 })).await.json()["archive"]["id"].clone();
    assert_eq!(own, 3, "a backup credential creates an archive beside the mirror");
    assert_eq!(issue(json!({ "destination": 2, "access": "restore" })).await.json()["archive"]["id"], own);
    let revoked = world.delete(&format!("/api/v1/archives/{MIRROR}/credentials/1")).send().await.json();
    assert_eq!(revoked["repository"]["credentials"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn purge_names_the_mirror_and_a_last_copy() {
    let purge = async |world: &World, id| {
        world.warnings(world.post_without_body(&format!("/api/v1/archives/{id}/purge?dry_run=true"))).await
    };
    let (world, _) = World::mirrored(false).await;
    world.post_without_body("/api/v1/devices/1/deactivate").send().await;
    let warnings = purge(&world, 1).await;
    assert!(codes(&warnings) == ["mirror_deleted"] && warnings[0].1.contains("“vault 2”"), "{warnings:?}");

    let (world, _) = World::mirrored(false).await;
    world.report_damage(1, Damage::Missing);
    assert_eq!(codes(&purge(&world, MIRROR).await), ["last_copy"]);
}
