//! The changes of operators to one repository. All of them require feature level 6 at least.

use axum::{
    extract::{Path, State, rejection::PathRejection},
    http::Uri,
};
use bursar_domain::{
    self as domain, ArchiveId, Rejection,
    repository::{self, Command},
};
use bursar_wire::{
    archives::Archive,
    query::ReadQuery,
    repositories::{AcceptLoss, CredentialList, RestorePointList, RollBack, SetQuota, command},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::{ArchiveRef, losses};
use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parsing::abridged,
        response::{self, HandlerResult},
    },
    read::resource::ReadRequest,
    write::mutation::{Bodiless, Call, Mutation},
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new()
        .routes(routes!(list_credentials))
        .routes(routes!(resume_credentials))
        .routes(routes!(revoke_credential))
        .routes(routes!(set_quota))
        .routes(routes!(list_restore_points))
        .routes(routes!(roll_back))
        .routes(routes!(accept_deletions))
        .routes(routes!(accept_loss))
        .routes(routes!(empty_trash))
        .routes(routes!(purge_without_delay))
}

/// List the credentials of a repository, with their addresses, their last use, and why their files do not work.
#[utoipa::path(get, path = "/api/v1/archives/{id}/credentials", tag = "archives", operation_id = "list_credentials",
    params(("id" = String, Path, description = "The ID or the GUID of the archive."), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The credentials.", body = CredentialList),
        (status = 409, description = "The archive is not a restic repository.")))]
async fn list_credentials(archive: ArchiveRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    let row = archive.find(&view)?;
    let repository =
        row.repository.as_deref().ok_or_else(|| Failure::refused(&Rejection::WrongFormat { archive: row.id }, &view))?;
    Ok(response::json(&view, &CredentialList::of(&view, row, repository, view.ledger_time())))
}

/// Resume the suspended credentials of a repository. The files on the device stay valid.
///
/// No backup that began before the suspension must be running. Requires feature level 7.
#[utoipa::path(post, path = "/api/v1/archives/{id}/resume-credentials", tag = "archives", operation_id = "resume_credentials",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")),
    security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated archive.", body = Archive)))]
async fn resume_credentials(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    Bodiless(call): Bodiless,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &call).await?;
    service.change_repository(call, command(id, Command::ResumeCredentials)).await
}

/// Revoke a credential of a repository.
///
/// Its server accepts the credential while the repository is `pending`. One that can back up requires `credential.backup`.
#[utoipa::path(delete, path = "/api/v1/archives/{id}/credentials/{credential}", tag = "archives", operation_id = "revoke_credential",
    params(("id" = String, Path, description = "The ID or the GUID of the archive."),
        ("credential" = u32, Path, description = "The ID of the credential.")),
    security(("token" = ["credential.restore"])),
    responses((status = 200, description = "The updated archive.", body = Archive)))]
async fn revoke_credential(
    State(service): State<Service>,
    uri: Uri,
    path: Result<Path<(String, u32)>, PathRejection>,
    caller: Caller,
    Bodiless(call): Bodiless,
) -> HandlerResult {
    let named = path.ok().and_then(|Path((archive, credential))| Some((ArchiveRef::parse(&archive)?, credential)));
    let (archive, credential) = named.ok_or_else(|| Failure::no_such_path(&abridged(uri.path())))?;
    let id = archive.for_change(&service, caller, &call).await?;
    service.change_repository(call, command(id, Command::RevokeCredential { credential })).await
}

/// Set the quota of a repository.
#[utoipa::path(put, path = "/api/v1/archives/{id}/quota", tag = "archives", operation_id = "set_archive_quota",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")), request_body = SetQuota,
    security(("token" = ["device.edit"])),
    responses((status = 200, description = "The updated archive.", body = Archive)))]
async fn set_quota(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    mutation: Mutation<SetQuota>,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &mutation.call).await?;
    service.change_repository(mutation.call, mutation.body.command(id)?).await
}

/// List the restore points of a repository, or of its mirror.
#[utoipa::path(get, path = "/api/v1/archives/{id}/restore-points", tag = "archives", operation_id = "list_restore_points",
    params(("id" = String, Path, description = "The ID or the GUID of the archive."), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The restore points.", body = RestorePointList),
        (status = 409, description = "The archive is not a restic repository.")))]
