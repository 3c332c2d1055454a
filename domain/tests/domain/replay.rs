//! A fast test of the domain alone: random proposals on every object type, with a simulated crash after every step.
//!
//! A recovered state is maintained beside the live state. It starts from the encoded latest checkpoint and applies every
//! encoded record after it. Comparing both states after each decision is equivalent to a crash and a replay at every step.
//! Sometimes the crash is real: both states are dropped, and the test continues from the checkpoint and the journal.
//!
//! To print statistics and the speed, run `scripts/test domain replay:: --no-capture`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bursar_domain::{
    Audience, Decision, Event, Hash, Projection, Proposal, Reader, Sealed, ServerId, State, decide,
    encoding::{decode, encode},
    evolve, invariants, seal,
};
use bursar_testing::{Dice, History};

use crate::specimens;

/// The number of histories.
const HISTORIES: u64 = 80;
/// The number of further histories that are about archives, and of those about repositories, mirrors and safeguards.
const ARCHIVE_HISTORIES: u64 = 20;
/// The number of further histories that are about sites, and of those about upgrades, signing in and incidents.
const FOCUSED_HISTORIES: u64 = 10;
/// The number of proposals in each history.
const PROPOSALS: u64 = 500;
/// A checkpoint is taken after one in this many decisions, on average.
const CHECKPOINT_ONE_IN: u64 = 200;
/// The node crashes after one in this many decisions, on average.
const CRASH_ONE_IN: u64 = 200;
/// All invariants are checked after one in this many decisions, on average. This takes time proportional to the size of the
/// state.
const AUDIT_ONE_IN: u64 = 250;
/// The recovered state also decides one in this many proposals, on average.
const RECHECK_ONE_IN: u64 = 20;

/// What the random histories cannot cover, and why.
const NOT_COVERED: [(&str, &str); 4] = [
    ("no_store_point", "comes from the planner, not from a decision"),
    ("server_busy", "needs hundreds of archives; covered by the rules"),
    ("decision_too_large", "needs more than a thousand servers; covered by the rules"),
    ("internal_error", "caused only by a bug"),
];

/// Runs one in `step` of the histories.
fn run_histories(step: usize) -> Tally {
    let (tally, elapsed) = timed(|| {
        let mut tally = Tally::default();
        for seed in (0..HISTORIES).step_by(step) {
            Node::run(seed, History::new(seed), &mut tally);
        }
        for seed in (0..ARCHIVE_HISTORIES).step_by(step) {
            Node::run(seed, History::with_archives(seed), &mut tally);
            Node::run(seed, History::with_repositories(seed), &mut tally);
            Node::run(seed, History::with_mirrors(seed), &mut tally);
            Node::run(seed, History::with_safeguards(seed), &mut tally);
        }
        for seed in (0..FOCUSED_HISTORIES).step_by(step) {
            Node::run(seed, History::with_sites(seed), &mut tally);
            Node::run(seed, History::with_upgrades(seed), &mut tally);
            Node::run(seed, History::with_sign_in(seed), &mut tally);
            Node::run(seed, History::with_incidents(seed), &mut tally);
        }
        tally
    });
    println!("{tally}: {} proposals a second", rate(tally.proposals, elapsed));
    tally
}

