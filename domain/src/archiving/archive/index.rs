//! Indexes of archives, moves and unknown copies, and totals for each store point, so that no decision or planner scans all archives.
//!
//! They are derived from the tables: neither stored nor part of the digest. These rows must therefore be changed only
//! with the methods of [`Tables`] in this file.

use std::ops::RangeInclusive;

use imbl::{OrdMap, OrdSet};

use crate::{
    archive_move::{Cleanup, Move},
    ids::{ArchiveGuid, RepositoryName},
    nouns::{ArchiveId, DestinationId, DeviceId, MoveId, ServerId, StorePointId, Tables, UnknownCopyId},
    state::State,
    time::Timestamp,
    unknown_copy::UnknownCopy,
};

use super::{Archive, Status};

/// A number of archives or copies, and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amount {
    pub archives: u64,
    pub bytes: u64,
}

/// What a store point holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// The archives whose home it is, except lost ones. Includes `cold`, `damaged` and `outgoing`.
    pub stored: Amount,
    /// Cold or expired.
    pub cold: Amount,
    pub damaged: Amount,
    /// Being copied to another store point.
    pub outgoing: Amount,
    /// Being copied to this store point.
    pub incoming: Amount,
    /// Copies that moves have left behind, and that are not deleted yet.
    pub leftovers: Amount,
    /// Copies that belong to no archive of the ledger.
    pub unknown: Amount,
}

impl Amount {
    const fn one(bytes: u64) -> Self {
        Self { archives: 1, bytes }
    }

    fn combine(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self { archives: combine(self.archives, other.archives), bytes: combine(self.bytes, other.bytes) }
    }
}

impl Holdings {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The bytes that count against the quota.
    pub const fn reserved_bytes(&self) -> u64 {
        self.stored
            .bytes
            .saturating_add(self.incoming.bytes)
            .saturating_add(self.leftovers.bytes)
            .saturating_add(self.unknown.bytes)
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    fn combine(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            stored: self.stored.combine(other.stored, combine),
            cold: self.cold.combine(other.cold, combine),
            damaged: self.damaged.combine(other.damaged, combine),
            outgoing: self.outgoing.combine(other.outgoing, combine),
            incoming: self.incoming.combine(other.incoming, combine),
            leftovers: self.leftovers.combine(other.leftovers, combine),
            unknown: self.unknown.combine(other.unknown, combine),
        }
    }
}

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct ArchiveIndex {
    by_guid: OrdMap<ArchiveGuid, ArchiveId>,
    /// By home and bytes, except lost archives.
    by_size: OrdSet<(StorePointId, u64, ArchiveId)>,
    deadlines: OrdSet<(Timestamp, ArchiveId)>,
    /// Archives that their server must create, audit or delete.
    pub(super) tasks: OrdSet<(ServerId, ArchiveId)>,
    repositories: OrdSet<(RepositoryName, ArchiveId)>,
    /// Repositories whose terms their server must store.
    awaiting_receipt: OrdSet<(ServerId, ArchiveId)>,
    /// Mirrors, except those that are being deleted.
    mirrors: OrdSet<(DeviceId, ArchiveId)>,
    /// Lost archives, except mirrors.
    lost: OrdSet<(DeviceId, ArchiveId)>,
    /// Archives that are mirrors, or have a link, a pending repair or a promotion.
    with_mirroring: OrdSet<ArchiveId>,
    /// Archives that may have been mirrors.
    possible_successors: OrdSet<ArchiveId>,
    /// Archives whose link their server must store.
    awaiting_link: OrdSet<(ServerId, ArchiveId)>,
    /// Moves whose leftover copy a server must delete.
    pub(super) cleanup_tasks: OrdSet<(ServerId, MoveId)>,
    /// Moves that have neither switched the home nor ended.
    pub(crate) active_moves: OrdSet<(DestinationId, MoveId)>,
    /// Moves with a leftover copy, by the time from which it may be deleted.
    pub(crate) leftovers: OrdSet<(Timestamp, MoveId)>,
    /// The same moves, by their archive and by the GUID of that copy. The two differ if it is merged into another archive.
    pub(crate) leftovers_by_archive: OrdSet<(ArchiveId, MoveId)>,
    pub(crate) leftovers_by_guid: OrdSet<(ArchiveGuid, MoveId)>,
    pub(crate) unknown_copies: OrdSet<(ArchiveGuid, UnknownCopyId)>,
    /// Moves for which nothing is left to do.
    pub(crate) finished_moves: OrdSet<MoveId>,
    /// Only store points that hold something, so that a rebuilt index is equal.
    holdings: OrdMap<StorePointId, Holdings>,
}

