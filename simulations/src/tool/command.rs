//! The `bursar-simulate` command line, for any [`SystemUnderTest`].

mod bug_search;
mod child_runner;
mod coverage_gate;
mod feature_options;
mod output;
mod patched_program;
mod shrinking;
mod sweep;
mod trace_file;

use std::fs;
use std::io;
use std::ops::Range;
use std::panic;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Parser, Subcommand};
use futures_util::stream::{self, StreamExt, TryChunksError, TryStreamExt};
use tokio::runtime::{Builder, Runtime};

use crate::checks::invariants::InvariantViolation;
use crate::injected_bugs::{INJECT, INJECTED_BUGS, InjectedBug};
use crate::plan::{Feature, FleetOverrides, Plan, PlanError};
use crate::runtime::shim;
use crate::simulation::{SystemUnderTest, run as run_simulation};
use crate::tool::report::{FailedPlans, ReplayCommand, Report};
use crate::trace::timeline::Timeline;
use child_runner::ChildRunner;
use feature_options::FeatureOptions;
use output::{ignore_closed_output, print, reason, warn};
use trace_file::TraceFile;

/// The default directory for plans that failed.
const FAILED_PLANS_DIR: &str = "simulation-failures";
/// The time limit for each run of `check-determinism`, in real seconds.
const DETERMINISM_LIMIT_SECONDS: u64 = 900;
const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  a check failed: a run failed or timed out, an injected bug was not found, coverage is incomplete, or two runs differ
  2  invalid command line, unusable file or plan, trace or plan that cannot be written, or closed output";
/// The exit code for errors that are not the result of a check.
const EXIT_ERROR: u8 = 2;

/// Run a whole fleet in one process, with faults derived from a seed, and check its invariants.
#[derive(Debug, Parser)]
#[command(name = "bursar-simulate", version, after_help = EXIT_CODES)]
pub struct Arguments {
    #[command(subcommand)]
    command: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Run one seed
    Run {
        /// Seed
        #[arg(long, value_parser = parse_seed)]
        seed: u64,
        #[command(flatten)]
        overrides: FleetOverrides,
        #[command(flatten)]
        features: FeatureOptions,
        /// File to write the expanded plan to
        #[arg(long, value_name = "FILE")]
        plan: Option<PathBuf>,
        /// Directory for the plan if the run fails
        #[arg(long, value_name = "DIR", default_value = FAILED_PLANS_DIR)]
        keep: PathBuf,
        /// Bug to inject, which the run should find
        #[arg(long, alias = "mutant", value_name = "NAME", value_parser = parse_injected_bug)]
        bug: Option<InjectedBug>,
        #[command(flatten)]
        options: RunOptions,
    },
    /// Replay a plan
    Replay {
        /// Plan file
        plan: PathBuf,
        #[command(flatten)]
        bug_override: BugOverride,
        #[command(flatten)]
        options: RunOptions,
    },
    /// Run many seeds, each in its own process, and summarize the results
    Sweep(sweep::Arguments),
    /// Merge the coverage of several sweeps, and check that it is complete
    CheckCoverage(coverage_gate::Arguments),
    /// Shrink a failing plan, and write the result beside it
    Shrink(shrinking::Arguments),
    /// Show a trace as a table with one column for each machine, 120 characters wide
    Timeline {
        /// Trace file, written by `--trace`
        trace: PathBuf,
    },
    /// Inject one bug after the other, and run seeds until each is found
    #[command(alias = "mutants")]
    InjectBugs(bug_search::Arguments),
    /// Run each seed twice, in two processes, and compare all events
    #[command(alias = "meta")]
    CheckDeterminism(Seeds),
}

/// The seeds to run, each in its own process.
#[derive(Debug, clap::Args)]
struct Seeds {
    /// Range of seeds, without the last one: 0..200
    #[arg(long, value_name = "FROM..TO", value_parser = parse_seeds)]
    seeds: Range<u64>,
    /// Number of seeds to run in parallel
    #[arg(long, value_name = "COUNT", default_value = "1", value_parser = parse_positive)]
    jobs: u64,
    #[command(flatten)]
    features: FeatureOptions,
}

