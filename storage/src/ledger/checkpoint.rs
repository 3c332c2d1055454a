//! Checkpoints: the state at a revision, stored in chunks. Each checkpoint has its own generation number.

use std::sync::Arc;

use bursar_domain::export::ImportError;
use bursar_domain::{Revision, State};
use bytes::Bytes;

use super::Shared;
use super::applied::Applied;
use super::chunk::{self, Chunk};
use super::generations::GenerationGuard;
use super::journal::{self, StoredRecord, undecodable};
use super::layout::{self, CHECKPOINTS};
use super::manifest::Manifest;
use crate::StorageError;
use crate::engine::{Batch, Engine};

/// A checkpoint with the base and the journal up to it, from which snapshots are sent. The data is kept while a handle exists.
#[derive(Clone)]
pub struct Checkpoint {
    shared: Arc<Shared>,
    guard: Arc<GenerationGuard>,
    manifest: Arc<Manifest>,
}

impl Checkpoint {
    /// The description of the checkpoint.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// A chunk of the state. Higher numbers continue with the chunks of the base; see [`Manifest::chunks_for`].
    ///
    /// # Errors
    /// If the chunk is missing or damaged, or the engine fails.
    pub fn chunk(&self, number: u32) -> Result<Bytes, StorageError> {
        let (generation, number) = match (self.guard.base(), number.checked_sub(self.manifest.chunks)) {
            (Some((base, _)), Some(number)) => (*base, number),
            _ => (self.guard.generation(), number),
        };
        Ok(layout::read_chunk(&*self.shared.engine, generation, number)?.into_frame())
    }

    /// The chunks for a node whose journal ends at `head`. Each one is read when the iterator reaches it.
    pub fn chunks(&self, head: Revision) -> impl Iterator<Item = Result<Bytes, StorageError>> + use<'_> {
        (0..self.manifest.chunks_for(head)).map(move |number| self.chunk(number))
    }

    /// The records after `after`, or after the floor in the manifest if that is higher, up to the checkpoint; see
    /// [`super::Ledger::records`]. They are available even if the floor was raised meanwhile.
    ///
    /// # Errors
    /// If a record is missing or damaged, or the engine fails.
    pub fn records(&self, after: Revision, bytes_max: usize) -> Result<Vec<StoredRecord>, StorageError> {
        self.shared.records_above_any_floor(after.max(self.manifest.floor), self.manifest.applied.revision, bytes_max)
    }

    pub(super) fn generation(&self) -> u64 {
        self.guard.generation()
    }

    /// A handle for a generation, with the floor and the base at the time of its creation.
    fn new(shared: &Arc<Shared>, guard: GenerationGuard, manifest: &Manifest) -> Self {
        let base = guard.base().map(|(_, base)| base.as_base());
        let manifest = Arc::new(Manifest { floor: guard.floor(), base, ..manifest.clone() });
        Self { shared: Arc::clone(shared), guard: Arc::new(guard), manifest }
    }
}

/// See [`super::Ledger::write_checkpoint`].
pub(super) fn write(shared: &Arc<Shared>, state: &State, applied: &Applied) -> Result<Checkpoint, StorageError> {
    assert_eq!((state.revision(), state.head()), (applied.revision, applied.head), "the state must be at the applied position");
    assert!(applied.position <= shared.head().applied.position, "the applied position must be committed");
    if let Some(latest) = current_if_not_older(shared, applied) {
        return Ok(latest);
    }
    let guard = shared.generations.begin();
    let manifest = Arc::new(write_generation(&*shared.engine, &guard, state, applied)?);
    // Make the journal up to here and the whole generation durable before the pointer refers to it.
    shared.engine.sync()?;
    bursar_net::point!("checkpoint.written");
    {
        let _writer = shared.writer();
        // An install may have created a newer checkpoint meanwhile.
        if let Some(latest) = current_if_not_older(shared, applied) {
            return Ok(latest);
        }
        let mut batch = Batch::new();
        layout::put_pointer(&mut batch, guard.generation());
        shared.engine.write(&batch)?;
        shared.generations.supersede(&guard, Arc::clone(&manifest));
    }
    bursar_net::point!("checkpoint.activated");
    shared.engine.sync()?;
    shared.delete_unused()?;
    Ok(Checkpoint::new(shared, guard, &manifest))
}

