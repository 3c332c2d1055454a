//! The plan for balancing the archives of a destination.

use bursar_domain::{
    State,
    destination::Destination,
    plan::{
        balance::{self, MOVES_MAX},
        capacity::PERCENT_PPM,
    },
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{archives::CodedReason, moves::MoveReason, objects::NamedObject};

/// The moves that would balance a destination and empty its draining store points.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BalancePlan {
    /// ID of the destination.
    pub destination: u64,
    /// Allowed difference in usage between store points, in percent of their capacity.
    pub allowed_variance_percent: u8,
    /// Difference in usage between the fullest and the emptiest balanced store point once the active moves have finished, in
    /// percent, rounded up.
    pub spread_percent_before: u64,
    /// That difference after the planned moves.
    pub spread_percent_after: u64,
    /// Why no move starts now; null if one does. The codes are `balanced`, `no_possible_move`, `balancing_off`,
    /// `outside_window` and `concurrency_limit`.
    pub idle: Option<CodedReason>,
    /// Planned moves, in order.
    pub moves: Vec<PlannedMove>,
    /// Whether the plan has reached the maximum of 1,000 moves, so that more may follow.
    pub truncated: bool,
    /// Candidates that were refused, with the reason, at most 100.
    pub rejected: Vec<RejectedCandidate>,
    /// Number of additional refused candidates.
    pub unlisted_rejected: u64,
    /// Store points of the destination, by ID.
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
    /// Whether the settings of the destination allow the move to start now.
    pub starts_now: bool,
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
    /// Whether it counts for the spread: it has the flag `balancing` and a known capacity, and is not draining.
    pub balanced: bool,
    /// Its quota or its share of the file system in bytes, whichever is less; null if neither is known.
    pub capacity_bytes: Option<u64>,
    /// Number of its archives once the active moves have finished.
    pub archives_before: u64,
    /// Number of its archives after the planned moves.
    pub archives_after: u64,
    /// Size of its archives in bytes once the active moves have finished.
    pub bytes_before: u64,
    /// Size of its archives in bytes after the planned moves.
    pub bytes_after: u64,
}

impl BalancePlan {
    /// `plan` must have been made for `destination` in `state`, with at most [`MOVES_MAX`] moves.
    pub fn of(state: &State, destination: &Destination, plan: &balance::Plan) -> Self {
        let rejected = |rejected: &balance::Rejected| RejectedCandidate {
            object: NamedObject::of(state, rejected.object),
            code: rejected.reason.code().into(),
            detail: rejected.reason.to_string(),
        };
        Self {
            destination: destination.id.0,
            allowed_variance_percent: destination.balancing.allowed_variance_percent,
            spread_percent_before: plan.spread_before_ppm.div_ceil(PERCENT_PPM),
            spread_percent_after: plan.spread_after_ppm.div_ceil(PERCENT_PPM),
            idle: plan.idle.map(|idle| CodedReason::new(idle.code(), idle)),
            moves: plan.moves.iter().map(|planned| PlannedMove::of(state, planned)).collect(),
            truncated: plan.moves.len() >= MOVES_MAX,
            rejected: plan.rejected.listed().iter().map(rejected).collect(),
            unlisted_rejected: plan.rejected.unlisted(),
            store_points: plan.store_points.iter().filter_map(|usage| PlannedUsage::of(state, usage)).collect(),
        }
    }
}

impl PlannedMove {
    fn of(state: &State, planned: &balance::PlannedMove) -> Self {
        Self {
            archive: NamedObject::of(state, planned.archive.into()),
            from: NamedObject::of(state, planned.from.into()),
            to: NamedObject::of(state, planned.to.into()),
            bytes: planned.bytes,
            reason: planned.reason.into(),
            starts_now: planned.starts_now,
        }
    }
}

impl PlannedUsage {
    fn of(state: &State, usage: &balance::StorePointUsage) -> Option<Self> {
        Some(Self {
            store_point: NamedObject::of(state, usage.store_point.into()),
            server: NamedObject::of(state, state.store_points().get(usage.store_point)?.server.into()),
            balanced: usage.is_balanced,
            capacity_bytes: usage.before.capacity,
            archives_before: usage.before.archives,
            archives_after: usage.after.archives,
            bytes_before: usage.before.bytes,
            bytes_after: usage.after.bytes,
        })
    }
}
