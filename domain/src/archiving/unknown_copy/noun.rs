//! The subjects, permissions, names and texts of the commands and events of unknown copies.

use std::fmt;

use crate::{
    access::{Place, Required},
    actor::Actor,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::ObjectRef,
    permission::Permission,
    state::State,
    wording,
};

use super::{Adoption, Command, Event, Survey, UnknownCopy};

impl Noun for UnknownCopy {
    fn display_name(&self) -> Option<String> {
        Some(self.location.copy.to_string())
    }

    fn place(&self, state: &State) -> Place {
        Place::of_destination(state, self.destination)
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        None
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        match self {
            // The rules check that the store point belongs to the server.
            Self::Report(_) => Required::Actor(matches!(actor, Actor::Server(_))),
            // It changes which objects an archive has, like a backup ticket.
            Self::Adopt(Adoption { store_point, .. }) => {
                Required::All(vec![Permission::ArchiveMove, Permission::ArchivePurge], state.place_of((*store_point).into()))
            }
        }
    }

    fn level(&self) -> Level {
        Level::SIXTH
    }
}

impl NounEvent for Event {
    event_kinds! {
        Found => "unknown_copy.found",
        Resolved => "unknown_copy.resolved",
    }

    fn subject(&self) -> ObjectRef {
        let (Self::Found { id, .. } | Self::Resolved { id }) = self;
        (*id).into()
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Report(Survey { store_point, found, gone, .. }) => {
                write!(f, "survey of {store_point} ({} found, {} gone)", found.len(), gone.len())
            }
            Self::Adopt(Adoption { store_point, copy, .. }) => write!(f, "adopt {copy} on {store_point}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Found { id, location, contents, .. } => {
                write!(
                    f,
                    "{id} found on {}: {} with {}",
                    location.store_point,
                    location.copy,
                    wording::bytes(contents.size.bytes)
                )
            }
            Self::Resolved { id } => write!(f, "{id} resolved"),
        }
    }
}
