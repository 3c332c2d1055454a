//! Reads the journal in whole decisions.
//!
//! The records of a decision take effect together, so event streams and the feeds of storage servers must never stop between
//! them. The journal is read by size, and a read can end anywhere. The reader drops an incomplete decision from the end of a
//! page, or continues to read if one decision is larger than a page.

use async_trait::async_trait;
use bursar_domain::{Record, Revision, encoding::decode};
use bytes::Bytes;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::node::Node;

/// The number of pages that a reader reads at the same time for clients that catch up. If hundreds of them fall behind, each
/// would otherwise occupy a thread, and hold its records in memory while it waits for a processor.
const CATCH_UP_READS_MAX: usize = 4;

/// The journal of a node.
#[async_trait]
pub trait RecordSource: Sync {
    /// The records after `after` up to and including `upto`, in order: about `bytes_max` bytes, and at least one record if there
    /// is one. The error describes why the journal cannot be read.
    async fn encoded_records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Bytes>, String>;
}

#[async_trait]
impl RecordSource for Node {
    async fn encoded_records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Bytes>, String> {
        let records = self.records(after, upto, bytes_max).await.map_err(|error| error.to_string())?;
        Ok(records.into_iter().map(|record| record.bytes).collect())
    }
}

/// A record, and its encoding in the journal.
#[derive(Clone, Debug)]
pub struct DecodedRecord {
    pub record: Record,
    pub bytes: Bytes,
}

/// Whether a read waits for other reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPriority {
    /// One read for all clients that follow the head. It does not wait, so that clients that are behind cannot delay new events.
    Head,
    /// A read for one client that is behind. It waits for a [permit](DecisionReader::permit).
    CatchUp,
}

/// Why the next decisions cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecisionsError {
    /// The journal lacks the record after this revision, for example because it is no longer retained.
    #[error("revision {} is missing", .0.next())]
    MissingAfter(Revision),
    #[error("{0}")]
    Unreadable(String),
}

/// Reads pages of whole decisions, and limits the concurrent reads.
///
/// Event streams and feeds each have a reader, so that clients of the API cannot delay storage servers.
#[derive(Debug)]
pub struct DecisionReader {
    permits: Semaphore,
}

impl Default for DecisionReader {
    fn default() -> Self {
        Self { permits: Semaphore::new(CATCH_UP_READS_MAX) }
    }
}

impl DecisionReader {
    /// Reads the decisions that follow `after`: about `bytes_max` bytes, and at least one decision. `head` must be later than
    /// `after`, and must be the end of a decision.
    ///
    /// # Errors
    /// A record is missing, or cannot be read or decoded.
    pub async fn read(
        &self,
        source: &dyn RecordSource,
        mut after: Revision,
        head: Revision,
        bytes_max: usize,
        priority: ReadPriority,
    ) -> Result<Vec<DecodedRecord>, DecisionsError> {
        let _permit = match priority {
            ReadPriority::Head => None,
            ReadPriority::CatchUp => Some(self.permit().await),
        };
        let mut page = Vec::new();
        loop {
            let first_new = page.len();
            for bytes in source.encoded_records(after, head, bytes_max).await.map_err(DecisionsError::Unreadable)? {
                let record = decode(&bytes).map_err(|error| DecisionsError::Unreadable(error.to_string()))?;
                page.push(DecodedRecord { record, bytes });
            }
            if page.get(first_new).is_none_or(|first| first.record.revision != after.next()) {
                return Err(DecisionsError::MissingAfter(after));
            }
            if let Some(end) = page[first_new..].iter().rposition(|read| read.record.revision == read.record.decision.last()) {
                page.truncate(first_new + end + 1);
                return Ok(page);
            }
            after = page.last().expect("records were added").record.revision;
        }
    }

    /// Waits until another page may be read. Searches that read the journal in other ways take a permit for each page.
    pub async fn permit(&self) -> SemaphorePermit<'_> {
        self.permits.acquire().await.expect("the semaphore is never closed")
    }
}
