//! The rules that start the upgrade of a group, and advance it when a device checks in.

use serde::{Deserialize, Serialize};

use crate::{
    alert,
    decision::{Outcome, Reply},
    device::{self, App, DETAIL_CHARACTERS_MAX},
    draft::Draft,
    nouns::{DeviceGroupId, DeviceId, ReleaseId},
    rejection::{FieldFault, Rejection},
    release::{self, Release},
    state::State,
    text::Text,
    time::Timestamp,
    upgrade,
    version::Version,
};

use super::{DeviceGroup, Event, Pause, QUIET_MS, Rollout, Settings, existing};

/// The number of overdue devices that one check-in records, so that decisions stay small.
const OVERDUE_MAX: usize = 10;
const OVERDUE: &str = "no result within 2 hours: the device is offline, or cannot download the release";

/// Why devices cannot be upgraded to a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReleaseObstacle {
    Withdrawn,
    /// It has files only for servers.
    NoApps,
    /// An authority node runs this lower version. `None` if the version is unknown.
    AuthorityOlder(Option<Version>),
}

/// Fails if devices cannot be upgraded to the release: it must be allowed, and the authority must run it already, permanently.
pub fn check_release(state: &State, release: ReleaseId, now: Timestamp) -> Result<&Release, Rejection> {
    let found = release::existing(state, release)?;
    if let Some(at) = found.terms.expires_at.filter(|at| *at <= now) {
        return Err(Rejection::ReleaseExpired { version: found.version.clone(), at });
    }
    if let Some(upgrade) = upgrade::current(state) {
        return Err(Rejection::UpgradeActive { upgrade: upgrade.id });
    }
    let obstacle = match upgrade::lowest_authority_version(state) {
        _ if !found.is_offered() => ReleaseObstacle::Withdrawn,
        _ if !found.terms.has_apps() => ReleaseObstacle::NoApps,
        Some(authority) if authority >= found.version => return Ok(found),
        authority => ReleaseObstacle::AuthorityOlder(authority),
    };
    Err(Rejection::ReleaseNotForDevices { version: found.version.clone(), obstacle })
}

/// The releases that the devices of a group can get, the preferred one first: a newer one if the group is upgraded automatically
/// and no administrator has paused it, then that of the current upgrade. The newer one may have no file for these devices.
pub fn next_releases(state: &State, group: DeviceGroupId, now: Timestamp) -> impl Iterator<Item = &Release> {
    let group = state.device_groups().get(group);
    let rollout = group.and_then(|group| group.rollout.as_ref());
    let current = rollout.and_then(|rollout| state.releases().get(rollout.release)).map(|release| &**release);
    let is_held = rollout.is_some_and(|rollout| rollout.paused == Some(Pause::Requested));
    let newer = group.filter(|group| group.settings.automatic && !is_held).and_then(|_| newer_release(state, current, now));
    newer.into_iter().chain(current)
}

fn newer_release<'s>(state: &'s State, than: Option<&Release>, now: Timestamp) -> Option<&'s Release> {
    let newer = state.releases().iter().filter(|release| than.is_none_or(|than| release.version > than.version));
    newer.filter_map(|release| check_release(state, release.id, now).ok()).max_by_key(|release| &release.version)
}

/// Starts the upgrade that an administrator requests. Until the test device has succeeded, another one can be chosen.
pub(super) fn start(draft: &mut Draft<'_>, group: DeviceGroupId, release: ReleaseId, test_device: Option<DeviceId>) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let current = existing(state, group)?;
    let chosen = check_release(state, release, now)?;
    if let Some(device) = test_device.filter(|device| state.devices().get(*device).is_none_or(|device| device.group != group)) {
        return Err(Rejection::InvalidField { field: "test_device".into(), fault: FieldFault::NotInGroup { device } });
    }
    let running = current.rollout.as_ref().filter(|rollout| rollout.release == release);
    let is_started = running.is_some_and(|rollout| rollout.test_device == test_device || !rollout.awaits_test_device());
    // The next check-in would replace the choice of the administrator.
    if current.settings.automatic && newer_release(state, Some(chosen), now).is_some() {
        let event = switched_to_manual(current);
        draft.emit(event.into());
    }
    if !is_started {
        draft.emit(Event::UpgradeStarted { group, release, test_device }.into());
        alert::device_group_changed(draft, group);
    }
    Ok(if draft.is_empty() { Reply::unchanged(group) } else { Reply::changed(group) })
}

