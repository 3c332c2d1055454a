//! The elections and latencies of the last hour.

use axum::{extract::State, response::Response};
use bursar_raft::Latency;
use bursar_wire::activity::{Activity, ActivityMinute};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    backends::authority::Minute,
    http::{failure::Failure, response},
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Get the elections and latencies that this node has measured in the last hour.
///
/// It needs no quorum.
#[utoipa::path(get, path = "/api/v1/cluster/activity", tag = "cluster", operation_id = "read_activity",
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "The measurements.", body = Activity)))]
async fn read(State(service): State<Service>, caller: Caller) -> Result<Response, Failure> {
    let state = service.authority.latest();
    caller.check(&state, service.now())?;
    let mean_us = |latency: Latency| latency.mean().map(|mean| mean.as_micros() as u64);
    let minute = |Minute { elections, commits, syncs, .. }| ActivityMinute {
        elections,
        commit_us: mean_us(commits),
        sync_us: mean_us(syncs),
    };
    let minutes = service.authority.activity().into_iter().map(minute).collect();
    Ok(response::json(&state, &Activity { node: service.authority.status().id.0, minutes }))
}
