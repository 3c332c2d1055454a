//! Overview: the health of the fleet, and what needs attention. Each part appears only if the user may see it.

mod capacity;
mod health;
mod setup;

use bursar_domain::Permission;
use bursar_wire::{
    alerts::{Alert, AlertSeverity},
    operations::Operation,
    page,
};

use super::{alerts, history, operations, protection};
use crate::{
    context::Context,
    error::Result,
    list::{Controls, List},
    routes::{Area, Route},
    url::Url,
    view::{Cell, Page, Section, Table},
};

/// The most alerts and destinations that the page shows.
const ROWS: usize = 10;
/// A list takes one condition, so the critical alerts are selected from this many that need attention.
const ALERTS_SEARCHED: u32 = 250;

pub(super) const AREA: Area = Area {
    routes: &[Route::new("/", |context| Box::pin(show(context))).covers(&[
        ("status", "status"),
        ("status", "health"),
        ("read_capacity", ""),
        ("read_protection", "protection"),
        // The frame of every page provides these.
        ("whoami", ""),
        ("sign_in", "login"),
        ("sign_out", "logout"),
    ])],
    actions: &[],
};

async fn show(context: &Context) -> Result<Page> {
    let sections = [
        context.status.as_ref().map(|status| health::section(context, status)),
        critical_alerts(context).await?,
        setup::section(context).await?,
        protection::summary(context).await?,
        capacity::section(context).await?,
        running_operations(context).await?,
        history::latest(context).await?,
    ];
    let page = Page::new("Overview");
    if sections.iter().all(Option::is_none) {
        return Ok(
            page.section(Section::untitled("nothing").text(Cell::muted("Your roles give access to nothing on this page.")))
        );
    }
    Ok(sections.into_iter().fold(page, Page::optional_section))
}

async fn critical_alerts(context: &Context) -> Result<Option<Section>> {
    let counted = context.status.as_ref().map(|status| status.counts.alerts_critical);
    if !context.can(Permission::AlertRead) || counted == Some(0) {
        return Ok(None);
    }
    let firing = Url::new("alerts").with("filter", alerts::NEEDS_ATTENTION).with("sort", "-id").with("limit", ALERTS_SEARCHED);
    let firing: page::Page<Alert> = context.read(firing).await?;
    let mut critical: Vec<_> = firing.items.into_iter().filter(|alert| alert.severity == AlertSeverity::Critical).collect();
    let is_complete = firing.next_page_token.is_none() && critical.len() <= ROWS;
    critical.truncate(ROWS);
    if critical.is_empty() && is_complete {
        return Ok(None);
    }
    let table = Table::of(&critical, |alert| alert.id)
        .column("Alert", |alert| Cell::object("alert", alert.id, &alert.text))
        .wraps()
        .column("Raised", |alert| Cell::time(&alert.created.at))
        .minor()
        .controls(Controls::more(if is_complete { "Show all" } else { "Show more" }, Some(alerts::needing_attention())))
        .when_empty("Too many alerts are firing to show them here.");
    Ok(Some(Section::new("alerts", "Unacknowledged critical alerts").table(table)))
}

async fn running_operations(context: &Context) -> Result<Option<Section>> {
    if !context.can(Permission::OperationRead) {
        return Ok(None);
    }
    let (running, controls) = context.excerpt::<Operation>(List::of("operations"), "status=running", "/operations").await?;
    Ok((!running.is_empty())
        .then(|| Section::new("operations", "Running operations").table(operations::table(&running, controls))))
}
