//! Storage > Servers.

mod dialogs;
mod inspection;
mod reachability;
mod stopping;

use bursar_domain::Permission;
use bursar_wire::{
    durations,
    servers::{ProjectionState, Server, ServerCondition, ServerDetails, ServerIntent},
};

pub(super) use dialogs::ADD;
use dialogs::{ACTIVATE, DRAIN, EDIT, MAINTAIN, REMOVE, REPLACE, RETIRE};

use super::{
    archives, drains,
    storage::{self, Space},
    store_points,
};
use crate::{
    context::Context,
    error::Result,
    list::{Controls, List},
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone, count},
};

const LIST: &str = "/storage/servers";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::ServerRead)
            .with_past()
            .covers(&[("list_servers", "server list")]),
        Route::new("/storage/servers/{id}", |context| Box::pin(show(context)))
            .needs(Permission::ServerRead)
            .with_past()
            .shows("server")
            .covers(&[
                ("read_server", "server show"),
                ("ok_to_stop_server", "server ok-to-stop"),
                ("server_reachability", "server reachability"),
            ]),
    ],
    actions: &[&ADD, &EDIT, &MAINTAIN, &DRAIN, &ACTIVATE, &REPLACE, &RETIRE, &REMOVE],
};

const VIEWS: &[(&str, &str)] = &[
    ("All", ""),
    ("Offline", "condition=offline"),
    ("Joining", "condition=joining"),
    ("In maintenance", "intent=maintenance"),
    ("Draining", "intent=draining"),
    ("Removed", "present=false"),
];

/// The columns of a table of servers. Each includes those of the one before.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Columns {
    Basic,
    WithDestination,
    WithSpace,
}

async fn list(context: &Context) -> Result<Page> {
    let (servers, controls) = context.list(servers().search("name").views(VIEWS)).await?;
    let columns = if context.is_read_only() { Columns::WithDestination } else { Columns::WithSpace };
    let section = Section::untitled("servers").table(table(&servers, controls, columns));
    let can_add = context.status.as_ref().is_none_or(|status| status.counts.destinations > 0);
    Ok(Page::new("Servers")
        .button_if(can_add, super::invitations::INVITE_SERVER.button())
        .button_if(can_add, ADD.button().primary())
        .section(section))
}

pub(super) async fn of_destination(context: &Context, destination: u64) -> Result<(Vec<ServerDetails>, Controls)> {
    context.excerpt(servers(), &format!("destination={destination}"), LIST).await
}

fn servers() -> List {
    List::of("servers").sorted_by("name").observed()
}

pub(super) fn table(servers: &[ServerDetails], controls: Controls, columns: Columns) -> Table {
    let mut table = Table::of(servers, |row| row.server.id)
        .column("Name", |row| link(&row.server))
        .sorts("name")
        .column("State", |row| state(&row.server).and(offline_store_points(row)));
    if columns >= Columns::WithDestination {
        table = table.column("Destination", |row| destination(&row.server));
    }
    table = table
        .column("Address", |row| Cell::code(&row.server.primary_address))
        .minor()
        .column("Version", |row| &row.server.version)
        .minor()
        .column("Store points", |row| Cell::number(row.server.store_points))
        .numeric();
    if columns >= Columns::WithSpace {
        table = table
            .column("Disk usage", |row| space(row).map(Space::usage))
            .column("Free", |row| space(row).map(Space::free))
            .numeric();
    }
    table
        .controls(controls)
        .when_empty("No servers yet.")
        .suggests(&ADD, "Add one to a destination, with its connection string.")
        .into()
}

async fn show(context: &Context) -> Result<Page> {
    let details: ServerDetails = context.read(format!("servers/{}", context.id()?)).await?;
    let server = &details.server;
    let page = Page::new(&server.name).state(state(server)).section(summary(context, &details).await?);
    if server.intent == ServerIntent::Removed {
        return Ok(page);
    }
    Ok(with_buttons(page, server)
        .optional_section(store_points::of_server(context, server.id).await?)
        .optional_section(super::protection::of_object(context, "server", server.id).await?)
        .optional_section(drains::of_source(context, "server", server.id).await?)
        .optional_section(stopping::section(context, server).await?)
        .optional_section(reachability::section(context, server.id).await?))
}

fn with_buttons(page: Page, server: &Server) -> Page {
    let Server { id, condition, ref intent, .. } = *server;
    page.button_if(condition == ServerCondition::Online, store_points::ADD.button().with("server", id).primary())
        .button(EDIT.on(id))
        .button(MAINTAIN.on(id))
        .button_if(*intent != ServerIntent::Draining, DRAIN.on(id))
        .button_if(*intent != ServerIntent::Active, ACTIVATE.on(id))
        .button_if(condition == ServerCondition::Offline, REPLACE.on(id))
        .button_if(server.store_points > 0, RETIRE.on(id))
        .button_if(server.store_points == 0, REMOVE.on(id))
}

