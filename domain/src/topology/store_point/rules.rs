//! The rules for commands on store points.

use crate::{
    actor::Actor,
    alert, archive, archive_move,
    decision::{Outcome, Reply},
    draft::Draft,
    drain::{self, Storage},
    excerpt::Excerpt,
    level::Level,
    nouns::{DestinationId, ServerId, StorePointId},
    path::AbsolutePath,
    rejection::{Blocker, FieldFault, Rejection},
    server,
    state::State,
    text::{Name, Text},
    time::Timestamp,
    unknown_copy,
};

use super::{
    Change, Command, Condition, Event, Findings, Flags, Found, Intent, Quota, Report, StorePoint, attachment, directory_name,
    inventory, is_readable, is_retired, is_surveyed, of_server, space_change,
};

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Create { server, name, path, notes, quota, findings } => {
            let state = draft.state();
            server::online(state, *server)?;
            let name = unused_name(state, *server, name, None)?;
            let path = checked_path(state, *server, AbsolutePath::parse("path", path)?, findings)?;
            let notes = Text::parse_at(state.level(), "notes", notes, None)?;
            let quota = checked_quota(*quota)?;
            let store_point = StorePointId(state.next().store_point);
            let directory = directory_name(*server, store_point);
            let flags = Flags::default();
            draft.emit(Event::Created { store_point, server: *server, name, path, directory, flags, quota }.into());
            if notes != Text::default() {
                draft.emit(Event::Annotated { store_point, notes }.into());
            }
            Ok(Reply::created(store_point))
        }
        Command::Attach { server, name, directory, findings } => attachment::attach(draft, *server, name, directory, findings),
        Command::Edit { store_point, change } => edit(draft, *store_point, change),
        Command::Drain { store_point } => set_intent(draft, *store_point, Intent::Draining),
        Command::Activate { store_point } => set_intent(draft, *store_point, Intent::Active),
        Command::Remove { store_point } => {
            check_empty(draft.state(), *store_point)?;
            set_intent(draft, *store_point, Intent::Retired)?;
            Ok(Reply::removed(*store_point))
        }
        Command::Sample { store_points } => inventory::sample(draft, store_points),
        Command::Abandon { store_point } => {
            check_abandonment(draft.state(), *store_point)?;
            if draft.state().level() >= Level::SIXTH && !is_retired(draft.state(), *store_point) {
                archive::store_point_abandoned(draft, *store_point);
            }
            set_intent(draft, *store_point, Intent::Retired)?;
            Ok(Reply::removed(*store_point))
        }
        Command::Report { store_point, report } => report_condition(draft, *store_point, *report),
        Command::ReportSpace { store_point, others, free_bytes, total_bytes } => {
            // Replicas of the first release cannot decode the event.
            if draft.state().level() < Level::SECOND {
                return Err(Rejection::NotPermitted { actor: draft.actor() });
            }
            let server = existing(draft.state(), *store_point)?.server;
            server::online(draft.state(), server)?;
            let Some(space) = space_change(draft.state(), *store_point, others, *free_bytes, *total_bytes) else {
                return Ok(Reply::unchanged(*store_point));
            };
            draft.emit(Event::SpaceChanged { store_point: *store_point, others: others.clone(), space }.into());
            alert::space_changed(draft, server);
            Ok(Reply::changed(*store_point))
        }
    }
}

pub(super) fn existing(state: &State, store_point: StorePointId) -> Result<&StorePoint, Rejection> {
    let found = state.store_points().get(store_point).filter(|row| row.is_present());
    found.map(|row| &**row).ok_or(Rejection::NotFound { object: store_point.into() })
}

/// The server and the destination of a store point.
pub(crate) fn existing_owner(state: &State, store_point: StorePointId) -> Result<(ServerId, DestinationId), Rejection> {
    let server = existing(state, store_point)?.server;
    Ok((server, state.servers().get(server).ok_or(Rejection::NotFound { object: server.into() })?.destination))
}

