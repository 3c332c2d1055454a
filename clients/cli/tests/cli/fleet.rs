//! Commands for servers, store points, destinations and alerts.

use bursar_wire::{Fate, Problem, objects::ObjectRef, problem::FieldError};
use clap::Parser;
use serde_json::{Value, json};

use crate::harness::{Harness, Program, destination, dry_run_response, page, problem, server, stamp, store_point, with};

const ARK: &str = "GET /api/v1/servers?filter=name%3Dark&limit=10";
const SHELF: &str = "GET /api/v1/store-points?filter=name%3Dshelf&limit=10";
const VAULT: &str = "GET /api/v1/destinations?filter=name%3Dvault&limit=10";

/// A server that is joining with operation 4.
fn joining_server() -> Value {
    with(server("joining"), json!({ "condition": { "state": "joining", "operation": 4 } }))
}

fn alert(id: u64, acknowledgement: Value) -> Value {
    json!({
        "id": id, "kind": "store_point_offline", "severity": "critical",
        "subject": { "kind": "store_point", "id": 2, "name": "shelf" }, "text": "Store point is unavailable: shelf",
        "reason": "missing", "detail": "its directory is missing", "server": { "kind": "server", "id": 1, "name": "ark" },
        "path": "/srv/a/CrashPlanArchive_m1x2",
        "extent": "whole", "condition": { "state": "firing", "since": "2031-05-17T08:30:00.000Z" }, "occurrences": 2,
        "inhibited_by": { "kind": "alert", "id": 4, "name": "Server is offline: ark" }, "acknowledgement": acknowledgement,
        "open": true, "created": stamp(5), "changed": stamp(7), "etag": "1-7",
    })
}

fn remedy() -> Value {
    let steps = json!([
        { "text": "Check the server.", "status": "passed", "finding": null, "command": "bursar server show id:1" },
        { "text": "Check the directory.", "status": "failed", "finding": "it is missing", "command": "bursar doctor" },
    ]);
    json!({ "cause": "A disk has failed.", "effects": "Backups fail.", "steps": steps })
}

/// Expects the requests of `bursar alert show`.
async fn showing(alert: Value) -> Harness {
    let request = format!("GET /api/v1/alerts/{}", alert["id"]);
    Harness::start().await.expect(&request, 200, alert).expect(&format!("{request}/remedy"), 200, remedy())
}

fn joining(status: &str, revision: u64) -> Value {
    json!({
        "id": 4, "task": { "kind": "join_server", "object": { "kind": "server", "id": 1 } }, "status": status, "steps": [],
        "failure": null, "waiting_on": [], "created": stamp(20), "changed": stamp(revision),
    })
}

#[tokio::test]
async fn server_list_shows_disk_usage_or_why_it_is_unknown() {
    let space =
        |used_bytes: u64| json!({ "free_bytes": 5_000_000_000_u64, "total_bytes": 1_u64 << 41, "used_bytes": used_bytes });
    let observed = |store_points: Value| {
        let observed = json!({
            "heard_ms_ago": 40, "version": "0.1.0", "position": "1-6", "store_points": store_points, "ports_tried": 5,
            "ports_closed": 0,
        });
        json!({ "offline_store_points": [], "observed": observed, "observed_absent": null })
    };
    let without_observations =
        || json!({ "offline_store_points": [], "observed": null, "observed_absent": "the server has not reported yet" });
    let known = with(server("online"), observed(json!({ "2": space(1_000), "3": space(3_000) })));
    let partly = with(with(server("online"), observed(json!({ "2": space(1_000) }))), json!({ "id": 2 }));
    let offline = with(with(server("offline"), observed(json!({ "2": space(1_000), "3": space(0) }))), json!({ "id": 3 }));
    let unobserved = with(with(server("offline"), without_observations()), json!({ "id": 4 }));
    let empty = with(with(server("online"), without_observations()), json!({ "id": 5, "store_points": 0 }));
    let list = page(vec![known, partly, offline, unobserved, empty]);
    let harness = Harness::start().await.expect("GET /api/v1/servers?limit=1000&observed=true", 200, list);
    let result = harness.run("server list").await;
    let expected = "\
ID  NAME  DESTINATION  CONDITION  INTENT  STORE POINTS  USED        FREE         VERSION  PRIMARY ADDRESS
1   ark   vault        online     active  2             3.9 KiB     9.3 GiB      0.1.0    ark.example:4288
2   ark   vault        online     active  2             1000 B + ?  4.6 GiB + ?  0.1.0    ark.example:4288
3   ark   vault        offline    active  2             (1000 B)    (9.3 GiB)    0.1.0    ark.example:4288
4   ark   vault        offline    active  2             ?           ?            0.1.0    ark.example:4288
5   ark   vault        online     active  0             -           -            0.1.0    ark.example:4288
";
    assert_eq!((result.code, result.out.as_str()), (0, expected));
    let reasons = "\
?, server 2: the disk usage of 1 store point is unknown; see bursar store-point list
?, server 4: the server has not reported yet
";
    assert_eq!(result.err, reasons);
}

#[tokio::test]
async fn shared_file_system_counts_once_in_free_space() {
    let space = |device: u64| json!({ "free_bytes": 5_000_000_000_u64, "total_bytes": 1_u64 << 41, "used_bytes": 1_000, "device": device });
    let observed = json!({
        "heard_ms_ago": 40, "version": "0.1.0", "position": "1-6", "ports_tried": 5, "ports_closed": 0,
        "store_points": { "2": space(7), "3": space(7), "4": space(8) },
    });
    let listed = json!({ "offline_store_points": [], "observed": observed, "observed_absent": null, "store_points": 3 });
    let list = page(vec![with(server("online"), listed)]);
    let harness = Harness::start().await.expect("GET /api/v1/servers?limit=1000&observed=true", 200, list);
    let result = harness.run("server list").await;
    assert!(result.out.contains(" 2.9 KiB  9.3 GiB "), "{}", result.out);
}

#[tokio::test]
async fn server_is_shown_with_its_observed_state() {
    let space = json!({ "free_bytes": 5, "total_bytes": 9, "used_bytes": 4 });
    let observed = json!({
        "heard_ms_ago": 40, "version": "0.1.0", "position": "1-6", "store_points": { "2": space },
        "ports_tried": 5, "ports_closed": 1,
    });
    let observed = json!({ "offline_store_points": [], "observed": observed, "observed_absent": null });
    let observed = with(server("online"), observed);
    let harness =
        Harness::start().await.expect(ARK, 200, page(vec![server("online")])).expect("GET /api/v1/servers/1", 200, observed);
    let result = harness.run("server show ark").await;
    assert!(result.out.contains("destination        3 “vault”\n"), "{}", result.out);
    assert!(
        result.out.contains("last heartbeat     40 ms ago\napplied revision   1-6\nports probed       5, 1 unreachable\n"),
        "{}",
        result.out
    );
    let condition = json!({ "state": "offline", "reason": "missing", "detail": "its directory is missing" });
    let offline = json!({ "id": 2, "name": "shelf", "path": "/srv/a", "condition": condition });
    let unobserved = json!({
        "offline_store_points": [offline], "observed": null, "observed_absent": "the server has not reported yet",
    });
    let unobserved = with(server("offline"), unobserved);
    let past = "GET /api/v1/servers/1?as_of=9";
    let harness = Harness::start().await.expect(past, 200, unobserved.clone()).expect(past, 200, unobserved);
    let result = harness.run("server show id:1 --as-of 9").await;
    assert!(result.out.contains("last heartbeat     unknown: the server has not reported yet\n"), "{}", result.out);
    let offline = "not online         store point 2 “shelf” at /srv/a, offline: its directory is missing\n";
    assert!(result.out.contains(offline), "{}", result.out);
}

