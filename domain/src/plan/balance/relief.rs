//! Plans the moves that free a disk which is too full for backups.
//!
//! Usage counts only archives, so a disk that other data has filled can look balanced. A plan moves enough to bring its free
//! space back to the warning threshold. Balancing fills no disk beyond that threshold, so the archives do not return too early.

use std::collections::BTreeMap;

use crate::{
    archive,
    archive_move::{self, Cleanup, Move, Reason, Stage},
    nouns::StorePointId,
    plan::placement::Score,
    store_point::{self, Shortage, StorePoint},
    time::Timestamp,
};

use super::{
    Obstacle,
    model::{Model, Target},
    spread,
};

/// A server reports its free space within this time after it has deleted a copy.
const REPORT_DELAY_MS: u64 = 60_000;

pub(super) fn plan(model: &mut Model<'_>) {
    let mut sources: Vec<_> = (0..model.points.len()).filter(|point| model.points[*point].is_balanced()).collect();
    let balanced = sources.clone();
    sources.retain(|point| model.points[*point].row.low_space.is_some_and(|space| space.shortage == Shortage::Critical));
    if sources.is_empty() {
        return;
    }
    let targets: Vec<_> = spread::targets(model, &balanced).into_values().collect();
    let (freed, mut by_file_system) = (freed_by_cleanups(model), BTreeMap::new());
    for source in sources {
        let point = &model.points[source];
        let id = point.row.id;
        let lacking = by_file_system.entry(point.file_system).or_insert_with(|| lacking_bytes(model, point.row, &freed));
        while *lacking > 0 && !model.is_complete() {
            match move_one(model, source, &targets, *lacking) {
                Ok(bytes) => *lacking = lacking.saturating_sub(bytes),
                Err(obstacle) => {
                    model.reject(id, obstacle);
                    break;
                }
            }
        }
    }
}

/// The bytes that cleanups are going to free, or have freed too recently for the reported free space.
fn freed_by_cleanups(model: &Model<'_>) -> BTreeMap<StorePointId, u64> {
    const NEVER: Timestamp = Timestamp(u64::MAX);
    let is_spare = |row: &&Move| row.cleanup == Some(Cleanup::Requested) || archive_move::can_clean(model.state, row, NEVER);
    let is_recent = |row: &&Move| model.now.since_ms(row.changed.at) < REPORT_DELAY_MS;
    let pending = archive_move::with_due_leftover(model.state, NEVER).filter(is_spare);
    let mut freed = BTreeMap::new();
    for row in pending.chain(archive_move::finished(model.state).0.filter(is_recent)) {
        let (location, bytes) = match row.stage {
            Stage::Switched | Stage::Cleaned => (row.route.from, row.route.bytes),
            _ => (row.route.to, row.copied_bytes),
        };
        let sum: &mut u64 = freed.entry(location.store_point).or_default();
        *sum = sum.saturating_add(bytes);
    }
    freed
}

/// The free bytes that the file system of a store point will lack once the copies that are leaving it are deleted.
fn lacking_bytes(model: &Model<'_>, row: &StorePoint, freed: &BTreeMap<StorePointId, u64>) -> u64 {
    let Some(space) = row.inventory.space else { return 0 };
    let wanted = (space.total_bytes / 100).saturating_mul(model.reserve_percent().into());
    let leaving = store_point::on_file_system(model.state, row)
        .flat_map(|row| [archive::holdings(model.state, row.id).outgoing.bytes, freed.get(&row.id).copied().unwrap_or(0)]);
    leaving.fold(wanted.saturating_sub(space.free_bytes), u64::saturating_sub)
}

/// Moves the smallest archive that is enough, or else the largest one. Returns its size.
fn move_one(model: &mut Model<'_>, source: usize, targets: &[Target], lacking: u64) -> Result<u64, Obstacle> {
    let (state, row) = (model.state, model.points[source].row);
    spread::check_source(state, row)?;
    let room = targets.iter().map(|target| model.room(*target)).max().filter(|room| *room > 0).ok_or(Obstacle::NoTarget)?;
    let middle = lacking.min(room);
    let by_preference = archive::by_size(state, row.id, middle..=room).chain(archive::by_size(state, row.id, 1..=middle).rev());
    let archive = model.first_movable(by_preference).ok_or(Obstacle::NoMovableArchive)?;
    let fitting = targets.iter().filter(|target| model.room(**target) >= archive.size.bytes).map(|target| target.point);
    let score = |point: &usize| Score::of(model.points[*point].row, model.points[*point].usage);
    let target = fitting.min_by_key(score).ok_or(Obstacle::NoTarget)?;
    model.add_move(archive, source, target, Reason::Balance);
    Ok(archive.size.bytes)
}
