//! What a destination sets so that neither a device nor one account can destroy its repositories.

use std::{collections::BTreeSet, sync::Arc};

use axum::extract::State;
use bursar_domain::{
    self as domain, DestinationId,
    repository::{self, DestinationSettings},
};
use bursar_wire::{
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
/// Shorter periods also apply to the points that exist, and a dry run counts those in a warning with the code `data_lost`. They are refused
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
    result.warn(|_, state| shortened_points(state, destination, new, service.now()));
    let show = |state: &Arc<_>| policy(&View::current(Arc::clone(state), &service), destination);
    service.respond_with(result, |state| Ok(response::updated(state, show(state)?)))
}

fn shortened_points(
    state: &domain::State,
    destination: DestinationId,
    policy: repository::RestorePolicy,
    now: domain::Timestamp,
) -> Option<Warning> {
    let mut archives = BTreeSet::new();
    let mut shortened = 0;
    let mut ended = 0;
    for (archive, kept) in repository::points_shortened_by(state, destination, policy) {
        archives.insert(archive);
        shortened += 1;
        ended += u64::from(kept.end(policy) <= Some(now));
    }
    if archives.is_empty() {
        return None;
    }
    let detail = format!(
        "With {policy}, {} in {} would end earlier, {ended} at once. Afterwards, their forgotten snapshots cannot be restored.",
        counted(shortened, "restore point"),
        counted(archives.len() as u64, "archive"),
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
    result.warn(|_, state| is_on.then(|| TrashLock::warning(DestinationSettings::of(state, destination).trash_seconds)));
    let show = |state: &Arc<_>| lock(&View::current(Arc::clone(state), &service), destination);
    service.respond_with(result, |state| Ok(response::updated(state, show(state)?)))
}

fn policy(view: &View, id: DestinationId) -> Result<Representation, Failure> {
    part(view, id, |destination| RestorePolicy::of(view, destination))
}

fn lock(view: &View, id: DestinationId) -> Result<Representation, Failure> {
    part(view, id, |destination| TrashLock::of(view, destination))
}
