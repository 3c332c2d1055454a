//! What a server has found on the disk of a store point, and the history of its space. Space is recorded from the cluster's first
//! archive on.

use serde::{Deserialize, Serialize};

use crate::{
    alert,
    archive::{self, DAY_MS},
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::{ObjectRef, ServerId, StorePointId},
    rejection::check_count,
    state::State,
    time::Timestamp,
};

use super::{Condition, Event, StorePoint};

/// The interval between samples: an hour.
pub const SAMPLE_INTERVAL_MS: u64 = DAY_MS / 24;
/// The maximum number of store points in [`Command::Sample`](super::Command::Sample).
pub const SAMPLED_MAX: u32 = 1_000;
/// All samples of this period are kept, and of older ones the first of each day.
const HOURLY_MS: u64 = 2 * DAY_MS;
const HISTORY_MS: u64 = 90 * DAY_MS;

/// Recording it is not a change of the store point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Inventory {
    /// The server reports it when it has changed by about one percent of the file system.
    pub space: Option<Space>,
    /// Oldest first.
    pub samples: Vec<Sample>,
    /// When a move to it last failed because it was full or unavailable.
    pub move_failed_at: Option<Timestamp>,
    /// Whether it may hold [unknown copies](crate::unknown_copy) that its server has not reported yet. From feature level 6 on,
    /// like the field below.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_survey: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_obstacle: Option<WriteObstacle>,
    /// Whether a restart of its server may have lost a report of the locks of restic. From feature level 7 on, like the field
    /// below.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unknown_locks: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_scrub_overdue: bool,
}

/// Why a store point that is online refuses backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WriteObstacle {
    /// The file system has no free blocks or no free inodes.
    NoSpace,
    /// The file system's quota for the server's user, group or project is used up.
    FileSystemQuota,
    /// The store point's own quota has no room for an object that a device has tried to store.
    Quota,
}

/// The file system of a store point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Space {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// The device id. Store points of a server with the same id share the space.
    pub file_system: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sample {
    pub at: Timestamp,
    pub archives: u64,
    pub archive_bytes: u64,
    pub free_bytes: u64,
    pub total_bytes: u64,
}

impl Inventory {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn add(&mut self, sample: Sample) {
        let mut last_day = None;
        self.samples.retain(|old| {
            let (age, day) = (sample.at.since_ms(old.at), old.at.0 / DAY_MS);
            age <= HISTORY_MS && (last_day.replace(day) != Some(day) || age <= HOURLY_MS)
        });
        self.samples.push(sample);
    }
}

impl StorePoint {
    /// Whether it is online, and has no sample of the current hour.
    pub fn is_sample_due(&self, now: Timestamp) -> bool {
        let hour = |time: Timestamp| time.0 / SAMPLE_INTERVAL_MS;
        let is_due = self.inventory.samples.last().is_none_or(|last| hour(last.at) < hour(now));
        is_due && self.is_present() && self.condition == Condition::Online && self.inventory.space.is_some()
    }

    /// A store point whose directory could not be created or attached has no copies.
    pub(crate) const fn awaits_survey(&self) -> bool {
        self.inventory.awaits_survey && !matches!(self.condition, Condition::Failed(_))
    }
}

pub(crate) fn record_space(draft: &mut Draft<'_>, server: ServerId, store_point: StorePointId, space: Space) {
    let own = draft.state().store_points().get(store_point).filter(|row| row.is_present() && row.server == server);
    if own.is_some_and(|row| row.inventory.space != Some(space)) {
        draft.emit(Event::SpaceMeasured { store_point, space }.into());
    }
}

pub(crate) fn record_write_obstacle(
    draft: &mut Draft<'_>,
    server: ServerId,
    store_point: StorePointId,
    obstacle: Option<WriteObstacle>,
) {
    let own = draft.state().store_points().get(store_point).filter(|row| row.is_present() && row.server == server);
    if own.is_some_and(|row| row.inventory.write_obstacle != obstacle) {
        draft.emit(Event::WriteObstacleChanged { store_point, obstacle }.into());
        alert::store_point_changed(draft, store_point);
    }
}

pub(crate) fn record_locks_known(draft: &mut Draft<'_>, server: ServerId, store_point: StorePointId, are_known: bool) {
    let own = draft.state().store_points().get(store_point).filter(|row| row.is_present() && row.server == server);
    if own.is_some_and(|row| row.inventory.has_unknown_locks == are_known) {
        draft.emit(Event::LocksKnown { store_point, are_known }.into());
    }
}

pub(crate) fn record_scrub_overdue(draft: &mut Draft<'_>, server: ServerId, store_point: StorePointId, is_overdue: bool) {
    let own = draft.state().store_points().get(store_point).filter(|row| row.is_present() && row.server == server);
    if own.is_some_and(|row| row.inventory.is_scrub_overdue != is_overdue) {
        draft.emit(Event::ScrubOverdueChanged { store_point, is_overdue }.into());
        alert::store_point_changed(draft, store_point);
    }
}

/// Whether the ledger knows all copies on a store point.
pub fn is_surveyed(state: &State, store_point: StorePointId) -> bool {
    state.store_points().get(store_point).is_none_or(|row| !row.awaits_survey())
}

/// The lost records may have placed or moved archives to any store point.
pub(crate) fn history_lost(state: &mut State) {
    let present: Vec<_> = state.store_points().iter().filter(|row| row.is_present()).map(|row| row.id).collect();
    for id in present {
        state.tables.change_store_point(id, |row| row.inventory.awaits_survey = true);
    }
}

pub(super) fn sample(draft: &mut Draft<'_>, store_points: &[StorePointId]) -> Outcome {
    check_count("store_points", store_points.len(), SAMPLED_MAX)?;
    let now = draft.now();
    let state = draft.state();
    let mut samples: Vec<_> = store_points.iter().filter_map(|id| Some((*id, sample_of(state, *id, now)?))).collect();
    samples.sort_by_key(|(id, _)| *id);
    samples.dedup_by_key(|(id, _)| *id);
    if !samples.is_empty() {
        draft.emit(Event::Sampled { samples }.into());
    }
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

fn sample_of(state: &State, store_point: StorePointId, at: Timestamp) -> Option<Sample> {
    let row = state.store_points().get(store_point).filter(|row| row.is_sample_due(at))?;
    let Space { total_bytes, free_bytes, .. } = row.inventory.space?;
    let stored = archive::holdings(state, store_point).stored;
    Some(Sample { at, archives: stored.archives, archive_bytes: stored.bytes, free_bytes, total_bytes })
}
