//! Background tasks of the leader.

use std::time::Duration;

use bursar_domain::{Actor, Command, Duty, ObjectRef, State};
use bursar_raft::{Proposed, internal_submission};

use crate::{archives, failure_detection, fleet::Shared, heartbeats::ObservationGuard, join, upgrades};

/// The tasks of one term, with what the leader observes in it. Nothing here is authoritative: the ledger is.
pub(crate) struct LeaderTasks<'f> {
    pub(crate) fleet: &'f Shared,
    pub(crate) observations: ObservationGuard,
}

/// Runs the tasks whenever this node leads.
pub(crate) async fn run(fleet: &Shared) -> ! {
    loop {
        let start = |term: u64| {
            tracing::info!(term, "became leader, monitoring storage servers");
            LeaderTasks { fleet, observations: fleet.observations.collect() }.run()
        };
        let term = fleet.node.lead_one_term(start).await;
        tracing::info!(term, "lost leadership, dropping observations of storage servers");
    }
}

impl LeaderTasks<'_> {
    async fn run(self) -> ! {
        tokio::select! {
            never = failure_detection::run(&self) => never,
            never = failure_detection::monitor_health(&self) => never,
            never = join::run(&self) => never,
            never = upgrades::run(&self) => never,
            never = archives::run(&self) => never,
        }
    }

    /// Submits a command that the task `duty` planned from `state`.
    pub(crate) async fn propose(&self, duty: Duty, state: &State, command: Command, timeout: Duration) {
        let object = command.subject().unwrap_or(ObjectRef::Cluster);
        let submission = internal_submission(Actor::Duty(duty), state.revision(), object, command);
        if self.fleet.node.propose(&submission, timeout).await == Proposed::Applied {
            tracing::info!(command = %submission.command, "command applied");
        }
    }
}
