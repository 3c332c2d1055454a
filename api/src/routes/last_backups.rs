//! Whether the devices are backed up.

use axum::extract::State;
use bursar_domain::{Permission, archive::Archive};
use bursar_wire::{last_backups::LastBackups, query::ReadQuery};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        parameters::Parameters,
        response::{self, HandlerResult},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Count the active devices by their last backup, and list those in the worst states.
///
/// Devices without an archive count only if the caller has the permission `device.read` for the whole fleet.
/// `read_device_protection` also considers whether a device can back up now, and whether it has a second copy.
#[utoipa::path(get, path = "/api/v1/last-backups", tag = "archives", operation_id = "read_last_backups", params(ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The last backups.", body = LastBackups)))]
async fn read(State(service): State<Service>, caller: Caller, Parameters(query): Parameters<ReadQuery>) -> HandlerResult {
    let view = service.read(caller, &query).await?;
    let work = move || {
        let visible = view.visible();
        let with_unplaced = visible.has_fleet_wide(&[Permission::DeviceRead]);
        let backups = LastBackups::of(&view, view.ledger_time(), with_unplaced, |row| visible.includes::<Archive>(row));
        Ok(response::json(&view, &backups))
    };
    service.compute(&service.summaries, caller.deadline, work).await
}
