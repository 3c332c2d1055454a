//! What a node has measured in the last hour.

use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The measurements of the node that responds. A restart discards them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Activity {
    /// ID of the node.
    pub node: u64,
    /// Up to 60 minutes, oldest first. The last one has not ended.
    pub minutes: Vec<ActivityMinute>,
}

/// The measurements of one minute.
#[omit_none]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActivityMinute {
    /// Number of elections that have replaced a leader. Leadership transfers do not count.
    pub elections: u32,
    /// Mean time until changes were committed, in microseconds; absent without changes. The leader measures all changes, and a
    /// follower those that it has forwarded.
    pub commit_us: Option<u64>,
    /// Mean time of a sync of the log, in microseconds; absent without syncs.
    pub sync_us: Option<u64>,
}
