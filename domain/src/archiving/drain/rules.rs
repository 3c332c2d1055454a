//! The rules for drains. They change the intents of store points and servers by the rules of those.

use crate::{
    archive,
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::{DestinationId, DrainId},
    rejection::{FieldFault, Rejection},
    server,
    state::State,
    store_point,
};

use super::{Command, Drain, Event, Options, Status, Storage};

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match *command {
        Command::Start { source, options } => start(draft, source, options),
        Command::Cancel { drain } => {
            let Drain { source, status, .. } = *existing(draft.state(), drain)?;
            match (status, source) {
                (Status::Cancelled, _) => return Ok(Reply::unchanged(drain)),
                (Status::Finished, _) => return Err(Rejection::DrainFinished { drain }),
                (Status::Running, Storage::Server(server)) => server::decide(draft, &server::Command::Activate { server })?,
                (Status::Running, Storage::StorePoint(store_point)) => {
                    store_point::decide(draft, &store_point::Command::Activate { store_point })?
                }
            };
            Ok(Reply::changed(drain))
        }
        Command::Finish { drain } => finish(draft, drain),
    }
}

fn existing(state: &State, drain: DrainId) -> Result<&Drain, Rejection> {
    state.drains().get(drain).map(|row| &**row).ok_or(Rejection::NotFound { object: drain.into() })
}

/// The destination of a store point or server that is not removed.
fn destination_of(state: &State, storage: Storage) -> Option<DestinationId> {
    let server = match storage {
        Storage::StorePoint(id) => state.store_points().get(id).filter(|row| row.is_present())?.server,
        Storage::Server(id) => id,
    };
    state.servers().get(server).filter(|server| server.is_present()).map(|server| server.destination)
}

fn start(draft: &mut Draft<'_>, source: Storage, options: Options) -> Outcome {
    let state = draft.state();
    let destination = destination_of(state, source).ok_or(Rejection::NotFound { object: source.into() })?;
    if let Some(successor) = options.successor {
        check_successor(state, source, destination, successor)?;
    }
    if let Some(running) = state.drains().find(&source) {
        let drain = running.id;
        if running.options != options {
            draft.emit(Event::Edited { drain, options }.into());
        }
        return Ok(Reply::of(draft, drain));
    }
    let drain = DrainId(state.next().drain);
    draft.emit(Event::Started { drain, source, destination, options }.into());
    match source {
        Storage::StorePoint(store_point) => store_point::decide(draft, &store_point::Command::Drain { store_point })?,
        Storage::Server(server) => server::decide(draft, &server::Command::Drain { server })?,
    };
    Ok(Reply::created(drain))
}

fn check_successor(state: &State, source: Storage, destination: DestinationId, successor: Storage) -> Result<(), Rejection> {
    let fault = match destination_of(state, successor) {
        None => FieldFault::Unknown { object: successor.into() },
        Some(other) if other != destination => FieldFault::OtherDestination,
        Some(_) if successor.store_points(state).iter().all(|row| source.contains(row)) => FieldFault::NoOtherStorePoint,
        Some(_) => return Ok(()),
    };
    Err(Rejection::InvalidField { field: "successor".into(), fault })
}

fn finish(draft: &mut Draft<'_>, drain: DrainId) -> Outcome {
    let state = draft.state();
    let Drain { source, status, options, .. } = *existing(state, drain)?;
    if status != Status::Running || !source.is_empty(state) {
        return Ok(Reply::unchanged(drain));
    }
    let store_points: Vec<_> = source.store_points(state).iter().map(|row| row.id).collect();
    draft.emit(Event::Finished { drain }.into());
    if options.retire {
        for store_point in store_points {
            store_point::decide(draft, &store_point::Command::Remove { store_point })?;
        }
        if let Storage::Server(server) = source {
            server::decide(draft, &server::Command::Remove { server })?;
        }
    }
    Ok(Reply::changed(drain))
}

/// Starts or ends the drain of a store point or server whose intent has changed. One that holds nothing needs no drain.
pub(crate) fn intent_changed(draft: &mut Draft<'_>, source: Storage) {
    let state = draft.state();
    let is_draining = match source {
        Storage::StorePoint(id) => state.store_points().get(id).is_some_and(|row| row.intent == store_point::Intent::Draining),
        Storage::Server(id) => state.servers().get(id).is_some_and(|row| row.intent == server::Intent::Draining),
    };
    // A retired store point that still holds something was abandoned.
    let is_emptied = match source {
        Storage::StorePoint(id) => archive::holdings(state, id).is_empty(),
        Storage::Server(_) => true,
    };
    let event = match (state.drains().find(&source), destination_of(state, source)) {
        (Some(running), None) if is_emptied => Event::Finished { drain: running.id },
        (Some(running), _) if !is_draining => Event::Cancelled { drain: running.id },
        (None, Some(destination)) if is_draining && !source.is_empty(state) => {
            Event::Started { drain: DrainId(state.next().drain), source, destination, options: Options::default() }
        }
        _ => return,
    };
    draft.emit(event.into());
}
