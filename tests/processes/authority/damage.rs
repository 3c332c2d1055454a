//! A flipped bit in any file of a node is detected, or changes nothing.
//!
//! Each test flips one bit in a copy of a stopped node's data directory, then runs the doctor and the node on it. The error must
//! name the file or the store, and the remedy. If there is no error, the data must be the same as before.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use bursar_storage::REBUILD_FROM_QUORUM;
use bursar_testing::{Dice, scaled};
use bursar_wire::{
    events::{EventLine, StreamItem},
    query::EventsQuery,
};

use crate::support::{
    Fleet, TIMEOUT,
    disk::copy_folder,
    durable::{edit_concurrently, write},
    members::NodeAddresses,
    program::{Background, Diagnosis, doctor},
    stderr_of, until,
    write_ahead::batches,
};

const NODE: u64 = 1;
const STORES: [&str; 2] = ["log", "ledger"];
/// The number of revisions after which a checkpoint is due.
const CHECKPOINT_EVERY: u64 = 1_024;
/// The doctor's findings on the stores.
const RAFT_LOG: &str = "log";
const LEDGER: &str = "history";

/// How a flipped bit is reported in a file that the node can do without.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reporting {
    /// The doctor reports it, and the start fails.
    Start,
    /// The doctor reports it, and the start logs a warning. The node runs without the file.
    Warning,
    /// Nothing reports it: only the existence of the file matters.
    None,
}

/// Files of a data directory from init to the first start, besides those of every node.
const BEFORE_THE_FIRST_START: [(&str, Reporting); 4] = [
    ("founding", Reporting::Start),
    ("setup-secret", Reporting::Warning),
    ("license.key", Reporting::Warning),
    ("lock", Reporting::None),
];
/// Files from the first start until there is an administrator; some stay permanently.
const BEFORE_THE_FIRST_ADMINISTRATOR: [(&str, Reporting); 3] =
    [("setup-secret", Reporting::Warning), ("license.key", Reporting::Warning), ("lock", Reporting::None)];
/// Files of a node that joined and was not started yet.
const AFTER_A_JOIN: [(&str, Reporting); 2] = [("members", Reporting::Warning), ("lock", Reporting::None)];
/// Files that every node has.
const OF_EVERY_NODE: [&str; 6] = ["identity.toml", "node.crt", "node.key", "cluster.key", "ca.crt", "bursar.toml"];
/// The number of bits flipped in a file, one at a time.
const FLIPS: usize = 6;

/// A stopped node and the data that it had.
struct UndamagedNode {
    fleet: Fleet,
    history: Vec<EventLine>,
    /// The doctor's findings on the stores.
    raft_log: String,
    ledger: String,
}

/// One flipped bit.
#[derive(Clone, Debug)]
struct Flip {
    /// Relative to the data directory.
    file: PathBuf,
    byte: usize,
    bit: u8,
}

/// The effect of a flipped bit.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Effect {
    /// The doctor or the node reported an error.
    Detected(String),
    /// The data is unchanged.
    Harmless,
    /// The last record of a write-ahead log was dropped, like a record torn by a power failure.
    Truncated,
}

impl UndamagedNode {
    /// A small node: some table files and a write-ahead log in each store.
    async fn small() -> Self {
        Self::with_revisions(0).await
    }

    /// A node with a checkpoint and a long journal before it.
    async fn with_checkpoint() -> Self {
        Self::with_revisions(CHECKPOINT_EVERY).await
    }

    async fn with_revisions(revisions: u64) -> Self {
        let mut fleet = Fleet::single_node().await;
        let client = fleet.client();
        if revisions > 0 {
            fleet.kill(NODE);
            fleet.write_checkpoints_every(CHECKPOINT_EVERY, CHECKPOINT_EVERY);
            fleet.restart(NODE);
            fleet.wait_until_ready(NODE).await;
            edit_concurrently(&client, revisions).await;
            fleet.wait_for_page(NODE, "/metrics", "bursar_raft_checkpoint_index ").await;
        }
        for round in 0..3 {
            for number in 0..10 {
                write(&client, format!("round {round} site {number}")).await;
            }
            fleet.kill(NODE);
            fleet.restart_with_empty_log(NODE, &[]);
            fleet.wait_until_ready(NODE).await;
        }
        for number in 0..10 {
            write(&client, format!("last site {number}")).await;
        }
        let history = history(&fleet).await.expect("the history of an undamaged node");
        fleet.stop(NODE);
        let diagnosis = doctor_on_a_copy(&fleet, &fleet.node(NODE).dir);
        assert!(diagnosis.healthy, "{:?}", diagnosis.problems());
        let finding = |what| diagnosis.of(what).detail.clone();
        let (raft_log, ledger) = (finding(RAFT_LOG), finding(LEDGER));
        println!("undamaged node: {raft_log}; {ledger}");
        Self { fleet, history, raft_log, ledger }
    }

