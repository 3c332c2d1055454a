//! Finds the objects of another copy that can replace damaged ones. It accesses no disk.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::Hash;
use bursar_protocol::{ObjectInfo, ObjectName};

use crate::{
    state::Stored,
    store::{Arrival, CopyListing},
};

/// An intact object of the other copy, by its position in the listing.
pub(super) type Fetch = (usize, Arrival);

/// The objects of the other copy that replace damaged ones, and whether others have no replacement.
pub(super) fn repairs(own: &CopyListing, other: &CopyListing, is_repository: bool) -> (Vec<Fetch>, bool) {
    let all = replacements(own, other, is_repository);
    let is_stuck = all.values().any(Option::is_none);
    // The next repair takes an object that is needed twice.
    let mut used = BTreeSet::new();
    (all.into_values().flatten().filter(|(index, _)| used.insert(*index)).collect(), is_stuck)
}

/// The replacement of each damaged object, if the other copy has one. An object can be in the trash of only one copy, so it is
/// found by its hash. If that is unknown, its key and its time of arrival identify it.
pub(super) fn replacements<'s>(
    own: &'s CopyListing,
    other: &CopyListing,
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
