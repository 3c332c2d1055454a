//! Errors of installations and switches.

use std::{io, path::PathBuf};

use bursar_artifacts::StoreError;
use bursar_domain::{Version, upgrade::Failure, wording::size};
use bursar_net::{FileError, FormatError, JobLost};

use crate::{archive::UnpackError, self_test::SelfTestError};

/// Why a version could not be installed, or a switch not be recorded.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// The release file is missing or damaged.
    #[error("cannot use the file of version {version}: {source}")]
    ReleaseFile { version: Version, source: Box<StoreError> },
    #[error("cannot read the file of version {version}: {source}. Check the disk, then try again")]
    Read { version: Version, source: io::Error },
    #[error("cannot unpack version {version}: {source}. Publish the release again with a valid file")]
    Unpack { version: Version, source: UnpackError },
    /// The program cannot be copied into the data directory.
    #[error("cannot write version {version} to {}: {source}. Check the disk, then try again", directory.display())]
    Write { version: Version, directory: PathBuf, source: UnpackError },
    /// The running program cannot be copied into the data directory.
    #[error(
        "cannot read the running program {}: {source}. Install it again, readable by this user, and restart the service",
        program.display()
    )]
    RunningProgram { program: PathBuf, source: io::Error },
    /// The disk would be too full afterwards.
    #[error(
        "{} has no space for version {version}: only {} are free in addition to a reserve of {}. Free some space",
        directory.display(), size(*free_bytes), size(*reserved_bytes)
    )]
    NoSpace {
        version: Version,
        directory: PathBuf,
        /// The free space without the reserve.
        free_bytes: u64,
        reserved_bytes: u64,
    },
    #[error("version {version} did not pass its self-test: {source}")]
    SelfTest { version: Version, source: SelfTestError },
    #[error("version {0} is not installed on this machine: install it first")]
    NotInstalled(Version),
    /// The program is a part of another one, or simulated.
    #[error("this machine cannot change its program: install the version by hand")]
    Fixed,
    /// This process runs as root in the data directory of another user.
    #[error("cannot change the program of this machine: {0}")]
    Untrusted(FileError),
    #[error(transparent)]
    File(#[from] FileError),
    /// The record of the running version is damaged.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The work on the disk panicked, or this process is ending.
    #[error("cannot access the installed programs: {0}")]
    Lost(#[from] JobLost),
}

impl InstallError {
    /// How an upgrade reports this error.
    pub fn failure(&self) -> Failure {
        match self {
            Self::ReleaseFile { source, .. } if matches!(**source, StoreError::WrongContents(_)) => Failure::Verification,
            Self::Unpack { .. } => Failure::Verification,
            Self::SelfTest { .. } => Failure::SelfTest,
            Self::NotInstalled(_) => Failure::Download,
            Self::Fixed | Self::Untrusted(_) => Failure::Start,
            Self::ReleaseFile { .. }
            | Self::Read { .. }
            | Self::RunningProgram { .. }
            | Self::Write { .. }
            | Self::NoSpace { .. }
            | Self::File(_)
            | Self::Format(_)
            | Self::Lost(_) => Failure::Disk,
        }
    }
}
