//! Is anything wrong?

use std::cmp::Reverse;

use bursar_domain::Permission;
use bursar_wire::{
    alerts::{Alert, AlertSeverity},
    page::Page,
    status::{Check, Grade, Status},
};

use crate::{
    context::Context,
    error::Result,
    pages::{
        alerts,
        authority::{self, raft::fault_tolerance},
    },
    url::Url,
    view::{Cell, Row, Section, Tone, count, display_number, frame},
};

const PROBLEMS_MAX: usize = 4;
const CHECKS_MAX: usize = 2;
/// A list takes one condition, so the critical alerts are selected from this many that need attention.
const ALERTS_SEARCHED: u32 = 250;

/// An alert that needs attention.
struct Problem {
    tone: Tone,
    row: Row,
}

pub(super) async fn card(context: &Context) -> Result<Option<Section>> {
    let status = context.status.as_ref();
    if status.is_none() && !context.can(Permission::AlertRead) {
        return Ok(None);
    }
    let mut problems = needing_attention(context).await?;
    let counted = status.map_or(0, |status| status.counts.alerts_critical + status.counts.alerts_warning);
    let total = counted.max(problems.len() as u64);
    problems.sort_by_key(|problem| Reverse(problem.tone == Tone::Bad));
    let is_critical = problems.iter().any(|it| it.tone == Tone::Bad)
        || status.is_some_and(|it| it.counts.alerts_critical > 0 || it.health == Grade::Err);

    problems.truncate(if total > PROBLEMS_MAX as u64 { PROBLEMS_MAX - 1 } else { PROBLEMS_MAX });
    let omitted = total - problems.len() as u64;
    let more = (omitted > 0).then(|| (Cell::link(alerts::needing_attention(), format!("{omitted} more")), Cell::default()));
    let (tone, verdict) = verdict(context, total, is_critical);
    let card = Section::card("health", "Health", (tone, Cell::text(verdict)));
    let problems = problems.into_iter().map(|problem| problem.row).chain(more).chain(status.into_iter().flat_map(checks));
    Ok(Some(card.rows(problems.chain(status.into_iter().flat_map(|status| machines(context, status))))))
}

/// The worst checks of the authority. They are not counted, because most of them also have an alert.
fn checks(status: &Status) -> Vec<Row> {
    let mut checks: Vec<_> = status.checks.iter().collect();
    checks.sort_by_key(|check| Reverse(check.severity));
    let row =
        |check: &Check| (Cell::link(authority::PAGE, &check.summary), Cell::status(frame::tone(check.severity), "Authority"));
    checks.into_iter().take(CHECKS_MAX).map(row).collect()
}

async fn needing_attention(context: &Context) -> Result<Vec<Problem>> {
    if !context.can(Permission::AlertRead) {
        return Ok(Vec::new());
    }
    let url = Url::new("alerts").with("filter", alerts::NEEDS_ATTENTION).with("sort", "-id").with("limit", ALERTS_SEARCHED);
    let problem = |alert: Alert| Problem {
        tone: if alert.severity == AlertSeverity::Critical { Tone::Bad } else { Tone::Warning },
        row: (
            Cell::object("alert", alert.id, &alert.text).and(Cell::relative_time(alerts::since(&alert))),
            alerts::severity(&alert),
        ),
    };
    Ok(context.read::<Page<Alert>>(url).await?.items.into_iter().map(problem).collect())
}

/// It is good only if nothing is known to be wrong, and nothing is unknown.
fn verdict(context: &Context, problems: u64, is_critical: bool) -> (Tone, String) {
    let status = context.status.as_ref();
    let counts = status.map(|status| status.counts).unwrap_or_default();
    let is_partial = status.is_some_and(|status| status.partial_counts);
    match problems {
        _ if !context.has_quorum => (Tone::Bad, "No quorum: this page may be out of date".to_owned()),
        1.. => (if is_critical { Tone::Bad } else { Tone::Warning }, count(problems, "alert")),
        0 if let Some(health @ (Grade::Warn | Grade::Err)) = status.map(|status| status.health) => {
            (frame::tone(health), format!("Authority {}", health.as_str()))
        }
        0 if counts.alerts_acknowledged > 0 => {
            (Tone::Warning, format!("{} still firing", count(counts.alerts_acknowledged, "acknowledged alert")))
        }
        0 if counts.servers_offline + counts.store_points_offline > 0 => (Tone::Warning, "Some storage is offline".to_owned()),
        0 if status.is_some_and(|status| status.health == Grade::Unknown) => {
            (Tone::Neutral, "The health of the authority is unknown".to_owned())
        }
        0 if status.is_none() => (Tone::Neutral, "No unacknowledged alerts".to_owned()),
        0 if !context.can(Permission::AlertRead) => (Tone::Neutral, "You may not see the alerts".to_owned()),
        0 if is_partial => (Tone::Good, "No problems in the part that you can see".to_owned()),
        0 => (Tone::Good, "No problems".to_owned()),
    }
}

fn machines(context: &Context, status: &Status) -> impl Iterator<Item = Row> {
    let counts = &status.counts;
    let tolerance = match &status.unobserved_reason {
        _ if !context.has_quorum => Cell::status(Tone::Bad, "No quorum"),
        Some(reason) if status.health == Grade::Unknown => Cell::muted(reason),
        _ => Cell::muted(fault_tolerance(&status.fault_tolerance)),
    };
    let some = |number: u64, tone, state| (number > 0).then(|| Cell::status(tone, format!("{} {state}", display_number(number))));
    let servers = Cell::from(some(counts.servers_offline, Tone::Offline, "offline")).and(some(
        counts.servers_in_maintenance,
        Tone::Neutral,
        "in maintenance",
    ));
    let rows = [
        (authority::PAGE, counts.authority_nodes, "authority node", tolerance),
        ("/storage/servers", counts.servers, "storage server", servers),
        (
            "/storage/store-points",
            counts.store_points,
            "store point",
            some(counts.store_points_offline, Tone::Offline, "offline").into(),
        ),
    ];
    rows.into_iter().filter(|(_, number, ..)| *number > 0).map(|(path, number, noun, state)| {
        (Cell::link(path, count(number, noun)), if state.is_empty() { Cell::muted("None offline") } else { state })
    })
}
