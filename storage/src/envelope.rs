//! The frame around every stored value: its kind and version, with a checksum over both and the payload.
//!
//! ```text
//! kind u8 | version u8 | CRC-32 of kind, version and payload, 4 bytes big-endian | payload
//! ```
//!
//! The checksum is verified before the version, so that a flipped bit in the version is reported as damage and not as a newer
//! format.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::{Location, StorageError};

/// The number of bytes before the payload.
pub const HEADER_BYTES: usize = 6;

/// The initial capacity of a buffer. It fits most values, because growing the buffer would cost more than the encoding.
const USUAL_BYTES: usize = 768;

/// The type of a framed value. The numbers are stored on disk: never change or reuse them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Kind {
    /// The format of a store, and the data directory that it belongs to.
    Stamp = 1,
    /// The Raft vote.
    Vote = 2,
    /// The position up to which the Raft log is known to be committed.
    Committed = 3,
    /// The position up to which the Raft log was purged.
    Purged = 4,
    /// One entry of the Raft log.
    LogEntry = 5,
    /// The membership of the Raft group.
    Membership = 6,
    /// One record of the journal.
    Record = 16,
    /// The applied position and related data.
    Applied = 17,
    /// The description of a checkpoint.
    CheckpointManifest = 18,
    /// A part of a checkpoint.
    CheckpointChunk = 19,
    /// The generation of a checkpoint in use.
    CheckpointPointer = 20,
    /// A part of the index of the journal.
    Index = 21,
}

/// Why a frame could not be opened. The caller adds where it was read from.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum OpenError {
    /// The frame is shorter than its header.
    #[error("{length} bytes are too short for a frame")]
    Truncated { length: usize },
    /// The checksum does not match the contents.
    #[error("the checksum is {found:08x}, but the contents have {computed:08x}")]
    ChecksumMismatch {
        /// As stored in the frame.
        found: u32,
        /// As computed from the contents.
        computed: u32,
    },
    /// A valid frame with a value of another kind.
    #[error("expected {expected:?} ({}), found kind {found}", *expected as u8)]
    WrongKind { expected: Kind, found: u8 },
    /// A valid frame of a version that this program does not support.
    #[error("version {found} is newer than the supported version {supported}")]
    Newer { found: u8, supported: u8 },
    /// A valid frame whose payload does not match its kind and version.
    #[error("the payload cannot be decoded: {detail}")]
    Malformed {
        /// The error of the decoder.
        detail: String,
    },
}

impl OpenError {
    /// Converts to a [`StorageError`]. `what` is the file or key space, `at` the position in it.
    pub fn at(self, what: &str, at: Location) -> StorageError {
        match self {
            OpenError::Newer { found, supported } => {
                StorageError::NewerFormat { what: format!("{what}, {at},"), found, supported }
            }
            other => StorageError::damaged(what, at, other.to_string()),
        }
    }
}

pub fn seal(kind: Kind, version: u8, payload: &[u8]) -> Bytes {
    let mut frame = Vec::with_capacity(HEADER_BYTES + payload.len());
    frame.extend_from_slice(&[kind as u8, version, 0, 0, 0, 0]);
    frame.extend_from_slice(payload);
    close(frame)
}

/// Opens a frame, and returns its version (from 1 to `supported_version`) and its payload.
///
/// # Errors
/// If the frame is truncated, damaged, of another kind, or of a newer version.
pub fn open(kind: Kind, supported_version: u8, frame: &[u8]) -> Result<(u8, &[u8]), OpenError> {
    let Some((header, payload)) = frame.split_at_checked(HEADER_BYTES) else {
        return Err(OpenError::Truncated { length: frame.len() });
    };
    let (found_kind, version) = (header[0], header[1]);
    let found = u32::from_be_bytes([header[2], header[3], header[4], header[5]]);
    let computed = checksum(found_kind, version, payload);
    if found != computed {
        return Err(OpenError::ChecksumMismatch { found, computed });
    }
    if found_kind != kind as u8 {
        return Err(OpenError::WrongKind { expected: kind, found: found_kind });
    }
    match version {
        0 => Err(OpenError::Malformed { detail: "versions start at 1".into() }),
        known if known <= supported_version => Ok((version, payload)),
        newer => Err(OpenError::Newer { found: newer, supported: supported_version }),
    }
}

