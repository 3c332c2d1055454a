//! The steps that a new fleet still needs.

use bursar_domain::Permission;
use bursar_wire::page::Page;
use serde::de::IgnoredAny;

use crate::{
    context::Context,
    error::Result,
    pages::{channels, destinations, servers, store_points},
    routes::Action,
    url::Url,
    view::{Cell, Section},
};

struct Step {
    name: &'static str,
    purpose: &'static str,
    action: &'static Action,
}

const STEPS: [Step; 4] = [
    Step {
        name: "Add a destination.",
        purpose: "It is the target that users choose for their backups.",
        action: &destinations::ADD,
    },
    Step { name: "Add a server.", purpose: "It stores the archives of a destination.", action: &servers::ADD },
    Step { name: "Add a store point.", purpose: "It is a directory for archives on a server.", action: &store_points::ADD },
    Step {
        name: "Set up notifications.",
        purpose: "Without a mail server or a webhook, no alert is sent.",
        action: &channels::ADD_MAIL,
    },
];

/// `None` unless the user may do a step that is missing.
pub(super) async fn section(context: &Context) -> Result<Option<Section>> {
    // A user who sees only a part of the fleet cannot tell what is missing.
    let Some(counts) = context.status.as_ref().filter(|status| !status.partial_counts).map(|status| status.counts) else {
        return Ok(None);
    };
    let done = [counts.destinations > 0, counts.servers > 0, counts.store_points > 0, has_channel(context).await?];
    let missing = STEPS.iter().zip(done).filter(|(step, is_done)| !is_done && context.require(step.action.permission).is_ok());
    let rows = missing.enumerate().map(|(index, (step, _))| {
        (Cell::text(step.name).and(Cell::muted(step.purpose)), (index == 0).then(|| step.action.button()).into())
    });
    let rows: Vec<_> = rows.collect();
    Ok((!rows.is_empty()).then(|| Section::untitled("setup").rows(rows)))
}

async fn has_channel(context: &Context) -> Result<bool> {
    if !context.can(Permission::AlertRead) {
        return Ok(false);
    }
    let channels: Page<IgnoredAny> = context.read(Url::new("channels").with("limit", 1)).await?;
    Ok(!channels.items.is_empty())
}
