//! Storage > Drains. They start on the pages of store points and servers.

use bursar_domain::Permission;
use bursar_wire::{
    drains::{Drain, DrainState},
    durations,
};
use hyper::Method;

use super::{archives::amount, moves};
use crate::{
    context::Context,
    dialog::Dialog,
    error::Result,
    list::{Controls, List},
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Row, Section, Table, Tone, capitalized, count, display_number},
};

const LIST: &str = "/storage/drains";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .covers(&[("list_drains", "drain list")]),
        Route::new("/storage/drains/{id}", |context| Box::pin(show(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .shows("drain")
            .covers(&[("read_drain", "drain show")]),
    ],
    actions: &[&CANCEL],
};

/// The permission depends on the source of the drain.
const CANCEL: Action =
    Action::new("cancel-drain", "Cancel drain", |context| Box::pin(cancel(context))).covers(&[("cancel_drain", "drain cancel")]);

const VIEWS: &[(&str, &str)] =
    &[("All", ""), ("Running", "state=running"), ("Finished", "state=finished"), ("Cancelled", "state=cancelled")];

async fn list(context: &Context) -> Result<Page> {
    let (drains, controls) = context.list(drains().views(VIEWS)).await?;
    Ok(Page::new("Drains").section(Section::untitled("drains").table(table(&drains, controls))))
}

/// The drains of a `store_point` or a `server`, for its page.
pub(super) async fn of_source(context: &Context, kind: &str, id: u64) -> Result<Option<Section>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    let (drains, controls) = context.excerpt(drains(), &format!("{kind}={id}"), LIST).await?;
    Ok((!drains.is_empty()).then(|| Section::new("drains", "Drains").table(table(&drains, controls))))
}

/// For the overview.
pub(super) async fn running(context: &Context) -> Result<Vec<Row>> {
    let row = |drain: &Drain| {
        let left = drain.remaining_seconds.map(|seconds| format!("{} left", durations::estimate(seconds)));
        let state = drain.waiting_on.first().map(|_| "Waiting".to_owned()).or(left);
        let (moved, remaining) = (drain.moved.archives, drain.remaining.archives);
        let title = Cell::object("drain", drain.id, "Drain").and(Cell::muted("of")).and(&drain.source);
        (title, Cell::from(state.map(Cell::muted)).and(moves::progress(moved, moved.saturating_add(remaining))))
    };
    Ok(context.first(Permission::StorePointRead, "drains", "state=running").await?.iter().map(row).collect())
}

fn drains() -> List {
    List::of("drains").sorted_by("-id")
}

fn table(drains: &[Drain], controls: Controls) -> Table {
    Table::of(drains, |drain| drain.id)
        .column("Drain", |drain| Cell::object("drain", drain.id, title(drain)))
        .sorts("id")
        .column("Source", |drain| &drain.source)
        .column("State", |drain| state(drain).and(drain.waiting_on.first().map(|wait| Cell::muted(&wait.reason))))
        .wraps()
        .column("Moved", progress)
        .column("Time left", estimate)
        .minor()
        .column("Started", |drain| &drain.created)
        .minor()
        .controls(controls)
        .when_empty("No drains. Draining, retiring or replacing a store point or server that holds archives starts one.")
        .into()
}

async fn show(context: &Context) -> Result<Page> {
    let drain = read(context).await?;
    let is_running = drain.state == DrainState::Running;
    let activate = if drain.source.kind == "server" { Permission::ServerActivate } else { Permission::StorePointActivate };
    let destinations = context.names("destination", "destinations", vec![drain.destination]).await;
    let facts = Facts::new()
        .fact(&capitalized(&drain.source.kind), &drain.source)
        .fact("Destination", destinations.link(drain.destination))
        .fact("Successor", drain.successor.as_ref().map_or_else(|| Cell::muted("None"), Cell::from))
        .fact("Remove when empty", Cell::yes_or_no(drain.retire))
        .fact("Progress", is_running.then(|| progress(&drain).line(moves::of_destination(drain.destination))))
        .fact("Moved", amount(drain.moved))
        .fact("Remaining", is_running.then(|| amount(drain.remaining)))
        .fact("Left over from moves", (drain.leftovers.archives > 0).then(|| amount(drain.leftovers)))
        .fact("Time left", estimate(&drain))
        .fact("Started", &drain.created)
        .fact("Ended", (!is_running).then(|| Cell::time(&drain.changed.at)));
    Ok(Page::new(title(&drain))
        .state(state(&drain))
        .button_if(is_running && context.can(activate), CANCEL.on(drain.id))
        .section(Section::untitled("drain").facts(facts))
        .optional_section(moves::waits(&drain.waiting_on)))
}

async fn cancel(context: &Context) -> Result<Dialog> {
    let Drain { id, source, .. } = read(context).await?;
    Ok(Dialog::new(format!("Cancel the drain of {source}"), Method::POST, format!("drains/{id}/cancel"), format!("{LIST}/{id}"))
        .description("It becomes active again. Archives that have moved stay where they are.")
        .argument(id))
}

async fn read(context: &Context) -> Result<Drain> {
    context.read(format!("drains/{}", context.id()?)).await
}

fn title(drain: &Drain) -> String {
    format!("Drain {}", drain.id)
}

fn state(drain: &Drain) -> Cell {
    let tone = match drain.state {
        DrainState::Running => Tone::Busy,
        DrainState::Finished => Tone::Good,
        DrainState::Cancelled => Tone::Neutral,
    };
    Cell::status(tone, capitalized(drain.state.as_str()))
}

fn progress(drain: &Drain) -> Cell {
    let (moved, total) = (drain.moved.archives, drain.moved.archives.saturating_add(drain.remaining.archives));
    if drain.state != DrainState::Running {
        return Cell::text(count(moved, "archive"));
    }
    moves::progress(moved, total).and(format!("{} of {}", display_number(moved), count(total, "archive")))
}

fn estimate(drain: &Drain) -> Option<Cell> {
    let known = |seconds| Cell::text(format!("About {}", durations::estimate(seconds)));
    (drain.state == DrainState::Running).then(|| drain.remaining_seconds.map_or_else(|| Cell::muted("Unknown"), known))
}
