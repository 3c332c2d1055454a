//! Changes: responses, retries, dry runs and errors.

use axum::http::StatusCode;
use bursar_domain::{AuthorityNodeId, Level};
use bursar_testing::ADMINISTRATOR;
use serde_json::{Value, json};

use crate::support::World;

#[tokio::test]
async fn created_object_has_a_location_and_an_entity_tag() {
    let world = World::new().await;
    let made = world.post("/api/v1/sites", &json!({ "name": "Lyon", "expected_latency_ms": 5 })).send().await;
    assert_eq!(made.status, StatusCode::CREATED);
    assert_eq!(made.header("location"), "/api/v1/sites/1");
    assert_eq!(made.json()["name"], "Lyon");
    assert_eq!(made.header("etag"), format!("\"{}\"", made.json()["etag"].as_str().unwrap()));
    assert_eq!(made.header("x-bursar-revision"), made.json()["etag"].as_str().unwrap());
    assert_eq!(made.header("x-bursar-leader"), "1");
    let read = world.get("/api/v1/sites/1").send().await;
    assert_eq!(read.body, made.body);
}

#[tokio::test]
async fn edit_without_effect_keeps_the_entity_tag() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let id = world.destination("archive", site).await;
    let path = format!("/api/v1/destinations/{id}");
    let edited = world.patch(&path, &json!({ "description": "cold" })).send().await;
    assert_eq!((edited.status, &edited.json()["description"]), (StatusCode::OK, &json!("cold")));
    let again = world.patch(&path, &json!({ "description": "cold" })).send().await;
    assert_eq!((again.status, again.header("etag")), (StatusCode::OK, edited.header("etag")));
}

#[tokio::test]
async fn partial_balancing_is_merged_with_the_current_one() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let id = world.destination("archive", site).await;
    let path = format!("/api/v1/destinations/{id}");
    let window = json!({ "from": "22:00", "to": "06:00" });
    world.patch(&path, &json!({ "balancing": { "window": window } })).send().await;
    let edited = world.patch(&path, &json!({ "balancing": { "concurrency": 7 } })).send().await;
    assert_eq!(edited.status, StatusCode::OK, "{edited:?}");
    assert_eq!(edited.json()["balancing"]["window"], window);
    assert_eq!(edited.json()["balancing"]["concurrency"], 7);
}

#[tokio::test]
async fn edit_based_on_an_old_read_is_retried() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let id = world.destination("archive", site).await;
    let path = format!("/api/v1/destinations/{id}");
    // The node has not received the last change.
    world.authority.lag();
    let command = bursar_domain::destination::Command::Edit {
        destination: bursar_domain::DestinationId(id),
        change: bursar_domain::destination::Change {
            balancing: Some(bursar_domain::destination::Balancing { concurrency: 9, ..Default::default() }),
            ..Default::default()
        },
    };
    world.authority.command(ADMINISTRATOR, bursar_domain::Command::Destination(command));
    // Editing one field of the balancing through it keeps the other one.
    let edited = world.patch(&path, &json!({ "balancing": { "allowed_variance_percent": 33 } })).send().await;
    assert_eq!(edited.json()["balancing"]["concurrency"], 9, "{edited:?}");
    assert_eq!(edited.json()["balancing"]["allowed_variance_percent"], 33);
}

#[tokio::test(start_paused = true)]
async fn edit_with_several_reads_respects_the_deadline() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let id = world.destination("archive", site).await;
    // Every read takes most of the request timeout.
    world.authority.delay_quorum(std::time::Duration::from_secs(7));
    // The edit needs two reads, which together must not exceed the timeout.
    let started = tokio::time::Instant::now();
    let path = format!("/api/v1/destinations/{id}?dry_run=true");
    let refused = world.patch(&path, &json!({ "balancing": { "concurrency": 7 } })).send().await;
    assert_eq!(refused.refuses(503, "no_quorum").json()["fate"], "not_done");
    assert_eq!(started.elapsed().as_secs(), 10);
}

