//! Which repositories have filled a store point, for the alerts about its space. From feature level 7 on.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive, DAY_MS},
    nouns::StorePointId,
    state::State,
    time::Timestamp,
    wording,
};

const PERIOD_MS: u64 = 7 * DAY_MS;
const NAMED_MAX: usize = 3;

/// The size of an archive at the start of the period in which it has last changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    pub at: Timestamp,
    pub bytes: u64,
}

/// Call it before the size changes.
pub(crate) fn note_size(archive: &mut Archive, now: Timestamp) {
    if let Some(repository) = &mut archive.repository
        && repository.baseline.is_none_or(|baseline| now.since_ms(baseline.at) > PERIOD_MS)
    {
        repository.baseline = Some(Baseline { at: now, bytes: archive.size.bytes });
    }
}

/// The devices that have grown most, and the size of the trash. `None` if the store point has no repository.
pub(crate) fn describe_growth(state: &State, store_point: StorePointId) -> Option<String> {
    let mut grown = Vec::new();
    let mut trash_bytes = None;
    let mut point_bytes: u64 = 0;
    for archive in archive::on_store_point(state, store_point) {
        let Some(repository) = &archive.repository else { continue };
        trash_bytes = Some(repository.usage.trash_bytes.saturating_add(trash_bytes.unwrap_or(0)));
        point_bytes = point_bytes.saturating_add(repository.restore_points.kept.bytes);
        let recent = repository.baseline.filter(|baseline| state.time().since_ms(baseline.at) <= 2 * PERIOD_MS);
        if let Some(baseline) = recent.filter(|baseline| baseline.bytes < archive.size.bytes) {
            grown.push((archive.size.bytes - baseline.bytes, archive.device));
        }
    }
    let mut trash = format!("trash: {}", wording::size(trash_bytes?));
    if point_bytes > 0 {
        trash = format!("{trash}; restore points: {}", wording::size(point_bytes));
    }
    grown.sort_unstable_by_key(|(bytes, device)| (Reverse(*bytes), *device));
    let mut named = Vec::new();
    for (bytes, device) in grown.into_iter().take(NAMED_MAX) {
        named.push(format!("{} by {}", state.name_of(device.into()).unwrap_or_else(|| device.to_string()), wording::size(bytes)));
    }
    Some(if named.is_empty() { trash } else { format!("grown most: {}; {trash}", named.join(", ")) })
}
