//! Access to a store from async tasks, with one writer at a time for each artifact.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use bursar_domain::Hash;
use bursar_net::{Blocking, Files, Volumes};
use bytes::Bytes;
use tokio::sync::watch;

use crate::{Artifact, directory::Directory, error::StoreError, reader::ArtifactReader, send_permits::SendPermits};

/// The artifacts in one directory. Clones share their state. There must be only one store for a directory.
#[derive(Clone)]
pub struct ArtifactStore {
    directory: Arc<Directory>,
    blocking: Arc<dyn Blocking>,
    /// The artifacts that are being changed. The end of a change notifies those that wait for more bytes.
    changing: Arc<watch::Sender<BTreeSet<Hash>>>,
    pub(crate) send_permits: Arc<SendPermits>,
}

impl ArtifactStore {
    /// A store in `directory`, which is created with the first artifact.
    pub fn new(directory: PathBuf, files: Arc<dyn Files>, volumes: Arc<dyn Volumes>, blocking: Arc<dyn Blocking>) -> Self {
        Self {
            directory: Arc::new(Directory { path: directory, files, volumes }),
            blocking,
            changing: Arc::default(),
            send_permits: Arc::default(),
        }
    }

    /// The number of bytes that are stored, from the start of the artifact. It reaches the size of the artifact only after the
    /// contents were verified.
    pub async fn stored_bytes(&self, artifact: &Artifact) -> Result<u64, StoreError> {
        let artifact = *artifact;
        if let Some(bytes) = self.run(move |directory| directory.stored_bytes(&artifact)).await? {
            return Ok(bytes);
        }
        // Another task is verifying the artifact, or a crash has prevented that.
        let change = self.begin_change(artifact.sha256).await;
        self.run_change(change, move |directory| directory.verified_bytes(&artifact)).await
    }

    /// Appends a part at `offset`, which must be the number of stored bytes, and returns their new number. After the last part,
    /// the whole artifact is verified, and deleted if it is wrong. The part is stored even if the caller stops waiting.
    pub async fn write(&self, artifact: &Artifact, offset: u64, part: Bytes) -> Result<u64, StoreError> {
        let artifact = *artifact;
        // Waiting writers would keep their parts in memory.
        let change = self.try_begin_change(artifact.sha256).ok_or(StoreError::Busy(artifact.sha256))?;
        self.run_change(change, move |directory| directory.write(&artifact, offset, &part)).await
    }

    /// Reads at most `bytes_max` bytes from `offset` on. Returns no bytes at the end, or if the artifact is not complete.
    pub async fn read(&self, artifact: &Artifact, offset: u64, bytes_max: usize) -> Result<Bytes, StoreError> {
        Ok(self.read_part(artifact.sha256, offset, bytes_max).await?.into())
    }

    /// Verifies a complete artifact again, because the disk may have damaged it since. A damaged artifact is deleted.
    pub async fn verify(&self, artifact: &Artifact) -> Result<(), StoreError> {
        let sha256 = artifact.sha256;
        let change = self.begin_change(sha256).await;
        self.run_change(change, move |directory| directory.verify(sha256)).await
    }

    /// The contents of a complete artifact as a stream, which is empty if there is none.
    pub fn reader(&self, artifact: &Artifact) -> ArtifactReader {
        ArtifactReader::new(Arc::clone(&self.directory), artifact.sha256)
    }

    pub(crate) async fn read_part(&self, sha256: Hash, offset: u64, bytes_max: usize) -> Result<Vec<u8>, StoreError> {
        self.run(move |directory| directory.read(sha256, offset, bytes_max)).await
    }

    /// Waits until at least `bytes` bytes of an artifact are stored, and returns their number.
    pub async fn wait_for(&self, artifact: &Artifact, bytes: u64) -> Result<u64, StoreError> {
        let mut changes = self.changing.subscribe();
        loop {
            let stored_bytes = self.stored_bytes(artifact).await?;
            if stored_bytes >= bytes {
                return Ok(stored_bytes);
            }
            // `self` holds the sender, so waiting cannot fail.
            let _ = changes.changed().await;
        }
    }

    /// Deletes artifacts, complete or not. They may be missing.
    pub async fn delete(&self, artifacts: &BTreeSet<Hash>) -> Result<(), StoreError> {
        for sha256 in artifacts.iter().copied() {
            let change = self.begin_change(sha256).await;
            self.run_change(change, move |directory| Ok(directory.remove(sha256)?)).await?;
        }
        Ok(())
    }

    /// Deletes all artifacts except `retained`. Other files in the directory stay.
    pub async fn retain(&self, retained: &BTreeSet<Hash>) -> Result<(), StoreError> {
        let stored = self.run(Directory::artifacts).await?;
        self.delete(&(&stored - retained)).await
    }

    async fn run<T, E>(&self, work: impl FnOnce(&Directory) -> Result<T, E> + Send + 'static) -> Result<T, StoreError>
    where
        T: Send + 'static,
        E: Send + 'static,
        StoreError: From<E>,
    {
        let directory = Arc::clone(&self.directory);
        Ok(self.blocking.run(move || work(&directory)).await??)
    }

    /// Runs work that changes an artifact. The change ends with the work, even if the caller stops waiting.
    async fn run_change<T: Send + 'static>(
        &self,
        change: Change,
        work: impl FnOnce(&Directory) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        self.run(move |directory| {
            let _ends_afterwards = change;
            work(directory)
        })
        .await
    }

    fn try_begin_change(&self, sha256: Hash) -> Option<Change> {
        let has_begun = self.changing.send_if_modified(|changing| changing.insert(sha256));
        has_begun.then(|| Change { changing: Arc::clone(&self.changing), sha256 })
    }

    /// Waits until no other task changes the artifact.
    async fn begin_change(&self, sha256: Hash) -> Change {
        let mut changes = self.changing.subscribe();
        loop {
            if let Some(change) = self.try_begin_change(sha256) {
                return change;
            }
            // `self` holds the sender, so waiting cannot fail.
            let _ = changes.wait_for(|changing| !changing.contains(&sha256)).await;
        }
    }
}

/// The exclusive right to change an artifact.
struct Change {
    changing: Arc<watch::Sender<BTreeSet<Hash>>>,
    sha256: Hash,
}

impl Drop for Change {
    fn drop(&mut self) {
        self.changing.send_modify(|changing| {
            changing.remove(&self.sha256);
        });
    }
}