pub fn with_guid(state: &State, guid: ArchiveGuid) -> Option<&Archive> {
    state.tables.archive_index.by_guid.get(&guid).and_then(|id| row(state, *id))
}

/// The archives of a device by destination, except mirrors and those that are being deleted or lost.
pub fn of_device(state: &State, device: DeviceId) -> impl Iterator<Item = &Archive> {
    state.archives().range((device, DestinationId(0))..=(device, DestinationId(u64::MAX))).map(|archive| &**archive)
}

/// The mirrors of a device's archives, except those that are being deleted.
pub fn mirrors_of_device(state: &State, device: DeviceId) -> impl Iterator<Item = &Archive> {
    of_key(&state.tables.archive_index.mirrors, device).filter_map(|id| row(state, id))
}

/// The lost archives of a device, except mirrors.
pub(crate) fn lost_of_device(state: &State, device: DeviceId) -> impl Iterator<Item = &Archive> {
    of_key(&state.tables.archive_index.lost, device).filter_map(|id| row(state, id))
}

/// The archives that are mirrors, or have a link, a pending repair or a promotion.
pub fn with_mirroring(state: &State) -> impl Iterator<Item = &Archive> {
    state.tables.archive_index.with_mirroring.iter().filter_map(|id| row(state, *id))
}

/// Includes all archives that have taken over in place.
pub(crate) fn possible_successors(state: &State) -> impl Iterator<Item = &Archive> {
    state.tables.archive_index.possible_successors.iter().filter_map(|id| row(state, *id))
}

/// The archives whose links a server has yet to store.
pub fn awaiting_link(state: &State, server: ServerId) -> impl Iterator<Item = &Archive> {
    of_key(&state.tables.archive_index.awaiting_link, server).filter_map(|id| row(state, id))
}

/// The archives whose home is a store point, smallest first.
pub fn on_store_point(state: &State, store_point: StorePointId) -> impl DoubleEndedIterator<Item = &Archive> {
    by_size(state, store_point, 0..=u64::MAX)
}

/// Like [`on_store_point`], for archives whose bytes are in a range.
pub fn by_size(
    state: &State,
    store_point: StorePointId,
    bytes: RangeInclusive<u64>,
) -> impl DoubleEndedIterator<Item = &Archive> {
    let keys = (store_point, *bytes.start(), ArchiveId(0))..=(store_point, *bytes.end(), ArchiveId(u64::MAX));
    state.tables.archive_index.by_size.range(keys).filter_map(|(_, _, id)| row(state, *id))
}

/// The archives whose status should have ended, earliest first.
pub fn past_deadline(state: &State, now: Timestamp) -> impl Iterator<Item = &Archive> {
    state.tables.archive_index.deadlines.range(..=(now, ArchiveId(u64::MAX))).filter_map(|(_, id)| row(state, *id))
}

pub fn holdings(state: &State, store_point: StorePointId) -> Holdings {
    state.tables.archive_index.holdings.get(&store_point).copied().unwrap_or_default()
}

/// The archives that a server has yet to create, audit or delete.
pub fn with_task(state: &State, server: ServerId) -> impl Iterator<Item = &Archive> {
    of_key(&state.tables.archive_index.tasks, server).filter_map(|id| row(state, id))
}

/// The archives whose format is `restic`.
pub fn repositories(state: &State) -> impl Iterator<Item = &Archive> {
    state.tables.archive_index.repositories.iter().filter_map(|(_, id)| row(state, *id))
}

/// The repositories of one device, in all destinations. A mirror that has taken over also keeps the name that it had.
pub fn with_repository_name(state: &State, name: RepositoryName) -> impl Iterator<Item = &Archive> {
    let is_renamed = move |archive: &&Archive| archive.repository.as_ref().is_some_and(|repository| repository.name != name);
    let former_mirror = with_guid(state, ArchiveGuid(name.0)).filter(is_renamed);
    of_key(&state.tables.archive_index.repositories, name).filter_map(|id| row(state, id)).chain(former_mirror)
}

