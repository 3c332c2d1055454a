//! Device groups: devices that enroll with the same key and are upgraded by the same rules.

mod waits;

use bursar_domain::{Command, DeviceGroupId, DeviceId, LedgerTime, ReleaseId, State, device_group};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError, Secret,
    destinations::Window,
    objects::{Stamp, etag},
    times::rfc3339,
};

pub use waits::GroupUpgradeWait;

/// The minimum length of an enrollment key, so that it cannot be guessed.
const KEY_CHARACTERS_MIN: usize = 32;

/// Devices that enroll with the same key and are upgraded by the same rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeviceGroup {
    /// ID of the group.
    pub id: u64,
    /// Name of the group, unique among the device groups.
    pub name: String,
    /// Whether the group has an enrollment key. Without one, no device can enroll.
    pub enrollable: bool,
    /// Number of devices in the group.
    pub devices: u32,
    /// How the devices are upgraded.
    pub upgrade_rules: UpgradeRules,
    /// The last upgrade of the devices; null if there was none.
    pub upgrade: Option<GroupUpgrade>,
    /// When and by whom the group was created.
    pub created: Stamp,
    /// When and by whom the group was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the group only if it has not changed since.
    pub etag: String,
}

/// How the devices of a group are upgraded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeRules {
    /// Whether the devices are upgraded automatically after the authority.
    pub automatic: bool,
    /// Percentages of the devices that the waves after the test device reach.
    pub waves: Vec<u8>,
    /// Minimum duration of a wave in seconds.
    pub wave_seconds: u64,
    /// Maximum number of devices that upgrade at the same time.
    pub parallel: u32,
    /// The upgrade is paused if it fails on a larger percentage of the devices.
    pub failure_percent: u8,
    /// Daily time window in which devices can begin to upgrade. `00:00` to `24:00` means at any time.
    pub window: Window,
}

/// The upgrade of the devices of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GroupUpgrade {
    /// ID of the release.
    pub release: u64,
    /// Version of the release.
    pub version: String,
    /// Why no further device begins to upgrade: `requested` by an administrator, or `failures` on too many devices. Null if the
    /// upgrade is not paused.
    pub paused: Option<String>,
    /// Number of the current wave. In wave 0, a single device is upgraded.
    pub wave: u32,
    /// Percentage of the devices that can upgrade in the current wave; null in wave 0.
    pub wave_percent: Option<u8>,
    /// When the current wave started.
    pub wave_since: String,
    /// ID of the device that is upgraded in wave 0; null if it is the first one that checks in.
    pub test_device: Option<u64>,
    /// Number of devices that are upgrading.
    pub upgrading: u64,
    /// Number of devices that were upgraded.
    pub upgraded: u32,
    /// Number of devices on which the upgrade failed, and that were not upgraded since.
    pub failed: u32,
    /// What the upgrade waits for; null if it is complete and not paused.
    pub waiting_on: Option<GroupUpgradeWait>,
    /// Earliest time at which the upgrade is complete; null if it is complete or paused, and until the test device has succeeded.
    pub earliest_end: Option<String>,
    /// When the upgrade was completed: no further device had needed it for a day. Devices that check in later are still upgraded.
    pub completed_at: Option<String>,
}

impl DeviceGroup {
    pub fn of(state: &State, group: &device_group::DeviceGroup, now: LedgerTime) -> Self {
        let device_group::Settings { automatic, waves, wave_ms, parallel, failure_percent, window } = group.settings.clone();
        Self {
            id: group.id.0,
            name: group.name.to_string(),
            devices: group.devices,
            enrollable: group.enrollment_key.is_some(),
            upgrade_rules: UpgradeRules {
                automatic,
                waves,
                wave_seconds: wave_ms / 1_000,
                parallel,
                failure_percent,
                window: window.into(),
            },
            upgrade: group.rollout.as_ref().map(|rollout| GroupUpgrade::of(state, group, rollout, now)),
            created: Stamp::of(state, group.created),
            changed: Stamp::of(state, group.changed),
            etag: etag(state, group.changed),
        }
    }
}

impl GroupUpgrade {
    fn of(state: &State, group: &device_group::DeviceGroup, rollout: &device_group::Rollout, now: LedgerTime) -> Self {
        let time = |time| rfc3339(now.to_clock_time(time));
        let is_running = rollout.paused.is_none() && rollout.completed_at.is_none();
        Self {
            release: rollout.release.0,
            version: state.releases().get(rollout.release).map(|release| release.version.to_string()).unwrap_or_default(),
            paused: rollout.paused.map(|pause| pause.code().to_owned()),
            wave: rollout.wave,
            wave_percent: rollout.percent(&group.settings),
            wave_since: time(rollout.wave_since),
            test_device: rollout.test_device.map(|device| device.0),
            upgrading: rollout.in_progress.len() as u64,
            upgraded: rollout.upgraded,
            failed: rollout.failed,
            waiting_on: GroupUpgradeWait::of(state, &group.settings, rollout, now),
            earliest_end: rollout.earliest_end(&group.settings).filter(|_| is_running).map(time),
            completed_at: rollout.completed_at.map(time),
        }
    }
}

