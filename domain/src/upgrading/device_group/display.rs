//! Texts of the commands and events of device groups.

use std::fmt;

use super::{Command, Event, Pause, ReleaseObstacle};
use crate::wording;

impl Pause {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Requested => "requested",
            Self::Failures => "failures",
        }
    }
}

impl ReleaseObstacle {
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::Withdrawn | Self::NoApps => "Choose another release.",
            Self::AuthorityOlder(_) => "Upgrade the authority nodes and storage servers first.",
        }
    }
}

impl fmt::Display for ReleaseObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Withdrawn => f.write_str("it was withdrawn"),
            Self::NoApps => f.write_str("it has files only for servers"),
            Self::AuthorityOlder(Some(version)) => write!(f, "an authority node still runs version {version}"),
            Self::AuthorityOlder(None) => f.write_str("the version of the authority nodes is unknown"),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { name, .. } => write!(f, "create device group “{name}”"),
            Self::Edit { group, .. } => write!(f, "edit {group}"),
            Self::Remove { group } => write!(f, "remove {group}"),
            Self::ChangeKey { group, .. } => write!(f, "change the enrollment key of {group}"),
            Self::Upgrade { group, release, .. } => write!(f, "upgrade the devices of {group} to {release}"),
            Self::Pause { group } => write!(f, "pause the upgrade of {group}"),
            Self::Resume { group } => write!(f, "resume the upgrade of {group}"),
            Self::SetBackupPolicy { group, .. } => write!(f, "set the backup policy of {group}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BackupPolicySet { group, .. } => write!(f, "backup policy of {group} set"),
            Self::Created { group, name, .. } => write!(f, "{} created", wording::named(*group, name)),
            Self::Edited { group, name, settings } => {
                write!(f, "{group} edited")?;
                if let Some(name) = name {
                    write!(f, ", name “{name}”")?;
                }
                if settings.is_some() { f.write_str(", upgrade rules changed") } else { Ok(()) }
            }
            Self::Removed { group } => write!(f, "{group} removed"),
            Self::KeyChanged { group, key: Some(_) } => write!(f, "enrollment key of {group} changed"),
            Self::KeyChanged { group, key: None } => write!(f, "enrollment key of {group} removed"),
            Self::UpgradeStarted { group, release, test_device } => {
                write!(f, "upgrade of {group} to {release} started")?;
                test_device.map_or(Ok(()), |device| write!(f, ", first on {device}"))
            }
            Self::WaveStarted { group, wave } => write!(f, "upgrade of {group}: wave {wave} started"),
            Self::UpgradePaused { group, pause: Pause::Requested } => write!(f, "upgrade of {group} paused"),
            Self::UpgradePaused { group, pause: Pause::Failures } => {
                write!(f, "upgrade of {group} paused: it failed on too many devices")
            }
            Self::UpgradeCompleted { group, upgraded, failed } => {
                write!(f, "upgrade of {group} completed: {upgraded} upgraded, {failed} failed")
            }
            Self::UpgradeResumed { group } => write!(f, "upgrade of {group} resumed"),
        }
    }
}
