//! Issues the credentials of repositories. The first one of a device in a destination places its archive.

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{
    self as domain, ArchiveGuid, ArchiveId, Command, DestinationId, DeviceGroupId, DeviceId, Name, Rejection, RepositoryName,
    archive::{self, Archive},
    hash::hex,
    mirror,
    plan::placement::Placement,
    repository::{self, Access, DestinationSettings, Holder, Issuance, NewArchive, addresses},
};
use bursar_protocol::RepositorySecret;
use bursar_wire::{
    FieldError, Secret,
    repositories::{AddDevice, Credential, IssuedCredential, RequestCredential, normalized_pem},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::repositories::has_pending_terms;
use crate::{
    api::Service,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult},
    },
    read::resource::{Resource, View},
    write::mutation::{Call, Mutation},
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(add_device)).routes(routes!(issue))
}

/// Add a device that backs up with restic, with its archive and a first credential.
///
/// The response contains the secret, so a retry fails with `already_issued`. It waits up to five seconds for the storage server.
/// If that takes longer, the repository is still `pending`. Requires feature level 6.
#[utoipa::path(post, path = "/api/v1/devices", tag = "devices", operation_id = "add_device", request_body = AddDevice,
    security(("token" = ["credential.backup"])),
    responses((status = 201, description = "The credential with its secret, and the archive.", body = IssuedCredential),
        (status = 403, description = "The caller lacks the permission, `cpd.restore` or `storage.store_point.read`.")))]
async fn add_device(State(service): State<Service>, mutation: Mutation<AddDevice>) -> HandlerResult {
    let Mutation { call, body: AddDevice { name, destination, group, access } } = mutation;
    let guid = Name::parse("guid", &hex::encode(&service.entropy.array::<16>())).expect("digits are a valid name");
    let holder = Holder::NewDevice { guid: guid.to_string(), name, group: group.map(DeviceGroupId) };
    let access = access.unwrap_or_default().with_time(None)?;
    service.issue_credential(call, holder, RepositoryName::of(&guid), DestinationId(destination), access).await
}

/// Issue a credential for the restic repository of a device.
///
/// If the device has no archive in the destination, one is placed first. A credential that only restores can also be for a
/// mirror. Any other one requires `credential.backup`. The response is like that of `add_device`.
#[utoipa::path(post, path = "/api/v1/devices/{id}/credentials", tag = "devices", operation_id = "issue_credential",
    params(("id" = u64, Path)), request_body = RequestCredential, security(("token" = ["credential.restore"])),
    responses((status = 201, description = "The credential with its secret, and the archive.", body = IssuedCredential),
        (status = 403, description = "The caller lacks the permission, `cpd.restore` or `storage.store_point.read`.")))]
async fn issue(State(service): State<Service>, Id(id): Id, mutation: Mutation<RequestCredential>) -> HandlerResult {
    let (Mutation { call, body }, device) = (mutation, DeviceId(id));
    let state = service.read_for_change(call.deadline).await?;
    let own_name =
        RepositoryName::of(&state.devices().get(device).ok_or_else(|| Failure::not_found(device.into(), &state))?.guid);
    service.refuse_foreign_device(&call, device).await?;
    let (holder, name, destination) = match requested_mirror(&state, device, &body)? {
        // The ledger refuses a mirror that is no repository.
        Some(row) => (Holder::Mirror(row.id), row.repository.as_ref().map_or(own_name, |it| it.name), row.destination),
        None => {
            let destination = body.destination.ok_or_else(|| FieldError::new("/destination", "is required"))?;
            (Holder::Device(device), own_name, DestinationId(destination))
        }
    };
    drop(state);
    service.issue_credential(call, holder, name, destination, body.access()?).await
}

/// `None` if the request is for the device's own archive.
fn requested_mirror<'s>(
    state: &'s domain::State,
    device: DeviceId,
    request: &RequestCredential,
) -> Result<Option<&'s Archive>, FieldError> {
    let destination = request.destination.map(DestinationId);
    let lacks_archive = destination.is_some_and(|destination| archive::placed(state, device, destination).is_none());
    if !request.mirror && (request.access()?.can_add() || !lacks_archive) {
        return Ok(None);
    }
    let is_named = |row: &Archive| destination.is_none_or(|destination| row.destination == destination);
    let mut found: Vec<_> = archive::mirrors_of_device(state, device).filter(|row| is_named(row)).collect();
    if found.is_empty() && request.mirror {
        found.extend(archive::mirrors_of_device(state, device).filter(|row| mirror::source_of(state, row).is_some_and(is_named)));
    }
    // Of the mirrors of one archive, that which a promotion would use.
    let rank = |row: &Archive| {
        let best = mirror::source_of(state, row).and_then(|source| mirror::promotable(state, source));
        (row.repository.is_some(), best.is_none_or(|best| best.id == row.id))
    };
    let highest = found.iter().map(|row| rank(row)).max();
    found.retain(|row| Some(rank(row)) == highest);
    match found[..] {
        [] if request.mirror => Err(FieldError::new("/mirror", "requires a mirror, but the device has none there")),
        [] => Ok(None),
        [only] => Ok(Some(only)),
        _ => Err(FieldError::new("/destination", "must be that of the mirrored archive, with `mirror`: several mirrors match")),
    }
}

impl Service {
    async fn issue_credential(
        &self,
        call: Call,
        holder: Holder,
        name: RepositoryName,
        destination: DestinationId,
        access: Access,
    ) -> HandlerResult {
        let secret = RepositorySecret::issue(&self.ticket_signer(), name, destination, self.entropy.array());
        let command = |Placement { store_point, reasons }| -> Command {
            let (guid, ticket_key) = (ArchiveGuid(self.entropy.array()), self.ticket_signer().public_key());
            let archive = NewArchive { guid, store_point, reasons, ticket_key };
            let issuance = Issuance { holder: holder.clone(), destination, archive, access, secret: secret.hash() };
            archive::Command::IssueCredential(Box::new(issuance)).into()
        };
        let result = self.submit_with_placement(&call, destination, command).await?;
        let result = self.wait_for_server(result, &call, has_pending_terms).await;
        let (&Ok(reply), false) = (&result.outcome, call.dry_run) else { return self.respond(result) };
        let (object, state, now) = (reply.object, result.state, self.authority.time());
        let id = ArchiveId(object.number());
        let (row, repository) = repository::find(&state, id).ok_or_else(|| Failure::removed_since(object, &state))?;
        let credential = repository.credentials.iter().find(|credential| credential.secret == secret.hash());
        let credential = credential.ok_or_else(|| Failure::already_issued(object, &state))?;
        let address = addresses::for_new_files(&state, row)
            .ok_or_else(|| Failure::refused_for(call.actor, &Rejection::ArchiveUnavailable { archive: id }, &state))?;
        let own_ca = DestinationSettings::of(&state, destination).ca_certificate.as_deref();
        let issued = IssuedCredential {
            credential: Credential::of(credential, now),
            repository_url: Secret::new(format!(
                "rest:https://credential-{}:{}@{address}/restic/{name}/",
                credential.id,
                secret.as_str()
            )),
            // An earlier version has stored any line ends.
            ca_certificates: own_ca
                .map(normalized_pem)
                .into_iter()
                .chain(state.cluster().map(|it| it.cas_for_clients()))
                .collect(),
            archive: row.show(&View::current(Arc::clone(&state), self).after_change_by(call.actor)),
        };
        Ok(response::issued(&state, object, &issued))
    }
}
