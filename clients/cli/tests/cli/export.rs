//! `bursar event export` and `bursar event verify`.

use std::{fs, os::unix::fs::PermissionsExt};

use bursar_domain::{
    Actor, Audience, DecisionSpan, Epoch, Hash, Place, Record, RequestId, Revision, Sealed, Timestamp, TokenId, encoding::encode,
    token,
};
use bursar_wire::export::event_line;
use serde_json::{Value, json};

use crate::harness::{Harness, status};

/// The records 1 to 9. The status of the harness is at revision 9.
fn chain() -> Vec<Sealed> {
    let mut records: Vec<Sealed> = Vec::new();
    for revision in 1..=9 {
        let record = Record {
            revision: Revision(revision),
            decision: DecisionSpan { first: Revision(revision), count: 1 },
            time: Timestamp(1_700_000_000_000),
            actor: Actor::Token(TokenId(1)),
            request: RequestId::parse("request").unwrap(),
            audience: Audience::Administrators,
            place: Place::FLEET,
            previous: records.last().map_or(Hash::ZERO, |last| last.hash),
            event: token::Event::Renewed { token: TokenId(revision) }.into(),
            closing: None,
        };
        records.push(Sealed::open(encode(&record)).unwrap());
    }
    records
}

/// A node that sends the events after `since`.
async fn node(since: usize) -> Harness {
    let events: String = chain()[since..].iter().map(|sealed| event_line(Epoch::FIRST, sealed) + "\n").collect();
    let harness = Harness::start().await.expect("GET /api/v1/status", 200, status("OK", json!([])));
    harness.expect_text(&format!("GET /api/v1/events?records=true&since=1-{since}"), 200, events)
}

#[tokio::test]
async fn export_is_private_and_verified_without_settings() {
    let harness = node(0).await;
    let path = harness.path("events.ndjson");
    let file = path.display();
    let result = harness.run(&format!("event export --out {file}")).await;
    let head = chain()[8].hash;
    assert_eq!((result.code, result.err), (0, format!("exported 9 events up to 1-9, last hash {head}\n")));
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "no temporary file is left");

    // A context that does not exist would be an error for any other command.
    let harness = harness.with_variable("BURSAR_CONTEXT", "missing").with_variable("BURSAR_URL", "");
    let verified = harness.run(&format!("event verify {file} --head {head} -o json")).await;
    let shown: Value = serde_json::from_str(&verified.out).unwrap();
    let expected = json!({ "cluster": "00", "from": "1-0", "to": "1-9", "events": 9, "head": head.to_string() });
    assert_eq!((verified.code, shown), (0, expected));

    let verified = harness.run(&format!("event verify {file}")).await;
    assert!(verified.code == 0 && verified.out.starts_with("unaltered\n"), "{verified:?}");
    assert_eq!(verified.err, "without --head, a completely rewritten file is not detected\n");

    let other = Hash::of(b"other");
    assert_eq!(harness.run(&format!("event verify {file} --head {other}")).await.code, 1);
    fs::write(&path, fs::read_to_string(&path).unwrap().replace("token 4 renewed", "token 5 renewed")).unwrap();
    let altered = harness.run(&format!("event verify {file}")).await;
    assert_eq!(altered.code, 1);
    assert!(altered.err.contains("revision 4 in line 5 (token.renewed, 2023-11-14T22:13:20.000Z)"), "{}", altered.err);
}

#[tokio::test]
async fn other_and_missing_files_are_no_exports() {
    let harness = Harness::start().await;
    let file = harness.secret_file("other", "text\n");
    for file in [file, harness.path("missing").display().to_string()] {
        let result = harness.run(&format!("event verify {file}")).await;
        assert_eq!((result.code, result.out.as_str()), (2, ""), "{}", result.err);
    }
}

#[tokio::test]
async fn range_is_exported_to_standard_output() {
    let result = node(3).await.run("event export --since 1-3 --until 7 --out -").await;
    let lines: Vec<Value> = result.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((result.code, lines.len()), (0, 6), "{}", result.err);
    assert_eq!((&lines[0]["from"], &lines[0]["to"], &lines[5]["events"]), (&json!("1-3"), &json!("1-7"), &json!(4)));
}

#[tokio::test]
async fn existing_file_is_replaced_only_with_force() {
    let harness = Harness::start().await.expect("GET /api/v1/status", 200, status("OK", json!([])));
    let file = harness.secret_file("events.ndjson", "old");
    let refused = harness.run(&format!("event export --out {file}")).await;
    assert_eq!((refused.code, fs::read_to_string(&file).unwrap().as_str()), (2, "old"), "{}", refused.err);

    let harness = node(0).await;
    let file = harness.secret_file("events.ndjson", "old");
    let replaced = harness.run(&format!("event export --force --out {file}")).await;
    assert_eq!((replaced.code, fs::read_to_string(&file).unwrap().lines().count()), (0, 11), "{}", replaced.err);
}

#[tokio::test]
async fn incomplete_export_leaves_no_file() {
    let mut events = chain();
    events.remove(4);
    let events: String = events.iter().map(|sealed| event_line(Epoch::FIRST, sealed) + "\n").collect();
    let harness = Harness::start().await.expect("GET /api/v1/status", 200, status("OK", json!([])));
    let harness = harness.expect_text("GET /api/v1/events?records=true&since=1-0", 200, events);
    let path = harness.path("events.ndjson");
    let result = harness.run(&format!("event export --out {}", path.display())).await;
    assert_eq!((result.code, fs::read_dir(path.parent().unwrap()).unwrap().count()), (1, 0), "{}", result.err);
}
