//! The texts of the commands and events of authority nodes.

use std::fmt;

use super::{Command, Event};

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Admit { facts, .. } => write!(f, "admit an authority node at {}", facts.peer_address),
            Self::Announce { node, facts } => write!(f, "announce {node} at {}", facts.peer_address),
            Self::Edit { node, site: Some(site) } => write!(f, "move {node} to {site}"),
            Self::Edit { node, site: None } => write!(f, "remove {node} from its site"),
            Self::Remove { node } => write!(f, "remove {node}"),
            Self::Settle { node } => write!(f, "report that the membership of {node} is settled"),
            Self::WentOffline { node } => write!(f, "report that {node} is offline"),
            Self::CameOnline { node } => write!(f, "report that {node} is online"),
            Self::ReportClock { node, skewed: true } => write!(f, "report that the clock of {node} is skewed"),
            Self::ReportClock { node, skewed: false } => write!(f, "report that the clock of {node} is correct"),
            Self::ReportDisk { node, .. } => write!(f, "report the free space of {node}"),
            Self::ReportStall { node, .. } => write!(f, "report the progress of {node}"),
            Self::ReportElections { count, .. } => write!(f, "report {count} recent elections"),
            Self::ReportLeftBehind { node, reached, .. } => write!(f, "report that only {node} has the events up to {reached}"),
            Self::Describe { node, .. } => write!(f, "edit {node}"),
            Self::Introduce { node, .. } => write!(f, "report the name and the site of {node}"),
            Self::ReportCorruption { node, .. } => write!(f, "report damaged data on {node}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Founded { node, facts } => write!(f, "{node} created the cluster at {}", facts.peer_address),
            Self::Restored { node, facts } => write!(f, "{node} restored the cluster at {}", facts.peer_address),
            Self::Admitted { node, facts, operation, .. } => {
                write!(f, "{node} admitted at {} by {operation}", facts.peer_address)
            }
            Self::Announced { node, facts } => {
                write!(f, "{node} runs version {} at {}", facts.version, facts.peer_address)
            }
            Self::Edited { node, site: Some(site) } => write!(f, "{node} moved to {site}"),
            Self::Edited { node, site: None } => write!(f, "{node} removed from its site"),
            Self::Joined { node } => write!(f, "{node} is a voter"),
            Self::JoinedAsLearner { node } => write!(f, "{node} is a non-voting member"),
            Self::RemovalStarted { node, operation } => write!(f, "removal of {node} started, {operation}"),
            Self::Removed { node } => write!(f, "{node} removed"),
            Self::WentOffline { node } => write!(f, "{node} went offline"),
            Self::CameOnline { node } => write!(f, "{node} came online"),
            Self::DiskReported { node, shortage: Some(shortage) } => write!(f, "the disk of {node} is low on space ({shortage})"),
            Self::DiskReported { node, shortage: None } => write!(f, "the disk of {node} has enough space"),
            Self::StallReported { node, stall: Some(stall) } => write!(f, "{node} makes no progress: {stall}"),
            Self::StallReported { node, stall: None } => write!(f, "{node} is no longer stalled"),
            Self::Named { node, name: Some(name) } => write!(f, "{node} named “{name}”"),
            Self::Named { node, name: None } => write!(f, "name of {node} removed"),
            Self::VotingSet { node, non_voting: true } => write!(f, "{node} does not vote"),
            Self::VotingSet { node, non_voting: false } => write!(f, "{node} votes"),
            Self::ClockReported { node, skewed: true } => write!(f, "the clock of {node} is skewed"),
            Self::ClockReported { node, skewed: false } => write!(f, "the clock of {node} is correct"),
        }
    }
}
