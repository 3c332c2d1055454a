//! Alerts: lists, history and acknowledgements.

use axum::http::StatusCode;
use bursar_domain::{
    Actor, AlertId, Command, Duty, Submission, alert,
    store_point::{self, OfflineReason, Report},
};
use bursar_testing::{ADMINISTRATOR, submission};
use serde_json::{Value, json};

use crate::support::World;

/// The numbers of the alerts in a list.
async fn listed(world: &World, filter: &str) -> Vec<u64> {
    let answer = world.get(&format!("/api/v1/alerts{filter}")).send().await;
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    answer.json()["items"].as_array().unwrap().iter().map(|alert| alert["id"].as_u64().unwrap()).collect()
}

async fn acknowledge(world: &World, body: Value) -> Value {
    let answer = world.post("/api/v1/alerts/acknowledge", &body).send().await;
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    answer.json()["alerts"].clone()
}

#[tokio::test]
async fn low_space_alert_has_figures_and_a_remedy() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let (shelf, attic) = (world.store_point(ark, "shelf"), world.store_point(ark, "attic"));
    let measure = |free_bytes| {
        let report =
            store_point::Command::ReportSpace { store_point: shelf, others: vec![attic], free_bytes, total_bytes: 1_000 };
        world.authority.command(Actor::Duty(Duty::FailureDetection), Command::StorePoint(report));
    };
    measure(99);
    let low = world.get("/api/v1/alerts?filter=kind%3Dfree_space_low").send().await.json()["items"].clone();
    let (first, second) = (&low[0], &low[1]);
    assert_eq!(
        (&first["severity"], &first["reason"], &first["extent"]),
        (&json!("warning"), &json!("space_low"), &json!("partial"))
    );
    assert_eq!((&first["free_bytes"], &first["total_bytes"]), (&json!(99), &json!(1_000)));
    assert_eq!((&first["server"]["name"], &first["path"]), (&json!("ark"), &json!("/srv/shelf/CrashPlanArchive_m1x1")));
    assert!(first["remedy"].as_str().unwrap().contains("bursar store-point edit id:1 "), "{first}");
    assert_eq!(second["inhibited_by"]["id"], first["id"], "only one alert per file system needs attention");
    measure(10);
    let counts = world.get("/api/v1/status").send().await.json()["counts"].clone();
    assert_eq!(
        (&counts["alerts_critical"], &counts["alerts_warning"], &counts["alerts_covered"]),
        (&json!(1), &json!(0), &json!(1))
    );
    measure(500);
    let resolved = world.get("/api/v1/alerts/1").send().await.json();
    assert_eq!((&resolved["condition"]["state"], &resolved["free_bytes"]), (&json!("resolved"), &Value::Null));
}

