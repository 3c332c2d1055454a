//! Released feature levels are frozen. Machines of different versions work together at such a level, so none of them may write
//! anything that the release cannot read. A new command, event or other variant needs a new level.
//!
//! The other tests of the corpus prove that the code matches its files. These tests prove that the files, and the levels of the
//! commands, match those of the release.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use bursar_domain::{Hash, Level, Sealed, State, Submission, encoding::decode, evolve};

use super::{
    files::{HISTORIES, folder, split_items},
    read,
};
use crate::specimens;

/// The newest level that a release supports.
const FROZEN: Level = Level::SIXTH;
/// The corpus of that release: the first 16 digits of each file's BLAKE3 hash, and its path.
const RELEASED_FILES: &str = include_str!("../../../../tests/released/713f71b/corpus.txt");
/// The commands of that release: the level of each specimen, and its name.
const RELEASED_COMMANDS: &str = include_str!("../../../../tests/released/713f71b/command_levels.txt");

#[test]
fn released_files_are_unchanged() {
    for (path, hash) in by_name(RELEASED_FILES) {
        assert!(Hash::of(&read(path)).to_string().starts_with(hash), "{path} was released and must not change");
    }
}

#[test]
fn corpus_grows_only_with_a_new_level() {
    let released = by_name(RELEASED_FILES);
    let added: Vec<_> = corpus_paths().into_iter().filter(|path| !released.contains_key(path.as_str())).collect();
    assert!(added.is_empty() || Level::SUPPORTED > FROZEN, "{FROZEN} is frozen: add a level for {added:?}");
}

#[test]
fn released_levels_keep_their_commands() {
    let level_of = |bytes: &[u8]| decode::<Submission>(bytes).expect("a submission").command.level();
    let current: BTreeSet<_> = specimens::commands()
        .into_iter()
        .map(|specimen| (specimen.variant, level_of(&specimen.bytes)))
        .filter(|(_, level)| *level <= FROZEN)
        .collect();
    let released: BTreeSet<_> =
        by_name(RELEASED_COMMANDS).into_iter().map(|(name, level)| (name, Level(level.parse().expect("a level")))).collect();
    let differing: Vec<_> = current.symmetric_difference(&released).collect();
    assert!(differing.is_empty(), "the commands up to {FROZEN} differ from those of the release: {differing:?}");
}

#[test]
fn new_events_are_recorded_only_at_a_new_level() {
    let released = by_name(RELEASED_FILES);
    let new_events = specimens::events().into_iter().filter(|event| !released.contains_key(event.path().as_str()));
    let new_kinds: BTreeSet<_> = new_events.map(|event| event.variant).collect();
    // Each kind of event is in one of the journals.
    for [_, journal, _] in HISTORIES {
        let (bytes, mut state) = (read(journal), State::default());
        for item in split_items(&bytes) {
            let sealed = Sealed::open(item.to_vec()).expect("valid record");
            evolve(&mut state, &sealed);
            let (kind, level) = (sealed.record.event.kind(), state.level());
            assert!(level > FROZEN || !new_kinds.contains(kind), "{journal}: {kind} is recorded at {level}, which is frozen");
        }
    }
}

/// Parses lines that consist of a value and a name.
fn by_name(lines: &str) -> BTreeMap<&str, &str> {
    lines.lines().map(|line| line.split_once("  ").expect("a value and a name")).map(|(value, name)| (name, value)).collect()
}

/// The paths of all files within the corpus.
fn corpus_paths() -> Vec<String> {
    let (mut paths, mut pending) = (Vec::new(), vec![folder()]);
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(&path).expect("corpus directory").map(|entry| entry.expect("corpus entry").path()));
        } else {
            paths.push(path.strip_prefix(folder()).expect("a path within the corpus").display().to_string());
        }
    }
    paths
}
