//! Compares the Raft log with a model, for random operations, restarts and power failures.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bursar_storage::engine::MemoryEngine;
use bursar_storage::log::{Bounds, LogEntry, LogPosition, RaftLog, Vote};
use bursar_testing::scaled;
use proptest::prelude::*;

use crate::support::{Fixture, HookedEngine, InlineWorker, ManualWorker, Memory, STORE, empty_log, entry, position};

/// The expected contents of a log.
#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    term: u64,
    vote: Option<Vote>,
    purged: Option<LogPosition>,
    entries: BTreeMap<u64, LogEntry>,
}

impl Model {
    fn last(&self) -> Option<LogPosition> {
        let last = self.entries.last_key_value();
        last.map(|(_, entry)| entry.position).or(self.purged)
    }

    /// The actual contents of a log.
    fn of(log: &RaftLog, term: u64) -> Self {
        let entries = log.read(0..u64::MAX, u64::MAX).expect("read");
        Model {
            term,
            vote: log.vote(),
            purged: log.bounds().purged,
            entries: entries.into_iter().map(|entry| (entry.position.index, entry)).collect(),
        }
    }
}

/// An operation relative to the current log, so that every random one is valid.
#[derive(Debug, Clone)]
enum Step {
    Append { count: u64, size: usize },
    TruncateLast { count: u64 },
    PurgeFirst { count: u64 },
    SaveVote,
    SaveCommitted,
    Turn,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => (0..4_u64, 0..200_usize).prop_map(|(count, size)| Step::Append { count, size }),
        2 => (0..4_u64).prop_map(|count| Step::TruncateLast { count }),
        2 => (0..4_u64).prop_map(|count| Step::PurgeFirst { count }),
        1 => Just(Step::SaveVote),
        1 => Just(Step::SaveCommitted),
        3 => Just(Step::Turn),
    ];
    prop::collection::vec(step, 1..40)
}

/// Applies an operation to the model and the log. `done` is the callback of the log.
fn apply(step: &Step, model: &mut Model, log: &RaftLog, done: impl FnOnce() + Send + 'static) {
    let done = Box::new(move |outcome: Result<(), _>| {
        outcome.expect("no failure was injected");
        done();
    });
    match *step {
        Step::Append { count, size } => {
            let first = model.last().map_or(1, |last| last.index + 1);
            let entries: Vec<_> = (first..first + count).map(|index| entry(model.term, index, size)).collect();
            model.entries.extend(entries.iter().map(|entry| (entry.position.index, entry.clone())));
            log.append(entries, done);
        }
        Step::TruncateLast { count } => {
            let kept = model.last().map_or(0, |last| last.index).saturating_sub(count);
            model.entries.split_off(&(kept + 1));
            model.term += 1;
            log.truncate_after(Some(kept)).expect("truncate");
        }
        Step::PurgeFirst { count } => {
            let first = model.entries.first_key_value().map(|(index, _)| *index);
            let next = first.or(model.last().map(|last| last.index + 1)).unwrap_or(1);
            let up_to = position(model.term, next + count);
            model.entries = model.entries.split_off(&(up_to.index + 1));
            model.purged = Some(up_to);
            log.purge(up_to).expect("purge");
        }
        Step::SaveVote => {
            model.term += 1;
            let vote = Vote { term: model.term, leader: 1, committed: model.term.is_multiple_of(2) };
            model.vote = Some(vote);
            log.save_vote(vote, done);
        }
        Step::SaveCommitted => log.save_committed(model.last()).expect("save committed position"),
        Step::Turn => {}
    }
}

fn check_against_model<F: Fixture>(histories: Vec<Vec<Step>>, cache_bytes: u64) -> Result<(), TestCaseError> {
    let mut fixture = F::create();
    RaftLog::create(&*fixture.engine(), STORE).expect("create store");
    let mut model = Model::default();
    for history in histories {
        let worker = Arc::new(ManualWorker::default());
        let log = RaftLog::open(fixture.engine(), STORE, worker.clone(), cache_bytes).expect("valid store");
        for step in &history {
            apply(step, &mut model, &log, || {});
            if let Step::Turn = step {
                worker.run_one();
            }
            let bounds = Bounds { purged: model.purged, last: model.last() };
            prop_assert_eq!(log.bounds(), bounds);
            prop_assert_eq!(Model::of(&log, model.term), model.clone());
        }
        worker.run_all();
        prop_assert_eq!(Model::of(&log, model.term), model.clone());
        drop(log);
        fixture = fixture.reopen();
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(scaled(60, 300)) })]

    #[test]
    fn log_in_memory_matches_the_model(
        histories in prop::collection::vec(steps(), 1..4),
        cache_bytes in prop_oneof![Just(0), Just(500), Just(u64::MAX)],
    ) {
        check_against_model::<Memory>(histories, cache_bytes)?;
    }

    #[test]
    fn acknowledged_operations_survive_a_power_failure(steps in steps()) {
        prop_assert_eq!(check_every_power_failure(&steps, HookedEngine::over), Ok(()));
    }
}

