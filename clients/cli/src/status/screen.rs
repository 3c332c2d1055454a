//! Text output of `bursar status` and `bursar health`.

use std::fmt::Write;

use bursar_domain::text::escape_control_in_lines;
use bursar_wire::{
    backups::{BackupStatus, RecordedBackup},
    certificates::CertificateStatus,
    device_protection::{ProtectionSummary, StateCount},
    protection::ProtectionDetails,
    status::{Counts, Grade, MemberStatus, RaftTimeouts, Status},
    upgrades::{UpgradeProgress, UpgradeSummary},
    wording::counted,
};

use super::report::{MemberProbe, StatusReport};
use crate::{
    Console,
    console::Style,
    output::{Fitted, ago, fitted_table, or_dash},
};

const SITES_AT_RISK_MAX: usize = 3;
const DEVICES_MAX: usize = 3;

/// Formats the status.
pub(super) fn render(report: &StatusReport, console: &Console, width: Option<usize>) -> String {
    let status = &report.status;
    let mut text = String::new();
    let heading = |name: &str| console.styled(Style::Heading, &format!("{name:<11}"));
    // Not escaped, because it can contain colour codes. It contains no text from other machines.
    writeln!(text, "{} {}", heading("Health"), summary(status, console)).expect("writing to a String cannot fail");
    let mut line = |name: &str, value: String| {
        writeln!(text, "{} {}", heading(name), escape_control_in_lines(&value)).expect("writing to a String cannot fail");
    };
    let mut why = String::new();
    reasons(status, &mut why);
    if !why.is_empty() {
        line("", why.trim_end().replace('\n', "\n            "));
    }
    let as_of = as_of(status).map(|as_of| format!(" ({as_of})")).unwrap_or_default();
    let limited = if status.partial_counts { " (only those visible to you)" } else { "" };
    if let Some(devices) = &report.devices {
        line("Devices", StateCount::joined(&devices.states) + limited + &as_of);
        for text in exposed(devices) {
            line("", text);
        }
    }
    line("Quorum", quorum(report));
    line("Tolerates", tolerated(report));
    if let Some(sites) = status.site_failures() {
        line("Sites", sites);
    }
    line("Leader", leader(report));
    let timeouts = status.timeouts.filter(|timeouts| timeouts.round_trip_ms > 0);
    if let Some(RaftTimeouts { round_trip_ms, heartbeat_ms, election_ms }) = timeouts {
        line("Timeouts", format!("heartbeat {heartbeat_ms} ms, election {election_ms} ms; round trips up to {round_trip_ms} ms"));
    }
    line("Cluster", format!("{}, epoch {}, level {}", status.cluster, status.epoch, status.level));
    line(
        "Revision",
        if as_of.is_empty() { format!("{} at {}", status.revision, status.time) } else { status.revision.clone() + &as_of },
    );
    line("Storage", storage(status) + limited + &as_of);
    if let Some(ProtectionDetails { protection, unreachable_mirrors }) = &report.protection {
        line("Mirrors", protection.archives.described(*unreachable_mirrors) + limited + &as_of);
        let sites = protection.places.iter().filter(|at_risk| at_risk.place.kind == "site" && at_risk.totals.devices > 0);
        for (index, at_risk) in sites.enumerate().take(SITES_AT_RISK_MAX + 1) {
            let text = match index {
                SITES_AT_RISK_MAX => "more sites: bursar protection".to_owned(),
                _ => format!("if {} were lost, {}", at_risk.place, at_risk.totals),
            };
            line(if index == 0 { "At risk" } else { "" }, text);
        }
    }
    line("Alerts", alerts(&status.counts) + &as_of);
    if let Some(upgrade) = &report.upgrade {
        line("Upgrade", self::upgrade(upgrade));
    }
    for candidate in &status.candidates {
        let (version, machines) = (&candidate.version, counted(candidate.machines, "machine"));
        line(
            "Installed",
            format!("version {version} on {machines}; to run it, add its release and upgrade: bursar upgrade plan {version}"),
        );
    }
    if let Some(floor) = &status.floor {
        line("History", format!("begins after {floor}"));
    }
    if let Some(backups) = &status.backups {
        line("Authority", self::backups(backups));
    }
    if let Some(certificates) = &status.certificates {
        line("Expiry", expiry(certificates));
    }
    line("Objects", counts(status) + limited + &as_of);
    let node = &status.node;
    let recovered = if node.recovered { "" } else { ", still recovering" };
    line("Reported by", format!("authority node {}, {} in term {}{recovered}", node.id, node.role.as_str(), node.term));
    if !as_of.is_empty() {
        line("", "not confirmed by a quorum, may be outdated".to_owned());
    }
    if let Some(reason) = &status.unobserved_reason {
        line("", format!("replication lag unknown: {reason}"));
    }
    text.push('\n');
    let members = members(report, width);
    text.push_str(&members.text);
    if let Some(notice) = members.notice() {
        write!(text, "\n({notice})").expect("writing to a String cannot fail");
    }
    if timeouts.is_some() {
        write!(text, "\n\n{}", round_trips(status)).expect("writing to a String cannot fail");
    }
    text
}

