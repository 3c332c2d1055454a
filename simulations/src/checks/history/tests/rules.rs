//! A correct history, written by hand, and each way in which a history can be wrong.

use bursar_domain::{Command, Effect, Hash, ObjectRef, Revision, Sealed, SiteId, decide, requests, seal, site};

use super::{
    super::{
        Change, Client, History, Limits, Moment, Operation, Read, ReadConsistency, ReturnedObject, Undecided, Violation, Write,
        WriteEnd, WriteResponse,
    },
    authority::{ADMINISTRATOR, Authority, FOUNDED, key, site_submission},
};

const ALPHA: ObjectRef = ObjectRef::Site(SiteId(1));
const GAMMA: ObjectRef = ObjectRef::Site(SiteId(2));

/// The revision of the nth change after the founding of the cluster.
const fn nth(number: u64) -> Revision {
    Revision(FOUNDED + number)
}

/// Five requests: `a` creates a site, `b` renames it, `c` creates another one, `d` renames that and gets no response, `e` removes
/// the first.
fn authority() -> Authority {
    let mut authority = Authority::founded();
    let name = |site, name: &str| site::Command::Edit { site: SiteId(site), name: Some(name.into()), expected_latency_ms: None };
    let make = |name: &str| site::Command::Create { name: name.into(), expected_latency_ms: 2 };
    for (request, command) in [
        ("a", make("alpha")),
        ("b", name(1, "beta")),
        ("c", make("gamma")),
        ("d", name(2, "delta")),
        ("e", site::Command::Remove { site: SiteId(1) }),
    ] {
        assert!(authority.submit(site_submission(request, command)).outcome.is_ok());
    }
    authority
}

fn journal() -> Vec<Sealed> {
    authority().ledger.journal
}

fn returned(name: &str, version: Revision) -> Option<ReturnedObject> {
    Some(ReturnedObject { version, name: Some(name.into()) })
}

fn wrote(request: &str, called: u64, change: Change, end: WriteEnd) -> Write {
    Write { client: Client(1), called: Moment(called), actor: ADMINISTRATOR, request: key(request), change, end }
}

fn done(at: u64, effect: Effect, object: ObjectRef, shown: Revision, returned: Option<ReturnedObject>) -> WriteEnd {
    WriteEnd::Done(WriteResponse { at: Moment(at), effect, object, shown, returned })
}

fn make(name: &str) -> Change {
    Change::Make { name: name.into() }
}

fn rename(object: ObjectRef, name: &str) -> Change {
    Change::Rename { object, name: name.into() }
}

fn read(object: ObjectRef, (called, at): (u64, u64), shown: Revision, returned: Option<ReturnedObject>) -> Read {
    let consistency = ReadConsistency::Linearizable;
    Read { client: Client(2), called: Moment(called), object, consistency, at: Moment(at), shown, returned }
}

fn correct_history() -> History {
    let refused = WriteEnd::Refused { at: Moment(95), code: "not_found".into(), shown: Some(nth(5)) };
    let same = || Change::Other("set the latency of site 2".into());
    History {
        writes: vec![
            wrote("a", 10, make("alpha"), done(20, Effect::Created, ALPHA, nth(1), returned("alpha", nth(1)))),
            wrote("b", 30, rename(ALPHA, "beta"), done(60, Effect::Changed, ALPHA, nth(3), returned("beta", nth(2)))),
            // Concurrent with b, and ordered after it.
            wrote("c", 40, make("gamma"), done(50, Effect::Created, GAMMA, nth(3), None)),
            wrote("d", 70, rename(GAMMA, "delta"), WriteEnd::Unknown),
            wrote("e", 75, Change::Remove { object: ALPHA }, done(80, Effect::Removed, ALPHA, nth(5), None)),
            wrote("f", 90, rename(ALPHA, "zeta"), refused),
            // Never arrived.
            wrote("g", 90, rename(GAMMA, "eta"), WriteEnd::Unknown),
            // Changed nothing.
            wrote("h", 91, same(), done(92, Effect::Unchanged, GAMMA, nth(5), returned("delta", nth(4)))),
        ],
        reads: vec![
            read(ALPHA, (5, 8), nth(0), None),
            read(ALPHA, (21, 35), nth(1), returned("alpha", nth(1))),
            // Sent before b was acknowledged: both names are valid.
            read(ALPHA, (45, 65), nth(2), returned("beta", nth(2))),
            read(GAMMA, (66, 72), nth(3), returned("gamma", nth(3))),
            read(GAMMA, (81, 85), nth(5), returned("delta", nth(4))),
            read(ALPHA, (81, 85), nth(5), None),
            Read {
                consistency: ReadConsistency::Stale { min_revision: None },
                ..read(ALPHA, (86, 87), nth(1), returned("alpha", nth(1)))
            },
            Read {
                consistency: ReadConsistency::Stale { min_revision: Some(nth(3)) },
                ..read(GAMMA, (86, 87), nth(3), returned("gamma", nth(3)))
            },
        ],
    }
}

