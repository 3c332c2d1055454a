//! Artifacts: files that are identified by the hash of their contents, such as the files of releases.
//!
//! An [`ArtifactStore`] keeps them in a directory. They arrive in parts: from a client, or from another machine with [`fetch`].
//! An interrupted transfer continues where it stopped, also after a restart or a power loss. An artifact counts as complete only
//! after its hash was verified, and only complete artifacts are read or sent to other machines with [`serve`].

mod directory;
mod error;
mod reader;
mod send_permits;
mod store;
mod transfer;

use bursar_domain::Hash;

pub use bursar_domain::release::RESERVED_BYTES;
pub use error::{StoreError, TransferError};
pub use reader::ArtifactReader;
pub use store::ArtifactStore;
pub use transfer::{fetch, read_remote, serve};

/// The identity of an artifact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Artifact {
    /// The SHA-256 of its contents.
    pub sha256: Hash,
    /// Its size, which must not be 0.
    pub bytes: u64,
}
