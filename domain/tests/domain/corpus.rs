//! Tests that data of all releases can still be read, leads to the same decisions, and is encoded in the same way.
//!
//! `cargo run -p bursar-domain --example corpus` adds missing files and never changes existing ones. The tests only read.

#[path = "../common/corpus.rs"]
#[allow(dead_code, reason = "the example uses the functions for writing")]
mod files;
mod frozen;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    process::Command,
};

use bursar_domain::{
    Event, Level, Proposal, Rejection, Sealed, State,
    encoding::{Kind, decode, encode},
    evolve, invariants,
    nouns::Counters,
    operation::Operation,
    state::Header,
};
use bursar_testing::Ledger;
use files::{HISTORIES, JOURNAL, SUMMARY, folder, split_items, summary};

use crate::specimens::{self, Specimen};

fn read(path: &str) -> Vec<u8> {
    let file = folder().join(path);
    fs::read(&file).unwrap_or_else(|error| {
        panic!("{}: {error}; add missing files with `cargo run -p bursar-domain --example corpus`", file.display())
    })
}

#[test]
fn every_variant_matches_its_corpus_file() {
    for specimen in specimens::all() {
        let path = specimen.path();
        let bytes = read(&path);
        let reading = (specimen.read)(&bytes).unwrap_or_else(|error| panic!("{path}: {error}"));
        assert_eq!(reading.variant, specimen.variant, "{path} contains another variant");
        assert!(reading.reencoded == bytes, "the encoding of {path} has changed");
        assert!(specimen.bytes == bytes, "the specimen for {path} has changed");
    }
}

#[test]
fn every_corpus_file_is_read_and_encoded_unchanged() {
    let readers: BTreeMap<_, _> = specimens::all().into_iter().map(|specimen| (specimen.family, specimen)).collect();
    let mut files = 0;
    for entry in fs::read_dir(folder()).expect("corpus directory").map(|entry| entry.expect("corpus entry")) {
        if !entry.file_type().expect("file type").is_dir() {
            continue;
        }
        let family = entry.file_name().into_string().expect("family name");
        let reader = readers.get(family.as_str()).unwrap_or_else(|| panic!("no specimen for family {family}"));
        for file in fs::read_dir(entry.path()).expect("family directory").map(|file| file.expect("corpus file")) {
            let bytes = fs::read(file.path()).expect("readable corpus file");
            let reading = (reader.read)(&bytes).unwrap_or_else(|error| panic!("{}: {error}", file.path().display()));
            assert!(reading.reencoded == bytes, "the encoding of {} has changed", file.path().display());
            files += 1;
        }
    }
    assert!(files >= specimens::all().len());
}

#[test]
fn every_kind_of_encoding_is_in_the_corpus() {
    let covered: BTreeSet<_> = specimens::all().iter().map(|specimen| specimen.bytes[0]).collect();
    assert_eq!(covered, Kind::ALL.iter().map(|kind| *kind as u8).collect());
}

#[test]
fn specimens_have_distinct_files() {
    let all = specimens::all();
    let paths: BTreeSet<_> = all.iter().map(Specimen::path).collect();
    assert_eq!(paths.len(), all.len());
}

/// Replays a journal of the corpus and checks every record.
fn replay(journal: &str) -> State {
    let bytes = read(journal);
    let mut state = State::default();
    for item in split_items(&bytes) {
        let sealed = Sealed::open(item.to_vec()).unwrap_or_else(|error| panic!("{journal}: {error}"));
        assert!(encode(&sealed.record) == item, "the encoding of a record has changed");
        evolve(&mut state, &sealed);
    }
    state
}

/// The summary of a journal's state. The release that wrote [`JOURNAL`] raised the level to the third one before there were rules
/// for it, so its state had nothing that these rules add.
fn summary_of(journal: &str, state: &State) -> String {
    if journal != JOURNAL {
        return summary(state);
    }
    let as_recorded = |item: Vec<u8>| {
        if let Ok(header) = decode::<Header>(&item) {
            return Some(encode(&Header { next: Counters { role: 1, ..header.next }, ..header }));
        }
        if let Ok(operation) = decode::<Operation>(&item) {
            return Some(encode(&Operation { destination: None, ..operation }));
        }
        (item[0] != Kind::Role as u8).then_some(item)
    };
    summary(&State::import(state.export().filter_map(as_recorded)).expect("valid export"))
}

