//! A device group: devices that enroll with the same key and are upgraded by the same rules.
//!
//! A [`Rollout`] upgrades the devices of a group to a release, in waves. No background task drives it: each check-in of a device
//! is a command that may offer the device its upgrade, see [`crate::device::Command::CheckIn`].

mod display;
mod rollout;
mod rollout_rules;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required, check_required},
    actor::Actor,
    alert,
    decision::{Outcome, Reply},
    destination::DailyWindow,
    draft::Draft,
    encoding::{Encoded, Kind},
    excerpt::Excerpt,
    hash::Hash,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{DeviceGroupId, DeviceId, ObjectRef, ReleaseId},
    permission::Permission,
    rejection::{Blocker, FieldFault, Rejection},
    repository::BackupPolicy,
    state::{Stamp, State, advance_past},
    table::Row,
    text::Name,
};

pub use rollout::{FailureSample, OFFER_MS, Pause, QUIET_MS, Rollout};
pub use rollout_rules::{ReleaseObstacle, check_release, next_releases};
pub(crate) use rollout_rules::{advance, fail};

/// The maximum number of waves.
pub const WAVES_MAX: u32 = 20;
/// The longest minimum duration of a wave: 30 days.
pub const WAVE_MS_MAX: u64 = 30 * 24 * 60 * 60 * 1_000;
/// The maximum number of devices that upgrade at the same time.
pub const PARALLEL_MAX: u32 = 1_000;

const DEFAULT_NAME: &str = "Default";
/// Minutes of a day.
const MINUTES_PER_DAY: u16 = 24 * 60;

/// Devices that enroll with the same key and are upgraded by the same rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceGroup {
    pub id: DeviceGroupId,
    pub name: Name,
    /// The hash of the key with which devices enroll. Without a key, no device can enroll.
    pub enrollment_key: Option<Hash>,
    pub settings: Settings,
    /// The number of its devices.
    pub devices: u32,
    /// The last upgrade of the devices. New devices take part in it, too.
    pub rollout: Option<Rollout>,
    /// From feature level 6 on.
    #[serde(default, skip_serializing_if = "BackupPolicy::is_default")]
    pub backups: BackupPolicy,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// How the devices of a group are upgraded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Whether the devices follow the version of the authority without a request.
    pub automatic: bool,
    /// The percentage of the devices that each wave after the test device reaches. Rises to 100.
    pub waves: Vec<u8>,
    /// The shortest duration of a wave, in milliseconds.
    pub wave_ms: u64,
    /// How many devices may upgrade at the same time.
    pub parallel: u32,
    /// The upgrade is paused when a larger percentage of the devices fails.
    pub failure_percent: u8,
    /// When devices may begin to upgrade.
    pub window: DailyWindow,
}

impl Default for Settings {
    fn default() -> Self {
        let wave_ms = 24 * 60 * 60 * 1_000;
        let window = DailyWindow { from_minute: 0, to_minute: MINUTES_PER_DAY };
        Self { automatic: false, waves: vec![10, 50, 100], wave_ms, parallel: 100, failure_percent: 5, window }
    }
}

/// Changes to the settings. `None` means unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub automatic: Option<bool>,
    pub waves: Option<Vec<u8>>,
    pub wave_ms: Option<u64>,
    pub parallel: Option<u32>,
    pub failure_percent: Option<u8>,
    pub window: Option<DailyWindow>,
}

impl Change {
    fn applied_to(&self, settings: &Settings) -> Result<Settings, Rejection> {
        let changed = Settings {
            automatic: self.automatic.unwrap_or(settings.automatic),
            waves: self.waves.clone().unwrap_or_else(|| settings.waves.clone()),
            wave_ms: self.wave_ms.unwrap_or(settings.wave_ms),
            parallel: self.parallel.unwrap_or(settings.parallel),
            failure_percent: self.failure_percent.unwrap_or(settings.failure_percent),
            window: self.window.unwrap_or(settings.window),
        };
        changed.check()?;
        Ok(changed)
    }
}