/// The worst devices with their causes.
fn exposed(devices: &ProtectionSummary) -> Vec<String> {
    let listed = devices.exposed().take(DEVICES_MAX);
    let mut lines: Vec<_> =
        listed.map(|it| format!("{}: {}, because {}", it.name, it.protection.state, it.protection.cause_text())).collect();
    if devices.exposed().count() > DEVICES_MAX {
        lines.push("more: bursar device list".to_owned());
    }
    lines
}

/// The round trip from each member to each other one.
fn round_trips(status: &Status) -> String {
    let line = |first: String, cell: &dyn Fn(&MemberStatus) -> String| {
        status.members.iter().fold(format!("{first:<15}"), |line, to| format!("{line}{:>8}", cell(to)))
    };
    let row = |from: &MemberStatus| {
        let cell = |to: &MemberStatus| or_dash(from.round_trips.iter().find(|trip| trip.to == to.id).map(|trip| trip.ms));
        line(format!("from {}", from.id), &cell)
    };
    let heading = line("ROUND TRIP (ms)".to_owned(), &|to| format!("TO {}", to.id));
    [heading].into_iter().chain(status.members.iter().map(row)).collect::<Vec<_>>().join("\n")
}

fn backups(status: &BackupStatus) -> String {
    let described = |backup: &RecordedBackup| format!("{} at {}", backup.revision, backup.recorded.at);
    match (status.last.as_ref().map(described), status.last_verified.as_ref().map(described)) {
        (None, None) => "no backup of its ledger recorded; see `bursar cluster backup --help`".to_owned(),
        (last, verified) => format!("last backup of its ledger {}, last verified {}", or_dash(last), or_dash(verified)),
    }
}

fn expiry(status: &CertificateStatus) -> String {
    let expiry = format!("first certificate {}, CA {}", or_dash(status.first_expires_at.as_ref()), status.ca_expires_at);
    match status.rotating_since {
        Some(_) => format!("{expiry}; the rotation of the CA waits for {}", counted(status.with_former_ca, "machine")),
        None => expiry,
    }
}

/// Formats the health with its reasons.
pub(super) fn health(status: &Status, console: &Console) -> String {
    let mut text = format!("{}\n", summary(status, console));
    reasons(status, &mut text);
    text
}

/// The health of the authority, and the alerts. Most alerts are about storage, so they do not affect the health of the authority, but
/// they are always shown with it, even if they are acknowledged.
fn summary(status: &Status, console: &Console) -> String {
    let grade = grade(status.health, console);
    let Counts { alerts_critical: critical, alerts_warning: warning, alerts_acknowledged: acknowledged, .. } = status.counts;
    let alerts_text = match (critical, warning) {
        (0, 0) => None,
        (0, warning) => Some(console.styled(Style::Warn, &counted(warning, "warning"))),
        (critical, _) => Some(console.styled(Style::Bad, &counted(critical, "critical alert"))),
    };
    let mut summary = alerts_text.map_or_else(|| grade.clone(), |alerts| format!("authority {grade}, {alerts}"));
    if acknowledged > 0 {
        summary.push_str(&format!("; {} still firing", counted(acknowledged, "acknowledged alert")));
    }
    summary
}

