//! The file with a storage server's projection of the fleet and its journal position.
//!
//! ```text
//! version u8 | BLAKE3 of version and payload, 32 bytes | payload: MessagePack
//! ```
//!
//! Projection and position are in one file, so that they always match. It is replaced atomically: write to a temporary file,
//! sync, rename. The checksum is verified before the version, so that a flipped bit is reported as damage and not as a newer
//! version. The file can be deleted safely: the server then fetches a full copy from the authority.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_domain::{Cursor, Hash, StoreId};
use bursar_net::{FileError, Files, frame};
use serde::{Deserialize, Serialize};

/// Maximum size of the encoded projection: 64 MiB.
pub const PROJECTION_BYTES_MAX: usize = 64 * 1024 * 1024;

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + 32;
/// Maximum file size, with space for the other fields.
const FILE_BYTES_MAX: usize = PROJECTION_BYTES_MAX + 4 * 1024;
/// Remedy for an unusable file.
const REMOVE: &str = "remove it and start the server, which then fetches a new copy from the authority";

/// Stores the projection of one storage server.
///
/// Its calls block. A running server makes them through [`bursar_net::Blocking`], one at a time.
pub struct ProjectionFile {
    files: Arc<dyn Files>,
    path: PathBuf,
    store: StoreId,
}

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// Journal position up to which events are included.
    pub position: Cursor,
    /// Schema version of the projection's encoding.
    pub schema: u32,
    pub projection: Vec<u8>,
}

#[derive(Debug, thiserror::Error)]
pub enum ProjectionFileError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("the projection of {bytes} bytes exceeds the limit of {PROJECTION_BYTES_MAX} bytes")]
    TooLarge { bytes: usize },
    #[error("{} is damaged: {detail}; {REMOVE}", path.display())]
    Damaged { path: PathBuf, detail: String },
    #[error("{} has version {found}, this program reads up to {VERSION}: run the newer program, or {REMOVE}", path.display())]
    Newer { path: PathBuf, found: u8 },
    /// The file belongs to another data directory.
    #[error("{} belongs to another data directory (store id {found}, expected {expected}); {REMOVE}", path.display())]
    Foreign { path: PathBuf, found: StoreId, expected: StoreId },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Payload {
    store: StoreId,
    position: Cursor,
    schema: u32,
    #[serde(with = "serde_bytes")]
    projection: Vec<u8>,
}

impl ProjectionFile {
    /// The file at `path` in the data directory with store id `store`.
    pub fn new(files: Arc<dyn Files>, path: PathBuf, store: StoreId) -> Self {
        Self { files, path, store }
    }

    /// Loads the saved projection; `None` if there is none.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is damaged, has a newer version or belongs to another data directory.
    pub fn load(&self) -> Result<Option<Saved>, ProjectionFileError> {
        if !self.files.exists(&self.path)? {
            return Ok(None);
        }
        let bytes = self.files.read_private(&self.path, FILE_BYTES_MAX)?;
        let Payload { store, position, schema, projection } = self.parse(&bytes)?;
        if store != self.store {
            return Err(ProjectionFileError::Foreign { path: self.path.clone(), found: store, expected: self.store });
        }
        Ok(Some(Saved { position, schema, projection }))
    }

    /// Replaces the saved projection atomically and durably.
    ///
    /// # Errors
    /// Fails if the projection is too large or the file cannot be written. After a failed write the file may have the old or the
    /// new contents.
    pub fn save(&self, saved: Saved) -> Result<(), ProjectionFileError> {
        let Saved { position, schema, projection } = saved;
        if projection.len() > PROJECTION_BYTES_MAX {
            return Err(ProjectionFileError::TooLarge { bytes: projection.len() });
        }
        let bytes = encode_file(&Payload { store: self.store, position, schema, projection });
        Ok(self.files.write_atomic(&self.path, &bytes)?)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    fn parse(&self, bytes: &[u8]) -> Result<Payload, ProjectionFileError> {
        let damaged = |detail: String| ProjectionFileError::Damaged { path: self.path.clone(), detail };
        let Some((header, payload)) = bytes.split_at_checked(HEADER_BYTES) else {
            return Err(damaged(format!("it has only {} bytes", bytes.len())));
        };
        let version = header[0];
        if header[1..] != checksum(version, payload).0 {
            return Err(damaged("checksum mismatch".to_owned()));
        }
        match version {
            VERSION => frame::decode(payload).map_err(|error| damaged(error.to_string())),
            0 => Err(damaged("invalid version 0".to_owned())),
            found => Err(ProjectionFileError::Newer { path: self.path.clone(), found }),
        }
    }
}

fn encode_file(payload: &Payload) -> Vec<u8> {
    let payload = frame::encode(payload).expect("a projection can be written as MessagePack");
    [&[VERSION], checksum(VERSION, &payload).0.as_slice(), &payload].concat()
}

fn checksum(version: u8, payload: &[u8]) -> Hash {
    Hash::of(&[&[version], payload].concat())
}

#[cfg(test)]
mod tests;
