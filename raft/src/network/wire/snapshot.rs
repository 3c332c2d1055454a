//! Snapshot transfer: the sender offers a checkpoint, the receiver reports its journal head, and gets only what it lacks.
//!
//! ```text
//! sender                              receiver
//! Offer {vote, manifest}      ──>
//!                             <──     Missing {its head}         | Refused {higher vote}
//! Chunk… Records… Finish      ──>
//!                             <──     Installed {vote} | Failed {why}
//! ```
//!
//! If the head is below the floor in the manifest, the chunks of the base follow those of the state, and the records begin after
//! the floor. The floor is 0 below feature level 5, so older nodes never get a base.

use std::borrow::Cow;

use bursar_domain::Revision;
use bursar_storage::log;
use serde::{Deserialize, Serialize};

/// Messages of the sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SenderMessage<'a> {
    /// Offers a checkpoint.
    Offer {
        vote: log::Vote,
        /// The encoded manifest of the checkpoint.
        #[serde(borrow, with = "serde_bytes")]
        manifest: Cow<'a, [u8]>,
    },
    /// One chunk of the state or of the base.
    Chunk {
        /// Chunk number, from 0.
        number: u32,
        #[serde(borrow, with = "serde_bytes")]
        bytes: Cow<'a, [u8]>,
    },
    /// Some of the records that the receiver lacks, in order.
    Records(#[serde(borrow)] Vec<RecordBytes<'a>>),
    /// The end of the snapshot.
    Finish,
}

/// One journal record in its stored encoding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct RecordBytes<'a>(#[serde(borrow, with = "serde_bytes")] pub(crate) Cow<'a, [u8]>);

/// Messages of the receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReceiverMessage {
    /// Accepts the offer, and requests the records after its own head.
    Missing {
        /// The revision of its head.
        after: Revision,
    },
    /// Refuses the offer, because it follows a newer leader.
    Refused { vote: log::Vote },
    /// The snapshot is installed, or no longer needed.
    Installed {
        /// The leader that the receiver follows.
        vote: log::Vote,
    },
    /// The snapshot could not be installed.
    Failed { detail: String },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::wire::{decode, encode};

    #[test]
    fn chunks_and_records_are_encoded_as_raw_bytes() {
        let bytes = [0xff; 300];
        let messages = [
            SenderMessage::Chunk { number: 3, bytes: Cow::Borrowed(&bytes) },
            SenderMessage::Records(vec![RecordBytes(Cow::Borrowed(&bytes)), RecordBytes(Cow::Borrowed(&bytes[..7]))]),
        ];
        for message in messages {
            let encoded = encode(&message);
            assert!(encoded.len() < 400, "{} bytes", encoded.len());
            assert_eq!(decode::<SenderMessage<'_>>(&encoded), Ok(message));
        }
    }
}
