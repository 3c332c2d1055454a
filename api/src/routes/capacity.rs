//! Disk space of the fleet, of its destinations and of store points.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::{extract::State, response::Response};
use bursar_domain::{
    DestinationId, StorePointId,
    store_point::{Condition, StorePoint},
};
use bursar_wire::{
    capacity::{Capacity, DestinationCapacity, DiskSpace, StorePointCapacity},
    query::{CurrentQuery, ReadQuery},
    servers::{ServerObservations, StorePointObserved},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{
        authentication::Caller,
        visibility::{Visibility, Visible},
    },
    http::{
        failure::Failure,
        parameters::{Id, Parameters},
        response::{self, HandlerResult},
    },
    read::resource::{self, ReadRequest},
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read)).routes(routes!(read_of_store_point))
}

/// Get what a store point holds, its capacity history, and when it will be full.
///
/// All values come from the ledger, so they are available while its server is offline, and for past states.
#[utoipa::path(get, path = "/api/v1/store-points/{id}/capacity", tag = "store points", operation_id = "read_store_point_capacity",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The capacity.", body = StorePointCapacity)))]
async fn read_of_store_point(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    let store_point = view.existing::<StorePoint>(StorePointId(id))?;
    Ok(response::json(&view, &StorePointCapacity::of(&view, store_point, view.ledger_time())))
}

/// Get the disk space of the fleet and of each destination.
///
/// The sizes are the leader's observations of the online store points. They are included only in linearizable reads.
#[utoipa::path(get, path = "/api/v1/capacity", tag = "store points", operation_id = "read_capacity", params(CurrentQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The disk space.", body = Capacity)))]
async fn read(
    State(service): State<Service>,
    caller: Caller,
    Parameters(query): Parameters<CurrentQuery>,
) -> Result<Response, Failure> {
    let state = service.read_current(caller, &query).await?;
    let version = ReadQuery { consistency: Some(query.consistency), ..ReadQuery::default() };
    let observed = resource::observed(&service, caller, &version).await?;
    let visibility = Visibility::of(caller, Arc::clone(&state));
    let body = capacity(&visibility.within(&state), observed);
    Ok(response::json(&state, &body))
}

fn capacity(visible: &Visible<'_>, observed: Result<ServerObservations, String>) -> Capacity {
    let state = visible.shown;
    let mut total = DiskSpace::default();
    let mut by_destination: BTreeMap<DestinationId, DiskSpace> = BTreeMap::new();
    let mut file_systems = BTreeSet::new();
    for row in state.store_points().iter().filter(|row| row.is_present() && visible.includes::<StorePoint>(row)) {
        let Some(server) = state.servers().get(row.server) else { continue };
        let usage = observed.as_ref().ok().and_then(|observed| usage_of(row, observed));
        // Store points without a device id count as separate file systems.
        let is_new_file_system =
            usage.and_then(|usage| usage.device).is_none_or(|device| file_systems.insert((row.server, device)));
        add(&mut total, usage, is_new_file_system);
        add(by_destination.entry(server.destination).or_default(), usage, is_new_file_system);
    }
    let destinations = by_destination.into_iter().map(|(id, space)| DestinationCapacity {
        id: id.0,
        name: state.name_of(id.into()).unwrap_or_default(),
        space,
    });
    Capacity { total, destinations: destinations.collect(), observed_absent: observed.err() }
}

/// The disk usage of an online store point. The leader also keeps the last heartbeat of an offline server.
fn usage_of(store_point: &StorePoint, observed: &ServerObservations) -> Option<StorePointObserved> {
    let server = observed.by_server.get(&store_point.server.0).filter(|_| store_point.condition == Condition::Online)?;
    server.store_points.get(&store_point.id.0).copied()
}

fn add(space: &mut DiskSpace, usage: Option<StorePointObserved>, is_new_file_system: bool) {
    space.store_points += 1;
    let Some(usage) = usage else {
        space.store_points_omitted += 1;
        return;
    };
    space.used_bytes = space.used_bytes.saturating_add(usage.used_bytes);
    if is_new_file_system {
        space.free_bytes = space.free_bytes.saturating_add(usage.free_bytes);
        space.total_bytes = space.total_bytes.saturating_add(usage.total_bytes);
    }
}
