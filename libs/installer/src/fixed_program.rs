//! A machine that cannot change its program.

use std::{future::pending, path::Path, sync::Arc};

use async_trait::async_trait;
use bursar_artifacts::ArtifactStore;
use bursar_domain::Version;

use crate::{FailedSwitch, InstallError, Installer, Programs, ReleasedProgram};

/// The programs of a machine that cannot change its program, for instance because it is a part of another program.
#[derive(Clone, Copy, Debug, Default)]
pub struct FixedProgram;

impl Installer for FixedProgram {
    fn programs(&self, _directory: &Path) -> Arc<dyn Programs> {
        Arc::new(Self)
    }
}

#[async_trait]
impl Programs for FixedProgram {
    async fn is_installed(&self, _version: &Version) -> Result<bool, InstallError> {
        Ok(false)
    }

    async fn install(&self, _released: &ReleasedProgram, _store: &ArtifactStore) -> Result<(), InstallError> {
        Err(InstallError::Fixed)
    }

    async fn switch(&self, _version: &Version) -> Result<bool, InstallError> {
        Err(InstallError::Fixed)
    }

    async fn switched(&self) {
        pending().await
    }

    async fn confirm(&self) -> Result<(), InstallError> {
        Ok(())
    }

    async fn failed_switch(&self) -> Result<Option<FailedSwitch>, InstallError> {
        Ok(None)
    }

    async fn forget_failed_switch(&self) -> Result<(), InstallError> {
        Ok(())
    }
}