/// Changes the correct history or its journal, and returns the violations that the journal check reports.
fn found(change: impl FnOnce(&mut History, &mut Vec<Sealed>)) -> Vec<Violation> {
    let (mut history, mut journal) = (correct_history(), journal());
    change(&mut history, &mut journal);
    history.violations(&journal)
}

fn response(history: &mut History, write: usize) -> &mut WriteResponse {
    match &mut history.writes[write].end {
        WriteEnd::Done(response) => response,
        other => panic!("{other:?}"),
    }
}

fn boxed_write(history: &History, write: usize) -> Box<Write> {
    Box::new(history.writes[write].clone())
}

#[test]
fn correct_history_passes_both_checks() {
    assert_eq!(found(|_, _| {}), []);
    let searched = correct_history().search(&journal(), Limits::default());
    assert_eq!((searched.linearizable, searched.violations, searched.undecided), (2, vec![], vec![]));
}

#[test]
fn broken_journal_is_the_only_violation_reported() {
    let gap = found(|_, journal| drop(journal.remove(6)));
    assert_eq!(gap, [Violation::JournalBroken { entry: 7, found: nth(4) }]);
    let unchained = found(|_, journal| journal[6].record.previous = Hash::ZERO);
    assert_eq!(unchained, [Violation::JournalBroken { entry: 7, found: nth(3) }]);
    let split = found(|_, journal| journal[6].record.decision.first = nth(2));
    assert_eq!(split, [Violation::JournalBroken { entry: 7, found: nth(3) }]);
    // The founding consists of two records.
    let cut_off = found(|history, journal| {
        *history = History::default();
        journal.truncate(1);
    });
    assert_eq!(cut_off, [Violation::JournalBroken { entry: 1, found: Revision(1) }]);
}

#[test]
fn lost_write_is_reported() {
    let lost = wrote("z", 96, rename(GAMMA, "iota"), done(97, Effect::Changed, GAMMA, nth(5), None));
    let violations = found(|history, _| history.writes.push(lost.clone()));
    assert_eq!(violations, [Violation::Lost { write: Box::new(lost) }]);
}

/// The records of a ledger that has forgotten its requests and carries one out again.
fn carried_out_again(authority: &Authority, request: usize, later_ms: u64) -> Vec<Sealed> {
    let mut proposal = authority.proposals[request].clone();
    proposal.time = proposal.time.plus_ms(later_ms);
    let mut forgotten = proposal.clone();
    forgotten.submission.request = key("forgotten");
    forgotten.submission.command = Command::Site(site::Command::Create { name: "again".into(), expected_latency_ms: 1 });
    let state = &authority.ledger.state;
    seal(state, &proposal, &decide(state, &forgotten))
}

#[test]
fn repeated_request_is_reported_within_its_retention() {
    const HOUR_MS: u64 = 3_600_000;
    let authority = authority();
    // a was acknowledged, d was not. They are the third and the sixth proposal.
    for (request, index, first) in [("a", 2, nth(1)), ("d", 5, nth(4))] {
        let violations = found(|_, journal| journal.extend(carried_out_again(&authority, index, 1_000)));
        let applied_twice = Violation::AppliedTwice { actor: ADMINISTRATOR, request: key(request), first, again: nth(6) };
        assert_eq!(violations, [applied_twice]);
        assert_eq!(found(|_, journal| journal.extend(carried_out_again(&authority, index, HOUR_MS))), []);
    }
}

#[test]
fn request_may_repeat_after_its_eviction() {
    let mut authority = authority();
    let last = authority.proposals.len() - 1;
    for number in 1..=requests::GIVEN.per_actor {
        let latency = u32::try_from(number).expect("it fits");
        let edit = site::Command::Edit { site: SiteId(2), name: None, expected_latency_ms: Some(latency + 2) };
        assert!(!authority.submit(site_submission(&format!("edit-{number}"), edit)).repeated);
        if number + 1 < requests::GIVEN.per_actor {
            continue;
        }
        let remembered = decide(&authority.ledger.state, &authority.proposals[last]).repeated;
        assert_eq!(remembered, number < requests::GIVEN.per_actor);
        let mut journal = authority.ledger.journal.clone();
        journal.extend(carried_out_again(&authority, last, 0));
        assert_eq!(correct_history().violations(&journal).len(), usize::from(remembered), "after {number} others");
    }
}

