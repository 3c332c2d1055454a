//! The operator who has the archives mirrored.

use bursar_domain::{ArchiveId, DestinationId, State, mirror};
use serde_json::json;

use super::moves::DESTINATION;
use super::{OperationOutcome, Worker, path_of};

/// The destination that holds the mirrors.
pub(crate) const OFFSITE: u64 = 3;
/// Some faults outlast it, and others do not.
const LAG_LIMIT_SECONDS: u32 = 10;

impl Worker {
    pub(super) async fn start_mirroring(&mut self, rate_kib: u32) -> Result<(), OperationOutcome> {
        let rate = (rate_kib > 0).then_some(u64::from(rate_kib) << 10);
        let settings = json!({ "target": OFFSITE, "rate_bytes_per_second": rate, "lag_limit_seconds": LAG_LIMIT_SECONDS });
        self.put(&settings_path(), settings).await
    }

    pub(super) async fn stop_mirroring(&mut self) -> OperationOutcome {
        self.delete(&settings_path()).await
    }

    pub(crate) async fn accept_deletions(&mut self, source: ArchiveId) -> Result<(), OperationOutcome> {
        self.act(&format!("archives/{}/accept-deletions", source.0)).await
    }

    /// Ends all settings that may keep a mirror from catching up. The caller repeats this until they have.
    pub(crate) async fn unblock_mirrors(&mut self, state: &State) -> Result<(), OperationOutcome> {
        if mirror::Settings::of(state, DestinationId(DESTINATION)).is_none() {
            self.start_mirroring(0).await?;
        }
        self.open_storage(state).await
    }
}

fn settings_path() -> String {
    format!("{}/mirror", path_of(DESTINATION))
}
