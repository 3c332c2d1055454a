//! The retained history: the base, and the journal above it.

use std::sync::Arc;

use bursar_domain::{Revision, State};

use super::generations::JournalGuard;
use super::journal::StoredRecord;
use super::{Shared, checkpoint, layout};
use crate::StorageError;

/// Everything from which the state can be rebuilt. It is kept while the handle exists, even if the floor is raised.
pub struct History {
    shared: Arc<Shared>,
    guard: JournalGuard,
}

impl History {
    pub(super) fn of(shared: &Arc<Shared>) -> Self {
        Self { shared: Arc::clone(shared), guard: shared.generations.guard_journal() }
    }

    /// The floor at the time of its creation.
    pub fn floor(&self) -> Revision {
        self.guard.floor()
    }

    /// The items in one chunk of the base, as `State::export` encodes them. Empty after the last chunk, or without a base.
    ///
    /// # Errors
    /// If the chunk is missing or damaged, or the engine fails.
    pub fn base_items(&self, chunk: u32) -> Result<Vec<Vec<u8>>, StorageError> {
        let Some((generation, _)) = self.guard.base().filter(|(_, base)| chunk < base.chunks) else { return Ok(Vec::new()) };
        let chunk = layout::read_chunk(&*self.shared.engine, *generation, chunk)?;
        Ok(chunk.items().map(<[u8]>::to_vec).collect())
    }

    /// Like [`super::Ledger::records`], with the floor of this handle. `upto` must not be beyond the head at the time of its
    /// creation, because the install of a snapshot can leave a gap there.
    ///
    /// # Errors
    /// If a record is missing or damaged, or the engine fails.
    pub fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<StoredRecord>, StorageError> {
        if after < self.floor() { Ok(Vec::new()) } else { self.shared.records_above_any_floor(after, upto, bytes_max) }
    }

    /// The state at the floor.
    pub(super) fn base(&self) -> Result<State, StorageError> {
        match self.guard.base() {
            None => Ok(State::default()),
            Some((generation, manifest)) => checkpoint::read_state(&*self.shared.engine, *generation, manifest),
        }
    }
}
