//! An unknown copy: the directory of an archive that is on a store point, but not in the ledger.
//!
//! A restore of the authority loses placements and moves, and a disk can return after it was abandoned, or come from another
//! cluster. So each server *surveys* its store points, and reports the copies that the ledger does not know.
//!
//! ```text
//!           ┌─ of a known archive ──> newer: becomes the home ─┐
//! survey ───┤                         older ───────────────────┼──> the other copy is merged into the home, then deleted
//!           └─ otherwise ──> unknown copy, alert ──> adoption ─┘
//! ```
//!
//! Nothing deletes an unknown copy, and a store point that has one is not empty. All of this needs feature level 6.

mod adoption;
mod noun;
mod reconciliation;

use serde::{Deserialize, Serialize};

use crate::{
    alert,
    archive::{Archive, CopyId, Generation, Location, Size, TicketKey},
    cursor::Epoch,
    decision::Outcome,
    device::Device,
    draft::Draft,
    encoding::{Encoded, Kind},
    ids::ArchiveGuid,
    nouns::{DestinationId, DeviceGroupId, DeviceId, StorePointId, UnknownCopyId},
    state::{Stamp, State, advance_past},
    table::Row,
};

pub use adoption::Obstacle;
pub use reconciliation::{SURVEYED_MAX, is_known};
pub(crate) use reconciliation::{can_have_archive, end_move_of_former_home, keep_leftovers, merge, reconcile_siblings};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnknownCopy {
    pub id: UnknownCopyId,
    pub destination: DestinationId,
    pub location: Location,
    pub contents: Contents,
    /// When it was found.
    pub created: Stamp,
    /// When its contents last changed.
    pub changed: Stamp,
}

/// What a server has found in the directory of a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contents {
    pub size: Size,
    /// `false` if a move has not finished it, or if its directory cannot be read. Such a copy is merged, but never becomes a home.
    pub is_complete: bool,
    pub seal: Option<Generation>,
    pub label: Option<Label>,
    /// Whether it has objects of restic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_repository: bool,
}

/// The device of a copy, as stored in the copy's directory. It has no ids, because a restore of the authority can reuse those.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Label {
    pub guid: String,
    pub name: String,
    pub platform: String,
}

impl From<&Device> for Label {
    fn from(device: &Device) -> Self {
        Self { guid: device.guid.to_string(), name: device.name.to_string(), platform: device.platform.to_string() }
    }
}

impl Encoded for UnknownCopy {
    const KIND: Kind = Kind::UnknownCopy;
}

impl Row for UnknownCopy {
    type Id = UnknownCopyId;
    type Key = (StorePointId, Option<CopyId>);
    fn id(&self) -> UnknownCopyId {
        self.id
    }
    /// The copy is always present. `None` begins the range of a store point.
    fn key(&self) -> Option<Self::Key> {
        Some((self.location.store_point, Some(self.location.copy)))
    }
}

pub fn find(state: &State, store_point: StorePointId, copy: CopyId) -> Option<&UnknownCopy> {
    state.unknown_copies().find(&(store_point, Some(copy))).map(|row| &**row)
}

/// The unknown copies of a store point, ordered by copy, from `first` on.
pub fn on_store_point(state: &State, store_point: StorePointId, first: Option<CopyId>) -> impl Iterator<Item = &UnknownCopy> {
    let rows = state.unknown_copies().range((store_point, first)..);
    rows.take_while(move |row| row.location.store_point == store_point).map(|row| &**row)
}

/// The unknown copies of an archive, by id.
pub fn with_guid(state: &State, guid: ArchiveGuid) -> impl Iterator<Item = &UnknownCopy> {
    let ids = crate::archive::of_key(&state.tables.archive_index.unknown_copies, guid);
    ids.filter_map(|id| state.unknown_copies().get(id)).map(|row| &**row)
}

/// Whether another copy may have objects that the home of an archive has yet to take over.
pub(crate) fn may_have_unmerged(state: &State, archive: &Archive) -> bool {
    state.tables.server_index.totals(archive.destination).unsurveyed_store_points > 0
        || with_guid(state, archive.guid).next().is_some()
        || crate::archive_move::with_leftover(state, archive.id).any(|row| row.awaits_merge)
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// A server reports a part of its survey.
    Report(Survey),
    /// An operator makes an unknown or leftover copy the home of its archive.
    Adopt(Adoption),
}

/// The differences between a store point and the ledger. Each list has at most [`SURVEYED_MAX`] entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Survey {
    pub store_point: StorePointId,
    /// The epoch in which the server has compared them. A survey of another epoch is ignored.
    pub epoch: Epoch,
    pub found: Vec<(CopyId, Contents)>,
    /// Unknown copies that are no longer on the disk.
    pub gone: Vec<CopyId>,
    /// Whether all differences have been reported with this part.
    pub is_last: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Adoption {
    pub store_point: StorePointId,
    pub copy: CopyId,
    /// The device of an archive that the ledger does not have. By default, the one on the copy's label.
    pub device: Option<DeviceId>,
    /// The group of that device, if the ledger does not have it either. By default, the only group.
    pub group: Option<DeviceGroupId>,
    /// See [`archive::Command::Place`](crate::archive::Command::Place).
    pub ticket_key: TicketKey,
    /// Starts if the copy comes from a history that is longer than this one. Its generation and seal must be in the past.
    pub epoch: Epoch,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// It is new, or has other contents now.
    Found { id: UnknownCopyId, destination: DestinationId, location: Location, contents: Contents },
    /// It belongs to an archive now, or is gone from the disk.
    Resolved { id: UnknownCopyId },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Report(survey) => reconciliation::record_survey(draft, survey),
        Command::Adopt(adoption) => adoption::adopt(draft, adoption),
    }
}

/// Records a copy as unknown, unless nothing has changed.
fn record(draft: &mut Draft<'_>, destination: DestinationId, location: Location, contents: Contents) {
    let state = draft.state();
    let recorded = find(state, location.store_point, location.copy);
    if recorded.is_none_or(|row| row.contents != contents) {
        let id = recorded.map_or(UnknownCopyId(state.next().unknown_copy), |row| row.id);
        draft.emit(Event::Found { id, destination, location, contents }.into());
        alert::unknown_copies_changed(draft, location.store_point);
    }
}

/// Removes the record of a copy, if it has one.
fn resolve(draft: &mut Draft<'_>, store_point: StorePointId, copy: CopyId) {
    if let Some(id) = find(draft.state(), store_point, copy).map(|row| row.id) {
        draft.emit(Event::Resolved { id }.into());
        alert::unknown_copies_changed(draft, store_point);
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match *event {
        Event::Found { id, destination, location, ref contents } => {
            advance_past(&mut state.header.next.unknown_copy, id.0);
            let created = state.unknown_copies().get(id).map_or(stamp, |row| row.created);
            let row = UnknownCopy { id, destination, location, contents: contents.clone(), created, changed: stamp };
            state.tables.put_unknown_copy(row);
        }
        Event::Resolved { id } => state.tables.remove_unknown_copy(id),
    }
}

/// Forgets the unknown copies of an abandoned store point. They are found again if its disk is attached.
pub(crate) fn store_point_retired(state: &mut State, store_point: StorePointId) {
    let ids: Vec<_> = on_store_point(state, store_point, None).map(|row| row.id).collect();
    ids.into_iter().for_each(|id| state.tables.remove_unknown_copy(id));
}
