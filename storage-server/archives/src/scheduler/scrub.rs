//! Runs the [`Scrub`] of one store point with the server's settings, and reports its progress.

use std::time::Duration;

use async_trait::async_trait;
use bursar_domain::{
    Level, StorePointId, Timestamp,
    archive::{CopyId, Report},
};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use super::{Scheduler, ScrubPace};
use crate::{ArchiveStore, Scrub, ScrubHost, ScrubPosition};

/// The clock can jump, so it is read this often.
const CLOCK_INTERVAL: Duration = Duration::from_secs(20);
const OVERDUE_INTERVALS: u64 = 2;
/// After a long outage, a small store point gets this long to complete a round before it is reported.
const GRACE: Duration = Duration::from_secs(60);

/// The store passes the findings to the accounting.
pub(super) async fn run(scheduler: &Scheduler, id: StorePointId, store: &ArchiveStore, round_started: &Notify) -> ! {
    let saved = scheduler.scrub_positions.load(id).await;
    let completed_at = saved.as_ref().map_or(Timestamp(scheduler.clock.now_unix_ms()), ScrubPosition::completed_at);
    let host = ScrubReporter { scheduler, id, round_started, completed_at: watch::Sender::new(completed_at) };
    let ScrubPace { interval, bytes_per_second, is_rate_fixed } = scheduler.scrub;
    let scrub = Scrub { host: &host, id, store, interval, bytes_per_second, is_rate_fixed };
    tokio::select! {
        biased;
        never = scrub.run(saved) => never,
        never = host.report_overdue() => never,
    }
}

struct ScrubReporter<'s> {
    scheduler: &'s Scheduler,
    id: StorePointId,
    round_started: &'s Notify,
    /// See [`ScrubPosition::completed_at`].
    completed_at: watch::Sender<Timestamp>,
}

#[async_trait]
impl ScrubHost for ScrubReporter<'_> {
    fn now(&self) -> Timestamp {
        Timestamp(self.scheduler.clock.now_unix_ms())
    }

    async fn save(&self, position: ScrubPosition) {
        self.completed_at.send_replace(position.completed_at());
        self.scheduler.scrub_positions.save(self.id, position).await;
    }

    fn round_started(&self) {
        self.round_started.notify_one();
    }

    fn copy_verified(&self, copy: CopyId) {
        if self.scheduler.level.get() >= Level::SEVENTH {
            self.scheduler.reports.queue(Report::Verified { copy });
        }
    }
}

impl ScrubReporter<'_> {
    fn interval_ms(&self) -> u64 {
        self.scheduler.scrub.interval.as_secs() * 1_000
    }

    /// The first report is always sent, because a restored ledger can lack an earlier one.
    async fn report_overdue(&self) -> ! {
        self.scheduler.level.wait_for(Level::SEVENTH).await;
        let mut completions = self.completed_at.subscribe();
        let mut reported = None;
        let mut overdue_since = None;
        loop {
            let is_overdue = self.now().since_ms(*completions.borrow_and_update()) > OVERDUE_INTERVALS * self.interval_ms();
            overdue_since = is_overdue.then(|| overdue_since.unwrap_or_else(Instant::now));
            if overdue_since.is_none_or(|since| since.elapsed() >= GRACE) && reported.replace(is_overdue) != Some(is_overdue) {
                self.scheduler.reports.queue(Report::ScrubOverdue { store_point: self.id, is_overdue });
            }
            let _elapsed = tokio::time::timeout(CLOCK_INTERVAL, completions.changed()).await;
        }
    }
}
