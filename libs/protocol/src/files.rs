//! Files of releases, which authority nodes send to each other and to storage servers.

use bursar_domain::Hash;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

/// The maximum size of a part of a file, in bytes.
pub const FILE_PART_BYTES_MAX: usize = 256 * 1024;

/// A request for a file. The response is a sequence of [`FileResponse`]s, the last of which is [`FileResponse::End`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileRequest {
    /// The SHA-256 of the whole file.
    pub sha256: Hash,
    /// The position of the first byte to send.
    pub offset: u64,
}

/// A part of the response to a [`FileRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FileResponse {
    /// The next bytes: at least one, and at most [`FILE_PART_BYTES_MAX`].
    Part(ByteBuf),
    /// The file has no more bytes, or the node does not have the whole file.
    End,
}
