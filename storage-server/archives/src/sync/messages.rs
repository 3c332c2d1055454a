//! The requests between two copies of an archive, from feature level 7 on.
//!
//! They use the lanes and the responses of the released [requests](bursar_protocol::CopyRequest), and have a kind of frame of their
//! own. An older server refuses that as invalid. Each response ends with `Done`.

use bursar_domain::{
    Hash, MoveId,
    archive::{CopyId, Generation},
};
use bursar_net::FrameError;
use bursar_protocol::{ObjectInfo, ObjectKey, ObjectName};
use serde::{Deserialize, Serialize};

use crate::{
    channel::{self, FRAME_TIMEOUT, Receiver, malformed},
    state::{Format, Head, State},
};

/// One read has so many pages, so that small objects fill a long link.
pub(super) const READ_PAGES_MAX: usize = 16;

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
    /// Data with an [offer](super::offer) of what the caller lacks. The copy gets a journal, unless it has one. Only a leftover
    /// can have another format.
    Changes { caller: Head, format: Format, wants_whole: bool },
    /// Data with an offer of the objects that have these keys.
    Find(Vec<ObjectKey>),
    /// The same for the format `objects`: those that have one of these names or hashes.
    FindObjects(Vec<(ObjectName, Option<Hash>)>),
    /// Like [`CopyOperation::Read`](bursar_protocol::CopyOperation::Read).
    Read(Vec<(ObjectInfo, u64)>),
    /// A page of the `Read` that follows, if that does not fit into one frame. It has no response.
    Want(Vec<(ObjectInfo, u64)>),
    /// Data with a [`Verdict`] on each of these objects.
    Verify(Vec<ObjectName>),
    /// From a source to its mirror: `Compared`, once that has made a pass.
    Follow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Summary {
    pub(crate) format: Format,
    pub(crate) head: Head,
    pub(crate) includes_caller: bool,
    pub(crate) visible_digest: Hash,
    pub(crate) whole_digest: Hash,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    /// With the hash of its contents.
    Intact(Hash),
    Damaged,
    Absent,
}

impl Request {
    /// Receives the further pages of a read. Any other request is complete already.
    pub(crate) async fn complete(mut self, receiver: &mut Receiver) -> Result<Self, FrameError> {
        let mut earlier = Vec::new();
        for _ in 0..READ_PAGES_MAX {
            match &mut self.operation {
                Operation::Want(page) => earlier.append(page),
                Operation::Read(wanted) => {
                    earlier.append(wanted);
                    return Ok(Self { operation: Operation::Read(earlier), ..self });
                }
                _ => return Ok(self),
            }
            let channel::Request::<(), _>::Extension(next) = receiver.any_request(FRAME_TIMEOUT).await? else { break };
            self = next;
        }
        Err(malformed(&format!("expected a read of at most {READ_PAGES_MAX} pages")))
    }
}

impl Verdict {
    pub(crate) const fn is_intact(self) -> bool {
        matches!(self, Self::Intact(_))
    }
}

impl Summary {
    pub(crate) fn of(state: &State, caller: Head) -> Self {
        Self {
            format: state.format().unwrap_or_default(),
            head: state.head(),
            includes_caller: state.includes(caller),
            visible_digest: state.visible_digest(),
            whole_digest: state.whole_digest(),
        }
    }
}