/// A store point that can be read must be drained instead. A read-only one keeps the leftovers of that drain.
fn check_abandonment(state: &State, store_point: StorePointId) -> Result<(), Rejection> {
    let refused = Err(Rejection::StorePointReadable { store_point });
    if state.level() < Level::SIXTH {
        return if is_readable(state, store_point) { refused } else { Ok(()) };
    }
    let row = existing(state, store_point)?;
    if state.servers().get(row.server).is_some_and(|server| matches!(server.intent, server::Intent::Maintenance { .. })) {
        return Err(Rejection::ServerInMaintenance { server: row.server });
    }
    let archive::Holdings { stored, unknown, .. } = archive::holdings(state, store_point);
    let is_drained = || {
        stored.archives + unknown.archives == 0
            && is_surveyed(state, store_point)
            && archive_move::with_needed_leftover(state, store_point).next().is_none()
    };
    if row.condition == Condition::Online || (is_readable(state, store_point) && !is_drained()) { refused } else { Ok(()) }
}

/// Checks that it holds no archive, no copy of a move, and no unknown copy.
fn check_empty(state: &State, store_point: StorePointId) -> Result<(), Rejection> {
    let destination = state.servers().get(existing(state, store_point)?.server).map(|server| server.destination);
    if archive::holdings(state, store_point).is_empty() {
        return if is_surveyed(state, store_point) { Ok(()) } else { Err(Rejection::StorePointUnsurveyed { store_point }) };
    }
    let unknown = unknown_copy::on_store_point(state, store_point, None);
    let unknown = unknown.map(|row| Blocker { object: row.id.into(), name: row.location.copy.to_string() });
    let active = destination.into_iter().flat_map(|destination| archive_move::active(state, destination));
    let moves = active.chain(archive_move::with_due_leftover(state, Timestamp(u64::MAX)));
    let moves = moves.filter(|row| row.leftover().store_point == store_point);
    let moves = moves.map(|row| Blocker { object: row.id.into(), name: row.leftover().copy.guid.to_string() });
    let blockers: Excerpt<_> =
        archive::on_store_point(state, store_point).map(archive::Archive::as_blocker).chain(moves).chain(unknown).collect();
    Err(Rejection::InUse { object: store_point.into(), blockers })
}

fn edit(draft: &mut Draft<'_>, store_point: StorePointId, change: &Change) -> Outcome {
    let state = draft.state();
    let current = existing(state, store_point)?;
    let Change { name, notes, accepting_data, accepting_new_archives, balancing, quota } = change;
    let server = current.server;
    let name = name.as_deref().map(|name| unused_name(state, server, name, Some(store_point))).transpose()?;
    let name = name.filter(|new| *new != current.name);
    let notes = notes.as_deref().map(|notes| Text::parse_at(state.level(), "notes", notes, Some(&current.notes))).transpose()?;
    let notes = notes.filter(|new| *new != current.notes);
    let quota = quota.map(checked_quota).transpose()?.filter(|new| *new != current.quota);
    let flags = Flags {
        accepting_data: accepting_data.unwrap_or(current.flags.accepting_data),
        accepting_new_archives: accepting_new_archives.unwrap_or(current.flags.accepting_new_archives),
        balancing: balancing.unwrap_or(current.flags.balancing),
    };
    let flags = (flags != current.flags).then_some(flags);
    if name.is_none() && notes.is_none() && quota.is_none() && flags.is_none() {
        return Ok(Reply::unchanged(store_point));
    }
    if name.is_some() || quota.is_some() || flags.is_some() {
        draft.emit(Event::Edited { store_point, server, name, flags, quota }.into());
    }
    if let Some(notes) = notes {
        draft.emit(Event::Annotated { store_point, notes }.into());
    }
    Ok(Reply::changed(store_point))
}

