//! The `sweep` command: runs many seeds and summarizes the results.

use std::cell::Cell;
use std::fmt;
use std::future::ready;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tokio::time::Instant;

use super::child_runner::ChildRunner;
use super::output::{print, warn};
use super::{CommandError, Seeds, coverage_gate, failed_plans, parse_positive, report_failure};
use crate::checks::coverage::CoverageBySeed;
use crate::plan::{FeatureFilter, FleetOverrides, Plan};
use crate::tool::report::Report;

/// The minimum number of seeds from which a sweep requires full coverage.
const COVERING_SEEDS: u64 = 100;
/// The interval of progress reports.
const PROGRESS_EVERY: Duration = Duration::from_secs(10);
/// The number of slowest seeds to report.
const SLOWEST: usize = 5;

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    seeds: Seeds,
    /// Run all seeds, instead of stopping at the first failure
    #[arg(long)]
    all: bool,
    /// Also fail if coverage is incomplete; always on for 100 seeds or more, except with a filter or --save-coverage
    #[arg(long)]
    coverage: bool,
    /// File to save the coverage to, for `check-coverage`; the sweep then does not check coverage itself
    #[arg(long, value_name = "FILE", conflicts_with = "coverage")]
    save_coverage: Option<PathBuf>,
    /// Directory for the plans that failed
    #[arg(long, value_name = "DIR", default_value = super::FAILED_PLANS_DIR)]
    keep: PathBuf,
    /// Time limit for each seed, in real seconds
    #[arg(long, value_name = "SECONDS", default_value = "900", value_parser = parse_positive)]
    limit: u64,
    /// Time budget in real seconds: start no further seed after it
    #[arg(long, value_name = "SECONDS", value_parser = parse_positive)]
    budget: Option<u64>,
    /// Number of seeds to run even if the time budget is exceeded
    #[arg(long, value_name = "SEEDS", default_value = "1", requires = "budget", value_parser = parse_positive)]
    at_least: u64,
}

impl Arguments {
    fn seed_count(&self) -> u64 {
        self.seeds.seeds.end - self.seeds.seeds.start
    }

    /// Reports whether the sweep must check coverage once all seeds have run.
    fn is_gate_due(&self) -> bool {
        let has_all_features = self.seeds.features.filter().is_ok_and(|filter| filter == FeatureFilter::default());
        self.coverage || (self.seed_count() >= COVERING_SEEDS && has_all_features && self.save_coverage.is_none())
    }

    /// Reports whether the time budget allows to start another seed after `started` ones.
    fn is_within_budget(&self, started: u64, elapsed: Duration) -> bool {
        started < self.at_least || self.budget.is_none_or(|seconds| elapsed < Duration::from_secs(seconds))
    }
}

/// Runs the seeds, and returns whether all checks passed.
pub(super) async fn run(arguments: &Arguments) -> Result<bool, CommandError> {
    let (seeds, filter) = (&arguments.seeds.seeds, arguments.seeds.features.filter()?);
    let (child_runner, failed_plans) = (ChildRunner::new(arguments.limit)?, failed_plans(&arguments.keep)?);
    if let Some(path) = &arguments.save_coverage {
        coverage_gate::clear(path)?;
    }
    let (begun, mut last_progress) = (Instant::now(), Instant::now());
    let (mut tally, mut coverage, has_failed) = (Tally::default(), CoverageBySeed::default(), Cell::new(false));
    let count = arguments.seed_count();
    let may_start =
        |seed: u64| (arguments.all || !has_failed.get()) && arguments.is_within_budget(seed - seeds.start, begun.elapsed());
    let chosen = stream::iter(seeds.clone()).take_while(|seed| ready(may_start(*seed)));
    let mut reports =
        chosen.map(|seed| child_runner.run_seed(seed, &filter, None)).buffer_unordered(arguments.seeds.parallel_runs());
    while let Some(report) = reports.next().await {
        let report = report?;
        if report.failure.is_some() {
            has_failed.set(true);
            report_failure(&report, &failed_plans, &Plan::of_seed_filtered(report.seed, FleetOverrides::default(), &filter));
        }
        tally.add(&report);
        coverage.add(report.seed, &filter, report.coverage);
        if last_progress.elapsed() >= PROGRESS_EVERY {
            last_progress = Instant::now();
            print(format_args!("{} of {count} seeds: {}\n", tally.runs, tally.progress(begun.elapsed())))?;
        }
    }
    if let Some(path) = &arguments.save_coverage {
        coverage_gate::save(path, &coverage)?;
    }
    let (seconds, progress) = (begun.elapsed().as_secs(), tally.progress(begun.elapsed()));
    print(format_args!("{} of {count} seeds in {seconds} s: {progress}\n{tally}", tally.runs))?;
    let has_passed = tally.failures.is_empty();
    if tally.runs == count {
        return Ok((!arguments.is_gate_due() || coverage_gate::check(&coverage)?) && has_passed);
    }
    if has_passed {
        print(format_args!("The time budget ended the sweep: coverage is checked only if all seeds have run.\n"))?;
    }
    // The seeds that were skipped could have exercised more.
    if arguments.is_gate_due() {
        warn(format_args!(
            "warning: coverage gate NOT CHECKED: only {} of {count} seeds have run. Run all seeds without --budget, or run them \
             in parts with --save-coverage and then run check-coverage\n",
            tally.runs
        ));
    }
    Ok(has_passed)
}

