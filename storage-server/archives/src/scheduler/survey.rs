//! Reports the copies on one store point that the ledger does not know, and labels those that it knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bursar_domain::{
    Epoch, Level, StorePointId,
    archive::{CopyId, Location, Size},
    unknown_copy::{Contents, Label, SURVEYED_MAX, Survey},
};
use bursar_protocol::{ArchiveRefusalCode, COPIES_PER_PAGE};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::{Scheduler, jobs::JobError};
use crate::ArchiveStore;

/// How often the directories are listed. The authority is asked only about new ones.
const INTERVAL: Duration = Duration::from_secs(30);
/// How often it is asked for its unknown copies, although the disk has not changed. A leftover can become one.
const RECORD_INTERVAL: Duration = Duration::from_secs(600);
/// How often it is asked about all of them, which updates the labels of renamed devices.
const FULL_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

pub(super) async fn run(scheduler: &Scheduler, id: StorePointId, epoch: Epoch, store: &ArchiveStore) -> ! {
    scheduler.level.wait_for(Level::SIXTH).await;
    loop {
        let began = Instant::now();
        let mut surveyor =
            Surveyor { scheduler, id, epoch, store, known: BTreeSet::new(), reported: BTreeMap::new(), compared_at: None };
        while began.elapsed() < FULL_INTERVAL {
            if let Err(error) = surveyor.round().await {
                warn!(store_point = %id, %error, "cannot survey a store point, retrying");
            }
            sleep(INTERVAL).await;
        }
    }
}

/// The label of a copy that a task creates. Without one, the next survey provides it.
pub(super) async fn label_of(scheduler: &Scheduler, location: Location) -> Option<Label> {
    if scheduler.level.get() < Level::SIXTH {
        return None;
    }
    scheduler.reports.labels(location.store_point, vec![location.copy]).await.ok()?.pop()?.1
}

/// A disk that refuses a label can still serve and give up its objects.
pub(super) async fn write_label(store: &ArchiveStore, copy: CopyId, label: Option<Label>) {
    if let Some(label) = label
        && let Err(error) = store.label(copy, label).await
    {
        debug!(%copy, %error, "cannot label a copy");
    }
}

struct Surveyor<'s> {
    scheduler: &'s Scheduler,
    id: StorePointId,
    epoch: Epoch,
    store: &'s ArchiveStore,
    /// The copies that the ledger has known in this epoch.
    known: BTreeSet<CopyId>,
    /// The other copies, as of the last complete round.
    reported: BTreeMap<CopyId, Contents>,
    compared_at: Option<Instant>,
}

impl Surveyor<'_> {
    async fn round(&mut self) -> Result<(), JobError> {
        if self.compared_at.is_some_and(|at| at.elapsed() < RECORD_INTERVAL) {
            let others = self.other_copies().await?;
            if self.describe(others).await? == self.reported {
                return Ok(());
            }
        }
        let (is_surveyed, recorded) = self.recorded().await?;
        self.known.retain(|copy| !recorded.contains_key(copy));
        let mut others = self.other_copies().await?;
        for page in Vec::from_iter(others.iter().copied()).chunks(COPIES_PER_PAGE) {
            for (copy, label) in self.scheduler.reports.labels(self.id, page.to_vec()).await? {
                write_label(self.store, copy, label).await;
                others.remove(&copy);
                self.known.insert(copy);
            }
        }
        let gone: Vec<_> = recorded.keys().copied().filter(|copy| !others.contains(copy)).collect();
        // The disk is read again after the ledger, because a task may have deleted a copy that the ledger knew until then.
        let current = self.describe(others).await?;
        let is_news = |(copy, contents): &(&CopyId, &Contents)| {
            [&recorded, &self.reported].iter().all(|told| told.get(copy) != Some(contents))
        };
        let found = current.iter().filter(is_news).map(|(copy, contents)| (*copy, contents.clone())).collect();
        self.report(found, gone, !is_surveyed).await?;
        (self.reported, self.compared_at) = (current, Some(Instant::now()));
        Ok(())
    }

    async fn other_copies(&mut self) -> Result<BTreeSet<CopyId>, JobError> {
        let all = self.store.copies().await?;
        self.known.retain(|copy| all.contains(copy));
        Ok(&all - &self.known)
    }

    /// A directory that cannot be read counts as incomplete, so that it neither hides the others nor goes unnoticed.
    async fn describe(&self, copies: BTreeSet<CopyId>) -> Result<BTreeMap<CopyId, Contents>, JobError> {
        let mut described = BTreeMap::new();
        for copy in copies {
            let contents = match self.store.describe(copy).await {
                Err(error) if error.code == ArchiveRefusalCode::DiskError => {
                    warn!(%copy, %error, "cannot read an unknown copy");
                    Some(Contents { size: Size::default(), is_complete: false, seal: None, label: None, is_repository: false })
                }
                described => described?,
            };
            described.extend(contents.map(|contents| (copy, contents)));
        }
        Ok(described)
    }

    /// Whether the ledger has a complete survey, and the unknown copies that it has.
    async fn recorded(&self) -> Result<(bool, BTreeMap<CopyId, Contents>), JobError> {
        let (mut unknown, mut first) = (BTreeMap::new(), None);
        loop {
            let page = self.scheduler.reports.survey_record(self.id, first).await?;
            unknown.extend(page.unknown);
            first = page.next;
            if first.is_none() {
                return Ok((page.is_surveyed, unknown));
            }
        }
    }

    async fn report(&self, found: Vec<(CopyId, Contents)>, gone: Vec<CopyId>, completes: bool) -> Result<(), JobError> {
        let empty = Survey { store_point: self.id, epoch: self.epoch, found: Vec::new(), gone: Vec::new(), is_last: false };
        let mut parts: Vec<_> =
            found.chunks(SURVEYED_MAX as usize).map(|found| Survey { found: found.to_vec(), ..empty.clone() }).collect();
        parts.extend(gone.chunks(SURVEYED_MAX as usize).map(|gone| Survey { gone: gone.to_vec(), ..empty.clone() }));
        parts.extend(completes.then_some(Survey { is_last: true, ..empty }));
        for part in parts {
            self.scheduler.reports.survey(part, &*self.scheduler.entropy).await?;
        }
        Ok(())
    }
}
