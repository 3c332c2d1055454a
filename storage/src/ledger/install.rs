//! Installs a snapshot from another node: its state, and the journal records that this node lacks.
//!
//! All data is first written where readers do not see it: chunks in a generation that the pointer does not refer to, and
//! records after the head. A single batch then updates the pointer and the applied position, which switches atomically from the
//! old to the new state. Commits can continue during an install, and their records are compared with the snapshot.
//!
//! A node whose journal ends below the sender's floor also gets the sender's base. The same batch makes it the base of this node,
//! whose own records are then below the floor.

use std::fmt;
use std::sync::{Arc, MutexGuard};

use bursar_domain::{Hash, Revision, Sealed, State};
use bytes::Bytes;
use thiserror::Error;

use super::applied::Applied;
use super::chunk::Chunk;
use super::floor::BelowFloor;
use super::generations::GenerationGuard;
use super::manifest::Manifest;
use super::{Shared, Writer, checkpoint, journal, layout};
use crate::engine::Batch;
use crate::log::LogPosition;
use crate::{REBUILD_FROM_QUORUM, StorageError};

/// Why a snapshot was not installed. The data of this node is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InstallError {
    /// The storage of this node failed or is damaged.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// This node has already applied all entries in the snapshot.
    #[error("the snapshot ends at log position {}, but this node has applied {}", describe(*offered), describe(*own))]
    Outdated {
        own: Option<LogPosition>,
        /// The end of the snapshot.
        offered: Option<LogPosition>,
    },
    /// The journal of this node is longer than that of a snapshot with a newer log position.
    #[error("the journal of this node ends at revision {own}, but the newer snapshot ends at {offered}; {REBUILD_FROM_QUORUM}")]
    Ahead { own: Revision, offered: Revision },
    /// This node and the sender have different histories.
    #[error(
        "at revision {revision} the journal of this node has the hash {own}, but the sender has {theirs}; {REBUILD_FROM_QUORUM}"
    )]
    Diverged {
        /// The first known difference. There may be earlier ones.
        revision: Revision,
        own: Hash,
        theirs: Hash,
    },
    /// The sender has deleted records that this node lacks, and offers no base instead.
    #[error("the sender of the snapshot has deleted records that this node needs: {0}")]
    BelowFloor(#[from] BelowFloor),
    /// A newer install has started.
    #[error("a newer install has started")]
    Superseded,
    /// The received data does not match the manifest or the protocol. It was discarded, and another attempt may succeed.
    #[error("the snapshot's {what} was rejected: {detail}")]
    Refused { what: String, detail: String },
}

impl InstallError {
    /// Whether the node must stop because its own store is invalid. Otherwise only this attempt has failed.
    pub const fn stops_the_node(&self) -> bool {
        match self {
            Self::Storage(_) | Self::Ahead { .. } | Self::Diverged { .. } => true,
            Self::Outdated { .. } | Self::BelowFloor(_) | Self::Superseded | Self::Refused { .. } => false,
        }
    }

    fn refused(what: impl Into<String>, detail: impl fmt::Display) -> Self {
        Self::Refused { what: what.into(), detail: detail.to_string() }
    }
}

/// An install in progress. If it is dropped before [`finish`](Self::finish), its data is cleaned up later.
pub struct Installer {
    shared: Arc<Shared>,
    manifest: Manifest,
    guard: GenerationGuard,
    /// The generation for the sender's base, if this node needs it.
    base: Option<(GenerationGuard, Manifest)>,
    /// The number of the install. Only the newest one is valid.
    install_number: u64,
    /// The head of this node when the install started.
    began_at: Revision,
    next_chunk: u32,
    /// The last received record. Initially the head of this node, or the sender's floor if that is higher.
    reached: Revision,
    tip: Hash,
}

impl Installer {
    pub(super) fn begin(shared: &Arc<Shared>, manifest: Manifest) -> Result<Self, InstallError> {
        manifest.validate().map_err(|detail| InstallError::refused("manifest", detail))?;
        let mut writer = shared.writer();
        let own = shared.head().applied.clone();
        compare(shared, &own, &manifest.applied)?;
        let base = match BelowFloor::check(own.revision, manifest.floor) {
            Ok(()) => None,
            Err(below) => Some(manifest.of_base().ok_or(below)?),
        };
        let start = base.as_ref().map_or(&own, |base| &base.applied);
        let (reached, tip) = (start.revision, start.head);
        writer.install += 1;
        Ok(Self {
            shared: Arc::clone(shared),
            guard: shared.generations.begin(),
            base: base.map(|base| (shared.generations.begin(), base)),
            install_number: writer.install,
            began_at: own.revision,
            next_chunk: 0,
            reached,
            tip,
            manifest,
        })
    }

