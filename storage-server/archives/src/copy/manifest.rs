//! What the source of a move must hold, and which of that it has lost.

use std::collections::BTreeMap;

use bursar_domain::{Hash, archive::Size, archive_move::digest_with_damage};
use bursar_protocol::{Listing, ObjectInfo, ObjectName};

use super::Copied;
use crate::{
    inventory::{Entry, Inventory},
    object,
};

/// What a move does when its source has damaged objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnDamage {
    Fail,
    /// It copies the intact objects. The others are in the inventory of the new copy, so they are damaged there too.
    Carry,
}

pub(crate) struct Manifest {
    /// Sorted by name.
    pub(super) intact: Vec<ObjectInfo>,
    damaged: BTreeMap<ObjectName, Entry>,
}

impl Manifest {
    /// `damaged` has the inventory's entries of the damaged objects, with those without a hash as unreadable. Fails with an
    /// object that `listing` cannot read, and that is not among them.
    pub(crate) fn of(listing: Listing, damaged: Listing) -> Result<Self, ObjectName> {
        let with_hash = damaged.objects.iter().map(|object| (object.name.clone(), Entry::from(object)));
        let without_hash = damaged.unreadable.into_iter().map(|name| (name, Entry { size: 0, hash: None }));
        let damaged: BTreeMap<_, _> = with_hash.chain(without_hash).collect();
        let Listing { objects: mut intact, unreadable } = listing;
        intact.retain(|object| !damaged.contains_key(&object.name));
        unreadable.into_iter().find(|name| !damaged.contains_key(name)).map_or(Ok(Self { intact, damaged }), Err)
    }

    pub(super) fn find_intact(&self, name: &ObjectName) -> Option<&ObjectInfo> {
        self.intact.binary_search_by(|object| object.name.cmp(name)).ok().map(|index| &self.intact[index])
    }

    /// True also if the source has lost the object since it was copied.
    pub(super) fn includes(&self, object: &ObjectInfo) -> bool {
        self.find_intact(&object.name) == Some(object) || self.damaged.get(&object.name) == Some(&Entry::from(object))
    }

    pub(super) fn inventory(&self) -> Inventory {
        let mut inventory = Inventory::of(&self.intact);
        inventory.objects.extend(self.damaged.clone());
        inventory
    }

    /// It does not depend on which objects are damaged.
    pub(crate) fn digest(&self) -> Hash {
        if self.damaged.is_empty() {
            return object::digest(&self.intact);
        }
        let info = |(name, entry): (_, Entry)| ObjectInfo { name, size: entry.size, hash: entry.hash.unwrap_or(Hash::ZERO) };
        object::digest(&self.inventory().objects.into_iter().map(info).collect::<Vec<_>>())
    }

    /// The report of a copy that has this many of the objects.
    pub(super) fn copied(&self, present: usize) -> Copied {
        let sizes = self.intact.iter().map(|object| object.size).chain(self.damaged.values().map(|entry| entry.size));
        let objects = self.intact.len() + self.damaged.len();
        let digest = if present < objects { digest_with_damage(self.digest()) } else { self.digest() };
        Copied { digest, size: Size { bytes: sizes.fold(0, u64::saturating_add), objects: objects as u64 } }
    }
}
