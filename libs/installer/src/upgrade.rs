//! The part of one machine in an upgrade: it installs the assigned version, and switches to it.
//!
//! ```text
//! Prepare            ──> fetch, verify, install ──> report: prepared
//! Switch             ──> switch ──restart──> other version ── does not work ──restart──> report: failed
//! Acknowledge recall ──> report: recalled
//! ```
//!
//! Each round begins with the current assignment and does what is missing. After a crash, a change of the leader or an unknown
//! outcome, it is simply repeated.

mod error;
mod verification;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_artifacts::{Artifact, ArtifactStore, StoreError};
use bursar_domain::{UpgradeId, Version, upgrade::Report};
use bursar_macros::boxed;
use bursar_protocol::{AssignedStep, Assignment, SignedRelease};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use crate::Programs;
use error::UpgradeError;
use verification::verified_program;

/// How long a download may make no progress. Authority nodes restart during an upgrade.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Delay before a machine that catches up tries again.
const CATCH_UP_DELAY: Duration = Duration::from_secs(10 * 60);
/// The same after a version that did not work.
const FAILED_SWITCH_DELAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The cluster, as the upgrade of one machine uses it.
#[async_trait]
pub trait Coordinator: Send + 'static {
    /// Waits for an assignment. It was current at some time after the call, and includes the effect of earlier reports.
    async fn next_assignment(&mut self) -> Assignment;

    /// The release of a version. If there is none by the deadline, the error says why.
    async fn release(&mut self, version: &Version, deadline: Instant) -> Result<SignedRelease, String>;

    /// Receives a file into the store. Returns only if it cannot be stored.
    async fn receive(&mut self, file: &Artifact) -> StoreError;

    /// Why the last attempt to receive a file has failed.
    fn transfer_error(&self) -> String;

    /// Reports a result. Returns after the ledger has recorded or rejected it.
    async fn report(&mut self, upgrade: UpgradeId, report: Report);

    /// Reports that a file which was stored intact is damaged now. The failure of the upgrade is reported separately.
    async fn report_damage(&mut self, _detail: String) {}
}

/// Carries out upgrades on a machine.
pub struct MachineUpgrade<C> {
    pub coordinator: C,
    pub programs: Arc<dyn Programs>,
    /// Receives the files of releases.
    pub store: ArtifactStore,
    /// Whether other machines fetch the files from this store, so that they stay there.
    pub keeps_files: bool,
    /// The platform of the machine, `ARCH-OS`.
    pub platform: String,
}

/// An assignment that could not be carried out, and is tried again later.
struct Postponed {
    assignment: Assignment,
    until: Instant,
}

impl<C: Coordinator> MachineUpgrade<C> {
    /// Carries out one assignment after another, until the machine ends.
    #[boxed]
    pub async fn run(mut self) -> ! {
        let mut postponed: Option<Postponed> = None;
        loop {
            let assignment = self.coordinator.next_assignment().await;
            if let Some(Postponed { assignment: known, until }) = &postponed {
                if *known == assignment && Instant::now() < *until {
                    continue;
                }
                postponed = None;
                self.forget_failed_switch().await;
            }
            if let Err(error) = self.carry_out(&assignment).await {
                postponed = self.handle_failure(assignment, error).await;
            }
        }
    }

    /// Does the next part of an assignment that is missing.
    async fn carry_out(&mut self, Assignment { upgrade, version, step }: &Assignment) -> Result<(), UpgradeError> {
        if *step == AssignedStep::AcknowledgeRecall {
            // One assignment is carried out after another, so no switch is in progress. Whether the last one has failed does not
            // matter any more.
            self.forget_failed_switch().await;
            self.coordinator.report(*upgrade, Report::Recalled).await;
            return Ok(());
        }
        // Also while the machine prepares: the version may have worked only until the leader had confirmed it.
        if let Some(failed) = self.programs.failed_switch().await?.filter(|failed| failed.version == *version) {
            return Err(UpgradeError::Switch(failed));
        }
        if !self.programs.is_installed(version).await? {
            // That takes a while, so the assignment may have changed.
            return self.install(version).await;
        }
        self.delete_files_except(None).await;
        if *step == AssignedStep::Prepare {
            self.coordinator.report(*upgrade, Report::Prepared).await;
            return Ok(());
        }
        info!(%upgrade, %version, "switching to another version");
        if !self.programs.switch(version).await? {
            return Err(UpgradeError::RunsAlready(version.clone()));
        }
        // The machine ends now.
        std::future::pending().await
    }