#[tokio::test]
async fn stale_read_is_shown_with_a_notice() {
    let observed =
        json!({ "offline_store_points": [], "observed": null, "observed_absent": "a stale read does not contact the server" });
    let by_name = "GET /api/v1/servers?consistency=stale&filter=name%3Dark&limit=10";
    let harness = Harness::start().await.expect(by_name, 200, page(vec![server("online")]));
    let harness = harness.expect("GET /api/v1/servers/1?consistency=stale", 200, with(server("online"), observed));
    let result = harness.run("server show ark --stale").await;
    let notice = format!("notice: stale data from {} at revision 1-9, not confirmed by a quorum\n", harness.url);
    assert_eq!((result.code, result.err), (0, notice.clone()), "{}", result.out);

    let harness = Harness::start().await.expect("GET /api/v1/alerts/5?consistency=stale", 200, alert(5, Value::Null));
    let harness = harness.expect("GET /api/v1/alerts/5/remedy?consistency=stale", 200, remedy());
    let result = harness.run("alert show 5 --stale").await;
    assert!(result.code == 0 && result.err.starts_with("notice: stale data from http://"), "{result:?}");
    let unobserved = json!({ "observed": null, "observed_absent": "a stale read does not contact the server" });
    let point = || store_point(json!({ "state": "online" }));
    let harness = Harness::start().await.expect(&SHELF.replace('?', "?consistency=stale&"), 200, page(vec![point()]));
    let harness = harness.expect("GET /api/v1/store-points/2?consistency=stale", 200, with(point(), unobserved));
    let result = harness.run("store-point show shelf --stale").await;
    assert!(result.code == 0 && result.err.starts_with("notice: stale data from http://"), "{result:?}");
}

#[tokio::test]
async fn failed_read_suggests_stale_only_if_the_flag_exists() {
    let hint = "Retry the request, use another node, or allow stale data with consistency=stale.";
    let refusal = || problem(503, "no_quorum").with_fate(Fate::NotDone).with_hint(hint);
    for words in ["server reachability ark", "server ok-to-stop ark"] {
        let result = Harness::start().await.expect_problem(ARK, refusal()).run(words).await;
        let expected = "\
error: No quorum: cannot read server “ark”.
  The request failed. (no_quorum)
hint: Start the nodes that are down, then run the command again. The next command lists them.
next: bursar status
";
        assert_eq!((result.code, result.err.as_str()), (6, expected));
    }
    let result = Harness::start().await.expect_problem(ARK, refusal()).run("server show ark").await;
    let expected = "hint: Retry the request, use another node, or allow stale data with --stale.\n";
    assert!(result.err.contains(expected), "{result:?}");
    let result = Harness::start().await.expect_problem("GET /api/v1/events/4", refusal()).run("event show 4").await;
    assert!(result.err.contains("hint: Retry the request, or use another node.\n"), "{result:?}");
}

#[tokio::test]
async fn connection_string_is_read_from_argument_file_or_stdin() {
    let add = "POST /api/v1/destinations/3/servers";
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()])).expect(add, 202, joining("running", 21));
    let result = harness.run("server add bursar1.a.b --destination vault --name Ark").await;
    assert_eq!(result.code, 0, "{}", result.err);
    assert_eq!(harness.requests()[1]["body"], json!({ "connection_string": "bursar1.a.b", "name": "Ark" }));
    assert_eq!(result.err, "adding the server to destination “vault” (operation 4)\n");

    let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()])).expect(add, 202, joining("running", 21));
    let file = harness.secret_file("string", "bursar1.c.d\n");
    assert_eq!(harness.run(&format!("server add --file {file} --destination vault")).await.code, 0);
    assert_eq!(harness.requests()[1]["body"], json!({ "connection_string": "bursar1.c.d" }));

    let harness = Harness::start().await.with_input("  bursar1.e.f \n");
    let harness = harness.expect(VAULT, 200, page(vec![destination()])).expect(add, 202, joining("running", 21));
    let result = harness.run("server add --destination vault").await;
    assert_eq!(harness.requests()[1]["body"], json!({ "connection_string": "bursar1.e.f" }));
    assert!(result.err.starts_with("paste the connection string (end with an empty line):\n"), "{}", result.err);

    let result = Harness::start().await.run("server add --destination vault").await;
    assert_eq!((result.code, result.err.as_str()), (2, "error: No connection string given.\nnext: bursar server add --help\n"));
    assert!(Program::try_parse_from("bursar server add a --file b --destination c".split(' ')).is_err());
}

#[tokio::test]
async fn server_add_waits_and_reports_an_invalid_string() {
    let add = "POST /api/v1/destinations/3/servers";
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()])).expect(add, 202, joining("running", 21));
    let harness = harness.expect("GET /api/v1/operations/4", 200, joining("succeeded", 22));
    let result = harness.run("server add bursar1.a.b --destination vault --wait").await;
    assert!(result.code == 0 && result.err.ends_with("operation 4 succeeded\n"), "{result:?}");

    let errors = vec![FieldError::new("/connection_string", "is cut off")];
    let refusal = Problem { errors, ..problem(400, "connection_string_invalid") }.with_hint("Copy the whole line.");
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()])).expect_problem(add, refusal);
    let result = harness.run("server add bursar1.a --destination vault").await;
    let expected = "\
error: The connection string is cut off. (connection_string_invalid)
hint: Copy the whole line.
next: bursar server add --help
";
    assert_eq!((result.code, result.err.as_str()), (2, expected));
}

