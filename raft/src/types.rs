//! The type configuration of openraft, and short names for its types.

use std::fmt;

use bursar_domain::{Outcome, Revision};
use bursar_storage::log::Member;
use bytes::Bytes;
use openraft::{alias, impls::leader_id_std};

use crate::state_machine::StateMachine;

openraft::declare_raft_types!(
    /// With the standard leader id a term has at most one leader, as in the Raft paper.
    pub TypeConfig:
        D = ProposalBytes,
        R = Option<Applied>,
        NodeId = u64,
        Node = Member,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = crate::runtime::Runtime,
);

/// The Raft core with our state machine.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
/// The term and leader that a node has voted for or follows.
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type Entry = alias::EntryOf<TypeConfig>;
/// The voters and learners.
pub(crate) type Membership = openraft::Membership<u64, Member>;
/// A membership and the log entry that set it.
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// The position and membership of a snapshot.
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
/// The status reported by the Raft core.
pub(crate) type Metrics = openraft::RaftMetrics<TypeConfig>;
pub(crate) type MetricsReceiver = alias::WatchReceiverOf<TypeConfig, Metrics>;
/// The metrics that concern the leadership.
pub(crate) type Roles = openraft::metrics::RaftServerMetrics<TypeConfig>;
pub(crate) type RolesReceiver = alias::WatchReceiverOf<TypeConfig, Roles>;

/// An encoded proposal. openraft treats it as opaque; clones share the bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct ProposalBytes(pub Bytes);

impl fmt::Display for ProposalBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a proposal of {} bytes", self.0.len())
    }
}

impl fmt::Debug for ProposalBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The outcome of a proposal. Entries without a proposal have none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The outcome for the caller.
    pub outcome: Outcome,
    /// The revision from which on the outcome is visible.
    pub revision: Revision,
    /// Whether this is the recorded outcome of an earlier, identical request.
    pub repeated: bool,
}
