//! Reports when a store point stops taking backups, and when it takes them again.

use std::time::Duration;

use bursar_domain::{Level, StorePointId, archive::Report, store_point::WriteObstacle};
use tokio::time::sleep;

use super::Scheduler;
use crate::ArchiveStore;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn run(scheduler: &Scheduler, id: StorePointId, store: &ArchiveStore) -> ! {
    scheduler.level.wait_for(Level::SIXTH).await;
    let mut recorded = scheduler.reports.survey_record(id, None).await.ok().map(|record| record.write_obstacle);
    loop {
        let quota = scheduler.stores.fleet().and_then(|fleet| Some(fleet.store_points.get(&id)?.quota)).unwrap_or_default();
        let of_quota = store.is_quota_exhausted(quota).then_some(WriteObstacle::Quota);
        let obstacle = scheduler.stores.disk_usage.write_obstacle(id).or(of_quota);
        if recorded.replace(obstacle) != Some(obstacle) {
            scheduler.reports.queue(Report::WriteObstacle { store_point: id, obstacle });
        }
        sleep(CHECK_INTERVAL).await;
    }
}
