//! Storage > Unknown copies.

use bursar_domain::Permission;
use bursar_wire::{
    moves::{Move, MoveStage},
    unknown_copies::UnknownCopy,
};
use hyper::Method;
use serde_json::json;

use super::archives::location;
use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    list::List,
    routes::{Action, Area, Route},
    view::{Cell, Facts, Page, Section, Table},
};

const LIST: &str = "/storage/unknown-copies";

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .covers(&[("list_unknown_copies", "archive copies")]),
        Route::new("/storage/unknown-copies/{id}", |context| Box::pin(show(context)))
            .needs(Permission::StorePointRead)
            .with_past()
            .shows("unknown_copy")
            .covers(&[("read_unknown_copy", "archive copies")]),
    ],
    actions: &[&ADOPT, &ADOPT_LEFTOVER],
};

const ADOPT: Action = Action::new("adopt-unknown-copy", "Adopt", |context| Box::pin(adopt(context)))
    .needs(Permission::ArchiveMove)
    .covers(&[("adopt_copy", "archive adopt")]);
/// Its parameter `id` is the move.
pub(super) const ADOPT_LEFTOVER: Action =
    Action::new("adopt-leftover-copy", "Adopt leftover copy", |context| Box::pin(adopt_leftover(context)))
        .needs(Permission::ArchiveMove)
        .covers(&[("adopt_copy", "archive adopt")]);

async fn list(context: &Context) -> Result<Page> {
    let (copies, controls) = context.list::<UnknownCopy>(List::of("unknown-copies").search("guid")).await?;
    let table = Table::of(&copies, |copy| copy.id)
        .column("Directory", |copy| Cell::object("unknown_copy", copy.id, &copy.location.directory))
        .wraps()
        .column("Device", device)
        .column("Store point", |copy| location(&copy.location))
        .column("Size", size)
        .numeric()
        .column("Found", |copy| Cell::time(&copy.created.at))
        .minor()
        .controls(controls)
        .when_empty("No unknown copies. The ledger has all archives that the storage servers have found on their disks.");
    Ok(Page::new("Unknown copies").section(Section::untitled("unknown-copies").table(table)))
}

async fn show(context: &Context) -> Result<Page> {
    let copy = read(context).await?;
    let facts = Facts::new()
        .fact("Device", device(&copy))
        .fact("Store point", location(&copy.location))
        .fact("Directory", Cell::code(&copy.location.directory))
        .fact("Size", size(&copy))
        .fact("Found", Cell::time(&copy.created.at));
    Ok(Page::new(format!("Unknown copy {}", copy.id))
        .button_if(copy.complete, ADOPT.on(copy.id))
        .section(Section::untitled("unknown-copy").facts(facts)))
}

fn device(copy: &UnknownCopy) -> Cell {
    copy.device_name.as_ref().map_or_else(|| Cell::muted("No label"), Cell::text)
}

fn size(copy: &UnknownCopy) -> Cell {
    Cell::size(copy.bytes).and((!copy.complete).then(|| Cell::muted("unfinished")))
}

async fn read(context: &Context) -> Result<UnknownCopy> {
    context.read(format!("unknown-copies/{}", context.id()?)).await
}

async fn adopt(context: &Context) -> Result<Dialog> {
    let copy = read(context).await?;
    Ok(dialog(copy.location.store_point, copy.location.directory, LIST.to_owned())
        .field(Field::number("/device", "Device ID").help("By default, the device on the copy's label.").option("--device"))
        .field(
            Field::number("/device_group", "Group ID").help("For a device that is known only from the label.").option("--group"),
        ))
}

async fn adopt_leftover(context: &Context) -> Result<Dialog> {
    let Move { id, stage, from, to, .. } = context.read(format!("moves/{}", context.id()?)).await?;
    let leftover = if stage == MoveStage::Switched { from } else { to };
    Ok(dialog(leftover.store_point, leftover.directory, format!("/storage/moves/{id}")))
}

fn dialog(store_point: u64, directory: String, back: String) -> Dialog {
    Dialog::new("Adopt copy", Method::POST, format!("store-points/{store_point}/adopt"), back)
        .description("The copy becomes the home of its archive. The former home is merged into it.")
        .body(json!({ "directory": directory }))
        .argument(directory)
        .then_open("archive")
}
