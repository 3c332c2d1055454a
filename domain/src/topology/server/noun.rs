//! The subjects, permissions, names and readers of the commands and events of servers.

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    audience::Audience,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{ObjectRef, ServerId},
    permission::Permission,
    state::State,
    time::Timestamp,
};

use super::{Command, Event, MaintenancePeriod, Server};

impl Noun for Server {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }

    fn place(&self, state: &State) -> Place {
        Place::of_destination(state, self.destination)
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Add { .. } | Self::Join { .. } => None,
            Self::Replace { server, .. }
            | Self::Edit { server, .. }
            | Self::Maintain { server, .. }
            | Self::EndMaintenance { server }
            | Self::Drain { server }
            | Self::Activate { server }
            | Self::Remove { server }
            | Self::JoinSucceeded { server }
            | Self::JoinFailed { server, .. }
            | Self::WentOffline { server }
            | Self::CameOnline { server }
            | Self::Announce { server, .. }
            | Self::ReportProjection { server, .. }
            | Self::ReportClock { server, .. } => Some((*server).into()),
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        let at_server = |permission, server: &ServerId| Required::permission(permission, state.place_of((*server).into()));
        match self {
            Self::JoinSucceeded { .. } | Self::JoinFailed { .. } => Required::Actor(actor == Actor::Duty(Duty::Join)),
            Self::WentOffline { .. } | Self::CameOnline { .. } | Self::EndMaintenance { .. } | Self::ReportClock { .. } => {
                Required::Actor(actor == Actor::Duty(Duty::FailureDetection))
            }
            Self::Announce { server, .. } | Self::ReportProjection { server, .. } => {
                Required::Actor(actor == Actor::Server(*server))
            }
            Self::Join { .. } => Required::Actor(actor == Actor::Joiner),
            Self::Add { destination, .. } => {
                Required::permission(Permission::ServerAdd, Place::of_destination(state, *destination))
            }
            Self::Replace { server, .. } => at_server(Permission::ServerReplace, server),
            Self::Edit { server, .. } => at_server(Permission::ServerEdit, server),
            Self::Maintain { server, .. } => at_server(Permission::ServerMaintain, server),
            Self::Drain { server } => at_server(Permission::ServerDrain, server),
            Self::Activate { server } => at_server(Permission::ServerActivate, server),
            Self::Remove { server } => at_server(Permission::ServerRemove, server),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::ReportClock { .. } => Level::FIFTH,
            Self::Join { .. } => Level::SEVENTH,
            _ => Level::FIRST,
        }
    }

    fn deadline_mut(&mut self) -> Option<&mut Timestamp> {
        match self {
            Self::Add { introduction, .. } | Self::Replace { introduction, .. } | Self::Join { introduction, .. } => {
                Some(&mut introduction.expires_at)
            }
            Self::Maintain { lasting: MaintenancePeriod::Until(until), .. } => Some(until),
            _ => None,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Added => "server.added",
        Replaced => "server.replaced",
        Introduced => "server.introduced",
        Welcomed => "server.welcomed",
        Joined => "server.joined",
        JoinFailed => "server.join_failed",
        WentOffline => "server.went_offline",
        CameOnline => "server.came_online",
        Announced => "server.announced",
        ProjectionReported => "server.projection_reported",
        Edited => "server.edited",
        Intended => "server.intended",
        Removed => "server.removed",
        Withdrawn => "server.withdrawn",
        ClockReported => "server.clock_reported",
        DeviceAddressReported => "server.device_address_reported",
    }

    fn subject(&self) -> ObjectRef {
        self.server().into()
    }

    /// The readers of the event. The contents of connection strings are for administrators, changes to peers for the
    /// destination, and everything else that a server must act on for that server.
    fn audience(&self) -> Audience {
        match self {
            Self::Introduced { destination, .. }
            | Self::Edited { destination, .. }
            | Self::Removed { destination, .. }
            | Self::Withdrawn { destination, .. } => Audience::Destination(*destination),
            Self::Welcomed { server, .. } | Self::Intended { server, .. } | Self::DeviceAddressReported { server, .. } => {
                Audience::Server(*server)
            }
            Self::Added { .. }
            | Self::Replaced { .. }
            | Self::Joined { .. }
            | Self::JoinFailed { .. }
            | Self::WentOffline { .. }
            | Self::CameOnline { .. }
            | Self::Announced { .. }
            | Self::ProjectionReported { .. }
            | Self::ClockReported { .. } => Audience::Administrators,
        }
    }
}

impl Event {
    pub(crate) const fn server(&self) -> ServerId {
        match self {
            Self::Added { server, .. }
            | Self::Replaced { server, .. }
            | Self::Introduced { server, .. }
            | Self::Welcomed { server, .. }
            | Self::Joined { server }
            | Self::JoinFailed { server, .. }
            | Self::WentOffline { server }
            | Self::CameOnline { server }
            | Self::Announced { server, .. }
            | Self::ProjectionReported { server, .. }
            | Self::Edited { server, .. }
            | Self::Intended { server, .. }
            | Self::Removed { server, .. }
            | Self::Withdrawn { server, .. }
            | Self::ClockReported { server, .. }
            | Self::DeviceAddressReported { server, .. } => *server,
        }
    }
}
