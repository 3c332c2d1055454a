//! Installs releases on a machine, and records which program it runs.
//!
//! The program that an administrator installed is never replaced. The data directory has the other versions, and the file
//! `program.toml`, which names the version that runs: a [`Selection`]. A new version is installed beside the running one and
//! tested. After [`Programs::switch`] the machine restarts with it on trial, and it becomes permanent with [`Programs::confirm`].
//! Otherwise the machine returns to the former version, which can report the [`FailedSwitch`].
//!
//! ```text
//! install ──> switch ──restart──> on trial ── confirm ──> selected
//!                                    └── ended, or not confirmed in time ──restart──> former version
//! ```
//!
//! In an upgrade, the cluster assigns each of these steps to the machine: see [`MachineUpgrade`].
//!
//! This crate does not start the program that runs the machine: see `src/program/` of the root crate.

mod archive;
mod directory;
mod error;
mod fixed_program;
mod installed_file;
mod installed_programs;
mod selection;
mod self_test;
mod settings;
mod upgrade;

use std::{path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_artifacts::{Artifact, ArtifactStore};
use bursar_domain::{Level, Version};
use tokio::time::sleep;
use tracing::warn;

pub use archive::{PROGRAM, UnpackError};
pub use directory::ProgramDirectory;
pub use error::InstallError;
pub use fixed_program::FixedProgram;
pub use installed_file::{installed_program, stated_version};
pub use installed_programs::MachineInstaller;
pub use selection::{FailedSwitch, Selection, Trial};
pub use self_test::{SelfTest, SelfTestError};
pub use settings::UpgradeSettings;
pub use upgrade::{Coordinator, MachineUpgrade};

/// The environment variable with the path of the installed program, in a process that it was replaced with.
pub const INSTALLED_PROGRAM: &str = "BURSAR_INSTALLED_PROGRAM";
/// The interval at which machines report [`Programs::installed_version`].
pub const INSTALLED_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Delay before another attempt to confirm a version.
const CONFIRM_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The program of a release for a machine, as the signed manifest describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleasedProgram {
    pub version: Version,
    /// The feature level that the release supports.
    pub level: Level,
    /// The platform of the file. Publishers choose the names.
    pub platform: String,
    pub file: Artifact,
}

/// Gives access to the programs of a machine.
pub trait Installer: Send + Sync + 'static {
    /// The programs of the machine with this data directory.
    fn programs(&self, directory: &Path) -> Arc<dyn Programs>;
}

/// The programs of a machine: the running version, and those that it can switch to.
#[async_trait]
pub trait Programs: Send + Sync + 'static {
    /// Whether the machine can switch to a version without installing it first.
    async fn is_installed(&self, version: &Version) -> Result<bool, InstallError>;

    /// Unpacks and tests a complete release file. Does nothing if the version is installed already.
    async fn install(&self, released: &ReleasedProgram, store: &ArtifactStore) -> Result<(), InstallError>;

    /// Records that the machine switches to an installed version. It then ends by itself, because [`switched`](Self::switched)
    /// returns, and continues with that version on trial. Returns `false` and changes nothing if the version runs already.
    async fn switch(&self, version: &Version) -> Result<bool, InstallError>;

    /// Waits until a switch was recorded. The machine must end then.
    async fn switched(&self);

    /// Makes the running version permanent if it is on trial, and deletes versions that are not needed any more.
    async fn confirm(&self) -> Result<(), InstallError>;

    /// Whether the machine may still return from the running version to its former one. The default is for machines without trials.
    async fn is_on_trial(&self) -> bool {
        false
    }

    /// The last switch that failed, until it is forgotten or another one is recorded.
    async fn failed_switch(&self) -> Result<Option<FailedSwitch>, InstallError>;

    /// Forgets the last failure, and deletes the version, so that another attempt installs it anew.
    async fn forget_failed_switch(&self) -> Result<(), InstallError>;

    /// The version of the program that an administrator has installed now. `None` if the next start runs that program anyway.
    async fn installed_version(&self) -> Option<Version> {
        None
    }
}

/// Confirms the running version until that is recorded. The disk may be full or fail for a while.
pub async fn confirm(programs: &dyn Programs) {
    while let Err(error) = programs.confirm().await {
        warn!(%error, "cannot record that this version works, retrying");
        sleep(CONFIRM_RETRY_DELAY).await;
    }
}
