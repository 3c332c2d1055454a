//! Plans the moves that empty draining store points.

use std::collections::BTreeMap;

use crate::{
    archive,
    archive_move::Reason,
    drain::{self, Storage},
    plan::placement::Score,
    store_point::{self, StorePoint},
};

use super::{
    Obstacle,
    model::{Model, Target},
};

/// How many of a store point's archives that fit nowhere are considered. In a full destination, that is true of all of them.
const OVERSIZED_MAX: usize = 10;

/// The store points that can take the archives of a drain.
struct Targets {
    all: Vec<Target>,
    /// The most room that one of them has, and the number of planned moves at which that was computed.
    room_max: Option<(u64, usize)>,
}

pub(super) fn plan(model: &mut Model<'_>, is_included: impl Fn(&StorePoint) -> bool) {
    let mut by_successor = BTreeMap::new();
    for source in 0..model.points.len() {
        let point = &model.points[source];
        let row = point.row;
        if model.is_complete() || !point.is_draining || point.usage.archives == 0 || !is_included(row) {
            continue;
        }
        if !store_point::can_be_source(model.state, row.id) {
            model.reject(row.id, Obstacle::SourceOffline);
            continue;
        }
        let successor = drain::of_store_point(model.state, row).and_then(|drain| drain.options.successor);
        let targets = by_successor.entry(successor).or_insert_with(|| Targets::of(model, successor));
        empty(model, source, targets);
    }
}

/// Moves the largest archives first, because small ones fit into the room that is left.
fn empty(model: &mut Model<'_>, source: usize, targets: &mut Targets) {
    let (state, id) = (model.state, model.points[source].row.id);
    while !model.is_complete() {
        let room_max = targets.room_max(model);
        if room_max == 0 {
            return model.reject(id, Obstacle::NoTarget);
        }
        let Some(archive) = model.first_movable(archive::by_size(state, id, 0..=room_max).rev()) else {
            let mut oversized = archive::on_store_point(state, id).rev().take_while(|row| row.size.bytes > room_max);
            for _ in 0..OVERSIZED_MAX {
                let Some(archive) = model.first_movable(&mut oversized) else { break };
                model.reject(archive.id, Obstacle::NoRoom);
            }
            return;
        };
        let fitting = targets.all.iter().filter(|target| model.room(**target) >= archive.size.bytes.max(1));
        let score = |point: &usize| Score::of(model.points[*point].row, model.points[*point].usage);
        let Some(target) = fitting.map(|target| target.point).min_by_key(score) else { return };
        model.add_move(archive, source, target, Reason::Drain);
    }
}

impl Targets {
    fn of(model: &mut Model<'_>, successor: Option<Storage>) -> Self {
        let points: Vec<_> = match successor {
            Some(successor) => successor.store_points(model.state).iter().filter_map(|row| model.index_of(row.id)).collect(),
            None => (0..model.points.len()).filter(|point| !model.points[*point].is_draining).collect(),
        };
        let reserve_percent = model.destination.free_space.critical_percent;
        Self { all: points.into_iter().filter_map(|point| model.target(point, reserve_percent)).collect(), room_max: None }
    }

    /// Cached, so that many sources that cannot move anything do not each visit every target.
    fn room_max(&mut self, model: &Model<'_>) -> u64 {
        let cached = self.room_max.filter(|(_, moves)| *moves == model.moves.len()).map(|(room, _)| room);
        let room = cached.unwrap_or_else(|| self.all.iter().map(|target| model.room(*target)).max().unwrap_or(0));
        self.room_max = Some((room, model.moves.len()));
        room
    }
}
