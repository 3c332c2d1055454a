//! Compares the sizes of a repository's packs with their records, without the lock of the copy. A short pack is verified, and is then
//! damage. A check that takes too long for the listing that began it continues in the background.

use std::sync::Arc;

use bursar_domain::{Timestamp, archive::CopyId};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectKind, ObjectName, PAGE_OBJECTS_MAX};
use futures_util::future::try_join_all;
use tokio::time::timeout;
use tracing::warn;

use super::{ArchiveStore, JOB_TIMEOUT, LockedCopy, stalled};
use crate::{object::with_other_sizes, state::Stored};

/// The number of concurrent jobs that measure packs on a store point. Uploads and restores keep the others.
pub(super) const JOBS: usize = 4;

/// How far a check has come.
#[derive(Clone, Copy)]
pub(crate) struct PackCheck {
    /// See [`Object::is_visible`](crate::state::Object::is_visible).
    at: Option<Timestamp>,
    last: Option<Stored>,
}

impl PackCheck {
    pub(crate) const fn of_packs_at(at: Option<Timestamp>) -> Self {
        Self { at, last: None }
    }
}

impl ArchiveStore {
    /// It can be cancelled, and then continued with the same `check`.
    pub(crate) async fn measure_packs(&self, copy: CopyId, check: &mut PackCheck) -> Result<(), ArchiveRefusal> {
        loop {
            let PackCheck { at, last } = *check;
            let page = move |copy: &mut LockedCopy<'_>| {
                let packs = copy.catalogue().after(last).filter(|it| it.kind() == ObjectKind::Data && it.is_visible(at));
                Ok(Vec::from_iter(packs.take(JOBS * PAGE_OBJECTS_MAX).map(|pack| (pack.file, pack.entry.size))))
            };
            let packs = self.in_copy(copy, page).await?;
            let Some(&(end, _)) = packs.last() else { return Ok(()) };
            let is_last_page = packs.len() < JOBS * PAGE_OBJECTS_MAX;
            let measure = |packs: &[(Stored, u64)]| self.measure_page(copy, packs.to_vec());
            let short = try_join_all(packs.chunks(PAGE_OBJECTS_MAX).map(measure)).await?.into_iter().flatten();
            self.find_damaged(copy, short.filter(|name| !self.is_damaged(copy, name)).collect()).await?;
            if is_last_page {
                return Ok(());
            }
            check.last = Some(end);
        }
    }

    /// Returns the packs that have another size.
    async fn measure_page(&self, copy: CopyId, packs: Vec<(Stored, u64)>) -> Result<Vec<ObjectName>, ArchiveRefusal> {
        let permit = timeout(JOB_TIMEOUT, Arc::clone(&self.0.pack_jobs).acquire_owned()).await.map_err(|_| stalled())?;
        let measure = move |folder: &dyn Folder, ()| {
            let _until_the_job_ends = permit;
            with_other_sizes(folder, &packs)
        };
        self.in_copy_then(copy, |_| Ok(()), measure).await
    }

    pub(crate) fn measure_packs_later(&self, copy: CopyId, check: PackCheck) {
        self.account(|accounts| _ = accounts.unmeasured.entry(copy).or_insert(check));
    }

    pub(crate) async fn measure_remaining_packs(&self) {
        while let Some((copy, mut check)) = self.account(|accounts| accounts.unmeasured.pop_first()) {
            if let Err(error) = self.measure_packs(copy, &mut check).await {
                warn!(%copy, %error, "cannot measure the packs of a repository, leaving them to the scrub");
            }
        }
    }
}
