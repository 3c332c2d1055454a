//! Runs simulations in child processes: libraries keep some counters per process, and a run may crash or hang its process.

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use super::CommandError;
use crate::checks::invariants::InvariantViolation;
use crate::injected_bugs::InjectedBug;
use crate::plan::FeatureFilter;
use crate::runtime::shim;
use crate::tool::report::Report;

/// How many of the last lines of the standard error to show if a process prints no report.
const STDERR_LINES_MAX: usize = 20;

/// Starts simulations in child processes.
#[derive(Debug)]
pub(super) struct ChildRunner {
    program: PathBuf,
    limit: Duration,
}

impl ChildRunner {
    /// Uses this program, with a time limit for each run.
    pub(super) fn new(limit_seconds: u64) -> Result<Self, CommandError> {
        let program = std::env::current_exe().map_err(CommandError::Process)?;
        Ok(Self { program, limit: Duration::from_secs(limit_seconds) })
    }

    /// Runs a seed, optionally with an injected bug. Dropping the future kills the process.
    pub(super) async fn run_seed(
        &self,
        seed: u64,
        filter: &FeatureFilter,
        bug: Option<InjectedBug>,
    ) -> Result<Report, CommandError> {
        let mut command = Command::new(&self.program);
        command.args(["run", "--json", "--seed", &seed.to_string()]);
        command.args(filter.options());
        if let Some(bug) = bug {
            command.args(["--bug", bug.name]);
        }
        self.run(seed, command).await
    }

    /// Replays a plan that has this seed. Dropping the future kills the process.
    pub(super) async fn run_plan(&self, seed: u64, plan: &Path) -> Result<Report, CommandError> {
        let mut command = Command::new(&self.program);
        command.args(["replay", "--json"]).arg(plan);
        self.run(seed, command).await
    }

    async fn run(&self, seed: u64, mut command: Command) -> Result<Report, CommandError> {
        command.stdin(Stdio::null()).kill_on_drop(true);
        shim::end_with_this_thread(&mut command);
        match timeout(self.limit, command.output()).await {
            Ok(output) => Ok(report_of(seed, &output.map_err(CommandError::Process)?)),
            Err(_elapsed) => Ok(Report::timed_out(seed, self.limit)),
        }
    }
}

/// Parses the report that a process printed. If there is none, the run has crashed.
fn report_of(seed: u64, output: &Output) -> Report {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<&str> = stderr.lines().collect();
        let last = lines[lines.len().saturating_sub(STDERR_LINES_MAX)..].join("\n");
        Report::of_failure(
            seed,
            InvariantViolation::new("no-crash", format_args!("the process ended with {}:\n{last}", output.status)),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn failure_of(script: &str, limit_seconds: u64) -> InvariantViolation {
        let child_runner = ChildRunner::new(limit_seconds).expect("the path of this program");
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        child_runner.run(7, command).await.expect("there is a shell").failure.expect("it fails")
    }

    #[tokio::test]
    async fn process_without_a_report_has_crashed() {
        let crashed = failure_of("echo 'index out of bounds' >&2; kill -ABRT $$", 60).await;
        assert_eq!(crashed.invariant, "no-crash");
        assert!(crashed.detail.contains("signal: 6") && crashed.detail.ends_with("\nindex out of bounds"), "{crashed}");
    }

    #[tokio::test]
    async fn process_that_exceeds_its_limit_is_killed() {
        let hung = failure_of("while :; do :; done", 1).await;
        assert_eq!(hung, InvariantViolation::new("time-limit", "timed out after 1 s of real time"));
    }
}
