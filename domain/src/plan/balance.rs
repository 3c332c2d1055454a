//! Plans the moves of a destination: first those that empty draining store points, then those that free full disks, then those
//! that even out usage.
//!
//! A plan counts the space that its moves take, but not the space that they free, because the former copies are deleted later.
//! It moves an archive at most once.

mod drains;
mod model;
mod reasons;
mod relief;
mod spread;

use crate::{
    archive_move::{self, ACTIVE_MAX, Proposed, Reason},
    destination::{self, Destination},
    drain::Storage,
    excerpt::Excerpt,
    nouns::{ArchiveId, DestinationId, ObjectRef, StorePointId},
    rejection::Rejection,
    state::State,
    time::Timestamp,
};

use super::{capacity::Usage, drain::outage};

use model::Model;
pub use reasons::{Idle, Obstacle};

/// The maximum number of moves in a plan.
pub const MOVES_MAX: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// In the order in which they would start.
    pub moves: Vec<PlannedMove>,
    /// The store points and archives that were considered and rejected.
    pub rejected: Excerpt<Rejected>,
    /// All store points of the destination, by id.
    pub store_points: Vec<StorePointUsage>,
    /// The difference between the highest and the lowest usage of the balanced store points, in parts per million.
    pub spread_before_ppm: u64,
    pub spread_after_ppm: u64,
    /// Why no move starts now. `None` if one does.
    pub idle: Option<Idle>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    pub archive: ArchiveId,
    pub from: StorePointId,
    pub to: StorePointId,
    pub reason: Reason,
    pub bytes: u64,
    /// Whether the window, the concurrency and the balancing setting allow it now.
    pub starts_now: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejected {
    /// A store point or an archive.
    pub object: ObjectRef,
    pub reason: Obstacle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorePointUsage {
    pub store_point: StorePointId,
    /// Whether it counts for the spread: it has the balancing flag and a known capacity, and is not draining.
    pub is_balanced: bool,
    /// After the active moves.
    pub before: Usage,
    /// After the planned moves, too.
    pub after: Usage,
}

/// The next moves of a destination, including those that cannot start now. `moves_max` is limited to 1 to [`MOVES_MAX`].
pub fn plan(state: &State, destination: DestinationId, now: Timestamp, moves_max: usize) -> Result<Plan, Rejection> {
    let destination = destination::existing(state, destination)?;
    let mut model = Model::of(state, destination, now, moves_max.clamp(1, MOVES_MAX));
    let (before, spread_before_ppm) = (model.points.iter().map(|point| point.usage).collect::<Vec<_>>(), model.spread_ppm());
    drains::plan(&mut model, |_| true);
    relief::plan(&mut model);
    spread::plan(&mut model);

    let slots = free_slots(state, destination, now);
    let is_enabled = |planned: &PlannedMove| planned.reason == Reason::Drain || destination.balancing.enabled;
    for planned in model.moves.iter_mut().take(slots.unwrap_or(0)) {
        planned.starts_now = is_enabled(planned);
    }
    let is_draining = model.points.iter().any(|point| point.is_draining && point.usage.archives > 0);
    let idle = match model.moves.first() {
        Some(first) if is_enabled(first) => slots.err(),
        Some(_) => Some(Idle::BalancingOff),
        None if is_draining => Some(Idle::NoPossibleMove),
        None if model.points.iter().any(|point| point.is_balanced() && point.row.is_full()) => Some(Idle::LowSpace),
        None if spread_before_ppm > model.variance_ppm() => Some(Idle::NoPossibleMove),
        None => Some(Idle::Balanced),
    };
    let store_points = model.points.iter().zip(before).map(|(point, before)| StorePointUsage {
        store_point: point.row.id,
        is_balanced: point.is_balanced(),
        before,
        after: point.usage,
    });
    Ok(Plan {
        store_points: store_points.collect(),
        spread_before_ppm,
        spread_after_ppm: model.spread_ppm(),
        rejected: model.rejected().collect(),
        moves: model.moves,
        idle,
    })
}

/// The moves of [`plan`] that start now.
pub(super) fn due_moves(state: &State, destination: &Destination, now: Timestamp) -> Vec<Proposed> {
    let Ok(slots) = free_slots(state, destination, now) else { return Vec::new() };
    let mut model = Model::of(state, destination, now, slots);
    drains::plan(&mut model, |_| true);
    if destination.balancing.enabled {
        relief::plan(&mut model);
        spread::plan(&mut model);
    }
    model.moves.iter().map(|&PlannedMove { archive, from, to, reason, .. }| Proposed { archive, from, to, reason }).collect()
}

/// Whether an archive can leave a draining source, apart from the window and the concurrency, and what was rejected.
pub(super) fn preview_drain(state: &State, destination: &Destination, source: Storage, now: Timestamp) -> (bool, Vec<Rejected>) {
    let mut model = Model::of(state, destination, now, 1);
    drains::plan(&mut model, |row| source.contains(row));
    (!model.moves.is_empty(), model.rejected().collect())
}

/// How many moves may start now: at least one. Moves that wait for an offline machine take no slot.
pub(super) fn free_slots(state: &State, destination: &Destination, now: Timestamp) -> Result<usize, Idle> {
    if destination.balancing.window.is_some_and(|window| !window.includes(now)) {
        return Err(Idle::OutsideWindow);
    }
    let active = || archive_move::active(state, destination.id);
    let running = active().filter(|row| outage(state, row).is_none()).count();
    let slots = usize::from(destination.balancing.concurrency).saturating_sub(running);
    Some(slots.min((ACTIVE_MAX as usize).saturating_sub(active().count())))
        .filter(|slots| *slots > 0)
        .ok_or(Idle::ConcurrencyLimit)
}