#[test]
fn response_that_differs_from_the_journal_is_reported() {
    for change in
        [|response: &mut WriteResponse| response.object = GAMMA, |response: &mut WriteResponse| response.effect = Effect::Removed]
    {
        let mut history = correct_history();
        response(&mut history, 1).returned = None;
        change(response(&mut history, 1));
        let write = boxed_write(&history, 1);
        let otherwise = Violation::WrongResponse { write, revision: nth(2), recorded: "changed site 1".into() };
        assert_eq!(history.violations(&journal()), [otherwise]);
    }
}

#[test]
fn refusal_of_a_committed_write_is_reported() {
    let mut history = correct_history();
    history.writes[3].end = WriteEnd::Refused { at: Moment(78), code: "not_found".into(), shown: None };
    let done = Violation::RefusedButApplied { write: boxed_write(&history, 3), revision: nth(4) };
    assert_eq!(history.violations(&journal()), [done]);
}

#[test]
fn response_without_its_own_write_is_reported() {
    let mut history = correct_history();
    response(&mut history, 2).shown = nth(2);
    let hidden = Violation::ResponseWithoutWrite { write: boxed_write(&history, 2), revision: nth(3) };
    assert_eq!(history.violations(&journal()), [hidden]);
}

#[test]
fn write_with_another_effect_is_reported() {
    for (write, revision, found) in [(0, nth(1), "alpha"), (1, nth(2), "beta"), (3, nth(4), "delta")] {
        let mut history = correct_history();
        match &mut history.writes[write].change {
            Change::Make { name } | Change::Rename { name, .. } => *name = "something else".into(),
            other => panic!("{other}"),
        }
        let altered = Violation::WrongEffect { write: boxed_write(&history, write), revision, found: returned(found, revision) };
        assert_eq!(history.violations(&journal()), [altered]);
    }
    let mut history = correct_history();
    let Change::Remove { object } = &mut history.writes[4].change else { panic!("e removes") };
    *object = GAMMA;
    let altered = Violation::WrongEffect { write: boxed_write(&history, 4), revision: nth(5), found: returned("delta", nth(4)) };
    assert_eq!(history.violations(&journal()), [altered]);
}

#[test]
fn write_ordered_before_an_earlier_response_is_reported() {
    // A read that ended before c was sent shows the state after c.
    let early = read(GAMMA, (36, 39), nth(3), returned("gamma", nth(3)));
    let mut history = correct_history();
    history.reads = vec![early.clone()];
    let write = boxed_write(&history, 2);
    let disordered = Violation::OutOfOrder { write, revision: nth(3), before: (&early).into() };
    assert_eq!(history.violations(&journal()), [disordered]);
    // The same applies to stale reads, and to writes without a response.
    let early = Read {
        consistency: ReadConsistency::Stale { min_revision: None },
        ..read(GAMMA, (67, 69), nth(4), returned("delta", nth(4)))
    };
    history.reads = vec![early.clone()];
    let write = boxed_write(&history, 3);
    let disordered = Violation::OutOfOrder { write, revision: nth(4), before: (&early).into() };
    assert_eq!(history.violations(&journal()), [disordered]);
}

#[test]
fn stale_read_is_reported() {
    let stale = read(ALPHA, (66, 67), nth(2), returned("beta", nth(2)));
    let history = |read: &Read| {
        let mut history = correct_history();
        history.reads.push(read.clone());
        history
    };
    let before = Operation::from(&correct_history().writes[1]);
    let violation = Violation::Stale { read: Box::new(stale.clone()), before };
    assert_eq!(history(&stale).violations(&journal()), [violation]);
    // The search compares only names, and the name was unchanged.
    assert_eq!(history(&stale).search(&journal(), Limits::default()).violations, []);
    // A request that is sent at the same moment as a response counts as concurrent.
    let in_time = Read { called: Moment(50), ..stale };
    assert_eq!(history(&in_time).violations(&journal()), []);
}

#[test]
fn read_older_than_a_previous_read_is_reported() {
    let mut history = correct_history();
    let older = read(GAMMA, (88, 89), nth(4), returned("delta", nth(4)));
    history.reads.push(older.clone());
    let violations = history.violations(&journal());
    assert!(matches!(&violations[..], [Violation::Stale { read, .. }] if **read == older), "{violations:?}");
}

