//! A move: copies an archive to another store point of its destination, and switches its home.
//!
//! ```text
//! planned ──> copying ──> verified ──> switched ──> cleaned
//!    └───────────┴───────────┴──> cancelled, failed
//! ```
//!
//! The target copies while the archive accepts writes. It then has the source sealed against writes, copies the rest, and reports
//! a digest of all objects. The source compares that with its own, and its confirmation switches the home. One of the two copies
//! is left over in the end, and is deleted only on a request that follows the switch or the end in the journal.
//!
//! A [recovery](Reason::Recovery) begins as `switched`: its source is a copy that the ledger has lost track of.

mod display;
mod noun;
mod progress;
mod rules;

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Generation, Location, Policy, Size, of_key},
    drain,
    encoding::{Encoded, Kind},
    hash::Hash,
    ids::ArchiveGuid,
    nouns::{ArchiveId, DestinationId, MoveId, ServerId, StorePointId},
    state::{Stamp, State, advance_past},
    table::Row,
    text::Text,
    time::Timestamp,
};

pub use progress::digest_with_damage;
pub(crate) use progress::{record_error, record_progress};
pub use rules::{ACTIVE_MAX, can_clean};
pub(crate) use rules::{can_drain, decide, end};

/// The time that a server gets to report the damage that has made a move fail.
const DAMAGE_REPORT_MS: u64 = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Move {
    pub id: MoveId,
    /// The archive can have been removed once the move is no longer active.
    pub archive: ArchiveId,
    pub destination: DestinationId,
    pub route: Route,
    pub reason: Reason,
    pub stage: Stage,
    /// As the target last reported it.
    pub copied_bytes: u64,
    /// Set while the [leftover copy](Self::leftover) exists.
    pub cleanup: Option<Cleanup>,
    /// Whether the leftover may have objects that the home must take over. From feature level 6 on, like the field below.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_merge: bool,
    /// Why the work of a server on the current stage keeps failing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job_error: Option<Text>,
    /// The time and actor of the plan.
    pub created: Stamp,
    /// The time and actor of the last change, including progress.
    pub changed: Stamp,
}

/// What the two servers need to know about a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Route {
    pub from: Location,
    pub to: Location,
    /// The size of the archive when the move was planned, later that of the verified copy.
    pub bytes: u64,
    /// Its share of the destination's rate limit.
    pub rate_bytes_per_second: Option<u64>,
    /// The share of the target's file system that must stay free.
    pub reserve_percent: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    Balance,
    Drain,
    /// An operator has requested it.
    Manual,
    /// The source is [another copy](crate::unknown_copy) of the archive, and is merged into the home. From feature level 6 on.
    Recovery,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Stage {
    Planned,
    Copying,
    /// The target has all objects. The source has yet to confirm the digest.
    Verified {
        digest: Hash,
    },
    /// The target is the home.
    Switched,
    /// The leftover copy is deleted or adopted.
    Cleaned,
    /// The source stays the home.
    Ended(End),
}

/// Why a move ended without a switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// By an operator.
    Cancelled,
    /// It is no longer wanted: its drain was cancelled, its target is drained, or its archive is deleted or lost.
    Obsolete,
    Failed(Failure),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    /// The target has reached its quota or its free-space limit.
    TargetFull,
    /// The target is offline, or cannot write.
    TargetUnavailable,
    /// The source is offline, or the target cannot reach it.
    SourceUnavailable,
    /// The archive is missing, or an object does not match its hash.
    SourceDamaged,
    /// The digests of the two copies differ, or the source is not sealed.
    DigestMismatch,
    /// The authority was restored or recovered. The lost history may have switched the home, so both copies are kept.
    Restored,
    /// The device keeps writing faster than the move copies. From feature level 7 on.
    SourceBusy,
}

/// The deletion of the leftover copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Cleanup {
    Scheduled {
        at: Timestamp,
    },
    /// Its server deletes it.
    Requested,
}

/// What a server reports about a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Progress {
    /// From the target.
    Copied { bytes: u64 },
    /// From the target: the source is sealed, and the copy is complete and durable.
    Verified { digest: Hash, size: Size },
    /// From the source: the digest of its copy, which this move has sealed.
    Confirmed { digest: Hash },
    /// From either server.
    Failed(Failure),
    /// From the server of the leftover copy.
    Cleaned,
    /// From the same server: the leftover is sealed, and the home has all its objects. From feature level 6 on.
    Merged,
}

