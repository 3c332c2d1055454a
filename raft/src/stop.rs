//! Why a node stops. Only the first reason is recorded.

use std::sync::Arc;

use bursar_domain::Level;
use bursar_net::Refusal;
use bursar_storage::{StorageError, ledger::InstallError};
use tokio::sync::watch;

/// Why a node cannot continue. The process must exit, because the state in memory may be wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    /// The disk failed, or its data is damaged or newer than this program.
    #[error("{0}")]
    Storage(StorageError),
    /// A snapshot contradicts the stored data, or its last step failed.
    #[error("cannot install a snapshot: {0}")]
    Install(InstallError),
    /// This program cannot decode a committed log entry.
    #[error("cannot apply log entry {index}: {detail}; run the same version as the other nodes")]
    UnreadableProposal { index: u64, detail: String },
    /// The cluster has agreed on a level that this program does not support. It would decide differently from the other nodes.
    #[error(
        "the cluster requires {agreed}, but this program supports only up to {supported}. Install the version that the other \
         nodes run, select it with `bursar select-version`, and restart this node"
    )]
    Outdated { agreed: Level, supported: Level },
    /// Applying an event to the state panicked.
    #[error("the state is inconsistent at log entry {index}: {detail}. Report this bug and keep the data directory")]
    BrokenState {
        index: u64,
        /// The panic message.
        detail: String,
    },
    #[error(
        "this node was removed from the cluster. To add this machine again, start it with a new data directory and a join token"
    )]
    Removed,
    /// Another node refuses this one permanently.
    #[error("another node refuses this node permanently: {0}")]
    Refused(Refusal),
    /// A background task panicked, so the node no longer works completely.
    #[error("the {task} task panicked: {detail}. Restart the node and report this bug")]
    TaskPanicked {
        task: &'static str,
        /// The panic message.
        detail: String,
    },
    #[error("the Raft core stopped: {detail}. Restart the node")]
    CoreDied { detail: String },
    #[error("the node was shut down")]
    Shutdown,
}

impl StopReason {
    /// Fails if this program does not support the level.
    pub(crate) fn check_level(agreed: Level, supported: Level) -> Result<(), Self> {
        if agreed > supported { Err(Self::Outdated { agreed, supported }) } else { Ok(()) }
    }
}

/// Records the first reason to stop, and notifies waiting tasks. Clones share it.
#[derive(Clone, Debug)]
pub struct StopSignal {
    reason: Arc<watch::Sender<Option<StopReason>>>,
}

impl Default for StopSignal {
    fn default() -> Self {
        Self { reason: Arc::new(watch::Sender::new(None)) }
    }
}

impl StopSignal {
    /// Records a reason. Only the first one counts.
    pub fn stop(&self, reason: StopReason) {
        self.reason.send_if_modified(|current| {
            let first = current.is_none();
            if first {
                match &reason {
                    StopReason::Shutdown => tracing::info!(%reason, "node stopping"),
                    _ => tracing::error!(%reason, "node stopping"),
                }
                *current = Some(reason);
            }
            first
        });
    }

    pub fn reason(&self) -> Option<StopReason> {
        self.reason.borrow().clone()
    }

    pub async fn stopped(&self) -> StopReason {
        let mut reason = self.reason.subscribe();
        let found = reason.wait_for(Option::is_some).await.expect("the sender lives in this handle");
        found.clone().expect("checked above")
    }
}
