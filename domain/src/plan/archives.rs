//! Plans the leader's commands for archives, moves and drains.

use std::collections::BTreeSet;

use crate::{
    archive::{self, ADVANCED_MAX, DAY_MS, Policy, Status},
    archive_move::{self, End, Failure, Move, Reason, Stage},
    drain,
    nouns::{ArchiveId, Command, DestinationId, MoveId},
    repository,
    server::Server,
    state::State,
    store_point::{self, SAMPLED_MAX},
    time::{LedgerTime, Timestamp},
};

use super::{
    balance, capacity,
    drain::{WaitReason, outage},
    mirrors,
};

/// How long the record of a finished move is kept.
pub const FINISHED_MS_MAX: u64 = 7 * DAY_MS;
/// The maximum number of finished moves that are kept.
pub const FINISHED_MOVES_MAX: usize = 10_000;

const BATCH_MAX: usize = ADVANCED_MAX as usize;
/// Finding the repositories for a review visits all of them, so one plan has several batches.
const REVIEWED_MAX: usize = 10 * BATCH_MAX;

/// Whether the state has anything to plan for. If not, the plan is empty at any time.
pub fn has_work(state: &State) -> bool {
    !state.archives().is_empty()
        || !state.moves().is_empty()
        || drain::running(state).next().is_some()
        || mirrors::has_findings(state)
        || repository::ending_locks(state).next().is_some()
}

/// Like [`plan_with_heartbeats`], if all servers respond.
pub fn plan(state: &State, time: LedgerTime) -> Vec<Command> {
    plan_with_heartbeats(state, time, |_| true)
}

/// The commands to propose for [`crate::Duty::Archives`], in this order. Each would change the state. More work can remain than
/// fits into them, so the leader plans again when they are applied. `has_heartbeat` says whether a server responds to this
/// leader.
pub fn plan_with_heartbeats(state: &State, time: LedgerTime, has_heartbeat: impl Fn(&Server) -> bool) -> Vec<Command> {
    if !has_work(state) {
        return Vec::new();
    }
    let now = time.ledger;
    let (mut ended, mut planned, mut sampled) = (Vec::new(), Vec::new(), Vec::new());
    for destination in state.destinations().iter().filter(|destination| holds_archives(state, destination.id)) {
        let ended_before = ended.len();
        ended.extend(archive_move::active(state, destination.id).filter_map(|row| Some((row.id, end_of(state, row, now)?))));
        // The end of a move changes the usage that a plan assumes.
        if ended.len() == ended_before {
            planned.extend(balance::due_moves(state, destination, now));
        }
        sampled.extend(capacity::store_points(state, destination.id).filter(|row| row.is_sample_due(now)).map(|row| row.id));
    }
    let cleanable = archive_move::with_due_leftover(state, now).filter(|row| archive_move::can_clean(state, row, now));
    let cleaned: Vec<_> =
        cleanable.map(|row| row.id).take(BATCH_MAX).filter(|id| is_cleanup_safe(state, *id, &has_heartbeat)).collect();

    let mut commands = Vec::new();
    commands.extend(batches(&ended, BATCH_MAX, |moves| archive_move::Command::End { moves }));
    commands.extend(batches(&planned, BATCH_MAX, |moves| archive_move::Command::Plan { moves }));
    commands.extend(batches(&cleaned, BATCH_MAX, |moves| archive_move::Command::Clean { moves }));
    // A clock that was once ahead must not delete archives early.
    let at = time.clock.min(time.ledger);
    let advanced = advancing(state, at);
    commands.extend(batches(&advanced, BATCH_MAX, |archives| archive::Command::Advance { archives }));
    let reviewed: Vec<_> = repository::due_for_review(state, at).take(REVIEWED_MAX).collect();
    commands.extend(batches(&reviewed, BATCH_MAX, |archives| archive::Command::Review { archives, at }));
    commands.extend(mirrors::plan(state, at).into_iter().map(|command| archive::Command::Mirror(command).into()));
    let unlocked = repository::ending_locks(state).filter(|(_, end)| *end <= at).take(BATCH_MAX);
    commands.extend(unlocked.map(|(destination, _)| crate::destination::Command::EndTrashLock { destination, at }.into()));
    commands.extend(finishing(state).take(BATCH_MAX));
    commands.extend(batches(&sampled, SAMPLED_MAX as usize, |store_points| store_point::Command::Sample { store_points }));
    commands.extend(batches(&forgettable(state, now), BATCH_MAX, |moves| archive_move::Command::Forget { moves }));
    commands
}

