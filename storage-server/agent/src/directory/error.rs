//! Errors of the data directory, with their remedies.

use std::path::PathBuf;

use bursar_net::{CertificateError, DirectoryFault, FileError, FormatError, SettingsError};

use crate::{membership::MembershipFault, settings::SettingsFault};

/// Remedy for an unusable file that the server wrote itself.
pub(super) const RESTORE: &str = "restore it from a backup, or create a new server in an empty directory";

#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Settings(#[from] SettingsError<SettingsFault>),
    /// A file that the server wrote itself is damaged or has a newer version.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The directory already has a storage server.
    #[error(
        "{} already has a server. If it is a storage server that has not joined a cluster, run `bursar storage-server \
         connection-string` for a new connection string. To create a new server, choose an empty directory", path.display()
    )]
    AlreadyInitialised { path: PathBuf },
    /// The directory has other files.
    #[error("{} is not empty, it contains {name}: choose an empty directory", path.display())]
    OtherFiles { path: PathBuf, name: String },
    /// The directory has no storage server.
    #[error("{} has no storage server: create one with `bursar storage-server init`", .0.display())]
    NotInitialised(PathBuf),
    /// A certificate or key is invalid.
    #[error("cannot use {files}: {source}; {RESTORE}")]
    Certificate {
        /// The file, or the files of which one is invalid.
        files: String,
        source: CertificateError,
    },
    /// The membership is invalid.
    #[error("cannot use {files}: {source}; {RESTORE}")]
    Membership {
        /// The files of which one is invalid.
        files: String,
        source: MembershipFault,
    },
    /// The connection string is locked.
    #[error(
        "the connection string of the storage server in {} is being replaced or used to join a cluster: try \
         again in a moment", .0.display()
    )]
    ConnectionStringLocked(PathBuf),
    /// A connection string was requested for a member.
    #[error(
        "the storage server in {} is already a member of a cluster and needs no connection string: start it with \
         `bursar storage-server run`", .0.display()
    )]
    AlreadyMember(PathBuf),
    /// Files do not match each other.
    #[error("{files} do not match, one of them was replaced or is damaged; {RESTORE}")]
    Mismatch { files: String },
}

impl From<DirectoryFault> for DirectoryError {
    fn from(fault: DirectoryFault) -> Self {
        match fault {
            DirectoryFault::File(error) => Self::File(error),
            DirectoryFault::AlreadyInitialised(path) => Self::AlreadyInitialised { path },
            DirectoryFault::OtherFiles { path, name } => Self::OtherFiles { path, name },
            DirectoryFault::NotInitialised(path) => Self::NotInitialised(path),
        }
    }
}
