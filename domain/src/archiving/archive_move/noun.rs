//! The subjects, permissions, names and readers of the commands and events of moves.

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    audience::Audience,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::ObjectRef,
    permission::Permission,
    state::State,
};

use super::{Command, Event, Move};

impl Noun for Move {
    fn place(&self, state: &State) -> Place {
        Place::of_destination(state, self.destination)
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Cancel { id } => Some((*id).into()),
            Self::Create { .. } | Self::Plan { .. } | Self::End { .. } | Self::Clean { .. } | Self::Forget { .. } => None,
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        match self {
            Self::Create { archive, .. } => Required::permission(Permission::ArchiveMove, state.place_of((*archive).into())),
            Self::Cancel { id } => Required::permission(Permission::ArchiveMove, state.place_of((*id).into())),
            Self::Plan { .. } | Self::End { .. } | Self::Clean { .. } | Self::Forget { .. } => {
                Required::Actor(actor == Actor::Duty(Duty::Archives))
            }
        }
    }

    fn level(&self) -> Level {
        Level::FIFTH
    }
}

impl NounEvent for Event {
    event_kinds! {
        Planned => "move.planned",
        Copying => "move.copying",
        Verified => "move.verified",
        Switched => "move.switched",
        Ended => "move.ended",
        CleanupRequested => "move.cleanup_requested",
        Cleaned => "move.cleaned",
        Forgotten => "move.forgotten",
        Recovered => "move.recovered",
        Merged => "move.merged",
        Released => "move.released",
        JobFailed => "move.job_failed",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Planned { id, .. }
            | Self::Copying { id, .. }
            | Self::Verified { id, .. }
            | Self::Switched { id, .. }
            | Self::Ended { id, .. }
            | Self::CleanupRequested { id, .. }
            | Self::Recovered { id, .. }
            | Self::Merged { id }
            | Self::Released { id, .. }
            | Self::JobFailed { id, .. }
            | Self::Cleaned { id, .. } => (*id).into(),
            Self::Forgotten { moves } => moves.first().map_or(ObjectRef::Cluster, |id| (*id).into()),
        }
    }

    /// Most events concern two servers, so the whole destination reads them.
    fn audience(&self) -> Audience {
        match self {
            Self::Planned { destination, .. }
            | Self::Verified { destination, .. }
            | Self::Switched { destination, .. }
            | Self::Ended { destination, .. } => Audience::Destination(*destination),
            Self::CleanupRequested { leftover, .. } => Audience::Server(leftover.server),
            Self::Cleaned { server, .. } | Self::Released { server, .. } => Audience::Server(*server),
            Self::Copying { .. } | Self::Forgotten { .. } => Audience::Administrators,
            Self::Recovered { .. } | Self::Merged { .. } | Self::JobFailed { .. } => Audience::Administrators,
        }
    }

    /// Forgotten moves can belong to several destinations.
    fn place(&self, state: &State) -> Place {
        if matches!(self, Self::Forgotten { .. }) { Place::FLEET } else { state.place_of(self.subject()) }
    }
}
