//! On which days devices were backed up.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{FieldError, query::Consistency};

/// The number of days in a response.
pub const DAYS: u64 = 30;
/// The number of devices in a request.
pub const DEVICES_MAX: usize = 100;

/// The devices to report on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct BackupDaysQuery {
    /// IDs of up to 100 devices, separated by commas.
    #[param(pattern = "^[0-9]{1,18}(,[0-9]{1,18}){0,99}$", example = "1,2")]
    pub devices: String,
    /// Consistency of the read.
    #[serde(default)]
    #[param(inline)]
    pub consistency: Consistency,
}

impl BackupDaysQuery {
    pub fn ids(&self) -> Result<Vec<u64>, FieldError> {
        let ids: Option<Vec<_>> = self.devices.split(',').take(DEVICES_MAX + 1).map(|id| id.parse().ok()).collect();
        ids.filter(|ids| ids.len() <= DEVICES_MAX)
            .ok_or_else(|| FieldError::new("?devices", format!("must be 1 to {DEVICES_MAX} IDs, separated by commas")))
    }
}

/// The backups of devices on the last 30 days, in UTC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupDays {
    /// Start of the first day, RFC 3339 in UTC. The last day is today.
    pub since: String,
    /// The requested devices that exist and have a restic repository. Backups in the format `objects` have no time.
    pub devices: Vec<DeviceDays>,
}

/// The days of one device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeviceDays {
    /// ID of the device.
    pub device: u64,
    /// Each day, oldest first.
    pub days: Vec<BackupDay>,
}

/// Whether a backup has arrived on a day. It may have been deleted since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BackupDay {
    /// At least one backup has arrived.
    BackedUp,
    /// None was reported. Of several backups while the authority was unreachable, only the last one is.
    NoBackup,
    /// The day has not ended, the device had no repository yet, the events of that day are not retained, or the node is still
    /// building its index.
    Unknown,
}