#[tokio::test]
async fn inspection_shows_probe_results_and_obstacles() {
    let inspection = json!({
        "guid": "07", "name": "ark", "version": "0.1.0", "platform": "x86_64-linux",
        "addresses": [
            { "address": "ark:4288", "reachable": true, "detail": null, "fingerprint_matches": true, "latency_ms": 3, "clock_skew_ms": -12 },
            { "address": "ark2:4288", "reachable": false, "detail": "timed out", "fingerprint_matches": null, "latency_ms": null,
              "clock_skew_ms": null },
        ],
        "ports": [
            { "from": "ark", "to": "authority node 1", "port": 4288, "role": "control", "state": "reached", "detail": null },
            { "from": "ark", "to": "chest", "port": 4286, "role": "transfer", "state": "timed_out", "detail": null },
            { "from": "chest", "to": "ark", "port": 4283, "role": "peer", "state": "not_tried", "detail": "it is not online" },
            { "from": "chest", "to": "ark", "port": 4286, "role": "transfer", "state": "not_tried", "detail": "it is not online" },
        ],
        "stands": true, "standing": "the machine accepts it",
        "obstacles": [
            { "code": "name_taken", "detail": "The name “ark” is taken by server 1.", "remedy": null },
            { "code": "port_blocked", "detail": "ark does not reach port 4283.", "remedy": "Open it." },
            { "code": "port_blocked", "detail": "ark does not reach port 4286.", "remedy": "Open it." },
        ],
        "warnings": [{ "code": "latency_unlike_one_network", "detail": "The machine is not near." }],
    });
    let harness = Harness::start().await.expect("POST /api/v1/servers/inspect", 200, inspection.clone());
    let result = harness.run("server inspect bursar1.a.b").await;
    let expected = "\
name          ark
guid          07
version       0.1.0
platform      x86_64-linux
string valid  yes: the machine accepts it

ADDRESS    REACHABLE      VERIFIED  LATENCY  CLOCK AHEAD
ark:4288   yes            yes       3 ms     -12 ms
ark2:4288  no: timed out  -         -        -

FROM   TO                PORT  ROLE      REACHABLE
ark    authority node 1  4288  control   yes
ark    chest             4286  transfer  no: timed out
chest  ark               4283  peer      not probed
chest  ark               4286  transfer  not probed

not probed: it is not online

The server cannot be added:
  The name “ark” is taken by server 1. (name_taken)
  ark does not reach port 4283. (port_blocked)
  ark does not reach port 4286. (port_blocked)
    Open it.

warning: The machine is not near. (latency_unlike_one_network)
";
    assert_eq!((result.code, result.out.as_str()), (1, expected), "{}", result.err);
    assert_eq!(result.err, "error: Cannot add ark, see the problems above.\nnext: bursar server inspect --help\n");

    let free = with(inspection, json!({ "obstacles": [] }));
    let harness = Harness::start().await.expect("POST /api/v1/servers/inspect", 200, free);
    let result = harness.run("server inspect bursar1.a.b").await;
    assert_eq!(result.code, 0, "warnings do not prevent adding the server: {}", result.err);
    assert!(result.out.contains("The server can be added, but note the warnings below.\n\nwarning: "), "{}", result.out);
}

#[tokio::test]
async fn used_connection_string_is_reported_with_its_server() {
    let inspection = json!({
        "guid": "07", "name": "ark", "version": "0.1.0", "platform": "x86_64-linux",
        "addresses": [{
            "address": "ark:4288", "reachable": true, "detail": null, "fingerprint_matches": false, "latency_ms": 3,
            "clock_skew_ms": null,
        }],
        "ports": [
            { "from": "authority node 1", "to": "ark", "port": 4288, "role": "control", "state": "reached", "detail": null },
        ],
        "stands": false, "standing": "the machine was added",
        "obstacles": [{
            "code": "connection_string_used", "detail": "The connection string was used for server “ark”.",
            "remedy": "Check the server that it added.",
        }],
        "warnings": [],
    });
    let harness = Harness::start().await.expect("POST /api/v1/servers/inspect", 200, inspection);
    let result = harness.run("server inspect bursar1.a.b").await;
    let expected = "\
The connection string was used for server “ark”.

name          ark
guid          07
version       0.1.0
platform      x86_64-linux
string valid  no: the machine was added

The server cannot be added:
  The connection string was used for server “ark”. (connection_string_used)
    Check the server that it added.
";
    assert_eq!((result.code, result.out.as_str()), (1, expected), "{}", result.err);
}

#[tokio::test]
async fn inspection_of_a_stopped_machine_omits_the_ports() {
    let port = |from: &str, to: &str, state: &str, detail: Value| json!({ "from": from, "to": to, "port": 4288, "role": "control", "state": state, "detail": detail });
    let inspection = json!({
        "guid": "07", "name": "ark", "version": "0.1.0", "platform": "x86_64-linux",
        "addresses": [{
            "address": "ark:4288", "reachable": false, "detail": "Connection refused (os error 111)", "fingerprint_matches": null,
            "latency_ms": null, "clock_skew_ms": null,
        }],
        "ports": [
            port("authority node 1", "ark", "refused", Value::Null), port("chest", "ark", "refused", Value::Null),
            port("ark", "chest", "not_tried", json!("the machine cannot be contacted")),
        ],
        "stands": null, "standing": "the machine does not answer",
        "obstacles": [{ "code": "server_unreachable", "detail": "ark is unreachable.", "remedy": "Start it there." }],
        "warnings": [],
    });
    let harness = Harness::start().await.expect("POST /api/v1/servers/inspect", 200, inspection);
    let result = harness.run("server inspect bursar1.a.b").await;
    let expected = "\
name          ark
guid          07
version       0.1.0
platform      x86_64-linux
string valid  unknown: the machine does not answer

ADDRESS   REACHABLE                              VERIFIED  LATENCY  CLOCK AHEAD
ark:4288  no: Connection refused (os error 111)  -         -        -

The server cannot be added:
  ark is unreachable. (server_unreachable)
    Start it there.
";
    assert_eq!((result.code, result.out.as_str()), (1, expected), "{}", result.err);
}

#[tokio::test]
async fn maintenance_requires_either_duration_or_end_time() {
    let maintain = "POST /api/v1/servers/1/maintenance";
    let mut changed = server("online");
    changed["intent"] = json!({ "state": "maintenance", "until": "2031-05-17T10:30:00.000Z", "reason": "disks" });
    changed["etag"] = "1-8".into();
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")])).expect(maintain, 200, changed);
    let result = harness.run("server maintenance ark --for 2h --reason disks").await;
    assert_eq!(harness.requests()[1]["body"], json!({ "for_seconds": 7200, "reason": "disks" }), "{}", result.err);
    assert_eq!(result.err, "changed server “ark”\nmaintenance until 2031-05-17T10:30:00.000Z (2 h)\n");
    assert!(result.out.contains("maintenance until 2031-05-17T10:30:00.000Z: disks\n"), "{}", result.out);
    for words in ["bursar server maintenance ark", "bursar server maintenance ark --for 1h --until x"] {
        assert!(Program::try_parse_from(words.split(' ')).is_err(), "{words}");
    }
}

