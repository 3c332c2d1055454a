//! Storage > Destinations.

mod balance;
mod dialogs;
mod policy;

use bursar_domain::Permission;
use bursar_wire::{
    capacity::Capacity,
    destinations::{Accepting, Balancing, Destination, RollUp},
    servers::ServerDetails,
    sizes,
};

pub(super) use dialogs::{ADD, split_window};
use dialogs::{EDIT, REMOVE};

use super::{
    archives, mirrors, protection, servers,
    storage::{self, Space},
};
use crate::{
    context::Context,
    error::Result,
    list::{Controls, List},
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone, count},
};

const LIST: &str = "/storage/destinations";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::DestinationRead)
            .with_past()
            .covers(&[("list_destinations", "destination list"), ("read_capacity", "")]),
        Route::new("/storage/destinations/{id}", |context| Box::pin(show(context)))
            .needs(Permission::DestinationRead)
            .with_past()
            .shows("destination")
            .covers(&[
                ("read_destination", "destination show"),
                ("read_archive_policy", ""),
                ("read_restic_settings", ""),
                ("read_restore_policy", ""),
                ("read_trash_lock", ""),
                ("read_mirror_settings", ""),
            ]),
        Route::new("/storage/destinations/{id}/balance", |context| Box::pin(balance::show(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .covers(&[("read_balance_plan", "destination balance")]),
    ],
    actions: &[&ADD, &EDIT, &policy::EDIT, &REMOVE],
};

async fn list(context: &Context) -> Result<Page> {
    let (destinations, controls) = context.list(List::of("destinations").search("name").sorted_by("name")).await?;
    let section = Section::untitled("destinations").table(table(context, &destinations, controls, true).await?);
    Ok(Page::new("Destinations").button(ADD.button().primary()).section(section))
}

/// The destinations of a site, for its page.
pub(super) async fn of_site(context: &Context, site: u64) -> Result<Option<Section>> {
    if !context.can(Permission::DestinationRead) {
        return Ok(None);
    }
    let list = List::of("destinations").sorted_by("name");
    let (destinations, controls) = context.excerpt(list, &format!("site={site}"), LIST).await?;
    let section = Section::new("destinations", "Destinations").button(ADD.button().with("site", site));
    Ok(Some(section.table(table(context, &destinations, controls, false).await?)))
}

async fn table(context: &Context, destinations: &[Destination], controls: Controls, shows_site: bool) -> Result<Table> {
    let mut table = Table::of(destinations, |row| row.id)
        .column("Name", |row| Cell::object("destination", row.id, &row.name))
        .sorts("name")
        .column("State", state);
    if shows_site {
        let sites = context.names("site", "sites", destinations.iter().map(|row| row.site).collect()).await;
        table = table.column("Site", |row| sites.link(row.site)).minor();
    }
    table = table
        .column("Servers", |row| Cell::number(row.roll_up.servers))
        .numeric()
        .column("Store points", |row| Cell::number(row.roll_up.store_points))
        .numeric()
        .minor();
    if let Some(capacity) = capacity(context).await? {
        table = table
            .column("Disk usage", |row| space(&capacity, row.id).map(Space::usage))
            .column("Free", |row| space(&capacity, row.id).map(Space::free))
            .numeric()
            .column("Size", |row| space(&capacity, row.id).map(Space::total))
            .numeric()
            .minor()
            .column("Stored", |row| space(&capacity, row.id).map(Space::stored))
            .numeric()
            .minor();
    }
    Ok(table.controls(controls).when_empty("No destinations yet.").suggests(&ADD, "Add one, then add its servers.").into())
}

async fn show(context: &Context) -> Result<Page> {
    let destination = read(context).await?;
    let id = destination.id;
    let space = capacity(context).await?.and_then(|capacity| space(&capacity, id));
    let page = Page::new(&destination.name)
        .state(state(&destination))
        .button(servers::ADD.button().with("destination", id).primary())
        .button(EDIT.on(id))
        .button_if(destination.roll_up.servers == 0, REMOVE.on(id))
        .section(Section::untitled("destination").facts(facts(context, &destination, space).await?))
        .optional_section(super::forecast::of_destination(context, id).await?)
        .section(mirrors::of_destination(&destination))
        .optional_section(protection::of_object(context, "destination", id).await?)
        .section(policy::section(context, id).await?)
        .section(super::repositories::settings::of_destination(context, id).await?);
    if !context.can(Permission::ServerRead) {
        return Ok(page);
    }
    let (servers, controls) = servers::of_destination(context, id).await?;
    Ok(page
        .section(Section::new("servers", "Servers").table(servers::table(&servers, controls, servers::Columns::Basic)))
        .optional_section(free_space(&servers)))
}

async fn facts(context: &Context, destination: &Destination, space: Option<Space>) -> Result<Facts> {
    let Destination { id, site, free_space, .. } = destination;
    let thresholds = format!("Warning below {} %, critical below {} %", free_space.warning_percent, free_space.critical_percent);
    let plan = context.can(Permission::StorePointRead).then(|| Cell::link(format!("{LIST}/{id}/balance"), "Balance plan"));
    Ok(Facts::new()
        .fact("Alerts", storage::firing_alerts(context, "destination", *id).await?)
        .id(*id)
        .fact("Description", &destination.description)
        .fact("Site", context.names("site", "sites", vec![*site]).await.link(*site))
        .fact("Offered to users", Cell::yes_or_no(destination.offered))
        .fact("Store points", Cell::number(destination.roll_up.store_points))
        .fact("Archives", archives::totals("destination", *id, destination.archives))
        .fact("Stored", space.map(Space::stored))
        .fact("Disk space", space.map(Space::bar_with_summary))
        .fact("Free space alerts", thresholds)
        .fact("Balancing", balancing(&destination.balancing).line(plan))
        .fact("Created", &destination.created))
}

fn free_space(servers: &[ServerDetails]) -> Option<Section> {
    let rows: Vec<_> = servers.iter().filter_map(|row| Some((&row.server, servers::space(row)?))).collect();
    let bars = rows.iter().map(|(server, space)| (servers::link(server), space.bar(), space.summary())).collect();
    let table = Table::of(&rows, |(server, _)| server.id)
        .column("Server", |(server, _)| servers::link(server))
        .column("Stored", |(_, space)| space.stored())
        .numeric()
        .column("Size", |(_, space)| space.total())
        .numeric()
        .column("Free", |(_, space)| Cell::size(space.free_bytes))
        .numeric();
    (!rows.is_empty()).then(|| Section::new("free-space", "Free space").chart(bars, table))
}

fn state(destination: &Destination) -> Cell {
    let RollUp { servers, offline_servers, store_points, accepting } = destination.roll_up;
    if servers > 0 && offline_servers == servers {
        return Cell::status(Tone::Offline, "Offline");
    }
    let state = match accepting {
        _ if servers == 0 => Cell::status(Tone::Neutral, "No servers"),
        _ if store_points == 0 => Cell::status(Tone::Neutral, "No store points"),
        Accepting::All => Cell::status(Tone::Good, "Accepting backups"),
        Accepting::Some => Cell::status(Tone::Warning, "Partly accepting"),
        Accepting::None => Cell::status(Tone::Bad, "Not accepting"),
    };
    state.and((offline_servers > 0).then(|| Cell::muted(format!("{} offline", count(offline_servers, "server")))))
}

fn balancing(balancing: &Balancing) -> Cell {
    if !balancing.enabled {
        return Cell::text("Off");
    }
    let moves = count(balancing.concurrency.into(), "archive");
    Cell::text(format!("Allowed variance {} %, up to {moves} at once", balancing.allowed_variance_percent))
        .line(balancing.window.as_ref().map(|window| format!("From {} to {} UTC", window.from, window.to)))
        .line(balancing.rate_bytes_per_second.map(|rate| format!("At most {}/s", sizes::display(rate))))
}

/// Disk space is observed, so it exists only for the present and with a quorum.
async fn capacity(context: &Context) -> Result<Option<Capacity>> {
    if context.is_read_only() || !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    context.read_current("capacity").await.map(Some)
}

fn space(capacity: &Capacity, destination: u64) -> Option<Space> {
    Space::of_sum(capacity.destinations.iter().find(|found| found.id == destination)?.space)
}

pub(super) async fn read(context: &Context) -> Result<Destination> {
    context.read(format!("destinations/{}", context.id()?)).await
}
