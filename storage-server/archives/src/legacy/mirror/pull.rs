//! Carries out a plan on the own copy, if the other one has no journal.

use std::collections::{BTreeMap, BTreeSet};

use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, Comparison, MirrorOperation, OBJECTS_MAX, ObjectKey, ObjectKind, ObjectName,
};
use tokio::sync::OwnedMutexGuard;
use tracing::info;

use super::plan::{Deletion, Direction, Plan};
use crate::{
    ClientError,
    copy::open_part,
    layout::{PART, file_name, if_found, object_names},
    legacy::replacement::{Fetch, repairs, replacements},
    merge::check_same_repository,
    mirror::{Linked, Partner, Repaired},
    object::Checksum,
    repository::STALE_AFTER_MS,
    state::Stored,
    store::{CopyListing, LockedCopy},
    sync::Merging,
};

/// One listing of the other copy, and the transfers that follow from it.
pub(crate) struct Pull {
    pub(super) own: Linked,
    pub(super) partner: Partner,
    pub(super) other: CopyListing,
    /// The beginnings of objects that an earlier pull has left. `None` if a file is of no use.
    pub(super) parts: BTreeMap<ObjectName, Option<Checksum>>,
    listing: CopyListing,
    _exclusive: OwnedMutexGuard<()>,
}

fn key_of(name: &ObjectName) -> Option<ObjectKey> {
    Stored::parse(name).map(|stored| stored.key)
}

impl Pull {
    pub(crate) async fn begin(own: Linked) -> Result<Self, ClientError> {
        let (store, copy) = (own.store(), own.copy());
        let exclusive = store.begin_transfer(copy).await;
        let mut parts = BTreeMap::new();
        for name in store.in_copy(copy, |copy| Ok(object_names(&*copy.folder, PART)?)).await? {
            let part = name.clone();
            let opened = store.in_copy(copy, move |copy| Ok(open_part(&*copy.folder, &part))).await?;
            parts.insert(name, store.hash_part(opened).await?);
        }
        let mut partner = Partner::connect(&own).await?;
        let (other, listing) = tokio::join!(biased; partner.list(), own.listing());
        Ok(Self { other: other?, listing: listing?, own, partner, parts, _exclusive: exclusive })
    }

    /// A pass of the mirror.
    pub(crate) async fn follow(mut self) -> Result<Comparison, ClientError> {
        let comparison = self.add_and_delete().await?;
        // The source counts the objects as mirrored from now on, so the loss of a file must be noticed.
        self.own.store().in_copy(self.own.copy(), |copy| Ok(copy.make_inventory_durable()?)).await?;
        Ok(comparison)
    }

    async fn add_and_delete(&mut self) -> Result<Comparison, ClientError> {
        let plan = self.plan(Direction::Follow);
        if plan.has_surplus {
            check_same_repository(&self.listing.intact, &self.other.intact)?;
        }
        self.add(&plan).await?;
        if plan.has_surplus {
            return Ok(Comparison::SourceLacksObjects);
        }
        if plan.has_deletions() && self.must_defer_deletions(&plan).await? {
            return Ok(Comparison::DeletionsDeferred);
        }
        for stage in plan.deletions {
            self.delete(stage).await?;
        }
        Ok(if plan.is_partial {
            Comparison::Different
        } else {
            Comparison::Equal { removals_until: self.other.removals.until() }
        })
    }