#[test]
fn journals_lead_to_the_recorded_state() {
    for [_, journal, summary_file] in HISTORIES {
        let state = replay(journal);
        assert_eq!(invariants::violations(&state), []);
        assert_eq!(summary_of(journal, &state), String::from_utf8(read(summary_file)).expect("text"));
    }
}

/// Unlike random histories, the journals have every kind of event.
#[test]
fn journals_build_the_expected_projections() {
    for [_, journal, _] in HISTORIES {
        let bytes = read(journal);
        let records = split_items(&bytes).into_iter().map(|item| Sealed::open(item.to_vec()).expect("valid record"));
        crate::properties::assert_projections_follow(&Vec::from_iter(records), &replay(journal));
    }
}

#[test]
fn all_event_kinds_are_listed() {
    let listed: BTreeSet<_> = Event::kinds().collect();
    let known: BTreeSet<_> = specimens::events().into_iter().map(|event| event.variant).collect();
    assert_eq!(listed, known);
    assert_eq!(listed.len(), Event::kinds().count(), "duplicate event kind");
}

#[test]
fn all_rejection_codes_are_listed() {
    let listed: BTreeSet<_> = Rejection::CODES.iter().copied().collect();
    let known: BTreeSet<_> = specimens::rejections().into_iter().map(|rejection| rejection.variant).collect();
    assert_eq!(listed, known);
    assert_eq!(listed.len(), Rejection::CODES.len(), "duplicate rejection code");
}

#[test]
fn journals_contain_every_event_kind() {
    let open = |item: &[u8]| Sealed::open(item.to_vec()).expect("valid record").record.event.kind();
    let journals = HISTORIES.map(|[_, journal, _]| read(journal));
    let recorded_kinds: BTreeSet<_> = journals.iter().flat_map(|bytes| split_items(bytes)).map(open).collect();
    let missing: Vec<_> =
        specimens::events().into_iter().map(|event| event.variant).filter(|kind| !recorded_kinds.contains(kind)).collect();
    assert!(missing.is_empty(), "the journals do not contain {missing:?}: add a history that does");
}

/// At a given feature level, the same proposals must give the same bytes in every release.
#[test]
fn proposals_are_decided_as_recorded() {
    for [proposals, journal, _] in HISTORIES {
        check_decisions(proposals, journal);
    }
}

fn check_decisions(file: &str, journal: &str) {
    let (proposals, recorded) = (read(file), read(journal));
    let mut ledger = Ledger::default();
    for item in split_items(&proposals) {
        if journal == JOURNAL && ledger.state.level() > Level::FIRST {
            // The release that wrote the history had no rules for higher levels.
            break;
        }
        let proposal = Proposal::decode(item).unwrap_or_else(|error| panic!("{file}: {error}"));
        assert!(proposal.encode() == item, "the encoding of a proposal has changed");
        ledger.put(&proposal);
    }
    let decided: Vec<_> = ledger.journal.iter().map(|sealed| &sealed.bytes[..]).collect();
    let recorded = split_items(&recorded);
    for (position, (decided, recorded)) in decided.iter().zip(&recorded).enumerate() {
        assert!(decided == recorded, "the record of revision {} differs", position + 1);
    }
    assert!(decided.len() == recorded.len() || journal == JOURNAL);
}

/// Runs in the processes of [`journal_replay_is_independent_of_environment`].
#[test]
fn replay_journal_for_another_process() {
    println!("{}", summary_of(JOURNAL, &replay(JOURNAL)));
}

#[test]
fn journal_replay_is_independent_of_environment() {
    // Each process has its own random hash seeds. The time zone and locale are varied here.
    let environments =
        [("UTC", "C"), ("Asia/Kathmandu", "tr_TR.UTF-8"), ("America/St_Johns", "de_DE.ISO-8859-1"), ("Pacific/Apia", "POSIX")];
    let expected = String::from_utf8(read(SUMMARY)).expect("text");
    for (zone, language) in environments {
        let output = Command::new(env::current_exe().expect("path of the test program"))
            .args(["--exact", "corpus::replay_journal_for_another_process", "--nocapture"])
            .env_clear()
            .envs([("TZ", zone), ("LANG", language), ("LC_ALL", language)])
            .output()
            .expect("start the test program");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{printed}");
        assert!(printed.contains(&expected), "under TZ={zone} LANG={language} the journal leads to another state:\n{printed}");
    }
}
