//! Errors of the commands for emergencies, with their remedies.

use std::path::PathBuf;

use bursar_backup::{KeyError, ReadError};
use bursar_domain::{AuthorityNodeId, Cursor, Level, Rejection, ServerId};
use bursar_net::{CertificateError, FileError};
use bursar_raft::StopReason;
use bursar_storage::StorageError;

use crate::{ConfigFault, DirectoryError, StoreError};

/// Why `restore`, `recover` or `new-setup-secret` failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// A file given on the command line is not readable.
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot use {}: {source}", file.display())]
    Key { file: PathBuf, source: KeyError },
    #[error(transparent)]
    Addresses(#[from] ConfigFault),
    #[error("cannot restore {}: {source}", file.display())]
    Backup { file: PathBuf, source: ReadError },
    /// The storage servers run the version of the backup, and must not be newer than the authority.
    #[error(
        "cannot restore {}: version {written_by} has written it, but this is version {running}. Restore it with the program of \
         version {written_by} or later, and then run `select-version` with that program",
        file.display()
    )]
    NewerBackup { file: PathBuf, written_by: String, running: String },
    #[error("{} has no authority node. Check --dir, or restore a backup if the data of all nodes is lost", .0.display())]
    NoNode(PathBuf),
    #[error("{} is locked by {}: stop the node, then run the command again", lock.display(),
        pid.map_or_else(|| "another process".to_owned(), |pid| format!("pid {pid}")))]
    NodeRuns { lock: PathBuf, pid: Option<u32> },
    #[error(transparent)]
    Directory(DirectoryError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("cannot use the data of the node: {0}")]
    Unusable(StopReason),
    #[error("cannot start a new epoch: {0}")]
    Rejected(Rejection),
    #[error("{0} was removed from its cluster, or has not received the ledger yet. Use another node, or restore a backup")]
    NoMember(AuthorityNodeId),
    #[error(
        "an authority node still runs at the address of {0}, so nothing was changed. If a majority of the nodes can run, start \
         them: no recovery is needed. Otherwise stop all nodes, and recover the one with the newest log"
    )]
    OtherNodeRuns(AuthorityNodeId),
    #[error(
        "{server} has read up to {reached}, so the cluster was restored or recovered without this node. Nothing was changed. If \
         that cluster is permanently lost, add --force"
    )]
    LaterEpoch { server: ServerId, reached: Cursor },
    #[error(
        "{silent} of {servers} storage servers do not answer either, so this site may only be cut off while the other nodes go on. \
         Nothing was changed. If you have confirmed that the other nodes are permanently lost, add --force"
    )]
    PerhapsCutOff { silent: usize, servers: usize },
    #[error("nothing was changed: a recovery permanently removes all other nodes, so it needs --yes")]
    Unconfirmed { with_setup_secret: bool },
    #[error(
        "a new setup secret needs feature level 5, but the cluster is at {0}. The only other way is a recovery with \
         --new-setup-secret, which removes all other nodes: they must join again with new data directories"
    )]
    LevelTooLow(Level),
}

impl From<DirectoryError> for RecoveryError {
    fn from(error: DirectoryError) -> Self {
        match error {
            // The usual remedy, to create a cluster, is wrong in an emergency.
            DirectoryError::NotInitialised(directory) => Self::NoNode(directory),
            DirectoryError::File(FileError::Locked { path, pid }) => Self::NodeRuns { lock: path, pid },
            error => Self::Directory(error),
        }
    }
}

impl RecoveryError {
    /// The exit code: 2 for invalid input, 5 if the state of the cluster does not allow the command, else 1.
    pub const fn exit_code(&self) -> u8 {
        match self {
            Self::Key { .. } | Self::Addresses(_) | Self::Unconfirmed { .. } => 2,
            Self::Rejected(_)
            | Self::NoMember(_)
            | Self::OtherNodeRuns(_)
            | Self::LaterEpoch { .. }
            | Self::PerhapsCutOff { .. }
            | Self::LevelTooLow(_) => 5,
            Self::File(_)
            | Self::Backup { .. }
            | Self::NewerBackup { .. }
            | Self::NoNode(_)
            | Self::NodeRuns { .. }
            | Self::Directory(_)
            | Self::Store(_)
            | Self::Storage(_)
            | Self::Certificate(_)
            | Self::Unusable(_) => 1,
        }
    }
}
