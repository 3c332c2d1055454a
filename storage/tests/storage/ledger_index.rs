//! The index of the journal finds what a search of all records finds, however it was built.

use std::collections::BTreeSet;
use std::sync::Arc;

use bursar_domain::{Record, Revision, SiteId, Wording, index};
use bursar_storage::engine::{MemoryEngine, Space};
use bursar_storage::envelope::{self, Kind};
use bursar_storage::ledger::Selection;

use crate::common::history_builder::{Decided, history};
use crate::common::test_entries::{TestCommand, TestEntry};
use crate::common::{Replica, contents, replace};

fn random_history() -> Vec<Decided> {
    history(&Vec::from_iter((0..400).map(|seed| TestEntry::Any { seed })))
}

/// Commits like a node, which adds to the index.
fn apply(replica: &mut Replica, decisions: &[Decided]) {
    for Decided { records, applied, .. } in decisions {
        let entries: Vec<_> = records.iter().map(|sealed| index::evolve(&mut replica.state, sealed)).collect();
        replica.ledger.commit(records, applied).expect("commit");
        replica.ledger.add_to_index(&entries).expect("add to the index");
        replica.applied = applied.clone();
    }
}

fn catch_up(replica: &Replica) {
    let mut next = replica.ledger.indexer(replica.ledger.head()).expect("start the indexer");
    while let Some(indexer) = next {
        next = indexer.step().expect("index records");
    }
}

/// All revisions of a selection, read in pages of three. `None` if the index is behind.
fn selected(replica: &Replica, selection: Selection) -> Option<Vec<Revision>> {
    let (mut all, mut upto) = (Vec::new(), replica.ledger.head());
    loop {
        let page = replica.ledger.index().select(selection, upto, 3, usize::MAX).expect("read the index")?;
        all.extend(page.records.iter().map(|record| record.revision));
        match all.last() {
            Some(last) if !page.is_complete => upto = Revision(last.0 - 1),
            _ => return Some(all),
        }
    }
}

fn assert_matches_journal(replica: &Replica, history: &[Decided]) {
    let all = history.iter().flat_map(|decided| &decided.records).map(|sealed| &sealed.record);
    let retained: Vec<_> = all.clone().filter(|record| record.revision > replica.ledger.floor()).collect();
    let searched = |matches: &dyn Fn(&Record) -> bool| {
        Some(Vec::from_iter(retained.iter().rev().filter(|record| matches(record)).map(|record| record.revision)))
    };
    assert_eq!(selected(replica, Selection::Notable), searched(&|record| !record.event.is_routine()));
    for object in all.flat_map(|record| record.event.objects()).collect::<BTreeSet<_>>() {
        for with_routine in [false, true] {
            let matches =
                |record: &Record| record.event.objects().contains(&object) && (with_routine || !record.event.is_routine());
            assert_eq!(selected(replica, Selection::Of { object, with_routine }), searched(&matches), "{object}");
        }
    }

    let mut state = bursar_domain::State::default();
    let entries = history.iter().flat_map(|decided| &decided.records).map(|sealed| index::evolve(&mut state, sealed));
    let edits = entries.filter_map(|entry| Some((entry.revision, entry.former_values?)));
    let revisions: Vec<_> = retained.iter().map(|record| record.revision).collect();
    let expected = edits.filter(|(revision, _)| *revision > replica.ledger.floor()).collect();
    assert_eq!(replica.ledger.index().former_values(&revisions), Ok(expected));
}

#[test]
fn index_has_the_entries_of_all_segments() {
    let (history, (mut replica, _)) = (random_history(), Replica::in_memory());
    for part in history.chunks(70) {
        replica.checkpoint();
        apply(&mut replica, part);
    }
    assert_matches_journal(&replica, &history);
}

#[test]
fn start_indexes_the_records_after_the_checkpoint() {
    let (history, (mut replica, engine)) = (random_history(), Replica::in_memory());
    apply(&mut replica, &history[..200]);
    replica.checkpoint();
    apply(&mut replica, &history[200..]);
    replica.ledger.sync().expect("sync");

    let restarted = Replica::open(Arc::new(engine.crash_keeping(0))).expect("open");
    assert_matches_journal(&restarted, &history);
}

