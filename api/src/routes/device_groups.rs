//! Device groups, and the upgrades of their devices.

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{self as domain, Cursor, DeviceGroupId, Permission, device_group::DeviceGroup, table::Table};
use bursar_wire::{
    device_groups::{self, CreateDeviceGroup, EditDeviceGroup, SetEnrollmentKey, UpgradeDevices},
    page::Page,
    query::{ListQuery, ReadQuery},
    repositories::{BackupPolicy, SetBackupPolicy},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult, Representation},
    },
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    routes::releases::find_release,
    write::mutation::{Bodiless, Mutation},
};

impl Resource for DeviceGroup {
    type Representation = device_groups::DeviceGroup;

    const COLLECTION: &'static str = "device-groups";

    const READ: Permission = Permission::DeviceRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |group| group.id.0.to_string()),
        Field::text("name", |group| group.name.to_string()),
        Field::flag("automatic", |group| group.settings.automatic.to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|group| &group.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list, create))
            .routes(routes!(read, edit, remove))
            .routes(routes!(set_enrollment_key))
            .routes(routes!(upgrade))
            .routes(routes!(pause))
            .routes(routes!(resume))
            .routes(routes!(read_backup_policy, set_backup_policy))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.device_groups()
    }

    fn show(&self, view: &View) -> Self::Representation {
        device_groups::DeviceGroup::of(view, self, view.ledger_time())
    }
}

/// List device groups.
///
/// Supported `filter` fields: `id`, `name`, `automatic` (`true` or `false`). Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/device-groups", tag = "devices", operation_id = "list_device_groups", params(ListQuery),
    security(("token" = ["device.read"])),
    responses((status = 200, description = "A page of device groups.", body = Page<device_groups::DeviceGroup>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<DeviceGroup>().await
}

/// Create a device group.
#[utoipa::path(post, path = "/api/v1/device-groups", tag = "devices", operation_id = "create_device_group",
    request_body = CreateDeviceGroup, security(("token" = ["device.group.edit"])),
    responses((status = 201, description = "The new device group.", body = device_groups::DeviceGroup)))]
async fn create(State(service): State<Service>, mutation: Mutation<CreateDeviceGroup>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command().map_err(Failure::malformed_part)?).await
}

/// Get a device group.
#[utoipa::path(get, path = "/api/v1/device-groups/{id}", tag = "devices", operation_id = "read_device_group",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["device.read"])),
    responses((status = 200, description = "The device group.", body = device_groups::DeviceGroup)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(DeviceGroupId(id)).await
}

/// Change a device group.
#[utoipa::path(patch, path = "/api/v1/device-groups/{id}", tag = "devices", operation_id = "edit_device_group",
    params(("id" = u64, Path)), request_body = EditDeviceGroup, security(("token" = ["device.group.edit"])),
    responses((status = 200, description = "The updated device group.", body = device_groups::DeviceGroup)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditDeviceGroup>) -> HandlerResult {
    let command = mutation.body.command(DeviceGroupId(id)).map_err(Failure::malformed_part)?;
    service.change(mutation.call, command).await
}

/// Remove a device group without devices.
#[utoipa::path(delete, path = "/api/v1/device-groups/{id}", tag = "devices", operation_id = "remove_device_group",
    params(("id" = u64, Path)), security(("token" = ["device.group.edit"])),
    responses((status = 204, description = "The device group was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, device_groups::remove(DeviceGroupId(id))).await
}

/// Replace the enrollment key of a device group. Enrolled devices are not affected.
#[utoipa::path(put, path = "/api/v1/device-groups/{id}/enrollment-key", tag = "devices", operation_id = "set_enrollment_key",
    params(("id" = u64, Path)), request_body = SetEnrollmentKey, security(("token" = ["device.group.edit"])),
    responses((status = 200, description = "The updated device group.", body = device_groups::DeviceGroup)))]
async fn set_enrollment_key(State(service): State<Service>, Id(id): Id, mutation: Mutation<SetEnrollmentKey>) -> HandlerResult {
    let command = mutation.body.command(DeviceGroupId(id)).map_err(Failure::malformed_part)?;
    service.change(mutation.call, command).await
}

/// Upgrade the devices of a group to a release, first a single device, then in waves.
///
/// All authority nodes must run the release or a newer one, and no upgrade of the authority may be in progress. Until the test
/// device has succeeded, another one can be chosen. Choosing an older release than the newest switches automatic upgrades off.
#[utoipa::path(post, path = "/api/v1/device-groups/{id}/upgrade", tag = "devices", operation_id = "upgrade_devices",
    params(("id" = u64, Path)), request_body = UpgradeDevices, security(("token" = ["device.upgrade"])),
    responses((status = 200, description = "The updated device group.", body = device_groups::DeviceGroup)))]
async fn upgrade(State(service): State<Service>, Id(id): Id, mutation: Mutation<UpgradeDevices>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let state = service.read_for_change(call.deadline).await?;
    let release = find_release(&body.release, &state)?.id;
    service.change(call, body.command(DeviceGroupId(id), release)).await
}

/// Pause the upgrade of the devices. Devices that are upgrading complete it.
#[utoipa::path(post, path = "/api/v1/device-groups/{id}/pause", tag = "devices", operation_id = "pause_device_upgrade",
    params(("id" = u64, Path)), security(("token" = ["device.upgrade"])),
    responses((status = 200, description = "The updated device group.", body = device_groups::DeviceGroup)))]
async fn pause(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, device_groups::pause(DeviceGroupId(id))).await
}

/// Resume the upgrade of the devices. The failure rate is reset, and failed devices try again.
#[utoipa::path(post, path = "/api/v1/device-groups/{id}/resume", tag = "devices", operation_id = "resume_device_upgrade",
    params(("id" = u64, Path)), security(("token" = ["device.upgrade"])),
    responses((status = 200, description = "The updated device group.", body = device_groups::DeviceGroup)))]
async fn resume(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, device_groups::resume(DeviceGroupId(id))).await
}

/// Get the backup policy of a device group.
#[utoipa::path(get, path = "/api/v1/device-groups/{id}/backup-policy", tag = "devices", operation_id = "read_backup_policy",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["device.read"])),
    responses((status = 200, description = "The policy.", body = BackupPolicy)))]
async fn read_backup_policy(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| backup_policy(view, DeviceGroupId(id))).await
}

/// Replace the backup policy of a device group. Requires feature level 6.
#[utoipa::path(put, path = "/api/v1/device-groups/{id}/backup-policy", tag = "devices", operation_id = "set_backup_policy",
    params(("id" = u64, Path)), request_body = SetBackupPolicy, security(("token" = ["device.group.edit"])),
    responses((status = 200, description = "The new policy.", body = BackupPolicy)))]
async fn set_backup_policy(State(service): State<Service>, Id(id): Id, mutation: Mutation<SetBackupPolicy>) -> HandlerResult {
    let group = DeviceGroupId(id);
    let show = |state: &Arc<_>| backup_policy(&View::current(Arc::clone(state), &service), group);
    service.change_settings(mutation.call, mutation.body.command(group), show).await
}

fn backup_policy(view: &View, id: DeviceGroupId) -> Result<Representation, Failure> {
    let group = view.existing::<DeviceGroup>(id)?;
    let changed = Cursor { epoch: view.epoch(), revision: group.changed.revision };
    Ok(Representation { body: response::encode(&BackupPolicy::of(view, group)), changed })
}