#[tokio::test]
async fn ok_to_stop_sets_the_exit_code() {
    let expected_alert = json!({
        "kind": "destination_offline", "severity": "critical", "subject": { "kind": "destination", "id": 3, "name": "vault" },
        "text": "Destination is offline: vault", "covered_by": null,
    });
    let answer = |ok: bool| {
        json!({
            "server": { "kind": "server", "id": 1, "name": "ark" }, "ok": ok, "reason": "ark is the last",
            "pauses": "nothing is restored from its store point “shelf”",
            "remedy": (!ok).then_some("Bring another one online."), "alerts": if ok { json!([]) } else { json!([expected_alert]) },
        })
    };
    let path = "GET /api/v1/servers/1/ok-to-stop";
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")])).expect(path, 200, answer(false));
    let result = harness.run("server ok-to-stop ark").await;
    let expected = "\
no: ark is the last.
pauses: nothing is restored from its store point “shelf”.

SEVERITY  ALERT THAT WOULD FIRE          COVERED BY
critical  Destination is offline: vault  -

To suppress the alerts caused by the stop, put the server into maintenance first:
  bursar server maintenance 1 --for 2h
";
    assert_eq!((result.code, result.out.as_str()), (5, expected));
    let expected = "\
error: server “ark” should not be stopped now.
hint: Bring another one online.
next: bursar server list --filter destination=3
";
    assert_eq!(result.err, expected);
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")])).expect(path, 200, answer(true));
    let result = harness.run("server ok-to-stop ark").await;
    assert_eq!((result.code, result.out.contains("\npauses: nothing is restored")), (0, true), "{result:?}");
    assert!(result.out.ends_with("\n  bursar server maintenance 1 --for 2h\n"), "{}", result.out);
    let until = json!({ "intent": { "state": "maintenance", "until": "2031-05-17T10:30:00.000Z", "reason": "" } });
    let harness =
        Harness::start().await.expect(ARK, 200, page(vec![with(server("online"), until)])).expect(path, 200, answer(true));
    let result = harness.run("server ok-to-stop ark").await;
    assert!(result.out.contains("\n\nThe server is in maintenance until 2031-05-17T10:30:00.000Z: "), "{}", result.out);
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("offline")])).expect(path, 200, answer(true));
    let result = harness.run("server ok-to-stop ark").await;
    assert!(!result.out.contains("maintenance"), "the server is already stopped: {}", result.out);
}

#[tokio::test]
async fn failed_operation_shows_reason_and_remedy() {
    let failure = json!({
        "code": "superseded", "reason": "it has issued another connection string since", "remedy": "Use the newest one.",
    });
    let failed = with(joining("failed", 21), json!({ "failure": failure }));
    let result = Harness::start().await.expect("GET /api/v1/operations/4", 200, failed.clone()).run("operation show 4").await;
    let expected = "\
status   failed
failed   it has issued another connection string since (superseded)
         Use the newest one.
";
    assert!(result.out.contains(expected), "{}", result.out);
    let list = "GET /api/v1/operations?limit=1000";
    let result = Harness::start().await.expect(list, 200, page(vec![failed.clone()])).run("operation list").await;
    let expected = "\
ID  TASK         OBJECT    STATUS              WAITS ON  STARTED
4   join server  server 1  failed: superseded  -         2031-05-17T08:30:00.000Z
";
    assert_eq!(result.out, expected);
    let add = "POST /api/v1/destinations/3/servers";
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()])).expect(add, 202, failed.clone());
    let result =
        harness.expect("GET /api/v1/operations/4", 200, failed).run("server add bursar1.a.b --destination vault --wait").await;
    let expected = "\
error: Operation 4 failed: it has issued another connection string since (superseded).
hint: Use the newest one.
next: bursar operation show 4
";
    assert_eq!((result.code, result.err.ends_with(expected)), (1, true), "{}", result.err);
}

#[tokio::test]
async fn reachability_shows_both_directions() {
    let port = |state: &str, age_ms: Option<u64>, detail: Option<&str>| json!({ "state": state, "port": age_ms.map(|_| 4283), "age_ms": age_ms, "detail": detail });
    let (ark, chest, boat) = (
        json!({ "kind": "server", "id": 1, "name": "ark" }),
        json!({ "kind": "server", "id": 2, "name": "chest" }),
        json!({ "kind": "server", "id": 3, "name": "boat" }),
    );
    let node = json!({ "kind": "authority_node", "id": 1, "name": "10.0.0.1:4283" });
    let unobserved = || port("not_tried", None, Some("server “boat” has not reported to the current leader yet"));
    let open = || port("reached", Some(4_999), None);
    let paths = |by: &Value, outdated: Option<&str>, [peer, transfer, control]: [Value; 3]| json!({ "tried_by": by, "outdated": outdated, "peer": peer, "transfer": transfer, "control": control });
    let is_offline = Some("server “chest” is offline, so its results are outdated");
    let none = || port("no_such_port", None, Some("nodes store no archives"));
    let matrix = json!({
        "server": ark,
        "neighbours": [
            {
                "object": chest,
                "outbound": paths(&ark, None, [open(), port("timed_out", Some(61_000), None), open()]),
                "inbound": paths(&chest, is_offline, [open(), port("failed", Some(400_000), Some("no route")), unobserved()]),
            },
            {
                "object": boat,
                "outbound": paths(&ark, None, [open(), open(), open()]), "inbound": paths(&boat, None, [unobserved(), unobserved(), unobserved()]),
            },
            {
                "object": node,
                "outbound": paths(&ark, None, [open(), none(), port("refused", Some(2_000), None)]),
                "inbound": paths(&node, None, [open(), open(), port("failed", Some(20), Some("another certificate"))]),
            },
        ],
        "observed_absent": null,
    });
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")]));
    let result = harness.expect("GET /api/v1/servers/1/reachability", 200, matrix.clone()).run("server reachability ark").await;
    let expected = "\
FROM              TO                PEER            TRANSFER             CONTROL
ark               chest             yes, 4 s ago    timed out, 61 s ago  yes, 4 s ago
chest             ark               (yes, 4 s ago)  (failed, 6 min ago)  unknown
ark               boat              yes, 4 s ago    yes, 4 s ago         yes, 4 s ago
boat              ark               unknown         unknown              unknown
ark               authority node 1  yes, 4 s ago    -                    refused, 2 s ago
authority node 1  ark               yes, 4 s ago    yes, 4 s ago         failed, 20 ms ago

( ): server “chest” is offline, so its results are outdated
-: nodes store no archives
failed, authority node 1 to ark, control: another certificate
failed, chest to ark, transfer: no route
unknown: server “boat” has not reported to the current leader yet
";
    assert_eq!((result.code, result.out.as_str()), (0, expected), "{}", result.err);
    assert!(result.out.lines().take(7).all(|line| line.chars().count() <= 100), "the table fits 100 columns");

    let without_observations = with(matrix, json!({ "neighbours": [], "observed_absent": "the leader does not answer" }));
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")]));
    let result =
        harness.expect("GET /api/v1/servers/1/reachability", 200, without_observations).run("server reachability ark").await;
    assert!(result.out.ends_with("\n\nNo probe results: the leader does not answer.\n"), "{}", result.out);
}

