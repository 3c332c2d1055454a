//! The `shrink` command: finds the fewest faults and operations, in the shortest time and with the fewest storage servers, that
//! violate the same invariant.

use std::fs;
use std::path::{Path, PathBuf};

use tokio::runtime::Runtime;

use super::child_runner::ChildRunner;
use super::output::{ignore_closed_output, print};
use super::{BugOverride, CommandError, enter_program_for, parse_positive, read_plan};
use crate::checks::invariants::InvariantViolation;
use crate::plan::{Fault, FaultKind, HostPlan, Operation, Plan, Role, Sequel};
use crate::tool::report::ReplayCommand;
use crate::tool::shrink::{Plan as _, Shrunk, TrialResult, shrink};

/// The minimum duration of a run, in milliseconds.
const DURATION_MS_MIN: u64 = 1_000;

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// Plan file
    plan: PathBuf,
    #[command(flatten)]
    bug_override: BugOverride,
    /// Maximum number of plans to try
    #[arg(long, value_name = "COUNT", default_value = "500", value_parser = parse_positive)]
    runs: u64,
    /// Time limit for each run, in real seconds
    #[arg(long, value_name = "SECONDS", default_value = "120", value_parser = parse_positive)]
    limit: u64,
}

/// Shrinks a plan, and writes the smallest one found so far beside it at each step, so that the command can be interrupted.
pub(super) fn run(arguments: &Arguments, runtime: &Runtime) -> Result<(), CommandError> {
    let plan = arguments.bug_override.apply_to(read_plan(&arguments.plan)?);
    enter_program_for(&plan)?;
    let plan = Reducible(plan);
    let count = plan.items().len();
    let mut trials = Trials {
        runtime,
        child_runner: ChildRunner::new(arguments.limit)?,
        file: arguments.plan.with_extension("candidate.json"),
        smallest: shrunk_file(&arguments.plan),
        tried: 0,
        expected_invariant: None,
        fewest_items: usize::MAX,
        error: None,
    };
    let runs_max = usize::try_from(arguments.runs).unwrap_or(usize::MAX);
    let shrunk = shrink(&plan, runs_max, |candidate| trials.try_candidate(candidate));
    // The file may never have been written, or have become the smallest plan.
    let _ = fs::remove_file(&trials.file);
    if let Some(error) = trials.error {
        return Err(error);
    }
    let Shrunk { smallest, runs, minimal } = shrunk.map_err(|_| CommandError::DoesNotFail(arguments.plan.clone()))?;
    let rest = if minimal { "none of which can be removed" } else { "possibly not minimal: --runs allows more" };
    let file = &trials.smallest;
    ignore_closed_output(print(format_args!(
        "{count} faults and operations reduced to {}, {rest}; {runs} runs\nplan:   {}\nreplay: {}\n",
        smallest.items().len(),
        file.display(),
        ReplayCommand { plan: file, options: "" }
    )))
}

/// The output file: beside the plan, or the plan itself if it is already the result of shrinking.
fn shrunk_file(plan: &Path) -> PathBuf {
    let is_shrunk = plan.file_stem().is_some_and(|stem| Path::new(stem).extension().is_some_and(|last| last == "shrunk"));
    if is_shrunk { plan.to_owned() } else { plan.with_extension("shrunk.json") }
}

/// The state of the search.
struct Trials<'r> {
    runtime: &'r Runtime,
    child_runner: ChildRunner,
    /// The plan that is being tried.
    file: PathBuf,
    /// The smallest plan found so far.
    smallest: PathBuf,
    tried: usize,
    /// The invariant that the original plan violates, and that all candidates must violate.
    expected_invariant: Option<String>,
    /// The number of items of the smallest plan.
    fewest_items: usize,
    /// The error that ended the search.
    error: Option<CommandError>,
}

impl Trials<'_> {
    /// Reports whether a plan violates the same invariant as the original.
    fn try_candidate(&mut self, candidate: &Reducible) -> TrialResult {
        if self.error.is_some() {
            return TrialResult::Unresolved;
        }
        self.tried += 1;
        self.run_candidate(candidate).unwrap_or_else(|error| {
            self.error = Some(error);
            TrialResult::Unresolved
        })
    }

    fn run_candidate(&mut self, candidate: &Reducible) -> Result<TrialResult, CommandError> {
        let Some(InvariantViolation { invariant, .. }) = self.failure(&candidate.0)? else { return Ok(TrialResult::Passes) };
        if *self.expected_invariant.get_or_insert_with(|| invariant.clone()) != invariant {
            return Ok(TrialResult::Unresolved);
        }
        // The search continues with every candidate that fails, so this is the smallest so far.
        fs::rename(&self.file, &self.smallest).map_err(CommandError::writing("a plan", &self.smallest))?;
        self.print(candidate, &invariant)?;
        Ok(TrialResult::Fails)
    }

    fn failure(&self, candidate: &Plan) -> Result<Option<InvariantViolation>, CommandError> {
        fs::write(&self.file, candidate.to_json()).map_err(CommandError::writing("a plan", &self.file))?;
        Ok(self.runtime.block_on(self.child_runner.run_plan(candidate.seed, &self.file))?.failure)
    }

    fn print(&mut self, candidate: &Reducible, invariant: &str) -> Result<(), CommandError> {
        let items = candidate.items().len();
        if items < self.fewest_items {
            self.fewest_items = items;
            print(format_args!("run {}: {items} faults and operations violate {invariant}\n", self.tried))?;
        }
        Ok(())
    }
}

