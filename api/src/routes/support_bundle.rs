//! The part of a support bundle that only this node has.

use async_trait::async_trait;
use axum::extract::State;
use bursar_wire::support_bundle::NodeReport;
use tokio::time::Instant;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::response::{self, HandlerResult},
};

/// Examines this node.
#[async_trait]
pub trait Diagnostics: Send + Sync + 'static {
    /// Returns by the deadline, and needs no other node.
    async fn report(&self, deadline: Instant) -> NodeReport;
}

pub(crate) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Get the settings, the doctor's report and the recent log of this node.
///
/// This needs no quorum, and requires `event.read` for the whole fleet. `bursar support-bundle` requests it from each node, and adds
/// the responses of other routes.
#[utoipa::path(get, path = "/api/v1/support-bundle", tag = "status", operation_id = "read_support_bundle",
    security(("token" = ["event.read"])),
    responses((status = 200, description = "The report of this node.", body = NodeReport)))]
async fn read(State(service): State<Service>, caller: Caller) -> HandlerResult {
    let state = service.authority.latest();
    // The log mentions the objects of all sites.
    caller.check_for_fleet(&state)?;
    let report = service.diagnostics.report(caller.deadline).await;
    Ok(response::json(&state, &report))
}
