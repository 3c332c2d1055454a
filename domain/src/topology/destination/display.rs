//! The texts of the commands and events of destinations.

use std::fmt;

use crate::archive::Policy;
use crate::repository::TrashLock;
use crate::wording;

use super::{Command, Event};

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { name, site: Some(site), .. } => write!(f, "create destination “{name}” at {site}"),
            Self::Create { name, site: None, .. } => write!(f, "create destination “{name}”"),
            Self::Edit { destination, .. } => write!(f, "edit {destination}"),
            Self::Remove { destination } => write!(f, "remove {destination}"),
            Self::SetArchivePolicy { destination, .. } => write!(f, "set the archive policy of {destination}"),
            Self::SetResticSettings { destination, .. } => write!(f, "set the restic settings of {destination}"),
            Self::SetMirroring { destination, settings: Some(settings) } => {
                write!(f, "mirror {destination} to {}", settings.target)
            }
            Self::SetMirroring { destination, settings: None } => write!(f, "stop mirroring {destination}"),
            Self::SetRestorePolicy { destination, policy } => write!(f, "set the restore points of {destination} to {policy}"),
            Self::SetTrashLock { destination, is_on: true } => write!(f, "lock the trash of {destination}"),
            Self::SetTrashLock { destination, is_on: false } => write!(f, "unlock the trash of {destination}"),
            Self::EndTrashLock { destination, .. } => write!(f, "end the trash lock of {destination}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created { destination, name, site, offered, .. } => {
                write!(f, "{} created at {site}", wording::named(*destination, name))?;
                if *offered { Ok(()) } else { f.write_str(", not offered") }
            }
            Self::Edited { destination, name, description, site, offered, balancing, free_space } => {
                write!(f, "{destination} edited")?;
                if let Some(name) = name {
                    write!(f, ", name “{name}”")?;
                }
                if description.is_some() {
                    f.write_str(", description")?;
                }
                if let Some(site) = site {
                    write!(f, ", moved to {site}")?;
                }
                if let Some(offered) = offered {
                    f.write_str(if *offered { ", offered" } else { ", not offered" })?;
                }
                if balancing.is_some() {
                    f.write_str(", balancing")?;
                }
                if free_space.is_some() {
                    f.write_str(", free space thresholds")?;
                }
                Ok(())
            }
            Self::Removed { destination } => write!(f, "{destination} removed"),
            Self::MirroringSet { destination, settings: Some(settings) } => {
                write!(f, "{destination} is mirrored to {}", settings.target)
            }
            Self::MirroringSet { destination, settings: None } => write!(f, "{destination} is no longer mirrored"),
            Self::RestorePolicySet { destination, policy } => write!(f, "restore points of {destination} set to {policy}"),
            Self::TrashLockSet { destination, lock } => match lock {
                TrashLock::On => write!(f, "trash of {destination} locked"),
                TrashLock::Ending { at } => write!(f, "trash lock of {destination} turned off; it holds until {at}"),
                TrashLock::Off => write!(f, "trash lock of {destination} ended"),
            },
            Self::MirrorsChecked { destination, findings } => write!(f, "{destination}: {findings}"),
            Self::FormerAddressesSet { destination, addresses } if addresses.is_empty() => {
                write!(f, "{destination} keeps no former address")
            }
            Self::FormerAddressesSet { destination, addresses } => {
                let kept: crate::excerpt::Excerpt<_> = addresses.iter().map(|former| &former.address).collect();
                write!(f, "{destination} keeps former addresses for devices: {kept}")
            }
            Self::ResticSettingsSet { destination, settings } => {
                write!(f, "restic settings of {destination} set: trash for {}", wording::seconds(settings.trash_seconds.into()))?;
                settings.address.as_ref().map_or(Ok(()), |address| write!(f, ", address {address}"))
            }
            Self::ArchivePolicySet { destination, policy: Policy { cold_days, expired_days, .. } } => {
                write!(f, "archive policy of {destination} set: cold for {cold_days} days, expired for {expired_days} days")
            }
        }
    }
}
