//! The work on single copies that the tasks of the projection require. Every job can be stopped and repeated at any time.

use std::{collections::BTreeMap, error::Error, fmt::Display, future::pending, sync::Arc, time::Duration};

use bursar_domain::{
    Epoch, Level, MoveId, Projection, StorePointId,
    archive::{Action, ArchiveTask, CleanupTask, CopyId, Location, MoveTask, Report},
    archive_move::{Progress, Route},
};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::{Scheduler, cleanup, stores::LocalStore, survey, transfer};

/// The first retry is early: the source of a move often learns of it a moment after the target.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Each attempt of a cleanup asks the authority and another server, and can fail for days.
const CLEANUP_BACKOFF_MAX: Duration = Duration::from_secs(30);
/// How often a result is reported while its task remains. A restore of the authority can lose an acknowledged report.
const REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// An error is reported once the delay between attempts has grown to this, and then once per interval.
const ERROR_DELAY_MIN: Duration = Duration::from_secs(2);
const ERROR_INTERVAL: Duration = Duration::from_secs(300);

/// Why an attempt failed. It is repeated.
pub(super) type JobError = Box<dyn Error + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    Create(Location),
    Audit(Location),
    Delete(Location),
    Clean(MoveId, CleanupTask),
    /// As the target of a move.
    Copy(MoveId, Route),
    /// As the source of a move.
    Confirm(MoveId, Route),
}

impl Job {
    /// The required job for each copy.
    pub(super) fn all(fleet: &Projection, epoch: Epoch, may_delete: bool) -> BTreeMap<(StorePointId, CopyId), Self> {
        let (tasks, me) = (&fleet.tasks, fleet.server);
        let cleanups = tasks.cleanups.iter().filter(|_| may_delete).map(|(id, task)| Self::Clean(*id, *task));
        let archives = tasks.archives.values().filter_map(|&ArchiveTask { action, home }| match action {
            Action::Create => Some(Self::Create(home)),
            Action::Audit => Some(Self::Audit(home)),
            Action::Delete => may_delete.then_some(Self::Delete(home)),
        });
        let moves = tasks.moves.iter().filter(|(_, task)| task.route.to.copy.generation.epoch == epoch);
        let moves = moves.filter_map(|(&id, &MoveTask { route, verified })| match verified {
            None => (route.to.server == me).then_some(Self::Copy(id, route)),
            Some(_) => (route.from.server == me).then_some(Self::Confirm(id, route)),
        });
        cleanups.chain(archives).chain(moves).map(|job| ((job.location().store_point, job.location().copy), job)).collect()
    }

    const fn location(self) -> Location {
        match self {
            Self::Create(home) | Self::Audit(home) | Self::Delete(home) => home,
            Self::Clean(_, task) => task.leftover,
            Self::Copy(_, route) => route.to,
            Self::Confirm(_, route) => route.from,
        }
    }

    const fn of_move(self) -> Option<MoveId> {
        match self {
            Self::Create(_) | Self::Audit(_) | Self::Delete(_) => None,
            Self::Clean(id, _) | Self::Copy(id, _) | Self::Confirm(id, _) => Some(id),
        }
    }

    /// Does the work, and reports its result until the job is stopped.
    pub(super) async fn run(self, scheduler: Arc<Scheduler>) -> ! {
        // Without a store, the store point was abandoned, and the leader ends the task.
        let Some(local) = scheduler.stores.get(self.location().store_point) else { pending().await };
        // Labels and the treatment of damage depend on the level, which is unknown until the first heartbeat.
        scheduler.level.wait_for(Level::FIRST).await;
        let mut backoff = Backoff::new(self);
        let report = loop {
            match self.attempt(&scheduler, &local, &mut backoff).await {
                Ok(report) => break report,
                Err(error) => backoff.wait(&scheduler, &error).await,
            }
        };
        repeat_report(&scheduler, report).await
    }

