//! The encoding of the domain's types on disk and between nodes: MessagePack with named fields, after a kind and a version.
//!
//! ```text
//! kind: u8 | version: u8 | MessagePack
//! ```
//!
//! The encoding of a released version never changes. A changed structure needs a new version. An optional field that is omitted
//! when unset, or a new enum variant, needs none, because existing encodings stay the same. All of these are written only once
//! the cluster has reached the feature level that introduces them. Unknown fields and versions are errors, so that an older
//! program stops instead of misreading data. Checksums are added by the storage and transport layers.

use serde::{Serialize, de::DeserializeOwned};

use crate::hash::Hash;

pub use crate::nouns::Kind;

/// A type with a [`Kind`] in the encoding.
pub trait Encoded: Serialize + DeserializeOwned {
    /// The number of the type. Never reused.
    const KIND: Kind;
    /// The version that this program writes, and the newest that it can read.
    const VERSION: u8 = 1;
}

/// Why a value could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// Written by a newer program.
    #[error("cannot read version {found} of {kind:?}: this program supports up to version {supported}. Install a newer release")]
    Newer { kind: Kind, found: u8, supported: u8 },
    /// Another kind than expected.
    #[error("expected {expected:?}, found kind {found}")]
    WrongKind { expected: Kind, found: u8 },
    /// The structure does not match the version.
    #[error("malformed {kind:?}: {detail}")]
    Malformed {
        kind: Kind,
        /// The error of the MessagePack decoder.
        detail: String,
    },
}

/// The initial capacity of a buffer. It fits most values, because growing the buffer would cost more than the encoding.
const USUAL_BYTES: usize = 768;

pub fn encode<T: Encoded>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    bytes.extend_from_slice(&[T::KIND as u8, T::VERSION]);
    write(&mut bytes, value);
    bytes
}

/// Decodes a `T`. Trailing bytes are an error.
pub fn decode<T: Encoded>(bytes: &[u8]) -> Result<T, DecodeError> {
    let malformed = |detail: String| DecodeError::Malformed { kind: T::KIND, detail };
    let [kind, version, payload @ ..] = bytes else { return Err(malformed("shorter than its header".into())) };
    if *kind != T::KIND as u8 {
        return Err(DecodeError::WrongKind { expected: T::KIND, found: *kind });
    }
    if *version > T::VERSION {
        return Err(DecodeError::Newer { kind: T::KIND, found: *version, supported: T::VERSION });
    }
    if *version == 0 {
        return Err(malformed("invalid version 0".into()));
    }
    bursar_msgpack::decode(payload).map_err(|error| malformed(error.to_string()))
}

/// Hashes the MessagePack encoding of `value`.
pub(crate) fn hash_of(value: &impl Serialize) -> Hash {
    Hash(*blake3::hash(&payload_of(value)).as_bytes())
}

/// The length of the MessagePack encoding of `value`.
pub(crate) fn encoded_len(value: &impl Serialize) -> usize {
    payload_of(value).len()
}

fn payload_of(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    write(&mut bytes, value);
    bytes
}

fn write(bytes: &mut Vec<u8>, value: &impl Serialize) {
    bursar_msgpack::encode_into(bytes, value).expect("the domain's types can be encoded");
}