#[tokio::test]
async fn secondary_address_is_removed_and_replace_needs_yes() {
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")]));
    let harness = harness.expect("PATCH /api/v1/servers/1?dry_run=true", 200, dry_run_response("changed", "server", 1));
    let harness = harness.expect("PATCH /api/v1/servers/1", 200, server("online"));
    let result = harness.run("server edit ark --secondary-address none").await;
    assert_eq!((result.code, &harness.requests()[2]["body"]), (0, &json!({ "secondary_address": null })), "{}", result.err);
    let result = Harness::start().await.run("server edit ark").await;
    assert_eq!((result.code, result.err.ends_with("next: bursar server edit --help\n")), (2, true));

    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("offline")]));
    let harness =
        harness.expect("POST /api/v1/servers/1/replace?dry_run=true", 200, dry_run_response("accepted", "operation", 4));
    let result = harness.run("server replace ark bursar1.a.b").await;
    assert_eq!(result.code, 2);
    assert!(result.err.ends_with("next: bursar server replace 1 --file FILE --yes\n"), "{}", result.err);
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("offline")]));
    let harness = harness.expect("POST /api/v1/servers/1/replace", 202, joining("running", 21));
    assert_eq!(harness.run("server replace ark bursar1.a.b --yes").await.code, 0);
    assert_eq!(harness.requests()[1]["body"], json!({ "connection_string": "bursar1.a.b" }));
}

#[tokio::test]
async fn actions_without_parameters_send_no_body() {
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")]));
    let result =
        harness.expect("POST /api/v1/servers/1/drain", 200, server("online")).run("server drain ark --if-match 1-7").await;
    assert_eq!((result.code, result.err.as_str()), (0, "unchanged: nothing to change in server “ark”\n"));
    let harness = Harness::start().await.expect(SHELF, 200, page(vec![store_point(json!({ "state": "online" }))]));
    let harness = harness.expect("POST /api/v1/store-points/2/activate", 200, store_point(json!({ "state": "online" })));
    let result = harness.run("store-point activate shelf").await;
    assert_eq!((result.code, &harness.requests()[1]["body"]), (0, &Value::Null), "{}", result.err);
}

#[tokio::test]
async fn cancelling_a_join_warns_about_the_machine() {
    let cancel = "POST /api/v1/operations/4/cancel";
    let with_operation = async |status: &str, server: Value| {
        let harness = Harness::start().await.expect("GET /api/v1/operations/4", 200, joining(status, 21));
        if status == "running" { harness.expect("GET /api/v1/servers/1", 200, server) } else { harness }
    };
    let dry_run_response =
        |harness: Harness| harness.expect(&format!("{cancel}?dry_run=true"), 200, dry_run_response("changed", "operation", 4));
    let warning = "server “ark” is removed permanently, and its machine must be initialised again before it can be added.";
    let hint = "to add the machine again, run `bursar storage-server init` there with an empty data directory and use the new \
                connection string\n";

    let harness = dry_run_response(with_operation("running", joining_server()).await);
    let result = harness.with_input("\n").run("operation cancel 4").await;
    assert!(
        result.code == 1 && result.err.starts_with(&format!("warning: {warning}\nCancel operation 4? [y/N] ")),
        "{}",
        result.err
    );
    let result = dry_run_response(with_operation("running", joining_server()).await).run("operation cancel 4").await;
    assert!(result.code == 2 && result.err.contains(&format!("\n  warning: {warning}\nnext: ")), "{}", result.err);

    let harness = with_operation("running", joining_server()).await.expect(cancel, 200, joining("cancelled", 22));
    let result = harness.run("operation cancel 4 --yes").await;
    assert_eq!((result.code, result.err), (0, format!("cancelled operation 4\n{warning}\n{hint}")));
    assert_eq!(harness.requests()[2]["body"], Value::Null);
    // A server that is being replaced stays when the replacement is cancelled.
    let replaced = with(joining_server(), json!({ "former_guids": ["06"] }));
    let harness = with_operation("running", replaced).await.expect(cancel, 200, joining("cancelled", 22));
    let result = harness.run("operation cancel 4 --yes").await;
    assert!(result.err.contains("server “ark” has no machine until it is replaced again, and"), "{}", result.err);

    // Removing the server has the same consequence for its machine.
    let harness = Harness::start().await.expect("GET /api/v1/servers/1", 200, joining_server());
    let harness = harness.expect("DELETE /api/v1/servers/1", 204, Value::Null);
    let result = harness.run("server remove id:1 --yes").await;
    assert_eq!((result.code, result.err), (0, format!("removed server “ark”\n{hint}")));

    let already_ended = problem(409, "operation_ended");
    let harness = with_operation("cancelled", Value::Null).await.expect_problem(&format!("{cancel}?dry_run=true"), already_ended);
    let result = harness.with_input("y\n").run("operation cancel 4").await;
    assert!(result.code == 5 && result.err.starts_with("error: "), "there is no prompt: {}", result.err);
}

#[tokio::test]
async fn store_point_list_shows_why_one_is_not_online() {
    let offline = json!({ "state": "offline", "reason": "missing", "detail": "its directory is missing" });
    let space = json!({ "free_bytes": 5_000_000_000_u64, "total_bytes": 1_u64 << 41, "used_bytes": 4_000 });
    let observed = json!({ "observed": space, "observed_absent": null, "observed_ms_ago": 40 });
    let unobserved = |why: &str| json!({ "observed": null, "observed_absent": why, "observed_ms_ago": null });
    let known = with(store_point(json!({ "state": "online" })), observed.clone());
    let missing = "its server cannot access it: its directory is missing";
    let limited = with(with(store_point(offline), unobserved(missing)), json!({ "id": 3, "quota_bytes": 2_199_023_255_552_u64 }));
    let unknown = |id: u64, observed: &Value| {
        let unknown = json!({ "state": "unknown", "reason": "server_offline", "detail": "its server is offline" });
        with(with(store_point(unknown), observed.clone()), json!({ "id": id, "server_online": false }))
    };
    let failing = json!({ "state": "offline", "reason": "read_only", "detail": "it can be read, but not written to" });
    let failing = with(with(store_point(failing), observed.clone()), json!({ "id": 14 }));
    let unobserved = unobserved("the server has not reported to the current leader yet");
    let mut list = vec![known, limited, unknown(4, &observed), failing];
    list.extend((5..=13).map(|id| unknown(id, &unobserved)));
    let harness = Harness::start().await.expect("GET /api/v1/store-points?limit=1000&observed=true", 200, page(list));
    let result = harness.run("store-point list").await;
    let expected = "\
ID  NAME   SERVER  ONLINE                                       USED       FREE                ARCHIVES  ACCEPTING DATA  NEW ARCHIVES  BALANCING  QUOTA      INTENT  PATH
2   shelf  ark     yes                                          3.9 KiB    4.6 GiB of 2 TiB    0         on              off           on         unlimited  active  /srv/a
3   shelf  ark     offline: its directory is missing            ?          ?                   0         on              off           on         2 TiB      active  /srv/a
4   shelf  ark     unknown: its server is offline               (3.9 KiB)  (4.6 GiB of 2 TiB)  0         on              off           on         unlimited  active  /srv/a
14  shelf  ark     offline: it can be read, but not written to  (3.9 KiB)  (4.6 GiB of 2 TiB)  0         on              off           on         unlimited  active  /srv/a
";
    assert!(result.code == 0 && result.out.starts_with(expected), "{}", result.out);
    let reasons = "\
?, store point 3: its server cannot access it: its directory is missing
?, store point 5, 6, 7, 8, 9, 10, 11, 12 and 1 more: the server has not reported to the current leader yet
";
    assert_eq!(result.err, reasons);
}

