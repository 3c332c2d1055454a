//! The subjects, permissions and names of the commands and events of authority nodes.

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

use super::{AuthorityNode, Command, Event};

impl Noun for AuthorityNode {
    fn display_name(&self) -> Option<String> {
        Some(self.name.as_ref().map_or_else(|| self.peer_address.to_string(), ToString::to_string))
    }

    fn place(&self, _: &State) -> Place {
        self.site.map_or(Place::FLEET, Place::of_site)
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Admit { .. } | Self::ReportLeftBehind { .. } => None,
            Self::Announce { node, .. }
            | Self::Edit { node, .. }
            | Self::Remove { node }
            | Self::Settle { node }
            | Self::WentOffline { node }
            | Self::CameOnline { node }
            | Self::ReportClock { node, .. }
            | Self::ReportDisk { node, .. }
            | Self::ReportStall { node, .. }
            | Self::ReportElections { node, .. }
            | Self::Describe { node, .. }
            | Self::Introduce { node, .. }
            | Self::ReportCorruption { node, .. } => Some((*node).into()),
        }
    }

    fn required(&self, _: &State, actor: Actor) -> Required {
        match self {
            Self::Admit { .. } => Required::Actor(actor == Actor::Joiner),
            Self::Announce { node, .. }
            | Self::Introduce { node, .. }
            | Self::ReportElections { node, .. }
            | Self::ReportDisk { node, .. }
            | Self::ReportCorruption { node, .. } => Required::Actor(actor == Actor::AuthorityNode(*node)),
            Self::ReportLeftBehind { .. } => Required::Actor(matches!(actor, Actor::AuthorityNode(_))),
            Self::Settle { .. } => Required::Actor(actor == Actor::Duty(Duty::Membership)),
            Self::WentOffline { .. } | Self::CameOnline { .. } | Self::ReportClock { .. } | Self::ReportStall { .. } => {
                Required::Actor(actor == Actor::Duty(Duty::FailureDetection))
            }
            Self::Edit { .. } | Self::Describe { .. } => Required::permission(Permission::ClusterMemberEdit, Place::FLEET),
            Self::Remove { .. } => Required::permission(Permission::ClusterMemberRemove, Place::FLEET),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Admit { .. } | Self::Announce { .. } | Self::Edit { .. } | Self::Remove { .. } | Self::Settle { .. } => {
                Level::FIRST
            }
            Self::WentOffline { .. } | Self::CameOnline { .. } | Self::ReportClock { .. } | Self::ReportCorruption { .. } => {
                Level::FIFTH
            }
            Self::ReportDisk { .. }
            | Self::ReportStall { .. }
            | Self::ReportElections { .. }
            | Self::Describe { .. }
            | Self::Introduce { .. }
            | Self::ReportLeftBehind { .. } => Level::SIXTH,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Founded => "authority_node.founded",
        Restored => "authority_node.restored",
        Admitted => "authority_node.admitted",
        Announced => "authority_node.announced",
        Edited => "authority_node.edited",
        Joined => "authority_node.joined",
        RemovalStarted => "authority_node.removal_started",
        Removed => "authority_node.removed",
        WentOffline => "authority_node.went_offline",
        CameOnline => "authority_node.came_online",
        ClockReported => "authority_node.clock_reported",
        DiskReported => "authority_node.disk_reported",
        StallReported => "authority_node.stall_reported",
        Named => "authority_node.named",
        JoinedAsLearner => "authority_node.joined_as_learner",
        VotingSet => "authority_node.voting_set",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Founded { node, .. }
            | Self::Restored { node, .. }
            | Self::Admitted { node, .. }
            | Self::Announced { node, .. }
            | Self::Edited { node, .. }
            | Self::Joined { node }
            | Self::RemovalStarted { node, .. }
            | Self::Removed { node }
            | Self::WentOffline { node }
            | Self::CameOnline { node }
            | Self::DiskReported { node, .. }
            | Self::StallReported { node, .. }
            | Self::Named { node, .. }
            | Self::VotingSet { node, .. }
            | Self::JoinedAsLearner { node }
            | Self::ClockReported { node, .. } => (*node).into(),
        }
    }

    fn audience(&self) -> Audience {
        match self {
            // Storage servers use these addresses to fail over to another node.
            Self::Restored { .. } | Self::Admitted { .. } | Self::Announced { .. } | Self::Removed { .. } => Audience::Servers,
            Self::Founded { .. }
            | Self::Edited { .. }
            | Self::Joined { .. }
            | Self::RemovalStarted { .. }
            | Self::WentOffline { .. }
            | Self::CameOnline { .. }
            | Self::DiskReported { .. }
            | Self::StallReported { .. }
            | Self::Named { .. }
            | Self::VotingSet { .. }
            | Self::JoinedAsLearner { .. }
            | Self::ClockReported { .. } => Audience::Administrators,
        }
    }
}
