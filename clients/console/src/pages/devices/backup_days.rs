//! The days on which devices were backed up, as strips.

use bursar_wire::{
    backup_days::{BackupDay, BackupDays, DeviceDays},
    device_protection::DeviceDetails,
};

use crate::{
    context::Context,
    error::Result,
    url::Url,
    view::{Cell, Tone, count, strip},
};

pub(super) const HEADING: &str = "Last 30 days (UTC)";

#[derive(Default)]
pub(super) struct Strips(Vec<DeviceDays>);

impl Strips {
    /// There are none for the past, and for an export, which can have any number of devices.
    pub(super) async fn of(context: &Context, devices: &[DeviceDetails]) -> Result<Self> {
        if devices.is_empty() || context.as_of().is_some() || context.exported_section().is_some() {
            return Ok(Self::default());
        }
        let ids: Vec<_> = devices.iter().map(|device| device.id.to_string()).collect();
        let days: BackupDays = context.read_current(Url::new("backup-days").with("devices", ids.join(","))).await?;
        Ok(Self(days.devices))
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The strip of a device, and the same in words.
    pub(super) fn find(&self, device: &DeviceDetails) -> Option<(Cell, String)> {
        let days = &self.0.iter().find(|it| it.device == device.id)?.days;
        let number = |wanted| days.iter().filter(|day| **day == wanted).count() as u64;
        let (backed_up, missed) = (number(BackupDay::BackedUp), number(BackupDay::NoBackup));
        let text = format!("Backed up on {backed_up} of {}", count(backed_up + missed, "day"));
        let tone = |day: &BackupDay| match day {
            BackupDay::BackedUp => Some(Tone::Good),
            BackupDay::NoBackup => Some(Tone::Neutral),
            BackupDay::Unknown => None,
        };
        Some((strip(&Vec::from_iter(days.iter().map(tone)), &text), text))
    }
}
