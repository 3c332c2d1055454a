//! Tests of the history checker: a valid history, and one with each kind of violation.

use bursar_wire::events::{EventLine, StreamItem};
use serde_json::json;

use crate::support::history::{Acknowledgement, History, Read, Received, Violation, Write};

/// The record at `revision` of a request whose decision has `count` events from `first` on.
fn record(revision: u64, request: &str, (first, count): (u64, u32), text: &str) -> EventLine {
    let line = json!({
        "cursor": format!("1-{revision}"),
        "revision": revision,
        "time": "2025-01-01T00:00:00.000Z",
        "actor": { "kind": "token", "id": 1 },
        "request": request,
        "kind": "destination.edited",
        "subject": { "kind": "destination", "id": 1 },
        "decision": { "first_revision": first, "count": count },
        "summary": "destination 1 edited",
        "data": { "description": text },
    });
    serde_json::from_value(line).expect("an event")
}

fn bookmark(revision: u64) -> StreamItem {
    serde_json::from_value(json!({ "item": "bookmark", "cursor": format!("1-{revision}") })).expect("a bookmark")
}

fn written(request: &str, marker: &str, (invoked, at): (u64, u64), revision: u64) -> Write {
    let acknowledgement = Some(Acknowledgement { at, revision, shown: revision });
    Write { request: request.into(), marker: marker.into(), invoked, acknowledgement }
}

/// Four requests. The second has two events; the fourth has no outcome, but was executed.
fn journal() -> Vec<EventLine> {
    vec![
        record(1, "a", (1, 1), "one"),
        record(2, "b", (2, 2), "two"),
        record(3, "b", (2, 2), "two"),
        record(4, "c", (4, 1), "three"),
        record(5, "d", (5, 1), "four"),
    ]
}

fn valid_history() -> History {
    let events = journal().into_iter().map(StreamItem::Event);
    let mut items: Vec<_> = events.collect();
    items.insert(3, bookmark(3));
    items.push(bookmark(5));
    let late = items[4..].to_vec();
    History {
        writes: vec![
            written("a", "one", (10, 20), 1),
            written("b", "two", (30, 60), 2),
            // Concurrent with b, and after it in the journal.
            written("c", "three", (40, 50), 4),
            Write { request: "d".into(), marker: "four".into(), invoked: 70, acknowledgement: None },
            Write { request: "e".into(), marker: "five".into(), invoked: 80, acknowledgement: None },
        ],
        reads: vec![
            Read { invoked: 21, answered: 31, shown: 1 },
            // It began before c was acknowledged, so both states are valid.
            Read { invoked: 45, answered: 65, shown: 3 },
            Read { invoked: 66, answered: 90, shown: 4 },
        ],
        streams: vec![
            Received { reader: "from the start".into(), since: 0, items },
            Received { reader: "from the middle".into(), since: 3, items: late },
        ],
        journals: [(1, journal()), (2, journal()), (3, journal())].into(),
    }
}

/// The violations in the valid history after one change.
fn violations_after(change: impl FnOnce(&mut History)) -> Vec<Violation> {
    let mut history = valid_history();
    change(&mut history);
    history.violations()
}

/// Changes the journals of all nodes, and removes the streams.
fn in_every_journal(history: &mut History, change: impl Fn(&mut Vec<EventLine>)) {
    history.streams.clear();
    history.journals.values_mut().for_each(change);
}

#[test]
fn valid_history_has_no_violations() {
    assert_eq!(valid_history().violations(), []);
    valid_history().assert_valid();
}

#[test]
#[should_panic(expected = "a, acknowledged at revision 2, is at revision 1")]
fn invalid_history_panics_with_the_violation() {
    let mut history = valid_history();
    history.writes[0].acknowledgement = Some(Acknowledgement { at: 20, revision: 2, shown: 2 });
    history.assert_valid();
}

#[test]
fn lost_write_is_detected() {
    let lost = violations_after(|history| history.writes.push(written("f", "six", (91, 92), 6)));
    assert_eq!(lost, [Violation::Lost { request: "f".to_owned(), reported: 6 }]);
}

#[test]
fn duplicate_write_is_detected_with_or_without_outcome() {
    for request in ["c", "d"] {
        let again = |journal: &mut Vec<EventLine>| journal.push(record(6, request, (6, 1), "three four"));
        let duplicated = violations_after(|history| in_every_journal(history, again));
        let first = if request == "c" { 4 } else { 5 };
        assert_eq!(duplicated, [Violation::Duplicated { request: request.to_owned(), revisions: vec![first, 6] }]);
    }
}

#[test]
fn write_at_another_revision_is_detected() {
    let wrong_revision = violations_after(|history| {
        history.writes[2].acknowledgement = Some(Acknowledgement { at: 50, revision: 3, shown: 4 });
    });
    assert_eq!(wrong_revision, [Violation::WrongRevision { request: "c".to_owned(), reported: 3, found: 4 }]);
}

#[test]
fn altered_write_is_detected() {
    let altered = violations_after(|history| history.writes[3].marker = "eleven".into());
    assert_eq!(altered, [Violation::Altered { request: "d".to_owned(), revision: 5 }]);
}

#[test]
fn gap_in_a_journal_is_detected() {
    let gap = violations_after(|history| {
        history.journals.get_mut(&2).expect("node 2").remove(3);
    });
    let expected =
        [Violation::JournalGap { node: 2, expected: 4, found: 5 }, Violation::JournalsDiffer { nodes: [1, 2], revision: 4 }];
    assert_eq!(gap, expected);
}

