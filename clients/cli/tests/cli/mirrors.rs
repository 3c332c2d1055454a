//! Commands for mirrors, their promotion, and the protection.

use serde_json::{Value, json};

use crate::{
    archives::{LAPTOP, OF_LAPTOP, SHELF, VAULT, laptop, named},
    harness::{GUID, Harness, archive, destination, dry_run_response, location, page, problem, status, store_point, with},
};

const OFFSITE: &str = "GET /api/v1/destinations?filter=name%3Doffsite&limit=10";
const MIRRORS_OF_LAPTOP: &str = "GET /api/v1/archives?filter=is_mirror%3Dtrue%2Cdevice%3D5&limit=1000";
const SETTINGS: &str = "/api/v1/destinations/3/mirror";

fn offsite() -> Value {
    page(vec![with(destination(), json!({ "id": 4, "name": "offsite" }))])
}

fn mirror() -> Value {
    with(archive(), json!({ "id": 8, "guid": "08".repeat(16), "destination": 4, "mirror_of": { "guid": GUID, "archive": 7 } }))
}

fn repository(archive: Value, access: &str, pending: bool) -> Value {
    let repository = json!({
        "snapshots": 1, "received_bytes": 0, "used_bytes": 0, "quota_inherited": true, "trash_bytes": 0, "trash_held": false,
        "credentials": [{ "id": 1, "access": access, "issued_at": "2031-05-17T08:30:00.000Z" }], "pending": pending,
    });
    with(archive, json!({ "format": "restic", "repository": repository }))
}

fn lost(id: u64) -> Value {
    with(archive(), json!({ "id": id, "home_unreadable": true }))
}

fn changes() -> Value {
    json!({ "extent": "changes", "since": "2031-05-17T08:20:00.000Z", "seconds": 600, "bytes": 300 })
}

fn preview(id: u64) -> Value {
    let plan = json!({
        "archive": id, "device": 5, "device_name": "laptop", "loss": changes(), "uncertainty": "The server “ark” is offline.",
        "in_place": false, "destination": 3, "destination_name": "vault", "home": location(4, "attic"), "revoked_credentials": 1,
    });
    let warnings = json!([{ "code": "data_lost", "detail": "Device “laptop” loses the last 10 min." }]);
    with(dry_run_response("changed", "archive", id), json!({ "promotion": plan, "warnings": warnings }))
}

fn protection() -> Value {
    let archives = json!({
        "in_sync": 7, "copying": 0, "behind": 1, "damaged": 0, "not_mirrored": 2, "home_unreadable": 0, "greatest_lag_seconds": 600,
    });
    let places =
        json!([{ "place": named("site", 1, "West"), "totals": { "devices": 3, "devices_losing_all": 2, "bytes": 8_000 } }]);
    json!({ "archives": archives, "mirrors": { "archives": 0, "bytes": 0 }, "places": places, "unlisted_places": 0 })
}

#[tokio::test]
async fn mirror_options_keep_the_other_settings() {
    let settings = json!({ "target": 4, "target_name": "offsite", "rate_bytes_per_second": 500, "lag_limit_seconds": 60 });
    let mirrored = with(destination(), json!({ "mirror": settings }));
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![mirrored.clone()]));
    let harness = harness.expect(&format!("PUT {SETTINGS}?dry_run=true"), 200, dry_run_response("changed", "destination", 3));
    let harness = harness.expect(&format!("PUT {SETTINGS}"), 200, settings).expect("GET /api/v1/destinations/3", 200, mirrored);
    let result = harness.run("destination edit vault --mirror-window 22:00-06:00").await;
    assert!(result.code == 0 && result.out.contains("to offsite\n") && result.out.contains("1 min\n"), "{result:?}");
    let window = json!({ "from": "22:00", "to": "06:00" });
    let request = &harness.requests()[2];
    assert_eq!(request["body"], json!({ "target": 4, "rate_bytes_per_second": 500, "window": window, "lag_limit_seconds": 60 }));
    assert_eq!(request["if-match"], "\"1-7\"");

    let result = harness.expect(VAULT, 200, page(vec![destination()])).run("destination edit vault --mirror-rate 5MB").await;
    assert!(result.code == 2 && result.err.contains("hint: Add --mirror-to."), "{result:?}");
}

#[tokio::test]
async fn mirroring_ends_together_with_another_change() {
    let expiry = json!({ "warnings": [{ "code": "mirrors_expire", "detail": "The mirrors expire." }] });
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()]));
    let harness = harness
        .expect(&format!("DELETE {SETTINGS}?dry_run=true"), 200, with(dry_run_response("changed", "destination", 3), expiry))
        .expect_text(&format!("DELETE {SETTINGS}"), 204, String::new())
        .expect("PATCH /api/v1/destinations/3", 200, destination());
    let result = harness.run("destination edit vault --no-mirror --offered off --if-match 1-7").await;
    assert!(result.code == 0 && result.err.starts_with("warning: The mirrors expire."), "{result:?}");
    let requests = harness.requests();
    assert_eq!((&requests[2]["if-match"], &requests[3]["if-match"]), (&json!("\"1-7\""), &Value::Null));
}

