//! The ledger clock of this node: carries out [`bursar_domain::plan::ledger_clock`].

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bursar_domain::{
    AuthorityNodeId, LedgerTime, Timestamp,
    plan::{clock::Comparison, ledger_clock},
};
use bursar_net::WallClock;
use tokio::{sync::watch, time::Instant};

use crate::{node::leadership::Leadership, state_machine::published::PublishedState};

/// Provides the timestamps of proposals while this node leads, and ledger time on all nodes.
pub(crate) struct LedgerClock {
    wall_clock: Arc<dyn WallClock>,
    published: Arc<PublishedState>,
    leadership: Leadership,
    /// The origin of the millisecond counts that [`ledger_clock`] uses.
    started_at: Instant,
    clock: Mutex<ledger_clock::LedgerClock>,
    /// Whether proposals can get timestamps.
    ready: watch::Sender<bool>,
    /// The offsets of the other voters' clocks in the last comparison of this node as the leader, in milliseconds.
    pub(crate) others_ahead_ms: watch::Sender<BTreeMap<AuthorityNodeId, i64>>,
}

/// A reading of this node's wall clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) wall: Timestamp,
    pub(crate) at: Instant,
}

impl LedgerClock {
    pub(crate) fn new(wall_clock: Arc<dyn WallClock>, published: Arc<PublishedState>, leadership: Leadership) -> Self {
        Self {
            wall_clock,
            // Records that were applied before the start count as applied now.
            started_at: Instant::now(),
            published,
            leadership,
            clock: Mutex::default(),
            ready: watch::Sender::default(),
            others_ahead_ms: watch::Sender::default(),
        }
    }

    pub(crate) fn read_wall(&self) -> Reading {
        Reading { at: Instant::now(), wall: Timestamp(self.wall_clock.now_unix_ms()) }
    }

    /// Records the comparison of a reading with the quorum's clocks.
    pub(crate) fn record_comparison(&self, reading: Reading, comparison: Comparison) {
        let (last, _) = self.published.last_record();
        self.clock().compare(self.milliseconds(reading.at), reading.wall, comparison, last);
        if self.is_confirmed() {
            self.release_proposals();
        }
    }

    /// Whether a quorum has ever confirmed the time.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.clock().is_confirmed()
    }

    /// Releases proposals that wait for a confirmed time.
    pub(crate) fn release_proposals(&self) {
        self.ready.send_if_modified(|ready| !std::mem::replace(ready, true));
    }

    /// The timestamp for a proposal. A leader whose time was never confirmed waits for its first comparisons, because its clock
    /// may be wrong.
    pub(crate) async fn stamp(&self) -> Timestamp {
        let is_ready = *self.ready.borrow();
        if !is_ready && let Some(term) = self.leadership.term() {
            let mut ready = self.ready.subscribe();
            tokio::select! {
                // The sender lives in `self`, so waiting cannot fail.
                _ = ready.wait_for(|ready| *ready) => {}
                () = self.leadership.wait_for_leadership_loss(term) => {}
            }
        }
        self.time().ledger
    }

    /// The current time by the clocks and by the ledger.
    pub(crate) fn time(&self) -> LedgerTime {
        let (time, applied_at) = self.published.last_record();
        let last = ledger_clock::ObservedRecord { time, first_read_ms: self.milliseconds(applied_at) };
        let Reading { at, wall } = self.read_wall();
        self.clock().time(self.milliseconds(at), wall, last)
    }

    fn milliseconds(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.started_at).as_millis()).unwrap_or(u64::MAX)
    }

    fn clock(&self) -> MutexGuard<'_, ledger_clock::LedgerClock> {
        // Each operation leaves the value consistent, even if the lock is poisoned.
        self.clock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
