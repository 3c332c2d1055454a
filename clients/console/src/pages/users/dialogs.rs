//! The dialogs for users and their grants.

use bursar_domain::Permission;
use bursar_wire::{access::GrantRequest, users::User};
use hyper::Method;
use serde_json::json;

use super::{LIST, read};
use crate::{
    context::Context,
    dialog::{Change, Dialog, Field},
    error::{Error, Result},
    pages::{
        account::password_field,
        grants::{self, GrantChoices, GrantRef},
    },
    routes::Action,
    view::Cell,
};

const EDITS_USER: &[(&str, &str)] = &[("edit_user", "user edit")];
const PASSWORD_FILE: &[&str] = &["--password-file", "FILE"];

pub(super) const ADD: Action = Action::new("add-user", "Add user", |context| Box::pin(add(context)))
    .needs(Permission::UserAdd)
    .covers(&[("create_user", "user add")]);
pub(super) const EDIT: Action =
    Action::new("edit-user", "Edit", |context| Box::pin(edit(context))).needs(Permission::UserEdit).covers(EDITS_USER);
pub(super) const SET_PASSWORD: Action = Action::new("set-password", "Set password", |context| Box::pin(set_password(context)))
    .needs(Permission::UserEdit)
    .covers(EDITS_USER);
pub(super) const ENABLE: Action =
    Action::new("enable-user", "Enable", |context| Box::pin(enable(context))).needs(Permission::UserEdit).covers(EDITS_USER);
pub(super) const DISABLE: Action =
    Action::new("disable-user", "Disable", |context| Box::pin(disable(context))).needs(Permission::UserEdit).covers(EDITS_USER);
pub(super) const GRANT: Action =
    Action::new("grant-role", "Grant role", |context| Box::pin(grant(context))).needs(Permission::UserEdit).covers(EDITS_USER);
pub(super) const REVOKE: Action =
    Action::new("revoke-role", "Revoke", |context| Box::pin(revoke(context))).needs(Permission::UserEdit).covers(EDITS_USER);
pub(super) const REMOVE: Action = Action::new("remove-user", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::UserRemove)
    .covers(&[("remove_user", "user remove")]);
pub(super) const REMOVE_SECOND_FACTOR: Action =
    Action::new("remove-second-factor", "Remove second factor", |context| Box::pin(remove_second_factor(context)))
        .needs(Permission::UserEdit)
        .covers(&[("remove_second_factor", "user remove-second-factor")]);

async fn add(context: &Context) -> Result<Dialog> {
    let [role, scope] = GrantChoices::read(context).await?.fields(1);
    Ok(Dialog::new("Add user", Method::POST, "users", LIST)
        .field(Field::text("/name", "Name").required().positional().help("The name to sign in with."))
        .field(email_field())
        .field(password_field("/password", "Password").placeholder("None: cannot sign in").fixed_arguments(PASSWORD_FILE))
        .fields([role.placeholder("None"), scope])
        .adjust(|change| {
            let grants = grants::take_entered(change)?;
            change.set("/grants", json!(grants));
            Ok(())
        })
        .then_open("user"))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let user = read(context).await?;
    Ok(dialog("Edit", Method::PATCH, &user)
        .field(Field::text("/name", "Name").required().option("--name"))
        .fields(user.external.is_none().then(|| email_field().when_empty("", "None")))
        .edits(&user))
}

async fn set_password(context: &Context) -> Result<Dialog> {
    Ok(dialog("Set the password of", Method::PATCH, &read(context).await?)
        .description("The sessions of the user end. Other tokens of the user stay valid.")
        .field(password_field("/password", "New password").required().fixed_arguments(PASSWORD_FILE)))
}

async fn enable(context: &Context) -> Result<Dialog> {
    Ok(dialog("Enable", Method::PATCH, &read(context).await?)
        .description("The user can sign in and use tokens again.")
        .body(json!({ "enabled": true }))
        .options(&["--enable"]))
}

async fn disable(context: &Context) -> Result<Dialog> {
    Ok(dialog("Disable", Method::PATCH, &read(context).await?)
        .description("A disabled user can neither sign in nor use tokens.")
        .body(json!({ "enabled": false }))
        .options(&["--disable"]))
}

async fn grant(context: &Context) -> Result<Dialog> {
    let user = read(context).await?;
    let [role, scope] = GrantChoices::read(context).await?.fields(1);
    Ok(dialog("Grant a role to", Method::PATCH, &user)
        .description("You can grant only permissions that you have.")
        .fields([role.required(), scope])
        .adjust(move |change| {
            let current = user.grants.iter().map(|grant| GrantRef::of(grant).request());
            let grants = current.chain(grants::take_entered(change)?);
            replace_grants(change, &user, grants);
            Ok(())
        }))
}

async fn revoke(context: &Context) -> Result<Dialog> {
    let user = read(context).await?;
    let wanted = context.parameter("grant").unwrap_or_default();
    let found = user.grants.iter().find(|grant| GrantRef::of(grant).to_string() == wanted);
    let grant = found.ok_or_else(|| Error::not_possible("The user does not have this role."))?;
    let revoked = GrantRef::of(grant);
    Ok(dialog("Revoke a role of", Method::PATCH, &user)
        .description(Cell::text("The user loses the role").and(grants::lines(std::slice::from_ref(grant))))
        .options(&["--revoke", wanted])
        .adjust(move |change| {
            let kept = user.grants.iter().map(GrantRef::of).filter(|grant| *grant != revoked);
            replace_grants(change, &user, kept.map(GrantRef::request));
            Ok(())
        }))
}

async fn remove(context: &Context) -> Result<Dialog> {
    Ok(dialog("Remove", Method::DELETE, &read(context).await?)
        .description("The tokens and sessions of the user are revoked. The history keeps the name.")
        .destructive()
        .then_go(LIST))
}

async fn remove_second_factor(context: &Context) -> Result<Dialog> {
    let User { id, name, .. } = read(context).await?;
    let title = format!("Remove the second factor of user “{name}”");
    Ok(Dialog::new(title, Method::POST, format!("users/{id}/remove-second-factor"), format!("{LIST}/{id}"))
        .description(
            "The user's sessions end. The password alone then signs the user in, or sets up a new second factor, so verify that the \
             user has asked for this.",
        )
        .argument(id)
        .destructive())
}

/// The request replaces all grants, so it must not undo a concurrent change.
fn replace_grants(change: &mut Change, user: &User, grants: impl Iterator<Item = GrantRequest>) {
    change.set("/grants", json!(grants.collect::<Vec<_>>()));
    change.etag = Some(user.etag.clone());
}

fn dialog(verb: &str, method: Method, user: &User) -> Dialog {
    let id = user.id;
    Dialog::new(format!("{verb} user “{}”", user.name), method, format!("users/{id}"), format!("{LIST}/{id}")).argument(id)
}

fn email_field() -> Field {
    Field::text("/email", "E-mail").option("--email")
}
