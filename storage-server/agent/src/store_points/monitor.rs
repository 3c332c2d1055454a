//! Monitors one store point.

use std::{
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bursar_domain::{
    Level,
    projection::{DirectoryStatus, StorePoint},
    store_point::{CreationFailure, OfflineReason, Report},
};
use bursar_net::{Blocking, Entropy, JobLost, Volumes};
use bursar_protocol::StatusUpdate;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{error, info, warn};

use super::{
    StorePointLocation,
    check::{Checked, check, measure},
    create::{attach, prepare},
    created::{CreatedStorePoints, CreatedStorePointsError},
};
use crate::{
    member::{AgreedLevel, DiskUsage, Outbox},
    own_disk::{HANG_TIMEOUT, log_if_slow},
};

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between measurements of the disk usage, which visit every file.
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(600);
/// How long a measurement waits for the count of the archive store, which makes it unnecessary and needs the same disk.
const FIRST_COUNT_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates the directory of one store point, if it is missing, and monitors it.
pub(super) struct StorePointMonitor {
    location: Arc<StorePointLocation>,
    desired: watch::Receiver<StorePoint>,
    volumes: Arc<dyn Volumes>,
    detached: Arc<dyn Blocking>,
    entropy: Arc<dyn Entropy>,
    created: Arc<CreatedStorePoints>,
    outbox: Arc<Outbox>,
    disk_usage: Arc<DiskUsage>,
    level: Arc<AgreedLevel>,
    is_online: watch::Sender<bool>,
    /// The last logged report.
    last_logged: Mutex<Option<Report>>,
}

/// Why the directory was not created.
#[derive(Debug, thiserror::Error)]
enum CreationError {
    /// The creation failed permanently.
    #[error("{0:?}")]
    Failed(CreationFailure),
    /// The record of created store points could not be read or written, so nothing was created.
    #[error(transparent)]
    Unrecorded(#[from] CreatedStorePointsError),
    /// No thread could be started, so the state of the disk is unknown.
    #[error(transparent)]
    Lost(#[from] JobLost),
}

impl StorePointMonitor {
    pub(super) fn new(
        location: Arc<StorePointLocation>,
        desired: watch::Receiver<StorePoint>,
        (volumes, detached, entropy): (Arc<dyn Volumes>, Arc<dyn Blocking>, Arc<dyn Entropy>),
        created: Arc<CreatedStorePoints>,
        outbox: Arc<Outbox>,
        disk_usage: Arc<DiskUsage>,
        level: Arc<AgreedLevel>,
    ) -> Self {
        Self {
            location,
            desired,
            volumes,
            detached,
            entropy,
            created,
            outbox,
            disk_usage,
            level,
            is_online: watch::Sender::new(false),
            last_logged: Mutex::default(),
        }
    }

    /// Runs until the store point is removed.
    pub(super) async fn run(self) -> ! {
        tokio::select! {
            never = self.monitor() => never,
            never = self.measure() => never,
        }
    }

    async fn monitor(&self) -> ! {
        let mut desired = self.desired.clone();
        let is_to_be_created = desired.borrow_and_update().making == DirectoryStatus::Wanted;
        if is_to_be_created && let Err(failure) = self.create().await {
            let (store_point, path) = (self.location.store_point, self.location.path.display());
            warn!(%store_point, %path, ?failure, "cannot create a store point directory");
            self.report(Report::Failed(failure));
            std::future::pending::<!>().await;
        }
        loop {
            let begun = Instant::now();
            // A store point whose directory could not be created is never checked.
            let was_created = desired.borrow_and_update().making != DirectoryStatus::Failed;
            if was_created {
                self.check().await;
            }
            tokio::select! {
                () = sleep_until(begun + CHECK_INTERVAL) => {}
                changed = desired.changed() => if changed.is_err() {
                    // The store point was removed; this task is about to be aborted.
                    std::future::pending::<!>().await;
                },
            }
        }
    }

    /// Creates the directory. Errors of the server's own disk are retried, because they do not concern the store point.
    async fn create(&self) -> Result<(), CreationFailure> {
        loop {
            match self.try_to_create().await {
                Ok(()) => return Ok(()),
                Err(CreationError::Failed(failure)) => return Err(failure),
                Err(error) => {
                    let store_point = self.location.store_point;
                    error!(%store_point, %error, "cannot create a store point directory, retrying");
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Creates the directory unless it was created before. If it has disappeared since, the checks report it.
    async fn try_to_create(&self) -> Result<(), CreationError> {
        let store_point = self.location.store_point;
        if self.on_own_disk(move |created| created.was_created(store_point)).await? {
            return Ok(());
        }
        let id = self.entropy.array();
        let prepare = if self.desired.borrow().is_attached { attach } else { prepare };
        let prepared = self.on_store_point_disk(move |volumes, location| prepare(volumes, location, id)).await?;
        self.on_own_disk(move |created| created.record(store_point)).await?;
        bursar_net::point!("store-point.recorded");
        self.on_store_point_disk(move |_, location| prepared.rename(location)).await
    }

    /// Runs `work` on the server's own disk without a timeout, because a slow own disk is no failure of the store point.
    async fn on_own_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&CreatedStorePoints) -> Result<T, CreatedStorePointsError> + Send + 'static,
    ) -> Result<T, CreationError> {
        let created = Arc::clone(&self.created);
        Ok(log_if_slow("update the record of created store points", self.detached.run(move || work(&created))).await??)
    }

    /// Runs `work` on the store point's disk. A timeout counts as a failure, whatever the result is later.
    async fn on_store_point_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Volumes, &StorePointLocation) -> Result<T, CreationFailure> + Send + 'static,
    ) -> Result<T, CreationError> {
        let (volumes, location) = (Arc::clone(&self.volumes), Arc::clone(&self.location));
        let working = self.detached.run(move || work(&*volumes, &location));
        let timed_out = |_elapsed| CreationError::Failed(CreationFailure::IoFailing);
        timeout(HANG_TIMEOUT, working).await.map_err(timed_out)??.map_err(CreationError::Failed)
    }

    /// Checks the store point and reports its state. On a hanging disk it reports the failure and waits for the check to return,
    /// so that only one check runs at a time.
    async fn check(&self) {
        let (volumes, location) = (Arc::clone(&self.volumes), Arc::clone(&self.location));
        let mut checking = pin!(self.detached.run(move || check(&*volumes, &location)));
        let checked = match timeout(HANG_TIMEOUT, &mut checking).await {
            Ok(checked) => checked,
            Err(_elapsed) => {
                self.handle_result(Report::Offline(OfflineReason::IoFailing).into());
                checking.await
            }
        };
        match checked {
            Ok(checked) => self.handle_result(checked),
            // No thread could be started, so the state of the disk is unknown.
            Err(lost) => warn!(store_point = %self.location.store_point, %lost, "cannot check a store point"),
        }
    }

    fn handle_result(&self, Checked { report, first_level_report, space, write_obstacle }: Checked) {
        self.disk_usage.set_write_obstacle(self.location.store_point, write_obstacle);
        self.disk_usage.set_space(self.location.store_point, space);
        let is_readable = matches!(report, Report::Online | Report::Offline(OfflineReason::ReadOnly));
        self.disk_usage.set_readable(self.location.store_point, is_readable);
        self.is_online.send_replace(report == Report::Online);
        self.log_change(report);
        match self.level.known() {
            Some(Level::FIRST) => self.report(first_level_report),
            Some(_) => self.report(report),
            None if report == first_level_report => self.report(report),
            // The feature level of the cluster is not known yet and the reports differ by level; the next check reports.
            None => {}
        }
    }

    /// Logs the state if it changed.
    fn log_change(&self, report: Report) {
        let before = self.last_logged.lock().unwrap_or_else(PoisonError::into_inner).replace(report);
        let (store_point, path) = (self.location.store_point, self.location.path.display());
        match report {
            _ if before == Some(report) => {}
            Report::Online => info!(%store_point, %path, "store point online"),
            Report::Offline(reason) => warn!(%store_point, %path, ?reason, "store point offline"),
            Report::Failed(failure) => warn!(%store_point, %path, ?failure, "store point creation failed"),
        }
    }

    fn report(&self, report: Report) {
        let store_point = self.location.store_point;
        self.outbox.queue(StatusUpdate::StorePoint { store_point, report });
    }

    /// Measures the disk usage periodically while the store point is online, until its archive store counts the bytes.
    async fn measure(&self) -> ! {
        let mut is_online = self.is_online.subscribe();
        // `self` holds the sender, so waiting cannot fail.
        let _ = is_online.wait_for(|is_online| *is_online).await;
        if self.disk_usage.expects_counts() {
            sleep(FIRST_COUNT_TIMEOUT).await;
        }
        while !self.disk_usage.is_counted(self.location.store_point) {
            let _ = is_online.wait_for(|is_online| *is_online).await;
            let (volumes, location) = (Arc::clone(&self.volumes), Arc::clone(&self.location));
            if let Ok(Some(used)) = self.detached.run(move || measure(&*volumes, &location)).await {
                self.disk_usage.set_used(self.location.store_point, used);
            }
            sleep(MEASUREMENT_INTERVAL).await;
        }
        std::future::pending().await
    }
}
