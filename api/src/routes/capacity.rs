//! Disk space of the fleet, of its destinations and of store points.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::{extract::State, response::Response};
use bursar_domain::{
    DestinationId, ServerId, StorePointId,
    destination::Destination,
    store_point::{Condition, StorePoint},
};
use bursar_wire::{
    capacity::{Capacity, DestinationCapacity, DiskSpace, StorePointCapacity},
    forecast::{Forecast, ForecastQuery},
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
    OpenApiRouter::new().routes(routes!(read)).routes(routes!(read_forecast)).routes(routes!(read_of_store_point))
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
    let observed = observations(&service, caller, &query).await?;
    let visibility = Visibility::of(caller, Arc::clone(&state));
    let body = capacity(&visibility.within(&state), observed);
    Ok(response::json(&state, &body))
}

/// Get how each destination has filled, and when it will be full.
///
/// The estimate continues the recent growth. All values come from the ledger.
#[utoipa::path(get, path = "/api/v1/capacity/forecast", tag = "store points", operation_id = "read_forecast", params(ForecastQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The forecast.", body = Forecast)))]
async fn read_forecast(
    State(service): State<Service>,
    caller: Caller,
    Parameters(query): Parameters<ForecastQuery>,
) -> HandlerResult {
    let view = service.read(caller, &query.read()).await?;
    let work = move || {
        let visible = view.visible();
        let is_selected =
            |row: &Destination| query.destination.is_none_or(|id| id == row.id.0) && visible.includes::<Destination>(row);
        Ok(response::json(&view, &Forecast::of(&view, view.ledger_time(), is_selected)))
    };
    service.compute(&service.summaries, caller.deadline, work).await
}

/// The leader's observations, which only a linearizable read has.
pub(super) async fn observations(
    service: &Service,
    caller: Caller,
    query: &CurrentQuery,
) -> Result<Result<ServerObservations, String>, Failure> {
    resource::observed(service, caller, &ReadQuery { consistency: Some(query.consistency), ..ReadQuery::default() }).await
}

fn capacity(visible: &Visible<'_>, observed: Result<ServerObservations, String>) -> Capacity {
    let state = visible.shown;
    let (mut total, mut by_destination) = (SpaceSum::default(), BTreeMap::<DestinationId, SpaceSum>::new());
    for row in state.store_points().iter().filter(|row| row.is_present() && visible.includes::<StorePoint>(row)) {
        let Some(server) = state.servers().get(row.server) else { continue };
        total.add(row, observed.as_ref().ok());
        by_destination.entry(server.destination).or_default().add(row, observed.as_ref().ok());
    }
    let destinations = by_destination.into_iter().map(|(id, sum)| DestinationCapacity {
        id: id.0,
        name: state.name_of(id.into()).unwrap_or_default(),
        space: sum.space,
    });
    Capacity { total: total.space, destinations: destinations.collect(), observed_absent: observed.err() }
}

/// The disk space of several store points, in which each file system counts once.
#[derive(Default)]
pub(super) struct SpaceSum {
    pub(super) space: DiskSpace,
    file_systems: BTreeSet<(ServerId, u64)>,
}

impl SpaceSum {
    pub(super) fn add(&mut self, row: &StorePoint, observed: Option<&ServerObservations>) {
        let space = &mut self.space;
        space.store_points += 1;
        let Some(usage) = observed.and_then(|observed| usage_of(row, observed)) else {
            space.store_points_omitted += 1;
            return;
        };
        space.used_bytes = space.used_bytes.saturating_add(usage.used_bytes);
        // Store points without a device id count as separate file systems.
        if usage.device.is_none_or(|device| self.file_systems.insert((row.server, device))) {
            space.free_bytes = space.free_bytes.saturating_add(usage.free_bytes);
            space.total_bytes = space.total_bytes.saturating_add(usage.total_bytes);
        }
    }
}

/// The disk usage of an online store point. The leader also keeps the last heartbeat of an offline server.
fn usage_of(store_point: &StorePoint, observed: &ServerObservations) -> Option<StorePointObserved> {
    let server = observed.by_server.get(&store_point.server.0).filter(|_| store_point.condition == Condition::Online)?;
    server.store_points.get(&store_point.id.0).copied()
}
