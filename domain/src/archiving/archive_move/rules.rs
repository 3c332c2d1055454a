//! The rules for the commands of operators and of the leader on moves.

use crate::{
    Level,
    archive::{self, ADVANCED_MAX, Archive, CopyId, Damage, Location, Status, TASKS_MAX},
    decision::{Outcome, Reply},
    destination,
    draft::Draft,
    nouns::{ArchiveId, MoveId, ObjectRef, StorePointId},
    rejection::{Rejection, check_count},
    state::State,
    store_point::{self, Unsuitable},
    time::Timestamp,
};

use super::{Cleanup, Command, End, Event, Move, Proposed, Reason, Route, Stage, active, row};

/// The maximum number of active moves in a destination, including those of operators.
pub const ACTIVE_MAX: u32 = 256;

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Create { archive, to } => return start(draft, *archive, *to, Reason::Manual).map(Reply::created),
        Command::Cancel { id } => return cancel(draft, *id),
        Command::Plan { moves } => {
            check_count("moves", moves.len(), ADVANCED_MAX)?;
            for Proposed { archive, from, to, reason } in moves {
                if draft.state().archives().get(*archive).is_some_and(|archive| archive.home.store_point == *from) {
                    // The next plan takes a rejection into account.
                    let _ = start(draft, *archive, *to, *reason);
                }
            }
        }
        Command::End { moves } => {
            check_count("moves", moves.len(), ADVANCED_MAX)?;
            moves.iter().for_each(|(id, why)| end(draft, *id, *why));
        }
        Command::Clean { moves } => {
            check_count("moves", moves.len(), ADVANCED_MAX)?;
            moves.iter().for_each(|id| clean(draft, *id));
        }
        Command::Forget { moves } => {
            check_count("moves", moves.len(), ADVANCED_MAX)?;
            let finished = &draft.state().tables.archive_index.finished_moves;
            let moves: Vec<_> = moves.iter().copied().filter(|id| finished.contains(id)).collect();
            if !moves.is_empty() {
                draft.emit(Event::Forgotten { moves }.into());
            }
        }
    }
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

/// Whether a drain can move an archive with its damage, if any. A failing disk is the one that most needs to be emptied.
pub(super) fn can_carry_damage(state: &State, archive: &Archive) -> bool {
    match archive.damage {
        None => true,
        Some(Damage::Objects { .. }) => state.level() >= Level::SIXTH,
        Some(Damage::Missing) => false,
    }
}

/// Whether the damage of an archive, if any, lets a drain start a move. No copy of a damaged archive is deleted, so attempts that
/// keep failing would fill the targets.
pub(crate) fn can_drain(state: &State, archive: &Archive) -> bool {
    const FAILED_ATTEMPTS_MAX: usize = 10;
    let failed = || super::with_leftover(state, archive.id).filter(|row| matches!(row.stage, Stage::Ended(_)));
    let may_retry = || {
        let wasted_bytes = failed().map(|row| row.copied_bytes).fold(0, u64::saturating_add);
        failed().count() < FAILED_ATTEMPTS_MAX && wasted_bytes / 2 < archive.size.bytes.max(1)
    };
    archive.damage.is_none() || (can_carry_damage(state, archive) && may_retry())
}