impl Seeds {
    fn parallel_runs(&self) -> usize {
        usize::try_from(self.jobs).unwrap_or(usize::MAX)
    }
}

/// The options for running a single plan.
#[derive(Debug, clap::Args)]
struct RunOptions {
    /// File to write the trace to; its hash is printed last
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// Overrides the injected bug of a plan.
#[derive(Debug, clap::Args)]
struct BugOverride {
    /// Bug to inject instead of the one in the plan
    #[arg(long, alias = "mutant", value_name = "NAME", value_parser = parse_injected_bug)]
    bug: Option<InjectedBug>,
    /// Inject no bug, even if the plan has one
    #[arg(long, alias = "sound", conflicts_with = "bug")]
    no_bug: bool,
}

impl BugOverride {
    fn apply_to(&self, plan: Plan) -> Plan {
        match self {
            Self { no_bug: true, .. } => plan.with_injected(None),
            Self { bug: Some(bug), .. } => plan.with_injected(Some(*bug)),
            Self { bug: None, .. } => plan,
        }
    }

    /// The same options, for the command that replays the plan.
    fn replay_options(&self) -> String {
        match self {
            Self { no_bug: true, .. } => " --no-bug".to_owned(),
            Self { bug: Some(bug), .. } => format!(" --bug {}", bug.name),
            Self { bug: None, .. } => String::new(),
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum CommandError {
    #[error("cannot read {what} from {}: {}. Check the path", path.display(), reason(source))]
    Reading { what: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot write {what} to {}: {}. Choose a writable path", path.display(), reason(source))]
    Writing { what: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot save plans in {}: {}. Choose a writable directory with --keep", path.display(), reason(source))]
    SavingPlan { path: PathBuf, source: io::Error },
    #[error("the trace in {} is incomplete: {}. Choose a path with enough space", path.display(), reason(source))]
    Trace { path: PathBuf, source: io::Error },
    #[error("{} is not a trace. Create one with bursar-simulate run --trace FILE", .0.display())]
    NotATrace(PathBuf),
    #[error("{} is not a complete coverage file: {source}. Create one with sweep --save-coverage FILE", path.display())]
    NotCoverage { path: PathBuf, source: serde_json::Error },
    #[error("the feature {0} is both included and excluded. Remove it from --with or from --without")]
    ConflictingFilter(Feature),
    #[error("the output was closed")]
    OutputClosed,
    #[error("cannot write the output: {}", reason(.0))]
    Output(io::Error),
    #[error("{}: {source}", path.display())]
    Plan { path: PathBuf, source: PlanError },
    #[error("cannot disable address space randomization, which reproducible runs require: {0}. Allow personality(2)")]
    AddressRandomization(io::Error),
    #[error("cannot start a process: {0}")]
    Process(io::Error),
    #[error("cannot start {}: {}. Injected bugs need the source of this program", script.display(), reason(source))]
    MissingSource { script: PathBuf, source: io::Error },
    #[error("the program with the injected bugs cannot be built, see the messages above")]
    BuildFailed,
    #[error("seed {seed}: {failure}. Only successful runs can be compared. Run bursar-simulate run --seed {seed} for details")]
    RunFailed { seed: u64, failure: InvariantViolation },
    #[error("seed {seed} timed out after {DETERMINISM_LIMIT_SECONDS} s of real time")]
    TimedOut { seed: u64 },
    #[error("seed {seed}: two runs differ. Compare the traces of bursar-simulate run --seed {seed} --trace FILE")]
    RunsDiffer { seed: u64 },
    #[error("{} does not fail, so it cannot be shrunk", .0.display())]
    DoesNotFail(PathBuf),
}

impl CommandError {
    fn reading(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Reading { what, path: path.to_owned(), source }
    }

    fn writing(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Writing { what, path: path.to_owned(), source }
    }

    fn exit_code(&self) -> ExitCode {
        match self {
            Self::RunFailed { .. } | Self::TimedOut { .. } | Self::RunsDiffer { .. } => ExitCode::FAILURE,
            _ => EXIT_ERROR.into(),
        }
    }
}

/// Runs a command.
pub fn run(arguments: Arguments, system: Arc<dyn SystemUnderTest>) -> ExitCode {
    let done = shim::fix_addresses().map_err(CommandError::AddressRandomization).and_then(|()| match arguments.command {
        Action::Run { seed, overrides, features, plan, keep, bug, options } => {
            let planned = Plan::of_seed_filtered(seed, overrides, &features.filter()?);
            run_seed(planned.with_injected(bug), plan.as_deref(), &keep, &options, |plan| run_plan(plan, &options, system))
        }
        Action::Replay { plan, bug_override, options } => replay(&plan, &bug_override, &options, system),
        Action::Sweep(arguments) => child_runtime()?.block_on(sweep::run(&arguments)),
        Action::CheckCoverage(arguments) => coverage_gate::run(&arguments),
        Action::Shrink(arguments) => shrinking::run(&arguments, &child_runtime()?).map(|()| true),
        Action::Timeline { trace } => timeline(&trace).map(|()| true),
        Action::InjectBugs(arguments) => child_runtime()?.block_on(bug_search::run(&arguments)),
        Action::CheckDeterminism(seeds) => child_runtime()?.block_on(check_determinism(&seeds)).map(|()| true),
    });
    match done {
        Ok(true) => ExitCode::SUCCESS,
        // The failed check has been reported.
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            if !matches!(error, CommandError::OutputClosed) {
                warn(format_args!("error: {error}\n"));
            }
            error.exit_code()
        }
    }
}

/// Runs a plan with `simulate`, and saves it if it fails. `simulate` is a parameter so that no unit test refers to the fleet:
/// the program of the unit tests would have to compile all of it again.
fn run_seed(
    plan: Plan,
    plan_file: Option<&Path>,
    directory: &Path,
    options: &RunOptions,
    simulate: impl FnOnce(Plan) -> Result<(Report, Result<(), CommandError>), CommandError>,
) -> Result<bool, CommandError> {
    enter_program_for(&plan)?;
    if let Some(path) = plan_file {
        fs::write(path, plan.to_json()).map_err(CommandError::writing("the plan", path))?;
    }
    let failed_plans = if options.json { None } else { Some(failed_plans(directory)?) };
    let (report, traced) = simulate(plan.clone())?;
    if report.failure.is_some()
        && let Some(failed_plans) = failed_plans
    {
        report_failure(&report, &failed_plans, &plan);
    }
    print_result(&report, &plan, options, traced)
}

fn replay(
    path: &Path,
    bug_override: &BugOverride,
    options: &RunOptions,
    system: Arc<dyn SystemUnderTest>,
) -> Result<bool, CommandError> {
    let plan = bug_override.apply_to(read_plan(path)?);
    enter_program_for(&plan)?;
    if let (false, None, Some(injected)) = (options.json, bug_override.bug, &plan.injected_bug) {
        warn(format_args!("the plan injects the bug {injected}. Use --no-bug to replay without it\n"));
    }
    let (report, traced) = run_plan(plan.clone(), options, system)?;
    if report.failure.is_some() && !options.json {
        warn(format_args!("{}", report.describe_failure()));
        print_replay_command(&report, path, &bug_override.replay_options());
    }
    print_result(&report, &plan, options, traced)
}

/// Continues in the program with the injected bugs if the plan has one and this program does not.
fn enter_program_for(plan: &Plan) -> Result<(), CommandError> {
    if plan.injected_bug.is_some() { patched_program::enter() } else { Ok(()) }
}

/// Runs a plan in this process. Also returns whether the requested trace was written.
fn run_plan(
    plan: Plan,
    options: &RunOptions,
    system: Arc<dyn SystemUnderTest>,
) -> Result<(Report, Result<(), CommandError>), CommandError> {
    if let (Some(bug), Some(inject)) = (plan.injected(), INJECT) {
        inject(bug.name);
    }
    let (file, lines) = options.trace.as_deref().map(TraceFile::create).transpose()?.unzip();
    trace_panics();
    let seed = plan.seed;
    let report = Report::of(seed, run_simulation(plan, system, lines), shim::processor_time());
    Ok((report, file.map_or(Ok(()), TraceFile::check)))
}

/// Creates the directory for failed plans. Called before a run, because a failure may take hours to occur.
fn failed_plans(directory: &Path) -> Result<FailedPlans, CommandError> {
    FailedPlans::at(directory).map_err(|source| CommandError::SavingPlan { path: directory.to_owned(), source })
}

fn save_plan(failed_plans: &FailedPlans, plan: &Plan) -> Result<PathBuf, CommandError> {
    failed_plans.save(plan).map_err(|source| CommandError::SavingPlan { path: failed_plans.directory().to_owned(), source })
}

/// Reports a failed run, and then where its plan was saved, or why it could not be.
fn report_failure(report: &Report, failed_plans: &FailedPlans, plan: &Plan) {
    warn(format_args!("{}", report.describe_failure()));
    match save_plan(failed_plans, plan) {
        Ok(file) => print_replay_command(report, &file, ""),
        Err(error) => warn(format_args!("error: {error}\n")),
    }
}

fn print_replay_command(report: &Report, plan: &Path, options: &str) {
    let command = ReplayCommand { plan, options };
    warn(format_args!("plan:   {}\n", plan.display()));
    if report.is_timed_out() {
        warn(format_args!("replay: {command} --trace FILE (may not end by itself; the trace shows its progress)\n"));
    } else {
        warn(format_args!("replay: {command}\n"));
    }
}

/// Also writes the message of each panic to the trace of the simulation.
fn trace_panics() {
    let previous_hook = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        tracing::error!("{}", panic.to_string().replace('\n', " "));
        previous_hook(panic);
    }));
}

/// Prints the result of a run, with the hash of the trace last. Returns whether the run passed. A failure of the run takes
/// precedence over an error in writing the output.
fn print_result(
    report: &Report,
    plan: &Plan,
    options: &RunOptions,
    traced: Result<(), CommandError>,
) -> Result<bool, CommandError> {
    let printed = if options.json {
        print(format_args!("{}\n", serde_json::to_string(report).expect("a report can be written as JSON")))
    } else {
        let result = report.failure.as_ref().map_or("passed".to_owned(), |broken| format!("FAILED: {}", broken.invariant));
        print(format_args!(
            "seed {} {result}: {} faults, {} operations; {} s of virtual time, {} per CPU second\n{} over {} events\n",
            report.seed,
            plan.fault_count(),
            plan.operations.len(),
            report.virtual_ms / 1_000,
            report.virtual_ms / report.processor_ms.max(1),
            report.hash,
            report.events
        ))
    };
    match ignore_closed_output(printed).and(traced) {
        Err(error) if report.failure.is_some() => {
            warn(format_args!("error: {error}\n"));
            Ok(false)
        }
        written => written.map(|()| report.failure.is_none()),
    }
}

async fn check_determinism(chosen: &Seeds) -> Result<(), CommandError> {
    let child_runner = ChildRunner::new(DETERMINISM_LIMIT_SECONDS)?;
    let filter = chosen.features.filter()?;
    let runs =
        stream::iter(chosen.seeds.clone().flat_map(|seed| [seed, seed])).map(|seed| child_runner.run_seed(seed, &filter, None));
    let mut pairs = pin!(runs.buffered(chosen.parallel_runs()).try_chunks(2));
    while let Some(pair) = pairs.next().await {
        let pair = pair.map_err(|TryChunksError(_, error)| error)?;
        let [one, other] = &pair[..] else { unreachable!("each seed runs twice") };
        if one.is_timed_out() || other.is_timed_out() {
            return Err(CommandError::TimedOut { seed: one.seed });
        }
        if (&one.hash, one.events, &one.failure) != (&other.hash, other.events, &other.failure) {
            return Err(CommandError::RunsDiffer { seed: one.seed });
        }
        if let Some(failure) = &one.failure {
            return Err(CommandError::RunFailed { seed: one.seed, failure: failure.clone() });
        }
        print(format_args!("seed {}: two runs are identical, {} over {} events\n", one.seed, one.hash, one.events))?;
    }
    Ok(())
}

fn timeline(path: &Path) -> Result<(), CommandError> {
    let trace = fs::read(path).map_err(CommandError::reading("a trace", path))?;
    let timeline = Timeline::of(&String::from_utf8_lossy(&trace));
    if timeline.is_empty() {
        return Err(CommandError::NotATrace(path.to_owned()));
    }
    ignore_closed_output(print(format_args!("{timeline}")))
}

/// The runtime that starts child processes and waits for them, in real time.
fn child_runtime() -> Result<Runtime, CommandError> {
    Builder::new_current_thread().enable_all().build().map_err(CommandError::Process)
}

fn read_plan(path: &Path) -> Result<Plan, CommandError> {
    let bytes = fs::read(path).map_err(CommandError::reading("a plan", path))?;
    let text = bursar_net::text::decode(&bytes).map_err(|error| PlanError::Invalid(error.to_string()));
    text.and_then(|text| Plan::from_json(&text)).map_err(|source| CommandError::Plan { path: path.to_owned(), source })
}

fn parse_injected_bug(text: &str) -> Result<InjectedBug, String> {
    let names = || INJECTED_BUGS.iter().map(|bug| bug.name).collect::<Vec<_>>().join(", ");
    InjectedBug::named(text).ok_or_else(|| format!("expected one of {}", names()))
}

fn parse_seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("expected an integer from 0 to {}", u64::MAX))
}

