//! The subjects, permissions and names of the commands and events of drains.

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::ObjectRef,
    permission::Permission,
    state::State,
};

use super::{Command, Drain, Event, Storage};

impl Noun for Drain {
    fn place(&self, state: &State) -> Place {
        Place::of_destination(state, self.destination)
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Start { .. } => None,
            Self::Cancel { drain } | Self::Finish { drain } => Some((*drain).into()),
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        use Permission::{ServerActivate, ServerDrain, ServerRemove, StorePointActivate, StorePointDrain, StorePointRemove};
        match *self {
            Self::Start { source, options } => {
                let permissions = match (source, options.retire) {
                    (Storage::StorePoint(_), false) => vec![StorePointDrain],
                    (Storage::StorePoint(_), true) => vec![StorePointDrain, StorePointRemove],
                    (Storage::Server(_), false) => vec![ServerDrain],
                    (Storage::Server(_), true) => vec![ServerDrain, ServerRemove, StorePointRemove],
                };
                Required::All(permissions, state.place_of(source.into()))
            }
            Self::Cancel { drain } => {
                let is_of_server = state.drains().get(drain).is_some_and(|row| matches!(row.source, Storage::Server(_)));
                Required::permission(if is_of_server { ServerActivate } else { StorePointActivate }, state.place_of(drain.into()))
            }
            Self::Finish { .. } => Required::Actor(actor == Actor::Duty(Duty::Archives)),
        }
    }

    fn level(&self) -> Level {
        Level::FIFTH
    }
}

impl NounEvent for Event {
    event_kinds! {
        Started => "drain.started",
        Edited => "drain.edited",
        Finished => "drain.finished",
        Cancelled => "drain.cancelled",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Started { drain, .. } | Self::Edited { drain, .. } | Self::Finished { drain } | Self::Cancelled { drain } => {
                (*drain).into()
            }
        }
    }
}