#[tokio::test]
async fn device_names_a_mirror_only_in_its_destination() {
    let start = async || Harness::start().await.expect(LAPTOP, 200, laptop()).expect(OF_LAPTOP, 200, page(vec![archive()]));
    let harness = start().await.expect("GET /api/v1/archives/7/integrity", 200, json!({}));
    let harness = harness.expect("GET /api/v1/archives/7/failback", 200, json!({ "running": false }));
    assert!(harness.run("archive show laptop").await.out.starts_with("id           7\n"));
    let harness = start().await.expect(OFFSITE, 200, offsite()).expect(LAPTOP, 200, laptop());
    let harness = harness.expect(MIRRORS_OF_LAPTOP, 200, page(vec![mirror()]));
    let harness = harness.expect("GET /api/v1/archives/8/integrity", 200, json!({}));
    let harness = harness.expect("GET /api/v1/archives/8/failback", 200, json!({ "running": false }));
    let result = harness.run("archive show laptop --destination offsite").await;
    assert!(result.out.starts_with("id           8\n") && result.out.contains("mirror       of archive 7\n"), "{result:?}");

    let harness = Harness::start().await.expect(LAPTOP, 200, laptop()).expect(MIRRORS_OF_LAPTOP, 200, page(vec![mirror()]));
    assert!(harness.run("archive list --mirrors --filter device=laptop").await.out.contains("of archive 7"));
}

#[tokio::test]
async fn credentials_of_the_mirror_are_listed_and_revoked() {
    let start = async || {
        let harness = Harness::start().await.expect("GET /api/v1/archives/7", 200, repository(archive(), "backup", false));
        harness.expect(MIRRORS_OF_LAPTOP, 200, page(vec![repository(mirror(), "restore", false)]))
    };
    let files = |harness: Harness, id| {
        harness.expect(&format!("GET /api/v1/archives/{id}/credentials"), 200, json!({ "items": [], "needs_credential": false }))
    };
    let result = files(files(start().await, 7), 8).run("credential list 7").await;
    let rows: Vec<_> = result.out.lines().skip(1).collect();
    assert!(rows[0].ends_with("archive") && rows[1].contains("restore") && rows[1].ends_with("mirror 8"), "{result:?}");
    let ambiguous = start().await.run("credential revoke 7 1 --yes").await;
    assert!(ambiguous.code == 2 && ambiguous.err.contains("hint: Add --mirror"), "{ambiguous:?}");
    let harness = start().await.expect("DELETE /api/v1/archives/8/credentials/1", 200, repository(mirror(), "restore", false));
    let result = files(harness, 8).run("credential revoke 7 1 --mirror --yes").await;
    assert!(result.code == 0 && result.err.starts_with("revoked credential 1 of mirror 8"), "{result:?}");
}

#[tokio::test]
async fn promotion_names_the_loss_and_waits_for_the_terms() {
    let start = async || {
        let harness = Harness::start().await.expect(LAPTOP, 200, laptop());
        let both = page(vec![with(archive(), json!({ "id": 1, "destination": 4 })), lost(7)]);
        harness.expect(OF_LAPTOP, 200, both).expect("POST /api/v1/archives/7/promote?dry_run=true", 200, preview(7))
    };
    let result = start().await.run("archive promote laptop --wait").await;
    assert!(result.code == 2 && result.err.contains("warning: Device “laptop” loses the last 10 min."), "{result:?}");
    assert!(result.err.ends_with(&format!("next: bursar archive promote {GUID} --yes --wait\n")), "{result:?}");

    let step = |fields: Value, pending| with(repository(archive(), "restore", pending), fields);
    let mut harness = start().await.expect("POST /api/v1/archives/7/promote", 200, step(json!({ "rebuilding": true }), true));
    for (fields, pending) in [(json!({ "awaits_audit": true }), false), (json!({}), true), (json!({}), false)] {
        harness = harness.expect("GET /api/v1/archives/7", 200, step(fields, pending));
    }
    let result = harness.run("archive promote laptop --yes --wait").await;
    assert!(
        result.code == 0 && ["to check", "to serve", "`restic check`"].iter().all(|text| result.err.contains(text)),
        "{result:?}"
    );
    assert!(result.err.ends_with("next: bursar credential add id:5 --destination id:3 --out DIRECTORY\n"), "{result:?}");
    assert_eq!(harness.requests()[3]["body"], json!({ "in_place": false }), "the request is the plan that was shown");
}

#[tokio::test]
async fn bulk_promotion_does_not_deny_a_loss_that_it_cannot_promote() {
    let harness = Harness::start()
        .await
        .expect(VAULT, 200, page(vec![destination()]))
        .expect("GET /api/v1/archives?filter=destination%3D3&limit=1000", 200, page(vec![lost(4)]))
        .expect_problem("POST /api/v1/archives/4/promote?dry_run=true", problem(409, "no_store_point"));
    let result = harness.run("destination promote vault --dry-run").await;
    assert_eq!((result.code, result.out.as_str()), (1, "No archive can be promoted yet.\n"), "{result:?}");
}