fn parse_positive(text: &str) -> Result<u64, String> {
    text.parse().ok().filter(|number| *number > 0).ok_or_else(|| "expected an integer of at least 1".to_owned())
}

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let range = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    range.filter(|range| !range.is_empty()).ok_or_else(|| "expected a non-empty range such as 0..200".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_run_saves_its_plan() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("seed-7.json");
        let plan = Plan::of_seed(7).without_items();
        let run = || {
            let options = RunOptions { trace: None, json: false };
            let report = Report::of_failure(7, InvariantViolation::new("no-panic", "a task panicked"));
            run_seed(plan.clone(), None, directory.path(), &options, |_| Ok((report, Ok(()))))
        };
        assert!(matches!(run(), Ok(false)));
        assert_eq!(read_plan(&file).unwrap(), plan);
        // The failure is the result even if the plan cannot be saved.
        fs::remove_file(&file).unwrap();
        fs::create_dir(&file).unwrap();
        assert!(matches!(run(), Ok(false)));
    }

    #[test]
    fn former_commands_and_options_are_accepted() {
        let parse = |line: &str| format!("{:?}", Arguments::try_parse_from(line.split(' ')).unwrap());
        for (former, current) in [
            ("simulate mutants --seeds 0..1", "simulate inject-bugs --seeds 0..1"),
            ("simulate meta --seeds 0..1", "simulate check-determinism --seeds 0..1"),
            ("simulate run --seed 1 --mutant vote-not-kept", "simulate run --seed 1 --bug vote-not-persisted"),
            ("simulate replay plan.json --mutant votes-twice", "simulate replay plan.json --bug votes-twice"),
            ("simulate replay plan.json --sound", "simulate replay plan.json --no-bug"),
        ] {
            assert_eq!(parse(former), parse(current));
        }
    }

    #[test]
    fn invalid_numbers_are_rejected() {
        assert_eq!((parse_positive("1"), parse_seed("0")), (Ok(1), Ok(0)));
        for wrong in ["", "0", "-1", "x", "1.5"] {
            assert_eq!(parse_positive(wrong), Err("expected an integer of at least 1".to_owned()), "{wrong}");
        }
        assert_eq!(parse_seed("x"), Err("expected an integer from 0 to 18446744073709551615".to_owned()));
    }

    #[test]
    fn seed_range_excludes_its_end() {
        assert_eq!(parse_seeds("3..5"), Ok(3..5));
        for wrong in ["", "3", "5..3", "3..3", "a..b", "3..=5"] {
            assert!(parse_seeds(wrong).is_err(), "{wrong}");
        }
    }
}
