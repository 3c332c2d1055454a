//! Why a user has a permission, or not.

use bursar_domain::Permission;
use bursar_wire::{FieldError, access::Explanation};
use maud::{Markup, html};

use super::LIST;
use crate::{
    context::Context,
    error::Result,
    pages::grants::{self, GrantRef, Scope},
    url::Url,
    view::{Cell, Page, Section, Table, Tone},
};

/// The link to the page. The API explains only the present, and only with a quorum.
pub(crate) fn link(context: &Context, user: u64, label: &str) -> Option<Cell> {
    (!context.is_read_only()).then(|| Cell::link(format!("{LIST}/{user}/explain"), label))
}

pub(super) async fn page(context: &Context) -> Result<Page> {
    let id = context.id()?;
    let user = match context.caller.user.as_ref().filter(|own| own.id == id) {
        Some(own) => own.clone(),
        None => super::read(context).await?,
    };
    let page = Page::new(format!("Explain a permission of “{}”", user.name));
    if !context.has_quorum {
        return Ok(page.section(Section::untitled("question").text("Explanations need a quorum.")));
    }
    let page = page.section(Section::untitled("question").markup(form(context, &grants::scopes(context).await?)));
    let Some(permission) = context.parameter("permission") else { return Ok(page) };
    Ok(page.section(answer(&explain(context, id, permission).await?)))
}

async fn explain(context: &Context, user: u64, permission: &str) -> Result<Explanation> {
    let scope = Scope::parse(context.parameter("scope").unwrap_or_default());
    let scope = scope.ok_or_else(|| FieldError::new("?scope", "must be a site or a destination, as in site:3"))?;
    let url = Url::new(format!("users/{user}/explain")).with("permission", permission);
    context.get(url.with_optional("site", scope.site()).with_optional("destination", scope.destination())).await
}

fn form(context: &Context, scopes: &[(String, String)]) -> Markup {
    let option = |name: &str, value: &str, label: &str| {
        html! { option value=(value) selected[context.parameter(name) == Some(value)] { (label) } }
    };
    html! {
        form.dialog #question-form {
            div.field {
                label for="permission" { "Permission" }
                select #permission name="permission" {
                    @for permission in Permission::ALL {
                        (option("permission", permission.name(), &format!("{permission}: {}", permission.description())))
                    }
                }
            }
            div.field {
                label for="scope" { "Scope" }
                select #scope name="scope" {
                    (option("scope", "", grants::FLEET))
                    @for (scope, label) in scopes { (option("scope", scope, label)) }
                }
            }
            div.actions { button.primary { "Explain" } }
        }
    }
}

fn answer(explanation: &Explanation) -> Section {
    let (tone, title) = if explanation.allowed { (Tone::Good, "Allowed") } else { (Tone::Neutral, "Not allowed") };
    let table = Table::of(&explanation.grants, |row| GrantRef::of(&row.grant))
        .column("Role", |row| &row.grant.role)
        .column("Scope", |row| grants::scope(&row.grant))
        .column("Included by", |row| row.included_by.as_ref().map(Cell::code))
        .column("Applies there", |row| Cell::yes_or_no(row.applies))
        .when_empty("No roles.");
    Section::new("explanation", title).notice(tone, &explanation.reason).table(table)
}
