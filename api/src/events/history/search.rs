//! The backward search of the journal for one page.

use std::cmp::Reverse;

use bursar_domain::{Record, Revision, State, encoding::decode};
use bursar_storage::ledger::Selected;
use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use crate::{
    api::Service,
    auth::authentication::Caller,
    backends::authority::{JournalError, JournalIndex},
    events::EventFilter,
    http::failure::Failure,
};

/// The records in the first chunk. Most pages need few, so chunks start small and grow.
const CHUNK_RECORDS_FIRST: u64 = 64;
/// A chunk is decoded without yielding to other tasks, so it must take only a few milliseconds.
const CHUNK_RECORDS_MAX: u64 = 1_024;
const CHUNK_BYTES_MAX: usize = 512 << 10;
/// The size of the records that a request searches.
const SEARCHED_BYTES_MAX: usize = 32 << 20;
/// The size of the records on a page.
const PAGE_BYTES_MAX: usize = 1 << 20;

pub(super) struct Search<'s> {
    service: &'s Service,
    caller: Caller,
    state: &'s State,
    filter: &'s EventFilter,
    limit: usize,
    /// The newest record that has not been searched.
    next: Revision,
    chunk_records: u64,
    records_left: u64,
    searched_bytes: usize,
    found: Vec<Record>,
    page_bytes: usize,
}

impl<'s> Search<'s> {
    pub(super) fn new(
        service: &'s Service,
        caller: Caller,
        state: &'s State,
        filter: &'s EventFilter,
        until: Revision,
        limit: usize,
    ) -> Self {
        Self {
            service,
            caller,
            state,
            filter,
            limit,
            next: until,
            chunk_records: CHUNK_RECORDS_FIRST,
            records_left: service.config.history_records_max,
            searched_bytes: 0,
            found: Vec::new(),
            page_bytes: 0,
        }
    }

    /// The matching records, newest first, and where the next page begins.
    pub(super) async fn run(mut self) -> Result<(Vec<Record>, Option<Revision>), Failure> {
        let (service, started) = (self.service, Instant::now());
        // The rest of the time is for the response.
        let deadline = started + self.caller.deadline.saturating_duration_since(started) * 3 / 4;
        while self.remaining() > 0 && !self.is_page_full() && !self.is_exhausted() && Instant::now() < deadline {
            // One permit for each chunk, so that a long search does not delay event streams.
            let Ok(_permit) = timeout_at(deadline, service.decisions.permit()).await else { break };
            if let Some(Selected { records, is_complete }) = self.read_selected().await? {
                if self.search(records.iter().map(|record| &record.bytes))? && is_complete {
                    self.next = Revision::ZERO;
                }
            } else {
                let chunk = self.read_chunk().await?;
                self.search(chunk.iter().rev())?;
            }
        }
        let next = (self.remaining() > 0).then_some(self.next);
        Ok((self.found, next))
    }

    /// The number of retained records that may still match. The floor can be raised at any time.
    fn remaining(&self) -> u64 {
        self.next.0.saturating_sub(self.service.floor(self.state).0)
    }

    fn is_page_full(&self) -> bool {
        self.found.len() >= self.limit || self.page_bytes >= PAGE_BYTES_MAX
    }

    fn is_exhausted(&self) -> bool {
        self.records_left == 0 || self.searched_bytes >= SEARCHED_BYTES_MAX
    }

    /// The records up to `next` that may match. `None` if the index cannot tell.
    async fn read_selected(&mut self) -> Result<Option<Selected>, JournalError> {
        let Some(selections) = self.filter.selections() else { return Ok(None) };
        let (next, count) = (self.next, self.chunk_records.min(self.records_left) as usize);
        let select =
            move |index: JournalIndex| selections.iter().map(|it| index.select(*it, next, count, CHUNK_BYTES_MAX)).collect();
        let parts: Option<Vec<Selected>> = self.service.read_index(select).await?.flatten();
        let selected = parts.map(|parts| merged(parts, count));
        if selected.is_some() {
            self.chunk_records = (self.chunk_records * 2).min(CHUNK_RECORDS_MAX);
        }
        Ok(selected)
    }

    /// Consecutive records that end with `next`. Empty if the read must be repeated with fewer records.
    async fn read_chunk(&mut self) -> Result<Vec<Bytes>, JournalError> {
        let count = self.chunk_records.min(self.remaining()).min(self.records_left);
        let after = Revision(self.next.0 - count);
        let chunk = self.service.authority.records(after, self.next, CHUNK_BYTES_MAX).await?;
        if chunk.len() as u64 == count {
            if chunk.iter().map(Bytes::len).sum::<usize>() <= CHUNK_BYTES_MAX / 2 {
                self.chunk_records = (self.chunk_records * 2).min(CHUNK_RECORDS_MAX);
            }
            return Ok(chunk);
        }
        if !chunk.is_empty() {
            // The journal is read forwards, so the size limit has cut off the newest records.
            self.chunk_records = count / 2;
        } else if after >= self.service.authority.floor() {
            return Err(JournalError(format!("revision {} is missing", after.next())));
        }
        Ok(Vec::new())
    }

    /// Returns whether all records were searched before the page was full.
    fn search<'r>(&mut self, newest_first: impl Iterator<Item = &'r Bytes>) -> Result<bool, JournalError> {
        let (filter, state) = (self.filter, self.state);
        let admits = filter.for_caller(self.caller, state);
        for bytes in newest_first {
            if self.is_page_full() {
                return Ok(false);
            }
            let record: Record = decode(bytes).map_err(|error| JournalError(error.to_string()))?;
            self.next = previous(record.revision);
            self.records_left -= 1;
            self.searched_bytes += bytes.len();
            if admits(&record) {
                self.found.push(record);
                self.page_bytes += bytes.len();
            }
        }
        Ok(true)
    }
}

/// The newest records of all parts, as far back as each part is known.
fn merged(parts: Vec<Selected>, count: usize) -> Selected {
    let oldest_known =
        parts.iter().filter(|part| !part.is_complete).filter_map(|part| part.records.last()).map(|it| it.revision).max();
    let is_complete = parts.iter().all(|part| part.is_complete);
    let mut records: Vec<_> =
        parts.into_iter().flat_map(|part| part.records).filter(|it| Some(it.revision) >= oldest_known).collect();
    records.sort_by_key(|record| Reverse(record.revision));
    records.dedup_by_key(|record| record.revision);
    let is_complete = is_complete && records.len() <= count;
    records.truncate(count);
    Selected { records, is_complete }
}

const fn previous(revision: Revision) -> Revision {
    Revision(revision.0.saturating_sub(1))
}
