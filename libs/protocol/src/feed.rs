//! The event feed: a storage server follows the records that concern it.

use bursar_domain::{Cursor, Hash, projection::Projection};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

/// The request of a storage server to follow the event feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Follow {
    /// The last cursor that the server has applied. `None` if it has no valid projection.
    pub since: Option<Cursor>,
    /// The schema of the server's projection, [`bursar_domain::projection::SCHEMA`].
    pub schema: u8,
}

/// An item of the event feed of a storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FeedItem {
    /// The complete projection. Sent instead of records if the server has none, or if the history after its cursor is no longer
    /// retained.
    Anew {
        /// The cursor of the projection.
        cursor: Cursor,
        projection: Box<Projection>,
    },
    /// The records of one or more complete decisions. Records that do not concern the server are left out.
    Records {
        /// Encoded [`bursar_domain::Record`]s, in order.
        records: Vec<ByteBuf>,
        /// All records up to here were sent or left out.
        upto: Cursor,
    },
    /// There are no newer records.
    Head {
        /// The cursor of the last record.
        cursor: Cursor,
        /// The digest of the projection at this cursor. `None` if the server's projection has a different schema.
        digest: Option<Hash>,
    },
    /// The server is no longer a member.
    Excluded,
    /// The node ends the feed. Another node may be able to continue.
    Ended { detail: String },
}
