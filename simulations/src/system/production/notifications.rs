//! Notifications after the last fault of a plan: all that are due must arrive.

use std::time::Duration;

use tokio::time::Instant;

use super::{POLL_INTERVAL, Production};
use crate::checks::invariants::InvariantViolation;
use crate::simulation::Simulation;

/// The time limit for emptying the outbox. It covers an election, the longest backoff, and a queue of messages.
const DELIVERED_WITHIN: Duration = Duration::from_secs(300);

impl Production {
    /// Waits until no notification is due or pending. Without channels, no time passes.
    pub(super) async fn wait_for_notifications(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + DELIVERED_WITHIN;
        loop {
            let found = self.invariants().check_notifications(self.fleet(), simulation);
            let Err(broken) = found else { return Ok(()) };
            if Instant::now() >= deadline {
                let detail = format!("after {} s with working channels, {}", DELIVERED_WITHIN.as_secs(), broken.detail);
                return Err(InvariantViolation { detail, ..broken });
            }
            self.check_during(simulation, POLL_INTERVAL).await?;
        }
    }
}
