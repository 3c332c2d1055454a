//! The balance plan of a destination.

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{
    DestinationId,
    destination::Destination,
    plan::balance::{self, MOVES_MAX},
};
use bursar_wire::{balance::BalancePlan, query::ReadQuery};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parameters::{Id, Parameters},
        response::{self, HandlerResult},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Get the next moves that would balance a destination and empty its draining store points, and the refused candidates.
///
/// This changes nothing. The leader starts moves by itself, as the settings of the destination allow.
#[utoipa::path(get, path = "/api/v1/destinations/{id}/balance", tag = "destinations", operation_id = "read_balance_plan",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The plan.", body = BalancePlan)))]
async fn read(
    State(service): State<Service>,
    Id(id): Id,
    caller: Caller,
    Parameters(query): Parameters<ReadQuery>,
) -> HandlerResult {
    let view = service.read(caller, &query).await?;
    let destination = Arc::clone(view.existing::<Destination>(DestinationId(id))?);
    let work = move || {
        let plan = balance::plan(&view, destination.id, view.ledger_time().ledger, MOVES_MAX);
        let plan = plan.map_err(|rejection| Failure::refused_for(caller.actor(), &rejection, &view))?;
        Ok(response::json(&view, &BalancePlan::of(&view, &destination, &plan)))
    };
    service.compute(&service.balance_plans, caller.deadline, work).await
}
