//! Settings > Users and roles.

mod dialogs;
pub(super) mod explain;

use bursar_domain::Permission;
use bursar_wire::users::User;

use self::dialogs::{ADD, DISABLE, EDIT, ENABLE, GRANT, REMOVE, REMOVE_SECOND_FACTOR, REVOKE, SET_PASSWORD};
use super::{
    grants::{self, GrantRef},
    roles, tokens,
};
use crate::{
    context::Context,
    error::Result,
    list::List,
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone, with_capital},
};

pub(super) const LIST: &str = "/settings/users";

const VIEWS: &[(&str, &str)] = &[("All", ""), ("Disabled", "enabled=false"), ("Removed", "present=false")];

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::UserRead)
            .with_past()
            .covers(&[("list_users", "user list"), ("list_roles", "role list")]),
        Route::new("/settings/users/{id}", |context| Box::pin(show(context)))
            .needs(Permission::UserRead)
            .with_past()
            .shows("user")
            .covers(&[("read_user", "user show")]),
        // Users need no permission to explain their own.
        Route::new("/settings/users/{id}/explain", |context| Box::pin(explain::page(context)))
            .covers(&[("explain_permission", "user explain")]),
    ],
    actions: &[&ADD, &EDIT, &SET_PASSWORD, &ENABLE, &DISABLE, &GRANT, &REVOKE, &REMOVE, &REMOVE_SECOND_FACTOR],
};

async fn list(context: &Context) -> Result<Page> {
    let (users, controls) = context.list::<User>(List::of("users").search("name").views(VIEWS).sorted_by("name")).await?;
    let table = Table::of(&users, |user| user.id)
        .column("Name", |user| Cell::object("user", user.id, &user.name))
        .sorts("name")
        .column("State", |user| state(user, context))
        .column("Roles", |user| grants::lines(&user.grants))
        .column("Sign-in", sign_in_method)
        .minor()
        .column("E-mail", |user| user.email.as_ref())
        .minor()
        .controls(controls)
        .when_empty("No users yet.")
        .suggests(&ADD, "Add one for each person.");
    Ok(Page::new("Users and roles")
        .section(Section::new("users", "Users").button(ADD.button().primary()).table(table))
        .optional_section(roles::section(context).await?))
}

async fn show(context: &Context) -> Result<Page> {
    let user = read(context).await?;
    let external = user.external.as_ref();
    let facts = Facts::new()
        .id(user.id)
        .fact("E-mail", user.email.as_ref())
        .fact("Second factor", user.second_factor.map(|factor| with_capital(&factor.to_string())))
        .fact("Identity provider", external.map(|external| &external.provider))
        .fact("Subject", external.map(|external| Cell::code(&external.subject)))
        .fact("Groups", external.map(|external| Cell::lines(external.groups.iter().map(Cell::text))))
        .fact("Confirmed until", external.and_then(|external| external.confirmed_until.as_deref()).map(Cell::time))
        .fact("Created", &user.created);
    let page = Page::new(&user.name).state(state(&user, context)).section(Section::untitled("user").facts(facts));
    if !user.present {
        return Ok(page);
    }
    Ok(page
        .button(EDIT.on(user.id))
        .button_if(external.is_none(), SET_PASSWORD.on(user.id))
        .button_if(user.second_factor.is_some(), REMOVE_SECOND_FACTOR.on(user.id))
        .button(if user.enabled { DISABLE.on(user.id) } else { ENABLE.on(user.id) })
        .button(REMOVE.on(user.id))
        .section(granted_roles(context, &user))
        .optional_section(tokens::of_user(context, user.id).await?))
}

fn granted_roles(context: &Context, user: &User) -> Section {
    let table = Table::of(&user.grants, GrantRef::of)
        .column("Role", |grant| &grant.role)
        .column("Scope", grants::scope)
        .when_empty("No roles.");
    // The groups decide the roles of the others.
    let is_local = user.external.is_none();
    let table = match is_local {
        true => (table.buttons(|grant| vec![REVOKE.on(user.id).with("grant", GrantRef::of(grant))]))
            .suggests(&GRANT, "Grant one to give the user permissions."),
        false => table,
    };
    Section::new("roles", "Roles")
        .button_if(is_local && context.can(Permission::RoleRead), GRANT.on(user.id))
        .table(table)
        .text(explain::link(context, user.id, "Explain a permission"))
}

async fn read(context: &Context) -> Result<User> {
    context.read(format!("users/{}", context.id()?)).await
}

fn sign_in_method(user: &User) -> Option<Cell> {
    match user {
        User { external: Some(external), .. } => Some((&external.provider).into()),
        User { second_factor: Some(_), .. } => Some(Cell::text("Password and second factor")),
        _ => user.has_password.then(|| Cell::text("Password")),
    }
}

fn state(user: &User, context: &Context) -> Cell {
    // Both times are in UTC and have the same format.
    let is_confirmed = |until: &String| *until > context.now.to_string();
    match user {
        User { present: false, .. } => Cell::status(Tone::Neutral, "Removed"),
        User { enabled: false, .. } => Cell::status(Tone::Neutral, "Disabled"),
        User { external: Some(external), .. } => match external.confirmed_until.as_ref().is_some_and(is_confirmed) {
            true => Cell::status(Tone::Good, "Enabled"),
            false => Cell::status(Tone::Neutral, "Not confirmed"),
        },
        User { has_password: false, .. } => Cell::status(Tone::Neutral, "No password"),
        _ => Cell::status(Tone::Good, "Enabled"),
    }
}
