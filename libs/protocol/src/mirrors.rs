//! The requests between the servers of an archive and of its [mirror](bursar_domain::mirror), on `Lane::Mirror`. Frames and
//! responses are those of the [data path](crate::archives).
//!
//! The server of the source starts each pass, and the server of the mirror pulls on a second connection:
//!
//! ```text
//! source ── Pull ─────────────────────────────> mirror
//!        <── List, Read, Read, … ──────────────
//!        <───────────────────────── Compared ──
//! ```
//!
//! For a repair or a rebuild, either server lists and reads the other copy.

use bursar_domain::{Hash, archive::CopyId};
use serde::{Deserialize, Serialize};

use crate::ObjectName;

/// The maximum number of objects in [`MirrorOperation::Read`].
pub const READ_OBJECTS_MAX: usize = 15_000;

/// A server responds only if its own link pairs these two copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorRequest {
    pub from: CopyId,
    pub to: CopyId,
    pub operation: MirrorOperation,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MirrorOperation {
    /// The inventory at one instant, in three parts that each end with `Done`: `Page`s of the intact objects, `Page`s of the
    /// damaged ones, and the response to [`ListRemovals`](crate::CopyOperation::ListRemovals).
    List,
    /// Like [`CopyOperation::Read`](crate::CopyOperation::Read). It names objects by their position among the intact ones of the
    /// last listing on this connection, so that one round trip suffices for many small objects.
    Read(Vec<(u32, u64)>),
    /// `Done`.
    Verify(ObjectName),
    /// From the source, with the digest of its objects: `Compared`, `Done`.
    Compare(Hash),
    /// From the source: `Compared`, `Done`, once the mirror has made a pass.
    Pull,
    /// From a mirror that may have changed while its source could not see it: `Done`.
    Announce,
}

/// How a mirror relates to its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Comparison {
    /// The source can forget the removals up to this version of its inventory.
    Equal {
        removals_until: Option<u64>,
    },
    Different,
    /// The mirror has all objects, and must wait before it deletes any.
    DeletionsDeferred,
    /// The mirror has all objects, and others that the source has neither kept nor deleted. The source must take them back.
    SourceLacksObjects,
}
