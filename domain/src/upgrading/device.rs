//! A device: a computer whose files are backed up, with its apps.
//!
//! Devices enroll with the key of their group, and check in regularly. A check-in reports the versions of the apps and the result
//! of an upgrade, and may return an offer to upgrade: see [`crate::device_group`]. The node that receives it has checked the
//! secret of the device, and submits a command only if something changes.

mod rules;

use std::{fmt, ops::Not};

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    cursor::Revision,
    device_group::Rollout,
    encoding::{Encoded, Kind},
    hash::Hash,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{DeviceGroupId, DeviceId, ObjectRef, ReleaseId},
    permission::Permission,
    rejection::Rejection,
    state::{Stamp, State, advance_past},
    table::Row,
    text::{Name, Text, escape_control},
    time::Timestamp,
    version::Version,
    wording,
};

pub(crate) use rules::{add, decide};

/// The platform of devices that an operator has added.
pub const RESTIC_PLATFORM: &str = "restic";
/// The maximum number of devices.
pub const DEVICES_MAX: u32 = 1_000_000;
/// Changed apps are recorded at most this often, except with the result of an upgrade: 10 minutes. Clones of a device would
/// otherwise write with every check-in.
pub const APPS_INTERVAL_MS: u64 = 10 * 60 * 1_000;
/// The maximum number of apps of a device.
pub const APPS_MAX: u32 = 32;
/// The maximum length of the details of a failure. Longer ones are truncated.
pub const DETAIL_CHARACTERS_MAX: usize = 1_000;
/// How exactly the last contact of a device is recorded, in milliseconds: 6 hours. Each record is a change of the ledger.
pub const SEEN_MS: u64 = 6 * 60 * 60 * 1_000;
/// The maximum number of devices in [`Command::RecordContact`].
pub const CONTACTS_MAX: u32 = 1_000;

/// A computer whose files are backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Device {
    pub id: DeviceId,
    /// The unique identity that the device has chosen. It keeps it when it is enrolled again.
    pub guid: Name,
    pub name: Name,
    /// For instance `x86_64-linux` or `Windows`, as releases name it.
    pub platform: Name,
    pub group: DeviceGroupId,
    pub apps: Vec<App>,
    /// The hash of the device's secret, which has 256 random bits.
    pub secret: Hash,
    /// The last upgrade that it was offered.
    pub upgrade: Option<Upgrade>,
    /// The last recorded contact. See [`SEEN_MS`].
    pub last_seen: Timestamp,
    /// Whether its archives are in cold storage. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub deactivated: bool,
    /// Set while its secret is not accepted. From feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocation: Option<Revocation>,
    /// The time and actor of the first enrollment.
    pub created: Stamp,
    /// The time and actor of the last change. A contact is not a change.
    pub changed: Stamp,
}

/// What a device without a valid secret may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Revocation {
    /// Nothing.
    Final,
    /// It may enroll once with its identity and another secret.
    UntilEnrollment,
}

/// An installed app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct App {
    /// The component of the release, for instance `backup app`.
    pub component: Name,
    pub version: Version,
}

/// The upgrade of a device to a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {
    pub release: ReleaseId,
    /// The versions that the device has after the upgrade.
    pub apps: Vec<App>,
    pub step: Step,
    /// When it reached the step.
    pub since: Timestamp,
    /// The revision of the offer.
    pub offered: Revision,
    /// The number of failed attempts. 0 after a success.
    pub failures: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Step {
    /// The device can install the release.
    Offered,
    Upgraded,
    Failed {
        detail: Text,
    },
}

impl Upgrade {
    /// Whether a device with these apps has the release.
    fn is_reached_by(&self, apps: &[App]) -> bool {
        let has = |wanted: &App| apps.iter().any(|app| app.component == wanted.component && app.version >= wanted.version);
        self.apps.iter().all(has)
    }
}

impl Encoded for Device {
    const KIND: Kind = Kind::Device;
}

impl Row for Device {
    type Id = DeviceId;
    type Key = String;
    fn id(&self) -> DeviceId {
        self.id
    }
    fn key(&self) -> Option<String> {
        Some(self.guid.comparison_key())
    }
    /// Any number of devices can have the same name, so the key ends with the id.
    fn name_key(&self) -> Option<String> {
        Some(format!("{}\0{}", self.name.folded(), self.id.0))
    }
}

/// Whether several devices have this name.
pub(crate) fn is_name_shared(state: &State, name: &Name) -> bool {
    with_name(state, name).nth(1).is_some()
}

