//! `protection-is-true`: a device that is shown as able to back up and restore can do both, and one that cannot is shown so within a
//! minute. The judge tries it with the files that the device has.

use std::pin::pin;
use std::time::Duration;

use bursar_wire::device_protection::{DeviceProtection, ProtectionState};
use tokio::time::{Instant, sleep, timeout_at};

use super::Production;
use crate::checks::invariants::InvariantViolation;
use crate::plan::clients::REPOSITORY_OPERATOR;
use crate::simulation::{Simulation, SystemUnderTest};
use crate::workload::OperationOutcome;
use crate::workload::restic::Trial;

const NAME: &str = "protection-is-true";
const SHOWN_WITHIN: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The connections of restic clients break at random, so one trial can fail without a fault.
const TRIALS_MIN: u32 = 3;
/// The causes that a successful trial does not refute. Its backup is small, and its client connects to any server, often without TLS.
/// A server that is cut off from the authority keeps serving, and `no-false-alarm` judges whether it may count as offline.
const UNREFUTED_CAUSES: [&str; 4] = ["archive_full", "address_lost", "ca_retired", "server_offline"];

impl Production {
    /// Judges all devices with restic. Machines can be down.
    pub(super) async fn check_protection(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let repositories = self.workload().backups().repositories.len();
        let operator = self.special_worker(simulation, REPOSITORY_OPERATOR);
        for number in 0..repositories {
            // It would hide all other states.
            self.checking(simulation, async { operator.lock().await.accept_mass_deletion(number).await }).await?;
            self.checking(simulation, self.judge_device(simulation, number, Trial::BackupAndRestore)).await?;
        }
        self.check_new(simulation)
    }

    /// Reports a violation to the next check of the invariants.
    pub(super) async fn judge_device(&self, simulation: &Simulation, number: usize, trial: Trial) {
        let deadline = Instant::now() + Duration::from_millis(self.fleet().detection_window_ms()) + SHOWN_WITHIN;
        let operator = self.special_worker(simulation, REPOSITORY_OPERATOR);
        let read_state = async || operator.lock().await.shown_protection(number).await;
        let worker = self.worker(number as u32);
        let mut device = worker.lock().await;
        let mut at_deadline = None;
        for choice in 1.. {
            device.distribute_ca().await;
            // A trial can need minutes to fail, and the state must not wait for that.
            let mut tried = pin!(device.try_device(number, trial, choice));
            let outcome = match timeout_at(deadline, &mut tried).await {
                Ok(outcome) => outcome,
                Err(_elapsed) if at_deadline.is_some() => tried.await,
                Err(_elapsed) => {
                    at_deadline = read_state().await;
                    tried.await
                }
            };
            let has_failed = outcome != OperationOutcome::Done;
            let shown = if has_failed && at_deadline.is_some() { at_deadline.clone() } else { read_state().await };
            let state = shown.as_ref().map(|shown| shown.state);
            simulation.trace.record("check", format_args!("{trial:?} of repository {number} is {outcome}, shown as {state:?}"));
            if shown.as_ref().is_some_and(|shown| agrees(shown, trial, has_failed)) {
                return;
            }
            if Instant::now() >= deadline && choice >= TRIALS_MIN {
                let detail =
                    format_args!("the trial {trial:?} of repository {number} is {outcome}, but its device has {shown:?}");
                return self.workload().report(NAME, detail);
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

fn agrees(shown: &DeviceProtection, trial: Trial, has_failed: bool) -> bool {
    if has_failed {
        return shown.state <= ProtectionState::LockedOut;
    }
    let cause = shown.cause.as_ref().map_or("", |cause| cause.code.as_str());
    match shown.state {
        ProtectionState::Unreachable | ProtectionState::LockedOut => trial == Trial::Restore || UNREFUTED_CAUSES.contains(&cause),
        // Older backups than the last one can be damaged. `no-false-damage` and `alerts-explained` ask for the fault.
        _ => true,
    }
}
