//! The interface between the API and the files of releases on this node. Tests implement it in memory.

use async_trait::async_trait;
use bursar_domain::release;
use bytes::Bytes;
use tokio::time::Instant;

#[async_trait]
pub trait ReleaseFiles: Send + Sync + 'static {
    /// The number of bytes that this node has, from the start of the file.
    async fn stored_bytes(&self, file: &release::File) -> Result<u64, ReleaseFileError>;

    /// Appends a part at `offset`. After the last part, the whole file is verified, and deleted if it is wrong. Returns the
    /// number of stored bytes.
    async fn write(&self, file: &release::File, offset: u64, part: Bytes) -> Result<u64, ReleaseFileError>;

    /// Reads from `offset`, which is within the file: at least one byte and at most `bytes_max`. Bytes that this node lacks are
    /// fetched from another authority node, which may take until `deadline`.
    async fn read(
        &self,
        file: &release::File,
        offset: u64,
        bytes_max: usize,
        deadline: Instant,
    ) -> Result<Bytes, ReleaseFileError>;
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReleaseFileError {
    /// The part does not continue the stored bytes.
    #[error("the part does not continue the {stored_bytes} stored bytes")]
    WrongOffset { stored_bytes: u64 },
    /// The contents are not those of the release. They were deleted.
    #[error("the contents are not those of the release")]
    Changed,
    /// Another upload writes the file.
    #[error("another upload writes the file")]
    Busy,
    /// No reachable authority node has the bytes.
    #[error("no reachable authority node has the file")]
    Unavailable,
    /// The disk failed or is full.
    #[error("cannot access the disk: {0}")]
    Failed(String),
}
