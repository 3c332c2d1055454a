//! The directory of a store. Its functions block.
//!
//! ```text
//! SHA-256         a complete artifact
//! SHA-256.part    an incomplete one: the bytes from its start
//! ```
//!
//! An artifact gets its final name after its last part was synced and its hash was verified. What a power loss leaves of a part
//! is continued; if it is damaged, the verification fails.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_domain::{Hash, release::RESERVED_BYTES};
use bursar_net::{FileError, Files, Volumes};
use ring::digest::{Context, SHA256};

use crate::{Artifact, error::StoreError};

/// The end of the name of an incomplete artifact.
const INCOMPLETE_SUFFIX: &str = ".part";
/// Number of bytes of a complete artifact that are read at once.
pub(crate) const BLOCK_BYTES: usize = 1 << 20;

pub(crate) struct Directory {
    pub(crate) path: PathBuf,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) volumes: Arc<dyn Volumes>,
}

impl Directory {
    /// The number of stored bytes. `None` if all are stored, but not verified yet.
    pub(crate) fn stored_bytes(&self, artifact: &Artifact) -> Result<Option<u64>, FileError> {
        // In this order, because a concurrent writer may complete the artifact.
        if let Some(bytes) = self.files.size(&self.incomplete_path(artifact.sha256))? {
            return Ok((bytes < artifact.bytes).then_some(bytes));
        }
        let is_complete = self.files.exists(&self.complete_path(artifact.sha256))?;
        Ok(Some(if is_complete { artifact.bytes } else { 0 }))
    }

    /// The number of stored bytes, after the verification that an interrupted write may have left undone.
    pub(crate) fn verified_bytes(&self, artifact: &Artifact) -> Result<u64, StoreError> {
        if let Some(bytes) = self.stored_bytes(artifact)? {
            return Ok(bytes);
        }
        match self.complete(artifact) {
            Ok(()) => Ok(artifact.bytes),
            Err(StoreError::WrongContents(_)) => Ok(0),
            Err(error) => Err(error),
        }
    }

    /// Appends a part, and completes the artifact after its last byte. Returns the number of stored bytes.
    pub(crate) fn write(&self, artifact: &Artifact, offset: u64, part: &[u8]) -> Result<u64, StoreError> {
        let Artifact { sha256, bytes } = *artifact;
        let stored_bytes = self.verified_bytes(artifact)?;
        if offset != stored_bytes {
            return Err(StoreError::WrongOffset { sha256, offset, stored_bytes });
        }
        if part.is_empty() {
            return Ok(stored_bytes);
        }
        let end = offset + part.len() as u64;
        if end > bytes {
            self.remove_if_present(&self.incomplete_path(sha256))?;
            return Err(StoreError::WrongContents(sha256));
        }
        self.files.create_directory(&self.path)?;
        self.require_space(bytes - offset)?;
        self.files.append(&self.incomplete_path(sha256), offset, part)?;
        if end == bytes {
            self.complete(artifact)?;
        }
        Ok(end)
    }

    /// Reads at most `bytes_max` bytes of a complete artifact. Returns no bytes at its end, or if there is none.
    pub(crate) fn read(&self, sha256: Hash, offset: u64, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        match self.files.read_at(&self.complete_path(sha256), offset, bytes_max) {
            Err(FileError::NotFound { .. }) => Ok(Vec::new()),
            read => read,
        }
    }

    /// All artifacts, complete or not.
    pub(crate) fn artifacts(&self) -> Result<BTreeSet<Hash>, FileError> {
        let names = match self.files.list(&self.path) {
            // It is created with the first artifact.
            Err(FileError::NotFound { .. }) => return Ok(BTreeSet::new()),
            names => names?,
        };
        let hash = |name: &str| name.strip_suffix(INCOMPLETE_SUFFIX).unwrap_or(name).parse::<Hash>().ok();
        Ok(names.iter().filter_map(|name| hash(name.to_str()?)).collect())
    }

    /// Deletes an artifact, complete or not.
    pub(crate) fn remove(&self, sha256: Hash) -> Result<(), FileError> {
        self.remove_if_present(&self.incomplete_path(sha256))?;
        self.remove_if_present(&self.complete_path(sha256))
    }

    /// Verifies a complete artifact again, and deletes it if the disk has damaged it.
    pub(crate) fn verify(&self, sha256: Hash) -> Result<(), StoreError> {
        self.require_hash(&self.complete_path(sha256), sha256)
    }

    /// Verifies an artifact whose bytes are all stored, and gives it its final name, or deletes it.
    fn complete(&self, artifact: &Artifact) -> Result<(), StoreError> {
        let path = self.incomplete_path(artifact.sha256);
        self.require_hash(&path, artifact.sha256)?;
        Ok(self.files.rename(&path, &artifact.sha256.to_string())?)
    }

    /// Deletes a file that does not have this hash.
    fn require_hash(&self, path: &Path, sha256: Hash) -> Result<(), StoreError> {
        if self.hash(path)? == sha256 {
            return Ok(());
        }
        self.files.remove(path)?;
        Err(StoreError::WrongContents(sha256))
    }

    fn hash(&self, path: &Path) -> Result<Hash, FileError> {
        let (mut hash, mut offset) = (Context::new(&SHA256), 0);
        loop {
            let block = self.files.read_at(path, offset, BLOCK_BYTES)?;
            if block.is_empty() {
                let digest = hash.finish();
                let digest: &[u8] = digest.as_ref();
                return Ok(Hash(digest.try_into().expect("a SHA-256 has 32 bytes")));
            }
            hash.update(&block);
            offset += block.len() as u64;
        }
    }

    fn require_space(&self, needed_bytes: u64) -> Result<(), StoreError> {
        // `canonical`, because the directory may be a symbolic link.
        let folder = self.volumes.canonical(&self.path).and_then(|path| self.volumes.open(&path));
        let space = folder.and_then(|folder| folder.space());
        let space = space.map_err(|source| FileError::Io { action: "examine", path: self.path.clone(), source })?;
        let free_bytes = space.free.saturating_sub(RESERVED_BYTES);
        if free_bytes < needed_bytes {
            let (directory, reserved_bytes) = (self.path.clone(), RESERVED_BYTES);
            return Err(StoreError::NoSpace { directory, needed_bytes, free_bytes, reserved_bytes });
        }
        Ok(())
    }

    fn remove_if_present(&self, path: &Path) -> Result<(), FileError> {
        match self.files.remove(path) {
            Err(FileError::NotFound { .. }) => Ok(()),
            removed => removed,
        }
    }

    fn complete_path(&self, sha256: Hash) -> PathBuf {
        self.path.join(sha256.to_string())
    }

    fn incomplete_path(&self, sha256: Hash) -> PathBuf {
        self.path.join(format!("{sha256}{INCOMPLETE_SUFFIX}"))
    }
}
