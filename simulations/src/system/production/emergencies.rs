//! Emergencies: an operator restores backups, recovers survivors, and starts copies of data directories.
//!
//! The clients and the faults of the plan continue meanwhile, except for what cannot be undone: irreversible operations, repairs and
//! upgrades end before an emergency, or wait for its end. When records are lost, the invariants start again from those that are kept.
//! [`Epochs`](crate::checks::invariants::Epochs) compares the histories before and after.

mod accidents;
mod archives;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bursar_domain::{Cursor, Epoch, Hash, ObjectRef, State};
use bursar_wire::client::Change;
use bursar_wire::cluster::{InviteMember, IssuedInvitation};
use bursar_wire::query::ReadQuery;
use tokio::time::{Instant, sleep, timeout};

use self::accidents::History;
pub(super) use self::archives::Devices;
use self::archives::Recovered;
use super::{CONVERGENCE, POLL_INTERVAL, Production};
use crate::checks::invariants::InvariantViolation;
use crate::plan::clients::EMERGENCY_OPERATOR;
use crate::plan::{Action, Emergency, EmergencyKind};
use crate::simulation::{Simulation, SystemUnderTest};
use crate::workload::followers::is_transient;
use crate::workload::{AuthorityBackup, OperationOutcome};

/// The time for storage servers to read a change, and for processes to start after the last fault.
const SETTLE_DELAY: Duration = Duration::from_secs(1);
/// Changes that are going to be lost are given up after this time.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit for the alert after a copy was refused.
const ALERT_TIMEOUT: Duration = Duration::from_secs(10);
/// The name of the API client that adds nodes.
const OPERATOR: &str = "emergencies";

/// The last record that a restore or a recovery is certain to keep.
#[derive(Clone, Copy)]
struct Kept {
    cursor: Cursor,
    hash: Hash,
}

