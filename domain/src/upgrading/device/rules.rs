//! The rules for commands on devices.

use crate::{
    archive,
    decision::{Outcome, Reply},
    device_group::{self, with_key},
    draft::Draft,
    excerpt::Excerpt,
    nouns::{DeviceGroupId, DeviceId},
    rejection::{FieldFault, Rejection, check_count},
    repository,
    state::State,
    text::Name,
};

use super::{
    APPS_INTERVAL_MS, APPS_MAX, App, CONTACTS_MAX, Command, DEVICES_MAX, Event, RESTIC_PLATFORM, Revocation, Step, existing,
};

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Enroll { key, guid, name, platform, apps, secret } => {
            let state = draft.state();
            let (level, group) = (state.level(), with_key(state, key).ok_or(Rejection::EnrollmentRefused)?.id);
            check_count("apps", apps.len(), APPS_MAX)?;
            let guid = Name::parse_at(level, "guid", guid, None)?;
            let name = Name::parse_at(level, "name", name, None)?;
            let platform = Name::parse_at(level, "platform", platform, None)?;
            let (reply, device, name, group) = match state.devices().find(&guid.comparison_key()) {
                Some(known) if known.revocation == Some(Revocation::UntilEnrollment) && known.secret != *secret => {
                    (Reply::changed(known.id), known.id, known.name.clone(), known.group)
                }
                Some(known) if known.revocation.is_some() => return Err(Rejection::DeviceSecretRevoked { device: known.id }),
                // Many people have the key, so it must not suffice to take over a device.
                Some(known) if known.secret != *secret => {
                    return Err(Rejection::NameTaken { name: guid.to_string(), holder: known.id.into() });
                }
                Some(known) if known.platform == platform && known.apps == *apps => return Ok(Reply::unchanged(known.id)),
                Some(known) => (Reply::changed(known.id), known.id, known.name.clone(), known.group),
                None => {
                    check_count("devices", state.devices().len() + 1, DEVICES_MAX)?;
                    let device = DeviceId(state.next().device);
                    (Reply::created(device), device, name, group)
                }
            };
            draft.emit(Event::Enrolled { device, guid, name, platform, group, apps: apps.clone(), secret: *secret }.into());
            Ok(reply)
        }
        Command::Edit { device, name, group } => edit(draft, *device, name.as_deref(), *group),
        Command::Deactivate { device } => set_deactivated(draft, *device, true),
        Command::Reactivate { device } => set_deactivated(draft, *device, false),
        Command::Remove { device } => {
            existing(draft.state(), *device)?;
            let state = draft.state();
            let archives = archive::of_device(state, *device).chain(archive::mirrors_of_device(state, *device));
            let blockers: Excerpt<_> = archives.map(archive::Archive::as_blocker).collect();
            if !blockers.is_empty() {
                return Err(Rejection::InUse { object: (*device).into(), blockers });
            }
            draft.emit(Event::Removed { device: *device }.into());
            Ok(Reply::removed(*device))
        }
        Command::CheckIn { device, apps, failure, available } => {
            check_count("apps", apps.len().max(available.as_ref().map_or(0, |(_, apps)| apps.len())), APPS_MAX)?;
            record_report(draft, *device, apps, failure.as_deref())?;
            device_group::advance(draft, *device, available.as_ref())?;
            Ok(Reply::of(draft, *device))
        }
        Command::RevokeSecret { device, revocation } => {
            if existing(draft.state(), *device)?.revocation != Some(*revocation) {
                draft.emit(Event::SecretRevoked { device: *device, revocation: *revocation }.into());
            }
            repository::revoke_all(draft, *device);
            Ok(Reply::of(draft, *device))
        }
        Command::RecordContact { devices } => record_contact(draft, devices),
    }
}

