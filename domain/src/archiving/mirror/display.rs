//! The texts of the commands and events of mirrors.

use std::fmt;

use crate::{archive::ObjectSummary, nouns::ArchiveId, text::escape_control, wording};

use super::{Command, Event, Findings, Target};

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Place { mirrors } => write!(f, "place mirrors ({})", mirrors.len()),
            Self::Review { archives, .. } => write!(f, "review mirrored archives ({})", archives.len()),
            Self::Record { destination, findings } => write!(f, "record for {destination}: {findings}"),
            Self::FailBack { archive } => write!(f, "fail back {archive}"),
            Self::Promote { archive, target: Target::InPlace } => write!(f, "promote the mirror of {archive} in place"),
            Self::Promote { archive, target: Target::StorePoint(target) } => {
                write!(f, "rebuild {archive} from its mirror on {target}")
            }
        }
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_late { "a mirror has reached the lag limit" } else { "no mirror has reached the lag limit" })?;
        if self.awaits_failback {
            f.write_str(", and an archive awaits its failback")?;
        }
        if self.awaits_promotion { f.write_str(", and a lost archive awaits its promotion") } else { Ok(()) }
    }
}

impl Event {
    pub(crate) fn describe(&self, archive: ArchiveId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mirror = wording::unless_named(archive, "mirror ");
        match self {
            Self::Placed { device, home, .. } => {
                let owner = format_args!(", a mirror for {device},");
                write!(f, "{archive}{} placed on {}", wording::unless_named(archive, owner), home.store_point)
            }
            Self::LinkIssued { link } => match &link.pairing {
                Some(pairing) => write!(f, "{archive} linked to its other copy on {}", pairing.partner.store_point),
                None => write!(f, "{archive} unlinked from its other copy"),
            },
            Self::LinkStored { server } => write!(f, "link of {archive} stored on {server}"),
            Self::Progressed { error: Some(error), .. } => {
                write!(f, "copying to the {mirror}{archive} keeps failing: {}", escape_control(error.as_str()))
            }
            Self::Progressed { behind_since: Some(since), .. } => write!(f, "the {mirror}{archive} lacks changes since {since}"),
            Self::Progressed { .. } => write!(f, "the {mirror}{archive} is in sync"),
            Self::RepairAwaited { .. } => write!(f, "{archive} is being repaired from its other copy"),
            Self::Repaired { objects: ObjectSummary { count, first }, from } => {
                write!(f, "{archive} repaired from {from}: “{}”", escape_control(first))?;
                if *count > 1 { write!(f, " and {} more", count - 1) } else { Ok(()) }
            }
            Self::RepairFailed => write!(f, "{archive} could not be repaired from its other copy"),
            Self::Promoted { home, .. } => write!(f, "{archive} is being rebuilt from its mirror on {}", home.store_point),
            Self::Rebuilt { home } => write!(f, "rebuild of {archive} on {} ended", home.store_point),
            Self::TookOver { .. } => write!(f, "the {mirror}{archive} is now the archive of its device"),
            Self::Superseded => write!(f, "{archive} superseded by its mirror"),
            Self::Returned => write!(f, "the superseded {archive} is readable again, and is kept"),
            Self::FailbackStarted { mirror, .. } => write!(f, "{archive} is taking back the backups of {mirror}"),
            Self::FailedBack { mirror } => write!(f, "{archive} has taken back all backups of {mirror}"),
            Self::SourceDeleted { until } => write!(f, "the {mirror}{archive} outlives its source, at least until {until}"),
        }
    }
}