impl Encoded for Move {
    const KIND: Kind = Kind::Move;
}

impl Row for Move {
    type Id = MoveId;
    type Key = ();
    fn id(&self) -> MoveId {
        self.id
    }
    fn key(&self) -> Option<()> {
        None
    }
}

impl Route {
    pub fn involves(&self, server: ServerId) -> bool {
        self.from.server == server || self.to.server == server
    }
}

impl Stage {
    /// Whether the move can still switch the home.
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Planned | Self::Copying | Self::Verified { .. })
    }
}

impl Move {
    /// The generation of the new copy.
    pub const fn generation(&self) -> Generation {
        self.route.to.copy.generation
    }

    /// The copy that is not the home.
    pub const fn leftover(&self) -> Location {
        if matches!(self.stage, Stage::Switched | Stage::Cleaned) { self.route.from } else { self.route.to }
    }

    /// Whether it was planned before the last restore or recovery. It must not continue then: see [`Failure::Restored`].
    pub fn is_from_former_epoch(&self, state: &State) -> bool {
        self.generation().epoch != state.epoch()
    }
}

/// The [active](Stage::is_active) moves of a destination, by id.
pub fn active(state: &State, destination: DestinationId) -> impl Iterator<Item = &Move> {
    of_key(&state.tables.archive_index.active_moves, destination).filter_map(|id| row(state, id))
}

/// The moves whose leftover copy may be deleted at `now`, or is being deleted.
pub fn with_due_leftover(state: &State, now: Timestamp) -> impl Iterator<Item = &Move> {
    state.tables.archive_index.leftovers.range(..=(now, MoveId(u64::MAX))).filter_map(|(_, id)| row(state, *id))
}

/// The moves whose leftover copy is on a store point, and may have objects that no other copy has.
pub(crate) fn with_needed_leftover(state: &State, store_point: StorePointId) -> impl Iterator<Item = &Move> {
    with_due_leftover(state, Timestamp(u64::MAX)).filter(move |row| {
        let is_needed = |archive: &archive::Archive| {
            let is_lost = crate::store_point::is_retired(state, archive.home.store_point);
            archive.status != archive::Status::Deleting && (row.awaits_merge || archive.damage.is_some() || is_lost)
        };
        row.leftover().store_point == store_point && state.archives().get(row.archive).is_some_and(|archive| is_needed(archive))
    })
}

/// The moves of an archive that have a leftover copy, by id.
pub fn with_leftover(state: &State, archive: ArchiveId) -> impl Iterator<Item = &Move> {
    of_key(&state.tables.archive_index.leftovers_by_archive, archive).filter_map(|id| row(state, id))
}

pub(crate) fn with_leftover_of_guid(state: &State, guid: ArchiveGuid) -> impl Iterator<Item = &Move> {
    of_key(&state.tables.archive_index.leftovers_by_guid, guid).filter_map(|id| row(state, id))
}

/// The moves for which nothing is left to do, by id, and their number.
pub fn finished(state: &State) -> (impl Iterator<Item = &Move>, usize) {
    let ids = &state.tables.archive_index.finished_moves;
    (ids.iter().filter_map(|id| row(state, *id)), ids.len())
}

fn row(state: &State, id: MoveId) -> Option<&Move> {
    state.moves().get(id).map(|row| &**row)
}

/// A move that the planner proposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proposed {
    pub archive: ArchiveId,
    /// The home that the plan assumes.
    pub from: StorePointId,
    pub to: StorePointId,
    pub reason: Reason,
}

