//! Background tasks of the leader.

use std::convert::Infallible;

use bursar_domain::{Actor, Command, Duty, ObjectRef, State};
use bursar_raft::internal_submission;
use tokio::time::{Duration, Instant};

use crate::{archives, failure_detection, fleet::Shared, heartbeats::ObservationGuard, join, upgrades};

/// The tasks of one term, with what the leader observes in it. Nothing here is authoritative: the ledger is.
pub(crate) struct LeaderTasks<'f> {
    pub(crate) fleet: &'f Shared,
    pub(crate) observations: ObservationGuard,
}

/// Runs the tasks whenever this node leads.
pub(crate) async fn run(fleet: &Shared) -> Infallible {
    loop {
        let term = fleet.node.wait_for_leadership().await;
        tracing::info!(term, "became leader, monitoring storage servers");
        let tasks = LeaderTasks { fleet, observations: fleet.observations.collect() };
        tokio::select! {
            never = failure_detection::run(&tasks) => match never {},
            never = failure_detection::monitor_health(&tasks) => match never {},
            never = join::run(&tasks) => match never {},
            never = upgrades::run(&tasks) => match never {},
            never = archives::run(&tasks) => match never {},
            () = fleet.node.wait_for_leadership_loss(term) => {
                tracing::info!(term, "lost leadership, dropping observations of storage servers");
            }
        }
    }
}

impl LeaderTasks<'_> {
    /// Submits a command that the task `duty` planned from `state`.
    pub(crate) async fn propose(&self, duty: Duty, state: &State, command: Command, timeout: Duration) {
        let object = command.subject().unwrap_or(ObjectRef::Cluster);
        let submission = internal_submission(Actor::Duty(duty), state.revision(), object, command);
        let decided = self.fleet.node.submit_as_leader(&submission, Instant::now() + timeout).await;
        match decided.map(|applied| applied.outcome) {
            Ok(Ok(_)) => tracing::info!(command = %submission.command, "command applied"),
            Ok(Err(rejection)) => tracing::debug!(command = %submission.command, %rejection, "command rejected"),
            Err(error) => tracing::debug!(command = %submission.command, %error, "command not decided"),
        }
    }
}
