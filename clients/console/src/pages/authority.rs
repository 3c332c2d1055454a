//! Authority: the members of the cluster, and their quorum.

mod activity;
mod dialogs;
pub(super) mod raft;

use bursar_domain::Permission;
use bursar_wire::{
    cluster::{Member, MemberIntent},
    status::{MemberObserved, Status},
};

use super::invitations;
use crate::{
    context::{Context, Names},
    error::Result,
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone, capitalized},
};
use dialogs::{EDIT, LEADER_SITES, REMOVE, TRANSFER_LEADERSHIP};

pub(super) const PAGE: &str = "/authority";
/// The members in the API.
pub(super) const MEMBERS: &str = "cluster/members";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(PAGE, |context| Box::pin(list(context))).needs(Permission::ClusterRead).with_past().covers(&[
            ("list_members", "cluster members"),
            ("list_invitations", "cluster invitations"),
            ("read_activity", ""),
        ]),
        Route::new("/authority/members/{id}", |context| Box::pin(show(context)))
            .needs(Permission::ClusterRead)
            .with_past()
            .shows("authority_node")
            .covers(&[("read_member", "")]),
    ],
    actions: &[&EDIT, &REMOVE, &TRANSFER_LEADERSHIP, &LEADER_SITES],
};

async fn list(context: &Context) -> Result<Page> {
    let members: Vec<Member> = context.all(MEMBERS, "").await?;
    let (former, members): (Vec<_>, Vec<_>) = members.into_iter().partition(|member| member.intent == MemberIntent::Removed);
    let sites = context.names("site", "sites", members.iter().filter_map(|member| member.site).collect()).await;
    let status = current_status(context);
    let has_other_voters = status.is_some_and(|status| status.fault_tolerance.voters > 1);
    Ok(Page::new("Authority")
        .button(invitations::INVITE.button().primary())
        .button_if(has_other_voters, TRANSFER_LEADERSHIP.button())
        .button_if(status.is_some_and(|status| status.sites.len() > 1), LEADER_SITES.button())
        .optional_section(status.map(|status| raft::quorum(status, context.has_quorum)))
        .section(members_section(context, &members, &sites))
        .optional_section(status.and_then(raft::replication_lag))
        .optional_section(activity::section(context).await?)
        .optional_section(status.map(raft::this_node))
        .section(invitations::section(context).await?)
        .optional_section((!former.is_empty()).then(|| former_section(&former))))
}

fn members_section(context: &Context, members: &[Member], sites: &Names) -> Section {
    let table = Table::of(members, |member| member.id)
        .column("Member", |member| link(member.id, member.name.as_ref()))
        .column("State", |member| state(context, member.id, member.intent))
        .column("Role", role)
        .column("API address", |member| Cell::code(&member.api_address))
        .column("Site", |member| member.site.map(|site| sites.link(site)))
        .minor()
        .column("Version", |member| &member.version)
        .minor();
    Section::new("members", "Members").table(table)
}

fn former_section(members: &[Member]) -> Section {
    let table = Table::of(members, |member| member.id)
        .column("Member", |member| link(member.id, member.name.as_ref()))
        .column("API address", |member| Cell::code(&member.api_address))
        .column("Removed", |member| Cell::time(&member.changed.at));
    Section::new("former-members", "Former members").table(table)
}

async fn show(context: &Context) -> Result<Page> {
    let member = read(context).await?;
    let id = member.id;
    let sites = context.names("site", "sites", member.site.into_iter().collect()).await;
    let facts = Facts::new()
        .id(id)
        .fact("Role", role(&member))
        .fact("Operation", member.operation.map(|id| Cell::object("operation", id, format!("Operation {id}"))))
        .fact("Replication lag", observed(context, id).and_then(|observed| observed.lag_entries).map(raft::entries))
        .fact("Site", member.site.map(|site| sites.link(site)))
        .fact("API address", Cell::code(&member.api_address))
        .fact("Peer address", Cell::code(&member.peer_address))
        .fact("Control address", Cell::code(&member.control_address))
        .fact("Version", &member.version)
        .fact("Installed, but not running", member.installed_version.as_ref())
        .fact("Supported feature level", member.supported_level.to_string())
        .fact("Data directory ID", Cell::code(&member.store))
        .fact("Added", &member.created);
    let is_staying = matches!(member.intent, MemberIntent::Joining | MemberIntent::Voting);
    let is_follower = member.intent == MemberIntent::Voting && !member.non_voting && context.leader != Some(id);
    let can_lead = is_follower && observed(context, id).is_none_or(|observed| observed.reachable);
    Ok(Page::new(format!("Authority node {}", name_or_id(&member)))
        .state(state(context, id, member.intent))
        .button_if(can_lead, TRANSFER_LEADERSHIP.on(id).labelled("Make leader"))
        .button_if(is_staying, EDIT.on(id))
        .button_if(is_staying, REMOVE.on(id))
        .section(Section::untitled("member").facts(facts)))
}

pub(super) fn link(id: u64, name: Option<&String>) -> Cell {
    Cell::object("authority_node", id, name.cloned().unwrap_or_else(|| format!("Node {id}")))
}

/// The name that a node has in the status.
pub(crate) fn name_in(status: &Status, id: u64) -> Option<&String> {
    status.members.iter().find(|member| member.id == id)?.name.as_ref()
}

/// A node in a title, after `authority node`.
fn name_or_id(member: &Member) -> String {
    member.name.as_ref().map_or_else(|| member.id.to_string(), |name| format!("“{name}”"))
}

/// The status of the cluster, unless the page shows the past.
pub(super) fn current_status(context: &Context) -> Option<&Status> {
    context.status.as_ref().filter(|_| context.as_of().is_none())
}

async fn read(context: &Context) -> Result<Member> {
    context.read(format!("{MEMBERS}/{}", context.id()?)).await
}

fn observed(context: &Context, id: u64) -> Option<&MemberObserved> {
    current_status(context)?.members.iter().find(|member| member.id == id)?.observed.as_ref()
}

fn role(member: &Member) -> Option<String> {
    member.role.map(|role| if member.non_voting { "Non-voting".to_owned() } else { capitalized(role.as_str()) })
}

pub(super) fn state(context: &Context, id: u64, intent: MemberIntent) -> Cell {
    let status = current_status(context);
    let is_this_node = status.is_some_and(|status| status.node.id == id);
    let is_reachable = observed(context, id).map(|observed| observed.reachable).or(is_this_node.then_some(true));
    let is_stalled = status.is_some_and(|status| status.members.iter().any(|row| row.id == id && row.stall.is_some()));
    match (intent, is_reachable) {
        (MemberIntent::Voting, _) if is_stalled => Cell::status(Tone::Warning, "Stalled"),
        (MemberIntent::Removed, _) => Cell::status(Tone::Neutral, "Removed"),
        (MemberIntent::Leaving, _) => Cell::status(Tone::Busy, "Leaving"),
        (MemberIntent::Joining, Some(false)) => Cell::status(Tone::Warning, "Joining").and(Cell::muted("unreachable")),
        (MemberIntent::Joining, _) => Cell::status(Tone::Busy, "Joining"),
        (MemberIntent::Voting, Some(true)) => Cell::status(Tone::Good, "Reachable"),
        (MemberIntent::Voting, Some(false)) => Cell::status(Tone::Offline, "Unreachable"),
        (MemberIntent::Voting, None) => Cell::status(Tone::Neutral, if status.is_some() { "Unknown" } else { "Voting" }),
    }
}
