//! Free space. Only the crossing of a threshold is recorded, because free space itself changes all the time.

use serde::{Deserialize, Serialize};

use crate::{destination::FreeSpaceThresholds, nouns::StorePointId, state::State};

use super::{StorePoint, of_server};

/// How many percentage points above a threshold free space must rise to end a shortage. Prevents repeated alerts when free
/// space stays close to the threshold.
const MARGIN_PERCENT: u8 = 1;

/// A shortage of free space on a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LowSpace {
    pub shortage: Shortage,
    /// The free bytes when the shortage was recorded.
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// Identifies the file system by the store point on it that had the lowest id when the shortage was recorded.
    pub file_system: StorePointId,
}

/// The severity of a shortage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shortage {
    /// Free space is below the destination's warning threshold.
    Warning,
    /// Free space is below the destination's critical threshold.
    Critical,
}

impl Shortage {
    /// The shortage that follows from the measured free space and the shortage `before`. `None` if there is enough space.
    fn of(thresholds: FreeSpaceThresholds, before: Option<Self>, free_bytes: u64, total_bytes: u64) -> Option<Self> {
        let is_below = |shortage: Self, percent: u8| {
            let margin = if before >= Some(shortage) { MARGIN_PERCENT } else { 0 };
            let percent = u128::from(percent) + u128::from(margin);
            percent > u128::from(margin) && u128::from(free_bytes) * 100 < u128::from(total_bytes) * percent
        };
        if is_below(Self::Critical, thresholds.critical_percent) {
            Some(Self::Critical)
        } else {
            is_below(Self::Warning, thresholds.warning_percent).then_some(Self::Warning)
        }
    }
}

/// The change to record for a file system with these store points. `None` if nothing changed, or if the store points do not
/// belong to one server.
pub(crate) fn space_change(
    state: &State,
    store_point: StorePointId,
    others: &[StorePointId],
    free_bytes: u64,
    total_bytes: u64,
) -> Option<Option<LowSpace>> {
    let row = |id: StorePointId| state.store_points().get(id).filter(|row| row.is_present());
    let server = row(store_point)?.server;
    let rows: Vec<_> = [store_point].iter().chain(others).filter_map(|id| row(*id)).filter(|row| row.server == server).collect();
    if rows.len() != others.len() + 1 {
        return None;
    }
    let destination = state.destinations().get(state.servers().get(server)?.destination)?;
    let before = rows.iter().filter_map(|row| Some(row.low_space?.shortage)).max();
    let shortage = Shortage::of(destination.free_space, before, free_bytes, total_bytes);
    let recorded = |row: &StorePoint| row.low_space.map(|space| (space.shortage, space.file_system));
    let is_recorded = rows.iter().all(|row| recorded(row) == shortage.map(|shortage| (shortage, store_point)));
    let space = shortage.map(|shortage| LowSpace { shortage, free_bytes, total_bytes, file_system: store_point });
    (!is_recorded).then_some(space)
}

/// The store point with the lowest id among those on the same short file system for which `is_candidate` is true.
pub(crate) fn first_on_file_system(
    state: &State,
    store_point: &StorePoint,
    is_candidate: impl Fn(&StorePoint) -> bool,
) -> Option<StorePointId> {
    let file_system = store_point.low_space?.file_system;
    let shares = |row: &&StorePoint| row.low_space.is_some_and(|space| space.file_system == file_system) && is_candidate(row);
    of_server(state, store_point.server).filter(shares).map(|row| row.id).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const THRESHOLDS: FreeSpaceThresholds = FreeSpaceThresholds { warning_percent: 10, critical_percent: 5 };

    fn shortages(free: impl IntoIterator<Item = u64>) -> Vec<Option<Shortage>> {
        let mut before = None;
        let step = |free| {
            before = Shortage::of(THRESHOLDS, before, free, 1_000);
            before
        };
        free.into_iter().map(step).collect()
    }

    #[test]
    fn shortage_ends_one_point_above_its_threshold() {
        let (warning, critical) = (Some(Shortage::Warning), Some(Shortage::Critical));
        assert_eq!(shortages([100, 99, 100, 109, 110, 100]), [None, warning, warning, warning, None, None]);
        assert_eq!(shortages([50, 49, 50, 59, 60, 50, 0]), [warning, critical, critical, critical, warning, warning, critical]);
        assert_eq!(
            shortages([49, 105, 110]),
            [critical, warning, None],
            "the margin of the warning threshold also applies after a critical shortage"
        );
    }

    #[test]
    fn threshold_of_zero_is_never_crossed() {
        let thresholds = FreeSpaceThresholds { critical_percent: 0, ..THRESHOLDS };
        assert_eq!(Shortage::of(thresholds, None, 0, 1_000), Some(Shortage::Warning));
        assert_eq!(Shortage::of(thresholds, Some(Shortage::Critical), 0, 1_000), Some(Shortage::Warning));
        assert_eq!(Shortage::of(THRESHOLDS, None, 0, 0), None, "a file system of unknown size has no shortage");
    }
}