    async fn install(&mut self, version: &Version) -> Result<(), UpgradeError> {
        info!(%version, "fetching another version");
        let release = self.coordinator.release(version, Instant::now() + DOWNLOAD_TIMEOUT).await;
        let release = release.map_err(|detail| UpgradeError::Unavailable { version: version.clone(), detail })?;
        let released = verified_program(&release, version, &self.platform)
            .map_err(|source| UpgradeError::Unverified { version: version.clone(), source })?;
        self.delete_files_except(Some(&released.file)).await;
        self.receive(version, &released.file).await?;
        Ok(self.programs.install(&released, &self.store).await?)
    }

    /// Waits until a file is complete.
    async fn receive(&mut self, version: &Version, file: &Artifact) -> Result<(), UpgradeError> {
        let Self { coordinator, store, .. } = self;
        // The number of bytes that have arrived when the file is complete, or the download makes no progress.
        let progress = async {
            let mut stored_bytes = store.stored_bytes(file).await?;
            while stored_bytes < file.bytes
                && let Ok(more) = timeout(DOWNLOAD_TIMEOUT, store.wait_for(file, stored_bytes + 1)).await
            {
                stored_bytes = more?;
            }
            Ok::<_, StoreError>(stored_bytes)
        };
        let stored_bytes = tokio::select! {
            stored_bytes = progress => stored_bytes?,
            error = coordinator.receive(file) => return Err(error.into()),
        };
        if stored_bytes < file.bytes {
            let (version, cause) = (version.clone(), coordinator.transfer_error());
            return Err(UpgradeError::Stalled { version, stored_bytes, bytes: file.bytes, cause });
        }
        Ok(())
    }

    /// Deletes files that are not needed any more.
    async fn delete_files_except(&mut self, needed: Option<&Artifact>) {
        if self.keeps_files {
            return;
        }
        let needed: BTreeSet<_> = needed.into_iter().map(|file| file.sha256).collect();
        if let Err(error) = self.store.retain(&needed).await {
            warn!(%error, "cannot delete files of other versions");
        }
    }

    /// Reports a failure. A machine that catches up reports nothing and tries again later.
    async fn handle_failure(&mut self, assignment: Assignment, error: UpgradeError) -> Option<Postponed> {
        let Assignment { upgrade, version, step } = &assignment;
        warn!(%upgrade, %version, %error, "cannot switch to another version, continuing with this one");
        if error.is_damage() {
            self.coordinator.report_damage(format!("the stored file of version {version} does not have its hash")).await;
        }
        if *step == AssignedStep::CatchUp {
            let is_broken = matches!(error, UpgradeError::Switch(_));
            let until = Instant::now() + if is_broken { FAILED_SWITCH_DELAY } else { CATCH_UP_DELAY };
            return Some(Postponed { assignment, until });
        }
        // Before the report: if the machine stops in between, it tries the version once more. Otherwise it would report the same
        // failure again after the upgrade was resumed.
        self.forget_failed_switch().await;
        self.coordinator.report(*upgrade, Report::Failed { failure: error.failure(), detail: error.to_string() }).await;
        None
    }

    async fn forget_failed_switch(&mut self) {
        if let Err(error) = self.programs.forget_failed_switch().await {
            warn!(%error, "cannot forget a failed version, so the next attempt may fail at once");
        }
    }
}
