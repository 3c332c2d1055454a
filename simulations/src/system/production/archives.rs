//! Archives before the first fault of a plan, damage to their objects, and the time after the last fault: all moves must finish.

use std::time::Duration;

use bursar_domain::archive_move::{Cleanup, Stage};
use bursar_net::Volumes;
use tokio::time::Instant;

use super::{POLL_INTERVAL, Production, carry_out};
use crate::checks::invariants::{InvariantViolation, directory_of_copy, file_of_object};
use crate::faults::injected_faults::InjectedFaults;
use crate::plan::{Accident, Action, Operation, UPGRADE_OPERATOR};
use crate::simulation::Simulation;
use crate::workload::OperationOutcome;
use crate::workload::restic::REPOSITORIES;

/// The time limit for moves and their cleanup. After clocks have jumped forward, the time of the ledger stands still for minutes.
const FINISHED_WITHIN: Duration = Duration::from_secs(900);

impl Production {
    /// Sets quotas and short periods, and enrolls the devices.
    pub(super) async fn set_up_archives(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let clients = simulation.plan.knobs.clients;
        let store_points = simulation.plan.topology.hosts.iter().map(|host| host.disks.len() as u64).sum();
        let failed = |error| InvariantViolation::new("setup", format_args!("cannot prepare archives: {error}"));
        self.worker(clients + UPGRADE_OPERATOR).lock().await.configure_archives(store_points).await.map_err(failed)?;
        for client in 0..clients {
            self.worker(client).lock().await.enroll_for_backups().await.map_err(failed)?;
        }
        if simulation.plan.has_repositories() {
            let operator = self.worker(clients + UPGRADE_OPERATOR);
            operator.lock().await.add_repositories().await.map_err(|error| failed(error.to_string()))?;
        }
        Ok(())
    }

    /// Waits until a check of each repository succeeds.
    pub(super) async fn check_repositories(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + FINISHED_WITHIN;
        for client in (0..REPOSITORIES).filter(|_| simulation.plan.has_repositories()) {
            let check = Operation { at_ms: simulation.plan.duration_ms, client, action: Action::CheckRepository, subject: 0 };
            loop {
                let outcome = carry_out(&self.worker(client), simulation, check).await;
                self.check_during(simulation, POLL_INTERVAL).await?;
                if outcome == OperationOutcome::Done {
                    break;
                }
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
        let (disks, directory, file) = (fleet.disks_of(home.server), directory_of_copy(&state, home), file_of_object(&key.1));
        let damaged = match accident {
            Accident::FlippedBit => disks.flip_bit(&directory.join(file), choice),
            Accident::VanishedFile => disks.volumes().open(&directory).and_then(|folder| folder.remove(&file)),
        };
        damaged.ok().map(|()| _ = backups.damaged.insert(key))
    }

    /// Waits until no move is active, and no copy is left over. Without archives, no time passes.
    pub(super) async fn wait_for_moves(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + FINISHED_WITHIN;
        loop {
            let found = {
                let backups = self.workload.get().expect("the fleet is set up").backups();
                self.invariants().check_moves(self.fleet(), &backups, &InjectedFaults::of(simulation))
            };
            let Err(broken) = found else { return Ok(()) };
            if Instant::now() >= deadline {
                let detail = format!("{} s after all faults ended, {}", FINISHED_WITHIN.as_secs(), broken.detail);
                return Err(InvariantViolation { detail, ..broken });
            }
            self.check_during(simulation, POLL_INTERVAL).await?;
        }
    }
}