fn grade(grade: Grade, console: &Console) -> String {
    let paint = match grade {
        Grade::Ok => Style::Good,
        Grade::Unknown | Grade::Warn => Style::Warn,
        Grade::Err => Style::Bad,
    };
    console.styled(paint, grade.as_str())
}

/// The checks with their remedies, by descending severity.
fn reasons(status: &Status, text: &mut String) {
    let mut checks: Vec<_> = status.checks.iter().collect();
    checks.sort_by_key(|check| std::cmp::Reverse(check.severity));
    for check in checks {
        let [summary, remedy] = [&check.summary, &check.remedy].map(|text| escape_control_in_lines(text));
        writeln!(text, "{} {summary} ({})\n    {remedy}", check.severity.as_str(), check.code)
            .expect("writing to a String cannot fail");
    }
}

fn quorum(report: &StatusReport) -> String {
    let tolerance = report.status.fault_tolerance;
    let reachable = match (tolerance.voters_reachable, report.reachable_voters()) {
        (Some(reachable), _) => format!(", {reachable} reachable"),
        (None, Some(reachable)) => format!(", {reachable} reachable from this machine"),
        (None, None) => String::new(),
    };
    format!("{} of {} voters needed{reachable}", tolerance.quorum, tolerance.voters)
}

/// How many more failures the cluster tolerates, given the voters that are reachable now.
fn tolerated(report: &StatusReport) -> String {
    let status = &report.status;
    let tolerance = status.fault_tolerance;
    let tolerated_failures = counted(tolerance.failures_tolerated.into(), "failure");
    // Members that are reachable from this machine may not reach each other, so this counts only if there is no leader.
    let too_few = report.reachable_voters().filter(|reachable| status.leader.is_none() && *reachable < tolerance.quorum);
    match tolerance.voters_reachable.or(too_few) {
        Some(reachable) if reachable < tolerance.quorum => {
            let missing = tolerance.quorum - reachable;
            let voters = counted(missing.into(), "more voter");
            format!("no failure: quorum lost, {voters} needed")
        }
        Some(reachable) if reachable < tolerance.voters => match reachable.saturating_sub(tolerance.quorum) {
            0 => "no further failure".to_owned(),
            left => format!("{} more", counted(left.into(), "failure")),
        },
        Some(_) => tolerated_failures,
        None if report.unreachable_leader().is_some() => "unknown: the leader is unreachable from this machine".to_owned(),
        None if status.leader.is_some() => format!("{tolerated_failures}, if all voters are reachable"),
        None => "unknown without a leader".to_owned(),
    }
}

fn leader(report: &StatusReport) -> String {
    let status = &report.status;
    let Some(leader) = status.leader else { return "none known".to_owned() };
    let location = status.members.iter().find(|member| member.id == leader).map(|member| match &member.name {
        Some(name) => format!(" ({name}) at {}", member.api_address),
        None => format!(" at {}", member.api_address),
    });
    let unreachable = report.unreachable_leader().map_or("", |_| ", unreachable from this machine");
    format!("authority node {leader}{}{unreachable}", location.unwrap_or_default())
}

/// The time of an outdated status. `None` if the status is confirmed by a quorum.
fn as_of(status: &Status) -> Option<String> {
    let stale = status.stale.as_ref()?;
    Some(stale.age_ms.map_or_else(|| format!("as of {}", stale.last_event_at), |age_ms| format!("as of {}", ago(age_ms))))
}

fn storage(status: &Status) -> String {
    let counts = status.counts;
    let of_them = |some: u64, how: &str| if some == 0 { String::new() } else { format!(", {some} {how}") };
    let servers = counted(counts.servers, "server")
        + &of_them(counts.servers_offline, "offline")
        + &of_them(counts.servers_in_maintenance, "in maintenance");
    let store_points = counted(counts.store_points, "store point") + &of_them(counts.store_points_offline, "offline");
    format!("{servers}; {store_points}")
}

