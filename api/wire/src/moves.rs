//! Moves: they copy an archive to another store point, and switch its home.

use bursar_domain::{ArchiveId, Command, MoveId, StorePointId, archive_move};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    archives::{ArchiveLocation, Explanation},
    objects::{NamedObject, Stamp},
};

/// The move of an archive to another store point of its destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Move {
    /// Number of the move.
    pub id: u64,
    /// Number of the archive.
    pub archive: u64,
    /// Identity of the archive.
    pub archive_guid: String,
    /// Name of the archive's device; null if the archive or the device was removed.
    pub device_name: Option<String>,
    /// Number of the destination.
    pub destination: u64,
    /// Source of the move.
    pub from: ArchiveLocation,
    /// Target of the move.
    pub to: ArchiveLocation,
    /// Why the archive is moved.
    pub reason: MoveReason,
    /// Current stage of the move.
    pub stage: MoveStage,
    /// Why the move was cancelled or has failed; otherwise null. The codes are `cancelled`, `obsolete`, `target_full`,
    /// `target_unavailable`, `source_unavailable`, `source_damaged`, `digest_mismatch` and `restored`.
    pub end: Option<Explanation>,
    /// Size of the archive in bytes when the move was planned, later that of the verified copy.
    pub bytes: u64,
    /// Bytes that the target has copied, as last reported. Can exceed `bytes` if the archive grows.
    pub copied_bytes: u64,
    /// Maximum transfer rate of this move in bytes per second; null if unlimited.
    pub rate_bytes_per_second: Option<u64>,
    /// Whether the copy that is not the home has yet to be deleted.
    pub cleanup_pending: bool,
    /// When that copy is deleted at the earliest, RFC 3339 in UTC; null unless its deletion is scheduled.
    pub cleanup_at: Option<String>,
    /// Conditions that the move waits for.
    pub waiting_on: Vec<ArchiveWait>,
    /// When and by whom the move was planned.
    pub created: Stamp,
    /// When and by whom the move was last changed, including progress.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to cancel the move only if it has not changed since.
    pub etag: String,
}

/// Why an archive is moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MoveReason {
    /// The destination is being balanced.
    Balance,
    /// The source is being drained.
    Drain,
    /// An operator has requested the move.
    Manual,
}

/// Stage of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MoveStage {
    /// The target has not reported progress yet.
    Planned,
    /// The target is copying the archive.
    Copying,
    /// The target has all objects. The source has yet to confirm their hashes.
    Verified,
    /// The target is the home of the archive.
    Switched,
    /// The former copy is deleted.
    Cleaned,
    /// The move was cancelled. The source stays the home.
    Cancelled,
    /// The move has failed. The source stays the home.
    Failed,
}

/// A condition that a move or a drain waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveWait {
    /// Stable code for programs.
    pub code: String,
    /// Object that the condition is about.
    pub object: NamedObject,
    /// Description of the condition.
    pub reason: String,
    /// How to resolve the condition.
    pub remedy: String,
}

impl MoveReason {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Balance => "balance",
            Self::Drain => "drain",
            Self::Manual => "manual",
        }
    }
}

impl From<archive_move::Reason> for MoveReason {
    fn from(reason: archive_move::Reason) -> Self {
        match reason {
            archive_move::Reason::Balance => Self::Balance,
            archive_move::Reason::Drain => Self::Drain,
            archive_move::Reason::Manual => Self::Manual,
        }
    }
}

impl MoveStage {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Planned => "planned",
            Self::Copying => "copying",
            Self::Verified => "verified",
            Self::Switched => "switched",
            Self::Cleaned => "cleaned",
            Self::Cancelled => "cancelled",
            Self::Failed => "failed",
        }
    }

    /// Whether the move can still switch the home, and can be cancelled.
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Planned | Self::Copying | Self::Verified)
    }
}

impl From<archive_move::Stage> for MoveStage {
    fn from(stage: archive_move::Stage) -> Self {
        use archive_move::{End, Stage};
        match stage {
            Stage::Planned => Self::Planned,
            Stage::Copying => Self::Copying,
            Stage::Verified { .. } => Self::Verified,
            Stage::Switched => Self::Switched,
            Stage::Cleaned => Self::Cleaned,
            Stage::Ended(End::Cancelled | End::Obsolete) => Self::Cancelled,
            Stage::Ended(End::Failed(_)) => Self::Failed,
        }
    }
}

/// A new move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateMove {
    /// Number of the archive.
    pub archive: u64,
    /// Number of the target store point. It must belong to the archive's destination.
    pub to: u64,
}

impl CreateMove {
    pub fn command(self) -> Command {
        archive_move::Command::Create { archive: ArchiveId(self.archive), to: StorePointId(self.to) }.into()
    }
}

pub fn cancel(id: MoveId) -> Command {
    archive_move::Command::Cancel { id }.into()
}