/// The devices with this name, ignoring the case of ASCII letters.
#[doc(hidden)]
pub fn with_name(state: &State, name: &Name) -> impl Iterator<Item = DeviceId> {
    let name = name.folded();
    let keys = state.devices().names(format!("{name}\0")..format!("{name}\u{1}"));
    keys.filter_map(|key| key.rsplit('\0').next()?.parse().ok()).map(DeviceId)
}

impl Noun for Device {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// A device enrolls. A known one must have the same secret, and keeps its name and group.
    Enroll {
        /// The hash of the key of its group.
        key: Hash,
        /// Not validated yet.
        guid: String,
        /// Not validated yet.
        name: String,
        /// Not validated yet.
        platform: String,
        apps: Vec<App>,
        /// See [`Device::secret`].
        secret: Hash,
    },
    Edit {
        device: DeviceId,
        /// Not validated yet.
        name: Option<String>,
        group: Option<DeviceGroupId>,
    },
    /// Puts its archives into cold storage. From feature level 5 on, like the command below.
    Deactivate { device: DeviceId },
    /// Makes its cold and expired archives active again.
    Reactivate { device: DeviceId },
    /// Fails while it has archives. The device must enroll again to check in.
    Remove { device: DeviceId },
    CheckIn {
        device: DeviceId,
        apps: Vec<App>,
        /// Why the device could not install the release that it was offered. Truncated to [`DETAIL_CHARACTERS_MAX`].
        failure: Option<String>,
        /// The release that its group should have, and the versions that it installs on the device. `None` if it needs none.
        available: Option<(ReleaseId, Vec<App>)>,
    },
    /// Devices have checked in at a node without a change.
    RecordContact {
        /// At most [`CONTACTS_MAX`].
        devices: Vec<DeviceId>,
    },
    /// Also revokes its credentials for restic. Its archives stay as they are. From feature level 6 on.
    RevokeSecret { device: DeviceId, revocation: Revocation },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Enrolled {
        device: DeviceId,
        guid: Name,
        name: Name,
        platform: Name,
        group: DeviceGroupId,
        apps: Vec<App>,
        /// See [`Device::secret`].
        secret: Hash,
    },
    Edited {
        device: DeviceId,
        name: Option<Name>,
        group: Option<DeviceGroupId>,
    },
    Removed {
        device: DeviceId,
    },
    Deactivated {
        device: DeviceId,
    },
    Reactivated {
        device: DeviceId,
    },
    /// The versions of its apps have changed.
    AppsChanged {
        device: DeviceId,
        apps: Vec<App>,
    },
    UpgradeOffered {
        device: DeviceId,
        release: ReleaseId,
        /// See [`Upgrade::apps`].
        apps: Vec<App>,
    },
    Upgraded {
        device: DeviceId,
    },
    UpgradeFailed {
        device: DeviceId,
        detail: Text,
    },
    Contacted {
        devices: Vec<DeviceId>,
    },
    /// From feature level 6 on, like the events below.
    SecretRevoked {
        device: DeviceId,
        revocation: Revocation,
    },
    /// It is known from the label of an archive, and has no secret until it enrolls.
    Adopted {
        device: DeviceId,
        guid: Name,
        name: Name,
        platform: Name,
        group: DeviceGroupId,
    },
    /// It backs up with restic. It has no secret, and never checks in.
    Added {
        device: DeviceId,
        guid: Name,
        name: Name,
        platform: Name,
        group: DeviceGroupId,
    },
}

pub(crate) fn existing(state: &State, device: DeviceId) -> Result<&Device, Rejection> {
    state.devices().get(device).map(|device| &**device).ok_or(Rejection::NotFound { object: device.into() })
}

impl Device {
    /// Whether it runs a client that checks in, and not only restic.
    pub fn has_client(&self) -> bool {
        self.secret != Hash::ZERO || self.platform.as_str() != RESTIC_PLATFORM
    }