/// The alerts: unacknowledged ones by severity, then other firing alerts, then resolved alerts that are not acknowledged.
fn alerts(counts: &Counts) -> String {
    let Counts { alerts_critical: critical, alerts_warning: warning, .. } = *counts;
    let Counts { alerts_acknowledged: acknowledged, alerts_covered: covered, .. } = *counts;
    let Counts { alerts_expected: expected, alerts_over: over, .. } = *counts;
    let parts = [
        (critical, format!("{critical} critical")),
        (warning, counted(warning, "warning")),
        (acknowledged, format!("{acknowledged} acknowledged")),
        (covered, format!("{covered} covered by another")),
        (expected, format!("{expected} expected by maintenance or an upgrade")),
        (over, format!("{over} resolved but not acknowledged")),
    ];
    let parts: Vec<_> = parts.into_iter().filter(|(count, _)| *count > 0).map(|(_, part)| part).collect();
    if parts.is_empty() { "none".to_owned() } else { format!("{}: bursar alert list", parts.join(", ")) }
}

/// An unfinished upgrade, with the command that shows what it waits for.
fn upgrade(upgrade: &UpgradeSummary) -> String {
    let UpgradeProgress { authority_nodes, servers } = upgrade.progress;
    let (done, total) = (authority_nodes.done + servers.done, authority_nodes.total + servers.total);
    let paused = if upgrade.paused.is_some() { ", paused" } else { "" };
    let (version, phase) = (&upgrade.version, upgrade.phase.as_str());
    format!("version {version} {phase}{paused}, {done} of {} done: bursar upgrade show", counted(total, "machine"))
}

fn counts(status: &Status) -> String {
    let counts = status.counts;
    let running = counted(counts.operations_running, "running operation");
    [
        counted(counts.sites, "site"),
        counted(counts.destinations, "destination"),
        format!("{running} and {} ended", counts.operations_ended),
        counted(counts.tokens, "token"),
        counted(counts.invitations, "open join token"),
    ]
    .join(", ")
}

/// The members as observed by the leader, or as probed from this machine if there is no leader.
fn members(report: &StatusReport, width: Option<usize>) -> Fitted {
    let members = &report.status.members;
    if report.probes.is_empty() {
        let heading = ["id", "role", "intent", "lag", "last response", "version", "site", "api address"];
        return fitted_table(
            &heading,
            members.iter().map(|member| row(&report.status, member, observed(member))).collect(),
            width,
            &OPTIONAL_COLUMNS,
        );
    }
    let heading = ["id", "role", "intent", "reachable", "revision", "version", "site", "api address"];
    let probed = |member: &MemberStatus| probed(report.probes.iter().find(|probe| probe.id == member.id));
    fitted_table(
        &heading,
        members.iter().map(|member| row(&report.status, member, probed(member))).collect(),
        width,
        &OPTIONAL_COLUMNS,
    )
}

/// The columns that a narrow table omits, in this order.
const OPTIONAL_COLUMNS: [&str; 4] = ["version", "site", "intent", "revision"];

fn row(status: &Status, member: &MemberStatus, [first, second]: [String; 2]) -> Vec<String> {
    let site_name = status.sites.iter().find(|site| Some(site.site) == member.site).and_then(|site| site.name.clone());
    vec![
        member.name.as_ref().map_or_else(|| member.id.to_string(), |name| format!("{} {name}", member.id)),
        or_dash(member.role.map(|role| role.as_str())),
        member.intent.described(member.non_voting).into(),
        first,
        second,
        member.version.clone(),
        site_name.unwrap_or_else(|| or_dash(member.site)),
        member.api_address.clone(),
    ]
}

