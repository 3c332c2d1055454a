//! What a destination sets so that neither a device nor one account can destroy its repositories.

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{
    self as domain, DestinationId, archive,
    repository::{self, DestinationSettings},
};
use bursar_wire::{
    durations,
    page::Warning,
    query::ReadQuery,
    repositories::{DATA_LOST, RestorePolicy, SetRestorePolicy, SetTrashLock, TrashLock},
    wording::counted,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::destinations::part;
use crate::{
    api::Service,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult, Representation},
    },
    read::resource::{ReadRequest, View},
    write::mutation::Mutation,
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read_policy, set_policy)).routes(routes!(read_lock, set_lock))
}

/// Get how long a destination keeps restore points.
#[utoipa::path(get, path = "/api/v1/destinations/{id}/restore-points", tag = "destinations", operation_id = "read_restore_policy",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["destination.read"])),
    responses((status = 200, description = "The policy.", body = RestorePolicy)))]
async fn read_policy(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| policy(view, DestinationId(id))).await
}

/// Set how long a destination keeps restore points.
///
/// Shorter periods also end the points that exist, and a dry run counts them in a warning with the code `data_lost`. They are refused
/// with `trash_locked` while the lock holds. Requires feature level 7.
#[utoipa::path(put, path = "/api/v1/destinations/{id}/restore-points", tag = "destinations", operation_id = "set_restore_policy",
    params(("id" = u64, Path)), request_body = SetRestorePolicy,
    security(("token" = ["destination.edit"])),
    responses((status = 200, description = "The new policy.", body = RestorePolicy),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge`.")))]
async fn set_policy(State(service): State<Service>, Id(id): Id, mutation: Mutation<SetRestorePolicy>) -> HandlerResult {
    let destination = DestinationId(id);
    let new = repository::RestorePolicy { weeks: mutation.body.weeks, months: mutation.body.months };
    let mut result = service.submit_or_dry_run(mutation.call, mutation.body.command(destination)).await?;
    result.warn(|_, state| ended_points(state, destination, new, service.now()));
    let show = |state: &Arc<_>| policy(&View::current(Arc::clone(state), &service), destination);
    service.respond_with(result, |state| Ok(response::updated(state, show(state)?)))
}

fn ended_points(
    state: &domain::State,
    destination: DestinationId,
    policy: repository::RestorePolicy,
    now: domain::Timestamp,
) -> Option<Warning> {
    let mut points = Vec::new();
    let mut repositories = 0;
    for archive in archive::repositories(state).filter(|archive| archive.destination == destination) {
        let ended = repository::points_ended_by(state, archive, policy, now);
        repositories += u64::from(!ended.is_empty());
        points.extend(ended);
    }
    let newest = points.iter().map(|point| point.at).max()?;
    let detail = format!(
        "This ends {} in {}, the newest of {newest}. The snapshots that only they keep can no longer be restored.",
        counted(points.len() as u64, "restore point"),
        counted(repositories, "archive"),
    );
    Some(Warning { code: DATA_LOST.to_owned(), detail })
}

/// Get the lock of a destination's trash and restore points.
#[utoipa::path(get, path = "/api/v1/destinations/{id}/trash-lock", tag = "destinations", operation_id = "read_trash_lock",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["destination.read"])),
    responses((status = 200, description = "The lock.", body = TrashLock)))]
async fn read_lock(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| lock(view, DestinationId(id))).await
}

/// Turn the lock of a destination's trash and restore points on or off.
///
/// While it holds, each request that would end either early is refused with `trash_locked`, whoever sends it. Turning it off takes
/// the delay of the trash, during which the alert `trash_unlocking` fires. Requires feature level 7.
#[utoipa::path(put, path = "/api/v1/destinations/{id}/trash-lock", tag = "destinations", operation_id = "set_trash_lock",
    params(("id" = u64, Path)), request_body = SetTrashLock,
    security(("token" = ["destination.edit"])),
    responses((status = 200, description = "The lock afterwards.", body = TrashLock),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge`.")))]
async fn set_lock(State(service): State<Service>, Id(id): Id, mutation: Mutation<SetTrashLock>) -> HandlerResult {
    let destination = DestinationId(id);
    let is_on = mutation.body.locked;
    let mut result = service.submit_or_dry_run(mutation.call, mutation.body.command(destination)).await?;
    result.warn(|_, state| is_on.then(|| lock_warning(state, destination)));
    let show = |state: &Arc<_>| lock(&View::current(Arc::clone(state), &service), destination);
    service.respond_with(result, |state| Ok(response::updated(state, show(state)?)))
}

fn lock_warning(state: &domain::State, destination: DestinationId) -> Warning {
    let delay = durations::display(DestinationSettings::of(state, destination).trash_seconds.into());
    let detail = format!(
        "Turning the lock off again takes {delay}, the delay of the trash. Until then, only moves or more disks relieve a full disk. \
         The destination of the mirrors has its own lock."
    );
    Warning { code: "trash_locked".to_owned(), detail }
}

fn policy(view: &View, id: DestinationId) -> Result<Representation, Failure> {
    part(view, id, |destination| RestorePolicy::of(view, destination))
}

fn lock(view: &View, id: DestinationId) -> Result<Representation, Failure> {
    part(view, id, |destination| TrashLock::of(view, destination, view.ledger_time()))
}
