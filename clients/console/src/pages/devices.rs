//! Devices.

mod backup_days;

use bursar_domain::Permission;
use bursar_wire::{
    device_protection::DeviceDetails,
    devices::{Device, DeviceStep, DeviceUpgrade},
};
use hyper::Method;

use super::{archives, device_groups, device_protection, repositories};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    list::{Controls, List},
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone, sentence, with_capital},
};
use backup_days::Strips;

const LIST: &str = "/devices";

const VIEWS: &[(&str, &str)] = &[
    ("All", ""),
    ("Damaged", "state=damaged"),
    ("Unreachable", "state=unreachable"),
    ("Locked out", "state=locked_out"),
    ("Never backed up", "state=never_backed_up"),
    ("Overdue", "state=overdue"),
    ("Single copy", "state=single_copy"),
    ("Protected", "state=protected"),
    ("Deactivated", "deactivated=true"),
    ("Upgrading", "upgrade=offered"),
    ("Upgrade failed", "upgrade=failed"),
];

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::DeviceRead)
            .with_past()
            .covers(&[("list_devices", "device list"), ("read_backup_days", "")]),
        Route::new("/devices/{id}", |context| Box::pin(show(context)))
            .needs(Permission::DeviceRead)
            .with_past()
            .shows("device")
            .covers(&[("read_device", "device show")]),
    ],
    actions: &[&EDIT, &DEACTIVATE, &REACTIVATE, &REPLACE_SECRET, &REVOKE_SECRET, &REMOVE],
};

