//! Tells the ledger which runs of restic hold locks. Each report is made with the lock of the copy, so none overtakes a newer one.

use std::io;

use bursar_domain::{Hash, archive::CopyId, repository::ClientReport};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectKind};

use super::Gate;
use crate::{ArchiveStore, layout::OBJECT, store::StoreError};

impl ArchiveStore {
    pub async fn report_locks(
        &self,
        copy: CopyId,
        report: impl FnOnce(Vec<Hash>) + Send + 'static,
    ) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |store, folder| {
            // Most repositories are idle, and need no catalogue for this.
            let is_idle = folder.names(&format!("{OBJECT}{}.", ObjectKind::Locks.name()))?.is_empty();
            report(if is_idle { Vec::new() } else { store.locks(copy, &*folder)? });
            Ok(())
        })
        .await
    }

    fn locks(&self, copy: CopyId, folder: &dyn Folder) -> io::Result<Vec<Hash>> {
        self.with_catalogue(copy, folder, |catalogue, session| session.runs.locks(catalogue))
    }
}

impl Gate {
    pub(super) fn report_locks(&self, folder: &dyn Folder) -> Result<(), StoreError> {
        let locks = self.store().locks(self.copy, folder)?;
        self.repositories.0.host.report(ClientReport::Locks { copy: self.copy, locks });
        Ok(())
    }
}
