//! Codes and texts of the commands and events of alerts.

use std::fmt;

use super::{Command, Covered, Event, Explained, Kind, Raised, Reason, Severity};

impl Kind {
    pub const fn code(self) -> &'static str {
        match self {
            Self::StorePointOffline => "store_point_offline",
            Self::ServerOffline => "server_offline",
            Self::DestinationOffline => "destination_offline",
            Self::VersionConflict => "version_conflict",
            Self::ProjectionMismatch => "projection_mismatch",
            Self::FreeSpaceLow => "free_space_low",
            Self::UpgradeFailed => "upgrade_failed",
            Self::UpgradeInstalled => "upgrade_installed",
            Self::DeviceUpgradePaused => "device_upgrade_paused",
            Self::BackupOverdue => "backup_overdue",
            Self::BackupUnverified => "backup_unverified",
            Self::HistoryLost => "history_lost",
            Self::CertificateExpiring => "certificate_expiring",
            Self::CaExpiring => "ca_expiring",
            Self::ClonedDirectory => "cloned_directory",
        }
    }
}

impl Reason {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Unusable(reason) => reason.code(),
            Self::ServerSilent => "server_silent",
            Self::Silent => "silent",
            Self::AllServersSilent => "all_servers_silent",
            Self::VersionDiffers => "version_differs",
            Self::DigestDiffers => "digest_differs",
            Self::SpaceLow => "space_low",
            Self::SpaceCritical => "space_critical",
            Self::MachineFailed => "machine_failed",
            Self::NotFinalized => "not_finalized",
            Self::DevicesFailed => "devices_failed",
            Self::Overdue => "overdue",
            Self::OlderCopy => "older_copy",
            Self::ExpiresSoon => "expires_soon",
            Self::ExpiryImminent => "expiry_imminent",
            Self::SecondProcess => "second_process",
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unusable(reason) => reason.fmt(f),
            Self::ServerSilent => f.write_str("its server does not answer"),
            Self::Silent => f.write_str("the server does not answer"),
            Self::AllServersSilent => f.write_str("none of its servers answers"),
            Self::VersionDiffers => f.write_str("the authority runs another version"),
            Self::DigestDiffers => f.write_str("the projection digests of server and authority differ"),
            Self::SpaceLow => f.write_str("free space is below the destination's warning threshold"),
            Self::SpaceCritical => f.write_str("free space is below the destination's critical threshold"),
            Self::MachineFailed => f.write_str("a machine could not switch to the other version"),
            Self::NotFinalized => f.write_str("all machines that take part run the release"),
            Self::DevicesFailed => f.write_str("the release failed on the test device, or on too many devices"),
            Self::Overdue => f.write_str("the last one is too old, or there is none"),
            Self::OlderCopy => f.write_str("the authority nodes were started from older copies of their data"),
            Self::ExpiresSoon => f.write_str("it expires within 30 days"),
            Self::ExpiryImminent => f.write_str("it expires within 7 days, or has expired"),
            Self::SecondProcess => f.write_str("a second process ran with a copy of the data directory"),
        }
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Warning => "warning",
            Self::Critical => "critical",
        })
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acknowledge { alerts, .. } => {
                f.write_str("acknowledge ")?;
                list(f, alerts)
            }
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Raised { alerts } => {
                list(f, alerts)?;
                f.write_str(" raised")
            }
            Self::Resolved { alerts } => {
                list(f, alerts)?;
                f.write_str(" resolved")
            }
            Self::Covered { alerts } => list(f, alerts),
            Self::Worsened { alerts } => {
                list(f, alerts)?;
                f.write_str(" worsened")
            }
            Self::Explained { alerts } => {
                list(f, alerts)?;
                f.write_str(" explained")
            }
            Self::Acknowledged { alerts, note } => {
                list(f, alerts)?;
                f.write_str(" acknowledged")?;
                if note.as_str().is_empty() { Ok(()) } else { write!(f, ": {}", note.as_str().escape_debug()) }
            }
        }
    }
}

impl fmt::Display for Raised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} “{}” ({}", self.severity, self.alert, self.text, self.reason)?;
        match self.inhibited_by {
            Some(by) => write!(f, "; covered by {by})"),
            None => f.write_str(")"),
        }
    }
}

impl fmt::Display for Covered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.by {
            Some(by) => write!(f, "{} is covered by {by}", self.alert),
            None => write!(f, "{} is no longer covered", self.alert),
        }
    }
}

impl fmt::Display for Explained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.alert, self.reason)
    }
}

/// The maximum number of alerts that a text lists.
const NAMED_MAX: usize = 10;

fn list(f: &mut fmt::Formatter<'_>, items: &[impl fmt::Display]) -> fmt::Result {
    for (index, item) in items.iter().take(NAMED_MAX).enumerate() {
        let separator = if index == 0 { "" } else { ", " };
        write!(f, "{separator}{item}")?;
    }
    match items.len().saturating_sub(NAMED_MAX) {
        0 => Ok(()),
        more => write!(f, " and {more} more"),
    }
}