async fn summary(context: &Context, details: &ServerDetails) -> Result<Section> {
    let ServerDetails { server, observed, .. } = details;
    let is_mismatched = server.projection == ProjectionState::Mismatched;
    let is_secondary_only = observed.as_ref().is_some_and(|observed| observed.secondary_only);
    let facts = Facts::new()
        .fact("Alerts", storage::firing_alerts(context, "server", server.id).await?)
        .id(server.id)
        .fact("Destination", destination(server))
        .fact("Maintenance", maintenance(&server.intent))
        .fact("Primary address", Cell::code(&server.primary_address))
        .fact("Secondary address", server.secondary_address.as_ref().map(Cell::code))
        .fact("Device address", server.device_address.as_ref().map(Cell::code))
        .fact("Version", format!("{}, {}, feature level {}", server.version, server.platform, server.supported_level))
        .fact("Installed, but not running", server.installed_version.as_ref())
        .fact("Archives", archives::totals("server", server.id, server.archives))
        .fact("Disk space", space(details).map(Space::bar_with_summary))
        .fact("Last heartbeat", (context.as_of().is_none() && server.intent != ServerIntent::Removed).then(|| heartbeat(details)))
        .fact("Applied revision", observed.as_ref().and_then(|observed| observed.position.as_ref()))
        .fact("GUID", Cell::code(&server.guid))
        .fact("Former GUIDs", Cell::lines(server.former_guids.iter().map(Cell::code)))
        .fact("Added", &server.created);
    Ok(with_condition(Section::untitled("server"), server.condition)
        .notice(Tone::Warning, is_mismatched.then_some("The server's copy of its configuration does not match the ledger."))
        .notice(Tone::Warning, is_secondary_only.then_some("The authority reaches the server only at its secondary address."))
        .facts(facts))
}

/// Explains why the server is not online.
fn with_condition(section: Section, condition: ServerCondition) -> Section {
    match condition {
        ServerCondition::Joining { operation } => {
            let progress = Cell::object("operation", operation, "Show progress");
            section.notice(Tone::Busy, Cell::text("The server has not joined yet.").and(progress))
        }
        ServerCondition::Offline => section.notice(
            Tone::Offline,
            "The server has stopped sending heartbeats. Check that its machine and its service run, and that it reaches the \
             authority.",
        ),
        ServerCondition::Online | ServerCondition::Excluded => section,
    }
}

fn state(server: &Server) -> Cell {
    let condition = match server.condition {
        ServerCondition::Joining { .. } => Cell::status(Tone::Busy, "Joining"),
        ServerCondition::Online => Cell::status(Tone::Good, "Online"),
        ServerCondition::Offline => Cell::status(Tone::Offline, "Offline"),
        ServerCondition::Excluded => Cell::status(Tone::Neutral, "Removed"),
    };
    match server.intent {
        ServerIntent::Maintenance { .. } => condition.and(Cell::muted("in maintenance")),
        ServerIntent::Draining => condition.and(Cell::muted("draining")),
        ServerIntent::Active | ServerIntent::Removed => condition,
    }
}

fn offline_store_points(details: &ServerDetails) -> Option<Cell> {
    let offline = details.offline_store_points.len() as u64;
    (offline > 0).then(|| Cell::status(Tone::Offline, format!("{} offline", count(offline, "store point"))))
}

fn maintenance(intent: &ServerIntent) -> Option<Cell> {
    let ServerIntent::Maintenance { until, reason } = intent else { return None };
    Some(Cell::text("Until").and(Cell::time(until)).line(reason))
}

fn heartbeat(details: &ServerDetails) -> Cell {
    match (&details.observed, &details.observed_absent) {
        (Some(observed), _) => Cell::text(format!("{} ago", durations::estimate(observed.heard_ms_ago / 1_000))),
        (None, reason) => reason.as_ref().map(|reason| Cell::muted(storage::with_reason("Unknown", reason))).into(),
    }
}

/// The disk space of a server's store points. A file system that several of them share counts once.
pub(super) fn space(details: &ServerDetails) -> Option<Space> {
    let observed = details.observed.as_ref().filter(|observed| !observed.store_points.is_empty())?;
    Some(Space {
        free_bytes: observed.free_bytes(),
        total_bytes: observed.total_bytes(),
        used_bytes: observed.used_bytes(),
        omitted: details.server.store_points.saturating_sub(observed.store_points.len() as u64),
        is_outdated: details.server.condition != ServerCondition::Online,
    })
}

pub(super) fn link(server: &Server) -> Cell {
    Cell::object("server", server.id, &server.name)
}

fn destination(server: &Server) -> Cell {
    match &server.destination_name {
        Some(name) => Cell::object("destination", server.destination, name),
        None => Cell::muted(format!("destination {}, removed", server.destination)),
    }
}