/// A new device group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateDeviceGroup {
    /// Name of the group: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique among the
    /// device groups, ignoring case.
    pub name: String,
    /// How the devices are upgraded. Absent fields have their default values.
    #[serde(default, deserialize_with = "crate::object", skip_serializing_if = "EditUpgradeRules::is_empty")]
    pub upgrade_rules: EditUpgradeRules,
}

/// Changes to a device group, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditDeviceGroup {
    /// New name.
    pub name: Option<String>,
    /// Changes to the rules.
    #[serde(default, deserialize_with = "crate::object", skip_serializing_if = "EditUpgradeRules::is_empty")]
    pub upgrade_rules: EditUpgradeRules,
}

/// Changes to the rules for upgrades. Absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditUpgradeRules {
    /// Whether the devices are upgraded automatically after the authority; by default false.
    pub automatic: Option<bool>,
    /// Rising percentages of the devices that can upgrade in each wave. The last one must be 100. By default 10, 50 and 100.
    pub waves: Option<Vec<u8>>,
    /// Minimum duration of a wave in seconds: at most 30 days, by default a day.
    pub wave_seconds: Option<u64>,
    /// Maximum number of devices that upgrade at the same time: 1 to 1,000, by default 100.
    pub parallel: Option<u32>,
    /// The upgrade is paused if it fails on a larger percentage of the devices: 0 to 100, by default 5.
    pub failure_percent: Option<u8>,
    /// Daily time window in which devices can begin to upgrade. `00:00` to `24:00`, the default, means at any time.
    pub window: Option<Window>,
}

impl EditUpgradeRules {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn change(self) -> Result<device_group::Change, FieldError> {
        Ok(device_group::Change {
            automatic: self.automatic,
            waves: self.waves,
            wave_ms: self.wave_seconds.map(|seconds| seconds.saturating_mul(1_000)),
            parallel: self.parallel,
            failure_percent: self.failure_percent,
            window: self.window.map(|window| window.parse("/upgrade_rules/window")).transpose()?,
        })
    }
}

impl CreateDeviceGroup {
    pub fn command(self) -> Result<Command, FieldError> {
        Ok(device_group::Command::Create { name: self.name, settings: self.upgrade_rules.change()? }.into())
    }

    /// The requested settings, without those that have their default values.
    pub fn settings(self) -> Result<device_group::Change, FieldError> {
        self.upgrade_rules.change()
    }
}

impl EditDeviceGroup {
    pub fn command(self, group: DeviceGroupId) -> Result<Command, FieldError> {
        Ok(device_group::Command::Edit { group, name: self.name, settings: self.upgrade_rules.change()? }.into())
    }
}

pub fn remove(group: DeviceGroupId) -> Command {
    device_group::Command::Remove { group }.into()
}

/// The key with which devices enroll in a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetEnrollmentKey {
    /// The new key: at least 32 random characters. Null prevents further enrollments.
    pub key: Option<Secret>,
}

impl SetEnrollmentKey {
    pub fn command(self, group: DeviceGroupId) -> Result<Command, FieldError> {
        if self.key.as_ref().is_some_and(|key| key.expose().chars().count() < KEY_CHARACTERS_MIN) {
            return Err(FieldError::new("/key", format!("must have at least {KEY_CHARACTERS_MIN} random characters")));
        }
        Ok(device_group::Command::ChangeKey { group, key: self.key.map(|key| key.hash()) }.into())
    }
}

/// The upgrade of the devices of a group to a release.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UpgradeDevices {
    /// ID of the release, or its version, for example `4.3.5`. Version 12 is written `12.0`.
    pub release: String,
    /// ID of the device that is upgraded first. By default, it is the first one that checks in.
    pub test_device: Option<u64>,
}

impl UpgradeDevices {
    /// `release` is the release that the request names.
    pub fn command(self, group: DeviceGroupId, release: ReleaseId) -> Command {
        device_group::Command::Upgrade { group, release, test_device: self.test_device.map(DeviceId) }.into()
    }
}

pub fn pause(group: DeviceGroupId) -> Command {
    device_group::Command::Pause { group }.into()
}

pub fn resume(group: DeviceGroupId) -> Command {
    device_group::Command::Resume { group }.into()
}
