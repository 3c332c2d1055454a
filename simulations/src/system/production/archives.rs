//! Archives before the first fault of a plan, damage to their objects, and the time after the last fault: all moves must finish.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use bursar_domain::State;
use bursar_domain::archive::Location;
use bursar_domain::archive_move::{Cleanup, Stage};
use bursar_net::Volumes;
use tokio::time::Instant;

use super::{POLL_INTERVAL, Production, carry_out};
use crate::checks::invariants::{FaultContext, InvariantViolation, directory_of_copy, file_of_object};
use crate::faults::injected_faults::InjectedFaults;
use crate::faults::wrong_clocks::WrongClocks;
use crate::plan::clients::{ARCHIVE_OPERATOR, REPOSITORY_OPERATOR};
use crate::plan::{Accident, Action, Operation};
use crate::simulation::Simulation;
use crate::system::fleet::Fleet;
use crate::workload::OperationOutcome;

/// The time limit for moves and their cleanup. After clocks have jumped forward, the time of the ledger stands still for minutes.
pub(super) const FINISHED_WITHIN: Duration = Duration::from_secs(900);
/// The time that an operator gives the fleet to repair damage by itself.
const VERIFIED_AFTER: Duration = Duration::from_secs(30);

impl Production {
    /// Sets quotas and short periods, and enrolls the devices.
    pub(super) async fn set_up_archives(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let plan = &simulation.plan;
        let store_points = plan.topology.hosts.iter().map(|host| host.disks.len() as u64).sum();
        let failed = |error: String| InvariantViolation::new("setup", format_args!("cannot prepare archives: {error}"));
        self.workload().backups().mirrors.exist = plan.has_mirrors();
        let operator = self.special_worker(simulation, ARCHIVE_OPERATOR);
        let mut operator = operator.lock().await;
        operator.configure_archives_with(store_points, plan.knobs.quota_bytes).await.map_err(failed)?;
        match operator.open_enrollment(0).await {
            OperationOutcome::Done => {}
            outcome => return Err(failed(format!("the outcome of setting the enrollment key is {outcome}"))),
        }
        if plan.has_repositories() {
            operator.add_repositories().await.map_err(|error| failed(error.to_string()))?;
            operator.limit_repository(plan.knobs.quota_bytes / 4).await.map_err(|error| failed(error.to_string()))?;
        }
        drop(operator);
        let of_devices = plan.operations.iter().filter(|operation| operation.action.needs_device());
        for client in of_devices.map(|operation| operation.client).collect::<BTreeSet<_>>() {
            self.worker(client).lock().await.enroll_for_backups().await.map_err(failed)?;
        }
        for repository in &mut self.workload().backups().repositories {
            repository.bounds.clocks = WrongClocks::of(plan, simulation.now());
        }
        Ok(())
    }

    /// Waits until a check of each repository succeeds. All moves and merges must have ended.
    pub(super) async fn check_repositories(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + FINISHED_WITHIN;
        let repositories = self.workload().backups().repositories.len();
        if repositories > 0 {
            self.special_worker(simulation, REPOSITORY_OPERATOR).lock().await.issue_missing_credentials().await;
        }
        for client in (0..).take(repositories) {
            let check = Operation { at_ms: simulation.plan.duration_ms, client, action: Action::CheckRepository, subject: 0 };
            loop {
                let worker = self.worker(client);
                worker.lock().await.distribute_ca().await;
                let outcome = self.checking(simulation, carry_out(&worker, simulation, check)).await?;
                self.check_during(simulation, POLL_INTERVAL).await?;
                if outcome == OperationOutcome::Done {
                    break;
                }
                let operator = self.special_worker(simulation, REPOSITORY_OPERATOR);
                self.checking(simulation, async { operator.lock().await.follow_lockout_alert().await }).await?;
                if Instant::now() >= deadline {
                    let detail = format_args!("without faults, the check of repository {client} is {outcome}");
                    return Err(InvariantViolation::new("repositories-serve", detail));
                }
            }
        }
        Ok(())
    }

