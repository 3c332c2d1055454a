//! Stores the link of a source or a mirror, and reports the receipt.

use std::{future::pending, sync::Arc};

use bursar_domain::{
    ArchiveId, Cursor,
    archive::Report,
    mirror::{self, Link},
};
use tracing::debug;

use super::{
    Scheduler,
    jobs::{Backoff, Job, repeat_report},
};

pub(super) async fn run(scheduler: Arc<Scheduler>, id: ArchiveId, issued: Cursor) -> ! {
    let task = scheduler.stores.fleet().and_then(|fleet| fleet.tasks.links.get(&id).cloned());
    // Otherwise the projection has changed again, and this task is about to be stopped.
    let Some(link) = task.filter(|link| link.issued == issued) else { pending().await };
    let (copy, mut backoff) = (link.own.copy, Backoff::new(Job::Audit(link.own)));
    while let Err(error) = scheduler.mirrors.store_link(Link::clone(&link)).await {
        backoff.wait(&scheduler, &error).await;
    }
    if let Some(local) = scheduler.stores.get(link.own.store_point) {
        local.store.note_unchecked(copy);
        // If this fails, the removals only take some room in the inventory.
        if link.pairing.is_none()
            && let Err(error) = local.store.record_removals(copy, false).await
        {
            debug!(%copy, %error, "cannot forget the removals of a copy");
        }
    }
    repeat_report(&scheduler, Report::Mirror { copy, report: mirror::Report::LinkStored { issued } }).await
}
