//! Text output of `bursar server inspect`, `ok-to-stop` and `reachability`.

use std::{collections::BTreeSet, fmt::Write};

use bursar_wire::{
    objects::NamedObject,
    problem::code,
    servers::{
        AddressFound, Inspection, Neighbour, Obstacle, OkToStop, PathState, Paths, PortRole, Reachability, Server,
        ServerCondition, ServerIntent,
    },
};

use crate::{
    commands::{short_name, suppressing_object},
    output::{ago, details, or_dash, problems, table, warnings},
};

/// Formats the contents of a connection string and the results of the inspection.
pub(super) fn inspection(inspection: &Inspection) -> String {
    let validity = match inspection.stands {
        Some(true) => "yes",
        Some(false) => "no",
        None => "unknown",
    };
    let used = inspection.obstacles.iter().find(|obstacle| obstacle.code == code::CONNECTION_STRING_USED);
    let mut text = used.map(|used| format!("{}\n\n", used.detail)).unwrap_or_default();
    text += &details([
        ("name", inspection.name.clone()),
        ("guid", inspection.guid.clone()),
        ("version", inspection.version.clone()),
        ("platform", inspection.platform.clone()),
        ("string valid", format!("{validity}: {}", inspection.standing)),
    ]);
    // A connection string that was used is no longer accepted, so probe results of its machine have no meaning. With an
    // invalid string, the machine was not contacted.
    if used.is_none() && !inspection.addresses.is_empty() {
        probe_results(&mut text, inspection);
    }
    section(&mut text, &obstacles(&inspection.obstacles, !inspection.warnings.is_empty()));
    if !inspection.warnings.is_empty() {
        section(&mut text, &warnings(&inspection.warnings).join("\n"));
    }
    text
}

/// Appends the results of probing addresses and ports.
fn probe_results(text: &mut String, inspection: &Inspection) {
    let addresses = inspection.addresses.iter().map(address);
    section(text, &table(&["address", "reachable", "verified", "latency", "clock ahead"], addresses));
    if has_successful_probe(inspection) && !inspection.ports.is_empty() {
        let ports = inspection.ports.iter().map(|port| {
            let state = port_cell(port.state, port.detail.as_deref());
            vec![port.from.clone(), port.to.clone(), port.port.to_string(), port.role.as_str().into(), state]
        });
        section(text, &table(&["from", "to", "port", "role", "reachable"], ports));
        let unprobed = inspection.ports.iter().filter(|port| port.state == PathState::NotTried);
        footnotes(text, unprobed.filter_map(|port| Some(format!("not probed: {}", port.detail.as_ref()?))));
    }
}

/// Whether any probe succeeded. If the machine is down, the table of ports is omitted.
fn has_successful_probe(inspection: &Inspection) -> bool {
    inspection.addresses.iter().any(|found| found.reachable)
        || inspection.ports.iter().any(|port| port.state == PathState::Reached)
}

/// Formats the problems that prevent adding the server.
fn obstacles(obstacles: &[Obstacle], are_warnings: bool) -> String {
    if obstacles.is_empty() {
        let note = if are_warnings { ", but note the warnings below" } else { "" };
        return format!("The server can be added{note}.");
    }
    let obstacles = obstacles.iter().map(|obstacle| {
        let Obstacle { code, detail, remedy } = obstacle;
        (format!("{detail} ({code})"), remedy.clone())
    });
    format!("The server cannot be added:{}", problems(obstacles))
}

fn address(found: &AddressFound) -> Vec<String> {
    vec![
        found.address.clone(),
        reachable_cell(found.reachable, found.detail.as_deref()),
        or_dash(found.fingerprint_matches.map(|matches| if matches { "yes" } else { "no" })),
        or_dash(found.latency_ms.map(|latency| format!("{latency} ms"))),
        or_dash(found.clock_skew_ms.map(|skew| format!("{skew} ms"))),
    ]
}

/// Formats whether a server can be stopped, the consequences, and how to suppress the alerts.
pub(super) fn ok_to_stop(answer: &OkToStop, server: &Server) -> String {
    let mut text = format!("{}: {}.", if answer.ok { "yes" } else { "no" }, answer.reason);
    if let Some(pauses) = &answer.pauses {
        write!(text, "\npauses: {pauses}.").expect("writing to a String cannot fail");
    }
    if !answer.alerts.is_empty() {
        // Without maintenance, the alert of the server itself covers those that follow from it.
        let covered = |by: &NamedObject| match server.intent {
            ServerIntent::Maintenance { .. } => suppressing_object(by),
            _ => format!("the alert of {by}"),
        };
        let alerts = answer.alerts.iter().map(|alert| {
            vec![alert.severity.as_str().into(), alert.text.clone(), or_dash(alert.covered_by.as_ref().map(covered))]
        });
        section(&mut text, &table(&["severity", "alert that would fire", "covered by"], alerts));
    }
    if let Some(exposure) = answer.exposure.as_ref().filter(|_| server.archives.count > 0) {
        section(&mut text, &crate::protection::exposure_text("the server", exposure));
    }
    if let Some(advice) = maintenance_advice(server) {
        section(&mut text, &advice);
    }
    text
}

