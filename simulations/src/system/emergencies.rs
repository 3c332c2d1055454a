//! The production fleet in emergencies: an operator restores backups, recovers survivors, and starts copies of data directories.
//!
//! Acknowledged changes are lost here, so the invariants of [`crate::system::production`] do not hold. [`Epochs`] has those that do.

mod accidents;
mod archives;
mod operator;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bursar_domain::{Cursor, Epoch, Hash, State};
use bursar_net::MasterLicenseKey;
use futures_util::future::LocalBoxFuture;
use tokio::time::{Instant, sleep};

use self::accidents::History;
use self::archives::{Devices, Recovered};
use self::operator::{Backup, Operator};
use crate::checks::invariants::{Epochs, InvariantViolation};
use crate::faults::nemesis::DueFault;
use crate::machine::network::HostId;
use crate::plan::{Emergency, EmergencyKind, Operation};
use crate::simulation::{Simulation, SystemUnderTest};
use crate::system::fleet::Fleet;

/// The time limit for a request with all its retries, and for convergence.
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time for storage servers to read a change, and for processes to start after the last fault.
const SETTLE_DELAY: Duration = Duration::from_secs(1);
/// The time limit for the alert after a copy was refused.
const ALERT_TIMEOUT: Duration = Duration::from_secs(10);

/// The fleet of a plan with emergencies, with its operator and its invariants.
#[derive(Default)]
pub struct Emergencies {
    fleet: OnceLock<Fleet>,
    operator: OnceLock<Operator>,
    devices: OnceLock<Devices>,
    epochs: Mutex<Epochs>,
}

impl Emergencies {
    async fn set_up(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let license_key = Arc::new(MasterLicenseKey::parse("BURSAR-SIMULATED-FLEET").expect("it is long enough"));
        let fleet = self.fleet.get_or_init(|| Fleet::install(simulation, &license_key));
        let credentials = fleet.set_up(&simulation.plan).await.map_err(|error| InvariantViolation::new("setup", error))?;
        let operator = Operator::set_up(fleet, fleet.client("operator", &credentials, 0)).await?;
        self.operator.get_or_init(|| operator);
        let devices = Devices::set_up(fleet.client_factory("devices", &credentials, 0)).await?;
        self.devices.get_or_init(|| devices).back_up(simulation, fleet, History::Kept).await;
        Ok(())
    }

    async fn handle_all(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        for Emergency { at_ms, process, kind } in &simulation.plan.emergencies {
            simulation.until(*at_ms).await;
            simulation.trace.record("check", format_args!("{kind:?} of {process} begins"));
            self.devices().back_up(simulation, self.fleet(), History::Kept).await;
            let handled = match *kind {
                EmergencyKind::Restore { times, power_loss_at_sync } => {
                    self.restore(simulation, process, times, power_loss_at_sync).await
                }
                EmergencyKind::Recover { power_loss_at_sync } => self.recover(simulation, process, power_loss_at_sync).await,
                EmergencyKind::Clone => self.start_copy(simulation, process).await,
            };
            handled.map_err(|broken| {
                InvariantViolation::new(&broken.invariant, format_args!("{kind:?} of {process}: {}", broken.detail))
            })?;
            simulation.trace.record("check", format_args!("{kind:?} of {process} has ended"));
        }
        Ok(())
    }

    async fn restore(
        &self,
        simulation: &Simulation,
        process: &str,
        times: u32,
        power_loss_at_sync: Option<u64>,
    ) -> Result<(), InvariantViolation> {
        let (fleet, operator) = (self.fleet(), self.operator());
        let Backup { header, file } = operator.take_backup().await?;
        self.epochs().add(header.cursor, header.head, "the last record of a backup".to_owned())?;
        for _ in 0..times {
            let former = self.make_changes_to_lose(simulation).await?;
            let started =
                fleet.restore(simulation, process, &file, &operator.keys, power_loss_at_sync).await.map_err(not_repaired)?;
            self.check_start(simulation, &started, former, header.cursor, header.head)?;
        }
        fleet.add_other_nodes(&operator.client, process).await.map_err(not_repaired)
    }

    async fn recover(
        &self,
        simulation: &Simulation,
        process: &str,
        power_loss_at_sync: Option<u64>,
    ) -> Result<(), InvariantViolation> {
        let fleet = self.fleet();
        let stored = fleet.stop_survivor(process).await.map_err(not_repaired)?;
        let former = self.make_changes_to_lose(simulation).await?;
        let started = fleet.recover(simulation, process, power_loss_at_sync).await.map_err(not_repaired)?;
        self.check_start(simulation, &started, former, stored.cursor(), stored.head())?;
        fleet.add_other_nodes(&self.operator().client, process).await.map_err(not_repaired)
    }

    /// Makes changes that storage servers read, and whose revisions are assigned again after the loss. Returns their epoch.
    async fn make_changes_to_lose(&self, simulation: &Simulation) -> Result<Epoch, InvariantViolation> {
        self.devices().back_up(simulation, self.fleet(), History::Lost).await;
        self.operator().rename_servers(self.fleet(), simulation.elapsed().as_millis()).await?;
        sleep(SETTLE_DELAY).await;
        Ok(self.epochs().newest())
    }