#[tokio::test]
async fn ambiguous_store_points_are_listed_with_their_servers() {
    let online = || store_point(json!({ "state": "online" }));
    let other = with(online(), json!({ "id": 7, "server": 4, "server_name": "chest", "path": "/srv/b" }));
    let harness = Harness::start().await.expect(SHELF, 200, page(vec![online(), other.clone()]));
    let result = harness.run("store-point show shelf").await;
    let expected = "\
error: “shelf” matches more than one store point.
  id:2  “shelf” on server “ark”, at /srv/a
  id:7  “shelf” on server “chest”, at /srv/b
hint: Select one of them by ID, as in the next command.
next: bursar store-point show id:2
";
    assert_eq!((result.code, result.err.as_str()), (2, expected));
    let harness = Harness::start().await.expect("GET /api/v1/store-points/7", 200, other.clone());
    let observed = with(other.clone(), json!({ "observed": null, "observed_absent": "the server was not contacted" }));
    let result = harness.expect("GET /api/v1/store-points/7", 200, observed).run("store-point show id:7").await;
    assert!(result.code == 0 && result.out.contains("server          4 “chest”, online\n"), "{result:?}");

    let mut full = page(vec![online(), other]);
    full["next_page_token"] = "1-1".into();
    let result = Harness::start().await.expect(SHELF, 200, full).run("store-point drain shelf").await;
    assert!(result.err.contains("\n  and more: bursar store-point list\nhint: "), "{}", result.err);
}

#[test]
fn help_explains_values_without_a_unit() {
    for (words, unit) in [
        ("store-point add --help", "bytes"),
        ("store-point edit --help", "bytes"),
        ("destination add --help", "bytes"),
        ("server maintenance --help", "seconds"),
    ] {
        let help = Program::try_parse_from(["bursar"].into_iter().chain(words.split(' '))).unwrap_err().to_string();
        let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(help.contains(&format!("a number without a unit means {unit}")), "{help}");
    }
}

#[tokio::test]
async fn store_point_is_created_and_edited() {
    let online = json!({ "state": "online" });
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")]));
    let harness = harness.expect("POST /api/v1/servers/1/store-points", 201, store_point(json!({ "state": "creating" })));
    let result = harness.run("store-point add shelf --server ark --path /srv/a --quota 500GB").await;
    assert_eq!((result.code, result.err.as_str()), (0, "created store point 2 “shelf”\n"));
    assert_eq!(harness.requests()[1]["body"], json!({ "name": "shelf", "path": "/srv/a", "quota_bytes": 500_000_000_000_u64 }));

    let warnings = json!([{ "code": "data_in_memory", "detail": "It is kept in memory." }]);
    let warned = with(store_point(json!({ "state": "creating" })), json!({ "warnings": warnings }));
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")]));
    let result = harness
        .expect("POST /api/v1/servers/1/store-points", 201, warned)
        .run("store-point add shelf --server ark --path /srv/a")
        .await;
    let expected = "warning: It is kept in memory. (data_in_memory)\ncreated store point 2 “shelf”\n";
    assert_eq!((result.code, result.err.as_str()), (0, expected));

    let harness = Harness::start().await.expect(SHELF, 200, page(vec![store_point(online.clone())]));
    let harness = harness.expect("PATCH /api/v1/store-points/2", 200, store_point(online));
    let result = harness.run("store-point edit shelf --accepting-data on --balancing OFF --quota unlimited").await;
    assert_eq!(
        harness.requests()[1]["body"],
        json!({ "accepting_data": true, "balancing": false, "quota_bytes": null }),
        "{}",
        result.err
    );
    for (words, why) in [
        ("--accepting-data perhaps", "[possible values: on, off]"),
        ("--quota 0", "must be at least one byte"),
        ("--quota=-1", "must be a size such as 500GB, 1.5TB or 2TiB, or a number of bytes"),
        ("--quota 5G", "unknown unit G; valid units: B, kB, KiB"),
    ] {
        let words = format!("bursar store-point edit shelf {words}");
        let message = Program::try_parse_from(words.split(' ')).unwrap_err().to_string();
        assert!(message.contains(why), "{words}: {message}");
    }
}

#[tokio::test]
async fn sizes_have_units_in_text_and_are_bytes_in_json() {
    let limited = || with(store_point(json!({ "state": "online" })), json!({ "quota_bytes": 1_999_999_999_999_u64 }));
    let list = "GET /api/v1/store-points?limit=1000&observed=true";
    let unobserved = with(limited(), json!({ "observed": null, "observed_absent": "the server was not contacted" }));
    let result = Harness::start().await.expect(list, 200, page(vec![unobserved])).run("store-point list -o json").await;
    assert!(result.out.contains("\"quota_bytes\": 1999999999999"), "{}", result.out);
    let space = json!({ "free_bytes": 5_000_000_000_u64, "total_bytes": 1_u64 << 41, "used_bytes": 0 });
    let known = with(limited(), json!({ "observed": space, "observed_absent": null }));
    let harness = Harness::start().await.expect(SHELF, 200, page(vec![limited()]));
    let result = harness.expect("GET /api/v1/store-points/2", 200, known).run("store-point show shelf").await;
    assert!(result.out.contains("quota           1.8 TiB\n"), "{}", result.out);
    assert!(result.out.contains("used            0 B\nfree            4.6 GiB of 2 TiB\n"), "{}", result.out);

    let limited = |rate: Value| {
        let mut destination = destination();
        destination["balancing"]["rate_bytes_per_second"] = rate;
        destination
    };
    let harness = Harness::start().await.expect(VAULT, 200, page(vec![limited(Value::Null)]));
    let harness = harness.expect("PATCH /api/v1/destinations/3", 200, limited(json!(50_000_000)));
    let result = harness.run("destination edit vault --rate 50MB/s").await;
    assert_eq!(harness.requests()[1]["body"], json!({ "balancing": { "rate_bytes_per_second": 50_000_000 } }), "{}", result.err);
    assert!(result.out.contains("  rate                47.6 MiB/s\n"), "{}", result.out);
}

#[tokio::test]
async fn unreachable_server_is_reported_without_retries() {
    let object = Some(ObjectRef { kind: "server".into(), id: 1 });
    let refusal = Problem { object, ..problem(503, "server_unreachable") }.with_fate(Fate::NotDone).with_retry_after(1);
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")]));
    let harness = harness.expect_problem("POST /api/v1/servers/1/store-points", refusal);
    let result = harness.run("store-point add shelf --server ark --path /srv/a").await;
    assert_eq!(result.code, 1, "{}", result.err);
    assert!(result.err.ends_with("next: bursar server show 1\n"), "{}", result.err);
}

