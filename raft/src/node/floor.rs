//! The floor of this node's journal: it follows the floor in the state, and readers of the whole history can hold it back.

use bursar_domain::Revision;
use bursar_storage::{
    StorageError,
    ledger::{History, StoredRecord},
};
use tracing::info;

use super::{Inner, Node, checkpoints};
use crate::stop::{StopReason, StopSignal};

/// Raises the floor of the journal whenever the state has a higher one. Returns when the node stops.
pub(super) async fn follow(node: Node) {
    let Inner { raft, ledger, published, blocking, stop, .. } = &*node.0;
    let mut floors = published.floors();
    loop {
        let Ok(floor) = floors.wait_for(|floor| *floor > ledger.floor()).await.map(|floor| *floor) else { return };
        // A start and a snapshot need the records after the checkpoint.
        if checkpoints::write_until(raft, ledger, |applied| applied.revision >= floor).await.is_err() {
            return;
        }
        let raising = ledger.clone();
        let raised = blocking.run(move || raising.raise_floor(floor)).await;
        if let Err(error) = raised.unwrap_or_else(|lost| Err(StorageError::io("raise the floor of the journal", lost))) {
            stop.stop(StopReason::Storage(error));
            return;
        }
        info!(%floor, "journal floor raised");
    }
}

/// The [`History`] of a running node. Its reads block, and their errors also stop the node.
pub struct NodeHistory {
    history: History,
    stop: StopSignal,
}

impl Node {
    /// The base and the journal above it. They are not deleted while the result exists.
    pub fn history(&self) -> NodeHistory {
        NodeHistory { history: self.0.ledger.history(), stop: self.0.stop.clone() }
    }
}

impl NodeHistory {
    pub fn floor(&self) -> Revision {
        self.history.floor()
    }

    /// See [`History::base_items`].
    pub fn base_items(&self, chunk: u32) -> Result<Vec<Vec<u8>>, StorageError> {
        self.stop_on_error(self.history.base_items(chunk))
    }

    /// See [`History::records`].
    pub fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<StoredRecord>, StorageError> {
        self.stop_on_error(self.history.records(after, upto, bytes_max))
    }

    fn stop_on_error<T>(&self, read: Result<T, StorageError>) -> Result<T, StorageError> {
        read.inspect_err(|error| self.stop.stop(StopReason::Storage(error.clone())))
    }
}
