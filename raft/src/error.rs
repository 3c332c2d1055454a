//! Errors of a node's public API.

use bursar_domain::{AuthorityNodeId, Revision};

use crate::stop::StopReason;

/// Why a node did not start, or did not found a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    #[error("invalid consensus configuration: {0}")]
    Config(String),
    /// The storage failed, or its content is not usable.
    #[error("cannot start the Raft core: {0}")]
    Core(String),
    /// The stored state has a level that this program does not support.
    #[error("{0}")]
    Outdated(StopReason),
    /// A cluster can be founded only on an empty log.
    #[error("this node already has a log and cannot found a cluster. Start it with `bursar authority run`")]
    NotEmpty,
}

/// Why a submission has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// It was not decided by the deadline.
    #[error("{reason} (waited {waited_ms} ms); {fate}")]
    Unavailable {
        waited_ms: u64,
        /// The last cause of failure.
        reason: Unavailability,
        /// Whether the submission may have been applied.
        fate: RequestOutcome,
    },
    /// Too many submissions are pending. Nothing was applied.
    #[error("too many pending changes. Retry in {retry_after_ms} ms")]
    Overloaded { retry_after_ms: u64 },
    /// The submission exceeds the maximum size. Nothing was applied.
    #[error("the change has {bytes} bytes, the maximum is {bytes_max}")]
    TooLarge { bytes: u64, bytes_max: u64 },
    #[error("the node has stopped")]
    Stopped {
        /// Whether the submission may have been applied.
        fate: RequestOutcome,
    },
}

/// Why a cluster cannot decide or answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailability {
    #[error("no leader")]
    NoLeader,
    #[error("no quorum: the leader cannot reach a majority of the voters")]
    NoQuorum,
    /// This node cannot reach the leader.
    #[error("the leader is unreachable")]
    LeaderUnreachable,
    /// One of the two cannot decode the other's messages. Retrying does not help.
    #[error("this node and the leader run incompatible versions")]
    NotUnderstood,
    /// This node lacks entries that the leader has committed.
    #[error("this node is catching up")]
    Recovering,
}

/// Whether a failed request may have been executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestOutcome {
    /// It was certainly not executed.
    #[error("the request was not executed")]
    NotDone,
    /// It may have been executed, or may still be. To find out, repeat a submission with the same request id; after a leadership
    /// transfer, check which node leads.
    #[error("the request may have been executed")]
    Unknown,
}

/// Why a read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The state could not be confirmed as the newest one by the deadline.
    #[error("{reason} (waited {waited_ms} ms)")]
    Unavailable {
        waited_ms: u64,
        /// The last cause of failure.
        reason: Unavailability,
    },
    /// This node has not reached the requested revision.
    #[error("this node is at revision {at} after {waited_ms} ms, the request needs revision {asked}")]
    Behind { asked: Revision, at: Revision, waited_ms: u64 },
    #[error("the node has stopped")]
    Stopped,
}

/// Why the leadership was not transferred.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// The target does not vote.
    #[error("cannot transfer the leadership to {node}: it is not a voter")]
    NotAVoter { node: AuthorityNodeId },
    /// The target votes, but does not respond to the leader or has not caught up.
    #[error("cannot transfer the leadership to {node}: it does not respond to the leader, or has not caught up")]
    Silent { node: AuthorityNodeId },
    #[error("cannot transfer the leadership: there is no other voter")]
    NoOtherVoter,
    /// The transfer did not complete by the deadline.
    #[error("{reason} (waited {waited_ms} ms); {fate}")]
    Unavailable {
        waited_ms: u64,
        /// The last cause of failure.
        reason: Unavailability,
        /// Whether the leadership may have been transferred.
        fate: RequestOutcome,
    },
    #[error("the node has stopped")]
    Stopped {
        /// Whether the leadership may have been transferred.
        fate: RequestOutcome,
    },
}