    fn dir(&self) -> &Path {
        &self.fleet.node(NODE).dir
    }

    /// The files of a store, or of the directory itself, whose names match.
    fn files(&self, folder: &str, is_wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
        let names = fs::read_dir(self.dir().join(folder)).expect("a directory").map(|entry| entry.expect("an entry").file_name());
        let mut names: Vec<String> =
            names.map(|name| name.to_string_lossy().into_owned()).filter(|name| is_wanted(name)).collect();
        names.sort();
        names.into_iter().map(|name| Path::new(folder).join(name)).collect()
    }

    fn flips(&self, file: &Path, count: usize) -> Vec<Flip> {
        flips(self.dir(), file, count)
    }

    /// Flips the highest bit of the length field in the first and the last records of a file.
    fn flips_of_lengths(&self, file: &Path) -> Vec<Flip> {
        let bytes = fs::read(self.dir().join(file)).expect("a file");
        let mut begins = vec![0];
        begins.extend(batches(&bytes).into_iter().map(|(_, end)| usize::try_from(end).expect("a file of ordinary size")));
        assert_eq!(begins.pop(), Some(bytes.len()), "the file ends with a record");
        let last = begins.len().saturating_sub(6);
        begins.drain(6.min(last)..last);
        begins.into_iter().map(|begin| Flip { file: file.to_owned(), byte: begin + 5, bit: 7 }).collect()
    }

    /// Flips the bit in two copies; the doctor examines one, and a node runs on the other. Returns an error if a guarantee is
    /// broken.
    async fn examine(&self, flip: &Flip) -> Result<Effect, String> {
        let damaged = |name: &str| flip.copy(self.dir(), &self.fleet.folder().join(name));
        let examined = self.effect_by_doctor(flip, &doctor(&damaged("examined")))?;
        let run = self.effect_by_running(flip, &damaged("run")).await?;
        println!("{flip}: examined: {examined}; run: {run}");
        match (examined, run) {
            (Effect::Detected(problem), _) => Ok(Effect::Detected(problem)),
            (effect, Effect::Harmless) => Ok(effect),
            (effect, run) => Err(format!("the doctor reports {effect}, but the node {run}")),
        }
    }

    fn effect_by_doctor(&self, flip: &Flip, diagnosis: &Diagnosis) -> Result<Effect, String> {
        if let Some(problem) = diagnosis.problems().first() {
            flip.check_error(&problem.detail)?;
            return Ok(Effect::Detected(problem.detail.clone()));
        }
        if self.is_in_last_record(flip) {
            return Ok(Effect::Truncated);
        }
        for (what, expected) in [(RAFT_LOG, &self.raft_log), (LEDGER, &self.ledger)] {
            let found = &diagnosis.of(what).detail;
            if found != expected {
                return Err(format!("the doctor reports a healthy node, but `{found}` instead of `{expected}`"));
            }
        }
        Ok(Effect::Harmless)
    }

    /// A node that runs on the copy must have the complete history, or report the damage and exit.
    async fn effect_by_running(&self, flip: &Flip, copy: &Path) -> Result<Effect, String> {
        let mut run = Background::authority_node(copy);
        let started = until("the node runs or ends", async || run.start_result()).await;
        if started && flip.file.ends_with("bursar.toml") {
            // Operators may edit the settings, so a flip that leaves them valid cannot be detected.
            return Ok(Effect::Harmless);
        }
        if started {
            match history(&self.fleet).await {
                Ok(history) if history.starts_with(&self.history) => return Ok(Effect::Harmless),
                Ok(history) => return Err(format!("the node runs, with {} other events", history.len())),
                Err(error) => println!("{flip}: {error}"),
            }
        }
        let exit_status = tokio::time::timeout(TIMEOUT / 2, run.ended()).await;
        let messages = run.messages();
        if exit_status.is_err() || exit_status.is_ok_and(|status| status.success()) {
            return Err(format!("the node did not exit with an error: {messages}"));
        }
        let error = messages.lines().rev().find(|line| line.starts_with("error: ")).unwrap_or("no error line");
        flip.check_error(error)?;
        Ok(Effect::Detected(error.to_owned()))
    }

