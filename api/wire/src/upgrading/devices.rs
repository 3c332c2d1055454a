//! Devices: computers whose files are backed up. Also the messages that they exchange with the authority.

use std::collections::BTreeMap;

use bursar_domain::{Command, DeviceGroupId, DeviceId, LedgerTime, Name, State, archive, device};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError, Secret,
    objects::{Stamp, etag},
    times::rfc3339,
};

/// A computer whose files are backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Device {
    /// ID of the device.
    pub id: u64,
    /// Unique identity that the device has chosen.
    pub guid: String,
    /// Name of the device.
    pub name: String,
    /// Platform of the device, for example `x86_64-linux`.
    pub platform: String,
    /// ID of the device group.
    pub group: u64,
    /// Installed apps.
    pub apps: Vec<App>,
    /// The last upgrade that the device was offered; null if there was none.
    pub upgrade: Option<DeviceUpgrade>,
    /// When the device was last in contact with the authority. Contacts without a change are recorded every six hours.
    pub last_seen: String,
    /// Whether the device is deactivated. Then its archives are in cold storage.
    #[serde(default)]
    pub deactivated: bool,
    /// Why the device's secret is not accepted: `revoked`, `awaiting_enrollment` if the device may enroll with a new one, or
    /// `restic_only` if it never had one. Absent if it is accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub revocation: Option<crate::archives::CodedReason>,
    /// When the newest snapshot of its restic repositories arrived; null if there is none.
    #[serde(default)]
    pub last_backup_at: Option<String>,
    /// Bytes that arrived for that snapshot; null if the device has no restic repository.
    #[serde(default)]
    pub received_bytes: Option<u64>,
    /// When and by whom the device was first enrolled.
    pub created: Stamp,
    /// When and by whom the device was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the device only if it has not changed since.
    pub etag: String,
}

/// An installed app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct App {
    /// Component of the release, for example `backup app`.
    pub component: String,
    /// Installed version.
    pub version: String,
}

/// The upgrade of a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeviceUpgrade {
    /// ID of the release.
    pub release: u64,
    /// Version of the release.
    pub version: String,
    /// Step of the upgrade.
    pub step: DeviceStep,
    /// Why the upgrade failed; null if it did not.
    pub failure: Option<String>,
    /// When the device reached the step.
    pub since: String,
}

/// Step of the upgrade of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeviceStep {
    /// The device can install the release.
    Offered,
    /// The device has the release.
    Upgraded,
    /// The device could not install the release, or did not report in time. It tries again later.
    Failed,
}

impl App {
    fn of(app: &device::App) -> Self {
        Self { component: app.component.to_string(), version: app.version.to_string() }
    }

    /// Parses the app at `index` in the field `apps` of a request.
    fn parse(&self, index: usize) -> Result<device::App, FieldError> {
        let component = Name::parse("component", &self.component);
        let component = component.map_err(|error| FieldError::new(format!("/apps/{index}/component"), error.to_string()))?;
        let version =
            self.version.parse().map_err(|error| FieldError::new(format!("/apps/{index}/version"), format!("{error}")))?;
        Ok(device::App { component, version })
    }

    /// Parses the field `apps` of a request. The result is sorted, so that reordering is not a change.
    pub fn parse_all(apps: &[Self]) -> Result<Vec<device::App>, FieldError> {
        if apps.len() > device::APPS_MAX as usize {
            return Err(FieldError::new("/apps", format!("must have at most {} entries", device::APPS_MAX)));
        }
        let mut parsed = BTreeMap::new();
        for (index, app) in apps.iter().enumerate() {
            let app = app.parse(index)?;
            if let Some(first) = parsed.insert(app.component.comparison_key(), app) {
                return Err(FieldError::new("/apps", format!("must not list “{}” twice", first.component)));
            }
        }
        Ok(parsed.into_values().collect())
    }
}

impl Device {
    pub fn of(state: &State, device: &device::Device, now: LedgerTime) -> Self {
        let time = |time| rfc3339(now.to_clock_time(time));
        let repositories = archive::of_device(state, device.id).filter(|archive| !archive.is_unsound());
        let repositories = repositories.filter_map(|archive| archive.repository.as_deref());
        let latest = repositories.max_by_key(|repository| repository.last_backup_at);
        Self {
            id: device.id.0,
            guid: device.guid.to_string(),
            name: device.name.to_string(),
            platform: device.platform.to_string(),
            group: device.group.0,
            apps: device.apps.iter().map(App::of).collect(),
            upgrade: device.upgrade.as_ref().map(|upgrade| {
                let (step, failure) = match &upgrade.step {
                    device::Step::Offered => (DeviceStep::Offered, None),
                    device::Step::Upgraded => (DeviceStep::Upgraded, None),
                    device::Step::Failed { detail } => (DeviceStep::Failed, Some(detail.to_string())),
                };
                let version = state.releases().get(upgrade.release).map(|release| release.version.to_string());
                let version = version.unwrap_or_default();
                DeviceUpgrade { release: upgrade.release.0, version, step, failure, since: time(upgrade.since) }
            }),
            last_seen: time(device.last_seen),
            deactivated: device.deactivated,
            revocation: device.revocation.map(|revocation| match revocation {
                device::Revocation::Final if !device.has_client() => {
                    crate::archives::CodedReason::new("restic_only", "none, because it uses only credentials for restic")
                }
                device::Revocation::Final => crate::archives::CodedReason::new("revoked", "revoked"),
                device::Revocation::UntilEnrollment => {
                    crate::archives::CodedReason::new("awaiting_enrollment", "none until the device enrolls again")
                }
            }),
            last_backup_at: latest.and_then(|repository| repository.last_backup_at).map(rfc3339),
            received_bytes: latest.map(|repository| repository.usage.received_bytes),
            created: Stamp::of(state, device.created),
            changed: Stamp::of(state, device.changed),
            etag: etag(state, device.changed),
        }
    }
}

