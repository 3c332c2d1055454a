//! Storage > Archives.

mod dialogs;

use bursar_domain::Permission;
use bursar_wire::{
    archives::{Archive, ArchiveAmount, ArchiveIntegrity, ArchiveLocation, ArchiveState, ArchiveTotals},
    device_protection::DeviceDetails,
    mirrors::ArchiveFailback,
    sizes,
};

use dialogs::{MOVE, PLACE, PURGE};

use super::{mirrors, moves, repositories, storage::with_reason};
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
            .covers(&[
                ("read_archive", "archive show"),
                ("read_archive_integrity", "archive show"),
                ("read_archive_failback", "archive failback"),
                ("list_credentials", "credential list"),
                ("list_restore_points", "archive restore-points"),
            ]),
    ],
    actions: &[&PLACE, &MOVE, &PURGE],
};

const MIRRORS: &str = "is_mirror=true";

const VIEWS: &[(&str, &str)] = &[
    ("All", ""),
    ("Cold", "state=cold"),
    ("Expired", "state=expired"),
    ("Damaged", "damaged=true"),
    ("Overdue", "overdue=true"),
    ("Moving", "moving=true"),
    ("Lost", "state=lost"),
    ("Home unreadable", "home_unreadable=true"),
    ("Awaits failback", "awaits_failback=true"),
    ("Mirror not in sync", "mirror=behind"),
    ("Mirrors", MIRRORS),
];

async fn list(context: &Context) -> Result<Page> {
    let (archives, controls) = context.list(List::of("archives").search("guid").views(VIEWS)).await?;
    let is_place = |filter: &&str| ["store_point=", "server=", "destination="].iter().any(|field| filter.starts_with(field));
    let mirrors =
        context.parameter("filter").filter(is_place).map(|filter| Cell::link(mirrors_url(filter), "Show the mirrors there"));
    let section = Section::untitled("archives").table(table(&archives, controls, ("Device", device))).text(mirrors);
    // The users of a site have no list of devices.
    let has_no_devices = !context.can(Permission::DeviceRead);
    Ok(Page::new("Archives").button_if(has_no_devices, repositories::credentials::ADD_DEVICE.button()).section(section))
}

/// The list of the mirrors that meet a condition.
pub(super) fn mirrors_url(condition: &str) -> Url {
    Url::new(LIST).with("filter", format!("{MIRRORS},{condition}"))
}

/// The archive that the state of a device is about. `None` if the user may not see it.
pub(super) async fn first_of(context: &Context, device: &DeviceDetails) -> Result<Option<Archive>> {
    let id = device.protection.as_ref().and_then(|protection| protection.archive);
    let Some(id) = id.filter(|_| context.can(Permission::StorePointRead)) else { return Ok(None) };
    match context.read(format!("archives/{id}")).await {
        Err(error) if error.status == 404 => Ok(None),
        read => read.map(Some),
    }
}

/// The archives of a device, for its page.
pub(super) async fn of_device(context: &Context, device: &DeviceDetails) -> Result<Option<Section>> {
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
        .column("Mirror", mirrors::state)
        .minor()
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
    let failback: ArchiveFailback = context.read(format!("archives/{id}/failback")).await?;
    let is_stored = matches!(archive.state, ArchiveState::Active | ArchiveState::Cold | ArchiveState::Expired);
    let damage = archive.damage.as_ref().map(|damage| with_reason("The archive is damaged", &damage.detail));
    let moving =
        archive.moving.map(|id| Cell::text("The archive is being moved.").and(Cell::object("move", id, "Show progress")));
    let section = Section::untitled("archive")
        .notice(Tone::Bad, damage)
        .notice(Tone::Busy, moving)
        .notice(Tone::Warning, promotion_notice(&archive))
        .notice(Tone::Warning, failback_notice(&failback))
        .notice(Tone::Bad, archive.job_error.as_ref().map(|error| with_reason("The server keeps failing", error)))
        .facts(facts(context, &archive).await?);
    let is_last_copy = is_last_copy(context, &archive).await;
    let has_mirror = archive.awaits_promotion || archive.mirror.as_ref().is_some_and(|mirror| mirror.archive.is_some());
    Ok(Page::new(with_capital(&described(&archive)))
        .state(state(&archive))
        .button_if(is_last_copy || (has_mirror && archive.home_unreadable), mirrors::PROMOTE.on(id))
        .button_if(failback.successor.is_some() && !failback.running && !archive.home_unreadable, mirrors::FAIL_BACK.on(id))
        .button_if(is_stored && archive.moving.is_none(), MOVE.on(id))
        .button_if(can_purge(&archive) || is_last_copy, PURGE.on(id))
        .button_if(can_purge(&archive) && archive.repository.is_some(), repositories::PURGE_WITHOUT_DELAY.on(id))
        .section(section)
        .optional_section(mirrors::of_archive(&archive))
        .optional_section(repositories::section(&archive))
        .optional_section(repositories::restore_points::section(context, &archive).await?)
        .optional_section(repositories::credentials::section(context, &archive).await?)
        .optional_section(moves::of_archive(context, id).await?))
}

