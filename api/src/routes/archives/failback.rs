//! Undoes a promotion in place.

use axum::extract::State;
use bursar_domain::{
    self as domain, ArchiveId, Event, Record, archive,
    mirror::{self, Settings, failback},
    repository,
};
use bursar_wire::{
    archives::Archive,
    mirrors::{self, ArchiveFailback},
    objects::NamedObject,
    page::Warning,
    query::ReadQuery,
    wording::counted,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::ArchiveRef;
use crate::{
    api::Service,
    auth::authentication::Caller,
    http::response::{self, HandlerResult},
    read::resource::ReadRequest,
    write::mutation::Bodiless,
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read, fail_back))
}

/// Get the state of the failback of an archive.
#[utoipa::path(get, path = "/api/v1/archives/{id}/failback", tag = "archives", operation_id = "read_archive_failback",
    params(("id" = String, Path, description = "The ID or the GUID of the archive."), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "Whether a failback is needed or running.", body = ArchiveFailback)))]
async fn read(archive: ArchiveRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    Ok(response::json(&view, &ArchiveFailback::of(&view, archive.find(&view)?)))
}

/// Undo the promotion in place of an archive whose home has returned.
///
/// The archive that has taken over becomes its mirror again, and the home takes all backups that it lacks. The credentials from
/// before the promotion are valid again, and those that the other archive has got since are revoked. The caller also needs
/// `storage.archive.purge` and `cpd.restore` in the other destination. A dry run has the effects in warnings with the codes
/// `new_home`, `credentials_reinstated`, `credentials_revoked`, `mirrors_expire`, `not_mirrored` and `devices_locked_out`.
/// Requires feature level 7.
#[utoipa::path(post, path = "/api/v1/archives/{id}/failback", tag = "archives", operation_id = "fail_back_archive",
    params(("id" = String, Path, description = "The ID or the GUID of the archive in the former destination.")),
    security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The archive, whose failback is running.", body = Archive)))]
async fn fail_back(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    Bodiless(call): Bodiless,
) -> HandlerResult {
    let id = archive.for_change(&service, caller, &call).await?;
    service.change_with_preview(call, mirrors::fail_back(id), |state, records| effects(state, id, records)).await
}

fn effects(state: &domain::State, id: ArchiveId, records: &[Record]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let Some(former) = state.archives().get(id) else { return warnings };
    let Some(live) = failback::successor(state, former) else { return warnings };
    if records.is_empty() {
        return warnings;
    }
    let mut warn = |code: &str, detail| warnings.push(Warning { code: code.to_owned(), detail });
    let device = NamedObject::of(state, former.device.into());
    let home = NamedObject::of(state, former.destination.into());
    let other = NamedObject::of(state, live.destination.into());
    warn("new_home", format!("The {device} must back up to {home} again. Its backups in {other} are copied there."));
    for record in records {
        let Event::Archive(archive::Event::Repository { archive, event }) = &record.event else { continue };
        match event {
            repository::Event::CredentialsReinstated { credentials } => {
                let count = counted(credentials.len() as u64, "credential");
                warn("credentials_reinstated", format!("The {device} can use its {count} from before the promotion again."));
            }
            repository::Event::CredentialsRevoked { credentials } if *archive == live.id => {
                let count = counted(credentials.len() as u64, "credential");
                let detail =
                    format!("The {device} loses the {count} that it has got since the promotion. A running backup fails.");
                warn("credentials_revoked", detail);
            }
            _ => {}
        }
    }
    if Settings::of(state, former.destination).is_none_or(|settings| settings.target != live.destination) {
        warn("not_mirrored", format!("The {home} is not mirrored to {other}, so the copies there expire afterwards."));
    } else if mirror::all_of(state, former).chain(mirror::all_of(state, live)).next().is_some() {
        warn("mirrors_expire", "The mirrors that were placed since the promotion expire afterwards.".to_owned());
    }
    warnings
}