    /// Whether the flip is in the last record of a write-ahead log. Nothing after that record shows that it was ever complete.
    fn is_in_last_record(&self, flip: &Flip) -> bool {
        let file = self.dir().join(&flip.file);
        if flip.store().is_none() || file.extension().is_none_or(|extension| extension != "log") {
            return false;
        }
        let ends: Vec<u64> = batches(&fs::read(file).expect("the file")).into_iter().map(|(_, end)| end).collect();
        let begin = ends.iter().rev().nth(1).copied().unwrap_or(0);
        flip.byte as u64 >= begin
    }

    /// Tests bits spread over each of the files.
    async fn examine_files(&self, kind: &str, files: &[PathBuf], flips_each: usize) -> BTreeMap<&'static str, usize> {
        assert!(!files.is_empty(), "{kind}: there is no such file");
        self.examine_flips(kind, files.iter().flat_map(|file| self.flips(file, flips_each)).collect()).await
    }

    /// Tests these flips and counts their effects. The quick tier ends with the first flip that is detected.
    async fn examine_flips(&self, kind: &str, flips: Vec<Flip>) -> BTreeMap<&'static str, usize> {
        let (mut counts, mut violations) = (BTreeMap::new(), Vec::new());
        for flip in flips {
            match self.examine(&flip).await {
                Ok(effect) => *counts.entry(effect.name()).or_insert(0) += 1,
                Err(violation) => violations.push(format!("{flip}: {violation}")),
            }
            if counts.get("detected").is_some_and(|detected| *detected >= scaled(1, usize::MAX)) {
                break;
            }
        }
        println!("{kind}: {counts:?}");
        assert!(violations.is_empty(), "{kind}:\n{}", violations.join("\n"));
        counts
    }
}

impl Flip {
    /// Copies a data directory and flips the bit in the copy.
    fn copy(&self, dir: &Path, copy: &Path) -> PathBuf {
        replace_copy(dir, copy);
        let file = copy.join(&self.file);
        let mut bytes = fs::read(&file).expect("the file");
        bytes[self.byte] ^= 1 << self.bit;
        fs::write(&file, bytes).expect("the file");
        copy.to_owned()
    }

    /// The store that the file belongs to, if any.
    fn store(&self) -> Option<&str> {
        ["log", "ledger"].into_iter().find(|store| self.file.starts_with(store))
    }

    /// The error must name the damaged file or store, and the remedy.
    fn check_error(&self, problem: &str) -> Result<(), String> {
        let file = self.file.file_name().expect("a name").to_string_lossy();
        let (names, remedies) = match self.store() {
            Some("log") => (vec!["/log", "Raft log"], vec![REBUILD_FROM_QUORUM]),
            Some(_) => (vec!["/ledger", "ledger", "journal", "checkpoint", "the state"], vec![REBUILD_FROM_QUORUM]),
            None => (vec![&*file], vec!["restore", "set another", "choose another", "save it as UTF-8"]),
        };
        let has_one_of = |texts: &[&str]| texts.iter().any(|text| problem.contains(text));
        if !has_one_of(&names) {
            return Err(format!("the error names neither the file nor the store: {problem}"));
        }
        if has_one_of(&remedies) { Ok(()) } else { Err(format!("the error does not name a remedy: {problem}")) }
    }
}

impl std::fmt::Display for Flip {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}, byte {}, bit {}", self.file.display(), self.byte, self.bit)
    }
}

impl Effect {
    const fn name(&self) -> &'static str {
        match self {
            Self::Detected(_) => "detected",
            Self::Harmless => "harmless",
            Self::Truncated => "truncated",
        }
    }
}

impl std::fmt::Display for Effect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Detected(problem) => write!(f, "detected: {problem}"),
            Self::Harmless => f.write_str("harmless"),
            Self::Truncated => f.write_str("truncated"),
        }
    }
}

/// Copies a directory, and replaces the previous copy.
fn replace_copy(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).expect("the previous copy");
    }
    copy_folder(from, to);
}

/// Bits spread over a file of a data directory, the same ones in every run.
fn flips(dir: &Path, file: &Path, count: usize) -> Vec<Flip> {
    let bytes = fs::metadata(dir.join(file)).expect("a file").len();
    let bytes = usize::try_from(bytes).expect("a file of ordinary size");
    // RocksDB numbers its files, so seed with the extension, which does not change.
    let kind = file.extension().or(file.file_name()).expect("a name");
    let mut dice = Dice::of(&kind.to_string_lossy());
    let count = count.min(bytes);
    let stratum = |number: usize| bytes * number / count..bytes * (number + 1) / count;
    let flip = |number| Flip { file: file.to_owned(), byte: dice.within(stratum(number)), bit: dice.within(0..8) as u8 };
    (0..count).map(flip).collect()
}

