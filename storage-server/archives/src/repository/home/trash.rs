//! Carries out what the terms of a repository order: a rollback, and the expiry of the trash. Both can be repeated.

use std::collections::BTreeSet;

use bursar_domain::{
    Timestamp,
    archive::CopyId,
    repository::{Terms, Usage},
};
use bursar_protocol::{ArchiveRefusal, ObjectKind, ObjectName};

use crate::{
    ArchiveStore,
    state::{Catalogue, Stored},
};

/// The most objects that one job changes, so that the requests of clients get the lock in between.
const BATCH_MAX: usize = 500;

impl ArchiveStore {
    /// Moves to the trash what was added after `to`, and brings back what was deleted since. One added index that restic cannot
    /// read would keep it from restoring anything.
    pub async fn roll_back(&self, terms: &Terms, to: Timestamp, now: Timestamp) -> Result<(), ArchiveRefusal> {
        let (copy, last_deletion) = (terms.home.copy, terms.last_deletion);
        let plan = move |catalogue: &Catalogue| {
            let deleted = catalogue.next_time(now, last_deletion);
            let (locks, objects): (Vec<_>, Vec<_>) = catalogue.all().partition(|stored| stored.kind() == ObjectKind::Locks);
            let added = objects.iter().filter(|stored| stored.deleted.is_none() && stored.arrived > to);
            let mut renames: Vec<_> = added.map(|stored| (*stored, catalogue.in_trash(*stored, deleted))).collect();
            let stays =
                |stored: &Stored| catalogue.with_key(stored.key).any(|(other, _)| other.deleted.is_none() && other.arrived <= to);
            let mut missing: Vec<_> = objects.iter().filter(|stored| stored.is_visible(Some(to)) && !stays(stored)).collect();
            missing.dedup_by_key(|stored| stored.key);
            renames.extend(missing.into_iter().map(|stored| (*stored, Stored { deleted: None, ..*stored })));
            (locks, renames)
        };
        let (locks, renames) = self.read_catalogue(copy, plan).await?;
        self.remove_all(terms, &locks).await?;
        for batch in renames.chunks(self.batch_size()) {
            let (fence, batch): (_, Vec<_>) = (terms.fence, batch.iter().map(|(from, to)| (from.name(), to.name())).collect());
            self.in_copy(copy, move |copy| {
                copy.check_seal(fence)?;
                Ok(copy.rename(batch)?)
            })
            .await?;
            bursar_net::point!("repository.rollback.renamed");
        }
        self.note_usage(copy);
        Ok(())
    }

    /// Whether [`expire_trash`](Self::expire_trash) would remove anything.
    pub async fn has_expired_trash(&self, terms: &Terms) -> Result<bool, ArchiveRefusal> {
        Ok(!self.expired(terms).await?.is_empty())
    }

    /// Removes the objects that were deleted up to the horizon. Their delay has ended, or an operator has overridden it.
    pub async fn expire_trash(&self, terms: &Terms) -> Result<usize, ArchiveRefusal> {
        self.check_remaining_twins(terms).await?;
        let expired = self.expired(terms).await?;
        self.remove_all(terms, &expired).await?;
        self.note_usage(terms.home.copy);
        Ok(expired.len())
    }

    pub async fn usage(&self, terms: &Terms) -> Result<Usage, ArchiveRefusal> {
        let accepted_until = terms.accepted_until;
        self.in_copy(terms.home.copy, move |copy| Ok(copy.catalogue().usage(accepted_until, copy.session.needed_quota))).await
    }

    /// Verifies the objects that stay although another one with their key expires. That may be the last chance to repair them.
    async fn check_remaining_twins(&self, terms: &Terms) -> Result<(), ArchiveRefusal> {
        let copy = terms.home.copy;
        let horizon = terms.trash_horizon;
        let find = move |catalogue: &Catalogue| {
            let expired = catalogue.all().filter(|stored| stored.is_expired(horizon));
            let twins = expired.flat_map(|stored| catalogue.with_key(stored.key)).map(|(twin, _)| twin);
            twins.filter(|twin| !twin.is_expired(horizon)).map(Stored::name).collect()
        };
        let twins = self.read_catalogue(copy, find).await?;
        self.find_damaged(copy, twins).await?;
        Ok(())
    }

    /// An object stays while it can [repair](ArchiveStore::repair_locally) a damaged one that does not expire with it.
    async fn expired(&self, terms: &Terms) -> Result<Vec<Stored>, ArchiveRefusal> {
        let copy = terms.home.copy;
        let horizon = terms.trash_horizon;
        let is_expired = move |stored: &Stored| stored.is_expired(horizon);
        let mut expired: Vec<_> =
            self.read_catalogue(copy, move |catalogue| catalogue.all().filter(is_expired).collect()).await?;
        let damaged = self.damaged_names(copy);
        let needed: BTreeSet<_> =
            damaged.iter().filter_map(Stored::parse).filter(|it| !is_expired(it)).map(|it| it.key).collect();
        expired.retain(|stored| !needed.contains(&stored.key));
        Ok(expired)
    }

    pub(super) fn batch_size(&self) -> usize {
        BATCH_MAX.min(self.batching().objects)
    }

    async fn remove_all(&self, terms: &Terms, objects: &[Stored]) -> Result<(), ArchiveRefusal> {
        let (copy, fence) = (terms.home.copy, terms.fence);
        for batch in objects.chunks(self.batch_size()) {
            let names: Vec<ObjectName> = batch.iter().copied().map(Stored::name).collect();
            self.in_copy(copy, move |copy| {
                copy.check_seal(fence)?;
                Ok(copy.remove(names)?)
            })
            .await?;
        }
        Ok(())
    }

    pub(super) async fn read_catalogue<T: Send + 'static>(
        &self,
        copy: CopyId,
        read: impl FnOnce(&Catalogue) -> T + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        self.in_copy(copy, move |copy| Ok(read(copy.catalogue()))).await
    }
}
