//! Keeps the ledger's sizes, damage and space of one store point close to those on its disk.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::{
    StorePointId,
    archive::{CopyId, Report, Size},
    mirror,
    repository::ClientReport,
    store_point::Space,
};
use bursar_protocol::{ArchiveRefusalCode, ListedArchive};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};
use tracing::{debug, warn};

use super::Scheduler;
use crate::ArchiveStore;

/// The minimum and maximum time between two checks for changes.
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// How long the report of a small change is deferred at most.
const DEFERRAL_MAX: Duration = Duration::from_secs(3_600);
/// A change is small up to this fraction of the archive, or below this fraction of the file system.
const SIZE_FRACTION: u64 = 16;
const SPACE_FRACTION: u64 = 100;
const RETRY_DELAY: Duration = Duration::from_secs(30);
const DIRECTORIES_INTERVAL: Duration = Duration::from_secs(10);

/// Reports changes, and compares the disk with the ledger now and at each `round_started`. Damage notifies `damage_found`.
pub(super) async fn run(
    scheduler: &Scheduler,
    id: StorePointId,
    store: &ArchiveStore,
    round_started: &Notify,
    damage_found: &watch::Sender<()>,
) -> ! {
    let accounting = Accounting { scheduler, id, store, sizes: Mutex::default() };
    tokio::select! {
        biased;
        never = accounting.report_changes(damage_found) => never,
        never = accounting.compare_each_round(round_started) => never,
        never = accounting.watch_directories() => never,
    }
}

struct Accounting<'i> {
    scheduler: &'i Scheduler,
    id: StorePointId,
    store: &'i ArchiveStore,
    sizes: Mutex<Sizes>,
}

/// The copies that have changed in the current period of [`DEFERRAL_MAX`].
#[derive(Default)]
struct Sizes(BTreeMap<CopyId, TrackedSize>);

struct TrackedSize {
    reported: Size,
    current: Size,
}

impl Sizes {
    /// Records a size, and returns whether to report it now. The first change in a period is always reported.
    fn update(&mut self, copy: CopyId, size: Size) -> bool {
        let is_small = |before: u64, now: u64| before.abs_diff(now) <= before / SIZE_FRACTION;
        let reported = self.0.get(&copy).map(|tracked| tracked.reported);
        let kept = reported.filter(|before| is_small(before.bytes, size.bytes) && is_small(before.objects, size.objects));
        self.0.insert(copy, TrackedSize { reported: kept.unwrap_or(size), current: size });
        kept.is_none()
    }

    fn end_period(&mut self) -> impl Iterator<Item = Report> + use<> {
        let deferred = std::mem::take(&mut self.0).into_iter().filter(|(_, size)| size.current != size.reported);
        deferred.map(|(copy, size)| Report::Size { copy, size: size.current })
    }
}

fn is_small_change(before: Space, now: Space) -> bool {
    Space { free_bytes: now.free_bytes, ..before } == now
        && before.free_bytes.abs_diff(now.free_bytes) < now.total_bytes / SPACE_FRACTION
}

