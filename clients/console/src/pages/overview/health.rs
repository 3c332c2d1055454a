//! The reasons for the health of the cluster, its quorum, and the size of the fleet.

use bursar_domain::Permission;
use bursar_wire::status::{Counts, Grade, Status};

use crate::{
    context::Context,
    pages::authority::raft::{fault_tolerance, with_checks},
    view::{Cell, Facts, Section, Tone, count, display_number},
};

pub(super) fn section(context: &Context, status: &Status) -> Section {
    let unknown = status.unobserved_reason.as_ref().filter(|_| status.health == Grade::Unknown);
    let section = with_checks(Section::untitled("health"), status);
    section.notice(Tone::Neutral, unknown.map(|reason| format!("The health is unknown: {reason}"))).facts(facts(context, status))
}

fn facts(context: &Context, status: &Status) -> Facts {
    let counts = &status.counts;
    let link = |permission, path: &str, number, noun| {
        Cell::from((number > 0 && context.can(permission)).then(|| Cell::link(path, count(number, noun))))
    };
    let authority = link(Permission::ClusterRead, "/authority", counts.authority_nodes, "node")
        .and(context.has_quorum.then(|| Cell::muted(fault_tolerance(&status.fault_tolerance))))
        .and((!context.has_quorum).then(|| Cell::status(Tone::Bad, "No quorum")));
    let servers = link(Permission::ServerRead, "/storage/servers", counts.servers, "server")
        .and(some(counts.servers_offline, Tone::Offline, "offline"))
        .and(some(counts.servers_in_maintenance, Tone::Neutral, "in maintenance"));
    let store_points = link(Permission::StorePointRead, "/storage/store-points", counts.store_points, "store point").and(some(
        counts.store_points_offline,
        Tone::Offline,
        "offline",
    ));
    let destinations = link(Permission::DestinationRead, "/storage/destinations", counts.destinations, "destination");
    Facts::new()
        .fact("Authority", authority)
        .fact("Storage", Cell::lines([destinations, servers, store_points]))
        .fact("Alerts", link(Permission::AlertRead, "/alerts", counts.alerts_open, "active alert").and(alerts(counts)))
}

fn alerts(counts: &Counts) -> Cell {
    some(counts.alerts_critical, Tone::Bad, "critical").and(some(counts.alerts_warning, Tone::Warning, "warning")).and(some(
        counts.alerts_acknowledged,
        Tone::Warning,
        "acknowledged, still firing",
    ))
}

/// The number of objects in a state, unless it is 0.
fn some(number: u64, tone: Tone, state: &str) -> Cell {
    (number > 0).then(|| Cell::status(tone, format!("{} {state}", display_number(number)))).into()
}
