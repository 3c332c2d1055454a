//! Storage > Archives.

mod dialogs;

use bursar_domain::Permission;
use bursar_wire::{
    archives::{Archive, ArchiveAmount, ArchiveLocation, ArchiveState, ArchiveTotals},
    devices::Device,
    sizes,
};

use dialogs::{MOVE, PLACE, PURGE};

use super::{moves, repositories, storage::with_reason};
use crate::{
    context::Context,
    error::Result,
    list::{Controls, List},
    routes::{Area, Route},
    url::Url,
    view::{Cell, Facts, Page, Section, Table, Tone, capitalized, count, with_capital},
};

pub(super) const LIST: &str = "/storage/archives";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .covers(&[("list_archives", "archive list")]),
        Route::new("/storage/archives/{id}", |context| Box::pin(show(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .shows("archive")
            .covers(&[("read_archive", "archive show"), ("read_archive", "credential list")]),
    ],
    actions: &[&PLACE, &MOVE, &PURGE],
};

const VIEWS: &[(&str, &str)] = &[
    ("All", ""),
    ("Cold", "state=cold"),
    ("Expired", "state=expired"),
    ("Damaged", "damaged=true"),
    ("Overdue", "overdue=true"),
    ("Moving", "moving=true"),
    ("Lost", "state=lost"),
];

async fn list(context: &Context) -> Result<Page> {
    let (archives, controls) = context.list(List::of("archives").search("guid").views(VIEWS)).await?;
    Ok(Page::new("Archives").section(Section::untitled("archives").table(table(&archives, controls, ("Device", device)))))
}

/// The archives of a device, for its page.
pub(super) async fn of_device(context: &Context, device: &Device) -> Result<Option<Section>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    let (archives, controls) = context.excerpt(List::of("archives"), &format!("device={}", device.id), LIST).await?;
    let section = Section::new("archives", "Archives")
        .button(repositories::credentials::ISSUE.on(device.id))
        .button_if(!device.deactivated, PLACE.on(device.id));
    Ok(Some(section.table(table(&archives, controls, ("Destination", destination)))))
}

/// `owner` is the column that tells the archives apart.
fn table(archives: &[Archive], controls: Controls, owner: (&str, fn(&Archive) -> Cell)) -> Table {
    Table::of(archives, |archive| archive.id)
        .column("Archive", |archive| Cell::object("archive", archive.id, title(archive.id)))
        .sorts("id")
        .column(owner.0, owner.1)
        .column("State", state)
        .column("Last backup", repositories::last_backup)
        .column("Home", |archive| location(&archive.home))
        .minor()
        .column("Size", |archive| Cell::size(archive.bytes))
        .numeric()
        .column("Deletion", |archive| archive.deletes_at.as_deref().map(Cell::time))
        .minor()
        .controls(controls)
        .when_empty("No archives yet. A device gets one with its first backup to a destination.")
        .into()
}

async fn show(context: &Context) -> Result<Page> {
    let archive = read(context).await?;
    let id = archive.id;
    let is_stored = matches!(archive.state, ArchiveState::Active | ArchiveState::Cold | ArchiveState::Expired);
    let damage = archive.damage.as_ref().map(|damage| with_reason("The archive is damaged", &damage.detail));
    let moving =
        archive.moving.map(|id| Cell::text("The archive is being moved.").and(Cell::object("move", id, "Show progress")));
    let section =
        Section::untitled("archive").notice(Tone::Bad, damage).notice(Tone::Busy, moving).facts(facts(context, &archive).await?);
    Ok(Page::new(title(id))
        .state(state(&archive))
        .button_if(is_stored && archive.moving.is_none(), MOVE.on(id))
        .button_if(can_purge(&archive), PURGE.on(id))
        .button_if(can_purge(&archive) && archive.repository.is_some(), repositories::PURGE_WITHOUT_DELAY.on(id))
        .section(section)
        .optional_section(repositories::section(&archive))
        .optional_section(repositories::credentials::section(&archive))
        .optional_section(moves::of_archive(context, id).await?))
}