/// The repositories whose terms a server has yet to store.
pub fn awaiting_receipt(state: &State, server: ServerId) -> impl Iterator<Item = &Archive> {
    of_key(&state.tables.archive_index.awaiting_receipt, server).filter_map(|id| row(state, id))
}

/// The number of directories that a server has yet to create or delete.
pub fn pending_tasks(state: &State, server: ServerId) -> usize {
    let index = &state.tables.archive_index;
    of_key(&index.tasks, server).count() + of_key(&index.cleanup_tasks, server).count()
}

fn row(state: &State, id: ArchiveId) -> Option<&Archive> {
    state.archives().get(id).map(|archive| &**archive)
}

/// The ids that a set has under a key.
pub(crate) fn of_key<K: Ord + Copy, I: Ord + Copy + From<u64>>(set: &OrdSet<(K, I)>, key: K) -> impl Iterator<Item = I> {
    set.range((key, I::from(0))..=(key, I::from(u64::MAX))).map(|(_, id)| *id)
}

#[derive(Clone, Copy)]
enum Update {
    Add,
    Remove,
}

impl Update {
    fn apply<T: Ord + Clone>(self, set: &mut OrdSet<T>, entry: T) {
        match self {
            Self::Add => set.insert(entry),
            Self::Remove => set.remove(&entry),
        };
    }
}

impl ArchiveIndex {
    /// Builds the index from the rows.
    pub(crate) fn of(tables: &Tables) -> Self {
        let mut index = Self::default();
        tables.archives.iter().for_each(|archive| index.update_archive(archive, Update::Add));
        tables.moves.iter().for_each(|row| index.update_move(row, Update::Add));
        tables.unknown_copies.iter().for_each(|row| index.update_unknown_copy(row, Update::Add));
        index
    }

    fn update_archive(&mut self, archive: &Archive, update: Update) {
        let Archive { id, home, status, size, .. } = *archive;
        match update {
            Update::Add => self.by_guid.insert(archive.guid, id),
            Update::Remove => self.by_guid.remove(&archive.guid),
        };
        if let Some(until) = status.until() {
            update.apply(&mut self.deadlines, (until, id));
        }
        if archive.awaits_audit || matches!(status, Status::Creating | Status::Deleting) {
            update.apply(&mut self.tasks, (home.server, id));
        }
        if let Some(repository) = &archive.repository {
            update.apply(&mut self.repositories, (repository.name, id));
            if repository.awaits_receipt {
                update.apply(&mut self.awaiting_receipt, (home.server, id));
            }
        }
        if archive.is_mirror() && status != Status::Deleting {
            update.apply(&mut self.mirrors, (archive.device, id));
        }
        if archive.is_mirror() || archive.link.is_some() || archive.repair_until.is_some() || archive.promotion.is_some() {
            update.apply(&mut self.with_mirroring, id);
        }
        if archive.may_have_taken_over() && status.is_stored() {
            update.apply(&mut self.possible_successors, id);
        }
        if archive.link.as_ref().is_some_and(|issued| issued.awaits_receipt) {
            update.apply(&mut self.awaiting_link, (home.server, id));
        }
        if matches!(status, Status::Lost { .. }) {
            if !archive.is_mirror() {
                update.apply(&mut self.lost, (archive.device, id));
            }
            return;
        }
        update.apply(&mut self.by_size, (home.store_point, size.bytes, id));
        let amount_if = |counts| if counts { Amount::one(size.bytes) } else { Amount::default() };
        let share = Holdings {
            stored: Amount::one(size.bytes),
            cold: amount_if(matches!(status, Status::Cold { .. } | Status::Expired { .. })),
            damaged: amount_if(archive.damage.is_some()),
            outgoing: amount_if(archive.moving.is_some()),
            ..Holdings::default()
        };
        self.update_holdings(home.store_point, share, update);
    }