/// A plan that can be shrunk: by removing faults and operations, and by halving its machines and its duration.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Reducible(Plan);

/// A part of a plan that can be removed.
#[derive(Clone, Debug)]
enum Item {
    Fault(Fault),
    LeftBroken(FaultKind),
    Operation(Operation),
    Sequel(Sequel),
}

impl crate::tool::shrink::Plan for Reducible {
    type Item = Item;

    fn items(&self) -> Vec<Item> {
        let faults = self.0.faults.iter().cloned().map(Item::Fault);
        let left_broken = self.0.left_broken.iter().cloned().map(Item::LeftBroken);
        let sequels = self.0.sequels.iter().cloned().map(Item::Sequel);
        faults.chain(left_broken).chain(self.0.operations.iter().copied().map(Item::Operation)).chain(sequels).collect()
    }

    fn with_items(&self, items: Vec<Item>) -> Self {
        let mut plan = self.0.without_items();
        for item in items {
            match item {
                Item::Fault(fault) => plan.faults.push(fault),
                Item::LeftBroken(kind) => plan.left_broken.push(kind),
                Item::Operation(operation) => plan.operations.push(operation),
                Item::Sequel(sequel) => plan.sequels.push(sequel),
            }
        }
        Self(plan)
    }

    fn parameter_count(&self) -> usize {
        2
    }

    fn halved(&self, parameter: usize) -> Option<Self> {
        match parameter {
            0 => self.with_fewer_machines(),
            _ => self.for_half_as_long(),
        }
    }
}

impl Reducible {
    /// Removes half of the machines that run only storage servers, and the faults that need them. Returns `None` if there are no
    /// such machines.
    fn with_fewer_machines(&self) -> Option<Self> {
        let mut plan = self.0.clone();
        let hosts = &mut plan.topology.hosts;
        let runs_no_node = |host: &HostPlan| host.processes.iter().all(|process| process.role == Role::StorageServer);
        let kept = hosts.iter().filter(|host| runs_no_node(host)).count() / 2;
        let mut visited = 0;
        let count = hosts.len();
        hosts.retain(|host| {
            visited += usize::from(runs_no_node(host));
            !runs_no_node(host) || visited <= kept
        });
        if hosts.len() == count {
            return None;
        }
        let processes: Vec<_> = hosts.iter().flat_map(|host| &host.processes).map(|process| &process.name).collect();
        plan.emergencies.retain(|emergency| processes.contains(&&emergency.process));
        Some(self.apply_items_to(&Self(plan)))
    }

    /// Halves the duration, and removes the faults that would begin after the end. Returns `None` if the run would be too short.
    fn for_half_as_long(&self) -> Option<Self> {
        let duration_ms = self.0.duration_ms / 2;
        (duration_ms >= DURATION_MS_MIN).then(|| self.apply_items_to(&Self(Plan { duration_ms, ..self.0.clone() })))
    }

    /// Applies the items of this plan to another one, except those that are invalid there.
    fn apply_items_to(&self, target: &Self) -> Self {
        let is_valid = |item: &Item| {
            let alone = target.with_items(vec![item.clone()]);
            Plan::from_json(&alone.0.to_json()).is_ok()
        };
        target.with_items(self.items().into_iter().filter(is_valid).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_is_rebuilt_from_its_items() {
        let plan = Reducible(Plan::of_seed(7));
        let items = plan.items();
        assert_eq!(items.len(), plan.0.fault_count() + plan.0.operations.len() + plan.0.sequels.len());
        assert_eq!(plan.with_items(items), plan);
    }

    #[test]
    fn removing_machines_removes_their_faults() {
        let servers = |plan: &Reducible| plan.0.processes(Role::StorageServer).count();
        let plans = (0..100).map(|seed| Reducible(Plan::of_seed(seed)));
        let mut plan = plans.into_iter().find(|plan| servers(plan) > 10 && plan.0.faults.len() > 10).unwrap();
        let (nodes, mut left) = (plan.0.processes(Role::Authority).count(), vec![servers(&plan)]);
        while let Some(fewer) = plan.halved(0) {
            assert_eq!(Plan::from_json(&fewer.0.to_json()).unwrap(), fewer.0, "the plan is valid");
            plan = fewer;
            left.push(servers(&plan));
        }
        assert!(left.len() > 2 && left.is_sorted_by(|more, fewer| more > fewer) && left.ends_with(&[0]), "{left:?}");
        assert_eq!(plan.0.processes(Role::Authority).count(), nodes);
    }

    #[test]
    fn duration_is_halved_down_to_one_second() {
        let mut plan = Reducible(Plan::of_seed(7));
        let mut durations = vec![plan.0.duration_ms];
        while let Some(shorter) = plan.halved(1) {
            assert_eq!(Plan::from_json(&shorter.0.to_json()).unwrap(), shorter.0, "the plan is valid");
            plan = shorter;
            durations.push(plan.0.duration_ms);
        }
        assert_eq!(durations, [60_000, 30_000, 15_000, 7_500, 3_750, 1_875]);
        assert!(plan.0.faults.iter().all(|fault| fault.at_ms < 1_875 || fault.kind.is_repaired_by_operators()));
    }

    #[test]
    fn shrunk_plan_is_shrunk_in_place() {
        assert_eq!(shrunk_file(Path::new("kept/seed-7.json")), Path::new("kept/seed-7.shrunk.json"));
        assert_eq!(shrunk_file(Path::new("kept/seed-7.shrunk.json")), Path::new("kept/seed-7.shrunk.json"));
    }
}