#[test]
fn different_journals_are_detected() {
    let different =
        violations_after(|history| history.journals.get_mut(&3).expect("node 3")[3].time = "2025-01-01T00:00:00.001Z".into());
    assert_eq!(different, [Violation::JournalsDiffer { nodes: [1, 3], revision: 4 }]);
    let short = violations_after(|history| {
        history.journals.get_mut(&3).expect("node 3").pop();
    });
    assert_eq!(short, [Violation::JournalsDiffer { nodes: [1, 3], revision: 5 }]);
}

#[test]
fn split_decision_is_detected() {
    let split = violations_after(|history| in_every_journal(history, |journal| journal[2] = record(3, "b", (3, 1), "two")));
    assert!(split.contains(&Violation::DecisionSplit { node: 1, revision: 3 }), "{split:?}");
    let cut_off = violations_after(|history| {
        history.streams.clear();
        history.writes.truncate(1);
        history.reads.truncate(1);
        history.journals.values_mut().for_each(|journal| journal.truncate(2));
    });
    assert_eq!(cut_off, (1..=3).map(|node| Violation::DecisionSplit { node, revision: 2 }).collect::<Vec<_>>());
}

#[test]
fn write_before_a_shown_state_is_detected() {
    // A read that ended before c began shows a state after c.
    let disordered = violations_after(|history| history.reads = vec![Read { invoked: 35, answered: 39, shown: 4 }]);
    assert_eq!(disordered, [Violation::OutOfOrder { request: "c".to_owned(), revision: 4, shown_before: 4 }]);
}

#[test]
fn stale_read_is_detected() {
    let stale = violations_after(|history| history.reads.push(Read { invoked: 61, answered: 62, shown: 3 }));
    assert_eq!(stale, [Violation::Stale { invoked: 61, shown: 3, shown_before: 4 }]);
    // A read that began at the same moment as an acknowledgement did not begin after it.
    assert_eq!(violations_after(|history| history.reads.push(Read { invoked: 50, answered: 62, shown: 1 })), []);
}

#[test]
fn read_older_than_another_read_is_detected() {
    let backwards = violations_after(|history| history.reads.push(Read { invoked: 91, answered: 92, shown: 3 }));
    assert_eq!(backwards, [Violation::Stale { invoked: 91, shown: 3, shown_before: 4 }]);
}

#[test]
fn response_without_its_own_write_is_detected() {
    let hidden = violations_after(|history| {
        history.writes[2].acknowledgement = Some(Acknowledgement { at: 50, revision: 4, shown: 3 });
    });
    assert_eq!(hidden, [Violation::ResponseWithoutWrite { request: "c".to_owned(), revision: 4, shown: 3 }]);
}

#[test]
fn gap_in_a_stream_is_detected() {
    let reader = || "from the start".to_owned();
    let gap = violations_after(|history| {
        history.streams[0].items.remove(1);
    });
    assert_eq!(gap, [Violation::Gap { reader: reader(), expected: 2, found: 3 }]);
    let never_sent = violations_after(|history| history.streams[1].since = 2);
    assert_eq!(never_sent, [Violation::Gap { reader: "from the middle".to_owned(), expected: 3, found: 4 }]);
}

#[test]
fn repeated_event_in_a_stream_is_detected() {
    let repeated = violations_after(|history| {
        let again = history.streams[0].items[2].clone();
        history.streams[0].items.insert(3, again);
    });
    assert_eq!(repeated, [Violation::Repeated { reader: "from the start".to_owned(), expected: 4, found: 3 }]);
}

#[test]
fn reordered_stream_is_detected() {
    let reader = || "from the start".to_owned();
    let reordered = violations_after(|history| history.streams[0].items.swap(1, 2));
    assert!(reordered.contains(&Violation::Gap { reader: reader(), expected: 2, found: 3 }), "{reordered:?}");
    assert!(reordered.contains(&Violation::Repeated { reader: reader(), expected: 4, found: 2 }), "{reordered:?}");
}

#[test]
fn event_that_differs_from_the_journal_is_detected() {
    let differs = violations_after(|history| history.streams[1].items[0] = StreamItem::Event(record(4, "c", (4, 1), "other")));
    assert_eq!(differs, [Violation::StreamDiffers { reader: "from the middle".to_owned(), revision: 4 }]);
}

#[test]
fn wrong_bookmark_is_detected() {
    let reader = || "from the start".to_owned();
    let wrong_bookmark = violations_after(|history| history.streams[0].items[3] = bookmark(4));
    assert_eq!(wrong_bookmark, [Violation::WrongBookmark { reader: reader(), at: 3, named: 4 }]);
    let within = violations_after(|history| history.streams[0].items.insert(2, bookmark(2)));
    assert_eq!(within, [Violation::BookmarkInDecision { reader: reader(), at: 2 }]);
}

#[test]
fn stream_that_ends_early_is_detected() {
    let short = violations_after(|history| history.streams[1].items.truncate(1));
    assert_eq!(short, [Violation::EndMissing { reader: "from the middle".to_owned(), at: 4, head: 5 }]);
    let gone = json!({ "item": "gone", "floor": "1-5", "hint": "" });
    let gone: StreamItem = serde_json::from_value(gone).expect("the end of a stream");
    let ended = violations_after(|history| history.streams[0].items.push(gone));
    assert_eq!(ended, [Violation::StreamEnded { reader: "from the start".to_owned(), at: 5 }]);
}
