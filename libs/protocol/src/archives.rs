//! The messages of the data path: from a device to a storage server, and between two servers that have copies of an archive.
//!
//! A connection carries one request at a time. The first byte of a frame tells a message (0) from the data of an object (1). A
//! server can send [`ArchiveResponse::Working`] before any frame, and end any response with [`ArchiveResponse::Refused`].

mod refusal;

use std::{fmt, str::FromStr};

use bursar_domain::{Hash, MoveId, archive::Generation};
use serde::{Deserialize, Serialize};

use crate::{Comparison, MergeTerms, SignedTicket};

pub use refusal::{ArchiveRefusal, ArchiveRefusalCode};

/// The maximum number of objects in an archive. It bounds the memory of a listing.
pub const OBJECTS_MAX: u64 = bursar_domain::archive::OBJECTS_MAX;
pub const OBJECT_BYTES_MAX: u64 = 1 << 40;
pub const OBJECT_NAME_BYTES_MAX: usize = 128;
/// The maximum size of the data in a frame. All frames of an upload but the last have this size.
pub const DATA_BYTES_MAX: usize = 128 << 10;
/// The maximum number of objects in a page of a listing, in [`CopyOperation::Read`] and in [`CopyOperation::ReadBack`].
pub const PAGE_OBJECTS_MAX: usize = 1_000;

/// The name of an object. It has no capital letters, so that two names never collide on a file system that ignores case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ObjectName(String);

impl ObjectName {
    pub fn parse(text: &str) -> Result<Self, ArchiveRefusal> {
        let is_plain = |byte: u8| byte.is_ascii_lowercase() | byte.is_ascii_digit();
        let is_allowed = |byte: u8| is_plain(byte) | (byte == b'.') | (byte == b'_') | (byte == b'-');
        if text.len() > OBJECT_NAME_BYTES_MAX {
            let detail = format!("an object name has {} bytes (limit {OBJECT_NAME_BYTES_MAX})", text.len());
            return Err(ArchiveRefusalCode::InvalidName.because(detail));
        }
        if !text.bytes().next().is_some_and(is_plain) || !all_bytes(text, is_allowed) || text.ends_with('.') {
            return Err(ArchiveRefusalCode::InvalidName.because(format!("invalid object name {text:?}")));
        }
        Ok(Self(text.to_owned()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Without branches, which the processor would mispredict at every other digit of a hash.
pub(crate) fn all_bytes(text: &str, is_valid: impl Fn(u8) -> bool) -> bool {
    text.bytes().fold(true, |are_valid, byte| are_valid & is_valid(byte))
}

impl FromStr for ObjectName {
    type Err = ArchiveRefusal;
    fn from_str(text: &str) -> Result<Self, ArchiveRefusal> {
        Self::parse(text)
    }
}

impl TryFrom<String> for ObjectName {
    type Error = ArchiveRefusal;
    fn try_from(text: String) -> Result<Self, ArchiveRefusal> {
        Self::parse(&text)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectInfo {
    pub name: ObjectName,
    pub size: u64,
    pub hash: Hash,
}

impl ObjectInfo {
    pub fn of(name: ObjectName, contents: &[u8]) -> Self {
        Self { name, size: contents.len() as u64, hash: Hash::of(contents) }
    }
}

/// The objects of an archive, or a page of them, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listing {
    pub objects: Vec<ObjectInfo>,
    /// Damaged objects whose size and hash cannot be read.
    pub unreadable: Vec<ObjectName>,
}

/// A part of an object. The length is cut at the end of the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ByteRange {
    pub offset: u64,
    pub length: Option<u64>,
}

impl ByteRange {
    pub const ALL: Self = Self { offset: 0, length: None };

    /// How many bytes it selects of an object with this size. `None` if it begins after the end.
    pub fn length_within(self, size: u64) -> Option<u64> {
        size.checked_sub(self.offset).map(|rest| rest.min(self.length.unwrap_or(u64::MAX)))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceRequest {
    pub ticket: SignedTicket,
    pub operation: ArchiveOperation,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ArchiveOperation {
    /// `Ready`, then data from the device, then `Done`.
    Put(ObjectInfo),
    /// `Object`, data, `Done`.
    Get { name: ObjectName, range: ByteRange },
    /// `Page`s, `Done`.
    List,
    /// `Done`.
    Delete(ObjectName),
    /// `Object`, `Done`.
    Verify(ObjectName),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopyRequest {
    pub id: MoveId,
    /// That of the new copy, or of the home once the move has ended. A restore of the authority can reuse the id.
    pub generation: Generation,
    pub operation: CopyOperation,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum CopyOperation {
    /// `Page`s, `Done`.
    List,
    /// `Done`, once the seal is durable.
    Seal,
    /// For each object `Object` and its data from the offset on, unless it is no longer stored as described. Then `Done`.
    Read(Vec<(ObjectInfo, u64)>),
    /// `Object`, `Done`.
    Verify(ObjectName),
    /// From a leftover to the home: `Done`, once the home has read these objects from its disk and has no damage. After the
    /// last page, an empty one has the home compare all its files with its inventory.
    ReadBack(Vec<ObjectName>),
    /// From the home to a leftover, like `List`.
    ListLeftover,
    /// From the home to a leftover, like `Read`.
    ReadLeftover(ObjectInfo),
    /// From a leftover to the home: `Done`, once the home has fetched the objects that it lacked.
    Merge(MergeTerms),
    /// Like `List`: the objects that are known to be damaged, as they were stored. Those with an unknown hash are unreadable.
    ListDamaged,
    /// The removals that a mirror has yet to learn of: data with 32 bytes for each, `Removals`, `Done`.
    ListRemovals,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ArchiveResponse {
    /// The server waits for its disk. The client restarts its timeout.
    Working,
    /// The server has accepted an upload.
    Ready,
    Object(ObjectInfo),
    Page(Listing),
    Done,
    Refused(ArchiveRefusal),
    /// For a [`RepositoryRequest`](crate::RepositoryRequest): the size of the object, and the length of the data that follows.
    Contents {
        size: u64,
        length: u64,
    },
    /// The version of the inventory, and whether it records removals.
    Removals {
        version: u64,
        are_recorded: bool,
    },
    Compared(Comparison),
}
