//! Carries out a plan on the own copy.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{Timestamp, archive::ObjectSummary};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, Comparison, OBJECTS_MAX, ObjectKind, ObjectName};
use tokio::sync::OwnedMutexGuard;
use tracing::info;

use super::{
    Linked, Partner, Repaired,
    plan::{self, Deletion, Direction, Fetch, Plan},
};
use crate::{
    ArchiveStore, ClientError,
    copy::open_part,
    layout::{OBJECT, PART, file_name, if_found, object_names},
    merge::check_same_repository,
    object::Checksum,
    repository::{Catalogue, Stored},
    store::{CopyState, StoreError},
};

/// restic takes an older lock for stale.
const LOCK_MS: u64 = 30 * 60 * 1_000;

/// One listing of the other copy, and the transfers that follow from it.
pub(super) struct Pull {
    pub(super) own: Linked,
    pub(super) partner: Partner,
    pub(super) other: CopyState,
    /// The beginnings of objects that an earlier pull has left. `None` if a file is of no use.
    pub(super) parts: BTreeMap<ObjectName, Option<Checksum>>,
    state: CopyState,
    _exclusive: OwnedMutexGuard<()>,
}

/// Keeps prunes from deleting while it exists.
struct Merging(Linked);

impl Drop for Merging {
    fn drop(&mut self) {
        self.0.store().set_merging(self.0.copy(), false);
    }
}

impl Pull {
    pub(super) async fn begin(own: Linked) -> Result<Self, ClientError> {
        let (store, copy) = (own.store(), own.copy());
        let exclusive = own.mirrors.0.pulls.of(copy).lock_owned().await;
        let mut parts = BTreeMap::new();
        for name in store.in_copy(copy, |_, folder| Ok(object_names(&*folder, PART)?)).await? {
            let part = name.clone();
            let opened = store.in_copy(copy, move |_, folder| Ok(open_part(&*folder, &part))).await?;
            parts.insert(name, store.hash_part(opened).await?);
        }
        let mut partner = Partner::connect(&own).await?;
        let (other, state) = tokio::join!(biased; partner.list(), own.state());
        Ok(Self { other: other?, state: state?, own, partner, parts, _exclusive: exclusive })
    }