#[test]
fn stale_read_below_the_requested_revision_is_reported() {
    let mut history = correct_history();
    history.reads[7].consistency = ReadConsistency::Stale { min_revision: Some(nth(4)) };
    let older = Violation::OlderThanRequested { read: Box::new(history.reads[7].clone()) };
    assert_eq!(history.violations(&journal()), [older]);
}

#[test]
fn revision_beyond_the_journal_is_reported() {
    let mut history = correct_history();
    history.reads[4].shown = nth(6);
    let never = Violation::UnknownRevision { operation: (&history.reads[4]).into(), head: nth(5) };
    let violations = history.violations(&journal());
    assert!(violations.contains(&never), "{violations:?}");
    let mut history = correct_history();
    response(&mut history, 7).shown = nth(6);
    let never = Violation::UnknownRevision { operation: (&history.writes[7]).into(), head: nth(5) };
    assert_eq!(history.violations(&journal()), [never]);
}

#[test]
fn object_that_differs_from_the_state_is_reported() {
    // Another name, another version, an object that should not exist, and a missing object.
    for (at, wrong) in [(1, returned("beta", nth(1))), (1, returned("alpha", nth(2))), (5, returned("beta", nth(2))), (1, None)] {
        let mut history = correct_history();
        let expected = history.reads[at].returned.clone();
        history.reads[at].returned = wrong;
        let violation = Violation::WrongObject { operation: (&history.reads[at]).into(), expected };
        assert_eq!(history.violations(&journal()), [violation]);
    }
    let mut history = correct_history();
    response(&mut history, 1).returned = returned("alpha", nth(1));
    let violation = Violation::WrongObject { operation: (&history.writes[1]).into(), expected: returned("beta", nth(2)) };
    assert_eq!(history.violations(&journal()), [violation]);
}

#[test]
fn non_linearizable_names_are_reported_minimally() {
    let mut history = correct_history();
    history.reads.push(read(ALPHA, (61, 62), nth(1), returned("alpha", nth(1))));
    let searched = history.search(&journal(), Limits::default());
    assert_eq!(searched.linearizable, 1);
    let text = searched.violations.iter().map(Violation::to_string).collect::<Vec<_>>().join("\n");
    let expected = "\
the names of site 1 are not linearizable:
  client 1 at 0.000000010 s: make “alpha” (request a of token 1), done at 0.000000020 s: Created site 1, revision 5 shown, “alpha” of revision 5
  client 1 at 0.000000030 s: rename site 1 to “beta” (request b of token 1), done at 0.000000060 s: Changed site 1, revision 7 shown, “beta” of revision 6
  client 2 at 0.000000061 s: read site 1, answered at 0.000000062 s: revision 5 shown, “alpha” of revision 5";
    assert_eq!(text, expected);
}

#[test]
fn name_that_was_never_written_is_not_linearizable() {
    let mut history = correct_history();
    history.writes.retain(|write| write.request != key("d"));
    assert_eq!(history.search(&journal(), Limits::default()).violations, [], "the journal contains the write");
    let made_up = read(GAMMA, (88, 89), nth(5), returned("made up", nth(5)));
    history.reads.push(made_up.clone());
    let expected = Violation::NotLinearizable { object: GAMMA, operations: vec![(&made_up).into()] };
    assert_eq!(history.search(&journal(), Limits::default()).violations, [expected]);
}

#[test]
fn undecided_search_is_reported_separately() {
    let few = Limits { operations_max: 5, ..Limits::default() };
    let searched = correct_history().search(&journal(), few);
    let undecided = Undecided { object: ALPHA, operations: 8, steps: 0 };
    assert_eq!((searched.undecided, searched.violations), (vec![undecided], vec![]));
    assert_eq!(undecided.to_string(), "UNKNOWN: undecided after 0 steps whether the 8 operations on site 1 are linearizable");
}

#[test]
fn violation_lists_the_operations_involved() {
    let mut history = correct_history();
    history.reads = vec![read(GAMMA, (36, 39), nth(3), returned("gamma", nth(3)))];
    let reported: Vec<_> = history.violations(&journal()).iter().map(Violation::to_string).collect();
    let expected = "out of order: client 1 at 0.000000040 s: make “gamma” (request c of token 1), done at 0.000000050 s: \
                    Created site 2, revision 7 shown; it was applied at revision 7, but sent after client 2 at \
                    0.000000036 s: read site 2, answered at 0.000000039 s: revision 7 shown, “gamma” of revision 7";
    assert_eq!(reported, [expected]);
}