#[tokio::test]
async fn removed_object_is_not_found() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let removed = world.delete(&format!("/api/v1/sites/{site}")).send().await;
    assert_eq!((removed.status, removed.body.len()), (StatusCode::NO_CONTENT, 0));
    world.get(&format!("/api/v1/sites/{site}")).send().await.refuses(404, "not_found");
    world.delete(&format!("/api/v1/sites/{site}")).send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn retry_with_the_same_key_returns_the_same_object() {
    let world = World::new().await;
    let body = json!({ "name": "Lyon", "expected_latency_ms": 5 });
    let first = world.post("/api/v1/sites", &body).header("idempotency-key", "k1").send().await;
    let digest = world.digest();
    let again = world.post("/api/v1/sites", &body).header("idempotency-key", "k1").send().await;
    assert_eq!((again.status, &again.body), (StatusCode::CREATED, &first.body));
    assert_eq!((again.header("location"), again.header("etag")), (first.header("location"), first.header("etag")));
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn retried_edit_of_a_removed_object_is_reported_as_done() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let path = format!("/api/v1/sites/{site}");
    let rename = async |key: &str| world.patch(&path, &json!({ "name": "Paris" })).header("idempotency-key", key).send().await;
    assert_eq!(rename("k1").await.status, StatusCode::OK);
    world.delete(&path).send().await;
    assert_eq!(rename("k1").await.refuses(410, "gone").json()["fate"], "done");
    rename("k2").await.refuses(404, "not_found");
}

#[tokio::test]
async fn retried_creation_of_a_removed_object_is_gone() {
    let world = World::new().await;
    let body = json!({ "name": "Lyon", "expected_latency_ms": 5 });
    world.post("/api/v1/sites", &body).header("idempotency-key", "k1").send().await;
    world.delete("/api/v1/sites/1").send().await;
    let again = world.post("/api/v1/sites", &body).header("idempotency-key", "k1").send().await;
    again.refuses(410, "gone");
    assert_eq!(again.json()["fate"], "done");
}

#[tokio::test]
async fn different_request_with_a_used_key_is_rejected() {
    let world = World::new().await;
    let lyon = json!({ "name": "Lyon", "expected_latency_ms": 5 });
    let brest = json!({ "name": "Brest", "expected_latency_ms": 5 });
    world.post("/api/v1/sites", &lyon).header("idempotency-key", "k1").send().await;
    let digest = world.digest();
    world.post("/api/v1/sites", &brest).header("idempotency-key", "k1").send().await.refuses(409, "request_key_reused");
    // The path and If-Match are part of the request, like its body.
    world.patch("/api/v1/sites/1", &lyon).header("idempotency-key", "k1").send().await.refuses(409, "request_key_reused");
    world
        .post("/api/v1/destinations", &json!({ "name": "a", "site": 1 }))
        .header("idempotency-key", "k1")
        .send()
        .await
        .refuses(409, "request_key_reused");
    assert_eq!(world.digest(), digest);
    // Keys of different tokens are independent.
    let (_, token) = world.issue_token(json!({})).await;
    let other = world.request(axum::http::Method::POST, "/api/v1/sites").bearer(&token).body(&brest);
    assert_eq!(other.header("idempotency-key", "k1").send().await.status, StatusCode::CREATED);
}

#[tokio::test]
async fn invalid_idempotency_key_is_rejected() {
    let world = World::new().await;
    for key in ["", "with blank", &"k".repeat(129)] {
        let request = world.post("/api/v1/sites", &json!({ "name": "Lyon", "expected_latency_ms": 5 }));
        request.header("idempotency-key", key).send().await.refuses(400, "malformed_request");
    }
}

