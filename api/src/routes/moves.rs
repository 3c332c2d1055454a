//! Moves of archives.

use axum::extract::State;
use bursar_domain::{self as domain, MoveId, Permission, archive_move::Move, table::Table};
use bursar_wire::{
    moves::{self, CreateMove},
    page::Page,
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};

impl Resource for Move {
    type Representation = moves::Move;

    const COLLECTION: &'static str = "moves";

    const READ: Permission = Permission::StorePointRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |row| row.id.0.to_string()),
        Field::number("archive", |row| row.archive.0.to_string()),
        Field::number("destination", |row| row.destination.0.to_string()),
        Field::number("from", |row| row.route.from.store_point.0.to_string()),
        Field::number("to", |row| row.route.to.store_point.0.to_string()),
        // Finds the moves that block the removal of a store point.
        Field::number("store_point", |row| {
            let has_copy = row.stage.is_active() || row.cleanup.is_some();
            if has_copy { row.leftover().store_point.0.to_string() } else { String::new() }
        }),
        Field::one_of("stage", &["planned", "copying", "verified", "switched", "cleaned", "cancelled", "failed"], |row| {
            row.stage.code().to_owned()
        }),
        Field::one_of("reason", &["balance", "drain", "manual", "recovery"], |row| row.reason.code().to_owned()),
        Field::flag("active", |row| row.stage.is_active().to_string()),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(read)).routes(routes!(cancel))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.moves()
    }

    fn show(&self, view: &View) -> Self::Representation {
        moves::Move::of(view, self, view.ledger_time())
    }
}

/// List moves, including recently finished ones.
///
/// Supported `filter` fields: `id`, `archive` and `destination` (their IDs), `from` and `to` (store point IDs),
/// `store_point` (the store point that holds the new or the leftover copy), `stage` (`planned`, `copying`, `verified`,
/// `switched`, `cleaned`, `cancelled` or `failed`), `reason` (`balance`, `drain`, `manual` or `recovery`) and `active` (`true` until the move
/// has switched the home or ended, then `false`). Supported `sort` fields: `id`.
#[utoipa::path(get, path = "/api/v1/moves", tag = "moves", operation_id = "list_moves", params(ListQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "A page of moves.", body = Page<moves::Move>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Move>().await
}

/// Move an archive to another store point of its destination.
///
/// The move starts at once, whatever the time window and the concurrency of the destination.
#[utoipa::path(post, path = "/api/v1/moves", tag = "moves", operation_id = "create_move", request_body = CreateMove,
    security(("token" = ["storage.archive.move"])),
    responses((status = 201, description = "The new move.", body = moves::Move)))]
async fn create(State(service): State<Service>, mutation: Mutation<CreateMove>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command()).await
}

/// Get a move.
#[utoipa::path(get, path = "/api/v1/moves/{id}", tag = "moves", operation_id = "read_move", params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The move.", body = moves::Move)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(MoveId(id)).await
}

/// Cancel a move that has not switched the home yet. The archive stays where it is.
#[utoipa::path(post, path = "/api/v1/moves/{id}/cancel", tag = "moves", operation_id = "cancel_move", params(("id" = u64, Path)),
    security(("token" = ["storage.archive.move"])),
    responses((status = 200, description = "The updated move.", body = moves::Move)))]
async fn cancel(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, moves::cancel(MoveId(id))).await
}
