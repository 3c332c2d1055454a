//! Compares the apps of devices with the manifests of releases, which the rules of the ledger cannot read.

use bursar_domain::{
    self as domain, DeviceId, ReleaseId, Timestamp,
    device::{self, Device},
    device_group::next_releases,
    release::Release,
};
use bursar_releases::{Manifest, ReleaseFile};
use bursar_wire::devices::{OfferedFile, OfferedUpgrade};
use tracing::warn;

/// The upgrades of a device's apps in a release.
fn upgrades<'m>(manifest: &'m Manifest, device: &Device, apps: &[device::App]) -> Vec<(device::App, &'m ReleaseFile)> {
    let upgrade = |app: &device::App| {
        let (version, file) = manifest.upgrade_of(app.component.as_str(), &app.version, device.platform.as_str())?;
        Some((device::App { component: app.component.clone(), version: version.clone() }, file))
    };
    apps.iter().filter_map(upgrade).collect()
}

fn manifest_of(release: &Release) -> Option<Manifest> {
    Manifest::parse(release.manifest.as_bytes())
        .inspect_err(|error| warn!(release = %release.version, %error, "invalid manifest"))
        .ok()
}

/// The release that a device should have, with the versions that it installs there. `None` if the device needs no upgrade.
pub(super) fn available_release(
    state: &domain::State,
    device: &Device,
    apps: &[device::App],
    now: Timestamp,
) -> Option<(ReleaseId, Vec<device::App>)> {
    next_releases(state, device.group, now).find_map(|release| {
        let upgraded: Vec<_> = upgrades(&manifest_of(release)?, device, apps).into_iter().map(|(app, _)| app).collect();
        (!upgraded.is_empty()).then_some((release.id, upgraded))
    })
}

/// The release that a device can install now.
pub(super) fn offered_upgrade(
    state: &domain::State,
    device: &Device,
    apps: &[device::App],
    now: Timestamp,
) -> Option<OfferedUpgrade> {
    let rollout = state
        .device_groups()
        .get(device.group)?
        .rollout
        .as_ref()
        .filter(|rollout| rollout.in_progress.contains_key(&device.id))?;
    let release = state.releases().get(rollout.release).filter(|release| release.is_offered() && !release.has_expired(now))?;
    let manifest = manifest_of(release)?;
    let files = upgrades(&manifest, device, apps).into_iter().map(|(app, file)| OfferedFile {
        component: app.component.to_string(),
        version: app.version.to_string(),
        name: file.name.clone(),
    });
    let files: Vec<_> = files.collect();
    (!files.is_empty()).then(|| OfferedUpgrade {
        version: release.version.to_string(),
        manifest: release.manifest.clone(),
        signature: release.signature.clone(),
        files,
    })
}

/// The apps of all devices that do not work with a release. An app that it does not list may have a mistyped name, so it counts,
/// unless the release is only about servers.
pub(crate) fn incompatible_apps(state: &domain::State, release: &Release) -> Vec<(DeviceId, device::App)> {
    let Some(manifest) = manifest_of(release) else { return Vec::new() };
    let apps = state.devices().iter().flat_map(|device| device.apps.iter().map(move |app| (device, app)));
    let incompatible = apps.filter(|(device, app)| {
        let component = manifest.component(app.component.as_str());
        component
            .map_or(manifest.components.len() > 1, |component| !component.is_compatible(device.platform.as_str(), &app.version))
    });
    incompatible.map(|(device, app)| (device.id, app.clone())).collect()
}

/// Why a device is offered nothing, unless it is up to date. `needed` is the release that would upgrade it.
pub(super) fn notice(
    state: &domain::State,
    device: &Device,
    apps: &[device::App],
    needed: Option<ReleaseId>,
    now: Timestamp,
) -> Option<String> {
    if let Some(needed) = needed.and_then(|release| state.releases().get(release)) {
        let is_paused = state.device_groups().get(device.group)?.is_paused() == Some(true);
        let reason = if is_paused { "the upgrade of the group is paused" } else { "it is not this device's turn yet" };
        return Some(format!("release {} is available, but {reason}", needed.version));
    }
    let newest = || state.releases().iter().map(|release| &**release).max_by_key(|release| &release.version);
    let manifest = manifest_of(next_releases(state, device.group, now).next().or_else(newest)?)?;
    let unknown = apps.iter().find(|app| manifest.component(app.component.as_str()).is_none())?;
    let known: Vec<_> = manifest.components.iter().map(|component| component.name.as_str()).collect();
    Some(format!("release {} has no app “{}”; it lists: {}", manifest.version, unknown.component, known.join(", ")))
}
