//! Errors of requests about backups.

use axum::http::StatusCode;
use bursar_domain::Cursor;
use bursar_wire::problem::code;

use super::Failure;

impl Failure {
    pub(crate) fn no_backup_recipient() -> Self {
        let detail = "Backups are always encrypted, and the cluster has no public key to encrypt them to.";
        Self::new(StatusCode::CONFLICT, code::NO_BACKUP_RECIPIENT, "No key for backups", detail).hint(
            "Create a key with `bursar cluster backup keygen --out FILE`, and set its public key with `bursar cluster backup \
             configure --recipient KEY`.",
        )
    }

    pub(crate) fn foreign_backup(cursor: Cursor) -> Self {
        let detail = format!("The history of this cluster does not contain the last event of the backup, {cursor}.");
        Self::new(StatusCode::CONFLICT, code::FOREIGN_BACKUP, "The backup has another history", detail)
            .hint("The backup belongs to another cluster, or has changes that a restore has discarded.")
    }
}
