//! Reports the usage of the repositories on one store point.
//!
//! A backup is reported within a second. A prune deletes for hours, so the reports of a repository that keeps changing get rarer.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bursar_domain::{
    archive::{CopyId, Report},
    repository::{Doubt, RestorePolicy, Usage},
};
use bursar_protocol::ArchiveRefusal;
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::Scheduler;
use crate::ArchiveStore;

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

pub(super) async fn run(scheduler: &Scheduler, store: &ArchiveStore) -> ! {
    let mut changing: BTreeMap<CopyId, Changing> = BTreeMap::new();
    // If a client has vanished after its snapshot, only time decides that it was a backup.
    let mut decided_at: BTreeMap<CopyId, Instant> = BTreeMap::new();
    loop {
        let next = changing.values().map(|repository| repository.next_report).chain(decided_at.values().copied()).min();
        let mut changed = tokio::select! {
            biased;
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => BTreeSet::new(),
            changed = store.changed_usage() => changed,
        };
        let now = Instant::now();
        changed.extend(decided_at.extract_if(.., |_, at| *at <= now).map(|(copy, _)| copy));
        for copy in changed {
            changing.entry(copy).or_insert(Changing { since: now, next_report: now, has_changed: true }).has_changed = true;
        }
        changing.retain(|_, repository| repository.has_changed || repository.next_report > now);
        for (copy, repository) in changing.iter_mut().filter(|(_, repository)| repository.next_report <= now) {
            // If this task is dropped, the comparison with the ledger notes all repositories again.
            let reported = report(scheduler, store, *copy).await;
            repository.has_changed = reported.is_err();
            match reported {
                Ok(Some(Usage { doubt: Some(Doubt { is_rewrite: false, .. }), .. })) => {
                    decided_at.insert(*copy, Instant::now() + Doubt::DELETION_TIMEOUT);
                }
                Ok(_) => {
                    decided_at.remove(copy);
                }
                Err(error) => debug!(%copy, %error, "cannot measure a repository, retrying"),
            }
            let interval = (repository.since.elapsed() / INTERVAL_FRACTION).clamp(INTERVAL_MIN, INTERVAL_MAX);
            repository.next_report = Instant::now() + interval;
        }
    }
}

/// Returns what it has reported. That is nothing for a copy without terms.
pub(super) async fn report(scheduler: &Scheduler, store: &ArchiveStore, copy: CopyId) -> Result<Option<Usage>, ArchiveRefusal> {
    let Some(terms) = scheduler.stores.terms.of_copy(copy) else { return Ok(None) };
    let is_seventh = scheduler.has_seventh_level().await;
    let measured = store.usage(&terms).await?;
    let usage = if is_seventh { measured } else { measured.at_sixth_level() };
    scheduler.reports.queue(Report::Usage { copy, usage });
    if is_seventh && terms.expiry.restore_policy != RestorePolicy::NONE {
        scheduler.reports.queue(Report::RestorePoints { copy, terms: terms.issued, kept: store.restore_points(&terms).await? });
    }
    Ok(Some(usage))
}
