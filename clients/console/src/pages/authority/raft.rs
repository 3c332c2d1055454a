//! The sections about the Raft group. They exist only for the present.

use std::cmp::Reverse;

use bursar_wire::status::{FaultTolerance, Status};

use super::{link, name_in};
use crate::view::{Bar, Cell, Facts, Section, Table, Tone, capitalized, count, frame};

/// The smallest scale of the chart, so that a lag of a few entries does not fill its bar.
const LAG_SCALE_MIN: u64 = 100;

const NO_QUORUM: &str = "This node cannot reach a quorum, so it shows its own data. Start the members that are down, and check \
    that they can reach each other's peer address. If only this site is cut off, the others continue. Only if a majority is \
    lost permanently, see `bursar authority recover --help`.";

pub(super) fn quorum(status: &Status, has_quorum: bool) -> Section {
    let FaultTolerance { voters, quorum, voters_reachable, .. } = status.fault_tolerance;
    let facts = Facts::new()
        .fact("Voters", voters_reachable.map_or(voters.to_string(), |reachable| format!("{reachable} of {voters} reachable")))
        .fact("Quorum", format!("{} required", count(quorum.into(), "voter")))
        .fact("Fault tolerance", has_quorum.then(|| fault_tolerance(&status.fault_tolerance)))
        .fact("Site failures", status.site_failures())
        .fact(
            "Longest round trip",
            status
                .timeouts
                .filter(|timeouts| timeouts.round_trip_ms > 0)
                .map(|timeouts| format!("{} ms", timeouts.round_trip_ms)),
        )
        .fact("Last event", status.stale.as_ref().filter(|_| !has_quorum).map(|stale| Cell::time(&stale.last_event_at)));
    let section = Section::untitled("quorum").notice(Tone::Bad, (!has_quorum).then(|| Cell::prose(NO_QUORUM)));
    with_checks(section, status).facts(facts)
}

/// Adds the problems of the cluster with their remedies, the worst first.
pub(crate) fn with_checks(section: Section, status: &Status) -> Section {
    let mut checks: Vec<_> = status.checks.iter().collect();
    checks.sort_by_key(|check| Reverse(check.severity));
    checks.into_iter().fold(section, |section, check| {
        section.notice(frame::tone(check.severity), Cell::text(&check.summary).line(Cell::prose(&check.remedy)))
    })
}

pub(crate) fn fault_tolerance(tolerance: &FaultTolerance) -> String {
    match tolerance.voters_reachable.map(|reachable| reachable.saturating_sub(tolerance.quorum)) {
        _ if tolerance.failures_tolerated == 0 => "No voter may fail: tolerance needs three".to_owned(),
        Some(0) => "No further voter may fail".to_owned(),
        Some(spare) => format!("{} may fail", count(spare.into(), "voter")),
        None => format!("{} may fail, if all are reachable now", count(tolerance.failures_tolerated.into(), "voter")),
    }
}

/// `None` if the leader has no followers, or if its observations are unknown.
pub(super) fn replication_lag(status: &Status) -> Option<Section> {
    let followers = status.members.iter().filter(|member| Some(member.id) != status.leader);
    let lags: Vec<_> = followers.filter_map(|member| Some((member.id, member.observed.as_ref()?.lag_entries))).collect();
    let scale = lags.iter().map(|(_, lag)| lag.unwrap_or_default()).max()?.max(LAG_SCALE_MIN);
    let bars = lags.iter().map(|&(id, lag)| {
        let bar = Bar::of_total(scale).part(Tone::Busy, lag.unwrap_or_default());
        (link(id, name_in(status, id)), bar, lag.map_or_else(|| Cell::muted("Unknown"), entries))
    });
    let table = Table::of(&lags, |(id, _)| *id)
        .column("Member", |(id, _)| link(*id, name_in(status, *id)))
        .column("Lag in log entries", |(_, lag)| lag.map(Cell::number))
        .numeric();
    Some(Section::new("replication-lag", "Replication lag").chart(bars.collect(), table))
}

pub(super) fn entries(lag: u64) -> Cell {
    Cell::number(lag).and(if lag == 1 { "entry" } else { "entries" })
}

pub(super) fn this_node(status: &Status) -> Section {
    let node = &status.node;
    let facts = Facts::new()
        .fact("Member", link(node.id, name_in(status, node.id)))
        .fact("Raft role", capitalized(node.role.as_str()))
        .fact("Term", Cell::number(node.term))
        .fact("Last log index", node.last_log_index.map(Cell::number))
        .fact("Committed index", node.committed_index.map(Cell::number))
        .fact("Applied index", node.applied_index.map(Cell::number));
    Section::new("this-node", "This node").facts(facts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_voters_reduce_the_fault_tolerance() {
        let text = |voters, reachable| fault_tolerance(&FaultTolerance::of(voters, reachable));
        assert_eq!(text(5, Some(5)), "2 voters may fail");
        assert_eq!(text(5, Some(4)), "1 voter may fail");
        assert_eq!(text(5, Some(3)), "No further voter may fail");
        assert_eq!(text(2, Some(2)), "No voter may fail: tolerance needs three");
    }
}