    async fn attempt(self, scheduler: &Scheduler, local: &LocalStore, backoff: &mut Backoff) -> Result<Report, JobError> {
        let copy = self.location().copy;
        match self {
            Self::Create(home) => {
                let label = survey::label_of(scheduler, home).await;
                let _permit = local.short_jobs.acquire().await;
                local.store.create(copy).await?;
                survey::write_label(&local.store, copy, label).await;
                Ok(Report::Created { copy })
            }
            Self::Audit(home) => {
                let label = survey::label_of(scheduler, home).await;
                let _permit = local.short_jobs.acquire().await;
                survey::write_label(&local.store, copy, label).await;
                let damage = local.store.damage(copy).await?;
                scheduler.reports.queue(Report::Integrity { copy, damage });
                if let Some(contents) = local.store.describe(copy).await? {
                    scheduler.reports.queue(Report::Size { copy, size: contents.size });
                }
                Ok(Report::Audited { copy })
            }
            Self::Delete(_) => {
                let _permit = local.deletions.acquire().await;
                scheduler.stores.forget_issued(copy).await?;
                local.store.delete(copy).await?;
                Ok(Report::Deleted { copy })
            }
            Self::Clean(id, task @ CleanupTask { generation, .. }) => {
                cleanup::run(scheduler, local, id, task, backoff).await?;
                scheduler.stores.forget_issued(copy).await?;
                bursar_net::point!("move.cleaned");
                Ok(Report::Move { id, generation, progress: Progress::Cleaned })
            }
            Self::Copy(id, route) => Ok(move_report(id, &route, transfer::run(scheduler, local, id, route).await)),
            Self::Confirm(id, route) => {
                let _permit = local.short_jobs.acquire().await;
                let progress = local.store.confirm_with(transfer::on_damage(scheduler), &route).await?;
                // The ledger must know of the damage before it decides on the switch.
                if let Some(damage) = local.store.known_damage().remove(&copy) {
                    scheduler.reports.queue(Report::Integrity { copy, damage: Some(damage) });
                }
                bursar_net::point!("move.confirmed");
                Ok(move_report(id, &route, progress))
            }
        }
    }
}

pub(super) async fn repeat_report(scheduler: &Scheduler, report: Report) -> ! {
    debug!(?report, "archive job finished");
    loop {
        scheduler.reports.queue(report.clone());
        sleep(REPEAT_INTERVAL).await;
    }
}

pub(super) const fn move_report(id: MoveId, route: &Route, progress: Progress) -> Report {
    Report::Move { id, generation: route.to.copy.generation, progress }
}

/// Exponential delays between the attempts of a job.
pub(super) struct Backoff {
    job: Job,
    delay: Duration,
    /// For the next wait only.
    pub delay_min: Duration,
    pub failures: usize,
    last_warning: Option<String>,
    reported_at: Option<Instant>,
}

impl Backoff {
    pub(super) const fn new(job: Job) -> Self {
        Self { job, delay: BACKOFF_MIN, delay_min: Duration::ZERO, failures: 0, last_warning: None, reported_at: None }
    }

    /// Waits after a failure. Once the delay is at its maximum, it warns of each new error.
    pub(super) async fn wait(&mut self, scheduler: &Scheduler, error: &(impl Display + Sync)) {
        let (Location { store_point, copy, .. }, delay) = (self.job.location(), self.delay);
        let delay_max = if matches!(self.job, Job::Clean(..)) { CLEANUP_BACKOFF_MAX } else { BACKOFF_MAX };
        (self.delay, self.failures) = ((delay * 2).min(delay_max), self.failures + 1);
        let (delay, error) = (delay.max(std::mem::take(&mut self.delay_min)), error.to_string());
        let is_due = delay >= ERROR_DELAY_MIN && self.reported_at.is_none_or(|at| at.elapsed() >= ERROR_INTERVAL);
        if is_due && scheduler.level.get() >= Level::SIXTH {
            self.reported_at = Some(Instant::now());
            scheduler.reports.queue(Report::JobFailed { copy, of_move: self.job.of_move(), detail: error.clone() });
        }
        if delay.max(self.delay) >= delay_max && self.last_warning.as_ref() != Some(&error) {
            warn!(%store_point, %copy, %error, "archive job keeps failing, retrying");
            self.last_warning = Some(error);
        } else {
            debug!(job = ?self.job, %error, "archive job failed, retrying");
        }
        sleep(delay).await;
    }
}
