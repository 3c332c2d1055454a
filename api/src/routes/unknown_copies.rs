//! Unknown copies of archives, and the adoption of copies.

use axum::extract::State;
use bursar_domain::{
    self as domain, ArchiveId, Epoch, Event, Permission, Record, StorePointId, Timestamp, UnknownCopyId, archive_move, cluster,
    device,
    table::Table,
    unknown_copy::{self, UnknownCopy},
};
use bursar_wire::{
    archives,
    page::{Page, Warning},
    query::{ListQuery, ReadQuery},
    sizes,
    unknown_copies::{self, AdoptCopy},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, ReadRequest, Resource, View},
    write::mutation::Mutation,
};

impl Resource for UnknownCopy {
    type Representation = unknown_copies::UnknownCopy;

    const COLLECTION: &'static str = "unknown-copies";

    const READ: Permission = Permission::StorePointRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |row| row.id.0.to_string()),
        Field::text("guid", |row| row.location.copy.guid.to_string()),
        Field::number("destination", |row| row.destination.0.to_string()),
        Field::number("server", |row| row.location.server.0.to_string()),
        Field::number("store_point", |row| row.location.store_point.0.to_string()),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list)).routes(routes!(read)).routes(routes!(adopt))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.unknown_copies()
    }

    fn show(&self, view: &View) -> Self::Representation {
        unknown_copies::UnknownCopy::of(view, self)
    }
}

/// List unknown copies: archives that are on a store point, but not in the ledger.
///
/// Supported `filter` fields: `id`, `guid`, and `destination`, `server` and `store_point` (their IDs). Supported `sort` fields:
/// `id`.
#[utoipa::path(get, path = "/api/v1/unknown-copies", tag = "archives", operation_id = "list_unknown_copies", params(ListQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "A page of unknown copies.", body = Page<unknown_copies::UnknownCopy>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<UnknownCopy>().await
}

/// Get an unknown copy.
#[utoipa::path(get, path = "/api/v1/unknown-copies/{id}", tag = "archives", operation_id = "read_unknown_copy",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The unknown copy.", body = unknown_copies::UnknownCopy)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(UnknownCopyId(id)).await
}

/// Adopt an unknown copy, or the leftover copy of a move: make it the home of its archive.
///
/// The former home and the other unknown copies of the archive are merged into it. If its device has got another archive in the
/// destination, the copy is merged into that one instead. A device that is known only from the copy's label is created, which
/// requires `device.edit`. A dry run names these effects in warnings with the codes `copy_merged`, `device_created` and
/// `epoch_started`, and `device_name_in_use` if another device has the name of the new one. Requires feature level 6.
#[utoipa::path(post, path = "/api/v1/store-points/{id}/adopt", tag = "archives", operation_id = "adopt_copy",
    params(("id" = u64, Path)), request_body = AdoptCopy,
    security(("token" = ["storage.archive.move"])),
    responses((status = 200, description = "The archive.", body = archives::Archive),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge`.")))]
async fn adopt(State(service): State<Service>, Id(id): Id, mutation: Mutation<AdoptCopy>) -> HandlerResult {
    let epoch = Epoch::starting_at(Timestamp(service.clock.now_unix_ms()));
    let command = mutation.body.command(StorePointId(id), service.ticket_signer().public_key(), epoch)?;
    let preview = |state: &_, records: &[Record]| {
        records.iter().flat_map(|record| [effect(state, &record.event), namesake(state, &record.event)]).flatten().collect()
    };
    service.change_with_preview(mutation.call, command, preview).await
}

fn effect(state: &domain::State, event: &Event) -> Option<Warning> {
    let (code, detail) = match event {
        Event::Move(archive_move::Event::Recovered { route, .. }) => {
            let copy = described(state, route.from, route.bytes);
            ("copy_merged", format!("The copy {copy} is merged into the archive of its device, and then deleted."))
        }
        Event::Device(device::Event::Adopted { name, .. }) => {
            ("device_created", format!("The device “{name}” is created. It must enroll again to back up."))
        }
        Event::Cluster(cluster::Event::EpochStarted { .. }) => (
            "epoch_started",
            "The copy comes from a longer history, so a new epoch starts. Active moves fail, and cursors and unused join tokens \
             become invalid."
                .to_owned(),
        ),
        _ => return None,
    };
    Some(Warning { code: code.to_owned(), detail })
}

/// A reinstalled device has its former name and a new GUID. Its two archives cannot be joined after the adoption.
fn namesake(state: &domain::State, event: &Event) -> Option<Warning> {
    let Event::Device(device::Event::Adopted { device, name, .. }) = event else { return None };
    let other = device::with_name(state, name).find(|other| other != device)?;
    let detail = format!("Another device is named “{name}”, with the ID {}. It does not get these backups.", other.0);
    Some(Warning { code: "device_name_in_use".to_owned(), detail })
}

/// A warning with the code `other_copy` for each copy of an archive besides its home. `fate` says what happens to leftovers.
pub(super) fn other_copies(state: &domain::State, archive: ArchiveId, fate: &str) -> Vec<Warning> {
    let Some(row) = state.archives().get(archive) else { return Vec::new() };
    let leftovers = archive_move::with_leftover(state, archive).map(|row| (row.leftover(), row.route.bytes, fate));
    let unknown = unknown_copy::with_guid(state, row.guid).map(|row| (row.location, row.contents.size.bytes, "is kept"));
    let warning = |(location, bytes, fate)| Warning {
        code: "other_copy".to_owned(),
        detail: format!(
            "The {} has another copy, which {fate}: {}. `bursar archive adopt` makes it the home.",
            domain::Wording::of(state).describe(archive),
            described(state, location, bytes)
        ),
    };
    leftovers.chain(unknown).map(warning).collect()
}

fn described(state: &domain::State, location: domain::archive::Location, bytes: u64) -> String {
    let store_point = domain::Wording::of(state).describe(location.store_point);
    format!("{} on {store_point} ({})", location.copy, sizes::display(bytes))
}
