//! The floor of the journal: the revision after which it begins, and the state at that revision.
//!
//! A journal contains all records from the first until its floor is raised. The state at the floor is then stored as a generation
//! of its own, the base, which replaces the deleted records when the state is rebuilt. The new floor is visible to readers
//! immediately. The records below it are deleted once no handle from before is left.

use std::sync::Arc;

use bursar_domain::{Revision, State};
use thiserror::Error;

use super::applied::Applied;
use super::state_at::{StateAtError, state_at};
use super::{Shared, checkpoint, layout};
use crate::StorageError;
use crate::engine::Batch;

/// The requested revision is below the floor, and no longer available.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("revision {asked} is no longer available: the history starts at {floor}")]
pub struct BelowFloor {
    /// The requested revision, or the one after which records were requested.
    pub asked: Revision,
    pub floor: Revision,
}

impl BelowFloor {
    pub(super) fn check(asked: Revision, floor: Revision) -> Result<(), Self> {
        if asked < floor { Err(Self { asked, floor }) } else { Ok(()) }
    }
}

/// See [`super::Ledger::raise_floor`].
pub(super) fn raise(shared: &Arc<Shared>, floor: Revision) -> Result<(), StorageError> {
    if floor <= shared.generations.floor() {
        return Ok(());
    }
    let is_covered = checkpoint::latest(shared).is_some_and(|latest| latest.manifest().applied.revision >= floor);
    assert!(is_covered, "the floor must not be above the current checkpoint");
    match state_at(shared, floor) {
        Ok(state) => write_base(shared, &state)?,
        // An install has raised it further meanwhile.
        Err(StateAtError::BelowFloor(_)) => return Ok(()),
        Err(StateAtError::Storage(error)) => return Err(error),
        Err(StateAtError::BeyondHead { .. }) => unreachable!("a checkpoint is never beyond the head"),
    }
    shared.delete_unused()?;
    shared.index.forget_upto(&*shared.engine, floor)?;
    layout::compact(&*shared.engine, floor)
}

fn write_base(shared: &Shared, state: &State) -> Result<(), StorageError> {
    // It also keeps the former base and its records until the new one is durable.
    let guard = shared.generations.begin();
    let manifest = checkpoint::write_generation(&*shared.engine, &guard, state, &end_of(state))?;
    shared.engine.sync()?;
    {
        let _writer = shared.writer();
        if state.revision() <= shared.generations.floor() {
            return Ok(());
        }
        let mut batch = Batch::new();
        layout::put_base(&mut batch, guard.generation());
        shared.engine.write(&batch)?;
        shared.generations.raise_floor(&guard, Arc::new(manifest));
    }
    shared.engine.sync()
}

/// See [`super::Ledger::start_at`].
pub(super) fn start_at(shared: &Shared, state: &State) -> Result<(), StorageError> {
    let _writer = shared.writer();
    assert_eq!(shared.head().applied, Applied::default(), "the ledger must be empty");
    let (guard, applied) = (shared.generations.begin(), end_of(state));
    let manifest = checkpoint::write_generation(&*shared.engine, &guard, state, &applied)?;
    let mut batch = Batch::new();
    layout::put_pointer(&mut batch, guard.generation());
    layout::put_base(&mut batch, guard.generation());
    layout::put_applied(&mut batch, &applied);
    shared.engine.write(&batch)?;
    let generation = (guard.generation(), Arc::new(manifest));
    let mut head = shared.head_mut();
    head.applied = applied;
    shared.generations.restart(generation.clone(), generation);
    Ok(())
}

/// The end of the journal in a state. The log position of a past revision is unknown.
fn end_of(state: &State) -> Applied {
    Applied { revision: state.revision(), head: state.head(), ..Applied::default() }
}
