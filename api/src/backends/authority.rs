//! The interface between the API and the consensus layer: implemented by a cluster node, and by an in-memory state in tests.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use bursar_backup::Source;
pub use bursar_domain::plan::membership::MissingQuorum;
use bursar_domain::{AuthorityNodeId, LedgerTime, Revision, State, Submission};
pub use bursar_raft::{
    Applied, Consistency, Counters, LeaderStatus, Minute, NodeStatus, PeerStatus, RaftRole, ReadError, RequestOutcome,
    SubmitError, TransferError, Unavailability,
};
pub use bursar_storage::ledger::{BelowFloor, JournalIndex, StateAtError};
use bytes::Bytes;
use tokio::{sync::watch, time::Instant};

/// Submits commands and reads the state. Every call returns by its deadline.
#[async_trait]
pub trait Authority: Send + Sync + 'static {
    /// Submits a command to the leader, and returns once its outcome can be read on this node.
    async fn submit(&self, submission: Submission, deadline: Instant) -> Result<Applied, SubmitError>;

    /// A version of the state, linearizable or local, with at least the revision `at_least`.
    async fn read(
        &self,
        consistency: Consistency,
        at_least: Option<Revision>,
        deadline: Instant,
    ) -> Result<Arc<State>, ReadError>;

    /// The local version of the state, without waiting.
    fn latest(&self) -> Arc<State>;

    /// Reports the last revision that can be read from the local journal. It never decreases.
    fn revisions(&self) -> watch::Receiver<Revision>;

    /// The local journal contains the records after this revision.
    fn floor(&self) -> Revision;

    /// Encoded records after `after` up to `upto`, in order. Returns at least one if there is any, and about `bytes_max` bytes at
    /// most.
    async fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Bytes>, JournalError>;

    /// The index of the local journal. Without one, searches read all events, and events have the current names.
    fn journal_index(&self) -> Option<JournalIndex> {
        None
    }

    /// The state at `revision`, if the local journal covers it. This may take a long time.
    async fn state_at(&self, revision: Revision) -> Result<Arc<State>, StateAtError>;

    /// The retained history, for a backup. It is not deleted while the result exists.
    fn backup_source(&self) -> Box<dyn Source>;

    /// The leader, as far as this node knows.
    fn leader(&self) -> Option<AuthorityNodeId>;

    fn time(&self) -> LedgerTime;

    fn status(&self) -> NodeStatus;

    /// Asks the leader for its view of the members. Fails if the leader runs a version that does not support this.
    async fn leader_status(&self, deadline: Instant) -> Result<LeaderStatus, ReadError>;

    /// Counters since the node started.
    fn counters(&self) -> Counters;

    /// The measurements of each minute of the last hour.
    fn activity(&self) -> Vec<Minute> {
        Vec::new()
    }

    /// Asks the leader whether an authority node can be removed. Returns the shortage if too few of the remaining voters are
    /// reachable.
    async fn check_removal(&self, node: AuthorityNodeId, deadline: Instant) -> Result<Option<MissingQuorum>, ReadError>;

    /// The voters that respond to the leader, including the leader itself.
    async fn responding_nodes(&self, deadline: Instant) -> Result<BTreeSet<AuthorityNodeId>, ReadError>;

    /// Transfers the leadership to `to`, or to the most suitable voter, and returns the new leader.
    async fn transfer_leadership(&self, to: Option<AuthorityNodeId>, deadline: Instant)
    -> Result<AuthorityNodeId, TransferError>;
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot read the journal: {0}")]
pub struct JournalError(pub String);