/// How to suppress the alerts of a planned stop. `None` if the server is not online, as its alerts are firing already.
fn maintenance_advice(server: &Server) -> Option<String> {
    if server.condition != ServerCondition::Online {
        return None;
    }
    Some(match &server.intent {
        ServerIntent::Maintenance { until, .. } => {
            format!("The server is in maintenance until {until}: alerts caused by the stop are suppressed.")
        }
        _ => format!(
            "To suppress the alerts caused by the stop, put the server into maintenance first:\n  \
             bursar server maintenance {} --for 2h",
            server.id
        ),
    })
}

/// Formats the reachability matrix, with explanations below it.
pub(super) fn reachability(matrix: &Reachability) -> String {
    let directions = || matrix.neighbours.iter().flat_map(|neighbour| directions(&matrix.server, neighbour));
    let mut text = table(&["from", "to", "peer", "transfer", "control"], directions().map(|direction| direction.row()));
    match &matrix.observed_absent {
        Some(why) => section(&mut text, &format!("No probe results: {why}.")),
        None => footnotes(&mut text, directions().flat_map(|direction| direction.notes())),
    }
    text
}

/// Probe results from one machine to the ports of another.
struct ProbeDirection<'m> {
    to: &'m NamedObject,
    paths: &'m Paths,
}

fn directions<'m>(own: &'m NamedObject, neighbour: &'m Neighbour) -> [ProbeDirection<'m>; 2] {
    [ProbeDirection { to: &neighbour.object, paths: &neighbour.outbound }, ProbeDirection { to: own, paths: &neighbour.inbound }]
}

impl ProbeDirection<'_> {
    /// A row of the matrix. Parentheses mark outdated results.
    fn row(&self) -> Vec<String> {
        let cells = PortRole::ALL.map(|role| {
            let path = self.paths.of_role(role);
            let Some(age_ms) = path.age_ms else { return port_state(path.state).to_owned() };
            let result = format!("{}, {}", port_state(path.state), ago(age_ms));
            if self.paths.outdated.is_some() { format!("({result})") } else { result }
        });
        [short_name(&self.paths.tried_by), short_name(self.to)].into_iter().chain(cells).collect()
    }

    /// Explanations for the cells of the row.
    fn notes(&self) -> Vec<String> {
        let outdated = self.paths.outdated.iter().map(|why| format!("( ): {why}"));
        let cells = PortRole::ALL.into_iter().filter_map(|role| {
            let path = self.paths.of_role(role);
            let detail = path.detail.as_ref()?;
            match path.state {
                PathState::NotTried | PathState::NoSuchPort | PathState::Unheard => {
                    Some(format!("{}: {detail}", port_state(path.state)))
                }
                _ => Some(format!(
                    "{}, {} to {}, {}: {detail}",
                    port_state(path.state),
                    short_name(&self.paths.tried_by),
                    short_name(self.to),
                    role.as_str()
                )),
            }
        });
        outdated.chain(cells).collect()
    }
}

/// The cell text for a port state.
const fn port_state(state: PathState) -> &'static str {
    match state {
        PathState::Reached => "yes",
        PathState::Refused => "refused",
        PathState::TimedOut => "timed out",
        PathState::Failed => "failed",
        PathState::Unheard => "not heard",
        PathState::NotTried => "unknown",
        PathState::NoSuchPort => "-",
    }
}

/// The cell text for a port that was just probed or skipped.
fn port_cell(state: PathState, detail: Option<&str>) -> String {
    match state {
        PathState::NotTried => "not probed".to_owned(),
        PathState::Reached | PathState::NoSuchPort => port_state(state).to_owned(),
        PathState::Failed => reachable_cell(false, detail),
        PathState::Refused | PathState::TimedOut | PathState::Unheard => reachable_cell(false, Some(port_state(state))),
    }
}

/// Appends the explanations, sorted and without duplicates.
fn footnotes(text: &mut String, notes: impl Iterator<Item = String>) {
    let notes: BTreeSet<_> = notes.collect();
    if !notes.is_empty() {
        section(text, &Vec::from_iter(notes).join("\n"));
    }
}

fn reachable_cell(open: bool, detail: Option<&str>) -> String {
    match (open, detail) {
        (true, _) => "yes".into(),
        (false, None) => "no".into(),
        (false, Some(detail)) => format!("no: {detail}"),
    }
}

/// Appends a section after an empty line.
fn section(text: &mut String, part: &str) {
    text.push_str("\n\n");
    text.push_str(part);
}