    /// Whether a pass of the mirror would change nothing.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.plan(Direction::Follow).is_empty()
    }

    /// The source takes back what only the mirror has.
    pub(crate) async fn merge(mut self) -> Result<(), ClientError> {
        check_same_repository(&self.listing.intact, &self.other.intact)?;
        let _merging = Merging::begin(self.own.store(), self.own.copy(), self.own.link.fence).await?;
        // A prune can have deleted objects until now.
        self.listing = self.own.listing().await?;
        let plan = self.plan(Direction::TakeBack);
        self.add(&plan).await?;
        info!(copy = %self.own.copy(), objects = plan.fetches().count(), "objects taken back from the mirror");
        Ok(())
    }

    pub(crate) async fn repair(mut self) -> Result<Repaired, ClientError> {
        let (fetches, is_stuck) = repairs(&self.listing, &self.other, self.own.pairing.is_repository);
        // The other parts belong to a pass that will continue.
        let wanted: BTreeSet<_> = fetches.iter().map(|(index, _)| &self.other.intact[*index].name).collect();
        self.parts.retain(|name, _| wanted.contains(name));
        self.remove_useless_parts(fetches.iter()).await?;
        let repaired = self.fetch(&fetches).await?;
        Ok(Repaired::of(&repaired, is_stuck || (repaired.is_empty() && !fetches.is_empty())))
    }

    /// The damaged objects for which the other copy has no replacement.
    pub(crate) async fn beyond_repair(mut self) -> Result<BTreeSet<ObjectName>, ClientError> {
        let replacements = replacements(&self.listing, &self.other, self.own.pairing.is_repository);
        // `replacements` omits the objects that the other copy has removed.
        let has_no_replacement = |name: &&ObjectName| replacements.get(name).is_none_or(Option::is_none);
        let damaged = self.listing.damaged.iter().map(|object| &object.name).chain(&self.listing.unreadable);
        let mut lost: BTreeSet<_> = damaged.filter(has_no_replacement).cloned().collect();
        let intact_again = self.verify_counterparts(lost.iter().filter_map(key_of).collect()).await?;
        lost.retain(|name| key_of(name).is_none_or(|key| !intact_again.contains(&key)));
        // Locks are not mirrored.
        let is_lock = |name: &ObjectName| key_of(name).is_some_and(|key| key.kind == ObjectKind::Locks);
        lost.extend(self.own.store().damaged_names(self.own.copy()).into_iter().filter(is_lock));
        Ok(lost)
    }

    /// Has the other copy read its own damaged objects with these keys again. Returns the keys whose files have come back.
    async fn verify_counterparts(&mut self, keys: BTreeSet<ObjectKey>) -> Result<BTreeSet<ObjectKey>, ClientError> {
        let mut intact = BTreeSet::new();
        for name in self.other.damaged.iter().map(|object| &object.name).chain(&self.other.unreadable) {
            let Some(key) = key_of(name).filter(|key| keys.contains(key)) else { continue };
            // A refusal ends the connection.
            match Partner::connect(&self.own).await?.call(MirrorOperation::Verify(name.clone())).await {
                Ok(()) => _ = intact.insert(key),
                Err(error) if matches!(error.code(), Some(Code::ObjectDamaged | Code::ObjectNotFound)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(intact)
    }

    fn plan(&self, direction: Direction) -> Plan {
        let terms = self.own.terms();
        let horizon = self.own.pairing.is_repository.then(|| terms.map(|terms| terms.trash_horizon).unwrap_or_default());
        Plan::of(&self.listing, &self.other, direction, horizon)
    }

    async fn add(&mut self, plan: &Plan) -> Result<(), ClientError> {
        let (store, copy) = (self.own.store().clone(), self.own.copy());
        let added = plan.fetches().count();
        if added > 0 && (self.listing.intact.len() + self.listing.damaged.len() + added) as u64 > OBJECTS_MAX {
            let detail = format!("{copy} would have more than {OBJECTS_MAX} objects, including its trash");
            return Err(Code::TooManyObjects.because(detail).into());
        }
        self.remove_useless_parts(plan.fetches()).await?;
        for stage in &plan.additions {
            for renames in stage.revivals.chunks(store.batching().objects).map(<[_]>::to_vec) {
                self.own.change(move |copy| Ok(copy.rename(renames)?)).await?;
            }
            store.record_lost(copy, self.own.link.fence, stage.lost.clone()).await?;
            let arrived = self.fetch(&stage.fetches).await?.len();
            if arrived > 0 || !stage.revivals.is_empty() {
                store.note_usage(copy);
            }
            // The objects of the next stage can need those that are missing.
            if arrived < stage.fetches.len() {
                return Err(Code::ServerBusy.because("the archive has changed during the pass").into());
            }
        }
        Ok(())
    }

    async fn remove_useless_parts(&mut self, fetches: impl Iterator<Item = &Fetch>) -> Result<(), ArchiveRefusal> {
        let wanted: BTreeMap<_, _> =
            fetches.map(|(index, _)| &self.other.intact[*index]).map(|object| (&object.name, object)).collect();
        let is_useless = |name: &ObjectName, part: &mut Option<Checksum>| {
            part.as_ref().is_none_or(|part| wanted.get(name) != Some(&&part.info))
        };
        let files: Vec<_> = self.parts.extract_if(.., is_useless).map(|(name, _)| file_name(PART, &name)).collect();
        if files.is_empty() {
            return Ok(());
        }
        let remove = move |copy: &mut LockedCopy<'_>| {
            Ok(files.iter().try_for_each(|file| if_found(copy.folder.remove(file)).map(drop))?)
        };
        self.own.store().in_copy(self.own.copy(), remove).await
    }

    /// A prune at the source knows nothing of the clients that read the mirror. And while the mirror lacks an object, the packs that
    /// the source has deleted may have the only intact copy of its data.
    async fn must_defer_deletions(&mut self, plan: &Plan) -> Result<bool, ArchiveRefusal> {
        if !self.own.pairing.is_repository {
            return Ok(false);
        }
        // The additions can have restored damaged objects from the trash.
        let damaged = self.own.store().damaged_names(self.own.copy());
        let own_damage = damaged.iter().chain(&self.listing.unreadable);
        let is_damaged_at_source = |name| {
            self.other.unreadable.binary_search(name).is_ok()
                || self.other.damaged.binary_search_by(|it| it.name.cmp(name)).is_ok()
        };
        let lacks_objects = plan.additions.iter().any(|stage| !stage.lost.is_empty())
            || own_damage.filter(|name| Stored::is_lasting(name)).any(is_damaged_at_source);
        let now = self.own.mirrors.now();
        let is_locked = self.own.change(move |copy| {
            Ok(copy.catalogue().of_kind(ObjectKind::Locks).any(|lock| now.since_ms(lock.arrived()) < STALE_AFTER_MS))
        });
        Ok(self.own.pairing.defers_deletions || lacks_objects || is_locked.await?)
    }

    /// The source has deleted these objects on the request of a client that was allowed to.
    async fn delete(&mut self, stage: Vec<Deletion>) -> Result<(), ArchiveRefusal> {
        let mut stage = stage.into_iter().peekable();
        while stage.peek().is_some() {
            let (mut removed, mut forgotten, mut trashed) = (Vec::new(), Vec::new(), Vec::new());
            for deletion in stage.by_ref().take(self.own.store().batching().objects) {
                match deletion {
                    Deletion::Remove(name) => removed.push(name),
                    Deletion::Forget(name) => forgotten.push(name),
                    Deletion::Trash(stored, time) => trashed.push((stored, time)),
                }
            }
            let (now, terms) = (self.own.mirrors.now(), self.own.terms());
            let last_deletion = terms.map(|terms| terms.last_deletion).unwrap_or_default();
            let delete = move |copy: &mut LockedCopy<'_>| {
                copy.check_has_no_journal()?;
                for name in forgotten {
                    if copy.stored_bytes(&name)?.is_none() {
                        removed.push(name);
                    }
                }
                copy.remove(removed)?;
                if !trashed.is_empty() {
                    let catalogue = copy.catalogue();
                    let own_time = catalogue.next_time(now, last_deletion);
                    let rename = |(stored, time): (Stored, Option<_>)| {
                        (stored.name(), catalogue.in_trash(stored, time.unwrap_or(own_time)).name())
                    };
                    copy.rename(trashed.into_iter().map(rename).collect())?;
                    copy.store.note_usage(copy.id);
                }
                crate::points::deletions_followed();
                Ok(())
            };
            self.own.change(delete).await?;
        }
        Ok(())
    }
}
