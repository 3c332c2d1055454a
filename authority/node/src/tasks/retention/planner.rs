//! Finds the next floor of the journal. It reads the journal page by page, so it is not among the pure planners of the domain.

use bursar_domain::{
    Record, Revision,
    cluster::retention::Policy,
    encoding::{DecodeError, decode},
};
use bursar_net::JobLost;
use bursar_raft::NodeHistory;
use bursar_storage::StorageError;

use super::ACTOR;

/// The size of the records that are read at a time.
const PAGE_BYTES: usize = 64 << 10;
/// The floor moves in steps of a limit divided by this number, because each step makes every node write the whole state.
const STEPS: u64 = 8;
/// The size of the records that are counted, or dropped, at a time. A node cannot shut down while it reads or replays them.
const STEP_BYTES_MAX: u64 = 64 << 20;

/// The size of the records after `floor` up to and including `upto`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) floor: Revision,
    upto: Revision,
    bytes: u64,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum PlanError {
    #[error(transparent)]
    Journal(#[from] StorageError),
    #[error(transparent)]
    Record(#[from] DecodeError),
    #[error(transparent)]
    Lost(#[from] JobLost),
}

/// Finds the next floor in the records after `floor` up to and including `head`. Its calls block.
pub(super) struct Planner {
    pub(super) history: NodeHistory,
    pub(super) policy: Policy,
    pub(super) now_ms: u64,
    pub(super) floor: Revision,
    pub(super) head: Revision,
}

impl Planner {
    /// The records to keep. `known` is the former result, so that each record is counted once.
    pub(super) fn plan(&self, known: Size) -> Result<Size, PlanError> {
        let size = self.count(known)?;
        let is_too_large = self.policy.max_bytes.is_some_and(|max| size.bytes > max);
        if is_too_large || self.is_too_old()? { self.trim(size) } else { Ok(size) }
    }

    /// Counts further records, if the size has a limit. Until all are counted, the size is too low, so more is kept.
    fn count(&self, known: Size) -> Result<Size, PlanError> {
        let mut size = if known.floor == self.floor { known } else { Size { floor: self.floor, upto: self.floor, bytes: 0 } };
        let enough = if self.policy.max_bytes.is_some() { size.bytes + STEP_BYTES_MAX } else { 0 };
        while size.bytes < enough {
            let records = self.history.records(size.upto, self.head, PAGE_BYTES)?;
            let Some(last) = records.last() else { break };
            size.upto = last.revision;
            size.bytes += records.iter().map(|record| record.bytes.len() as u64).sum::<u64>();
        }
        Ok(size)
    }

    /// Whether a record has exceeded the age by one step. Those of this task do not count: in an idle cluster, each of them would
    /// cause the next.
    fn is_too_old(&self) -> Result<bool, PlanError> {
        let Some(age_ms) = self.age_ms() else { return Ok(false) };
        let mut after = self.floor;
        while let Some(stored) = self.history.records(after, self.head, 0)?.pop() {
            let record: Record = decode(&stored.bytes)?;
            if record.actor != ACTOR {
                return Ok(self.now_ms.saturating_sub(record.time.0) >= age_ms + age_ms / STEPS);
            }
            after = stored.revision;
        }
        Ok(false)
    }

    /// Drops the oldest decisions until none exceeds the age, and the size is one step below its limit.
    fn trim(&self, mut size: Size) -> Result<Size, PlanError> {
        let bytes_max = self.policy.max_bytes.map_or(u64::MAX, |max| max - max / STEPS);
        let (mut is_between_decisions, mut dropped) = (true, 0);
        loop {
            let records = self.history.records(size.floor, self.head, PAGE_BYTES)?;
            if records.is_empty() {
                return Ok(size);
            }
            for stored in records {
                let record: Record = decode(&stored.bytes)?;
                let is_expired = self.age_ms().is_some_and(|age_ms| self.now_ms.saturating_sub(record.time.0) >= age_ms);
                let is_kept = !is_expired && size.bytes <= bytes_max;
                if is_between_decisions && (is_kept || dropped >= STEP_BYTES_MAX) {
                    return Ok(size);
                }
                is_between_decisions = record.closing.is_some();
                dropped += stored.bytes.len() as u64;
                // Records after `upto` were not counted.
                let bytes = size.bytes.saturating_sub(stored.bytes.len() as u64);
                size = Size { floor: stored.revision, upto: size.upto.max(stored.revision), bytes };
            }
        }
    }

    fn age_ms(&self) -> Option<u64> {
        self.policy.max_age_seconds.map(|seconds| seconds * 1_000)
    }
}
