//! `protection-is-true`: a device that is shown as able to back up and restore can do both, and one that cannot is shown so within a
//! minute. The judge tries it with the files that the device has.

use std::pin::pin;
use std::time::Duration;

use bursar_domain::{ArchiveId, ServerId, alert::Kind};
use bursar_wire::device_protection::{DeviceProtection, ProtectionState};
use tokio::time::{Instant, sleep, timeout_at};

use super::Production;
use crate::checks::invariants::{FaultContext, InvariantViolation};
use crate::faults::injected_faults::InjectedFaults;
use crate::plan::clients::REPOSITORY_OPERATOR;
use crate::simulation::{Simulation, SystemUnderTest};
use crate::workload::OperationOutcome;
use crate::workload::restic::Trial;

const NAME: &str = "protection-is-true";
const SHOWN_WITHIN: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The connections of restic clients break at random, so one trial can fail without a fault.
const TRIALS_MIN: u32 = 3;
const AMPLE_QUOTA_BYTES: u64 = 1 << 30;

impl Production {
    /// Judges all devices with restic. Machines can be down.
    pub(super) async fn check_protection(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        self.checking(simulation, self.judge_devices(simulation, Trial::BackupAndRestore)).await?;
        self.check_new(simulation)
    }

    /// Only a backup ends a lockout, and a closed store point or a quota refuses that.
    pub(super) async fn end_lockouts(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let state = self.invariants().journals.state().clone();
        if !state.alerts().iter().any(|alert| alert.kind == Kind::DevicesLockedOut && alert.is_firing()) {
            return Ok(());
        }
        let make_room = async {
            let operator = self.special_worker(simulation, REPOSITORY_OPERATOR);
            let mut operator = operator.lock().await;
            let _alert_lasts_otherwise = operator.open_storage(&state).await;
            let _alert_lasts_otherwise = operator.limit_repository(AMPLE_QUOTA_BYTES).await;
        };
        self.checking(simulation, make_room).await?;
        self.check_during(simulation, Duration::from_millis(self.fleet().detection_window_ms())).await?;
        self.check_protection(simulation).await
    }

    pub(super) async fn judge_devices(&self, simulation: &Simulation, trial: Trial) {
        let repositories = self.workload().backups().repositories.len();
        for number in 0..repositories {
            if trial == Trial::BackupAndRestore {
                // It would hide all other states.
                self.special_worker(simulation, REPOSITORY_OPERATOR).lock().await.accept_mass_deletion(number).await;
            }
            self.judge_device(simulation, number, trial).await;
        }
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
            let agrees = |shown: &DeviceProtection| {
                let is_in_trouble = shown.state <= ProtectionState::LockedOut;
                if has_failed { is_in_trouble } else { !is_in_trouble || self.is_explained(simulation, number, trial, shown) }
            };
            if shown.as_ref().is_some_and(agrees) {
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

    /// Whether something that the run has done explains a state that the successful trial does not show.
    fn is_explained(&self, simulation: &Simulation, number: usize, trial: Trial, shown: &DeviceProtection) -> bool {
        let state = self.invariants().journals.state().clone();
        let backups = self.workload().backups();
        let model = &backups.repositories[number];
        let Some(archive) = shown.archive.and_then(|id| state.archives().get(ArchiveId(id))) else { return false };
        let faults = InjectedFaults::of(simulation);
        let is_cut_off = |server| faults.may_miss_heartbeats(self.fleet().process_of(server), SHOWN_WITHIN.as_millis() as u64);
        match shown.cause.as_ref().map_or("", |cause| cause.code.as_str()) {
            // The trial restores only the last backup. `no-false-damage` asks for the fault behind the report.
            "archive_damaged" => archive.damage.is_some(),
            "objects_lost" => backups.exemptions.has_damage(model.device) || backups.exemptions.excuse_home(model.device),
            "archive_lost" | "snapshots_vanished" => backups.exemptions.excuse_home(model.device),
            // `alerts-explained` asks for the fault that has split the copies.
            "rollback_undone" => !model.rollbacks.is_empty(),
            "mass_deletion" => model.has_deleted_snapshots(),
            // A server that is cut off from the authority keeps serving.
            "server_offline" => is_cut_off(archive.home.server),
            // The client of the trial tries all servers, not only the one in its URL.
            "address_offline" => {
                let is_named = |id: ServerId| shown.remedy.as_ref().is_some_and(|it| it.contains(&format!("id:{}`", id.0)));
                self.fleet().planned_servers(&state).any(|server| is_named(server.id) && is_cut_off(server.id))
            }
            // Its backup is smaller than the one that was refused.
            "archive_full" => model.quota_bytes.is_some(),
            // These refuse only backups.
            "store_point_full" | "inbound_backup_off" => trial == Trial::Restore,
            _ => false,
        }
    }
}
