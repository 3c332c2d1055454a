//! The state at earlier revisions.

use std::sync::Arc;

use bursar_domain::{Revision, State};
use thiserror::Error;

use super::floor::BelowFloor;
use super::history::History;
use super::{Shared, checkpoint, journal};
use crate::StorageError;

/// Why the state at a revision is not available.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum StateAtError {
    /// The storage of this node failed or is damaged.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The records were deleted.
    #[error(transparent)]
    BelowFloor(#[from] BelowFloor),
    /// The revision does not exist yet, as far as this node knows.
    #[error("revision {asked} does not exist yet: the history ends at {head}")]
    BeyondHead {
        asked: Revision,
        /// The revision of the last record.
        head: Revision,
    },
}

/// See [`super::Ledger::state_at`].
pub(super) fn state_at(shared: &Arc<Shared>, revision: Revision) -> Result<State, StateAtError> {
    // The head is read first: an install can move it beyond a gap in the journal, and then raises the floor, too.
    let head = shared.head().applied.revision;
    let history = History::of(shared);
    BelowFloor::check(revision, history.floor())?;
    if revision > head {
        return Err(StateAtError::BeyondHead { asked: revision, head });
    }
    let engine = &*shared.engine;
    let latest = checkpoint::latest(shared).filter(|checkpoint| checkpoint.manifest().applied.revision <= revision);
    let mut state = match latest {
        Some(latest) => checkpoint::read_state(engine, latest.generation(), latest.manifest())?,
        None => history.base()?,
    };
    journal::replay(engine, state.revision(), revision, |sealed| journal::follow(&mut state, sealed))?;
    Ok(state)
}