#[tokio::test]
async fn destination_requires_only_a_name() {
    let world = World::new().await;
    let create = |name: &str| world.post("/api/v1/destinations", &json!({ "name": name }));
    let dry_run = world.post("/api/v1/destinations?dry_run=true", &json!({ "name": "Berlin" })).send().await.json();
    let kinds: Vec<_> = dry_run["events"].as_array().unwrap().iter().map(|event| event["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["site.created", "destination.created"]);
    let created = create("Berlin").send().await;
    assert_eq!((created.status, &created.json()["site"]), (StatusCode::CREATED, &json!(1)));
    assert_eq!(world.get("/api/v1/sites/1").send().await.json()["name"], "Default");
    assert_eq!(create("Hamburg").send().await.json()["site"], 1);
    world.site("Paris").await;
    let refused = create("Lyon").send().await;
    refused.refuses(422, "invalid_field").pointing_at("/site");
    assert_eq!(refused.json()["errors"][0]["detail"], "is required: choose one of site “Default”, site “Paris”");
}

#[tokio::test]
async fn first_level_finds_the_only_site_before_the_proposal() {
    let world = World::at_first_level().await;
    let create = |name: &str| world.post("/api/v1/destinations", &json!({ "name": name }));
    create("Berlin").send().await.refuses(422, "invalid_field").pointing_at("/site");
    let site = world.site("Dublin").await;
    let created = create("Berlin").header("idempotency-key", "first").send().await;
    assert_eq!((created.status, &created.json()["site"]), (StatusCode::CREATED, &json!(site)));
    world.site("Paris").await;
    let repeated = create("Berlin").header("idempotency-key", "first").send().await;
    assert_eq!(repeated.json()["id"], created.json()["id"], "{repeated:?}");
    create("Lyon").send().await.refuses(422, "invalid_field").pointing_at("/site");
}

#[tokio::test]
async fn dry_run_shows_the_events_and_changes_nothing() {
    let world = World::new().await;
    let digest = world.digest();
    let submissions = world.authority.submissions.load(std::sync::atomic::Ordering::SeqCst);
    let body = json!({ "name": "Lyon", "expected_latency_ms": 5 });
    let dry_run = world.post("/api/v1/sites?dry_run=true", &body).send().await;
    assert_eq!(dry_run.status, StatusCode::OK);
    assert_eq!(dry_run.json()["outcome"], json!({ "effect": "created", "object": { "kind": "site", "id": 1 } }));
    assert_eq!(dry_run.json()["events"][0]["kind"], "site.created");
    assert_eq!(dry_run.json()["events"][0]["data"]["name"], "Lyon");
    assert_eq!(world.digest(), digest);
    // Errors are the same as for the change itself.
    world
        .post("/api/v1/sites?dry_run=true", &json!({ "name": "", "expected_latency_ms": 5 }))
        .send()
        .await
        .refuses(422, "invalid_field");
    world.delete("/api/v1/sites/9?dry_run=true").send().await.refuses(404, "not_found");
    // Nothing was proposed, and the key can still be used.
    let keyed = |path: &str| world.post(path, &body).header("idempotency-key", "k1");
    keyed("/api/v1/sites?dry_run=true").send().await;
    assert_eq!(world.authority.submissions.load(std::sync::atomic::Ordering::SeqCst), submissions);
    assert_eq!(keyed("/api/v1/sites").send().await.status, StatusCode::CREATED);
}

#[tokio::test]
async fn every_kind_of_change_supports_a_dry_run() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let destination = world.destination("archive", site).await;
    let digest = world.digest();
    let patch =
        world.patch(&format!("/api/v1/destinations/{destination}?dry_run=true"), &json!({ "balancing": { "concurrency": 3 } }));
    assert_eq!(patch.send().await.json()["events"][0]["kind"], "destination.edited");
    let delete = world.delete(&format!("/api/v1/destinations/{destination}?dry_run=true"));
    assert_eq!(delete.send().await.json()["events"][0]["kind"], "destination.removed");
    let token = world.post("/api/v1/tokens?dry_run=true", &json!({ "name": "ci" })).send().await;
    assert_eq!(token.json()["events"][0]["kind"], "token.issued");
    assert!(!String::from_utf8_lossy(&token.body).contains("secret"), "{token:?}");
    let invite = world.post("/api/v1/cluster/members?dry_run=true", &json!({})).send().await;
    assert_eq!(invite.json()["events"][0]["kind"], "join_token.issued");
    let transfer = world.post("/api/v1/cluster/transfer-leadership?dry_run=true", &json!({})).send().await;
    assert_eq!(transfer.json()["events"], json!([]));
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn change_based_on_an_old_read_is_rejected() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let path = format!("/api/v1/sites/{site}");
    let read = world.get(&path).send().await.header("etag").to_owned();
    let first = world.patch(&path, &json!({ "name": "Lyon 2" })).header("if-match", &read).send().await;
    assert_eq!(first.status, StatusCode::OK);
    let digest = world.digest();
    let second = world.patch(&path, &json!({ "name": "Lyon 3" })).header("if-match", &read).send().await;
    second.refuses(412, "revision_mismatch");
    assert_eq!(format!("\"{}\"", second.json()["revision"].as_str().unwrap()), first.header("etag"));
    world.delete(&path).header("if-match", &read).send().await.refuses(412, "revision_mismatch");
    // A tag of another epoch is outdated as well.
    world.delete(&path).header("if-match", "\"7-3\"").send().await.refuses(412, "revision_mismatch");
    assert_eq!(world.digest(), digest);
    let removed = world.delete(&path).header("if-match", first.header("etag")).send().await;
    assert_eq!(removed.status, StatusCode::NO_CONTENT);
}

#[tokio::test]
async fn if_match_requires_a_single_strong_tag() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    for tag in ["*", "1-3", "W/\"1-3\"", "\"1-3\", \"1-4\"", "\"x\"", "\"1-03\""] {
        let edit = world.patch(&format!("/api/v1/sites/{site}"), &json!({ "name": "x" })).header("if-match", tag);
        edit.send().await.refuses(400, "malformed_request");
    }
    let twice = world.patch(&format!("/api/v1/sites/{site}"), &json!({ "name": "x" }));
    twice.header("if-match", "\"1-3\"").header("if-match", "\"1-4\"").send().await.refuses(400, "malformed_request");
    // A creation has no previous version.
    let create = world.post("/api/v1/sites", &json!({ "name": "Brest", "expected_latency_ms": 5 }));
    create.header("if-match", "\"1-3\"").send().await.refuses(400, "malformed_request");
}

