//! The requests between two copies of a repository, from feature level 7 on.
//!
//! They use the lanes and the responses of the released [requests](bursar_protocol::CopyRequest), and have a kind of frame of their
//! own. An older server refuses that as invalid. Each response ends with `Done`.

use bursar_domain::{
    Hash, MoveId,
    archive::{CopyId, Generation},
};
use bursar_protocol::{ObjectInfo, ObjectKey, ObjectName};
use serde::{Deserialize, Serialize};

use crate::state::{Head, State};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    pub(crate) subject: Subject,
    pub(crate) operation: Operation,
}

/// The copy that a request is for, and what entitles the caller to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Subject {
    /// The source of a move, for its target with this generation.
    Source { id: MoveId, generation: Generation },
    /// The leftover of a move, for the home with this generation.
    Leftover { id: MoveId, generation: Generation },
    /// The other copy of a mirrored archive.
    Partner { from: CopyId, to: CopyId },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Operation {
    /// Data with a [`Summary`], or with none if the copy has no journal.
    Compare { caller: Head, looks_at_files: bool },
    /// Data with an [offer](super::offer) of what the caller lacks. The copy gets a journal, unless it has one.
    Changes { caller: Head, wants_whole: bool },
    /// Data with an offer of the objects that have these keys.
    Find(Vec<ObjectKey>),
    /// Like [`CopyOperation::Read`](bursar_protocol::CopyOperation::Read).
    Read(Vec<(ObjectInfo, u64)>),
    /// Data with a [`Verdict`] on each of these objects.
    Verify(Vec<ObjectName>),
    /// From a source to its mirror: `Compared`, once that has made a pass.
    Follow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Summary {
    pub(crate) head: Head,
    pub(crate) includes_caller: bool,
    pub(crate) visible_digest: Hash,
    pub(crate) whole_digest: Hash,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    Intact,
    Damaged,
    Absent,
}

impl Summary {
    pub(crate) fn of(state: &State, caller: Head) -> Self {
        Self {
            head: state.head(),
            includes_caller: state.includes(caller),
            visible_digest: state.visible_digest(),
            whole_digest: state.whole_digest(),
        }
    }
}
