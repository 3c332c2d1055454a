//! The model test of the data path: three real servers on simulated disks, without Raft or TLS, beside a reference model.
//!
//! ```text
//! history ──> run ──┬── fleet ──> machines ──> trap ──> simulated disks
//!                   └── model
//! ```
//!
//! A history has only what a device, an operator or a disk can do, and the judge sees only what a device reads and which bytes
//! are on the disks. So the test does not depend on how a copy keeps its books.

mod device;
mod fleet;
mod history;
mod known_failures;
mod machine;
mod model;
mod run;
mod trap;

use std::{env, ops::Range, time::Instant};

use bursar_testing::scaled;

use history::History;
use known_failures::{KnownFailure, Tolerance};
use run::run;
use trap::{Effect, Fault};

/// `BURSAR_TEST_SEEDS=FIRST..END` selects others.
fn seeds(count: u64) -> Range<u64> {
    let Ok(seeds) = env::var("BURSAR_TEST_SEEDS") else { return 0..count };
    let (first, end) = seeds.split_once("..").expect("BURSAR_TEST_SEEDS is FIRST..END");
    first.parse().unwrap()..end.parse().unwrap()
}

/// The shortest history that still fails, with its finding.
fn explain(history: History, tolerance: Tolerance) -> String {
    let shrunk = history.shrink(|smaller| run(smaller, tolerance).is_err());
    format!("{shrunk}{}", run(&shrunk, tolerance).unwrap_err())
}

#[test]
fn copies_behave_like_the_model() {
    let seeds = seeds(scaled(1_000, 30_000));
    let began = Instant::now();
    for seed in seeds.clone() {
        let history = History::random(seed, 20).with_random_faults(seed);
        if run(&history, Tolerance::ALL).is_err() {
            panic!("seed {seed}:\n{}", explain(history, Tolerance::ALL));
        }
    }
    println!("{:.0} histories per second", (seeds.end - seeds.start) as f64 / began.elapsed().as_secs_f64());
}

#[test]
fn copies_behave_like_the_model_with_a_fault_at_each_file_operation() {
    let mut runs = 0;
    for seed in seeds(scaled(3, 100)) {
        let history = History::random(seed, 6);
        let operations = run(&history, Tolerance::ALL).unwrap();
        for (index, operations) in operations.into_iter().enumerate() {
            for fault in (0..operations).flat_map(|operation| Effect::ALL.map(|effect| Fault { operation, effect })) {
                let history = history.with_fault(index, fault);
                if run(&history, Tolerance::ALL).is_err() {
                    panic!("seed {seed}:\n{}", explain(history, Tolerance::ALL));
                }
                runs += 1;
            }
        }
    }
    println!("{runs} faults");
}

/// Whoever fixes one of them must remove it from the list.
#[test]
fn each_known_failure_is_found() {
    for failure in KnownFailure::ALL {
        let tolerance = Tolerance::without(failure);
        let mut histories = (0..20_000).map(|seed| History::random(seed, 20));
        let found = histories.find(|history| run(history, tolerance).is_err() && run(history, Tolerance::ALL).is_ok());
        println!("{failure:?}:\n{}\n", explain(found.unwrap_or_else(|| panic!("no history shows {failure:?}")), tolerance));
    }
}
