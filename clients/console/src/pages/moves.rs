//! Storage > Moves.

use bursar_domain::Permission;
use bursar_wire::{
    moves::{ArchiveWait, Move, MoveStage},
    sizes,
};
use hyper::Method;

use super::archives::{self, location};
use crate::{
    context::Context,
    dialog::Dialog,
    error::Result,
    list::{Controls, List},
    routes::{Action, Area, Route},
    url::Url,
    view::{Bar, Cell, Facts, Page, Row, Section, Table, Tone, capitalized, sentence},
};

const LIST: &str = "/storage/moves";
const ACTIVE: &str = "active=true";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .covers(&[("list_moves", "move list")]),
        Route::new("/storage/moves/{id}", |context| Box::pin(show(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .shows("move")
            .covers(&[("read_move", "move show")]),
    ],
    actions: &[&CANCEL],
};

const CANCEL: Action = Action::new("cancel-move", "Cancel move", |context| Box::pin(cancel(context)))
    .needs(Permission::ArchiveMove)
    .covers(&[("cancel_move", "move cancel")]);

const VIEWS: &[(&str, &str)] = &[("All", ""), ("Active", ACTIVE), ("Failed", "stage=failed"), ("Cancelled", "stage=cancelled")];

async fn list(context: &Context) -> Result<Page> {
    let (moves, controls) = context.list(moves().views(VIEWS)).await?;
    Ok(Page::new("Moves").section(Section::untitled("moves").table(table(&moves, controls))))
}

/// The recent moves of an archive, for its page.
pub(super) async fn of_archive(context: &Context, archive: u64) -> Result<Option<Section>> {
    let (moves, controls) = context.excerpt(moves(), &format!("archive={archive}"), LIST).await?;
    Ok((!moves.is_empty()).then(|| Section::new("moves", "Moves").table(table(&moves, controls))))
}

/// A link to the moves of a destination.
pub(super) fn of_destination(destination: u64) -> Cell {
    Cell::link(Url::new(LIST).with("filter", format!("destination={destination}")), "Moves in the destination")
}

pub(super) async fn active(context: &Context) -> Result<Vec<Move>> {
    context.first(Permission::StorePointRead, "moves", ACTIVE).await
}

pub(super) fn active_url() -> Url {
    Url::new(LIST).with("filter", ACTIVE)
}

/// For the overview.
pub(super) async fn running(context: &Context) -> Result<Vec<Row>> {
    let row = |row: &Move| {
        let state = if row.waiting_on.is_empty() { sizes::display(row.bytes) } else { "Waiting".to_owned() };
        (link(row), Cell::muted(state).and(progress(row.copied_bytes, row.bytes)))
    };
    Ok(active(context).await?.iter().map(row).collect())
}

pub(super) fn link(row: &Move) -> Cell {
    Cell::object("move", row.id, row.device_name.as_ref().map_or_else(|| title(row), |device| format!("Move of {device}")))
}

fn moves() -> List {
    List::of("moves").sorted_by("-id")
}

fn table(moves: &[Move], controls: Controls) -> Table {
    Table::of(moves, |row| row.id)
        .column("Move", |row| Cell::object("move", row.id, title(row)))
        .sorts("id")
        .column("Stage", stage)
        .column("Archive", archive)
        .column("From", |row| location(&row.from))
        .minor()
        .column("To", |row| location(&row.to))
        .minor()
        .column("Size", |row| Cell::size(row.bytes))
        .numeric()
        .column("Reason", |row| capitalized(row.reason.as_str()))
        .minor()
        .controls(controls)
        .when_empty("No recent moves. Balancing, drains and operators start them.")
        .into()
}

async fn show(context: &Context) -> Result<Page> {
    let row = read(context).await?;
    let facts = Facts::new()
        .fact("Archive", archive(&row))
        .fact("From", location(&row.from))
        .fact("To", location(&row.to))
        .fact("Reason", capitalized(row.reason.as_str()))
        .fact("Size", Cell::size(row.bytes))
        .fact("Copied", row.stage.is_active().then(|| progress(row.copied_bytes, row.bytes).and(Cell::size(row.copied_bytes))))
        .fact("Rate limit", row.rate_bytes_per_second.map(|rate| format!("{}/s", sizes::display(rate))))
        .fact("Leftover copy", row.cleanup_pending.then(|| cleanup(&row)))
        .fact("Planned", &row.created)
        .fact("Changed", &row.changed);
    let end = row.end.as_ref().map(|end| Cell::text(sentence(&end.detail)).and("The source stays the home of the archive."));
    Ok(Page::new(title(&row))
        .state(stage(&row))
        .button_if(row.stage.is_active(), CANCEL.on(row.id))
        .button_if(row.cleanup_pending, super::unknown_copies::ADOPT_LEFTOVER.on(row.id))
        .section(Section::untitled("move").notice(tone(row.stage), end).facts(facts))
        .optional_section(waits(&row.waiting_on)))
}

async fn cancel(context: &Context) -> Result<Dialog> {
    let id = read(context).await?.id;
    Ok(Dialog::new(format!("Cancel move {id}"), Method::POST, format!("moves/{id}/cancel"), format!("{LIST}/{id}"))
        .description("The archive stays on the source. The copy on the target is deleted.")
        .argument(id))
}

/// What a move or a drain waits for, and what to do about it.
pub(super) fn waits(waits: &[ArchiveWait]) -> Option<Section> {
    let until = |wait: &ArchiveWait| wait.until.as_deref().map(|until| Cell::muted("Until").and(Cell::time(until)));
    let table = Table::of(waits, |wait| format!("{}-{}-{}", wait.code, wait.object.kind, wait.object.id))
        .column("Object", |wait| &wait.object)
        .column("Condition", |wait| Cell::text(sentence(&wait.reason)).and(until(wait)).line(Cell::prose(&wait.remedy)))
        .wraps();
    (!waits.is_empty()).then(|| Section::new("waits", "Waiting for").table(table))
}

pub(super) fn progress(done: u64, total: u64) -> Cell {
    Cell::bar(Bar::of_total(total).part(Tone::Busy, done))
}

async fn read(context: &Context) -> Result<Move> {
    context.read(format!("moves/{}", context.id()?)).await
}

fn title(row: &Move) -> String {
    format!("Move {}", row.id)
}

/// Without the name of its device, the archive was removed or is about to be.
fn archive(row: &Move) -> Cell {
    let title = archives::title(row.archive);
    match &row.device_name {
        Some(device) => Cell::object("archive", row.archive, title).and(Cell::muted(format!("of {device}"))),
        None => Cell::text(title),
    }
}

fn cleanup(row: &Move) -> Cell {
    match &row.cleanup_at {
        Some(time) => Cell::text("Kept at least until").and(Cell::time(time)),
        None => Cell::text("Being deleted"),
    }
}

fn stage(row: &Move) -> Cell {
    Cell::status(tone(row.stage), capitalized(row.stage.as_str()))
}

const fn tone(stage: MoveStage) -> Tone {
    match stage {
        MoveStage::Planned | MoveStage::Copying | MoveStage::Verified => Tone::Busy,
        MoveStage::Switched | MoveStage::Cleaned => Tone::Good,
        MoveStage::Cancelled => Tone::Neutral,
        MoveStage::Failed => Tone::Bad,
    }
}
