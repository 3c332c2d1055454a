//! How far a drain has come, and what drains and moves wait for.

mod wait;

use crate::{
    archive::{self, Amount, DAY_MS, Holdings, Policy},
    archive_move::{self, Cleanup, Move},
    destination::Destination,
    drain::{Drain, Status},
    nouns::{ObjectRef, StorePointId},
    state::State,
    store_point::{self, StorePoint},
    time::Timestamp,
};

use super::{
    balance::{self, Idle, Obstacle, Rejected},
    capacity::scale,
};

pub use wait::{Wait, WaitReason};

/// Empty unless the drain is running.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The archives whose home is still the source, including `moving`.
    pub remaining: Amount,
    pub moving: Amount,
    /// Copies on the source that are not deleted yet.
    pub leftovers: Amount,
    /// When the drain finishes at its average rate so far, including the cleanup delay. `None` until something was copied, and
    /// while it waits for an operator.
    pub estimated_end: Option<Timestamp>,
    /// At most one for each reason, the most urgent first. Empty while archives move and nothing is in the way.
    pub waiting_on: Vec<Wait>,
}

pub fn progress(state: &State, drain: &Drain, now: Timestamp) -> Progress {
    let Some(destination) = state.destinations().get(drain.destination).filter(|_| drain.status == Status::Running) else {
        return Progress::default();
    };
    let holdings = drain.source.holdings(state);
    let is_source = |id| state.store_points().get(id).is_some_and(|row| drain.source.contains(row));
    let outgoing: Vec<_> =
        archive_move::active(state, destination.id).filter(|row| is_source(row.route.from.store_point)).collect();
    let mut waits: Vec<_> = outgoing.iter().filter_map(|row| move_waiting_on(state, row)).collect();
    if holdings.stored.archives > holdings.outgoing.archives {
        let is_moving = waits.len() < outgoing.len();
        waits.extend(planner_waits(state, destination, drain, is_moving, now));
    }
    waits.extend(drain.source.store_points(state).into_iter().flat_map(|row| store_point_waits(state, row)));
    let leftovers =
        archive_move::with_due_leftover(state, Timestamp(u64::MAX)).filter(|row| is_source(row.leftover().store_point));
    let cleanups = leftovers.filter_map(|row| move_waiting_on(state, row));
    // Cleanups that take their course are of no interest until the last archive has left.
    waits.extend(cleanups.filter(|wait| holdings.stored.archives == 0 || needs_operator(wait)));
    waits.sort_by_key(|wait| (wait.reason, std::cmp::Reverse(wait.until)));
    waits.dedup_by_key(|wait| wait.reason);

    let copied_bytes = outgoing.iter().fold(0, |sum: u64, row| sum.saturating_add(row.copied_bytes));
    let estimated_end = if waits.iter().any(needs_operator) {
        None
    } else if holdings.stored.archives == 0 {
        Some(waits.iter().filter_map(|wait| wait.until).fold(now, Timestamp::max))
    } else {
        extrapolate(drain, holdings, copied_bytes, now).map(|end| end.plus_ms(destination.archive_policy.cleanup_delay_ms()))
    };
    Progress {
        remaining: holdings.stored,
        moving: holdings.outgoing,
        leftovers: holdings.leftovers,
        estimated_end,
        waiting_on: waits,
    }
}

/// What keeps a store point from being empty, apart from moves.
fn store_point_waits(state: &State, row: &StorePoint) -> impl Iterator<Item = Wait> + use<> {
    let failing = archive::with_task(state, row.server).find(|task| task.home.store_point == row.id && task.job_error.is_some());
    let waits = [
        failing.map(|archive| (WaitReason::JobFailing, archive.id.into())),
        (archive::holdings(state, row.id).unknown.archives > 0).then_some((WaitReason::UnknownCopies, row.id.into())),
        (!store_point::is_surveyed(state, row.id)).then(|| {
            let reason = if store_point::is_readable(state, row.id) { WaitReason::Survey } else { WaitReason::SourceOffline };
            (reason, row.id.into())
        }),
    ];
    waits.into_iter().flatten().map(|(reason, object)| Wait { reason, object, until: None })
}

fn needs_operator(wait: &Wait) -> bool {
    wait.reason <= WaitReason::CopyNeeded
}

/// When the last archive has left.
fn extrapolate(drain: &Drain, holdings: Holdings, copied_bytes: u64, now: Timestamp) -> Option<Timestamp> {
    let (done, left) = (drain.moved_bytes.saturating_add(copied_bytes), holdings.stored.bytes.saturating_sub(copied_bytes));
    scale(now.since_ms(drain.created.at), left, done).map(|left_ms| now.plus_ms(left_ms))
}

