//! Checks and repairs of the stored data before the Raft core starts.

use std::sync::Arc;

use bursar_net::Blocking;
use bursar_storage::{
    ledger::{Ledger, Recovered},
    log::RaftLog,
};

use crate::{error::StartError, log::store::durably};

/// Syncs the log once. A node whose syncs fail would otherwise respond until its first write, after each of its restarts, and so
/// count for the fault tolerance.
pub(crate) async fn check_sync(log: &RaftLog) -> Result<(), StartError> {
    durably("sync the log", |done| log.sync(done)).await.map_err(|error| StartError::Core(error.to_string()))
}

/// Writes a checkpoint if the ledger is ahead of the log.
///
/// A follower applies an entry as soon as the leader reports it as committed, even if its own log is not synced yet. So a log
/// that lost its unsynced tail can end before the last applied entry. The core then treats the missing entries as purged, and
/// purged entries must be covered by a checkpoint: otherwise they could not be sent to other nodes.
pub(crate) async fn checkpoint_if_log_is_behind(
    log: &RaftLog,
    ledger: &Ledger,
    recovered: &Recovered,
    blocking: &Arc<dyn Blocking>,
) -> Result<(), StartError> {
    if recovered.applied.position <= log.bounds().last {
        return Ok(());
    }
    let (ledger, Recovered { state, applied }) = (ledger.clone(), recovered.clone());
    let written = blocking.run(move || ledger.write_checkpoint(&state, &applied).map(drop)).await;
    let written = written.map_err(|lost| StartError::Core(lost.to_string()))?;
    written.map_err(|error| StartError::Core(error.to_string()))
}