    /// The records that this node lacks: those after the first revision, up to and including the second. The base replaces those
    /// below the sender's floor.
    pub const fn missing_records(&self) -> (Revision, Revision) {
        (self.began_at, self.manifest.applied.revision)
    }

    /// Stores the next chunk of the sender's checkpoint, and then of its base; see [`Manifest::chunks_for`].
    ///
    /// # Errors
    /// If the chunk is damaged or out of order, the storage of this node fails, or a newer install has started.
    pub fn put_chunk(&mut self, number: u32, frame: Bytes) -> Result<(), InstallError> {
        let what = || format!("chunk {number}");
        if number != self.next_chunk || number >= self.chunks() {
            let detail = format!("expected chunk {} of {}", self.next_chunk, self.chunks());
            return Err(InstallError::refused(what(), detail));
        }
        let (generation, within) = match (&self.base, number.checked_sub(self.manifest.chunks)) {
            (Some((base, _)), Some(within)) => (base.generation(), within),
            _ => (self.guard.generation(), number),
        };
        let chunk = Chunk::open(within, frame).map_err(|error| InstallError::refused(what(), error))?;
        let mut batch = Batch::new();
        layout::put_chunk(&mut batch, generation, within, chunk.into_frame());
        let writer = self.writer()?;
        self.shared.engine.write(&batch)?;
        drop(writer);
        bursar_net::point!("install.chunk");
        self.next_chunk += 1;
        Ok(())
    }

    /// Stores the next records of the sender's journal.
    ///
    /// # Errors
    /// If a record is damaged or out of order, the sender has another history, the storage of this node fails, or a newer
    /// install has started.
    pub fn put_records(&mut self, records: &[Bytes]) -> Result<(), InstallError> {
        let writer = self.writer()?;
        let head = self.shared.head().applied.revision;
        let mut batch = Batch::new();
        let (mut reached, mut tip) = (self.reached, self.tip);
        for bytes in records {
            let sealed = self.open_next(bytes, reached, tip)?;
            (reached, tip) = (sealed.record.revision, sealed.hash);
            if reached <= head {
                expect_same(&self.shared, reached, tip)?;
            } else {
                layout::put_record(&mut batch, reached, bytes);
            }
        }
        if !batch.is_empty() {
            self.shared.engine.write(&batch)?;
        }
        drop(writer);
        bursar_net::point!("install.records");
        (self.reached, self.tip) = (reached, tip);
        Ok(())
    }

    /// Checks that the snapshot is complete and valid, makes it durable, and switches to the new state in one batch.
    ///
    /// # Errors
    /// If parts are missing or invalid, this node has applied the same entries meanwhile, its storage fails, or a newer install
    /// has started.
    pub fn finish(self) -> Result<(State, Applied), InstallError> {
        self.expect_complete()?;
        let engine = &*self.shared.engine;
        let mut batch = Batch::new();
        if let Some((guard, base)) = &self.base {
            self.assemble("base", guard, base)?;
            layout::put_manifest(&mut batch, guard.generation(), base);
        }
        let state = self.assemble("state", &self.guard, &self.manifest)?;
        layout::put_manifest(&mut batch, self.guard.generation(), &self.manifest);
        engine.write(&batch)?;
        engine.sync()?;
        bursar_net::point!("install.complete");
        self.switch()?;
        let Self { shared, manifest, guard, base, .. } = self;
        // They keep the records above the former floor.
        drop((guard, base));
        shared.delete_unused()?;
        Ok((state, manifest.applied))
    }

    /// The number of chunks that this node needs.
    fn chunks(&self) -> u32 {
        self.manifest.chunks_for(self.began_at)
    }

    /// Checks that the received chunks of a generation contain the state in its manifest.
    fn assemble(&self, what: &str, guard: &GenerationGuard, manifest: &Manifest) -> Result<State, InstallError> {
        let chunks = checkpoint::read_chunks(&*self.shared.engine, guard.generation(), manifest)?;
        checkpoint::assemble(&chunks, manifest).map_err(|error| InstallError::refused(what, error))
    }

