//! The subjects, permissions, names and readers of the commands and events of store points.

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    audience::Audience,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{ObjectRef, StorePointId},
    permission::Permission,
    state::State,
};

use super::{Command, Event, StorePoint};

impl Noun for StorePoint {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }

    fn place(&self, state: &State) -> Place {
        state.place_of(self.server.into())
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Create { .. } | Self::Attach { .. } | Self::Sample { .. } => None,
            Self::Edit { store_point, .. }
            | Self::Drain { store_point }
            | Self::Activate { store_point }
            | Self::Remove { store_point }
            | Self::Abandon { store_point }
            | Self::Report { store_point, .. }
            | Self::ReportSpace { store_point, .. } => Some((*store_point).into()),
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        let at = |permission, store_point: &StorePointId| Required::permission(permission, state.place_of((*store_point).into()));
        match self {
            // The rules check that the store point belongs to the server.
            Self::Report { .. } => Required::Actor(matches!(actor, Actor::Server(_))),
            Self::ReportSpace { .. } => Required::Actor(actor == Actor::Duty(Duty::FailureDetection)),
            Self::Create { server, .. } => Required::permission(Permission::StorePointAdd, state.place_of((*server).into())),
            // The directory can hold the backups of any site.
            Self::Attach { .. } => Required::All(vec![Permission::StorePointAdd, Permission::ArchivePurge], Place::FLEET),
            Self::Edit { store_point, .. } => at(Permission::StorePointEdit, store_point),
            Self::Drain { store_point } => at(Permission::StorePointDrain, store_point),
            Self::Activate { store_point } => at(Permission::StorePointActivate, store_point),
            Self::Remove { store_point } => at(Permission::StorePointRemove, store_point),
            Self::Abandon { store_point } => {
                Required::All(vec![Permission::StorePointRemove, Permission::ArchivePurge], state.place_of((*store_point).into()))
            }
            Self::Sample { .. } => Required::Actor(actor == Actor::Duty(Duty::Archives)),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Attach { .. } => Level::SIXTH,
            Self::Abandon { .. } | Self::Sample { .. } => Level::FIFTH,
            _ => Level::FIRST,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Created => "store_point.created",
        Annotated => "store_point.annotated",
        Edited => "store_point.edited",
        Intended => "store_point.intended",
        Reported => "store_point.reported",
        SpaceChanged => "store_point.space_changed",
        SpaceMeasured => "store_point.space_measured",
        Sampled => "store_point.sampled",
        Attached => "store_point.attached",
        Surveyed => "store_point.surveyed",
        WriteObstacleChanged => "store_point.write_obstacle_changed",
        LocksKnown => "store_point.locks_known",
        ScrubOverdueChanged => "store_point.scrub_overdue_changed",
    }

    fn subject(&self) -> ObjectRef {
        self.store_point().into()
    }

    /// The readers of the event: the server of the store point, or administrators only for notes.
    fn audience(&self) -> Audience {
        match self {
            Self::Created { server, .. }
            | Self::Attached { server, .. }
            | Self::Edited { server, .. }
            | Self::Intended { server, .. }
            | Self::Reported { server, .. } => Audience::Server(*server),
            Self::Surveyed { .. }
            | Self::WriteObstacleChanged { .. }
            | Self::LocksKnown { .. }
            | Self::ScrubOverdueChanged { .. } => Audience::Administrators,
            Self::Annotated { .. } | Self::SpaceChanged { .. } | Self::SpaceMeasured { .. } | Self::Sampled { .. } => {
                Audience::Administrators
            }
        }
    }

    /// Samples can belong to several destinations.
    fn place(&self, state: &State) -> Place {
        if matches!(self, Self::Sampled { .. }) { Place::FLEET } else { state.place_of(self.subject()) }
    }
}

impl Event {
    pub(crate) fn store_point(&self) -> StorePointId {
        match self {
            Self::Created { store_point, .. }
            | Self::Attached { store_point, .. }
            | Self::Surveyed { store_point }
            | Self::WriteObstacleChanged { store_point, .. }
            | Self::LocksKnown { store_point, .. }
            | Self::ScrubOverdueChanged { store_point, .. }
            | Self::Annotated { store_point, .. }
            | Self::Edited { store_point, .. }
            | Self::Intended { store_point, .. }
            | Self::Reported { store_point, .. }
            | Self::SpaceChanged { store_point, .. }
            | Self::SpaceMeasured { store_point, .. } => *store_point,
            Self::Sampled { samples } => samples.first().map_or(StorePointId(0), |(store_point, _)| *store_point),
        }
    }
}
