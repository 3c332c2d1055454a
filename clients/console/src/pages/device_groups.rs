//! Devices > Groups.

mod enrollment;
mod rules;
mod upgrade;

use bursar_domain::Permission;
use bursar_wire::device_groups::DeviceGroup;
use hyper::Method;

use self::{
    enrollment::CREATE_ENROLLMENT,
    upgrade::{PAUSE, RESUME, UPGRADE},
};
use super::{devices, repositories};
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::Result,
    list::List,
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Row, Section, Table},
};

const LIST: &str = "/devices/groups";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::DeviceRead)
            .with_past()
            .covers(&[("list_device_groups", "device-group list")]),
        Route::new("/devices/groups/{id}", |context| Box::pin(show(context)))
            .needs(Permission::DeviceRead)
            .with_past()
            .shows("device_group")
            .covers(&[("read_device_group", "device-group show"), ("read_backup_policy", "device-group backup-policy")]),
    ],
    actions: &[&ADD, &EDIT, &CREATE_ENROLLMENT, &UPGRADE, &PAUSE, &RESUME, &REMOVE],
};

const ADD: Action = Action::new("add-device-group", "Add group", |context| Box::pin(add(context)))
    .needs(Permission::DeviceGroupEdit)
    .covers(&[("create_device_group", "device-group add")]);
const EDIT: Action = Action::new("edit-device-group", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::DeviceGroupEdit)
    .covers(&[("edit_device_group", "device-group edit")]);
const REMOVE: Action = Action::new("remove-device-group", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::DeviceGroupEdit)
    .covers(&[("remove_device_group", "device-group remove")]);

async fn list(context: &Context) -> Result<Page> {
    let (groups, controls) = context.list::<DeviceGroup>(List::of("device-groups").search("name").sorted_by("name")).await?;
    let table = Table::of(&groups, |group| group.id)
        .column("Name", |group| Cell::object("device_group", group.id, &group.name))
        .sorts("name")
        .column("Devices", |group| Cell::number(group.devices.into()))
        .numeric()
        .column("Upgrade", |group| group.upgrade.as_ref().map(|last| upgrade::state(last).and(Cell::muted(&last.version))))
        .column("Upgraded", |group| group.upgrade.as_ref().map(|last| Cell::number(last.upgraded.into())))
        .numeric()
        .column("Automatic", |group| Cell::yes_or_no(group.upgrade_rules.automatic))
        .minor()
        .controls(controls)
        .when_empty("No groups yet.")
        .suggests(&ADD, "Add one to enroll devices.");
    Ok(Page::new("Device groups").button(ADD.button().primary()).section(Section::untitled("groups").table(table)))
}

/// The unfinished upgrades of devices, for the overview.
pub(super) async fn upgrading(context: &Context) -> Result<Vec<Row>> {
    let row = |group: &DeviceGroup| {
        let running = group.upgrade.as_ref().filter(|upgrade| upgrade.completed_at.is_none())?;
        let title = Cell::object("device_group", group.id, &group.name).and(Cell::muted(format!("to {}", running.version)));
        Some((title, upgrade::state(running).and(super::moves::progress(running.upgraded.into(), group.devices.into()))))
    };
    Ok(context.first(Permission::DeviceRead, "device-groups", "").await?.iter().filter_map(row).collect())
}

async fn show(context: &Context) -> Result<Page> {
    let group = read(context).await?;
    let facts = Facts::new()
        .id(group.id)
        .fact("Devices", Cell::number(group.devices.into()))
        .fact("Enrollment", if group.enrollable { "With the last enrollment file" } else { "Needs an enrollment file" })
        .fact("Created", &group.created);
    Ok(Page::new(&group.name)
        .button(CREATE_ENROLLMENT.on(group.id))
        .button(EDIT.on(group.id))
        .button_if(group.devices == 0, REMOVE.on(group.id))
        .section(Section::untitled("group").facts(facts))
        .section(repositories::settings::of_group(context, group.id).await?)
        .section(upgrade::section(context, &group).await)
        .section(Section::new("rules", "Upgrade rules").facts(rules::facts(&group.upgrade_rules)))
        .section(devices::of_group(context, group.id).await?))
}

async fn add(_: &Context) -> Result<Dialog> {
    Ok(Dialog::new("Add device group", Method::POST, "device-groups", LIST)
        .description("The devices of a group enroll with the same file, and are upgraded by the same rules.")
        .field(Field::text("/name", "Name").required().positional())
        .fields(rules::fields(&rules::defaults()).map(Field::advanced))
        .adjust(rules::adjust)
        .then_open("device_group"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let group = read(context).await?;
    Ok(dialog("Edit", Method::PATCH, &group, "")
        .field(Field::text("/name", "Name").required().option("--name"))
        .fields(rules::fields(&group.upgrade_rules))
        .edits(&group)
        .adjust(rules::adjust))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, &read(context).await?, "").destructive().then_go(LIST))
}

/// The groups that the user can select in a dialog.
pub(super) async fn choices(context: &Context) -> Result<Vec<Choice>> {
    let groups: Vec<DeviceGroup> = context.all("device-groups", "").await?;
    Ok(groups.into_iter().map(|group| Choice::new(group.id, group.name)).collect())
}

async fn read(context: &Context) -> Result<DeviceGroup> {
    context.read(format!("device-groups/{}", context.id()?)).await
}

/// `suffix` follows the path of the group in the API, for example `/pause`.
fn dialog(verb: &str, method: Method, group: &DeviceGroup, suffix: &str) -> Dialog {
    let (id, title) = (group.id, format!("{verb} group “{}”", group.name));
    Dialog::new(title, method, format!("device-groups/{id}{suffix}"), format!("{LIST}/{id}")).argument(id)
}
