//! Settings > Users and roles: roles and permissions.

mod dialogs;
mod permissions;

use bursar_domain::{Permission, permission::PermissionSet};
use bursar_wire::roles::Role;

use self::dialogs::{ADD, COPY, EDIT, REMOVE};
use crate::{
    context::Context,
    dialog::Choice,
    error::{Error, Result},
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section, Table},
};

const PERMISSIONS: &str = "/settings/users/permissions";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new("/settings/users/roles/{id}", |context| Box::pin(show(context)))
            .needs(Permission::RoleRead)
            .with_past()
            .shows("role")
            .covers(&[("read_role", "role show")]),
        Route::new(PERMISSIONS, |context| Box::pin(list_permissions(context)))
            .covers(&[("list_permissions", "role permissions")]),
    ],
    actions: &[&ADD, &COPY, &EDIT, &REMOVE],
};

/// All roles, or `None` if the user may not see them.
pub(super) async fn section(context: &Context) -> Result<Option<Section>> {
    if !context.can(Permission::RoleRead) {
        return Ok(None);
    }
    let roles: Vec<Role> = context.all("roles", "").await?;
    let table = Table::of(&roles, |role| role.id)
        .column("Name", |role| Cell::object("role", role.id, &role.name))
        .column("Description", |role| &role.description)
        .wraps()
        .column("Kind", kind)
        .minor();
    Ok(Some(Section::new("roles", "Roles").button(ADD.button()).table(table).text(Cell::link(PERMISSIONS, "All permissions"))))
}

async fn show(context: &Context) -> Result<Page> {
    let role = read(context).await?;
    let facts = Facts::new()
        .id(role.id)
        .fact("Kind", kind(&role))
        .fact("Description", &role.description)
        .fact("Created", (!role.built_in).then_some(&role.created));
    let set = permission_set(&role)?;
    let included: Vec<_> = set.permissions().collect();
    let table = Table::of(&included, |permission| *permission)
        .column("Permission", |permission| Cell::code(permission.name()))
        .column("Allows", |permission| permission.description())
        .wraps()
        .column("Included by", |permission| set.including(*permission).filter(|name| *name != permission.name()).map(Cell::code))
        .when_empty("No permissions.")
        .suggests(&EDIT, "Edit the role to add some.");
    Ok(Page::new(&role.name)
        .button_if(!role.built_in, EDIT.on(role.id))
        .button(COPY.on(role.id))
        .button_if(!role.built_in, REMOVE.on(role.id))
        .section(Section::untitled("role").facts(facts))
        .section(Section::new("permissions", "Permissions").table(table)))
}

async fn list_permissions(_: &Context) -> Result<Page> {
    let table = Table::of(Permission::ALL, |permission| *permission)
        .column("Permission", |permission| Cell::code(permission.name()))
        .column("Allows", |permission| permission.description())
        .wraps()
        .column("Scope", |permission| if permission.is_fleet_wide() { "Whole fleet only" } else { "Any" });
    let nesting = Cell::prose(
        "Names nest: a role with the group `storage` also has `storage.server.add`. `*` stands for all but `credential`.",
    );
    Ok(Page::new("Permissions").section(Section::untitled("permissions").text(nesting).table(table)))
}

/// The roles that the user can select in a dialog.
pub(super) async fn choices(context: &Context) -> Result<Vec<Choice>> {
    let roles: Vec<Role> = if context.can(Permission::RoleRead) { context.all("roles", "").await? } else { Vec::new() };
    let label =
        |role: &Role| if role.full_control.is_empty() { role.name.clone() } else { format!("{} (full control)", role.name) };
    Ok(roles.iter().map(|role| Choice::new(role.id, label(role))).collect())
}

async fn read(context: &Context) -> Result<Role> {
    context.read(format!("roles/{}", context.id()?)).await
}

fn permission_set(role: &Role) -> Result<PermissionSet> {
    PermissionSet::parse("permissions", role.permissions.iter().map(String::as_str))
        .map_err(|rejection| Error::internal(format!("Cannot read the permissions of role {}: {rejection}.", role.id)))
}

fn kind(role: &Role) -> &'static str {
    if role.built_in { "Built-in" } else { "Custom" }
}
