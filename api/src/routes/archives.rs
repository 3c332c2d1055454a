//! Archives.

mod credentials;
mod failback;
mod losses;
mod placing;
mod promotion;
mod reference;
mod repositories;
mod tickets;

use axum::extract::State;
use bursar_domain::{
    self as domain, ArchiveId, DestinationId, DeviceId, Permission,
    archive::{Archive, Status},
    mirror,
    table::Table,
};
use bursar_wire::{
    archives::{self, ArchiveIntegrity, PlaceArchive},
    mirrors::{ArchiveFailback, ArchiveMirror},
    page::Page,
    query::{ListQuery, ReadQuery},
    repositories::ArchiveFormat,
    times::rfc3339,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{authentication::Caller, other_end},
    http::response::{self, HandlerResult},
    read::resource::{Field, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};
use reference::ArchiveRef;

pub(super) use tickets::device_routes;

impl Resource for Archive {
    type Representation = archives::Archive;

    const COLLECTION: &'static str = "archives";

    const READ: Permission = Permission::StorePointRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |archive| archive.id.0.to_string()),
        Field::text("guid", |archive| archive.guid.to_string()),
        Field::number("device", |archive| archive.device.0.to_string()),
        Field::text_in_state("device_name", |archive, state| state.name_of(archive.device.into()).unwrap_or_default()),
        Field::number("destination", |archive| archive.destination.0.to_string()),
        Field::number("server", |archive| archive.home.server.0.to_string()),
        Field::number("store_point", |archive| archive.home.store_point.0.to_string()),
        Field::one_of("state", &["creating", "active", "cold", "expired", "deleting", "lost"], |archive| {
            archive.status.code().to_owned()
        }),
        Field::flag("damaged", |archive| (archive.damage.is_some() || archive.is_unsound()).to_string()),
        Field::flag("moving", |archive| archive.moving.is_some().to_string()),
        Field::number("bytes", |archive| archive.size.bytes.to_string()),
        Field::text_in_state("deletes_at", |archive, state| archive.deletion_time(state).map(rfc3339).unwrap_or_default()),
        Field::one_of("format", ArchiveFormat::NAMES, |archive| ArchiveFormat::of(archive).as_str().to_owned()),
        Field::flag("overdue", |archive| {
            archive.repository.as_ref().is_some_and(|repository| repository.overdue.is_some()).to_string()
        }),
        Field::flag("is_mirror", |archive| archive.is_mirror().to_string()),
        Field::one_of_in_state("mirror", &["none", "copying", "in_sync", "behind", "damaged"], |archive, state| {
            mirror::health(state, archive).map_or("none", |health| health.phase.code()).to_owned()
        }),
        Field::flag_in_state("home_unreadable", |archive, state| !archive.is_home_readable(state)),
        Field::flag("rebuilding", |archive| archive.rebuilds_from().is_some().to_string()),
        Field::flag_in_state("locked_out", |archive, state| !domain::repository::lockout::of_archive(state, archive).is_empty()),
        Field::flag_in_state("awaits_failback", |archive, state| {
            archive.status == Status::Active && ArchiveFailback::of(state, archive).successor.is_some()
        }),
    ];

    const OMITTED: Option<&'static str> = Some("is_mirror");

    fn id_in_path(name: &str, state: &domain::State) -> Option<ArchiveId> {
        ArchiveRef::parse(name)?.look_up(state).map(|archive| archive.id)
    }

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list, place))
            .routes(routes!(read))
            .routes(routes!(read_integrity))
            .routes(routes!(purge))
            .merge(tickets::routes())
            .merge(credentials::routes())
            .merge(repositories::routes())
            .merge(promotion::routes())
            .merge(failback::routes())
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.archives()
    }

    fn show(&self, view: &View) -> Self::Representation {
        let shown = archives::Archive::of(view, self, view.ledger_time());
        let limited = |mut mirror: ArchiveMirror| {
            if let Some(error) = &mut mirror.error {
                other_end::hide_in_error(error, view, self.id, |server| view.may_name(server));
            }
            let is_visible = view.may_name(DestinationId(mirror.destination).into());
            if is_visible { mirror } else { ArchiveMirror { destination_name: None, home: None, ..mirror } }
        };
        archives::Archive { mirror: shown.mirror.map(limited), ..shown }
    }
}

