//! Archives before the first fault of a plan, damage to their objects, and the time after the last fault: all moves must finish.

use std::collections::BTreeSet;
use std::time::Duration;

use bursar_domain::State;
use bursar_domain::archive::Archive;
use bursar_domain::archive_move::{Cleanup, Stage};
use tokio::time::Instant;

use super::{POLL_INTERVAL, Production, carry_out};
use crate::checks::copies::{Key, directory_of_copy, objects_at};
use crate::checks::expected::Expected;
use crate::checks::invariants::{FaultContext, InvariantViolation};
use crate::faults::injected_faults::InjectedFaults;
use crate::faults::wrong_clocks::WrongClocks;
use crate::plan::clients::{ARCHIVE_OPERATOR, REPOSITORY_OPERATOR};
use crate::plan::{Accident, Action, Operation};
use crate::simulation::Simulation;
use crate::workload::OperationOutcome;

/// The time limit for moves and their cleanup. After clocks have jumped forward, the time of the ledger stands still for minutes.
pub(super) const FINISHED_WITHIN: Duration = Duration::from_secs(900);
/// The time that an operator gives the fleet to repair damage by itself.
const VERIFIED_AFTER: Duration = Duration::from_secs(30);
/// A server reports damage after up to five seconds, also if it has repaired that meanwhile.
const REPORTED_WITHIN: Duration = Duration::from_secs(7);

impl Production {
    /// Sets quotas and short periods, and enrolls the devices.
    pub(super) async fn set_up_archives(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let plan = &simulation.plan;
        let store_points = plan.topology.hosts.iter().map(|host| host.disks.len() as u64).sum();
        let failed = |error: String| InvariantViolation::new("setup", format_args!("cannot prepare archives: {error}"));
        self.workload().backups().has_mirrors = plan.has_mirrors();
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
        let backups = self.workload.get()?.backups();
        let mut candidates = Vec::new();
        for row in state.moves().iter().filter(|row| row.stage == Stage::Switched) {
            let archive = state.archives().get(row.archive)?;
            if matches!(row.cleanup, Some(Cleanup::Scheduled { .. })) && archive.repository.is_none() {
                let required = Expected::of(&backups, archive.device).required;
                let leftover = objects_at(&state, fleet, row.route.from);
                let repairable = leftover.iter().filter(|object| object.file.is_some() && required.contains(&object.key));
                candidates.extend(repairable.map(|object| (&**archive, object.name.clone())));
            }
        }
        drop(backups);
        self.damage_one_file(&state, candidates, accident, choice)
    }

    /// Each candidate is an archive with the name of a file in its home. No object is damaged twice.
    pub(super) fn damage_one_file(
        &self,
        state: &State,
        mut candidates: Vec<(&Archive, String)>,
        accident: Accident,
        choice: u64,
    ) -> Option<()> {
        let mut backups = self.workload.get()?.backups();
        candidates
            .retain(|(archive, file)| Key::of_file(file).is_some_and(|key| !backups.exemptions.is_damaged(archive.device, &key)));
        let index = usize::try_from(choice.checked_rem(candidates.len() as u64)?).expect("few");
        let (archive, file) = candidates.swap_remove(index);
        let disks = self.fleet().disks_of(archive.home.server);
        let directory = directory_of_copy(state, archive.home);
        let bytes = disks.durable_entries(&directory)?.remove(&file)??.len() as u64;
        // This also fails while the disk is pulled or exchanged.
        disks.flip_bit(&directory.join(&file), choice).ok()?;
        if accident == Accident::VanishedFile {
            disks.erase(&directory.join(&file));
        }
        backups.expect_damage(archive, Key::of_file(&file)?, bytes);
        Some(())
    }

    /// For a fleet that has converged after [`wait_for_moves`](Self::wait_for_moves), so that no report is on its way. Damage in the
    /// trash can be found at any time, and is excused until the object has left it.
    pub(super) fn end_exemptions_for_damage(&self, simulation: &Simulation) {
        simulation.fault_log.note_recovery();
        let state = self.invariants().journals.state().clone();
        let mut backups = self.workload().backups();
        let mut not_required = BTreeSet::new();
        for archive in backups.archives(&state) {
            let required = Expected::of(&backups, archive.device).required;
            let objects = objects_at(&state, self.fleet(), archive.home);
            not_required.extend(objects.iter().map(|object| object.key.clone()).filter(|key| !required.contains(key)));
        }
        backups.exemptions.end_damage_except(&not_required);
    }

    /// Waits until no move is active, no copy is left over, and all mirrors have caught up. That ends the exemptions for
    /// whole archives.
    pub(super) async fn wait_for_moves(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        // In other plans, accidents can have destroyed objects, whose leftovers then stay.
        if !simulation.plan.has_archives() {
            return Ok(());
        }
        let deadline = Instant::now() + FINISHED_WITHIN;
        let mut verified_at = Instant::now();
        let mut awaits_reports = self.workload().backups().exemptions.covers_an_archive();
        loop {
            if verified_at.elapsed() >= VERIFIED_AFTER {
                self.checking(simulation, self.apply_remedies_for_damage(simulation)).await?;
                verified_at = Instant::now();
            }
            self.checking(simulation, self.unblock_mirrors(simulation)).await?;
            let found = {
                let backups = self.workload().backups();
                self.invariants().check_moves(self.fleet(), &backups, &InjectedFaults::of(simulation))
            };
            let Err(broken) = found else {
                if std::mem::take(&mut awaits_reports) {
                    self.check_during(simulation, REPORTED_WITHIN).await?;
                    continue;
                }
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

    /// An object that a failing disk could not read counts as damaged until it is read again. One whose deletion found no room counts
    /// as missing until it is deleted again. All other damage needs no operator.
    async fn apply_remedies_for_damage(&self, simulation: &Simulation) {
        let state = self.invariants().journals.state().clone();
        let operator = self.special_worker(simulation, ARCHIVE_OPERATOR);
        let faults = InjectedFaults::of(simulation);
        for archive in state.archives().iter() {
            let Some(damage) = &archive.damage else { continue };
            let Some(home) = state.store_points().get(archive.home.store_point) else { continue };
            if faults.archive_disk_ever_failed(self.fleet().process_of(home.server), home.path.as_str()) {
                let _repeated_later = operator.lock().await.verify_archive(archive.id).await;
            }
            let Some(Key::Named(name)) = Key::of_damage(damage) else { continue };
            let lacks_record_of_deletion = {
                let backups = self.workload().backups();
                !archive.is_mirror()
                    && backups.deletions.iter().any(|(_, deleted)| *deleted == name)
                    && !Expected::of(&backups, archive.device).required.contains(&Key::Named(name.clone()))
                    && backups.exemptions.excuse_full_disks(archive.device)
            };
            if lacks_record_of_deletion {
                let _repeated_later = operator.lock().await.delete_again(archive.id, &name).await;
            }
        }
    }
}