impl Production {
    pub(super) async fn handle_all_emergencies(&self, simulation: &Arc<Simulation>) -> Result<(), InvariantViolation> {
        for Emergency { at_ms, process, kind } in &simulation.plan.emergencies {
            simulation.until(*at_ms).await;
            // The operator of a running upgrade must not wait for the lock. Another upgrade may start before it is held.
            self.wait_for_upgrades(simulation).await?;
            let _exclusive = self.irreversible.write().await;
            self.wait_for_upgrades(simulation).await?;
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

    /// After all faults: adopts the copies that the ledger has lost, and restores the objects of the devices.
    pub(super) async fn recover_archives(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let Some(devices) = self.devices.get() else { return Ok(()) };
        let Recovered { restored, reported } = self.checking(simulation, devices.check_recovery(self.fleet())).await??;
        let outcome = format_args!("{restored} acknowledged objects were restored, and {reported} reported as lost");
        simulation.trace.record("check", outcome);
        Ok(())
    }

    async fn restore(
        &self,
        simulation: &Simulation,
        process: &str,
        times: u32,
        power_loss_at_sync: Option<u64>,
    ) -> Result<(), InvariantViolation> {
        let (fleet, keys) = (self.fleet(), self.workload().backup_keys());
        let join_token = self.issue_join_token().await;
        let AuthorityBackup { header, file } = self.take_backup(simulation).await?;
        let kept = Kept { cursor: header.cursor, hash: header.head };
        for _ in 0..times {
            self.make_changes_to_lose(simulation).await;
            let former = self.lose_nodes(simulation, None, kept)?;
            let started = fleet.restore(simulation, process, &file, keys, power_loss_at_sync).await.map_err(not_repaired)?;
            self.check_start(simulation, &started, former, kept)?;
        }
        self.follow_up(simulation, process, join_token).await
    }

    async fn take_backup(&self, simulation: &Simulation) -> Result<AuthorityBackup, InvariantViolation> {
        let (operator, deadline) = (self.special_worker(simulation, EMERGENCY_OPERATOR), Instant::now() + CONVERGENCE);
        loop {
            match operator.lock().await.take_backup(Duration::ZERO).await {
                Ok(backup) => return Ok(backup),
                Err(outcome) if Instant::now() >= deadline => {
                    return Err(InvariantViolation::new("service", format_args!("the outcome of taking a backup is {outcome}")));
                }
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn recover(
        &self,
        simulation: &Simulation,
        process: &str,
        power_loss_at_sync: Option<u64>,
    ) -> Result<(), InvariantViolation> {
        let fleet = self.fleet();
        let join_token = self.issue_join_token().await;
        // The survivor must know all that is irreversible.
        let known = self.invariants().journals.head();
        let stored = fleet.stop_survivor_after(process, known).await.map_err(not_repaired)?;
        let kept = Kept { cursor: stored.cursor(), hash: stored.head() };
        self.make_changes_to_lose(simulation).await;
        let former = self.lose_nodes(simulation, Some(process), kept)?;
        let started = fleet.recover(simulation, process, power_loss_at_sync).await.map_err(not_repaired)?;
        self.check_start(simulation, &started, former, kept)?;
        self.follow_up(simulation, process, join_token).await
    }

    /// Makes changes that storage servers read, and whose revisions are assigned again after the loss.
    async fn make_changes_to_lose(&self, simulation: &Simulation) {
        self.devices().back_up(simulation, self.fleet(), History::Lost).await;
        let rename_servers = async {
            for server in (1..).take(self.fleet().storage_servers.len()) {
                let rename = || self.carry_out_special(simulation, EMERGENCY_OPERATOR, Action::RenameServer, server);
                while let OperationOutcome::Unknown(_) = rename().await {
                    sleep(POLL_INTERVAL).await;
                }
            }
        };
        let _unless_the_others_lack_a_quorum = timeout(CHANGE_TIMEOUT, rename_servers).await;
        sleep(SETTLE_DELAY).await;
    }

    /// Stops all nodes but the survivor for good, and makes the checks forget what may be lost. Returns the last epoch.
    fn lose_nodes(&self, simulation: &Simulation, survivor: Option<&str>, kept: Kept) -> Result<Epoch, InvariantViolation> {
        self.check_new(simulation)?;
        let lost = self.fleet().authority_nodes.iter().filter(|node| Some(node.location.process.as_str()) != survivor);
        lost.for_each(|node| node.stop_for_good());
        let former = self.epochs().newest();
        self.followers.get().into_iter().flatten().for_each(|follower| follower.received.end_epoch(former));
        self.overview.get().into_iter().for_each(|overview| overview.results.end_epoch(former));
        self.workload().end_epoch(former, kept.cursor.revision);
        let lost = self.invariants().journals.state().clone();
        let head = self.invariants().journals.head();
        simulation.trace.record("check", format_args!("the history returns from revision {head} to {}", kept.cursor.revision));
        self.invariants().rewind(kept.cursor.revision);
        self.workload().backups().expect_loss_of_history(&lost, self.invariants().journals.state());
        self.check_new(simulation)?;
        Ok(former)
    }

    /// Checks the only node, which runs with the state `started`.
    fn check_start(&self, simulation: &Simulation, started: &State, former: Epoch, kept: Kept) -> Result<(), InvariantViolation> {
        self.workload().record_loss(kept.cursor.revision);
        self.check_new(simulation)?;
        self.epochs().check_start(started.epoch(), former, kept.cursor, kept.hash)
    }

    /// Returns the path of a token that stays unused, if the cluster responds.
    async fn issue_join_token(&self) -> Option<String> {
        let issued = self.operator(OPERATOR).post("cluster/members", &InviteMember::default(), Change::default()).await;
        Some(format!("cluster/invitations/{}", issued.ok()?.json::<IssuedInvitation>().ok()?.id))
    }

    async fn exists(&self, path: &str) -> bool {
        let deadline = Instant::now() + CONVERGENCE;
        loop {
            match self.operator(OPERATOR).get(path, &ReadQuery::default()).await {
                Err(error) if is_transient(&error) && Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                response => return response.is_ok(),
            }
        }
    }

    /// Checks that the unused join token is revoked, and does what the manual asks for after a restore or a recovery.
    async fn follow_up(
        &self,
        simulation: &Simulation,
        process: &str,
        join_token: Option<String>,
    ) -> Result<(), InvariantViolation> {
        if let Some(path) = join_token
            && self.exists(&path).await
        {
            return Err(InvariantViolation::new(
                "join-tokens-revoked",
                format_args!("{path} may have been used in lost records"),
            ));
        }
        self.fleet().add_other_nodes(&self.operator(OPERATOR), process).await.map_err(not_repaired)?;
        self.special_worker(simulation, EMERGENCY_OPERATOR).lock().await.bring_devices_back().await;
        Ok(())
    }

    async fn start_copy(&self, simulation: &Arc<Simulation>, process: &str) -> Result<(), InvariantViolation> {
        const NAME: &str = "clones-are-refused";
        let fleet = self.fleet();
        simulation.until(simulation.plan.duration_ms).await;
        sleep(SETTLE_DELAY).await;
        let all: BTreeSet<&str> = fleet.processes().map(|(_, process)| process).collect();
        self.wait_for_convergence(simulation, &all).await?;
        let machine = fleet.object_of(process);
        let is_removed = |server| self.invariants().journals.state().servers().get(server).is_none_or(|row| !row.is_present());
        if matches!(machine, ObjectRef::Server(server) if fleet.has_stopped_as_removed(server) || is_removed(server)) {
            return Ok(());
        }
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

    fn devices(&self) -> &Devices {
        self.devices.get().expect("a plan with emergencies has set them up")
    }
}

fn not_repaired(error: impl Display) -> InvariantViolation {
    InvariantViolation::new("repair", error)
}