#[tokio::test]
async fn invalid_names_are_rejected() {
    let world = World::new().await;
    world.site("Lyon").await;
    let digest = world.digest();
    for (name, code, status) in [
        ("lYON", "name_taken", 409),
        ("", "invalid_field", 422),
        (" Brest", "invalid_field", 422),
        ("a\u{7}b", "invalid_field", 422),
        ("a\nb", "invalid_field", 422),
        ("\u{85}", "invalid_field", 422),
        (&"x".repeat(129), "invalid_field", 422),
        (&"x".repeat(900_000), "invalid_field", 422),
    ] {
        let refused = world.post("/api/v1/sites", &json!({ "name": name, "expected_latency_ms": 5 })).send().await;
        refused.refuses(status, code);
        if code == "invalid_field" {
            refused.pointing_at("/name");
        }
        assert!(refused.body.len() < 4_096, "an error must not repeat an overlong value");
    }
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn oversized_body_is_rejected_before_it_is_read() {
    let world = World::new().await;
    let digest = world.digest();
    let body = json!({ "name": "x".repeat(10 << 20), "expected_latency_ms": 5 });
    world.post("/api/v1/sites", &body).send().await.refuses(413, "too_large");
    // The same applies to a body of unknown length.
    let chunks = futures_util::stream::iter((0..10_240).map(|_| Ok::<_, std::io::Error>(vec![b'x'; 1_024])));
    let endless = world.post("/api/v1/sites", &json!({})).raw("application/json", axum::body::Body::from_stream(chunks));
    endless.send().await.refuses(413, "too_large");
    assert_eq!(world.digest(), digest);
}

#[tokio::test(start_paused = true)]
async fn endless_body_times_out() {
    let world = World::new().await;
    let body = axum::body::Body::from_stream(futures_util::stream::pending::<Result<Vec<u8>, std::io::Error>>());
    let request = world.request(axum::http::Method::POST, "/api/v1/sites").bearer(&world.token).raw("application/json", body);
    request.send().await.refuses(408, "too_slow");
}

#[tokio::test]
async fn errors_point_at_unknown_fields_and_wrong_types() {
    let world = World::new().await;
    world.site("Lyon").await;
    let digest = world.digest();
    for (body, pointer) in [
        (json!({ "name": "a", "site": 1, "colour": "red" }), "/colour"),
        (json!({ "name": "a", "site": 1, "balancing": { "speed": 1 } }), "/balancing/speed"),
        (json!({ "name": "a", "site": "one" }), "/site"),
        (json!({ "name": "a", "site": -1 }), "/site"),
        (json!({ "name": "a", "site": 1, "balancing": { "window": { "from": 7, "to": "08:00" } } }), "/balancing/window/from"),
        (json!({ "name": null, "site": 1 }), "/name"),
    ] {
        let refused = world.post("/api/v1/destinations", &body).send().await;
        refused.refuses(400, "malformed_request").pointing_at(pointer);
    }
    for (body, pointer) in [
        (json!({ "name": "a", "site": 9 }), "/site"),
        (json!({ "name": "a", "site": 1, "balancing": { "window": { "from": "7h", "to": "08:00" } } }), "/balancing/window/from"),
        (
            json!({ "name": "a", "site": 1, "free_space": { "warning_percent": 5, "critical_percent": 9 } }),
            "/free_space/critical_percent",
        ),
        (json!({ "name": "a", "site": 1, "balancing": { "concurrency": 65 } }), "/balancing/concurrency"),
    ] {
        world.post("/api/v1/destinations", &body).send().await.refuses(422, "invalid_field").pointing_at(pointer);
    }
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn parse_errors_use_the_terms_of_the_api() {
    let world = World::new().await;
    let post = |body: &str| {
        let request = world.request(axum::http::Method::POST, "/api/v1/destinations").bearer(&world.token);
        request.raw("application/json", body.to_owned())
    };
    let fields = "name, description, site, offered, balancing, free_space";
    for (body, pointer, expected) in [
        (r#"{ "site": 1 }"#, "/name", "name is missing."),
        (r#"{ "name": "a", "name": "b", "site": 1 }"#, "/name", "name is given more than once."),
        (r#"{ "nmae": "a" }"#, "/nmae", &*format!("nmae is an unknown field; supported fields: {fields}.")),
        (r#"{ "a/b~`, expected `c": 1 }"#, "/a~1b~0`, expected `c", ""),
        (r#"{ "name": "a", "site": "one" }"#, "/site", "site is “one”; it must be a whole number from 0."),
        (r#"{ "name": null }"#, "/name", "name is null; it must be a string."),
        (r#"{ "name": [] }"#, "/name", "name is a list; it must be a string."),
        (
            r#"{ "name": "a", "site": 1, "balancing": { "concurrency": 70000 } }"#,
            "/balancing/concurrency",
            "balancing/concurrency is 70000; it must be a whole number from 0 to 65535.",
        ),
        (
            r#"{ "name": "a", "site": 1, "balancing": { "enabled": 1 } }"#,
            "/balancing/enabled",
            "balancing/enabled is 1; it must be true or false.",
        ),
        (r#"{ "name": "a", "site": 1, "balancing": 7 }"#, "/balancing", "balancing is 7; it must be an object."),
        (r#"["a", "", 1, true, null, null]"#, "", "The request body is a list; it must be an object."),
        ("7", "", "The request body is 7; it must be an object."),
    ] {
        let refused = post(body).send().await;
        refused.refuses(400, "malformed_request").pointing_at(pointer);
        let problem = refused.json();
        assert!(expected.is_empty() || problem["detail"] == expected, "{body}: {refused:?}");
        assert!(!problem["detail"].as_str().unwrap().contains("struct"), "{body}: {refused:?}");
    }
    for (body, expected) in [
        ("{ \"name\": \"Ly", "The request body ends at line 1, column 13, before its JSON is complete."),
        ("{\n  \"name\" 7\n}", "The request body is not JSON: expected `:` at line 2, column 10."),
    ] {
        let refused = post(body).send().await;
        assert_eq!(refused.refuses(400, "malformed_request").json()["detail"], expected);
        assert!(refused.json().get("errors").is_none(), "{refused:?}");
    }
}

#[tokio::test]
async fn bodies_that_are_not_json_are_rejected() {
    let world = World::new().await;
    let digest = world.digest();
    let post = || world.request(axum::http::Method::POST, "/api/v1/sites").bearer(&world.token);
    for body in ["", "{", "[]", "{} {}", "\u{0}", "{\"name\": 1e999}"] {
        post().raw("application/json", body).send().await.refuses(400, "malformed_request");
    }
    let empty = post().raw("application/json", "").send().await;
    assert_eq!(empty.json()["detail"], "The request body is empty. Send a JSON object.");
    let cut = post().raw("application/json", "{\"name\": \"Ly").send().await;
    assert!(cut.json().get("errors").is_none(), "{cut:?}");
    let deep = "[".repeat(100_000);
    post().raw("application/json", format!("{{\"name\": {deep}")).send().await.refuses(400, "malformed_request");
    post().raw("application/json", vec![b'"', 0xff, b'"']).send().await.refuses(400, "malformed_request");
    let valid = json!({ "name": "Lyon", "expected_latency_ms": 5 }).to_string();
    post().raw("text/plain", valid.clone()).send().await.refuses(415, "unsupported_media_type");
    post().send().await.refuses(415, "unsupported_media_type");
    let delete = world.delete("/api/v1/sites/1").raw("application/json", "{}");
    delete.send().await.refuses(400, "malformed_request");
    assert_eq!(world.digest(), digest);
    assert_eq!(post().raw("application/json; charset=utf-8", valid).send().await.status, StatusCode::CREATED);
}

#[tokio::test]
async fn object_in_use_is_not_removed_and_lists_its_blockers() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    for name in ["one", "two", "three"] {
        world.destination(name, site).await;
    }
    let digest = world.digest();
    let refused = world.delete(&format!("/api/v1/sites/{site}")).send().await;
    refused.refuses(409, "in_use");
    let names: Vec<_> = refused.json()["blockers"].as_array().unwrap().iter().map(|blocker| blocker["name"].clone()).collect();
    assert_eq!(names, ["one", "two", "three"]);
    world.delete("/api/v1/cluster/members/1").send().await.refuses(409, "last_authority_node");
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn removal_that_would_lose_the_quorum_is_rejected() {
    let world = World::new().await;
    let [second, third] = [world.authority.add_node(), world.authority.add_node()];
    world.authority.unreachable_nodes.lock().unwrap().insert(third);
    let digest = world.digest();
    for path in ["/api/v1/cluster/members/2", "/api/v1/cluster/members/2?dry_run=true"] {
        let refused = world.delete(path).send().await;
        refused.refuses(409, "too_few_voters");
        let problem = refused.json();
        assert_eq!(
            problem["detail"],
            "Removing authority node 2 would lose the quorum: 1 of the 2 remaining voters are reachable, 2 are needed. \
             Unreachable: authority node 3 at 10.0.0.3:4283."
        );
        assert!(problem["hint"].as_str().unwrap().contains("`bursar cluster remove 3`"), "{problem}");
        assert_eq!(problem["blockers"], json!([{ "kind": "authority_node", "id": 3, "name": "10.0.0.3:4283" }]));
    }
    assert_eq!(world.digest(), digest);

    let removal = world.delete("/api/v1/cluster/members/3").send().await;
    assert_eq!(removal.status, StatusCode::ACCEPTED, "an unreachable node can be removed");
    world.authority.unreachable_nodes.lock().unwrap().extend([second, AuthorityNodeId(1)]);
    let again = world.delete("/api/v1/cluster/members/3").send().await;
    assert_eq!(again.status, StatusCode::OK, "the node is already being removed");
}

#[tokio::test]
async fn removal_that_reduces_the_fault_tolerance_causes_a_warning() {
    let world = World::new().await;
    let warnings = async |node: AuthorityNodeId| {
        let dry_run = world.delete(&format!("/api/v1/cluster/members/{}?dry_run=true", node.0)).send().await;
        assert_eq!(dry_run.status, StatusCode::OK, "{dry_run:?}");
        dry_run.json()["warnings"].clone()
    };
    let second = world.authority.add_node();
    assert_eq!(warnings(second).await, Value::Null, "two voters tolerate no failure either");
    let third = world.authority.add_node();
    let detail = "With the remaining 2 voters, the cluster tolerates no failure instead of 1 failure. Add a member with \
                  `bursar cluster invite`.";
    assert_eq!(warnings(third).await, json!([{ "code": "fault_tolerance_reduced", "detail": detail }]));
    let fourth = world.authority.add_node();
    assert_eq!(warnings(fourth).await, Value::Null, "three voters tolerate as many failures as four");
}

#[tokio::test(start_paused = true)]
async fn requests_without_a_quorum_fail_before_the_timeout() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    world.authority.lose_quorum();
    let started = tokio::time::Instant::now();
    let refused = world.patch(&format!("/api/v1/sites/{site}"), &json!({ "name": "x" })).send().await;
    refused.refuses(503, "no_quorum");
    assert!(refused.json()["hint"].as_str().unwrap().contains("Idempotency-Key"), "{refused:?}");
    assert_eq!(refused.json()["fate"], "unknown", "the command was submitted");
    assert!(!refused.headers.contains_key("x-bursar-leader"));
    world.get("/api/v1/sites").send().await.refuses(503, "no_quorum");
    let dry_run = world.post("/api/v1/sites?dry_run=true", &json!({ "name": "x", "expected_latency_ms": 1 })).send().await;
    assert_eq!(dry_run.refuses(503, "no_quorum").json()["fate"], "not_done");
    assert!(started.elapsed().as_secs() <= 31, "three requests of ten seconds each");
    // The local state can still be read.
    assert_eq!(world.get("/api/v1/sites?consistency=stale").send().await.status, StatusCode::OK);
    let status = world.get("/api/v1/status?consistency=stale").send().await;
    assert_eq!((&status.json()["health"], &status.json()["checks"][0]["code"]), (&json!("ERR"), &json!("no_leader")));
}

#[tokio::test(start_paused = true)]
async fn client_timeout_limits_the_wait_for_a_quorum() {
    let world = World::new().await;
    world.site("Lyon").await;
    world.authority.lose_quorum();
    let started = tokio::time::Instant::now();
    let dry_run = world.post("/api/v1/sites?dry_run=true", &json!({ "name": "x", "expected_latency_ms": 1 }));
    let refused = dry_run.header("x-bursar-patience-ms", "700").send().await;
    let detail = refused.refuses(503, "no_quorum").json()["detail"].as_str().unwrap().to_owned();
    assert!(detail.starts_with("The request was not carried out"), "a failed read must be reported as a failed change: {detail}");
    let read = world.get("/api/v1/sites").header("x-bursar-patience-ms", "700").send().await;
    read.refuses(503, "no_quorum");
    assert_eq!(started.elapsed().as_millis(), 1_400);
    // The node's own timeout is the maximum.
    world.get("/api/v1/sites").header("x-bursar-patience-ms", "3600000").send().await.refuses(503, "no_quorum");
    assert_eq!(started.elapsed().as_millis(), 11_400);
    for wrong in ["0", "-1", "soon", ""] {
        world.get("/api/v1/sites").header("x-bursar-patience-ms", wrong).send().await.refuses(400, "malformed_request");
    }
}

#[tokio::test]
async fn list_in_place_of_a_nested_object_is_rejected() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let vault = world.destination("vault", site).await;
    let path = format!("/api/v1/destinations/{vault}");
    let digest = world.digest();
    for (body, pointer) in [
        (json!({ "balancing": [] }), "/balancing"),
        (json!({ "free_space": [] }), "/free_space"),
        (json!({ "free_space": [20, 10] }), "/free_space"),
        (json!({ "balancing": { "window": ["22:00", "06:00"] } }), "/balancing/window"),
    ] {
        let refused = world.patch(&path, &body).send().await;
        refused.refuses(400, "malformed_request").pointing_at(pointer);
        assert_eq!(refused.json()["errors"][0]["detail"], "is a list; it must be an object", "{body}");
        let mut made = json!({ "name": "other", "site": site });
        made.as_object_mut().unwrap().extend(body.as_object().unwrap().clone());
        world.post("/api/v1/destinations", &made).send().await.refuses(400, "malformed_request").pointing_at(pointer);
    }
    assert_eq!(world.digest(), digest);
    let window = |window: Value| json!({ "balancing": { "window": window } });
    let set = world.patch(&path, &window(json!({ "from": "22:00", "to": "06:00" }))).send().await.json();
    assert_eq!(set["balancing"]["window"]["from"], "22:00");
    assert_eq!(world.patch(&path, &window(Value::Null)).send().await.json()["balancing"]["window"], Value::Null);
}

#[tokio::test]
async fn outcome_is_unknown_until_the_node_has_applied_it() {
    let world = World::new().await;
    let site = world.site("Dublin").await;
    // The node knows the outcome, but has not applied it yet.
    world.authority.stop_applying();
    // It must not show the old state.
    let path = format!("/api/v1/sites/{site}");
    for request in [
        world.patch(&path, &json!({ "name": "Cork" })),
        world.post("/api/v1/sites", &json!({ "name": "Lyon", "expected_latency_ms": 5 })),
        world.delete(&path),
        // The ledger refuses this one, but the site exists at the only revision that the node can name.
        world.patch(&path, &json!({ "name": "Galway" })),
    ] {
        let answer = request.send().await;
        answer.refuses(504, "outcome_unknown");
        assert_eq!(answer.json()["fate"], "unknown");
        assert!(answer.json()["hint"].as_str().unwrap().contains("Idempotency-Key"), "{answer:?}");
    }
}

#[tokio::test]
async fn overloaded_leader_returns_retry_after() {
    let world = World::new().await;
    world.authority.overload();
    let refused = world.post("/api/v1/sites", &json!({ "name": "Lyon", "expected_latency_ms": 5 })).send().await;
    refused.refuses(429, "overloaded");
    assert_eq!(refused.json()["fate"], "not_done");
    assert_eq!(refused.header("retry-after"), "2");
}

#[tokio::test(start_paused = true)]
async fn requests_beyond_the_limit_are_rejected_immediately() {
    let config = bursar_api::Config { requests_max: 2, ..bursar_api::Config::default() };
    let world = World::with(config).await;
    world.authority.lose_quorum();
    let waiting: Vec<_> = (0..2).map(|_| tokio::spawn(world.get("/api/v1/sites").send())).collect();
    tokio::task::yield_now().await;
    world.get("/api/v1/sites").send().await.refuses(503, "overloaded");
    for waited in waiting {
        waited.await.unwrap().refuses(503, "no_quorum");
    }
    assert_eq!(world.get("/api/v1/sites?consistency=stale").send().await.status, StatusCode::OK);
}

#[tokio::test]
async fn leadership_is_transferred_only_to_voters() {
    let world = World::new().await;
    let path = "/api/v1/cluster/transfer-leadership";
    world.post(path, &json!({})).send().await.refuses(409, "transfer_failed");
    world.post(path, &json!({ "to": 9 })).send().await.refuses(404, "not_found");
    world.post(path, &json!({ "to": "me" })).send().await.refuses(400, "malformed_request").pointing_at("/to");
    assert_eq!(world.post(path, &json!({ "to": 1 })).send().await.json(), json!({ "leader": 1 }));
}

#[tokio::test]
async fn level_is_raised_one_step_at_a_time_if_all_support_it() {
    let world = World::new().await;
    assert_eq!(world.get("/api/v1/cluster/level").send().await.json(), json!({ "level": Level::SUPPORTED.0 }));
    let put = |level| {
        let request = world.request(axum::http::Method::PUT, "/api/v1/cluster/level").bearer(&world.token);
        request.body(&json!({ "level": level }))
    };
    put(Level::SUPPORTED.0 + 2).send().await.refuses(409, "level_not_next");
    put(Level::SUPPORTED.0 + 1).send().await.refuses(409, "level_unsupported");
}
