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
    error::{Error, Result},
    list::List,
    routes::{Action, Area, Route},
    view::{Cell, Page, Section, Table},
};

const LIST: &str = "/storage/unknown-copies";

pub(super) const AREA: Area = Area {
    routes: &[Route::new(LIST, |context| Box::pin(list(context)))
        .needs(Permission::StorePointRead)
        .with_past()
        .covers(&[("list_unknown_copies", "archive copies")])],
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
        .column("Directory", |copy| Cell::code(&copy.location.directory))
        .column("Device", |copy| copy.device_name.as_ref().map_or_else(|| Cell::muted("No label"), Cell::text))
        .column("Store point", |copy| location(&copy.location))
        .column("Size", |copy| Cell::size(copy.bytes).and((!copy.complete).then(|| Cell::muted("unfinished"))))
        .numeric()
        .column("Found", |copy| Cell::time(&copy.created.at))
        .minor()
        .buttons(|copy| Vec::from_iter(copy.complete.then(|| ADOPT.on(copy.id))))
        .controls(controls)
        .when_empty("No unknown copies. The ledger has all archives that the storage servers have found on their disks.");
    Ok(Page::new("Unknown copies").section(Section::untitled("unknown-copies").table(table)))
}

async fn adopt(context: &Context) -> Result<Dialog> {
    let mut found: Vec<UnknownCopy> = context.all("unknown-copies", &format!("id={}", context.id()?)).await?;
    let copy = found.pop().ok_or_else(|| Error::not_possible("The copy was adopted already, or is gone from its disk."))?;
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
        .description("The copy becomes the home of its archive. The former home is merged into it, so no object is lost.")
        .body(json!({ "directory": directory }))
        .argument(directory)
        .then_open("archive")
}
