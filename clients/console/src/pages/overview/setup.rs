//! The checklist for a new fleet.

use bursar_domain::Permission;
use bursar_wire::page::Page;
use serde::de::IgnoredAny;

use crate::{
    context::Context,
    error::Result,
    pages::{channels, destinations, servers, store_points},
    routes::Action,
    url::Url,
    view::{Cell, Section, Tone},
};

struct Step {
    name: &'static str,
    purpose: &'static str,
    action: &'static Action,
}

const STEPS: [Step; 4] = [
    Step { name: "Destination", purpose: "The backup target that users choose.", action: &destinations::ADD },
    Step { name: "Server", purpose: "A machine that stores the archives of a destination.", action: &servers::ADD },
    Step { name: "Store point", purpose: "A directory for archives on a server.", action: &store_points::ADD },
    Step { name: "Notification", purpose: "A mail server or webhook that receives alerts.", action: &channels::ADD_MAIL },
];

/// `None` unless the user may do a step that is missing.
pub(super) async fn section(context: &Context) -> Result<Option<Section>> {
    // A user who sees only a part of the fleet cannot tell what is missing.
    let Some(counts) = context.status.as_ref().filter(|status| !status.partial_counts).map(|status| status.counts) else {
        return Ok(None);
    };
    let done = [counts.destinations > 0, counts.servers > 0, counts.store_points > 0, has_channel(context).await?];
    let steps = || STEPS.iter().zip(done);
    if !steps().any(|(step, is_done)| !is_done && context.require(step.action.permission).is_ok()) {
        return Ok(None);
    }
    let next = done.iter().position(|is_done| !is_done);
    let rows = steps().enumerate().map(|(index, (step, is_done))| {
        let button = (next == Some(index)).then(|| step.action.button().primary());
        let state = if is_done { Cell::status(Tone::Good, "Done") } else { Cell::status(Tone::Neutral, "To do") };
        (state, Cell::text(step.name).line(Cell::muted(step.purpose)).line(button))
    });
    Ok(Some(Section::new("setup", "Set up the fleet").steps(rows.collect())))
}

async fn has_channel(context: &Context) -> Result<bool> {
    if !context.can(Permission::AlertRead) {
        return Ok(false);
    }
    let channels: Page<IgnoredAny> = context.read(Url::new("channels").with("limit", 1)).await?;
    Ok(!channels.items.is_empty())
}
