//! Chooses the store point for a new archive.

use crate::{
    archive::{self, PlacementReason},
    destination, mirror,
    nouns::{DestinationId, StorePointId},
    rejection::{RejectedStorePoint, Rejection},
    state::State,
    store_point::{Room, StorePoint, check_target},
};

use super::capacity::{self, Usage};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    pub store_point: StorePointId,
    pub reasons: Vec<PlacementReason>,
}

/// Ranks the store points that can take an archive. The lowest is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score {
    has_low_space: bool,
    /// Whole percent, so that the number of archives decides between similar store points: new archives are empty, and do not
    /// change the usage. An unknown capacity counts as unused, because a store point that has not reported its size is new.
    used_percent: u64,
    archives: u64,
    store_point: StorePointId,
}

impl Score {
    pub(super) fn of(store_point: &StorePoint, usage: Usage) -> Self {
        Self {
            has_low_space: store_point.low_space.is_some(),
            used_percent: usage.percent().unwrap_or(0),
            archives: usage.archives,
            store_point: store_point.id,
        }
    }
}

/// The store points that can take new archives, for placing many with one plan.
pub(super) struct Candidates<'s>(Vec<(&'s StorePoint, Usage, Room)>);

impl<'s> Candidates<'s> {
    pub(super) fn of(state: &'s State, destination: DestinationId) -> Self {
        let reserve_percent = state.destinations().get(destination).map_or(0, |row| row.free_space.critical_percent);
        let suitable = capacity::store_points(state, destination).filter(|row| check_target(state, row, destination, 0).is_ok());
        let candidate = |row| {
            let (mut usage, mut room) = (capacity::of(state, row), Room::of(state, row, reserve_percent));
            reserve(&mut usage, &mut room, awaited_bytes(state, row));
            (row, usage, room)
        };
        Self(suitable.map(candidate).collect())
    }

    /// Counts an archive for the best store point that has room for it.
    pub(super) fn take(&mut self, bytes: u64) -> Option<StorePointId> {
        let with_room = self.0.iter_mut().filter(|(_, _, room)| room.check(bytes).is_ok());
        let (row, usage, room) = with_room.min_by_key(|(row, usage, _)| Score::of(row, *usage))?;
        usage.archives += 1;
        reserve(usage, room, bytes);
        Some(row.id)
    }
}

fn reserve(usage: &mut Usage, room: &mut Room, bytes: u64) {
    usage.bytes = usage.bytes.saturating_add(bytes);
    [&mut room.quota, &mut room.disk].into_iter().flatten().for_each(|left| *left = left.saturating_sub(bytes));
}

/// What the first copies of the mirrors on a store point have yet to bring.
fn awaited_bytes(state: &State, store_point: &StorePoint) -> u64 {
    let copying = archive::on_store_point(state, store_point.id).filter(|row| row.is_mirror() && !row.is_complete_mirror());
    let awaited = copying.filter_map(|row| Some(mirror::source_of(state, row)?.size.bytes.saturating_sub(row.size.bytes)));
    awaited.fold(0, u64::saturating_add)
}

/// The best store point of a destination for a new archive.
pub fn choose(state: &State, destination: DestinationId) -> Result<Placement, Rejection> {
    choose_for(state, destination, 0)
}

/// Like [`choose`], for an archive that will have this size.
pub fn choose_for(state: &State, destination: DestinationId, bytes: u64) -> Result<Placement, Rejection> {
    destination::existing(state, destination)?;
    let (mut candidates, mut rejected) = (Vec::new(), Vec::new());
    for row in capacity::store_points(state, destination) {
        match check_target(state, row, destination, bytes) {
            Ok(()) => candidates.push((row, capacity::of(state, row))),
            Err(reason) => rejected.push(RejectedStorePoint { store_point: row.id, reason }),
        }
    }
    let Some((best, usage)) = candidates.iter().min_by_key(|(row, usage)| Score::of(row, *usage)) else {
        return Err(Rejection::NoStorePoint { destination, rejected: rejected.into_iter().collect() });
    };
    let used = |percent| PlacementReason::UsedPercent(u8::try_from(percent).unwrap_or(u8::MAX));
    let mut reasons = vec![
        PlacementReason::Candidates(candidates.len() as u64),
        usage.percent().map_or(PlacementReason::CapacityUnknown, used),
        PlacementReason::Archives(usage.archives),
    ];
    reasons.extend(best.low_space.map(|_| PlacementReason::LowSpace));
    Ok(Placement { store_point: best.id, reasons })
}
