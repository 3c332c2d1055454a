//! The master license key of the fleet.

use axum::extract::State;
use bursar_wire::license::LicenseKey;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::response::{self, HandlerResult},
    write::mutation::Mutation,
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(replace_license_key))
}

/// Replace the master license key.
///
/// Storage servers that were added before are not affected, even if they are offline or still joining. Connection strings that
/// prove the former key are refused with `license_foreign`. Requires feature level 5.
#[utoipa::path(put, path = "/api/v1/cluster/license-key", tag = "cluster", operation_id = "replace_license_key",
    request_body = LicenseKey,
    security(("token" = ["cluster.license.replace"])),
    responses((status = 200, description = "The public part of the new key.", body = LicenseKey)))]
async fn replace_license_key(State(service): State<Service>, mutation: Mutation<LicenseKey>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    service.change_with_response(call, body.command()?, |state| Ok(response::json(state, &body))).await
}