/// The replication lag of a member, and its last response to the leader.
fn observed(member: &MemberStatus) -> [String; 2] {
    let Some(observed) = &member.observed else { return ["?", "?"].map(str::to_owned) };
    let last_response = match (observed.reachable, observed.last_answer_ms.map(ago)) {
        _ if member.stall.is_some() => "stalled".to_owned(),
        (true, ago) => or_dash(ago),
        (false, Some(ago)) => format!("no, {ago}"),
        (false, None) => "not in this term".to_owned(),
    };
    [or_dash(observed.lag_entries), last_response]
}

/// Whether a member is reachable from this machine, and its last applied revision.
fn probed(probe: Option<&MemberProbe>) -> [String; 2] {
    let Some(probe) = probe else { return ["?", "?"].map(str::to_owned) };
    let detail = probe.detail.as_deref().or(probe.role.map(|role| role.as_str())).unwrap_or_default();
    let reachable = match probe.reachable {
        Some(true) => format!("yes: {detail}"),
        Some(false) => format!("no: {detail}"),
        None => detail.to_owned(),
    };
    [reachable, or_dash(probe.revision.as_ref())]
}

#[cfg(test)]
mod tests {
    use std::io;

    use serde_json::json;

    use super::{super::fixture::*, *};
    use crate::console::OutputTarget;

    fn console(colored: bool) -> Console {
        Console {
            out: Box::new(io::sink()),
            err: Box::new(io::sink()),
            output_target: OutputTarget::Program,
            input: Box::new(io::empty()),
            interactive: false,
            hides_passwords: false,
            colored,
        }
    }

    #[test]
    fn healthy_cluster_matches_golden_file() {
        assert_eq!(render(&StatusReport::confirmed(three_members()), &console(false), None), golden("status_healthy.txt"));
    }

    #[test]
    fn unreachable_member_matches_golden_file() {
        let mut status = three_members();
        status.health = Grade::Warn;
        status.fault_tolerance.voters_reachable = Some(2);
        let observed = status.members[2].observed.as_mut().unwrap();
        (observed.reachable, observed.lag_entries, observed.last_answer_ms) = (false, None, Some(90_000));
        let check = json!({
            "code": "member_unreachable", "severity": "WARN", "summary": "Authority node 3 at 10.0.0.3:4283 has not answered the leader since 2031-05-17T08:28:30.000Z.",
            "remedy": "Start it there.",
        });
        status.checks.push(serde_json::from_value(check).unwrap());
        assert_eq!(render(&StatusReport::confirmed(status), &console(false), None), golden("status_member_unreachable.txt"));
    }

    #[test]
    fn status_shows_storage_alerts_beside_the_health() {
        let mut status = three_members();
        (status.counts.servers_offline, status.counts.store_points_offline) = (1, 2);
        (status.counts.alerts_open, status.counts.alerts_critical, status.counts.alerts_warning) = (4, 3, 1);
        assert_eq!(storage(&status), "2 servers, 1 offline; 3 store points, 2 offline");
        assert_eq!(alerts(&status.counts), "3 critical, 1 warning: bursar alert list");
        assert_eq!(summary(&status, &console(false)), "authority OK, 3 critical alerts");
        let styled = summary(&status, &console(true));
        assert!(styled.contains("\x1b[31m3 critical alerts\x1b[0m"), "{styled:?}");
        status.counts.alerts_critical = 0;
        assert_eq!(summary(&status, &console(false)), "authority OK, 1 warning");
    }

    #[test]
    fn acknowledged_and_resolved_alerts_are_counted_separately() {
        let mut status = three_members();
        assert_eq!(alerts(&status.counts), "none");
        (status.counts.alerts_open, status.counts.alerts_critical) = (6, 2);
        (status.counts.alerts_acknowledged, status.counts.alerts_over) = (2, 2);
        let expected = "2 critical, 2 acknowledged, 2 resolved but not acknowledged: bursar alert list";
        assert_eq!(alerts(&status.counts), expected);
        let expected = "authority OK, 2 critical alerts; 2 acknowledged alerts still firing";
        assert_eq!(summary(&status, &console(false)), expected);
        (status.counts.alerts_critical, status.counts.alerts_acknowledged) = (0, 1);
        assert_eq!(alerts(&status.counts), "1 acknowledged, 2 resolved but not acknowledged: bursar alert list");
        assert_eq!(summary(&status, &console(false)), "OK; 1 acknowledged alert still firing");
        status.counts.alerts_acknowledged = 0;
        assert_eq!(summary(&status, &console(false)), "OK", "resolved alerts are not part of the health");
    }

