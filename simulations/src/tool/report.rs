//! Reports of runs: as JSON for the parent process, and as text for failed runs.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::checks::coverage::Coverage;
use crate::checks::invariants::InvariantViolation;
use crate::plan::Plan;
use crate::simulation::Outcome;

/// The maximum length of each event in a failure report.
const EVENT_CHARACTERS_MAX: usize = 200;
/// The invariant for runs that exceeded their time limit.
const TIME_LIMIT_INVARIANT: &str = "time-limit";

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub seed: u64,
    /// The hash of the trace. Empty if the run did not end regularly.
    pub hash: String,
    /// The number of events in the trace.
    pub events: u64,
    /// The virtual time of the run, in milliseconds.
    pub virtual_ms: u64,
    /// The CPU time of the run, in milliseconds.
    pub processor_ms: u64,
    /// The violated invariant.
    pub failure: Option<InvariantViolation>,
    /// The last relevant events, oldest first.
    pub recent: Vec<String>,
    pub coverage: Coverage,
}

impl Report {
    /// The report of a run that ended regularly.
    pub fn of(seed: u64, outcome: Outcome, processor_time: Duration) -> Self {
        let Outcome { digest, elapsed, recent, coverage, result } = outcome;
        Self {
            seed,
            hash: digest.hash.to_hex().to_string(),
            events: digest.events,
            virtual_ms: in_milliseconds(elapsed),
            processor_ms: in_milliseconds(processor_time),
            failure: result.err(),
            recent,
            coverage,
        }
    }

    /// The report of a run whose process printed no report.
    pub fn of_failure(seed: u64, failure: InvariantViolation) -> Self {
        Self {
            seed,
            hash: String::new(),
            events: 0,
            virtual_ms: 0,
            processor_ms: 0,
            failure: Some(failure),
            recent: Vec::new(),
            coverage: Coverage::default(),
        }
    }

    /// The report of a run that exceeded its time limit.
    pub fn timed_out(seed: u64, limit: Duration) -> Self {
        let detail = format!("timed out after {} s of real time", limit.as_secs());
        Self::of_failure(seed, InvariantViolation::new(TIME_LIMIT_INVARIANT, detail))
    }

    /// Reports whether the run exceeded its time limit. It may have been slow, or may never have ended.
    pub fn is_timed_out(&self) -> bool {
        self.failure.as_ref().is_some_and(|broken| broken.invariant == TIME_LIMIT_INVARIANT)
    }

    /// Describes the failure as text.
    pub fn describe_failure(&self) -> FailureDescription<'_> {
        FailureDescription { report: self }
    }
}

/// The directory for plans that failed.
#[derive(Clone, Debug)]
pub struct FailedPlans {
    directory: PathBuf,
}

impl FailedPlans {
    /// Creates the directory if it is missing.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn at(directory: &Path) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        Ok(Self { directory: directory.to_owned() })
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Saves a plan. Returns the path of the file, which is named after the seed and the injected bug.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, plan: &Plan) -> io::Result<PathBuf> {
        let injected = plan.injected_bug.as_ref().map(|name| format!("-{name}")).unwrap_or_default();
        let file = self.directory.join(format!("seed-{}{injected}.json", plan.seed));
        fs::write(&file, plan.to_json())?;
        Ok(file)
    }
}

/// Formats the description of a failed run.
#[derive(Debug)]
pub struct FailureDescription<'r> {
    report: &'r Report,
}

/// Formats the command that replays a plan.
#[derive(Clone, Copy, Debug)]
pub struct ReplayCommand<'r> {
    pub plan: &'r Path,
    /// Additional options for `bursar-simulate replay`, each with a leading space.
    pub options: &'r str,
}

impl fmt::Display for ReplayCommand<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "bursar-simulate replay {}{}", self.plan.display(), self.options)
    }
}

impl fmt::Display for FailureDescription<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { report } = self;
        let Some(InvariantViolation { invariant, detail }) = &report.failure else {
            return writeln!(f, "seed {} passed", report.seed);
        };
        if report.is_timed_out() {
            writeln!(f, "seed {} {detail}", report.seed)?;
            return writeln!(f, "    it is unknown whether the run would have ended");
        }
        writeln!(f, "seed {} FAILED: {invariant}", report.seed)?;
        for line in detail.lines() {
            writeln!(f, "    {line}")?;
        }
        if report.hash.is_empty() {
            // The process crashed and printed no report.
            return Ok(());
        }
        let (seconds, rest) = (report.virtual_ms / 1_000, report.virtual_ms % 1_000);
        writeln!(f, "at {seconds}.{rest:03} s of virtual time, after {} events. Last relevant events:", report.events)?;
        for event in &report.recent {
            let shown: String = event.replace('\n', " ").chars().take(EVENT_CHARACTERS_MAX).collect();
            writeln!(f, "    {shown}")?;
        }
        Ok(())
    }
}

fn in_milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).expect("a run ends within centuries")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::injected_bugs::InjectedBug;

    #[test]
    fn failure_report_names_invariant_time_and_last_events() {
        let report = Report {
            hash: "00".into(),
            events: 1_234,
            virtual_ms: 20_045,
            recent: vec!["20.000000 host a2 loses its power".into(), "20.045000 host a2 has power again".into()],
            ..Report::of_failure(7, InvariantViolation::new("identical-journals", "revision 3 is this\nand that"))
        };
        assert_eq!(
            report.describe_failure().to_string(),
            "seed 7 FAILED: identical-journals\n    revision 3 is this\n    and that\n\
             at 20.045 s of virtual time, after 1234 events. Last relevant events:\n    \
             20.000000 host a2 loses its power\n    20.045000 host a2 has power again\n"
        );
    }

    #[test]
    fn crashed_and_timed_out_runs_are_reported_briefly() {
        let crashed = Report::of_failure(7, InvariantViolation::new("no-crash", "the process ended"));
        assert_eq!(crashed.describe_failure().to_string(), "seed 7 FAILED: no-crash\n    the process ended\n");
        let timed_out = Report::timed_out(7, Duration::from_secs(900)).describe_failure().to_string();
        assert_eq!(
            timed_out,
            "seed 7 timed out after 900 s of real time\n    \
             it is unknown whether the run would have ended\n"
        );
    }

    #[test]
    fn failed_plan_is_saved_under_its_seed_and_bug() {
        let directory = tempfile::tempdir().unwrap();
        let failed_plans = FailedPlans::at(&directory.path().join("failures")).unwrap();
        let plan = Plan::of_seed(7);
        let file = failed_plans.save(&plan).unwrap();
        assert!(file.ends_with("failures/seed-7.json"), "{}", file.display());
        assert_eq!(Plan::from_json(&fs::read_to_string(&file).unwrap()).unwrap(), plan);
        let injected = failed_plans.save(&plan.with_injected(InjectedBug::named("vote-not-persisted"))).unwrap();
        assert!(injected.ends_with("failures/seed-7-vote-not-persisted.json"), "{}", injected.display());
        FailedPlans::at(&file).expect_err("it is a file");
    }

    #[test]
    fn report_survives_a_json_round_trip() {
        let report = Report::of_failure(7, InvariantViolation::new("identical-journals", "revision 3"));
        assert_eq!(serde_json::from_str::<Report>(&serde_json::to_string(&report).unwrap()).unwrap(), report);
    }
}
