//! Devices: their administration, and the requests that they send themselves.

mod check_in;
mod client;
mod offers;

use axum::extract::State;
use bursar_domain::{self as domain, DeviceId, Permission, device::Device, table::Table};
use bursar_wire::{
    devices::{self, EditDevice},
    page::Page,
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    mutation::{Bodiless, Mutation},
    parameters::Id,
    resource::{Field, NameOf, ReadRequest, Resource, View},
    response::HandlerResult,
};

pub(crate) use check_in::{Contacts, routes as client_routes};
pub(crate) use client::DeviceClient;
pub(crate) use offers::incompatible_apps;

impl Resource for Device {
    type Representation = devices::Device;

    const COLLECTION: &'static str = "devices";

    const READ: Permission = Permission::DeviceRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |device| device.id.0.to_string()),
        Field::text("name", |device| device.name.to_string()),
        Field::text("guid", |device| device.guid.to_string()),
        Field::text("platform", |device| device.platform.to_string()),
        Field::number("device_group", |device| device.group.0.to_string()),
        Field::one_of("upgrade", &["none", "offered", "upgraded", "failed"], |device| upgrade_step(device).to_owned()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|device| &device.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list)).routes(routes!(read, edit, remove))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.devices()
    }

    fn show(&self, view: &View) -> Self::Representation {
        devices::Device::of(view, self, view.ledger_time())
    }
}

const fn upgrade_step(device: &Device) -> &'static str {
    match &device.upgrade {
        None => "none",
        Some(upgrade) => match upgrade.step {
            domain::device::Step::Offered => "offered",
            domain::device::Step::Upgraded => "upgraded",
            domain::device::Step::Failed { .. } => "failed",
        },
    }
}

/// List devices.
///
/// Supported `filter` fields: `id`, `name`, `guid`, `platform`, `device_group` (device group number) and `upgrade` (`none`,
/// `offered`, `upgraded` or `failed`). Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/devices", tag = "devices", operation_id = "list_devices", params(ListQuery),
    security(("token" = ["device.read"])),
    responses((status = 200, description = "A page of devices.", body = Page<devices::Device>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Device>().await
}

/// Get a device.
#[utoipa::path(get, path = "/api/v1/devices/{id}", tag = "devices", operation_id = "read_device",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["device.read"])),
    responses((status = 200, description = "The device.", body = devices::Device)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(DeviceId(id)).await
}

/// Change a device.
#[utoipa::path(patch, path = "/api/v1/devices/{id}", tag = "devices", operation_id = "edit_device", params(("id" = u64, Path)),
    request_body = EditDevice, security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated device.", body = devices::Device)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditDevice>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(DeviceId(id))).await
}

/// Remove a device. It must be enrolled again to check in.
#[utoipa::path(delete, path = "/api/v1/devices/{id}", tag = "devices", operation_id = "remove_device", params(("id" = u64, Path)),
    security(("token" = ["device.edit"])),
    responses((status = 204, description = "The device was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, devices::remove(DeviceId(id))).await
}
