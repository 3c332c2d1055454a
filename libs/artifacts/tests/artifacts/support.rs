//! Stores and artifacts for tests.

use std::{path::PathBuf, sync::Arc};

use bursar_artifacts::{Artifact, ArtifactStore};
use bursar_domain::Hash;
use bursar_net::{DiskFiles, DiskVolumes};
use bursar_testing::TaskBlocking;
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use tempfile::TempDir;

/// Contents without repetitions, so that parts cannot be confused.
pub fn contents(numbers: u32) -> Bytes {
    (0..numbers).flat_map(u32::to_be_bytes).collect()
}

pub fn artifact(contents: &[u8]) -> Artifact {
    let digest = digest(&SHA256, contents);
    let sha256: &[u8] = digest.as_ref();
    Artifact { sha256: Hash(sha256.try_into().unwrap()), bytes: contents.len() as u64 }
}

/// A machine with a store in an empty directory.
pub struct Machine {
    folder: TempDir,
    pub store: ArtifactStore,
}

impl Machine {
    pub fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = open(folder.path().join("releases"));
        Self { folder, store }
    }

    /// The directory of the store.
    pub fn directory(&self) -> PathBuf {
        self.folder.path().join("releases")
    }

    /// Opens the store again, as after a restart.
    pub fn restart(&mut self) {
        self.store = open(self.directory());
    }

    /// Stores a complete artifact.
    pub async fn put(&self, contents: &Bytes) -> Artifact {
        let artifact = artifact(contents);
        assert_eq!(self.store.write(&artifact, 0, contents.clone()).await.unwrap(), artifact.bytes);
        artifact
    }
}

fn open(directory: PathBuf) -> ArtifactStore {
    ArtifactStore::new(directory, Arc::new(DiskFiles), Arc::new(DiskVolumes), Arc::new(TaskBlocking))
}
