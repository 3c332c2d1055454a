//! The journal: records by revision, without gaps, each with the hash of the previous one.

use std::ops::ControlFlow;

use bursar_domain::encoding::DecodeError;
use bursar_domain::{Hash, Revision, Sealed, State, evolve};
use bytes::Bytes;

use super::layout::{self, JOURNAL};
use super::record_cache::ReadLimit;
use crate::engine::{Direction, Engine};
use crate::{Location, StorageError};

/// The batch size in bytes for reading all records.
const SLICE_BYTES: usize = 1 << 20;

/// A record in the domain's encoding, as stored and sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRecord {
    pub revision: Revision,
    /// Decode it with `Sealed::open`.
    pub bytes: Bytes,
}

/// Reads the records after `after` up to and including `upto`, which must exist. Verifies the checksums and that no revision is
/// missing, but does not decode the records. Returns at most `bytes_max` bytes, but at least one record.
pub(super) fn read(
    engine: &dyn Engine,
    after: Revision,
    upto: Revision,
    bytes_max: usize,
) -> Result<Vec<StoredRecord>, StorageError> {
    let mut records = Vec::new();
    let mut expected = after.next();
    let mut limit = ReadLimit::new(bytes_max);
    let mut full = false;
    layout::scan_records(engine, expected..=upto, Direction::Forward, |revision, bytes| {
        if revision != expected {
            return Err(missing(expected));
        }
        full = !limit.fits(bytes.len());
        if full {
            return Ok(ControlFlow::Break(()));
        }
        records.push(StoredRecord { revision, bytes: Bytes::copy_from_slice(bytes) });
        expected = revision.next();
        Ok(ControlFlow::Continue(()))
    })?;
    if !full && expected <= upto {
        return Err(missing(expected));
    }
    Ok(records)
}

/// Decodes the records after `after` up to and including `upto`, and passes each to `visit`.
pub(super) fn replay(
    engine: &dyn Engine,
    after: Revision,
    upto: Revision,
    mut visit: impl FnMut(&Sealed) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    let mut reached = after;
    while reached < upto {
        for record in read(engine, reached, upto, SLICE_BYTES)? {
            visit(&open(&record)?)?;
            reached = record.revision;
        }
    }
    Ok(())
}

/// The hash of an existing record, or [`Hash::ZERO`] for revision 0.
pub(super) fn hash_at(engine: &dyn Engine, revision: Revision) -> Result<Hash, StorageError> {
    let Some(before) = revision.0.checked_sub(1) else { return Ok(Hash::ZERO) };
    let records = read(engine, Revision(before), revision, 0)?;
    Ok(Hash::of(&records.first().ok_or_else(|| missing(revision))?.bytes))
}

/// Decodes a stored record.
pub(super) fn open(record: &StoredRecord) -> Result<Sealed, StorageError> {
    let location = Location::Revision(record.revision.0);
    let sealed = Sealed::open(record.bytes.to_vec()).map_err(|error| undecodable(error, JOURNAL, location))?;
    if sealed.record.revision != record.revision {
        let detail = format!("the record there has revision {}", sealed.record.revision);
        return Err(StorageError::damaged(JOURNAL, location, detail));
    }
    Ok(sealed)
}

/// Applies a record to the state, after the checks whose failure would make [`evolve`] panic.
pub(super) fn follow(state: &mut State, sealed: &Sealed) -> Result<(), StorageError> {
    check_follows(state, sealed)?;
    evolve(state, sealed);
    Ok(())
}

pub(super) fn check_follows(state: &State, sealed: &Sealed) -> Result<(), StorageError> {
    let record = &sealed.record;
    if record.revision != state.revision().next() {
        return Err(missing(state.revision().next()));
    }
    if record.previous != state.head() {
        let detail = format!("its previous hash is {}, but the previous record has {}", record.previous, state.head());
        return Err(StorageError::damaged(JOURNAL, Location::Revision(record.revision.0), detail));
    }
    Ok(())
}

/// Converts a decoding error of the domain.
pub(super) fn undecodable(error: DecodeError, what: &str, at: Location) -> StorageError {
    match error {
        DecodeError::Newer { kind, found, supported } => {
            StorageError::NewerFormat { what: format!("the {kind:?} in {what}, {at},"), found, supported }
        }
        other => StorageError::damaged(what, at, other.to_string()),
    }
}

/// The error for a gap in the journal.
pub(super) fn missing(revision: Revision) -> StorageError {
    StorageError::damaged(JOURNAL, Location::Revision(revision.0), "the record is missing")
}
