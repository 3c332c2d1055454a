//! The plan for balancing the archives of a destination.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{archives::Explanation, moves::MoveReason, objects::NamedObject};

/// The moves that would balance a destination and empty its draining store points.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BalancePlan {
    /// Number of the destination.
    pub destination: u64,
    /// Allowed difference in usage between store points, in percent of their capacity.
    pub allowed_variance_percent: u8,
    /// Difference in usage between the fullest and the emptiest store point now, in percent.
    pub spread_percent_before: u64,
    /// That difference after the planned moves.
    pub spread_percent_after: u64,
    /// Why no balancing move starts now; null if nothing prevents it.
    pub idle: Option<Explanation>,
    /// Planned moves, in order.
    pub moves: Vec<PlannedMove>,
    /// Whether the plan has reached the maximum number of moves, so that more may follow.
    pub truncated: bool,
    /// Candidates that were rejected, with the reason.
    pub rejected: Vec<RejectedCandidate>,
    /// Number of additional rejected candidates.
    pub unlisted_rejected: u64,
    /// Store points of the destination, by number.
    pub store_points: Vec<PlannedUsage>,
}

/// A move of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedMove {
    /// Archive to move. Its name is its GUID.
    pub archive: NamedObject,
    /// Source store point.
    pub from: NamedObject,
    /// Target store point.
    pub to: NamedObject,
    /// Size of the archive in bytes.
    pub bytes: u64,
    /// Why the archive would be moved.
    pub reason: MoveReason,
}

/// A store point or an archive that a plan does not use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RejectedCandidate {
    /// Store point or archive.
    pub object: NamedObject,
    /// Stable code for programs.
    pub code: String,
    /// Description of the reason.
    pub detail: String,
}

/// Usage of a store point before and after the moves of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedUsage {
    /// The store point.
    pub store_point: NamedObject,
    /// Its storage server.
    pub server: NamedObject,
    /// Bytes that archives can use; null if unknown.
    pub capacity_bytes: Option<u64>,
    /// Size of its archives in bytes once the active moves have finished.
    pub bytes_before: u64,
    /// Size of its archives in bytes after the planned moves.
    pub bytes_after: u64,
}
