//! Indexes the records that this node has not applied itself: those from before an upgrade, and those that came with a snapshot.

use bursar_storage::StorageError;
use tracing::info;

use super::{Inner, Node};
use crate::stop::StopReason;

/// Returns when the storage has failed.
pub(super) async fn follow(node: Node) {
    loop {
        if let Err(error) = catch_up(&node.0).await {
            return node.0.stop.stop(StopReason::Storage(error));
        }
        node.0.published.installed.notified().await;
    }
}

async fn catch_up(Inner { ledger, published, blocking, .. }: &Inner) -> Result<(), StorageError> {
    let lost = |lost| StorageError::io("index the journal", lost);
    let (ledger, revision) = (ledger.clone(), published.state().revision());
    let mut next = blocking.run(move || ledger.indexer(revision)).await.map_err(lost)??;
    while let Some(indexer) = next {
        next = blocking.run(move || indexer.step()).await.map_err(lost)??;
        if next.is_none() {
            info!("journal indexed");
        }
    }
    Ok(())
}
