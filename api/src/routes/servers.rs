//! Storage servers.

mod joining;

use axum::extract::State;
use bursar_domain::{
    self as domain, Permission, ServerId,
    archive::Archive,
    mirror::Scope,
    repository::addresses,
    server::{Intent, Server},
    table::Table,
};
use bursar_wire::{
    page::Page,
    protection::Exposure,
    query::{ListQuery, ObservedQuery, ReadQuery},
    servers::{self, EditServer, MaintainServer, OkToStop, Reachability, ServerCondition, ServerDetails, ServerIntent},
    store_points::OfflineStorePoint,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{authentication::Caller, other_end, visibility::Visibility},
    http::{
        parameters::Id,
        response::{self, HandlerResult},
    },
    read::resource::{Field, NameOf, PRESENT, ReadRequest, Resource, View},
    write::lockouts,
    write::mutation::{Bodiless, Mutation},
};

impl Resource for Server {
    type Representation = servers::Server;

    const COLLECTION: &'static str = "servers";

    const READ: Permission = Permission::ServerRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |server| server.id.0.to_string()),
        Field::text("name", |server| server.name.to_string()),
        Field::number("destination", |server| server.destination.0.to_string()),
        Field::one_of("condition", &["joining", "online", "offline", "excluded"], |server| {
            ServerCondition::from(server.condition).as_str().to_owned()
        }),
        Field::one_of("intent", &["active", "maintenance", "draining", "removed"], |server| {
            ServerIntent::from(&server.intent).as_str().to_owned()
        }),
        Field::text("version", |server| server.facts.program.version.to_string()),
        Field::flag(PRESENT, |server| server.is_present().to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|server| &server.name);

    fn is_current(&self) -> bool {
        self.is_present()
    }

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list))
            .routes(routes!(read, edit, remove))
            .routes(routes!(maintain))
            .routes(routes!(drain))
            .routes(routes!(activate))
            .routes(routes!(ok_to_stop))
            .routes(routes!(reachability))
            .merge(joining::routes())
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.servers()
    }

    fn show(&self, view: &View) -> Self::Representation {
        let mut shown = servers::Server::of(view, self);
        if let (ServerIntent::Maintenance { until: shown, .. }, Intent::Maintenance { until, .. }) =
            (&mut shown.intent, &self.intent)
        {
            *shown = view.deadline(*until);
        }
        shown
    }
}

/// List storage servers. Removed ones are listed only with the filter `present=false`.
///
/// Supported `filter` fields: `id`, `name`, `destination` (destination ID), `condition` (`joining`, `online`, `offline` or
/// `excluded`), `intent` (`active`, `maintenance`, `draining` or `removed`), `version` and `present` (`true` or `false`).
/// Supported `sort` fields: `id`, `name`. With `observed=true`, each server includes its disk usage and the time of its last
/// report.
#[utoipa::path(get, path = "/api/v1/servers", tag = "servers", operation_id = "list_servers",
    params(ListQuery, ObservedQuery),
    security(("token" = ["storage.server.read"])),
    responses((status = 200, description = "A page of servers.", body = Page<ServerDetails>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list_observed(details).await
}

/// Get a storage server, with its offline store points and the leader's observations.
///
/// Observations are included only in linearizable reads of the current state.
#[utoipa::path(get, path = "/api/v1/servers/{id}", tag = "servers", operation_id = "read_server",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.server.read"])),
    responses((status = 200, description = "The server.", body = ServerDetails)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.observed(ServerId(id), details).await
}

/// A server with the leader's observations, or the reason why there are none.
fn details(view: &View, row: &Server, observed: Result<&servers::ServerObservations, &str>) -> ServerDetails {
    let observed = observed.and_then(|all| all.by_server.get(&row.id.0).ok_or(NOT_REPORTED));
    let (observed, observed_absent) =
        observed.map_or_else(|why| (None, Some(why.to_owned())), |observed| (Some(observed.clone()), None));
    let offline_store_points = OfflineStorePoint::all_of(view, row.id);
    ServerDetails { server: row.show(view), offline_store_points, observed, observed_absent }
}

/// Why the leader has no observations of a server.
pub(super) const NOT_REPORTED: &str = "the server has not reported to the current leader yet";

/// Change a storage server's name or addresses.
#[utoipa::path(patch, path = "/api/v1/servers/{id}", tag = "servers", operation_id = "edit_server",
    params(("id" = u64, Path)), request_body = EditServer,
    security(("token" = ["storage.server.edit"])),
    responses((status = 200, description = "The updated server.", body = servers::Server)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditServer>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(ServerId(id))?).await
}