#[tokio::test]
async fn store_point_is_shown_with_its_disk_usage() {
    let space = json!({ "free_bytes": 5, "total_bytes": 9, "used_bytes": 4 });
    let observed = json!({ "observed": space, "observed_absent": null, "observed_ms_ago": 7_200_000 });
    let known = with(store_point(json!({ "state": "online" })), observed);
    let harness = Harness::start().await.expect(SHELF, 200, page(vec![store_point(json!({ "state": "online" }))]));
    let result = harness.expect("GET /api/v1/store-points/2", 200, known).run("store-point show shelf").await;
    assert!(result.out.contains("used            4 B\nfree            5 B of 9 B\nas of           2 h ago\n"), "{}", result.out);
    assert!(result.out.contains("directory       CrashPlanArchive_m1x2\nnotes           call 555-0100\n"), "{}", result.out);
}

#[tokio::test]
async fn alert_list_shows_covering_alerts_and_acknowledgements() {
    let by = json!({ "kind": "token", "id": 1, "name": "ada" });
    let acknowledgement = json!({ "by": by, "at": "2031-05-17T08:31:00.000Z", "note": "disk ordered" });
    let resolved = json!({ "state": "resolved", "since": "2031-05-17T08:30:00.000Z", "at": "2031-05-17T08:45:00.000Z" });
    let resolved = with(alert(7, Value::Null), json!({ "condition": resolved }));
    let list = page(vec![alert(5, Value::Null), alert(6, acknowledgement.clone()), resolved]);
    let result = Harness::start().await.expect("GET /api/v1/alerts?limit=1000", 200, list).run("alert list").await;
    let expected = "\
ID  SEVERITY  CONDITION  SINCE                     UNTIL                     ALERT                              SERVER  REASON                    COVERED BY  ACKNOWLEDGED BY
5   critical  firing     2031-05-17T08:30:00.000Z  -                         Store point is unavailable: shelf  ark     its directory is missing  alert 4     -
6   critical  firing     2031-05-17T08:30:00.000Z  -                         Store point is unavailable: shelf  ark     its directory is missing  alert 4     token 1 “ada”
7   critical  resolved   2031-05-17T08:30:00.000Z  2031-05-17T08:45:00.000Z  Store point is unavailable: shelf  ark     its directory is missing  alert 4     -
";
    assert_eq!((result.code, result.out.as_str()), (0, expected), "{}", result.err);
    let maintained = with(alert(8, Value::Null), json!({ "inhibited_by": { "kind": "server", "id": 1, "name": "ark" } }));
    let harness = Harness::start().await.expect("GET /api/v1/alerts?limit=1000", 200, page(vec![maintained.clone()]));
    let result = harness.run("alert list").await;
    assert!(result.out.ends_with("  maintenance of server “ark”  -\n"), "{}", result.out);
    let result = showing(maintained).await.run("alert show 8").await;
    assert!(result.out.contains("covered by    maintenance of server “ark”\n"), "{}", result.out);
    let result = showing(alert(6, acknowledgement)).await.run("alert show 6").await;
    let expected = "\
subject       store point 2 “shelf”
server        server “ark”
path          /srv/a/CrashPlanArchive_m1x2
reason        its directory is missing
";
    assert!(result.out.contains(expected), "{}", result.out);
    assert!(
        result.out.contains("acknowledged  2031-05-17T08:31:00.000Z by token 1 “ada”\nnote          disk ordered\n"),
        "{}",
        result.out
    );
}

#[tokio::test]
async fn alert_is_shown_with_the_checks_of_its_remedy() {
    let result = showing(alert(5, Value::Null)).await.run("alert show 5").await;
    let expected = "\
effects       Backups fail.

Remedy
  passed   Check the server.
  to do    Check the directory.
           it is missing
           run: bursar doctor
";
    assert!(result.code == 0 && result.out.ends_with(expected), "{result:?}");
    let result = showing(alert(5, Value::Null)).await.run("alert show 5 --output json").await;
    let shown: Value = serde_json::from_str(&result.out).unwrap();
    assert_eq!((&shown["id"], &shown["steps"]), (&json!(5), &remedy()["steps"]));

    let older = Harness::start().await.expect("GET /api/v1/alerts/5", 200, alert(5, Value::Null));
    let result = older.expect_problem("GET /api/v1/alerts/5/remedy", problem(404, "not_found")).run("alert show 5").await;
    assert!(result.code == 0 && result.out.contains("its directory is missing"), "{result:?}");
    assert!(result.err.starts_with("notice: cannot check the steps of the remedy: "), "{result:?}");
}

#[tokio::test]
async fn alert_kind_is_found_in_any_spelling() {
    let run = async |words: &[&str]| {
        let kinds = json!(bursar_wire::alerts::AlertKinds::all());
        Harness::start().await.expect("GET /api/v1/alert-kinds", 200, kinds).run_words(words).await
    };
    assert!(run(&["alert", "kinds"]).await.out.contains("\nclock_skew  "));
    for spelling in ["store_point_offline", "store-point-offline", "Store point offline"] {
        let result = run(&["alert", "kinds", spelling]).await;
        assert!(result.out.contains("Remedy\n  1. Check that inbound backup is enabled."), "{result:?}");
    }
    let result = run(&["alert", "kinds", "rain"]).await;
    assert!(result.code == 4 && result.err.contains("next: bursar alert kinds"), "{result:?}");
}

#[tokio::test]
async fn alerts_are_exported_to_a_new_file() {
    let list = "GET /api/v1/alerts?filter=severity%3Dcritical&limit=1000";
    let harness = Harness::start().await.expect(list, 200, page(vec![alert(5, Value::Null)]));
    let file = harness.path("alerts.csv");
    let command = format!("alert export --filter severity=critical --out {}", file.display());
    let result = harness.run(&command).await;
    assert_eq!((result.code, result.err), (0, format!("exported 1 alert to {}\n", file.display())));
    let exported = std::fs::read_to_string(&file).unwrap();
    assert!(exported.starts_with("\u{feff}id,severity,") && exported.contains("\r\n\"5\",\"critical\","), "{exported}");
    assert_eq!(harness.run(&command).await.code, 2, "an existing file is kept");
}

