//! Archives before the first fault of a plan, and after the last one: all moves must finish.

use std::time::Duration;

use tokio::time::Instant;

use super::{POLL_INTERVAL, Production};
use crate::checks::invariants::InvariantViolation;
use crate::faults::injected_faults::InjectedFaults;
use crate::plan::UPGRADE_OPERATOR;
use crate::simulation::Simulation;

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
        Ok(())
    }

    /// Waits until no move is active, and no copy is left over. Without archives, no time passes.
    pub(super) async fn wait_for_moves(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + FINISHED_WITHIN;
        loop {
            let found = self.invariants().check_moves(self.fleet(), &InjectedFaults::of(simulation));
            let Err(broken) = found else { return Ok(()) };
            if Instant::now() >= deadline {
                let detail = format!("{} s after all faults ended, {}", FINISHED_WITHIN.as_secs(), broken.detail);
                return Err(InvariantViolation { detail, ..broken });
            }
            self.check_during(simulation, POLL_INTERVAL).await?;
        }
    }
}
