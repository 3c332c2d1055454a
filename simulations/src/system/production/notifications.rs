//! Alerts and notifications after the last fault of a plan: the alerts must end, and all messages that are due must arrive.

use std::time::Duration;

use super::Production;
use super::archives::FINISHED_WITHIN;
use crate::checks::invariants::InvariantViolation;
use crate::plan::clients::REPOSITORY_OPERATOR;
use crate::simulation::Simulation;

/// The time limit for emptying the outbox. It covers an election, the longest backoff, and a queue of messages.
const DELIVERED_WITHIN: Duration = Duration::from_secs(300);

impl Production {
    /// Waits until only those alerts fire that need a person.
    pub(super) async fn wait_for_alerts(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let has_removed_server = self.invariants().journals.state().servers().iter().any(|server| !server.is_present());
        if has_removed_server {
            let operator = self.special_worker(simulation, REPOSITORY_OPERATOR);
            self.checking(simulation, async { operator.lock().await.revoke_credentials_of_lost_servers().await }).await?;
        }
        let have_ended = || self.invariants().check_ended_alerts(&simulation.plan);
        self.wait_until_holds(simulation, FINISHED_WITHIN, have_ended).await
    }

    /// Waits until no notification is due or pending. Without channels, no time passes.
    pub(super) async fn wait_for_notifications(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        self.wait_until_holds(simulation, DELIVERED_WITHIN, || self.invariants().check_notifications(self.fleet(), simulation))
            .await
    }
}
