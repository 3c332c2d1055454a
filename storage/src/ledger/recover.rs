//! Recovery at startup: rebuilds the state from the current checkpoint and the journal after it.

use std::sync::Arc;

use bursar_domain::{Revision, State, StoreId, index};

use super::applied::Applied;
use super::generations::{DescribedGeneration, Generations};
use super::index::Index;
use super::layout::LEDGER;
use super::manifest::Manifest;
use super::{checkpoint, journal, layout};
use crate::engine::{Batch, Engine};
use crate::{Location, StorageError};

/// The key of the applied position, for errors.
const APPLIED: Location = Location::Key("applied");

/// The contents of a ledger when it was opened.
#[derive(Debug, Clone)]
pub struct Recovered {
    /// The state at the applied position.
    pub state: State,
    pub applied: Applied,
}

/// Data about the ledger that is not part of the state.
pub(super) struct RecoveredMetadata {
    /// The current generation and the base at the floor.
    pub(super) generations: Generations,
    /// The size of the records after the checkpoint.
    pub(super) applied_bytes: u64,
    pub(super) index: Index,
}

/// Reads and verifies the ledger, and only then deletes unused data.
pub(super) fn recover(engine: &dyn Engine, store: StoreId) -> Result<(Recovered, RecoveredMetadata), StorageError> {
    layout::check_stamp(engine, store)?;
    let applied = layout::read_applied(engine)?;
    let base = with_manifest(engine, layout::read_base(engine)?)?;
    let latest = with_manifest(engine, layout::read_pointer(engine)?)?;
    let floor = base.as_ref().map_or(Revision::ZERO, |(_, manifest)| manifest.applied.revision);
    let mut state = match &latest {
        None => State::default(),
        Some((generation, manifest)) => {
            check_checkpoint(engine, *generation, manifest, &applied, floor)?;
            checkpoint::read_state(engine, *generation, manifest)?
        }
    };
    check_base(&state, floor)?;
    let (mut applied_bytes, index) = (0, Index::open(engine, floor)?);
    journal::replay(engine, state.revision(), applied.revision, |sealed| {
        applied_bytes += sealed.bytes.len() as u64;
        journal::check_follows(&state, sealed)?;
        index.push(&[index::evolve(&mut state, sealed)]);
        Ok(())
    })?;
    check_head(&state, &applied)?;
    check_beginning(engine, &applied, floor)?;
    remove_leftovers(engine, &applied, floor, [&latest, &base].map(|kept| kept.as_ref().map(|(generation, _)| *generation)))?;
    Ok((Recovered { state, applied }, RecoveredMetadata { generations: Generations::new(latest, base), applied_bytes, index }))
}

fn with_manifest(engine: &dyn Engine, generation: Option<u64>) -> Result<Option<DescribedGeneration>, StorageError> {
    let with_manifest = |generation| Ok((generation, Arc::new(layout::read_manifest(engine, generation)?)));
    generation.map(with_manifest).transpose()
}

/// A checkpoint must not be newer than the applied position, and its last record must be in the journal.
fn check_checkpoint(
    engine: &dyn Engine,
    generation: u64,
    manifest: &Manifest,
    applied: &Applied,
    floor: Revision,
) -> Result<(), StorageError> {
    if manifest.applied.position > applied.position || manifest.applied.revision > applied.revision {
        let detail =
            format!("it is at revision {}, but checkpoint {generation} is at {}", applied.revision, manifest.applied.revision);
        return Err(StorageError::damaged(LEDGER, APPLIED, detail));
    }
    checkpoint::check_against_journal(engine, generation, manifest, floor)
}

/// The floor must not be above the current checkpoint, because the records between them would be missing.
fn check_base(restored: &State, floor: Revision) -> Result<(), StorageError> {
    if restored.revision() >= floor {
        return Ok(());
    }
    let detail = format!("the floor is at revision {floor}, but the current checkpoint is at {}", restored.revision());
    Err(StorageError::damaged(LEDGER, Location::Key("base"), detail))
}

fn check_head(state: &State, applied: &Applied) -> Result<(), StorageError> {
    if state.head() == applied.head {
        return Ok(());
    }
    let detail = format!("the last record has the hash {}, but the applied position has {}", state.head(), applied.head);
    Err(StorageError::damaged(layout::JOURNAL, Location::Revision(applied.revision.0), detail))
}

/// The journal must begin directly after its floor. Recovery reads records only from the checkpoint on, so missing first
/// records are detected only here.
fn check_beginning(engine: &dyn Engine, applied: &Applied, floor: Revision) -> Result<(), StorageError> {
    let beginning = floor.next();
    let first = layout::first_record(engine, beginning)?;
    if applied.revision >= beginning && first != Some(beginning) { Err(journal::missing(beginning)) } else { Ok(()) }
}

/// Deletes the data of unfinished installs and checkpoints, and the records below the floor.
fn remove_leftovers(engine: &dyn Engine, applied: &Applied, floor: Revision, kept: [Option<u64>; 2]) -> Result<(), StorageError> {
    let mut batch = Batch::new();
    if let Some((first, _)) = layout::journal_bounds(engine)?.filter(|(first, _)| *first <= floor) {
        tracing::info!(from = first.0, upto = floor.0, "deleting records below the floor");
        layout::delete_records(&mut batch, first..=floor);
    }
    if let Some((_, last)) = layout::journal_bounds(engine)?.filter(|(_, last)| *last > applied.revision) {
        tracing::info!(after = applied.revision.0, upto = last.0, "deleting records of an unfinished install");
        layout::delete_records(&mut batch, applied.revision.next()..=last);
    }
    for generation in layout::generations(engine)?.into_iter().filter(|generation| !kept.contains(&Some(*generation))) {
        tracing::info!(generation, "deleting an unused checkpoint");
        layout::delete_generation(&mut batch, generation);
    }
    if !batch.is_empty() {
        engine.write(&batch)?;
        engine.sync()?;
    }
    Ok(())
}