/// Runs the doctor on a copy, so that the original stays unchanged for the tests.
fn doctor_on_a_copy(fleet: &Fleet, dir: &Path) -> Diagnosis {
    let copy = fleet.folder().join("undamaged");
    replace_copy(dir, &copy);
    doctor(&copy)
}

/// All events up to the head, or an error with the number of events received.
async fn history(fleet: &Fleet) -> Result<Vec<EventLine>, String> {
    fleet.wait_until_ready(NODE).await;
    let query = EventsQuery { since: Some("1-0".into()), follow: Some(false), ..EventsQuery::default() };
    let mut reader = fleet.client().events(query);
    let (mut events, mut complete) = (Vec::new(), false);
    loop {
        match reader.next().await {
            Ok(Some(StreamItem::Event(event))) => events.push(event),
            Ok(Some(StreamItem::Bookmark(_))) => complete = true,
            Ok(None) if complete => return Ok(events),
            other => return Err(format!("the stream ended after {} events: {other:?}", events.len())),
        }
    }
}

#[tokio::test]
async fn flipped_bit_in_a_file_of_every_node_is_detected() {
    let node = UndamagedNode::small().await;
    for name in OF_EVERY_NODE {
        let counts = node.examine_files(name, &[name.into()], 16).await;
        assert!(counts.contains_key("detected"), "{name}: nothing was detected");
    }
}

