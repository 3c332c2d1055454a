//! Devices.

mod backup_days;

use bursar_domain::Permission;
use bursar_wire::devices::{Device, DeviceStep, DeviceUpgrade};
use hyper::Method;

use super::{archives, device_groups, repositories};
use crate::{
    context::{Context, Names},
    dialog::{Dialog, Field},
    error::Result,
    list::{Controls, List},
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone},
};
use backup_days::Strips;

const LIST: &str = "/devices";

const VIEWS: &[(&str, &str)] =
    &[("All", ""), ("Upgrading", "upgrade=offered"), ("Failed", "upgrade=failed"), ("Deactivated", "deactivated=true")];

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
const REVOKE_SECRET: Action = Action::new("revoke-device-secret", "Revoke secret", |context| Box::pin(revoke_secret(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("revoke_device_secret", "device revoke-secret")]);
const REMOVE: Action = Action::new("remove-device", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("remove_device", "device remove")]);

async fn list(context: &Context) -> Result<Page> {
    let (devices, controls) = context.list::<Device>(List::of("devices").search("name").views(VIEWS).sorted_by("name")).await?;
    let (groups, strips) = (group_names(context, &devices).await, Strips::of(context, &devices).await?);
    Ok(Page::new("Devices")
        .button(repositories::credentials::ADD_DEVICE.button().primary())
        .section(Section::untitled("devices").table(table(&devices, Some(&groups), &strips, controls))))
}

pub(super) async fn of_group(context: &Context, group: u64) -> Result<Section> {
    let (devices, controls) = context.excerpt(List::of("devices"), &format!("device_group={group}"), LIST).await?;
    let strips = Strips::of(context, &devices).await?;
    Ok(Section::new("devices", "Devices").table(table(&devices, None, &strips, controls)))
}

/// Without `groups`, the table has no column for them.
fn table(devices: &[Device], groups: Option<&Names>, strips: &Strips, controls: Controls) -> Table {
    let mut table = Table::of(devices, |device| device.id)
        .column("Name", |device| Cell::object("device", device.id, &device.name))
        .sorts("name");
    if let Some(groups) = groups {
        table = table.column("Group", |device| groups.link(device.group)).minor();
    }
    if !strips.is_empty() {
        table = table.column(backup_days::HEADING, |device| strips.find(device).map(|(strip, _)| strip));
    }
    table = table
        .column("Last backup", |device| {
            device.received_bytes.map(|bytes| repositories::backup(device.last_backup_at.as_deref(), bytes))
        })
        .column("State", |device| if device.deactivated { "Deactivated" } else { "Active" })
        .minor();
    // Devices that only back up with restic have neither apps nor check-ins.
    if devices.iter().any(|device| !device.apps.is_empty() || device.received_bytes.is_none()) {
        table = table
            .column("Upgrade", |device| device.upgrade.as_ref().map(|upgrade| step(upgrade).and(Cell::muted(&upgrade.version))))
            .column("Apps", apps)
            .minor()
            .column("Platform", |device| &device.platform)
            .minor()
            .column("Last check-in", |device| Cell::time(&device.last_seen));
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
    let groups = group_names(context, std::slice::from_ref(&device)).await;
    let strips = Strips::of(context, std::slice::from_ref(&device)).await?;
    let facts = Facts::new()
        .fact(backup_days::HEADING, strips.find(&device).map(|(strip, text)| strip.and(Cell::muted(text))))
        .fact("ID", device.id.to_string())
        .fact("GUID", Cell::code(&device.guid))
        .fact("Group", groups.link(device.group))
        .fact("Platform", &device.platform)
        .fact("Apps", apps(&device))
        .fact("Last check-in", Cell::time(&device.last_seen).and(Cell::muted("(recorded every six hours)")))
        .fact("Enrolled", Cell::time(&device.created.at));
    Ok(Page::new(&device.name)
        .state(device.deactivated.then(|| Cell::status(Tone::Neutral, "Deactivated")).into())
        .button(EDIT.on(device.id))
        .button(if device.deactivated { REACTIVATE.on(device.id) } else { DEACTIVATE.on(device.id) })
        .button(REPLACE_SECRET.on(device.id))
        .button(REVOKE_SECRET.on(device.id))
        .button(REMOVE.on(device.id))
        .section(Section::untitled("device").facts(facts.fact("Secret", device.revocation.as_ref().map(|why| &why.detail))))
        .optional_section(archives::of_device(context, &device).await?)
        .optional_section(device.upgrade.as_ref().map(last_upgrade)))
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
         and the device can be reactivated.",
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
    Ok(dialog("Revoke secret of", Method::POST, "/revoke-secret", &read(context).await?).submit("Revoke secret").description(
        "The device can no longer check in, back up or enroll, and its credentials are revoked. Its archives stay as they are.",
    ))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, "", &read(context).await?)
        .description("The device must be enrolled again to check in.")
        .destructive()
        .then_go(LIST))
}

async fn read(context: &Context) -> Result<Device> {
    context.read(format!("devices/{}", context.id()?)).await
}

async fn group_names(context: &Context, devices: &[Device]) -> Names {
    context.names("device_group", "device-groups", devices.iter().map(|device| device.group).collect()).await
}

/// `route` continues the path of the device in the API.
fn dialog(verb: &str, method: Method, route: &str, device: &Device) -> Dialog {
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
