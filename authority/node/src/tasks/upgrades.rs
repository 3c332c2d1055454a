//! Upgrades of this node. It follows its own state, and has the files of all releases: see [`crate::services::releases`].

use std::{future::pending, sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_artifacts::{Artifact, StoreError, TransferError};
use bursar_domain::{
    Actor, Level, State, Submission, UpgradeId, Version, cluster,
    server::ProgramFacts,
    upgrade::{self, Machine, Report},
    would_change,
};
use bursar_fleet::{assignment, missing_release, report_corruption, signed_release, submit_certificate_command};
use bursar_installer::{Coordinator, INSTALLED_CHECK_INTERVAL, MachineUpgrade, Programs};
use bursar_macros::boxed;
use bursar_protocol::{Assignment, SignedRelease};
use bursar_raft::{Consistency, Node, internal_submission};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use crate::services::releases::{FetchError, ReleaseStore};

/// Timeout for a confirmed state, and for the outcome of a report.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long after its start a version can be confirmed. The process that supervises it gives up long before.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

/// The part of this node in upgrades.
pub(crate) fn node_upgrade(
    program: &ProgramFacts,
    node: &Node,
    programs: &Arc<dyn Programs>,
    releases: &ReleaseStore,
) -> MachineUpgrade<LedgerCoordinator> {
    let ProgramFacts { version, platform, .. } = program.clone();
    let coordinator = LedgerCoordinator {
        node: node.clone(),
        releases: releases.clone(),
        running: version,
        platform: platform.clone(),
        transfer_error: FetchError::Missing.to_string(),
    };
    MachineUpgrade { coordinator, programs: Arc::clone(programs), store: releases.artifacts.clone(), keeps_files: true, platform }
}

/// Confirms that this version works after the node has been ready for the probation period without interruption: it had a quorum
/// and everything that was committed.
#[boxed]
pub(crate) async fn confirm_program(node: &Node, programs: &dyn Programs, probation: Duration) -> ! {
    node.set_on_probation(true);
    while node.status_when(Instant::now() + CONFIRMATION_TIMEOUT, |status| status.confirmed).await.is_some() {
        let end = Instant::now() + probation;
        if node.status_when(end, |status| !status.confirmed).await.is_some() {
            continue;
        }
        // After the core has stopped there is no status either, and the node ends.
        if Instant::now() >= end {
            bursar_installer::confirm(programs).await;
            node.set_on_probation(false);
        }
        break;
    }
    pending().await
}

/// Reports the version of the installed program, so that the status shows a newer one.
#[boxed]
pub(crate) async fn report_installed(node: &Node, programs: &dyn Programs) -> ! {
    let (actor, machine) = (Actor::AuthorityNode(node.id()), Machine::AuthorityNode(node.id()));
    loop {
        sleep(INSTALLED_CHECK_INTERVAL).await;
        let Some(version) = programs.installed_version().await else { continue };
        let (state, command) = (node.latest(), cluster::Command::ReportInstalled { machine, version });
        if state.level() >= Level::SIXTH
            && would_change(&state, actor, &command.clone().into())
            && let Err(error) = submit_certificate_command(node, actor, &state, command).await
        {
            debug!(%error, "cannot report the installed version, retrying");
        }
    }
}

/// The ledger, as the upgrade of this node uses it.
pub(crate) struct LedgerCoordinator {
    node: Node,
    releases: ReleaseStore,
    /// The version of this program.
    running: String,
    /// The platform of this machine, `ARCH-OS`.
    platform: String,
    /// Why the last file was not fetched.
    transfer_error: String,
}

impl LedgerCoordinator {
    fn assignment(&self, state: &State) -> Option<Assignment> {
        assignment(state, Machine::AuthorityNode(self.node.id()), &self.running)
    }
}

#[async_trait]
impl Coordinator for LedgerCoordinator {
    async fn next_assignment(&mut self) -> Assignment {
        loop {
            if self.node.wait_for_state(|state| self.assignment(state)).await.is_none() {
                // The node has stopped.
                return pending().await;
            }
            // This node may lag behind. By an obsolete order it would stop while another node restarts.
            match self.node.read(Consistency::Linearizable, None, Instant::now() + REQUEST_TIMEOUT).await {
                Ok(state) => {
                    if let Some(assignment) = self.assignment(&state) {
                        bursar_net::point!("upgrade.assigned");
                        return assignment;
                    }
                }
                Err(error) => {
                    debug!(%error, "cannot confirm what the upgrade requires of this node, retrying");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    async fn release(&mut self, version: &Version, _deadline: Instant) -> Result<SignedRelease, String> {
        let release = signed_release(&self.node.latest(), version, &self.platform);
        release.ok_or_else(|| missing_release(&self.platform))
    }

    async fn receive(&mut self, file: &Artifact) -> StoreError {
        loop {
            match self.releases.fetch(file).await {
                Ok(()) => return pending().await,
                // A client is uploading the file, or a part of an earlier transfer was still being stored.
                Err(FetchError::Transfer(TransferError::Store(StoreError::Busy(_) | StoreError::WrongOffset { .. }))) => {}
                Err(FetchError::Transfer(TransferError::Store(error))) => return error,
                Err(error) => self.transfer_error = error.to_string(),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn transfer_error(&self) -> String {
        self.transfer_error.clone()
    }

    async fn report_damage(&mut self, detail: String) {
        report_corruption(&self.node, detail).await;
    }

    async fn report(&mut self, upgrade: UpgradeId, report: Report) {
        bursar_net::point!("upgrade.reporting");
        let id = self.node.id();
        let changed = self.node.latest().upgrades().get(upgrade).map(|row| row.changed.revision);
        let command = upgrade::Command::Report { upgrade, machine: Machine::AuthorityNode(id), report };
        // No planned revision: the report is valid whatever has changed since.
        let submission = Submission {
            planned_on: None,
            ..internal_submission(Actor::AuthorityNode(id), changed.unwrap_or_default(), upgrade.into(), command.into())
        };
        loop {
            let applied = self.node.submit(submission.clone(), Instant::now() + REQUEST_TIMEOUT).await;
            match applied.map(|applied| applied.outcome) {
                Ok(Ok(_)) => return,
                Ok(Err(rejection)) => {
                    warn!(%upgrade, %rejection, "report about an upgrade rejected");
                    return sleep(RETRY_DELAY).await;
                }
                Err(error) => debug!(%upgrade, %error, "report about an upgrade failed, retrying"),
            }
            sleep(RETRY_DELAY).await;
        }
    }
}
