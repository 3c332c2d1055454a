//! Whether devices are protected.

use std::{fmt, ops::Deref};

use bursar_domain::{
    Wording,
    device_protection::{Grade, Protection, Summary, Tally},
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{archives::CodedReason, devices::Device, times::rfc3339};

/// The devices that a summary lists.
pub const LISTED_MAX: usize = 10;

/// How well a device is protected, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum ProtectionState {
    /// Backups are lost, or may not restore.
    Damaged,
    /// Its storage takes no backups now.
    Unreachable,
    /// Its storage works, but refuses this device.
    LockedOut,
    /// It has no backup.
    NeverBackedUp,
    /// Its last backup is older than its group allows.
    Overdue,
    /// It backs up, but one failure can lose its backups.
    SingleCopy,
    /// It can back up and restore, and its backups have two copies.
    Protected,
    /// No backups are expected.
    Deactivated,
}

impl From<Grade> for ProtectionState {
    fn from(grade: Grade) -> Self {
        match grade {
            Grade::Damaged => Self::Damaged,
            Grade::Unreachable => Self::Unreachable,
            Grade::LockedOut => Self::LockedOut,
            Grade::NeverBackedUp => Self::NeverBackedUp,
            Grade::Overdue => Self::Overdue,
            Grade::SingleCopy => Self::SingleCopy,
            Grade::Protected => Self::Protected,
            Grade::Deactivated => Self::Deactivated,
        }
    }
}

impl fmt::Display for ProtectionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.as_str().replace('_', " "))
    }
}

/// Whether a device is protected, by the last reports of the storage servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeviceProtection {
    /// The worst state that applies.
    pub state: ProtectionState,
    /// Why it is not protected; null if it is, or if it is deactivated.
    pub cause: Option<CodedReason>,
    /// What to do about the cause, with commands between backticks; null without a cause.
    pub remedy: Option<String>,
    /// ID of the archive with the cause, or else of the first one; null if the device has none.
    pub archive: Option<u64>,
}

impl DeviceProtection {
    pub fn of(protection: &Protection<'_>, wording: Wording<'_>) -> Self {
        Self {
            state: protection.grade().into(),
            cause: protection.cause.map(|cause| CodedReason::new(cause.code(), wording.describe(cause))),
            remedy: protection.remedy(),
            archive: protection.archive.map(|archive| archive.id.0),
        }
    }

    /// The text of the cause, or an empty one.
    pub fn cause_text(&self) -> &str {
        self.cause.as_ref().map_or("", |cause| &cause.detail)
    }
}

/// A device with its protection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeviceDetails {
    /// The device.
    #[serde(flatten)]
    pub device: Device,
    /// Name of the device group.
    #[serde(default)]
    pub group_name: String,
    /// Whether it is protected. Nodes of earlier releases omit it.
    #[serde(default)]
    pub protection: Option<DeviceProtection>,
}

impl DeviceDetails {
    /// Whether it has only credentials for restic, and no secret of its own.
    pub fn is_restic_only(&self) -> bool {
        self.revocation.as_ref().is_some_and(|revocation| revocation.code == "restic_only")
    }
}

impl Deref for DeviceDetails {
    type Target = Device;

    fn deref(&self) -> &Device {
        &self.device
    }
}

/// A set of devices, by their protection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProtectionSummary {
    /// The states that at least one device has, the worst first.
    pub states: Vec<StateCount>,
    /// The first devices by their states, the worst first, and then by their last backups, the oldest first.
    pub worst: Vec<GradedDevice>,
}

/// The number of devices in a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StateCount {
    /// The state.
    pub state: ProtectionState,
    /// Number of devices.
    pub devices: u64,
}

/// A device in a summary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GradedDevice {
    /// ID of the device.
    pub id: u64,
    /// Name of the device.
    pub name: String,
    /// Whether it is protected.
    pub protection: DeviceProtection,
    /// When its last backup arrived, RFC 3339 in UTC; null if there is none, or if that is unknown.
    pub last_backup_at: Option<String>,
}

impl ProtectionSummary {
    pub fn of(summary: &Summary<'_>, wording: Wording<'_>) -> Self {
        let graded = |protection: &Protection<'_>| GradedDevice {
            id: protection.device.id.0,
            name: protection.device.name.to_string(),
            protection: DeviceProtection::of(protection, wording),
            last_backup_at: protection.last_backup_at.map(rfc3339),
        };
        Self { states: StateCount::all(summary.tally), worst: summary.worst.iter().map(graded).collect() }
    }

    pub fn total(&self) -> u64 {
        self.states.iter().map(|count| count.devices).sum()
    }

    /// The listed devices that are neither protected nor deactivated.
    pub fn exposed(&self) -> impl Iterator<Item = &GradedDevice> {
        self.worst.iter().filter(|device| device.protection.cause.is_some())
    }

    /// The number of such devices that are not listed.
    pub fn unlisted_exposed(&self) -> u64 {
        let all: u64 =
            self.states.iter().filter(|count| count.state < ProtectionState::Protected).map(|count| count.devices).sum();
        all.saturating_sub(self.exposed().count() as u64)
    }
}

impl StateCount {
    pub(crate) fn all(tally: Tally) -> Vec<Self> {
        tally.counts().map(|(grade, devices)| Self { state: grade.into(), devices }).collect()
    }

    /// For instance `1 overdue, 7 protected`.
    pub fn joined(counts: &[Self]) -> String {
        let parts: Vec<_> = counts.iter().map(|count| format!("{} {}", count.devices, count.state)).collect();
        if parts.is_empty() { "none".to_owned() } else { parts.join(", ") }
    }
}
