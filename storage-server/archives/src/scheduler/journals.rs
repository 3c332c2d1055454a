//! Gives the repositories on one store point their journals, once no server can return to a program that lacks them.

use std::{future::pending, time::Duration};

use bursar_domain::{Level, StorePointId, repository::Terms};
use bursar_protocol::ArchiveRefusalCode as Code;
use tokio::time::sleep;
use tracing::warn;

use super::Scheduler;
use crate::ArchiveStore;

const RETRY_DELAY: Duration = Duration::from_secs(60);

/// A repository that gets its terms later is converted with them.
pub(super) async fn run(scheduler: &Scheduler, id: StorePointId, store: &ArchiveStore) -> ! {
    scheduler.level.wait_for(Level::SEVENTH).await;
    let files = &scheduler.stores.terms;
    loop {
        let mut is_complete = files.load().await.is_ok();
        for terms in files.all().iter().filter(|terms| terms.home.store_point == id) {
            is_complete &= convert(scheduler, store, terms).await;
        }
        if is_complete {
            pending::<!>().await;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns `false` if it must be repeated. Until then, the repository works with its inventory.
pub(super) async fn convert(scheduler: &Scheduler, store: &ArchiveStore, terms: &Terms) -> bool {
    if scheduler.level.get() < Level::SEVENTH {
        return true;
    }
    match store.convert_to_journal(terms).await {
        Err(error) if !matches!(error.code, Code::ArchiveMoving | Code::ArchiveNotHere) => {
            warn!(copy = %terms.home.copy, %error, "cannot give a repository its journal");
            false
        }
        _ => true,
    }
}
