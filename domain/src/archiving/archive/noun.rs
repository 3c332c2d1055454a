//! The subjects, permissions, names and readers of the commands and events of archives.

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

use super::{Archive, Command, Event, Report};

impl Noun for Archive {
    fn display_name(&self) -> Option<String> {
        Some(self.guid.to_string())
    }

    fn place(&self, state: &State) -> Place {
        Place::of_destination(state, self.destination)
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Purge { archive } => Some((*archive).into()),
            Self::Place { .. } | Self::Advance { .. } | Self::Report { .. } => None,
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        match self {
            // The node has checked the secret of the device.
            Self::Place { .. } if matches!(actor, Actor::AuthorityNode(_)) => Required::Actor(true),
            Self::Place { destination, .. } => Required::All(
                vec![Permission::DeviceLogin, Permission::StorePointRead],
                Place::of_destination(state, *destination),
            ),
            Self::Purge { archive } => Required::permission(Permission::ArchivePurge, state.place_of((*archive).into())),
            Self::Advance { .. } => Required::Actor(actor == Actor::Duty(Duty::Archives)),
            Self::Report { server, .. } => Required::Actor(actor == Actor::Server(*server)),
        }
    }

    fn level(&self) -> Level {
        let reports = if let Self::Report { reports, .. } = self { reports.as_slice() } else { &[] };
        reports.iter().map(Report::level).fold(Level::FIFTH, Level::max)
    }
}

impl NounEvent for Event {
    event_kinds! {
        TicketKeySet => "cluster.ticket_key_set",
        Placed => "archive.placed",
        Created => "archive.created",
        StatusChanged => "archive.status_changed",
        DeletionRequested => "archive.deletion_requested",
        Removed => "archive.removed",
        Measured => "archive.measured",
        Checked => "archive.checked",
        Adopted => "archive.adopted",
        Audited => "archive.audited",
        JobFailed => "archive.job_failed",
        Accessed => "archive.accessed",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::TicketKeySet { .. } => ObjectRef::Cluster,
            Self::Placed { archive, .. }
            | Self::Created { archive, .. }
            | Self::StatusChanged { archive, .. }
            | Self::DeletionRequested { archive, .. }
            | Self::Removed { archive, .. }
            | Self::Adopted { archive, .. }
            | Self::Audited { archive, .. }
            | Self::JobFailed { archive, .. }
            | Self::Accessed { archive, .. }
            | Self::Checked { archive, .. } => (*archive).into(),
            Self::Measured { sizes } => sizes.first().map_or(ObjectRef::Cluster, |(archive, _)| (*archive).into()),
        }
    }

    fn audience(&self) -> Audience {
        match self {
            Self::TicketKeySet { .. } => Audience::Servers,
            Self::Placed { home, .. } | Self::DeletionRequested { home, .. } => Audience::Server(home.server),
            Self::Created { server, .. } | Self::Removed { server, .. } | Self::Audited { server, .. } => {
                Audience::Server(*server)
            }
            // The server of the former home can have a task for it.
            Self::Adopted { destination, .. } => Audience::Destination(*destination),
            Self::JobFailed { .. } | Self::Accessed { .. } => Audience::Administrators,
            Self::StatusChanged { .. } | Self::Measured { .. } | Self::Checked { .. } => Audience::Administrators,
        }
    }
}