const EDIT: Action = Action::new("edit-device", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("edit_device", "device edit")]);
const DEACTIVATE: Action = Action::new("deactivate-device", "Deactivate", |context| Box::pin(deactivate(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("deactivate_device", "device deactivate")]);
const REACTIVATE: Action = Action::new("reactivate-device", "Reactivate", |context| Box::pin(reactivate(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("reactivate_device", "device reactivate")]);
const REPLACE_SECRET: Action =
    Action::new("replace-device-secret", "Replace secret", |context| Box::pin(replace_secret(context)))
        .needs(Permission::DeviceEdit)
        .covers(&[("replace_device_secret", "device replace-secret")]);
const REVOKE_SECRET: Action = Action::new("revoke-device-secret", "Lost or stolen", |context| Box::pin(revoke_secret(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("revoke_device_secret", "device revoke-secret")]);
const REMOVE: Action = Action::new("remove-device", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("remove_device", "device remove")]);

async fn list(context: &Context) -> Result<Page> {
    let (devices, controls) = context.list(List::of("devices").search("name").views(VIEWS).sorted_by("state")).await?;
    let strips = Strips::of(context, &devices).await?;
    Ok(Page::new("Devices")
        .button(repositories::credentials::ADD_DEVICE.button().primary())
        .section(Section::untitled("devices").table(table(&devices, Scope::Fleet, &strips, controls))))
}

pub(super) async fn of_group(context: &Context, group: u64) -> Result<Section> {
    let (devices, controls) =
        context.excerpt(List::of("devices").sorted_by("state"), &format!("device_group={group}"), LIST).await?;
    let strips = Strips::of(context, &devices).await?;
    Ok(Section::new("devices", "Devices").table(table(&devices, Scope::Group, &strips, controls)))
}

#[derive(PartialEq, Eq)]
enum Scope {
    Fleet,
    Group,
}

fn table(devices: &[DeviceDetails], scope: Scope, strips: &Strips, controls: Controls) -> Table {
    let mut table = Table::of(devices, |device| device.id)
        .column("Name", |device| Cell::object("device", device.id, &device.name))
        .sorts("name")
        .column("State", state)
        .sorts("state")
        .column("Last backup", last_backup)
        .column("Cause", |device| device.protection.as_ref().map(|protection| with_capital(protection.cause_text())))
        .wraps()
        .minor();
    if !strips.is_empty() {
        table = table.column(backup_days::HEADING, |device| strips.find(device).map(|(strip, _)| strip)).minor();
    }
    if scope == Scope::Fleet {
        table = table.column("Group", group).minor();
    }
    // Devices that only back up with restic have neither apps nor check-ins.
    if devices.iter().any(|device| !device.is_restic_only()) {
        table = table
            .column("Upgrade", |device| device.upgrade.as_ref().map(|upgrade| step(upgrade).and(Cell::muted(&upgrade.version))))
            .minor()
            .column("Apps", |device| apps(device))
            .minor()
            .column("Platform", |device| &device.platform)
            .minor()
            .column("Last check-in", |device| Cell::time(&device.last_seen))
            .minor();
    }
    table
        .controls(controls)
        .when_empty("No devices yet.")
        .suggests(
            &repositories::credentials::ADD_DEVICE,
            "Add one that backs up with restic, or enroll one with the enrollment file of a group.",
        )
        .into()
}

async fn show(context: &Context) -> Result<Page> {
    let device = read(context).await?;
    let id = device.id;
    let strips = Strips::of(context, std::slice::from_ref(&device)).await?;
    let backups = Facts::new()
        .fact("Last backup", last_backup(&device))
        .fact("Received", device.last_backup_at.as_ref().and(device.received_bytes).map(Cell::size))
        .fact(backup_days::HEADING, strips.find(&device).map(|(strip, text)| strip.and(Cell::muted(text))));
    let mut summary = Section::untitled("device");
    if let Some(protection) = device.protection.as_ref().filter(|protection| protection.cause.is_some()) {
        let advice = Cell::text(sentence(protection.cause_text())).line(protection.remedy.as_ref().map(Cell::prose));
        summary = summary.notice(device_protection::tone(protection.state), advice);
    }
    let restore_points = match archives::first_of(context, &device).await? {
        Some(archive) => repositories::restore_points::section(context, &archive).await?,
        None => None,
    };
    Ok(Page::new(&device.name)
        .state(state(&device))
        .button_if(restore_points.is_some(), repositories::credentials::RESTORE.on(id).primary())
        .button(REVOKE_SECRET.on(id))
        .section(summary.facts(backups))
        .optional_section(restore_points)
        .optional_section(archives::of_device(context, &device).await?)
        .optional_section(device.upgrade.as_ref().map(last_upgrade))
        .section(details(&device)))
}

fn details(device: &DeviceDetails) -> Section {
    let id = device.id;
    let mut facts = Facts::new().id(id).fact("Group", group(device));
    if !device.is_restic_only() {
        facts = facts
            .fact("Platform", &device.platform)
            .fact("Apps", apps(device))
            .fact("Last check-in", Cell::time(&device.last_seen).and(Cell::muted("(recorded every six hours)")))
            .fact("Secret", device.revocation.as_ref().map(|why| &why.detail));
    }
    Section::new("details", "Details")
        .button(EDIT.on(id))
        .button(if device.deactivated { REACTIVATE.on(id) } else { DEACTIVATE.on(id) })
        .button_if(!device.is_restic_only(), REPLACE_SECRET.on(id))
        .button(REMOVE.on(id))
        .facts(facts.fact("Enrolled", Cell::time(&device.created.at)).fact("GUID", Cell::code(&device.guid)))
}

fn state(device: &DeviceDetails) -> Cell {
    device.protection.as_ref().map(|protection| device_protection::status(protection.state)).into()
}

/// Backups in the format `objects` have no time.
fn last_backup(device: &DeviceDetails) -> Option<Cell> {
    device.received_bytes.map(|_| device.last_backup_at.as_deref().map_or_else(|| Cell::muted("Never"), Cell::relative_time))
}

fn group(device: &DeviceDetails) -> Cell {
    Cell::object("device_group", device.group, &device.group_name)
}

fn last_upgrade(upgrade: &DeviceUpgrade) -> Section {
    let facts = Facts::new()
        .fact("Release", Cell::object("release", upgrade.release, &upgrade.version))
        .fact("State", step(upgrade))
        .fact("Since", Cell::time(&upgrade.since))
        .fact("Reason", upgrade.failure.as_ref());
    Section::new("upgrade", "Last upgrade").facts(facts)
}

async fn edit(context: &Context) -> Result<Dialog> {
    let device = read(context).await?;
    Ok(dialog("Edit", Method::PATCH, "", &device)
        .field(Field::text("/name", "Name").required().option("--name"))
        .field(Field::choice("/group", "Group", device_groups::choices(context).await?).required().option("--group"))
        .edits(&device))
}

async fn deactivate(context: &Context) -> Result<Dialog> {
    Ok(dialog("Deactivate", Method::POST, "/deactivate", &read(context).await?).description(
        "Its archives accept no more backups. They become cold, expire, and are then deleted. Until then, they can be restored \
         and the device can be reactivated. If it is lost or stolen, also revoke its access.",
    ))
}

async fn reactivate(context: &Context) -> Result<Dialog> {
    Ok(dialog("Reactivate", Method::POST, "/reactivate", &read(context).await?)
        .description("Its cold and expired archives accept backups again, and are not deleted."))
}

async fn replace_secret(context: &Context) -> Result<Dialog> {
    Ok(dialog("Replace secret of", Method::POST, "/replace-secret", &read(context).await?)
        .submit("Replace secret")
        .description("Its secret is revoked now. The device gets a new one when it is enrolled again."))
}

async fn revoke_secret(context: &Context) -> Result<Dialog> {
    Ok(dialog("Lock out the lost or stolen", Method::POST, "/revoke-secret", &read(context).await?).submit("Revoke access").description(
        "Its secret and all its credentials are revoked: it can no longer read, add or delete backups. Its archives stay as they \
         are, and Restore gives another machine access to them.",
    ))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, "", &read(context).await?)
        .description("The device must be enrolled again to check in.")
        .destructive()
        .then_go(LIST))
}

async fn read(context: &Context) -> Result<DeviceDetails> {
    context.read(format!("devices/{}", context.id()?)).await
}

/// `route` continues the path of the device in the API.
fn dialog(verb: &str, method: Method, route: &str, device: &DeviceDetails) -> Dialog {
    let id = device.id;
    Dialog::new(format!("{verb} device “{}”", device.name), method, format!("devices/{id}{route}"), format!("{LIST}/{id}"))
        .argument(id)
}

fn apps(device: &Device) -> Cell {
    Cell::lines(device.apps.iter().map(|app| Cell::text(&app.component).and(&app.version)))
}

fn step(upgrade: &DeviceUpgrade) -> Cell {
    match upgrade.step {
        DeviceStep::Offered => Cell::status(Tone::Busy, "Upgrading"),
        DeviceStep::Upgraded => Cell::status(Tone::Good, "Upgraded"),
        DeviceStep::Failed => Cell::status(Tone::Bad, "Failed"),
    }
}
