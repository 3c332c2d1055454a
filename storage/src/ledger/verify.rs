//! Verification of all stored data, for operators.

use std::sync::Arc;

use bursar_domain::{Digest, Hash, Revision, Sealed, State, invariants};

use super::history::History;
use super::layout::JOURNAL;
use super::{Shared, checkpoint, journal};
use crate::{Location, StorageError};

/// The size of the records between two progress reports.
const STEP_BYTES: usize = 1 << 20;

/// The progress of a verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The number of verified records.
    pub checked: u64,
    /// The total number of records.
    pub total: u64,
}

/// The result of a successful verification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified {
    /// The revision of the last record.
    pub revision: Revision,
    /// The hash of the last record.
    pub head: Hash,
    /// The digest of the state at that revision.
    pub digest: Digest,
    /// The number of records in the journal.
    pub records: u64,
    /// The total size of the records.
    pub record_bytes: u64,
    /// The revision of the current checkpoint, if there is one.
    pub checkpoint: Option<Revision>,
    /// The number of chunks in the checkpoint.
    pub chunks: u32,
    /// The number of items in the checkpoint.
    pub items: u64,
}

/// See [`super::Ledger::verify`].
pub(super) fn verify(shared: &Arc<Shared>, progress: &mut dyn FnMut(Progress)) -> Result<Verified, StorageError> {
    let engine = &*shared.engine;
    // With the lock, all three are from the same moment.
    let writer = shared.writer();
    let (history, latest) = (History::of(shared), checkpoint::latest(shared));
    let applied = shared.head().applied.clone();
    drop(writer);
    let from_checkpoint =
        latest.as_ref().map(|latest| checkpoint::read_state(engine, latest.generation(), latest.manifest())).transpose()?;
    let checkpoint_revision = from_checkpoint.as_ref().map(State::revision);
    let (from_journal, floor) = (history.base()?, history.floor());
    let mut states = RebuiltStates { from_journal, from_checkpoint };
    states.compare_at_checkpoint()?;

    let mut record_bytes = 0;
    let total = applied.revision.0 - floor.0;
    while states.from_journal.revision() < applied.revision {
        for record in journal::read(engine, states.from_journal.revision(), applied.revision, STEP_BYTES)? {
            record_bytes += record.bytes.len() as u64;
            states.follow(&journal::open(&record)?)?;
        }
        progress(Progress { checked: states.from_journal.revision().0 - floor.0, total });
    }
    states.compare()?;
    let state = states.from_journal;
    if state.head() != applied.head {
        let detail = format!("the last record has the hash {}, but the applied position has {}", state.head(), applied.head);
        return Err(StorageError::damaged(JOURNAL, Location::Revision(applied.revision.0), detail));
    }
    check_invariants(&state)?;
    super::index::track::verify(engine)?;
    let manifest = latest.as_ref().map(|latest| latest.manifest());
    Ok(Verified {
        revision: applied.revision,
        head: applied.head,
        digest: state.digest(),
        records: total,
        record_bytes,
        checkpoint: checkpoint_revision,
        chunks: manifest.map_or(0, |manifest| manifest.chunks),
        items: manifest.map_or(0, |manifest| manifest.items),
    })
}

/// The same state, rebuilt in two ways: from the start of the journal, and from the checkpoint.
struct RebuiltStates {
    from_journal: State,
    from_checkpoint: Option<State>,
}

impl RebuiltStates {
    fn follow(&mut self, sealed: &Sealed) -> Result<(), StorageError> {
        journal::follow(&mut self.from_journal, sealed)?;
        match &mut self.from_checkpoint {
            Some(from_checkpoint) if from_checkpoint.revision() < sealed.record.revision => {
                journal::follow(from_checkpoint, sealed)
            }
            _ => self.compare_at_checkpoint(),
        }
    }

    fn compare_at_checkpoint(&self) -> Result<(), StorageError> {
        match &self.from_checkpoint {
            Some(from_checkpoint) if from_checkpoint.revision() == self.from_journal.revision() => self.compare(),
            _ => Ok(()),
        }
    }

    fn compare(&self) -> Result<(), StorageError> {
        let Some(from_checkpoint) = self.from_checkpoint.as_ref().map(State::digest) else { return Ok(()) };
        let from_journal = self.from_journal.digest();
        if from_checkpoint == from_journal {
            return Ok(());
        }
        let detail = format!(
            "rebuilt from the checkpoint it has the digest {from_checkpoint}, but rebuilt from the whole journal it has {from_journal}"
        );
        Err(StorageError::damaged("the state", Location::Revision(self.from_journal.revision().0), detail))
    }
}

fn check_invariants(state: &State) -> Result<(), StorageError> {
    let violations = invariants::violations(state);
    if violations.is_empty() {
        return Ok(());
    }
    let detail = violations.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    Err(StorageError::damaged("the state", Location::Revision(state.revision().0), detail))
}
