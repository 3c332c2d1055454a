//! Reports when a store point stops taking backups, and when it takes them again.

use std::time::Duration;

use bursar_archives::ArchiveStore;
use bursar_domain::{Level, StorePointId, archive::Report, store_point::WriteObstacle};
use tokio::time::sleep;

use super::Archives;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(super) async fn run(archives: &Archives, id: StorePointId, store: &ArchiveStore) -> ! {
    archives.level.wait_for(Level::SIXTH).await;
    let mut recorded = archives.reports.survey_record(id, None).await.ok().map(|record| record.write_obstacle);
    loop {
        let quota = archives.stores.fleet().and_then(|fleet| Some(fleet.store_points.get(&id)?.quota)).unwrap_or_default();
        let of_quota = store.is_quota_exhausted(quota).then_some(WriteObstacle::Quota);
        let obstacle = archives.stores.disk_usage.write_obstacle(id).or(of_quota);
        if recorded.replace(obstacle) != Some(obstacle) {
            archives.reports.queue(Report::WriteObstacle { store_point: id, obstacle });
        }
        sleep(CHECK_INTERVAL).await;
    }
}