/// The lists of the leader's commands have at most [`archive::ADVANCED_MAX`] entries. Entries that no longer fit the state are
/// skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// An operator moves an archive.
    Create {
        archive: ArchiveId,
        to: StorePointId,
    },
    Cancel {
        id: MoveId,
    },
    /// The leader starts moves.
    Plan {
        moves: Vec<Proposed>,
    },
    /// The leader ends moves that are stuck or no longer wanted.
    End {
        moves: Vec<(MoveId, End)>,
    },
    /// The leader has leftover copies deleted, as far as [`can_clean`] allows it.
    Clean {
        moves: Vec<MoveId>,
    },
    /// The leader removes the records of [`finished`] moves.
    Forget {
        moves: Vec<MoveId>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Planned {
        id: MoveId,
        archive: ArchiveId,
        destination: DestinationId,
        route: Route,
        reason: Reason,
    },
    Copying {
        id: MoveId,
        bytes: u64,
    },
    Verified {
        id: MoveId,
        destination: DestinationId,
        digest: Hash,
        size: Size,
    },
    /// The target is the home of the archive from this event on.
    Switched {
        id: MoveId,
        archive: ArchiveId,
        destination: DestinationId,
        home: Location,
        cleanup_at: Timestamp,
    },
    /// `keeps_copy` if the new copy is never deleted: see [`Failure::Restored`].
    Ended {
        id: MoveId,
        destination: DestinationId,
        end: End,
        keeps_copy: bool,
    },
    CleanupRequested {
        id: MoveId,
        leftover: Location,
        generation: Generation,
    },
    /// The leftover copy is deleted, or its store point was abandoned.
    Cleaned {
        id: MoveId,
        server: ServerId,
    },
    Forgotten {
        moves: Vec<MoveId>,
    },
    /// The source becomes a leftover, which must be merged. From feature level 6 on, like the events below.
    Recovered {
        id: MoveId,
        archive: ArchiveId,
        destination: DestinationId,
        route: Route,
    },
    Merged {
        id: MoveId,
    },
    /// The leftover copy is not deleted: it is adopted, or becomes an unknown copy.
    Released {
        id: MoveId,
        server: ServerId,
    },
    JobFailed {
        id: MoveId,
        detail: Text,
    },
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match *event {
        Event::Planned { id, archive, destination, route, reason } => {
            insert(state, id, (archive, destination), route, reason, stamp);
            archive::change(state, archive, stamp, |archive| archive.moving = Some(id));
        }
        Event::Recovered { id, archive, destination, route } => {
            insert(state, id, (archive, destination), route, Reason::Recovery, stamp);
            change(state, id, stamp, |row| {
                (row.stage, row.cleanup, row.awaits_merge) = (Stage::Switched, Some(Cleanup::Scheduled { at: stamp.at }), true);
            });
        }
        Event::Copying { id, bytes } => change(state, id, stamp, |row| (row.stage, row.copied_bytes) = (Stage::Copying, bytes)),
        Event::Verified { id, digest, size, .. } => {
            change(state, id, stamp, |row| {
                (row.stage, row.copied_bytes, row.route.bytes) = (Stage::Verified { digest }, size.bytes, size.bytes);
            });
            if let Some(archive) = row(state, id).map(|row| row.archive) {
                state.tables.change_archive(archive, |archive| archive.size = size);
            }
        }
        Event::Switched { id, archive, home, cleanup_at, .. } => {
            change(state, id, stamp, |row| {
                (row.stage, row.cleanup) = (Stage::Switched, Some(Cleanup::Scheduled { at: cleanup_at }))
            });
            // The target has verified every object that it has. If it lacks any, the next event says so.
            archive::change(state, archive, stamp, |archive| {
                (archive.home, archive.moving, archive.move_failed_at, archive.damage) = (home, None, None, None);
                archive.forget_issued();
            });
            if let Some(route) = row(state, id).map(|row| row.route) {
                drain::count_move(state, &route);
            }
        }
        Event::Ended { id, end, keeps_copy, .. } => ended(state, id, end, keeps_copy, stamp),
        Event::CleanupRequested { id, .. } => change(state, id, stamp, |row| row.cleanup = Some(Cleanup::Requested)),
        Event::Merged { id } => change(state, id, stamp, |row| row.awaits_merge = false),
        // Without a stamp, so that errors do not postpone the timeout of the move.
        Event::JobFailed { id, ref detail } => state.tables.change_move(id, |row| row.job_error = Some(detail.clone())),
        Event::Cleaned { id, .. } | Event::Released { id, .. } => change(state, id, stamp, |row| {
            (row.cleanup, row.awaits_merge) = (None, false);
            if row.stage == Stage::Switched {
                row.stage = Stage::Cleaned;
            }
        }),
        Event::Forgotten { ref moves } => moves.iter().for_each(|id| state.tables.remove_move(*id)),
    }
}