impl Settings {
    fn check(&self) -> Result<(), Rejection> {
        let invalid = |field: &str, fault| Err(Rejection::InvalidField { field: field.into(), fault });
        let in_range = |field: &str, value: u64, min: u64, max: u64| {
            if (min..=max).contains(&value) { Ok(()) } else { invalid(field, FieldFault::OutOfRange { min, max }) }
        };
        if self.waves.len() > WAVES_MAX as usize {
            return invalid("waves", FieldFault::TooMany { entries_max: WAVES_MAX });
        }
        if self.waves.last() != Some(&100) || !self.waves.is_sorted_by(|one, next| one < next) || self.waves[0] == 0 {
            return invalid("waves", FieldFault::WavesNotRising);
        }
        in_range("wave_ms", self.wave_ms, 0, WAVE_MS_MAX)?;
        in_range("parallel", self.parallel.into(), 1, PARALLEL_MAX.into())?;
        in_range("failure_percent", self.failure_percent.into(), 0, 100)?;
        in_range("window/from_minute", self.window.from_minute.into(), 0, u64::from(MINUTES_PER_DAY) - 1)?;
        in_range("window/to_minute", self.window.to_minute.into(), 1, MINUTES_PER_DAY.into())
    }
}

impl Encoded for DeviceGroup {
    const KIND: Kind = Kind::DeviceGroup;
}

impl Row for DeviceGroup {
    type Id = DeviceGroupId;
    type Key = String;
    fn id(&self) -> DeviceGroupId {
        self.id
    }
    fn key(&self) -> Option<String> {
        Some(self.name.comparison_key())
    }
    fn name_key(&self) -> Option<String> {
        self.key()
    }
}

impl Noun for DeviceGroup {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }
}

