//! Plans the moves that even out usage.
//!
//! An archive moves only between store points whose usage differs by more than the allowed variance, and only if that strictly
//! lowers the sum of bytes² / capacity over all store points. No distribution can therefore recur, and balancing ends. A store
//! point that cannot be balanced does not make the others more even than they need to be.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    archive::{self, Archive},
    archive_move::Reason,
    drain,
    plan::capacity::{self, Usage},
    server,
    state::State,
    store_point::{self, StorePoint, Unsuitable},
};

use super::{
    Obstacle,
    model::{Model, Target},
};

/// Orders store points: the usage in parts per million, and the index.
type Rank = (u64, usize);

pub(super) fn plan(model: &mut Model<'_>) {
    if model.is_complete() {
        return;
    }
    let balanced = balanced(model);
    if model.spread_ppm() <= model.variance_ppm() {
        return;
    }
    let mut targets = targets(model, &balanced);
    let capacity_max = targets.values().filter_map(|target| model.points[target.point].usage.capacity).max().unwrap_or(1);
    let mut sources: BTreeSet<_> = balanced.iter().map(|point| rank(model, *point)).collect();
    // A source that cannot move anything is not considered again. If a later move changes that, the next plan finds it.
    while let Some((source_ppm, source)) = sources.pop_last() {
        let lowest_ppm = sources.first().map_or(source_ppm, |(ppm, _)| *ppm);
        if model.is_complete() || source_ppm.saturating_sub(lowest_ppm) <= model.variance_ppm() {
            return;
        }
        match choose(model, source, &targets, capacity_max) {
            Ok((archive, target)) => {
                let before = [(source_ppm, source), rank(model, target)];
                model.add_move(archive, source, target, Reason::Balance);
                for former in before {
                    let current = rank(model, former.1);
                    sources.remove(&former);
                    sources.insert(current);
                    if let Some(target) = targets.remove(&former) {
                        targets.insert(current, target);
                    }
                }
            }
            Err(obstacle) => model.reject(model.points[source].row.id, obstacle),
        }
    }
}

fn rank(model: &Model<'_>, point: usize) -> Rank {
    (model.points[point].usage.ppm().unwrap_or(0), point)
}

/// The store points that take part. Records why the others do not.
fn balanced(model: &mut Model<'_>) -> Vec<usize> {
    let mut balanced = Vec::new();
    for index in 0..model.points.len() {
        let point = &model.points[index];
        let obstacle = match point {
            _ if point.is_balanced() => {
                balanced.push(index);
                continue;
            }
            _ if point.is_draining => Obstacle::Unsuitable(Unsuitable::Draining),
            _ if !point.row.flags.balancing => Obstacle::BalancingOff,
            _ => Obstacle::CapacityUnknown,
        };
        model.reject(point.row.id, obstacle);
    }
    balanced
}

pub(super) fn targets(model: &mut Model<'_>, balanced: &[usize]) -> BTreeMap<Rank, Target> {
    let state = model.state;
    let unfinished = model.points.iter().filter(|point| point.is_draining && point.usage.archives > 0);
    let successors = unfinished.filter_map(|point| drain::of_store_point(state, point.row)?.options.successor);
    let reserved: BTreeSet<_> = successors.flat_map(|successor| successor.store_points(state)).map(|row| row.id).collect();
    let mut targets = BTreeMap::new();
    for &point in balanced {
        let row = model.points[point].row;
        if reserved.contains(&row.id) {
            model.reject(row.id, Obstacle::Successor);
        } else if row.low_space.is_some() {
            model.reject(row.id, Obstacle::Unsuitable(Unsuitable::FreeSpaceLimit));
        } else if let Some(target) = model.target(point, model.reserve_percent()) {
            targets.insert(rank(model, point), target);
        }
    }
    targets
}

pub(super) fn check_source(state: &State, row: &StorePoint) -> Result<(), Obstacle> {
    if !store_point::is_online(state, row.id) {
        return Err(Obstacle::SourceOffline);
    }
    if state.servers().get(row.server).is_some_and(|server| matches!(server.intent, server::Intent::Maintenance { .. })) {
        return Err(Obstacle::Unsuitable(Unsuitable::Maintenance));
    }
    Ok(())
}

/// The emptiest target that an archive of the source can move to, and the archive that evens out the two best.
fn choose<'s>(
    model: &mut Model<'s>,
    source: usize,
    targets: &BTreeMap<Rank, Target>,
    capacity_max: u64,
) -> Result<(&'s Archive, usize), Obstacle> {
    let (state, row, usage) = (model.state, model.points[source].row, model.points[source].usage);
    check_source(state, row)?;
    let source_ppm = rank(model, source).0;
    let mut emptier = targets.range(..(source_ppm.saturating_sub(model.variance_ppm()), 0)).peekable();
    emptier.peek().ok_or(Obstacle::NoTarget)?;
    // If the smallest archive cannot move to a target, none can.
    let smallest = model.first_movable(archive::by_size(state, row.id, 1..=u64::MAX)).ok_or(Obstacle::NoMovableArchive)?;
    let bytes_min = smallest.size.bytes;
    // Even the largest target needs this distance. It ends the search early if archives are too large for all of them.
    let distance_min = capacity::ppm(bytes_min, usage.capacity.unwrap_or(1)) / 2 + capacity::ppm(bytes_min, capacity_max) / 2;
    let mut obstacle = Obstacle::ArchivesTooLarge;
    for (_, target) in emptier.take_while(|((ppm, _), _)| source_ppm - ppm >= distance_min) {
        let room = model.room(*target);
        if room < bytes_min {
            obstacle = Obstacle::NoTarget;
            continue;
        }
        let (ideal, useful_max) = useful_bytes(usage, model.points[target.point].usage);
        let bytes_max = useful_max.min(room);
        if bytes_max < bytes_min {
            continue;
        }
        // The gain is a parabola around the ideal size, so the closest archive is the best.
        let middle = ideal.clamp(bytes_min, bytes_max);
        let below = model.first_movable(archive::by_size(state, row.id, bytes_min..=middle).rev());
        let above = model.first_movable(archive::by_size(state, row.id, middle..=bytes_max));
        let best = below.into_iter().chain(above).min_by_key(|archive| archive.size.bytes.abs_diff(ideal));
        return Ok((best.unwrap_or(smallest), target.point));
    }
    Err(obstacle)
}

/// The bytes that would give two store points the same usage, and the most that still lower the sum of bytes² / capacity.
fn useful_bytes(source: Usage, target: Usage) -> (u64, u64) {
    let capacity = |usage: Usage| u128::from(usage.capacity.unwrap_or(1));
    let excess = (u128::from(source.bytes) * capacity(target)).saturating_sub(u128::from(target.bytes) * capacity(source));
    let capacities = capacity(source) + capacity(target);
    // A move of s bytes lowers the sum if 0 < s * capacities < 2 * excess.
    let bytes = |product: u128| u64::try_from(product / capacities).unwrap_or(u64::MAX);
    (bytes(excess), bytes(excess.saturating_mul(2).saturating_sub(1)))
}