    /// Whether a contact must be recorded.
    pub const fn is_contact_due(&self, now: Timestamp) -> bool {
        now.0 >= self.last_seen.plus_ms(SEEN_MS).0
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Enrolled { device, platform, apps, secret, .. } if state.devices().get(*device).is_some() => {
            change_by_contact(state, *device, stamp, |device| {
                (device.platform, device.apps) = (platform.clone(), apps.clone());
                if device.revocation.take().is_some() {
                    device.secret = *secret;
                }
            });
        }
        Event::SecretRevoked { device, revocation } => {
            change(state, *device, stamp, |device| device.revocation = Some(*revocation))
        }
        Event::Adopted { device, guid, name, platform, group } | Event::Added { device, guid, name, platform, group } => {
            let (device, guid, name, platform, group) = (*device, guid.clone(), name.clone(), platform.clone(), *group);
            evolve(state, &Event::Enrolled { device, guid, name, platform, group, apps: Vec::new(), secret: Hash::ZERO }, stamp);
            let revocation = if matches!(event, Event::Added { .. }) { Revocation::Final } else { Revocation::UntilEnrollment };
            evolve(state, &Event::SecretRevoked { device, revocation }, stamp);
        }
        Event::Enrolled { device, guid, name, platform, group, apps, secret } => {
            join_group(state, *group);
            advance_past(&mut state.header.next.device, device.0);
            state.tables.devices.put(Device {
                id: *device,
                guid: guid.clone(),
                name: name.clone(),
                platform: platform.clone(),
                group: *group,
                apps: apps.clone(),
                secret: *secret,
                upgrade: None,
                last_seen: stamp.at,
                deactivated: false,
                revocation: None,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Edited { device, name, group } => {
            if let Some(group) = group {
                leave_group(state, *device);
                join_group(state, *group);
            }
            change(state, *device, stamp, |device| {
                if let Some(name) = name {
                    device.name.clone_from(name);
                }
                if let Some(group) = group {
                    (device.group, device.upgrade) = (*group, None);
                }
            });
        }
        Event::Removed { device } => {
            leave_group(state, *device);
            state.tables.devices.remove(*device);
        }
        Event::Deactivated { device } => change(state, *device, stamp, |device| device.deactivated = true),
        Event::Reactivated { device } => change(state, *device, stamp, |device| device.deactivated = false),
        Event::AppsChanged { device, apps } => {
            change_by_contact(state, *device, stamp, |device| device.apps.clone_from(apps));
        }
        Event::UpgradeOffered { device, release, apps } => {
            let mut failures = 0;
            count(state, *device, |rollout, last| {
                failures = last.map_or(0, |last| last.failures);
                rollout.count_offer(*device, last, stamp.at);
            });
            let upgrade = Upgrade {
                release: *release,
                apps: apps.clone(),
                step: Step::Offered,
                since: stamp.at,
                offered: stamp.revision,
                failures,
            };
            change_by_contact(state, *device, stamp, |device| device.upgrade = Some(upgrade));
        }
        Event::Upgraded { device } => finish(state, *device, Step::Upgraded, stamp),
        Event::UpgradeFailed { device, detail } => finish(state, *device, Step::Failed { detail: detail.clone() }, stamp),
        Event::Contacted { devices } => {
            for device in devices {
                state.tables.devices.change(*device, |device| device.last_seen = stamp.at);
            }
        }
    }
}

fn change(state: &mut State, device: DeviceId, stamp: Stamp, change: impl FnOnce(&mut Device)) {
    state.tables.devices.change(device, |device| {
        change(device);
        device.changed = stamp;
    });
}

/// Like [`change`], for something that the device has reported or received.
fn change_by_contact(state: &mut State, device: DeviceId, stamp: Stamp, change: impl FnOnce(&mut Device)) {
    self::change(state, device, stamp, |device| {
        change(device);
        device.last_seen = stamp.at;
    });
}

fn finish(state: &mut State, device: DeviceId, step: Step, stamp: Stamp) {
    let is_success = step == Step::Upgraded;
    count(state, device, |rollout, last| match last {
        Some(last) if is_success => rollout.count_success(device, last, stamp.at),
        Some(last) => rollout.count_failure(device, last),
        None => {}
    });
    // This does not update `last_seen`, because a device also fails by being silent.
    change(state, device, stamp, |device| {
        if let Some(upgrade) = &mut device.upgrade {
            upgrade.failures = if is_success { 0 } else { upgrade.failures.saturating_add(1) };
            (upgrade.step, upgrade.since) = (step, stamp.at);
        }
    });
}

/// Updates the counts in the upgrade of a device's group. This keeps its entity tag: `If-Match` would fail all the time.
fn count(state: &mut State, device: DeviceId, count: impl FnOnce(&mut Rollout, Option<&Upgrade>)) {
    let Some(device) = state.tables.devices.get(device) else { return };
    state.tables.device_groups.change(device.group, |group| {
        if let Some(rollout) = &mut group.rollout {
            let last = rollout.upgrade_of(device);
            count(rollout, last);
        }
    });
}

fn join_group(state: &mut State, group: DeviceGroupId) {
    state.tables.device_groups.change(group, |group| group.devices = group.devices.saturating_add(1));
}

fn leave_group(state: &mut State, device: DeviceId) {
    let Some(device) = state.tables.devices.get(device) else { return };
    state.tables.device_groups.change(device.group, |group| {
        group.devices = group.devices.saturating_sub(1);
        if let Some(rollout) = &mut group.rollout {
            rollout.remove(device);
        }
    });
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Enroll { .. } | Self::RecordContact { .. } => None,
            Self::Edit { device, .. }
            | Self::Deactivate { device }
            | Self::Reactivate { device }
            | Self::Remove { device }
            | Self::RevokeSecret { device, .. }
            | Self::CheckIn { device, .. } => Some((*device).into()),
        }
    }

    fn required(&self, _: &State, actor: Actor) -> Required {
        match self {
            Self::Enroll { .. } | Self::CheckIn { .. } | Self::RecordContact { .. } => {
                Required::Actor(matches!(actor, Actor::AuthorityNode(_)))
            }
            Self::Edit { .. }
            | Self::Deactivate { .. }
            | Self::Reactivate { .. }
            | Self::Remove { .. }
            | Self::RevokeSecret { .. } => Required::permission(Permission::DeviceEdit, Place::FLEET),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::RevokeSecret { .. } => Level::SIXTH,
            Self::Deactivate { .. } | Self::Reactivate { .. } => Level::FIFTH,
            _ => Level::FOURTH,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Enrolled => "device.enrolled",
        Edited => "device.edited",
        Removed => "device.removed",
        Deactivated => "device.deactivated",
        Reactivated => "device.reactivated",
        AppsChanged => "device.apps_changed",
        UpgradeOffered => "device.upgrade_offered",
        Upgraded => "device.upgraded",
        UpgradeFailed => "device.upgrade_failed",
        Contacted => "device.contacted",
        SecretRevoked => "device.secret_revoked",
        Adopted => "device.adopted",
        Added => "device.added",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Enrolled { device, .. }
            | Self::Edited { device, .. }
            | Self::Removed { device }
            | Self::Deactivated { device }
            | Self::Reactivated { device }
            | Self::AppsChanged { device, .. }
            | Self::UpgradeOffered { device, .. }
            | Self::Upgraded { device }
            | Self::SecretRevoked { device, .. }
            | Self::Adopted { device, .. }
            | Self::Added { device, .. }
            | Self::UpgradeFailed { device, .. } => (*device).into(),
            Self::Contacted { devices } => devices.first().map_or(ObjectRef::Cluster, |device| (*device).into()),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enroll { name, .. } => write!(f, "enroll device “{}”", escape_control(name)),
            Self::Edit { device, .. } => write!(f, "edit {device}"),
            Self::Remove { device } => write!(f, "remove {device}"),
            Self::Deactivate { device } => write!(f, "deactivate {device}"),
            Self::Reactivate { device } => write!(f, "reactivate {device}"),
            Self::RevokeSecret { device, .. } => write!(f, "revoke the secret of {device}"),
            Self::CheckIn { device, .. } => write!(f, "check-in of {device}"),
            Self::RecordContact { devices } => contacted(f, devices),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enrolled { device, name, group, .. } => write!(f, "{} enrolled in {group}", wording::named(*device, name)),
            Self::Edited { device, name, group } => {
                write!(f, "{device} edited")?;
                if let Some(name) = name {
                    write!(f, ", name “{name}”")?;
                }
                group.map_or(Ok(()), |group| write!(f, ", moved to {group}"))
            }
            Self::Removed { device } => write!(f, "{device} removed"),
            Self::Deactivated { device } => write!(f, "{device} deactivated"),
            Self::Reactivated { device } => write!(f, "{device} reactivated"),
            Self::AppsChanged { device, apps } => {
                write!(f, "{device} has")?;
                apps.iter().try_for_each(|app| write!(f, " {} {}", app.component, app.version))
            }
            Self::UpgradeOffered { device, release, .. } => write!(f, "{device} was offered {release}"),
            Self::SecretRevoked { device, revocation: Revocation::Final } => write!(f, "secret of {device} revoked"),
            Self::SecretRevoked { device, revocation: Revocation::UntilEnrollment } => {
                write!(f, "secret of {device} revoked until it enrolls with a new one")
            }
            Self::Adopted { device, name, group, .. } => write!(f, "{} adopted into {group}", wording::named(*device, name)),
            Self::Added { device, name, group, .. } => write!(f, "{} added to {group}", wording::named(*device, name)),
            Self::Upgraded { device } => write!(f, "{device} upgraded"),
            Self::UpgradeFailed { device, detail } => {
                write!(f, "upgrade of {device} failed: {}", escape_control(detail.as_str()))
            }
            Self::Contacted { devices } => contacted(f, devices),
        }
    }
}

fn contacted(f: &mut fmt::Formatter<'_>, devices: &[DeviceId]) -> fmt::Result {
    match devices {
        [device] => write!(f, "contact with {device}"),
        devices => write!(f, "contact with {} devices", devices.len()),
    }
}
