//! Sums up who has read and deleted objects, and reports that to the ledger.
//!
//! The first requests of a client are reported within a second, and further ones once per period. So the number of events depends
//! on the number of clients, not on that of objects.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::{
    Actor, ArchiveGuid, Level,
    archive::{AccessSummary, Report},
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use super::Scheduler;

const DELAY: Duration = Duration::from_secs(1);
const PERIOD: Duration = Duration::from_secs(300);

/// With whether it deletes, so that a first deletion does not wait for the period of earlier reads.
type Client = (ArchiveGuid, Option<Actor>, Option<u32>, bool);

#[derive(Default)]
pub(super) struct AccessLog {
    unreported: Mutex<BTreeMap<Client, AccessSummary>>,
    added: Notify,
}

impl AccessLog {
    pub(super) fn add(&self, guid: ArchiveGuid, summary: AccessSummary) {
        match self.unreported().entry((guid, summary.by, summary.credential, summary.deleted.is_some())) {
            Entry::Occupied(mut earlier) => earlier.get_mut().add(summary),
            Entry::Vacant(none) => drop(none.insert(summary)),
        }
        self.added.notify_one();
    }

    /// Takes the summaries of the clients without a report in the last period, and notes their reports.
    fn take_due(&self, reported_at: &mut BTreeMap<Client, Instant>) -> Vec<Report> {
        reported_at.retain(|_, at| at.elapsed() < PERIOD);
        let due: Vec<_> = self.unreported().extract_if(.., |client, _| !reported_at.contains_key(client)).collect();
        reported_at.extend(due.iter().map(|(client, _)| (*client, Instant::now())));
        due.into_iter().map(|((guid, ..), summary)| Report::Accessed { guid, summary }).collect()
    }

    fn unreported(&self) -> MutexGuard<'_, BTreeMap<Client, AccessSummary>> {
        // Every statement leaves the entries consistent, so a poisoned lock can be used.
        self.unreported.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn run(scheduler: &Scheduler) -> ! {
    let (log, mut reported_at) = (&scheduler.stores.access_log, BTreeMap::new());
    loop {
        if log.unreported().is_empty() {
            log.added.notified().await;
        }
        scheduler.level.wait_for(Level::SIXTH).await;
        sleep(DELAY).await;
        log.take_due(&mut reported_at).into_iter().for_each(|report| scheduler.reports.queue(report));
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::archive::ObjectSummary;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn client_is_reported_once_per_period() {
        let (log, guid, mut reported_at) = (AccessLog::default(), ArchiveGuid([1; 16]), BTreeMap::new());
        let deleted = |count, first: &str| AccessSummary {
            by: None,
            credential: None,
            read: None,
            deleted: Some(ObjectSummary { count, first: first.into() }),
        };
        log.add(guid, deleted(1, "a"));
        assert_eq!(log.take_due(&mut reported_at), [Report::Accessed { guid, summary: deleted(1, "a") }]);
        ["b", "c"].into_iter().for_each(|name| log.add(guid, deleted(1, name)));
        assert_eq!(log.take_due(&mut reported_at), []);
        tokio::time::advance(PERIOD).await;
        assert_eq!(log.take_due(&mut reported_at), [Report::Accessed { guid, summary: deleted(2, "b") }]);
    }
}
