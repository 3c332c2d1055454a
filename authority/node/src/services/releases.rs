//! The files of releases. Each authority node keeps them in its data directory, and fetches those that it lacks from the others.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_api::{ReleaseFileError, ReleaseFiles};
use bursar_artifacts::{Artifact, ArtifactStore, StoreError, TransferError, fetch, read_remote};
use bursar_domain::{authority_node::AuthorityNode, release};
use bursar_net::{Address, AddressError, DialError, Dialer, FrameReader, FrameWriter, Hello, Lane, LaneHandler, Link, Member};
use bursar_raft::{Node, net_store};
use bytes::Bytes;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout_at},
};
use tracing::{debug, info};

/// Connection timeout.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The files of releases on this node, and on the others if it lacks them. Clones share their state.
#[derive(Clone)]
pub(crate) struct ReleaseStore {
    pub node: Node,
    pub dialer: Arc<Dialer>,
    pub artifacts: ArtifactStore,
    /// Held while a file is fetched: two transfers of the same file would disturb each other.
    pub fetching: Arc<Mutex<()>>,
}

/// Why another node did not send a file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error("no other authority node has the file")]
    Missing,
}

impl ReleaseStore {
    /// Fetches a file, or the rest of it, from the first of the other nodes that has it. Does nothing if it is complete.
    pub async fn fetch(&self, artifact: &Artifact) -> Result<(), FetchError> {
        let _fetching = self.fetching.lock().await;
        if matches!(self.artifacts.stored_bytes(artifact).await, Ok(bytes) if bytes == artifact.bytes) {
            return Ok(());
        }
        let mut failure = FetchError::Missing;
        for node in self.others() {
            match self.fetch_from(&node, artifact).await {
                Ok(true) => {
                    info!(node = %node.id, sha256 = %artifact.sha256, "fetched a release file");
                    return Ok(());
                }
                Ok(false) => {}
                Err(error) => {
                    debug!(node = %node.id, %error, "cannot fetch a release file from this node");
                    failure = error;
                }
            }
        }
        Err(failure)
    }

    /// Returns whether the file is complete now. Otherwise the node does not have it.
    async fn fetch_from(&self, node: &AuthorityNode, artifact: &Artifact) -> Result<bool, FetchError> {
        let mut link = self.dial(node).await?;
        Ok(fetch(&self.artifacts, artifact, &mut link).await?)
    }

    /// Reads from this node or, if it does not have the file, from another one. Returns no bytes if no node has it.
    async fn read_anywhere(&self, artifact: &Artifact, offset: u64, bytes_max: usize) -> Result<Bytes, StoreError> {
        let bytes = self.artifacts.read(artifact, offset, bytes_max).await?;
        if !bytes.is_empty() {
            return Ok(bytes);
        }
        tokio::select! {
            // This node may be receiving the file just now.
            stored_bytes = self.artifacts.wait_for(artifact, artifact.bytes) => { stored_bytes?; }
            bytes = self.read_from_others(artifact, offset, bytes_max) => return Ok(bytes),
        }
        self.artifacts.read(artifact, offset, bytes_max).await
    }

    async fn read_from_others(&self, artifact: &Artifact, offset: u64, bytes_max: usize) -> Bytes {
        for node in self.others() {
            match self.read_from(&node, artifact, offset, bytes_max).await {
                Ok(bytes) if bytes.is_empty() => {}
                Ok(bytes) => return bytes,
                Err(error) => debug!(node = %node.id, %error, "cannot read a release file from this node"),
            }
        }
        Bytes::new()
    }

    async fn read_from(
        &self,
        node: &AuthorityNode,
        artifact: &Artifact,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Bytes, FetchError> {
        let link = self.dial(node).await?;
        Ok(read_remote(link, artifact, offset, bytes_max).await?)
    }

    async fn dial(&self, node: &AuthorityNode) -> Result<Link, FetchError> {
        let address: Address = node.peer_address.as_str().parse()?;
        let (member, store) = (Member::authority(node.id.0), net_store(node.store));
        Ok(self.dialer.dial(&address, member, Some(store), Lane::Files, DIAL_TIMEOUT).await?)
    }

    /// The other authority nodes. Each node begins with its successor, so that they share the load.
    fn others(&self) -> Vec<Arc<AuthorityNode>> {
        let (state, own) = (self.node.latest(), self.node.id());
        let others = state.authority_nodes().iter().filter(|node| node.id != own && node.intent.is_present());
        let mut others: Vec<_> = others.cloned().collect();
        others.sort_by_key(|node| (node.id < own, node.id));
        others
    }
}

#[async_trait]
impl ReleaseFiles for ReleaseStore {
    async fn stored_bytes(&self, file: &release::File) -> Result<u64, ReleaseFileError> {
        self.artifacts.stored_bytes(&artifact(file)).await.map_err(release_file_error)
    }

    async fn write(&self, file: &release::File, offset: u64, part: Bytes) -> Result<u64, ReleaseFileError> {
        self.artifacts.write(&artifact(file), offset, part).await.map_err(release_file_error)
    }

    async fn read(
        &self,
        file: &release::File,
        offset: u64,
        bytes_max: usize,
        deadline: Instant,
    ) -> Result<Bytes, ReleaseFileError> {
        match timeout_at(deadline, self.read_anywhere(&artifact(file), offset, bytes_max)).await {
            Ok(Ok(bytes)) if !bytes.is_empty() => Ok(bytes),
            Ok(Err(error)) => Err(release_file_error(error)),
            Ok(Ok(_)) | Err(_) => Err(ReleaseFileError::Unavailable),
        }
    }
}

pub(crate) fn artifact(file: &release::File) -> Artifact {
    Artifact { sha256: file.sha256, bytes: file.bytes }
}

fn release_file_error(error: StoreError) -> ReleaseFileError {
    match error {
        StoreError::WrongOffset { stored_bytes, .. } => ReleaseFileError::WrongOffset { stored_bytes },
        StoreError::WrongContents(_) => ReleaseFileError::Changed,
        StoreError::Busy(_) => ReleaseFileError::Busy,
        StoreError::NoSpace { .. } | StoreError::File(_) | StoreError::Lost(_) => ReleaseFileError::Failed(error.to_string()),
    }
}

/// Adds [`Lane::Files`] to a port.
pub(crate) struct WithFiles {
    pub artifacts: ArtifactStore,
    /// Handles the other lanes.
    pub others: Arc<dyn LaneHandler>,
}

#[async_trait]
impl LaneHandler for WithFiles {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        match hello.from.filter(|_| hello.lane == Lane::Files) {
            Some(member) => bursar_artifacts::serve(&self.artifacts, member, reader, writer).await,
            None => self.others.serve(hello, reader, writer).await,
        }
    }
}

#[cfg(test)]
mod tests;
