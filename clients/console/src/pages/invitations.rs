//! Authority: the join tokens of new members and storage servers.

use bursar_domain::Permission;
use bursar_wire::{
    cluster::{INVITATION_SECONDS, InvitationDetails, IssuedInvitation},
    destinations::Destination,
    invitation::{JOIN_COMMAND, SERVER_JOIN_COMMAND},
    times::rfc3339,
};
use hyper::Method;
use maud::{Markup, html};
use serde_json::Value;

use super::{authority, sites};
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::Result,
    list::List,
    routes::{Action, Area, Route},
    view::{self, Cell, Facts, Page, Section, Table, Tone},
};

/// The invitations in the API.
const INVITATIONS: &str = "cluster/invitations";

pub(super) const AREA: Area = Area {
    routes: &[Route::new("/authority/invitations/{id}", |context| Box::pin(show(context)))
        .needs(Permission::ClusterRead)
        .with_past()
        .shows("join_token")
        .covers(&[("read_invitation", "")])],
    actions: &[&INVITE, &REVOKE, &INVITE_SERVER, &REVOKE_FOR_SERVER],
};

pub(super) const INVITE: Action = Action::new("invite-member", "Invite member", |context| Box::pin(invite(context)))
    .needs(Permission::ClusterMemberInvite)
    .covers(&[("invite_member", "cluster invite")]);
const REVOKE: Action = Action::new("revoke-invitation", "Revoke", |context| Box::pin(revoke(context)))
    .needs(Permission::ClusterMemberInvite)
    .covers(&[("revoke_invitation", "cluster revoke-invitation")]);
pub(super) const INVITE_SERVER: Action =
    Action::new("invite-server", "Invite server", |context| Box::pin(invite_server(context)))
        .needs(Permission::ServerAdd)
        .covers(&[("invite_server", "server invite")]);
const REVOKE_FOR_SERVER: Action = Action::new("revoke-server-invitation", "Revoke", |context| Box::pin(revoke(context)))
    .needs(Permission::ServerAdd)
    .covers(&[("revoke_server_invitation", "server revoke-invitation")]);

pub(super) async fn section(context: &Context) -> Result<Section> {
    let (invitations, controls) = context.list::<InvitationDetails>(List::of(INVITATIONS).sorted_by("-id")).await?;
    let table = Table::of(&invitations, |details| details.invitation.id)
        .column("Invitation", |details| Cell::object("join_token", details.invitation.id, title(details)))
        .column("State", |details| state(context, details))
        .column("For", purpose)
        .column("Used by", user)
        .column("Expires", expiry)
        .column("Issued", |details| &details.invitation.created)
        .minor()
        .controls(controls)
        .when_empty("No invitations.")
        .suggests(&INVITE, "To add an authority node, invite a member.");
    Ok(Section::new("invitations", "Invitations").table(table))
}

async fn show(context: &Context) -> Result<Page> {
    let details = read(context).await?;
    let facts = Facts::new()
        .fact("For", purpose(&details))
        .fact("Used by", user(&details))
        .fact("Expires", expiry(&details))
        .fact("Issued", &details.invitation.created);
    let revoke = if details.destination.is_some() { &REVOKE_FOR_SERVER } else { &REVOKE };
    Ok(Page::new(title(&details))
        .state(state(context, &details))
        .button_if(!details.is_used(), revoke.on(details.invitation.id))
        .section(Section::untitled("invitation").facts(facts)))
}

fn validity_field() -> Field {
    Field::seconds("/expires_in_seconds", "Valid for").initial(INVITATION_SECONDS).help("From 1m to 30d.").option("--expires-in")
}

async fn invite(context: &Context) -> Result<Dialog> {
    let choices = if context.can(Permission::SiteRead) { sites::choices(context).await? } else { Vec::new() };
    let site = (!choices.is_empty()).then(|| Field::choice("/site", "Site", choices).placeholder("None").option("--site"));
    Ok(Dialog::new("Invite member", Method::POST, authority::MEMBERS, authority::PAGE)
        .description("Issues a join token that admits one new authority node.")
        .field(validity_field())
        .field(Field::text("/name", "Name").option("--name"))
        .fields(site)
        .field(
            Field::switch("/non_voting", "Non-voting")
                .help("The node does not count for the quorum.")
                .advanced()
                .arguments(|is_on, command| command.words(is_on.as_bool().filter(|is_on| *is_on).map(|_| "--non-voting"))),
        )
        .then_show(|context, response| join_instructions(context, response, JOIN_COMMAND)))
}

async fn invite_server(context: &Context) -> Result<Dialog> {
    let destinations: Vec<Destination> = context.all("destinations", "").await?;
    let choices = destinations.into_iter().map(|destination| Choice::new(destination.id, destination.name)).collect();
    let destination = Field::choice("/destination", "Destination", choices).initial(context.number("destination")?);
    Ok(Dialog::new("Invite server", Method::POST, "server-invitations", "/servers")
        .description("Issues a join token with which one machine adds itself as a storage server.")
        .field(destination.required().option("--destination"))
        .field(Field::text("/name", "Name").placeholder("The name of the machine").option("--name"))
        .field(validity_field())
        .then_show(|context, response| join_instructions(context, response, SERVER_JOIN_COMMAND)))
}

fn join_instructions(context: &Context, response: Value, command: &str) -> Result<Markup> {
    let issued: IssuedInvitation = serde_json::from_value(response)?;
    Ok(html! {
        (view::secret("join token", issued.join_token.expose()))
        p {
            "On the new machine, save it in a file that only its owner can read. Then run this command before "
            (Cell::time(&issued.expires_at).render(context)) ":"
        }
        (view::copyable("command", command))
    })
}

async fn revoke(context: &Context) -> Result<Dialog> {
    let details = read(context).await?;
    let id = details.invitation.id;
    let list = if details.destination.is_some() { "server-invitations" } else { INVITATIONS };
    Ok(Dialog::new(format!("Revoke invitation {id}"), Method::DELETE, format!("{list}/{id}"), authority::PAGE)
        .description("Its join token is no longer accepted.")
        .argument(id)
        .destructive()
        .then_go(authority::PAGE))
}

async fn read(context: &Context) -> Result<InvitationDetails> {
    context.read(format!("{INVITATIONS}/{}", context.id()?)).await
}

fn title(details: &InvitationDetails) -> String {
    format!("Invitation {}", details.invitation.id)
}

fn purpose(details: &InvitationDetails) -> String {
    details.destination.as_ref().map_or_else(|| "Authority node".to_owned(), |destination| format!("Server of {destination}"))
}

fn user(details: &InvitationDetails) -> Option<Cell> {
    let server = details.server.as_ref().map(|server| Cell::object("server", server.id, server.name.clone().unwrap_or_default()));
    server.or_else(|| details.invitation.used_by.map(|node| authority::link(node, None)))
}

fn expiry(details: &InvitationDetails) -> Option<Cell> {
    (!details.is_used()).then(|| Cell::time(&details.invitation.expires_at))
}

fn state(context: &Context, details: &InvitationDetails) -> Cell {
    if details.is_used() {
        Cell::status(Tone::Neutral, "Used")
    } else if context.as_of().is_none() && details.invitation.expires_at <= rfc3339(context.now) {
        Cell::status(Tone::Neutral, "Expired")
    } else {
        Cell::status(Tone::Busy, "Unused")
    }
}