#[test]
fn journal_of_an_older_version_is_indexed_while_it_grows() {
    // given a version without an index, which has raised the floor
    let (history, (mut replica, engine)) = (random_history(), Replica::in_memory());
    replica.commit(&history[..300]);
    replica.checkpoint();
    replica.ledger.raise_floor(history[100].applied.revision).expect("raise the floor");
    let mut replica = Replica::open(Arc::new(engine)).expect("open");
    apply(&mut replica, &history[300..320]);
    assert_eq!(selected(&replica, Selection::Notable), None);
    // when
    catch_up(&replica);
    apply(&mut replica, &history[320..]);
    // then
    assert_matches_journal(&replica, &history);
}

/// A site that is created as `site 7`, and gets the latencies 1 to 3.
fn edited_site() -> Vec<Decided> {
    let edits = (1..=3).map(|latency_ms| TestCommand::EditSite { site: 1, latency_ms });
    history(&Vec::from_iter([TestCommand::CreateSite { name: 7 }].into_iter().chain(edits).map(TestEntry::TestCommand)))
}

#[test]
fn floor_deletes_the_entries_below_it() {
    let (history, (mut replica, engine)) = (edited_site(), Replica::in_memory());
    let stored = |engine: &MemoryEngine| {
        let values = contents(engine, Space::LedgerState).into_iter().filter(|(key, _)| key.starts_with(b"index/"));
        values.map(|(_, value)| value.len()).sum::<usize>()
    };
    apply(&mut replica, &history);
    replica.checkpoint();
    let (before, head) = (stored(&engine), replica.ledger.head());

    replica.ledger.raise_floor(Revision(head.0 - 1)).expect("raise the floor");
    assert_matches_journal(&replica, &history);
    assert!((1..before).contains(&stored(&engine)));
    replica.ledger.raise_floor(head).expect("raise the floor");
    assert_eq!(stored(&engine), 0);
}

#[test]
fn former_name_survives_a_restart() {
    let mut fleet = bursar_testing::Fleet::new(0, 0);
    let (site, name) = (SiteId(1), Some("Cork".to_owned()));
    fleet.run(bursar_testing::ADMINISTRATOR, bursar_domain::site::Command::Edit { site, name, expected_latency_ms: None });
    let (state, records) = (fleet.ledger.state, fleet.ledger.journal);
    let (renamed, (mut replica, engine)) = (state.revision(), Replica::in_memory());
    let applied = bursar_storage::ledger::Applied { revision: renamed, head: state.head(), ..Default::default() };
    apply(&mut replica, &[Decided { records, applied, state }]);
    replica.checkpoint();

    let restarted = Replica::open(Arc::new(engine)).expect("open");
    let former = restarted.ledger.index().former_labels(renamed);
    let names = [renamed, renamed.next()].map(|revision| Wording::of(&restarted.state).at(&former, revision).describe(site));
    assert_eq!(names, ["site “Dublin”", "site “Cork”"]);
}

#[test]
fn verification_finds_a_damaged_index() {
    let (mut replica, engine) = Replica::in_memory();
    apply(&mut replica, &edited_site());
    replica.checkpoint();
    let (key, value) =
        contents(&engine, Space::LedgerState).into_iter().find(|(key, _)| key.starts_with(b"index/")).expect("a track");
    replace(&engine, Space::LedgerState, &key, value[..value.len() - 1].to_vec());
    let error = replica.ledger.verify(&mut |_| {}).expect_err("the value is truncated");
    assert!(error.to_string().starts_with("the index of the journal is damaged"), "{error}");
}

#[test]
fn index_of_a_newer_version_is_built_again() {
    let (history, (mut replica, engine)) = (random_history(), Replica::in_memory());
    for part in history.chunks(70) {
        apply(&mut replica, part);
        replica.checkpoint();
    }
    for (key, _) in contents(&engine, Space::LedgerState).into_iter().filter(|(key, _)| key.starts_with(b"index")) {
        replace(&engine, Space::LedgerState, &key, envelope::seal(Kind::Index, 2, b"another layout"));
    }
    let restarted = Replica::open(Arc::new(engine)).expect("open");
    catch_up(&restarted);
    assert_matches_journal(&restarted, &history);
}
