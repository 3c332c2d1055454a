//! Drains of store points and servers.

use axum::extract::State;
use bursar_domain::{
    self as domain, DrainId, Permission, Rejection,
    drain::{self, Drain, Storage},
    repository::addresses,
    table::Table,
};
use bursar_wire::{
    drains::{self, StartDrain},
    page::{Page, Warning},
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::protection::retirement_warning;
use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, ReadRequest, Resource, View},
    write::{
        lockouts,
        mutation::{Bodiless, Mutation},
    },
};

impl Resource for Drain {
    type Representation = drains::Drain;

    const COLLECTION: &'static str = "drains";

    const READ: Permission = Permission::StorePointRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |drain| drain.id.0.to_string()),
        Field::number("destination", |drain| drain.destination.0.to_string()),
        Field::number("store_point", |drain| match drain.source {
            Storage::StorePoint(id) => id.0.to_string(),
            Storage::Server(_) => String::new(),
        }),
        Field::number("server", |drain| match drain.source {
            Storage::Server(id) => id.0.to_string(),
            Storage::StorePoint(_) => String::new(),
        }),
        Field::one_of("state", &["running", "finished", "cancelled"], |drain| drain.status.code().to_owned()),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list, start)).routes(routes!(read)).routes(routes!(cancel))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.drains()
    }

    fn show(&self, view: &View) -> Self::Representation {
        drains::Drain::of(view, self, view.ledger_time())
    }
}

/// List drains, including those that have ended.
///
/// Supported `filter` fields: `id`, `destination` (its ID), `store_point` and `server` (the ID of the source), and
/// `state` (`running`, `finished` or `cancelled`). Supported `sort` fields: `id`.
#[utoipa::path(get, path = "/api/v1/drains", tag = "drains", operation_id = "list_drains", params(ListQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "A page of drains.", body = Page<drains::Drain>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Drain>().await
}

/// Drain a store point or a server, or replace the options of its running drain.
///
/// A store point also requires `storage.store_point.drain`, and a server `storage.server.drain`. `retire` requires
/// `storage.store_point.remove`, and for a server `storage.server.remove` as well. Its dry run names the devices that would lose
/// data with the source in a warning with the code `data_at_risk`.
#[utoipa::path(post, path = "/api/v1/drains", tag = "drains", operation_id = "start_drain", request_body = StartDrain,
    security(("token" = ["storage.store_point.read"])),
    responses((status = 201, description = "The new drain.", body = drains::Drain),
        (status = 200, description = "The running drain.", body = drains::Drain)))]
async fn start(State(service): State<Service>, mutation: Mutation<StartDrain>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let command = body.command()?;
    let mut mutation_result = service.submit_or_dry_run(call, command.clone()).await?;
    if let domain::Command::Drain(drain::Command::Start { source, .. }) = command
        && body.retire
    {
        mutation_result.warn(|_, state| retirement_warning(state, source));
        mutation_result.warn(|actor, state| address_warning(actor, state, source));
    }
    // The command has one field for both kinds of successors.
    if let Err(Rejection::InvalidField { field, .. }) = &mut mutation_result.outcome
        && field == "successor"
    {
        field.push_str(if body.successor_server.is_some() { "_server" } else { "_store_point" });
    }
    service.respond(mutation_result)
}

/// Get a drain, with its progress and what it waits for.
#[utoipa::path(get, path = "/api/v1/drains/{id}", tag = "drains", operation_id = "read_drain",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The drain.", body = drains::Drain)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(DrainId(id)).await
}

/// Cancel a drain: make its source active again.
///
/// Archives that have moved stay where they are. A store point also requires `storage.store_point.activate`, and a server
/// `storage.server.activate`.
#[utoipa::path(post, path = "/api/v1/drains/{id}/cancel", tag = "drains", operation_id = "cancel_drain",
    params(("id" = u64, Path)),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The updated drain.", body = drains::Drain)))]
async fn cancel(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, drains::cancel(DrainId(id))).await
}

/// The server is removed only at the end of its drain, so the dry run itself locks out no device.
fn address_warning(actor: domain::Actor, state: &domain::State, source: drain::Storage) -> Option<Warning> {
    let drain::Storage::Server(server) = source else { return None };
    let server = state.servers().get(server)?;
    let devices = addresses::naming_server(state, server).into_iter().map(|archive| archive.device);
    let host = server.facts.addresses.primary.host();
    let cause = format!("their URLs name {}, which ends with the drain", server.name);
    let remedy = format!(
        "Point {host} at another server with the same port, whose certificate then has that name. Otherwise issue new credentials."
    );
    lockouts::warning(actor, state, devices, &cause, remedy)
}
