//! The description of a checkpoint, with which its completeness and contents are verified.

use bursar_domain::{Digest, Hash, Revision};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::applied::Applied;
use crate::envelope::{self, Kind, OpenError};

/// The envelope version of [`Manifest`].
const VERSION: u8 = 1;

/// The description of a checkpoint, as stored and sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The applied position of the state.
    pub applied: Applied,
    pub digest: Digest,
    pub chunks: u32,
    /// The number of items in all chunks.
    pub items: u64,
    /// The revision after which the journal begins.
    pub floor: Revision,
    /// The state at the floor, in the manifest of a snapshot. `None` if the floor is 0, where the state is empty.
    pub base: Option<BaseManifest>,
}

/// The description of the state at the floor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BaseManifest {
    /// The hash of the record at the floor.
    pub head: Hash,
    pub digest: Digest,
    pub chunks: u32,
    /// The number of items in all chunks.
    pub items: u64,
}

impl Manifest {
    pub fn encode(&self) -> Bytes {
        envelope::pack(Kind::CheckpointManifest, VERSION, self)
    }

    /// Decodes the result of [`encode`](Self::encode).
    ///
    /// # Errors
    /// If the frame is damaged, has a newer version, or holds another kind, or if the manifest is inconsistent.
    pub fn decode(frame: &[u8]) -> Result<Self, OpenError> {
        let manifest: Self = envelope::unpack(Kind::CheckpointManifest, VERSION, frame)?;
        manifest.validate().map_err(|detail| OpenError::Malformed { detail })?;
        Ok(manifest)
    }

    /// The number of chunks that a node needs whose journal ends at `head`: those of the state, followed by those of the base if
    /// the node lacks records below the floor.
    pub fn chunks_for(&self, head: Revision) -> u32 {
        let base = self.base.as_ref().filter(|_| head < self.floor);
        self.chunks.saturating_add(base.map_or(0, |base| base.chunks))
    }

    /// The base as a generation of its own.
    pub(super) fn of_base(&self) -> Option<Self> {
        let BaseManifest { head, digest, chunks, items } = *self.base.as_ref()?;
        let applied = Applied { revision: self.floor, head, ..Applied::default() };
        Some(Self { applied, digest, chunks, items, floor: self.floor, base: None })
    }

    /// The description of this generation as the base of a snapshot.
    pub(super) const fn as_base(&self) -> BaseManifest {
        BaseManifest { head: self.applied.head, digest: self.digest, chunks: self.chunks, items: self.items }
    }

    /// The journal must not begin after the checkpoint. Every state has a header, so there must be at least one item and one chunk.
    pub(super) fn validate(&self) -> Result<(), String> {
        if self.floor > self.applied.revision {
            let (floor, revision) = (self.floor, self.applied.revision);
            return Err(format!("the floor {floor} is above the checkpoint at revision {revision}"));
        }
        if self.chunks == 0 || self.items == 0 {
            return Err("the checkpoint is empty".into());
        }
        Ok(())
    }
}