impl DeviceGroup {
    /// Whether the upgrade of the devices is paused. `None` if there was none.
    pub fn is_paused(&self) -> Option<bool> {
        self.rollout.as_ref().map(|rollout| rollout.paused.is_some())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Create {
        /// Not validated yet.
        name: String,
        /// Changes to the default settings.
        settings: Change,
    },
    Edit {
        group: DeviceGroupId,
        /// Not validated yet.
        name: Option<String>,
        settings: Change,
    },
    /// Fails while the group has devices.
    Remove { group: DeviceGroupId },
    /// Replace the key with which devices enroll. Enrolled devices are not affected.
    ChangeKey {
        group: DeviceGroupId,
        /// The hash of the new key. `None` prevents further enrollments.
        key: Option<Hash>,
    },
    /// Upgrade the devices to a release.
    Upgrade {
        group: DeviceGroupId,
        release: ReleaseId,
        /// The device that is upgraded first. `None` chooses the first one that checks in.
        test_device: Option<DeviceId>,
    },
    /// Offer the upgrade to no further device.
    Pause { group: DeviceGroupId },
    /// Continue, and reset the failure rate.
    Resume { group: DeviceGroupId },
    /// From feature level 6 on.
    SetBackupPolicy { group: DeviceGroupId, policy: BackupPolicy },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Created {
        group: DeviceGroupId,
        name: Name,
        settings: Settings,
    },
    Edited {
        group: DeviceGroupId,
        name: Option<Name>,
        settings: Option<Settings>,
    },
    Removed {
        group: DeviceGroupId,
    },
    KeyChanged {
        group: DeviceGroupId,
        /// See [`DeviceGroup::enrollment_key`].
        key: Option<Hash>,
    },
    /// The upgrade of the devices has started.
    UpgradeStarted {
        group: DeviceGroupId,
        release: ReleaseId,
        test_device: Option<DeviceId>,
    },
    /// More devices may upgrade.
    WaveStarted {
        group: DeviceGroupId,
        /// See [`Rollout::wave`].
        wave: u32,
    },
    UpgradePaused {
        group: DeviceGroupId,
        pause: Pause,
    },
    UpgradeResumed {
        group: DeviceGroupId,
    },
    /// All devices that check in were offered the release.
    UpgradeCompleted {
        group: DeviceGroupId,
        upgraded: u32,
        failed: u32,
    },
    BackupPolicySet {
        group: DeviceGroupId,
        policy: BackupPolicy,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    if let Command::Create { settings, .. } | Command::Edit { settings, .. } = command
        && settings.automatic == Some(true)
    {
        // This setting starts upgrades.
        let actor = draft.actor();
        check_required(draft.state(), actor, &Required::permission(Permission::DeviceUpgrade, Place::FLEET))?;
    }
    match command {
        Command::Create { name, settings } => {
            let name = unused_name(draft.state(), name, None)?;
            let settings = settings.applied_to(&Settings::default())?;
            let group = DeviceGroupId(draft.state().next().device_group);
            draft.emit(Event::Created { group, name, settings }.into());
            Ok(Reply::created(group))
        }
        Command::Edit { group, name, settings } => {
            let state = draft.state();
            let current = existing(state, *group)?;
            let name = name.as_deref().map(|name| unused_name(state, name, Some(current))).transpose()?;
            let name = name.filter(|name| *name != current.name);
            let settings = Some(settings.applied_to(&current.settings)?).filter(|settings| *settings != current.settings);
            if name.is_none() && settings.is_none() {
                return Ok(Reply::unchanged(*group));
            }
            draft.emit(Event::Edited { group: *group, name, settings }.into());
            Ok(Reply::changed(*group))
        }
        Command::Remove { group } => {
            existing(draft.state(), *group)?;
            let blockers = devices(draft.state(), *group);
            if !blockers.is_empty() {
                return Err(Rejection::InUse { object: (*group).into(), blockers });
            }
            draft.emit(Event::Removed { group: *group }.into());
            alert::device_group_changed(draft, *group);
            Ok(Reply::removed(*group))
        }
        Command::ChangeKey { group, key } => {
            if existing(draft.state(), *group)?.enrollment_key == *key {
                return Ok(Reply::unchanged(*group));
            }
            if let Some(holder) = key.as_ref().and_then(|key| with_key(draft.state(), key)) {
                return Err(Rejection::AlreadyIssued { object: holder.id.into() });
            }
            draft.emit(Event::KeyChanged { group: *group, key: *key }.into());
            Ok(Reply::changed(*group))
        }
        Command::Upgrade { group, release, test_device } => rollout_rules::start(draft, *group, *release, *test_device),
        Command::Pause { group } => rollout_rules::pause(draft, *group),
        Command::SetBackupPolicy { group, policy } => {
            policy.check()?;
            if existing(draft.state(), *group)?.backups != *policy {
                draft.emit(Event::BackupPolicySet { group: *group, policy: *policy }.into());
            }
            Ok(Reply::of(draft, *group))
        }
        Command::Resume { group } => {
            if existing(draft.state(), *group)?.is_paused() != Some(true) {
                return Ok(Reply::unchanged(*group));
            }
            draft.emit(Event::UpgradeResumed { group: *group }.into());
            alert::device_group_changed(draft, *group);
            Ok(Reply::changed(*group))
        }
    }
}

pub(crate) fn existing(state: &State, group: DeviceGroupId) -> Result<&DeviceGroup, Rejection> {
    state.device_groups().get(group).map(|group| &**group).ok_or(Rejection::NotFound { object: group.into() })
}

/// The group of added devices that name none. It is created with the first one.
pub(crate) fn default_group(draft: &mut Draft<'_>) -> Result<DeviceGroupId, Rejection> {
    let state = draft.state();
    let name = Name::parse_at(state.level(), "group", DEFAULT_NAME, None)?;
    if let Some(group) = state.device_groups().holder(state.level(), &name, None, |key| key) {
        return Ok(group.id);
    }
    let group = DeviceGroupId(state.next().device_group);
    draft.emit(Event::Created { group, name, settings: Settings::default() }.into());
    Ok(group)
}

/// The group whose devices enroll with the key with this hash.
pub fn with_key<'s>(state: &'s State, key: &Hash) -> Option<&'s DeviceGroup> {
    state.device_groups().iter().find(|group| group.enrollment_key.as_ref() == Some(key)).map(|group| &**group)
}

fn devices(state: &State, group: DeviceGroupId) -> Excerpt<Blocker> {
    let devices = state.devices().iter().filter(|device| device.group == group);
    devices.map(|device| Blocker { object: device.id.into(), name: device.name.to_string() }).collect()
}

