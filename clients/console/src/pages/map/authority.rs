//! A site on the map: its authority nodes, and their round trips to other sites.

use std::collections::BTreeMap;

use bursar_wire::{
    cluster::MemberIntent,
    objects::NamedObject,
    status::{MemberStatus, SiteTolerance, Status},
};

use crate::{
    context::Context,
    pages::authority,
    view::{Cell, map::Row},
};

/// `id` is `None` for the nodes that have no site. `named` is the site as its destinations name it.
pub(super) fn site(context: &Context, id: Option<u64>, named: Option<&NamedObject>) -> Row {
    let status = context.status.as_ref();
    let name = match (id, named.and_then(|site| site.name.clone())) {
        (Some(id), Some(name)) => Cell::object("site", id, name),
        (Some(id), None) => Cell::text(status.map_or_else(|| format!("site {id}"), |status| label(status, id))),
        (None, _) => Cell::text("Authority nodes without a site"),
    };
    let nodes = status.iter().flat_map(|status| &status.members).filter(|member| member.site == id);
    Row::Site {
        name,
        summary: status.map(|status| round_trips(status, id)).unwrap_or_default(),
        nodes: nodes.map(|member| node(context, member)).collect(),
    }
}

fn label(status: &Status, site: u64) -> String {
    status.sites.iter().find(|row| row.site == site).map_or_else(|| format!("site {site}"), SiteTolerance::label)
}

fn node(context: &Context, member: &MemberStatus) -> Cell {
    let link = authority::link(member.id, member.name.as_ref());
    let is_leader = context.has_quorum && context.leader == Some(member.id);
    let is_reachable = member.observed.as_ref().is_some_and(|observed| observed.reachable);
    let works = is_reachable && member.intent == MemberIntent::Voting && member.stall.is_none();
    link.and((!works).then(|| authority::state(context, member.id, member.intent))).and(is_leader.then(|| Cell::muted("leader")))
}

/// The longest from a node of the site to each site.
fn round_trips(status: &Status, from: Option<u64>) -> Cell {
    let mut longest = BTreeMap::new();
    for trip in status.members.iter().filter(|member| member.site == from).flat_map(|member| &member.round_trips) {
        let Some(other) = status.members.iter().find(|member| member.id == trip.to) else { continue };
        let ms = longest.entry(other.site).or_insert(0);
        *ms = trip.ms.max(*ms);
    }
    let text = |(to, ms): (Option<u64>, u64)| {
        let time = if ms == 0 { "under 1 ms".to_owned() } else { format!("{ms} ms") };
        match to {
            _ if to == from => format!("{time} between them"),
            Some(site) => format!("{time} to {}", label(status, site)),
            None => format!("{time} to nodes without a site"),
        }
    };
    longest.into_iter().map(text).map(Cell::muted).fold(Cell::default(), Cell::and)
}