async fn list_restore_points(archive: ArchiveRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    let row = archive.find(&view)?;
    if row.repository.is_none() {
        return Err(Failure::refused(&Rejection::WrongFormat { archive: row.id }, &view));
    }
    Ok(response::json(&view, &RestorePointList::of(&view, row)))
}

/// Return a repository to its state at an earlier time.
///
/// What was deleted since comes back, and what was added since moves to the trash. All credentials that can add objects are
/// revoked. The rollback has ended when `rolling_back_to` is null.
#[utoipa::path(post, path = "/api/v1/archives/{id}/rollback", tag = "archives", operation_id = "roll_back_archive",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")), request_body = RollBack,
    security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The updated archive.", body = Archive)))]
async fn roll_back(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    mutation: Mutation<RollBack>,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &mutation.call).await?;
    service.change(mutation.call, mutation.body.command(id)?).await
}

/// Accept a mass deletion, so that the trash of the repository expires again.
#[utoipa::path(post, path = "/api/v1/archives/{id}/accept-deletions", tag = "archives", operation_id = "accept_deletions",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")),
    security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The updated archive.", body = Archive)))]
async fn accept_deletions(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    Bodiless(call): Bodiless,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &call).await?;
    service.release_trash(call, id, Command::AcceptDeletions).await
}

/// Give up the damaged objects of a repository, so that restic can repair it.
///
/// The server drops them, except for the configuration and the last key. It drops none if it has found more than the `damage` of
/// the archive shows, or cannot ask the archive's other copy for them. While that copy is offline or repairing the archive, the
/// request is refused with `repair_possible`. Requires feature level 7.
#[utoipa::path(post, path = "/api/v1/archives/{id}/accept-loss", tag = "archives", operation_id = "accept_loss",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")), request_body = AcceptLoss,
    security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The updated archive. Its `damage` has the next step.", body = Archive)))]
async fn accept_loss(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    mutation: Mutation<AcceptLoss>,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &mutation.call).await?;
    service.change_repository(mutation.call, mutation.body.command(id)).await
}

/// Empty the trash of a repository before the end of its delay. This cannot be undone.
///
/// Restore points stay. A dry run says what is lost in warnings with the codes `data_lost` and `trash_held`. The request is refused with
/// `trash_locked` while the lock of the destination holds.
#[utoipa::path(post, path = "/api/v1/archives/{id}/empty-trash", tag = "archives", operation_id = "empty_trash",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")),
    security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The updated archive.", body = Archive)))]
async fn empty_trash(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    Bodiless(call): Bodiless,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &call).await?;
    service.release_trash(call, id, Command::EmptyTrash).await
}

/// Like `purge_archive`, for a repository whose device was deactivated within the delay of the trash, or whose mirror has taken over.
#[utoipa::path(post, path = "/api/v1/archives/{id}/purge-without-delay", tag = "archives", operation_id = "purge_archive_without_delay",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")),
    security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The archive, which its server is deleting.", body = Archive),
        (status = 204, description = "The archive was lost, and its record was removed.")))]
async fn purge_without_delay(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    Bodiless(call): Bodiless,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &call).await?;
    let preview = |state: &_, records: &[_]| losses::of_purge(state, id, records);
    service.change_with_preview(call, command(id, Command::PurgeWithoutDelay), preview).await
}

impl Service {
    /// Like [`change`](Self::change), and waits a moment until the change is in force on the server.
    async fn change_repository(&self, call: Call, command: domain::Command) -> HandlerResult {
        let result = self.submit_or_dry_run(call.clone(), command).await?;
        self.respond(self.wait_for_server(result, &call, has_pending_terms).await)
    }

    async fn release_trash(&self, call: Call, id: ArchiveId, release: Command) -> HandlerResult {
        let mut result = self.submit_or_dry_run(call.clone(), command(id, release)).await?;
        result.warn(|_, state| losses::of_held_trash(state, id));
        result.warn(|_, state| losses::of_trash(state, id));
        self.respond(self.wait_for_server(result, &call, has_pending_terms).await)
    }
}

pub(super) fn has_pending_terms(state: &domain::State, id: ArchiveId) -> bool {
    repository::find(state, id).is_some_and(|(row, inner)| repository::is_pending(state, row, inner))
}