#[tokio::test]
async fn alert_shows_its_cause_and_what_suppresses_it() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    world.store_point(ark, "shelf");
    world.mark_offline(ark);
    let overview = world.get("/api/v1/alerts").send().await.json();
    let alerts = overview["items"].as_array().unwrap();
    let named = |kind: &str| alerts.iter().find(|alert| alert["kind"] == kind).unwrap();
    let (destination, server, store_point) =
        (named("destination_offline"), named("server_offline"), named("store_point_offline"));
    assert_eq!(destination["inhibited_by"], Value::Null);
    assert_eq!(
        server["inhibited_by"],
        json!({ "kind": "alert", "id": destination["id"], "name": "Destination is offline: vault" })
    );
    assert_eq!(store_point["inhibited_by"]["id"], server["id"]);
    assert_eq!(store_point["subject"], json!({ "kind": "store_point", "id": 1, "name": "shelf" }));
    assert_eq!(store_point["text"], "Store point is unavailable: shelf");
    let why = |alert: &Value| (alert["reason"].clone(), alert["detail"].clone());
    assert_eq!(why(store_point), (json!("server_silent"), json!("its server does not answer")));
    assert_eq!(why(server), (json!("silent"), json!("the server does not answer")));
    assert_eq!(why(destination), (json!("all_servers_silent"), json!("none of its servers answers")));
    let named = json!({ "kind": "server", "id": 1, "name": "ark" });
    assert_eq!((&store_point["server"], &store_point["path"]), (&named, &json!("/srv/shelf/CrashPlanArchive_m1x1")));
    assert_eq!((&server["server"], &server["path"]), (&named, &Value::Null));
    assert_eq!((&destination["server"], &destination["path"]), (&Value::Null, &Value::Null));
    assert_eq!(
        (&server["severity"], &server["extent"], &server["occurrences"]),
        (&json!("critical"), &json!("whole"), &json!(1))
    );
    assert_eq!(server["condition"], json!({ "state": "firing", "since": "2026-01-01T00:00:00.000Z" }));
    assert_eq!((&server["open"], &server["acknowledgement"]), (&json!(true), &Value::Null));
    let read = world.get(&format!("/api/v1/alerts/{}", server["id"])).send().await;
    assert_eq!(read.json(), *server);
    assert!(read.header("etag").starts_with(&format!("\"{}.", server["etag"].as_str().unwrap())), "{read:?}");
    world.get("/api/v1/alerts/99").send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn open_alerts_are_listed_and_a_filter_finds_closed_ones() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, _) = (world.server(vault, "ark"), world.server(vault, "chest"));
    world.mark_offline(ark);
    world.mark_online(ark);
    // A resolved alert stays open until it is acknowledged.
    assert_eq!(listed(&world, "").await, [1]);
    assert_eq!(listed(&world, "?filter=condition%3Dresolved").await, [1]);
    let acknowledged = acknowledge(&world, json!({ "ids": [1], "note": "cable" })).await;
    assert_eq!(acknowledged[0]["acknowledgement"]["note"], "cable");
    assert_eq!(acknowledged[0]["acknowledgement"]["by"], json!({ "kind": "token", "id": 1, "name": "admin" }));
    assert_eq!(acknowledged[0]["open"], false);
    // Then it is closed, and found only by a filter.
    assert!(listed(&world, "").await.is_empty());
    for filter in [
        "open=false",
        "kind=server_offline",
        "reason=silent",
        "severity=critical",
        "acknowledged=true",
        "subject=server:1",
        "text~ark",
    ] {
        let query = format!("?filter={}", filter.replace('=', "%3D"));
        assert_eq!(listed(&world, &query).await, [1], "{filter}");
    }
    assert!(listed(&world, "?filter=severity%3Dwarning").await.is_empty());
    world.get("/api/v1/alerts?filter=colour%3Dred").send().await.refuses(400, "malformed_request").pointing_at("?filter");
    // A new occurrence is a new alert.
    world.mark_offline(ark);
    assert_eq!(listed(&world, "").await, [2]);
}

#[tokio::test]
async fn worse_alert_must_be_acknowledged_again() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let shelf = world.store_point(ark, "shelf");
    world.report(ark, shelf, Report::Offline(OfflineReason::ReadOnly));
    let acknowledged = acknowledge(&world, json!({ "ids": [1] })).await;
    assert_eq!((&acknowledged[0]["extent"], &acknowledged[0]["open"]), (&json!("partial"), &json!(true)));
    assert_eq!(listed(&world, "?filter=acknowledged%3Dtrue").await, [1]);
    world.report(ark, shelf, Report::Offline(OfflineReason::Missing));
    assert_eq!(listed(&world, "?filter=acknowledged%3Dfalse").await, [1]);
}

#[tokio::test]
async fn alerts_are_acknowledged_by_number_or_filter() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, chest) = (world.server(vault, "ark"), world.server(vault, "chest"));
    for name in ["a", "b", "c"] {
        let store_point = world.store_point(ark, name);
        world.report(ark, store_point, Report::Offline(OfflineReason::IoFailing));
    }
    world.mark_offline(chest);
    assert_eq!(
        acknowledge(&world, json!({ "ids": [1, 2], "note": "disks are on their way" })).await.as_array().unwrap().len(),
        2
    );
    let third = acknowledge(&world, json!({ "filter": "subject=store_point:3" })).await;
    assert_eq!((third.as_array().unwrap().len(), &third[0]["id"]), (1, &json!(3)));
    assert_eq!(listed(&world, "?filter=acknowledged%3Dfalse").await, [4]);
    let all = acknowledge(&world, json!({ "filter": "" })).await;
    assert_eq!(all.as_array().unwrap().iter().map(|alert| alert["id"].clone()).collect::<Vec<_>>(), [4]);
    assert!(listed(&world, "?filter=acknowledged%3Dfalse").await.is_empty());
}

