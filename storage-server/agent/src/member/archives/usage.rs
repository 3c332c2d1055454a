//! Reports the usage of the repositories on one store point.
//!
//! A backup is reported within a second. A prune deletes for hours, so the reports of a repository that keeps changing get rarer.

use std::{collections::BTreeMap, convert::Infallible, time::Duration};

use bursar_archives::ArchiveStore;
use bursar_domain::{
    Level,
    archive::{CopyId, Report},
};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::Archives;

const INTERVAL_MIN: Duration = Duration::from_millis(250);
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The interval is this fraction of the time for which the repository has been changing.
const INTERVAL_FRACTION: u32 = 10;

/// A repository that has changed within its last interval.
struct Changing {
    since: Instant,
    next_report: Instant,
    has_changed: bool,
}

pub(super) async fn run(archives: &Archives, store: &ArchiveStore) -> Infallible {
    let mut changing: BTreeMap<CopyId, Changing> = BTreeMap::new();
    loop {
        let next = changing.values().map(|repository| repository.next_report).min();
        tokio::select! {
            biased;
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            changed = store.changed_usage() => for copy in changed {
                let now = Instant::now();
                changing.entry(copy).or_insert(Changing { since: now, next_report: now, has_changed: true }).has_changed = true;
            },
        }
        let now = Instant::now();
        changing.retain(|_, repository| repository.has_changed || repository.next_report > now);
        for (copy, repository) in changing.iter_mut().filter(|(_, repository)| repository.next_report <= now) {
            // If this task is dropped, the comparison with the ledger notes all repositories again.
            repository.has_changed = !report(archives, store, *copy).await;
            let interval = (repository.since.elapsed() / INTERVAL_FRACTION).clamp(INTERVAL_MIN, INTERVAL_MAX);
            repository.next_report = Instant::now() + interval;
        }
    }
}

/// Returns `false` if it must be repeated.
async fn report(archives: &Archives, store: &ArchiveStore, copy: CopyId) -> bool {
    let Some(terms) = archives.stores.terms.of_copy(copy) else { return true };
    // A restored ledger can be at a lower level than the journal, and the level is known only after a heartbeat.
    archives.level.wait_for(Level::SIXTH).await;
    let reported = store.usage(&terms).await.map(|mut usage| {
        usage.head = usage.head.filter(|_| archives.level.get() >= Level::SEVENTH);
        archives.reports.queue(Report::Usage { copy, usage });
    });
    reported.inspect_err(|error| debug!(%copy, %error, "cannot measure a repository, retrying")).is_ok()
}
