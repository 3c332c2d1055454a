//! How wrong the clocks of a plan can be, and what that means for the times that storage servers record.

use bursar_domain::Timestamp;

use crate::plan::{FaultKind, HostPlan, Plan, Role};

/// A repository records a change one millisecond after the last one, if its clock shows no later time.
const TIME_STEPS_MS: u64 = 100;
/// No restic client works for longer, so the lasting drift of a clock counts for this time.
const WORKLOAD_MAX_MS: u64 = 1_000_000;
/// The ledger has a home move its times back if they are further ahead of its own.
const CORRECTED_FROM_MS: u64 = 60_000;

/// The default has no clocks, so only the steps of time remain.
#[derive(Debug, Default)]
pub(crate) struct WrongClocks {
    of_servers: Vec<Vec<Step>>,
    of_nodes: Vec<Vec<Step>>,
}

/// A change of one clock. It happens no earlier than planned.
#[derive(Debug)]
struct Step {
    planned: Timestamp,
    by_ms: i64,
}

/// By how much a time can differ from the correct one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClockErrors {
    pub ahead_ms: u64,
    pub behind_ms: u64,
}

impl WrongClocks {
    /// The plan begins at `start` or later.
    pub fn of(plan: &Plan, start: Timestamp) -> Self {
        let clocks = |role| plan.processes(role).map(|(host, _)| steps_of(plan, host, start)).collect();
        Self { of_servers: clocks(Role::StorageServer), of_nodes: clocks(Role::Authority) }
    }

    /// The largest errors of the times that storage servers have recorded up to this correct time.
    pub fn of_records(&self, until: Timestamp) -> ClockErrors {
        let of_servers = largest_errors(&self.of_servers, until);
        let ahead_ms = of_servers.ahead_ms + TIME_STEPS_MS;
        let ahead_of_ledger_ms = ahead_ms + self.of_ledger(until).behind_ms;
        let correction_ms = if ahead_of_ledger_ms > CORRECTED_FROM_MS { ahead_of_ledger_ms } else { 0 };
        ClockErrors { ahead_ms, behind_ms: of_servers.behind_ms + correction_ms + TIME_STEPS_MS }
    }

    pub fn of_ledger(&self, until: Timestamp) -> ClockErrors {
        largest_errors(&self.of_nodes, until)
    }

    /// The clock of one server jumps at this time.
    #[cfg(test)]
    pub fn with_jump(at: Timestamp, by_ms: i64) -> Self {
        Self { of_servers: vec![vec![Step { planned: at, by_ms }]], of_nodes: Vec::new() }
    }
}

fn steps_of(plan: &Plan, clock: &HostPlan, start: Timestamp) -> Vec<Step> {
    let drift_ms = |ppm: i32, for_ms: u64| i64::from(ppm) * for_ms.cast_signed() / 1_000_000;
    let lasting = [clock.clock_offset_ms, drift_ms(clock.clock_drift_ppm, WORKLOAD_MAX_MS)];
    let mut steps = Vec::from(lasting.map(|by_ms| Step { planned: Timestamp(0), by_ms }));
    for fault in &plan.faults {
        let by_ms = match &fault.kind {
            FaultKind::ClockJump { host, by_ms } if *host == clock.name => *by_ms,
            FaultKind::ClockDrift { host, ppm } if *host == clock.name => drift_ms(*ppm, fault.for_ms),
            _ => continue,
        };
        steps.push(Step { planned: start.plus_ms(fault.at_ms), by_ms });
    }
    steps
}

fn largest_errors(clocks: &[Vec<Step>], until: Timestamp) -> ClockErrors {
    let mut errors = ClockErrors::default();
    for steps in clocks {
        let steps = steps.iter().filter(|step| step.planned <= until).map(|step| step.by_ms);
        let ahead_ms: i64 = steps.clone().filter(|by_ms| *by_ms > 0).sum();
        let behind_ms: i64 = steps.filter(|by_ms| *by_ms < 0).sum();
        errors.ahead_ms = errors.ahead_ms.max(ahead_ms.unsigned_abs());
        errors.behind_ms = errors.behind_ms.max(behind_ms.unsigned_abs());
    }
    errors
}