#[tokio::test]
async fn retry_by_filter_returns_the_original_outcome() {
    let world = World::new().await;
    let vault = world.vault().await;
    let (ark, _) = (world.server(vault, "ark"), world.server(vault, "chest"));
    world.mark_offline(ark);
    world.mark_online(ark);
    let body = json!({ "filter": "kind=server_offline" });
    let send = || world.post("/api/v1/alerts/acknowledge", &body).header("idempotency-key", "k1").send();
    let first = send().await;
    let digest = world.digest();
    let again = send().await;
    assert_eq!((again.status, again.json()), (StatusCode::OK, first.json()));
    assert_eq!(world.digest(), digest);
    // With a new key there is nothing left to do, which is not an error.
    let nothing = world.post("/api/v1/alerts/acknowledge", &body).send().await;
    assert_eq!((nothing.status, nothing.json()), (StatusCode::OK, json!({ "alerts": [], "acknowledged_before": [] })));
    let dry_run = world.post("/api/v1/alerts/acknowledge?dry_run=true", &body).send().await.json();
    assert_eq!((&dry_run["events"], &dry_run["outcome"]["effect"]), (&json!([]), &json!("unchanged")));
    assert_eq!(dry_run["warnings"][0]["code"], "nothing_to_acknowledge");
    assert_eq!(world.digest(), digest);
}

#[tokio::test]
async fn retry_by_filter_ignores_later_acknowledgements() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let store_points = ["a", "b", "c"].map(|name| world.store_point(ark, name));
    let fail = |index: usize| world.report(ark, store_points[index], Report::Offline(OfflineReason::Missing));
    fail(0);
    fail(1);
    let body = json!({ "filter": "" });
    let send = || world.post("/api/v1/alerts/acknowledge", &body).header("idempotency-key", "k1").send();
    let first = send().await.json();
    fail(2);
    let again = send().await.json();
    assert_eq!(again, first);
    assert_eq!((again["alerts"].as_array().unwrap().len(), &again["acknowledged_before"]), (2, &json!([])));
    assert_eq!(listed(&world, "?filter=acknowledged%3Dfalse").await, [3]);
}

#[tokio::test]
async fn alert_shows_the_latest_reason() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let shelf = world.store_point(ark, "shelf");
    let reason = async || world.get("/api/v1/alerts/1").send().await.json()["reason"].clone();
    for (fault, expected) in [(OfflineReason::Missing, "missing"), (OfflineReason::ForeignIdentity, "foreign_identity")] {
        world.report(ark, shelf, Report::Offline(fault));
        assert_eq!(reason().await, expected);
    }
    world.report(ark, shelf, Report::Online);
    assert_eq!(reason().await, "foreign_identity");
}

#[tokio::test]
async fn conflicting_note_is_rejected_with_the_existing_one() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let shelf = world.store_point(ark, "shelf");
    world.report(ark, shelf, Report::Offline(OfflineReason::Missing));
    world.mark_offline(ark);
    acknowledge(&world, json!({ "ids": [1], "note": "cable" })).await;
    let digest = world.digest();
    let again = world.post("/api/v1/alerts/acknowledge", &json!({ "ids": [2, 1], "note": "thieves" })).send().await;
    let problem = again.refuses(409, "already_acknowledged").json();
    let expected = "Alert 1 was acknowledged at 2026-01-01T00:00:00.000Z by token 1 “admin”, with the note “cable”.";
    assert_eq!((&problem["detail"], &problem["object"]), (&json!(expected), &json!({ "kind": "alert", "id": 1 })));
    assert_eq!(world.digest(), digest);
    // With the same note, the remaining alerts are acknowledged, and the response lists the others.
    let body = json!({ "ids": [2, 1] });
    let rest = world.post("/api/v1/alerts/acknowledge", &body).send().await.json();
    assert_eq!((rest["alerts"].as_array().unwrap().len(), &rest["acknowledged_before"]), (2, &json!([1])));
    let digest = world.digest();
    let none = world.post("/api/v1/alerts/acknowledge", &body).send().await.json();
    assert_eq!(none["acknowledged_before"], json!([2, 1]));
    assert_eq!(world.digest(), digest);
}