fn insert(
    state: &mut State,
    id: MoveId,
    (archive, destination): (ArchiveId, DestinationId),
    route: Route,
    reason: Reason,
    stamp: Stamp,
) {
    advance_past(&mut state.header.next.archive_move, id.0);
    state.tables.put_move(Move {
        id,
        archive,
        destination,
        route,
        reason,
        stage: Stage::Planned,
        copied_bytes: 0,
        cleanup: None,
        awaits_merge: false,
        job_error: None,
        created: stamp,
        changed: stamp,
    });
}

/// Applies a shorter cleanup delay to the moves of a destination that have switched, so that operators can free space.
pub(crate) fn policy_changed(state: &mut State, destination: DestinationId, stamp: Stamp) {
    let at = stamp.at.plus_ms(Policy::of(state, destination).cleanup_delay_ms());
    let is_later = |row: &&Move| matches!(row.cleanup, Some(Cleanup::Scheduled { at: scheduled }) if scheduled > at);
    let switched = with_due_leftover(state, Timestamp(u64::MAX))
        .filter(|row| row.destination == destination && row.stage == Stage::Switched);
    let later: Vec<_> = switched.filter(is_later).map(|row| row.id).collect();
    for id in later {
        change(state, id, stamp, |row| row.cleanup = Some(Cleanup::Scheduled { at }));
    }
}

/// An adopted home does not descend from the leftovers of its archive, so each of them is merged at once.
pub(crate) fn home_adopted(state: &mut State, archive: ArchiveId, stamp: Stamp) {
    let leftovers: Vec<_> = with_leftover(state, archive).map(|row| row.id).collect();
    for id in leftovers {
        change(state, id, stamp, |row| {
            row.awaits_merge = true;
            if let Some(Cleanup::Scheduled { at }) = &mut row.cleanup {
                *at = stamp.at;
            }
        });
    }
}

/// The lost records may have adopted a leftover, so each is merged before it is deleted.
pub(crate) fn history_lost(state: &mut State, stamp: Stamp) {
    let leftovers: Vec<_> = with_due_leftover(state, Timestamp(u64::MAX)).map(|row| row.id).collect();
    leftovers.into_iter().for_each(|id| change(state, id, stamp, |row| row.awaits_merge = true));
}

/// Restarts the cleanup delays, because the lost records may have had the new homes as damaged.
pub(crate) fn epoch_started(state: &mut State, stamp: Stamp) {
    let restarted = |row: &Move| {
        let Some(Cleanup::Scheduled { at }) = row.cleanup else { return None };
        Some((row.id, at.max(stamp.at.plus_ms(Policy::of(state, row.destination).cleanup_delay_ms()))))
    };
    let delayed: Vec<_> = with_due_leftover(state, Timestamp(u64::MAX)).filter_map(restarted).collect();
    for (id, at) in delayed {
        change(state, id, stamp, |row| row.cleanup = Some(Cleanup::Scheduled { at }));
    }
}

fn ended(state: &mut State, id: MoveId, end: End, keeps_copy: bool, stamp: Stamp) {
    let Some(&Move { archive, destination, route, stage, .. }) = row(state, id) else { return };
    let target = route.to.store_point;
    // A verified copy may be better than its source. It waits for the source's report of the damage, which then holds it back.
    let is_source_in_doubt = matches!(end, End::Failed(Failure::SourceDamaged | Failure::DigestMismatch));
    let waits = is_source_in_doubt && matches!(stage, Stage::Verified { .. });
    let delay_ms = if waits { Policy::of(state, destination).cleanup_delay_ms().max(DAMAGE_REPORT_MS) } else { 0 };
    let cleanup = (!keeps_copy).then_some(Cleanup::Scheduled { at: stamp.at.plus_ms(delay_ms) });
    change(state, id, stamp, |row| (row.stage, row.cleanup) = (Stage::Ended(end), cleanup));
    let blames_target = matches!(end, End::Failed(Failure::TargetFull | Failure::TargetUnavailable));
    archive::change(state, archive, stamp, |archive| {
        archive.moving = None;
        if end != End::Obsolete && !blames_target {
            archive.move_failed_at = Some(stamp.at);
        }
    });
    if blames_target {
        state.tables.change_store_point(target, |target| target.inventory.move_failed_at = Some(stamp.at));
    }
}

fn change(state: &mut State, id: MoveId, stamp: Stamp, change: impl FnOnce(&mut Move)) {
    state.tables.change_move(id, |row| {
        change(row);
        (row.changed, row.job_error) = (stamp, None);
    });
}
