//! Checks that a verified backup is part of this cluster's history.

use bursar_backup::key_proof;
use bursar_domain::{Cursor, Hash, Revision, State};
use bursar_wire::FieldError;

use crate::{api::Service, http::failure::Failure};

/// Checks the key of the backup, and that the history has a record with the hash `head` at the cursor.
pub(super) async fn check(
    service: &Service,
    state: &State,
    cursor: Cursor,
    head: &str,
    proof: Option<&str>,
) -> Result<(), Failure> {
    let head = parse_hash("/verified_head", head)?;
    let proof = proof.map(|proof| parse_hash("/key_proof", proof)).transpose()?;
    if proof.is_some_and(|proof| proof != key_proof(&service.cluster_key)) {
        return Err(Failure::foreign_backup(cursor));
    }
    let records = service.authority.records(Revision(cursor.revision.0.saturating_sub(1)), cursor.revision, 1).await?;
    // Read after the records, because the floor may be raised at any time.
    let floor = service.authority.floor();
    match records.first() {
        Some(record) if Hash::of(record) == head => Ok(()),
        // The record was deleted. Within one epoch, the cluster has only one history.
        None if (1..=floor.0).contains(&cursor.revision.0) => {
            let is_own = proof.is_some() && cursor.epoch == state.epoch();
            if is_own { Ok(()) } else { Err(Failure::gone(cursor, Cursor { revision: floor, ..state.cursor() })) }
        }
        _ => Err(Failure::foreign_backup(cursor)),
    }
}

fn parse_hash(pointer: &str, text: &str) -> Result<Hash, FieldError> {
    text.parse().map_err(|_| FieldError::new(pointer, "must be 64 hexadecimal digits"))
}
