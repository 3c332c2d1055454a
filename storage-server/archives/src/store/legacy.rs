//! What the [routines without a journal](crate::legacy) need from the store: listings, removals, and the losses of another copy.

use std::{collections::BTreeSet, io};

use bursar_domain::{
    Hash,
    archive::{CopyId, Generation},
};
use bursar_protocol::{ArchiveRefusal, Listing, ObjectInfo, ObjectName};

use super::{ArchiveStore, LockedCopy, commit::Edit, inventories::Durability};
use crate::{
    OnDamage,
    legacy::copy::Manifest,
    state::{Change, Entry, State, Stored, removal},
};

/// The objects of a copy at one instant. Each list is sorted by name.
#[derive(Debug, Default)]
pub(crate) struct CopyListing {
    pub(crate) intact: Vec<ObjectInfo>,
    pub(crate) damaged: Vec<ObjectInfo>,
    /// Damaged objects whose hash is unknown.
    pub(crate) unreadable: Vec<ObjectName>,
    pub(crate) removals: Removals,
}

#[derive(Debug, Default)]
pub(crate) struct Removals {
    /// See [`State::removals`].
    pub(crate) objects: Option<BTreeSet<Hash>>,
    /// That of the state.
    pub(crate) version: u64,
}

impl Removals {
    fn of(state: &State) -> Self {
        Self { objects: state.removals.as_ref().map(|removals| removals.keys().copied().collect()), version: state.version }
    }

    pub(crate) fn contains(&self, object: &ObjectInfo) -> bool {
        self.objects.as_ref().is_some_and(|objects| objects.contains(&removal(&object.name, object.hash)))
    }

    /// The version up to which they can be forgotten once the mirror has them. `None` if there are none.
    pub(crate) fn until(&self) -> Option<u64> {
        self.objects.as_ref().filter(|objects| !objects.is_empty()).map(|_| self.version)
    }
}

impl ArchiveStore {
    /// The inner error is a damaged object that is not carried.
    pub(crate) async fn manifest(
        &self,
        copy: CopyId,
        on_damage: OnDamage,
    ) -> Result<Result<Manifest, ObjectName>, ArchiveRefusal> {
        let mut listing = self.list(copy).await?;
        let mut has_repaired = false;
        for name in &listing.unreadable {
            // This records the damage, which keeps the other copy of the move from being deleted.
            has_repaired |= self.verify(copy, name).await.is_ok();
        }
        if has_repaired {
            listing = self.list(copy).await?;
        }
        let carries_damage = on_damage == OnDamage::Carry && !listing.unreadable.is_empty();
        Ok(Manifest::of(listing, if carries_damage { self.list_damaged(copy).await? } else { Listing::default() }))
    }

    /// An object is listed as unreadable if its file has vanished, or is that of another object.
    pub(crate) async fn list(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        let found = self.list_folder(self.folder_of(copy).await?).await?;
        self.in_copy(copy, move |copy| {
            copy.check_has_no_journal()?;
            Ok(copy.check_listing(found)?)
        })
        .await
    }

    /// Lists a copy for a repair with the `available` objects. If its directory is missing, and the duplicate of its inventory has
    /// one of these objects, the directory is created again.
    pub(crate) async fn prepare_repair(&self, copy: CopyId, available: Vec<ObjectInfo>) -> Result<CopyListing, ArchiveRefusal> {
        self.locked(copy, move |lock| {
            if !lock.is_complete()? {
                let duplicated = lock.read_duplicate()?.newest;
                if !available.iter().any(|object| duplicated.get(&object.name) == Some(Entry::from(object))) {
                    return Ok(CopyListing::default());
                }
            }
            lock.create()?;
            let mut copy = lock.open()?;
            copy.learn_hashes(&available)?;
            Ok(copy.listing(false)?)
        })
        .await
    }

    /// The objects of a copy without a directory, as the duplicate of its inventory has them.
    pub(crate) async fn list_vanished(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        let duplicated = self.locked(copy, |lock| Ok(lock.read_duplicate()?.newest)).await?;
        let names: BTreeSet<_> = duplicated.objects().map(|(name, _)| name).collect();
        Ok(Listing { objects: Vec::new(), unreadable: names.into_iter().collect() })
    }

    /// Adds objects to the inventory that a merged copy should have had. They are then damaged, until they are put or deleted.
    pub(crate) async fn record_lost(
        &self,
        copy: CopyId,
        fence: Generation,
        mut lost: Vec<(ObjectName, Entry)>,
    ) -> Result<(), ArchiveRefusal> {
        if lost.is_empty() {
            return Ok(());
        }
        self.in_copy(copy, move |copy| {
            copy.check_seal(fence)?;
            copy.compare_files()?;
            lost.retain(|(name, _)| copy.state.get(name).is_none());
            Ok(copy.commit(lost.into_iter().map(|(name, entry)| Edit::Expect(name, entry, None)).collect())?)
        })
        .await
    }

    pub(crate) async fn removals(&self, copy: CopyId) -> Result<Removals, ArchiveRefusal> {
        self.in_copy(copy, |copy| Ok(Removals::of(&copy.state))).await
    }

    pub(crate) async fn forget_removals(&self, copy: CopyId, until: u64) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |copy| {
            if !copy.state.keeps_removals() {
                copy.record(&[Change::Mirrored(until)], Durability::Eventual)?;
            }
            Ok(())
        })
        .await
    }
}

impl LockedCopy<'_> {
    pub(crate) fn listing(&mut self, without_locks: bool) -> io::Result<CopyListing> {
        self.compare_files()?;
        let is_lock = |name: &ObjectName| Stored::parse(name).is_some_and(Stored::is_lock);
        let mut objects: Vec<_> = self.state.objects().filter(|(name, _)| !(without_locks && is_lock(name))).collect();
        objects.sort_by(|(one, _), (other, _)| one.cmp(other));
        let damaged = self.damaged_names();
        let mut listing = CopyListing { removals: Removals::of(&self.state), ..CopyListing::default() };
        for (name, Entry { size, hash }) in objects {
            match hash {
                None => listing.unreadable.push(name),
                Some(hash) if damaged.contains(&name) => listing.damaged.push(ObjectInfo { name, size, hash }),
                Some(hash) => listing.intact.push(ObjectInfo { name, size, hash }),
            }
        }
        Ok(listing)
    }

    /// A merge records an object without a hash if the leftover does not send it. In a repository, a name never gets other
    /// contents, so a later listing can supply the hash.
    fn learn_hashes(&mut self, available: &[ObjectInfo]) -> io::Result<()> {
        let known = available.iter().filter(|object| self.lacks_hash(&object.name) && Stored::is_of_repository(&object.name));
        self.commit(known.map(|object| Edit::Expect(object.name.clone(), Entry::from(object), None)).collect())
    }
}
