//! Storage > Store points.

mod capacity;
mod dialogs;

use std::collections::BTreeMap;

use bursar_domain::Permission;
use bursar_wire::{
    capacity::StorePointCapacity,
    objects::NamedObject,
    servers::{Server, StorePointObserved},
    store_points::{StorePoint, StorePointCondition, StorePointDetails, StorePointIntent},
};

pub(super) use dialogs::ADD;
use dialogs::{ABANDON, ACTIVATE, ATTACH, DRAIN, EDIT, REMOVE, REPLACE, RETIRE};

use super::{
    archives, drains, protection,
    storage::{self, Space, with_reason},
};
use crate::{
    context::Context,
    dialog::Choice,
    error::Result,
    list::{Controls, List},
    routes::{Area, Route},
    view::{Cell, Facts, Page, Section, Table, Tone, capitalized},
};

const LIST: &str = "/storage/store-points";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .covers(&[("list_store_points", "store-point list")]),
        Route::new("/storage/store-points/{id}", |context| Box::pin(show(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .shows("store_point")
            .covers(&[("read_store_point", "store-point show"), ("read_store_point_capacity", "store-point capacity")]),
    ],
    actions: &[&ADD, &ATTACH, &EDIT, &DRAIN, &ACTIVATE, &RETIRE, &REPLACE, &ABANDON, &REMOVE],
};

const VIEWS: &[(&str, &str)] = &[
    ("All", ""),
    ("Offline", "condition=offline"),
    ("Unknown", "condition=unknown"),
    ("Failed", "condition=failed"),
    ("Not accepting data", "accepting_data=false"),
    ("Draining", "intent=draining"),
    ("Retired", "present=false"),
];

const AWAITS_SURVEY: &str = "The server has yet to compare the store point with the ledger. Until then, the restic repositories of \
    its destination refuse deletions.";

async fn list(context: &Context) -> Result<Page> {
    let (store_points, controls) = context.list(store_points().search("name").views(VIEWS)).await?;
    let section = Section::untitled("store-points").table(table(context, &store_points, controls, ("Server", server)));
    let can_add = context.status.as_ref().is_none_or(|status| status.counts.servers > status.counts.servers_offline);
    Ok(Page::new("Store points").button_if(can_add, ADD.button().primary()).button_if(can_add, ATTACH.button()).section(section))
}

/// The store points of a server, for its page.
pub(super) async fn of_server(context: &Context, server: u64) -> Result<Option<Section>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    let (store_points, controls) = context.excerpt(store_points(), &format!("server={server}"), LIST).await?;
    let table = table(context, &store_points, controls, ("Path", |store_point| Cell::code(&store_point.path)));
    Ok(Some(Section::new("store-points", "Store points").table(table)))
}

/// The store points of a destination that the user can select as the target for archives on `source`.
pub(super) async fn targets(context: &Context, destination: u64, source: u64) -> Result<Vec<Choice>> {
    let servers: Vec<Server> = context.all("servers", &format!("destination={destination}")).await?;
    let servers: BTreeMap<_, _> = servers.into_iter().map(|server| (server.id, server.name)).collect();
    let store_points: Vec<StorePoint> = context.all("store-points", "intent=active").await?;
    let choice = |row: &StorePoint| Some(Choice::new(row.id, format!("{} on {}", row.name, servers.get(&row.server)?)));
    Ok(store_points.iter().filter(|row| row.id != source).filter_map(choice).collect())
}

fn store_points() -> List {
    List::of("store-points").sorted_by("name").observed()
}

/// `location` is the column that says where a store point is.
fn table(context: &Context, rows: &[StorePointDetails], controls: Controls, location: (&str, fn(&StorePoint) -> Cell)) -> Table {
    let mut table = Table::of(rows, |row| row.store_point.id)
        .column("Name", |row| Cell::object("store_point", row.store_point.id, &row.store_point.name))
        .sorts("name")
        .column("State", |row| state(&row.store_point).and(archives::damaged(row.store_point.archives)))
        .column(location.0, |row| location.1(&row.store_point));
    if !context.is_read_only() {
        table = table
            .column("Disk usage", |row| space(row).map(Space::usage))
            .minor()
            .column("Free", |row| space(row).map(Space::free))
            .numeric()
            .column("Size", |row| space(row).map(Space::total))
            .numeric()
            .minor();
    }
    table
        .column("Archives", |row| Cell::number(row.store_point.archives.count))
        .numeric()
        .minor()
        .column("Stored", |row| Cell::size(row.store_point.archives.stored_bytes))
        .numeric()
        .minor()
        .column("Accepting data", |row| Cell::yes_or_no(row.store_point.accepting_data))
        .minor()
        .column("New archives", |row| Cell::yes_or_no(row.store_point.accepting_new_archives))
        .minor()
        .column("Balancing", |row| Cell::yes_or_no(row.store_point.balancing))
        .minor()
        .controls(controls)
        .when_empty("No store points yet.")
        .suggests(&ADD, "Add one on a server that is online.")
        .into()
}