#[cfg(feature = "rocksdb")]
proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(scaled(3, 12)) })]

    #[test]
    fn log_in_rocksdb_matches_the_model(
        histories in prop::collection::vec(steps(), 1..4),
        cache_bytes in prop_oneof![Just(0), Just(500), Just(u64::MAX)],
    ) {
        check_against_model::<crate::support::rocks::RocksLog>(histories, cache_bytes)?;
    }
}

/// The expected states of the log, with the index of the last acknowledged one.
#[derive(Default)]
struct Expectations {
    states: Vec<Model>,
    acknowledged: usize,
    committed: Vec<Option<LogPosition>>,
    violation: Option<String>,
}

impl Expectations {
    /// After a power failure, the store must contain the acknowledged state or a later one.
    fn check(&mut self, engine: &MemoryEngine, unsynced_kept: usize) {
        let store = engine.crash_keeping(unsynced_kept);
        let log = RaftLog::open(Arc::new(store), STORE, Arc::new(InlineWorker), 0).expect("a power failure is not damage");
        let found = |state: &Model| Model::of(&log, state.term) == *state;
        if !self.states[self.acknowledged..].iter().any(found) {
            let acknowledged = &self.states[self.acknowledged];
            self.violation
                .get_or_insert(format!("acknowledged {acknowledged:?}, found {:?}", Model::of(&log, acknowledged.term)));
        }
        if !self.committed.contains(&log.committed()) {
            self.violation.get_or_insert(format!("unexpected committed position {:?}", log.committed()));
        }
    }
}

/// Applies the operations, and simulates power failures before each sync, with every possible part of the unsynced data, and
/// after each group.
fn check_every_power_failure(
    steps: &[Step],
    create_engine: impl FnOnce(MemoryEngine) -> Arc<HookedEngine>,
) -> Result<(), String> {
    let memory = empty_log();
    let engine = create_engine(memory.clone());
    let worker = Arc::new(ManualWorker::default());
    let log = RaftLog::open(engine.clone(), STORE, worker.clone(), 300).expect("open empty log");
    let mut model = Model::default();
    let expectations =
        Arc::new(Mutex::new(Expectations { states: vec![model.clone()], committed: vec![None], ..Expectations::default() }));
    let (hook_memory, hook_expectations) = (memory.clone(), expectations.clone());
    engine.before_sync.each_time(move || {
        for kept in 0..=hook_memory.unsynced() {
            hook_expectations.lock().expect("no check panicked").check(&hook_memory, kept);
        }
    });
    for step in steps.iter().chain([&Step::SaveVote, &Step::Turn, &Step::Turn]) {
        let state = expectations.lock().expect("no check panicked").states.len();
        let acknowledging = expectations.clone();
        apply(step, &mut model, &log, move || {
            acknowledging.lock().expect("no check panicked").acknowledged = state;
        });
        {
            let mut expectations = expectations.lock().expect("no check panicked");
            expectations.states.push(model.clone());
            expectations.committed.push(log.committed());
        }
        if let Step::Turn = step {
            worker.run_one();
            expectations.lock().expect("no check panicked").check(&memory, 0);
        }
    }
    let mut expectations = expectations.lock().expect("no check panicked");
    expectations.violation.take().map_or(Ok(()), Err)
}

#[test]
fn engine_without_syncs_fails_the_test() {
    let append = Step::Append { count: 1, size: 10 };
    for acknowledged in [append, Step::SaveVote] {
        let steps = [acknowledged, Step::Turn];
        assert_eq!(check_every_power_failure(&steps, HookedEngine::over), Ok(()));
        let violation = check_every_power_failure(&steps, HookedEngine::without_syncs).expect_err("the data is not durable");
        assert!(violation.starts_with("acknowledged Model"), "{violation}");
    }
}
