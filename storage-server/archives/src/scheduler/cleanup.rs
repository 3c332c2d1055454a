//! Deletes the copy that a move has left behind. The ledger's task is not enough for that: the home must prove that it is intact.

use bursar_domain::{
    MoveId, Timestamp,
    archive::{CleanupTask, Report},
    archive_move::Progress,
};
use bursar_protocol::{ArchiveFate, LeftoverQuery};
use tokio::time::Instant;
use tracing::info;

use super::{
    Scheduler,
    jobs::{Backoff, JobError},
    stores::LocalStore,
};
use crate::{Host, Pair, merge_at, read_back};

/// After a failed attempt, the next one waits at least this many times as long as the home has read.
const PAUSE_FACTOR: u32 = 3;

pub(super) async fn run(
    scheduler: &Scheduler,
    local: &LocalStore,
    id: MoveId,
    CleanupTask { leftover, generation }: CleanupTask,
    backoff: &mut Backoff,
) -> Result<(), JobError> {
    let _permit = local.cleanups.acquire().await;
    let fate = async || {
        let found =
            scheduler.reports.leftovers(LeftoverQuery::OfMove(id)).await?.pop().filter(|found| found.location == leftover);
        found.map(|found| found.archive).ok_or_else(|| format!("the authority node does not know the leftover of {id}"))
    };
    let archive = fate().await?;
    let reach = |home| scheduler.stores.reach(home, backoff.failures);
    if let ArchiveFate::Unmerged { home, terms } = archive {
        let now = Timestamp(scheduler.clock.now_unix_ms());
        let merged = merge_at(Pair { id, leftover, home }, terms, reach(home)?, &local.store, now).await;
        merged.map_err(|error| format!("cannot merge the leftover into the home on {}: {error}", home.store_point))?;
        scheduler.reports.queue(Report::Move { id, generation, progress: Progress::Merged });
    }
    match archive {
        ArchiveFate::Stored { home } | ArchiveFate::Unmerged { home, .. } => {
            let began = Instant::now();
            let confirmed = read_back(Pair { id, leftover, home }, reach(home)?, &local.store).await;
            backoff.delay_min = began.elapsed() * PAUSE_FACTOR;
            confirmed
                .map_err(|error| format!("keeping the leftover until the home on {} is verified: {error}", home.store_point))?;
            // The read-back can take hours, in which an operator can adopt the leftover or another copy.
            let (now, is_merged) = (fate().await?, matches!(archive, ArchiveFate::Unmerged { .. }));
            if now.home() != Some(home) || (matches!(now, ArchiveFate::Unmerged { .. }) && !is_merged) {
                return Err("keeping the leftover, because its archive has changed during the verification".into());
            }
            info!(%id, copy = %leftover.copy, verified_copy = %home.copy, verified_on = %home.store_point, "deleting a leftover");
        }
        ArchiveFate::Deleted => info!(%id, copy = %leftover.copy, "deleting a leftover of a deleted archive"),
        ArchiveFate::Lost => return Err("keeping the leftover, because the home is lost".into()),
    }
    // With its link, a mirror would get a new directory.
    scheduler.stores.links.remove(leftover.copy).await?;
    Ok(local.store.delete(leftover.copy).await?)
}