fn failback_notice(failback: &ArchiveFailback) -> Option<Cell> {
    let successor = failback.successor?;
    let text = if failback.running { "The home is taking back the backups of" } else { "The backups since the promotion are in" };
    Some(Cell::text(text).and(Cell::object("archive", successor, title(successor))))
}

fn promotion_notice(archive: &Archive) -> Option<&'static str> {
    let notices = [
        (archive.awaits_promotion, "Only the mirror has the backups. The device cannot back up until it is promoted."),
        (archive.rebuilding, "The home is being rebuilt from the mirror. The archive serves no client meanwhile."),
        (archive.superseded, "Its mirror has taken over. If this home returns, a failback joins the two archives."),
    ];
    notices.into_iter().find_map(|(applies, text)| applies.then_some(text))
}

/// Whether the archive is a mirror whose source is gone or cannot be read.
async fn is_last_copy(context: &Context, archive: &Archive) -> bool {
    match archive.mirror_of.as_ref().filter(|_| archive.state != ArchiveState::Deleting).map(|source| source.archive) {
        Some(Some(source)) => {
            context.read::<Archive>(format!("archives/{source}")).await.is_ok_and(|source| source.home_unreadable)
        }
        Some(None) => true,
        None => false,
    }
}

async fn facts(context: &Context, archive: &Archive) -> Result<Facts> {
    let integrity: ArchiveIntegrity = context.read(format!("archives/{}/integrity", archive.id)).await?;
    let deletion = |time| Cell::time(time).and(Cell::muted("at the earliest, unless the device is reactivated"));
    Ok(Facts::new()
        .fact("Alerts", super::storage::firing_alerts(context, "archive", archive.id).await?)
        .fact("Device", device(archive))
        .fact("Destination", destination(archive))
        .fact("Mirror", archive.mirror.is_none().then(|| mirrors::state(archive)))
        .fact("Home", location(&archive.home))
        .fact("Directory", Cell::code(&archive.home.directory))
        .fact("Size", Cell::size(archive.bytes).and(Cell::muted(format!("in {}", count(archive.objects, "object")))))
        .fact("Verified", integrity.verified_at.as_deref().map_or_else(|| Cell::muted("Not yet"), Cell::time))
        .fact(&format!("{} until", capitalized(archive.state.as_str())), archive.state_until.as_deref().map(Cell::time))
        .fact("Deletion", archive.deletes_at.as_deref().map(deletion))
        .fact("Placement", Cell::lines(archive.placement.iter().map(|reason| Cell::text(with_capital(&reason.detail)))))
        .fact("Placed", &archive.created)
        .fact("GUID", Cell::code(&archive.guid)))
}

fn can_purge(archive: &Archive) -> bool {
    match archive.state {
        ArchiveState::Cold | ArchiveState::Expired | ArchiveState::Lost => true,
        ArchiveState::Active => {
            archive.damage.as_ref().is_some_and(|damage| damage.code == "missing" || archive.mirror_of.is_some())
        }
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
    let is_unreachable = archive.state == ArchiveState::Active && archive.home_unreadable;
    let status = if is_unreachable {
        Cell::status(Tone::Bad, "Unreachable")
    } else {
        Cell::status(tone, capitalized(archive.state.as_str()))
    };
    status
        .and(archive.damage.as_ref().map(|_| Cell::status(Tone::Bad, "Damaged")))
        .and(archive.moving.map(|_| Cell::muted("moving")))
        .and(archive.promotion_state().map(Cell::muted))
}

/// An archive in a title. The ID tells the archives of a device apart.
pub(super) fn described(Archive { id, device_name, mirror_of, .. }: &Archive) -> String {
    let noun = if mirror_of.is_some() { "mirror" } else { "archive" };
    device_name.as_ref().map_or_else(|| format!("{noun} {id}"), |device| format!("{noun} {id} of {device}"))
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
pub(super) fn named(kind: &str, id: u64, name: Option<&String>) -> Cell {
    name.map_or_else(|| Cell::muted(format!("{} {id}, removed", kind.replace('_', " "))), |name| Cell::object(kind, id, name))
}

pub(super) async fn read(context: &Context) -> Result<Archive> {
    context.read(format!("archives/{}", context.id()?)).await
}
