//! Which devices are protected.

use axum::extract::State;
use bursar_domain::{
    AlertId, DeviceId, Permission,
    alert::Alert,
    archive::Archive,
    device_protection::{Protection, Summary, affected_by, affected_scope, archives_of},
};
use bursar_wire::{
    device_protection::{LISTED_MAX, ProtectionSummary},
    query::ReadQuery,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        parameters::{Id, Parameters},
        response::{self, HandlerResult},
    },
    read::resource::View,
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read)).routes(routes!(read_affected))
}

/// Count the devices by their protection, and list the ten in the worst states.
///
/// Without the permission `device.read` for the whole fleet, only the devices count of which the caller may see an archive.
#[utoipa::path(get, path = "/api/v1/device-protection", tag = "devices", operation_id = "read_device_protection", params(ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The summary.", body = ProtectionSummary)))]
async fn read(State(service): State<Service>, caller: Caller, Parameters(query): Parameters<ReadQuery>) -> HandlerResult {
    let view = service.read(caller, &query).await?;
    let work = move || Ok(response::json(&view, &summarize(&view, view.grader().all())));
    service.compute(&service.summaries, caller.deadline, work).await
}

/// Count and list the devices that an alert about a store point, a server or a destination affects.
///
/// These have an archive or a mirror there, or a URL that names the server. The states are the current ones. For other alerts, the
/// summary is empty. The caller sees the same devices as in `read_device_protection`.
#[utoipa::path(get, path = "/api/v1/alerts/{id}/devices", tag = "alerts", operation_id = "read_alert_devices",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["alert.read"])),
    responses((status = 200, description = "The summary.", body = ProtectionSummary)))]
async fn read_affected(
    State(service): State<Service>,
    Id(id): Id,
    caller: Caller,
    Parameters(query): Parameters<ReadQuery>,
) -> HandlerResult {
    let view = service.read(caller, &query).await?;
    let Some(scope) = affected_scope(view.existing::<Alert>(AlertId(id))?) else {
        return Ok(response::json(&view, &ProtectionSummary::default()));
    };
    let work = move || Ok(response::json(&view, &summarize(&view, affected_by(view.grader(), scope))));
    service.compute(&service.summaries, caller.deadline, work).await
}

fn summarize<'s>(view: &'s View, devices: impl Iterator<Item = Protection<'s>>) -> ProtectionSummary {
    let is_known = known_devices(view);
    let mut summary = Summary::of(devices.filter(|protection| is_known(protection.device.id)), LISTED_MAX);
    for protection in &mut summary.worst {
        *protection = view.told(*protection);
    }
    view.with_wording_of_causes(|wording| ProtectionSummary::of(&summary, wording))
}

/// The devices that the caller knows of. An archive shows the name of its device.
pub(super) fn known_devices(view: &View) -> impl Fn(DeviceId) -> bool {
    let visible = view.visible();
    let knows_all = visible.has_fleet_wide(&[Permission::DeviceRead]);
    move |device| {
        let is_visible = |row: &Archive| visible.has_at(Permission::StorePointRead, row.id.into());
        knows_all || archives_of(view, device).any(is_visible)
    }
}