fn set_intent(draft: &mut Draft<'_>, store_point: StorePointId, intent: Intent) -> Outcome {
    let current = existing(draft.state(), store_point)?;
    if current.intent == intent {
        return Ok(Reply::unchanged(store_point));
    }
    let server = current.server;
    draft.emit(Event::Intended { store_point, server, intent }.into());
    drain::intent_changed(draft, Storage::StorePoint(store_point));
    alert::store_point_changed(draft, store_point);
    Ok(Reply::changed(store_point))
}

/// Handles a report from a server. A server can report only on its own store points, and only while it is online. A store point
/// whose directory could not be created stays failed, and one that was created cannot fail to be created later.
fn report_condition(draft: &mut Draft<'_>, store_point: StorePointId, report: Report) -> Outcome {
    let actor = draft.actor();
    let state = draft.state();
    let current = existing(state, store_point)?;
    if actor != Actor::Server(current.server) {
        return Err(Rejection::NotPermitted { actor });
    }
    let server = server::online(state, current.server)?.id;
    if current.condition == report.into() {
        return Ok(Reply::unchanged(store_point));
    }
    let fits = match report {
        Report::Online | Report::Offline(_) => !matches!(current.condition, Condition::Failed(_)),
        Report::Failed(_) => current.condition == Condition::Creating,
    };
    if !fits {
        return Err(Rejection::UnexpectedReport { store_point });
    }
    draft.emit(Event::Reported { store_point, server, report }.into());
    alert::store_point_changed(draft, store_point);
    Ok(Reply::changed(store_point))
}

pub(super) fn unused_name(state: &State, server: ServerId, name: &str, own: Option<StorePointId>) -> Result<Name, Rejection> {
    let current = own.and_then(|own| state.store_points().get(own)).map(|store_point| &store_point.name);
    let name = Name::parse_at(state.level(), "name", name, current)?;
    match state.store_points().holder(state.level(), &name, own, |key| (server, key)) {
        Some(holder) if current != Some(&name) => Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() }),
        _ => Ok(name),
    }
}

fn checked_quota(quota: Quota) -> Result<Quota, Rejection> {
    match quota {
        Quota::Bytes(0) => Err(invalid_field("quota", FieldFault::OutOfRange { min: 1, max: u64::MAX })),
        Quota::Unlimited | Quota::Bytes(_) => Ok(quota),
    }
}

/// Returns the path if a store point can be created there: it is canonical, empty, writable, and does not overlap another store
/// point.
fn checked_path(state: &State, server: ServerId, path: AbsolutePath, findings: &Findings) -> Result<AbsolutePath, Rejection> {
    let Findings { writable, within, foreign_identity, free_bytes, .. } = findings;
    let taken_by =
        of_server(state, server).find(|other| other.path == path || other.path.child(&other.directory).contains(&path));
    let fault = location_fault(&path, findings)?
        .or(within.or(taken_by.map(|other| other.id)).map(|store_point| FieldFault::WithinStorePoint { store_point }))
        .or(foreign_identity.then_some(FieldFault::ForeignIdentity))
        .or((!writable).then_some(FieldFault::NotWritable))
        .or((*free_bytes == 0).then_some(FieldFault::NoSpace));
    match fault {
        Some(fault) => Err(invalid_field("path", fault)),
        None => Ok(path),
    }
}

/// Why there is no directory exactly at the path.
pub(super) fn location_fault(path: &AbsolutePath, findings: &Findings) -> Result<Option<FieldFault>, Rejection> {
    Ok(match findings.found {
        Found::Nothing => Some(FieldFault::PathMissing),
        Found::SomethingElse => Some(FieldFault::NotADirectory),
        Found::Directory if findings.canonical_path != path.as_str() => {
            let leads_to = AbsolutePath::parse("findings/canonical_path", &findings.canonical_path)?;
            Some(FieldFault::SymbolicLink { leads_to })
        }
        Found::Directory => None,
    })
}

pub(super) fn invalid_field(field: &str, fault: FieldFault) -> Rejection {
    Rejection::InvalidField { field: field.into(), fault }
}
