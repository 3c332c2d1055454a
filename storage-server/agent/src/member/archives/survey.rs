//! Reports the copies on one store point that the ledger does not know, and labels those that it knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    time::Duration,
};

use bursar_archives::ArchiveStore;
use bursar_domain::{
    Epoch, Level, StorePointId,
    archive::{CopyId, Location},
    unknown_copy::{Contents, Label, SURVEYED_MAX, Survey},
};
use bursar_protocol::COPIES_PER_PAGE;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::{Archives, jobs::JobError};

/// How often the directories are listed. The authority is asked only about new ones.
const INTERVAL: Duration = Duration::from_secs(30);
/// How often it is asked about all of them, which updates the labels of renamed devices.
const FULL_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

pub(super) async fn run(archives: &Archives, id: StorePointId, epoch: Epoch, store: &ArchiveStore) -> Infallible {
    archives.level.wait_for(Level::SIXTH).await;
    loop {
        let began = Instant::now();
        let mut surveyor = Surveyor { archives, id, epoch, store, known: BTreeSet::new(), reported: None };
        while began.elapsed() < FULL_INTERVAL {
            if let Err(error) = surveyor.round().await {
                warn!(store_point = %id, %error, "cannot survey a store point, retrying");
            }
            sleep(INTERVAL).await;
        }
    }
}

/// The label of a copy that a task creates. Without one, the next survey provides it.
pub(super) async fn label_of(archives: &Archives, location: Location) -> Option<Label> {
    if archives.level.get() < Level::SIXTH {
        return None;
    }
    archives.reports.labels(location.store_point, vec![location.copy]).await.ok()?.pop()?.1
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
    archives: &'s Archives,
    id: StorePointId,
    epoch: Epoch,
    store: &'s ArchiveStore,
    /// The copies that the ledger has known in this epoch.
    known: BTreeSet<CopyId>,
    /// The other copies, as of the last complete round.
    reported: Option<BTreeMap<CopyId, Contents>>,
}

impl Surveyor<'_> {
    async fn round(&mut self) -> Result<(), JobError> {
        if self.reported.is_some() {
            let others = self.other_copies().await?;
            if let (current, Ok(())) = self.describe(others).await
                && self.reported == Some(current)
            {
                return Ok(());
            }
        }
        let (is_surveyed, recorded) = self.recorded().await?;
        self.known.retain(|copy| !recorded.contains_key(copy));
        let mut others = self.other_copies().await?;
        for page in Vec::from_iter(others.iter().copied()).chunks(COPIES_PER_PAGE) {
            for (copy, label) in self.archives.reports.labels(self.id, page.to_vec()).await? {
                write_label(self.store, copy, label).await;
                others.remove(&copy);
                self.known.insert(copy);
            }
        }
        let gone: Vec<_> = recorded.keys().copied().filter(|copy| !others.contains(copy)).collect();
        // The disk is read again after the ledger, because a task may have deleted a copy that the ledger knew until then.
        let (current, all_read) = self.describe(others).await;
        let is_news = |(copy, contents): &(&CopyId, &Contents)| {
            [Some(&recorded), self.reported.as_ref()].into_iter().flatten().all(|told| told.get(copy) != Some(contents))
        };
        let found = current.iter().filter(is_news).map(|(copy, contents)| (*copy, contents.clone())).collect();
        self.report(found, gone, !is_surveyed && all_read.is_ok()).await?;
        all_read?;
        self.reported = Some(current);
        Ok(())
    }

    async fn other_copies(&mut self) -> Result<BTreeSet<CopyId>, JobError> {
        let all = self.store.copies().await?;
        self.known.retain(|copy| all.contains(copy));
        Ok(&all - &self.known)
    }

    /// One directory that cannot be read must not hide the others.
    async fn describe(&self, copies: BTreeSet<CopyId>) -> (BTreeMap<CopyId, Contents>, Result<(), JobError>) {
        let (mut described, mut all_read) = (BTreeMap::new(), Ok(()));
        for copy in copies {
            match self.store.describe(copy).await {
                Ok(contents) => described.extend(contents.map(|contents| (copy, contents))),
                Err(error) => all_read = Err(format!("cannot read {copy}: {error}").into()),
            }
        }
        (described, all_read)
    }

    /// Whether the ledger has a complete survey, and the unknown copies that it has.
    async fn recorded(&self) -> Result<(bool, BTreeMap<CopyId, Contents>), JobError> {
        let (mut unknown, mut first) = (BTreeMap::new(), None);
        loop {
            let page = self.archives.reports.survey_record(self.id, first).await?;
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
            self.archives.reports.survey(part, &*self.archives.entropy).await?;
        }
        Ok(())
    }
}
