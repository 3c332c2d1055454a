//! The store points of a destination as they will be after the moves that are planned so far.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    archive::{self, Archive},
    archive_move::Reason,
    destination::Destination,
    nouns::{ArchiveId, ObjectRef, ServerId, StorePointId},
    plan::capacity::{self, PERCENT_PPM, Usage},
    state::State,
    store_point::{self, Room, StorePoint, check_target},
    time::Timestamp,
};

use super::{Obstacle, PlannedMove, Rejected};

pub(super) struct Model<'s> {
    pub state: &'s State,
    pub destination: &'s Destination,
    /// By id. The planners refer to a store point by its index.
    pub points: Vec<Point<'s>>,
    pub moves: Vec<PlannedMove>,
    pub now: Timestamp,
    moves_max: usize,
    /// The bytes that the planned moves add to each file system.
    planned_bytes: Vec<u64>,
    planned_archives: BTreeSet<ArchiveId>,
    /// A map, because a candidate can be rejected once for each move.
    rejected: BTreeMap<(ObjectRef, &'static str), Obstacle>,
}

pub(super) struct Point<'s> {
    pub row: &'s StorePoint,
    pub usage: Usage,
    pub is_draining: bool,
    /// The bytes that the planned moves add to it.
    planned_bytes: u64,
    /// An index into [`Model::planned_bytes`].
    pub file_system: usize,
}

/// A store point that can take archives.
#[derive(Clone, Copy)]
pub(super) struct Target {
    pub point: usize,
    /// Before the planned moves.
    room: Room,
}

impl Point<'_> {
    pub fn is_balanced(&self) -> bool {
        self.row.flags.balancing && self.usage.capacity.is_some() && !self.is_draining
    }
}

impl<'s> Model<'s> {
    pub fn of(state: &'s State, destination: &'s Destination, now: Timestamp, moves_max: usize) -> Self {
        let mut rows: Vec<_> = capacity::store_points(state, destination.id).collect();
        rows.sort_unstable_by_key(|row| row.id);
        let mut file_systems: BTreeMap<(ServerId, u64), usize> = BTreeMap::new();
        let point = |(index, row): (usize, &'s StorePoint)| Point {
            row,
            usage: capacity::of(state, row),
            is_draining: store_point::is_draining(state, row),
            planned_bytes: 0,
            file_system: row
                .inventory
                .space
                .map_or(index, |space| *file_systems.entry((row.server, space.file_system)).or_insert(index)),
        };
        let points: Vec<_> = rows.into_iter().enumerate().map(point).collect();
        Self {
            state,
            destination,
            planned_bytes: vec![0; points.len()],
            points,
            moves: Vec::new(),
            now,
            moves_max,
            planned_archives: BTreeSet::new(),
            rejected: BTreeMap::new(),
        }
    }

    pub fn is_complete(&self) -> bool {
        self.moves.len() >= self.moves_max
    }

    pub fn index_of(&self, store_point: StorePointId) -> Option<usize> {
        self.points.binary_search_by_key(&store_point, |point| point.row.id).ok()
    }

    pub fn spread_ppm(&self) -> u64 {
        let usages = || self.points.iter().filter(|point| point.is_balanced()).filter_map(|point| point.usage.ppm());
        usages().max().unwrap_or(0) - usages().min().unwrap_or(0)
    }

    pub fn variance_ppm(&self) -> u64 {
        u64::from(self.destination.balancing.allowed_variance_percent) * PERCENT_PPM
    }

    /// The share of a file system that balancing keeps free.
    pub fn reserve_percent(&self) -> u8 {
        self.destination.free_space.warning_percent.max(self.destination.free_space.critical_percent)
    }

    pub fn reject(&mut self, object: impl Into<ObjectRef>, reason: Obstacle) {
        self.rejected.insert((object.into(), reason.code()), reason);
    }

    pub fn rejected(&self) -> impl Iterator<Item = Rejected> {
        self.rejected.iter().map(|(&(object, _), &reason)| Rejected { object, reason })
    }

    /// A store point as a target that keeps `reserve_percent` of its file system free. Records why it cannot be one.
    pub fn target(&mut self, point: usize, reserve_percent: u8) -> Option<Target> {
        let row = self.points[point].row;
        let room = Room::of(self.state, row, reserve_percent);
        let obstacle = match check_target(self.state, row, self.destination.id, 0).and_then(|()| room.check(0)) {
            Err(reason) => Obstacle::Unsuitable(reason),
            Ok(()) if self.is_paused(row.inventory.move_failed_at) => Obstacle::RecentFailure,
            Ok(()) => return Some(Target { point, room }),
        };
        self.reject(row.id, obstacle);
        None
    }

    /// The bytes that a target can still take.
    pub fn room(&self, target: Target) -> u64 {
        let point = &self.points[target.point];
        let left = |room: Option<u64>, planned: u64| room.map_or(u64::MAX, |room| room.saturating_sub(planned));
        left(target.room.quota, point.planned_bytes).min(left(target.room.disk, self.planned_bytes[point.file_system]))
    }

    /// The first of these archives that can move. Records why those before it cannot.
    pub fn first_movable(&mut self, mut archives: impl Iterator<Item = &'s Archive>) -> Option<&'s Archive> {
        archives.find(|archive| !self.planned_archives.contains(&archive.id) && self.check_movable(archive))
    }

    fn check_movable(&mut self, archive: &Archive) -> bool {
        let obstacle = match archive.status {
            _ if archive.moving.is_some() => Obstacle::Moving,
            archive::Status::Creating | archive::Status::Deleting | archive::Status::Lost { .. } => Obstacle::NotStored,
            _ if archive.awaits_audit || archive.rebuilds_from().is_some() => Obstacle::NotStored,
            _ if archive.damage.is_some() && !self.is_drained_with_damage(archive) => Obstacle::Damaged,
            _ if self.is_paused(archive.move_failed_at) => Obstacle::RecentFailure,
            _ => return true,
        };
        self.reject(archive.id, obstacle);
        false
    }

    fn is_drained_with_damage(&self, archive: &Archive) -> bool {
        let is_draining = self.index_of(archive.home.store_point).is_some_and(|point| self.points[point].is_draining);
        is_draining && crate::archive_move::can_drain(self.state, archive)
    }

    fn is_paused(&self, failed_at: Option<Timestamp>) -> bool {
        failed_at.is_some_and(|at| self.now.since_ms(at) < self.destination.archive_policy.move_timeout_ms())
    }

    pub fn add_move(&mut self, archive: &Archive, from: usize, to: usize, reason: Reason) {
        let bytes = archive.size.bytes;
        let source = &mut self.points[from].usage;
        (source.archives, source.bytes) = (source.archives.saturating_sub(1), source.bytes.saturating_sub(bytes));
        let target = &mut self.points[to];
        target.usage.archives += 1;
        for total in [&mut target.usage.bytes, &mut target.planned_bytes, &mut self.planned_bytes[target.file_system]] {
            *total = total.saturating_add(bytes);
        }
        let (from, to) = (archive.home.store_point, target.row.id);
        self.planned_archives.insert(archive.id);
        self.moves.push(PlannedMove { archive: archive.id, from, to, reason, bytes, starts_now: false });
    }
}
