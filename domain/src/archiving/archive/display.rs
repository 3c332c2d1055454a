//! Codes and texts of the commands and events of archives.

use std::fmt;

use crate::{repository::Holder, text::escape_control, wording};

use super::{Command, CopyId, Damage, Event, PlacementReason, Status};

/// The name of its directory: `<guid>.<epoch>-<revision>`.
impl fmt::Display for CopyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.guid, self.generation)
    }
}

impl CopyId {
    /// Parses the name of a directory, exactly as `Display` writes it.
    pub fn parse(name: &str) -> Option<Self> {
        let (guid, generation) = name.split_once('.')?;
        Some(Self { guid: guid.parse().ok()?, generation: generation.parse().ok()? }).filter(|copy| copy.to_string() == name)
    }
}

impl Status {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Creating => "creating",
            Self::Active => "active",
            Self::Cold { .. } => "cold",
            Self::Expired { .. } => "expired",
            Self::Deleting => "deleting",
            Self::Lost { .. } => "lost",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cold { until } | Self::Expired { until } => write!(f, "{} until {until}", self.code()),
            _ => f.write_str(self.code()),
        }
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("its directory is missing"),
            Self::Objects { count: 1, first } => write!(f, "the object “{}” is damaged", escape_control(first)),
            Self::Objects { count, first } => write!(f, "{count} objects are damaged, among them “{}”", escape_control(first)),
        }
    }
}

impl PlacementReason {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Candidates(_) => "candidates",
            Self::UsedPercent(_) => "used_percent",
            Self::CapacityUnknown => "capacity_unknown",
            Self::Archives(_) => "archives",
            Self::LowSpace => "low_space",
        }
    }
}

impl fmt::Display for PlacementReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Candidates(1) => f.write_str("the only suitable store point"),
            Self::Candidates(count) => write!(f, "the best of {count} suitable store points"),
            Self::UsedPercent(percent) => write!(f, "{percent} % used"),
            Self::CapacityUnknown => f.write_str("its capacity was not known yet"),
            Self::Archives(1) => f.write_str("it held 1 archive"),
            Self::Archives(count) => write!(f, "it held {count} archives"),
            Self::LowSpace => f.write_str("it was low on space"),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Place { device, destination, store_point, .. } => {
                write!(f, "place the archive of {device} in {destination} on {store_point}")
            }
            Self::Purge { archive } => write!(f, "purge {archive}"),
            Self::Advance { archives } => write!(f, "advance the status of archives ({})", archives.len()),
            Self::Report { server, reports } => write!(f, "reports of {server} on archives ({})", reports.len()),
            Self::IssueCredential(issuance) => match &issuance.holder {
                Holder::Device(device) => write!(f, "issue a credential to {device} for {}", issuance.destination),
                Holder::Mirror(mirror) => write!(f, "issue a credential for the mirror {mirror}"),
                Holder::NewDevice { name, .. } => write!(f, "add device “{}” to {}", escape_control(name), issuance.destination),
            },
            Self::Repository { archive, command } => command.describe(*archive, f),
            Self::Review { archives, .. } => write!(f, "review repositories ({})", archives.len()),
            Self::Mirror(command) => command.fmt(f),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TicketKeySet { .. } => f.write_str("key for archive tickets set"),
            Self::Placed { archive, device, home, .. } => {
                write!(
                    f,
                    "{archive}{} placed on {}",
                    wording::unless_named(*archive, format_args!(" of {device}")),
                    home.store_point
                )
            }
            Self::Created { archive, server } => write!(f, "{archive} created on {server}"),
            Self::StatusChanged { archive, status } => write!(f, "{archive} is now {status}"),
            Self::DeletionRequested { archive, home } => write!(f, "{archive} is being deleted from {}", home.store_point),
            Self::Removed { archive, .. } => write!(f, "{archive} removed"),
            Self::Measured { sizes } => match sizes.as_slice() {
                [(archive, size)] => write!(f, "{archive} has {}", wording::bytes(size.bytes)),
                sizes => write!(f, "sizes of {} archives changed", sizes.len()),
            },
            Self::Checked { archive, damage: Some(damage) } => write!(f, "{archive}: {damage}"),
            Self::Checked { archive, damage: None } => write!(f, "{archive} is intact"),
            Self::Adopted { archive, device, home, .. } => {
                let owner = format_args!(" of {device}");
                write!(
                    f,
                    "{archive}{} adopted {} on {} as its home",
                    wording::unless_named(*archive, owner),
                    home.copy,
                    home.store_point
                )
            }
            Self::Audited { archive, server } => write!(f, "{archive} audited on {server}"),
            Self::JobFailed { archive, detail } => {
                write!(f, "work on {archive} keeps failing: {}", escape_control(detail.as_str()))
            }
            Self::Accessed { archive, summary } => write!(f, "{archive}: {summary}"),
            Self::Verified { archive } => write!(f, "{archive} checked by the scrub"),
            Self::Repository { archive, event } => event.describe(*archive, f),
            Self::Mirror { archive, event } => event.describe(*archive, f),
        }
    }
}
