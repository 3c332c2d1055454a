//! Brings an index that is behind up to the head of the journal.

use std::sync::Arc;

use bursar_domain::{Revision, State, index};

use crate::StorageError;
use crate::ledger::{History, Ledger, Shared, journal};

/// The size of the records that one step replays.
const STEP_BYTES: usize = 1 << 20;

/// A replay of the journal from its floor, because an entry depends on the state before its record.
pub struct Indexer {
    shared: Arc<Shared>,
    state: State,
}

impl Ledger {
    /// Starts to index the journal, unless the index has reached `revision`.
    ///
    /// # Errors
    /// If the state at the floor is damaged, or the engine fails.
    pub fn indexer(&self, revision: Revision) -> Result<Option<Indexer>, StorageError> {
        if self.shared.index.position() >= revision {
            return Ok(None);
        }
        Indexer::at_floor(Arc::clone(&self.shared)).map(Some)
    }
}

impl Indexer {
    fn at_floor(shared: Arc<Shared>) -> Result<Self, StorageError> {
        let state = History::of(&shared).base()?;
        if shared.index.position() < state.revision() {
            shared.index.forget_upto(&*shared.engine, state.revision())?;
        }
        Ok(Self { shared, state })
    }

    /// Replays some records. Returns `None` when the index has reached the head.
    ///
    /// # Errors
    /// If a record is missing or damaged, or the engine fails.
    pub fn step(mut self) -> Result<Option<Self>, StorageError> {
        let (shared, head) = (&self.shared, self.shared.head().applied.revision);
        if shared.index.position() >= head {
            return shared.index.flush(&*shared.engine).map(|()| None);
        }
        let records = shared.records(self.state.revision(), head, STEP_BYTES)?;
        if records.is_empty() {
            // The floor has passed the replay.
            return Self::at_floor(self.shared).map(Some);
        }
        let mut entries = Vec::with_capacity(records.len());
        for record in &records {
            let sealed = journal::open(record)?;
            journal::check_follows(&self.state, &sealed)?;
            entries.push(index::evolve(&mut self.state, &sealed));
        }
        shared.index.add(&*shared.engine, &entries)?;
        Ok(Some(self))
    }
}