/// An offline server with one store point: alerts 1 to 3, from one event.
async fn with_three_alerts() -> World {
    let world = World::new().await;
    let ark = world.server(world.vault().await, "ark");
    world.store_point(ark, "shelf");
    world.mark_offline(ark);
    world
}

#[tokio::test]
async fn history_of_an_alert_has_events_about_several() {
    let world = with_three_alerts().await;
    acknowledge(&world, json!({ "ids": [1, 3] })).await;
    let history = world.get("/api/v1/history?subject=alert:3").send().await.json();
    let kinds: Vec<_> = history["events"].as_array().unwrap().iter().map(|event| event["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["alert.acknowledged", "alert.raised"]);
}

#[tokio::test]
async fn only_the_unacknowledged_cause_needs_attention() {
    let world = with_three_alerts().await;
    let cause = listed(&world, "?filter=kind%3Ddestination_offline").await;
    assert_eq!(listed(&world, "?filter=needs_attention%3Dtrue").await, cause);
    acknowledge(&world, json!({ "ids": cause })).await;
    assert!(listed(&world, "?filter=needs_attention%3Dtrue").await.is_empty());
}

#[tokio::test]
async fn alerts_can_be_filtered_by_their_mute() {
    let world = with_three_alerts().await;
    world.post("/api/v1/alerts/mute", &json!({ "ids": [2], "for_seconds": 60 })).send().await;
    assert_eq!(listed(&world, "?filter=muted%3Dtrue").await, [2]);
    assert_eq!(listed(&world, "?filter=muted%3Dfalse").await, [1, 3]);
}

/// Another administrator acknowledges one alert by its number.
fn acknowledge_by_another(alert: u64) -> Submission {
    let alerts = vec![AlertId(alert)];
    let acknowledge = alert::Command::Acknowledge { alerts, note: "cable".into(), unnoted_only: false };
    submission(ADMINISTRATOR, Command::Alert(acknowledge))
}

#[tokio::test]
async fn filter_skips_alerts_acknowledged_in_the_meantime() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    for name in ["a", "b", "c"] {
        let store_point = world.store_point(ark, name);
        world.report(ark, store_point, Report::Offline(OfflineReason::Missing));
    }
    let send = async |body: Value| world.post("/api/v1/alerts/acknowledge", &body).send().await;
    world.authority.submit_before_next(acknowledge_by_another(1));
    let named = send(json!({ "ids": [1, 2], "note": "thieves" })).await;
    named.refuses(409, "already_acknowledged");

    world.authority.submit_before_next(acknowledge_by_another(2));
    let response = send(json!({ "filter": "", "note": "thieves" })).await.json();
    let notes = response["alerts"].as_array().unwrap().iter().map(|alert| (&alert["id"], &alert["acknowledgement"]["note"]));
    assert_eq!(notes.collect::<Vec<_>>(), [(&json!(2), &json!("cable")), (&json!(3), &json!("thieves"))]);
    assert_eq!(response["acknowledged_before"], json!([2]));

    let shelf = world.store_point(ark, "d");
    world.report(ark, shelf, Report::Offline(OfflineReason::Missing));
    world.authority.submit_before_next(acknowledge_by_another(4));
    let response = send(json!({ "filter": "", "note": "thieves" })).await.json();
    assert_eq!(
        (&response["alerts"][0]["acknowledgement"]["note"], &response["acknowledged_before"]),
        (&json!("cable"), &json!([4]))
    );
}

#[tokio::test]
async fn note_can_be_added_to_an_acknowledgement_without_one() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let shelf = world.store_point(ark, "shelf");
    world.report(ark, shelf, Report::Offline(OfflineReason::Missing));
    assert_eq!(acknowledge(&world, json!({ "ids": [1] })).await[0]["acknowledgement"]["note"], "");
    let body = json!({ "ids": [1], "note": "cable" });
    let with_note = world.post("/api/v1/alerts/acknowledge", &body).send().await.json();
    assert_eq!(with_note["alerts"][0]["acknowledgement"]["note"], "cable");
    assert_eq!(with_note["acknowledged_before"], json!([]), "adding the note changes the acknowledgement");
    let other = world.post("/api/v1/alerts/acknowledge", &json!({ "ids": [1], "note": "thieves" })).send().await;
    other.refuses(409, "already_acknowledged");
}