async fn show(context: &Context) -> Result<Page> {
    let details: StorePointDetails = context.read(format!("store-points/{}", context.id()?)).await?;
    let store_point = &details.store_point;
    let (id, intent) = (store_point.id, store_point.intent);
    let is_present = intent != StorePointIntent::Retired;
    let capacity: Option<StorePointCapacity> =
        if is_present { Some(context.read(format!("store-points/{id}/capacity")).await?) } else { None };
    let is_in_use = capacity.as_ref().is_some_and(|capacity| !capacity::is_empty(&capacity.holdings));
    let section = Section::untitled("store-point")
        .notice(tone(store_point), problem(store_point).filter(|_| is_present))
        .notice(Tone::Busy, (is_present && store_point.awaits_survey).then_some(AWAITS_SURVEY))
        .facts(facts(context, &details).await?);
    Ok(Page::new(&store_point.name)
        .state(state(store_point))
        .button_if(is_present, EDIT.on(id))
        .button_if(intent == StorePointIntent::Active, DRAIN.on(id))
        .button_if(intent == StorePointIntent::Draining, ACTIVATE.on(id))
        .button_if(is_in_use, RETIRE.on(id))
        .button_if(is_in_use, REPLACE.on(id))
        .button_if(is_in_use && store_point.condition != StorePointCondition::Online, ABANDON.on(id))
        .button_if(is_present && !is_in_use, REMOVE.on(id))
        .section(section)
        .optional_section(protection::of_object(context, "store_point", id).await?)
        .optional_section(drains::of_source(context, "store_point", id).await?)
        .optional_section(capacity.and_then(|capacity| capacity::section(context, &capacity))))
}

async fn facts(context: &Context, details: &StorePointDetails) -> Result<Facts> {
    let store_point = &details.store_point;
    let server_state = if store_point.server_online { "online" } else { "not online" };
    Ok(Facts::new()
        .fact("Alerts", storage::firing_alerts(context, "store_point", store_point.id).await?)
        .id(store_point.id)
        .fact("Server", server(store_point).and(Cell::muted(server_state)))
        .fact("Path", Cell::code(&store_point.path))
        .fact("Directory", Cell::code(&store_point.directory))
        .fact("Archives", archives::totals("store_point", store_point.id, store_point.archives))
        .fact("Stored", space(details).map(Space::stored))
        .fact("Disk space", disk_space(context, details))
        .fact("Quota", store_point.quota_bytes.map_or_else(|| Cell::text("Unlimited"), Cell::size))
        .fact("Accepting data", Cell::yes_or_no(store_point.accepting_data))
        .fact("Accepting new archives", Cell::yes_or_no(store_point.accepting_new_archives))
        .fact("Balancing", Cell::yes_or_no(store_point.balancing))
        .fact("Notes", &store_point.notes)
        .fact("Created", &store_point.created))
}

fn disk_space(context: &Context, details: &StorePointDetails) -> Option<Cell> {
    if let Some(space) = space(details) {
        return Some(space.bar_with_summary());
    }
    // In other states, the page has already given the reason.
    let is_expected = context.as_of().is_none() && tone(&details.store_point) == Tone::Good;
    details.observed_absent.as_ref().filter(|_| is_expected).map(|reason| Cell::muted(with_reason("Unknown", reason)))
}

fn state(store_point: &StorePoint) -> Cell {
    let StorePoint { intent, condition, server_online, .. } = store_point;
    if *intent == StorePointIntent::Retired {
        return Cell::status(Tone::Neutral, "Retired");
    }
    Cell::status(tone(store_point), capitalized(condition.as_str()))
        .and((!server_online).then(|| Cell::muted("server not online")))
        .and(store_point.awaits_survey.then(|| Cell::muted("not surveyed")))
        .and((*intent == StorePointIntent::Draining).then(|| Cell::muted("draining")))
}

fn tone(store_point: &StorePoint) -> Tone {
    match store_point.condition {
        _ if store_point.intent == StorePointIntent::Retired => Tone::Neutral,
        StorePointCondition::Creating => Tone::Busy,
        StorePointCondition::Failed { .. } => Tone::Bad,
        StorePointCondition::Online if store_point.cannot_write.is_some() => Tone::Bad,
        StorePointCondition::Online => Tone::Good,
        StorePointCondition::Unknown { .. } if store_point.server_online => Tone::Neutral,
        StorePointCondition::Offline { .. } | StorePointCondition::Unknown { .. } => Tone::Offline,
    }
}

fn problem(store_point: &StorePoint) -> Option<String> {
    match &store_point.condition {
        StorePointCondition::Failed { detail, .. } => Some(with_reason("The server could not create the directory", detail)),
        StorePointCondition::Offline { detail, .. } => Some(with_reason("The server cannot use the store point", detail)),
        StorePointCondition::Unknown { detail, .. } => Some(with_reason("The state of the store point is unknown", detail)),
        StorePointCondition::Online => {
            store_point.cannot_write.as_ref().map(|why| with_reason("The store point refuses backups", &why.detail))
        }
        StorePointCondition::Creating => None,
    }
}

fn space(details: &StorePointDetails) -> Option<Space> {
    let StorePointObserved { free_bytes, total_bytes, used_bytes, .. } = details.observed?;
    let is_outdated = details.store_point.condition != StorePointCondition::Online;
    Some(Space { free_bytes, total_bytes, used_bytes, omitted: 0, is_outdated })
}

fn server(store_point: &StorePoint) -> Cell {
    Cell::from(&NamedObject { kind: "server".into(), id: store_point.server, name: store_point.server_name.clone() })
}
