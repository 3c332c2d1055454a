//! The balance plan of a destination.

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{
    DestinationId, Rejection,
    destination::Destination,
    plan::balance::{self, MOVES_MAX},
};
use bursar_net::JobLost;
use bursar_wire::{balance::BalancePlan, query::ReadQuery};
use tokio::time::timeout_at;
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

/// Plans that a node computes at the same time. Each can occupy a core for a second.
pub(crate) const BALANCE_PLANS_MAX: usize = 2;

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
    let permit = timeout_at(caller.deadline, Arc::clone(&service.balance_plans).acquire_owned()).await;
    let permit = permit.map_err(|_elapsed| Failure::at_limit(BALANCE_PLANS_MAX, "concurrent balance plans"))?;
    let work = move || {
        // The work continues if the client disconnects, so it keeps the permit itself.
        let _permit = permit;
        let plan = balance::plan(&view, destination.id, view.ledger_time().ledger, MOVES_MAX);
        let plan = plan.map_err(|rejection| Failure::refused(&rejection, &view))?;
        Ok(response::json(&view, &BalancePlan::of(&view, &destination, &plan)))
    };
    service.blocking.run(work).await.map_err(|JobLost| Failure::refused(&Rejection::Internal, &service.authority.latest()))?
}