    #[test]
    fn alerts_expected_by_maintenance_do_not_affect_health() {
        let mut status = three_members();
        (status.counts.servers_offline, status.counts.servers_in_maintenance) = (1, 1);
        (status.counts.alerts_open, status.counts.alerts_expected) = (3, 3);
        assert_eq!(storage(&status), "2 servers, 1 offline, 1 in maintenance; 3 store points");
        assert_eq!(alerts(&status.counts), "3 expected by maintenance or an upgrade: bursar alert list");
        assert_eq!(summary(&status, &console(false)), "OK");
    }

    #[test]
    fn lost_quorum_shows_how_many_voters_are_needed() {
        let mut status = three_members();
        status.fault_tolerance.voters_reachable = Some(1);
        let observed = status.members[2].observed.as_mut().unwrap();
        (observed.reachable, observed.last_answer_ms) = (false, None);
        assert_eq!(super::observed(&status.members[2])[1], "not in this term");
        assert_eq!(tolerated(&StatusReport::confirmed(status)), "no failure: quorum lost, 1 more voter needed");
    }

    #[test]
    fn node_without_quorum_matches_golden_file() {
        let others = vec![(1, down("connection refused")), (3, down("no connection within 2000 ms"))];
        let mut status = without_quorum();
        let warning =
            json!({ "code": "clock", "severity": "WARN", "summary": "A warning comes second.", "remedy": "Look at it." });
        status.checks.insert(0, serde_json::from_value(warning).unwrap());
        assert_eq!(render(&StatusReport::of(status, others), &console(false), None), golden("status_without_quorum.txt"));
    }

    #[test]
    fn unreachable_leader_makes_fault_tolerance_unknown() {
        let mut status = three_members();
        (status.leader, status.fault_tolerance.voters_reachable) = (Some(1), None);
        status.unobserved_reason = Some("only the leader observes the others: ask authority node 1".into());
        let others = || vec![(1, down("connection refused")), (3, down("connection refused"))];
        let screen = render(&StatusReport::of(status.clone(), others()), &console(false), None);
        assert!(screen.contains("Leader      authority node 1 at 10.0.0.1:4285, unreachable from this machine\n"), "{screen}");
        assert!(screen.contains("Tolerates   unknown: the leader is unreachable from this machine\n"), "{screen}");
        assert!(!screen.contains("ask authority node 1"), "{screen}");
        status.leader = Some(2);
        let screen = render(&StatusReport::of(status, others()), &console(false), None);
        assert!(screen.contains("Tolerates   1 failure, if all voters are reachable\n"), "the leader is reachable: {screen}");
    }

    #[test]
    fn partial_counts_are_marked() {
        let mut status = three_members();
        (status.partial_counts, status.counts.servers, status.counts.store_points) = (true, 0, 0);
        let screen = render(&StatusReport::confirmed(status), &console(false), None);
        assert!(screen.contains("Storage     0 servers; 0 store points (only those visible to you)\n"), "{screen}");
    }

    #[test]
    fn unconfirmed_status_is_as_of_the_last_event() {
        let mut status = without_quorum();
        status.stale.as_mut().unwrap().age_ms = None;
        assert_eq!(as_of(&status).unwrap(), "as of 2031-05-17T08:29:00.000Z");
    }

    #[test]
    fn colours_are_used_only_if_enabled() {
        assert!(!render(&StatusReport::confirmed(three_members()), &console(false), None).contains('\x1b'));
        assert!(render(&StatusReport::confirmed(three_members()), &console(true), None).contains("\x1b[32mOK\x1b[0m"));
    }
}
