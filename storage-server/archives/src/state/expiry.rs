//! Which deleted objects a repository no longer needs: those that have left the trash, and belong to no restore point.

use bursar_domain::{Timestamp, repository::RestorePoint};

use super::{Catalogue, Object};

#[derive(Default)]
pub(crate) struct Expiry {
    /// What was deleted up to this time has left the trash.
    pub(crate) horizon: Timestamp,
    /// The points that the copy keeps, the oldest first.
    pub(crate) points: Vec<RestorePoint>,
}

impl Expiry {
    pub(crate) fn may_remove(&self, object: Object<'_>) -> bool {
        object.is_expired(self.horizon) && !object.is_in_any(&self.points)
    }

    pub(crate) fn objects<'c>(&self, catalogue: &'c Catalogue) -> impl Iterator<Item = Object<'c>> {
        catalogue.expired(self.horizon).filter(|object| self.may_remove(*object))
    }

    /// Whether the copy has all that was visible at a time.
    pub(crate) fn has_state_at(&self, time: Timestamp) -> bool {
        time >= self.horizon || self.points.iter().any(|point| point.at == time)
    }

    /// The bytes that have left the trash, and are still there. Once the collector has run, all of them belong to restore points.
    pub(crate) fn bytes_of_points(&self, catalogue: &Catalogue) -> u64 {
        if self.points.is_empty() { 0 } else { catalogue.expired_bytes(self.horizon) }
    }

    pub(crate) fn bytes_in_trash(&self, catalogue: &Catalogue) -> u64 {
        catalogue.trash_bytes.saturating_sub(self.bytes_of_points(catalogue))
    }
}