fn start(draft: &mut Draft<'_>, id: ArchiveId, to: StorePointId, reason: Reason) -> Result<MoveId, Rejection> {
    let state = draft.state();
    let archive = archive::existing(state, id)?;
    if let Some(by) = archive.moving {
        return Err(Rejection::ArchiveMoving { archive: id, by });
    }
    let is_movable = archive.status.is_stored()
        && !archive.awaits_audit
        && archive.rebuilds_from().is_none()
        && if reason == Reason::Drain { can_drain(state, archive) } else { archive.damage.is_none() };
    if !is_movable || !store_point::can_be_source(state, archive.home.store_point) {
        return Err(Rejection::ArchiveUnavailable { archive: id });
    }
    if archive.home.store_point == to {
        return Err(Rejection::StorePointUnsuitable { store_point: to, reason: Unsuitable::SameStorePoint });
    }
    let target = store_point::existing_target(state, to, archive.destination, archive.size.bytes)?;
    let destination = destination::existing(state, archive.destination)?;
    check_count("moves", active(state, destination.id).count() + 1, ACTIVE_MAX)?;
    let copy = CopyId { guid: archive.guid, generation: archive::next_generation(state) };
    let share = |rate: u64| (rate / u64::from(destination.balancing.concurrency).max(1)).max(1);
    let route = Route {
        from: archive.home,
        to: Location { server: target.server, store_point: to, copy },
        bytes: archive.size.bytes,
        rate_bytes_per_second: destination.balancing.rate_bytes_per_second.map(share),
        reserve_percent: destination.free_space.critical_percent,
    };
    let planned = MoveId(state.next().archive_move);
    let event = Event::Planned { id: planned, archive: id, destination: destination.id, route, reason };
    draft.emit(event.into());
    Ok(planned)
}

fn cancel(draft: &mut Draft<'_>, id: MoveId) -> Outcome {
    match row(draft.state(), id).ok_or(Rejection::NotFound { object: id.into() })?.stage {
        Stage::Ended(_) => Ok(Reply::unchanged(id)),
        Stage::Switched | Stage::Cleaned => Err(Rejection::MoveSwitched { id }),
        Stage::Planned | Stage::Copying | Stage::Verified { .. } => {
            end(draft, id, End::Cancelled);
            Ok(Reply::changed(id))
        }
    }
}

/// Ends a move if it is active.
pub(crate) fn end(draft: &mut Draft<'_>, id: MoveId, end: End) {
    let state = draft.state();
    if let Some(ending) = row(state, id).filter(|row| row.stage.is_active()) {
        let event = Event::Ended { id, destination: ending.destination, end, keeps_copy: ending.is_from_former_epoch(state) };
        let archive = ending.archive;
        draft.emit(event.into());
        // The move may have sealed the home.
        crate::repository::reissue_terms(draft, archive);
        crate::mirror::reissue_link(draft, archive);
    }
}

/// Whether [`Command::Clean`] would change a move.
///
/// A leftover copy is kept while the archive is damaged, lost or offline, because it may be all that remains. A merge only
/// needs both copies to be readable: the server of the leftover has the home verified afterwards.
pub fn can_clean(state: &State, row: &Move, now: Timestamp) -> bool {
    let leftover = row.leftover();
    let Some(cleanup) = row.cleanup else { return false };
    if store_point::is_retired(state, leftover.store_point) {
        return true;
    }
    let is_spare = state.archives().get(row.archive).is_none_or(|archive| match archive.status {
        Status::Deleting => true,
        Status::Lost { .. } => false,
        // Until the audit, the server of an adopted leftover may not have stopped its cleanup.
        _ if archive.awaits_audit || archive.rebuilds_from().is_some() => false,
        _ => (archive.damage.is_none() || row.awaits_merge) && store_point::is_readable(state, archive.home.store_point),
    });
    matches!(cleanup, Cleanup::Scheduled { at } if at <= now)
        && is_spare
        && (store_point::is_online(state, leftover.store_point)
            || (row.awaits_merge && store_point::is_readable(state, leftover.store_point)))
        && archive::pending_tasks(state, leftover.server) < TASKS_MAX
}

fn clean(draft: &mut Draft<'_>, id: MoveId) {
    let now = draft.now();
    let state = draft.state();
    let Some(row) = row(state, id).filter(|row| can_clean(state, row, now)) else { return };
    let leftover = row.leftover();
    let event = if store_point::is_retired(state, leftover.store_point) {
        Event::Cleaned { id, server: leftover.server }
    } else {
        Event::CleanupRequested { id, leftover, generation: row.generation() }
    };
    draft.emit(event.into());
}