    /// Checks the only node, which runs with the state `started`.
    fn check_start(
        &self,
        simulation: &Simulation,
        started: &State,
        former: Epoch,
        kept: Cursor,
        hash: Hash,
    ) -> Result<(), InvariantViolation> {
        self.check_new(simulation)?;
        self.epochs().check_start(started.epoch(), former, kept, hash)
    }

    async fn start_copy(&self, simulation: &Simulation, process: &str) -> Result<(), InvariantViolation> {
        const NAME: &str = "clones-are-refused";
        let fleet = self.fleet();
        simulation.until(simulation.plan.duration_ms).await;
        sleep(SETTLE_DELAY).await;
        let all: BTreeSet<&str> = fleet.processes().map(|(_, process)| process).collect();
        self.wait_for_convergence(simulation, &all).await?;
        let machine = fleet.object_of(process);
        self.epochs().expect_clone(machine);
        fleet.start_copy(simulation, process).await.map_err(|error| InvariantViolation::new(NAME, error))?;
        let deadline = Instant::now() + ALERT_TIMEOUT;
        while !self.epochs().is_clone_reported(machine) {
            if Instant::now() >= deadline {
                return Err(InvariantViolation::new(NAME, "the copy was refused, but no alert was raised"));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until the cluster has accepted a change, and the given processes have converged.
    async fn wait_for_convergence(&self, simulation: &Simulation, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + TIMEOUT;
        let mut served = Err(InvariantViolation::new("service", "no change was sent"));
        loop {
            if served.is_err() {
                let created = self.operator().create_site(format!("probe-{}", simulation.elapsed().as_millis())).await;
                served = created.map_err(|error| InvariantViolation::new("service", error));
            }
            sleep(POLL_INTERVAL).await;
            self.check_new(simulation)?;
            match served.clone().and_then(|()| Epochs::check_final(self.fleet(), core)) {
                Ok(state) => {
                    self.fleet().register_authority_key(&state);
                    return Ok(());
                }
                Err(broken) if Instant::now() >= deadline => return Err(broken),
                Err(_) => {}
            }
        }
    }

    fn fleet(&self) -> &Fleet {
        self.fleet.get().expect("the fleet is set up first")
    }

    fn operator(&self) -> &Operator {
        self.operator.get().expect("the fleet is set up first")
    }

    fn devices(&self) -> &Devices {
        self.devices.get().expect("the fleet is set up first")
    }

    fn epochs(&self) -> MutexGuard<'_, Epochs> {
        self.epochs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn not_repaired(error: impl Display) -> InvariantViolation {
    InvariantViolation::new("repair", error)
}

#[async_trait]
impl SystemUnderTest for Emergencies {
    fn prepare<'a>(&'a self, simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(self.set_up(simulation))
    }

    /// Every operation creates a site. Its outcome is only traced, because the change may be lost in any case.
    async fn operate(&self, simulation: &Arc<Simulation>, operation: Operation) {
        let (subject, begun) = (operation.subject, Instant::now());
        let created = self.operator().create_site(format!("site-{subject}")).await;
        let (outcome, took_ms) = (if created.is_ok() { "done" } else { "unknown" }, begun.elapsed().as_millis());
        simulation.trace.record("operation", format_args!("client-0 create {subject} {outcome} after {took_ms} ms"));
    }

    fn repair<'a>(
        &'a self,
        _simulation: &'a Arc<Simulation>,
        due_fault: &'a mut DueFault<'_>,
    ) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        let refused = not_repaired(format_args!("a plan with emergencies cannot have the fault {:?}", due_fault.fault.kind));
        Box::pin(std::future::ready(Err(refused)))
    }

    fn handle_emergencies<'a>(&'a self, simulation: &'a Arc<Simulation>) -> LocalBoxFuture<'a, Result<(), InvariantViolation>> {
        Box::pin(self.handle_all(simulation))
    }

    fn check_new(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        self.epochs().check_new(self.fleet(), &simulation.trace)
    }

    fn leader(&self, _simulation: &Simulation) -> Option<HostId> {
        self.fleet().leader().map(|member| member.location.host.id())
    }

    async fn converge(&self, simulation: &Arc<Simulation>, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        self.wait_for_convergence(simulation, core).await?;
        // Only after a detection window does the ledger show whether the storage servers send heartbeats.
        sleep(Duration::from_millis(self.fleet().detection_window_ms()) + SETTLE_DELAY).await;
        self.wait_for_convergence(simulation, core).await?;
        if self.fleet().processes().all(|(_, process)| core.contains(process)) {
            let Recovered { restored, reported } = self.devices().check_recovery(self.fleet()).await?;
            let outcome = format_args!("{restored} acknowledged objects were restored, and {reported} reported as lost");
            simulation.trace.record("check", outcome);
        }
        self.check_new(simulation)
    }

    async fn check_history(&self, simulation: &Arc<Simulation>) -> Result<(), InvariantViolation> {
        Epochs::check_secrets(self.fleet(), simulation)
    }
}
