//! The catalogue of the kinds of alerts.

use bursar_wire::{alerts::AlertKinds, query::ReadQuery};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::response::{self, HandlerResult},
    read::resource::ReadRequest,
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(list))
}

/// List the kinds of alerts, with their causes, effects and remedies.
#[utoipa::path(get, path = "/api/v1/alert-kinds", tag = "alerts", operation_id = "list_alert_kinds", params(ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "All kinds that the node's version knows.", body = AlertKinds)))]
async fn list(read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    Ok(response::json(&view, &AlertKinds::all()))
}
