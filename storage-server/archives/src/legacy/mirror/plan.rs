//! Compares the two copies of an archive, and plans the changes to the own one. It accesses no disk.
//!
//! restic stores packs, then indexes, then snapshots, and deletes in the opposite order. The stages keep that order, so a copy
//! that was a valid repository stays one, wherever a pull is interrupted.

use std::collections::BTreeMap;

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::{ObjectInfo, ObjectKey, ObjectKind, ObjectName};

use crate::{
    legacy::replacement::Fetch,
    merge::conflict_name,
    object,
    state::{Entry, Stored},
    store::{Arrival, CopyListing},
};

/// The order in which objects are added.
const KINDS: [ObjectKind; 5] = [ObjectKind::Keys, ObjectKind::Config, ObjectKind::Data, ObjectKind::Index, ObjectKind::Snapshots];

/// Additions that do not depend on each other.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Stage {
    /// Objects that come back from the own trash, as after a rollback.
    pub(super) revivals: Vec<(ObjectName, ObjectName)>,
    pub(super) fetches: Vec<Fetch>,
    /// Objects that neither copy has intact. They become damage of the own copy, so that their loss is noticed after a promotion.
    pub(super) lost: Vec<(ObjectName, Entry)>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Deletion {
    /// With the time at which the source has deleted it, if the own trash can use that.
    Trash(Stored, Option<Timestamp>),
    Remove(ObjectName),
    /// The record of an object without a hash, unless it has a file. That file can be the last copy.
    Forget(ObjectName),
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// One for each of [`KINDS`], and a last one for the trash.
    pub(super) additions: [Stage; KINDS.len() + 1],
    /// In stages, too.
    pub(super) deletions: [Vec<Deletion>; KINDS.len()],
    /// Whether the own copy has objects that the other one has neither kept nor deleted.
    pub(super) has_surplus: bool,
    /// Whether a deletion frees the name for a lost object, which only the next pass can record.
    pub(super) is_partial: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    /// The own copy is the mirror, and follows the source.
    Follow,
    /// The own copy is the source, and takes back what it has lost. A repository takes back all that the mirror has, also what it
    /// has deleted itself: a lost snapshot can need packs that a prune has taken for garbage since.
    TakeBack,
}

/// A copy, prepared for lookups.
struct Side<'s> {
    listing: &'s CopyListing,
    /// `None` if the hash is unknown.
    by_name: BTreeMap<&'s ObjectName, Option<&'s ObjectInfo>>,
    /// The latest deletion of each object in the trash.
    trash: BTreeMap<(ObjectKey, Timestamp), Stored>,
}

impl<'s> Side<'s> {
    fn of(listing: &'s CopyListing, is_repository: bool) -> Self {
        let known = listing.intact.iter().chain(&listing.damaged).map(|object| (&object.name, Some(object)));
        let by_name: BTreeMap<_, _> = known.chain(listing.unreadable.iter().map(|name| (name, None))).collect();
        let stored = by_name.keys().filter(|_| is_repository).filter_map(|name| Stored::parse(name));
        let trash =
            stored.filter(|stored| stored.deleted.is_some()).map(|stored| ((stored.key, stored.arrived), stored)).collect();
        Self { listing, by_name, trash }
    }

    fn has(&self, stored: Stored) -> bool {
        self.by_name.contains_key(&stored.name())
    }

    fn has_intact(&self, name: &ObjectName) -> bool {
        self.listing.intact.binary_search_by(|object| object.name.cmp(name)).is_ok()
    }

    fn in_trash(&self, stored: Stored) -> Option<Stored> {
        self.trash.get(&(stored.key, stored.arrived)).copied()
    }
}

struct Planner<'p> {
    own: Side<'p>,
    other: Side<'p>,
    direction: Direction,
    /// What was deleted up to this time has left the own trash. `None` if the archive is no repository.
    horizon: Option<Timestamp>,
    plan: Plan,
}

impl Plan {
    /// `horizon` is that of the own trash, and `None` if the archive is no repository.
    pub(super) fn of(own: &CopyListing, other: &CopyListing, direction: Direction, horizon: Option<Timestamp>) -> Self {
        let [own_side, other_side] = [own, other].map(|listing| Side::of(listing, horizon.is_some()));
        let mut planner = Planner { own: own_side, other: other_side, direction, horizon, plan: Self::default() };
        other.intact.iter().enumerate().for_each(|(index, object)| planner.add(object, Some(index)));
        other.damaged.iter().for_each(|object| planner.add(object, None));
        let is_lasting = |name: &ObjectName| horizon.is_none() || Stored::is_lasting(name);
        for name in other.unreadable.iter().filter(|name| is_lasting(name)) {
            planner.add_as(name.clone(), planner.stored(name), Entry::without_hash(0), None);
        }
        if direction == Direction::Follow {
            own.unreadable.iter().for_each(|name| planner.delete_unreadable(name));
            own.intact.iter().chain(&own.damaged).for_each(|object| planner.delete(object));
        }
        planner.plan
    }

    pub(super) fn fetches(&self) -> impl Iterator<Item = &Fetch> {
        self.additions.iter().flat_map(|stage| &stage.fetches)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.additions.iter().all(|stage| *stage == Stage::default()) && !self.has_deletions() && !self.has_surplus
    }