/// List archives.
///
/// Supported `filter` fields: `id`, `guid`, `device`, `destination`, `server` and `store_point` (their IDs), `device_name`,
/// `state`
/// (`creating`, `active`, `cold`, `expired`, `deleting` or `lost`), `damaged` and `moving` (`true` or `false`), `bytes`,
/// `deletes_at` (for example `deletes_at~2031-05` for a month), `format` (`objects` or `restic`), `overdue`, `home_unreadable`,
/// `rebuilding`, `locked_out` and `awaits_failback` (`true` or `false`), and `mirror` (`none`, `copying`, `in_sync`, `behind` or
/// `damaged`).
/// Supported `sort` fields: `id`.
///
/// Mirrors are listed only if the filter begins with a condition on `is_mirror`. Another condition can follow after a comma, as in
/// `is_mirror=true,store_point=3`.
#[utoipa::path(get, path = "/api/v1/archives", tag = "archives", operation_id = "list_archives", params(ListQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "A page of archives.", body = Page<archives::Archive>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Archive>().await
}

/// Place the archive of a device in a destination, unless it has one there.
///
/// The best store point is chosen, and `placement` says why. The response waits up to five seconds for the storage server to
/// create the archive. If that takes longer, its state is still `creating`.
#[utoipa::path(post, path = "/api/v1/archives", tag = "archives", operation_id = "place_archive", request_body = PlaceArchive,
    security(("token" = ["cpd.login"])),
    responses((status = 201, description = "The new archive.", body = archives::Archive),
        (status = 200, description = "The existing archive.", body = archives::Archive),
        (status = 403, description = "The caller lacks the permission, or `storage.store_point.read`.")))]
async fn place(State(service): State<Service>, mutation: Mutation<PlaceArchive>) -> HandlerResult {
    let Mutation { call, body: PlaceArchive { device, destination } } = mutation;
    service.respond(service.place_archive(call, DeviceId(device), DestinationId(destination)).await?)
}

/// Get an archive.
#[utoipa::path(get, path = "/api/v1/archives/{id}", tag = "archives", operation_id = "read_archive",
    params(("id" = String, Path, description = "The ID or the GUID of the archive."), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The archive.", body = archives::Archive)))]
async fn read(archive: ArchiveRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.found(|view| Ok(archive.find(view)?.id.into())).await
}

/// Get the time at which the scrub has last verified an archive.
#[utoipa::path(get, path = "/api/v1/archives/{id}/integrity", tag = "archives", operation_id = "read_archive_integrity",
    params(("id" = String, Path, description = "The ID or the GUID of the archive."), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "What the scrub has done.", body = ArchiveIntegrity)))]
async fn read_integrity(archive: ArchiveRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    Ok(response::json(&view, &ArchiveIntegrity::of(archive.find(&view)?, view.ledger_time())))
}

/// Delete an archive now that is cold, expired, missing, lost, or replaced by its mirror.
///
/// This cannot be undone, and also deletes the leftover copies of its moves. A dry run names each other copy in a warning with the
/// code `other_copy`, and each mirror with `mirror_deleted`, or with `mirror_kept` if its own destination protects it longer. The code
/// `repository_deleted` counts the backups of a repository, `last_copy` marks a mirror whose source cannot be read, and `data_lost` a
/// former home whose mirror has taken over. A restic repository is refused with `trash_delay` until the delay of the trash has passed
/// since its device was deactivated. Under the lock, it is refused with `trash_locked` until its restore points have ended, too.
#[utoipa::path(post, path = "/api/v1/archives/{id}/purge", tag = "archives", operation_id = "purge_archive",
    params(("id" = String, Path, description = "The ID or the GUID of the archive.")),
    security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The archive, which its server is deleting.", body = archives::Archive),
        (status = 204, description = "The archive was lost, and its record was removed.")))]
async fn purge(State(service): State<Service>, archive: ArchiveRef, caller: Caller, Bodiless(call): Bodiless) -> HandlerResult {
    let id = archive.for_change(&service, caller, &call).await?;
    let preview = |state: &domain::State, records: &[_]| losses::of_purge(state, id, records);
    service.change_with_preview(call, archives::purge(id), preview).await
}
