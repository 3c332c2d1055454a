//! Two processes that run the same seed behave identically, and two seeds differ.

use std::collections::BTreeSet;
use std::process::Command;

use bursar_testing::scaled;

/// The tests that run in a child process.
const RANDOM_VALUES: &str = "determinism::child_process::print_random_values";
const FLEET_RESULT: &str = "determinism::child_process::print_fleet_result";
const SEED: &str = "BURSAR_SIMULATED_SEED";
/// The prefix of relevant output lines. The test harness prints others.
const OUTPUT_PREFIX: &str = "> ";

/// Runs a test in a child process, and returns its output.
fn run_child_test(test: &str, seed: u64) -> Vec<String> {
    let program = std::env::current_exe().unwrap();
    let mut command = Command::new(program);
    command.args(["--exact", test, "--ignored", "--nocapture", "--test-threads=1"]).env(SEED, seed.to_string());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let output = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<String> = output.lines().filter_map(|line| Some(line.split_once(OUTPUT_PREFIX)?.1.to_owned())).collect();
    assert!(!lines.is_empty(), "{output}");
    lines
}

#[test]
fn random_values_depend_only_on_the_seed() {
    let (first, again, other) =
        (run_child_test(RANDOM_VALUES, 7), run_child_test(RANDOM_VALUES, 7), run_child_test(RANDOM_VALUES, 8));
    assert_eq!(first, again);
    for index in 0..4 {
        assert_ne!(first[index], other[index]);
    }
}

#[test]
fn fleet_with_faults_depends_only_on_the_seed() {
    let mut results = BTreeSet::new();
    let seeds: usize = scaled(2, 5);
    for seed in (1..).take(seeds) {
        let first = run_child_test(FLEET_RESULT, seed);
        println!("seed {seed}: {}", first[0]);
        assert_eq!(first, run_child_test(FLEET_RESULT, seed));
        assert!(first[0].ends_with("Ok(())"), "seed {seed}: {}", first[0]);
        results.insert(first);
    }
    assert_eq!(results.len(), seeds);
}

/// The tests above run these, each time in a new process.
mod child_process {
    use std::collections::HashSet;
    use std::sync::Arc;
    use std::time::Duration;

    use bursar_net::{Entropy, SystemEntropy};
    use bursar_simulations::plan::Plan;
    use bursar_simulations::runtime::{shim, simulate};
    use bursar_simulations::simulation;
    use tokio::time::sleep;

    use super::{OUTPUT_PREFIX, SEED};
    use crate::support::callers::Callers;

    fn seed_from_environment() -> u64 {
        shim::fix_addresses().unwrap();
        std::env::var(SEED).unwrap().parse().unwrap()
    }

    #[test]
    #[ignore = "runs in a child process of another test"]
    fn print_random_values() {
        let output = simulate(seed_from_environment(), async || {
            let order: Vec<u32> = (0..100).collect::<HashSet<_>>().into_iter().collect();
            let mut chosen = Vec::new();
            for _ in 0..100 {
                chosen.push(tokio::select! {
                    () = async {} => 1,
                    () = async {} => 2,
                    () = async {} => 3,
                });
            }
            sleep(Duration::from_millis(1_234)).await;
            let now = (std::time::SystemTime::now(), std::time::Instant::now());
            let keys: [u8; 32] = (&SystemEntropy::new() as &dyn Entropy).array();
            let address = std::ptr::from_ref(Box::leak(Box::new(7))) as usize;
            [
                format!("map {order:?}"),
                format!("select {chosen:?}"),
                format!("keys {keys:?}"),
                format!("rand {} {}", rand::random::<u64>(), rand::random::<u64>()),
                format!("address {address}"),
                format!("clock {now:?}"),
            ]
        });
        for line in output {
            println!("{OUTPUT_PREFIX}{line}");
        }
    }

    #[test]
    #[ignore = "runs in a child process of another test"]
    fn print_fleet_result() {
        let plan = Plan::of_seed(seed_from_environment());
        let outcome = simulation::run(plan, Arc::<Callers>::default(), None);
        println!("{OUTPUT_PREFIX}{} {:?} {:?}", outcome.digest, outcome.elapsed, outcome.result);
    }
}