#[test]
fn crash_at_any_step_preserves_the_state() {
    run_histories(10);
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn crashes_cover_all_events_and_rejections() {
    let tally = run_histories(1);
    let all = specimens::all().into_iter().filter(|specimen| ["event", "rejection"].contains(&specimen.family));
    let all: BTreeSet<_> = all.map(|specimen| specimen.variant).collect();
    let exempt: BTreeSet<_> = NOT_COVERED.iter().map(|(name, _)| *name).collect();
    let missing: Vec<_> = all.iter().filter(|name| !tally.covered.contains(**name) && !exempt.contains(**name)).collect();
    assert!(missing.is_empty(), "not covered by any history: {missing:?}");
    let obsolete: Vec<_> = exempt.intersection(&tally.covered).collect();
    assert!(obsolete.is_empty(), "covered now, remove from NOT_COVERED: {obsolete:?}");
}

/// A single node with its disk and its storage servers.
struct Node {
    dice: Dice,
    live: State,
    /// The state after a crash and a recovery.
    recovered: State,
    /// The encoded items of the latest checkpoint.
    checkpoint: Vec<Vec<u8>>,
    /// The number of records in the checkpoint.
    checkpoint_records: usize,
    journal: Vec<Vec<u8>>,
    /// The projection of each server, including removed ones, built from the events that it can read.
    projections: BTreeMap<ServerId, Option<Projection>>,
}

impl Node {
    /// Runs the history of a seed.
    fn run(seed: u64, mut history: History, tally: &mut Tally) {
        let mut node = Self::new(seed);
        for _ in 0..PROPOSALS {
            let proposal = history.next(&node.live);
            node.step(&proposal, tally);
        }
        node.audit();
        assert_eq!(replayed(State::default(), &node.journal).digest(), node.live.digest(), "replay of the whole journal");
    }

    fn new(seed: u64) -> Self {
        let (live, recovered) = (State::default(), State::default());
        let checkpoint = live.export().collect();
        // The history uses the seed itself, so the choices here need another one.
        let dice = Dice::new(!seed);
        Self { dice, live, recovered, checkpoint, checkpoint_records: 0, journal: Vec::new(), projections: BTreeMap::new() }
    }

    /// Decides and applies one proposal, and checks the result.
    fn step(&mut self, proposal: &Proposal, tally: &mut Tally) {
        let decision = decide(&self.live, proposal);
        if self.one_in(RECHECK_ONE_IN) {
            assert_eq!(decide(&self.recovered, proposal), decision, "the recovered state made another decision");
        }
        let records = seal(&self.live, proposal, &decision);
        let before = self.live.clone();
        self.apply(&records);
        assert_eq!(self.live.digest(), self.recovered.digest(), "after a crash at {}", proposal.submission.command);
        self.update_projections(&before, &records);
        tally.count(&decision);

        if self.one_in(AUDIT_ONE_IN) {
            self.audit();
        }
        if self.one_in(CHECKPOINT_ONE_IN) {
            tally.checkpoints += 1;
            self.take_checkpoint();
        }
        if self.one_in(CRASH_ONE_IN) {
            tally.crashes += 1;
            self.crash();
        }
    }

    /// Applies the records to the live state, and the decoded copies to the recovered state.
    fn apply(&mut self, records: &[Sealed]) {
        for sealed in records {
            let reread = Sealed::open(sealed.bytes.clone()).expect("valid record");
            assert_eq!(reread, *sealed, "the decoded record differs");
            evolve(&mut self.live, sealed);
            evolve(&mut self.recovered, &reread);
            self.journal.push(reread.bytes);
        }
    }

    /// Applies the records to the projections of the servers that can read them, and compares these with the authority's.
    fn update_projections(&mut self, before: &State, records: &[Sealed]) {
        if records.iter().all(|sealed| sealed.record.audience == Audience::Administrators) {
            return;
        }
        // A withdrawn server is no longer in the state, but still reads the event of its withdrawal.
        let removed = before.servers().iter().filter(|server| self.live.servers().get(server.id).is_none());
        for server in self.live.servers().iter().chain(removed) {
            let reader = Reader::Server { server: server.id, destination: server.destination };
            let mut read = records.iter().filter(|sealed| sealed.record.audience.includes(reader)).peekable();
            if read.peek().is_none() {
                continue;
            }
            let projection = self.projections.entry(server.id).or_default();
            for sealed in read {
                *projection = Projection::after(projection.take(), server.id, &sealed.record.event);
            }
            assert_eq!(*projection, Projection::of(&self.live, server.id), "projection of {}", server.id);
        }
    }

    /// Checks all invariants, and the projections of all servers, whether they received events or not.
    fn audit(&self) {
        assert_eq!(invariants::violations(&self.live), vec![], "at revision {}", self.live.revision());
        for (server, projection) in &self.projections {
            let digest = |projection: &Option<Projection>| projection.as_ref().map(Projection::digest);
            assert_eq!(digest(projection), digest(&Projection::of(&self.live, *server)), "projection of {server}");
        }
        let head = self.journal.last().map_or(Hash::ZERO, |bytes| Hash::of(bytes));
        assert_eq!(self.live.head(), head, "the head must be the hash of the last record");
    }

    fn take_checkpoint(&mut self) {
        self.checkpoint = self.live.export().collect();
        self.checkpoint_records = self.journal.len();
        self.recovered = imported(&self.checkpoint);
        assert_eq!(self.recovered.digest(), self.live.digest(), "the checkpoint must equal the state");
    }

    /// Drops everything in memory, of the authority and of the servers.
    fn crash(&mut self) {
        let recovered = replayed(imported(&self.checkpoint), &self.journal[self.checkpoint_records..]);
        assert_eq!(recovered.digest(), self.live.digest(), "recovery from checkpoint and journal");
        self.recovered = recovered.clone();
        self.live = recovered;
        for projection in self.projections.values_mut().flatten() {
            let stored = encode(projection);
            *projection = decode(&stored).expect("valid projection");
        }
    }

    fn one_in(&mut self, steps: u64) -> bool {
        self.dice.below(steps) == 0
    }
}

fn imported(checkpoint: &[Vec<u8>]) -> State {
    State::import(checkpoint).expect("valid checkpoint")
}

/// `evolve` checks the hash chain.
fn replayed(mut state: State, records: &[Vec<u8>]) -> State {
    for bytes in records {
        evolve(&mut state, &Sealed::open(bytes.clone()).expect("valid record"));
    }
    state
}

/// Statistics of the histories.
#[derive(Default)]
struct Tally {
    proposals: u64,
    records: u64,
    repeated: u64,
    refused: u64,
    checkpoints: u64,
    crashes: u64,
    /// The event kinds and rejection codes that occurred.
    covered: BTreeSet<&'static str>,
}

impl Tally {
    fn count(&mut self, decision: &Decision) {
        self.proposals += 1;
        self.records += decision.events.len() as u64;
        self.repeated += u64::from(decision.repeated);
        self.covered.extend(decision.events.iter().map(Event::kind));
        if let Err(rejection) = &decision.outcome {
            self.refused += 1;
            self.covered.insert(rejection.code());
        }
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { proposals, records, repeated, refused, checkpoints, crashes, covered } = self;
        write!(
            f,
            "{proposals} proposals, {refused} rejected, {repeated} retried; {records} records, {} kinds and codes; \
             {checkpoints} checkpoints, {crashes} crashes",
            covered.len()
        )
    }
}

/// Measures the duration of `work`, for output only.
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "for measuring the speed; no decision uses it")]
fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let started = std::time::Instant::now();
    let done = work();
    (done, started.elapsed())
}

fn rate(count: u64, elapsed: Duration) -> u128 {
    u128::from(count) * 1_000_000 / elapsed.as_micros().max(1)
}
