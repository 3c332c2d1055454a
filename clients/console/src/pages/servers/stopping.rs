//! Whether a server can be stopped, and the consequences.

use bursar_domain::Permission;
use bursar_wire::servers::{ExpectedAlert, OkToStop, Server, ServerCondition};

use crate::{
    context::Context,
    error::Result,
    view::{Cell, Facts, Section, Tone, count},
};

pub(super) async fn section(context: &Context, server: &Server) -> Result<Option<Section>> {
    if context.is_read_only() || !context.can(Permission::ServerMaintain) || server.condition != ServerCondition::Online {
        return Ok(None);
    }
    let check: OkToStop = context.read(format!("servers/{}/ok-to-stop", server.id)).await?;
    let answer = if check.ok { Cell::status(Tone::Good, "Yes") } else { Cell::status(Tone::Neutral, "No") };
    let facts = Facts::new()
        .fact("Safe to stop", answer.and(Cell::muted(check.reason)))
        .fact("Before stopping", check.remedy.map(Cell::prose))
        .fact("Interruption", check.pauses)
        .fact("Alerts that would fire", alerts(&check.alerts));
    Ok(Some(Section::new("stopping", "Stopping this server").facts(facts)))
}

fn alerts(alerts: &[ExpectedAlert]) -> Cell {
    let (suppressed, shown): (Vec<_>, Vec<_>) = alerts.iter().partition(|alert| alert.covered_by.is_some());
    let suppressed = (!suppressed.is_empty()).then(|| count(suppressed.len() as u64, "suppressed alert"));
    let line = |alert: &ExpectedAlert| Cell::text(&alert.text).and(Cell::muted(alert.severity.as_str()));
    Cell::lines(shown.into_iter().map(line)).line(suppressed.map(Cell::muted))
}
