//! Messages between nodes: our own types, each preceded by the protocol version.
//!
//! ```text
//! version: u8 | MessagePack with named fields
//! ```
//!
//! openraft's messages are converted to these types and back ([`append`], [`vote`], [`snapshot`]), so that a new version of
//! openraft does not change the protocol. Large byte fields are borrowed from the received frame.

pub(crate) mod append;
#[cfg(test)]
mod corpus;
pub(crate) mod forward;
pub(crate) mod snapshot;
pub(crate) mod vote;

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The protocol version of this program.
const VERSION: u8 = 1;
/// Initial buffer size, enough for most messages. Growing the buffer step by step would cost more than the encoding.
const INITIAL_BYTES: usize = 768;

/// Why a message cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WireError {
    #[error("a message has protocol version {found}, this node supports {VERSION}. Upgrade the older of the two nodes")]
    UnknownVersion { found: u8 },
    #[error("cannot decode a message: {detail}")]
    Malformed { detail: String },
}

/// Encodes a message. Our messages use only what MessagePack supports, so encoding cannot fail.
pub(crate) fn encode<T: Serialize>(message: &T) -> Bytes {
    let mut bytes = Vec::with_capacity(INITIAL_BYTES);
    bytes.push(VERSION);
    bursar_msgpack::encode_into(&mut bytes, message).expect("a message can be encoded");
    bytes.into()
}

/// Decodes a message that spans all of `bytes`.
pub(crate) fn decode<'b, T: Deserialize<'b>>(bytes: &'b [u8]) -> Result<T, WireError> {
    let malformed = |detail: String| WireError::Malformed { detail };
    let Some((version, payload)) = bytes.split_first() else { return Err(malformed("the message is empty".into())) };
    if *version != VERSION {
        return Err(WireError::UnknownVersion { found: *version });
    }
    bursar_msgpack::decode(payload).map_err(|error| malformed(error.to_string()))
}

/// Milliseconds until `deadline`. Nodes send durations, because their clocks have no common start.
pub(crate) fn remaining_ms(deadline: Instant) -> u64 {
    let remaining = deadline.saturating_duration_since(Instant::now());
    u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX)
}

/// The deadline of a caller that waits for `remaining_ms`, at most an hour from now.
pub(crate) fn deadline_in(remaining_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(remaining_ms).min(Duration::from_secs(3_600))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decode_accepts_exactly_one_message_of_this_version() {
        let bytes = encode(&(7_u64, "seven"));
        assert_eq!(decode::<(u64, &str)>(&bytes), Ok((7, "seven")));
        assert!(matches!(decode::<(u64, &str)>(&[&bytes[..], &[0]].concat()), Err(WireError::Malformed { .. })));
        assert!(matches!(decode::<(u64, &str)>(&bytes[..4]), Err(WireError::Malformed { .. })));
        assert!(matches!(decode::<(u64, &str)>(b""), Err(WireError::Malformed { .. })));
        let newer = [&[VERSION + 1], &bytes[1..]].concat();
        assert_eq!(decode::<(u64, &str)>(&newer), Err(WireError::UnknownVersion { found: VERSION + 1 }));
    }
}
