//! The upgrade of the devices of a group: its progress, and the dialogs that control it.

use bursar_domain::Permission;
use bursar_wire::{
    device_groups::{DeviceGroup, GroupUpgrade},
    devices::Device,
    releases::Release,
};
use hyper::Method;

use super::{dialog, read};
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::{Error, Result},
    routes::Action,
    view::{Bar, Cell, Facts, Section, Table, Tone, sentence},
};

/// In a larger group, the test device is entered by its number instead of selected.
const DEVICE_CHOICES_MAX: u32 = 500;

pub(super) const UPGRADE: Action = Action::new("upgrade-devices", "Upgrade devices", |context| Box::pin(start(context)))
    .needs(Permission::DeviceUpgrade)
    .covers(&[("upgrade_devices", "device-group upgrade")]);
pub(super) const PAUSE: Action = Action::new("pause-device-upgrade", "Pause", |context| Box::pin(pause(context)))
    .needs(Permission::DeviceUpgrade)
    .covers(&[("pause_device_upgrade", "device-group pause")]);
pub(super) const RESUME: Action = Action::new("resume-device-upgrade", "Resume", |context| Box::pin(resume(context)))
    .needs(Permission::DeviceUpgrade)
    .covers(&[("resume_device_upgrade", "device-group resume")]);

pub(super) async fn section(context: &Context, group: &DeviceGroup) -> Section {
    let paused = group.upgrade.as_ref().and_then(|upgrade| upgrade.paused.as_deref());
    // A newer release starts an automatic upgrade even after failures, unless a pause was requested.
    let can_pause =
        if group.upgrade_rules.automatic { paused != Some("requested") } else { group.upgrade.is_some() && paused.is_none() };
    let section = Section::new("upgrade", "Upgrade")
        .button_if(paused.is_some(), RESUME.on(group.id).primary())
        .button_if(can_pause, PAUSE.on(group.id))
        .button_if(context.can(Permission::ReleaseRead), UPGRADE.on(group.id));
    match &group.upgrade {
        Some(upgrade) => with_progress(section.facts(facts(context, upgrade).await), group.devices.into(), upgrade),
        None => section.text(Cell::muted("No upgrade yet.")),
    }
}

pub(super) fn state(upgrade: &GroupUpgrade) -> Cell {
    match upgrade.paused.as_deref() {
        Some("failures") => Cell::status(Tone::Bad, "Paused after failures"),
        Some(_) => Cell::status(Tone::Neutral, "Paused"),
        None if upgrade.completed_at.is_some() => Cell::status(Tone::Good, "Complete"),
        None => Cell::status(Tone::Busy, "Upgrading"),
    }
}

async fn facts(context: &Context, upgrade: &GroupUpgrade) -> Facts {
    let wave = match (upgrade.wave_percent, upgrade.test_device) {
        (Some(percent), _) => Cell::text(format!("{}: {percent} % of the devices", upgrade.wave)),
        (None, Some(id)) => Cell::text("Test device").and(context.names("device", "devices", vec![id]).await.link(id)),
        (None, None) => Cell::text("Test device: the first one that checks in"),
    };
    let wait = upgrade.waiting_on.as_ref().filter(|wait| wait.code != "paused");
    Facts::new()
        .fact("Release", Cell::object("release", upgrade.release, &upgrade.version))
        .fact("State", state(upgrade))
        .fact("Wave", wave.and(Cell::muted("since")).and(Cell::time(&upgrade.wave_since)))
        .fact("Next", wait.map(|wait| Cell::text(sentence(&wait.reason)).line(Cell::prose(&wait.remedy))))
        .fact("Earliest end", upgrade.earliest_end.as_deref().map(Cell::time))
        .fact("Completed", upgrade.completed_at.as_deref().map(Cell::time))
}

fn with_progress(section: Section, devices: u64, upgrade: &GroupUpgrade) -> Section {
    let (upgraded, failed) = (u64::from(upgrade.upgraded), u64::from(upgrade.failed));
    let reached = upgraded + upgrade.upgrading + failed;
    // Devices can leave the group after their upgrade.
    let total = devices.max(reached);
    let rows = [
        ("Upgraded", Tone::Good, upgraded),
        ("Upgrading", Tone::Busy, upgrade.upgrading),
        ("Failed", Tone::Bad, failed),
        ("Waiting or up to date", Tone::Neutral, total - reached),
    ];
    let bars = rows.map(|(label, tone, count)| (label.into(), Bar::of_total(total).part(tone, count), Cell::number(count)));
    let table = Table::of(&rows, |(_, tone, _)| tone.class())
        .column("State", |(label, ..)| *label)
        .column("Devices", |(.., count)| Cell::number(*count))
        .numeric();
    section.chart(bars.into(), table)
}

async fn start(context: &Context) -> Result<Dialog> {
    let group = read(context).await?;
    let releases: Vec<Release> = context.all("releases", "withdrawn=false").await?;
    if releases.is_empty() {
        return Err(Error::not_possible("The cluster has no release. Add one in Upgrades > Releases."));
    }
    let choices = releases.into_iter().rev().map(|release| Choice::new(release.id.to_string(), release.version)).collect();
    let release = Field::choice("/release", "Release", choices).refused_as(&["release_not_for_devices", "release_expired"]);
    Ok(dialog("Upgrade the devices of", Method::POST, &group, "/upgrade")
        .description("A test device is upgraded first, then the others in waves.")
        .field(release.required().positional())
        .field(test_device_field(context, &group).await?.placeholder("First to check in").option("--test-device")))
}

async fn test_device_field(context: &Context, group: &DeviceGroup) -> Result<Field> {
    if group.devices > DEVICE_CHOICES_MAX {
        return Ok(Field::number("/test_device", "Test device").help("The ID on the page of the device."));
    }
    let devices: Vec<Device> = context.all("devices", &format!("device_group={}", group.id)).await?;
    Ok(Field::choice(
        "/test_device",
        "Test device",
        devices.into_iter().map(|device| Choice::new(device.id, device.name)).collect(),
    ))
}

async fn pause(context: &Context) -> Result<Dialog> {
    let group = read(context).await?;
    let effect = match group.upgrade {
        Some(_) => "No further device begins to upgrade. Devices that are upgrading complete it.",
        None => "No upgrade has started yet, so this switches automatic upgrades off.",
    };
    Ok(dialog("Pause the upgrade of", Method::POST, &group, "/pause").description(effect))
}

async fn resume(context: &Context) -> Result<Dialog> {
    Ok(dialog("Resume the upgrade of", Method::POST, &read(context).await?, "/resume")
        .description("The failure rate is reset, and failed devices try again."))
}