/// A leftover copy is deleted only if the server that has the archive responds to this leader. After an outage of the authority,
/// the state may show a failed server as online, and the leftover copy may be the last one.
fn is_cleanup_safe(state: &State, id: MoveId, has_heartbeat: impl Fn(&Server) -> bool) -> bool {
    let row = state.moves().get(id).filter(|row| !store_point::is_retired(state, row.leftover().store_point));
    let archive = row.and_then(|row| state.archives().get(row.archive)).filter(|archive| archive.status.is_stored());
    archive.and_then(|archive| state.servers().get(archive.home.server)).is_none_or(|server| has_heartbeat(server))
}

/// Removes from the result of [`plan`] the cleanups that [`plan_with_heartbeats`] leaves out.
pub fn without_unsafe_cleanups(
    state: &State,
    mut commands: Vec<Command>,
    is_answering: impl Fn(&Server) -> bool,
) -> Vec<Command> {
    commands.retain_mut(|command| {
        let Command::Move(archive_move::Command::Clean { moves }) = command else { return true };
        moves.retain(|id| is_cleanup_safe(state, *id, &is_answering));
        !moves.is_empty()
    });
    commands
}

fn batches<T: Clone, C: Into<Command>>(items: &[T], size: usize, command: impl Fn(Vec<T>) -> C) -> impl Iterator<Item = Command> {
    items.chunks(size).map(move |batch| command(batch.to_vec()).into())
}

fn holds_archives(state: &State, destination: DestinationId) -> bool {
    archive_move::active(state, destination).next().is_some()
        || capacity::store_points(state, destination).any(|row| archive::holdings(state, row.id).stored.archives > 0)
}

/// Why an active move must end now.
fn end_of(state: &State, row: &Move, now: Timestamp) -> Option<End> {
    if row.is_from_former_epoch(state) {
        return Some(End::Failed(Failure::Restored));
    }
    if let Some(wait) = outage(state, row).filter(|wait| wait.until.is_some_and(|until| until <= now)) {
        let is_source = wait.reason == WaitReason::SourceOffline;
        return Some(End::Failed(if is_source { Failure::SourceUnavailable } else { Failure::TargetUnavailable }));
    }
    // The source is sealed, so one that is online but does not confirm would pause backups for ever.
    let is_overdue = now.since_ms(row.changed.at) >= Policy::of(state, row.destination).move_timeout_ms();
    if is_overdue && matches!(row.stage, Stage::Verified { .. }) && outage(state, row).is_none() {
        return Some(End::Failed(Failure::SourceUnavailable));
    }
    let is_draining = |id| state.store_points().get(id).is_some_and(|row| store_point::is_draining(state, row));
    let is_drain_cancelled = row.reason == Reason::Drain && !is_draining(row.route.from.store_point);
    (is_drain_cancelled || is_draining(row.route.to.store_point)).then_some(End::Obsolete)
}

fn advancing(state: &State, now: Timestamp) -> Vec<ArchiveId> {
    let retired = state.store_points().iter().filter(|row| !row.is_present());
    let abandoned = retired.flat_map(|row| archive::on_store_point(state, row.id));
    // What delays the deletion of one archive delays all of its store point, and is slow to check.
    let mut delayed = BTreeSet::new();
    let advancing = abandoned.chain(archive::past_deadline(state, now)).filter(|archive| {
        let (is_expired, home) = (matches!(archive.status, Status::Expired { .. }), archive.home.store_point);
        let can_advance = !(is_expired && delayed.contains(&home)) && archive::can_advance(state, archive, now);
        if is_expired && !can_advance && !delayed.contains(&home) && archive::is_deletion_blocked(state, archive) {
            delayed.insert(home);
        }
        can_advance
    });
    let unique: BTreeSet<_> = advancing.map(|archive| archive.id).take(BATCH_MAX).collect();
    unique.into_iter().collect()
}

fn finishing(state: &State) -> impl Iterator<Item = Command> {
    let empty = drain::running(state).filter(|drain| drain.source.is_empty(state));
    empty.map(|drain| drain::Command::Finish { drain: drain.id }.into())
}

fn forgettable(state: &State, now: Timestamp) -> Vec<MoveId> {
    let (finished, count) = archive_move::finished(state);
    let surplus = count.saturating_sub(FINISHED_MOVES_MAX);
    let old = finished.enumerate().filter(|(index, row)| *index < surplus || now.since_ms(row.changed.at) > FINISHED_MS_MAX);
    old.map(|(_, row)| row.id).take(BATCH_MAX).collect()
}
