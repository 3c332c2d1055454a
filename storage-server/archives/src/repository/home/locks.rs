//! Tells the ledger which runs of restic hold locks. Each report is made with the lock of the copy, so none overtakes a newer one.

use bursar_domain::{Hash, archive::CopyId, repository::ClientReport};
use bursar_protocol::{ArchiveRefusal, ObjectKind};

use super::Gate;
use crate::{ArchiveStore, layout::OBJECT, store::LockedCopy};

impl ArchiveStore {
    pub async fn report_locks(
        &self,
        copy: CopyId,
        report: impl FnOnce(Vec<Hash>) + Send + 'static,
    ) -> Result<(), ArchiveRefusal> {
        self.locked(copy, move |lock| {
            // Most repositories are idle, and need no state for this.
            let is_idle = lock.folder()?.names(&format!("{OBJECT}{}.", ObjectKind::Locks.name()))?.is_empty();
            report(if is_idle { Vec::new() } else { locks_of(&lock.open()?) });
            Ok(())
        })
        .await
    }
}

impl Gate {
    pub(super) fn report_locks(&self, copy: &LockedCopy<'_>) {
        let host = &self.repositories.0.host;
        let locks = locks_of(copy);
        if locks.is_empty() {
            host.report(ClientReport::LocksReleased { copy: self.copy, locks: copy.session.runs.released_locks() });
        }
        host.report(ClientReport::Locks { copy: self.copy, locks });
    }
}

fn locks_of(copy: &LockedCopy<'_>) -> Vec<Hash> {
    copy.session.runs.locks(copy.catalogue())
}