/// The current checkpoint.
pub(super) fn latest(shared: &Arc<Shared>) -> Option<Checkpoint> {
    let (guard, manifest) = shared.generations.latest()?;
    Some(Checkpoint::new(shared, guard, &manifest))
}

/// The current checkpoint, if it is not older than `applied`. The pointer never moves backwards.
fn current_if_not_older(shared: &Arc<Shared>, applied: &Applied) -> Option<Checkpoint> {
    latest(shared).filter(|latest| latest.manifest.applied.position >= applied.position)
}

/// Writes the chunks and the manifest of a generation. No pointer refers to it yet.
pub(super) fn write_generation(
    engine: &dyn Engine,
    guard: &GenerationGuard,
    state: &State,
    applied: &Applied,
) -> Result<Manifest, StorageError> {
    let generation = guard.generation();
    let extent = chunk::split(state.export(), |number, frame| {
        let mut batch = Batch::new();
        layout::put_chunk(&mut batch, generation, number, frame);
        engine.write(&batch)
    })?;
    let manifest = Manifest {
        applied: applied.clone(),
        digest: state.digest(),
        chunks: extent.chunks,
        items: extent.items,
        floor: guard.floor(),
        base: None,
    };
    let mut batch = Batch::new();
    layout::put_manifest(&mut batch, generation, &manifest);
    engine.write(&batch)?;
    Ok(manifest)
}

/// Reads the state of a stored generation.
pub(super) fn read_state(engine: &dyn Engine, generation: u64, manifest: &Manifest) -> Result<State, StorageError> {
    let chunks = read_chunks(engine, generation, manifest)?;
    let what = || format!("checkpoint {generation}");
    assemble(&chunks, manifest).map_err(|error| match error {
        AssembleError::Import(ImportError::Decode(error)) => undecodable(error, &what(), CHECKPOINTS),
        other => StorageError::damaged(what(), CHECKPOINTS, other.to_string()),
    })
}

/// Reads and validates the chunks of a generation.
pub(super) fn read_chunks(engine: &dyn Engine, generation: u64, manifest: &Manifest) -> Result<Vec<Chunk>, StorageError> {
    (0..manifest.chunks).map(|number| layout::read_chunk(engine, generation, number)).collect()
}

/// Why valid chunks do not contain the state in their manifest.
#[derive(Debug, thiserror::Error)]
pub(super) enum AssembleError {
    #[error("found {found} items, but the manifest has {expected}")]
    Items { expected: u64, found: u64 },
    #[error("cannot import the state: {0}")]
    Import(#[from] ImportError),
    #[error("the state is at revision {found}, but the manifest has {expected}, or the hashes of the last record differ")]
    Head { expected: Revision, found: Revision },
    #[error("the digest of the state is {found}, but the manifest has {expected}")]
    Digest { expected: bursar_domain::Digest, found: bursar_domain::Digest },
}

/// Imports the state from its chunks, and checks it against the manifest.
pub(super) fn assemble(chunks: &[Chunk], manifest: &Manifest) -> Result<State, AssembleError> {
    let items = chunks.iter().map(Chunk::len).sum();
    if items != manifest.items {
        return Err(AssembleError::Items { expected: manifest.items, found: items });
    }
    let state = State::import(chunks.iter().flat_map(Chunk::items))?;
    let applied = &manifest.applied;
    if (state.revision(), state.head()) != (applied.revision, applied.head) {
        return Err(AssembleError::Head { expected: applied.revision, found: state.revision() });
    }
    if state.digest() != manifest.digest {
        return Err(AssembleError::Digest { expected: manifest.digest, found: state.digest() });
    }
    Ok(state)
}

/// Checks that a checkpoint and the journal, which starts after `floor`, have the same history.
pub(super) fn check_against_journal(
    engine: &dyn Engine,
    generation: u64,
    manifest: &Manifest,
    floor: Revision,
) -> Result<(), StorageError> {
    let Applied { revision, head, .. } = manifest.applied;
    if revision <= floor {
        return Ok(());
    }
    let found = journal::hash_at(engine, revision)?;
    if found != head {
        let detail = format!("the record of revision {revision} has the hash {found}, but the checkpoint has {head}");
        return Err(StorageError::damaged(format!("checkpoint {generation}"), CHECKPOINTS, detail));
    }
    Ok(())
}