fn unused_name(state: &State, name: &str, current: Option<&DeviceGroup>) -> Result<Name, Rejection> {
    let name = Name::parse_at(state.level(), "name", name, current.map(|group| &group.name))?;
    match state.device_groups().holder(state.level(), &name, current.map(|group| group.id), |key| key) {
        Some(holder) => Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() }),
        None => Ok(name),
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Created { group, name, settings } => {
            advance_past(&mut state.header.next.device_group, group.0);
            state.tables.device_groups.put(DeviceGroup {
                id: *group,
                name: name.clone(),
                enrollment_key: None,
                settings: settings.clone(),
                devices: 0,
                rollout: None,
                backups: BackupPolicy::default(),
                created: stamp,
                changed: stamp,
            });
        }
        Event::Edited { group, name, settings } => change(state, *group, stamp, |group| {
            if let Some(name) = name {
                group.name.clone_from(name);
            }
            if let Some(settings) = settings {
                // The current wave may have other devices now.
                if let Some(rollout) = group.rollout.as_mut().filter(|_| settings.waves != group.settings.waves) {
                    rollout.wave_since = stamp.at;
                }
                group.settings.clone_from(settings);
            }
        }),
        Event::Removed { group } => state.tables.device_groups.remove(*group),
        Event::BackupPolicySet { group, policy } => change(state, *group, stamp, |group| group.backups = *policy),
        Event::KeyChanged { group, key } => change(state, *group, stamp, |group| group.enrollment_key = *key),
        Event::UpgradeStarted { group, release, test_device } => {
            change(state, *group, stamp, |group| group.rollout = Some(Rollout::new(*release, *test_device, stamp)));
        }
        Event::WaveStarted { group, wave } => change_rollout(state, *group, stamp, |rollout| rollout.start_wave(*wave, stamp.at)),
        Event::UpgradePaused { group, pause } => change_rollout(state, *group, stamp, |rollout| rollout.paused = Some(*pause)),
        Event::UpgradeResumed { group } => change_rollout(state, *group, stamp, |rollout| rollout.resume(stamp.at)),
        Event::UpgradeCompleted { group, .. } => {
            change_rollout(state, *group, stamp, |rollout| rollout.completed_at = Some(stamp.at));
        }
    }
}

fn change(state: &mut State, group: DeviceGroupId, stamp: Stamp, change: impl FnOnce(&mut DeviceGroup)) {
    state.tables.device_groups.change(group, |group| {
        change(group);
        group.changed = stamp;
    });
}

/// Changes the upgrade of a group, if it has one.
fn change_rollout(state: &mut State, group: DeviceGroupId, stamp: Stamp, change: impl FnOnce(&mut Rollout)) {
    self::change(state, group, stamp, |group| {
        if let Some(rollout) = &mut group.rollout {
            change(rollout);
        }
    });
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Create { .. } => None,
            Self::Edit { group, .. }
            | Self::Remove { group }
            | Self::ChangeKey { group, .. }
            | Self::Upgrade { group, .. }
            | Self::SetBackupPolicy { group, .. }
            | Self::Pause { group }
            | Self::Resume { group } => Some((*group).into()),
        }
    }

    fn required(&self, _: &State, _: Actor) -> Required {
        let permission = match self {
            Self::Create { .. } | Self::Edit { .. } | Self::Remove { .. } | Self::ChangeKey { .. } => Permission::DeviceGroupEdit,
            Self::SetBackupPolicy { .. } => Permission::DeviceGroupEdit,
            Self::Upgrade { .. } | Self::Pause { .. } | Self::Resume { .. } => Permission::DeviceUpgrade,
        };
        Required::permission(permission, Place::FLEET)
    }

    fn level(&self) -> Level {
        if matches!(self, Self::SetBackupPolicy { .. }) { Level::SIXTH } else { Level::FOURTH }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Created => "device_group.created",
        Edited => "device_group.edited",
        Removed => "device_group.removed",
        KeyChanged => "device_group.key_changed",
        UpgradeStarted => "device_group.upgrade_started",
        WaveStarted => "device_group.wave_started",
        UpgradePaused => "device_group.upgrade_paused",
        UpgradeResumed => "device_group.upgrade_resumed",
        UpgradeCompleted => "device_group.upgrade_completed",
        BackupPolicySet => "device_group.backup_policy_set",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Created { group, .. }
            | Self::Edited { group, .. }
            | Self::Removed { group }
            | Self::KeyChanged { group, .. }
            | Self::UpgradeStarted { group, .. }
            | Self::WaveStarted { group, .. }
            | Self::UpgradePaused { group, .. }
            | Self::UpgradeCompleted { group, .. }
            | Self::BackupPolicySet { group, .. }
            | Self::UpgradeResumed { group } => (*group).into(),
        }
    }
}
