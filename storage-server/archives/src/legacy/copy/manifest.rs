//! What the source of a move must hold, and which of that it has lost.

use std::collections::BTreeMap;

use bursar_domain::{Hash, archive::Size, archive_move::digest_with_damage};
use bursar_protocol::{Listing, ObjectInfo, ObjectName};

use crate::{Copied, object, state::State};

pub(crate) struct Manifest {
    /// Sorted by name.
    pub(super) intact: Vec<ObjectInfo>,
    damaged: BTreeMap<ObjectName, ObjectInfo>,
}

impl Manifest {
    /// `damaged` is the source's list of its damaged objects. Fails with an object that can neither be copied nor left behind.
    pub(crate) fn of(listing: Listing, damaged: Listing) -> Result<Self, ObjectName> {
        let Listing { objects: mut intact, unreadable } = listing;
        let lost: BTreeMap<_, _> = damaged.objects.into_iter().map(|object| (object.name.clone(), object)).collect();
        intact.retain(|object| !lost.contains_key(&object.name));
        let obstacle = damaged.unreadable.into_iter().chain(unreadable).find(|name| !lost.contains_key(name));
        obstacle.map_or(Ok(Self { intact, damaged: lost }), Err)
    }

    pub(super) fn find_intact(&self, name: &ObjectName) -> Option<&ObjectInfo> {
        self.intact.binary_search_by(|object| object.name.cmp(name)).ok().map(|index| &self.intact[index])
    }

    /// True also if the source has lost the object since it was copied.
    pub(super) fn includes(&self, object: &ObjectInfo) -> bool {
        self.find_intact(&object.name) == Some(object) || self.damaged.get(&object.name) == Some(object)
    }

    pub(super) fn state(&self) -> State {
        State::of(self.intact.iter().chain(self.damaged.values()))
    }

    /// It does not depend on which objects are damaged.
    pub(crate) fn digest(&self) -> Hash {
        if self.damaged.is_empty() {
            return object::digest(&self.intact);
        }
        let mut all: Vec<_> = self.intact.iter().chain(self.damaged.values()).cloned().collect();
        all.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        object::digest(&all)
    }

    /// The report of a copy that has this many of the objects.
    pub(super) fn copied(&self, present: usize) -> Copied {
        let sizes = self.intact.iter().chain(self.damaged.values()).map(|object| object.size);
        let objects = self.intact.len() + self.damaged.len();
        let digest = if present < objects { digest_with_damage(self.digest()) } else { self.digest() };
        Copied { digest, size: Size { bytes: sizes.fold(0, u64::saturating_add), objects: objects as u64 } }
    }
}
