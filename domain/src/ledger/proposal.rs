//! Submissions and proposals, the input of the replicated state machine.

use serde::{Deserialize, Serialize};

use crate::{
    actor::Actor,
    cursor::{Cursor, Revision},
    encoding::{DecodeError, Encoded, Kind, decode, encode},
    hash::Hash,
    nouns::{Command, ObjectRef},
    request_id::RequestId,
    time::Timestamp,
};

/// The revision of an object that the caller expects (`If-Match`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpectedRevision {
    pub object: ObjectRef,
    /// The revision that the caller read.
    pub at: Cursor,
}

/// A command with everything else that the decision needs, except for the time. The node that receives the request encodes it
/// once, and forwards and stores it in this form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Submission {
    pub actor: Actor,
    /// Identifies the actor's request.
    pub request: RequestId,
    /// The hash of the original request. Distinguishes a retry from another request with the same id.
    pub fingerprint: Hash,
    pub expected: Option<ExpectedRevision>,
    /// For background tasks: the revision of the state on which the plan is based.
    pub planned_on: Option<Revision>,
    pub command: Command,
}

impl Encoded for Submission {
    const KIND: Kind = Kind::Submission;
}

/// A submission with the leader's timestamp: the content of a Raft log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The leader's time.
    pub time: Timestamp,
    pub submission: Submission,
}

const TIME_BYTES: usize = 8;

impl Proposal {
    /// Adds the time to an encoded submission without decoding it: 8 bytes big-endian, followed by the submission.
    pub fn stamp(time: Timestamp, submission: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(TIME_BYTES + submission.len());
        bytes.extend_from_slice(&time.0.to_be_bytes());
        bytes.extend_from_slice(submission);
        bytes
    }

    /// Encodes like [`Proposal::stamp`].
    pub fn encode(&self) -> Vec<u8> {
        Self::stamp(self.time, &encode(&self.submission))
    }

    /// Decodes the result of [`Proposal::stamp`].
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (time, submission) = bytes
            .split_first_chunk::<TIME_BYTES>()
            .ok_or_else(|| DecodeError::Malformed { kind: Kind::Submission, detail: "shorter than its timestamp".into() })?;
        Ok(Self { time: Timestamp(u64::from_be_bytes(*time)), submission: decode(submission)? })
    }
}