#[tokio::test]
async fn bulk_promotion_names_the_abandoned_disk_whose_name_a_new_one_has() {
    let new = store_point(json!({ "state": "online" }));
    let abandoned = with(new.clone(), json!({ "id": 9, "intent": "retired" }));
    let harness = Harness::start()
        .await
        .expect(SHELF, 200, page(vec![new]))
        .expect("GET /api/v1/archives?filter=store_point%3D2&limit=1000", 200, page(Vec::new()))
        .expect("GET /api/v1/store-points?filter=present%3Dfalse&limit=1000", 200, page(vec![abandoned]))
        .expect("GET /api/v1/archives?filter=store_point%3D9&limit=1000", 200, page(vec![lost(4)]));
    let result = harness.run("store-point promote shelf --yes").await;
    assert!(result.code == 0 && result.err.contains("Run `bursar store-point promote id:9`"), "{result:?}");
}

#[tokio::test]
async fn bulk_promotion_confirms_once_and_survives_refusals() {
    let held = vec![
        with(archive(), json!({ "id": 1 })),
        with(lost(2), json!({ "superseded": true })),
        with(lost(3), json!({ "state": "lost" })),
        lost(4),
        lost(5),
        with(lost(6), json!({ "state": "lost", "awaits_promotion": true })),
    ];
    let retired = with(store_point(json!({ "state": "online" })), json!({ "intent": "retired" }));
    let harness = Harness::start()
        .await
        .with_input("y\n")
        .expect(SHELF, 200, page(Vec::new()))
        .expect("GET /api/v1/store-points?filter=present%3Dfalse&limit=1000", 200, page(vec![retired.clone()]))
        .expect("GET /api/v1/store-points/2", 200, retired)
        .expect("GET /api/v1/archives?filter=store_point%3D2&limit=1000", 200, page(held))
        .expect_problem("POST /api/v1/archives/4/promote?dry_run=true", problem(409, "cannot_promote"))
        .expect("POST /api/v1/archives/5/promote?dry_run=true", 200, preview(5))
        .expect("POST /api/v1/archives/6/promote?dry_run=true", 200, preview(6))
        .expect_problem("POST /api/v1/archives/5/promote", problem(409, "no_store_point"))
        .expect("POST /api/v1/archives/6/promote", 200, with(archive(), json!({ "id": 6 })));
    let result = harness.run("store-point promote shelf").await;
    assert_eq!((result.code, result.out.as_str()), (1, "1 archive promoted\n"), "{result:?}");
    for (text, times) in [("the last 10 min", 2), ("stays", 2), ("“ark” is offline", 1), ("Give up the homes of 2 archives", 1)]
    {
        assert_eq!(result.err.matches(text).count(), times, "{text}: {result:?}");
    }
    let (_, end) = result.err.split_once("error: 2 archives not promoted.\n").unwrap();
    assert!(end.starts_with("  archive 4 of") && end.contains("(no_store_point)"), "{end}");
}

#[tokio::test]
async fn protection_lists_places_or_devices() {
    let harness = Harness::start().await.expect("GET /api/v1/protection", 200, protection());
    let result = harness.run("protection").await;
    assert!(result.out.contains("7 in sync, 1 behind, 2 not mirrored; greatest lag 10 min\n"), "{result:?}");
    assert!(result.out.lines().last().unwrap().starts_with("site “West”"), "{result:?}");

    let cause = json!({ "code": "mirror_offline", "detail": "the store point of the mirror is offline" });
    let exposure = json!({
        "totals": { "devices": 2, "devices_losing_all": 0, "bytes": 400 }, "unlisted_losses": 1,
        "losses": [{ "device": 5, "device_name": "laptop", "archive": 7, "loss": changes(), "cause": cause }],
    });
    let scoped = with(protection(), json!({ "scope": named("destination", 3, "vault"), "exposure": exposure, "places": [] }));
    let harness =
        harness.expect(VAULT, 200, page(vec![destination()])).expect("GET /api/v1/protection?destination=3", 200, scoped);
    let result = harness.run("protection --destination vault").await;
    assert!(result.out.contains("If destination “vault” were lost now, 2 devices would lose about 400 B."), "{result:?}");
    assert!(result.out.ends_with("the store point of the mirror is offline\nand 1 more archive\n"), "{result:?}");
}

#[tokio::test]
async fn status_shows_what_is_at_risk() {
    let harness = Harness::start()
        .await
        .expect("GET /api/v1/status?consistency=stale", 200, with(status("OK", json!([])), json!({ "level": 6 })))
        .expect("GET /api/v1/protection?consistency=stale", 200, protection());
    let result = harness.run("status").await;
    assert!(result.out.starts_with("Health      OK\n") && result.out.contains("Mirrors     7 in sync, 1 behind"), "{result:?}");
    assert!(
        result.out.contains("At risk     if site “West” were lost, 3 devices would lose about 7.8 KiB, 2 of them"),
        "{result:?}"
    );
}
