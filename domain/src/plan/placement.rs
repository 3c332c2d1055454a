//! Chooses the store point for a new archive.

use crate::{
    archive::PlacementReason,
    destination,
    nouns::{DestinationId, StorePointId},
    rejection::{RejectedStorePoint, Rejection},
    state::State,
    store_point::{StorePoint, check_target},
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

/// The best store point of a destination for a new archive.
pub fn choose(state: &State, destination: DestinationId) -> Result<Placement, Rejection> {
    destination::existing(state, destination)?;
    let (mut candidates, mut rejected) = (Vec::new(), Vec::new());
    for row in capacity::store_points(state, destination) {
        match check_target(state, row, destination, 0) {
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