/// Makes sure that no further device begins to upgrade.
pub(super) fn pause(draft: &mut Draft<'_>, group: DeviceGroupId) -> Outcome {
    let current = existing(draft.state(), group)?;
    let event = match &current.rollout {
        // A request also replaces a pause after failures, which a newer release would end.
        Some(rollout) if rollout.paused != Some(Pause::Requested) => Event::UpgradePaused { group, pause: Pause::Requested },
        None if current.settings.automatic => switched_to_manual(current),
        _ => return Ok(Reply::unchanged(group)),
    };
    draft.emit(event.into());
    alert::device_group_changed(draft, group);
    Ok(Reply::changed(group))
}

fn switched_to_manual(group: &DeviceGroup) -> Event {
    Event::Edited { group: group.id, name: None, settings: Some(Settings { automatic: false, ..group.settings.clone() }) }
}

/// Advances the upgrade of a device's group, and offers it to the device if it is its turn. `needed` is the release that upgrades
/// the device, with the versions that it installs there.
pub(crate) fn advance(draft: &mut Draft<'_>, device: DeviceId, needed: Option<&(ReleaseId, Vec<App>)>) -> Result<(), Rejection> {
    let now = draft.now();
    let state = draft.state();
    let group = device::existing(state, device)?.group;
    let running = existing(state, group)?.rollout.as_ref();
    let needed = needed.filter(|(needed, _)| next_releases(state, group, now).any(|next| next.id == *needed));
    let release = needed.map(|(release, _)| *release).or(running.map(|rollout| rollout.release));
    let Some(release) = release.filter(|release| check_release(state, *release, now).is_ok()) else { return Ok(()) };
    match running.filter(|rollout| rollout.release == release) {
        Some(rollout) => {
            let overdue: Vec<_> = rollout.overdue(now).take(OVERDUE_MAX).collect();
            overdue.into_iter().try_for_each(|device| fail(draft, device, OVERDUE))?;
        }
        None => {
            draft.emit(Event::UpgradeStarted { group, release, test_device: None }.into());
            alert::device_group_changed(draft, group);
        }
    }
    if let Some((rollout, settings)) = open_rollout(draft.state(), group, now)
        && rollout.next_wave_at(settings).is_some_and(|at| at <= now)
    {
        let wave = rollout.wave + 1;
        draft.emit(Event::WaveStarted { group, wave }.into());
    }
    let state = draft.state();
    let Some((rollout, settings)) = open_rollout(state, group, now) else { return Ok(()) };
    if let Some((_, apps)) = needed
        && rollout.admits(device::existing(state, device)?, settings, now)
    {
        draft.emit(device::Event::UpgradeOffered { device, release, apps: apps.clone() }.into());
    } else if rollout.can_complete(settings, now) && !was_suspended(state, now) {
        let Rollout { upgraded, failed, .. } = *rollout;
        draft.emit(Event::UpgradeCompleted { group, upgraded, failed }.into());
    }
    Ok(())
}

/// Whether a recent upgrade of the fleet explains that no device was offered a release.
fn was_suspended(state: &State, now: Timestamp) -> bool {
    state.upgrades().iter().next_back().is_some_and(|last| now < last.changed.at.plus_ms(QUIET_MS))
}

/// The upgrade of a group, if it is not paused and its time window is open.
fn open_rollout(state: &State, group: DeviceGroupId, now: Timestamp) -> Option<(&Rollout, &Settings)> {
    let group = state.device_groups().get(group).filter(|group| group.settings.window.includes(now))?;
    Some((group.rollout.as_ref().filter(|rollout| rollout.paused.is_none())?, &group.settings))
}

/// Records that the upgrade of a device has failed, and pauses that of its group if there are too many failures.
pub(crate) fn fail(draft: &mut Draft<'_>, device: DeviceId, detail: &str) -> Result<(), Rejection> {
    let group = device::existing(draft.state(), device)?.group;
    let takes_part =
        existing(draft.state(), group)?.rollout.as_ref().is_some_and(|rollout| rollout.in_progress.contains_key(&device));
    draft.emit(device::Event::UpgradeFailed { device, detail: Text::of_output(detail, DETAIL_CHARACTERS_MAX) }.into());
    let current = existing(draft.state(), group)?;
    let running = current.rollout.as_ref().filter(|rollout| takes_part && rollout.paused.is_none());
    if running.is_some_and(|rollout| rollout.has_too_many_failures(&current.settings)) {
        draft.emit(Event::UpgradePaused { group, pause: Pause::Failures }.into());
        alert::device_group_changed(draft, group);
    }
    Ok(())
}
