//! Requests that are forwarded to the leader: submissions, read index requests, leadership transfers, relayed messages, status
//! requests, and checks before removals and upgrades. Any node also answers requests for its wall clock and its report.
//!
//! A node never forwards a forwarded request. It answers [`ForwardResponse::NotLeader`], and the caller searches for the leader
//! again.

use std::{borrow::Cow, collections::BTreeSet};

use bursar_domain::{AuthorityNodeId, Outcome, Revision};
use serde::{Deserialize, Serialize};

use crate::node::{monitor::NodeReport, status::LeaderStatus};

/// Requests on the forward lane. Those that may take long include how long the caller waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum ForwardRequest<'a> {
    /// Decides a submission.
    Submit {
        /// How long the caller waits, in milliseconds.
        remaining_ms: u64,
        /// The encoded submission, as the calling node received it.
        #[serde(borrow, with = "serde_bytes")]
        submission: Cow<'a, [u8]>,
    },
    /// Decides several submissions. Sent from feature level 6 on.
    SubmitAll {
        remaining_ms: u64,
        #[serde(borrow)]
        submissions: Vec<&'a serde_bytes::Bytes>,
    },
    /// Requests the read index: the last entry that must be applied before a linearizable read.
    ReadIndex { remaining_ms: u64 },
    /// Reads the wall clock.
    WallClock,
    /// Transfers the leadership.
    TransferLeadership {
        /// The target. If it is `None`, the leader chooses one.
        to: Option<u64>,
        remaining_ms: u64,
    },
    /// Relays a message to the leader.
    Relay {
        remaining_ms: u64,
        /// Interpreted by [`crate::LeaderRpc`].
        #[serde(borrow, with = "serde_bytes")]
        message: Cow<'a, [u8]>,
    },
    /// Checks whether a node can be removed.
    CheckRemoval { node: AuthorityNodeId, remaining_ms: u64 },
    /// Finds the voters that respond to the leader. Sent from feature level 3 on.
    RespondingNodes { remaining_ms: u64 },
    /// Reads the leader's view of the members. Older versions answer [`ForwardResponse::NotUnderstood`].
    LeaderStatus,
    /// Reads what the node observes. Sent to nodes that support feature level 6.
    Report,
}

/// Answers on the forward lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum ForwardResponse {
    /// The submission was decided.
    Decided {
        /// The outcome for the caller.
        outcome: Outcome,
        /// The revision from which on the outcome is visible.
        revision: Revision,
        /// Whether this is the recorded outcome of an earlier, identical request.
        repeated: bool,
    },
    /// The responses to several submissions, in their order.
    All { responses: Vec<Self> },
    /// The read index.
    ReadAt { index: u64 },
    /// The wall clock, which may be wrong.
    WallClock {
        /// Milliseconds since 1970-01-01T00:00:00Z.
        unix_ms: u64,
    },
    /// The leader's answer to a relayed message.
    Relayed {
        /// Interpreted by the caller.
        #[serde(with = "serde_bytes")]
        message: Vec<u8>,
    },
    /// The node can be removed.
    Removable,
    /// Too few of the remaining voters respond.
    TooFewVoters {
        /// The voters that would remain.
        voters: BTreeSet<AuthorityNodeId>,
        /// Those of them that do not respond.
        silent: BTreeSet<AuthorityNodeId>,
    },
    /// The voters that respond, including the leader.
    Responding { nodes: BTreeSet<AuthorityNodeId> },
    /// The leader's view of the members.
    LeaderStatus { status: LeaderStatus },
    /// What the node observes.
    Report { report: NodeReport },
    /// The leadership was transferred.
    #[serde(rename = "handed_over")]
    LeadershipTransferred {
        /// The new leader.
        to: u64,
    },
    /// The target does not vote.
    NotAVoter { node: u64 },
    /// The target votes but does not respond.
    Silent { node: u64 },
    /// There is no other voter, so the leadership cannot be transferred.
    #[serde(rename = "nobody_else")]
    NoOtherVoter,
    /// The node cannot decode the request, or does not accept its submission from the caller. Nothing was applied.
    NotUnderstood,
    /// This node does not lead. Nothing was applied.
    NotLeader {
        /// The leader, if known.
        leader: Option<u64>,
    },
    /// This node leads, but no quorum has confirmed it recently. Nothing was applied.
    NoQuorum,
    /// Too many proposals are pending. Nothing was applied.
    Overloaded { retry_after_ms: u64 },
    /// The submission exceeds the maximum size. Nothing was applied.
    TooLarge { bytes: u64, bytes_max: u64 },
    /// The deadline passed, or the leadership was lost, before the outcome was known. The request may still be executed.
    Unknown,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::wire::{decode, encode};

    #[test]
    fn submission_is_sent_unchanged() {
        let submission = b"\x01\x01submission".as_slice();
        let request = ForwardRequest::Submit { remaining_ms: 1_500, submission: Cow::Borrowed(submission) };
        let encoded = encode(&request);
        assert!(encoded.windows(submission.len()).any(|window| window == submission));
        assert_eq!(decode::<ForwardRequest<'_>>(&encoded), Ok(request));
    }
}
