//! Why a machine could not switch to an assigned version.

use bursar_artifacts::StoreError;
use bursar_domain::{Version, upgrade::Failure, wording::size};

use super::verification::VerificationError;
use crate::{FailedSwitch, InstallError};

#[derive(Debug, thiserror::Error)]
pub(super) enum UpgradeError {
    /// No authority node has sent the release.
    #[error("cannot get the release of version {version}: {detail}")]
    Unavailable { version: Version, detail: String },
    #[error("the release of version {version} is not valid: {source}")]
    Unverified { version: Version, source: VerificationError },
    /// The download makes no progress.
    #[error("download of version {version} stopped at {} of {}: {cause}", size(*stored_bytes), size(*bytes))]
    Stalled { version: Version, stored_bytes: u64, bytes: u64, cause: String },
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Install(#[from] InstallError),
    /// The machine has announced another version, for instance a preview such as `0.2.0-rc1`.
    #[error(
        "the program of this machine counts as version {0}, so it cannot switch to it. Select version {0} with `bursar select-version`"
    )]
    RunsAlready(Version),
    /// The machine has returned from the version.
    #[error("{}", .0.detail)]
    Switch(FailedSwitch),
}

impl UpgradeError {
    /// Whether the release file was damaged after it was verified and stored.
    pub(super) fn is_damage(&self) -> bool {
        matches!(self, Self::Install(InstallError::ReleaseFile { source, .. }) if matches!(**source, StoreError::WrongContents(_)))
    }

    /// How the machine reports this error.
    pub(super) fn failure(&self) -> Failure {
        match self {
            Self::Unavailable { .. } | Self::Stalled { .. } => Failure::Download,
            Self::Unverified { .. } | Self::Store(StoreError::WrongContents(_)) => Failure::Verification,
            Self::Store(_) => Failure::Disk,
            Self::Install(error) => error.failure(),
            Self::RunsAlready(_) => Failure::Start,
            Self::Switch(failed) => failed.failure,
        }
    }
}
