//! Alerts and notifications after the last fault of a plan: the alerts must end, and all messages that are due must arrive.

use std::time::Duration;

use tokio::time::Instant;

use super::archives::FINISHED_WITHIN;
use super::{POLL_INTERVAL, Production};
use crate::checks::invariants::InvariantViolation;
use crate::simulation::Simulation;

/// The time limit for emptying the outbox. It covers an election, the longest backoff, and a queue of messages.
const DELIVERED_WITHIN: Duration = Duration::from_secs(300);

impl Production {
    /// Waits until only those alerts fire that need a person.
    pub(super) async fn wait_for_alerts(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        self.wait_until_holds(simulation, FINISHED_WITHIN, || self.invariants().check_ended_alerts(&simulation.plan)).await
    }

    /// Waits until no notification is due or pending. Without channels, no time passes.
    pub(super) async fn wait_for_notifications(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        self.wait_until_holds(simulation, DELIVERED_WITHIN, || self.invariants().check_notifications(self.fleet(), simulation))
            .await
    }

    async fn wait_until_holds(
        &self,
        simulation: &Simulation,
        limit: Duration,
        check: impl Fn() -> Result<(), InvariantViolation>,
    ) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + limit;
        loop {
            let Err(broken) = check() else { return Ok(()) };
            if Instant::now() >= deadline {
                let detail = format!("{} s after the faults ended, {}", limit.as_secs(), broken.detail);
                return Err(InvariantViolation { detail, ..broken });
            }
            self.check_during(simulation, POLL_INTERVAL).await?;
        }
    }
}