/// Remove a storage server that has no store points.
///
/// Its ID and identity are never accepted again. Removing a server that is still joining cancels the join.
#[utoipa::path(delete, path = "/api/v1/servers/{id}", tag = "servers", operation_id = "remove_server", params(("id" = u64, Path)),
    security(("token" = ["storage.server.remove"])),
    responses((status = 204, description = "The server was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, servers::remove(ServerId(id))).await
}

/// Put a storage server into maintenance.
///
/// Its alerts are suppressed until the given time. Use `activate` to end the maintenance earlier.
#[utoipa::path(post, path = "/api/v1/servers/{id}/maintenance", tag = "servers", operation_id = "maintain_server",
    params(("id" = u64, Path)), request_body = MaintainServer,
    security(("token" = ["storage.server.maintain"])),
    responses((status = 200, description = "The updated server.", body = servers::Server)))]
async fn maintain(State(service): State<Service>, Id(id): Id, mutation: Mutation<MaintainServer>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(ServerId(id))?).await
}

/// Drain a storage server: move its archives to other servers.
#[utoipa::path(post, path = "/api/v1/servers/{id}/drain", tag = "servers", operation_id = "drain_server",
    params(("id" = u64, Path)),
    security(("token" = ["storage.server.drain"])),
    responses((status = 200, description = "The updated server.", body = servers::Server)))]
async fn drain(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, servers::drain(ServerId(id))).await
}

/// Reactivate a storage server that is in maintenance or draining.
#[utoipa::path(post, path = "/api/v1/servers/{id}/activate", tag = "servers", operation_id = "activate_server",
    params(("id" = u64, Path)),
    security(("token" = ["storage.server.activate"])),
    responses((status = 200, description = "The updated server.", body = servers::Server)))]
async fn activate(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, servers::activate(ServerId(id))).await
}

/// Check whether a storage server can be stopped, and show the consequences.
#[utoipa::path(get, path = "/api/v1/servers/{id}/ok-to-stop", tag = "servers", operation_id = "ok_to_stop_server",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.server.maintain"])),
    responses((status = 200, description = "The result of the check.", body = OkToStop)))]
async fn ok_to_stop(
    State(service): State<Service>,
    Id(id): Id,
    caller: Caller,
    read_request: ReadRequest<ReadQuery>,
) -> HandlerResult {
    let (view, server) = (read_request.view().await?, ServerId(id));
    let row = view.existing::<Server>(server)?;
    let mut check = OkToStop::of(&view, row);
    let devices: Vec<_> = addresses::naming_server(&view, row).into_iter().map(|archive| archive.device).collect();
    if let Some(pauses) = &mut check.pauses {
        pauses.push_str(&lockouts::names_in_parentheses(caller.actor(), &view, devices));
    }
    // The permission of the route does not show archives.
    let visibility = Visibility::of(Caller { permission: None, ..caller }, service.authority.latest());
    let work = move || {
        let visible = visibility.within(&view);
        let mut exposure = visible.has_at(Permission::StorePointRead, server.into()).then(|| {
            Exposure::of(&view, Scope::Server(server), view.ledger_time(), &|row: &Archive| visible.includes::<Archive>(row))
        });
        if let Some(exposure) = &mut exposure {
            other_end::hide_in_exposure(exposure, &view, |server| visible.includes_object(server));
        }
        Ok(response::json(&view, &OkToStop { exposure, ..check }))
    };
    service.compute(&service.protection_scans, caller.deadline, work).await
}

/// Get the reachability matrix of a storage server: which ports it can reach on its neighbours, and they on it.
///
/// It contains the last probe results that the servers and authority nodes reported to the leader, with their age. Probe results
/// are included only in linearizable reads of the current state.
#[utoipa::path(get, path = "/api/v1/servers/{id}/reachability", tag = "servers", operation_id = "server_reachability",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.server.read"])),
    responses((status = 200, description = "The reachability matrix.", body = Reachability)))]
async fn reachability(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let (view, probes) = read_request.with_port_probes(ServerId(id)).await?;
    let server = view.existing::<Server>(ServerId(id))?;
    Ok(response::json(&view, &Reachability::of(&view, server, probes.as_ref().map_err(Clone::clone))))
}