    /// Damages an object in its home, if a leftover that is not yet being deleted has it too.
    pub(super) fn damage_repairable_object(&self, accident: Accident, choice: u64) -> Option<()> {
        let fleet = self.fleet();
        let states = fleet.authority_nodes.iter().filter_map(|node| Some(node.running()?.1.latest()));
        let state = states
            .max_by_key(|state| state.revision())
            .filter(|state| state.revision() >= self.invariants().journals.state().revision())?;
        let mut backups = self.workload.get()?.backups();
        let mut candidates = Vec::new();
        for row in state
            .moves()
            .iter()
            .filter(|row| row.stage == Stage::Switched && matches!(row.cleanup, Some(Cleanup::Scheduled { .. })))
        {
            let leftover = fleet.disks_of(row.route.from.server).durable_entries(&directory_of_copy(&state, row.route.from))?;
            let home = state.archives().get(row.archive)?.home;
            let stored =
                backups.objects.iter().filter(|((archive, _), object)| *archive == row.archive && object.stored.is_some());
            let repairable =
                stored.filter(|(key, _)| leftover.contains_key(&file_of_object(&key.1)) && !backups.damaged.contains(key));
            candidates.extend(repairable.map(|(key, _)| (key.clone(), home)));
        }
        let (key, home) = candidates.swap_remove(usize::try_from(choice.checked_rem(candidates.len() as u64)?).expect("few"));
        let damaged = damage_file(&state, fleet, home, &file_of_object(&key.1), accident, choice);
        damaged.ok().map(|()| _ = backups.damaged.insert(key))
    }

    /// Waits until no move is active, no copy is left over, and all mirrors have caught up. That ends all exemptions.
    pub(super) async fn wait_for_moves(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        // In other plans, accidents can have destroyed objects, whose leftovers then stay.
        if !simulation.plan.has_archives() {
            return Ok(());
        }
        let deadline = Instant::now() + FINISHED_WITHIN;
        let mut verified_at = Instant::now();
        loop {
            if verified_at.elapsed() >= VERIFIED_AFTER {
                self.checking(simulation, self.verify_damaged_archives(simulation)).await?;
                verified_at = Instant::now();
            }
            self.checking(simulation, self.unblock_mirrors(simulation)).await?;
            let found = {
                let backups = self.workload().backups();
                self.invariants().check_moves(self.fleet(), &backups, &InjectedFaults::of(simulation))
            };
            let Err(broken) = found else {
                let mut backups = self.workload().backups();
                self.invariants().check_quotas(self.fleet(), &backups)?;
                backups.end_exemptions(simulation.now());
                return Ok(());
            };
            if Instant::now() >= deadline {
                let detail = format!("{} s after all faults ended, {}", FINISHED_WITHIN.as_secs(), broken.detail);
                return Err(InvariantViolation { detail, ..broken });
            }
            self.check_during(simulation, POLL_INTERVAL).await?;
        }
    }

    /// An object that a failing disk could not read counts as damaged until it is read again. All other damage needs no operator.
    async fn verify_damaged_archives(&self, simulation: &Simulation) {
        let state = self.invariants().journals.state().clone();
        let operator = self.special_worker(simulation, ARCHIVE_OPERATOR);
        for archive in state.archives().iter().filter(|archive| archive.damage.is_some()) {
            let Some(home) = state.store_points().get(archive.home.store_point) else { continue };
            if InjectedFaults::of(simulation).archive_disk_ever_failed(self.fleet().process_of(home.server), home.path.as_str()) {
                let _repeated_later = operator.lock().await.verify_archive(archive.id).await;
            }
        }
    }
}

pub(super) fn damage_file(
    state: &State,
    fleet: &Fleet,
    copy: Location,
    file: &str,
    accident: Accident,
    bit: u64,
) -> io::Result<()> {
    let (disks, directory) = (fleet.disks_of(copy.server), directory_of_copy(state, copy));
    match accident {
        Accident::FlippedBit => disks.flip_bit(&directory.join(file), bit),
        Accident::VanishedFile => disks.volumes().open(&directory)?.remove(file),
    }
}
