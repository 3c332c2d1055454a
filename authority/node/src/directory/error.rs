//! Errors of the data directory, with their remedies.

use std::path::PathBuf;

use bursar_domain::ClusterId;
use bursar_net::{CertificateError, DirectoryFault, FileError, FormatError, SealError, SettingsError};

use super::stores::StoreError;
use crate::config::ConfigFault;

/// Remedy for unusable files that the node needs.
pub(super) const RESTORE: &str =
    "restore it from a backup, or remove this node from the cluster and join again with a new data directory";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Config(#[from] SettingsError<ConfigFault>),
    /// The directory already has a node.
    #[error("{} has an authority node already. Start it with `bursar authority run`, or pass an empty directory", .0.display())]
    AlreadyInitialised(PathBuf),
    /// The directory has other files.
    #[error("{} is not empty, it contains {name}. Pass an empty directory", path.display())]
    OtherFiles {
        path: PathBuf,
        /// A file or directory in it.
        name: String,
    },
    /// The directory has no node.
    #[error("{} has no authority node. Create one with `bursar authority init` or `bursar authority join`", .0.display())]
    NotInitialised(PathBuf),
    /// A file of the node has an invalid format.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// A certificate or key is not valid.
    #[error("cannot use {files}: {source}; {RESTORE}")]
    Certificate {
        /// The file, or the files of which one is wrong.
        files: String,
        source: CertificateError,
    },
    #[error("cannot use {path}: {source}; {RESTORE}")]
    ClusterKey { path: String, source: SealError },
    /// The file belongs to another node or cluster, or is damaged but still readable.
    #[error("{path} is for {found}, but must be for {expected}; {RESTORE}")]
    Foreign {
        path: String,
        /// The owner by its contents.
        found: String,
        /// The owner by other files or the ledger.
        expected: String,
    },
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The stored command initialises another cluster than that of the directory.
    #[error(
        "{} initialises cluster {found}, but this directory belongs to cluster {expected}. An interrupted `bursar authority \
         init` left the file. Remove it", .path.display()
    )]
    ForeignFounding {
        path: PathBuf,
        /// The cluster in the command.
        found: ClusterId,
        /// The cluster of the directory.
        expected: ClusterId,
    },
    /// The command that initialises the cluster is not readable.
    #[error(
        "{} is damaged. The cluster is not initialised yet, so delete this directory and run `bursar authority init` again",
        .0.display()
    )]
    Founding(PathBuf),
    /// The setup secret does not match that of the cluster.
    #[error(
        "{} is damaged or was replaced: it is not the cluster's setup secret. Restore it from a copy, or stop the node and run \
         `bursar authority new-setup-secret`. If the node has never run, delete this directory, and run `bursar authority init` \
         again", .0.display()
    )]
    SetupSecret(PathBuf),
    /// The master license key does not match that of the cluster.
    #[error("{} is damaged: it is not the cluster's master license key. Restore it from your copy", .0.display())]
    LicenseKey(PathBuf),
    /// The state of an interrupted join is damaged.
    #[error("{} is damaged. Remove it, and join with a new token", .0.display())]
    Joining(PathBuf),
    /// The members received at the join are damaged. The node runs without them.
    #[error("{} is damaged. Remove it: the node runs without it, and waits for calls of other nodes", .0.display())]
    Members(PathBuf),
}

impl From<DirectoryFault> for DirectoryError {
    fn from(fault: DirectoryFault) -> Self {
        match fault {
            DirectoryFault::File(error) => Self::File(error),
            DirectoryFault::AlreadyInitialised(path) => Self::AlreadyInitialised(path),
            DirectoryFault::OtherFiles { path, name } => Self::OtherFiles { path, name },
            DirectoryFault::NotInitialised(path) => Self::NotInitialised(path),
        }
    }
}