/// Adds a device that backs up with restic. Commands name it by its name, so no other device may have that.
pub(crate) fn add(draft: &mut Draft<'_>, guid: &str, name: &str, group: Option<DeviceGroupId>) -> Result<DeviceId, Rejection> {
    let state = draft.state();
    let parse = |field, text| Name::parse_at(state.level(), field, text, None);
    let (guid, name, platform) = (parse("guid", guid)?, parse("name", name)?, parse("platform", RESTIC_PLATFORM)?);
    if let Some(holder) = state.devices().find(&guid.comparison_key()) {
        return Err(Rejection::NameTaken { name: guid.to_string(), holder: holder.id.into() });
    }
    if let Some(holder) = super::with_name(state, &name).min() {
        return Err(Rejection::NameTaken { name: name.to_string(), holder: holder.into() });
    }
    check_count("devices", state.devices().len() + 1, DEVICES_MAX)?;
    check_group(state, group)?;
    let device = DeviceId(state.next().device);
    let group = group.map_or_else(|| device_group::default_group(draft), Ok)?;
    draft.emit(Event::Added { device, guid, name, platform, group }.into());
    Ok(device)
}

fn check_group(state: &State, group: Option<DeviceGroupId>) -> Result<(), Rejection> {
    match group.filter(|group| state.device_groups().get(*group).is_none()) {
        Some(unknown) => {
            Err(Rejection::InvalidField { field: "group".into(), fault: FieldFault::Unknown { object: unknown.into() } })
        }
        None => Ok(()),
    }
}

fn edit(draft: &mut Draft<'_>, device: DeviceId, name: Option<&str>, group: Option<DeviceGroupId>) -> Outcome {
    let state = draft.state();
    let current = existing(state, device)?;
    let name = name.map(|name| Name::parse_at(state.level(), "name", name, Some(&current.name))).transpose()?;
    let name = name.filter(|name| *name != current.name);
    check_group(state, group)?;
    let group = group.filter(|group| *group != current.group);
    if name.is_none() && group.is_none() {
        return Ok(Reply::unchanged(device));
    }
    draft.emit(Event::Edited { device, name, group }.into());
    Ok(Reply::changed(device))
}

fn set_deactivated(draft: &mut Draft<'_>, device: DeviceId, deactivated: bool) -> Outcome {
    if existing(draft.state(), device)?.deactivated != deactivated {
        draft.emit(if deactivated { Event::Deactivated { device } } else { Event::Reactivated { device } }.into());
        archive::device_changed(draft, device);
    }
    Ok(Reply::of(draft, device))
}

/// Records the apps of a device, and the result of its upgrade.
fn record_report(draft: &mut Draft<'_>, device: DeviceId, apps: &[App], failure: Option<&str>) -> Result<(), Rejection> {
    let now = draft.now();
    let current = existing(draft.state(), device)?;
    let open = current.upgrade.as_ref().filter(|upgrade| upgrade.step != Step::Upgraded);
    let is_upgraded = open.is_some_and(|upgrade| upgrade.is_reached_by(apps));
    let failure = failure.filter(|_| open.is_some_and(|upgrade| upgrade.step == Step::Offered));
    let is_due = is_upgraded || failure.is_some() || now >= current.changed.at.plus_ms(APPS_INTERVAL_MS);
    if is_due && current.apps != apps {
        draft.emit(Event::AppsChanged { device, apps: apps.to_vec() }.into());
    }
    if is_upgraded {
        draft.emit(Event::Upgraded { device }.into());
    } else if let Some(detail) = failure {
        device_group::fail(draft, device, detail)?;
    }
    Ok(())
}

fn record_contact(draft: &mut Draft<'_>, devices: &[DeviceId]) -> Outcome {
    let first = *devices.first().ok_or_else(|| Rejection::InvalidField { field: "devices".into(), fault: FieldFault::Empty })?;
    check_count("devices", devices.len(), CONTACTS_MAX)?;
    let now = draft.now();
    let state = draft.state();
    let is_due = |device: &DeviceId| state.devices().get(*device).is_some_and(|device| device.is_contact_due(now));
    let due: Vec<_> = devices.iter().copied().filter(is_due).collect();
    if due.is_empty() {
        return Ok(Reply::unchanged(first));
    }
    draft.emit(Event::Contacted { devices: due }.into());
    Ok(Reply::changed(first))
}