async fn facts(context: &Context, archive: &Archive) -> Result<Facts> {
    let deletion = |time| Cell::time(time).and(Cell::muted("at the earliest, unless the device is reactivated"));
    Ok(Facts::new()
        .fact("Alerts", super::storage::firing_alerts(context, "archive", archive.id).await?)
        .fact("GUID", Cell::code(&archive.guid))
        .fact("Device", device(archive))
        .fact("Destination", destination(archive))
        .fact("Home", location(&archive.home))
        .fact("Directory", Cell::code(&archive.home.directory))
        .fact("Size", Cell::size(archive.bytes).and(Cell::muted(format!("in {}", count(archive.objects, "object")))))
        .fact(&format!("{} until", capitalized(archive.state.as_str())), archive.state_until.as_deref().map(Cell::time))
        .fact("Deletion", archive.deletes_at.as_deref().map(deletion))
        .fact("Placement", Cell::lines(archive.placement.iter().map(|reason| Cell::text(with_capital(&reason.detail)))))
        .fact("Placed", &archive.created))
}

fn can_purge(archive: &Archive) -> bool {
    match archive.state {
        ArchiveState::Cold | ArchiveState::Expired | ArchiveState::Lost => true,
        ArchiveState::Active => archive.damage.as_ref().is_some_and(|damage| damage.code == "missing"),
        ArchiveState::Creating | ArchiveState::Deleting => false,
    }
}

fn state(archive: &Archive) -> Cell {
    let tone = match archive.state {
        ArchiveState::Creating | ArchiveState::Deleting => Tone::Busy,
        ArchiveState::Active => Tone::Good,
        ArchiveState::Cold => Tone::Neutral,
        ArchiveState::Expired => Tone::Warning,
        ArchiveState::Lost => Tone::Bad,
    };
    Cell::status(tone, capitalized(archive.state.as_str()))
        .and(archive.damage.as_ref().map(|_| Cell::status(Tone::Bad, "Damaged")))
        .and(archive.moving.map(|_| Cell::muted("moving")))
}

pub(super) fn title(archive: u64) -> String {
    format!("Archive {archive}")
}

pub(super) fn location(location: &ArchiveLocation) -> Cell {
    named("store_point", location.store_point, location.store_point_name.as_ref()).and(Cell::muted("on")).and(named(
        "server",
        location.server,
        location.server_name.as_ref(),
    ))
}

pub(super) fn amount(amount: ArchiveAmount) -> String {
    format!("{}, {}", count(amount.archives, "archive"), sizes::display(amount.bytes))
}

/// The archives of a store point, server or destination, with a link to their list. `kind` is a filter field of that list.
pub(super) fn totals(kind: &str, id: u64, totals: ArchiveTotals) -> Cell {
    let ArchiveTotals { count: archives, stored_bytes: bytes, cold_bytes, .. } = totals;
    if archives == 0 {
        return Cell::muted("None");
    }
    Cell::link(Url::new(LIST).with("filter", format!("{kind}={id}")), amount(ArchiveAmount { archives, bytes }))
        .and((cold_bytes > 0).then(|| Cell::muted(format!("of which {} cold", sizes::display(cold_bytes)))))
        .and(damaged(totals))
}

pub(super) fn damaged(totals: ArchiveTotals) -> Option<Cell> {
    (totals.damaged > 0).then(|| Cell::status(Tone::Bad, count(totals.damaged, "damaged archive")))
}

fn device(archive: &Archive) -> Cell {
    named("device", archive.device, archive.device_name.as_ref())
}

fn destination(archive: &Archive) -> Cell {
    named("destination", archive.destination, archive.destination_name.as_ref())
}

/// An object without a name was removed, and has no page.
fn named(kind: &str, id: u64, name: Option<&String>) -> Cell {
    name.map_or_else(|| Cell::muted(format!("{} {id}, removed", kind.replace('_', " "))), |name| Cell::object(kind, id, name))
}

pub(super) async fn read(context: &Context) -> Result<Archive> {
    context.read(format!("archives/{}", context.id()?)).await
}
