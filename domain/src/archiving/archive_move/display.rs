//! Codes and texts of the commands and events of moves.

use std::fmt;

use crate::text::escape_control;
use crate::wording;

use super::{Command, End, Event, Failure, Reason, Stage};

impl Reason {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Balance => "balance",
            Self::Drain => "drain",
            Self::Manual => "manual",
            Self::Recovery => "recovery",
        }
    }
}

impl Stage {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Planned => "planned",
            Self::Copying => "copying",
            Self::Verified { .. } => "verified",
            Self::Switched => "switched",
            Self::Cleaned => "cleaned",
            Self::Ended(End::Cancelled | End::Obsolete) => "cancelled",
            Self::Ended(End::Failed(_)) => "failed",
        }
    }
}

impl Failure {
    pub const fn code(self) -> &'static str {
        match self {
            Self::TargetFull => "target_full",
            Self::TargetUnavailable => "target_unavailable",
            Self::SourceUnavailable => "source_unavailable",
            Self::SourceDamaged => "source_damaged",
            Self::DigestMismatch => "digest_mismatch",
            Self::Restored => "restored",
            Self::SourceBusy => "source_busy",
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TargetFull => "the target has reached its quota or its free-space limit",
            Self::TargetUnavailable => "the target is offline or cannot write",
            Self::SourceUnavailable => "the source is offline or cannot be reached",
            Self::SourceDamaged => "the archive is damaged or missing",
            Self::DigestMismatch => "the two copies differ",
            Self::Restored => "the authority was restored or recovered; both copies are kept",
            Self::SourceBusy => "the device writes faster than the move copies; raise the rate",
        })
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cancelled => f.write_str("cancelled"),
            Self::Obsolete => f.write_str("cancelled: it is no longer needed"),
            Self::Failed(failure) => write!(f, "failed: {failure}"),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { archive, to } => write!(f, "move {archive} to {to}"),
            Self::Cancel { id } => write!(f, "cancel {id}"),
            Self::Plan { moves } => write!(f, "plan moves ({})", moves.len()),
            Self::End { moves } => write!(f, "end moves ({})", moves.len()),
            Self::Clean { moves } => write!(f, "clean up after moves ({})", moves.len()),
            Self::Forget { moves } => write!(f, "forget finished moves ({})", moves.len()),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Planned { id, archive, route, reason, .. } => {
                write!(
                    f,
                    "{id} planned: {archive} from {} to {} ({})",
                    route.from.store_point,
                    route.to.store_point,
                    reason.code()
                )
            }
            Self::Copying { id, bytes } => write!(f, "{id} has copied {}", wording::bytes(*bytes)),
            Self::Verified { id, size, .. } => write!(f, "{id} has verified {} on the target", wording::bytes(size.bytes)),
            Self::Switched { id, archive, home, .. } => write!(f, "{id} switched {archive} to {}", home.store_point),
            Self::Ended { id, end, .. } => write!(f, "{id} {end}"),
            Self::CleanupRequested { id, leftover, .. } => {
                write!(f, "{id} deletes its leftover copy on {}", leftover.store_point)
            }
            Self::Cleaned { id, .. } => write!(f, "{id} cleaned up"),
            Self::Forgotten { moves } => write!(f, "records of finished moves removed ({})", moves.len()),
            Self::Recovered { id, archive, route, .. } => {
                write!(f, "{id} merges {} on {} into {archive}", route.from.copy, route.from.store_point)
            }
            Self::Merged { id } => write!(f, "{id} has merged its leftover copy"),
            Self::Released { id, .. } => write!(f, "{id} released its leftover copy"),
            Self::JobFailed { id, detail } => write!(f, "work on {id} keeps failing: {}", escape_control(detail.as_str())),
        }
    }
}
