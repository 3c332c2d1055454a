//! The target's part of a move: copies with retries, and reports the progress.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use bursar_domain::{
    Level, MoveId,
    archive_move::{Failure, Progress, Route},
};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{
    Scheduler,
    jobs::{Backoff, Job, move_report},
    stores::LocalStore,
    survey,
};
use crate::{Copied, CopyError, Host, OnDamage, copy_with};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// A move fails after its attempts have made no progress for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Returns [`Progress::Verified`] or [`Progress::Failed`].
pub(super) async fn run(scheduler: &Scheduler, target: &LocalStore, id: MoveId, route: Route) -> Progress {
    let transfer = Transfer { scheduler, target, id, route, copied_bytes: AtomicU64::new(0) };
    let (label, result) = tokio::select! {
        biased;
        never = transfer.report_progress() => never,
        both = async { tokio::join!(biased; survey::label_of(scheduler, route.to), transfer.copy_with_retries()) } => both,
    };
    match result {
        Ok(Copied { digest, size }) => {
            survey::write_label(&target.store, route.to.copy, label).await;
            bursar_net::point!("move.verified");
            Progress::Verified { digest, size }
        }
        Err(CopyError { failure, detail, .. }) => {
            warn!(%id, copy = %route.to.copy, ?failure, detail, "move failed");
            let is_too_new = failure == Failure::SourceBusy && scheduler.level.get() < Level::SEVENTH;
            Progress::Failed(if is_too_new { Failure::SourceUnavailable } else { failure })
        }
    }
}

/// The ledger decides whether a copy with damage becomes the home.
pub(super) fn on_damage(scheduler: &Scheduler) -> OnDamage {
    if scheduler.level.get() >= Level::SIXTH { OnDamage::Carry } else { OnDamage::Fail }
}

struct Transfer<'t> {
    scheduler: &'t Scheduler,
    target: &'t LocalStore,
    id: MoveId,
    route: Route,
    /// The highest value so far, so that repeating the same part is no progress.
    copied_bytes: AtomicU64,
}

impl Transfer<'_> {
    async fn report_progress(&self) -> ! {
        let mut reported = 0;
        loop {
            sleep(PROGRESS_INTERVAL).await;
            let bytes = self.copied_bytes.load(Relaxed);
            if std::mem::replace(&mut reported, bytes) != bytes {
                self.report(bytes);
            }
        }
    }

    fn report(&self, bytes: u64) {
        self.scheduler.reports.queue(move_report(self.id, &self.route, Progress::Copied { bytes }));
    }

    async fn copy_with_retries(&self) -> Result<Copied, CopyError> {
        let mut backoff = Backoff::new(Job::Copy(self.id, self.route));
        // The time of the first failure with the present number of bytes.
        let mut stall: Option<(u64, Instant)> = None;
        loop {
            let error = match self.attempt(backoff.failures).await {
                Err(error) if error.is_retryable => error,
                result => return result,
            };
            let bytes = self.copied_bytes.load(Relaxed);
            stall.take_if(|(stalled_at, _)| *stalled_at != bytes);
            let (_, since) = stall.get_or_insert((bytes, Instant::now()));
            if since.elapsed() >= STALL_TIMEOUT {
                return Err(error);
            }
            backoff.wait(self.scheduler, &error).await;
        }
    }

    async fn attempt(&self, attempts: usize) -> Result<Copied, CopyError> {
        let Self { scheduler, target, id, route, copied_bytes } = self;
        let _permit = target.copies.acquire().await;
        if attempts == 0 {
            self.report(0);
        }
        let unavailable = |detail| CopyError { failure: Failure::SourceUnavailable, is_retryable: true, detail };
        let source = scheduler.stores.reach(route.from, attempts).map_err(unavailable)?;
        let quota = scheduler.stores.fleet().and_then(|fleet| Some(fleet.store_points.get(&route.to.store_point)?.quota));
        let quota = quota.ok_or_else(|| unavailable(format!("the projection lacks {}", route.to.store_point)))?;
        let progress = |bytes| {
            copied_bytes.fetch_max(bytes, Relaxed);
        };
        copy_with(on_damage(scheduler), *id, *route, source, &target.store, quota, progress).await
    }
}