    /// A pass of the mirror.
    pub(super) async fn follow(mut self) -> Result<Comparison, ClientError> {
        let plan = self.plan(Direction::Follow);
        if plan.has_surplus {
            check_same_repository(&self.state.intact, &self.other.intact)?;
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
    pub(super) fn is_caught_up(&self) -> bool {
        self.plan(Direction::Follow).is_empty()
    }

    /// The source takes back what only the mirror has.
    pub(super) async fn merge(mut self) -> Result<(), ClientError> {
        check_same_repository(&self.state.intact, &self.other.intact)?;
        self.own.store().set_merging(self.own.copy(), true);
        let _merging = Merging(self.own.clone());
        self.own.store().note_merge(self.own.copy(), self.own.link.fence).await?;
        // A prune can have deleted objects until now.
        self.state = self.own.state().await?;
        let plan = self.plan(Direction::TakeBack);
        self.add(&plan).await?;
        info!(copy = %self.own.copy(), objects = plan.fetches().count(), "objects taken back from the mirror");
        Ok(())
    }

    pub(super) async fn repair(mut self) -> Result<Repaired, ClientError> {
        self.own.remove_stale_damaged_locks().await?;
        let (fetches, is_stuck) = plan::repairs(&self.state, &self.other, self.own.pairing.is_repository);
        // The other parts belong to a pass that will continue.
        let wanted: BTreeSet<_> = fetches.iter().map(|(index, _)| &self.other.intact[*index].name).collect();
        self.parts.retain(|name, _| wanted.contains(name));
        self.remove_useless_parts(fetches.iter()).await?;
        let repaired = self.fetch(&fetches).await?;
        let objects = repaired.first().map(|first| ObjectSummary { count: repaired.len() as u64, first: first.to_string() });
        Ok(Repaired { is_stuck: is_stuck || (objects.is_none() && !fetches.is_empty()), objects })
    }

    /// Those of the `damaged` objects for which the other copy has no replacement.
    pub(super) fn beyond_repair(&self, mut damaged: BTreeSet<ObjectName>) -> BTreeSet<ObjectName> {
        let replacements = plan::replacements(&self.state, &self.other, self.own.pairing.is_repository);
        damaged.retain(|name| match replacements.get(name) {
            Some(replacement) => replacement.is_none(),
            // It was repaired meanwhile, or it is a lock or a removed object, which no copy repairs.
            None => self.state.intact.binary_search_by(|object| object.name.cmp(name)).is_err(),
        });
        damaged
    }

    fn plan(&self, direction: Direction) -> Plan {
        let terms = self.own.mirrors.0.terms.of_copy(self.own.copy());
        let horizon = self.own.pairing.is_repository.then(|| terms.map(|terms| terms.trash_horizon).unwrap_or_default());
        Plan::of(&self.state, &self.other, direction, horizon)
    }

    async fn add(&mut self, plan: &Plan) -> Result<(), ClientError> {
        let (store, copy) = (self.own.store().clone(), self.own.copy());
        let added = plan.fetches().count();
        if added > 0 && (self.state.intact.len() + self.state.damaged.len() + added) as u64 > OBJECTS_MAX {
            let detail = format!("{copy} would have more than {OBJECTS_MAX} objects, including its trash");
            return Err(Code::TooManyObjects.because(detail).into());
        }
        self.remove_useless_parts(plan.fetches()).await?;
        for stage in &plan.additions {
            for renames in stage.revivals.chunks(store.batching().objects).map(<[_]>::to_vec) {
                self.own.change(move |store, folder| Ok(store.rename_objects(copy, folder, &renames)?)).await?;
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
        let remove = move |_: &ArchiveStore, folder: Box<dyn Folder>| {
            Ok(files.iter().try_for_each(|file| if_found(folder.remove(file)).map(drop))?)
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
        let own_damage = damaged.iter().chain(&self.state.unreadable);
        let is_damaged_at_source = |name| {
            self.other.unreadable.binary_search(name).is_ok()
                || self.other.damaged.binary_search_by(|it| it.name.cmp(name)).is_ok()
        };
        let lacks_objects = plan.additions.iter().any(|stage| !stage.lost.is_empty())
            || own_damage.filter(|name| Stored::is_lasting(name)).any(is_damaged_at_source);
        let (copy, now) = (self.own.copy(), self.own.now());
        let is_locked = move |catalogue: &Catalogue| {
            catalogue.of_kind(ObjectKind::Locks).any(|(lock, _)| now.since_ms(lock.arrived) < LOCK_MS)
        };
        let is_locked =
            self.own.change(move |store, folder| Ok(store.with_catalogue(copy, folder, |catalogue, _| is_locked(catalogue))?));
        Ok(self.own.pairing.defers_deletions || lacks_objects || is_locked.await?)
    }

    /// The source has deleted these objects on the request of a client that was allowed to.
    async fn delete(&mut self, stage: Vec<Deletion>) -> Result<(), ArchiveRefusal> {
        let (copy, mut stage) = (self.own.copy(), stage.into_iter().peekable());
        while stage.peek().is_some() {
            let (mut removed, mut forgotten, mut trashed) = (Vec::new(), Vec::new(), Vec::new());
            for deletion in stage.by_ref().take(self.own.store().batching().objects) {
                match deletion {
                    Deletion::Remove(name) => removed.push(name),
                    Deletion::Forget(name) => forgotten.push(name),
                    Deletion::Trash(stored, time) => trashed.push((stored, time)),
                }
            }
            let (now, terms) = (self.own.now(), self.own.mirrors.0.terms.of_copy(copy));
            let last_deletion = terms.map(|terms| terms.last_deletion).unwrap_or_default();
            let delete = move |store: &ArchiveStore, folder: &dyn Folder| {
                for name in forgotten {
                    if if_found(folder.open_file(&file_name(OBJECT, &name)))?.is_none() {
                        removed.push(name);
                    }
                }
                if !removed.is_empty() {
                    store.remove_objects(copy, folder, &removed)?;
                }
                if !trashed.is_empty() {
                    let renames: Vec<_> = store.with_catalogue(copy, folder, |catalogue, _| {
                        let own_time = catalogue.next_time(now, last_deletion);
                        let rename = |(stored, time): (Stored, Option<_>)| {
                            (stored.name(), catalogue.in_trash(stored, time.unwrap_or(own_time)).name())
                        };
                        trashed.into_iter().map(rename).collect()
                    })?;
                    store.rename_objects(copy, folder, &renames)?;
                    store.note_usage(copy);
                }
                bursar_net::point!("mirror.objects.deleted");
                Ok(())
            };
            self.own.change(delete).await?;
        }
        Ok(())
    }
}

impl Linked {
    fn now(&self) -> Timestamp {
        Timestamp(self.mirrors.0.clock.now_unix_ms())
    }

    /// Locks are not mirrored, so nothing can repair one. A newer one can still protect a prune, whose client then deletes it.
    async fn remove_stale_damaged_locks(&self) -> Result<(), ArchiveRefusal> {
        let (copy, now) = (self.copy(), self.now());
        let is_stale_lock = |stored: Stored| stored.kind() == ObjectKind::Locks && now.since_ms(stored.arrived) >= LOCK_MS;
        let mut locks = Vec::from_iter(self.store().damaged_names(copy));
        locks.retain(|name| self.pairing.is_repository && Stored::parse(name).is_some_and(is_stale_lock));
        if locks.is_empty() {
            return Ok(());
        }
        let (fence, marker) = (self.link.fence, Stored::MERGE_MARKER.name());
        self.change(move |store, folder| {
            if locks.contains(&marker) && store.with_catalogue(copy, folder, |catalogue, _| catalogue.has_locks())? {
                store.put_merge_marker(copy, folder, fence)?;
                locks.retain(|name| *name != marker);
            }
            Ok(store.remove_objects(copy, folder, &locks)?)
        })
        .await
    }

    /// Runs a job with the lock of the copy, if its link still allows changes.
    async fn change<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ArchiveStore, &dyn Folder) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let own = self.clone();
        self.store()
            .in_copy(self.copy(), move |store, folder| {
                own.check_may_write()?;
                work(store, &*folder)
            })
            .await
    }
}
