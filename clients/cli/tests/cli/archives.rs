//! Commands for archives, moves, drains and balancing that need only the authority.

use serde_json::{Value, json};

use crate::harness::{
    GUID, Harness, archive, destination, dry_run_response, location, page, problem, server, stamp, store_point, with,
};

pub const LAPTOP: &str = "GET /api/v1/devices?filter=name%3Dlaptop&limit=10";
pub const OF_LAPTOP: &str = "GET /api/v1/archives?filter=device%3D5&limit=1000";
pub const SHELF: &str = "GET /api/v1/store-points?filter=name%3Dshelf&limit=10";
pub const VAULT: &str = "GET /api/v1/destinations?filter=name%3Dvault&limit=10";
const INTEGRITY: &str = "GET /api/v1/archives/7/integrity";
const FAILBACK: &str = "GET /api/v1/archives/7/failback";
const PLAN: &str = "GET /api/v1/destinations/3/balance";
const ACTIVE_MOVES: &str = "GET /api/v1/moves?filter=active%3Dtrue&limit=1000";

pub fn named(kind: &str, id: u64, name: &str) -> Value {
    json!({ "kind": kind, "id": id, "name": name })
}

pub fn laptop() -> Value {
    page(vec![json!({
        "id": 5, "name": "laptop", "guid": "05", "group": 1, "platform": "x86_64-linux", "apps": [], "upgrade": null,
        "last_seen": "2031-05-17T08:30:00.000Z", "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })])
}

fn shelf() -> Value {
    let archives = json!({ "count": 3, "stored_bytes": 3_000, "cold_bytes": 1_000, "damaged": 1 });
    with(store_point(json!({ "state": "online" })), json!({ "archives": archives }))
}

fn moving(stage: &str) -> Value {
    json!({
        "id": 9, "archive": 7, "archive_guid": GUID, "device_name": "laptop", "destination": 3, "from": location(2, "shelf"),
        "to": location(4, "attic"), "reason": "manual", "stage": stage, "bytes": 4_000, "copied_bytes": 1_000,
        "cleanup_pending": false, "waiting_on": [], "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

fn drain(state: &str, moved: u64) -> Value {
    let amount = |archives: u64| json!({ "archives": archives, "bytes": archives * 1_000 });
    json!({
        "id": 6, "source": named("store_point", 2, "shelf"), "destination": 3, "retire": true, "state": state,
        "moved": amount(moved), "remaining": amount(3 - moved), "moving": amount(0), "leftovers": amount(0), "waiting_on": [],
        "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

fn plan() -> Value {
    let (shelf, attic, ark) = (named("store_point", 2, "shelf"), named("store_point", 4, "attic"), named("server", 1, "ark"));
    json!({
        "destination": 3, "allowed_variance_percent": 20, "spread_percent_before": 80, "spread_percent_after": 0,
        "moves": [{
            "archive": named("archive", 7, GUID), "from": shelf, "to": attic, "bytes": 4_000, "reason": "balance", "starts_now": true,
        }],
        "truncated": false, "unlisted_rejected": 2,
        "rejected": [{ "object": named("store_point", 8, "ce\u{1b}llar"), "code": "offline", "detail": "it is offline" }],
        "store_points": [
            {
                "store_point": shelf, "server": ark, "capacity_bytes": 10_000, "balanced": true, "bytes_before": 8_000,
                "bytes_after": 4_000, "archives_before": 2, "archives_after": 1,
            },
            {
                "store_point": attic, "server": ark, "capacity_bytes": null, "balanced": false, "bytes_before": 0,
                "bytes_after": 4_000, "archives_before": 0, "archives_after": 1,
            },
        ],
    })
}

fn warning(effect: &str, kind: &str, detail: &str) -> Value {
    with(dry_run_response(effect, kind, 1), json!({ "warnings": [{ "code": "code", "detail": detail }] }))
}

#[tokio::test]
async fn archive_is_named_by_guid_id_or_device() {
    for reference in [GUID, "7"] {
        let harness = Harness::start().await.expect(&format!("GET /api/v1/archives/{reference}"), 200, archive());
        let harness = harness.expect(INTEGRITY, 200, json!({ "verified_at": "2027-01-02T03:04:05Z" }));
        let harness = harness.expect(FAILBACK, 200, json!({ "successor": 8, "running": false }));
        let result = harness.run(&format!("archive show {reference}")).await;
        assert!(result.out.contains("failback     the backups since the promotion are in archive 8\n"), "{result:?}");
        assert!(result.out.contains("home         ark / shelf\n"), "{result:?}");
        assert!(result.out.contains("verified     2027-01-02T03:04:05Z\n"), "{result:?}");
    }
    let lost = with(archive(), json!({ "id": 1, "state": "lost" }));
    let harness = Harness::start().await.expect(LAPTOP, 200, laptop()).expect(OF_LAPTOP, 200, page(vec![lost, archive()]));
    // As from a node of an older release.
    let harness = harness.expect_problem(INTEGRITY, problem(404, "not_found"));
    let harness = harness.expect_problem(FAILBACK, problem(404, "not_found"));
    assert!(harness.run("archive show laptop").await.out.starts_with("id           7\n"));

    // No request looks for a device with this ID.
    let harness = Harness::start().await.expect_problem("GET /api/v1/archives/5", problem(404, "not_found"));
    assert_eq!(harness.run("archive purge 5 --yes").await.code, 4);
}

#[tokio::test]
async fn device_with_several_archives_needs_a_destination() {
    let both = page(vec![with(archive(), json!({ "id": 8, "destination": 4, "destination_name": "cloud" })), archive()]);
    let start = async || Harness::start().await.expect(LAPTOP, 200, laptop()).expect(OF_LAPTOP, 200, both.clone());
    let result = start().await.run("archive show laptop").await;
    assert!(result.code == 2 && result.err.contains("in destination “cloud”, active\n"), "{result:?}");
    assert!(result.err.contains("hint: Select one of them with --destination"), "{result:?}");
    let harness = start().await.expect(VAULT, 200, page(vec![destination()])).expect(INTEGRITY, 200, json!({}));
    let harness = harness.expect(FAILBACK, 200, json!({ "running": false }));
    let result = harness.run("archive show laptop --destination vault").await;
    assert!(result.out.starts_with("id           7\n") && !result.out.contains("failback"), "{result:?}");
}

#[tokio::test]
async fn device_is_shown_with_the_archives_that_are_readable() {
    let harness = Harness::start().await.expect(LAPTOP, 200, laptop()).expect(OF_LAPTOP, 200, page(vec![archive()]));
    let result = harness.run("device show laptop").await;
    assert!(result.out.ends_with("archive      7 in vault on ark/shelf: 3.9 KiB, active\n"), "{result:?}");
    let harness = harness.expect(LAPTOP, 200, laptop()).expect_problem(OF_LAPTOP, problem(403, "permission_missing"));
    let result = harness.run("device show laptop").await;
    assert!(result.code == 0 && !result.out.contains("archive"), "{result:?}");
}

#[tokio::test]
async fn destructive_commands_name_the_loss_and_need_confirmation() {
    let harness = Harness::start().await.expect("GET /api/v1/archives/7", 200, archive());
    let harness = harness.expect("POST /api/v1/archives/7/purge?dry_run=true", 200, dry_run_response("changed", "archive", 7));
    let result = harness.run("archive purge 7").await;
    assert!(result.code == 2 && result.err.contains("warning: Its 2 objects (3.9 KiB) on ark / shelf"), "{result:?}");
    assert!(result.err.ends_with(&format!("next: bursar archive purge {GUID} --yes\n")), "{result:?}");

    let lost = warning("removed", "store_point", "3 archives are lost");
    let harness = Harness::start().await.with_input("y\n").expect(SHELF, 200, page(vec![shelf()]));
    let harness = harness.expect("POST /api/v1/store-points/2/abandon?dry_run=true", 200, lost);
    let result =
        harness.expect_text("POST /api/v1/store-points/2/abandon", 204, String::new()).run("store-point abandon shelf").await;
    assert!(result.err.starts_with("warning: 3 archives are lost (code)\nPermanently abandon"), "{result:?}");
    assert!(result.code == 0 && result.err.ends_with("abandoned store point 2 “shelf”\n"), "{result:?}");
}

#[tokio::test]
async fn deactivation_previews_the_deletion_of_archives() {
    let dates = warning("changed", "device", "archive 7 is deleted on 2032-06-05");
    let harness = Harness::start().await.expect(LAPTOP, 200, laptop());
    let harness = harness.expect("POST /api/v1/devices/5/deactivate?dry_run=true", 200, dates);
    let result = harness.run("device deactivate laptop --dry-run").await;
    assert!(result.code == 0 && result.out.contains("archive 7 is deleted on 2032-06-05"), "{result:?}");
}

#[tokio::test]
async fn move_that_does_not_switch_fails_the_wait() {
    let failed = with(moving("failed"), json!({ "end": { "code": "target_full", "detail": "the target is full" } }));
    for (last, code, end) in [(moving("switched"), 0, "move 9 switched\n"), (failed, 1, "next: bursar archive show 7\n")] {
        let harness = Harness::start().await.expect("GET /api/v1/archives/7", 200, archive());
        let harness = harness.expect(SHELF, 200, page(vec![shelf()])).expect("POST /api/v1/moves", 201, moving("copying"));
        let harness = harness.expect("GET /api/v1/moves/9", 200, last);
        let result = harness.run("archive move 7 --to shelf --wait").await;
        assert!(result.err.starts_with("move 9 copying, 1000 B of 3.9 KiB\n") && result.err.ends_with(end), "{result:?}");
        assert_eq!((result.code, &harness.requests()[2]["body"]), (code, &json!({ "archive": 7, "to": 2 })));
    }
}

#[tokio::test]
async fn retirement_shows_progress_estimate_and_waits() {
    let wait = json!({ "code": "no_room", "object": named("archive", 7, "07"), "reason": "archive 7 “07”: no room", "remedy": "Add a disk." });
    let waiting = with(drain("running", 1), json!({ "remaining_seconds": 300, "waiting_on": [wait] }));
    let harness = Harness::start().await.expect(SHELF, 200, page(vec![shelf()]));
    let harness = harness.expect("POST /api/v1/drains", 201, waiting.clone()).expect("GET /api/v1/drains/6", 200, waiting);
    let harness = harness.expect("GET /api/v1/drains/6", 200, drain("finished", 3));
    let result = harness.run("store-point retire shelf --yes").await;
    let expected = "\
retiring store point 2 “shelf” (drain 6)
drain 6 running: 1 archive (1000 B) moved, 2 archives (1.9 KiB) left, about 5 min
  waiting for archive 7 “07”: no room. Add a disk.
drain 6 finished: 3 archives (2.9 KiB) moved
removed store point 2 “shelf”
";
    assert_eq!((result.code, result.err.as_str()), (0, expected));
    assert_eq!(harness.requests()[1]["body"], json!({ "store_point": 2, "retire": true }));

    let result = harness.expect("GET /api/v1/drains/6", 200, drain("cancelled", 1)).run("drain show 6 --watch").await;
    assert!(result.code == 1 && result.err.contains("error: Drain 6 was cancelled.\n"), "{result:?}");
}

#[tokio::test]
async fn successor_is_sent_and_kept_in_the_next_command() {
    let ark = "GET /api/v1/servers?filter=name%3Dark&limit=10";
    let chest = with(server("online"), json!({ "id": 4, "name": "chest" }));
    let harness = Harness::start().await.expect(ark, 200, page(vec![server("online")]));
    let harness = harness.expect("GET /api/v1/servers/4", 200, chest);
    let harness = harness.expect("POST /api/v1/drains?dry_run=true", 200, dry_run_response("created", "drain", 6));
    let result = harness.run("server retire ark --successor id:4 --no-wait").await;
    assert!(result.err.ends_with("next: bursar server retire 1 --successor 4 --yes --no-wait\n"), "{result:?}");
    assert_eq!(harness.requests()[2]["body"], json!({ "server": 1, "successor_server": 4, "retire": true }));

    let harness = Harness::start().await.expect(SHELF, 200, page(vec![shelf()]));
    let harness = harness.expect("GET /api/v1/store-points/4", 200, with(shelf(), json!({ "id": 4 })));
    let harness = harness.expect("POST /api/v1/drains", 201, drain("running", 0));
    assert_eq!(harness.run("store-point replace shelf --with id:4 --yes --no-wait").await.code, 0);
    assert_eq!(harness.requests()[2]["body"], json!({ "store_point": 2, "successor_store_point": 4, "retire": true }));
}

#[tokio::test]
async fn drain_of_a_store_point_names_the_started_drain() {
    let newest = "GET /api/v1/drains?filter=store_point%3D2&limit=1&sort=-id";
    let harness = Harness::start().await.expect(SHELF, 200, page(vec![shelf()]));
    let harness = harness.expect("POST /api/v1/store-points/2/drain", 200, shelf());
    let result = harness.expect(newest, 200, page(vec![drain("running", 0)])).run("store-point drain shelf").await;
    assert!(result.err.ends_with("follow the drain with: bursar drain show 6 --watch\n"), "{result:?}");
    assert!(result.out.contains("archives        3 (2.9 KiB), 1000 B cold, 1 damaged\n"), "{result:?}");
}

#[tokio::test]
async fn balance_dry_run_shows_usage_moves_and_rejections() {
    let mut off = destination();
    off["balancing"]["enabled"] = false.into();
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![off])).expect(PLAN, 200, plan());
    let result = harness.run("destination balance vault --dry-run").await;
    let expected = "\
spread   80 % now, 0 % after the moves, 20 % allowed
planned  1 archive (3.9 KiB)

STORE POINT  SERVER  CAPACITY  NOW             AFTER           COUNTS FOR SPREAD
2 shelf      1 ark   9.7 KiB   7.8 KiB (80 %)  3.9 KiB (40 %)  yes
4 attic      1 ark   ?         0 B             3.9 KiB         no

ARCHIVE  FROM     TO       SIZE     REASON
7        2 shelf  4 attic  3.9 KiB  balance

REJECTED ";
    assert!(result.code == 0 && result.out.starts_with(expected), "{}", result.out);
    assert!(
        result.out.ends_with("it is offline (offline)\nand 2 more candidates\n") && !result.out.contains('\u{1b}'),
        "{result:?}"
    );
}

#[tokio::test]
async fn balance_turns_balancing_on_and_waits_for_the_last_move() {
    let mut off = destination();
    off["balancing"]["enabled"] = false.into();
    let done = with(plan(), json!({ "moves": [], "idle": { "code": "balanced", "detail": "it is balanced" } }));
    let elsewhere = with(moving("copying"), json!({ "destination": 4 }));
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![off]));
    let harness = harness.expect("PATCH /api/v1/destinations/3", 200, destination());
    let harness = harness.expect(PLAN, 200, done.clone()).expect(ACTIVE_MOVES, 200, page(vec![moving("copying")]));
    let harness =
        harness.expect(PLAN, 200, done.clone()).expect(ACTIVE_MOVES, 200, page(vec![elsewhere])).expect(PLAN, 200, done);
    let result = harness.run("destination balance vault").await;
    let expected = "\
turned on balancing for destination “vault”
moving 1 archive (2.9 KiB), planned 0 archives (0 B)
moving 0 archives (0 B), planned 0 archives (0 B): it is balanced
";
    assert_eq!((result.code, result.err.as_str()), (0, expected));
    assert_eq!(harness.requests()[1]["body"]["balancing"], json!({ "enabled": true }));
}

#[tokio::test]
async fn archive_policy_keeps_the_periods_that_are_not_given() {
    let periods = json!({ "cold_days": 365, "expired_days": 20, "cleanup_delay_seconds": 3_600, "move_timeout_seconds": 900 });
    let policy = with(periods.clone(), json!({ "etag": "1-7" }));
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()]));
    let harness = harness.expect("GET /api/v1/destinations/3/archive-policy", 200, policy.clone());
    let harness = harness.expect("PUT /api/v1/destinations/3/archive-policy", 200, policy);
    let result = harness.run("destination archive-policy vault --cleanup-delay 2m").await;
    assert!(result.code == 0 && result.out.starts_with("cold           365 days\n"), "{result:?}");
    let sent = &harness.requests()[2];
    assert_eq!((&sent["body"], &sent["if-match"]), (&with(periods, json!({ "cleanup_delay_seconds": 120 })), &json!("\"1-7\"")));
}

#[tokio::test]
async fn capacity_shows_the_estimate_and_the_history() {
    let (none, some) = (json!({ "archives": 0, "bytes": 0 }), json!({ "archives": 3, "bytes": 3_000 }));
    let capacity = json!({
        "store_point": 2, "capacity_bytes": 9_000, "full_at": "2031-06-01T00:00:00.000Z",
        "holdings": { "stored": some, "cold": none, "damaged": none, "outgoing": none, "incoming": none, "leftovers": none },
        "samples": [{ "at": "2031-05-17T08:00:00.000Z", "archives": 3, "archive_bytes": 3_000, "free_bytes": 6_000, "total_bytes": 9_000 }],
    });
    let harness = Harness::start().await.expect(SHELF, 200, page(vec![shelf()]));
    let result = harness.expect("GET /api/v1/store-points/2/capacity", 200, capacity).run("store-point capacity shelf").await;
    assert!(result.out.contains("free                unknown\nfull at (estimate)  2031-06-01T00:00:00.000Z\n"), "{result:?}");
    assert!(result.out.ends_with("2031-05-17T08:00:00.000Z  3         2.9 KiB  5.8 KiB of 8.7 KiB\n"), "{result:?}");
}