impl Accounting<'_> {
    async fn report_changes(&self, damage_found: &watch::Sender<()>) -> ! {
        let (reports, disk_usage) = (&self.scheduler.reports, &self.scheduler.stores.disk_usage);
        let (mut reported_space, mut period_start) = (None, Instant::now());
        loop {
            for change in self.store.take_changes() {
                if matches!(change, Report::Integrity { damage: Some(_), .. }) {
                    damage_found.send_replace(());
                }
                if !matches!(change, Report::Size { copy, size } if !self.sizes().update(copy, size)) {
                    reports.queue(change);
                }
            }
            let ends_period = period_start.elapsed() + CHECK_INTERVAL_MAX >= DEFERRAL_MAX;
            if ends_period {
                period_start = Instant::now();
                self.sizes().end_period().for_each(|report| reports.queue(report));
            }
            if let Some(space) = disk_usage.space(self.id)
                && reported_space.is_none_or(|before| before != space && (ends_period || !is_small_change(before, space)))
            {
                reported_space = Some(space);
                reports.queue(Report::Space { store_point: self.id, space });
            }
            disk_usage.update_counted(self.id, self.store.used_bytes());
            sleep(CHECK_INTERVAL_MIN).await;
            let _elapsed = timeout(CHECK_INTERVAL_MAX - CHECK_INTERVAL_MIN, self.store.changed()).await;
        }
    }

    /// Nothing else would notice before the next scrub that the directory of an idle copy is gone, or that its disk has room again.
    async fn watch_directories(&self) -> ! {
        loop {
            sleep(DIRECTORIES_INTERVAL).await;
            if let Err(error) = self.store.notice_missing().await {
                debug!(store_point = %self.id, %error, "cannot list the directories of a store point, retrying");
            }
            self.store.record_deletions().await;
        }
    }

    async fn compare_each_round(&self, round_started: &Notify) -> ! {
        loop {
            match self.compare().await {
                Ok(()) => round_started.notified().await,
                Err(error) => {
                    warn!(store_point = %self.id, error, "cannot compare a store point with the ledger, retrying");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Reads the disk after the list. A stored archive had its directory before it was listed, and if a task has deleted that
    /// since, the ledger ignores the report. The store fails unless the store point's directory is readable and its own.
    async fn compare(&self) -> Result<(), String> {
        let (mut listed, mut after) = (Vec::new(), None);
        loop {
            let page = self.scheduler.reports.list(self.id, after).await?;
            listed.extend(page.archives.into_iter().filter(|archive| archive.status.is_stored()));
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        let found = self.store.inventory().await.map_err(|error| error.to_string())?;
        self.scheduler.stores.disk_usage.start_counting(self.id, self.store.used_bytes());
        // Without an await in between, so that no newer size is overwritten.
        for ListedArchive { copy, size: recorded, .. } in &listed {
            if let Some(&size) = found.get(copy).filter(|size| *size != recorded) {
                self.sizes().0.remove(copy);
                self.scheduler.reports.queue(Report::Size { copy: *copy, size });
            }
        }
        self.compare_repositories(&listed).await?;
        self.report_locks(&listed).await;
        self.compare_links(&listed).await?;
        for ListedArchive { copy, damage: recorded, .. } in listed {
            match self.store.damage(copy).await {
                Ok(damage) if damage == recorded => {}
                Ok(damage) => self.scheduler.reports.queue(Report::Integrity { copy, damage }),
                // One unreadable directory must not hide the other archives.
                Err(error) if error.code == ArchiveRefusalCode::DiskError => warn!(%copy, %error, "cannot read an archive"),
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(())
    }

    /// A replaced machine has no terms, and a restart can have lost a report of the usage.
    async fn compare_repositories(&self, listed: &[ListedArchive]) -> Result<(), String> {
        let files = &self.scheduler.stores.terms;
        for (copy, confirmed) in listed.iter().filter_map(|archive| Some((archive.copy, archive.terms?))) {
            files.load().await.map_err(|error| error.to_string())?;
            if files.of_copy(copy).is_none_or(|terms| terms.issued < confirmed) {
                self.scheduler.reports.queue(Report::TermsLost { copy });
            }
            self.store.note_usage(copy);
        }
        Ok(())
    }

    /// A restart or a restore of the authority can have lost a report of them.
    async fn report_locks(&self, listed: &[ListedArchive]) {
        let files = &self.scheduler.stores.terms;
        let mut are_known = files.load().await.is_ok();
        // New terms can be on their way, and a replaced machine has none.
        let repositories = listed.iter().filter(|archive| archive.terms.is_some() || files.of_copy(archive.copy).is_some());
        for &ListedArchive { copy, .. } in repositories {
            let stores = Arc::clone(&self.scheduler.stores);
            let report = move |locks| stores.clients.report(ClientReport::Locks { copy, locks });
            are_known &= self.store.report_locks(copy, report).await.is_ok();
        }
        self.scheduler.stores.clients.report_locks_known(self.id, are_known);
    }

    async fn compare_links(&self, listed: &[ListedArchive]) -> Result<(), String> {
        let files = &self.scheduler.stores.links;
        for (copy, confirmed) in listed.iter().filter_map(|archive| Some((archive.copy, archive.link?))) {
            files.load().await.map_err(|error| error.to_string())?;
            if files.of_copy(copy).is_none_or(|link| link.issued < confirmed) {
                self.scheduler.reports.queue(Report::Mirror { copy, report: mirror::Report::LinkLost });
            }
        }
        Ok(())
    }

    fn sizes(&self) -> MutexGuard<'_, Sizes> {
        // Every statement leaves the entries consistent, so a poisoned lock can be used.
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::{ArchiveGuid, Cursor, Epoch, Revision};

    use super::*;

    #[test]
    fn small_size_changes_wait_for_the_end_of_the_period() {
        let copy = CopyId { guid: ArchiveGuid([1; 16]), generation: Cursor { epoch: Epoch(1), revision: Revision(1) } };
        let (mut sizes, size) = (Sizes::default(), |bytes| Size { bytes, objects: 1 });
        let is_reported = [1_600, 1_650, 1_700, 1_701, 1_702].map(|bytes| sizes.update(copy, size(bytes)));
        assert_eq!(is_reported, [true, false, false, true, false]);
        assert_eq!(sizes.end_period().collect::<Vec<_>>(), [Report::Size { copy, size: size(1_702) }]);
        assert_eq!(sizes.end_period().count(), 0);
    }

    #[test]
    fn space_change_is_small_below_one_percent() {
        let before = Space { total_bytes: 1_000, free_bytes: 500, file_system: 1 };
        assert!(is_small_change(before, Space { free_bytes: 491, ..before }));
        assert!(!is_small_change(before, Space { free_bytes: 510, ..before }));
        assert!(!is_small_change(before, Space { file_system: 2, ..before }));
    }
}
