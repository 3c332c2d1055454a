//! The dialogs for roles.

use bursar_domain::{Level, Permission};
use bursar_wire::{cluster::AgreedLevel, roles::Role};
use hyper::Method;
use serde_json::json;

use super::{choices, permission_set, permissions::PermissionEditor, read};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    pages::users::LIST,
    routes::Action,
};

pub(super) const ADD: Action = Action::new("add-role", "Add role", |context| Box::pin(add(context)))
    .needs(Permission::RoleAdd)
    .covers(&[("create_role", "role add")]);
pub(super) const COPY: Action = Action::new("copy-role", "Copy", |context| Box::pin(copy(context)))
    .needs(Permission::RoleAdd)
    .covers(&[("create_role", "role add")]);
pub(super) const EDIT: Action = Action::new("edit-role", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::RoleEdit)
    .covers(&[("edit_role", "role edit")]);
pub(super) const REMOVE: Action = Action::new("remove-role", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::RoleRemove)
    .covers(&[("remove_role", "role remove")]);

async fn add(context: &Context) -> Result<Dialog> {
    let original = Field::choice("/copy_of", "Copy of", choices(context).await?).required().option("--copy-of");
    Ok(Dialog::new("Add role", Method::POST, "roles", LIST)
        .description("A new role starts as a copy of another one. Edit its permissions afterwards.")
        .fields(new_role_fields())
        .field(original.refused_as(&["permission_missing"]))
        .then_open("role"))
}

async fn copy(context: &Context) -> Result<Dialog> {
    let role = read(context).await?;
    let editor = editor(context, &role).await?;
    Ok(Dialog::new(format!("Copy role “{}”", role.name), Method::POST, "roles", page(&role))
        .body(json!({ "copy_of": role.id }))
        .options(&["--copy-of", &role.id.to_string()])
        .fields(new_role_fields())
        .fields(editor.fields())
        .adjust(move |change| editor.adjust(change))
        .submit("Add role")
        .then_open("role"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let role = read(context).await?;
    let editor = editor(context, &role).await?;
    Ok(dialog("Edit", Method::PATCH, &role)
        .field(Field::text("/name", "Name").required().option("--name"))
        .field(Field::notes("/description", "Description").option("--description"))
        .fields(editor.fields())
        .edits(&role)
        .adjust(move |change| editor.adjust(change)))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, &read(context).await?).destructive().then_go(LIST))
}

async fn editor(context: &Context, role: &Role) -> Result<PermissionEditor> {
    let AgreedLevel { level, .. } = context.read("cluster/level").await?;
    Ok(PermissionEditor { current: permission_set(role)?, level: Level(level) })
}

fn dialog(verb: &str, method: Method, role: &Role) -> Dialog {
    Dialog::new(format!("{verb} role “{}”", role.name), method, format!("roles/{}", role.id), page(role)).argument(role.id)
}

fn page(role: &Role) -> String {
    format!("{LIST}/roles/{}", role.id)
}

fn new_role_fields() -> [Field; 2] {
    [
        Field::text("/name", "Name").required().positional(),
        Field::text("/description", "Description").placeholder("That of the copied role").option("--description"),
    ]
}