/// The results so far.
#[derive(Debug, Default)]
struct Tally {
    runs: u64,
    /// The seeds that failed, each with the violated invariant.
    failures: Vec<(u64, String)>,
    /// The seeds with undecided linearizability checks, each with their number.
    unknown: Vec<(u64, u64)>,
    virtual_ms: u64,
    processor_ms: u64,
    /// The slowest seeds, each with its CPU time in milliseconds, slowest first.
    slowest: Vec<(u64, u64)>,
}

impl Tally {
    fn add(&mut self, report: &Report) {
        self.runs += 1;
        self.virtual_ms += report.virtual_ms;
        self.processor_ms += report.processor_ms;
        if let Some(broken) = &report.failure {
            self.failures.push((report.seed, broken.invariant.clone()));
        }
        match report.coverage.undecided_searches() {
            0 => {}
            unknown => self.unknown.push((report.seed, unknown)),
        }
        self.slowest.push((report.seed, report.processor_ms));
        self.slowest.sort_by_key(|(seed, processor_ms)| (std::cmp::Reverse(*processor_ms), *seed));
        self.slowest.truncate(SLOWEST);
    }

    /// The number of passed and failed seeds, and the speed.
    fn progress(&self, elapsed: Duration) -> String {
        let failures = self.failures.len() as u64;
        let per_minute = self.runs as f64 / elapsed.as_secs_f64().max(0.001) * 60.0;
        let speed = self.virtual_ms / self.processor_ms.max(1);
        let passed = self.runs - failures;
        format!("{passed} passed, {failures} failed; {per_minute:.1} seeds/min, {speed} simulated s per CPU s")
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let listed = |items: Vec<String>| if items.is_empty() { "none".to_owned() } else { items.join(", ") };
        let unknown = self.unknown.iter().map(|(seed, count)| format!("{count} of seed {seed}")).collect();
        let slowest =
            self.slowest.iter().map(|(seed, ms)| format!("seed {seed} {}.{} s", ms / 1_000, ms % 1_000 / 100)).collect();
        let failures = self.failures.iter().map(|(seed, invariant)| format!("seed {seed} {invariant}")).collect();
        writeln!(f, "undecided linearizability checks: {}", listed(unknown))?;
        writeln!(f, "slowest: {}", listed(slowest))?;
        writeln!(f, "failed: {}", listed(failures))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::invariants::InvariantViolation;

    fn parse(arguments: &str) -> Arguments {
        #[derive(clap::Parser)]
        struct Command {
            #[command(flatten)]
            arguments: Arguments,
        }
        <Command as clap::Parser>::parse_from(arguments.split(' ')).arguments
    }

    #[test]
    fn gate_is_due_for_many_seeds_unless_coverage_is_saved() {
        for (options, is_due) in [
            ("--seeds 5..104", false),
            ("--seeds 5..105", true),
            ("--seeds 5..6 --coverage", true),
            ("--seeds 5..105 --archives", false),
            ("--seeds 5..105 --save-coverage file", false),
        ] {
            assert_eq!(parse(&format!("sweep {options}")).is_gate_due(), is_due, "{options}");
        }
    }

    #[test]
    fn time_budget_keeps_the_minimum_number_of_seeds() {
        let bounded = parse("sweep --seeds 5..100 --budget 60 --at-least 20");
        let (early, late) = (Duration::from_secs(59), Duration::from_secs(60));
        assert!(bounded.is_within_budget(50, early));
        assert!(bounded.is_within_budget(19, late));
        assert!(!bounded.is_within_budget(20, late));
        assert!(parse("sweep --seeds 5..100").is_within_budget(94, Duration::from_secs(100_000)));
    }

    #[test]
    fn tally_summarizes_failures_and_speed() {
        let mut tally = Tally::default();
        for seed in 0..8 {
            let failure = (seed == 3).then(|| InvariantViolation::new("one-leader", "nodes 1 and 2 both lead"));
            let failed = Report::of_failure(seed, InvariantViolation::new("", ""));
            tally.add(&Report { virtual_ms: 60_000, processor_ms: 1_000 + 100 * seed, failure, ..failed });
        }
        assert_eq!(tally.progress(Duration::from_secs(16)), "7 passed, 1 failed; 30.0 seeds/min, 44 simulated s per CPU s");
        assert_eq!(
            tally.to_string(),
            "undecided linearizability checks: none\n\
             slowest: seed 7 1.7 s, seed 6 1.6 s, seed 5 1.5 s, seed 4 1.4 s, seed 3 1.3 s\n\
             failed: seed 3 one-leader\n"
        );
    }
}
