//! The reasons for the health of the cluster, its quorum, and the size of the fleet.

use std::cmp::Reverse;

use bursar_domain::Permission;
use bursar_wire::status::{Check, Counts, FaultTolerance, Grade, Status};

use crate::{
    context::Context,
    view::{Cell, Facts, Section, Tone, count},
};

pub(super) fn section(context: &Context, status: &Status) -> Section {
    let mut checks: Vec<_> = status.checks.iter().collect();
    checks.sort_by_key(|check| Reverse(check.severity));
    let unknown = status.unobserved_reason.as_ref().filter(|_| status.health == Grade::Unknown);
    let section = checks.into_iter().fold(Section::untitled("health"), with_check);
    section.notice(Tone::Neutral, unknown.map(|reason| format!("The health is unknown: {reason}"))).facts(facts(context, status))
}

fn with_check(section: Section, check: &Check) -> Section {
    let tone = match check.severity {
        Grade::Err => Tone::Bad,
        Grade::Warn => Tone::Warning,
        Grade::Ok | Grade::Unknown => Tone::Neutral,
    };
    section.notice(tone, Cell::text(&check.summary).line(Cell::prose(&check.remedy)))
}

fn facts(context: &Context, status: &Status) -> Facts {
    let counts = &status.counts;
    let link = |permission, path: &str, number, noun| {
        Cell::from((number > 0 && context.can(permission)).then(|| Cell::link(path, count(number, noun))))
    };
    let authority = link(Permission::ClusterRead, "/authority", counts.authority_nodes, "node")
        .and(context.has_quorum.then(|| Cell::muted(quorum(status.fault_tolerance))))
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
        .fact("Alerts", link(Permission::AlertRead, "/alerts", counts.alerts_open, "open alert").and(alerts(counts)))
}

fn alerts(counts: &Counts) -> Cell {
    some(counts.alerts_critical, Tone::Bad, "critical").and(some(counts.alerts_warning, Tone::Warning, "warning"))
}

/// The number of objects in a state, unless it is 0.
fn some(number: u64, tone: Tone, state: &str) -> Cell {
    (number > 0).then(|| Cell::status(tone, format!("{number} {state}"))).into()
}

fn quorum(tolerance: FaultTolerance) -> String {
    let FaultTolerance { voters, quorum, failures_tolerated, voters_reachable } = tolerance;
    let tolerated = match voters_reachable.map_or(failures_tolerated, |reachable| reachable.saturating_sub(quorum)) {
        0 => "no failure".to_owned(),
        failures => count(failures.into(), "failure"),
    };
    let needed = format!("{quorum} of {} needed", count(voters.into(), "voter"));
    match voters_reachable {
        Some(reachable) => format!("{needed}, {reachable} reachable; tolerates {tolerated}"),
        None => format!("{needed}; tolerates {tolerated} if all are reachable"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tolerance_counts_only_reachable_voters() {
        let text = |reachable| quorum(FaultTolerance::of(3, reachable));
        assert_eq!(text(Some(3)), "2 of 3 voters needed, 3 reachable; tolerates 1 failure");
        assert_eq!(text(Some(2)), "2 of 3 voters needed, 2 reachable; tolerates no failure");
        assert_eq!(text(None), "2 of 3 voters needed; tolerates 1 failure if all are reachable");
    }
}
