//! Changes to archives.

use bursar_domain::Permission;
use bursar_wire::{
    archives::{Archive, ArchiveState},
    destinations::Destination,
    devices::Device,
};
use hyper::Method;
use serde_json::json;

use super::{LIST, read};
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::Result,
    pages::store_points,
    routes::Action,
};

/// Its parameter `id` is the device.
pub(super) const PLACE: Action = Action::new("place-archive", "Place archive", |context| Box::pin(place(context)))
    .needs(Permission::DeviceLogin)
    .covers(&[("place_archive", "archive place")]);
pub(super) const MOVE: Action = Action::new("move-archive", "Move", |context| Box::pin(start_move(context)))
    .needs(Permission::ArchiveMove)
    .covers(&[("create_move", "archive move")]);
pub(super) const PURGE: Action = Action::new("purge-archive", "Purge", |context| Box::pin(purge(context)))
    .needs(Permission::ArchivePurge)
    .covers(&[("purge_archive", "archive purge")]);

async fn place(context: &Context) -> Result<Dialog> {
    let Device { id, name, .. } = context.read(format!("devices/{}", context.id()?)).await?;
    let destinations: Vec<Destination> = context.all("destinations", "").await?;
    let offered = destinations.into_iter().filter(|row| row.offered).map(|row| Choice::new(row.id, row.name)).collect();
    Ok(Dialog::new(format!("Place an archive for device “{name}”"), Method::POST, "archives", format!("/devices/{id}"))
        .description("Creates an empty archive on the best store point of the destination, unless the device has one there.")
        .body(json!({ "device": id }))
        .argument(id)
        .field(Field::choice("/destination", "Destination", offered).required().option("--destination"))
        .then_open("archive"))
}

async fn start_move(context: &Context) -> Result<Dialog> {
    let archive @ Archive { id, destination, .. } = read(context).await?;
    let targets = store_points::targets(context, destination, archive.home.store_point).await?;
    Ok(Dialog::new(format!("Move {}", super::described(&archive)), Method::POST, "moves", format!("{LIST}/{id}"))
        .description("The archive is copied and verified before its home changes. Balancing can move it again.")
        .body(json!({ "archive": id }))
        .argument(id)
        .field(Field::choice("/to", "Target", targets).required().refused_as(&["store_point_unsuitable"]).option("--to"))
        .then_open("move"))
}

async fn purge(context: &Context) -> Result<Dialog> {
    let archive @ Archive { id, state, .. } = read(context).await?;
    let consequence = match state {
        ArchiveState::Lost => "Its record is removed now, and any copy that a move has left behind is deleted.",
        _ => "All its backups are deleted now. They cannot be restored afterwards.",
    };
    Ok(Dialog::new(
        format!("Purge {}", super::described(&archive)),
        Method::POST,
        format!("archives/{id}/purge"),
        format!("{LIST}/{id}"),
    )
    .description(consequence)
    .argument(id)
    .destructive()
    .then_go(LIST))
}