#[tokio::test]
async fn flipped_bit_in_a_write_ahead_log_is_detected() {
    let node = UndamagedNode::small().await;
    for store in STORES {
        let files = node.files(store, |name| name.ends_with(".log"));
        let counts = node.examine_files(&format!("{store}/*.log"), &files, 16).await;
        assert!(counts.contains_key("detected"), "{store}: nothing was detected");
        assert_eq!(counts.get("harmless"), None, "{store}: every byte of a log matters");
    }
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn flipped_bit_in_rocksdb_metadata_is_detected() {
    let node = UndamagedNode::small().await;
    for store in STORES {
        let current = fs::read_to_string(node.dir().join(store).join("CURRENT")).expect("the pointer to the manifest");
        let manifests = [Path::new(store).join(current.trim_end())];
        let mut flips: Vec<Flip> = manifests.iter().flat_map(|file| node.flips(file, 20)).collect();
        // RocksDB treats a length beyond the end of the file as a torn last record.
        flips.extend(manifests.iter().flat_map(|file| node.flips_of_lengths(file)));
        let counts = node.examine_flips(&format!("{store}/MANIFEST-*"), flips).await;
        assert_eq!(counts.keys().collect::<Vec<_>>(), [&"detected"], "{store}: every byte of the manifest matters");
        node.examine_files(&format!("{store}/CURRENT"), &[Path::new(store).join("CURRENT")], 16).await;
        let info_files = node.files(store, |name| ["OPTIONS", "LOG", "IDENTITY"].iter().any(|kind| name.starts_with(kind)));
        node.examine_files(&format!("{store}/OPTIONS-*, LOG, IDENTITY"), &info_files, 2).await;
    }
}

#[tokio::test]
async fn flipped_bit_in_a_table_of_the_log_is_detected() {
    let node = UndamagedNode::small().await;
    let files = node.files("log", |name| name.ends_with(".sst"));
    let counts = node.examine_files("log/*.sst", &files, 12).await;
    assert!(counts.contains_key("detected"), "nothing was detected");
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn flipped_bit_in_a_table_of_the_ledger_is_detected() {
    let node = UndamagedNode::with_checkpoint().await;
    let files = node.files("ledger", |name| name.ends_with(".sst"));
    let counts = node.examine_files("ledger/*.sst", &files, 8).await;
    assert!(counts.contains_key("detected"), "nothing was detected");
}

#[tokio::test]
async fn flipped_bit_in_files_of_init_is_reported_by_the_next_start() {
    let mut fleet = Fleet::single_node_never_started();
    let dir = fleet.node(NODE).dir.clone();
    assert_reported(&fleet, &dir, &BEFORE_THE_FIRST_START).await;
    fleet.restart(NODE);
    let founded = async || fs::read_to_string(&fleet.node(NODE).log).ok()?.contains("cluster initialised").then_some(());
    until("the cluster is founded", founded).await;
    fleet.stop(NODE);
    assert_reported(&fleet, &dir, &BEFORE_THE_FIRST_ADMINISTRATOR).await;
}

#[tokio::test]
async fn flipped_bit_in_files_of_a_join_is_reported_by_first_start() {
    let mut fleet = Fleet::single_node().await;
    let joined = fleet.join("joined", &fleet.invite(3_600)).expect("the machine joins");
    // Otherwise the first node would accept the running copies as the joined node.
    fleet.kill(NODE);
    assert_reported(&fleet, &joined.dir, &AFTER_A_JOIN).await;
}

/// Asserts that a flipped bit in each of these files is reported as expected, and that the data directory contains only
/// these files and those of every node.
async fn assert_reported(fleet: &Fleet, dir: &Path, files: &[(&str, Reporting)]) {
    let mut expected: Vec<_> = files.iter().map(|(file, _)| *file).chain(OF_EVERY_NODE).chain(STORES).collect();
    expected.sort_unstable();
    let entries = fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").file_name());
    let mut names: Vec<_> = entries.map(|name| name.to_string_lossy().into_owned()).collect();
    names.sort_unstable();
    assert_eq!(names, expected, "each file needs a row in the table");
    let undamaged = doctor_on_a_copy(fleet, dir);
    assert!(undamaged.healthy, "{:?}", undamaged.problems());
    for (file, reporting) in files {
        // Bit 5 is the case of a letter, which does not matter in a generated license key.
        let flips = flips(dir, Path::new(file), FLIPS).into_iter().filter(|flip| *file != "license.key" || flip.bit != 5);
        for flip in flips.take(scaled(1, FLIPS)) {
            let diagnosis = doctor(&flip.copy(dir, &fleet.folder().join("examined")));
            if *reporting == Reporting::None {
                assert!(diagnosis.healthy, "{flip}: {:?}", diagnosis.problems());
                continue;
            }
            let problems = diagnosis.problems();
            let message = format!("/{file} is damaged");
            assert!(problems.first().is_some_and(|first| first.detail.contains(&message)), "{flip}: {problems:?}");
            let mut run = Background::authority_node(&flip.copy(dir, &fleet.folder().join("run")));
            let started = until("the node runs or ends", async || run.start_result()).await;
            assert_eq!(started, *reporting == Reporting::Warning, "{flip}: {}", run.messages());
            assert!(run.messages().contains(&message), "{flip}: {}", run.messages());
        }
    }
}

#[tokio::test]
async fn flipped_bit_in_an_unfinished_join_is_reported_by_the_next() {
    let mut fleet = Fleet::single_node().await;
    let token = fleet.invite(3_600);
    fleet.kill(NODE);
    // No node answers the join, so it leaves the file from which the next attempt continues.
    let (addresses, name) = (NodeAddresses::free(fleet.folder()), "joins");
    let interrupted = fleet.try_to_join_for(1, &addresses, name, &token, &[]);
    assert!(stderr_of(&interrupted).contains("no authority node admitted this machine"), "{}", stderr_of(&interrupted));
    let dir = fleet.folder().join(name);
    for flip in flips(&dir, Path::new("joining"), FLIPS) {
        let copy = flip.copy(&dir, &fleet.folder().join("damaged"));
        let refused = stderr_of(&fleet.try_to_join_for(1, &addresses, "damaged", &token, &[]));
        assert!(refused.contains(&format!("{}/joining is damaged", copy.display())), "{flip}: {refused}");
        assert!(refused.contains("join with a new token"), "{flip}: {refused}");
    }
}

/// The existence of the file `removed` marks a removed node; its content does not matter.
#[tokio::test]
async fn flipped_bit_does_not_readmit_a_removed_node() {
    let mut fleet = Fleet::single_node().await;
    fleet.stop(NODE);
    let dir = fleet.node(NODE).dir.clone();
    fs::write(dir.join("removed"), "The cluster has removed this node.\n").expect("a file");
    fs::set_permissions(dir.join("removed"), fs::Permissions::from_mode(0o600)).expect("a file");
    for flip in flips(&dir, Path::new("removed"), 3) {
        let diagnosis = doctor(&flip.copy(&dir, &fleet.folder().join("examined")));
        assert!(diagnosis.of("membership").detail.contains("was removed from the cluster"), "{flip}: {diagnosis:?}");
    }
}
