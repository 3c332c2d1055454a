//! The dialogs for members and for the leadership.

use bursar_domain::Permission;
use bursar_wire::cluster::{LeaderSites, Member};
use hyper::Method;
use maud::{Markup, html};
use serde_json::{Value, json};

use super::{MEMBERS, PAGE, read};
use crate::{
    context::Context,
    dialog::{Change, Dialog, Field},
    error::Result,
    pages::sites,
    routes::Action,
};

pub(super) const EDIT: Action = Action::new("edit-member", "Edit", |context| Box::pin(edit(context)))
    .needs(Permission::ClusterMemberEdit)
    .covers(&[("edit_member", "cluster edit")]);
pub(super) const REMOVE: Action = Action::new("remove-member", "Remove", |context| Box::pin(remove(context)))
    .needs(Permission::ClusterMemberRemove)
    .covers(&[("remove_member", "cluster remove")]);
pub(super) const TRANSFER_LEADERSHIP: Action =
    Action::new("transfer-leadership", "Transfer leadership", |context| Box::pin(transfer_leadership(context)))
        .needs(Permission::ClusterMemberEdit)
        .covers(&[("transfer_leadership", "cluster transfer-leadership")]);

pub(super) const LEADER_SITES: Action = Action::new("leader-sites", "Prefer sites", |context| Box::pin(leader_sites(context)))
    .needs(Permission::ClusterMemberEdit)
    .covers(&[("set_leader_sites", "cluster leader-sites"), ("read_leader_sites", "")]);

async fn leader_sites(context: &Context) -> Result<Dialog> {
    let current: LeaderSites = context.read("cluster/leader-sites").await?;
    // The order of the choices is the order of preference, so the current ones come first.
    let position = |id: &Value| current.sites.iter().position(|site| *id == site.id).unwrap_or(usize::MAX);
    let mut choices = sites::choices(context).await?;
    choices.sort_by_key(|choice| position(&choice.value));
    let field = Field::choices("/sites", "Preferred sites", choices)
        .initial(current.sites.iter().map(|site| site.id).collect::<Vec<_>>())
        .help("The leader prefers the selected sites in this order. A site that you add comes last.")
        .arguments(|sites, command| match sites.as_array().filter(|sites| !sites.is_empty()) {
            Some(sites) => sites.iter().for_each(|site| command.words([site.to_string().as_str()])),
            None => command.words(["--remove"]),
        });
    Ok(Dialog::new("Prefer sites for the leader", Method::PUT, "cluster/leader-sites", PAGE).field(field))
}

async fn edit(context: &Context) -> Result<Dialog> {
    let member = read(context).await?;
    let site = Field::choice("/site", "Site", sites::choices(context).await?).when_empty(Value::Null, "None").option("--site");
    let name = Field::text("/name", "Name")
        .when_empty(Value::Null, "None")
        .arguments(|name, command| command.option("--name", name.as_str().unwrap_or_default()));
    Ok(dialog("Edit", Method::PATCH, &member).field(name).field(site).edits(&member))
}

async fn remove(context: &Context) -> Result<Dialog> {
    let member = read(context).await?;
    let address = &member.api_address;
    Ok(dialog("Remove", Method::DELETE, &member)
        .description(format!("The node at {address} leaves the cluster. Its data directory cannot join again."))
        .destructive()
        .then_open("operation"))
}

async fn transfer_leadership(context: &Context) -> Result<Dialog> {
    let dialog = Dialog::new("Transfer leadership", Method::POST, "cluster/transfer-leadership", PAGE)
        .description("Changes pause briefly. The transfer is not recorded in the history.")
        .preview(|context, change| Box::pin(preview_transfer(context, change)));
    Ok(match context.number("id")? {
        Some(id) => dialog.body(json!({ "to": id })).options(&["--to", &id.to_string()]),
        None => dialog.body(json!({})),
    })
}

/// The dry run checks the request, but has no events.
async fn preview_transfer(context: &Context, change: &Change) -> Result<Markup> {
    change.dry_run(context).await?;
    Ok(html! {
        p {
            @if let Some(id) = change.body["to"].as_u64() { "Authority node " (super::name_or_id(&context.read(format!("{MEMBERS}/{id}")).await?)) }
            @else { "The member with the most complete log" }
            " becomes the leader."
        }
    })
}

fn dialog(verb: &str, method: Method, member: &Member) -> Dialog {
    let id = member.id;
    Dialog::new(
        format!("{verb} authority node {}", super::name_or_id(member)),
        method,
        format!("{MEMBERS}/{id}"),
        format!("{PAGE}/members/{id}"),
    )
    .argument(id)
}
