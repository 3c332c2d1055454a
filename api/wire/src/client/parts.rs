//! Transfers files in parts. A part can be sent and requested again at any time.

use bytes::Bytes;
use hyper::{
    Method, StatusCode,
    header::{CONTENT_RANGE, RANGE},
};

use super::{Answer, Call, Client, ClientError, target};
use crate::releases::StoredFile;

pub(super) const BYTES: &str = "application/octet-stream";

impl Client {
    /// Gets the part of a file that starts at the byte `first` and has at most `length` bytes. Each node stores its own copy of a
    /// file, so the next one is tried after a node that does not have the part.
    ///
    /// # Errors
    /// The errors of any request; [`ClientError::Malformed`] if the response is not such a part.
    pub async fn get_part(&self, path: &str, first: u64, length: u64) -> Result<Bytes, ClientError> {
        let range = format!("bytes={first}-{}", (first + length).saturating_sub(1));
        let headers = vec![(RANGE.as_str(), range)];
        let call = Call { headers, accept: BYTES, differs_by_node: true, ..Call::read(target(path, &())) };
        let answer = self.send_with_failover(&call).await?;
        // A node may ignore the range and send the whole file.
        let is_part = answer.status == StatusCode::PARTIAL_CONTENT.as_u16() || first == 0;
        if is_part && (1..=length).contains(&(answer.body.len() as u64)) {
            return Ok(answer.body);
        }
        Err(malformed(&answer, "it is not the requested part of the file"))
    }

    /// Sends the part of a file that starts at the byte `first`. `total` is the size of the file. Returns how much of it the node
    /// has then, which is at least this part.
    ///
    /// # Errors
    /// The errors of any request. [`ClientError::Problem`] with status 409 means that the part does not continue what the node
    /// has: it may be another node than before.
    pub async fn put_part(&self, path: &str, part: Vec<u8>, first: u64, total: u64) -> Result<StoredFile, ClientError> {
        let end = first + part.len() as u64;
        let headers = vec![(CONTENT_RANGE.as_str(), format!("bytes {first}-{}/{total}", end.saturating_sub(1)))];
        let call = Call { method: Method::PUT, headers, content_type: BYTES, body: part.into(), ..Call::read(target(path, &())) };
        let answer = self.send_with_failover(&call).await?;
        let stored: StoredFile = answer.json()?;
        if stored.stored_bytes >= end { Ok(stored) } else { Err(malformed(&answer, "the node has not stored the part")) }
    }
}

fn malformed(answer: &Answer, detail: &str) -> ClientError {
    ClientError::Malformed { node: answer.node.clone(), status: answer.status, detail: detail.to_owned() }
}