/// Why archives that are not moving yet stay on the source.
fn planner_waits(state: &State, destination: &Destination, drain: &Drain, is_moving: bool, now: Timestamp) -> Vec<Wait> {
    let wait = |reason, object: ObjectRef, until| Wait { reason, object, until };
    let (can_move, rejected) = balance::preview_drain(state, destination, drain.source, now);
    let mut waits: Vec<_> = rejected.iter().filter_map(|rejected| wait_for(state, destination, *rejected, can_move)).collect();
    // A target that pauses after a failure is tried again, so the lack of room may end by itself.
    if waits.iter().any(|wait| wait.reason == WaitReason::RecentFailure && matches!(wait.object, ObjectRef::StorePoint(_))) {
        waits.retain(|wait| !matches!(wait.reason, WaitReason::NoTarget | WaitReason::NoRoom));
    }
    // The preview ends at the first archive that can move, but operators should learn of these early.
    for row in drain.source.store_points(state) {
        let holdings = archive::holdings(state, row.id);
        if holdings.stored.archives > 0 && !store_point::can_be_source(state, row.id) {
            waits.push(wait(WaitReason::SourceOffline, row.id.into(), None));
        } else if holdings.damaged.archives > 0 {
            let damaged =
                archive::on_store_point(state, row.id).find(|row| !archive_move::can_drain(state, row) && row.status.is_stored());
            waits.extend(damaged.map(|archive| wait(WaitReason::ArchiveDamaged, archive.id.into(), None)));
        }
    }
    match balance::free_slots(state, destination, now) {
        Err(Idle::OutsideWindow) if can_move => {
            waits.push(wait(WaitReason::OutsideWindow, destination.id.into(), window_start(destination, now)));
        }
        Err(_) if can_move && !is_moving => waits.push(wait(WaitReason::ConcurrencyLimit, destination.id.into(), None)),
        _ => {}
    }
    waits
}

fn wait_for(state: &State, destination: &Destination, Rejected { object, reason }: Rejected, can_move: bool) -> Option<Wait> {
    let (reason, failed_at) = match (reason, object) {
        (Obstacle::NoTarget, _) => (WaitReason::NoTarget, None),
        (Obstacle::NoRoom, _) => (WaitReason::NoRoom, None),
        _ if can_move => return None,
        (Obstacle::NotStored, _) => (WaitReason::ServerTask, None),
        (Obstacle::RecentFailure, ObjectRef::Archive(id)) => {
            (WaitReason::RecentFailure, state.archives().get(id)?.move_failed_at)
        }
        (Obstacle::RecentFailure, ObjectRef::StorePoint(id)) => {
            (WaitReason::RecentFailure, state.store_points().get(id)?.inventory.move_failed_at)
        }
        _ => return None,
    };
    Some(Wait { reason, object, until: failed_at.map(|at| at.plus_ms(destination.archive_policy.move_timeout_ms())) })
}

/// When the window for moves opens next.
fn window_start(destination: &Destination, now: Timestamp) -> Option<Timestamp> {
    let today = Timestamp(now.0 - now.0 % DAY_MS).plus_ms(u64::from(destination.balancing.window?.from_minute) * 60_000);
    Some(if today > now { today } else { today.plus_ms(DAY_MS) })
}

/// What a move or its cleanup waits for. `None` while its servers work on it, and when nothing is left to do.
pub fn move_waiting_on(state: &State, row: &Move) -> Option<Wait> {
    let failing = row.job_error.as_ref().map(|_| Wait { reason: WaitReason::JobFailing, object: row.id.into(), until: None });
    if row.stage.is_active() {
        return outage(state, row).or(failing);
    }
    let (cleanup, leftover) = (row.cleanup?, row.leftover());
    let wait = |reason, object: ObjectRef, until| Some(Wait { reason, object, until });
    if store_point::is_retired(state, leftover.store_point) {
        return None;
    }
    if !store_point::is_online(state, leftover.store_point) {
        let is_read_only = store_point::can_be_source(state, leftover.store_point);
        if is_read_only && state.archives().get(row.archive).is_some_and(|archive| archive.damage.is_some()) {
            return wait(WaitReason::CopyNeeded, row.archive.into(), None);
        }
        let reason = match leftover == row.route.from {
            _ if is_read_only => WaitReason::ReadOnly,
            true => WaitReason::SourceOffline,
            false => WaitReason::TargetOffline,
        };
        return wait(reason, leftover.store_point.into(), None);
    }
    match cleanup {
        Cleanup::Requested if failing.is_some() => failing,
        Cleanup::Scheduled { at } if archive_move::can_clean(state, row, at) => {
            wait(WaitReason::CleanupDelay, row.id.into(), Some(at))
        }
        Cleanup::Scheduled { .. } if archive::pending_tasks(state, leftover.server) < archive::TASKS_MAX => {
            wait(WaitReason::CopyNeeded, row.archive.into(), None)
        }
        Cleanup::Scheduled { .. } | Cleanup::Requested => wait(WaitReason::ServerTask, leftover.server.into(), None),
    }
}

/// The store point that an active move waits for, and when the move fails. If both are offline, the one that times out first.
pub(super) fn outage(state: &State, row: &Move) -> Option<Wait> {
    let wait = |reason, id: StorePointId| {
        // The ledger has no other time for the start of an outage, so an edit of the store point restarts the timeout.
        let present = state.store_points().get(id).filter(|store_point| store_point.is_present());
        let timeout_ms = Policy::of(state, row.destination).move_timeout_ms();
        let until = present.map_or(row.created.at, |store_point| store_point.changed.at.plus_ms(timeout_ms));
        Wait { reason, object: id.into(), until: Some(until) }
    };
    let (from, to) = (row.route.from.store_point, row.route.to.store_point);
    let source = (!store_point::can_be_source(state, from)).then(|| wait(WaitReason::SourceOffline, from));
    let target = (!store_point::is_online(state, to)).then(|| wait(WaitReason::TargetOffline, to));
    source.into_iter().chain(target).min_by_key(|wait| wait.until)
}