    /// Switches to the new state, durably.
    fn switch(&self) -> Result<(), InstallError> {
        let Shared { engine, generations, .. } = &*self.shared;
        let _writer = self.writer()?;
        self.expect_chained()?;
        // This node may have caught up and raised its own floor meanwhile.
        let base = self.base.as_ref().filter(|_| self.manifest.floor > generations.floor());
        let mut batch = Batch::new();
        layout::put_pointer(&mut batch, self.guard.generation());
        layout::put_applied(&mut batch, &self.manifest.applied);
        if let Some((guard, _)) = base {
            layout::put_base(&mut batch, guard.generation());
        }
        engine.write(&batch)?;
        bursar_net::point!("install.activated");
        engine.sync()?;
        bursar_net::point!("install.durable");
        let manifest = Arc::new(self.manifest.clone());
        let mut head = self.shared.head_mut();
        head.applied = manifest.applied.clone();
        head.record_cache.clear();
        match base {
            Some((guard, base)) => {
                generations.restart((self.guard.generation(), manifest), (guard.generation(), Arc::new(base.clone())));
            }
            None => generations.supersede(&self.guard, manifest),
        }
        Ok(())
    }

    /// Decodes a received record, which must follow `reached`.
    fn open_next(&self, bytes: &Bytes, reached: Revision, tip: Hash) -> Result<Sealed, InstallError> {
        let expected = reached.next();
        let what = || format!("record {expected}");
        if expected > self.manifest.applied.revision {
            return Err(InstallError::refused(what(), "it is after the end of the snapshot"));
        }
        let sealed = Sealed::open(bytes.to_vec()).map_err(|error| InstallError::refused(what(), error))?;
        let record = &sealed.record;
        if record.revision != expected {
            return Err(InstallError::refused(what(), format!("received revision {} instead", record.revision)));
        }
        if record.previous == tip {
            return Ok(sealed);
        }
        // The first record must follow those of this node, the others must follow each other.
        Err(if reached == self.began_at {
            InstallError::Diverged { revision: reached, own: tip, theirs: record.previous }
        } else {
            InstallError::refused(what(), format!("its previous hash is {}, expected {tip}", record.previous))
        })
    }

    fn expect_complete(&self) -> Result<(), InstallError> {
        let Applied { revision, head, .. } = self.manifest.applied;
        if self.next_chunk != self.chunks() {
            let detail = format!("chunk {} of {} is missing", self.next_chunk, self.chunks());
            return Err(InstallError::refused("state", detail));
        }
        if self.reached != revision {
            return Err(InstallError::refused("journal", format!("record {} is missing", self.reached.next())));
        }
        if self.tip != head {
            return Err(InstallError::refused("journal", format!("it ends with the hash {}, expected {head}", self.tip)));
        }
        Ok(())
    }

    /// Checks that the received records follow those of this node, which may have grown since the install started.
    fn expect_chained(&self) -> Result<(), InstallError> {
        let own = self.shared.head().applied.clone();
        compare(&self.shared, &own, &self.manifest.applied)?;
        // Below the sender's floor, there is no record to compare with.
        if own.revision == self.manifest.applied.revision || own.revision < self.manifest.floor {
            return Ok(());
        }
        let next = journal::read(&*self.shared.engine, own.revision, own.revision.next(), 0)?;
        let next = journal::open(next.first().ok_or_else(|| journal::missing(own.revision.next()))?)?;
        if next.record.previous != own.head {
            return Err(InstallError::Diverged { revision: own.revision, own: own.head, theirs: next.record.previous });
        }
        Ok(())
    }

    /// Locks the ledger for writing if this install is still the newest.
    fn writer(&self) -> Result<MutexGuard<'_, Writer>, InstallError> {
        let writer = self.shared.writer();
        if writer.install == self.install_number { Ok(writer) } else { Err(InstallError::Superseded) }
    }
}

impl fmt::Debug for Installer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Installer")
            .field("manifest", &self.manifest)
            .field("next_chunk", &self.next_chunk)
            .field("reached", &self.reached)
            .finish_non_exhaustive()
    }
}

/// Checks whether this node needs the snapshot.
fn compare(shared: &Shared, own: &Applied, offered: &Applied) -> Result<(), InstallError> {
    if own.revision >= offered.revision {
        expect_same(shared, offered.revision, offered.head)?;
    }
    if own.position >= offered.position {
        return Err(InstallError::Outdated { own: own.position, offered: offered.position });
    }
    if own.revision > offered.revision {
        return Err(InstallError::Ahead { own: own.revision, offered: offered.revision });
    }
    Ok(())
}

/// Checks that this node's record of an existing revision is the same as the sender's.
fn expect_same(shared: &Shared, revision: Revision, theirs: Hash) -> Result<(), InstallError> {
    match shared.hash_at(revision)? {
        Some(own) if own != theirs => Err(InstallError::Diverged { revision, own, theirs }),
        _ => Ok(()),
    }
}

fn describe(position: Option<LogPosition>) -> String {
    position.map_or_else(|| "none".into(), |position| position.to_string())
}
