//! Carries out what the terms of a repository order: a rollback, and the expiry of the trash. Both can be repeated.

use std::{collections::BTreeSet, io, sync::Arc};

use bursar_domain::{
    Timestamp,
    archive::CopyId,
    repository::{KeptPoints, Terms, Usage},
};
use bursar_protocol::{ArchiveRefusal, ObjectKind, ObjectName};

use crate::{
    ArchiveStore,
    state::{Catalogue, Object},
    store::LockedCopy,
};

/// The most objects that one job changes, so that the requests of clients get the lock in between.
const BATCH_MAX: usize = 500;

impl ArchiveStore {
    /// Moves to the trash what was added after `to`, and brings back what was deleted since. One added index that restic cannot
    /// read would keep it from restoring anything.
    pub async fn roll_back(&self, terms: &Terms, to: Timestamp, now: Timestamp) -> Result<(), ArchiveRefusal> {
        let copy = terms.home.copy;
        let terms = Arc::new(terms.clone());
        let find_locks = |copy: &mut LockedCopy<'_>| {
            copy.add_withheld_files(|file| file.is_lock())?;
            Ok(copy.catalogue().of_kind(ObjectKind::Locks).map(Object::name).collect())
        };
        let locks = self.in_copy(copy, find_locks).await?;
        self.change_in_batches(&terms, locks, |copy, _, names| copy.remove(names)).await?;
        let ordered = Arc::clone(&terms);
        let roll_back = move |copy: &mut LockedCopy<'_>| {
            copy.check_seal(ordered.fence)?;
            if copy.state().has_journal() {
                copy.roll_back(to, &ordered, now)?;
                crate::points::rollback_batch_committed();
                return Ok(Vec::new());
            }
            Ok(renames_of_rollback(copy.catalogue(), to, copy.time_of_change(&ordered, now)))
        };
        let renames = self.in_copy(copy, roll_back).await?;
        let rename = |copy: &mut LockedCopy<'_>, _: &Terms, renames| {
            copy.rename(renames)?;
            crate::points::rollback_batch_committed();
            Ok(())
        };
        self.change_in_batches(&terms, renames, rename).await?;
        self.note_usage(copy);
        Ok(())
    }

    /// Whether [`expire_trash`](Self::expire_trash) would remove anything.
    pub async fn has_expired_trash(&self, terms: &Terms) -> Result<bool, ArchiveRefusal> {
        Ok(!self.expired(terms).await?.is_empty())
    }

    /// Removes the objects that were deleted up to the horizon, except those of restore points. Their delay has ended, or an operator
    /// has overridden it.
    pub async fn expire_trash(&self, terms: &Terms) -> Result<usize, ArchiveRefusal> {
        self.check_remaining_twins(terms).await?;
        let expired = self.expired(terms).await?;
        let count = expired.len();
        self.change_in_batches(terms, expired, |copy, terms, names| copy.expire(terms, names)).await?;
        self.note_usage(terms.home.copy);
        Ok(count)
    }

    pub async fn usage(&self, terms: &Terms) -> Result<Usage, ArchiveRefusal> {
        self.read_under(terms, |copy, terms| {
            let usage = copy.catalogue().usage(&copy.state().expiry(terms), terms.accepted_until, copy.state().horizon());
            let gap_until = copy.state().gap_until().filter(|until| *until > terms.trash_horizon);
            let doubt = copy.session.rewrites.doubt(usage.last_snapshot);
            let received_bytes = doubt.map_or(usage.received_bytes, |doubt| copy.catalogue().received_with(doubt.last_backup));
            let undone_rollback = copy.state().history().and_then(|history| copy.catalogue().undone_rollback(&history.rollbacks));
            Usage {
                undone_rollback,
                head: copy.durable_head(),
                gap_until,
                doubt,
                backup_credential: copy.session.rewrites.backup_credential(usage.last_snapshot),
                received_bytes,
                needed_quota: copy.session.needed_quota,
                ..usage
            }
        })
        .await
    }

    #[doc(hidden)]
    pub async fn restore_points(&self, terms: &Terms) -> Result<KeptPoints, ArchiveRefusal> {
        self.read_under(terms, |copy, terms| copy.kept_points(terms)).await
    }

    /// Verifies the objects that stay although another one with their key expires. That may be the last chance to repair them.
    async fn check_remaining_twins(&self, terms: &Terms) -> Result<(), ArchiveRefusal> {
        let find = |copy: &LockedCopy<'_>, terms: &Terms| {
            let catalogue = copy.catalogue();
            let expiry = copy.expiry_for_collector(terms);
            let twins = expiry.objects(catalogue).flat_map(|object| catalogue.with_key(object.key()));
            twins.filter(|twin| !expiry.may_remove(*twin)).map(Object::name).collect()
        };
        let twins = self.read_under(terms, find).await?;
        self.find_damaged(terms.home.copy, twins).await?;
        Ok(())
    }

    /// An object stays while it can [repair](ArchiveStore::repair_locally) a damaged one that does not expire with it.
    async fn expired(&self, terms: &Terms) -> Result<Vec<ObjectName>, ArchiveRefusal> {
        self.read_under(terms, |copy, terms| {
            let catalogue = copy.catalogue();
            let expiry = copy.expiry_for_collector(terms);
            let damaged = copy.damaged_names().into_iter().filter_map(|name| catalogue.named(&name));
            let needed: BTreeSet<_> = damaged.filter(|object| !expiry.may_remove(*object)).map(Object::key).collect();
            expiry.objects(catalogue).filter(|object| !needed.contains(&object.key())).map(Object::name).collect()
        })
        .await
    }

    async fn read_under<T: Send + 'static>(
        &self,
        terms: &Terms,
        read: impl FnOnce(&LockedCopy<'_>, &Terms) -> T + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let terms = terms.clone();
        self.in_copy(terms.home.copy, move |copy| Ok(read(copy, &terms))).await
    }

    pub(super) fn batch_size(&self) -> usize {
        BATCH_MAX.min(self.batching().objects)
    }

    async fn change_in_batches<T: Clone + Send + Sync + 'static>(
        &self,
        terms: &Terms,
        items: Vec<T>,
        change: impl Fn(&mut LockedCopy<'_>, &Terms, Vec<T>) -> io::Result<()> + Copy + Send + 'static,
    ) -> Result<(), ArchiveRefusal> {
        for batch in items.chunks(self.batch_size()) {
            let batch = batch.to_vec();
            let terms = terms.clone();
            self.in_copy(terms.home.copy, move |copy| {
                copy.check_seal(terms.fence)?;
                Ok(change(copy, &terms, batch)?)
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

/// Without a journal, the names of the files say what is in the trash. An object that comes back loses its deletion.
fn renames_of_rollback(catalogue: &Catalogue, to: Timestamp, now: Timestamp) -> Vec<(ObjectName, ObjectName)> {
    let added = catalogue.all().filter(|object| object.is_shared() && object.is_visible(None) && object.arrived() > to);
    let mut renames: Vec<_> = added.map(|object| (object.name(), catalogue.in_trash(object.file, now).name())).collect();
    let stays = |key| catalogue.with_key(key).any(|other| other.is_visible(None) && other.arrived() <= to);
    let mut missing: Vec<_> = catalogue.all().filter(|object| object.is_visible(Some(to)) && !stays(object.key())).collect();
    missing.dedup_by_key(|object| object.key());
    renames.extend(missing.into_iter().map(|object| (object.name(), object.file.upload().name())));
    renames
}
