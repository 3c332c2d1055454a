//! Compares the two copies of an archive, and plans the changes to the own one. It accesses no disk.
//!
//! restic stores packs, then indexes, then snapshots, and deletes in the opposite order. The stages keep that order, so a copy
//! that was a valid repository stays one, wherever a pull is interrupted.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::{ObjectInfo, ObjectKey, ObjectKind, ObjectName};

use crate::{
    inventory::Entry,
    merge::conflict_name,
    object,
    repository::Stored,
    store::{Arrival, CopyState},
};

/// The order in which objects are added.
const KINDS: [ObjectKind; 5] = [ObjectKind::Keys, ObjectKind::Config, ObjectKind::Data, ObjectKind::Index, ObjectKind::Snapshots];

/// An intact object of the other copy, by its position in the listing.
pub(super) type Fetch = (usize, Arrival);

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
    state: &'s CopyState,
    /// `None` if the hash is unknown.
    by_name: BTreeMap<&'s ObjectName, Option<&'s ObjectInfo>>,
    /// The latest deletion of each object in the trash.
    trash: BTreeMap<(ObjectKey, Timestamp), Stored>,
}

impl<'s> Side<'s> {
    fn of(state: &'s CopyState, is_repository: bool) -> Self {
        let known = state.intact.iter().chain(&state.damaged).map(|object| (&object.name, Some(object)));
        let by_name: BTreeMap<_, _> = known.chain(state.unreadable.iter().map(|name| (name, None))).collect();
        let stored = by_name.keys().filter(|_| is_repository).filter_map(|name| Stored::parse(name));
        let trash =
            stored.filter(|stored| stored.deleted.is_some()).map(|stored| ((stored.key, stored.arrived), stored)).collect();
        Self { state, by_name, trash }
    }

    fn has(&self, stored: Stored) -> bool {
        self.by_name.contains_key(&stored.name())
    }

    fn has_intact(&self, name: &ObjectName) -> bool {
        self.state.intact.binary_search_by(|object| object.name.cmp(name)).is_ok()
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
    pub(super) fn of(own: &CopyState, other: &CopyState, direction: Direction, horizon: Option<Timestamp>) -> Self {
        let [own_side, other_side] = [own, other].map(|state| Side::of(state, horizon.is_some()));
        let mut planner = Planner { own: own_side, other: other_side, direction, horizon, plan: Self::default() };
        other.intact.iter().enumerate().for_each(|(index, object)| planner.add(object, Some(index)));
        other.damaged.iter().for_each(|object| planner.add(object, None));
        let is_lasting = |name: &ObjectName| horizon.is_none() || Stored::is_lasting(name);
        for name in other.unreadable.iter().filter(|name| is_lasting(name)) {
            planner.add_as(name.clone(), planner.stored(name), Entry { size: 0, hash: None }, None);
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
            self.direction == Direction::TakeBack && stored.is_none() && self.own.state.removals.contains(object);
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
        if !self.other.state.removals.contains(own) && !is_kept {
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
        if in_trash.is_none() && !self.other.state.removals.contains(object) {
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

/// The objects of the other copy that replace damaged ones, and whether others have no replacement.
pub(super) fn repairs(own: &CopyState, other: &CopyState, is_repository: bool) -> (Vec<Fetch>, bool) {
    let all = replacements(own, other, is_repository);
    let is_stuck = all.values().any(Option::is_none);
    // The next repair takes an object that is needed twice.
    let mut used = BTreeSet::new();
    (all.into_values().flatten().filter(|(index, _)| used.insert(*index)).collect(), is_stuck)
}

/// The replacement of each damaged object, if the other copy has one. An object can be in the trash of only one copy, so it is
/// found by its hash. If that is unknown, its key and its time of arrival identify it.
pub(super) fn replacements<'s>(
    own: &'s CopyState,
    other: &CopyState,
    is_repository: bool,
) -> BTreeMap<&'s ObjectName, Option<Fetch>> {
    let by_hash: BTreeMap<Hash, usize> = other.intact.iter().enumerate().map(|(index, object)| (object.hash, index)).collect();
    let by_name = |name: &ObjectName| other.intact.binary_search_by(|object| object.name.cmp(name)).ok();
    // The next pass deletes what the source has removed, so that needs no repair.
    let is_removed = |object: &ObjectInfo| other.removals.contains(object) && !by_hash.contains_key(&object.hash);
    let mut replacements = BTreeMap::new();
    for object in own.damaged.iter().filter(|object| !is_removed(object)) {
        let same = by_name(&object.name).filter(|index| other.intact[*index].hash == object.hash);
        let index = same.or(by_hash.get(&object.hash).copied());
        replacements.insert(&object.name, index.map(|index| (index, Arrival::Repair(object.name.clone()))));
    }
    let upload = |name: &ObjectName| Stored::parse(name).filter(|_| is_repository).map(|stored| (stored.key, stored.arrived));
    let by_upload: BTreeMap<_, _> =
        other.intact.iter().enumerate().filter_map(|(index, object)| Some((upload(&object.name)?, index))).collect();
    for name in &own.unreadable {
        let index = by_name(name).or_else(|| by_upload.get(&upload(name)?).copied());
        replacements.insert(name, index.map(|index| (index, Arrival::RepairWithoutHash(name.clone()))));
    }
    replacements
}

/// It is the same for two copies that have the same objects and the same trash, damaged or not.
pub(super) fn digest(state: &CopyState) -> Hash {
    let without_hash = state.unreadable.iter().map(|name| ObjectInfo { name: name.clone(), size: 0, hash: Hash::ZERO });
    let mut all: Vec<_> = state.intact.iter().chain(&state.damaged).cloned().chain(without_hash).collect();
    all.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    object::digest(&all)
}
