//! Moves: they copy an archive to another store point, and switch its home.

use bursar_domain::{
    ArchiveId, Command, LedgerTime, MoveId, State, StorePointId,
    archive_move::{self, Cleanup, End, Stage},
    plan::drain::{Wait, move_waiting_on},
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    archives::{ArchiveLocation, CodedReason},
    objects::{NamedObject, Stamp, etag},
    times::rfc3339,
};

/// The move of an archive to another store point of its destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Move {
    /// ID of the move.
    pub id: u64,
    /// ID of the archive.
    pub archive: u64,
    /// Identity of the archive.
    pub archive_guid: String,
    /// Name of the archive's device; null if the archive or the device was removed.
    pub device_name: Option<String>,
    /// ID of the destination.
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
    /// `target_unavailable`, `source_unavailable`, `source_damaged`, `source_busy`, `digest_mismatch` and `restored`.
    pub end: Option<CodedReason>,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum MoveReason {
    /// The destination is being balanced.
    Balance,
    /// The source is being drained.
    Drain,
    /// An operator has requested the move.
    Manual,
    /// The source is another copy of the archive, and is merged into its home.
    Recovery,
}

/// Stage of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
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
    /// The leftover copy is deleted or adopted.
    Cleaned,
    /// The move was cancelled. The source stays the home.
    Cancelled,
    /// The move has failed. The source stays the home.
    Failed,
}

/// A condition that a move or a drain waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveWait {
    /// Stable code. These need an operator: `source_offline`, `target_offline`, `archive_damaged`, `no_target`, `no_room`,
    /// `unknown_copies`, `read_only`, `job_failing` and `copy_needed`. These end by themselves: `recent_failure`, `outside_window`,
    /// `concurrency_limit`, `server_task`, `cleanup_delay` and `survey`.
    pub code: String,
    /// Object that the condition is about.
    pub object: NamedObject,
    /// Description of the condition.
    pub reason: String,
    /// How to resolve the condition.
    pub remedy: String,
    /// When the wait ends at the latest, RFC 3339 in UTC. Absent if it may last longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub until: Option<String>,
}

impl Move {
    pub fn of(state: &State, row: &archive_move::Move, now: LedgerTime) -> Self {
        let end = match row.stage {
            Stage::Ended(End::Cancelled) => Some(CodedReason::new("cancelled", "an operator has cancelled it")),
            Stage::Ended(End::Obsolete) => Some(CodedReason::new("obsolete", "it is no longer needed")),
            Stage::Ended(End::Failed(failure)) => Some(CodedReason::new(failure.code(), failure)),
            Stage::Planned | Stage::Copying | Stage::Verified { .. } | Stage::Switched | Stage::Cleaned => None,
        };
        Self {
            id: row.id.0,
            archive: row.archive.0,
            archive_guid: row.route.from.copy.guid.to_string(),
            device_name: state.archives().get(row.archive).and_then(|archive| state.name_of(archive.device.into())),
            destination: row.destination.0,
            from: ArchiveLocation::of(state, row.route.from),
            to: ArchiveLocation::of(state, row.route.to),
            reason: row.reason.into(),
            stage: row.stage.into(),
            end,
            bytes: row.route.bytes,
            copied_bytes: row.copied_bytes,
            rate_bytes_per_second: row.route.rate_bytes_per_second,
            cleanup_pending: row.cleanup.is_some(),
            cleanup_at: match row.cleanup {
                Some(Cleanup::Scheduled { at }) => Some(rfc3339(now.to_clock_time(at))),
                Some(Cleanup::Requested) | None => None,
            },
            waiting_on: move_waiting_on(state, row).iter().map(|wait| ArchiveWait::of(state, wait, now)).collect(),
            created: Stamp::of(state, row.created),
            changed: Stamp::of(state, row.changed),
            etag: etag(state, row.changed),
        }
    }
}

impl ArchiveWait {
    pub(crate) fn of(state: &State, wait: &Wait, now: LedgerTime) -> Self {
        let (object, text) = (NamedObject::of(state, wait.object), bursar_domain::Wording::of(state).describe(wait));
        Self {
            code: wait.code().into(),
            reason: match wait.error(state) {
                Some(error) => format!("{text}: {}", error.as_str()),
                None => text,
            },
            object,
            remedy: wait.remedy().into(),
            until: wait.until.map(|until| rfc3339(now.to_clock_time(until))),
        }
    }
}

impl From<archive_move::Reason> for MoveReason {
    fn from(reason: archive_move::Reason) -> Self {
        match reason {
            archive_move::Reason::Balance => Self::Balance,
            archive_move::Reason::Drain => Self::Drain,
            archive_move::Reason::Manual => Self::Manual,
            archive_move::Reason::Recovery => Self::Recovery,
        }
    }
}

impl MoveStage {
    /// Whether the move can still switch the home, and can be cancelled.
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Planned | Self::Copying | Self::Verified)
    }
}

impl From<Stage> for MoveStage {
    fn from(stage: Stage) -> Self {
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
    /// ID of the archive.
    pub archive: u64,
    /// ID of the target store point. It must belong to the archive's destination.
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
