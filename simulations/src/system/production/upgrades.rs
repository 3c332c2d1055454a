//! Upgrades after the last fault of a plan: operators finish them. `upgrades-complete`: this succeeds, and until then each
//! upgrade names what it waits for.

use std::collections::BTreeMap;
use std::time::Duration;

use bursar_domain::State;
use bursar_domain::upgrade::{self, Pause, Phase};
use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::{CONVERGENCE, POLL_INTERVAL, Production};
use crate::checks::invariants::{InvariantViolation, UnfinishedUpgrade};
use crate::plan::{Action, UPGRADE_OPERATOR};
use crate::simulation::Simulation;
use crate::system::fleet::ProcessLocation;
use crate::system::releases;

const UPGRADES_END: &str = "upgrades-complete";
/// The time limit for finishing an upgrade. It covers a restart of each authority node, and two rounds of storage servers.
const FINISHED_WITHIN: Duration = Duration::from_secs(300);
/// How long an upgrade may wait for nothing that it names, while the leader takes the next step.
const NAMED_WITHIN: Duration = Duration::from_secs(30);
/// The time between two steps of the operators.
const STEP_INTERVAL: Duration = Duration::from_secs(2);
/// After this time, operators install the version by hand on machines that are left behind. A server that has missed an upgrade
/// may try again only the next day.
const BY_HAND_AFTER: Duration = Duration::from_secs(60);
/// A release that no plan uses, counted from the first one.
const UNUSED_RELEASE: u32 = 3;
/// The directory with the files of releases, in the data directory of a node.
const RELEASES: &str = "releases";

impl Production {
    /// Pauses the current upgrade, because it cannot be finished while machines are broken.
    pub(super) async fn pause_upgrade(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let deadline = Instant::now() + CONVERGENCE;
        let is_running = |state: &State| upgrade::current(state).is_some_and(|upgrade| upgrade.paused != Some(Pause::Requested));
        while self.check_state(is_running) && Instant::now() < deadline {
            self.operate_upgrade(simulation, Action::PauseUpgrade, 0).await?;
            self.check_during(simulation, STEP_INTERVAL).await?;
        }
        Ok(())
    }

    /// Waits until the plan's operator has finished the current upgrade. After the last fault, finishes it.
    pub(super) async fn wait_for_upgrades(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        loop {
            // The upgrade may have started since the last check.
            sleep(POLL_INTERVAL).await;
            if self.unfinished_upgrade().is_none() || simulation.elapsed() >= simulation.plan.duration() {
                return self.finish_upgrades(simulation).await;
            }
        }
    }

    /// Does what the current upgrade asks of operators until it is finished, and all storage servers have followed.
    pub(super) async fn finish_upgrades(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let begun = Instant::now();
        let (mut named_at, mut installed_at) = (begun, begun);
        let mut uploaded_at = begun;
        while let Some(UnfinishedUpgrade { waits, left_behind }) = self.unfinished_upgrade() {
            if !waits.is_empty() {
                named_at = Instant::now();
            } else if named_at.elapsed() >= NAMED_WITHIN {
                return Err(InvariantViolation::new(UPGRADES_END, "the current upgrade does not name what it waits for"));
            }
            if begun.elapsed() >= FINISHED_WITHIN {
                let (limit_s, waits) = (FINISHED_WITHIN.as_secs(), waits.join(", "));
                let detail = format!("{limit_s} s after all faults ended, the last upgrade waits for: {waits}");
                return Err(InvariantViolation::new(UPGRADES_END, detail));
            }
            if !left_behind.is_empty() && installed_at.elapsed() >= BY_HAND_AFTER {
                for (machine, version) in &left_behind {
                    self.fleet().install_by_hand(*machine, version).await;
                }
                installed_at = Instant::now();
            }
            if uploaded_at.elapsed() >= BY_HAND_AFTER {
                self.upload_lost_release(simulation).await?;
                uploaded_at = Instant::now();
            }
            self.operate_upgrade(simulation, Action::FollowRemedies, 0).await?;
            self.check_during(simulation, STEP_INTERVAL).await?;
        }
        Ok(())
    }

    /// The only nodes with an intact file can have been removed or lost. A machine reports that only after its download has timed out.
    async fn upload_lost_release(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let target = upgrade::current(self.invariants().journals.state()).map(|upgrade| upgrade.target().clone());
        let Some(target) = target else { return Ok(()) };
        let program = releases::program(&target);
        let running = self.fleet().authority_nodes.iter().filter(|node| node.running().is_some());
        let is_stored =
            running.flat_map(|node| release_files(&node.location).into_values()).flatten().any(|file| file == program);
        match releases::number_of(&target.to_string()) {
            Some(release) if !is_stored => self.operate_upgrade(simulation, Action::AddRelease, release).await,
            _ => Ok(()),
        }
    }

    /// Tries to start another upgrade during the waiting period of the last one, and withdraws its release.
    pub(super) async fn try_early_upgrade(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let is_finalized = |state: &State| state.upgrades().iter().next_back().is_some_and(|last| last.phase == Phase::Finalized);
        if self.check_state(is_finalized) {
            for action in [Action::StartUpgradeEarly, Action::WithdrawRelease] {
                self.operate_upgrade(simulation, action, simulation.plan.knobs.first_release + UNUSED_RELEASE).await?;
            }
        }
        Ok(())
    }

    /// Flips a bit in each release file of a node that two other nodes have, too. One of them can still lose its data.
    pub(super) fn damage_release_files(&self, process: &str) -> Option<()> {
        let nodes = self.fleet().authority_nodes.iter().map(|node| &node.location);
        let damaged = nodes.clone().find(|node| node.process == process)?;
        let has_copies =
            |(name, file): &(String, _)| nodes.clone().filter(|node| release_files(node).get(name) == Some(file)).count() > 2;
        let paths =
            release_files(damaged).into_iter().filter(has_copies).map(|(name, _)| damaged.root().join(RELEASES).join(name));
        (paths.filter(|path| damaged.host.disks().flip_bit(path, 0).is_ok()).count() > 0).then_some(())
    }

    fn check_state(&self, check: impl Fn(&State) -> bool) -> bool {
        check(self.invariants().journals.state())
    }

    fn unfinished_upgrade(&self) -> Option<UnfinishedUpgrade> {
        let observed = self.fleet().leader().and_then(|leader| leader.running()?.1.status().observed_nodes());
        UnfinishedUpgrade::find(self.invariants().journals.state(), observed.as_ref())
    }

    /// Carries out an operation of the client that upgrades the fleet, and checks the invariants meanwhile.
    async fn operate_upgrade(&self, simulation: &Simulation, action: Action, subject: u32) -> Result<(), InvariantViolation> {
        self.checking(simulation, self.carry_out_special(simulation, UPGRADE_OPERATOR, action, subject)).await.map(drop)
    }
}

fn release_files(node: &ProcessLocation) -> BTreeMap<String, Option<Bytes>> {
    node.host.disks().durable_entries(&node.root().join(RELEASES)).unwrap_or_default()
}