#[tokio::test]
async fn invalid_filter_lists_the_supported_fields() {
    let world = World::new().await;
    let known = "supported fields: id, kind, reason, severity, condition, open, acknowledged, muted, needs_attention, subject, \
                 text, for example kind=store_point_offline";
    let shape = "must have the form field=value or field~value";
    for (condition, wrong) in [("nonsense", shape), ("colour=red", "names the unknown field colour")] {
        let refused = world.post("/api/v1/alerts/acknowledge", &json!({ "filter": condition })).send().await;
        let detail = refused.refuses(422, "invalid_field").pointing_at("/filter").json()["errors"][0]["detail"].clone();
        assert_eq!(detail, format!("{wrong}; {known}"));
        let query = condition.replace('=', "%3D");
        let listed = world.get(&format!("/api/v1/alerts?filter={query}")).send().await;
        assert_eq!(listed.refuses(400, "malformed_request").pointing_at("?filter").json()["errors"][0]["detail"], detail);
    }
    let sites = world.get("/api/v1/sites?filter=nonsense").send().await.json();
    let detail = format!("{shape}; supported fields: id, name, for example name~east");
    assert_eq!(sites["errors"][0]["detail"], detail);
}

#[tokio::test]
async fn acknowledging_supports_dry_run_and_if_match() {
    let world = World::new().await;
    let vault = world.vault().await;
    let ark = world.server(vault, "ark");
    let shelf = world.store_point(ark, "shelf");
    world.report(ark, shelf, Report::Offline(OfflineReason::ReadOnly));
    let digest = world.digest();
    let body = json!({ "ids": [1] });
    let dry_run = world.post("/api/v1/alerts/acknowledge?dry_run=true", &body).send().await;
    assert_eq!(dry_run.json()["events"][0]["kind"], "alert.acknowledged", "{dry_run:?}");
    let etag = world.get("/api/v1/alerts/1").send().await.header("etag").to_owned();
    assert_eq!(world.digest(), digest);
    world.report(ark, shelf, Report::Offline(OfflineReason::Missing));
    let stale = world.post("/api/v1/alerts/acknowledge", &body).header("if-match", &etag).send().await;
    stale.refuses(412, "revision_mismatch");
}

#[tokio::test]
async fn invalid_acknowledgement_changes_nothing() {
    let world = World::new().await;
    let digest = world.digest();
    let send = |body: Value| world.post("/api/v1/alerts/acknowledge", &body).send();
    send(json!({})).await.refuses(422, "invalid_field").pointing_at("/ids");
    send(json!({ "ids": [1], "filter": "" })).await.refuses(422, "invalid_field").pointing_at("/filter");
    send(json!({ "ids": [] })).await.refuses(422, "invalid_field").pointing_at("/ids");
    send(json!({ "ids": (1..=1_001).collect::<Vec<u64>>() })).await.refuses(422, "invalid_field").pointing_at("/ids");
    send(json!({ "ids": [1] })).await.refuses(404, "not_found");
    send(json!({ "filter": "nonsense" })).await.refuses(422, "invalid_field").pointing_at("/filter");
    send(json!({ "filter": "colour=red" })).await.refuses(422, "invalid_field").pointing_at("/filter");
    send(json!({ "filter": "severity=red" })).await.refuses(422, "invalid_field").pointing_at("/filter");
    send(json!({ "filter": "", "note": "\u{7}" })).await.refuses(422, "invalid_field").pointing_at("/note");
    assert_eq!(world.digest(), digest);
}
