//! Devices: their administration, and the requests that they send themselves.

mod check_in;
mod client;
mod offers;

use axum::extract::State;
use bursar_domain::{
    self as domain, DeviceId, Event, LedgerTime, Permission, Record,
    archive::{self, Archive},
    device::Device,
    device_protection::Grade,
    repository,
    table::Table,
};
use bursar_wire::{
    device_protection::{DeviceDetails, DeviceProtection},
    devices::{self, EditDevice},
    page::{Page, Warning},
    query::{ListQuery, ReadQuery},
    wording::counted,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};

pub(crate) use check_in::{Contacts, routes as client_routes};
pub(crate) use client::DeviceClient;
pub(crate) use offers::incompatible_apps;

impl Resource for Device {
    type Representation = DeviceDetails;

    const COLLECTION: &'static str = "devices";

    const READ: Permission = Permission::DeviceRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |device| device.id.0.to_string()),
        Field::text("name", |device| device.name.to_string()),
        Field::text("guid", |device| device.guid.to_string()),
        Field::text("platform", |device| device.platform.to_string()),
        Field::number("device_group", |device| device.group.0.to_string()),
        Field::one_of("upgrade", &["none", "offered", "upgraded", "failed"], |device| upgrade_step(device).to_owned()),
        Field::flag("deactivated", |device| device.deactivated.to_string()),
        Field::ranked("state", &Grade::CODES, |device, view| view.grader().grade(device).grade() as usize),
    ];

    const NAME: Option<NameOf<Self>> = Some(|device| &device.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list))
            .routes(routes!(read, edit, remove))
            .routes(routes!(deactivate))
            .routes(routes!(reactivate))
            .routes(routes!(revoke_secret))
            .routes(routes!(replace_secret))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.devices()
    }

    fn show(&self, view: &View) -> Self::Representation {
        let protection = view.told(view.grader().grade(self));
        DeviceDetails {
            device: devices::Device::of(view, self, view.ledger_time()),
            group_name: view.name_of(self.group.into()).unwrap_or_default(),
            protection: Some(view.with_wording_of_causes(|wording| DeviceProtection::of(&protection, wording))),
        }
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
/// Supported `filter` fields: `id`, `name`, `guid`, `platform`, `device_group` (device group ID), `upgrade` (`none`,
/// `offered`, `upgraded` or `failed`), `deactivated` (`true` or `false`) and `state` (`damaged`, `unreachable`,
/// `locked_out`, `never_backed_up`, `overdue`, `single_copy`, `protected` or `deactivated`). Supported `sort` fields: `id`, `name`,
/// `state` (in this order, then by name).
#[utoipa::path(get, path = "/api/v1/devices", tag = "devices", operation_id = "list_devices", params(ListQuery),
    security(("token" = ["device.read"])),
    responses((status = 200, description = "A page of devices.", body = Page<DeviceDetails>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Device>().await
}

/// Get a device.
#[utoipa::path(get, path = "/api/v1/devices/{id}", tag = "devices", operation_id = "read_device",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["device.read"])),
    responses((status = 200, description = "The device.", body = DeviceDetails)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(DeviceId(id)).await
}

/// Change a device.
#[utoipa::path(patch, path = "/api/v1/devices/{id}", tag = "devices", operation_id = "edit_device", params(("id" = u64, Path)),
    request_body = EditDevice, security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated device.", body = DeviceDetails)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditDevice>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(DeviceId(id))).await
}

/// Remove a device that has no archives. It must be enrolled again to check in.
#[utoipa::path(delete, path = "/api/v1/devices/{id}", tag = "devices", operation_id = "remove_device", params(("id" = u64, Path)),
    security(("token" = ["device.edit"])),
    responses((status = 204, description = "The device was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, devices::remove(DeviceId(id))).await
}

/// Deactivate a device: put its archives into cold storage.
///
/// They accept no more backups, and are deleted after the periods of their destination's archive policy unless the device is
/// reactivated. Tickets that were issued earlier stay valid until they expire. A dry run gives the dates of each archive in a
/// warning with the code `archive_deletion`, and has the warning `credentials_valid` if credentials for restic can still read.
#[utoipa::path(post, path = "/api/v1/devices/{id}/deactivate", tag = "devices", operation_id = "deactivate_device",
    params(("id" = u64, Path)), security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated device.", body = DeviceDetails)))]
async fn deactivate(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    let now = service.authority.time();
    let preview = |state: &_, records: &[Record]| {
        let deletions = records.iter().filter_map(|record| deletion_warning(state, record, now));
        deletions.chain(credentials_warning(state, DeviceId(id))).collect()
    };
    service.change_with_preview(call, devices::deactivate(DeviceId(id)), preview).await
}

/// The dates of an archive that `record` makes cold.
fn deletion_warning(state: &domain::State, record: &Record, now: LedgerTime) -> Option<Warning> {
    let Event::Archive(archive::Event::StatusChanged { archive, status }) = record.event else { return None };
    let cold = Archive { status, ..Archive::clone(state.archives().get(archive)?) };
    let detail = domain::Wording::of(state).describe(format_args!(
        "Its archive in {} will be cold until {}, then expired, and deleted at {} at the earliest.",
        cold.destination,
        now.to_clock_time(status.until()?),
        now.to_clock_time(cold.deletion_time(state)?),
    ));
    Some(Warning { code: "archive_deletion".to_owned(), detail })
}

fn credentials_warning(state: &domain::State, device: DeviceId) -> Option<Warning> {
    let valid: usize = copies_of(state, device).filter_map(|row| Some(row.repository.as_ref()?.credentials.len())).sum();
    let detail = format!(
        "Its backups stay readable with {} for restic. If the device is lost or stolen, also run `bursar device revoke-secret id:{}`.",
        counted(valid as u64, "credential"),
        device.0
    );
    (valid > 0).then(|| Warning { code: "credentials_valid".to_owned(), detail })
}

fn copies_of(state: &domain::State, device: DeviceId) -> impl Iterator<Item = &Archive> {
    archive::of_device(state, device).chain(archive::mirrors_of_device(state, device))
}

/// Revoke the secret of a device.
///
/// The device can then neither check in, nor get tickets, nor enroll again. Its credentials for restic are revoked, too. Its
/// archives stay as they are. Tickets that were issued earlier stay valid until they expire. The response waits up to five
/// seconds for the storage servers, which accept the credentials while a repository is `pending`. Requires feature level 6.
#[utoipa::path(post, path = "/api/v1/devices/{id}/revoke-secret", tag = "devices", operation_id = "revoke_device_secret",
    params(("id" = u64, Path)), security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated device.", body = DeviceDetails)))]
async fn revoke_secret(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    let device = DeviceId(id);
    let is_pending = |state: &domain::State, _| {
        copies_of(state, device).any(|row| row.repository.as_ref().is_some_and(|it| repository::is_pending(state, row, it)))
    };
    let result = service.submit_or_dry_run(call.clone(), devices::revoke_secret(device)).await?;
    service.respond(service.wait_for_server(result, &call, is_pending).await)
}

/// Replace the secret of a device: revoke it, and let the device enroll once with a new one.
///
/// That enrollment needs the identity of the device and an enrollment key. Requires feature level 6.
#[utoipa::path(post, path = "/api/v1/devices/{id}/replace-secret", tag = "devices", operation_id = "replace_device_secret",
    params(("id" = u64, Path)), security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated device.", body = DeviceDetails)))]
async fn replace_secret(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, devices::replace_secret(DeviceId(id))).await
}

/// Reactivate a device: make its cold and expired archives active again.
#[utoipa::path(post, path = "/api/v1/devices/{id}/reactivate", tag = "devices", operation_id = "reactivate_device",
    params(("id" = u64, Path)), security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated device.", body = DeviceDetails)))]
async fn reactivate(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, devices::reactivate(DeviceId(id))).await
}
