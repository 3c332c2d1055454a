//! The preview of adding a server: what its connection string says, and which of its ports answer.

use bursar_wire::{
    page::DryRun,
    servers::{AddressFound, Inspection, PathState, PortFound, PortRole},
};
use hyper::Method;
use maud::{Markup, html};

use super::reachability::path_state;
use crate::{
    api::ApiRequest,
    context::Context,
    dialog::{Change, effects},
    error::Result,
    view::{Cell, Facts, Tone, capitalized, count, notice, prose},
};

/// The blocked connections that are listed for each port.
const BLOCKED_MAX: usize = 4;

pub(super) async fn preview(context: &Context, change: &Change) -> Result<Markup> {
    // Both wait for a machine that does not answer.
    let (dry_run, inspection) = futures_util::future::try_join(change.dry_run(context), inspect(context, change)).await?;
    // The inspection has the same warnings, with remedies.
    let dry_run = DryRun { warnings: Vec::new(), ..dry_run };
    Ok(html! {
        (effects(context, &dry_run))
        (facts(&inspection).render(context))
        @for obstacle in &inspection.obstacles {
            (notice(Tone::Warning, html! {
                p { (obstacle.detail) }
                @if let Some(remedy) = &obstacle.remedy { p { (prose(remedy)) } }
            }))
        }
        @for warning in &inspection.warnings { (notice(Tone::Warning, prose(&warning.detail))) }
    })
}

async fn inspect(context: &Context, change: &Change) -> Result<Inspection> {
    let mut body = change.body.clone();
    body["destination"] = change.path.split('/').find_map(|segment| segment.parse::<u64>().ok()).into();
    context.api.send(ApiRequest::new(Method::POST, "servers/inspect").json(&body)).await?.json()
}

fn facts(inspection: &Inspection) -> Facts {
    let machine = Facts::new()
        .fact("Machine", &inspection.name)
        .fact("Version", format!("{}, {}", inspection.version, inspection.platform))
        .fact("GUID", Cell::code(&inspection.guid))
        .fact("Addresses", Cell::lines(inspection.addresses.iter().map(address)));
    PortRole::ALL.into_iter().fold(machine, |facts, role| {
        let probes: Vec<_> = inspection.ports.iter().filter(|probe| probe.role == role).collect();
        facts.fact(&format!("{} port", capitalized(role.as_str())), port(&probes))
    })
}

fn address(found: &AddressFound) -> Cell {
    let state = match (found.reachable, found.fingerprint_matches) {
        (false, _) => Cell::status(Tone::Bad, "No answer"),
        (true, Some(false)) => Cell::status(Tone::Bad, "Another machine"),
        (true, _) => Cell::status(Tone::Good, "Answers"),
    };
    let timing = found.latency_ms.zip(found.clock_skew_ms).map(|(latency, skew)| format!("{latency} ms, clock {skew:+} ms"));
    state.and(Cell::code(&found.address)).and(found.detail.clone().or(timing).map(Cell::muted))
}

/// The blocked connections to and from one port, and the number of the others.
fn port(probes: &[&PortFound]) -> Cell {
    let total = |state: PathState| {
        let number = probes.iter().filter(|probe| probe.state == state).count() as u64;
        (number > 0).then(|| path_state(state).and(Cell::muted(count(number, "connection"))))
    };
    let blocked: Vec<_> = probes.iter().filter(|probe| probe.state.is_blocked()).collect();
    let listed = blocked
        .iter()
        .take(BLOCKED_MAX)
        .map(|PortFound { from, to, port, state, .. }| path_state(*state).and(format!("from {from} to {to}, port {port}")));
    let unlisted = blocked.len().saturating_sub(BLOCKED_MAX);
    Cell::lines(listed)
        .line((unlisted > 0).then(|| Cell::muted(format!("and {unlisted} more"))))
        .line(total(PathState::Reached))
        .line(total(PathState::NotTried))
}
