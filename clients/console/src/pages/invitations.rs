//! Authority: invitations of new members.

use bursar_domain::Permission;
use bursar_wire::{
    cluster::{INVITATION_SECONDS, Invitation, IssuedInvitation},
    invitation::JOIN_COMMAND,
    times::rfc3339,
};
use hyper::Method;
use maud::{Markup, html};
use serde_json::Value;

use super::{authority, sites};
use crate::{
    context::Context,
    dialog::{Dialog, Field},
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
    actions: &[&INVITE, &REVOKE],
};

pub(super) const INVITE: Action = Action::new("invite-member", "Invite member", |context| Box::pin(invite(context)))
    .needs(Permission::ClusterMemberInvite)
    .covers(&[("invite_member", "cluster invite")]);
const REVOKE: Action = Action::new("revoke-invitation", "Revoke", |context| Box::pin(revoke(context)))
    .needs(Permission::ClusterMemberInvite)
    .covers(&[("revoke_invitation", "cluster revoke-invitation")]);

pub(super) async fn section(context: &Context) -> Result<Section> {
    let (invitations, controls) = context.list::<Invitation>(List::of(INVITATIONS).sorted_by("-id")).await?;
    let table = Table::of(&invitations, |invitation| invitation.id)
        .column("Invitation", |invitation| Cell::object("join_token", invitation.id, title(invitation)))
        .column("State", |invitation| state(context, invitation))
        .column("Used by", |invitation| invitation.used_by.map(|node| authority::link(node, None)))
        .column("Expires", expiry)
        .column("Issued", |invitation| &invitation.created)
        .minor()
        .controls(controls)
        .when_empty("No invitations.")
        .suggests(&INVITE, "To add an authority node, invite a member.");
    Ok(Section::new("invitations", "Invitations").table(table))
}

async fn show(context: &Context) -> Result<Page> {
    let invitation = read(context).await?;
    let facts = Facts::new()
        .fact("Used by", invitation.used_by.map(|node| authority::link(node, None)))
        .fact("Expires", expiry(&invitation))
        .fact("Issued", &invitation.created);
    Ok(Page::new(title(&invitation))
        .state(state(context, &invitation))
        .button_if(invitation.used_by.is_none(), REVOKE.on(invitation.id))
        .section(Section::untitled("invitation").facts(facts)))
}

async fn invite(context: &Context) -> Result<Dialog> {
    let validity = Field::seconds("/expires_in_seconds", "Valid for")
        .initial(INVITATION_SECONDS)
        .help("From 1m to 30d.")
        .option("--expires-in");
    let choices = if context.can(Permission::SiteRead) { sites::choices(context).await? } else { Vec::new() };
    let site = (!choices.is_empty()).then(|| Field::choice("/site", "Site", choices).placeholder("None").option("--site"));
    Ok(Dialog::new("Invite member", Method::POST, authority::MEMBERS, authority::PAGE)
        .description("Issues a join token that admits one new authority node.")
        .field(validity)
        .field(Field::text("/name", "Name").option("--name"))
        .fields(site)
        .field(
            Field::switch("/non_voting", "Non-voting")
                .help("The node does not count for the quorum.")
                .advanced()
                .arguments(|is_on, command| command.words(is_on.as_bool().filter(|is_on| *is_on).map(|_| "--non-voting"))),
        )
        .then_show(join_instructions))
}

fn join_instructions(context: &Context, response: Value) -> Result<Markup> {
    let issued: IssuedInvitation = serde_json::from_value(response)?;
    Ok(html! {
        (view::secret("join token", issued.join_token.expose()))
        p {
            "On the new machine, save it in a file that only its owner can read. Then run this command before "
            (Cell::time(&issued.expires_at).render(context)) ":"
        }
        (view::copyable("command", JOIN_COMMAND))
    })
}

async fn revoke(context: &Context) -> Result<Dialog> {
    let id = read(context).await?.id;
    Ok(Dialog::new(format!("Revoke invitation {id}"), Method::DELETE, format!("{INVITATIONS}/{id}"), authority::PAGE)
        .description("Its join token is no longer accepted.")
        .argument(id)
        .destructive()
        .then_go(authority::PAGE))
}

async fn read(context: &Context) -> Result<Invitation> {
    context.read(format!("{INVITATIONS}/{}", context.id()?)).await
}

fn title(invitation: &Invitation) -> String {
    format!("Invitation {}", invitation.id)
}

fn expiry(invitation: &Invitation) -> Option<Cell> {
    invitation.used_by.is_none().then(|| Cell::time(&invitation.expires_at))
}

fn state(context: &Context, invitation: &Invitation) -> Cell {
    match invitation.used_by {
        Some(_) => Cell::status(Tone::Neutral, "Used"),
        None if context.as_of().is_none() && invitation.expires_at <= rfc3339(context.now) => {
            Cell::status(Tone::Neutral, "Expired")
        }
        None => Cell::status(Tone::Busy, "Unused"),
    }
}
