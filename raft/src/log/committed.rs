//! Reads committed entries for the state machine, a megabyte at a time.
//!
//! The core collects all entries of a commit before it applies the first one. One commit can cover the whole log: a follower that
//! a restarted leader needs for its quorum learns of no commit until it has caught up. So the core gets placeholders, which are
//! entries without their proposals, and the state machine exchanges each one for its entry.

use std::{collections::VecDeque, io, ops::Range};

use bytes::Bytes;
use openraft::EntryPayload;

use crate::{
    log::store::LogStore,
    types::{Entry, LogId, ProposalBytes},
};

/// Maximum bytes of entries that are read at a time; a single entry may be larger.
const READ_BYTES_MAX: u64 = 1 << 20;

/// The core builds its responses from the log IDs and the memberships, so these stay. An empty proposal is invalid: a state machine
/// that applied a placeholder would stop.
pub(super) async fn placeholders(store: &LogStore, range: Range<u64>) -> io::Result<Vec<Entry>> {
    let mut placeholders = Vec::new();
    let mut next = range.start;
    loop {
        let piece = store.read(next, range.end, READ_BYTES_MAX)?;
        next = piece.last().map_or(range.end, |last| last.log_id.index + 1);
        for mut entry in piece {
            if let EntryPayload::Normal(proposal) = &mut entry.payload {
                *proposal = ProposalBytes(Bytes::new());
            }
            placeholders.push(entry);
        }
        if next >= range.end {
            return Ok(placeholders);
        }
        tokio::task::yield_now().await;
    }
}

pub(crate) struct CommittedEntries {
    store: LogStore,
    /// The entries after the one that was taken last. They are committed, so they cannot change.
    read_ahead: VecDeque<Entry>,
}

impl CommittedEntries {
    pub(super) fn new(store: LogStore) -> Self {
        Self { store, read_ahead: VecDeque::new() }
    }

    /// Returns the entry `id`, which must be committed.
    pub(crate) fn take(&mut self, id: LogId) -> io::Result<Entry> {
        let is_wanted = |entry: &Entry| entry.log_id == id;
        if !self.read_ahead.front().is_some_and(is_wanted) {
            let last = self.store.committed_index().unwrap_or(0).max(id.index);
            self.read_ahead = self.store.read(id.index, last + 1, READ_BYTES_MAX)?.into();
        }
        let entry = self.read_ahead.pop_front().filter(is_wanted);
        entry.ok_or_else(|| io::Error::other(format!("cannot apply log entry {}: the log does not have it", id.index)))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bursar_domain::StoreId;
    use bursar_net::{Blocking, ThreadBlocking};
    use bursar_storage::{
        engine::MemoryEngine,
        log::{LogPosition, RaftLog},
    };
    use futures_util::TryStreamExt;
    use openraft::{
        RaftLogReader,
        storage::{RaftLogStorage, RaftLogStorageExt},
    };

    use super::*;
    use crate::{convert, stop::StopSignal, types::Membership};

    const PROPOSAL_BYTES: usize = 100 << 10;

    fn entry(term: u64, index: u64) -> Entry {
        let proposal = ProposalBytes(vec![index.to_le_bytes()[0]; PROPOSAL_BYTES].into());
        Entry { log_id: convert::log_id(LogPosition { term, index }), payload: EntryPayload::Normal(proposal) }
    }

    fn proposal_bytes<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> usize {
        let size = |entry: &Entry| match &entry.payload {
            EntryPayload::Normal(proposal) => proposal.0.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        };
        entries.into_iter().map(size).sum()
    }

    /// A log with the entries 0 to 99 of term 1.
    async fn log_committed_up_to(index: u64) -> LogStore {
        let engine = Arc::new(MemoryEngine::new());
        let store_id = StoreId([1; 16]);
        RaftLog::create(engine.as_ref(), store_id).expect("an empty engine");
        let log = RaftLog::open(engine, store_id, ThreadBlocking.worker("raft-log"), 0).expect("a log");
        let mut store = LogStore::new(1, log, StopSignal::default());
        store.blocking_append((0..100).map(|index| entry(1, index))).await.expect("they are stored");
        store.save_committed(Some(entry(1, index).log_id)).await.expect("it is stored");
        store
    }

    #[tokio::test]
    async fn commit_of_a_long_backlog_is_read_in_pieces() {
        let mut store = log_committed_up_to(99).await;
        let mut committed = store.defer_reads();

        let collected: Vec<Entry> = store.entries_stream(0..100).await.try_collect().await.expect("no error");

        assert_eq!(collected.len(), 100);
        assert_eq!(proposal_bytes(&collected), 0);
        for (index, placeholder) in (0..).zip(collected) {
            assert_eq!(committed.take(placeholder.log_id).expect("the entry"), entry(1, index));
            assert!(proposal_bytes(&committed.read_ahead) as u64 <= READ_BYTES_MAX);
        }
    }

    #[tokio::test]
    async fn placeholder_keeps_the_membership() {
        let mut store = log_committed_up_to(99).await;
        let change = Entry { payload: EntryPayload::Membership(Membership::default()), ..entry(2, 100) };
        store.blocking_append([change.clone()]).await.expect("it is stored");

        assert_eq!(placeholders(&store, 100..101).await.expect("no error"), [change]);
    }

    #[tokio::test]
    async fn entries_that_can_still_change_are_not_read_ahead() {
        let mut store = log_committed_up_to(0).await;
        let mut committed = store.defer_reads();
        let first = committed.take(entry(1, 0).log_id).expect("the entry");

        store.truncate_after(Some(first.log_id)).await.expect("it is truncated");
        store.blocking_append([entry(2, 1)]).await.expect("it is stored");
        store.save_committed(Some(entry(2, 1).log_id)).await.expect("it is stored");

        assert_eq!(committed.take(entry(2, 1).log_id).expect("the entry"), entry(2, 1));
    }

    #[tokio::test]
    async fn purged_entry_is_not_replaced_by_a_later_one() {
        let mut store = log_committed_up_to(99).await;
        let mut committed = store.defer_reads();

        store.purge(entry(1, 10).log_id).await.expect("it is purged");

        let error = committed.take(entry(1, 10).log_id).expect_err("the entry is gone");
        assert_eq!(error.to_string(), "cannot apply log entry 10: the log does not have it");
    }
}
