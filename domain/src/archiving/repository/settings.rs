//! What destinations and device groups set for their repositories.

use serde::{Deserialize, Serialize};

use crate::{
    alert::Severity,
    archive::DAY_MS,
    nouns::{DestinationId, DeviceId},
    rejection::{FieldFault, Rejection, check_range},
    state::State,
    store_point::Quota,
    text::Address,
    time::Timestamp,
};

use super::{RestorePolicy, TrashLock};

const DAY_SECONDS: u32 = (DAY_MS / 1_000) as u32;
/// Ten years.
const SECONDS_MAX: u64 = 3_650 * DAY_SECONDS as u64;
const CA_CERTIFICATE_CHARACTERS_MAX: u32 = 32 << 10;

/// The settings of a destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DestinationSettings {
    /// The address in the URLs of new credentials, under which devices reach any server of the destination. Without one, a URL
    /// names the server that is the home when the credential is issued.
    pub address: Option<Address>,
    /// What devices must trust if the servers present the operator's own certificate, PEM.
    pub ca_certificate: Option<String>,
    /// How long deleted objects stay in the trash. A shorter delay applies only to later deletions.
    pub trash_seconds: u32,
}

/// When the settings that go into the files on devices have last changed. `None` if that was before feature level 7.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SettingsChanges {
    pub address: Option<Timestamp>,
    pub ca_certificate: Option<Timestamp>,
}

/// What protects the repositories of a destination besides the delay of the trash. It has its own commands, so that an older
/// client cannot reset it with the other settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Safeguards {
    pub restore_policy: RestorePolicy,
    pub lock: TrashLock,
}

/// The settings of a device group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupPolicy {
    /// For each repository that has no quota of its own.
    pub quota: Quota,
    /// The age of the last backup at which the alert warns. 0 turns the warning off.
    pub warning_seconds: u32,
    /// The age at which it is critical. 0 turns that off.
    pub critical_seconds: u32,
}

impl Default for DestinationSettings {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl DestinationSettings {
    const DEFAULT: Self = Self { address: None, ca_certificate: None, trash_seconds: 30 * DAY_SECONDS };

    /// The default if the destination does not exist.
    pub fn of(state: &State, destination: DestinationId) -> &Self {
        state.destinations().get(destination).map_or(&Self::DEFAULT, |row| &row.restic)
    }

    pub const fn trash_ms(&self) -> u64 {
        self.trash_seconds as u64 * 1_000
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::DEFAULT
    }

    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Rejection> {
        if self.ca_certificate.as_ref().is_some_and(|pem| pem.len() > CA_CERTIFICATE_CHARACTERS_MAX as usize) {
            let fault = FieldFault::TooLong { characters_max: CA_CERTIFICATE_CHARACTERS_MAX };
            return Err(Rejection::InvalidField { field: "ca_certificate".into(), fault });
        }
        check_range("trash_seconds", self.trash_seconds.into(), 0, SECONDS_MAX)
    }
}

impl SettingsChanges {
    pub(crate) fn record(&mut self, before: &DestinationSettings, after: &DestinationSettings, now: Timestamp) {
        if before.address != after.address {
            self.address = Some(now);
        }
        if before.ca_certificate != after.ca_certificate {
            self.ca_certificate = Some(now);
        }
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Safeguards {
    /// The default if the destination does not exist.
    pub fn of(state: &State, destination: DestinationId) -> Self {
        state.destinations().get(destination).map(|row| row.safeguards).unwrap_or_default()
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Default for BackupPolicy {
    fn default() -> Self {
        Self { quota: Quota::Unlimited, warning_seconds: 3 * DAY_SECONDS, critical_seconds: 7 * DAY_SECONDS }
    }
}

impl BackupPolicy {
    /// That of the device's group. The default if the device does not exist.
    pub fn of(state: &State, device: DeviceId) -> Self {
        let group = state.devices().get(device).and_then(|device| state.device_groups().get(device.group));
        group.map(|group| group.backups).unwrap_or_default()
    }

    /// How overdue a backup of this age is.
    pub fn severity(self, backup_age_ms: u64) -> Option<Severity> {
        let thresholds = [(self.critical_seconds, Severity::Critical), (self.warning_seconds, Severity::Warning)];
        let is_reached = |seconds: u32| seconds > 0 && backup_age_ms >= u64::from(seconds) * 1_000;
        thresholds.into_iter().find(|(seconds, _)| is_reached(*seconds)).map(|(_, severity)| severity)
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    #[doc(hidden)]
    pub fn check(self) -> Result<(), Rejection> {
        check_quota(self.quota)?;
        check_range("critical_seconds", self.critical_seconds.into(), 0, SECONDS_MAX)?;
        let warning_max = if self.critical_seconds == 0 { SECONDS_MAX } else { self.critical_seconds.into() };
        check_range("warning_seconds", self.warning_seconds.into(), 0, warning_max)
    }
}

/// A quota of 0 would look like "no quota".
pub(super) fn check_quota(quota: Quota) -> Result<(), Rejection> {
    match quota {
        Quota::Bytes(bytes) => check_range("quota_bytes", bytes, 1, i64::MAX as u64),
        Quota::Unlimited => Ok(()),
    }
}