    pub(super) fn has_deletions(&self) -> bool {
        self.deletions.iter().any(|stage| !stage.is_empty())
    }
}

fn stage_of(stored: Option<Stored>) -> usize {
    let kind = stored.map_or(ObjectKind::Data, Stored::kind);
    KINDS.iter().position(|known| *known == kind).unwrap_or(0)
}

impl Planner<'_> {
    fn stored(&self, name: &ObjectName) -> Option<Stored> {
        self.horizon.and_then(|_| Stored::parse(name))
    }

    /// `index` is `None` if the other copy has the object damaged.
    fn add(&mut self, object: &ObjectInfo, index: Option<usize>) {
        let (stored, own) = (self.stored(&object.name), self.own.by_name.get(&object.name).copied());
        let is_deleted_here =
            self.direction == Direction::TakeBack && stored.is_none() && self.own.listing.removals.contains(object);
        let name = match (own, stored) {
            // The repair replaces an object whose hash is unknown.
            (Some(None), _) => return,
            (Some(Some(own)), _) if own.hash == object.hash => return,
            _ if is_deleted_here => return,
            (Some(Some(own)), _) if self.direction == Direction::Follow => return self.replace(own, index),
            (Some(Some(_)), _) => conflict_name(object),
            (None, Some(stored)) if stored.deleted.is_some() => return self.add_to_trash(stored, index),
            (None, _) => object.name.clone(),
        };
        self.add_as(name, stored, Entry::from(object), index);
    }

    /// Restores the object from this copy's trash if possible, because that may be its last intact copy.
    fn add_as(&mut self, name: ObjectName, stored: Option<Stored>, entry: Entry, index: Option<usize>) {
        let in_trash = stored.and_then(|stored| self.own.in_trash(stored)).filter(|twin| !self.other.has(*twin));
        let stage = &mut self.plan.additions[stage_of(stored)];
        match (in_trash, index) {
            _ if self.own.by_name.contains_key(&name) => {}
            (Some(twin), _) => stage.revivals.push((twin.name(), name)),
            (None, Some(index)) => stage.fetches.push((index, Arrival::New(name))),
            (None, None) => stage.lost.push((name, entry)),
        }
    }

    /// The source has other contents under the name. Unless it has replaced the own object, it must first keep both.
    fn replace(&mut self, own: &ObjectInfo, index: Option<usize>) {
        let kept = conflict_name(own);
        let is_kept = self.other.has_intact(&kept) || (self.other.by_name.contains_key(&kept) && !self.own.has_intact(&own.name));
        if !self.other.listing.removals.contains(own) && !is_kept {
            self.plan.has_surplus = true;
        } else if let Some(index) = index {
            // In the last stage, so that the copy has the former contents under their other name by then.
            self.plan.additions[KINDS.len()].fetches.push((index, Arrival::Replacement(own.hash)));
        } else {
            self.plan.deletions[0].push(Deletion::Remove(own.name.clone()));
            self.plan.is_partial = true;
        }
    }

    /// A rollback after a promotion needs the trash, too.
    fn add_to_trash(&mut self, stored: Stored, index: Option<usize>) {
        let visible = Stored { deleted: None, ..stored };
        let has_it = self.own.in_trash(stored).is_some() || self.own.has(visible);
        if let Some(index) = index.filter(|_| !has_it && stored.deleted > self.horizon) {
            self.plan.additions[KINDS.len()].fetches.push((index, Arrival::New(stored.name())));
        }
    }

    fn delete(&mut self, object: &ObjectInfo) {
        let stored = self.stored(&object.name);
        if self.other.by_name.contains_key(&object.name) || stored.is_some_and(|stored| stored.deleted.is_some()) {
            return;
        }
        let in_trash = stored.and_then(|stored| self.other.in_trash(stored));
        if in_trash.is_none() && !self.other.listing.removals.contains(object) {
            self.plan.has_surplus = true;
            return;
        }
        let time = in_trash.and_then(|twin| twin.deleted).filter(|time| Some(*time) > self.horizon);
        let deletion = stored.map_or_else(|| Deletion::Remove(object.name.clone()), |stored| Deletion::Trash(stored, time));
        self.plan.deletions[KINDS.len() - 1 - stage_of(stored)].push(deletion);
    }

    /// No removal can name an object whose hash is unknown, so only a trash proves that a client has deleted it.
    fn delete_unreadable(&mut self, name: &ObjectName) {
        if self.other.by_name.contains_key(name) {
            return;
        }
        let is_deleted = self.stored(name).is_some_and(|stored| self.other.in_trash(stored).is_some());
        let deletion = if is_deleted { Deletion::Remove } else { Deletion::Forget };
        self.plan.deletions[KINDS.len() - 1].push(deletion(name.clone()));
    }
}

/// It is the same for two copies that have the same objects and the same trash, damaged or not.
pub(crate) fn digest(listing: &CopyListing) -> Hash {
    let without_hash = listing.unreadable.iter().map(|name| ObjectInfo { name: name.clone(), size: 0, hash: Hash::ZERO });
    let mut all: Vec<_> = listing.intact.iter().chain(&listing.damaged).cloned().chain(without_hash).collect();
    all.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    object::digest(&all)
}
