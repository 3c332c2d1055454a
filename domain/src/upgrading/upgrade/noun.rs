//! The subjects, permissions and names of the commands and events of upgrades.

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::ObjectRef,
    permission::Permission,
    state::State,
};

use super::{Command, Event, Machine, Upgrade};

impl Noun for Upgrade {
    fn display_name(&self) -> Option<String> {
        Some(self.to.to_string())
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Start { .. } | Self::RecordRefusal { .. } => None,
            Self::Pause { upgrade }
            | Self::Resume { upgrade }
            | Self::Abort { upgrade }
            | Self::Finalize { upgrade }
            | Self::Exclude { upgrade, .. }
            | Self::Accept { upgrade, .. }
            | Self::Order { upgrade, .. }
            | Self::Confirm { upgrade, .. }
            | Self::GiveUp { upgrade, .. }
            | Self::Complete { upgrade }
            | Self::Report { upgrade, .. }
            | Self::ReportStall { upgrade } => Some((*upgrade).into()),
        }
    }

    fn required(&self, _: &State, actor: Actor) -> Required {
        let is_duty = actor == Actor::Duty(Duty::Upgrade);
        let permission = match self {
            // Accepted checks and excluded servers need further permissions, which the rules check.
            Self::Start { .. } | Self::RecordRefusal { .. } => Permission::UpgradeStart,
            // The leader resumes an upgrade that has recovered, and finalizes one at the chosen time or after a backup.
            Self::Resume { .. } | Self::Finalize { .. } if is_duty => return Required::Actor(true),
            Self::Pause { .. } | Self::Resume { .. } | Self::Abort { .. } | Self::Exclude { .. } => Permission::UpgradeControl,
            Self::Accept { .. } => Permission::UpgradeOverride,
            Self::Finalize { .. } => Permission::UpgradeFinalize,
            Self::Order { .. } | Self::Confirm { .. } | Self::GiveUp { .. } | Self::Complete { .. } => {
                return Required::Actor(is_duty);
            }
            Self::ReportStall { .. } => return Required::Actor(actor == Actor::Duty(Duty::FailureDetection)),
            Self::Report { machine, .. } => {
                return Required::Actor(match machine {
                    Machine::AuthorityNode(node) => actor == Actor::AuthorityNode(*node),
                    Machine::Server(server) => actor == Actor::Server(*server),
                });
            }
        };
        Required::permission(permission, Place::FLEET)
    }

    fn level(&self) -> Level {
        match self {
            Self::Start { accept, .. } => accept.iter().map(|(check, _)| check.level()).fold(Level::THIRD, Ord::max),
            Self::Accept { check, .. } => check.level(),
            Self::ReportStall { .. } => Level::FIFTH,
            _ => Level::THIRD,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Started => "upgrade.started",
        Advanced => "upgrade.advanced",
        Paused => "upgrade.paused",
        Resumed => "upgrade.resumed",
        Accepted => "upgrade.accepted",
        Reached => "upgrade.reached",
        FinalizationRequested => "upgrade.finalization_requested",
        Stalled => "upgrade.stalled",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Started { upgrade, .. }
            | Self::Advanced { upgrade, .. }
            | Self::Paused { upgrade, .. }
            | Self::Resumed { upgrade }
            | Self::Accepted { upgrade, .. }
            | Self::Reached { upgrade, .. }
            | Self::FinalizationRequested { upgrade }
            | Self::Stalled { upgrade } => (*upgrade).into(),
        }
    }
}
