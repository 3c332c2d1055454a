//! A node of a cluster as the API's authority.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use bursar_backup::{Source, WriteError};
use bursar_domain::{AuthorityNodeId, LedgerTime, Revision, State, Submission};
use bursar_raft::{Node, NodeHistory};
use bytes::Bytes;
use tokio::{sync::watch, time::Instant};

use crate::backends::authority::{
    Applied, Authority, Consistency, Counters, JournalError, JournalIndex, LeaderStatus, Minute, MissingQuorum, NodeStatus,
    ReadError, StateAtError, SubmitError, TransferError,
};

#[async_trait]
impl Authority for Node {
    async fn submit(&self, submission: Submission, deadline: Instant) -> Result<Applied, SubmitError> {
        Self::submit(self, submission, deadline).await
    }

    async fn read(
        &self,
        consistency: Consistency,
        at_least: Option<Revision>,
        deadline: Instant,
    ) -> Result<Arc<State>, ReadError> {
        Self::read(self, consistency, at_least, deadline).await
    }

    fn latest(&self) -> Arc<State> {
        Self::latest(self)
    }

    fn revisions(&self) -> watch::Receiver<Revision> {
        Self::revisions(self)
    }

    fn floor(&self) -> Revision {
        self.journal().floor()
    }

    async fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Bytes>, JournalError> {
        let records = Self::records(self, after, upto, bytes_max).await.map_err(|error| JournalError(error.to_string()))?;
        Ok(records.into_iter().map(|record| record.bytes).collect())
    }

    fn journal_index(&self) -> Option<JournalIndex> {
        Some(self.journal().index())
    }

    async fn state_at(&self, revision: Revision) -> Result<Arc<State>, StateAtError> {
        Self::state_at(self, revision).await.map(Arc::new)
    }

    fn backup_source(&self) -> Box<dyn Source> {
        Box::new(BackupSource(self.history()))
    }

    fn leader(&self) -> Option<AuthorityNodeId> {
        Self::leader(self)
    }

    fn time(&self) -> LedgerTime {
        Self::time(self)
    }

    fn status(&self) -> NodeStatus {
        Self::status(self)
    }

    async fn leader_status(&self, deadline: Instant) -> Result<LeaderStatus, ReadError> {
        Self::leader_status(self, deadline).await
    }

    fn counters(&self) -> Counters {
        Self::counters(self)
    }

    fn activity(&self) -> Vec<Minute> {
        Self::activity(self)
    }

    async fn check_removal(&self, node: AuthorityNodeId, deadline: Instant) -> Result<Option<MissingQuorum>, ReadError> {
        Self::check_removal(self, node, deadline).await
    }

    async fn responding_nodes(&self, deadline: Instant) -> Result<BTreeSet<AuthorityNodeId>, ReadError> {
        Self::responding_nodes(self, deadline).await
    }

    async fn transfer_leadership(
        &self,
        to: Option<AuthorityNodeId>,
        deadline: Instant,
    ) -> Result<AuthorityNodeId, TransferError> {
        Self::transfer_leadership(self, to, deadline).await
    }
}

struct BackupSource(NodeHistory);

impl Source for BackupSource {
    fn floor(&self) -> Revision {
        self.0.floor()
    }

    fn base_items(&self, page: u32) -> Result<Vec<Vec<u8>>, WriteError> {
        self.0.base_items(page).map_err(|error| WriteError::Journal(error.to_string()))
    }

    fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Vec<u8>>, WriteError> {
        let records = self.0.records(after, upto, bytes_max).map_err(|error| WriteError::Journal(error.to_string()))?;
        Ok(records.into_iter().map(|record| record.bytes.into()).collect())
    }
}
