//! What a drain or a move waits for.

use std::fmt;

use crate::{nouns::ObjectRef, state::State, text::Text, time::Timestamp};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    pub reason: WaitReason,
    pub object: ObjectRef,
    /// When the wait ends by itself, if that is known.
    pub until: Option<Timestamp>,
}

/// Those that need an operator come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitReason {
    SourceOffline,
    TargetOffline,
    ArchiveDamaged,
    NoTarget,
    NoRoom,
    UnknownCopies,
    /// A leftover copy cannot be deleted.
    ReadOnly,
    /// The move or the archive has the error.
    JobFailing,
    /// The leftover copy may be all that remains of the archive.
    CopyNeeded,
    RecentFailure,
    OutsideWindow,
    ConcurrencyLimit,
    /// A server creates or deletes an archive, or deletes a leftover copy.
    ServerTask,
    CleanupDelay,
    Survey,
}

impl WaitReason {
    pub const ALL: &[Self] = &[
        Self::SourceOffline,
        Self::TargetOffline,
        Self::ArchiveDamaged,
        Self::NoTarget,
        Self::NoRoom,
        Self::UnknownCopies,
        Self::ReadOnly,
        Self::JobFailing,
        Self::CopyNeeded,
        Self::RecentFailure,
        Self::OutsideWindow,
        Self::ConcurrencyLimit,
        Self::ServerTask,
        Self::CleanupDelay,
        Self::Survey,
    ];

    pub const fn code(self) -> &'static str {
        match self {
            Self::SourceOffline => "source_offline",
            Self::TargetOffline => "target_offline",
            Self::ArchiveDamaged => "archive_damaged",
            Self::NoTarget => "no_target",
            Self::NoRoom => "no_room",
            Self::CopyNeeded => "copy_needed",
            Self::RecentFailure => "recent_failure",
            Self::OutsideWindow => "outside_window",
            Self::ConcurrencyLimit => "concurrency_limit",
            Self::ServerTask => "server_task",
            Self::CleanupDelay => "cleanup_delay",
            Self::UnknownCopies => "unknown_copies",
            Self::ReadOnly => "read_only",
            Self::JobFailing => "job_failing",
            Self::Survey => "survey",
        }
    }

    pub const fn remedy(self) -> &'static str {
        match self {
            Self::SourceOffline | Self::TargetOffline => {
                "Bring the store point online. If its disk is lost, give it up with `bursar store-point abandon`."
            }
            Self::ArchiveDamaged => {
                "Upload or delete the objects that `bursar archive verify` names. If the directory is missing, look for another copy with `bursar archive copies`."
            }
            Self::NoTarget | Self::NoRoom => {
                "Add a store point, free space, or choose another successor. `bursar destination balance NAME --dry-run` shows details."
            }
            Self::CopyNeeded => {
                "Upload or delete the objects that `bursar archive verify` names, or bring the archive's store point online. If the archive is lost, use the copy with `bursar archive adopt`."
            }
            Self::RecentFailure => {
                "Wait for the retry, or use `bursar archive move`. `bursar move list` shows why the move ended."
            }
            Self::OutsideWindow => "Wait, or change the window with `bursar destination edit`.",
            Self::ConcurrencyLimit => "Wait, or allow more moves at a time with `bursar destination edit`.",
            Self::UnknownCopies => "List them with `bursar archive copies`, and adopt them with `bursar archive adopt --all`.",
            Self::ReadOnly => "Make it writable. Or wait until its archives have moved, then use `bursar store-point abandon`.",
            Self::JobFailing => "Remove the cause. The server retries by itself.",
            Self::ServerTask | Self::Survey => "Wait. If it takes long, check the log of the server.",
            Self::CleanupDelay => {
                "Wait, or shorten the delay with `bursar destination archive-policy NAME --cleanup-delay SPAN`."
            }
        }
    }
}

impl Wait {
    /// The server's last error, if that is the reason.
    pub fn error<'s>(&self, state: &'s State) -> Option<&'s Text> {
        match (self.reason, self.object) {
            (WaitReason::JobFailing, ObjectRef::Move(id)) => state.moves().get(id)?.job_error.as_ref(),
            (WaitReason::JobFailing, ObjectRef::Archive(id)) => state.archives().get(id)?.job_error.as_ref(),
            _ => None,
        }
    }

    pub const fn code(&self) -> &'static str {
        self.reason.code()
    }

    pub const fn remedy(&self) -> &'static str {
        self.reason.remedy()
    }
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SourceOffline => "the source is not online",
            Self::TargetOffline => "the target is not online",
            Self::ArchiveDamaged => "a damaged archive cannot move",
            Self::NoTarget => "no store point can take its archives",
            Self::NoRoom => "no suitable store point has room for the archive",
            Self::CopyNeeded => "a leftover copy is kept while the archive is damaged, lost or offline",
            Self::RecentFailure => "its last move failed or was cancelled recently",
            Self::OutsideWindow => "the time window for moves is closed",
            Self::ConcurrencyLimit => "the maximum number of moves is running",
            Self::ServerTask => "the server has yet to create or delete a directory",
            Self::CleanupDelay => "its leftover copy is not due for deletion yet",
            Self::UnknownCopies => "it holds copies of archives that the ledger does not know",
            Self::ReadOnly => "it is read-only, so a leftover copy cannot be deleted",
            Self::JobFailing => "the server's work on it keeps failing",
            Self::Survey => "its server has yet to compare it with the ledger",
        })
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#}: {}", self.object, self.reason)
    }
}
