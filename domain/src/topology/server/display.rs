//! Codes and texts of the commands and events of servers.

use std::fmt;

use super::{Command, Event, Intent, JoinFailure, MaintenancePeriod, ProjectionState};
use crate::wording;

impl JoinFailure {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::AnotherIdentity => "another_identity",
            Self::Superseded => "superseded",
            Self::VersionChanged => "version_changed",
            Self::Expired => "expired",
        }
    }

    /// What an operator can do about it.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Unreachable => {
                "Check that `bursar storage-server run` runs there and that its control port is reachable. Initialise the \
                 machine again in an empty data directory, and use the new connection string."
            }
            Self::AnotherIdentity => {
                "Initialise the machine again in an empty data directory, with its correct addresses, and use the new \
                 connection string."
            }
            Self::VersionChanged => {
                "Run `bursar select-version` there with the authority's version, and use a new connection string."
            }
            Self::Superseded => "Use the newest connection string of the machine.",
            Self::Expired => {
                "Issue a new connection string with `bursar storage-server connection-string` on the server, and use that one."
            }
        }
    }

    /// Whether the machine itself reported the failure. Its identity was never used then, and the machine may join again.
    pub(crate) const fn allows_rejoin(self) -> bool {
        match self {
            Self::Superseded | Self::Expired | Self::VersionChanged => true,
            Self::Unreachable | Self::AnotherIdentity => false,
        }
    }
}

impl fmt::Display for Intent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Active => f.write_str("active"),
            Self::Maintenance { until, .. } => write!(f, "in maintenance until {until}"),
            Self::Draining => f.write_str("draining"),
            Self::Removed => f.write_str("removed"),
        }
    }
}

impl fmt::Display for JoinFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreachable => "no answer at its addresses",
            Self::AnotherIdentity => "another machine answers at its addresses",
            Self::VersionChanged => "the machine runs another version than its connection string states",
            Self::Superseded => "the connection string was superseded by a newer one",
            Self::Expired => "the connection string had expired when the machine answered",
        })
    }
}

impl fmt::Display for ProjectionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Matching => "a matching projection",
            Self::Mismatched => "a mismatched projection",
        })
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add { destination, name, .. } => write!(f, "add server “{name}” to {destination}"),
            Self::Join { name, .. } => write!(f, "add server “{name}” with a join token"),
            Self::Replace { server, introduction } => write!(f, "replace {server} with {}", introduction.facts.guid),
            Self::Edit { server, .. } => write!(f, "edit {server}"),
            Self::Maintain { server, lasting: MaintenancePeriod::Until(until), .. } => {
                write!(f, "put {server} into maintenance until {until}")
            }
            Self::Maintain { server, lasting: MaintenancePeriod::For(milliseconds), .. } => {
                write!(f, "put {server} into maintenance for {milliseconds} ms")
            }
            Self::EndMaintenance { server } => write!(f, "end the maintenance of {server}"),
            Self::Drain { server } => write!(f, "drain {server}"),
            Self::Activate { server } => write!(f, "activate {server}"),
            Self::Remove { server } => write!(f, "remove {server}"),
            Self::JoinSucceeded { server } => write!(f, "report that {server} joined"),
            Self::JoinFailed { server, failure } => write!(f, "report that {server} cannot join: {failure}"),
            Self::WentOffline { server } => write!(f, "report that {server} is offline"),
            Self::CameOnline { server } => write!(f, "report that {server} is online"),
            Self::Announce { server, program } => write!(f, "report that {server} runs version {}", program.version),
            Self::ReportProjection { server, projection } => write!(f, "report that {server} has {projection}"),
            Self::ReportClock { server, skewed: true } => write!(f, "report that the clock of {server} is skewed"),
            Self::ReportClock { server, skewed: false } => write!(f, "report that the clock of {server} is correct"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Added { server, destination, name, facts, operation, .. } => {
                write!(f, "{} added to {destination} at {}, {operation}", wording::named(*server, name), facts.addresses.primary)
            }
            Self::Replaced { server, facts, operation, .. } => write!(f, "{server} replaced with {}, {operation}", facts.guid),
            Self::Introduced { server, destination, .. } => write!(f, "{server} introduced to {destination}"),
            Self::Welcomed { server, projection } => {
                let (peers, store_points) = (projection.peers.len(), projection.store_points.len());
                write!(f, "{server} received its projection: {peers} peers, {store_points} store points")
            }
            Self::Joined { server } => write!(f, "{server} joined"),
            Self::JoinFailed { server, failure } => write!(f, "{server} could not join: {failure}"),
            Self::WentOffline { server } => write!(f, "{server} went offline"),
            Self::CameOnline { server } => write!(f, "{server} came online"),
            Self::Announced { server, program } => {
                write!(f, "{server} runs version {} on {}", program.version, program.platform)
            }
            Self::ProjectionReported { server, projection } => write!(f, "{server} has {projection}"),
            Self::Edited { server, name, addresses, .. } => {
                write!(f, "{server} edited")?;
                if let Some(name) = name {
                    write!(f, ", name “{name}”")?;
                }
                if let Some(addresses) = addresses {
                    write!(f, ", at {}", addresses.primary)?;
                    if let Some(secondary) = &addresses.secondary {
                        write!(f, ", secondary {secondary}")?;
                    }
                }
                Ok(())
            }
            Self::Intended { server, intent } => write!(f, "{server} is now {intent}"),
            Self::Removed { server, .. } => write!(f, "{server} removed"),
            Self::Withdrawn { server, .. } => write!(f, "{server} withdrawn, its machine may join again"),
            Self::DeviceAddressReported { server, address: Some(address) } => write!(f, "{server} serves devices at {address}"),
            Self::DeviceAddressReported { server, address: None } => write!(f, "{server} serves devices on its transfer port"),
            Self::ClockReported { server, skewed: true } => write!(f, "the clock of {server} is skewed"),
            Self::ClockReported { server, skewed: false } => write!(f, "the clock of {server} is correct"),
        }
    }
}