/// Changes to a device, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditDevice {
    /// New name.
    pub name: Option<String>,
    /// ID of the new device group.
    pub group: Option<u64>,
}

impl EditDevice {
    pub fn command(self, device: DeviceId) -> Command {
        device::Command::Edit { device, name: self.name, group: self.group.map(DeviceGroupId) }.into()
    }
}

pub fn deactivate(device: DeviceId) -> Command {
    device::Command::Deactivate { device }.into()
}

pub fn reactivate(device: DeviceId) -> Command {
    device::Command::Reactivate { device }.into()
}

pub fn revoke_secret(device: DeviceId) -> Command {
    device::Command::RevokeSecret { device, revocation: device::Revocation::Final }.into()
}

pub fn replace_secret(device: DeviceId) -> Command {
    device::Command::RevokeSecret { device, revocation: device::Revocation::UntilEnrollment }.into()
}

pub fn remove(device: DeviceId) -> Command {
    device::Command::Remove { device }.into()
}

/// A request to enroll a device. A device that is already enrolled can send it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnrollDevice {
    /// The enrollment key of the device group.
    pub key: Secret,
    /// Unique identity that the device has chosen. A device that is enrolled again keeps it.
    pub guid: String,
    /// Name of the device, for example its host name.
    pub name: String,
    /// Platform of the device, for example `x86_64-linux`.
    pub platform: String,
    /// Installed apps, at most 32.
    pub apps: Vec<App>,
    /// The secret with which the device will check in: at least 32 random characters, chosen by the device. A known
    /// device must send the same secret again.
    pub secret: Secret,
}

impl EnrollDevice {
    pub fn command(self) -> Result<Command, FieldError> {
        let Self { key, guid, name, platform, apps, secret } = self;
        if secret.expose().chars().count() < 32 {
            return Err(FieldError::new("/secret", "must have at least 32 random characters"));
        }
        let apps = App::parse_all(&apps)?;
        Ok(device::Command::Enroll { key: key.hash(), guid, name, platform, apps, secret: secret.hash() }.into())
    }
}

/// The response to an enrollment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EnrolledDevice {
    /// ID of the device. The device checks in with `Authorization: Bearer <id>.<secret>`.
    pub id: u64,
    /// Name of the device. A known device keeps its name.
    pub name: String,
    /// Name of the device group. A known device stays in its group.
    pub group_name: String,
}

impl EnrolledDevice {
    /// After a dry run, the device may not exist. Then the names are empty.
    pub fn of(state: &State, id: DeviceId) -> Self {
        let device = state.devices().get(id);
        let group = device.and_then(|device| state.device_groups().get(device.group));
        Self {
            id: id.0,
            name: device.map(|device| device.name.to_string()).unwrap_or_default(),
            group_name: group.map(|group| group.name.to_string()).unwrap_or_default(),
        }
    }
}

/// The regular report of a device.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckIn {
    /// Installed apps, at most 32.
    pub apps: Vec<App>,
    /// Why the device could not install the release that it was offered.
    pub failure: Option<String>,
}

/// The response to a check-in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CheckInAnswer {
    /// Seconds until the next check-in.
    pub next_check_in_seconds: u64,
    /// Addresses of the authority nodes for API clients.
    pub nodes: Vec<String>,
    /// The release to install now; null if there is none.
    pub upgrade: Option<OfferedUpgrade>,
    /// Why no release is offered; null if one is offered, or if the device is up to date.
    pub notice: Option<String>,
}

/// A release that a device can install.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OfferedUpgrade {
    /// Version of the release.
    pub version: String,
    /// The signed manifest. It contains the hashes of the files.
    pub manifest: String,
    /// The signature of the manifest.
    pub signature: String,
    /// The files to install, one for each app that needs an upgrade.
    pub files: Vec<OfferedFile>,
}

/// A file that a device can install.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OfferedFile {
    /// The app that the file upgrades.
    pub component: String,
    /// Version of the app after the installation.
    pub version: String,
    /// Name of the file in the manifest.
    pub name: String,
}
