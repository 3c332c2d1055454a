//! Marks the [restore points](RestorePoint) of a repository in its journal, and measures them.
//!
//! A copy has a mark only while it has all objects that were visible at that time, except those whose loss was accepted. So the
//! [collector](super::collector) ends a mark before it removes one of them, and a [sync](crate::sync) takes a mark after it has
//! fetched them.

use std::io;

use bursar_domain::{
    Timestamp,
    repository::{KeptPoint, KeptPoints, RESTORE_POINTS_MAX, RestorePoint, Terms},
};
use bursar_protocol::ObjectKind;

use super::{Edit, LockedCopy};
use crate::state::{Change, Expiry, Fact, Stored};

/// The most marks that a home keeps although its own destination does not want them. That of its mirror may.
const UNWANTED_MAX: usize = 16;

impl LockedCopy<'_> {
    /// Call it after the put of a snapshot, also after a repeated one: the first can have ended before its mark.
    pub(crate) fn mark_restore_point(&mut self, snapshot: Stored, terms: &Terms, now: Timestamp) -> io::Result<()> {
        let catalogue = self.catalogue();
        let newest = catalogue.get(snapshot).map(|object| object.arrived()).filter(|at| *at == catalogue.latest);
        let can_mark = self.state.has_journal() && RestorePoint::has_room(catalogue.len() as u64);
        let Some(at) = newest.filter(|_| can_mark) else { return Ok(()) };
        let existing = self.state.restore_points();
        let Some(point) = RestorePoint::of_snapshot(at, now, &existing) else { return Ok(()) };
        let unwanted = existing.into_iter().rev().filter(|point| !terms.keeps(*point));
        let mut edits = Vec::from_iter(unwanted.skip(UNWANTED_MAX).map(|point| Edit::fact(Fact::PointEnded(point.at))));
        // A deletion within the same millisecond would change the point.
        edits.extend([Edit::fact(Fact::Point(point)), Edit::Note(Change::Latest(at.plus_ms(1))), Edit::Advance]);
        self.commit(edits)
    }

    /// The collector also leaves the objects that a running sync has fetched for its new points.
    pub(crate) fn expiry_for_collector(&self, terms: &Terms) -> Expiry {
        let mut expiry = self.state.expiry(terms);
        expiry.points.extend(&self.session.arriving_points);
        expiry
    }

    pub(crate) fn kept_points(&self, terms: &Terms) -> KeptPoints {
        let expiry = self.state.expiry(terms);
        let newest = &expiry.points[expiry.points.len().saturating_sub(RESTORE_POINTS_MAX)..];
        let mut points =
            Vec::from_iter(newest.iter().map(|point| KeptPoint { point: *point, snapshots: 0, reported_late: None }));
        for snapshot in self.catalogue().of_kind(ObjectKind::Snapshots) {
            for kept in &mut points {
                kept.snapshots += u64::from(snapshot.is_visible(Some(kept.point.at)));
            }
        }
        KeptPoints { points, bytes: expiry.bytes_of_points(self.catalogue()) }
    }
}