    fn update_move(&mut self, row: &Move, update: Update) {
        let amount = Amount::one(row.route.bytes);
        if row.stage.is_active() {
            update.apply(&mut self.active_moves, (row.destination, row.id));
            self.update_holdings(row.route.to.store_point, Holdings { incoming: amount, ..Holdings::default() }, update);
        } else if let Some(cleanup) = row.cleanup {
            let leftover = row.leftover();
            let from = match cleanup {
                Cleanup::Scheduled { at } => at,
                Cleanup::Requested => {
                    update.apply(&mut self.cleanup_tasks, (leftover.server, row.id));
                    Timestamp(0)
                }
            };
            update.apply(&mut self.leftovers, (from, row.id));
            update.apply(&mut self.leftovers_by_archive, (row.archive, row.id));
            update.apply(&mut self.leftovers_by_guid, (leftover.copy.guid, row.id));
            self.update_holdings(leftover.store_point, Holdings { leftovers: amount, ..Holdings::default() }, update);
        } else {
            update.apply(&mut self.finished_moves, row.id);
        }
    }

    fn update_unknown_copy(&mut self, row: &UnknownCopy, update: Update) {
        update.apply(&mut self.unknown_copies, (row.location.copy.guid, row.id));
        let share = Holdings { unknown: Amount::one(row.contents.size.bytes), ..Holdings::default() };
        self.update_holdings(row.location.store_point, share, update);
    }

    /// Wraps, so that removing a share undoes adding it, whatever sizes a server reports.
    fn update_holdings(&mut self, store_point: StorePointId, share: Holdings, update: Update) {
        let combine = match update {
            Update::Add => u64::wrapping_add,
            Update::Remove => u64::wrapping_sub,
        };
        let holdings = self.holdings.get(&store_point).copied().unwrap_or_default().combine(share, combine);
        if holdings.is_empty() {
            self.holdings.remove(&store_point);
        } else {
            self.holdings.insert(store_point, holdings);
        }
    }
}

impl Tables {
    /// Inserts or replaces an archive.
    pub(crate) fn put_archive(&mut self, archive: Archive) {
        if let Some(former) = self.archives.get(archive.id) {
            self.archive_index.update_archive(former, Update::Remove);
        }
        self.archive_index.update_archive(&archive, Update::Add);
        self.archives.put(archive);
    }

    /// Changes the archive with this id, if it exists.
    pub(crate) fn change_archive(&mut self, id: ArchiveId, change: impl FnOnce(&mut Archive)) {
        if let Some(archive) = self.archives.get(id) {
            let mut archive = Archive::clone(archive);
            change(&mut archive);
            self.put_archive(archive);
        }
    }

    pub(crate) fn remove_archive(&mut self, id: ArchiveId) {
        if let Some(former) = self.archives.get(id) {
            self.archive_index.update_archive(former, Update::Remove);
        }
        self.archives.remove(id);
    }

    /// Inserts or replaces a move.
    pub(crate) fn put_move(&mut self, row: Move) {
        if let Some(former) = self.moves.get(row.id) {
            self.archive_index.update_move(former, Update::Remove);
        }
        self.archive_index.update_move(&row, Update::Add);
        self.moves.put(row);
    }

    /// Changes the move with this id, if it exists.
    pub(crate) fn change_move(&mut self, id: MoveId, change: impl FnOnce(&mut Move)) {
        if let Some(row) = self.moves.get(id) {
            let mut row = Move::clone(row);
            change(&mut row);
            self.put_move(row);
        }
    }

    pub(crate) fn remove_move(&mut self, id: MoveId) {
        if let Some(former) = self.moves.get(id) {
            self.archive_index.update_move(former, Update::Remove);
        }
        self.moves.remove(id);
    }

    /// Inserts or replaces an unknown copy.
    pub(crate) fn put_unknown_copy(&mut self, row: UnknownCopy) {
        self.remove_unknown_copy(row.id);
        self.archive_index.update_unknown_copy(&row, Update::Add);
        self.unknown_copies.put(row);
    }

    pub(crate) fn remove_unknown_copy(&mut self, id: UnknownCopyId) {
        if let Some(former) = self.unknown_copies.get(id) {
            self.archive_index.update_unknown_copy(former, Update::Remove);
        }
        self.unknown_copies.remove(id);
    }
}