/// Encodes a value as MessagePack with named fields in a frame.
///
/// The types of this workspace contain nothing that MessagePack does not support, so this cannot fail.
pub fn pack<T: Serialize>(kind: Kind, version: u8, value: &T) -> Bytes {
    let mut frame = Vec::with_capacity(USUAL_BYTES);
    frame.extend_from_slice(&[kind as u8, version, 0, 0, 0, 0]);
    bursar_msgpack::encode_into(&mut frame, value).expect("encoding into memory cannot fail");
    close(frame)
}

/// Decodes a frame of [`pack`]. All versions from 1 to `supported_version` must have the same structure.
///
/// # Errors
/// Like [`open`], and if the payload is not exactly one value of the type.
pub fn unpack<'a, T: Deserialize<'a>>(kind: Kind, supported_version: u8, frame: &'a [u8]) -> Result<T, OpenError> {
    let (_, payload) = open(kind, supported_version, frame)?;
    bursar_msgpack::decode(payload).map_err(|error| OpenError::Malformed { detail: error.to_string() })
}

/// Inserts the checksum into an otherwise complete frame.
fn close(mut frame: Vec<u8>) -> Bytes {
    let checksum = checksum(frame[0], frame[1], &frame[HEADER_BYTES..]);
    frame[2..HEADER_BYTES].copy_from_slice(&checksum.to_be_bytes());
    Bytes::from(frame)
}

fn checksum(kind: u8, version: u8, payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&[kind, version]);
    hasher.update(payload);
    hasher.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_has_a_fixed_layout() {
        let frame = seal(Kind::Vote, 1, b"123456789");
        assert_eq!(frame[..2], [2, 1]);
        assert_eq!(frame[2..6], crc32fast::hash(b"\x02\x01123456789").to_be_bytes());
        assert_eq!(&frame[6..], b"123456789");
        assert_eq!(open(Kind::Vote, 1, &frame), Ok((1, b"123456789".as_slice())));
    }

    #[test]
    fn flipped_bit_is_a_checksum_mismatch() {
        let frame = seal(Kind::LogEntry, 1, b"an entry").to_vec();
        for bit in 0..frame.len() * 8 {
            let mut flipped = frame.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let error = open(Kind::LogEntry, 1, &flipped).expect_err("a bit is flipped");
            assert!(matches!(error, OpenError::ChecksumMismatch { .. }), "bit {bit}: {error}");
        }
    }

    #[test]
    fn truncated_frame_is_rejected() {
        let frame = seal(Kind::LogEntry, 1, b"an entry");
        for length in 0..frame.len() {
            assert!(open(Kind::LogEntry, 1, &frame[..length]).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn other_kinds_and_newer_versions_are_distinguished() {
        let frame = seal(Kind::Vote, 3, b"");
        assert_eq!(open(Kind::Vote, 3, &frame), Ok((3, b"".as_slice())));
        assert_eq!(open(Kind::Vote, 2, &frame), Err(OpenError::Newer { found: 3, supported: 2 }));
        assert_eq!(open(Kind::Purged, 3, &frame), Err(OpenError::WrongKind { expected: Kind::Purged, found: 2 }));
        assert!(!OpenError::Newer { found: 3, supported: 2 }.at("the log", Location::Key("vote")).is_damage());
        assert!(OpenError::Truncated { length: 1 }.at("the log", Location::Key("vote")).is_damage());
    }

    #[test]
    fn payload_is_exactly_one_value() {
        let frame = pack(Kind::Committed, 1, &(7_u64, "seven"));
        assert_eq!(unpack::<(u64, &str)>(Kind::Committed, 1, &frame), Ok((7, "seven")));
        let payload = &frame[HEADER_BYTES..];
        for extra in [0x00, 0x91, 0xc1, 0xc2, 0xd9, 0xff] {
            let longer = seal(Kind::Committed, 1, &[payload, &[extra]].concat());
            let outcome = unpack::<(u64, &str)>(Kind::Committed, 1, &longer);
            assert!(matches!(outcome, Err(OpenError::Malformed { .. })), "{extra:02x}: {outcome:?}");
        }
    }
}