#[tokio::test]
async fn alerts_are_acknowledged_by_id_or_filter() {
    let acknowledge = "POST /api/v1/alerts/acknowledge";
    let acknowledgement = json!({ "by": { "kind": "token", "id": 1 }, "at": "2031-05-17T08:31:00.000Z", "note": "" });
    let answer =
        json!({ "alerts": [alert(5, acknowledgement.clone()), alert(6, acknowledgement.clone())], "acknowledged_before": [] });
    let harness = Harness::start().await.expect(acknowledge, 200, answer.clone());
    let result = harness.run_words(&["alert", "acknowledge", "5", "6", "--note", "disk ordered"]).await;
    assert_eq!((result.code, result.err.as_str()), (0, "acknowledged alert 5, 6\n"));
    assert_eq!(harness.requests()[0]["body"], json!({ "ids": [5, 6], "note": "disk ordered" }));
    let harness = Harness::start().await.expect(acknowledge, 200, answer);
    let result = harness.run("alert acknowledge --filter subject=server:1 -o json").await;
    assert_eq!((result.code, &harness.requests()[0]["body"]), (0, &json!({ "filter": "subject=server:1" })), "{}", result.err);
    assert_eq!(serde_json::from_str::<Vec<Value>>(&result.out).unwrap().len(), 2);
    // The note is part of the message.
    let with_note = with(acknowledgement.clone(), json!({ "note": "cable" }));
    let answer = json!({ "alerts": [alert(5, with_note)], "acknowledged_before": [] });
    let result = Harness::start().await.expect(acknowledge, 200, answer).run("alert acknowledge 5 --note cable").await;
    assert_eq!((result.code, result.err.as_str()), (0, "acknowledged alert 5, with the note “cable”\n"));
    // Alerts that were already acknowledged are reported.
    let answer = json!({ "alerts": [alert(5, acknowledgement.clone()), alert(6, acknowledgement)], "acknowledged_before": [6] });
    let result = Harness::start().await.expect(acknowledge, 200, answer).run("alert acknowledge 5 6").await;
    let message = "acknowledged alert 5\nalert 6 was already acknowledged at 2031-05-17T08:31:00.000Z by token 1\n";
    assert_eq!((result.code, result.err.as_str()), (0, message));
    let answer = json!({ "alerts": [], "acknowledged_before": [] });
    let result = Harness::start().await.expect(acknowledge, 200, answer).run("alert acknowledge --filter open=true").await;
    let message = "nothing to do: no open, unacknowledged alert matches the filter\n";
    assert_eq!((result.code, result.err.as_str()), (0, message));
    for words in ["bursar alert acknowledge", "bursar alert acknowledge 5 --filter kind=x", "bursar alert acknowledge five"] {
        assert!(Program::try_parse_from(words.split(' ')).is_err(), "{words}");
    }
    // An empty filter, for instance of an unset variable, does not select all alerts.
    for empty in ["", " "] {
        let refused = Program::try_parse_from(["bursar", "alert", "acknowledge", "--filter", empty]).unwrap_err().to_string();
        assert!(refused.contains("must not be empty; use open=true to select all open alerts"), "{refused}");
    }
}

#[tokio::test]
async fn lists_fit_80_columns_unless_wide() {
    let list = "GET /api/v1/store-points?limit=1000&observed=true";
    let condition = json!({ "state": "offline", "reason": "missing", "detail": "its directory is missing" });
    let observed = json!({ "observed": null, "observed_absent": "the server has not reported yet", "observed_ms_ago": null });
    let items = || page(vec![with(store_point(condition.clone()), observed.clone())]);
    let result = Harness::start().await.with_variable("COLUMNS", "80").expect(list, 200, items()).run("store-point list").await;
    assert!(result.out.lines().all(|line| line.chars().count() <= 80), "{}", result.out);
    assert!(result.out.contains("2   shelf  ark     offline: its directory is missing"), "{}", result.out);
    assert!(result.err.contains("not shown: balancing, new archives, quota, archives, accepting data;"), "{}", result.err);
    // Without a terminal, the table contains all columns.
    for (columns, words) in [("80", "store-point list --wide"), ("", "store-point list")] {
        let result = Harness::start().await.with_variable("COLUMNS", columns).expect(list, 200, items()).run(words).await;
        assert!(result.out.contains("PATH") && result.out.contains("/srv/a") && !result.err.contains("not shown"), "{result:?}");
    }

    let alerts = || page(vec![alert(3, json!(null))]);
    let narrow = Harness::start().await.with_variable("COLUMNS", "80").expect("GET /api/v1/alerts?limit=1000", 200, alerts());
    let result = narrow.run("alert list").await;
    assert!(result.out.lines().all(|line| line.chars().count() <= 80), "{}", result.out);
    assert!(result.out.contains("Store point is unavailable: shelf"), "{}", result.out);
}

#[tokio::test]
async fn filters_accept_object_names_and_switch_spellings() {
    let list = "GET /api/v1/store-points?filter=server%3D1&limit=1000&observed=true";
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")])).expect(list, 200, page(vec![]));
    assert_eq!(harness.run("store-point list --filter server=ark").await.code, 0);
    let result = Harness::start().await.expect(list, 200, page(vec![])).run("store-point list --filter server=1").await;
    assert_eq!(result.code, 0, "an ID needs no lookup: {result:?}");
    let result = Harness::start().await.expect(ARK, 200, page(vec![])).run("store-point list --filter server=ark").await;
    assert_eq!((result.code, &*result.err), (4, "error: Not found: server “ark”.\nnext: bursar server list\n"));

    let alerts = "GET /api/v1/alerts?filter=subject%3Dserver%3A1&limit=1000";
    let harness = Harness::start().await.expect(ARK, 200, page(vec![server("online")])).expect(alerts, 200, page(vec![]));
    assert_eq!(harness.run("alert list --filter subject=server:ark").await.code, 0);
    for subject in ["ark", "servr:ark", "server:"] {
        let result = Harness::start().await.run(&format!("alert list --filter subject={subject}")).await;
        let expected = format!(
            "\
error: Invalid filter “subject={subject}”: the subject must be KIND:NAME, for example server:store-1.
hint: KIND is one of server, store_point, destination, upgrade, device_group, authority_node, channel.
next: bursar alert list --help
"
        );
        assert_eq!((result.code, result.err), (2, expected));
    }
    let open = "GET /api/v1/alerts?filter=open%3Dtrue&limit=1000";
    for spelling in ["on", "yes", "true"] {
        let result =
            Harness::start().await.expect(open, 200, page(vec![])).run(&format!("alert list --filter open={spelling}")).await;
        assert_eq!(result.code, 0, "{result:?}");
    }
}

#[tokio::test]
async fn switches_accept_all_spellings() {
    for spelling in ["on", "true", "yes"] {
        let harness = Harness::start().await.expect(VAULT, 200, page(vec![destination()]));
        let harness = harness.expect("PATCH /api/v1/destinations/3", 200, destination());
        let result = harness.run(&format!("destination edit vault --offered {spelling} --balancing {spelling}")).await;
        assert_eq!(harness.requests()[1]["body"], json!({ "offered": true, "balancing": { "enabled": true } }), "{result:?}");
        let harness = Harness::start().await.expect(SHELF, 200, page(vec![store_point(json!({ "state": "online" }))]));
        let harness = harness.expect("PATCH /api/v1/store-points/2", 200, store_point(json!({ "state": "online" })));
        let result = harness.run(&format!("store-point edit shelf --balancing {spelling}")).await;
        assert_eq!(harness.requests()[1]["body"], json!({ "balancing": true }), "{result:?}");
    }
    let message = Program::try_parse_from("bursar destination edit vault --offered maybe".split(' ')).unwrap_err().to_string();
    assert!(message.contains("[possible values: on, off]"), "{message}");
}
